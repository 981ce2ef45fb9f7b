#!/usr/bin/env python3
"""Measures work with many small files on mounts, with and without `-o writeback`, beside MooseFS and an earlier release.  It needs root,
FUSE, /dev/net/tun and rsync.

The page has the method, and is saved after each measurement.  The exit status says only whether everything could be measured."""
import argparse
import contextlib
import fnmatch
import itertools
import os
import pathlib
import sys
import time

import headlines
from production_page import number
from production_site import cpu_s
from regions_network import Wan
from small_files_loads import DIRECTORY_FILES, ROUND_TRIP_MS, ROWS, START_REST_S
from small_files_page import Page
from small_files_systems import DISTANT_SITE, NODES_SITE, SYSTEMS, new_machines
from kit.release import released_program
from kit.system import has_namespaces
from slowdisk import Unavailable

FAILURES = OSError, RuntimeError, Unavailable
BASELINE_COMMIT = '9bbc4100'  # release 0.6.0, the last without leases on directories


def parse_options():
    def words(text):
        return text.split(',')
    parser = argparse.ArgumentParser(description=__doc__, epilog='rows: ' + ', '.join(row.name for row in ROWS))
    parser.add_argument('--build', default='build/release', type=os.path.abspath)
    parser.add_argument('--dfs', type=os.path.abspath, help='the program, if it is not that of the build')
    parser.add_argument('--baseline', type=os.path.abspath, help='another dfs program; by default release 0.6.0 is built')
    parser.add_argument('--rows', default='*', type=words, help="names or patterns, with commas, such as 'tar,contended-*'")
    parser.add_argument('--systems', default=','.join(SYSTEMS), type=words, help='some of %(default)s')
    parser.add_argument('--rounds', type=int, default=3)
    parser.add_argument('--files', type=int, default=1000, help='the size of the tree and of the data set')
    parser.add_argument('--seconds', type=int, default=5, help='the duration of a load on a contended directory')
    parser.add_argument('--server-option', action='append', default=[], help='is added to `dfs server`')
    parser.add_argument('--mount-option', action='append', default=[], help='is added to `dfs mount`')
    parser.add_argument('--page', default='build/bench/SMALL-FILES.md', type=pathlib.Path)
    options = parser.parse_args()
    options.dfs = options.dfs or os.path.join(options.build, 'dfs')
    for pattern in options.rows:
        if not fnmatch.filter([row.name for row in ROWS], pattern):
            parser.error(f'no row matches {pattern}')
    options.rows = [row for row in ROWS if any(fnmatch.fnmatch(row.name, pattern) for pattern in options.rows)]
    for name in set(options.systems) - set(SYSTEMS):
        parser.error(f'there is no system {name}')
    if min(options.rounds, options.seconds) < 1 or options.files < DIRECTORY_FILES:
        parser.error(f'--rounds and --seconds must be positive, and --files at least {DIRECTORY_FILES}')
    return options


def counters(system):
    return time.monotonic(), system.waits(), cpu_s(system.server_processes()), cpu_s(system.clients)


class Run:
    def __init__(self, options, wan):
        self.options, self.wan, self.machines = options, wan, new_machines(wan)
        self.page, self.began = Page(options), time.monotonic()

    def save(self, news):
        print(f'{time.monotonic() - self.began:4.0f} s  {news}', file=sys.stderr, flush=True)
        self.options.page.write_text(self.page.text())
        headlines.save(self.options.page, self.page.comparisons())

    @contextlib.contextmanager
    def attempt(self, what):
        """A failure is recorded, and the run continues."""
        try:
            yield
        except FAILURES as error:
            self.page.failures.append(what)
            self.save(f'FAILED: {what}: {error}')

    def measure_row(self, system, name, row):
        load = row.load(system, self.options)
        before = counters(system)
        files = load()
        seconds, waits, nodes_s, mounts_s = ((after - earlier) / files for after, earlier in zip(counters(system), before))
        self.page.note(row, name, rate=1 / seconds, waits=waits)
        self.save(f'{name} {row.name}: {number(1 / seconds)} files a second; for each, {waits:.3f} waits, and ms of CPU time: '
                  f'nodes {1000 * nodes_s:.2f}, mounts {1000 * mounts_s:.2f}')

    def measure_system(self, name, is_distant, round_number):
        rows = [row for row in self.options.rows if row.is_distant == is_distant and not (row.is_contended and name == 'moosefs')]
        client = self.wan.clients[DISTANT_SITE if is_distant else NODES_SITE]
        if not rows:
            return
        with self.attempt(f'{name}, round {round_number}'), client.entered(), SYSTEMS[name](self.machines, client, self.options) as system:
            system.start()
            _ = system.mounts  # their first use creates the file system, which must rest too
            time.sleep(START_REST_S)
            for row in rows:
                with self.attempt(f'{name}, {row.name}, round {round_number}'):
                    self.measure_row(system, name, row)


def main():
    options = parse_options()
    if not has_namespaces():
        sys.exit('this benchmark needs root')
    if 'baseline' in options.systems and not options.baseline:
        options.baseline = released_program(BASELINE_COMMIT, measured=True)
    options.page.parent.mkdir(parents=True, exist_ok=True)
    with contextlib.ExitStack() as stack:
        wan = Wan(stack, os.path.join(options.build, 'tests/bench/wan'))
        wan.set_round_trip(ROUND_TRIP_MS)
        run = Run(options, wan)
        for round_number, is_distant in itertools.product(range(1, options.rounds + 1), (False, True)):
            for name in options.systems if round_number % 2 else reversed(options.systems):  # a system is affected by the one before it
                run.measure_system(name, is_distant, round_number)
    print(run.page.results())
    return 1 if run.page.failures else 0


if __name__ == '__main__':
    sys.exit(main())
