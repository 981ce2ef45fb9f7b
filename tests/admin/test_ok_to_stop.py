#!/usr/bin/env python3
"""`dfs ok-to-stop` names each obstacle to a stop, a drain gives the same answer, and a planned stop suspends one repair and
counts when another stop is judged.
sim: yes"""
import concurrent.futures
import json
import os
import random
import socket
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import pace
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.client import ask
from kit.dat import volume_of
from kit.erasure.cluster import CodedCluster
from kit.nbd import Disks, Gateway
from kit.placement import MixedDisks
from kit.s3.servers import S3Cluster, S3Gateway
from kit.system import run

MAJORITY = ['-minReplicas=majority']


def dfs(s, *words):
    return run([o.dfs, *words, '-master=' + s.masters])


def obstacles(s, *words):
    """None if the leader gives no answer.  The exit status must agree with the answer."""
    status, said = dfs(s, 'ok-to-stop', '-json', *words)
    if '"OkToStop"' not in said:
        return None
    doc = json.loads(said[said.index('{'):])
    assert status == (not doc['OkToStop']) == bool(doc['Obstacles']), said
    return set(doc['Obstacles'])


def becomes(s, wanted, *words):
    s.wait(f'the obstacles {wanted} for {words}', lambda: obstacles(s, *words) == wanted,
           explain=lambda: dfs(s, 'ok-to-stop', *words)[1])


def replicas_and_racks(c):
    with CodedCluster(o.dfs, 1, ['a', 'a', 'b', 'c'], ['-defaultReplication=020', *MAJORITY]).up().requires('majority') as s:
        a1, a2, b, last = s.volume_nodes
        fid = s.put(b'x', '020', f'dataNode={a1.volume}')
        becomes(s.converge(), set(), '-rack=a')
        c.equal('a node by its address, and by its host', [obstacles(s, b.volume), obstacles(s, b.host)], [set(), set()])
        c.equal('two racks', obstacles(s, '-rack=a', b.volume), {'replicas', 'writes'})
        c.equal('two replicas, while new volumes still fit', obstacles(s, a1.volume, b.volume), {'replicas'})
        c.equal('the only master', obstacles(s, s[0].master), {'masters'})
        b.kill()
        c.equal('at once after another has failed', obstacles(s, last.volume), {'replicas', 'writes'})
        c.equal('one that is down already', obstacles(s, b.volume), set())
        s.overwrite(fid, b'y')
        b.start()
        becomes(s, set(), last.volume)
        last.kill()
        c.equal('the answer waited until the other had caught up', b.read(fid), b'y')
        last.start()
        s.put(b'x', '000', f'collection=single&dataNode={a2.volume}')
        c.equal('a replica that has just been written', obstacles(s.converge(), a2.volume), {'replicas'})
        for words, wanted in ((['127.0.0.11:1'], 1), (['typo'], 1), (['-rack=typo'], 1), ([], 2), ([''], 2),
                              ([b.volume, '-for=25h'], 2), ([b.volume, '-for=1h', '-cancel'], 2)):
            c.equal(f'the exit status for {words}', dfs(s, 'ok-to-stop', *words)[0], wanted)
        for query in ('', f'nodes={b.volume}&seconds=86401', 'nodes=' + 'x' * 2000, 'nodes=%ff%0a,,'):
            c.ok(f'the request {query[:40]!r}', ask(s[0].master, '/node/ok-to-stop?' + query, 'POST')[0] in (400, 404))


def two_replicas_are_no_obstacle_while_new_volumes_fit(c):
    with CodedCluster(o.dfs, 1, 3, ['-defaultReplication=001']).up() as s:
        holder, peer = s.full(volume_of(s.put(b'x', '001')))
        becomes(s.converge(), set(), holder.volume)
        c.ok('but overwrites are mentioned', 'no overwrites' in dfs(s, 'ok-to-stop', holder.volume)[1])
        next(v for v in s.volume_nodes if v not in (holder, peer)).kill()
        becomes(s, {'writes'}, holder.volume)


