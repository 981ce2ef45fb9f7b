#!/usr/bin/env python3
"""Draws histories of uploads, removals, changes of versioning and undos for files, objects, disks and blobs.  Every undo is compared
with one model, and is then repeated, which must change nothing.
sim: yes
tier: slow"""
import collections
import contextlib
import itertools
import os
import random
import sys
import time
import urllib.parse

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.fs.faults import DrivenMount
from kit.nbd import BLOCK, Disks, Gateway
from kit.s3.file_buckets import FileBucketServer
from kit.s3.trash import page

o = arguments(__doc__)
SEED = seed_of('undo histories')
EPISODES, PAUSE_S = 24, 2
Loss = collections.namedtuple('Loss', 'name content time is_removal')


class Model:
    """A time is that of an episode, which is either an undo, or changes without a pause."""

    def __init__(self):
        self.live, self.losses, self.undone = {}, [], set()

    def change(self, name, content, now, is_undo=False):
        """A content of None removes the name."""
        if self.live.get(name) == content:
            return
        if name in self.live:
            self.losses.append(Loss(name, self.live.pop(name), now, content is None))
        if content is not None:
            self.live[name] = content
        (self.undone.add if is_undo else self.undone.discard)(name)

    def last_run(self):
        return max((x.time for x in self.losses if x.is_removal), default=None)

    def after_undo_of_name(self, name):
        return {x.name: x.content for x in self.losses if x.name == name and name not in self.undone}

    def after_undo_of_run(self):
        return {x.name: x.content for x in self.losses if x.is_removal and x.time == self.last_run() and x.name not in self.live}

    def after_undo_since(self, since):
        return {x.name: x.content for x in reversed(self.losses) if x.time >= since}


class Place:
    """One directory, or what comes closest.  The undos return the exit status and the output."""
    names, has_runs, can_create = 'abc', True, True

    def disturb(self):
        """Does what changes no content."""

    def undo_name(self, name):
        return server.command('undo', f'{self.address}/{name}')

    def undo_run(self, *options):
        return server.command('undo', self.address, *options)

    def undo_since(self, since):
        return self.undo_run(f'-since=@{since}', '-overwrite')


class Files(Place):
    def __init__(self, label, rng, stack):
        server.must('fs', 'create', label)
        mount = DrivenMount(server, label, {})
        stack.callback(mount.abort)
        mount.up()
        self.calls, self.rng, self.address = stack.enter_context(contextlib.closing(mount.connect())), rng, f'fs://{label}/d'

    def listed(self):
        with contextlib.suppress(FileNotFoundError):
            return self.calls.list('d')
        return None

    def upload(self, name, content):
        if self.listed() is None:
            self.calls.mkdir('d')
        if self.rng.random() < .5:
            self.calls.write_file('new', content)
            self.calls.rename('new', 'd/' + name)
            return
        with self.calls.opened('d/' + name, os.O_CREAT | os.O_WRONLY):
            self.calls.truncate(0)
            self.calls.write(content)

    def remove(self, name):
        self.calls.unlink('d/' + name)
        if not self.listed() and self.rng.random() < .5:
            self.calls.rmdir('d')

    def contents(self):
        return {name: self.calls.read_file('d/' + name) for name in self.listed() or []}


