#!/usr/bin/env python3
"""A seeded mix of writes, purges, cleaning, snapshots of both kinds, clones, backups, partial restores, changes of collections
and kills.  Each snapshot, clone and restore must equal its recorded tree, also in a restored cluster.
ROUNDS=N makes the run longer.
It cannot be simulated, because it mounts.
tier: slow"""
import itertools
import json
import os
import random
import subprocess
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.backup.parts import PartSource
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.cluster import ReplicaCluster
from kit.fs import acls, trees
from kit.fs.mounts import Mount, isolate
from kit.fs.servers import FsGateway
from kit.purge import purge_trash
from kit.s3.needles import stored_needles
from kit.system import run, temp_dir
from kit.wait import PATIENCE_S, eventually

o = arguments(__doc__)
checks = Checks()
isolate(checks)
rng = random.Random(seed_of('mix'))
ROUNDS = int(os.environ.get('ROUNDS', '2'))
MIB, BLOCK = 1 << 20, 4096
COLLECTIONS = 'fs', 'fs@a', 'fs@b'


def tree_of(gateway, source, options=()):
    with Mount(gateway, source, options) as mount:
        return trees.describe(mount)


def purge(s):
    purge_trash(o.dfs, s.masters, 'fs://team')


def draw_collection():
    """The options for a new subvolume."""
    return rng.choice([[], *([f'-collection={name}'] for name in ('none', *COLLECTIONS))])


def overwrite(path):
    with open(path, 'r+b') as f:
        os.pwrite(f.fileno(), rng.randbytes(rng.choice((100, 30000, 120000))), rng.choice((0, 5000, 200000)))


class Mix:
    """`snapshots` has {the name after the @: {subvolume: tree}}.  No name of a subvolume is used twice."""

    def __init__(self, c, s, gateway, mount, mode):
        self.c, self.s, self.gateway, self.mount = c, s, gateway, mount
        self.backup, self.saved_trees, self.saved_snapshots = PartSource(o.dfs, s.masters, mode), {}, {}
        self.names, self.subvolumes, self.snapshots = (f'n{i}' for i in itertools.count()), [], {}
        self.key = '-keyFile=' + os.path.join(temp_dir(), 'team.key')
        gateway.must('key', 'new', 'team', self.key)
        for name in COLLECTIONS[1:]:
            status, text = run([o.dfs, 'collection', 'set', name, '-replication=000', f'-master={s.masters}'])
            assert status == 0, text
        for name in itertools.islice(self.names, 3):
            gateway.create(f'team/{name}', *draw_collection())
            trees.build(self.adopt(name) / 'top', rng, large_bytes=200000)
            acls.set_acl(mount / name, 'u::7 u:4001:5 g::5 m::5 o::0', acls.DEFAULT)

    def adopt(self, name):
        self.subvolumes.append(name)
        self.s.wait(f'the subvolume {name}', (self.mount / name).exists)
        return self.mount / name

    def needles(self, collections=COLLECTIONS):
        return set().union(*(stored_needles(self.s.volume_nodes[0], name) for name in collections))

    def collection_of(self, subvolume):
        named = (json.loads(self.gateway.must('info', x, '-json'))['Collection'] for x in (f'team/{subvolume}', 'team'))
        return next((name for name in named if name), 'fs')

    def set_collection(self):
        subject = rng.choice(['team', *(f'team/{name}' for name in self.subvolumes)])
        self.gateway.must('set', subject, '-collection=' + rng.choice(('none', *COLLECTIONS)))

    def record(self, subvolumes):
        return {name: trees.describe(self.mount / name) for name in subvolumes}

    def interrupt(self, *words):
        """Sometimes starts the command, and kills it."""
        if rng.random() < 0.5:
            with subprocess.Popen([o.dfs, 'fs', *words, f'-master={self.s.masters}'], stdout=subprocess.DEVNULL) as process:
                time.sleep(rng.uniform(0, 1.2))
                process.kill()

    def compare(self, gateway, snapshot, recorded, options=()):
        for name, tree in recorded.items():
            source = f'team@{snapshot}/{name}'
            self.c.equal(f'{source} has its tree', trees.differences(tree_of(gateway, source, options), tree, ignored=()), [])

    def write(self):
        for _ in range(8):
            top = self.mount / rng.choice(self.subvolumes)
            new = top / next(self.names)
            new.write_bytes(rng.randbytes(rng.choice(trees.SIZES)))
            rng.choice((overwrite, overwrite, os.unlink, os.unlink, os.unlink, new.replace,
                        lambda x: x.write_bytes(rng.randbytes(20000)), lambda x: os.truncate(x, rng.randrange(20000)),
                        lambda x: os.link(x, x.with_name(next(self.names))), lambda x: os.chown(x, rng.randrange(99), rng.randrange(99)),
                        lambda x: os.chmod(x, rng.randrange(0o10000)), lambda x: os.setxattr(x, 'user.note', rng.randbytes(30)),
                        lambda x: acls.set_acl(x, f'u::6 u:{rng.randrange(1, 99)}:4 g::0 m::4 o::0'),
                        ))(rng.choice(sorted(x for x in top.rglob('*') if x.is_file() and not x.is_symlink())))

    def purge(self):
        purge(self.s)

    def snapshot(self, subvolume=None):
        """Of the whole file system, unless a subvolume is given."""
        name = next(self.names)
        subject = f'team/{subvolume}@{name}' if subvolume else f'team@{name}'
        self.interrupt('snapshot', subject)
        status, text = self.gateway.fs('snapshot', subject)
        assert status == 0 or 'already exists' in text, text
        full, = (x for x in listed(self.gateway) if x.split('+')[0] == name)
        self.snapshots[full] = self.record([subvolume] if subvolume else self.subvolumes)

    def snapshot_subvolume(self):
        self.snapshot(rng.choice(self.subvolumes))

    def drop_snapshot(self):
        name = rng.choice(list(self.snapshots))
        self.compare(self.gateway, name, self.snapshots.pop(name), rng.choice(([], [self.key])))
        self.gateway.must('rm', f'team@{name}')

    def clean(self):
        """Each write leaves one block of the one before it.  Only cleaning can empty those needles, of which a snapshot has the first."""
        subvolume = rng.choice(self.subvolumes)
        path = self.mount / subvolume / next(self.names)
        path.write_bytes(rng.randbytes(MIB))
        self.snapshot(subvolume)
        own = [self.collection_of(subvolume)]
        before, written = self.needles(), set()
        with open(path, 'r+b') as f:
            for i in range(1, 14):
                os.pwrite(f.fileno(), rng.randbytes(MIB - i * BLOCK), i * BLOCK)
                os.fsync(f.fileno())
                written |= self.needles(own) - before
        self.c.ok('the file is written to its collection, and cleaned', eventually(lambda: len(written - self.needles()) >= 4))

    def clone(self):
        name, snapshot = next(self.names), rng.choice([None, *self.snapshots])
        subvolume, tree = rng.choice(list((self.snapshots[snapshot] if snapshot else self.record(self.subvolumes[:1])).items()))
        source = f'team/{subvolume}' if not snapshot else f'team@{snapshot}' if '+' in snapshot else f'team@{snapshot}/{subvolume}'
        words = 'clone', source, f'team/{name}', *draw_collection()
        self.interrupt(*words)
        self.gateway.must(*words)
        self.c.equal(f'the clone of {source} has its tree', trees.differences(self.adopt(name), tree), [])

    def remove_subvolume(self):
        self.gateway.must('rm', f'team/{self.subvolumes.pop(rng.randrange(len(self.subvolumes)))}', '-force')

    def back_up(self):
        self.backup.take()
        self.saved_trees, self.saved_snapshots = self.record(self.subvolumes), dict(self.snapshots)

    def restore_part(self):
        if not self.saved_trees:
            self.back_up()
        name, (subvolume, tree) = next(self.names), rng.choice(list(self.saved_trees.items()))
        self.backup.must_restore(f'fs://team/{subvolume}', f'-to=fs://team/{name}', *draw_collection())
        self.c.equal(f'the restored {subvolume} has its tree', trees.differences(self.adopt(name), tree), [])

    def kill_gateway(self):
        """Its tail then has retirements, and it may be setting a pin."""
        self.purge()
        subject = f'team/{rng.choice(self.subvolumes)}@doomed'
        with subprocess.Popen([o.dfs, 'fs', 'snapshot', subject, f'-master={self.s.masters}'], stdout=subprocess.DEVNULL):
            time.sleep(rng.uniform(0, 1))
            self.gateway.kill()
            self.gateway.up()
        status, text = self.gateway.fs('snapshot', subject)
        assert status == 0 or 'already exists' in text, text
        self.gateway.must('rm', subject)

    def run_round(self):
        """A round removes as many subvolumes as it adds."""
        steps = [self.clean, self.snapshot, self.snapshot_subvolume, self.clone, self.back_up, self.restore_part, self.kill_gateway,
                 *[self.purge, self.drop_snapshot, self.remove_subvolume, self.set_collection] * 2]
        for step in rng.sample(steps, len(steps)):
            print(f'# {step.__name__}', flush=True)
            self.write()
            step()


