#!/usr/bin/env python3
"""The first format of the snapshots and clones of subvolumes (fixtures/released/make_scoped_pins.py) opens whole, and so does its backup.
sim: yes"""
import ast
import json
import os
import pathlib
import re
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import simulation
from kit.backup.fixed_site import FixedSite, unpack
from kit.checks import Checks, arguments, run_cases
from kit.s3.needles import stored_needles
from kit.system import FIXTURES
from kit.wait import eventually

FIXTURE = pathlib.Path(FIXTURES, 'released', 'scoped_pins')
FACTS = ast.literal_eval((FIXTURE / 'facts.txt').read_text())
SOURCES = {re.split('[=+]', x['Name'])[0]: 'team@' + x['Name'] for x in FACTS['Pins']}  # by the label in their files
OFF_S = 3600


def identities(pins):
    return [(x['Name'], x['Kind'], x['Subvolume'], x['Created']) for x in pins]


def listed_pins(fs):
    return identities(json.loads(fs.must('info', 'team', '-json'))['Snapshots'])


def compare_files(c, files, prefix, label):
    wrong = [name for name in FACTS['Names'] if files.read_file(prefix + name) != f'{label} {name} '.encode() * FACTS['Repeats']]
    c.equal(f'the files of {prefix or label}', wrong, [])


def compare(c, g, fs):
    c.equal('the pins', listed_pins(fs), identities({**x, 'Subvolume': x['Subvolume'] or 'db'} for x in FACTS['Pins']))
    for label in 'monday', 'removed', 'claim':
        with g.driven_mount(SOURCES[label]) as files:
            compare_files(c, files, '', label)
    c.ok('the complete clone has its origin', 'already' in fs.must('clone', 'team@monday/web', 'team/copy'))
    c.ok('the other one has its mark', 'unfinished clone' in fs.fs('clone', 'team/partial', 'team/other')[1])
    fs.must('clone', 'team/web', 'team/partial')
    with g.driven_mount('team') as files:
        for prefix, label in ('web/', 'present'), ('copy/', 'monday'), ('partial/', 'clone'):
            compare_files(c, files, prefix, label)
    for tool in 'journal check', 'fs check':
        status, output = g.tool(tool)
        c.ok(tool, status == 0, output)


def remove_pins(c, g, fs):
    """The needles of `removed` are older than the pins of the other subvolume, so only their stored scope lets them go first."""
    def stored_labels():
        needles = stored_needles(g[0], 'fs')
        return {label for label, fids in FACTS['Needles'].items() if needles.intersection(fids)}

    kept = set(FACTS['Needles']) - {'clone'}
    for label in 'removed', 'monday', 'claim':
        fs.must('rm', SOURCES[label])
        kept.remove(label)
        c.ok(f'the removal of {label} frees only its needles', eventually(lambda: stored_labels() == kept), stored_labels())
    c.equal('no pin is left', listed_pins(fs), [])


def new_site():
    with simulation.paused():
        return FixedSite(o.dfs, unpack(FIXTURE))


def the_cluster_opens(c):
    with new_site().start() as g, g.healthy().fs_gateway().up() as fs:
        compare(c, g, fs)
        remove_pins(c, g, fs)


def the_backup_is_restored(c):
    with new_site() as g:
        g.start_from_point(FACTS['Point'])
        with g.fs_gateway().up() as fs:
            compare(c, g, fs)
            remove_pins(c, g, fs)


o = arguments(__doc__)
checks = Checks()
if not simulation.ACTIVE:
    checks.skip_all('the fixture has the times of the simulation')
time.sleep(FACTS['Written'] + OFF_S - time.time())
run_cases(checks, [the_cluster_opens, the_backup_is_restored])
checks.done()
