#!/usr/bin/env python3
"""Measures files of 1 MB in detail, against an earlier commit, SeaweedFS, nginx and the disk itself, in alternating rounds.

It is for evaluating a change to the write path.  The exit status says only whether everything could be measured."""
import argparse
import contextlib
import json
import os
import shutil
import sys
import time

import bench
import clients
import fio
import large_report
import pages
import report
import servers
import special
from bench import KB, MB
from servers import ROOT
from kit.client import metric
from kit.process import Process
from kit.release import released_program
from kit.system import weed_binary

CLIENTS = 16
LEAD_S = 0.5  # the large load begins so much earlier than the small one, and ends as much later
SEED_OPTIONS = ['-master.volumeSizeLimitMB=60000', '-master.volumePreallocate', '-volume.max=0']  # the last is the default
SEED_LIMIT_S = 3600
SEED_SPARED_BYTES = 4 << 30


class Sizes:
    """How much of everything.  Long runs, since `-writeCache auto` treats the beginning of a burst in another way."""

    def __init__(self, scale):
        def scaled(n):
            return max(1, round(n * scale))
        self.large, self.large_short, self.burst = scaled(2000), scaled(800), 100
        self.small, self.small_of_weed = scaled(30000), scaled(8000)
        self.fill_large, self.wrk_s, self.beside_s = scaled(300), scaled(2), scaled(2)
        self.steady_per_s = 200
        self.cliff, self.seed = scaled(8500), scaled(40000)

    def objects(self, kind):
        return self.large if kind in ('dfs', 'baseline', 'fio-direct', 'fio-direct-huge') else self.large_short


@contextlib.contextmanager
def store(setup, kind, extra=()):
    server = servers.start_store(setup, kind, extra)
    try:
        yield server
    finally:
        server.stop()


def whole(result):
    """A rate is worth nothing if requests failed."""
    if result['failed']:
        raise RuntimeError(f"{result['failed']:.0f} requests failed: {result.get('error')}")
    return result


def write(setup, server, size, n):
    return whole(clients.dfs_benchmark(setup, server, 'write', size, n, CLIENTS))


def read_back(setup, server, n):
    before = server.disk_read_bytes()
    r = whole(clients.dfs_benchmark(setup, server, 'read', MB, n, CLIENTS, ['-readSequentially']))
    return {**r, 'disk_share': (server.disk_read_bytes() - before) / (n * MB)}


def direct_writes(setup, sizes, kind):
    """They fill no page cache; what counts is where their buffers lie."""
    options, huge = ['--direct=1', *([f'--fdatasync={CLIENTS}'] if 'flushed' in kind else [])], kind.endswith('-huge')
    with contextlib.nullcontext() if huge else pages.scattered():
        return {'figures': {'bytes_per_s': fio.large_writes(setup.data, sizes.objects(kind) * MB, CLIENTS, options, huge)}}


def large_writes(setup, sizes, kind, age):
    if kind in large_report.DIRECT:
        return direct_writes(setup, sizes, kind)
    n = sizes.objects(kind)
    if kind == 'fio-buffered':
        with pages.of_age(age, n * MB) as found:
            bytes_per_s = fio.large_writes(setup.data, n * MB, CLIENTS, ['--end_fsync=1', '--invalidate=0'])
        return {'figures': {'bytes_per_s': bytes_per_s}, 'pages': found}
    with store(setup, kind) as server, pages.of_age(age, n * MB) as found:
        out = {'write': write(setup, server, MB, n), 'pages': found}
        if age == 'new' and kind in ('dfs', 'baseline'):
            out['read'] = read_back(setup, server, n)
        return out


def burst(setup, sizes, kind):
    with store(setup, kind) as server:
        return {'write': write(setup, server, MB, sizes.burst), 'read': read_back(setup, server, sizes.burst)}