def disk_types(c):
    with MixedDisks.of(o.dfs, 'hdd hdd hdd+ssd hdd+ssd').up() as s, S3Gateway(o.dfs, s.masters, ['-partitions=1']).up():
        plain, _, fast, _ = s.volume_nodes

        def said(*words):
            return dfs(s, *words, fast.volume)[1]
        s.must('s3', 'bucket', 'photos')
        becomes(s.converge(), set(), fast.volume)
        c.ok('a drain that stops nothing', 'Warning' not in said('volume', 'drain', '-dryRun'))
        s.set_policy('s3@fast', '-disk=ssd')
        c.equal('a tenant that has not written yet', [obstacles(s, v.volume) for v in (plain, fast)], [set(), {'writes'}])
        c.ok('it is named', all(x in said('ok-to-stop') for x in ("'s3@fast'", "'ssd'", 'Waiting does not help')), said('ok-to-stop'))
        c.ok('also by a drain', "'s3@fast'" in said('volume', 'drain', '-dryRun'), said('volume', 'drain', '-dryRun'))
        c.equal("and by that of the server's SSD", ["'s3@fast'" in s.must('disk', 'drain', '-dryRun', fast.volume, x) for x in fast.disks],
                [False, True])
        s.set_policy('s3@fast', '-disk=none')
        s.must('collection', 'set', 'dfs-log', '-disk=ssd')
        c.ok('journals stop every tenant', 'all buckets' in said('ok-to-stop'), said('ok-to-stop'))
        s.set_policy('dfs-log', '-disk=none')
        s.put(b'x', '001', 'collection=blobs&disk=ssd')
        s[0].restart()
        becomes(s.converge(), {'writes'}, fast.volume)


def a_cold_type_counts_while_the_hot_one_is_full(c):
    with MixedDisks.of(o.dfs, 'hdd hdd ssd ssd ssd', server_options=['-max=4']).up() as s:
        cold = s.volume_nodes[0]
        s.set_policy('tiered', '-disk=ssd', '-coldDisk=hdd', '-coldAfter=30d')
        becomes(s.converge(), set(), cold.volume)
        while ask(s[0].master, '/vol/grow?collection=other&disk=ssd&count=1')[0] == 200:
            pass
        s.put(b'x', '001', 'collection=tiered')
        c.equal('a server of the cold type', obstacles(s.converge(), cold.volume), {'writes'})
        cold.end()
        s.wait('the failure of assigns', lambda: ask(s[0].master, '/dir/assign?collection=tiered')[0] != 200)


def a_cold_type_counts_while_the_hot_one_is_short(c):
    with MixedDisks.of(o.dfs, 'hdd hdd ssd ssd', server_options=['-max=20']).up() as s:
        s.set_policy('tiered', '-disk=ssd', '-coldDisk=hdd', '-coldAfter=30d')
        becomes(s.converge(), set(), s.volume_nodes[0].volume)
        c.equal('all slots for blobs but one of each SSD are taken', ask(s[0].master, '/vol/grow?collection=other&disk=ssd&count=15')[0], 200)
        c.equal('a server of the cold type', obstacles(s.converge(), s.volume_nodes[0].volume), {'writes'})


def shards(c):
    with CodedCluster(o.dfs, 1, 5, ['-repairDelay=2s', '-minReplicas=1']).up() as s:
        s.coded_volume(random.Random(seed_of('shards')), '2+1')
        first, second, _ = holders = [x.server for x in s.shards()]
        becomes(s.converge(), set(), first.volume)
        c.ok('two of three holders', 'shards' in obstacles(s, first.volume, second.volume))
        becomes(s, set(), first.volume, '-for=20s')
        c.ok('a second holder, while the first is planned', 'shards' in obstacles(s, second.volume))
        first.kill()
        c.ok('a second holder', 'shards' in obstacles(s, second.volume))
        c.ok('the shard is not rebuilt', s.holds(lambda: {x.server for x in s.shards()} <= set(holders), 12))
        s.wait('its rebuild after the planned time', lambda: {x.server for x in s.shards()} - set(holders))


