#!/usr/bin/env python3
"""The only server of some tenants is down during the last backup.  The restore of the whole cluster asks nothing, gives them their last
whole state, and gives the others their newest.  The changes are seeded.
sim: yes"""
import contextlib
import os
import random
import re
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import dat
from kit.backup.mirror import Mirror, RestoreFailed, status_of, time_text
from kit.backup.fixed_site import open_fixture
from kit.purge import purge_trash
from kit.system import run
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.fs.faults import DrivenMount
from kit.fs.placement import TwoTypes
from kit.fs.servers import FsGateway
from kit.s3.servers import S3Gateway

o = arguments(__doc__)
SEED = seed_of('offline restore')
BYTES = 100 << 10  # too many for a deferred write
NAMES = 'abcde'
KEEP = '-keep=7d'
MANIFEST = 3  # the kind of a journal's needle, in its sixth byte


class Site(TwoTypes):
    """One server has the only replicas of the collections s3@scratch and fs@scratch.  `objects` and `files` are the contents of each
    bucket, and of each subvolume or other directory of the file system `team`."""

    def __init__(self, partitions=1):
        super().__init__(o.dfs, ssds=0, hdds=2)
        self.scratch, self.partitions = self.add_server(), partitions
        self.scratch.use_disks({self.scratch.data: 'scratch'})
        self.rng, self.objects, self.files = random.Random(SEED), {}, {}

    def begin(self, *options):
        self.start_gateways()
        self.must('fs', 'create', 'team', *options)
        return self.connect()

    def begin_with_older_acls(self, name):
        """Restores that backup of release 0.7.0, and returns the facts of its fixture."""
        root, facts = open_fixture('older_acls')
        status, text = run([o.dfs, 'restore', root / name, f'-dir={self.volume_nodes[0].data}', f'-mdir={self[0].mdir}'])
        assert status == 0, text
        self.start_gateways()
        self.connect()
        return facts

    def start_gateways(self):
        self.up()
        self.s3_gateway, self.mount = S3Gateway(o.dfs, self.masters, [f'-partitions={self.partitions}']), DrivenMount(self, 'team', {})
        self.extras += [self.s3_gateway.up(), self.mount]
        for base in 's3', 'fs':
            self.must('collection', 'set', f'{base}@scratch', '-disk=scratch', '-replication=000')

    def connect(self):
        self.mount.up()
        self.s3, self.calls, self.backup = self.s3_gateway.client(), self.mount.connect(), Mirror(o.dfs, self.masters)
        return self

    def add_bucket(self, name, is_scratch):
        self.must('s3', 'bucket', name, *['-collection=s3@scratch'] * is_scratch)
        self.objects[name] = {}

    def add_tenant(self, name, is_scratch):
        self.add_bucket(name, is_scratch)
        self.must('fs', 'create', f'team/{name}', '-collection=' + ('fs@scratch' if is_scratch else 'fs'))
        self.files[name] = {}

    def change_bucket(self, bucket):
        objects = self.objects[bucket]
        for step in range(10, -1, -1):
            key, other, content = *self.rng.sample(NAMES, 2), self.rng.randbytes(BYTES)
            change = self.rng.choice(['put', 'parts', 'upload', *['copy', 'delete'] * (key in objects)]) if step else 'put'
            if change == 'put':
                self.s3.put(bucket, key, content).must()
                objects[key] = content
            elif change == 'parts':
                self.s3.put_multipart(bucket, key, [content])
                objects[key] = content
            elif change == 'upload':
                self.s3.put_part(bucket, key, self.s3.create_upload(bucket, key), 1, content)
            elif change == 'copy':
                self.s3.copy(bucket, other, bucket, key).must()
                objects[other] = objects[key]
            else:
                self.s3.delete(bucket, key).must()
                del objects[key]

    def change_files(self, directory):
        files = self.files[directory]
        for step in range(10, -1, -1):
            name, other = self.rng.sample(NAMES, 2)
            change = self.rng.choice(['write', *['rename', 'unlink'] * (name in files)]) if step else 'write'
            if change == 'write':
                files[name] = self.rng.randbytes(self.rng.choice([10, 6000, BYTES]) if step else BYTES)
                with self.calls.opened(f'{directory}/{name}', os.O_CREAT | os.O_WRONLY):
                    self.calls.truncate(0)
                    self.calls.write(files[name])
            elif change == 'rename':
                self.calls.rename(f'{directory}/{name}', f'{directory}/{other}')
                files[other] = files.pop(name)
            else:
                self.calls.unlink(f'{directory}/{name}')
                del files[name]

    def change(self, *tenants):
        for name in tenants:
            if name in self.objects:
                self.change_bucket(name)
            if name in self.files:
                self.change_files(name)
        time.sleep(5)

    def state_of(self, name):
        return dict(self.objects.get(name, {})), dict(self.files.get(name, {}))

    def expect(self, name, state):
        for contents, part in zip((self.objects, self.files), state):
            if name in contents:
                contents[name] = part

    def add_key(self, name, bucket):
        key = self.s3_gateway.new_key(name, **{bucket: 'write'})
        time.sleep(2)
        return key

    def back_up_during_outage(self, *options):
        self.scratch.kill()
        self.wait('the outage', lambda: self.replica_status()['Unavailable'] > 0)
        status, text = self.backup.command(*options)
        assert status == 1, text

    def mirror_during_outage(self):
        """Makes one point with a mirror, whose partitions wait for the volume."""
        if self.scratch.running:
            self.scratch.kill()
        self.wait('the outage', lambda: self.replica_status()['Unavailable'] > 0)
        count = len(self.backup.points())
        self.backup.start('-every=1h').wait('a point', lambda: len(self.backup.points()) > count)
        time.sleep(5)  # in which it drops its earlier pins
        self.backup.end()

    def write_off(self):
        for number in self.scratch.dats():
            self.wait('the write-off', lambda number=number: self.s3_gateway.command('volume', 'accept', str(number), 'none')[0] == 0)
        self.wait('the status', lambda: self.replica_status()['Unavailable'] == 0)


