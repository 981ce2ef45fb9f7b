#!/usr/bin/env python3
"""The first loss marks, and the first backup that keeps the last whole state of a tenant (fixtures/released/make_outage.py), keep their
meaning.
sim: yes"""
import ast
import os
import pathlib
import shutil
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import simulation
from kit.backup.fixed_site import FixedSite, unpack
from kit.checks import Checks, arguments, run_cases
from kit.client import ask
from kit.system import FIXTURES, run, temp_dir
from kit.wait import eventually

FIXTURE = pathlib.Path(FIXTURES, 'released', 'outage')
FACTS = ast.literal_eval((FIXTURE / 'facts.txt').read_text())
OFF_S = 3600
OUTDATED = 'is not what the last run has left'


def new_site():
    with simulation.paused():
        return FixedSite(o.dfs, unpack(FIXTURE)).use_both_types(first=2)


def check_finding(c, g, what, text):
    c.ok(what, eventually(lambda: text in ' '.join(g.tool('status')[1].split())), g.tool('status'))


def the_cluster_opens(c):
    with new_site() as g:
        for node in g.nodes[:2]:
            node.start()
        check_finding(c, g, 'the open loss waits for the third node', f'which the replica on {g[2].volume} may have')
        c.equal('and its blob is not served', [ask(node.volume, '/' + FACTS['Open'])[0] for node in g.nodes[:2]], [503] * 2)
        g[2].start()
        c.ok('that node supplies the write', eventually(lambda: g.read(FACTS['Open']) == ['newest'] * 3), g.read(FACTS['Open']))
        g.wait('the replicas', lambda: g.replica_status().get('Settled'))
        check_finding(c, g, 'the final loss is still reported', 'acknowledged writes were lost')
        c.equal('and its volume is served', g.read(FACTS['Final']), ['older'] * 3)
        with g.s3_gateway().up() as gateway, gateway.client() as s3:
            for bucket, word in ('scratch', b'saved '), ('other', b'later '):
                status, output = g.tool('restore', str(g.mirror.path), f's3://{bucket}', f'-to=s3://{bucket}-copy')
                is_restored = status == 0 and s3.get(f'{bucket}-copy', 'data').body == word * FACTS['Repeats']
                c.ok(f'the backup has the last whole state of {bucket}', is_restored, output)


def an_outdated_file_of_the_backup_is_reported(c):
    with new_site() as g:
        def restore():
            target = pathlib.Path(temp_dir())
            return run([o.dfs, 'restore', g.mirror.path, f'-dir={target}/data', f'-mdir={target}/m'])[1]
        output = restore()
        c.ok('as it was left, it only warns about the offline bucket',
             's3://scratch, so it is restored as it was' in output and '-acceptLoss' not in output and OUTDATED not in output, output)
        shutil.copy(g.root / 'older.journals', g.mirror.path / 'dfs.journals')
        c.ok('with an older dfs.journals', OUTDATED in (output := restore()), output)


o = arguments(__doc__)
checks = Checks()
if not simulation.ACTIVE:
    checks.skip_all('the fixture has the times of the simulation')
time.sleep(FACTS['Written'] + OFF_S - time.time())
run_cases(checks, [the_cluster_opens, an_outdated_file_of_the_backup_is_reported])
checks.done()
