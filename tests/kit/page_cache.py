"""What the kernel's page cache holds of a file.  The simulation does not model that."""
import ctypes
import mmap
import os
import pathlib
import struct

from kit import seccomp
from kit.system import run, temp_dir


def cached_bytes(path):
    with open(path, 'r+b') as f, mmap.mmap(f.fileno(), 0) as pages:
        flags = ctypes.create_string_buffer(len(pages) // mmap.PAGESIZE + 1)
        assert ctypes.CDLL(None).mincore(ctypes.byref(ctypes.c_char.from_buffer(pages)), ctypes.c_size_t(len(pages)), flags) == 0
    return sum(x & 1 for x in flags.raw) * mmap.PAGESIZE


def drop_pages(path):
    """Returns whether all have gone."""
    with open(path, 'rb') as f:
        os.fdatasync(f.fileno())
        os.posix_fadvise(f.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
    return cached_bytes(path) == 0


def require_eviction(checks):
    """Skips the script if the pages of a temporary file cannot be dropped."""
    probe = pathlib.Path(temp_dir(), 'probe')
    probe.write_bytes(os.urandom(1 << 20))
    if not drop_pages(probe):
        checks.skip_all('the file system of temporary files keeps its pages in memory')


def can_use_ring() -> bool:
    """Whether temporary files are on ext4, and this process can open a ring with IORING_SETUP_COOP_TASKRUN."""
    if not seccomp.IS_SUPPORTED or run(['findmnt', '-no', 'FSTYPE', '-T', temp_dir()])[1].split()[-1] != 'ext4':
        return False
    parameters = ctypes.create_string_buffer(struct.pack('III', 0, 0, 1 << 8), 120)
    fd = ctypes.CDLL(None).syscall(seccomp.CALLS['io_uring_setup'][0], 1, parameters)
    return fd != -1 and os.close(fd) is None