def processes_with_masters_and_gateways(c):
    with S3Cluster(o.dfs, ['-master.minReplicas=majority']).up().requires('majority') as s:
        with s[0].client() as s3:
            s3.create_bucket('photos')
        for node in s.nodes:
            becomes(s, set(), node.volume)
        both = obstacles(s, s[0].volume, s[1].master)
        c.equal('either address means the process', both, {'replicas', 'journals', 'writes', 'masters'})
        c.ok('the host has all gateways', 'gateways' in obstacles(s, s[0].host))
        down, other = s.followers()
        down.kill()
        c.ok('at once after a master has failed', 'masters' in obstacles(s, other.volume))


def separate_gateways(c):
    with CodedCluster(o.dfs, 1, 3, ['-defaultReplication=002', *MAJORITY]).up().requires('majority') as s:
        first, second, third = s.volume_nodes
        with S3Gateway(o.dfs, s.masters, ['-partitions=1'], host=first.host).up():
            becomes(s, {'gateways'}, first.host)
            becomes(s, set(), first.volume)
            with S3Gateway(o.dfs, s.masters, host=second.host).up():
                becomes(s, set(), first.host)
        Disks(o.dfs, s.masters).create('vm')
        with Gateway(o.dfs, s.masters).start() as gateway:
            machine = socket.gethostname()
            with gateway.attach('vm') as disk:
                disk.write(0, bytes(4096))
                becomes(s, {'gateways'}, machine)
                c.ok('the disk is named', "'vm'" in dfs(s, 'ok-to-stop', machine)[1])
                c.equal('the gateway by its address', obstacles(s, '{}:{}'.format(*gateway.address)), {'gateways'})
                becomes(s, set(), third.host)


def a_drain_gives_the_same_answer(c):
    with S3Cluster(o.dfs, ['-master.defaultReplication=000']).up() as s:
        def drain(node):
            s.wait('the drain', lambda: dfs(s, 'volume', 'drain', node.volume)[0] == 0)
            return json.loads(dfs(s, 'volume', 'drain', '-json', node.volume)[1])
        first, second = s.followers()
        s.wait('their first reports', lambda: all('unknown' not in obstacles(s, node.volume) for node in (first, second)))
        doc = drain(first)
        c.ok('the first may stop, and its master is named', doc['OkToStop'] and 'dfs node rm' in doc['Story'][-1], doc)
        first.end()
        doc = drain(second)
        c.equal('the second may not', (doc['OkToStop'], doc['Obstacles'], obstacles(s, second.volume)),
                (False, ['masters'], {'masters'}))
        c.ok('nor does any text say so', 'may be stopped' not in str(doc['Story']) + dfs(s, 'status')[1], doc)


def a_planned_stop_suspends_one_repair(c):
    """It counts the replicas of two volumes, which `auto` would raise."""
    with CodedCluster(o.dfs, 3, 6, ['-repairDelay=2s', '-defaultReplication=000']).up() as s:
        planned, failing, *spare = s.volume_nodes
        for v in [failing, *spare[1:]]:
            v.end()
        waiting = volume_of(s.put(b'x', '001', f'collection=a&dataNode={planned.volume}'))
        s.start().converge()
        s.wait('a stop that is planned', lambda: 'suspended until' in dfs(s, 'ok-to-stop', planned.volume, '-for=1m')[1])
        until = time.monotonic() + 60
        c.ok('the status has a note', f'A stop of {planned.volume} is planned' in dfs(s, 'status')[1])
        planned.end()
        other = volume_of(s.put(b'x', '001', f'collection=b&dataNode={failing.volume}'))
        failing.kill()
        s.wait("the other server's repair", lambda: len(set(s.full(other)) - {failing}) == 2)
        s.leader().restart()

        def holders():
            return [v for v in spare if waiting in v.dats()]
        c.ok('a new leader waits too', s.holds(lambda: len(holders()) == 1, until - time.monotonic() - 3))
        s.wait('the repair after that time', lambda: len(holders()) == 2, 20)
        s.wait('the end of the note', lambda: 'is planned' not in dfs(s, 'status')[1])

        victim = holders()[0]
        becomes(s.converge(), set(), victim.volume, '-for=1h')
        victim.end()
        c.ok('a second stop', s.holds(lambda: len(holders()) == 2, 6))
        c.equal('is cancelled', dfs(s, 'ok-to-stop', victim.volume, '-cancel')[0], 0)
        s.wait('its repair', lambda: len(holders()) == 3, 20)
        c.equal('a stop that is not permitted', dfs(s, 'ok-to-stop', '-rack=r1', '-for=1h')[0], 1)
        c.ok('is not planned', 'is planned' not in dfs(s, 'status')[1])


