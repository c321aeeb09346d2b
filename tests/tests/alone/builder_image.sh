#!/bin/bash
# Makes the image $1 from this machine's Rust, Debian's gcc and the workspace's dependencies. Run it in the workspace.
set -euo pipefail
extra=$(mktemp -d)
trap 'rm -rf "$extra"' EXIT
sysroot=$(rustc --print sysroot)

mkdir "$extra/cargo"
cargo vendor --quiet --locked "$extra/vendor"
cat > "$extra/cargo/config.toml" <<END
source.crates-io.replace-with = "vendored"
source.vendored.directory = "/vendor"
END

# The closure also has alternatives that are not installed.
for package in $(apt-cache depends --recurse --installed --important dash coreutils gcc libc6-dev | grep '^[a-z]'); do
    dpkg --listfiles "$package" 2>/dev/null || true
done | grep '^/' | grep -v '^/usr/share/' | sed -E 's#^/(s?bin|lib|lib64)/#/usr&#' | sort -u > "$extra/files"

tar --create --ignore-failed-read \
    --no-recursion --files-from "$extra/files" /tmp /usr/bin/cc /etc/alternatives/cc /etc/ssl/certs/ca-certificates.crt \
    --recursion "$sysroot/bin" "$sysroot/lib" --directory "$extra" cargo vendor |
    docker import --change "ENV PATH=$sysroot/bin:/usr/bin CARGO_HOME=/cargo" - "$1"
