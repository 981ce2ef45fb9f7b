"""Counts the disks that hold a write right after it was acknowledged, so that the checker need not believe the response."""
import contextlib
import math
import os
import pathlib
import threading
import time

TAIL_BYTES = 1 << 16


def tail_of(path):
    with open(path, 'rb', buffering=0) as f:
        f.seek(max(0, os.fstat(f.fileno()).st_size - TAIL_BYTES))
        return f.read()


class Disks:
    """The data directories of a cluster's volume servers.  Any thread may use it."""

    def __init__(self, cluster):
        self.s, self.lock = cluster, threading.Lock()
        self.disturbed_until = {}  # {server: time.monotonic()}

    @contextlib.contextmanager
    def disturbed(self, *servers):
        """Encloses a fault that unmounts these servers' disks or destroys files on them.  No count opens their files meanwhile."""
        with self.lock:
            self.disturbed_until.update(dict.fromkeys(servers, math.inf))
        try:
            yield
        finally:
            self.disturbed_until.update(dict.fromkeys(servers, time.monotonic()))

    @staticmethod
    def in_tail(server, base, marker):
        for directory in server.directories():
            with contextlib.suppress(FileNotFoundError):
                return marker in tail_of(f'{directory}/{base}.dat')
        return False

    @staticmethod
    def in_any_file(server, base, marker):
        """Also searches the files of a vacuum, a move and a quarantined replica.  A move may pass a search, so there are two."""
        while True:
            with contextlib.suppress(FileNotFoundError):  # a file was renamed just now
                return any(marker in path.read_bytes() for directory in server.directories() * 2
                           for path in pathlib.Path(directory).glob(f'{base}.*'))

    def count(self, base, marker, since, expected):
        """The number of servers on which the volume contains the bytes `marker`.  `base` is the name of its files without a suffix.  A
        server that has been disturbed after the time `since` is counted only to make up `expected`, because it may have held them.  Whole
        files are read only if their tails show too few."""
        with self.lock:
            servers = self.s.volume_servers()
            intact = [v for v in servers if self.disturbed_until.get(v, -math.inf) < since]
            holders = [v for v in intact if self.in_tail(v, base, marker)]
            if len(holders) < expected:
                holders += [v for v in intact if v not in holders and self.in_any_file(v, base, marker)]
        return max(len(holders), min(expected, len(holders) + len(servers) - len(intact)))
