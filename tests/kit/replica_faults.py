"""The faults for replication: three masters and five volume servers under load meet them one or two at a time.  Afterwards the checker
reads every response and every disk."""
import collections
import concurrent.futures
import contextlib
import functools
import itertools
import pathlib
import re
import shutil
import subprocess
import time

from kit import checker, dat, pace, simulation
from kit.audit import audit, judge
from kit.client import ask
from kit.cluster import ReplicaCluster
from kit.grpc_client import VOLUME, Code, Peer, RpcError, message
from kit.machines import make_machines
from kit.nemesis import Nemesis, fault, say
from kit.network import sh
from kit.pace import RUSH_S, paced
from kit.pauses import BlobClient, check_pauses
from kit.put_groups import Bursts
from kit.system import run
from kit.wait import PATIENCE_S, eventually
from kit.workload import NO_ID, Caller, Mix, StatusCheck, Workers, version_in, watch_machine

REPAIR_DELAY_S = 4
MASTER_OPTIONS = ['-volumeSizeLimitMB=1', '-vacuumIntervalSeconds=10', '-garbageThreshold=0.3', f'-repairDelay={REPAIR_DELAY_S}s']
SERVER_OPTIONS = ['-max=100', '-scrubDays=0.0001', '-asideHours=0.001']
DEFAULT_RESERVE = '-minFreeSpace=auto'  # ReplicaCluster sets 0, with which the ballast would hide a full disk from the puts
PLACEMENTS = ('000', '001', '010', '002')
# Five servers cannot leave room to move every placement: each layout does for some.
LAYOUTS = ((('r1', 'r1', 'r1', 'r2', 'dc2/r1'), PLACEMENTS), (('r1', 'r1', 'r1', 'r1', 'r2'), PLACEMENTS),
           (('r1', 'r1', 'r1', 'r2', 'r2'), PLACEMENTS), (('r1', 'r1', 'r1', 'r2', 'dc2/r1'), (*PLACEMENTS, '100')))
CLIENTS, PAUSE_S, TIMEOUT_S = paced(24, 8), paced(0.4, 5), 3
REST_S = checker.GRACE_S + 2
STATUS_PAUSE_S = paced(0.7, 5)
PROBED_VOLUMES, DIRECT_VACUUMS = 8, 0.3  # for each server that a fault has hit; the share of rounds
WRONG_DIGEST = re.compile(r'^.*digest did not match the files.*', re.M)
# A long fault lasts so much longer than `dfs status` may take to notice it.  That exceeds the longest pause between two statuses.
OBSERVED_S = max(4, 2 * STATUS_PAUSE_S + 2)


def stop(node):
    if (status := node.end()) != 0:
        raise RuntimeError(f'{node} ended with {status}: {node.log_text()[-6000:]}')


def bearable_losses(node):
    """All files of the node except those of unreplicated volumes."""
    single = {path.stem for path in node.made_dats().values() if dat.replication(path) == '000'}
    return [path for path in pathlib.Path(node.data).rglob('*') if path.is_file() and path.stem not in single]


def replace_files(node, files):
    for path in bearable_losses(node):
        path.unlink()
    for path, data in files.items():
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(data)
    sh('sync', '--file-system', node.data)


def vacuum_directly(node, volume_id):
    """As SeaweedFS's tools do, whatever the state of the other replicas.  The server may reject it."""
    with Peer(f'{node.host}:{node.grpc}') as peer, contextlib.suppress(RpcError):
        list(peer.begin(VOLUME + 'VacuumVolumeCompact', request := message({1: volume_id})))
        if peer.code(VOLUME + 'VacuumVolumeCommit', request) != Code.OK:
            peer.unary(VOLUME + 'VacuumVolumeCleanup', request)


def is_corrupt(volume_id, record):
    fid = record.data.split(b' ')[0].decode(errors='replace')
    return not fid.startswith((f'{volume_id},', NO_ID)) or version_in(fid, record.data) == checker.GARBAGE


