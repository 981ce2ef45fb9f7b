#!/usr/bin/env python3
"""With -json, the commands that create or restore something print only JSON on standard output.
sim: yes"""
import json
import os
import pathlib
import subprocess
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.backup.site import BUCKET, GatewayCluster
from kit.checks import Checks, arguments, run_cases
from kit.fs.faults import DrivenMount
from kit.system import temp_dir

o = arguments(__doc__)
KEY = 'a "quoted" key'


def output_of(line):
    argv = [o.dfs, *line.split(), '-json', '-master=' + s.masters]
    return subprocess.run(argv, stdout=subprocess.PIPE, text=True, check=True).stdout


def document(line):
    return json.loads(output_of(line))


def lines(line):
    return [json.loads(text) for text in output_of(line).splitlines()]


def undone(line):
    return [(x['kind'], x.get('in'), x['name'], x['dryRun']) for x in lines('undo ' + line)]


def disks(c):
    image = pathlib.Path(temp_dir(), 'image')
    image.write_bytes(b'x' * 8192)
    c.equal('create', document('nbd create vm 1m -iops=100')['Name'], 'vm')
    c.equal('snapshot', [x['Name'] for x in document('nbd snapshot vm@monday')['Snapshots']], ['monday'])
    clone = document('nbd clone vm@monday copy')
    c.equal('clone', (clone['Name'], clone['Parent']), ('copy', 'vm'))
    c.equal('import', document(f'nbd import {image} imported')['Name'], 'imported')
    c.ok('resize takes -size', 'has 2' in s.must('nbd', 'resize', 'imported', '-size=2m'))
    c.equal('but not two sizes', s.run('nbd', 'resize', 'imported', '3m', '-size=4m')[0], 2)
    s.must('nbd', 'rm', 'imported')
    c.equal('undo', undone('nbd://imported'), [('disk', None, 'imported', False)])


def file_systems(c):
    s.must('fs', 'create', 'team')
    s.must('fs', 'create', 'team/web', '-owner=0:0')
    s.extras.append(mount := DrivenMount(s, 'team', {}))
    mount.up()
    calls = mount.connect()
    with calls.opened('web/file', os.O_WRONLY | os.O_CREAT):
        pass
    c.equal('snapshot', document('fs snapshot team/web@monday'), {'FileSystem': 'team', 'Subvolume': 'web', 'Name': 'monday'})
    for attempt in 'clone', 'a repeated clone':
        c.equal(attempt, document('fs clone team/web@monday team/copy'), {'FileSystem': 'team', 'Subvolume': 'copy'})
    s.must('fs', 'rm', 'team/copy')
    c.equal('undo of a subvolume', undone('fs://team/copy'), [('subvolume', 'team', 'copy', False)])
    calls.unlink('web/file')
    c.equal('undo of a file', undone('fs://team -since=1h'), [('file', 'team', 'web/file', False)])


def objects_and_blobs(c):
    s3 = s[0].client()
    s3.put(BUCKET, KEY, b'content').must()
    s3.delete(BUCKET, KEY).must()
    c.equal('a dry run', undone(f's3://{BUCKET} -since=1h -dryRun'), [('object', BUCKET, KEY, True)])
    c.equal('an object', undone(f's3://{BUCKET} -since=1h'), [('object', BUCKET, KEY, False)])
    fid = s.put(b'content', '', 'collection=photos')
    s.must('rm', fid)
    c.equal('a blob', undone('-collection=photos -since=1h'), [('blob', None, fid, False)])


def recovery_points(c):
    backup = temp_dir()
    s.must('backup', backup, '-keep=7d')
    c.equal('the list', [(x['complete'], x['volumes'] > 0) for x in lines(f'backup {backup} -list')], [(True, True)])
    c.equal('a run takes no -json', s.run('backup', backup, '-json')[0], 2)


checks = Checks()
with GatewayCluster(o.dfs) as s:
    s.begin()
    run_cases(checks, [disks, file_systems, objects_and_blobs, recovery_points])
checks.done()
