#!/usr/bin/env python3
"""QEMU migrates live between two relays, there and back, as docs/disks.md describes.  The machine has no operating system, so its monitor
writes the disk.  QEMU cannot be simulated."""
import contextlib
import json
import os
import socket
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments
from kit.nbd import Disks, Gateway
from kit.node import Server
from kit.process import Process
from kit.system import temp_dir
from kit.vdisk.relay import Relay
from kit.wait import PATIENCE_S


class Machine(Process):
    def __init__(self, relay, is_incoming):
        directory = temp_dir('/tmp/dfs-')
        self.relay, self.incoming = relay, f'unix:{directory}/in'
        super().__init__(['qemu-system-x86_64', '-accel', 'tcg', '-m', '16', '-nodefaults', '-display', 'none',
                          '-qmp', f'unix:{directory}/qmp,server=on,wait=off', *['-incoming', self.incoming] * is_incoming,
                          '-drive', f'driver=nbd,server.type=unix,server.path={relay.address},if=virtio,id=vm'], directory, 'qemu')
        monitor = socket.socket(socket.AF_UNIX)
        self.wait('the monitor', lambda: monitor.connect_ex(f'{directory}/qmp') == 0)
        monitor.settimeout(PATIENCE_S)
        self.monitor = monitor.makefile('rw')
        self.ask('qmp_capabilities')

    def ask(self, command, **more):
        print(json.dumps({'execute': command, 'arguments': more}), file=self.monitor, flush=True)
        while 'return' not in (response := json.loads(self.monitor.readline())):
            assert 'error' not in response, response
        return response['return']

    def write(self, block):
        self.ask('human-monitor-command', **{'command-line': f'qemu-io vm "write -P {block + 1} {4 * block}k 4k"'})


o = arguments(__doc__)
checks = Checks()
server = Server(o.dfs)
disks = Disks(o.dfs, server.master)
disks.create('vm', '16m')
with contextlib.ExitStack() as stack:
    gateways = [stack.enter_context(Gateway(o.dfs, server.master).start()) for _ in range(2)]
    relays = [stack.enter_context(Relay(o.dfs, 'vm', gateways)) for _ in range(2)]
    source = Machine(relays[0].start(), False)
    for n, relay in enumerate(relays[::-1]):
        disks.must('migrate', 'vm', f'-to={socket.gethostname()}')
        target = Machine(relay.start(), True)
        source.write(2 * n)
        source.ask('migrate', uri=target.incoming)
        target.wait('the migration', lambda target=target: target.ask('query-status')['status'] == 'running')
        target.write(2 * n + 1)
        checks.equal('the source ends, and is detached', (source.end(), source.relay.detach()), (0, (0, "detached 'vm'\n")))
        source = target
    source.end()
    source.relay.detach()
    with gateways[0].connect('vm') as disk:
        checks.equal('the disk has the writes of all three', disk.read(0, 4 * 4096)[::4096], bytes([1, 2, 3, 4]))
server.end()
checks.done()
