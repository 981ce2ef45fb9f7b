#!/usr/bin/env python3
"""The cluster and the mirror that release 0.4.0 wrote (fixtures/released/make_0_4_0.py) open, whole, and the mirror continues.
It cannot be simulated, because it mounts.
tier: gate"""
import ast
import errno
import json
import os
import pathlib
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.backup.fixed_site import HOST, WEBHOOK_PORT, FixedSite, isolate_network, unpack
from kit.backup.mirror import time_text
from kit.checks import Checks, arguments, run_cases
from kit.fs import trees
from kit.fs.mounts import NOBODY, as_user, error_of, isolate
from kit.s3.events import Webhook, key_of
from kit.system import FIXTURES
from kit.wait import eventually

FIXTURE = pathlib.Path(FIXTURES, 'released', '0.4.0')
FACTS = ast.literal_eval((FIXTURE / 'facts.txt').read_text())
HELD_STATE, LAST_STATE = 1, 2
QUOTA_BYTES, SQUASHED_UID = 1 << 20, 500
REMOVED = 'home/gone'
LONGEST_UNDO = '-undoDays=3650'  # keeps the removed subvolume


def run_check(c, g, tool):
    status, output = g.tool(tool)
    c.ok(tool, status == 0, output)


def compare_s3(c, g, state):
    objects = {f'key{i}': f'object {i}'.encode() for i in range(state + 1)}
    webhook.accepted.clear()
    with g.s3_gateway().up() as s3:
        client = s3.client()
        c.equal('the objects', {key: client.get('photos', key).body for key in client.keys('photos')}, objects)
        if state <= HELD_STATE:
            c.ok('the object that was lost later', client.get('lost', 'k').body == b'lost' * 30000)
        targets = json.loads(s3.must('s3', 'target', 'list', '-json'))['Targets']
        c.equal('the target is held', [x.get('Held') for x in targets], [True])
        s3.must('s3', 'target', 'resume')
        c.equal('its events', [key_of(x) for x in webhook.wait('photos', len(objects))], list(objects))
        s3.end()


def compare_files(c, g, fs, state):
    for source, tree in ('home', FACTS['Trees'][state]), ('home@monday', FACTS['Snapshot']):
        with g.mount(source) as mount:
            c.equal(source, trees.differences(mount, tree, ignored=()), [])
    content, data = f'file {state}'.encode(), pathlib.Path(g[0].data)
    c.ok('the deferred write is drained', eventually(lambda: any(content in x.read_bytes() for x in data.glob('fs_*.dat'))))
    subvolumes = {x['Name']: x for x in json.loads(fs.must('ls', 'home', '-json'))['Subvolumes']}
    c.equal('the quotas and the usage', [subvolumes['web'][x] for x in ('QuotaBytes', 'QuotaFiles', 'Bytes', 'Files')],
            [QUOTA_BYTES, 20, 30000, 2])
    c.equal('a subvolume is removed', subvolumes['gone']['State'], 'removed')
    c.equal('that is undone', g.tool('undo', f'fs://{REMOVED}')[0], 0)
    with g.mount(REMOVED) as mount:
        c.equal('with its files', trees.differences(mount, FACTS['Removed']), [])


def compare_keys(c, g):
    with g.mount('home', 'web') as mount:
        c.equal('a key is confined', sorted(os.listdir(mount)), ['early', 'state'])
        c.equal('its quota applies', error_of((mount / 'large').write_bytes, bytes(QUOTA_BYTES)), errno.EDQUOT)
    for squash, uid in ('root', NOBODY), ('all', SQUASHED_UID):
        with g.mount('home', squash) as mount:
            errors = [error_of((mount / name).read_bytes) for name in ('granted', 'denied')]
            c.equal(f'-squash {squash}: the ACLs apply to root', errors, [0, errno.EACCES])
            with as_user():
                (mount / squash).mkdir()
            c.equal(f"-squash {squash}: the owner of a user's directory", (mount / squash).stat().st_uid, uid)


def compare(c, g, state):
    c.ok('the blob', set(g.read(FACTS['Blob'])) == {f'blob {state} ' * 2000})
    compare_s3(c, g, state)
    with g.named_nbd_gateway('b').start() as nbd, g.fs_gateway().start(LONGEST_UNDO).wait_serving() as fs:
        with nbd.attach('vm') as disk:
            c.equal('the disk', disk.read(0, 6), f'disk {state}'.encode())
        compare_files(c, g, fs, state)
        compare_keys(c, g)
        for service, phrase in ('s3', 'was dropped'), ('fs', 'is still accepted'):
            output = g.tool('secret status', service)[1]
            c.ok(f'the old secret of {service} {phrase}', phrase in output, output)
        run_check(c, g, 'fs check')
        c.equal('the gateways stop', [nbd.end(), fs.end()], [0, 0])


def the_cluster_opens_and_the_mirror_continues(c):
    root = unpack(FIXTURE)
    with FixedSite(o.dfs, root).use_journal_dirs().start() as g:
        g.settled().wait('the replicas', lambda: g.replica_status().get('Settled'))
        compare(c, g, LAST_STATE)
        g.add_point('-verify')  # this also releases the mirror's pin on the lost object
        run_check(c, g, 'journal check')
    with FixedSite(o.dfs, root) as g:
        g.start_from_point(FACTS['Points'][0])
        compare(c.named('the point before the compaction'), g, 0)
        run_check(c, g, 'journal check')


def the_held_point_is_restored(c):
    with FixedSite(o.dfs, unpack(FIXTURE)) as g:
        point, listing = FACTS['Points'][HELD_STATE], g.mirror.must('-list')
        c.ok('the list names it', f'{time_text(point)} is kept' in listing, listing)
        g.start_from_point(point)
        compare(c, g, HELD_STATE)
        run_check(c, g, 'journal check')


o = arguments(__doc__)
checks = Checks()
isolate(checks)
isolate_network()
webhook = Webhook(host=HOST, port=WEBHOOK_PORT)
run_cases(checks, [the_cluster_opens_and_the_mirror_continues, the_held_point_is_restored])
checks.done()
