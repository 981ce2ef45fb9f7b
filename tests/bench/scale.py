#!/usr/bin/env python3
"""Measures whether throughput grows with the nodes, beside MooseFS, SeaweedFS and MinIO.  It needs root, FUSE and fio.

The page has the method.  The exit status says only whether everything could be measured."""
import argparse
import hashlib
import itertools
import json
import os
import pathlib
import re
import signal
import subprocess
import sys
import tempfile
import time

import report
from scale_loads import PARTS, Trial
from scale_page import Page
from scale_site import LIMITS, REPLICAS, TARGET_LIMIT, TARGET_NODES, hardware
from scale_systems import SYSTEMS
from kit.client import NoResponse
from kit.s3.client import UnexpectedResponse
from kit.system import has_namespaces, weed_binary
from slowdisk import Unavailable

FAILURES = OSError, RuntimeError, NoResponse, UnexpectedResponse, Unavailable
NODES_MAX = 64
SETTINGS = 'systems', 'parts', 'rows', 'rounds', 'seconds', 'server_option', 'mount_option'


def words(text):
    return text.split(',')


def node_counts(cluster):
    """The nodes that start the cluster, and all of them."""
    counts = [int(count) for count in cluster.split('+')]
    return counts[0], sum(counts)


def parse_options():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    parser.add_argument('--build', default='build/release', type=os.path.abspath)
    parser.add_argument('--dfs', type=os.path.abspath, help='the program, if it is not that of the build')
    parser.add_argument('--baseline', type=os.path.abspath, help='another dfs program, which runs the same loads')
    parser.add_argument('--limits', default=','.join(LIMITS), type=words, help='what is slow')
    parser.add_argument('--clusters', default='3,5,12,3+6', type=words, help='numbers of nodes; those after a plus join later')
    parser.add_argument('--systems', default='dfs,moosefs-fsync,moosefs,seaweedfs-fsync,seaweedfs,minio', type=words,
                        help='what is measured')
    parser.add_argument('--parts', default=','.join(PARTS), type=words, help='groups of loads')
    parser.add_argument('--rows', default='*', type=words, help="patterns for the names of loads, such as '8 keyed*'")
    parser.add_argument('--rounds', type=int, default=3, help='placement is random, so one run can mislead')
    parser.add_argument('--seconds', type=int, default=5, help='the duration of a load at its bound; writes to arrays take longer')
    parser.add_argument('--server-option', action='append', default=[], help='is added to `dfs server`')
    parser.add_argument('--mount-option', action='append', default=[], help='is added to `dfs mount`')
    parser.add_argument('--dir', default='build/bench/scale', type=pathlib.Path, help='for the results of each limit and cluster')
    parser.add_argument('--page', type=pathlib.Path, help='by default SCALE.md in that directory')
    parser.add_argument('--nodes-at-once', type=int, default=14, help='clusters run side by side up to so many nodes')
    parser.add_argument('--resume', action='store_true', help='keeps complete results of this program with these options')
    parser.add_argument('--render', action='store_true', help='only writes the page again, from those results')
    parser.add_argument('--no-page', action='store_true', help='only measures')
    options = parser.parse_args()
    options.dfs = options.dfs or os.path.join(options.build, 'dfs')
    options.page = options.page or options.dir / 'SCALE.md'
    if options.baseline and 'baseline' not in options.systems:
        options.systems.append('baseline')
    if 'baseline' in options.systems and not options.baseline:
        parser.error('the system baseline needs --baseline')
    for kind, chosen, known in ('limit', options.limits, LIMITS), ('system', options.systems, SYSTEMS), ('part', options.parts, PARTS):
        for name in set(chosen) - set(known):
            parser.error(f'there is no {kind} {name}')
    for cluster in options.clusters:
        if not re.fullmatch(r'\d+(\+\d+)?', cluster) or not all(REPLICAS <= count <= NODES_MAX for count in node_counts(cluster)):
            parser.error(f'a cluster has {REPLICAS} to {NODES_MAX} nodes, as in 12 or 3+6, not {cluster}')
    if min(options.rounds, options.seconds, options.nodes_at_once) < 1:
        parser.error('--rounds, --seconds and --nodes-at-once must be positive')
    return options


def run_part(site, options, where, records):
    def note(load, figures):
        records.append({**where, 'load': load, **figures})
        text = ', '.join(f'{name} {value:.3g}' for name, value in figures.items())
        print(f'{where["limit"]}, {where["cluster"]} nodes, {where["system"]}, {load}: {text}', file=sys.stderr, flush=True)
    kind, (founders, count) = SYSTEMS[where['system']], node_counts(where['cluster'])
    if where['part'] not in kind.parts or (founders < count and not kind.can_grow):
        return
    site.new_cluster(count)
    try:
        with kind(site, options) as system:
            PARTS[where['part']](Trial(system, founders, note))
    except FAILURES as error:
        records.append({**where, 'error': str(error)})
        print(f'{where} has failed: {error}', file=sys.stderr, flush=True)


