#!/usr/bin/env python3
"""A volume server of a release before the previous one is rejected with the reason, and the status names it.  Masters of the
previous release follow the step to the latest feature version.
sim: yes"""
import os
import queue
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.cluster import ReplicaCluster
from kit.grpc_client import MASTER, Code, Peer, message
from kit.release import released_program
from kit.system import free_port, run

o = arguments(__doc__)
checks = Checks()
IP, PORT, KEEPS_SETS, RELEASE = 1, 2, 1100, 1480


def register(peer, port, fields):
    """The call, once the master has responded to its one heartbeat."""
    heartbeats = queue.Queue()
    heartbeats.put(message({IP: '127.0.0.1', PORT: port, **fields}))
    heartbeats.put(None)
    return peer.stream(MASTER + 'SendHeartbeat', iter(heartbeats.get, None))


def status(s):
    return run([o.dfs, 'status', '-master=' + s.masters])


def an_old_volume_server_is_rejected(c):
    with ReplicaCluster(o.dfs, servers=1).up() as s, Peer(f'127.0.0.1:{s[0].grpc}') as peer:
        for release in '0.8.0', '':  # release 0.1.0 names none
            call = register(peer, port := free_port(), {KEEPS_SETS: 1, RELEASE: release})
            c.equal(f'release {release!r} is rejected', call.code(), Code.FAILED_PRECONDITION)
            c.ok('with the reason', f'dfs {release or "0.1.0"}, which is too old' in call.details(), call.details())
            code, text = s.wait('the finding', lambda port=port: f':{port}' in (said := status(s))[1] and said)
            c.ok('the status says what to do', code == 1 and call.details()[-30:] in ' '.join(text.split()), (code, text))
        for name, fields in [('0.9.0', {KEEPS_SETS: 1, RELEASE: '0.9.0'}), ('0.10.0', {KEEPS_SETS: 1, RELEASE: '0.10.0'}), ('SeaweedFS', {})]:
            c.ok(f'{name} is admitted', next(register(peer, free_port(), fields)))


def switch(s, node, program):
    node.dfs = program
    node.restart()
    s.settled()


def the_first_upgraded_leader_raises_the_feature_version(c):
    """One master is down meanwhile, and afterwards the upgrade is abandoned."""
    old = released_program()
    with ReplicaCluster(old, masters=3).up() as s:
        fid = s.put(b'before')
        c.equal('the release has a low one', s.converge().leader().group()['Level'], 2)
        switch(s, new := s.followers()[0], o.dfs)
        absent = next(n for n in s.followers() if n is not new)
        absent.end()
        s.wait('the transfer', lambda: s.command('transfer', new.master) and s.leader() is new)
        c.equal('the version, and -minReplicas', [new.group()[x] for x in ('Level', 'MinReplicas')], [10, 'all'])
        later = s.put(b'after', query='collection=later')
        absent.start()
        switch(s, new, old)
        c.equal('the release continues', [s.converge().servers()[0].read(x) for x in (fid, later)], [b'before', b'after'])
        c.equal('at that version', {s.wait('the group', n.group)['Level'] for n in s.nodes}, {10})


run_cases(checks, [an_old_volume_server_is_rejected, the_first_upgraded_leader_raises_the_feature_version])
checks.done()
