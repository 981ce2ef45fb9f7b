#!/usr/bin/env python3
"""A single server without a gateway tells a volume that is lost from one that was deleted, also on a directory of release 0.8.0.
sim: yes"""
import os
import pathlib
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.client import ask
from kit.cluster import Cluster, ReplicaCluster
from kit.full_store import take_free_space
from kit.grpc_client import VOLUME, Peer, message
from kit.release import RELEASE_0_8_0, released_program
from kit.system import run, small_disk, temp_dir

o = arguments(__doc__)
checks = Checks()


def status(s):
    return run([o.dfs, 'status', '-master=' + s.masters])


def read(s, fid):
    return ask(s.servers()[0].volume, '/' + fid)[0]


def volume_of(fid):
    return int(fid.split(',')[0])


def store_blobs(s):
    """Two blobs in two collections, and a healthy status."""
    fids = [s.put(b'precious', '000', f'collection={name}') for name in ('photos', 'other')]
    s.wait('a healthy status', lambda: status(s)[0] == 0)
    return fids


def lose_photos(c, s, photo, other):
    s.converge()[0].end()
    for path in pathlib.Path(s[0].data).glob(f'photos_{volume_of(photo)}.*'):
        path.unlink()
    s.up()
    code, text = s.wait('the finding', lambda: f'volume accept {volume_of(photo)} none' in (said := status(s))[1] and said,
                        explain=lambda: status(s)[1])
    c.equal('the status, the lost blob and the other one', (code, read(s, photo), read(s, other)), (2, 503, 200))
    c.equal('the operator accepts the loss', run([o.dfs, 'volume', 'accept', '-master=' + s.masters, str(volume_of(photo)), 'none'])[0], 0)
    c.ok('then it is gone', s.wait('404', lambda: read(s, photo) == 404 and status(s)[0] == 0, explain=lambda: status(s)[1]), text)


def it_is_reported(c):
    with Cluster(o.dfs, 1, 'server').up() as s:
        lose_photos(c, s, *store_blobs(s))


def it_is_reported_after_an_upgrade(c):
    with Cluster(released_program(RELEASE_0_8_0), 1, 'server').up() as s:
        fids = store_blobs(s)
        c.equal('the release keeps no sets', s.sets(), {})
        s[0].dfs = o.dfs
        s[0].restart()
        s.up().wait('the sets', lambda: {volume_of(x) for x in fids} <= set(s.sets()))
        c.equal('-minReplicas stays', s[0].group()['MinReplicas'], 'all')
        lose_photos(c, s, *fids)


def an_upgrade_loses_no_volume_and_can_be_abandoned(c):
    with Cluster(old := released_program(), 1, 'server').up() as s:
        kept, dropped, vacuumed = (s.put(b'precious', '000', f'collection={name}') for name in ('kept', 'dropped', 'vacuumed'))
        s.wait('the removal', lambda: ask(s[0].master, '/col/delete?collection=dropped', 'POST')[0] == 204)
        c.equal('a delete', s[0].delete(vacuumed), 202)
        for path in '/vol/vacuum?garbageThreshold=0.0001', '/vol/grow?collection=empty&count=1':
            c.equal(path, ask(s[0].master, path)[0], 200)
        for name, program in ('this release', o.dfs), ('the previous release again', old):
            s[0].end()
            s[0].dfs = program
            s.up().converge()
            s.wait('a healthy status', lambda: status(s)[0] == 0 and read(s, dropped) == 404, explain=lambda: status(s)[1])
            written = s.put(b'x', '000', 'collection=empty')
            c.equal(f'{name} reads and writes', [read(s, x) for x in (kept, vacuumed, written)], [200, 404, 200])


def an_upgrade_needs_no_free_space(c):
    with small_disk(256 << 20) as directory, Cluster(released_program(RELEASE_0_8_0), 1, 'server') as s:
        s[0].mdir, s[0].data = os.path.join(directory, 'm'), os.path.join(directory, 'data')
        os.mkdir(s[0].data)
        photo, other = store_blobs(s.up())
        s[0].end()
        pathlib.Path(s[0].mdir, 'raft/reserve').unlink()
        filler = take_free_space(directory)
        s[0].dfs = o.dfs
        s.start().wait('a lookup', lambda: ask(s[0].master, '/dir/lookup?volumeId=' + photo)[0] == 200)
        s.wait('the removal', lambda: ask(s[0].master, '/col/delete?collection=other', 'POST')[0] == 204)
        filler.unlink()
        s.wait('a healthy status', lambda: status(s)[0] == 0 and read(s, other) == 404, explain=lambda: status(s)[1])
        c.equal('the old blob and a new one', [read(s, photo), read(s, s.put(b'x', '000'))], [200, 200])


def an_upgrade_does_not_begin_to_balance_disks(c):
    with ReplicaCluster(released_program(RELEASE_0_8_0), servers=1) as s:
        s.volume_nodes[0].use_disks(dict.fromkeys([temp_dir(), temp_dir()], 'hdd'))
        store_blobs(s.up())
        s.end()
        for x in s, *s.everybody():
            x.dfs = o.dfs
        s.up()
        c.ok('the status says so', s.wait('the note', lambda: 'Automatic balancing is off' in s.command('status')[1]))


def a_deleted_volume_is_not_lost(c):
    with Cluster(o.dfs, 1, 'server').up() as s:
        photo, other = store_blobs(s)
        with Peer(f'127.0.0.1:{s.converge()[0].vgrpc}') as peer:
            peer.unary(VOLUME + 'VolumeDelete', message({1: volume_of(photo)}))
        c.equal('the collection is deleted', ask(s[0].master, '/col/delete?collection=other', 'POST')[0], 204)
        for when in 'at once', 'after a restart':
            c.ok(f'{when}, their blobs get 404, and the status is healthy',
                 s.wait('404', lambda: (read(s, photo), read(s, other), status(s)[0]) == (404, 404, 0), explain=lambda: status(s)[1]))
            s.converge()[0].restart()
            s.up()


def a_collection_is_deleted_beside_a_stopped_server(c):
    with ReplicaCluster(o.dfs, servers=1).up() as s:
        photo, other = store_blobs(s)
        s.converge().volume_nodes[0].end()
        time.sleep(20)  # a master that has just started waits for its servers
        c.equal('the response', ask(s[0].master, '/col/delete?collection=photos', 'POST')[0], 204)
        s.up().wait('the removal', lambda: not list(pathlib.Path(s.volume_nodes[0].data).glob('photos_*.dat')))
        c.equal('it does not return with the server', (read(s, photo), read(s, other)), (404, 200))


run_cases(checks, [it_is_reported, it_is_reported_after_an_upgrade, an_upgrade_does_not_begin_to_balance_disks,
                   an_upgrade_loses_no_volume_and_can_be_abandoned, an_upgrade_needs_no_free_space,
                   a_deleted_volume_is_not_lost, a_collection_is_deleted_beside_a_stopped_server])
checks.done()
