#!/usr/bin/env python3
"""The limit of a subvolume counts all contents once, and its mounts wait at their end.  monitoring/test_tenants.py has its rates.
sim: yes"""
import concurrent.futures
import contextlib
import errno
import itertools
import json
import os
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import simulation
from kit.checks import Checks, arguments, run_cases
from kit.client import metric
from kit.fs.calls import DIRECT_READ_BYTES
from kit.fs.faults import DrivenMount
from kit.fs.servers import FsServer
from kit.meters import Meter, seconds_of
from kit.system import free_port, run, temp_dir

o = arguments(__doc__)
KIB, MIB = 1 << 10, 1 << 20
SETTLE_S = 2
MOUNT_HOST, SERVER_HOST = '10.92.2.2', '10.92.2.1'


def new_key(source):
    key_file = os.path.join(temp_dir(), 'mount.key')
    s.must('key', 'new', source, f'-keyFile={key_file}')
    return key_file


def subvolume(name):
    """Returns its name and the file of a key."""
    return s.create(f'home/{name}'), new_key(f'home/{name}')


def limit(name, *options):
    s.must('set', name, *options)
    time.sleep(SETTLE_S)


def mount(source, key_file=None, **env):
    """It is killed at the end of the case."""
    if key_file:
        env['MOUNT_KEY_FILE'] = key_file
    m = DrivenMount(s, source, {'SIM_HOST': MOUNT_HOST, 'MOUNT_BUFFER_BYTES': str(64 * MIB), **env})
    mounts.callback(m.abort)
    m.up()
    return m


def opened(m, name, flags):
    calls = m.connect()
    calls.open(name, flags | os.O_DIRECT)
    return calls


def stream(calls, size=128 * KIB):
    """A step that writes the next zeros of an open file.  All its needles look alike."""
    offsets = itertools.count(0, size)
    return lambda: calls.write(bytes(size), next(offsets)) or size


def fill(m, name, size):
    calls = opened(m, name, os.O_CREAT | os.O_WRONLY)
    for offset in range(0, size, 256 * KIB):
        calls.write(bytes(256 * KIB), offset)
    calls.fsync()


def top(by='tenant'):
    return {row['Name']: row for row in json.loads(run([s.dfs, 'top', '-json', f'-by={by}', f'-master={s.masters}'])[1])['Rows']}


def sent_per_s(seconds):
    before = simulation.control.sim_crossed_kib()
    time.sleep(seconds)
    return (simulation.control.sim_crossed_kib() - before) * KIB / seconds


def relayed_bytes(kind):
    return metric(f'{SERVER_HOST}:{METRICS_PORT}', 'dfs_fs_relayed_bytes_total', {'kind': kind})


def is_near(value, wanted):
    return 0.8 * wanted <= value <= 1.2 * wanted


def small_files(c):
    name, key = subvolume('small')
    writer, reader = mount(name, key).connect(), mount(name, key).connect()
    for option, seconds in ('-rate=20k', 14), ('-iops=4', 9):
        limit(name, '-rate=0', '-iops=0')
        limit(name, option)
        files = [f'{option}{i}' for i in range(40)]
        took = seconds_of(lambda files=files: [writer.write_file(x, bytes(8000)) for x in files])
        c.ok(f'{option}: writes', is_near(took, seconds), took)
        time.sleep(SETTLE_S)
        took = seconds_of(lambda files=files: [reader.read_file(x) for x in files])
        c.ok(f'{option}: reads', is_near(took, seconds), took)
    c.ok('top has the reads', top()[f'subvolume:{name}']['ReadBytesPerSecond'] > 8000, top())
    took = seconds_of(lambda: [(reader.read_file(x), reader.mkdir(f'{x}.d')) for x in files])
    c.ok('cache hits and metadata are free', took < 3, took)


def writes_are_committed_within_seconds(c):
    name, key = subvolume('busy')
    all_mounts = [mount(name, key) for _ in range(5)]
    limit(name, '-rate=512k')
    job, *files = (opened(m, f'f{i}', os.O_CREAT | os.O_WRONLY) for i, m in enumerate(all_mounts))
    with Meter(map(stream, files)) as meter:
        time.sleep(5)
        began, sent = time.monotonic(), sent_per_s(10)
        rate, _ = meter.rates(began, time.monotonic())
        c.ok('four mounts accept what the limit commits', is_near(rate, 512 * KIB), rate)
        c.ok('and send each byte once', sent < 1.3 * 512 * KIB, sent)
        took = seconds_of(lambda: (job.write(bytes(100 * KIB)), job.fsync()))
        c.ok('the output of a job waits little behind them', took < 5, took)
    took = seconds_of(lambda: [x.fsync() for x in files])
    c.ok('what they have accepted is committed soon', took < 5, took)
    c.equal('nothing has failed, or was logged', [meter.errors, [x for m in all_mounts for x in m.warnings()]], [[], []])


def a_mount_has_few_batches_under_iops(c):
    name, key = subvolume('files')
    m = mount(name, key)
    limit(name, '-iops=5')
    files = [opened(m, f'f{i}', os.O_CREAT | os.O_WRONLY) for i in range(80)]
    for x in files:
        x.write(b'content')
    took = seconds_of(lambda: list(pool.map(lambda x: x.fsync(), files)))
    c.ok('the files that have stayed open are committed soon', took < 9, took)


def reads_that_wait(name, key):
    """Starts reads that take the limit of 64 KiB/s half a minute.  Each gives its errno and the time of its end."""
    def read(calls, offset):
        try:
            calls.read_direct(offset)
        except OSError as error:
            return error.errno, time.monotonic()
        return 0, time.monotonic()
    fill(mount(name, key), 'f', 4 * MIB)
    limit(name, '-rate=64k')
    m = mount(name, key)
    reads = [pool.submit(read, opened(m, 'f', os.O_RDONLY), (2 * i + 1) * DIRECT_READ_BYTES) for i in range(15)]
    time.sleep(1)
    return m, reads


