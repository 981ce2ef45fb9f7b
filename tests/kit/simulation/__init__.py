"""Runs a script in the simulation, and controls the simulation from inside.  tests/sim/DESIGN.md describes it."""
import concurrent.futures
import contextlib
import ctypes
import functools
import glob
import itertools
import os
import pathlib
import random
import re
import resource
import shlex
import subprocess
import sys
import threading
import time
from collections.abc import Iterator

from kit.simulation import power_cut

ROOT = os.path.abspath(os.path.join(os.path.dirname(__file__), '../../..'))
DEFAULT_SEED = '20240611'
REPEATED_VARIABLES = ('SEED', 'SIM_STALLS', 'ONLY', 'EXCEPT', 'PATIENCE', 'AWAY_SECONDS', 'DFS_TEST_WHOLE', 'DFS_TEST_RELEASES',
                      'DFS_TEST_ROTATIONAL', 'DFS_S3_LOOPS', 'SITUATION', 'FAULT', 'FILE', 'FIELD', 'SECURITY', 'VARIANT', 'NODES', 'LEADS',
                      'HOLDS', 'OFF', 'ATTACHED', 'SECOND', 'NEIGHBORS', 'FAULT_PERCENT', 'FOUNDING', 'EVENTS', 'KILLS', 'CLOCKS')
PRIVATE_DIRECTORY = '/tmp/dfs-sim'  # FIXED_DIRECTORY of tests/sim/simulate.c
DISK_FAULTS = {'full': 1, 'slow': 2, 'failing': 4, 'hanging': 8, 'dead': 16, 'spinning': 32, 'hanging reads': 64}
FILE_FAULTS = {'reads fail': 1, 'writes fail': 2, 'flushes fail': 4, 'a write heals': 8}
SPINNING_FLUSH_S = 0.1
HANDSHAKE_US, P384_HANDSHAKE_US = 1500, 5000  # of each end
LISTENING_PORTS = -1
STOP_ATTEMPTS = 1000
USER_HOME = os.path.expanduser('~')

control = ctypes.PyDLL(None)  # the functions of tests/sim/control.c
ACTIVE: bool = hasattr(control, 'sim_is_active') and bool(control.sim_is_active())


def hash_by_first_use(cls: type) -> None:
    """Gives sets of these objects the same order in every run.  Addresses depend on the environment and on the path of the tree."""
    serials = itertools.count()
    cls.__hash__ = lambda self: self.__dict__.get('_serial') or self.__dict__.setdefault('_serial', next(serials) + 1)


if ACTIVE:
    os.environ['HOME'] = os.path.join(os.environ['TMPDIR'], 'home')  # `dfs benchmark` keeps its lists there
    os.makedirs(os.environ['HOME'], exist_ok=True)
    hash_by_first_use(threading.Thread)  # executors join their threads, and report their futures, in the order of a set
    hash_by_first_use(concurrent.futures.Future)


def built() -> tuple[str, str]:
    """Returns the paths of the supervisor and the library, and builds them if they are missing or out of date."""
    paths = os.path.join(ROOT, 'build/sim/simulate'), os.path.join(ROOT, 'build/sim/libsim.so')
    newest = max(map(os.path.getmtime, glob.glob(os.path.join(glob.escape(ROOT), 'tests/sim/*.[ch]'))))
    if not all(os.path.exists(path) and os.path.getmtime(path) >= newest for path in paths):
        subprocess.run(['make', '-s', '-C', ROOT, 'simulator'], env={**os.environ, 'MAKEFLAGS': ''}, check=True)
    return paths


def is_declared(docstring: str) -> bool:
    return re.search(r'^sim: yes\b', docstring, re.M) is not None


def is_wanted(docstring: str) -> bool:
    """Whether a script runs in the simulation.  SIM in the environment overrides its docstring."""
    return os.environ.get('SIM', '1' if is_declared(docstring) else '0') == '1'


def enter() -> None:
    """Starts this script again inside the simulation, and does not return.  Does nothing if it is there already."""
    if ACTIVE:
        return
    env = {'SEED': DEFAULT_SEED, 'DFS_TEST_VERIFY': '1', **os.environ, 'PYTHONHASHSEED': '0', 'PYTHONUNBUFFERED': '1', 'DFS_TEST_LANE': '0'}
    env.setdefault('OPENSSL_CONF', os.devnull)  # a system's own choice of curves can make the handshakes several times as expensive
    settings = [f'{name}={shlex.quote(env[name])}' for name in REPEATED_VARIABLES if name in env]
    env['SIM_REPEAT'] = ' '.join(['SIM=1', *settings, shlex.join(['python3', *sys.argv])])
    supervisor, library = built()
    sys.stdout.flush()
    os.execve(supervisor, [supervisor, library, sys.executable, *sys.argv], env)


