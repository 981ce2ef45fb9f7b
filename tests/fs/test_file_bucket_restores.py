#!/usr/bin/env python3
"""A file bucket is filled by seeded requests and by a mount, saved, changed, and restored in each way.  Then everything that S3 and a
mount can see is compared with what was saved.
It cannot be simulated, because only a kernel's mount shows all attributes and xattrs.
tier: gate"""
import contextlib
import json
import os
import pathlib
import random
import shutil
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.backup.parts import PartSource
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.fs import trees
from kit.fs.mounts import Mount, isolate
from kit.fs.servers import FsGateway
from kit.purge import purge_trash
from kit.s3.client import MIB, checksum_of, document, tagging
from kit.s3.file_buckets import FileBucketServer
from kit.s3.servers import S3Gateway
from kit.wait import eventually

o = arguments(__doc__)
checks = Checks()
isolate(checks)
rng = random.Random(seed_of('restores of file buckets'))
DIRECTORIES = '', 'a/', 'a/b/', 'c/', 'c/d/e/'
PUBLIC = {'x-amz-acl': 'public-read'}
NOT_OF_THE_OBJECT = 'date', 'x-amz-request-id', 'x-amz-id-2', 'connection', 'vary'
POLICY = {'Version': '2012-10-17',
          'Statement': [{'Effect': 'Allow', 'Principal': '*', 'Action': 's3:GetObject', 'Resource': 'arn:aws:s3:::site/open/*'}]}
CORS = document('CORSConfiguration', {'CORSRule': {'AllowedOrigin': 'https://www.example.com', 'AllowedMethod': 'GET'}})


# ---- changes ----

def any_key():
    return rng.choice(DIRECTORIES) + rng.choice(['index.html', 'x.css', 'y'])


def any_headers():
    choices = [PUBLIC, {'content-type': 'text/x-odd'}, {'x-amz-meta-color': 'red'}, {'x-amz-tagging': 'team=web'},
               {'x-amz-storage-class': 'STANDARD_IA'}]
    return {name: value for choice in choices if rng.random() < 0.5 for name, value in choice.items()}


def change_by_s3():
    key, body = any_key(), rng.randbytes(rng.choice([0, 100, 20000]))
    change = rng.choice(['put', 'put', 'put', 'directory', 'delete', 'acl', 'tags'])
    if change == 'put':
        s3.put('site', key, body, {**any_headers(), 'x-amz-checksum-sha256': checksum_of('sha256', body)}).must()
    elif change == 'directory':
        s3.put('site', rng.choice(DIRECTORIES[1:]), b'', any_headers()).must()
    elif change == 'delete':
        s3.delete('site', rng.choice([key, rng.choice(DIRECTORIES[1:])])).must()
    elif change == 'acl':
        s3.put('site', key, b'', {'x-amz-acl': rng.choice(['private', 'public-read'])}, acl='')
    else:
        s3.put('site', key, tagging({'n': str(rng.randrange(100))}), tagging='')


def change_by_mount():
    path, other = web() / any_key(), web() / any_key()
    changes = [lambda: path.write_bytes(rng.randbytes(9000)), lambda: path.chmod(0o640), lambda: os.link(path, other),
               lambda: path.rename(other), lambda: os.setxattr(path, 'user.note', b'x')]
    with contextlib.suppress(FileNotFoundError, FileExistsError):
        rng.choice(changes)()


def change(steps):
    for _ in range(steps):
        rng.choice([change_by_s3, change_by_s3, change_by_mount])()


def fill():
    """Beside the seeded changes, it has one object of each kind."""
    change(40)
    s3.put('site', 'implicit/deep/public', b'page', PUBLIC).must()
    s3.put('site', 'uploaded/', b'', {**PUBLIC, 'x-amz-meta-kind': 'folder', 'x-amz-tagging': 'a=b'}).must()
    s3.put('site', 'uploaded/file', b'x').must()
    s3.put_multipart('site', 'parts/two', [rng.randbytes(5 * MIB), b'end'], PUBLIC)
    s3.put_multipart('site', 'parts/empty', [b''], {'content-type': 'text/x-empty'})
    s3.put('site', 'links/first', b'linked', PUBLIC).must()
    (web() / 'mounted').mkdir()  # this also drops the kernel's cached attributes of the root
    (web() / 'mounted/page.html').write_text('written')
    s3.put('site', 'mounted/page.html', b'', PUBLIC, acl='').must()
    for name in 'private', 'public':
        os.link(web() / 'links/first', web() / 'links' / name)
    s3.put('site', 'links/public', b'', PUBLIC, acl='').must()


