"""The hosts of scale.py, and the hardware that limits them: their links, or a modelled array in each node.  Either is so slow that the
machine's processors hardly matter.  No route leads out of the namespaces."""
import contextlib
import os
import pathlib
import shutil
import tempfile

from production_site import KIB, Machine, array_counters, at_once, fio
from kit.fs.mounts import c_call
from kit.network import CLONE_NEWNET, Namespaces, sh
from kit.system import temp_dir
from slow_clock import SlowClock

REPLICAS = 3
TARGET_LIMIT, TARGET_NODES = 'links', 12  # the targets are for this cluster
CLIENT_COUNT = 8
LINK_MBIT = 40
CLIENT_LINKS, FAST_CLIENT_LINKS = 2, 10  # multiples of a node's link
SMALL_FACTOR = 0.1  # of the links' rate, for small requests
PAYLOAD_SHARE = 1448 / 1514  # what the headers of Ethernet, IP and TCP leave
UNLIMITED_BYTES_PER_S = 1e9
ARRAY_SLOWDOWN = 20
ARRAY_RESIDENT_MIB = 64
ARRAY_WRITE_S = 1.25  # of real disks, so that the steady state between 10 % and 90 % lasts a second
PROBE_S = 8


class Host:
    """`host` is its address, and `wrap` the prefix of a command that runs on it."""

    def __init__(self, network, links=1):
        self.host, self.links = network.new_host(), links
        network.connect(self)
        self.port = 'to' + self.host.removeprefix(network.NET)
        # Larger segments would leave a slow link in bursts.
        sh(*self.wrap, 'ip', '-batch', '-',
           script=f'link set eth0 gso_max_size 16384\nroute change {network.NET}0/24 dev eth0 congctl lock cubic\n')

    def enter(self):
        """The sockets that this thread creates from now on belong to the host."""
        with open(self.wrap[1].removeprefix('--net=')) as handle:
            c_call('setns', handle.fileno(), CLONE_NEWNET)

    def limit_link(self, bytes_per_s):
        queue = ['root', 'tbf', 'rate', f'{bytes_per_s:.0f}bps', 'burst', f'{max(bytes_per_s / 100, 20000):.0f}',
                 'limit', f'{max(bytes_per_s / 10, 100000):.0f}']
        sh('tc', 'qdisc', 'replace', 'dev', self.port, *queue)
        sh(*self.wrap, 'tc', 'qdisc', 'replace', 'dev', 'eth0', *queue)


class PlainNode(Host):
    """Its directories are on this machine's own disk."""

    def __init__(self, network):
        super().__init__(network)
        home = pathlib.Path(temp_dir('dfs-bench-'))
        self.data, self.ssd = home / 'data', home / 'ssd'

    def erase(self, _uses_array):
        for directory in self.data, self.ssd:
            shutil.rmtree(directory, ignore_errors=True)
            directory.mkdir()


class Hardware:
    """`machines` are the nodes of the current cluster, and `probes` the bytes a second that one of them was measured to allow.
    A subclass provides:

    limit(is_small), unlimit()         slow the hardware down for a measurement, and end that
    work()                             for each direction, a counter of bytes for each node
    costs()                            further counters of all nodes, by their names
    bound(kind, clients, is_small)     the payload in bytes a second that the hardware allows
    flush(), evict()                   wait for the caches, and empty them"""

    def __init__(self, network):
        self.client_host, self.subnet = network.NET + '1', network.NET + '0/24'
        self.clients = [Host(network, CLIENT_LINKS) for _ in range(CLIENT_COUNT)]
        self.fast_client = Host(network, FAST_CLIENT_LINKS)
        self.nodes, self.machines, self.probes = [], [], {}

    def load_s(self, _kind, seconds):
        """How long a load lasts at its bound, if `seconds` were asked for."""
        return seconds

    def clock_environment(self):
        """What the processes of dfs need to keep pace with the hardware."""
        return {}

    def new_cluster(self, count):
        self.machines = self.nodes[:count]
        self.unlimit()
        at_once(lambda machine: machine.erase(True), self.machines)


