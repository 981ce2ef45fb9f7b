#!/usr/bin/env python3
"""Draws clusters whose servers and tenants differ in disk types and replications, and asks `dfs ok-to-stop` for each server.
After a yes it stops that server, and every tenant must write.  After a no because of writes, some new volume must indeed fail.
CLUSTERS=N draws more of them.
sim: yes"""
import contextlib
import dataclasses
import itertools
import json
import os
import random
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import pace
from kit.checks import Checks, arguments, seed_of
from kit.client import ask, json_of
from kit.fs.faults import DrivenMount
from kit.fs.servers import FsGateway
from kit.nbd import Disks, Gateway
from kit.placement import MixedDisks
from kit.s3.servers import S3Gateway
from kit.wait import eventually

# Each write fills a volume, so that the next one needs a new volume.
CONTENT = bytes(range(256)) * 4400
WRITE_S = 30
BASES = {'bucket': 's3', 'subvolume': 'fs', 'disk': 'dfs-data'}
PROBES = itertools.count()


@dataclasses.dataclass
class Tenant:
    name: str
    kind: str  # one of BASES; 'policy' for blobs with a policy; 'request' for blobs whose assigns name the settings
    disk: str  # or '' for any
    replication: str

    @property
    def query(self):
        return f'replication={self.replication}&disk={self.disk}'


class DrawnCluster(MixedDisks):
    """One master, three to five volume servers, and a gateway of each kind."""

    def __init__(self, rng):
        has_racks = rng.random() < 0.4
        self.rng, self.replications = rng, ('010', '020') if has_racks else ('001', '002')
        self.default, self.min_replicas = rng.choice(self.replications), rng.choice(['all', 'majority'])
        options = [f'-defaultReplication={self.default}', f'-minReplicas={self.min_replicas}', '-volumeSizeLimitMB=1']
        super().__init__(o.dfs, servers=0, master_options=options, server_options=['-max=300'])
        count = rng.randint(3, 5)
        with_ssds = rng.sample(range(count), rng.randint(2, 3))
        for i in range(count):
            self.types = rng.choice([('hdd', 'ssd'), ('hdd', 'ssd'), ('ssd',)]) if i in with_ssds else ('hdd',)
            self.add_server('abcd'[i % 4] if has_racks else 'a')
        self.tenants, self.writes = [], itertools.count()

    def __str__(self):
        servers = [f'{v.rack}:{"+".join(v.disks.values())}' for v in self.volume_nodes]
        return f'{servers}, default {self.default}, {self.min_replicas}'

    def open_gateways(self, stack):
        self.disks = Disks(o.dfs, self.masters)
        self.nbd = stack.enter_context(Gateway(o.dfs, self.masters, ['-loops=1']).start())
        self.s3 = stack.enter_context(S3Gateway(o.dfs, self.masters, ['-partitions=1']).up())
        self.fs = stack.enter_context(FsGateway(o.dfs, self.masters).up())
        self.fs.create('team')
        mount = DrivenMount(self, 'team', None)
        stack.callback(mount.abort)
        mount.up()
        self.calls = mount.connect()
        self.calls.connection.settimeout(WRITE_S)

    def accepts_policy(self, collection, t):
        options = [f'-replication={t.replication}', *[f'-disk={t.disk}'] * bool(t.disk)]
        return self.tool('collection', 'set', collection, '-wait=false', *options)[0] == 0

    def can_place(self, t):
        """Whether a new collection with the tenant's settings gets a volume."""
        return ask(self[0].master, f'/dir/assign?collection=probe{next(PROBES)}&{t.query}')[0] == 200

    def draw_tenant(self, kind):
        """Draws until the cluster can store the tenant."""
        for _ in range(50):
            t = Tenant(f'tenant{len(self.tenants)}', kind, self.rng.choice(['', 'hdd', 'ssd', 'ssd']), self.rng.choice(self.replications))
            collection = f'{BASES[kind]}@{t.name}' if kind in BASES else t.name
            if self.can_place(t) if kind == 'request' else self.accepts_policy(collection, t):
                break
        else:
            raise AssertionError(f'{self} can store no {kind}')
        if kind == 'bucket':
            self.s3.must('s3', 'bucket', t.name, f'-collection={collection}')
        elif kind == 'subvolume':
            self.fs.create(f'team/{t.name}', f'-collection={collection}')
        elif kind == 'disk':
            self.disks.must('create', t.name, '-size=64m', f'-collection={collection}')
        self.tenants.append(t)
        if kind == 'request' or self.rng.random() < 0.7:  # the others write for the first time during a stop
            self.wait(f'the first write of {t}', lambda: self.write(t))

    def write(self, t):
        """Whether the write succeeds.  A disk or a mount waits instead of failing, until its client raises an exception."""
        number = next(self.writes)
        if t.kind == 'bucket':
            with self.s3.client() as s3:
                return s3.put(t.name, str(number), CONTENT).status == 200
        if t.kind == 'subvolume':
            for part in range(4):
                self.calls.write_file(f'{t.name}/{number}.{part}', CONTENT[part::4])
            return True
        if t.kind == 'disk':
            guest = self.nbd.connect(t.name)
            guest.write(0, CONTENT)
            guest.disconnect()
            return True
        assigned = json_of(ask(self[0].master, f'/dir/assign?collection={t.name}&{t.query * (t.kind == "request")}')[2])
        return 'fid' in assigned and self.at(assigned['url']).write(assigned['fid'], CONTENT) == 201

    def obstacles(self, server):
        """The answer once it no longer depends on the previous restart."""
        def answer():
            said = self.tool('ok-to-stop', '-json', server.volume)[1]
            doc = json.loads(said[said.index('{'):]) if '"OkToStop"' in said else {'Obstacles': ['unknown']}
            return 'unknown' not in doc['Obstacles'] and [doc['Obstacles']]
        self.converge()
        return self.wait('an answer', answer)[0]


def stop_each_server(c, s):
    """Returns the number of stops that were permitted."""
    permitted = 0
    for number, server in enumerate(s.volume_nodes):
        obstacles = s.obstacles(server)
        if obstacles not in ([], ['writes']):
            continue
        server.end()
        if obstacles:
            users = [Tenant('', 'request', '', s.default), *s.tenants]
            c.ok(f'server {number} is needed', not all(s.can_place(t) for t in users), s.tenants)
        else:
            permitted += 1
            c.equal(f'tenants that cannot write without server {number}',
                    [t for t in s.tenants if not eventually(lambda t=t: s.write(t), WRITE_S)], [])
        server.start()
    return permitted


def check_clusters(c):
    """Goes on until some stops were permitted, so that a command that always says no fails."""
    rng, permitted = random.Random(seed_of('clusters')), 0
    wanted = int(os.environ.get('CLUSTERS', '2'))
    for number in range(wanted + 20):
        if number >= wanted and permitted >= 2:
            break
        with DrawnCluster(rng) as s, contextlib.ExitStack() as stack:
            print(f'cluster {number}: {s}', flush=True)
            s.up().requires(s.min_replicas).converge().open_gateways(stack)
            for kind in rng.sample([*BASES, 'policy', 'request'], rng.randint(2, 4)):
                s.draw_tenant(kind)
            print(s.tenants, flush=True)
            permitted += stop_each_server(c, s)
    c.ok('some stops were permitted', permitted >= 2)


o = arguments(__doc__)
checks = Checks()
pace.economize()
check_clusters(checks)
checks.done()
