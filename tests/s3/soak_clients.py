#!/usr/bin/env python3
"""Other people's S3 clients with their default settings, with and without TLS, and on a file bucket.  Each begins with its recipe in
docs/s3.md.  Needs root and FUSE.  The clients are installed first, and then run in a network that has only loopback."""
import concurrent.futures
import contextlib
import hashlib
import json
import os
import pathlib
import random
import sys
import time
import urllib.error
import urllib.request

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.client import ask
from kit.manual import commands
from kit.process import Process
from kit.s3 import programs
from kit.s3.servers import S3Cluster
from kit.s3.session import MIB, Clients
from kit.system import free_port, run, temp_dir
from kit.tcp_proxy import Balancer
from kit.wait import PATIENCE_S

o = arguments(__doc__)
FAILOVER_S = 8
INSTALLERS = {'aws': programs.boto3_directory, 'boto3': programs.boto3_directory, 'pyarrow': programs.arrow_directory,
              'deltalake': programs.arrow_directory, 'docker-registry': programs.registry_directory,
              'mc': lambda: programs.conda_directory('mc', 'minio-client'), 's5cmd': lambda: programs.conda_directory('s5cmd', 's5cmd'),
              **{name: lambda name=name: programs.installed_directory(name) for name in ('rclone', 's3cmd', 'restic', 's3fs')}}


def aws(c, scheme):
    with clients.session(c, 'aws', scheme) as s:
        s.mirror(20, commands('docs/s3.md', 'aws cli'), 'aws s3 ls --recursive s3://photos', 'aws s3 sync s3://photos copy')
        c.equal('a second sync downloads nothing', s.shell('aws s3 sync s3://photos copy'), '')
        s.shell('aws s3 mv s3://photos/large s3://photos/moved; aws s3 cp s3://photos/moved - | cmp - photos/large')
        s.delete('aws s3 rm --recursive s3://photos')
        s.shell('aws s3 rb s3://photos; aws s3 mb s3://photos')


def rclone(c, scheme):
    with clients.session(c, 'rclone', scheme) as s:
        s.mirror(201, commands('docs/s3.md', 'rclone'), 'rclone lsf -R --files-only dfs:photos', 'rclone sync dfs:photos copy')
        output = s.shell('rclone check photos dfs:photos')
        c.ok('rclone check compares every hash', ' 0 differences found' in output and 'could not be checked' not in output, output)
        s.delete('rclone delete dfs:photos')
        s.shell('rclone rmdir dfs:photos; rclone mkdir dfs:photos')


def s3cmd(c, scheme):
    with clients.session(c, 's3cmd', scheme) as s:
        s.mirror(20, commands('docs/s3.md', 's3cmd'), 's3cmd ls -r s3://photos', 'mkdir copy; s3cmd sync s3://photos/ copy/')
        s.shell('s3cmd info s3://photos; s3cmd info s3://photos/a.jpg; s3cmd mv s3://photos/a.jpg s3://photos/b.jpg')
        s.delete('s3cmd del -r --force s3://photos')
        s.shell('s3cmd rb s3://photos; s3cmd mb s3://photos')


def s5cmd(c, scheme):
    command = 's5cmd --endpoint-url $AWS_ENDPOINT_URL'
    with clients.session(c, 's5cmd', scheme) as s:
        s.mirror(60, commands('docs/s3.md', 's5cmd'), f'{command} ls "s3://photos/*"', f'{command} sync "s3://photos/*" copy/')
        s.delete(f'{command} rm "s3://photos/*"')
        s.shell(f'{command} rb s3://photos; {command} mb s3://photos')


def mc(c, scheme):
    with clients.session(c, 'mc', scheme) as s:
        s.mirror(70, commands('docs/s3.md', 'mc'), 'mc ls -r dfs/photos', 'mc mirror dfs/photos copy')
        s.shell('mc stat dfs/photos/large; mc mv dfs/photos/large dfs/photos/moved; mc cat dfs/photos/moved | cmp - photos/large')
        s.delete('mc rm -r --force dfs/photos')
        s.shell('mc rb dfs/photos; mc mb dfs/photos')


