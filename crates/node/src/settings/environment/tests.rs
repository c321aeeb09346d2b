//! Tests of variable precedence. `tests/tests/it/distribution/environment.rs` compares it with a real `erl`.

use std::assert_matches;
use std::net::Ipv4Addr;
use std::time::Duration;

use super::*;
use crate::net::resolver::Family;

fn variable(variables: &[(&str, &str)], name: &str) -> Option<String> {
    let found = variables.iter().find(|(variable, _)| *variable == name);
    found.map(|(_, value)| (*value).to_owned())
}

fn read(variables: &[(&str, &str)]) -> Result<Environment, EnvironmentError> {
    Environment::from_variables(|name| variable(variables, name))
}

fn name(variables: &[(&str, &str)]) -> Result<Option<String>, String> {
    let name = read(variables).and_then(|environment| environment.node_name());
    name.map(|name| name.map(|name| name.to_string())).map_err(|error| error.to_string())
}

#[test]
fn empty_variables_set_nothing() {
    let environment = read(&[("RELEASE_NODE", ""), ("ERL_FLAGS", "  ")]).unwrap();
    assert_eq!(environment.flags(), &ErlFlags::default());
    assert!(environment.node_name().unwrap().is_none() && environment.ignored().is_empty());
}

#[test]
fn reads_the_variables_of_the_flyio_template() {
    let variables = [
        ("RELEASE_NODE", "shop-01J@fdaa:1:36c9:a7b:198:c4b1:73c6:2"),
        ("RELEASE_DISTRIBUTION", "name"),
        ("RELEASE_COOKIE", "secret"),
        ("ERL_AFLAGS", "-proto_dist inet6_tcp"),
    ];
    let environment = read(&variables).unwrap();
    assert_eq!(environment.flags().family, Some(Family::V6));
    assert_eq!(environment.flags().cookie, Some("secret".into()));
    assert_eq!(environment.node_name().unwrap().unwrap().as_str(), "shop-01J@fdaa:1:36c9:a7b:198:c4b1:73c6:2");
    assert_eq!(environment.source("-proto_dist"), Some("ERL_AFLAGS"));
}

#[test]
fn selects_name_like_a_release() {
    let short = |name: &str| Ok(Some(format!("{name}@{}", short_host())));
    assert_eq!(name(&[("RELEASE_NODE", "shop")]), short("shop"));
    assert_eq!(name(&[("RELEASE_NAME", "base"), ("RELEASE_NODE", "shop")]), short("shop"));
    assert_eq!(name(&[("RELEASE_NAME", "base")]), short("base"));
    assert_eq!(name(&[("RELEASE_NODE", "shop"), ("RELEASE_DISTRIBUTION", "none")]), Ok(None));
    // A short name takes precedence over a long one, and the first of each kind wins.
    assert_eq!(name(&[("RELEASE_NODE", "shop"), ("ERL_AFLAGS", "-sname first@h")]), Ok(Some("first@h".to_owned())));
    assert_eq!(name(&[("RELEASE_NODE", "shop@h"), ("ERL_FLAGS", "-sname last@h")]), Ok(Some("shop@h".to_owned())));
    let both = [("RELEASE_NODE", "a@10.0.0.1"), ("RELEASE_DISTRIBUTION", "name"), ("ERL_FLAGS", "-sname last@h")];
    assert_eq!(name(&both), Ok(Some("last@h".to_owned())));
    assert_eq!(read(&both).unwrap().ignored()[0].source, "RELEASE_NODE");
}

#[test]
fn rejects_invalid_values_and_names_the_variable() {
    for (variable, value, expected) in [
        ("RELEASE_NODE", "a@10.0.0.1", "RELEASE_DISTRIBUTION=name"),
        ("RELEASE_NODE", "a b@h", "RELEASE_NODE: "),
        ("RELEASE_NODE", "undefined", "RELEASE_NODE: "),
        ("RELEASE_DISTRIBUTION", "long", "RELEASE_DISTRIBUTION must be"),
        ("ERL_FLAGS", "-kernel net_ticktime soon", "ERL_FLAGS: -kernel net_ticktime takes"),
        ("ERL_ZFLAGS", "-kernel inet_dist_use_interface 10.0.0.1", "ERL_ZFLAGS: -kernel inet_dist_use_interface takes"),
        ("ERL_AFLAGS", "-kernel inet_dist_listen_min 2 inet_dist_listen_max 1", "ERL_AFLAGS: inet_dist_listen_min 2"),
        ("ELIXIR_ERL_OPTIONS", "-proto_dist quic", "ELIXIR_ERL_OPTIONS: -proto_dist takes"),
        ("ERL_FLAGS", "-setcookie 'open", "ERL_FLAGS: a quotation mark"),
        ("ERL_FLAGS", "-args_file /nonexistent", "ERL_FLAGS: cannot read -args_file /nonexistent"),
    ] {
        let error = name(&[(variable, value)]).unwrap_err();
        assert!(error.contains(expected), "{variable}={value}: {error}");
    }
}

