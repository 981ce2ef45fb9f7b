"""Turns the measurements of small_files.py into a page."""
import collections
import math
import statistics
import tempfile

import report
from headlines import Comparison
from production_page import number, ratio, table
from results_page import peer_versions
from small_files_loads import DIRECTORY_FILES, REST_S, SAMPLE_BYTES, START_REST_S
from small_files_systems import SYSTEMS

OURS = 'dfs', 'writeback'
PAGE = """# Many small files

`tests/bench/small_files.py` wrote this page. **All nodes and clients share one machine and its disk:**
{machine}

{sections}

## Method

Each system has three nodes and three replicas. dfs has default options, so it encrypts, and flushes every change on its replicas.
MooseFS has no encryption, and flushes nothing, not even for `fsync`. Three mounts stand for three hosts. {versions}

The systems take turns, and start empty in each of {options.rounds} round(s). Each rests for {start_rest_s} s first, because dfs may move
a new file system to another node in that time, which delays its mounts by up to a second. The figures are medians. The tree has
{options.files:,} files of 256 bytes to 64 KiB, {directory_files} in each directory. The training reads as many files of {sample_kb} KB in
random order, which another host has written. A load that changes files is timed until a final `fsync`. A second run comes {rest_s} s
after the first, when the kernel's names have expired. A contended directory gets files of 4 KiB for {options.seconds} s.

A library in each mount counts a round trip when it receives after it has sent, while a request of the kernel is waiting. Those counts
hardly depend on the machine's load, but the rates need an idle one.
"""


def verdict(is_met):
    return 'met' if is_met else '**missed**'


class Page:
    def __init__(self, options):
        self.options, self.machine = options, report.machine(tempfile.gettempdir())
        self.figures = collections.defaultdict(list)
        self.failures = []
        self.versions = []
        if 'baseline' in options.systems:
            self.versions.append(f'The baseline is {report.dfs_version(options.baseline)}.')
        if 'moosefs' in options.systems:
            self.versions.append(f'MooseFS has the version {peer_versions().get("MooseFS")}.')

    def note(self, row, system, **figures):
        for name, value in figures.items():
            self.figures[row.name, system, name].append(value)

    def median(self, row, system, figure):
        values = self.figures[row.name, system, figure]
        return statistics.median(values) if values else None

    def waits_cell(self, row, system):
        if (waits := self.median(row, system, 'waits')) is None:
            return ''
        text = f'{math.ceil(100 * waits) / 100:.2f}'
        if system not in OURS:
            return text
        most = row.waits[OURS.index(system)]
        return f'{text} ({most}: {verdict(waits <= most)})'

    def rate_cell(self, row, system):
        if not (rates := self.figures[row.name, system, 'rate']):
            return ''
        spread = f' ({number(min(rates))} to {number(max(rates))})' if len(rates) > 1 else ''
        return number(statistics.median(rates)) + spread

    def ratio_cell(self, row, system):
        ours, theirs = self.median(row, system, 'rate'), self.median(row, row.peer, 'rate')
        if not ours or not theirs:
            return ''
        if not (factor := row.default_factor if system == 'dfs' and not row.is_contended else row.factor):
            return ratio(ours, theirs)
        return f'{ratio(ours, theirs)} ({factor}: {verdict(ours >= factor * theirs)})'

    def waits(self):
        lines = [[row.title, *(self.waits_cell(row, x) for x in self.options.systems)] for row in self.options.rows if row.waits]
        return table(['load', *(SYSTEMS[x].title for x in self.options.systems)], lines)

    def rates(self, peer):
        systems = [x for x in self.options.systems if peer == 'moosefs' or x != 'moosefs']
        ours = [x for x in OURS if x in systems and peer in systems]
        lines = [[row.title, *(self.rate_cell(row, x) for x in systems), *(self.ratio_cell(row, x) for x in ours)]
                 for row in self.options.rows if row.peer == peer]
        return table(['load', *(SYSTEMS[x].title for x in systems), *(f'{SYSTEMS[x].title} / {SYSTEMS[peer].title}' for x in ours)], lines)

    def comparisons(self) -> list[Comparison]:
        """Those with the default options of a mount."""
        return [Comparison('three nodes', f'file system, {row.title}; files/s', self.median(row, 'dfs', 'rate'),
                           {SYSTEMS['moosefs'].title: theirs}, is_one_run=len(self.figures[row.name, 'dfs', 'rate']) == 1)
                for row in self.options.rows if (theirs := self.median(row, 'moosefs', 'rate'))]

    def results(self):
        sections = {'Round trips that a program waits for, for each file': self.waits(),
                    'Files a second': self.rates('moosefs'),
                    'Files a second in a contended directory': self.rates('baseline'),
                    'Not measured': '\n'.join(f'- {x}' for x in self.failures)}
        legend = 'Brackets have a target, or the range of the rounds.'
        return '\n\n'.join([legend, *(f'## {title}\n\n{text}' for title, text in sections.items() if text)])

    def text(self):
        return PAGE.format(machine=report.machine_text(self.machine), sections=self.results(), versions=' '.join(self.versions),
                           options=self.options, directory_files=DIRECTORY_FILES, sample_kb=SAMPLE_BYTES // 1000, rest_s=REST_S,
                           start_rest_s=START_REST_S)
