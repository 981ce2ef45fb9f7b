#!/usr/bin/env python3
"""A gateway whose calls to one node half work uses the other nodes, and does not keep returning.  The nodes reach each other, so the
leader excludes nobody, and the gateway's client is on its own.
tier: slow
sim: yes"""
import os
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import nbd, simulation
from kit.checks import Checks, arguments, run_cases
from kit.every_service import EveryService
from kit.network import make_network

OLD, BLOCK_BYTES, LARGE_BYTES = os.urandom(8 << 20), 20480, 512 << 10
SETTLE_S, WATCH_S, THINK_S = 15, 100, 0.5
STALL_S, PAUSE_MAX_S, STALLS_MAX = 0.9, 3, 2

o = arguments(__doc__)
checks = Checks()
if not simulation.ACTIVE:
    checks.skip_all('only the simulation drops single packets')


def watch(c, disk):
    """Writes one block and reads another, in turn."""
    began, stalls, number = time.monotonic(), [], 0
    while (at := time.monotonic()) < began + WATCH_S:
        number += 1
        if number % 2:
            disk.write(len(OLD), OLD[:BLOCK_BYTES if number % 8 != 1 else LARGE_BYTES])
            disk.flush()
        else:
            offset = number * 37 % (len(OLD) // BLOCK_BYTES) * BLOCK_BYTES
            assert disk.read(offset, BLOCK_BYTES) == OLD[offset:offset + BLOCK_BYTES]
        if time.monotonic() - at > STALL_S:
            stalls.append((round(at - began, 1), 'write' if number % 2 else 'read', round(time.monotonic() - at, 1)))
        time.sleep(THINK_S)
    print(f'# stalls: {stalls}')
    late = [seconds for at, _, seconds in stalls if at > SETTLE_S]
    c.ok(f'no later operation takes more than {PAUSE_MAX_S} s', max(late, default=0) <= PAUSE_MAX_S)
    c.ok(f'at most {STALLS_MAX} are held up', len(late) <= STALLS_MAX)


def trial(c, name):
    export = f'disk{len(s.extras)}'
    s[0].must('nbd', 'create', export, '-size=64m')
    gateway = nbd.Gateway(o.dfs, s.masters)
    gateway.host = network.new_host()
    network.connect(gateway)
    s.extras.append(gateway)
    disk = gateway.start().attach(export)
    disk.write(0, OLD)
    disk.flush()
    disk.close()
    gateway.end()
    disk = gateway.start().attach(export)
    FAULTS[name](gateway.host, s[0])
    watch(c, disk)
    network.heal()
    disk.close()
    gateway.end()


FAULTS = {
    'large_requests_are_lost': lambda host, node: simulation.limit_packet_size(host, node.host),
    'large_responses_are_lost': lambda host, node: simulation.limit_packet_size(node.host, host),
    'the_volume_port_is_blocked': lambda host, node: simulation.drop_packets(host, node.host, node.vport),
}

with make_network() as network, EveryService(o.dfs, network) as s:
    s.up().with_majority()
    run_cases(checks, [(trial, name) for name in FAULTS])
checks.done()
