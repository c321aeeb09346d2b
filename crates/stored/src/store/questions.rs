//! Asks a store one question or several at once, and gives each answer the type of its query.

use std::marker::PhantomData;

use serde_json::Value;

use super::Store;
use crate::error::StoreError;
use crate::protocol::queries::{Ask, Question};

/// The questions of one request.
#[derive(Default)]
pub(crate) struct Questions(Vec<Question>);

/// The place of one question's answer.
pub(crate) struct Ticket<Q>(usize, PhantomData<Q>);

pub(crate) struct Answers(Vec<Value>);

impl Questions {
    pub(crate) fn add<Q: Ask>(&mut self, kind: &'static str, query: Q) -> Ticket<Q> {
        self.0.push(Question { kind, query: query.into() });
        Ticket(self.0.len() - 1, PhantomData)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl Answers {
    pub(crate) fn take<Q: Ask>(&mut self, ticket: Ticket<Q>) -> Result<Vec<Q::Row>, StoreError> {
        rows::<Q>(self.0.get_mut(ticket.0).map_or(Value::Null, Value::take))
    }
}

impl Store {
    pub(crate) async fn read<Q: Ask>(&self, kind: &'static str, query: Q) -> Result<Vec<Q::Row>, StoreError> {
        let mut questions = Questions::default();
        let ticket = questions.add(kind, query);
        self.read_all(&questions).await?.take(ticket)
    }

    pub(crate) async fn read_all(&self, questions: &Questions) -> Result<Answers, StoreError> {
        self.backend.read(&questions.0).await.map(Answers)
    }
}

/// Reads the answer to a query. One that is missing or has other rows is an error.
pub(crate) fn rows<Q: Ask>(answer: Value) -> Result<Vec<Q::Row>, StoreError> {
    serde_json::from_value(answer).map_err(|error| {
        let query = std::any::type_name::<Q>().rsplit("::").next().unwrap_or_default();
        StoreError::unavailable(format!("cannot read the answer to the query {query}: {error}"))
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::protocol::queries::ask;

    #[test]
    fn only_an_empty_list_is_an_empty_answer() {
        let take = |answers| Answers(answers).take(Questions::default().add("kind", ask::Fences {}));
        assert!(take(vec![json!([])]).is_ok_and(|fences| fences.is_empty()));
        for answers in [vec![], vec![json!(null)], vec![json!([{"shard": 1}])]] {
            assert!(take(answers).is_err());
        }
    }
}
