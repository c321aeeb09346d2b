//! The messages of `Phoenix.Tracker`, as phoenix_pubsub 2.0 to 2.4 sends them.
//!
//! A malformed message crashes an Elixir shard, and with it every process that the shard tracks. So only this file builds
//! messages, from values whose types admit nothing else. Parsing keeps only what a replica says about itself.

use std::collections::{BTreeMap, BTreeSet};

use beamline_term::{Atom, Map, Pid, Term, atom};

/// The name that a replica keeps for good if it starts before its VM has a name, as under `mix phx.server`.
pub(crate) const UNNAMED: Atom = atom("nonode@nohost");

/// One run of a shard on one node.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Replica {
    pub(crate) node: Atom,
    /// A number that is new at each start.
    pub(crate) version: i64,
}

/// The number of an operation. Each replica counts its own joins and leaves from 1, and an entry has that of its join.
pub(crate) type Tag = u64;

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Value {
    pub(crate) pid: Pid,
    pub(crate) topic: String,
    pub(crate) key: Term,
    pub(crate) meta: Term,
}

/// A part or all of the sender's state. An entry whose tag it covers, and that is not among its values, has left.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct State {
    pub(crate) coverage: Coverage,
    /// The live entries. `None` stands for one that cannot be read.
    pub(crate) values: BTreeMap<Tag, Option<Value>>,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) enum Coverage {
    /// The state does not mention its sender.
    #[default]
    Nothing,
    /// All tags up to this one.
    UpTo(Tag),
    /// The operations between two counts, and the entries that they removed.
    Delta { before: Tag, after: Tag, tags: BTreeSet<Tag> },
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Message {
    Heartbeat {
        counter: Tag,
        delta: Option<State>,
    },
    /// Asks for the state of the replica in `known`, after its counter. A counter of `None` asks for all of it.
    TransferRequest {
        reference: Term,
        known: Option<(Replica, Option<Tag>)>,
    },
    TransferReply {
        reference: Term,
        state: State,
    },
    Shutdown,
}

impl Message {
    pub(crate) fn has_unreadable_entries(&self) -> bool {
        match self {
            Message::Heartbeat { delta: Some(state), .. } | Message::TransferReply { state, .. } => {
                state.values.values().any(Option::is_none)
            }
            _ => false,
        }
    }
}

impl Replica {
    fn to_term(&self) -> Term {
        (self.node.clone(), self.version).into()
    }

    fn parse(term: &Term) -> Option<Replica> {
        let [node, version] = term.as_tuple()? else { return None };
        Some(Replica { node: node.as_atom()?.clone(), version: version.as_i64()? })
    }
}

pub(crate) fn encode(sender: &Replica, message: Message) -> Term {
    let me = sender.to_term();
    let public = atom("pub");
    match message {
        Message::Heartbeat { counter, delta } => {
            let delta = delta.map_or(Term::atom("empty"), |delta| encode_state(&me, delta));
            (public, atom("heartbeat"), me.clone(), delta, (me.clone(), context(&me, counter))).into()
        }
        Message::TransferRequest { reference, known } => {
            // No cached delta starts before 0, so Elixir answers -1 with its whole state.
            let known = known.map(|(replica, counter)| (replica.to_term(), counter.map_or((-1).into(), Term::from)));
            (public, atom("transfer_req"), reference, me.clone(), (me, Term::map(known))).into()
        }
        Message::TransferReply { reference, state } => {
            (public, atom("transfer_ack"), reference, me.clone(), encode_state(&me, state)).into()
        }
        Message::Shutdown => (public, atom("graceful_permdown"), me).into(),
    }
}

fn context(replica: &Term, counter: Tag) -> Term {
    Term::map([(replica.clone(), counter.into())])
}

fn encode_state(me: &Term, state: State) -> Term {
    let tag = |number: Tag| Term::from((me.clone(), number));
    let mut values = Vec::new();
    for (number, value) in state.values {
        if let Some(Value { pid, topic, key, meta }) = value {
            values.push((tag(number), (pid, topic, key, meta).into()));
        }
    }
    let values = Term::map(values);
    let empty = || Term::map([]);
    let structure = |mode, context, clouds, values, range: (Term, Term)| {
        let fields = [
            ("__struct__", Term::atom("Elixir.Phoenix.Tracker.State")),
            ("replica", me.clone()),
            ("context", context),
            ("clouds", clouds),
            ("values", values),
            ("pids", Term::atom("nil")),
            ("mode", Term::atom(mode)),
            ("delta", Term::atom("unset")),
            ("replicas", empty()),
            ("range", range.into()),
        ];
        Term::map(fields.map(|(key, value)| (Term::atom(key), value)))
    };
    let full = |context, values| {
        Term::from((structure("normal", context, empty(), Term::atom("nil"), (empty(), empty())), values))
    };
    match state.coverage {
        Coverage::Nothing => full(empty(), empty()),
        Coverage::UpTo(counter) => full(context(me, counter), values),
        Coverage::Delta { before, after, tags } => {
            let members = Term::map(tags.into_iter().map(|number| (tag(number), Term::nil())));
            let cloud =
                Term::map([(Term::atom("__struct__"), Term::atom("Elixir.MapSet")), (Term::atom("map"), members)]);
            let range = (context(me, before), context(me, after));
            structure("delta", empty(), Term::map([(me.clone(), cloud)]), values, range)
        }
    }
}

/// Returns the sender and its message, or `None` if the term is not a message of the protocol.
pub(crate) fn parse(term: &Term) -> Option<(Replica, Message)> {
    let [public, kind, rest @ ..] = term.as_tuple()? else { return None };
    if !public.is_atom("pub") {
        return None;
    }
    let (sender, message) = match (kind.as_atom()?.as_str(), rest) {
        ("heartbeat", [sender, delta, clock]) => {
            let [_, context] = clock.as_tuple()? else { return None };
            let delta = if delta.is_atom("empty") { None } else { Some(parse_state(sender, delta)?) };
            (sender, Message::Heartbeat { counter: counter_of(sender, context)?, delta })
        }
        // The reply is always our whole state, so what the sender knows does not matter.
        ("transfer_req", [reference, sender, _clock]) => {
            (sender, Message::TransferRequest { reference: reference.clone(), known: None })
        }
        ("transfer_ack", [reference, sender, state]) => {
            (sender, Message::TransferReply { reference: reference.clone(), state: parse_state(sender, state)? })
        }
        ("graceful_permdown", [sender]) => (sender, Message::Shutdown),
        _ => return None,
    };
    Some((Replica::parse(sender)?, message))
}

fn counter_of(replica: &Term, context: &Term) -> Option<Tag> {
    context.as_map()?.get(replica)?.as_u64()
}

fn parse_state(sender: &Term, term: &Term) -> Option<State> {
    let (coverage, values) = match term.as_tuple() {
        Some([state, values]) => {
            let counter = counter_of(sender, state.as_map()?.get_atom("context")?);
            (counter.map_or(Coverage::Nothing, Coverage::UpTo), values)
        }
        _ => (parse_delta(sender, term.as_map()?)?, term.as_map()?.get_atom("values")?),
    };
    let values = values.as_map()?.iter().filter_map(|(tag, value)| Some((own_tag(sender, tag)?, parse_value(value))));
    Some(State { coverage, values: values.collect() })
}

fn parse_delta(sender: &Term, delta: &Map) -> Option<Coverage> {
    let Some(cloud) = delta.get_atom("clouds")?.as_map()?.get(sender) else { return Some(Coverage::Nothing) };
    let members = cloud.as_map()?.get_atom("map")?.as_map()?;
    let [before, after] = delta.get_atom("range")?.as_tuple()? else { return None };
    Some(Coverage::Delta {
        before: counter_of(sender, before).unwrap_or(0),
        after: counter_of(sender, after).unwrap_or(0),
        tags: members.iter().filter_map(|(tag, _)| own_tag(sender, tag)).collect(),
    })
}

fn own_tag(sender: &Term, tag: &Term) -> Option<Tag> {
    match tag.as_tuple()? {
        [replica, number] if replica == sender => number.as_u64(),
        _ => None,
    }
}

fn parse_value(term: &Term) -> Option<Value> {
    let [pid, topic, key, meta @ Term::Map(_)] = term.as_tuple()? else { return None };
    Some(Value { pid: pid.as_pid()?.clone(), topic: topic.as_str()?.to_owned(), key: key.clone(), meta: meta.clone() })
}
