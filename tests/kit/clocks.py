"""A wall clock of their own for some processes.  The machine's clock and the monotonic clocks stay as they are."""
import pathlib
import struct
import time

from kit.process import Process
from kit.system import preload, temp_dir

DAY_S = 86400
STEP_S = 50  # two steps are within the tolerance of net/sys/system_clock.h


class WallClock:
    """The processes that are given here, or that get `env`, use it from their next start on."""

    def __init__(self, *processes: Process) -> None:
        self.path, self.ahead_s = pathlib.Path(temp_dir(), 'clock'), 0
        self.path.write_bytes(bytes(8))
        self.env = {'LD_PRELOAD': preload('shift_clock'), 'SHIFT_CLOCK': str(self.path)}
        for process in processes:
            process.env = {**(process.env or {}), **self.env}

    def set(self, ahead_s: int) -> None:
        """Makes it jump."""
        self.ahead_s = ahead_s
        with self.path.open('r+b') as f:
            f.write(struct.pack('q', ahead_s))

    def advance_to(self, ahead_s: int) -> None:
        """Lets time pass quickly, in steps that no daemon takes for a jump.  All daemons of the cluster must use this clock."""
        while self.ahead_s < ahead_s:
            self.set(min(ahead_s, self.ahead_s + STEP_S))
            time.sleep(1)
