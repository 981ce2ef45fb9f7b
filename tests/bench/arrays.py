#!/usr/bin/env python3
"""Measures the share of the platters' rate that large writes get on modelled RAID10 arrays.  It needs root, FUSE, loop devices and fio.

The page has the method, and is saved after each measurement.  The exit status says only whether everything could be measured."""
import argparse
import collections
import contextlib
import fnmatch
import itertools
import math
import os
import pathlib
import signal
import statistics
import sys
import tempfile

import headlines
import report
from production_site import DISK_MBPS, MIB, at_once
from production_systems import BUCKET
from scale import FAILURES, words
from scale_loads import OBJECT_BYTES, UNSIGNED_BODY, Trial, disk_part, mount_part
from scale_page import BUSY_IDLE_SHARE, NAMES
from scale_site import ARRAY_SLOWDOWN, ARRAY_WRITE_S, REPLICAS, Disks
from scale_systems import SYSTEMS
from kit.network import Namespaces
from kit.system import has_namespaces, weed_binary

BLOB_BYTES, BLOB_CLIENTS, S3_CLIENTS = 1000000, 16, 8
PAIRS = 2  # of an array
PEER, LEAD = 'seaweedfs-fsync', 2
SETUPS = {'ssd': 'log on the SSD', 'plain': 'plain disks', 'controller': 'behind a controller'}


class Row(collections.namedtuple('Row', 'setup nodes load target')):
    @property
    def name(self):
        return f'{self.setup}-{self.nodes}-{self.load}'


HEADLINE = Row('plain', 3, 'blobs', 0.57)
ROWS = [Row('controller', 3, 'blobs', 0.92),
        Row('ssd', 3, 'blobs', 0.8), Row('ssd', 3, 's3', 0.85), Row('ssd', 3, 'mount', 0.85), Row('ssd', 5, 'blobs', 0.5),
        HEADLINE, Row('plain', 3, 's3', 0.62), Row('plain', 3, 'disk', 0.42), Row('plain', 5, 'blobs', 0.3)]

HEAD = """# Large writes to arrays of hard disks

`tests/bench/arrays.py` wrote this page. **The arrays are an uncalibrated model, and all nodes and clients share one machine:**
{machine}

Each figure is a share of the platters' sequential rate with three replicas: the median of {rounds} run(s), and their range. Bold misses the
target, and a star marks a load during which the processors were never idle. [DESIGN.md](DESIGN.md#large-writes-to-arrays) has the limits.
"""
METHOD = """## Method

Each node has XFS on a [modelled array](DESIGN.md#the-model-of-disks), whose platters write {mbps} MB/s together.
The arrays and the clocks of dfs are {slowdown} times as slow as real ones, so that the processors hardly matter.
dfs has keys, TLS and a journal directory. Each run starts a new cluster, and writes what the platters could take in {seconds} s.
Its rate is taken between 10 % and 90 % of the bytes that reach them.
Flushes and seeks are those of all arrays, for each MiB of payload.
"""


class Arrays(Disks):
    """The bound is the platters' rate, so nothing is probed."""

    def __init__(self, stack, count, options):
        self.slowdown, self.disk_seconds = options.slowdown, options.disk_seconds
        super().__init__(stack, stack.enter_context(Namespaces()), count, options.build)
        for node in self.nodes:
            node.attach_log(stack)
        self.log_devices = [node.log_device for node in self.nodes]

    def probe_all(self):
        return {}

    def select(self, setup):
        """Call it before new_cluster()."""
        self.flush_verdict = 'fast' if setup == 'controller' else 'slow'
        for node, device in zip(self.nodes, self.log_devices):
            node.unmount()  # it may have the log device
            node.log_device = device if setup == 'ssd' else None
            os.truncate(node.array / 'controller', int(setup == 'controller'))

    def load_s(self, _kind, _seconds):
        return self.disk_seconds * self.slowdown

    def bound(self, _kind, _clients, _is_small):
        return len(self.machines) * PAIRS * DISK_MBPS * 1e6 / self.slowdown / REPLICAS