#[test]
fn never_ignores_tls_flags() {
    for flag in ["-proto_dist inet_tls", "-proto_dist inet6_tls", "-ssl_dist_optfile /f", "-ssl_dist_opt server_a b"] {
        for variable in ["ELIXIR_ERL_OPTIONS", "ERL_FLAGS", "ERL_ZFLAGS"] {
            let error = read(&[("ERL_AFLAGS", "-proto_dist inet_tcp"), (variable, flag)]).unwrap_err();
            let text = error.to_string();
            assert_matches!(error, EnvironmentError::Encryption { .. }, "{text}");
            assert!(text.starts_with(variable) && text.contains("TLS"), "{text}");
        }
    }
    assert!(read(&[("ERL_FLAGS", "-proto_dist inet_tls -ssl_dist_opt server_a b")]).is_err());
}

#[test]
fn tls_flags_need_the_feature() {
    let environment = read(&[("ERL_AFLAGS", "-proto_dist inet_tls -ssl_dist_optfile /f")]);
    if cfg!(feature = "tls") {
        assert!(environment.unwrap().flags().tls);
    } else {
        assert!(environment.unwrap_err().to_string().contains("feature `tls`"));
    }
}

fn flags_of(text: &str) -> ErlFlags {
    read(&[("ERL_FLAGS", text)]).unwrap().flags().clone()
}

fn write(folder: &tempfile::TempDir, name: &str, text: &str) -> String {
    let path = folder.path().join(name);
    std::fs::write(&path, text).unwrap();
    path.display().to_string()
}

#[test]
fn listen_options_are_applied_or_stop_the_start() {
    let loopback = Some(Ipv4Addr::LOCALHOST.into());
    for flags in [
        "-kernel inet_dist_listen_options [{ip,{127,0,0,1}}]",
        "-kernel inet_dist_listen_options '[{nodelay, true}, {ifaddr, loopback}]'",
        "-kernel inet_dist_use_interface loopback",
        "-kernel inet_dist_use_interface {127,0,0,1} inet_dist_listen_options [{ip,{10,0,0,1}}]",
        "-kernel inet_dist_listen_options [{ip,{10,0,0,1}}] inet_dist_use_interface {127,0,0,1}",
    ] {
        assert_eq!(flags_of(flags).listen_address, loopback, "{flags}");
        assert_eq!(flags.parse::<ErlFlags>().unwrap().listen_address, loopback, "{flags}");
    }
    assert_eq!(flags_of("-kernel inet_dist_listen_options [{port,9400}]").listen_min, Some(9400));
    for option in ["{bind_to_device,<<eth0>>}", "{netns,a}", "{ipv6_v6only,true}", "{fd,3}", "{ip,nowhere}", "{ip"] {
        let flags = format!("-kernel inet_dist_listen_options [{option}]");
        let error = read(&[("ERL_FLAGS", &flags)]).unwrap_err().to_string();
        assert!(error.starts_with("ERL_FLAGS: -kernel inet_dist_listen_options"), "{error}");
    }
}

#[test]
fn accepts_the_kernel_values_that_otp_accepts() {
    assert_eq!(flags_of("-kernel erl_epmd_node_listen_port 9000").erl_epmd_port, Some(9000));
    assert_eq!(flags_of("-kernel connect_all false -connect_all true").connect_all, Some(false));
    assert_eq!(flags_of("-kernel net_setuptime 0.5").net_setuptime, Some(Duration::from_millis(500)));
    assert_eq!(flags_of("-kernel net_setuptime 500").net_setuptime, Some(Duration::from_secs(120)));
    assert_eq!(flags_of("-kernel inet_dist_listen_min 0 inet_dist_listen_max 0").listen_min, Some(0));
    assert_eq!(flags_of("-erl_epmd_port 0").erl_epmd_port, None);
}

