#!/usr/bin/env python3
"""A guest with systemd and udev attaches a disk at boot as the manual says, and runs SQLite on the kernel's device.  It uses three remote
nodes at first, and then a cluster of its own.  GUEST_KERNEL=linux-image-6.12-cloud-amd64 selects a kernel that grows devices differently.
tier: full"""
import os
import re
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.guest_host import guest_network
from kit.manual import commands
from kit.nbd import Gateway
from kit.systemd.guest import SystemdHost, system_files
from kit.vdisk.databases import SQLITE
from kit.vdisk.nodes import Nodes

MIB = 1 << 20
DEVICE, UNIT = '/dev/disk/by-id/dfs-vm1', 'dfs-attach@vm1'
OUTAGE_S = 630  # the kernel's longest timeout is the ten minutes for a dead connection
LATE_S = 100  # by default, systemd waits 90 s for a device
# It prints the number of each commit after it, and ends at the first error.
LOAD = f'''cd /srv; i=$(sqlite3 db 'create table if not exists t (n int primary key, data); select count(*) from t')
until [ -e /tmp/stop ]; do i=$((i + 1)); {SQLITE} "insert into t values ($i, randomblob(5000)); select $i" || exit 1; sleep 1; done'''
DIRTY_PAGES = 'seq 1000000 >/srv/dirty'
IN_FLIGHT = 'grep -v "^ *0 *0$" /sys/block/$(basename $(readlink {}))/inflight'


def commits():
    return int(host.must("grep -x '[0-9][0-9]*' /tmp/load.log | tail -n 1") or 0)


def start_load(c):
    host.must('rm -f /tmp/stop')
    host.start_daemon('load', f'({LOAD})')
    check_commits_go_on(c, 'the database commits')


def check_commits_go_on(c, what):
    status = host.wait_daemon('load', f'[ "$(tail -n 1 /tmp/load.log)" -gt {commits() + 1} ]')
    c.ok(what, status is None, status is not None and host.must('tail /tmp/load.log; journalctl -n 30'))


def stop_load(c):
    """Returns the number of commits."""
    host.must('touch /tmp/stop')
    c.equal('no commit has failed', host.wait_daemon('load'), 0)
    c.equal('the kernel saw no I/O error', host.run('dmesg | grep -E "I/O error|EXT4-fs error"'), (1, ''))
    return commits()


def check_intact(c, count):
    status, text = host.run(f'systemctl stop srv.mount; e2fsck -fn {DEVICE}; systemctl start srv.mount')
    c.ok('the file system is clean', status == 0, text)
    c.equal('the database has all commits', host.must(f'sqlite3 /srv/db "pragma integrity_check; select count(*) from t where n <= {count}"'),
            f'ok\n{count}')


def boot(c):
    host.up()
    check_boot(c)


def check_boot(c):
    c.equal('no unit fails at boot', host.finish_boot(), '')
    status, text = host.run('findmnt /srv || { journalctl -b -n 40; false; }')
    c.ok('the disk is mounted', status == 0, text)


def check_unmounted_cleanly(c):
    c.equal('the dirty pages were written', host.run('seq 1000000 | cmp - /srv/dirty; rm /srv/dirty'), (0, ''))
    c.equal('the journal needed no recovery', host.run('dmesg | grep "nbd.*recovery"'), (1, ''))


def size_bytes():
    return int(host.must(f'blockdev --getsize64 {DEVICE}'))


def relay_pid():
    return host.must(f'systemctl show --value -p MainPID {UNIT}')


def format_and_mount():
    host.must(f'udevadm wait {DEVICE}; mkfs.ext4 -q -b 4096 -N 2000 {DEVICE}; systemctl daemon-reload; systemctl start srv.mount')


# ---- with remote gateways ----

def the_manual_attaches_a_disk(c):
    nodes.disks.create('vm1', '64m', '002')
    host.must(commands('docs/disks.md', 'At boot'))
    format_and_mount()
    start_load(c)


