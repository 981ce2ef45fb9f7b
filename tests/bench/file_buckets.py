#!/usr/bin/env python3
"""Compares file buckets with ordinary ones, SeaweedFS and MinIO: on one node, and on twelve with slow links.  With --baseline it also
compares ordinary buckets and mounts with those of that program.  It needs root, FUSE and wrk.

The exit status says only whether everything could be measured."""
import argparse
import contextlib
import os
import random
import subprocess
import sys
import tempfile
import time
import types

import block_devices
import report
import s3
import s3_servers
import scale_systems
import servers
from block_devices import MIB
from production_systems import BUCKET
from report import Row, text_of
from scale_loads import OBJECT_BYTES, UNSIGNED_BODY, Trial, s3_requests
from scale_site import LINK_MBIT, TARGET_NODES, hardware
from kit.checks import Checks
from kit.fs.mounts import Mount, isolate
from kit.system import free_port, has_namespaces, weed_binary

FILES, ORDINARY, BASELINE, WEED, MINIO = 'file bucket', 'ordinary bucket', 'baseline', 'SeaweedFS', 'MinIO'
TARGETS = {'put-4m': ('PUT of 4 MiB', 0.8), 'get-4m': ('GET of 4 MiB', 0.6), 'put-4k': ('PUT of 4 KiB', 0.6), 'get-4k': ('GET of 4 KiB', 0.6),
           'list': ('a cached list of 1,000', 0.2)}
LINK_TARGETS = {'put-links': ('PUT of 4 MiB', 0.9), 'get-links': ('GET of 4 MiB', 0.9)}
MOUNT_LOADS = {'create': 'empty files created', 'write': 'files of 4 KiB written and flushed', 'read': 'those files read by another mount',
               'stream-write': 'MiB written to one file', 'stream-read': 'those MiB read by another mount'}
BASELINE_TARGET = 0.95
MOUNT_PROCESSES, MOUNT_FILES, STREAM_MIB = 4, 1000, 256
QUIET_SHARE = 0.1  # of the usual wait for background work, which the time of a whole run does not allow
PUTS_PER_NODE, GETS_PER_NODE = 3, 4
PARTS = 'node', 'links'


# ---- one node ----

@contextlib.contextmanager
def dfs_server(o, program):
    """It has `dfs` and `masters`, as a Mount needs them."""
    with s3_servers.running('dfs', program, o.setup.other, ['-fs', f'-fs.port.peer={free_port()}']) as server:
        options = dict(word.split('=', 1) for word in server.process.argv if '=' in word)
        server.dfs, server.masters = program, f'{servers.IP}:{options["-master.port"]}.{options["-master.port.grpc"]}'
        command(server, 'fs', 'create', 'team')
        yield server


def command(server, *words):
    subprocess.run([server.dfs, *words, '-master=' + server.masters], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, check=True)


def bucket_loads(loads, server):
    loads.fill(s3.SMALL)
    for load in loads.get_small, loads.list_small, loads.put_small, loads.put_large, loads.get_large:
        yield load(server)


def mount_loads(o, server):
    """The CPU time is that of the server and both mounts."""
    def measure(test, count, run):
        before_s = sum(x.cpu_s() for x in processes)
        rate = run()
        return test, server.kind, {'rate': rate, 'cpu_ms': 1000 * (sum(x.cpu_s() for x in processes) - before_s) / count}

    def small_files(mount, operation, name):
        directories = [mount / f'{name}{i}' for i in range(MOUNT_PROCESSES)]
        for directory in directories:
            directory.mkdir(exist_ok=True)
        argv = [os.path.join(o.build, 'tests/bench/small_files'), operation, str(files), *directories]
        return measure(operation, files * MOUNT_PROCESSES, lambda: float(subprocess.check_output(argv)))

    def stream(mount, operation):
        def run():
            began = time.monotonic()
            with open(mount / 'large', operation[0] + 'b', buffering=0) as f:
                for _ in range(mib):
                    f.write(block) if operation == 'write' else f.readinto(block)
                os.fsync(f.fileno())
            return mib / (time.monotonic() - began)
        return measure('stream-' + operation, mib, run)

    files, mib, block = max(8, round(MOUNT_FILES * o.scale)), max(8, round(STREAM_MIB * o.scale)), bytearray(os.urandom(MIB))
    with Mount(server, 'team') as writer, Mount(server, 'team') as reader:
        processes = [server, *(servers.Running('mount', x, '') for x in (writer, reader))]
        stream(writer, 'write')  # creates the volumes
        (writer / 'large').rename(writer / 'first')
        yield small_files(writer, 'create', 'empty')
        yield small_files(writer, 'write', 'small')
        yield small_files(reader, 'read', 'small')
        yield stream(writer, 'write')
        yield stream(reader, 'read')


