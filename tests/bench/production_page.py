"""Turns the results of production.py into a page."""
import math
import statistics

import production_floors
import report
from headlines import Comparison
from production_rows import DEPLOYED, PLAIN, ROWS, SETUPS, Row, Setup
from production_site import MIB
from production_systems import SYSTEMS

NEAR_FLOOR = 0.8
REBUILD_SHARE = 0.5
MIXED_PARTS = {'put': 'S3 PUT 256 KiB, 8 clients', 'random': 'mount, random read 4 KiB, 4 processes',
               'flush': 'disk, write 4 KiB and flush'}
BASELINES = {DEPLOYED: 'baseline-journal', 'dfs': 'baseline'}
FLUSHING_PEERS = 'minio', 'seaweedfs-fsync'  # like dfs, they flush every write before they respond
DESCRIPTIONS = {  # the name, what it is, and what it flushes before it responds
    'dfs-journal': ('dfs', 'three replicas, keys, TLS and `-volume.journalDir` on an SSD', 'everything'),
    'dfs': ('dfs, no SSD', 'dfs without `-volume.journalDir`', 'everything'),
    'baseline-journal': ('baseline', 'another build of dfs', 'everything'),
    'baseline': ('baseline, no SSD', 'that build without `-volume.journalDir`', 'everything'),
    'dfs-fast': ('dfs, SSD only', "dfs with all nodes on the machine's own disk", 'everything'),
    'dfs-plain': ('dfs, generated key', 'dfs with the key that it generates, and no certificates', 'everything'),
    'minio': ('MinIO', 'TLS and a 2+1 code, so it writes half as many bytes', 'objects'),
    'seaweedfs-fsync': ('SeaweedFS, fsync and TLS', 'three replicas, TLS, and `fsync=true` in each write', 'blobs'),
    'seaweedfs': ('SeaweedFS', 'three replicas, no encryption', 'nothing; blob writes are timed until a final `sync`'),
    'moosefs-fsync': ('MooseFS, fsync', 'three replicas, one master and `HDD_FSYNC_BEFORE_CLOSE`; it cannot encrypt',
                      'nothing, but it flushes each chunk soon afterwards'),
    'moosefs': ('MooseFS', 'three replicas, one master, no encryption', 'nothing, not even for `fsync`, as is its default'),
}
HEAD = """# Three nodes on modelled RAID10 arrays

`tests/bench/production.py` wrote this page. **The arrays are an uncalibrated model, and all nodes and clients share one machine:**
{machine}
Rates are per second, and are the medians of {rounds} interleaved round(s) with loads of about {seconds} s.
The floor "SSD only" is dfs itself without arrays, so a rate near it shows only that the arrays are not the limit.
[DESIGN.md](DESIGN.md#three-nodes) has the method and its limits."""
FLOORS = """With all three arrays busy, fio writes {write:,.0f} MiB/s to each, and flushes {flush:,.0f} overwrites a second. Together they read
{read:,.0f} MiB/s, or {random:,.0f} random blocks for 16 clients. A MiB takes {write_cost:.2f} ms of CPU time to write to one array,
{read_cost:.2f} ms to read, {hop_cost:.2f} ms to send and receive over TLS, and {md5_cost:.2f} ms for its MD5."""

UNFLUSHED = """By default, MooseFS responds to writes and to `fsync` once the data is in its nodes' memory, and dfs once it is on their disks.
If the writes of 1 MiB are timed until a final `sync` on all nodes, dfs makes {dfs} a second, and MooseFS {moosefs}.
The writes of 4 KiB go to a file that is not cached, so MooseFS waits for its arrays only to read the blocks that it changes."""
AGAINST_BASELINE = 'Each cell is the rate of dfs divided by that of {version}, with the range of the rounds.'


def number(value):
    if value is None:
        return ''
    return f'{value:,.0f}' if value >= 100 else f'{value:.1f}'


def table(header, lines):
    if not lines:
        return ''
    return '\n'.join('| ' + ' | '.join(cells) + ' |' for cells in [header, ['---'] * len(header), *lines])


def name_of(system):
    return DESCRIPTIONS[system][0]


def ratio(ours: float, theirs: float) -> str:
    return f'{math.floor(100 * ours / theirs) / 100:.2f}'


