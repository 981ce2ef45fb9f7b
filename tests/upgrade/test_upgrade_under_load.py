#!/usr/bin/env python3
"""Six nodes of release 0.7.0, with keys, TLS and journal directories, follow docs/upgrading.md: they are upgraded and then
downgraded, in random orders.  Meanwhile clients use blobs, S3, a disk, and two keyed mounts of that release, which stay mounted with an open
file.  No request fails, and every acknowledged write is read back.  FROM=0.6.0 and FROM=0.5.0 begin at those releases, which have no bucket
that serves files.  With SIM=0 the mounts are the kernel's.
tier: slow
sim: yes"""
import contextlib
import json
import os
import random
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import pace, simulation
from kit.backup.mirror import Mirror
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.fs.mounts import isolate
from kit.life import clients
from kit.life.cluster import LifeCluster
from kit.network import make_network
from kit.release import released_program_with_mount
from kit.security.deployment import secured
from kit.system import run

RELEASE = os.environ.get('FROM', '0.7.0')
COMMIT, FEATURE_VERSION_OF_OLD = {'0.5.0': ('89539989', 7), '0.6.0': ('9bbc4100', 9), '0.7.0': ('85552a6d8', 9)}[RELEASE]
THINK_S, STEPS_PER_RESTART = 0.7, 2
LARGE_BYTES = 400 << 10  # such a file passes through a relay, and such an object gets block checksums; the driver takes 512 KiB


class SixNodes(LifeCluster):
    """`dfs` is the program of the operator's commands."""

    def new_node(self, rack):
        node = super().new_node(rack)
        if RELEASE == '0.5.0':
            node.options.remove('-fs.loops=1')
        node.options.append(f'-volume.journalDir={node.directory}/journal')
        return node

    def install(self, node, program):
        if (status := node.end()) != 0:
            raise RuntimeError(f'{node} has exited with {status}')
        self.dfs = node.dfs = program
        node.start()
        self.until('status')

    def releases(self):
        return {x['Release'] for x in json.loads(self.must('node', 'ls', '-json'))['Nodes']}

    def feature_version(self):
        return self.wait('the feature version', lambda: self.leader().group().get('Level'))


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

    def restart(self):
        self.s.must('fs', 'create', f'{clients.FILE_SYSTEM}/web')
        self.s.must('s3', 'bucket', self.bucket, f'-fs={clients.FILE_SYSTEM}/web')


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


def use_limits_and_collections(s):
    """They take the cluster to the highest feature version of 0.6.0 and 0.7.0.  The limits are far above the load."""
    for command in ('nbd', 'set', clients.DISK), ('s3', 'bucket', clients.BUCKET):
        s.until(*command, '-rate=100m')
    for base, *command in ('s3', 's3', 'bucket', clients.BUCKET), ('fs', 'fs', 'set', clients.FILE_SYSTEM):
        s.until('collection', 'set', f'{base}@team', '-replication=002')
        s.until(*command, f'-collection={base}@team')


def release_of(program):
    return run([program, 'version'])[1].split()[1]


def new_clients(s, rng):
    s.up(0).add_nodes([None] * 3)
    s[0].wait_serving().client().create_bucket(clients.BUCKET)
    s.until('fs', 'create', clients.FILE_SYSTEM)
    s.must('nbd', 'create', '-size=1g', clients.DISK)
    s.wait('all gateways', lambda: s.command('status')[1].count('6 gateways') == 2)
    if RELEASE != '0.5.0':
        use_limits_and_collections(s)
    loads = [kind(s, rng, THINK_S) for kind in (clients.Blobs, Objects, *[FileObjects] * (RELEASE == '0.7.0'), Guest, Mounts)]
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


def change_release(c, s, loads, backup, program, rng):
    """The nodes come first, then the host of the backup, and then the NBD gateway."""
    *_, guest, mounts = loads
    with running(s, loads):
        await_progress(s, loads)
        for node in rng.sample(s.everybody(), 6):
            s.install(node, program)
            await_progress(s, loads)
        backup.dfs = guest.program = program
        backup.add_point('1h', '-verify')
        await_progress(s, loads)
    c.equal('the releases of the nodes', s.releases(), {release_of(program)})
    c.equal('the NBD gateway', guest.gateway.dfs, program)
    c.equal('the feature version', s.feature_version(), FEATURE_VERSION_OF_OLD)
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


def there_and_back(c):
    rng = random.Random(seed)
    pace.economize()
    with make_network() as network, secured(OLD, network), SixNodes(OLD, network) as s, Mirror(OLD, s.masters) as backup:
        loads = new_clients(s, rng)
        backup.add_point()
        s.stage = 'the upgrade'
        change_release(c.named(s.stage), s, loads, backup, o.dfs, rng)
        if RELEASE == '0.5.0':
            s.must('balance', '-auto=on')
        read_on_new_mount(c, s, loads[-1], rng)
        s.stage = 'the downgrade'
        change_release(c.named(s.stage), s, loads, backup, OLD, rng)


o = arguments(__doc__)
checks, seed = Checks(), seed_of('upgrade of six nodes')
if not simulation.ACTIVE:
    isolate(checks)
try:
    OLD = released_program_with_mount(COMMIT)
except LookupError as why:
    checks.skip_all(why)
run_cases(checks, [there_and_back])
checks.done()
