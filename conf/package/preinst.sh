#!/bin/sh
# Up to 184e384, dfs-s3.service ran SeaweedFS's gateway.  A node that uses it keeps that unit: the gateway of dfs would serve none
# of its buckets.
set -eu
root=${DPKG_ROOT:-}
old=$DPKG_ROOT/lib/systemd/system/dfs-s3.service
kept=$root/etc/systemd/system/dfs-s3.service
if [ "$1" = upgrade ] && [ -e "$root/etc/dfs/s3.options" ] && [ ! -e "$kept" ] && grep -qs '^ExecStart=.*/weed ' "$old"; then
    install -D -m 0644 "$old" "$kept"
    echo "dfs: dfs-s3.service goes on running SeaweedFS's gateway, from $kept" >&2
fi
