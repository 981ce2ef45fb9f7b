#!/usr/bin/env python3
"""The seed draws a cluster, an interface, its collection, rotating snapshots and a load.  It may also draw
a cold type, a change of the collection, files of other programs, and an outage while the store is full.
Each check begins with the number of its property:

1. The reported room can be written, within a tenth, and except for what a full disk must regain before it accepts writes again.
2. Background work alone never makes a client's write fail, except for the repair of a last replica.
3. If the data takes at most 80 % of what its collection can place, writes resume without an operator, at the latest two rotations
   after the snapshots of that moment have gone.
4. If the data fits on the remaining servers and leaves the clients' room, repair and drains finish.
5. Trash on disks with ample room lasts its -undoDays.  No trial has a quota, and in these the journals' disks have room too.
6. What was readable stays so, and a delete succeeds if enough servers are left for a write.

Without SEED it runs GATE_SEEDS.
tier: slow
sim: yes"""
import contextlib
import os
import random
import shutil
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.full_store import MIB
from kit.room.clients import NOISE, UNIT_BYTES, Blobs, Disk, Files, KeptObjects, Objects, Snapshots
from kit.room.layout import REPAIR_DELAY_S, RESERVE_DIVISOR, VOLUME_BYTES, Shape, ShapedCluster, draw_shape, free_bytes
from kit.simulation import DEFAULT_SEED

o = arguments(__doc__)
SEED = seed_of('drawn clusters')
GATE_SEEDS = 46, 60, 89, 100, 104, 126
PERIOD_S, SETTLE_S, REPAIR_S = 12, 4, 180
DERIVED_SHARE = 0.4  # of the seeds
CLIENTS_SHARE = 0.1  # of each disk, which repair leaves
AWAITED_SHARE = 0.15  # of the seeds, which also fill a cluster while the masters expect a server back
AWAITED_S = 600  # the default -repairDelay
HYSTERESIS_DIVISOR = 8  # of the reserve
FULL_SLACK_BYTES = MIB  # that must be freed after a write has found no room
SHORTAGE_S = 30  # by then every trash has reacted


