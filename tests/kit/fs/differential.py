"""A random sequence of system calls by two users on two mounts.  Each call is also made in a local directory, and must give the same.

A sequence relies only on what docs/file-system.md promises.  Before one host uses the content of a file, the other *commits* its writes,
with a close, a sync, an unlock or the end of a process.  Before a host reads, it *refreshes* the file, with an open or a lock.  The means
are chosen at random, and nothing sleeps.  All choices follow from the seed and from the local results, so a seed repeats its calls."""
import collections
import dataclasses
import os
import re
import signal

from kit.fs import acls
from kit.fs.agent import MAPPED_BYTES, SET_TIME_MAX, SHARED_GROUP, Agent

USERS = (4001, 4002)
FILE_NAMES, DIRECTORY_NAMES = ('f', 'g'), ('d', 'e')
JOB_LOCK = 'lock'  # no random call names it
HANDLES_MAX = 10
FREE_BYTE = 100  # no random lock covers it
LARGE_BYTES, ALL_BYTES = 3 << 20, 64 << 20
RENAME_NOREPLACE, RENAME_EXCHANGE, PUNCH_HOLE = 1, 2, 3
MAPS_APPENDING_FILES = [int(x) for x in re.findall(r'\d+', os.uname().release)[:2]] >= [6, 6]


class Difference(Exception):
    pass


class Actor:
    """A process on one mount, and its twin in the local directory."""

    def __init__(self, host, user, mounted, local, new_agent):
        self.host, self.user, self.directories, self.new_agent = host, user, (mounted, local), new_agent
        self.start()

    def __str__(self):
        return f'user {self.user} on {"AB"[self.host]}'

    def start(self):
        self.mounted = self.new_agent(self.directories[0], self.user)
        self.local = Agent(self.directories[1], self.user)

    def end(self):
        self.mounted.end()
        self.local.end()


@dataclasses.dataclass(eq=False)
class File:
    fresh_hosts: set = dataclasses.field(default_factory=set)  # those that must see all of it
    was_mapped: bool = False  # POSIX leaves it open when a store sets the mtime
    had_set_id: bool = False
    locks_may_linger: bool = False  # the kernel reports the last close of a file only after that has returned


@dataclasses.dataclass(eq=False)
class Handle:
    name: str
    actor: Actor
    path: str
    flags: str
    file: File
    is_dirty: bool = False
    is_mapped: bool = False
    has_locked: bool = False


