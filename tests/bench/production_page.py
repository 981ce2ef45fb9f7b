"""Turns the results of production.py into a page."""
import re
import statistics

import production_floors
import report
from production_rows import ROWS
from production_site import MIB
from production_systems import SYSTEMS

NEAR_FLOOR = 0.8
REBUILD_SHARE = 0.5
MIXED_PARTS = {'put': 'S3 PUT 256 KiB, 8 clients', 'random': 'mount, random read 4 KiB, 4 processes',
               'flush': 'disk, write 4 KiB and flush'}
HEADLINE_ROWS = 'blob-write-1k', 'blob-read-1m', 's3-put-4k-64', 's3-put-4m', 'mount-tar', 'mount-fsync'  # with the worst
DESCRIPTIONS = {  # the name, what it is, and what it flushes before it responds
    'dfs': ('dfs', 'three replicas, keys and TLS', 'everything'),
    'baseline': ('baseline', 'another build of dfs', 'everything'),
    'baseline-journal': ('baseline + SSD', 'that build with `-volume.journalDir`', 'everything'),
    'dfs-journal': ('dfs + SSD', 'dfs with `-volume.journalDir`', 'everything'),
    'dfs-undeferred': ('dfs + SSD, format 1', 'the same without deferred writes', 'everything'),
    'dfs-fast': ('dfs, SSD only', "dfs with all nodes on the machine's own disk", 'everything'),
    'dfs-plain': ('dfs, no TLS', 'dfs without keys and TLS', 'everything'),
    'minio': ('MinIO', 'TLS and a 2+1 code, so it writes half as many bytes', 'objects'),
    'seaweedfs': ('SeaweedFS', 'three replicas, no encryption', 'nothing; blob writes are timed until a final `sync`'),
    'moosefs': ('MooseFS', 'three replicas, one master, no encryption', 'nothing, not even for `fsync`, as is its default'),
}
HEAD = """# Three nodes on modelled RAID10 arrays

`make bench-production` wrote this page. **The arrays are a timing model, and all nodes and clients share one machine:**
{machine}
Rates are per second, and are the medians of {rounds} interleaved round(s) with loads of about {seconds} s.
[DESIGN.md](DESIGN.md#three-nodes) has the method and its limits."""
FLOORS = """With all three arrays busy, fio writes {write:,.0f} MiB/s to each, and flushes {flush:,.0f} overwrites a second. Together they read
{read:,.0f} MiB/s, or {random:,.0f} random blocks for 16 clients. One core encrypts {aes:,.0f} MiB/s, and computes the MD5 of {md5:,.0f} MiB/s.
The floor of dfs + SSD is at most the rate of dfs on the SSD only."""

UNFLUSHED = """MooseFS responds to writes and to `fsync` once the data is in its nodes' memory, and dfs once it is on their disks.
If the writes of 1 MiB are timed until a final `sync` on all nodes, dfs makes {dfs} a second, and MooseFS {moosefs}.
The writes of 4 KiB go to a file that is not cached, so MooseFS waits for its arrays only to read the blocks that it changes."""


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


