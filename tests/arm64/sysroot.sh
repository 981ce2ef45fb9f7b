#!/bin/sh
# Unpacks Debian's arm64 packages, with all that they depend on, into a new directory.  apt gets a state of its own, so this needs
# no root, and the system's packages, architectures and sources stay as they are.
#
# usage: sysroot.sh DIRECTORY PACKAGE ...
set -eu
sysroot=$(realpath -m "$1")
shift
work=$sysroot.tmp
rm -rf "$work"
trap 'rm -rf "$work"' EXIT
mkdir -p "$work/lists/partial" "$work/archives/partial" "$work/root/usr/lib"
: >"$work/status"

private_apt() {
    apt-get -qq -o APT::Architecture=arm64 -o APT::Architectures=arm64 -o APT::Sandbox::User="$(id -un)" \
        -o Dir::Etc::SourceList="$work/sources.list" -o Dir::Etc::SourceParts=- -o Dir::State::Lists="$work/lists" \
        -o Dir::State::status="$work/status" -o Dir::State::extended_states="$work/extended_states" -o Dir::Cache="$work" "$@"
}

# shellcheck disable=SC2016 # apt's own variable
mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | head -n 1)
if [ -z "$mirror" ]; then
    echo "apt knows no mirror of Debian; on Debian, run \`apt-get update\` first" >&2
    exit 1
fi
release=$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)
raft_suite=$release
[ "$release" != bookworm ] || raft_suite=bookworm-backports
printf '%s\n' "$release" "$raft_suite" | uniq | while read -r suite; do
    echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror $suite main"
done >"$work/sources.list"

echo "unpacking the libraries for arm64 into $sysroot"
private_apt update
private_apt install --download-only --no-install-recommends "$@" "libraft-dev/$raft_suite" "libraft0/$raft_suite"
ln -s usr/lib "$work/root/lib"
for package in "$work"/archives/*.deb; do
    dpkg-deb --fsys-tarfile "$package" >"$work/package.tar"
    tar -xf "$work/package.tar" -C "$work/root" --keep-directory-symlink
done
# An absolute link would lead to the files of this machine.
find "$work/root/usr/lib" -lname '/*' | while read -r link; do
    ln -sfnr "$work/root$(readlink "$link")" "$link"
done
rm -rf "$sysroot"
mv "$work/root" "$sysroot"
