"""Where nodes run whose links can be cut and whose disks can be filled.  All three kinds have the same calls:

    add(cluster, kind)     one more node, with an address and a master's disk of its own
    new_host()             an address for a node that the caller makes, and then hands to connect(node)
    cut(a, b, ports)       what a sends to b is lost; with ports, only on connections that have one of them
    fill(node)             its master's disk is full; to be repeated, for a master gives up its reserve
    heal()                 all is well again

`has_small_disks` says whether disks are file systems of their own.  If not, a full one rejects writes but still reports free space.

The test itself reaches every node all the time."""
import contextlib
import ctypes
import errno
import itertools
import os
import pathlib
import shutil
import subprocess
import threading

from kit import exemptions, simulation
from kit.key_socket import offered_key
from kit.node import start_observers
from kit.system import preload, run, small_disk, temp_dir

CLONE_NEWNS, CLONE_NEWNET = 0x20000, 0x40000000
os.environ['PATH'] += ':/usr/sbin'
os.environ['no_proxy'] = '*'


def sh(*argv, script=None):
    subprocess.run(argv, input=script, text=True, check=True)


def preloaded(node, shim, **more):
    """The environment of a node that runs with node_faults.c."""
    return {'LD_PRELOAD': shim, 'NODE_DIR': os.path.realpath(node.mdir),
            'ASAN_OPTIONS': os.environ.get('ASAN_OPTIONS', '') + ':verify_asan_link_order=0', **more}


class Network(contextlib.ExitStack):
    hosts = 1
    has_small_disks = True

    def __init__(self):
        super().__init__()
        self.fillers = set()

    def new_host(self):
        self.hosts += 1
        return f'{self.NET}{self.hosts}'

    def add(self, cluster, kind=None):
        node = cluster.add(self.new_host(), kind)
        self.connect(node)
        if self.has_small_disks:
            node.mdir = self.enter_context(small_disk('72m'))  # on a smaller one a master keeps no reserve
        return node

    def fill(self, node, disk=None):
        """`disk` is another small file system of the node."""
        path = pathlib.Path(disk or node.mdir, 'filler')
        self.fillers.add(path)
        with open(path, 'ab', buffering=0) as f:
            with contextlib.suppress(OSError):  # written blocks would take the memory that backs the disk
                os.posix_fallocate(f.fileno(), 0, shutil.disk_usage(path).free)
            try:
                with contextlib.suppress(OSError):  # these blocks take no memory in the disk's image
                    os.posix_fallocate(f.fileno(), f.tell(), shutil.disk_usage(path).free)
                while True:
                    f.write(bytes(1 << 20))
            except OSError as e:
                if e.errno != errno.ENOSPC:
                    raise

    def heal(self):
        while self.fillers:
            (path := self.fillers.pop()).unlink(missing_ok=True)
            run(['sync', path.parent])  # or a power cut would bring the file back


