#!/usr/bin/env python3
"""`dfs restore` brings objects, blobs and disks back into a running cluster, from both kinds of backup.
tier: slow
sim: yes"""
import base64
import contextlib
import gzip
import hashlib
import json
import os
import pathlib
import random
import re
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import dat, simulation
from kit.backup.mirror import time_text
from kit.backup.parts import MODES, PartSource
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.client import BINARY, ask, json_of
from kit.purge import purge_trash
from kit.s3.client import PART_MIN, checksum_of, document, tagging
from kit.s3.needles import BLOCK_SUMS, stored_needles
from kit.s3.servers import S3Cluster, S3Server
from kit.system import run, temp_dir

o = arguments(__doc__)
checks = Checks()
rng = random.Random(seed_of('parts'))
CUSTOMER_KEY = b'k' * 32
SSE_C = {'x-amz-server-side-encryption-customer-algorithm': 'AES256',
         'x-amz-server-side-encryption-customer-key': base64.b64encode(CUSTOMER_KEY).decode(),
         'x-amz-server-side-encryption-customer-key-md5': base64.b64encode(hashlib.md5(CUSTOMER_KEY).digest()).decode()}
SSE_S3 = {'x-amz-server-side-encryption': 'AES256'}
SETTINGS = ('versioning', 'tagging', 'encryption', 'policy', 'lifecycle')


@contextlib.contextmanager
def site(mode):
    key_file = pathlib.Path(temp_dir(), 'keys')
    key_file.write_text('ab' * 32 + '\n')
    key_file.chmod(0o600)
    with S3Server(o.dfs, [f'-s3.keyFile={key_file}']).up() as server, server.client() as s3:
        s3.create_bucket('photos')
        yield server, s3, PartSource(o.dfs, server.masters, mode)


def describe(s3, bucket, key, version=None):
    keys = SSE_C if key == 'customer' else {}
    got = s3.get(bucket, key, {'x-amz-checksum-mode': 'ENABLED', **keys}, versionId=version).must()
    headers = {n.lower(): v for n, v in got.headers.items() if n.lower() not in ('date', 'x-amz-request-id', 'x-amz-id-2')}
    return hashlib.md5(got.body).hexdigest(), headers, s3.get(bucket, key, tagging='', versionId=version).body


def objects_of(s3, bucket):
    return {key: describe(s3, bucket, key) for key in s3.keys(bucket)}


def versions_of(s3, bucket):
    """{(key, version id): (whether it is the latest, its description or None)}."""
    listed = s3.get(bucket, versions='').must()
    found = {(x['Key'], x['VersionId']): (x['IsLatest'], None) for x in listed.rows('DeleteMarker')}
    for x in listed.rows('Version'):
        found[x['Key'], x['VersionId']] = x['IsLatest'], describe(s3, bucket, x['Key'], x['VersionId'])
    return found


def remove_versions(s3, bucket):
    for key, version in versions_of(s3, bucket):
        s3.delete(bucket, key, versionId=version).must()


def check_rows(c, server):
    status, text = server.command('s3', 'check')
    c.ok('`dfs s3 check` finds nothing', status == 0, text)


def put_parts_with_checksums(s3, key, parts):
    upload = s3.create_upload('photos', key, {'x-amz-checksum-algorithm': 'SHA256', 'x-amz-meta-kind': 'parts'})
    listed = []
    for number, data in enumerate(parts, 1):
        checksum = checksum_of('sha256', data)
        response = s3.put_part('photos', key, upload, number, data, {'x-amz-checksum-sha256': checksum}).must()
        listed.append({'PartNumber': number, 'ETag': response.headers['etag'], 'ChecksumSHA256': checksum})
    s3.post('photos', key, document('CompleteMultipartUpload', {'Part': listed}), uploadId=upload).must()


