"""Turns the records of a run into the table of targets and the table of figures."""
import json
import math
import os
import platform
import re
import statistics
import subprocess
import sys
import textwrap
import time
import traceback

from servers import ROOT
from slowdisk import Unavailable


def first(path, pattern):
    try:
        with open(path) as f:
            m = re.search(pattern, f.read(), re.M)
            return m.group(1).strip() if m else '?'
    except OSError:
        return '?'


def output(*argv):
    try:
        return subprocess.run(argv, capture_output=True, text=True, check=False, cwd=ROOT).stdout.strip()
    except OSError:
        return ''


def machine(folder):
    memory = first('/proc/meminfo', r'^MemTotal:\s+(\d+)')
    changed = output('git', 'status', '--porcelain', '--untracked-files=no', '--', '*.c', '*.h')
    return {'model': first('/proc/cpuinfo', r'^model name\s*:\s*(.*)$'), 'cores': os.cpu_count(),
            'memory_gib': round(int(memory) / 1048576, 1) if memory.isdigit() else memory, 'kernel': platform.release(),
            'filesystem': output('findmnt', '-no', 'FSTYPE', '-T', folder) or '?',
            'commit': output('git', 'rev-parse', '--short', 'HEAD') + (' with changes' if changed else ''),
            'date': time.strftime('%Y-%m-%d %H:%M UTC', time.gmtime()), 'nginx': nginx_version()}


def machine_text(m):
    return (f"{m['model']}, {m['cores']} cores, {m['memory_gib']} GiB, Linux {m['kernel']}, {m['filesystem']}; {m['date']}, commit "
            f"{m['commit']}.")


def dfs_version(program):
    return output(program, 'version').splitlines()[0]


def nginx_version():
    for name in ('nginx', '/usr/sbin/nginx'):
        try:
            return subprocess.run([name, '-v'], capture_output=True, text=True, check=False).stderr.strip().split('/')[-1]
        except OSError:
            continue
    return '?'


NAMES = {'dfs': 'dfs', 'dfs-off': 'dfs `-writeCache off`', 'dfs-none': 'dfs `-durability none`', 'weed': 'SeaweedFS',
         'weed-fsync': 'SeaweedFS `fsync=true`', 'nginx': 'nginx', 'floor': 'minimal server', 'baseline': 'baseline',
         'dfs-apart': 'separate gateway', 'ceph': 'Ceph', 'nbdkit-fua': 'nbdkit `fuamode=force`'}
OPERATIONS = ('write', 'read', 'assign', 'lookup')
ERROR_CHARS_MAX = 100  # on a page; an error may quote a server's log


def record(test, kind, number, figures):
    print(f"{time.strftime('%H:%M:%S')} {test} {kind} {number}: {figures}", file=sys.stderr, flush=True)
    return {'test': test, 'kind': kind, 'round': number, 'figures': figures}


def in_turn(number, kinds, turn):
    """Yields the records of one round.  turn(kind) yields (test, kind, figures), and a failure ends only that turn.  Every other round takes
    the kinds backwards, so that none always follows the same one."""
    for kind in list(kinds)[::-1 if number % 2 else 1]:
        try:
            yield from (record(test, measured, number, figures) for test, measured, figures in turn(kind))
        except Unavailable as e:
            yield {'test': '', 'kind': kind, 'skipped': str(e)}
        except Exception as e:
            traceback.print_exc()
            yield {'test': '', 'kind': kind, 'error': repr(e)}


def in_rounds(rounds, kinds, turn):
    for number in range(rounds):
        yield from in_turn(number, kinds, turn)


class Records:
    """Medians over the rounds."""

    def __init__(self, lines):
        self.head, self.rows = lines[0], lines[1:]

    def values(self, test, kind, op, field):
        out = []
        for r in self.rows:
            v = (r.get(op) or {}).get(field) if field else r.get(op)
            if r['test'] == test and r['kind'] == kind and v is not None:
                out.append((r['round'], v))
        return out

    def median(self, test, kind, op, field=None):
        v = [x for _, x in self.values(test, kind, op, field)]
        return statistics.median(v) if v else None

    def ratios(self, over, under):
        """The quotient in each round; both arguments are (test, kind, op, field)."""
        a, b = dict(self.values(*over)), dict(self.values(*under))
        return [a[i] / b[i] for i in a if b.get(i)]

    def ratio(self, over, under):
        q = self.ratios(over, under)
        return statistics.median(q) if q else None

    def figure(self, test, kind, name):
        return self.median(test, kind, 'figures', name)


