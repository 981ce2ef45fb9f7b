#!/usr/bin/env python3
"""The killed cluster and the mirror that release 0.8.0 wrote (fixtures/released/make_0_8_0.py) open whole, with their keys and plans.
sim: yes"""
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.backup.killed_site import KilledSite
from kit.checks import Checks, arguments, run_cases
from kit.plans import fs_plans, fs_snapshots, snapshots
from kit.s3.client import Key
from kit.vdisk.relay import Relay

# The statuses of a read and of a list in the bucket `imported`.
STATUSES = {'ann@example.com': [200, 200], 'reader': [200, 403], 'off': [403, 403], 'past': [403, 403], 'future': [200, 200]}


def compare(c, g):
    facts = fixture.facts
    with g.fs_gateway().up() as fs, g.s3_gateway().up() as gateway, g.named_nbd_gateway('b').start() as nbd, gateway.client() as s3:
        c.equal('the access keys', {name: [s3.with_key(Key(*key)).get('imported', x).status for x in ('private', '')]
                                    for name, key in facts['AccessKeys'].items()}, STATUSES)
        c.equal('the imported policy', [s3.with_key(None).get('imported', key).status for key in ('public/a', 'private')], [200, 403])
        c.equal('the plans', [fs_plans(fs, 'team')[''], g.disks.info('guest')['SnapshotPlan']], [facts['Plan']] * 2)
        c.equal('their first snapshots', {'guest': snapshots(g.disks, 'guest')[0].name, 'team': fs_snapshots(fs, 'team')[''][0].name},
                facts['First'])
        key_file = [f'-keyFile={g.root}/guest.key']
        with Relay(fixture.dfs, 'guest', [nbd], key_file).start() as relay, relay.connect() as guest:
            c.equal('the key opens its disk', guest.read(0, 4), bytes(4))
        c.ok('and no other', "only for 'guest'" in (text := Relay(fixture.dfs, 'vm', [nbd], key_file).rejection()), text)


def the_cluster_has_its_keys_and_plans(c):
    with fixture.copy().use_journal_dirs().use_two_disks().start() as g:
        compare(c, g)


def so_has_the_mirror(c):
    with fixture.copy() as g:
        g.start_from_point(fixture.facts['Points'][0])
        compare(c, g)


fixture = KilledSite(arguments(__doc__).dfs, '0.8.0')
checks = Checks()
fixture.advance_clock(checks)
run_cases(checks, [fixture.the_cluster_opens_and_the_mirror_continues, the_cluster_has_its_keys_and_plans, so_has_the_mirror])
checks.done()
