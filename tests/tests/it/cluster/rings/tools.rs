//! No tool becomes a member of a ring.

use whole_clusters::{Beam, Epmd, Otp, Program, Site, Terminal, for_each_otp, unique};

use super::{run, start_real, with_real_libraries};

for_each_otp!(; long: rings_skip_the_name_of_every_tool);

/// Connects every tool to `beam` in turn. Calls `check` while a tool is connected, or after it if it exits by itself.
fn connect_every_tool(epmd: &Epmd, beam: &mut Beam, mut check: impl FnMut(&mut Beam, &str)) {
    let name = beam.name().to_owned();
    let bare = name.split('@').next().expect("a name");
    let folder = std::env::temp_dir().join(unique("rings"));
    std::fs::create_dir_all(&folder).expect("the folder should be created");
    let notebook = folder.join("one.livemd");
    std::fs::write(&notebook, "# One\n\n## Section\n\n```elixir\n1\n```\n").expect("the file should be written");
    let notebook = notebook.to_str().expect("a path");
    let recording = folder.join("recording");
    let recording = recording.to_str().expect("a path");

    let short: [&[&str]; 9] = [
        &["ping", bare],
        &["nodes", &name],
        &["rpc", &name, "1"],
        &["rpc", "@all", "1", "--via", &name],
        &["cluster", "status", &name],
        &["bindings", "rust", &name, "Bitwise"],
        &["doctor", &name],
        &["top", &name, "--json"],
        &["notebook", "run", notebook, "--node", &name],
    ];
    for arguments in short {
        run(epmd, arguments);
        check(beam, arguments[0]);
    }

    let mut while_connected = |beam: &mut Beam, tool: &str| {
        beam.eval_until("length(Node.list(:hidden))", "1");
        check(beam, tool);
    };
    let long: [&[&str]; 5] = [
        &["logs", &name],
        &["trace", "AppB.hello/0", &name, "--for", "10m"],
        &["record", &name, "--dir", recording],
        &["shell", "--remsh", &name],
        &["observer", &name],
    ];
    for arguments in long {
        beam.eval_until("Node.list(:hidden)", "[]");
        let _tool = Terminal::beamline(epmd.port(), &[arguments, &["--cookie", "c"]].concat());
        while_connected(beam, arguments[0]);
    }
    let sites: [&[&str]; 2] = [&["notebook", notebook, "--node", &name], &["dashboard", &name, "--readonly"]];
    for arguments in sites {
        beam.eval_until("Node.list(:hidden)", "[]");
        let site = Site::start(epmd.port(), &[arguments, &["--cookie", "c"]].concat());
        while_connected(beam, arguments[0]);
        if arguments[0] == "dashboard" {
            let (_, page) = site.get(&format!("/doctor?node={}", name.replace('@', "%40")), "text/html");
            assert!(page.contains("impact: passed"), "{page}");
        }
    }
    check(beam, "the dashboard's doctor");
    let _ = std::fs::remove_dir_all(&folder);
}

fn rings_skip_the_name_of_every_tool(otp: Otp) {
    let epmd = Epmd::beamline();
    let mut beam = Beam::start(otp, &unique("shop"), epmd.port(), "c");
    // The default patterns of libring 1.7.0 and 1.8.0, and of Cachex 4.1.1.
    beam.eval(
        "skipped = [~r/^remsh.*$/, ~r/^rem-.*$/];
         watcher = spawn(fn -> :net_kernel.monitor_nodes(true, node_type: :all); Process.sleep(:infinity) end);
         names = fn -> for {:nodeup, node, _} <- elem(Process.info(watcher, :messages), 1), do: to_string(node) end",
    );
    connect_every_tool(&epmd, &mut beam, |beam, tool| {
        let admitted = beam.eval("Enum.reject(names.(), fn name -> Enum.any?(skipped, &(name =~ &1)) end)");
        assert_eq!(admitted, "[]", "{tool}");
    });

    // No name depends on the machine except through its number, which is what bounds the atoms.
    let words = "for name <- names.(), [_, word, number] = Regex.run(~r/^rem-([a-z]+)-(\\d+)@127.0.0.1$/, name),
                 true = String.to_integer(number) < 1024, uniq: true, do: word";
    let words = beam.eval(&format!("({words}) |> Enum.sort() |> Enum.join(~s( ))"));
    assert_eq!(words, "\"dashboard doctor logs notebook observer record rpc shell top trace\"");
}

#[test]
fn no_tool_changes_the_owner_of_a_key() {
    with_real_libraries("rings::tools::no_tool_changes_the_owner_of_a_key", |libraries| {
        let epmd = Epmd::beamline();
        let mut first = start_real(libraries, &epmd);
        let mut second = start_real(libraries, &epmd);
        first.eval(&format!("true = Node.connect({})", second.atom()));
        second.eval_until("length(Node.list())", "1");
        // The call counts reveal a tool that was a member only briefly.
        let setup = "Rings.libring(:users, monitor_nodes: true); Rings.cachex(:pages, monitor: true);
            owners = fn -> Rings.owners(:libring, :users) ++ Rings.owners(:cachex, :pages) end; before = owners.();
            additions = [{HashRing, :add_node, 3}, {ExHashRing.Ring, :add_node, 2}];
            for function <- additions, do: 1 = :erlang.trace_pattern(function, true, [:call_count]);
            length(Enum.uniq(before))";
        assert_eq!(first.eval(setup), "2");
        assert_eq!(second.eval(setup), "2");
        let changes = "{Enum.count(Enum.zip(before, owners.()), fn {old, new} -> old != new end),
            for(function <- additions, do: elem(:erlang.trace_info(function, :call_count), 1))}";
        connect_every_tool(&epmd, &mut first, |first, tool| {
            assert_eq!(first.eval(changes), "{0, [0, 0]}", "{tool}");
            assert_eq!(second.eval(changes), "{0, [0, 0]}", "{tool}");
        });

        // A node with another name does take keys.
        let name = unique("rust");
        let _node =
            Program::start("beamline", epmd.port(), &["logs", first.name(), "--name", &name, "--cookie", "c"], &[]);
        first.eval_until(&format!("Enum.count(owners.(), &(&1 == :{name:?})) > 0"), "true");
    });
}
