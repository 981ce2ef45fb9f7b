#!/usr/bin/env python3
"""Runs the test suite and ends with one line: N passed, N failed, N skipped.

Every step is a command with a time limit.  Its output goes to <build>/test-logs/NAME.log.  The end of a failed step's output is shown,
and the failures are repeated at the end of the run.  A step counts as the number of checks that it reports ("N passed, N failed", or
cmocka's last line).  A test script that reports none has failed, and any other such step counts as one.
Several steps run at a time, each with its own directories and ports, because most of them wait
for a disk, a timer or a server more than they compute.  Those that only compute, such as simulated scripts, use the remaining time of the
processors at a lower priority.  The longest steps start first (durations.py).  No step may depend on the speed of the machine, and none is
retried.  The Makefile builds and fetches everything first.
"""
import argparse
import collections
import concurrent.futures
import contextlib
import errno
import os
import re
import shlex
import signal
import socket
import subprocess
import sys
import threading
import time

ROOT = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
sys.path.insert(0, os.path.join(ROOT, 'tests'))
import changes  # noqa: E402
import durations  # noqa: E402
import omissions  # noqa: E402
import steps  # noqa: E402
from kit import simulation  # noqa: E402
from kit.system import busy_loops  # noqa: E402
from results import FIXTURES, Outcome, Results, fingerprint  # noqa: E402

COUNT = re.compile(r'^(?:\w+: )?(\d+) passed, (\d+) failed(?:, (\d+) skipped)?$', re.M)
CMOCKA_OK = re.compile(r'^\[  PASSED  \] (\d+) test', re.M)
CMOCKA_BAD = re.compile(r'^\[  FAILED  \] .*?(\d+) test', re.M)
CMOCKA_SKIP = re.compile(r'^\[  SKIPPED \] .*?(\d+) test', re.M)
SKIPPED = re.compile(r'^(?:SKIP |\[  SKIPPED \] (?=\w+$))(.*)', re.M)
LANES_ALWAYS = min(2, os.cpu_count() or 1) + 1
LANES = 6  # while the processors have time; kit/system.py has ports for so many
COMPUTING_NICE = 5
AUTOGROUP_PAUSE_S = 0.1  # without privileges, the kernel accepts one change of an autogroup in this time
IDLE_LOOK_S = 1
IDLE_SHARE = 0.25
DEFAULT_BUILD = 'build/release'
END_LINES = 30  # of a failed step, and as many of its checks that failed
LINE_CHARS = 600
FAILURE_LINES = 8  # lines for each failed step at the end of the run, which may be all that somebody gets to see
FAILURE_CHARS = 400
WENT_WELL = re.compile(r'PASS |ok |# .*: [\d.]+ s$|\[ +(RUN|OK) +\]|  (CC|AR|LD|TEST|FUZZ|TIDY|PROTO) |\s*$')
# A check of ours or of cmocka, the last line of a traceback, a sanitizer, a compiler, a daemon that has exited by itself.
WENT_WRONG = re.compile(r' *FAIL|\[ +(ERROR|LINE|FAILED) +\]|[\w.]*(Error|Exception|Expired|Timeout|NoResponse)\b|'
                        r'repeat with: |SUMMARY: |\S+ (runtime )?error: |# .* has exited with ')
FRAME = re.compile(r' *File ".*?([^/]+)", line (\d+)')
SLOWEST = 10


def counts(step, text, status):
    """(passed, failed, skipped) of a step by its own words; a bad exit status is at least one failure."""
    passed = failed = skipped = 0
    for m in COUNT.finditer(text):
        passed += int(m.group(1))
        failed += int(m.group(2))
        skipped += int(m.group(3) or 0)
    for pattern, what in ((CMOCKA_OK, 0), (CMOCKA_BAD, 1), (CMOCKA_SKIP, 2)):
        n = sum(int(m.group(1)) for m in pattern.finditer(text))
        passed, failed, skipped = (passed + n if what == 0 else passed, failed + n if what == 1 else failed,
                                   skipped + n if what == 2 else skipped)
    if status != 0 and failed == 0:
        failed = 1
    if passed + failed + skipped == 0:
        is_test = os.path.basename(step.name).startswith('test_')
        return (0, 1, 0) if is_test else (1, 0, 0)
    return passed, failed, skipped


