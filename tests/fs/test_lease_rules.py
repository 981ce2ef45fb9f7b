#!/usr/bin/env python3
"""The rules of gateway/fs/LEASES.md between a holder and its mounts, with keys and TLS.
sim: yes"""
import contextlib
import itertools
import os
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import simulation
from kit.checks import Checks, arguments, run_cases
from kit.cluster import ReplicaCluster
from kit.fs.faults import DrivenMount
from kit.fs.mounts import error_of
from kit.fs.relays import RelayGateway
from kit.fs.users import frozen, has_ended
from kit.network import Simulated
from kit.security.deployment import secured

o = arguments(__doc__)
checks = Checks()
if not simulation.ACTIVE:
    checks.skip_all('only the simulation can stop a mount before its next batch')
_numbers = itertools.count()


def new_source(is_subvolume=True):
    return gateway.create(f'team/t{next(_numbers)}' if is_subvolume else f'fs{next(_numbers)}')


@contextlib.contextmanager
def mounted(source, **env):
    """The calls of one thread of a mount with a key.  Their `mount` is the process."""
    mount = DrivenMount(gateway, source, {**env, 'MOUNT_KEY_FILE': gateway.new_key(source)})
    mount.up()
    try:
        with contextlib.closing(mount.connect()) as calls:
            calls.mount = mount
            yield calls
    finally:
        mount.abort()


def buffering(source, **env):
    return mounted(source, MOUNT_WRITEBACK='1', **env)


def new_directory(calls):
    """One in which the next changes of the mount are buffered."""
    calls.mkdir(top := f'top{next(_numbers)}')
    error_of(calls.read_file, 'absent')
    time.sleep(0.6)  # a poll renews the lease
    return top


def count(name, **labels):
    (label, value), = labels.items()
    return gateway.sample(f'dfs_fs_{name}_total{{{label}="{value}"}}')


@contextlib.contextmanager
def rising(c, name, by, **labels):
    before = count(name, **labels)
    yield
    c.equal(f'{name} {labels}', count(name, **labels) - before, by)


# ---- checks and counters ----

def an_early_return_trips_its_check(c):
    with buffering(source := new_source(), MISTAKE='return_skips_backlog') as a, mounted(source) as b:
        a.mount.may_crash = True
        a.mkdir((top := new_directory(a)) + '/buffered')
        b.list(top)
        c.ok('the mount stops', has_ended(a.mount) and a.mount.says('on_returned: check failed'))


def a_backlog_beyond_its_limit_trips_its_check(c):
    with buffering(gateway.create('team/limited', '-iops=10'), MISTAKE='unbounded_backlog') as a:
        a.mount.may_crash = True
        top = new_directory(a)
        with frozen(gateway), contextlib.suppress(OSError, EOFError):
            for i in range(21):  # two seconds of the limit, and one more
                a.mkdir(f'{top}/{i}')
        c.ok('the mount stops', has_ended(a.mount) and a.mount.says('backlog_add: check failed'))


def the_counters_explain_each_pause(c):
    with buffering(source := new_source()) as a, mounted(source) as b:
        top = new_directory(a)
        with rising(c, 'lease_recalls', 2, kind='exclusive'), rising(c, 'lease_timeouts', 0, kind='directory'):
            b.list(top)  # its path begins in another directory of the first mount
        with frozen(b.mount), rising(c, 'lease_recalls', 1, kind='shared'), rising(c, 'lease_timeouts', 1, kind='directory'):
            a.mkdir(f'{top}/new')
        top = new_directory(a)
        with frozen(a.mount), rising(c, 'lapsed_periods', 1, reason='silent'), rising(c, 'lapsed_periods', 0, reason='overdue'):
            b.list(top)
    with mounted(source := new_source()) as a, mounted(source, MOUNT_NO_LEASES='1') as b:
        for name, timeouts in ('returned', 0), ('kept', 1):
            time.sleep(4)  # after a recall, leases on inodes are short everywhere for a while
            a.mkdir(name)
            a.write_file(f'{name}/f', b'')
            b.read_file(f'{name}/f')
            with (frozen(b.mount) if timeouts else contextlib.nullcontext(), rising(c, 'lease_recalls', 1, kind='inode'),
                  rising(c, 'lease_timeouts', timeouts, kind='inode')):
                a.unlink(f'{name}/f')


with (secured(o.dfs, Simulated()), ReplicaCluster(o.dfs, 1, 1).up(0) as cluster,
      RelayGateway(o.dfs, cluster.masters, [], host='127.0.0.1').up() as gateway):
    gateway.create('team')
    run_cases(checks, [an_early_return_trips_its_check, a_backlog_beyond_its_limit_trips_its_check, the_counters_explain_each_pause])
checks.done()
