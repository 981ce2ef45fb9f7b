#!/usr/bin/env python3
"""A mirror of a busy cluster.  Writers use blobs, S3, disks and a file system, while the cluster vacuums, moves and encodes volumes and
loses nodes, and while the mirror is killed and loses its power.  Every recovery point must restore to a state that existed, and that is
no older than the point says.  The same checks must catch each of four injected bugs.
scale: full
tier: slow
sim: yes"""
import collections
import contextlib
import os
import random
import re
import sys
import threading
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import dat, simulation
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.client import NoResponse, ask
from kit.erasure.cluster import CodedCluster
from kit.fs.faults import DrivenMount
from kit.fs.servers import FsGateway
from kit.backup.mirror import Mirror, RestoreFailed, files_of, time_text
from kit.nbd import BLOCK, Disks, Gateway
from kit.network import Simulated
from kit.pauses import BlobClient, LinkNemesis, check_links
from kit.s3.servers import S3Gateway
from kit.system import ROOT, run
from kit.vdisk.history import journal_command
from kit.wait import WaitTimeout, wait_for

o = arguments(__doc__)
BUILD = os.path.dirname(o.dfs) if os.path.dirname(o.dfs) != ROOT else os.path.join(ROOT, 'build', 'release')
MISTAKEN = os.path.join(BUILD, 'tests', 'nemesis', 'mistaken')
ROUNDS, FAULTS_PER_ROUND, KEEP = 4, 5, '90s'
KEYS, EXTENT_BYTES = 6, 80 * BLOCK
Step = collections.namedtuple('Step', 'began ended')


class Writer:
    """Takes numbered steps on a thread, each of which sets or deletes one key, and repeats a step until it is acknowledged.  The first
    KEYS steps create the keys.  A subclass has apply() and read()."""
    is_atomic, pause_s = True, 0.3  # a point has all keys as of one moment

    def __init__(self, rig, name):
        self.rig, self.name, self.steps, self.stop, self.thread = rig, name, [], threading.Event(), None
        self.states = [{}]  # after each number of steps

    def content(self, n):
        return f'{self.name} {n} '.encode().ljust(16) * (20 if n % 3 else 6000)

    def change(self, n):
        return n % KEYS, None if n >= KEYS and n % 7 == 0 else self.content(n)

    def step(self):
        def once():
            with contextlib.suppress(OSError, NoResponse):
                return self.apply(key, data)
        key, data = self.change(len(self.steps))
        self.states.append({k: v for k, v in {**self.states[-1], key: data}.items() if v is not None})
        began = time.time()
        wait_for(f'a write of {self.name}', once, 120)
        self.steps.append(Step(began, time.time()))

    def as_client(self, _number):
        self.step()
        return True

    def run(self):
        while not self.stop.wait(self.pause_s):
            self.step()

    def start(self):
        self.stop.clear()
        self.thread = threading.Thread(target=self.run, daemon=True)
        self.thread.start()

    def is_possible(self, found, since, until):
        states = self.states[sum(x.ended < since for x in self.steps):sum(x.began <= until for x in self.steps) + 1]
        if self.is_atomic:
            return found in states
        return all(any(found.get(k) == x.get(k) for x in states) for k in self.states[-1] | found | states[0])


class Blobs(Writer):
    is_atomic = False

    def __init__(self, rig, name, count=KEYS):
        super().__init__(rig, name)
        self.fids = rig.s.put_together([b'new'] * count, '001', f'collection={name}')
        self.volume = int(self.fids[0].split(',')[0])

    def apply(self, key, data):
        server = self.rig.rng.choice(self.rig.s.volume_nodes)
        status = ask(server.volume, '/' + self.fids[key], 'DELETE')[0] if data is None else server.write(self.fids[key], data)
        return status in ((202, 204) if data is None else (201, 204)) or data is None and status == 404 and self.is_gone(key)

    def is_gone(self, key):
        status, text = run([o.dfs, 'rm', f'-master={self.rig.s.masters}', self.fids[key]])
        return status == 0 or '404: no such file' in text  # an attempt that has failed may have deleted it

    def read(self, site):
        return {self.fids.index(fid): data for fid, data in files_of(site.s, self.fids).items()}


class ColdBlobs(Blobs):
    """They are only deleted, one after the other, so their volume can be encoded."""
    COUNT, pause_s = 150, 3

    def __init__(self, rig, name):
        super().__init__(rig, name, self.COUNT)
        for _ in range(self.COUNT - KEYS):
            self.step()

    def change(self, n):
        return (n, self.content(1)) if n < self.COUNT else (n % self.COUNT, None)

    def apply(self, key, data):
        return self.is_gone(key) if data is None else super().apply(key, data)


class Objects(Writer):
    def __init__(self, rig, name):
        super().__init__(rig, name)
        rig.site.s3.client().create_bucket(name)

    def apply(self, key, data):
        with self.rig.site.s3.client() as s3:
            return (s3.delete(self.name, str(key)) if data is None else s3.put(self.name, str(key), data)).status < 300

    def read(self, site):
        with site.s3.client() as s3:
            return {int(key): s3.get(self.name, key).body for key in s3.keys(self.name)}