def processor_ticks():
    """Returns (idle, all) since the machine started.  Time that a process with lower priority uses counts as idle."""
    with open('/proc/stat') as f:
        ticks = [int(x) for x in f.readline().split()[1:9]]
    return ticks[3] + (ticks[1] if os.nice(0) <= 0 else 0), sum(ticks)


def has_room(running):
    """Whether one more step may begin; may take a moment to find out."""
    if len(running) < LANES_ALWAYS:
        return True
    before = processor_ticks()
    ended, _ = concurrent.futures.wait(running, IDLE_LOOK_S, concurrent.futures.FIRST_COMPLETED)
    idle, every = (now - then for now, then in zip(processor_ticks(), before))
    return not ended and len(running) < LANES and idle > IDLE_SHARE * every


@contextlib.contextmanager
def free_lane(name='dfs-test-lane'):
    """The lane tells steps that run at one time which ports are theirs.  Its lock is the name of a socket, which has the same scope as
    the ports, so the runs of other checkouts respect it too."""
    with socket.socket(socket.AF_UNIX) as lock:
        while True:
            for lane in range(LANES):
                try:
                    lock.bind(f'\0{name}-{lane}')
                except OSError as error:
                    if error.errno != errno.EADDRINUSE:
                        raise
                else:
                    yield lane
                    return
            time.sleep(IDLE_LOOK_S)


def lower_priority(pid):
    """With autogroups, the kernel compares the nice values of sessions, and not those of their processes."""
    os.setpriority(os.PRIO_PGRP, pid, os.nice(0) + COMPUTING_NICE)
    for _ in range(2 * os.cpu_count()):
        with contextlib.suppress(BlockingIOError):
            with open(f'/proc/{pid}/autogroup', 'w') as f:
                f.write(str(COMPUTING_NICE))
            return
        time.sleep(AUTOGROUP_PAUSE_S)


def ends_in_time(pid, limit_s):
    """Waits for the process, without reaping it.  The limit is a function, because it may grow meanwhile."""
    def wait():
        with contextlib.suppress(ChildProcessError):  # the caller has killed and reaped it
            os.waitid(os.P_PID, pid, os.WEXITED | os.WNOWAIT)
    start = time.monotonic()
    waiter = threading.Thread(target=wait, daemon=True)
    waiter.start()
    while waiter.is_alive() and (left_s := start + limit_s() - time.monotonic()) > 0:
        waiter.join(left_s)
    return not waiter.is_alive()


def run(step, log_path, limit_s, lane):
    """Returns the Outcome.  The whole process group is killed at the time limit."""
    start = time.monotonic()
    with open(log_path, 'wb') as log:
        p = subprocess.Popen(step.argv, cwd=ROOT, stdout=log, stderr=subprocess.STDOUT, stdin=subprocess.DEVNULL,
                             env={'DFS_TEST_ROTATIONAL': '0', **os.environ, 'DFS_TEST_LANE': str(lane), **step.env},
                             start_new_session=True)
        if step.only_computes:
            with contextlib.suppress(OSError):
                lower_priority(p.pid)
        if not ends_in_time(p.pid, limit_s):
            os.killpg(p.pid, signal.SIGKILL)
            log.write(b'\nFAIL the step was killed at its time limit of %d s\n' % limit_s())
        _, state, used = os.wait4(p.pid, 0)
        p.returncode = os.waitstatus_to_exitcode(state)
    text = read_log(log_path)
    return Outcome(p.returncode, counts(step, text, p.returncode), SKIPPED.findall(text), failure_lines(text), time.monotonic() - start,
                   used.ru_utime + used.ru_stime)


def read_log(path):
    with open(path, errors='replace') as f:
        return f.read()


