"""The faults for virtual disks.  Three nodes have a master and a volume server each, and two gateways take one busy disk from each other.
The guest that has lost the disk keeps reconnecting, until a later round needs its gateway."""
import concurrent.futures
import contextlib
import math
import os
import re
import tempfile
import time

from kit import simulation
from kit.client import NoResponse, metric, raw
from kit.gateways.faults import LEASE_S, GatewayNemesis, GatewayRig
from kit.gateways.hosted import HostedFaults
from kit.nbd import READ, Disks, Gateway
from kit.nemesis import fault, say
from kit.pace import RUSH_S, paced
from kit.pauses import disk_client
from kit.system import free_port
from kit.vdisk.checker import OLD_GUEST, SECTOR, DiskChecker
from kit.vdisk.writer import Load, OldGuest, read_snapshot, write_as_old_guest
from kit.wait import eventually

DISK, DISK_BYTES = 'vm', paced(16 << 20, 4 << 20)
SNAPSHOTS_KEPT, SNAPSHOT_SHARE = 3, 0.25
NEEDS_STANDBY = ('freeze_gateway_and_take_over', 'cut_off_gateway_and_take_over', 'migrate', 'fail_to_migrate', 'roll_back')
LONG_OUTAGE_S = paced(8, 20)
FLOOD_BYTES = 72 << 20  # more than the tail at which a checkpoint begins
JOINED_DELETES = 'dfs_volume_joined_deletes_total'


class Rig(GatewayRig):
    """Two gateways and an empty disk.  The first has several loops, and the second a read cache."""

    def __init__(self, dfs, network, replication, masters=3, servers=3, size_bytes=DISK_BYTES, gateway_dfs=None, gateway_env=None,
                 is_hosted=False):
        super().__init__(dfs, network, masters, servers, is_hosted=is_hosted)
        with self.closed_on_error():
            self.metrics_port = free_port()
            self.add_gateways(Gateway(gateway_dfs or dfs, self.s.masters,
                                      [f'-lease={LEASE_S}s', f'-metricsIp={host}', f'-metricsPort={self.metrics_port}', *options],
                                      gateway_env, name, unix=True, host=host)
                              for name, options in (('g1', ['-loops=4', '-cacheMB=0']), ('g2', ['-loops=1', '-cacheMB=8']))
                              for host in [self.next_host()])
            self.disks, self.checker = Disks(dfs, self.s.masters), DiskChecker(size_bytes)
            self.disks.create(DISK, size_bytes, replication)

    def limited_records(self, gateway, reason):
        """Since its start.  Its port for metrics never has TLS."""
        text = raw(f'{gateway.host}:{self.metrics_port}', b'GET /metrics HTTP/1.0\r\n\r\n')[0].decode()
        return int(re.search(rf'^dfs_nbd_limited_records_total{{reason="{reason}"}} (\d+)', text, re.M)[1])

    def server_total(self, name, on_ssds=False):
        """The sum of a metric, since the start of each volume server."""
        return sum(metric(node.volume, name, {'name': node.journal_dirs[0]} if on_ssds else None) or 0 for node in self.s.volume_nodes)


