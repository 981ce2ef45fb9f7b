#!/usr/bin/env python3
"""Measures dfs as docs/deployment.md sets it up, beside MinIO, SeaweedFS and MooseFS: three nodes, each on a modelled RAID10 array.
It needs root, FUSE, loop devices and, with the default duration, 16 GB of memory.  bench/DESIGN.md has the method.

The results and the page are saved after each measurement.  The exit status says only whether everything could be measured."""
import argparse
import contextlib
import fnmatch
import itertools
import json
import os
import pathlib
import resource
import signal
import sys
import tempfile
import time

import production_floors
import report
from production_page import Page, number
from production_rows import CONTROLLER, PLAIN, PUBLISHED_PLAIN, PUBLISHED_ROWS, ROWS, SETUPS, Setup
from production_site import MIB, Testbed, command, cpu_s
from production_systems import SYSTEMS
from kit.process import Process
from kit.system import has_namespaces, weed_binary
from results_page import peer_versions
from slowdisk import Unavailable

FAILURES = OSError, RuntimeError, Unavailable
RESIDENT_MIB_MAX = 3072  # of each array


def parse_options():
    parser = argparse.ArgumentParser(description=__doc__, epilog='rows: ' + ', '.join(row.name for row in ROWS))
    parser.add_argument('--build', default='build/release', type=os.path.abspath)
    parser.add_argument('--dfs', type=os.path.abspath, help='the program, if it is not that of the build')
    parser.add_argument('--baseline', type=os.path.abspath, help='another dfs program, which runs the same rows')
    parser.add_argument('--rows', help="names or patterns, with commas, such as 's3-*,mixed'; by default those with a target")
    parser.add_argument('--published', action='store_true', help='only the rows that `make figures` publishes')
    parser.add_argument('--systems', help=f'some of floors,{",".join(SYSTEMS)}; by default those that the targets of a row name')
    parser.add_argument('--setups', help='some of ' + ','.join(setup.name for setup in SETUPS))
    parser.add_argument('--openssl', default='build/openssl/lib', type=pathlib.Path,
                        help='if it exists, all servers and clients load OpenSSL from this directory')
    parser.add_argument('--slowdown', type=int, default=1, help='multiplies the times of the arrays, so that CPU time matters less')
    parser.add_argument('--rounds', type=int, default=3)
    parser.add_argument('--seconds', type=int, default=5, help='the duration of a load; amounts of data grow with it')
    parser.add_argument('--server-option', action='append', default=[], help='is added to `dfs server`')
    parser.add_argument('--mount-option', action='append', default=[], help='is added to `dfs mount`')
    parser.add_argument('--profile', action='store_true', help='runs `perf record` during each load')
    parser.add_argument('--dir', default='build/bench/production', type=pathlib.Path, help='for results.json and the profiles')
    parser.add_argument('--page', type=pathlib.Path, help='by default PRODUCTION.md in that directory')
    parser.add_argument('--render', action='store_true', help='only writes the page again, from results.json')
    options = parser.parse_args()
    options.dfs = options.dfs or os.path.join(options.build, 'dfs')
    options.page = options.page or options.dir / 'PRODUCTION.md'
    options.rows = options.rows.split(',') if options.rows else []
    options.systems = options.systems.split(',') if options.systems else []
    for pattern in options.rows:
        if not fnmatch.filter([row.name for row in ROWS], pattern):
            parser.error(f'no row matches {pattern}')
    for name in set(options.systems) - {'floors', *SYSTEMS}:
        parser.error(f'there is no system {name}')
    if any(name.startswith('baseline') for name in options.systems) and not options.baseline:
        parser.error('the system baseline needs --baseline')
    if min(options.rounds, options.seconds, options.slowdown) < 1:
        parser.error('--rounds, --seconds and --slowdown must be positive')
    setups = {setup.name: setup for setup in SETUPS}
    try:
        options.setups = [setups[name] for name in (options.setups.split(',') if options.setups else setups)]
    except KeyError as error:
        parser.error(f'there is no setup {error}')
    return options


def rows_of(system_name, setup, options):
    if system_name.startswith('baseline') and not options.baseline:
        return []
    if options.rows:
        rows = [row for row in ROWS if any(fnmatch.fnmatch(row.name, pattern) for pattern in options.rows)]
    elif options.published and setup is PLAIN:
        return [row for row in ROWS if row.name in PUBLISHED_PLAIN.get(system_name, ())]
    elif options.published:
        rows = [row for row in ROWS if row.name in PUBLISHED_ROWS]
    elif setup.rows:
        rows = [row for row in ROWS if row.name in setup.rows]
    else:
        rows = [row for row in ROWS if not row.is_optional]
    if not options.systems:
        return [row for row in rows if system_name in row.default_systems(setup)]
    if system_name in options.systems or system_name.replace('baseline', 'dfs') in options.systems:
        return [row for row in rows if system_name in row.possible_systems()]
    return []


def counters(system):
    children = resource.getrusage(resource.RUSAGE_CHILDREN)
    return {'seconds': time.monotonic(), 'nodes_cpu_s': cpu_s(system.server_processes()),
            'clients_cpu_s': cpu_s(system.clients) + children.ru_utime + children.ru_stime, **system.site.counters()}


