#!/usr/bin/env python3
"""Compares dfs with SeaweedFS, nginx and a minimal HTTP server, and reports each target as met or missed.

Every comparison uses one client for all servers.  Each round runs each test on all servers in turn, so that other activity on the
machine affects them alike, and each server starts with an empty directory.  The exit status says only whether everything could be
measured: nothing fails because a machine is slow.
"""
import argparse
import json
import os
import resource
import shutil
import statistics
import subprocess
import sys
import time

import clients
import neighbours
import report
import servers
import special
import warm
from kit.client import get_json
from kit.release import released_program
from kit.system import weed_binary

KB, MB = 1024, 1000000
ASSIGN_ANSWER_BYTES, GRPC_ASSIGNS = 96, 15000
STORES = ('dfs', 'dfs-none', 'weed', 'weed-fsync')


class Sizes:
    """The length of the tests.  A faster server gets more small requests, so that each runs for some seconds."""

    def __init__(self, quick):
        self.rounds = 1 if quick else 3
        self.small = {'weed': 15000, 'weed-fsync': 6000}
        self.small_of_dfs = 40000
        self.large = 800
        self.fill_small, self.fill_large = 10000, 200
        self.wrk_s = 2
        self.calls_s = 2

    def n(self, size, kind):
        return self.small.get(kind, self.small_of_dfs) if size == KB else self.large


def by_dfs_benchmark(setup, sizes, kind, size, c, phases=('write', 'read')):
    server = servers.start_store(setup, kind)
    try:
        results = {phase: clients.dfs_benchmark(setup, server, phase, size, sizes.n(size, kind), c) for phase in phases}
        return {**results, 'rss_mb': server.rss_mb()}
    finally:
        server.stop()


def by_wrk_get(setup, sizes, kind, size, connections):
    count = sizes.fill_small if size == KB else sizes.fill_large
    if kind == 'nginx':
        server = servers.start_nginx(setup, size, count)
    elif kind == 'floor':
        server = servers.start_floor(setup, size + 31)
    else:
        server = servers.start_store(setup, kind)
    try:
        if kind not in ('nginx', 'floor'):
            clients.dfs_benchmark(setup, server, 'write', size, count, 16)
            for _ in range(4):  # what was written past the page cache may be hot only after several reads
                clients.dfs_benchmark(setup, server, 'read', size, count, 16, ['-readSequentially'])
        settle_needles(setup)
        lines = os.path.join(setup.data, 'list.txt')
        # one pass unmeasured: caches of descriptors and pages are warm for all
        clients.wrk(setup, server, 'get.lua', connections, 1, [lines])
        before = server.disk_read_bytes()
        r = clients.wrk(setup, server, 'get.lua', connections, sizes.wrk_s, [lines])
        return {'read': {**r, 'disk_share': report.quotient(server.disk_read_bytes() - before, r['n'] * size)}, 'rss_mb': server.rss_mb()}
    finally:
        server.stop()


def settle_needles(_setup):
    """What was just written is flushed, so that no write-back runs beside the reads."""
    os.sync()
    time.sleep(0.3)


def by_wrk_post(setup, sizes, kind, size, connections):
    server = servers.start_store(setup, kind)
    try:
        path = os.path.join(setup.data, 'ranges.txt')
        volumes = servers.ranges(setup, path)
        r = clients.wrk(setup, server, 'post.lua', connections, sizes.wrk_s, [path, size, *['?fsync=true'] * (kind == 'weed-fsync')])
        return {'write': r, 'volumes': volumes, 'rss_mb': server.rss_mb()}
    finally:
        server.stop()


def ask_master(setup, sizes, kind, connections, lookup=False):
    """Assigns, or look-ups of a volume; the floor answers as many bytes, by one thread as a master has."""
    if kind == 'floor':
        server = servers.start_floor(setup, ASSIGN_ANSWER_BYTES, 1)
    else:
        server = servers.start_store(setup, kind)
    try:
        path, line = os.path.join(setup.data, 'master.txt'), 'dir/assign?collection=benchmark'
        if lookup:
            fid = get_json(f'http://{setup.master}/{line}')['fid']
            line = f"dir/lookup?volumeId={fid.split(',')[0]}"
        with open(path, 'w') as f:
            f.write(line + '\n')
        url = server.url if kind == 'floor' else f'http://{setup.master}'
        r = clients.wrk(setup, server, 'get.lua', connections, sizes.wrk_s, [path], url=url)
        return {'lookup' if lookup else 'assign': r, 'rss_mb': server.rss_mb()}
    finally:
        server.stop()


