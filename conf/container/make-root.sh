#!/bin/sh
# Assembles the file system of the container image: the program, BusyBox for a shell, the mkfs programs for block volumes, the
# libraries that they load, CA certificates and time zones, all taken from this Debian system.  Run it as root from the top of
# the tree.
#
# usage: make-root.sh PROGRAM DIR ["LIBRARY ..."]     the libraries are further ones that dfs loads on demand, such as libgd.so.3
set -eu
umask 022
root=$2

# Scanners find the package of each file in status.d, and its license is shipped with it.
record_package() {
    dpkg-query -s "$1" >"$root/var/lib/dpkg/status.d/$1"
    [ ! -e "/usr/share/doc/$1/copyright" ] || install -D -m 0644 -t "$root/usr/share/doc/$1" "/usr/share/doc/$1/copyright"
}

add_file() {
    install -D -m 0755 "$1" "$root$1"
    path=$(realpath "$1")
    package=$(dpkg-query -S "$path" "${path#/usr}" 2>/dev/null | sed -n '/^diversion/!{s/[:,].*//p;q}')
    [ -z "$package" ] || record_package "$package"
}

mkdir -p "$root/etc/dfs" "$root/usr/bin" "$root/usr/share" "$root/var/lib/dpkg/status.d"
ln -s usr/bin "$root/bin"
strip --strip-debug -o "$root/usr/bin/dfs" "$1"
install -D -m 0644 -t "$root/usr/share/doc/dfs" conf/package/copyright
cp -RL /usr/share/common-licenses "$root/usr/share"
cp -L /etc/os-release /etc/debian_version "$root/etc"

install -D -m 0644 -t "$root/etc/ssl/certs" /etc/ssl/certs/ca-certificates.crt
mkdir -p "$root/usr/lib/ssl"
ln -s /etc/ssl/certs "$root/usr/lib/ssl/certs"
ln -s /etc/ssl/certs/ca-certificates.crt "$root/usr/lib/ssl/cert.pem"
record_package ca-certificates
cp -R /usr/share/zoneinfo "$root/usr/share"
rm -rf "$root/usr/share/zoneinfo/right" "$root/usr/share/zoneinfo/posix" "$root/usr/share/zoneinfo/localtime"
record_package tzdata

# A mount loads the version of libfuse that the program was compiled for.
libfuse=$(grep -ao 'libfuse3\.so\.[0-9][0-9]*' "$root/usr/bin/dfs" | sort -u)
# `dfs s3 import` loads any version of libzip.
libzip=$(/sbin/ldconfig -p | awk '$1 ~ /^libzip\.so\.[45]$/ { print $1; exit }')
files="/usr/bin/busybox /sbin/mkfs.ext4 /sbin/mkfs.xfs"
for name in $libfuse $libzip ${3:-}; do
    path=$(/sbin/ldconfig -p | awk -v name="$name" '$1 == name { print $NF; exit }')
    files="$files ${path:?there is no library $name}"
done
# shellcheck disable=SC2086 # a list of paths
for file in $files $(ldd "$1" $files 2>/dev/null | sed -n 's|^\t[^/]*\(/[^ ]*\) (.*|\1|p' | sort -u); do
    add_file "$file"
done
# A compiler from outside Debian brings libraries that the loader finds only by its cache.
(cd "$root" && find . -name 'lib*.so.*' -printf '/%h\n' | sort -u | xargs /sbin/ldconfig -X -f /dev/null -r .)
for command in $(busybox --list); do
    [ -e "$root/usr/bin/$command" ] || ln -s busybox "$root/usr/bin/$command"
done

printf '%s\n' root:x:0:0::/:/bin/sh dfs:x:10001:10001::/data:/bin/sh >"$root/etc/passwd"
printf '%s\n' root:x:0: dfs:x:10001: >"$root/etc/group"
echo 'hosts: files dns' >"$root/etc/nsswitch.conf"
# A new volume inherits the mode of /data, so that any user id can run the image.  Other users cannot read what dfs creates there.
install -d -m 1777 -o 10001 -g 10001 "$root/data"
install -d -m 1777 "$root/tmp"
