#!/bin/sh
# In an upgrade the daemons serve until the new program is in place.
set -eu
if [ "$1" = remove ] && [ -d /run/systemd/system ]; then
    for name in s3 filer server volume master; do
        [ -f "/etc/systemd/system/dfs-$name.service" ] || deb-systemd-invoke stop "dfs-$name.service"
    done
fi
