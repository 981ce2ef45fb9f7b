#!/usr/bin/env python3
"""The cluster directories, key file and backup that release 184e384 wrote (fixtures/released/make_cluster.py) open, whole.
scale: full
tier: quick"""
import json
import os
import pathlib
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.cluster import ReplicaCluster
from kit.dat import key_of, volume_of
from kit.fixed_cluster import FixedCluster, clock_of_fixture, copy_of_fixture
from kit.system import FIXTURES, run

o = arguments(__doc__)
checks = Checks()
FIXTURE = pathlib.Path(FIXTURES, 'released', '184e384')
FACTS = json.loads((FIXTURE / 'cluster.json').read_text())


def expected(files):
    return {fid: [text or 404] * len(FACTS['Replicas'][fid]) for fid, text in files.items()}


def the_cluster_opens(c):
    root = copy_of_fixture(FIXTURE)
    with FixedCluster(o.dfs, root, clock_of_fixture(FACTS['Written'])).start() as g:
        c.equal('it is the same cluster', g.healthy().leader().status()['TopologyId'], FACTS['Cluster'])
        c.equal('every replica is where it was', {fid: g.replicas(fid) for fid in FACTS['Files']}, FACTS['Replicas'])
        c.equal('every replica has every file, and the delete that n3 missed', {fid: g.read(fid) for fid in FACTS['Files']},
                expected(FACTS['Files']))
        c.equal('the replicated volumes have managed sets', [x for x in g.sets() if x['Loose'] and x['Replication'] != '000'], [])
        c.equal('the dropped collection stays away', [g.replicas(fid) for fid in FACTS['Dropped']], [[], []])
        c.equal('no file was found damaged', [n for n in g.nodes if 'damaged' in n.log_text()], [])

        old = [*FACTS['Files'], *FACTS['Dropped']]
        new = g.new_fid('replication=002&collection=new')
        c.ok('no file key or volume id is reused', all(part(new) > max(map(part, old)) for part in (key_of, volume_of)), new)
        g.change(new, 'new')

        for words in (list(FACTS['Previous']), ['-collection=dropped']):
            status, output = g.healthy().tool('undo', *words)
            c.ok(f'dfs undo {words[0]}', status == 0, output)
        want = expected(FACTS['Files'] | FACTS['Previous']) | {fid: [text] * 2 for fid, text in FACTS['Dropped'].items()} | {new: ['new'] * 3}
        g.healthy()
        c.equal('the retained versions are back', {fid: g.read(fid) for fid in want}, want)
        c.equal('the nodes stop', g.end(), {})
        g.start().healthy()
        c.equal('a second start finds the same', {fid: g.read(fid) for fid in want}, want)


def the_backup_is_restored(c):
    with ReplicaCluster(o.dfs, servers=1) as s:
        server, = s.volume_nodes
        status, output = run([o.dfs, 'restore', copy_of_fixture(FIXTURE) / 'backup', '-dir=' + server.data, '-mdir=' + s[0].mdir])
        c.ok('dfs restore', status == 0, output)
        s.up()
        want = {fid: text.encode() if text else 404 for fid, text in FACTS['Backup'].items()}
        s.wait('every file', lambda: {fid: server.read(fid) for fid in want} == want)
        c.ok('no file key is reused', key_of(s.put(b'new', '000')) > max(map(key_of, want)))


run_cases(checks, [the_cluster_opens, the_backup_is_restored], 4)
checks.done()
