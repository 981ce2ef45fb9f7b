#!/usr/bin/env python3
"""Runs the workloads that Sheepdog, CubeFS, Quobyte and BeeGFS publish, with fio and iozone, on a virtual disk.  It needs root and FUSE.

The exit status says only whether everything could be measured."""
import argparse
import contextlib
import os
import shutil
import statistics
import subprocess
import sys
import time

import block_devices
import commands
import disks
import fio
import iozone
import published
import report
import servers
from block_devices import GIB, MIB, Gateway
from kit.system import temp_dir
from report import text_of
from slowdisk import Unavailable

HEADING = 'All reference workloads on a virtual disk'
METHOD = """These workloads run with their original tools and options, but with smaller files, for seconds, and once; each cell runs
on both systems in turn. The published figures come from other hardware and other years, so they only describe the workload. Neither tool
flushes. dfs flushes every write before it responds, while nbdkit leaves that to the kernel."""
ON_EXT4 = """The first table is for one host: ext4 on a loop device on `nbdfuse`, over a disk of `dfs server -nbd` with one replica and no read
cache, or over nbdkit's file plugin (`cache=none`). `nbdfuse` costs both sides more than the kernel's NBD client would. The servers' files
leave the page cache before each run that reads. dfs serves up to 64 MiB of recent small writes from memory, and may serve repeated small
reads from the volume server's page cache, so its reads of these small files are not all cold."""
CURVE = """Sheepdog also publishes random reads against the hit ratio of its cache on an SSD: 230 to 250 IOPS without it, 40,000 to 50,000 when
all reads hit, and sometimes less than without it below 80 %. Here fio's `nbd` engine reads 4 KiB at depth 10 from a disk of 512 MiB, and the
size of the read cache sets the hit ratio. The cache and the volumes share one device, so a hit saves only the volume server's work.
Figures are medians of three alternating rounds."""
FLUSHING = """Sheepdog's sequential write runs once more, also beside an nbdkit that flushes every write as dfs does (`fuamode=force`). Figures
are medians of five alternating rounds."""
FLUSHING_ROUNDS = 5
KINDS = 'dfs', 'dfs-apart', 'nbdkit', 'nbdkit-fua'  # the last one flushes every write
CELL_S, DISK_BYTES, CURVE_BYTES, CURVE_ROUNDS = 1, 4 * GIB, 512 * MIB, 3
CUBEFS_PATTERNS = (('read', '128k'), ('write', '128k'), ('randread', '4k'), ('randwrite', '4k'))


class Target:
    """A file system under test, and the directory of the server behind it."""

    def __init__(self, mount_point, server_directory):
        self.directory, self.server_directory = os.path.join(mount_point, 'client'), server_directory

    def run(self, function, *arguments):
        """Returns the result of the function, which gets a new directory before the arguments."""
        os.mkdir(self.directory)
        result = function(self.directory, *arguments)
        shutil.rmtree(self.directory)
        return result

    def make_cold(self) -> None:
        block_devices.evict(self.server_directory)

    def fio(self, total_bytes, jobs, *options):
        """Returns the IOPS.  Files that are read or overwritten are written first."""
        files = [f'--numjobs={jobs}', f'--size={max(256, total_bytes // jobs >> 20 << 10)}k', '--group_reporting']

        def run(directory):
            if '--rw=write' not in options:
                fio.job_of(directory, '--rw=write', '--bs=256k', '--direct=1', '--end_fsync=1', *files)
                self.make_cold()
            job = fio.job_of(directory, '--direct=1', *files, *options)
            return job['read']['iops'] + job['write']['iops']
        return self.run(run)


def in_turn(targets, function):
    results = []
    for target in targets:
        block_devices.wait_until_quiet()
        results.append(function(target))
    print(time.strftime('%H:%M:%S'), results, file=sys.stderr, flush=True)
    return results


def random_options(rw, depth, scale=1):
    return f'--rw={rw}', '--rwmixread=80', '--bs=4k', '--ioengine=libaio', f'--iodepth={depth}', f'--runtime={round(2000 * scale)}ms'


