"""The faults for a disk that a host has attached with a relay.  Its writer keeps one connection through all faults of the cluster, of the
two gateways and of the links, and must see no error.  Only a migration, or the loss of the relay or its host, starts a new writer."""
import contextlib
import socket
import time

from kit.gateways.faults import LEASE_S, GatewayNemesis, GatewayRig
from kit.nbd import Disks, Gateway
from kit.nemesis import fault, say
from kit.pace import RUSH_S
from kit.pauses import disk_client
from kit.vdisk.checker import OLD_GUEST, SECTOR, DiskChecker
from kit.vdisk.faults import DISK, DISK_BYTES
from kit.vdisk.relay import Relay
from kit.vdisk.writer import Load, OldGuest, write_as_old_guest
from kit.wait import PATIENCE_S

TAKEOVER_S = 90
BEYOND_PROBE_S = 13  # the relay leaves a silent gateway before then


class RelayRig(GatewayRig):
    """Two gateways, two hosts with a stopped relay each, and an empty disk.  Clients without a relay use the gateways' Unix sockets."""

    def __init__(self, dfs, network, replication):
        super().__init__(dfs, network, 3, 3)
        with self.closed_on_error():
            hosts = [network.new_host() for _ in range(2)]
            self.add_gateways(Gateway(dfs, self.s.masters,
                                      [f'-lease={LEASE_S}s', f'-listen={host}:10809', '-whiteList=0.0.0.0/0', f'-loops={n}'],
                                      None, f'g{n}', unix=True, host=host) for n, host in enumerate(hosts, 1))
            self.relays = [self.enter_context(Relay(dfs, DISK, hosts[::way], name=name, host=network.new_host()))
                           for name, way in (('h1', 1), ('h2', -1))]
            for relay in self.relays:
                network.connect(relay)
            self.disks, self.checker = Disks(dfs, self.s.masters), DiskChecker(DISK_BYTES)
            self.disks.create(DISK, DISK_BYTES, replication)


