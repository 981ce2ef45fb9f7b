"""The setups and targets of fairness.py, and its page."""
import dataclasses
from collections.abc import Callable

import report
from headlines import Comparison

FEW, MANY, SATURATING = 16, 256, 64  # connections
LIGHT_PER_S, TIMEOUT_S, RECOVERY_S, WARM_UP_S = 8, 5, 10, 2
READS = 'S3 GET', 'disk read', 'mount read'


@dataclasses.dataclass(frozen=True)
class Setup:
    disk_mbps: int
    peak_disk_mbps: int  # lower, so that one process can offer twice the capacity
    link_mbit: int = 0

    def title(self) -> str:
        links = f', links of {self.link_mbit} Mbit/s' if self.link_mbit else ''
        return f'Disks of {self.disk_mbps} MB/s ({self.peak_disk_mbps} in the peak){links}'


SETUPS = {'slow-disks': Setup(15, 5), 'slower-disks': Setup(6, 3), 'slow-links': Setup(15, 5, 200)}


@dataclasses.dataclass(frozen=True)
class Row:
    title: str
    value: Callable[[dict[str, float]], float]  # raises KeyError if a figure was not measured
    at_most: float | None = None
    at_least: float | None = None

    def of(self, figures: dict[str, float]) -> float | None:
        try:
            return self.value(figures)
        except (KeyError, ZeroDivisionError):
            return None

    def target(self) -> str:
        if self.at_most is not None:
            return f'at most {self.at_most}'
        return f'at least {self.at_least}' if self.at_least is not None else ''

    def verdict(self, value: float | None) -> str:
        if value is None or not self.target():
            return ''
        is_met = value <= self.at_most if self.at_most is not None else value >= self.at_least
        return 'met' if is_met else '**missed**'


def figure(name: str, unit: float = 1) -> Callable[[dict[str, float]], float]:
    return lambda figures: figures[name] / unit


def ratio(part: str, whole: str) -> Callable[[dict[str, float]], float]:
    return lambda figures: figures[part] / figures[whole]


ROWS = [
    *(Row(f'light tenant, median s: {name}', figure(name), at_most=0.25) for name in READS),
    Row('light tenant, median s: S3 PUT', figure('S3 PUT'), at_most=1),
    Row('light tenant, median s: disk flush', figure('disk flush'), at_most=0.05),
    Row('light tenant, slowest request, s', figure('slowest'), at_most=3),
    Row('light tenant, failed requests', figure('failed'), at_most=0),
    Row(f'rate of {MANY} connections over that of {FEW}', ratio('many', 'few'), at_least=0.8),
    Row(f'*MB/s of {MANY} connections*', figure('many', 1e6)),
    Row('*bytes read for each one received*', ratio('many read', 'many received')),
    Row('*share of the processors in use*', figure('many cpu')),
    Row('*capacity, downloads a second*', figure('capacity')),
    Row('goodput at twice the capacity', figure('goodput'), at_least=0.7),
    Row(f'share that is served from {RECOVERY_S} s after the peak', figure('recovered'), at_least=1),
    Row('*bytes read for each one of a successful request*', ratio('peak read', 'peak served')),
    Row('*share of the processors in use*', figure('peak cpu')),
    Row('*peak memory of a node, MiB*', figure('memory')),
    Row('repair beside a light load, over its rate alone', ratio('repair light', 'repair alone'), at_least=0.7),
    Row('the same beside a saturating load', ratio('repair saturated', 'repair alone'), at_least=0.2),
    Row('*MB/s of repair alone*', figure('repair alone', 1e6))]

PAGE = """# Fairness and overload

`tests/bench/fairness.py` wrote this page. **The arrays are a model, all nodes and clients share one machine, and each figure is from one run:**
{machine}{baseline}

The verdicts are for dfs. The rows in italics have no target, and show whether wasted reads or a lack of CPU time cause a miss.
[DESIGN.md](DESIGN.md#fairness-and-overload) has the known limits.

{tables}{failures}
## Method

The three nodes are those of [PRODUCTION.md](PRODUCTION.md), with TLS on all links. Their twelve disks have the usual seeks but a lower transfer
rate, so that the disks limit and not the machine's cores. All clients use the S3 port of one node, and no data is cached.

| Rows | Load |
| --- | --- |
| light tenant | One bucket is downloaded on {many} connections for {download_s} s, in objects of 1 MiB. Four times a second, a tenant reads \
and writes 64 KiB in another bucket, reads and flushes 4 KiB of a virtual disk, and reads 4 KiB through a mount. |
| peak | Downloads arrive at twice the rate of {few} connections for {peak_s} s, and then at half of it. They time out after {timeout_s} s, \
and have three attempts. A baseline gets the same arrivals as dfs. |
| repair | A node returns with an empty array. The light load is {light_per_s} downloads a second, and the saturating one {saturating} \
connections. MinIO's healing is not measured. |
"""


def cell(value: float | None) -> str:
    if value is None:
        return ''
    return f'{round(value, 3):.3g}' if value < 100 else f'{value:.0f}'


def table(setup: Setup, systems: dict[str, dict[str, float]]) -> str:
    lines = [['', *systems, 'target', ''], ['---'] * (len(systems) + 3)]
    for row in ROWS:
        values = {name: row.of(figures) for name, figures in systems.items()}
        if any(value is not None for value in values.values()):
            lines.append([row.title, *map(cell, values.values()), row.target(), row.verdict(values.get('dfs'))])
    return f'## {setup.title()}\n\n' + ''.join(f'| {" | ".join(line)} |\n' for line in lines)


def tables(results: dict) -> str:
    return '\n'.join(table(setup, results['figures'][name]) for name, setup in SETUPS.items() if name in results['figures'])


def comparisons(results: dict) -> list[Comparison]:
    """Those of the rows that have a target."""
    return [Comparison('three nodes with modelled disks' + ' and slow links' * bool(SETUPS[name].link_mbit), f'S3 under overload, {row.title}',
                       row.of(systems.get('dfs', {})), {'MinIO': theirs}, ['MinIO'], less=row.at_most is not None, is_one_run=True)
            for name, systems in results['figures'].items() for row in ROWS
            if row.target() and (theirs := row.of(systems.get('MinIO', {}))) is not None]


def text(results: dict) -> str:
    failures = f'\nThese measurements failed: {"; ".join(results["failures"])}.\n' if results['failures'] else ''
    baseline = f'\nThe baseline is {results["baseline"]}.' if 'baseline' in results else ''
    return PAGE.format(machine=report.machine_text(results['machine']), baseline=baseline, tables=tables(results), failures=failures,
                       few=FEW, many=MANY, saturating=SATURATING, light_per_s=LIGHT_PER_S, timeout_s=TIMEOUT_S,
                       download_s=WARM_UP_S + results['seconds'], peak_s=2 * results['seconds'])
