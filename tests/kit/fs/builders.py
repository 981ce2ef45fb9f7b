"""The part of the nemesis for file systems that gives a mount with `-o writeback` a backlog.  A builder changes a tree of its own, one
call at a time, so the tree has a single sequence of states.  Other mounts visit it, and must find one of them."""
import contextlib
import dataclasses
import itertools
import math
import os
import random
import time

from kit.fs.checker import FRESH, KEPT, PREFIX, stamp, summary

SILENCE_S = 10  # after which others go on without a mount's backlog
TERM_S = 1  # a mount buffers only so long after it was heard
STEPS_MAX = 200
BURST = 4, 8  # the least and the most actions
STAMPS, STAMP_WEIGHTS = (0, 3, 300, 1300), (1, 6, 3, 1)  # the largest need a needle
NAMES = 'f0', 'f1', 'f2'
DIRECTORY = 'a directory'


@dataclasses.dataclass
class Step:
    """`state` maps each path to its content or to DIRECTORY.  The other times are infinite until then."""
    text: str
    state: dict
    began: float = dataclasses.field(default_factory=time.monotonic)
    ended: float = math.inf
    confirmed: float = math.inf


def shown(content):
    return summary(content) if isinstance(content, bytes) else content or 'absent'


class Tree:
    """The history of one builder.  The judges yield (rule, text)."""

    def __init__(self, mount, top):
        self.mount, self.top = mount, top
        self.steps = [Step('the start', {}, -math.inf, -math.inf, -math.inf)]
        self.lost_from = math.inf  # when its backlog may have been given up

    def last(self, test):
        return max(i for i, step in enumerate(self.steps) if test(step))

    def paths(self):
        """Of the files that the latest steps have had."""
        return sorted({path for step in self.steps[-8:] for path, content in step.state.items() if content is not DIRECTORY})

    def judge_visit(self, visitor, path, content, began, ended):
        """An open sees every change that has returned, unless the builder's mount may have been silent for long."""
        least = self.last(lambda step: step.ended < began)
        if ended > min(self.lost_from, self.steps[least].began + SILENCE_S - TERM_S):
            least = self.last(lambda step: step.confirmed < began)
        steps = self.steps[least:self.last(lambda step: step.began < ended) + 1]
        if all(step.state.get(path) != content for step in steps):
            yield FRESH, (f'{began:.6f} .. {ended:.6f} {visitor} finds {path} {shown(content)}, but since {steps[0].ended:.6f} '
                          f'({self.mount} {steps[0].text}) it is {shown(steps[0].state.get(path))}')

    def judge_whole(self, reader, state):
        """After the faults and all changes.  The first verdict is final, so the tree must not change later."""
        is_lost = self.lost_from < math.inf
        least = self.last(lambda step: (step.confirmed if is_lost else step.ended) < math.inf)
        found = [i for i, step in enumerate(self.steps) if step.state == state]
        if not found:
            nearest = min(reversed(self.steps), key=lambda step: len(step.state.items() ^ state.items()))
            others = {path: shown(state.get(path)) for path, _ in nearest.state.items() ^ state.items()}
            yield PREFIX, f'{reader} finds what {self.mount} has never had.  Unlike after "{nearest.text}", it has {others}'
        elif found[-1] < least:
            yield KEPT, f'{reader} finds {self.top} after step {found[-1]}, and misses step {least}: {self.mount} {self.steps[least].text}'
        else:
            self.steps = [Step('the first verdict', state, -math.inf, -math.inf, -math.inf)]

    def has_lost_steps(self, state):
        return all(step.state != state for step in self.steps[self.last(lambda step: step.ended < math.inf):])


def read_tree(calls, top):
    """Its state.  Only the names of directories begin with d."""
    try:
        names = calls.list(top)
    except FileNotFoundError:
        return {}
    state = {top: DIRECTORY}
    for name in names:
        path = f'{top}/{name}'
        state.update(read_tree(calls, path) if name.startswith('d') else {path: calls.read_file(path)})
    return state


