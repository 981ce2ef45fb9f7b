#!/usr/bin/env python3
"""Measures a bucket of ten million objects against a small one.  The fill takes about 20 minutes of CPU time and 3 GB of disk.

With --dir the store is kept, and a later run puts only the objects that are missing.  The part `deletes` removes a million of them.
The exit status says only whether everything could be measured."""
import argparse
import contextlib
import json
import os
import pathlib
import statistics
import time

import block_devices
import report
import s3_servers
import servers
from kit.process import Process
from kit.s3.client import Client
from kit.s3.servers import S3Gateway
from kit.system import free_port, run, temp_dir
from report import Row, cell, quotient, record
from s3 import LISTED_OBJECTS, benchmark
from s3_servers import ENVIRONMENT, IP, KEY

DELETED_OBJECTS = 10 ** 6
FILL_STEP = 10 ** 6
LIST_SAMPLES = 40
PORTS = 'master.port', 'master.port.grpc', 'volume.port', 'volume.port.grpc', 's3.port', 's3.port.peer'

METHOD = """{machine} One `dfs server -s3` with its default settings has a bucket of {objects:,} objects of one byte, whose keys are in random
order, and one of 5,000. `dfs benchmark s3` is the client, and shares the cores. The volumes are in the page cache. A ratio is the median of
{rounds} alternating round(s)."""


class Store:
    """The server and its directory.  store.json has the ports, and how many objects of each bucket and prefix are stored."""

    def __init__(self, o):
        self.dfs, self.path = o.dfs, pathlib.Path(o.dir, 'store.json')
        self.state = json.loads(self.path.read_text()) if self.path.exists() else {'ports': {x: free_port() for x in PORTS}, 'stored': {}}
        ports = self.state['ports']
        self.masters = f"{IP}:{ports['master.port']}.{ports['master.port.grpc']}"
        self.argv = [o.dfs, 'server', '-dir=data', f'-ip={IP}', f'-ip.bind={IP}', '-volume.max=100', '-s3',
                     *(f'-{name}={port}' for name, port in ports.items())]
        self.server = servers.Running('dfs', Process(None, o.dir, 'dfs', ENVIRONMENT), f"{IP}:{ports['s3.port']}")
        self.save()

    def save(self):
        self.path.write_text(json.dumps(self.state))

    def stored(self, bucket, prefix):
        return self.state['stored'].get(f'{bucket}/{prefix}', 0)

    def set_stored(self, bucket, prefix, count):
        self.state['stored'][f'{bucket}/{prefix}'] = count
        self.save()

    def objects(self):
        """The number of objects in the large bucket, as the gateway counts them."""
        output = run([self.dfs, 's3', 'bucket', 'many', '-json', '-master=' + self.masters])[1]
        return next(int(value) for name, value in json.loads(output).items() if name.lower() == 'objects')

    @contextlib.contextmanager
    def running(self, with_gateway=True):
        process = self.server.process
        process.spawn([x for x in self.argv if with_gateway or not x.startswith('-s3')])
        try:
            if with_gateway:
                process.wait('dfs', lambda: s3_servers.stores(self.server.url))
            yield self.server
        finally:
            process.end()


def unused_number():
    """The first of many numbers of objects that no earlier phase has used, also in an earlier run."""
    return time.time_ns() // 10 ** 4


def fill(o, store):
    """Puts the objects that are missing.  Those with the prefix a- come first in the large bucket, and are the ones to be deleted."""
    with store.running() as server:
        for bucket, prefix, count in (('few', 'k-', LISTED_OBJECTS), ('many', 'a-', o.deleted), ('many', 'k-', o.objects - o.deleted)):
            while (done := store.stored(bucket, prefix)) < count:
                step = min(FILL_STEP, count - done)
                figures = benchmark(o, server, 'put', bucket, '-t=256', '-size=1', f'-prefix={prefix}', f'-first={done + 1}', f'-n={step}')
                store.set_stored(bucket, prefix, done + step)
                yield record('fill', bucket, done, {**figures, 'mib': server.rss_mb()})
        if (objects := store.objects()) < o.objects:
            raise RuntimeError(f'the bucket has only {objects} objects')


def lists(o, store):
    with store.running() as server:
        for number in range(o.rounds):
            for bucket in ('few', 'many')[::-1 if number % 2 else 1]:
                figures = benchmark(o, server, 'list', bucket, '-t=1', '-prefix=k-', f"-n={store.stored(bucket, 'k-')}")
                yield record('list', bucket, number, figures)


def puts(o, store):
    """Each new key falls between old ones."""
    with store.running() as server:
        for number in range(o.rounds):
            for kind in ('empty', 'many')[::-1 if number % 2 else 1]:
                first = unused_number()
                bucket = kind if kind == 'many' else f'empty{first}'
                yield record('put', kind, number, benchmark(o, server, 'put', bucket, '-t=64', '-prefix=k-', f'-first={first}'))
        yield record('memory', 'dfs', 0, {'mib': server.rss_mb()})


def time_start(gateway):
    """The seconds from the start of a gateway to its first list of the large bucket, and a GET from it."""
    started = time.monotonic()
    gateway.start().wait('the S3 port', lambda: gateway.listens(gateway.s3_port))
    with gateway.client(KEY) as s3:
        s3.get('many', s3.get('many').must().texts('Contents/Key')[0]).must()
    return {'seconds': time.monotonic() - started, 'mib': gateway.rss_mb()}


