#!/usr/bin/env python3
"""Vacuums on a nearly full disk: the tools and a restart after a kill in the middle, a slow download, `dfs undo`, and the rate.
tier: slow
sim: yes"""
import concurrent.futures
import contextlib
import io
import os
import pathlib
import re
import shutil
import socket
import sys
import tarfile
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import simulation
from kit.checks import Checks, arguments, run_cases
from kit.client import ask, json_of
from kit.node import Node
from kit.system import large_output, run, small_disk, temp_dir, weed_binary
from kit.wait import PATIENCE_S

o = arguments(__doc__)
MIB = 1 << 20


@contextlib.contextmanager
def server(disk, *options):
    node = Node(o.dfs, 'server', 'server', ['-volume.minFreeSpace=1MiB', *options])
    node.data = disk
    try:
        yield node.start()
    finally:
        node.kill()


def command(node, *words):
    return run([o.dfs, *words, '-master=' + node.full])


def is_full(node):
    return json_of(ask(node.volume, '/status')[2])['DiskStatuses'][0].get('low_space')


def vacuum_count(node):
    return json_of(ask(node.volume, '/status')[2])['Vacuum']['Vacuumed']


def fill_volume(node, collection, sizes):
    """Returns {fid: content}, all in one volume."""
    query = f'count={len(sizes)}&collection={collection}'
    first = node.wait('an id', lambda: node.assign(query).get('fid'))
    files = {f'{first}_{i}' if i else first: os.urandom(size) for i, size in enumerate(sizes)}
    for fid, data in files.items():
        assert node.write(fid, data) == 201
    return files


def leave_free(disk, free_bytes):
    space = os.statvfs(disk)
    with open(f'{disk}/filler', 'ab') as filler:
        size = filler.tell() + space.f_bavail * space.f_frsize - free_bytes
        filler.truncate(size)
        os.posix_fallocate(filler.fileno(), 0, size)


@contextlib.contextmanager
def download(node, fid):
    """A socket on which the response has begun."""
    with socket.socket() as reader:
        host, port = node.volume.split(':')
        reader.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 65536)
        reader.settimeout(PATIENCE_S)
        reader.connect((host, int(port)))
        reader.sendall(f'GET /{fid} HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\n\r\n'.encode())
        reader.recv(1)
        yield reader


def contents(archive_bytes):
    archive = tarfile.open(fileobj=io.BytesIO(archive_bytes))
    return sorted(archive.extractfile(m).read() for m in archive if m.isfile())


def export_by_weed(disk, fid):
    """The contents of the volume's files, or None if SeaweedFS rejects the volume."""
    path = pathlib.Path(temp_dir(), 'volume.tar')
    with simulation.paused():
        status, _ = run([weed_binary(), 'export', f'-dir={disk}', '-collection=a', f'-volumeId={fid.split(",")[0]}', f'-o={path}'])
    return contents(path.read_bytes()) if status == 0 else None


def a_kill_during_the_copy(c, finisher):
    with small_disk('96m') as disk, server(disk, '-master.vacuumIntervalSeconds=0') as node:
        files = fill_volume(node, 'a', [16 * MIB] + [MIB] * 8)
        large, *small = files
        for fid in small[::2]:
            node.delete(fid)
            del files[fid]
        leave_free(disk, 12 * MIB)
        with download(node, large):  # the old file is not truncated while a client reads it
            command(node, 'vacuum', large.split(',')[0])
            node.kill()

        def unfinished():
            return list(pathlib.Path(disk).glob('*.cpo'))

        c.ok('the copy is unfinished', unfinished())
        status, output = run([o.dfs, 'check', disk])
        c.ok('`dfs check` finds no fault', status == 0, output)
        exported = large_output([o.dfs, 'export', disk])[1]
        c.ok('`dfs export` has all files', contents(exported) == sorted(files.values()))
        c.ok('SeaweedFS rejects the unfinished volume', export_by_weed(disk, large) is None)
        if finisher == 'fix':
            c.equal('`dfs fix` finishes it', (run([o.dfs, 'fix', disk])[0], unfinished()), (0, []))
        node.start().wait('the end of the copy', lambda: not unfinished() and node.read(large) == files[large])
        c.ok('all files are intact', all(node.read(fid) == data for fid, data in files.items()))
        node.kill()
        c.ok('SeaweedFS reads the finished one', export_by_weed(disk, large) == sorted(files.values()))