def a_bucket_returns_as_it_was(c, mode):
    with site(mode) as (server, s3, backup):
        reader, former = server.new_key('reader', photos='read'), server.new_key('former', photos='read')
        s3.put('photos', 'a', b'before versioning').must()
        s3.set_versioning('photos')
        s3.put('photos', 'a', b'second', {'x-amz-meta-camera': 'x100', 'content-type': 'image/png', 'x-amz-tagging': 'k=v'}).must()
        s3.put('photos', 'a', b'third', {'x-amz-checksum-crc32': checksum_of('crc32', b'third')}).must()
        for key, data in (('empty', b''), ('gone', b'x'), ('chunks', rng.randbytes(PART_MIN)), ('ü <&', b'y'), ('k' * 1024, b'z')):
            s3.put('photos', key, data).must()
        s3.delete('photos', 'gone').must()
        s3.copy('photos', 'copy', 'photos', 'chunks').must()
        s3.put('photos', 'customer', rng.randbytes(70000), SSE_C).must()
        s3.put_multipart('photos', 'encrypted', [rng.randbytes(PART_MIN), b'end'], SSE_S3)
        put_parts_with_checksums(s3, 'parts', [rng.randbytes(PART_MIN), b'end'])
        s3.put('photos', body=tagging({'team': 'a'}), tagging='').must()
        rule = {'Rule': {'ApplyServerSideEncryptionByDefault': {'SSEAlgorithm': 'AES256'}}}
        s3.put('photos', body=document('ServerSideEncryptionConfiguration', rule), encryption='').must()
        statement = {'Effect': 'Allow', 'Principal': '*', 'Action': 's3:GetObject', 'Resource': 'arn:aws:s3:::photos/empty'}
        s3.put('photos', body=json.dumps({'Version': '2012-10-17', 'Statement': [statement]}).encode(), policy='').must()
        expiry = {'Rule': {'ID': 'logs', 'Status': 'Enabled', 'Filter': {'Prefix': 'logs/'}, 'Expiration': {'Days': 1}}}
        s3.put('photos', body=document('LifecycleConfiguration', expiry), lifecycle='').must()
        before, settings = versions_of(s3, 'photos'), [s3.get('photos', **{x: ''}).body for x in SETTINGS]
        files = backup.take().listing()
        remove_versions(s3, 'photos')
        s3.delete('photos').must()
        purge_trash(o.dfs, server.masters, 's3://photos')
        server.must('s3', 'key', 'remove', 'former')
        former = server.new_key('former')

        c.ok('the backup lists it', 's3://photos' in backup.names(), backup.names())
        c.equal('and its versions', len(backup.names('s3://photos')), len(before))
        c.ok('a dry run names the objects', 'would restore s3://photos/parts' in backup.must_restore('s3://photos', '-dryRun'))
        c.equal('and creates nothing', s3.get('').texts('Buckets/Bucket/Name'), [])
        backup.must_restore('s3://photos')
        c.equal('all versions have their ids, dates, headers and content', versions_of(s3, 'photos'), before)
        c.equal('the settings', [s3.get('photos', **{x: ''}).body for x in SETTINGS], settings)
        c.equal('a part', s3.get('photos', 'parts', partNumber=2).body, b'end')
        large = [x for path in server.dats().values() if path.name.startswith('s3_') for x in dat.last_records(path).values()
                 if len(x.data) > 1 << 20]
        c.equal('the large chunks have block checksums', {BLOCK_SUMS in x.body[-1024:] for x in large}, {True})
        c.equal('a key has its right again', server.client(reader).get('photos', 'a').body, b'third')
        c.equal('a new key with an old name has none', server.client(former).get('photos', 'a').status, 403)
        backup.must_restore('s3://photos', '-overwrite')
        c.equal('a second run changes nothing', versions_of(s3, 'photos'), before)

        backup.must_restore('s3://photos', '-to=s3://second')
        c.equal('under a new name', versions_of(s3, 'second'), before)
        c.equal('it has no policy', s3.get('second', policy='').status, 404)
        c.equal('no lifecycle rules', s3.get('second', lifecycle='').status, 404)
        c.equal('and no rights', server.client(reader).get('second', 'a').status, 403)
        newer = s3.put('second', 'a', b'new').must().version
        c.equal('a later write is the newest version', s3.get('second', versions='', prefix='a').text('Version/VersionId'), newer)
        s3.create_bucket('flat')
        c.ok('versions that are left out are counted', 'left out 4 older' in backup.must_restore('s3://photos', '-to=s3://flat'))
        check_rows(c, server)
        c.equal('the backup is untouched', backup.listing(), files)