class Figures:
    """The results of one setup.  A system that the setup cannot affect has those of plain disks."""

    def __init__(self, results: dict, setup: Setup) -> None:
        self.results, self.setup = results, setup
        rounds = [x['figures'] for x in results['floors'] if x['setup'] == setup.name]
        self.floors = {name: statistics.median(x[name] for x in rounds) for name in rounds[0]} if rounds else None

    def is_affected(self, system: str) -> bool:
        return self.setup is PLAIN or SYSTEMS[system].uses_arrays

    def values(self, row_name, system, figure='rate'):
        setup = self.setup if self.is_affected(system) else PLAIN
        return [x[figure] for x in self.results['measurements'] if (x['setup'], x['row'], x['system']) == (setup.name, row_name, system)]

    def median(self, row_name, system, figure='rate'):
        values = self.values(row_name, system, figure)
        return statistics.median(values) if values else None

    def floor(self, row, system):
        """The lowest limit and its name, or None."""
        limits = {}
        if self.floors:
            limits['arrays'] = production_floors.of_arrays(row, self.floors)
            if SYSTEMS[system].has_tls:
                limits['cores'] = production_floors.of_cores(row, self.floors)
        if system == DEPLOYED:
            limits['SSD only'] = self.median(row.name, 'dfs-fast')
        return min(((rate, name) for name, rate in limits.items() if rate), default=None)

    def target_line(self, row, target):
        ours, theirs = self.median(row.name, target.system), self.median(row.name, target.peer)
        floor = self.floor(row, target.system)
        if not target.factor:
            verdict = ''
        elif ours >= target.factor * theirs:
            verdict = 'met'
        elif floor and floor[1] != 'SSD only' and ours >= NEAR_FLOOR * floor[0]:
            verdict = 'missed, near the floor'
        else:
            verdict = '**missed**'
        floor_cells = [f'{number(floor[0])} ({floor[1]})', ratio(ours, floor[0])] if floor else ['', '']
        return [row.title, f'{name_of(target.system)}: {number(ours)}', f'{name_of(target.peer)}: {number(theirs)}', ratio(ours, theirs),
                str(target.factor or ''), *floor_cells, verdict]

    def targets(self):
        lines = [self.target_line(row, target) for row in ROWS for target in row.targets
                 if self.is_affected(target.system) and self.values(row.name, target.system) and self.median(row.name, target.peer)]
        return table(['load', 'rate', 'compared with', 'ratio', 'target', 'floor', 'share of it', 'result'], lines)

    def comparison(self, row: Row, system: str) -> Comparison:
        load = f'{self.setup.title}: {row.title}' + ('' if system == DEPLOYED else f' ({name_of(system)})')
        peers = {name_of(peer): rate for peer in sorted(row.peers()) if (rate := self.median(row.name, peer))}
        return Comparison('three nodes with modelled disks', f'{load}; per second', self.median(row.name, system), peers,
                          tuple(map(name_of, FLUSHING_PEERS)), is_one_run=len(self.values(row.name, system)) == 1)

    def unflushed_text(self):
        rates = [number(self.median('mount-write', system, 'synced')) for system in (DEPLOYED, 'moosefs')]
        return UNFLUSHED.format(dfs=rates[0], moosefs=rates[1]) if all(rates) else ''

    def floor_text(self):
        if not self.floors:
            return ''
        in_mib = {name: self.floors[name] / MIB for name in ('write', 'read')}
        costs = {name: value * MIB * 1000 for name, value in self.floors.items() if name.endswith('_cost')}
        return FLOORS.format(flush=self.floors['flush'], random=self.floors['random'], **in_mib, **costs)

    def rebuild(self):
        if not self.values('mixed', DEPLOYED) or not self.values('rebuild', DEPLOYED):
            return ''
        lines = []
        for part, title in MIXED_PARTS.items():
            before, during = self.median('mixed', DEPLOYED, part), self.median('rebuild', DEPLOYED, part)
            verdict = 'met' if during >= REBUILD_SHARE * before else '**missed**'
            lines.append([title, number(before), number(during), f'{REBUILD_SHARE} of the rate: {verdict}'])
        lines.append(['MiB rebuilt', '', number(self.median('rebuild', DEPLOYED, 'rebuilt_mib')), ''])
        return table(['all at once, on dfs', 'healthy', 'while a node is rebuilt', 'target'], lines)

    def baseline_cell(self, row: Row, system: str) -> str:
        ours, theirs = self.values(row.name, system), self.values(row.name, BASELINES[system])
        if not ours or not theirs:
            return ''
        text = ratio(statistics.median(ours), statistics.median(theirs))
        if self.values(row.name, system, 'round') != self.values(row.name, BASELINES[system], 'round'):  # one has failed
            return text
        rounds = sorted(zip(ours, theirs), key=lambda rates: rates[0] / rates[1])
        return f'{text} ({ratio(*rounds[0])}-{ratio(*rounds[-1])})'

    def detail_line(self, row, system):
        def median(figure):
            return self.median(row.name, system, figure)
        rates = self.values(row.name, system)
        cores = ' + '.join(f'{median(party + "_cpu_s") / median("seconds"):.2f}' for party in ('nodes', 'clients', 'arrays'))
        return [row.title, name_of(system), number(median('rate')), f'{number(min(rates))} to {number(max(rates))}', cores,
                *(number(median(name) / median('seconds')) for name in ('flushes', 'seeks')), f'{median("connections"):.0f}']

    def details(self):
        lines = [self.detail_line(row, system) for row in ROWS for system in SYSTEMS
                 if system not in BASELINES.values() and self.is_affected(system) and self.values(row.name, system)]
        return table(['load', 'system', 'rate', 'range', 'busy cores: nodes + clients + model', 'flushes', 'seeks',
                      'connections that the nodes opened'], lines)