def listed(gateway):
    return sorted(x['Name'] for x in json.loads(gateway.must('info', 'team', '-json'))['Snapshots'])


def check_snapshots(c, mix, gateway, snapshots):
    c.equal('the snapshots are listed, and no other pin', listed(gateway), sorted(snapshots))
    for name, recorded in snapshots.items():
        mix.compare(gateway, name, recorded)
    status, text = run([o.dfs, 'journal', 'check', f'-master={gateway.masters}'], PATIENCE_S)
    c.ok('the journals are complete', status == 0, text)


def every_copy_equals_its_tree(c):
    with ReplicaCluster(o.dfs, servers=1).up() as s, FsGateway(o.dfs, s.masters, ['-lease=2s']).up() as gateway:
        with Mount(gateway, gateway.create('team')) as mount:
            mix = Mix(c, s, gateway, mount, rng.choice(('plain', 'points')))
            for subvolume in mix.subvolumes[:2]:
                mix.snapshot(subvolume)
            for _ in range(ROUNDS):
                mix.run_round()
        check_snapshots(c, mix, gateway, mix.snapshots)
        c.equal('the check is clean', gateway.fs('check')[0], 0)
    with mix.backup.restored() as r, FsGateway(o.dfs, r.masters).up() as gateway:
        gateway.must('check', '-repair')
        for name, tree in mix.saved_trees.items():
            c.equal(f'the restored cluster has {name}', trees.differences(tree_of(gateway, f'team/{name}'), tree, ignored=()), [])
            gateway.must('rm', f'team/{name}', '-force')
        for client in json.loads(gateway.must('clients', 'team', '-json'))['Clients']:
            gateway.must('evict', 'team', client['Id'])
        purge(r)
        r.wait('the deletion of the subvolumes', lambda: '"Name"' not in gateway.must('ls', 'team', '-json'))
        c.equal('its check is clean after a purge of everything', gateway.fs('check')[0], 0)
        check_snapshots(c, mix, gateway, mix.saved_snapshots)


run_cases(checks, [every_copy_equals_its_tree])
checks.done()