def nothing_is_overwritten_unless_asked(c, mode):
    with site(mode) as (server, s3, backup):
        for key in ('d/changed', 'd/deleted', 'd/same', 'd/same2', 'other'):
            s3.put('photos', key, key.encode()).must()
        backup.take()
        s3.put('photos', 'd/changed', b'newer').must()
        s3.delete_many('photos', ['d/deleted', 'other']).must()
        backup.fails(c, 1, '-overwrite', 's3://photos/d/changed')
        status, text = backup.restore('s3://photos/d/', '-prefix')
        c.ok('a prefix goes on after a conflict', status == 1 and 'restored 1 object' in text and '2 were already there' in text, text)
        c.equal('only the prefix returns', s3.keys('photos'), ['d/changed', 'd/deleted', 'd/same', 'd/same2'])
        c.equal('the newer object stays', s3.get('photos', 'd/changed').body, b'newer')
        backup.must_restore('s3://photos/d/same', '-to=s3://photos/old/one')
        backup.must_restore('s3://photos/d/s', '-prefix', '-to=s3://photos/old/s')
        c.equal('new names', s3.keys('photos', 'old/'), ['old/one', 'old/same', 'old/same2'])
        backup.must_restore('s3://photos/d/changed', '-overwrite')
        c.equal('it is overwritten on request', s3.get('photos', 'd/changed').body, b'd/changed')
        server.must('undo', 's3://photos/d/changed')
        c.equal('which can be undone', s3.get('photos', 'd/changed').body, b'newer')

        for fid in stored_needles(server, 's3'):
            ask(server.volume, '/' + fid, 'DELETE')
        c.equal('an object has lost its content', s3.get('photos', 'd/same').status, 500)
        c.ok('the summary names the remedy', 'only -overwrite' in backup.must_restore('s3://photos/d/same'))
        backup.must_restore('s3://photos/d/same', '-overwrite')
        c.equal('-overwrite repairs it', s3.get('photos', 'd/same').body, b'd/same')


def a_lost_volume_is_awaited_only_once(c, mode):
    with site(mode) as (server, s3, backup):
        contents = {str(i): rng.randbytes(100) for i in range(100)}
        for key, data in contents.items():
            s3.put('photos', key, data).must()
        backup.take()
        server.end()
        for path in pathlib.Path(server.data).glob('s3_*'):
            path.unlink()
        s3 = server.up().client()
        began = time.monotonic()
        c.ok('all objects are copied', 'restored 100 objects' in backup.must_restore('s3://photos', '-overwrite'))
        elapsed_s = time.monotonic() - began
        if simulation.ACTIVE:
            c.ok('within a minute', elapsed_s < 60, elapsed_s)
        c.equal('their content', {key: s3.get('photos', key).body for key in contents}, contents)


def versions_join_those_that_exist(c, mode):
    with site(mode) as (server, s3, backup):
        s3.set_versioning('photos')
        ids = [s3.put('photos', 'a', data).must().version for data in (b'1', b'2', b'3')]
        s3.put('photos', 'gone', b'old').must()
        marker = s3.delete('photos', 'gone').must().version
        before = versions_of(s3, 'photos')
        backup.take()
        time.sleep(2)
        since = time_text(time.time())
        remove_versions(s3, 'photos')
        backup.must_restore('s3://photos')
        server.command('undo', 's3://photos', f'-since={since}')
        c.equal('an undo does not add the restored versions again', versions_of(s3, 'photos'), before)
        s3.delete('photos', 'a', versionId=ids[0]).must()
        s3.delete('photos', 'a').must()
        s3.delete('photos', 'gone', versionId=marker).must()
        backup.must_restore('s3://photos')
        c.equal('a delete marker is no obstacle', s3.get('photos', 'a').body, b'3')
        c.equal('an old version returns', s3.get('photos', 'a', versionId=ids[0]).body, b'1')
        c.equal('a restore deletes nothing', s3.get('photos', 'gone').body, b'old')
        check_rows(c, server)