def read_records(path):
    with open(path) as f:
        return Records([json.loads(line) for line in f])


def quotient(a, b):
    return a / b if a is not None and b else None


class Row:
    """What is measured against a target; at_most: smaller is better.  Without a target it is only told."""

    def __init__(self, what, target, value, at_most=True, unit='', detail='', digits=2):
        if value is not None and target is not None:  # what is printed is what is judged, so rounding must not reach the target
            value = (math.ceil if at_most else math.floor)(round(value * 10 ** digits, 6)) / 10 ** digits
        self.digits = digits
        self.what, self.target, self.value, self.at_most, self.unit, self.detail = what, target, value, at_most, unit, detail

    def cells(self):
        sign = '<=' if self.at_most else '>='
        if self.value is None:
            return f"| {self.what} | {f'{sign} {self.target:g}{self.unit}' if self.target is not None else '-'} | not measured | - | |"
        if self.target is None:
            return f'| {self.what} | - | {self.value:,.{self.digits}f}{self.unit} | - | {self.detail} |'
        met = self.value <= self.target if self.at_most else self.value >= self.target
        digits = 0 if self.value >= 1000 else self.digits
        return (f'| {self.what} | {sign} {self.target:,g}{self.unit} | {self.value:,.{digits}f}{self.unit} | '
                f"{'met' if met else 'missed'} | {self.detail} |")


def us(r, test, kind, op):
    v = r.median(test, kind, op, 'server_us')
    return '-' if v is None else f'{v:.1f}'


def rate(r, test, kind, op):
    v = r.median(test, kind, op, 'requests_per_s')
    return '-' if v is None else f'{v:,.0f}'


def calls_row(r, what, target, test, kind):
    names = r.values(test, kind, 'calls', 'names')
    return Row(what, target, r.median(test, kind, 'calls', 'calls'), digits=1,
               detail=', '.join(f'{k} {v:g}' for k, v in names[0][1].items()) if names else '')


def cpu_rows(r):
    out = []
    for other, target in (('floor', 1.35), ('nginx', 0.75), ('weed', 0.17)):
        out.append(Row(f'GET 1 KB, server CPU per request, dfs : {NAMES[other]}', target,
                       r.ratio(('get64', 'dfs', 'read', 'server_us'), ('get64', other, 'read', 'server_us')),
                       detail=f"{us(r, 'get64', 'dfs', 'read')} us : {us(r, 'get64', other, 'read')} us"))
    for c, target in ((1, 4), (16, 3.3)):
        out.append(calls_row(r, f'system calls per 1 KB GET, concurrency {c}', target, f'calls{c}', 'dfs'))
    for kind, mode in (('dfs', 'group'), ('dfs-none', 'none')):
        out.append(calls_row(r, f'system calls per 1 KB write, `-durability {mode}`, concurrency 16', None, 'post-calls16', kind))
    put, get, weed = us(r, 'post64', 'dfs-none', 'write'), us(r, 'get64', 'dfs', 'read'), us(r, 'post64', 'weed', 'write')
    out.append(Row('server CPU per 1 KB request, unflushed POST : GET', 1.9,
                   r.ratio(('post64', 'dfs-none', 'write', 'server_us'), ('get64', 'dfs', 'read', 'server_us')), detail=f'{put} us : {get} us'))
    out.append(Row('server CPU per unflushed 1 KB POST, dfs : SeaweedFS', 0.2,
                   r.ratio(('post64', 'dfs-none', 'write', 'server_us'), ('post64', 'weed', 'write', 'server_us')),
                   detail=f'{put} us : {weed} us'))
    return out


def rate_row(r, what, target, test, op, kind, other):
    return Row(f'{what}, {NAMES[kind]} : {NAMES[other]}', target,
               r.ratio((test, kind, op, 'requests_per_s'), (test, other, op, 'requests_per_s')), at_most=False,
               detail=f'{rate(r, test, kind, op)}/s : {rate(r, test, other, op)}/s')


def benchmark_rows(r):
    out = [
        rate_row(r, '1 KB writes, concurrency 100', 0.5, '1k100', 'write', 'dfs', 'dfs-none'),
        rate_row(r, '1 KB writes, concurrency 100', 2, '1k100', 'write', 'dfs', 'weed'),
    ]
    out.append(Row('server CPU per cached 1 MB GET, dfs : nginx', 1.0,
                   r.ratio(('get1m16', 'dfs', 'read', 'server_us'), ('get1m16', 'nginx', 'read', 'server_us')),
                   detail=f"{us(r, 'get1m16', 'dfs', 'read')} us : {us(r, 'get1m16', 'nginx', 'read')} us"))
    return out


