#!/usr/bin/env python3
"""A guest with systemd and udev runs a cluster, attaches one of its disks at boot, and runs SQLite on the kernel's device.
DFS_TEST_WHOLE=1 writes more.
tier: slow"""
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.guest_host import guest_network
from kit.manual import commands
from kit.systemd.attached import DIRTY_PAGES, UNIT, AttachedHost
from kit.systemd.guest import system_files

INI = '[master]\nvolumeSizeLimitMB = 256\n[volume]\ndir = /data/dfs\nmax = 50\n[nbd]\ndir = /var/lib/dfs-nbd'
LARGE_MB = AttachedHost.memory_mb * (3 if os.environ.get('DFS_TEST_WHOLE') else 1) + 32


def start_cluster_and_attach():
    """The gateway is on this host, so the relay needs no options."""
    host.must(f"echo '{INI}' >/etc/dfs/dfs.ini; systemctl enable --now dfs-server dfs-nbd; dfs nbd create vm1 -size 2g")
    host.must('\n'.join(line for line in commands('docs/disks.md', 'At boot').splitlines() if 'OPTIONS=' not in line))
    host.format_and_mount()


def writes_exceed_the_memory(c):
    def write(size_mb):
        return f'for i in $(seq {size_mb // 16}); do cat /tmp/part; done | dd of=/srv/large bs=1M conv=fsync; rm /srv/large'
    host.start_load(c)
    pids = f'systemctl show --value -p MainPID dfs-server dfs-nbd {UNIT}'
    before = host.must(f'yes $(seq 999) | head -c 16M >/tmp/part; {pids}')
    status, text = host.run(f"systemd-run -q --scope -p MemoryMax=16M sh -ec '{write(64)}'")
    c.ok('four times the limit of a cgroup', status == 0, text)
    status, text = host.run(write(LARGE_MB), 3600)
    c.ok('more than the memory of the host', status == 0, text)
    c.equal('no dfs process has ended', host.must(pids), before)
    c.equal('nothing was killed for memory', host.run('dmesg | grep -i "out of memory"'), (1, ''))
    host.check_commits_go_on(c, 'the database goes on')
    host.stop_load(c)


def a_shutdown_stops_the_cluster_last(c):
    host.start_load(c)
    count = host.stop_load(c)
    host.power_off(DIRTY_PAGES)
    host.boot(c)
    c.ok('the disk was detached', "disk 'vm1' is detached" in (text := host.must(f'journalctl -b -1 -u {UNIT}')), text)
    host.check_unmounted_cleanly(c)
    host.check_intact(c, count)


def the_disk_is_mounted_after_a_power_cut(c):
    """The disk stays with the last boot's relay for a minute after the cluster has started."""
    host.start_load(c)
    count = host.commits()
    host.kill()
    host.boot(c)
    host.check_intact(c, count)


o = arguments(__doc__)
checks = Checks()
system_files()
with guest_network(checks) as network, AttachedHost(o.dfs, network, 'node') as host:
    host.finish_boot()
    start_cluster_and_attach()
    run_cases(checks, [writes_exceed_the_memory, a_shutdown_stops_the_cluster_last, the_disk_is_mounted_after_a_power_cut])
checks.done()
