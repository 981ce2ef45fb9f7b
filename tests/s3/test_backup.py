"""`dfs backup`, `dfs restore` and `dfs journal` with S3: busy clusters, crashed gateways, lost masters, and partitions that were pinned
at different moments.
scale: asan
sim: yes"""
import contextlib
import os
import pathlib
import re
import struct
import sys
import threading

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from kit import dat
from kit.backup.modes import in_both_modes, read_journals, write_journals
from kit.checks import Checks, arguments, run_cases
from kit.client import vacuum
from kit.cluster import ReplicaCluster
from kit.legacy_volumes import crc32c
from kit.nbd import ROOT_ID, Registers
from kit.purge import purge_trash
from kit.s3.needles import SWEEP_S, check, write_orphan
from kit.s3.servers import S3Cluster, S3Gateway
from kit.system import run, temp_dir
from kit.vdisk.history import journal_command, journal_needles, wait_readable
from kit.wait import PATIENCE_S, wait_for

o = arguments(__doc__)
SAVED_HEAD_BYTES = 144
LIMIT_BYTES = 16


def backed_up(c, mode, s, directory):
    status, text = mode.back_up(o.dfs, s.masters, directory)
    c.ok('the backup is complete, and counts the partitions', status == 0 and 'S3 partition' in text, text)


def restore(c, directory, data, mdir, *options):
    status, text = run([o.dfs, 'restore', f'-dir={data}', f'-mdir={mdir}', *options, directory], PATIENCE_S)
    c.ok('the restore counts the partitions', 'S3 partition' in text, text)
    return status


@contextlib.contextmanager
def cluster(partitions):
    with ReplicaCluster(o.dfs, servers=1).up() as s, S3Gateway(o.dfs, s.masters, [f'-partitions={partitions}']).up() as gateway:
        yield s, gateway, gateway.client()


@contextlib.contextmanager
def restored(c, directory, *options):
    """A new cluster from the backup, and its gateway."""
    with ReplicaCluster(o.dfs, servers=1) as s:
        restore(c, directory, s.volume_nodes[0].data, s[0].mdir, *options)
        wait_readable(s.up())
        with S3Gateway(o.dfs, s.masters).up() as gateway:
            yield s, gateway


def contents(s3, bucket):
    return {key: s3.get(bucket, key).must().body for key in s3.keys(bucket)}


def everything(s3):
    return {bucket: contents(s3, bucket) for bucket in s3.get('').must().texts('Buckets/Bucket/Name')}


def orphans_are_kept(c, gateway):
    before = check(gateway)['Orphans']
    c.ok('the check does not advise a repair', '-repair' not in (text := gateway.command('s3', 'check')[1]), text)
    status, text = gateway.command('s3', 'check', '-repair')
    c.ok('orphans that may be objects of a lost partition are kept',
         status == 1 and 'no orphan is deleted' in text and 0 < before <= check(gateway)['Orphans'], text)


def repair_and_check(c, gateway, *options):
    """Returns what the repair has printed."""
    text = gateway.must('s3', 'check', '-repair', *options)
    report = check(gateway)
    c.ok('after a repair, the check finds nothing', report['Clean'] and report['OtherFiles'] == 0, report)
    return text


def add_orphan(s):
    fid, server = s.assign('000', 'collection=s3')
    write_orphan(server, fid)


class Writer:
    """Overwrites a few keys of a bucket in turn, on a thread, and deletes each now and then."""
    KEYS = 5

    def __init__(self, s3, bucket):
        self.s3, self.bucket, self.acknowledged, self.error, self.stop = s3, s3.create_bucket(bucket), 0, None, threading.Event()
        self.thread = threading.Thread(target=self.run)

    def step(self, n):
        return f'k{n % self.KEYS}', None if n % 7 == 0 else f'{self.bucket} {n} '.encode() * 50

    def run(self):
        try:
            while not self.stop.wait(0.02):
                key, data = self.step(self.acknowledged + 1)
                (self.s3.put(self.bucket, key, data) if data else self.s3.delete(self.bucket, key)).must()
                self.acknowledged += 1
        except Exception as e:  # raised again by __exit__
            self.error = e

    def steps_of(self, objects):
        """The number of steps after which the bucket had these objects, or -1."""
        for steps in range(self.acknowledged, -1, -1):
            state = dict(self.step(n) for n in range(max(1, steps - self.KEYS + 1), steps + 1))
            if objects == {key: data for key, data in state.items() if data}:
                return steps
        return -1

    def __enter__(self):
        self.thread.start()
        wait_for('the first writes', lambda: self.error or self.acknowledged > 2 * self.KEYS)
        return self

    def __exit__(self, *_):
        self.stop.set()
        self.thread.join()
        if self.error:
            raise self.error