def delete_all():
    s3.delete_many('site', s3.keys('site')).must()


# ---- what can be seen ----

def web():
    return pathlib.Path(mount.path) / 'web'


def objects_of(client, bucket, prefix=''):
    """{key without the prefix: {field: value}}."""
    found = {}
    with client.with_key(None) as anybody:
        for key in client.keys(bucket, prefix):
            got = client.get(bucket, key, {'x-amz-checksum-mode': 'ENABLED'}).must()
            found[key[len(prefix):]] = {
                **{name: value for name, value in got.headers.items() if name not in NOT_OF_THE_OBJECT},
                'content': checksum_of('sha256', got.body), 'anonymous': anybody.get(bucket, key).status,
                'acl': client.get(bucket, key, acl='').must().body, 'tags': client.get(bucket, key, tagging='').must().body,
                'attributes': client.get(bucket, key, {'x-amz-object-attributes': 'ETag,Checksum,ObjectParts'}, attributes='').must().body,
                'first part': client.head(bucket, key, partNumber=1).headers.get('content-range')}
    return found


def files():
    """By a new mount, because a running one may lag behind S3 and a restore by a second."""
    with Mount(server, 'team') as new:
        return trees.describe(new / 'web')


def differences(got, want):
    return trees.differences(got, want, ()) + trees.differences(want, got, ())


def is_as_saved(c, what):
    c.equal(f'{what}: by S3', differences(objects_of(s3, 'site'), saved_objects), [])
    c.equal(f'{what}: on a mount', trees.differences(files(), saved_files), [])


def settings():
    return [s3.get('site', **{what: ''}).body for what in ('policy', 'cors', 'tagging')]


def delete_bucket():
    server.must('s3', 'bucket', 'site', '-fs=none')
    s3.delete('site').must()
    purge_trash(o.dfs, server.masters, 's3://site')


# ---- the ways ----

def a_whole_cluster(c):
    with backup.restored() as r, FsGateway(o.dfs, r.masters).up() as fs, S3Gateway(o.dfs, r.masters).up() as gateway:
        with gateway.client() as client, Mount(fs, 'team') as restored:
            c.equal('by S3', differences(objects_of(client, 'site'), saved_objects), [])
            c.equal('on the mount', trees.differences(restored / 'web', saved_files), [])


def everything_after_a_recursive_delete(c):
    change(15)
    delete_all()
    backup.must_restore('fs://team/web')
    c.equal('by S3', differences(objects_of(s3, 'site'), saved_objects), [])
    text = backup.must_restore('fs://team/web')
    c.ok('a second run finds nothing to do', text.startswith('restored 0 files'), text)
    s3.copy('site', 'mounted/page.html', 'site', 'mounted/page.html', {'x-amz-metadata-directive': 'REPLACE'}).must()
    saved_etag = saved_objects['mounted/page.html']['etag']
    c.equal('new metadata leaves the ETag', s3.head('site', 'mounted/page.html').headers['etag'], saved_etag)
    (web() / 'mounted/page.html').write_text('changed')
    c.ok('new content does not', s3.head('site', 'mounted/page.html').headers['etag'] != saved_etag)


def what_differs_with_overwrite(c):
    change(25)
    (web() / 'implicit/deep').chmod(0o700)
    for key in sorted(set(s3.keys('site')) - saved_objects.keys(), reverse=True):  # a restore deletes nothing
        if key != 'implicit/deep/':
            s3.delete('site', key).must()
    backup.must_restore('fs://team/web', '-overwrite')
    is_as_saved(c, 'after -overwrite')


def single_keys(c):
    for key in 'implicit/deep/public', 'uploaded/':
        s3.delete('site', key).must()
    for path in 'implicit/deep/public', 'uploaded':
        backup.must_restore('fs://team/web/' + path)
    c.equal('by S3', differences(objects_of(s3, 'site'), saved_objects), [])
    s3.put('site', 'implicit/deep/public', b'', {'x-amz-acl': 'private'}, acl='').must()
    status, text = backup.restore('fs://team/web/implicit')
    is_private = anybody.get('site', 'implicit/deep/public').status == 403
    c.ok('an object that was made private differs, and stays so', status == 1 and is_private, text)
    backup.must_restore('fs://team/web', '-overwrite')