class Sequence:
    """`mounted` has the paths of one empty directory on the two mounts.  `local` is on a file system that reuses no inode numbers.
    `new_agents` start the processes on the mounts."""
    lock_kinds = ('flock', 'posix', 'ofd')

    def __init__(self, rng, mounted, local, new_agents=(Agent, Agent)):
        self.rng, self.local = rng, local
        self.actors = [Actor(host, user, path, local, new_agents[host]) for host, path in enumerate(mounted) for user in USERS]
        self.files = collections.defaultdict(File)  # by their local inode numbers
        self.mounted_inodes, self.local_inodes = {}, {}  # each by the other
        self.handles, self.history = [], []

    def run(self, steps, features):
        """`features` are keys of FEATURES.  Raises Difference."""
        choices = [*BASIC_STEPS, *(step for name in features for step in FEATURES[name])]
        self.features = features
        try:
            for _ in range(steps):
                self.rng.choice(choices)(self)
            self.compare_trees()
        finally:
            for actor in self.actors:
                actor.end()

    # ---- comparing ----

    def compare(self, actor, call, got, want):
        if isinstance(got, dict) and isinstance(want, dict) and 'inode' in want:
            if want['inode'] not in self.mounted_inodes and got['inode'] not in self.local_inodes:
                self.mounted_inodes[want['inode']] = got['inode']
                self.local_inodes[got['inode']] = want['inode']
            got['inode'] = self.local_inodes.get(got['inode'], 'another')
        self.history.append(f'{actor}: {call[0]}{call[1:]} = {got}')
        if got != want:
            raise Difference(f'{self.history[-1]}, but locally {want}')
        return want

    def call(self, actor, *call):
        got = actor.mounted.call(*call)
        return self.compare(actor, call, got, actor.local.call(*call))

    def call_on(self, h, name, *arguments):
        return self.call(h.actor, name, h.name, *arguments)

    def compare_trees(self):
        while self.handles:
            self.close(self.handles[0])
        for path in ['.', *self.existing_paths()]:
            for actor in self.actors:
                self.read_path(actor, path)

    # ---- choosing ----

    def existing_paths(self):
        return sorted(str(x.relative_to(self.local)) for x in self.local.rglob('*') if x.name != JOB_LOCK)

    def any_path(self, names=FILE_NAMES + DIRECTORY_NAMES):
        parents = ['', *(x + '/' for x in self.existing_paths() if os.path.isdir(self.local / x) and x.count('/') < 2)]
        return self.rng.choice(parents) + self.rng.choice(names)

    def likely_path(self):
        return self.rng.choice([*self.existing_paths(), self.any_path()])

    def any_actor(self):
        return self.rng.choice(self.actors)

    def other_host(self, actor):
        return self.rng.choice([x for x in self.actors if x.host != actor.host])

    def owner_of(self, path):
        user = os.lstat(self.local / path).st_uid if os.path.lexists(self.local / path) else USERS[0]
        return self.rng.choice([x for x in self.actors if x.user == user])

    def any_handle(self, *accesses):
        """None if no file is open in one of these ways."""
        handles = [h for h in self.handles if not accesses or h.flags.split()[0] in accesses]
        return self.rng.choice(handles) if handles else None

    def any_range(self):
        return self.rng.choice((0, 4096, self.rng.randrange(20000))), self.rng.choice((1, 100, 4096, 9000, 70000))

    def file_at(self, path):
        return self.files[os.stat(self.local / path).st_ino] if os.path.exists(self.local / path) else File()

    # ---- what the promises require ----

    def foreign_writers(self, actor, file):
        return [h for h in self.handles if h.file is file and h.is_dirty and h.actor.host != actor.host]

    def commit_for(self, actor, file):
        while writers := self.foreign_writers(actor, file):
            h = writers[0]
            means = self.rng.choice(['close', 'sync', *(x for x in ('locks', 'kills') if x in self.features)])
            if means == 'close':
                self.close(h)
            elif means == 'sync':
                self.call_on(h, 'msync' if h.is_mapped else 'fsync')
            elif means == 'locks':
                self.lock_briefly(h)
            else:
                self.restart(h.actor, 0)
            h.is_dirty = False

    def refresh(self, h):
        self.commit_for(h.actor, h.file)
        if h.actor.host not in h.file.fresh_hosts and self.file_at(h.path) is h.file and self.rng.random() < 0.5:
            if again := self.open(h.actor, h.path, 'RDONLY'):
                self.close(again)
        if h.actor.host not in h.file.fresh_hosts:
            self.lock_briefly(h)

    def note_refresh(self, h):
        if not self.foreign_writers(h.actor, h.file):
            h.file.fresh_hosts.add(h.actor.host)
            if self.rng.random() < 0.5:  # it could also bring the kernel up to date, and so hide a fault
                self.call_on(h, 'fstat', not h.file.was_mapped)

    def change(self, h, *call):
        self.commit_for(h.actor, h.file)
        if h.file.had_set_id:
            self.refresh(h)
        self.call_on(h, *call)
        h.is_dirty = True
        h.file.fresh_hosts &= {h.actor.host}

    # ---- calls with bookkeeping ----

    def open(self, actor, path, flags):
        """None if it fails."""
        if 'TRUNC' in flags:
            self.commit_for(actor, self.file_at(path))
        name = f'fd{len(self.history)}'
        if self.call(actor, 'open', name, path, flags) is not None:
            return None
        h = Handle(name, actor, path, flags, self.file_at(path))
        self.handles.append(h)
        if 'TRUNC' in flags:
            h.file.fresh_hosts.clear()
        self.note_refresh(h)
        return h

    def forget(self, h):
        self.handles.remove(h)
        h.file.locks_may_linger |= h.has_locked

    def close(self, h):
        if h.is_mapped:
            self.call_on(h, 'munmap')
        self.call_on(h, 'close')
        self.forget(h)

    def restart(self, actor, signal_number):
        self.call(actor, 'die', int(signal_number))
        for h in [h for h in self.handles if h.actor is actor]:
            self.forget(h)
        actor.end()
        actor.start()

    def lock(self, h, kind, how, start=0, length=0):
        call = ('lock', h.name, kind, how, start, length)
        want = h.actor.local.call(*call, False)
        waits = want is None and h.file.locks_may_linger
        self.compare(h.actor, (*call, waits), h.actor.mounted.call(*call, waits), want)
        if want is None and how != 'unlock':
            h.has_locked |= start != FREE_BYTE
            self.note_refresh(h)

    def lock_briefly(self, h):
        kind = self.rng.choice(('posix', 'ofd'))
        self.lock(h, kind, 'shared' if 'RDONLY' in h.flags else 'exclusive', FREE_BYTE, 1)
        self.lock(h, kind, 'unlock', FREE_BYTE, 1)

    def take_job_lock(self, actor, kind):
        self.call(actor, 'umask', 0)
        h = self.open(actor, JOB_LOCK, 'RDWR CREAT')
        self.lock(h, kind, 'exclusive')
        return h

    def read_path(self, actor, path):
        if os.path.isdir(self.local / path):
            self.call(actor, 'listdir', path)
            return
        self.commit_for(actor, self.file_at(path))
        if h := self.open(actor, path, 'RDONLY'):
            self.call_on(h, 'pread', 0, ALL_BYTES)
            self.close(h)

    def mapped_range(self, h):
        """Maps the file, and returns (offset, length) of some bytes in it, or None."""
        if h is None or ('APPEND' in h.flags and not MAPS_APPENDING_FILES):
            return None
        self.refresh(h)
        if not h.is_mapped:
            self.call_on(h, 'mmap')
            h.is_mapped = h.file.was_mapped = True
        size = min(h.actor.local.call('fstat', h.name, False)['size'], MAPPED_BYTES)
        if size == 0:
            return None
        offset = self.rng.randrange(size)
        return offset, self.rng.randint(1, size - offset)


