#!/usr/bin/env python3
"""Measures the random reads of a subvolume on SSDs and of one on the arrays, alone and while downloads from a bucket
saturate the arrays.  It uses the three nodes of production.py, and needs root, FUSE and loop devices.

The exit status says only whether everything could be measured."""
import argparse
import contextlib
import os
import pathlib
import statistics
import sys

import fairness_clients as clients
from fairness import processor_times
from fairness_clients import OBJECT_BYTES, Downloads
from production_loads import curl
from production_site import DISK_MBPS, MIB, Machine, Testbed, fio
from production_systems import DfsJournal
from kit.system import has_namespaces

CONNECTIONS, WARM_UP_S, FILE_MIB = 64, 2, 96
SUBVOLUMES = {'fast': ['-collection=fs@fast'], 'plain': []}


class DfsWithSsds(DfsJournal):
    def node_options(self, machine: Machine) -> list[str]:
        directory = machine.ssd / 'volumes'
        directory.mkdir(exist_ok=True)
        return [f'-dir={machine.data},{directory}', '-volume.disk=hdd,ssd', *super().node_options(machine)]


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('--build', default='build/release', type=os.path.abspath)
    parser.add_argument('--seconds', type=int, default=4, help='of each measurement')
    parser.add_argument('--rounds', type=int, default=3, help='of which the medians are shown')
    parser.add_argument('--objects', type=int, default=320, help='the MiB in the bucket')
    parser.add_argument('--disk-mbps', type=int, default=DISK_MBPS // 30,
                        help='of each modelled disk; the arrays must be saturated before the processors are')
    options = parser.parse_args()
    options.dfs, options.server_option, options.mount_option = os.path.join(options.build, 'dfs'), [], []
    return options


def fill(system: DfsWithSsds, objects: int) -> dict[str, pathlib.Path]:
    """Returns the file in each subvolume."""
    (system.home / 'body').write_bytes(os.urandom(OBJECT_BYTES))
    curl(system, 'PUT', [clients.object_name(i) for i in range(objects)], '--upload-file', 'body', '--retry', 5)()
    system.command(system.dfs, 'collection', 'set', 'fs@fast', '-disk=ssd')
    mount = system.mounts[0]
    for name, options in SUBVOLUMES.items():
        system.command(system.dfs, 'fs', 'create', f'team/{name}', *options)
        (mount / name / 'file').write_bytes(os.urandom(FILE_MIB * MIB))
    return {name: mount / name / 'file' for name in SUBVOLUMES}


def evict_ssds(site: Testbed) -> None:
    for machine in site.machines:
        for path in machine.ssd.glob('volumes/*.dat'):
            with open(path, 'rb') as file:
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def measure(system: DfsWithSsds, path: pathlib.Path, options: argparse.Namespace) -> dict[str, float]:
    def reads() -> float:
        evict_ssds(system.site)
        return fio(f'--filename={path}', '--rw=randread', '--bs=4k', '--direct=1', '--time_based',
                   f'--ramp_time={WARM_UP_S}', f'--runtime={options.seconds}')

    system.site.evict()
    alone, end_s = reads(), WARM_UP_S + options.seconds
    load, (idle, ticks) = Downloads(system, options.objects), processor_times()
    beside = load.run(lambda: load.connections(CONNECTIONS), end_s + 1, reads)
    idle_after, ticks_after = processor_times()
    return {'reads/s alone': alone, 'reads/s beside': beside, 'share': beside / alone,
            'downloads, MiB/s': load.bytes_per_s(WARM_UP_S, end_s) / MIB,
            'processors busy': 1 - (idle_after - idle) / (ticks_after - ticks)}


def main() -> int:
    options = parse_options()
    if not has_namespaces():
        sys.exit('this benchmark needs root')
    with contextlib.ExitStack() as stack:
        site = Testbed(stack, os.path.join(options.build, 'tests/bench/raid10'), options.objects + FILE_MIB + 200)
        with DfsWithSsds(site, options) as system:
            site.erase()
            system.start()
            files = fill(system, options.objects)
            site.settle()
            site.set_speed(options.disk_mbps)
            for name, path in files.items():
                rounds = [measure(system, path, options) for _ in range(options.rounds)]
                print(f'{name}: ' + '; '.join(f'{x} {statistics.median(r[x] for r in rounds):.2f}' for x in rounds[0]))
                print('  the shares: ' + ', '.join(f'{r["share"]:.2f}' for r in rounds), flush=True)
            site.set_speed()
    return 0


if __name__ == '__main__':
    sys.exit(main())
