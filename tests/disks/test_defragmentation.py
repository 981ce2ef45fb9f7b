#!/usr/bin/env python3
"""A disk that is read in sequence becomes sequential, also while it is written, unless a snapshot would make that fill the store.
sim: yes"""
import contextlib
import os
import random
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.client import single_reads
from kit.cluster import ReplicaCluster
from kit.nbd import BLOCK, Disks, Gateway
from kit.system import small_disk

o = arguments(__doc__)
KIB, MIB = 1 << 10, 1 << 20
SIZE = 6 * MIB
SETTLE_S = 4  # for a checkpoint, and for the gateway to learn the free space


class AgedDisk:
    """Each MiB is spread over ten segments, with too few dead blocks for the cleaner."""

    def __init__(self, s, gateway):
        self.server, self.disks, self.rng = s.volume_nodes[0], Disks(o.dfs, s.masters), random.Random(1)
        self.cluster = s
        self.disks.create('vm', f'{SIZE // MIB}m')
        self.data = bytearray(self.rng.randbytes(SIZE))
        self.client = gateway.attach('vm')
        self.client.write(0, bytes(self.data))
        for _ in range(9):
            for start in range(0, SIZE, MIB):
                self.overwrite(start + self.rng.randrange(MIB // BLOCK) * BLOCK)
            self.disks.snapshot('vm@checkpoint')
            self.disks.must('rm', 'vm@checkpoint')

    def overwrite(self, offset):
        self.data[offset:offset + BLOCK] = self.rng.randbytes(BLOCK)
        self.client.write(offset, bytes(self.data[offset:offset + BLOCK]))

    def requests(self):
        return single_reads(self.server.volume)

    def scan(self, step=MIB, after_read=lambda offset: None):
        """The requests for each MiB."""
        before = self.requests()
        for offset in range(0, SIZE, step):
            assert self.client.read(offset, step) == self.data[offset:offset + step], offset
            after_read(offset)
        requests = self.requests() - before
        time.sleep(SETTLE_S)
        return requests * MIB / SIZE


@contextlib.contextmanager
def aged_disk(directory=None):
    with ReplicaCluster(o.dfs, 1, 1) as s:
        s.volume_nodes[0].data = directory or s.volume_nodes[0].data
        with Gateway(o.dfs, s.up().masters).start() as gateway:
            yield AgedDisk(s, gateway), gateway


def the_second_scan_is_sequential(c):
    with aged_disk() as (disk, gateway):
        def change_what_was_read(offset):
            if offset % MIB == 0:
                disk.overwrite(offset)
                disk.client.trim(offset + BLOCK, BLOCK)
                disk.data[offset + BLOCK:offset + 2 * BLOCK] = bytes(BLOCK)
        disk.disks.snapshot('vm@before')
        before = bytes(disk.data)
        aged = disk.scan(32 * KIB, change_what_was_read)
        c.ok('the first is not', aged > MIB // (32 * KIB) + 4, aged)
        c.ok('the second is, and has the writes that overtook the first', disk.scan() <= 4)
        with gateway.restart().attach('vm') as disk.client, gateway.attach('vm@before') as snapshot:
            c.ok('also after a crash', disk.scan() <= 4)
            c.ok('the snapshot is unchanged', snapshot.read(0, SIZE) == before)


def a_snapshot_in_a_tight_store_prevents_it(c):
    with small_disk('256m') as directory, aged_disk(directory) as (disk, _):
        disk.disks.snapshot('vm@kept')
        for _ in range(35):
            disk.cluster.put(disk.rng.randbytes(4 * MIB), '000')
        time.sleep(2 * SETTLE_S)
        scans = [disk.scan(), disk.scan()]
        c.ok('the disk stays as it is', min(scans) > 4, scans)
        disk.disks.must('rm', 'vm@kept')
        disk.disks.purge('vm')
        disk.scan()
        c.ok('until the snapshot is gone', disk.scan() <= 4)


checks = Checks()
run_cases(checks, [the_second_scan_is_sequential, a_snapshot_in_a_tight_store_prevents_it])
checks.done()
