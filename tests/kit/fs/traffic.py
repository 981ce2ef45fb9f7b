"""Counts the bytes that mounts fetch.  The script gets a network namespace of its own, which has no other traffic."""
import contextlib
import fcntl
import os
import pathlib
import re
import time

from kit.fs.mounts import c_call, opened
from kit.network import CLONE_NEWNET, sh

MIB = 1 << 20
QUIET_BYTES, QUIET_S = 50000, 0.25
LOAN_MIB = 24


def isolate_network():
    """Call it after isolate()."""
    c_call('unshare', CLONE_NEWNET)
    sh('ip', 'link', 'set', 'lo', 'up')


def _total_bytes():
    return int(re.search(r'lo: *(\d+)', pathlib.Path('/proc/self/net/dev').read_text())[1])


def _settled_bytes():
    for _ in range(100):
        last = _total_bytes()
        time.sleep(QUIET_S)
        if _total_bytes() - last < QUIET_BYTES:
            break
    return _total_bytes()


def fetched_mib(function, *arguments):
    """What crosses the network for the call, also after it has returned."""
    before = _settled_bytes()
    function(*arguments)
    return (_settled_bytes() - before) / MIB


def written_mib(mount):
    """All that its process has written, which is mostly the responses to the kernel's reads."""
    return int(re.search(r'wchar: (\d+)', pathlib.Path(f'/proc/{mount.pid}/io').read_text())[1]) / MIB


def read_costs(mount, function, *arguments):
    """Returns the MiB that the call has fetched, that the kernel has asked for, and that the mount may add because its reads were slow."""
    before = written_mib(mount)
    fetched = fetched_mib(function, *arguments)
    return fetched, written_mib(mount) - before, LOAN_MIB if 'reads further ahead' in mount.log_text() else 0


@contextlib.contextmanager
def pinned_pages(path):
    """Keeps the host from reclaiming the cached pages of the file, which a mount can still invalidate.  Pipes refer to them, so the
    file need not stay open."""
    with contextlib.ExitStack() as stack:
        with opened(path, os.O_RDONLY) as fd:
            moved = MIB
            while moved > 0:
                reader, writer = os.pipe()
                stack.callback(os.close, reader)
                stack.callback(os.close, writer)
                fcntl.fcntl(writer, fcntl.F_SETPIPE_SZ, MIB)
                moved = os.splice(fd, writer, MIB)
        yield


def drop_pages(path):
    with opened(path, os.O_RDONLY) as fd:
        os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_DONTNEED)