@contextlib.contextmanager
def restored(s, *options, declared=''):
    with s.backup.restored(options=options) as r, FsGateway(o.dfs, r.masters).up() as r.gateway:
        with S3Gateway(o.dfs, r.masters, env={'DFS_S3_PROVISION_TEXT': declared} if declared else None).up() as gateway:
            mount = DrivenMount(r, 'team', {})
            r.extras.append(mount)
            mount.up()
            r.s3_gateway, r.s3, r.calls = gateway, gateway.client(), mount.connect()
            yield r


def check_contents(c, s, r):
    time.sleep(60)  # in which the holders delete their garbage
    for bucket, objects in s.objects.items():
        c.ok(f'the objects of {bucket}', {key: r.s3.get(bucket, key).body for key in r.s3.keys(bucket)} == objects)
    for directory, files in s.files.items():
        c.ok(f'the files of {directory}', {x: r.calls.read_file(f'{directory}/{x}') for x in r.calls.list(directory)} == files)
    for service in 's3', 'fs', 'journal':
        status, text = r.s3_gateway.command(service, 'check')
        c.ok(f'dfs {service} check', status == 0, text)
    status, text = Mirror(o.dfs, r.masters).command()
    c.ok('the new cluster can be backed up', status == 0, text)


def exists(calls, directory):
    with contextlib.suppress(FileNotFoundError):
        return calls.list(directory) is not None
    return False


def warnings_about(text, address):
    return [line for line in text.splitlines() if 'warning' in line and f'{address},' in line and ' at ' in line]


def check_refusal(c, s, reason, partitions=('s3/0', 'fs/1')):
    try:
        with s.backup.restored() as r:
            c.ok('the restore fails', False, r.said)
    except RestoreFailed as error:
        c.ok('the restore names the partitions', all(f"'{x}' {reason}" in str(error) for x in partitions), error)
        return str(error)
    return ''


