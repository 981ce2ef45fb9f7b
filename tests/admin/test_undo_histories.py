#!/usr/bin/env python3
"""Draws histories of uploads, removals, changes of versioning and undos for files, objects, disks and blobs.  Every undo is compared
with one model, and is then repeated, which must change nothing.  It also draws removals with pauses, restarts and retries in them,
between the work of programs.
sim: yes
tier: slow"""
import collections
import contextlib
import itertools
import os
import random
import re
import shlex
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
EPISODES, PAUSE_S, LONG_PAUSE_S = 24, 2, 300
Loss = collections.namedtuple('Loss', 'name content time is_removal is_young')


class Model:
    """A time is that of an episode, which is either an undo, or changes without a pause."""

    def __init__(self, keeps_restored):
        self.live, self.losses, self.undone, self.written = {}, [], set(), {}
        self.keeps_restored, self.reverted = keeps_restored, set()  # the latter are the losses that an undo has taken from the trash

    def change(self, name, content, now, is_undo=False):
        """A content of None removes the name."""
        if self.live.get(name) == content:
            return
        if name in self.live:
            lost = self.live.pop(name)
            self.losses.append(Loss(name, lost, now, content is None, self.written[lost] == now))
        if content is not None:
            self.live[name] = content
            self.written.setdefault(content, now)
        if is_undo and not self.keeps_restored:
            self.reverted.update(x for x in self.losses if x.content == content)
        (self.undone.add if is_undo else self.undone.discard)(name)

    def after_undo_of_name(self, name):
        return {x.name: x.content for x in self.losses if x.name == name and name not in self.undone}

    def after_undo_of_run(self, since):
        """The possible outcomes, because the run may end before the episodes that have removed only what they had written."""
        removals = [x for x in self.losses if x.is_removal]
        ends = [end for end in sorted({x.time for x in removals}, reverse=True)
                if end >= since and all(x.is_young for x in removals if x.time > end)]
        assert ends or not removals, f'the run begins after the last removal, at {since}'
        runs = [{x.name: x for x in removals if since <= x.time <= end and x.name not in self.live} for end in ends]
        return [{name: last.content for name, last in run.items() if last not in self.reverted} for run in runs] or [{}]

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

    def start_of_run(self):
        return next(map(int, re.findall(r'this one is -since @(\d+)', self.undo_run('-dryRun')[1])), float('inf'))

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
    """It restores a directory with the requests of gateway/s3/ui/history.js, from the time that the command would choose."""

    def undo_run(self, *options):
        if options:
            return super().undo_run(*options)
        since = str(min(self.start_of_run(), int(time.time())))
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
        self.place, self.rng, self.model, self.notes = place, rng, Model(keeps_restored=isinstance(place, Objects)), []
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

    def undo(self, what, outcomes, command):
        self.notes.append(f'undo {what}')
        for run in ('the undo', 'its repetition'):
            status, output = command()
            if run == 'the undo':
                restored = next((x for x in outcomes[1:] if self.model.live | x == self.place.contents()), outcomes[0])
                want = self.model.live | restored
                is_change = want != self.model.live
            if self.place.contents() != want or (is_change and status != 0 and (run == 'the undo' or not isinstance(self.place, Disk))):
                raise Mismatch(f'{" ".join(self.notes)}: {run} exits with {status} and leaves {self.place.contents()}, not {want}:\n{output}')
        for name, content in restored.items():
            self.model.change(name, content, self.now, is_undo=True)
        self.times, self.restored = [self.now], self.restored + is_change

    def undo_since(self, since):
        self.undo(f'since {(since - self.now) // (PAUSE_S + 2)}', [self.model.after_undo_since(since)], lambda: self.place.undo_since(since))

    def undo_run(self):
        """The advice of the command, to add -overwrite, must reach the earlier versions."""
        since, times = self.place.start_of_run(), self.times
        self.undo('run', self.model.after_undo_of_run(since), self.place.undo_run)
        if since in times and self.rng.random() < .5:
            self.undo('run -overwrite', [self.model.after_undo_since(since)], lambda: self.place.undo_run('-overwrite'))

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
            self.undo(name, [self.model.after_undo_of_name(name)], lambda: self.place.undo_name(name))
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


