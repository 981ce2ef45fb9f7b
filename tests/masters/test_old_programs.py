#!/usr/bin/env python3
"""A volume server of a release before the previous one is rejected with the reason, and the status names it.  A master halts beside
such masters.  Those of the previous release follow the step to the required feature version, and its other programs get what they need.
sim: yes"""
import json
import os
import pathlib
import queue
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.client import ask
from kit.cluster import ReplicaCluster
from kit.grpc_client import MASTER, Code, Peer, message
from kit.keys import proof
from kit.release import RELEASE_0_8_0, released_program
from kit.s3.servers import S3Gateway
from kit.s3.trash import discard, page
from kit.security.machines import key_of
from kit.system import free_port, run, temp_dir
from kit.wait import eventually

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
    with ReplicaCluster(old, 3, master_options=['-generateKey=false']).up() as s:
        fid = s.put(b'before')
        c.equal('the release has a low one', s.converge().leader().group()['Level'], 10)
        switch(s, new := s.followers()[0], o.dfs)
        absent = next(n for n in s.followers() if n is not new)
        absent.end()
        s.wait('the transfer', lambda: s.command('transfer', new.master) and s.leader() is new)
        c.equal('the version', new.group()['Level'], 11)
        later = s.put(b'after', query='collection=later')
        absent.start()
        switch(s, new, old)
        c.equal('the release continues', [s.converge().servers()[0].read(x) for x in (fid, later)], [b'before', b'after'])
        c.equal('at that version', {s.wait('the group', n.group)['Level'] for n in s.nodes}, {11})


def a_running_cluster_of_an_earlier_release_is_left_alone(c):
    with ReplicaCluster(released_program(RELEASE_0_8_0), masters=3).up() as s:
        fid, new = s.put(b'before'), s.followers()[0]
        new.end()
        new.dfs, new.supervised = o.dfs, False
        new.start()
        c.ok('the new master says why it halts', eventually(lambda: 'stop all nodes, upgrade them' in new.log_text()))
        new.abort()
        c.equal('the others go on', [s.servers()[0].read(x) for x in (fid, s.put(b'after'))], [b'before', b'after'])


def a_server_of_the_previous_release_encrypts(c):
    with ReplicaCluster(o.dfs, 1, 1, ['-generateKey=true']) as s:
        s.volume_nodes[0].dfs = released_program()
        signed = proof(key_of(s.up()[0]).keys[0].hex(), s[0].master, 'GET', '/dir/status')
        announcement = ask(s[0].master, '/dir/status', headers=signed)[1]['x-dfs-plain-servers']
        c.equal('the servers that are announced as plain', announcement.split(',')[1:-1], [])


def a_gateway_of_the_previous_release_uses_a_new_holder(c):
    policy = pathlib.Path(temp_dir(), 'policy.json')
    policy.write_text(json.dumps({'Version': '2012-10-17', 'Statement': [{'Effect': 'Allow', 'Action': 's3:*', 'Resource': '*'}]}))
    with (ReplicaCluster(o.dfs, servers=1).up() as s, S3Gateway(o.dfs, s.masters, ['-partitions=1']).up() as holder,
          S3Gateway(released_program(), s.masters).up() as old, old.client() as s3):
        discard(s3, s3.create_bucket('photos'), 'a')
        c.equal('it lists removals', page(s3, 'photos', removals_since='1').status, 200)
        key = holder.new_key('app')
        holder.must('s3', 'key', 'set', 'app', '-expires=2100-01-01T00:00:00Z')
        holder.must('s3', 'policy', 'app', str(policy))
        c.equal('and accepts a secret without guards', s3.with_key(key).get('photos').status, 200)


run_cases(checks, [an_old_volume_server_is_rejected, the_first_upgraded_leader_raises_the_feature_version,
                   a_running_cluster_of_an_earlier_release_is_left_alone, a_server_of_the_previous_release_encrypts,
                   a_gateway_of_the_previous_release_uses_a_new_holder])
checks.done()
