"""What the nemeses of disks, S3 and file systems share: a cluster whose nodes have a master and a volume server each, and their faults."""
import contextlib
import math
import os
import shutil
import time

from kit.client import ask
from kit.cluster import ReplicaCluster
from kit.gateways.hosted import host
from kit.machines import make_machines
from kit.nemesis import Nemesis, fault, may_overlap, say
from kit.pace import paced
from kit.pauses import check_pauses

SERVER_DISK_MB = paced(768, 320)  # filling a simulated disk takes memory and CPU time
LEASE_S = 2
MASTER_OPTIONS = ['-volumeSizeLimitMB=16', '-vacuumIntervalSeconds=5', '-garbageThreshold=0.3', '-repairDelay=10s']
SERVER_OPTIONS = ['-max=200', '-asideHours=0.001', '-durability=none']  # the gateway must ask for every flush that it needs


class GatewayRig(contextlib.ExitStack):
    """A running cluster on machines that can fail.  A subclass adds gateways, and sets `checker`.  With `is_hosted`, each gateway runs in
    the process of a volume server (hosted.py)."""

    def __init__(self, dfs, network, masters, servers, master_options=(), is_hosted=False):
        super().__init__()
        self.is_hosted = is_hosted
        with self.closed_on_error():
            self.network, self.machines, self.gateways = network, self.enter_context(make_machines(network)), []
            self.s = self.enter_context(ReplicaCluster(dfs, 0, 0, [*MASTER_OPTIONS, *master_options], SERVER_OPTIONS))
            self.machines.populate(self.s, masters, ['r1'] * servers, SERVER_DISK_MB)
            self.s.up()

    @contextlib.contextmanager
    def closed_on_error(self):
        with contextlib.ExitStack() as stack:
            stack.push(self)
            yield
            stack.pop_all()

    def next_host(self):
        """The address of the next gateway."""
        return self.s.volume_nodes[len(self.gateways)].host if self.is_hosted else self.network.new_host()

    def add_gateways(self, gateways):
        for gateway in gateways:
            if self.is_hosted:
                host(gateway, self.s.volume_nodes[len(self.gateways)])
            else:
                self.s.extras.append(gateway)
                self.network.connect(gateway)
            self.gateways.append(gateway)
            gateway.start()
        if self.is_hosted:
            self.s.up()

    def everybody(self):
        return self.s.everybody() + self.gateways

    def isolate(self, node, others):
        for other in others:
            self.network.cut(node, other)
            self.network.cut(other, node)

    def keep_evidence(self, directory):
        """The logs, the disks and all requests."""
        directory.mkdir(parents=True, exist_ok=True)
        for node in self.s.everybody():
            with contextlib.suppress(shutil.Error):  # files come and go
                shutil.copytree(node.data, directory / node.name, ignore=shutil.ignore_patterns('*ballast'), dirs_exist_ok=True)
        for node in self.everybody():
            (directory / f'{node}.log').write_text(node.log_text())
        (directory / 'requests').write_text(''.join(f'{r}\n' for r in sorted(self.checker.requests, key=lambda r: r.began)))
        say(f'the evidence is in {directory}')


