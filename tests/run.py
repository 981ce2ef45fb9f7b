#!/usr/bin/env python3
"""Runs the test suite and closes with one line: N passed, N failed, N skipped.

usage: run.py [--build DIR] [--tier quick|slow] [--only WORD[,WORD ...]] [--list] [--asan DIR] [--tsan DIR] [--make]

Every step is a command with a time limit.  Its output goes to <build>/test-logs/NAME.log; of a failed step the end is shown, and what
failed is said once more when all is done.  A step counts what it says itself ("N passed, N failed", cmocka's closing line), or as one.
Several run at a time, in folders and at ports of their own: most of them wait for a disk, a timer or a server more than they compute,
and none may depend on how fast the machine is.  With --make the programs for the sanitizers are built on the way, as far as possible
in the time that the tests leave over.
"""
import argparse
import concurrent.futures
import contextlib
import itertools
import os
import queue
import re
import shlex
import signal
import subprocess
import sys
import time

ROOT = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
sys.path.insert(0, os.path.join(ROOT, 'tests'))
import steps  # noqa: E402

COUNT = re.compile(r'^(?:\w+: )?(\d+) passed, (\d+) failed(?:, (\d+) skipped)?$', re.M)
CMOCKA_OK = re.compile(r'^\[  PASSED  \] (\d+) test', re.M)
CMOCKA_BAD = re.compile(r'^\[  FAILED  \] .*?(\d+) test', re.M)
CMOCKA_SKIP = re.compile(r'^\[  SKIPPED \] .*?(\d+) test', re.M)
LANES_ALWAYS = min(2, os.cpu_count() or 1) + 1
LANES = 6  # while the processors have time; rig.py has ports for so many
IDLE_LOOK_S = 1
IDLE_SHARE = 0.25
SPARE_NICE = 15  # a thirtieth of a core that a test wants
FREE_LANES = queue.SimpleQueue()
for lane in range(LANES):
    FREE_LANES.put(lane)
LIMIT_S = 1200  # of a step; only one that hangs takes so long, on any machine
END_LINES = 30  # of a failed step, and as many of its checks that failed
LINE_CHARS = 600
LAST_WORDS = 6  # lines for each failed step at the end of the run, which may be all that somebody gets to see
LAST_WORD_CHARS = 300
WENT_WELL = re.compile(r'PASS |ok |# .*: [\d.]+ s$|\[ +(RUN|OK) +\]|  (CC|AR|LD|TEST|FUZZ|TIDY|PROTO) |\s*$')
# A check of ours or of cmocka, the last line of a traceback, a sanitizer, a compiler.
WENT_WRONG = re.compile(r' *FAIL|\[ +(ERROR|LINE|FAILED) +\]|[\w.]*(Error|Exception|Expired|Refused)\b|SUMMARY: |\S+ (runtime )?error: ')
SLOWEST = 10


def counts(text, status):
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
        passed = 1
    return passed, failed, skipped


def processor_ticks():
    """(spare, all) since the machine's start.  What is nicer than we are takes only spare time."""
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


def wait_for_room(begun):
    while not has_room([future for _, future in begun if not future.done()]):
        pass


def run_in_lane(step, log_path):
    """The lane tells steps that run at one time which ports are theirs."""
    lane = FREE_LANES.get()
    try:
        return run(step, log_path, lane)
    finally:
        FREE_LANES.put(lane)


def run(step, log_path, lane):
    """Returns (exit status, output, seconds); the whole process group is ended at the limit."""
    start = time.monotonic()
    with open(log_path, 'wb') as log:
        p = subprocess.Popen(step.argv, cwd=ROOT, stdout=log, stderr=subprocess.STDOUT, stdin=subprocess.DEVNULL,
                             env={**os.environ, 'DFS_TEST_LANE': str(lane), **step.env}, start_new_session=True)
        try:
            status = p.wait(LIMIT_S)
        except subprocess.TimeoutExpired:
            os.killpg(p.pid, signal.SIGKILL)
            p.wait()
            log.write(b'\nended after %d s\n' % LIMIT_S)
            status = 124
    with open(log_path, errors='replace') as f:
        return status, f.read(), time.monotonic() - start


@contextlib.contextmanager
def head_start(makes):
    """Meanwhile their work is done in spare time.  What is left, and what has failed, is done when it is their turn."""
    if not makes:
        yield
        return
    p = subprocess.Popen(['nice', f'-n{SPARE_NICE}', 'sh', '-c', ' && '.join(shlex.join(step.argv) for step in makes)], cwd=ROOT,
                         stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, stdin=subprocess.DEVNULL,
                         env={**os.environ, **makes[0].env}, start_new_session=True)
    # Where the kernel shares the processors among sessions, it is the session's niceness that counts.
    with contextlib.suppress(OSError), open(f'/proc/{p.pid}/autogroup', 'w') as f:
        f.write(str(SPARE_NICE))
    try:
        yield
    finally:
        os.killpg(p.pid, signal.SIGTERM)
        p.communicate()  # the pipe ends with the last of them, when make has removed what was half written


