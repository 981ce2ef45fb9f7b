#!/usr/bin/env python3
"""The killed cluster and the mirror that release 0.6.0 wrote (fixtures/released/make_0_6_0.py) open whole, with their limits, the state
of balancing, and the addresses that were learned.
sim: yes"""
import json
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.backup.fixed_site import KEEP
from kit.backup.killed_site import KilledSite
from kit.checks import Checks, arguments, run_cases
from kit.fs.faults import DrivenMount
from kit.wait import eventually

LIMIT = 100 << 20, 5000


def document(g, name, *words):
    return json.loads(g.wait(name, lambda: (result := g.tool(name, *words, '-json'))[0] == 0 and result[1]))


def compare_limits(c, g):
    key, = (x for x in document(g, 's3 key', 'list')['Keys'] if x['Name'] == 'job')
    limited = {'disk': document(g, 'nbd info', 'vm'), 'bucket': document(g, 's3 bucket', 'photos'), 'key': key,
               'subvolume': document(g, 'fs info', 'home/web')}
    c.equal('the limits', {kind: (x['RateBytes'], x['Iops']) for kind, x in limited.items()}, dict.fromkeys(limited, LIMIT))


def check_learned_addresses(c, g):
    """The only master that the NBD gateway is given is down, and so is the gateway in the mount's key file."""
    g[0].end()
    with g.named_nbd_gateway('a') as nbd:
        nbd.masters = g[0].full
        nbd.start()
        c.ok('the NBD gateway finds a master', eventually(lambda: not nbd.rejection('vm')))
    g.extras.append(mount := DrivenMount(g, 'home', {'MOUNT_KEY_FILE': f'{g.root}/fs.key', 'XDG_STATE_HOME': f'{g.root}/state'}))
    mount.up()
    c.equal('the mount finds a gateway', mount.connect().read_file('shared'), b'it has an ACL')


def the_settings_hold(c):
    with fixture.copy().use_journal_dirs().use_two_disks().start() as g:
        g.settled().wait('the replicas', lambda: g.replica_status().get('Settled'))
        state = document(g, 'balance')
        c.equal('balancing', (state['Automatic'], state['PinnedVolumes']), (False, 1))
        c.equal('the pinned blob', g.read(fixture.facts['Pinned']), ['it was moved'])
        c.equal('the emptied volume', g.ask_leader('/vol/emptied'), {'Volumes': [fixture.facts['Emptied']]})
        fs = g.fs_gateway()
        fs.peer_port = fixture.facts['SecondFsPort']
        with g.s3_gateway().up(), fs.up():
            compare_limits(c, g)
            c.equal('the clone', {x['Name'] for x in document(g, 'fs ls', 'other')['Subvolumes']}, {'source', 'clone'})
            status, output = g.mirror.command(KEEP, g.security)
            c.ok('a backup accepts dfs.checked', status == 0, output)
            check_learned_addresses(c, g)


def the_limits_are_restored(c):
    with fixture.copy() as g:
        g.start_from_point(fixture.facts['Points'][0])
        with g.s3_gateway().up(), g.fs_gateway().up():
            compare_limits(c, g)


fixture = KilledSite(arguments(__doc__).dfs, '0.6.0')
checks = Checks()
fixture.advance_clock(checks)
run_cases(checks, [fixture.the_cluster_opens_and_the_mirror_continues, the_settings_hold, the_limits_are_restored])
checks.done()
