#!/usr/bin/env python3
"""Compares what matters to a database on a virtual disk with an earlier dfs, with nbdkit, and with Ceph RBD if that is installed.
It needs root, FUSE, loop devices, fio and xfsprogs, and 12 GB of disk.  bench/DESIGN.md has the method.

The exit status says only whether everything could be measured."""
import argparse
import collections
import contextlib
import fnmatch
import functools
import io
import json
import os
import signal
import statistics
import sys
import tarfile
import tempfile
import time

import block_devices
import headlines
import rados
import report
from disk_speed_clusters import Disk, Measured, OneNode, Replicated, Site
from production_site import KIB, MIB, at_once, command
from production_systems import BUCKET
from report import Row
from scale import words
from scale_site import PAYLOAD_SHARE, REPLICAS
from slowdisk import Unavailable
from kit.network import Namespaces
from kit.release import LAST_RELEASE, released_program
from kit.system import has_namespaces, temp_dir

PROGRAMS = 'dfs', 'baseline'
APART = 'dfs-apart'  # a separate gateway on the first node of the cluster of dfs
DISK_MIB, LOG_MIB = 384, 32
SCATTERED_MIB = 96
LINK_NODES, LINK_BYTES_PER_S, LINK_S = 6, 4e6 / 8, 5
RECORDS, FILES, OBJECTS, BLOBS = 4000, 200, 600, 4000
INDEX_ENTRY_BYTES = 17
CEPH_PORT = 26710
UNCHANGED = 0.95

LOG = f'--name=log --rw=write --bs=8k --fsync=1 --size={LOG_MIB}m --time_based'
PAGES = f'--offset={LOG_MIB}m --size={DISK_MIB - LOG_MIB}m'
# The rate is that of the first job.  The loads run in this order, because the later ones scatter the disk.
Load = collections.namedtuple('Load', 'jobs is_cold')
LOADS = {
    'read 1 MiB, depth 8': Load('--name=job --rw=read --bs=1m --iodepth=8', True),
    'random read 4 KiB, depth 1': Load('--name=job --rw=randread --bs=4k', True),
    'random read 4 KiB, depth 32': Load('--name=job --rw=randread --bs=4k --iodepth=32', True),
    'random read 16 KiB, depth 16': Load('--name=job --rw=randread --bs=16k --iodepth=16', True),
    'write 1 MiB, depth 8': Load('--name=job --rw=write --bs=1m --iodepth=8 --fsync=8', False),
    'random write 4 KiB, depth 32': Load('--name=job --rw=randwrite --bs=4k --iodepth=32 --fsync=32', False),
    'commits alone': Load(LOG, False),
    'database': Load(f'{LOG} --name=writes --rw=randwrite --bs=16k --iodepth=8 --fsync=64 {PAGES} --rate_iops=500 '
                     f'--name=reads --rw=randread --bs=16k --iodepth=8 {PAGES} --rate_iops=1500', True),
}
SCATTERED = 'read 1 MiB in 256 pieces'
BESIDE_WRITES = 'commits beside 8 MB/s in writes of 512 KiB'
SLOW_LINKS = "one disk's random writes"
TAR, DELETES = 'tar x', 'deleting a record'

CLUSTERS = {'one': 'one node', 'three': 'three nodes', 'arrays': 'three nodes with hard disks', 'links': 'six nodes with slow links',
            'xfs': 'three nodes with XFS'}
# The baseline moves with each release, so the only target against it is UNCHANGED.
NBDKIT_TARGETS = {('one', 'random read 4 KiB, depth 32'): 0.9, ('one', 'random read 16 KiB, depth 16'): 0.7}


# ---- loads.  Each returns at least the figures `rate` and `requests` ----

def fio(device, jobs, seconds=None):
    limit = [f'--runtime={seconds * 1000:.0f}ms'] if seconds else []
    output = command('fio', '--output-format=json', '--thread', '--randrepeat=0', *device.engine, f'--size={DISK_MIB}m', *limit, *jobs.split(),
                     env=device.environment)
    sides = [job[side] for job in json.loads(output[output.index('{'):])['jobs'] for side in ('read', 'write') if job[side]['total_ios']]
    return {'rate': sides[0]['iops'], 'requests': sum(side['total_ios'] for side in sides)}