def restic(c, scheme):
    """With its default settings restic never uploads in parts."""
    with clients.session(c, 'restic', scheme) as s:
        s.make_photos(40)
        s.words.append('RESTIC_PASSWORD=made-up')
        recipe = commands('docs/s3.md', 'restic')
        repository = recipe.splitlines(True)[0]
        c.ok('restic check reads all data', 'no errors were found' in s.shell(recipe))
        summary = json.loads(s.shell(repository + 'restic backup --json photos').splitlines()[-1])
        c.equal('a second backup uploads no content', summary['data_blobs'], 0)
        s.shell(repository + 'restic restore latest --target copy')
        s.check_copy('copy/photos')
        before = s.keys()
        s.shell(repository + 'rm photos/large; restic backup photos; restic forget --keep-last 1 --prune; restic check --read-data')
        c.ok('pruning deletes data', any(key.startswith('data/') for key in {*before} - {*s.keys()}))


def s3fs(c, scheme):
    with clients.session(c, 's3fs', scheme) as s:
        s.make_photos(30)
        recipe = commands('docs/s3.md', 's3fs')
        try:
            s.shell(recipe)
            s.check_both_kinds_of_upload()
            s.shell('chmod 600 mnt/large; touch -d @2000000000 mnt/large')
            s.shell('umount mnt; rmdir mnt\n' + recipe.splitlines()[1])  # a new mount has no cache
            s.check_copy('mnt')
            c.equal('a file keeps its mode and time', s.shell('stat -c "%a %Y" mnt/large'), '600 2000000000\n')
            before = s.uploads()
            s.shell('cp -ru photos/. mnt')
            c.equal('a second copy uploads nothing', s.uploads(), before)
            s.shell('for top in photos mnt; do echo more >>$top/large; mv $top/large $top/Grüße; mv $top/Grüße $top/moved; done')
            s.check_copy('mnt')
            s.shell('find mnt -mindepth 1 -delete')
            c.equal('it deletes every object but that of its root', {*s.keys()} - {'/'}, set())
        finally:
            run(['umount', '-l', s.home / 'mnt'])


def docker_registry(c, scheme):
    def call(method, url, body=None, kind='application/octet-stream'):
        try:
            with opener.open(urllib.request.Request(url, body, {'Content-Type': kind, 'Accept': kind}, method=method)) as response:
                return response.status, response.headers['Location'], response.read()
        except urllib.error.HTTPError as error:
            return error.code, None, error.read()

    def push(*pieces):
        blob, location = b''.join(pieces), call('POST', image + '/blobs/uploads/')[1]
        digest = 'sha256:' + hashlib.sha256(blob).hexdigest()
        for piece in pieces:
            location = call('PATCH', location, piece)[1]
        c.equal(f'a blob of {len(blob)} bytes is pushed', call('PUT', f'{location}&digest={digest}')[0], 201)
        c.ok('and pulled', call('GET', f'{image}/blobs/{digest}')[2] == blob)
        return {'mediaType': 'application/octet-stream', 'digest': digest, 'size': len(blob)}

    image, kind = 'http://127.0.0.1:5000/v2/team/my_app-1.0', 'application/vnd.docker.distribution.manifest.v2+json'
    with clients.session(c, 'docker-registry', scheme) as s, contextlib.ExitStack() as stack:
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=s.server.tls))
        script = commands('docs/s3.md', 'docker-registry').replace('docker-registry serve', 'exec docker-registry serve')
        registry = Process([*s.words, 'bash', '-ec', script], s.home, 'registry')
        stack.callback(registry.abort)
        registry.wait('the registry', lambda: ask('127.0.0.1:5000', '/v2/')[0] == 200)
        layers = [push(random.randbytes(MIB), random.randbytes(24 * MIB)), push(random.randbytes(40 * MIB))]
        manifest = json.dumps({'schemaVersion': 2, 'mediaType': kind, 'config': push(b'{}'), 'layers': layers}).encode()
        c.equal('a manifest is pushed', call('PUT', image + '/manifests/v1', manifest, kind)[0], 201)
        c.equal('and pulled', call('GET', image + '/manifests/v1', kind=kind)[2], manifest)
        s.check_both_kinds_of_upload()
        c.equal('its tag is listed', json.loads(call('GET', image + '/tags/list')[2])['tags'], ['v1'])
        c.equal('it is deleted', call('DELETE', f'{image}/manifests/sha256:{hashlib.sha256(manifest).hexdigest()}')[0], 202)
        s.shell('docker-registry garbage-collect registry.yml')
        c.equal('and so are its blobs', [key for key in s.keys() if '/blobs/' in key], [])


