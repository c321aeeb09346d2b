//! Dates, decimals and other everyday data between Elixir and the Rust crates for them, and `phash2`.

mod exact;
mod model;
mod unchanged;

use std::collections::{BTreeSet, HashSet};
use std::net::IpAddr;
use std::time::SystemTime;

use beamline::bytes::Bytes;
use beamline::node::Epmd as EpmdConfig;
use beamline::prelude::*;
use beamline::term::elixir::MapSet;
use beamline::term::serde::native::{self, Native, NativeForm};
use beamline::term::serde::{from_term, to_term};
use beamline::term::{Binary, term};
use rust_decimal::Decimal;
use serde::{Deserialize, Serialize};
use tokio::runtime::Runtime;
use uuid::Uuid;
use whole_clusters::{Beam, Epmd, Otp, Program, for_each_otp, unique};

use crate::elixir::replicas::compile;

for_each_otp!(heavy_phash2_equals_otps; long: values_make_the_round_trip);

const UUID: &str = "0e0dc5d2-6f4c-4b7e-9d3a-5c1f0a2b3c4d";

/// Starts a Rust node with the module `Test`, and an Elixir node that has its name in the variable `rust`.
fn start(otp: Otp, module: Module) -> (Beam, Node, Epmd, Runtime) {
    let runtime = Runtime::new().expect("a runtime");
    let epmd = Epmd::beamline();
    let builder = Node::builder(unique("rust")).cookie("secret").epmd(EpmdConfig::on_port(epmd.port()));
    let node = runtime.block_on(builder.module(module).start()).expect("the node should start");
    let mut beam = Beam::start(otp, &unique("shop"), epmd.port(), "secret");
    beam.eval(&format!("rust = {:?}", node.name()));
    (beam, node, epmd, runtime)
}

fn heavy_phash2_equals_otps(otp: Otp) {
    let hash = |encoded: Binary, range: u64| async move {
        Ok(Term::decode(&encoded.to_bytes()).ok().map(|term| term.phash2(range as u32)))
    };
    let (mut beam, _node, _epmd, _runtime) = start(otp, Module::new("Elixir.Test").function("hash", hash));
    compile(&mut beam, include_str!("terms.exs"));
    beam.eval(&format!(":rand.seed(:exsss, {}); :ok", test_support::seed()));
    let different = "for n <- 1..100, term = [Terms.random(rem(n, 4))], range = Enum.random([10, 4_294_967_296, 4_294_967_296]),
        :erlang.phash2(hd(term), range) != :erpc.call(rust, Test, :hash, [:erlang.term_to_binary(hd(term)), range]), do: hd(term)";
    // Each evaluation has a deadline, which 2000 calls can exceed on a busy machine.
    for _ in 0..20 {
        assert_eq!(beam.eval(&format!("Enum.take(Enum.sort_by(({different}), &:erlang.external_size/1), 5)")), "[]");
    }
}

/// Takes a value without an attribute, and returns it in Elixir's form.
async fn echo<T: NativeForm>(value: T) -> Result<Native<T>, Raise> {
    Ok(Native(value))
}

fn decimal(sign: i8, coefficient: &str, exponent: i8) -> String {
    format!("%{{__struct__: Decimal, sign: {sign}, coef: {coefficient}, exp: {exponent}}}")
}

