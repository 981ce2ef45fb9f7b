#!/usr/bin/env python3
"""The manual's procedure grows a disk under a running QEMU, and disturbs no other disk."""
import json
import os
import subprocess
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments
from kit.cluster import ReplicaCluster
from kit.nbd import Disks, Gateway

o = arguments(__doc__)
c = Checks()
MIB = 1 << 20


def qmp(command, **arguments):
    qemu.stdin.write(json.dumps({'execute': command, 'arguments': arguments}) + '\n')
    qemu.stdin.flush()
    while True:
        line = qemu.stdout.readline()
        assert line, 'QEMU has exited'
        response = json.loads(line) if line.startswith('{') else {}
        if 'return' in response or 'error' in response:
            return response.get('return', response)


def monitor(line):
    return qmp('human-monitor-command', **{'command-line': line})


def size():
    return next(x['inserted']['image']['virtual-size'] for x in qmp('query-block') if x['device'] == 'virtio0')


with ReplicaCluster(o.dfs, servers=1).up() as s, Gateway(o.dfs, s.masters).start() as gateway:
    disks = Disks(o.dfs, s.masters)
    disks.create('vm1', '10m')
    disks.create('other', '1m')
    drive = 'driver=nbd,server.type=inet,server.host={},server.port={},export=vm1,reconnect-delay=86400,if=virtio'.format(*gateway.address)
    with gateway.attach('other') as other, subprocess.Popen(
            ['qemu-system-x86_64', '-m', '16m', '-S', '-nodefaults', '-display', 'none', '-qmp', 'stdio', '-drive', drive],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as qemu:
        try:
            qmp('qmp_capabilities')
            monitor('qemu-io virtio0 "write -P 1 0 4k"')
            disks.must('resize', 'vm1', '20m')
            c.ok('without -reconnect, QEMU cannot grow it', 'Cannot' in monitor('block_resize virtio0 20M') and size() == 10 * MIB)
            for mib in 20, 30:
                disks.must('resize', 'vm1', f'{mib}m', '-reconnect')
                monitor('qemu-io virtio0 "read 0 512"')
                c.equal(f'QEMU has {mib} MiB', (monitor(f'block_resize virtio0 {mib}M'), size()), ('', mib * MIB))
                monitor(f'qemu-io virtio0 "write -P {mib} {mib - 1}m 4k"')
            c.equal('the other disk keeps its connection', other.read(0, 1), b'\0')
            with gateway.attach('vm1') as disk:
                c.equal("QEMU's writes are on the disk", [disk.read(x * MIB, 1)[0] for x in (0, 19, 29)], [1, 20, 30])
        finally:
            qemu.kill()
c.done()
