#!/usr/bin/env python3
"""Direct writes on real file systems: files of mixed sizes go into one volume while the kernel reads ahead into its end.  They are right
from the cache, from the disk, after a kill, on a full disk, and for the real weed.
scale: full"""
import concurrent.futures
import contextlib
import ctypes
import os
import pathlib
import random
import select
import shutil
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.client import ask, get_json, volumes_of
from kit.cluster import ReplicaCluster
from kit.expected import ExpectedFiles
from kit.node import Server
from kit.system import FIXTURES, Unsupported, free_port, run, small_disk, temp_dir, weed_binary
from kit.wait import wait_for

o = arguments(__doc__)
c = Checks()
SEED = seed_of('storage/test_direct_io')
MB = 1 << 20
NOISE = memoryview(random.Random(SEED).randbytes(6 * MB))
SIZES = (100, 3000, 3000, 70_000, 262_000, 400_000, MB, 2 * MB + 500_000)  # the last waits in a staging file
POOL_MB, BESIDE_POOL_MB = 16, 12  # each connection that waits holds what it has read
OPTIONS = ['-master.growth=1', '-master.volumeSizeLimitMB=1000', '-volume.max=2', '-volume.minFreeSpace=0', '-volume.stageMB=2',
           f'-volume.poolMB={POOL_MB}', '-volume.loops=2']


