#!/usr/bin/env python3
"""Derived collections: their names, and tenants whose bytes stay on the disk type that they name.
sim: yes
tier: slow"""
import contextlib
import os
import pathlib
import shutil
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.backup.site import advice_in
from kit.checks import Checks, arguments, run_cases
from kit.client import ask
from kit.fs.faults import DrivenMount
from kit.fs.servers import FsGateway
from kit.manual import commands
from kit.nbd import Disks, Gateway, Registers
from kit.node import empty_directory
from kit.placement import MixedDisks, files_with, mark_of, marked, types_with
from kit.room.layout import Shape, ShapedCluster
from kit.s3.servers import S3Gateway
from kit.system import json_in, run, temp_dir
from kit.vdisk.history import wait_readable
from kit.wait import PATIENCE_S, eventually

KIB, MIB = 1 << 10, 1 << 20
FAST = 'dfs-data@fast'


def rejects(c, s, text, *words):
    status, said = s.tool(*words)
    c.ok(f'dfs {" ".join(words)[:80]!r} is rejected', status != 0 and text in said, said)


def names_and_settings_are_checked(c):
    with MixedDisks(o.dfs, servers=3).up() as s:
        for name in ('dfs-log@x', 's3@', '@x', 's3@a@b', 'photos@x', 's3@a b', 's3@' + 'x' * 65):
            rejects(c, s, 'invalid collection name', 'collection', 'set', name, '-disk=ssd')
        for name, text, *options in [('s3@x', 'cannot have', '-ttl=1d'), ('fs@x', 'cannot have', '-quota=1g'),
                                     (FAST, 'stay replicated', '-code=2+1'), (FAST, 'cold disk type', '-disk=ssd', '-coldDisk=hdd'),
                                     ('s3@x', 'must differ', '-disk=ssd', '-coldDisk=SSD'), ('s3@x', 'needs -disk', '-coldDisk=hdd'),
                                     ('s3@x', 'needs -coldDisk', '-disk=ssd', '-coldAfter=1d'),
                                     ('s3@x', 'known types', '-disk=ssd', '-coldDisk=tape')]:
            rejects(c, s, text, 'collection', 'set', name, *options)
        Disks(o.dfs, s.masters).create('plain')
        s.set_policy('photos', '-disk=ssd', '-coldDisk=none')
        s.must('collection', 'set', 's3@x', '-disk=ssd', '-dryRun')

        s.set_policy(FAST, '-disk=ssd')
        s.set_policy('s3@x', '-disk=ssd')
        for name, text in [('dfs-data@slow', 'has no policy'), ('s3@x', 'is not for disks'), ('\x01' * 200, 'is not for disks')]:
            rejects(c, s, f'{text}; valid names: dfs-data, {FAST}.', 'nbd', 'create', 'vm', '-size=1m', '-collection=' + name)
        rejects(c, s, 'valid names', 'nbd', 'set', 'plain', '-collection=dfs-log')
        rejects(c, s, 'cannot be removed', 'collection', 'rm', FAST)
        rejects(c, s, 'there is no collection', 'collection', 'rm', 'dfs-data@typo')
        s.set_policy('s3@y', '-disk=ssd', '-replication=002', '-coldDisk=hdd', '-coldAfter=1d', '-code=2+1')
        c.ok('the list has the whole policy', 'cold=hdd,code=2+1,coldAfter=1d ' in s.must('collection', 'ls'))
        status, said = s.tool('collection', 'rm', 's3@y')
        c.ok('the removal of an unused one is rejected with advice', status == 1 and len(advice_in(said)) == 1, said)
        c.equal('which can be followed', run([o.dfs, *advice_in(said)[0]])[0], 0)
        c.ok('and removes the policy', 's3@y' not in s.must('collection', 'ls'))
        statuses = [ask(s[0].master, f'/col/policy?collection=fs@{i}&disk=ssd&apply=true', 'POST')[0] for i in range(255)]
        c.equal('the 257th name is rejected', statuses, [200] * 254 + [409])
        said = Registers(s).call('choose', kind=3, collection='fs@none')['error']
        c.ok('a long list of names leaves room for the advice', ', ....' in said and said.endswith('with its settings'), said)