def hysteresis_bytes(server):
    """The free bytes that a disk does not use if it has been full, because a vacuum has not yet freed enough beyond its reserve."""
    reserve, free = shutil.disk_usage(server.data).total // RESERVE_DIVISOR, free_bytes(server)
    return free if free < max(reserve // HYSTERESIS_DIVISOR, FULL_SLACK_BYTES) else 0


class Trial:
    def __init__(self, c, s, stack, rng, is_derived, has_outage):
        self.c, self.s, self.stack, self.rng = c, s, stack, rng
        self.servers = list(s.volume_nodes)
        self.capacity = s.placeable_bytes(self.servers, s.capacity_of)
        kind = rng.choice([Blobs, Objects, Disk, Disk, Files, Files])
        kept = rng.choice([0, 1, 1, 2, rng.randint(3, 12), rng.randint(3, 24)]) if kind.SNAPSHOT_TOOL else 0
        self.load = rng.choice([self.idle, self.steady, self.bursts])
        fill = rng.uniform(0.35, 0.5 if kept and self.load == self.steady else 0.75)
        self.drains = s.copies == 1 or rng.random() < 0.4
        self.leaving = rng.choice(self.servers)
        print(f'# {s.shape} MiB of {s.disk_type}, {s.replication}: {kind.__name__} take {fill:.0%} of {self.capacity // MIB} MiB, '
              f'{kept} snapshots, {self.load.__name__}', flush=True)
        self.has_trash = kind is not Blobs and (s.disk_type == 'ssd' or s.has_hot_type)
        if self.has_trash and kind is Objects:
            kind = KeptObjects
        self.client = kind(s, stack, is_derived and kind is not Blobs)
        print(f'# the collection is {self.client.collection}', flush=True)
        if self.has_trash:
            self.remove_apart()
        self.has_outage = has_outage and kind is not Blobs
        if self.has_outage or (self.has_trash and s.disk_type == 'ssd'):
            self.other_tenant = Blobs(s, stack)  # the masters would reject its policy once the disks are full
        for name in ('kept', 'old') * self.has_outage:
            self.client.store_apart(name, self.client.collection)
        self.check('1: the empty store takes a third', self.client.append(0.33 * self.capacity - kept * UNIT_BYTES) == 0)
        if self.has_trash and s.has_hot_type:
            self.check('5: the trash outlasts a shortage of the hot type', self.client.can_undo('removed'))
        self.check('1: it takes the rest', self.client.append(fill * self.capacity - (self.client.units + kept) * UNIT_BYTES) == 0)
        self.check('3: it can be overwritten', all(self.overwrite() or self.overwrite() for _ in range(self.client.units // 3)))
        time.sleep(SETTLE_S)
        self.snapshots = Snapshots(self.client, kept)

    def check(self, what, holds):
        self.c.ok(what, holds, '' if holds else self.s.describe())

    def remove_apart(self):
        """Beside SSDs, the item's owner uses them before and afterwards, but its data is on the HDDs."""
        collection = self.client.collection
        if self.s.disk_type == 'ssd':
            collection = self.client.COLLECTION + '@slow'
            self.client.set_policy(collection, '-disk=hdd')
        self.client.store_apart('removed', collection)
        assert self.client.remove('removed')

    def room(self):
        return self.s.placeable_bytes(self.servers, free_bytes)

    def overwrite(self):
        time.sleep(0.01)
        return self.client.write(self.rng.randrange(self.client.units))

    # ---- loads ----

    def idle(self):
        """New data takes a part of the room, so that the cleaner wants the dead bytes that the snapshots keep."""
        self.client.append(min(self.room() * 0.6, 0.78 * self.capacity - self.client.units * UNIT_BYTES))
        time.sleep(SETTLE_S)
        room = self.room()
        for _ in range(min(self.snapshots.kept, 6)):
            self.check('2: an idle client can write', self.client.write(0))
            room -= 2 * UNIT_BYTES
            self.snapshots.rotate()
            time.sleep(SETTLE_S)
        self.check(f'2: a third of {room / MIB:.1f} MiB is left', self.client.append(room / 3) == 0)

    def steady(self):
        """It overwrites 8 % of the data in the life of a snapshot."""
        periods = max(self.snapshots.kept, 1)
        failures = 0
        for _ in range(periods + 4):
            failures += not all(self.overwrite() for _ in range(max(1, self.client.units * 8 // 100 // periods)))
            self.snapshots.rotate()
            time.sleep(max(1, PERIOD_S / 2 / periods))
        self.check('2: no steady write fails', failures == 0)

    def resumes(self):
        """Only the first and the last periods have their whole length."""
        rotations = self.snapshots.kept + 2
        for done in range(1, rotations + 1):
            self.snapshots.rotate()
            if done == 1 or done >= self.snapshots.kept:
                time.sleep(PERIOD_S)
                if (self.room() > 0 or done == rotations) and self.overwrite():
                    return True
        return False

    def bursts(self):
        for _ in range(3):
            if all(self.overwrite() for _ in range(self.capacity * 2 // 3 // UNIT_BYTES)):
                return
            self.check('3: writes resume after a burst has filled the store', self.resumes())

    # ---- the end ----

    def is_restored(self):
        return all(len(set(x['Full']) - {self.leaving.volume}) >= self.s.copies for x in self.s.sets().values())

    def has_left(self):
        if self.drains and self.s.tool('volume', 'drain', '-wait=false', self.leaving.volume)[0] != 0:
            return False
        return self.is_restored() and not (self.drains and self.leaving.dats())

    def lose_server(self):
        """A volume is not divided, so each server may be left with a gap that is smaller than one."""
        s = self.s
        others = [x for x in self.servers if x is not self.leaving]
        if s.placeable_bytes(others, s.capacity_of) == 0:
            return
        if self.load == self.bursts:
            self.snapshots.keep(0)
        time.sleep(PERIOD_S)
        needed = s.stored_bytes() if self.snapshots.kept else self.client.units * UNIT_BYTES * 1.05
        fits = needed <= s.placeable_bytes(others, lambda x: int(s.capacity_of(x) * (1 - CLIENTS_SHARE)) - VOLUME_BYTES)
        had_room = s.placeable_bytes(others, lambda x: max(0, free_bytes(x) - 2 * MIB)) >= MIB
        self.servers = others
        if not self.drains:
            self.leaving.kill()
        end = time.monotonic() + (REPAIR_S if fits else 6 * REPAIR_DELAY_S)
        while not self.has_left() and time.monotonic() < end:
            time.sleep(SETTLE_S)
        work = f"the {'drain' if self.drains else 'repair'} of {self.leaving}"
        if fits:
            self.check(f'4: {work} finishes', self.has_left())
        if had_room and (self.drains or s.copies > 2):
            self.check(f'2: {work} leaves room for a client', self.client.append(MIB) == 0)

    def use_room(self):
        self.snapshots.keep(0)
        time.sleep(PERIOD_S)
        reported = self.s.reported_bytes(self.client.collection)
        least = self.s.placeable_bytes(self.servers, lambda x: max(0, free_bytes(x) - VOLUME_BYTES))
        self.check(f'1: the report has the {least / MIB:.1f} MiB that are certainly free', reported >= least * 0.9)
        lacking = self.client.append(reported * 0.9)
        withheld = self.s.placeable_bytes(self.servers, hysteresis_bytes)
        self.check(f'1: the reported {reported / MIB:.1f} MiB can be written; {lacking / MIB:.1f} are lacking', lacking <= withheld)

    def fill_up(self):
        """Another tenant takes the rest, and what is freed for it."""
        while self.other_tenant.append(self.capacity) == 0:
            pass

    def outlast_full_ssds(self):
        self.fill_up()
        time.sleep(SHORTAGE_S)
        self.check('5: the trash on the HDDs outlasts full SSDs', self.client.can_undo('removed'))

    def delete_in_outage(self, fills_first):
        """Two replicas of each volume are needed for a write, and one for a read."""
        self.client.connect_reader(self.stack)
        if fills_first:
            self.fill_up()
        self.leaving.kill()
        time.sleep(2 * SETTLE_S)
        self.fill_up()
        others = [x for x in self.servers if x is not self.leaving]
        is_deleted = self.client.remove('old')
        allows_write = self.s.copies > 2 or self.s.placeable_bytes(others, self.s.capacity_of) > 0
        if allows_write:
            self.check('6: a delete succeeds in the outage', is_deleted)
        if allows_write or isinstance(self.client, Objects):
            self.check('6: another item is still readable', self.client.read('kept') == NOISE[:UNIT_BYTES])


def the_properties_hold(c, seed):
    """The later draws have generators of their own, so that a seed keeps its cluster and its load."""
    rng, later = random.Random(seed), random.Random(f'types {seed}')
    is_derived = random.Random(f'name {seed}').random() < DERIVED_SHARE
    shape = draw_shape(rng)
    shape = shape._replace(has_hot_type=later.random() < 0.3 and shape.disk_type == 'hdd', foreign_share=later.choice([0, 0, 0.2, 0.5]))
    has_outage, fills_first = later.random() < 0.5, later.random() < 0.5
    print(f'# hot type: {shape.has_hot_type}; other programs add {shape.foreign_share:.0%}', flush=True)
    with ShapedCluster(o.dfs, shape) as s, contextlib.ExitStack() as stack:
        trial = Trial(c, s.up(), stack, rng, is_derived, has_outage and s.copies > 1)
        trial.load()
        if rng.random() < 0.6 and not trial.has_outage:
            trial.lose_server()
        trial.use_room()
        if trial.has_trash and s.disk_type == 'ssd':
            trial.outlast_full_ssds()
        if trial.has_outage:
            trial.delete_in_outage(fills_first)


def a_store_fills_while_a_server_is_awaited(c, seed):
    """Every volume needs the missing server, and there is no trash or garbage that could make room."""
    rng = random.Random(f'awaited store {seed}')
    replication = rng.choice(['002', '020'])
    servers = [(f'r{n * int(replication[1])}', rng.choice([48, 64, 96])) for n in range(3)]
    shape = Shape(servers, replication, foreign_share=rng.choice([0, 0.2]), repair_delay_s=AWAITED_S)
    with ShapedCluster(o.dfs, shape) as s, contextlib.ExitStack() as stack:
        client = Objects(s.up(), stack, rng.random() < DERIVED_SHARE)
        for name in ('kept', 'old'):
            client.store_apart(name, client.collection)
        rng.choice(s.volume_nodes).kill()
        time.sleep(2 * SETTLE_S)
        c.ok('6: the store fills', client.append(100 * MIB) > 0)
        c.ok('6: a delete succeeds in the outage', client.remove('old'))
        time.sleep(SETTLE_S)
        c.ok('6: another item is still readable', client.read('kept') == NOISE[:UNIT_BYTES])


checks, seeds = Checks(), GATE_SEEDS if SEED == int(DEFAULT_SEED) else [SEED]
run_cases(checks, [*((the_properties_hold, seed) for seed in seeds),
                   *((a_store_fills_while_a_server_is_awaited, seed) for seed in seeds
                     if random.Random(f'awaited {seed}').random() < AWAITED_SHARE)])
checks.done()
