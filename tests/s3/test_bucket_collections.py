"""A bucket or a storage class names a collection: where the bytes lie, also after a backup and both restores; bad input;
provisioning; and a collection that is full or offline.
tier: slow
sim: yes"""
import concurrent.futures
import contextlib
import itertools
import json
import os
import pathlib
import sys
import time

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from kit.backup.modes import PLAIN, POINTS
from kit.checks import Checks, arguments, run_cases
from kit.cluster import ReplicaCluster
from kit.s3.client import MIB, UNSIGNED, document
from kit.s3.needles import check, write_orphan
from kit.s3.servers import S3Gateway
from kit.system import run, small_disk, temp_dir
from kit.vdisk.history import wait_readable
from kit.wait import PATIENCE_S, eventually

o = arguments(__doc__)
FAST, ARCHIVE, BASE = ('s3@fast', 'ssd'), ('s3@archive', 'hdd'), ('s3', 'hdd')
INFREQUENT = {'x-amz-storage-class': 'STANDARD_IA'}
UNHASHED = {'x-amz-content-sha256': UNSIGNED}
numbers = itertools.count()


def marked(tag, size=2000):
    mark = f'<{tag}>'.encode()
    return (mark * (size // len(mark) + 1))[:size]


def places_of(s, tag):
    """{(collection, disk type)} of the volumes that contain bytes of marked(tag)."""
    found, mark = set(), f'<{tag}>'.encode() * 2
    for node in s.volume_nodes:
        for directory, disk_type in node.disks.items():
            for path in pathlib.Path(directory).glob('*.dat'):
                with contextlib.suppress(FileNotFoundError):
                    if mark in path.read_bytes():
                        found.add((path.stem.rpartition('_')[0], disk_type))
    return found


def cluster_of(*servers, replication='001'):
    """Each server is a dict {disk type: directory}, where None stands for a new one.  The cluster is created stopped."""
    s = ReplicaCluster(o.dfs, servers=len(servers), master_options=[f'-defaultReplication={replication}'])
    for node, disks in zip(s.volume_nodes, servers):
        node.use_disks({directory or temp_dir(): disk_type for disk_type, directory in disks.items()})
    return s


def six_nodes():
    return cluster_of(*[{'hdd': None, 'ssd': None}] * 6)


def one_node(ssd=None):
    return cluster_of({'hdd': None, 'ssd': ssd}, replication='000')


def set_policy(s, *words):
    def once():
        return run([o.dfs, 'collection', 'set', *words, f'-master={s.masters}'])
    s.wait('the policy', lambda: once()[0] == 0, explain=once)


@contextlib.contextmanager
def serving(s, *options, env=None):
    """Starts the cluster and a gateway.  Only s3@fast uses the SSDs."""
    with s.up(), S3Gateway(o.dfs, s.masters, ['-partitions=1', *options], env) as gateway:
        set_policy(s, 's3@fast', '-disk=ssd')
        set_policy(s, 's3@archive', '-disk=hdd')
        yield gateway.up()


def named(gateway, bucket):
    said = json.loads(gateway.must('s3', 'bucket', bucket, '-json'))
    return said['Collection'], said['StorageClasses']


def create_buckets(gateway):
    gateway.must('s3', 'bucket', 'plain')
    gateway.must('s3', 'bucket', 'fast', '-collection=s3@fast')
    gateway.must('s3', 'bucket', 'mixed', '-collection=s3@fast')
    gateway.must('s3', 'bucket', 'mixed', '-collection=s3@archive', '-storageClass=STANDARD_IA')
    gateway.must('s3', 'bucket', 'mixed', '-collection=s3', '-storageClass=glacier_ir')


# (bucket, headers, where its objects belong)
TARGETS = (('plain', {}, BASE), ('plain', INFREQUENT, BASE), ('fast', {}, FAST), ('fast', INFREQUENT, FAST), ('mixed', {}, FAST),
           ('mixed', INFREQUENT, ARCHIVE), ('mixed', {'x-amz-storage-class': 'GLACIER_IR'}, BASE))


def write_everywhere(s3):
    """Returns {key: (bucket, place)}.  The content of an object is marked(key)."""
    written = {}
    for bucket, headers, place in TARGETS:
        put, form, parts = (f'{way}{next(numbers)}' for way in ('put', 'form', 'parts'))
        s3.put(bucket, put, marked(put), headers).must()
        fields = {'key': form, **headers}
        signature = s3.form_signature([{'bucket': bucket}, *({name: value} for name, value in fields.items())])
        s3.post_form(bucket, {**fields, **signature}, marked(form)).must()
        s3.put_multipart(bucket, parts, [marked(parts)], headers)
        written |= dict.fromkeys((put, form, parts), (bucket, place))
    return written


def misplaced(s, written):
    return {key: found for key, (_, place) in written.items() if (found := places_of(s, key)) != {place}}


def unreadable(s3, written):
    return [key for key, (bucket, _) in written.items() if s3.get(bucket, key).body != marked(key)]


def restore_whole(c, backup, written):
    """The restore puts all volumes on one HDD, and the saved policies move them."""
    with six_nodes() as s:
        status, text = run([o.dfs, 'restore', backup, f'-dir={next(iter(s.volume_nodes[0].disks))}', f'-mdir={s[0].mdir}'], PATIENCE_S)
        c.equal(f'the full restore succeeds: {text}', status, 0)
        wait_readable(s.up())
        with S3Gateway(o.dfs, s.masters).up() as gateway:
            s3 = gateway.client()
            c.equal('it has every object', unreadable(s3, written), [])
            c.equal('new objects go where their buckets say', misplaced(s, write_everywhere(s3)), {})
            s.wait('the moves', lambda: time.sleep(5) or not misplaced(s, written), 20 * PATIENCE_S, lambda: misplaced(s, written))
            c.ok('the check finds nothing', (report := check(gateway))['Clean'] and report['MisplacedBytes'] == 0, report)


def restore_parts(c, backup, written):
    def of(bucket):
        return {key: value for key, value in written.items() if value[0] == bucket}

    with six_nodes() as s, serving(s) as gateway:
        s3 = gateway.client()
        set_policy(s, 's3', '-disk=hdd')
        gateway.must('restore', backup, 's3://mixed')
        c.equal('a new bucket gets the saved collections', named(gateway, 'mixed'),
                ('s3@fast', {'STANDARD_IA': 's3@archive', 'GLACIER_IR': ''}))
        c.equal('and its objects lie there', (misplaced(s, of('mixed')), unreadable(s3, of('mixed'))), ({}, []))

        gateway.must('s3', 'bucket', 'fast', '-collection=s3@archive')
        gateway.must('restore', backup, 's3://fast')
        c.equal('a bucket that exists keeps its collection', [places_of(s, key) for key in of('fast')], [{ARCHIVE}] * 6)

        status, text = gateway.command('restore', backup, 's3://plain', '-collection=s3@unknown')
        c.ok('an unknown -collection creates nothing', status == 1 and 's3@fast' in text and s3.head('plain').status == 404, text)
        gateway.must('restore', backup, 's3://plain', '-collection=s3@fast')
        c.equal('-collection replaces the saved one', (named(gateway, 'plain'), [places_of(s, key) for key in of('plain')]),
                (('s3@fast', {}), [{FAST}] * 6))
        key = next(iter(of('fast')))
        s3.delete('fast', key).must()
        gateway.must('restore', backup, f's3://fast/{key}', '-collection=s3@fast')
        c.equal('for a bucket that exists, it applies only to what is restored', (named(gateway, 'fast')[0], places_of(s, key)),
                ('s3@archive', {ARCHIVE, FAST}))

    with one_node().up() as s, S3Gateway(o.dfs, s.masters, ['-partitions=1']).up() as gateway:
        text = gateway.must('restore', backup, 's3://fast')
        c.ok('a cluster without the policy uses the base, and warns', 'warning' in text and named(gateway, 'fast') == ('', {}), text)
        c.equal('it has the objects', unreadable(gateway.client(), of('fast')), [])


def bytes_lie_on_the_named_disks(c, mode):
    backup = os.path.join(temp_dir(), 'backup')
    with six_nodes() as s, serving(s) as gateway:
        create_buckets(gateway)
        set_policy(s, 's3', '-disk=hdd')
        written = write_everywhere(gateway.client())
        c.equal('every way to upload obeys the bucket and the class', misplaced(s, written), {})
        for _ in range(2):
            status, text = mode.back_up(o.dfs, s.masters, backup)
            c.equal(f'the backup is complete: {text}', status, 0)
    (restore_whole if mode is PLAIN else restore_parts)(c, backup, written)


def copies_share_only_within_a_collection(c):
    def needles():
        return check(gateway)['Needles']

    with one_node() as s, serving(s) as gateway:
        s3 = gateway.client()
        create_buckets(gateway)
        set_policy(s, 's3', '-disk=hdd')
        s3.put('mixed', 'a', marked('a')).must()
        s3.put_multipart('mixed', 'parts', [marked('parts')])
        before = needles()
        for key in 'a', 'parts':
            s3.copy('mixed', 'same', 'mixed', key, {'x-amz-storage-class': 'ONEZONE_IA'}).must()
        c.equal('a copy in one collection shares the needles', needles(), before)
        s3.copy('mixed', 'a', 'mixed', 'a', INFREQUENT).must()
        c.equal('one to the collection of another class does not', places_of(s, 'a'), {FAST, ARCHIVE})
        upload = s3.create_upload('plain', 'b')
        s3.copy('plain', 'b', 'mixed', 'a', uploadId=upload, partNumber=1).must()
        c.equal('a copied part goes where its upload does', places_of(s, 'a'), {FAST, ARCHIVE, BASE})

        s3.put('plain', 'old', marked('old')).must()
        s3.delete('plain', 'b', uploadId=upload).must()
        upload = s3.create_upload('plain', 'both')
        etags = [s3.put_part('plain', 'both', upload, 1, marked('first', 5 * MIB), UNHASHED).must().headers['etag']]
        text = gateway.must('s3', 'bucket', 'plain', '-collection=s3@fast')
        c.ok('the command says that a change affects only new data', 'only new data' in text and 's3@fast' in text, text)
        etags.append(s3.put_part('plain', 'both', upload, 2, marked('second')).must().headers['etag'])
        s3.complete('plain', 'both', upload, etags).must()
        c.equal('that holds within an upload too', [places_of(s, x) for x in ('old', 'first', 'second')], [{BASE}, {BASE}, {FAST}])
        report = check(gateway)
        c.equal('the check reports the old bytes, and succeeds', (report['Clean'], report['Misplaced']),
                (True, [{'Bucket': 'plain', 'Bytes': 2000 + 5 * MIB, 'Collection': ''}]))
        c.ok('also as text', "'plain' has 5" in (text := gateway.must('s3', 'check')), text)
        for key in 'old', 'both':
            s3.copy('plain', key, 'plain', key).must()
        c.equal('a copy onto itself moves an object', [places_of(s, x) for x in ('old', 'first')], [{BASE, FAST}] * 2)
        c.equal('but only once', s3.copy('plain', 'old', 'plain', 'old').code, 'InvalidRequest')
        gateway.must('undo', 's3://plain/old')
        c.equal('undo finds the version in the other collection', s3.get('plain', 'old').body, marked('old'))

        for collection in 's3', 's3@fast':
            fid, server = s.assign('000', f'collection={collection}')
            write_orphan(server, fid)
        c.equal('the check finds the orphans of every collection', check(gateway)['Orphans'], 2)
        text = gateway.must('s3', 'check', '-repair')
        c.ok('and says for each how to undo their deletion', text.count('dfs undo') == 2 and 's3@fast' in text, text)


def only_the_operator_names_a_valid_collection(c):
    with one_node() as s, serving(s) as gateway:
        s3 = gateway.client()
        set_policy(s, 'fs@fast', '-disk=ssd')
        for name in 's3@unknown', 'fs@fast', 'photos', 's3@', 's3@a@b', 'dfs-log@x':
            status, text = gateway.command('s3', 'bucket', 'new', 'photos', f'-collection={name}')
            c.ok(f'{name} is rejected with the valid names', status == 1 and 's3@archive' in text, text)
        for words in (['photos', '-collection='], ['photos', '-storageClass=STANDARD_IA'], ['-collection=s3@fast'],
                      ['photos', '-collection=s3@fast', '-storageClass=GLACIER'], ['remove', 'photos', '-collection=s3@fast']):
            c.equal(f'{words} is a usage error', gateway.command('s3', 'bucket', *words)[0], 2)
        for words in ['3,01637037d6'], ['s3://photos', '-list']:
            c.equal(f'so is a restore with {words}', gateway.command('restore', temp_dir(), *words, '-collection=s3@fast')[0], 2)
        c.equal('none of them has created the bucket', s3.head('photos').status, 404)

        create_buckets(gateway)
        c.ok('the list names the collections', 's3@archive for STANDARD_IA' in (text := gateway.must('s3', 'bucket')), text)
        gateway.must('s3', 'bucket', 'mixed', '-collection=none', '-storageClass=STANDARD_IA')
        c.equal('none removes one setting', named(gateway, 'mixed'), ('s3@fast', {'GLACIER_IR': ''}))

        tenant = gateway.client(gateway.new_key('tenant', '-create', fast='own'))
        wishes = {'x-amz-dfs-collection': 's3@archive', 'x-amz-dfs-value': 's3@archive'}
        tenant.put('fast', 'k', marked('wish'), wishes, collection='s3@archive')
        tenant.put('fast', 'k', marked('wish'), wishes).must()
        tenant.set_versioning('fast')
        tenant.create_bucket('own', wishes)
        c.equal("a tenant's requests choose no collection", (places_of(s, 'wish'), named(gateway, 'fast'), named(gateway, 'own')),
                ({FAST}, ('s3@fast', {}), ('', {})))
        rule = {'Status': 'Enabled', 'Prefix': '', 'Transition': {'Days': 30, 'StorageClass': 'STANDARD_IA'}}
        response = s3.put('fast', '', document('LifecycleConfiguration', {'Rule': rule}), lifecycle='')
        c.ok('a transition gets 501, which names the alternative', response.status == 501 and b'-coldAfter' in response.body, response)

        gateway.must('s3', 'bucket', 'remove', 'mixed')
        gateway.must('undo', 's3://mixed')
        c.equal('an undeleted bucket has its collections', named(gateway, 'mixed'), ('s3@fast', {'GLACIER_IR': ''}))


def collections_are_provisioned(c):
    declared = ('[bucket fast]\ncollection = s3@fast\ncollection.STANDARD_IA = s3@archive\n'
                '[bucket late]\ncollection = s3@late\n[bucket plain]\ncollection = none\n')
    with one_node() as s, serving(s, env={'DFS_S3_PROVISION_TEXT': declared}) as gateway:
        s3 = gateway.client()
        s.wait('the buckets', lambda: s3.head('plain').status == 200)
        c.equal('a declared bucket has its collections', named(gateway, 'fast'), ('s3@fast', {'STANDARD_IA': 's3@archive'}))
        s.wait('the finding', lambda: any(f['Kind'] == 's3_provision' and 's3@late' in json.dumps(f)
                                          for f in s.ask_leader('/cluster/health').get('Findings', [])))
        c.equal('one whose collection has no policy is not created', s3.head('late').status, 404)
        set_policy(s, 's3@late', '-disk=ssd')
        s.wait('the bucket', lambda: s3.head('late').status == 200)
        c.equal('until it has one', named(gateway, 'late')[0], 's3@late')
        gateway.end()
        gateway.env['DFS_S3_PROVISION_TEXT'] = '[bucket fast]\ncollection = none\n[bucket late]\ncollection = s3@no\nquota = 1m\n'
        gateway.up()
        s.wait('the other setting', lambda: json.loads(gateway.must('s3', 'bucket', 'late', '-json'))['QuotaBytes'] == MIB)
        c.equal('a start changes only what is declared and valid', [named(gateway, x) for x in ('fast', 'late')],
                [('', {'STANDARD_IA': 's3@archive'}), ('s3@late', {})])
    for line in 'collection = s3@', 'collection =', 'collection.GLACIER = s3@fast':
        status, text = run([o.dfs, 'config', 'check', 's3'], env={'DFS_S3_PROVISION_TEXT': f'[bucket abc]\n{line}\n'})
        c.ok(f'`{line}` ends the start', status == 2 and 'collection' in text, text)


def a_full_collection_stops_only_its_own_writers(c):
    """The trash is kept for years, and in a full collection for half a second.  One partition has all buckets."""
    def put(bucket):
        return s3.put(bucket, str(next(numbers)), data, UNHASHED).status

    def trash_of(bucket):
        return json.loads(gateway.must('s3', 'bucket', bucket, '-json'))['TrashObjects']

    data = marked('filler', 2 * MIB)
    with small_disk('96m') as ssd, one_node(ssd) as s:
        s.volume_nodes[0].options.append('-minFreeSpace=16MiB')
        with serving(s, '-undoDays=3650', env={'DFS_TEST_S3_DAY_S': '12'}) as gateway:
            s3 = gateway.client()
            create_buckets(gateway)
            for collection in 's3', 'dfs-log', 'dfs-data':
                set_policy(s, collection, '-disk=hdd')
            gateway.must('s3', 'bucket', 'moved', '-collection=s3@fast')
            gateway.must('s3', 'bucket', 'gone', '-collection=s3@fast')
            for bucket, count in ('plain', 600), ('fast', 3), ('moved', 3), ('gone', 3):
                for i in range(count):
                    s3.put(bucket, f'k{i}', b'data' if bucket == 'plain' else data, UNHASHED).must()
            gateway.must('s3', 'bucket', 'moved', '-collection=s3@archive')
            s3.delete_many('plain', s3.keys('plain')).must()
            s.wait('the collection to fill', lambda: any(put('fast') == 507 for _ in range(50)))
            c.ok('the response names it', b's3@fast' in (response := s3.put('fast', 'k', data, UNHASHED)).body, response)
            c.equal('other buckets and classes take uploads',
                    (put('plain'), put('moved'), s3.put('mixed', 'k', data, INFREQUENT).status), (200, 200, 200))
            c.equal('nothing spills over', {x for x in places_of(s, 'filler') if x[0] == 's3@fast'}, {FAST})

            for bucket in 'fast', 'moved', 'gone':
                s3.delete_many(bucket, ['k0', 'k1', 'k2']).must()
                if bucket == 'gone':
                    s3.delete(bucket).must()
                else:
                    s.wait(f'the trash of {bucket} to go', lambda x=bucket: trash_of(x) == 0 or put('fast') is None)
            s.wait('the trash of the deleted bucket to go',
                   lambda: s.ask_leader('/cluster/health')['S3']['TrashObjects'] == 600 or put('fast') is None)
            c.equal('a bucket whose collection has room keeps its older trash', trash_of('plain'), 600)
            s3.delete_many('fast', s3.keys('fast')).must()
            c.ok('the full collection takes uploads again', eventually(lambda: put('fast') == 200, 10 * PATIENCE_S))


def an_offline_collection_delays_no_other(c):
    """The uploads to it would fill the gateway's buffers several times."""
    def keep_failing():
        statuses = set()
        with gateway.client() as own:
            while not is_over:
                with contextlib.suppress(OSError):
                    statuses.add(own.put('fast', 'k', data, UNHASHED).status)
        return statuses

    data, is_over = marked('large', MIB), False
    with cluster_of({'hdd': None}, {'ssd': None}, replication='000') as s, serving(s, '-poolMB=16') as gateway:
        s3 = gateway.client()
        for collection in 'dfs-log', 'dfs-data', 's3':
            set_policy(s, collection, '-disk=hdd')
        create_buckets(gateway)
        s3.put('fast', 'k', data, UNHASHED).must()
        s.wait('the journals to leave the SSD', lambda: all(p.name.startswith('s3@fast') for p in s.volume_nodes[1].dats().values()),
               10 * PATIENCE_S)
        s.volume_nodes[1].kill()
        with concurrent.futures.ThreadPoolExecutor(24) as pool:
            failing = [pool.submit(keep_failing) for _ in range(24)]
            try:
                time.sleep(2)
                began = time.monotonic()
                statuses = {s3.put('plain', str(i), data, UNHASHED).status for i in range(30)}
                seconds = time.monotonic() - began
            finally:
                is_over = True
        c.ok('uploads to another collection do not wait', statuses == {200} and seconds < 2, (statuses, seconds))
        c.ok('those to the offline one fail', 200 not in (seen := set().union(*(x.result() for x in failing))), seen)
        s.volume_nodes[1].start()
        c.ok('until it is back', eventually(lambda: s3.put('fast', 'k', data, UNHASHED).status == 200))


def a_hanging_collection_gives_its_buffers_up(c):
    """Its uploads take all buffers before any write has failed, and those that follow take the share of slow clients."""
    def keep_trying():
        while not is_over:
            with contextlib.suppress(OSError), gateway.client() as own:
                own.put('fast', 'k', data, UNHASHED)

    def seconds_for(key, content):
        began = time.monotonic()
        s3.put('plain', key, content, UNHASHED).must()
        return time.monotonic() - began

    data, is_over = marked('large', MIB), False
    with cluster_of({'hdd': None}, {'ssd': None}, replication='000') as s, serving(s, '-poolMB=16') as gateway:
        s3 = gateway.client()
        for collection in 'dfs-log', 'dfs-data', 's3':
            set_policy(s, collection, '-disk=hdd')
        create_buckets(gateway)
        s3.put('fast', 'k', data, UNHASHED).must()
        s.wait('the journals to leave the SSD', lambda: all(p.name.startswith('s3@fast') for p in s.volume_nodes[1].dats().values()),
               10 * PATIENCE_S)
        s.volume_nodes[1].freeze()
        with concurrent.futures.ThreadPoolExecutor(24) as pool:
            for _ in range(24):
                pool.submit(keep_trying)
            try:
                time.sleep(0.5)
                first = seconds_for('first', data)
                later = max(seconds_for(str(i), data) for i in range(10))
            finally:
                is_over = True
                s.volume_nodes[1].thaw()
        c.ok('another upload waits only until the outage is certain', 1 < first < 6, first)
        c.ok('later ones hardly wait', later < 1, later)


checks = Checks()
run_cases(checks, [(bytes_lie_on_the_named_disks, PLAIN), (bytes_lie_on_the_named_disks, POINTS),
                   copies_share_only_within_a_collection, only_the_operator_names_a_valid_collection, collections_are_provisioned,
                   a_full_collection_stops_only_its_own_writers, an_offline_collection_delays_no_other,
                   a_hanging_collection_gives_its_buffers_up])
checks.done()
