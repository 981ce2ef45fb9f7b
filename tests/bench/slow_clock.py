"""Slows the clocks and timeouts of dfs down, with tests/preload/slow_clock.c."""
import pathlib
import struct
import time

import servers  # noqa: F401 (it puts the kit on the path)
from kit.system import preload, temp_dir

NEVER_NS = 2 ** 63 - 1
NOTICE_S = 0.5  # a process that learned of the change too late would see its clock go back


class SlowClock:
    """The clock of all processes that have `environment`.  It cannot become fast again, because their timers would then fire late."""

    def __init__(self, factor):
        self.path, self.is_slow = pathlib.Path(temp_dir(), 'pace'), False
        self.path.write_bytes(struct.pack('3q', NEVER_NS, factor, time.time_ns() - time.monotonic_ns()))
        self.environment = {'LD_PRELOAD': preload('slow_clock'), 'SLOW_CLOCK': str(self.path)}

    def slow_down(self):
        if self.is_slow:
            return
        with open(self.path, 'r+b') as file:
            file.write(struct.pack('q', time.monotonic_ns() + int(NOTICE_S * 1e9)))
        time.sleep(NOTICE_S)
        self.is_slow = True
