"""The pairs of a late change and another host's change, and the rules of gateway/fs/LEASES.md for them.  Each change is a function
of a host, which is a mount or a model.  The models show what each host has meant, and whether the two changes commute, so the judge
does not know how the holder resolves a conflict."""
import contextlib
import dataclasses
import errno
import os
import stat

from kit.fs import acls
from kit.fs.mounts import error_of

KEPT = 'each byte is in its file or in a reported copy'
TOLD = 'the writer of displaced bytes gets an error'
COMMUTES = 'changes that commute do not conflict'
UNTAKEN = 'a file that another host has used stays'
SECRET = 'nobody reads what neither host has meant'
IN_ORDER = 'a change that is not late comes first'
PATIENT = 'a stall of the servers makes no change late'
ADMITTED = 'no quota drops a change'
RULES = KEPT, TOLD, COMMUTES, UNTAKEN, SECRET

LATE, PROMPT, AFTERWARDS = b'<late>', b'<prmt>', b'<aftr>'
EARLY = b'<erly>'  # a late host writes it before it hides a file, so it is no secret
FILES = {'d/f': b'<ff-1><ff-2>', 'd/g': b'<gg-1>', 'd/sub/h': b'<hh-1>'}
DIRECTORIES = 'd', 'd/sub', 'd/empty', 'private', 'public'
END = len(FILES['d/f'])
GUEST, HEIR = 7, 9  # to whom the other host and the late one give files
USERS = {(6, 6), (GUEST, GUEST), (8, 0), (HEIR, HEIR)}  # with their groups


@dataclasses.dataclass(frozen=True)
class Inode:
    """`content` is None for a directory.  The user GUEST has an entry in the ACL, if there is one, with the rights of the mask."""
    mode: int
    content: bytes = None
    uid: int = 0
    gid: int = 0
    has_acl: bool = False

    def permits(self, user, right):
        if user[0] == self.uid:
            return self.mode >> 6 & right
        if self.has_acl and user[1] == self.gid:
            return False
        return self.mode >> 3 & right if user[1] == self.gid or (self.has_acl and user[0] == GUEST) else self.mode & right


def readers(state, data):
    """The users who can read these bytes under any name.  A state maps paths to Inodes."""
    def can_read(user, path):
        above = (path[:i] for i, letter in enumerate(path) if letter == '/')
        return state[path].permits(user, os.R_OK) and all(state[x].permits(user, os.X_OK) for x in above)

    return {user for user in USERS for path in holders(state, data) if can_read(user, path)}


def holders(state, data):
    return {path for path, inode in state.items() if data in (inode.content or b'')}


def pieces(content):
    return [content[i:i + len(LATE)] for i in range(0, len(content or b''), len(LATE))]


def without_order(state):
    """Appends may land in any order."""
    return {path: (dataclasses.replace(inode, content=None), inode.content is None, sorted(pieces(inode.content)))
            for path, inode in state.items()}


