"""Processes that use a real mount, and that a script stops, continues and kills."""
import contextlib
import os
import sys

from kit.process import Process
from kit.system import temp_dir
from kit.wait import PATIENCE_S, eventually, wait_for

BUFFERED_WRITE_S = 2  # a write that takes longer waits for the cluster
# A user catches SIGUSR1 without SA_RESTART.  `libc` does not repeat a call after EINTR.
PRELUDE = '''import ctypes, fcntl, mmap, os, signal, struct, sys
libc, path = ctypes.CDLL(None, use_errno=True), os.fsencode(sys.argv[1])
signal.signal(signal.SIGUSR1, lambda *_: None)
def stop(): os.kill(os.getpid(), signal.SIGSTOP)
def end(result): os._exit(ctypes.get_errno() if result == -1 else 0)
def ofd(fd, how):
    kind = {fcntl.LOCK_EX: fcntl.F_WRLCK, fcntl.LOCK_SH: fcntl.F_RDLCK, fcntl.LOCK_UN: fcntl.F_UNLCK}[how]
    fcntl.fcntl(fd, fcntl.F_OFD_SETLKW, struct.pack('hhqqi4x', kind, 0, 0, 0, 0))
flock, lockf = fcntl.flock, fcntl.lockf
'''


class User(Process):
    """Runs Python code with `path`.  The constructor returns when the code has called stop(), and thaw() lets it go on."""

    def __init__(self, path, code):
        super().__init__([sys.executable, '-S', '-c', PRELUDE + code, path], temp_dir(), 'user')
        self.wait_stopped()

    def wait_stopped(self):
        os.waitid(os.P_PID, self.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)
        self.must_live()

    def is_stopped(self) -> bool:
        return os.waitid(os.P_PID, self.pid, os.WSTOPPED | os.WNOWAIT | os.WNOHANG) is not None

    def status(self):
        return self.p.wait(PATIENCE_S)


@contextlib.contextmanager
def frozen(process):
    process.freeze()
    try:
        yield
    finally:
        process.thaw()


@contextlib.contextmanager
def outage_with_write(server: Process, path: os.PathLike, size: int):
    """Freezes the server, after which a user writes so many letters x and is killed.  So only the mount can still commit them.

    A mount accepts a write only at the start of an outage, before its cache expires.  A later one waits, and the outage then begins anew."""
    def has_written() -> bool:
        user = User(path, 'fd = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC); os.fsync(fd); stop(); '
                    f'os.write(fd, b"x" * {size}); stop()')
        server.freeze()
        if not (is_buffered := eventually(user.thaw().is_stopped, BUFFERED_WRITE_S)):
            server.thaw()
            user.wait_stopped()
        user.kill()
        return is_buffered

    try:
        wait_for('a write during an outage', has_written)
        yield
    finally:
        server.thaw()


def has_ended(process):
    return eventually(lambda: process.p.poll() is not None)
