"""The nemesis for file systems on six nodes that all relay.  During each round's faults a key is removed, and during every
third the secret is rotated.  It needs the simulation and a secured cluster."""
import concurrent.futures
import contextlib
import time

from kit.fs.checker import REVOKED
from kit.fs.faults import BURST_S, NAME, SHORT_INTERVALS, FsNemesis, FsRig
from kit.fs.relays import LARGE_BUFFER, SEVERAL_LOOPS, RelayClient, RelayGateway
from kit.gateways.faults import LEASE_S
from kit.nbd import Registers
from kit.nemesis import fault, say
from kit.system import run
from kit.wait import PATIENCE_S

LOOPS = 1, 2, 3, 1, 2, 3
PERMIT_S = 1
ROUNDS_PER_ROTATION = 3


class RelayRig(FsRig):
    servers, mount_env = len(LOOPS), {**SHORT_INTERVALS, **LARGE_BUFFER, **SEVERAL_LOOPS}

    def new_gateways(self):
        return [RelayGateway(self.s.dfs, self.s.masters, [f'-lease={LEASE_S}s', '-undoDays=0', f'-loops={loops}'],
                             env=SHORT_INTERVALS, name=f'g-{node}', host=node.host)
                for node, loops in zip(self.s.volume_nodes, LOOPS)]


class Witness:
    """Keeps a key file as it is now, and the proof of a needle."""

    def __init__(self, rig):
        path = rig.gateways[0].new_key(NAME)
        self.clients = {gateway: RelayClient(path, gateway) for gateway in rig.gateways}
        first = self.clients[rig.gateways[0]]
        self.id = f'{first.id:016x}'
        self.needle = rig.s.wait('a needle', lambda: first.write()[1])

    def served_by(self, gateways):
        """Each request has a new connection, and so may reach another loop."""
        asked = [g for g in gateways if g.running and not g.frozen] * max(LOOPS)
        with concurrent.futures.ThreadPoolExecutor(len(asked)) as pool:
            codes = list(pool.map(lambda g: self.clients[g].read(self.needle), asked))
        return [g for g, code in zip(asked, codes) if code == 0]


class RelayNemesis(FsNemesis):
    file_weights = 1, 1, 1, 2  # only the largest files are written through relays

    @classmethod
    def faults(cls):
        return [f for f in vars(cls).values() if hasattr(f, 'claims')]

    def prepare(self, _faults):
        addresses = [Registers(self.s).must('get', name=f'fs/{n}')['register'].get('address') for n in (0, 1)]
        self.holders = [g for g in self.rig.gateways if f'{g.host}:{g.peer_port}' in addresses]
        self.removed = Witness(self.rig)
        self.outdated = Witness(self.rig) if self.rounds % ROUNDS_PER_ROTATION == 0 else None

    def any_relay(self):
        return self.pick([g for g in self.rig.gateways if g not in self.holders])

    def cut_peer_ports(self, relay, others):
        ports = [g.peer_port for g in self.rig.gateways]
        for other in others:
            self.network.cut(relay, other, ports)
            self.network.cut(other, relay, ports)

    @fault('process')
    def kill_relays(self):
        yield from self.killed([self.any_relay() for _ in range(self.rng.choice([1, 2]))])

    @fault('process')
    def freeze_relay(self):
        yield from self.frozen(self.any_relay())

    @fault('process')
    def stop_relay(self):
        if (status := (relay := self.any_relay()).end()) != 0:
            raise RuntimeError(f'{relay} exited with {status}: {relay.last_log_text()[-3000:]}')
        yield
        relay.start()

    @fault('link')
    def cut_relay_from_gateways(self):
        self.cut_peer_ports(self.any_relay(), self.rig.gateways)

    @fault('link')
    def cut_relay_from_mounts(self):
        self.partition(self.any_relay(), self.rig.mounts, self.rng.choice([1, 2]))

    @fault('link')
    def isolate_node(self):
        """The mounts still reach its relay, which misses every removal and rotation."""
        relay = self.any_relay()
        self.rig.isolate(relay, [x for x in self.s.everybody() if x.host != relay.host])

    @fault('all')
    def kill_holder(self):
        yield from self.killed([self.pick(self.holders)])

    def must(self, *words):
        status, output = run([self.s.dfs, *words, f'-master={self.s.masters}'], PATIENCE_S)
        if status != 0:
            raise RuntimeError(f'dfs {" ".join(words)} exited with {status}: {output}')

    def load_permits(self, witness):
        healthy = [g for g in self.rig.gateways if g not in self.struck]
        self.s.wait('a relay to serve the key', lambda: witness.served_by(healthy))

    def expect_rejection(self, witness, what):
        if gateways := witness.served_by(self.rig.gateways):
            self.checker.violate(REVOKED, f'{gateways} in round {self.rounds}, {what}')

    def rotate(self):
        self.must('secret', 'add', 'fs')
        for mount in self.rig.mounts:
            path = mount.env['MOUNT_KEY_FILE']
            self.must('fs', 'key', 'renew', NAME, f'{RelayClient(path, self.rig.gateways[0]).id:016x}', f'-keyFile={path}')
        self.load_permits(self.outdated)
        self.must('secret', 'drop', 'fs', '-force')
        time.sleep(PERMIT_S)
        self.expect_rejection(self.outdated, 'with an old key file')
        self.counts['(rotations)'] += 1

    def hold(self):
        self.load.rush(BURST_S)
        self.load_permits(self.removed)
        self.must('fs', 'key', 'rm', NAME, self.removed.id)
        self.expect_rejection(self.removed, 'with a removed key')
        if self.outdated:
            self.rotate()

    @contextlib.contextmanager
    def round(self, faults):
        """A relay that has slept through the round must not trust its permits."""
        with super().round(faults):
            yield
            for witness in filter(None, [self.removed, self.outdated]):
                self.expect_rejection(witness, 'after the faults')
        self.recover()

    def finish(self):
        written_bytes = sum(g.relayed('write') for g in self.rig.gateways)
        say(f'since their last starts the relays have written {written_bytes} bytes')
        if written_bytes < 256 << 10:
            raise RuntimeError('no mount has written through a relay')
        super().finish()


def run_relay_nemesis(c, dfs, network, seed, rounds):
    with RelayRig(dfs, network, '002') as rig:
        rig.checker.rules += (REVOKED,)
        RelayNemesis(rig, seed).report(c, RelayNemesis.faults(), rounds, None)