class OneVolume(contextlib.AbstractContextManager):
    def __init__(self, title, disk, mode='off'):
        self.title, self.mode, self.expected, self.directory, self.keys = title, mode, ExpectedFiles(), temp_dir(), 0
        self.rng = random.Random(f'{SEED} {title}')
        os.symlink(disk, os.path.join(self.directory, 'data'))
        self.start()
        self.id = int(self.s.assign()['fid'].split(',')[0])
        self.dat = pathlib.Path(disk, f'{self.id}.dat')

    def __exit__(self, *_):
        self.s.kill()

    def start(self):
        self.s = Server(o.dfs, self.directory, [*OPTIONS, f'-volume.writeCache={self.mode}', f'-master.dir={self.directory}/master'])

    def direct_bytes(self):
        return get_json(f'http://{self.s.volume}/status')['DiskStatuses'][0]['pacing']['direct_bytes']

    def put(self, key, data):
        path = f'/{self.id},{0x1000 + key:x}1234abcd'
        status = ask(self.s.volume, path, 'PUT', data, {'Content-Type': 'application/octet-stream'})[0]
        (self.expected.wrote if status == 201 else self.expected.maybe_wrote)(path, data)
        return status

    def write(self, sizes, meanwhile=lambda: None, at_once=8):
        """The set of statuses."""
        first, self.keys = self.keys + 1, self.keys + len(sizes)
        with concurrent.futures.ThreadPoolExecutor(at_once) as pool:
            puts = [pool.submit(self.put, key, NOISE[self.rng.randrange(MB):][:n + self.rng.randrange(4096)])
                    for key, n in enumerate(self.rng.sample(sizes, len(sizes)), first)]
            while not all(p.done() for p in puts):
                meanwhile()
                time.sleep(0.0005)
        return {p.result() for p in puts}

    def write_beside_readers(self, sizes):
        """The newest file is read, and the end of the .dat, where pieces are landing."""
        def read():
            os.pread(f.fileno(), 3 * MB, max(0, self.dat.stat().st_size - 3 * MB))
            wrong.extend(self.expected.wrong(self.s.volume, 1, self.expected.live()[-1:]))
        wrong = []
        with open(self.dat, 'rb') as f:
            c.equal(f'{self.title}: written beside readers', (self.write(sizes, read), wrong), ({201}, []))
        self.verify('after that')

    def verify(self, when):
        c.equal(f'{self.title}: right {when}', self.expected.wrong(self.s.volume, 2), [])
        with open(self.dat, 'rb') as f:
            os.fsync(f.fileno())
            os.posix_fadvise(f.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        c.equal(f'{self.title}: and without the cache', self.expected.wrong(self.s.volume, 2), [])

    def kill_under_load(self):
        size = self.dat.stat().st_size + self.rng.randrange(3 * MB, 6 * MB)
        self.write(SIZES * 5, lambda: self.dat.stat().st_size > size and self.s.kill())
        self.s.kill()
        self.start()
        wait_for('the volume', lambda: not volumes_of(self.s.volume).get(self.id, {}).get('Loading', True))
        c.equal(f'{self.title}: takes writes after a kill', self.write(SIZES), {201})
        self.verify('after a kill')

    def fill_disk(self):
        filler = self.dat.with_name('filler')
        with open(filler, 'wb') as f:
            os.posix_fallocate(f.fileno(), 0, shutil.disk_usage(filler).free - 8 * MB)
        statuses = self.write([3 * MB // 2] * 24)
        c.ok(f'{self.title}: a full disk rejects', statuses - {201} and all(x == 201 or x >= 500 for x in statuses), statuses)
        filler.unlink()
        wait_for('room', lambda: self.write([MB]) == {201})
        self.verify('after a full disk')

    def show_to_weed(self):
        self.expected.settle(self.s.volume)
        c.equal(f'{self.title}: ends with', self.s.end(), 0)
        manifest = os.path.join(self.directory, 'manifest.json')
        self.expected.manifest(manifest)
        c.add_runner('weed', [sys.executable, os.path.join(FIXTURES, 'crosscheck.py'), '--weed', weed_binary(), '--data', self.s.data,
                              '--manifest', manifest, '--port', str(free_port()), '--port2', str(free_port())], 300)


@contextlib.contextmanager
def loop_disk(kind, *options):
    """A directory on a new file system."""
    image, directory = pathlib.Path(temp_dir(), 'image'), temp_dir()
    image.touch()
    os.truncate(image, 320 * MB)
    if not shutil.which(f'mkfs.{kind}') or run([f'mkfs.{kind}', '-q', *options, image])[0] or run(['mount', '-o', 'loop', image, directory])[0]:
        raise Unsupported(f'it needs root, a loop device and {kind}')
    try:
        yield directory
    finally:
        run(['umount', '-l', directory])


def write_and_kill(v):
    libc, in_close_write = ctypes.CDLL(None), 8
    with open(libc.inotify_init1(os.O_CLOEXEC), 'rb') as events:
        assert libc.inotify_add_watch(events.fileno(), bytes(v.dat), in_close_write) != -1
        v.write_beside_readers(SIZES * 6)
        c.ok(f'{v.title}: no writable descriptor was closed, which would start a scrub', not select.select([events], [], [], 0)[0])
    c.ok(f'{v.title}: most went past the cache', 0.8 < v.direct_bytes() / sum(SIZES * 6) < 1.01, v.direct_bytes())
    v.kill_under_load()


def this_disk(c):
    with OneVolume('this disk', temp_dir()) as v:
        write_and_kill(v)
        v.show_to_weed()


def on_loop_disk(kind, *options):
    with loop_disk(kind, *options) as disk, OneVolume(kind, disk) as v:
        write_and_kill(v)
        v.fill_disk()


def xfs(c):
    on_loop_disk('xfs')


def ext4_with_small_blocks(c):
    on_loop_disk('ext4', '-m0', '-b1024')


def through_the_cache(c):
    with small_disk() as memory:
        for title, disk, mode in (('tmpfs', memory, 'off'), ('-writeCache=on', temp_dir(), 'on')):
            with OneVolume(title, disk, mode) as v:
                v.write_beside_readers(SIZES)
                c.equal(f'{title}: direct bytes', v.direct_bytes(), 0)
                c.equal(f'{title}: said so often', v.s.log_text().count('does not support direct I/O'), int(mode == 'off'))


def segments_bypass_the_page_cache(c):
    def bytes_read_from_disk():
        return int(pathlib.Path(f'/proc/{server.pid}/io').read_text().split('read_bytes:')[1].split()[0])

    with ReplicaCluster(o.dfs, servers=1).up() as s:
        (server,), segment, form = s.volume_nodes, bytes(NOISE[:MB]), {'Content-Type': 'application/x-www-form-urlencoded'}
        s.wait('journals', lambda: ask(s[0].master, '/journal', 'POST', 'op=enable', form)[0] == 200)
        s.wait('their collections', pathlib.Path(server.data, 'dfs.collections').exists)
        fid = s.put(segment, '000', 'collection=dfs-data')
        before = bytes_read_from_disk()
        for first, last in [(0, MB - 1), (4097, 700_000), (MB // 2, MB + 99)] * 2:
            got = ask(server.volume, f'/{fid}?verify=false', headers={'Range': f'bytes={first}-{last}'})[2]
            c.ok(f'bytes {first}-{last}', got == segment[first:last + 1])
        if run(['stat', '--file-system', '--format=%T', server.data])[1].strip() in ('ext2/ext3', 'xfs'):
            read = bytes_read_from_disk() - before
            c.ok('neither the write nor a read has cached the record', read > 4 * MB, read)


def memory(c):
    with OneVolume('memory', temp_dir()) as v:
        before = v.s.rss_mb()
        c.equal('three times the pool at once', v.write([3 * MB // 2] * 2 * POOL_MB, at_once=2 * POOL_MB), {201})
        grown = v.s.rss_mb() - before
        c.ok(f'takes {grown:.0f} MB with a pool of {POOL_MB}', grown <= POOL_MB + BESIDE_POOL_MB)


run_cases(c, [this_disk, xfs, ext4_with_small_blocks, through_the_cache, segments_bypass_the_page_cache, memory], 5)
c.done()
