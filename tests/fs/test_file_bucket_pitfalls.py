#!/usr/bin/env python3
"""What programs on a real mount, an NFS client, the aws cli, boto3 and DuckDB meet on a file bucket.  It cannot be simulated, because it
mounts.  s3/test_file_bucket_pitfalls.py has what needs no kernel."""
import concurrent.futures
import hashlib
import os
import pathlib
import random
import shutil
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.fs import acls
from kit.fs.csi import NodeDriver
from kit.fs.ganesha import Ganesha, isolate_exports
from kit.fs.mounts import MODES, Mount
from kit.s3 import programs
from kit.s3.client import MIB, UNSIGNED, document, etag_of, read_response
from kit.s3.file_buckets import FileBucketServer
from kit.system import run, temp_dir
from kit.wait import PATIENCE_S, eventually

o = arguments(__doc__)
checks = Checks()
AWS, DUCKDB = programs.boto3_directory(), programs.duckdb_directory()
isolate_exports(checks)
home = pathlib.Path(temp_dir())
GROUP = 4002
LEASE_S = 1  # of a directory whose names a mount caches
LARGE_PART_MIB = 1536
QUERY = '''
import importlib.resources, os, sys, duckdb
duckdb.install_extension(str(next(importlib.resources.files('duckdb_extension_httpfs').rglob('*.duckdb_extension'))))
duckdb.load_extension('httpfs')
duckdb.sql("create secret (type s3, key_id '{AWS_ACCESS_KEY_ID}', secret '{AWS_SECRET_ACCESS_KEY}', endpoint '{0}', url_style 'path', "
           "use_ssl false)".format(os.environ['AWS_ENDPOINT_URL'].removeprefix('http://'), **os.environ))
print(duckdb.sql(sys.argv[1]).fetchall())'''


def bound(name, *options):
    return Mount(server, 'team/' + server.bind_new(name, '-implicitDirs=false'), options)


def client(directory, *argv):
    """The output of a program that must succeed."""
    status, output = run([*programs.isolated(directory, home), *programs.admin_of(server), *argv], 3 * PATIENCE_S, home)
    if status != 0:
        raise RuntimeError(f'{argv} exited with {status}: {output[-3000:]}')
    return output


def aws(*words):
    return client(AWS, 'aws', *words)


def etag(bucket, key):
    return s3.head(bucket, key).must().headers['etag']