def timed(count, function, *arguments):
    began = time.monotonic()
    function(*arguments)
    return {'rate': count / (time.monotonic() - began), 'requests': count}


def untar(cluster, _number):
    """Directories of 20 files with 256 bytes to 64 KiB."""
    with tempfile.NamedTemporaryFile() as file:
        with tarfile.open(file.name, 'w') as tar:
            for i in range(FILES):
                entry = tarfile.TarInfo(f'{os.path.basename(file.name)}/{i // 20}/{i}')
                entry.size = int(256 * 256 ** ((i * 7 % 40 + 0.5) / 40))
                tar.addfile(entry, io.BytesIO(os.urandom(entry.size)))
        return timed(FILES, command, 'tar', 'xf', file.name, '-C', cluster.home / 'mount')


def read_file(cluster, number):
    output = command('fio', '--output-format=json', '--name=job', f'--filename={cluster.home}/mount/large', '--rw=randread', '--bs=4k',
                     '--direct=1', '--size=64m', '--numjobs=4', '--group_reporting', '--number_ios=500', f'--randseed={number + 1}')
    job = json.loads(output[output.index('{'):])['jobs'][0]['read']
    return {'rate': job['iops'], 'requests': job['total_ios']}


def s3_requests(method, cluster, _number):
    def client(first):
        with cluster.s3_client() as s3:
            for key in range(first, OBJECTS, 4):
                getattr(s3, method)(BUCKET, str(key), *[bytes(64 * KIB)] * (method == 'put')).must()
    return timed(OBJECTS, at_once, client, range(4))


def blob_requests(option, cluster, _number):
    return timed(BLOBS, cluster.command, cluster.dfs, 'benchmark', f'-server={cluster.masters}', f'-n={BLOBS}', '-c=16', '-size=1000',
                 '-list=blobs', option)


def mount(cluster):
    cluster.mount(cluster.site.fast_client, cluster.mount_command(True), 'mount')


def prepare_others(cluster):
    mount(cluster)
    (cluster.home / 'mount/large').write_bytes(os.urandom(64 * MIB))
    cluster.wait('the S3 service', cluster.stores_objects)
    s3_requests('put', cluster, 0)
    blob_requests('-writeOnly', cluster, 0)


OTHER_ROWS = {'S3 PUT 64 KiB': functools.partial(s3_requests, 'put'), 'S3 GET 64 KiB': functools.partial(s3_requests, 'get'),
              'blob write 1 KB': functools.partial(blob_requests, '-writeOnly'),
              'blob read 1 KB': functools.partial(blob_requests, '-readOnly'),
              'mount, tar x': untar, 'mount, random read 4 KiB': read_file}


# ---- parts ----

def own_disks(clusters: dict[str, Measured]) -> dict[str, Disk]:
    return {kind: cluster.serve_disk(DISK_MIB * MIB) for kind, cluster in clusters.items()}


