#!/usr/bin/env python3
"""Blocks of ids and uploads without an id in a cluster that is mixed with release 184e384, whichever of the two leads.
scale: full
tier: full"""
import contextlib
import os
import pathlib
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.client import BINARY, Client, ask, json_of, metric, split_fid, volumes_of
from kit.cluster import MASTER_OPTIONS, SERVER_OPTIONS, Cluster
from kit.release import released_program
from kit.system import run, temp_dir

o = arguments(__doc__)
c = Checks()
fids = []


def lead_by(node):
    g.wait(f'{node} as the leader', lambda: g.leader() is node or g.command('transfer', node.master)[0] == 0)
    g.settled()


def burst(node):
    with contextlib.closing(Client(node.master)) as client:
        fids.extend(x['fid'] for _ in range(40) if 'fid' in (x := json_of(client('GET', '/dir/assign')[2])))
    return metric(node.master, 'dfs_master_block_assigns_total')


def submit():
    return g.wait('a definite response', lambda: (
        status := ask(new_server.volume, '/submit?collection=mixed', 'PUT', b'x', BINARY)[0]) not in (0, 503) and status)


def upload(c):
    directory = temp_dir()
    for i in range(40):
        pathlib.Path(directory, str(i)).write_text(str(i))
    status, text = run([o.dfs, 'upload', '-master=' + g.leader().master, '-dir=' + directory], cwd=temp_dir())
    c.equal('dfs upload stores every file', (status, text.count('"fid"')), (0, 40))


def the_release_leads(c):
    lead_by(old)
    c.ok('a follower gets blocks from it', g.wait('assigns from blocks', lambda: burst(new)))
    burst(old)
    c.equal('an upload without an id is rejected', submit(), 501)
    c.equal('and creates no volume', [x for v in g.servers() for x in volumes_of(v.volume).values() if x['Collection'] == 'mixed'], [])
    upload(c)


def the_release_follows(c):
    lead_by(new)
    for n in g.nodes:
        burst(n)
    g.wait('a volume', lambda: 'fid' in new.assign('collection=mixed&dataNode=' + new_server.volume))
    c.equal('an upload without an id is stored', submit(), 201)
    upload(c)


with Cluster(o.dfs, 3, options=[*MASTER_OPTIONS, '-electionTimeout=10s'], server_options=SERVER_OPTIONS) as g:
    old, new, old_server, new_server = g[0], g[1], g.add_server(), g.add_server()
    old.dfs = old_server.dfs = released_program('184e384')
    g.up()
    run_cases(c, [the_release_leads, the_release_follows])
    c.equal('no key was assigned twice', len({split_fid(fid)[1] for fid in fids}), len(fids))
    c.equal('all end', g.end(), {})
c.done()
