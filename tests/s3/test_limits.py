#!/usr/bin/env python3
"""A limit slows only its own tenant, and does so steadily.  monitoring/test_tenants.py has the rates of all interfaces.
sim: yes"""
import concurrent.futures
import contextlib
import os
import select
import socket
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.meters import seconds_of
from kit.s3.client import MIB, UNSIGNED, read_response
from kit.s3.servers import S3Server
from kit.s3.trash import discard, page, restore

o = arguments(__doc__)
KIB = 1 << 10
CONNECTIONS = 64
SETTLE_S = 2
SILENCE_S = 3  # after which the AWS SDK for C++ gives up


@contextlib.contextmanager
def sent(client, method, bucket, keys):
    """The requests wait on connections of their own."""
    with contextlib.ExitStack() as stack:
        connections = [stack.enter_context(client.connect()) for _ in keys]
        for connection, key in zip(connections, keys):
            connection.sendall(client.prepare(method, bucket, key).head())
        yield connections


def answered(connections):
    return select.select(connections, [], [], 0)[0]


def limited_bucket(name, *limits, size=4):
    s3.put(s3.create_bucket(name), 'k', bytes(size)).must()
    s.must('s3', 'bucket', name, *limits)
    time.sleep(SETTLE_S)
    return name


def longest_silence(step):
    """Repeats step() while it reports progress."""
    times = [time.monotonic()]
    while step():
        times.append(time.monotonic())
    return max(b - a for a, b in zip(times, [*times[1:], time.monotonic()]))


def download(bucket):
    with s3.connect() as connection:
        connection.sendall(s3.prepare('GET', bucket, 'k', headers={'connection': 'close'}).head())
        pieces = []
        silence_s = longest_silence(lambda: pieces.append(connection.recv(MIB)) or pieces[-1])
    return silence_s, len(b''.join(pieces).partition(b'\r\n\r\n')[2])


