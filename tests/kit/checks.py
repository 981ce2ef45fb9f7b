"""The command line of a script, its cases, and the count of its checks.

    def a_file_is_read_back(c):
        c.equal('its bytes', got, want)

    o = arguments(__doc__)
    checks = Checks()
    run_cases(checks, [a_file_is_read_back])
    checks.done()"""
import argparse
import collections
import concurrent.futures
import os
import pathlib
import random
import re
import subprocess
import sys
import threading
import time
import traceback

from kit import simulation
from kit.process import crashes
from kit.release import may_run_release
from kit.system import ROOT, LeftOut, Unsupported

AT_ONCE_UNDER_TSAN = 3  # more clusters of such slow daemons, in each of several scripts, would miss their heartbeats


def calling_line():
    """The place and the source of the check, which shows its condition."""
    frame = next(f for f in reversed(traceback.extract_stack()) if f.filename != __file__)
    return f'[{os.path.basename(frame.filename)}:{frame.lineno}: {frame.line}]'


class Checks:
    """Prints a line for each check and counts it.  Any thread may use it."""

    def __init__(self):
        self.name, self.counts, self.lock = '', collections.Counter(), threading.Lock()

    def named(self, name):
        """The checks of one case: they are printed with its name, and share this object's count."""
        child = Checks()
        child.name, child.counts, child.lock = f'{self.name}: {name}' if self.name else name, self.counts, self.lock
        return child

    @property
    def passed(self):
        return self.counts['passed']

    @property
    def failed(self):
        return self.counts['failed']

    def ok(self, what, good, detail=''):
        what = f'{self.name}: {what}' if self.name else what
        with self.lock:
            self.counts['passed' if good else 'failed'] += 1
            print(*(('PASS', what) if good else ('FAIL', what, detail, calling_line())), flush=True)
        return bool(good)

    def equal(self, what, got, want):
        return self.ok(what, got == want, f'got {got!r}, want {want!r}')

    def add_runner(self, name, argv, timeout, env=None):
        """Runs a script that closes with its own count and adds that; its failures are shown."""
        p = subprocess.run(argv, capture_output=True, text=True, timeout=timeout, env={**os.environ, **(env or {})})
        m = re.findall(r'(\d+) passed, (\d+) failed', p.stdout)
        if not m or (p.returncode != 0 and int(m[-1][1]) == 0):
            self.ok(name, False, f'exit {p.returncode}: {(p.stdout + p.stderr)[-2000:]}')
            return 0, 1
        passed, failed = int(m[-1][0]), int(m[-1][1])
        with self.lock:
            self.counts.update(passed=passed, failed=failed)
        print(f'{name}: {passed} passed here, {failed} failed here', flush=True)
        if failed:
            # indented, so that its closing line is not counted a second time
            print('\n'.join('    ' + x for x in p.stdout.splitlines() if not x.startswith(('PASS', 'ok')))[-4000:], flush=True)
        return passed, failed

    def skip(self, what, why):
        """Counts something that this machine cannot run."""
        with self.lock:
            self.counts['skipped'] += 1
            print(f'SKIP {what}: {why}', flush=True)

    def skip_all(self, why):
        """Ends the script, because this machine or checkout cannot run it."""
        print(f'SKIP {why}\n0 passed, 0 failed, 1 skipped')
        sys.exit(0)

    def done(self):
        """Ends the script with the line that tests/run.py reads."""
        for name, description in crashes():
            self.ok(f'{name} has crashed:', False, description)
        if os.environ.get('ONLY') and not self.counts['cases']:
            self.ok('ONLY matches a case', False)
        if os.environ.get('DFS_TEST_RELEASES') == 'only' and not self.counts['cases']:
            self.ok('a case runs a release', False)
        if not self.passed + self.failed + self.counts['skipped']:
            self.ok('the script has a check', False)
        if simulation.ACTIVE:
            simulation.control.sim_end_schedule()
        skipped = f", {self.counts['skipped']} skipped" if self.counts['skipped'] else ''
        print(f'{self.passed} passed, {self.failed} failed{skipped}')
        sys.exit(1 if self.failed else 0)