def a_busy_cluster_is_restored_after_the_loss_of_all_nodes(c, mode):
    directory, options = temp_dir(), ['-s3.partitions=2', '-s3.lease=60s']
    with S3Cluster(o.dfs, options).up() as s:
        writers = [Writer(s[i].client(), f'busy{i}') for i in range(2)]
        reader = s[2].new_key('reader', busy0='read')
        with writers[0], writers[1]:
            before = [w.acknowledged for w in writers]
            backup = threading.Thread(target=backed_up, args=(c, mode, s, directory))
            backup.start()
            while backup.is_alive():
                for w in writers:
                    purge_trash(o.dfs, s[2].masters, f's3://{w.bucket}')
                vacuum(s.leader().master)
                backup.join(0.5)
        status, text = journal_command(o.dfs, s.masters, 'rebuild', '-now')
        c.ok('a needless rebuild leaves the gateways alone', status == 1 and "partition 's3/" in text, text)
        lost_upload = s[0].client().create_upload('busy1', 'upload')
        c.ok('no gateway has lost a partition', all('has lost the partition' not in n.log_text() for n in s.nodes))
    with S3Cluster(o.dfs, options) as s:
        c.equal('the restore succeeds', restore(c, directory, s[0].data, s[0].mdir), 0)
        s.start().settled()
        s.repair_now()
        wait_readable(s)
        status, text = journal_command(o.dfs, s.masters, 'rebuild', '-now')
        c.ok('a rebuild succeeds beside running gateways', status == 0 and 'nothing is changed' in text, text)
        s3 = s[1].wait_serving().client()
        for w, least in zip(writers, before):
            steps = w.steps_of(contents(s3, w.bucket))
            c.ok(f'{w.bucket} is as at one moment of the run', steps >= least, (steps, least))
        c.equal('keys and rights are back', [s3.with_key(reader).get(x).status for x in ('busy0', 'busy1')], [200, 403])
        c.ok('ids start above those of the lost cluster', s3.create_upload('busy1', 'upload') > lost_upload)
        expected = everything(s3)
        repair_and_check(c, s[0])
        c.equal('which has deleted no object', everything(s3), expected)


def saved_journals(directory):
    """{name: its bytes in the saved journals}; see cli/backup/saved.h."""
    data, journals, start, at = read_journals(directory), {}, SAVED_HEAD_BYTES, SAVED_HEAD_BYTES
    while at < len(data) - 4:
        length, = struct.unpack_from('>I', data, at)
        at += 4 + length
        if length == 0:
            at += LIMIT_BYTES
            journals[re.search(rb's3/\d', data[start:at])[0].decode()], start = data[start:at], at
    return journals


def save_journals(directory, journals):
    old = read_journals(directory)
    data = old[:12] + struct.pack('>I', len(journals)) + old[16:SAVED_HEAD_BYTES] + b''.join(journals.values())
    write_journals(directory, data + struct.pack('>I', crc32c(data)))


def the_list_of_buckets_is_reconciled_with_the_partitions(c, mode):
    """The backup after a second run has the needles of both runs, so any mixture of their pins is one that a run could have left."""
    directory = temp_dir()
    with cluster(6) as (s, gateway, s3):
        for bucket in ('stays', 'deleted', 'reused', 'undone'):  # each new bucket goes to the next partition
            s3.put(s3.create_bucket(bucket), 'k', bucket.encode()).must()
        gateway.must('s3', 'bucket', 'reused', '-public')
        reader = gateway.new_key('reader', deleted='read')
        backed_up(c, mode, s, directory)
        earlier = saved_journals(directory)
        s3.put('deleted', 'new', b'new').must()  # under a grant that is open at the pin
        s3.delete('deleted', 'new').must()
        for bucket in ('deleted', 'reused', 'undone'):
            s3.delete(bucket, 'k').must()
            s3.delete(bucket).must()
        gateway.must('undo', 's3://undone', '-since=1h')
        for bucket in ('reused', 'created'):
            s3.put(s3.create_bucket(bucket), 'new', b'new').must()
        gateway.end()
        backed_up(c, mode, s, directory)
        later = saved_journals(directory)

    def renamed(found):
        return {re.sub('-[0-9a-f]{16}', '', bucket): objects for bucket, objects in found.items()}

    def all_can_be_deleted(s3):
        for bucket, objects in everything(s3).items():
            for key in objects:
                s3.delete(bucket, key).must()
            s3.delete(bucket).must()
        c.equal('each bucket can be deleted', everything(s3), {})

    save_journals(directory, earlier | {'s3/0': later['s3/0']})
    with restored(c, directory) as (s, gateway):
        s3 = gateway.client()
        orphans_are_kept(c, gateway)  # the partitions of two buckets were not saved
        text = repair_and_check(c, gateway, '-force')
        found = everything(s3)
        c.equal('with a newer list, every bucket has the objects of its own pin', renamed(found),
                {'stays': {'k': b'stays'}, 'deleted': {'k': b'deleted'}, 'restored': {'k': b'reused'}, 'undone': {'k': b'undone'},
                 'reused': {}, 'created': {}})
        other = next(x for x in found if x.startswith('restored'))
        c.ok('the repair names the empty buckets', "'created' is empty" in text, text)
        c.equal('a renamed bucket is private', s3.with_key(None).get(other, 'k').status, 403)
        c.equal('a bucket that is listed again has its rights', s3.with_key(reader).get('deleted', 'k').status, 200)
        s.wait('the end of the restored grants', lambda: len(content_needles(s)) <= 4, SWEEP_S)
        c.equal('they delete only what is newer than the pins', everything(s3), found)
        add_orphan(s)
        repair_and_check(c, gateway)  # -force is needed only once
        all_can_be_deleted(s3)

    save_journals(directory, later | {'s3/0': earlier['s3/0']})
    with restored(c, directory) as (_, gateway):
        repair_and_check(c, gateway, '-force')
        s3 = gateway.client()
        expected = {'stays': {'k': b'stays'}, 'undone': {'k': b'undone'}, 'reused': {'new': b'new'}, 'created': {'new': b'new'}}
        c.equal('with an older list too', everything(s3), expected)
        for bucket in ('fifth', 'sixth'):
            expected[s3.create_bucket(bucket)] = {}
        c.equal('new buckets get none of their ids', everything(s3), expected)
        c.ok('the check finds nothing', (report := check(gateway))['Clean'], report)
        all_can_be_deleted(s3)