class Model:
    """A local file system, with the calls of MountedHost.  `used` has the numbers of the inodes that were changed, locked or opened for
    writing."""

    def __init__(self, modes):
        self.inodes, self.names, self.used, self.default_acls, self.held = [], {}, set(), set(), []
        prepare(self, modes)
        self.used.clear()

    def run(self, *changes):
        """Returns the model, and sets `has_failed`.  A change ends at its first error."""
        self.has_failed = any([error_of(change, self) for change in changes])
        for number in self.held:
            self.inodes[number] = dataclasses.replace(self.inodes[number], content=self.inodes[number].content + AFTERWARDS)
        return self

    @property
    def state(self):
        return {path: self.inodes[number] for path, number in self.names.items()}

    def use(self, path):
        self.read(path)
        self.used.add(self.names[path])
        return self.inodes[self.names[path]]

    def set(self, path, **fields):
        self.inodes[self.names[path]] = dataclasses.replace(self.use(path), **fields)

    def check_free(self, path):
        if path in self.names or os.path.dirname(path) not in ('', *self.names):
            raise OSError(errno.EEXIST, path)

    def add(self, path, mode, content):
        self.check_free(path)
        parent = self.names.get(os.path.dirname(path))
        inherits = parent is not None and self.inodes[parent].mode & stat.S_ISGID
        self.names[path] = len(self.inodes)
        self.inodes.append(Inode(mode, content, 0, self.inodes[parent].gid if inherits else 0, parent in self.default_acls))
        self.use(path)

    def mkdir(self, path):
        self.add(path, 0o755, None)

    def write(self, path, data, offset=None):
        old = self.use(path).content
        offset = len(old) if offset is None else offset
        self.set(path, content=old[:offset].ljust(offset, b'\0') + data + old[offset + len(data):])

    write_without_close = write

    def create(self, path, data):
        self.add(path, 0o644, data)

    def truncate(self, path):
        self.use(path)
        self.set(path, content=b'')

    def chmod(self, path, mode):
        self.use(path)
        self.set(path, mode=mode)

    def set_times(self, path):
        self.chown(path, 0)

    def chown(self, path, number):
        self.use(path)
        self.set(path, uid=number, gid=number)

    def set_acl(self, path):
        self.chmod(path, 0o640)
        self.set(path, has_acl=True)

    def set_default_acl(self, path):
        self.use(path)
        self.default_acls.add(self.names[path])

    def read(self, path):
        if path not in self.names:
            raise OSError(errno.ENOENT, path)

    keep_writer = read

    def lock(self, path):
        self.use(path)

    def hold(self, path):
        self.use(path)
        self.held.append(self.names[path])

    def link(self, path, new_path):
        self.use(path)
        self.check_free(new_path)
        self.names[new_path] = self.names[path]

    def unlink(self, path):
        self.use(path)
        del self.names[path]

    def rmdir(self, path):
        if any(x.startswith(path + '/') for x in self.names):
            raise OSError(errno.ENOTEMPTY, path)
        self.unlink(path)

    def rename(self, path, new_path):
        is_file = self.use(path).content is not None
        if not is_file or new_path not in self.names or self.state[new_path].content is None:
            self.check_free(new_path)
        for old in [x for x in self.names if x == path or x.startswith(path + '/')]:
            self.names[new_path + old[len(path):]] = self.names.pop(old)


class MountedHost:
    """Changes the tree `top` of a mount.  With `keeps_writers`, a further descriptor stays open for each file that it writes.  Instead
    of LATE it writes the number of the tree, by which those bytes are recognized elsewhere."""

    def __init__(self, calls, top, number):
        self.mount, self.calls, self.top, self.keeps_writers = calls.mount, calls, top, False
        self.late_bytes = b'<%04d>' % number
        self.writers, self.holders, self.lockers = [], [], []

    def at(self, path):
        return f'{self.top}/{path}'

    def keep_open(self, path, flags, kept):
        calls = self.mount.connect()
        try:
            calls.open(self.at(path), flags)
        except OSError:
            calls.close()
            raise
        kept.append(calls)
        return calls

    def finish(self):
        """Writes through the descriptors of hold(), and closes all.  Returns the errors."""
        def close(calls):
            with contextlib.closing(calls), calls.closing_file():
                if calls in self.holders:
                    calls.write(AFTERWARDS)

        return [error for calls in self.writers + self.holders + self.lockers if (error := error_of(close, calls))]

    def on(self, path, call, *arguments, flags=os.O_RDONLY):
        with self.calls.opened(self.at(path), flags):
            return call(*arguments)

    def write(self, path, data, offset=None, flags=0):
        flags |= os.O_WRONLY | (os.O_APPEND if offset is None else 0)
        self.on(path, self.calls.write, self.late_bytes if data == LATE else data, offset or 0, flags=flags)
        if self.keeps_writers:
            self.keep_writer(path)

    def write_without_close(self, path, _data, offset):
        """The mount commits these late bytes only when it can no longer buffer them."""
        self.keep_open(path, os.O_WRONLY, self.writers).write(self.late_bytes, offset)

    def keep_writer(self, path):
        self.keep_open(path, os.O_WRONLY, self.writers)

    def create(self, path, data):
        with contextlib.suppress(FileNotFoundError):  # the driver does not know O_EXCL
            self.read(path)
            raise OSError(errno.EEXIST, path)
        self.write(path, data, 0, os.O_CREAT)

    def truncate(self, path):
        self.on(path, self.calls.truncate, 0, flags=os.O_WRONLY)

    def chmod(self, path, mode):
        self.on(path, self.calls.chmod, mode)

    def set_times(self, path):
        self.on(path, self.calls.set_attributes, 0o644)

    def chown(self, path, number):
        self.on(path, self.calls.chown, number)

    def set_acl(self, path):
        self.on(path, self.calls.set_acl, acls.encode(f'u::6 u:{GUEST}:4 g::0 m::4 o::0'))

    def set_default_acl(self, path):
        self.on(path, self.calls.set_acl, acls.encode(f'u::7 u:{GUEST}:5 g::0 m::5 o::5'), True)

    def read(self, path):
        self.on(path, self.calls.stat)

    def lock(self, path):
        self.keep_open(path, os.O_RDONLY, self.lockers).lock(True)

    def hold(self, path):
        self.keep_open(path, os.O_WRONLY | os.O_APPEND, self.holders)

    def mkdir(self, path):
        self.calls.mkdir(self.at(path))

    def link(self, path, new_path):
        self.calls.link(self.at(path), self.at(new_path))

    def unlink(self, path):
        self.calls.unlink(self.at(path))

    def rmdir(self, path):
        self.calls.rmdir(self.at(path))

    def rename(self, path, new_path):
        self.calls.rename(self.at(path), self.at(new_path))

    def read_state(self, top=None, prefix=''):
        """Of its tree, or of another directory."""
        calls, top, state = self.calls, top or self.top, {}
        for name in calls.list(top):
            with calls.opened(f'{top}/{name}', os.O_RDONLY):
                mode, uid, gid = calls.stat()
                content = None if stat.S_ISDIR(mode) else calls.read().replace(self.late_bytes, LATE)
                state[prefix + name] = Inode(stat.S_IMODE(mode), content, uid, gid, error_of(calls.get_acl) == 0)
            if content is None:
                state.update(self.read_state(f'{top}/{name}', f'{prefix}{name}/'))
        return state


