#!/usr/bin/env python3
"""Measures writes with two replicas against SeaweedFS, and the cost of comparing, repairing and backfilling.  It needs 4 GB of disk."""
import argparse
import contextlib
import os
import re
import signal
import statistics
import subprocess
import sys
import time
import types

import clients
import report
from masters import ratio_row, spread
from report import Row
from servers import ROOT, Running
from kit.client import Client, metric
from kit.cluster import ReplicaCluster
from kit.legacy_volumes import COOKIE, plant
from kit.node import Master
from kit.process import Process
from kit.system import free_port, temp_dir, weed_binary
from kit.wait import wait_for

MB = 1 << 20
BACKFILL_MBPS = 50


class Pair(Running):
    """A master and two volume servers of one program, with its defaults."""

    def __init__(self, kind):
        super().__init__(kind, None, '')
        program = DFS if kind == 'dfs' else weed_binary()
        self.directory = temp_dir()
        more = ['-peers=none', '-telemetry=false'] if kind != 'dfs' else []
        self.master = Master(program, self.directory, ['-volumeSizeLimitMB=2048', '-defaultReplication=001', *more])
        self.servers = [Process([program, 'volume', '-dir', temp_dir(), '-ip=127.0.0.1', '-ip.bind=127.0.0.1', '-max=30',
                                     f'-port={free_port()}', f'-port.grpc={free_port()}', f'-master={self.master.full}'],
                                    self.directory, name) for name in 'ab']
        wait_for('an id', lambda: len(self.master.nodes()) == 2 and 'fid' in self.master.assign('collection=benchmark'))
        self.write(1024, 1000)

    def pids(self):
        return [p.pid for p in (self.master, *self.servers)]

    def write(self, size, n, connections=16):
        os.sync()  # what the one before has left unflushed
        setup = types.SimpleNamespace(dfs=DFS, data=self.directory, master=self.master.master)
        result = clients.dfs_benchmark(setup, self, 'write', size, n, connections)
        if result['failed']:
            raise RuntimeError(result['error'])
        return result

    def system_calls(self, n=1000):
        """Of both volume servers for one write.  Waiting and waking are left out: their number goes by timing."""
        table = os.path.join(self.directory, 'calls')
        with subprocess.Popen(['strace', '-f', '-c', '-U', 'calls,name', '-e', 'trace=!futex,epoll_wait,epoll_pwait2,poll', '-o', table,
                               *(f'-p{p.pid}' for p in self.servers)], stderr=subprocess.PIPE) as strace:
            for _ in self.servers:
                strace.stderr.readline()
            self.write(1024, n, 1)
            strace.send_signal(signal.SIGINT)
            strace.communicate()
        with open(table) as f:
            return int(re.search(r'(\d+) total', f.read())[1]) / n

    def close(self):
        for p in (*self.servers, self.master):
            p.kill()


def in_turns(pairs, rounds, size, n):
    """For each pair {figure: its values}."""
    results = {pair: [] for pair in pairs}
    for i in range(rounds):
        for pair in pairs[::-1] if i % 2 else pairs:
            results[pair].append(pair.write(size, n))
    return [{what: [r[what] for r in results[pair]] for what in ('requests_per_s', 'server_us')} for pair in pairs]


def write_rows():
    with contextlib.ExitStack() as stack:
        pairs = [stack.enter_context(contextlib.closing(Pair(kind))) for kind in ('dfs', 'weed', 'weed-fsync')]
        yield Row('system calls per 1 KB write on both volume servers, without waiting and waking', None, pairs[0].system_calls(), digits=1)
        for name, size, n, rate, cpu in ('1 KB', 1024, 5000, 5, 0.12), ('1 MB', 10**6, 300, None, 0.2):
            ours, *others = in_turns(pairs, 3, size, n)
            for pair, theirs in zip(pairs[1:], others):
                rates = ours['requests_per_s'], theirs['requests_per_s']
                yield Row(f'{name} writes, dfs : {report.NAMES[pair.kind]}', rate if pair.kind == 'weed' else None,
                          statistics.median(x / y for x, y in zip(*rates)), False, detail=' : '.join(spread(x, '/s', 0) for x in rates))
            yield ratio_row(f'CPU per {name} write, dfs : SeaweedFS', cpu, ours['server_us'], others[0]['server_us'])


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
PARTS = write_rows, hanging_peer_rows, thousand_volumes_rows, missed_deletes_rows, one_needle_rows, fill_rows, rolling_rows
rows = [row for part in PARTS if o.only in part.__name__ for row in part()]
report.publish(o.results, 'Replication and repair', 'Writes use replication 001 and come from `dfs benchmark` with 16 connections, in three '
               'alternating rounds. Both replicas are on one disk, and CPU time includes the master and both volume servers. A backfill is '
               'measured three times and the other repairs once, with the volumes in the page cache.', report.table_of(rows))