def content_needles(s):
    """[(path, record)] of the live needles in the collection of S3 content."""
    return [(path, record) for path in pathlib.Path(s.volume_nodes[0].data).glob('s3_*.dat')
            for record in dat.last_records(path).values() if not record.deletes]


def a_backup_recovers_the_tail_of_a_killed_gateway(c, mode):
    directory = temp_dir()
    with cluster(2) as (s, gateway, s3):
        for bucket in ('first', 'second'):
            s3.put(s3.create_bucket(bucket), 'k', bucket.encode()).must()
        expected = everything(s3)
        gateway.kill()
        backed_up(c, mode, s, directory)
        pins = journal_command(o.dfs, s.masters, 'unpin')[1]
        c.ok('its pins are listed', "pinned partition 's3/1'" in pins, pins)

        gateway.up()
        s3.delete('second', 'k').must()
        purge_trash(o.dfs, gateway.masters, 's3://second')
        gateway.end()  # it deletes all that no pin keeps
        c.equal('a pin keeps the content of a purged object', len(content_needles(s)), 2)
        c.equal('the pins can be dropped', journal_command(o.dfs, s.masters, 'unpin', re.search(r'Backup (\w+)', pins)[1])[0], 0)
        gateway.up()
        s.wait('the deletion of that content', lambda: len(content_needles(s)) == 1)
    with restored(c, directory) as (_, gateway):
        c.equal('every acknowledged object is restored', everything(gateway.client()), expected)

    lost = [x.stem.partition('_')[2] for x in pathlib.Path(directory).glob('s3_*.dat')]
    for path in pathlib.Path(directory).glob('s3_*'):
        path.unlink()
    with restored(c, directory, '-acceptLoss=' + ','.join(lost)) as (_, gateway):
        status, text = gateway.command('s3', 'check')
        c.ok('the check fails if the backup lacks a volume of content', status == 1 and 'unavailable' in text, text)


def a_rebuild_keeps_every_acknowledged_object(c):
    with cluster(2) as (s, gateway, s3):
        for bucket in ('first', 'second'):
            s3.put(s3.create_bucket(bucket), 'k', bucket.encode()).must()
        for loss in ('recover', 'wipe'):
            s3.put('second', loss, b'in the tail').must()
            expected = everything(s3)
            gateway.kill()
            s[0].kill()
            if loss == 'wipe':
                s[0].lose_log()
            s[0].start(*['-recover'] * (loss == 'recover'))
            gateway.start()
            s.settled()
            wait_readable(s)
            status, text = journal_command(o.dfs, s.masters, 'rebuild', '-now')
            c.ok(f'{loss}: the rebuild finds the partitions', status == 0 and '2 S3 partitions are registered' in text, text)
            c.equal('with all objects', everything(gateway.wait_serving().client()), expected)
        status, text = journal_command(o.dfs, s.masters, 'check')
        c.ok('the check verifies them', status == 0 and "Partition 's3/1' is complete" in text, text)