def prepare(host, modes):
    for path in DIRECTORIES:
        host.mkdir(path)
    for path, content in FILES.items():
        host.create(path, content)
    for path, mode in {'private': 0o700, **modes}.items():
        host.chmod(path, mode)


# ---- the changes ----

@dataclasses.dataclass
class Change:
    """The steps are calls of a host.  `modes` are those that the tree must have before.  The change gives further users the file or
    directory `opens`, as it knows that."""
    name: str
    steps: list
    modes: dict = dataclasses.field(default_factory=dict)
    opens: str = None

    def __call__(self, host):
        for call, *arguments in self.steps:
            getattr(host, call)(*arguments)

    def paths(self, *calls):
        return [path for call, *arguments in self.steps if call in calls for path in arguments if isinstance(path, str)]

    @property
    def buffers_late_bytes(self):
        return any(call != 'write_without_close' and LATE in arguments for call, *arguments in self.steps)


EXTEND, CREATE = ('write', 'd/f', LATE, END), ('create', 'd/new', LATE)
WITHDRAWAL = Change('withdraws an open file', [('keep_writer', 'd/f'), ('rename', 'd/f', 'private/f')])
LATE_CHANGES = [
    Change('creates a file', [CREATE]),
    Change('creates a tree', [('mkdir', 'd/new'), ('create', 'd/new/x', LATE)]),
    Change('extends a file', [EXTEND]),
    Change('extends a file and goes on', [EXTEND, ('write_without_close', 'd/f', LATE, END + len(LATE))]),
    Change('appends', [('write', 'd/f', LATE)]),
    Change('extends a file and sets its times', [EXTEND, ('set_times', 'd/f')], {'d/f': 0o644}),
    Change('hides a file and extends it', [('chmod', 'd/f', 0o600), EXTEND], {'d': 0o755, 'd/f': 0o644}),
    Change('makes a file readable', [('chmod', 'd/f', 0o644)], {'d': 0o755, 'd/f': 0o600}, 'd/f'),
    Change('makes a file executable', [('chmod', 'd/f', 0o755)], {'d/f': 0o644}),
    Change('gives a file away and extends it', [('chown', 'd/f', HEIR), EXTEND], {'d': 0o755, 'd/f': 0o640}, 'd/f'),
    Change('hides a directory and fills it', [('chmod', 'd', 0o700), CREATE], {'d': 0o755}),
    Change('makes a directory readable', [('chmod', 'd', 0o755)], {'d': 0o700, 'd/f': 0o644}, 'd'),
    Change('gives a directory away and fills it', [('chown', 'd', HEIR), CREATE, ('write', 'd/sub/h', LATE)], {'d': 0o750}, 'd'),
    Change('removes a file', [('unlink', 'd/f')]),
    Change('removes a directory', [('rmdir', 'd/empty')]),
    Change('renames a file', [('rename', 'd/f', 'd/new')]),
    Change('replaces a file', [('rename', 'd/g', 'd/f')]),
    Change('saves a file by a rename', [('create', 'd/tmp', LATE), ('rename', 'd/tmp', 'd/f')]),
    Change('renames a directory', [('rename', 'd/sub', 'd/new')]),
    Change('publishes a file', [('rename', 'd/f', 'public/f')], {'d': 0o700, 'd/f': 0o644}),
    Change('withdraws a file and extends it', [('rename', 'd/f', 'private/f'), ('write', 'private/f', LATE, END)],
           {'d': 0o755, 'd/f': 0o644}),
    WITHDRAWAL,
    Change('withdraws a file and goes on', [('rename', 'd/f', 'private/f'), ('write_without_close', 'private/f', LATE, END)],
           {'d': 0o755, 'd/f': 0o644}),
    Change('extends, withdraws and goes on',
           [('write', 'd/f', EARLY, END), ('rename', 'd/f', 'private/f'), ('write_without_close', 'private/f', LATE, END + len(EARLY))],
           {'d': 0o755, 'd/f': 0o644}),
    Change('withdraws a file and opens its directory', [('rename', 'd/f', 'private/f'), ('chmod', 'd', 0o755)],
           {'d': 0o700, 'd/f': 0o644}, 'd'),
]

