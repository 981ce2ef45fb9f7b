"""Turns the saved records of results.py into bench/RESULTS.md, its comparisons for the README, and their targets."""
import collections
import contextlib
import pathlib
import re
import statistics
from collections.abc import Mapping
from typing import NamedTuple

import disks
import plot
import published
import report
import s3
import s3_servers
from block_devices import DFS_KINDS
from headlines import FILE_SYSTEM, ONE_NODE, S3, VIRTUAL_DISK, Comparison
from kit.system import ROOT, WEED_VERSION
from report import NAMES, Row, text_of
from shared_mounts import MOOSEFS
from slowdisk import Unavailable

METHOD = """Clients, servers and replicas share this virtual machine, its one disk and loopback. Each system has one replica and its default
settings, unless the text says otherwise, and the same client as dfs. **dfs flushes every write before it responds; most of the others do
not**, as each section says. The systems take turns in each round, because the machine's speed drifts, so compare only within a row. Memory
is not touched beforehand: every server gets the same pause before its large writes. Figures are medians. A ratio is dfs divided by the best
peer, with the range of the rounds. A floor does only part of the work. **Bold marks each peer that beats dfs.** A figure in brackets is of
other work, and is not compared. KB means 1,024 bytes, and MB 1,000,000.
[DESIGN.md](DESIGN.md#the-projects-own-measurements) has the rest of the method, and the commands."""
UNFLUSHED_MOUNTS = '`weed mount`', 'MooseFS'
FLUSHING_PEERS = 'MinIO', 'ceph', 'nbdkit-fua', 'weed-fsync'  # like dfs, they flush every write before they respond


class Line(NamedTuple):
    what: str
    test: str | None = None
    targets: Mapping[str | None, float] = {}  # ratios by peer; None stands for the best one
    field: str | None = None
    less: bool = False
    headline: str | None = None  # the row of the README that it fills
    published: object = None
    publisher: str | None = None  # the system for which that figure was published
    unequal: tuple[str, ...] = ()  # peers that do other work in this load, so they are shown but not compared

    @property
    def label(self) -> str:
        return f'{self.publisher}: {self.what}' if self.publisher else self.what


Table = collections.namedtuple('Table', 'heading section text unit peers lines floors field', defaults=({}, 'rate'))


def s3_lines(what, test, clients, rate, cpu, headline=None):
    return [Line(f'{what}, {clients} clients', test, {None: rate} if rate else {}, headline=headline),
            Line(f'{what}, CPU ms', test, {None: cpu}, 'cpu_ms', True)]


def mount_line(what: str, test: str, figure: object, publisher: str) -> Line:
    targets = {} if publisher == 'CubeFS' else {'MooseFS, fair': 1.3} if 'write' in test else {None: 2.5} if 'random' in test else {}
    return Line(what, test, targets, published=figure, publisher=publisher, unequal=UNFLUSHED_MOUNTS)


