#!/usr/bin/env python3
"""A QEMU guest writes files to ext4 while it migrates ten times between two gateways.  Every second migration meets a failure.
tier: slow"""
import json
import os
import pathlib
import socket
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments
from kit.cluster import ReplicaCluster
from kit.nbd import Disks, Gateway
from kit.system import run, temp_dir
from kit.systemd.container import output
from kit.vdisk.guest import FILE_WRITER, IS_POSSIBLE, Guest, count_files
from kit.wait import PATIENCE_S

MIGRATIONS, FILES_PER_STEP = 10, 2
SLOW, FAST = 1 << 20, 1 << 30  # bytes per second
# Without KVM, QEMU before 9.0 misses some of a migrating guest's writes to its memory if that is a multiple of 256 KiB.
MEMORY = f'{128 * 1024 + 8}k'

o = arguments(__doc__)
c = Checks()
if not IS_POSSIBLE:
    c.skip_all('the guest needs the packages of an x86-64 machine')
os.environ['PATH'] += ':/usr/sbin'
directory = pathlib.Path(temp_dir('/tmp/dfs-'))
image, control = directory / 'image', directory / 'control'
control.write_bytes(bytes(4096))
machines = []


class Machine:
    """One QEMU process.  All but the first wait for a migration."""

    def __init__(self, gateway):
        self.gateway, self.incoming, path = gateway, f'unix:{directory}/in{len(machines)}', f'{directory}/qmp{len(machines)}'
        self.qemu = Guest(FILE_WRITER, [
            '-m', MEMORY, '-qmp', f'unix:{path},server=on,wait=off', *['-incoming', self.incoming] * bool(machines), '-drive',
            f'driver=nbd,server.type=unix,server.path={gateway.address},export=vm,reconnect-delay=86400,discard=unmap,if=none,id=vm',
            '-device', 'virtio-blk-pci,drive=vm,werror=report', '-drive', f'file={control},format=raw,if=none,id=control,readonly=on',
            '-device', 'virtio-blk-pci,drive=control'])
        s.extras.append(self.qemu)
        machines.append(self)
        monitor = socket.socket(socket.AF_UNIX)
        s.wait('the monitor', lambda: self.qemu.must_live() or monitor.connect_ex(path) == 0, explain=self.qemu.output)
        monitor.settimeout(5 * PATIENCE_S)
        self.monitor = monitor.makefile('rw')
        self.ask('qmp_capabilities')

    def ask(self, command, **arguments):
        print(json.dumps({'execute': command, 'arguments': arguments}), file=self.monitor, flush=True)
        while 'return' not in (response := json.loads(self.monitor.readline())):
            assert 'error' not in response, response
        return response['return']

    def migrate(self, target, speed):
        self.ask('migrate-set-parameters', **{'max-bandwidth': speed})
        self.ask('migrate', uri=target.incoming)

    def outcome(self):
        self.ask('migrate-set-parameters', **{'max-bandwidth': FAST})
        return s.wait('the end of the migration', lambda: {self.ask('query-migrate')['status']} & {'completed', 'failed', 'cancelled'},
                      5 * PATIENCE_S).pop()


def console():
    return ''.join(m.qemu.output() for m in machines)


def goes_on(machine, when):
    wanted = count_files(console()) + FILES_PER_STEP
    s.wait(f'more files {when}', lambda: machine.qemu.must_live() or count_files(console()) >= wanted, 5 * PATIENCE_S, console)
    print(f'# {count_files(console())} files {when}', flush=True)


def kill_target(source, target):
    target.qemu.abort()


def cancel(source, target):
    source.ask('migrate_cancel')
    disks.must('migrate', 'vm', '-cancel')


def kill_target_and_its_gateway(source, target):
    target.gateway.kill()
    target.qemu.abort()
    goes_on(source, 'without the target gateway')
    target.gateway.start()


def restart_both_gateways(source, target):
    source.gateway.restart()
    target.gateway.restart()


def restart_leader(source, target):
    s.leader().restart()


FAILURES = [kill_target, cancel, kill_target_and_its_gateway, restart_both_gateways, restart_leader]


def migrate(source, gateway, failure):
    """Returns the machine that runs the guest afterwards."""
    disks.admit('vm', gateway)
    target = Machine(gateway)
    source.migrate(target, SLOW if failure else FAST)
    if failure:
        s.wait('the migration', lambda: source.ask('query-migrate')['status'] == 'active')
        failure(source, target)
    winner, loser = (target, source) if source.outcome() == 'completed' else (source, target)
    if failure:
        goes_on(winner, f'after {failure.__name__}')
    loser.qemu.abort()
    return winner


with ReplicaCluster(o.dfs, masters=3, servers=2).up() as s, \
        Gateway(o.dfs, s.masters, ['-lease=5s'], unix=True) as first, Gateway(o.dfs, s.masters, ['-lease=5s'], unix=True) as second:
    disks = Disks(o.dfs, s.masters)
    disks.create('vm', '128m', '001')
    first.start()
    second.start()
    output('mkfs.ext4', '-q', image, '128M')
    output('qemu-img', 'convert', '-n', '-f', 'raw', '-O', 'raw', image, first.uri('vm'))
    running = Machine(first)
    goes_on(running, 'after the boot')
    for n in range(MIGRATIONS):
        destination = second if running.gateway is first else first
        running = migrate(running, destination, FAILURES[n // 2] if n % 2 else None)
        if running.gateway is not destination:
            running = migrate(running, destination, None)
        goes_on(running, f'after migration {n + 1}')
        c.equal(f'migration {n + 1} has moved the disk', disks.attachment('vm', target=destination)[:2], ('target', ''))
    with open(control, 'r+') as f:
        f.write('stop\n')
    c.equal('the guest powers off', running.qemu.p.wait(5 * PATIENCE_S), 0)
    c.ok('its files verify', 'the script exited with 0' in console() and console().count(': OK') >= MIGRATIONS, console()[-3000:])
    c.ok('its kernel saw no error', 'the kernel saw no error' in console(), console()[-3000:])
    image.unlink()
    output('nbdcopy', running.gateway.restart().uri('vm'), image)
    status, text = run(['e2fsck', '-fn', image])
    c.ok('fsck is clean', status == 0 and '? no' not in text, text)
c.done()