def a_replaced_null_version_is_reported(c, mode):
    with site(mode) as (_, s3, backup):
        s3.put('photos', 'a', b'first').must()
        s3.set_versioning('photos')
        s3.put('photos', 'a', b'second').must()
        c.ok('nothing is missing yet', 'left out' not in backup.take().must_restore('s3://photos'))
        s3.set_versioning('photos', 'Suspended')
        s3.put('photos', 'a', b'second').must()
        c.ok('it is left out', 'left out 1 older' in backup.must_restore('s3://photos'))
        backup.must_restore('s3://photos', '-to=s3://second')
        c.equal('a new bucket gets it', s3.get('second', 'a', versionId='null').body, b'first')


def locks_return_where_a_bucket_has_them(c, mode):
    with site(mode) as (_, s3, backup):
        s3.create_bucket('locked', {'x-amz-bucket-object-lock-enabled': 'true'})
        headers = {'x-amz-object-lock-legal-hold': 'ON', 'x-amz-checksum-crc32': checksum_of('crc32', b'held')}
        version = s3.put('locked', 'a', b'held', headers).must().version
        backup.take()
        backup.must_restore('s3://locked', '-to=s3://second')
        c.equal('a new bucket has the hold', s3.delete('second', 'a', versionId=version).status, 403)
        backup.must_restore('s3://locked', '-to=s3://photos')
        c.equal('a bucket without object lock takes the object', s3.get('photos', 'a').body, b'held')
        c.equal('without its hold', s3.delete('photos', 'a').status, 204)


def only_a_part_needs_the_security_settings(c):
    with site('plain') as (_, _, backup):
        restore, directory = [o.dfs, 'restore', str(backup.take().path)], temp_dir()
        pathlib.Path(directory, 'security.toml').write_text(f'[cluster]\nkey_file = "{directory}/lost.key"\n')
        c.equal('a list', run([*restore, '-list'], cwd=directory)[0], 0)
        c.equal('a new cluster', run([*restore, '-dir=' + temp_dir()], cwd=directory)[0], 0)
        status, text = run(backup.restore_line('s3://photos'), cwd=directory)
        c.ok('a bucket', status == 2 and 'lost.key' in text, text)


def an_earlier_point_is_chosen(c):
    with site('points') as (server, s3, backup):
        for data in (b'first', b'second', b'third'):
            s3.put('photos', 'a', data).must()
            purge_trash(o.dfs, server.masters, 's3://photos')
            backup.take()
        for point, data in zip(backup.points(), (b'first', b'second', b'third')):
            backup.must_restore('s3://photos/a', '-overwrite', f'-at={time_text(point)}')
            c.equal('the object of that point', s3.get('photos', 'a').body, data)


def a_killed_restore_is_finished(c, mode):
    with S3Cluster(o.dfs).up() as s, s[0].client() as s3:
        s3.create_bucket('photos')
        s3.set_versioning('photos')
        for i in range(30):
            s3.put('photos', str(i % 10), rng.randbytes(100)).must()
        s3.put_multipart('photos', 'parts', [rng.randbytes(PART_MIN), b'end'])
        current, before = objects_of(s3, 'photos'), versions_of(s3, 'photos')
        backup = PartSource(o.dfs, s.masters, mode).take()
        remove_versions(s3, 'photos')
        states, requests = set(), 0

        def pause():
            for _ in range(requests):
                s3.get('')
        while backup.restore_and_kill(pause, 's3://photos'):
            found = objects_of(s3, 'photos')
            c.equal('each visible object is whole and current', found, {key: current[key] for key in found})
            states.add(len(versions_of(s3, 'photos')))
            requests += 1 + requests // 4
        c.ok('it was killed in the middle', states - {0, len(before)}, states)
        c.equal('the last run has finished it', versions_of(s3, 'photos'), before)
        c.equal('no upload is left', s3.get('photos', uploads='').texts('Upload/Key'), [])
        check_rows(c, s[0])


