#!/usr/bin/env python3
"""One disk in and out: import, export and restore, with bad input and with commands that are killed.
sim: yes"""
import concurrent.futures
import contextlib
import glob
import gzip
import itertools
import lzma
import os
import pathlib
import random
import struct
import sys
import threading

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.cluster import ReplicaCluster
from kit.nbd import BLOCK, Disks, Gateway
from kit.system import run, temp_dir
from kit.vdisk.history import journal_command, leaked_needles
from kit.vdisk.interruption import run_through_proxy, run_until_response
from kit.wait import PATIENCE_S, eventually

o = arguments(__doc__)
SEED = seed_of('images')
MIB = 1 << 20


@contextlib.contextmanager
def cluster(*gateway_options):
    with ReplicaCluster(o.dfs, servers=1).up() as s, Gateway(o.dfs, s.masters, gateway_options).start() as gateway:
        yield s, Disks(o.dfs, s.masters), gateway, pathlib.Path(temp_dir())


def fails(c, result, phrase):
    c.ok(f'one line says "{phrase}"', result[0] == 1 and phrase in result[1] and len(result[1].splitlines()) == 1, result)


def read(gateway, name):
    with gateway.attach(name) as disk:
        return disk.read(0, disk.size)


def nothing_is_left(c, s, disks):
    """Nothing names the first manifest of a disk until its root is stored."""
    def leaked():
        return [x for x in leaked_needles(s.volume_servers()) if x[1:] != ('manifest', 0)]
    for disk in disks.ls()['Disks']:
        disks.remove(disk['Name'], '-snapshots')
    c.equal('the check succeeds', journal_command(o.dfs, s.masters, 'check', '-force')[0], 0)
    c.equal('no register is left', disks.ls(), {'Disks': [], 'Removed': []})
    c.ok('no needle is left', eventually(lambda: not leaked()), leaked())


def a_sparse_image_stays_sparse(c):
    rng, size = random.Random(SEED), (300 << 30) + BLOCK
    pieces = {0: rng.randbytes(100), 5 * MIB - 7: rng.randbytes(2 * MIB), 9 * MIB: bytes(2 * MIB), size - 3: b'end'}
    with cluster() as (s, disks, gateway, directory):
        with open(directory / 'in', 'wb') as f:
            for at, data in pieces.items():
                os.pwrite(f.fileno(), data, at)
        disks.must('import', f'{directory}/in', 'vm')
        info = disks.info('vm')
        c.equal('only data is stored', (info['SizeBytes'], info['LiveBytes']), (size, 2 * MIB + 3 * BLOCK))
        with gateway.attach('vm') as disk:
            c.ok('a client reads it', all(disk.read(at, len(data)) == data for at, data in pieces.items()))
            fails(c, disks.run('export', 'vm', f'{directory}/out'), 'export a snapshot')
        disks.must('export', 'vm', f'{directory}/out')
        with open(directory / 'out', 'rb') as f:
            c.ok('the export has the data', all(os.pread(f.fileno(), len(data), at) == data for at, data in pieces.items()))
            stat = os.fstat(f.fileno())
        c.ok('and the holes', stat.st_size == size and stat.st_blocks * 512 < 3 * MIB, stat)
        os.truncate(directory / 'out', 1 << 40)
        disks.must('import', f'{directory}/out', 'large')
        c.equal('a hole at the end is not read', disks.info('large')['LiveBytes'], info['LiveBytes'])
        nothing_is_left(c, s, disks)


