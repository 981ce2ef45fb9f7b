"""The faults for file systems.  Three mounts share one file system, which one of two gateways holds.  Any of them may have
`-o writeback`."""
import concurrent.futures
import contextlib
import itertools
import json
import math
import os
import random
import socket
import time

from kit import client, pace, simulation
from kit.fs.builders import SILENCE_S, TERM_S
from kit.fs.calls import Calls
from kit.fs.checker import CLEAN, DRAINED, JUDGES, LATE, SLOTS, FsChecker
from kit.fs.load import FILE_WEIGHTS, Actor, BuildingActor, Load
from kit.fs.mounts import MODES, Mount, error_of
from kit.fs.servers import FsGateway
from kit.gateways.faults import LEASE_S, GatewayNemesis, GatewayRig
from kit.gateways.hosted import HostedFaults
from kit.gateways.service_faults import ServiceNemesis
from kit.nbd import Registers
from kit.nemesis import fault, say
from kit.pauses import mount_client
from kit.process import Process
from kit.system import ROOT, free_port, temp_dir
from kit.wait import PATIENCE_S, eventually

NAME = 'home'
SHORT_INTERVALS = {'DFS_TEST_TIMER_FACTOR': '30'}  # grants close during a long fault, but sessions outlast it
SILENT_S = 65  # after which a mount loses its locks without an eviction
SILENT_SHARE = 0.3  # of the chances for that in a search
BUFFERING_SHARE = 0.6  # of the mounts; one seed in five gives the option to all three, and one in sixteen to none
BURST_S = pace.paced(0.3, 0.04)
DRAINS_S = 4  # a drain begins every second
DRAIN_DELAY_MS = 20
QUIET_S = 2.1  # after which a directory that was changed once gets leases
CONTESTED = 'a/created', 'a/written', 'a/removed', 'b/replaced'
TAKEOVER_S = LEASE_S + 3  # by then another gateway serves, but still waits for a silent mount


def test_program(dfs, name):
    """A program of tests/nemesis, from the build of `dfs` or else the release build."""
    paths = [os.path.join(build, 'tests', 'nemesis', name) for build in (os.path.dirname(dfs), os.path.join(ROOT, 'build', 'release'))]
    return next(filter(os.path.exists, paths), paths[1])


class KernelMount(Mount):
    def connect(self):
        return Calls.in_process(self.path)


class DrivenMount(Process):
    """The same in the simulation: tests/nemesis/mount_driver.c."""
    patience_s = PATIENCE_S

    def __init__(self, cluster, source, env):
        super().__init__(None, temp_dir(), 'mount', env)
        self.cluster, self.source, self.path, self.port = cluster, source, self.directory, free_port()
        self.program = test_program(cluster.dfs, 'mount_driver')

    def up(self):
        self.spawn([self.program, self.cluster.masters, self.source, self.path, str(self.port)])
        self.wait(f'{self} to mount', self.listens, self.patience_s)

    def connect(self):
        return Calls(socket.create_connection(('127.0.0.1', self.port)))


class FsRig(GatewayRig):
    """Gateways, an empty file system and its mounts.  `buffering` has the numbers of those with `-o writeback`."""
    servers, mount_env = 3, SHORT_INTERVALS

    def __init__(self, dfs, network, replication, buffering=(), is_hosted=False):
        super().__init__(dfs, network, 3, self.servers, [f'-defaultReplication={replication}'], is_hosted)
        self.checker, self.mounts = FsChecker(), []
        with self.closed_on_error():
            self.add_gateways(self.new_gateways())
            self.gateways[0].wait_serving().create(NAME)
            for i in (1, 2, 3):
                mount = self.new_mount(i in buffering)
                mount.buffers = i in buffering
                mount.name, mount.host, mount.is_evicted = f'mount{i}', network.new_host(), False
                mount.dropped_until = -math.inf  # an eviction may have dropped the changes that began before this time
                self.mounts.append(mount)
                self.s.extras.append(mount)
                network.connect(mount)
                mount.up()

    def new_gateways(self):
        options = [f'-lease={LEASE_S}s', '-undoDays=0']
        return (FsGateway(self.s.dfs, self.s.masters, options, SHORT_INTERVALS, f'g{i}', self.next_host()) for i in (1, 2))

    def new_mount(self, buffers):
        """In a secured cluster it has a key of its own, so its contents pass through the gateways."""
        options, env = [], SHORT_INTERVALS
        if client.cluster_key:
            key_file = os.path.join(temp_dir(), 'mount.key')
            self.gateways[0].must('key', 'new', NAME, f'-keyFile={key_file}')
            options, env = [f'-keyFile={key_file}'], {**self.mount_env, 'MOUNT_KEY_FILE': key_file}
        if buffers:
            options, env = options + MODES['writeback'], {**env, 'MOUNT_WRITEBACK': '1'}
        return DrivenMount(self.s, NAME, env) if simulation.ACTIVE else KernelMount(self.s, NAME, options, SHORT_INTERVALS)

    def everybody(self):
        return super().everybody() + self.mounts


