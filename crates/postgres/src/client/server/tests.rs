//! Tests how the keys, the URL and the variables are combined.

use tokio_postgres::config::SslMode;

use super::*;

fn resolve(keys: &Keys<'_>, variables: &[(&str, &str)]) -> Result<Server, ExternalError> {
    let variable = |name: &str| variables.iter().find(|(found, _)| *found == name).map(|(_, it)| (*it).to_owned());
    Server::new(keys, &variable, |host, _| panic!("reading the settings should not look up {host}"))
}

#[test]
fn reads_an_ecto_url() {
    let url = "ecto://shop:p%40ss@[fd00::1]:6543/shop_prod?ssl=true&pool_size=10\n";
    let Server { config, address, encryption, .. } = resolve(&Keys::default(), &[("DATABASE_URL", url)]).unwrap();
    assert_eq!((address.as_str(), encryption.attempts().0), ("[fd00::1]:6543", SslMode::Require));
    assert_eq!((config.get_user(), config.get_dbname()), (Some("shop"), Some("shop_prod")));
    assert_eq!(config.get_password(), Some(&b"p@ss"[..]));
}

#[test]
fn prefers_keys_to_the_url_and_the_url_to_variables() {
    let url = Some("postgres://url@db/?sslmode=verify-full&sslrootcert=ca.pem");
    let keys = Keys { url, port: Some(1), ..Keys::default() };
    let server = resolve(&keys, &[("PGUSER", "variable"), ("PGDATABASE", "shop"), ("PGPORT", "2")]).unwrap();
    assert_eq!((server.config.get_user(), server.config.get_dbname()), (Some("url"), Some("shop")));
    assert_eq!((server.address.as_str(), server.encryption.options.cacertfile), ("db:1", Some("ca.pem".into())));
}

#[test]
fn looks_for_the_primary_among_several_hosts() {
    for url in ["postgres://a:1,[::1]/shop", "postgres:///shop?host=a,::1&port=1,5432"] {
        let server = resolve(&Keys::default(), &[("DATABASE_URL", url)]).unwrap();
        assert_eq!(server.address, "a:1,[::1]:5432");
        assert_eq!(server.config.get_target_session_attrs(), TargetSessionAttrs::ReadWrite);
    }
    for url in ["postgres://a,b?target_session_attrs=standby", "postgres://a,b?port=1,2,3"] {
        assert!(resolve(&Keys::default(), &[("DATABASE_URL", url)]).is_err(), "{url}");
    }
}

#[test]
fn never_sends_the_password_of_database_url_to_another_host() {
    let keys = Keys { host: Some("other".into()), ..Keys::default() };
    let server = resolve(&keys, &[("DATABASE_URL", "postgres://shop:hunter2@db/shop")]).unwrap();
    assert_eq!((server.address.as_str(), server.config.get_password()), ("other:5432", None));
}

#[test]
fn rejects_invalid_urls_without_quoting_them() {
    for url in ["hunter2", "postgres://a:hunter2@db:port/x", "postgres://db?sslmode=hunter2"] {
        let error = resolve(&Keys::default(), &[("DATABASE_URL", url)]).err().unwrap();
        assert!(!format!("{error} {error:?}").contains("hunter2"), "{error}");
    }
}

fn server(url: &str, variables: &[(&str, &str)]) -> Server {
    resolve(&Keys { url: Some(url), ..Keys::default() }, variables).unwrap()
}

fn warnings(url: &str, variables: &[(&str, &str)]) -> String {
    server(url, variables)
        .ignored
        .iter()
        .filter(|ignored| ignored.is_warning)
        .map(|ignored| format!("{ignored}\n"))
        .collect()
}

#[test]
fn tries_tls_unless_it_is_turned_off() {
    for (query, expected) in [
        ("", (SslMode::Prefer, Some(SslMode::Disable))),
        ("sslmode=allow", (SslMode::Disable, Some(SslMode::Prefer))),
        ("sslmode=disable", (SslMode::Disable, None)),
        ("ssl=false", (SslMode::Disable, None)),
        ("channel_binding=require", (SslMode::Require, None)),
        ("sslrootcert=system", (SslMode::Require, None)),
        ("sslrootcert=ca.pem", (SslMode::Require, None)),
        ("sslrootcert=ca.pem&sslmode=prefer", (SslMode::Prefer, Some(SslMode::Disable))),
        ("sslrootcert=ca.pem&ssl=false", (SslMode::Disable, None)),
        ("sslrootcert=", (SslMode::Prefer, Some(SslMode::Disable))),
    ] {
        assert_eq!(server(&format!("postgres://db?{query}"), &[]).encryption.attempts(), expected, "{query}");
    }
}

