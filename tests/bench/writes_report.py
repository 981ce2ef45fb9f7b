"""Turns the records of writes.py into its section of the results."""
import os

import report
from report import NAMES, Row, cell, quotient, rate, us

CLIENTS, MANY_CLIENTS = 16, 64
COLLECTIONS, FLUSH_MS = 50, 5

METHOD = f"""`dfs benchmark` with {CLIENTS} connections is the client of all servers, and a write includes its assign. Figures are medians
of {{rounds}} alternating round(s), and a ratio is the median of the rounds' ratios. Unless a row says otherwise, dfs flushes each write and
SeaweedFS does not. fio writes 1 MiB at a time with direct I/O at a depth of {CLIENTS}, and flushes after every {CLIENTS} writes.
Through the page cache, it writes one file per core and flushes at the end. Two replicas share the one disk, and their CPU time
includes the master and both volume servers. A floor is the result that the row would have if
dfs were as fast as the named measurement, which does only part of the work. The test of sustained writes is among the
[targets](#targets) as "slow disk"."""

COUNTS = """The next rows count what a write of 1 KB with two replicas costs three `dfs server` nodes, including its assign. The nodes
share one device, which merges some of their flushes. Each volume needs its own `fdatasync`, so the flushes per write depend on how many
writes wait for one volume."""

MANY_VOLUMES = f"""In the next rows, wrk writes 1 KB with known ids to one volume of each collection in turn. The disk is ext4 on a simulated
device that handles one request at a time and takes {FLUSH_MS} ms for a flush. A client of one volume waits for two flushes: the one that
is running, and its own. With many volumes it waits for three, because another begins while its data is being written, so the floor is
0.67. If there are more connections than volumes, a write often also waits for the previous `fdatasync` of its volume, which makes about
four flushes and a floor of 0.5."""

WORKLOADS = (('write 1 KB', '1k', 'write'), ('write 1 KB without an assign (`-submit`)', 'submit', 'write'),
             ('read the 1 KB files just written', '1k', 'read'), ('write 1 MB', '1m', 'write'),
             ('read the 1 MB files just written', '1m', 'read'), ('write 1 KB, two replicas', '1k-pair', 'write'),
             ('write 1 MB, two replicas', '1m-pair', 'write'))
FIO, FIO_CACHED = (('1m', kind, 'figures', 'files_per_s') for kind in ('fio', 'fio-cached'))


def rate_of(test, kind, op='write'):
    return test, kind, op, 'requests_per_s'


def cpu_of(test, kind, op='write'):
    return test, kind, op, 'server_us'


def times(factor, value):
    return value and factor * value


def rate_table(r):
    def with_range(*key):
        values = [x for _, x in r.values(*key)]
        return f'{r.median(*key):,.0f} ({min(values):,.0f} .. {max(values):,.0f})' if values else '-'

    out = ['| workload, requests per second (min .. max) | dfs (flushes) | dfs `-durability none` | SeaweedFS (does not flush) | '
           'SeaweedFS `fsync=true` | fio (flushes) | dfs : SeaweedFS | dfs : SeaweedFS `fsync=true` |', '| --- ' * 8 + '|']
    for what, test, op in WORKLOADS:
        cells = [with_range(*rate_of(test, kind, op)) for kind in ('dfs', 'dfs-none', 'weed', 'weed-fsync')]
        cells += [with_range(*FIO) if (test, op) == ('1m', 'write') else '-',
                  *(cell(r.ratio(rate_of(test, 'dfs', op), rate_of(test, other, op))) for other in ('weed', 'weed-fsync'))]
        out.append(f"| {' | '.join([what, *cells])} |")
    return out


def cores_used(r, test, kind):
    """Describes how busy the server and the client kept the machine."""
    per_s, *cpu = (r.median(test, kind, 'write', field) or 0 for field in ('requests_per_s', 'server_us', 'client_us'))
    return f'servers and client use {per_s * sum(cpu) / 1e6:.1f} of {os.cpu_count()} cores'


