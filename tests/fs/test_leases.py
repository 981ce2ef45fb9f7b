#!/usr/bin/env python3
"""A change waits for a few round trips if the mounts that have used its file are alive, and otherwise for the end of their leases.
test_caches.py has the cases that need a real kernel.
sim: yes"""
import concurrent.futures
import contextlib
import errno
import os
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import simulation
from kit.checks import Checks, arguments, run_cases
from kit.fs.faults import FsRig
from kit.fs.mounts import error_of, isolate
from kit.network import make_network
from kit.security.deployment import secured
from kit.wait import eventually

o = arguments(__doc__)
checks = Checks()
LEASE_S, MARGIN_S = 1, 0.1
CALLS_S = 0.09  # for a few calls, in virtual time
CONTENTION_S = 3.1  # after which a new directory gets whole leases again
SLOW_RESPONSE_MS = 300


def check_duration(c, what, change, least_s, most_s):
    start = time.monotonic()
    change()
    took_s = time.monotonic() - start
    c.ok(what, not simulation.ACTIVE or least_s <= took_s <= most_s, f'it took {took_s:.3f} s')


def prepare(top, writer, *readers):
    time.sleep(CONTENTION_S)
    writer.mkdir(top)
    writer.mkdir(f'{top}/d')
    writer.write_file(f'{top}/d/f', b'old')
    for reader in readers:
        reader.read_file(f'{top}/d/f')


def living_mounts_return_their_leases(c, a, b, third):
    def remove():
        a.unlink('removed/d/f')
        a.rmdir('removed/d')

    def change_mode():
        with a.opened('private/d/f', os.O_RDONLY):
            a.set_attributes(0o600)

    for top, change in ('removed', remove), ('private', change_mode), ('moved', lambda: a.rename('moved/d', 'moved/e')):
        prepare(top, a, b, third)
        check_duration(c, f'{top}: two readers cost only calls', change, 0, CALLS_S)
    c.equal('neither uses the old name', [error_of(x.mkdir, 'moved/d/new') for x in (b, third)], [errno.ENOENT] * 2)


def a_lease_follows_a_rename(c, a, b):
    prepare('twice', b)
    b.rename('twice/d', 'twice/e')
    check_duration(c, 'a name that a thread may not have stored yet costs the margin', lambda: a.rename('twice/e', 'twice/g'),
                   MARGIN_S / 2, MARGIN_S + CALLS_S)


def two_mounts_wait_for_each_other(c, a, b):
    """Each kernel keeps the directory locked, in which the other's change needs a name expired."""
    prepare('crossed', a, b)
    a.write_file('crossed/d/g', b'old')
    with concurrent.futures.ThreadPoolExecutor() as pool:
        check_duration(c, 'crossed removals take a lease at most',
                       lambda: list(pool.map(lambda x, name: x.unlink(f'crossed/d/{name}'), (a, b), 'fg')), 0, LEASE_S + MARGIN_S + CALLS_S)


def a_frozen_mount_keeps_its_lease(c, a, b, third, mount):
    prepare('frozen', a, b, third)
    mount.freeze()
    check_duration(c, 'a frozen reader costs its lease', lambda: a.rename('frozen/d', 'frozen/e'), LEASE_S, LEASE_S + MARGIN_S + CALLS_S)
    mount.thaw()
    c.equal('it does not use the old name', error_of(third.mkdir, 'frozen/d/new'), errno.ENOENT)


def a_rename_takes_a_link_from_its_home(c, a, b, rig):
    """The file gets another home before the mount that renames it has the result."""
    prepare('linked', a)
    a.mkdir('linked/home')
    a.link('linked/d/f', 'linked/home/f')
    time.sleep(CONTENTION_S)
    a.write_file('linked/d/busy', b'')  # so that this directory gets no lease
    b.read_file('linked/home/f')
    with concurrent.futures.ThreadPoolExecutor() as pool, contextlib.closing(rig.mounts[1].connect()) as renamer:
        for gateway in rig.gateways:
            network.delay(gateway, rig.mounts[1], SLOW_RESPONSE_MS)
        renamed = pool.submit(renamer.rename, 'linked/d/f', 'linked/d/g')
        eventually(lambda: error_of(a.read_file, 'linked/d/g') == 0)
        a.write_file('linked/d/g', b'new')
        c.equal('an open of the other link sees the close', b.read_file('linked/home/f'), b'new')
        network.heal()
        renamed.result()


def leases(c):
    with FsRig(o.dfs, network, '002') as rig, contextlib.ExitStack() as stack:
        a, b, third = (stack.enter_context(contextlib.closing(mount.connect())) for mount in rig.mounts)
        time.sleep(10)  # the gateways spread their partitions
        living_mounts_return_their_leases(c, a, b, third)
        a_lease_follows_a_rename(c, a, b)
        two_mounts_wait_for_each_other(c, a, b)
        if simulation.ACTIVE:
            a_rename_takes_a_link_from_its_home(c, a, b, rig)
        a_frozen_mount_keeps_its_lease(c, a, b, third, rig.mounts[2])


def with_keys_and_tls(c):
    with secured(o.dfs, network):
        leases(c)


if not simulation.ACTIVE:
    isolate(checks)
with make_network() as network:
    run_cases(checks, [leases, with_keys_and_tls])
checks.done()
