"""The three machines of production.py.  Each has a network namespace, XFS on a modelled array, and a directory on this machine's own disk
as its SSD.  The clients run in the script's namespace, which has no route to the outside."""
import concurrent.futures
import contextlib
import json
import os
import pathlib
import shutil

import servers  # noqa: F401 (it puts the kit on the path)
from kit.network import Namespaces
from kit.process import Process
from kit.system import run, temp_dir
from kit.wait import wait_for

KIB, MIB = 1 << 10, 1 << 20
NODES = 3
ARRAY_GIB = 500
DISK_MBPS = 150
ARRAY_COUNTERS = 'flushes', 'seeks', 'read', 'written'
QUEUE_SETTINGS = {'rotational': '1', 'scheduler': 'mq-deadline', 'read_ahead_kb': '1024'}  # as in docs/deployment.md
LOG_MIB = 64
COMMAND_S = 600


def command(*argv, cwd=None, env=None):
    """Returns the output, or raises RuntimeError with it."""
    status, output = run([str(x) for x in argv], COMMAND_S, cwd, env)
    if status != 0:
        raise RuntimeError(f'{argv[0]} {argv[1]} exited with {status}: {output[-900:]}')
    return output


def at_once(function, items):
    with concurrent.futures.ThreadPoolExecutor(len(items)) as pool:
        return list(pool.map(function, items))


def fio(*options):
    """Returns the requests a second."""
    output = command('fio', '--name=job', '--output-format=json', '--group_reporting', '--fallocate=none', *options)
    job = json.loads(output[output.index('{'):])['jobs'][0]
    return job['read']['iops'] + job['write']['iops']


def cpu_s(processes):
    ticks = 0
    for process in processes:
        fields = pathlib.Path(f'/proc/{process.pid}/stat').read_text().rpartition(')')[2].split()
        ticks += int(fields[11]) + int(fields[12])
    return ticks / os.sysconf('SC_CLK_TCK')


def array_counters(machines, names):
    """The sums over the arrays of these machines."""
    return {name: sum((machine.array / name).stat().st_size for machine in machines) for name in names}


class Machine:
    """`wrap` is the prefix of a command that runs on it."""

    def __init__(self, network, raid10, resident_mib):
        self.host = network.new_host()
        network.connect(self)
        home = pathlib.Path(temp_dir('dfs-bench-'))
        self.data, self.ssd, self.array = home / 'data', home / 'ssd', home / 'array'
        self.array.mkdir()
        self.model = Process([raid10, self.array, str(ARRAY_GIB), str(resident_mib)], home, 'raid10')
        self.device, self.link_mbit = None, 0
        self.log_device = None  # where XFS has its log, if that is not on the array

    def attach_array(self, stack):
        self.model.wait('the array', (self.array / 'disk').exists)
        stack.callback(run, ['umount', '--lazy', self.array])
        self.device = command('losetup', '--direct-io=on', '--show', '--find', self.array / 'disk').strip()
        stack.callback(run, ['losetup', '--detach', self.device])
        for name, value in QUEUE_SETTINGS.items():  # they would outlast the attachment
            path = pathlib.Path('/sys/block', os.path.basename(self.device), 'queue', name)
            selected = path.read_text().rpartition('[')[2].partition(']')[0]
            stack.callback(path.write_text, selected)
            path.write_text(value)
        stack.callback(self.unmount)

    def attach_log(self, stack):
        """From the next format on, the log of XFS is on the SSD."""
        image = self.array.with_name('log')
        image.write_bytes(bytes(LOG_MIB * MIB))
        self.log_device = command('losetup', '--direct-io=on', '--show', '--find', image).strip()
        stack.callback(run, ['losetup', '--detach', self.log_device])  # it takes effect after the unmount

    def unmount(self):
        if self.data.is_mount():
            wait_for(f'the unmount of {self.data}', lambda: run(['umount', self.data])[0] == 0)

    def format_array(self):
        self.unmount()
        os.truncate(self.array / 'disk', ARRAY_GIB << 30)
        outside = [f'logdev={self.log_device}'] if self.log_device else []
        log = ','.join([*(outside or ['su=32k']), f'size={LOG_MIB}m'])
        command('mkfs.xfs', '-q', '-f', '-K', '-d', 'su=512k,sw=2', '-l', log, self.device)
        command('mount', '-o', ','.join(['noatime', *outside]), self.device, self.data)

    def settle(self):
        """Also waits until a controller has written its cache, so that no load pays for the one before it."""
        command('sync', '--file-system', self.data)
        wait_for('the cache of the array', lambda: (self.array / 'backlog').stat().st_size < MIB, COMMAND_S)

    def erase(self, uses_array):
        self.unmount()
        for directory in self.data, self.ssd:
            shutil.rmtree(directory, ignore_errors=True)
            directory.mkdir()
        if uses_array:
            self.format_array()

    def limit_link(self, mbit: int) -> None:
        """In both directions; 0 removes the limit."""
        for wrap, device in ([], 'to' + self.host.rpartition('.')[2]), (self.wrap, 'eth0'):
            if mbit:
                command(*wrap, 'tc', 'qdisc', 'replace', 'dev', device, 'root', *f'tbf rate {mbit}mbit burst 128k latency 20ms'.split())
            elif self.link_mbit:
                command(*wrap, 'tc', 'qdisc', 'del', 'dev', device, 'root')
        self.link_mbit = mbit

    def evict(self):
        for path in self.data.rglob('*'):
            with contextlib.suppress(OSError), open(path, 'rb') as file:
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)

    def connections_opened(self):
        counters = command(*self.wrap, 'grep', '^Tcp: [0-9]', '/proc/self/net/snmp').split()
        return int(counters[5])


class Testbed:
    def __init__(self, stack, raid10, resident_mib):
        network = stack.enter_context(Namespaces())
        self.client_host, self.subnet = network.NET + '1', network.NET + '0/24'
        self.machines = [Machine(network, raid10, resident_mib) for _ in range(NODES)]
        for machine in self.machines:
            machine.attach_array(stack)

    def set_model(self, has_controller: bool, slowdown: int = 1) -> None:
        for machine in self.machines:
            os.truncate(machine.array / 'controller', int(has_controller))
            os.truncate(machine.array / 'slowdown', slowdown)

    def set_speed(self, disk_mbps: int = DISK_MBPS, link_mbit: int = 0) -> None:
        for machine in self.machines:
            os.truncate(machine.array / 'mbps', disk_mbps)
            machine.limit_link(link_mbit)

    def erase(self, uses_arrays=True):
        at_once(lambda machine: machine.erase(uses_arrays), self.machines)
        self.settle()

    def sync(self):
        at_once(lambda machine: command('sync', '--file-system', machine.data), self.machines)

    def settle(self) -> None:
        at_once(Machine.settle, self.machines)

    def evict(self):
        """Afterwards the nodes' files are read from their disks."""
        self.settle()
        for machine in self.machines:
            machine.evict()

    def counters(self):
        """The sums over all machines."""
        counts = array_counters(self.machines, ARRAY_COUNTERS)
        counts['connections'] = sum(m.connections_opened() for m in self.machines)
        counts['arrays_cpu_s'] = cpu_s(m.model for m in self.machines)
        return counts
