"""Runs iozone with direct I/O.  It is not free software, so `make deps-reference` only unpacks Debian's package into build/."""
import os
import re
import shutil
import subprocess

import block_devices
import commands
from slowdisk import Unavailable

# In the order of the columns that one thread prints.
NAMES = {'initial writers': 'write', 'rewriters': 'rewrite', 'readers': 'read', 're-readers': 'reread',
         'random readers': 'random read', 'random writers': 'random write', 'mixed workload': 'mixed'}
UNPACKED = os.path.join(commands.ROOT, 'build/iozone/usr/bin/iozone')


def run(directory, threads, *options, files=()):
    """Returns the figures by operation.  Those of several threads are the children's: the parent's include their start, which is much of
    so short a run.  `files` may name the file of each of those threads."""
    program = shutil.which('iozone') or shutil.which(UNPACKED)
    if program is None:
        raise Unavailable('no iozone')
    argv = [program, *options, '-I', *(['-t', str(threads)] if threads > 1 else [])]
    commands.note(argv)
    if len(files) > 1:
        argv += ['-F', *files]
    text = subprocess.run(argv, capture_output=True, text=True, timeout=300, check=True, cwd=directory).stdout
    if threads == 1:
        return dict(zip(NAMES.values(), map(float, re.search(r'reclen .*\n(.*)', text)[1].split()[2:])))
    return {NAMES[what]: float(n) for what, n in re.findall(r'Children see throughput for +\d+ ([a-z -]+?)\s*=\s*([\d.]+) ', text)}


def operations(directory, record, threads, file_bytes, *options, random=True, files=()):
    """Returns {'write': operations a second, ...}."""
    return run(directory, threads, '-r', record, '-s', f'{file_bytes >> 20}m', '-i', '0', '-i', '1', *['-i', '2', '-i', '8'] * random, '-O',
               *options, files=files)


def flushed_writes(directory: str, record_kib: int, threads: int, file_bytes: int, random: bool, files: list[str]) -> dict[str, float]:
    """The writes of operations(), for a server that ignores `fsync`.  Each phase runs alone, and lasts until the machine has flushed."""
    phases = {'write': ('-i', '0', '-+n'), 'rewrite': ('-i', '0', '-+n', '-+N')} | ({'random write': ('-i', '2')} if random else {})
    count, out = threads * (file_bytes >> 20 << 10) // record_kib, {}
    for name, options in phases.items():
        os.sync()
        figures = run(directory, threads, '-r', f'{record_kib}k', '-s', f'{file_bytes >> 20}m', *options, '-O', '-e', '-w', files=files)
        rate = list(figures.values())[-1 if name == 'random write' else 0]
        out[name] = block_devices.rate_until_flushed(count, rate)
    return out


def sequential(directory, record, file_bytes):
    """Returns the MiB/s of writing and of reading one file."""
    figures = run(directory, 1, '-r', record, '-s', f'{file_bytes >> 20}m', '-i', '0', '-i', '1')
    return figures['write'] / 1024, figures['read'] / 1024


def sequential_write(directory, record, file_bytes):
    """Returns the MiB/s of writing one new file, which is neither rewritten nor read."""
    return run(directory, 1, '-r', record, '-s', f'{file_bytes >> 20}m', '-i', '0', '-+n')['write'] / 1024