def rights_are_checked_after_the_wait(c):
    name, key = subvolume('revoked')
    _, reads = reads_that_wait(name, key)
    s.must('key', 'rm', name, json.loads(s.must('key', 'ls', name, '-json'))['Keys'][0]['Id'])
    removed = time.monotonic()
    ends = [x.result() for x in reads]
    c.equal('no read succeeds after the removal', [at for error, at in ends if at > removed and error == 0], [])
    c.ok('those that have waited are denied', [error for error, _ in ends].count(errno.EACCES) >= 10, ends)


def a_dead_mount_leaves_the_queue(c):
    name, key = subvolume('dead')
    m, _ = reads_that_wait(name, key)
    m.kill()
    took = seconds_of(lambda: opened(mount(name, key), 'f', os.O_RDONLY).read_direct(0))
    c.ok('the next reader does not wait for its reads', took < 6, took)


def read_ahead_spares_the_limit(c):
    name, key = subvolume('heads')
    writer = mount(name, key)
    for i in range(4):
        fill(writer, f'f{i}', 3 * MIB)
    limit(name, '-rate=2m')
    reader, before = mount(name, key), relayed_bytes('read')
    for i in range(4):
        calls = opened(reader, f'f{i}', os.O_RDONLY)
        calls.read_direct(0)
        calls.read_direct(DIRECT_READ_BYTES)
    time.sleep(SETTLE_S)
    c.ok('the first 256 KiB of four files', relayed_bytes('read') - before < 1.1 * MIB, relayed_bytes('read') - before)


def keys_of_the_file_system(c):
    """The paths of a DrivenMount begin at the top of what its key or its snapshot allows."""
    name, _ = subvolume('claim')
    key = new_key('home')
    limit(name, '-rate=256k')
    pod = mount(name, key, MOUNT_LIMITED='1')
    took = seconds_of(lambda: fill(pod, 'claim/f', 2 * MIB))
    c.ok('a mount with -o limited is held to the limit', is_near(took, 7), took)
    small = [f'small{i}' for i in range(20)]
    calls = mount(name).connect()
    for x in small:
        calls.write_file(f'claim/{x}', bytes(8000))
    s.must('snapshot', f'{name}@own')
    s.must('snapshot', 'home@all')
    limit(name, '-rate=0', '-iops=4')
    for source, top_path in ('home@own/claim', ''), ('home@all/claim', 'claim/'):
        calls = mount(source, key, MOUNT_LIMITED='1').connect()
        took = seconds_of(lambda calls=calls, path=top_path: [calls.read_file(path + x) for x in small])
        c.ok(f'so is one of {source}', 3 < took < 6, took)
    for what, m in ('with that key', mount(name, key)), ('without a key', mount(name)):
        writer, reader = stream(opened(m, f'claim/{what}', os.O_CREAT | os.O_WRONLY), 32 * KIB), opened(m, 'claim/f', os.O_RDONLY)
        with Meter([lambda w=writer, r=reader: time.sleep(0.1) or r.read_direct(MIB) and w()]) as meter:
            _, iops = meter.measure(16)
            rows = top()
        row = rows[f'subvolume:{name}']
        c.ok(f'another mount {what} is not', iops > 8, iops)
        c.ok('but its reads count for the subvolume', is_near(row['ReadBytesPerSecond'], iops * DIRECT_READ_BYTES), rows)
        c.ok('and its writes', abs(row['WrittenBytesPerSecond'] / (iops * 32 * KIB) - 1) < 0.4, rows)
        c.ok('also at the volume server', 'fs:home' not in rows, rows)


def an_undo_with_a_key_is_held_to_the_limit(c):
    name, key = subvolume('undone')
    calls = mount(name, key).connect()
    calls.write_file('f', b'x')
    calls.unlink('f')
    limit(name, '-iops=2')

    def undo(key_file):
        return [run([s.dfs, 'undo', f'fs://{name}', '-since=1h', '-dryRun', f'-keyFile={key_file}']) for _ in range(16)]
    results = []
    took = seconds_of(lambda: results.extend(undo(key)))
    c.ok('each call is one operation', is_near(took, 7), took)
    c.ok('and succeeds after its wait', all(status == 0 and '1 file' in output for status, output in results), results)
    c.ok('top has those reads', top()[f'subvolume:{name}']['ReadsPerSecond'] > 1, top())
    took = seconds_of(lambda: undo(new_key('home')))
    c.ok('a key of the file system is not', took < 4, took)


def with_mounts(case):
    def run_case(c, *more):
        with mounts:
            case(c, *more)
    run_case.__name__ = case.__name__
    return run_case


checks, mounts, METRICS_PORT = Checks(), contextlib.ExitStack(), free_port()
simulation.control.sim_set_site(SERVER_HOST.encode(), 1)
simulation.control.sim_set_site(MOUNT_HOST.encode(), 2)
CASES = [[small_files], [writes_are_committed_within_seconds], [a_mount_has_few_batches_under_iops], [rights_are_checked_after_the_wait],
         [a_dead_mount_leaves_the_queue], [read_ahead_spares_the_limit], [keys_of_the_file_system], [an_undo_with_a_key_is_held_to_the_limit]]
with FsServer(o.dfs, [f'-metricsPort={METRICS_PORT}'], {'SIM_HOST': SERVER_HOST}, host=SERVER_HOST).up() as s, \
        concurrent.futures.ThreadPoolExecutor(80) as pool:
    s.create('home')
    run_cases(checks, [(with_mounts(case), *more) for case, *more in CASES])
checks.done()