class GatewayNemesis(Nemesis):
    """A subclass adds the faults of its gateways, and has recover(), finish() and stop_load().  Its round() counts `rounds`."""

    def __init__(self, rig, seed):
        super().__init__(rig.s, rig.network, seed)
        self.rig, self.s, self.checker, self.seed, self.rounds = rig, rig.s, rig.checker, seed, 0

    @classmethod
    def faults(cls):
        return [f for base in cls.__mro__ for f in vars(base).values() if hasattr(f, 'claims')]

    def any_server(self):
        return self.pick(self.s.volume_nodes)

    def any_master(self):
        return self.pick(self.s.nodes + [self.leader] * 3)

    def any_node(self):
        master = self.any_master()
        return [master, self.pick([self.s.volume_nodes[self.s.nodes.index(master)]])]

    def killed(self, nodes):
        for node in nodes:
            node.kill()
        yield
        for node in nodes:
            node.start()

    def frozen(self, node):
        node.freeze()
        yield
        node.thaw()

    def without_power(self, nodes):
        self.counts['(disks that lost unflushed bytes)'] += self.rig.machines.cut_power(nodes)
        yield
        for node in self.rng.sample(nodes, len(nodes)):
            node.start()
            time.sleep(self.rng.uniform(0, 0.3))

    def cut_off(self, node):
        everybody = self.rig.everybody()
        self.partition(node, self.rng.choice([everybody, everybody, self.s.nodes, self.s.volume_nodes, self.rig.gateways]),
                       self.rng.choice([1, 2, 2]))

    @fault('server')
    def kill_server(self):
        yield from self.killed([self.any_server()])

    @fault('server')
    def freeze_server(self):
        yield from self.frozen(self.any_server())

    @fault('server')
    def cut_off_server(self):
        self.cut_off(self.any_server())

    @fault('server')
    def cut_power_of_servers(self):
        yield from self.without_power([self.any_server() for _ in range(self.rng.choice([1, 1, 2]))])

    @fault('server')
    def fill_disks(self):
        """Another program takes all free space of one volume server or of all, until the round ends."""
        for _ in range(self.rng.choice([1, len(self.s.volume_nodes)])):
            self.network.fill(self.any_server())

    def wait_for_space(self):
        """The round has ended with acknowledged writes.  Those may have gone to the reserve, or to the other servers."""
        self.s.wait('free space on every volume server', lambda: all(v.has_space() for v in self.s.volume_nodes))
        self.s.wait('an assign without the reserve', lambda: ask(self.s.leader().master, '/dir/assign?collection=dfs-data')[0] == 200)

    @fault('master')
    def kill_masters(self):
        yield from self.killed([self.any_master() for _ in range(self.rng.choice([1, 1, 2]))])

    @fault('master')
    def freeze_master(self):
        yield from self.frozen(self.any_master())

    @fault('master')
    def cut_off_master(self):
        self.cut_off(self.any_master())

    @fault('server', 'master')
    def cut_power_of_node(self):
        yield from self.without_power(self.any_node())

    @fault('server', simulated=True)
    def slow_link(self):
        everybody = self.rig.everybody()
        self.slow_down(self.rng.choice(everybody), self.rng.choice([everybody, self.s.nodes, self.s.volume_nodes]))

    def hold(self):
        time.sleep(self.plan.choice([0.3, 1.5, 3, 4.5]))  # less and more than a lease, and than it takes a replica to become stale

    def run_rounds(self, faults, rounds):
        """Each fault leads a round in turn, and most have a second one beside them.  Goes on until every fault has been injected, and
        stops at the first violation."""
        queue = []
        self.recover()
        while (self.rounds < rounds or not all(self.counts[f.__name__] for f in faults)) and not self.checker.check():
            queue = queue or self.plan.sample(faults, len(faults))
            first = queue.pop()
            others = [f for f in faults if may_overlap(first, f)]
            second = self.plan.choices(others, [1 + (f in queue) * 9 for f in others]) if others and self.plan.random() < 0.8 else []
            queue = [f for f in queue if f not in second]
            self.strike(self.plan.sample([first, *second], 1 + len(second)))
            if GatewayNemesis.fill_disks in [first, *second]:
                self.wait_for_space()

    def share_of(self, faults):
        """With FAULT_PERCENT in the environment, the seed chooses that share of them."""
        percent = os.environ.get('FAULT_PERCENT')
        return self.plan.sample(faults, math.ceil(len(faults) * int(percent) / 100)) if percent else faults

    def report(self, c, faults, rounds, evidence):
        """Runs the rounds, and prints the counts of events.  After a failure, the directory `evidence` has the logs, disks and requests."""
        rig, began, passed = self.rig, time.monotonic(), False
        say(', '.join(f'{n} is {n.host}' for n in rig.everybody()))
        if len(rig.machines.images) < len(self.s.everybody()):
            say('without root and loop devices a power cut is only a kill')
        try:
            self.run_rounds(self.share_of(faults or self.faults()), rounds)
            if not self.checker.check():
                self.finish()
            self.checker.verdict(c)
            passed = not self.checker.findings
        finally:
            self.stop_load()
            print(f'# {self.rounds} rounds in {time.monotonic() - began:.0f} s')
            for what, count in sorted({**self.counts, **{f'({what})': n for what, n in self.checker.counts.items()}}.items()):
                print(f'# {count:9,} {what}')
            if evidence and not passed:
                self.checker.check()
                rig.keep_evidence(evidence)
        if not faults:  # a slow server is excluded only if its volumes can do without it
            check_pauses(c, self, with_slow_array=all(x['Replication'] != '001' for x in self.s.sets().values()))
