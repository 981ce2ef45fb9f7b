#!/usr/bin/env python3
"""Compares dfs with other systems, and writes RESULTS.md, its plot and TARGETS.md into build/bench.  figures.py publishes them.

Each section runs in a process of its own with a time limit, and saves its figures in build/bench/SECTION.json.  The pages are made from
those files alone.  The exit status says only whether everything could be measured."""
import argparse
import contextlib
import hashlib
import json
import os
import pathlib
import shutil
import signal
import subprocess
import sys
import time

import block_devices
import disk_reference
import disks
import erasure
import file_systems
import reference
import report
import results_page
import s3
import servers
import shared_mounts
import special
import writes
from kit.system import temp_dir, weed_binary
from slowdisk import Unavailable

ROOT = pathlib.Path(servers.ROOT)
# name: (function that yields the records, seconds that it takes on two cores)
SECTIONS = {
    's3': (s3.comparison, 315), 'blobs': (writes.comparison, 200), 'disks': (disks.comparison, 260), 'mounts': (file_systems.comparison, 450),
    'slow_disk': (special.comparison, 70), 'erasure': (erasure.comparison, 90), 'reference': (reference.comparison, 70),
    'disk_reference': (disk_reference.comparison, 145), 'mount_reference': (file_systems.reference, 300),
}
MINUTES, STOP_S, SMOKE_SCALE = 35, 15, 0.05


def measure(o):
    """The process of one section.  It writes each record at once, so that a section that is stopped keeps its earlier rounds."""
    o.dfs = os.path.join(o.build, 'dfs')
    o.setup = servers.Setup(o.dfs, o.build, 18100)
    o.setup.weed = weed_binary()
    o.setup.folder()
    with contextlib.suppress(Unavailable):
        shared_mounts.isolate()
    block_devices.shorten_waits(0.4 * o.scale)
    with open(o.records, 'w', buffering=1) as f:
        try:
            for record in SECTIONS[o.only][0](o):
                print(json.dumps(record), file=f)
        except Unavailable as e:
            print(json.dumps({'test': '', 'kind': 'dfs', 'skipped': str(e)}), file=f)


def program_of(build):
    """Identifies the program by its object files, so that a commit that changes only documents or scripts counts as the same."""
    digest = hashlib.sha256()
    for path in sorted(pathlib.Path(build).rglob('*.o')):
        if path.name != 'commit.o' and path.relative_to(build).parts[0] not in ('tests', 'injected'):
            digest.update(path.read_bytes())
    return digest.hexdigest()[:12]


def run_section(o, name, limit_s, head):
    directory, began = pathlib.Path(temp_dir('dfs-')), time.monotonic()
    (records := directory / 'records').touch()
    child = subprocess.Popen([sys.executable, __file__, *sys.argv[1:], '--only', name, '--records', records],
                             env={**os.environ, 'TMPDIR': str(directory)}, start_new_session=True)
    problem = 'the section was stopped'
    try:
        problem = child.wait(limit_s) and 'the section failed'
    except subprocess.TimeoutExpired:
        problem += f' after {limit_s:.0f} s'
    finally:
        child.terminate()
        with contextlib.suppress(subprocess.TimeoutExpired):
            child.wait(STOP_S)
        with contextlib.suppress(ProcessLookupError):
            os.killpg(child.pid, signal.SIGKILL)
        rows = [json.loads(line) for line in records.read_text().splitlines()] + [{'test': '', 'kind': '', 'error': problem}] * bool(problem)
        path, seconds = o.dir / f'{name}.json', time.monotonic() - began
        if path.exists():
            path.replace(path.with_suffix('.json.old'))
        path.write_text(json.dumps([{**head, 'began': time.time() - seconds, 'seconds': seconds}, *rows], indent=0))
        shutil.rmtree(directory, ignore_errors=True)
    print(f'== {name}: {seconds:.0f} s; expected {SECTIONS[name][1]}, allowed {limit_s:.0f}. {problem or ""}', file=sys.stderr, flush=True)


