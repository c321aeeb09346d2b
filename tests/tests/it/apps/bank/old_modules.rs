//! Calls today's bank through the Elixir modules that the last release generated, with today's Mix package.

use whole_clusters::{Beam, Epmd, HOST, Otp, Program, for_each_otp, free_port, unique};

use crate::common::Database;
use crate::elixir::replicas::{compile, start_with_package};

for_each_otp!(; long: modules_of_the_last_release_still_call_the_bank);

fn modules_of_the_last_release_still_call_the_bank(otp: Otp) {
    let epmd = Epmd::beamline();
    let name = unique("bank");
    let port = free_port();
    let database = Database::sqlite();
    let arguments = ["--name", &name, "--cookie", "c", "--http-address", HOST, "--http-port", &port.to_string()];
    let _bank = Program::start("examples/recorded_bank", epmd.port(), &arguments, &[("DATABASE_URL", &database.url())]);
    Program::wait_until_ready(HOST, port);
    let mut beam = start_with_package(otp, &epmd, "c");
    compile(&mut beam, include_str!("1502a50f/account.ex"));
    compile(&mut beam, include_str!("1502a50f/interest.ex"));
    call_bank(&mut beam, &name);

    assert_eq!(beam.eval(r#"Bank.Account.snapshot("bob") == %{balance: 200, last_event: 1}"#), "true");
    assert_eq!(beam.eval(r#"Bank.Account.withdraw("bob", 50)"#), "{:ok, 150}");
    beam.eval(r#"{:ok, _} = Beamline.Entity.subscribe(Bank.Account, "bob", after: 2)"#);
    assert_eq!(beam.eval("receive do: (%Beamline.Event{number: 3, data: data} -> data.cents)"), "50");

    compile(&mut beam, "defmodule Repo, do: def(query!(sql, [message]), do: send(self(), {:query, sql, message}))");
    let mistake = r#"try do Bank.Account.deposit("carol", "700", outbox: Repo) rescue ArgumentError -> :refused end"#;
    assert_eq!(beam.eval(mistake), ":refused");
    assert_eq!(beam.eval(r#"Bank.Account.deposit("carol", 9, outbox: Repo)"#), "{:ok, :sent}");
    let statement = beam.eval(r#"receive do: ({:query, sql, message} -> String.replace(sql, "$1", "'#{message}'"))"#);
    database.sql(&serde_json::from_str::<String>(&statement).expect("a string"));
    beam.eval_until(r#"Bank.Account.balance("carol")"#, "9");
}

fn call_bank(beam: &mut Beam, name: &str) {
    beam.eval(&format!(r#"true = Node.connect(:"{name}")"#));
    beam.eval("for name <- [:account, Bank.Interest], do: {:ok, _} = Beamline.Service.start_link(name: name, timeout: 30_000)");
    for (code, result) in [
        (r#"Bank.Account.deposit("ada", 500, idempotency_key: 1)"#, "{:ok, 500}"),
        (r#"Bank.Account.deposit("ada", 500, idempotency_key: 1)"#, "{:ok, 500}"),
        (r#"Bank.Account.deposit("ada", 1, from: "eve")"#, "{:ok, 501}"),
        (r#"Bank.Account.transfer("ada", "bob", 502)"#, "{:error, :too_little}"),
        (r#"Bank.Account.transfer("ada", "bob", 200, after_ms: 1)"#, "{:ok, 301}"),
        (r#"for event <- Enum.take(Beamline.Entity.events(:account, "bob"), 1), do: event.data["from"]"#, r#"["ada"]"#),
        (r#"Bank.Account.balance("bob")"#, "200"),
        (r#"elem(Bank.Account.deposit("ada", -1, on_failure: :return), 1).kind"#, ":not_understood"),
        ("Bank.Interest.forecast(%{cents: 100, percent: 10, years: 2})", "{:ok, 121}"),
        ("Bank.Interest.forecast(%{cents: 2 ** 63, percent: 10, years: 1})", "{:error, :too_much}"),
    ] {
        assert_eq!(beam.eval(code), result, "{code}");
    }
}
