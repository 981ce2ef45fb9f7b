#!/bin/sh
# During an upgrade, the daemons keep running until the new binary is installed.
set -eu
if [ "$1" = remove ] && [ -d /run/systemd/system ]; then
    # An NFS server cannot start while it requires a unit that is gone.
    deb-systemd-invoke stop 'dfs-export@*.service'
    rm -f /etc/systemd/system/*/dfs-export@*.service
    deb-systemd-invoke stop 'dfs-attach@*.service'
    for name in shutdown mirror nbd fs s3 weed-s3 filer server volume master; do
        [ -f "/etc/systemd/system/dfs-$name.service" ] || deb-systemd-invoke stop "dfs-$name.service"
    done
fi
