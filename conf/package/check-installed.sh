#!/bin/sh
# For a system without apt: names, in one message, everything that building or the quick tests need and that is missing.
#
# usage: check-installed.sh build|test [COMPILER OPTION ...]
set -eu
purpose=$1
shift
compiler=${CC:-cc}
missing=

note() {
    missing="$missing
    $1"
}

need_programs() {
    for program; do
        PATH=$PATH:/usr/sbin:/sbin command -v "$program" >/dev/null || note "the program $program"
    done
}

# Each argument is LIBRARY:HEADER.
need_libraries() {
    for entry; do
        # shellcheck disable=SC2086 # both are lists of words
        printf '#if !__has_include(<%s>)\n#error\n#endif\n' "${entry#*:}" | $compiler $options -E - >/dev/null 2>&1 ||
            note "the development files of ${entry%%:*} (${entry#*:})"
    done
}

options="$*"
need_programs "${compiler%% *}" pkg-config protoc protoc-gen-c python3
need_libraries libevent:event2/event.h LevelDB:leveldb/c.h libsodium:sodium.h inih:ini.h nghttp2:nghttp2/nghttp2.h \
    protobuf-c:protobuf-c/protobuf-c.h ISA-L:isa-l/crc.h Jansson:jansson.h LibYAML:yaml.h zlib:zlib.h libgd:gd.h \
    'OpenSSL 3:openssl/core_names.h' Expat:expat.h xxHash:xxhash.h 'libfuse 3:fuse3/fuse_lowlevel.h'
pkg-config --exists 'raft >= 0.22.1 raft < 0.23' 2>/dev/null || note "C-Raft 0.22.1, which \`make raft\` builds"
if [ "$purpose" = test ]; then
    need_libraries cmocka:cmocka.h
    need_programs "${CHROMIUM:-chromium}" curl fusermount3 ip nft node npm openssl prometheus strace xz zsh
fi
[ -z "$missing" ] || {
    echo "there is no apt-get here, so install these with this system's package manager, and run make again:$missing" >&2
    exit 1
}