TABLES = [
    Table('S3', 's3',
          """wrk sends signed requests with unsigned payloads. Each server is one process, and starts empty in every round. MinIO flushes
          too; SeaweedFS and Garage do not. Reads come from memory, and large objects are first read four times.
          CPU is the server's time for one request, with what it still does afterwards, and less is better.
          The floor is the same client against nginx, which checks no signature, computes no hash and does not flush.""",
          'requests/s', ('SeaweedFS', 'MinIO', 'Garage'),
          [*s3_lines('PUT 4 KiB', 'put-4k', 64, 4.3, 0.2, S3), *s3_lines('GET 4 KiB', 'get-4k', 64, 8.1, 0.15),
           *s3_lines('PUT 4 MiB', 'put-4m', 8, 1.6, 0.6), *s3_lines('GET 4 MiB', 'get-4m', 8, 2, 0.35),
           *s3_lines('list of 1,000', 'list', 4, None, 0.2), Line('peak MiB under the small loads', 'memory', {}, 'mib', True)],
          {'nginx': 'nginx'}),
    Table('Shared file systems', 'mounts',
          """dfs flushes every change of a name, every `close` and every `fsync`. CephFS (`ceph-fuse`, one OSD) waits for its disk in `fsync`,
          and also in every direct write, which slows its sequential writes. SeaweedFS and MooseFS leave flushing to the kernel, even after
          `fsync`. So one process that changes names is compared with CephFS, and with the others when dfs has `-o writeback`. Reads use
          another mount than the writes did, and the servers' files first leave the page cache; the gateway of dfs may still hold files of
          4 KiB.""",
          'operations/s', ('`weed mount`', 'MooseFS', 'CephFS'),
          [*(Line(f'{x}, 1 process', None, {'CephFS': 1.2}, unequal=UNFLUSHED_MOUNTS) for x in ('create', 'unlink')),
           *(Line(f'{x}, 1 process, with `writeback`', None, {'MooseFS': 2}) for x in ('create', 'unlink')),
           Line('untar, entries', None, {None: 0.5, '`weed mount`': 1}),
           Line('create, 16 processes', None, {None: 1}),
           *(Line(x, None, {None: 1})
             for x in ('unlink, 16 processes', 'create, 16 processes on 8 mounts', 'unlink, 16 processes on 8 mounts')),
           Line('create, write 4 KiB, `fsync`, close', None, {None: 1}, headline=FILE_SYSTEM),
           *(Line(x, None, {None: 1}) for x in ('`stat`', 'open and read 4 KiB')),
           Line('random write 4 KiB and `fsync`', None, {None: 0.5}), Line('sequential write 128 KiB', 'write', {None: 1.5}),
           Line('sequential read 128 KiB', 'read', {None: 1})]),
    Table('Virtual disks', 'disks',
          """fio uses a disk of 512 MiB over a Unix socket or TCP, and Ceph (one OSD) through librbd without its cache. nbdkit serves a local
          file with `cache=none`, and flushes only when fio asks; Ceph flushes every write. Reads come from the disk. Requests of 1 MiB are
          sequential at depth 8, with a flush after 8 writes. nbdkit overwrites blocks, but dfs appends, which is slower on this disk. So the
          floor of writes is fio's flushed direct writes to a new file. That of reads is nbdkit's null plugin, which stores nothing.
          dfs is `dfs server -nbd`, and the separate gateway is `dfs nbd` beside a `dfs server`.""",
          'requests/s', ('nbdkit', 'ceph'),
          [Line('write and flush 4 KiB, depth 1', 'write-4k-1', {'nbdkit': 0.6, 'ceph': 2.5}),
           Line('random write 4 KiB, depth 32, a flush every 32', 'write-4k-32', {'nbdkit': 0.7, 'ceph': 2}, headline=VIRTUAL_DISK),
           Line('random read 4 KiB, depth 32', 'read-4k', {'nbdkit': 0.5, 'ceph': 1}),
           Line('write 1 MiB', 'write-1m', {'nbdkit': 0.8, 'ceph': 1}),
           Line('write 1 MiB, TCP', 'write-1m-tcp', {'nbdkit': 0.8}),
           Line('read 1 MiB', 'read-1m', {'nbdkit': 1, 'ceph': 1}), Line('read 1 MiB, TCP', 'read-1m-tcp', {'nbdkit': 1}),
           Line('read 1 MiB after random overwrites', 'read-1m-overwritten', {'nbdkit': 0.4})],
          {'fio': 'fio', 'null': 'null'}, 'iops'),
    Table('Blobs', 'blobs',
          """`dfs benchmark` writes with 16 connections, and a write includes its assign. wrk reads from memory. SeaweedFS flushes only with
          `fsync=true`. Two replicas share the disk, so fio's rate is halved for them. fio writes a new file in each round, directly
          or through the page cache, and flushes.""",
          'requests/s', ('weed', 'weed-fsync'),
          [Line('write 1 KB', '1k', {'weed': 3}),
           Line('write 1 KB, two replicas', '1k-pair', {'weed': 4}), Line('write 1 MB', '1m', {'weed': 1.1}),
           Line('write 1 MB, two replicas', '1m-pair', {'weed': 1, 'fio': 0.6}),
           Line('read 1 KB, 64 connections', 'read-1k'),
           Line('read 1 MB, 16 connections', 'read-1m', {'weed': 3})],
          {'dfs-none': '`-durability none`', 'fio': 'fio direct', 'fio-cached': 'fio cached'}),
    Table('Sustained writes to a slow disk', 'slow_disk',
          """`dfs benchmark` writes files of 1 MB for 25 s to a disk that is throttled to 120 MB/s, with at most 1 GiB of dirty pages.
          SeaweedFS does not flush, so its average includes files that are not on the disk yet.""",
          'load', ('weed',), [Line('files/s, on average', 'cliff'), Line('files in the slowest second', 'cliff', field='slowest'),
                              Line('slowest request, ms', 'cliff', field='max_ms', less=True)]),
    Table('Erasure coding', 'erasure',
          """A master and 14 volume servers code volumes at 10+4, without a rate limit. dfs flushes and verifies the shards; SeaweedFS does
          not when it encodes. Reads come mostly from memory. [DESIGN.md](DESIGN.md#erasure-coding) says what each row includes.""",
          'load', ('weed',),
          [Line(what, 'coded', {None: target} if target else {}, field, not what.endswith('/s')) for what, field, target in (
              ('encode 8,000 files of 64 KB, seconds', 'encode_s', 1), ('CPU seconds for that', 'encode_cpu_s', None),
              ('their disk space, MB', 'disk_mb', 1.01), ('rebuild two servers, seconds', 'rebuild_s', 0.5),
              ('4 KB reads/s', 'healthy_small', 2), ('1 MB reads/s', 'healthy_large', 2), ('deletes/s', 'deletes', 1),
              ('two shards lost, 4 KB reads/s', 'degraded_small', 2), ('two shards lost, 1 MB reads/s', 'degraded_large', 2),
              ('a holder hangs, peak MiB of a server', 'stall_mb', 0.25), ('a holder hangs, 1 MB reads/s', 'stall_reads', None))]),
    Table('Reference workloads on blobs', 'reference',
          """This table and the next two repeat, for seconds and with small files, workloads whose figures were published for other systems.
          Those figures come from other hardware and years, so they only describe the workload: SeaweedFS 0.76 ran on a RAID10 of six disks.
          `dfs benchmark` imitates Ceph's `rados bench`, which itself runs on one OSD that flushes. dfs reads from memory, whereas
          Ceph does not cache what it writes.""",
          'load', ('ceph',),
          [*(Line(f"{op} {'1 KB' if size == 1024 else '1 MB'}, {c} clients, files/s", f'{op}-{size}-{c}',
                  published=figure, publisher='SeaweedFS')
             for (size, c, op), figure in published.BLOBS.items()),
           *(Line(f'{mode} 4 MiB, {c} clients, MiB/s', f'{mode}-{c}', published=figure, publisher='Ceph')
             for (mode, c), figure in published.RADOS.items())]),
    Table('Reference workloads on a virtual disk', 'disk_reference',
          """Sheepdog 0.7.4 ran on six nodes with one SATA disk each. Here fio and iozone use ext4 on `nbdfuse`. Neither tool flushes, so nbdkit
          flushes only with `fuamode=force`, and then for every write, as dfs does. The rounds use the same disks, so nbdkit may overwrite
          blocks, whereas dfs always appends. The servers' files leave the page cache before each load that reads.""",
          'load', ('nbdkit-fua', 'nbdkit'),
          [*(Line(f'{what}, 4 KiB, depth 10, IOPS', rw, targets, published=published.SHEEPDOG_RANDOM[rw, 10], publisher='Sheepdog',
                  unequal=('nbdkit',) * (rw == 'randrw'))
             for what, rw, targets in (('random read', 'randread', {}), ('four reads per write', 'randrw', {'nbdkit-fua': 0.9}))),
           *(Line(f'{op} 512 KiB, MiB/s', op, published=figure, publisher='Sheepdog', unequal=('nbdkit',) * (op == 'write'))
             for op, figure in zip(('write', 'read'), published.SHEEPDOG_SEQUENTIAL['512k'].split(' / ')))]),
    Table('Reference workloads on a mount', 'mount_reference',
          """CubeFS's fio lines run with 16 processes. The iozone lines (32 KiB) run with one thread as published for Quobyte / BeeGFS, and
          with 15 threads on each of 3 mounts as for BeeGFS. Writes end with `fsync`. iozone's data does not compress. All servers
          read from the disk for fio, and from their page cache for iozone. By default both peers ignore that `fsync`, and `weed mount`
          serves direct reads from a cache of its own. So the *fair* columns time each write until the server's files are flushed, and
          `weed mount` has `-cacheCapacityMB=0` there.""",
          'operations/s', (*(f'{x}, fair' for x in UNFLUSHED_MOUNTS), *UNFLUSHED_MOUNTS),
          [*(mount_line(f'{rw} {block}', rw, figures[2], 'CubeFS') for (rw, block), figures in published.CUBEFS.items()),
           *(mount_line(op, f'{op} 1', published.IOZONE[1, 1][op], 'Quobyte / BeeGFS')
             for op in ('write', 'rewrite', 'read', 'random read', 'random write')),
           *(mount_line(f'{op}, 3 mounts', f'{op} 3', published.IOZONE[3, 15][op], 'BeeGFS')
             for op in ('write', 'rewrite', 'read', 'reread'))]),
]


