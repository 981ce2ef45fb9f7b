#!/usr/bin/env python3
"""Disks, snapshots and clones are removed in random order, by commands that are killed, and in a full cluster.  The survivors keep their
contents, and the others leave no needle in any of the collections that they have drawn.
tier: slow
sim: yes"""
import contextlib
import glob
import os
import random
import sys
import threading

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.cluster import ReplicaCluster
from kit.nbd import BLOCK, Disks, Gateway, Registers, live_needles
from kit.placement import CollectionDraws
from kit.vdisk.history import journal_command, journal_needles, leaked_needles
from kit.vdisk.interruption import run_through_proxy, run_until_response
from kit.wait import PATIENCE_S, eventually

o = arguments(__doc__)
SEED = seed_of('removal')
SIZE = 2 << 20
NOTHING = {'Disks': [], 'Removed': []}


@contextlib.contextmanager
def cluster():
    with ReplicaCluster(o.dfs, servers=1).up() as s, Gateway(o.dfs, s.masters).start() as gateway:
        yield s, Disks(o.dfs, s.masters), gateway


def nothing_is_left(c, s, disks):
    c.equal('no register is left', disks.ls(), NOTHING)
    c.ok('no needle is left', eventually(lambda: not leaked_needles(s.volume_servers())), leaked_needles(s.volume_servers()))