def bad_input_changes_nothing(c):
    mbr = bytes(446) + struct.pack('<4xB3xII', 0x83, 2048, 4096).ljust(64, b'\0') + b'\x55\xaa'
    gpt = bytes(512) + b'EFI PART' + struct.pack('<24xQ', 4095)
    ext4 = bytes(1024) + struct.pack('<4xI16xI28xH', 512, 2, 0xef53)
    with cluster() as (s, disks, _, directory):
        image = directory / 'image'
        for content, phrase in ((b'', 'is empty'), (b'x' * 5000, 'truncated'), (b'QFI\xfb'.ljust(BLOCK), 'not a raw image'),
                                (gzip.compress(b'x' * MIB), 'is compressed'), (lzma.compress(b'x' * MIB), 'is compressed'),
                                *((x.ljust(BLOCK), 'not a raw image') for x in (b'conectix', bytes(64) + b'\x7f\x10\xda\xbe')),
                                *((x.ljust(MIB, b'\0'), 'is truncated') for x in (mbr, gpt, ext4))):
            image.write_bytes(content)
            fails(c, disks.run('import', str(image), 'vm'), phrase)
        fails(c, disks.run('import', f'{directory}/none', 'vm'), 'No such file')
        fails(c, disks.run('import', str(directory), 'vm'), 'not a regular file')
        c.equal('no disk was created', disks.ls(), {'Disks': [], 'Removed': []})
        image.write_bytes(mbr.ljust(3 * MIB, b'\0'))
        disks.must('import', str(image), 'vm')
        fails(c, disks.run('import', str(image), 'vm'), 'already exists')
        fails(c, disks.run('export', 'vm', str(image)), 'already exists')
        fails(c, disks.run('export', 'vm@no', f'{directory}/out'), 'no snapshot')
        fails(c, disks.run('export', 'no', f'{directory}/out'), 'no disk')
        fails(c, disks.run('export', 'vm', f'{directory}/no/out'), 'No such file')
        fails(c, disks.run('restore', str(directory), 'vm', 'new'), str(directory))
        c.equal('no file was created', os.listdir(directory), ['image'])
        nothing_is_left(c, s, disks)