def a_new_master_waits_for_offline_partitions(c):
    with cluster(1) as (s, gateway, s3):
        s3.put(s3.create_bucket('first'), 'k', b'k').must()
        gateway.end()
        other = s.add_server().start()
        s.wait('the names of the collections', pathlib.Path(other.data, 'dfs.collections').exists)
        s.volume_nodes[0].kill()
        s[0].lose_log().start()
        c.equal('no partition can be created', Registers(s).result('enable', kind=2), 'rebuild')
        s.volume_nodes[0].start()
        s.settled()
        wait_readable(s)
        status, text = journal_command(o.dfs, s.masters, 'rebuild', '-now')
        c.ok('the rebuild finds the partition', status == 0 and '1 S3 partition is registered' in text, text)
        c.equal('with its object', everything(gateway.up().client()), {'first': {'k': b'k'}})
        Registers(s).must('create', id='a1', name='s3/0-00000000000000a1', kind=2, root=ROOT_ID)  # as a rebuild names a second s3/0
        add_orphan(s)
        orphans_are_kept(c, gateway)


def the_content_of_an_unknown_partition_is_kept(c):
    with cluster(1) as (s, gateway, s3):
        s3.put(s3.create_bucket('old'), 'k', b'k').must()
        gateway.end()
        registers = Registers(s)
        s.wait('the release', lambda: not registers.must('get', name='s3/0').get('leaseLeftMs'))
        registers.forget(registers.must('get', name='s3/0')['register']['id'])
        c.equal('a new S3 is empty', everything(gateway.up().client()), {})
        for options in ([], ['-repair', '-force']):
            status, text = gateway.command('s3', 'check', *options)
            c.ok(f'the check with {options} advises a rebuild', status == 1 and 'journal rebuild' in text and '-repair' not in text, text)
        c.equal('the content is kept', len(content_needles(s)), 1)


def a_lost_record_can_be_accepted(c):
    with cluster(2) as (s, gateway, s3):
        s3.create_bucket('first')
        s3.put(s3.create_bucket('second'), 'k', b'k').must()
        gateway.end()
        gateway.up()
        s3.put(s3.create_bucket('unlisted'), 'k', b'lost with the first partition').must()
        s3.put(s3.create_bucket('survivor'), 'k', b'k').must()
        gateway.kill()
        for needle in journal_needles(s.volume_nodes, 'record'):
            if b'unlisted' in needle.data:
                dat.flip_bit(needle.path, needle.record)
        c.equal('only a partition or a disk can be named', journal_command(o.dfs, s.masters, 'accept', 's3/x')[0], 2)
        status, text = journal_command(o.dfs, s.masters, 'accept', 's3/0')
        c.ok('the loss is accepted', status == 0 and 'dfs s3 check' in text, text)
        c.equal('the check finds the bucket whose entry is lost', check(gateway.up())['BucketList'], 1)
        repair_and_check(c, gateway)
        c.equal('which is listed again', everything(s3), {'first': {}, 'second': {'k': b'k'}, 'survivor': {'k': b'k'}})


def a_lost_partition_is_replaced_only_on_request(c):
    with cluster(2) as (s, gateway, s3):
        s3.create_bucket('first')
        s3.put(s3.create_bucket('second'), 'k', b'k').must()
        gateway.end()
        registers = Registers(s)
        s.wait('the release', lambda: not registers.must('get', name='s3/1').get('leaseLeftMs'))
        registers.forget(registers.must('get', name='s3/1')['register']['id'])
        gateway.up()

        def is_reported():
            status, text = gateway.command('s3', 'bucket', 'second', '-timeout=1s')
            return status == 1 and 'has no register' in text and 'dfs journal accept s3/1' in gateway.log_text()
        s.wait('the report of the loss', is_reported)
        s.wait('the finding', lambda: "lost the register of the partition 's3/1'" in gateway.command('status')[1])
        c.equal('a partition beyond the last is not created', journal_command(o.dfs, s.masters, 'accept', 's3/2')[0], 1)
        status, text = journal_command(o.dfs, s.masters, 'accept', 's3/1')
        c.ok('the loss is accepted', status == 0 and 'continues empty' in text, text)
        status, text = gateway.command('s3', 'check', '-repair')
        c.ok('its content is kept while its root exists', status == 1 and len(content_needles(s)) == 1, text)
        c.equal('the partition serves again', s3.put(s3.create_bucket('second'), 'k', b'new').status, 200)


checks = Checks()
run_cases(checks, [*in_both_modes(a_busy_cluster_is_restored_after_the_loss_of_all_nodes,
                                  the_list_of_buckets_is_reconciled_with_the_partitions, a_backup_recovers_the_tail_of_a_killed_gateway),
                   a_rebuild_keeps_every_acknowledged_object,
                   a_new_master_waits_for_offline_partitions, a_lost_record_can_be_accepted,
                   a_lost_partition_is_replaced_only_on_request, the_content_of_an_unknown_partition_is_kept], 2)
checks.done()