def starts(o, store):
    """Each gateway ends right after writes, so its successor has records to replay.  A new gateway has an empty directory."""
    with store.running(with_gateway=False), contextlib.ExitStack() as gateways:
        def new_gateway():
            return gateways.enter_context(S3Gateway(o.dfs, store.masters, env=ENVIRONMENT))

        gateway = new_gateway().start()
        gateway.wait('the gateway', lambda: s3_servers.stores(gateway.s3))
        time_start(gateway.kill())  # this start also waits for the volume server to load all volumes
        for number in range(o.rounds):
            for kind in ('restart after a kill', 'new after a kill', 'new after a stop'):
                benchmark(o, servers.Running('dfs', gateway, gateway.s3), 'put', 'many', '-t=64', '-size=1', '-prefix=k-',
                          f'-first={unused_number()}', '-n=5000')
                (gateway.kill if kind.endswith('kill') else gateway.end)()
                gateway = new_gateway() if kind.startswith('new') else gateway
                yield record('start', kind, number, time_start(gateway))
        gateway.end()


def deletes(_o, store):
    """Deletes the objects whose keys come first, and then times lists of the first 1,000 keys."""
    samples = {'many': [], 'few': []}
    with store.running() as server, Client(server.url, KEY) as s3:
        store.set_stored('many', 'a-', 0)
        while keys := s3.get('many', prefix='a-').must().texts('Contents/Key'):
            s3.delete_many('many', keys, quiet=True).must()
        for _ in range(LIST_SAMPLES):
            for bucket, seconds in samples.items():
                started = time.monotonic()
                s3.get(bucket).must()
                seconds.append(time.monotonic() - started)
    yield record('deletes', 'dfs', 0, {'ratio': statistics.median(samples['many']) / statistics.median(samples['few']),
                                       'first_ms': 1000 * samples['many'][0]})


PARTS = lists, puts, starts, deletes


def rows(o, r):
    def both(test, name, digits, other):
        return ' : '.join(cell(r.figure(test, kind, name), digits) for kind in ('many', other))

    def ratio(test, other):
        return r.ratio((test, 'many', 'figures', 'rate'), (test, other, 'figures', 'rate'))

    def worst(test, kind, name):
        return max((x for _, x in r.values(test, kind, 'figures', name)), default=None)

    return [
        Row('filling the bucket: rate', None, r.figure('fill', 'many', 'rate'), unit='/s', digits=0,
            detail=f"the server took up to {cell(worst('fill', 'many', 'mib'), 0)} MiB"),
        Row('PUT 4 KiB into that bucket, against an empty one: rate', 0.7, ratio('put', 'empty'), at_most=False, unit=' x',
            detail=f"{both('put', 'rate', 0, 'empty')} a second; CPU time {both('put', 'cpu_ms', 3, 'empty')} ms"),
        Row('memory of the whole server under those PUTs', None, r.figure('memory', 'dfs', 'mib'), unit=' MiB', digits=0,
            detail="with the volume server's needle maps"),
        Row('a list of 1,000 from a random key of that bucket, against the small one: time', 2, quotient(1, ratio('list', 'few')), unit=' x',
            detail=f"{both('list', 'rate', 0, 'few')} a second; CPU time {both('list', 'cpu_ms', 2, 'few')} ms"),
        Row(f'its first 1,000 keys after the {o.deleted:,} before them were deleted, against the same: time', 2,
            r.figure('deletes', 'dfs', 'ratio'), unit=' x',
            detail=f"the first such list took {cell(r.figure('deletes', 'dfs', 'first_ms'), 0)} ms"),
        Row('from the restart of a killed gateway to a list and a GET in that bucket, in the worst round', 3,
            worst('start', 'restart after a kill', 'seconds'), unit=' s',
            detail=f"the gateway then has {cell(worst('start', 'restart after a kill', 'mib'), 0)} MiB"),
        Row('the same for a new gateway without local files, after the old one was stopped', 3, worst('start', 'new after a stop', 'seconds'),
            unit=' s'),
        Row('the same after the old one was killed', None, worst('start', 'new after a kill', 'seconds'), unit=' s',
            detail="it waits for the old gateway's lease of 3 s"),
    ]


def main():
    a = argparse.ArgumentParser(description=__doc__)
    a.add_argument('--build', default=os.path.join(servers.ROOT, 'build/release'), type=os.path.abspath)
    a.add_argument('--dir', type=os.path.abspath, help='keep the store in this directory, and use the one that is there')
    a.add_argument('--only', default='', help='the parts with one of these words in their names: ' + ','.join(p.__name__ for p in PARTS))
    a.add_argument('--rounds', type=int, default=3)
    a.add_argument('--objects', type=int, default=10 ** 7, help='in the large bucket')
    a.add_argument('--scale', type=float, default=1, help='shorten the runs by this factor, to check that they work')
    a.add_argument('--results', default='')
    o = a.parse_args()
    o.dfs, o.dir = os.path.join(o.build, 'dfs'), o.dir or temp_dir('dfs-bench-')
    o.objects = max(20000, round(o.objects * o.scale))
    o.deleted = min(DELETED_OBJECTS, o.objects // 3)
    block_devices.shorten_waits(o.scale)
    os.makedirs(o.dir, exist_ok=True)
    store = Store(o)
    parts = [fill, *(part for part in PARTS if any(word in part.__name__ for word in o.only.split(',')))]
    records = report.Records([{}, *(row for part in parts for row in part(o, store))])
    method = METHOD.format(machine=report.machine_text(report.machine(o.dir)), objects=o.objects, rounds=o.rounds)
    report.publish(o.results, 'A large bucket', report.shortened(o.scale) + method, report.table_of(rows(o, records)))


if __name__ == '__main__':
    main()
