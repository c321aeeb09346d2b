//! The `postgres` strategy, with a real server and the real `libcluster_postgres`.

use whole_clusters::{Beam, DEADLINE, Epmd, HOST, Otp, Postgres, Program, elixir_libraries, unique, wait_until};

use super::{COOKIE, SECRET, Setup, wait_for_log};

fn start(test: &str) -> Option<Postgres> {
    let server = Postgres::start(test)?;
    server.execute(&["CREATE USER shop PASSWORD 'hush @'", "CREATE DATABASE shop"]);
    Some(server)
}

#[test]
fn elixir_and_rust_nodes_meet_before_and_after_a_server_restart() {
    let test = "directories::postgres::elixir_and_rust_nodes_meet_before_and_after_a_server_restart";
    let Some(libraries) = elixir_libraries(test, "libcluster_postgres") else { return };
    let Some(server) = start(test) else { return };
    Otp::Host.run(test, |otp| {
        let (epmd, port) = (Epmd::beamline(), server.port());
        // This node reports the names that it hears, and leaves the dialing to the Rust node.
        let libcluster = format!(
            "{{:ok, _}} = Application.ensure_all_started(:libcluster_postgres); Process.flag(:trap_exit, true);
             config = [hostname: ~S({HOST}), port: {port}, username: ~S(shop), password: ~S(hush @), database: ~S(shop),
                       heartbeat_interval: 200];
             topology = [strategy: LibclusterPostgres.Strategy, config: config, list_nodes: {{List, :wrap, [nil]}},
                         connect: {{Heard, :record, []}}];
             defmodule Heard do def record(node), do: :persistent_term.put(:heard, node) == :ok end;
             {{:ok, cluster}} = Cluster.Supervisor.start_link([[pg: topology]])"
        );
        let start_elixir = || {
            let mut command = otp.command("elixir");
            command.env("ERL_EPMD_PORT", epmd.port().to_string()).env("ERL_LIBS", &libraries);
            let mut elixir = Beam::from_command(command, &unique("elixir"), COOKIE, "-start_epmd false");
            elixir.eval(&libcluster);
            elixir
        };
        let mut elixir = start_elixir();

        let url = format!("ecto://shop:hush%20%40@localhost:{port}/shop?ssl=true");
        let authority = server.folder().join("certs/ca.crt");
        let variables = [("DATABASE_URL", url.as_str()), ("PGSSLROOTCERT", authority.to_str().unwrap())];
        let (setup, name) = (Setup::new("postgres", "heartbeat_interval = 200", &variables), unique("rust"));
        let mut command = setup.command(&[
            "node",
            "--visibility",
            "visible",
            "--name",
            &name,
            "--epmd-port",
            &epmd.port().to_string(),
        ]);
        command.env("BEAMLINE_CONFIG", setup.file.path());
        let rust = Program::spawn(command);
        let meet = |elixir: &mut Beam| {
            elixir
                .eval_until("{:persistent_term.get(:heard, nil), Node.list()}", &format!("{{:{name:?}, [:{name:?}]}}"));
        };
        meet(&mut elixir);
        setup.assert_doctor_on(elixir.name(), &["including this one"]);

        server.stop();
        wait_for_log(&rust, "cannot reach PostgreSQL", 1);
        assert_eq!(elixir.eval("Node.list()"), format!("[:{name:?}]"));
        // Only a heartbeat can connect the Rust node to a node that it has never seen.
        elixir.kill();
        server.resume();
        let mut elixir = start_elixir();
        meet(&mut elixir);
        wait_until("the error is cleared", DEADLINE, || {
            let output = setup.command(&["cluster", "status", &name, "--epmd-port", &epmd.port().to_string()]).output();
            let status = String::from_utf8_lossy(&output.unwrap().stdout).into_owned();
            if status.contains(elixir.name()) && !status.contains("PostgreSQL") { Ok(()) } else { Err(status) }
        });
        assert!(!rust.log().contains(SECRET), "{}", rust.log());
    });
}

