#!/usr/bin/env python3
"""The cluster and the backup that release 0961982d wrote (fixtures/released/make_0961982d.py) open, whole: S3, virtual disks, coded volumes,
punched records and policies.
scale: full
sim: yes"""
import ctypes
import json
import os
import pathlib
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.fixed_cluster import FixedCluster
from kit.network import CLONE_NEWNET, sh
from kit.released import compare_buckets, wrong_files
from kit.system import FIXTURES, run, temp_dir
from kit.vdisk.history import stamps_of

FIXTURE = pathlib.Path(FIXTURES, 'released', '0961982d')
FACTS = json.loads((FIXTURE / 'cluster.json').read_text())
CODED = FACTS['Coded']
OPTIONS = ['-master.defaultReplication=002', '-volume.undoDays=3650']  # the fixture's trash must not have expired


def unpack(*members):
    root = pathlib.Path(temp_dir())
    sh('tar', '--no-same-owner', '-xJf', str(FIXTURE / 'cluster.tar.xz'), '-C', str(root), *members)
    os.chmod(root / 's3.key', 0o600)
    return root


def compare(c, g, root, state):
    policies = {x['Collection']: x['Policy'] for x in g.ask_leader('/col/policy')['Policies']}
    c.equal('the policies', {name: policies.get(name) for name in FACTS['Policies']}, FACTS['Policies'])
    c.equal('wrong files', wrong_files(g, CODED['Files'] | FACTS['Photos']), [])
    with g.nbd_gateway().start() as nbd, g.s3_gateway(f'-keyFile={root}/s3.key', '-undoDays=3650').up() as s3:
        for export, stamps in FACTS['Disks'][state].items():
            with nbd.attach(export) as disk:
                c.equal(f'{export} has its blocks', stamps_of(disk), stamps)
        compare_buckets(c, s3, FACTS['S3'], state)
        status, output = g.tool('journal check')
        c.ok('the check of the journals finds every needle', status == 0, output)
        c.equal('the gateways stop', [nbd.end(), s3.end()], [0, 0])
    c.equal('no file was found damaged', [n for n in g.nodes if 'damaged' in n.log_text()], [])


def the_cluster_opens(c):
    root = unpack()
    with FixedCluster(o.dfs, root, options=OPTIONS).start() as g:
        g.settled().wait('the replicas', lambda: g.replica_status().get('Settled'))  # the status warns that the gateways are down
        c.equal('it is the same cluster', g.leader().status()['TopologyId'], FACTS['Cluster'])
        compare(c, g, root, 'Cluster')
        for words in (list(CODED['Previous']), ['-collection=dropped']):
            status, output = g.tool('undo', *words)
            c.ok(f'dfs undo {words[0]}', status == 0, output)
        g.wait('the dropped collection', lambda: all(map(g.replicas, CODED['Dropped'])))
        c.equal('wrong files after the undo', wrong_files(g, CODED['Previous'] | CODED['Dropped']), [])
        status, output = g.tool('backup', '-verify', str(root / 'backup'))
        c.ok("the next backup continues in the release's directory", status == 0, output)


def the_backup_is_restored(c):
    root = unpack('./backup', './cluster.key', './s3.key')
    (root / 'n1').mkdir()
    with FixedCluster(o.dfs, root, options=OPTIONS) as g:
        status, output = run([o.dfs, 'restore', root / 'backup', '-dir=' + g[0].data, '-mdir=' + g[0].mdir])
        c.ok('dfs restore', status == 0, output)
        g.start().settled()
        g.wait('the repair to be requested', lambda: g.tool('cluster repair', '-now')[0] == 0)
        g.wait('the repair', lambda: g.replica_status().get('Settled'))
        compare(c, g, root, 'Backup')


o = arguments(__doc__)
checks = Checks()
if ctypes.CDLL(None).unshare(CLONE_NEWNET) == 0:  # the other fixed clusters have the same addresses, and may run at the same time
    sh('ip', 'link', 'set', 'lo', 'up')
run_cases(checks, [the_cluster_opens, the_backup_is_restored])
checks.done()