def write(gateway, disk, tag, offset=0):
    """Large writes are kept as they are, and small ones are copied by a checkpoint.  Returns the data."""
    data = marked(tag, MIB + 64 * KIB)
    guest = gateway.connect(disk)
    guest.write(offset, data[:MIB])
    for at in range(MIB, len(data), 4 * KIB):
        guest.write(offset + at, data[at:at + 4 * KIB])
    guest.disconnect()
    return data


def read(gateway, disk, size):
    guest = gateway.connect(disk)
    data = guest.read(0, size)
    guest.disconnect()
    return data


def disks_stay_on_their_disk_type(c):
    with MixedDisks(o.dfs, master_options=['-repairDelay=1s']).up() as s, Gateway(o.dfs, s.masters, ['-loops=1']).start() as gateway:
        disks, image = Disks(o.dfs, s.masters), pathlib.Path(temp_dir(), 'image')
        s.set_policy(FAST, '-disk=ssd')
        disks.must('create', 'fast', '-size=64m', '-collection=' + FAST)
        disks.create('slow')
        contents = {name: write(gateway, name, name) for name in ('fast', 'slow')}
        disks.snapshot('fast@s')
        disks.clone('fast@s', 'heir')
        disks.must('clone', 'fast@s', 'other', '-collection=none')
        contents |= {name: write(gateway, name, name) for name in ('heir', 'other')}
        contents['imported'] = marked('imported', MIB)
        image.write_bytes(contents['imported'])
        disks.must('import', str(image), 'imported', '-collection=' + FAST)
        wanted = {'fast': {'ssd'}, 'slow': {'hdd'}, 'heir': {'ssd'}, 'other': {'hdd'}, 'imported': {'ssd'}}

        def check(when):
            for name in contents:
                disks.must('release', name)
            c.equal(f'disk types {when}', {name: types_with(s, name) for name in wanted}, wanted)
            c.equal(f'wrong disks {when}', [name for name, data in contents.items() if read(gateway, name, len(data)) != data], [])
        check('at first')
        c.equal('the list', {x['Name']: x['Collection'] for x in disks.ls()['Disks']},
                {name: FAST * (types == {'ssd'}) for name, types in wanted.items()})
        c.ok('the texts', FAST in disks.must('ls') and f'collection:   {FAST}' in disks.must('info', 'heir'))
        s.wait_told("Disk type 'ssd' has")

        with gateway.connect('heir') as guest:
            guest.write_many(8 * MIB, marked('heir', MIB), 24)
            for at in range(8 * MIB, 32 * MIB, MIB):
                guest.trim(at, MIB - 64 * KIB)
            s.wait('the cleaner', lambda: disks.info('heir')['StoredBytes'] < 16 * MIB, explain=lambda: disks.must('info', 'heir'))
            guest.disconnect()
        check('after cleaning')

        lost = next(v for v in s.volume_nodes if any(p.is_relative_to(v.directory) for p in files_with(s, 'fast')))
        s[0].restart()  # the new leader has seen no assign
        s.converge()
        lost.kill()
        s.wait('the repair', lambda: all(len(x['Full']) == 2 and lost.volume not in x['Full'] for x in s.sets().values()))
        check('after a repair')
        for directory in lost.disks:
            shutil.rmtree(directory)
            os.mkdir(directory)
        lost.start()
        s.converge()
        for server in s.volume_nodes[1:3]:
            s.must('volume', 'drain', server.volume)
            s.must('volume', 'drain', '-cancel', server.volume)
        s.must('balance', '-apply', '-wait')
        s.converge()
        check('after drains and a balance')

        backup = temp_dir()
        s.must('backup', backup)
        disks.must('restore', backup, 'imported', 'again')
        s.must('restore', backup, 'nbd://imported', '-to=nbd://once-more')
        c.equal('restored disks', [disks.info(name)['Collection'] for name in ('again', 'once-more')], [FAST] * 2)
        check('after restores')
        s.set_policy(FAST, '-disk=none')
        s.wait_told(f"Collection '{FAST}' has no policy")
        said = disks.must('restore', backup, 'fast', 'fallen')
        c.ok('without the policy, a restore uses the base', 'warning' in said and disks.info('fallen')['Collection'] == '', said)
        data = write(gateway, 'fast', 'later')
        c.ok('and a disk that names it goes on', read(gateway, 'fast', len(data)) == data)


