#!/usr/bin/env python3
"""Measures large writes on dfs, the last release, their peers and a floor, in interleaved rounds.  It needs root, FUSE, loop devices,
16 GB of memory, 15 GB of disk and an idle machine.  bench/DESIGN.md has the method.

Each setup is saved as DIR/SETUP.json, and the page has all that were measured there on the same program.  The exit status says only
whether everything could be measured."""
import argparse
import contextlib
import fnmatch
import functools
import json
import mmap
import os
import pathlib
import sys
import tempfile
import time
from collections.abc import Iterator

import headlines
import large_writes_page
import report
import results
from large_writes_rows import SETUPS, Row
from large_writes_systems import LOCAL, ON_ONE_NODE, ON_THREE_NODES, OneNode
from production_site import MIB, Testbed, command, cpu_s
from production_systems import System
from kit.release import LAST_RELEASE, released_program
from kit.system import has_namespaces, weed_binary
from results_page import peer_versions

PROGRAMS = 'dfs', 'baseline'
PAUSE_S = 3  # after a deletion, so that no system gets the pages that the one before it has just freed
DISCARDED_SHARE = 0.1
WARM_MIB, PROBE_MIB = 2000, 512
RESIDENT_MIB = 1600  # of each array


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument('--build', default='build/release', type=os.path.abspath)
    parser.add_argument('--baseline', type=os.path.abspath, help='another dfs program; by default the last release is built')
    parser.add_argument('--setups', default=list(SETUPS), type=lambda text: text.split(','), help='some of ' + ','.join(SETUPS))
    parser.add_argument('--rows', default='*', help="names or patterns, with commas, such as 's3-*,mount'")
    parser.add_argument('--systems', default='*', help='the same for ' + ','.join(ON_ONE_NODE))
    parser.add_argument('--rounds', type=int, default=2)
    parser.add_argument('--scale', type=float, default=1, help='multiplies the length of the loads')
    parser.add_argument('--openssl', default='build/openssl/lib', type=pathlib.Path,
                        help='if it exists, all servers and clients load OpenSSL from this directory')
    parser.add_argument('--dir', default='build/bench/large-writes', type=pathlib.Path)
    parser.add_argument('--page', type=pathlib.Path, help='by default LARGE-WRITES.md in that directory')
    parser.add_argument('--render', action='store_true', help='only writes the page again')
    o = parser.parse_args()
    for name in set(o.setups) - set(SETUPS):
        parser.error(f'there is no setup {name}')
    o.dfs, o.server_option, o.mount_option = os.path.join(o.build, 'dfs'), [], []
    return o


def matches(name: str, patterns: str) -> bool:
    return any(fnmatch.fnmatch(name, pattern) for pattern in patterns.split(','))


def touch_memory_ms(mib: int) -> float:
    """Returns the time for each MiB."""
    with mmap.mmap(-1, mib * MIB, mmap.MAP_PRIVATE) as memory:
        memory.madvise(mmap.MADV_HUGEPAGE)
        began = time.thread_time()
        memory[::mmap.PAGESIZE] = bytes(len(memory) // mmap.PAGESIZE)
        return 1000 * (time.thread_time() - began) / mib


def measure(system: System, row: Row, scale: float) -> dict[str, float]:
    if not row.reads and not row.is_warm:  # creates the volumes and the buffers, and uses up what a server grants to a short burst
        row.load(system, scale * DISCARDED_SHARE, *row.arguments)()
    load = row.load(system, scale, *row.arguments)
    if row.is_warm:
        system.site.evict()
        touch_memory_ms(round(scale * WARM_MIB))
    elif not row.reads:
        system.site.settle()
    processes = system.server_processes() + system.clients
    before_s = cpu_s(processes)
    mib, seconds = load()
    if mib == 0:
        raise RuntimeError(f'no request of {row.name} has ended in time')
    return {'rate': mib / seconds, 'cpu': 1024 * (cpu_s(processes) - before_s) / mib}


def rows_of(o: argparse.Namespace, setup: str, kind: str) -> list[Row]:
    return [x for x in SETUPS[setup] if matches(x.name, o.rows) and matches(kind, o.systems) and kind in (*PROGRAMS, *x.others)]


def turn(o: argparse.Namespace, testbed: Testbed, setup: str, kind: str) -> Iterator[tuple[str, str, dict[str, float]]]:
    if setup in ('three', 'arrays'):
        site, system_class = testbed, ON_THREE_NODES[kind]
    else:  # a chunk server of MooseFS rejects a master on loopback
        site, system_class = OneNode(testbed.client_host if kind == 'MooseFS' else LOCAL), ON_ONE_NODE[kind]
    site.erase(setup == 'arrays')
    ready_at = time.monotonic() + PAUSE_S
    with contextlib.ExitStack() as stack:
        stack.callback(site.erase, False)
        system = stack.enter_context(system_class(site, o))
        system.uses_arrays = setup == 'arrays'
        system.dfs = o.baseline if kind == 'baseline' else o.dfs
        system.start()
        time.sleep(max(0, ready_at - time.monotonic()))
        for row in rows_of(o, setup, kind):
            yield f'{setup} {row.name}', kind, measure(system, row, o.scale)


def measure_setups(o: argparse.Namespace) -> None:
    o.baseline = o.baseline or released_program(LAST_RELEASE, measured=True)
    weed_binary()  # it cannot be installed from within the private network
    if o.openssl.is_dir():
        os.environ['LD_LIBRARY_PATH'] = str(o.openssl.resolve())
    head = {'program': results.program_of(o.build), 'baseline': report.dfs_version(o.baseline),
            'machine': report.machine(tempfile.gettempdir()), 'versions': peer_versions(),
            'openssl': 'OpenSSL ' + command('openssl', 'version').rpartition('OpenSSL ')[2].split()[0],
            'new_page_ms': touch_memory_ms(PROBE_MIB), 'warm_page_ms': touch_memory_ms(PROBE_MIB)}
    with contextlib.ExitStack() as stack:
        testbed = Testbed(stack, os.path.join(o.build, 'tests/bench/raid10'), round(RESIDENT_MIB * o.scale) if 'arrays' in o.setups else 1)
        testbed.set_model(has_controller=True)
        for setup in o.setups:
            kinds = [kind for kind in ON_ONE_NODE if rows_of(o, setup, kind)]
            records = report.in_rounds(o.rounds, kinds, functools.partial(turn, o, testbed, setup))
            (o.dir / f'{setup}.json').write_text(json.dumps([head, *records], indent=1))


def main() -> int:
    o = parse_options()
    o.dir.mkdir(parents=True, exist_ok=True)
    if not o.render:
        if not has_namespaces():
            sys.exit('this benchmark needs root')
        measure_setups(o)
    saved = {x: report.Records(json.loads(path.read_text())) for x in SETUPS if (path := o.dir / f'{x}.json').exists()}
    program = results.program_of(o.build)
    saved = {setup: r for setup, r in saved.items() if r.head['program'] == program}
    if not saved:
        sys.exit(f'{o.dir} has no figures of this program')
    text = large_writes_page.text(saved)
    (o.page or o.dir / 'LARGE-WRITES.md').write_text(text)
    headlines.save(o.dir / 'page.md', large_writes_page.comparisons(saved))
    print(text)
    return int(any(report.not_measured(r) for r in saved.values()))


if __name__ == '__main__':
    sys.exit(main())
