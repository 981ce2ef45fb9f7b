#!/usr/bin/env python3
"""Draws tenants, limits and loads for all gateways, counts what the clients get, and checks four properties:

1. Over 10 s, a busy tenant gets between 0.8 and 1.1 of its limit, after the burst.
2. A tenant without a limit gets at least nine tenths of what it gets when the others have none either.
3. No request fails at 100 KiB/s or more for each connection, although S3's clients give up after 3 s of silence.
4. `dfs top` and the metrics are within a fifth of the count.

A pod is a mount with a key of the whole file system and -o limited, as the CSI driver starts it (fs/test_csi.py).  No upload is
large, because a client that waits for its own socket's buffer needs a higher rate (s3/test_limits.py).
tier: slow
sim: yes"""
import contextlib
import itertools
import json
import os
import random
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import nbd, simulation
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.client import metric
from kit.fs.calls import DIRECT_READ_BYTES
from kit.fs.faults import DrivenMount
from kit.meters import Meter
from kit.s3.client import MIB
from kit.s3.servers import S3Server
from kit.system import free_port, temp_dir

o = arguments(__doc__)
KIB = 1 << 10
SILENCE_S = 3
THINK_S = 0.02  # before each operation, which would otherwise take no simulated time if a cache serves it
SETTLE_S, MEASURE_S = 12, 10
REPORT_AGE_S = 3  # at most, of the reports that `dfs top` shows
DISK_SEEK_MS, DISK_BYTES_PER_S = 0.2, 24 * MIB
FILE_BYTES = 6 * MIB  # more than one chunk or needle


class Tenant:
    """Each of its loads is a method that takes the number of a connection, and returns a step for a Meter."""
    streams = ()  # the loads whose steps are not operations of dfs

    def __init__(self, name, load, connections, size):
        self.name, self.load, self.connections, self.size = name, load, connections, size
        self.rate = self.iops = 0
        self.create()

    def __str__(self):
        return f'{self.label} ({self.connections} x {self.load} of {self.size}, -rate {self.rate}, -iops {self.iops})'

    def draw_limit(self, free_rate, free_iops):
        """It is below what the tenant has got without one, or else the tenant would not be busy."""
        rate = self.connections * rng.randint(100, 200) * KIB
        if self.load in self.streams or (rate < free_rate / 2 and rng.random() < 0.6):
            self.rate = rate
        else:
            self.iops = min(rng.randint(8, 14), max(int(0.7 * free_iops), 3))
        print(f'# {self}: {free_rate / KIB:.0f} KiB/s and {free_iops:.1f} IOPS without a limit')
        s.must(*self.set_command, f'-rate={self.rate}', f'-iops={self.iops}')

    def new_meter(self):
        steps = [getattr(self, self.load)(i) for i in range(self.connections)]
        return Meter([lambda step=step: time.sleep(THINK_S) or step() for step in steps])

    def offsets(self):
        """They go backwards, so nothing is read ahead."""
        return itertools.cycle(range(FILE_BYTES - self.size, 0, -2 * self.size))


class Bucket(Tenant):
    loads, streams = ('get', 'put'), ('download',)

    def create(self):
        self.label, self.set_command = f'bucket:{self.name}', ('s3', 'bucket', self.name)
        with s.client() as s3:
            s3.put(s3.create_bucket(self.name), 'k', bytes(FILE_BYTES if self.load == 'download' else self.size)).must()

    def get(self, _):
        s3 = stack.enter_context(s.client(timeout=SILENCE_S))
        return lambda: len(s3.get(self.name, 'k').must().body)

    def put(self, number):
        s3 = stack.enter_context(s.client(timeout=SILENCE_S))
        return lambda: s3.put(self.name, f'k{number}', bytes(self.size)).must() and self.size

    def download(self, _):
        def pieces(s3):
            while True:
                with s3.connect() as connection:
                    connection.sendall(s3.prepare('GET', self.name, 'k', headers={'connection': 'close'}).head())
                    yield from iter(lambda connection=connection: len(connection.recv(MIB)), 0)
        return stack.enter_context(contextlib.closing(pieces(s.client(timeout=SILENCE_S)))).__next__


