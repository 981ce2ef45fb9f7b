#!/usr/bin/env python3
"""Measures all published figures on one program, and writes the pages of bench/, their plots and the README's table.  It needs root, FUSE,
loop devices, /dev/net/tun, 16 GB of memory and an idle machine.

Each section is saved as DIR/HASH/SECTION.json, where HASH identifies the program.  A later run measures only the sections that are missing,
have failed or have other options.  The pages are written once all sections are there."""
import argparse
import json
import os
import pathlib
import shlex
import shutil
import signal
import subprocess
import sys
import time
from typing import NamedTuple

import figures_pages
import report
import results
from results import ROOT
from scale_page import PLOTTED

PATIENCE = 4  # a section that takes so many times as long as planned is taken for hung
STOP_S = 60  # for a script to unmount and to end its servers


class Section(NamedTuple):
    name: str
    page: str
    minutes: float  # as planned for two cores
    command: str  # a script of this directory and its options; {dir} is an empty directory for what it saves


PAGE = '{dir}/' + figures_pages.PAGE
RESULTS_MINUTES = {'s3': 3.6, 'blobs': 2.3, 'disks': 2.6, 'mounts': 5.3, 'slow_disk': 1.2, 'erasure': 1.5, 'reference': 1.2,
                   'disk_reference': 1.3, 'mount_reference': 3.5}
# Each page keeps its worst row, and each load in which a peer has beaten dfs stays in at least one setup.  Two rounds take the systems
# once in each order.  The time limit of results.py is raised, so that a slow machine gets about as much patience there as elsewhere.
SECTIONS = [
    *(Section(name, 'RESULTS.md', RESULTS_MINUTES[name], f'results.py --only {name} --rounds 2 --minutes 50 --dir {{dir}}')
      for name in results.SECTIONS),
    Section('production', 'PRODUCTION.md', 12, 'production.py --published --rounds 2 --seconds 3 --dir {dir}'),
    Section('defaults', 'DEFAULTS.md', 5, f"defaults.py --systems 'dfs,SeaweedFS*,floor' --rounds 2 --dir {{dir}} --page {PAGE}"),
    Section('large_writes', 'LARGE-WRITES.md', 4, f'large_writes.py --rounds 1 --dir {{dir}} --page {PAGE}'),
    Section('small_files', 'SMALL-FILES.md', 4.5,
            f'small_files.py --rows tar,rsync,rm,epoch-2 --systems moosefs,dfs,writeback --rounds 2 --page {PAGE}'),
    Section('arrays', 'ARRAYS.md', 5.5, f"arrays.py --rows '*-3-blobs,plain-5-blobs,plain-3-disk' --systems dfs --rounds 1 --page {PAGE}"),
    Section('scale', 'SCALE.md', 4, 'scale.py --limits links --clusters 3,5,12 --systems dfs --parts keyed,s3 --rounds 1 --no-page '
            f"--rows '{','.join(PLOTTED)},4 keyed mounts: random write' --dir {{dir}}"),
    Section('scale_peers', 'SCALE.md', 5, 'scale.py --limits links --clusters 5 --systems dfs,moosefs,seaweedfs,minio --parts mount,s3,blob '
            "--rounds 1 --no-page --rows '8 mounts: write,S3*,blob read' --dir {dir}"),
    Section('growth', 'SCALE.md', 2, f'growth.py --page {PAGE}'),
    Section('regions', 'REGIONS.md', 3, f'regions.py --rounds 1 --page {PAGE}'),
    Section('fairness', 'FAIRNESS.md', 4.5, 'fairness.py --published --dir {dir}'),
    Section('sizes', 'SIZES.md', 4, f'sizes.py --names 5,6 --results {PAGE}'),
    Section('file_buckets', 'FILE-BUCKETS.md', 2, f'file_buckets.py --only node --no-peers --rounds 2 --results {PAGE}'),
    Section('disk_speed', 'DISK-SPEED.md', 7, "disk_speed.py --rows 'read*,random*,write*,commits*,database,one disk*,deleting*,tar x' "
            f'--rounds 2 --seconds 1 --results {PAGE}'),
]


def argv_of(section: Section, build: str, directory: pathlib.Path) -> list[str]:
    script, *options = (word.replace('{dir}', str(directory)) for word in shlex.split(section.command))
    return [os.path.join(os.path.dirname(os.path.abspath(__file__)), script), '--build', build, *options]


