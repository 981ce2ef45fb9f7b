#!/usr/bin/env python3
"""A guest with systemd attaches disks by hand, and meets the events of a host that could lose their data or hang it.  Signals and
growth are harmless on Linux 6.1, so those cases matter in the step that runs on Linux 6.12.
tier: slow"""
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.guest_host import guest_network
from kit.system import ROOT
from kit.systemd.attached import DIRTY_PAGES, AttachedHost
from kit.systemd.guest import system_files
from kit.vdisk.nodes import Nodes

MIB = 1 << 20
KEY = '/etc/dfs/key'
SESSION = 'systemd-run -q --scope --slice=user-0.slice --unit=session-1.scope'
FREEZE = '/sys/fs/cgroup/user.slice/cgroup.freeze'
NO_ERROR = '! dmesg | grep -E "I/O error|EXT4-fs error|Aborting journal"'


def attach(name, prefix=''):
    """Returns the device."""
    return host.must(f'{prefix} dfs nbd attach {name} -keyFile {KEY} -wait 100s')


def new_device(name, prefix=''):
    nodes.disks.create(name, '64m', '002')
    return attach(name, prefix)


def attribute(device, name):
    return f'/sys/block/{os.path.basename(device)}/{name}'


def relay_of(name):
    return host.must(f'pgrep -of "dfs nbd [a]ttach {name} "')


def check_succeeds(c, what, script):
    status, text = host.run(script)
    c.ok(what, status == 0, text)


def signals_do_not_disturb_direct_writes(c):
    """dd prints its progress on SIGUSR1."""
    device = new_device('vm-signals')
    text = host.must(f"cat {attribute(device, 'queue/scheduler')}")
    c.ok('the kernel has a scheduler, but not for the device', '[none] mq-deadline' in text, text)
    check_succeeds(c, 'all blocks are intact', f'''yes $(seq 999) | head -c 6M >/tmp/blocks; trap '' USR1; pids=
        for i in 0 1 2 3; do dd if=/tmp/blocks of={device} bs=2M seek=$((i * 3)) oflag=direct 2>/dev/null & pids="$pids $!"; done
        while sleep 0.02; do kill -USR1 $pids 2>/dev/null || :; done & signals=$!
        for pid in $pids; do wait $pid; done; kill $signals
        for i in 0 1 2 3; do dd if={device} bs=2M skip=$((i * 3)) count=3 status=none | cmp - /tmp/blocks; done''')
    c.equal('the kernel has kept its socket', host.run('dmesg | grep -E "nbd.*(reply|reconnected)"'), (1, ''))
    host.must('rm /tmp/blocks; dfs nbd detach vm-signals')


def an_open_device_is_not_detached(c):
    device = new_device('vm-open')
    hold = f'exec 3<>{device}; echo kept >&3'
    status, text = host.run(f'{hold}; dfs nbd detach vm-open 3>&-')
    c.ok('a plain open is a use', status == 1 and 'is in use' in text, text)
    c.equal('the device outlasts that user', host.run(f'dd if={device} count=1 iflag=direct status=none | head -c 4'), (0, 'kept'))
    c.equal('-force does not wait for it', host.run(f'{hold}; timeout 50 dfs nbd detach vm-open -force 3>&-'), (0, "detached 'vm-open'"))
    host.must('dmesg -C')  # that user's errors