def begin_outage():
    """A second disk loses its only gateway during a write, for as long as the next cases take.  Returns the time of that."""
    nodes.disks.create('lone', '16m', '002')
    host.must(f'echo OPTIONS=-gateway {lone.start().label} >/etc/dfs/lone.attach; systemctl start dfs-attach@lone; mkdir /lone; '
              'udevadm wait /dev/disk/by-id/dfs-lone; mkfs.ext4 -q /dev/disk/by-id/dfs-lone; mount /dev/disk/by-id/dfs-lone /lone')
    host.must('systemctl restart dfs-shutdown')  # which is no shutdown
    lone.freeze()
    host.start_daemon('lone', '''sqlite3 /lone/db "create table t as select randomblob(3000000)"''')
    host.wait_daemon('lone', IN_FLIGHT.format('/dev/disk/by-id/dfs-lone'))
    lone.kill()
    return time.monotonic()


def the_unit_replaces_the_relay(c):
    for what, command in (('a reload', f'systemctl reload {UNIT}; until journalctl -u {UNIT} | grep -q reloaded; do sleep 1; done'),
                          ('a restart', f'systemctl restart {UNIT}'), ('a crash', f'systemctl kill -s KILL {UNIT}')):
        before = relay_pid()
        host.must(command)
        check_commits_go_on(c, f'{what} is a pause')
        c.equal(f'whether {what} keeps the process', relay_pid() == before, what == 'a reload')


def the_disk_grows_while_its_gateway_restarts(c):
    """Once the relay learns the size from a new connection, and once the gateway dies while the file system grows."""
    for size_mb in 128, 256:
        nodes.disks.must('resize', 'vm1', f'{size_mb}m')
        if size_mb == 128:
            nodes.holder('vm1').restart()
        c.equal('the device grows', host.wait_daemon('load', f'[ $(blockdev --getsize64 {DEVICE}) = {size_mb * MIB} ]'), None)
        gateway = nodes.holder('vm1').freeze()
        host.start_daemon('resize', f'resize2fs {DEVICE}')
        host.wait_daemon('resize', IN_FLIGHT.format(DEVICE))
        gateway.restart()
        c.equal('so does the file system', host.wait_daemon('resize'), 0)
        check_commits_go_on(c, 'and the database goes on')
    host.must(f'systemctl restart {UNIT}')
    check_commits_go_on(c, 'also after a restart of the relay')
    c.equal('which keeps the size', size_bytes(), 256 * MIB)
    c.ok('the file system has it', int(host.must('stat -f -c %b /srv')) * 4096 > 200 * MIB)


def an_outage_outlasts_the_timeouts_of_the_kernel(c):
    count = stop_load(c)
    check_intact(c, count)
    time.sleep(max(0, outage_began + OUTAGE_S - time.monotonic()))
    c.equal('the commit still waits', host.run('test ! -e /tmp/lone.status')[0], 0)
    text = host.must('journalctl -u dfs-attach@lone -n 3')
    c.ok('the log says why', re.search('waits for a gateway.*Connection refused', text), text)
    lone.start()
    c.equal('it succeeds when the gateway is back', host.wait_daemon('lone'), 0)
    status, text = host.run('sqlite3 /lone/db "select * from t" >/dev/null; umount /lone; e2fsck -fn /dev/disk/by-id/dfs-lone; '
                            '! dmesg | grep "I/O error"')
    c.ok('without an error', status == 0, text)
    host.must('systemctl stop dfs-attach@lone')
    c.equal('a stop of the unit frees the disk', nodes.disks.attachment('lone')[0], '')


def a_stop_of_both_units_unmounts_first(c):
    host.must(f'{DIRTY_PAGES}; systemctl stop srv.mount {UNIT}; systemctl start {UNIT} srv.mount')
    check_unmounted_cleanly(c)


def a_shutdown_detaches(c):
    host.power_off(DIRTY_PAGES)
    c.equal('the disk is free', nodes.disks.attachment('vm1')[0], '')
    boot(c)
    check_unmounted_cleanly(c)