@contextlib.contextmanager
def writer(setup, size, seconds, per_s=0):
    """Writes meanwhile, and is waited for at the end; what it yields is filled in then."""
    name, out = f'mix-{size}', {}
    process = Process([setup.dfs, 'benchmark', 'mix', f'-master={setup.master}', '-mix=0:100:0', '-n=0', f'-t={CLIENTS}',
                           f'-sizeMedian={size}', '-sizeSigma=0', f'-rate={per_s}', f'-runtime={seconds * 1000:.0f}ms', '-idleWait=0',
                           f'-run-name={name}', '-listDir=.', f'-json={name}.json'], setup.data, name)
    try:
        yield out
        if process.p.wait(clients.LIMIT_S) != 0:
            raise RuntimeError(process.log_text()[-600:])
    finally:
        process.kill()
    with open(os.path.join(setup.data, name + '.json')) as f:
        out.update(clients.of_phase(next(p for p in json.load(f)['phases'] if p['name'] == 'write')))


def small_beside_large(setup, sizes, kind, per_s):
    """On used pages, where writing through the page cache is at its best."""
    seconds = sizes.beside_s + 2 * LEAD_S
    with store(setup, kind), pages.of_age('used', 2 * sizes.large * MB) as found, writer(setup, MB, seconds, per_s) as large:
        time.sleep(LEAD_S)
        with writer(setup, KB, sizes.beside_s) as small:
            pass
    return {'figures': {'p50': small['p50'], 'p99': small['p99'], 'small_per_s': small['requests_per_s'],
                        'large_per_s': large['requests_per_s']}, 'pages': found}


def small_writes(setup, sizes, kind):
    if kind == 'fio':
        return {'figures': {'flush_ms': fio.flush_ms(setup.data)}}
    with store(setup, kind) as server:
        out = {'write': write(setup, server, KB, sizes.small_of_weed if kind.startswith('weed') else sizes.small)}
        if kind == 'dfs':
            seconds, flushes = (metric(setup.volume, 'SeaweedFS_volumeServer_flush_seconds_' + x) for x in ('sum', 'count'))
            out['figures'] = {'flush_ms': seconds / flushes * 1000, 'writes_per_flush': sizes.small / flushes}
        return out


def hot_gets(setup, sizes, kind):
    kind, size = ('nginx', 1 << 20) if kind == 'nginx-mib' else (kind, MB)
    return {'read': whole(bench.by_wrk_get(setup, sizes, kind, size, CLIENTS)['read'])}


def seed(setup, sizes, kind):
    """The run that SeaweedFS publishes: one command that writes all and reads as many at random."""
    free, needed = shutil.disk_usage(setup.data).free, sizes.seed * MB + SEED_SPARED_BYTES
    if free < needed:
        raise special.Unavailable(f'it needs {needed / 1e9:.0f} GB, and {free / 1e9:.0f} are free in the folder for temporary files')
    with store(setup, kind, SEED_OPTIONS) as server:
        argv = [setup.dfs, 'benchmark', '-server', setup.master, '-size', str(MB), '-n', str(sizes.seed), '-json', 'seed.json']
        text, *_ = clients.run_measured(argv, server, setup.data, {'TMPDIR': setup.data}, limit_s=SEED_LIMIT_S)
    print(text, file=sys.stderr)
    with open(os.path.join(setup.data, 'seed.json')) as f:
        run = json.load(f)
    if not run['good']:
        raise RuntimeError(text[-600:])
    phases = {p['name']: clients.of_phase(p) for p in run['phases']}
    return {f'seed-{name}': {**p, **special.steadiness(p['series'], 1)} for name, p in phases.items()}