class RelayNemesis(GatewayNemesis):
    def __init__(self, rig, seed):
        super().__init__(rig, seed)
        self.relay, self.other = rig.relays
        self.afterwards, self.when_healthy, self.intruder, self.target = [], [], None, None
        self.load = Load(self.relay.start(), DISK, rig.checker, seed)

    def wait(self, what, test, seconds=PATIENCE_S):
        everybody = [*self.rig.gateways, *self.rig.relays]
        return self.s.wait(what, lambda: any(x.must_live() for x in everybody) or test(), seconds,
                           explain=lambda: '\n'.join([str(self.load), *(x.describe() for x in everybody if x.p)]))

    def holder(self):
        host = self.relay.log_text().rpartition('uses the gateway ')[2].split()[0]
        return self.pick([g for g in self.rig.gateways if g.host == host])

    def hold_sometimes_longer(self):
        time.sleep(self.rng.choice([0, BEYOND_PROBE_S]))

    @fault('gateway')
    def kill_gateway(self):
        yield from self.killed([self.holder()])

    @fault('gateway')
    def kill_all_gateways(self):
        yield from self.killed(self.rig.gateways)

    @fault('gateway', 'all')
    def restart_gateways_in_turn(self):
        for gateway in self.rng.sample(self.rig.gateways, 2) * 2:
            if (status := gateway.end()) != 0:
                raise RuntimeError(f'{gateway} exited with {status}: {gateway.last_log_text()[-3000:]}')
            self.recover()
            gateway.start()

    @fault('gateway')
    def freeze_gateway(self):
        """It wakes up with old writes in its socket."""
        gateway = self.holder().freeze()
        self.hold_sometimes_longer()
        yield
        self.afterwards.append(gateway.thaw)

    @fault('gateway')
    def cut_off_gateway(self):
        self.partition(self.holder(), self.rng.choice([self.s.nodes, self.s.everybody()]), self.rng.choice([1, 2]))

    @fault('gateway')
    def cut_link_to_gateway(self):
        """The gateway keeps its lease, and gets the old connection's writes after the round."""
        self.partition(self.relay, [self.holder()], self.rng.choice([1, 2]))
        self.hold_sometimes_longer()

    @fault('host')
    def kill_relay(self):
        self.load.log.may_disconnect = True
        self.relay.kill()
        self.load.join()
        self.load = Load(self.relay.start(wait=False), DISK, self.checker, self.seed)

    @fault('host', harms=False)
    def second_clients(self):
        """Another relay and a client without one keep asking for the disk."""
        self.other.start(wait=False)
        self.intruder = OldGuest(self.rng.choice(self.rig.gateways), DISK, self.checker)

        def stop_them():
            self.intruder.try_twice()
            self.intruder.stop()
            if self.other.is_ready():
                self.checker.report(OLD_GUEST, 'a second host has got the disk')
            self.other.kill()
        self.afterwards.append(stop_them)

    @fault('all', harms=False)
    def lose_host(self):
        """The old relay keeps the writes that were in flight, and offers them when its host returns."""
        old, self.relay, self.other = self.relay, self.other, self.relay
        self.rig.isolate(old, self.rig.gateways)
        time.sleep(RUSH_S)
        self.load.log.may_disconnect = True
        self.load.writer.client.socket.shutdown(socket.SHUT_RDWR)
        self.load.join()
        self.wait('the takeover', self.relay.start(wait=False).is_ready, TAKEOVER_S)
        self.load = Load(self.relay, DISK, self.checker, self.seed)

        def remove_old_relay():
            with old.connect() as client:
                write_as_old_guest(client, self.checker, 'a host that has lost the disk')
            assert old.detach()[0] == 0
        self.afterwards.append(remove_old_relay)

    def prepare(self, faults):
        if RelayNemesis.migrate in faults:
            self.wait('the admission', lambda: self.rig.disks.run('migrate', DISK, f'-to={socket.gethostname()}')[0] == 0)
            self.target = self.other.start().connect()
            self.target.read(0, SECTOR)

    @fault('host')
    def migrate(self):
        source, self.relay, self.other = self.load, self.other, self.relay
        self.load = Load(self.relay, DISK, self.checker, self.seed, self.target, source)

        def end_source():
            with source.writer.client as client:
                write_as_old_guest(client, self.checker, 'the source of a migration')
            assert self.other.detach()[0] == 0
        self.when_healthy.append(end_source)

    def recover(self):
        before = self.load.acknowledged
        self.wait('a write', lambda: self.load.acknowledged > before or not self.load.is_alive())

    @contextlib.contextmanager
    def round(self, faults):
        self.rounds += 1
        yield
        self.load.rush(RUSH_S)
        while self.afterwards:
            self.afterwards.pop()()
        say('over')
        self.s.settled()
        self.load.wanted_scans += 1
        self.recover()
        while self.when_healthy:
            self.when_healthy.pop()()

    def inject(self, f, lasting):
        taken = len(self.struck)
        self.load.rush(3 * RUSH_S)  # so that the fault meets requests in flight
        time.sleep(2 * RUSH_S)
        super().inject(f, lasting)
        say(f'round {self.rounds}: {f.__name__} {self.struck[taken:]}; the leader was {self.leader}; writer {self.load.log.writer}')

    def finish(self):
        """Reads everything once more, without the relay, through a gateway that has nothing in memory."""
        self.load.stop()
        status, text = self.relay.detach()
        assert (status, text.strip()) == (0, f"detached '{DISK}'"), text
        self.load = Load(self.rig.gateways[0].restart(), DISK, self.checker, self.seed)
        self.recover()
        self.load.stop()

    def steady_clients(self):
        return {'disk': disk_client(self.relay.start().connect())}

    def stop_load(self):
        self.load.stopping = True
        if self.intruder:
            self.intruder.stopping = True


def own_faults():
    """Those of the relay, its gateways and its links, without those of the cluster."""
    return [f for f in vars(RelayNemesis).values() if hasattr(f, 'claims')]


def run_relay_nemesis(c, dfs, network, seed, rounds, replication, faults=None, evidence=None):
    with RelayRig(dfs, network, replication) as rig:
        RelayNemesis(rig, seed).report(c, faults, rounds, evidence)
