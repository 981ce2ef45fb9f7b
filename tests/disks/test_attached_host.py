#!/usr/bin/env python3
"""A guest with systemd and udev attaches a disk of three remote nodes at boot as the manual says, and runs SQLite on the kernel's device.
DFS_TEST_WHOLE=1 makes the outage longer.
tier: slow"""
import os
import re
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.guest_host import guest_network
from kit.manual import commands
from kit.nbd import Gateway
from kit.systemd.attached import DEVICE, DIRTY_PAGES, UNIT, AttachedHost
from kit.systemd.guest import system_files
from kit.vdisk.nodes import Nodes

MIB = 1 << 20
# The kernel's timeouts are 30 s for a request, and ten minutes for a dead connection.
OUTAGE_S = 630 if os.environ.get('DFS_TEST_WHOLE') else 100
LATE_S = 100  # by default, systemd waits 90 s for a device
IN_FLIGHT = 'grep -v "^ *0 *0$" /sys/block/$(basename $(readlink {}))/inflight'


def size_bytes():
    return int(host.must(f'blockdev --getsize64 {DEVICE}'))


def relay_pid():
    return host.must(f'systemctl show --value -p MainPID {UNIT}')


def attach_as_the_manual_says():
    nodes.disks.create('vm1', '64m', '002')
    host.must(commands('docs/disks.md', 'At boot'))
    host.format_and_mount()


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
    host.start_load(c)
    for what, command in (('a reload', f'systemctl reload {UNIT}; until journalctl -u {UNIT} | grep -q reloaded; do sleep 1; done'),
                          ('a restart', f'systemctl restart {UNIT}'), ('a crash', f'systemctl kill -s KILL {UNIT}')):
        before = relay_pid()
        host.must(command)
        host.check_commits_go_on(c, f'{what} is a pause')
        c.equal(f'whether {what} keeps the process', relay_pid() == before, what == 'a reload')
    host.check_intact(c, host.stop_load(c))


def the_disk_grows_while_its_gateway_restarts(c):
    """Once the relay learns the size from a new connection, and once the gateway dies while the file system grows."""
    host.start_load(c)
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
        host.check_commits_go_on(c, 'and the database goes on')
    host.must(f'systemctl restart {UNIT}')
    host.check_commits_go_on(c, 'also after a restart of the relay')
    c.equal('which keeps the size', size_bytes(), 256 * MIB)
    c.ok('the file system has it', int(host.must('stat -f -c %b /srv')) * 4096 > 200 * MIB)
    host.check_intact(c, host.stop_load(c))


def an_outage_outlasts_the_timeouts_of_the_kernel(c):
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
    lone.end()  # the other relay would learn of it, and use it while the nodes are cut off


def a_stop_of_both_units_unmounts_first(c):
    host.must(f'{DIRTY_PAGES}; systemctl stop srv.mount {UNIT}; systemctl start {UNIT} srv.mount')
    host.check_unmounted_cleanly(c)


def a_shutdown_detaches(c):
    host.power_off(DIRTY_PAGES)
    c.equal('the disk is free', nodes.disks.attachment('vm1')[0], '')
    host.boot(c)
    host.check_unmounted_cleanly(c)


def a_shutdown_ends_without_the_cluster(c):
    """The shell's unit has the database, which hangs in a commit, and stops before the unmount.  The next boot has to wait too."""
    host.start_load(c)
    host.must(f'{DIRTY_PAGES}; mkdir /run/systemd/system/shell.service.d; '
              'printf "[Unit]\\nRequiresMountsFor=/srv\\n" >/run/systemd/system/shell.service.d/srv.conf; systemctl daemon-reload')
    for gateway in nodes.gateways:
        network.cut(host, gateway)
    host.wait_daemon('load', IN_FLIGHT.format(DEVICE))
    count = host.commits()
    seconds = host.power_off()
    c.ok('within three minutes', seconds < 180, host.last_log_text()[-5000:])
    print(f'# the shutdown has taken {seconds:.0f} s', flush=True)
    host.up().must(f'sleep {LATE_S}')
    network.heal()
    host.check_boot(c)
    text = host.must(f'journalctl -b -1 -u {UNIT} -n 20')
    c.ok('the relay has given up', 'the host is shutting down and no gateway responds' in text, text)
    host.check_intact(c, count)


o = arguments(__doc__)
checks = Checks()
system_files()
with guest_network(checks) as network:
    nodes = Nodes(o.dfs, network)
    key = nodes.new_key('vm1')
    os.rename(key.file, key.directory + '/disks.key')
    with AttachedHost(o.dfs, network, 'host', {'etc/dfs': key.directory}) as host, \
            Gateway(o.dfs, nodes.cluster.masters, [nodes.security, '-whiteList=0.0.0.0/0'], name='lone', host=network.NET + '1') as lone:
        host.finish_boot()
        attach_as_the_manual_says()
        outage_began = begin_outage()
        run_cases(checks, [the_unit_replaces_the_relay, the_disk_grows_while_its_gateway_restarts,
                           an_outage_outlasts_the_timeouts_of_the_kernel, a_stop_of_both_units_unmounts_first, a_shutdown_detaches,
                           a_shutdown_ends_without_the_cluster])
checks.done()
