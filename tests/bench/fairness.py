#!/usr/bin/env python3
"""Measures what a busy tenant does to a light one, what happens beyond the disks' capacity, and the share that repair gets.  dfs and MinIO
run on the three nodes of production.py, with TLS.  It needs root, FUSE, loop devices and 8 GB of memory.

The results and the page are saved after each measurement.  The exit status says only whether everything could be measured."""
import argparse
import contextlib
import itertools
import json
import os
import pathlib
import resource
import statistics
import sys
import tempfile
import time
from collections.abc import Callable, Iterator

import fairness_clients as clients
import fairness_page as page
import report
from fairness_clients import OBJECT_BYTES, Downloads
from fairness_page import FEW, LIGHT_PER_S, MANY, RECOVERY_S, SATURATING, SETUPS, TIMEOUT_S, WARM_UP_S, Setup
from production import FAILURES
from production_loads import curl
from production_site import MIB, Testbed
from production_systems import BaselineJournal, DfsJournal, Minio, System
from kit.client import NoResponse
from kit.s3.client import UnexpectedResponse
from kit.system import has_namespaces

SYSTEMS = {'dfs': DfsJournal, 'baseline': BaselineJournal, 'MinIO': Minio}
LOADS = 'downloads', 'peak', 'repair'
# What `make figures` measures.  The page's worst comparison is among the downloads from slow disks.
PUBLISHED = ('downloads', 'slow-disks'), *((load, 'slow-links') for load in LOADS)
WATCHED_S = 3
IDLE_BYTES_PER_S, DRAIN_MAX_S = 4 * MIB, 10

Figures = dict[str, float]


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('--build', default='build/release', type=os.path.abspath)
    parser.add_argument('--dfs', type=os.path.abspath, help='the program, if it is not that of the build')
    parser.add_argument('--baseline', type=os.path.abspath, help='another dfs program, which runs the same loads (5 minutes more)')
    parser.add_argument('--systems', nargs='+', choices=SYSTEMS, default=list(SYSTEMS))
    parser.add_argument('--setups', nargs='+', choices=SETUPS, default=list(SETUPS))
    parser.add_argument('--loads', nargs='+', choices=LOADS, default=LOADS)
    parser.add_argument('--published', action='store_true', help='only the loads that `make figures` publishes')
    parser.add_argument('--seconds', type=int, default=8, help='of the large download; the peak lasts twice as long, and the rest half')
    parser.add_argument('--objects', type=int, default=640, help='the MiB that the busy tenant stores, and that repair copies')
    parser.add_argument('--server-option', action='append', default=[], help='is added to `dfs server`')
    parser.add_argument('--dir', default='build/bench/fairness', type=pathlib.Path, help='for results.json')
    parser.add_argument('--page', type=pathlib.Path, help='by default FAIRNESS.md in that directory')
    parser.add_argument('--render', action='store_true', help='only writes the page again, from results.json')
    options = parser.parse_args()
    options.dfs = options.dfs or os.path.join(options.build, 'dfs')
    options.page = options.page or options.dir / 'FAIRNESS.md'
    options.systems = [name for name in options.systems if name != 'baseline' or options.baseline]
    options.mount_option = []
    if min(options.seconds, options.objects) < 2:
        parser.error('--seconds and --objects must be at least 2')
    return options


def processor_times() -> tuple[int, int]:
    """The idle ticks of the machine, and all its ticks."""
    ticks = [int(x) for x in pathlib.Path('/proc/stat').read_text().split()[1:9]]
    return ticks[3] + ticks[4], sum(ticks)


