#!/usr/bin/env python3
"""-rate and -iops hold buckets, keys, disks and subvolumes to their limits, and `dfs top` shows them.
sim: yes"""
import concurrent.futures
import contextlib
import json
import os
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import nbd
from kit.checks import Checks, arguments, run_cases
from kit.client import ask, metric
from kit.fs.faults import DrivenMount
from kit.meters import Meter, seconds_of
from kit.s3.client import MIB, read_response
from kit.s3.servers import S3Server
from kit.system import free_port, temp_dir
from kit.wait import eventually

o = arguments(__doc__)


def takes(c, what, seconds, action, times=1):
    """`seconds` is what remains after the burst."""
    time.sleep(2)
    began = time.monotonic()
    for _ in range(times):
        action()
    took = time.monotonic() - began
    c.ok(f'{what}: about {seconds} s', 0.8 * seconds <= took <= 1.2 * seconds + 0.5, took)


def shown_limit(*command):
    shown = json.loads(s.must(*command, '-json'))
    return shown['RateBytes'], shown['Iops']


def top(by='tenant'):
    return {row['Name']: row for row in json.loads(s.must('top', '-json', f'-by={by}'))['Rows']}


def a_bucket(c):
    s.must('s3', 'bucket', 'new', 'slow', '-rate=4m')
    takes(c, 'an upload', 3, lambda: s3.put('slow', 'large', bytes(20 * MIB)).must())
    takes(c, 'a download', 3, lambda: s3.get('slow', 'large').must())
    takes(c, 'another bucket', 0, lambda: s3.get('free', 'k').must(), 50)
    s.must('s3', 'bucket', 'slow', '-iops=10')
    c.equal('the other limit is kept', shown_limit('s3', 'bucket', 'slow'), (4 * MIB, 10))
    takes(c, 'lookups', 4, lambda: s3.head('slow', 'large').must(), 50)
    takes(c, 'lists', 4, lambda: s3.get('slow').must(), 50)
    with s.client(None) as stranger:
        takes(c, 'strangers are not charged', 0, lambda: stranger.get('slow', 'large'), 50)
    s.must('s3', 'bucket', 'slow', '-rate=1k', '-iops=0')
    download = pool.submit(lambda: len(s.client().get('slow', 'large').body))
    time.sleep(2)
    c.equal('a request behind the debt', s3.get('slow', 'large').outcome, (503, 'SlowDown'))
    c.equal('that is no fault', s.command('status')[0], 0)
    s.must('s3', 'bucket', 'slow', '-rate=0')
    c.equal('the removal frees a running download', download.result(3), 20 * MIB)


def parallel_downloads(c):
    """They wait nearly all the time, and go on long after they have begun."""
    s.must('s3', 'bucket', 'new', 'shared')
    s3.put('shared', 'large', bytes(4 * MIB)).must()
    s.must('s3', 'bucket', 'shared', '-rate=400k')
    time.sleep(2)
    downloads = [pool.submit(lambda: len(s.client().get('shared', 'large').body)) for _ in range(4)]
    time.sleep(8)
    waits_ms = [time.sleep(3) or top()['bucket:shared']['WaitMs'] for _ in range(5)]
    c.ok('top shows the wait of one, within the 5 to 10 s that it covers', all(3000 <= x <= 11000 for x in waits_ms), waits_ms)
    c.ok('the status notes the limit', "'bucket:shared' wait for a rate limit" in (text := s.must('status')), text)
    c.ok('/readyz names no tenant', b'shared' not in ask(s.master, '/readyz')[2])
    s.must('s3', 'bucket', 'shared', '-rate=0')
    c.equal('all are complete', [x.result() for x in downloads], [4 * MIB] * 4)


def a_key(c):
    with s.client(s.new_key('job', free='write')) as job:
        c.equal('without limits, the list has no column for them', s.must('s3', 'key', 'list').split()[:3], ['NAME', 'ID', 'RIGHTS'])
        s.must('s3', 'key', 'set', 'job', '-iops=5')
        takes(c, 'its requests', 15, lambda: job.get('free', 'k').must(), 80)
        c.ok('top has its rate', 4 <= top('key')['key:job']['ReadsPerSecond'] <= 6, top('key'))
        c.ok('and its wait', 150 <= top()['bucket:free']['WaitMs'] <= 250, top())
        c.equal('and its address', list(top('client')), ['client:127.0.0.1'])
        c.ok('as text', 'bucket:free' in s.must('top'))
        c.equal('all servers report', json.loads(s.must('top', '-json'))['Missing'], [])
        c.ok('on the page', b'bucket:free' in ask(s.master, '/')[2])
        takes(c, 'another key', 0, lambda: s3.get('free', 'k').must(), 50)
        connections = [job.connect() for _ in range(25)]
        began = time.monotonic()
        for connection in connections:
            connection.sendall(job.prepare('GET', 'free', 'k').head())
        c.equal('many connections', {read_response(x).status for x in connections}, {200})
        c.ok('share the limit on all loops', time.monotonic() - began > 3.5)
    c.ok('an idle key leaves the table', eventually(lambda: time.sleep(5) or not top('key'), 30))
    c.ok('and the status no longer notes a limit', 'rate limit' not in (text := s.must('status')), text)


