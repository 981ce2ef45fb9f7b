"""Everything that frees space in S3 works on a full store with default options, and uploads then succeed again.  The store is
on tmpfs in the simulation, and on ext4 with SIM=0.
tier: slow
sim: yes"""
import concurrent.futures
import contextlib
import itertools
import os
import random
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from kit import simulation
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.full_store import Objects, SmallStore, use_private_mounts
from kit.s3.client import MIB, UNSIGNED, document
from kit.s3.sts import allow, assume, file_with, policy
from kit.wait import eventually

DATA = random.Random(4).randbytes(2 * MIB)
UNHASHED = {'x-amz-content-sha256': UNSIGNED}
COUNT = 8  # of the objects that one step frees
numbers = itertools.count()


@contextlib.contextmanager
def small_store(size, day_s=None):
    """With `day_s`, the trash is kept for years, and on a full store for a twenty-fourth of that time."""
    with SmallStore(o.dfs, 'tmpfs' if simulation.ACTIVE else 'ext4', size, 1, Objects, ['-s3.undoDays=3650'] if day_s else []) as s:
        if day_s:
            s[0].env = {**s[0].env, 'DFS_TEST_S3_DAY_S': str(day_s)}
        with s.up()[0].wait_serving().client() as s3:
            s3.create_bucket('kept')
            yield s, s3


def put_another(s3):
    return s3.put('kept', str(next(numbers)), DATA, UNHASHED).status


def fill(s, s3):
    s.wait('the store to fill', lambda: any(put_another(s3) == 507 for _ in range(100)))


def has_room_for(s3, count):
    return all(eventually(lambda: put_another(s3) == 200) for _ in range(count))


def put_objects(s3, bucket):
    return [s3.put(bucket, str(i), DATA, UNHASHED).must().version for i in range(COUNT)]


def rights_are_granted_and_revoked(c):
    with small_store('192m') as (s, s3):
        s3.put('kept', 'k', b'data').must()
        fill(s, s3)
        s.must('s3', 'role', 'new', 'cleaner', '-trust=admin')
        s.must('s3', 'policy', 'cleaner', file_with(policy(allow('s3:DeleteObject'))))
        session = assume(s3, 'cleaner')
        c.equal('a new role can free space', session.delete('kept', 'k').status, 204)
        s.must('s3', 'role', 'remove', 'cleaner')
        c.equal('and can be removed', session.delete('kept', 'k').status, 403)
        session = assume(s3)
        s.must('secret', 'add', 's3')
        s.must('secret', 'drop', 's3', '-force')
        c.equal('the secret can be rotated', session.get('').code, 'InvalidToken')