#[test]
fn verifies_a_named_ca_unless_only_the_shell_names_it() {
    let in_url = server("postgres://db?sslrootcert=ca.pem", &[]);
    let mut ssl_opts = SslOptions::default();
    ssl_opts.cacertfile = Some("ca.pem".into());
    let in_keys = resolve(&Keys { ssl_opts, ..Keys::default() }, &[]).unwrap();
    for Server { encryption, .. } in [in_url, in_keys] {
        assert_eq!(encryption.options.cacertfile, Some("ca.pem".into()));
        assert!(!encryption.options.verify_none);
    }
    assert!(server("postgres://db", &[("PGSSLROOTCERT", "ca.pem")]).encryption.options.verify_none);
}

#[test]
fn never_follows_a_setting_that_could_lead_to_another_store() {
    for (query, variable, name) in [
        ("", ("PGPORT", "6543"), "PGPORT"),
        ("", ("PGHOSTADDR", "127.0.0.2"), "PGHOSTADDR"),
        ("", ("PGSERVICE", "other"), "PGSERVICE"),
        ("", ("PGOPTIONS", "-c work_mem=8MB -c search_path=other"), "PGOPTIONS"),
        ("", ("PGOPTIONS", "--Search-Path=other"), "PGOPTIONS"),
        ("", ("PGOPTIONS", "-crole=other"), "PGOPTIONS"),
        ("", ("PGOPTIONS", "endpoint=other"), "PGOPTIONS"),
        ("hostaddr=127.0.0.2", ("", ""), "`hostaddr`"),
        ("service=other", ("", ""), "`service`"),
        ("dbname=other", ("", ""), "`dbname`"),
        ("user=other", ("", ""), "`user`"),
    ] {
        let server = server(&format!("postgres://app@db/shop?{query}"), &[variable]);
        assert_eq!(server.address, "db:5432");
        assert_eq!((server.config.get_user(), server.config.get_dbname()), (Some("app"), Some("shop")));
        assert_eq!(server.inherited_options, None);
        let [ignored] = &server.ignored[..] else { panic!("{name} should have one warning") };
        assert!(ignored.name.contains(name), "{ignored}");
        assert!(ignored.redirects, "{ignored}");
    }
}

#[test]
fn is_quiet_about_settings_that_are_used_or_meant_for_ecto() {
    let url = "ecto://app@db:1/shop?pool_size=10&timeout=1&ssl=true&sslmode=require&gssencmode=disable&keepalives=1";
    let variables = [("PGPORT", "2"), ("PGDATA", "/data"), ("PGOPTIONS", "-c statement_timeout=5s --work-mem=8MB")];
    assert_eq!(warnings(url, &variables), "");
    assert_eq!(warnings("postgres://[::1]/shop", &[("PGPORT", "5432")]), "");
    assert!(warnings("postgres://[::1]/shop", &[("PGPORT", "1")]).contains("PGPORT"));
}

#[test]
fn names_ignored_settings_without_their_values() {
    let url = "postgres://db?password=a&sslmod=hunter&connect_timeout=hunter&sslrootcert=hunter&krbsrvname=hunter";
    let text = warnings(url, &[("PGSSLCRL", "hunter"), ("PGSSLMODE", "prefer")]);
    for name in ["`sslmod`", "`connect_timeout`", "`sslrootcert`", "`krbsrvname`", "PGSSLCRL"] {
        assert!(text.contains(name), "{text}");
    }
    assert!(!text.contains("hunter"), "{text}");
    assert!(warnings("ecto://db?ssl=false", &[("PGSSLMODE", "require")]).contains("PGSSLMODE"));
}

#[test]
fn never_takes_a_piece_of_a_password_for_a_key() {
    for url in
        ["postgres://db?password=a&hunter", "postgres://db?password=a&hunter=b", "postgres://app:1?hunter=b@db/shop"]
    {
        let text = warnings(url, &[]);
        assert!(text.contains("percent-encode"), "{text}");
        assert!(!text.contains("hunter"), "{text}");
    }
}

#[test]
fn derives_the_user_timeout_from_the_keepalive() {
    for (query, milliseconds) in [
        ("", Some(3000)),
        ("keepalives_idle=30&keepalives_interval=10&keepalives_count=3", Some(60_000)),
        ("keepalives_idle=30&tcp_user_timeout=500", Some(500)),
        ("keepalives_count=0", None),
        ("tcp_user_timeout=0", None),
    ] {
        let config = server(&format!("postgres://db?{query}"), &[]).config;
        assert_eq!(config.get_tcp_user_timeout().map(Duration::as_millis), milliseconds, "{query}");
    }
    assert!(!server("postgres://db?keepalives=0", &[]).config.get_keepalives());
    assert_eq!(server("postgres://db", &[("PGCONNECT_TIMEOUT", "1")]).connect_timeout, Some(Duration::from_secs(2)));
}