def rate_row(r, what, target, test, floor, kind='dfs', op='write'):
    return Row(f'{what}, {NAMES[kind]} : SeaweedFS', target, r.ratio(rate_of(test, kind, op), rate_of(test, 'weed', op)), False, detail=floor)


def cpu_row(r, what, target, test, floor='', kind='dfs'):
    return Row(f'server CPU per {what}, {NAMES[kind]} : SeaweedFS', target, r.ratio(cpu_of(test, kind), cpu_of(test, 'weed')),
               detail=f"{us(r, test, kind, 'write')} us : {us(r, test, 'weed', 'write')} us" + (floor and '; ' + floor))


def large_rows(r):
    def slowest(kind):
        return max(r.ratios(('1m', kind, 'write', 'max'), ('1m', kind, 'write', 'p50')), default=None)

    weed = rate_of('1m', 'weed')
    disk = f"floor {cell(r.ratio(FIO_CACHED, weed))}: fio through the page cache; {cell(r.ratio(FIO, weed))} with direct I/O"
    cached = r.ratio(rate_of('1m', 'dfs-none', 'read'), rate_of('1m', 'weed', 'read'))
    from_disk = [times(100, r.median('1m', kind, 'read', 'disk_share')) for kind in ('dfs', 'dfs-none')]
    seconds = [('1m', kind, 'seconds', None) for kind in ('dfs', 'weed')]
    return [
        rate_row(r, '1 MB writes', 1.1, '1m', disk),
        Row('1 MB writes, dfs : fio', 0.95, r.ratio(rate_of('1m', 'dfs'), FIO), False,
            detail=f"floor {cell(r.ratio(FIO_CACHED, FIO))}: fio through the page cache; {cores_used(r, '1m', 'dfs')}"),
        Row(f"1 MB writes, {NAMES['dfs-off']} : fio", 0.95, r.ratio(rate_of('1m', 'dfs-off'), FIO), False,
            detail=f"{rate(r, '1m', 'dfs-off', 'write')}/s; {cores_used(r, '1m', 'dfs-off')}"),
        rate_row(r, '1 MB writes', 2, '1m', f"{disk}; {cores_used(r, '1m', 'dfs-none')}", 'dfs-none'),
        Row('1 MB writes, dfs `-durability none`: slowest request : median, in the worst round', 10, slowest('dfs-none'), digits=1,
            detail=f"dfs with flushes {cell(slowest('dfs'), 1)}, SeaweedFS {cell(slowest('weed'), 1)}"),
        rate_row(r, 'reads of the 1 MB files just written', 3, '1m', f'{cell(from_disk[0], 0)} % came from the disk; floor {cell(cached)}: '
                 f'`-durability none`, with {cell(from_disk[1], 0)} % from the disk', op='read'),
        Row('time to write and then read the 1 MB files, dfs : SeaweedFS', None, r.ratio(*seconds),
            detail=' : '.join(f'{cell(r.median(*x))} s' for x in seconds) +
            f"; with `-writeCache off` {cell(r.median('1m', 'dfs-off', 'seconds'))} s"),
        *(cpu_row(r, '1 MB write', 0.3, '1m', kind=kind) for kind in ('dfs', 'dfs-none')),
        Row('1 MB writes with two replicas, dfs : half of fio', 0.6, times(2, quotient(r.median(*rate_of('1m-pair', 'dfs')), r.median(*FIO))),
            False, detail=cores_used(r, '1m-pair', 'dfs')),
        cpu_row(r, '1 MB write with two replicas', 0.2, '1m-pair',
                f"floor {cell(times(2, quotient(r.median(*cpu_of('1m', 'dfs')), r.median(*cpu_of('1m-pair', 'weed')))))}: "
                'two writes with one replica'),
        Row('p99 latency of 1 MB writes with two replicas, dfs `-durability none`', None, r.median('1m-pair', 'dfs-none', 'write', 'p99'),
            unit=' ms', digits=0, detail=f"SeaweedFS {cell(r.median('1m-pair', 'weed', 'write', 'p99'), 0)} ms"),
    ]