def unusual_lines(text):
    return [x for x in text.splitlines() if not WENT_WELL.match(x)]


def shown(text):
    """What of a failed step's output is worth reading at once: each check that failed, and the end."""
    lines = unusual_lines(text)
    bad = [x for x in lines[:-END_LINES] if WENT_WRONG.match(x)]
    return [x[:LINE_CHARS] for x in bad[:END_LINES] + lines[-END_LINES:]]


def failure_lines(text):
    """The first checks that failed, each with the line after it and with the frames of its traceback.  Of a step that names no check, what
    it printed last."""
    lines = unusual_lines(text)
    bad, frames = [], []
    for before, line in zip(['', *lines], lines):
        if frame := FRAME.match(line):
            frames.append('{}:{}'.format(*frame.groups()))
        elif WENT_WRONG.match(line):
            bad += [line, 'at ' + ' < '.join(reversed(frames))] if frames else [line]
            frames = []
        elif before.startswith('FAIL'):
            bad.append(line)
    return [x.strip()[:FAILURE_CHARS] for x in bad[:FAILURE_LINES] or lines[-FAILURE_LINES:]]


def repeat_command(step, build):
    """The command that builds what this step needs, and runs it as this run did."""
    settings = {name: os.environ[name] for name in ('DEVELOPER', 'SIM', *simulation.REPEATED_VARIABLES) if name in os.environ}
    if step.repetition and 'SEED' in step.env:
        settings['SEED'] = step.env['SEED']
    if build != DEFAULT_BUILD and not step.is_sanitized():
        settings['B'] = build
    return shlex.join(['make', 'test-step', f'STEP={step.name}', *(f'{name}={value}' for name, value in settings.items())])


class Report:
    """Adds up what the steps said, and says it."""

    def __init__(self, build):
        self.build, self.outcomes, self.omissions = build, {}, collections.Counter()

    def add(self, step, outcome, remark=''):
        self.outcomes[step] = outcome
        verdict = 'ok  ' if outcome.is_good() else 'FAIL'
        checks = f'{outcome.counts[0]} of {sum(outcome.counts)}'
        print(f'{verdict} {step}: {checks} in {outcome.seconds:.1f} s, {outcome.cpu_s:.1f} s of CPU{remark}', flush=True)

    def print_slowest(self):
        if len(self.outcomes) <= SLOWEST:
            return
        seconds = sum(outcome.seconds for outcome in self.outcomes.values())
        cpu_s = sum(outcome.cpu_s for outcome in self.outcomes.values())
        print(f'all steps together took {seconds:.0f} s and {cpu_s:.0f} s of CPU; the slowest:')
        for step in sorted(self.outcomes, key=lambda step: -self.outcomes[step].seconds)[:SLOWEST]:
            print(f'{self.outcomes[step].seconds:8.1f} s  {step}')

    def print_omissions(self):
        for reason, count in self.omissions.items():
            print(f'{count} steps were omitted because {reason}; ALL=1 or --all runs them')

    def print_skips(self):
        for line in sorted({f'{step}: {why}' for step, outcome in self.outcomes.items() for why in outcome.skips}):
            print(f'skipped: {line}')

    def print_failures(self):
        for step, outcome in self.outcomes.items():
            if not outcome.is_good():
                print('\n    '.join([f'failed: {step}', *outcome.failure_lines, f'repeat the step with: {repeat_command(step, self.build)}']))

    def total(self):
        return [sum(outcome.counts[i] for outcome in self.outcomes.values()) for i in range(3)]


