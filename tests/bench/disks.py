#!/usr/bin/env python3
"""Measures the restart, the memory, the write amplification and the relay of a virtual disk, and its pause in a rolling restart.  It needs
30 GB of disk.  results.py runs its comparison with nbdkit and Ceph RBD.

The exit status says only whether everything could be measured."""
import argparse
import concurrent.futures
import contextlib
import functools
import itertools
import os
import pathlib
import shutil
import statistics
import subprocess
import time

import block_devices
import clients
import fio
import rados
import report
import servers
from block_devices import DFS_KINDS, GIB, MIB, Gateway
from kit.nbd import Client
from kit.network import Namespaces
from kit.process import Process
from kit.system import free_port, temp_dir
from kit.vdisk import databases
from kit.vdisk.nodes import Nodes
from kit.vdisk.relay import Relay
from kit.wait import wait_for
from report import Row, cell, quotient
from slowdisk import Unavailable, sh

IDLE_DISKS = 32
OPENINGS = 5
COMPARED_BYTES, OVERWRITE_S = 512 * MIB, 15
SAMPLE_S = 0.25


class Sizes:
    def __init__(self, scale, disk_bytes=GIB):
        def scaled(size_bytes):
            return max(16, round(size_bytes * scale / MIB)) * MIB
        self.disk, self.large_disk = scaled(disk_bytes), scaled(10 * GIB)
        self.run_ms = max(200, round(1500 * scale))


def figures(job):
    kind = 'write' if job['write']['total_ios'] else 'read'
    return {'iops': job[kind]['iops'], 'requests': job[kind]['total_ios'],
            'p99_us': job[kind]['clat_ns'].get('percentile', {}).get('99.000000', 0) / 1000,
            **{f'{name}_us': 1e6 * seconds / job[kind]['total_ios'] for name, seconds in job['cpu_s'].items()}}


def random_io(device, sizes, rw, depth, *options):
    return figures(device.fio(f'--rw={rw}', '--bs=4k', f'--iodepth={depth}', f'--size={sizes.disk}', f'--runtime={sizes.run_ms}ms', *options))


def cold(device):
    block_devices.wait_until_quiet()
    device.make_cold()
    return device


def sequential_read(device, sizes):
    return figures(cold(device).fio('--rw=read', '--bs=1m', '--iodepth=8', f'--size={sizes.disk}'))


def random_read(device, sizes, depth=32):
    return random_io(cold(device), sizes, 'randread', depth)


def random_read_with_cache(device, sizes, depth=32):
    before = device.gateway.cache_hits()
    result = random_read(device, sizes, depth)
    return {**result, 'hit_ratio': (device.gateway.cache_hits() - before) / result['requests']}


def overwrite_each_block(device, sizes):
    """Returns the share of the blocks that were overwritten in the time allowed."""
    job = device.fio('--rw=randwrite', '--bs=4k', '--iodepth=32', f'--size={sizes.disk}', f'--runtime={OVERWRITE_S}', '--end_fsync=1')
    return {'share': job['write']['io_bytes'] / sizes.disk}


def sequential_write(device, sizes):
    return figures(device.fill(sizes.disk))


# A round runs these in this order: each needs the disk as the one before leaves it.
LOADS = {
    'write-1m-tcp': sequential_write, 'read-1m-tcp': sequential_read, 'write-1m': sequential_write, 'read-1m': sequential_read,
    'read-4k': random_read,
    'write-4k-1': lambda device, sizes: random_io(device, sizes, 'randwrite', 1, '--fsync=1'),
    'write-4k-32': lambda device, sizes: random_io(device, sizes, 'randwrite', 32, '--fsync=32'),
    'write-4k-unflushed': lambda device, sizes: random_io(device, sizes, 'randwrite', 32),
}


def needle_write(setup, sizes, server):
    """The floor of a lone disk write: one durable write of 4 KiB to a known file id."""
    path = os.path.join(setup.data, 'ranges.txt')
    servers.ranges(setup, path, 1)
    return {'iops': clients.wrk(setup, server, 'post.lua', 1, max(1, round(sizes.run_ms / 1000)), [path, 4096])['requests_per_s']}


def warm_cache(device, sizes):
    for _ in range(2):  # a busy cache drops fills
        device.fio('--rw=read', '--bs=128k', '--iodepth=2', f'--size={sizes.disk}')


def record(test, kind, number, function, *arguments):
    block_devices.wait_until_quiet()
    return report.record(test, kind, number, function(*arguments))


