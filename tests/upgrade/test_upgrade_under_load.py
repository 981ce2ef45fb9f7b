#!/usr/bin/env python3
"""Three nodes of the last release, with journal directories, follow docs/upgrading.md in a random order.  They have a generated key, a
configured one with or without certificates, or none.  Meanwhile clients use blobs, S3, a disk, and two keyed mounts of that release, which
stay mounted with an open file.  No request fails, and every acknowledged write is read back.  That also holds if the upgrade is abandoned
after one node and after two, and if the last release has taken over the directories of 0.7.0.  With SIM=0 the mounts are the kernel's.
tier: slow
sim: yes"""
import contextlib
import os
import random
import sys
import unittest.mock

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import pace, simulation
from kit.backup.killed_site import KilledSite
from kit.backup.mirror import Mirror
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.fixed_cluster import NET, PORTS
from kit.fs.mounts import isolate
from kit.life import clients
from kit.life.cluster import LifeCluster
from kit.network import Simulated, make_network
from kit.release import commit_of, released_program_with_mount
from kit.security.deployment import keyed, secured
from kit.system import json_in

REQUIRED_FEATURE_VERSION = 11  # an allowlist raises it further
THINK_S, STEPS_PER_RESTART = 0.7, 2
LARGE_BYTES = 400 << 10  # such a file passes through a relay, and such an object gets block checksums; the driver takes 512 KiB


class Nodes(LifeCluster):
    """`dfs` is the program of the operator's commands."""

    def new_node(self, rack):
        node = super().new_node(rack)
        node.options.append(f'-volume.journalDir={node.directory}/journal')
        return node

    def prepare(self):
        """Limits and derived collections are in use.  The limits are far above the load."""
        self.until('fs', 'create', clients.FILE_SYSTEM)
        self.must('fs', 'create', f'{clients.FILE_SYSTEM}/web')
        self.must('s3', 'bucket', FileObjects.bucket, f'-fs={clients.FILE_SYSTEM}/web')
        self.must('nbd', 'create', '-size=1g', clients.DISK)
        for command in ('nbd', 'set', clients.DISK), ('s3', 'bucket', clients.BUCKET):
            self.until(*command, '-rate=100m')
        for base, *command in ('s3', 's3', 'bucket', clients.BUCKET), ('fs', 'fs', 'set', clients.FILE_SYSTEM):
            self.until('collection', 'set', f'{base}@team', '-replication=002')
            self.until(*command, f'-collection={base}@team')

    def install(self, node, program):
        self.until('ok-to-stop', node.host)
        if (status := node.end()) != 0:
            raise RuntimeError(f'{node} has exited with {status}')
        self.dfs = node.dfs = program
        node.start()
        self.until('status')

    def releases(self):
        return {x['Commit'] for x in json_in(self.must('node', 'ls', '-json'))['Nodes']}

    def feature_version(self):
        return self.wait('the feature version', lambda: self.leader().group().get('Level'))


class FixtureNetwork(Simulated):
    NET, hosts = NET, 0


class NodesOfFixture(Nodes):
    """They have the directories of a KilledSite, which has the file system, the file bucket and the disk of the clients."""

    def __init__(self, dfs, network, root):
        self.root = root
        super().__init__(dfs, network)

    def new_node(self, rack):
        node = super().new_node(rack)
        top = self.root / node.name
        node.use_ports(PORTS)
        node.data, node.mdir = str(top / 'data'), str(top / 'm') if (top / 'm').exists() else None
        node.options += [f'-dir={top}/data,{top}/data2', f'-volume.journalDir={top}/journal']
        return node

    def prepare(self):
        self.until('nbd', 'resize', clients.DISK, '1g')


class Guest(clients.Guest):
    """It cannot reconnect, so it detaches while its gateway is restarted with `program`."""
    program = None

    def step(self):
        if self.program not in (None, self.gateway.dfs):
            self.gateway.dfs = self.program
            self.restart()
        super().step()


class Objects(clients.Objects):
    def size(self):
        return LARGE_BYTES if self.rng.random() < 0.1 else super().size()


class FileObjects(Objects):
    """Its bucket serves the files of a subvolume."""
    bucket = 'site'


class Mounts(clients.Load):
    """Writes on one of two mounts, and reads on either.  It also appends to a file that it never closes."""

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.mounts, self.log, self.logged = [clients.Mount(*arguments) for _ in range(2)], None, b''

    def restart(self):
        for mount in self.mounts:
            mount.restart()
        self.log = self.mounts[0].mount.connect()
        self.log.open('log', os.O_CREAT | os.O_WRONLY)

    def size(self):
        return LARGE_BYTES if self.rng.random() < 0.1 else super().size()

    def write(self, number, content):
        self.log.write(content[:100], len(self.logged))
        self.log.fsync()
        self.logged += content[:100]
        return self.rng.choice(self.mounts).write(number, content)

    def read(self, name):
        return self.rng.choice(self.mounts).read(name)

    def check_all(self):
        super().check_all()
        self.check('log', self.logged)


def new_clients(s, rng):
    s.up()[0].wait_serving().client().create_bucket(clients.BUCKET)
    s.wait('all gateways', lambda: s.command('status')[1].count('3 gateways') == 2)
    s.prepare()
    loads = [kind(s, rng, THINK_S) for kind in (clients.Blobs, Objects, FileObjects, Guest, Mounts)]
    for load in loads:
        load.restart()
    return loads


