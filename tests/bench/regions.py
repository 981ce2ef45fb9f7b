#!/usr/bin/env python3
"""Measures one cluster over several data centers, beside SeaweedFS.  It needs root, FUSE and /dev/net/tun.

The page has the method, and is saved after each part.  The exit status says only whether everything could be measured."""
import argparse
import contextlib
import os
import pathlib
import signal
import sys
import time
import traceback

import headlines
from regions_loads import PARTS, REGIONS_CLIENTS
from regions_network import Wan
from regions_page import Page
from kit.client import NoResponse
from kit.nbd import Rejected, RequestFailed
from kit.s3.client import UnexpectedResponse
from kit.system import has_namespaces, weed_binary

FAILURES = OSError, RuntimeError, NoResponse, UnexpectedResponse, Rejected, RequestFailed
MIB_MAX = 768  # what a repair copies must fit in one volume


def parse_options():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('--build', default='build/release', type=os.path.abspath)
    parser.add_argument('--dfs', type=os.path.abspath, help='the program, if it is not that of the build')
    parser.add_argument('--rows', default=','.join(PARTS), type=lambda text: text.split(','), help='some of %(default)s')
    parser.add_argument('--alone', action='store_true', help='leaves SeaweedFS out')
    parser.add_argument('--rounds', type=int, default=2, help='for the rates')
    parser.add_argument('--mib', type=int, default=256, help='the amount of data for each rate')
    parser.add_argument('--page', default='build/bench/REGIONS.md', type=pathlib.Path)
    options = parser.parse_args()
    options.dfs = options.dfs or os.path.join(options.build, 'dfs')
    options.systems = ['dfs'] if options.alone else ['dfs', 'seaweedfs']
    for name in set(options.rows) - set(PARTS):
        parser.error(f'there is no row {name}')
    if options.rounds < 1 or not REGIONS_CLIENTS <= options.mib <= MIB_MAX:
        parser.error(f'--rounds must be positive, and --mib from {REGIONS_CLIENTS} to {MIB_MAX}')
    return options


def run_part(part, wan, options, page):
    began = time.monotonic()
    try:
        part(wan, options, page.note)
    except FAILURES:
        page.incomplete.update(row for row in options.rows if PARTS[row] is part)
        print(f'{part.__name__} has failed: {traceback.format_exc()}', file=sys.stderr)
    print(f'== {part.__name__}: {time.monotonic() - began:.0f} s', file=sys.stderr)
    options.page.write_text(page.text())
    headlines.save(options.page, page.comparisons())


def main():
    options = parse_options()
    if not has_namespaces():
        sys.exit('regions.py needs root, to create network namespaces')
    if not options.alone:
        weed_binary()  # it cannot be installed from inside the namespaces
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    options.page.parent.mkdir(parents=True, exist_ok=True)
    page = Page(options)
    with contextlib.ExitStack() as stack:
        wan = Wan(stack, os.path.join(options.build, 'tests/bench/wan'))
        stack.enter_context(wan.clients['a'].entered())
        for part in dict.fromkeys(PARTS[row] for row in options.rows):
            run_part(part, wan, options, page)
    print(page.results())
    return 1 if page.incomplete else 0


if __name__ == '__main__':
    sys.exit(main())
