"""Puts a simulated disk into one of the states that a power cut may leave, by undoing changes of its log (tests/sim/undo_log.c).

A flush of a file makes its earlier writes and its size durable.  Each 512-byte sector of a later write may be old or new.  Changes of
names reach the disk in order, and a flush of any directory makes all earlier ones durable, as in a journaling file system."""
import collections
import math
import os
import pathlib
import random
import shutil
import stat
import struct
import tempfile
import time
from typing import NamedTuple
from collections.abc import Callable

HEADER = struct.Struct('11Q')
WRITE, RESIZE, FLUSH, CREATE, REMOVE, RENAME = range(6)
SECTOR_BYTES = 512
WRITEBACK_NS = 30 * 10 ** 9


class Change(NamedTuple):
    """`size` and `data` are from before the change.  Those of a rename belong to the file that it replaced; `mode` is 0 if there was none."""
    kind: int
    time_ns: int
    inode: int
    mode: int
    links: int  # after the change
    size: int
    pos: int
    n: int
    path: str
    source: str
    data: bytes


def read_log(disk_number: int) -> list[Change]:
    paths = [pathlib.Path(tempfile.gettempdir(), f'disk-{disk_number}.{age}') for age in ('old', 'new')]
    log, at, changes = b''.join(path.read_bytes() for path in paths if path.exists()), 0, []
    while at < len(log):
        *fields, path_bytes, source_bytes, data_bytes = HEADER.unpack_from(log, at)
        source_at = (path_at := at + HEADER.size) + path_bytes
        at = (data_at := source_at + source_bytes) + data_bytes
        changes.append(Change(*fields, os.fsdecode(log[path_at:source_at]), os.fsdecode(log[source_at:data_at]), log[data_at:at]))
    return with_unique_inodes(changes)


def with_unique_inodes(changes: list[Change]) -> list[Change]:
    """A file system may reuse the inode of a file that has lost its last name, so such a file gets a negative number instead."""
    numbers, result = {}, []
    for i, change in enumerate(reversed(changes), 1):
        if change.kind in (REMOVE, RENAME) and change.links == 0:
            numbers[change.inode] = -i
        result.append(change._replace(inode=numbers.get(change.inode, change.inode)))
    return result[::-1]


def unflushed(changes: list[Change]) -> tuple[list[Change], dict[int, list[Change]]]:
    """Returns the changes of names that may be lost, and the changes of data by inode."""
    oldest_ns, names, data = time.monotonic_ns() - WRITEBACK_NS, [], collections.defaultdict(list)
    for change in changes:
        if change.time_ns < oldest_ns:
            continue
        if change.kind == FLUSH:
            pending = names if stat.S_ISDIR(change.mode) else data[change.inode]
            pending[:] = [c for c in pending if c.time_ns > change.pos]
        else:
            (data[change.inode] if change.kind in (WRITE, RESIZE) else names).append(change)
    return names, data


def paths_by_inode(root: str) -> dict[int, set[str]]:
    paths = collections.defaultdict(set)
    for directory, _, names in os.walk(root):
        for path in (os.path.join(directory, name) for name in names):
            paths[os.lstat(path).st_ino].add(path)
    return paths


def undo_names(root: str, lost: list[Change]) -> dict[int, str]:
    """Returns the path of each file by the inode that it has in the log."""
    restored = {}  # {inode of a file that was written again: its inode in the log}
    for change in reversed(lost):
        if change.links == 0 and len(change.data) > shutil.disk_usage(root).free:
            break  # a file system reuses the blocks of a file only when its removal is durable
        if change.kind == CREATE:
            (os.rmdir if os.path.isdir(change.path) else os.unlink)(change.path)
        if change.kind == RENAME:
            os.rename(change.path, change.source)
        if stat.S_ISDIR(change.mode):
            os.mkdir(change.path)
        elif stat.S_ISREG(change.mode):
            if others := [p for inode, ps in paths_by_inode(root).items() if restored.get(inode, inode) == change.inode for p in ps]:
                os.link(others[0], change.path)
                continue
            pathlib.Path(change.path).write_bytes(change.data)
            os.chmod(change.path, stat.S_IMODE(change.mode))
            restored[os.stat(change.path).st_ino] = change.inode
    return {restored.get(inode, inode): min(paths) for inode, paths in paths_by_inode(root).items()}


def choose_survivors(changes: list[Change], rng: random.Random) -> tuple[int, Callable[[int], int]]:
    """Returns how many of the changes the size has kept, and a function that tells the same for a sector."""
    for_size = rng.choice([0, rng.randint(0, len(changes)), len(changes)])
    resizes = [i for i, change in enumerate(changes) if change.kind == RESIZE]
    least = max((i + 1 for i in resizes if i < for_size), default=0)
    most = min((i for i in resizes if i >= for_size), default=len(changes))
    character, kept = rng.choice(['same as the size', 'torn', 'mixed']), rng.randint(least, most)
    if character == 'same as the size':
        return for_size, lambda _: for_size
    if character == 'torn':
        tear = (changes[kept].pos + rng.randint(0, changes[kept].n)) // SECTOR_BYTES if kept < most else -math.inf
        return for_size, lambda sector: kept + (sector < tear)
    return for_size, collections.defaultdict(lambda: rng.randint(least, most)).__getitem__


def undo_data(path: str, changes: list[Change], rng: random.Random) -> bool:
    """Returns whether anything was lost."""
    for_size, for_sector = choose_survivors(changes, rng)
    with open(path, 'r+b', buffering=0) as f:
        size_now = os.fstat(f.fileno()).st_size
        size = changes[for_size].size if for_size < len(changes) else size_now
        lost = size != size_now
        f.truncate(size)
        for i, change in reversed(list(enumerate(changes))):
            pos, end = change.pos, min(size, change.pos + (change.n if change.kind == WRITE else len(change.data)))
            while pos < end:
                n = min(end - pos, SECTOR_BYTES - pos % SECTOR_BYTES)
                if i >= for_sector(pos // SECTOR_BYTES):
                    old = change.data[pos - change.pos:pos - change.pos + n].ljust(n, b'\0')
                    if os.pread(f.fileno(), n, pos) != old:
                        os.pwrite(f.fileno(), old, pos)
                        lost = True
                pos += n
    return lost


def cut_power(root: str, disk_number: int, rng: random.Random) -> bool:
    """No process may be using the disk.  Returns whether anything was lost."""
    names, data = unflushed(read_log(disk_number))
    lost_names = names[rng.choice([0, rng.randint(0, len(names))]):]
    paths = undo_names(root, lost_names)
    return bool(sum(undo_data(paths[inode], changes, rng) for inode, changes in data.items() if changes and inode in paths) or lost_names)