class DiskNemesis(GatewayNemesis):
    """`load` is the newest writer.  A fault of a gateway may start its successor, and `deposed` is then the writer before it.  No fault
    destroys a disk, so any of them may overlap."""

    def __init__(self, rig, seed):
        super().__init__(rig, seed)
        self.load, self.deposed = Load(rig.gateways[0], DISK, rig.checker, seed), None
        self.afterwards, self.snapshots = [], []
        self.when_healthy, self.old_guest, self.target = [], None, None
        self.is_standby_fenced = False
        self.listed_ranges = {}  # by the process of a volume server
        self.tools = concurrent.futures.ThreadPoolExecutor(1)

    def wait(self, what, test):
        return self.s.wait(what, lambda: any(g.must_live() for g in self.rig.gateways) or test(),
                           explain=lambda: '\n'.join([f'{self.load} after {self.deposed}', *(g.describe() for g in self.rig.gateways)]))

    # ---- gateways ----

    def holder(self):
        self.struck.append(self.load.gateway)
        return self.load.gateway

    def standby(self):
        return next(g for g in self.rig.gateways if g is not self.load.gateway)

    def move_to(self, gateway):
        """Starts the next writer.  The last one goes on for as long as its connection lasts."""
        self.counts['(restarts of the holder)' if gateway is self.load.gateway else '(takeovers by the other gateway)'] += 1
        self.load.log.may_disconnect = True
        self.is_standby_fenced |= gateway is not self.load.gateway
        self.deposed, self.load = self.load, Load(gateway, DISK, self.checker, self.seed)

    def is_served(self):
        return self.load.log.served < math.inf or not self.load.is_alive()

    def finish_takeover(self):
        """The last holder still has its fault.  It gets new requests once the successor serves."""
        self.wait('the takeover', self.is_served)
        self.deposed.wants_probe = True
        eventually(lambda: not self.deposed.wants_probe or not self.deposed.is_alive(), 0.5)  # its socket may be full

    def replace(self, gateway):
        """Starts a gateway that has died, and gives the disk to either one."""
        self.load.join()
        gateway.start()
        self.move_to(gateway if self.is_standby_fenced else self.rng.choice(self.rig.gateways))

    def kill_holder(self):
        self.load.log.may_disconnect = True
        return self.holder().kill()

    def power_off_holder(self):
        """Its peers get no reset.  A new lock file stands for the new boot id, so the next start must wait for the lease."""
        self.rig.isolate(self.load.gateway, self.s.everybody())
        gateway = self.kill_holder()
        for entry in os.scandir(gateway.data):
            os.truncate(entry.path, 0)
        gateway.data = tempfile.mkdtemp(dir=gateway.directory)
        return gateway

    @fault('gateway')
    def kill_gateway(self):
        self.replace(self.kill_holder())

    @fault('gateway')
    def kill_gateway_and_its_successor(self):
        """The second kill is likely to interrupt the takeover."""
        gateway = self.kill_holder()
        for _ in range(3):
            self.load.join()
            gateway.start()
            self.move_to(gateway)
            time.sleep(self.rng.choice([0.01, 0.03, 0.1, 0.3]) * self.rng.random())
            self.load.stopping = self.load.log.may_disconnect = True
            gateway.kill()
        self.replace(gateway)

    @fault('gateway', 'all')
    def stop_gateway(self):
        self.load.log.may_disconnect = True
        if (status := (gateway := self.holder()).end()) != 0:
            raise RuntimeError(f'{gateway} exited with {status}: {gateway.last_log_text()[-3000:]}')
        self.replace(gateway)

    @fault('gateway')
    def cut_power_of_gateway(self):
        self.replace(self.power_off_holder())

    @fault('gateway')
    def freeze_gateway(self):
        """Nobody takes the disk, so the gateway goes on even if its lease has ended."""
        gateway = self.holder().freeze()
        yield
        gateway.thaw()

    @fault('gateway')
    def freeze_gateway_and_take_over(self):
        gateway = self.holder().freeze()
        self.move_to(self.standby())
        self.afterwards += [self.finish_takeover, gateway.thaw]

    @fault('gateway')
    def cut_off_gateway(self):
        others = self.rng.choice([self.s.nodes, self.s.volume_nodes, self.rng.sample(self.s.everybody(), 2), self.s.everybody()])
        self.partition(self.holder(), others, self.rng.choice([1, 2]))

    @fault('gateway')
    def cut_off_gateway_and_take_over(self):
        """Half of the time the deposed gateway still reaches the volume servers.  Otherwise its writes arrive after the takeover."""
        gateway, others = self.holder(), self.rng.choice([self.s.nodes, self.s.everybody()])
        self.rig.isolate(gateway, others)
        self.move_to(self.standby())
        self.afterwards += [lambda: self.rig.isolate(gateway, others), self.finish_takeover, self.network.heal]

    @fault('gateway', 'server')
    def kill_gateway_and_most_servers(self):
        """The successor finds only a part of the journal, for longer than any of its timeouts."""
        servers = [self.any_server().kill() for _ in self.s.volume_nodes[1:]]
        self.replace(self.kill_holder())
        time.sleep(LONG_OUTAGE_S)
        yield
        for node in servers:
            node.start()

    @fault('all')
    def cut_all_power(self):
        for node in [self.load.gateway, *self.s.everybody()]:
            node.freeze()
        gateway = self.power_off_holder()
        yield from self.without_power(self.s.everybody())
        self.replace(gateway)

    @fault('load', harms=False)
    def flood(self):
        self.load.flood(FLOOD_BYTES)

    # ---- migrations, rollbacks and renames ----

    def command(self, *words):
        """Repeats a command that is harmless to repeat."""
        self.wait(f'dfs nbd {words}', lambda: self.rig.disks.run(*words)[0] == 0)

    def prepare(self, faults):
        """Does what the operator would have done before the faults."""
        names = {f.__name__ for f in faults}
        if names.intersection(NEEDS_STANDBY) or self.plan.random() < 0.2:
            if self.old_guest:
                self.old_guest.stop()
                self.counts['(attempts of old guests)'] += self.old_guest.rejections
                self.old_guest = None
            self.command('migrate', DISK, f'-to={self.standby().label}')
            self.is_standby_fenced = False
            if names & {'migrate', 'fail_to_migrate'}:
                self.target = self.standby().attach(DISK)
                self.target.read(0, SECTOR)
            else:
                self.command('migrate', DISK, '-cancel')

    @fault('gateway')
    def migrate(self):
        source = self.load
        self.load = Load(self.standby(), DISK, self.checker, self.seed, self.target, source)

        def end_source():
            with source.writer.client as client:
                write_as_old_guest(client, self.checker, 'the source of a migration')
            self.wait('the end of its fence', lambda: 'g' not in self.rig.disks.attachment(DISK, g=source.gateway)[2])
        self.when_healthy.append(end_source)

    @fault('gateway')
    def fail_to_migrate(self):
        """The source must keep its connection."""
        self.target.submit(READ, 0, SECTOR)
        time.sleep(self.rng.choice([0, 0.1, 0.3]))
        if self.rng.random() < 0.5:
            self.standby().restart()
        self.target.close()
        self.when_healthy.append(self.forget_target)

    def forget_target(self):
        for option in '-cancel', f'-to={self.standby().label}', '-cancel':
            self.command('migrate', DISK, option, '-force')

    @fault('all', harms=False)
    def roll_back(self):
        """A guest outside the history damages the disk after a snapshot, and its gateway dies.  The next writer must see no trace."""
        gateway = self.load.gateway
        self.load.stop()
        self.rig.disks.snapshot(f'{DISK}@good')
        with gateway.attach(DISK) as client:
            client.write(0, b'damage' * 100000)
            gateway.restart()
        if self.rig.disks.run('rollback', f'{DISK}@good')[0] == 0:
            self.checker.report(OLD_GUEST, 'a rollback has ignored the attachment')
        self.rig.disks.must('rollback', f'{DISK}@good', '-force')
        self.rig.disks.must('rm', f'{DISK}@good')
        self.old_guest, self.is_standby_fenced = OldGuest(gateway, DISK, self.checker), True
        self.old_guest.try_twice()
        self.load = Load(self.standby(), DISK, self.checker, self.seed)

    @fault('all', harms=False)
    def rename(self):
        """Another disk has the name for a while, and an old guest must not get that one either."""
        self.load.stop()
        self.rig.disks.must('rename', DISK, 'renamed')
        self.rig.disks.create(DISK)
        if self.old_guest:
            self.old_guest.try_twice()
        self.rig.disks.remove(DISK)
        self.rig.disks.must('rename', 'renamed', DISK)
        self.load = Load(self.load.gateway, DISK, self.checker, self.seed)

    # ---- snapshots ----

    def take_snapshot(self, name):
        """Runs beside the faults.  A command that they make fail is given up, and its snapshot is removed if it exists."""
        began = time.monotonic()
        status, text = self.rig.disks.run('snapshot', name)
        say(f'dfs nbd snapshot {name}: {status} {text.strip()[-200:]!r}')
        return name, began, time.monotonic(), status

    def remove_snapshot(self, name):
        def is_gone():
            self.rig.disks.run('rm', name)
            status, text = self.rig.disks.run('info', DISK)
            return status == 0 and name.partition('@')[2] not in text
        self.wait(f'the removal of {name}', is_gone)

    def check_snapshot(self, name, began, ended):
        seen = read_snapshot(self.plan.choice(self.rig.gateways), name)
        self.checker.check()
        self.checker.check_snapshot(name, began, ended, seen)

    def keep_snapshot(self, name, began, ended, status):
        self.counts['(snapshots taken)' if status == 0 else '(snapshot commands that failed)'] += 1
        if status != 0:
            self.remove_snapshot(name)
            return
        self.check_snapshot(name, began, ended)
        self.snapshots.append((name, began, ended))
        if len(self.snapshots) > SNAPSHOTS_KEPT:
            old = self.snapshots.pop(self.plan.randrange(len(self.snapshots)))
            self.check_snapshot(*old)
            self.remove_snapshot(old[0])

    # ---- rounds ----

    def recover(self):
        """Waits until there is only one writer, and it has read the whole disk and had a further write acknowledged.  A deposed gateway
        must close its connection by itself.  It is restarted, so that only the masters know of its old guest."""
        deposed, self.deposed = self.deposed, None
        if deposed:
            self.wait('the deposed gateway to close its connection', lambda: not deposed.is_alive())
        before = self.load.acknowledged
        self.wait('a write', lambda: self.load.acknowledged > before or not self.load.is_alive())
        if deposed and deposed.gateway is not self.load.gateway:
            deposed.gateway.restart()
            if deposed.log.disconnected:
                self.old_guest = OldGuest(deposed.gateway, DISK, self.checker)
        while self.when_healthy and self.load.is_alive():
            self.when_healthy.pop(0)()

    def count_listed_ranges(self):
        for node in self.s.volume_nodes:
            with contextlib.suppress(NoResponse):
                self.listed_ranges[node.p] = int(metric(node.volume, 'dfs_volume_listed_ranges_total', {'result': 'served'}) or 0)
        self.counts['(ranges served in lists)'] = sum(self.listed_ranges.values())

    @contextlib.contextmanager
    def round(self, faults):
        self.rounds += 1
        snapshot = None
        if (self.rounds == 1 or self.plan.random() < SNAPSHOT_SHARE) and not {DiskNemesis.rename, DiskNemesis.roll_back} & set(faults):
            snapshot = self.tools.submit(self.take_snapshot, f'{DISK}@round{self.rounds:04}')
        yield
        self.load.rush(RUSH_S)
        while self.afterwards:
            self.afterwards.pop(0)()
        say('over')
        self.s.settled()
        taken = snapshot and snapshot.result()
        self.recover()
        if taken:
            self.keep_snapshot(*taken)
            self.recover()
        self.count_listed_ranges()
        self.counts['(rounds after which a server had deleted runs)'] += self.rig.server_total(JOINED_DELETES) > 0
        time.sleep(self.plan.uniform(0, 1))

    def inject(self, f, lasting):
        taken = len(self.struck)
        self.load.rush(3 * RUSH_S)  # so that the fault meets requests in flight
        time.sleep(2 * RUSH_S)
        super().inject(f, lasting)
        say(f'round {self.rounds}: {f.__name__} {self.struck[taken:]}; the leader was {self.leader}; writer {self.load.log.writer}')
        time.sleep(self.plan.choice([0, 0.3, LEASE_S]) * self.plan.random())

    def finish(self):
        """Reads everything once more, through a gateway that has nothing in memory."""
        self.kill_gateway()
        self.recover()
        self.load.stop()
        for snapshot in self.snapshots:
            self.check_snapshot(*snapshot)

    def check_runs(self, c):
        c.ok('garbage was deleted in runs', self.counts['(rounds after which a server had deleted runs)'] > 0)

    def steady_clients(self):
        return {'disk': disk_client(self.load.gateway.attach(DISK))}

    def stop_load(self):
        self.load.stopping = True
        if self.old_guest:
            self.old_guest.stopping = True


class HostedDiskNemesis(HostedFaults, DiskNemesis):
    busy_gateway = DiskNemesis.holder


def run_hosted_disk_nemesis(c, dfs, network, seed):
    with Rig(dfs, network, '002', is_hosted=True) as rig:
        HostedDiskNemesis(rig, seed).report(c, None, 0, None)


def run_disk_nemesis(c, dfs, network, seed, rounds, replication, faults=None, evidence=None):
    with Rig(dfs, network, replication) as rig:
        nemesis = DiskNemesis(rig, seed)
        nemesis.report(c, faults, rounds, evidence)
        if simulation.ACTIVE and not faults:  # a real disk may be too slow for lists
            c.ok('reads have shared requests', nemesis.counts['(ranges served in lists)'] > 0)
        if not faults:
            nemesis.check_runs(c)
