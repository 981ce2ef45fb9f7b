#!/usr/bin/env python3
"""Measures a large upload to the S3 gateway, and the loss of a node.  It needs 6 GB of disk.  results.py runs the comparison with SeaweedFS,
MinIO and Garage.

The exit status says only whether everything could be measured."""
import argparse
import concurrent.futures
import contextlib
import json
import os
import pathlib
import socket
import subprocess
import threading
import time

import block_devices
import clients
import report
import s3_servers
import servers
from block_devices import GIB, MIB
from kit.client import NoResponse
from kit.s3.client import ADMIN, UNSIGNED, Client, read_response
from kit.s3.servers import S3Cluster
from kit.system import temp_dir
from report import Row, cell, record
from s3_servers import KEY

PHASE_S = 3
SMALL, LARGE = 4096, 4 * MIB
READ_OBJECTS, WRITTEN_OBJECTS = {SMALL: 1000, LARGE: 48}, {SMALL: 60000, LARGE: 4000}
BUCKETS = [f'{use}{size}' for use in ('read', 'written') for size in (SMALL, LARGE)]
LISTED_OBJECTS = 5000
OUTAGE_S = 14
OUTAGE_BUCKETS = 16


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


class Loads:
    """The loads of wrk on BUCKETS.  All servers use one port, so that the requests need to be signed only once.  A measurement returns
    (test, kind, figures)."""

    def __init__(self, o):
        self.o, self.address, self.heads = o, f'{servers.IP}:{o.setup.other}', pathlib.Path(temp_dir('dfs-bench-'))

    def keys(self, count):
        return [f'{i * 0x9e3779b1 % 2 ** 32:08x}' for i in range(max(8, round(count * self.o.scale)))]

    def sign(self, test, method, bucket, names, size=None, query=None):
        s3, headers = Client(self.address, KEY), {'content-length': size, 'x-amz-content-sha256': UNSIGNED}
        (self.heads / test).write_bytes(b''.join(s3.prepare(method, bucket, name, headers=headers, query=query).head() for name in names))

    def sign_all(self):
        """A signature is valid for 15 minutes."""
        self.sign('list', 'GET', f'read{SMALL}', [''], query={'list-type': 2})
        for name, size in ('4k', SMALL), ('4m', LARGE):
            self.sign('get-' + name, 'GET', f'read{size}', self.keys(READ_OBJECTS[size]))
            self.sign('put-' + name, 'PUT', f'written{size}', self.keys(WRITTEN_OBJECTS[size]), size)

    def create_buckets(self):
        with Client(self.address, KEY) as s3:
            for bucket in BUCKETS:
                s3.put(bucket).must()

    def fill(self, size):
        def put(names):
            with Client(self.address, KEY) as s3:
                for name in names:
                    s3.put(f'read{size}', name, os.urandom(size), {'x-amz-content-sha256': UNSIGNED}).must()
        names = self.keys(READ_OBJECTS[size])
        with concurrent.futures.ThreadPoolExecutor(8) as pool:
            list(pool.map(put, (names[i::8] for i in range(8))))
        os.sync()

    def load(self, server, test, connections, seconds, body_bytes=0, response_bytes=0):
        block_devices.wait_until_quiet()
        before_s, before_bytes = server.cpu_s(), server.disk_read_bytes()
        r = clients.wrk(self.o.setup, server, 's3.lua', connections, seconds, [self.heads / test, body_bytes], f'http://{self.address}')
        block_devices.wait_until_quiet()
        if not r['requests_per_s'] or r['bytes_per_s'] < response_bytes * r['requests_per_s']:
            raise RuntimeError(f'{test} has not succeeded: {r}')
        return test, server.kind, {**clients.rate_of(r), 'cpu_ms': 1000 * (server.cpu_s() - before_s) / r['n'],
                                   'disk_share': response_bytes and (server.disk_read_bytes() - before_bytes) / r['n'] / response_bytes}

    def get_small(self, server):
        """After fill(SMALL), like list_small()."""
        return self.load(server, 'get-4k', 64, 2 * self.o.scale, 0, SMALL)

    def list_small(self, server):
        return self.load(server, 'list', 4, self.o.scale, 0, 100 * READ_OBJECTS[SMALL] * self.o.scale)

    def put_small(self, server):
        return self.load(server, 'put-4k', 64, 2 * self.o.scale, SMALL)

    def put_large(self, server):
        servers.pause(self.o.scale)
        return self.load(server, 'put-4m', 8, max(2, round(3 * self.o.scale)), LARGE)

    def get_large(self, server):
        self.fill(LARGE)
        with Client(self.address, KEY) as s3:  # a server may have written them past the page cache, and may cache only a fourth read
            for name in 4 * self.keys(READ_OBJECTS[LARGE]):
                s3.get(f'read{LARGE}', name).must()
        return self.load(server, 'get-4m', 8, 2 * self.o.scale, 0, LARGE)


