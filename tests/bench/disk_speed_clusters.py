"""The clusters of disk_speed.py.  Each has hosts of its own, so that the programs that are compared can take turns."""
import contextlib
import ctypes
import os
import pathlib
import statistics
import time

import block_devices
import production_systems
import scale_systems
from production_site import Machine, command
from scale_site import ARRAY_RESIDENT_MIB, FAST_CLIENT_LINKS, Host, PlainNode
from kit.system import run

IDLE_SAMPLE_S, IDLE_SAMPLES = 0.25, 5
QUIET_CORES, QUIET_SAMPLE_S, QUIET_SAMPLES_MAX = 0.06, 0.05, 100
DEVICE_FLUSHES = 15  # the index in /sys/block/*/stat


def process_cpu_s(pid):
    """It includes the threads that have ended."""
    clock = ctypes.c_int()
    if error := ctypes.CDLL(None).clock_getcpuclockid(pid, ctypes.byref(clock)):
        raise OSError(error, f'the CPU time of process {pid}')
    return time.clock_gettime(clock.value)


class XfsNode(PlainNode):
    """Both of its directories are in one XFS on a loop device, whose flushes are counted."""

    def __init__(self, network, stack):
        super().__init__(network)
        home = self.data.parent
        image, mount_point = home / 'image', home / 'xfs'
        mount_point.mkdir()
        command('truncate', '--size=200G', image)
        command('mkfs.xfs', '-q', '-K', '-l', 'size=64m', image)
        self.device = command('losetup', '--direct-io=on', '--show', '--find', image).strip()
        stack.callback(run, ['losetup', '--detach', self.device])
        command('mount', '-o', 'noatime', self.device, mount_point)
        stack.callback(run, ['umount', '--lazy', mount_point])
        self.data, self.ssd = mount_point / 'data', mount_point / 'ssd'

    def flushes(self):
        return int(pathlib.Path('/sys/block', os.path.basename(self.device), 'stat').read_text().split()[DEVICE_FLUSHES])


class Site:
    """What the systems of scale_systems.py need to know of their hosts.  `disks` is 'plain', 'xfs' or 'arrays'."""

    def __init__(self, stack, network, count, disks, build):
        def new_node():
            if disks != 'arrays':
                return XfsNode(network, stack) if disks == 'xfs' else PlainNode(network)
            node = Machine(network, os.path.join(build, 'tests/bench/raid10'), ARRAY_RESIDENT_MIB)
            node.attach_array(stack)
            return node
        self.client_host, self.subnet = network.NET + '1', network.NET + '0/24'
        self.clients, self.fast_client = [], Host(network, FAST_CLIENT_LINKS)
        self.read_verdict = self.flush_verdict = 'slow' if disks == 'arrays' else 'fast'
        self.machines = [new_node() for _ in range(count)]
        for node in self.machines:
            node.erase(True)

    @staticmethod
    def clock_environment():
        return {}


class Disk(block_devices.NbdDevice):
    """An export of one of a cluster's gateways."""

    def __init__(self, cluster: Measured, socket_path: pathlib.Path, export: str) -> None:
        super().__init__(str(cluster.home), socket_path, export)
        self.cluster, self.socket_path, self.export = cluster, socket_path, export

    def snapshot(self, name: object) -> Disk:
        self.cluster.command(self.cluster.dfs, 'nbd', 'snapshot', f'{self.export}@{name}')
        return Disk(self.cluster, self.socket_path, f'{self.export}@{name}')

    def make_cold(self):
        for node in self.cluster.site.machines:
            for path in node.data.rglob('*.dat'):
                with contextlib.suppress(FileNotFoundError), open(path, 'rb') as file:
                    os.fdatasync(file.fileno())
                    os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


class Measured(production_systems.System):
    """Its CPU time is that of the nodes, the gateway and the mount, beyond what they use when they are idle."""
    idle_cores = 0

    def node_options(self, machine: Host) -> list[str]:
        gateway = '-nbd', f'-nbd.unix={self.home}/own.sock', *(f'-nbd.{x[1:]}' for x in self.sharing_options('own'))
        return [*gateway * (machine is self.site.machines[0]), *self.options.server_option]

    def serve_disk(self, size_bytes: int, host: Host | None = None) -> Disk:
        """The first node's server serves the disk, or else a separate gateway on `host`."""
        name = 'apart' if host else 'own'
        socket_path = self.home / f'{name}.sock'
        self.wait('a disk', lambda: self.succeeds(self.dfs, 'nbd', 'create', name, f'-size={size_bytes}'))
        if host:
            options = '-dir=gateway', f'-unix={socket_path}', *self.sharing_options(name)
            self.clients.append(self.spawn('nbd', [*host.wrap, self.dfs, 'nbd', *options]))
        self.wait_for_socket(socket_path)
        return Disk(self, socket_path, name)

    def cpu_s(self):
        used = sum(process_cpu_s(process.pid) for process in self.server_processes() + self.clients)
        return used - self.idle_cores * time.monotonic()

    def cores_during(self, seconds):
        before = self.cpu_s()
        time.sleep(seconds)
        return (self.cpu_s() - before) / seconds

    def settle(self):
        """Waits for a checkpoint or the cleaner, whose work belongs to the load before it."""
        for _ in range(QUIET_SAMPLES_MAX):
            if self.cores_during(QUIET_SAMPLE_S) < QUIET_CORES:
                return

    def measure_idle(self):
        self.settle()
        self.idle_cores += statistics.median(self.cores_during(IDLE_SAMPLE_S) for _ in range(IDLE_SAMPLES))


class OneNode(Measured):
    """Without configured keys and certificates, as in bench/RESULTS.md."""

    def join(self, machines):
        node, = machines
        self.serve(node, self.dfs, 'server', f'-ip={node.host}', f'-dir={node.data}', *self.node_options(node))
        self.share_generated_key(node.data)


class Replicated(Measured, scale_systems.Dfs):
    """With three replicas, keys, TLS and journal directories."""