def pyarrow(c, scheme):
    with clients.session(c, 'pyarrow', scheme) as s:
        names, recipe = s.make_photos(30), commands('docs/s3.md', 'pyarrow')
        listed = s.python(recipe + '''
import json
assert pyarrow.parquet.read_table('photos/n.parquet', filesystem=s3)['n'].to_pylist() == [1, 2, 3]
table = pyarrow.table({'n': range(3000000), 'part': ['a b', 'c+d', 'é/%'] * 1000000})
pyarrow.parquet.write_to_dataset(table, 'photos/set', partition_cols=['part'], filesystem=s3)
found = pyarrow.parquet.read_table('photos/set', filesystem=s3, filters=[('part', '=', 'é/%')])
assert sorted(found['n'].to_pylist()) == list(range(2, 3000000, 3))
pyarrow.fs.copy_files(os.path.abspath('photos'), 'photos/files', destination_filesystem=s3)
files = [x.path.removeprefix('photos/files/') for x in s3.get_file_info(pyarrow.fs.FileSelector('photos/files', recursive=True))
         if x.is_file]
for name in files:
    os.makedirs(os.path.dirname('copy/' + name), exist_ok=True)
    pyarrow.fs.copy_files('photos/files/' + name, os.path.abspath('copy/' + name), source_filesystem=s3)
s3.delete_dir_contents('photos')
print(json.dumps(sorted(files)))''')
        c.equal('it lists every file', json.loads(listed), sorted(names))
        s.check_both_kinds_of_upload()
        s.check_copy('copy')
        c.equal('it deletes every object', s.keys(), [])


def deltalake(c, scheme):
    with clients.session(c, 'deltalake', scheme) as s:
        recipe = commands('docs/s3.md', 'deltalake')
        s.python(recipe)
        head = recipe[:recipe.index('deltalake.write_deltalake')] + "import os, time\nURL = 's3://photos/events'\n"
        with concurrent.futures.ThreadPoolExecutor(2) as pool:
            # Both writers open the table before either commits, so in each round they compete for the same version.
            list(pool.map(s.python, [head + f'''
for n in range({first}, 41, 2):
    table = deltalake.DeltaTable(URL, storage_options=options)
    open(f'opened{{n}}', 'w').close()
    while not os.path.exists(f'opened{{n + {3 - 2 * first}}}'):
        time.sleep(0.001)
    deltalake.write_deltalake(table, pyarrow.table({{'n': [n]}}), mode='append')''' for first in (1, 2)]))
        print(f'# {s.requests(code=412):.0f} conditional writes have lost a race')
        rows = s.python(head + '''
table = deltalake.DeltaTable(URL, storage_options=options)
version = table.version()
table.optimize.compact()
assert len(table.vacuum(retention_hours=0, enforce_retention_duration=False, dry_run=False)) == 41
print(version, *sorted(table.to_pyarrow_table()['n'].to_pylist()))
large = pyarrow.table({'b': [os.urandom(1 << 16) for _ in range(400)]})
deltalake.write_deltalake('s3://photos/large é+', large, storage_options=options)
assert deltalake.DeltaTable('s3://photos/large é+', storage_options=options).to_pyarrow_table().equals(large)''')
        c.equal('each commit of two writers has a version, and each row is there once', rows.split(), ['40', *map(str, range(41))])
        s.check_both_kinds_of_upload()


