#!/usr/bin/env python3
"""Compares a file system with 10 subvolumes and one with 10,000, on one server.  Each operation alternates between the two, and may
cost at most 1.5 times as much in the second, in time and in the server's CPU time.  It needs root and grpcio."""
import collections
import contextlib
import os
import statistics
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments
from kit.fs.csi import Controller, SecureServer
from kit.fs.mounts import Mount, isolate
from kit.system import temp_dir

SIZES = {'few': 10, 'many': 10000}
ROUNDS, CREATIONS, BATCH, LIMIT = 200, 40, 10, 1.5
OPERATIONS = {
    'create and write': lambda d: (d / 'f').write_bytes(bytes(4096)),
    'open and read': lambda d: (d / 'f').read_bytes(),
    'list': os.listdir,
    'statfs': os.statvfs,
    'rename': lambda d: os.rename(d / 'f', d / 'g'),
    'unlink': lambda d: os.unlink(d / 'g'),
}
samples = collections.defaultdict(lambda: collections.defaultdict(list))


def measure(what, name, function, *values):
    cpu_clock = ~server.pid << 3 | 2  # as clock_getcpuclockid() gives it
    began, cpu_began = time.perf_counter(), time.clock_gettime(cpu_clock)
    function(*values)
    samples[what][name].append((time.perf_counter() - began, time.clock_gettime(cpu_clock) - cpu_began))


def create_claims(name, claims):
    """The CSI controller needs no process for each."""
    for call in [controller.create(str(x), parameters={'fileSystem': name}) for x in claims]:
        call.result()


def confined_mount(name):
    key = '-keyFile=' + os.path.join(temp_dir(), 'key')
    server.must('key', 'new', f'{name}/0', key)
    return Mount(server, name, [key])


o = arguments(__doc__)
checks = Checks()
isolate(checks)
with SecureServer(o.dfs).up() as server, Controller(server) as controller, contextlib.ExitStack() as stack:
    for name, count in SIZES.items():
        server.create(name)
        for first in range(0, count, BATCH):
            create_claims(name, range(first, first + BATCH))
    whole = {name: stack.enter_context(Mount(server, name, [server.security])) for name in SIZES}
    confined = {name: stack.enter_context(confined_mount(name)) for name in SIZES}
    for i in range(ROUNDS):
        for what, operation in OPERATIONS.items():
            for name in sorted(SIZES, reverse=i % 2):
                measure(f'{what}, confined', name, operation, confined[name].path)
                measure(f'{what}, in changing subvolumes', name, operation, whole[name] / str(1 + i * 47 % (SIZES[name] - 1)))
    for i in range(CREATIONS):
        for name in sorted(SIZES, reverse=i % 2):
            measure('create a subvolume', name, create_claims, name, [f'new{i}'])
            controller.delete(f'{name}/new{i}').result()
for what, of in samples.items():
    (few, few_cpu), (many, many_cpu) = ([statistics.median(column) for column in zip(*of[name])] for name in SIZES)
    checks.ok(f'{what}: {few * 1e6:.0f} and {many * 1e6:.0f} us, {many / few:.2f} times; CPU {many_cpu / few_cpu:.2f} times',
              max(many / few, many_cpu / few_cpu) <= LIMIT)
checks.done()
