#!/usr/bin/env python3
"""Fills a store on a small file system through a virtual disk.  Writes must wait without an error, and resume after a trim or a removal.
sim: yes"""
import contextlib
import os
import random
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.backup.parts import PartSource
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.client import ask
from kit.cluster import ReplicaCluster
from kit.nbd import WRITE, Disks, Gateway
from kit.system import small_disk

o = arguments(__doc__)
checks = Checks()
MB = 1 << 20
BALLAST_MB, STORE_MB = 40, 160
NOISE = random.Random(seed_of('full store')).randbytes(2 * MB)


def content(offset, length):
    return NOISE[offset // length % MB:][:length]


class FullStore(contextlib.ExitStack):
    """The disk 'old' has BALLAST_MB.  The disk 'vm' is written from its start in pieces of `length` until a write waits."""

    def fill(self, length, removes_old=False, backs_up=False):
        self.cluster = s = ReplicaCluster(o.dfs, servers=1, master_options=['-volumeSizeLimitMB=1024'])
        self.server, self.length, self.written = s.volume_nodes[0], length, 0
        self.server.data = self.enter_context(small_disk(f'{STORE_MB}m'))
        self.enter_context(s).up()
        self.disks = Disks(o.dfs, s.masters)
        self.gateway = self.enter_context(Gateway(o.dfs, s.masters, ['-lease=3s', '-sharedDisks=vm']).start())
        for name in ('old', 'vm'):
            self.disks.create(name, '1g')
        with self.gateway.attach('old') as old:
            for i in range(BALLAST_MB):
                old.write(i * MB, NOISE[:MB])
        self.cluster.wait('the release', lambda: self.disks.run('release', 'old')[0] == 0)
        if backs_up:
            self.backup = PartSource(o.dfs, s.masters, 'plain').take()
        if removes_old:
            self.disks.must('rm', 'old')
        self.writer = self.enter_context(self.gateway.attach('vm'))
        self.submit()
        if not removes_old:
            s.wait('a write that waits for space', self.is_stalled)
        return self

    def submit(self):
        self.writer.submit(WRITE, self.written, data=content(self.written, self.length))

    def take_reply(self):
        error = self.writer.reply().error
        assert error == 0, f'a write failed with error {error}'
        self.written += self.length

    def is_stalled(self):
        while self.writer.has_input(0.5):
            self.take_reply()
            self.submit()
        return ask(self.cluster[0].master, '/dir/assign?collection=dfs-data')[0] == 406 and not self.writer.has_input(0.5)

    def check(self, c, disk, first=0):
        """Writes 8 MB more, and reads everything back."""
        for _ in range(8 * MB // self.length):
            disk.write(self.written, content(self.written, self.length))
            self.written += self.length
        c.ok('every acknowledged write is read back',
             all(disk.read(at, self.length) == content(at, self.length) for at in range(first, self.written, self.length)))


def a_trim_frees_space(c):
    with FullStore() as f:
        f.fill(MB)
        c.ok('the disks got most of the space', f.written > (STORE_MB * 2 // 3 - BALLAST_MB) * MB, f.written)
        with f.gateway.attach('vm') as other:
            other.trim(0, 40 * MB)
        f.take_reply()
        f.check(c, f.writer, 40 * MB)


def a_removal_frees_space(c):
    """The disk has the pin of a backup."""
    with FullStore() as f:
        f.fill(MB, backs_up=True)
        f.backup.fails(c, 1, '-permanently', 'nbd://old', '-overwrite')
        f.backup.must_restore('nbd://old', '-overwrite', '-permanently', '-dryRun')
        f.cluster.wait('the removal', lambda: f.disks.run('rm', 'old', '-permanently')[0] == 0)
        f.take_reply()
        f.check(c, f.writer)


def the_trash_gives_way(c):
    with FullStore() as f:
        f.fill(MB, removes_old=True).take_reply()
        c.equal('the disk is in the trash', f.disks.trash('undo', '-dryRun', 'nbd://old')[0], 0)
        while f.written < (STORE_MB - BALLAST_MB) * MB:
            f.submit()
            f.take_reply()
        c.equal('its space is used', f.disks.trash('undo', '-dryRun', 'nbd://old')[0], 1)


def a_removal_works_after_a_checkpoint_has_used_up_the_reserve(c):
    with FullStore() as f:
        f.fill(32 << 10)
        f.cluster.wait('the removal', lambda: f.disks.run('rm', 'old', '-permanently')[0] == 0)
        f.take_reply()
        f.check(c, f.writer)


def a_disk_whose_gateway_cannot_close_it_can_be_removed(c):
    """The tail does not fit in the reserve, so neither the gateway's last checkpoint nor a successor's copy can be stored."""
    with FullStore() as f:
        f.fill(32 << 10)
        f.writer.close()
        status, text = f.disks.run('rm', 'vm', '-permanently')
        c.ok('the removal succeeds', status == 0, text)
        with f.gateway.attach('old') as old:
            old.write(0, NOISE[:MB])


run_cases(checks, [a_trim_frees_space, a_removal_frees_space, the_trash_gives_way,
                   a_removal_works_after_a_checkpoint_has_used_up_the_reserve, a_disk_whose_gateway_cannot_close_it_can_be_removed], 4)
checks.done()