class Bench:
    def __init__(self, options, network):
        self.o, self.network, self.records = options, network, [{}]

    def wants(self, row):
        return any(fnmatch.fnmatch(row, pattern) for pattern in self.o.rows)

    def start(self, stack, nodes, disks='plain', server_options=()):
        """One cluster for each program."""
        clusters, options = {}, argparse.Namespace(**vars(self.o), server_option=server_options)
        for kind in PROGRAMS:
            site = Site(stack, self.network, nodes, disks, self.o.build)
            clusters[kind] = stack.enter_context((OneNode if nodes == 1 else Replicated)(site, options))
            clusters[kind].dfs = getattr(self.o, kind)
        at_once(lambda cluster: cluster.join(cluster.site.machines), clusters.values())
        return clusters

    def measure(self, part, row, kinds, clusters, load, prepare=lambda kind: None):
        """load(kind, round) returns its figures.  prepare(kind) is not measured."""
        def turn(number, kind):
            cluster = clusters.get(kind)
            prepare(kind)
            before = cluster and cluster.cpu_s()
            figures = load(kind, number)
            if cluster:
                cluster.settle()
                figures['cpu_us'] = 1e6 * (cluster.cpu_s() - before) / figures['requests']
            yield (part, row), kind, figures
        for number in range(self.o.rounds if self.wants(row) else 0):
            self.records += report.in_turn(number, kinds, functools.partial(turn, number))

    def disk_rows(self, part, clusters, peers):
        devices = own_disks(clusters) | {APART: clusters['dfs'].serve_disk(DISK_MIB * MIB, clusters['dfs'].site.machines[0])} | peers
        for device in devices.values():
            fio(device, '--name=fill --rw=write --bs=1m --iodepth=8 --end_fsync=1')
            fio(device, '--name=connect --rw=randread --bs=64k --iodepth=32', 0.3)
        at_once(lambda cluster: cluster.measure_idle(), clusters.values())
        clusters = clusters | {APART: clusters['dfs']}
        for row, load in LOADS.items():  # several jobs would take the lock of an RBD image from each other
            kinds = [kind for kind in devices if kind != 'ceph' or load.jobs.count('--name') == 1]
            self.measure(part, row, kinds, clusters, lambda kind, _, jobs=load.jobs: fio(devices[kind], jobs, self.o.seconds),
                         lambda kind, is_cold=load.is_cold: is_cold and devices[kind].make_cold())
        if not self.wants(SCATTERED):
            return
        for kind, cluster in clusters.items():  # a snapshot stays scattered, whereas a scan would repair the disk
            fio(devices[kind], f'--name=scatter --rw=randwrite --bs=4k --iodepth=512 --size={SCATTERED_MIB}m')
            devices[kind] = devices[kind].snapshot('scattered')
            cluster.settle()
        scan = f'--name=job --rw=read --bs=1m --iodepth=8 --size={SCATTERED_MIB}m'
        self.measure(part, SCATTERED, [kind for kind in devices if kind != 'ceph'], clusters,
                     lambda kind, _: fio(devices[kind], scan, self.o.seconds), lambda kind: devices[kind].make_cold())

    def one(self, stack):
        def ceph():
            return block_devices.RbdImage(stack.enter_context(rados.Ceph(temp_dir('dfs-bench-'), CEPH_PORT)), DISK_MIB * MIB)

        def nbdkit():
            return stack.enter_context(block_devices.nbdkit(temp_dir('dfs-bench-'), DISK_MIB * MIB))
        peers = {}
        for start in nbdkit, ceph:
            try:
                peers[start.__name__] = start()
            except Unavailable as e:
                self.records.append({'test': '', 'kind': start.__name__, 'skipped': str(e)})
        self.disk_rows('one', self.start(stack, 1), peers)

    def three(self, stack):
        """The other services share the client's code for reads, and the journals."""
        clusters = self.start(stack, 3)
        self.disk_rows('three', clusters, {})
        if not any(map(self.wants, OTHER_ROWS)):
            return
        at_once(prepare_others, clusters.values())
        at_once(lambda cluster: cluster.measure_idle(), clusters.values())
        for row, load in OTHER_ROWS.items():
            self.measure('three', row, PROGRAMS, clusters, lambda kind, number, load=load: load(clusters[kind], number))

    def arrays(self, stack):
        clusters = self.start(stack, 3, 'arrays')
        devices = own_disks(clusters)
        jobs = f'{LOG} --name=writes --rw=write --bs=512k {PAGES} --rate_iops=16'
        at_once(lambda device: (fio(device, '--name=first --rw=write --bs=1m --iodepth=8 --size=16m'), fio(device, jobs, 2)), devices.values())
        at_once(lambda cluster: cluster.measure_idle(), clusters.values())
        self.measure('arrays', BESIDE_WRITES, PROGRAMS, clusters, lambda kind, _: fio(devices[kind], jobs, 2 * self.o.seconds))

    def links(self, stack):
        def load(kind, _number):
            figures = fio(devices[kind], jobs + ' --ramp_time=1', LINK_S)
            return figures | {'share': figures['rate'] * 4 * KIB / (LINK_NODES * LINK_BYTES_PER_S * PAYLOAD_SHARE / REPLICAS)}
        clusters, jobs = self.start(stack, LINK_NODES), '--name=job --rw=randwrite --bs=4k --iodepth=32'
        devices = {kind: cluster.serve_disk(DISK_MIB * MIB, cluster.site.fast_client) for kind, cluster in clusters.items()}
        for kind, cluster in clusters.items():  # a checkpoint would take the links for a long time, so none is due soon
            fio(devices[kind], jobs + ' --io_size=8m')
            devices[kind].snapshot('warm')
            cluster.measure_idle()
            for host in *cluster.site.machines, cluster.site.fast_client:
                host.limit_link(host.links * LINK_BYTES_PER_S)
        self.measure('links', SLOW_LINKS, PROGRAMS, clusters, load)

    def xfs(self, stack):
        def flushes(kind):
            return sum(node.flushes() for node in clusters[kind].site.machines)

        def count_flushes(kind, number):
            before = flushes(kind)
            figures = untar(clusters[kind], number)
            time.sleep(1.1)  # for what the mount sends later
            return figures | {'flushes': (flushes(kind) - before) / FILES}

        def write_records(kind):
            """They overwrite a few blocks, so the checkpoint has little else to do."""
            fio(devices[kind], f'--name=job --rw=write --bs=4k --size=64k --loops={RECORDS // 16}')
            clusters[kind].settle()

        def delete_records(kind, number):
            """Ends when the indexes have most of the tombstones, and have stopped growing."""
            def have_ended():
                before = index_bytes(kind)
                time.sleep(0.25)
                return index_bytes(kind) == before > least
            least = index_bytes(kind) + RECORDS * INDEX_ENTRY_BYTES / 2
            devices[kind].snapshot(number)
            clusters[kind].wait('the deletes', have_ended)
            return {'requests': RECORDS}

        def index_bytes(kind):
            return sum(path.stat().st_size for path in clusters[kind].site.machines[0].data.parent.rglob('dfs-log_*.idx'))
        # A vacuum would shrink the indexes, and add its own CPU time and flushes.
        clusters = self.start(stack, 3, 'xfs', ['-master.vacuumIntervalSeconds=0'])
        devices = own_disks(clusters)
        at_once(mount, clusters.values())
        for kind, cluster in clusters.items():
            untar(cluster, 0)
            fio(devices[kind], '--name=first --rw=write --bs=4k --size=64k')
            devices[kind].snapshot('first')
        at_once(lambda cluster: cluster.measure_idle(), clusters.values())
        self.measure('xfs', DELETES, PROGRAMS, clusters, delete_records, write_records)
        self.measure('xfs', TAR, PROGRAMS, clusters, count_flushes)