REWRITE = [('truncate', 'd/f'), ('write', 'd/f', PROMPT, 0)]
REMOVE_TREE = [*(('unlink', path) for path in FILES), ('rmdir', 'd/sub'), ('rmdir', 'd/empty'), ('rmdir', 'd')]
PURGE = Change('purges the tree', REMOVE_TREE)
OTHER_CHANGES = [
    Change('reads', [('read', 'd/f'), ('read', 'd/sub/h')]),
    Change('creates that name', [('create', 'd/new', PROMPT)]),
    Change('makes a directory of that name', [('mkdir', 'd/new')]),
    Change('creates another name', [('create', 'd/own', PROMPT)]),
    Change('creates the targets', [('create', 'private/f', PROMPT), ('create', 'public/f', PROMPT)]),
    Change('fills the empty directory', [('create', 'd/empty/x', PROMPT)]),
    Change('extends the file', [('write', 'd/f', PROMPT, END)]),
    Change('appends', [('write', 'd/f', PROMPT)]),
    Change('overwrites a part', [('write', 'd/f', PROMPT, 0)]),
    Change('truncates', [('truncate', 'd/f')]),
    Change('rewrites', REWRITE),
    Change('rewrites and makes readable', [*REWRITE, ('chmod', 'd/f', 0o644)]),
    Change('rewrites and gives away', [*REWRITE, ('chown', 'd/f', GUEST)]),
    Change('rewrites and publishes', [*REWRITE, ('rename', 'd/f', 'public/moved')]),
    Change('lets the group write', [('chmod', 'd/f', 0o664)]),
    Change('hides the file', [('chmod', 'd/f', 0o600)]),
    Change('gives the file away', [('chown', 'd/f', GUEST)]),
    Change('sets an ACL', [('set_acl', 'd/f')]),
    Change('links', [('link', 'd/f', 'public/link')]),
    Change('renames the file', [('rename', 'd/f', 'd/moved')]),
    Change('publishes the file', [('rename', 'd/f', 'public/moved')]),
    Change('replaces the file', [('create', 'd/own', PROMPT), ('rename', 'd/own', 'd/f')]),
    Change('removes the file', [('unlink', 'd/f')]),
    Change('locks', [('lock', 'd/f')]),
    Change('opens for writing', [('hold', 'd/f')]),
    Change('opens for writing beside its own file',
           [('create', 'd/own', PROMPT), ('create', 'd/own2', PROMPT), ('read', 'd/f'), ('hold', 'd/f')]),
    Change('appends further down', [('write', 'd/sub/h', PROMPT)]),
    Change('opens further down', [('hold', 'd/sub/h')]),
    Change('hides the directory', [('chmod', 'd', 0o700)]),
    Change('makes the directory readable', [('chmod', 'd', 0o755)]),
    Change('gives the directory a group', [('chown', 'd', GUEST), ('chmod', 'd', 0o2755)]),
    Change('sets a default ACL', [('set_default_acl', 'd')]),
    Change('renames the directory', [('rename', 'd', 'moved')]),
    Change('removes the tree', REMOVE_TREE),
    PURGE,
]


# ---- the judge ----

@dataclasses.dataclass
class Outcome:
    """`restored` is the state of what an undo has brought back, if the late bytes were not in the tree."""
    state: dict
    write_errors: list
    is_reported: bool
    log: str
    restored: dict = dataclasses.field(default_factory=dict)


