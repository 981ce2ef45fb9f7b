#!/usr/bin/env python3
"""The manual's advice on LUKS and on nbd-client, in a guest whose kernel has those drivers.  dfs runs in that guest too.
tier: full"""
import mmap
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.guest_host import GuestHost, guest_network
from kit.manual import commands

SECRET = 'these words must not reach the device'
STALL_S = 35  # the kernel's default timeout is 30 s
FORMAT = 'echo passphrase | cryptsetup luksFormat -q --pbkdf pbkdf2 --pbkdf-force-iterations 1000 /dev/vda'
UNLOCK = 'modprobe -a dm-crypt xts; mkdir -p /data; echo passphrase | DM_DISABLE_UDEV=1 cryptsetup open /dev/vda data'
ATTACH_AND_FORMAT = commands('docs/disks.md', 'A file system on a host')
ATTACH = ''.join(x for x in ATTACH_AND_FORMAT.splitlines(keepends=True) if not x.startswith('mkfs'))
DETACH = 'umount /mnt; nbd-client -d /dev/nbd0'
DIRECT_READ = 'dd if=/dev/nbd0 of=/dev/null bs=4k count=1 iflag=direct'
HAS_UNREAD_REQUEST = "netstat -tn | awk '$2 > 0 && $4 ~ /:10809$/' | grep ."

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


with guest_network(checks) as network, GuestHost(o.dfs, network, 'node') as host:
    host.must(f'{FORMAT}; {UNLOCK}; mkfs.ext4 -q -b 4096 -N 1000 -J size=4 /dev/mapper/data')
    start_node()
    host.must(f'dfs nbd create -size 32m vm1; {ATTACH_AND_FORMAT}')
    run_cases(checks, [a_stall_is_no_error, the_gateway_restarts_while_the_disk_is_detached, an_unmount_is_not_enough,
                       the_gateway_restarts_under_the_file_system, the_gateway_dies_during_a_request,
                       luks_keeps_flushed_writes_and_hides_them])
checks.done()