def a_relay_is_killed_while_its_disk_grows(c):
    """The writes wait for the disk's rate limit, and the growth waits for them.  The kill takes all processes of the unit."""
    def has_data(size_mb):
        return f'[ "$(yes growing | head -c {size_mb}M | cksum)" = "$(dd if={device} bs=1M count={size_mb} iflag=direct | cksum)" ]'
    device = new_device('vm-growing')
    relay = relay_of('vm-growing')
    nodes.disks.must('set', 'vm-growing', '-rate=1m')
    host.start_daemon('writer', f'(yes growing | head -c 24M | dd of={device} bs=1M iflag=fullblock conv=fsync)')
    host.wait_daemon('writer', f"awk '$2 > 3' {attribute(device, 'inflight')} | grep .")
    nodes.disks.must('resize', 'vm-growing', '128m')
    has_grown = f'[ $(cat {attribute(device, "size")}) = {128 * MIB // 512} ]'
    host.wait_daemon('writer', f'{{ grep nbd_genl /proc/{relay}/task/*/stack || {has_grown}; }}')
    host.must(f'systemctl kill -s KILL dfs-attach-{relay}.scope')
    nodes.disks.must('set', 'vm-growing', '-rate=0')
    c.equal('the same command continues the device', attach('vm-growing'), device)
    c.equal('the write succeeds', host.wait_daemon('writer'), 0)
    check_succeeds(c, 'the device has its size and its data',
                   f'until {has_grown}; do sleep 0.5; done; {has_data(24)}; {NO_ERROR}')
    nodes.disks.must('resize', 'vm-growing', '192m')
    check_succeeds(c, 'without a kill, the relay takes the device back', f'''until [ $(blockdev --getsize64 {device}) = {192 * MIB} ] &&
        [ $(pgrep -cf "dfs nbd [a]ttach vm-growing ") = 1 ]; do sleep 0.5; done; {has_data(1)}''')

    host.must(f'kill -KILL {relay_of("vm-growing")}; chmod 644 {KEY}')
    c.equal('a command with a mistyped path leaves no relay', host.run(f'dfs nbd attach vm-growing -keyFile {KEY}x')[0], 2)
    host.start_daemon('relay', f'dfs nbd attach vm-growing -keyFile {KEY} -foreground')
    c.equal('a service waits for a key that it cannot read', host.wait_daemon('relay', 'grep "waits until" /tmp/relay.log'), None)
    check_succeeds(c, 'and then goes on', f'chmod 600 {KEY}; {has_data(1)}; dfs nbd detach vm-growing')


def the_disk_outlasts_its_session(c):
    """Since version 256, systemd freezes user.slice before the kernel flushes the file systems for a suspend."""
    device = new_device('vm1', SESSION)
    host.must(f'mkfs.ext4 -q -b 4096 -N 2000 {device}; mount {device} /srv; systemd-run -q --slice=user.slice sleep 1000')
    check_succeeds(c, 'a flush ends while the sessions are frozen',
                   f'{DIRTY_PAGES}; echo 1 >{FREEZE}; sync; echo 0 >{FREEZE}')
    check_succeeds(c, 'and after their end', f'systemctl stop user.slice; {DIRTY_PAGES}; sync /srv/dirty; findmnt /srv')
    status, text = host.run('sh /package/prerm.sh remove')
    c.ok('the package is not removed', status == 1 and 'the disk vm1 is attached' in text, text)


def a_stop_waits_for_the_users(c):
    relay = relay_of('vm1')
    check_succeeds(c, 'a program goes on writing after the signal', f'''mkdir -p /mnt/bound; mount --bind /srv /mnt/bound; cd /srv
        kill {relay}; while findmnt /mnt/bound; do sleep 0.5; done; {DIRTY_PAGES}''')
    check_succeeds(c, 'the relay ends after it', f'while kill -0 {relay}; do sleep 0.5; done; {NO_ERROR}')
    c.equal('the disk is unmounted and free', (host.run('findmnt /srv')[0], nodes.disks.attachment('vm1')[0]), (1, ''))
    host.must(f'mount {attach("vm1")} /srv')
    host.check_unmounted_cleanly(c)


def a_shutdown_unmounts_first(c):
    """The rate limit keeps pages dirty for longer than the flush with which systemd begins."""
    nodes.disks.must('set', 'vm1', '-rate=1m')
    host.power_off(DIRTY_PAGES)
    c.equal('the disk is free', nodes.disks.attachment('vm1')[0], '')
    nodes.disks.must('set', 'vm1', '-rate=0')
    host.up().finish_boot()
    host.must('modprobe nbd')
    host.must(f'mount {attach("vm1")} /srv')
    host.check_unmounted_cleanly(c)


o = arguments(__doc__)
checks = Checks()
system_files()
with guest_network(checks) as network:
    nodes = Nodes(o.dfs, network)
    key = nodes.new_key('vm*')
    with AttachedHost(o.dfs, network, 'host', {'etc/dfs': key.directory, 'package': ROOT + '/conf/package'}) as host:
        host.finish_boot()
        host.must('modprobe nbd')
        run_cases(checks, [signals_do_not_disturb_direct_writes, an_open_device_is_not_detached, a_relay_is_killed_while_its_disk_grows,
                           the_disk_outlasts_its_session, a_stop_waits_for_the_users, a_shutdown_unmounts_first])
checks.done()
