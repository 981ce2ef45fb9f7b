#!/usr/bin/env python3
"""Overwrites the data of a small store many times, and counts what that costs in the steady state.  It needs root.

It runs in the simulation, so the figures do not depend on the machine.  net/cluster/SPACE.md has the method and the results."""
import abc
import argparse
import contextlib
import dataclasses
import os
import pathlib
import random
import re
import sys
import time
from collections.abc import Callable

import report
from servers import ROOT

from kit import nbd, simulation
from kit.client import BINARY, Client, NoResponse, json_of, single_reads
from kit.fs.calls import DIRECT_READ_BYTES, FILE_BYTES_MAX, Calls
from kit.fs.faults import DrivenMount
from kit.full_store import MIB
from kit.nights import NOISE, GatewayStore
from kit.s3.client import UNSIGNED
from kit.system import free_port

KIB = 1 << 10
STORE_MIB = 512
USABLE_SHARE = 0.92  # of a disk of 1 GiB, for which the targets were set
MOUNT_BUFFER_BYTES = 256 * MIB  # the default of -bufferMB
PAUSE_TARGET_S, READS_TARGET = 2, 4
SCAN_MIB_PER_S = 8
rng = random.Random(1)


def noise(size: int) -> bytes:
    offset = rng.randrange(MIB)
    return NOISE[offset:offset + size]


def mixed_sizes(total_bytes: int) -> list[int]:
    """From 16 KiB to 1 MiB, equally many for each power of two."""
    sizes = []
    while total_bytes > 0:
        sizes.append(int(16 * KIB * 64 ** rng.random()))
        total_bytes -= sizes[-1]
    return sizes


class Load(abc.ABC):
    """Live data of one kind.  TARGETS has the bytes that may be written for each byte, by the fill in percent."""
    TARGETS = {50: 2.0, 80: 6.0}
    HALF_FULL_MIB = STORE_MIB // 2  # the size that suffices up to a fill of 50 %

    def __init__(self, store: GatewayStore, live_bytes: int) -> None:
        self.s, self.live_bytes, self.rejected = store, live_bytes, 0

    @abc.abstractmethod
    def fill(self) -> None:
        """Stores the live data."""

    @abc.abstractmethod
    def overwrite(self) -> int:
        """Replaces a random part, and returns its bytes."""

    def reader(self) -> Callable[[int], object] | None:
        """A function of a new client that reads the MiB at an offset, if this kind is read in sequence."""
        return None

    def insist(self, attempt: Callable[[], object]) -> None:
        """Counts a write that raises or returns False, and repeats it until it succeeds."""
        def succeeds() -> bool:
            with contextlib.suppress(OSError, NoResponse):
                return attempt() is not False
            return False
        if not succeeds():
            self.rejected += 1
            self.s.wait('room for a write', succeeds)


class Blobs(Load):
    def fill(self) -> None:
        self.master, self.volume = Client(self.s[0].master), Client(self.s[0].volume)
        self.sizes, self.fids = mixed_sizes(self.live_bytes), {}
        for number in range(len(self.sizes)):
            assert self.put(number)

    def put(self, number: int) -> bool:
        self.fids[number] = fid = json_of(self.master('GET', '/dir/assign')[2]).get('fid')
        return fid is not None and self.volume('PUT', '/' + fid, noise(self.sizes[number]), BINARY)[0] == 201

    def overwrite(self) -> int:
        number = rng.randrange(len(self.sizes))
        old = self.fids[number]
        self.insist(lambda: self.put(number))
        self.insist(lambda: self.volume('DELETE', '/' + old)[0] == 202)
        return self.sizes[number]


class Objects(Load):
    def fill(self) -> None:
        self.s3, self.sizes = self.s[0].client(), mixed_sizes(self.live_bytes)
        self.s3.create_bucket('reports')
        for number in range(len(self.sizes)):
            assert self.put(number)

    def put(self, number: int) -> bool:
        return self.s3.put('reports', str(number), noise(self.sizes[number]), {'x-amz-content-sha256': UNSIGNED}).status == 200

    def overwrite(self) -> int:
        number = rng.randrange(len(self.sizes))
        self.insist(lambda: self.put(number))
        return self.sizes[number]


