#!/usr/bin/env python3
"""Times the commands that move data in and out, each beside the tool that a user would otherwise take.  It needs root and FUSE.

The exit status says only whether everything could be measured."""
import argparse
import concurrent.futures
import contextlib
import os
import random
import statistics
import subprocess
import sys
import time

import block_devices
import report
import s3_servers
import servers
import shared_mounts
from block_devices import MIB
from kit.s3.client import Client
from kit.system import temp_dir

HEADING = 'Commands that move data'
METHOD = """One node with one replica and all gateways runs beside the commands. The small input has {files:,} files of 100 bytes to 64 KiB, and
the large one is one file of {mib} MiB. Each figure is the median of {rounds} round(s), in seconds, until the machine has flushed all that the
command has written. Inputs come from memory, and stored data from the disk. A ratio is the other tool's time divided by that of dfs."""
PART_BYTES, S3_CLIENTS, DIRECTORY_FILES = 8 * MIB, 4, 100


class Bench:
    """Each function that is named in JOBS yields its rows, as (title, action of dfs, other tool, its action).  An action is a function, or
    a line for the shell, in which $dfs is the program and $n the number of the round."""

    def __init__(self, stack: contextlib.ExitStack, o: argparse.Namespace):
        self.directory, self.number, self.large_bytes = temp_dir('dfs-bench-'), 0, o.mib * MIB
        self.setup = setup = servers.Setup(os.path.join(o.build, 'dfs'), o.build, o.port)
        self.environment = {**os.environ, 'dfs': setup.dfs, 'DFS_MASTER': setup.master}
        os.environ.update(s3_servers.ENVIRONMENT)
        self.s3 = f'{servers.IP}:{o.port + 5}'
        shared_mounts.start_dfs(stack, setup, '-s3', f'-s3.port={o.port + 5}', f'-s3.port.peer={o.port + 6}')
        self.environment |= {'mount': shared_mounts.dfs(stack, setup, 1).points[0], 'data': setup.data}
        self.minio = stack.enter_context(s3_servers.running('MinIO', setup.dfs)).url
        self.make_inputs(o.files)

    def make_inputs(self, files: int) -> None:
        rng = random.Random(1)
        for number in range(files):
            os.makedirs(directory := f'{self.directory}/small/{number // DIRECTORY_FILES}', exist_ok=True)
            with open(f'{directory}/{number}', 'wb') as f:
                f.write(rng.randbytes(round(100 * 655 ** rng.random())))
        self.run(f'mkdir large; head -c {self.large_bytes} /dev/urandom >large/image')

    def run(self, line: str) -> None:
        subprocess.run(['sh', '-ec', line], cwd=self.directory, env={**self.environment, 'n': str(self.number)}, check=True,
                       stdout=subprocess.DEVNULL, timeout=600)

    def seconds_of(self, action) -> float:
        block_devices.evict(self.setup.data)
        block_devices.evict(os.path.join(self.directory, 'out'))
        block_devices.wait_until_quiet()
        began = time.monotonic()
        self.run(action) if isinstance(action, str) else action()
        os.sync()
        return time.monotonic() - began

    def blobs(self):
        for size in 'small', 'large':
            yield f'`dfs put`, {size}', f'$dfs put -dir {size} >out/{size}.list', '`cp -r`', f'cp -r {size} out/{size}'
            yield (f'`dfs get`, {size}', f'$dfs get -list out/{size}.list -dir out/got-{size}', '`cp -r`', f'cp -r out/{size} out/copy-{size}')

    def disks(self):
        yield '`dfs nbd import`', '$dfs nbd import large/image d$n', '`qemu-img convert`', 'qemu-img convert -O qcow2 large/image out/qcow2'
        yield '`dfs nbd export`', '$dfs nbd export d$n out/exported', '`qemu-img convert`', 'qemu-img convert -O raw out/qcow2 out/raw'

    def files(self):
        self.run('cp -r small $mount/$n; cp -r small out/local; sync $mount')
        yield '`dfs du`, small', '$dfs du fs://bench/$n', '`du` on the mount', 'du $mount/$n'
        self.run('rm -r $mount/$n')
        yield '`dfs undo`, small', '$dfs undo fs://bench/$n -since 1h', '`cp -r` to the mount', 'cp -r small $mount/again-$n'

    def objects(self):
        def upload(address: str) -> None:
            def put_part(number: int) -> str:
                with Client(address, s3_servers.KEY) as s3, open(f'{self.directory}/large/image', 'rb') as f:
                    body = os.pread(f.fileno(), PART_BYTES, number * PART_BYTES)
                    return s3.put_part(bucket, 'large', upload_id, number + 1, body, unsigned).must().headers['etag']
            with Client(address, s3_servers.KEY) as s3, concurrent.futures.ThreadPoolExecutor(S3_CLIENTS) as pool:
                s3.create_bucket(bucket)
                upload_id = s3.create_upload(bucket, 'large')
                etags = pool.map(put_part, range(-(-self.large_bytes // PART_BYTES)))
                s3.complete(bucket, 'large', upload_id, list(etags)).must()

        def copy(address: str, source: str, count: int) -> None:
            def work(first: int) -> None:
                with Client(address, s3_servers.KEY) as s3:
                    for number in range(first, count, S3_CLIENTS):
                        s3.copy(bucket, f'{source}-{number}', bucket, source).must()
            with concurrent.futures.ThreadPoolExecutor(S3_CLIENTS) as pool:
                list(pool.map(work, range(S3_CLIENTS)))
        bucket, unsigned = f'round-{self.number}', {'x-amz-content-sha256': 'UNSIGNED-PAYLOAD'}
        yield 'S3 multipart upload, large', lambda: upload(self.s3), 'MinIO', lambda: upload(self.minio)
        yield 'S3 copy, large', lambda: copy(self.s3, 'large', 1), 'MinIO', lambda: copy(self.minio, 'large', 1)
        for address in self.s3, self.minio:
            with Client(address, s3_servers.KEY) as s3:
                s3.put(bucket, 'small', os.urandom(10_000)).must()
        yield 'S3 copy, 1,000 of 10 KB', lambda: copy(self.s3, 'small', 1000), 'MinIO', lambda: copy(self.minio, 'small', 1000)

    def backups(self):
        """The store has all that the jobs above have stored so far."""
        yield '`dfs backup`', '$dfs backup out/backup', '`rsync -aS`', 'rsync -aS $data/v out/rsync || test $? = 24'
        yield '`dfs backup`, unchanged', '$dfs backup out/backup', '`rsync -aS`', 'rsync -aS $data/v out/rsync || test $? = 24'
        yield '`dfs restore` of all', '$dfs restore out/backup -dir out/restored', '`rsync -aS`', 'rsync -aS out/rsync out/returned'
        yield ('`dfs restore` of files, small', '$dfs restore out/backup fs://bench/$n -to fs://bench/restored-$n', '`cp -r` to the mount',
               'cp -r out/local $mount/copied-$n')


JOBS = 'blobs', 'disks', 'files', 'objects', 'backups'


def measure(o: argparse.Namespace) -> list[tuple]:
    times = {}
    with contextlib.ExitStack() as stack:
        bench = Bench(stack, o)
        for bench.number in range(o.rounds):
            bench.run('rm -rf out; mkdir out')
            for title, ours, other, theirs in (row for job in o.only.split(',') for row in getattr(bench, job)()):
                order = [0, 1][::-1 if bench.number % 2 else 1]
                pair = dict(sorted((side, bench.seconds_of((ours, theirs)[side])) for side in order))
                print(time.strftime('%H:%M:%S'), title, pair, file=sys.stderr, flush=True)
                times.setdefault((title, other), []).append(pair.values())
    medians = {key: [statistics.median(x) for x in zip(*pairs)] for key, pairs in times.items()}
    return [(title, ours, other, theirs, report.cell(theirs / ours)) for (title, other), (ours, theirs) in medians.items()]


def main():
    a = argparse.ArgumentParser(description=__doc__)
    a.add_argument('--build', default=os.path.join(servers.ROOT, 'build/release'), type=os.path.abspath)
    a.add_argument('--only', default=','.join(JOBS), help='some of %(default)s; backups needs files')
    a.add_argument('--files', type=int, default=5000, help='of the small input')
    a.add_argument('--mib', type=int, default=512, help='of the large input')
    a.add_argument('--rounds', type=int, default=3)
    a.add_argument('--port', type=int, default=27100)
    a.add_argument('--results', default='')
    o = a.parse_args()
    shared_mounts.isolate()
    rows = measure(o)
    report.publish(o.results, HEADING, METHOD.format(**vars(o)), report.table(('job', 'dfs', 'other tool', 'its time', 'ratio'), rows))


if __name__ == '__main__':
    main()
