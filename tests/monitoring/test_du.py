#!/usr/bin/env python3
"""`dfs du` agrees with the status, with `du` on a mount, and with the sum of an S3 listing.  A key sees only its own files.
tier: slow"""
import collections
import json
import os
import subprocess
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.fs.mounts import Mount, isolate
from kit.nbd import Disks, Gateway
from kit.s3.client import MIB
from kit.s3.file_buckets import FileBucketServer
from kit.system import temp_dir
from kit.wait import eventually

o = arguments(__doc__)
ODD = 'a "b"\n\x1b[2Jé'


def command(*words, **options):
    return subprocess.run([o.dfs, 'du', '-master=' + server.masters, *map(str, words)], text=True, check=False, timeout=120,
                          **{'stdout': subprocess.PIPE, 'stderr': subprocess.PIPE, **options})


def du(*words):
    """The rows and the totals, by their names."""
    report = json.loads(command('-json', *words).stdout)
    return [{row.pop('Name', None): row for row in report[part]} for part in ('Rows', 'Totals')]


def total(*words):
    return du(*words)[1][None]


def system_du(path, *options):
    return int(subprocess.run(['du', '-s', *options, path], check=True, capture_output=True).stdout.split()[0])


def figures_of_du(path):
    return {'Bytes': system_du(path, '-B1'), 'Files': system_du(path, '--inodes'),
            'ApparentBytes': system_du(path, '-b') - sum(os.lstat(x[0]).st_size for x in os.walk(path)) * counts_directories()}


def counts_directories():
    """Whether this `du` gives directories an apparent size."""
    return system_du(temp_dir(), '-b') != 0


def files(c):
    """The sizes are multiples of the 512 bytes to which `du` rounds."""
    server.must('fs', 'create', 'team/tree')
    with Mount(server, 'team/tree') as m:
        for directory in ('wide/' + ODD, 'deep/' + '/'.join('d' * 40), 'links/below', 'empty', *(f'many/{n}' for n in range(40))):
            os.makedirs(m / directory)
        for n in range(1100):
            (m / f'wide/{n}').write_bytes(bytes(512 * (n % 100 == 0)))
        for name, size in (('wide/' + ODD + '/x', 1024), ('deep/' + 'd/' * 40 + 'x', 2048), ('links/a', MIB), (ODD, 4096), ('many/7/x', 512)):
            (m / name).write_bytes(b'x' * size)
        for name in ('links/b', 'links/below/c'):
            os.link(m / 'links/a', m / name)
        os.symlink('../wide', m / 'links/symbolic')
        with open(m / 'sparse', 'wb') as f:
            f.seek(1 << 30)
            f.write(b'x' * 8192)
        rows, _ = du('fs://team/tree')
        c.equal('each row is what du says', {name: {**row, 'Kind': 0} for name, row in rows.items()},
                {x.name: {**figures_of_du(x), 'Kind': 0} for x in m.path.iterdir()})
        c.equal('the largest come first', list(rows)[:2], ['links', 'sparse'])
        os.link(m / 'links/a', m / 'empty/d')
        c.equal('a file with names in several rows counts once', total('fs://team/tree')['Bytes'], system_du(m.path, '-B1'))
        c.equal('and counts if it has other names elsewhere', total('fs://team/tree/empty')['Bytes'], MIB)
    c.equal('a directory of several pages', len(du('fs://team/tree/wide')[0]), 1101)
    c.equal('one file', du('fs://team/tree/sparse')[0],
            {'sparse': {'Kind': 'file', 'Bytes': 8192, 'ApparentBytes': (1 << 30) + 8192, 'Files': 1}})
    c.equal('the scan agrees with the counters', total('fs://team/tree')['Bytes'], du('fs://')[0]['fs://team/tree']['LiveBytes'])
    text = command('fs://team/tree')
    c.equal('the text has one line for each row, and no progress', (len(text.stdout.splitlines()), '\x1b' in text.stdout, text.stderr),
            (9, False, ''))
    screen, terminal = os.openpty()
    command('fs://team/tree', stderr=terminal)
    shown = os.read(screen, 4096)
    c.ok('a terminal shows the progress, and loses it at the end', shown.startswith(b'\rscanned ') and shown.endswith(b'\r\x1b[K'), shown)


