"""Has the systems, the loads and the targets of defaults.py, and writes its page from the records."""
import statistics
from typing import NamedTuple

import report
from headlines import LARGE_BLOBS, ONE_NODE, SMALL_BLOBS, Comparison

OWN_CLIENT, OUR_CLIENT = 'SeaweedFS', 'SeaweedFS/dfs'
SYSTEMS = {'dfs': 'dfs', 'baseline': 'baseline', OUR_CLIENT: 'SeaweedFS', OWN_CLIENT: 'SeaweedFS', 'floor': 'floor'}  # and their servers
COLUMNS = {'dfs': 'dfs', 'baseline': 'baseline', OWN_CLIENT: 'SeaweedFS, own client', OUR_CLIENT: "SeaweedFS, dfs's client", 'floor': 'floor'}
FLUSHES = """| system | flushes before it responds | replicas on three or more nodes |
| --- | --- | --- |
| dfs and the baseline | always, on every replica | three, by default |
| SeaweedFS | never | three, because the client asks for `-replication 002` |
| the floor | always, on every replica | three, on the first three nodes |"""


class Load(NamedTuple):
    name: str
    title: str
    size: int
    connections: int
    on_one_node: int  # blobs
    on_more_nodes: int
    rate: int = 0  # with one, it only writes, and so many requests start each second whatever the responses

    @property
    def is_large(self) -> bool:
        return self.size > 1024


LOADS = [Load('1k-16', '1 KB, 16 connections', 1024, 16, 20000, 10000), Load('1k-100', '1 KB, 100 connections', 1024, 100, 20000, 10000),
         Load('1k-lone', '1 KB, a lone client', 1024, 1, 1500, 750), Load('1k-steady', '1 KB, 300 a second', 1024, 16, 600, 600, 300),
         Load('1m-16', '1 MB, 16 connections', 1000000, 16, 1500, 600), Load('1m-100', '1 MB, 100 connections', 1000000, 100, 1500, 600)]
# The least ratios of dfs to other systems, by test_name().
TARGETS = {'1 write 1k-16': {'floor': 0.85}, '1 write 1k-100': {'floor': 0.75},
           '3 write 1k-16': {'floor': 0.55, OWN_CLIENT: 4.5}, '3 write 1k-100': {'floor': 0.55, OWN_CLIENT: 4.5},
           '3 read 1k-16': {OWN_CLIENT: 4.5}, '3 read 1k-100': {OWN_CLIENT: 4.5},
           '1 read 1m-16': {OWN_CLIENT: 2.2}, '3 read 1m-16': {OWN_CLIENT: 2.8}}
HEADLINES = {'1 write 1k-16': SMALL_BLOBS, '1 write 1m-16': LARGE_BLOBS}  # the README's rows, by test_name()


def test_name(nodes: int, load: Load, phase: str) -> str:
    return f'{nodes} {phase} {load.name}'


def rows(r: report.Records) -> list[tuple[int, str, str]]:
    """The nodes, the title and the test's name of each row that was measured."""
    measured = {x['test'] for x in r.rows}
    return [(nodes, f'{phase} {load.title}', test) for nodes in r.head['nodes'] for is_large in (False, True) for phase in ('write', 'read')
            for load in LOADS if load.is_large == is_large and (test := test_name(nodes, load, phase)) in measured]


def cell(r: report.Records, test: str, system: str, figure: str) -> str:
    values = [value for _, value in r.values(test, system, 'figures', figure)]
    if not values:
        return '-'
    spread = f' ({report.text_of(min(values))} to {report.text_of(max(values))})' if len(values) > 1 else ''
    return report.text_of(statistics.median(values)) + spread


def ratio(r: report.Records, test: str, system: str) -> str:
    value, target = report.quotient(r.figure(test, 'dfs', 'rate'), r.figure(test, system, 'rate')), TARGETS.get(test, {}).get(system)
    if value is None:
        return '-'
    shown = f'{int(value * 100) / 100:.2f}'  # rounded down, so that it reaches no target by rounding
    return shown if target is None else f'{shown} ({target})' if value >= target else f'**{shown}** ({target})'


def table(r: report.Records, figure: str, compared: tuple[str, ...] = ()) -> str:
    systems = [x for x in COLUMNS if any(row['kind'] == x for row in r.rows)]
    compared = [x for x in compared if x in systems]
    head = ['nodes', 'load', *(COLUMNS[x] for x in systems), *(f'dfs / {x}' for x in compared)]
    return '\n'.join(report.table(head, [[nodes, title, *(cell(r, test, x, figure) for x in systems), *(ratio(r, test, x) for x in compared)]
                                         for nodes, title, test in rows(r)]))


def comparisons(r: report.Records) -> list[Comparison]:
    """The README compares systems under one client."""
    return [Comparison(ONE_NODE if nodes == 1 else f'{nodes} nodes', f'`dfs benchmark`, {title}; requests/s', r.figure(test, 'dfs', 'rate'),
                       {'SeaweedFS': rate}, is_one_run=len(r.values(test, 'dfs', 'figures', 'rate')) == 1, headline=HEADLINES.get(test))
            for nodes, title, test in rows(r) if 'steady' not in test and (rate := r.figure(test, OUR_CLIENT, 'rate'))]


def text(r: report.Records) -> str:
    head = r.head
    baseline = f"The baseline is {head['baseline']}." if head['baseline'] else ''
    parts = [
        '# Default settings',
        report.paragraph(f"""{report.shortened(head['scale'])}`tests/bench/defaults.py` wrote this page. It runs `dfs server -dir ./data`,
            with `-master.peers` on several nodes, and `dfs benchmark`, which makes an assign and an upload for each blob. All servers and the
            client share one machine: {report.machine_text(head['machine'])} {baseline} SeaweedFS is version {head['seaweedfs']}."""),
        report.paragraph(f"""A cell has the median and the range of the rounds, of which there were {head['rounds']}. Each load reads its blobs
            at random directly after it has written them. [DESIGN.md](DESIGN.md#default-settings) has the method."""),
        FLUSHES,
        '## Requests a second',
        report.paragraph("""The ratios to SeaweedFS are to that with its own client. A ratio is followed by its target, and bold misses that.
            The floor reads from memory, so those rows show what the client allows. For large writes it is the disk alone."""),
        table(r, 'rate', ('baseline', OWN_CLIENT, 'floor')),
        '## The slowest hundredth',
        report.paragraph("""One request in a hundred took longer than so many milliseconds. A write includes its assign. SeaweedFS's client
            measures in tenths of a millisecond, and cannot pace its requests."""),
        table(r, 'p99_ms'),
        '## CPU time',
        'All servers together took so many microseconds for each request.',
        table(r, 'server_us'),
        *['\n'.join(lines).strip() for lines in [report.not_measured(r)] if lines]]
    return '\n\n'.join(parts) + '\n'
