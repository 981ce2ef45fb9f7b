#!/usr/bin/env python3
"""Measures what may grow with the size of a store, and prints the tables of bench/SIZES.md.  It needs root.

fill_names.c and fill_disk.c fill one `dfs server`, and the real commands then run on it.  Most figures are counts, which other work on the
machine does not change.  10^7 names take about 6 GB of disk, 3 GiB of memory and ten minutes of CPU, and --names 8 ten times as
much disk and CPU.  The exit status says only whether everything could be measured."""
import argparse
import contextlib
import json
import os
import pathlib
import random
import re
import shutil
import socket
import subprocess
import sys
import tempfile
import time
import traceback

import report
import servers
from kit.client import NoResponse, get
from kit.fs.mounts import Mount
from kit.nbd import BLOCK, BLOCK_STATUS, Disks, Gateway
from kit.network import Namespaces
from kit.node import Node
from kit.process import daemon_environment
from kit.s3.servers import ADMIN_ENVIRONMENT, S3Endpoint, empty_trash
from kit.security.machines import key_path
from kit.system import free_port, temp_dir
from production_site import Machine, command, cpu_s

BUCKET, FILE_SYSTEM, DISK = 'many', 'many', 'many'
SAMPLES, PIPELINE = 4000, 200
OBJECT_STRIDE, FILE_STRIDE = 64, 128  # fewer rows than a block of the index has
DISK_BYTES, DISK_PROBES = 4 << 40, 5
PROBES = [DISK_BYTES // DISK_PROBES * number // (2 * BLOCK) * 2 * BLOCK for number in range(DISK_PROBES)]
PROBE_CONTENT = random.Random(2).randbytes(BLOCK)
FREED_OBJECTS, FREED_BYTES = 50000, 16 << 10
LONG_S = 7200

BY_NAMES = (('backup', 'backup after one change, MB transferred', 5),
            ('head', 'index reads for a random HEAD, warm', 0.1),
            ('stat', 'index reads for a random `stat`, warm', 0.1),
            ('s3 check', 'memory of `s3 check`, MiB', 256),
            ('fs check', 'memory of `fs check`, MiB', 256),
            ('s3 du s', '`dfs du` of the bucket after a start, s for a million names', 10),
            ('s3 du CPU', 'its CPU time in command and server, s for a million names', None),
            ('s3 du MiB', 'the memory of the command, MiB', 256),
            ('fs du s', '`dfs du` of the file system after a start, s for a million names', 10),
            ('fs du CPU', 'its CPU time in command and server, s for a million names', None),
            ('fs du MiB', 'the memory of the command, MiB', 256),
            ('du table', 'the table of `dfs du`, s', 1),
            ('disk s', 'first read of a 4 TiB disk with so many scattered blocks, s', 3),
            ('disk CPU', 'its CPU time in gateway and server, s', None),
            ('disk MiB', 'the memory of its gateway, MiB', 256),
            ('disk MB', 'what that read transfers, MB', None),
            ('map s', 'its whole block map, s', None),
            ('map CPU', 'the CPU time of that, s', None),
            ('map MiB', 'the memory then, MiB', None),
            ('map MB', 'what that transfers, MB', None))
FULL_DISK = (('full s', 'first read, s', 3),
             ('full CPU', 'its CPU time in gateway and server, s', None),
             ('full MiB', 'the memory of its gateway, MiB', 256),
             ('full MB', 'what that read transfers, MB', None))
ON_ARRAY = (('freed', 'objects freed a second, from the start of a purge', 3000),
            ('freed reads', 'reads of the array for each', None),
            ('freed seeks', 'seeks for each', None),
            ('freed flushes', 'flushes for each', None),
            ('freed CPU', 'CPU time of the server for each, ms', None),
            ('start s', 'first GET after a kill, with {volumes:,} volumes, s', 3),
            ('start seeks', 'seeks until then', None))
METHOD = """{machine} One `dfs server` has default settings, and one S3 partition. Objects have keys of 100 bytes and a needle of one byte.
Files are empty, and have names of 20 bytes.
The disk's first read is the worst of {probes}, each after a clean stop of its gateway."""


class Store(S3Endpoint, Node):
    """A `dfs server` with default settings, whose gateways are chosen at each start."""

    def __init__(self, o, *options):
        super().__init__(o.dfs, 'server', 'server', ['-volume.max=10000', '-volume.scrubDays=0', *options], ADMIN_ENVIRONMENT)
        self.choose_s3_ports()
        self.masters, self.fs_port, self.fixed_options = self.full, free_port(), self.options

    def __exit__(self, *_):
        self.abort()
        shutil.rmtree(self.directory, ignore_errors=True)

    def serve(self, gateway=None, wait=True):
        """Stops the server cleanly if it runs, and starts it with the gateway 's3' or 'fs', or with none."""
        if self.running:
            self.end()
        own = {'s3': ['-s3', '-s3.partitions=1', f'-s3.port={self.s3_port}', f'-s3.port.peer={self.peer_port}'],
               'fs': ['-fs', f'-fs.port.peer={self.fs_port}'], None: []}
        self.options = [*self.fixed_options, *own[gateway]]
        self.start()
        if wait:
            self.wait_loaded(LONG_S).wait('the volume server', self.nodes)
        if wait and gateway == 's3':
            self.wait_serving()
        if wait and gateway == 'fs':
            self.wait('the file systems', lambda: self.listens(self.fs_port) and self.command('fs', 'ls')[0] == 0)

    def measured(self, *words):
        """Runs a command that must succeed, and returns its peak memory in MiB.  That is at least this script's."""
        with tempfile.TemporaryFile() as output:
            process = subprocess.Popen([self.dfs, *words, '-master=' + self.masters], stdout=output, stderr=output, env=daemon_environment())
            _, status, usage = os.wait4(process.pid, 0)
            process.returncode = os.waitstatus_to_exitcode(status)
            if process.returncode != 0:
                output.seek(0)
                raise RuntimeError(f'dfs {" ".join(words)} exited with {process.returncode}: {output.read()[-900:]}')
        return usage.ru_maxrss / 1024

    def sum_of(self, pattern):
        """The sum of the volume server's samples that match."""
        lines = get(f'http://{self.volume}/metrics')[2].decode().splitlines()
        return sum(float(line.split()[-1]) for line in lines if not line.startswith('#') and re.search(pattern, line))

    def reads_for_each(self, lookup, count, stride):
        """Warms the cache with every block of the index, and then looks up names that were not used for that."""
        lookup(range(0, count, stride))
        sample = [number | 1 for number in random.Random(1).sample(range(count), SAMPLES)]
        before = self.sum_of('request_total.*"GET"')
        lookup(sample)
        return (self.sum_of('request_total.*"GET"') - before) / SAMPLES


def fill(o, store, program, *words):
    subprocess.run([os.path.join(o.build, 'tests/bench', program), *map(str, words)], check=True,
                   env={**daemon_environment(), 'DFS_KEY_PATH': key_path(store)})


def traffic_mb():
    """What all processes have sent to one another."""
    return int(re.search(r'lo:\s*(\d+)', pathlib.Path('/proc/self/net/dev').read_text())[1]) / 1e6


def key_of(number):
    return f'{number:010}'.ljust(100, 'k')


def head_all(store, numbers):
    """Anonymous and pipelined, because signing and waiting would take most of the time."""
    with socket.create_connection((store.host, store.s3_port), LONG_S) as connection:
        for first in range(0, len(numbers), PIPELINE):
            some, responses = numbers[first:first + PIPELINE], b''
            connection.sendall(''.join(f'HEAD /{BUCKET}/{key_of(n)} HTTP/1.1\r\nHost: {store.s3}\r\n\r\n' for n in some).encode())
            while responses.count(b'\r\n\r\n') < len(some) and (more := connection.recv(1 << 20)):
                responses += more
            if responses.count(b'HTTP/1.1 200') != len(some):
                raise RuntimeError(f'a HEAD has failed: {responses[-500:]}')


def backup_costs(store, count):
    """The MB of three backups, each after one PUT."""
    backup = os.path.join(store.directory, 'backup')
    store.measured('backup', backup)
    for number in range(3):
        with store.client() as s3:
            s3.put(BUCKET, key_of(count // 3 * number) + '.new', b'y').must()
        before = traffic_mb()
        store.measured('backup', backup)
        yield traffic_mb() - before


def scan_costs(store, scheme, count, field):
    """The second run only checks the sum, so that the first has cold caches."""
    address = f'{scheme}://{BUCKET if scheme == "s3" else FILE_SYSTEM}'
    began, cpu = time.monotonic(), cpu_s([store]) + sum(os.times()[2:4])
    yield scheme + ' du MiB', store.measured('du', address)
    yield scheme + ' du s', (time.monotonic() - began) * 1e6 / count
    yield scheme + ' du CPU', (cpu_s([store]) + sum(os.times()[2:4]) - cpu) * 1e6 / count
    if json.loads(store.must('du', '-json', address))['Totals'][0][field] < count:
        raise RuntimeError('`dfs du` has missed some names')
    store.wait('the complete list of collections', lambda: store.command('du')[0] == 0)
    began = time.monotonic()
    store.measured('du')
    yield 'du table', time.monotonic() - began


def objects(o, count):
    with Store(o) as store:
        store.serve('s3')
        store.must('s3', 'bucket', BUCKET, '-public')
        store.end()
        fill(o, store, 'fill_names', 'needles', store.data, count)
        store.serve()
        fill(o, store, 'fill_names', 'objects', store.masters, count)
        store.serve('s3')
        with store.client() as s3:
            if s3.get(BUCKET, key_of(count - 1)).must().body != b'x':
                raise RuntimeError('an object has the wrong content')
        yield from scan_costs(store, 's3', count, 'Objects')
        yield 'head', store.reads_for_each(lambda numbers: head_all(store, numbers), count, OBJECT_STRIDE)
        if 's3-check' not in o.omit:
            yield 's3 check', store.measured('s3', 'check')
        if 'backup' not in o.omit:
            yield 'backup', max(backup_costs(store, count))


def files(o, count):
    with Store(o) as store:
        store.serve('fs')
        store.must('fs', 'create', FILE_SYSTEM)
        store.serve()
        fill(o, store, 'fill_names', 'files', store.masters, count)
        store.serve('fs')
        yield from scan_costs(store, 'fs', count, 'Files')
        with Mount(store, FILE_SYSTEM) as mount:
            def stat_all(numbers):
                for number in numbers:
                    os.stat(f'{mount.path}/name-{number // 1000:015}/name-{number:015}')
            yield 'stat', store.reads_for_each(stat_all, count, FILE_STRIDE)
        if 'fs-check' not in o.omit:
            yield 'fs check', store.measured('fs', 'check')


@contextlib.contextmanager
def fragmented_disk(o, count):
    """Yields a function that starts a gateway, makes a request, and returns its seconds, CPU seconds, MiB and MB.
    The blocks at PROBES are the oldest of the disk, and the only ones that are stored."""
    def costs_of(request, *arguments):
        began, cpu, before = time.monotonic(), cpu_s([store]), traffic_mb()
        with gateway.start().attach(DISK, structured=True, timeout=LONG_S) as client:
            request(client, *arguments)
            costs = time.monotonic() - began, cpu_s([store, gateway]) - cpu, gateway.rss_mb(), traffic_mb() - before
        gateway.end()
        return costs

    with Store(o) as store, Gateway(o.dfs, store.masters) as gateway:
        store.serve()
        Disks(o.dfs, store.masters).create(DISK, str(DISK_BYTES))
        with gateway.start().attach(DISK) as writer:
            for offset in PROBES:
                writer.write(offset, PROBE_CONTENT)
        gateway.end()
        fill(o, store, 'fill_disk', store.masters, count)
        yield costs_of


def read_probe(client, offset):
    if client.read(offset, BLOCK) != PROBE_CONTENT:
        raise RuntimeError('a block has the wrong content')


def disk(o, count):
    with fragmented_disk(o, count) as costs_of:
        firsts = [costs_of(read_probe, offset) for offset in PROBES]
        yield from zip(('disk s', 'disk CPU', 'disk MiB', 'disk MB'), map(max, zip(*firsts)))
        yield from zip(('map s', 'map CPU', 'map MiB', 'map MB'), costs_of(lambda client: client.must(BLOCK_STATUS, 0, BLOCK)))


def full_disk(o, _):
    with fragmented_disk(o, 'all') as costs_of:
        yield from zip(('full s', 'full CPU', 'full MiB', 'full MB'), costs_of(read_probe, 0))


def move_to_array(store, machine):
    """The store is prepared elsewhere to save time, and is stopped."""
    machine.erase(True)
    for name in 'data', 'mdir':
        command('cp', '-a', getattr(store, name), machine.data / name)
        setattr(store, name, str(machine.data / name))


def freeing(o, machine):
    def deleted():
        return store.sum_of('total_disk_size.*"s3".*deleted_bytes') // FREED_BYTES

    def costs():
        reads = int(pathlib.Path('/sys/block', os.path.basename(machine.device), 'stat').read_text().split()[0])
        return reads, (machine.array / 'seeks').stat().st_size, (machine.array / 'flushes').stat().st_size, cpu_s([store]) * 1000

    with Store(o, '-master.vacuumIntervalSeconds=0') as store:
        store.serve('s3')
        command(o.dfs, 'benchmark', 's3', 'put', f'-endpoint=http://{store.s3}', f'-bucket={BUCKET}', f'-n={FREED_OBJECTS}',
                f'-size={FREED_BYTES}', '-t=32', '-no-cleanup', env=ADMIN_ENVIRONMENT)
        with store.client() as s3:
            while keys := s3.get(BUCKET).must().texts('Contents/Key'):
                s3.delete_many(BUCKET, keys, quiet=True).must()
        store.end()
        move_to_array(store, machine)
        store.serve('s3')
        time.sleep(8)  # for the work that follows a start
        command('sync', '--file-system', machine.data)
        machine.evict()
        before, earlier = deleted(), costs()

        # The last deletions wait up to 5 s for a checkpoint, so fewer objects would only measure that wait.
        began = time.monotonic()
        empty_trash(store, BUCKET)
        store.wait('the deletions', lambda: deleted() - before >= FREED_OBJECTS, LONG_S)
        yield 'freed', FREED_OBJECTS / (time.monotonic() - began)
        for name, first, last in zip(('freed reads', 'freed seeks', 'freed flushes', 'freed CPU'), earlier, costs()):
            yield name, (last - first) / FREED_OBJECTS


def start(o, machine):
    def is_served():
        with contextlib.suppress(NoResponse), store.client() as s3:
            return s3.get(BUCKET, 'new').status == 200

    with Store(o, '-master.volumeSizeLimitMB=1', '-volume.zeroAheadMB=0') as store:
        store.serve()
        for number in range(o.volumes):
            assigned = store.assign(f'?collection=old{number}')
            store.write(assigned['fid'], b'old' * 2000)
        store.end()
        move_to_array(store, machine)
        store.serve('s3')
        with store.client() as s3:
            s3.put(s3.create_bucket(BUCKET), 'new', bytes(9000)).must()
        store.kill()
        machine.unmount()  # this also drops the inodes from memory
        command('mount', '-o', 'noatime', machine.device, machine.data)
        began, seeks = time.monotonic(), (machine.array / 'seeks').stat().st_size
        store.serve('s3', wait=False)
        store.wait('the object', is_served, LONG_S)
        yield 'start s', time.monotonic() - began
        yield 'start seeks', (machine.array / 'seeks').stat().st_size - seeks


def collect(part, o, argument, figures):
    """Adds the figures that the part yields before any failure.  Returns whether there was none."""
    began, cpu = time.monotonic(), sum(os.times()[:4])
    try:
        for name, value in part(o, argument):
            figures[name] = value
            print(f'{name}: {value:.4g}', file=sys.stderr, flush=True)
    except (OSError, RuntimeError, subprocess.SubprocessError):
        traceback.print_exc()
        return False
    print(f'{part.__name__} took {time.monotonic() - began:.0f} s, {sum(os.times()[:4]) - cpu:.0f} s of CPU', file=sys.stderr)
    return True


def main():
    a = argparse.ArgumentParser(description=__doc__)
    a.add_argument('--build', default=os.path.join(servers.ROOT, 'build/release'), type=os.path.abspath)
    a.add_argument('--names', default='5,6,7', help='the powers of ten')
    a.add_argument('--volumes', type=int, default=3000, help='on the array, for the start')
    a.add_argument('--only', default='objects,files,disk,full_disk,freeing,start', help='these parts')
    a.add_argument('--omit', default=[], type=lambda text: text.split(','), help='any of the longest rows: s3-check,fs-check,backup')
    a.add_argument('--results', default='', help='a page to which the tables are appended')
    o = a.parse_args()
    o.dfs, only = os.path.join(o.build, 'dfs'), o.only.split(',')
    by_power, once, outcomes = {int(power): {} for power in o.names.split(',')}, {}, []

    with contextlib.ExitStack() as stack:
        network = stack.enter_context(Namespaces())
        for power, figures in by_power.items():
            outcomes += [collect(part, o, 10 ** power, figures) for part in (objects, files, disk) if part.__name__ in only]
        if full_disk.__name__ in only:
            outcomes.append(collect(full_disk, o, None, once))
        if parts := [part for part in (freeing, start) if part.__name__ in only]:
            machine = Machine(network, os.path.join(o.build, 'tests/bench/raid10'), 0)
            machine.attach_array(stack)
            outcomes += [collect(part, o, machine, once) for part in parts]

    first = report.table(['names', *(f'10^{power}' for power in by_power), 'target'],
                         [[what, *(figures.get(name) for figures in by_power.values()), target] for name, what, target in BY_NAMES])
    second, third = (report.table([title, 'result', 'target'],
                                  [[what.format(volumes=o.volumes), once.get(name), target] for name, what, target in rows])
                     for title, rows in (('a modelled 4 TiB disk, all written at random', FULL_DISK),
                                         ('on a modelled RAID10 array', ON_ARRAY)))
    method = METHOD.format(machine=report.machine_text(report.machine(temp_dir())), probes=DISK_PROBES)
    report.publish(o.results, 'Large stores', method, [*first, '', *second, '', *third])
    return 0 if all(outcomes) else 1


if __name__ == '__main__':
    sys.exit(main())
