//! Compares this crate with a real Elixir. Parsing must have the same outcome as `Code.string_to_quoted/1`, formatted
//! source must parse to the same expression, and evaluation must produce the same value or error.
//!
//! `expressions/syntax.txt` is only parsed. `expressions/values.txt` and the `h` examples are also evaluated. Each line
//! is one expression, with `
//! ` for a newline and `␍` for a carriage return.
//!
//! This crate follows Elixir 1.14, and `expressions/newer.txt` lists the expressions on which newer releases differ.
//! Those above the blank line had changed by 1.20. Those below it depend on the order of atom keys in maps, which
//! is undefined since OTP 26.

use std::assert_matches;
use std::fmt::Write as _;
use std::io::{Seek as _, Write as _};
use std::process::Stdio;

use beamline_elixir::{EvalError, Event, Exception, Limits, Session, documentation, format, parse};
use beamline_term::inspect::Elixir;
use beamline_term::{Inspect, atom};
use test_support::Otp;

mod base64 {
    pub(super) fn decode(text: &str) -> Vec<u8> {
        let value = |byte: u8| match byte {
            b'A'..=b'Z' => byte - b'A',
            b'a'..=b'z' => byte - b'a' + 26,
            b'0'..=b'9' => byte - b'0' + 52,
            b'+' => 62,
            _ => 63,
        };
        let digits: Vec<u8> = text.bytes().filter(|byte| *byte != b'=').map(value).collect();
        let group = |digits: &[u8]| {
            let bits =
                digits.iter().fold(0_u32, |bits, digit| bits << 6 | u32::from(*digit)) << (6 * (4 - digits.len()));
            bits.to_be_bytes()[1..digits.len()].to_vec()
        };
        digits.chunks(4).flat_map(group).collect()
    }

    pub(super) fn encode(bytes: &[u8]) -> String {
        const DIGITS: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
        let mut text = String::new();
        for chunk in bytes.chunks(3) {
            let bits = (0..3).fold(0_u32, |bits, at| bits << 8 | u32::from(chunk.get(at).copied().unwrap_or(0)));
            let digits = (0..4).map(|at| char::from(DIGITS[(bits >> (18 - 6 * at)) as usize & 63]));
            text.extend(digits.take(chunk.len() + 1));
            text.push_str(&"=".repeat(3 - chunk.len()));
        }
        text
    }
}

fn lines(table: &str) -> impl Iterator<Item = String> {
    table.lines().filter(|line| !line.is_empty()).map(|line| line.replace('↵', "\n").replace('␍', "\r"))
}

/// Returns our parse outcome in the form that `run.exs` reports.
fn outcome(source: &str) -> &'static str {
    match parse(source) {
        Ok(_) => "ok",
        Err(error) if error.is_incomplete() => "incomplete",
        Err(_) => "wrong",
    }
}

/// Evaluates `source` and formats the value or error like IEx in the given release.
fn evaluate(source: &str, elixir: Elixir) -> String {
    let mut session = Session::new().like(elixir);
    let mut evaluation = match session.start(source) {
        Ok(evaluation) => evaluation,
        Err(EvalError::Exception(exception)) => return exception.banner(elixir),
        Err(error) => return error.to_string(),
    };
    loop {
        match evaluation.resume() {
            Event::Call(call) => {
                let function = (call.module.as_ref().map(|module| module.as_str()), call.function.as_str());
                evaluation.answer(match function {
                    (Some("erlang"), "node") => Ok(atom("nonode@nohost").into()),
                    _ => Err(call.undefined()),
                });
            }
            Event::Done(Ok(value)) => {
                return format!("= {}", Inspect::new(&value.to_printable_term()).like(elixir));
            }
            Event::Done(Err(exception)) => return exception.banner(elixir),
            _ => {}
        }
    }
}