def a_data_set_goes_both_ways_and_is_undone(c):
    def total():
        return client(DUCKDB, 'python3', '-c', QUERY, "select count(*), sum(n) from 's3://sales/clean/**/*.parquet'").strip()

    days, rows = 3, 400000  # the aws cli uploads a day in parts
    (home / 'raw').mkdir()
    for day in range(days):
        (home / f'raw/{day}.csv').write_text('day,n,note\n' + ''.join(f'{day},{n},nothing to report\n' for n in range(rows)))
    expected = str([(days * rows // 2, days * sum(range(0, rows, 2)))])
    with bound('sales') as m:
        aws('s3', 'sync', 'raw', 's3://sales/raw')
        client(DUCKDB, 'python3', '-c', 'import duckdb, sys; duckdb.sql(sys.argv[1])',
               f"copy (from '{m.path}/raw/*.csv' where n % 2 = 0) to '{m.path}/new' (format parquet, partition_by day)")
        (m / 'new').rename(m / 'clean')
        c.equal('DuckDB queries by S3 what was written on the mount', total(), expected)
        before = s3.get('sales').rows('Contents')
        aws('s3', 'rm', '--recursive', 's3://sales')
        c.equal('the aws cli removes everything', s3.keys('sales'), [])
        server.must('undo', 'fs://team/sales', '-since=10m')
        c.equal('after the undo the query has the same result', total(), expected)
        files = [[x for x in listed if not x['Key'].endswith('/')] for listed in (s3.get('sales').rows('Contents'), before)]
        c.equal('each file has its ETag and date again', *files)
        c.equal('the mount has the uploads', run(['diff', '-r', home / 'raw', m / 'raw']), (0, ''))


def a_mounts_directory_outlives_its_last_file(c, mode):
    bucket = 'shell-' + mode
    with bound(bucket, *MODES[mode]) as m:
        client(AWS, 'bash', '-ec', f'mkdir -p {m.path}/a/d; cd {m.path}/a/d; echo 1 >f; aws s3 rm s3://{bucket}/a/d/f; echo 2 >g')
        c.equal('a shell in it goes on writing', s3.keys(bucket), ['a/', 'a/d/', 'a/d/g'])


def one_forced_removal_empties_an_unpacked_tree(c):
    (home / 'tree/a/b/empty').mkdir(parents=True)
    for name in ('top', 'a/f', 'a.b', *(f'a/b/{n}' for n in range(30))):
        (home / 'tree' / name).write_text(name)
    with bound('unpacked') as m:
        client(AWS, 'bash', '-ec', f'tar c tree | tar x -C {m.path}')
        aws('s3', 'rb', '--force', 's3://unpacked')
        c.equal('the bucket is gone', s3.head('unpacked').status, 404)
        c.ok('and so are the files', eventually(lambda: not os.listdir(m)))


def boto3_downloads_files_and_does_not_retry_a_conflict(c):
    files = {'empty': b'', 'small': b'small', 'large': random.randbytes(9 * MIB)}
    with bound('boto') as m:
        for name, content in files.items():
            (m / name).write_bytes(content)
    output = client(AWS, 'python3', '-c', '''
import boto3, botocore
s3 = boto3.client('s3')
for x in s3.list_objects_v2(Bucket='boto')['Contents']:
    s3.download_file('boto', x['Key'], x['Key'], {'ChecksumMode': 'ENABLED'})
try:
    s3.put_object(Bucket='boto', Key='small/x', Body=b'x')
except botocore.exceptions.ClientError as e:
    print(e.response['Error']['Code'], e.response['ResponseMetadata']['RetryAttempts'])''')
    c.equal('files that differ', [name for name, content in files.items() if (home / name).read_bytes() != content], [])
    c.equal('the error and the number of retries', output.split(), ['KeyConflict', '0'])


def a_stale_etag_never_matches(c):
    with bound('stale') as m:
        s3.put('stale', 'f', b'00').must()
        first, statuses = os.stat(m / 'f'), set()
        for n in range(1, 30):
            old = {'if-match': etag('stale', 'f')}
            with open(m / 'f', 'r+b') as f:
                f.write(b'%02d' % n)
            os.utime(m / 'f', ns=(first.st_atime_ns, first.st_mtime_ns))
            statuses |= {s3.get('stale', 'f', old).status, s3.put('stale', 'f', b'xx', old).status}
        c.equal('after writes with the same size and mtime', statuses, {412})


def a_mount_sees_no_half_of_a_put(c):
    def overwrite():
        with server.client() as writer:
            for n in range(1, 13):
                writer.put('whole', 'f', versions[n % 2]).must()

    versions, seen = [b'a' * 5 * MIB, b'b' * (9 * MIB + 1)], set()
    with bound('whole') as m, concurrent.futures.ThreadPoolExecutor(1) as pool:
        s3.put('whole', 'f', versions[0]).must()
        writer = pool.submit(overwrite)
        while not (seen and writer.done()):
            seen.add((m / 'f').read_bytes())
        writer.result()
    c.equal('the sizes of other contents', [len(x) for x in seen - {*versions}], [])


def an_uploads_etag_survives_changes_of_attributes(c):
    content = random.randbytes(100000)
    with bound('kept') as m:
        c.equal('it is the MD5', s3.put('kept', 'f', content).must().headers['etag'], etag_of(content))
        client(AWS, 'bash', '-ec', f'cd {m.path}; touch f; chmod 600 f; mkdir d; mv f d/g')
        c.equal('also after touch, chmod and mv', etag('kept', 'd/g'), etag_of(content))


def a_large_part_arrives_whole(c):
    def blocks():
        return (b'%08d' % n + noise for n in range(LARGE_PART_MIB))

    noise, digest = random.randbytes(MIB - 8), hashlib.md5()
    with bound('large') as m:
        upload = s3.create_upload('large', 'f')
        headers = {'content-length': LARGE_PART_MIB * MIB, 'x-amz-content-sha256': UNSIGNED}
        with s3.connect() as connection:
            connection.sendall(s3.prepare('PUT', 'large', 'f', b'', headers, {'uploadId': upload, 'partNumber': 1}).head())
            for block in blocks():
                digest.update(block)
                connection.sendall(block)
            read_response(connection).must()
        s3.complete('large', 'f', upload, [f'"{digest.hexdigest()}"']).must()
        with open(m / 'f', 'rb') as f:
            c.equal('wrong blocks, and further bytes', (sum(f.read(MIB) != block for block in blocks()), f.read()), (0, b''))
        c.equal('its end by S3', s3.get('large', 'f', {'range': 'bytes=-100'}).body, noise[-100:])


def uploads_inherit_the_group_and_the_default_acl(c):
    def rights(name):
        s = os.stat(m / name)
        return s.st_gid, oct(s.st_mode), acls.get_acl(m / name), acls.get_acl(m / name, acls.DEFAULT)

    with bound('shared') as m:
        (m / 'd').mkdir()
        os.chown(m / 'd', 1234, GROUP)
        os.chmod(m / 'd', 0o2770)
        acls.set_acl(m / 'd', 'u::7 u:4001:6 g::5 m::7 o::0', acls.DEFAULT)
        (m / 'd/made').mkdir()
        (m / 'd/made/f').touch()
        s3.put('shared', 'd/put', b'x').must()
        s3.copy('shared', 'd/copy', 'shared', 'd/put').must()
        s3.put_multipart('shared', 'd/new/parts', [b'x'])
        c.equal("the mount's file has the group", rights('d/made/f')[0], GROUP)
        for name in ('d/put', 'd/copy', 'd/new/parts'):
            c.equal(name, rights(name), rights('d/made/f'))
        c.equal('a new directory', rights('d/new'), rights('d/made'))
        c.equal("the owner is the directory's", os.stat(m / 'd/put').st_uid, 1234)


def a_mounts_caches_follow_s3(c, mode):
    bucket, old, new = 'caches-' + mode, random.randbytes(MIB), random.randbytes(MIB)
    with bound(bucket, *MODES[mode]) as m:
        (m / 'd').mkdir()
        c.equal('at first', (os.listdir(m / 'd'), (m / 'd/f').exists()), ([], False))
        s3.put(bucket, 'd/f', old).must()
        with open(m / 'd/f', 'rb', buffering=0) as held:
            c.ok('an open finds a new object at once', held.read(4096) == old[:4096])
            s3.put(bucket, 'd/f', new).must()
            c.ok('the next one reads its replacement', (m / 'd/f').read_bytes() == new)
            c.ok('an open descriptor keeps the old content', held.read() == old[4096:])
        os.listdir(m / 'd')
        s3.put(bucket, 'd/g').must()
        time.sleep(1.5 * LEASE_S)
        c.equal('a list shows a new object after a lease', sorted(os.listdir(m / 'd')), ['f', 'g'])


def objects_can_be_renamed_and_linked(c):
    with bound('posix') as m:
        s3.put('posix', 'd/e/f', b'f').must()
        (m / 'd').rename(m / 'moved')
        c.equal('S3 shows a renamed directory at once', [x for x in s3.keys('posix') if not x.endswith('/')], ['moved/e/f'])
        (m / 'moved/e/f').chmod(0o750)
        os.link(m / 'moved/e/f', m / 'hard')
        os.symlink('moved/e', m / 'soft')
        c.equal('a mode and both kinds of link', ((m / 'soft/f').stat().st_mode & 0o777, s3.get('posix', 'hard').body), (0o750, b'f'))
        c.equal('no PUT follows a symbolic link', s3.put('posix', 'soft/f', b'x').outcome, (409, 'KeyConflict'))
        c.equal('nor does a list', s3.keys('posix', 'soft'), [])


def a_bucket_is_exported_by_nfs(c):
    content = random.randbytes(MIB)
    (home / 'upload').write_bytes(content)
    with bound('nfs', '-o', 'export') as m, Ganesha(m, 3) as nfs:
        s3.put('nfs', 'object', content).must()
        c.ok('NFS reads an object', nfs.read('object') == content)
        nfs.upload(home / 'upload', 'file')
        c.ok('S3 reads a file', s3.get('nfs', 'file').body == content)


def a_bucket_is_mounted_in_a_pod(c):
    s3.put(server.bind_new('pod'), 'object', b'object').must()
    key = server.must('fs', 'key', 'new', 'team/pod', '-keyFile', '-')
    with NodeDriver(o.dfs, key, '-nodeId=worker') as node, node.published('team/pod') as path:
        shutil.copy(path / 'object', path / 'file')
        c.equal('the pod has copied an object', s3.get('pod', 'file').body, b'object')


def events_are_refused(c):
    server.bind_new('events')
    server.must('s3', 'target', 'new', 'hook', '-webhook=http://' + server.s3, '-buckets=events')
    rule = {'QueueConfiguration': {'Queue': 'arn:aws:sqs:::hook', 'Event': 's3:ObjectCreated:*'}}
    c.equal('a rule', s3.put('events', '', document('NotificationConfiguration', rule), notification='').status, 501)


with FileBucketServer(o.dfs).up() as server, server.client() as s3:
    server.must('fs', 'create', 'team')
    run_cases(checks, [
        a_data_set_goes_both_ways_and_is_undone, one_forced_removal_empties_an_unpacked_tree,
        *((case, mode) for case in (a_mounts_directory_outlives_its_last_file, a_mounts_caches_follow_s3) for mode in MODES),
        boto3_downloads_files_and_does_not_retry_a_conflict, a_stale_etag_never_matches, a_mount_sees_no_half_of_a_put,
        an_uploads_etag_survives_changes_of_attributes, uploads_inherit_the_group_and_the_default_acl, objects_can_be_renamed_and_linked,
        a_bucket_is_exported_by_nfs, a_bucket_is_mounted_in_a_pod, events_are_refused, a_large_part_arrives_whole])
checks.done()
