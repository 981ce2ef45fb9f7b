"""The faults of gateways that share the partitions of a service: those of S3 and of file systems."""
import tempfile
import time

from kit import pace, simulation
from kit.gateways.faults import LEASE_S, GatewayNemesis
from kit.nemesis import fault, say
from kit.pace import RUSH_S

DOOMED_S = 0.1
EXCLUSION_S = 3  # the leader needs about this long to exclude one end of a broken link
RECOVERY_MAX_S = 30


class ServiceNemesis(GatewayNemesis):
    """The round() of a subclass sets `load`, which has rush() and `stopping`."""

    def __init__(self, rig, seed):
        super().__init__(rig, seed)
        self.load, self.was_full = None, False

    def any_gateway(self):
        return self.pick(self.rig.gateways)

    def busy_gateway(self):
        return self.any_gateway()

    def power_off(self, gateway):
        """Its peers get no reset.  A new lock file stands for the new boot id, so the next start must wait for the leases."""
        self.rig.isolate(gateway, [x for x in self.rig.everybody() if x is not gateway])
        gateway.kill()
        gateway.data = tempfile.mkdtemp(dir=gateway.directory)

    @fault('gateway')
    def kill_gateways(self):
        yield from self.killed([self.any_gateway() for _ in range(self.rng.choice([1, 1, 2, len(self.rig.gateways)]))])

    @fault('gateway')
    def kill_gateway_while_it_starts(self):
        """The further kills are likely to interrupt a takeover."""
        gateway = self.any_gateway()
        for _ in range(4):
            gateway.kill().start()
            time.sleep(self.rng.choice([0.05, 0.2, 1]) * self.rng.random())

    @fault('gateway', 'all')
    def stop_gateway(self):
        if (status := (gateway := self.any_gateway()).end()) != 0:
            raise RuntimeError(f'{gateway} exited with {status}: {gateway.last_log_text()[-3000:]}')
        yield
        gateway.start()

    @fault('gateway')
    def cut_power_of_gateway(self):
        self.power_off(gateway := self.any_gateway())
        yield
        gateway.start()

    @fault('gateway')
    def freeze_gateway(self):
        yield from self.frozen(self.any_gateway())

    @fault('gateway')
    def cut_off_gateway(self):
        """The script still reaches it."""
        everybody = self.rig.everybody()
        self.partition(self.any_gateway(), self.rng.choice([self.s.nodes, self.s.volume_nodes, self.s.nodes + self.rig.gateways, everybody,
                                                            self.rng.sample(everybody, 3)]), self.rng.choice([1, 2]))

    @fault('gateway')
    def cut_off_gateway_and_kill_it(self):
        """It dies with changes that it has applied in memory and could not store."""
        self.rig.isolate(gateway := self.any_gateway(), self.s.volume_nodes)
        self.load.rush(DOOMED_S)
        time.sleep(DOOMED_S)
        yield from self.killed([gateway])

    @fault('gateway')
    def separate_gateways(self):
        """Cut in one direction, a call may take effect although its response is lost."""
        self.partition(self.any_gateway(), self.rig.gateways, self.rng.choice([1, 1, 2]))

    @fault('server')
    def break_link_of_servers(self):
        self.partition(self.any_server(), [self.any_server()], self.rng.choice([1, 2]))
        self.load.rush(RUSH_S)
        time.sleep(EXCLUSION_S)

    @fault('all')
    def cut_all_power(self):
        for node in self.rig.gateways + self.s.everybody():
            node.freeze()
        for gateway in self.rig.gateways:
            self.power_off(gateway)
        self.kill_clients()
        yield from self.without_power(self.s.everybody())
        for gateway in self.rig.gateways:
            gateway.start()

    def kill_clients(self):
        """Runs when all power is cut."""

    def inject(self, f, lasting):
        taken = len(self.struck)
        self.load.rush(3 * RUSH_S)  # so that the fault meets requests in flight
        time.sleep(2 * RUSH_S)
        super().inject(f, lasting)
        say(f'round {self.rounds}: {f.__name__} {self.struck[taken:]}; the leader was {self.leader}')
        time.sleep(self.plan.choice([0, 0.3, LEASE_S]) * self.plan.random())

    def report(self, c, faults, rounds, evidence):
        super().report(c, faults, rounds, evidence)
        say(f'the longest recovery took {self.longest_recovery_s:.1f} s')
        if simulation.ACTIVE and not pace.is_search:  # a search also waits for locks to expire
            c.ok(f'all clients are served within {RECOVERY_MAX_S} s after a fault', self.longest_recovery_s <= RECOVERY_MAX_S)

    def stop_load(self):
        if self.load:
            self.load.stopping = True
