#!/usr/bin/env python3
"""The rules of gateway/fs/LEASES.md between a holder and its mounts, with keys and TLS.
sim: yes"""
import contextlib
import errno
import itertools
import os
import random
import sys
import threading
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import simulation
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.cluster import ReplicaCluster
from kit.fs.faults import SHORT_INTERVALS, DrivenMount, test_program
from kit.fs.mounts import error_of
from kit.fs.relays import RelayGateway
from kit.fs.servers import FsServer
from kit.fs.users import frozen, has_ended
from kit.network import Simulated
from kit.release import released_program_with_mount
from kit.s3.servers import S3Gateway
from kit.security.deployment import secured
from kit.system import temp_dir

o = arguments(__doc__)
checks = Checks()
if not simulation.ACTIVE:
    checks.skip_all('only the simulation can stop a mount before its next batch')
rng = random.Random(seed_of('leases'))
RECALL_S = 30  # after which the period of a mount that does not obey a recall lapses
GRANT_S = 120  # after which a relay has returned the grant of a needle
DIRECTORIES = 200
_numbers = itertools.count()


def new_source(is_subvolume=True):
    return gateway.create(f'team/t{next(_numbers)}' if is_subvolume else f'fs{next(_numbers)}')


@contextlib.contextmanager
def mounted(source, release=None, **env):
    """The calls of one thread of a mount with a key.  Their `mount` is the process."""
    mount = DrivenMount(gateway, source, {**env, 'MOUNT_KEY_FILE': gateway.new_key(source)})
    if release:
        mount.program = test_program(released_program_with_mount(), 'mount_driver')
    mount.up()
    try:
        with contextlib.closing(mount.connect()) as calls:
            calls.mount = mount
            yield calls
    finally:
        mount.abort()


def buffering(source, release=None, **env):
    return mounted(source, release, MOUNT_WRITEBACK='1', **env)


def new_directory(calls):
    """One in which the next changes of the mount are buffered."""
    calls.mkdir(top := f'top{next(_numbers)}')
    error_of(calls.read_file, 'absent')
    time.sleep(0.6)  # a poll renews the lease
    return top


def sync(calls, name):
    """The errno of an fsync()."""
    with calls.opened(name, os.O_RDONLY):
        return error_of(calls.fsync)


def contents(calls, top):
    return {name: calls.read_file(f'{top}/{name}') for name in calls.list(top)}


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
    """It runs first, because the mounts of other cases leave periods that lapse."""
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


# ---- room ----

def a_lowered_quota_drops_nothing(c, option, is_subvolume, release=None):
    def write():
        while len(closed) < 10_000:
            name, content = str(len(closed)), rng.randbytes(rng.choice([100, 3000, 100_000]))
            if error := error_of(a.write_file, f'{top}/{name}', content):
                errors.append(error)
                return
            closed[name] = content
            time.sleep(0.005)

    closed, errors = {}, []
    with buffering(source := new_source(is_subvolume), release) as a, mounted(source) as b:
        top, writer = new_directory(a), threading.Thread(target=write)
        writer.start()
        time.sleep(rng.uniform(0.2, 0.4))
        gateway.must('set', source, option)
        writer.join()
        c.equal('a call reports the quota, and no fsync', (errors, sync(a, top)), ([errno.EDQUOT], 0))
        found = contents(b, top)
        c.ok('each closed file is whole', closed and all(found.get(name) == content for name, content in closed.items()))


def a_needle_without_room_is_sent_in_pieces(c):
    def write(calls, name, flags, content):
        with calls.opened(name, os.O_WRONLY | flags):
            calls.write(content)

    def prepare(calls, top, *names):
        calls.write_file(new_directory(calls) + '/first', bytes(100_000))  # it has to wait for a grant
        for name in names:
            calls.write_file(f'{top}/{name}', b'')
        sync(calls, top)

    s3.must('collection', 'set', 'fs@fast', '-disk=ssd')
    source, records = gateway.create('team/fast', '-collection=fs@fast'), [b'x' * 190_000, b'y' * 190_000]
    files = {name: rng.randbytes(rng.randrange(75_000, 95_000)) for name in ('f', 'log')} | {'later': b'later'}
    with buffering(source) as a, buffering(source) as x, buffering(source) as y, mounted(source) as b:
        shared = new_directory(x)
        with contextlib.ExitStack() as stack:
            for calls, record in zip((x, y), records):
                calls.list(shared)
                time.sleep(3)  # after which the directory can be exclusive again
                prepare(calls, shared, 'log', str(next(_numbers)), str(next(_numbers)))
                write(calls, f'{shared}/log', os.O_APPEND, record)
                stack.enter_context(frozen(calls.mount))
            prepare(a, top := new_directory(a), 'f', 'log', 'other')
            for name, content in files.items():
                write(a, f'{top}/{name}', os.O_APPEND if name == 'log' else os.O_CREAT, content)
            with frozen(a.mount):
                cluster.volume_nodes[1].restart('-minFreeSpace=100')
                time.sleep(GRANT_S)
        c.equal('no error', sync(a, top), 0)
        c.ok('the files are whole', contents(b, top) == files | {'other': b''})
        errors, log = [sync(calls, shared) for calls in (x, y)], b.read_file(f'{shared}/log')
        c.ok('the mounts have found no room', all(calls.mount.says('as deferred writes') for calls in (a, x, y)))
        c.ok('all bytes of two late appends arrive', bytes(sorted(log)) == b''.join(records))
        c.equal('each split is reported', errors, [0 if record in log else errno.EIO for record in records])


# ---- time ----

