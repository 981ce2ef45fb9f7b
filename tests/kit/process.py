"""The class that starts, signals and stops every long-running program of a test."""
import collections
import contextlib
import glob
import functools
import os
import pathlib
import re
import signal
import subprocess

from kit import proofs, simulation
from kit.system import ROOT, kill_at_exit, temp_dir
from kit.wait import PATIENCE_S, eventually, wait_for

TCP_ESTABLISHED, TCP_LISTEN = '01', '0A'  # the states in /proc/net/tcp
SANITIZER_STATUSES = (98, 99)  # set in steps.py
CRASH_SIGNALS = (signal.SIGABRT, signal.SIGSEGV, signal.SIGBUS, signal.SIGILL, signal.SIGFPE)
CRASH_STATUSES = {*SANITIZER_STATUSES, *(-x for x in CRASH_SIGNALS), *(128 + x for x in CRASH_SIGNALS)}  # the last are a shell's
CRASH_LOG_BYTES = 3000
INJECTED_SETTINGS = {'DFS_TEST_S3_DAY_S', 'DFS_TEST_S3_SLEEP_MS', 'DFS_TEST_S3_QUEUE_ROWS',
                     'DFS_TEST_MANIFEST_KB', 'DFS_TEST_LARGE_MAP_BYTES'}  # see needle/injected.h

_starts = []  # (Process, Popen, the path of the log, its size before the start)


TcpSocket = collections.namedtuple('TcpSocket', 'local_port remote_port state queued_bytes inode')


def tcp_table(pid='self'):
    """Yields a TcpSocket for each one in the network namespace of the process.  queued_bytes counts both directions."""
    for path in glob.glob(f'/proc/{pid}/net/tcp*'):
        for line in pathlib.Path(path).read_text().splitlines()[1:]:
            _, local, remote, state, queues, _, _, _, _, inode, *_ = line.split()
            yield TcpSocket(int(local[-4:], 16), int(remote[-4:], 16), state, sum(int(n, 16) for n in queues.split(':')), inode)


def crashes():
    """Yields a name and a description for each start of a Process that has crashed, unless `may_crash` is set."""
    for i, (process, popen, path, begin) in enumerate(_starts):
        if popen.poll() in CRASH_STATUSES and not process.may_crash:
            end, log = next((later[3] for later in _starts[i + 1:] if later[2] == path), None), b''
            with contextlib.suppress(OSError):
                log = pathlib.Path(path).read_bytes()[begin:end][-CRASH_LOG_BYTES:]
            yield process.name, f'status {popen.returncode}; the end of its log:\n{log.decode(errors="replace")}'


@functools.cache
def state_home() -> str:
    """Takes the place of ~/.local/state, where daemons record the mount points of their disks."""
    return temp_dir()


def daemon_environment(extra=None):
    """The environment of every Process.  A setting that all daemons of all tests need belongs here."""
    return {**os.environ, 'XDG_STATE_HOME': state_home(), **(extra or {})}


def with_injected_settings(word):
    """Maps a release build of this tree to its twin that obeys INJECTED_SETTINGS.  Any other word of a command line stays."""
    if os.path.basename(word) != 'dfs':
        return word
    build = pathlib.Path(word).parent.resolve()
    if build == pathlib.Path(ROOT).resolve():
        build /= 'build/release'
    library, twin = build / 'libdfs.a', build / 'tests/nemesis/mistaken'
    if build.name in ('asan', 'tsan') or not library.exists():
        return word
    if not twin.exists() or twin.stat().st_mtime < library.stat().st_mtime:
        raise RuntimeError(f'a program of the tests is missing or outdated: make {os.path.relpath(twin, ROOT)}')
    return str(twin)