def every_way_to_free_space(c):
    def delete_objects():
        for i in range(COUNT):
            s3.delete('plain', str(i)).must()
        s.must('purge', 's3://plain')

    def delete_versions():
        s3.delete('versions', '0').must()
        s3.delete_many('versions', [{'Key': str(i), 'VersionId': version} for i, version in enumerate(versions)]).must()
        s.must('purge', 's3://versions')

    def abort_upload():
        s3.delete('parts', 'key', uploadId=upload).must()

    def delete_bucket():
        s3.delete_many('doomed', [str(i) for i in range(COUNT)]).must()
        s3.delete('doomed').must()
        s.must('purge', 's3://doomed')

    with small_store('192m') as (s, s3):
        for bucket in ('plain', 'versions', 'parts', 'doomed'):
            s3.create_bucket(bucket)
        s3.set_versioning('versions')
        put_objects(s3, 'plain')
        put_objects(s3, 'doomed')
        versions, upload = put_objects(s3, 'versions'), s3.create_upload('parts', 'key')
        for number in range(1, COUNT + 1):
            s3.put_part('parts', 'key', upload, number, DATA, UNHASHED).must()
        steps = random.Random(seed_of('order')).sample([delete_objects, delete_versions, abort_upload, delete_bucket], 4)
        for step in steps:
            fill(s, s3)
            if step is steps[1]:
                s[0].kill().up()
            step()
            c.ok(f'{step.__name__}: most of the space can be used again', has_room_for(s3, COUNT * 8 // 10), s.describe())
        c.equal('objects with wrong content', [key for key in s3.keys('kept') if s3.get('kept', key).body != DATA], [])
        s.must('s3', 'check')


def a_bucket_is_created_or_rejected(c):
    """The gateway learns that the store is full from a write, and the new bucket's partition does not exist yet."""
    with small_store('128m') as (s, s3):
        with open(os.path.join(s[0].disk, 'filler'), 'wb') as f:
            os.posix_fallocate(f.fileno(), 0, s.free_bytes() - 8 * MIB)
        s.wait('the directory to be low', s.is_low)
        status = s3.put('late', '').status
        c.ok('the response agrees with what exists', (status, s3.head('late', '').status) in [(200, 200), (507, 404)], status)


def old_trash_and_expired_objects_go_without_a_purge(c):
    with small_store('128m', 12) as (s, s3):
        for bucket in ('idle', 'expiring'):
            put_objects(s3, s3.create_bucket(bucket))
        s3.delete_many('idle', [str(i) for i in range(COUNT)]).must()
        s[0].restart()  # so that no checkpoint is still to come, whose rejection would tell the partition that the store is full
        s.up()[0].wait_serving()
        s3.head('idle', '').must()
        fill(s, s3)
        c.ok('its space can be used again', has_room_for(s3, COUNT * 8 // 10), s.describe())

        def gives_up_the_rest():
            put_another(s3)  # only as much of the trash goes as is needed
            return s3.head('idle', '', {'x-dfs-usage': 'true'}).headers['x-dfs-trash-bytes'] == '0'
        c.ok('a partition without requests gives up its trash', eventually(gives_up_the_rest), s.describe())
        fill(s, s3)
        rule = {'ID': 'all', 'Status': 'Enabled', 'Filter': {'Prefix': ''}, 'Expiration': {'Days': 1}}
        s3.put('expiring', '', document('LifecycleConfiguration', {'Rule': [rule]}), lifecycle='').must()
        s.wait('the objects to expire', lambda: not s3.keys('expiring'))
        c.ok('so can that of expired objects', has_room_for(s3, COUNT * 8 // 10), s.describe())


def names_alone_can_be_deleted(c):
    """The objects are empty, so all their space is in the map.  Their rows in the trash would be larger than the reserve."""
    keys = [f'{i:04}'.ljust(1000, 'k') for i in range(4000)]

    def put_empty(some):
        with s[0].client() as client:
            for key in some:
                client.put('names', key, b'', {'x-amz-meta-a': 'm' * 2000}).must()

    with small_store('128m') as (s, s3), concurrent.futures.ThreadPoolExecutor(8) as pool:
        s3.create_bucket('names')
        list(pool.map(put_empty, [keys[i::8] for i in range(8)]))
        fill(s, s3)
        for i in range(1, 8):
            c.equal(f'batch {i} is deleted', s3.delete_many('names', keys[i::8], quiet=True).must().texts('Error/Code'), [])
            if i == 3:
                s[0].kill().up()
        s.must('purge', 's3://names')
        c.ok('their space can be used again', has_room_for(s3, 4), s.describe())
        c.ok('the others are left', s3.keys('names') == keys[::8])
        s.must('s3', 'check')


def the_last_of_the_reserve_is_enough(c):
    """Release 0.2.0 kept 1 % free, which is a fifth of the reserve on most small disks.  Only small writes are accepted there."""
    keys = [f'{i:03}'.ljust(1000, 'k') for i in range(150)]
    with small_store('128m') as (s, s3):
        for key in keys:
            s3.put('kept', key, DATA[:300000], UNHASHED).must()
        s[0].end()
        os.unlink(os.path.join(s[0].data, 'dfs.ballast'))
        with open(os.path.join(s[0].disk, 'filler'), 'wb') as f:
            os.posix_fallocate(f.fileno(), 0, s.free_bytes() - 3 * MIB)
        s[0].up().wait_serving()
        c.equal('an upload', put_another(s3), 507)
        c.equal('errors of a large batch delete', s3.delete_many('kept', keys[1:], quiet=True).must().texts('Error/Code'), [])
        s.must('purge', 's3://kept')
        c.ok('the space can be used again', has_room_for(s3, 8), s.describe())
        c.ok('the other object is intact', s3.get('kept', keys[0]).body == DATA[:300000])


o = arguments(__doc__)
checks = Checks()
if not simulation.ACTIVE and not use_private_mounts():
    checks.skip_all('file systems on loop devices need root')
run_cases(checks, [rights_are_granted_and_revoked,
                   every_way_to_free_space, old_trash_and_expired_objects_go_without_a_purge, names_alone_can_be_deleted,
                   the_last_of_the_reserve_is_enough, a_bucket_is_created_or_rejected], 4)
checks.done()