# ---- the steps ----

def open_file(s):
    path = s.any_path(FILE_NAMES)
    flags = s.rng.choice(('RDONLY', 'RDWR', 'RDWR CREAT', 'RDWR CREAT', 'RDWR CREAT EXCL', 'WRONLY CREAT TRUNC', 'WRONLY CREAT'))
    if 'appends' in s.features and s.rng.random() < 0.3:
        flags += ' APPEND'
    if len(s.handles) >= HANDLES_MAX:
        s.close(s.any_handle())
    if 'RDONLY' not in flags or not os.path.isdir(s.local / path):
        s.open(s.any_actor(), path, flags)


def write(s):
    if h := s.any_handle('RDWR', 'WRONLY'):
        s.change(h, 'pwrite', *s.any_range(), len(s.history))


def read(s):
    if h := s.any_handle('RDWR', 'RDONLY'):
        s.refresh(h)
        s.call_on(h, 'pread', *s.rng.choice((s.any_range(), (0, ALL_BYTES))))


def read_by_name(s):
    s.read_path(s.any_actor(), s.likely_path())


def resize(s):
    if h := s.any_handle('RDWR', 'WRONLY'):
        offset, length = s.any_range()
        s.change(h, *s.rng.choice((('ftruncate', offset), ('fallocate', 0, offset, length), ('fallocate', PUNCH_HOLE, offset, length))))


def set_times(s):
    if h := s.any_handle('RDWR', 'WRONLY'):
        s.change(h, 'futimens', s.rng.randrange(SET_TIME_MAX))


def switch_appending(s):
    if h := s.any_handle('RDWR', 'WRONLY'):
        s.call_on(h, 'set_flags', s.rng.choice(('APPEND', 'APPEND', '')))


def make_name(s):
    path = s.likely_path()
    kind = s.rng.choice(('mkdir', 'mkdir', 'symlink', 'link'))
    if kind == 'mkdir':
        s.call(s.any_actor(), 'mkdir', s.any_path(DIRECTORY_NAMES))
    elif kind == 'symlink':
        s.call(s.any_actor(), 'symlink', os.path.basename(path), s.any_path())
    else:  # for another user, the result depends on a mode that may lag
        s.call(s.owner_of(path), 'link', path, s.any_path(FILE_NAMES))


def use_name(s):
    s.call(s.any_actor(), s.rng.choice(('unlink', 'unlink', 'rmdir', 'readlink')), s.likely_path())


def rename(s):
    old = s.likely_path()
    new = s.any_path(DIRECTORY_NAMES if os.path.isdir(s.local / old) else FILE_NAMES)
    s.call(s.any_actor(), 'rename', old, new, s.rng.choice((0, 0, 0, RENAME_NOREPLACE, RENAME_EXCHANGE)))


def change_mode(s):
    path = s.likely_path()
    actor, file = s.owner_of(path), s.file_at(path)
    modes = (0o777, 0o777, 0o770, 0o755, 0o700, 0o1777, 0o2777) if os.path.isdir(s.local / path) else (0o666, 0o666, 0o660, 0o644, 0o600)
    if s.rng.random() < 0.2 and not file.had_set_id:
        s.call(actor, 'chown', path, -1, s.rng.choice((SHARED_GROUP, actor.user)))
    else:
        s.call(actor, 'chmod', path, s.rng.choice(modes))
    file.fresh_hosts &= {actor.host}