def offline_tenants_get_their_last_whole_state(c):
    with Site() as s:
        s.begin().add_tenant('good', False)
        for name in 'early', 'late', 'quiet':
            s.add_tenant(name, True)
        s.change('good', 'early', 'late', 'quiet')
        s.backup.must()
        whole = {'early': s.state_of('early'), 'new': ({}, {})}
        s.change('good', 'early')
        s.back_up_during_outage()
        s.scratch.start()
        s.converge()
        for name in 'new', 'removed':
            s.add_tenant(name, True)
        whole['late'] = s.state_of('late')
        s.change('good', 'late', 'new', 'removed')
        s.must('fs', 'snapshot', 'team/late@damaged')
        s.must('fs', 'snapshot', 'team/good@whole')
        s.must('s3', 'bucket', 'late', '-public')
        s.s3.put('quiet', 'brief', bytes(BYTES)).must()
        s.s3.delete('quiet', 'brief').must()
        s.calls.write_file('quiet/brief', bytes(BYTES))
        s.calls.unlink('quiet/brief')
        for key in s.objects.pop('removed'):
            s.s3.delete('removed', key).must()
        s.s3.delete('removed').must()
        s.must('fs', 'rm', 'team/removed')
        del s.files['removed']
        s.back_up_during_outage()
        for name, state in whole.items():
            s.expect(name, state)
        with restored(s) as r:
            check_contents(c, s, r)
            for prefix in 's3://', 'fs://team/':
                c.equal(f'the warnings about {prefix}', [x for x in s.files if warnings_about(r.said, prefix + x)], ['early', 'late', 'new'])
            c.equal('the earlier objects have the earlier settings', r.s3.with_key(None).get('late', min(s.objects['late'])).status, 403)
            snapshots = ''.join(r.gateway.must('info', f'team/{x}') for x in ('good', 'late'))
            c.ok('only the damaged snapshot is left out', 'whole' in snapshots and 'damaged' not in snapshots, snapshots)
        with restored(s, '-acceptLoss=s3/0,fs/1') as r:
            c.ok('-acceptLoss gives the newest state', r.s3.keys('new') and r.calls.list('new'))


def the_rest_of_a_file_system_is_a_tenant_too(c):
    with Site() as s:
        s.begin('-collection=fs@scratch').add_tenant('good', False)
        s.add_tenant('gone', False)
        s.calls.mkdir('plain')
        s.files['plain'] = {}
        s.change('good', 'plain')
        s.backup.must()
        whole = s.state_of('plain')
        s.add_tenant('added', False)
        s.must('fs', 'rm', 'team/gone')
        del s.files['gone']
        s.calls.mkdir('later')
        s.change('good', 'added', 'plain')
        s.back_up_during_outage()
        s.expect('plain', whole)
        with restored(s) as r:
            check_contents(c, s, r)
            c.equal('what is gone', [x for x in ('plain', 'later', 'added', 'gone') if not exists(r.calls, x)], ['later', 'gone'])


def a_tenant_with_a_partition_of_its_own_is_named(c):
    with Site(partitions=4) as s:
        s.begin()
        for name in 'first', 'second':
            s.add_bucket(name, True)
        s.change('first', 'second')
        s.backup.must()
        s.change('first', 'second')
        s.back_up_during_outage()
        with s.backup.restored() as r:
            c.equal('each has one warning', [len(warnings_about(r.said, f's3://{x}')) for x in s.objects], [1, 1])


def a_volume_that_is_written_off_needs_consent(c):
    with Site() as s:
        s.begin().add_tenant('good', False)
        s.add_tenant('lost', True)
        s.change('good', 'lost')
        s.backup.must()
        s.change('good', 'lost')
        s.back_up_during_outage()
        s.write_off()
        c.equal('the next run fails too', s.backup.command()[0], 1)
        check_refusal(c, s, 'is damaged')


def a_damaged_earlier_state_needs_consent(c):
    with Site() as s:
        s.begin().add_tenant('good', False)
        s.add_tenant('offline', True)
        s.change('good', 'offline')
        s.backup.must()
        earlier = {(path, key) for path in s.backup.path.glob('dfs-data*.dat') for key in dat.last_records(path)}
        s.change('good', 'offline')
        s.back_up_during_outage()
        for path in s.backup.path.glob('dfs-data*.dat'):
            for record in list(dat.records(path)):
                if (path, record.key) in earlier and record.data[5:6] == bytes([MANIFEST]):
                    dat.flip_bit(path, record)
                    dat.flip_bit(path, record._replace(offset=record.offset + 1))
        check_refusal(c, s, 'cannot be read')


