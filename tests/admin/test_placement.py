#!/usr/bin/env python3
"""Derived collections: their names, and virtual disks whose bytes stay on the disk type that they name.
sim: yes
tier: slow"""
import json
import os
import pathlib
import shutil
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.client import ask
from kit.fs.servers import FsGateway
from kit.manual import commands
from kit.nbd import Disks, Gateway, Registers
from kit.placement import MixedDisks, files_with, marked, types_with
from kit.release import released_program
from kit.room.layout import Shape, ShapedCluster
from kit.s3.servers import S3Gateway
from kit.system import run, temp_dir
from kit.wait import eventually

KIB, MIB = 1 << 10, 1 << 20
FAST, WITHOUT_DERIVED = 'dfs-data@fast', '89539989'


def rejects(c, s, text, *words):
    status, said = s.tool(*words)
    c.ok(f'dfs {" ".join(words)[:80]!r} is rejected', status != 0 and text in said, said)


def feature_version(s):
    return s.leader().group()['Level']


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
        c.equal('an assign to such a name', ask(s[0].master, '/dir/assign?collection=' + FAST)[0], 400)
        s.set_policy('photos', '-disk=ssd', '-coldDisk=none')
        s.must('collection', 'set', 's3@x', '-disk=ssd', '-dryRun')
        c.ok('none of that prevents a downgrade', feature_version(s) < 9, feature_version(s))

        s.set_policy(FAST, '-disk=ssd')
        s.set_policy('s3@x', '-disk=ssd')
        c.equal('the feature version', feature_version(s), 9)
        for name, text in [('dfs-data@slow', 'has no policy'), ('s3@x', 'is not for disks'), ('\x01' * 200, 'is not for disks')]:
            rejects(c, s, f'{text}; valid names: dfs-data, {FAST}.', 'nbd', 'create', 'vm', '-size=1m', '-collection=' + name)
        rejects(c, s, 'valid names', 'nbd', 'set', 'plain', '-collection=dfs-log')
        rejects(c, s, 'holds data of', 'collection', 'rm', FAST)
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


def older_nodes_are_kept_away(c):
    old = released_program(WITHOUT_DERIVED)
    with MixedDisks(o.dfs, servers=3) as s:
        s[0].dfs = s.volume_nodes[0].dfs = old
        s.up()
        disks = Disks(o.dfs, s.masters)
        disks.create('vm')
        rejects(c, s, 'upgrade all masters', 'nbd', 'set', 'vm', '-collection=' + FAST)
        rejects(c, s, 'upgrade all masters', 'collection', 'set', 'photos', '-disk=ssd', '-coldDisk=hdd')
        s[0].dfs = o.dfs
        s[0].restart()
        s.converge()
        rejects(c, s, 'upgrade all volume servers', 'collection', 'set', FAST, '-disk=ssd')
        s.volume_nodes[0].kill()
        s.set_policy(FAST, '-disk=ssd')
        s.volume_nodes[0].start()
        s.converge()
        s.wait('the volumes', lambda: s.ask_leader(f'/vol/grow?count=6&collection={FAST}').get('count'))
        c.equal('volumes on the older server', [p.name for p in s.volume_nodes[0].dats().values() if '@' in p.name], [])
        with Gateway(old, s.masters).start() as gateway:
            with gateway.connect('vm') as guest:
                guest.write(0, b'x')
                rejects(c, s, 'upgrade it first', 'nbd', 'set', 'vm', '-collection=' + FAST)
                guest.disconnect()
            disks.must('release', 'vm')
            disks.must('set', 'vm', '-collection=' + FAST)
            c.ok('an older gateway rejects the disk', gateway.rejection('vm'))
        c.equal('which keeps its collection', disks.ls()['Disks'][0]['Collection'], FAST)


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
        listed = {x.get('Collection'): x.get('Policy') for x in json.loads(s.must('collection', 'ls', '-json'))['Collections']}
        c.equal('the cold settings', listed['s3@logs'], {'Disk': 'ssd', 'ColdDisk': 'hdd', 'ColdAfterSeconds': 30 * 86400})


o = arguments(__doc__)
checks = Checks()
run_cases(checks, [names_and_settings_are_checked, disks_stay_on_their_disk_type, another_collection_gets_only_new_data,
                   a_full_collection_frees_only_its_own_space, journals_must_cover_the_strongest_collection,
                   older_nodes_are_kept_away, the_guide_works])
checks.done()