class Blocks(Writer):
    """Each write is one record.  Those of a slow writer stay in the tail."""

    def __init__(self, rig, name, pause_s):
        super().__init__(rig, name)
        Disks(o.dfs, rig.s.masters).create(name, f'{KEYS * EXTENT_BYTES // 1024}k')
        self.disk, self.pause_s = rig.enter_context(rig.site.nbd.attach(name)), pause_s

    def change(self, n):
        return n % KEYS, f'{self.name} {n} '.encode().ljust(16) * (BLOCK // 16) * (1 if n % KEYS else 8)

    def apply(self, key, data):
        self.disk.write(key * EXTENT_BYTES, data)
        return True

    def read(self, site):
        with site.nbd.attach(self.name) as disk:
            return {key: disk.read(key * EXTENT_BYTES, BLOCK * (1 if key else 8)) for key in range(KEYS)}


class Files(Writer):
    def change(self, n):
        return n % KEYS, f'{n} '.encode().ljust(16) * (20 if n % 2 else 6000)

    def apply(self, key, data):
        with contextlib.closing(self.rig.site.mount.connect()) as calls, calls.opened(str(key), os.O_CREAT | os.O_WRONLY):
            calls.write(data)
        return True

    def read(self, site):
        found = {}
        with contextlib.closing(site.mount.connect()) as calls:
            for key in range(KEYS):
                with calls.opened(str(key), os.O_RDONLY):
                    found[key] = calls.read()
        return found


class ClusterGateways(contextlib.ExitStack):
    """The gateways of a cluster, and a mount."""

    def __init__(self, s):
        super().__init__()
        self.s = s

    def up(self, is_new):
        self.nbd = self.enter_context(Gateway(o.dfs, self.s.masters).start())
        self.s3 = self.enter_context(S3Gateway(o.dfs, self.s.masters, ['-partitions=2', '-undoDays=0'])).up()
        fs = self.enter_context(FsGateway(o.dfs, self.s.masters, ['-undoDays=0'])).up()
        self.mount = DrivenMount(self.s, fs.create('home') if is_new else 'home', None)
        self.callback(self.mount.abort)
        self.mount.up()
        return self


class Rig(contextlib.ExitStack):
    def up(self, seed, mistake, network=None):
        self.rng, self.counts, self.checked = random.Random(seed), collections.Counter(), set()
        options = ['-defaultReplication=001', '-minReplicas=1', '-repairDelay=5s']
        self.s = self.enter_context(CodedCluster(o.dfs, *((0, 0) if network else (1, 3)), options, ['-undoDays=0']))
        if network:
            network.connect(self.s.add(network.new_host()))
            for _ in range(3):
                network.connect(self.s.add_server(host=network.new_host()))
        self.site = self.enter_context(ClusterGateways(self.s.up())).up(True)
        self.writers = [Blobs(self, 'hot'), ColdBlobs(self, 'cold'), Objects(self, 'pail'), Objects(self, 'tub'), Blocks(self, 'busy', 0.1),
                        Blocks(self, 'slow', 4), Files(self, 'home')]
        for writer in self.writers * KEYS:
            writer.step()
        self.mirror = self.enter_context(Mirror(MISTAKEN if mistake else o.dfs, self.s.masters, env={'MISTAKE': mistake or 'none'}))
        self.mirror.path.mkdir()
        self.mirror_disk = simulation.disk_at(self.mirror.directory)
        self.start_mirror().next_point()
        return self

    def start_mirror(self):
        return self.mirror.start(f'-keep={KEEP}', '-every=5s')

    # ---- faults ----

    def vacuum(self):
        ask(self.s[0].master, '/vol/vacuum?garbageThreshold=0')

    def vacuum_unseen(self):
        """The mirror never sees the tombstones that this drops."""
        self.mirror.kill()
        time.sleep(ColdBlobs.pause_s + 1)
        self.vacuum()
        time.sleep(3)
        self.start_mirror()

    def drop_tombstone_unseen(self):
        """A vacuum keeps a tombstone until the replicas have agreed on it, so this repeats it.  The volume must not be coded yet."""
        def is_dropped():
            self.vacuum()
            time.sleep(3)
            return not any(key in dat.last_records(server.dats()[cold.volume]) for server in holders)
        self.mirror.kill()
        cold = self.writers[1]
        key = dat.key_of(cold.fids[(len(cold.steps) + 1) % cold.COUNT])
        holders = wait_for('the replicas', lambda: self.s.full(cold.volume))
        wait_for('a vacuum that drops the tombstone', is_dropped)
        self.start_mirror()

    def move(self):
        for volume_id in self.rng.sample(sorted(self.s.sets()), 3):
            holders = self.s.full(volume_id)
            if holders and (others := [v for v in self.s.volume_nodes if v not in holders]):
                status, _ = self.s.tool('volume', 'move', volume_id, holders[0].volume, others[0].volume)
                self.counts['(moves that were accepted)'] += status == 0

    def encode(self):
        self.s.set_code('2+1', collection='cold')
        self.s.tool('ec', 'encode', self.writers[1].volume)

    def restart(self, node, down_s):
        node.kill()
        time.sleep(down_s)
        node.start()

    def kill_server(self):
        self.restart(self.rng.choice(self.s.volume_nodes), self.rng.choice([0.5, 3, 8]))

    def kill_master(self):
        self.restart(self.s[0], 1)

    def kill_s3_gateway(self):
        self.restart(self.site.s3, self.rng.choice([0.5, 6]))

    def kill_mirror(self):
        """During a run, which takes some tenths of a second from its start."""
        self.mirror.kill()
        for _ in range(3):
            self.start_mirror()
            time.sleep(self.rng.uniform(0, 0.4))
            self.mirror.kill()
            self.counts['(power cuts that lost bytes)'] += self.rng.random() < 0.6 and self.mirror_disk.cut_power()
        self.start_mirror()

    FAULTS = [vacuum, vacuum_unseen, move, encode, kill_server, kill_server, kill_master, kill_s3_gateway, kill_mirror, kill_mirror]

    # ---- rounds ----

    def strike(self, faults):
        for writer in self.writers:
            writer.start()
        for fault in faults:
            self.counts[fault.__name__] += 1
            fault(self)
            time.sleep(self.rng.uniform(2, 6))
        self.mirror.next_point()
        for writer in self.writers:
            writer.stop.set()
            writer.thread.join()
        self.mirror.kill()

    def violation_in(self, at, written):
        with self.mirror.restored(at, o.dfs) as r, ClusterGateways(r) as site:
            status, text = journal_command(o.dfs, r.masters, 'check')
            if status != 0:
                return text
            since = at
            if 'is incomplete' in r.said:
                self.counts['(incomplete points)'] += 1
                since = next(x for x in range(at, 0, -1) if time_text(x) == re.search(r'as old as (.*UTC)', r.said)[1])
            site.up(False)
            return next((f'{w.name} never had this state' for w in self.writers if not w.is_possible(w.read(site), since, written)), None)

    def violation(self):
        """Checks the new points, and again the oldest, which compaction has rewritten."""
        points = list(zip(self.mirror.points(), self.mirror.point_files()))
        for at, path in points:
            if at in self.checked and at != points[0][0]:
                continue
            self.checked.add(at)
            self.counts['(points restored)'] += 1
            try:
                found = self.violation_in(at, time.time() if at == points[-1][0] else points[points.index((at, path)) + 1][0] + 1)
            except (RestoreFailed, WaitTimeout, OSError, NoResponse) as e:
                found = repr(e)
            if found:
                return f'the point of {time_text(at)}: {found}'
        return None

    def first_violation(self):
        faults = self.rng.sample(self.FAULTS, len(self.FAULTS)) + self.rng.sample(self.FAULTS, len(self.FAULTS))
        faults.remove(Rig.vacuum_unseen)
        faults.insert(0, Rig.drop_tombstone_unseen)
        for n in range(ROUNDS):
            self.strike(faults[n * FAULTS_PER_ROUND:][:FAULTS_PER_ROUND])
            if found := self.violation():
                return found
            self.start_mirror()
        return None


def every_point_has_a_state_that_existed(c):
    with Rig() as rig:
        found = rig.up(seed_of('mirror'), None).first_violation()
        c.ok('no point is wrong', found is None, f'{found}\n{rig.mirror.log_text()[-3000:]}')
        c.equal('no run reports a loss', re.findall('.*(?:has lost data|missing, for example).*', rig.mirror.log_text()), [])
        c.ok('points have expired', min(rig.checked) < rig.mirror.points()[0])
        c.ok('a volume was encoded', any(os.listdir(path) for v in rig.s.volume_nodes if os.path.isdir(path := f'{v.data}/dfs.shards')))
        print('# ' + ', '.join(f'{n} {what}' for what, n in sorted(rig.counts.items())))


def the_writers_and_the_mirror_recover(c):
    with Simulated() as network, Rig() as rig:
        rig.up(seed := seed_of('mirror'), None, network)
        clients = {'blobs': BlobClient(rig.s), **{w.name: w.as_client for w in rig.writers}}
        check_links(c, LinkNemesis(rig.s, network, seed, clients))
        rig.mirror.next_point()
        rig.mirror.kill()
        c.equal('what is wrong with the next point', rig.violation_in(rig.mirror.points()[-1], time.time()), None)


def a_bug_is_caught(c, mistake):
    with Rig() as rig:
        c.ok('a point is wrong', found := rig.up(seed_of('mirror'), mistake).first_violation())
        print(f'# {mistake}: {" ".join(str(found).split())[:200]}')


checks = Checks()
if not simulation.ACTIVE:
    checks.skip_all('it needs the simulation')
run_cases(checks, [every_point_has_a_state_that_existed,
                   *((a_bug_is_caught, x) for x in ('copy_before_pin', 'reuse_any_pin', 'no_tombstones', 'compact_to_newest')),
                   the_writers_and_the_mirror_recover])
checks.done()
