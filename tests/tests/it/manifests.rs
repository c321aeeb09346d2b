//! Validates the Kubernetes folders against the Kubernetes schemas and with `beamline k8s check`.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use whole_clusters::{path, skip};

const FOLDERS: [&str; 4] = ["k8s_dns_deployment", "k8s_gossip_deployment", "k8s_gossip_statefulset", "k8s_statefulset"];
const VALIDATOR: &str = "/var/cache/beamline/kubernetes-validate/bin/kubernetes-validate";

fn folder(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../deploy").join(name)
}

fn files(name: &str) -> Vec<PathBuf> {
    let files = fs::read_dir(folder(name)).expect("the folder").flatten().map(|entry| entry.path());
    files.filter(|file| file.extension().is_some_and(|extension| extension == "yaml")).collect()
}

/// Writes the manifest from `docs/deploy/kubernetes.md` to a file and returns its path.
fn example() -> PathBuf {
    let page = fs::read_to_string(folder("../docs/deploy/kubernetes.md")).expect("the page");
    let manifest = page.split("```yaml\n").nth(1).and_then(|rest| rest.split("```").next()).expect("a manifest");
    let file = Path::new(env!("CARGO_TARGET_TMPDIR")).join("deploy.yaml");
    fs::write(&file, manifest).expect("a file");
    file
}

#[test]
fn manifests_match_strict_schemas() {
    if !Path::new(VALIDATOR).is_file() {
        return skip(
            "manifests_match_strict_schemas",
            "kubernetes-validate (`cargo xtask tools` installs it from PyPI)",
        );
    }
    for version in ["1.34", "1.30"] {
        let examples = ("docs/deploy/kubernetes.md", vec![example()]);
        for (name, files) in FOLDERS.into_iter().map(|name| (name, files(name))).chain([examples]) {
            let mut validate = Command::new(VALIDATOR);
            validate.args(["--strict", "--kubernetes-version", version]).args(files);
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
