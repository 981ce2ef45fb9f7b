"""Turns the records of large.py into the section "Large objects"."""
import statistics

import pages
import report
from report import Row, cell, quotient

DIRECT = {'fio-direct': 'fio direct, no flush', 'fio-flushed': 'fio direct, fdatasync every 16 writes',
          'fio-direct-huge': 'fio direct from huge pages, no flush', 'fio-flushed-huge': 'fio direct from huge pages, with fdatasync'}
NAMES = {'dfs-on': 'dfs `-writeCache on`', 'dfs-off': 'dfs `-writeCache off`', **report.NAMES,
         'fio-buffered': 'fio buffered, one flush at the end',
         'nginx-mib': 'nginx with files of 1 MiB, which fit one folio', **DIRECT}
# field: (unit, divisor, digits)
UNITS = {'bytes_per_s': (' MB/s', 1e6, 0), 'requests_per_s': ('/s', 1, 0), 'server_us': (' us', 1, 0), 'p99': (' ms', 1, 1)}

LEGEND = '''Command: `make bench-large`; all on loopback, {clients} requests at a time. The baseline is commit {baseline}.
Both flush, and SeaweedFS does so only with `fsync=true`. `dfs benchmark` is the client of all. Figures are medians of
{rounds} rounds in turns, with the least and the greatest; a ratio is the median of those of the rounds. The cliff test and the run of
{seed:,} objects are made once; the latter on preallocated volumes of 60,000 MB. Each file of nginx is written by one call.'''
PAGES = '''The host of a virtual machine may take free memory back. A page that it has to make again is *new*, any other is *used*. The
benchmark holds all used pages, which leaves new ones; for a run on used pages it frees them as the page cache grows. Before, during
and after each run it times the first touch of the next pages: they are new if that costs at least {factor} times as much as for pages just
freed. A run is proven if all three probes agree with its name, and only proven runs count; a machine without such a host has no new pages.

dfs, the baseline and direct fio without flushes write {large:,} MB a run, the others {large_short:,}. fio writes one preallocated file,
by libaio at a depth of {clients}; without direct I/O the kernel takes those writes one by one. Direct writes fill no page cache, but
their speed depends on whether the buffers are in one piece: fio gets scattered pages of 4 KB, or asks for huge pages.'''


def counts(record):
    return 'pages' not in record or record['pages']['proven']


def key_of(test, kind, op, field):
    return test, kind, 'figures' if kind.startswith('fio') else op, field


def spread(r, key):
    unit, divisor, digits = UNITS[key[3]]
    v = [x / divisor for _, x in r.values(*key)]
    return f'{cell(statistics.median(v), digits)}{unit} ({cell(min(v), digits)} .. {cell(max(v), digits)})' if v else '-'


def against(r, what, target, test, other, field, op='write', more=''):
    """dfs : the other; rates are to be high, all else low."""
    ours, theirs = (key_of(test, kind, op, field) for kind in ('dfs', other))
    return Row(f'{what}, dfs : {NAMES.get(other, other)}', target, r.ratio(ours, theirs), at_most=not field.endswith('_per_s'),
               detail=f'{spread(r, ours)} : {spread(r, theirs)}{more}')


def both(r, test, op, field, digits=0, others=('baseline',)):
    return ' : '.join(cell(r.median(test, kind, op, field), digits) for kind in ('dfs', *others))


def write_rows(r):
    targets = {**dict.fromkeys(DIRECT), 'fio-direct': 0.8, 'weed': 1.1, 'weed-fsync': None, 'baseline': None}
    return [*(against(r, '1 MB writes, new pages', target, 'new', other, 'bytes_per_s') for other, target in targets.items()),
            against(r, '1 MB writes, new pages, server CPU', 0.25, 'new', 'weed', 'server_us'),
            against(r, '1 MB writes, used pages', 1, 'used', 'baseline', 'bytes_per_s'),
            against(r, '1 MB writes, used pages, server CPU', 1, 'used', 'baseline', 'server_us')]


def read_rows(r):
    sizes = r.head['sizes']
    return [against(r, what, target, test, other, field, 'read', f"; share from the disk {both(r, test, 'read', 'disk_share', 2, [other])}")
            for what, target, test, other, field in (
                (f"first read of {sizes['large']:,} objects just written, new pages", None, 'new', 'baseline', 'bytes_per_s'),
                (f"first read of a burst of {sizes['burst']}", None, 'burst', 'baseline', 'bytes_per_s'),
                ('hot GET of 1 MB, server CPU', 1, 'get', 'nginx', 'server_us'),
                ('hot GET of 1 MB, server CPU', None, 'get', 'nginx-mib', 'server_us'),
                ('hot GET of 1 MB, server CPU', None, 'get', 'baseline', 'server_us'))]


