#!/usr/bin/env python3
"""Counts what one replicated write costs three `dfs server` nodes: system calls, context switches, flushes and CPU time.  The counts
include the write's assign.  Several programs are measured in alternating rounds.  It needs perf and the right to use tracepoints."""
import argparse
import contextlib
import json
import os
import signal
import statistics
import subprocess
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.cluster import Cluster
from kit.system import temp_dir

TOTALS = {'calls': 'raw_syscalls:sys_enter', 'switches': 'context-switches', 'cpu_us': 'task-clock'}
CALLS = ['fdatasync', 'futex', 'epoll_wait', 'recvfrom', 'sendto', 'sendmsg', 'write', 'pwrite64', 'pwritev', 'lseek', 'statx', 'epoll_ctl']
EVENTS = {**TOTALS, **{name: f'syscalls:sys_enter_{name}' for name in CALLS}}


def device_counter(directory, index):
    device = os.stat(directory).st_dev
    with open(f'/sys/dev/block/{os.major(device)}:{os.minor(device)}/stat') as f:
        return int(f.read().split()[index])


def device_flushes(directory):
    """The flushes that the directory's block device has completed, for all processes."""
    return device_counter(directory, 15)


def device_busy_s(directory):
    """The time during which that device has had requests.  It is 0 if the file system has no device."""
    try:
        return device_counter(directory, 9) / 1000
    except FileNotFoundError:
        return 0


class Nodes(Cluster):
    """Three running nodes with default options, whose volumes exist already."""

    def __init__(self, dfs, client, replication='001', options=()):
        super().__init__(dfs, 3, 'server', ['-volume.max=30', '-master.volumeSizeLimitMB=2048', *options])
        self.client, self.replication, self.directory = client, replication, temp_dir()

    def prepare(self):
        self.up().write(1024, 2000, 16)
        return self

    def write(self, size, n, clients):
        """Returns the writes per second."""
        report = os.path.join(self.directory, 'report.json')
        subprocess.run([self.client, 'benchmark', '-server', self.leader().master, '-replication', self.replication, '-writeOnly',
                        f'-size={size}', f'-n={n}', f'-c={clients}', '-list', os.path.join(self.directory, 'list'), '-json', report],
                       check=True, capture_output=True)
        with open(report) as f:
            return n / json.load(f)['phases'][0]['seconds']

    def cost(self, size=1024, n=10000, clients=16):
        """{figure: its value for one write}, and the rate as 'per_s'."""
        for _ in range(5):  # perf gives up if a thread exits while it attaches
            if figures := self.try_cost(size, n, clients):
                return figures
        raise RuntimeError('perf cannot count tracepoints')

    def try_cost(self, size, n, clients):
        table = os.path.join(self.directory, 'counts')
        orders, acks = os.pipe(), os.pipe()
        with contextlib.ExitStack() as stack:
            for fd in (*orders, acks[0]):
                stack.callback(os.close, fd)
            perf = stack.enter_context(subprocess.Popen(
                ['perf', 'stat', '-x,', '-o', table, '-D', '-1', f'--control=fd:{orders[0]},{acks[1]}', '-e', ','.join(EVENTS.values()),
                 '-p', ','.join(str(node.pid) for node in self.nodes)], pass_fds=(orders[0], acks[1]), stderr=subprocess.DEVNULL))
            stack.callback(perf.send_signal, signal.SIGINT)
            os.close(acks[1])
            os.write(orders[1], b'enable\n')
            if not os.read(acks[0], 16):
                return None
            before = device_flushes(self.directory)
            rate = self.write(size, n, clients)
            flushes = device_flushes(self.directory) - before
        with open(table) as f:
            counts = {row[2]: float(row[0]) for row in (line.split(',') for line in f) if len(row) > 2 and row[0][0].isdigit()}
        counts['task-clock'] *= 1000
        return {'per_s': rate, 'device_flushes': flushes / n, **{name: counts.get(event, 0) / n for name, event in EVENTS.items()}}


def main():
    a = argparse.ArgumentParser(description=__doc__)
    a.add_argument('dfs', nargs='+', help='the programs; the first is also the client of all')
    a.add_argument('--size', type=int, default=1024)
    a.add_argument('--n', type=int, default=10000, help='writes in each round')
    a.add_argument('--clients', type=int, nargs='+', default=[16])
    a.add_argument('--rounds', type=int, default=3)
    a.add_argument('--replication', default='001')
    a.add_argument('--option', action='append', default=[], help='for the servers, as --option=-volume.durability=none')
    o = a.parse_args()
    programs = [os.path.abspath(path) for path in o.dfs]
    with contextlib.ExitStack() as stack:
        clusters = [stack.enter_context(Nodes(path, programs[0], o.replication, o.option)).prepare() for path in programs]
        for clients in o.clients:
            rounds = [[nodes.cost(o.size, o.n, clients) for nodes in clusters] for _ in range(o.rounds)]
            print(f'{clients} clients, medians:', *o.dfs)
            for figure in rounds[0][0]:
                print(f'{figure:>16}', *(f'{statistics.median(r[i][figure] for r in rounds):10.2f}' for i in range(len(clusters))))


if __name__ == '__main__':
    main()
