"""The block devices that are compared, and the file systems that the reference workloads run on."""
import contextlib
import glob
import json
import os
import shutil
import subprocess
import time
from collections.abc import Iterator

import clients
import commands
import rados
import servers
from kit.client import metric
from kit.process import Process
from kit.system import free_port
from kit.wait import wait_for
from slowdisk import Unavailable, sh

MIB, GIB = 1 << 20, 1 << 30
DFS_KINDS = 'dfs', 'dfs-apart', 'baseline'  # the second has `dfs nbd` as a separate process, and the others `dfs server -nbd`
QUIET_CORES, QUIET_LIMIT_S = 0.2, 5


def require(*programs):
    if missing := [p for p in programs if shutil.which(p) is None]:
        raise Unavailable('no ' + missing[0])


def flushed_files(directory: str) -> Iterator[int]:
    """Yields a descriptor of each file below a directory."""
    os.sync()
    for path in glob.glob(os.path.join(directory, '**'), recursive=True):
        with contextlib.suppress(FileNotFoundError):  # a vacuum may have removed it
            if os.path.isfile(path):
                with open(path, 'rb') as f:
                    yield f.fileno()


def evict(directory):
    """Removes the files below a directory from the page cache."""
    for fd in flushed_files(directory):
        os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_DONTNEED)


def preload(directory: str, since_s: float) -> None:
    """Reads the files below a directory into the page cache, if they have changed since that time."""
    for fd in flushed_files(directory):
        while os.fstat(fd).st_mtime >= since_s and os.read(fd, MIB):
            pass


def rate_until_flushed(count: int, rate: float) -> float:
    """So many writes have just ended at that rate.  Returns their rate with the time that it takes to flush them."""
    began = time.monotonic()
    os.sync()
    return count / (count / rate + time.monotonic() - began)


def shorten_waits(scale):
    """A shortened run only checks that the benchmark works, possibly on a busy machine."""
    global QUIET_LIMIT_S
    QUIET_LIMIT_S *= min(scale, 1)


def wait_until_quiet():
    """Waits for the background work of the previous run, such as a checkpoint, so that it does not slow the next one."""
    limit = time.monotonic() + QUIET_LIMIT_S
    while time.monotonic() < limit:
        before = clients.machine_busy_s()
        time.sleep(0.2)
        if clients.machine_busy_s() - before <= 0.2 * QUIET_CORES:
            return


class Device:
    """A subclass sets `engine` to fio's options for it, and `directory` to where its bytes are.  `processes` has, by name, the
    servers.Running whose CPU time is reported."""
    engine, wrap, environment, directory, processes = (), (), None, None, {}

    def fio(self, *options):
        """Returns fio's report of one job, with the seconds of CPU time by process added as `cpu_s`."""
        argv = [*self.wrap, 'fio', '--name=job', '--output-format=json', '--group_reporting', '--randrepeat=0', *self.engine, *options]
        commands.note(argv, self.directory)
        before = {name: x.cpu_s() for name, x in self.processes.items()}
        text = subprocess.run(argv, capture_output=True, text=True, timeout=600, check=True, env=self.environment).stdout
        job = json.loads(text[text.index('{'):])['jobs'][0]
        if job['error']:
            raise RuntimeError(f"fio reports error {job['error']}")
        job['cpu_s'] = {name: x.cpu_s() - before[name] for name, x in self.processes.items()}
        job['cpu_s']['fio'] = (job['usr_cpu'] + job['sys_cpu']) / 100 * job['job_runtime'] / 1000
        return job

    def fill(self, size_bytes):
        return self.fio('--rw=write', '--bs=1m', '--iodepth=8', '--fsync=8', f'--size={size_bytes}')

    def make_cold(self):
        evict(self.directory)


