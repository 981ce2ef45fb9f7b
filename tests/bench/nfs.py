#!/usr/bin/env python3
"""Copies large files through NFS-Ganesha on an exported mount, and compares that with an ordinary mount and with an export of a local
directory.  The target is 0.8 of the lesser of those two.  The three alternate, on one server with libnfs and NFS 3.  A write includes its
flush.  A read finds the disk's files in the page cache, but not those of a mount.  It needs root.  MB=N sets the size of a file."""
import collections
import os
import pathlib
import statistics
import subprocess
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments
from kit.fs.ganesha import Ganesha, isolate_exports
from kit.fs.mounts import Mount, opened
from kit.fs.servers import FsServer
from kit.system import temp_dir

FILE_MB = int(os.environ.get('MB', '256'))
ROUNDS, LAST_START_S, TARGET = 6, 60, 0.8
SOURCE = pathlib.Path('/run/source')  # in memory


def write(directory, nfs, name):
    if nfs:
        nfs.upload(SOURCE, name)
    else:
        subprocess.run(['dd', f'if={SOURCE}', f'of={directory / name}', 'bs=1M', 'status=none'], check=True)
    with opened(directory / name, os.O_RDONLY) as fd:
        os.fsync(fd)


def read(directory, nfs, name):
    if nfs:
        nfs.client('nfs-cat', nfs.url(name), stdout=subprocess.DEVNULL)
    else:
        subprocess.run(['dd', f'if={directory / name}', 'of=/dev/null', 'bs=1M', 'status=none'], check=True)


def measure(way, directory, nfs, name):
    for operation in write, read:
        began = time.perf_counter()
        operation(directory, nfs, name)
        rates[operation.__name__][way].append(FILE_MB / (time.perf_counter() - began))
        with opened(directory / name, os.O_RDONLY) as fd:
            assert os.fstat(fd).st_size == FILE_MB << 20
            if isinstance(directory, Mount):
                os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_DONTNEED)


o = arguments(__doc__)
checks = Checks()
isolate_exports(checks)
SOURCE.write_bytes(os.urandom(1 << 20) * FILE_MB)
local = pathlib.Path(temp_dir())
rates = collections.defaultdict(lambda: collections.defaultdict(list))
with (FsServer(o.dfs, ['-master.volumeSizeLimitMB=1024']).up() as server, Mount(server, server.create('plain')) as plain,
      Mount(server, server.create('team'), ['-o', 'export']) as exported, Ganesha(exported, 3) as of_dfs, Ganesha(local, 3) as of_local):
    ways = collections.deque([('mount', plain, None), ('local export', local, of_local), ('dfs export', exported, of_dfs)])
    deadline = time.monotonic() + LAST_START_S
    for number in range(ROUNDS):
        for way in ways:
            measure(*way, f'f{number}')
        ways.rotate()
        if time.monotonic() > deadline:
            break
for what, of in rates.items():
    medians = {way: statistics.median(values) for way, values in of.items()}
    for way, values in of.items():
        print(f'{what}, {way}: {int(medians[way])} MiB/s, from {int(min(values))} to {int(max(values))} in {len(values)} rounds')
    ratio = medians['dfs export'] / min(medians['mount'], medians['local export'])
    checks.ok(f'{what}: {int(ratio * 100) / 100} of the lesser, for a target of {TARGET}', ratio >= TARGET)
checks.done()
