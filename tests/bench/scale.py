#!/usr/bin/env python3
"""Measures whether throughput grows with the nodes, beside MooseFS, SeaweedFS and MinIO.  It needs root, FUSE and fio.

The page has the method, and is saved after each part.  The exit status says only whether everything could be measured."""
import argparse
import itertools
import json
import os
import pathlib
import re
import signal
import sys
import tempfile

import report
from scale_loads import PARTS, Trial
from scale_page import Page
from scale_site import LIMITS, REPLICAS, hardware
from scale_systems import SYSTEMS
from kit.client import NoResponse
from kit.s3.client import UnexpectedResponse
from kit.system import has_namespaces, weed_binary
from slowdisk import Unavailable

FAILURES = OSError, RuntimeError, NoResponse, UnexpectedResponse, Unavailable
NODES_MAX = 64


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
    parser.add_argument('--systems', default='dfs,moosefs,seaweedfs,minio', type=words, help='what is measured')
    parser.add_argument('--parts', default=','.join(PARTS), type=words, help='groups of loads')
    parser.add_argument('--rows', default='*', type=words, help="patterns for the names of loads, such as '8 keyed*'")
    parser.add_argument('--rounds', type=int, default=3, help='placement is random, so one run can mislead')
    parser.add_argument('--seconds', type=int, default=5, help='the duration of a load at its bound')
    parser.add_argument('--server-option', action='append', default=[], help='is added to `dfs server`')
    parser.add_argument('--mount-option', action='append', default=[], help='is added to `dfs mount`')
    parser.add_argument('--dir', default='build/bench/scale', type=pathlib.Path, help='for results.json')
    parser.add_argument('--page', type=pathlib.Path, help='by default SCALE.md in that directory')
    parser.add_argument('--render', action='store_true', help='only writes the page again, from results.json')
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
    if min(options.rounds, options.seconds) < 1:
        parser.error('--rounds and --seconds must be positive')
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


def measure(options, saved_path):
    saved = {'machine': report.machine(tempfile.gettempdir()), 'rounds': options.rounds, 'records': []}
    most_nodes = max(node_counts(cluster)[1] for cluster in options.clusters)
    for limit in options.limits:
        with hardware(limit, most_nodes, options.build) as site:
            for _, cluster, part, system in itertools.product(range(options.rounds), options.clusters, options.parts, options.systems):
                run_part(site, options, {'limit': limit, 'cluster': cluster, 'part': part, 'system': system}, saved['records'])
                saved_path.write_text(json.dumps(saved))
                Page(saved).write(options.page)


def main():
    options = parse_options()
    saved_path = options.dir / 'results.json'
    options.dir.mkdir(parents=True, exist_ok=True)
    if not options.render:
        if not has_namespaces():
            sys.exit('scale.py needs root, to create network namespaces')
        if 'seaweedfs' in options.systems:
            weed_binary()  # it cannot be installed from inside the namespaces
        signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
        measure(options, saved_path)
    page = Page(json.loads(saved_path.read_text()))
    page.write(options.page)
    print(page.results())
    return 1 if page.values('error') else 0


if __name__ == '__main__':
    sys.exit(main())