/// Removes the parts that are expected to differ: fun numbers, attempted clauses, hints and compiler messages.
fn normalise(text: &str) -> String {
    let text = text.split("\n\nAttempted function clauses").next().unwrap_or_default().trim_end();
    let text = [
        ". This protocol is implemented for",
        ". Did you mean",
        ". Make sure the module name",
        ". If you are using the",
    ]
    .iter()
    .fold(text, |text, hint| text.split(hint).next().unwrap_or_default());
    // Releases differ in their line breaks and in the details they add about a value.
    let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
    let text = text.split(" If you are using the dot syntax").next().unwrap_or_default();
    let text = match text.split_once(" not implemented for ") {
        Some((before, _)) => before,
        None => text,
    };
    if text.starts_with("** (CompileError)") {
        return "** (CompileError)".to_owned();
    }
    let mut out = String::new();
    let mut rest = text;
    while let Some((before, after)) = rest.split_once("#Function<") {
        let (_, name) = after.split_once('/').unwrap_or(("", after));
        let _ = write!(out, "{before}#Function</");
        rest = name;
    }
    (out + rest).replace(":erl_eval.expr/6>", ":erl_eval>")
}

#[test]
fn host_otp_expressions_equal_elixir() {
    Otp::Host.run("host_otp_expressions_equal_elixir", expressions_equal);
}

#[test]
fn heavy_otp27_expressions_equal_elixir_1_18() {
    Otp::Trixie.run("heavy_otp27_expressions_equal_elixir_1_18", expressions_equal);
}

#[test]
#[ignore = "long"]
fn long_otp28_expressions_equal_elixir_1_19() {
    Otp::Conda.run("long_otp28_expressions_equal_elixir_1_19", expressions_equal);
}

#[test]
fn heavy_otp29_expressions_equal_elixir_1_20() {
    Otp::Sid.run("heavy_otp29_expressions_equal_elixir_1_20", expressions_equal);
}

