#!/bin/sh
# Installs C-Raft 0.22 from the Debian mirror that this system uses; as root.  Debian 13 has it; for Debian 12 it is in the backports,
# and failing those it is built from Debian 13's source into /usr/local.  The system's list of sources stays as it is.
#
# usage: install-raft.sh [package] [backport] [source]     the ways to try; without any, all in this order
set -eu
export DEBIAN_FRONTEND=noninteractive DEBCONF_NOWARNINGS=yes
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
chmod 755 "$work"
mkdir -p "$work/sources" "$work/lists/partial"
cp /etc/apt/sources.list.d/* "$work/sources" 2>/dev/null || true

private() {
    program=$1
    shift
    "$program" -o Dir::Etc::SourceParts="$work/sources" -o Dir::State::Lists="$work/lists" -o Dir::Cache::pkgcache= \
        -o Dir::Cache::srcpkgcache= "$@"
}

get() {
    private apt-get install -y -qq --no-install-recommends "$@" >/dev/null
}

# add_source TYPE SUITE
add_source() {
    # shellcheck disable=SC2016 # apt's own variable
    mirror=$(private apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | head -n 1)
    [ -n "$mirror" ] || return 1 # another distribution
    echo "$1 [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror $2 main" >"$work/sources/raft.list"
    private apt-get update -qq
}

has_package() {
    version=$(private apt-cache madison libraft-dev | awk '$3 ~ /^0\.22\.[1-9]/ { print $3; exit }')
    [ -n "$version" ]
}

try() {
    case $1 in
    package) has_package && get "libraft-dev=$version" "libraft0=$version" ;;
    backport) add_source deb bookworm-backports && try package ;;
    source)
        add_source deb-src trixie && get autoconf automake libtool dpkg-dev && (
            cd "$work" && private apt-get source -qq --only-source raft && cd raft-0.22.*/ && autoreconf -i &&
                ./configure --disable-shared --disable-uv --with-pic && make install
        ) >/dev/null
        ;;
    *) false ;;
    esac
}

echo "installing: C-Raft 0.22"
[ $# -gt 0 ] || set -- package backport source
private apt-get update -qq
for way; do
    if try "$way"; then
        exit 0
    fi
done
echo "this system's packages lack C-Raft 0.22.1: run \`make raft\`, which builds it from its source, and then make again" >&2
exit 1
