//! Validates the Kubernetes folders against the Kubernetes schemas and with `beamline k8s check`.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use whole_clusters::{path, skip};

const FOLDERS: [&str; 5] =
    ["bank/k8s", "k8s_dns_deployment", "k8s_gossip_deployment", "k8s_gossip_statefulset", "k8s_statefulset"];
const VALIDATOR: &str = "/var/cache/beamline/kubernetes-validate/bin/kubernetes-validate";

fn folder(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../deploy").join(name)
}

fn files(name: &str) -> Vec<PathBuf> {
    let files = fs::read_dir(folder(name)).expect("the folder").flatten().map(|entry| entry.path());
    files.filter(|file| file.extension().is_some_and(|extension| extension == "yaml")).collect()
}

#[test]
fn heavy_manifests_match_strict_schemas() {
    if !Path::new(VALIDATOR).is_file() {
        return skip(
            "heavy_manifests_match_strict_schemas",
            "kubernetes-validate (`cargo xtask tools` installs it from PyPI)",
        );
    }
    for version in ["1.34", "1.30"] {
        for name in FOLDERS {
            let mut validate = Command::new(VALIDATOR);
            validate.args(["--strict", "--kubernetes-version", version]).args(files(name));
            let output = validate.output().expect("should run");
            let printed = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
            assert!(output.status.success(), "{name} on {version}: {printed}");
            // An unknown kind only causes a warning.
            assert!(printed.lines().all(|line| line.starts_with("INFO ")), "{name} on {version}: {printed}");
        }
    }
}

fn check(arguments: &[&Path]) -> (i32, String) {
    let mut check = Command::new(path("beamline"));
    let output = check.args(["k8s", "check"]).args(arguments).output().expect("should run");
    (output.status.code().unwrap_or(-1), String::from_utf8_lossy(&output.stdout).into_owned())
}

#[test]
fn check_accepts_valid_manifests_and_reports_errors() {
    for name in FOLDERS {
        assert_eq!(check(&[&folder(name)]), (0, String::new()), "{name}");
    }
    let broken = Path::new(env!("CARGO_TARGET_TMPDIR")).join("manifests");
    fs::create_dir_all(&broken).expect("a folder");
    for file in files("k8s_statefulset") {
        let text = fs::read_to_string(&file).expect("a manifest").replace("[get, list, watch]", "[get]");
        fs::write(broken.join(file.file_name().expect("a name")), text).expect("a file");
    }
    let (code, printed) = check(&[&broken]);
    assert_eq!(code, 1, "{printed}");
    let (location, message) = printed.split_once(": error K10: ").expect("one error");
    assert!(location.contains("/account.yaml:"), "{printed}");
    assert!(
        message.starts_with("Role read-pods-role does not allow the strategy to list pods\n    fix: grant list"),
        "{printed}"
    );
    assert_eq!(check(&[Path::new("/nowhere")]).0, 78);
}

#[test]
fn no_file_gives_a_printed_secret_to_a_node_on_a_network() {
    let read = |file: PathBuf| fs::read_to_string(file).expect("a file");
    for file in FOLDERS.into_iter().chain(["k8s_tls"]).flat_map(files) {
        assert!(!read(file.clone()).lines().any(|line| line == "kind: Secret"), "{}", file.display());
    }
    let template = read(folder("bank/systemd/beam.env"));
    for variable in ["RELEASE_COOKIE=", "DATABASE_URL="] {
        assert!(template.lines().any(|line| line == variable), "{template}");
    }
    // The Compose file has the article's cookie and password, so only its two pages may leave this machine.
    let compose = read(folder("compose.yaml"));
    let published = compose.lines().filter_map(|line| line.trim().strip_prefix("- \""));
    let public = Vec::from_iter(published.filter(|ports| !ports.starts_with("127.0.0.1:")));
    assert_eq!(public, ["4001:4001\"", "5001:5001\""]);
}

/// `beamline env` reads each platform's settings like the bank, but contacts none of the hosts that they name.
#[test]
fn platform_files_configure_a_rust_only_node() {
    let read = |name: &str| fs::read_to_string(folder("bank").join(name)).expect("a file");
    let fly = |image| format!("FLY_APP_NAME=bank FLY_IMAGE_REF={image} FLY_PRIVATE_IP=fdaa::3\n{}", read("fly/env.sh"));
    let unit = read("systemd/bank.service");
    let systemd =
        read("systemd/beam.env") + unit.lines().find_map(|line| line.strip_prefix("Environment=")).expect("a line");
    let task: serde_json::Value = serde_json::from_str(&read("ecs/bank.json")).expect("JSON");
    let container = &task["containerDefinitions"][0];
    let mut ecs = String::new();
    for variable in container["environment"].as_array().expect("a list") {
        ecs += &format!("export {}={}\n", variable["name"], variable["value"]);
    }
    ecs += container["command"][2].as_str().expect("a script").trim_end_matches("exec /bin/bank");
    let ecs = |addresses| format!("hostname() {{ echo '{addresses}'; }}\n{ecs}");
    for (script, name) in [
        (fly("registry.example/bank:deployment-01"), "bank-01@fdaa::3"),
        (fly("registry.example/bank:1.2.0-slim"), "bank-1_2_0-slim@fdaa::3"),
        (fly("registry.example:5000/my-team/bank"), "bank-bank@fdaa::3"),
        (fly("registry.example/bank:latest@sha256:0a1b"), "bank-0a1b@fdaa::3"),
        (systemd, "bank@10.0.0.3"),
        (ecs("10.0.0.7"), "bank@10.0.0.7"),
        (ecs("fe80::1%eth0 127.0.1.1 10.0.0.7 10.0.1.8"), "bank@10.0.0.7"),
    ] {
        let mut shell = Command::new("/bin/sh");
        shell.env_clear().args(["-aec", &format!("{script}\n\"$0\" env")]).arg(path("beamline"));
        let output = shell.output().expect("a shell");
        let text = String::from_utf8_lossy(&output.stdout);
        assert!(text.contains(name), "{output:?}");
        assert!(text.contains("rust-only"), "{text}");
    }
    beamline::cluster::Topologies::from_toml(&read("systemd/beamline.toml"), "beamline.toml").expect("a topology");
}