def an_outage_lets_no_period_lapse(c, change, release=None):
    """A rename alone leaves the counters as they are, so the holder's jobs and the polls go on during the outage."""
    def fill():
        for i in range(300):  # more than a batch
            if change == 'rename':
                a.rename(f'{top}/{i % 2}', f'{top}/{(i + 1) % 2}')
            else:
                a.write_file(f'{top}/f{i}', b'')
        a.mkdir(f'{top}/lock')

    with buffering(source := new_source(), release) as a, mounted(source) as b:
        top = new_directory(a)
        a.write_file(f'{top}/0', b'')
        sync(a, top)
        time.sleep(1.5)  # the jobs that those changes have woken are over
        stalled = [x.freeze() for x in cluster.volume_nodes]
        thaw = threading.Timer(RECALL_S + rng.uniform(5, 20), lambda: [x.thaw() for x in stalled])
        thaw.start()
        fill()
        c.ok('the changes were buffered', thaw.is_alive())
        with rising(c, 'lapsed_periods', 0, reason='overdue'):
            c.equal('the lock has one owner', (error_of(b.mkdir, f'{top}/lock'), sync(a, top)), (errno.EEXIST, 0))
            c.ok('its rival has waited for the end of the outage', not thaw.is_alive())
        thaw.join()


# ---- trees ----

def a_new_tree_takes_few_recalls(c, reader, release=None):
    def find(path):
        return [x for name in b.list(path) for x in [f'{path}/{name}/', *find(f'{path}/{name}')]]

    def work():
        with contextlib.closing(a.mount.connect()) as own:
            while not stops.wait(0.3):
                own.write_file(f'{busy}/{next(_numbers)}', b'')

    source, bucket, stops = new_source(), f'bucket{next(_numbers)}', threading.Event()
    s3.must('s3', 'bucket', bucket, '-fs=' + source, '-implicitDirs=false')
    with buffering(source, release) as a, mounted(source) as b, s3.client() as client:
        busy, tree, worker = new_directory(a), [new_directory(a) + '/'], threading.Thread(target=work)
        worker.start()
        for i in range(DIRECTORIES):
            a.mkdir(path := f'{rng.choice(tree)}{i}')
            tree.append(path + '/')
        before = count('lease_recalls', kind='exclusive')
        found = client.keys(bucket, tree[0]) if reader == 'S3' else [tree[0], *find(tree[0][:-1])]
        recalls = count('lease_recalls', kind='exclusive') - before
        stops.set()
        worker.join()
        c.equal('all directories', sorted(found), sorted(tree))
        c.ok('recalls', 1 <= recalls <= 10, recalls)


# ---- upgrades ----

def backlogs_survive_an_upgrade(c):
    def mount(stack, program):
        process = DrivenMount(server, 'home', {'MOUNT_WRITEBACK': '1', 'MOUNT_KEY_FILE': key_file})
        process.program = test_program(program, 'mount_driver')
        stack.callback(process.abort)
        process.up()
        return stack.enter_context(contextlib.closing(process.connect()))

    released = released_program_with_mount()
    with FsServer(released).up() as server, contextlib.ExitStack() as stack:
        server.must('key', 'new', server.create('home'), '-keyFile=' + (key_file := os.path.join(temp_dir(), 'key')))
        writers = [mount(stack, released), mount(stack, o.dfs)]
        tops, files = [f'top{next(_numbers)}/new' for _ in writers], {f'f{i}': rng.randbytes(100) for i in range(20)}
        for writer, top in zip(writers, tops):  # they wait for each other only here
            writer.mkdir(os.path.dirname(top))
        time.sleep(3)  # their periods end, so that both begin new ones together
        for writer, top in zip(writers, tops):
            writer.mkdir(top)
            error_of(writer.read_file, 'absent')
        time.sleep(0.6)  # a poll renews the leases
        server.kill()
        server.dfs, start = o.dfs, threading.Timer(2, server.up)
        start.start()
        for (writer, top), (name, content) in itertools.product(zip(writers, tops), files.items()):
            writer.write_file(f'{top}/{name}', content)
        c.ok('the changes were buffered', server.p.poll() is not None)
        start.join()
        c.ok('each mount finds the files of the other', all(contents(x, top) == files for x, top in zip(writers, tops[::-1])))
        c.equal('no error', [sync(x, top) for x, top in zip(writers, tops)], [0, 0])


def with_an_ssd():
    """A cluster whose second volume server has one."""
    s = ReplicaCluster(o.dfs, 1, 2, ['-defaultReplication=000'])
    s.volume_nodes[1].use_disks({s.volume_nodes[1].data: 'ssd'})
    return s


def cases(*more):
    return [(a_lowered_quota_drops_nothing, '-quota=100k', True, *more), (a_lowered_quota_drops_nothing, '-files=5', False, *more),
            *((an_outage_lets_no_period_lapse, x, *more) for x in ('create', 'rename')),
            *((a_new_tree_takes_few_recalls, x, *more) for x in ('S3', 'find'))]


with (secured(o.dfs, Simulated()), with_an_ssd().up() as cluster,
      RelayGateway(o.dfs, cluster.masters, [], host='127.0.0.1', env=SHORT_INTERVALS).up() as gateway,
      S3Gateway(o.dfs, cluster.masters).up() as s3):
    gateway.create('team')
    run_cases(checks, [the_counters_explain_each_pause, an_early_return_trips_its_check, a_backlog_beyond_its_limit_trips_its_check,
                       *cases(), *cases('beside the last release'), a_needle_without_room_is_sent_in_pieces,
                       backlogs_survive_an_upgrade])
checks.done()
