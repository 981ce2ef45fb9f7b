#!/usr/bin/env python3
"""Compares a file system with 10 subvolumes and one with 10,000, on one server.  Each operation alternates between the two, and may
cost at most 1.5 times as much in the second, in time and in the server's CPU time.
ONLY=clone runs only the rest: a clone against `cp -a` between two mounts, snapshots, and read-only claims.  It needs root and grpcio."""
import collections
import concurrent.futures
import contextlib
import os
import statistics
import subprocess
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.fs.csi import MB, READ_ONLY, Controller, SecureServer, from_snapshot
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


def many_subvolumes(c):
    with contextlib.ExitStack() as stack:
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
        c.ok(f'{what}: {few * 1e6:.0f} and {many * 1e6:.0f} us, {many / few:.2f} times; CPU {many_cpu / few_cpu:.2f} times',
             max(many / few, many_cpu / few_cpu) <= LIMIT)


def seconds_of(function, *values):
    began = time.perf_counter()
    function(*values)
    return time.perf_counter() - began


def clone_against_cp(c, files, size, least):
    name, content = server.create(f'files{files}'), os.urandom(size)
    for directory in 'source', 'copy':
        server.create(f'{name}/{directory}')
    with Mount(server, f'{name}/source', [server.security]) as source, concurrent.futures.ThreadPoolExecutor(8) as pool:
        for i in range(0, files, 100):
            (source / str(i // 100)).mkdir()
        list(pool.map(lambda i: (source / f'{i // 100}/{i}').write_bytes(content), range(files)))
    server.must('snapshot', f'{name}/source@s')
    with Mount(server, f'{name}/source', [server.security]) as source, Mount(server, f'{name}/copy', [server.security]) as copy:
        cp = seconds_of(subprocess.check_call, ['cp', '-a', f'{source.path}/.', copy])
    clone = seconds_of(server.must, 'clone', f'{name}@s/source', f'{name}/clone')
    c.ok(f'cp -a {cp:.2f} s, clone {clone:.2f} s, {cp / clone:.2f} times as fast', cp / clone >= least)


def snapshots_and_read_only_clones(c, count, most_s):
    def together(begin):
        for call in [begin(str(i)) for i in range(count)]:
            call.result()
    parameters = {'fileSystem': server.create(f'claims{count}')}
    volume = controller.new_volume('source', parameters=parameters)
    taking = seconds_of(together, lambda name: controller.snapshot(name, volume))
    source = from_snapshot(controller.new_snapshot('0', volume))
    claiming = seconds_of(together, lambda name: controller.create(name, parameters=parameters, use=READ_ONLY, source=source))
    c.ok(f'snapshots {taking:.2f} s, read-only claims {claiming:.2f} s', max(taking, claiming) <= most_s)


o = arguments(__doc__)
checks = Checks()
isolate(checks)
with SecureServer(o.dfs).up() as server, Controller(server) as controller:
    run_cases(checks, [many_subvolumes, (clone_against_cp, 4000, 4096, 3), (clone_against_cp, 8, 64 * MB, 0.9),
                       (clone_against_cp, 1, 512 * MB, 0.9), (snapshots_and_read_only_clones, 1, 2), (snapshots_and_read_only_clones, 100, 5)])
checks.done()