def blob_part(trial):
    system = trial.system

    def write(size, count, name, *options):
        system.command(*trial.fast[0].wrap, system.dfs, 'benchmark', f'-server={system.masters}', '-replication=002', '-writeOnly',
                       f'-c={BLOB_CLIENTS}', f'-size={size}', f'-n={count}', f'-list={name}', *system.benchmark_options, *options)
        return size * count
    trial.warm_up(lambda name: [write(100, 500, name, '-assignBatch=25') for _ in trial.replica_sets()])
    trial.measure('blob write', 'write', trial.fast, lambda amount: write(BLOB_BYTES, amount // BLOB_BYTES, 'written'))


def s3_part(trial):
    system, noise = trial.system, os.urandom(OBJECT_BYTES)

    def write(prefix, size, count):
        def put_next(client):
            with system.s3_client(client % len(trial.nodes)) as s3:
                for number in numbers:
                    s3.put(BUCKET, f'{prefix}{number}', noise[:size], UNSIGNED_BODY).must()
        numbers = iter(range(count))
        at_once(put_next, range(S3_CLIENTS))
        return size * count
    system.wait('all gateways', lambda: all(system.stores_objects(node) for node in range(len(trial.nodes))))
    trial.warm_up(lambda name: write(name, MIB, S3_CLIENTS))
    trial.measure('S3 write', 'write', trial.fast, lambda amount: write('written', OBJECT_BYTES, amount // OBJECT_BYTES))


LOADS = {'blobs': (blob_part, f'blobs of 1 MB, {BLOB_CLIENTS} clients'), 's3': (s3_part, f'S3 PUTs of 4 MiB, {S3_CLIENTS} clients'),
         'mount': (mount_part, 'one stream to a mount'), 'disk': (disk_part, 'one stream to a virtual disk')}
MEASURED = ['blob write', 'S3 write', 'one fast mount: write', 'one disk: write']  # what Trial.measure() runs of those parts


def floored(value):
    return f'{math.floor(value * 100) / 100:.2f}'


class Page:
    def __init__(self, options):
        self.options, self.machine = options, report.machine(tempfile.gettempdir())
        self.runs = collections.defaultdict(list)  # the figures of each round, by row and system
        self.failures = []

    def median(self, row, system, figure='share'):
        return statistics.median(run[figure] for run in self.runs[row, system])

    def line(self, row, system):
        shares = [run['share'] for run in self.runs[row, system]]
        target = row.target if system == 'dfs' else 0
        share = floored(self.median(row, system))
        if self.median(row, system) < target:
            share = f'**{share}**'
        share += '\\*' * (self.median(row, system, 'idle') < BUSY_IDLE_SHARE)
        return [SETUPS[row.setup], row.nodes, LOADS[row.load][1], NAMES[system], share, f'{floored(min(shares))} to {floored(max(shares))}',
                target or '', *(floored(self.median(row, system, name)) for name in ('flushes', 'seeks'))]

    def results(self):
        rows = [self.line(row, system) for row, system in itertools.product(ROWS, NAMES) if self.runs[row, system]]
        lines = [*report.table(['disks', 'nodes', 'load', 'system', 'share', 'range', 'target', 'flushes', 'seeks'], rows), '']
        if self.runs[HEADLINE, 'dfs'] and self.runs[HEADLINE, PEER]:
            lead = floored(self.median(HEADLINE, 'dfs') / self.median(HEADLINE, PEER))
            lines += [f'With equal guarantees, dfs writes {lead} times as fast as SeaweedFS. The target is {LEAD}.', '']
        return '\n'.join(lines + [f'{failure} has failed.\n' for failure in self.failures])

    def comparisons(self) -> list[headlines.Comparison]:
        return [headlines.Comparison(f'{row.nodes} nodes with modelled disks',
                                     f"{LOADS[row.load][1]}, {SETUPS[row.setup]}; share of the platters' rate",
                                     self.median(row, 'dfs'), {NAMES[PEER]: self.median(row, PEER)}, [NAMES[PEER]],
                                     is_one_run=len(self.runs[row, 'dfs']) == 1)
                for row in ROWS if self.runs[row, 'dfs'] and self.runs[row, PEER]]

    def write(self):
        o = self.options
        headlines.save(o.page, self.comparisons())
        o.page.write_text('\n'.join([HEAD.format(machine=report.machine_text(self.machine), rounds=o.rounds), self.results(),
                                     METHOD.format(mbps=PAIRS * DISK_MBPS, slowdown=o.slowdown, seconds=o.disk_seconds)]))


def measure(site, page, row, system_name):
    def note(_load, figures):
        page.runs[row, system_name].append(figures)
        print(f'{row.name}, {system_name}: ' + ', '.join(f'{name} {value:.3g}' for name, value in figures.items()), flush=True)
    site.select(row.setup)
    site.new_cluster(row.nodes)
    try:
        with SYSTEMS[system_name](site, page.options) as system:
            LOADS[row.load][0](Trial(system, row.nodes, note))
    except FAILURES as error:
        page.failures.append(f'A run of {NAMES[system_name]} in the row {row.name}')
        print(f'{row.name}, {system_name}: FAILED: {error}', flush=True)
    page.write()


def parse_options():
    parser = argparse.ArgumentParser(description=__doc__, epilog='rows: ' + ', '.join(row.name for row in ROWS))
    parser.add_argument('--build', default='build/release', type=os.path.abspath)
    parser.add_argument('--dfs', type=os.path.abspath, help='the program, if it is not that of the build')
    parser.add_argument('--baseline', type=os.path.abspath, help='another dfs program, which runs the same rows')
    parser.add_argument('--rows', dest='patterns', default='*', type=words, help="names or patterns, with commas, such as 'plain-*'")
    parser.add_argument('--systems', default=f'dfs,{PEER}', type=words, help=f'dfs, and {PEER} in the row {HEADLINE.name}')
    parser.add_argument('--rounds', type=int, default=3)
    parser.add_argument('--slowdown', type=int, default=ARRAY_SLOWDOWN, help='a smaller one saves time, but lets the processors matter')
    parser.add_argument('--disk-seconds', type=float, default=ARRAY_WRITE_S, help="the duration of a load at the platters' real rate")
    parser.add_argument('--server-option', action='append', default=[], help='is added to `dfs server`')
    parser.add_argument('--mount-option', action='append', default=[], help='is added to `dfs mount`')
    parser.add_argument('--page', default='build/bench/arrays/ARRAYS.md', type=pathlib.Path)
    parser.set_defaults(rows=MEASURED, seconds=None)  # for Trial
    options = parser.parse_args()
    options.dfs = options.dfs or os.path.join(options.build, 'dfs')
    for pattern in options.patterns:
        if not fnmatch.filter([row.name for row in ROWS], pattern):
            parser.error(f'no row matches {pattern}')
    for name in set(options.systems) - {'dfs', PEER}:
        parser.error(f'there is no system {name}')
    if min(options.rounds, options.slowdown) < 1 or options.disk_seconds < 0.1:
        parser.error('--rounds and --slowdown must be positive, and --disk-seconds at least 0.1')
    if options.baseline:
        options.systems.append('baseline')
    return options


def main():
    options = parse_options()
    if not has_namespaces():
        sys.exit('this benchmark needs root')
    rows = [row for row in ROWS if any(fnmatch.fnmatch(row.name, pattern) for pattern in options.patterns)]
    runs = [(row, system) for row, system in itertools.product(rows, options.systems) if system != PEER or row is HEADLINE]
    if (HEADLINE, PEER) in runs:
        weed_binary()  # it cannot be installed from inside the namespaces
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    options.page.parent.mkdir(parents=True, exist_ok=True)
    page = Page(options)
    with contextlib.ExitStack() as stack:
        site = Arrays(stack, max(row.nodes for row in rows), options)
        for _, (row, system) in itertools.product(range(options.rounds), runs):
            measure(site, page, row, system)
    print(page.results())
    return 1 if page.failures else 0


if __name__ == '__main__':
    sys.exit(main())
