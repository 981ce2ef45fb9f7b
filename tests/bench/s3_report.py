"""Turns the records of s3.py into its section of the results."""
import os

import report
from report import Row, cell

METHOD = """{machine} `dfs benchmark s3` is the client of all four servers, with signed headers and unsigned payloads, and shares the cores with
them. Each server is one process with one replica and its default settings, and starts empty in every round. dfs flushes the bytes and the
name before it responds; the others were not asked to flush. Small objects have 64 clients, large ones 8, and lists 4. Reads come from
memory. Before each server's large PUTs, 3 GiB of free memory are touched, as in the first sections.
 A server's CPU time includes what it still does after the last response. Figures are medians of {rounds} alternating round(s). A ratio
is the median of the rounds' ratios to the other server that is best in that respect."""

OTHERS = 'SeaweedFS', 'MinIO', 'Garage'
# (description, test, target for the rate, target for the CPU time)
LOADS = (('PUT 4 KiB', 'put-4k', 3, 0.2), ('GET 4 KiB', 'get-4k', 4, 0.15), ('PUT 4 MiB', 'put-4m', 1.2, 0.7),
         ('GET 4 MiB', 'get-4m', 1.2, 0.3),
         ('list of 1,000', 'list', None, 0.2))


def figure_table(r):
    kinds = 'dfs', *OTHERS
    out = [f"| requests per second (min .. max); server's CPU time for one, in ms | {' | '.join(kinds)} |", '| --- ' * (len(kinds) + 1) + '|']

    def figures(test, kind):
        rates = [x for _, x in r.values(test, kind, 'figures', 'rate')]
        if not rates:
            return '-'
        return f"{r.figure(test, kind, 'rate'):,.0f} ({min(rates):,.0f} .. {max(rates):,.0f}); {r.figure(test, kind, 'cpu_ms'):.3g}"
    out += [f"| {what} | {' | '.join(figures(test, kind) for kind in kinds)} |" for what, test, *_ in LOADS]
    out.append(f"| most memory under the small loads, in MiB | {' | '.join(cell(r.figure('memory', kind, 'mib'), 0) for kind in kinds)} |")
    return out


def against_best(r, test, name, best):
    """The ratio of dfs to the best of the others, and which that is."""
    others = [kind for kind in OTHERS if r.figure(test, kind, name) is not None]
    if not others:
        return None, ''
    kind = best(others, key=lambda kind: r.figure(test, kind, name))
    return r.ratio((test, 'dfs', 'figures', name), (test, kind, 'figures', name)), f'against {kind}'


def cpu_floor(r, test):
    """What the kernel takes for the same bytes without any server."""
    if r.figure(test, 'disk', 'cpu_ms'):
        return f"; a plain write and flush of that size takes {r.figure(test, 'disk', 'cpu_ms'):.2g} ms"
    if r.figure(test, 'sockets', 'send_ms'):
        sendfile, receive, send = (r.figure(test, 'sockets', f'{name}_ms') for name in ('sendfile', 'receive', 'send'))
        return (f'; the system calls alone take {sendfile + receive + send:.2g} ms: {sendfile:.2g} to send the file to the gateway, '
                f'{receive:.2g} to receive it there, and {send:.2g} to send it on')
    return ''


def comparison_rows(r):
    for what, test, rate_target, cpu_target in LOADS:
        ratio, detail = against_best(r, test, 'rate', max)
        if ratio:
            most = 1000 * os.cpu_count() / (r.figure(test, 'dfs', 'cpu_ms') + r.figure(test, 'dfs', 'client_ms'))
            detail += f'; with all cores busy, dfs and the client could reach {most:,.0f} a second'
        if r.figure(test, 'disk', 'rate'):
            detail += f"; the disk takes {r.figure(test, 'disk', 'rate'):,.0f} flushed writes of that size a second from one thread"
        yield Row(f'{what}: rate', rate_target, ratio, at_most=False, unit=' x', detail=detail)
        ratio, detail = against_best(r, test, 'cpu_ms', min)
        yield Row(f'{what}: CPU time', cpu_target, ratio, unit=' x', detail=detail + cpu_floor(r, test))


def worst(r, test, name):
    return max((x for _, x in r.values(test, 'dfs', 'figures', name)), default=None)


def own_rows(r):
    failures = sum(x for _, x in r.values('outage', 'dfs', 'figures', 'failures'))
    return [
        Row('memory of the whole `dfs server -s3` under the small loads, in the worst round', 64, worst(r, 'memory', 'mib'), unit=' MiB',
            digits=0),
        Row('memory that one PUT of 5 GiB adds', 32, r.figure('upload', 'dfs', 'mib'), unit=' MiB', digits=0,
            detail=f"at {cell(r.figure('upload', 'dfs', 'mib_per_s'), 0)} MiB/s"),
        Row('the longest pause in any of 16 buckets when each of three nodes is killed in turn', 8, worst(r, 'outage', 'seconds'), unit=' s',
            detail=f"{failures} requests to the other nodes failed, without retries"),
    ]


def publish(results, r):
    scale = r.head['scale']
    lines = [f'**This run was shortened by a factor of {scale:g}, so its figures mean nothing.**', ''] if scale != 1 else []
    lines += [*figure_table(r), '', *report.table_of([*comparison_rows(r), *own_rows(r)])]
    for row in r.rows:
        if 'skipped' in row:
            lines += ['', f"{row['kind']} was not measured: {row['skipped']}."]
    report.publish(results, 'S3', METHOD.format(rounds=r.head['rounds'], machine=report.machine_text(r.head['machine'])), lines)
