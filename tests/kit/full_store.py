"""A cluster with default options on small file systems, and the loads that fill it.

    with SmallStore(o.dfs, 'xfs', '512m', nodes=3, load=Objects).up() as s:
        objects = Objects(s)
        stored_bytes = objects.fill()
        deleted_bytes = objects.delete_every_fourth()
        objects.purge()

Call use_private_mounts() first, so that the kernel detaches the loop devices however the script ends."""
import concurrent.futures
import contextlib
import ctypes
import itertools
import json
import os
import pathlib
import random
import shutil
import signal
import time

from kit import nbd
from kit.benchmark import benchmark, complete_and_failed
from kit.client import ask, json_of
from kit.cluster import Cluster
from kit.erasure.files import is_coded
from kit.network import CLONE_NEWNS, sh
from kit.node import Node
from kit.process import Process
from kit.s3.servers import S3Server
from kit.system import run, small_disk, temp_dir
from kit.wait import PATIENCE_S

MIB = 1 << 20
LONG_S = 60 * PATIENCE_S  # for a command that works through a whole file system


@contextlib.contextmanager
def loop_disk(file_system, size):
    """The mount point of a new file system with the default options of its mkfs.  `size` is spelled as `truncate` takes it."""
    directory = temp_dir()
    image, mount_point = os.path.join(directory, 'image'), os.path.join(directory, 'disk')
    os.mkdir(mount_point)
    sh('truncate', '-s', size, image)
    sh(f'mkfs.{file_system}', '-q', image)
    sh('mount', '-o', 'loop', image, mount_point)
    os.unlink(image)
    try:
        yield mount_point
    finally:
        run(['umount', '-l', mount_point])


def use_private_mounts():
    """Moves this process into a mount namespace of its own.  Returns whether it can mount loop devices there."""
    if ctypes.CDLL(None).unshare(CLONE_NEWNS) != 0 or run(['mount', '--make-rprivate', '/'])[0] != 0:
        return False
    with contextlib.suppress(Exception), loop_disk('ext4', '8m'):
        return True
    return False


def take_free_space(directory):
    """Acts as another program that fills the file system to its last block.  Returns the path of its file."""
    path = pathlib.Path(directory, 'filler')
    with open(path, 'ab') as f:
        step = 1 << 30
        while step >= 512:
            try:
                os.posix_fallocate(f.fileno(), os.fstat(f.fileno()).st_size, step)
            except OSError:
                step //= 2
    return path