def many_rows(c):
    """The scan shortens its rows once before the end.  The largest have the first and the last name."""
    server.must('fs', 'create', 'team/flat')
    with Mount(server, 'team/flat') as m:
        for n in range(20100):
            os.close(os.open(m / f'{n:05}', os.O_CREAT | os.O_WRONLY))
        for name, size in ('00000', 512), ('20099', 1024):
            (m / name).write_bytes(b'x' * size)
    rows, totals = du('fs://team/flat')
    c.equal('the largest stay', (len(rows), list(rows)[:2]), (10001, ['20099', '00000']))
    c.equal('the others are one row', (rows[None]['Kind'], rows[None]['Files'], totals[None]['Files']), ('others', 10100, 20100))


def keys(c):
    own, squashing = (os.path.join(temp_dir(), 'key') for _ in range(2))
    for name in 'alice', 'bob':
        server.must('fs', 'create', 'team/' + name)
    with Mount(server, 'team') as m:
        os.mkdir(m / 'alice/closed', 0o700)
        os.mkdir(m / 'alice/listed', 0o744)
        for name, size in (('alice/open', 512), ('alice/closed/x', 1024), ('alice/listed/x', 2048), ('bob/x', 4096)):
            (m / name).write_bytes(b'x' * size)
    server.must('fs', 'key', 'new', 'team/alice', '-readOnly', '-keyFile=' + own)
    server.must('fs', 'key', 'new', 'team/alice', '-squash=all', '-keyFile=' + squashing)
    c.equal('a key sees its subvolume', total('-keyFile', own, 'fs://team/alice')['Bytes'], 3584)
    for address in ([], ['fs://'], ['fs://team'], ['fs://team/bob'], ['fs://team/alice/../bob'], ['s3://files']):
        result = command('-keyFile', own, *address)
        c.equal(f'and nothing at {address}', (result.returncode != 0, result.stdout), (True, ''))
    result = command('-json', '-keyFile', squashing, 'fs://team/alice')
    report = json.loads(result.stdout)
    c.equal('a key that squashes counts what its user can reach, and says so',
            (report['Totals'][0]['Bytes'], report['IsComplete'], result.returncode, 'permissions' in result.stderr), (512, False, 1, True))
    server.must('fs', 'rm', 'team/alice')
    result = command('-keyFile', own, 'fs://team/alice')
    c.equal('a key that is removed with its subvolume sees nothing', (result.returncode, result.stdout), (1, ''))


def objects(c):
    s3.create_bucket('history')
    s3.put('history', 'a/null', bytes(7)).must()
    s3.set_versioning('history')
    for size in range(1005):
        s3.put('history', 'a/often', bytes(size % 3)).must()
    for key, size in ('a/null', 11), ('a/', 0), ('a', 13), ('a-b', 17), ('a//b', 19), ('/x', 23), ('ab/c', 29), ('é &+/x', 31), ('gone/x', 37):
        s3.put('history', key, bytes(size)).must()
    s3.delete('history', 'gone/x').must()
    s3.put_multipart('history', 'large/parts', [bytes(5 * MIB), bytes(41)])
    s3.put_part('history', 'a/open', s3.create_upload('history', 'a/open'), 1, bytes(43)).must()
    versions, markers = [], {}
    while markers is not None:
        page = s3.get('history', versions='', **markers).must()
        versions += page.rows('Version')
        more = page.text('IsTruncated') == 'true'
        markers = {'key-marker': page.text('NextKeyMarker'), 'version-id-marker': page.text('NextVersionIdMarker')} if more else None
    for prefix in '', 'a', 'a/', 'large/', 'absent':
        listed = collections.Counter()
        for v in (v for v in versions if v['Key'].startswith(prefix)):
            name = prefix + ''.join(v['Key'][len(prefix):].partition('/')[:2])
            listed[name, 'Bytes' if v['IsLatest'] == 'true' else 'OldVersionBytes'] += int(v['Size'])
            listed[name, 'Objects'] += v['IsLatest'] == 'true'
        listed[prefix + '*', 'UploadBytes'] = 43 * 'a/open'.startswith(prefix)
        rows = du('s3://history/' + prefix)[0]
        c.equal(f'the rows below {prefix!r} are the sums of the listing',
                {(name, field): n for name, row in rows.items() for field, n in row.items() if field != 'Kind' and n}, dict(+listed))
    sums = total('s3://history')
    c.equal('the scan agrees with the counters', sums['Bytes'] + sums['OldVersionBytes'] + sums['UploadBytes'],
            du('s3://')[0]['s3://history']['LiveBytes'])
    for n in range(3):
        s3.put('files', f'd/{n}', bytes(100)).must()
    c.equal('a bucket that serves files', du('s3://files')[0]['d/']['Bytes'], 300)