class NbdDevice(Device):
    def __init__(self, directory, socket_path, export='', port=None):
        self.directory = directory
        self.uri = f'nbd://{servers.IP}:{port}/{export}' if port else f'nbd+unix:///{export}?socket={socket_path}'
        self.engine = ['--ioengine=nbd', f'--uri={self.uri}']


class VirtualDisk(NbdDevice):
    def __init__(self, gateway, name, port=None):
        super().__init__(gateway.setup.data, gateway.socket_path, name, port)
        self.gateway, self.processes = gateway, {'nbd': gateway}

    def make_cold(self):
        super().make_cold()
        evict(f'/proc/{self.gateway.process.pid}/fd')  # the file of the read cache has no name


@contextlib.contextmanager
def nbdkit_with(directory, *plugin, port=None):
    require('nbdkit', 'fio')
    socket_path = os.path.join(directory, 'nbdkit.sock')
    address = ['--ipaddr', servers.IP, '--port', str(port)] if port else ['--unix', socket_path]
    process = Process(['nbdkit', '--foreground', *address, *plugin], directory, 'nbdkit')
    commands.note(process.argv, directory)
    try:
        wait_for('the socket of nbdkit', lambda: process.listens(port) if port else os.path.exists(socket_path))
        device = NbdDevice(directory, socket_path, port=port)
        device.processes = {'nbd': servers.Running('nbdkit', process, '')}
        yield device
    finally:
        process.end()


@contextlib.contextmanager
def nbdkit(directory, size_bytes, flushes=False):
    """nbdkit's file plugin on a preallocated file, which it keeps out of the page cache.  With `flushes` it flushes every write."""
    image = os.path.join(directory, 'nbdkit.img')
    plugin = ['file', image, 'cache=none']
    if flushes:
        plugin = ['--filter=fua', *plugin, 'fuamode=force']
    with open(image, 'wb') as f:
        os.posix_fallocate(f.fileno(), 0, size_bytes)
    try:
        with nbdkit_with(directory, *plugin) as device:
            yield device
    finally:
        os.unlink(image)


class RbdImage(Device):
    """An image in a running rados.Ceph, through librbd without its cache."""

    def __init__(self, ceph, size_bytes):
        ceph.do('rbd', 'create', f'{rados.POOL}/image', f'--size={size_bytes // MIB}M')
        self.ceph, self.directory = ceph, ceph.folder
        self.engine = ['--ioengine=rbd', '--clientname=admin', f'--pool={rados.POOL}', '--rbdname=image']
        self.environment = {**os.environ, 'CEPH_CONF': ceph.conf, 'CEPH_ARGS': '--rbd_cache=false'}

    def make_cold(self):
        self.ceph.drop_cache()
        super().make_cold()