def run(argv: list[str], limit_s: float) -> int | None:
    """Returns the exit status, or None after the time limit.  The script has a session of its own, because a second signal would end its
    cleanup."""
    child = subprocess.Popen([sys.executable, *argv], cwd=ROOT, start_new_session=True)
    try:
        return child.wait(limit_s)
    except subprocess.TimeoutExpired:
        return None
    finally:
        child.terminate()
        try:
            child.wait(STOP_S)
        except subprocess.TimeoutExpired:
            child.kill()


def measure(section: Section, build: str, directory: pathlib.Path) -> None:
    """Saves the section in `directory`, whose name is the program's hash.  An interruption leaves any earlier record as it was."""
    work, began = directory / section.name, time.monotonic()
    shutil.rmtree(work, ignore_errors=True)
    work.mkdir(parents=True)
    print(f'== {section.name}: planned for {section.minutes:.1f} minutes', file=sys.stderr, flush=True)
    status = run(argv_of(section, build, work), 60 * section.minutes * PATIENCE)
    if results.program_of(build) != directory.name:
        sys.exit(f'the program was rebuilt during the section {section.name}, which is therefore not saved')
    record = {**section._asdict(), 'program': directory.name, 'status': status, 'seconds': time.monotonic() - began,
              'files': {path.name: path.read_text() for path in sorted(work.iterdir()) if path.suffix in ('.json', '.md')}}
    (work / 'record').write_text(json.dumps(record, indent=1))
    (work / 'record').replace(directory / f'{section.name}.json')
    shutil.rmtree(work)


def record_of(section: Section, directory: pathlib.Path, allows_failures: bool) -> dict | None:
    """None if the section must be measured."""
    try:
        record = json.loads((directory / f'{section.name}.json').read_text())
    except (FileNotFoundError, ValueError):
        return None
    is_usable = record['status'] == 0 or (allows_failures and record['files'])
    return record if is_usable and record['command'] == section.command else None


def main(sections: list[Section]) -> str | None:
    names = [x.name for x in sections]
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument('--build', default=str(ROOT / 'build/release'), type=os.path.abspath)
    parser.add_argument('--dir', default=str(ROOT / 'build/figures'), type=os.path.abspath, help='for the saved sections')
    parser.add_argument('--only', type=lambda text: text.split(','), help='measures these, even if they are saved: ' + ','.join(names))
    parser.add_argument('--pages', type=lambda text: text.split(','), help='measures and writes only these, such as RESULTS.md')
    parser.add_argument('--render', action='store_true', help='measures nothing')
    parser.add_argument('--allow-failures', action='store_true', help='publishes sections in which a measurement has failed, and says so')
    parser.add_argument('--top', default=ROOT, type=pathlib.Path, help='writes the pages below that directory instead')
    o = parser.parse_args()
    for name in set(o.only or ()) - set(names):
        parser.error(f'there is no section {name}')
    for page in set(o.pages or ()) - {x.page for x in sections}:
        parser.error(f'there is no page {page}')
    sections = [x for x in sections if not o.pages or x.page in o.pages]
    directory = pathlib.Path(o.dir, results.program_of(o.build))
    for section in () if o.render else sections:
        if section.name in o.only if o.only else not record_of(section, directory, o.allow_failures):
            measure(section, o.build, directory)
    records = {x.name: record_of(x, directory, o.allow_failures) for x in sections}
    for name, record in records.items():
        print(f'{name}: ' + (f"{record['seconds'] / 60:.1f} minutes, planned {record['minutes']:.1f}" if record else 'missing or failed'))
    print(f"together: {sum(x['seconds'] for x in records.values() if x) / 60:.1f} minutes, planned {sum(x.minutes for x in sections):.1f}")
    if not all(records.values()):
        return (f'No page was written. `make figures` measures what {directory} lacks. With OPTIONS=--allow-failures, it instead keeps '
                'a section that has failed in part, for example because a peer is not installed.')
    figures_pages.render(list(records.values()), report.output(os.path.join(o.build, 'dfs'), 'version'), o.top)
    print('The pages are written.')
    return None


if __name__ == '__main__':
    if signal.getsignal(signal.SIGHUP) != signal.SIG_IGN:  # a section that outlived its terminal would disturb the next run
        signal.signal(signal.SIGHUP, lambda *_: sys.exit(1))
    sys.exit(main(SECTIONS))
