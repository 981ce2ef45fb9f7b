#!/usr/bin/env python3
"""Measures the cost of comparing, repairing and backfilling.  It needs 4 GB of disk."""
import argparse
import os
import re
import statistics
import subprocess
import sys
import time

import report
from masters import ratio_row
from report import Row
from servers import ROOT, Running
from kit.client import Client, metric
from kit.cluster import ReplicaCluster
from kit.legacy_volumes import COOKIE, plant

MB = 1 << 20
BACKFILL_MBPS = 50


def store(*options, servers=2, delay='1h'):
    return ReplicaCluster(DFS, servers=servers, master_options=[f'-repairDelay={delay}', '-volumeSizeLimitMB=1000'],
                 server_options=['-scrubDays=0', '-max=2000', *options])


def agreed(s, volumes):
    s.wait('agreed cuts', lambda: all(sum(x['AgreedNs'] != '0' for x in v.sets().values()) == volumes for v in s.volume_nodes[:2]))


def counted(s, what):
    return sum(metric(v.volume, f'dfs_volume_mend_{what}_total') for v in s.servers())


def members(s, count):
    s.wait(f'{count} members', lambda: time.sleep(0.1) or all(len(x['Full']) == count for x in s.sets().values()))


def seconds_to_return(s, server):
    server.start()
    members(s, 2)
    return time.monotonic() - server.started


def logged_s(s, pattern):
    return int(s.wait(pattern, lambda: re.search(pattern + r'.* in (\d+) ms', ''.join(v.log_text() for v in s.servers())))[1]) / 1000


def fid_of(key):
    return f'1,{key:06x}{COOKIE:08x}'


def hanging_peer_rows():
    with store(servers=3) as s:
        plant(s.volume_nodes, 1, 10, 100)
        s.up().converge().volume_nodes[1].freeze()
        began = time.monotonic()
        status = s.volume_nodes[0].write(fid_of(11), b'x')
        yield Row('time until a write fails when the peer replica hangs', 1, time.monotonic() - began, unit=' s', detail=f'status {status}')
        failed = sum(server.write(fid, b'x', 2) != 201 for fid, server in (s.assign() for _ in range(100)))
        yield Row('failed writes among the next 100 assigns', 0, failed, digits=0)


def thousand_volumes_rows():
    with store() as s:
        for volume_id in range(1, 1001):
            plant(s.volume_nodes, volume_id, 10, 100)
        server = s.volume_nodes[1]

        def memory_mb():
            return Running('dfs', server, '').rss_mb('RssAnon')
        agreed(s.up(), 1000)
        server.end()
        members(s, 1)
        yield Row('time for a restarted server with 1,000 unchanged volumes to be in sync', 5, seconds_to_return(s, server), unit=' s')
        yield Row('records transferred for that', 0, counted(s, 'versions'), digits=0)
        yield Row('memory (anonymous RSS) of that server', None, memory_mb(), unit=' MiB', digits=1)


def missed_deletes_rows():
    with store('-durability=none') as s:
        plant(s.volume_nodes, 1, 200000, 100)
        agreed(s.up(), 1)
        s.volume_nodes[1].end()
        members(s, 1)
        client = Client(s.volume_nodes[0].volume)
        deleted = sum(client('DELETE', '/' + fid_of(key))[0] == 202 for key in range(1, 200001, 20))
        before = counted(s, 'read_bytes')
        yield Row(f'time for a restarted server to catch up on {deleted:,} deletes', 10, seconds_to_return(s, s.volume_nodes[1]), unit=' s')
        yield Row('bytes read per byte of their tombstones, apart from reading the deleted records', 3,
                  (counted(s, 'read_bytes') - before) / (deleted * 32))


def one_needle_rows():
    with store() as s:
        record_bytes = plant(s.volume_nodes, 1, 10**7, 6)
        with open(s.volume_nodes[0].dats()[1], 'r+b') as dat:
            dat.seek(8 + 5 * 10**6 * record_bytes - 2)  # the last byte of a time
            dat.write(b'\xff')
        os.sync()
        yield Row('time to find and repair one differing file among 10 million', 1, logged_s(s.up(), 'differed from the replica'), unit=' s')
        yield Row('data transferred for that', 4, counted(s, 'sent_bytes') / MB, unit=' MB', detail=f"{counted(s, 'versions'):.0f} record")


def one_backfill(size):
    """The part of the allowed rate that it reached; a client's p99 meanwhile, and at rest."""
    with store(f'-backgroundMBps={BACKFILL_MBPS}', servers=3, delay='1s') as s:
        count = 6 * BACKFILL_MBPS * MB // size
        total = count * plant(s.volume_nodes, 1, count, size)
        os.sync()
        agreed(s.up(), 1)
        source, gone, target = s.volume_nodes
        at_rest = client_p99_ms(s, source)
        gone.end()
        s.wait('the backfill to begin', lambda: 1 in target.dats())
        meanwhile = client_p99_ms(s, source)
        return total / logged_s(s, 'was backfilled from') / (BACKFILL_MBPS * MB), meanwhile, at_rest


def fill_rows():
    for name, size in ('1 KB', 1024), ('200 KB', 200000):
        parts, meanwhile, at_rest = zip(*(one_backfill(size) for _ in range(3)))
        yield Row(f'backfill of {name} files, rate : the limit of {BACKFILL_MBPS} MiB/s', 0.8, statistics.median(parts), False)
        for what, a, b in zip(('reads', 'writes'), zip(*meanwhile), zip(*at_rest)):
            yield ratio_row(f'p99 latency of {what} in that volume, during the backfill : idle', 2, a, b, 'ms')


def client_p99_ms(s, server, seconds=4):
    """Of reads and of writes of 1 KB, in turns."""
    client, path, times, end = Client(server.volume), '/' + fid_of(0xffffff), {'PUT': [], 'GET': []}, time.monotonic() + seconds
    s.wait('a write', lambda: client('PUT', path, b'first')[0] == 201)
    while time.monotonic() < end:
        for method, taken in times.items():
            body, began = os.urandom(1024) if method == 'PUT' else None, time.monotonic()
            if (status := client(method, path, body)[0]) >= 300:
                raise RuntimeError(f'{method}: {status}')
            taken.append(1000 * (time.monotonic() - began))
    return [statistics.quantiles(times[method], n=100)[-1] for method in ('GET', 'PUT')]


def rolling_rows():
    said = subprocess.run([sys.executable, f'{ROOT}/tests/replication/test_rolling_restart.py', '--dfs', DFS],
                          capture_output=True, text=True).stdout
    failed, of, again = re.search(r'(\d+) of (\d+) requests fail after one retry; (\d+) needed it', said).groups()
    yield Row('requests that fail after one retry during a rolling restart', 0, int(failed), digits=0,
              detail=f'of {int(of):,}; {again} needed the retry')


a = argparse.ArgumentParser(description=__doc__)
a.add_argument('--build', default=os.path.join(ROOT, 'build/release'), type=os.path.abspath)
a.add_argument('--only', default='', help='the parts with this word in their names')
a.add_argument('--results', default='')
o = a.parse_args()
DFS = os.path.join(o.build, 'dfs')
PARTS = hanging_peer_rows, thousand_volumes_rows, missed_deletes_rows, one_needle_rows, fill_rows, rolling_rows
rows = [row for part in PARTS if o.only in part.__name__ for row in part()]
report.publish(o.results, 'Replication and repair', 'Volumes use replication 001, and both replicas are on one disk. A backfill is '
               'measured three times and the other repairs once, with the volumes in the page cache.', report.table_of(rows))
