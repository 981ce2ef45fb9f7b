#!/usr/bin/env python3
"""The first keys for disks, their files, and the first attachment of a client (fixtures/released/make_disk_keys.py) keep their meaning.
sim: yes"""
import ast
import json
import os
import pathlib
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import nbd, simulation
from kit.backup.fixed_site import FixedSite, unpack
from kit.checks import Checks, arguments, run_cases
from kit.system import FIXTURES
from kit.vdisk.relay import RECONNECTS, Relay, connect_as

FIXTURE = pathlib.Path(FIXTURES, 'released', 'disk_keys')
FACTS = ast.literal_eval((FIXTURE / 'facts.txt').read_text())
OFF_S = 3600


def new_site():
    with simulation.paused():
        return FixedSite(o.dfs, unpack(FIXTURE))


def check_keys(c, g, gateway):
    def relay(key, disk):
        return Relay(o.dfs, disk, [gateway], [f'-keyFile={g.root}/{key}.key'])
    c.equal('the keys are listed', json.loads(g.disks.must('key', 'ls', '-json'))['Keys'], FACTS['Keys'])
    for key, flag in ('web', 0), ('reader', nbd.EXPORT_READ_ONLY):
        with relay(key, 'web-1').start() as attached:
            with attached.connect() as client:
                c.equal(f'{key}.key opens its disk', (client.flags & nbd.EXPORT_READ_ONLY, client.read(0, 3)), (flag, b'web'))
            attached.detach('-force')
    c.ok('and no other', "only for 'web-*'" in (text := relay('web', 'held').rejection()), text)
    c.ok('the removed key opens none', 'was removed' in (text := relay('removed', 'web-1').rejection()), text)
    c.ok('the policy is there too', '2y' in (text := g.tool('collection ls')[1]), text)


def reconnect(gateway):
    try:
        return connect_as(gateway, 'held', FACTS['Client'], FACTS['Connection'] + 1, RECONNECTS)
    except nbd.Rejected:
        return None


def the_cluster_opens(c):
    with new_site() as g, g.start().named_nbd_gateway('a').start() as gateway:
        c.ok('the disk is still attached', 'attached to the host host1' in (text := gateway.rejection('held')), text)
        c.equal('and its client reconnects', g.wait('the reconnect', lambda: reconnect(gateway)).read(0, 4), b'held')
        check_keys(c, g, gateway)


def the_backup_is_restored(c):
    with new_site() as g:
        g.start_from_point(FACTS['Point'])
        with g.named_nbd_gateway('b').start() as gateway:
            check_keys(c, g, gateway)


o = arguments(__doc__)
checks = Checks()
if not simulation.ACTIVE:
    checks.skip_all('the fixture has the times of the simulation')
time.sleep(FACTS['Written'] + OFF_S - time.time())
run_cases(checks, [the_cluster_opens, the_backup_is_restored])
checks.done()