class Gateway(servers.Running):
    """`dfs nbd` on a Unix socket and on `port`, for the store of `setup`.  It is a context manager."""

    def __init__(self, setup, name='gateway', cache_bytes=0, options=()):
        self.setup, self.socket_path = setup, os.path.join(setup.data, name + '.sock')
        self.port, self.metrics_port = free_port(), free_port()
        argv = [setup.dfs, 'nbd', '-master', setup.master, '-unix', self.socket_path, '-dir', os.path.join(setup.data, name),
                '-listen', f'{servers.IP}:{self.port}', '-cacheMB', str(cache_bytes // MIB), '-metricsPort', str(self.metrics_port), *options]
        commands.note(argv, setup.data)
        super().__init__('dfs', Process(None, setup.data, name), '')
        self.argv = argv
        self.start()

    def start(self):
        self.process.spawn(self.argv)
        self.await_start()

    def await_start(self) -> None:
        wait_for('the gateway', lambda: self.process.must_live() or 'nbd+unix://' in self.process.last_log_text())

    def disk(self, name, port=None):
        return VirtualDisk(self, name, port)

    def restart(self):
        """A clean stop also moves the blocks that are in memory into segments."""
        self.stop()
        self.start()

    def command(self, *words):
        subprocess.run([self.setup.dfs, 'nbd', *words, '-master', self.setup.master], capture_output=True, timeout=60, check=True)

    def create(self, name, size_bytes):
        self.command('create', name, '-size', f'{size_bytes // MIB}m')
        return self.disk(name)

    def cache_hits(self):
        return metric(f'{servers.IP}:{self.metrics_port}', 'dfs_nbd_cache_hits_total') or 0

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.stop()


class ServerWithGateway(Gateway):
    """`dfs server -nbd`, which is the store of `setup` and its gateway in one process."""

    def __init__(self, setup: servers.Setup) -> None:
        self.setup, self.socket_path, self.port = setup, os.path.join(setup.folder(), 'server.sock'), free_port()
        server = servers.start_store(setup, 'dfs', ['-nbd', f'-nbd.unix={self.socket_path}', f'-nbd.listen={servers.IP}:{self.port}'])
        servers.Running.__init__(self, 'dfs', server.process, server.url)
        self.argv = server.process.argv
        self.await_start()


def start_disk(stack: contextlib.ExitStack, setup: servers.Setup, kind: str, baseline: str | None, size_bytes: int) -> VirtualDisk:
    """Returns the disk `bench` of a new store.  `kind` is one of DFS_KINDS, and only the first gets `setup` itself."""
    if kind != 'dfs':
        setup = servers.Setup(baseline if kind == 'baseline' else setup.dfs, setup.build, setup.mport + 40 * DFS_KINDS.index(kind))
    if kind != 'dfs-apart':
        return stack.enter_context(ServerWithGateway(setup)).create('bench', size_bytes)
    server = stack.enter_context(store(setup))
    disk = stack.enter_context(Gateway(setup)).create('bench', size_bytes)
    disk.processes['server'] = server
    return disk


@contextlib.contextmanager
def store(setup, kind='dfs'):
    server = servers.start_store(setup, kind)
    try:
        yield server
    finally:
        server.stop()


@contextlib.contextmanager
def fuse_mount(argv, mount_point, is_ready):
    """Runs a FUSE server until the end of the block, and yields its process."""
    if os.geteuid() != 0 or not os.path.exists('/dev/fuse'):
        raise Unavailable('a mount needs root and FUSE')
    os.mkdir(mount_point)
    directory, name = os.path.split(mount_point)
    process = Process(argv, directory, name)
    commands.note(argv, directory)
    try:
        wait_for(f'the mount of {argv[0]}', lambda: process.must_live() or is_ready())
        yield process
    finally:
        subprocess.run(['umount', '--lazy', mount_point], capture_output=True, check=False)
        process.kill()


@contextlib.contextmanager
def ext4_in(image, mount_point):
    """Mounts a new ext4 on a loop device on the file `image`, and yields the name of that device."""
    require('losetup', 'mkfs.ext4')
    if os.geteuid() != 0:
        raise Unavailable('a loop device needs root')
    with contextlib.ExitStack() as stack:
        loop = sh('losetup', '--find', '--show', '--direct-io=on', image)
        stack.callback(sh, 'losetup', '--detach', loop)
        sh('mkfs.ext4', '-q', '-E', 'nodiscard,lazy_itable_init=0,lazy_journal_init=0', loop)
        os.mkdir(mount_point)
        sh('mount', loop, mount_point)
        stack.callback(sh, 'umount', mount_point)
        yield os.path.basename(loop)


@contextlib.contextmanager
def ext4_on(device):
    """Yields the mount point of a new ext4 on the device.  nbdfuse works without the kernel's NBD driver."""
    require('nbdfuse')
    fuse, mount_point = (os.path.join(device.directory, name) for name in ('nbdfuse', 'ext4'))
    image = os.path.join(fuse, 'nbd')
    with fuse_mount(['nbdfuse', fuse, device.uri], fuse, lambda: os.path.exists(image)), ext4_in(image, mount_point):
        yield mount_point