def cliff_rows(r, test='cliff', where=''):
    f = lambda name, kind='dfs': r.figure(test, kind, name)  # noqa: E731
    weed = '' if f('median', 'weed') is None else '; SeaweedFS {:.2f}'
    runs = [x for _, x in r.values(test, 'dfs', 'figures', 'slowest_to_median')]
    out = [Row(f'slow disk{where}: slowest second : median, in the worst run', 0.9, min(runs, default=None), at_most=False,
               detail=f"runs {', '.join(map(cell, runs))}; median {f('median') or 0:.0f} objects/s" +
               (f"; floor {f('slowest_to_median', 'fio'):.2f}: fio" if f('median', 'fio') else '') +
               (weed and weed.format(f('slowest_to_median', 'weed')))),
           Row(f'slow disk{where}: slowest second : best three', 0.8, f('slowest_to_best3'), at_most=False,
               detail=f"best three {f('best3') or 0:.0f}/s" + (weed and weed.format(f('slowest_to_best3', 'weed')))),
           Row(f'slow disk{where}: seconds without a write', 0, sum(x for _, x in r.values(test, 'dfs', 'figures', 'seconds_at_zero')),
               detail=f"of {f('seconds') or 0:.0f} in each run" + (weed and f"; SeaweedFS {f('seconds_at_zero', 'weed'):.0f}"))]
    for name, target in (('p999', 3), ('max', 10)):
        q = [quotient(r.median(test, k, 'write', name), r.median(test, k, 'write', 'p50')) for k in ('dfs', 'weed')]
        out.append(Row(f'slow disk{where}: {"p99.9" if name == "p999" else "max"} : p50', target, q[0],
                       detail=f"{r.median(test, 'dfs', 'write', name) or 0:.0f} : {r.median(test, 'dfs', 'write', 'p50') or 0:.0f} ms" +
                       (f'; SeaweedFS {q[1]:.1f}' if q[1] else '')))
    return out


def other_rows(r):
    cold = quotient(r.figure('cold', 'dfs', 'beside'), r.figure('cold', 'dfs', 'alone'))
    out = [Row('cached GETs, during reads from a slow disk : alone', 0.8, cold, at_most=False,
               detail=f"{r.figure('cold', 'dfs', 'beside') or 0:,.0f}/s : {r.figure('cold', 'dfs', 'alone') or 0:,.0f}/s, "
               f"{r.figure('cold', 'dfs', 'cold') or 0:,.0f} uncached/s")]
    out.append(Row('index memory, bytes per file', 22, r.figure('startup', 'dfs', 'again_bytes_per_needle')))
    out.append(Row('index memory, bytes per file, peak while loading', 24, r.figure('startup', 'dfs', 'again_peak_bytes_per_needle')))
    out.append(Row('index memory, bytes per file, peak while the index grows', 24,
                   r.figure('growth', 'dfs', 'peak_bytes_per_needle'), detail='the map alone'))
    out.append(Row('start-up, index entries per CPU second', 5e6, r.figure('startup', 'dfs', 'again_rows_per_cpu_s'), at_most=False,
                   detail=f"first start {r.figure('startup', 'dfs', 'first_rows_per_cpu_s') or 0:,.0f}; listening after "
                   f"{r.figure('startup', 'dfs', 'again_port_s') or 0:.2f} s, loaded after "
                   f"{r.figure('startup', 'dfs', 'again_s') or 0:.2f} s"))
    out.append(Row('memory (RSS) with 1 MB files, concurrency 100', 256, r.median('1m100', 'dfs', 'rss_mb'), unit=' MiB'))
    out.append(Row('10,000 idle connections, bytes each', 1024, r.figure('idle', 'dfs', 'bytes_each')))
    out.append(Row('connections accepted of a burst of 8,000', 8000, r.figure('idle', 'dfs', 'burst_taken'), at_most=False))
    return out


