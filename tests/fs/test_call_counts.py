#!/usr/bin/env python3
"""Counts the calls that small files cost the holder, and checks that what saves them shows every change of another mount.
sim: yes"""
import contextlib
import errno
import os
import random
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import simulation
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.client import metric
from kit.fs.faults import DrivenMount
from kit.fs.mounts import error_of
from kit.fs.servers import FsServer
from kit.system import free_port, temp_dir

o = arguments(__doc__)
checks = Checks()
rng = random.Random(seed_of('call_counts'))
FILES = 100
QUIET_S = 2.1  # after which a directory gets leases
TERM_S = 1.1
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
            a.set_attributes(0o644)
            time.sleep(2)
            changes = cost(lambda _: a.set_attributes(0o644), ['alive'])[1]
            c.ok('the times of an empty file that stays open do not wait', changes >= 1, changes)


def fill(calls, top, count=FILES):
    calls.mkdir(top)
    for name in names_in(top, count):
        calls.write_file(name, name.encode())
    return names_in(top, count)


def check_reads(c, what, work, names, most):
    reads = cost(work, names)[0]
    c.ok(what, reads <= most, f'{reads:.2f} calls for each')


def unchanged_files_need_no_call(c):
    def read(name):
        assert b.read_file(name) == name.encode()

    def miss(name):
        assert error_of(b.read_file, name + '.h') == errno.ENOENT

    with mounted() as a, mounted() as b:
        a.mkdir('own')
        check_reads(c, 'a create needs no lookup', lambda name: a.write_file(name, b''), names_in('own', 30), 0.1)
        names = fill(a, 'data', 300)
        time.sleep(QUIET_S)
        check_reads(c, 'the first reading prefetches', read, rng.sample(names, len(names)), 0.1)
        time.sleep(20)  # the kernel's names expire, and the mount becomes idle
        check_reads(c, 'the second needs no call', read, names, 0.02)
        check_reads(c, 'nor does a missing name', miss, names, 0)
        check_reads(c, 'nor a listing', lambda top: c.equal('its names', len(b.list(top)), len(names)), ['data'] * 2, 0)
        with mounted(MOUNT_NO_LEASES='1') as strict:
            reads = cost(lambda name: error_of(strict.read_file, name + '.h'), names[:30])[0]
            c.ok('a mount without leases asks for every name', reads > 0.9, reads)


def a_lease_hides_no_change(c):
    def state(calls):
        names = [f'{d}/{name}' for d in (top, f'{top}/sub') for name in calls.list(d) if name != 'sub']
        return {name: calls.read_file(name) for name in names}, [error_of(calls.read_file, f'{top}/{x}') for x in ('f0', 'f1', 'new')]

    changes = {
        'create': lambda x: x.write_file(f'{top}/new', b'new'),
        'write': lambda x: x.write_file(f'{top}/f0', b'other'),
        'unlink': lambda x: x.unlink(f'{top}/f0'),
        'replace': lambda x: x.rename(f'{top}/f0', f'{top}/f1'),
        'move out': lambda x: (x.rename(f'{top}/f0', f'{top}/sub/g'), a.write_file(f'{top}/sub/g', b'other')),
        'move in': lambda x: x.rename(f'{top}/sub/f0', f'{top}/new'),
        'link': lambda x: (x.link(f'{top}/f0', f'{top}/sub/g'), a.write_file(f'{top}/sub/g', b'other')),
    }
    with mounted() as a, mounted() as b, mounted(MOUNT_NO_LEASES='1') as strict:
        trials = [(f'{what} by {who}'.replace(' ', '-'), change, x) for what, change in changes.items()
                  for who, x in (('another', a), ('itself', b), ('an older mount', strict))]
        for top, _, _ in trials:
            fill(a, top, 2)
            fill(a, f'{top}/sub', 1)
        time.sleep(QUIET_S)
        for top, change, changer in trials:
            state(b)
            change(changer)
            c.equal(top, state(b), state(strict))


def a_removal_recalls_each_directory_once(c):
    with mounted() as a, mounted() as b:
        names = fill(a, 'listed')
        time.sleep(QUIET_S)
        b.list('listed')
        calls = sum(cost(a.unlink, names))
        c.ok('one call for each file', calls < 1.1, calls)
        c.equal('the reader finds none', (b.list('listed'), error_of(b.read_file, names[0])), ([], errno.ENOENT))


def an_old_kernel_delays_one_removal(c):
    with mounted() as a, mounted(MOUNT_OLD_KERNEL='1') as b:
        names = [fill(a, f'old{i}', 1)[0] for i in range(6)]
        time.sleep(QUIET_S)
        b.read_file(names[0])
        began = time.monotonic()
        a.write_file('old0/new', b'')
        c.ok('a create does not wait for its names', not simulation.ACTIVE or time.monotonic() - began < TERM_S / 4, time.monotonic() - began)
        began = time.monotonic()
        for i, name in enumerate(names[1:], 1):
            for later in names[i:i + 2]:
                b.read_file(later)
            a.unlink(name)
            c.equal('the name is gone', error_of(b.read_file, name), errno.ENOENT)
        c.ok('not each directory costs a second', not simulation.ACTIVE or time.monotonic() - began < 3 * TERM_S, time.monotonic() - began)


def a_removed_key_opens_nothing(c):
    key_file = os.path.join(temp_dir(), 'key')
    server.must('key', 'new', 'home', '-keyFile=' + key_file)
    with open(key_file) as f:
        key = next(line.split()[-1] for line in f if line.startswith('id'))
    with mounted(MOUNT_KEY_FILE=key_file) as a:
        name = fill(a, 'keyed', 1)[0]
        a.read_file(name)
        check_reads(c, 'its opens need no call', a.read_file, [name] * 10, 0)
        server.must('key', 'rm', 'home', key)
        c.equal('once the command has returned', error_of(a.read_file, name), errno.EACCES)


metrics_address = f'127.0.0.1:{free_port()}'
with FsServer(o.dfs, ['-fs.metricsPort=' + metrics_address.split(':')[1], '-dataCenter=a', '-fs.holderDataCenter=a']).up() as server:
    server.create('home')
    run_cases(checks, [attributes_join_the_close, unchanged_files_need_no_call, a_lease_hides_no_change,
                       a_removal_recalls_each_directory_once, an_old_kernel_delays_one_removal, a_removed_key_opens_nothing])
checks.done()