def change_acl(s):
    path = s.likely_path()
    named_users = [f'u:{x}' for x in USERS if s.rng.random() < 0.4]
    named_groups = [f'g:{x}' for x in (SHARED_GROUP, *USERS) if s.rng.random() < 0.3]
    mask = ['m:'] if named_users or named_groups or s.rng.random() < 0.3 else []
    entries = [f'{x}:{s.rng.choice((7, 7, 7, 6, 5, 4, 3, 0))}' for x in (*named_users, 'g:', *named_groups, *mask, 'o:')]
    text = ' '.join(['u::7', *entries]) if s.rng.random() < 0.85 else ''
    name = acls.DEFAULT if os.path.isdir(s.local / path) and s.rng.random() < 0.6 else acls.ACCESS
    actor = s.owner_of(path) if s.rng.random() < 0.9 else s.any_actor()
    s.call(actor, 'set_acl', path, text, name)
    s.file_at(path).fresh_hosts &= {actor.host}


def use_acl(s):
    path = s.likely_path()
    s.call(s.any_actor(), 'get_acls', path)
    for actor in s.actors:
        s.call(actor, 'access', path, s.rng.randint(1, 7))


def change_umask(s):
    s.call(s.any_actor(), 'umask', s.rng.choice((0, 0o002, 0o022, 0o077)))


def set_id_bits(s):
    if h := s.any_handle():
        s.refresh(h)
        s.call_on(h, 'fchmod', s.rng.choice((0o2666, 0o4666, 0o6666, 0o6777)))
        h.file.had_set_id = True
        h.file.fresh_hosts &= {h.actor.host}


def lock(s):
    if h := s.any_handle():
        kind, how = s.rng.choice(s.lock_kinds), s.rng.choice(('shared', 'exclusive', 'unlock'))
        start, length = s.rng.randrange(8), s.rng.randint(1, 8)
        if kind == 'flock':  # a conversion that fails may or may not keep the old lock
            s.lock(h, kind, 'unlock')
        elif how != 'unlock' and not h.file.locks_may_linger:
            s.call_on(h, 'has_conflict', how, start, length)
        s.lock(h, kind, how, start, length)


def stat_under_lock(s):
    if h := s.any_handle():
        path = s.rng.choice((h.path, s.likely_path()))
        s.commit_for(h.actor, s.file_at(path))
        s.lock_briefly(h)
        s.call(h.actor, 'lstat', path, not s.file_at(path).was_mapped)


def load(s):
    h = s.any_handle('RDWR')
    if where := s.mapped_range(h):
        s.call_on(h, 'load', *where)


def store(s):
    h = s.any_handle('RDWR')
    if where := s.mapped_range(h):
        if s.rng.random() < 0.8:
            s.change(h, 'store', *where, len(s.history))
            return
        s.call_on(h, 'close')  # the mapping outlives its descriptor
        s.change(h, 'store', *where, len(s.history))
        s.restart(h.actor, 0)
        s.read_path(s.other_host(h.actor), h.path)


def kill_job(s):
    """Nothing else fails, so the next holder of the lock finds all writes of the job."""
    if h := s.any_handle('RDWR', 'WRONLY'):
        kind, successor = s.rng.choice(s.lock_kinds), s.other_host(h.actor)
        s.take_job_lock(h.actor, kind)
        s.change(h, 'pwrite', 0, s.rng.choice((100, 70000, LARGE_BYTES)), len(s.history))
        s.restart(h.actor, s.rng.choice((signal.SIGKILL, signal.SIGTERM)))
        held = s.take_job_lock(successor, kind)
        s.read_path(successor, h.path)
        s.close(held)
        s.open(successor, h.path, 'RDWR TRUNC')


BASIC_STEPS = (open_file, open_file, open_file, write, write, write, read, read, read_by_name)
FEATURES = {
    'names': (make_name, make_name, use_name, rename, rename),
    'modes': (change_mode, change_mode),
    'privileges': (set_id_bits,),
    'sizes': (resize, resize, set_times),
    'appends': (switch_appending,),
    'locks': (lock, lock, lock, stat_under_lock),
    'mappings': (load, store, store),
    'kills': (kill_job,),
    'acls': (change_acl, change_acl, change_acl, use_acl, use_acl, change_umask),
}