fn expressions_equal(otp: Otp) {
    let release = Elixir::from_version(&otp.elixir_version());
    let mut elixir = otp.command("elixir");
    let syntax = lines(include_str!("../expressions/syntax.txt")).map(|line| (line, false));
    let values = lines(include_str!("../expressions/values.txt")).map(|line| (line, true));
    let examples = documentation().map(|doc| (doc.example.to_owned(), true));
    let all: Vec<(String, bool)> = syntax.chain(values).chain(examples).collect();
    let mut input = tempfile::tempfile().expect("a temporary file can be created");
    for (source, run) in &all {
        let formatted = parse(source).map(|expression| format(&expression)).unwrap_or_default();
        let columns =
            [source.as_str(), &formatted, if *run { "yes" } else { "no" }].map(|text| base64::encode(text.as_bytes()));
        writeln!(input, "{}", columns.join("\t")).expect("the file can be written");
    }
    input.rewind().expect("the file is seekable");
    elixir.args(["-e", include_str!("../expressions/run.exs")]).stdin(Stdio::from(input));
    let output = elixir.output().expect("elixir runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let text = String::from_utf8(output.stdout).expect("the output is Base64");
    let answers: Vec<&str> = text.lines().collect();
    assert_eq!(answers.len(), all.len());
    assert!(all.len() >= 250);
    let newer: Vec<&str> = include_str!("../expressions/newer.txt").lines().collect();
    assert!(newer.iter().all(|line| line.is_empty() || all.iter().any(|(source, _)| source == line)));
    let changed = newer.split(|line| line.is_empty()).next().unwrap_or_default();
    let mut may_differ: Vec<&str> = Vec::new();
    if release > Elixir::V1_14 {
        may_differ.extend(changed);
    }
    if otp.release() >= 26 {
        may_differ.extend(&newer[changed.len()..]);
    }
    let (mut differ, mut failures) = (Vec::new(), Vec::new());
    for ((source, run), answer) in all.iter().zip(answers) {
        let columns: Vec<String> =
            answer.split('\t').map(|text| String::from_utf8_lossy(&base64::decode(text)).into_owned()).collect();
        match difference(source, *run, &columns, release) {
            Some(_) if may_differ.contains(&source.as_str()) => differ.push(source.as_str()),
            Some(difference) => failures.push(format!("{source}\n{difference}")),
            None => {}
        }
    }
    if release == Elixir::V1_20 {
        let unchanged: Vec<_> = changed.iter().filter(|line| !differ.contains(line)).collect();
        assert!(unchanged.is_empty(), "these no longer differ: {unchanged:?}");
    }
    assert!(failures.is_empty(), "{} of {} differ:\n{}", failures.len(), all.len(), failures.join("\n"));
}

/// Describes how our result differs from Elixir's, if it does.
fn difference(source: &str, run: bool, answer: &[String], release: Elixir) -> Option<String> {
    if outcome(source) != answer[0] {
        return Some(format!("  elixir: {}\n  ours:   {}", answer[0], outcome(source)));
    }
    if answer[1] == "false" {
        let formatted = parse(source).map(|expression| format(&expression)).unwrap_or_default();
        return Some(format!("  formatting changed the expression: {formatted}"));
    }
    // Our syntax errors are worded differently, so they are not compared.
    if !run || answer[0] != "ok" {
        return None;
    }
    let (expected, actual) = (normalise(&answer[2]), normalise(&evaluate(source, release)));
    (expected != actual).then(|| format!("  elixir: {expected}\n  ours:   {actual}"))
}

#[test]
fn exceeding_a_limit_raises_system_limit_error() {
    let limits =
        Limits { steps: 1_000_000, memory_bytes: 4 << 20, call_depth: 50, value_depth: 30, ..Limits::default() };
    let result_of = |source: &str| {
        let mut session = Session::new().with_limits(limits.clone());
        let mut evaluation = session.start(source).expect("the source compiles");
        loop {
            if let Event::Done(result) = evaluation.resume() {
                return result.map(|value| value.to_string()).map_err(|exception| exception.to_string());
            }
        }
    };
    let exceeded = |what: &str, limit: u64| Err(format!("** (SystemLimitError) {what} exceeded the limit of {limit}"));
    let steps = "the number of steps";
    assert_eq!(result_of("Enum.reduce(1..1_000_000_000, 0, fn x, sum -> x + sum end)"), exceeded(steps, 1_000_000));
    assert_eq!(result_of("Enum.sum(1..1_000_000_000)"), exceeded(steps, 1_000_000));
    let memory = "the memory used by values";
    assert_eq!(result_of("Enum.to_list(1..1_000_000)"), exceeded(memory, 4 << 20));
    assert_eq!(result_of("String.duplicate(\"x\", 1_000_000_000)"), exceeded(memory, 4 << 20));
    assert_eq!(result_of("<<0::size(1_000_000_000)>>"), exceeded(memory, 4 << 20));
    assert_eq!(result_of("Enum.reduce(1..40, 1, fn _, x -> {x} end)"), exceeded("the nesting depth of a value", 30));
    assert_eq!(result_of("Enum.reduce(1..25, [1], fn _, x -> x ++ x end) |> length()"), exceeded(memory, 4 << 20));
    let flat = "list = Enum.to_list(1..5_000); Enum.flat_map(list, fn _ -> list end)";
    assert_eq!(result_of(flat), exceeded(memory, 4 << 20));
    assert_eq!(
        result_of("Enum.reduce(1..20_000, [], fn x, list -> [x | list] end) |> length()"),
        Ok("20000".to_owned())
    );
    assert_eq!(result_of("again = fn f -> f.(f) end; again.(again)"), exceeded("the call depth", 50));
    assert_eq!(result_of("2 ** 1_000_000"), exceeded("the bit length of an integer", 1 << 18));
    assert_eq!(result_of("Enum.sum(Enum.map(1..100, fn x -> x * x end))"), Ok("338350".to_owned()));
}

/// Worst-case input must not make a search take more than linear time.
#[test]
fn heavy_string_search_takes_linear_time() {
    let result_of = |source: &str| {
        let mut session = Session::new();
        let Event::Done(result) = session.start(source).expect("the source compiles").resume() else {
            panic!("{source} should finish without a host call or pause");
        };
        result.map(|value| value.to_string()).map_err(|exception| exception.to_string())
    };
    let invalid_utf8 = "String.duplicate(\"a\", 4_000_000) <> <<255>> =~ String.duplicate(\"a\", 400_000) <> \"b\"";
    assert_eq!(result_of(invalid_utf8), Ok("false".to_owned()));
    let lines = "String.duplicate(\"some text\\n\", 400_000)";
    assert_eq!(
        result_of(&format!("{lines} |> String.split([\"\\r\\n\", \"\\n\"]) |> length()")),
        Ok("400001".to_owned())
    );
    assert_eq!(
        result_of(&format!("{lines} |> String.replace([\"\\r\", \"\\n\"], \"\") |> String.length()")),
        Ok("3600000".to_owned())
    );
    // Every match of the short pattern skips a match of the long one, which then has to be searched for again.
    let overlapping = "String.split(String.duplicate(\"xa\", 500_000), [\"xa\", String.duplicate(\"ax\", 200_000)])";
    assert!(result_of(overlapping).is_err_and(|error| error.contains("the number of steps")));
}

#[test]
fn failed_expression_leaves_bindings_unchanged() {
    let mut session = Session::new();
    for (source, value) in
        [("x = 1", Some("1")), ("x = 2; y = 3; hd([])", None), ("x = 4; exit(:no)", None), ("z = x + 1", Some("2"))]
    {
        let mut evaluation = session.start(source).expect("the source compiles");
        let Event::Done(result) = evaluation.resume() else {
            panic!("{source} should finish without a host call");
        };
        assert_eq!(result.ok().map(|value| value.to_string()).as_deref(), value, "{source}");
    }
    let names: Vec<&str> = session.bindings().map(|(name, _)| name).collect();
    assert_eq!(names, ["x", "z"]);
    assert!(matches!(session.start("y"), Err(EvalError::Exception(Exception::Compile { .. }))));
}

#[test]
fn unsupported_features_have_clear_errors() {
    let mut session = Session::new();
    session.mark_unsupported("recompile", "nothing is compiled here");
    for (source, part) in [
        ("Stream.map(1..3, & &1 * 2) |> Enum.to_list()", "Stream.map/2 is not supported; did you mean Enum.map/2?"),
        ("Map.map(%{}, & &1)", "Map.map/2 is not supported; did you mean Enum.map/2"),
        ("Task.async(fn -> 1 end)", "Task.async/1 is not supported"),
        ("AppB.run(fn -> 1 end)", "cannot send an anonymous function"),
        ("String.trim(<<\"caf\", 233, \" \">>)", "is not valid UTF-8: <<99, 97, 102, 233, 32>>"),
        ("to_string(%URI{path: \"/\"})", "converting this struct to a string is not supported"),
        ("inspect([255], base: :hex)", "unsupported option for inspect/2: [base: :hex]"),
        ("inspect(1, colours: true)", "unsupported option for inspect/2: [colours: true]"),
        ("Enum.sort([~D[2020-02-01], ~D[2019-12-31]], Date)", "a module as the sorter is not supported"),
        ("Enum.sort_by([1, 2], & &1, {:desc, Date})", "a module as the sorter is not supported"),
        ("Enum.max([~D[2020-02-01]], Date)", "a module as the sorter is not supported"),
        ("recompile", "nothing is compiled here"),
        ("for <<c <- \"abc\">>, do: c", "String.to_charlist(text)"),
        ("receive do x -> x end", "flush() prints the messages sent to self()"),
    ] {
        let message = match session.start(source) {
            Err(EvalError::Exception(Exception::Compile { help, .. })) => help,
            Err(error) => error.to_string(),
            Ok(mut evaluation) => match evaluation.resume() {
                Event::Done(Err(exception)) => exception.to_string(),
                other => panic!("{source} should fail, but produced {other:?}"),
            },
        };
        assert!(message.contains(part), "{source}: {message}");
    }
}

#[test]
fn enum_random_uses_index_from_host() {
    for (source, value) in [("Enum.random([:a, fn -> 1 end, :c])", ":c"), ("Enum.random(10..1_000_000_000//10)", "30")]
    {
        let mut session = Session::new();
        let mut evaluation = session.start(source).expect("the source compiles");
        let Event::Call(call) = evaluation.resume() else { panic!("{source} should call the host") };
        assert_eq!((call.module, call.function), (Some(atom("rand")), atom("uniform")));
        evaluation.answer(Ok(3.into()));
        let Event::Done(Ok(chosen)) = evaluation.resume() else { panic!("{source} should return a value") };
        assert_eq!(chosen.to_string(), value);
    }
}

#[test]
fn closures_cannot_be_sent_to_another_node() {
    let mut session = Session::new();
    let mut evaluation = session.start("GenServer.call(:server, fn -> 1 end)").expect("the source compiles");
    let Event::Done(Err(exception)) = evaluation.resume() else {
        panic!("sending a closure should fail");
    };
    assert!(exception.to_string().contains("cannot send an anonymous function to another node"), "{exception}");
    let mut evaluation = session.start("GenServer.call(:server, &String.upcase/1)").expect("the source compiles");
    assert_matches!(evaluation.resume(), Event::Call(call) if call.arguments.len() == 2);
}