class Measurements:
    """Those of one running system.  Each method of LOADS returns its figures.

    Systems that share `capacities` get the same peak: the one that follows from the first system's downloads a second."""

    def __init__(self, system: System, options: argparse.Namespace, capacities: dict[Setup, float]) -> None:
        self.system, self.site, self.objects, self.capacities = system, system.site, options.objects, capacities
        self.seconds, self.short_s = options.seconds, options.seconds // 2
        (system.home / 'body').write_bytes(os.urandom(OBJECT_BYTES))
        curl(system, 'PUT', [clients.object_name(i) for i in range(self.objects)], '--upload-file', 'body', '--retry', 5)()
        probes = clients.s3_probes(system)
        if not isinstance(system, Minio):
            probes |= clients.disk_probes(system) | clients.mount_probes(system)
        self.prober = clients.Prober(probes)

    def drain(self) -> None:
        """Lets the work that a load has left run at full speed."""
        self.site.set_speed()
        for _ in range(2 * DRAIN_MAX_S):
            before = self.site.counters()['read']
            time.sleep(0.5)
            if self.site.counters()['read'] - before < IDLE_BYTES_PER_S / 2:
                break
        self.site.settle()

    @contextlib.contextmanager
    def usage(self, figures: Figures, name: str) -> Iterator[None]:
        """Adds what explains a miss: the bytes that the arrays have read, and how busy the processors were."""
        read, (idle, ticks) = self.site.counters()['read'], processor_times()
        yield
        figures[f'{name} read'] = self.site.counters()['read'] - read
        idle_after, ticks_after = processor_times()
        figures[f'{name} cpu'] = 1 - (idle_after - idle) / (ticks_after - ticks)

    def few_downloads(self, meanwhile: Callable[[], object] = object) -> float:
        """Returns their bytes a second."""
        load = Downloads(self.system, self.objects)
        load.run(lambda: load.connections(FEW), 1 + self.short_s, meanwhile)
        return load.bytes_per_s(1, 1 + self.short_s)

    def downloads(self, setup: Setup) -> Figures:
        self.site.set_speed(setup.disk_mbps, setup.link_mbit)
        # The light tenant's flushes take a share of the disks, so it works beside both downloads.
        figures, end_s = {'few': self.few_downloads(lambda: self.prober.measure(1 + self.short_s))}, WARM_UP_S + self.seconds
        load = Downloads(self.system, self.objects)
        with self.usage(figures, 'many'):
            times, failed = load.run(lambda: load.connections(MANY), end_s, lambda: self.prober.measure(end_s))
        figures |= {name: statistics.median(samples) for name, samples in times.items()}
        return figures | {'many': load.bytes_per_s(WARM_UP_S, end_s), 'many received': load.received.total(), 'failed': failed,
                          'slowest': max(map(max, times.values()))}

    def peak(self, setup: Setup) -> Figures:
        self.site.set_speed(setup.peak_disk_mbps, setup.link_mbit)
        own_capacity = self.few_downloads() / OBJECT_BYTES
        if own_capacity == 0:
            raise RuntimeError('no download makes progress')
        capacity, peak_s = self.capacities.setdefault(setup, own_capacity), 2 * self.seconds
        load, figures = Downloads(self.system, self.objects, TIMEOUT_S), {'capacity': capacity}
        calm_s = RECOVERY_S + WATCHED_S
        with self.usage(figures, 'peak'):
            load.run(lambda: load.arrivals((peak_s, 2 * capacity), (calm_s, capacity / 2)), peak_s + calm_s + TIMEOUT_S)
        served = [end for _, end in load.requests if end is not None]
        late = [end is not None for due, end in load.requests if due >= peak_s + RECOVERY_S]
        return figures | {'goodput': sum(end < peak_s for end in served) / peak_s / capacity, 'peak served': len(served) * OBJECT_BYTES,
                          'recovered': sum(late) / max(len(late), 1), 'memory': self.system.peak_mib()}

    def repair(self, setup: Setup) -> Figures:
        """The last node returns with an empty array."""
        def stored(machine_index: int) -> int:
            total = 0
            for path in self.site.machines[machine_index].data.glob('*.dat*'):
                with contextlib.suppress(FileNotFoundError):  # a complete replica is renamed
                    total += path.stat().st_size
            return total

        def rate() -> float:
            time.sleep(1)
            before = stored(-1)
            time.sleep(self.short_s)
            if stored(-1) > 0.95 * stored(0):
                raise RuntimeError('the repair has ended too soon: raise --objects')
            return (stored(-1) - before) / self.short_s

        def beside(make_load: Callable[[Downloads], object]) -> float:
            load = Downloads(self.system, self.objects)
            return load.run(lambda: make_load(load), 1 + self.short_s, rate)

        self.system.replace_array(self.site.machines[-1])
        clients.evict_data(self.site)
        self.site.set_speed(setup.disk_mbps, setup.link_mbit)
        self.system.wait('the start of the repair', lambda: stored(-1) > 2 * OBJECT_BYTES)
        figures = {'repair alone': rate(), 'repair light': beside(lambda load: load.arrivals((1 + self.short_s, LIGHT_PER_S))),
                   'repair saturated': beside(lambda load: load.connections(SATURATING))}
        self.site.set_speed()
        self.system.wait('the end of the repair', self.system.is_healthy)
        return figures