class Builder:
    """One thread may use it.  A call that fails raises OSError, and ends its work."""

    def __init__(self, mount, top, seed):
        self.tree, self.rng, self.serial = Tree(mount, top), random.Random(seed), itertools.count(1)
        self.calls, self.locker = mount.connect(), mount.connect()
        self.directories = []  # the last two are in use

    def close(self):
        self.calls.close()
        self.locker.close()

    @property
    def state(self):
        return self.tree.steps[-1].state

    @property
    def is_done(self):
        return len(self.tree.steps) >= STEPS_MAX or self.tree.steps[-1].ended == math.inf

    @contextlib.contextmanager
    def step(self, text, changes):
        """`changes` has None for a path that is removed."""
        step = Step(text, {path: content for path, content in {**self.state, **changes}.items() if content is not None})
        self.tree.steps.append(step)
        yield
        step.ended = time.monotonic()

    def any_path(self):
        return f'{self.rng.choice(self.directories[-2:])}/{self.rng.choice(NAMES)}'

    def write(self, path, data):
        """Appends to a file, which it creates if necessary."""
        if (old := self.state.get(path)) is None:
            with self.step(f'creates {path}', {path: b''}):
                self.calls.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL)
        else:
            self.calls.open(path, os.O_WRONLY)
        with self.step(f'writes {len(data)} bytes to {path}', {path: (old or b'') + data}), self.calls.closing_file():
            if data:
                self.calls.write(data, len(old or b''))

    def make_directory(self, path=None):
        """A new directory is exclusive, also after a visitor has recalled the others."""
        path = path or f'{self.tree.top}/d{next(self.serial)}'
        with self.step(f'makes {path}', {path: DIRECTORY}):
            self.calls.mkdir(path)
        self.directories.append(path)

    def unlink(self, path):
        with self.step(f'removes {path}', {path: None}):
            self.calls.unlink(path)

    def change_file(self):
        path, target = self.any_path(), self.any_path()
        if path not in self.state:
            self.write(path, stamp(next(self.serial)) * self.rng.choices(STAMPS, STAMP_WEIGHTS)[0])
        elif target == path or self.rng.random() < 0.3:
            self.unlink(path)
        else:
            with self.step(f'renames {path} to {target}', {path: None, target: self.state[path]}):
                self.calls.rename(path, target)

    def extend_log(self):
        self.write(f'{self.directories[-1]}/log', stamp(next(self.serial)))

    def replace_directory(self):
        self.make_directory()
        if len(self.directories) < 4:  # the first is the top
            return
        old = self.directories.pop(1)
        for path in [path for path in self.state if path.startswith(old + '/')]:
            self.unlink(path)
        with self.step(f'removes {old}', {old: None}):
            self.calls.rmdir(old)

    def note_confirmed(self):
        self.tree.steps[-1].confirmed = time.monotonic()

    def sync(self):
        """Any directory will do."""
        with self.calls.opened(self.rng.choice(self.directories), os.O_RDONLY):
            self.calls.fsync()
        self.note_confirmed()

    def change_under_lock(self):
        with self.locker.opened(self.tree.top + '.lock', os.O_WRONLY | os.O_CREAT):
            self.locker.lock(True)
            self.change_file()
            self.locker.lock(False)
            self.note_confirmed()

    def begin(self):
        if not self.directories:
            self.make_directory(self.tree.top)
        self.make_directory()
        self.make_directory()

    def act(self, confirms=True):
        """Makes a few changes without a pause."""
        actions = {Builder.change_file: 16, Builder.extend_log: 2, Builder.replace_directory: 1.5, Builder.sync: 0.5 * confirms,
                   Builder.change_under_lock: 0.3 * confirms}
        if not self.directories:
            self.begin()
        for action in self.rng.choices(list(actions), actions.values(), k=self.rng.randint(*BURST)):
            action(self)

    def buffer(self):
        """Leaves a backlog, unless the machine is slow."""
        self.begin()
        self.act(confirms=False)
        self.extend_log()