#[test]
fn doctor_explains_accounts_certificates_and_silence() {
    let Some(server) = start("directories::postgres::doctor_explains_accounts_certificates_and_silence") else {
        return;
    };
    server.execute(&["CREATE DATABASE private", "REVOKE CONNECT ON DATABASE private FROM PUBLIC"]);
    let (folder, port) = (server.folder().display(), server.port().to_string());
    let trusted = format!("ssl.cacertfile = '{folder}/certs/ca.crt'");
    let silent = ["BL624", "no node sent a heartbeat"];
    for (config, expected) in [
        ("password = 'hush wrong'".to_owned(), ["BL622", "password authentication failed"]),
        ("database = 'private'".to_owned(), ["BL622", "grant CONNECT on the database private to shop"]),
        ("database = 'none'".to_owned(), ["BL623", "database \"none\" does not exist"]),
        ("parameters.no_such = 'a b'".to_owned(), ["BL623", "\"no_such\""]),
        ("ssl = true".to_owned(), ["BL623", "UnknownIssuer"]),
        (trusted.clone(), ["BL623", "not valid for name"]),
        (format!("{trusted}\nssl.server_name_indication = 'localhost'"), silent),
        (format!("{trusted}\nssl.server_name_indication = 'disable'"), silent),
        ("ssl.server_name_indication = 'disable'".to_owned(), ["BL623", "UnknownIssuer"]),
        ("pool_size = 10\ntimeout = 15000".to_owned(), silent),
        ("ssl = true\nssl_opts.verify = 'verify_none'".to_owned(), silent),
        (format!("socket = '{folder}/.s.PGSQL.{port}'\nchannel_name = \"it's \\\"{}\"", "long".repeat(20)), silent),
    ] {
        let variables = [("PGHOST", HOST), ("PGPORT", &port), ("PGUSER", "shop"), ("PGPASSWORD", "hush @")];
        Setup::new("postgres", &format!("heartbeat_interval = 1\n{config}"), &variables).assert_doctor(&expected);
    }
}

#[test]
fn reads_urls_like_ecto_and_libpq() {
    let Some(server) = start("directories::postgres::reads_urls_like_ecto_and_libpq") else { return };
    let folder = server.folder().display();
    let port = server.port();
    let rules = "local all all trust\nhostssl shop all all scram-sha-256\nhostnossl postgres all all scram-sha-256\n";
    server.stop();
    std::fs::write(server.folder().join("data/pg_hba.conf"), rules).expect("the file should be written");
    server.resume();
    let account = format!("ecto://shop:hush%20@@{HOST}:{port}");
    let authority = format!("sslrootcert={folder}/certs/ca.crt");
    let connects = "no node sent a heartbeat";
    // The database `shop` requires TLS, and `postgres` refuses it.
    for (url, expected) in [
        (format!("{account}/postgres"), connects),
        (format!("{account}/shop"), connects),
        (format!("{account}/shop?ssl=false"), "no pg_hba.conf entry"),
        (format!("{account}/shop?sslmode=disable"), "no pg_hba.conf entry"),
        (format!("{account}/shop?sslmode=require"), "sslrootcert=FILE"),
        (format!("{account}/shop?channel_binding=require"), connects),
        (format!("{account}/postgres?channel_binding=require&sslmode=disable"), "channel binding"),
        (format!("{account}/none?hostaddr=127.0.0.2"), "`hostaddr` is ignored"),
        (format!("{account}/shop?sslmode=prefer"), connects),
        (format!("{account}/postgres?sslmode=prefer"), connects),
        (format!("{account}/shop?sslmode=allow"), connects),
        (format!("{account}/shop?sslmode=verify-ca&{authority}"), connects),
        (format!("{account}/shop?sslmode=verify-ca"), "UnknownIssuer"),
        (format!("{account}/shop?sslmode=verify-full&{authority}"), "not valid for name"),
        (format!("postgres://shop@localhost:1/shop?host={folder}&port={port}"), connects),
        (format!("ecto://shop@localhost/shop?socket={folder}/.s.PGSQL.{port}"), connects),
        (format!("ecto://shop:a@hush/b@{HOST}:{port}/shop"), "percent-encode"),
        (format!("ecto://shop:a@hush?b@{HOST}:{port}/shop"), "percent-encode"),
    ] {
        Setup::new("postgres", "heartbeat_interval = 1", &[("DATABASE_URL", &url)]).assert_doctor(&[expected]);
    }
}

#[test]
fn reports_a_pooler_in_transaction_mode() {
    let test = "directories::postgres::reports_a_pooler_in_transaction_mode";
    let Some(server) = start(test) else { return };
    let complaint = "heartbeat did not come back";
    let success = "Connected to Postgres";
    for (mode, expected, unexpected) in [("session", success, complaint), ("transaction", complaint, success)] {
        let Some((_pooler, port)) = server.start_pooler(test, mode, "shop", "hush @") else { return };
        let url = format!("postgres://shop:hush%20%40@{HOST}:{port}/shop");
        let node = Setup::new("postgres", "", &[("DATABASE_URL", &url)]).node(10);
        wait_until("the node reports its connection", DEADLINE, || match node.log() {
            log if log.contains(expected) || log.contains(unexpected) => Ok(()),
            log => Err(log),
        });
        assert!(!node.log().contains(unexpected), "{mode}: {}", node.log());
    }
}

