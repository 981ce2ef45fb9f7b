#!/bin/sh
# Becomes the systemd of a container.  Its /usr, /etc and list of packages are this machine's, below a layer in memory that takes all
# changes.  Of this machine's units it has only the journal's, and the kernel's settings are read-only.
#
# usage: boot.sh DIR     as the first process of new namespaces of every kind but users
set -eu
mkdir -m 755 "$1/root" "$1/state"
mount -t tmpfs -o mode=755 none "$1/root"
cd "$1/root"
# A journal directory in memory would be a risk, so /var/lib is on this machine's disk.
mkdir -p var/lib
mount --bind ../state var/lib
for dir in usr etc var/lib/dpkg; do
    mkdir -p "$dir" "layers/$dir/upper" "layers/$dir/work"
    mount -t overlay -o "lowerdir=/$dir,upperdir=layers/$dir/upper,workdir=layers/$dir/work" none "$dir"
done
mkdir -p proc sys dev run srv mnt old var/log/apt var/cache/apt/archives/partial var/lib/apt/lists/partial
mkdir -m 1777 tmp var/tmp
ln -s usr/bin usr/sbin usr/lib usr/lib64 .
for dir in sys dev run usr/local etc/systemd usr/lib/systemd/system usr/lib/systemd/system-generators; do
    mount -t tmpfs -o mode=755 none "$dir"
done
mkdir -p sys/fs/cgroup etc/systemd/system usr/local/bin
mount -o remount,ro sys
mount -t cgroup2 none sys/fs/cgroup
mount -t proc none proc
mount --bind -o ro proc/sys proc/sys
mkdir dev/pts dev/shm
mount -t devpts -o newinstance,ptmxmode=666 none dev/pts
ln -s pts/ptmx dev/ptmx
cp -a /dev/null /dev/zero /dev/full /dev/random /dev/urandom /dev/tty dev
[ ! -e /dev/fuse ] || cp -a /dev/fuse dev

cp /lib/systemd/system/systemd-journald.service /lib/systemd/system/systemd-journald.socket lib/systemd/system
for target in sysinit basic multi-user; do
    printf '[Unit]\nWants=systemd-journald.service\n' >"lib/systemd/system/$target.target"
done
rm -rf etc/dfs etc/fstab etc/machine-id etc/resolv.conf usr/sbin/policy-rc.d etc/dpkg/dpkg.cfg.d
touch etc/fstab etc/machine-id
pivot_root . old
umount -l /old
mount --make-rshared /
exec env -i container=test /lib/systemd/systemd --unit=multi-user.target