def an_old_state_needs_consent_without_a_record_of_the_outage(c):
    with Site() as s:
        s.begin().add_tenant('good', False)
        s.add_tenant('offline', True)
        s.change('good', 'offline')
        s.backup.must()
        s.change('good', 'offline')
        s.back_up_during_outage()
        s.mount.abort()
        stopped = [x for x in (s.s3_gateway, s.gateway, *s.everybody()) if x.running]
        for process in stopped:
            process.end()
        time.sleep(4 * 24 * 3600)
        for node in s.everybody():
            if node is not s.scratch:
                node.start()
        s.gateway.up()
        s.s3_gateway.up()
        s.s3 = s.s3_gateway.client()
        s.wait('the outage', lambda: s.replica_status().get('Unavailable'))
        s.change_bucket('good')
        c.equal('the next run fails too', s.backup.command()[0], 1)
        with s.backup.restored() as r:
            c.ok('with the record, the age does not matter', warnings_about(r.said, 's3://offline'), r.said)
        info, = (x for x in s.backup.path.glob('dfs.*') if x.is_file() and b'"OutdatedVolumes"' in x.read_bytes())
        info.write_bytes(info.read_bytes().replace(b'"OutdatedVolumes"', b'"NoFieldOfBackup"'))  # as release 0.7.0 leaves it
        check_refusal(c, s, 'is damaged', ['s3/0'])


def a_bucket_does_not_publish_earlier_files(c):
    for is_alone in False, True:  # whether no other tenant changes
        with Site() as s:
            s.begin()
            if not is_alone:
                s.add_tenant('good', False)
                s.add_bucket('offline', True)
                s.must('s3', 'bucket', 'other', '-fs=team/good')
            s.must('fs', 'create', 'team/web', '-collection=fs@scratch')
            s.must('s3', 'bucket', 'site', '-fs=team/web')
            s.s3.put('site', 'secret', bytes(BYTES)).must()
            s.change('good', 'offline')
            s.backup.must()
            s.s3.delete('site', 'secret').must()
            s.must('s3', 'bucket', 'site', '-public')
            s.s3.put('site', 'page', bytes(BYTES)).must()
            s.change('good', 'offline')
            s.back_up_during_outage()
            with restored(s, declared='[bucket site]\nfs = team/web\n') as r:
                time.sleep(30)
                c.ok('provisioning names the command', r.s3_gateway.says('dfs s3 bucket site -fs team/web'), r.s3_gateway.log_text())
                c.equal('the deleted file is back', r.calls.list('web'), ['secret'])
                c.equal('and is not served', r.s3.with_key(None).get('site', 'secret').status, 409)
                c.ok('the warning has the command', 'dfs s3 bucket site -fs team/web' in r.said, r.said)
                c.equal('the bucket rejects writes', r.s3.put('site', 'new', b'x').status, 409)
                c.ok('`dfs s3 bucket` has the command', 'dfs s3 bucket site -fs team/web' in r.s3_gateway.must('s3', 'bucket', 'site'))
                r.wait('the status', lambda r=r: '-fs team/web site' in status_of(r))
                c.ok('`dfs fs info` marks it', 'its binding is suspended' in r.gateway.must('info', 'team/web'))
                if is_alone:
                    with Mirror(o.dfs, r.masters) as again:
                        again.must()
                        r.s3_gateway.must('s3', 'bucket', 'remove', 'site')
                        status, text = r.s3_gateway.command('restore', str(again.path), 's3://site')
                        c.ok('a restore of the bucket says so',
                             status == 1 and 'suspended' in text and 'dfs s3 bucket site -fs team/web' in text, text)
                else:
                    c.equal('another bucket keeps its files', r.s3.keys('other'), sorted(s.files['good']))
                r.s3_gateway.must('s3', 'bucket', 'site', '-fs=team/web')
                r.wait('the end of the finding', lambda r=r: 'suspended' not in status_of(r))
                r.wait('the binding', lambda r=r: r.s3.with_key(None).get('site', 'secret').status == 200)
                c.equal('the check', r.s3_gateway.command('s3', 'check')[0], 0)