def a_directory_that_differs(c):
    for what, change_it in {'key': lambda: s3.put('site', 'uploaded/', b'', {'content-type': 'text/x-other'}).must(),
                            'mode': lambda: (web() / 'uploaded').chmod(0o711)}.items():
        change_it()
        status, text = backup.restore('fs://team/web/uploaded', '-json')
        c.ok(f'another {what} is one difference', status == 1 and '"kept":1,' in text, text)
        backup.must_restore('fs://team/web/uploaded', '-overwrite')
        c.equal('which -overwrite ends', backup.restore('fs://team/web/uploaded')[0], 0)
    s3.delete('site', 'uploaded/').must()
    c.equal('a missing key is none', [backup.restore('fs://team/web/uploaded', *x)[0] for x in (['-dryRun'], [])], [0, 0])


def a_hard_link_gets_its_saved_acl(c):
    for name, acl, status in ('private', 'public-read', 403), ('public', 'private', 200):
        s3.put('site', 'links/' + name, b'', {'x-amz-acl': acl}, acl='').must()
        c.equal(f'{name}: another ACL is a difference', backup.restore('fs://team/web/links')[0], 1)
        (web() / 'links' / name).unlink()
        text = backup.must_restore('fs://team/web/links')
        c.equal(f'{name}: as saved', anybody.get('site', 'links/' + name).status, status)
        c.ok('the command says that it is no link', 'a file of its own' in text, text)
        backup.must_restore('fs://team/web/links', '-overwrite')
        eventually(lambda: (web() / 'links' / name).stat().st_nlink == 3)
        (web() / 'links' / name).unlink()
        backup.must_restore('fs://team/web/links')
        c.equal(f'{name}: with the same ACL', anybody.get('site', 'links/' + name).status, status)
        c.ok('it is a link', eventually(lambda: (web() / 'links' / name).stat().st_nlink == 3))


def a_file_without_info_is_the_same(c):
    """The mount writes it as a restore of release 0.7.0 does."""
    path, copy = web() / 'implicit/deep/public', web() / 'copy'
    shutil.copy2(path, copy)
    os.chown(copy, path.stat().st_uid, path.stat().st_gid)
    copy.rename(path)
    status, text = backup.restore('fs://team/web/implicit/deep/public')
    c.ok('it is left alone', status == 0 and anybody.get('site', 'implicit/deep/public').status == 403, text)
    backup.must_restore('fs://team/web', '-overwrite')
    c.equal('-overwrite completes it', anybody.get('site', 'implicit/deep/public').status, 200)


def another_place(c):
    private = {key: {**fields, 'anonymous': 403, 'acl': None} for key, fields in saved_objects.items()}
    backup.must_restore('fs://team/web', '-to=fs://other/web')
    server.must('s3', 'bucket', 'other', '-fs=other/web')
    backup.must_restore('fs://team/web', '-to=fs://team/web/new/copy')
    for bucket, prefix in ('other', ''), ('site', 'new/copy/'):
        copies = objects_of(s3, bucket, prefix)
        copies.pop('', None)
        c.equal(f'{bucket} has no public ACL', [key for key, fields in copies.items() if b'AllUsers' in fields['acl']], [])
        c.equal(f'{bucket} has all else', differences({key: {**fields, 'acl': None} for key, fields in copies.items()}, private), [])
    c.equal('on the mount', trees.differences(web() / 'new/copy', saved_files), [])
    c.ok('the new parent is no key', 'new/' not in s3.keys('site'))
    shutil.rmtree(web() / 'new')
    backup.must_restore('fs://team/web', '-overwrite')


