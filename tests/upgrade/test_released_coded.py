#!/usr/bin/env python3
"""The coded cluster in fixtures/released/coded, which make_coded.py wrote with the first format of erasure coding, opens whole.
scale: full
sim: yes"""
import ctypes
import json
import os
import pathlib
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.erasure.files import is_coded, shard_files, shards_of
from kit.fixed_cluster import FixedCluster, clock_of_fixture, copy_of_fixture
from kit.network import CLONE_NEWNET, sh
from kit.released import wrong_files
from kit.system import FIXTURES

FIXTURE = pathlib.Path(FIXTURES, 'released', 'coded')
FACTS = json.loads((FIXTURE / 'cluster.json').read_text())


def stored_shards(g):
    return {path: path.read_bytes() for node in g.nodes for path in shard_files(node)}


def the_cluster_opens(c):
    files = FACTS['Files']
    with FixedCluster(o.dfs, copy_of_fixture(FIXTURE), clock_of_fixture(FACTS['Written'])) as g:
        shards = stored_shards(g)
        g.start().healthy()
        c.equal('the replicas are where they were', g.replicas(next(iter(files))), FACTS['Replicas'])
        c.equal('wrong files', wrong_files(g, files), [])
        c.equal('the policy', [x['Policy'] for x in g.ask_leader('/col/policy')['Policies'] if x['Collection'] == 'cold'],
                [{'Code': '2+1', 'Survive': 1, 'Domain': 'host', 'QuietSeconds': 5400}])
        c.equal('no file was found damaged', [n for n in g.nodes if 'damaged' in n.log_text()], [])

        holder = next(node for node in g.nodes if shards_of(node)[0].number == 0).kill()
        reader = next(url for url in FACTS['Replicas'] if url != holder.volume)
        c.equal('wrong files with the parity in place of a shard', wrong_files(g, files, reader), [])
        holder.start()
        g.healthy()
        c.ok('the shards are unchanged', stored_shards(g) == shards)

        for words in (list(FACTS['Previous']), ['-collection=dropped']):
            status, output = g.healthy().tool('undo', *words)
            c.ok(f'dfs undo {words[0]}', status == 0, output)
        files = files | FACTS['Previous'] | FACTS['Dropped']
        g.healthy()
        c.equal('wrong files after the undo', wrong_files(g, files), [])

        g.wait('the policy', lambda: g.tool('ec policy', '-collection=cold', '-code=none', '-apply')[0] == 0)
        g.wait('the decode', lambda: not any(is_coded(path) for node in g.nodes for path in pathlib.Path(node.data).glob('cold_*.dat')))
        c.equal('wrong files after a decode', wrong_files(g, files), [])


o = arguments(__doc__)
checks = Checks()
if ctypes.CDLL(None).unshare(CLONE_NEWNET) == 0:  # test_released_cluster.py has the same addresses, and may run at the same time
    sh('ip', 'link', 'set', 'lo', 'up')
run_cases(checks, [the_cluster_opens])
checks.done()
