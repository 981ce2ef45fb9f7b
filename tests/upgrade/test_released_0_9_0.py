#!/usr/bin/env python3
"""The cluster that release 0.9.0 wrote (fixtures/released/make_0_9_0.py) opens whole, with its key, its machines and its token.
tier: slow
sim: yes"""
import json
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import simulation
from kit.backup.fixed_site import HOST, WEBHOOK_PORT, open_fixture
from kit.checks import Checks, arguments
from kit.fs import acls
from kit.fs.faults import DrivenMount
from kit.s3.client import Key
from kit.s3.events import Webhook, key_of
from kit.security.founding import FixedMachines
from kit.system import run

o = arguments(__doc__)
c = Checks()


def compare_machines():
    c.equal('all nodes have the key', {s.keys(n)['Key'] for n in s.nodes}, {facts['Key']})
    c.ok('the blob is there, and the cluster is closed', s.holds_blob(facts['Blob'], b'blob') and s.is_closed())
    c.equal("the administrator's file has missed a rotation and works, unlike that of the removed machine",
            [run([o.dfs, 'token', 'ls'], env={'DFS_KEY_PATH': str(root / name)})[0] for name in ('admin.key', 'removed.key')], [0, 2])
    s.add_server().options = ['-minFreeSpace=0', '-join=' + facts['Token']]
    c.equal('the token admits a machine', s.up().listed(s[0]), ['admin', *['master'] * 3, 'storage'])


def compare_objects(gateway):
    def readers():
        return {name for name, key in facts['AccessKeys'].items() if s3.with_key(Key(*key)).get('photos', 'a').body == b'an object'}

    with gateway.client() as s3:
        c.equal('the access keys', readers(), set(facts['AccessKeys']))
        for name in facts['AccessKeys']:
            gateway.must('s3', 'key', 'set', name, '-expires=2099-01-01T00:00:00Z')
        c.equal('after they have been stored again', readers(), set(facts['AccessKeys']))
    c.equal('the queued event', [key_of(x) for x in Webhook(host=HOST, port=WEBHOOK_PORT).wait('photos', 1)], ['a'])


def compare_files(gateway):
    c.equal("the killed mount's release", [x['Release'] for x in json.loads(gateway.must('clients', 'home', '-json'))['Clients']], ['0.9.0'])
    s.extras.append(mount := DrivenMount(gateway, 'home', {}))
    mount.up()
    files = mount.connect()
    with files.opened('shared', os.O_RDONLY):
        c.equal('the ACL', files.get_acl(False), acls.encode(facts['Acl']))
    c.equal('the file', files.read_file('shared'), b'it has an ACL')


if not simulation.ACTIVE:
    c.skip_all('the fixture has the times of the simulation')
root, facts = open_fixture('0.9.0')
with FixedMachines(o.dfs, root).up() as s:
    compare_machines()
    with s.s3_gateway().up() as s3_gateway, s.fs_gateway().up() as fs_gateway:
        compare_objects(s3_gateway)
        compare_files(fs_gateway)
        for subject in 'journal', 's3', 'fs':
            status, said = s.on(s[0], subject, 'check')
            c.ok(f'{subject} check', status == 0, said)
c.done()
