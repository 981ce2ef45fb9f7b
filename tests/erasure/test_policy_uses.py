#!/usr/bin/env python3
"""The code of a policy together with backups, disk types, a ttl and an earlier release.
sim: yes"""
import os
import pathlib
import random
import struct
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.dat import volume_of
from kit.erasure.cluster import COLLECTION, CodedCluster
from kit.erasure.files import is_coded
from kit.node import Server
from kit.release import released_program
from kit.system import preload, run, temp_dir

BEFORE_CODES = '184e384'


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
        s.set_code('2+1', collection='brief')
        s.encode(volume_of(fid))
        s.wait_coded(volume_of(fid))
        restart_on_day(9)
        c.equal('files before their time', s.converge().wrong_files(files | {fid: data}), {})
        restart_on_day(12)
        s.wait('the volumes to expire', lambda: not any(is_coded(p) for v in s.servers() for p in v.dats().values()))
        s.wait_no_shards()


def an_earlier_release_is_named(c):
    with CodedCluster(o.dfs, masters=3) as s:
        old_master, old_server = s[2], s.volume_nodes[2]
        old_master.dfs = old_server.dfs = released_program(BEFORE_CODES)
        s.up()

        def wait_refused(phrase):
            def test():
                if old_master.dfs != o.dfs and s.leader() is old_master:
                    s.command('transfer', s[0].master)
                    return False
                status, said = s.tool('ec', 'policy', f'-collection={COLLECTION}', '-code=2+1', '-apply')
                return status == 1 and phrase in said
            s.wait(f'a refusal with {phrase}', test, explain=lambda: s.tool('ec', 'policy', '-collection=x', '-code=2+1')[1])
        wait_refused('without erasure coding: upgrade all masters')
        old_master.dfs = o.dfs
        old_master.restart()
        wait_refused('1 server runs SeaweedFS or an older dfs')
        c.ok('the feature version stays', s.wait('the level', lambda: s.leader().group().get('Level')) < 5)

        volume_id, files = s.fill(random.Random(1), replication='002')
        s.add_server().start()
        s.set_code('2+1')

        def status_after_request():  # an election loses a request that has not begun
            s.encode(volume_id)
            return s.tool('ec', 'status', volume_id)[1]
        s.wait('the reason', lambda: f'a replica on {old_server.volume}, which runs' in status_after_request())
        old_server.dfs = o.dfs
        old_server.restart()
        s.wait('a shard set', lambda: 'Shard set' in status_after_request())
        s.wait_coded(volume_id)
        c.equal('files', s.wrong_files(files), {})


def a_server_that_returns_to_an_earlier_release_is_replaced(c):
    with CodedCluster(o.dfs, servers=4, master_options=['-repairDelay=1s']).up() as s:
        volume_id, files = s.coded_volume(random.Random(1), '2+1')
        [(set_id, shards)] = s.wait_shards('2+1').items()
        old = next(x.server for x in shards if x.server in s.full(volume_id))
        others = [v for v in s.volume_nodes if v is not old]
        old.dfs = released_program(BEFORE_CODES)
        old.restart()
        s.delete(gone := next(iter(files)))
        files[gone] = 404
        s.wait('a new replica', lambda: len(set(s.full(volume_id)) - {old}) == 2, explain=s.describe_coding)
        c.equal('files', s.wrong_files(files, s.full(volume_id)), {})
        s.must('volume', 'drain', '-wait=false', old.volume)
        s.wait('a new shard', lambda: len(s.shards(others)) == 3, explain=s.describe_coding)
        old.dfs = o.dfs
        old.restart()
        c.equal('the surplus shard is removed after an upgrade', list(s.wait_shards('2+1')), [set_id])
        c.equal('files after the upgrade', s.wrong_files(files), {})


def a_coded_volume_is_restored_and_coded_again(c):
    with CodedCluster(o.dfs).up() as s:
        volume_id, files = s.coded_volume(random.Random(1), '2+1')
        s.must('backup', backup := temp_dir())
    with CodedCluster(o.dfs, master_options=['-repairDelay=1s']) as s:
        status, said = run([o.dfs, 'restore', '-dir=' + s.volume_nodes[0].data, '-mdir=' + s[0].mdir, backup])
        c.ok('the restore', status == 0, said)
        s.up().encode(volume_id)
        s.wait_coded(volume_id, 2)
        c.equal('files', s.wrong_files(files), {})


o = arguments(__doc__)
checks = Checks()
run_cases(checks, [a_backup_carries_the_code, shards_follow_the_disk_type, expired_volumes_take_their_shards, an_earlier_release_is_named,
                   a_server_that_returns_to_an_earlier_release_is_replaced, a_coded_volume_is_restored_and_coded_again])
checks.done()
