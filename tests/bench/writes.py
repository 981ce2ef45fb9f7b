#!/usr/bin/env python3
"""Measures the write path against SeaweedFS and the bare disk, in alternating rounds.  It needs 12 GB of disk.

The exit status says only whether everything could be measured."""
import argparse
import contextlib
import copy
import os
import pathlib
import shutil
import sys
import tempfile
import types

import bench
import block_devices
import clients
import fio
import report
import servers
import write_cost
import writes_report
from bench import KB, MB, STORES
from servers import ROOT, Running
from slow_flush import slow_flush_disk
from slowdisk import Unavailable
from writes_report import CLIENTS, COLLECTIONS, FLUSH_MS, MANY_CLIENTS
from kit.client import get_json
from kit.node import Master
from kit.process import Process
from kit.system import free_port, temp_dir, weed_binary
from kit.wait import wait_for


class Sizes:
    """The length of the runs.  A faster server gets more small files, so that each run takes a few seconds."""

    def __init__(self, scale):
        def scaled(n):
            return max(CLIENTS, round(n * scale))
        self.small = dict(zip(STORES, map(scaled, (36000, 36000, 12000, 5000))))
        self.small_replicated = {kind: scaled(n) for kind, n in zip(STORES, (12000, 12000, 4000, 2000))}
        self.large, self.large_replicated, self.counted = scaled(1200), scaled(400), scaled(6000)
        self.wrk_s = max(1, round(2 * scale))
        self.scale = scale


# ---- one replica ----

def small_files(setup, sizes, kind, phases=('write', 'read'), options=()):
    server = servers.start_store(setup, kind)
    try:
        results = {phase: clients.dfs_benchmark(setup, server, phase, KB, sizes.small[kind], CLIENTS, options) for phase in phases}
        return {**results, 'rss_mb': server.rss_mb()}
    finally:
        server.stop()


def fio_rate(directory, kind, total_bytes):
    """MB a second."""
    if kind == 'fio-cached':
        jobs = os.cpu_count()
        job = fio.job_of(directory, '--rw=write', '--bs=1m', f'--numjobs={jobs}', f'--size={total_bytes // jobs}', '--end_fsync=1',
                         '--group_reporting')
        return job['write']['bw_bytes'] / MB
    return fio.large_writes(directory, total_bytes, CLIENTS, ['--direct=1', f'--fdatasync={CLIENTS}'], huge_pages=True) / MB


def large_files(setup, sizes, kind):
    servers.pause(sizes.scale)
    if kind.startswith('fio'):
        return {'figures': {'files_per_s': fio_rate(setup.data, kind, sizes.large * MB), 'flush_ms': fio.flush_ms(setup.data)}}
    server = servers.start_store(setup, kind)
    try:
        write = clients.dfs_benchmark(setup, server, 'write', MB, sizes.large, CLIENTS)
        before = server.disk_read_bytes()
        read = clients.dfs_benchmark(setup, server, 'read', MB, sizes.large, CLIENTS)
        return {'write': write, 'read': {**read, 'disk_share': (server.disk_read_bytes() - before) / (sizes.large * MB)},
                'seconds': write['seconds'] + read['seconds']}
    finally:
        server.stop()


def one_replica(_setup, _stack):
    return [('1k', STORES, small_files),
            ('submit', ('dfs', 'dfs-none'), lambda s, sizes, kind: small_files(s, sizes, kind, ['write'], ['-submit'])),
            ('1m', ('fio', 'fio-cached', 'dfs-off', *STORES), large_files)]


# ---- two replicas ----

def in_new_directory(setup, parent):
    other = copy.copy(setup)
    other.data = tempfile.mkdtemp(dir=parent)
    return other