def run(o, names):
    """A section may take half as long again as usual, but must leave time for those that follow.  A slow run thus cuts only the last ones."""
    machine = {**report.machine(temp_dir()), 'commit': report.output(os.path.join(o.build, 'dfs'), 'version').split()[-1]}
    head = {'machine': machine, 'peers': results_page.peer_versions(), 'program': program_of(o.build), 'scale': o.scale}
    stretch, end = o.minutes / MINUTES, time.monotonic() + 60 * o.minutes - STOP_S
    for i, name in enumerate(names):
        own_s, *later_s = (stretch * SECTIONS[x][1] for x in names[i:])
        run_section(o, name, max(1, min(1.5 * own_s + 30 * stretch, end - time.monotonic() - 0.7 * sum(later_s))), head)


def is_complete(r: report.Records) -> bool:
    has_figures = any(x['kind'] == 'dfs' and 'figures' in x for x in r.rows)
    return has_figures and not any('error' in x for x in r.rows)


def main():
    a = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    a.add_argument('--build', default=str(ROOT / 'build/release'), type=os.path.abspath)
    a.add_argument('--only', default='', help='measure only some of ' + ','.join(SECTIONS))
    a.add_argument('--render', action='store_true', help='measure nothing, and write the pages again')
    a.add_argument('--dir', type=pathlib.Path, help='keep the figures and the pages there, and print the targets')
    a.add_argument('--smoke', action='store_true', help='one round with tiny sizes, to check that it works; implies --dir build/bench/smoke')
    a.add_argument('--whole', action='store_true', help='add the loads and rounds that only the scorecard needs')
    a.add_argument('--baseline', type=os.path.abspath, help='another dfs program, which also runs on mounts and disks')
    a.add_argument('--rounds', type=int)
    a.add_argument('--minutes', type=float, default=MINUTES, help='the time limit of all sections')
    a.add_argument('--records', help=argparse.SUPPRESS)
    o = a.parse_args()
    o.scale, o.rounds = SMOKE_SCALE if o.smoke else 1, o.rounds or (1 if o.smoke else 3)
    if o.records:
        return measure(o)
    names = o.only.split(',') if o.only else list(SECTIONS)
    if unknown := set(names) - set(SECTIONS):
        a.error(f'no such section: {unknown.pop()}')
    is_apart = bool(o.dir or o.smoke)
    o.dir = o.dir or ROOT / 'build/bench' / ('smoke' * o.smoke)
    o.dir.mkdir(parents=True, exist_ok=True)
    if not o.render:
        run(o, names)
    paths = {name: o.dir / f'{name}.json' for name in (names if is_apart else SECTIONS)}
    saved = {name: report.Records(json.loads(path.read_text())) for name, path in paths.items() if path.exists()}
    if len({(r.head['program'], r.head['scale']) for r in saved.values()}) != 1:
        sys.exit(f'{o.dir} has no figures of one program: ' +
                 ', '.join(f"{name} {r.head['machine']['commit']} ({r.head['program']})" for name, r in saved.items()))
    (o.dir / 'RESULTS.md').write_text(results_page.results(saved))
    if plot := results_page.slow_disk_plot(saved):
        (o.dir / 'cliff.svg').write_text(plot)
    (o.dir / 'TARGETS.md').write_text(scorecard := results_page.scorecard(saved))
    print(scorecard if is_apart else '', *(f"{name}: {r.head['seconds']:.0f} s" for name, r in saved.items()), sep='\n')
    print(f"{o.dir / 'RESULTS.md'}: {(o.dir / 'RESULTS.md').stat().st_size:,} bytes")
    incomplete = [name for name in paths if name not in saved or not is_complete(saved[name])]
    return f"incomplete; repeat with --only {','.join(incomplete)}" if incomplete else 0


if __name__ == '__main__':
    sys.exit(main())