#[test]
fn verify_none_accepts_version_1_certificates() {
    if !crate::common::has_openssl() {
        return;
    }
    let Some(server) = start("directories::postgres::verify_none_accepts_version_1_certificates") else { return };
    let script = "openssl req -new -key data/server.key -subj /CN=n -out csr
        sign='x509 -req'
        if openssl req -help 2>&1 | grep -q -- -x509v1; then sign='req -x509v1 -config /dev/null'; fi
        openssl $sign -in csr -CA certs/ca.crt -CAkey certs/ca.key -out data/server.crt
        openssl x509 -in data/server.crt -text | grep -q 'Version: 1'";
    assert!(
        std::process::Command::new("sh").args(["-ec", script]).current_dir(server.folder()).status().unwrap().success()
    );
    let url = format!("ecto://shop:hush%20%40@localhost:{}/shop", server.port());
    let folder = server.folder().display();
    let unverified = "ssl.verify = 'verify_none'";
    let own = format!("{unverified}\nssl.certfile = '{folder}/data/server.crt'\nssl.keyfile = '{folder}");
    for version in ["TLSv1.3", "TLSv1.2"] {
        server.execute(&[&format!("ALTER SYSTEM SET ssl_max_protocol_version = '{version}'")]);
        server.stop();
        server.resume();
        for (config, expected) in [
            (format!("{own}/data/server.key'"), "no node sent a heartbeat"),
            (format!("{own}/certs/ca.key'"), "does not belong to"),
            (format!("ssl.cacertfile = '{folder}/certs/ca.crt'"), "BL623"),
        ] {
            let config = format!("heartbeat_interval = 1\n{config}");
            Setup::new("postgres", &config, &[("DATABASE_URL", &url)]).assert_doctor(&[expected]);
        }
    }
}

#[test]
fn finds_a_node_that_restarts_at_once() {
    let Some(server) = start("directories::postgres::finds_a_node_that_restarts_at_once") else { return };
    let url = format!("postgres://admin@localhost/shop?host={}&port={}", server.folder().display(), server.port());
    let setup = Setup::new("postgres", "heartbeat_interval = 3600000", &[("DATABASE_URL", &url)]);
    let epmd = Epmd::beamline();
    let start = |name: &str| {
        let mut command = setup.command(&[
            "node",
            "--visibility",
            "visible",
            "--name",
            name,
            "--epmd-port",
            &epmd.port().to_string(),
        ]);
        command.env("BEAMLINE_CONFIG", setup.file.path());
        Program::spawn(command)
    };
    let staying = start(&unique("staying"));
    wait_for_log(&staying, "Connected to Postgres", 1);
    let name = unique("restarting");
    for count in 1..=3 {
        let _node = start(&name);
        wait_for_log(&staying, &format!("{name} is up"), count);
    }
}

#[test]
fn no_statement_shows_the_cookie() {
    let Some(server) = start("directories::postgres::no_statement_shows_the_cookie") else { return };
    server.execute(&["ALTER SYSTEM SET shared_preload_libraries = pg_stat_statements"]);
    server.stop();
    server.resume();
    server.execute(&["CREATE EXTENSION pg_stat_statements"]);
    // PostgreSQL cuts the name of a channel to 63 bytes.
    let cookie = format!("{SECRET}_{}", "0123456789".repeat(7));
    let url = format!("postgres://shop:hush%20%40@{HOST}:{}/shop", server.port());
    // A node that cannot hear the listener must not let it wait for a whole interval.
    for (track, config) in [("top", "heartbeat_interval = 100"), ("all", "heartbeat_interval = 600000")] {
        let setup = Setup::new("postgres", config, &[("DATABASE_URL", &url)]);
        server.execute(&[&format!("ALTER ROLE shop SET pg_stat_statements.track = '{track}'")]);
        server.execute(&["SELECT pg_stat_statements_reset()"]);
        let epmd = Epmd::beamline();
        let start = |name: &str| {
            let mut command = setup.command(&["node", "--name", name, "--epmd-port", &epmd.port().to_string()]);
            command.env("BEAMLINE_CONFIG", setup.file.path()).env("BEAMLINE_COOKIE", &cookie);
            Program::spawn(command)
        };
        let name = unique("second");
        let first = start(&unique("first"));
        let _second = start(&name);
        wait_for_log(&first, &format!("{name} is up"), 1);
        let statements =
            server.execute(&["SELECT query FROM pg_stat_activity", "SELECT query FROM pg_stat_statements"]);
        assert!(statements.to_lowercase().contains("notify"), "{statements}");
        assert!(!statements.contains(SECRET), "{track}: {statements}");

        // This is how `libcluster_postgres` listens.
        let listen = format!("SET client_min_messages = error; LISTEN \"{cookie}\"");
        wait_until("a listener hears the node", DEADLINE, || {
            let heard = server.execute_in("shop", &[&listen, "SELECT pg_sleep(0.3)"]);
            if heard.contains(&name) { Ok(()) } else { Err(heard) }
        });
    }
}