class Page:
    def __init__(self, results):
        self.results = results
        self.systems = [name for name in SYSTEMS if any(x['system'] == name for x in results['measurements'])]
        self.figures = {setup: Figures(results, setup) for setup in SETUPS}

    def comparisons(self) -> list[Comparison]:
        return [figures.comparison(row, system) for figures in self.figures.values() for row in ROWS for system in (DEPLOYED, 'dfs-plain')]

    def system_table(self):
        lines = []
        for system in self.systems:
            peak = max(x['peak_mib'] for x in self.results['measurements'] if x['system'] == system)
            lines.append([*DESCRIPTIONS[system], number(peak)])
        return table(['system', 'setup', 'flushed before the response', 'peak MiB of a node, in its rows'], lines)

    def baseline_section(self) -> str:
        lines = [[row.title + (', no SSD' if system != DEPLOYED else ''), *(x.baseline_cell(row, system) for x in self.figures.values())]
                 for row in ROWS for system in BASELINES]
        text = table(['load', *(setup.name for setup in self.figures)], [line for line in lines if any(line[1:])])
        return text and f'{AGAINST_BASELINE.format(version=self.results["baseline"])}\n\n{text}'

    def sections(self) -> dict[str, str]:
        def first(text_of) -> str:
            """The text for the first setup that has one."""
            return next((f'{text}\n\nThe setup is "{x.setup.title}".' for x in self.figures.values() if (text := text_of(x))), '')
        measured = {f'{setup.title} (OpenSSL {self.results["openssl"][setup.name]})': figures for setup, figures in self.figures.items()
                    if setup.name in self.results['openssl']}
        return {'Systems': self.system_table(),
                **{title: f'{figures.targets()}\n\n{figures.floor_text()}'.strip() for title, figures in measured.items()},
                'Writes on mounts': first(Figures.unflushed_text),
                'A mixed load, and a rebuild': first(Figures.rebuild),
                'Against the baseline': self.baseline_section(),
                'All measurements': '\n\n'.join(f'### {figures.setup.title}\n\n{figures.details()}' for figures in measured.values()),
                'Not measured': '\n'.join(f'- {x}' for x in self.results['failures'])}

    def text(self):
        results = self.results
        rounds = len({x['round'] for x in results['measurements']})
        parts = [HEAD.format(machine=report.machine_text(results['machine']), rounds=rounds, seconds=results['seconds'])]
        if results['slowdown'] > 1:
            parts.append(f'The arrays were {results["slowdown"]} times as slow as the model.')
        parts += [f'## {title}\n\n{text}' for title, text in self.sections().items() if text]
        versions = [f'{name} {version}' for name, version in results['versions'].items() if name in map(name_of, self.systems)]
        if versions:
            parts.append(f'The versions are {", ".join(versions)}.')
        return '\n\n'.join(parts) + '\n'