class Run:
    def __init__(self, options: argparse.Namespace) -> None:
        self.options, self.began = options, time.monotonic()
        self.results = {'machine': report.machine(tempfile.gettempdir()), 'seconds': options.seconds, 'failures': [], 'figures': {}}
        self.dfs_capacities: dict[Setup, float] = {}
        if options.baseline:
            self.results['baseline'] = report.dfs_version(options.baseline)

    def save(self, news: str) -> None:
        print(f'{time.monotonic() - self.began:4.0f} s  {news}', flush=True)
        (self.options.dir / 'results.json').write_text(json.dumps(self.results, indent=1))
        self.options.page.write_text(page.text(self.results))

    @contextlib.contextmanager
    def attempt(self, what: str) -> Iterator[None]:
        """A failure is recorded, and the run continues."""
        try:
            yield
        except (*FAILURES, NoResponse, UnexpectedResponse) as error:
            self.results['failures'].append(what)
            self.save(f'FAILED: {what}: {error}')

    def measure_system(self, site: Testbed, name: str) -> None:
        """The loads that may leave a system broken come last."""
        loads = [load for load in ('downloads', 'repair', 'peak') if load in self.options.loads and (name, load) != ('MinIO', 'repair')]
        with self.attempt(name), SYSTEMS[name](site, self.options) as system:
            site.set_speed()
            site.erase()
            system.start()
            measurements = Measurements(system, self.options, {} if name == 'MinIO' else self.dfs_capacities)
            for load, setup in itertools.product(loads, self.options.setups):
                if self.options.published and (load, setup) not in PUBLISHED:
                    continue
                with self.attempt(f'{name}, {setup}, {load}'):
                    measurements.drain()
                    figures = getattr(measurements, load)(SETUPS[setup])
                    self.results['figures'].setdefault(setup, {}).setdefault(name, {}).update(figures)
                    self.save(f'{name}, {setup}, {load}: ' + ', '.join(f'{figure} {value:.3g}' for figure, value in figures.items()))
            site.set_speed()


def main() -> int:
    options = parse_options()
    if options.render:
        options.page.write_text(page.text(json.loads((options.dir / 'results.json').read_text())))
        return 0
    if not has_namespaces():
        sys.exit('this benchmark needs root')
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    options.dir.mkdir(parents=True, exist_ok=True)
    with contextlib.ExitStack() as stack:
        site = Testbed(stack, os.path.join(options.build, 'tests/bench/raid10'), options.objects + 200)
        run = Run(options)
        for name in options.systems:
            run.measure_system(site, name)
    print(f'\n{page.tables(run.results)}\nThe results are in {options.page}.')
    return 1 if run.results['failures'] else 0


if __name__ == '__main__':
    sys.exit(main())
