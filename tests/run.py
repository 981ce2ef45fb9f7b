#!/usr/bin/env python3
"""Runs the test suite and ends with one line: N passed, N failed, N skipped.

usage: run.py [--build DIR] [--tier quick|slow] [--only WORD[,WORD ...]] [--list] [--asan DIR] [--tsan DIR] [--no-skips]

Every step is a command with a time limit.  Its output goes to <build>/test-logs/NAME.log.  The end of a failed step's output is shown,
and the failures are repeated at the end of the run.  A step counts as the number of checks that it reports ("N passed, N failed", or
cmocka's last line).  A test script that reports none has failed, and any other such step counts as one.
Several steps run at a time, each with its own directories and ports, because most of them wait
for a disk, a timer or a server more than they compute.  Those that only compute, such as simulated scripts, use the remaining time of the
processors at a lower priority.  No step may depend on the speed of the machine, and none is retried.
The Makefile builds and fetches everything first.
"""
import argparse
import concurrent.futures
import contextlib
import os
import queue
import re
import signal
import subprocess
import sys
import threading
import time

ROOT = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
sys.path.insert(0, os.path.join(ROOT, 'tests'))
import steps  # noqa: E402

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
FREE_LANES = queue.SimpleQueue()
for lane in range(LANES):
    FREE_LANES.put(lane)
LIMIT_S = 1200  # of a step; only one that hangs takes so long, on any machine
COMPUTING_LIMIT_S = 3 * LIMIT_S  # at COMPUTING_NICE, a step gets a third of the time that another gets
END_LINES = 30  # of a failed step, and as many of its checks that failed
LINE_CHARS = 600
FAILURE_LINES = 8  # lines for each failed step at the end of the run, which may be all that somebody gets to see
FAILURE_CHARS = 400
WENT_WELL = re.compile(r'PASS |ok |# .*: [\d.]+ s$|\[ +(RUN|OK) +\]|  (CC|AR|LD|TEST|FUZZ|TIDY|PROTO) |\s*$')
# A check of ours or of cmocka, the last line of a traceback, a sanitizer, a compiler.
WENT_WRONG = re.compile(r' *FAIL|\[ +(ERROR|LINE|FAILED) +\]|[\w.]*(Error|Exception|Expired|Timeout|NoResponse)\b|'
                        r'repeat with: |SUMMARY: |\S+ (runtime )?error: ')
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


def run_in_lane(step, log_path):
    """The lane tells steps that run at one time which ports are theirs."""
    lane = FREE_LANES.get()
    try:
        return run(step, log_path, lane)
    finally:
        FREE_LANES.put(lane)


def lower_priority(pid):
    """With autogroups, the kernel compares the nice values of sessions, and not those of their processes."""
    os.setpriority(os.PRIO_PGRP, pid, os.nice(0) + COMPUTING_NICE)
    for _ in range(2 * os.cpu_count()):
        with contextlib.suppress(BlockingIOError):
            with open(f'/proc/{pid}/autogroup', 'w') as f:
                f.write(str(COMPUTING_NICE))
            return
        time.sleep(AUTOGROUP_PAUSE_S)


def run(step, log_path, lane=0):
    """Returns (exit status, output, elapsed seconds, CPU seconds).  The whole process group is killed at the time limit."""
    start = time.monotonic()
    limit_s = COMPUTING_LIMIT_S if step.only_computes else LIMIT_S
    with open(log_path, 'wb') as log:
        p = subprocess.Popen(step.argv, cwd=ROOT, stdout=log, stderr=subprocess.STDOUT, stdin=subprocess.DEVNULL,
                             env={'DFS_TEST_ROTATIONAL': '0', **os.environ, 'DFS_TEST_LANE': str(lane), **step.env},
                             start_new_session=True)
        if step.only_computes:
            with contextlib.suppress(OSError):
                lower_priority(p.pid)
        limit = threading.Timer(limit_s, os.killpg, (p.pid, signal.SIGKILL))
        limit.daemon = True
        limit.start()
        _, state, used = os.wait4(p.pid, 0)
        limit.cancel()
        p.returncode = os.waitstatus_to_exitcode(state)
        if time.monotonic() - start >= limit_s:
            log.write(b'\nkilled after %d s\n' % limit_s)
    with open(log_path, errors='replace') as f:
        return p.returncode, f.read(), time.monotonic() - start, used.ru_utime + used.ru_stime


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