def a_planned_stop_counts_until_the_node_has_been_back(c):
    with S3Cluster(o.dfs, ['-master.minReplicas=majority']).up().requires('majority') as s:
        with s[0].client() as s3:
            s3.create_bucket('photos')
        first, second, third = s.leader(), *s.followers()
        becomes(s.converge(), set(), first.volume, '-for=1h')
        c.equal('another node', obstacles(s, second.volume), {'replicas', 'journals', 'writes', 'masters'})
        c.ok('the plan is named', f'{first.volume} counts as stopped' in dfs(s, 'ok-to-stop', second.volume)[1])
        c.equal('the same node', obstacles(s, first.volume), set())
        s.command('transfer', third.master)
        s.wait('another leader', lambda: s.leader() is not first)
        becomes(s.converge(), {'replicas', 'journals', 'writes', 'masters'}, second.volume)
        first.restart()
        becomes(s, set(), second.volume)
        c.ok('while its repair stays suspended', 'is planned' in dfs(s, 'status')[1])
        leader = s.leader().master
        for _ in range(5):
            with concurrent.futures.ThreadPoolExecutor() as pool:
                answers = list(pool.map(lambda n: ask(leader, f'/node/ok-to-stop?nodes={n.volume}&seconds=600', 'POST'), s.nodes))
            granted = [n for n, a in zip(s.nodes, answers) if a[0] == 200 and json.loads(a[2])['OkToStop']]
            c.equal('stops that are granted at the same time', len(granted), 1)
            dfs(s, 'ok-to-stop', '-cancel', *(n.volume for n in granted))


def planned_stops_of_separate_daemons_count(c):
    with CodedCluster(o.dfs, 3, 5, ['-defaultReplication=002', *MAJORITY]).up().requires('majority') as s:
        first, second = s.followers()
        becomes(s, set(), first.master, '-for=1h')
        c.equal('a second master', obstacles(s, second.master), {'masters'})
        first.restart()
        becomes(s, set(), second.master, '-for=1h')
        dfs(s, 'ok-to-stop', second.master, '-cancel')
        c.equal('after a cancellation', obstacles(s, first.master), set())
        one, other, *_ = s.volume_nodes
        with S3Gateway(o.dfs, s.masters, ['-partitions=1'], host=one.host).up(), S3Gateway(o.dfs, s.masters, host=other.host).up():
            becomes(s.converge(), set(), one.host, '-for=1h')
            c.ok("the other gateway's host", 'gateways' in obstacles(s, other.host))


o = arguments(__doc__)
checks = Checks()
pace.economize()
run_cases(checks, [replicas_and_racks, two_replicas_are_no_obstacle_while_new_volumes_fit, disk_types,
                   a_cold_type_counts_while_the_hot_one_is_full, a_cold_type_counts_while_the_hot_one_is_short, shards,
                   processes_with_masters_and_gateways, separate_gateways,
                   a_drain_gives_the_same_answer, a_planned_stop_suspends_one_repair, a_planned_stop_counts_until_the_node_has_been_back,
                   planned_stops_of_separate_daemons_count])
checks.done()