def an_accepted_loss_does_not_publish_earlier_files(c):
    with Site() as s:
        s.begin('-collection=fs@scratch').must('s3', 'bucket', 'site', '-fs=team')
        s.s3.put('site', 'secret', bytes(BYTES)).must()
        s.add_bucket('offline', True)
        time.sleep(5)
        s.backup.must()
        s.s3.put('offline', 'unsaved', bytes(BYTES)).must()
        s.add_bucket('saved', False)
        s.s3.put('saved', 'key', bytes(BYTES)).must()
        s.s3.delete('site', 'secret').must()
        s.must('s3', 'bucket', 'site', '-public')
        s.s3.put('site', 'page', bytes(BYTES)).must()
        time.sleep(5)
        s.back_up_during_outage()
        for option in '-acceptLoss=incomplete', '-accept':
            with restored(s, option) as r:
                c.equal('the deleted file is back', r.calls.read_file('secret'), bytes(BYTES))
                c.equal('and is not served', r.s3.with_key(None).get('site', 'secret').status, 409)
                c.ok('the warnings', warnings_about(r.said, 'fs://team') and 'dfs s3 bucket site -fs team' in r.said, r.said)


def earlier_settings_do_not_publish_newer_files(c):
    for is_alone in False, True:  # whether the whole partition stays as it was
        with Site() as s:
            s.begin().must('fs', 'create', 'team/web')
            s.add_bucket('offline', True)
            if not is_alone:
                s.add_tenant('good', False)
                s.must('s3', 'bucket', 'other', '-fs=team/good')
            s.must('s3', 'bucket', 'site', '-fs=team/web', '-public')
            s.change('good', 'offline')
            s.backup.must()
            s.must('s3', 'bucket', 'site', '-fs=none')
            s.must('s3', 'bucket', 'site', '-public=false', '-collection=s3@scratch')
            s.objects['site'] = {}
            s.calls.write_file('web/secret', bytes(BYTES))
            s.change('good', 'offline', 'site')
            s.back_up_during_outage()
            with restored(s) as r:
                c.equal('the new file is there', r.calls.list('web'), ['secret'])
                c.equal('and is not served', r.s3.with_key(None).get('site', 'secret').status, 409)
                c.ok('the warning has the command', 'dfs s3 bucket site -fs team/web' in r.said, r.said)
                if not is_alone:
                    c.equal('another bucket keeps its files', r.s3.keys('other'), sorted(s.files['good']))
                r.s3_gateway.must('s3', 'bucket', 'site', '-fs=none')
                with S3Gateway(o.dfs, r.masters, env={'DFS_S3_PROVISION_TEXT': '[bucket site]\nfs = team/web\n'}).up():
                    r.wait('the declared binding', lambda r=r: r.s3.get('site', 'secret').status == 200)


def acls_of_release_0_7_0_outlast_the_suspension(c):
    with Site() as s:
        links = [f'link{x}' for x in range(s.begin_with_older_acls('linked')['LinkCount'])]
        s.must('fs', 'set', 'team/web', '-collection=fs@scratch')
        time.sleep(5)
        s.backup.must()
        for is_public in 'true', 'false':  # a change of access after the state of the files suspends the binding
            s.must('s3', 'bucket', 'site', f'-public={is_public}')
        s.s3.put('site', 'later', bytes(BYTES)).must()
        time.sleep(5)
        s.back_up_during_outage()
        with restored(s) as r:
            c.ok('the binding is suspended', 'dfs s3 bucket site -fs team/web' in r.said, r.said)
            r.s3_gateway.must('s3', 'bucket', 'site', '-fs=team/web')
            time.sleep(5)
            c.equal('the file is public again', r.s3.with_key(None).get('site', 'page').status, 200)
            r.s3.delete_many('site', ['page', *links]).must()
            text = r.s3_gateway.must('restore', str(s.backup.path), 'fs://team/web')
            c.ok('a restore of its links warns of the private ones', 'of the links of' in text, text)


def an_upgrade_dates_the_bindings(c):
    with Site() as s:
        s.begin_with_older_acls('whole')
        time.sleep(30)
        c.ok('`dfs fs info` names the bucket', 's3://site' in s.must('fs', 'info', 'team'))
        s.must('fs', 'set', 'team', '-collection=fs@scratch')
        time.sleep(5)
        s.backup.must()
        s.s3.put('site', 'file', b'T' * BYTES).must()
        time.sleep(5)
        s.back_up_during_outage()
        with restored(s) as r:
            c.ok('it stays bound', r.s3.with_key(None).get('site', 'file').body == bytes(BYTES), r.said)