def blob_of(server, fid):
    status, headers, body = ask(server.volume, '/' + fid)
    varying = ('date', 'expires', 'x-amz-request-id')  # only their presence is compared
    return status, {n: n in varying or v for n, v in headers.items()}, hashlib.md5(body).hexdigest()


def put_blob(server, data, headers, query=''):
    fid = json_of(ask(server.master, '/dir/assign?collection=docs' + query)[2])['fid']
    status = ask(server.volume, f'/{fid}?ts=1700000000{query}', 'PUT', data, headers)[0]
    assert status == 201, status
    return fid


def put_file(server, path):
    return re.search(r'\d+,[0-9a-f]{10,}', server.must('put', '-collection=docs', '-maxMB=1', str(path)))[0]


def blobs_return_by_id(c, mode):
    with site(mode) as (server, _, backup):
        path = pathlib.Path(temp_dir(), 'a "report".txt')
        path.write_bytes(rng.randbytes(2500000))
        chunked = put_file(server, path)
        path.write_bytes(b'text ' * 1000)
        named = put_file(server, path)
        plain, deleted = put_blob(server, b'first', BINARY), put_blob(server, b'deleted', BINARY)
        fids = [plain, chunked, named, put_blob(server, b'', BINARY), put_blob(server, b'short', BINARY, '&ttl=3d'),
                put_blob(server, gzip.compress(b'a' * 500), {'Content-Encoding': 'gzip', 'Content-Type': 'text/css', 'Seaweed-Tag': 'x'})]
        backup.take()
        ask(server.volume, '/' + plain, 'PUT', b'second', BINARY)
        server.must('rm', deleted)
        before = [blob_of(server, x) for x in fids]
        backup.take()
        listed = backup.names(named.split(',')[0])
        c.ok('a volume is listed', f'{named}  {path.name}' in listed and deleted not in listed, listed)
        server.must('rm', *fids)
        server.must('purge', *fids)
        time.sleep(2)
        backup.must_restore(*fids)
        for fid, expected in zip(fids, before):
            c.equal('content and headers', blob_of(server, fid), expected)
        c.equal('a second run finds them', backup.must_restore(*fids).count('already there'), len(fids))
        backup.fails(c, 1, 'does not have', deleted)
        ask(server.volume, '/' + plain, 'PUT', b'third!', BINARY)
        backup.fails(c, 1, '-overwrite', plain)
        backup.must_restore(plain, '-overwrite')
        c.equal('it is overwritten on request', blob_of(server, plain), before[0])
        ask(server.master, '/col/delete?collection=docs', 'POST')
        backup.fails(c, 1, '-to new', plain)
        new = re.findall(r'is now (\S+)', backup.must_restore(*fids, '-to=new'))
        c.equal('under new ids', [blob_of(server, x)[2] for x in new], [x[2] for x in before])


def a_disk_has_the_same_syntax(c, mode):
    def content_of(name):
        path = pathlib.Path(temp_dir(), 'exported')
        server.must('nbd', 'export', name, str(path))
        return path.read_bytes()

    with site(mode) as (server, _, backup):
        image = pathlib.Path(temp_dir(), 'image')
        for name in ('other', 'vm'):
            image.write_bytes(rng.randbytes(1 << 18))
            server.must('nbd', 'import', str(image), name)
        server.must('nbd', 'snapshot', 'vm@monday')
        backup.take()
        c.equal('it is listed', backup.names('nbd://vm'), ['nbd://vm', 'nbd://vm@monday'])
        backup.fails(c, 1, 'already exists', 'nbd://vm')
        backup.fails(c, 1, 'has snapshots', 'nbd://vm', '-overwrite')
        backup.must_restore('nbd://vm@monday', '-to=nbd://new')
        backup.must_restore('nbd://vm', '-to=nbd://other', '-overwrite')
        server.must('nbd', 'restore', str(backup.path), 'vm', 'older')
        for name in ('new', 'other', 'older'):
            c.ok(f'the disk {name}', content_of(name) == image.read_bytes())


