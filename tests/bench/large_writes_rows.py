"""The loads and the targets of large_writes.py.

A load takes a System and the share of its full length, prepares the system, and returns the function that is measured.  That returns
the MiB that it has moved, and its seconds."""
import json
import os
from collections.abc import Callable
from typing import NamedTuple

import production_loads
from large_writes_systems import Ceph, Floor
from production_site import MIB, fio
from production_systems import BUCKET, System

Measured = Callable[[], tuple[float, float]]

BLOBS, OBJECTS_MIB, DISK_MIB, MOUNT_MIB = 1600, 1200, 768, 1024
CEPH_S, S3_S = 2, 2
# The commands that prepare a bucket, and its option.
BUCKETS = {'files': (('fs', 'create', 'files'), '-fs=files'),
           'two': (('collection', 'set', 's3@two', '-replication=001'), '-collection=s3@two')}


def amount(system: System, full: int, share: float) -> int:
    """Three nodes share the processors."""
    return round(full * share / len(system.hosts))


def whole_seconds(full: int, share: float) -> int:
    return max(1, round(full * share))


def benchmark(system: System, *words: object) -> tuple[float, float]:
    system.command(system.options.dfs, 'benchmark', *words, f'-master={system.masters}', f'-replication=00{len(system.hosts) - 1}',
                   *system.benchmark_options, '-json=report.json')
    phase = json.loads((system.home / 'report.json').read_text())['phases'][-1]
    if phase['failed']:
        raise RuntimeError(phase['first_error'])
    return phase['bytes_per_s'] * phase['seconds'] / MIB, phase['seconds']


def blobs(system: System, share: float, phase: str) -> Measured:
    return lambda: benchmark(system, f'-n={amount(system, BLOBS, share)}', '-size=1000000', '-list=ids', phase)


def objects(system: System, share: float, clients: int) -> Measured:
    if isinstance(system, Ceph):
        seconds = whole_seconds(CEPH_S, share)
        return lambda: (system.ceph.bench('write', clients, seconds, True) * seconds, seconds)
    return lambda: benchmark(system, 'objects', 60, 'write', f'-t={clients}', '-b=4m', '-no-cleanup', '-listDir=.', '-idleWait=0',
                             f'-max-objects={amount(system, OBJECTS_MIB, share) // 4}', f'-run-name={os.urandom(4).hex()}')


def s3_put(system: System, share: float, bucket: str = BUCKET) -> Measured:
    if not isinstance(system, Floor):
        _ = system.s3_url  # waits for the service
    if bucket in BUCKETS and bucket not in system.prepared:
        preparation, option = BUCKETS[bucket]
        system.command(system.dfs, *preparation)
        system.wait('the bucket', lambda: system.succeeds(system.dfs, 's3', 'bucket', bucket, option))
        system.prepared.add(bucket)
    seconds = whole_seconds(S3_S, share)
    load = production_loads.s3_put(system, seconds, 4 * MIB, 8, bucket)
    return lambda: (4 * load() * seconds, seconds)


def fio_writes(mib: int, kib: int, *options: str) -> Measured:
    return lambda: (mib, mib / (fio('--rw=write', f'--size={mib}m', f'--bs={kib}k', *options) * kib / 1024))


def disk(system: System, share: float, kib: int, depth: int) -> Measured:
    """Each load gets a part of the disk that has never been written."""
    mib = amount(system, DISK_MIB, share)
    system.disk_used_mib += mib
    return fio_writes(mib, kib, *production_loads.disk_of(system), f'--offset={system.disk_used_mib - mib}m', f'--iodepth={depth}')


def mount(system: System, share: float) -> Measured:
    system.mount_names = 'a'
    return fio_writes(amount(system, MOUNT_MIB, share), 128, f'--filename={system.mounts[0] / os.urandom(4).hex()}', '--direct=1',
                      '--end_fsync=1')


class Target(NamedTuple):
    factor: float
    system: str
    row: str = ''  # in which that system is measured, if it is another
    is_cpu: bool = False  # the CPU time must be at most that multiple; otherwise the rate at least


class Row(NamedTuple):
    name: str
    title: str
    load: Callable[..., Measured]
    arguments: tuple
    others: tuple[str, ...]  # the peer, if there is one, and the floor
    targets: tuple[Target, ...]
    is_warm: bool = False
    reads: bool = False  # what the row before it has written


def warm(row: Row) -> Row:
    """The floor fills no cache, so its figure is the one from that row."""
    return row._replace(name=f'{row.name}-warm', title=f'{row.title}, warm pages', others=row.others[:1],
                        targets=(Target(2, row.others[0]),), is_warm=True)


BLOB_WRITE = Row('blob-write', 'blob write 1 MB, 16 clients', blobs, ('-writeOnly',), ('SeaweedFS', 'floor'), (Target(2.3, 'SeaweedFS'),))
BLOB_READ = Row('blob-read', 'then read them at random', blobs, ('-readOnly',), ('SeaweedFS',), (Target(2, 'SeaweedFS'),), reads=True)
OBJECTS = [Row(f'objects-{n}', f'write 4 MiB, {n} clients', objects, (n,), ('Ceph', 'floor'), (Target(2.3, 'Ceph'),)) for n in (16, 4)]
S3_PUT = Row('s3-put', 'S3 PUT 4 MiB, 8 clients', s3_put, (), ('MinIO', 'floor'), (Target(2.5, 'MinIO'),))
SETUPS = {
    'blobs': [BLOB_WRITE, BLOB_READ, *OBJECTS, *map(warm, (BLOB_WRITE, *OBJECTS))],
    'gateways': [
        S3_PUT,
        Row('s3-file', 'the same to a file bucket', s3_put, ('files',), (), (Target(0.8, 'dfs', 's3-put'),)),
        Row('mount', 'mount: direct write 128 KiB', mount, (), ('MooseFS',), (Target(2, 'MooseFS'),)),
        Row('disk-512k', 'disk: write 512 KiB, depth 1', disk, (512, 1), ('nbdkit',), (Target(0.8, 'nbdkit'),)),
        Row('disk-1m', 'disk: write 1 MiB, depth 8', disk, (1024, 8), ('nbdkit',), (Target(0.7, 'nbdkit'),))],
    'three': [BLOB_WRITE._replace(targets=(Target(2, 'SeaweedFS'), Target(1.7, 'floor', is_cpu=True)))],
    'arrays': [
        S3_PUT._replace(targets=(Target(0.95, 'floor'),)),
        Row('s3-two', 'the same with two replicas', s3_put, ('two',), (), (Target(1.3, 'MinIO', 's3-put'),))],
}