def a_deleted_bucket(c):
    c.equal('an intact one is as it was saved', backup.restore('s3://site')[0], 0)
    server.must('s3', 'bucket', 'site', '-fs=none')
    server.must('s3', 'bucket', 'site', '-fs=team')
    backup.fails(c, 1, "in the backup those of 'team/web'", 's3://site')
    server.must('s3', 'bucket', 'site', '-fs=none')
    server.must('s3', 'bucket', 'site', '-fs=team/web')
    delete_bucket()
    c.ok('a dry run', 'would bind' in backup.must_restore('s3://site', '-dryRun') and s3.head('site').status == 404)
    backup.must_restore('s3://site')
    backup.must_restore('s3://site')
    c.ok('its settings', eventually(lambda: settings() == saved_settings))
    c.ok('its rights', eventually(lambda: [reader.get('site', 'uploaded/file').status, reader.put('site', 'x').status] == [200, 403]))
    is_as_saved(c, 'it serves its files again')


def a_bucket_of_somebody_else_is_not_bound(c):
    delete_bucket()
    with server.client(server.new_key('stranger', '-create')) as stranger:
        stranger.create_bucket('site')
        status, text = backup.restore('s3://site')
        c.ok('it stays empty', status == 1 and 'is not bound' in text and stranger.keys('site') == [], text)
        stranger.delete('site').must()


def a_deleted_bucket_whose_files_are_gone(c):
    server.must('fs', 'rm', 'team/web', '-force')
    server.must('fs', 'create', 'team/web')
    c.ok('the new subvolume', eventually(lambda: os.listdir(web()) == []))
    backup.must_restore('fs://team/web')
    status, text = backup.restore('s3://site')
    c.equal('it is not as it was saved', status, 1)
    c.equal("the stranger's bucket was the last of that name, so the policy is withheld", s3.get('site', policy='').status, 404)
    s3.put('site', '', text.partition('The saved policy is: ')[2].splitlines()[0].encode(), policy='').must()
    c.ok('its settings', eventually(lambda: settings() == saved_settings))
    c.equal('it does not serve other files of that name', s3.keys('site'), [])
    command = next(line for line in text.splitlines() if 'is not bound' in line).rpartition(': ')[2].split()
    server.must(*command[1:])
    eventually(lambda: s3.keys('site'))
    is_as_saved(c, 'after the printed command')
    c.equal('which the restore accepts', backup.restore('s3://site')[0], 0)
    c.equal('the checks', [server.command(service, 'check')[0] for service in ('s3', 'fs')], [0, 0])
    server.must('fs', 'rm', 'team/web', '-force')
    backup.fails(c, 1, 'the files that it serves are gone', 's3://site')


def a_clone_hides_a_conflict_copy(c):
    """The copy has another inode there, as it has after a restore."""
    server.must('fs', 'create', 'team/late')
    (path := mount / 'late/config').write_text('secret')
    path.rename(f'{path}.conflict-{path.stat().st_ino}')
    (mount / 'late/notes.conflict-1').write_text('chosen')
    server.must('fs', 'snapshot', 'team@late')
    server.must('fs', 'clone', 'team@late/late', 'team/later')
    server.must('s3', 'bucket', 'later', '-fs=team/later')
    c.equal('only the chosen name is a key', s3.keys('later'), ['notes.conflict-1'])
    next((mount / 'later').glob('config.*')).rename(mount / 'later/config')
    c.equal('until the copy is renamed', s3.keys('later'), ['config', 'notes.conflict-1'])


with FileBucketServer(o.dfs).up() as server, PartSource(o.dfs, server.masters, 'plain') as backup:
    server.must('fs', 'create', 'team')
    server.must('fs', 'create', 'team/web')
    server.must('s3', 'bucket', 'site', '-fs=team/web')
    s3, anybody, reader = server.client(), server.client(None), server.client(server.new_key('reader', site='read'))
    for what, body in ('policy', json.dumps(POLICY).encode()), ('cors', CORS), ('tagging', tagging({'cost': 'web'})):
        s3.put('site', '', body, **{what: ''}).must()
    with Mount(server, 'team') as mount:
        fill()
        saved_objects, saved_files, saved_settings = objects_of(s3, 'site'), files(), settings()
        backup.take()
        run_cases(checks, [a_whole_cluster, everything_after_a_recursive_delete, what_differs_with_overwrite, single_keys,
                           a_directory_that_differs, a_hard_link_gets_its_saved_acl, a_file_without_info_is_the_same, another_place,
                           a_deleted_bucket, a_bucket_of_somebody_else_is_not_bound, a_deleted_bucket_whose_files_are_gone,
                           a_clone_hides_a_conflict_copy])
checks.done()
