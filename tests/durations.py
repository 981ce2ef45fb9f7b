"""The recorded duration of each step (durations.txt), and what follows from it: the order of the steps, their parts, their time limits,
and whether each tier keeps its budget."""
import pathlib
import typing

PATH = pathlib.Path(__file__).with_name('durations.txt')
HEADING = '# The seconds that each step took beside others on two cores, and its seconds of CPU time.  `tests/run.py --record` updates them.\n'
UNRECORDED_S = 60
UNRECORDED_REPEAT_S = 240  # sanitizers and real time make a step much longer
# A step must have the time to report a wait that has failed (kit/wait.py).
LIMIT_BASE_S = 180
LIMIT_FACTOR = 15
# A new test is paid for by shortening an old one.  The budgets count CPU time, because the steps wait side by side, and because it
# depends little on what else the machine does.  Lint is left out, since clang-tidy's share grows until the next release.
BUDGETS_CPU_S = {'quick': 220, 'gate': 925, 'slow': 6100}
# A step that needs more gets fewer rounds or seeds, and its long form goes to a later tier or a soak target.
STEP_LIMITS_CPU_S = {'quick': 30, 'gate': 30, 'slow': 120}
# These emulate a machine or compile dfs, and have no shorter form.  Only the budget of their tier limits them.
UNLIMITED_STEPS = ('lint/clang', 'fs/test_nfs_kernel', 'fs/test_nfs_differential',
                   *('disks/test_' + x for x in ('attached_host', 'attached_node', 'host_events', 'kernel_client')))


class Duration(typing.NamedTuple):
    seconds: float
    cpu_s: float | None = None


def read(path=PATH):
    rows = [line.split() for line in path.read_text().splitlines() if not line.startswith('#')]
    return {name: Duration(*map(float, figures)) for name, *figures in rows}


def write(recorded, path=PATH):
    rows = [[name, *(f'{x:.1f}' for x in duration if x is not None)] for name, duration in sorted(recorded.items())]
    path.write_text(HEADING + ''.join(' '.join(row) + '\n' for row in rows))


def budget_faults(recorded, steps, budgets=BUDGETS_CPU_S):
    """Yields a sentence for each tier that exceeds its budget, and for each of its steps whose CPU time is unrecorded or over the limit."""
    for tier, budget_s in budgets.items():
        used = {step.name: recorded.get(step.name, Duration(0)).cpu_s for step in steps if step.tier == tier}
        for name in (name for name, cpu_s in used.items() if cpu_s is None):
            yield f'{name} has no recorded CPU time; run `make test-step STEP={name} RECORD=1`'
        for name in (name for name, cpu_s in used.items() if (cpu_s or 0) > STEP_LIMITS_CPU_S[tier] and name not in UNLIMITED_STEPS):
            yield f'{name} takes {used[name]} s of CPU time, and a step of the tier {tier} may take {STEP_LIMITS_CPU_S[tier]} s'
        if (total_s := sum(filter(None, used.values()))) > budget_s:
            yield f'the steps of the tier {tier} take {total_s:.0f} s of CPU time, and its budget is {budget_s} s'


class Durations:
    """The recorded durations, and how the steps that have passed in this run compare with them."""

    def __init__(self, recorded):
        self.recorded = recorded
        self.expected_s = self.taken_s = 0

    def of(self, step):
        if step.name in self.recorded:
            return self.recorded[step.name].seconds
        return UNRECORDED_REPEAT_S if step.tier == 'repeats' else UNRECORDED_S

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
