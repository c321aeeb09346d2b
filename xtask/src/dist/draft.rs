//! `cargo xtask draft`: attaches the tool's files from all platforms to a draft release. It never publishes one.

use std::ffi::OsStr;
use std::fs;
use std::path::Path;
use std::process::{Command, ExitCode};

use super::archive::{debian_name, folder_name};
use super::{CHECKSUMS, file_names, platform, tool_manifest, version, write_checksums};
use crate::run::{output, root, succeeds, target_folder};

const USAGE: &str = "\
Attach the files in target/packages and their checksums to the draft release of a tag, with GitHub's `gh`.

Usage: cargo xtask draft TAG

The tag is `v` and the version in Cargo.toml. The folder must have the result of `cargo xtask dist` from
each platform. A second run replaces the files of the draft, but never those of a published release.";

pub(crate) fn main(arguments: &[&str]) -> ExitCode {
    let result = match arguments {
        ["--help" | "-h"] => {
            println!("{USAGE}");
            Ok(())
        }
        [tag] => version(&tool_manifest())
            .and_then(|version| run(tag, &version, &target_folder().join("packages"), "gh".as_ref())),
        _ => {
            eprintln!("{USAGE}");
            return ExitCode::from(2);
        }
    };
    result.inspect_err(|error| eprintln!("draft: {error}")).map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS)
}

fn run(tag: &str, version: &str, packages: &Path, gh: &OsStr) -> Result<(), String> {
    if tag.strip_prefix('v') != Some(version) {
        return Err(format!(
            "cannot release version {version} as `{tag}`; name the tag v{version}, or change the version"
        ));
    }
    let mut files = expected_files(version);
    let mut found = file_names(packages)?;
    found.retain(|name| name != CHECKSUMS);
    if found != files {
        return Err(format!(
            "cannot release {}: it must have exactly {files:?}, but has {found:?}",
            packages.display()
        ));
    }
    write_checksums(packages)?;
    files.push(CHECKSUMS.to_owned());

    let release = |arguments: &[&str]| {
        let mut command = Command::new(gh);
        command.arg("release").args(arguments).current_dir(root());
        command
    };
    // `view` has one exit code for a missing release and a failed request, and `create` would make a second draft.
    let filter = format!("--jq=map(select(.tagName == {tag:?})) | .[0].isDraft | values");
    let is_draft = output(&mut release(&["list", "--limit=1000", "--json=tagName,isDraft", &filter]));
    let is_draft = is_draft.ok_or("cannot list the releases; run `gh release list` for the reason")?;
    let mut attach = match is_draft.trim() {
        "" => {
            let changelog = fs::read_to_string(root().join("CHANGELOG.md")).unwrap_or_default();
            let mut create = release(&["create", tag]);
            create.args(["--draft", "--verify-tag", "--title", version, "--notes", notes(&changelog, version)]);
            create.args(version.contains('-').then_some("--prerelease"));
            create
        }
        "true" => release(&["upload", tag, "--clobber"]),
        _ => return Err(format!("cannot change {tag}: it is published, and users have its checksums")),
    };
    attach.args(files.iter().map(|file| packages.join(file)));
    if succeeds(&mut attach) { Ok(()) } else { Err(format!("cannot attach the files to {tag}: gh has failed")) }
}

fn expected_files(version: &str) -> Vec<String> {
    let mut files = Vec::new();
    for platform in platform::ALL {
        files.push(format!("{}.tar.gz", folder_name(version, platform)));
        files.extend(platform.debian.map(|name| debian_name(version, name)));
    }
    files.sort();
    files
}

/// Returns the changelog's section for a version, without its heading.
fn notes<'a>(changelog: &'a str, version: &str) -> &'a str {
    let section = changelog.split("\n## ").find(|section| section.split_whitespace().next() == Some(version));
    section.and_then(|section| section.split_once('\n')).map_or("", |(_, text)| text.trim())
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    /// Stands in for `gh`. The file `state` has what it says about the release.
    const GH: &str =
        "#!/bin/sh\ncd \"$(dirname \"$0\")\"\nif [ $2 = list ]; then cat state; else echo \"$@\" >call; fi\n";

    #[test]
    fn attaches_all_platforms_and_only_to_a_draft() {
        let folder = tempfile::tempdir().unwrap();
        let gh = folder.path().join("gh");
        fs::write(&gh, GH).unwrap();
        fs::set_permissions(&gh, fs::Permissions::from_mode(0o755)).unwrap();
        let packages = folder.path().join("packages");
        fs::create_dir(&packages).unwrap();
        let draft = |tag| {
            let call = folder.path().join("call");
            let _ = fs::remove_file(&call);
            let result = run(tag, "1.2.3", &packages, gh.as_ref());
            assert_eq!(result.is_ok(), call.exists());
            result.map(|()| fs::read_to_string(call).unwrap())
        };
        for file in expected_files("1.2.3") {
            assert!(draft("v1.2.3").unwrap_err().contains("must have exactly"));
            fs::write(packages.join(file), "").unwrap();
        }
        assert!(draft("v1.2.4").unwrap_err().contains("name the tag v1.2.3"));
        assert!(draft("v1.2.3").unwrap_err().contains("cannot list the releases"));
        fs::write(folder.path().join("state"), "").unwrap();
        let call = draft("v1.2.3").unwrap();
        assert!(call.starts_with("release create v1.2.3 --draft") && call.contains("macos-aarch64.tar.gz"), "{call}");
        assert_eq!(fs::read_to_string(packages.join(CHECKSUMS)).unwrap().lines().count(), 6);

        fs::write(folder.path().join("state"), "true\n").unwrap();
        assert!(draft("v1.2.3").unwrap().starts_with("release upload v1.2.3 --clobber"));
        fs::write(folder.path().join("state"), "false\n").unwrap();
        assert!(draft("v1.2.3").unwrap_err().contains("it is published"));
    }

    #[test]
    fn notes_are_the_section_of_the_version() {
        let changelog =
            "# Changelog\n\n## 0.1.10\n\nnew\n\n## 0.1.1 (today)\n\n### Fixed\n\nold\n\n## 0.1.0\n\nfirst\n";
        assert_eq!(notes(changelog, "0.1.1"), "### Fixed\n\nold");
    }
}
