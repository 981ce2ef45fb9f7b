#!/usr/bin/env python3
"""Virtual disks whose live blocks fit go on writing in a small store with default options, whoever holds the garbage.
tier: slow
sim: yes"""
import concurrent.futures
import contextlib
import os
import random
import shutil
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.backup.fixed_site import open_fixture
from kit.released import numbered_blocks
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.client import ask
from kit.cluster import ReplicaCluster
from kit.nbd import TRIM, WRITE, Disks, Gateway, Registers
from kit.system import small_disk, temp_dir

o = arguments(__doc__)
checks = Checks()
KB, MB = 1 << 10, 1 << 20
STORE_MB, USABLE_MB = 192, 160  # the reserve and the ballast take the difference
SEED = seed_of('low space')
NOISE = random.Random(SEED).randbytes(2 * MB)
BYTES_IN_FLIGHT, REQUESTS_IN_FLIGHT = 4 * MB, 32


class Guest:
    """A disk and what it must contain.  It keeps several writes in flight, but never two that overlap."""

    def __init__(self, store, name, size_mb, stored=None):
        """The disk is created, unless it exists with the contents `stored`."""
        if stored is None:
            store.disks.create(name, f'{size_mb}m')
        self.name, self.image, self.rng, self.longest_s = name, bytearray(stored or size_mb * MB), random.Random(SEED), 0
        self.client = store.gateway.attach(name)

    def write(self, offsets, length):
        pending = {}

        def take_reply():
            began, reply = time.monotonic(), self.client.reply()
            self.longest_s = max(self.longest_s, time.monotonic() - began)
            assert reply.error == 0, f'a write failed with error {reply.error}'
            del pending[reply.cookie]
        for offset in offsets:
            while offset in pending.values() or len(pending) >= min(REQUESTS_IN_FLIGHT, BYTES_IN_FLIGHT // length):
                take_reply()
            start = self.rng.randrange(MB)
            self.image[offset:offset + length] = data = NOISE[start:start + length]
            pending[self.client.submit(WRITE, offset, data=data)] = offset
        while pending:
            take_reply()
        return self

    def fill(self):
        return self.write(range(0, len(self.image), MB), MB)

    def overwrite(self, size, length):
        return self.write((self.rng.randrange(len(self.image) // length) * length for _ in range(size // length)), length)

    def check(self, c):
        wrong = [at for at in range(0, len(self.image), MB) if self.client.read(at, MB) != self.image[at:at + MB]]
        c.ok(f'{self.name} has what was written', not wrong, wrong)


class Store(contextlib.ExitStack):
    def up(self, store_mb=STORE_MB, fixture=None):
        self.cluster = s = ReplicaCluster(o.dfs, servers=1, master_options=['-volumeSizeLimitMB=30000'])
        self.directory = s.volume_nodes[0].data = self.enter_context(small_disk(f'{store_mb}m'))
        if fixture:
            root, self.facts = open_fixture(fixture, self.directory)
            s[0].mdir, s.volume_nodes[0].data = shutil.move(root / 'm', temp_dir()), str(root / 'data')
        self.enter_context(s).up()
        self.disks = Disks(o.dfs, s.masters)
        self.gateway = self.enter_context(Gateway(o.dfs, s.masters, ['-lease=3s', '-loops=2']).start())
        return self

    def release(self, guest):
        guest.client.close()
        self.cluster.wait('the release', lambda: self.disks.run('release', guest.name)[0] == 0)


def a_disk_of_80_percent_is_overwritten(c):
    with Store() as s:
        guest = Guest(s.up(), 'vm', USABLE_MB * 8 // 10).fill()
        s.cluster.wait('the live bytes', lambda: s.disks.info('vm')['LiveBytes'] == len(guest.image))
        for length in (4 * KB, 64 * KB, MB):
            began = time.monotonic()
            guest.overwrite(len(guest.image) * 3 // (1 if os.environ.get('DFS_TEST_WHOLE') else 8), length)
            print(f'# {length // KB} KiB: {time.monotonic() - began:.1f} s; the longest wait so far took {guest.longest_s:.1f} s')
        guest.check(c)


def the_garbage_of_another_disk_is_freed(c, is_open):
    with Store() as s:
        idle = Guest(s.up(), 'idle', 96).fill()
        idle.write((at + part for at in range(0, 96 * MB, MB) for part in range(0, 384 * KB, 64 * KB)), 64 * KB)
        if not is_open:
            s.release(idle)
        c.ok('the idle disk has garbage', s.disks.info('idle')['StoredBytes'] > 112 * MB, s.disks.info('idle'))
        Guest(s, 'vm', USABLE_MB - 96 - 10).fill().check(c)
        idle.client.close()
        idle.client = s.gateway.attach('idle')
        idle.check(c)


def a_guest_takes_its_disk_from_a_cleaner_that_is_stalled(c):
    """The test plays the cleaner of another gateway, which only renews its lease."""
    with Store() as s, concurrent.futures.ThreadPoolExecutor(1) as thread:
        guest, registers = Guest(s.up(), 'vm', 1).fill(), Registers(s.cluster)
        s.release(guest)
        register = registers.must('get', name='vm')['register']
        own = {'id': register['id'], 'holder': f'{1:016x}', 'version': register['version'], 'leaseMs': 2000}
        registers.must('take', epoch=register['epoch'], address='dfs nbd cleaner at elsewhere', **own)
        connecting = thread.submit(s.gateway.connect, 'vm')
        s.cluster.wait('the handshake', lambda: registers.call('renew', epoch=register['epoch'] + 1, **own) and connecting.done())
        guest.client = connecting.result()
        guest.check(c)


def the_removal_of_a_snapshot_lets_the_guest_go_on(c):
    """The gateway is killed while the snapshot keeps the store full."""
    with Store() as s, concurrent.futures.ThreadPoolExecutor(1) as thread:
        guest = Guest(s.up(), 'vm', 112).fill()
        s.disks.snapshot('vm@old')
        writing = thread.submit(guest.write, range(0, 112 * MB, 128 * KB), 64 * KB)
        s.cluster.wait('a write that waits', lambda: writing.done() or 'the cluster is full' in s.disks.must('info', 'vm'))
        s.gateway.restart()
        c.ok('the writes did not fit', writing.exception() is not None)
        guest.client = s.gateway.attach('vm')
        s.disks.remove('vm@old')
        guest.write(range(0, 112 * MB, 128 * KB), 64 * KB).check(c)


def disks_checkpoint_at_once(c):
    """Each needs a checkpoint for its trim to free anything.  Another file leaves room for the copy of one tail, but not of all."""
    with Store() as s:
        s.up(512)
        guests = [Guest(s, f'vm{i}', 8) for i in range(6)]
        for guest in guests:
            guest.write(range(0, 4 * MB, MB), MB)  # reaches the tail limit, so a checkpoint covers it
        for guest in guests:
            for at in range(4 * MB, 8 * MB - 256 * KB, 192 * KB):
                guest.write([at], 192 * KB)
        for name in ('other', 'more'):  # a full directory releases its preallocated blocks
            with open(f'{s.directory}/{name}', 'wb') as other:
                os.posix_fallocate(other.fileno(), 0, max(1, shutil.disk_usage(s.directory).free - 16 * MB))
            s.cluster.wait('a full store', lambda: ask(s.cluster[0].master, '/dir/assign?collection=dfs-data')[0] == 406)
        for guest in guests:
            guest.client.submit(TRIM, 0, 4 * MB)
            guest.image[:4 * MB] = bytes(4 * MB)
        c.ok('the trims succeed', all(guest.client.reply().error == 0 for guest in guests))
        s.cluster.wait('the space of the trims', lambda: shutil.disk_usage(s.directory).free > 36 * MB,
                       explain=lambda: str(shutil.disk_usage(s.directory)))
        for guest in guests:
            guest.check(c)


def a_tail_of_release_0_2_0_that_exceeds_the_free_space_is_taken_over(c):
    with Store() as s:
        size_mb = s.up(fixture='long_tail').facts['SizesMb']['vm']
        c.ok('a copy of the tail does not fit', shutil.disk_usage(s.directory).free < size_mb * MB, shutil.disk_usage(s.directory))
        Guest(s, 'vm', size_mb, numbered_blocks('vm', 0, size_mb * MB)).overwrite(16 * MB, 64 * KB).check(c)


run_cases(checks, [a_disk_of_80_percent_is_overwritten, (the_garbage_of_another_disk_is_freed, True),
                   (the_garbage_of_another_disk_is_freed, False), a_guest_takes_its_disk_from_a_cleaner_that_is_stalled,
                   the_removal_of_a_snapshot_lets_the_guest_go_on, disks_checkpoint_at_once,
                   a_tail_of_release_0_2_0_that_exceeds_the_free_space_is_taken_over], 2)
checks.done()