class Pair:
    """The judges yield (rule, text)."""

    def __init__(self, late, other, rng):
        self.late, self.other = late, other
        self.modes = {'d': rng.choice([0o700, 0o755]), 'd/f': rng.choice([0o600, 0o644]), **late.modes}
        self.of_late, self.of_other, self.in_order, self.reversed = (
            Model(self.modes).run(*changes) for changes in ([late], [other], [late, other], [other, late]))
        self.start = Model(self.modes)

    def __str__(self):
        return f'one host {self.late.name}, another {self.other.name} ({self.modes["d"]:o}, {self.modes["d/f"]:o})'

    @property
    def writes(self):
        return bool(holders(self.of_late.state, LATE))

    @property
    def late_count(self):
        """How often each file that the late host writes gets LATE."""
        return max((inode.content or b'').count(LATE) for inode in self.of_late.state.values())

    def meant_readers(self, data):
        """A host that only changes the permissions or the names of a file means that for all of its bytes."""
        if data in (PROMPT, AFTERWARDS):
            return readers(self.of_other.state, data)
        meant = readers(self.of_late.state, data) | readers(self.of_other.state, data)
        if not self.other.paths('write', 'truncate'):
            meant |= readers(self.in_order.state, data)
        return meant

    def is_used_within(self, path):
        return any(number in self.of_other.used for x, number in self.start.names.items() if x == path or x.startswith(path + '/'))

    def must_commute(self):
        """The other rules go first: the late change would take, or open to further users, what the other host has used."""
        if self.in_order.has_failed or self.reversed.has_failed or without_order(self.in_order.state) != without_order(self.reversed.state):
            return False
        if self.late.opens:
            below = {path for path, number in self.of_other.names.items() if number in self.of_other.used}
            if self.is_used_within(self.late.opens) or any(path.startswith(self.late.opens + '/') for path in below):
                return False
        return not any(self.is_used_within(path) for path in self.late.paths('rename', 'rmdir', 'unlink'))

    def judge_bytes(self, outcome, may_meet_quota):
        in_tree, restored = holders(outcome.state, LATE), holders(outcome.restored, LATE)
        copies = [name for path in in_tree for name in path.split('/')[-1:] if '.conflict-' in name]
        if not in_tree and not restored:
            if self.late.buffers_late_bytes or not may_meet_quota:
                yield KEPT, 'the late bytes are nowhere'
        elif not in_tree and 'is kept in the trash' not in outcome.log:
            yield KEPT, 'the log does not mention the trash'
        elif any(f"is kept as '{name}'" not in outcome.log for name in copies):
            yield KEPT, f'the log does not name {copies}'
        for state in outcome.state, outcome.restored:
            parted = [x for x in holders(state, LATE) if state[x].content.count(LATE) != self.late_count]
            if parted and not may_meet_quota:
                yield KEPT, f'{parted} has only a part of the late bytes'
        if (copies or not in_tree) and outcome.write_errors == []:
            yield TOLD, f'they are in {in_tree or "the trash"}'

    def judge(self, outcome, may_doubt=False, has_low_quota=False):
        """A holder that has taken over `may_doubt` what has happened before.  If it `has_low_quota`, a write that the mount has not
        buffered may fail at its close, as on any mount."""
        state = outcome.state
        may_meet_quota = has_low_quota and self.late.paths('write_without_close') and outcome.write_errors
        has_met_quota = may_meet_quota and set(outcome.write_errors) == {errno.EDQUOT}
        if self.writes:
            yield from self.judge_bytes(outcome, may_meet_quota)
        if self.must_commute() and not may_doubt and not has_met_quota:
            if outcome.is_reported or outcome.write_errors or without_order(state) != without_order(self.in_order.state):
                yield COMMUTES, f'reported: {outcome.is_reported}'
        for path, number in self.of_other.names.items():
            content = self.of_other.inodes[number].content
            if number in self.of_other.used and content is not None:
                if path not in state or not set(pieces(content)) <= set(pieces(state[path].content)):
                    yield UNTAKEN, f'{path} had {content}'
        if self.late is WITHDRAWAL and 'private/f' not in holders(state, FILES['d/f'][-len(LATE):]) and not outcome.write_errors:
            yield SECRET, 'the writer may go on in a file that is not withdrawn'
        found = {data for inode in state.values() for data in pieces(inode.content) if any(data)} - {EARLY}
        for where, data in (outcome.restored, LATE), *((state, data) for data in sorted(found)):
            if strangers := readers(where, data) - self.meant_readers(data):
                yield SECRET, f'{strangers} can read {data} in {holders(where, data)}'

    def judge_in_order(self, outcome, other_error, rule):
        if bool(other_error) != self.in_order.has_failed:
            yield rule, f'the other host gets the errno {other_error}'
        if outcome.is_reported or outcome.write_errors or outcome.state != self.in_order.state:
            yield rule, f'reported: {outcome.is_reported}; expected {self.in_order.state}'