def boto3(c):
    c.add_runner('test_boto3.py', [sys.executable, os.path.join(sys.path[0], 'test_boto3.py'), '--dfs', o.dfs], 10 * PATIENCE_S, {'ONLY': ''})


LOAD = '''
import itertools, json, os, threading, time, boto3
s3, stored, lock = boto3.client('s3'), [], threading.Lock()

def report(call):
    began, error = time.monotonic(), None
    try:
        call()
    except Exception as e:
        error = repr(e)
    with lock:
        print(json.dumps([began, time.monotonic(), error]), flush=True)
    return error is None

def read(bucket, key):
    assert s3.get_object(Bucket=bucket, Key=key)['Body'].read() == key.encode() * 999

def work(bucket):
    for key in map(str, itertools.takewhile(lambda _: not os.path.exists('stop'), itertools.count())):
        if report(lambda: s3.put_object(Bucket=bucket, Key=key, Body=key.encode() * 999)):
            stored.append((bucket, key))
            report(lambda: read(bucket, key))
            report(lambda: s3.list_objects_v2(Bucket=bucket, Prefix=key)['Contents'])
        time.sleep(0.02)

threads = [threading.Thread(target=work, args=[f'load{n}']) for n in range(6)]
[thread.start() for thread in threads]
[thread.join() for thread in threads]
[read(*name) for name in stored]
'''


def a_node_is_killed_under_boto3(c, role):
    def requests():
        return [json.loads(line) for line in load.output().splitlines(True) if line.startswith('[') and line.endswith('\n')]

    with S3Cluster(o.dfs).up() as s:
        Balancer(('127.0.0.1', port := free_port()), [(node.host, node.s3_port) for node in s.nodes])
        for n in range(6):
            s[0].must('s3', 'bucket', f'load{n}')
        home = temp_dir()
        load = Process([*programs.isolated(clients.directories['boto3'], home), *programs.admin_of(s[0]),
                        f'AWS_ENDPOINT_URL=http://127.0.0.1:{port}', 'python3', '-c', LOAD], home, 'load')
        s.extras.append(load)
        load.wait('the load', lambda: len(requests()) > 300)
        leader = s.leader()
        victim = next(node for node in s.nodes if (node is leader) == (role == 'leader'))
        killed = time.monotonic()
        victim.kill()
        load.wait('later requests', lambda: sum(began > killed + FAILOVER_S for began, _, _ in requests()) > 600)
        pathlib.Path(home, 'stop').touch()
        c.ok('every acknowledged object is read back', load.p.wait(5 * PATIENCE_S) == 0, load.output()[-2000:])
        failures = [(began - killed, error) for began, _, error in requests() if error]
        c.equal(f'no request that begins {FAILOVER_S} s after the kill fails', [x for x in failures if x[0] > FAILOVER_S], [])
        print(f'# {len(failures)} of {len(requests())} requests failed; the longest took {max(b - a for a, b, _ in requests()):.1f} s')


checks = Checks()
clients = Clients(checks, o.dfs, INSTALLERS)
CLIENTS = [aws, rclone, s3cmd, s5cmd, mc, restic, s3fs, docker_registry, pyarrow, deltalake]
run_cases(checks, [boto3, *((client, scheme) for client in CLIENTS for scheme in ('http', 'https', 'files')),
                   (a_node_is_killed_under_boto3, 'follower'), (a_node_is_killed_under_boto3, 'leader')])
checks.done()