class Process:
    """A program that runs in `folder` and appends its output to NAME.log there.  It is started at once unless argv is None.
    `p` is the Popen of the latest start.  `running` is true from a start until kill() or end(), even if the program has exited.
    A failed CHECK, a fatal signal or the report of a sanitizer fails the script at its end, unless the script sets `may_crash`."""
    may_crash = False

    def __init__(self, argv, directory, name, env=None):
        self.directory, self.name, self.env = directory, name, env
        self.p, self.log_path, self.running, self.frozen = None, None, False, False
        if argv:
            self.spawn(argv)

    def __repr__(self):
        return self.name

    def __hash__(self):
        return hash(self.name)  # unlike an address, it gives a set the same order in every run of a seed

    def spawn(self, argv):
        if INJECTED_SETTINGS.intersection(self.env or ()):
            argv = [with_injected_settings(word) for word in argv]
        path = os.path.join(self.directory, self.name + '.log')
        with open(path, 'ab') as log:
            self.log_start = log.tell()
            if path != self.log_path:
                self.log_origin, self.log_path = self.log_start, path
            self.p = subprocess.Popen(argv, cwd=self.directory, stdout=log, stderr=log, stdin=subprocess.DEVNULL,
                                      env=daemon_environment(self.env))
        kill_at_exit(self.p)
        self.key_file = proofs.register(argv, self.directory)
        _starts.append((self, self.p, path, self.log_start))
        self.argv, self.running = argv, True

    @property
    def pid(self):
        return self.p.pid

    # ---- signals ----

    def end(self, timeout=PATIENCE_S):
        """Sends SIGTERM.  Returns the exit status, or None if the program had to be killed."""
        if self.frozen:
            self.thaw()
        self.running = False
        self.p.terminate()
        try:
            status = self.p.wait(timeout)
        except subprocess.TimeoutExpired:
            self.abort()
            return None
        if status in SANITIZER_STATUSES:
            print(f'# {self} ended with a report of a sanitizer:\n{self.last_log_text()[-20000:]}', flush=True)
        return status

    def abort(self):
        """Sends SIGKILL, whether or not the program is still alive."""
        self.running = self.frozen = False
        if self.p:
            self.p.kill()
            self.p.wait()
        return self

    def kill(self):
        """The same as abort(), but the node of a cluster first checks that it is still alive."""
        return self.abort()

    def freeze(self):
        """Sends SIGSTOP, and returns when the last thread has stopped."""
        self.frozen = True
        self.p.send_signal(signal.SIGSTOP)
        os.waitid(os.P_PID, self.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)
        return self

    def thaw(self):
        self.p.send_signal(signal.SIGCONT)
        self.frozen = False
        return self

    def hang_up(self):
        """Sends SIGHUP to a dfs daemon, and returns when the reload is over.  The daemon handles its signals one at a time, and discards
        SIGPIPE.  So the reload has ended when a SIGPIPE that was sent after it is no longer pending."""
        self.p.send_signal(signal.SIGHUP)
        self.p.send_signal(signal.SIGPIPE)
        self.wait('the reload', lambda: not int(self.proc_status('ShdPnd'), 16) & 1 << signal.SIGPIPE - 1)

    # ---- state ----

    def must_live(self):
        """Raises an error if the program has exited although the test has not stopped it."""
        p = self.p
        if self.running and p.poll() is not None and self.running and p is self.p:  # another thread may have restarted it meanwhile
            log = self.last_log_text()[-CRASH_LOG_BYTES:]
            last_line = log.strip().rpartition('\n')[2]  # the summary of a run shows only the first line of this message
            raise RuntimeError(f'{self} exited by itself with {p.returncode}: {last_line}\n{log}')

    def proc_status(self, field):
        with open(f'/proc/{self.pid}/status') as f:
            return re.search(field + r':\s+(\w+)', f.read())[1]

    def listens(self, port=None):
        """Whether the program has a listening TCP socket, on that port if one is given.  No connection is made."""
        if simulation.ACTIVE:
            return bool(simulation.control.sim_listens(self.pid, port or 0))
        return any(x.state == TCP_LISTEN and port in (None, x.local_port) for x in self.tcp_sockets())

    def tcp_sockets(self):
        """Those that the program has open, on the real kernel."""
        own = set()
        for path in glob.glob(f'/proc/{self.pid}/fd/*'):
            with contextlib.suppress(OSError):  # the program may close a descriptor
                own.add(os.readlink(path))
        with contextlib.suppress(OSError):  # or exit
            return [x for x in tcp_table(self.pid) if f'socket:[{x.inode}]' in own]
        return []

    def wait(self, what, test, seconds=PATIENCE_S):
        """wait_for() that fails at once if the program exits, and shows the end of its log after a timeout."""
        def explain():
            return self.log_text()[-CRASH_LOG_BYTES:]
        return wait_for(what, lambda: self.must_live() or test(), seconds, explain)

    def rss_mb(self, what='VmHWM'):
        return int(self.proc_status(what)) / 1024

    # ---- the log ----

    def log_from(self, offset):
        with open(self.log_path, 'rb') as f:
            f.seek(offset)
            return f.read().decode(errors='replace')

    def log_text(self):
        """The output of all starts of this object, but not of an earlier object that used the same file."""
        return self.log_from(self.log_origin) if self.p else ''

    def last_log_text(self):
        """The output of the latest start."""
        return self.log_from(self.log_start)

    def output(self):
        """What a tool has printed so far.  Unlike a daemon's log this is its result, so a test may wait for it."""
        return self.log_text()

    def warnings(self):
        """The warnings and errors of the latest start.  Reports of slow flushes are left out, because they depend on the machine."""
        return [x for x in self.last_log_text().splitlines() if x.startswith(('W', 'E')) and ': a flush took ' not in x]

    def says(self, text, seconds=PATIENCE_S):
        """For a check that a message is logged: whether the latest start logs it in time.  A line may trail the state that it reports."""
        return eventually(lambda: text in self.last_log_text(), seconds)