def a_disk(c):
    s.must('nbd', 'create', 'vm', '-size=16m', '-iops=10')
    with nbd.Gateway(o.dfs, s.masters).start() as gateway, gateway.attach('vm') as disk:
        takes(c, 'writes', 4, lambda: disk.write_many(0, bytes(4096), 50))
        s.must('nbd', 'set', 'vm', '-iops=0', '-rate=1m')
        takes(c, 'a deep queue', 10, lambda: disk.write_many(0, bytes(MIB), 12))

        def is_the_main_load():
            """Zeros cost the disks almost nothing, and a checkpoint of S3 takes most of them for some seconds."""
            disk.write_many(0, b'x' * MIB, 2)
            return 50 < top()['disk:vm']['DiskPercent'] <= 100
        c.ok('the volume server knows the tenant', any(is_the_main_load() for _ in range(15)), top())
        s.must('nbd', 'set', 'vm', '-rate=256k')
        takes(c, 'reads', 15, lambda: disk.read(0, 64 << 10), 64)
        c.ok('top has its rate', 200 << 10 < top()['disk:vm']['ReadBytesPerSecond'] < 300 << 10, top())
        c.ok('the status notes its limit', "'disk:vm' wait for a rate limit" in (text := s.must('status')), text)
        s.must('nbd', 'set', 'vm', '-rate=1')
        time.sleep(2)
        reads = pool.submit(lambda: [disk.read(0, 4096) for _ in range(2)])
        time.sleep(3)
        c.ok('a guest waits', not reads.done())
        s.must('nbd', 'set', 'vm', '-rate=1g')
        c.equal('until the limit is raised', len(reads.result(3)), 2)
    time.sleep(15)
    c.ok('top names the gateway that has died', 'no report from NBD gateway' in s.must('top'))


def limited_disks_leave_the_memory(c):
    names = [f'slow{i}' for i in range(3)]
    for name in 'free', *names:
        s.must('nbd', 'create', name, '-size=64m', '-rate=0' if name == 'free' else '-rate=32k')
    with nbd.Gateway(o.dfs, s.masters, ['-bufferMB=64']).start() as gateway, contextlib.ExitStack() as stack:
        free, *slow = (stack.enter_context(gateway.attach(name)) for name in ['free', *names])
        for disk in slow:
            disk.read(0, MIB)
            disk.submit(nbd.READ, 0, 32 * MIB)
        takes(c, 'a large write to another disk', 0, lambda: free.write(0, bytes(MIB)))
        slow[0].close()
        with gateway.attach(names[0]) as again:
            c.ok('a request leaves the queue with its client', seconds_of(lambda: again.read(0, 4096)) < 40)


def concurrent_changes(c):
    s.must('nbd', 'create', 'shared', '-size=1m')
    for number in range(1, 6):
        list(pool.map(lambda option: s.must('nbd', 'set', 'shared', option), [f'-rate={number}m', f'-iops={number}']))
        c.equal('both last', shown_limit('nbd', 'info', 'shared'), (number * MIB, number))


def new_mount():
    key_file = os.path.join(temp_dir(), 'mount.key')
    s.must('fs', 'key', 'new', 'home/alice', f'-keyFile={key_file}')
    mount = DrivenMount(s, 'home/alice', {'MOUNT_KEY_FILE': key_file})
    mount.up()
    return mount


