#!/usr/bin/env python3
"""The removal of empty volumes: after an hour without a request, across kills, and during a backup.
tier: slow
sim: yes"""
import os
import pathlib
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.backup.mirror import calls_in, stopping_at
from kit.checks import Checks, arguments, run_cases
from kit.client import ask
from kit.cluster import ReplicaCluster
from kit.dat import volume_of
from kit.grpc_client import VOLUME, Peer, message
from kit.process import Process
from kit.system import run, temp_dir

o = arguments(__doc__)
REPORTED_S = 4  # by then the leader knows of a write, and its volume counts as quiet
MINUTE_S = 60


def dfs(s, *words):
    return run([o.dfs, *words, '-master=' + s.masters])


def deleted_file(s, replication, collection):
    fid = s.put(b'deleted', replication, f'collection={collection}')
    holder = next(v for v in s.volume_nodes if volume_of(fid) in v.dats())
    s.wait('the delete', lambda: holder.delete(fid) == 202)
    return fid


def spare_slots_return_after_an_hour(c):
    """The slots come from a collection that gets ids all the time, because the older collection has only one volume."""
    with ReplicaCluster(o.dfs, 1, 1, server_options=['-max=8']).up() as s:
        server, = s.volume_nodes
        queue = deleted_file(s, '000', 'queue')
        s[0].get('/vol/grow?count=7&collection=busy')

        def pass_minutes(count):
            for _ in range(count // 10):
                s.assign('000', 'collection=busy')
                time.sleep(10 * MINUTE_S)
        pass_minutes(110)
        c.equal('a new leader waits an hour, and then withholds them for another', len(server.dats()), 8)
        pass_minutes(20)
        c.equal('then a quarter of the slots is free', len(server.dats()), 6)
        c.ok('a collection keeps its last volume', volume_of(queue) in server.dats())
        c.equal('the status', dfs(s, 'status')[0], 0)


def the_cleanup_of_seaweedfs_keeps_the_undo(c, is_vacuumed):
    with ReplicaCluster(o.dfs, 1, 2, ['-defaultReplication=001']).up() as s:
        fid = deleted_file(s, '001', 'old')
        time.sleep(REPORTED_S)
        if is_vacuumed:
            c.equal('the vacuum', dfs(s, 'vacuum', '-garbageThreshold=0.01')[0], 0)
        for server in s.volume_nodes:
            with Peer(f'{server.host}:{server.grpc}') as peer:
                peer.unary(VOLUME + 'VolumeDelete', message({1: volume_of(fid), 2 if is_vacuumed else 4: 1}))  # only_empty, only_garbage
        c.ok('volume.deleteEmpty removes the volume', all(volume_of(fid) not in x.dats() for x in s.volume_nodes))
        time.sleep(REPORTED_S)
        c.ok('the undo succeeds', (said := dfs(s, 'undo', fid))[0] == 0, said)
        c.equal('and the blob is back', [ask(x.volume, '/' + fid)[::2] for x in s.volume_nodes], [(200, b'deleted')] * 2)


def a_kill_during_a_removal_loses_nothing(c, step):
    with ReplicaCluster(o.dfs, 1, 2, ['-defaultReplication=001'], ['-max=2']) as s:
        victim = s.volume_nodes[0]
        victim.env, trace = stopping_at(1, step)
        s.up()
        time.sleep(1)
        kept, fid = s.put(b'kept'), deleted_file(s, '001', 'old')
        time.sleep(REPORTED_S)
        s[0].assign('collection=new')
        s.wait('the step', lambda: calls_in(trace) > 0)
        victim.kill()
        victim.env = {}
        s.up()
        s.wait('the undo', lambda: dfs(s, 'undo', fid)[0] == 0)
        s.converge()
        c.equal('both files are on both servers', [v.read(f) for v in s.volume_nodes for f in (kept, fid)], [b'kept', b'deleted'] * 2)


def backup_around(s, change):
    """The exit status and the output of a backup that has listed the volumes before the change."""
    env, trace = stopping_at(2, '*; send * /vol/ls*state=unavailable*')  # it lists them again after its pins
    backup = Process([o.dfs, 'backup', '-master=' + s.masters, temp_dir()], temp_dir(), 'backup', env)
    s.wait('the list', lambda: calls_in(trace) >= 2)
    change()
    backup.thaw()
    s.wait('its end', lambda: backup.p.poll() is not None)
    return backup.p.returncode, backup.output()


def a_backup_tells_a_removed_volume_from_a_lost_one(c, servers):
    """A cluster of one server has no replica sets."""
    with ReplicaCluster(o.dfs, 1, servers, server_options=[f'-max={2 // servers}']).up() as s:
        time.sleep(1)
        s.put(b'kept', '000')
        deleted_file(s, '000', 'old')
        time.sleep(REPORTED_S)
        status, said = backup_around(s, lambda: s.put(b'new', '000', 'collection=new'))
        c.ok('a removal is no failure', status == 0 and 'during this run' in said, said)

        def lose():
            server, dat = next((v, dat) for v in s.volume_nodes for dat in pathlib.Path(v.data).glob('new_*.dat'))
            server.end()
            dat.unlink()
            server.start()
            time.sleep(REPORTED_S)
        status, said = backup_around(s, lose)
        c.ok('a loss is', status == 1 and 'during this run' not in said, said)


STEPS = ['*; rename *old_*.dat *', 'rename *old_*.dat *; flush *', '*; unlink */old_*.idx']
checks = Checks()
run_cases(checks, [spare_slots_return_after_an_hour, *((a_backup_tells_a_removed_volume_from_a_lost_one, n) for n in (1, 2)),
                   *((the_cleanup_of_seaweedfs_keeps_the_undo, x) for x in (False, True)),
                   *((a_kill_during_a_removal_loses_nothing, step) for step in STEPS)])
checks.done()