# ---- the tables ----

def target_rows(r, tests):
    def ratios(test, other, name):
        return r.ratios((test, 'dfs', 'figures', name), (test, other, 'figures', name))

    def ratio_row(test, other, target, name='rate', at_most=False):
        found = ratios(test, other, name)
        what = f"{test[1]}, {CLUSTERS[test[0]]}, {'CPU time, ' * (name == 'cpu_us')}dfs : {other}"
        return Row(what, target, statistics.median(found) if found else None, at_most, detail=found and f'{min(found):.2f} to {max(found):.2f}')

    def figure_row(test, what, name, target, at_most):
        return Row(f'{test[1]}, {CLUSTERS[test[0]]}, {what}', target, r.figure(test, 'dfs', name), at_most,
                   detail=f"baseline {report.cell(r.figure(test, 'baseline', name))}")
    for test in tests:
        if test[1] == SLOW_LINKS:
            yield figure_row(test, 'share of the links', 'share', 0.7, False)
        elif test[1] == TAR:
            yield figure_row(test, 'device flushes for each file', 'flushes', 9, True)
        elif test[1] == DELETES:
            yield ratio_row(test, 'baseline', 1.05, 'cpu_us', True)
        else:
            yield ratio_row(test, 'baseline', UNCHANGED)
            if test in NBDKIT_TARGETS:
                yield ratio_row(test, 'nbdkit', NBDKIT_TARGETS[test])


