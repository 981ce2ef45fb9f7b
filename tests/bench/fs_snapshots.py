#!/usr/bin/env python3
"""Measures snapshots of subvolumes, alone and 100 at once, and what 4,000 pins cost `rm -r`.  It needs root and /dev/fuse."""
import json
import os
import pathlib
import shutil
import statistics
import subprocess
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments
from kit.cluster import ReplicaCluster
from kit.fs.mounts import Mount, isolate
from kit.fs.servers import FsGateway
from kit.nbd import Registers
from kit.purge import purge_trash

o = arguments(__doc__)
isolate(Checks())
FILES, PINS, ROUNDS = 300, 4000, 7
PIN, REQUESTS_MAX = 1, 8  # net/cluster/journal_register.h


def snapshots_s(subjects):
    time.sleep(1.1)  # until then the holder asks for requests more often
    began = time.monotonic()
    commands = [subprocess.Popen([o.dfs, 'fs', 'snapshot', f'-master={s.masters}', x], stdout=subprocess.DEVNULL) for x in subjects]
    assert not any([x.wait() for x in commands])
    return f'{time.monotonic() - began:.2f}'


def fill_pins(name):
    registers = Registers(s)
    journal = registers.must('get', name=f'fs/{json.loads(gateway.must("info", name, "-json"))["Partition"]}')['register']['id']
    for number in range(4 * PINS):
        registers.must('request', id=journal, request_kind=PIN, request_name=f's+{number + 2}')
        if number % REQUESTS_MAX == 0:
            time.sleep(0.05)
        if number >= PINS and number % 200 == 0 and gateway.must('info', name).count(', taken') == PINS:
            return
    raise RuntimeError('the holder has not set the pins')


def gateway_cpu_s():
    return sum(int(x.read_text().split()[0]) for x in pathlib.Path(f'/proc/{gateway.p.pid}/task').glob('*/schedstat')) / 1e9


def removal_s(mount, name):
    """The time of `rm -r`, and the gateway's CPU time for that and the purge."""
    (mount / 'tree').mkdir()
    for i in range(FILES):
        (mount / f'tree/{i}').write_bytes(bytes(9000))
    began, cpu = time.monotonic(), gateway_cpu_s()
    shutil.rmtree(mount / 'tree')
    took = time.monotonic() - began
    purge_trash(o.dfs, s.masters, f'fs://{name}')
    return took, gateway_cpu_s() - cpu


with ReplicaCluster(o.dfs, servers=1).up() as s, FsGateway(o.dfs, s.masters).up() as gateway:
    for created in ('plain', 'plain/0', 'pinned', *(f'pinned/{i}' for i in range(100))):
        gateway.create(created)
    print('one snapshot, s:', *(snapshots_s([f'pinned/0@one{i}']) for i in range(5)), flush=True)
    print('100 at once, s:', *(snapshots_s([f'pinned/{i}@all{n}' for i in range(100)]) for n in range(3)), flush=True)
    fill_pins('pinned')
    with Mount(gateway, 'plain/0') as plain, Mount(gateway, 'pinned/0') as pinned:
        results = [(*removal_s(plain, 'plain'), *removal_s(pinned, 'pinned')) for _ in range(ROUNDS)]
    for title, values in zip(('rm -r', 'its CPU', f'rm -r with {PINS} pins', 'its CPU'), zip(*results)):
        print(f'{title}, s: median {statistics.median(values):.3f}, from {min(values):.3f} to {max(values):.3f}')