def results_path(options, limit, cluster):
    return options.dir / f'{limit}-{cluster}.json'


def settings_of(options):
    return {name: getattr(options, name) for name in SETTINGS}


def program_hashes(options):
    return [hashlib.sha256(pathlib.Path(path).read_bytes()).hexdigest() for path in (options.dfs, options.baseline) if path]


def has_failures(saved):
    return any('error' in record for record in saved['records'])


def is_measured(options, programs, limit, cluster):
    path = results_path(options, limit, cluster)
    if not path.exists():
        return False
    saved = json.loads(path.read_text())
    return saved['programs'] == programs and saved['settings'] == settings_of(options) and not has_failures(saved)


def measure(options, limit, cluster):
    """One interleaved run of all systems.  The namespaces that it enters last as long as the process."""
    saved = {'machine': report.machine(tempfile.gettempdir()), 'programs': program_hashes(options), 'settings': settings_of(options),
             'nodes_at_once': options.nodes_at_once, 'records': []}
    with hardware(limit, node_counts(cluster)[1], options.build) as site:
        saved['probes'] = site.probes
        for _, part, system in itertools.product(range(options.rounds), options.parts, options.systems):
            run_part(site, options, {'limit': limit, 'cluster': cluster, 'part': part, 'system': system}, saved['records'])
        results_path(options, limit, cluster).write_text(json.dumps(saved))


def weight(options, limit, cluster):
    """The share of --nodes-at-once that a run takes."""
    nodes = node_counts(cluster)[1]
    if limit == TARGET_LIMIT and nodes >= TARGET_NODES:
        return options.nodes_at_once
    return min(nodes, options.nodes_at_once)


def measure_side_by_side(options, runs):
    """Starts a process for each run, the heaviest first."""
    waiting = sorted(((weight(options, *run), *run) for run in runs), key=lambda entry: -entry[0])
    running = {}
    try:
        while waiting or running:
            room = options.nodes_at_once - sum(running.values())
            entry = next((entry for entry in waiting if entry[0] <= room), None)
            if entry:
                waiting.remove(entry)
                nodes, limit, cluster = entry
                argv = [sys.executable, *sys.argv, f'--limits={limit}', f'--clusters={cluster}', '--no-page']
                running[subprocess.Popen(argv, start_new_session=True)] = nodes  # a second signal would end its cleanup
            else:
                time.sleep(1)
                running = {process: nodes for process, nodes in running.items() if process.poll() is None}
    finally:
        for process in running:
            process.terminate()
        for process in running:
            process.wait()


def measure_all(options, runs):
    if not has_namespaces():
        sys.exit('scale.py needs root, to create network namespaces')
    if any(name.startswith('seaweedfs') for name in options.systems):
        weed_binary()  # it cannot be installed from inside the namespaces
    for number in signal.SIGTERM, signal.SIGHUP:
        signal.signal(number, lambda *_: sys.exit(1))
    if options.resume:
        programs = program_hashes(options)
        runs = [run for run in runs if not is_measured(options, programs, *run)]
    for run in runs:
        results_path(options, *run).unlink(missing_ok=True)
    if len(runs) == 1:
        measure(options, *runs[0])
    else:
        measure_side_by_side(options, runs)


def main():
    options = parse_options()
    options.dir.mkdir(parents=True, exist_ok=True)
    runs = list(itertools.product(options.limits, options.clusters))
    if not options.render:
        measure_all(options, runs)
    paths = [results_path(options, *run) for run in runs]
    if missing := [path.name for path in paths if not path.exists()]:
        sys.exit(f'{options.dir} has no {", ".join(missing)}; --resume measures what is missing')
    results = [json.loads(path.read_text()) for path in paths]
    if any(saved['settings'] != results[0]['settings'] for saved in results):
        sys.exit(f'the results in {options.dir} were measured with different options')
    programs_of_commit = {saved['machine']['commit']: saved['programs'] for saved in results}
    if any(saved['programs'] != programs_of_commit[saved['machine']['commit']] for saved in results):
        sys.exit(f'the results in {options.dir} are of different programs, which the page would name by one commit')
    if not options.no_page:
        page = Page(results)
        page.write(options.page)
        print(page.results())
    return 1 if any(map(has_failures, results)) else 0


if __name__ == '__main__':
    sys.exit(main())
