#!/usr/bin/env python3
"""Nodes and mounts are killed while two mounts write.  No call on a running mount fails, and nothing that was closed is lost."""
import concurrent.futures
import itertools
import os
import random
import sys
import threading

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, seed_of
from kit.fs.mounts import Mount, isolate, mounted, opened
from kit.fs.servers import FsCluster

o = arguments(__doc__)
checks = Checks()
isolate(checks)
seed = seed_of('kills')
PAUSE_S = 0.05


def content(name):
    rng = random.Random(f'{seed} {name}')
    return rng.randbytes(rng.choice((10, 9000, 200000)))


class Writer:
    """Writes files and appends their names to one log, until it is stopped or a call fails."""

    def __init__(self, pool, mount, name):
        self.closed, self.logged, self.stopping = [], [], threading.Event()
        self.top = os.open(mount, os.O_PATH)  # so that nothing is written to the mount point itself
        self.future = pool.submit(self.write, name)

    def write(self, prefix):
        top = f'/proc/self/fd/{self.top}'
        try:
            for name in (f'{prefix}-{i}' for i in itertools.takewhile(lambda _: not self.stopping.wait(PAUSE_S), itertools.count())):
                with open(f'{top}/{name}.new', 'xb') as f:
                    f.write(content(name))
                os.rename(f'{top}/{name}.new', f'{top}/{name}')
                self.closed.append(name)
                with opened(f'{top}/log', os.O_WRONLY | os.O_CREAT | os.O_APPEND) as fd:
                    os.write(fd, f'{name}\n'.encode())
                self.logged.append(name)
        finally:
            os.close(self.top)

    def progress(self):
        goal = len(self.logged) + 5
        cluster.wait('more files', lambda: len(self.logged) >= goal or (self.future.done() and self.future.result()))

    def stop(self):
        self.stopping.set()
        return self.future.exception()


with FsCluster(o.dfs, ['-master.minReplicas=majority']).up() as cluster:
    with concurrent.futures.ThreadPoolExecutor(2) as threads, mounted(cluster, cluster.create('home'), 2) as (a, b):
        writers = [Writer(threads, a, 'a'), Writer(threads, b, 'b')]
        for node in cluster.nodes:
            for step in (node.kill, lambda node=node: node.up() and cluster.converge()):
                step()
                writers[0].progress()
                writers[-1].progress()
            checks.ok(f'no call fails while {node} is killed', not writers[0].future.done() and not writers[-1].future.done())
            b.kill()
            checks.ok('the calls on a killed mount fail', isinstance(writers[-1].future.exception(), OSError))
            writers.append(Writer(threads, b.up(), f'b after {node}'))
        checks.equal('the last calls succeed', [writers[0].stop(), writers[-1].stop()], [None, None])
    with Mount(cluster, 'home') as m:
        names = {x for x in os.listdir(m) if x != 'log' and not x.endswith('.new')}
        log = (m / 'log').read_text().splitlines()
        checks.equal('no file is missing', {x for w in writers for x in w.closed} - names, set())
        checks.equal('each is whole', [x for x in names if (m / x).read_bytes() != content(x)], [])
        checks.equal('no append is lost', {x for w in writers for x in w.logged} - set(log), set())
        checks.ok('none is doubled or mixed', len(log) == len(set(log)) and set(log) <= names, log)
    status, output = cluster.fs('check')
    checks.ok('the check finds no damage and no orphan', status == 0, output)
checks.done()
