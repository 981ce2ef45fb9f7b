#!/usr/bin/env python3
"""Measures the S3 gateway against SeaweedFS, MinIO and Garage, in alternating rounds.  It needs 20 GB of disk.

The exit status says only whether everything could be measured."""
import argparse
import concurrent.futures
import contextlib
import json
import os
import socket
import subprocess
import sys
import tempfile
import threading
import time

import block_devices
import report
import s3_report
import s3_servers
import servers
import warm
from block_devices import GIB, MIB
from kit.client import NoResponse
from kit.s3.client import ADMIN, UNSIGNED, Client, read_response
from kit.s3.servers import S3Cluster
from kit.system import temp_dir
from s3_servers import KEY
from slowdisk import Unavailable

PHASE_S = 3
LARGE_OBJECTS = 192
LISTED_OBJECTS = 5000
OUTAGE_S = 14
OUTAGE_BUCKETS = 16


def record(test, kind, number, figures):
    print(f"{time.strftime('%H:%M:%S')} {test} {kind} {number}: {figures}", file=sys.stderr, flush=True)
    return {'test': test, 'kind': kind, 'round': number, 'figures': figures}


def benchmark(o, server, phase, bucket, *options):
    """Runs one phase of `dfs benchmark s3`.  The server's CPU time includes what it does until the machine is quiet again."""
    path = os.path.join(temp_dir('dfs-bench-'), 'report.json')
    block_devices.wait_until_quiet()
    before_s = server.cpu_s()
    subprocess.run([o.dfs, 'benchmark', 's3', phase, f'-endpoint=http://{server.url}', f'-bucket={bucket}', '-no-cleanup', f'-json={path}',
                    f'-runtime={max(200, round(1000 * PHASE_S * o.scale))}ms', *options],
                   env={**os.environ, **s3_servers.ENVIRONMENT}, stdout=subprocess.DEVNULL, check=True)
    block_devices.wait_until_quiet()
    with open(path) as f:
        result = json.load(f)
    done = result['phases'][0]
    return {'rate': done['requests_per_s'], 'requests': done['completed'], 'cpu_ms': 1000 * (server.cpu_s() - before_s) / done['completed'],
            'client_ms': 1000 * (result['resources']['cpu_user_s'] + result['resources']['cpu_system_s']) / done['completed']}


def flushed_rate(o):
    """Writes of 4 MiB a second that the disk takes when each is flushed, and the CPU time of one."""
    path, block = os.path.join(temp_dir('dfs-bench-'), 'file'), os.urandom(4 * MIB)
    count, started, cpu_s = max(8, round(LARGE_OBJECTS * o.scale)), time.monotonic(), time.thread_time()
    with open(path, 'wb', buffering=0) as f:
        for _ in range(count):
            f.write(block)
            os.fdatasync(f.fileno())
    figures = {'rate': count / (time.monotonic() - started), 'cpu_ms': 1000 * (time.thread_time() - cpu_s) / count}
    os.unlink(path)
    return figures


