#!/usr/bin/env python3
"""The first file system of format 3 (fixtures/released/make_buffered.py) opens whole, and so does its backup.
sim: yes"""
import ast
import json
import os
import pathlib
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import simulation
from kit.backup.fixed_site import FixedSite, unpack
from kit.checks import Checks, arguments, run_cases
from kit.system import FIXTURES

FIXTURE = pathlib.Path(FIXTURES, 'released', 'buffered')
FACTS = ast.literal_eval((FIXTURE / 'facts.txt').read_text())
OFF_S = 3600


def stored_client(fs):
    return next(x for x in json.loads(fs.must('clients', 'team', '-json'))['Clients'] if x['Id'] == FACTS['Client'])


def compare(c, g, fs):
    c.equal('the conflicts of its mount', stored_client(fs)['Conflicts'], FACTS['Conflicts'])
    c.ok('which the command explains', '2 conflicting changes' in fs.must('clients', 'team'))
    with g.driven_mount('team', MOUNT_WRITEBACK='1') as files:
        files.mkdir('new')
        files.write_file('new/file', b'new')
        found = {f'{top}/{name}': files.read_file(f'{top}/{name}') for top in ('tree', 'late') for name in files.list(top)}
        c.equal('the files', found, FACTS['Files'])
    formats = [json.loads(fs.must('info', name, '-json'))['Format'] for name in ('team', fs.create('further'))]
    c.equal('its format, and that of a further file system', formats, [3, 3])
    for tool in 'journal check', 'fs check':
        status, output = g.tool(tool)
        c.ok(tool, status == 0, output)


def new_site():
    with simulation.paused():
        return FixedSite(o.dfs, unpack(FIXTURE))


def the_cluster_opens(c):
    with new_site().start() as g, g.healthy().fs_gateway().up() as fs:
        c.ok('the period of the killed mount is open', stored_client(fs)['Buffering'])
        compare(c, g, fs)


def the_backup_is_restored(c):
    with new_site() as g:
        g.start_from_point(FACTS['Point'])
        with g.fs_gateway().up() as fs:
            compare(c, g, fs)


o = arguments(__doc__)
checks = Checks()
if not simulation.ACTIVE:
    checks.skip_all('the fixture has the times of the simulation')
time.sleep(FACTS['Written'] + OFF_S - time.time())
run_cases(checks, [the_cluster_opens, the_backup_is_restored])
checks.done()