class Page:
    def __init__(self, results):
        self.results = results
        self.systems = [name for name in SYSTEMS if any(x['system'] == name for x in results['measurements'])]
        rounds = results['floors']
        self.floors = {name: statistics.median(x[name] for x in rounds) for name in rounds[0]} if rounds else None

    def values(self, row_name, system, figure='rate'):
        return [x[figure] for x in self.results['measurements'] if (x['row'], x['system']) == (row_name, system)]

    def median(self, row_name, system, figure='rate'):
        values = self.values(row_name, system, figure)
        return statistics.median(values) if values else None

    def floor(self, row, system):
        """The lowest limit and its name, or None."""
        limits = {}
        if self.floors:
            limits['arrays'] = production_floors.of_arrays(row, self.floors)
            if SYSTEMS[system].has_tls:
                limits['ciphers'] = production_floors.of_cores(row, self.floors)
        if system == 'dfs-journal':
            limits['SSD only'] = self.median(row.name, 'dfs-fast')
        return min(((rate, name) for name, rate in limits.items() if rate), default=None)

    def target_line(self, row, target):
        ours, theirs = self.median(row.name, target.system), self.median(row.name, target.peer)
        floor = self.floor(row, target.system)
        if ours >= target.factor * theirs:
            verdict = 'met'
        elif floor and ours >= NEAR_FLOOR * floor[0]:
            verdict = 'missed, near the floor'
        else:
            verdict = '**missed**'
        floor_cells = [f'{number(floor[0])} ({floor[1]})', f'{ours / floor[0]:.2f}'] if floor else ['', '']
        return [row.title, f'{name_of(target.system)}: {number(ours)}', f'{name_of(target.peer)}: {number(theirs)}', f'{ours / theirs:.2f}',
                f'{target.factor:g}', *floor_cells, verdict]

    def targets(self):
        lines = [self.target_line(row, target) for row in ROWS for target in row.targets
                 if self.values(row.name, target.system) and self.median(row.name, target.peer)]
        return table(['load', 'rate', 'compared with', 'ratio', 'target', 'floor', 'share of it', 'result'], lines)

    def with_headlines(self, readme):
        """The README with a new table of the HEADLINE_ROWS.  It is unchanged if one is missing."""
        lines = []
        for row in (row for row in ROWS if row.name in HEADLINE_ROWS):
            target = row.targets[0]
            theirs = self.median(row.name, target.peer)
            if not self.median(row.name, target.system) or not theirs:
                return readme
            ours = [self.median(row.name, system) for system in ('dfs', 'dfs-journal')]
            peer = f'{name_of(target.peer)} {number(theirs)}'
            if any(rate and theirs > rate for rate in ours):
                peer = f'**{peer}**'
            lines.append([row.title, *map(number, ours), peer])
        text = table(['modelled arrays, per second', 'dfs', 'dfs + SSD', 'other'], lines)
        return re.sub(r'(?m)^\| modelled arrays.*(\n\|.*)*', lambda _: text, readme)

    def unflushed_text(self):
        rates = {system: number(self.median('mount-write', system, 'synced')) for system in ('dfs', 'moosefs')}
        return UNFLUSHED.format(**rates) if all(rates.values()) else ''

    def floor_text(self):
        if not self.floors:
            return ''
        in_mib = {name: self.floors[name] / MIB for name in ('write', 'read', 'aes', 'md5')}
        return FLOORS.format(flush=self.floors['flush'], random=self.floors['random'], **in_mib)

    def rebuild(self):
        if not self.values('mixed', 'dfs') or not self.values('rebuild', 'dfs'):
            return ''
        lines = []
        for part, title in MIXED_PARTS.items():
            before, during = self.median('mixed', 'dfs', part), self.median('rebuild', 'dfs', part)
            verdict = 'met' if during >= REBUILD_SHARE * before else '**missed**'
            lines.append([title, number(before), number(during), f'{REBUILD_SHARE} of the rate: {verdict}'])
        lines.append(['MiB rebuilt', '', number(self.median('rebuild', 'dfs', 'rebuilt_mib')), ''])
        return table(['all at once, on dfs', 'healthy', 'while a node is rebuilt', 'target'], lines)

    def system_table(self):
        lines = []
        for system in self.systems:
            peak = max(x['peak_mib'] for x in self.results['measurements'] if x['system'] == system)
            lines.append([*DESCRIPTIONS[system], number(peak)])
        return table(['system', 'setup', 'flushed before the response', 'peak MiB of a node, in its rows'], lines)

    def detail_line(self, row, system):
        def median(figure):
            return self.median(row.name, system, figure)
        rates = self.values(row.name, system)
        cores = ' + '.join(f'{median(party + "_cpu_s") / median("seconds"):.2f}' for party in ('nodes', 'clients', 'arrays'))
        return [row.title, name_of(system), number(median('rate')), f'{number(min(rates))} to {number(max(rates))}', cores,
                *(number(median(name) / median('seconds')) for name in ('flushes', 'seeks')), f'{median("connections"):.0f}']

    def details(self):
        lines = [self.detail_line(row, system) for row in ROWS for system in self.systems if self.values(row.name, system)]
        return table(['load', 'system', 'rate', 'range', 'busy cores: nodes + clients + model', 'flushes', 'seeks',
                      'connections that the nodes opened'], lines)

    def text(self):
        results = self.results
        rounds = len({x['round'] for x in results['measurements']})
        sections = {'Systems': self.system_table(), 'Targets': self.targets(), 'Writes on mounts': self.unflushed_text(),
                    'Floors': self.floor_text(), 'A mixed load, and a rebuild': self.rebuild(), 'All measurements': self.details(),
                    'Not measured': '\n'.join(f'- {x}' for x in results['failures'])}
        parts = [HEAD.format(machine=report.machine_text(results['machine']), rounds=rounds, seconds=results['seconds'])]
        parts += [f'## {title}\n\n{text}' for title, text in sections.items() if text]
        versions = [f'{name} {version}' for name, version in results['versions'].items() if name in map(name_of, self.systems)]
        if versions:
            parts.append(f'The versions are {", ".join(versions)}.')
        return '\n\n'.join(parts) + '\n'