class Pair(Running):
    """A master and two volume servers with replication 001, which run until `stack` is closed.  Their files stay in setup.data."""

    def __init__(self, setup, kind, stack):
        super().__init__(kind, None, '')
        program, more = (setup.weed, ['-peers=none', '-telemetry=false']) if kind == 'weed' else (setup.dfs, [])
        directory = setup.data
        master = Master(program, directory, ['-volumeSizeLimitMB=2048', '-defaultReplication=001', *more])
        stack.callback(master.kill)
        self.processes = [master]
        for name in 'ab':
            os.mkdir(os.path.join(directory, name))
            self.processes.append(Process(
                [program, 'volume', '-dir', name, '-ip=127.0.0.1', '-ip.bind=127.0.0.1', '-max=30', f'-port={free_port()}',
                 f'-port.grpc={free_port()}', f'-master={master.full}', *['-durability=none'] * (kind == 'dfs-none')], directory, name))
            stack.callback(self.processes[-1].kill)
        wait_for('an id', lambda: len(master.nodes()) == 2 and 'fid' in master.assign('collection=benchmark'))
        self.setup = types.SimpleNamespace(dfs=setup.dfs, data=directory, master=master.master)
        self.write(kind, KB, 500)

    def pids(self):
        return [p.pid for p in self.processes]

    def write(self, kind, size, n):
        self.kind = kind  # SeaweedFS flushes if the client asks for it, so one pair serves as both kinds
        return {'write': clients.dfs_benchmark(self.setup, self, 'write', size, n, CLIENTS)}


def two_replicas(setup, stack):
    stack.callback(shutil.rmtree, directory := temp_dir())
    pairs = {kind: Pair(in_new_directory(setup, directory), kind, stack) for kind in ('dfs', 'dfs-none', 'weed')}
    pairs['weed-fsync'] = pairs['weed']
    return [('1k-pair', STORES, lambda _, sizes, kind: pairs[kind].write(kind, KB, sizes.small_replicated[kind])),
            ('1m-pair', STORES, lambda _, sizes, kind: pairs[kind].write(kind, MB, sizes.large_replicated))]


def comparison(o):
    """The section of results.py: each load runs for 2 s, on servers that start empty in every round.  Nothing is deleted within a round,
    because a virtual disk overwrites blocks faster than it writes new ones."""
    seconds = 2 * o.scale

    def write(test, server, setup, kind):
        is_large = test.startswith('1m')
        servers.pause(o.scale * is_large)
        server.kind, before_s = kind, write_cost.device_busy_s(setup.data)
        result = clients.timed_benchmark(setup, server, 'write', MB if is_large else KB, CLIENTS, seconds)
        busy = min(1, (write_cost.device_busy_s(setup.data) - before_s) / result['seconds'])
        return test, kind, {**clients.rate_of(result), 'busy': busy if is_large and busy else None}

    def read(test, server, setup, size, connections):
        servers.settle()
        if size == MB:  # a file may have left the page cache, or never have been in it
            clients.dfs_benchmark(setup, server, 'read', size, 1, CLIENTS, ['-readSequentially'])
        path = pathlib.Path(setup.data, 'list.txt')
        path.write_text(''.join(path.read_text().splitlines(True)[:5000]))
        before = server.disk_read_bytes()
        figures = clients.rate_of(clients.wrk(setup, server, 'get.lua', connections, seconds, [path]))
        return test, server.kind, {**figures, 'disk_share': (server.disk_read_bytes() - before) / (figures['n'] * size)}

    def one(kind):
        setup = in_new_directory(o.setup, o.setup.data)
        with block_devices.store(setup, kind) as server:
            if kind == 'weed':
                yield write('1k', server, setup, 'weed-fsync')
            yield write('1k', server, setup, kind)
            yield read('read-1k', server, setup, KB, MANY_CLIENTS)
            yield write('1m', server, setup, kind)
            yield read('read-1m', server, setup, MB, CLIENTS)

    def two(kind):
        setup = in_new_directory(o.setup, o.setup.data)
        if kind.startswith('fio'):
            servers.pause(o.scale)
            rate = fio_rate(setup.data, kind, round(800 * o.scale) * MB)
            yield from (('1m', kind, {'rate': rate}), ('1m-pair', kind, {'rate': rate / 2}))
            return
        with contextlib.ExitStack() as stack:
            pair = Pair(setup, kind, stack)
            yield write('1k-pair', pair, pair.setup, kind)
            if kind == 'weed':
                yield write('1k-pair', pair, pair.setup, 'weed-fsync')
            if kind != 'dfs-none':
                yield write('1m-pair', pair, pair.setup, kind)
    for number in range(o.rounds):
        yield from report.in_turn(number, ['dfs', 'weed'], one)
        yield from report.in_turn(number, ['dfs-none', 'weed', 'dfs', 'fio', 'fio-cached'], two)
        o.setup.folder()