def an_unchanged_bucket_stays_bound(c):
    for options in (), (KEEP,):
        with Site() as s:
            s.begin().must('fs', 'create', 'team/web', '-collection=fs@scratch')
            s.must('s3', 'bucket', 'site', '-fs=team/web', '-public')
            s.s3.put('site', 'page', b'M' * BYTES).must()
            time.sleep(5)
            s.backup.must(*options)
            time.sleep(5)
            s.must('s3', 'bucket', 'site', '-iops=1000')  # is no setting of access
            late = s.add_key('late', 'site')
            s.s3.put('site', 'page', b'T' * BYTES).must()
            s.back_up_during_outage(*options)
            with restored(s) as r:
                c.ok('it serves the earlier files', r.s3.with_key(None).get('site', 'page').body == b'M' * BYTES, r.said)
                c.equal('a later right is withheld', r.s3.with_key(late).put('site', 'new', b'x').status, 403)


def a_point_joins_no_files_with_later_settings(c):
    with Site() as s:
        s.begin().add_tenant('offline', True)
        s.must('fs', 'create', 'team/web')
        for name in 'site', 'same':
            s.must('s3', 'bucket', name, '-fs=team/web')
        s.s3.put('site', 'secret', bytes(BYTES)).must()
        s.change('offline')
        s.backup.must(KEEP)
        whole = s.state_of('offline')
        s.change_files('offline')
        time.sleep(5)
        s.s3.delete('site', 'secret').must()
        s.s3.put('site', 'page', bytes(BYTES)).must()
        s.must('s3', 'bucket', 'site', '-public')
        s.mirror_during_outage()
        s.expect('offline', whole)
        for option in '-at=' + time_text(s.backup.points()[-1]), '-accept':
            with restored(s, option) as r:
                c.ok('the subvolumes are named', all(warnings_about(r.said, f'fs://team/{x}') for x in ('offline', 'web')), r.said)
                c.equal('the unchanged bucket', r.s3.keys('same'), ['secret'])
                c.ok('the deleted file is not public', r.s3.with_key(None).get('site', 'secret').status != 200)
                check_contents(c, s, r)
        status, text = run([o.dfs, 'restore', '-inPlace', '-accept', str(s.backup.path)])
        c.ok('a promotion does the same', status == 0 and warnings_about(text, 'fs://team/offline') and
             'dfs s3 bucket site -fs team/web' in text, text)


def a_partition_that_waits_keeps_its_unchanged_bindings(c):
    for has_changed in False, True:
        with Site() as s:
            s.begin().add_bucket('offline', True)
            s.must('s3', 'bucket', 'site', '-fs=team', '-public')
            s.change('offline')
            reader = s.s3_gateway.new_key('reader', offline='read')  # most often in the second of the point
            s.backup.must(KEEP)
            s.change('offline')
            s.must('s3', 'bucket', 'site', '-public=false' if has_changed else '-iops=1000')
            s.must('s3', 'bucket', 'added', '-fs=team')
            s.add_key('added', 'site')  # a new key or right takes no access away
            s.calls.write_file('page', bytes(BYTES))
            time.sleep(5)
            s.mirror_during_outage()
            with restored(s) as r:
                c.equal('the newer file', r.s3.with_key(None).get('site', 'page').status, 409 if has_changed else 200)
                c.ok('a right of that state stays', 'withheld' not in r.said and r.s3.with_key(reader).keys('offline'), r.said)
            status, text = run([o.dfs, 'restore', '-inPlace', '-accept', str(s.backup.path)])
            c.ok('a promotion does the same', status == 0 and ('dfs s3 bucket site -fs team' in text) == has_changed, text)


def a_subvolume_keeps_the_name_of_an_earlier_directory(c):
    with Site() as s:
        s.begin('-collection=fs@scratch').calls.mkdir('moved')
        s.calls.write_file('moved/old', bytes(BYTES))
        time.sleep(5)
        s.backup.must()
        s.calls.rename('moved', 'aside')
        s.add_tenant('moved', False)
        s.calls.write_file('later', bytes(BYTES))
        s.change('moved')
        s.back_up_during_outage()
        with restored(s) as r:
            check_contents(c, s, r)
            other, = re.findall(r"which is now '(moved[^']+)'", r.said)
            c.ok('the directory has the name in the warning', r.calls.read_file(f'{other}/old') == bytes(BYTES), r.said)