class Objects(Place):
    def __init__(self, label, rng, stack):
        self.s3, self.rng = stack.enter_context(server.client()), rng
        self.bucket, self.address = self.s3.create_bucket(label), f's3://{label}/d'
        self.changes_of_versioning = rng.choice((0, .1, .3, .3))

    def disturb(self):
        if self.rng.random() < self.changes_of_versioning:
            self.s3.set_versioning(self.bucket, self.rng.choice(('Enabled', 'Suspended')))

    def upload(self, name, content):
        self.s3.put(self.bucket, 'd/' + name, content).must()

    def remove(self, name):
        """It may also delete a key that has no object, which adds a marker."""
        missing = [x for x in self.names if x not in self.contents() and self.rng.random() < .3]
        self.s3.delete_many(self.bucket, ['d/' + x for x in (name, *missing)]).must()

    def remove_all(self):
        listed = self.s3.get(self.bucket, versions='').must()
        versions = [{'Key': key, 'VersionId': version} for kind in ('Version', 'DeleteMarker')
                    for key, version in zip(listed.texts(kind + '/Key'), listed.texts(kind + '/VersionId'))]
        self.s3.delete_many(self.bucket, self.rng.sample(versions, len(versions))).must()

    def contents(self):
        return {key[2:]: self.s3.get(self.bucket, key).body for key in self.s3.keys(self.bucket)}

    def undo_run(self, *options):
        return server.command('undo', self.address + '/', *options)