def socket_costs(o, send, algorithm=None):
    """The CPU time, in ms, for which send(socket) moves 4 MiB to a local socket, and for which the other end receives them."""
    count, window = max(8, round(LARGE_OBJECTS * o.scale)), bytearray(MIB // 2)

    def timed(work):
        cpu_s = time.thread_time()
        work()
        return 1000 * (time.thread_time() - cpu_s) / count

    with socket.socket() as listening, concurrent.futures.ThreadPoolExecutor(1) as pool:
        if algorithm:
            listening.setsockopt(socket.IPPROTO_TCP, socket.TCP_CONGESTION, algorithm)
        listening.bind((servers.IP, 0))
        listening.listen()
        with socket.create_connection(listening.getsockname()) as receiver:
            received = pool.submit(timed, lambda: sum(iter(lambda: receiver.recv_into(window), 0)))
            with listening.accept()[0] as sender:
                send_ms = timed(lambda: [send(sender) for _ in range(count)])
            return send_ms, received.result()


def relay_floor(o):
    """What the kernel alone takes for 4 MiB on their way from a volume server's page cache, through a gateway, to a client."""
    block = os.urandom(4 * MIB)
    with tempfile.TemporaryFile(buffering=0, dir=temp_dir('dfs-bench-')) as f:
        f.write(block)
        sendfile_ms, receive_ms = socket_costs(o, lambda s: s.sendfile(f, 0, len(block)), b'reno')
    return {'sendfile_ms': sendfile_ms, 'receive_ms': receive_ms, 'send_ms': socket_costs(o, lambda s: s.sendall(block))[0]}


def loads(o, server):
    written = benchmark(o, server, 'put', 'small', '-t=64')
    yield 'put-4k', written
    yield 'get-4k', benchmark(o, server, 'get', 'small', '-t=64', f"-n={written['requests']}")
    listed = f'-n={max(100, round(LISTED_OBJECTS * o.scale))}'
    benchmark(o, server, 'put', 'listed', '-t=64', '-size=1', listed)
    yield 'list', benchmark(o, server, 'list', 'listed', '-t=4', listed)
    yield 'memory', {'mib': server.rss_mb()}
    large = '-t=8', '-size=4m', f'-n={max(8, round(LARGE_OBJECTS * o.scale))}'
    warm.memory(quick=True)
    yield 'put-4m', benchmark(o, server, 'put', 'large', *large)
    yield 'get-4m', benchmark(o, server, 'get', 'large', *large)


def comparison(o):
    kinds = list(s3_servers.STARTS)
    for number in range(o.rounds):
        for kind in kinds[::-1 if number % 2 else 1]:
            try:
                with s3_servers.running(kind, o.dfs) as server:
                    yield from (record(test, kind, number, figures) for test, figures in loads(o, server))
            except Unavailable as e:
                kinds.remove(kind)
                yield {'test': 'comparison', 'kind': kind, 'skipped': str(e)}
        warm.memory(quick=True)
        yield record('put-4m', 'disk', number, flushed_rate(o))
        yield record('get-4m', 'sockets', number, relay_floor(o))


def upload(o):
    """One PUT of 5 GiB."""
    block, count = os.urandom(MIB), max(16, round(5 * GIB // MIB * o.scale))
    with s3_servers.running('dfs', o.dfs) as server, Client(server.url, KEY) as s3:
        request = s3.prepare('PUT', 'ready', 'large', headers={'content-length': count * MIB, 'x-amz-content-sha256': UNSIGNED})
        before_mib, started = server.rss_mb('VmRSS'), time.monotonic()
        with socket.create_connection(server.url.split(':')) as connection:
            connection.sendall(request.head())
            for _ in range(count):
                connection.sendall(block)
            read_response(connection).must()
        yield record('upload', 'dfs', 0, {'mib': server.rss_mb() - before_mib, 'mib_per_s': count / (time.monotonic() - started)})


def probe(endpoint, bucket, stop):
    """Writes and reads until `stop` is set.  Returns the longest time without a success, and the number of failures."""
    last, longest_s, failures = time.monotonic(), 0, 0
    with endpoint.client(ADMIN) as s3:
        while not stop.wait(0.05) or time.monotonic() - last > 1:
            with contextlib.suppress(NoResponse):
                if s3.put(bucket, 'probe', b'probe').status == 200 and s3.get(bucket, 'probe').status == 200:
                    longest_s, last = max(longest_s, time.monotonic() - last), time.monotonic()
                    continue
            failures += 1
            if time.monotonic() - last > 10 * OUTAGE_S:
                raise RuntimeError(f'{endpoint} has not recovered')
    return longest_s, failures


def outages(o):
    """Kills each of three nodes in turn, so that one of them is the masters' leader."""
    buckets = [f'bucket{i}' for i in range(OUTAGE_BUCKETS)]
    with S3Cluster(o.dfs).up() as cluster, concurrent.futures.ThreadPoolExecutor(len(buckets)) as pool:
        list(pool.map(lambda bucket: cluster[0].client().create_bucket(bucket), buckets))
        for number in range(3):
            stop = threading.Event()
            probes = [pool.submit(probe, cluster[(number + 1 + i % 2) % 3], bucket, stop) for i, bucket in enumerate(buckets)]
            time.sleep(OUTAGE_S / 2 * o.scale)
            victim = cluster[number].kill()
            time.sleep(OUTAGE_S * o.scale)
            stop.set()
            results = [x.result() for x in probes]
            yield record('outage', 'dfs', number, {'seconds': max(x for x, _ in results), 'failures': sum(x for _, x in results)})
            victim.up()


PARTS = comparison, upload, outages


def main():
    a = argparse.ArgumentParser(description=__doc__)
    a.add_argument('--build', default=os.path.join(servers.ROOT, 'build/release'), type=os.path.abspath)
    a.add_argument('--only', default='', help='the parts with one of these words in their names: ' + ','.join(p.__name__ for p in PARTS))
    a.add_argument('--rounds', type=int, default=3)
    a.add_argument('--scale', type=float, default=1, help='shorten the runs by this factor, to check that they work')
    a.add_argument('--results', default='')
    o = a.parse_args()
    o.dfs = os.path.join(o.build, 'dfs')
    block_devices.shorten_waits(o.scale)
    rows = [row for part in PARTS if any(word in part.__name__ for word in o.only.split(',')) for row in part(o)]
    s3_report.publish(o.results, report.Records([{'rounds': o.rounds, 'scale': o.scale, 'machine': report.machine(temp_dir())}, *rows]))


if __name__ == '__main__':
    main()