class Report:
    """Adds up what the steps said, and says it."""

    def __init__(self, logs):
        self.logs, self.total, self.failures, self.times = logs, [0, 0, 0], {}, []
        self.skips = set()

    def log_of(self, step):
        return os.path.join(self.logs, step.name.replace('/', '.') + '.log')

    def add(self, step, outcome):
        status, text, seconds, cpu_s = outcome
        self.times.append((seconds, cpu_s, step.name))
        n = counts(step, text, status)
        self.total = [x + y for x, y in zip(self.total, n)]
        self.skips |= {f'{step.name}: {why}' for why in SKIPPED.findall(text)}
        good = status == 0 and n[1] == 0
        print(f"{'ok  ' if good else 'FAIL'} {step.name}: {n[0]} of {sum(n)} in {seconds:.1f} s, {cpu_s:.1f} s of CPU", flush=True)
        if not good:
            self.failures[step.name] = failure_lines(text)
            print('\n'.join('    ' + line for line in shown(text)), flush=True)
            print(f'    (exit status {status}; whole output: {os.path.relpath(self.log_of(step), ROOT)})', flush=True)

    def print_slowest(self):
        if len(self.times) > SLOWEST:
            print('all steps together took {:.0f} s and {:.0f} s of CPU; the slowest:'.format(*map(sum, list(zip(*self.times))[:2])))
            for seconds, _, name in sorted(self.times, reverse=True)[:SLOWEST]:
                print(f'{seconds:8.1f} s  {name}')

    def print_skips(self):
        for line in sorted(self.skips):
            print(f'skipped: {line}')

    def print_failures(self):
        for name, lines in self.failures.items():
            print('\n    '.join([f'failed: {name}', *lines]))

    def add_finished(self, unreported):
        for future in [future for future in unreported if future.done()]:
            self.add(unreported.pop(future), future.result())

    def run_in_pools(self, todo, lanes, cores):
        """Starts the steps of each of the two kinds in order."""
        unreported = {cores.submit(run, step, self.log_of(step)): step for step in todo if step.only_computes}
        for step in [step for step in todo if not step.only_computes]:
            while not has_room([future for future, other in unreported.items() if not other.only_computes and not future.done()]):
                self.add_finished(unreported)
            unreported[lanes.submit(run_in_lane, step, self.log_of(step))] = step
            self.add_finished(unreported)
        for future in concurrent.futures.as_completed(unreported):
            self.add(unreported[future], future.result())

    def run_all(self, todo):
        with concurrent.futures.ThreadPoolExecutor(LANES) as lanes, concurrent.futures.ThreadPoolExecutor(os.cpu_count()) as cores:
            try:
                self.run_in_pools(todo, lanes, cores)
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


def main():
    a = argparse.ArgumentParser()
    a.add_argument('--build', default='build/release')
    a.add_argument('--asan', default='')
    a.add_argument('--tsan', default='')
    a.add_argument('--tier', choices=['quick', 'slow'], help='only the steps of that tier')
    a.add_argument('--only', default='')
    a.add_argument('--list', action='store_true')
    a.add_argument('--no-skips', action='store_true', help='fail if this machine cannot run a test')
    o = a.parse_args()
    todo = [s for s in steps.all_steps(ROOT, o.build, o.asan, o.tsan) if o.tier in (None, s.tier)]
    words = [w for w in o.only.split(',') if w]
    if words:
        todo = [s for s in todo if any(w in s.name for w in words)]
    if o.list:
        for s in todo:
            print(s.name, '-', ' '.join(s.argv))
        return 0
    choose_temp_directory()
    logs = os.path.join(ROOT, o.build, 'test-logs')
    os.makedirs(logs, exist_ok=True)
    report = Report(logs)
    report.run_all(todo)
    report.print_slowest()
    report.print_skips()
    report.print_failures()
    if not todo:
        print('no such step')
        return 2
    passed, failed, skipped = report.total
    print(f'{passed} passed, {failed} failed, {skipped} skipped')
    return 1 if failed or report.failures or (o.no_skips and skipped) else 0


if __name__ == '__main__':
    sys.exit(main())