def name_of(kind):
    return NAMES.get(kind, kind)


def peer_versions():
    found = {'SeaweedFS': WEED_VERSION}
    for name, program, option in (('MinIO', 'minio', '--version'), ('Garage', 'garage', '--version'), ('nbdkit', 'nbdkit', '--version'),
                                  ('MooseFS', MOOSEFS / 'sbin/mfsmaster', '-v'), ('Ceph', 'rados', '--version')):
        with contextlib.suppress(Unavailable):
            if version := re.search(r'\d{4}-\d\d-\d\d|\d+\.\d+\.\d+', report.output(s3_servers.program(program), option)):
                found[name] = version[0]
    for path in pathlib.Path(ROOT).glob('build/s3-servers/conda-meta/garage-*.json'):  # that build does not know its version
        found['Garage'] = path.name.split('-')[1]
    return found


class Result:
    """The figures of one line.  Only rounds that all its systems have completed count, if there are any."""

    def __init__(self, table, line, r):
        self.table, self.line = table, line
        found = {kind: values for kind in (*DFS_KINDS, *table.peers, *table.floors)
                 if (values := dict(r.values(line.test or line.what, kind, 'figures', line.field or table.field)))}
        compared = [set(values) for kind, values in found.items() if kind not in table.floors]
        shared = set.intersection(*compared) if compared else set()
        self.rounds = {kind: {n: x for n, x in values.items() if n in shared} or values for kind, values in found.items()}
        self.medians = {kind: statistics.median(values.values()) for kind, values in self.rounds.items()}
        self.busy = r.figure(line.test, 'dfs', 'busy')
        self.peers = sorted((kind for kind in table.peers if kind in found and kind not in line.unequal), key=self.medians.get,
                            reverse=not line.less)  # the best first

    def ratio(self, kind, of='dfs'):
        return report.quotient(self.medians.get(of), self.medians.get(kind))

    def beats_dfs(self, kind):
        ours, theirs = self.medians.get('dfs'), self.medians.get(kind)
        return None not in (ours, theirs) and (theirs < ours if self.line.less else theirs > ours)

    def figure(self, kind):
        is_winner = kind in self.peers and self.beats_dfs(kind)
        return ('({})' if kind in self.line.unequal else '**{}**' if is_winner else '{}').format(text_of(self.medians.get(kind)))

    def comparison(self) -> Comparison:
        """Its name omits the publisher, because the row would seem to measure that system."""
        load = self.line.what if self.line.headline else f'{self.table.heading}, {self.line.what}'
        if self.table.unit != 'load' and not self.line.less:
            load += f'; {self.table.unit}'
        return Comparison(ONE_NODE, load, self.medians.get('dfs'), {name_of(kind): self.medians[kind] for kind in self.peers},
                          tuple(map(name_of, FLUSHING_PEERS)), self.line.less, len(self.rounds.get('dfs', ())) == 1, self.line.headline)

    def ratio_text(self):
        if not self.peers or (ratio := self.ratio(self.peers[0])) is None:
            return '-'
        theirs = self.rounds[self.peers[0]]
        ratios = [x / theirs[n] for n, x in self.rounds['dfs'].items() if theirs.get(n)]
        return f'{ratio:.2f}' + (f' ({min(ratios):.2f}-{max(ratios):.2f})' if len(ratios) > 1 else '')

    def floors(self):
        notes = [f'{name} {text_of(self.medians[kind])}' + ', which dfs exceeds' * ('dfs' in self.medians and not self.beats_dfs(kind))
                 for kind, name in self.table.floors.items() if kind in self.medians]
        return '; '.join(notes + ([f'dfs keeps the disk {100 * self.busy:.0f} % busy'] if self.busy else []))


