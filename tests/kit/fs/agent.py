"""A process that makes system calls as one user in one directory, when it is told to."""
import ctypes
import errno
import fcntl
import itertools
import mmap
import multiprocessing
import os
import random
import signal
import stat
import struct
import zlib

from kit.fs import acls
from kit.fs.mounts import c_call
from kit.wait import PATIENCE_S

MAPPED_BYTES = 1 << 16
SHARED_GROUP = 4000
SET_TIME_MAX = 10 ** 6  # an mtime below it was set explicitly
AT_FDCWD, MS_SYNC = -100, 4
FLOCK = struct.Struct('hhqqi')
RANGE_TYPES = {'shared': fcntl.F_RDLCK, 'exclusive': fcntl.F_WRLCK, 'unlock': fcntl.F_UNLCK}
FLOCK_TYPES = {'shared': fcntl.LOCK_SH, 'exclusive': fcntl.LOCK_EX, 'unlock': fcntl.LOCK_UN}
RANGE_COMMANDS = {'posix': (fcntl.F_SETLK, fcntl.F_SETLKW), 'ofd': (fcntl.F_OFD_SETLK, fcntl.F_OFD_SETLKW)}

# The module mmap would keep a descriptor open.
c_mmap = ctypes.CDLL(None, use_errno=True).mmap
c_mmap.restype = ctypes.c_ssize_t


def summary(data):
    return {'bytes': len(data), 'zeros': data.count(0), 'crc': zlib.crc32(data)}


def flags_of(names):
    return sum(getattr(os, 'O_' + name) for name in names.split())


def attributes(s, with_mtime):
    found = {'inode': s.st_ino, 'mode': oct(s.st_mode), 'links': s.st_nlink, 'owner': (s.st_uid, s.st_gid)}
    if not stat.S_ISDIR(s.st_mode):
        found['size'] = s.st_size
    if with_mtime:
        found['mtime'] = s.st_mtime if s.st_mtime < SET_TIME_MAX else 'recent'
    return found


class SystemCalls:
    """Runs in the agent.  `file` is a name that the caller has chosen for a descriptor."""
    mkdir, rmdir, unlink, symlink, readlink, chmod, chown = (os.mkdir, os.rmdir, os.unlink, os.symlink, os.readlink, os.chmod, os.chown)

    def link(self, old, new):
        """As link(2).  Without the argument, Python 3.14 follows a symbolic link, and the older Python of the guests does not."""
        os.link(old, new, follow_symlinks=False)
    umask, access = os.umask, os.access

    def __init__(self):
        self.fds, self.mappings, self.listing = {}, {}, None

    def rename(self, old, new, flags):
        c_call('renameat2', AT_FDCWD, old, AT_FDCWD, new, flags)

    def listdir(self, path):
        return sorted(os.listdir(path))

    def opendir(self, path):
        self.listing = os.scandir(path)

    def readdir(self, count):
        """The next names, or with None all that remain."""
        return [x.name for x in itertools.islice(self.listing, count)]

    def lstat(self, path, with_mtime):
        return attributes(os.lstat(path), with_mtime)

    def set_acl(self, path, text, name):
        acls.set_acl(path, text, name)

    def get_acls(self, path):
        return acls.get_acl(path), acls.get_acl(path, acls.DEFAULT), oct(os.stat(path).st_mode)

    def open(self, file, path, flags):
        self.fds[file] = os.open(path, flags_of(flags), 0o666)

    def close(self, file):
        os.close(self.fds.pop(file))

    def fstat(self, file, with_mtime):
        return attributes(os.fstat(self.fds[file]), with_mtime)

    def fchmod(self, file, mode):
        os.fchmod(self.fds[file], mode)

    def futimens(self, file, seconds):
        os.utime(self.fds[file], (seconds, seconds))

    def set_flags(self, file, flags):
        fcntl.fcntl(self.fds[file], fcntl.F_SETFL, flags_of(flags))

    def pread(self, file, offset, length):
        return summary(os.pread(self.fds[file], length, offset))

    def pwrite(self, file, offset, length, seed):
        return os.pwrite(self.fds[file], random.Random(seed).randbytes(length), offset)

    def ftruncate(self, file, size):
        os.ftruncate(self.fds[file], size)

    def fallocate(self, file, mode, offset, length):
        c_call('fallocate64', self.fds[file], mode, ctypes.c_int64(offset), ctypes.c_int64(length))

    def fsync(self, file):
        os.fsync(self.fds[file])

    def mmap(self, file):
        protection = mmap.PROT_READ | mmap.PROT_WRITE
        address = c_mmap(None, ctypes.c_size_t(MAPPED_BYTES), protection, mmap.MAP_SHARED, self.fds[file], ctypes.c_long(0))
        if address == -1:
            raise OSError(ctypes.get_errno(), 'mmap')
        self.mappings[file] = address

    def load(self, file, offset, length):
        return summary(ctypes.string_at(self.mappings[file] + offset, length))

    def store(self, file, offset, length, seed):
        ctypes.memmove(self.mappings[file] + offset, random.Random(seed).randbytes(length), length)

    def msync(self, file):
        c_call('msync', ctypes.c_void_p(self.mappings[file]), ctypes.c_size_t(MAPPED_BYTES), MS_SYNC)

    def munmap(self, file):
        c_call('munmap', ctypes.c_void_p(self.mappings.pop(file)), ctypes.c_size_t(MAPPED_BYTES))

    def lock(self, file, kind, how, start, length, waits):
        if kind == 'flock':
            fcntl.flock(self.fds[file], FLOCK_TYPES[how] | (0 if waits else fcntl.LOCK_NB))
        else:
            fcntl.fcntl(self.fds[file], RANGE_COMMANDS[kind][waits], FLOCK.pack(RANGE_TYPES[how], os.SEEK_SET, start, length, 0))

    def has_conflict(self, file, how, start, length):
        found = fcntl.fcntl(self.fds[file], fcntl.F_GETLK, FLOCK.pack(RANGE_TYPES[how], os.SEEK_SET, start, length, 0))
        return FLOCK.unpack(found)[0] != fcntl.F_UNLCK

    def die(self, signal_number):
        """Exits normally if the signal is 0.  It closes nothing first."""
        os.kill(os.getpid(), signal_number)
        os._exit(0)


def serve(pipe, directory, user):
    os.chdir(directory)
    os.umask(0)
    signal.signal(signal.SIGTERM, signal.SIG_DFL)
    os.setgroups([SHARED_GROUP])
    os.setgid(user)
    os.setuid(user)
    calls = SystemCalls()
    while pipe.poll(10 * PATIENCE_S):
        name, arguments = pipe.recv()
        try:
            result = getattr(calls, name)(*arguments)
        except OSError as e:
            result = errno.errorcode[e.errno]
        pipe.send(result)


class Agent:
    def __init__(self, directory, user):
        self.pipe, other = multiprocessing.Pipe()
        self.process = multiprocessing.get_context('fork').Process(target=serve, args=(other, directory, user), daemon=True)
        self.process.start()
        other.close()

    def call(self, name, *arguments):
        """The result of that method of SystemCalls, the name of its errno, or what has become of the process."""
        self.pipe.send((name, arguments))
        if not self.pipe.poll(PATIENCE_S):
            return 'no response'
        try:
            return self.pipe.recv()
        except EOFError:
            self.process.join(PATIENCE_S)
            return f'exit status {self.process.exitcode}'

    def end(self):
        self.process.kill()
        self.process.join(PATIENCE_S)
        self.pipe.close()