def restored_names_get_no_acls_of_release_0_7_0(c):
    with Site() as s:
        s.begin_with_older_acls('whole')
        s.must('fs', 'set', 'team', '-collection=fs@scratch')
        time.sleep(5)
        s.backup.must()
        for name in 'directory', 'file':
            s.calls.rename(name, name + '.aside')
            s.add_tenant(name, False)
        s.calls.write_file('later', bytes(BYTES))
        s.change('directory', 'file')
        s.back_up_during_outage()
        with restored(s) as r:
            r.s3_gateway.must('s3', 'bucket', 'site', '-fs=team')
            r.wait('the ACL of an unchanged name', lambda: r.s3.with_key(None).get('site', 'kept').status == 200)
            directory, file = sorted(re.findall(r"which is now '([^']+)'", r.said))
            for key in directory + '/page', file:
                c.equal(f'{key} is private', [x.get('site', key).status for x in (r.s3, r.s3.with_key(None))], [200, 403])
            c.equal('the check', r.s3_gateway.command('fs', 'check')[0], 0)


def newer_files_are_not_served_to_a_revoked_key(c):
    for change in ('key', 'remove', 'reader'), ('allow', 'reader', 'site1', 'none'):
        with Site(partitions=2) as s:
            s.begin()
            for i in range(2):  # one of each kind for each partition
                s.add_bucket(f'offline{i}', True)
            for i in range(2):
                s.must('s3', 'bucket', f'site{i}', '-fs=team')
            reader = s.s3_gateway.new_key('reader', site0='read', site1='read')
            s.change(*s.objects)
            s.backup.must(KEEP)
            s.change(*s.objects)
            s.must('s3', *change)
            s.calls.write_file('secret', bytes(BYTES))
            time.sleep(5)
            s.mirror_during_outage()
            with restored(s) as r:
                c.ok('the newer file is there', r.calls.read_file('secret') == bytes(BYTES))
                c.equal('and is not served', [r.s3.with_key(reader).get(f'site{i}', 'secret').status for i in range(2)], [409] * 2)


def new_keys_do_not_make_a_loss_need_consent(c):
    with Site() as s:
        s.begin('-collection=fs@scratch').calls.write_file('file', bytes(BYTES))
        time.sleep(5)
        s.backup.must()
        s.must('fs', 'key', 'new', 'team', f'-keyFile={s.backup.directory}/new.key')
        s.calls.write_file('later', bytes(BYTES))
        time.sleep(5)
        s.back_up_during_outage()
        s.write_off()
        c.equal('the next run fails too', s.backup.command()[0], 1)
        with restored(s) as r:
            c.ok('the whole state', not exists(r.calls, 'later') and r.calls.read_file('file') == bytes(BYTES), r.said)
            c.ok('the warning', warnings_about(r.said, 'fs://team'), r.said)


def a_long_outage_takes_its_states_from_an_earlier_point(c):
    with Site() as s:
        s.begin().add_tenant('good', False)
        s.add_tenant('offline', True)
        s.change('good', 'offline')
        first, whole = s.backup.add_point('7d'), s.state_of('offline')
        s.change('good', 'offline')
        s.mirror_during_outage()
        s.expect('offline', whole)
        for _ in range(2):  # the second of these runs finds the first point's tables deleted
            time.sleep(700)
            s.change('good')
            s.mirror_during_outage()
        with restored(s) as r:
            check_contents(c, s, r)
            c.ok('the warnings', warnings_about(r.said, 's3://offline') and warnings_about(r.said, 'fs://team/offline'), r.said)
        s.write_off()
        s.backup.command(KEEP)
        said = check_refusal(c, s, 'is damaged')
        c.ok('a loss names the tenant and the point', f"s3://offline; an earlier one is restored with -at '{time_text(first)}'" in said, said)


def the_online_data_of_an_offline_tenant_outlasts_its_deletion(c):
    with Site() as s:
        s.begin().add_tenant('good', False)
        s.add_bucket('mixed', False)
        s.change('good', 'mixed')
        s.backup.must('-keep=0')
        whole = s.state_of('mixed')
        s.must('s3', 'bucket', 'mixed', '-collection=s3@scratch')
        time.sleep(2)
        for key in whole[0]:
            s.s3.delete('mixed', key).must()
        purge_trash(o.dfs, s.masters, 's3://mixed')
        s.s3.put('mixed', 'unsaved', bytes(BYTES)).must()
        s.back_up_during_outage()
        for _ in range(2):
            time.sleep(700)
            s.change('good')
            c.equal('the next run fails too', s.backup.command()[0], 1)
        s.expect('mixed', whole)
        with restored(s) as r:
            check_contents(c, s, r)


