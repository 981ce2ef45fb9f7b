"""Runs iozone with direct I/O.  It is not free software, so `make deps-reference` only unpacks Debian's package into build/."""
import itertools
import os
import re
import shutil
import subprocess
from collections.abc import Callable, Sequence

import block_devices
import commands
from slowdisk import Unavailable

NAMES = {'initial writers': 'write', 'rewriters': 'rewrite', 'readers': 'read', 're-readers': 'reread',
         'random readers': 'random read', 'random writers': 'random write', 'mixed workload': 'mixed'}
COLUMNS = {'0': ('write', 'rewrite'), '1': ('read', 'reread'), '2': ('random read', 'random write')}  # that one thread prints for each test
# By default iozone repeats one byte, which a peer may compress.  Without `-+a 0 -+M 1`, half of each record would be zeros.
NOISE = '-+w', '1', '-+y', '1', '-+C', '1', '-+a', '0', '-+M', '1'
UNPACKED = os.path.join(commands.ROOT, 'build/iozone/usr/bin/iozone')


def run(directory, threads, *options, files=()):
    """Returns the figures by operation.  Those of several threads are the children's: the parent's include their start, which is much of
    so short a run.  `files` may name the file of each of those threads."""
    program = shutil.which('iozone') or shutil.which(UNPACKED)
    if program is None:
        raise Unavailable('no iozone')
    argv = [program, *options, *NOISE, '-I', *(['-t', str(threads)] if threads > 1 else [])]
    commands.note(argv)
    if len(files) > 1:
        argv += ['-F', *files]
    text = subprocess.run(argv, capture_output=True, text=True, timeout=300, check=True, cwd=directory).stdout
    if threads == 1:
        tests = {test for option, test in itertools.pairwise(options) if option == '-i'}
        names = [name for test, pair in COLUMNS.items() if test in tests for name in pair]
        return dict(zip(names, map(float, re.search(r'reclen .*\n(.*)', text)[1].split()[2:])))
    return {NAMES[what]: float(n) for what, n in re.findall(r'Children see throughput for +\d+ ([a-z -]+?)\s*=\s*([\d.]+) ', text)}


def operations(directory: str, record: str, threads: int, file_bytes: int, before_reads: Callable[[], None], *options: str,
               random: bool = True, files: Sequence[str] = ()) -> dict[str, float]:
    """Returns {'write': operations a second, ...}.  before_reads() puts the server's files into the page cache or takes them out, because
    the systems differ in what a write leaves there."""
    shared = '-r', record, '-s', f'{file_bytes >> 20}m', '-O', '-w', *options
    writes = run(directory, threads, *shared, '-i', '0', files=files)
    before_reads()
    return writes | run(directory, threads, *shared, '-i', '1', *['-i', '2', '-i', '8'] * random, files=files)


def flushed_writes(directory: str, record_kib: int, threads: int, file_bytes: int, random: bool, files: list[str]) -> dict[str, float]:
    """The writes of operations(), for a server that ignores `fsync`.  Each phase runs alone, and lasts until the machine has flushed."""
    phases = {'write': ('-i', '0', '-+n'), 'rewrite': ('-i', '0', '-+n', '-+N')} | ({'random write': ('-i', '2')} if random else {})
    count, out = threads * (file_bytes >> 20 << 10) // record_kib, {}
    for name, options in phases.items():
        os.sync()
        figures = run(directory, threads, '-r', f'{record_kib}k', '-s', f'{file_bytes >> 20}m', *options, '-O', '-e', '-w', files=files)
        rate = figures['random write' if name == 'random write' else 'write']
        out[name] = block_devices.rate_until_flushed(count, rate)
    return out


def sequential(directory: str, record: str, file_bytes: int, before_reads: Callable[[], None]) -> tuple[float, float]:
    """Returns the MiB/s of writing and of reading one file."""
    rate = sequential_write(directory, record, file_bytes, '-w')
    before_reads()
    return rate, run(directory, 1, '-r', record, '-s', f'{file_bytes >> 20}m', '-i', '1', '-+n')['read'] / 1024


def sequential_write(directory, record, file_bytes, *options):
    """Returns the MiB/s of writing one new file, which is neither rewritten nor read."""
    return run(directory, 1, '-r', record, '-s', f'{file_bytes >> 20}m', '-i', '0', '-+n', *options)['write'] / 1024