class FsNemesis(ServiceNemesis):
    """Each round has new files.  All mounts read them after the round, and a new mount does at the end.  A killed mount returns after
    its round."""
    file_weights = FILE_WEIGHTS

    def prepare(self, _faults):
        address = Registers(self.s).must('get', name='fs/1')['register'].get('address')
        self.holders = [g for g in self.rig.gateways if address == f'{g.host}:{g.peer_port}']

    def any_gateway(self):
        return self.pick(self.rig.gateways + self.holders * 3)

    def any_mount(self):
        return self.pick(self.rig.mounts)

    @fault('mount')
    def kill_mount(self):
        self.any_mount().kill()

    @fault('mount')
    def cut_power_of_mount(self):
        """What it has sent may still arrive after the round."""
        self.cut_off(mount := self.any_mount())
        self.load.rush(BURST_S)
        time.sleep(BURST_S)
        mount.kill()

    @fault('mount')
    def freeze_mount(self):
        yield from self.frozen(self.any_mount())

    @fault('mount')
    def cut_off_mount(self):
        self.cut_off(self.any_mount())

    @fault('mount')
    def lose_responses_to_mount(self):
        """Its changes take effect, and it sends them again."""
        mount = self.any_mount()
        for gateway in self.rig.gateways:
            self.network.cut(gateway, mount)
        self.load.rush(BURST_S)

    @fault('all')
    def take_lock_from_mount(self):
        """It sleeps with a write that relies on the lock, while another mount goes on."""
        def meanwhile():
            for builder in self.load.builders:  # its next change would follow a gap
                builder.halt()
            mount.freeze().is_evicted = True
            mount.dropped_until = math.inf
            self.lose_backlogs([mount])
            self.release_locks([mount])
            with Actor(self.any_mount(), self.checker, self.group) as other:
                other.increment()
                other.increment()
            mount.thaw()
        with Actor(mount := self.any_mount(), self.checker, self.group) as actor:
            actor.increment(meanwhile)
        mount.dropped_until = min(mount.dropped_until, time.monotonic())

    @fault('all', simulated=True)
    def overwrite_during_drains(self):
        """Needles travel slowly, so writes come between the plan of a drain and its end."""
        for gateway in self.rig.gateways:
            for server in self.s.volume_nodes:
                self.network.delay(gateway, server, DRAIN_DELAY_MS)
        until = time.monotonic() + DRAINS_S
        with Actor(self.any_mount(), self.checker, self.group) as writer, Actor(self.any_mount(), self.checker, self.group) as reader:
            while time.monotonic() < until:
                writer.overwrite([SLOTS - 1])
                reader.read('slots')

    @fault('all')
    def change_what_a_mount_has_leased(self):
        """It reads again as soon as the change has returned.  Meanwhile it runs, or is stopped."""
        reading, writing = self.rng.sample(self.rig.mounts, 2)
        with Actor(reading, self.checker, self.group) as reader, Actor(writing, self.checker, self.group) as writer:
            for change in writer.stamp_shelf, writer.shelve:
                change()
            time.sleep(QUIET_S)
            for change, pause_s in zip(self.rng.sample([writer.stamp_shelf, writer.shelve], 2), (QUIET_S, 0)):
                reader.look_at_shelf()
                reader.look_at_shelf()
                is_frozen = self.rng.random() < 0.5
                if is_frozen:
                    reading.freeze()
                change()
                if is_frozen:
                    reading.thaw()
                reader.look_at_shelf()
                reader.look_at_shelf()
                time.sleep(pause_s)

    def kill_clients(self):
        for mount in self.rig.mounts:
            mount.kill()

    # ---- rounds ----

    @property
    def group(self):
        return f'round{self.rounds}'

    def wait(self, what, test):
        others = self.rig.gateways + self.rig.mounts
        return self.s.wait(what, lambda: any(x.must_live() for x in others) or test(),
                           explain=lambda: '\n'.join(f'{x}: {x.last_log_text()[-1500:]}' for x in others))

    def release_locks(self, mounts):
        """Evicts the mounts, as an operator would who does not want to wait."""
        def are_evicted():
            status, output = self.rig.gateways[0].fs('clients', NAME, '-json')
            return status == 0 and all(self.rig.gateways[0].fs('evict', NAME, x['Id'])[0] == 0 for x in json.loads(output)['Clients']
                                       if x['MountPoint'] in [str(mount.path) for mount in mounts])
        if pace.is_search and self.rng.random() < SILENT_SHARE:
            time.sleep(SILENT_S)
        else:
            self.wait('the evictions', are_evicted)

    def lose_backlogs(self, mounts):
        """They are about to be evicted, so other mounts need not wait for them any more."""
        for tree in self.checker.trees[self.group]:
            if tree.mount in mounts:
                tree.lost_from = min(tree.lost_from, time.monotonic())

    def read_all(self, mount, group):
        with Actor(mount, self.checker, group) as actor:
            for kind in JUDGES:
                actor.read(kind, is_last=True)
            actor.read_trees()

    def recover(self):
        for gateway in self.rig.gateways:
            gateway.wait_serving()

    @contextlib.contextmanager
    def round(self, faults):
        self.rounds += 1
        is_full = GatewayNemesis.fill_disks in faults
        self.checker.may_be_full, self.was_full = is_full or self.was_full, is_full
        self.load = Load(self.rig.mounts, self.checker, self.group, f'{self.seed} {self.rounds}', self.file_weights)
        self.load.rush(BURST_S)
        time.sleep(BURST_S)
        began = time.monotonic()
        yield
        may_have_been_silent = time.monotonic() - began > SILENCE_S / 2  # TCP may pause for as long again
        self.load.rush(BURST_S)
        say('over')
        self.s.settled()
        if killed := [mount for mount in self.rig.mounts if not mount.running]:
            self.lose_backlogs(killed)
            self.release_locks(killed)
        self.load.stop()
        self.wait('the calls to return', self.load.has_ended)
        for mount in self.rig.mounts:
            if mount.buffers and (mount in killed or mount.is_evicted or may_have_been_silent):
                self.checker.doubt_backlog(self.group, mount)
            if mount in killed:
                mount.up()
            self.read_all(mount, self.group)
            mount.is_evicted = False
        self.checker.close(self.group)

    def deferred_bytes(self):
        return json.loads(self.rig.gateways[0].must('info', NAME, '-json'))['DeferredBytes']

    def steady_clients(self):
        return {'mount': mount_client(self.rig.mounts[0].connect())}

    def finish(self):
        """Reads everything once more, when no gateway or mount has it in memory, and compares the rows with the needles."""
        for process in self.rig.mounts + self.rig.gateways:
            process.kill()
        for gateway in self.rig.gateways:
            gateway.start()
        self.recover()
        self.rig.mounts[0].up()
        for number in range(1, self.rounds + 1):
            self.read_all(self.rig.mounts[0], f'round{number}')
            self.checker.close(f'round{number}')
        if not eventually(lambda: self.deferred_bytes() == 0):
            self.checker.violate(DRAINED, f'{self.deferred_bytes()} bytes are left')
        status, output = self.rig.gateways[0].fs('check', '-json')
        say(f'dfs fs check: {" ".join(output.split())[:1000]}')
        if status != 0 or not json.loads(output)['Clean']:
            self.checker.violate(CLEAN, output[:3000])


