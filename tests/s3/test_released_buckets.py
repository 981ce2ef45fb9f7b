"""The S3 partitions and their backup in fixtures/released/s3, which make_s3.py wrote with the first format, open whole.
it waits"""
import json
import os
import pathlib
import shutil
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from kit.checks import Checks, arguments, run_cases
from kit.cluster import ReplicaCluster
from kit.s3.client import MIB, Key
from kit.s3.facts import facts_of
from kit.s3.needles import check
from kit.s3.servers import S3Gateway
from kit.system import FIXTURES, run, temp_dir
from kit.vdisk.history import journal_command, wait_readable

o = arguments(__doc__)
FIXTURE = pathlib.Path(FIXTURES, 'released', 's3')
FACTS = json.loads((FIXTURE / 's3.json').read_text())


def compare(c, s, responses):
    key_file = shutil.copyfile(FIXTURE / 's3.key', os.path.join(temp_dir(), 's3.key'))
    os.chmod(key_file, 0o600)
    with S3Gateway(o.dfs, s.masters, [f'-keyFile={key_file}', '-undoDays=3650']).up() as gateway:
        s3 = gateway.client()
        for response in responses:
            bucket, key, _, query = response['Request']
            now = facts_of(s3, *response['Request'])
            c.equal(f'GET /{bucket}/{key} {query} lacks nothing', [x for x in response['Facts'] if x not in now], [])
        reader = s3.with_key(Key(*FACTS['Reader']))
        c.equal('a key has its rights', [reader.get(x).status for x in ('plain', 'locked')], [200, 403])
        c.equal('the policy applies', [s3.with_key(None).get('plain', x).status for x in ('copy', 'multipart')], [200, 403])
        c.equal('the quota applies', s3.announce('locked', 'large', 2 * MIB)[0], 403)
        c.ok('the check finds nothing', (report := check(gateway))['Clean'], report)
        s3.complete('plain', 'open', FACTS['Upload'], {3: FACTS['Part']}).must()
        c.equal('the open upload can be completed', s3.get('plain', 'open').body, b'of an open upload')
        gateway.must('undo', 's3://plain/deleted')
        c.equal('the trash has a deleted object', s3.get('plain', 'deleted').body, b'in the trash')
        gateway.must('undo', 's3://gone', '-since=2020-01-01T00:00')
        c.equal('and a deleted bucket', s3.get('gone', 'k').body, b'of a deleted bucket')


def the_cluster_opens(c):
    with ReplicaCluster(o.dfs, servers=1) as s:
        for name, directory in (('m', s[0].mdir), ('v', s.volume_nodes[0].data)):
            shutil.copytree(FIXTURE / name, directory, dirs_exist_ok=True)
        compare(c, s.up(0), FACTS['Cluster'])


def the_backup_is_restored(c):
    with ReplicaCluster(o.dfs, servers=1) as s:
        backup = shutil.copytree(FIXTURE / 'backup', os.path.join(temp_dir(), 'backup'))
        status, text = run([o.dfs, 'restore', f'-dir={s.volume_nodes[0].data}', f'-mdir={s[0].mdir}', backup])
        c.ok('the restore succeeds', status == 0, text)
        wait_readable(s.up(0))
        status, text = journal_command(o.dfs, s.masters, 'rebuild', '-now')
        c.ok('the rebuild succeeds', status == 0, text)
        compare(c, s, FACTS['Backup'])


checks = Checks()
run_cases(checks, [the_cluster_opens, the_backup_is_restored], 2)
checks.done()