fn values_make_the_round_trip(otp: Otp) {
    let module = Module::new("Elixir.Test")
        .function("chrono_date", echo::<chrono::NaiveDate>)
        .function("chrono_time", echo::<chrono::NaiveTime>)
        .function("chrono_naive", echo::<chrono::NaiveDateTime>)
        .function("chrono_utc", echo::<chrono::DateTime<chrono::Utc>>)
        .function("chrono_offset", echo::<chrono::DateTime<chrono::FixedOffset>>)
        .function("time_date", echo::<time::Date>)
        .function("time_time", echo::<time::Time>)
        .function("time_naive", echo::<time::PlainDateTime>)
        .function("time_utc", echo::<time::UtcDateTime>)
        .function("time_offset", echo::<time::OffsetDateTime>)
        .function("jiff_date", echo::<jiff::civil::Date>)
        .function("jiff_time", echo::<jiff::civil::Time>)
        .function("jiff_naive", echo::<jiff::civil::DateTime>)
        .function("jiff_utc", echo::<jiff::Timestamp>)
        .function("jiff_zoned", async |at: jiff::ZonedDateTime| Ok(Native(at.timestamp())))
        .function("system_time", echo::<SystemTime>)
        .function("decimal", echo::<Decimal>)
        .function("uuids", echo::<Vec<Option<Uuid>>>)
        .function("address", echo::<IpAddr>)
        .function("set", async |set: HashSet<String>| Ok(MapSet::from(set)))
        .function("vec", async |bytes: Vec<u8>| Ok(Binary::from(bytes)))
        .function("bytes", async |bytes: Bytes| Ok(bytes))
        .function("string", async |text: String| Ok(text));
    let (mut beam, _node, _epmd, _runtime) = start(otp, module);
    let mut check = |functions: &str, sent: &str, expected: &str| {
        for function in functions.split(' ') {
            let call = format!("got = :erpc.call(rust, Test, :{function}, [{sent}]); got === {expected} or got");
            assert_eq!(beam.eval(&call), "true", "{function}({sent})");
        }
    };
    let instants = "chrono_utc chrono_offset time_utc time_offset jiff_utc";
    let all_instants = format!("{instants} jiff_zoned system_time");
    for (functions, value) in [
        ("chrono_date time_date jiff_date", "~D[2024-12-31]"),
        ("chrono_date time_date jiff_date", "~D[-0044-03-15]"),
        ("chrono_time time_time jiff_time", "~T[23:59:01]"),
        ("chrono_time time_time jiff_time", "~T[00:00:00.000120]"),
        ("chrono_naive time_naive jiff_naive", "~N[2024-02-29 12:30:00]"),
        (&all_instants, "~U[2023-11-14 22:13:20Z]"),
        (&all_instants, "~U[2023-11-14 22:13:20.123456Z]"),
        (instants, "~U[1969-12-31 23:59:59.999999Z]"),
        ("decimal", &decimal(-1, "1250", -2)),
        ("decimal", &decimal(1, "5", -28)),
        ("decimal", &decimal(1, "79228162514264337593543950335", 0)),
        ("uuids", &format!("[{UUID:?}, nil]")),
        ("address", "{10, 0, 0, 1}"),
        ("address", "{65152, 0, 0, 0, 0, 0, 0, 1}"),
        ("vec bytes", "<<0, 255>>"),
    ] {
        check(functions, value, value);
    }
    let newfoundland =
        r#"%{~U[2024-07-01 12:00:00Z] | utc_offset: -12600, std_offset: 3600, time_zone: "America/St_Johns"}"#;
    check(&format!("{instants} system_time"), newfoundland, "~U[2024-07-01 14:30:00Z]");
    check("decimal", &decimal(1, "15", 2), &decimal(1, "1500", 0));
    check("address", r#""10.0.0.1""#, "{10, 0, 0, 1}");
    check("address", r#"~c"::1""#, "{0, 0, 0, 0, 0, 0, 0, 1}");
    check("vec bytes string", r#"["ž", [?b, [], ~c"cd"] | "e"]"#, r#""žbcde""#);
    let set = r#"set = MapSet.new(1..40, &"n#{&1}"); MapSet.equal?(set, :erpc.call(rust, Test, :set, [set]))"#;
    assert_eq!(beam.eval(set), "true");
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Order {
    #[serde(with = "native")]
    id: Uuid,
    #[serde(with = "native")]
    placed: Option<chrono::NaiveDate>,
    #[serde(with = "native")]
    total: Decimal,
    #[serde(with = "native")]
    from: IpAddr,
}

fn order() -> Order {
    let id = UUID.parse().expect("a UUID");
    Order {
        id,
        placed: chrono::NaiveDate::from_ymd_opt(2024, 2, 29),
        total: Decimal::new(1250, 2),
        from: [10, 0, 0, 1].into(),
    }
}

#[test]
fn output_without_the_helper_is_unchanged_and_is_read_with_it() {
    let Order { id, placed, total, from } = order();
    let old = to_term(&(id, placed, total, from)).expect("a term");
    let expected = term!({Term::binary(id.as_bytes().to_vec()), "2024-02-29", "12.50", {:"V4", {10, 0, 0, 1}}});
    assert_eq!(old, expected);
    assert_eq!(from_term::<Order>(&old), Ok(order()));
}

#[test]
fn helper_works_in_a_flattened_struct_and_leaves_json_alone() {
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Outer {
        #[serde(flatten)]
        order: Order,
    }
    let outer = Outer { order: order() };
    let term = to_term(&outer).expect("a term");
    assert!(term.to_string().contains("~D[2024-02-29]"), "{term}");
    assert_eq!(from_term::<Outer>(&term).as_ref(), Ok(&outer));
    let json = serde_json::json!({"id": UUID, "placed": "2024-02-29", "total": "12.50", "from": "10.0.0.1"});
    assert_eq!(serde_json::to_value(&outer).expect("JSON"), json);
    assert_eq!(serde_json::from_value::<Order>(json).expect("an order"), outer.order);
}

#[test]
fn values_are_refused_where_they_would_change() {
    fn error<T: serde::de::DeserializeOwned + std::fmt::Debug>(term: Term) -> String {
        from_term::<T>(&term).expect_err("a mismatch").to_string()
    }
    let decimal = |coef: Term, exp: i64| term!(%{__struct__: :"Elixir.Decimal", sign: 1, coef: coef, exp: exp});
    let instant = to_term(&Native(SystemTime::UNIX_EPOCH - Duration::from_secs(1))).expect("a term");
    for (message, expected) in [
        (error::<Decimal>(decimal(5.into(), -29)), "use Decimal.round/2"),
        (error::<Decimal>(decimal(8.into(), 28)), "use Decimal.round/2"),
        (error::<Decimal>(decimal(term!(:inf), 0)), "not a finite number"),
        (error::<chrono::NaiveDate>(instant.clone()), "expected the struct Date, found the struct DateTime"),
        (error::<time::PlainDateTime>(instant.clone()), "expected the struct NaiveDateTime"),
        (error::<SystemTime>(instant.clone()), "before 1970"),
        (error::<String>(instant.clone()), "found the struct"),
        (error::<BTreeSet<u8>>(instant), "found the struct"),
        (error::<IpAddr>(term!({10, 0, 0, 256})), "expected an IP address"),
        (error::<IpAddr>(term!({:error, :nxdomain})), "{:error, :nxdomain}"),
        (error::<Uuid>(UUID.replace('e', "g").into()), "found 36"),
        (error::<Vec<u32>>(term!("abc")), "found a binary"),
        (error::<Vec<u8>>(Term::improper([term!("a")], 98.into())), "expected"),
        (error::<String>(term!(["a", [1]])), "expected a string"),
    ] {
        assert!(message.contains(expected), "{message}");
    }
}

#[test]
fn bindings_name_elixirs_types() {
    let runtime = Runtime::new().expect("a runtime");
    let epmd = Epmd::beamline();
    let module = Module::new("Elixir.Test")
        .function("place", async |order: Order| Ok(Native(order.placed)))
        .function("count", async |_day: time::Date, tags: HashSet<String>, _at: SystemTime| Ok(tags.len()));
    let builder = Node::builder(unique("rust")).cookie("secret").epmd(EpmdConfig::on_port(epmd.port()));
    let node = runtime.block_on(builder.module(module).start()).expect("the node should start");
    let generate = |language| {
        let arguments = ["bindings", language, node.name().as_str(), "Test", "--cookie", "secret", "--timeout", "60s"];
        String::from_utf8(Program::run("beamline", epmd.port(), &arguments).stdout).expect("UTF-8")
    };
    let elixir = generate("elixir").split_whitespace().collect::<Vec<_>>().join(" ");
    let rust = generate("rust");
    for (code, expected) in [
        (&elixir, ":id => String.t(), :placed => Date.t() | nil, :total => Decimal.t(), :from => :inet.ip_address(),"),
        (&elixir, "@spec place(order())"),
        (&elixir, ") :: Date.t() | nil def place"),
        (
            &elixir,
            "count(Date.t() | {integer(), non_neg_integer()}, MapSet.t(String.t()) | [String.t()], DateTime.t() | system_time())",
        ),
        (&elixir, "def count(arg1, arg2, arg3)"),
        (&rust, "pub placed: Option<beamline::term::elixir::Date>,"),
        (&rust, "arg2: &[String]"),
    ] {
        assert!(code.contains(expected), "{expected} is not in\n{code}");
    }
}
