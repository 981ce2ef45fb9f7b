#!/usr/bin/env python3
"""The killed cluster and the mirror that release 0.5.0 wrote (fixtures/released/make_0_5_0.py) open whole.  Its records of directories
still reveal a rollback and a forgotten option.
sim: yes"""
import os
import pathlib
import shutil
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import simulation
from kit.backup.killed_site import KilledSite
from kit.checks import Checks, arguments, run_cases
from kit.dat import volume_of
from kit.system import Unsupported
from kit.wait import eventually

HOLE = bytes(128 << 10)


def new_site(root=None):
    return fixture.copy(root).use_journal_dirs().use_two_disks()


def check_finding(c, g, what, text):
    c.ok(what, eventually(lambda: text in g.tool('status')[1]), g.tool('status'))


def nothing_is_taken_for_damage(c):
    with new_site() as g:
        for collection in 's3', 'fs':
            volumes = g.root.glob(f'n1/data*/{collection}_*.dat')
            c.ok(f'a volume of {collection} has a hole', any(HOLE in path.read_bytes().rstrip(b'\0') for path in volumes))
        g.start().settled().wait('the replicas', lambda: g.replica_status().get('Settled'))
        c.equal('the unreplicated blob', g.read(fixture.facts['Unreplicated']), ['one replica'])
        status, output = g.tool('scrub')
        c.ok('scrub', status == 0, output)
        c.equal('damaged files', [line for node in g.nodes for line in node.log_text().splitlines() if 'damaged' in line], [])
        c.equal('quarantined replicas', list(g.root.rglob('*.aside-*')), [])


def rollbacks_are_detected(c):
    """A missing write mark or serial number counts as 0, which is less than its copy."""
    with new_site() as g:
        volume, = g.root.glob(f'n*/data*/scratch_{volume_of(fixture.facts["Unreplicated"])}.dat')
        for path in *volume.parent.glob('scratch_*'), volume.parent / 'dfs.written', g.root / 'n1/journal/dfs.serial':
            path.unlink()
        holder = next(node for node in g.nodes if node.name == volume.parent.parent.name)
        g.start().settled()
        check_finding(c, g, 'the data directory is reported', f"'{volume.parent}' of {holder.volume} was rolled back")
        c.ok('the journal directory is quarantined', list(g.root.glob('n1/journal/*.aside-*')))


def a_forgotten_directory_is_found(c):
    """dfs.directories applies only at the paths that it names."""
    if not simulation.may_mount():
        raise Unsupported('it needs root, for the private directory of the simulation')
    with new_site(pathlib.Path(fixture.facts['Root'])) as g:
        state_dir, g[0].mdir = g[0].mdir, None
        g.start().settled()
        check_finding(c, g, 'the status names the option', f'without -master.dir={state_dir}')
    shutil.rmtree(g.root)


fixture = KilledSite(arguments(__doc__).dfs, '0.5.0')
checks = Checks()
fixture.advance_clock(checks)
run_cases(checks, [fixture.the_cluster_opens_and_the_mirror_continues, fixture.the_first_point_is_restored, nothing_is_taken_for_damage,
                   rollbacks_are_detected, a_forgotten_directory_is_found])
checks.done()