class ReplicaNemesis(Nemesis):
    """A fault that destroys or moves a replica claims 'replicas'.  It begins in a converged cluster, so it never destroys more than the
    placement tolerates."""

    def __init__(self, machines, caller, workers, monitor, seed):
        super().__init__(caller.s, machines.network, seed)
        self.m, self.caller, self.s, self.workers, self.monitor = machines, caller, caller.s, workers, monitor
        self.backups, self.afterwards = {}, []
        self.bursts = None  # or the Bursts that meet each fault

    def any_server(self):
        return self.pick(self.s.volume_nodes)

    def ours(self):
        """SeaweedFS does not flush, and takes no preloaded library."""
        return [v for v in self.s.volume_nodes if v.dfs == self.s.dfs]

    def any_master(self):
        return self.pick(self.s.nodes + [self.leader] * 3)

    def any_disk(self):
        """(a server, one of its data directories)."""
        node = self.pick(self.ours())
        return node, self.rng.choice(node.directories())

    def command(self, words, *more):
        status, text = run([self.s.dfs, *words.split(), '-master=' + self.s.masters, *more])
        say(f"dfs {words} {' '.join(more)}: {status} {text.strip()[-200:]!r}")
        return status == 0

    def driven(self, test):
        """Returns a test for a wait that needs requests.  It keeps the clients of the simulation busy."""
        return paced(test, lambda: test() or self.workers.rush(RUSH_S))

    def await_first_files(self, mix):
        self.s.wait('the first files', self.driven(lambda: len(mix.changed) > 40))

    def outlast_detection(self):
        """Waits until `dfs status` has been observed for a while without a recent fault as its excuse."""
        began = time.monotonic()
        while (left := began + checker.DETECTION_S * self.caller.history.stretch + OBSERVED_S - time.monotonic()) > 0:
            time.sleep(left)

    # ---- processes ----

    @fault()
    def kill_server(self):
        node = self.any_server().kill()
        yield
        node.start()

    @fault()
    def kill_server_for_long(self):
        """The server stays offline until its replicas are rebuilt elsewhere."""
        node, back = self.any_server().kill(), time.monotonic() + REPAIR_DELAY_S + self.rng.uniform(3, 5)
        yield
        time.sleep(max(0, back - time.monotonic()))
        node.start()

    @fault()
    def kill_server_as_it_catches_up(self):
        node = self.any_server().kill()
        yield
        for _ in range(3):
            self.caller.onset()
            node.restart()
            time.sleep(self.rng.uniform(0, 0.6))

    @fault('replicas', 'all')
    def lose_second_server(self):
        """One server of a volume with three replicas is killed, and the other two take writes without it.  Then one of those loses its power,
        and half of the time its replicas too.  The first returns before the second, so it catches up from the third alone."""
        volume_id = self.rng.choice(sorted(x['Id'] for x in self.s.sets().values() if x['Replication'] == '002'))
        first, second = self.struck[:] = self.rng.sample([v for v in self.s.full(volume_id) if v in self.ours()], 2)
        h, began = self.caller.history, time.monotonic()
        first.kill()
        if self.caller.min_replicas != 'all':
            eventually(self.driven(lambda: any(r.began > began for r in checker.degraded_writes(h))), checker.GRACE_S * h.stretch)
        time.sleep(self.rng.uniform(0, 1))
        self.caller.onset()
        with self.caller.disks.disturbed(second):
            self.m.cut_power([second])
            if self.rng.random() < 0.5:
                self.destroy_third_replicas(second)
        yield
        first.start()
        time.sleep(self.rng.uniform(0, 3))
        second.start()

    def destroy_third_replicas(self, node):
        """Removes the stopped server's replicas of the volumes with three replicas, where a running server has one that is in sync."""
        running = {v.volume for v in self.s.servers()}
        for x in self.s.sets().values():
            if x['Replication'] == '002' and running & set(x['Full']) and x['Id'] in node.dats():
                self.counts['(replicas destroyed with another server down)'] += 1
                for path in list(pathlib.Path(node.data).glob(node.dats()[x['Id']].stem + '.*')):
                    path.unlink()
        sh('sync', '--file-system', node.data)

    @fault()
    def kill_master(self):
        node = self.any_master().kill()
        yield
        node.start()

    @fault()
    def freeze_server(self):
        node = self.any_server().freeze()
        yield
        node.thaw()

    @fault()
    def freeze_master(self):
        node = self.any_master().freeze()
        yield
        node.thaw()

    @fault()
    def stop_and_start(self):
        """As for an upgrade."""
        nodes = self.pick(self.ours()), self.any_master()
        for node in nodes:
            stop(node)
        yield
        for node in nodes:
            node.start()

    @fault('replicas', 'all')
    def stop_all_and_one_stays_away(self):
        """The clients pause, and all processes are stopped cleanly, one after the other.  The last volume server and one master stay
        away.  No replica has missed a write, so every volume that has several must be readable without them."""
        order = self.rng.sample(self.s.everybody(), len(self.s.everybody()))
        self.struck += [[n for n in order if n in self.s.volume_nodes][-1], self.rng.choice(self.s.nodes)]
        with self.workers.suspended(), self.monitor.suspended():
            replicated = {x['Id'] for x in self.s.converge().sets().values() if x['Replication'] != '000'}
            written = {dat.volume_of(r.fid): r.fid for r in self.caller.history.requests if r.kind == 'write' and r.outcome == checker.DONE}
            for node in order:
                self.caller.onset()
                stop(node)
                time.sleep(self.rng.uniform(0, 1.5))
            for node in order:
                if node not in self.struck:
                    node.start()
            for fid in (written[volume_id] for volume_id in replicated & set(written)):
                self.s.wait(f'a current read of {fid} without {self.struck}', functools.partial(self.is_readable, fid))
        yield
        self.s.start()

    def is_readable(self, fid):
        servers = self.caller.lookup(self.rng.choice(self.s.awake()), fid)
        return any(self.caller.read(server, fid).outcome == checker.DONE for server in servers)

    def without_power(self, nodes):
        with self.caller.disks.disturbed(*nodes):
            self.counts['(disks that lost unflushed bytes)'] += self.m.cut_power(nodes)
        yield
        for node in self.rng.sample(nodes, len(nodes)):
            node.start()
            time.sleep(self.rng.uniform(0, 0.3))

    @fault()
    def cut_power(self):
        yield from self.without_power([self.pick(self.ours())])

    @fault('all')
    def cut_all_power(self):
        yield from self.without_power(self.s.nodes + self.ours())

    @fault()
    def move_clock(self):
        nodes = self.pick(self.ours()), self.any_master()
        for node in nodes:
            self.m.set_clock(node, ahead_s := self.rng.choice([-3600, -20, 20, 3600]))
            say(f'the clock of {node} is {ahead_s} s ahead')
        yield
        self.caller.onset()
        for node in nodes:
            self.m.set_clock(node, 0)

    # ---- links; all are healed when both faults are over ----

    @fault()
    def cut_off_server(self):
        self.partition(self.any_server(), self.s.everybody(), 2)

    @fault()
    def cut_off_master(self):
        self.partition(self.any_master(), self.rng.choice([self.s.nodes, self.s.volume_nodes, self.s.everybody()]), 2)

    @fault()
    def cut_from_masters(self):
        self.partition(self.any_server(), self.s.nodes, 2)

    @fault(simulated=True)
    def cut_from_masters_for_long(self):
        """The server keeps running while its replicas are rebuilt elsewhere."""
        self.cut_from_masters()
        time.sleep(3 * REPAIR_DELAY_S)

    @fault()
    def cut_from_masters_one_way(self):
        self.partition(self.any_server(), self.s.nodes, 1)

    @fault()
    def cut_between_servers(self):
        self.partition(self.any_server(), self.rng.sample(self.s.volume_nodes, 3), 2)

    @fault()
    def cut_between_servers_one_way(self):
        self.partition(self.any_server(), self.rng.sample(self.s.volume_nodes, 3), 1)

    @fault(simulated=True)
    def slow_link(self):
        self.slow_down(self.pick(self.s.everybody()), self.rng.choice([self.s.nodes, self.s.volume_nodes, self.s.everybody()]))

    # ---- disks ----

    @fault()
    def fill_disk(self):
        """The fault lasts until the server rejects writes, unless an operator has taken that disk out of service."""
        def fill():
            with self.m.lock:
                self.network.fill(node)

        def is_noticed():
            fill()  # the server frees its trash first
            return (low := node.low_directories()) and low.get(node.mdir, True)
        node = self.pick(self.ours())
        fill()
        yield
        if self.network.has_small_disks:  # the preloaded library fails writes, but does not change the free space
            self.s.wait(f'{node} to be low on space', is_noticed)
        self.afterwards.append(functools.partial(self.await_space, node))

    def await_space(self, node):
        """After a full disk, the server must accept writes, catch up, and return the space of deleted files."""
        def volumes():
            return {v['Id']: v for v in node.status().get('Volumes') or []}

        def has_space():
            disks = self.s.ask_leader(f'/disk/ls?node={node.volume}').get('Disks')
            return node.has_space() and disks and all(d['State'] != 'full' for d in disks)

        def is_written():
            return any(r.kind == 'write' and r.outcome == checker.DONE and r.began > began for r in self.caller.history.requests[-500:])

        def is_vacuumed():
            ask(self.s.leader().master, f'/vol/vacuum?garbageThreshold=0&volumeId={self.rng.choice(sorted(garbage))}', timeout=1)
            time.sleep(0.3)
            now = volumes()
            return any(now.get(i, {}).get('CompactRevision') != revision for i, revision in garbage.items())
        began = time.monotonic()
        self.s.wait(f'space on {node}', has_space)
        self.s.wait('an acknowledged write', self.driven(is_written))
        self.s.wait(f'{node} to catch up', lambda: not any(node.volume in x['Filling'] for x in self.s.sets().values()))
        complete = {x['Id'] for x in self.s.sets().values() if node.volume in x['Full'] and not x['Awaited']}
        complete &= {v['Id'] for v in self.s.ask_leader('/vol/ls?limit=1000').get('Volumes') or [] if 'Code' not in v}
        garbage = {i: v['CompactRevision'] for i, v in volumes().items() if i in complete and v['DeletedByteCount'] and not v['ReadOnly']}
        if garbage:
            self.s.wait(f'a vacuum on {node}', is_vacuumed, explain=lambda: garbage)
            self.counts['(full disks whose garbage was freed)'] += 1

    @fault()
    def slow_disk(self):
        node, disk = self.any_disk()
        with self.m.flushes(node, 'slow', disk):
            yield

    @fault('replicas')
    def fail_flushes(self):
        """A volume whose flush has failed takes writes again after a restart."""
        node, disk = self.any_disk()
        with self.m.flushes(node, 'failing', disk):
            yield
        self.caller.onset()
        node.restart()

    def with_failed_disk(self, _disk):
        """The fault lasts long enough for the status to be judged, and for the replicas to be rebuilt elsewhere."""
        began = time.monotonic()
        self.outlast_detection()
        yield
        self.caller.history.failed_disks.append((began, time.monotonic()))

    @fault('replicas')
    def hang_disk(self):
        """The disk recovers, and its server is not restarted."""
        node, disk = self.any_disk()
        with self.m.flushes(node, 'hanging', disk):
            yield from self.with_failed_disk(disk)

    @fault('replicas')
    def kill_disk(self):
        node, disk = self.any_disk()
        with self.caller.disks.disturbed(node), self.m.dead_disk(node, disk):
            yield from self.with_failed_disk(disk)
            self.caller.onset()
        node.start()

    @fault('replicas')
    def empty_disk(self):
        node = self.pick(self.ours()).kill()
        with self.caller.disks.disturbed(node):
            replace_files(node, {})
        self.backups[node] = {}
        yield
        node.start()

    def back_up(self):
        for node in self.ours():
            self.backups[node] = {path: path.read_bytes() for path in bearable_losses(node.freeze()) if path.name != 'dfs.ballast'}
            node.thaw()

    @fault('replicas', 'all')
    def restore_backup(self):
        """Half of the time it is back before its OUT."""
        node = self.pick(self.ours()).kill()
        with self.caller.disks.disturbed(node):
            replace_files(node, self.backups[node])
        if self.rng.random() < 0.5:
            node.start()
        yield
        self.s.start()
        self.afterwards += [self.back_up, self.s.converge]

    @fault('replicas')
    def flip_bits(self):
        def replicated(node):
            return {volume_id: path for volume_id, path in node.made_dats().items() if dat.replication(path) != '000'}

        def repaired():
            time.sleep(0.5)
            with contextlib.suppress(FileNotFoundError):
                return not any(is_corrupt(volume_id, r) for volume_id, path in replicated(node).items() for r in dat.content(path).values())

        def has_any(node):
            with contextlib.suppress(FileNotFoundError):
                return replicated(node)
        node = self.pick(filter(has_any, self.ours())).freeze()  # so that no vacuum moves the records
        acknowledged = {r.version for r in self.caller.history.requests[:] if r.kind == 'write' and r.outcome == checker.DONE}
        live = [(path, r) for path in replicated(node).values() for r in dat.last_records(path).values()
                if not r.deletes and int(r.data.split(b' ')[1]) in acknowledged]
        for path, record in self.rng.sample(live, min(5, len(live))):
            dat.flip_bit(path, record)
            self.counts['(bits flipped)'] += 1
        node.thaw()
        yield
        self.afterwards.append(lambda: self.s.wait(f'the repair of the records of {node}', repaired))

    # ---- an operator's work ----

    @fault(harms=False)
    def vacuum(self):
        with Workers(lambda rng: ask(rng.choice(self.s.nodes).master, '/vol/vacuum?garbageThreshold=0', timeout=1), 1, paced(0.3, 1), 0):
            yield

    @fault('replicas', harms=False)
    def balance(self):
        self.command('balance', '-apply')
        yield

    @fault('replicas', harms=False)
    def drain(self):
        """Drains the first server whose replicas fit elsewhere.  The other fault may hit that server too."""
        for v in self.s.volume_nodes:
            if not v.dats():
                ask(self.leader.master, f'/vol/grow?count=1&replication=000&dataNode={v.volume}')
        servers = self.rng.sample(self.s.volume_nodes, len(self.s.volume_nodes))
        node = next((v for v in servers if self.command('volume drain', '-wait=false', v.volume)), None)
        yield
        if node:
            self.afterwards.append(lambda: self.end_drain(node))

    def end_drain(self, node):
        self.s.wait(f'the end of the drain of {node}', lambda: not any(node.volume in x['Full'] for x in self.s.sets().values()))
        self.s.wait('leave to use it again', lambda: self.command('volume drain', '-cancel', node.volume))
        self.counts['(servers drained)'] += 1

    def upgrade(self):
        """Upgrades one process at a time, in random order."""
        old = [n for n in self.s.everybody() if n.dfs != self.s.dfs]
        for node in self.plan.sample(old, len(old)):
            time.sleep(self.plan.uniform(1, 3))
            say(f'upgrade {node}')
            with self.caller.fault():
                stop(node)
                node.dfs = self.s.dfs
                node.start()
                self.s.settled()
        self.s.up().converge()
        self.counts['upgrade'] += 1

    # ---- rounds ----

    def prepare(self, faults):
        if any('replicas' in f.claims for f in faults):
            self.s.converge()
            if pace.is_search:  # a later backfill would hide the difference
                with self.workers.suspended(), self.monitor.suspended():
                    self.s.wait('equal digests on all replicas', lambda: not self.differing_digests(), explain=self.differing_digests)

    def steady_clients(self):
        return {f'blobs with {x}': BlobClient(self.s, f'replication={x}&collection=steady') for x in ('001', '002')}

    def differing_digests(self):
        return checker.several((volume_id, x['Digest']) for v in self.s.servers() for volume_id, x in v.sets().items()
                               if x.get('Role') == 'full' and x.get('Digest'))

    @contextlib.contextmanager
    def round(self, faults):
        with self.caller.fault() if any(f.harms for f in faults) else contextlib.nullcontext():
            yield
            self.workers.rush(RUSH_S)
            say('over')
            if len(self.ours()) < len(self.s.volume_nodes):
                self.s.settled()  # SeaweedFS is slow to start, and to find a new leader
                self.command('cluster repair', '-now')  # otherwise a volume stays over-replicated for minutes
        self.s.settled()
        if self.bursts:
            self.bursts.finish()
        while self.afterwards:
            self.afterwards.pop()()
        time.sleep(self.plan.uniform(0, 1.5))
        if self.repeating and self.plan.random() < 0.2:
            time.sleep(REST_S)  # so long that requests must succeed again

    def inject(self, f, lasting):
        taken = len(self.struck)
        self.workers.rush(2 * RUSH_S)  # so that the fault meets requests in flight
        time.sleep(RUSH_S / 2)
        if self.bursts:
            self.bursts.begin(self.rng)
        time.sleep(RUSH_S / 2)
        if f.harms:
            self.caller.onset()
        super().inject(f, lasting)
        say(f'{f.__name__} {self.struck[taken:]}; the leader was {self.leader}')
        time.sleep(self.plan.uniform(0, 0.5))

    def hold(self):
        """Some repeated faults last so long that `dfs status` must notice them, unless SeaweedFS takes part."""
        time.sleep(self.plan.choice([0.5, 2.5, 4, 4.5]))  # before, around and after the moment when a replica leaves its set
        if self.repeating and self.plan.random() < 0.25 and self.ours() == self.s.volume_nodes:
            self.outlast_detection()

    def probe(self):
        """The clients are slow by now, and lookups keep them from the servers that were hit.  So a file in each volume of such a
        server is changed, through that server if it runs, and is read from every server.  Sometimes the others then vacuum those volumes."""
        def change_and_read(fid, how, server):
            how(server, fid, False)
            list(pool.map(lambda v: self.caller.read(v, fid), running))
        running, probes = self.s.servers(), {}
        newest = {dat.volume_of(r.fid): r.fid for r in self.caller.history.requests[:] if r.kind == 'write' and r.outcome == checker.DONE}
        for node in (v for v in self.struck if v in self.s.volume_nodes and running):
            with contextlib.suppress(OSError):  # its disk is dead
                for volume_id in sorted(set(node.dats()) & set(newest))[-PROBED_VOLUMES:]:
                    server = node if node in running else self.rng.choice(running)
                    probes[newest[volume_id]] = self.rng.choice([self.caller.put, self.caller.delete]), server
        with concurrent.futures.ThreadPoolExecutor(1 + len(probes) * (1 + len(running))) as pool:
            list(pool.map(lambda fid: change_and_read(fid, *probes[fid]), probes))
        if self.rng.random() < DIRECT_VACUUMS:
            for node, volume_id in itertools.product(running, sorted(set(map(dat.volume_of, probes)))):
                if node not in self.struck:
                    vacuum_directly(node, volume_id)