def another_collection_gets_only_new_data(c):
    with MixedDisks(o.dfs, servers=2).up() as s, Gateway(o.dfs, s.masters, ['-loops=1']).start() as gateway:
        disks = Disks(o.dfs, s.masters)
        s.set_policy(FAST, '-disk=ssd')
        disks.create('vm')
        with gateway.connect('vm') as guest:
            guest.write(0, marked('before', MIB))
            disks.snapshot('vm@checkpoint')  # a takeover would copy the tail to the new collection
            said = disks.must('set', 'vm', '-collection=' + FAST)
            c.ok('the command says so', 'affects only new data' in said, said)
            guest.write(MIB, marked('attached', MIB))
            gateway.restart()
        write(gateway, 'vm', 'taken over', 2 * MIB)
        disks.must('release', 'vm')
        s[0].restart()
        c.equal('the masters keep it', s.wait('the list', lambda: disks.run('ls')[0] == 0 and disks.ls())['Disks'][0]['Collection'], FAST)
        disks.must('set', 'vm', '-collection=none')
        write(gateway, 'vm', 'back', 4 * MIB)
        c.equal('disk types', [types_with(s, tag) for tag in ('before', 'attached', 'taken over', 'back')],
                [{'hdd'}, {'ssd'}, {'ssd'}, {'hdd'}])


