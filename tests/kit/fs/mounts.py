"""Real mounts.  They need root and /dev/fuse, and do not work in the simulation.

    o = arguments(__doc__)
    checks = Checks()
    isolate(checks)
    with FsServer(o.dfs).up() as server, mounted(server, server.create('home'), 2) as (a, b):
        (a / 'f').write_text('x')

The script has a mount namespace of its own, so no mount outlives its processes.  Starting a program closes copies of the
script's descriptors: that commits their files, and waits for a mount that is frozen."""
import atexit
import contextlib
import ctypes
import errno
import functools
import glob
import itertools
import os
import pathlib
import re
import signal
import socket
import stat
import struct
import subprocess

from kit.process import Process
from kit.system import run, temp_dir
from kit.wait import PATIENCE_S

CLONE_NEWNS, MNT_FORCE, MNT_DETACH = 0x20000, 1, 2
CLONE_NEWUTS = 0x4000000
NOBODY = 65534
AS_USER = ['setpriv', f'--reuid={NOBODY}', f'--regid={NOBODY}', '--clear-groups']
MODES = {'default': [], 'writeback': ['-o', 'writeback']}  # the options of each
libc = ctypes.CDLL(None, use_errno=True)
_numbers = itertools.count(1)


def isolate(checks):
    """Call it first, before any thread is started.  It skips the script if this machine cannot mount."""
    if not os.access('/dev/fuse', os.R_OK | os.W_OK) or libc.unshare(CLONE_NEWNS) != 0:
        checks.skip_all('mounts need root and /dev/fuse')
    subprocess.run(['mount', '--make-rprivate', '/'], check=True)


@contextlib.contextmanager
def covered(path, *source):
    """Mounts something over a path, which only this script sees."""
    subprocess.run(['mount', *source, path], check=True)
    try:
        yield pathlib.Path(path)
    finally:
        subprocess.run(['umount', '--lazy', path], check=True)


@contextlib.contextmanager
def own_devices():
    """A /dev as udev makes it, with a system log.  Yields the socket of that."""
    devices = {name: os.stat('/dev/' + name).st_rdev for name in ('null', 'urandom', 'fuse')}
    with covered('/dev', '-t', 'tmpfs', 'tmpfs') as dev, socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as log:
        for name, number in devices.items():
            os.mknod(dev / name, stat.S_IFCHR, number)
            (dev / name).chmod(0o666)
        log.bind('/dev/log')
        log.settimeout(PATIENCE_S)
        yield log


def use_host_name(name):
    """Only this script and its programs see it."""
    c_call('unshare', CLONE_NEWUTS)
    socket.sethostname(name)


def table_entry(path):
    """{'device', 'type', 'source', 'options'} of the uppermost mount on that path, or None.  The mount is not touched."""
    found = None
    for line in pathlib.Path('/proc/self/mountinfo').read_text(errors='replace').splitlines():
        own, shared = (part.split(' ') for part in line.split(' - ', 1))
        if own[4] == str(path):
            found = {'device': own[2], 'type': shared[0], 'source': shared[1], 'options': {*own[5].split(','), *shared[2].split(',')}}
    return found


def processes_of(path):
    """The ids of the processes that have this mount point on their command line.  This finds a mount in the background."""
    found = []
    for file in glob.glob('/proc/[0-9]*/cmdline'):
        with contextlib.suppress(OSError):
            if os.fsencode(path) in pathlib.Path(file).read_bytes().split(b'\0'):
                found.append(int(file.split('/')[2]))
    return found


def force_unmount(path):
    """Fails every request that waits, and removes all mounts on the path."""
    while libc.umount2(os.fsencode(path), MNT_FORCE | MNT_DETACH) == 0:
        pass


def _clear(path):
    force_unmount(path)
    for pid in processes_of(path):
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)


def mount_point():
    """A new empty directory that any user can reach.  It is unmounted at the exit, before the temporary directories are removed."""
    path = pathlib.Path(temp_dir()).resolve() / 'mnt'
    path.parent.chmod(0o755)
    path.mkdir()
    atexit.register(_clear, path)
    return path


@functools.cache
def _connections():
    path = mount_point()
    c_call('mount', 'fusectl', path, 'fusectl', ctypes.c_ulong(0), None)
    return path