def beside_rows(r):
    return [against(r, f'1 KB writes beside 1 MB writes {how}, used pages, p99', 1, test, 'baseline', 'p99', 'figures',
                    f"; p50 {both(r, test, 'figures', 'p50', 1)} ms; small {both(r, test, 'figures', 'small_per_s')}/s, "
                    f"large {both(r, test, 'figures', 'large_per_s')}/s")
            for test, how in (('steady', f"at {r.head['sizes']['steady_per_s']}/s"), ('flat-out', 'at full speed'))]


def small_rows(r):
    return [against(r, '1 KB writes', target, 'small', other, 'requests_per_s')
            for other, target in (('weed', 3), ('weed-fsync', None), ('baseline', None))]


def floor_rows(r):
    """What bounds the small writes, each as a rate against that of weed."""
    flush_ms, weed = r.figure('small', 'dfs', 'flush_ms'), r.median('small', 'weed', 'write', 'requests_per_s')
    if flush_ms is None:
        return []
    client_us, server_us = (r.median('small', 'dfs', 'write', x) for x in ('client_us', 'server_us'))
    cores = r.head['machine']['cores']
    bounds = (('if each client waited for one flush and nothing else', r.head['clients'] * 1000 / flush_ms,
               f"a flush takes the server {flush_ms:.2f} ms and covers {r.figure('small', 'dfs', 'writes_per_flush'):.1f} writes; "
               f"fio alone writes and flushes a block in {cell(r.figure('small', 'fio', 'flush_ms'))} ms"),
              (f'if the {cores} cores were never idle', cores * 1e6 / (client_us + server_us),
               f'CPU a write, assign included: client {client_us:.0f} us, server {server_us:.0f} us'),
              ('without any flush', r.median('small', 'dfs-none', 'write', 'requests_per_s'), 'measured with `-durability none`'))
    return [Row(f'bound of 1 KB writes {when}, dfs : weed', None, quotient(rate, weed), detail=f'{cell(rate, 0)}/s; {why}')
            for when, rate, why in bounds]


def seed_row(r, op):
    what = f"`dfs benchmark -size 1000000 -n {r.head['sizes']['seed']}`, {op}s: slowest second : median"
    p = dict(r.values('seed', 'dfs', f'seed-{op}', None)).get(0)
    return Row(what, 0.5, p and p['slowest_to_median'], at_most=False,
               detail=p and f"{p['slowest']:,.0f} : {p['median']:,.0f} objects/s, of {p['seconds']} seconds; {p['failed']} failed; "
               f"p50 {p['p50']:.1f}, p99 {p['p99']:.1f}, max {p['max']:.0f} ms")


def pages_table(every, proven):
    out = ['| pages | writer | speed | server CPU | p99 | first touch of a MB, us: before, during, after, just freed | runs proven |',
           '| --- ' * 7 + '|']
    for age in ('new', 'used'):
        for kind, name in NAMES.items():
            runs = [x for _, x in every.values(age, kind, 'pages', 'proven')]
            if runs:
                r = proven if any(runs) else every
                figures = ' | '.join(spread(r, key_of(age, kind, 'write', x)) for x in ('bytes_per_s', 'server_us', 'p99'))
                probes = ' / '.join(cell(r.median(age, kind, 'pages', x), 0) for x in ('before_us', 'during_us', 'after_us', 'used_us'))
                out.append(f"| {age if any(runs) else 'not ' + age} | {name} | {figures} | {probes} | {sum(runs)} of {len(runs)} |")
    return out


def section(every):
    head = every.head
    unproven = [x for x in every.rows if not counts(x)]
    r = report.Records([head, *filter(counts, every.rows)])
    rows = [*write_rows(r), *read_rows(r), *report.cliff_rows(r), *beside_rows(r), *small_rows(r), *floor_rows(r),
            seed_row(r, 'write'), seed_row(r, 'read')]
    words = {**head, **head['sizes'], 'factor': pages.NEW_FACTOR}
    text = ['## Large files', '', report.machine_text(head['machine']), '', LEGEND.format(**words), '']
    if head['scale'] != 1:
        text += [f"**Run at {head['scale']:g} of its length: these figures mean nothing.**", '']
    text += [*report.table_of(rows), '', *report.not_measured(r)]
    if unproven:
        text += ['Left out, because the pages were not of the kind wanted: ' +
                 ', '.join(f"{x['test']} {x['kind']} in round {x['round'] + 1}" for x in unproven) + '.', '']
    return '\n'.join([*text, '### New and used pages', '', PAGES.format(**words), '', *pages_table(every, r), ''])