def the_table(c):
    def of_status():
        r = server.get('/cluster/health')
        return {name: {field: r.get(part, {}).get(other) for field, other in fields.items()} for name, part, fields in (
            ('buckets', 'S3', {'LiveBytes': 'Bytes', 'TrashBytes': 'TrashBytes', 'SnapshotBytes': 'PinnedBytes'}),
            ('file-systems', 'FileSystems', {'LiveBytes': 'Bytes', 'TrashBytes': 'TrashBytes', 'SnapshotBytes': 'PinnedBytes'}),
            ('disks', 'VirtualDisks', {'LiveBytes': 'LiveBytes', 'SnapshotBytes': 'PinnedBytes'}))}

    def of_du():
        totals = du()[1]
        return {name: {field: n for field, n in totals[name].items() if field != 'Kind'} for name in ('buckets', 'file-systems', 'disks')}

    for n in range(270):
        s3.create_bucket(f'empty{n}')
    for bucket in 'deleted', 'restored':
        s3.put(s3.create_bucket(bucket), 'x', bytes(1000)).must()
        s3.delete(bucket, 'x').must()
    s3.delete('deleted').must()
    server.must('undo', 's3://restored/x')
    s3.put('files', 'removed', bytes(3000)).must()
    s3.delete('files', 'removed').must()
    server.write(server.assign('collection=photos')['fid'], bytes(50000))
    Disks(o.dfs, server.masters).create('vm')
    with Gateway(o.dfs, server.masters) as gateway, gateway.start().attach('vm') as disk:
        disk.write(0, b'x' * (8 * MIB))
        disk.flush()
        c.ok('the totals are those of the status', eventually(lambda: of_du() == of_status() and of_du()['disks']['LiveBytes'] == 8 * MIB),
             (of_du(), of_status()))
        server.wait('the blob', lambda: du()[0]['photos']['LiveBytes'] >= 50000)
        rows = du()[0]
    sizes = [sum(row.get(x, 0) for x in ('LiveBytes', 'TrashBytes', 'SnapshotBytes')) for row in rows.values()]
    c.equal('the largest come first', (next(iter(rows)), sizes), ('nbd://vm', sorted(sizes, reverse=True)))
    c.equal('all buckets are there', sum(name.startswith('s3://empty') for name in rows), 270)
    c.equal('a deleted bucket has its trash, and a restored object is none', [rows['s3://deleted'], rows['s3://restored']],
            [{'Kind': 'deleted-bucket', 'LiveBytes': 0, 'TrashBytes': 1000}, {'Kind': 'bucket', 'LiveBytes': 1000, 'TrashBytes': 0}])
    c.equal('files count for their subvolume, and not for its bucket',
            (rows['fs://team/files']['TrashBytes'], 'LiveBytes' in rows['s3://files']), (3000, False))
    c.equal("the data in the gateways' collections is not counted again", set(rows['s3']) - {'GarbageBytes'}, {'Kind', 'StoredBytes'})
    s3.delete('restored', 'x').must()
    c.equal('an object that is deleted again counts once', du('s3://')[0]['s3://restored']['TrashBytes'], 1000)
    c.equal('and the counters are right', server.command('s3', 'check')[0], 0)


def mistakes(c):
    for words, status in ((['s3://absent'], 1), (['fs://absent'], 1), (['fs://team/absent'], 1), (['fs://team@x'], 2), (['nbd://vm'], 2),
                          (['s3://A'], 2), ([temp_dir()], 2), (['s3://', 'fs://'], 2)):
        result = command(*words)
        c.equal(f'{words[0][:16]} is an error', (result.returncode, result.stdout, result.stderr.startswith('dfs du: ')), (status, '', True))


checks = Checks()
isolate(checks)
with FileBucketServer(o.dfs, ['-s3.partitions=2']).up() as server, server.client() as s3:
    server.must('fs', 'create', 'team')
    server.bind_new('files')
    run_cases(checks, [files, many_rows, keys, objects, the_table, mistakes])
checks.done()
