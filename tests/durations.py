"""The recorded duration of each step (durations.txt), and what follows from it: the order of the steps, their parts and their time limits."""
import pathlib

PATH = pathlib.Path(__file__).with_name('durations.txt')
HEADING = '# The seconds that each step took beside others, on two cores.  `tests/run.py --record` updates them.\n'
UNRECORDED_S = 60
UNRECORDED_FULL_S = 240  # `make test-full` has the longest steps, and is rarely recorded
# A step must have the time to report a wait that has failed (kit/wait.py).
LIMIT_BASE_S = 180
LIMIT_FACTOR = 15


def read(path=PATH):
    rows = [line.split() for line in path.read_text().splitlines() if not line.startswith('#')]
    return {name: float(seconds) for name, seconds in rows}


def write(recorded, path=PATH):
    path.write_text(HEADING + ''.join(f'{name} {seconds:.1f}\n' for name, seconds in sorted(recorded.items())))


class Durations:
    """The recorded durations, and how the steps that have passed in this run compare with them."""

    def __init__(self, recorded):
        self.recorded = recorded
        self.expected_s = self.taken_s = 0

    def of(self, step):
        return self.recorded.get(step.name, UNRECORDED_FULL_S if step.tier == 'full' else UNRECORDED_S)

    def longest_first(self, steps):
        return sorted(steps, key=self.of, reverse=True)

    def part(self, steps, number, count):
        """One of `count` parts of about equal duration, which are numbered from 1."""
        parts, seconds = [[] for _ in range(count)], [0] * count
        for step in self.longest_first(steps):
            shortest = min(range(count), key=lambda i: (seconds[i], len(parts[i])))
            parts[shortest].append(step)
            seconds[shortest] += self.of(step)
        return parts[number - 1]

    def observe(self, step, seconds):
        if step.name in self.recorded:
            self.expected_s += self.of(step)
            self.taken_s += seconds

    def limit_s(self, step):
        """The limit grows on a machine that has been slower than the recorded one, so that only a step that hangs reaches it."""
        slowdown = (self.taken_s + LIMIT_BASE_S) / (self.expected_s + LIMIT_BASE_S)
        return (LIMIT_BASE_S + LIMIT_FACTOR * self.of(step)) * max(1, slowdown)