@contextlib.contextmanager
def profiled(system, path):
    pids = ','.join(str(process.pid) for process in system.server_processes() + system.clients)
    perf = Process(['perf', 'record', '-g', '-F', '499', '-N', '-B', '-p', pids, '-o', path.resolve()], system.home, 'perf')
    try:
        yield
    finally:
        perf.p.send_signal(signal.SIGINT)
        perf.p.wait()


class Run:
    def __init__(self, options):
        self.options = options
        self.setup = None
        self.began = time.monotonic()
        self.results = {'machine': report.machine(tempfile.gettempdir()), 'versions': peer_versions(), 'seconds': options.seconds,
                        'slowdown': options.slowdown, 'openssl': {}, 'floors': [], 'measurements': [], 'failures': []}
        if options.baseline:
            self.results['baseline'] = report.dfs_version(options.baseline)

    def save(self, news):
        print(f'{time.monotonic() - self.began:4.0f} s  {self.setup.name} {news}', flush=True)
        (self.options.dir / 'results.json').write_text(json.dumps(self.results, indent=1))
        self.options.page.write_text(Page(self.results).text())

    @contextlib.contextmanager
    def attempt(self, what):
        """A failure is recorded, and the run continues."""
        try:
            yield
        except FAILURES as error:
            self.results['failures'].append(f'{self.setup.name}, {what}')
            self.save(f'FAILED: {what}: {error}')

    def measure_row(self, system, name, row, round_number):
        load = row.load(system, self.options.seconds, *row.arguments)
        with contextlib.ExitStack() as stack:
            if self.options.profile:
                stack.enter_context(profiled(system, self.options.dir / f'{row.name}.{name}.{self.setup.name}.perf'))
            before = counters(system)
            figures = load()
            used = {counter: value - before[counter] for counter, value in counters(system).items()}
        if not isinstance(figures, dict):
            figures = {'rate': figures}
        self.results['measurements'].append({'setup': self.setup.name, 'row': row.name, 'system': name, 'round': round_number,
                                             'peak_mib': system.peak_mib(), **figures, **used})
        rates = ', '.join(f'{figure} {number(value)}' for figure, value in figures.items())
        self.save(f'{name} {row.name}: {rates}; in {used["seconds"]:.1f} s: CPU s of nodes {used["nodes_cpu_s"]:.2f}, clients '
                  f'{used["clients_cpu_s"]:.2f}, model {used["arrays_cpu_s"]:.2f}; {used["flushes"]} flushes, {used["seeks"]} seeks, '
                  f'MiB read {used["read"] // MIB}, written {used["written"] // MIB}; {used["connections"]} connections; '
                  f'peak {system.peak_mib():.0f} MiB')
        system.site.settle()

    def measure_system(self, site, name, rows, round_number):
        with self.attempt(f'{name}, round {round_number}'), SYSTEMS[name](site, self.options) as system:
            site.erase(system.uses_arrays)
            system.start()
            for row in rows:
                with self.attempt(f'{name}, {row.name}, round {round_number}'):
                    self.measure_row(system, name, row, round_number)

    def measure_floors(self, site, round_number):
        with self.attempt(f'floors, round {round_number}'):
            floors = production_floors.measure(site, self.options)
            self.results['floors'].append({'setup': self.setup.name, 'figures': floors})
            self.save('floors: ' + ', '.join(f'{name} {value:.3g}' for name, value in floors.items()))

    def select(self, site: Testbed, setup: Setup) -> None:
        self.setup = setup
        site.set_model(setup is CONTROLLER, self.options.slowdown)
        if self.options.openssl.is_dir():
            os.environ['LD_LIBRARY_PATH'] = str(self.options.openssl.resolve())
        self.results['openssl'][setup.name] = command('openssl', 'version').rpartition('OpenSSL ')[2].split()[0]  # the library's


def resident_mib(plan, seconds):
    """An estimate of what one system writes to an array."""
    large_rows = max(sum(row.size > MIB // 2 for row in rows) for rows in plan.values())
    return min(RESIDENT_MIB_MAX, 128 + 120 * seconds * large_rows)


def render(options):
    options.page.write_text(Page(json.loads((options.dir / 'results.json').read_text())).text())


def main():
    options = parse_options()
    if options.render:
        render(options)
        return 0
    if not has_namespaces():
        sys.exit('this benchmark needs root')
    plan = {(setup, name): rows_of(name, setup, options) for setup in options.setups for name in SYSTEMS}
    if any(rows for (_, name), rows in plan.items() if name.startswith('seaweedfs')):
        weed_binary()  # it cannot be installed from within the private network
    options.dir.mkdir(parents=True, exist_ok=True)
    with contextlib.ExitStack() as stack:
        site = Testbed(stack, os.path.join(options.build, 'tests/bench/raid10'), resident_mib(plan, options.seconds))
        run = Run(options)
        for round_number, setup in itertools.product(range(1, options.rounds + 1), options.setups):
            run.select(site, setup)
            if (not options.systems or 'floors' in options.systems) and not (options.published and setup is PLAIN):
                run.measure_floors(site, round_number)
            for name in SYSTEMS if round_number % 2 else reversed(SYSTEMS):  # a system is affected by what ran before it
                if plan[setup, name]:
                    run.measure_system(site, name, plan[setup, name], round_number)
    render(options)
    print(f'The results are in {options.page}.')
    return 1 if run.results['failures'] else 0


if __name__ == '__main__':
    sys.exit(main())