class Links(Hardware):
    read_verdict = flush_verdict = 'fast'
    has_caches = False

    def __init__(self, _stack, network, count, _build):
        super().__init__(network)
        self.nodes = [PlainNode(network) for _ in range(count)]

    @staticmethod
    def link_bytes_per_s(is_small):
        return LINK_MBIT * 1e6 / 8 * (SMALL_FACTOR if is_small else 1)

    def hosts(self):
        return [*self.machines, *self.clients, self.fast_client]

    def limit(self, is_small):
        at_once(lambda host: host.limit_link(host.links * self.link_bytes_per_s(is_small)), self.hosts())

    def unlimit(self):
        at_once(lambda host: host.limit_link(UNLIMITED_BYTES_PER_S), self.hosts())

    def work(self):
        lines = pathlib.Path('/proc/thread-self/net/dev').read_text().splitlines()[2:]
        ports = {name.strip(): counters.split() for name, _, counters in (line.partition(':') for line in lines)}
        return [[int(ports[machine.port][column]) for machine in self.machines] for column in (0, 8)]

    def costs(self):
        return {}

    def bound(self, kind, clients, is_small):
        """A write enters three nodes, also through a relay or an S3 gateway, because that can use a replica on its own node.
        A GET leaves two nodes, unless its gateway is one of the three that have it."""
        count = len(self.machines)
        crossings = {'write': REPLICAS, 'read': 1, 'get': 2 - REPLICAS / count}[kind]
        links = min(count / crossings, sum(client.links for client in clients))
        return links * self.link_bytes_per_s(is_small) * PAYLOAD_SHARE

    def flush(self):
        pass

    def evict(self):
        pass


class Disks(Hardware):
    """The bounds follow from what fio gets from one array.  The clocks of dfs are slowed with the arrays, because otherwise its probes and
    checkpoints would come too often, and its waits for other writers would end too early."""
    read_verdict = flush_verdict = 'slow'
    has_caches = True
    slowdown = ARRAY_SLOWDOWN

    def __init__(self, stack, network, count, build):
        super().__init__(network)
        self.nodes = [Machine(network, os.path.join(build, 'tests/bench/raid10'), ARRAY_RESIDENT_MIB) for _ in range(count)]
        for node in self.nodes:
            node.attach_array(stack)
        self.clock = None
        self.probes = self.probe_all()

    def new_cluster(self, count):
        self.clock = SlowClock(self.slowdown)
        super().new_cluster(count)

    def load_s(self, kind, seconds):
        return max(seconds, ARRAY_WRITE_S * self.slowdown) if kind == 'write' else seconds

    def clock_environment(self):
        return self.clock.environment

    def probe_all(self):
        self.new_cluster(1)
        return {'write': self.probe('write', 1024), 'read': self.probe('randread', 1024), 'small read': self.probe('randread', 4)}

    def probe(self, pattern, kib):
        """Returns bytes a second."""
        with tempfile.NamedTemporaryFile(dir=self.machines[0].data) as file:
            job = [f'--filename={file.name}', '--size=512m', '--direct=1', '--ioengine=libaio', '--iodepth=8']
            fio(*job, '--rw=write', '--bs=1m', '--end_fsync=1')
            self.limit(False)
            requests_per_s = fio(*job, f'--rw={pattern}', f'--bs={kib}k', f'--runtime={PROBE_S}', '--ramp_time=3')
            self.unlimit()
        return requests_per_s * kib * KIB

    def set_slowdown(self, factor):
        for machine in self.machines:
            os.truncate(machine.array / 'slowdown', factor)

    def limit(self, _is_small):
        self.clock.slow_down()
        self.set_slowdown(self.slowdown)

    def unlimit(self):
        self.set_slowdown(1)

    def work(self):
        return [[sum(array_counters([machine], ('read', 'written')).values()) for machine in self.machines]]

    def costs(self):
        return array_counters(self.machines, ('seeks', 'flushes'))

    def bound(self, kind, _clients, is_small):
        if kind == 'write':
            return len(self.machines) * self.probes['write'] / REPLICAS
        return len(self.machines) * self.probes['small read' if is_small else 'read']

    def flush(self):
        at_once(Machine.settle, self.machines)

    def evict(self):
        self.flush()
        at_once(Machine.evict, self.machines)


LIMITS = {'links': Links, 'disks': Disks}


@contextlib.contextmanager
def hardware(limit, count, build):
    """Call it before any thread is started."""
    with contextlib.ExitStack() as stack:
        yield LIMITS[limit](stack, stack.enter_context(Namespaces()), count, build)