def settled_beside_seaweedfs(s, weed, replicas):
    """With SeaweedFS in a replica set, an inconsistency stays when nothing shows which version is correct.  A replaced replica with files
    that may have been deleted since stays too, until an operator follows the advice of the status."""
    for volume_id, url in re.findall(r'Volume (\d+) keeps its replica on (\S+): it has more files', ' '.join(replicas.get('Story', []))):
        say(f'the copy of volume {volume_id} on {s.at(url)} is removed by hand')
        subprocess.run([weed, 'shell', '-master=' + s.masters], capture_output=True, text=True, cwd=s[0].directory, timeout=PATIENCE_S,
                       input=f'lock\nvolume.delete -volumeId {volume_id} -node {s.at(url).full}\nunlock\n', check=False)
    return replicas.get('Settled') or (replicas.get('Differing') and not any(
        replicas[x] for x in ('Lacking', 'Unavailable', 'Filling', 'Surplus', 'Misplaced', 'Unchecked', 'Moving', 'CorruptRecords')))


def keep_evidence(s, history, directory):
    """The logs, the disks and all requests."""
    for node in s.everybody():
        for i, disk in enumerate(node.directories()):
            with contextlib.suppress(shutil.Error):  # files come and go
                shutil.copytree(disk, directory / f'{node}-{i}', ignore=shutil.ignore_patterns('filler', '*ballast'), dirs_exist_ok=True)
        (directory / f'{node}.log').write_text(node.log_text())
    (directory / 'requests').write_text(''.join(f'{r}\n' for r in sorted(history.requests, key=lambda r: r.began)))


