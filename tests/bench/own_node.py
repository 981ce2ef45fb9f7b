#!/usr/bin/env python3
"""Measures disks and mounts that use the volume server of their own node, beside their targets, an earlier dfs and the peers.  It needs
root, FUSE, loop devices, 10 GB of disk and an idle machine.  bench/DESIGN.md has the method.

The exit status says only whether everything could be measured."""
import argparse
import contextlib
import functools
import os
import signal
import statistics
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from typing import NamedTuple

import block_devices
import disk_reference
import disk_speed
import disks
import file_systems
import fio
import report
import servers
import shared_mounts
from block_devices import DFS_KINDS, GIB, MIB, Device
from kit.network import Namespaces
from kit.release import LAST_RELEASE, released_program
from kit.system import has_namespaces, temp_dir, weed_binary
from scale import words

PORT = 26500
QUIET_SHARE = 0.3  # of the usual wait for an idle machine
STREAM_MIB, MOUNT_MIB, EXT4_MIB, NEW_MIB = 64, 128, 256, 256
WEED = '`weed mount`, fair'


class Target(NamedTuple):
    what: str
    peer: str
    factor: float | None


READ_10 = Target('disk: random read 4 KiB, depth 10', 'nbdkit', 1.05)
READ_1 = Target('disk: random read 4 KiB, depth 1', 'nbdkit', 0.75)
COMMIT = Target('disk: commit of 4 KiB', 'nbdkit', 0.6)
NEW_BLOCKS = Target('disk: write 1 MiB to new blocks', 'nbdkit', 0.8)
EXT4_READ = Target("disk: Sheepdog's random read", 'nbdkit', 1.05)
EXT4_MIX = Target("disk: Sheepdog's four reads for each write", 'nbdkit-fua', 0.8)
MOUNT_READ = Target('mount: random read 4 KiB, 16 threads', 'MooseFS', 2)
STREAM = Target('mount: one cached stream of 32 KiB', WEED, 1)
THREE_READ_10, THREE_READ_1 = (Target(f'three nodes, {x.what}', 'baseline', 1.6) for x in (READ_10, READ_1))
THREE_COMMIT = Target(f'three nodes, {COMMIT.what}', 'baseline', None)
THREE_MOUNT = Target('three nodes, keyed mount: random read 4 KiB, 1 thread', 'baseline', 1.25)
TARGETS = (READ_10, EXT4_READ, READ_1, EXT4_MIX, COMMIT, NEW_BLOCKS, MOUNT_READ, STREAM, THREE_READ_10, THREE_READ_1, THREE_MOUNT,
           THREE_COMMIT)


def measure[System](o: argparse.Namespace, target: Target, systems: dict[str, System], load: Callable[[System], float]) -> Iterator[dict]:
    """Yields the records of all rounds, for dfs and the target's peer.  load() returns a rate."""
    def turn(kind: str) -> Iterator[tuple[str, str, dict[str, float]]]:
        block_devices.wait_until_quiet()
        yield target.what, kind, {'rate': load(systems[kind])}
    return report.in_rounds(o.rounds, [kind for kind in systems if kind in (*DFS_KINDS, target.peer)], turn)


def scaled_bytes(o: argparse.Namespace, mib: int) -> int:
    return max(4, round(mib * o.scale)) * MIB


def disk_rows(o: argparse.Namespace, devices: dict[str, Device], read_10: Target, read_1: Target, commit: Target) -> Iterator[dict]:
    def read(depth: int, device: Device) -> float:
        device.make_cold()
        return disks.random_io(device, o.sizes, 'randread', depth)['iops']
    for device in devices.values():
        device.fill(o.sizes.disk)
    yield from measure(o, read_10, devices, functools.partial(read, 10))
    yield from measure(o, read_1, devices, functools.partial(read, 1))
    yield from measure(o, commit, devices, lambda device: disks.LOADS['write-4k-1'](device, o.sizes)['iops'])