def a_shutdown_ends_without_the_cluster(c):
    """The shell's unit has the database, which hangs in a commit, and stops before the unmount.  The next boot has to wait too."""
    start_load(c)
    host.must(f'{DIRTY_PAGES}; mkdir /run/systemd/system/shell.service.d; '
              'printf "[Unit]\\nRequiresMountsFor=/srv\\n" >/run/systemd/system/shell.service.d/srv.conf; systemctl daemon-reload')
    for gateway in nodes.gateways:
        network.cut(host, gateway)
    host.wait_daemon('load', IN_FLIGHT.format(DEVICE))
    count = commits()
    seconds = host.power_off()
    c.ok('within three minutes', seconds < 180, host.last_log_text()[-5000:])
    print(f'# the shutdown has taken {seconds:.0f} s', flush=True)
    host.up().must(f'sleep {LATE_S}')
    network.heal()
    check_boot(c)
    check_intact(c, count)


# ---- with a cluster on the same host ----

def the_host_runs_its_own_cluster(c):
    host.must(f'''systemctl stop srv.mount {UNIT}; rm /etc/dfs/attach; ifconfig lo up
printf '[master]\\nvolumeSizeLimitMB = 256\\n[volume]\\ndir = /data/dfs\\nmax = 50\\n[nbd]\\ndir = /var/lib/dfs-nbd\\n' >/etc/dfs/dfs.ini
systemctl enable --now dfs-server dfs-nbd; dfs nbd create vm1 -size 2g; systemctl start {UNIT}''')
    format_and_mount()
    start_load(c)


def writes_exceed_the_memory(c):
    def write(size_mb):
        return f'for i in $(seq {size_mb // 16}); do cat /tmp/part; done | dd of=/srv/large bs=1M conv=fsync; rm /srv/large'
    pids = f'systemctl show --value -p MainPID dfs-server dfs-nbd {UNIT}'
    before = host.must(f'yes $(seq 999) | head -c 16M >/tmp/part; {pids}')
    status, text = host.run(f"systemd-run -q --scope -p MemoryMax=16M sh -ec '{write(64)}'")
    c.ok('four times the limit of a cgroup', status == 0, text)
    status, text = host.run(write(3 * host.memory_mb), 3600)
    c.ok('three times that of the host', status == 0, text)
    c.equal('no dfs process has ended', host.must(pids), before)
    c.equal('nothing was killed for memory', host.run('dmesg | grep -i "out of memory"'), (1, ''))
    check_commits_go_on(c, 'the database goes on')


def a_shutdown_stops_the_cluster_last(c):
    count = stop_load(c)
    host.power_off(DIRTY_PAGES)
    boot(c)
    c.ok('the disk was detached', "disk 'vm1' is detached" in (text := host.must(f'journalctl -b -1 -u {UNIT}')), text)
    check_unmounted_cleanly(c)
    check_intact(c, count)


def the_disk_is_mounted_after_a_power_cut(c):
    """The disk stays with the last boot's relay for a minute after the cluster has started."""
    start_load(c)
    count = commits()
    host.kill()
    boot(c)
    check_intact(c, count)


o = arguments(__doc__)
checks = Checks()
system_files()
with guest_network(checks) as network:
    nodes = Nodes(o.dfs, network)
    key = nodes.new_key('vm1')
    os.rename(key.file, key.directory + '/disks.key')
    with SystemdHost(o.dfs, network, 'host', {'etc/dfs': key.directory}) as host, \
            Gateway(o.dfs, nodes.cluster.masters, [nodes.security, '-whiteList=0.0.0.0/0'], name='lone', host=network.NET + '1') as lone:
        host.finish_boot()
        run_cases(checks, [the_manual_attaches_a_disk])
        outage_began = begin_outage()
        run_cases(checks, [the_unit_replaces_the_relay, the_disk_grows_while_its_gateway_restarts,
                           an_outage_outlasts_the_timeouts_of_the_kernel, a_stop_of_both_units_unmounts_first, a_shutdown_detaches,
                           a_shutdown_ends_without_the_cluster, the_host_runs_its_own_cluster, writes_exceed_the_memory,
                           a_shutdown_stops_the_cluster_last, the_disk_is_mounted_after_a_power_cut])
checks.done()