class Runner:
    """Runs steps side by side, and saves and reports their outcomes."""

    def __init__(self, results, recorded, report):
        self.results, self.durations, self.report = results, recorded, report

    def resume(self, todo):
        """Reports the steps that have already ended, including those that failed, and returns the others."""
        for step in todo:
            if outcome := self.results.find(step):
                self.report.add(step, outcome, ', in an earlier run')
        return [step for step in todo if step not in self.report.outcomes]

    def without_passed(self, todo):
        """The steps that have not passed on their present inputs."""
        return [step for step in todo if not (outcome := self.results.find(step)) or not outcome.is_good()]

    def run_step(self, step):
        inputs = self.results.inputs_of(step)  # a build may replace the program while it runs
        with contextlib.nullcontext(0) if step.only_computes else free_lane() as lane:
            outcome = run(step, self.results.log_of(step), lambda: self.durations.limit_s(step), lane)
        self.results.save(step, inputs, outcome)
        return outcome

    def add(self, step, outcome):
        self.report.add(step, outcome)
        if outcome.is_good():
            self.durations.observe(step, outcome.seconds)
            return
        print('\n'.join('    ' + line for line in shown(read_log(self.results.log_of(step)))), flush=True)
        print(f'    (exit status {outcome.status}; whole output: {os.path.relpath(self.results.log_of(step), ROOT)})', flush=True)

    def add_finished(self, unreported):
        for future in [future for future in unreported if future.done()]:
            self.add(unreported.pop(future), future.result())

    def run_in_pools(self, todo, lanes, cores):
        """Starts the steps of each of the two kinds in order."""
        unreported = {cores.submit(self.run_step, step): step for step in todo if step.only_computes}
        for step in [step for step in todo if not step.only_computes]:
            while not has_room([future for future, other in unreported.items() if not other.only_computes and not future.done()]):
                self.add_finished(unreported)
            unreported[lanes.submit(self.run_step, step)] = step
            self.add_finished(unreported)
        for future in concurrent.futures.as_completed(unreported):
            self.add(unreported[future], future.result())

    def run_all(self, todo):
        with concurrent.futures.ThreadPoolExecutor(LANES) as lanes, concurrent.futures.ThreadPoolExecutor(os.cpu_count()) as cores:
            try:
                self.run_in_pools(self.durations.longest_first(todo), lanes, cores)
            except (KeyboardInterrupt, SystemExit):
                print('interrupted; waiting for the running steps, so that they clean up; RESUME=1 or --resume continues the run', flush=True)
                raise
            finally:
                cores.shutdown(cancel_futures=True)  # after an interrupt, the queued steps must not start


def choose_temp_directory():
    """What is asked of the page cache cannot be asked of a file system that is nothing else: a /tmp in memory will not do."""
    if os.environ.get('TMPDIR'):
        return
    with open('/proc/mounts') as f:
        in_memory = any(line.split()[1:3] == ['/tmp', 'tmpfs'] for line in f)
    if in_memory:
        os.environ['TMPDIR'] = os.path.join(ROOT, 'build', 'tmp')
        os.makedirs(os.environ['TMPDIR'], exist_ok=True)


def positive(text):
    if int(text) < 1:
        raise ValueError(text)
    return int(text)


def part(text):
    number, count = map(positive, text.split('/'))
    if number > count:
        raise ValueError(text)
    return number, count