def bad_input_gets_one_line(c, mode):
    with site(mode) as (server, s3, backup):
        for key in ('d/a', 'd/b', 'd/unusual-key'):
            s3.put('photos', key, f'content of {key[:3]}'.encode() * 100).must()
        files = backup.take().listing()
        for status, cause, *words in (
                (1, 'no such bucket', 's3://none'), (1, '-prefix', 's3://photos/d/', '-to=s3://unused'),
                (1, 'no key', 's3://photos/x', '-prefix'), (1, 'no such file system', 'fs://home'), (1, 'no such disk', 'nbd://vm'),
                (1, 'volume 999', '999,01637037d6'), (1, 'recovery point', 's3://photos', '-at=2020-01-01'),
                (1, '1,024', 's3://photos/d/u', '-prefix', '-to=s3://photos/' + 'k' * 1024),
                (2, '-at', 's3://photos', '-at=soon'), (2, 'file id', 'photos'), (2, 'bucket name', 's3://A_'), (2, "'..'", 'fs://a/../b'),
                (2, 'same kind', 's3://photos', '-to=fs://home'), (2, 'one address', 's3://photos', 's3://more', '-to=s3://new'),
                (2, 'new cluster', 's3://photos', '-dir=' + temp_dir()), (2, 'new cluster', '-inPlace', '-dryRun'),
                (2, 'what to restore', '-overwrite'), (2, 'empty', 's3://photos', '-to=', '-overwrite'), (2, 'empty', 's3://photos', '-at=')):
            backup.fails(c, status, cause, *words)
        status, text = run([o.dfs, 'restore', temp_dir(), 's3://photos', f'-master={server.masters}'])
        c.ok('a directory that is no backup', status == 1 and text.count('\n') == 1, text)
        c.equal('no bucket was created', s3.get('').texts('Buckets/Bucket/Name'), ['photos'])
        server.must('s3', 'bucket', 'small', '-quota=1k')
        backup.fails(c, 1, 'quota', 's3://photos/d/', '-prefix', '-to=s3://small')
        backup.must_restore('s3://photos/d/a', '-to=s3://folders/restored/')
        c.equal('a target with a slash is a folder', s3.keys('folders'), ['restored/a'])
        c.equal('the backup is untouched', backup.listing(), files)

        backup.replace_bytes(b'content of d/a', b'CONTENT OF d/a')
        status, text = backup.restore('s3://photos', '-to=s3://new')
        c.ok('a corrupt object is named', status == 1 and re.search('s3://new/d/a: .*corrupt', text), text)
        c.equal('and the others are restored', s3.keys('new'), ['d/b', 'd/unusual-key'])
        backup.replace_bytes(b'unusual-key', b'UNUSUAL-KEY')
        backup.fails(c, 1, 'corrupt', 's3://photos/d/b')
        backup.replace_bytes(b'UNUSUAL-KEY', b'unusual-key')
        server.abort()
        c.equal('a list needs no cluster', len(backup.names('s3://photos')), 3)
        backup.fails(c, 1, 'master', 's3://photos', '-timeout=2s')
        for path in backup.path.glob('*.idx'):
            path.write_bytes(b'')
        backup.fails(c, 1, 'corrupt', '-list', 's3://photos')


CASES = (a_bucket_returns_as_it_was, nothing_is_overwritten_unless_asked, versions_join_those_that_exist, a_killed_restore_is_finished,
         locks_return_where_a_bucket_has_them, blobs_return_by_id, a_disk_has_the_same_syntax, bad_input_gets_one_line,
         a_replaced_null_version_is_reported, a_lost_volume_is_awaited_only_once)
run_cases(checks, [an_earlier_point_is_chosen, only_a_part_needs_the_security_settings,
                   *((case, mode) for case in CASES for mode in MODES)])
checks.done()