def a_subvolume(c):
    s.must('fs', 'create', 'home')
    c.ok('the command says who escapes', 'only to mounts with a key' in s.must('fs', 'create', 'home/alice', '-rate=1m'))
    mounts = [new_mount(), new_mount()]
    calls = [mount.connect() for mount in mounts]
    takes(c, 'two mounts share it', 6, lambda: [x.write_file('large', bytes(MIB // 2)) for x in calls], 8)
    with calls[0].opened('large', os.O_RDONLY | os.O_DIRECT):
        takes(c, 'reads', 6, lambda: calls[0].read_direct(128 << 10), 56)
    s.must('fs', 'set', 'home/alice', '-rate=0', '-iops=5')
    with calls[0].opened('large', os.O_WRONLY):
        takes(c, 'small synchronous writes', 15, lambda: (calls[0].write(bytes(8192), 4096), calls[0].fsync()), 80)
    c.ok('top has its rate', 4 <= top()['subvolume:home/alice']['WritesPerSecond'] <= 6, top())
    for mount in mounts:
        mount.abort()


def of_tenant(name, tenant, **labels):
    return metric(f'127.0.0.1:{METRICS_PORT}', f'dfs_tenant_{name}', {'tenant': tenant, **labels})


def metadata_is_shown_and_never_charged(c):
    mount = new_mount()
    calls = mount.connect()
    before = of_tenant('metadata_calls_total', 'subvolume:home/alice')
    with Meter([lambda: time.sleep(0.05) or calls.mkdir('d') or calls.rmdir('d') or 0]) as meter:
        _, rounds = meter.measure(16)
        rows, clients = top(), top('client')
    c.ok('-iops 5 does not slow it', rounds > 10, rounds)
    c.ok('top names the subvolume', rows['subvolume:home/alice']['MetadataCallsPerSecond'] > 1.6 * rounds, rows)
    c.ok('and the host', clients['client:127.0.0.1']['MetadataCallsPerSecond'] > 1.6 * rounds, clients)
    c.ok('the metrics have the calls', of_tenant('metadata_calls_total', 'subvolume:home/alice') - before >= 2 * len(meter.done))
    mount.abort()


def sizes_and_quotas(c):
    def shows(tenant, *wanted):
        def shown():
            return tuple(of_tenant(x, tenant) for x in ('size_bytes', 'files', 'quota_bytes', 'quota_files'))
        c.ok(f'{tenant} has {wanted}', eventually(lambda: time.sleep(1) or shown() == wanted, 20), shown())
    s.must('s3', 'bucket', 'new', 'copies', '-quota=2m')
    s3.put('free', 'original', bytes(MIB)).must()
    s3.copy('copies', 'k', 'free', 'original').must()
    c.equal('a copy counts for its target', of_tenant('bytes_total', 'bucket:copies', kind='write'), MIB)
    shows('bucket:copies', MIB, 1, 2 * MIB, None)
    s3.delete('copies', 'k').must()
    s3.delete('copies').must()
    shows('bucket:copies', None, None, None, None)
    s.must('fs', 'create', 'team', '-quota=1g')
    s.must('fs', 'create', 'team/bob', '-quota=1m', '-files=10')
    mount = DrivenMount(s, 'team/bob', {})
    mount.up()
    mount.connect().write_file('bob/f', bytes(5000))
    mount.abort()
    shows('subvolume:team/bob', 5000, 1, MIB, 10)
    shows('fs:team', 5000, 2, 1 << 30, None)
    s.must('fs', 'rm', 'team', '-force')
    for tenant in 'fs:team', 'subvolume:team/bob':
        shows(tenant, None, None, None, None)


def bad_input(c):
    for words in ('s3 bucket free -rate=-1', 's3 bucket free -iops=1.5', 's3 bucket free -rate=fast', 's3 bucket -rate=1m',
                  's3 key set job', 's3 key list -iops=1', 'nbd set vm', 'fs set home -rate=1m', 'top -by=moon'):
        c.equal(words, s.command(*words.split())[0], 2)
    for words in 's3 bucket nobody', 's3 key set nobody', 'nbd set nobody', 'fs set home/nobody':
        c.equal(words, s.command(*words.split(), '-iops=1')[0], 1)


def a_restart(c):
    s.kill().up()
    c.equal('the disk', shown_limit('nbd', 'info', 'vm'), (1 << 30, 0))
    c.equal('the subvolume', shown_limit('fs', 'info', 'home/alice'), (0, 5))
    head, *rows = s.must('s3', 'key', 'list').splitlines()
    row, = (x for x in rows if x.startswith('job '))
    c.equal('the key, in its columns', row[head.index('LIMIT'):head.index('RIGHTS')].strip(), '5 IOPS')
    c.equal('and its rights', row[head.index('RIGHTS'):], 'free:write')


checks, METRICS_PORT = Checks(), free_port()
OPTIONS = [f'-metricsPort={METRICS_PORT}',
           '-fs', f'-fs.port.peer={free_port()}', '-s3.loops=2', '-s3.partitions=1', f'-volume.journalDir={temp_dir()}']
with S3Server(o.dfs, OPTIONS).up() as s, s.client() as s3, concurrent.futures.ThreadPoolExecutor() as pool:
    s3.put(s3.create_bucket('free'), 'k', b'content').must()
    run_cases(checks, [a_bucket, parallel_downloads, a_key, a_disk, limited_disks_leave_the_memory, concurrent_changes, a_subvolume,
                       metadata_is_shown_and_never_charged, sizes_and_quotas, bad_input, a_restart])
checks.done()