/// Runs a node until it logs `error`, and checks that the server has logged that error without the cookie.
#[track_caller]
fn assert_fails_without_the_cookie(server: &Postgres, config: &str, error: &str) {
    let server_log = || std::fs::read_to_string(server.folder().join("log")).expect("the server's log");
    let before = server_log().len();
    let url = format!("postgres://shop@localhost/shop?host={}&port={}", server.folder().display(), server.port());
    let node = Setup::new("postgres", config, &[("DATABASE_URL", &url)]).node(10);
    wait_for_log(&node, error, 1);
    let log = server_log().split_off(before);
    assert!(log.contains(error), "{log}");
    assert!(!log.contains(SECRET), "{log}");
}

#[test]
fn standby_does_not_log_the_cookie() {
    let Some(server) = start("directories::postgres::standby_does_not_log_the_cookie") else { return };
    let standby = server.start_standby();
    for config in [String::new(), format!("channel_name = {COOKIE:?}")] {
        assert_fails_without_the_cookie(&standby, &config, "cannot execute LISTEN during recovery");
    }
}

#[test]
fn interrupted_statement_does_not_log_the_cookie() {
    let Some(server) = start("directories::postgres::interrupted_statement_does_not_log_the_cookie") else { return };
    // The strategy's statements are too quick to interrupt, so slow functions take the place of the built-in ones.
    server.execute(&[
        "ALTER ROLE shop SET search_path = public, pg_catalog",
        "ALTER ROLE shop SET statement_timeout = '2s'",
        "ALTER ROLE shop SET log_parameter_max_length_on_error = -1",
    ]);
    let timeout = "canceling statement due to statement timeout";
    let cancel = "pg_cancel_backend(pg_backend_pid()), pg_sleep(60)";
    for (function, result, error) in [
        ("format", "'SELECT pg_sleep(60); LISTEN ' || $2".to_owned(), timeout),
        ("format", format!("'SELECT {cancel}; LISTEN ' || $2"), "canceling statement due to user request"),
        ("pg_notify", "pg_sleep(60)::text".to_owned(), timeout),
    ] {
        let create = format!("CREATE FUNCTION {function}(text, text) RETURNS text AS $$SELECT {result}$$ LANGUAGE sql");
        server.execute_in("shop", &[&create]);
        assert_fails_without_the_cookie(&server, "", error);
        server.execute_in("shop", &[&format!("DROP FUNCTION public.{function}")]);
    }
}

#[test]
fn doctor_names_a_password_file_that_cannot_be_used() {
    let Some(server) = start("directories::postgres::doctor_names_a_password_file_that_cannot_be_used") else { return };
    let url = format!("postgres://shop@{HOST}:{}/shop", server.port());
    Setup::new("postgres", "", &[("DATABASE_URL", &url), ("PGPASSFILE", "/nonexistent")]).assert_doctor(&[
        "BL622",
        "or the password file (the password file (`passfile`",
        "it does not exist)",
    ]);
}

#[test]
fn logs_the_settings_that_lose() {
    // The strategy logs them before it connects, so the server never has to respond.
    let listener = std::net::TcpListener::bind((HOST, 0)).unwrap();
    let port = listener.local_addr().unwrap().port();
    let url = format!("postgres://shop:hush@{HOST}:{port}/shop");
    let setup = |config: &str, variables: &[(&str, &str)]| {
        Setup::new("postgres", &format!("deadline = 50\n{config}"), variables)
    };
    let variables = [("DATABASE_URL", url.as_str()), ("PGDATABASE", "cart"), ("PGPASSWORD", "hush-old")];
    setup("", &variables).assert_ignores(&[
        ("INFO", "PGDATABASE is ignored; the URL's database takes precedence"),
        ("INFO", "PGPASSWORD is ignored; the URL's password takes precedence"),
    ]);
    setup(&format!("url = '{url}_test'"), &variables[..1])
        .assert_ignores(&[("INFO", "ignoring DATABASE_URL for discovery, because the strategy's `url` takes")]);
    let server = format!("hostname = '{HOST}'\nport = {port}\nusername = 'shop'");
    setup(&server, &variables[..1]).assert_ignores(&[("INFO", "because the strategy's `hostname` takes precedence")]);
    let same = [variables[0], ("PGHOST", HOST), ("PGPASSWORD", "hush"), ("PGDATABASE", "shop")];
    setup(&server, &same).assert_ignores(&[]);
    setup(&format!("url = '{url}'"), &same).assert_ignores(&[]);
    setup(&server, &[("DATABASE_URL", "sqlite://shop.db")]).assert_ignores(&[]);
}
