"""System calls on a mount, which go over a socket: in the simulation to tests/nemesis/mount_driver.c, and on a real kernel to this file as
a program.  That is a process of its own, because a child of the script would inherit the open files, and wait for a stalled mount
when it closes them."""
import contextlib
import errno
import fcntl
import os
import socket
import struct
import subprocess
import sys

(OPEN, READ, WRITE, LOCK, CLOSE, RENAME, TRUNCATE, LOCK_RANGE, UNLINK, MKDIR, RMDIR, FSYNC, SET_ATTRIBUTES, GET_ACL, SET_ACL,
 READ_DIRECT, LIST, LINK, STAT, CHMOD, CHOWN) = range(21)
ACL_NAMES = 'system.posix_acl_access', 'system.posix_acl_default'
HEADER = struct.Struct('III')  # the call, its argument and the length of its data; in a response the argument is the errno
STATUS = struct.Struct('III')  # the mode, the owner and the group
FILE_BYTES_MAX = 512 << 10
DIRECT_READ_BYTES = 128 << 10


def send(connection, kind, argument, data):
    connection.sendall(HEADER.pack(kind, argument, len(data)) + data)


def receive(reader):
    """(kind, argument, data), or None at the end of the connection."""
    if len(header := reader.read(HEADER.size)) == HEADER.size:
        kind, argument, length = HEADER.unpack(header)
        if len(data := reader.read(length)) == length:
            return kind, argument, data
    return None


class Calls:
    """One thread of an application, with at most one open file.  A call raises OSError."""

    def __init__(self, connection, process=None):
        self.connection, self.reader, self.process = connection, connection.makefile('rb'), process

    @classmethod
    def in_process(cls, mount_point, in_new_session=False):
        ours, theirs = socket.socketpair()
        with theirs:
            command = [sys.executable, '-IS', __file__, mount_point]
            return cls(ours, subprocess.Popen(command, stdin=theirs, start_new_session=in_new_session))

    def close(self):
        self.reader.close()
        self.connection.close()
        if self.process:
            self.process.wait()

    def call(self, kind, argument=0, data=b''):
        send(self.connection, kind, argument, data)
        _, error, data = receive(self.reader) or (0, errno.ENOTCONN, b'')
        if error:
            raise OSError(error, os.strerror(error))
        return data

    def open(self, name: str, flags: int) -> None:
        self.call(OPEN, flags, name.encode())

    @contextlib.contextmanager
    def closing_file(self):
        try:
            yield
        finally:
            self.call(CLOSE)

    @contextlib.contextmanager
    def opened(self, name, flags):
        self.open(name, flags)
        with self.closing_file():
            yield

    def read(self):
        """Reads from the start until read() returns nothing."""
        return self.call(READ)

    def read_direct(self, offset: int) -> bytes:
        """Reads DIRECT_READ_BYTES of a file that was opened with O_DIRECT."""
        return self.call(READ_DIRECT, offset)

    def write(self, data, offset=0):
        self.call(WRITE, offset, data)

    def lock(self, is_locked):
        """An exclusive flock() that waits, or its release."""
        self.call(LOCK, is_locked)

    def lock_range(self, is_exclusive):
        """An fcntl() lock on the first byte, which waits.  The close releases it."""
        self.call(LOCK_RANGE, is_exclusive)

    def truncate(self, size):
        self.call(TRUNCATE, size)

    def fsync(self):
        self.call(FSYNC)

    def set_attributes(self, mode):
        """As tar does: sets the times and the owner, both to 0, and then the mode."""
        self.call(SET_ATTRIBUTES, mode)

    def stat(self):
        """(mode, uid, gid)."""
        return STATUS.unpack(self.call(STAT))

    def chmod(self, mode):
        self.call(CHMOD, mode)

    def chown(self, number):
        """Sets both the owner and the group to that number."""
        self.call(CHOWN, number)

    def get_acl(self, is_default: bool = False) -> bytes:
        return self.call(GET_ACL, is_default)

    def set_acl(self, value: bytes, is_default: bool = False) -> None:
        self.call(SET_ACL, is_default, value)

    def read_file(self, name: str) -> bytes:
        with self.opened(name, os.O_RDONLY):
            return self.read()

    def write_file(self, name: str, content: bytes) -> None:
        """Creates the file, or overwrites its beginning."""
        with self.opened(name, os.O_CREAT | os.O_WRONLY):
            self.write(content)

    def list(self, name: str) -> list:
        """The sorted names of a directory."""
        with self.opened(name, os.O_RDONLY):
            return sorted(x for x in self.call(LIST).decode().split('\0') if x not in ('', '.', '..'))

    def link(self, name, new_name):
        self.call(LINK, 0, f'{name}\0{new_name}'.encode())

    def unlink(self, name):
        self.call(UNLINK, 0, name.encode())

    def mkdir(self, name):
        self.call(MKDIR, 0, name.encode())

    def rmdir(self, name):
        self.call(RMDIR, 0, name.encode())

    def rename(self, name, new_name):
        self.call(RENAME, 0, f'{name}\0{new_name}'.encode())


def serve(mount_point):
    """It keeps to the mount that it finds at its start, so that it never writes to the directory below a mount that was killed."""
    connection, fd = socket.socket(fileno=0), None
    try:
        os.chdir(mount_point)
        if os.stat('.').st_dev == os.stat(os.path.dirname(mount_point)).st_dev:
            return
    except OSError:
        return
    reader = connection.makefile('rb')
    while call := receive(reader):
        (kind, argument, data), error, content = call, 0, b''
        try:
            if kind == OPEN:
                fd = os.open(data, argument, 0o644)
            elif kind == READ:
                while more := os.pread(fd, FILE_BYTES_MAX, len(content)):
                    content += more
            elif kind == READ_DIRECT:
                content = os.pread(fd, DIRECT_READ_BYTES, argument)
            elif kind == LIST:
                content = '\0'.join(os.listdir(fd)).encode()
            elif kind == WRITE:
                while data:
                    written = os.pwrite(fd, data, argument)
                    data, argument = data[written:], argument + written
            elif kind == LOCK:
                fcntl.flock(fd, fcntl.LOCK_EX if argument else fcntl.LOCK_UN)
            elif kind == CLOSE:
                os.close(fd)
            elif kind == LOCK_RANGE:
                fcntl.lockf(fd, fcntl.LOCK_EX if argument else fcntl.LOCK_SH, 1)
            elif kind == TRUNCATE:
                os.ftruncate(fd, argument)
            elif kind == FSYNC:
                os.fsync(fd)
            elif kind == SET_ATTRIBUTES:
                os.utime(fd, (0, 0))
                os.chown(fd, 0, 0)
                os.chmod(fd, argument)
            elif kind == STAT:
                status = os.fstat(fd)
                content = STATUS.pack(status.st_mode, status.st_uid, status.st_gid)
            elif kind == CHMOD:
                os.chmod(fd, argument)
            elif kind == CHOWN:
                os.chown(fd, argument, argument)
            elif kind == GET_ACL:
                content = os.getxattr(fd, ACL_NAMES[argument])
            elif kind == SET_ACL:
                os.setxattr(fd, ACL_NAMES[argument], data)
            else:
                {RENAME: os.rename, LINK: os.link, UNLINK: os.unlink, MKDIR: os.mkdir, RMDIR: os.rmdir}[kind](*data.split(b'\0'))
        except OSError as e:
            error = e.errno
        send(connection, 0, error, content)


if __name__ == '__main__':
    serve(sys.argv[1])
