"""The S3 partitions and their backup in fixtures/released/s3, which make_s3.py wrote with the first format, open whole.
sim: yes"""
import json
import os
import pathlib
import shutil
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from kit.checks import Checks, arguments, run_cases
from kit.cluster import ReplicaCluster
from kit.released import compare_buckets
from kit.s3.servers import S3Gateway
from kit.system import FIXTURES, run, temp_dir
from kit.vdisk.history import journal_command, wait_readable

o = arguments(__doc__)
FIXTURE = pathlib.Path(FIXTURES, 'released', 's3')
FACTS = json.loads((FIXTURE / 's3.json').read_text())


def compare(c, s, state):
    key_file = shutil.copyfile(FIXTURE / 's3.key', os.path.join(temp_dir(), 's3.key'))
    os.chmod(key_file, 0o600)
    with S3Gateway(o.dfs, s.masters, [f'-keyFile={key_file}', '-undoDays=3650']).up() as gateway:
        compare_buckets(c, gateway, FACTS, state)


def the_cluster_opens(c):
    with ReplicaCluster(o.dfs, servers=1) as s:
        for name, directory in (('m', s[0].mdir), ('v', s.volume_nodes[0].data)):
            shutil.copytree(FIXTURE / name, directory, dirs_exist_ok=True)
        compare(c, s.up(), 'Cluster')


def the_backup_is_restored(c):
    with ReplicaCluster(o.dfs, servers=1) as s:
        backup = shutil.copytree(FIXTURE / 'backup', os.path.join(temp_dir(), 'backup'))
        status, text = run([o.dfs, 'restore', f'-dir={s.volume_nodes[0].data}', f'-mdir={s[0].mdir}', backup])
        c.ok('the restore succeeds', status == 0, text)
        wait_readable(s.up())
        status, text = journal_command(o.dfs, s.masters, 'rebuild', '-now')
        c.ok('the rebuild succeeds', status == 0, text)
        compare(c, s, 'Backup')


checks = Checks()
run_cases(checks, [the_cluster_opens, the_backup_is_restored], 3)
checks.done()