@contextlib.contextmanager
def paused():
    """Encloses work that depends on the machine, such as a build or an installation.  It takes no virtual time, and the programs that it
    starts run outside the simulation.  It must not start threads."""
    if not ACTIVE:
        yield
        return
    home, os.environ['HOME'] = os.environ['HOME'], USER_HOME  # pip and git have their settings there
    is_replaced = os.environ.get('OPENSSL_CONF') == os.devnull and os.environ.pop('OPENSSL_CONF')
    control.sim_pause(1)
    try:
        yield
    finally:
        control.sim_pause(0)
        os.environ['HOME'] = home
        if is_replaced:
            os.environ['OPENSSL_CONF'] = os.devnull


def may_mount() -> bool:
    """Whether the run has a mount namespace of its own."""
    return os.environ['TMPDIR'] == PRIVATE_DIRECTORY


def set_latency(us: int) -> None:
    """Sets the mean time that a segment takes on every link.  Does nothing on the real kernel."""
    if ACTIVE:
        control.sim_set_latency(us)


def impair_link(sender: str, receiver: str, port: int = 0, delay_ms: int = -1) -> None:
    """Delays what one address sends to another, or by default drops it, until control.sim_heal_links().  With -2, new connections are
    refused instead."""
    control.sim_impair_link(sender.encode(), receiver.encode(), port, delay_ms)


def limit_link(sender: str, receiver: str, mbit: float, loss_percent: int = 0) -> None:
    """Limits the rate of what one address sends to another, until control.sim_heal_links().  Only a busy link loses segments."""
    control.sim_limit_link(sender.encode(), receiver.encode(), int(mbit * 1e6 / 8), loss_percent)


def filter_packets(sender: str | None, receiver: str | None, port: int, loss_percent: int, max_bytes: int) -> None:
    control.sim_filter_packets(sender and sender.encode(), receiver and receiver.encode(), port, loss_percent, max_bytes)


def drop_packets(sender: str | None, receiver: str | None, port: int = 0, percent: int = 100) -> None:
    """Drops packets in one direction, until control.sim_heal_links().  None is any other address.  `port` is that of the destination, and
    may be LISTENING_PORTS."""
    filter_packets(sender, receiver, port, percent, 0)


def drop_around(host: str, percent: int = 100) -> None:
    """drop_packets() between an address and all others, in both directions."""
    drop_packets(host, None, percent=percent)
    drop_packets(None, host, percent=percent)


def limit_packet_size(sender: str | None, receiver: str | None, max_bytes: int = 1500) -> None:
    """A write that needs a larger packet wedges its connection in that direction, until control.sim_heal_links()."""
    filter_packets(sender, receiver, 0, 0, max_bytes)


def forget_connections(host: str) -> None:
    """Drops the packets of the connections that an address now has with others, until control.sim_heal_links().  New ones work."""
    control.sim_forget_connections(host.encode())


def threads_of(pid: int) -> dict[int, str]:
    """{id: name}, in the order of their creation."""
    ids = itertools.takewhile(lambda tid: tid != -1, (control.sim_thread_id(pid, i) for i in itertools.count()))
    return {tid: pathlib.Path(f'/proc/{pid}/task/{tid}/comm').read_text().strip() for tid in list(ids)}


@contextlib.contextmanager
def stopped_thread(pid: int, pattern: str, index: int = 0) -> Iterator[None]:
    """Stops a thread whose whole name matches, by default the first, at a moment when it waits."""
    tid = [tid for tid, name in threads_of(pid).items() if re.fullmatch(pattern, name)][index]
    if not any(control.sim_stop_thread(pid, tid) or time.sleep(0.001) for _ in range(STOP_ATTEMPTS)):
        raise RuntimeError(f'the thread {pattern} never waits')
    try:
        yield
    finally:
        control.sim_resume_thread(pid, tid)