def master_rows(r):
    out = []
    for test, op, what in (('assign16', 'assign', '/dir/assign'), ('lookup16', 'lookup', '/dir/lookup')):
        each = r.median(test, 'dfs', op, 'server_us')
        out.append(Row(f'`{what}`, responses per CPU second', 1e5, quotient(1e6, each), at_most=False,
                       detail=f"{rate(r, test, 'dfs', op)}/s with the client on the same cores; SeaweedFS {rate(r, test, 'weed', op)}/s"))
    out.append(Row('server CPU per `/dir/assign`, dfs : minimal server', None,
                   r.ratio(('assign16', 'dfs', 'assign', 'server_us'), ('assign16', 'floor', 'assign', 'server_us')),
                   detail=f"{us(r, 'assign16', 'dfs', 'assign')} us : {us(r, 'assign16', 'floor', 'assign')} us"))
    each = r.figure('assign-grpc', 'dfs', 'master_us')
    out.append(Row('gRPC `Assign`, responses per CPU second of the master', 1e5, quotient(1e6, each), at_most=False,
                   detail=f"{each or 0:.1f} us each, requested by `weed benchmark` at "
                   f"{r.figure('assign-grpc', 'dfs', 'assigns_per_s') or 0:,.0f}/s"))
    return out


def neighbour_rows(r):
    f = lambda name: r.figure('stopped', 'dfs', name)  # noqa: E731
    return [Row('p99 latency of 1 KB writes, during 50 stalled uploads : alone', 2, quotient(f('beside_p99_ms'), f('alone_p99_ms')),
                detail=f"{f('beside_p99_ms') or 0:.1f} : {f('alone_p99_ms') or 0:.1f} ms, measured from the scheduled start"),
            Row('maximum latency of those writes', None, f('beside_worst_ms'), unit=' ms', digits=0,
                detail=f"alone {f('alone_worst_ms') or 0:.0f} ms")] + [
            Row(f'share of the busiest event loop, concurrency {c}', None, r.figure('balance', 'dfs', f'busiest_{c}'),
                detail='a few connections from one host deliberately share a loop' if c < 32 else '') for c in (4, 16, 100)]


def target_table(r):
    rows = cpu_rows(r) + benchmark_rows(r)
    for test, where in (('cliff', ''), ('cliff-raid10', ' on RAID10')):
        if any(x['test'] == test and 'figures' in x for x in r.rows):
            rows += cliff_rows(r, test, where)
    rows += other_rows(r) + master_rows(r) + neighbour_rows(r)
    return table_of(rows)


def table_of(rows):
    return table(['measurement', 'target', 'result', '', 'details'], []) + [x.cells() for x in rows]


def cell(v, digits=2):
    return '-' if v is None else f'{v:,.{digits}f}'


def text_of(v):
    if v is None or isinstance(v, str):
        return '-' if v is None else v
    if isinstance(v, (tuple, list)):
        return ' / '.join(map(text_of, v))
    return f'{v:,.0f}' if abs(v) >= 100 else f'{v:.3g}'


def table(head, rows):
    return [f"| {' | '.join(map(text_of, row))} |" for row in (head, ['---'] * len(head), *rows)]


def figure_table(r):
    out = ['| test | operation | server | rounds | requests/s (min .. max) | p50 ms | p99 ms | p99.9 ms | max ms | server us | client us | '
           'RSS MiB | failed |',
           '| --- | --- | --- | --- | --- | --- | --- | --- | --- | --- | --- | --- | --- |']
    seen = []
    for row in r.rows:
        for op in OPERATIONS:
            key = (row['test'], op, row['kind'])
            if op in row and key not in seen:
                seen.append(key)
    tests = list(dict.fromkeys(x['test'] for x in r.rows))
    for test, op, kind in sorted(seen, key=lambda k: (tests.index(k[0]), k[1] != 'write')):
        v = [x for _, x in r.values(test, kind, op, 'requests_per_s')]
        worst = max([x for _, x in r.values(test, kind, op, 'max')], default=None)
        m = lambda name: r.median(test, kind, op, name)  # noqa: E731
        out.append(f"| {test} | {op} | {NAMES[kind]} | {len(v)} | {cell(m('requests_per_s'), 0)} ({min(v):,.0f} .. {max(v):,.0f}) | "
                   f"{cell(m('p50'))} | {cell(m('p99'))} | {cell(m('p999'))} | {cell(worst, 1)} | "
                   f"{cell(m('server_us'), 1)} | {cell(m('client_us'), 1)} | {cell(r.median(test, kind, 'rss_mb'), 0)} | "
                   f"{sum(x for _, x in r.values(test, kind, op, 'failed')):.0f} |")
    return out


