#!/usr/bin/env python3
"""With -json, the commands that list, create or restore something print only JSON on standard output.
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


def offline(line, cwd=None):
    return subprocess.run([o.dfs, *line.split()], stdout=subprocess.PIPE, text=True, check=True, cwd=cwd).stdout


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
    for path, wanted in ('team', [('copy', True), ('web', True)]), ('team/web', [('file', False)]):
        c.equal(f'ls of {path}', [(x['name'], x['directory']) for x in lines(f'ls fs://{path}')], wanted)
    calls.unlink('web/file')
    c.equal('undo of a file', undone('fs://team -since=1h'), [('file', 'team', 'web/file', False)])


def objects_and_blobs(c):
    s3 = s[0].client()
    s3.put(BUCKET, KEY, b'content').must()
    s3.delete(BUCKET, KEY).must()
    c.equal('a dry run', undone(f's3://{BUCKET} -since=1h -dryRun'), [('object', BUCKET, KEY, True)])
    c.equal('an object', undone(f's3://{BUCKET} -since=1h'), [('object', BUCKET, KEY, False)])
    fid = s.put(b'content', '', 'collection=photos')
    c.equal('rm', document(f'rm {fid}')[0]['fid'], fid)
    c.equal('a blob', undone('-collection=photos -since=1h'), [('blob', None, fid, False)])


def recovery_points(c):
    backup = temp_dir()
    point, = lines(f'backup {backup} -keep=7d')
    c.equal('a run', (point['complete'], point['time']), (True, lines(f'backup {backup} -list')[0]['time']))
    c.equal('the list', [(x['complete'], x['volumes'] > 0) for x in lines(f'backup {backup} -list')], [(True, True)])
    pins = lines('journal unpin')
    c.ok('the pins', 'vm' in [x['journal'] for x in pins] and len({(x['kind'], x['backup']) for x in pins}) == 1, pins)
    c.equal('dropping them prints only remarks', lines(f'journal unpin {pins[0]["backup"]}'), [])
    c.equal('then there are none', lines('journal unpin'), [])
    c.equal('a promotion', json.loads(offline(f'restore {backup} -inPlace -json')),
            {'time': point['time'], 'volumes': point['volumes']})


def content_of_a_backup(c):
    def listed(address=''):
        return {x['address']: x for x in lines(f'restore {backup} -list {address}')}

    backup, path = temp_dir(), pathlib.Path(temp_dir(), 'photo.jpg')
    path.write_bytes(b'content')
    fid = document(f'put -collection=album {path}')[0]['fid']
    volume = fid.split(',')[0]
    saved = document(f'backup {backup}')
    c.ok('the run', saved['complete'] and saved['bytes'] > 0 and saved['fetchedBytes'] > 0, saved)
    kinds = {address: x['kind'] for address, x in listed().items()}
    wanted = {f's3://{BUCKET}': 'bucket', 'fs://team': 'fileSystem', 'nbd://vm': 'disk', 'nbd://vm@monday': 'snapshot'}
    c.equal('all kinds', {address: kinds.get(address) for address in wanted}, wanted)
    c.equal('a volume', listed()[volume]['collection'], 'album')
    c.equal('a blob', [(address, x['name'], x['size']) for address, x in listed(volume).items()], [(fid, 'photo.jpg', 7)])
    c.equal('an object', listed(f's3://{BUCKET}')[f's3://{BUCKET}/{KEY}']['size'], 7)
    c.equal('files', [(address, x['kind']) for address, x in listed('fs://team/web').items()],
            [('fs://team/web', 'directory'), ('fs://team/web/file', 'file')])
    c.equal('a whole restore', json.loads(offline(f'restore {backup} -dir={temp_dir()} -json')),
            {'time': saved['time'], 'volumes': saved['volumes']})
    moved, summary = lines(f'restore {backup} {fid} -to=new')
    c.equal('a new id', (moved['oldId'], offline(f'get {moved["newId"]} -o - -master={s.masters}')), (fid, 'content'))
    c.equal('its summary', [summary[x] for x in ('address', 'restored', 'bytes', 'failed')], [fid, 1, 7, 0])
    c.equal('a bucket', document(f'restore {backup} s3://{BUCKET} -to=s3://second')['failed'], 0)


def long_addresses(c):
    """Only a rename can make a path longer than PATH_MAX."""
    calls, backup, name = s.extras[0].connect(), temp_dir(), 'n' * 250
    calls.mkdir('web/inner')
    for _ in range(20):
        calls.mkdir('web/outer')
        calls.rename('web/inner', f'web/outer/{name}')
        calls.rename('web/outer', 'web/inner')
    s.must('backup', backup)
    deepest = 'fs://team/web/inner' + f'/{name}' * 20
    c.equal('as JSON', lines(f'restore {backup} -list fs://team/web/inner')[-1]['address'], deepest)
    c.ok('as text', s.must('restore', backup, '-list', 'fs://team/web/inner').endswith(f' {deepest}/\n'))


def options(c):
    shown = [json.loads(text) for text in offline('config check -json master -port=9444 -conf=/dev/null').splitlines()]
    c.equal('a value', [x for x in shown if x['option'] == 'port'],
            [{'option': 'port', 'value': '9444', 'needs': 'restart', 'from': 'command line'}])
    c.ok('-json=false', offline('config check -conf=/dev/null master -json=false').startswith('OPTION'))


def secrets(c):
    directory = temp_dir()
    for verb, count in ('new', 1), ('add', 2), ('drop', 1):
        c.equal(f'key {verb}', json.loads(offline(f'key -json {verb}', directory)), {'KeyFile': 'cluster.key', 'Keys': count})
    c.equal('cert', json.loads(offline('cert -json n1,127.0.0.1', directory))['Nodes'],
            [{'Hosts': 'n1,127.0.0.1', 'Directory': 'certs/n1'}])
    c.equal('secret status', document('secret status s3'), {'Service': 's3', 'Phase': 'single'})
    c.equal('secret add', document('secret add s3')['Phase'], 'switched')


def offline_volumes(c):
    def shown(words):
        return [json.loads(text) for text in offline(f'show -json -rows {words}').splitlines()]

    fid = s.put(b'content', '', 'collection=shown')
    s.must('rm', fid)
    s.end()
    volume, written, deleted = shown(f'-volumes={fid.split(",")[0]} {s[0].data}')
    c.equal('a volume', (volume['kind'], volume['collection'], volume['live']), ('volume', 'shown', 0))
    c.equal('its entries', [(x['fid'], x['deletes']) for x in (written, deleted)], [(fid, False), (fid, True)])
    blob = shown(f'{s[0].data} {fid}')[0]
    c.equal('a blob', (blob['state'], blob['size'], blob['intact']), ('deleted', 7, True))


checks = Checks()
with GatewayCluster(o.dfs) as s:
    s.begin()
    run_cases(checks, [disks, file_systems, objects_and_blobs, recovery_points, content_of_a_backup, long_addresses, options,
                       secrets, offline_volumes])
checks.done()