def await_progress(s, loads):
    goals = [len(load.written) + STEPS_PER_RESTART for load in loads]
    s.wait('the clients', lambda: all(x.failures or len(x.written) >= goal for x, goal in zip(loads, goals)))


def failures_of(loads):
    return [f'{load}: {text}' for load in loads for text in load.failures]


@contextlib.contextmanager
def running(s, loads):
    for load in loads:
        load.is_stopping = load.has_stopped = False
        load.start()
    try:
        yield
    finally:
        for load in loads:
            load.is_stopping = True
    s.wait('the last requests', lambda: all(load.has_stopped for load in loads))


def install(s, loads, nodes, program):
    for node in nodes:
        s.install(node, program)
        await_progress(s, loads)


def abandon(c, s, loads, backup, upgraded):
    """Before they return, the upgraded nodes lead the masters and hold the partitions, because the others restart."""
    with running(s, loads):
        install(s, loads, upgraded, o.dfs)
        install(s, loads, [node for node in s.nodes if node not in upgraded], OLD)
        s.wait('an upgraded leader', lambda: s.leader() in upgraded or not s.command('cluster', 'transfer', upgraded[0].master))
        await_progress(s, loads)
        install(s, loads, upgraded, OLD)
        backup.add_point('1h', '-verify')
    check(c, s, loads, OLD)


def upgrade(c, s, loads, backup, rng):
    """The host of the backup comes first, then the nodes, and then the NBD gateway."""
    *_, guest, _ = loads
    with running(s, loads):
        await_progress(s, loads)
        backup.dfs = o.dfs
        backup.add_point('1h')
        install(s, loads, rng.sample(s.nodes, 3), o.dfs)
        guest.program = o.dfs
        backup.add_point('1h', '-verify')
        await_progress(s, loads)
    c.equal('the feature version', s.feature_version(), REQUIRED_FEATURE_VERSION + ('DFS_WHITELIST' in os.environ))
    check(c, s, loads, o.dfs)


def check(c, s, loads, program):
    *_, guest, mounts = loads
    c.equal('the releases of the nodes', s.releases(), {commit_of(program)})
    c.equal('the NBD gateway', guest.gateway.dfs, program)
    c.equal('failed requests', failures_of(loads), [])
    for load in loads:
        load.attempt(load.check_all)
        print(f'# {load}: {len(load.written)} writes, {load.retries} retries, longest request {load.longest_s:.1f} s')
    c.equal('every acknowledged write is read back', failures_of(loads), [])
    c.equal('the mounts of the old release still run',
            [x.mount.p.poll() is None and any(word.startswith(os.path.dirname(OLD)) for word in x.mount.argv) for x in mounts.mounts],
            [True] * 2)
    for command in 'scrub', 'journal check', 's3 check', 'fs check':
        status, output = s.command(*command.split())
        c.ok(command, status == 0, output)


def read_on_new_mount(c, s, old, rng):
    new = clients.Mount(s, rng, 0)
    new.restart()
    new.written = [*old.written, ('log', old.logged)]
    new.attempt(new.check_all)
    new.mount.abort()
    c.equal('a new mount reads what the old ones wrote', new.failures, [])


@contextlib.contextmanager
def new_nodes(protection):
    with make_network() as network, protection(OLD, network), Nodes(OLD, network) as s:
        yield s, new_clients(s, random.Random(seed))


@contextlib.contextmanager
def nodes_from_0_7_0():
    root = fixture.copy().root
    with FixtureNetwork() as network, secured(OLD, network, root / 'cluster.key'), NodesOfFixture(OLD, network, root) as s:
        yield s, new_clients(s, random.Random(seed))


def upgrade_of(c, nodes, abandoned_after):
    rng = random.Random(f'{seed} {c.name}')
    with nodes as (s, loads), Mirror(OLD, s.masters) as backup:
        backup.add_point()
        for count in abandoned_after:
            s.stage = f'the return of {count}'
            abandon(c.named(s.stage), s, loads, backup, rng.sample(s.nodes, count))
        s.stage = 'the upgrade'
        upgrade(c.named(s.stage), s, loads, backup, rng)
        read_on_new_mount(c, s, loads[-1], rng)


def a_generated_key(c, *abandoned_after):
    upgrade_of(c, new_nodes(lambda *_: contextlib.nullcontext()), abandoned_after)


def a_configured_key(c):
    upgrade_of(c, new_nodes(keyed), [2])


def a_configured_key_and_certificates(c):
    upgrade_of(c, new_nodes(secured), [1])


def no_key(c):
    upgrade_of(c, new_nodes(lambda *_: unittest.mock.patch.dict(os.environ, DFS_MASTER_GENERATEKEY='false')), [])


def a_cluster_from_0_7_0(c):
    upgrade_of(c, nodes_from_0_7_0(), [])


o = arguments(__doc__)
checks, seed = Checks(), seed_of('upgrade under load')
fixture = KilledSite(o.dfs, '0.7.0')
cases = [a_generated_key, (a_generated_key, 1, 2), a_configured_key, a_configured_key_and_certificates, no_key]
if simulation.ACTIVE:
    fixture.advance_clock(checks)
    cases.append(a_cluster_from_0_7_0)
else:
    isolate(checks)
try:
    OLD = released_program_with_mount()
except LookupError as why:
    checks.skip_all(why)
pace.economize()
run_cases(checks, cases)
checks.done()