def one_node(o):
    def dfs_turn(kind):
        with dfs_server(o, o.baseline if kind == BASELINE else o.dfs) as server:
            server.kind = kind
            if kind == FILES:
                for bucket in s3.BUCKETS:
                    command(server, 'fs', 'create', 'team/' + bucket)
                    command(server, 's3', 'bucket', bucket, '-fs=team/' + bucket)
            else:
                loads.create_buckets()
            yield from bucket_loads(loads, server)
            if o.baseline and kind != FILES:
                yield from mount_loads(o, server)

    def peer_turn(kind):
        with s3_servers.running(kind, o.dfs, o.setup.other) as server:
            loads.create_buckets()
            if kind == WEED:
                yield from bucket_loads(loads, server)
            else:
                loads.fill(s3.SMALL)
                yield loads.list_small(server)

    loads = s3.Loads(o)
    loads.sign_all()
    yield from report.in_rounds(o.rounds, [FILES, ORDINARY, *[BASELINE] * bool(o.baseline)], dfs_turn)
    yield from report.in_rounds(1, o.peers, peer_turn)


# ---- twelve nodes ----

class LinkLoads:
    """The loads of scale.py on a new cluster.  `buckets` has a name for each kind."""

    def __init__(self, system, buckets, scale):
        self.system, self.buckets, self.figures, self.noise = system, buckets, None, os.urandom(OBJECT_BYTES)
        self.trial = Trial(system, TARGET_NODES, lambda _, figures: setattr(self, 'figures', figures))
        self.puts, self.gets = (max(2, round(count * TARGET_NODES * scale)) for count in (PUTS_PER_NODE, GETS_PER_NODE))
        system.wait('all gateways', lambda: all(system.stores_objects(node) for node in range(TARGET_NODES)))
        if FILES in buckets:
            system.command(system.dfs, 'fs', 'create', 'team')
            system.command(system.dfs, 's3', 'bucket', buckets[FILES], '-fs=team')
        for bucket in buckets.values():
            self.put(bucket, 'first', MIB, 30, 1)  # creates the volumes
            self.put(bucket, 'read', OBJECT_BYTES, self.gets, 1)

    def put(self, bucket, prefix, size, count, depth):
        def request(client, number):
            client.put(bucket, f'{prefix}{number}', self.noise[:size], UNSIGNED_BODY).must()
            return size
        return s3_requests(self.trial, request, count, self.trial.clients, depth)

    def get(self, bucket):
        order = random.sample(range(self.gets), self.gets)
        return s3_requests(self.trial, lambda client, number: len(client.get(bucket, f'read{order[number]}').must().body), self.gets,
                           self.trial.clients, 2)

    def turn(self, kind):
        bucket, prefix = self.buckets[kind], os.urandom(4).hex()
        for test, direction, load in (('put-links', 'write', lambda _: self.put(bucket, prefix, OBJECT_BYTES, self.puts, 2)),
                                      ('get-links', 'get', lambda _: self.get(bucket))):
            self.trial.measure(test, direction, self.trial.clients, load)
            yield test, kind, {**self.figures, 'rate': self.figures['rate'] / OBJECT_BYTES}


def twelve_nodes(o):
    """The process stays in the namespaces that this enters."""
    def weed_turn(kind):
        site.new_cluster(TARGET_NODES)
        with scale_systems.Seaweedfs(site, options) as system:
            yield from LinkLoads(system, {kind: BUCKET}, o.scale).turn(kind)

    options = types.SimpleNamespace(dfs=o.dfs, server_option=[], rows=['*'], seconds=1)
    with hardware('links', TARGET_NODES, o.build) as site:
        site.new_cluster(TARGET_NODES)
        with scale_systems.Dfs(site, options) as system:
            loads = LinkLoads(system, {ORDINARY: BUCKET, FILES: 'files'}, o.scale)
            yield from report.in_rounds(o.rounds, [FILES, ORDINARY], loads.turn)
        yield from report.in_rounds(1, [x for x in o.peers if x == WEED], weed_turn)


# ---- the tables ----

def share(r, test, kind, other, figure='rate'):
    return r.ratio((test, kind, 'figures', figure), (test, other, 'figures', figure))