class Disk(Load):
    BLOCK_BYTES, DEPTH = 64 * KIB, 8
    HALF_FULL_MIB = STORE_MIB

    def fill(self) -> None:
        self.s.must('nbd', 'create', 'vm', f'-size={self.live_bytes}')
        self.s.extras.append(gateway := nbd.Gateway(self.s.dfs, self.s.masters))
        self.guest = gateway.start().attach('vm')
        for offset in range(0, self.live_bytes, MIB):
            self.guest.write(offset, noise(MIB))

    def write_blocks(self) -> bool:
        for block in rng.sample(range(self.live_bytes // self.BLOCK_BYTES), self.DEPTH):
            self.guest.submit(nbd.WRITE, block * self.BLOCK_BYTES, data=noise(self.BLOCK_BYTES))
        return sum(self.guest.reply().error for _ in range(self.DEPTH)) == 0

    def overwrite(self) -> int:
        self.insist(self.write_blocks)
        return self.DEPTH * self.BLOCK_BYTES

    def reader(self) -> Callable[[int], object]:
        return lambda offset: self.guest.read(offset, MIB)


class SmallBlockDisk(Disk):
    BLOCK_BYTES, DEPTH = 4 * KIB, 32


class Files(Load):
    TARGETS = {50: 2.5, 80: 7.0}

    def fill(self) -> None:
        self.s.must('fs', 'create', 'home')
        self.calls = self.mount()

    def mount(self) -> Calls:
        self.s.extras.append(mount := DrivenMount(self.s, 'home', {'MOUNT_BUFFER_BYTES': str(MOUNT_BUFFER_BYTES)}))
        mount.up()
        return mount.connect()

    def create(self, path: str, size: int) -> None:
        with self.calls.opened(path, os.O_CREAT | os.O_WRONLY | os.O_DIRECT):
            for offset in range(0, size, FILE_BYTES_MAX):
                self.calls.write(noise(min(FILE_BYTES_MAX, size - offset)), offset)


class Database(Files):
    PAGE_BYTES, PAGES = 16 * KIB, 32

    def fill(self) -> None:
        super().fill()
        self.create('db', self.live_bytes)

    def commit(self) -> None:
        with self.calls.opened('db', os.O_WRONLY | os.O_DIRECT):
            for page in rng.sample(range(self.live_bytes // self.PAGE_BYTES), self.PAGES):
                self.calls.write(noise(self.PAGE_BYTES), page * self.PAGE_BYTES)
            self.calls.fsync()

    def overwrite(self) -> int:
        self.insist(self.commit)
        return self.PAGES * self.PAGE_BYTES

    def reader(self) -> Callable[[int], object]:
        calls = self.mount()
        calls.open('db', os.O_RDONLY | os.O_DIRECT)
        return lambda offset: [calls.read_direct(at) for at in range(offset, offset + MIB, DIRECT_READ_BYTES)]


class Trees(Files):
    """Directories are removed and created again."""
    FILES = 8

    def fill(self) -> None:
        super().fill()
        sizes = mixed_sizes(self.live_bytes)
        self.trees = [sizes[first:first + self.FILES] for first in range(0, len(sizes), self.FILES)]
        for number in range(len(self.trees)):
            self.replace(number)

    def replace(self, number: int) -> None:
        files = {f'{number}/{name}': size for name, size in enumerate(self.trees[number])}
        for path in files:
            with contextlib.suppress(FileNotFoundError):
                self.calls.unlink(path)
        with contextlib.suppress(FileNotFoundError):
            self.calls.rmdir(str(number))
        self.calls.mkdir(str(number))
        for path, size in files.items():
            self.create(path, size)

    def overwrite(self) -> int:
        number = rng.randrange(len(self.trees))
        self.insist(lambda: self.replace(number))
        return sum(self.trees[number])


LOADS = {'blobs': Blobs, 's3': Objects, 'disk-4k': SmallBlockDisk, 'disk-64k': Disk, 'database': Database, 'trees': Trees}


@dataclasses.dataclass
class Run:
    load: Load
    mib_per_s: float
    metrics: str
    longest_s: float = 0

    def stored_bytes(self) -> int:
        """What the server has written to files.  Simulated sockets do not pass through the kernel."""
        return int(re.search(r'wchar: (\d+)', pathlib.Path(f'/proc/{self.load.s[0].pid}/io').read_text())[1])

    def amplification(self, total_bytes: float) -> float:
        """Overwrites that much, and returns the bytes that the server has written for each byte."""
        before, written = self.stored_bytes(), 0
        while written < total_bytes:
            began = time.monotonic()
            size = self.load.overwrite()
            took_s = time.monotonic() - began
            written += size
            self.longest_s = max(self.longest_s, took_s)
            time.sleep(max(0, size / MIB / self.mib_per_s - took_s))
        return (self.stored_bytes() - before) / written

    def reads(self) -> float:
        return single_reads(self.metrics)

    def scan(self) -> float | None:
        """Reads all in sequence, and returns the volume server's reads for each MiB, including those of the cleaners."""
        if not (read := self.load.reader()):
            return None
        before = self.reads()
        for offset in range(0, self.load.live_bytes, MIB):
            read(offset)
            time.sleep(1 / SCAN_MIB_PER_S)
        count = self.reads() - before
        if count == 0:
            raise RuntimeError('the volume server has counted no reads during a scan')
        return count * MIB / self.load.live_bytes


def judged(value: float | None, target: float | None, digits: int) -> str:
    is_missed = value is not None and target is not None and value > target
    return report.cell(value, digits) + (f' (misses {target:g})' if is_missed else '')


def measure(o: argparse.Namespace, name: str, fill: int) -> list[str]:
    rng.seed(1)  # a row has the same load whichever rows precede it
    port = free_port()
    mib = o.mib or (LOADS[name].HALF_FULL_MIB if fill <= 50 else STORE_MIB)
    with GatewayStore(o.dfs, f'{mib}m', options=[f'-metricsPort={port}', *o.options.split()]).up() as s:
        load = LOADS[name](s, int(s.room_bytes() / USABLE_SHARE * fill / 100) // MIB * MIB)
        load.fill()
        run = Run(load, mib / o.turn_seconds, f'{s[0].host}:{port}')
        _, amplification = (run.amplification(o.turns / 2 * mib * MIB) for _ in range(2))
        first, second = run.scan(), run.scan()
    row = [name, f'{fill} % of {mib} MiB', judged(amplification, load.TARGETS.get(fill), 2), judged(load.rejected, 0, 0),
           judged(run.longest_s, PAUSE_TARGET_S, 2), report.cell(first, 1), judged(second, READS_TARGET, 1)]
    print('#', ' | '.join(row), file=sys.stderr)
    return row


def main() -> None:
    a = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    a.add_argument('--build', default=os.path.join(ROOT, 'build/release'), type=os.path.abspath)
    a.add_argument('--dfs', type=os.path.abspath, help='another program than that of the build')
    a.add_argument('--results', default='', help='a page to which the table is appended')
    a.add_argument('--loads', nargs='+', choices=LOADS, default=list(LOADS))
    a.add_argument('--fills', nargs='+', type=int, default=[50, 80], help='the live data in percent')
    a.add_argument('--mib', type=int, help='the size of the store, instead of 256 or 512')
    a.add_argument('--turns', type=float, default=10, help='the multiple of that size to write')
    a.add_argument('--turn-seconds', type=float, default=128, help='the time in which the client writes that size once')
    a.add_argument('--options', default='', help='further options of the server')
    o = a.parse_args()
    o.dfs = o.dfs or os.path.join(o.build, 'dfs')
    os.environ.setdefault('DFS_TEST_VERIFY', '0')
    os.environ.setdefault('DFS_TEST_ROTATIONAL', '0')
    if os.geteuid() != 0:
        report.publish(o.results, 'Aging', 'Not measured: it needs root, to mount a tmpfs.', [])
        return
    simulation.enter()
    rows = [measure(o, name, fill) for name in o.loads for fill in o.fills]
    report.publish(o.results, 'Aging', f'A client overwrites {o.turns:g} times the capacity of one simulated server at random, '
                   f'once in {o.turn_seconds:g} s. net/cluster/SPACE.md has the method, the targets and the causes of the misses.',
                   report.table(['load', 'fill', 'bytes written for each byte', 'rejected writes', 'longest pause, s',
                                 'reads for each MiB, first scan', 'second scan'], rows))


if __name__ == '__main__':
    main()
