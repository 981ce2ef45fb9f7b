#!/usr/bin/env python3
"""Uploads, disks, repair and the mirror keep a long link busy, send nothing twice, and do not fail on a slow link.

The transfers are short, so the round trips of their start lower the rates.  With two chunks, one step and one range at a time, a PUT,
a backfill and the mirror have about 1.2, 0.5 and 0.35 of the rate of one connection.
tier: slow
sim: yes"""
import concurrent.futures
import os
import re
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import nbd, simulation
from kit.checks import Checks, arguments, run_cases
from kit.dat import volume_of
from kit.s3.servers import S3Gateway
from kit.sites import Sites
from kit.system import run, temp_dir

o = arguments(__doc__)
checks = Checks()
MIB, ROUND_TRIP_MS = 1 << 20, 30
SCRIPT_HOST = '10.92.2.1'
DATA = os.urandom(9 * MIB)


def two_sites(replication):
    return Sites(o.dfs, 'a b', replication, master_options=['-volumeSizeLimitMB=256'])


def lengthen(x, y):
    simulation.impair_link(x, y, 0, ROUND_TRIP_MS // 2)
    simulation.impair_link(y, x, 0, ROUND_TRIP_MS // 2)


def separate_servers(s):
    lengthen(*(node.host for node in s.volume_nodes))


def check_transfer(c, s, what, payload_bytes, share, action):
    """The action returns its seconds."""
    seconds = []
    crossings = s.crossings(payload_bytes, lambda: seconds.append(action()))
    found = payload_bytes / seconds[0] / connection_bytes_per_s
    print(f'# {what}: {found:.3f} of one connection')
    c.ok(f'{what} has {share:.2} of the rate of one connection', found >= share, found)
    c.ok(f'{what} sends each byte once', 1 <= crossings <= 1.05, crossings)


def timed(action):
    def seconds():
        began = time.monotonic()
        action()
        return time.monotonic() - began
    return seconds


def store(s, sizes):
    return s.put_together([DATA[n:n + size] for n, size in enumerate(sizes)], '000', 'collection=one&dataCenter=a')


def rate_of_one_connection():
    """That of a plain download.  The simulation limits each connection by its buffers, so several can exceed it."""
    with two_sites('000').up() as s:
        data, server = DATA * 4, s.volume_nodes[0]
        fid = s.put(data, '000', 'dataCenter=a')
        lengthen(SCRIPT_HOST, server.host)
        began = time.monotonic()
        assert server.read(fid) == data
        return len(data) / (time.monotonic() - began)


def backfill(s):
    status, output = s.tool('a', 'collection', 'set', 'one', '-replication=100')
    assert status == 0, output
    return int(re.search(r'versions in (\d+) ms', s.volume_nodes[1].log_text())[1]) / 1000


def check_replicas(c, s, fid):
    c.equal('there are two equal replicas', (len(s.full(volume_of(fid))), s.differences(volume_of(fid))), (2, {}))


def an_upload(c):
    with two_sites('100').up() as s:
        gateway, body = s.gateway(S3Gateway, 'a').up(), DATA * 12
        s3 = gateway.client()
        s3.create_bucket('photos')
        s3.put('photos', 'first', DATA[:MIB]).must()
        separate_servers(s)
        check_transfer(c, s, 'a PUT', len(body), 1.5, timed(lambda: s3.put('photos', 'far', body).must()))
        c.ok('it is read back', s3.get('photos', 'far').body == body)
        s.network.limit(s.volume_nodes, 20)
        check_transfer(c, s, 'a PUT at 20 Mbit/s', 3 * len(DATA), 0.01, timed(lambda: s3.put('photos', 'slow', DATA * 3).must()))


def a_disk(c):
    with two_sites('100').up() as s:
        nbd.Disks(o.dfs, s.masters).create('vm', '64m')
        disk = s.gateway(nbd.Gateway, 'a', '-whiteList=10.92.2.0/24,127.0.0.1').start().connect('vm')
        disk.write(0, DATA[:MIB])
        separate_servers(s)
        check_transfer(c, s, 'a disk', 32 * MIB, 0.8, timed(lambda: disk.write_many(0, DATA[:MIB], 32)))


def a_backfill(c):
    with two_sites('000').up() as s:
        sizes = [MIB] * 40 + [100000] * 100 + [4 * MIB] * 16 + [8 * MIB]
        fids = store(s, sizes)
        separate_servers(s)
        check_transfer(c, s, 'a backfill', sum(sizes), 0.7, lambda: backfill(s))
        check_replicas(c, s, fids[0])


def a_backfill_from_a_source_that_sends_less_than_is_asked(c):
    with two_sites('000') as s:
        s.volume_nodes[0].options.append('-backgroundMBps=10')
        sizes = ([100000] * 30 + [8 * MIB, 1, MIB]) * 2
        fids = store(s.up(), sizes)
        separate_servers(s)
        check_transfer(c, s, 'the backfill', sum(sizes), 0.1, lambda: backfill(s))
        check_replicas(c, s, fids[0])


def a_backfill_of_files_that_change(c):
    with two_sites('000').up() as s, concurrent.futures.ThreadPoolExecutor(1) as pool:
        fids, (source, target) = store(s, [200000] * 20 + [5 * MIB, 1000, 5 * MIB, 1000, 5 * MIB, MIB]), s.volume_nodes
        separate_servers(s)
        s.network.limit(s.volume_nodes, 50)
        before_kib = simulation.control.sim_crossed_kib()
        warnings = target.warnings()
        running = pool.submit(backfill, s)
        s.wait('the first records', lambda: simulation.control.sim_crossed_kib() > before_kib + 200)
        statuses = source.delete(fids[20]), source.write(fids[22], b'smaller'), source.write(fids[25], DATA[:5 * MIB])
        c.equal('the files change while it runs', (statuses, running.done()), ((202, 201, 201), False))
        running.result()
        check_replicas(c, s, fids[0])
        c.equal('it has not failed', target.warnings(), warnings)


def a_mirror_of_a_volume_with_garbage(c):
    def mirror(*options):
        status, output = run([o.dfs, 'backup', directory, '-keep=1d', *options], env={'SIM_HOST': host, 'DFS_MASTER': s.masters})
        assert status == 0, output

    with two_sites('000').up() as s:
        source, host, directory = s.volume_nodes[0], s.new_host('b'), temp_dir()
        for fid in store(s, [MIB, 300000] * 100)[1::2]:
            source.delete(fid)
        lengthen(host, source.host)
        check_transfer(c, s, 'the mirror', 100 * MIB, 0.55, timed(mirror))
        c.ok('a comparison finds nothing more to fetch', s.crossings(MIB, lambda: mirror('-verify')) < 0.1)


def a_mirror_of_many_volumes_on_a_server_with_a_small_budget(c):
    with two_sites('000') as s:
        source = s.volume_nodes[0]
        source.options += ['-backgroundMBps=1', '-max=100']
        s.up()
        for n in range(8):
            for fid in s.put_together([DATA[:2 * MIB - 1000], DATA[:300000]] * 6, '000', f'collection=c{n}&dataCenter=a')[1::2]:
                source.delete(fid)
        began = time.monotonic()
        status, output = run([o.dfs, 'backup', temp_dir(), '-keep=1d'], env={'DFS_MASTER': s.masters}, timeout=300)
        took_s = time.monotonic() - began
        c.ok('96 MiB take little more than 96 s, so no range is repeated', status == 0 and took_s < 100, (took_s, output))


connection_bytes_per_s = rate_of_one_connection()
run_cases(checks, [an_upload, a_disk, a_backfill, a_backfill_from_a_source_that_sends_less_than_is_asked, a_backfill_of_files_that_change,
                   a_mirror_of_a_volume_with_garbage, a_mirror_of_many_volumes_on_a_server_with_a_small_budget])
checks.done()