class Disk(Tenant):
    loads = 'read', 'write'

    def create(self):
        self.label, self.set_command = f'disk:{self.name}', ('nbd', 'set', self.name)
        s.must('nbd', 'create', self.name, '-size=64m')

    def read(self, _):
        disk, offsets = stack.enter_context(gateway.attach(self.name)), self.offsets()
        return lambda: len(disk.read(next(offsets), self.size))

    def write(self, _):
        disk, offsets = stack.enter_context(gateway.attach(self.name)), self.offsets()
        return lambda: disk.write(next(offsets), b'x' * self.size) or self.size


class Subvolume(Tenant):
    """Each connection is a mount."""
    loads, streams = ('stream', 'sync_writes', 'small_files', 'direct_reads'), ('stream',)
    is_pod = False

    def create(self):
        self.source = f'home/{self.name}'
        self.label, self.set_command = f'subvolume:{self.source}', ('fs', 'set', self.source)
        self.top = f'{self.name}/' if self.is_pod else ''  # the paths of a DrivenMount begin at the top of what its key allows
        self.size = {'small_files': 4000, 'direct_reads': DIRECT_READ_BYTES}.get(self.load, self.size)
        self.connections += self.load in ('stream', 'direct_reads')  # so that 10 s have enough of their large needles
        s.must('fs', 'create', self.source)
        key_file = os.path.join(temp_dir(), 'mount.key')
        s.must('fs', 'key', 'new', 'home' if self.is_pod else self.source, f'-keyFile={key_file}')
        env = {'MOUNT_KEY_FILE': key_file, 'MOUNT_BUFFER_BYTES': str(4 * MIB), **({'MOUNT_LIMITED': '1'} if self.is_pod else {})}
        self.mounts = [DrivenMount(s, self.source, env) for _ in range(self.connections)]
        for mount in self.mounts:
            processes.callback(mount.abort)
            mount.up()
        if self.load == 'direct_reads':
            calls = self.opened(0, 'k', os.O_CREAT | os.O_WRONLY)
            for offset in range(0, FILE_BYTES, 256 * KIB):
                calls.write(bytes(256 * KIB), offset)
            calls.fsync()

    def opened(self, number, name, flags):
        calls = self.mounts[number].connect()
        calls.open(self.top + name, flags | os.O_DIRECT)
        return calls

    def stream(self, number):
        calls, offsets = self.opened(number, f'f{number}', os.O_CREAT | os.O_WRONLY), itertools.count(0, self.size)
        return lambda: calls.write(bytes(self.size), next(offsets)) or self.size

    def sync_writes(self, number):
        calls, offsets = self.opened(number, f'f{number}', os.O_CREAT | os.O_WRONLY), itertools.count(0, self.size)
        return lambda: calls.write(bytes(self.size), next(offsets)) or calls.fsync() or self.size

    def small_files(self, number):
        calls, names = self.mounts[number].connect(), itertools.count()
        return lambda: calls.write_file(f'{self.top}{number}-{next(names)}', bytes(self.size)) or self.size

    def direct_reads(self, number):
        calls, offsets = self.opened(number, 'k', os.O_RDONLY), self.offsets()
        return lambda: len(calls.read_direct(next(offsets)))


class Pod(Subvolume):
    is_pod = True


def draw_tenants():
    """Returns those that will get a limit, and the others."""
    limited = [Bucket('download', 'download', rng.randint(2, 3), 0)]
    for kind in Bucket, Disk, Subvolume, Pod:
        for i, load in enumerate(rng.sample(kind.loads, rng.randint(1, 2))):
            limited.append(kind(f'{kind.__name__.lower()}{i}', load, rng.randint(1, 3), rng.choice([16, 32, 64]) * KIB))
    free = [Bucket('free', rng.choice(Bucket.loads), 1, 64 * KIB), Disk('free', 'write', 1, 512 * KIB),
            rng.choice([Subvolume, Pod])('free', 'sync_writes', 1, 64 * KIB)]
    return limited, free


