#!/bin/sh
# Packages an existing binary for Debian, and prints the package's path.  Run it from the top of the tree; it does not need root.
#
# usage: build-deb.sh PROGRAM DIR [VERSION]
set -eu
umask 022
program=$(realpath "$1")
version=$("$program" version | cut -d ' ' -f 2)
# The time of the commit makes each later build an upgrade.
stamp=$(git log -1 --format=%ct 2>/dev/null || date +%s)
version=${3:-$version+$(date -u -d "@$stamp" +%Y%m%d.%H%M%S)}
# Debian requires an address, and the project has none.  The domain "invalid" is reserved for saying so.
maintainer="${DEBFULLNAME:-dfs maintainers} <${DEBEMAIL:-maintainers@dfs.invalid}>"
architecture=$(dpkg --print-architecture)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
root=$work/debian/dfs
doc=$root/usr/share/doc/dfs
units=$root/usr/lib/systemd/system
rules=$root/usr/lib/udev/rules.d

# /lib and /sbin are links into /usr since Debian 12, and Debian 13 forbids a package to use them.
MAKEFLAGS='' make -s install PROGRAM="$program" DESTDIR="$root" prefix=/usr helperdir=/usr/sbin zshdir=share/zsh/vendor-completions
ln -sf ../bin/dfs "$root/usr/sbin/mount.dfs" # Debian wants a relative link within /usr
# Debian requires a stripped program.  Debuggers and systemd-coredump find the names of its functions in .gnu_debugdata.
objcopy --only-keep-debug "$root/usr/bin/dfs" "$work/symbols"
strip --strip-debug "$work/symbols"
xz "$work/symbols"
objcopy --strip-all --remove-section=.comment --add-section .gnu_debugdata="$work/symbols.xz" "$root/usr/bin/dfs"
mkdir -p "$root/DEBIAN" "$units" "$rules" "$root/usr/share/dfs" "$2"
mv "$doc"/*.service "$units"
mkdir "$units/multi-user.target.wants"
ln -s ../dfs-shutdown.service "$units/multi-user.target.wants"
mv "$doc"/*.rules "$rules"
sed -e 's#^;dir = \./data$#dir = /data/dfs#' -e 's#empty, \./data is#empty, /var/lib/dfs is#' conf/dfs.ini >"$root/usr/share/dfs/dfs.ini"
gzip -9nr "$root/usr/share/man"
install -m 0644 conf/package/copyright "$doc"
gzip -9n >"$doc/changelog.gz" <<END
dfs ($version) unstable; urgency=medium

  * Built from $("$program" version).
    /usr/share/doc/dfs/docs/upgrading.md lists what an upgrade changes.

 -- $maintainer  $(date -u -R -d "@$stamp")
END
for script in preinst postinst prerm postrm; do
    install "conf/package/$script.sh" "$root/DEBIAN/$script"
done
(cd "$root" && find usr -type f -exec md5sum {} + | sort -k 2 >DEBIAN/md5sums)

touch "$work/debian/control"
libraries=$(cd "$work" && dpkg-shlibdeps -O "$root/usr/bin/dfs")
cat >"$root/DEBIAN/control" <<END
Package: dfs
Version: $version
Architecture: $architecture
Maintainer: $maintainer
Installed-Size: $(du -sk "$root" | cut -f 1)
Depends: ${libraries#shlibs:Depends=}, passwd, procps
Recommends: fuse3, libgd3, libzip5 | libzip4
Section: net
Priority: optional
Description: distributed store for objects, file systems and disks
 Keeps files in append-only volumes on several servers, with replicas that are
 verified and repaired. It implements the protocols of SeaweedFS.
END
package=$2/dfs_${version}_$architecture.deb
SOURCE_DATE_EPOCH=$stamp dpkg-deb --root-owner-group -Zgzip -z6 --build "$root" "$package" >/dev/null
echo "$package"
