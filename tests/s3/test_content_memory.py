"""The S3 gateway's memory under many uploads, and with clients that stall.
scale: tsan"""
import concurrent.futures
import contextlib
import os
import random
import socket
import sys
import time

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from kit.checks import Checks, arguments, run_cases
from kit.cluster import ReplicaCluster
from kit.s3.client import MIB, PART_MIN, UNSIGNED, etag_of, read_response
from kit.s3.servers import S3Gateway

o = arguments(__doc__)
B, POOL_MB = 'memory', 32
QUEUED_MAX_S, ATTEMPTS = 20, 10
OVERHEAD_MB = 28 + 4 * int(os.environ.get('DFS_S3_LOOPS', '1'))  # each loop may keep LANE_KEPT_BYTES_MAX of the bodies that wait
NOISE = random.Random(2).randbytes(PART_MIN + 128)
UNHASHED = {'x-amz-content-sha256': UNSIGNED}


def is_sanitized():
    with open(f'/proc/{gateway.pid}/maps') as f:
        return 'san.so' in f.read()


def begin(stack, request, body_bytes=0):
    connection = stack.enter_context(s3.connect())
    connection.sendall(request.head() + request.body[:body_bytes])
    return connection


def many_parts_wait_for_memory(c):
    upload, before = s3.create_upload(B, 'parts'), gateway.rss_mb('VmRSS')

    def try_part(number):
        data = memoryview(NOISE)[number:number + (MIB if number % 4 else PART_MIN)]
        with gateway.client() as client, contextlib.ExitStack() as stack:
            connection = begin(stack, client.prepare('PUT', B, 'parts', b'', {**UNHASHED, 'content-length': len(data)},
                                                     {'uploadId': upload, 'partNumber': number}))
            try:
                connection.sendall(data)
                r = read_response(connection)
            except (BrokenPipeError, ConnectionResetError):  # the gateway has rejected it, and reads no more of the body
                return 503, False
            return r.status, r.headers.get('etag') == etag_of(data)

    def put_part(number):
        """On a slow machine a part reaches the longest wait in the queue, and then gets SlowDown, which a client retries."""
        for _ in range(ATTEMPTS):
            began = time.monotonic()
            status, is_intact = try_part(number)
            if status != 503 or time.monotonic() - began < QUEUED_MAX_S:
                break
        return status, is_intact

    with concurrent.futures.ThreadPoolExecutor(128) as pool:
        c.equal('128 parts at once get 200 and the right ETag', set(pool.map(put_part, range(1, 129))), {(200, True)})
    if not is_sanitized():
        grown = gateway.rss_mb() - before
        c.ok('they add little more than the pool', grown < POOL_MB + OVERHEAD_MB, f'{grown} MB')
        gateway.wait('the memory to be returned', lambda: gateway.rss_mb('VmRSS') < gateway.rss_mb() - POOL_MB / 4)
    s3.delete(B, 'parts', uploadId=upload).must()


def stalled_uploads_do_not_starve_others(c):
    sizes = [PART_MIN] * 8 + [200000] * 30  # more than either share of the pool
    with contextlib.ExitStack() as stack:
        stalled = [begin(stack, s3.prepare('PUT', B, f'stalled{i}', NOISE[:size], UNHASHED), 1001 + i) for i, size in enumerate(sizes)]
        c.equal('a large and a small upload succeed meanwhile', [s3.put(B, 'other', NOISE[:n]).status for n in (PART_MIN, 200000)],
                [200, 200])

        def complete(i):
            stalled[i].sendall(NOISE[1001 + i:sizes[i]])
            return read_response(stalled[i]).headers.get('etag') == etag_of(NOISE[:sizes[i]])

        with concurrent.futures.ThreadPoolExecutor(len(sizes)) as pool:
            c.ok('the stalled ones can be completed', all(pool.map(complete, range(len(sizes)))))
    c.equal('objects with wrong content', [i for i, n in enumerate(sizes) if s3.get(B, f'stalled{i}').body != NOISE[:n]], [])


def stalled_downloads_do_not_starve_others(c):
    data = NOISE * 3
    s3.put(B, 'read', data, UNHASHED).must()
    with contextlib.ExitStack() as stack:
        stalled = [begin(stack, s3.prepare('GET', B, 'read')) for _ in range(24)]  # more than their share of the pool
        for connection in stalled:
            connection.recv(1, socket.MSG_PEEK)
        s3.create_bucket('copies')
        s3.copy('copies', 'read', B, 'read').must()
        c.ok('a copy and a read succeed meanwhile', s3.get('copies', 'read').body == data)
        c.ok('the first and the last can be completed', all(read_response(stalled[i]).body == data for i in (0, -1)))


def abandoned_uploads_release_their_buffers(c):
    for i in range(20):
        with contextlib.ExitStack() as stack:
            begin(stack, s3.prepare('PUT', B, 'abandoned', NOISE, UNHASHED), len(NOISE) - 1 - i * MIB // 4)
    c.equal('nothing is stored', s3.head(B, 'abandoned').status, 404)
    c.equal('another upload succeeds', s3.put(B, 'other', NOISE).status, 200)


def idle_clients_do_not_take_all_descriptors(c):
    with S3Gateway(o.dfs, s.masters, ['-loops=64'], name='limited') as limited, contextlib.ExitStack() as stack:
        limited.wrap = ['prlimit', '--nofile=512:512']
        client = stack.enter_context(limited.up().client())
        client.head(B).must()
        c.ok('the loops are reduced', limited.says('runs 1 of its 64 loops'))
        for _ in range(128):
            stack.enter_context(client.connect())
        with limited.client() as late:
            c.equal('with a quarter of them taken, a further client is rejected', late.get(B).status, 503)
        c.equal('an earlier one can write and read', [client.put(B, 'few', NOISE, UNHASHED).status, client.get(B, 'few').status],
                [200, 200])
        stack.close()
        limited.end()


checks = Checks()
with ReplicaCluster(o.dfs, servers=1).up() as s, S3Gateway(o.dfs, s.masters, [f'-poolMB={POOL_MB}']).up() as gateway, \
        gateway.client() as s3:
    s3.create_bucket(B)
    run_cases(checks, [many_parts_wait_for_memory, stalled_uploads_do_not_starve_others, stalled_downloads_do_not_starve_others,
                       abandoned_uploads_release_their_buffers, idle_clients_do_not_take_all_descriptors])
    checks.equal('the gateway exits with 0', gateway.end(), 0)
checks.done()