class BufferingNemesis(FsNemesis):
    """It adds the faults that need a mount with `-o writeback`."""

    def opponents(self):
        """A mount that buffers, and any other."""
        buffering = self.pick([mount for mount in self.rig.mounts if mount.buffers])
        return buffering, self.pick([mount for mount in self.rig.mounts if mount is not buffering])

    def building(self, mount):
        actor = BuildingActor(mount, self.checker, self.group, self.rng.random())
        actor.make_directories()
        return actor

    @fault('all')
    def kill_mount_with_backlog(self):
        """Another mount has just looked at an earlier backlog, and an fsync() or an unlock has just confirmed a later one."""
        buffering, other = self.opponents()
        with self.building(buffering) as actor, Actor(other, self.checker, self.group) as visitor:
            builder = actor.builder
            with actor.request('tree', 'changes of a builder'):
                builder.buffer()
                visitor.visit_all(builder.tree)
                builder.buffer()
                self.rng.choice([builder.sync, builder.change_under_lock])()
                builder.change_file()
                builder.change_file()
            buffering.kill()

    @fault('all')
    def kill_holder_of_backlog(self):
        """The mount is stopped, while another one reads what it has buffered."""
        buffering, other = self.opponents()
        with self.building(buffering) as actor, Actor(other, self.checker, self.group) as visitor:
            with actor.request('tree', 'changes of a builder'):
                actor.builder.buffer()
            buffering.freeze()
            for gateway in self.holders:
                gateway.kill().start()
            with concurrent.futures.ThreadPoolExecutor(1) as thread:
                visits = thread.submit(visitor.visit_all, actor.builder.tree)
                time.sleep(TAKEOVER_S)
                buffering.thaw()
                visits.result()

    def isolate_with_backlog(self, mount, top):
        """Returns whether the mount has buffered a change of each of CONTESTED.  It does not while space is low, for example."""
        def change():
            calls.write_file(created, b'late')
            with writer.closing_file():
                writer.write(b'late', len(b'old'))
            calls.unlink(removed)
            calls.rename(f'{top}/a/moved', replaced)

        created, written, removed, replaced = (f'{top}/{name}' for name in CONTESTED)
        with contextlib.closing(mount.connect()) as calls, contextlib.closing(mount.connect()) as writer:
            for directory in top, f'{top}/a', f'{top}/b':
                calls.mkdir(directory)
            for path in written, removed, replaced, f'{top}/a/moved':
                calls.write_file(path, b'old')
            writer.open(written, os.O_WRONLY)
            writer.fsync()
            self.partition(mount, self.rig.everybody())
            with concurrent.futures.ThreadPoolExecutor(1) as thread:
                changes = thread.submit(change)
                time.sleep(TERM_S / 2)
                if not (is_buffered := changes.done()):
                    self.network.heal()
                changes.result()
        return is_buffered

    @fault('all', simulated=True)
    def outwait_backlog(self):
        """Another mount uses the names of an isolated one.  The load has stopped, so that no other fsync() gets the error."""
        buffering, other = self.opponents()
        self.load.stop()
        self.wait('the calls to return', self.load.has_ended)
        tops = (f'{self.group}/late{i}' for i in itertools.count())
        top = self.wait('a backlog', lambda: self.isolate_with_backlog(buffering, top := next(tops)) and top)
        with contextlib.closing(buffering.connect()) as late, contextlib.closing(other.connect()) as prompt:
            for name in CONTESTED:
                prompt.write_file(f'{top}/{name}', b'prompt')
            self.network.heal()
            with late.opened(top, os.O_RDONLY):
                if error_of(late.fsync) == 0:
                    self.checker.violate(LATE, f'fsync() on {buffering} succeeds after its conflicts in {top}')
            for name, calls in itertools.product(CONTESTED, (prompt, late)):
                if error_of(calls.read_file, f'{top}/{name}') or calls.read_file(f'{top}/{name}') != b'prompt':
                    self.checker.violate(LATE, f'{buffering} has destroyed {top}/{name} of {other}')


class HostedFsNemesis(HostedFaults, FsNemesis):
    pass


def run_hosted_fs_nemesis(c, dfs, network, seed):
    with FsRig(dfs, network, '002', is_hosted=True) as rig:
        HostedFsNemesis(rig, seed).report(c, None, 0, None)


def run_fs_nemesis(c, dfs, network, seed, rounds, replication, faults=None, evidence=None):
    rng = random.Random(f'mounts {seed}')
    buffering = [number for number in (1, 2, 3) if rng.random() < BUFFERING_SHARE]
    say(f'the mounts {buffering} have -o writeback')
    with FsRig(dfs, network, replication, buffering) as rig:
        (BufferingNemesis if buffering else FsNemesis)(rig, seed).report(c, faults, rounds, evidence)