class InterruptedRemoval:
    """A mistake, with the removals around it that an undo must leave and count."""

    def __init__(self, place, rng, has_long_pause):
        self.place, self.rng, self.has_long_pause = place, rng, has_long_pause
        self.notes, self.files, self.left = [], {}, set()

    def draws(self, what, share=.5):
        is_drawn = self.rng.random() < share
        self.notes += [what] * is_drawn
        return is_drawn

    def write(self, *names):
        for name in names:
            self.files[name] = name.encode() * 100
            self.place.upload(name, self.files[name])

    def discard(self, name):
        self.place.remove(name)
        self.left.add(name)

    def churn(self, stem):
        for number in range(self.rng.choice((1, 3))):
            self.write(f'{stem}{number}')
            self.discard(f'{stem}{number}')

    def prepare(self):
        self.write('first', 'earlier', *(f'f{x}' for x in range(self.rng.randint(3, 6))))
        if self.has_long_pause or self.draws('a deliberate removal'):
            time.sleep(4)
            self.discard('earlier')
            if self.has_long_pause:
                time.sleep(LONG_PAUSE_S + 1)
            else:
                self.write('successor')
            time.sleep(3)
        if not self.has_long_pause and self.draws('work before'):
            self.churn('lock')
            time.sleep(3)

    def remove(self, names):
        """The first was written first, because the removal of only what was just written looks like work."""
        pauses = [0, *self.rng.sample(range(1, len(names) - 1), 1)]
        for number, name in enumerate(names):
            self.place.remove(name)
            if number not in pauses[self.rng.randrange(2):]:
                continue
            if self.draws('a restart', .3):
                server.end()
                time.sleep(3)
                server.up()
            else:
                time.sleep(self.rng.choice((2.1, 3, 15)))
            if isinstance(self.place, Objects) and self.draws('a retry'):
                self.place.s3.delete(self.place.bucket, 'd/' + name).must()

    def run(self, c, label):
        def check(what, result, status, names, left):
            counts = [int(x) for x in re.findall(r'Left in the trash: (\d+) \w+ of (?:an)?other removal', result[1])]
            c.ok(f'{label}: {what}', (result[0], self.place.contents(), counts) == (status, {x: self.files[x] for x in names}, left),
                 f'{self.notes}: exits with {result[0]}, and leaves {list(self.place.contents())}, not {names}:\n{result[1]}')
            return result[1]

        self.prepare()
        kept = [x for x in self.files if x not in self.left]
        doomed = [kept[0], *self.rng.sample(kept[1:], len(kept) - 1)]
        stays = [doomed.pop()] if self.draws('one stays') else []
        self.remove(doomed)
        if stays and self.draws('work afterwards', .8):
            time.sleep(3)
            self.churn('temporary')
        time.sleep(3)
        left = [len(self.left)] if self.left else []
        check('the dry run', self.place.undo_run('-dryRun'), 0, stays, left)
        if isinstance(self.place, Objects) and not self.place.is_versioned and self.draws('a quota'):
            server.must('s3', 'bucket', self.place.bucket, '-quota=1')
            check('a full quota', self.place.undo_run(), 1, stays, left)
            server.must('s3', 'bucket', self.place.bucket, '-quota=0')
        for what in ('the undo', 'its repetition'):
            output = check(what, self.place.undo_run(), 0, kept, left)
        for command in re.findall(r'those too.* run: dfs (.*)', output):
            check('the printed command', server.command(*shlex.split(command)), 0, list(self.files), [])


def temporary_files_do_not_hide_one_file(c, kind):
    with contextlib.ExitStack() as stack:
        place = globals()[kind](f'{kind.lower()}-single', random.Random(SEED), stack)
        place.names = ''
        for name in 'kept', 'mistake':
            place.upload(name, b'x')
        time.sleep(4)
        place.remove('mistake')
        time.sleep(3)
        place.upload('temporary', b'x')
        place.remove('temporary')
        for what in 'the undo', 'its repetition':
            status, output = place.undo_run()
            c.ok(what, (status, sorted(place.contents())) == (0, ['kept', 'mistake']) and 'Left in the trash: 1 ' in output, output)


def an_undo_takes_the_whole_removal(c, kind, count):
    for number in range(count):
        label = f'{kind.lower()}-removal-{number}'
        rng = random.Random(f'{SEED} {label}')
        with contextlib.ExitStack() as stack:
            place = globals()[kind](label, rng, stack)
            place.is_versioned = kind == 'Objects' and number % 3 != 0
            if place.is_versioned:
                place.s3.set_versioning(place.bucket, ('Enabled', 'Suspended')[number % 3 - 1])
            place.names = ''  # so that it deletes no missing keys
            InterruptedRemoval(place, rng, has_long_pause=number == 0 and (kind == 'Files') == (SEED % 2 == 0)).run(c, label)


checks = Checks()
with FileBucketServer(o.dfs, ['-s3.partitions=1']).up() as server:
    run_cases(checks, [(an_undo_takes_the_whole_removal, 'Files', 5), (an_undo_takes_the_whole_removal, 'Objects', 6)])
    run_cases(checks, [(temporary_files_do_not_hide_one_file, x) for x in ('Files', 'Objects')])
    run_cases(checks, [(every_undo_agrees_with_the_model, *x)
                       for x in (('Files', 6), ('Objects', 8), ('ObjectsInTheWebUi', 4), ('Blobs', 3), ('Disk', 2))])
checks.done()