def upload(bucket, size):
    """The client closes its sending side after the body."""
    with s3.connect() as connection:
        connection.sendall(s3.prepare('PUT', bucket, 'new', bytes(size), {'x-amz-content-sha256': UNSIGNED}).head())
        pieces = [bytes(16 * KIB)] * (size // (16 * KIB))
        silence_s = longest_silence(lambda: pieces and not connection.sendall(pieces.pop()))
        connection.shutdown(socket.SHUT_WR)
        return silence_s, size if read_response(connection).status == 200 else 0


def bodies_move_steadily(c, direction, rate_each):
    """A sender is woken only when a third of its socket's buffer has drained, so an upload needs a higher rate."""
    size, count = 6 * MIB, 3
    rate = count * rate_each
    bucket = limited_bucket(direction, f'-rate={rate}', size=size)
    transfer = download if direction == 'down' else lambda name: upload(name, size)
    began = time.monotonic()
    silences, sizes = zip(*pool.map(transfer, [bucket] * count))
    share = count * size / (time.monotonic() - began) / rate
    c.equal('all transfers succeed', sizes, (size,) * count)
    c.ok('none is silent for long', max(silences) < SILENCE_S, silences)
    c.ok('together they get the limit', 0.9 < share < 1.1, share)


def a_copy_is_not_silent(c, kind):
    """Only the end of a copy yields the id of a version, so that response must not begin early."""
    source, target = s3.create_bucket(f'from-{kind}'), limited_bucket(f'to-{kind}', '-rate=100k')
    headers = {'x-amz-copy-source-version-id'}
    s3.set_versioning(source)
    s3.put(source, 'k', bytes(800 * KIB)).must()
    query = {'uploadId': s3.create_upload(target, 'copy'), 'partNumber': 1} if kind == 'part' else {}
    if kind == 'version':
        s3.set_versioning(target)
        headers.add('x-amz-version-id')
    with s.client(timeout=60 if kind == 'version' else SILENCE_S) as impatient:
        response = impatient.copy(target, 'copy', source, 'k', **query)
    c.ok('it succeeds', response.status == 200 and response.text('ETag'), response)
    c.ok('it has its headers', headers <= set(response.headers), response)


def a_range_is_charged_for_its_own_bytes(c):
    bucket = limited_bucket('ranges', '-rate=100k', size=MIB)
    took = seconds_of(lambda: [s3.get(bucket, 'k', {'range': 'bytes=0-1023'}).must() for _ in range(50)])
    c.ok('they fit into the burst', took < 1, took)


def a_hopeless_wait_is_rejected_at_once(c):
    with sent(s3, 'HEAD', limited_bucket('hopeless', '-iops=1'), ['k'] * 12) as connections:
        time.sleep(0.5)
        c.equal('waits of up to 20 s are accepted', {read_response(x, 'HEAD').status for x in connections}, {200})
    s.must('s3', 'bucket', 'hopeless', '-iops=0', '-rate=1k')
    time.sleep(SETTLE_S)
    s3.put('hopeless', 'large', bytes(40 * KIB)).must()
    began = time.monotonic()
    c.equal('a longer one gets SlowDown', s3.get('hopeless', 'k').outcome, (503, 'SlowDown'))
    c.ok('at once', time.monotonic() - began < 1)


def waiting_requests_leave_connections_for_others(c):
    first, second = limited_bucket('crowded', '-iops=5'), limited_bucket('beside', '-iops=2')
    with sent(s3, 'HEAD', first, ['k'] * (CONNECTIONS * 3 // 4)) as connections:
        time.sleep(0.5)
        waiting = len(connections) - len(answered(connections))
        c.ok('one tenant keeps a quarter of the connections', 0 < waiting <= CONNECTIONS // 4, waiting)
        with sent(s3, 'HEAD', second, ['k'] * 6) as others:
            c.equal('another limited tenant may still wait', {read_response(x, 'HEAD').status for x in others}, {200})


def a_slow_key_does_not_use_up_its_bucket(c):
    bucket = limited_bucket('shared', '-iops=4')
    with s.client(s.new_key('slow', shared='read')) as slow:
        s.must('s3', 'key', 'set', 'slow', '-iops=1')
        time.sleep(SETTLE_S)
        with sent(slow, 'HEAD', bucket, ['k'] * 16):
            time.sleep(0.2)
            took = seconds_of(lambda: s3.head(bucket, 'k').must())
            c.ok('the other key waits for no request of the slow one', took < 1, took)


def the_trash_is_within_the_limits(c, kind):
    name = s3.create_bucket(f'trash-{kind}')
    entries = {str(n): discard(s3, name, str(n)) for n in range(8)}
    with s.client(s.new_key(name, **{name: 'write'})) as app:
        s.must('s3', *(('bucket',) if kind == 'bucket' else ('key', 'set')), name, '-iops=2')
        time.sleep(SETTLE_S)
        took = [seconds_of(lambda: [page(app, name).must() for _ in entries]),
                seconds_of(lambda: [restore(app, name, key, entry) for key, entry in entries.items()])]
        c.ok('lists and restores wait', min(took) > 2.5, took)


def a_request_that_has_waited_needs_its_right_again(c, method, loss):
    name, keys = f'{method.lower()}-{loss}', [str(n) for n in range(12)]
    s3.create_bucket(name)
    for key in keys:
        s3.put(name, key, b'secret').must()
    with s.client(s.new_key(name, **{name: 'write'})) as job:
        s.must('s3', 'key', 'set', name, '-iops=1')
        time.sleep(SETTLE_S)
        with sent(job, method, name, keys) as connections:
            time.sleep(1.5)
            s.must(*(('s3', 'key', 'remove', name) if loss == 'key' else ('s3', 'allow', name, name, 'none')))
            early = answered(connections)
            late = [read_response(x).status for x in connections if x not in early]
    c.ok('none runs after the command', len(late) >= 5 and set(late) == {403}, late)


checks = Checks()
OPTIONS = ['-s3.loops=2', '-s3.partitions=1', f'-s3.maxConnections={CONNECTIONS}']
with S3Server(o.dfs, OPTIONS).up() as s, s.client() as s3, concurrent.futures.ThreadPoolExecutor() as pool:
    run_cases(checks, [(bodies_move_steadily, 'down', 100 * KIB), (bodies_move_steadily, 'upward', 200 * KIB),
                       *((a_copy_is_not_silent, kind) for kind in ('object', 'part', 'version')),
                       a_range_is_charged_for_its_own_bytes, a_hopeless_wait_is_rejected_at_once, waiting_requests_leave_connections_for_others,
                       a_slow_key_does_not_use_up_its_bucket, *((the_trash_is_within_the_limits, kind) for kind in ('bucket', 'key')),
                       *((a_request_that_has_waited_needs_its_right_again, *x) for x in (('DELETE', 'key'), ('GET', 'key'), ('GET', 'right')))])
checks.done()
