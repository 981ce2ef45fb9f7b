#!/bin/sh
# Builds C-Raft 0.22.1 from its git repository, and installs it in PREFIX.  It needs git, autoconf, automake and libtool.
#
# usage: [RAFT_GIT=URL] build-raft.sh PREFIX
set -eu
prefix=$1
repository=${RAFT_GIT:-https://github.com/cowsql/raft}
commit=9edb176a7924ce2b943cb56552366dc4b5a1a6b7

missing=
for program in git autoreconf automake libtoolize; do
    command -v $program >/dev/null || missing="$missing $program"
done
if [ -n "$missing" ]; then
    echo "building C-Raft needs these programs:$missing" >&2
    exit 1
fi
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
echo "building C-Raft 0.22.1 from $repository"
git clone -q --no-checkout "$repository" "$work"
cd "$work"
git checkout -q $commit
if ! { autoreconf -i && ./configure --prefix="$prefix" --libdir="$prefix/lib" --disable-shared --disable-uv --with-pic &&
    make install; } >build.log 2>&1; then
    tail -n 20 build.log >&2
    exit 1
fi
