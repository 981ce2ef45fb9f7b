#!/usr/bin/env python3
"""Measures the two commands that a new user types, `dfs server` and `dfs benchmark`, beside the last release, SeaweedFS and a floor, in
interleaved rounds.  It needs root, `ip`, an idle machine and 8 GB below TMPDIR.  bench/DESIGN.md has the method.

The records are saved as DIR/records.json after each round.  The exit status says only whether everything could be measured."""
import argparse
import contextlib
import functools
import json
import os
import pathlib
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from typing import NamedTuple

import defaults_page
import headlines
import report
import results
from defaults_cluster import REPLICAS, Machine, cluster, enter_private_network
from defaults_page import LOADS, OWN_CLIENT, SYSTEMS, Load
from large_writes import matches
from production_site import MIB
from kit.release import LAST_RELEASE, released_program
from kit.system import WEED_VERSION, has_namespaces, temp_dir, weed_binary

PAUSE_S = 2.5  # from a deletion to large writes, so that no system gets the pages that the one before it has just freed
SEAWEEDFS_SHARE = 0.4  # of the blobs, so that its loads take about as long as the others
DISCARDED = Load('', '', 1024, 16, 1000, 1000)  # creates the volumes; a new SeaweedFS can also hold up its first assigns for 20 s
LOST_SHARE = 0.005  # `weed benchmark` may drop its first assigns when it changes to the leader's name

Figures = dict[str, float]


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument('--build', default='build/release', type=os.path.abspath)
    parser.add_argument('--baseline', type=os.path.realpath, help='another dfs program; by default the last release is built')
    parser.add_argument('--nodes', default=[1, 3], type=lambda text: [int(x) for x in text.split(',')], help='1, or 3 and more, with commas')
    parser.add_argument('--rows', default='1k-*,1m-16', help='names or patterns, with commas, of ' + ','.join(x.name for x in LOADS))
    parser.add_argument('--systems', default='*', help='the same for ' + ','.join(SYSTEMS))
    parser.add_argument('--rounds', type=int, default=3)
    parser.add_argument('--scale', type=float, default=1, help='multiplies the length of the loads; the floor has room for 2.5')
    parser.add_argument('--dir', default='build/bench/defaults', type=pathlib.Path)
    parser.add_argument('--page', type=pathlib.Path, help='by default DEFAULTS.md in that directory')
    parser.add_argument('--render', action='store_true', help='only writes the page again')
    o = parser.parse_args()
    o.loads = [x for x in LOADS if matches(x.name, o.rows)]
    o.systems = [x for x in SYSTEMS if matches(x, o.systems)]
    if not o.loads or not o.systems:
        parser.error('--rows or --systems matches nothing')
    if any(count != 1 and count < REPLICAS for count in o.nodes):
        parser.error(f'a cluster has one node, or at least {REPLICAS}')
    return o


class Run(NamedTuple):
    """A client on the first machine of a running cluster."""
    system: str
    client: str
    machines: list[Machine]
    servers: list[subprocess.Popen]
    home: pathlib.Path

    def start(self, *words: object) -> subprocess.Popen:
        is_alone, is_seaweedfs = len(self.machines) == 1, self.system.startswith('SeaweedFS')
        master = 'localhost' if self.system == OWN_CLIENT and is_alone else self.machines[0].host  # as it calls itself
        argv = [self.client, 'benchmark', *map(str, words), '-master', f'{master}:9333']
        return self.machines[0].start(argv + ['-replication', '002'] * (is_seaweedfs and not is_alone), self.home, subprocess.PIPE)

    def server_us(self) -> float:
        return 1e6 * sum(time.clock_gettime(~server.pid << 3 | 2) for server in self.servers)  # the clock of that process's CPU time


def count_of(run: Run, load: Load, scale: float) -> int:
    count = load.on_one_node if len(run.machines) == 1 else load.on_more_nodes
    return max(round(count * scale * (SEAWEEDFS_SHARE if run.system.startswith('SeaweedFS') and not load.rate else 1)), load.connections)


def write_and_read(run: Run, load: Load, count: int) -> dict[str, Figures]:
    """The figures of both phases.  Both clients print the same report, but only that of dfs can print small times."""
    phases, output = {}, []
    with run.start('-n', count, '-size', load.size, '-c', load.connections, *['-precise'] * (run.system != OWN_CLIENT)) as client:
        for line in client.stdout:
            output.append(line)
            if 'Benchmark ---' in line:
                figures = phases['write' if 'Writing' in line else 'read'] = {}
                before_us = run.server_us()
            elif line.startswith('Concurrency Level'):
                figures['server_us'] = (run.server_us() - before_us) / count
            elif line.startswith('Requests per second'):
                figures['rate'] = float(line.split()[3])
            elif line.startswith('Failed requests'):
                figures['failed'] = int(line.split()[2])
            elif (words := line.split()) and words[0].endswith('%') and words[-1] == 'ms' and float(words[0][:-1]) >= 99:
                figures.setdefault('p99_ms', float(words[1]))  # a percentile that equals the next one is not printed
    tolerated = count * LOST_SHARE * (run.system == OWN_CLIENT)
    if client.returncode != 0 or len(phases) != 2 or any(x['failed'] > tolerated or x['rate'] == 0 for x in phases.values()):
        raise RuntimeError(f'{load.name} has failed: ' + ''.join(line for line in output if '%' not in line)[-2000:])
    return phases


