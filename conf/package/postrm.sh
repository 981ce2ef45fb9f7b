#!/bin/sh
# Stored files, the master's state and keys survive even a purge, and so does the user who owns them.
set -eu
if [ "$1" = purge ]; then
    find /etc/systemd/system -name 'dfs-*.service' -xtype l -delete 2>/dev/null || true
    # A unit that was installed by hand still reads it.
    grep -qs /etc/dfs/dfs.ini /etc/systemd/system/dfs-*.service || rm -f /etc/dfs/dfs.ini
    rm -f /etc/systemd/system/dfs-server.service.d/mounts.conf
    rmdir /etc/systemd/system/dfs-server.service.d 2>/dev/null || true
    rm -f /var/lib/dfs-nbd/nbd.lock /var/lib/dfs-s3/s3.lock /var/lib/dfs-fs/fs.lock
    for dir in /etc/dfs /var/lib/dfs /var/lib/dfs-filer /var/lib/dfs-fs /var/lib/dfs-nbd /var/lib/dfs-s3 /var/log/dfs /data/dfs; do
        [ ! -d "$dir" ] || rmdir "$dir" 2>/dev/null || echo "dfs: $dir is kept because it is not empty"
    done
fi
if [ "$1" != upgrade ] && [ -d /run/systemd/system ]; then
    systemctl daemon-reload
fi