#[test]
fn reads_kernel_parameters_from_config_files() {
    let folder = tempfile::tempdir().unwrap();
    let included = write(&folder, "ports.config", "[{kernel, [{inet_dist_listen_min, 9201}, {net_ticktime, 9}]}].");
    let text = r#"%% coding: utf-8
        [{shop, [{'Elixir.Repo', [{password, <<"hush\n\"]"/utf8>>}, {ratio, -1.5e3}, {separator, $,}, {quote, $"}]},
                 {key, <<1, 2>>}, {limits, #{a => [1 | 2]}}, {hook, fun shop:f/1}]},
         "INCLUDED",
         {kernel, [{logger_level, info}, {inet_dist_use_interface, {127, 0, 0, 16#1}}, % loopback
                   {net_ticktime, 15}, {net_setuptime, 0.5}]}]."#;
    let main =
        write(&folder, "sys.config", &format!("\u{feff}{}", text.replace("INCLUDED", &included)).replace('\n', "\r\n"));
    let base = main.trim_end_matches(".config");
    for variables in [("ERL_FLAGS", &*format!("-config {base}")), ("RELEASE_SYS_CONFIG", base)] {
        let environment = read(&[variables, ("ERL_AFLAGS", "-kernel net_ticktime 20")]).unwrap();
        let flags = environment.flags();
        assert_eq!(flags.listen_address, Some(Ipv4Addr::LOCALHOST.into()));
        assert_eq!(flags.listen_min, Some(9201));
        assert_eq!(flags.net_setuptime, Some(Duration::from_millis(500)));
        assert_eq!(flags.net_ticktime, Some(Duration::from_secs(20)), "the command line overrides the files");
        assert_eq!(environment.source("-kernel inet_dist_use_interface"), Some(&*main));
        assert!(!format!("{environment:?}").contains("hush"));
    }
    assert_eq!(flags_of(&format!("-config {main} {included}")).net_ticktime, Some(Duration::from_secs(9)));
}

#[test]
fn config_that_cannot_be_read_stops_the_start() {
    let folder = tempfile::tempdir().unwrap();
    let damaged = write(&folder, "damaged.config", "[{shop, [{password, \"hush\"}]},\n {kernel, [}].");
    let endless = write(&folder, "endless.config", &format!("[{:?}].", folder.path().join("endless")));
    let computed = write(&folder, "computed.config", "[{kernel, [{inet_dist_use_interface, ${ADDRESS}}]}].");
    for (flags, expected) in [
        (format!("-config {damaged}"), "line 2"),
        (format!("-config {endless}"), "nested too deeply"),
        (format!("-config {computed}"), "computed.config"),
        ("-config /nonexistent/sys".to_owned(), "/nonexistent/sys.config"),
        ("-configfd 3".to_owned(), "-configfd"),
    ] {
        let error = read(&[("ERL_FLAGS", &flags)]).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
        assert!(!error.contains("hush"), "{error}");
    }
}

#[test]
fn reads_the_vm_args_of_a_release() {
    let folder = tempfile::tempdir().unwrap();
    let path = write(&folder, "vm.args", "\u{feff}-proto_dist inet_tls # it's required\r\n-ssl_dist_optfile /f\r\n");
    match read(&[("RELEASE_VM_ARGS", &path)]) {
        Ok(environment) => assert_eq!(environment.source("-proto_dist"), Some(&*path)),
        Err(error) => assert!(cfg!(not(feature = "tls")) && matches!(error, EnvironmentError::Encryption { .. })),
    }
    let error = read(&[("RELEASE_VM_ARGS", "/nonexistent")]).unwrap_err().to_string();
    assert!(error.starts_with("RELEASE_VM_ARGS: cannot read"), "{error}");
}

#[test]
fn reads_the_variables_of_relx() {
    let variables = [("ERL_DIST_PORT", "9100"), ("RELX_COOKIE", "relx")];
    let environment = read(&variables).unwrap();
    assert_eq!(environment.flags().erl_epmd_port, Some(9100));
    assert_eq!(environment.flags().start_epmd, Some(false));
    assert_eq!(cookie::find(None, None, |name| variable(&variables, name)).unwrap(), "relx".into());

    let flags = "-erl_epmd_port 9200 -start_epmd true -setcookie flag";
    let explicit = read(&[variables[0], variables[1], ("ERL_FLAGS", flags)]).unwrap();
    assert_eq!(explicit.flags(), &flags_of(flags));
}

#[test]
fn ignores_emulator_flags_and_hides_their_values() {
    let flags = "+S 4:4 +sbwt none -mode embedded -noshell -myapp password hush -kernel logger_level debug";
    let environment = read(&[("ERL_FLAGS", flags)]).unwrap();
    let ignored: Vec<&str> = environment.ignored().iter().map(|flag| flag.flag.as_str()).collect();
    assert_eq!(ignored, ["+S", "+sbwt", "-mode", "-noshell", "-myapp", "-kernel logger_level"]);
    assert!(!format!("{environment:?}").contains("hush"));
    assert_eq!(environment.flags(), &ErlFlags::default());
}

#[test]
fn never_shows_a_cookie() {
    for flags in
        ["-setcookie hush", "-setcookie a@b hush", "-setcookie hush a@b", "-setcookie hush b c", "hush -hidden"]
    {
        for variable in ["ERL_FLAGS", "ELIXIR_ERL_OPTIONS"] {
            let read = read(&[(variable, flags), ("RELEASE_COOKIE", "hush")]);
            let text = read.as_ref().err().map(ToString::to_string).unwrap_or_default();
            assert!(!format!("{read:?}{text}").contains("hush"), "{variable}={flags}");
        }
    }
}

#[test]
fn ignores_cookie_that_is_set_twice() {
    let folder = tempfile::tempdir().unwrap();
    let home = folder.path().to_string_lossy().into_owned();
    let find = |variables: &[(&str, &str)]| {
        cookie::find(None, None, |name| match name {
            "HOME" => Some(home.clone()),
            name => variable(variables, name),
        })
    };
    assert_eq!(find(&[("RELEASE_COOKIE", "one")]).unwrap(), "one".into());
    assert_eq!(find(&[("ERL_FLAGS", "-setcookie two -setcookie b@h three")]).unwrap(), "two".into());
    assert!(find(&[("RELEASE_COOKIE", "one"), ("ERL_FLAGS", "-setcookie two")]).is_err());
    let ours = [("BEAMLINE_COOKIE", "ours"), ("RELEASE_COOKIE", "one"), ("ERL_FLAGS", "-setcookie two")];
    assert_eq!(find(&ours).unwrap(), "ours".into());
}

#[test]
fn program_flags_override_environment() {
    let own: ErlFlags = "-kernel inet_dist_listen_min 9000 -connect_all false".parse().unwrap();
    let flags =
        "-kernel inet_dist_listen_min 1 inet_dist_listen_max 2 net_ticktime 15 inet_dist_use_interface {127,0,0,1}";
    let both = own.or(read(&[("ERL_FLAGS", flags)]).unwrap().flags().clone());
    assert_eq!((both.listen_min, both.listen_max, both.connect_all), (Some(9000), None, Some(false)));
    assert_eq!(
        (both.net_ticktime, both.listen_address),
        (Some(Duration::from_secs(15)), Some(Ipv4Addr::LOCALHOST.into()))
    );
}

#[test]
fn visibility_variable_overrides_hidden_flag_and_rejects_unknown_values() {
    let read = |value: &str| {
        Environment::from_variables(|name| match name {
            "BEAMLINE_VISIBILITY" => Some(value.to_owned()),
            "ERL_FLAGS" => Some("-hidden".to_owned()),
            _ => None,
        })
    };
    let chosen = |value| read(value).unwrap().flags().chosen_visibility();
    assert_eq!(chosen("rust-only\r\n"), Some(Visibility::RustOnly));
    assert_eq!(chosen("visible"), Some(Visibility::Visible));
    assert_eq!(chosen(""), Some(Visibility::Hidden));
    let error = read("rust_only").unwrap_err().to_string();
    assert_eq!(error, "BEAMLINE_VISIBILITY must be visible, rust-only or hidden, not \"rust_only\"");

    let explicit: ErlFlags = "-hidden".parse().unwrap();
    let merged = explicit.or(read("rust-only").unwrap().flags().clone());
    assert_eq!(merged.chosen_visibility(), Some(Visibility::Hidden));
}