def tables(records):
    r = report.Records(records)
    tests = list(dict.fromkeys(x['test'] for x in r.rows if 'figures' in x))
    kinds = 'dfs', APART, 'baseline', 'nbdkit', 'ceph'
    rates = [[test[1], CLUSTERS[test[0]], *(r.figure(test, kind, 'rate') for kind in kinds),
              *(r.figure(test, kind, 'cpu_us') for kind in PROGRAMS)] for test in tests]
    return [*report.table_of(target_rows(r, tests)), '', 'Requests a second, and microseconds of CPU time for each request:', '',
            *report.table(['load', 'cluster', *(report.NAMES.get(x, x) for x in kinds), 'CPU of dfs', 'CPU of the baseline'], rates), '',
            *report.not_measured(r)]


def comparisons(records):
    """Only one node has peers."""
    r = report.Records(records)
    return [headlines.Comparison(headlines.ONE_NODE, f'virtual disk, {row}; requests/s', r.figure(('one', row), 'dfs', 'rate'),
                                 {name: rate for name in ('nbdkit', 'Ceph') if (rate := r.figure(('one', row), name.lower(), 'rate'))},
                                 ['Ceph'], is_one_run=len(r.values(('one', row), 'dfs', 'figures', 'rate')) == 1)
            for row in (*LOADS, SCATTERED)]


def parse_options():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('--build', default='build/release', type=os.path.abspath)
    parser.add_argument('--dfs', type=os.path.abspath, help='the program, if it is not that of the build')
    parser.add_argument('--baseline', type=os.path.abspath, help='another dfs program; by default the last release is built')
    parser.add_argument('--parts', default=list(CLUSTERS), type=words, help='with commas: ' + ', '.join(CLUSTERS))
    parser.add_argument('--rows', default='*', type=words, help="patterns, with commas, such as 'random read*'")
    parser.add_argument('--rounds', type=int, default=7)
    parser.add_argument('--seconds', type=float, default=2, help='of a load on a disk')
    parser.add_argument('--short', action='store_true', help='three rounds of 0.8 s, which take less than ten minutes')
    parser.add_argument('--results', default='', help='a page to which the tables are appended')
    parser.set_defaults(mount_option=[])
    options = parser.parse_args()
    if options.short:
        options.rounds, options.seconds = 3, 0.8
    if options.rounds < 1 or options.seconds < 0.1 or set(options.parts) - set(CLUSTERS):
        parser.error('--rounds must be positive, --seconds at least 0.1, and --parts among ' + ', '.join(CLUSTERS))
    options.dfs = options.dfs or os.path.join(options.build, 'dfs')
    return options


def main():
    o = parse_options()
    if not has_namespaces():
        sys.exit('this benchmark needs root')
    o.baseline = o.baseline or released_program(LAST_RELEASE, measured=True)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))

    def run_part(name):
        with contextlib.ExitStack() as stack:
            getattr(bench, name)(stack)
        return ()
    with Namespaces() as network:
        bench = Bench(o, network)
        failures = list(report.in_turn(0, o.parts, run_part))
    method = (f'{report.machine_text(report.machine(tempfile.gettempdir()))} The baseline is {report.dfs_version(o.baseline)}. '
              f'Figures are medians of {o.rounds} interleaved round(s), and the details of a ratio are its range. fio is the client of '
              'every disk. `dfs server -nbd` serves the disks, except over slow links and in the column of the separate gateway. '
              'dfs and Ceph flush every write before they respond, and nbdkit only when fio asks. '
              '[DESIGN.md](DESIGN.md#disks-for-databases) has the method.')
    report.publish(o.results, 'Virtual disks for databases', method, tables(bench.records + failures))
    if o.results:
        headlines.save(o.results, comparisons(bench.records))
    return int(any('error' in x for x in bench.records + failures))


if __name__ == '__main__':
    sys.exit(main())