def share_row(r, what, target, test, kind, other, peers=()):
    rates = ', '.join(f'{name} {text_of(rate)}' for name in (kind, other, *peers) if (rate := r.figure(test, name, 'rate')))
    rounds = ', '.join(map(report.cell, r.ratios((test, kind, 'figures', 'rate'), (test, other, 'figures', 'rate'))))
    cpu = share(r, test, kind, other, 'cpu_ms')
    return Row(what, target, share(r, test, kind, other), at_most=False,
               detail=f'rounds {rounds}; a second: {rates}'.replace(ORDINARY, ORDINARY if kind == FILES else 'this program') +
               (f'; {cpu:.2f} times the CPU time' if cpu else ''))


def publish_node(o, r):
    rows = [share_row(r, what, target, test, FILES, ORDINARY, [WEED, MINIO]) for test, (what, target) in TARGETS.items()]
    if o.peers:
        rows.append(Row("that list, as a share of MinIO's rate", 1, report.quotient(*(r.figure('list', x, 'rate') for x in (FILES, MINIO))),
                        at_most=False))
    report.publish(o.results, "One node: a file bucket's share of an ordinary bucket's rate",
                   f"""{report.shortened(o.scale)}{report.machine_text(report.machine(tempfile.gettempdir()))} The client is wrk, on the
                   same machine, and each turn has a new server with one replica. A share is the median of {o.rounds} interleaved rounds.
                   [DESIGN.md](DESIGN.md#file-buckets) has the limits of this method. """ +
                   'SeaweedFS, which does not flush, and MinIO run once.' * bool(o.peers), report.table_of(rows))
    if o.baseline:
        loads = {**{test: 'S3: ' + what for test, (what, _) in TARGETS.items()}, **{test: 'mount: ' + x for test, x in MOUNT_LOADS.items()}}
        report.publish(o.results, "Ordinary buckets and mounts: the share of the baseline's rate",
                       f'The baseline is {report.dfs_version(o.baseline)}. These clusters bind no bucket.',
                       report.table_of([share_row(r, what, BASELINE_TARGET, test, ORDINARY, BASELINE) for test, what in loads.items()]))


def publish_links(o, r):
    report.publish(o.results, "Twelve nodes with slow links: a file bucket's share of an ordinary bucket's rate",
                   f"""{report.shortened(o.scale)}The nodes are network namespaces with links of {LINK_MBIT} Mbit/s, and keep three replicas.
                   Both buckets are in one cluster with TLS, and take {o.rounds} interleaved rounds. SeaweedFS runs once, without TLS.""",
                   report.table_of([share_row(r, what, target, test, FILES, ORDINARY, [WEED])
                                    for test, (what, target) in LINK_TARGETS.items()]))


def parse_options():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('--build', default=os.path.join(servers.ROOT, 'build/release'), type=os.path.abspath)
    parser.add_argument('--dfs', type=os.path.abspath, help='the program, if it is not that of the build')
    parser.add_argument('--baseline', type=os.path.abspath, help='an earlier dfs program')
    parser.add_argument('--only', choices=PARTS, help='one node, or twelve with slow links')
    parser.add_argument('--no-peers', dest='peers', action='store_const', const=[], default=[WEED, MINIO], help='measure only dfs')
    parser.add_argument('--rounds', type=int, default=3)
    parser.add_argument('--scale', type=float, default=1, help='shorten the runs by this factor, to check that they work')
    parser.add_argument('--results', default='', help='a page to which the tables are appended')
    o = parser.parse_args()
    o.dfs = o.dfs or os.path.join(o.build, 'dfs')
    return o


def main():
    o = parse_options()
    if not has_namespaces():
        sys.exit('file_buckets.py needs root, to create namespaces')
    if o.peers:
        weed_binary()  # it cannot be installed from inside the namespaces
    isolate(Checks())
    block_devices.shorten_waits(QUIET_SHARE * o.scale)
    o.setup = servers.Setup(o.dfs, o.build, 0)
    o.setup.other = free_port()
    o.setup.folder()
    rows = []
    for name, measure, publish in zip(PARTS, (one_node, twelve_nodes), (publish_node, publish_links)):
        if o.only in (None, name):
            rows += measure(o)
            publish(o, report.Records([{}, *rows]))
            sys.stdout.flush()
    failures = report.not_measured(report.Records([{}, *rows]))
    failures += [f'{x["test"]} {x["kind"]}: {x["figures"]["failed"]} requests failed' for x in rows if x.get('figures', {}).get('failed')]
    print(*failures, sep='\n')
    return 1 if failures else 0


if __name__ == '__main__':
    sys.exit(main())