def results_of(table, saved):
    return [Result(table, line, saved[table.section]) for line in table.lines] if table.section in saved else []


def problems(r):
    notes = [' '.join(f"{name_of(x['kind'])} {x.get('skipped') or x['error']}".split())[:100] for x in r.rows if 'figures' not in x]
    notes += [f"requests to {name_of(x['kind'])} failed in `{x['test']}`" for x in r.rows if x.get('figures', {}).get('failed')]
    notes += [f"{name_of(x['kind'])} read over 5 % of `{x['test']}` from the disk in a round" for x in r.rows
              if x['test'] in ('get-4m', 'read-1m') and x['figures'].get('disk_share', 0) > 0.05]
    return ['', report.paragraph(f"**Caution:** {'; '.join(dict.fromkeys(notes))}.")] if notes else []


def section(table, saved):
    if not (rows := results_of(table, saved)):
        return ['', '## ' + table.heading, '', 'This was not measured.']
    has_published, count = table.lines[0].published is not None, max(len(x.rounds.get('dfs', ())) for x in rows)
    kinds = *(kind for kind in DFS_KINDS if kind == 'dfs' or any(kind in x.medians for x in rows)), *table.peers
    head = [table.unit, *['published'] * has_published, *map(name_of, kinds), 'ratio', *['floor'] * bool(table.floors)]
    cells = [[x.line.label, *[x.line.published] * has_published, *map(x.figure, kinds), x.ratio_text(),
              *[x.floors()] * bool(table.floors)] for x in rows]
    picture = ['', '![Files written per second over time](cliff.svg)'] * (table.section == 'slow_disk')
    return ['', '## ' + table.heading, '', report.paragraph(f"{table.text} {f'{count} rounds' if count > 1 else 'One run'}."), '',
            *report.table(head, cells), *problems(saved[table.section]), *picture]


