"""The loads of production.py.  Each function prepares a System, and returns the function that is measured.  That returns a rate, or a
dict of figures with the key `rate`.  A load that is not timed has an amount of data in proportion to `seconds`."""
import concurrent.futures
import io
import json
import os
import random
import shutil
import statistics
import tarfile
import tempfile
import time
from collections.abc import Callable

import clients
from production_site import KIB, MIB, at_once, command, fio
from production_systems import BUCKET, System
from kit.s3.client import UNSIGNED

# For each second of a load.  By default, the large ones write several times as much as a controller's cache holds.
SMALL_BLOBS, LARGE_BLOBS = 700, 130
OBJECTS_READ, OBJECTS_WRITTEN = 24, 2000
FILE_MIB = 128

TREE_FILES = 40
TREE_REST_S = 13  # until then, the chunk servers of MooseFS serve new files from their own memory
REBUILD_STEPS = 4


def rate_of(count, function, *arguments):
    began = time.monotonic()
    function(*arguments)
    return count / (time.monotonic() - began)


# ---- blobs ----

def benchmark_s(system, size, count, *options):
    """The duration of the last phase of `dfs benchmark`, without the client's start."""
    system.command(system.options.dfs, 'benchmark', f'-server={system.masters}', f'-n={count}', f'-size={size}', f'-list=ids-{size}',
                   '-replication=002', '-json=report.json', *system.benchmark_options, *options)
    return json.loads((system.home / 'report.json').read_text())['phases'][-1]['seconds']


def blob_count(size, seconds):
    return seconds * (SMALL_BLOBS if size <= KIB else LARGE_BLOBS)


def blob_write(system, seconds, size):
    def load():
        writing_s = benchmark_s(system, size, blob_count(size, seconds), '-writeOnly')
        written_at = time.monotonic()
        system.site.sync()
        system.prepared.add(('blobs', size))
        return blob_count(size, seconds) / (writing_s + time.monotonic() - written_at)
    benchmark_s(system, 100, 100, '-writeOnly')  # creates the volumes
    return load


def blob_read(system, seconds, size):
    count = blob_count(size, seconds)
    if ('blobs', size) not in system.prepared:
        blob_write(system, seconds, size)()
    system.site.evict()
    return lambda: count / benchmark_s(system, size, count, '-readOnly', '-readSequentially')


def blob_read_new(system: System, seconds: int, size: int) -> Callable[[], float]:
    """The second phase of one run of `dfs benchmark`.  The counters of this row include the writes."""
    count = blob_count(size, seconds)
    benchmark_s(system, 100, 100, '-writeOnly')
    return lambda: count / benchmark_s(system, size, count)


# ---- S3 ----

def object_names(prefix, count):
    return [f'{prefix}-{i * 0x9e3779b1 % 2 ** 32:08x}' for i in range(count)]


def curl(system, method, names, *options):
    """Sends one request for each name, over 16 connections."""
    argv = ['curl', '--silent', '--show-error', '--fail', '--fail-early', '--http1.1', '--parallel', '--parallel-immediate',
            '--parallel-max', 16, '--cacert', 'tls/ca.crt', '--capath', 'tls']
    s3 = system.s3_client()
    for name in names:
        argv += [*options, '--output', os.devnull, system.s3_url + s3.link(method, BUCKET, name)]
    return lambda: system.command(*argv)


def wrk(system, seconds, method, names, size, connections, bucket=BUCKET):
    s3 = system.s3_client()
    headers = {'content-length': size or None, 'x-amz-content-sha256': UNSIGNED}
    heads = system.home / f'{names[0]}.heads'
    # One thread of s3.lua sends every second request.
    heads.write_bytes(b''.join(2 * s3.prepare(method, bucket, name, headers=headers).head() for name in names))
    argv = clients.wrk_argv('s3.lua', system.s3_url, connections, seconds, [heads, size], threads=1)
    env = clients.wrk_env(system.home, f'{names[0]}.json')

    def load():
        command(*argv, env=env)
        result = clients.wrk_result(env)
        if result['failed']:
            raise RuntimeError(f'requests have failed: {result}')
        return result['requests_per_s']
    return load


def stored_objects(system, seconds, size):
    names = object_names(f'read{size}', OBJECTS_READ * seconds)
    if ('objects', size) not in system.prepared:
        (system.home / 'body').write_bytes(os.urandom(size))
        curl(system, 'PUT', names, '--upload-file', 'body')()
        system.prepared.add(('objects', size))
    return names


def s3_get_cold(system, seconds, size):
    names = stored_objects(system, seconds, size)
    download = curl(system, 'GET', names)
    system.site.evict()
    return lambda: rate_of(len(names), download)


def s3_get_repeated(system, seconds, size, connections):
    names = stored_objects(system, seconds, size)[:32]
    for _ in range(4):  # a server may cache only what is read several times
        curl(system, 'GET', names)()
    return wrk(system, seconds, 'GET', names, 0, connections)


def s3_put(system, seconds, size, connections, bucket=BUCKET):
    if connections > 16:  # the handshakes are part of the load
        seconds *= 2
    return wrk(system, seconds, 'PUT', object_names(os.urandom(4).hex(), seconds * OBJECTS_WRITTEN), size, connections, bucket)


# ---- mounts ----

def write_archive(system):
    chance = random.Random(1)
    with tarfile.open(system.home / 'tree.tar', 'w') as tar:
        for i in range(TREE_FILES):
            entry = tarfile.TarInfo(f'd{i // 20}/f{i}')
            entry.size = int(2 ** (8 + 8 * (i + 0.5) / TREE_FILES))  # from 256 bytes to 64 KiB
            tar.addfile(entry, io.BytesIO(chance.randbytes(entry.size)))