def a_full_collection_frees_only_its_own_space(c):
    with ShapedCluster(o.dfs, Shape([('r1', 48)], '000', 'ssd')).up() as s, Gateway(o.dfs, s.masters, ['-loops=1']).start() as gateway:
        disks = Disks(o.dfs, s.masters)

        def fill(name, mib, *options):
            disks.must('create', name, '-size=1g', *options)
            with gateway.connect(name) as guest:
                guest.write_many(0, marked(name, MIB), mib, depth=2)
                guest.disconnect()
        s.must('collection', 'set', FAST, '-disk=ssd')
        fill('slow', 2)
        disks.must('rm', 'slow')
        fill('first', 24, '-collection=' + FAST)
        disks.must('rm', 'first')
        fill('second', 24, '-collection=' + FAST)
        c.equal('which disks are still in the trash', [disks.trash('undo', f'nbd://{x}')[0] == 0 for x in ('slow', 'first')], [True, False])

        with gateway.connect('second') as guest:
            for at in range(0, 24 * MIB, MIB):
                guest.trim(at, MIB // 4)
            guest.disconnect()
        disks.must('release', 'second')
        stored = disks.info('second')['StoredBytes']
        fill('third', 12, '-collection=' + FAST)
        c.ok('an unused disk is cleaned', eventually(lambda: disks.info('second')['StoredBytes'] < stored - 2 * MIB), s.describe())


def a_disk_also_frees_the_collection_that_it_has_left(c):
    with ShapedCluster(o.dfs, Shape([('r1', 48)], '000', 'ssd')).up() as s, Gateway(o.dfs, s.masters, ['-loops=1']).start() as gateway:
        disks = Disks(o.dfs, s.masters)

        def fill(name, mib):
            disks.must('create', name, '-size=1g', '-collection=' + FAST)
            with gateway.connect(name) as guest:
                guest.write_many(0, marked(name, MIB), mib, depth=2)
                guest.disconnect()
            disks.must('release', name)
        s.must('collection', 'set', FAST, '-disk=ssd')
        disks.must('create', 'empty', '-size=1g', '-collection=' + FAST)
        disks.must('set', 'empty', '-collection=none')
        disks.must('rm', 'empty')
        fill('first', 24)
        disks.must('set', 'first', '-collection=none')
        disks.must('rm', 'first')
        s[0].restart()
        s.wait('the masters', lambda: disks.run('ls')[0] == 0)
        fill('second', 24)
        c.equal('which disks are still in the trash', [disks.trash('undo', f'nbd://{x}')[0] == 0 for x in ('empty', 'first')], [True, False])

        with gateway.connect('second') as guest:
            for at in range(0, 24 * MIB, MIB):
                guest.trim(at, MIB // 4)
            guest.disconnect()
        disks.must('release', 'second')
        disks.must('set', 'second', '-collection=none')
        stored = disks.info('second')['StoredBytes']
        fill('third', 12)
        c.ok('a disk that has left is cleaned', eventually(lambda: disks.info('second')['StoredBytes'] < stored - 2 * MIB), s.describe())
        c.equal('its blocks', read(gateway, 'second', MIB)[MIB // 4:].count(mark_of('second')), 3 * MIB // 4 // 64)


class Tenants(contextlib.ExitStack):
    """The gateways of a cluster that has a bucket, a subvolume and a disk of each name in TYPES."""
    TYPES = {'fast': 'ssd', 'slow': 'hdd'}
    KINDS = 's3', 'fs', 'dfs-data'

    def __init__(self, s, dfs=None):
        super().__init__()
        dfs = dfs or o.dfs
        self.s, self.disks = s, Disks(dfs, s.masters)
        self.nbd = self.enter_context(Gateway(dfs, s.masters, ['-loops=1']).start())
        self.s3 = self.enter_context(S3Gateway(dfs, s.masters, ['-partitions=1']).up())
        self.fs = self.enter_context(FsGateway(dfs, s.masters).up())

    def create(self):
        self.fs.create('team')
        for name, disk_type in self.TYPES.items():
            for kind in self.KINDS:
                self.s.set_policy(f'{kind}@{name}', f'-disk={disk_type}')
            self.s3.must('s3', 'bucket', name, f'-collection=s3@{name}')
            self.fs.create(f'team/{name}', f'-collection=fs@{name}')
            self.disks.must('create', name, '-size=64m', f'-collection=dfs-data@{name}')

    @contextlib.contextmanager
    def mounted(self):
        mount = DrivenMount(self.s, 'team', None)
        self.callback(mount.abort)
        mount.up()
        yield mount.connect()
        mount.abort()

    def write(self, number):
        with self.mounted() as calls:
            for name in self.TYPES:
                self.s3.client().put(name, str(number), marked(f's3 {name}', 400 * KIB)).must()
                calls.write_file(f'{name}/{number}', marked(f'fs {name}', 400 * KIB))
                write(self.nbd, name, f'dfs-data {name}', number * 2 * MIB)
                self.disks.must('release', name)

    def misplaced(self):
        found = {(kind, name): types_with(self.s, f'{kind} {name}') for kind in self.KINDS for name in self.TYPES}
        return {tenant: types for tenant, types in found.items() if types != {self.TYPES[tenant[1]]}}

    def contents(self):
        with self.mounted() as calls:
            return [(self.s3.client().get(name, '0').body, calls.read_file(f'{name}/0'), read(self.nbd, name, MIB)) for name in self.TYPES]


def derived_volumes(server):
    return {path.stem.rpartition('_')[0] for path in server.dats().values() if '@' in path.name}


def all_tenants_stay_on_their_disks(c):
    """Every service's volumes go through a vacuum, a repair, a balance, a drain and a full restore."""
    backup = temp_dir()
    with MixedDisks(o.dfs, master_options=['-repairDelay=1s']).up() as s, Tenants(s) as t:
        everything = {f'{kind}@{name}' for kind in t.KINDS for name in t.TYPES}
        t.create()
        t.write(0)
        t.write(1)
        contents = t.contents()
        c.equal('misplaced at first', t.misplaced(), {})
        s.must('vacuum', '-garbageThreshold=0')
        c.equal('after a vacuum', t.misplaced(), {})

        repaired = set()
        for lost in s.volume_nodes:
            if derived_volumes(lost) <= repaired:
                continue
            repaired |= derived_volumes(lost)
            lost.kill()
            s.wait('the repair', lambda: all(len(x['Full']) == 2 and lost.volume not in x['Full'] for x in s.sets().values()))
            c.equal(f'after the loss of {lost}', t.misplaced(), {})
            for directory in lost.disks:
                empty_directory(directory)
            lost.start()
            s.converge()
        c.equal('the collections that were repaired', repaired, everything)

        for server in s.volume_nodes[:4]:
            s.must('volume', 'drain', server.volume)
        s.wait('the drains', lambda: not any(server.dats() for server in s.volume_nodes[:4]), explain=s.status_text)
        c.equal('after drains', t.misplaced(), {})
        for server in s.volume_nodes[:4]:
            s.must('volume', 'drain', '-cancel', server.volume)
        said = s.must('balance', '-apply', '-wait')
        s.converge()
        balanced = set().union(*map(derived_volumes, s.volume_nodes[:4]))
        c.ok('the balance moves volumes of both types', {x.partition('@')[2] for x in balanced} == set(t.TYPES), (balanced, said))
        c.equal('after it', t.misplaced(), {})
        s.must('backup', backup)

    with MixedDisks(o.dfs) as s:
        status, said = run([o.dfs, 'restore', backup, f'-dir={next(iter(s.volume_nodes[0].disks))}', f'-mdir={s[0].mdir}'])
        c.ok('the full restore, to one HDD', status == 0, said)
        wait_readable(s.up())
        with Tenants(s) as t:
            s.wait('the saved policies to move the volumes', lambda: time.sleep(5) or not t.misplaced(), 20 * PATIENCE_S, t.misplaced)
            c.ok('the contents', t.contents() == contents)
            t.write(2)
            c.equal('misplaced after new writes', t.misplaced(), {})


def journals_must_cover_the_strongest_collection(c):
    with MixedDisks(o.dfs, servers=3).up() as s:
        disks = Disks(o.dfs, s.masters)
        s.set_policy('dfs-data@scratch', '-replication=000')
        disks.must('create', 'scratch', '-size=1m', '-collection=dfs-data@scratch')
        c.ok('a weaker collection is a choice', s.holds(lambda: 'needs 00' not in s.status_text(), 6), s.status_text())
        s.set_policy('dfs-data@safe', '-replication=002')
        disks.must('create', 'safe', '-size=1m', '-collection=dfs-data@safe')
        s.wait_told("the data in collection 'dfs-data@safe'")
        s.must('collection', 'set', '-all', '-keepPolicies')
        policies = {x['Collection']: x['Policy']['Replication'] for x in s.ask_leader('/col/policy')['Policies']}
        c.equal('policies', policies, {'dfs-log': '002', 'dfs-data': '002', 'dfs-data@safe': '002', 'dfs-data@scratch': '000'})


def an_imported_collection_keeps_its_blobs(c):
    with MixedDisks(o.dfs, servers=1, master_options=['-defaultReplication=000']).up() as s:
        fid = s.put(b'a blob', '000', 'collection=photos')
        s.end()
        empty_directory(s[0].mdir, keep='dfs.key')
        for path in pathlib.Path(s.volume_nodes[0].directory).glob('*/photos_*'):
            path.rename(path.with_name(path.name.replace('photos', 's3@x')))
        with S3Gateway(o.dfs, s.up().masters, ['-partitions=1']).up() as gateway:
            gateway.client().create_bucket('pail')
            gateway.client().put('pail', 'k', marked('object', 100 * KIB)).must()
            s.wait_told("Collection 's3@x' has no policy")
            rejects(c, s, 'cannot be removed', 'collection', 'rm', 's3@x')
            said = s.tool('s3', 'check', '-repair')[1]
            c.ok('a check deletes no blob', s.volume_nodes[0].read(fid) == b'a blob', said)


def the_guide_works(c):
    with MixedDisks(o.dfs, master_options=['-defaultReplication=002']).up() as s:
        directory = temp_dir()
        os.symlink(o.dfs, f'{directory}/dfs')
        with S3Gateway(o.dfs, s.masters, ['-partitions=1']).up() as gateway, FsGateway(o.dfs, s.masters).up():
            gateway.client().create_bucket('photos')
            s.must('fs', 'create', 'team')
            script = commands('docs/placement.md', 'A fast subvolume and an archive bucket')
            script += commands('docs/placement.md', 'Move old data to slower disks')
            status, said = run(['bash', '-ec', script], env={'PATH': f'{directory}:{os.environ["PATH"]}', 'DFS_MASTER': s.masters})
            c.ok('the commands succeed', status == 0, said)
            gateway.client().put('photos', 'a', marked('photo', MIB)).must()
        c.equal('the object', {p.name.rpartition('_')[0] for p in files_with(s, 'photo')}, {'s3@archive'})
        listed = {x.get('Collection'): x.get('Policy') for x in json_in(s.must('collection', 'ls', '-json'))['Collections']}
        c.equal('the cold settings', listed['s3@logs'], {'Disk': 'ssd', 'ColdDisk': 'hdd', 'ColdAfterSeconds': 30 * 86400})


o = arguments(__doc__)
checks = Checks()
run_cases(checks, [names_and_settings_are_checked, disks_stay_on_their_disk_type, another_collection_gets_only_new_data,
                   a_full_collection_frees_only_its_own_space, a_disk_also_frees_the_collection_that_it_has_left,
                   all_tenants_stay_on_their_disks, journals_must_cover_the_strongest_collection,
                   an_imported_collection_keeps_its_blobs, the_guide_works])
checks.done()
