#!/usr/bin/env python3
"""Where the small records of a disk go with -journalDir, what they cost there, and how they are deleted.  The last release replays them.
sim: yes"""
import contextlib
import glob
import os
import random
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import dat, simulation
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.gateways.ssd_faults import SLOW_LINK_MBIT, add_ssds
from kit.gateways.ssd_site import disk_fault, ssd_journals
from kit.nbd import BLOCK, WRITE
from kit.network import make_network
from kit.release import released_program
from kit.security.deployment import secured
from kit.vdisk.faults import DISK, JOINED_DELETES, Rig

DISK_BYTES, MIB, PAGE = 32 << 20, 1 << 20, 4 * BLOCK
HOLD_S = 10  # for which the ranges of a stream are kept
ZEROS, LONE_FLUSHES = 'dfs_volume_zeroed_bytes_total', 'dfs_volume_lone_flushes_total'

o = arguments(__doc__)
checks = Checks()
if not simulation.ACTIVE:
    checks.skip_all('only the simulation limits the rate of links')


class Guest:
    """Writes to a disk on three servers with SSDs, and remembers what."""

    def __init__(self, rig):
        self.rig, self.s, self.gateway = rig, rig.s, rig.gateways[1]
        self.rng, self.content = random.Random(seed_of('guest')), bytearray(DISK_BYTES)
        self.disk = rig.enter_context(self.gateway.attach(DISK))
        self.s.wait('the journal to use the SSDs', lambda: ssd_journals(self.s).get('active') == 1)

    def write(self, offsets, length, depth):
        for offset in offsets:
            self.disk.await_replies(depth - 1)
            self.content[offset:offset + length] = data = self.rng.randbytes(length)
            self.disk.submit(WRITE, offset, data=data)
        self.disk.await_replies(0)

    def scatter(self, count, length, depth):
        """Within the first 8 MiB, and never in sequence."""
        self.write(self.rng.choices(range(2 * length, 8 * MIB - length, 2 * length), k=count), length, depth)

    def limited(self, reason):
        return self.rig.limited_records(self.gateway, reason)

    def spread(self):
        before = self.limited('spread')
        self.rig.network.limit(self.s.volume_nodes, SLOW_LINK_MBIT)
        self.s.wait('spread records',
                    lambda: self.scatter(64, BLOCK, 32) or (self.limited('spread') > before and len(self.ranges_in_use()) >= 4))
        self.rig.network.heal()

    def records_on_ssds(self):
        """The undeleted ones on each server."""
        return [sum(len(dat.content(path)) for path in glob.glob(f'{node.journal_dirs[0]}/*.dat')) for node in self.s.volume_nodes]

    def ranges_in_use(self):
        """The cookies of those records."""
        return {record.cookie for path in glob.glob(f'{self.s.volume_nodes[0].journal_dirs[0]}/*.dat')
                for record in dat.last_records(path).values() if not record.deletes}

    def data_bytes(self):
        return sum(map(os.path.getsize, glob.glob(f'{self.s.volume_nodes[0].data}/dfs-data*.dat')))

    def collect_garbage(self, name):
        self.rig.disks.snapshot(f'{DISK}@{name}')
        self.s.wait('the deletes', lambda: not any(self.records_on_ssds()), explain=lambda: str(self.records_on_ssds()))

    def survives_takeover(self, dfs):
        self.gateway.kill().dfs = dfs
        self.disk = self.rig.enter_context(self.gateway.start().attach(DISK))
        return all(self.disk.read(at, MIB) == self.content[at:at + MIB] for at in range(0, 12 * MIB, MIB))


@contextlib.contextmanager
def guest():
    with secured(o.dfs, network), Rig(o.dfs, network, '002', masters=1, size_bytes=DISK_BYTES) as rig:
        yield Guest(add_ssds(rig))


def one_guest(c):
    with guest() as g:
        before = g.data_bytes()
        g.write(range(8 * MIB, 10 * MIB, MIB // 2), MIB // 2, 1)
        c.ok('a sequential writer passes the SSDs', g.data_bytes() >= before + 2 * MIB and not any(g.records_on_ssds()))

        g.scatter(8, 12 * BLOCK, 1)
        c.ok('records of 48 KiB are written over zeros', g.rig.server_total(ZEROS, on_ssds=True) > 0)

        g.collect_garbage('empty')  # or the writes would start a checkpoint
        before = g.data_bytes()
        g.scatter(64, PAGE, 64)
        g.write([10 * MIB], MIB // 2, 1)
        c.equal('pages, and a large write beside them, stay on the SSDs', (g.data_bytes(), g.limited('ssd') > 0), (before, True))
        g.scatter(512, BLOCK, 32)
        c.equal('on fast links they are not spread', g.limited('spread'), 0)

        with disk_fault([node.journal_dirs[0] for node in g.s.volume_nodes], 'spinning'):
            g.scatter(24, BLOCK, 1)
        c.ok('the writer flushes for a lone client, however slowly', g.rig.server_total(LONE_FLUSHES, on_ssds=True) > 0)
        c.equal('whose records are not spread either', g.limited('spread'), 0)

        g.spread()
        g.collect_garbage('spread')
        g.scatter(400, BLOCK, 1)
        c.equal('on slow links, records take turns in four ranges', len(g.ranges_in_use()), 4)
        before = g.rig.server_total(JOINED_DELETES)
        g.collect_garbage('ranges')
        c.ok('and are deleted in runs all the same', g.rig.server_total(JOINED_DELETES) - before > 3 * 300)

        time.sleep(HOLD_S)
        g.scatter(40, BLOCK, 32)
        c.equal('after that, one range is used again', len(g.ranges_in_use()), 1)
        g.spread()
        c.ok('a successor replays spread records', g.survives_takeover(o.dfs))


def the_release_replays_spread_records(c):
    old = released_program()
    with guest() as g:
        g.spread()
        g.write([10 * MIB], MIB, 1)
        c.ok('nothing is lost', g.survives_takeover(old))
        g.collect_garbage('old')


with make_network() as network:
    run_cases(checks, [one_guest, the_release_replays_spread_records])
checks.done()
