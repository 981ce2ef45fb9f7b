"""Block volumes of `dfs csi`, on kernels without the NBD driver.  The script must have called mounts.isolate()."""
import atexit
import contextlib
import os
import pathlib
import signal
import subprocess
import sys

from kit.fs.csi import NodeDriver, SecureServer, capability
from kit.fs.mounts import processes_of
from kit.grpc_client import message
from kit.nbd import Disks, Gateway
from kit.process import Process
from kit.system import HERE, ROOT, temp_dir

PREFIX = 'k8s-'
CLASS = {'disks': PREFIX}
ONE_NODE, ONE_POD = 1, 6
EXT4, XFS = capability(ONE_NODE, fs_type='ext4'), capability(ONE_NODE, fs_type='xfs')
RAW = message({1: b'', 3: message({1: ONE_NODE})})
LOCKS = '/run/dfs-attach'


def disk_of(volume):
    return volume.removeprefix('nbd://')


class BlockStore(contextlib.ExitStack):
    """A running SecureServer, and a gateway on `host` that admits only keys.  `key` is the text of one for PREFIX."""

    def __init__(self, dfs, host='127.0.0.1'):
        super().__init__()
        self.server = self.enter_context(SecureServer(dfs).up())
        self.gateway = self.enter_context(Gateway(dfs, self.server.masters, [self.server.security, '-keysOnly'], host=host).start())
        self.disks = Disks(dfs, self.server.masters, [self.server.security])
        self.key = self.new_key(PREFIX + '*')

    def new_key(self, pattern):
        path = pathlib.Path(temp_dir(), 'key')
        self.disks.must('key', 'new', pattern, f'-gateway={self.gateway.label}', f'-keyFile={path}')
        return path.read_text()

    def names(self):
        """Of the disks that are not in the trash."""
        return sorted(x['Name'] for x in self.disks.ls()['Disks'] if x['Name'])


def loop_dfs(dfs):
    """The twin of that program which is built from disks/loop_dfs.c."""
    build = pathlib.Path(dfs).parent.resolve()
    build = build / 'build/release' if build == pathlib.Path(ROOT).resolve() else build
    twin = build / 'tests/disks/loop_dfs'
    if not twin.exists() or twin.stat().st_mtime < (build / 'libdfs.a').stat().st_mtime:
        raise RuntimeError(f'a program of the tests is missing or outdated: make {os.path.relpath(twin, ROOT)}')
    return str(twin)


class BlockNode(NodeDriver):
    """A node with a host name, devices and lock files of its own.  Like a container, each start of its driver has a new mount namespace,
    so the targets belong in a shared_directory()."""

    def __init__(self, dfs, key, host, *options):
        super().__init__(loop_dfs(dfs), key, f'-nodeId={host}', *options)
        self.devices, locks = pathlib.Path(temp_dir('/tmp/dfs-')), temp_dir()
        self.kernel = Process([sys.executable, f'{HERE}/vdisk/loop_driver.py', self.devices], self.directory, 'kernel')
        self.kernel.wait('the stand-in for the NBD driver', (self.devices / 'driver.sock').exists)
        self.env = {'LOOP_DRIVER': str(self.devices / 'driver.sock')}
        os.makedirs(LOCKS, exist_ok=True)
        enter = f'mount --bind {locks} {LOCKS}; hostname {host}; exec "$@"'
        self.command = ['unshare', '--mount', '--uts', '--propagation=unchanged', 'sh', '-ec', enter, 'sh', *self.command]
        atexit.register(self.kill_relays)

    def relays(self):
        return [pid for key in pathlib.Path(self.state).glob('*/key') for pid in processes_of(key)]

    def kill_relays(self):
        for pid in self.relays():
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)

    def __exit__(self, *_):
        super().__exit__()
        self.kernel.abort()


def shared_directory():
    """One whose mounts propagate between the script and the nodes that it starts afterwards, like kubelet's."""
    path = pathlib.Path(temp_dir()).resolve()
    subprocess.run(['mount', '--bind', '--make-shared', path, path], check=True)
    atexit.register(subprocess.run, ['umount', '--lazy', path])
    return path
