#!/bin/sh
# During an upgrade, the daemons keep running until the new binary is installed.
set -eu
if [ "$1" = remove ] && [ -d /run/systemd/system ]; then
    # A disk that is in use would lose its relay, or the servers of this host.
    for backend in /sys/block/nbd*/backend; do
        disk=$(sed -n 's/^dfs \([^ ]*\) .*/\1/p' "$backend" 2>/dev/null) || continue
        [ -e "/run/dfs-attach/$disk.lock" ] || continue
        if ! systemctl --quiet is-active "dfs-attach@$disk.service" || ! dfs nbd detach "$disk"; then
            echo "dfs: the disk $disk is attached to this host: unmount it and run 'dfs nbd detach $disk' first" >&2
            exit 1
        fi
    done
    # An NFS server cannot start while it requires a unit that is gone.
    deb-systemd-invoke stop 'dfs-export@*.service'
    rm -f /etc/systemd/system/*/dfs-export@*.service
    deb-systemd-invoke stop 'dfs-attach@*.service'
    for name in shutdown mirror nbd fs s3 weed-s3 filer server volume master; do
        [ -f "/etc/systemd/system/dfs-$name.service" ] || deb-systemd-invoke stop "dfs-$name.service"
    done
fi
