"""Random steps on one file bucket: requests through two S3 gateways, calls on a default and a buffering mount, snapshots, and kills.
Each change is read at once by another way, and compared with file_bucket_model.py.  It needs the simulation.

The random names lie below TOP.  The driver of a mount caches only small files, so an upload of several parts has a key of its own."""
import collections
import concurrent.futures
import contextlib
import dataclasses
import json
import os
import random
import time

from kit.client import NoResponse
from kit.cluster import ReplicaCluster
from kit.fs.calls import DIRECT_READ_BYTES, FILE_BYTES_MAX
from kit.fs.faults import QUIET_S, SHORT_INTERVALS, DrivenMount
from kit.fs.mounts import error_of
from kit.fs.servers import FsGateway
from kit.gateways.faults import LEASE_S, MASTER_OPTIONS
from kit.nbd import Registers
from kit.s3.checker import S3Checker
from kit.s3.client import PART_MIN, etag_of, multipart_etag_of, tagging
from kit.s3.file_bucket_model import File, Tree, parent_of
from kit.s3.file_bucket_races import MountRacer, S3Racer
from kit.s3.load import KEYS, with_late_error
from kit.s3.servers import S3Gateway
from kit.system import temp_dir
from kit.tokens import write_private
from kit.wait import wait_for

BUCKET, TOP, LARGE_KEY, RACES = 'files', 'top/', 'large/f', 'races/'
NAMES = 'a', 'a.b', 'a-', 'b'
SIZES = 1, 100, 3000, 4096, 20000, 150000
DEPTH_MAX = 5
SNAPSHOTS_MAX = 2
KILL_DELAYS_S = 0.0005, 0.002, 0.01, 0.05
RACE_REQUESTS = 12  # of each client
SWEEP_S = 25  # after which the needles of removed files are deleted

SEEN_BY_S3 = 'S3 sees every change'
SEEN_BY_MOUNTS = 'a mount sees every change'
NO_STALE_METADATA = 'ETags and metadata follow the content'
ATOMIC = 'a kill leaves a whole change or none'
LINEARIZABLE = 'concurrent requests and calls are linearizable'
CLEAN = '`dfs fs check` finds nothing'


class Violation(Exception):
    def __init__(self, rule, text):
        super().__init__(f'{rule}: {text}')
        self.rule = rule


class MixRig(contextlib.ExitStack):
    """BUCKET serves `source`, which is 'team' or a subvolume of it.  The second of `mounts` has -o writeback."""

    def __init__(self, dfs, source):
        super().__init__()
        self.dfs, self.source, self.key_file = dfs, source, None

    def __enter__(self):
        with contextlib.ExitStack() as failure:
            failure.push(self)
            self.start()
            failure.pop_all()
        return self

    def start(self):
        self.s = self.enter_context(ReplicaCluster(self.dfs, 1, 1, MASTER_OPTIONS).up())
        options = [f'-lease={LEASE_S}s', '-undoDays=0']
        self.holders = [self.enter_context(FsGateway(self.dfs, self.s.masters, options, SHORT_INTERVALS, f'fs{i}').up()) for i in (1, 2)]
        self.gateways = [self.enter_context(S3Gateway(self.dfs, self.s.masters, [*options, f'-loops={i}'], name=f's3-{i}').up())
                         for i in (1, 2)]
        self.clients = [self.enter_context(gateway.client()) for gateway in self.gateways]
        self.must = self.gateways[0].must
        self.must('fs', 'create', 'team')
        if self.source != 'team':  # only a key takes the driver into a subvolume
            self.must('fs', 'create', self.source)
            self.key_file = write_private(os.path.join(temp_dir(), 'key'), self.must('fs', 'key', 'new', self.source, '-keyFile', '-'))
        self.must('s3', 'bucket', BUCKET, '-fs=' + self.source, '-implicitDirs=false')
        self.mounts = [self.new_mount('default', self.source), self.new_mount('buffering', self.source, MOUNT_WRITEBACK='1')]

    def new_mount(self, name, source, **env):
        mount = DrivenMount(self.s, source, {**SHORT_INTERVALS, **env, **({'MOUNT_KEY_FILE': self.key_file} if self.key_file else {})})
        mount.name = name
        self.callback(mount.abort)
        mount.up()
        return mount

    def holder(self):
        address = Registers(self.s).must('get', name='fs/1')['register'].get('address')
        return next((x for x in self.holders if address == f'{x.host}:{x.peer_port}'), self.holders[0])

    def recover(self):
        self.s.wait('the volume server', self.s.volume_nodes[0].listens)
        for gateway in self.holders + self.gateways:
            gateway.wait_serving()


