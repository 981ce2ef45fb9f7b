"""A disk whose flushes take a fixed time and run one at a time, like an array without a write cache.

It is a file system on a loop device, whose backing file is served by FUSE from the memory of a child process.  That process handles one
request at a time, so writes also wait while a flush is running.  The mounts exist only in a private mount namespace of the caller, and
the kernel removes them and the loop device however the caller ends.  It needs root.
"""
import contextlib
import ctypes
import errno
import mmap
import os
import struct
import subprocess
import time

from slowdisk import Unavailable, sh

CLONE_NEWNS = 0x20000
IMAGE_BYTES = 4 << 30
REQUEST_BYTES = 128 << 10
MKFS = {'ext4': ['mkfs.ext4', '-q', '-m0', '-N4096', '-J', 'size=64', '-E', 'lazy_itable_init=0,lazy_journal_init=0,nodiscard'],
        'xfs': ['mkfs.xfs', '-q', '-K']}

# From <linux/fuse.h>, protocol 7.22.
FORGET, GETATTR, SETATTR, OPEN, READ, WRITE, STATFS, RELEASE, FSYNC, FLUSH, INIT, INTERRUPT = 2, 3, 4, 14, 15, 16, 17, 18, 20, 25, 26, 36
IN_HEADER, OUT_HEADER, TRANSFER = struct.Struct('IIQ24x'), struct.Struct('IiQ'), struct.Struct('8xQI20x')
BIG_WRITES = 1 << 5
FIXED_REPLIES = {
    INIT: struct.pack('IIIIHHI', 7, 22, REQUEST_BYTES, BIG_WRITES, 0, 0, REQUEST_BYTES),
    **dict.fromkeys((GETATTR, SETATTR), struct.pack('Q8xQQ44xII20x', 3600, 1, IMAGE_BYTES, 0o100600, 1)),
    OPEN: bytes(16), STATFS: bytes(80), RELEASE: b'', FLUSH: b'',
}


def serve(fuse, flush_s):
    """Serves a FUSE mount whose root is one regular file, until it is unmounted."""
    image = mmap.mmap(-1, IMAGE_BYTES, mmap.MAP_PRIVATE)
    request = memoryview(bytearray(2 * REQUEST_BYTES))
    while True:
        os.readv(fuse, [request])
        _, operation, unique = IN_HEADER.unpack_from(request)
        offset, size = TRANSFER.unpack_from(request, IN_HEADER.size)
        reply = FIXED_REPLIES.get(operation)
        if operation in (FORGET, INTERRUPT):
            continue
        if operation == READ:
            reply = image[offset:offset + size]
        elif operation == WRITE:
            image[offset:offset + size] = request[IN_HEADER.size + TRANSFER.size:][:size]
            reply = struct.pack('I4x', size)
        elif operation == FSYNC:
            time.sleep(flush_s)
            reply = b''
        header = OUT_HEADER.pack(OUT_HEADER.size + len(reply or b''), -errno.ENOSYS if reply is None else 0, unique)
        os.writev(fuse, [header, reply or b''])


def start_server(fuse, flush_s):
    """Returns the child's pid and a pipe.  The child serves once the pipe is closed, because /dev/fuse cannot be read before the mount."""
    waits, mounted = os.pipe()
    pid = os.fork()
    if pid == 0:
        try:
            os.setsid()  # it must outlive a Ctrl-C, to serve the unmount
            os.close(mounted)
            os.read(waits, 1)
            serve(fuse, flush_s)
        finally:
            os._exit(0)
    os.close(waits)
    return pid, os.fdopen(mounted, 'w')


def mount_image(image, fuse):
    if ctypes.CDLL(None, use_errno=True).unshare(CLONE_NEWNS) != 0:
        raise Unavailable(f'unshare: {os.strerror(ctypes.get_errno())}')
    sh('mount', '--make-rprivate', '/')
    p = subprocess.run(['mount', '-i', '-t', 'fuse', '-o', f'fd={fuse},rootmode=100600,user_id=0,group_id=0', 'slow-flush', image],
                       pass_fds=[fuse], capture_output=True, text=True, check=False)
    if p.returncode != 0:
        raise Unavailable(f'mount: {p.stderr.strip()}')


@contextlib.contextmanager
def slow_flush_disk(directory, flush_ms, file_system='ext4'):
    """Yields the mount point, which is inside `directory`.  Raises Unavailable with the reason if this machine cannot provide it."""
    image, mount_point = os.path.join(directory, 'image'), os.path.join(directory, 'disk')
    os.mkdir(mount_point)
    os.mknod(image)
    with contextlib.ExitStack() as stack:
        try:
            device = open('/dev/fuse', 'r+b', buffering=0)
        except OSError as e:
            raise Unavailable(f'/dev/fuse: {e.strerror}') from None
        with device:
            # The child stays outside the namespace.  As its last member, it would wait for itself to write the file system out.
            pid, mounted = start_server(device.fileno(), flush_ms / 1000)
            stack.callback(os.waitpid, pid, 0)
            with mounted:
                mount_image(image, device.fileno())
        stack.callback(sh, 'umount', '--lazy', image)
        sh(*MKFS[file_system], image)
        sh('mount', '-o', 'loop', image, mount_point)
        stack.callback(sh, 'umount', '--lazy', mount_point)
        yield mount_point