def counts(setup, stack):
    if shutil.which('perf') is None:
        raise Unavailable('no perf')
    nodes = stack.enter_context(write_cost.Nodes(setup.dfs, setup.dfs)).prepare()
    return [('counts', (CLIENTS, MANY_CLIENTS), lambda _, sizes, c: {'figures': nodes.cost(KB, sizes.counted, c)})]


# ---- many volumes on a disk with slow flushes ----

def write_to_collections(setup, sizes, server, disk, collections, connections):
    """The assigns announce tiny files, or the master would take the volumes for full and create more."""
    path = os.path.join(setup.data, 'ranges.txt')
    with open(path, 'w') as f:
        f.writelines(servers.key_range(setup, f'c{i}', '&dataSize=1') for i in range(collections))
    before = write_cost.device_flushes(disk)
    r = clients.wrk(setup, server, 'post.lua', connections, sizes.wrk_s, [path, KB])
    return {'write': {**r, 'per_flush': report.quotient(r['n'], write_cost.device_flushes(disk) - before)}}


def many_volumes(setup, stack):
    disk = stack.enter_context(slow_flush_disk(temp_dir(), FLUSH_MS))
    server = servers.start_store(servers.Setup(setup.dfs, setup.build, setup.mport, disk), 'dfs', [f'-volume.max={2 * COLLECTIONS}'])
    stack.callback(server.process.kill)
    for i in range(COLLECTIONS):
        get_json(f'http://{setup.master}/vol/grow?collection=c{i}&count=1', 20)
    return [(f'collections-{c}', (1, COLLECTIONS), lambda s, sizes, n, c=c: write_to_collections(s, sizes, server, disk, n, c))
            for c in (CLIENTS, MANY_CLIENTS)]


# Each part starts what its runs share, and returns them as (test, kinds, function of (setup, sizes, kind)).
PARTS = one_replica, two_replicas, counts, many_volumes


def run_part(setup, sizes, rounds, part):
    """Yields the records.  Every other round takes the kinds backwards, so that none always follows the same one."""
    try:
        with contextlib.ExitStack() as stack:
            tests = part(setup, stack)
            for number in range(rounds):
                for test, kinds, function in tests:
                    for kind in kinds[::-1 if number % 2 else 1]:
                        yield bench.measure(setup, sizes, function, {'test': test, 'kind': kind, 'round': number})
    except Unavailable as e:
        yield {'test': part.__name__, 'kind': 'dfs', 'skipped': str(e)}


def main():
    a = argparse.ArgumentParser(description=__doc__)
    a.add_argument('--build', default=os.path.join(ROOT, 'build/release'), type=os.path.abspath)
    a.add_argument('--only', default='', help='the parts with this word in their names: ' + ', '.join(p.__name__ for p in PARTS))
    a.add_argument('--rounds', type=int, default=3)
    a.add_argument('--scale', type=float, default=1, help='shorten the runs by this factor, to check that they work')
    a.add_argument('--port', type=int, default=26300)
    a.add_argument('--results', default='')
    o = a.parse_args()
    setup, sizes = servers.Setup(os.path.join(o.build, 'dfs'), o.build, o.port), Sizes(o.scale)
    setup.weed = weed_binary()
    rows = [record for part in PARTS if o.only in part.__name__ for record in run_part(setup, sizes, o.rounds, part)]
    writes_report.publish(o.results, report.Records([{'rounds': o.rounds, 'scale': o.scale}, *rows]))
    sys.exit(any('error' in record for record in rows))


if __name__ == '__main__':
    main()