def raw_disks(stack: contextlib.ExitStack, o: argparse.Namespace) -> Iterator[dict]:
    def write_new_blocks(device: Device) -> float:
        offset = next(offsets[device])
        return device.fio('--rw=write', '--bs=1m', '--iodepth=8', '--fsync=8', f'--offset={offset}', f'--size={new_bytes}')['write']['iops']
    new_bytes = scaled_bytes(o, NEW_MIB)
    size_bytes = o.sizes.disk + o.rounds * new_bytes
    devices = {kind: block_devices.start_disk(stack, o.setup, kind, o.baseline, size_bytes) for kind in DFS_KINDS}
    devices['nbdkit'] = stack.enter_context(block_devices.nbdkit(temp_dir('dfs-bench-'), size_bytes))
    offsets = {device: iter(range(o.sizes.disk, size_bytes, new_bytes)) for device in devices.values()}
    yield from disk_rows(o, devices, READ_10, READ_1, COMMIT)
    yield from measure(o, NEW_BLOCKS, devices, write_new_blocks)


def ext4(stack: contextlib.ExitStack, o: argparse.Namespace) -> Iterator[dict]:
    def load(rw: str, target: disk_reference.Target) -> float:
        return target.fio(scaled_bytes(o, EXT4_MIB), 1, *disk_reference.random_options(rw, 10, o.sizes.run_ms / 2000))
    targets = stack.enter_context(disk_reference.ext4_targets(o.setup, disk_reference.KINDS, o.baseline))
    yield from measure(o, EXT4_READ, targets, functools.partial(load, 'randread'))
    yield from measure(o, EXT4_MIX, targets, functools.partial(load, 'randrw'))


def mounts(stack: contextlib.ExitStack, o: argparse.Namespace) -> Iterator[dict]:
    def read(system: shared_mounts.FileSystem) -> float:
        return file_systems.cubefs_patterns(system, scaled_bytes(o, MOUNT_MIB), 1, 16, file_systems.PATTERNS[:3:2])['randread']

    def stream(system: shared_mounts.FileSystem) -> float:
        system.awaits_flush = False  # the writes are not compared
        return file_systems.iozone_lines(system, scaled_bytes(o, STREAM_MIB), 1, 1, random=False)['read']
    systems, problems = file_systems.start_systems(stack, o.setup, 2, ('dfs', 'baseline', 'MooseFS', WEED), o.baseline)
    yield from problems
    yield from measure(o, STREAM, systems, stream)
    yield from measure(o, MOUNT_READ, systems, read)


def three(stack: contextlib.ExitStack, o: argparse.Namespace) -> Iterator[dict]:
    def on_file(kind: str, *options: str) -> dict:
        return fio.job_of(str(points[kind]), f'--size={scaled_bytes(o, MOUNT_MIB)}', '--direct=1', '--fallocate=none', *options)

    def read(kind: str) -> float:
        devices[kind].make_cold()
        return on_file(kind, '--rw=randread', '--bs=4k', '--randrepeat=0', f'--runtime={o.sizes.run_ms}ms')['read']['iops']
    clusters = disk_speed.Bench(o, stack.enter_context(Namespaces())).start(stack, 3)
    devices = {kind: cluster.serve_disk(GIB) for kind, cluster in clusters.items()}
    yield from disk_rows(o, devices, THREE_READ_10, THREE_READ_1, THREE_COMMIT)
    points = {kind: cluster.mount(cluster.site.machines[0], cluster.mount_command(True), 'mount') for kind, cluster in clusters.items()}
    for kind in points:
        on_file(kind, '--rw=write', '--bs=128k', '--end_fsync=1')
    yield from measure(o, THREE_MOUNT, {kind: kind for kind in points}, read)


# The last one moves the process into another network.
PARTS = {part.__name__: part for part in (raw_disks, ext4, mounts, three)}