def call_table(r):
    out = []
    for row in r.rows:
        if 'calls' in row:
            what, c = row['test'].split('calls')
            out.append(f"| {'write' if what else 'GET'} | {c} | {NAMES[row['kind']]} | {row['calls']['calls']:.2f} | " +
                       ', '.join(f'{k} {v:g}' for k, v in row['calls']['names'].items()) + ' |')
    return out and ['| request | concurrency | server | calls per request | calls |', '| --- | --- | --- | --- | --- |'] + out


def baseline_table(r):
    out = ['| test | operation | requests/s, dfs : baseline (min .. max) | server CPU, dfs : baseline (min .. max) |', '| --- ' * 4 + '|']
    for test, op in dict.fromkeys((x['test'], op) for x in r.rows for op in OPERATIONS if op in x):
        ratios = (r.ratios((test, 'dfs', op, field), (test, 'baseline', op, field)) for field in ('requests_per_s', 'server_us'))
        cells = (f'{statistics.median(q):.2f} ({min(q):.2f} .. {max(q):.2f})' if q else '-' for q in ratios)
        out.append(f"| {' | '.join([test, op, *cells])} |")
    return out


METHOD = """Clients and servers share this machine and use loopback. Every comparison uses the same client for all servers. dfs flushes each
write to disk before it responds, except with `-durability none`. SeaweedFS does not flush, except where the client sends `fsync=true`.
A round runs each test on all servers in turn, each time with an empty data directory and one replica. Figures are medians over {rounds}
round(s), and a ratio is the median of the rounds' ratios. KB means 1,024 bytes and MB 1,000,000 bytes."""

LEGEND = """`1k100` and `1m100` run `dfs benchmark` with files of 1 KB or 1 MB and 100 connections; a write includes its
assign. `get64`, `get1m16` and `post64` run wrk against the volume server, and `assign16` and `lookup16` against the master. `cliff` is the
slow-disk test above. nginx serves static files, and the minimal server is a bare epoll loop with a constant response. CPU times are
microseconds per request, summed over all threads."""

SLOW_DISK = """In the slow-disk test, `dfs benchmark` writes 1 MB files to a disk that is throttled to 120 MB/s, with at most 1 GiB of dirty
pages. Each server has 3 GiB for itself and its page cache. dfs runs once in each round. The throttle itself is uneven, so fio's flushed
direct writes to the same disk give the floor."""


def disturbance(r):
    """Describes how quiet the machine was."""
    shares, warmed = [x['others'] for x in r.rows if 'others' in x] or [0], r.head['warmed']
    return (f'Kernel threads, other processes and the host took a median of {statistics.median(shares):.0%} of the CPUs, and at most '
            f"{max(shares):.0%}. {warmed['gib']:.0f} GiB of free memory were touched before the first test, because a virtual machine "
            'pays several times the measured cost for a page that its host has not yet backed.')


def not_measured(r):
    notes = [f"- {x['test']} {x['kind']}: {'skipped, ' + x['skipped'] if 'skipped' in x else x['error'][:ERROR_CHARS_MAX]}"
             for x in r.rows if 'skipped' in x or 'error' in x]
    return notes and ['Not measured:', '', *dict.fromkeys(notes), '']


def paragraph(text, indent=''):
    return textwrap.fill(' '.join(text.split()), 132, break_on_hyphens=False, subsequent_indent=indent)


def shortened(scale):
    return f'**This run was shortened by a factor of {scale:g}, so its figures mean nothing.** ' if scale != 1 else ''


def publish(results, heading, method, table):
    """Prints a section, and appends it to the page `results` if one is given."""
    text = '\n'.join(['', '## ' + heading, '', paragraph(method), '', *table, ''])
    print(text)
    if results:
        with open(results, 'a') as f:
            f.write(text)


def publish_run(path, results):
    """Publishes a file of bench.py's records."""
    r = read_records(path)
    text = [disturbance(r), '']
    if r.head['baseline']:
        text += [f"### Compared with {r.head['baseline']}", '', *baseline_table(r), '']
    else:
        text += ['### Targets', '', *target_table(r), '', SLOW_DISK, '']
    text += [*not_measured(r), '### All figures', '', LEGEND, '', *figure_table(r)]
    if calls := call_table(r):
        text += ['', '### System calls', '', 'They are counted by `strace -c`, which slows the server and so makes its batches larger.', '',
                 *calls]
    publish(results, 'One volume server', f"{machine_text(r.head['machine'])} {METHOD.format(rounds=r.head['rounds'])}", text)