def hoard_memory():
    """Disks that have used up their limits ask for as much as the gateway has."""
    for name in 'hoarder0', 'hoarder1':
        s.must('nbd', 'create', name, '-size=64m', '-rate=8k')
        disk = stack.enter_context(gateway.attach(name))
        disk.read(0, MIB)
        disk.submit(nbd.READ, 0, rng.randint(29, 32) * MIB)


def scrape(tenants):
    """The bytes and operations of each."""
    def total(name, tenant):
        return sum(metric(f'127.0.0.1:{port}', f'dfs_tenant_{name}_total', {'tenant': tenant.label}) or 0 for port in METRICS_PORTS)
    return {x: (total('bytes', x), total('operations', x)) for x in tenants}


def rates_in_top(tenants):
    rows = {row['Name']: row for row in json.loads(s.must('top', '-json'))['Rows']}

    def total(tenant, *fields):
        return sum(rows.get(tenant.label, {}).get(f'{field}PerSecond', 0) for field in fields)
    return {x: (total(x, 'ReadBytes', 'WrittenBytes'), total(x, 'Reads', 'Writes')) for x in tenants}


def compare(c, what, tenant, shown, counts):
    """One of the counts must match.  The operations of a stream are not compared."""
    figures = range(1 if tenant.load in tenant.streams else 2)
    matches = [all(abs(shown[i] - counted[i]) <= counted[i] / 5 for i in figures) for counted in counts]
    c.ok(f'4. {what} of {tenant}', any(matches), (shown, counts))


def four_properties(c):
    limited, free = draw_tenants()
    simulation.disk_at(s.directory).set_capacity(DISK_SEEK_MS, DISK_BYTES_PER_S)
    meters = {x: x.new_meter() for x in limited + free}
    for meter in meters.values():
        stack.enter_context(meter)
    time.sleep(1)
    began = time.monotonic()
    time.sleep(4)
    without_limits = {x: meter.rates(began, time.monotonic()) for x, meter in meters.items()}
    for tenant in limited:
        tenant.draw_limit(*without_limits[tenant])
    hoard_memory()
    # A mount first commits what it has accepted without a limit.
    time.sleep(SETTLE_S + max(x.connections * 4 * MIB / x.rate if x.load == 'stream' else 0 for x in limited))
    began, before = time.monotonic(), scrape(meters)
    time.sleep(MEASURE_S)
    ended, after = time.monotonic(), scrape(meters)
    shown = rates_in_top(meters)
    for tenant, meter in meters.items():
        rate, iops = meter.rates(began, ended)
        if tenant in limited:
            share = rate / tenant.rate if tenant.rate else iops / tenant.iops
            c.ok(f'1. {tenant} gets its limit', 0.8 <= share <= 1.1, share)
        else:
            c.ok(f'2. {tenant} is not slowed', rate >= 0.9 * without_limits[tenant][0] > 0, (rate, without_limits[tenant]))
        c.equal(f'3. the failures of {tenant}', meter.errors, [])
        compare(c, 'top', tenant, shown[tenant], [meter.rates(began - age_s, ended - age_s) for age_s in range(REPORT_AGE_S + 1)])
        compare(c, 'the metrics', tenant, [(b - a) / (ended - began) for a, b in zip(before[tenant], after[tenant])], [(rate, iops)])


checks, rng, METRICS_PORTS = Checks(), random.Random(seed_of('limits')), (free_port(), free_port())
OPTIONS = ['-fs', f'-fs.port.peer={free_port()}', '-s3.loops=2', '-s3.partitions=1', f'-metricsPort={METRICS_PORTS[0]}']
s = S3Server(o.dfs, OPTIONS)
simulation.disk_at(s.directory)
# The processes end before the meters, which would otherwise wait for a step that a fault has stalled.
with contextlib.ExitStack() as stack, s.up(), contextlib.ExitStack() as processes:
    gateway = processes.enter_context(nbd.Gateway(o.dfs, s.masters, ['-bufferMB=64', f'-metricsPort={METRICS_PORTS[1]}']).start())
    s.must('fs', 'create', 'home')
    run_cases(checks, [four_properties])
checks.done()
