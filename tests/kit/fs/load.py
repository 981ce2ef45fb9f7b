"""The applications of the nemesis for file systems.  They record what they do for kit/fs/checker.py, and never repeat a call."""
import contextlib
import errno
import itertools
import math
import os
import random
import threading
import time

from kit.fs.builders import Builder, read_tree
from kit.fs.checker import JUDGES, NO_ERROR, SHELF, SLOT_BYTES, SLOTS, STAMP_BYTES, Request, stamp
from kit.pace import mean_pause_s, paced

FILE_STAMPS, FILE_WEIGHTS = (3, 300, 1300, 20000), (20, 10, 10, 1)
APPEND_STAMPS, APPEND_WEIGHTS = (2, 20, 600), (12, 6, 1)
APPENDS_MAX = 40  # to one log, which then still fits in calls.FILE_BYTES_MAX
PAUSE_S, RUSH_PAUSE_S = paced(0.2, 3), paced(0.005, 0.001)
WRITING = os.O_WRONLY | os.O_CREAT
_serial = itertools.count(1)


class Actor:
    """Works on the files of one group through one mount, until that is killed."""

    def __init__(self, mount, checker, group, seed=0, file_weights=FILE_WEIGHTS):
        self.mount, self.checker, self.group, self.rng = mount, checker, group, random.Random(seed)
        self.calls, self.directories_made, self.file_weights = mount.connect(), -math.inf, file_weights

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.calls.close()

    @contextlib.contextmanager
    def request(self, kind, action, changes=True, **fields):
        r = Request(f'{self.group}/{kind}', f'{self.mount} {action}', changes, mount=self.mount, **fields)
        try:
            yield r
            r.ended = time.monotonic()
        except OSError as e:
            r.text += f' ({e.strerror})'
            if not self.mount.running:
                action = 'requests to a killed mount'
            elif e.errno == errno.EIO and self.mount.is_evicted:
                action = 'requests that were fenced'
            elif e.errno == errno.ENOENT and changes and self.mount.buffers and r.began < self.mount.dropped_until:
                action = 'changes of names that an eviction has dropped'
            elif e.errno == errno.ENOSPC and changes and self.checker.may_be_full:
                action = 'changes rejected for lack of space'
            else:
                self.checker.violate(NO_ERROR, str(r))
        self.checker.record(r, action)

    def act(self):
        self.rng.choices(list(ACTIONS), ACTIONS.values())[0](self)

    def make_directories(self):
        if self.directories_made > self.mount.dropped_until:
            return
        began = time.monotonic()
        for path in (self.group, f'{self.group}/new', f'{self.group}/shelf'):
            with contextlib.suppress(FileExistsError):
                self.calls.mkdir(path)
        self.directories_made = began

    def opened(self, path, flags):
        self.make_directories()
        return self.calls.opened(path, flags)

    def read(self, kind=None, is_last=False):
        """A file that does not exist counts as empty."""
        with self.request(kind or self.rng.choice(list(JUDGES)), 'reads', False, is_last=is_last) as r:
            with contextlib.suppress(FileNotFoundError), self.calls.opened(r.file, os.O_RDONLY):
                if r.file.endswith('rewritten') and self.rng.random() < 0.5:
                    self.calls.lock_range(False)
                    r.is_locked = True
                r.data = self.calls.read()
                r.is_locked &= not self.mount.is_evicted

    def overwrite(self, slots=None, kind='slots'):
        data, slot = stamp(next(_serial)) * (SLOT_BYTES // STAMP_BYTES), self.rng.choice(slots or range(SLOTS))
        with self.request(kind, 'overwrites', data=data, slot=slot) as r, self.opened(r.file, WRITING):
            self.calls.write(data, slot * SLOT_BYTES)

    def publish(self, kind='published'):
        data = stamp(serial := next(_serial)) * self.rng.choices(FILE_STAMPS, self.file_weights)[0]
        with self.request(kind, 'renames', data=data) as r:
            with self.opened(new := f'{self.group}/new/{serial}', WRITING | os.O_EXCL):
                self.calls.write(data)
            self.calls.rename(new, r.file)

    def unlink(self):
        with self.request('published', 'unlinks') as r, contextlib.suppress(FileNotFoundError):
            self.calls.unlink(r.file)

    def rewrite(self):
        data = stamp(next(_serial)) * self.rng.choices(FILE_STAMPS, self.file_weights)[0]
        with self.request('rewritten', 'truncations', data=data, unlocks=True) as r, self.opened(r.file, WRITING):
            self.calls.lock_range(True)
            self.calls.truncate(self.rng.choice([0, STAMP_BYTES, len(data) + STAMP_BYTES]))
            self.calls.write(data)
            self.calls.truncate(len(data))

    def claim(self):
        """If the owner fails, the directory stays."""
        with self.request('claim', 'directories') as r:
            self.make_directories()
            try:
                self.calls.mkdir(r.file)
            except FileExistsError:
                return
            r.owned = time.monotonic(), math.inf
            with self.calls.opened(f'{r.file}/owner', WRITING | os.O_EXCL):
                pass
            self.calls.unlink(f'{r.file}/owner')
            r.owned = r.owned[0], time.monotonic()
            self.calls.rmdir(r.file)

    def look_at_shelf(self):
        for kind in SHELF:
            self.read(kind)

    def shelve(self):
        """Changes a file in a directory that is quiet otherwise, so that the other mounts have leases on it."""
        if self.rng.random() < 0.2:
            with self.request('shelf/shelved', 'unlinks') as r, contextlib.suppress(FileNotFoundError):
                self.calls.unlink(r.file)
            return
        self.publish('shelf/shelved')

    def stamp_shelf(self):
        """Overwrites a file in that directory in place, which takes no name from any mount."""
        self.overwrite(kind='shelf/stamped')

    def append(self):
        if sum(r.changes for r in self.checker.files[f'{self.group}/log']) < APPENDS_MAX:
            data = stamp(next(_serial)) * self.rng.choices(APPEND_STAMPS, APPEND_WEIGHTS)[0]
            with self.request('log', 'appends', data=data) as r, self.opened(r.file, WRITING | os.O_APPEND):
                self.calls.write(data)

    def increment(self, meanwhile=None):
        """meanwhile() runs while the new number is buffered.  The first read leaves pages that the lock must invalidate."""
        with self.request('counter', 'increments', unlocks=True) as r, self.opened(r.file, os.O_RDWR | os.O_CREAT):
            self.calls.read()
            self.calls.lock(True)
            r.data = stamp(int(self.calls.read() or 0) + 1)
            self.calls.write(r.data)
            if meanwhile:
                meanwhile()
            if self.rng.random() < 0.5:  # otherwise the close releases it
                self.calls.lock(False)

    def visit(self, tree=None, path=None):
        """Opens a file that a builder has changed lately."""
        tree = tree or self.rng.choice(self.checker.trees[self.group] or [None])
        if not tree or not tree.paths():
            return
        path, content = path or self.rng.choice(tree.paths()), None
        with self.request('tree', 'visits', False) as r:
            with contextlib.suppress(FileNotFoundError):
                content = self.calls.read_file(path)
            for finding in tree.judge_visit(self.mount, path, content, r.began, time.monotonic()):
                self.checker.violate(*finding)

    def visit_all(self, tree):
        for path in tree.paths():
            self.visit(tree, path)

    def read_trees(self):
        for tree in self.checker.trees[self.group]:
            with self.request('tree', 'reads', False):
                state = read_tree(self.calls, tree.top)
                self.checker.counts['backlogs that were lost'] += tree.has_lost_steps(state)
                for finding in tree.judge_whole(self.mount, state):
                    self.checker.violate(*finding)


class BuildingActor(Actor):
    """It has a tree of its own, and does nothing else."""

    def __init__(self, mount, checker, group, seed):
        super().__init__(mount, checker, group, seed)
        self.builder = Builder(mount, f'{group}/tree{next(_serial)}', seed)
        self.is_halted, self.working = False, threading.Lock()
        checker.trees[group].append(self.builder.tree)

    def __exit__(self, *_):
        self.builder.close()
        super().__exit__()

    def act(self):
        with self.working:
            if self.is_halted or self.builder.is_done:
                return
            with self.request('tree', 'changes of a builder') as r:
                self.make_directories()
                self.builder.act()
            self.is_halted = r.ended == math.inf

    def halt(self):
        """Waits for the call that is under way."""
        with self.working:
            self.is_halted = True


ACTIONS = {Actor.read: 8, Actor.overwrite: 2, Actor.publish: 2, Actor.append: 3, Actor.increment: 2, Actor.unlink: 0.5, Actor.rewrite: 2,
           Actor.claim: 1, Actor.look_at_shelf: 2, Actor.shelve: 0.05, Actor.stamp_shelf: 0.05, Actor.visit: 0.7}


class Load:
    """Two actors for each mount, and a builder for each that buffers, until stop()."""

    def __init__(self, mounts, checker, group, seed, file_weights=FILE_WEIGHTS):
        self.stopping, self.rush_until, self.errors, self.woken = False, 0, [], threading.Condition()
        actors = [Actor(mount, checker, group, f'{seed} {i}', file_weights) for i, mount in enumerate(mounts * 2)]
        self.builders = [BuildingActor(mount, checker, group, f'{seed} {mount}') for mount in mounts if mount.buffers]
        self.threads = [threading.Thread(target=self.run, args=[actor], daemon=True) for actor in actors + self.builders]
        for thread in self.threads:
            thread.start()

    def run(self, actor):
        try:
            with actor:
                while not self.stopping and actor.mount.running:
                    actor.act()
                    pause_s = max(RUSH_PAUSE_S, mean_pause_s(PAUSE_S, self.rush_until))
                    with self.woken:
                        self.woken.wait(0 if self.stopping else actor.rng.uniform(0, 2 * pause_s))
        except Exception as e:  # has_ended() raises it
            self.errors.append(e)

    def rush(self, seconds):
        with self.woken:
            self.rush_until = time.monotonic() + seconds
            self.woken.notify_all()

    def stop(self):
        """Does not wait."""
        self.stopping = True
        self.rush(0)

    def has_ended(self):
        if self.errors:
            raise self.errors[0]
        return not any(thread.is_alive() for thread in self.threads)