def write_steadily(run: Run, load: Load, count: int) -> dict[str, Figures]:
    path, before_us = run.home / 'report.json', run.server_us()
    client = run.start('mix', '-mix', '0:100:0', '-rate', load.rate, '-runtime', f'{1000 * count // load.rate}ms', '-n', 0, '-sizeMedian',
                       load.size, '-sizeSigma', 0, '-t', load.connections, '-idleWait', 0, '-listDir', run.home / 'node0', '-json', path)
    output = client.communicate()[0]
    if client.returncode != 0:
        raise RuntimeError(f'{load.name} has failed: {output[-2000:]}')
    [phase] = [x for x in json.loads(path.read_text())['phases'] if x['completed']]
    return {'write': {'rate': phase['requests_per_s'], 'p99_ms': phase['latency_ms']['percentiles']['99'],
                      'server_us': (run.server_us() - before_us) / phase['completed']}}


def write_to_disk(floor: str, run: Run, load: Load, count: int) -> Figures:
    replicas = len(run.servers)
    mib = max(count * replicas * load.size // MIB, 1)
    seconds = float(subprocess.check_output([floor, 'disk', str(mib)], cwd=run.home / 'node0'))
    return {'rate': mib * MIB / load.size / replicas / seconds}


def measure(o: argparse.Namespace, run: Run) -> Iterator[tuple[str, str, Figures]]:
    os.sync()
    large_from = time.monotonic() + PAUSE_S
    with contextlib.suppress(RuntimeError):
        write_and_read(run, DISCARDED, count_of(run, DISCARDED, 1))
    for load in o.loads:
        if load.rate and run.system == OWN_CLIENT:  # it cannot pace its requests
            continue
        if load.is_large:
            time.sleep(max(0, large_from - time.monotonic()))
        count = count_of(run, load, o.scale)
        phases = (write_steadily if load.rate else write_and_read)(run, load, count)
        if run.system == 'floor' and load.is_large:
            phases['write'] = write_to_disk(o.programs['floor'], run, load, count)
        os.sync()
        for phase, figures in phases.items():
            yield defaults_page.test_name(len(run.machines), load, phase), run.system, figures


def turn(o: argparse.Namespace, machines: list[Machine], home: pathlib.Path, kind: str) -> Iterator[tuple[str, str, Figures]]:
    """SeaweedFS is slow to elect a leader, so one cluster serves both of its clients."""
    with cluster(kind, o.programs[kind], machines, home) as servers:
        for i, system in enumerate(x for x in o.systems if SYSTEMS[x] == kind):
            if i > 0:
                machines[0].get('/col/delete?collection=benchmark')
            yield from measure(o, Run(system, o.programs[kind if system == OWN_CLIENT else 'dfs'], machines, servers, home))


def measure_all(o: argparse.Namespace, path: pathlib.Path) -> None:
    kinds = list(dict.fromkeys(SYSTEMS[x] for x in o.systems))
    o.programs = {'dfs': os.path.join(o.build, 'dfs'), 'floor': os.path.join(o.build, 'tests/bench/blob_floor')}
    if 'baseline' in kinds:
        o.programs['baseline'] = o.baseline or released_program(LAST_RELEASE, measured=True)
    if 'SeaweedFS' in kinds:
        o.programs['SeaweedFS'] = weed_binary()  # it cannot be installed from within the private network
    o.programs = {kind: os.path.realpath(program) for kind, program in o.programs.items()}
    records = [{'program': results.program_of(o.build), 'machine': report.machine(tempfile.gettempdir()), 'seaweedfs': WEED_VERSION,
                'baseline': report.dfs_version(o.programs['baseline']) if 'baseline' in kinds else None, 'scale': o.scale,
                'nodes': o.nodes, 'rounds': o.rounds}]
    home = pathlib.Path(temp_dir('dfs-bench-'))
    enter_private_network()
    with contextlib.ExitStack() as stack:
        alone, *linked = (Machine(stack, number, [home, *o.programs.values()]) for number in (None, *range(1, max(o.nodes) + 1)))
        for number in range(o.rounds):
            for count in o.nodes:
                records += report.in_turn(number, kinds, functools.partial(turn, o, linked[:count] if count > 1 else [alone], home))
                path.write_text(json.dumps(records, indent=1))


def main() -> int:
    o = parse_options()
    o.dir.mkdir(parents=True, exist_ok=True)
    path = o.dir / 'records.json'
    if not o.render:
        if not has_namespaces():
            sys.exit('this benchmark needs root')
        measure_all(o, path)
    saved = report.Records(json.loads(path.read_text()))
    text = defaults_page.text(saved)
    (o.page or o.dir / 'DEFAULTS.md').write_text(text)
    headlines.save(o.dir / 'page.md', defaults_page.comparisons(saved))
    print(text)
    return int(bool(report.not_measured(saved)))


if __name__ == '__main__':
    sys.exit(main())