class ObjectsInTheWebUi(Objects):
    """It restores a directory with the requests of gateway/s3/ui/history.js."""

    def undo_run(self, *options):
        if options:
            return super().undo_run(*options)
        times = sorted(map(int, page(self.s3, self.bucket, prefix='d/', removals_since='1').must().texts('Deleted/RemovalMs')))
        starts = [ms for before, ms in zip([0, *times], times) if ms - before >= 1000 * PAUSE_S]
        since = str(max(starts, default=1000) // 1000)
        listed = page(self.s3, self.bucket, prefix='d/', removals_since=since).must()
        for key, entry in zip(listed.texts('Deleted/Key'), listed.texts('Deleted/Id')):
            self.s3.post(self.bucket, urllib.parse.unquote(key), headers={'x-amz-dfs-value': entry},
                         **{'dfs-trash': '', 'removals-since': since}).must()
        return 0, ''


class Blobs(Place):
    has_runs = False

    def __init__(self, *_):
        self.fids = {name: server.assign('collection=blobs')['fid'] for name in self.names}

    def upload(self, name, content):
        assert server.write(self.fids[name], content) == 201

    def remove(self, name):
        assert server.delete(self.fids[name]) == 202

    def contents(self):
        return {name: content for name, fid in self.fids.items() if (content := server.read(fid)) != 404}

    def undo_name(self, name):
        return server.command('undo', self.fids[name])

    def undo_since(self, since):
        return server.command('undo', '-collection=blobs', f'-since=@{since}')


class Disk(Place):
    """An upload is a rollback to a snapshot with that content.  A removed disk cannot return while another has its name."""
    names, has_runs, can_create = 'a', False, False

    def __init__(self, label, _, stack):
        self.name, self.disks = label, Disks(o.dfs, server.masters)
        self.gateway = stack.enter_context(Gateway(o.dfs, server.masters, name=label).start())

    def use(self, content=None):
        """Returns the content, after it has written one if that is given."""
        with self.gateway.attach(self.name) as disk:
            if content is not None:
                disk.write(0, content.ljust(BLOCK, b'\0'))
            content = disk.read(0, BLOCK).rstrip(b'\0')
        self.disks.must('release', self.name)
        return content

    def upload(self, _, content):
        earlier, snapshot = self.contents().get('a'), f'{self.name}@s{content.decode()}'
        if earlier is None:
            self.disks.create(self.name, '1m')
        self.use(content)
        if earlier is not None:
            self.disks.snapshot(snapshot)
            self.use(earlier)
            self.disks.must('rollback', snapshot)

    def remove(self, _):
        self.disks.must('rm', '-snapshots', self.name)

    def contents(self):
        return {'a': self.use()} if self.name in [x['Name'] for x in self.disks.ls()['Disks']] else {}

    def undo_name(self, _):
        return self.undo_run()

    def undo_run(self, *options):
        return server.command('undo', 'nbd://' + self.name, *options)


class Mismatch(Exception):
    pass


class History:
    def __init__(self, place, rng):
        self.place, self.rng, self.model, self.notes = place, rng, Model(), []
        self.contents = (str(x).encode() for x in itertools.count(1))
        self.times, self.now, self.restored = [], 0, 0  # `times` are those since the last undo, which is the first

    def pause(self):
        self.now = int(time.time()) + PAUSE_S + 2
        time.sleep(self.now + .1 - time.time())
        self.times.append(self.now)
        self.notes.append('|')

    def change(self):
        name = self.rng.choice(self.place.names)
        self.place.disturb()
        if name in self.model.live and self.rng.random() < .5:
            content = None
            self.place.remove(name)
        elif name in self.model.live or self.place.can_create or not self.model.losses:
            content = next(self.contents)
            self.place.upload(name, content)
        else:
            return
        self.notes.append(f'{name}={content and content.decode()}')
        self.model.change(name, content, self.now)

    def undo(self, what, restored, command):
        self.notes.append(f'undo {what}')
        want = self.model.live | restored
        is_change = want != self.model.live
        for run in ('the undo', 'its repetition'):
            status, output = command()
            if self.place.contents() != want or (is_change and status != 0 and (run == 'the undo' or not isinstance(self.place, Disk))):
                raise Mismatch(f'{" ".join(self.notes)}: {run} exits with {status} and leaves {self.place.contents()}, not {want}:\n{output}')
        for name, content in restored.items():
            self.model.change(name, content, self.now, is_undo=True)
        self.times, self.restored = [self.now], self.restored + is_change

    def undo_since(self, since):
        self.undo(f'since {(since - self.now) // (PAUSE_S + 2)}', self.model.after_undo_since(since), lambda: self.place.undo_since(since))

    def undo_run(self):
        """The advice of the command, to add -overwrite, must reach the earlier versions."""
        since, times = self.model.last_run(), self.times
        self.undo('run', self.model.after_undo_of_run(), self.place.undo_run)
        if since in times and self.rng.random() < .5:
            self.undo('run -overwrite', self.model.after_undo_since(since), lambda: self.place.undo_run('-overwrite'))

    def empty_and_undo(self):
        self.notes.append('empty')
        self.place.remove_all()
        for name in list(self.model.live):
            self.model.change(name, None, self.now)
        since = self.now
        self.pause()
        if self.rng.random() < .5:
            self.undo_run()
        else:
            self.undo_since(since)

    def episode(self):
        self.pause()
        kind = self.rng.choice(('changes',) * 5 + ('name', 'since', 'run', 'run', 'empty'))
        if kind == 'name' or (kind == 'run' and not self.place.has_runs):
            name = self.rng.choice(self.place.names)
            self.undo(name, self.model.after_undo_of_name(name), lambda: self.place.undo_name(name))
        elif kind == 'since':
            self.undo_since(self.rng.choice(self.times))
        elif kind == 'run':
            self.undo_run()
        elif kind == 'empty' and isinstance(self.place, Objects) and self.model.live:
            self.empty_and_undo()
        else:
            for _ in range(self.rng.randint(1, 2 * len(self.place.names))):
                self.change()


def every_undo_agrees_with_the_model(c, kind, count):
    restored = 0
    for number in range(count):
        label = f'{kind.lower()}-{number}'
        rng = random.Random(f'{SEED} {label}')
        with contextlib.ExitStack() as stack:
            history, mismatch = History(globals()[kind](label, rng, stack), rng), None
            try:
                for _ in range(EPISODES):
                    history.episode()
            except Mismatch as error:
                mismatch = error
        c.ok(label, mismatch is None, mismatch)
        restored += history.restored
    c.ok(f'{restored} undos have restored something', restored > 0)


checks = Checks()
with FileBucketServer(o.dfs, ['-s3.partitions=1']).up() as server:
    run_cases(checks, [(every_undo_agrees_with_the_model, *x)
                       for x in (('Files', 6), ('Objects', 10), ('ObjectsInTheWebUi', 6), ('Blobs', 3), ('Disk', 2))])
checks.done()
