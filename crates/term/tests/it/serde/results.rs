//! Tests for the mapping of `Result` to `{:ok, value}` and `{:error, reason}`.

use std::collections::BTreeMap;

use beamline_term::serde::to_bytes;
use beamline_term::{Atom, Term, atom, term};
use serde::{Deserialize, Serialize};

use super::common::{assert_term, read};

type Reply<T> = Result<T, Atom>;

#[test]
fn results_serialize_as_ok_and_error_tuples() {
    assert_eq!(to_bytes(&Reply::Ok(5)).unwrap(), b"\x83h\x02w\x02oka\x05");
    assert_eq!(to_bytes(&Reply::Ok(())).unwrap(), b"\x83w\x02ok");
    assert_eq!(to_bytes(&Err::<i64, _>(())).unwrap(), b"\x83w\x05error");
    assert_term(&Reply::Ok("x".to_owned()), "{:ok, \"x\"}");
    assert_term(&Reply::<i64>::Err(atom("enoent")), "{:error, :enoent}");
    assert_term(&Reply::Ok(None::<i64>), "{:ok, nil}");
    assert_term(&Reply::Ok((1, 2)), "{:ok, {1, 2}}");
    assert_term(&Reply::Ok(Reply::Ok(())), "{:ok, :ok}");
    assert_term(&BTreeMap::from([(1, Reply::Ok(true)), (2, Err(atom("x")))]), "%{1 => {:ok, true}, 2 => {:error, :x}}");
    assert_eq!(serde_json::to_string(&Reply::Ok(5)).unwrap(), r#"{"Ok":5}"#);
}

#[test]
fn accepts_alternative_representations() {
    for done in [term!(:ok), term!({ :ok }), term!({:ok, nil}), term!({:ok, :ok})] {
        assert_eq!(read::<Reply<()>>(done).unwrap(), Ok(()));
    }
    read::<()>(term!(:ok)).unwrap();
    assert_eq!(read::<Result<i64, ()>>(term!(:error)).unwrap(), Err(()));
    assert_eq!(read::<Reply<(i64, String)>>(term!({:ok, 1, "x"})).unwrap(), Ok((1, "x".into())));
    assert_eq!(read::<Result<i64, Term>>(term!({:error, :a, [1]})).unwrap(), Err(term!({:a, [1]})));
}

#[test]
fn bare_atom_is_not_read_as_nil() {
    for bare in [term!(:ok), term!(:error)] {
        let errors = [
            read::<Result<Atom, Atom>>(bare.clone()).unwrap_err(),
            read::<Result<Term, Term>>(bare.clone()).unwrap_err(),
            read::<Result<Option<u8>, u64>>(bare.clone()).unwrap_err(),
        ];
        let expected = format!("{bare}: expected a tuple with a value, found a bare atom");
        assert!(errors.iter().all(|error| error.to_string().starts_with(&expected)), "{errors:?}");
    }
}

#[test]
fn rejects_invalid_results() {
    let message = |term: Term| read::<Reply<i64>>(term).unwrap_err().to_string();
    assert_eq!(message(term!(:timeout)), "expected :ok or :error, found the atom :timeout at byte 1");
    assert_eq!(message(term!({:timeout, 1})), "expected :ok or :error, found the atom :timeout at byte 3");
    assert_eq!(message(term!({:ok, "x"})), ":ok: expected i64, found a binary at byte 7");
    assert_eq!(message(term!({:ok, 1, 2})), ":ok: expected i64, found a list or tuple at byte 7");
    let error = to_bytes(&Reply::Ok(f64::NAN)).unwrap_err().to_string();
    assert_eq!(error, ":ok: cannot serialize NaN: Erlang floats must be finite");
}

#[test]
fn custom_enums_named_result_round_trip() {
    mod plain {
        use super::{Deserialize, Serialize};

        #[derive(Serialize, Deserialize, PartialEq, Debug)]
        pub(super) enum Result {
            Ok,
            Err { code: i64 },
            Late(i64),
        }
    }
    assert_term(&plain::Result::Ok, ":Ok");
    assert_term(&plain::Result::Err { code: 1 }, "{:Err, %{code: 1}}");
    assert_term(&plain::Result::Late(1), "{:Late, 1}");
    let error = read::<plain::Result>(term!(:x)).unwrap_err().to_string();
    assert!(error.starts_with("unknown variant `x`"), "{error}");

    mod values {
        use super::{Deserialize, Serialize};

        #[derive(Serialize, Deserialize, PartialEq, Debug)]
        pub(super) enum Result {
            Ok(i64),
            Late,
        }
    }
    assert_term(&values::Result::Ok(1), "{:ok, 1}");
    assert_term(&values::Result::Late, ":Late");
}
