#!/usr/bin/env python3
"""The code of a policy together with backups, disk types and a ttl.
sim: yes"""
import itertools
import os
import pathlib
import random
import struct
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.client import ask
from kit.dat import volume_of
from kit.erasure.cluster import COLLECTION, CodedCluster
from kit.erasure.files import is_coded
from kit.node import Server
from kit.system import preload, run, temp_dir



def a_backup_carries_the_code(c):
    with CodedCluster(o.dfs).up() as s:
        s.fill(random.Random(1), (1000,), '000')
        s.set_code('2+1', '-quiet=90m')
        backup = temp_dir()
        s.must('backup', backup)
    server = Server(o.dfs, wait=False).abort()
    server.data = temp_dir()
    status, said = run([o.dfs, 'restore', '-dir=' + server.data, backup])
    c.ok('the restore', status == 0, said)
    try:
        for start in ('first', 'second'):
            listed = server.start().wait('the policies', lambda: server.get('/col/policy').get('Policies'))
            c.equal(f'the policy at the {start} start', listed,
                    [{'Collection': COLLECTION, 'Policy': {'Code': '2+1', 'Survive': 1, 'Domain': 'host', 'QuietSeconds': 5400}}])
            server.wait('a write, which needs the log on disk', lambda: server.put(b'x'))
            server.abort()
    finally:
        server.abort()


def shards_follow_the_disk_type(c):
    with CodedCluster(o.dfs) as s:
        for server in s.volume_nodes:
            server.use_disks({server.data: 'ssd', temp_dir(): 'hdd'})
        s.up().must('collection', 'set', COLLECTION, '-disk=ssd')
        volume_id, files = s.coded_volume(random.Random(1), '2+1')

        def types():
            return [x.server.disks[str(x.path.parent.parent)] for x in s.shards()]
        c.equal('the shards are on the type of the policy', types(), ['ssd'] * 3)
        s.must('collection', 'set', COLLECTION, '-disk=hdd')
        s.wait('the shards to move', lambda: types() == ['hdd'] * 3, explain=s.describe_coding)
        s.wait_coded(volume_id, replicas=2)
        c.equal('files', s.wrong_files(files), {})


def expired_volumes_take_their_shards(c):
    rng, shift = random.Random(1), pathlib.Path(temp_dir(), 'shift')
    shift.write_bytes(bytes(8))
    with CodedCluster(o.dfs, masters=3, env={'LD_PRELOAD': preload('shift_clock'), 'SHIFT_CLOCK': str(shift)}).up() as s:
        def restart_on_day(day):
            s.end()
            shift.write_bytes(struct.pack('q', day * 86400))
            for master in s.nodes:  # they doubt a downtime for five minutes
                master.env = {**master.env, 'DFS_TEST_TIMER_FACTOR': '100'}
            s.up()
        _, files = s.coded_volume(rng, '2+1')
        s.must('collection', 'set', COLLECTION, '-ttl=10d')
        data = rng.randbytes(50_000)
        fid = s.put(data, '001', 'collection=brief&ttl=10d')
        cached = [s.assign('001', 'collection=brief&ttl=10d') for _ in range(2)]
        for (cached_fid, server), size in zip(cached, (1000, 300_000)):
            ask(server.volume, '/' + cached_fid, 'PUT', rng.randbytes(size), {'Cache-Control': 'public, max-age=99999999'})
        s.set_code('2+1', collection='brief')
        s.encode(volume_of(fid))
        s.wait_coded(volume_of(fid))
        restart_on_day(9)
        c.equal('files before their time', s.converge().wrong_files(files | {fid: data}), {})
        for (cached_fid, server), method in itertools.product(cached, ('GET', 'HEAD')):
            kept, _, age_s = ask(server.volume, '/' + cached_fid, method)[1].get('cache-control', '=0').partition('=')
            c.ok(f'{method}: caches may keep a coded file for its last day', kept == 'public, max-age' and 0 < int(age_s) <= 86400, age_s)
        restart_on_day(12)
        s.wait('the volumes to expire', lambda: not any(is_coded(p) for v in s.servers() for p in v.dats().values()))
        s.wait_no_shards()


def a_coded_volume_is_restored_and_coded_again(c):
    with CodedCluster(o.dfs).up() as s:
        volume_id, files = s.coded_volume(random.Random(1), '2+1')
        s.must('backup', backup := temp_dir())
    with CodedCluster(o.dfs, master_options=['-repairDelay=1s']) as s:
        status, said = run([o.dfs, 'restore', '-dir=' + s.volume_nodes[0].data, '-mdir=' + s[0].mdir, backup])
        c.ok('the restore', status == 0, said)
        s.up().encode(volume_id)
        s.wait_coded(volume_id, 3)  # the restored cluster has three hosts
        c.equal('files', s.wrong_files(files), {})


o = arguments(__doc__)
checks = Checks()
run_cases(checks, [a_backup_carries_the_code, shards_follow_the_disk_type, expired_volumes_take_their_shards,
                   a_coded_volume_is_restored_and_coded_again])
checks.done()
