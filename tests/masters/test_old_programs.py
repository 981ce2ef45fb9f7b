#!/usr/bin/env python3
"""A volume server of a release before the previous one is rejected with the reason, and the status names it.
sim: yes"""
import os
import queue
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments
from kit.cluster import ReplicaCluster
from kit.grpc_client import MASTER, Code, Peer, message
from kit.system import free_port, run

o = arguments(__doc__)
c = Checks()
IP, PORT, KEEPS_SETS, RELEASE = 1, 2, 1100, 1480


def register(peer, port, fields):
    """The call, once the master has responded to its one heartbeat."""
    heartbeats = queue.Queue()
    heartbeats.put(message({IP: '127.0.0.1', PORT: port, **fields}))
    heartbeats.put(None)
    return peer.stream(MASTER + 'SendHeartbeat', iter(heartbeats.get, None))


with ReplicaCluster(o.dfs, servers=1).up() as s, Peer(f'127.0.0.1:{s[0].grpc}') as peer:
    for release in '0.7.0', '':  # release 0.1.0 names none
        call = register(peer, port := free_port(), {KEEPS_SETS: 1, RELEASE: release})
        c.equal(f'release {release!r} is rejected', call.code(), Code.FAILED_PRECONDITION)
        c.ok('with the reason', f'dfs {release or "0.1.0"}, which is too old' in call.details(), call.details())
        code, text = s.wait('the finding', lambda port=port: f':{port}' in (said := run([o.dfs, 'status', '-master=' + s.masters]))[1] and said)
        c.ok('the status says what to do', code == 1 and call.details()[-30:] in ' '.join(text.split()), (code, text))
    for name, fields in [('0.8.0', {KEEPS_SETS: 1, RELEASE: '0.8.0'}), ('0.10.0', {KEEPS_SETS: 1, RELEASE: '0.10.0'}), ('SeaweedFS', {})]:
        c.ok(f'{name} is admitted', next(register(peer, free_port(), fields)))
c.done()
