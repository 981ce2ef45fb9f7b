#!/bin/sh
# Builds DIR/libraft.a from Debian's source of the installed libraft-dev, with the assertions that Debian's build leaves out.
# apt gets sources and lists of its own in DIR, so nothing of the system's changes.
set -eu
mkdir -p "${1:?usage: raft_with_assertions.sh DIR}/lists/partial"
cd "$1"
version=$(dpkg-query -W -f='${source:Version}' libraft-dev)
suite=$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)
# shellcheck disable=SC2016 # apt fills it in
mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Origin: Debian' "Codename: $suite" | head -n 1)
# A backport is the source of the next release, which mirrors keep for longer.
case $version in *~bpo12*) suite=trixie ;; esac
echo "deb-src ${mirror:?apt knows no mirror of Debian: run apt-get update} $suite main" >sources.list
set -- -qq -o "Dir::Etc::SourceList=$PWD/sources.list" -o Dir::Etc::SourceParts=- -o "Dir::State::Lists=$PWD/lists" \
    -o "Dir::Cache=$PWD"
apt-get "$@" update
apt-get "$@" source raft
cd "raft-${version%%-*}"
{ autoreconf -i && ./configure --enable-debug --disable-shared --disable-uv && make libraft.la; } >../build.log 2>&1 ||
    { tail -n 20 ../build.log >&2; exit 1; }
nm .libs/libraft.a | grep -q __assert_fail || { echo "the library was built without assertions" >&2; exit 1; }
cp .libs/libraft.a ..
