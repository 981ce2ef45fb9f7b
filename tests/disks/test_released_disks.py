"""The virtual disks and their backup in fixtures/released/disks, which make_disks.py wrote with the first format, open whole.
tier: quick
sim: yes"""
import json
import os
import pathlib
import shutil
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from kit.checks import Checks, arguments, run_cases
from kit.cluster import ReplicaCluster
from kit.vdisk.history import journal_command, stamps_of, wait_readable
from kit.nbd import Gateway
from kit.system import FIXTURES, run, temp_dir

o = arguments(__doc__)
FIXTURE = pathlib.Path(FIXTURES, 'released', 'disks')
FACTS = json.loads((FIXTURE / 'disks.json').read_text())


def compare(c, s, exports):
    with Gateway(o.dfs, s.masters).start() as gateway:
        for export, stamps in exports.items():
            with gateway.attach(export) as disk:
                c.equal(f'{export} has its blocks', stamps_of(disk), stamps)
        status, text = journal_command(o.dfs, s.masters, 'check')
        c.ok('the check finds every needle', status == 0, text)


def the_cluster_opens(c):
    with ReplicaCluster(o.dfs, servers=1) as s:
        for name, directory in (('m', s[0].mdir), ('v', s.volume_nodes[0].data)):
            shutil.copytree(FIXTURE / name, directory, dirs_exist_ok=True)
        compare(c, s.up(), FACTS['Cluster'])


def the_backup_is_restored(c):
    with ReplicaCluster(o.dfs, servers=1) as s:
        backup = shutil.copytree(FIXTURE / 'backup', os.path.join(temp_dir(), 'backup'))
        status, text = run([o.dfs, 'restore', f'-dir={s.volume_nodes[0].data}', f'-mdir={s[0].mdir}', backup])
        c.ok('the restore succeeds', status == 0, text)
        wait_readable(s.up())
        status, text = journal_command(o.dfs, s.masters, 'rebuild', '-now')
        c.ok('the rebuild succeeds', status == 0, text)
        compare(c, s, FACTS['Backup'])


checks = Checks()
run_cases(checks, [the_cluster_opens, the_backup_is_restored], 2)
checks.done()
