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

preprocess() {
    # shellcheck disable=SC2086 # both are lists of words
    $compiler $options -E - >/dev/null 2>&1
}

# Without a compiler, only the usual directories can be searched.
has_header() {
    if $has_compiler; then
        printf '#if !__has_include(<%s>)\n#error\n#endif\n' "$1" | preprocess
    else
        [ -f "/usr/include/$1" ] || [ -f "/usr/local/include/$1" ]
    fi
}

# Each argument is LIBRARY:HEADER.
need_libraries() {
    for entry; do
        has_header "${entry#*:}" || note "the development files of ${entry%%:*} (${entry#*:})"
    done
}

# The Makefile links it statically, and some distributions package only the shared library.
has_raft() {
    pkg-config --exists 'raft >= 0.22.1 raft < 0.23' 2>/dev/null || return 1
    [ -n "${RAFT_LIBS:-}" ] || [ -f "$(pkg-config --variable=libdir raft)/libraft.a" ]
}

options="$*"
has_compiler=true
preprocess </dev/null || has_compiler=false
$has_compiler || note "a working C compiler: GCC 16 or clang 22 (tried $compiler)"
command -v protoc-c >/dev/null || need_programs protoc
need_programs ar pkg-config protoc-gen-c python3
need_libraries libevent:event2/event.h LevelDB:leveldb/c.h libsodium:sodium.h inih:ini.h nghttp2:nghttp2/nghttp2.h \
    protobuf-c:protobuf-c/protobuf-c.h ISA-L:isa-l/crc.h Jansson:jansson.h LibYAML:yaml.h zlib:zlib.h libgd:gd.h \
    'OpenSSL 3:openssl/core_names.h' Expat:expat.h xxHash:xxhash.h liburing:liburing.h libzip:zip.h \
    'libfuse 3:fuse3/fuse_lowlevel.h'
if $has_compiler && has_header nghttp2/nghttp2.h; then
    # shellcheck disable=SC2086 # both are lists of words
    printf '#include <nghttp2/nghttp2.h>\nvoid *f = nghttp2_option_set_stream_reset_rate_limit;\n' |
        $compiler $options -w -fsyntax-only -x c - 2>/dev/null ||
        note "nghttp2 1.57, or an older one with the fix for CVE-2023-44487"
fi
has_raft || note "C-Raft 0.22.1 as a static library, which \`make raft\` builds"
if [ "$purpose" = test ]; then
    need_libraries cmocka:cmocka.h
    python3 -c 'import sys; sys.exit(sys.version_info < (3, 14))' 2>/dev/null || note "Python 3.14 or newer as python3"
    need_programs "${CHROMIUM:-chromium}" curl fusermount3 ip nft node npm openssl prometheus rsync strace xz zsh
fi
[ -z "$missing" ] || {
    echo "there is no apt-get here, so install these with this system's package manager, and run make again:$missing" >&2
    exit 1
}
