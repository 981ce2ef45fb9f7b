#!/usr/bin/env python3
"""Existing volumes follow the replication and the disk type of their collection's policy, under load and through failures.
scale: asan
tier: slow
sim: yes"""
import os
import pathlib
import random
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import dat
from kit.checks import Checks, arguments, run_cases
from kit.client import volumes_of
from kit.cluster import ReplicaCluster
from kit.manual import commands
from kit.nbd import Disks, Gateway
from kit.repair.conversion import SEED, Load, certain, check_files, dats_of, fill, fill_and_seal, set_policy, told, wait_converted
from kit.s3.servers import S3Cluster
from kit.system import json_in
from kit.vdisk.checker import DiskChecker
from kit.vdisk.writer import Load as DiskLoad

o = arguments(__doc__)
NO_REPAIR_DELAY_ENDS = ['-repairDelay=1h']


def no_request_fails(c, min_replicas, changes):
    options = [*NO_REPAIR_DELAY_ENDS, f'-minReplicas={min_replicas}']
    with ReplicaCluster(o.dfs, servers=['r1', 'r1', 'r1', 'r2'], master_options=options).up() as s:
        files, sealed, volume = fill_and_seal(s)
        for replication in changes.split():
            with Load(s, files) as load:
                set_policy(s, f'-replication={replication}')
                wait_converted(s, replication)
            load.judge(c)
            check_files(c, s, files | sealed, replication)
            c.ok(f'{replication}: the sealed volume stays sealed', all(volumes_of(v.volume)[volume]['ReadOnly'] for v in s.full(volume)))
        c.ok('nothing was rebuilt', 'missing replica' not in (history := str(s.replica_status()['History'])), history)


def the_leader_and_a_server_are_killed(c):
    with ReplicaCluster(o.dfs, masters=3, servers=4, master_options=NO_REPAIR_DELAY_ENDS, server_options=['-backgroundMBps=1']).up() as s:
        large, files = certain(fill(s, 6, '001', count=24, most_bytes=500_000)), certain(fill(s, 1, '001', 'ttl=1d'))
        files |= certain(s.put_many(20, random.Random(SEED), '001', 'collection=photos'))

        def backfill_target():
            """A server that receives a replica."""
            urls = [url for x in s.sets().values() for url in x['Filling']]
            return urls and s.at(urls[0])
        with Load(s, files) as load:
            set_policy(s, '-replication=002')
            s.wait('a backfill', backfill_target)
            leader = s.leader().kill()
            server = s.wait('a backfill under the next leader', backfill_target).kill()
            s.wait('its absence', lambda: not any(server.volume in x['Full'] + x['Filling'] for x in s.sets().values()))
            leader.start()
            server.start()
            wait_converted(s, '002')
        load.judge(c, may_fail=True)
        check_files(c, s, large | files, '002')


def a_change_is_changed_again(c):
    with ReplicaCluster(o.dfs, servers=3, master_options=NO_REPAIR_DELAY_ENDS, server_options=['-backgroundMBps=1']).up() as s:
        large = certain(fill(s, 4, count=12, most_bytes=400_000))
        files = certain(s.put_many(12, random.Random(SEED), '000', 'collection=photos'))
        with Load(s, files) as load:
            set_policy(s, '-replication=002')
            s.wait('a second replica', lambda: any(len(x['Full']) > 1 for x in s.sets().values()))
            set_policy(s, '-replication=001')
            s.wait('a volume with the second change', lambda: any(x['Replication'] == '001' for x in s.sets().values()))
            set_policy(s, '-replication=000')
            wait_converted(s, '000')
        load.judge(c)
        check_files(c, s, large | files, '000')
        sets = s.sets()
        c.ok('then the sets stay as they are', s.holds(lambda: s.sets() == sets, 1.5))


def a_server_returns_with_the_old_replication(c):
    with ReplicaCluster(o.dfs, servers=3, master_options=[*NO_REPAIR_DELAY_ENDS, '-minReplicas=all']).up() as s:
        files, away = fill(s, 2, '002'), s.volume_nodes[0]
        away.end()
        set_policy(s, '-replication=001')
        wait_converted(s, '001')
        fid = next(iter(files))
        s.wait('a write without the third server', lambda: s.volume_nodes[1].write(fid, b'new') in (201, 204))
        files[fid] = b'new'
        s.volume_nodes[1].end()
        away.start()
        s.wait('its stale replicas to be backfilled', lambda: not s.command('repair', '-now')[0] and
               all(away.volume in x['Full'] for x in s.sets().values()))
        s.wait('their new replication', lambda: {dat.replication(p) for p in away.dats().values()} == {'001'})
        s.volume_nodes[1].start()
        check_files(c, s, certain(files), '001')