# name: (servers, function of (setup, sizes, kind))
TESTS = {
    'new': ((*large_report.DIRECT, 'dfs', 'dfs-off', 'weed', 'weed-fsync', 'baseline', 'dfs-on', 'fio-buffered'),
            lambda s, z, k: large_writes(s, z, k, 'new')),
    'used': (('fio-buffered', 'dfs-on', 'baseline', 'dfs', 'dfs-off', 'weed'), lambda s, z, k: large_writes(s, z, k, 'used')),
    'steady': (('dfs', 'baseline'), lambda s, z, k: small_beside_large(s, z, k, z.steady_per_s)),
    'flat-out': (('dfs', 'baseline'), lambda s, z, k: small_beside_large(s, z, k, 0)),
    'burst': (('dfs', 'baseline'), burst),
    'small': (('fio', 'baseline', 'dfs', 'weed', 'weed-fsync', 'dfs-none'), small_writes),
    'get': (('nginx-mib', 'nginx', 'dfs', 'baseline'), hot_gets),
    'cliff': (('dfs',), lambda s, z, k: special.cliff(s, z, k, objects=z.cliff)),
    'seed': (('dfs',), seed),
}
ONCE = ('cliff', 'seed')  # each takes more than a minute; after the rounds


def turns(tests, rounds):
    """(test, server, round); every other round takes the servers backwards, so that none always follows the same one."""
    for number in range(rounds):
        yield from ((t, kind, number) for t in tests if t not in ONCE for kind in TESTS[t][0][::-1 if number % 2 else 1])
    yield from ((t, kind, 0) for t in tests if t in ONCE for kind in TESTS[t][0])


def measure(setup, sizes, test, kind, number):
    """A run that got the wrong pages has a second try."""
    for _ in range(2):
        record = bench.measure(setup, sizes, TESTS[test][1], {'test': test, 'kind': kind, 'round': number})
        if large_report.counts(record):
            break
    return record


def run(o):
    """Yields the head, then the records."""
    setup, sizes = servers.Setup(os.path.join(o.build, 'dfs'), o.build, o.port), Sizes(o.scale)
    setup.weed, setup.baseline = weed_binary(), released_program(o.baseline, measured=True)
    yield {'machine': report.machine(setup.folder()), 'rounds': o.rounds, 'scale': o.scale, 'baseline': o.baseline, 'clients': CLIENTS,
           'sizes': vars(sizes)}
    for test, kind, number in turns(o.only, o.rounds):
        if test in ('get', *ONCE):
            pages.release()
        if not o.servers or kind in o.servers:
            yield measure(setup, sizes, test, kind, number)


def main():
    a = argparse.ArgumentParser(description=__doc__)
    a.add_argument('--build', default=os.path.join(ROOT, 'build/release'), type=os.path.abspath)
    a.add_argument('--only', default=list(TESTS), type=lambda x: x.split(','), help='some of ' + ','.join(TESTS))
    a.add_argument('--servers', default=[], type=lambda x: x.split(','), help='only these, such as dfs,baseline,fio-direct')
    a.add_argument('--rounds', type=int, default=3)
    a.add_argument('--scale', type=float, default=1, help='share of the objects and seconds, to see that everything runs')
    a.add_argument('--port', type=int, default=26200)
    a.add_argument('--baseline', metavar='COMMIT', default='184e384')
    a.add_argument('--records', default=os.path.join(ROOT, 'build/bench/large.jsonl'), type=os.path.abspath)
    a.add_argument('--report-only', action='store_true', help='only write the report of --records again')
    o = a.parse_args()
    unknown = set(o.only) - set(TESTS) | set(o.servers) - {kind for kinds, _ in TESTS.values() for kind in kinds}
    if unknown:
        a.error('no such test or server: ' + ', '.join(sorted(unknown)))
    if not o.report_only:
        os.makedirs(os.path.dirname(o.records), exist_ok=True)
        with open(o.records, 'w') as f:
            for record in run(o):
                print(json.dumps(record), file=f, flush=True)
    records = report.read_records(o.records)
    print(large_report.section(records))
    sys.exit(any('error' in x for x in records.rows))


if __name__ == '__main__':
    main()
