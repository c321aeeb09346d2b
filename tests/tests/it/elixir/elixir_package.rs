//! Runs the tests of the Mix package in `elixir/beamline`, and checks that its program never outlives the VM.

use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};

use tempfile::TempDir;
use whole_clusters::{DEADLINE, Epmd, Otp, for_each_otp, path, wait_until};

for_each_otp!(; long:
    package_tests_pass,
    heavy_program_exits_when_vm_is_killed,
    #[ignore = "long"] long_release_contains_program,
);

/// Copies the package and its test program to where `otp` can see them, and returns a `mix` command that runs there.
fn mix(otp: Otp) -> (TempDir, Command) {
    let root = otp.chroot().unwrap_or(Path::new("/"));
    let copy = tempfile::tempdir_in(root.join("tmp")).expect("a temporary directory");
    let package = repository().join("elixir/beamline");
    let mut cp = Command::new("cp");
    cp.current_dir(package)
        .args(["-R", "mix.exs", "lib", "priv", "templates", "test", "README.md", "LICENSE-MIT", "LICENSE-APACHE"])
        .arg(path("examples/port_fixture"));
    assert!(cp.arg(copy.path()).status().expect("cp should run").success());

    let directory = Path::new("/").join(copy.path().strip_prefix(root).expect("the copy is under the root"));
    let mut command = otp.command("sh");
    command.args(["-c", r#"cd "$0" && exec mix "$@""#]).arg(&directory).stdin(Stdio::null());
    command.env("BEAMLINE_FIXTURE", directory.join("port_fixture")).env("MIX_ENV", "test");
    // Cargo finds its toolchain through the home directory.
    command.envs(std::env::var_os("HOME").filter(|_| otp == Otp::Host).map(|home| ("HOME", home)));
    (copy, command)
}

fn run_tests(otp: Otp, filters: &[&str]) {
    run_tests_with(otp, filters, &[]);
}

fn run_tests_with(otp: Otp, filters: &[&str], variables: &[(&str, &Path)]) {
    let ((_copy, mut mix), epmd) = (mix(otp), Epmd::beamline());
    mix.args(["do", "compile", "--warnings-as-errors", "+", "test", "--warnings-as-errors"])
        // ExUnit takes 0 to mean the order of the file.
        .args(["--seed", &test_support::seed().wrapping_add(1).to_string()])
        .args(filters)
        .envs(variables.iter().copied());
    mix.env("ERL_EPMD_PORT", epmd.port().to_string()).env("ELIXIR_ERL_OPTIONS", "-setcookie secret");
    let output = mix.output().expect("mix should run");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&[output.stdout, output.stderr].concat()));
}

fn package_tests_pass(otp: Otp) {
    // The chroots have no Rust toolchain.
    let cargo = if otp == Otp::Host { "--include=cargo" } else { "--exclude=cargo" };
    run_tests(otp, &["--exclude=release", "--include=cluster", cargo]);
}

fn long_release_contains_program(otp: Otp) {
    run_tests(otp, &["--only=release"]);
}

#[test]
fn migrations_are_those_of_the_hosts() {
    let folder = std::fs::read_dir(repository().join("elixir/beamline/priv/migrations")).expect("the folder");
    let mut files: Vec<_> = folder.map(|entry| entry.expect("an entry").path()).collect();
    files.sort();
    let steps: Vec<_> = files.iter().map(|file| std::fs::read_to_string(file).expect("a file")).collect();
    assert!(steps == beamline_stored::internal::POSTGRES_STEPS, "copy crates/stored/migrations/postgres there");
    let frame = std::fs::read_to_string(repository().join("elixir/beamline/priv/new_store.sql")).expect("a file");
    let whole = frame.replace("-- STEPS", &steps.join("\n"));
    assert!(whole == beamline_stored::internal::postgres_schema(), "copy new_store.sql to elixir/beamline/priv");
}

fn repository() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("the package is in the repository")
}

#[test]
#[ignore = "long"]
fn long_example_with_tantivy_runs_in_a_release() {
    Otp::Host.run("long_example_with_tantivy_runs_in_a_release", example_with_tantivy_runs_in_a_release);
}

fn example_with_tantivy_runs_in_a_release(otp: Otp) {
    let target = Path::new(env!("CARGO_TARGET_TMPDIR")).join("articles");
    let variables = [("BEAMLINE_REPOSITORY", repository()), ("CARGO_TARGET_DIR", &target)];
    run_tests_with(otp, &["--only=example"], &variables);
}

#[test]
#[ignore = "long"]
fn long_program_of_the_last_release_works() {
    Otp::Host.run("long_program_of_the_last_release_works", program_of_the_last_release_works);
}

fn program_of_the_last_release_works(otp: Otp) {
    let program =
        crate::common::build_released("--package beamline-service --example port_fixture", "examples/port_fixture");
    run_tests_with(otp, &["--only=old_program"], &[("BEAMLINE_OLD_FIXTURE", &program)]);
}

fn heavy_program_exits_when_vm_is_killed(otp: Otp) {
    let script = r#"
        {:ok, _} = Beamline.start_link(name: Fixture, program: System.fetch_env!("BEAMLINE_FIXTURE"))
        me = self()
        calls = Stream.repeatedly(fn -> Beamline.call(Fixture, :spin, [me], timeout: :infinity) end)
        # Only a quick function moves to the reading thread. Unoptimised, a lone call can be too slow for that.
        for _ <- 1..50, do: spawn(fn -> Stream.run(calls) end)
        receive do: (:started -> IO.puts("spinning")), after: (60_000 -> System.halt(1))
        Process.sleep(:infinity)
    "#;
    let (_copy, mut mix) = mix(otp);
    mix.args(["run", "-e", script]).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut vm = mix.spawn().expect("mix should start");
    let mut lines = BufReader::new(vm.stdout.take().expect("a pipe")).lines().map_while(Result::ok);
    let is_spinning = lines.any(|line| line == "spinning");
    vm.kill().expect("the VM should be killed");
    // The program inherits the VM's standard error, so that pipe stays open until both have exited.
    let output = std::thread::spawn(|| vm.wait_with_output());
    let elapsed = wait_until("the program exits", DEADLINE, || output.is_finished().then_some(()).ok_or("running"));
    assert!(is_spinning, "{:?}", output.join());
    println!("the program exited after {elapsed:?}");
}
