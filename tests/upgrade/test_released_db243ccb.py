#!/usr/bin/env python3
"""The cluster and the mirror that release db243ccb wrote (fixtures/released/make_db243ccb.py) open, whole, and the mirror continues.
It cannot be simulated, because it mounts.
tier: gate"""
import ast
import os
import pathlib
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.backup.fixed_site import HOST, WEBHOOK_PORT, FixedSite, isolate_network, unpack
from kit.backup.mirror import time_text
from kit.checks import Checks, arguments, run_cases
from kit.fs import trees
from kit.fs.mounts import isolate
from kit.s3.client import Key
from kit.s3.events import Webhook, key_of
from kit.s3.sts import assume
from kit.system import FIXTURES

FIXTURE = pathlib.Path(FIXTURES, 'released', 'db243ccb')
FACTS = ast.literal_eval((FIXTURE / 'facts.txt').read_text())


def text_of(state):
    return f'state {state} '.encode() * 2000


def compare_s3(c, g, state, is_restored):
    webhook.accepted.clear()
    with g.s3_gateway().up() as s3:
        if is_restored:
            s3.must('s3', 'target', 'resume')
        c.equal('the queued events', [key_of(x) for x in webhook.wait('photos', state + 1)], [f'k{i}' for i in range(state + 1)])
        app = s3.client(Key(*FACTS['Key']))
        objects = {key: app.get('photos', key).body for key in app.keys('photos')}
        c.ok('the key reads the objects', objects == {f'k{i}': text_of(i) for i in range(state + 1)}, list(objects))
        c.equal('it has its policy', app.put('photos', 'new').status, 403)
        c.equal('the role trusts it', assume(app, 'writer').get('photos', 'k0').status, 200)
        s3.end()


def compare(c, g, state, is_restored):
    c.ok('the blob', set(g.read(FACTS['Blob'])) == {text_of(state).decode()})
    compare_s3(c, g, state, is_restored)
    with g.named_nbd_gateway('b').start() as nbd, g.fs_gateway().up() as fs:
        for export, content in ('vm', text_of(state)), ('vm@monday', b'snapshot'):
            with nbd.attach(export) as disk:
                c.ok(export, disk.read(0, len(content)) == content)
        for source, tree in ('home', FACTS['Trees'][state]), ('home@monday', FACTS['Snapshot']):
            with g.mount(source) as mount:
                c.equal(source, trees.differences(mount, tree, ignored=()), [])
        for tool in 'fs check', 'journal check':
            status, output = g.tool(tool)
            c.ok(tool, status == 0, output)
        c.equal('the gateways stop', [nbd.end(), fs.end()], [0, 0])


def compare_restored(c, root, state):
    with FixedSite(o.dfs, root) as g:
        g.start_from_point(FACTS['Points'][state])
        compare(c, g, state, is_restored=True)


def the_cluster_opens_and_the_mirror_continues(c):
    root = unpack(FIXTURE)
    with FixedSite(o.dfs, root).start() as g:
        g.settled().wait('the replicas', lambda: g.replica_status().get('Settled'))
        gateways = {name: g.named_nbd_gateway(name) for name in 'ab'}
        c.equal('the attachment and the fence', g.disks.attachment('vm', **gateways), ('b', '', ['a']))
        compare(c, g, 3, is_restored=False)
        g.add_point('-verify')
        for path in g.mirror.point_files()[1:-1]:
            path.unlink()
        g.add_point()
        size = next(g.mirror.path.glob('blobs_*.dat')).stat().st_size
        c.ok('the volume that the release has compacted is thinned', size < 3 * len(text_of(0)), size)
    compare_restored(c.named('the oldest point'), root, 0)


def a_point_of_the_unchanged_mirror_is_restored(c):
    compare_restored(c, unpack(FIXTURE), 1)


def parts_of_both_kinds_of_backup_are_restored(c):
    """The one without recovery points is that of fixtures/released/make_plain_backup.py."""
    with FixedSite(o.dfs, unpack(FIXTURE)).start() as g, g.fs_gateway().up(), g.s3_gateway().up() as gateway, gateway.client() as s3:
        for name, state, *backup in (('plain', 3, unpack(FIXTURE.with_name('plain_backup'))),
                                     ('points', 0, g.mirror.path, f'-at={time_text(FACTS["Points"][0])}')):
            gateway.must('restore', *backup, 's3://photos', f'-to=s3://{name}')
            c.ok(f'{name}: the objects', {key: s3.get(name, key).body for key in s3.keys(name)} ==
                 {f'k{i}': text_of(i) for i in range(state + 1)})
            gateway.must('restore', *backup, 'fs://home', f'-to=fs://{name}')
            gateway.must('fs', 'key', 'new', name, f'-keyFile={g.root}/{name}.key')
            with g.mount(name, name) as mount:
                c.equal(f'{name}: the files', trees.differences(mount, FACTS['Trees'][state]), [])


o = arguments(__doc__)
checks = Checks()
isolate(checks)
isolate_network()
webhook = Webhook(host=HOST, port=WEBHOOK_PORT)
run_cases(checks, [the_cluster_opens_and_the_mirror_continues, a_point_of_the_unchanged_mirror_is_restored,
                   parts_of_both_kinds_of_backup_are_restored])
checks.done()
