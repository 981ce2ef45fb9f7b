#!/usr/bin/env python3
"""`dfs nbd attach`, and the manual's advice on LUKS and on nbd-client, in a guest whose kernel has those drivers.  dfs runs there too.
tier: slow"""
import mmap
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.guest_host import GuestHost, guest_network
from kit.manual import commands
from kit.system import ROOT

SECRET = 'these words must not reach the device'
STALL_S = 35  # the kernel's default timeout is 30 s
FORMAT = 'echo passphrase | cryptsetup luksFormat -q --pbkdf pbkdf2 --pbkdf-force-iterations 1000 /dev/vda'
UNLOCK = 'modprobe -a dm-crypt xts; mkdir -p /data; echo passphrase | DM_DISABLE_UDEV=1 cryptsetup open /dev/vda data'
ATTACH_AND_FORMAT = commands('docs/disks.md', 'Without a relay')
ATTACH = ''.join(x for x in ATTACH_AND_FORMAT.splitlines(keepends=True) if not x.startswith('mkfs'))
DETACH = 'umount /mnt; nbd-client -d /dev/nbd0'
DIRECT_READ = 'dd if=/dev/nbd0 of=/dev/null bs=4k count=1 iflag=direct'
HAS_UNREAD_REQUEST = "netstat -tn | awk '$2 > 0 && $4 ~ /:10809$/' | grep ."
START_UDEV = ('mkdir -p /etc/udev/rules.d; cp /package/*.rules /etc/udev/rules.d; ln -s udevadm /sbin/systemd-udevd; '
              'systemd-udevd --daemon >/tmp/udev.log 2>&1')
BY_ID = '/dev/disk/by-id/dfs-db'
# Each commit is a flushed file, and is counted outside the disk.
COMMIT = """i=0; until [ -e /tmp/stop ]; do i=$((i + 1)); yes $i | head -c 50000 | dd of=/db/$i bs=64k conv=fsync 2>/dev/null || exit 1
echo $i >/tmp/count; mv /tmp/count /tmp/commits; sleep 0.5; done"""
CHECK_COMMITS = 'for i in $(seq $(cat /tmp/commits)); do yes $i | head -c 50000 | cmp - /db/$i; done'
IN_SMALL_CGROUP = ('mkdir -p /cg; mount -t cgroup2 none /cg; echo +memory >/cg/cgroup.subtree_control; mkdir /cg/small; '
                   'echo 12M >/cg/small/memory.max; echo 0 >/cg/small/cgroup.procs')

o = arguments(__doc__)
checks = Checks()


def start(name, options, condition):
    host.start_daemon(name, f'dfs {name} -dir /data/{name} {options}')
    if host.wait_daemon(name, condition) is not None:
        raise RuntimeError(host.must(f'cat /tmp/{name}.log'))


def start_gateway():
    start('nbd', '-stopTimeout 600', 'netstat -ltn | grep :10809')


def start_node():
    host.must('mount -t ext4 /dev/mapper/data /data')
    start('server', '-volume.max 50 -master.volumeSizeLimitMB 64 -volume.zeroAheadMB 0', 'wget -O- http://127.0.0.1:8080/readyz')
    start_gateway()


def content(name):
    return f'yes {name} {SECRET} | head -c 300000'


def write(name):
    return f'{content(name)} | dd of=/mnt/{name} bs=64k conv=fsync'


def check_file(c, name):
    c.equal(f'the file "{name}" is intact', host.run(f'{content(name)} | cmp - /mnt/{name}'), (0, ''))


def a_stall_is_no_error(c):
    host.must('kill -STOP $(cat /tmp/nbd.pid)')
    host.start_daemon('writer', write('stalled'))
    c.equal('a write waits', host.run(f'sleep {STALL_S}; test ! -e /tmp/writer.status')[0], 0)
    host.must('kill -CONT $(cat /tmp/nbd.pid)')
    c.equal('and succeeds', host.wait_daemon('writer'), 0)


def the_gateway_restarts_while_the_disk_is_detached(c):
    host.must(f'{content("detached")} >/mnt/detached; {DETACH}')
    c.equal('the gateway stops', host.stop_daemon('nbd'), 0)
    start_gateway()
    host.must(ATTACH)
    check_file(c, 'detached')


def an_unmount_is_not_enough(c):
    host.must('umount /mnt')
    host.stop_daemon('nbd')
    start_gateway()
    c.ok('the kernel does not reconnect', host.run('mount -t ext4 /dev/nbd0 /mnt')[0] != 0)
    host.must(f'nbd-client -d /dev/nbd0; {ATTACH}')