def read_whole(calls, path):
    if path != LARGE_KEY:
        return calls.read_file(path)
    pieces = []
    with calls.opened(path, os.O_RDONLY | os.O_DIRECT):
        while not pieces or len(pieces[-1]) == DIRECT_READ_BYTES:
            pieces.append(calls.read_direct(len(pieces) * DIRECT_READ_BYTES))
    return b''.join(pieces)


def summary(content):
    return content if content is None else f'{len(content)} bytes with the MD5 {etag_of(content)}'


class Mix:
    """A step raises Violation if it breaks a rule, and another exception if a request or a call fails without an excuse."""

    def __init__(self, rig, seed):
        self.rig, self.rng, self.tree = rig, random.Random(seed), Tree()
        self.history, self.counts = [], collections.Counter()
        self.contents = {}  # the MD5 of what each ETag has stood for
        self.snapshots, self.uploads = [], []
        self.calls = {mount: mount.connect() for mount in rig.mounts}
        for path in TOP, RACES:
            self.calls[rig.mounts[0]].mkdir(path[:-1])
        self.tree.put(TOP)

    def close(self):
        for calls in self.calls.values():
            calls.close()

    def note(self, text):
        self.history.append(f'{time.monotonic():.3f} {text}')

    def expect(self, rule, what, got, wanted):
        if got != wanted:
            raise Violation(rule, f'{what}: got {got!r}, want {wanted!r}')

    # ---- choices ----

    def any_client(self):
        return self.rng.choice(self.rig.clients)

    def any_mount(self, what):
        mount = self.rng.choice(self.rig.mounts)
        self.note(f'the {mount} mount: {what}')
        return self.calls[mount]

    def content(self):
        return self.rng.randbytes(self.rng.choice(SIZES))

    def unique_name(self):
        return f'n{len(self.history)}'

    def any_directory(self):
        return self.rng.choice([x for x in sorted(self.tree.directories) if x.startswith(TOP) and x.count('/') < DEPTH_MAX])

    def any_file(self):
        if not set(self.tree.files) - {LARGE_KEY}:
            self.put()
        return self.rng.choice(sorted(set(self.tree.files) - {LARGE_KEY}))

    def file_path(self):
        """It may exist, and its directory does."""
        path = self.any_directory() + self.rng.choice(NAMES)
        return path + self.unique_name() if path + '/' in self.tree.directories else path

    def free_path(self):
        path = self.file_path()
        return path + self.unique_name() if path in self.tree.files else path

    def writable_key(self):
        """Its parents may be missing."""
        if self.rng.random() < 0.6:
            return self.file_path()
        return '/'.join([self.free_path(), *self.rng.choices(NAMES, k=self.rng.randint(1, 2))])

    # ---- comparisons with the model ----

    def listed(self, bucket=BUCKET):
        return [key for key in self.any_client().keys(bucket) if not key.startswith(RACES)]

    def verify_object(self, key, tree=None, bucket=BUCKET):
        s3, file = self.any_client(), (tree or self.tree).files.get(key)
        response = s3.get(bucket, key)
        content = None if response.code == 'NoSuchKey' else response.must().body
        self.expect(SEEN_BY_S3, f'GET {bucket}/{key}', summary(content), summary(file and file.content))
        if not file:
            return
        etag = response.headers['etag']
        self.expect(NO_STALE_METADATA, f'the content of the ETag of {key}', etag_of(content), self.contents.setdefault(etag, etag_of(content)))
        if file.etag and bucket == BUCKET:  # a clone keeps no object info
            self.expect(NO_STALE_METADATA, f'the ETag of {key}', etag, file.etag)
        self.expect(NO_STALE_METADATA, f'the metadata of {key}', response.headers.get('x-amz-meta-note'), file.note)
        self.expect(NO_STALE_METADATA, f'the tag of {key}', s3.get(bucket, key, tagging='').must().text('TagSet/Tag/Value'), file.tag)

    def verify_file(self, calls, path, tree=None):
        file = (tree or self.tree).files.get(path)
        try:
            content = read_whole(calls, path)
        except FileNotFoundError:
            content = None
        self.expect(SEEN_BY_MOUNTS, path, summary(content), summary(file and file.content))

    def verify_directory(self, calls, path, tree=None):
        tree = tree or self.tree
        if path in tree.directories:
            self.expect(SEEN_BY_MOUNTS, path, calls.list(path[:-1]), sorted(x[len(path):].rstrip('/') for x in tree.entries(path)))
        else:
            self.expect(SEEN_BY_MOUNTS, f'whether {path} is gone', error_of(calls.list, path[:-1]) != 0, True)

    def verify_keys(self):
        listed, keys = self.listed(), self.tree.keys()
        self.expect(SEEN_BY_S3, 'the surplus and the missing keys', (sorted({*listed} - {*keys}), sorted({*keys} - {*listed})), ([], []))
        self.expect(SEEN_BY_S3, 'the order of the keys', listed, keys)

    def verify_bucket(self, tree, bucket):
        for key in tree.files:
            self.verify_object(key, tree, bucket)

    def verify_mount(self, calls, tree):
        for path in tree.directories:
            if path.startswith(TOP):
                self.verify_directory(calls, path, tree)
        for path in tree.files:
            self.verify_file(calls, path, tree)

    def verify_change(self, key):
        """The first way meets the leases and the backlog that the change has left.  Some changes stay unread, so that a backlog grows."""
        ways = [self.verify_keys]
        if key != LARGE_KEY:
            ways.append(lambda: self.verify_directory(self.any_mount(f'lists {parent_of(key)}'), parent_of(key)))
        if not key.endswith('/'):
            ways += [lambda: self.verify_object(key), lambda: self.verify_file(self.any_mount(f'reads {key}'), key)]
        for way in self.rng.sample(ways, self.rng.randint(0, len(ways))):
            way()

    # ---- changes by S3.  A plan is the key, a function that sends the last request to a client, and one that changes a tree ----

    def plan_put(self, key=None):
        key, content = key or self.writable_key(), self.content()
        file = File(content, etag_of(content), self.unique_name())
        self.note(f'PUT {key}, {len(content)} bytes')
        return key, lambda s3: s3.put(BUCKET, key, content, {'x-amz-meta-note': file.note}), lambda tree: tree.put(key, file)

    def plan_delete(self, key=None):
        key = key or self.rng.choice([x for x in [self.any_file(), *self.tree.keys()] if x != TOP])
        self.note(f'DELETE {key}')
        return key, lambda s3: s3.delete(BUCKET, key), lambda tree: tree.delete(key)

    def plan_copy(self):
        source, key = self.any_file(), self.writable_key()
        if key == source:
            return self.plan_put(key)
        file = dataclasses.replace(self.tree.files[source], etag=None)
        self.note(f'copy {source} to {key}')
        return key, lambda s3: s3.copy(BUCKET, key, BUCKET, source), lambda tree: tree.put(key, file)

    def begin_upload(self):
        """Its first part is replaced, and its last one will not be listed.  It stays open during other steps."""
        is_large = self.rng.random() < 0.25
        key, parts = (LARGE_KEY, [self.rng.randbytes(PART_MIN + 1), self.content()]) if is_large else (self.writable_key(), [self.content()])
        self.note(f'begin an upload of {key}')
        upload = self.any_client().create_upload(BUCKET, key)
        for number, part in [(1, self.content()), *enumerate([*parts, self.content()], 1)]:
            self.any_client().put_part(BUCKET, key, upload, number, part).must()
        self.uploads.append((key, upload, parts))

    def plan_completion(self):
        if not self.uploads:
            self.begin_upload()
        key, upload, parts = self.uploads.pop(0)
        self.note(f'complete the upload of {key}')

        def send(s3):
            return s3.complete(BUCKET, key, upload, [etag_of(part) for part in parts])
        if not self.tree.conflicts(key):
            return key, send, lambda tree: tree.put(key, File(b''.join(parts), multipart_etag_of(parts)))
        self.expect(SEEN_BY_S3, f'the completion of {key}', send(self.any_client()).code, 'KeyConflict')
        self.any_client().delete(BUCKET, key, uploadId=upload).must()
        return self.plan_completion()

    def carry_out(self, key, send, change):
        send(self.any_client()).must()
        change(self.tree)
        return key

    def put(self):
        self.verify_change(self.carry_out(*self.plan_put()))

    def delete(self):
        self.verify_change(self.carry_out(*self.plan_delete()))

    def copy(self):
        self.verify_change(self.carry_out(*self.plan_copy()))

    def complete(self):
        self.verify_change(self.carry_out(*self.plan_completion()))

    def put_directory(self):
        key = self.rng.choice([self.any_directory(), self.free_path() + '/', self.free_path() + '/a/'])
        self.note(f'PUT {key}')
        self.any_client().put(BUCKET, key).must()
        self.tree.put(key)
        self.verify_keys()

    def tag(self):
        key, value = self.any_file(), self.unique_name()
        self.note(f'tag {key}')
        self.any_client().put(BUCKET, key, tagging({'t': value}), tagging='').must()
        self.tree.files[key] = dataclasses.replace(self.tree.files[key], tag=value)

    def delete_recursively(self):
        top = self.any_directory()
        keys = [key for key in self.tree.keys() if key.startswith(top) and key != TOP]
        self.rng.shuffle(keys)
        self.note(f'delete {keys}')
        if keys:
            self.expect(SEEN_BY_S3, 'the errors', self.any_client().delete_many(BUCKET, keys).must().rows('Error'), [])
        for key in keys:
            self.tree.delete(key)
        self.verify_directory(self.any_mount(f'lists {top}'), top)
        self.verify_keys()

    def change_under_lease(self):
        """A mount has just read the file in a quiet directory."""
        path = self.any_file()
        time.sleep(QUIET_S)
        calls = self.any_mount(f'reads {path}')
        for _ in range(2):
            self.verify_file(calls, path)
        self.carry_out(*self.rng.choice([self.plan_put, self.plan_delete])(path))
        self.verify_file(calls, path)

    # ---- changes by mounts ----

    def write_new(self, calls, path):
        content = self.content()
        calls.write_file(path, content)
        self.tree.write(path, content)

    def create(self):
        path = self.free_path()
        self.write_new(self.any_mount(f'creates {path}'), path)
        self.verify_change(path)

    def overwrite(self):
        """It may keep the size, and sets the mtime back."""
        path = LARGE_KEY if LARGE_KEY in self.tree.files and self.rng.random() < 0.2 else self.any_file()
        self.verify_object(path)
        old, data = self.tree.files[path].content, self.content()[:DIRECT_READ_BYTES]
        offset = self.rng.randint(0, len(old) if path == LARGE_KEY else min(len(old) + 5000, FILE_BYTES_MAX - len(data)))
        if self.rng.random() < 0.3:
            offset, data = 0, data[:len(old)]
        calls = self.any_mount(f'writes {len(data)} bytes at {offset} of {path}')
        with calls.opened(path, os.O_WRONLY | (os.O_DIRECT if path == LARGE_KEY else 0)):
            calls.write(data, offset)
            calls.set_attributes(0o644)
        self.tree.write(path, old[:offset].ljust(offset, b'\0') + data + old[offset + len(data):])
        self.verify_object(path)

    def truncate(self):
        path = self.any_file()
        old = self.tree.files[path].content
        size = self.rng.choice([x for x in SIZES if x != len(old)])
        calls = self.any_mount(f'truncates {path} to {size}')
        with calls.opened(path, os.O_WRONLY):
            calls.truncate(size)
        self.tree.write(path, old[:size].ljust(size, b'\0'))
        self.verify_change(path)

    def rename_file(self):
        path, new_path = self.any_file(), self.file_path()
        if path != new_path:
            self.any_mount(f'renames {path} to {new_path}').rename(path, new_path)
            self.tree.rename(path, new_path)
            self.verify_change(self.rng.choice([path, new_path]))

    def rename_directory(self):
        path, new_path = self.any_directory(), self.free_path() + '/'
        if not new_path.startswith(path):
            self.any_mount(f'renames {path} to {new_path}').rename(path[:-1], new_path[:-1])
            self.tree.rename(path, new_path)
            self.verify_change(new_path)

    def remove(self):
        empty = [x for x in sorted(self.tree.directories) if x != TOP and not self.tree.entries(x)]
        path = self.rng.choice(empty) if empty and self.rng.random() < 0.4 else self.any_file()
        calls = self.any_mount(f'removes {path}')
        (calls.rmdir if path.endswith('/') else calls.unlink)(path.rstrip('/'))
        self.tree.remove(path)
        self.verify_change(path)

    def new_directory(self, mount):
        """A buffering mount has its lease from the start."""
        path = self.free_path() + '/'
        self.note(f'the {mount} mount: fills {path}')
        self.calls[mount].mkdir(path[:-1])
        self.tree.mkdir(path)
        time.sleep(self.rng.choice([0, 0.6]))  # a poll renews the lease
        return path

    def fill_directory(self):
        mount = self.rng.choice([*self.rig.mounts, self.rig.mounts[1]])
        directory = self.new_directory(mount)
        for name in NAMES[:2]:
            self.write_new(self.calls[mount], directory + name)
        if self.rng.random() < 0.5:
            self.carry_out(*self.rng.choice([self.plan_put, self.plan_delete])(directory + NAMES[1]))
        self.verify_object(directory + NAMES[1])

    # ---- kills ----

    def kill_soon(self, processes):
        victim = self.rng.choice(processes)
        time.sleep(self.rng.random() * self.rng.choice(KILL_DELAYS_S))
        self.note(f'kill {victim}')
        victim.kill().start()

    def kill_during_request(self):
        """A client that has no definite response sends its request again."""
        def is_done(s3):
            with contextlib.suppress(NoResponse):
                response = send(s3)
                return (with_late_error(response) if response.body else response).status != 503 and response.must()
            return False

        key, send, change = self.rng.choice([self.plan_put, self.plan_delete, self.plan_copy, self.plan_completion, self.plan_completion])()
        number, changed = self.rng.randrange(2), self.tree.copy()
        change(changed)
        processes = [self.rig.gateways[number], self.rig.holder()] * 2 + self.rig.s.volume_nodes
        with concurrent.futures.ThreadPoolExecutor(1) as thread:
            request = thread.submit(is_done, self.rig.clients[number])
            self.kill_soon(processes)
        self.rig.recover()
        if not request.result():
            self.counts['requests without a definite response'] += 1
            if (listed := self.listed()) != changed.keys():
                self.expect(ATOMIC, 'the keys', listed, self.tree.keys())
            wait_for('the repeated request', lambda: is_done(self.any_client()))
        self.tree = changed
        self.verify_keys()
        if not key.endswith('/'):
            self.verify_object(key)

    def restart_mount(self, mount):
        self.note(f'kill the {mount} mount')
        mount.kill()
        self.calls[mount].close()
        mount.up()
        self.calls[mount] = mount.connect()

    def kill_mount(self):
        """What S3 has seen stays.  Of the later files, a buffering mount may lose the last ones."""
        mount = self.rng.choice([*self.rig.mounts, self.rig.mounts[1]])
        directory = self.new_directory(mount)
        self.verify_keys()
        paths = [directory + name for name in NAMES]
        for path in paths:
            self.write_new(self.calls[mount], path)
            time.sleep(self.rng.choice([0, 0, 0.06]))
        self.restart_mount(mount)
        for path in paths[::-1] if mount is self.rig.mounts[1] else ():
            response = self.any_client().get(BUCKET, path)
            if response.status != 404:
                if not response.must().body:
                    self.tree.write(path, b'')
                break
            self.counts['buffered files that were lost'] += 1
            self.tree.remove(path)
        self.verify_keys()
        for path in paths:
            self.verify_object(path)

    def race(self):
        def run(racer):
            with contextlib.closing(racer):
                for _ in range(RACE_REQUESTS):
                    time.sleep(racer.rng.uniform(0, 0.004) if racer.act(group) else 0.3)

        group, checker = (BUCKET, f'{RACES}{self.unique_name()}/'), S3Checker()
        self.any_mount(f'makes {group[1]} for a race').mkdir(group[1][:-1])
        racers = [*(S3Racer(x, checker, self.rng.random()) for x in self.rig.gateways),
                  *(MountRacer(x, checker, self.rng.random()) for x in self.rig.mounts)]
        processes = [*self.rig.gateways, self.rig.holder(), self.rig.holder()]
        with concurrent.futures.ThreadPoolExecutor(len(racers)) as threads:
            ends = threads.map(run, racers)
            if self.rng.random() < 0.6:
                self.kill_soon(processes)
            list(ends)
        self.rig.recover()
        with contextlib.closing(S3Racer(self.rig.gateways[0], checker, 0)) as reader:
            for key in KEYS:
                wait_for('the last read', lambda: reader.get(group, key))
        checker.close([group])
        if findings := checker.check():
            raise Violation(LINEARIZABLE, '\n'.join(f'{rule}: {texts[0]}' for rule, texts in findings.items()))

    # ---- snapshots ----

    def verify_snapshot(self, name, tree):
        self.note(f'read the snapshot {name}')
        source = self.rig.source.replace('team', 'team@' + name)
        mount = self.rig.new_mount(name, source)
        with contextlib.closing(mount.connect()) as calls:
            self.verify_mount(calls, tree)
        mount.kill()
        if self.rig.source != 'team':
            self.rig.must('fs', 'clone', source, 'team/' + name)
            self.rig.must('s3', 'bucket', 'clone-' + name, '-fs=team/' + name, '-implicitDirs=false')
            self.verify_bucket(tree, 'clone-' + name)

    def snapshot(self):
        """The oldest one is read when the needles that only it has kept would be gone."""
        name = self.unique_name()
        self.note(f'take the snapshot {name}')
        self.rig.must('fs', 'snapshot', f'{self.rig.source}@{name}')
        self.snapshots.append((name, self.tree.copy()))
        if len(self.snapshots) > SNAPSHOTS_MAX:
            name, tree = self.snapshots.pop(0)
            time.sleep(SWEEP_S)
            self.verify_snapshot(name, tree)
            self.rig.must('fs', 'rm', f'{self.rig.source}@{name}', '-force')

    # ---- a run ----

    WEIGHTS = {put: 12, delete: 7, copy: 3, begin_upload: 2, complete: 3, put_directory: 2, tag: 2, delete_recursively: 2,
               change_under_lease: 3, create: 4, overwrite: 5, truncate: 2, rename_file: 4, rename_directory: 2, remove: 4,
               fill_directory: 3, kill_during_request: 5, kill_mount: 1, race: 2, snapshot: 2}

    def check(self):
        status, output = self.rig.holders[0].fs('check', '-json')
        if status != 0 or not json.loads(output)['Clean']:
            raise Violation(CLEAN, output[:3000])

    def finish(self):
        """Reads everything when the sweep has run, and no process has it in memory.  Some uploads may still be open."""
        self.verify_keys()
        time.sleep(SWEEP_S)
        self.note('restart everything')
        for gateway in self.rig.holders + self.rig.gateways:
            gateway.kill().start()
        self.rig.recover()
        self.verify_keys()
        self.verify_bucket(self.tree, BUCKET)
        self.restart_mount(self.rig.mounts[0])
        self.verify_mount(self.calls[self.rig.mounts[0]], self.tree)
        for name, tree in self.snapshots:
            self.verify_snapshot(name, tree)
        self.check()

    def run(self, rounds, steps=None):
        """A round has each step as often as its weight says, in a random order.  `steps` leaves out all others."""
        deck = [step for step, weight in self.WEIGHTS.items() if not steps or step in steps for _ in range(weight)]
        for _ in range(rounds):
            for step in self.rng.sample(deck, len(deck)):
                self.counts[step.__name__] += 1
                step(self)
        self.finish()