def change(gateway, name, content, rng):
    """Makes small writes, large writes and trims, both on the disk and in `content`."""
    with gateway.attach(name) as disk:
        for blocks in rng.choices([1, 3, 80, 256], k=4):
            start, length = rng.randrange(SIZE // BLOCK - blocks + 1) * BLOCK, blocks * BLOCK
            if rng.random() < 0.25:
                content[start:start + length] = bytes(length)
                disk.trim(start, length)
            else:
                content[start:start + length] = data = rng.randbytes(length)
                disk.write(start, data)


def differing(gateway, contents):
    def read(name):
        with gateway.attach(name) as disk:
            return disk.read(0, SIZE)
    return [name for name, content in contents.items() if read(name) != content]


def removal_in_random_order(c, seed):
    rng, draws, contents = random.Random(seed), CollectionDraws(o.dfs, seed), {}

    def add(number):
        snapshots, writable = [x for x in contents if '@' in x], [x for x in contents if '@' not in x]
        if not writable:
            name, contents[f'd{number}'] = f'd{number}', bytearray(SIZE)
            disks.create(name, SIZE)
        elif snapshots and number % 2 == 0:
            name, source = f'd{number}', rng.choice(snapshots[-2:])  # the newest ones make clones of clones
            disks.clone(source, name)
            contents[name] = bytearray(contents[source])
        else:
            name = rng.choice(writable[-2:])
            disks.snapshot(f'{name}@s{number}')
            contents[f'{name}@s{number}'] = bytes(contents[name])
        draws.redraw_disk(s, disks, name)
        change(gateway, name, contents[name], rng)
        if rng.random() < 0.3:
            disks.must('release', name)

    def remove():
        name = rng.choice(list(contents))
        disks.remove(name, *['-snapshots'] * ('@' not in name))
        for gone in [x for x in contents if x == name or x.startswith(name + '@')]:
            del contents[gone]
        c.equal(f'after the removal of {name}, the others are intact', differing(gateway, contents), [])

    with cluster() as (s, disks, gateway):
        for number in range(14):
            add(number)
            if number >= 6 and rng.random() < 0.3:
                remove()
        c.ok('the disks have needles', live_needles(s.volume_servers()))
        while contents:
            remove()
            if writable := [x for x in contents if '@' not in x]:
                name = rng.choice(writable)
                change(gateway, name, contents[name], rng)
        nothing_is_left(c, s, disks)


def check(s):
    """With -force, the check does not wait a day before it removes what a killed command has left."""
    status, text = journal_command(o.dfs, s.masters, 'check', '-force')
    assert status == 0, text


def a_forced_check_cancels_running_commands(c):
    """The check runs just before the command's CREATE reaches the master."""
    with cluster() as (s, disks, _):
        def check_before_create(data):
            if b'op=create' in data:
                with one_check:
                    check(s)
            return False

        one_check = threading.Lock()
        disks.create('a', SIZE)
        disks.snapshot('a@s')
        for words in ('create', f'-size={SIZE}', 'b'), ('clone', 'a@s', 'c'):
            c.equal(f'{words[0]} fails', run_through_proxy(o.dfs, s.leader(), ('nbd', *words), check_before_create), 1)
            c.equal('it leaves no disk', [d['Name'] for d in disks.ls()['Disks']], ['a'])
        with one_check:
            disks.remove('a', '-snapshots')
        nothing_is_left(c, s, disks)


def killed_commands_are_finished_by_repeating_them(c, first, step):
    """Kills each command at its response number first, first + step, and so on."""
    rng = random.Random(SEED + first)
    with cluster() as (s, disks, gateway):
        def interrupt(count, *words):
            was_killed = run_until_response(o.dfs, s.leader(), ('nbd', *words), count)
            status, text = disks.run(*words)
            assert status == 0 or 'already exists' in text or 'there is no' in text, (words, count, text)
            return was_killed

        for count in range(first, 200, step):
            content = bytearray(SIZE)
            killed = [interrupt(count, 'create', f'-size={SIZE}', 'a')]
            change(gateway, 'a', content, rng)
            disks.must('release', 'a')
            killed += [interrupt(count, 'snapshot', 'a@s'), interrupt(count, 'clone', 'a@s', 'b')]
            if len(disks.info('a')['Clones']) > 1:
                check(s)
            killed.append(interrupt(count, 'rm', '-snapshots', 'a'))
            c.equal(f'response {count}: the clone is intact', differing(gateway, {'b': content}), [])
            disks.must('release', 'b')
            killed.append(interrupt(count, 'rm', 'b'))
            disks.purge('a')
            disks.purge('b')
            c.equal(f'response {count}: no register is left', disks.ls(), NOTHING)
            if not any(killed):
                break
        c.ok('the last commands were not killed', not any(killed))
        check(s)
        # Nothing names the first manifest of a disk until its root is stored.
        c.equal('only first manifests are left', {(x.kind, x.epoch) for x in journal_needles(s.volume_servers())} - {('manifest', 0)}, set())


def removal_works_in_a_full_cluster(c):
    with cluster() as (s, disks, gateway):
        disks.create('a', SIZE)
        change(gateway, 'a', bytearray(SIZE), random.Random(SEED))
        disks.snapshot('a@s')
        disks.clone('a@s', 'b')
        disks.must('release', 'a')
        server, = s.volume_servers()
        server.restart('-minFreeSpace=100')
        s.wait('a full cluster', lambda: server.is_loaded() and s.leader().nodes() and 'fid' not in s.leader().assign('collection=dfs-data'))
        for name in ('a@s', 'a', 'b'):
            c.equal(f'rm {name} succeeds', disks.run('rm', name, '-permanently')[0], 0)
        nothing_is_left(c, s, disks)


def a_disk_whose_gateway_died_can_be_removed(c):
    with cluster() as (s, disks, gateway):
        disks.create('a', SIZE)
        gateway.restart('-lease=2s')
        with gateway.attach('a'):
            change(gateway, 'a', bytearray(SIZE), random.Random(SEED))
            disks.snapshot('a@s')
            change(gateway, 'a', bytearray(SIZE), random.Random(SEED + 1))
            gateway.kill()
        disks.remove('a', '-snapshots', '-force')
        nothing_is_left(c, s, disks)


def a_disk_that_has_lost_its_data_can_be_removed(c):
    with cluster() as (s, disks, gateway):
        disks.create('a', SIZE)
        change(gateway, 'a', bytearray(SIZE), random.Random(SEED))
        disks.snapshot('a@s')
        disks.must('release', 'a')
        server, = s.volume_servers()
        server.kill()
        for path in glob.glob(server.data + '/dfs-data_*'):
            os.remove(path)
        server.start().wait_loaded()
        status, text = disks.run('rm', '-snapshots', '-timeout=1s', 'a')
        c.ok('a plain rm fails', status == 1 and [d['Name'] for d in disks.ls()['Disks']] == ['a'], text)

        def is_removed():
            disks.run('rm', '-snapshots', '-damaged', '-permanently', '-timeout=3s', 'a')
            return disks.ls() == NOTHING
        s.wait('the removal', is_removed, 3 * PATIENCE_S)  # the command tries to delete the lost needles for half a minute


def a_disk_that_has_lost_its_root_can_be_removed(c):
    with cluster() as (s, disks, gateway):
        content = bytearray(SIZE)
        disks.create('a', SIZE)
        change(gateway, 'a', content, random.Random(SEED))
        disks.snapshot('a@s')
        disks.clone('a@s', 'b')
        disks.must('release', 'a')
        server, = s.volume_servers()
        server.delete(Registers(s).must('get', name='a')['register']['root'])
        for options, advice in (([], '-damaged'), (['-damaged', '-permanently'], '-snapshots')):
            status, text = disks.run('rm', *options, 'a')
            c.ok(f'rm asks for {advice}', status == 1 and advice in text, text)
        disks.must('rm', '-damaged', '-permanently', '-snapshots', 'a')
        journal_command(o.dfs, s.masters, 'check', '-force')
        with gateway.attach('b') as clone:
            c.ok('the clone keeps its data', clone.read(0, SIZE) == content)
        disks.remove('b')
        c.equal('no register is left', disks.ls(), NOTHING)


checks = Checks()
run_cases(checks, [*((removal_in_random_order, SEED + i) for i in range(2)), removal_works_in_a_full_cluster,
                   a_disk_whose_gateway_died_can_be_removed, a_disk_that_has_lost_its_data_can_be_removed,
                   a_disk_that_has_lost_its_root_can_be_removed, a_forced_check_cancels_running_commands,
                   *((killed_commands_are_finished_by_repeating_them, first, 8) for first in range(1, 9))], at_once=13)
checks.done()