class Namespaces(Network):
    """A network namespace for each node, on a bridge.  This process first moves into a network and a mount namespace of its own, so
    nothing of the machine's is touched and nothing outlives it.  Every namespace gets the key of each master, as all hosts of the
    simulation do, so the script needs no tokens."""
    NET = '10.92.2.'

    def __init__(self):
        super().__init__()
        if ctypes.CDLL(None, use_errno=True).unshare(CLONE_NEWNS | CLONE_NEWNET) != 0:
            raise OSError(ctypes.get_errno(), 'unshare')
        sh('mount', '--make-rprivate', '/')
        sh('ip', '-batch', '-', script=f'link set lo up\nlink add name hub address 02:00:00:00:00:01 type bridge\n'
           f'address add {self.NET}1/24 dev hub\nlink set hub up\n')
        self.handles = self.enter_context(small_disk('1m'))
        self.deaf = set()
        self.namespaces, self.masters, self.offers, self.offering = [None], {}, set(), threading.Lock()
        if exemptions.DECLARED.isdisjoint({'key', 'proofs'}):
            start_observers.append(self.note_start)
            self.callback(start_observers.remove, self.note_start)

    def note_start(self, node):
        if node.kind != 'volume':
            self.masters[node.port] = node
            self.offer_keys()

    def offer_keys(self):
        with self.offering:  # cases may run side by side
            for port, namespace in set(itertools.product(self.masters, self.namespaces)) - self.offers:
                self.offers.add((port, namespace))
                self.enter_context(offered_key(port, lambda port=port: self.masters[port].key_file.path(), namespace))

    @staticmethod
    def possible():
        probe = 'ip link add name hub type bridge && ip link add name v1 type veth peer name v2 && nft add table ip cuts'
        return run(['unshare', '--net', '--mount', 'sh', '-c', probe])[0] == 0

    def connect(self, node):
        link = 'to' + node.host.removeprefix(self.NET)
        handle = pathlib.Path(self.handles, link)
        handle.touch()
        sh('unshare', f'--net={handle}', 'ip', 'link', 'add', 'name', 'eth0', 'type', 'veth', 'peer', 'name', link, 'netns', str(os.getpid()))
        sh('ip', 'link', 'set', link, 'master', 'hub', 'up')
        node.wrap = ['nsenter', f'--net={handle}']
        sh(*node.wrap, 'ip', '-batch', '-', script=f'link set lo up\naddress add {node.host}/24 dev eth0\nlink set eth0 up\n')
        sh(*node.wrap, 'nft', 'add table ip cuts; add chain ip cuts arriving { type filter hook input priority 0; }')
        self.namespaces.append(handle)
        self.offer_keys()

    def cut(self, a, b, ports=()):
        matches = [f'tcp {end} {port}' for port in ports for end in ('sport', 'dport')] or ['']
        sh(*b.wrap, 'nft', '; '.join(f'add rule ip cuts arriving ip saddr {a.host} {x} drop' for x in matches))
        self.deaf.add(b)

    def heal(self):
        while self.deaf:
            sh(*self.deaf.pop().wrap, 'nft', 'flush chain ip cuts arriving')
        super().heal()


class Preload(Network):
    """The same without root: a loopback address for each node, and a library that is loaded into it."""
    NET = '127.0.0.'
    has_small_disks = False

    def __init__(self):
        super().__init__()
        self.shim, self.faults = preload('node_faults'), pathlib.Path(temp_dir())

    def connect(self, node):
        node.env = {**(node.env or {}), **preloaded(node, self.shim, FAULTS=str(self.faults), NODE_HOST=node.host)}

    def cut(self, a, b, ports=()):
        for port in ports or [0]:
            (self.faults / f'{a.host}-{b.host}-{port}').touch()

    def fill(self, node):
        (self.faults / f'{node.host}-full').touch()

    def heal(self):
        for path in self.faults.iterdir():
            path.unlink()


class Simulated(Network):
    """The network of the simulation, in which a link can also be slow.  All instances have the same addresses, so use one at a time."""
    NET = '10.92.2.'

    def __init__(self):
        super().__init__()
        self.has_small_disks = simulation.may_mount()
        self.full = contextlib.ExitStack()
        self.callback(simulation.control.sim_heal_links)

    def connect(self, node):
        node.env = {**(node.env or {}), 'SIM_HOST': node.host}

    def cut(self, a, b, ports=()):
        for port in ports or [0]:
            simulation.impair_link(a.host, b.host, port)

    def delay(self, a, b, ms):
        simulation.impair_link(a.host, b.host, 0, ms)

    def limit(self, nodes, mbit, loss_percent=0):
        """Limits each link between these nodes."""
        for a, b in itertools.permutations(nodes, 2):
            simulation.limit_link(a.host, b.host, mbit, loss_percent)

    def fill(self, node, disk=None):
        if self.has_small_disks:
            super().fill(node, disk)
        else:
            self.full.enter_context(simulation.disk_at(disk or node.mdir).fault('full'))

    def heal(self):
        simulation.control.sim_heal_links()
        self.full.close()
        super().heal()


def make_network(namespaces=True):
    """Call it before any thread is started.  With NETWORK=preload in the environment even root uses no namespaces."""
    if simulation.ACTIVE:
        return Simulated()
    kind = Namespaces if namespaces and os.environ.get('NETWORK') != 'preload' and Namespaces.possible() else Preload
    print(f'# faults by {kind.__name__.lower()}', flush=True)
    return kind()