def extract_tree(system):
    system.command('tar', 'xf', 'tree.tar', '-C', tempfile.mkdtemp(prefix='tree-', dir=system.mounts[0]))


def untar(system, seconds):
    def load():
        began, count = time.monotonic(), 0
        while time.monotonic() - began < seconds:
            extract_tree(system)
            count += TREE_FILES
        return count / (time.monotonic() - began)
    write_archive(system)
    extract_tree(system)  # opens the connections
    return load


def stored_trees(system, seconds):
    if not any(system.mounts[0].glob('tree-*')):
        untar(system, seconds)()
    return list(system.mounts[0].glob('tree-*'))


def read_tree(system, seconds):
    def compare_all():
        for tree in trees:
            system.command('tar', 'df', 'tree.tar', '-C', system.mounts[1] / tree.name)
    trees = stored_trees(system, seconds)
    time.sleep(TREE_REST_S)
    system.site.evict()
    return lambda: rate_of(TREE_FILES * len(trees), compare_all)


def remove_tree(system, seconds):
    """Removing is faster than extracting, so the trees are doubled first."""
    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        list(pool.map(lambda _tree: extract_tree(system), stored_trees(system, seconds)))
    trees = stored_trees(system, seconds)
    return lambda: rate_of(TREE_FILES * len(trees), system.command, 'rm', '-r', *trees)


def create_files(system, seconds, size):
    directory, content = system.mounts[0] / f'files-{size}', os.urandom(size)
    directory.mkdir()

    def load():
        began, count = time.monotonic(), 0
        while time.monotonic() - began < seconds:
            (directory / str(count)).write_bytes(content)
            count += 1
        return count / (time.monotonic() - began)
    return load


def file_write(system, seconds):
    """The figure `synced` includes the time until the nodes' kernels have written what `fsync` has left in their caches."""
    path, mib = system.mounts[0] / 'large', FILE_MIB * seconds

    def load():
        rate = fio(f'--filename={path}', f'--size={mib}m', '--rw=write', '--bs=1m', '--end_fsync=1')
        written_at = time.monotonic()
        system.site.sync()
        return {'rate': rate, 'synced': mib / (mib / rate + time.monotonic() - written_at)}
    return load


def cold_file(system, seconds):
    """The large file, on the mount that has not written it."""
    if not (system.mounts[0] / 'large').exists():
        file_write(system, seconds)()
    system.site.evict()
    return system.mounts[1] / 'large'


def file_read(system, seconds):
    path = cold_file(system, seconds)
    return lambda: fio(f'--filename={path}', '--rw=read', '--bs=1m')


def file_read_random(system, seconds, processes=16):
    path = cold_file(system, seconds)
    return lambda: fio(f'--filename={path}', '--rw=randread', '--bs=4k', '--direct=1', '--randrepeat=0', f'--numjobs={processes}',
                       f'--runtime={seconds}')


def flushed_writes(seconds, *target):
    return lambda: fio(*target, '--rw=randwrite', '--bs=4k', '--fsync=1', '--time_based', f'--runtime={seconds}')


def file_fsync(system, seconds):
    path = system.mounts[0] / cold_file(system, min(seconds, 3)).name  # a long run needs no larger file
    return flushed_writes(seconds, f'--filename={path}')


# ---- virtual disks ----

def disk_of(system):
    return '--ioengine=nbd', f'--uri={system.disk_url}'


def disk_write(system, seconds):
    disk = disk_of(system)
    system.prepared.add('disk')
    return lambda: fio(*disk, f'--size={FILE_MIB * seconds}m', '--rw=write', '--bs=1m', '--iodepth=8', '--end_fsync=1')


def disk_read(system, seconds):
    if 'disk' not in system.prepared:
        disk_write(system, seconds)()
    system.site.evict()
    return lambda: fio(*disk_of(system), f'--size={FILE_MIB * seconds}m', '--rw=read', '--bs=1m', '--iodepth=8')


def disk_flush(system, seconds):
    return flushed_writes(seconds, *disk_of(system), '--size=256m')


# ---- several at once ----

def mixed(system, seconds):
    parts = {'put': s3_put(system, seconds, 256 * KIB, 8), 'flush': disk_flush(system, seconds),
             'random': file_read_random(system, seconds, 4)}

    def load():
        rates = at_once(lambda part: part(), parts.values())
        return {'rate': sum(rates), **dict(zip(parts, rates))}
    return load


def rebuild(system, seconds):
    """The mixed load, while the last node fills a new array.  The figures are the means of at most REBUILD_STEPS runs of it."""
    first, last = system.site.machines[0], system.site.machines[-1]

    def missing_mib():
        return (shutil.disk_usage(first.data).used - shutil.disk_usage(last.data).used) / MIB

    def load():
        began, missing_before = time.monotonic(), missing_mib()
        steps = [step()]
        while len(steps) < REBUILD_STEPS and not system.is_healthy():
            for machine in system.site.machines:
                machine.evict()
            steps.append(step())
        figures = {name: statistics.mean(x[name] for x in steps) for name in steps[0]}
        return {**figures, 'rebuilt_mib': (missing_before - missing_mib()) / (time.monotonic() - began)}

    step = mixed(system, seconds)
    system.replace_array(last)
    system.wait('the start of the rebuild', lambda: any(last.data.glob('*.dat*')))
    system.wait('the S3 service', system.stores_objects)
    return load