def grpc_assigns(setup, sizes, kind):
    """SeaweedFS's benchmark asks for each id by gRPC; the master has a thread of its own, which does little else meanwhile."""
    server = servers.start_store(setup, kind)
    try:
        before = server.threads_cpu_s()['dfs-master']
        r = clients.weed_benchmark(setup, server, 'write', KB, GRPC_ASSIGNS, 16)
        used = server.threads_cpu_s()['dfs-master'] - before
        return {'figures': {'master_us': clients.per_request_us(used, r['n']), 'assigns_per_s': r['requests_per_s']}}
    finally:
        server.stop()


def calls_of_get(setup, sizes, kind, connections):
    if kind == 'nginx':
        server = servers.start_nginx(setup, KB, 1000)
    elif kind == 'floor':
        server = servers.start_floor(setup, KB + 31)
    else:
        server = servers.start_store(setup, kind)
    try:
        if kind not in ('nginx', 'floor'):
            clients.dfs_benchmark(setup, server, 'write', KB, 1000, 16)
        lines = os.path.join(setup.data, 'list.txt')
        clients.wrk(setup, server, 'get.lua', connections, 1, [lines])
        return {'calls': clients.count_calls(setup, server, 'get.lua', connections, sizes.calls_s, [lines])}
    finally:
        server.stop()


def calls_of_post(setup, sizes, kind, connections):
    server = servers.start_store(setup, kind)
    try:
        path = os.path.join(setup.data, 'ranges.txt')
        servers.ranges(setup, path)
        clients.wrk(setup, server, 'post.lua', connections, 1, [path, KB])
        servers.ranges(setup, path)  # ids that were not used yet
        return {'calls': clients.count_calls(setup, server, 'post.lua', connections, sizes.calls_s, [path, KB])}
    finally:
        server.stop()


# name: (servers, function of (setup, sizes, kind), every round? (or for which servers), in a quick run?)
TESTS = {
    '1k100': (STORES, lambda s, z, k: by_dfs_benchmark(s, z, k, KB, 100, ['write']), True, True),
    '1m100': (('dfs', 'weed'), lambda s, z, k: by_dfs_benchmark(s, z, k, MB, 100), True, True),
    'get64': (('floor', 'dfs', 'nginx', 'weed'), lambda s, z, k: by_wrk_get(s, z, k, KB, 64), True, True),
    'get1m16': (('dfs', 'nginx', 'weed'), lambda s, z, k: by_wrk_get(s, z, k, MB, 16), True, True),
    'post64': (STORES, lambda s, z, k: by_wrk_post(s, z, k, KB, 64), True, True),
    'assign16': (('floor', 'dfs', 'weed'), lambda s, z, k: ask_master(s, z, k, 16), True, True),
    'lookup16': (('dfs', 'weed'), lambda s, z, k: ask_master(s, z, k, 16, lookup=True), False, False),
    'assign-grpc': (('dfs',), grpc_assigns, False, True),
    'calls1': (('floor', 'dfs', 'nginx'), lambda s, z, k: calls_of_get(s, z, k, 1), False, False),
    'calls16': (('floor', 'dfs', 'nginx'), lambda s, z, k: calls_of_get(s, z, k, 16), False, True),
    'post-calls16': (('dfs', 'dfs-none'), lambda s, z, k: calls_of_post(s, z, k, 16), False, True),
    'balance': (('dfs',), neighbours.balance, False, True),
    'stopped': (('dfs',), neighbours.stopped_uploads, False, False),
    'idle': (('dfs',), special.idle_connections, False, False),
    'startup': (('dfs',), special.start_up, False, False),
    'growth': (('dfs',), special.map_growth, False, True),
    'cold': (('dfs',), special.cold_reads, False, False),
    'cliff': (('dfs', 'weed', 'fio'), special.cliff, ('dfs',), False),
    'cliff-raid10': (('dfs', 'weed'), special.cliff_raid10, False, False),
}


def brief(record):
    out = []
    for op in report.OPERATIONS:
        if op in record:
            r = record[op]
            out.append(f"{op} {r['requests_per_s']:,.0f}/s p99 {r['p99']} ms, server {r['server_us']:.1f} us, "
                       f"client {r['client_us']:.1f} us" + (f", {r['failed']:.0f} FAILED" if r['failed'] else ''))
    if 'calls' in record:
        out.append(f"{record['calls']['calls']:.2f} calls/request {record['calls']['names']}")
    if 'pages' in record:
        out.append('{age} pages cost {before_us:.0f} us a MB before, {during_us:.0f} during, '
                   '{after_us:.0f} after, {used_us:.0f} just freed'.format(**record['pages']) +
                   ('' if record['pages']['proven'] else ': NOT PROVEN'))
    out += [f'{k} {record[k]}' for k in record if k in ('skipped', 'error', 'figures')]
    return '; '.join(out)