def recover(c, flushed_file):
    """The kernel keeps a request that was in flight until the device is disconnected, and an unmount would wait for it."""
    status, text = host.run(DIRECT_READ)
    c.ok('a new request fails, although the gateway is back', status != 0 and 'Input/output error' in text, text)
    host.must('nbd-client -d /dev/nbd0')
    c.ok('the write fails', host.wait_daemon('writer') != 0)
    host.must(f'umount /mnt; {ATTACH}')
    host.must(DIRECT_READ)
    check_file(c, flushed_file)


def the_gateway_restarts_under_the_file_system(c):
    host.must(write('stopped'))
    host.stop_daemon('nbd')
    host.start_daemon('writer', write('rejected'))
    start_gateway()
    recover(c, 'stopped')


def the_gateway_dies_during_a_request(c):
    host.must(f'{write("killed")}; kill -STOP $(cat /tmp/nbd.pid)')
    host.start_daemon('writer', write('unanswered'))
    c.equal('a request has been sent', host.wait_daemon('writer', HAS_UNREAD_REQUEST), None)
    host.stop_daemon('nbd', 'KILL')
    start_gateway()
    recover(c, 'killed')


def start_relay():
    host.start_daemon('relay', 'dfs nbd attach db -foreground -gateway 127.0.0.1,127.0.0.1:10810')
    if host.wait_daemon('relay', 'grep ^/dev/nbd /tmp/relay.log') is not None:
        raise RuntimeError(host.must('cat /tmp/relay.log'))


def check_commits_go_on(c, what):
    before = int(host.must('cat /tmp/commits'))
    c.equal(what, host.wait_daemon('load', f'[ $(cat /tmp/commits) -gt {before + 1} ]'), None)


def the_examples_attach_a_disk(c):
    guide = commands('docs/disks.md', 'A file system on a host').replace('vm1', 'first').replace('/mnt', '/tmp/mnt')
    host.must(f'dfs nbd create first -size 16m; mkdir -p /tmp/mnt; {guide}\necho hello >/tmp/mnt/h')
    status, text = host.run('dfs nbd detach first')
    c.ok('a mounted disk is not detached', status == 1 and 'unmount it first' in text, text)
    c.equal('an unmounted one is', host.run('umount /tmp/mnt; dfs nbd detach first'), (0, "detached 'first'"))
    again = ''.join(x for x in guide.splitlines(keepends=True) if not x.startswith('mkfs'))
    c.equal('it can be attached again at once', host.run(f'{again}\ncat /tmp/mnt/h; umount /tmp/mnt'), (0, 'hello'))
    host.must('dfs nbd detach first')


def a_read_only_key_gives_a_read_only_device(c):
    device = host.must('dfs nbd key new first -readOnly -keyFile /tmp/reader.key >/dev/null; dfs nbd attach first -keyFile /tmp/reader.key')
    c.equal('the kernel knows it', host.run(f'cat /sys/block/{os.path.basename(device)}/ro'), (0, '1'))
    c.ok('a write fails', host.run(f'dd if=/dev/zero of={device} bs=4k count=1 conv=fsync')[0] != 0)
    c.equal('it can be mounted', host.run(f'mount -t ext4 -o ro {device} /tmp/mnt; cat /tmp/mnt/h; umount /tmp/mnt'), (0, 'hello'))
    c.equal('and detached', host.run('dfs nbd detach first'), (0, "detached 'first'"))
    status, text = host.run('mount -t ext4 $(dfs nbd attach first) /tmp/mnt; echo again >/tmp/mnt/h; umount /tmp/mnt; dfs nbd detach first')
    c.ok('the next device is writable', status == 0, text)