def comparison(o):
    """The section of results.py."""
    loads = Loads(o)

    def turn(kind):
        with contextlib.ExitStack() as stack:
            if is_floor := kind == 'nginx':
                server = servers.start_nginx(o.setup, 0, 0)
                stack.callback(o.setup.folder)
                stack.callback(server.stop)
            else:
                server = stack.enter_context(s3_servers.running(kind, o.dfs, o.setup.other))
                loads.create_buckets()
            loads.fill(SMALL)
            yield loads.get_small(server)
            if not is_floor:
                yield loads.list_small(server)
            yield loads.put_small(server)
            if not is_floor:
                yield 'memory', kind, {'mib': server.rss_mb()}
            # After GETs, dfs would expect the uploads to be read too, and cache them.  nginx ends with PUTs, which then need no flush.
            for large_load in (loads.get_large, loads.put_large) if is_floor else (loads.put_large, loads.get_large):
                yield large_load(server)

    for number in range(o.rounds):
        if number % 3 == 0:
            loads.sign_all()
        yield from report.in_turn(number, [*s3_servers.STARTS, 'nginx'], turn)


def details(r):
    """What the scorecard adds to the comparison."""
    worst = max((x for _, x in r.values('memory', 'dfs', 'figures', 'mib')), default=None)
    return report.table_of([Row('memory of `dfs server -s3` under the small loads, in the worst round', 64, worst, unit=' MiB', digits=0)])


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


PARTS = upload, outages


def main():
    a = argparse.ArgumentParser(description=__doc__)
    a.add_argument('--build', default=os.path.join(servers.ROOT, 'build/release'), type=os.path.abspath)
    a.add_argument('--only', default='', help='the parts with one of these words in their names: ' + ','.join(p.__name__ for p in PARTS))
    a.add_argument('--scale', type=float, default=1, help='shorten the runs by this factor, to check that they work')
    a.add_argument('--results', default='')
    o = a.parse_args()
    o.dfs = os.path.join(o.build, 'dfs')
    block_devices.shorten_waits(o.scale)
    rows = [row for part in PARTS if any(word in part.__name__ for word in o.only.split(',')) for row in part(o)]
    r = report.Records([{}, *rows])
    pauses, failures = ([x for _, x in r.values('outage', 'dfs', 'figures', name)] for name in ('seconds', 'failures'))
    report.publish(o.results, 'A large upload and the loss of a node', report.shortened(o.scale) + 'The clients use S3.', report.table_of([
        Row('memory that one PUT of 5 GiB adds', 32, r.figure('upload', 'dfs', 'mib'), unit=' MiB', digits=0,
            detail=f"at {cell(r.figure('upload', 'dfs', 'mib_per_s'), 0)} MiB/s"),
        Row('the longest pause in any of 16 buckets when each of three nodes is killed in turn', 8, max(pauses, default=None), unit=' s',
            detail=f'{sum(failures)} requests to the other nodes failed, without retries')]))


if __name__ == '__main__':
    main()
