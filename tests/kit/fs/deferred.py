"""A file system with deferred writes.  The injected bug `no_drain` keeps them in the metadata for as long as a case needs."""
import contextlib
import os

from kit.client import metric
from kit.fs.faults import test_program
from kit.fs.mounts import Mount, opened
from kit.fs.servers import FsGateway
from kit.node import Server
from kit.s3.servers import SERVER_OPTIONS
from kit.system import free_port, small_disk, temp_dir

KIB, MIB = 1 << 10, 1 << 20
BATCH_MAX, QUEUE_MAX = 64 * KIB, 64 * MIB


class Gateway(FsGateway):
    """It does not drain before allow_drain()."""

    def __init__(self, dfs, masters):
        self.metrics_port = free_port()
        super().__init__(dfs, masters, [f'-metricsPort={self.metrics_port}'], {'MISTAKE': 'no_drain'})
        self.dfs = test_program(dfs, 'mistaken')
        self.up()
        self.dfs = dfs

    def metric(self, name):
        return metric(f'127.0.0.1:{self.metrics_port}', 'dfs_fs_' + name)

    def wait_deferred(self, count):
        self.wait(f'{count} deferred bytes', lambda: self.metric('deferred_bytes') == count)

    def allow_drain(self):
        self.kill().up()
        self.must('info', 'home')

    def wait_drained(self, count):
        self.wait(f'{count} drained bytes', lambda: self.metric('drained_bytes_total') >= count)
        self.wait_deferred(0)

    def check_rows(self, c):
        status, text = self.fs('check')
        c.ok('`dfs fs check` finds nothing', status == 0, text)


def wait_for_ssd(gateway, mount):
    def is_deferred():
        with opened(mount / 'probe') as fd:
            os.write(fd, bytes(BATCH_MAX))
            os.ftruncate(fd, 1)
            os.pwrite(fd, b'x', 0)
        return gateway.metric('deferred_commits_total') > 0
    gateway.wait('the journal to use the SSD', is_deferred)


@contextlib.contextmanager
def site(c, dfs, data=None):
    """A gateway, and a mount of `home` that has a key.  The SSD is a tmpfs, because a journal avoids a disk that is slow or 80% full."""
    with contextlib.ExitStack() as stack:
        ssd = stack.enter_context(small_disk('1g'))
        server = Server(dfs, options=[*SERVER_OPTIONS, f'-volume.journalDir={ssd}', *([f'-dir={data}'] if data else [])])
        stack.callback(server.abort)
        gateway = stack.enter_context(Gateway(dfs, server.full))
        key = '-keyFile=' + os.path.join(temp_dir(), 'key')
        gateway.must('key', 'new', gateway.create('home'), key)
        mount = stack.enter_context(Mount(gateway, 'home', [key]))
        wait_for_ssd(gateway, mount)
        yield gateway, mount
        gateway.check_rows(c)


def append_in_batches(path, content, batch_bytes):
    with opened(path, os.O_WRONLY | os.O_CREAT | os.O_APPEND) as fd:
        for start in range(0, len(content), batch_bytes):
            os.write(fd, content[start:start + batch_bytes])
            os.fsync(fd)


def write_samples(gateway, mount, rng):
    """Returns {name: content} and the number of deferred bytes.  The log has more of them than fit in one layout."""
    files = {name: bytearray(rng.randbytes(size)) for name, size in
             {'inline': 8 * KIB, 'smallest': 8 * KIB + 1, 'largest': BATCH_MAX, 'needle': BATCH_MAX + 1, 'patched': MIB}.items()}
    for name, content in files.items():
        (mount / name).write_bytes(content)
    files['log'] = rng.randbytes(1500000)
    append_in_batches(mount / 'log', files['log'], 50000)
    with opened(mount / 'patched') as fd:
        for offset in range(10000, 1000000, 100000):
            files['patched'][offset:offset + 3000] = rng.randbytes(3000)
            os.pwrite(fd, files['patched'][offset:offset + 3000], offset)
    deferred = sum(len(files[name]) for name in ('smallest', 'largest', 'log')) + 10 * 3000
    gateway.wait_deferred(deferred)
    return files, deferred


def differing(cluster, source, files):
    with Mount(cluster, source) as mount:
        return [name for name, content in files.items() if (mount / name).read_bytes() != content]