def warm_up(setup, sizes, test):
    """The first test once for nothing: what runs first after the memory was touched pays for pages that the host took back."""
    kinds, function, _, _ = TESTS[test]
    for kind in kinds[:1]:
        try:
            servers.settle()
            function(setup, sizes, kind)
        except (special.Unavailable, RuntimeError, OSError, ValueError, KeyError, statistics.StatisticsError) as e:
            print(f'warming up with {test} {kind}: {e!r}', file=sys.stderr, flush=True)


def measure(setup, sizes, function, record):
    """One run; the record, which names it, gets its figures or why there are none."""
    try:
        setup.folder()  # first: freeing the blocks of the run before is work for the disk, too
        servers.settle()
        clients.other_shares.clear()
        record.update(function(setup, sizes, record['kind']))
    except special.Unavailable as e:
        record['skipped'] = str(e)
    except (RuntimeError, OSError, ValueError, KeyError, subprocess.SubprocessError) as e:
        record['error'] = repr(e)[-1000:]
    if clients.other_shares:
        record['others'] = max(clients.other_shares)
    print(f"{time.strftime('%H:%M:%S')} {record['test']} {record['kind']} {record['round']}: {brief(record)}", file=sys.stderr, flush=True)
    return record


def run(options, setup, sizes):
    chosen = [t for t in options.only.split(',') if t] or [t for t in TESTS if TESTS[t][3] or not options.quick]
    bad = 0
    with open(options.records, 'w') as records:
        warmed = warm.memory(options.quick)
        print(f"touched {warmed['gib']:.1f} GiB of memory in {warmed['s']:.0f} s", file=sys.stderr, flush=True)
        records.write(json.dumps({'machine': report.machine(setup.data), 'quick': options.quick, 'rounds': sizes.rounds,
                                  'warmed': warmed, 'baseline': options.baseline}) + '\n')
        if not options.quick:
            warm_up(setup, sizes, chosen[0])
        for number in range(sizes.rounds):
            for test in chosen:
                kinds, function, every_round, _ = TESTS[test]
                if number > 0 and every_round is not True:
                    kinds = every_round or ()
                if setup.baseline:
                    kinds = ('dfs', 'baseline')[::-1 if number % 2 else 1] * ('dfs' in kinds)
                for kind in kinds:
                    record = measure(setup, sizes, function, {'test': test, 'kind': kind, 'round': number})
                    bad += 'error' in record
                    records.write(json.dumps(record) + '\n')
                    records.flush()
    return bad


def main():
    build = os.path.join(servers.ROOT, 'build/release')
    a = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    a.add_argument('--quick', action='store_true')
    a.add_argument('--rounds', type=int, default=0)
    a.add_argument('--only', default='', help='some of ' + ','.join(TESTS))
    a.add_argument('--baseline', metavar='COMMIT', help='compare dfs with this commit instead of the other servers')
    a.add_argument('--build', default=build)
    a.add_argument('--port', type=int, default=26100)
    a.add_argument('--records', default='')
    a.add_argument('--results', default='')
    a.add_argument('--report-only', action='store_true', help='only write the report of --records again')
    o = a.parse_args()
    o.build = os.path.abspath(o.build)
    os.makedirs(os.path.join(servers.ROOT, 'build/bench'), exist_ok=True)
    o.records = o.records or os.path.join(servers.ROOT, 'build/bench/records.jsonl')
    bad = 0
    if not o.report_only:
        for program in ('wrk', 'nginx', 'strace'):
            if shutil.which(program) is None and not os.path.exists('/usr/sbin/' + program):
                sys.exit(f'no {program}: run `make deps-bench`')
        resource.setrlimit(resource.RLIMIT_NOFILE, (min(65536, resource.getrlimit(resource.RLIMIT_NOFILE)[1]),) * 2)
        setup = servers.Setup(os.path.join(o.build, 'dfs'), o.build, o.port)
        setup.weed = weed_binary()
        setup.baseline = o.baseline and released_program(o.baseline, measured=True)
        sizes = Sizes(o.quick)
        sizes.rounds = o.rounds or sizes.rounds
        setup.folder()
        bad = run(o, setup, sizes)
    report.publish_run(o.records, o.results)
    print(f'records: {o.records}', file=sys.stderr)
    sys.exit(1 if bad else 0)


if __name__ == '__main__':
    main()