def losses(saved):
    lines = []
    for table in TABLES:
        lost = [x for x in results_of(table, saved) if x.peers and x.beats_dfs(x.peers[0])]
        lines += [['' if i else table.heading, x.line.label, x.figure('dfs'), f'{name_of(x.peers[0])} {text_of(x.medians[x.peers[0]])}',
                   report.cell(x.ratio(x.peers[0]))] for i, x in enumerate(lost)]
    return report.table(['section', 'load', 'dfs', 'best peer', 'ratio'], lines)


def origin(saved):
    head = min((r.head for r in saved.values()), key=lambda head: head['began'])
    peers = ', '.join(f'{name} {version}' for name, version in head['peers'].items())
    return report.paragraph(f"{report.machine_text(head['machine'])} {peers}, nginx {head['machine']['nginx']}." +
                            ' **This run was shortened, so its figures mean nothing.**' * (head['scale'] != 1))


def results(saved):
    return '\n'.join(['# Benchmark results', '', origin(saved), '', report.paragraph('`tests/bench/results.py` wrote this page. ' + METHOD), '',
                      '## Where dfs loses', '', 'These are all rows below in which a peer beats dfs.', '', *losses(saved),
                      *(line for table in TABLES for line in section(table, saved)), ''])


def slow_disk_plot(saved):
    series = [(NAMES[x['kind']], x['figures']['series']) for x in saved['slow_disk'].rows if 'figures' in x] if 'slow_disk' in saved else []
    return series and plot.line_chart('Writing 1 MB files to a disk of 120 MB/s', 'seconds', 'files per second', series)


def target_rows(x):
    for kind, target in x.line.targets.items():
        kind = kind or (x.peers or x.table.peers)[0]
        floors = [f'; floor {report.cell(x.ratio(kind, floor))}: {name}' for floor, name in x.table.floors.items()
                  if floor != kind and x.beats_dfs(floor)]
        yield Row(f'{x.line.label}, dfs : {x.table.floors.get(kind) or name_of(kind)}', target, x.ratio(kind), x.line.less,
                  detail=f"{text_of(x.medians.get('dfs'))} : {text_of(x.medians.get(kind))}{''.join(floors)}")


def scorecard(saved):
    out = ['# Scorecard', '', origin(saved), '', 'A floor is the result that the row would have if dfs were as fast as the named measurement.']
    for table in (table for table in TABLES if table.section in saved):
        out += [line for line in section(table, saved) if 'cliff.svg' not in line]
        if rows := [row for x in results_of(table, saved) for row in target_rows(x)]:
            out += ['', *report.table_of(rows)]
        if details := {'disks': disks.details, 's3': s3.details}.get(table.section):
            out += ['', *details(saved[table.section])]
    return '\n'.join([*out, ''])


def comparisons(saved) -> list[Comparison]:
    """Those with the default options of a mount."""
    return [x.comparison() for table in TABLES for x in results_of(table, saved) if '`writeback`' not in x.line.what]