def an_attached_disk_only_pauses(c):
    host.must(f'{START_UDEV}; dfs nbd create db -size 64m; mkdir -p /db; echo 0 >/tmp/commits')
    host.start_daemon('second', 'dfs nbd -dir /data/second -listen 127.0.0.1:10810 -stopTimeout 600')
    start_relay()
    c.equal('udev names the device', host.wait_daemon('relay', f'test -b {BY_ID}'), None)
    host.must(f'mkfs.ext4 -q -b 4096 -J size=4 {BY_ID}; mount -t ext4 {BY_ID} /db; dmesg -c >/dev/null')
    host.start_daemon('load', f'({COMMIT})')
    check_commits_go_on(c, 'it is written')

    host.must('kill -STOP $(cat /tmp/nbd.pid)')
    host.wait_daemon('load', HAS_UNREAD_REQUEST)
    host.stop_daemon('nbd', 'KILL')
    start_gateway()
    check_commits_go_on(c, 'the gateway is killed during a request, and restarted')
    host.stop_daemon('nbd')
    check_commits_go_on(c, 'it stops, and the other one takes over')
    host.must('kill -HUP $(cat /tmp/relay.pid)')
    c.equal('the relay is reloaded', host.wait_daemon('relay', 'grep reloaded /tmp/relay.log'), None)
    check_commits_go_on(c, 'and goes on')

    host.must('dfs nbd resize db 160m')
    c.equal('the device grows', host.wait_daemon('load', f'[ $(blockdev --getsize64 {BY_ID}) = {160 << 20} ]'), None)
    host.must(f'resize2fs {BY_ID}')
    check_commits_go_on(c, 'and so does the file system')

    status, text = host.run(f'{IN_SMALL_CGROUP}; yes | head -c {36 << 20} >/db/large; sync /db/large; rm /db/large')
    c.ok('a file is written that is three times the memory of its cgroup', status == 0, text)

    host.must('kill -STOP $(cat /tmp/relay.pid)')
    host.wait_daemon('load', f'grep -v "^ *0 *0$" /sys/block/$(basename $(readlink {BY_ID}))/inflight')
    host.stop_daemon('relay', 'KILL')
    start_relay()
    check_commits_go_on(c, 'the relay is killed during a request, and restarted')
    c.equal('the size stays', host.must(f'blockdev --getsize64 {BY_ID}'), str(160 << 20))
    peak_kb = int(host.must("awk '/VmHWM/ {print $2}' /proc/$(cat /tmp/relay.pid)/status"))
    c.ok('it takes less than 32 MiB', peak_kb < 32 << 10, peak_kb)

    host.must('touch /tmp/stop')
    c.equal('no commit has failed', host.wait_daemon('load'), 0)
    c.equal('the kernel saw no I/O error', host.run('dmesg | grep -E "I/O error|EXT4-fs error"'), (1, ''))
    status, text = host.run(f'umount /db; e2fsck -fn {BY_ID}; mount -t ext4 {BY_ID} /db; {CHECK_COMMITS}')
    c.ok('fsck is clean, and all commits are there', status == 0, text)


def a_fenced_device_fails_and_can_be_detached(c):
    host.must('dfs nbd release db -force -timeout 5m')
    c.ok('a write fails', host.run('dd if=/dev/zero of=/db/late bs=4k count=1 conv=fsync')[0] != 0)
    c.equal('it is detached', host.run('umount /db; dfs nbd detach db'), (0, "detached 'db'"))
    c.equal('its name is gone', host.run(f'while [ -e {BY_ID} ]; do sleep 0.5; done')[0], 0)
    start_relay()
    status, text = host.run(f'until [ -b {BY_ID} ]; do sleep 0.5; done; mount -t ext4 {BY_ID} /db; {CHECK_COMMITS}; test ! -e /db/late')
    c.ok('a new attachment has all commits, and nothing more', status == 0, text)
    host.must('umount /db')
    host.stop_daemon('relay', 'KILL')
    status, text = host.run(f'dfs nbd detach db; while [ -e {BY_ID} ]; do sleep 0.5; done')
    c.ok('the device of a killed relay is removed too', status == 0 and 'no gateway has confirmed' in text, text)


def luks_keeps_flushed_writes_and_hides_them(c):
    host.must(write('last'))
    host.kill().up().must(UNLOCK)
    start_node()
    host.must(ATTACH)
    check_file(c, 'last')
    status, text = host.run('umount /mnt; e2fsck -fn /dev/nbd0')
    c.ok('fsck is clean', status == 0, text)
    c.equal('the volumes have the plain text', host.run(f'grep -qF "{SECRET}" /data/server/*.dat')[0], 0)
    with open(host.disk, 'r+b') as f, mmap.mmap(f.fileno(), 0) as device:
        c.equal('the device does not', (device[:4], device.find(SECRET.encode())), (b'LUKS', -1))


with guest_network(checks) as network, GuestHost(o.dfs, network, 'node', {'package': ROOT + '/conf/package'}) as host:
    host.must(f'{FORMAT}; {UNLOCK}; mkfs.ext4 -q -b 4096 -N 1000 -J size=4 /dev/mapper/data')
    start_node()
    host.must(f'dfs nbd create -size 32m vm1; {ATTACH_AND_FORMAT}')
    run_cases(checks, [a_stall_is_no_error, the_gateway_restarts_while_the_disk_is_detached, an_unmount_is_not_enough,
                       the_gateway_restarts_under_the_file_system, the_gateway_dies_during_a_request,
                       luks_keeps_flushed_writes_and_hides_them, the_examples_attach_a_disk, a_read_only_key_gives_a_read_only_device,
                       an_attached_disk_only_pauses, a_fenced_device_fails_and_can_be_detached])
checks.done()
