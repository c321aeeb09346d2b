//! An image that stands in for the public `rust` image, so that a build needs neither a registry nor a network.

use std::path::Path;
use std::process::Command;

pub(crate) const NAME: &str = "beamline-builder";

/// Creates the image, or returns the missing prerequisite.
pub(crate) fn import() -> Result<(), &'static str> {
    if !Path::new("/etc/debian_version").exists() {
        return Err("Debian's gcc");
    }
    let mut script = Command::new("bash");
    script.args(["tests/alone/builder_image.sh", NAME]).current_dir(env!("CARGO_MANIFEST_DIR"));
    let output = script.output().expect("bash should run");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    Ok(())
}