def comparison(o):
    """The section of results.py."""
    setup, sizes, unix, tcp = o.setup, Sizes(o.scale, COMPARED_BYTES), {}, {}

    def start(kind):
        directory = temp_dir('dfs-bench-')
        if kind in DFS_KINDS:
            disk = block_devices.start_disk(stack, setup, kind, o.baseline, sizes.disk)
            unix[kind], tcp[kind] = disk, disk.gateway.disk('bench', disk.gateway.port)
            tcp[kind].processes = disk.processes
        elif kind == 'ceph':
            unix[kind] = block_devices.RbdImage(stack.enter_context(rados.Ceph(directory, setup.other + 10)), sizes.disk)
        elif kind == 'nbdkit':
            unix[kind] = stack.enter_context(block_devices.nbdkit(directory, sizes.disk))
            tcp[kind] = stack.enter_context(block_devices.nbdkit_with(directory, 'file', 'nbdkit.img', 'cache=none', port=free_port()))
        else:
            for devices, port in (unix, None), (tcp, free_port()):
                devices[kind] = stack.enter_context(block_devices.nbdkit_with(directory, 'null', str(sizes.disk), port=port))
        unix[kind].fill(sizes.disk)
        return ()

    def in_turn(test, number, load, devices, without=()):
        def turn(kind):
            block_devices.wait_until_quiet()
            if load is sequential_write and kind != 'null':
                servers.pause(o.scale)
            yield test, kind, load(devices[kind], sizes)
        return report.in_turn(number, [kind for kind in devices if kind not in without], turn)

    def new_file(kind):
        """The files stay, so that no later run gets their blocks."""
        block_devices.wait_until_quiet()
        servers.settle()
        rate = fio.large_writes(temp_dir('dfs-bench-'), sizes.disk, 8, ['--direct=1', '--fdatasync=8'], huge_pages=True)
        return ((test, kind, {'iops': rate / MIB}) for test in ('write-1m', 'write-1m-tcp'))

    with contextlib.ExitStack() as stack:
        yield from report.in_turn(0, ['ceph', 'dfs', 'dfs-apart', *['baseline'] * bool(o.baseline), 'nbdkit', 'null'], start)
        if o.whole:
            server = unix['dfs'].gateway
            cached = stack.enter_context(Gateway(setup, 'cached', sizes.disk * 5 // 4)).create('cached', sizes.disk)
            cached.processes['server'] = server
            cached.fill(sizes.disk)
            warm_cache(cached, sizes)
        for number in range(o.rounds):
            for test, load in LOADS.items():
                if o.whole or test != 'write-4k-unflushed':
                    has_floor = 'read-1m' in test or o.whole and test == 'write-4k-1'
                    yield from in_turn(test, number, load, tcp if 'tcp' in test else unix, ['null'] * (not has_floor))
                if test == 'read-1m-tcp':  # between the two loads whose floor it is
                    yield from report.in_turn(number, ['fio'], new_file)
                if o.whole and test == 'read-4k':
                    yield record(test, 'dfs-cached', number, random_read_with_cache, cached, sizes)
                if o.whole and test == 'write-4k-1':
                    yield record(test, 'needle', number, needle_write, setup, sizes, server)
        yield from in_turn('overwrite', 0, overwrite_each_block, unix, ['null', 'ceph'])  # Ceph would take minutes
        for kind in unix.keys() & DFS_KINDS:
            unix[kind].gateway.restart()
        for number in range(o.rounds):
            yield from in_turn('read-1m-overwritten', number, sequential_read, unix, ['null', 'ceph'])


CPU = """The next table has the CPU time for one request, in microseconds. A separate gateway moves each byte through a second socket.
The CPU floor is the ratio that dfs would reach if its server and fio kept all cores busy, and nothing else needed one. A load that
uses few cores waits for the disk. The read cache's file leaves the page cache too, and its row is compared with the cold reads of nbdkit."""


def details(r):
    """What the scorecard adds to the comparison."""
    def iops(test, kind):
        return test, kind, 'figures', 'iops'
    cpu = []
    for test in (*LOADS, 'read-1m-overwritten'):
        ours, theirs = ([r.figure(test, kind, name + '_us') for name in ('nbd', 'fio')] for kind in ('dfs', 'nbdkit'))
        apart = [r.figure(test, 'dfs-apart', name + '_us') for name in ('nbd', 'server', 'fio')]
        if None not in ours + theirs:
            cpu.append([test, ours, apart, theirs, r.figure(test, 'dfs', 'iops') * sum(ours) / 1e6,
                        report.quotient(os.cpu_count() * 1e6, sum(ours) * r.figure(test, 'nbdkit', 'iops'))])
    needle = iops('write-4k-1', 'needle')
    round_trips = r.ratio(needle, iops('write-4k-1', 'null'))
    rows = [Row('time of a 4 KiB write and flush : a durable needle write', 1.3, r.ratio(needle, iops('write-4k-1', 'dfs')),
                detail=f"floor {cell(round_trips and 1 + round_trips)}: a needle write, plus a write and a flush to nbdkit's null plugin"),
            Row('random write 4 KiB without flushes, dfs : Ceph', 2, r.ratio(*(iops('write-4k-unflushed', x) for x in ('dfs', 'ceph'))), False),
            Row('random read 4 KiB from the read cache, dfs : nbdkit', 0.8, r.ratio(iops('read-4k', 'dfs-cached'), iops('read-4k', 'nbdkit')),
                False, detail=f"hit ratio {cell(r.figure('read-4k', 'dfs-cached', 'hit_ratio'))}"),
            *(Row(f'share of the blocks that {x} had overwritten', None, r.figure('overwrite', x, 'share')) for x in ('dfs', 'nbdkit'))]
    head = 'load', 'dfs / fio', 'separate gateway / volume server / fio', 'nbdkit / fio', 'cores that dfs uses', 'CPU floor of dfs : nbdkit'
    return [report.paragraph(CPU), '', *report.table(head, cpu), '', *report.table_of(row for row in rows if row.value is not None)]


@contextlib.contextmanager
def first_read(gateway, name):
    with Client(gateway.socket_path, name) as client:
        client.read(0, 4096)
        yield


def reopen(gateway, name, size_bytes):
    """Writes one random block for each 256 KiB, which leaves hardly a page of the map a single run, and opens the disk in new gateways."""
    device, seconds = gateway.create(name, size_bytes), []
    device.fill(size_bytes)
    device.fio('--rw=randwrite', '--bs=4k', '--iodepth=32', f'--size={size_bytes}', f'--io_size={size_bytes // 64}')
    for _ in range(OPENINGS):
        gateway.restart()
        block_devices.wait_until_quiet()
        empty_mb, started = gateway.rss_mb('RssAnon'), time.monotonic()
        with first_read(gateway, name):
            seconds.append(time.monotonic() - started)
            mib = gateway.rss_mb('RssAnon') - empty_mb
    return {'ms': 1000 * statistics.median(seconds), 'mib': mib}


def restart_busy(gateway, name, size_bytes, busy_s):
    device = gateway.disk(name)
    writer = Process(['fio', '--name=job', *device.engine, '--rw=randwrite', '--bs=4k', '--iodepth=32', f'--size={size_bytes}',
                      '--randrepeat=0', '--time_based', '--runtime=600'], device.directory, 'writer')
    time.sleep(busy_s)
    writer.must_live()
    gateway.process.kill()
    writer.kill()
    started = time.monotonic()
    gateway.start()
    with first_read(gateway, name):
        return {'seconds': time.monotonic() - started}


def idle_disks(gateway):
    """Each disk is written once, and then stays connected."""
    before_mb = gateway.rss_mb('RssAnon')
    with contextlib.ExitStack() as stack:
        for i in range(IDLE_DISKS):
            gateway.create(f'idle{i}', 10 * GIB)
            stack.enter_context(Client(gateway.socket_path, f'idle{i}')).write(0, os.urandom(4096))
        return {'mib': (gateway.rss_mb('RssAnon') - before_mb) / IDLE_DISKS}


def footprint(setup, sizes, rounds):
    with block_devices.store(setup), Gateway(setup) as gateway:
        yield record('idle', 'dfs', 0, idle_disks, gateway)
        for name, size_bytes in (('small', sizes.large_disk // 10 // MIB * MIB), ('large', sizes.large_disk)):
            yield record('open', name, 0, reopen, gateway, name, size_bytes)
        for number in range(rounds):  # different times give tails of different lengths
            yield record('restart', 'dfs', number, restart_busy, gateway, 'large', sizes.large_disk, 2 + 0.7 * number)


def endless_overwrites(setup, size_bytes):
    """Overwrites a disk at random until the cleaner is in its steady state, and then measures.  The store has a file system and a loop
    device of its own, so that their counters show nothing else."""
    directory = temp_dir('dfs-bench-')
    image, mount_point = os.path.join(directory, 'image'), os.path.join(directory, 'ext4')
    setup = servers.Setup(setup.dfs, setup.build, setup.mport, mount_point)

    def written_bytes():
        sh('sync', '--file-system', mount_point)
        return int(pathlib.Path(f'/sys/block/{loop}/stat').read_text().split()[6]) * 512

    def overwrite():
        return device.fio('--rw=randwrite', '--bs=4k', '--iodepth=32', '--norandommap', f'--size={size_bytes}',
                          f'--io_size={size_bytes * 3 // 2}')

    with contextlib.ExitStack() as stack:
        stack.callback(shutil.rmtree, directory, ignore_errors=True)
        with open(image, 'wb') as f:
            f.truncate(8 * size_bytes + 4 * GIB)
        loop = stack.enter_context(block_devices.ext4_in(image, mount_point))
        empty_bytes, space = shutil.disk_usage(mount_point).used, []
        stack.enter_context(block_devices.store(setup))
        device = stack.enter_context(Gateway(setup)).create('overwritten', size_bytes)
        device.fill(size_bytes)
        overwrite()
        before = written_bytes()
        job = stack.enter_context(concurrent.futures.ThreadPoolExecutor(1)).submit(overwrite)
        while not space or not concurrent.futures.wait([job], SAMPLE_S).done:
            space.append((shutil.disk_usage(mount_point).used - empty_bytes) / size_bytes)
        return {**figures(job.result()), 'written': (written_bytes() - before) / job.result()['write']['io_bytes'],
                'space_max': max(space), 'space_mean': statistics.mean(space)}


def amplification(setup, sizes, _rounds):
    try:
        yield record('amplification', 'dfs', 0, endless_overwrites, setup, sizes.disk)
    except Unavailable as e:
        yield {'test': 'amplification', 'kind': 'The write amplification', 'skipped': str(e)}


RELAY_LOADS = {
    'write 1 MiB': sequential_write,
    'read 1 MiB': lambda device, sizes: figures(device.fio('--rw=read', '--bs=1m', '--iodepth=8', f'--size={sizes.disk}')),
    'random read 4 KiB, depth 16': lambda device, sizes: random_io(device, sizes, 'randread', 16),
    'random write 4 KiB, depth 16': lambda device, sizes: random_io(device, sizes, 'randwrite', 16),
}


def relay(setup, sizes, rounds):
    """Two disks at one gateway with TLS: fio connects to one itself, and to the other through `dfs nbd attach -socket`."""
    directory = pathlib.Path(temp_dir('dfs-bench-'))
    subprocess.run([setup.dfs, 'cert', servers.IP], cwd=directory, capture_output=True, check=True)
    tls, links = directory / 'tls', directory / '.pki' / 'libnbd'
    links.mkdir(parents=True)
    for name, target in {'ca-cert.pem': 'ca.crt', 'client-cert.pem': 'node.crt', 'client-key.pem': 'node.key'}.items():
        (links / name).symlink_to(tls / target)
    with block_devices.store(setup), Gateway(setup, options=['-tls', str(tls)]) as gateway, \
            Relay(setup.dfs, 'relayed', [f'{servers.IP}:{gateway.port}'], [f'-tls={tls}']) as process:
        devices = {name: gateway.create(name, sizes.disk) for name in ('direct', 'relayed')}
        devices['direct'].engine = ['--ioengine=nbd', f'--uri=nbds://{servers.IP}:{gateway.port}/direct']
        # fio takes no certificates in a URI, and libnbd looks in the home directory only if it does not run as root.
        devices['direct'].environment = {**os.environ, 'HOME': str(directory)}
        devices['direct'].wrap = ['unshare', '--map-user=65534'] * (os.geteuid() == 0)
        devices['relayed'].engine = ['--ioengine=nbd', f'--uri={process.start().uri}']
        devices['relayed'].processes['relay'] = servers.Running('relay', process, '')
        for number, (test, load) in itertools.product(range(rounds), RELAY_LOADS.items()):
            for kind in list(devices)[::-1 if number % 2 else 1]:
                yield record(test, kind, number, load, devices[kind], sizes)
        yield report.record('memory', 'relayed', 0, {'mib': process.rss_mb()})


def longest_pause_s(database, action):
    """The longest time between two commits, from the start of the action to the first commit after it."""
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        job, count, times = pool.submit(action), database.commits(), [time.monotonic()]
        while True:
            is_over = job.done()
            count = wait_for('a commit', lambda n=count: (now := database.commits()) > n and now)
            times.append(time.monotonic())
            if is_over:
                job.result()
                return max(b - a for a, b in itertools.pairwise(times))


def restart_in_turn(dfs, rounds):
    def restart(gateway):
        nodes.stop(gateway)
        nodes.start(gateway)
    with Namespaces() as network:
        nodes = Nodes(dfs, network)
        database = network.enter_context(databases.Database(nodes.new_key('sqlite').relay('sqlite'))).create(nodes.disks, '002')
        return [longest_pause_s(database, functools.partial(restart, x)) for x in nodes.gateways * rounds]


def rolling_restart(setup, _sizes, rounds):
    """SQLite commits ten times a second while three nodes restart.  This part comes last, because it moves into another network."""
    if not databases.is_possible():
        yield {'test': 'rolling restart', 'kind': 'The rolling restart', 'skipped': 'it needs root, network namespaces, FUSE and loop devices'}
        return
    for number, seconds in enumerate(restart_in_turn(setup.dfs, rounds)):
        yield report.record('rolling restart', 'dfs', number, {'seconds': seconds})


def relay_row(r, test):
    ratio = r.ratio(*((test, x, 'figures', 'iops') for x in ('relayed', 'direct')))
    return Row(f'{test}, through a relay : directly, both with TLS', 0.8, ratio, False,
               detail=f"the relay takes {cell(r.figure(test, 'relayed', 'relay_us'))} us of CPU time for a request")


def tenfold_row(r, what, field, unit):
    large, small = (r.figure('open', kind, field) for kind in ('large', 'small'))
    return Row(f'{what} a disk of 10 GiB : one of 1 GiB', 10, quotient(large, small), digits=1,
               detail=f'{cell(large)} : {cell(small)} {unit}; both full, with scattered overwrites')


def other_rows(r):
    def amplification(field):
        return r.figure('amplification', 'dfs', field)

    return [
        Row('from the restart after `kill -9` to the first read of a busy disk of 10 GiB, in the worst round', 3,
            max((x for _, x in r.values('restart', 'dfs', 'figures', 'seconds')), default=None), unit=' s',
            detail=f"median {cell(r.figure('restart', 'dfs', 'seconds'))} s"),
        Row("gateway's memory for an idle disk with one connection", 1, r.figure('idle', 'dfs', 'mib'), unit=' MiB'),
        tenfold_row(r, "gateway's memory for", 'mib', 'MiB'),
        tenfold_row(r, 'time to open', 'ms', 'ms'),
        Row("bytes written to the replica's device per byte, under endless random overwrites of 4 KiB", 3.5, amplification('written'),
            detail="the disk is overwritten 1.5 times before the measurement and 1.5 times during it, at "
                   f"{cell(amplification('iops'), 0)} requests per second; ext4 on a loop device, whose own writes count"),
        Row('the most space that the store takes meanwhile, per live byte', 2, amplification('space_max'),
            detail=f"mean {cell(amplification('space_mean'))}"),
        *(relay_row(r, test) for test in RELAY_LOADS),
        Row("the relay's memory at its peak", 32, r.figure('memory', 'relayed', 'mib'), unit=' MiB'),
        Row("a database's longest pause when one of three nodes restarts, with its gateway", 10,
            max((x for _, x in r.values('rolling restart', 'dfs', 'figures', 'seconds')), default=None), unit=' s',
            detail=f"median {cell(r.figure('rolling restart', 'dfs', 'seconds'))} s; SQLite on ext4 through a relay, with three replicas"),
    ]


PARTS = footprint, amplification, relay, rolling_restart


def main():
    a = argparse.ArgumentParser(description=__doc__)
    a.add_argument('--build', default=os.path.join(servers.ROOT, 'build/release'), type=os.path.abspath)
    a.add_argument('--only', default='', help='the parts with this word in their names: ' + ', '.join(p.__name__ for p in PARTS))
    a.add_argument('--rounds', type=int, default=5)
    a.add_argument('--scale', type=float, default=1, help='shorten the runs by this factor, to check that they work')
    a.add_argument('--port', type=int, default=26700)
    a.add_argument('--results', default='')
    o = a.parse_args()
    setup, sizes = servers.Setup(os.path.join(o.build, 'dfs'), o.build, o.port), Sizes(o.scale)
    block_devices.shorten_waits(o.scale)
    rows = [row for part in PARTS if o.only in part.__name__ for row in part(setup, sizes, o.rounds)]
    r = report.Records([{}, *rows])
    report.publish(o.results, 'Restart and footprint of a virtual disk',
                   report.shortened(o.scale) + 'The disk has one replica, unless a row says otherwise.',
                   [*report.table_of(other_rows(r)), '', *report.not_measured(r)])


if __name__ == '__main__':
    main()