def one_disk_is_restored_into_a_running_cluster(c):
    rng, backup = random.Random(SEED), temp_dir()
    with cluster() as (s, disks, gateway, _), cluster() as (other, other_disks, other_gateway, _):
        def change(name):
            with gateway.attach(name) as disk:
                for blocks in rng.choices([1, 2, 90], k=12):
                    disk.write(rng.randrange(4 * MIB // BLOCK - blocks) * BLOCK, rng.randbytes(blocks * BLOCK))
                disk.trim(rng.randrange(900) * BLOCK, 50 * BLOCK)
            return read(gateway, name)

        disks.create('base', '4m')
        change('base')
        disks.snapshot('base@s')
        disks.clone('base@s', 'vm')
        disks.must('rm', '-snapshots', 'base')
        old = change('vm')
        disks.snapshot('vm@old')
        saved = change('vm')
        c.equal('the backup succeeds', run([o.dfs, 'backup', f'-master={s.masters}', backup], PATIENCE_S)[0], 0)
        now = change('vm')
        fails(c, disks.run('restore', backup, 'vm'), 'already exists')
        fails(c, disks.run('restore', backup, 'base'), 'no such disk')
        fails(c, disks.run('restore', backup, 'vm@no', 'new'), 'no such snapshot')
        disks.must('restore', backup, 'vm', 'saved')
        disks.must('restore', backup, 'vm@old', 'old')
        c.ok('the copies are right, and the disk is unchanged', [read(gateway, x) for x in ('saved', 'old', 'vm')] == [saved, old, now])
        other_disks.must('restore', backup, 'vm')
        c.ok('another cluster takes it too', read(other_gateway, 'vm') == saved)

        mark = next(saved[at:at + 64] for at in range(0, len(saved), BLOCK) if any(saved[at:at + 64]))
        for path in map(pathlib.Path, glob.glob(backup + '/dfs-data*.dat')):
            path.write_bytes(path.read_bytes().replace(mark, bytes(64)))
        fails(c, other_disks.run('restore', backup, 'vm', 'damaged'), 'of the backup')
        c.equal('a damaged backup gives no disk', [[d['Name'] for d in x] for x in other_disks.ls().values()], [['vm'], []])
        nothing_is_left(c, other, other_disks)


def a_killed_copy_leaves_no_disk_or_all_of_it(c, command):
    content = random.Random(SEED).randbytes(MIB // 2)
    with cluster() as (s, disks, gateway, directory):
        (directory / 'in').write_bytes(content)
        words = (command, f'{directory}/in' if command == 'import' else temp_dir(), 'vm')
        if command == 'restore':
            with cluster() as (saved, saved_disks, _, _):
                saved_disks.must('import', f'{directory}/in', 'vm')
                c.equal('the backup succeeds', run([o.dfs, 'backup', f'-master={saved.masters}', words[1]], PATIENCE_S)[0], 0)
        for count in itertools.count(1):
            was_killed = run_until_response(o.dfs, s.leader(), ('nbd', *words), count)
            if not disks.ls()['Disks']:
                with gateway.connect() as client:
                    c.ok(f'response {count}: nothing is exported', was_killed and not client.greet().exports())
                if count % 2 == 0:
                    c.ok('the check removes the rest', journal_command(o.dfs, s.masters, 'check')[0] == 0 and not disks.ls()['Removed'])
                    continue
                disks.must(*words)
            c.ok(f'response {count}: the disk is whole', read(gateway, 'vm') == content and not disks.ls()['Removed'])
            disks.remove('vm')
            if not was_killed:
                break
        nothing_is_left(c, s, disks)


def a_gateway_removes_a_killed_import(c):
    with cluster('-undoDays=0') as (s, disks, _, directory):
        (directory / 'in').write_bytes(b'x' * MIB)
        for count in itertools.count(1):
            run_until_response(o.dfs, s.leader(), ('nbd', 'import', f'{directory}/in', 'vm'), count)
            if any(x['Holder'] for x in disks.ls()['Removed']):
                break
        c.ok('it goes', eventually(lambda: disks.ls() == {'Disks': [], 'Removed': []}), disks.ls())


def a_second_import_does_not_remove_the_first(c):
    """The first one finishes while the second waits to learn whether it is alive."""
    with cluster() as (s, disks, gateway, directory), concurrent.futures.ThreadPoolExecutor(1) as pool:
        second, is_waiting = [], threading.Event()

        def run_import(mark, on_piece):
            (directory / mark).write_text(mark * BLOCK)
            return run_through_proxy(o.dfs, s.leader(), ('nbd', 'import', f'{directory}/{mark}', 'vm'), on_piece)

        def start_second_before_rename(data):
            if b'op=rename' in data and b'root=' in data and not second:
                second.append(pool.submit(run_import, '2', lambda data: b'op=take' in data and is_waiting.set()))
                is_waiting.wait(PATIENCE_S)

        c.equal('only the first succeeds', (run_import('1', start_second_before_rename), second[0].result()), (0, 1))
        c.ok('and keeps its disk', read(gateway, 'vm') == b'1' * BLOCK)
        nothing_is_left(c, s, disks)


def a_killed_export_leaves_no_file(c):
    with cluster() as (s, disks, gateway, directory):
        disks.create('vm', MIB)
        with gateway.attach('vm') as disk:
            disk.write(0, b'x' * MIB)
        disks.snapshot('vm@s')
        for count in itertools.count(1):
            if not run_until_response(o.dfs, s.leader(), ('nbd', 'export', 'vm@s', f'{directory}/out'), count):
                break
            c.equal(f'response {count}', (os.listdir(directory), disks.info('vm')['Pins']), ([], 1))
        c.ok('the last run is complete', (directory / 'out').read_bytes() == b'x' * MIB)


checks = Checks()
run_cases(checks, [a_sparse_image_stays_sparse, bad_input_changes_nothing, one_disk_is_restored_into_a_running_cluster,
                   *((a_killed_copy_leaves_no_disk_or_all_of_it, x) for x in ('import', 'restore')),
                   a_second_import_does_not_remove_the_first, a_gateway_removes_a_killed_import, a_killed_export_leaves_no_file], at_once=6)
checks.done()
