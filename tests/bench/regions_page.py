"""The targets of regions.py, and its page."""
import collections
import math
import statistics
import sys
import tempfile

import regions_loads as loads
import report
from headlines import Comparison
from regions_network import LINK_MBIT, QUEUE_MS
from kit.system import WEED_VERSION

DFS, WEED = 'dfs', 'SeaweedFS'
TITLES = {'reads': 'crossings of a byte that is read, with a replica in the site',
          'writes': 'crossings of a byte that is written; the minimum is 2',
          'trips': 'round trips of small calls; the target is the minimum plus one',
          'streams': f'MB/s of one large transfer at {loads.STREAM_MS} ms; the target is 0.8 of plain TCP',
          'regions': "two regions, writes of 1 MB; the target is 1.5 times SeaweedFS's rate"}
CROSSINGS_MAX = {'reads': 0.05, 'writes': 2.2, 'regions': 1.1}
TCP_SHARE, WEED_FACTOR = 0.8, 1.5
# The fewest round trips, from the holder's site and from another.
TRIPS_MIN = {'blob: assign and write': (1, 1), 'S3: PUT': (1, 2), 'S3: GET': (0, 1), 'S3: HEAD': (0, 1), 'S3: LIST': (0, 1),
             'mount: create 4 KiB': (1, 2), 'mount: create 32 KiB': (1, 2), 'mount: first stat': (0, 1),
             'mount: first open and read': (0, 1), 'mount: write and fsync': (1, 2), 'disk: write and flush': (1, 1), 'disk: read': (0, 0)}

PAGE = """# One cluster over several data centers

`tests/bench/regions.py` wrote this page. **The links are a model, and all nodes and clients share one machine:**
{machine}

{results}

[DESIGN.md](DESIGN.md#several-data-centers) says what limits each row.

## Method

Each host has a network namespace. Each direction between two sites has {mbit} Mbit/s, a tail-drop queue of {queue_ms} ms and no jitter, and
TCP uses CUBIC. Delays are round-trip times. dfs and SeaweedFS {weed} run side by side, and take turns under the same client, which sends
`dataCenter=` with each assign. dfs has its leader and its holders in site a. Except for `regions`, it has keys, TLS and
`-volume.journalDir`. SeaweedFS has no TLS, and a filer in each client's site; only its blobs and S3 are measured.

| Row | Cluster | Measurement |
| --- | --- | --- |
| `reads`, `writes` | three sites with two nodes each, replication 200 | All IP bytes between the sites, heartbeats included, for each byte \
of {loads.TRAFFIC_FILES} files of {traffic_kib} KiB. A client reads what the other site has written, or its own disk. |
| `trips` | the same | The median time of {loads.TRIPS_CALLS} calls at {loads.TRIPS_MS} ms, in whole round trips. The mounts have a key. |
| `streams` | two sites with one node each, replication 100 | {options.mib} MiB, with TCP's slow start. A disk gets writes of 1 MiB, 32 at a \
time. The mirror's time is that of the whole command, and the repair's that of its backfill. |
| `regions` | two nodes in site a and one in b, {loads.REGIONS_MS} ms apart, replication 100 | {loads.REGIONS_CLIENTS} clients assign and \
write {options.mib} blobs. |

Rates are the medians of {options.rounds} round(s).
"""
LEGEND = """Pairs are for a client in site a and in site b. **dfs flushes every replica before it responds. SeaweedFS flushes nothing**,
and copies the names of S3 objects to other sites only after it has responded."""


def cell(values):
    return ' / '.join(f'{round(value, 3):.3g}' if value < 100 else f'{value:.0f}' for value in values)


class Page:
    def __init__(self, options):
        self.options, self.machine = options, report.machine(tempfile.gettempdir())
        self.figures = collections.defaultdict(list)
        self.incomplete = set()  # rows

    def note(self, row, line, system, site, value):
        print(f'{row}, {line}, {system}, {site}: {value:.4g}', file=sys.stderr, flush=True)
        self.figures[row, line, system, site].append(value)

    def medians(self, row, line, system=DFS):
        """One for each site."""
        return [statistics.median(values) for key, values in sorted(self.figures.items()) if key[:3] == (row, line, system)]

    def bounds(self, row, line):
        """(the least, the most) that dfs should have in each site.  It is empty if there is no target."""
        if row == 'trips':
            return [(0, trips + 1) for trips in TRIPS_MIN[line]]
        if line == 'plain TCP':
            return []
        if row == 'streams':
            return [(TCP_SHARE * rate, math.inf) for rate in self.medians(row, 'plain TCP')]
        if line == 'writes a second':
            return [(WEED_FACTOR * rate, math.inf) for rate in self.medians(row, line, WEED)]
        return [(0, CROSSINGS_MAX[row])] * len(loads.CLIENT_SITES)

    def cells(self, row, line):
        values, bounds = self.medians(row, line), self.bounds(row, line)
        verdicts = ['met' if least <= value <= most else '**missed**' for value, (least, most) in zip(values, bounds)]
        target = cell(least or most for least, most in bounds)
        return [line, cell(values), cell(self.medians(row, line, WEED)), target, ' / '.join(verdicts)]

    def comparisons(self) -> list[Comparison]:
        """The crossings of reads are left out while they meet their target, because their ratio is then that of the heartbeats."""
        found = []
        for (row, line, system, site), theirs in self.figures.items():
            if system != WEED or not (values := self.figures.get((row, line, DFS, site))):
                continue
            ours, is_rate = statistics.median(values), row == 'streams' or line == 'writes a second'
            if row != 'reads' or ours > CROSSINGS_MAX[row]:
                found.append(Comparison('several sites with modelled links', f'{line}, from site {site}; {TITLES[row].partition(";")[0]}',
                                        ours, {WEED: statistics.median(theirs)}, less=not is_rate, is_one_run=len(values) == 1))
        return found

    def results(self):
        rows = []
        for row in self.options.rows:
            rows.append([f'**`{row}`: {TITLES[row]}**', '', '', '', '**incomplete**' * (row in self.incomplete)])
            rows += [self.cells(row, line) for line in dict.fromkeys(key[1] for key in self.figures if key[0] == row and key[2] == DFS)]
        return '\n'.join([*report.table(['', DFS, WEED, 'target', ''], rows), '', LEGEND])

    def text(self):
        return PAGE.format(machine=report.machine_text(self.machine), results=self.results(), mbit=LINK_MBIT, queue_ms=QUEUE_MS,
                           weed=WEED_VERSION, loads=loads, traffic_kib=loads.TRAFFIC_BYTES >> 10, options=self.options)