class SmallStore(Cluster):
    """One `dfs server`, or three with replication 002.  Each has all its files on a file system of its own, whose mount point is the
    node's `disk`.  `offered_bytes` is what `df` showed as available on one of them before the start."""

    def __init__(self, dfs, file_system, size, nodes=1, load=None, options=()):
        self.mounts, self.file_system, self.size, self.has_s3 = contextlib.ExitStack(), file_system, size, load is Objects
        super().__init__(dfs, nodes, 'server', [*['-master.defaultReplication=002'] * (nodes > 1), *options])
        self.offered_bytes = self.free_bytes()
        self.nbd_socket = os.path.join(temp_dir('/tmp/dfs-'), 'nbd')
        if load is Disk:
            self[0].options += ['-nbd', f'-nbd.unix={self.nbd_socket}', f'-nbd.sharedDisks={Disk.NAME}']  # see Disk.store()

    def __exit__(self, *_):
        super().__exit__()
        self.mounts.close()

    def add(self, host=None, kind=None):
        self.made += 1
        name, host = f'n{self.made}', f'127.0.0.{10 + self.made}'
        node = S3Server(self.dfs, name=name, host=host) if self.has_s3 else Node(self.dfs, name, 'server', host=host)
        disk = small_disk(self.size) if self.file_system == 'tmpfs' else loop_disk(self.file_system, self.size)
        node.disk = self.mounts.enter_context(disk)
        node.options, node.data, node.mdir = list(self.options), os.path.join(node.disk, 'data'), None
        return self.enlist(self.nodes, node)

    def free_bytes(self):
        """On the fullest file system."""
        return min(shutil.disk_usage(n.disk).free for n in self.nodes)

    def usable_bytes(self):
        """What remains of offered_bytes beside the default reserve."""
        return self.offered_bytes - max(self.offered_bytes // 20, min(self.offered_bytes // 8, 64 * MIB))

    def room_bytes(self):
        """The free space above the default reserve."""
        return self.free_bytes() - (self.offered_bytes - self.usable_bytes())

    def is_low(self):
        """Whether a server rejects writes for lack of space."""
        return any(d.get('low_space') for n in self.nodes for d in json_of(ask(n.volume, '/status')[2]).get('DiskStatuses', []))

    def tool(self, *words):
        """(exit status, output) of a dfs command."""
        return run([self.dfs, *map(str, words), '-master=' + self.masters], LONG_S)

    def must(self, *words):
        status, output = self.tool(*words)
        if status != 0:
            raise RuntimeError(f'dfs {words} exited with {status}: {output[-2000:]}\n{self.describe()}')
        return output

    def describe(self):
        return f"{super().describe()}\n{self.free_bytes()} bytes are free\n{run([self.dfs, 'status', '-master=' + self.masters])[1]}"


class Load:
    """Items of ITEM_BYTES each.  A subclass has write(count), which stores up to that many, stops when the store is full, and returns
    how many it stored; delete(items); and wrong_items(), which reads all of `items` back and describes the differences, if any."""

    def __init__(self, store):
        self.s, self.items = store, []

    def fill(self):
        """Writes until the store is full for the first time.  Returns the bytes stored."""
        return self.write(2 * self.s.offered_bytes // self.ITEM_BYTES) * self.ITEM_BYTES

    def delete_every_fourth(self):
        """Returns the bytes deleted."""
        deleted = self.items[::4]
        del self.items[::4]
        self.delete(deleted)
        return len(deleted) * self.ITEM_BYTES

    def purge(self):
        self.s.must('purge', '-all')

    def write_again(self, size):
        """Stores that many bytes, and like a client waits whenever the store is full."""
        left = -(-size // self.ITEM_BYTES)
        while left > 0:
            left -= self.s.wait(f'room for {left} more items', lambda count=left: self.write(count))


class Blobs(Load):
    ITEM_BYTES = 1024
    COLLECTION = 'benchmark'
    WRITERS = 256

    def __init__(self, store):
        super().__init__(store)
        self.directory = pathlib.Path(temp_dir())
        self.size = self.ITEM_BYTES - 31  # the benchmark adds up to 63 bytes

    def write(self, count):
        if self.s.is_low():
            return 0
        ids = self.directory / 'written'
        ids.write_text('')  # the signal may come before the benchmark has opened it
        writer = Process([self.s.dfs, 'benchmark', '-master=' + self.s.masters, f'-list={ids}', f'-size={self.size}', f'-n={count}',
                          f'-collection={self.COLLECTION}', f'-c={self.WRITERS}', '-assignBatch=100', '-writeOnly'],
                         str(self.directory), 'write')
        self.s.wait('the writes', lambda: writer.p.poll() is not None or time.sleep(0.2) or self.s.is_low(), LONG_S)
        writer.p.send_signal(signal.SIGINT)
        writer.p.wait(PATIENCE_S)
        written = ids.read_text().split()
        self.items += written
        return len(written)

    def list_of(self, fids, name='list'):
        """A list with the file beside it that lets the benchmark verify the content."""
        path = self.directory / name
        path.write_text(''.join(fid + '\n' for fid in fids))
        path.with_suffix('.about').write_text(f'# dfs benchmark: size={self.size} id={fids[0]}\n')
        return path

    def delete(self, items):
        """One command has only 32 deletes in flight, which is too slow for millions."""
        step = 1 + len(items) // 100_000
        with concurrent.futures.ThreadPoolExecutor(step) as pool:
            list(pool.map(lambda n: self.s.must('rm', f'-list={self.list_of(items[n::step], f"list{n}")}'), range(step)))

    def wrong_items(self):
        status, text = benchmark(self.s.dfs, self.s.masters, f'-list={self.list_of(self.items)}', f'-n={len(self.items)}', '-c=64',
                                 '-readOnly', '-readSequentially', timeout=LONG_S)
        return '' if (status, complete_and_failed(text)) == (0, [(len(self.items), 0)]) else text[-2000:]


class TinyBlobs(Blobs):
    ITEM_BYTES = 128


class CodedBlobs(Blobs):
    """No volume reaches the default size limit here, so they are encoded by command."""
    ITEM_BYTES = 256 << 10
    COLLECTION = 'cold'
    WRITERS = 64

    def plain_volumes(self):
        return {i for n in self.s.nodes for i, path in n.dats().items() if path.stat().st_size > self.ITEM_BYTES and not is_coded(path)}

    def fill(self):
        """Encodes what it has written while there is room for both forms, and fills the rest with replicated volumes."""
        self.s.wait('the policy', lambda: self.s.tool('ec', 'policy', f'-collection={self.COLLECTION}', '-code=2+1', '-apply')[0] == 0)
        for _ in range(2):
            self.write((self.s.free_bytes() - 64 * MIB) // 2 // self.ITEM_BYTES)  # all of it may go into one volume
            self.encode()
        super().fill()
        return len(self.items) * self.ITEM_BYTES

    def encode(self):
        for volume_id in self.plain_volumes():
            self.s.wait('room for an encode', lambda i=volume_id: self.s.tool('ec', 'encode', i)[0] == 0, LONG_S // 10)
        self.s.wait('the volumes to be coded', lambda: not self.plain_volumes() and not self.s.is_low(), LONG_S // 10)

    def write_again(self, size):
        """A deleted coded byte frees only half a byte on each node, so a large amount fits only after another encode."""
        if size > self.ITEM_BYTES and self.s.free_bytes() < 2 * size:
            self.encode()
        super().write_again(size)


class NumberedLoad(Load):
    """The items are numbers, from which their content follows."""

    def __init__(self, store):
        super().__init__(store)
        self.numbers, self.noise = itertools.count(), random.Random(1).randbytes(self.ITEM_BYTES)

    def content(self, number):
        at = number * 4099 % self.ITEM_BYTES
        return self.noise[at:] + self.noise[:at]

    def write(self, count):
        for stored in range(count):
            if not self.store(number := next(self.numbers)):
                return stored
            self.items.append(number)
        return count

    def wrong_items(self):
        return [number for number in self.items if self.read(number) != self.content(number)]


class Objects(NumberedLoad):
    ITEM_BYTES = 4 * MIB
    BUCKET = 'photos'

    def __init__(self, store):
        super().__init__(store)
        self.s3 = store[0].wait_serving().client()
        self.s3.create_bucket(self.BUCKET)

    def store(self, number):
        if (response := self.s3.put(self.BUCKET, str(number), self.content(number))).status == 507:
            return False
        response.must()
        return True

    def read(self, number):
        return self.s3.get(self.BUCKET, str(number)).body

    def delete(self, items):
        self.s[0].wait_serving()
        for number in items:
            self.s3.delete(self.BUCKET, str(number)).must()

    def purge(self):
        self.s.must('purge', f's3://{self.BUCKET}')
        super().purge()


class Disk(NumberedLoad):
    """The items are the extents of a virtual disk, which by default is larger than the store.  A full store does not reject a write
    but delays it, so the store counts as full when it is low on space and a write has waited for STALL_S."""
    ITEM_BYTES = MIB
    NAME = 'vm'
    STALL_S = 10

    def __init__(self, store, size=None):
        super().__init__(store)
        size = size or 4 * store.offered_bytes // MIB * MIB
        store.wait('the disk', lambda: store.tool('nbd', 'create', f'-size={size}', self.NAME)[0] == 0)
        self.client, self.stalled = self.connect(), None

    def connect(self):
        def once():
            with contextlib.suppress(OSError, nbd.Rejected):
                return nbd.Client(self.s.nbd_socket, self.NAME)
        return self.s.wait('the NBD gateway', once)

    def store(self, number):
        """A stalled write keeps its connection, so that the other requests do not wait behind it."""
        self.client.submit(nbd.WRITE, number * MIB, data=self.content(number))
        end = time.monotonic() + PATIENCE_S
        while not self.client.has_input(self.STALL_S):
            if self.stalled is None and self.s.is_low():
                self.stalled, self.client = self.client, self.connect()
                return False
            if time.monotonic() > end:
                raise TimeoutError(f'a write stalls\n{self.s.describe()}')
        if error := self.client.reply().error:
            raise nbd.RequestFailed(error)
        return True

    def read(self, number):
        return self.client.read(number * MIB, MIB)

    def delete(self, items):
        for number in items:
            self.client.trim(number * MIB, MIB)

    def overwrite(self, times):
        """Writes the whole disk in order, and then that often in random order, and verifies each pass.  Returns the reports of fio."""
        report = os.path.join(directory := temp_dir(), 'report')
        status, text = run(['fio', '--output-format=json', f'--output={report}', '--ioengine=nbd', '--iodepth=16', '--verify=crc32c',
                            f'--uri=nbd+unix:///{self.NAME}?socket={self.s.nbd_socket}', f'--max_latency={PATIENCE_S}s',
                            '--name=fill', '--rw=write', '--bs=1m', '--do_verify=0',
                            *(option for n in range(times) for option in
                              (f'--name=pass{n}', '--stonewall', '--rw=randwrite', '--bs=64k', f'--randseed={n + 1}'))],
                           PATIENCE_S + self.s.offered_bytes // MIB, cwd=directory)
        if status != 0:
            raise RuntimeError(f'fio exited with {status}: {text[-2000:]}\n{self.s.describe()}')
        text = pathlib.Path(report).read_text()
        return json.loads(text[text.index('{'):])['jobs']