@contextlib.contextmanager
def no_memory(pid: int, from_bytes: int = 1) -> Iterator[None]:
    """Allocations of at least that size fail, and no thread starts.  The process needs LD_PRELOAD=kit.system.preload('no_memory')."""
    if 'no_memory.so' not in pathlib.Path(f'/proc/{pid}/maps').read_text():
        raise RuntimeError('the process has not loaded preload/no_memory.c')
    control.sim_refuse_memory(pid, from_bytes)
    try:
        yield
    finally:
        control.sim_refuse_memory(pid, 0)


def limit_cpu(pid: int, millicpus: int, neighbor_ms: int = 0, handshake_us: int = HANDSHAKE_US) -> None:
    """As a control group does, in thousandths of a CPU; 0 lifts the limit.  With `neighbor_ms` the process sees no limit: in each period of
    that length, it shares twice that CPU time with a busy neighbor.  The cost of a TLS handshake applies to all processes with a limit."""
    control.sim_limit_cpu(pid, millicpus, neighbor_ms, handshake_us)


def take_free_descriptors(pid: int) -> tuple[int, int]:
    """Lowers the limit to the first free descriptor, so the process can only reuse those that it closes.  Returns the former limits."""
    used, limits = set(map(int, os.listdir(f'/proc/{pid}/fd'))), resource.prlimit(pid, resource.RLIMIT_NOFILE)
    resource.prlimit(pid, resource.RLIMIT_NOFILE, (min(set(range(len(used) + 1)) - used), limits[1]))
    return limits


@contextlib.contextmanager
def no_descriptors(pid: int) -> Iterator[None]:
    """Calls take_free_descriptors(), and restores the limit at its end."""
    limits = take_free_descriptors(pid)
    try:
        yield
    finally:
        if threads_of(pid):
            resource.prlimit(pid, resource.RLIMIT_NOFILE, limits)


class Disk:
    """A directory that can fail and lose its power.  The faults spare the script itself."""

    def __init__(self, path: str):
        self.path, self.number, self.faults = path, control.sim_add_disk(os.fsencode(path)), []

    @contextlib.contextmanager
    def fault(self, name: str):
        """Encloses one of DISK_FAULTS.  'slow', 'spinning' and 'failing' affect flushes, 'hanging' writes too, and 'dead' everything.
        With 'hanging reads' the page cache misses, and no read that waits for the disk ends."""
        self.faults.append(DISK_FAULTS[name])
        control.sim_set_disk_faults(self.number, sum(set(self.faults)))
        try:
            yield
        finally:
            self.faults.remove(DISK_FAULTS[name])
            control.sim_set_disk_faults(self.number, sum(set(self.faults)))

    def set_capacity(self, seek_ms: float, bytes_per_s: int):
        """From now on, reads and flushes queue for the disk, and the page cache misses.  A rate of 0 ends that."""
        control.sim_set_disk_capacity(self.number, int(seek_ms * 1000), bytes_per_s)

    def read_bytes(self) -> int:
        """Since set_capacity()."""
        return control.sim_disk_read_kib(self.number) << 10

    def cut_power(self) -> bool:
        """Call it after the processes that use the disk were killed.  Returns whether anything was lost."""
        lost = power_cut.cut_power(self.path, self.number, random.Random(os.urandom(8)))
        control.sim_sync_disk(self.number)
        return lost


@functools.cache
def disk_at(path: str) -> Disk:
    """Only files that a process opens after the first call are on the disk."""
    return Disk(os.path.realpath(path))


class BadFile:
    """A file whose bytes from `start` to `end` have FILE_FAULTS until close().  There is one at a time, and the script is spared.  The faults
    belong to the inode, so a file that takes its name is intact."""

    def __init__(self, path: os.PathLike, faults: list[str], start: int = 0, end: int = 2 ** 31 - 1):
        self.path, self.fd = path, os.open(path, os.O_RDONLY)
        control.sim_set_bad_file(self.fd, sum(FILE_FAULTS[name] for name in faults), start, end)

    def failed_calls(self) -> int:
        return control.sim_bad_file_failed_calls()

    def is_unreadable(self) -> bool:
        """Whether the file still has its name, and reads of it still fail."""
        has_name = os.path.exists(self.path) and os.path.samestat(os.fstat(self.fd), os.stat(self.path))
        return has_name and bool(control.sim_bad_file_faults() & FILE_FAULTS['reads fail'])

    def close(self) -> None:
        control.sim_set_bad_file(self.fd, 0, 0, 0)
        os.close(self.fd)