#[test]
fn finds_the_first_matching_line_of_the_password_file() {
    let config = server("postgres://app@db/shop", &[]).config;
    let content = b"#db:*:*:*:comment\ndb:1:shop:other:a\n\\*:*:*:*:b\ndb:1:*:app:c\\:\\\\:d\r\n\\:\\:1:*:*:*:e\nlocalhost:*:*:*:f";
    for (host, port, expected) in
        [("db", 1, Some("c:\\")), ("db", 2, None), ("::1", 1, Some("e")), ("/tmp", 1, Some("f")), ("/srv", 1, None)]
    {
        assert_eq!(PasswordFile::find_in(content, &config, host, port), expected.map(Vec::from), "{host}:{port}");
    }
    assert!(server("postgres://app:given@db/shop", &[("HOME", "/home/app")]).password_file.is_none());
}

#[test]
#[cfg(unix)]
fn has_a_password_file_without_the_variable_home() {
    assert_eq!(server("postgres://app@db/shop", &[]).password_file.is_some(), std::env::home_dir().is_some());
}

#[test]
fn requires_tls_where_libpq_does() {
    for (query, variable, expected) in [
        ("", ("PGREQUIRESSL", "1"), SslMode::Require),
        ("", ("PGREQUIRESSL", "0"), SslMode::Prefer),
        ("", ("PGSSLROOTCERT", "system"), SslMode::Require),
        ("requiressl=1", ("PGSSLMODE", "disable"), SslMode::Require),
        ("sslmode=disable", ("PGREQUIRESSL", "1"), SslMode::Disable),
    ] {
        let server = server(&format!("postgres://db?{query}"), &[variable]);
        assert_eq!(server.encryption.attempts().0, expected, "{query} {variable:?}");
    }
    assert!(warnings("postgres://db?sslmode=disable", &[("PGREQUIRESSL", "1")]).contains("PGREQUIRESSL"));
}

#[test]
fn warns_where_the_user_timeout_has_no_effect() {
    assert_eq!(warnings("postgres://db?tcp_user_timeout=500", &[]).is_empty(), cfg!(target_os = "linux"));
}

/// Returns the name of each ignored setting, and whether it gets a warning.
fn losers(server: &Server) -> Vec<(&str, bool)> {
    server.ignored.iter().map(|ignored| (ignored.name.as_str(), ignored.is_warning)).collect()
}

#[test]
fn names_a_variable_that_loses_to_the_url_unless_they_agree() {
    let url = "postgres://app:hunter2@a:1,b:1/shop?sslmode=require&sslrootcert=ca&options=-v&application_name=shop";
    for (name, same, other) in [
        ("PGHOST", "a,b", "c"),
        ("PGPORT", "1", "2"),
        ("PGUSER", "app", "other"),
        ("PGPASSWORD", "hunter2", "hunter3"),
        ("PGDATABASE", "shop", "cart"),
        ("PGSSLMODE", "verify-full", "prefer"),
        ("PGSSLROOTCERT", "ca", "other"),
        ("PGOPTIONS", "-v", "-c work_mem=8MB"),
        ("PGAPPNAME", "shop", "cart"),
    ] {
        assert_eq!(losers(&server(url, &[(name, same)])), [], "{name}");
        let server = server(url, &[(name, other)]);
        assert_eq!(losers(&server), [(name, false)]);
        assert!(!server.ignored[0].to_string().contains("hunter"), "{}", server.ignored[0]);
    }
}

#[test]
fn names_what_loses_to_a_key() {
    let url = Some("postgres://app:hunter2@db:1/shop");
    let keys = Keys { url, port: Some(1), username: Some("listener"), password: Some("hunter3"), ..Keys::default() };
    let server = resolve(&keys, &[("PGUSER", "app")]).unwrap();
    assert_eq!(losers(&server), [("the URL's username", false), ("PGUSER", false), ("the URL's password", false)]);
    assert_eq!(
        server.ignored[1].to_string(),
        "PGUSER is ignored; the discovery strategy's `username` takes precedence"
    );
}

#[test]
fn warns_if_a_request_for_tls_loses() {
    assert_eq!(losers(&server("postgres://db?sslmode=prefer", &[("PGSSLMODE", "require")])), [("PGSSLMODE", true)]);
    let elsewhere = [("PGHOST", "production"), ("PGSSLMODE", "require")];
    assert_eq!(losers(&server("postgres://db?sslmode=prefer", &elsewhere)), [("PGHOST", false), ("PGSSLMODE", false)]);
    let keys = Keys { url: Some("ecto://db?ssl=true"), ssl: Some(false), ..Keys::default() };
    assert_eq!(losers(&resolve(&keys, &[]).unwrap()), [("the URL's `ssl`", true)]);
}