def unusual_lines(text):
    return [x for x in text.splitlines() if not WENT_WELL.match(x)]


def shown(text):
    """What of a failed step's output is worth reading at once: each check that failed, and the end."""
    lines = unusual_lines(text)
    bad = [x for x in lines[:-END_LINES] if WENT_WRONG.match(x)]
    return [x[:LINE_CHARS] for x in bad[:END_LINES] + lines[-END_LINES:]]


def last_words(text):
    """The first checks that failed; of a step that names none, what it said last."""
    lines = unusual_lines(text)
    bad = [x for x in lines if WENT_WRONG.match(x)]
    return [x.strip()[:LAST_WORD_CHARS] for x in bad[:LAST_WORDS] or lines[-LAST_WORDS:]]


class Report:
    """Adds up what the steps said, and says it."""

    def __init__(self, logs):
        self.logs, self.total, self.failures, self.times = logs, [0, 0, 0], {}, []

    def log_of(self, step):
        return os.path.join(self.logs, step.name.replace('/', '.') + '.log')

    def add(self, step, outcome):
        status, text, seconds = outcome
        self.times.append((seconds, step.name))
        n = counts(text, status)
        self.total = [x + y for x, y in zip(self.total, n)]
        good = status == 0 and n[1] == 0
        print(f"{'ok  ' if good else 'FAIL'} {step.name}: {n[0]} of {sum(n)} in {seconds:.1f} s", flush=True)
        if not good:
            self.failures[step.name] = last_words(text)
            print('\n'.join('    ' + line for line in shown(text)), flush=True)
            print(f'    (exit status {status}; whole output: {os.path.relpath(self.log_of(step), ROOT)})', flush=True)

    def tell_slowest(self):
        if len(self.times) > SLOWEST:
            print(f'the slowest steps, of {sum(t for t, _ in self.times):.0f} s in all lanes together:')
            for seconds, name in sorted(self.times, reverse=True)[:SLOWEST]:
                print(f'{seconds:8.1f} s  {name}')

    def tell_failures(self):
        for name, lines in self.failures.items():
            print('\n    '.join([f'failed: {name}', *lines]))

    def tell(self, untold, wait):
        """In order."""
        while untold and (wait or untold[0][1].done()):
            step, future = untold.pop(0)
            self.add(step, future.result())

    def run_all(self, todo):
        """Begun in order; nothing is begun behind a build that has failed."""
        untold = []
        with concurrent.futures.ThreadPoolExecutor(LANES) as pool:
            while todo:
                tests = list(itertools.takewhile(lambda step: not isinstance(step, steps.Make), todo))
                makes = [step for step in todo if isinstance(step, steps.Make)]
                todo = todo[len(tests) + 1:]
                with head_start(makes):
                    for step in tests:
                        wait_for_room(untold)
                        untold.append((step, pool.submit(run_in_lane, step, self.log_of(step))))
                        self.tell(untold, wait=False)
                    wait_for_room(untold)
                if makes:
                    untold.append((makes[0], pool.submit(run_in_lane, makes[0], self.log_of(makes[0]))))
                    if untold[-1][1].result()[0] != 0:
                        break
            self.tell(untold, wait=True)


def choose_temp_folder():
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
    a.add_argument('--make', action='store_true')
    a.add_argument('--tier', choices=['quick', 'slow'], help='only the steps of that tier')
    a.add_argument('--only', default='')
    a.add_argument('--list', action='store_true')
    o = a.parse_args()
    todo = [s for s in steps.all_steps(ROOT, o.build, o.asan, o.tsan, o.make) if o.tier in (None, s.tier)]
    words = [w for w in o.only.split(',') if w]
    if words:
        todo = [s for s in todo if any(w in s.name for w in words)]
    if o.list:
        for s in todo:
            print(s.name, '-', ' '.join(s.argv))
        return 0
    choose_temp_folder()
    logs = os.path.join(ROOT, o.build, 'test-logs')
    os.makedirs(logs, exist_ok=True)
    report = Report(logs)
    report.run_all(todo)
    report.tell_slowest()
    report.tell_failures()
    if not todo:
        print('no such step')
        return 2
    passed, failed, skipped = report.total
    print(f'{passed} passed, {failed} failed, {skipped} skipped')
    return 1 if failed or report.failures else 0


if __name__ == '__main__':
    sys.exit(main())
