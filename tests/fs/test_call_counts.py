#!/usr/bin/env python3
"""Counts the calls that small files cost the holder.
sim: yes"""
import contextlib
import os
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.client import metric
from kit.fs.faults import DrivenMount
from kit.fs.servers import FsServer
from kit.system import free_port

o = arguments(__doc__)
checks = Checks()
FILES = 100
POLLS_PER_S = 2  # of a mount that is in use


@contextlib.contextmanager
def mounted(**env):
    mount = DrivenMount(server, 'home', env)
    mount.up()
    try:
        with contextlib.closing(mount.connect()) as calls:
            yield calls
    finally:
        mount.abort()


def counts():
    return [metric(metrics_address, 'dfs_fs_calls_total', {'kind': kind}) for kind in ('read', 'change')]


def cost(work, names):
    """The reading and the changing calls for each name, without the polls of two mounts."""
    before, began = counts(), time.monotonic()
    for name in names:
        work(name)
    reads, changes = (after - earlier for after, earlier in zip(counts(), before))
    polls = 2 * POLLS_PER_S * (time.monotonic() - began)
    return max(0, reads - polls) / len(names), changes / len(names)


def names_in(directory, count=FILES):
    return [f'{directory}/f{i}' for i in range(count)]


def unpack(calls, name, content):
    with calls.opened(name, os.O_CREAT | os.O_WRONLY):
        if content:
            calls.write(content)
        calls.set_attributes(0o644)


def attributes_join_the_close(c):
    with mounted() as a:
        for size in 0, 2000:
            a.mkdir(top := f'unpacked{size}')
            changes = cost(lambda name, size=size: unpack(a, name, bytes(size)), names_in(top))[1]
            c.ok(f'a file of {size} bytes takes a create and a commit', changes < 2.1, changes)
        with a.opened('alive', os.O_CREAT | os.O_WRONLY):
            time.sleep(2)
            changes = cost(lambda _: a.set_attributes(0o644), ['alive'])[1]
            c.ok('the times of an empty file that stays open do not wait', changes >= 1, changes)


metrics_address = f'127.0.0.1:{free_port()}'
with FsServer(o.dfs, ['-fs.metricsPort=' + metrics_address.split(':')[1]]).up() as server:
    server.create('home')
    run_cases(checks, [attributes_join_the_close])
checks.done()
