"""The targets of scale.py, its page and its plot."""
import itertools
import math
import statistics
import textwrap

import plot
import report
import scale_site as site
from headlines import Comparison
from scale_loads import GRID, keyed_label

NAMES = {'dfs': 'dfs', 'baseline': 'baseline', 'moosefs-fsync': 'MooseFS, fsync', 'moosefs': 'MooseFS',
         'seaweedfs-fsync': 'SeaweedFS, fsync and TLS', 'seaweedfs': 'SeaweedFS', 'minio': 'MinIO'}
TARGETS = {'8 keyed mounts: read': 0.8, '8 keyed mounts: write': 0.8, '8 keyed mounts: random read': 0.7, '8 keyed mounts: random write': 0.7,
           '8 mounts: read': 0.8, '8 mounts: write': 0.8, 'one fast mount: read': 0.7, 'one fast mount: write': 0.7,
           '8 mounts: read one file': 0.7, 'one disk: read': 0.7, 'one disk: write': 0.7, 'S3 PUT': 0.8, 'S3 GET': 0.8,
           'S3 multipart upload': 0.7, 'blob write': 0.8, 'blob read': 0.8}
PLOTTED = '8 keyed mounts: read', '8 keyed mounts: write', 'S3 GET', 'S3 PUT'
PICTURE = 'scale.svg'
FLUSHING_PEERS = 'minio', 'seaweedfs-fsync'
GRID_LOADS = 'read', 'write', 'random read', 'random write'

HEAD = """# Throughput against the number of nodes

`tests/bench/scale.py` wrote this page. **The links and the arrays are uncalibrated models, and all nodes and clients share one machine:**
{machine}

Each cell is a share of what the hardware allows with three replicas, and the median of {rounds}. Bold misses a target; those are for twelve
nodes with slow links. [DESIGN.md](DESIGN.md#more-nodes) gives the causes.
A star marks a load during which the processors were never idle, so that they may have been its limit.
dfs and MinIO encrypt and flush. MooseFS and SeaweedFS do neither, unless their row says so. MinIO's erasure code writes fewer bytes, so it
can exceed 1.
Twelve nodes with slow links had the machine to themselves. The other clusters ran side by side, with up to {nodes_at_once} nodes in all.
"""
METHOD = f"""## Method

Each host has a network namespace. dfs has keys, TLS, journal directories and both gateways on every node. A cluster such as 3+6 has stored
data on three nodes before six more joined. Each part starts a new cluster, and the systems take turns under the same client.

- **Links.** A node has {site.LINK_MBIT} Mbit/s, each of {site.CLIENT_COUNT} clients {site.CLIENT_LINKS} times that, and the fast client \
{site.FAST_CLIENT_LINKS} times. Random reads run at a tenth of these rates.
  With N nodes, the bound is N links for reads, N/3 for writes and N/(2 - 3/N) for GETs, or the clients' links if they allow less.
- **Loads.** Blobs and the requests of a virtual disk have 1 MiB, objects 4 MiB, and those of fio on a mount 128 KiB, or 4 KiB if they are
  random. A rate is taken between 10 % and 90 % of the nodes' work, but that of unflushed writes to arrays until a final `sync`.
"""
DISKS_METHOD = f"""\
- **Disks.** Each node has the array of [PRODUCTION.md](PRODUCTION.md), {site.ARRAY_SLOWDOWN} times as slow, and reads start with empty caches.
  The bound is N times what fio gets from one array: random reads of 1 MiB or 4 KiB, or a third of its sequential writes. The clocks
  of dfs are slowed as much. A load of writes lasts at least {site.ARRAY_WRITE_S} s of real disks.
"""
BUSY_IDLE_SHARE = 0.05