def keys_are_the_newest_and_get_only_what_they_could_read(c):
    for is_purged in False, True:  # whether the objects were gone before the second key got its right
        with Site() as s:
            s.begin('-collection=fs@scratch').add_bucket('desk', True)
            first = s.add_key('first', 'desk')
            s.must('fs', 'key', 'new', 'team', f'-keyFile={s.backup.directory}/former.key')
            former, = re.findall(r'\b[0-9a-f]{8,}\b', s.must('fs', 'key', 'ls', 'team'))
            s.s3.put('desk', 'letter', b'M' * BYTES).must()
            s.calls.write_file('file', bytes(BYTES))
            time.sleep(5)
            s.backup.must()
            time.sleep(5)
            s.must('s3', 'key', 'remove', 'first')
            s.must('fs', 'key', 'rm', 'team', former)
            if is_purged:
                s.s3.delete('desk', 'letter').must()
                purge_trash(o.dfs, s.masters, 's3://desk')
            second = s.add_key('second', 'desk')
            s.s3.put('desk', 'letter', b'T' * BYTES).must()
            s.calls.write_file('later', bytes(BYTES))
            s.back_up_during_outage()
            with restored(s) as r:
                c.equal('the removed key', r.s3.with_key(first).get('desk', 'letter').status, 403)
                c.ok('that of the file system', former not in r.gateway.must('key', 'ls', 'team'))
                c.equal('the new key', r.s3.with_key(second).get('desk', 'letter').status, 403 if is_purged else 200)
                c.equal('the warning has the command', 'dfs s3 allow second desk write' in r.said, is_purged)
                c.equal('the check', r.s3_gateway.command('s3', 'check')[0], 0)
                r.s3_gateway.must('s3', 'allow', 'second', 'desk', 'write')
                r.wait('the right', lambda r=r, second=second: r.s3.with_key(second).get('desk', 'letter').body == b'M' * BYTES)


def a_removed_subvolume_keeps_its_last_whole_state(c):
    with Site() as s:
        s.begin('-collection=fs@scratch').add_tenant('removed', True)
        s.add_tenant('good', False)
        s.change('removed')
        s.backup.must()
        whole = s.state_of('removed')
        s.change_files('removed')
        s.must('fs', 'rm', 'team/removed')
        s.calls.write_file('later', bytes(BYTES))  # so that the directory which had its name gets that state too
        s.back_up_during_outage()
        s.expect('removed', whole)
        with restored(s) as r:
            c.ok('it is named, and stays removed', warnings_about(r.said, 'fs://team/removed') and not exists(r.calls, 'removed'), r.said)
            r.s3_gateway.must('undo', 'fs://team/removed')
            check_contents(c, s, r)


checks = Checks()
run_cases(checks, [offline_tenants_get_their_last_whole_state, the_rest_of_a_file_system_is_a_tenant_too,
                   a_tenant_with_a_partition_of_its_own_is_named, a_volume_that_is_written_off_needs_consent,
                   a_damaged_earlier_state_needs_consent, an_old_state_needs_consent_without_a_record_of_the_outage,
                   a_bucket_does_not_publish_earlier_files, an_accepted_loss_does_not_publish_earlier_files,
                   earlier_settings_do_not_publish_newer_files, acls_of_release_0_7_0_outlast_the_suspension,
                   an_unchanged_bucket_stays_bound, a_point_joins_no_files_with_later_settings,
                   a_long_outage_takes_its_states_from_an_earlier_point, keys_are_the_newest_and_get_only_what_they_could_read,
                   a_removed_subvolume_keeps_its_last_whole_state,
                   a_partition_that_waits_keeps_its_unchanged_bindings, a_subvolume_keeps_the_name_of_an_earlier_directory,
                   new_keys_do_not_make_a_loss_need_consent, an_upgrade_dates_the_bindings, restored_names_get_no_acls_of_release_0_7_0,
                   newer_files_are_not_served_to_a_revoked_key, the_online_data_of_an_offline_tenant_outlasts_its_deletion])
checks.done()
