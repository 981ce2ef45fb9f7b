"""The shared file systems that are compared.  Each has one server with one replica, and the default options of its mounts."""
import contextlib
import copy
import os
import pathlib
import shutil
import subprocess

import block_devices
import rados
import servers
from kit.fs.mounts import c_call, CLONE_NEWNS
from kit.process import Process
from kit.system import free_port, temp_dir, weed_binary
from kit.wait import wait_for
from slowdisk import Unavailable, sh

CLONE_NEWNET = 0x40000000
MOOSEFS = pathlib.Path(servers.ROOT, 'build/moosefs/usr')
MOOSEFS_IP = '192.0.2.1'  # its chunk server rejects a master in 127.0.0.0/8


def isolate():
    """Gives this process its own mounts and network.  Call it before any thread is started."""
    if os.geteuid() != 0 or not os.path.exists('/dev/fuse'):
        raise Unavailable('a mount needs root and FUSE')
    c_call('unshare', CLONE_NEWNS | CLONE_NEWNET)
    sh('mount', '--make-rprivate', '/')
    sh('ip', 'link', 'set', 'lo', 'up')
    sh('ip', 'address', 'add', MOOSEFS_IP + '/32', 'dev', 'lo')


class FileSystem:
    """`points` are the mount points, and `mounts` their servers.Running.  `directory` has the files of the server.

    With `awaits_flush`, the reference workloads time a write until those files are flushed.  `with_writeback` is the same file system with
    mounts that do not wait for a flush, if these do."""
    awaits_flush, with_writeback = False, None

    def __init__(self, name, stack, directory):
        self.name, self.stack, self.directory, self.points, self.mounts, self.made = name, stack, directory, [], [], 0

    def mount(self, count, command):
        """`command` gives the command line for a mount point."""
        for _ in range(count):
            point = os.path.join(temp_dir('dfs-bench-'), 'mount')
            process = self.stack.enter_context(block_devices.fuse_mount(command(point), point, lambda point=point: os.path.ismount(point)))
            self.points.append(point)
            self.mounts.append(servers.Running(self.name, process, ''))
        return self

    @contextlib.contextmanager
    def directories(self, count, mounts=1):
        """Yields a function that returns the paths of so many new directories, spread over so many mounts from the given one on."""
        self.made += 1

        def paths(first_mount=0):
            return [os.path.join(self.points[(first_mount + i % mounts) % len(self.points)], f'{self.made}.{i}') for i in range(count)]
        for path in paths():
            os.mkdir(path)
        yield paths
        for path in paths():
            shutil.rmtree(path)

    def make_cold(self):
        block_devices.evict(self.directory)

    def make_warm(self, since_s: float) -> None:
        block_devices.preload(self.directory, since_s)

    def flushed(self) -> FileSystem:
        other = copy.copy(self)
        other.awaits_flush = True
        return other


def start_dfs(stack, setup, *options):
    stack.callback(servers.start_store(setup, 'dfs', ['-fs', f'-fs.port.peer={setup.other}', *options]).stop)


def dfs(stack, setup, count, name='bench', *mount_options):
    """A new file system of the server that start_dfs() has started."""
    sh(setup.dfs, 'fs', 'create', name, '-master', setup.master)
    return FileSystem('dfs', stack, os.path.join(setup.data, 'v')).mount(count, lambda point: [
        setup.dfs, 'mount', '-foreground', '-master', setup.master, *mount_options, name, point])


def seaweedfs(stack, setup, count, *mount_options):
    setup.weed = weed_binary()
    stack.enter_context(block_devices.store(setup, 'weed'))
    port, grpc_port = free_port(), free_port()
    filer = Process([setup.weed, '-logdir', setup.data, 'filer', f'-ip={servers.IP}', f'-ip.bind={servers.IP}', f'-port={port}',
                     f'-port.grpc={grpc_port}', f'-master={setup.master_of_weed}', '-defaultStoreDir=.'], setup.data, 'filer')
    stack.callback(filer.kill)
    servers.wait_for_port(grpc_port)
    return FileSystem('`weed mount`', stack, os.path.join(setup.data, 'v')).mount(count, lambda point: [
        setup.weed, '-logdir', setup.data, 'mount', f'-filer={servers.IP}:{port}.{grpc_port}', f'-dir={point}', f'-cacheDir={point}.cache',
        *mount_options])


def moosefs(stack, count):
    if not (MOOSEFS / 'sbin/mfsmaster').exists():
        raise Unavailable('no MooseFS')
    home = pathlib.Path(temp_dir('dfs-bench-'))
    for name in 'mfsmaster', 'mfschunkserver', 'chunks':
        (home / name).mkdir()
    (home / 'mfsmaster/metadata.mfs').write_text('MFSM NEW')
    (home / 'exports').write_text('* / rw,alldirs,admin,maproot=0:0\n')
    (home / 'disks').write_text(f'{home}/chunks\n')
    for name, lines in (('mfsmaster', f'EXPORTS_FILENAME = {home}/exports'),
                        ('mfschunkserver', f'MASTER_HOST = {MOOSEFS_IP}\nHDD_CONF_FILENAME = {home}/disks')):
        (home / f'{name}.cfg').write_text(f'WORKING_USER = root\nWORKING_GROUP = root\nNICE_LEVEL = 0\nDATA_PATH = {home}/{name}\n{lines}\n')
        stack.callback(Process([str(MOOSEFS / 'sbin' / name), '-f', '-c', f'{home}/{name}.cfg', 'start'], str(home), name).kill)
        servers.wait_for_port(9421)
    system = FileSystem('MooseFS', stack, str(home / 'chunks')).mount(count, lambda point: [
        str(MOOSEFS / 'bin/mfsmount'), '-f', '-H', MOOSEFS_IP, '-o', 'mfsnice=0', point])
    subprocess.run([MOOSEFS / 'bin/mfssetgoal', '1', system.points[0]], capture_output=True, check=True)
    wait_for('the chunk server', lambda: os.statvfs(system.points[0]).f_bavail > 0)
    return system


class CephFs(FileSystem):
    """One monitor, one OSD and one metadata server, with mounts by ceph-fuse.  The servers listen from `port` on."""

    def __init__(self, stack: contextlib.ExitStack, port: int, count: int) -> None:
        block_devices.require('ceph-mds', 'ceph-fuse')
        self.ceph = stack.enter_context(rados.Ceph(temp_dir('dfs-bench-'), port))
        super().__init__('CephFS', stack, self.ceph.folder)
        self.ceph.start_file_system()
        self.mount(count, lambda point: ['ceph-fuse', '-c', self.ceph.conf, '-f', f'--admin-socket={point}.asok', '--pid-file=', point])

    def make_cold(self) -> None:
        self.ceph.drop_cache()
        super().make_cold()