def a_slow_download_does_not_keep_the_disk_full(c):
    with small_disk('200m') as disk, server(disk, '-volume.minFreeSpace=24MiB') as node:
        files = fill_volume(node, 'a', [64 * MIB, 24 * MIB])
        large, deleted = files
        node.wait('a full disk', lambda: leave_free(disk, 12 * MIB) or is_full(node))
        with download(node, large) as reader, contextlib.suppress(ConnectionResetError):
            node.delete(deleted)
            received = 0
            while part := reader.recv(65536):
                received += len(part)
                time.sleep(0.1)
        c.ok('the download is aborted', received < len(files[large]), received)
        node.wait('the space', lambda: shutil.disk_usage(disk).free > 24 * MIB)
        c.ok('the file can be downloaded again', node.read(large) == files[large])


def an_early_vacuum_spares_undo(c):
    with small_disk('200m') as disk, server(disk) as node:
        fill_volume(node, 'kept', [8 * MIB] * 16)  # the threshold follows what dfs stores
        large = fill_volume(node, 'large', [8 * MIB] * 5)
        small = fill_volume(node, 'small', [10000] * 10)
        lost = next(iter(large))

        def vacuums(free_bytes):
            leave_free(disk, free_bytes)
            return vacuum_count(node)

        for fid in [*list(large)[:2], *list(small)[:3]]:
            node.delete(fid)
        node.wait('the vacuum of the volume with less garbage', lambda: vacuums(13 * MIB) > 0)
        status, output = command(node, 'undo', lost)
        c.ok('a file that does not fit into the trash can be restored', status == 0 and node.read(lost) == large[lost], output)
        del large[list(large)[1]]
        node.wait('the vacuum of the other one, when writes need the space', lambda: vacuums(4 * MIB) > 1)
        c.ok('its files are intact', all(node.read(fid) == data for fid, data in large.items()))


def a_configured_rate_limits_an_early_vacuum(c):
    with small_disk('32m') as disk, server(disk, '-volume.backgroundMBps=2') as node:
        files = fill_volume(node, 'a', [MIB] * 6)
        leave_free(disk, 0)
        node.wait('a full disk', lambda: json_of(ask(node.volume, '/status')[2])['DiskStatuses'][0]['low_space'])
        began = time.monotonic()
        node.delete(next(iter(files)))
        node.wait('the vacuum', lambda: json_of(ask(node.volume, '/status')[2])['Vacuum']['Vacuumed'] > 0)
        c.ok('5 MiB take at least 2 s', time.monotonic() - began >= 2, time.monotonic() - began)


def a_vacuum_that_deletes_have_overtaken_starts_again(c, requests):
    options = '-volume.minFreeSpace=24MiB', '-volume.backgroundMBps=1', f'-master.garbageThreshold={1 if requests else 0.3}'
    with small_disk('160m') as disk, concurrent.futures.ThreadPoolExecutor() as pool, server(disk, *options) as node:
        files = fill_volume(node, 'a', [MIB, 40 * MIB, 1000])
        first, large, kept = files
        node.wait('a full disk', lambda: leave_free(disk, 12 * MIB) or is_full(node))
        node.delete(first)
        if requests:
            pool.submit(command, node, 'purge', first)
        node.wait('the vacuum to begin', lambda: list(pathlib.Path(disk).glob('a_*.cpd')))
        node.delete(large)
        node.wait('both files to be freed', lambda: pathlib.Path(disk, f'a_{first.split(",")[0]}.dat').stat().st_size < MIB)
        sizes = re.findall(r'committed: (\d+) bytes', node.log_text())
        c.equal('the sizes after vacuums that have copied the large file', [size for size in sizes if int(size) >= MIB], [])
        c.ok('the other file is intact', node.read(kept) == files[kept])


def a_raised_threshold_is_kept(c):
    options = '-volume.minFreeSpace=24MiB', '-master.garbageThreshold=0.9', '-master.vacuumIntervalSeconds=1', '-master.growth=1'
    with small_disk('64m') as disk, server(disk, *options) as node:
        volumes = [fill_volume(node, name, [10000] * count) for name, count in (('half', 2), ('first', 1), ('second', 1))]
        node.wait('a full disk', lambda: leave_free(disk, 12 * MIB) or is_full(node))
        for count, files in enumerate(volumes):
            node.delete(next(iter(files)))
            node.wait('the vacuum', lambda count=count: vacuum_count(node) >= count)
        c.ok('a volume that is half garbage is not vacuumed', next(pathlib.Path(disk).glob('half_*.dat')).stat().st_size > 20000)


checks = Checks()
run_cases(checks, [(a_kill_during_the_copy, 'fix'), (a_kill_during_the_copy, 'server'),
                   a_slow_download_does_not_keep_the_disk_full, an_early_vacuum_spares_undo, a_configured_rate_limits_an_early_vacuum,
                   a_raised_threshold_is_kept,
                   *((a_vacuum_that_deletes_have_overtaken_starts_again, requests) for requests in (False, True))])
checks.done()
