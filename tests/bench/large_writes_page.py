"""Writes the page of large_writes.py from its records."""
import statistics

import report
from headlines import ONE_NODE, Comparison
from large_writes_rows import SETUPS, Row, Target

TITLES = {'blobs': ONE_NODE, 'gateways': ONE_NODE, 'three': 'three nodes with TLS', 'arrays': 'three modelled arrays'}
PEERS = """| system | flushes before it responds | lost nodes that its data survives |
| --- | --- | --- |
| dfs and the floor | always | none on one node, two with three replicas, and one with two |
| SeaweedFS | only on three nodes, where it has `fsync=true` | none on one node, and two on three |
| MinIO | always | none on one node, and one on three, where its 2+1 code writes half the bytes of three replicas |
| Ceph, and nbdkit with `fuamode=force` | always | none |
| MooseFS | never | none |"""


def values(r: report.Records, setup: str, row: str, kind: str, figure: str) -> list[float]:
    return [value for _, value in r.values(f'{setup} {row}', kind, 'figures', figure)]


def median(r: report.Records, setup: str, row: str, kind: str, figure: str = 'rate') -> float | None:
    return r.figure(f'{setup} {row}', kind, figure)


def cell(r: report.Records, setup: str, row: str, kind: str) -> str:
    rates = values(r, setup, row, kind, 'rate')
    if not rates:
        return '-'
    spread = f'{min(rates):,.0f} to {max(rates):,.0f}' if len(rates) > 1 else 'one run'
    return f'{median(r, setup, row, kind):,.0f} ({spread}); {median(r, setup, row, kind, "cpu"):.2f}'


def verdict(r: report.Records, setup: str, row: Row, target: Target) -> str:
    figure = 'cpu' if target.is_cpu else 'rate'
    ratio = report.quotient(median(r, setup, row.name, 'dfs', figure), median(r, setup, target.row or row.name, target.system, figure))
    other = {'dfs': 'an ordinary bucket', 'floor': 'the floor'}.get(target.system, target.system) + "'s CPU time" * target.is_cpu
    if ratio is None:
        return f'{other}: not measured'
    is_met = ratio <= target.factor if target.is_cpu else ratio >= target.factor
    return ('{:.2f}' if is_met else '**{:.2f}**').format(ratio) + f' of {other} ({"at most " * target.is_cpu}{target.factor})'


def peers_of(row: Row) -> list[str]:
    return [x for x in row.others if x != 'floor']


def line(r: report.Records, setup: str, row: Row) -> list[str]:
    peers = [f'{x} {cell(r, setup, row.name, x)}' for x in peers_of(row)]
    return [f'{TITLES[setup]}: {row.title}', cell(r, setup, row.name, 'dfs'), cell(r, setup, row.name, 'baseline'), *(peers or '-'),
            cell(r, setup, row.name.removesuffix('-warm'), 'floor'), '; '.join(verdict(r, setup, row, x) for x in row.targets)]


def measured_rows(saved: dict[str, report.Records]) -> list[tuple[report.Records, str, Row]]:
    return [(r, setup, row) for setup, r in saved.items() for row in SETUPS[setup] if values(r, setup, row.name, 'dfs', 'rate')]


def comparisons(saved: dict[str, report.Records]) -> list[Comparison]:
    return [Comparison(TITLES[setup], f'{row.title}; MiB/s', median(r, setup, row.name, 'dfs'),
                       {x: rate for x in peers_of(row) if (rate := median(r, setup, row.name, x))},
                       ('MinIO', 'Ceph', 'nbdkit', *['SeaweedFS'] * (setup == 'three')),
                       is_one_run=len(values(r, setup, row.name, 'dfs', 'rate')) == 1)
            for r, setup, row in measured_rows(saved) if not row.reads]


def text(saved: dict[str, report.Records]) -> str:
    """`saved` has the records by setup."""
    heads = [r.head for r in saved.values()]
    head = heads[0]
    versions = ', '.join(f'{name} {version}' for name, version in head['versions'].items() if name != 'Garage')
    new_ms, warm_ms = (statistics.median(x[name] for x in heads) for name in ('new_page_ms', 'warm_page_ms'))
    parts = [
        '# Large writes',
        report.paragraph(f"""`tests/bench/large_writes.py` wrote this page. All servers and clients share one machine:
            {report.machine_text(head['machine'])} The baseline is {head['baseline']}. The others are {versions}, with {head['openssl']}."""),
        report.paragraph("""A cell has the median MiB/s of the rounds, their range, and the CPU seconds that the servers,
            gateways and mounts took for each GiB. The last column has the ratio of dfs and its target, and bold misses that.
            Differences below 15 % prove nothing. The floor does the least work that makes a write durable, so a target above its rate is
            out of reach on this machine."""),
        '\n'.join(report.table(['load', 'dfs', 'baseline', 'peer', 'floor', 'ratio (target)'], [line(*x) for x in measured_rows(saved)])),
        report.paragraph(f"""The first touch of new memory cost {new_ms:.2f} ms for each MiB, and that of warm pages {warm_ms:.2f} ms. Where the
            first is much higher, a host has to supply the pages, and whatever fills the page cache is slower than on hardware.
            [DESIGN.md](DESIGN.md#large-writes) has the method."""),
        PEERS,
        *('\n'.join(lines).strip() for r in saved.values() if (lines := report.not_measured(r)))]
    return '\n\n'.join(parts) + '\n'
