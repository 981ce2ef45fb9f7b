#!/usr/bin/env python3
"""Other people's S3 clients on files that a mount has written, and the recipes of docs/file-buckets.md for existing buckets.  soak_clients.py
and soak_applications.py let them write to a file bucket.  Needs root, FUSE and Java.  The clients run in a network that has only loopback."""
import os
import shutil
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.fs.mounts import Mount, force_unmount, isolate
from kit.manual import commands
from kit.s3 import programs
from kit.s3.session import Clients
from kit.wait import eventually

o = arguments(__doc__)
INSTALLERS = {'aws': programs.boto3_directory, 'hadoop': programs.hadoop_directory, 'java': programs.java_directory,
              'pyarrow': programs.arrow_directory, 'mc': lambda: programs.conda_directory('mc', 'minio-client'),
              's5cmd': lambda: programs.conda_directory('s5cmd', 's5cmd'),
              **{name: lambda name=name: programs.installed_directory(name) for name in ('rclone', 's3cmd', 's3fs')}}
HADOOP = commands('docs/s3.md', 'Hadoop S3A').partition('-put')[0]


def settings_of(recipe):
    """Its last line uploads."""
    return ''.join(recipe.splitlines(True)[:-1])


RCLONE = settings_of(commands('docs/s3.md', 'rclone'))
DOWNLOADS = {
    'aws': 'aws s3 sync s3://photos copy',
    'rclone': RCLONE + 'rclone sync dfs:photos copy; rclone check photos dfs:photos',
    's3cmd': settings_of(commands('docs/s3.md', 's3cmd')) + 'mkdir copy; s3cmd sync s3://photos/ copy/; s3cmd get s3://photos/large',
    's5cmd': 's5cmd --endpoint-url $AWS_ENDPOINT_URL sync "s3://photos/*" copy/',
    'mc': settings_of(commands('docs/s3.md', 'mc')) + 'mc mirror dfs/photos copy',
    's3fs': settings_of(commands('docs/s3.md', 's3fs')) + 'trap "umount mnt" EXIT; cp -r mnt copy',
    'java': 'sdk download',
    'hadoop': HADOOP + '-get s3a://photos/ copy',
    'pyarrow': '''python3 -c "import os, pyarrow.fs
s3 = pyarrow.fs.S3FileSystem(endpoint_override=os.environ['AWS_ENDPOINT_URL'])
for x in s3.get_file_info(pyarrow.fs.FileSelector('photos', recursive=True)):
    if x.is_file:
        os.makedirs(os.path.dirname(path := os.path.abspath(x.path.replace('photos', 'copy', 1))), exist_ok=True)
        open(path, 'wb').write(s3.open_input_file(x.path).read())"'''}


def a_mounts_files_are_downloaded(c, client):
    with clients.session(c, client, 'files') as s, Mount(s.server, 'team/photos') as m:
        s.make_photos(10, many=10)
        shutil.copytree(s.home / 'photos', m, dirs_exist_ok=True)
        output = s.shell(DOWNLOADS[client])
        c.ok('it reports no wrong checksum', not any(x in output.lower() for x in ('do not match', 'mismatch', 'corrupt')), output[-2000:])
        s.check_copy('copy')


def hadoop_finds_and_renames_a_mounts_files(c):
    with clients.session(c, 'hadoop', 'files') as s, Mount(s.server, 'team/photos') as m:
        s.make_photos(10, many=10)
        shutil.copytree(s.home / 'photos', m / 'job/1/attempt')
        (m / 'empty').mkdir()
        s.shell(f'{HADOOP} -test -d s3a://photos/empty; {HADOOP} -mv s3a://photos/job/1/attempt s3a://photos/done')
        s.check_copy(m / 'done')
        c.equal('nothing is left under the old name', [key for key in s.keys() if 'attempt' in key], [])


def rclone_notices_a_mounts_change(c):
    """It keeps a file's time, and a large file's MD5, in the user metadata."""
    with clients.session(c, 'rclone', 'files') as s, Mount(s.server, 'team/photos') as m:
        s.make_photos(10, many=0)
        s.shell(RCLONE + 'rclone sync --s3-upload-cutoff 5M photos dfs:photos; rclone sync dfs:photos copy')
        for top in (s.home / 'photos', m):
            for name in ('a.jpg', 'large'):
                with open(top / name, 'r+b') as f:
                    f.write(b'new')
        s.shell('rclone sync dfs:photos copy')
        s.check_copy('copy')


def rclone_mounts_an_ordinary_bucket(c):
    with clients.session(c, 'rclone', 'http') as s, s.server.client() as s3:
        s3.put('photos', 'd/old', b'old').must()
        try:
            s.shell(RCLONE + commands('docs/file-buckets.md', 'Existing buckets') + 'cp photos/d/old photos/d/new')
            c.ok('a copy on the mount becomes an object', eventually(lambda: s3.get('photos', 'd/new').body == b'old'))
        finally:
            force_unmount(s.home / 'photos')


def rclone_moves_an_ordinary_bucket(c):
    with clients.session(c, 'rclone', 'files') as s:
        s.make_photos(10, many=10)
        s.server.must('s3', 'bucket', 'photos', '-fs=none')
        s.shell(RCLONE + 'rclone sync photos dfs:photos')
        uploads = s.requests(operation='PutObject')
        recipe = commands('docs/file-buckets.md', 'Existing buckets', 1)
        s.shell(f'dfs() {{ "{o.dfs}" "$@" -master={s.server.masters}; }}\n' + recipe)
        c.equal('the gateway has copied the objects', s.requests(operation='PutObject'), uploads)
        with Mount(s.server, 'team/pictures') as m:
            s.check_copy(m.path)
        copies = s.uploads()
        s.shell(recipe.splitlines()[-1])
        c.equal('a second run copies nothing', s.uploads(), copies)
        s.shell('rclone delete dfs:photos')
        s.server.must('s3', 'bucket', 'photos', '-fs=team/pictures')
        s.shell('rclone sync dfs:photos copy')
        s.check_copy('copy')


checks = Checks()
isolate(checks)
clients = Clients(checks, o.dfs, INSTALLERS)
run_cases(checks, [*((a_mounts_files_are_downloaded, client) for client in DOWNLOADS), hadoop_finds_and_renames_a_mounts_files,
                   rclone_notices_a_mounts_change, rclone_mounts_an_ordinary_bucket, rclone_moves_an_ordinary_bucket])
checks.done()