class Failures(Checks):
    """Collects the names of the checks that fail, for a test that expects some to."""

    def __init__(self):
        super().__init__()
        self.names = []

    def named(self, _name):
        return self

    def ok(self, what, good, detail=''):
        if not good:
            self.names.append(what)
            print(f'# broken: {what}: {detail}', flush=True)
        return bool(good)

    def unbroken(self, rules):
        """Each rule is a part of the name of a check."""
        return [rule for rule in rules if not any(rule in name for name in self.names)]


def has_word(name: str, words: str) -> bool:
    return any(word in name for word in words.split('|'))


def run_cases(checks, cases, at_once=1):
    """Runs each case, which is a function or a tuple (function, arguments ...).  The function receives its own Checks first.  An exception
    counts as a failed check and does not stop the other cases.  With at_once=1 the cases run in order on the calling thread.  ONLY in the
    environment selects cases by a part of their name, or by several with `|` between them.  EXCEPT leaves cases out in the same way."""
    def run_one(case):
        function, *more = case if isinstance(case, tuple) else (case,)
        name, began = ' '.join([function.__name__, *map(str, more)]), time.monotonic()
        if not has_word(name, os.environ.get('ONLY', '')):
            return
        if (unwanted := os.environ.get('EXCEPT')) and has_word(name, unwanted):
            return
        if os.environ.get('DFS_TEST_RELEASES') == 'only' and not may_run_release(case):
            return
        with checks.lock:
            checks.counts['cases'] += 1
        try:
            function(checks.named(name), *more)
        except LeftOut as why:
            print(f'# {name} is left out: {why}', flush=True)
            if not may_run_release(case):
                checks.ok(name, False, 'no step would run this case: call released_program() in it, or in a function that it names')
        except Unsupported as why:
            checks.skip(name, why)
        except Exception:
            text = traceback.format_exc()
            checks.ok(name, False, text if len(text) <= 12000 else f'{text[:4000]}\n...\n{text[-8000:]}')
        print(f'# {name}: {time.monotonic() - began:.1f} s', flush=True)
    if 'TSAN_OPTIONS' in os.environ and not simulation.ACTIVE:
        at_once = min(at_once, AT_ONCE_UNDER_TSAN)
    with concurrent.futures.ThreadPoolExecutor(at_once) as pool:
        list((pool.map if at_once > 1 else map)(run_one, cases))


def draws_four_loops(script: pathlib.Path, seed: str, is_sanitized: bool) -> bool:
    """Half of the scripts for S3 get four request loops, and under a sanitizer the other half."""
    is_drawn = random.Random(f'{seed} {script.name}').random() < 0.5
    return script.match('tests/s3/test_*.py') and is_drawn != is_sanitized


def arguments(description):
    a = argparse.ArgumentParser(description=description)
    a.add_argument('--dfs', default=os.path.join(ROOT, 'dfs'))
    a.add_argument('--scale', default='full', choices=['full', 'asan', 'tsan'])
    o = a.parse_args()
    o.dfs = os.path.abspath(o.dfs)
    os.environ.setdefault('DFS_TEST_ROTATIONAL', '0')
    if simulation.is_wanted(description):
        simulation.enter()
    elif factor := re.search(r'^timers: (\d+)', description, re.M):
        os.environ.setdefault('DFS_TEST_TIMER_FACTOR', factor[1])
    seed = os.environ.get('SEED', simulation.DEFAULT_SEED)
    if 'DFS_S3_LOOPS' not in os.environ and draws_four_loops(pathlib.Path(sys.argv[0]).resolve(), seed, o.scale != 'full'):
        os.environ['DFS_S3_LOOPS'] = '4'
        print('# the seed gives the S3 gateways four request loops', flush=True)
    return o


def seed_of(name):
    """The seed of this run: SEED in the environment, else fixed; printed, so that a run can be repeated."""
    seed = int(os.environ.get('SEED', simulation.DEFAULT_SEED))
    print(f'{name}: seed {seed}', flush=True)
    return seed