def small_rows(r):
    def unflushed(test, figure_of):
        return f"floor {cell(r.ratio(figure_of(test, 'dfs-none'), figure_of(test, 'weed')))}: `-durability none`"

    submit = rate_of('submit', 'dfs')
    return [
        rate_row(r, '1 KB writes', 3, '1k', f"{unflushed('1k', rate_of)}; {cores_used(r, '1k', 'dfs')}; "
                 f"fio writes and flushes a block in {cell(r.figure('1m', 'fio', 'flush_ms'))} ms"),
        Row('1 KB writes to dfs, without an assign : with one', None, r.ratio(submit, rate_of('1k', 'dfs')),
            detail=f"{cell(r.ratio(submit, rate_of('1k', 'weed')))} times SeaweedFS with an assign"),
        rate_row(r, '1 KB writes with two replicas', 4, '1k-pair', f"{unflushed('1k-pair', rate_of)}; {cores_used(r, '1k-pair', 'dfs')}"),
        cpu_row(r, '1 KB write with two replicas', 0.12, '1k-pair', unflushed('1k-pair', cpu_of)),
    ]


def other_rows(r):
    def failed(program):
        return sum(x[op]['failed'] for x in r.rows for op in ('write', 'read')
                   if op in x and str(x['kind']).startswith('weed') == (program == 'weed'))

    memory = [('1k', kind, 'rss_mb', None) for kind in ('dfs', 'weed')]
    yield Row('memory (RSS) with 1 KB files, dfs : SeaweedFS', 0.25, r.ratio(*memory),
              detail=' : '.join(cell(r.median(*x), 0) for x in memory) + ' MiB')
    for test, size, target in ('1k', '1 KB', 1.3), ('1m', '1 MB', 1.0):
        for op in 'write', 'read':
            client = test, 'dfs', op, 'client_us'
            yield Row(f'client CPU : server CPU, {size} {op}s', target, r.ratio(client, cpu_of(test, 'dfs', op)),
                      detail=f"{cell(r.median(*client), 1)} us : {us(r, test, 'dfs', op)} us")
    yield Row('failed requests to dfs in this section', 0, failed('dfs'), digits=0, detail=f"SeaweedFS {failed('weed'):,.0f}")


def count_rows(r):
    for c in CLIENTS, MANY_CLIENTS:
        def count(name, c=c):
            return r.figure('counts', c, name)
        yield Row(f'system calls per replicated write, {c} connections', 10, count('calls'), digits=1,
                  detail=f"floor 4: request and response of the assign and the upload; {cell(count('switches'), 1)} context switches")
        yield Row(f'device flushes per replicated write, {c} connections', 0.25, count('device_flushes'),
                  detail=f"{cell(count('fdatasync'))} calls of `fdatasync`, each for {cell(quotient(2, count('fdatasync')), 1)} records")


def many_volumes_rows(r):
    for c in CLIENTS, MANY_CLIENTS:
        test, kinds = f'collections-{c}', (COLLECTIONS, 1)
        yield Row(f'1 KB writes, {c} connections, {COLLECTIONS} collections : one', 0.5, r.ratio(*(rate_of(test, n) for n in kinds)), False,
                  detail=' : '.join(rate(r, test, n, 'write') + '/s' for n in kinds) + ', with ' +
                  ' : '.join(cell(r.median(test, n, 'write', 'per_flush'), 1) for n in kinds) + ' writes per flush')


def publish(results, r):
    body = [*rate_table(r), '', *report.table_of([*large_rows(r), *small_rows(r), *other_rows(r)])]
    for text, rows in (COUNTS, count_rows), (MANY_VOLUMES, many_volumes_rows):
        body += ['', report.paragraph(text), '', *report.table_of(rows(r))]
    if notes := report.not_measured(r):
        body += ['', *notes[:-1]]
    report.publish(results, 'Writes', report.shortened(r.head['scale']) + METHOD.format(rounds=r.head['rounds']), body)