def tables(records: list[dict]) -> list[str]:
    r = report.Records([{}, *records])

    def ratios(target: Target, kind: str) -> list[float]:
        return r.ratios(*((target.what, x, 'figures', 'rate') for x in (kind, target.peer)))

    def ratio_row(target: Target) -> report.Row:
        found = ratios(target, 'dfs')
        others = [f'{report.NAMES[kind]} {statistics.median(theirs):.2f}' for kind in DFS_KINDS[1:]
                  if kind != target.peer and (theirs := ratios(target, kind))]
        return report.Row(f'{target.what}, dfs : {report.NAMES.get(target.peer, target.peer)}', target.factor,
                          statistics.median(found) if found else None, False,
                          detail='; '.join([f'{min(found):.2f} to {max(found):.2f}', *others]) if found else '')

    def rates(target: Target, kind: str) -> str:
        found = sorted(rate for _, rate in r.values(target.what, kind, 'figures', 'rate'))
        return f'{statistics.median(found):,.0f} ({found[0]:,.0f} to {found[-1]:,.0f})' if found else '-'
    lines = [[x.what, *(rates(x, kind) for kind in DFS_KINDS), '-' if x.peer in DFS_KINDS else rates(x, x.peer)] for x in TARGETS]
    return [*report.table_of(map(ratio_row, TARGETS)), '',
            *report.table(['requests/s', *(report.NAMES[kind] for kind in DFS_KINDS), 'peer'], lines), '', *report.not_measured(r)]


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('--build', default='build/release', type=os.path.abspath)
    parser.add_argument('--dfs', type=os.path.abspath, help='the program, if it is not that of the build')
    parser.add_argument('--baseline', type=os.path.abspath, help='another dfs program; by default the last release is built')
    parser.add_argument('--parts', default=list(PARTS), type=words, help='with commas: ' + ', '.join(PARTS))
    parser.add_argument('--rounds', type=int, default=3)
    parser.add_argument('--scale', type=float, default=1, help='shrink the loads by this factor, to check that the run works')
    parser.add_argument('--results', default='', help='a page to which the tables are appended')
    parser.set_defaults(mount_option=[])
    o = parser.parse_args()
    if o.rounds < 1 or not 0 < o.scale <= 1 or set(o.parts) - set(PARTS):
        parser.error('--rounds must be positive, --scale above 0 and at most 1, and --parts among ' + ', '.join(PARTS))
    o.dfs = o.dfs or os.path.join(o.build, 'dfs')
    o.setup, o.sizes = servers.Setup(o.dfs, o.build, PORT), disks.Sizes(o.scale, disks.COMPARED_BYTES)
    return o


def main() -> int:
    def run_part(name: str) -> tuple[()]:
        began = time.monotonic()
        with contextlib.ExitStack() as stack:
            records.extend(PARTS[name](stack, o))
        print(f'== {name}: {time.monotonic() - began:.0f} s', file=sys.stderr, flush=True)
        return ()
    o, records = parse_options(), []
    if not has_namespaces():
        sys.exit('this benchmark needs root')
    o.baseline = o.baseline or released_program(LAST_RELEASE, measured=True)
    if 'mounts' in o.parts:
        weed_binary()  # it cannot be installed from within the private network
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    shared_mounts.isolate()
    block_devices.shorten_waits(QUIET_SHARE * o.scale)
    failures = list(report.in_turn(0, [name for name in PARTS if name in o.parts], run_part))
    method = (f'{report.shortened(o.scale)}{report.machine_text(report.machine(tempfile.gettempdir()))} The baseline is '
              f'{report.dfs_version(o.baseline)}. Figures are medians of {o.rounds} interleaved round(s). The details of a ratio are its '
              'range, and the same ratio for the separate gateway and the baseline.')
    report.publish(o.results, 'Disks and mounts on their own node', method, tables(records + failures))
    return int(any('error' in x for x in records + failures))


if __name__ == '__main__':
    sys.exit(main())