class Page:
    """A record has the keys limit, cluster, system and load, and then figures or an error."""

    def __init__(self, runs):
        self.runs = runs
        self.machine = runs[0]['machine']
        self.rounds = runs[0]['settings']['rounds']
        self.nodes_at_once = max(run['nodes_at_once'] for run in runs)
        self.records = [record for run in runs for record in run['records']]

    def values(self, key, **where):
        return list(dict.fromkeys(x[key] for x in self.records if where.items() <= x.items() and key in x))

    def median(self, figure, **where):
        values = [x[figure] for x in self.records if where.items() <= x.items() and figure in x]
        return statistics.median(values) if values else None

    def cell(self, target=0, **where):
        share = self.median('share', **where)
        if share is None:
            return ''
        text = f'{math.floor(share * 100) / 100:.2f}'
        if share < target:
            text = f'**{text}**'
        return text + '\\*' * (self.median('idle', **where) < BUSY_IDLE_SHARE)

    def shares(self, limit):
        clusters, rows = self.values('cluster', limit=limit), []
        for (load, target), system in itertools.product(TARGETS.items(), NAMES):
            if load not in self.values('load', limit=limit, system=system):
                continue
            has_target = system == 'dfs' and limit == site.TARGET_LIMIT
            cells = [self.cell(target if has_target and cluster == str(site.TARGET_NODES) else 0,
                               limit=limit, cluster=cluster, system=system, load=load) for cluster in clusters]
            rows.append([load, NAMES[system], *cells, *[target] * has_target])
        head = ['load', 'system', *(f'{cluster} nodes' for cluster in clusters)]
        if limit == site.TARGET_LIMIT:
            head.append('target')
        return report.table(head, [row + [''] * (len(head) - len(row)) for row in rows])

    def array_rates(self):
        """What fio has measured.  The lowest rate of all runs gives the highest shares."""
        probes = [run['probes'] for run in self.runs if run['probes']]
        write, read = (math.floor(min(rates[kind] for rates in probes) / 1e5) / 10 for kind in ('write', 'read'))
        return ['', f'On one array, fio wrote at least {write} MB/s and read at least {read} MB/s.']

    def other_commits(self):
        """A whole run takes hours, so some of its parts may have been repeated later."""
        columns = {}
        for run in self.runs:
            columns.setdefault(run['machine']['commit'], []).append('{cluster} nodes with slow {limit}'.format(**run['records'][0]))
        del columns[self.machine['commit']]
        return ''.join('\n' + textwrap.fill(f'Commit {commit} was measured on {", ".join(names)}.', 140) for commit, names in columns.items())

    def grid(self, limit):
        def has_grid(cluster):
            return any(load.startswith(tuple(map(keyed_label, GRID[:-1]))) for load in self.values('load', limit=limit, cluster=cluster))
        rows = [[cluster, count, *(self.cell(limit=limit, cluster=cluster, system='dfs', load=f'{keyed_label(count)}: {load}')
                                   for load in GRID_LOADS)]
                for cluster in self.values('cluster', limit=limit) if has_grid(cluster) for count in GRID]
        rows = [row for row in rows if any(row[2:])]
        return ['', *report.table(['nodes', 'keyed mounts', *GRID_LOADS], rows)] if rows else []

    def results(self):
        lines = []
        for limit in self.values('limit'):
            lines += [f'## With the {limit} as the limit', '', *self.shares(limit), *self.grid(limit)]
            lines += [*self.array_rates(), ''] if limit == 'disks' else ['']
        for x in self.records:
            if 'error' in x:
                lines += [f'The part {x["part"]} has failed for {NAMES[x["system"]]} on {x["cluster"]} nodes, with {x["limit"]}.', '']
        return '\n'.join(lines)

    def plot(self):
        """Returns None unless two sizes were measured with links."""
        counts = sorted(int(x) for x in self.values('cluster', limit='links', system='dfs') if x.isdigit())
        series = [(load, [self.median('rate', limit='links', cluster=str(count), system='dfs', load=load) for count in counts])
                  for load in PLOTTED]
        series = [(load, [rate / 1e6 for rate in rates]) for load, rates in series if None not in rates]
        if len(counts) < 2 or not series:
            return None
        return plot.line_chart(f'dfs on modelled links of {site.LINK_MBIT} Mbit/s', 'nodes', 'MB/s', series, counts)

    def comparisons(self) -> list[Comparison]:
        def comparison(**where):
            peers = {NAMES[x]: self.median('share', system=x, **where) for x in self.values('system', **where) if x not in ('dfs', 'baseline')}
            return Comparison(f'{where["cluster"]} nodes with modelled {where["limit"]}', f'{where["load"]}; share of what those allow',
                              self.median('share', system='dfs', **where), peers, [NAMES[x] for x in FLUSHING_PEERS],
                              is_one_run=sum({**where, 'system': 'dfs'}.items() <= x.items() for x in self.records) == 1)
        return [comparison(limit=x['limit'], cluster=x['cluster'], load=x['load'])
                for x in self.records if x['system'] == 'dfs' and 'load' in x]

    def text(self):
        rounds = f'{self.rounds} run' + 's' * (self.rounds > 1)
        machine = report.machine_text(self.machine) + self.other_commits()
        picture = [f'![Throughput against the number of nodes]({PICTURE})\n'] if self.plot() else []
        method = METHOD + DISKS_METHOD * ('disks' in self.values('limit'))
        return '\n'.join([HEAD.format(machine=machine, rounds=rounds, nodes_at_once=self.nodes_at_once), *picture, self.results(), method])

    def write(self, path):
        if svg := self.plot():
            path.with_name(PICTURE).write_text(svg)
        path.write_text(self.text())
