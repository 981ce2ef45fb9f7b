#!/usr/bin/env python3
"""Writes and reads use all servers and disks, in proportion to their room.  The checks count each server's bytes.
sim: yes"""
import concurrent.futures
import os
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import nbd, simulation
from kit.checks import Checks, arguments, run_cases
from kit.client import metric
from kit.s3.servers import S3Gateway
from kit.sites import Sites
from kit.system import temp_dir

o = arguments(__doc__)
checks = Checks()
if not simulation.ACTIVE:
    checks.skip_all('only the simulation limits the rate of links')
MIB = os.urandom(1 << 20)
BY_DEMAND = ['-growth.copy1=0', '-growth.copy3=0', '-volumeSizeLimitMB=256']


def add_servers(s, slots_of_each):
    """The room of a server is that of its slots."""
    for slots in slots_of_each:
        node = s.add_in('a')
        node.slots = slots
        node.options = [*node.options, f'-max={slots}']
    return s


def cluster(slots):
    return add_servers(Sites(o.dfs, '', '002', master_options=BY_DEMAND), slots)


def stored(node):
    return sum(path.stat().st_size for path in node.dats().values())


def served(node):
    return metric(node.volume, 'SeaweedFS_volumeServer_bytes_out_total')


def forwarded(node):
    labels = {'operation': 'write', 'result': 'success'}
    return metric(node.volume, 'SeaweedFS_volumeServer_replication_operations_total', labels)


def during(s, counter, action):
    before = [counter(node) for node in s.volume_nodes]
    action()
    return [counter(node) - x for node, x in zip(s.volume_nodes, before)]


def check_shares(c, s, what, counts, least=0.5, most=1.5):
    slots = sum(node.slots for node in s.volume_nodes)
    shares = [round(x / sum(counts) * slots / node.slots, 2) for node, x in zip(s.volume_nodes, counts)]
    print(f'# {what}: {shares}')
    c.ok(f'{what}: each server has {least} to {most} of its share', least <= min(shares) and max(shares) <= most)


def make_busy(s, replication='002'):
    for _ in range(30):
        s.assign(replication, 'count=100')
        time.sleep(0.1)


def write_blobs(s, count, size=4096):
    for _ in range(count):
        s.put(MIB[:size], '002')
        time.sleep(0.01)


def s3_client(s):
    s3 = s.gateway(S3Gateway, 'a').up().client()
    s3.create_bucket('films')
    return s3


def write_objects(s3, count):
    for n in range(count):
        s3.put('films', str(n), MIB).must()


def open_disk(s):
    nbd.Disks(o.dfs, s.masters).create('vm', '256m')
    return s.gateway(nbd.Gateway, 'a', '-whiteList=10.92.2.0/24,127.0.0.1').start().connect('vm')


def write_disk(disk, offsets_mib):
    for at in offsets_mib:
        disk.write(at << 20, MIB)


def servers_take_turns_as_the_primary_of_blobs(c):
    with cluster([24] * 3).up() as s:
        write_blobs(s, 3)
        counts = during(s, forwarded, lambda: write_blobs(s, 300))
        c.ok('each server sends 99 to 101 of 300 blobs to two peers', 198 <= min(counts) <= max(counts) <= 202, counts)
        first_of_three = [s.assign('002')[1] for _ in range(150)][::3]
        c.equal('a client that makes every third assign gets all servers', len(set(first_of_three)), 3)


def three_servers_grow_to_five(c):
    with cluster([24] * 3).up() as s:
        s3 = s3_client(s)
        make_busy(s)
        write_objects(s3, 1)
        counts = during(s, forwarded, lambda: write_objects(s3, 12))
        c.ok('each of three servers forwards a third of a stream', min(counts) >= 2 * 3, counts)
        add_servers(s, [24, 16]).up()
        make_busy(s)
        check_shares(c, s, 'blobs', during(s, stored, lambda: write_blobs(s, 150)), 0.75, 1.25)
        write_objects(s3, 1)
        time.sleep(2)
        check_shares(c, s, 'a running stream', during(s, stored, lambda: write_objects(s3, 12)))
        node = s.volume_nodes[3]
        for name in node.volume, node.host:
            named = {s.assign('002', f'preferredNode={name}')[1] for _ in range(5)}
            c.equal(f'preferredNode={name}', named, {node})
        hints = 'preferredNode=nobody&stripePlan=true&stripe=x,,99999999999,' + ','.join(map(str, range(40)))
        c.ok('wrong hints are ignored', 'fid' in s[0].assign(hints))


def one_stream_uses_twelve_servers(c):
    with cluster([24] * 8 + [16] * 4).up() as s:
        disk = open_disk(s)
        write_disk(disk, range(8))
        time.sleep(3)
        check_shares(c, s, 'a virtual disk', during(s, stored, lambda: write_disk(disk, range(8, 20))))
        s3 = s3_client(s)
        counts = during(s, stored, lambda: s3.put('films', 'large', MIB * 32).must())
        c.equal('servers without a part of the first large object', sum(x < len(MIB) for x in counts), 0)


def unequal_disks_of_a_server_all_take_writes(c):
    with cluster(['16,9,9']) as s:
        node = s.volume_nodes[0]
        node.use_disks({temp_dir(): 'hdd' for _ in range(3)})
        s.up()
        make_busy(s, '000')
        c.equal('disks with a volume', len({path.parent for path in node.dats().values()}), 3)


def reads_avoid_a_busy_replica(c):
    def read(_):
        with s.extras[0].client() as reader:
            assert reader.get('films', 'small').body == data

    with cluster([24] * 3).up() as s, concurrent.futures.ThreadPoolExecutor(6) as pool:
        data = MIB[:100000]
        s3_client(s).put('films', 'small', data).must()
        for node, mbit in zip(s.volume_nodes, (2, 40, 40)):
            simulation.limit_link(node.host, s.extras[0].host, mbit)
        counts = during(s, served, lambda: list(pool.map(read, range(60))))
        c.ok('it serves less than a sixth', counts[0] < sum(counts) / 6, counts)


def a_slow_server_is_avoided_until_it_recovers(c):
    def named():
        lines = s.tool('a', 'status')[1].splitlines()
        return [node for node in s.volume_nodes if any(node.volume in x and 'slower' in x for x in lines)]

    def write_for(seconds):
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            write_blobs(s, 1, 128 << 10)
            time.sleep(0.3)

    with cluster([24] * 5).up() as s:
        slow = s.volume_nodes[4]
        make_busy(s)
        s.network.limit(s.volume_nodes, 2)
        write_for(15)
        c.equal('nobody is named while all links are slow', named(), [])
        s.network.heal()
        for peer in s.volume_nodes[:4]:
            s.network.limit([slow, peer], 2)
        write_for(20)
        c.equal('the status names the one slow server', named(), [slow])
        make_busy(s)  # a light load gets no volume for a server whose only ones include the slow one
        counts = during(s, stored, lambda: write_blobs(s, 20))
        c.equal('only the others get writes', [x > 0 for x in counts], [True] * 4 + [False])
        s.network.heal()
        time.sleep(60)
        c.ok('it gets writes again after a minute', during(s, stored, lambda: write_for(5))[4] > 0)
        c.ok('the finding ends', s.wait('the status', lambda: write_for(2) or not named(), 30))


run_cases(checks, [servers_take_turns_as_the_primary_of_blobs, three_servers_grow_to_five, one_stream_uses_twelve_servers,
                   unequal_disks_of_a_server_all_take_writes, reads_avoid_a_busy_replica,
                   a_slow_server_is_avoided_until_it_recovers])
checks.done()
