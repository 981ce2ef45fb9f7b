#!/bin/sh
# A first installation starts no daemon, because an unconfigured node would bootstrap a cluster of its own.
set -eu
[ "$1" = configure ] || exit 0

getent group dfs >/dev/null || groupadd --system dfs
getent passwd dfs >/dev/null || useradd --system --gid dfs --home-dir /var/lib/dfs --shell /usr/sbin/nologin dfs
[ -e /var/lib/dfs ] || install -d -o dfs -g dfs -m 0750 /var/lib/dfs
[ -e /data/dfs ] || [ -n "${2:-}" ] || install -d -o dfs -g dfs -m 0750 /data/dfs
# dfs.ini is not a conffile: it holds a key, and every new option would make dpkg ask whether to replace it.
[ -e /etc/dfs/dfs.ini ] || install -D -g dfs -m 0640 /usr/share/dfs/dfs.ini /etc/dfs/dfs.ini
if [ -e /usr/local/bin/dfs ]; then
    echo "dfs: /usr/local/bin/dfs shadows the binary of this package" >&2
fi
[ -n "${2:-}" ] || echo "dfs: to found a cluster, run 'dfs init'; to join one, run 'dfs join TOKEN'"

[ -d /run/systemd/system ] || exit 0
systemctl daemon-reload
# It is never restarted, because its stop ends the buffering of all mounts.  It may have to wait for a server that is starting.
systemctl --no-block start dfs-shutdown.service || true
cd /
for daemon in master volume server s3 fs; do
    unit=dfs-$daemon.service
    if [ -f "/etc/systemd/system/$unit" ]; then
        echo "dfs: /etc/systemd/system/$unit overrides the unit of this package, and is not restarted:" \
            "see /usr/share/doc/dfs/docs/upgrading.md" >&2
    elif ! systemctl --quiet is-active "$unit"; then
        continue
    elif runuser -u dfs -- /usr/bin/dfs config check "$daemon" -conf /etc/dfs/dfs.ini >/dev/null; then
        deb-systemd-invoke restart "$unit"
    else
        echo "dfs: $unit is still running the old version: correct dfs.ini, then restart it" >&2
    fi
done
if systemctl --quiet is-active dfs-mirror.service; then
    deb-systemd-invoke restart dfs-mirror.service
fi
# A relay executes the new program, and its device only pauses.
systemctl reload 'dfs-attach@*.service' || true
# Clients that do not reconnect would get I/O errors from a restart, so the operator chooses its time.
if systemctl --quiet is-active dfs-nbd.service; then
    echo "dfs: dfs-nbd.service is still running the old version: restart it when its clients can reconnect; see dfs-nbd(8)" >&2
fi