def run_replica_nemesis(c, dfs, network, seed, seconds=0, faults=None, layout=0, stretches=True, evidence=None, *, min_replicas='majority',
                        weed=None, release=None, mixed=False):
    """weed: a program to run as one of the servers.  release: a program that all nodes begin with, and from which they are upgraded
    before the faults.  With `mixed`, only one volume server runs it, and is upgraded after the faults.  Returns the counts of events."""
    places, placements = LAYOUTS[layout]
    faults, upgraded = ReplicaNemesis.faults() if faults is None else faults, release and not mixed
    options = [*MASTER_OPTIONS, f'-minReplicas={min_replicas}']
    with make_machines(network) as machines, ReplicaCluster(dfs, 0, 0, options, SERVER_OPTIONS) as s, contextlib.ExitStack() as at_the_end:
        machines.populate(s, 3, places)
        say(', '.join(f'{n} is {n.host}' for n in s.everybody()))
        if len(machines.images) < len(s.everybody()):
            say('without root and loop devices a power cut is only a kill')
        for node in s.volume_nodes[::2]:
            node.options = [*node.options, '-writeCache=off']
        for node in s.volume_nodes[1:4]:  # so that writes change their loops
            node.options = [*node.options, '-loops=2']
        for node in s.volume_nodes:  # about DEFAULT_RESERVE
            node.options = [*node.options, '-minFreeSpace=10']
        if weed:
            s.volume_nodes[2].become_weed(weed).env = None
            s.is_settled = functools.partial(settled_beside_seaweedfs, s, weed)
            for node in s.nodes:
                node.options += ['-pulseSeconds=5',
                                 '-repairDelay=70s']  # as it sends heartbeats; one of its replicas that was replaced needs an operator
        for node in s.everybody() if upgraded else ():
            node.dfs = release
        if mixed:
            s.volume_nodes[2].dfs = release
        caller = Caller(s, TIMEOUT_S, min_replicas)
        workers = Workers(mix := Mix(caller, placements), CLIENTS, PAUSE_S, seed)
        monitor = Workers(StatusCheck(caller, placements), 1, STATUS_PAUSE_S, f'status {seed}')
        nemesis, h = ReplicaNemesis(machines, caller, workers, monitor, seed), caller.history
        nemesis.bursts = Bursts(caller)
        if evidence:
            at_the_end.callback(keep_evidence, s, h, evidence)
        with caller.fault():  # a start is the end of one
            s.up()
        s.requires(min_replicas)
        with watch_machine(h, stretches):
            try:
                with workers, monitor:
                    nemesis.await_first_files(mix)
                    if upgraded:
                        nemesis.upgrade()
                    nemesis.back_up()
                    nemesis.run(faults, seconds)
                    if mixed:
                        nemesis.upgrade()
                        nemesis.strike([ReplicaNemesis.lose_second_server])
                    nemesis.outlast_detection()
            except RuntimeError as e:  # what the checker says may tell why
                c.ok('the store comes through every fault', False, e)
            judge(c, caller, audit(caller, checker.SETTLE_S - checker.DETECTION_S - OBSERVED_S))
        outcomes = collections.Counter(f'({r.kind}s {r.outcome})' for r in h.requests if r.kind in ('read', 'write'))
        c.equal('every placement had files', {v.replication for v in h.volumes if v.replicas and v.replicas[0].content}, set(placements))
        c.ok('dfs status reported no fault at times', h.greens)
        if pace.is_search:  # a server corrects a wrong digest, so the audit at the end rarely meets one
            c.equal('no server has found its digest wrong', [x for v in s.volume_nodes for x in WRONG_DIGEST.findall(v.log_text())][:3], [])
        degraded = len(checker.degraded_writes(h))
        if caller.min_replicas != 'all' and nemesis.counts['lose_second_server']:
            c.ok('some writes were acknowledged with a replica offline', degraded)
        without_id = sum(r.outcome == checker.DONE and 'without an id' in r.said for r in h.requests)
        c.ok('some files were uploaded without an id', without_id or weed)
        groups, grouped_puts = nemesis.bursts.total()
        if not weed and len(faults) == len(ReplicaNemesis.faults()):
            c.ok('puts have travelled in groups', groups)
            if simulation.ACTIVE and nemesis.latency_us < 1000:  # on a longer link, puts do not wait for each other
                c.ok('some have shared one', grouped_puts > groups)
        check_pauses(c, nemesis)
        c.equal('all end well', s.end(), {})
        counts = dict(sorted({**nemesis.counts, **outcomes, '(volumes)': len(h.volumes), '(standstills)': h.standstills,
                              '(degraded writes)': degraded, '(uploads without an id)': without_id,
                              '(groups)': groups, '(puts in groups)': grouped_puts,
                              '(writes counted on the disks)': sum(r.ack is not None for r in h.requests), '(green statuses)': len(h.greens),
                              '(green statuses without a recent fault)': len(checker.greens_after_detection(h))}.items()))
        say(f'seed {seed}, time limits times {h.stretch:.1f}: {counts}')
        return counts