def sheepdog(targets, total_bytes):
    for (rw, depth), figure in published.SHEEPDOG_RANDOM.items():
        options = random_options(rw, depth)
        yield ('Sheepdog', f"{'random read' if rw == 'randread' else 'four reads per write'}, 4 KiB, depth {depth}", 'IOPS', figure,
               *in_turn(targets, lambda t, options=options: t.fio(2 * total_bytes, 1, *options)))
    for record, figure in published.SHEEPDOG_SEQUENTIAL.items():
        yield ('Sheepdog', f'sequential write / read, records of {record}', 'MiB/s', figure,
               *in_turn(targets, lambda t, record=record: t.run(iozone.sequential, record, total_bytes // 2, t.make_cold)))


def cubefs(targets, total_bytes):
    for rw, block in CUBEFS_PATTERNS:
        options = [f'--rw={rw}', f'--bs={block}', '--ioengine=psync', '--fallocate=none', '--nrfiles=1',
                   *([f'--runtime={CELL_S}', '--time_based'] if rw != 'write' else [])]
        cells = [in_turn(targets, lambda t, jobs=jobs, options=options: t.fio(total_bytes, jobs, *options))
                 for jobs in published.CUBEFS_PROCS]
        yield ('CubeFS', f'{rw} {block}, 1 client, 1/4/16/64 processes', 'IOPS', published.CUBEFS[rw, block], *zip(*cells))


def quobyte_and_beegfs(targets, total_bytes, threads):
    results = in_turn(targets, lambda t: t.run(iozone.operations, '32k', threads, max(MIB, total_bytes // 2 // threads), t.make_cold))
    for op, figure in published.IOZONE[1, threads].items():
        yield ('Quobyte / BeeGFS', f"{op}, 32 KiB, 1 client, {threads} thread{'s' * (threads > 1)}", 'ops/s', figure, *(x[op] for x in results))


@contextlib.contextmanager
def ext4_targets(setup, kinds, baseline=None):
    """Yields a Target for each of these KINDS, and for that other dfs program, by its name."""
    def start(kind):
        if kind in block_devices.DFS_KINDS:
            device = block_devices.start_disk(stack, setup, kind, baseline, DISK_BYTES)
            files = os.path.join(device.directory, 'v')
        else:
            files = temp_dir('dfs-bench-')
            device = stack.enter_context(block_devices.nbdkit(files, DISK_BYTES, flushes=kind == 'nbdkit-fua'))
            device.directory = temp_dir('dfs-bench-')  # the mounts must not be among the files that leave the page cache
        return Target(stack.enter_context(block_devices.ext4_on(device)), files)
    with contextlib.ExitStack() as stack:
        yield {kind: start(kind) for kind in (*kinds, *['baseline'] * bool(baseline))}


def on_ext4(setup, total_bytes):
    with ext4_targets(setup, ('dfs', 'nbdkit')) as by_name:
        targets = by_name.values()
        rows = [*sheepdog(targets, total_bytes), *cubefs(targets, total_bytes),
                *(row for threads in (1, 15) for row in quobyte_and_beegfs(targets, total_bytes, threads))]
    return [report.paragraph(ON_EXT4), '', *report.table(('system', 'workload', 'unit', 'published', 'dfs', 'nbdkit'), rows)]


def comparison(o):
    """The section of results.py."""
    total_bytes = round(256 * o.scale) * MIB

    def turn(kind):
        target = targets[kind]
        block_devices.wait_until_quiet()
        for rw in 'randread', 'randrw':
            yield rw, kind, {'rate': target.fio(total_bytes, 1, *random_options(rw, 10, o.scale))}
        for op, rate in zip(('write', 'read'), target.run(iozone.sequential, '512k', total_bytes // 2, target.make_cold)):
            yield op, kind, {'rate': rate}
    with ext4_targets(o.setup, KINDS, o.baseline) as targets:
        yield from report.in_rounds(o.rounds, targets, turn)


def flushing_peer(setup, total_bytes):
    """Separates the cost of the flushes from that of dfs."""
    with contextlib.ExitStack() as stack:
        devices = {report.NAMES[kind]: block_devices.start_disk(stack, setup, kind, None, GIB) for kind in KINDS[:2]}
        for kind, flushes in ('nbdkit', False), ('nbdkit with flushes', True):
            devices[kind] = stack.enter_context(block_devices.nbdkit(temp_dir('dfs-bench-'), GIB, flushes))
        processes = {kind: device.processes.values() for kind, device in devices.items()}
        points = {kind: stack.enter_context(block_devices.ext4_on(device)) for kind, device in devices.items()}

        def write(kind):
            before_s = sum(x.cpu_s() for x in processes[kind])
            rate = iozone.sequential_write(points[kind], '512k', total_bytes)
            return rate, (sum(x.cpu_s() for x in processes[kind]) - before_s) * 1000 * MIB / total_bytes
        rounds = [in_turn(points, write) for _ in range(FLUSHING_ROUNDS)]
    rows = [(kind, *map(statistics.median, zip(*runs))) for kind, runs in zip(points, zip(*rounds))]
    return [report.paragraph(FLUSHING), '', *report.table(('write 512 KiB', 'MiB/s', "servers' CPU, ms for each MiB"), rows)]


def hit_ratio_curve(setup, total_bytes):
    """Several gateways read one snapshot, so that their runs can alternate."""
    sizes, percents = disks.Sizes(1), (0, 25, 50, 75, 125)
    sizes.disk = min(CURVE_BYTES, 4 * total_bytes)
    with block_devices.store(setup), contextlib.ExitStack() as stack:
        gateways = [stack.enter_context(Gateway(setup, f'cache{x}', sizes.disk * x // 100)) for x in percents]
        gateways[0].create('curve', sizes.disk).fill(sizes.disk)
        gateways[0].command('snapshot', 'curve@full')
        devices = [gateway.disk('curve@full') for gateway in gateways]
        for device in devices[1:]:
            disks.warm_cache(device, sizes)
        rounds = [[disks.random_read_with_cache(device, sizes, 10) for device in devices] for _ in range(CURVE_ROUNDS)]

    def row(title, text, figure):
        return f"| {title} | {' | '.join(text(statistics.median(figure(r, i) for r in rounds)) for i in range(len(percents)))} |"
    return [report.paragraph(CURVE), '', f"| cache : disk | {' | '.join(f'{x} %' for x in percents)} |", '| --- ' * 6 + '|',
            row('hit ratio', report.cell, lambda r, i: r[i]['hit_ratio']), row('IOPS', text_of, lambda r, i: r[i]['iops']),
            row('times the first; target 1', report.cell, lambda r, i: r[i]['iops'] / r[0]['iops'])]


PARTS = on_ext4, flushing_peer, hit_ratio_curve


def main():
    a = argparse.ArgumentParser(description=__doc__)
    a.add_argument('--build', default=os.path.join(servers.ROOT, 'build/release'), type=os.path.abspath)
    a.add_argument('--only', default='', help='the parts with this word in their names: ' + ', '.join(p.__name__ for p in PARTS))
    a.add_argument('--scale', type=float, default=1, help='shrink the files by this factor, to check that the run works')
    a.add_argument('--port', type=int, default=26800)
    a.add_argument('--results', default='')
    o = a.parse_args()
    setup, failed = servers.Setup(os.path.join(o.build, 'dfs'), o.build, o.port), False
    block_devices.shorten_waits(o.scale)
    lines = []
    for part in (p for p in PARTS if o.only in p.__name__):
        try:
            lines += [*part(setup, max(16, round(128 * o.scale)) * MIB), '']
        except (Unavailable, RuntimeError, subprocess.SubprocessError) as e:
            failed |= not isinstance(e, Unavailable)
            lines += [f"The part `{part.__name__}` was not measured: {e} {getattr(e, 'stderr', '')}", '']
    lines += ['The first command of each kind:', '', '```text', *(x for x in commands.of('') if x.startswith(('fio', 'iozone'))), '```']
    report.publish(o.results, HEADING, report.shortened(o.scale) + METHOD, lines)
    sys.exit(failed)


if __name__ == '__main__':
    main()
