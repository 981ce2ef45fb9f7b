"""Runs dfs under a seccomp filter that rejects some system calls, as the profile of a container does."""
import os
import platform
import struct
import sys
from collections.abc import Iterable

from kit.system import temp_dir

MACHINES = 'x86_64', 'aarch64'
IS_SUPPORTED = platform.machine() in MACHINES
# The numbers on each of those.
CALLS = {'pidfd_open': (434, 434), 'close_range': (436, 436), 'memfd_create': (319, 279), 'preadv2': (327, 286), 'statx': (332, 291),
         'sync_file_range': (277, 84), 'getrandom': (318, 278), 'sched_setattr': (314, 274), 'mincore': (27, 232), 'fallocate': (285, 47),
         'faccessat2': (439, 439), 'epoll_pwait2': (441, 441), 'renameat2': (316, 276), 'prctl': (157, 167),
         'io_uring_setup': (425, 425), 'io_uring_enter': (426, 426)}
WRAPPER = '''#!{python}
import ctypes, os, signal, struct, sys
signal.signal(signal.SIGCHLD, signal.SIG_IGN)
code, libc, n = {code!r}, ctypes.CDLL(None), ctypes.c_ulong
held = ctypes.create_string_buffer(code)
assert libc.prctl(38, n(1), n(0), n(0), n(0)) == 0
assert libc.prctl(22, n(2), struct.pack('HP', len(code) // 8, ctypes.addressof(held)), n(0), n(0)) == 0
os.execv({dfs!r}, [{dfs!r}, *sys.argv[1:]])
'''


def rejecting(dfs: str, names: Iterable[str], error: int) -> str:
    """A program that runs dfs under a seccomp filter which fails those calls, and with SIGCHLD ignored as some supervisors leave it."""
    column = MACHINES.index(platform.machine())
    rules = [x for name in names for x in ((0x15, 0, 1, CALLS[name][column]), (6, 0, 0, 0x50000 | error))]
    code = b''.join(struct.pack('HBBI', *x) for x in ((0x20, 0, 0, 0), *rules, (6, 0, 0, 0x7fff0000)))
    path = os.path.join(temp_dir(), 'dfs')
    with open(path, 'w') as f:
        f.write(WRAPPER.format(python=sys.executable, code=code, dfs=os.path.abspath(dfs)))
    os.chmod(path, 0o755)
    return path