def arguments():
    a = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    a.add_argument('--build', default=DEFAULT_BUILD, metavar='DIR')
    a.add_argument('--asan', default='', metavar='DIR', help='include the steps under AddressSanitizer, with this build')
    a.add_argument('--tsan', default='', metavar='DIR', help='the same for ThreadSanitizer')
    a.add_argument('--tier', choices=steps.TIERS, help='only the steps of that tier')
    a.add_argument('--only', default='', metavar='WORD[,WORD ...]', help='only the steps whose names contain one of the words')
    a.add_argument('--step', metavar='NAME', help='only that step')
    a.add_argument('--changed', metavar='COMMIT', help='only the steps that the edits since then can affect, unless they have passed')
    a.add_argument('--part', type=part, default=(1, 1), metavar='K/N', help='only part K of N parts of about equal duration')
    a.add_argument('--all', action='store_true', help='also run the steps that can find nothing new (omissions.py)')
    a.add_argument('--resume', action='store_true', help='keep the outcome of each step that has already ended on the same sources')
    a.add_argument('--repeat', type=positive, metavar='N', help='run each step N times; simulated scripts get the seeds 1 to N')
    a.add_argument('--busy', type=int, default=0, metavar='N', help='run N busy loops beside the steps')
    a.add_argument('--record', action='store_true', help='write the durations of the steps that pass to tests/durations.txt')
    a.add_argument('--list', action='store_true', help='only list the steps')
    a.add_argument('--programs', action='store_true', help='only list the targets of make that the steps need')
    a.add_argument('--no-skips', action='store_true', help='fail if this machine cannot run a test')
    o = a.parse_args()
    if o.record and o.part[1] > 1:
        a.error('--record would move steps between the parts: run all parts first, and then --resume --record without --part')
    if o.record and (o.busy or {'ONLY', 'EXCEPT', 'SIM'}.intersection(os.environ)):
        a.error('--record needs the usual durations, because the time limits follow from them: leave out --busy, ONLY, EXCEPT and SIM')
    if o.list or o.step:
        o.asan, o.tsan = o.asan or 'build/asan', o.tsan or 'build/tsan'
    return o


def chosen_steps(o, recorded):
    todo = [s for s in steps.all_steps(ROOT, o.build, o.asan, o.tsan) if o.tier in (None, s.tier) and o.step in (None, s.name)]
    words = [w for w in o.only.split(',') if w]
    if words:
        todo = [s for s in todo if any(w in s.name for w in words)]
    if o.changed:
        todo = changes.affected(todo, changes.changed_paths(ROOT, o.changed))
    todo = recorded.part(todo, *o.part)
    if o.repeat:
        todo = [s.repeated(number) for number in range(1, o.repeat + 1) for s in todo]
    return todo


def without_needless(todo, logs, report):
    """Tells the report what it omits.  It follows the division into parts, which must be the same in every checkout."""
    reasons = {step: omissions.reason_to_omit(step, ROOT, logs) for step in todo}
    report.omissions.update(filter(None, reasons.values()))
    return [step for step in todo if not reasons[step]]


def record(report):
    """Also forgets the steps that no longer exist."""
    recorded = durations.read()
    recorded.update({step.name: durations.Duration(outcome.seconds, outcome.cpu_s) for step, outcome in report.outcomes.items()
                     if outcome.is_good() and not outcome.skips})
    names = {step.name for step in steps.default_steps(ROOT)}
    durations.write({name: recorded[name] for name in names.intersection(recorded)})


def main():
    o = arguments()
    recorded = durations.Durations(durations.read())
    todo = chosen_steps(o, recorded)
    if not todo:
        print('no such step', file=sys.stderr)
        return 2
    if o.list:
        signal.signal(signal.SIGPIPE, signal.SIG_DFL)
        for s in sorted(todo, key=str):
            print(s, f'({s.tier}, {recorded.of(s):g} s)', '-', ' '.join(s.argv))
        return 0
    logs = os.path.join(ROOT, o.build, 'test-logs')
    report = Report(o.build)
    if not o.all and not o.step:
        todo = without_needless(todo, logs, report)
    if o.programs:
        print(*sorted({program for step in todo for program in steps.programs_of(step, ROOT, o.build)}))
        return 0
    choose_temp_directory()
    os.makedirs(logs, exist_ok=True)
    results = Results(logs, fingerprint(ROOT), fingerprint(ROOT, FIXTURES), fingerprint(ROOT, of_scripts=True))
    runner = Runner(results, recorded, report)
    if o.changed:
        todo = runner.without_passed(todo)
    if o.resume:
        todo = runner.resume(todo)
    with busy_loops(o.busy):
        runner.run_all(todo)
    if o.record:
        record(report)
    report.print_slowest()
    report.print_omissions()
    report.print_skips()
    report.print_failures()
    passed, failed, skipped = report.total()
    print(f'{passed} passed, {failed} failed, {skipped} skipped')
    return 1 if failed or (o.no_skips and skipped) else 0


if __name__ == '__main__':
    sys.exit(main())