class Mount(Process):
    """A `dfs mount -foreground` of `source`, such as 'home', 'home/dir' or 'home@monday'.  It is created stopped.  `cluster` has `dfs` and
    `masters`.  `mount / 'name'` is a pathlib.Path.  `wrap` is a command to run it under.  A `with` block starts it.  At the end of the
    block it must exit with 0 after `umount`, unless the block has failed or has stopped it."""

    def __init__(self, cluster, source, options=(), env=None):
        self.path = mount_point()
        super().__init__(None, str(self.path.parent), f'mount{next(_numbers)}', env)
        self.cluster, self.source, self.options, self.wrap = cluster, source, list(options), []

    def __truediv__(self, name):
        return self.path / name

    def __fspath__(self):
        return str(self.path)

    def __enter__(self):
        return self.up()

    def __exit__(self, failure, *_):
        try:
            if failure:
                print('\n#   '.join([f'# the end of the log of {self}:', *self.log_text().splitlines()[-10:]]), flush=True)
            elif self.running and (status := self.unmount()) != 0:
                raise RuntimeError(f'{self} exited with {status}:\n{self.last_log_text()[-3000:]}')
        finally:
            self.abort()
            force_unmount(self.path)

    def start(self):
        """Does not wait.  It first removes the mount of a process that was killed."""
        force_unmount(self.path)
        self.spawn([*self.wrap, self.cluster.dfs, 'mount', '-foreground', '-master=' + self.cluster.masters, *self.options, self.source,
                    str(self.path)])
        return self

    def up(self):
        self.start().wait(f'{self} to mount', self.is_mounted)
        return self

    def is_mounted(self):
        return table_entry(self.path) is not None

    def unmount(self):
        """Runs `umount`, and returns the exit status of the mount's process.  No file may be open."""
        self.must_live()
        status, output = run(['umount', self.path], PATIENCE_S)
        if status != 0:
            raise RuntimeError(f'umount of {self}: {output}')
        self.running = False
        return self.p.wait(PATIENCE_S)

    def waiting(self):
        """The number of requests that have no response yet."""
        return int((_connections() / table_entry(self.path)['device'].split(':')[1] / 'waiting').read_text())

    def wait_idle(self) -> None:
        """Waits until all threads sleep, and so have no invalidation left for the kernel."""
        def states() -> set[str]:
            return {x.read_text().rpartition(') ')[2][0] for x in pathlib.Path(f'/proc/{self.pid}/task').glob('*/stat')}
        self.wait(f'{self} to be idle', lambda: states() == states() == {'S'})  # one scan can miss work that passes between threads

    def wait_blocked(self, requests=1):
        """Waits until so many requests have no response, and the process has read them unless it is frozen."""
        self.wait(f'a request to {self}', lambda: self.waiting() >= requests)
        if not self.frozen:  # requests are read in order, and this one is answered without the cluster
            assert error_of(os.getxattr, self.path, 'system.none') == errno.EOPNOTSUPP


@contextlib.contextmanager
def mounted(cluster, source, count, options=()):
    """A list of so many Mounts of one file system."""
    with contextlib.ExitStack() as stack:
        yield [stack.enter_context(Mount(cluster, source, options)) for _ in range(count)]


def error_of(function, *arguments, **keywords):
    """The errno with which the call fails, or 0."""
    try:
        function(*arguments, **keywords)
    except OSError as e:
        return e.errno
    return 0


def c_call(name, *arguments):
    """Calls a function of the C library that returns -1 and sets errno.  Unlike the module os, it does not repeat after EINTR."""
    result = getattr(libc, name)(*(os.fsencode(x) if isinstance(x, (str, os.PathLike)) else x for x in arguments))
    if result == -1:
        raise OSError(ctypes.get_errno(), name)
    return result


def kernel_version():
    """Such as (6, 1)."""
    return tuple(int(x) for x in re.findall(r'\d+', os.uname().release)[:2])


def kernels_size(fd):
    """The size at which a read ends if the kernel discards the response to its GETATTR."""
    at_empty_path, at_statx_dont_sync, statx = 0x1000, 0x4000, ctypes.create_string_buffer(256)
    c_call('statx', fd, '', at_empty_path | at_statx_dont_sync, 0, statx)
    return struct.unpack_from('Q', statx, 40)[0]


@contextlib.contextmanager
def opened(path, flags=os.O_RDWR | os.O_CREAT):
    """A descriptor.  An error of close() is raised."""
    fd = os.open(path, flags, 0o644)
    try:
        yield fd
    finally:
        os.close(fd)


@contextlib.contextmanager
def as_user():
    """The calling thread accesses files as NOBODY, whose id this yields."""
    libc.setfsgid(NOBODY)
    libc.setfsuid(NOBODY)
    try:
        yield NOBODY
    finally:
        libc.setfsuid(0)
        libc.setfsgid(0)
