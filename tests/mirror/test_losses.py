"""The cluster loses data that a disk or a bucket needs.  Both kinds of backup report it, and neither gives up its last good copy.
sim: yes"""
import contextlib
import os
import pathlib
import random
import sys
import time

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from kit.backup.mirror import Mirror, lose_volumes, status_of, time_text
from kit.checks import Checks, arguments, run_cases
from kit.cluster import ReplicaCluster
from kit.nbd import Disks, Gateway
from kit.purge import purge_trash
from kit.s3.needles import stored_needles
from kit.s3.servers import S3Gateway
from kit.system import run, temp_dir

o = arguments(__doc__)
DATA = random.Random(1).randbytes(1 << 17)
KEEP = '-keep=10s'
PRUNE = '-keep=0 -prune'
EXPIRY_S = 12


@contextlib.contextmanager
def cluster():
    with ReplicaCluster(o.dfs, servers=1).up() as s, Mirror(o.dfs, s.masters) as m:
        s.put(DATA * 8, '000')  # so that no loss is a mass delete, which would stop expiry
        yield s, m


def import_disk(s):
    image = pathlib.Path(temp_dir(), 'vm.raw')
    image.write_bytes(DATA)
    Disks(o.dfs, s.masters).must('import', str(image), 'vm')


def later_runs_report(c, m, option, name):
    for _ in range(2):
        time.sleep(EXPIRY_S)
        status, text = m.command(*option.split())
        c.ok('the run names what is damaged', status == 1 and name in text and 'NOT complete' in text, text)


def restored_object(m, bucket, at=None, options=()):
    with m.restored(at, options=options) as r, S3Gateway(o.dfs, r.masters).up() as gateway:
        return gateway.client().get(bucket, 'k').body


def a_disk_loses_a_volume(c, option, collection):
    with cluster() as (s, m):
        import_disk(s)
        m.must(*option.split())
        lose_volumes(s, collection)
        later_runs_report(c, m, option, "disk 'vm'")
        with m.restored() as r, Gateway(o.dfs, r.masters).start() as gateway, gateway.attach('vm') as disk:
            c.ok('the backup still has the disk', disk.read(0, len(DATA)) == DATA)


def a_bucket_loses_a_volume(c, option):
    with cluster() as (s, m), S3Gateway(o.dfs, s.masters, ['-partitions=1']).up() as gateway:
        s3 = gateway.client()
        s3.put(s3.create_bucket('old'), 'k', DATA).must()
        m.must(*option.split())
        gateway.end()
        lost = lose_volumes(s, 's3')
        gateway.up()
        s3.put(s3.create_bucket('new'), 'k', DATA).must()
        later_runs_report(c, m, option, "partition 's3/0'")
        c.ok('the backup still has the object', restored_object(m, 'old') == DATA)
        c.ok('and the partition is up to date', restored_object(m, 'new') == DATA)
        s3.delete('old', 'k').must()
        purge_trash(o.dfs, gateway.masters, 's3://old')
        time.sleep(EXPIRY_S)
        m.must('-prune')
        if option == KEEP:
            time.sleep(EXPIRY_S)
            m.must()
        c.equal('with -prune, the volume goes when nothing needs it', [x for x in lost if (m.path / x).exists()], [])


def each_loss_keeps_the_point_before_it(c):
    """Single needles are lost, as after a stale replica was accepted.  The second bucket is newer than the first loss."""
    with cluster() as (s, m), S3Gateway(o.dfs, s.masters, ['-partitions=1']).up() as gateway:
        s3, points = gateway.client(), {}
        for bucket in ('first', 'second'):
            s3.put(s3.create_bucket(bucket), 'k', DATA).must()
            m.command(KEEP)
            points[bucket] = m.points()[-1]
            for fid in stored_needles(s.volume_nodes[0], 's3'):
                s.volume_nodes[0].delete(fid)
            later_runs_report(c, m, KEEP, "partition 's3/0'")
        c.equal('only those points have not expired', m.points()[:-1], list(points.values()))
        for bucket, at in points.items():
            options = ['-acceptLoss=s3/0'] if bucket == 'second' else []
            c.ok(f'{bucket} is restored', restored_object(m, bucket, at, options) == DATA)
            c.ok('the list says that its point is kept', f'{time_text(at)} is kept' in m.must('-list'))
        text = status_of(s)
        c.ok('the status warns, and names the point', 'AT RISK' in text and time_text(points['first']) in text, text)
        status, text = run([o.dfs, 'restore', '-inPlace', m.path])
        c.ok('a promotion does not remove them unasked', status == 1 and '-accept' in text, text)
        m.command(KEEP)
        for bucket in points:
            s3.delete(bucket, 'k').must()
            purge_trash(o.dfs, gateway.masters, f's3://{bucket}')
        m.must(KEEP)
        c.equal('what was removed can still be restored for the time of -keep', m.points()[:2], list(points.values()))
        time.sleep(EXPIRY_S)
        m.must(KEEP)
        c.equal('then the points expire', len(m.points()), 1)


def a_running_mirror_notices_the_loss(c):
    with cluster() as (s, m):
        import_disk(s)
        m.start(KEEP, '-every=5s').next_point()
        lose_volumes(s, 'dfs-data')
        s.wait('the finding', lambda: 'It keeps the recovery point' in status_of(s))
        for _ in range(4):
            m.next_point()
        c.equal('one complete point is left', m.must('-list').count(' complete'), 1)
        disks = Disks(o.dfs, s.masters)
        disks.must('restore', str(m.path), 'vm', 'again')
        disks.must('rm', '-damaged', '-permanently', 'vm')
        s.wait('the end of the finding', lambda: 'It keeps' not in status_of(s))
        with Gateway(o.dfs, s.masters).start() as gateway, gateway.attach('again') as disk:
            c.ok('the advice brings the disk back', disk.read(0, len(DATA)) == DATA)


checks = Checks()
run_cases(checks, [*((a_disk_loses_a_volume, option, name) for option in (PRUNE, KEEP) for name in ('dfs-data', 'dfs-log')),
                   (a_bucket_loses_a_volume, PRUNE), (a_bucket_loses_a_volume, KEEP),
                   each_loss_keeps_the_point_before_it, a_running_mirror_notices_the_loss])
checks.done()