def replicas_move_to_the_disk_type(c):
    with ReplicaCluster(o.dfs, servers=3, master_options=NO_REPAIR_DELAY_ENDS) as s:
        plain, both, fast = s.volume_nodes
        os.mkdir(ssd := both.data + '-ssd')
        both.data, both.options = f'{both.data},{ssd}', [*both.options, '-disk=hdd,ssd']
        fast.options = [*fast.options, '-disk=ssd']
        files = certain(fill(s.up(), 3, '001', 'disk=hdd'))
        fast.end()
        with Load(s, files) as load:
            set_policy(s, '-disk=ssd')
            s.wait('the local moves', lambda: {str(p.parent) for p in dats_of(both).values()} == {ssd})
            said = told(s, 'can place only 1 of 2 replicas')[1]
            c.ok('mixed disk types put no data at risk', 'conversion' not in s.ask_leader('/cluster/health')['Kinds'], said)
            fast.start()
            s.wait('the moves to another server', lambda: not dats_of(plain))
            s.converge()
        load.judge(c)
        check_files(c, s, files, '001')
        c.equal('the disk types in the heartbeats', {x['DiskType'] for v in (both, fast) for x in volumes_of(v.volume).values()}, {'ssd'})
        c.equal('the layouts with writable volumes',
                {x.get('diskType') for x in s.ask_leader('/dir/status')['Topology']['Layouts'] if x['writables']}, {'ssd'})
        set_policy(s, '-disk=hdd', '-replication=000')
        check_files(c, s, files, '000')
        s.wait('the way back', lambda: not dats_of(fast) and not list(pathlib.Path(ssd).glob('*.dat')))


def one_node_grows_to_three(c):
    with S3Cluster(o.dfs, ['-master.defaultReplication=000', '-master.minReplicas=majority']) as s:
        first, *others = s.nodes
        first.peers = []
        objects = {f'k{i}': random.Random(i).randbytes(1 << 3 * i) for i in range(7)}
        with first.up().client() as s3:
            s3.create_bucket('photos')
            for key, data in objects.items():
                s3.put('photos', key, data).must()
        Disks(o.dfs, first.full).create('vm', 4 << 20, '000')
        token = json_in(first.must('token', 'new', '-count=2', '-json'))['Token']
        for node in others:
            node.options.append(f'-join={token}')
        first.end()
        s.write_lists()
        s.up()
        checker = DiskChecker(4 << 20)
        with Gateway(o.dfs, s.masters).start() as gateway:
            load = DiskLoad(gateway, 'vm', checker, SEED)

            def disk_goes_on():
                before = load.acknowledged
                s.wait('writes to the disk', lambda: load.acknowledged >= before + 50 or not load.is_alive(), explain=load.__repr__)
            disk_goes_on()
            _, convert, _ = commands('docs/deployment.md', 'Grow from one node to three').splitlines()
            code, said = first.command(*convert.split()[1:])
            c.ok(convert, code == 0, said)
            disk_goes_on()
            wait_converted(s, '002')
            first.kill()
            disk_goes_on()
            load.wanted_scans += 1
            s.wait('a read of the whole disk', lambda: load.scans == load.wanted_scans or not load.is_alive())
            load.stop()
            checker.verdict(c)
        with others[0].client() as s3:
            s.wait('a new object', lambda: s3.put('photos', 'new', b'x').status == 200)
            wrong = [key for key, data in objects.items() if s3.get('photos', key).body != data]
            c.equal('objects that are wrong without the first node', wrong, [])
        c.equal('the replication of all volumes, also of new ones', {x['Replication'] for x in s.sets().values()}, {'002'})


checks = Checks()
run_cases(checks, [(no_request_fails, 'all', '002 000 001 010'), (no_request_fails, 'majority', '002 001'),
                   the_leader_and_a_server_are_killed, one_node_grows_to_three, a_change_is_changed_again,
                   a_server_returns_with_the_old_replication, replicas_move_to_the_disk_type])
checks.done()
