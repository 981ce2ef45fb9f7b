#!/usr/bin/env python3
"""The only server of a scratch collection is down.  A backup advances for all other tenants, also for those that share a
journal with it, and the scratch tenants stay restorable as they were when they were last whole.
sim: yes"""
import contextlib
import os
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.backup.parts import PartSource
from kit.checks import Checks, arguments, run_cases
from kit.fs.faults import DrivenMount
from kit.fs.placement import TwoTypes, marked
from kit.nbd import Gateway
from kit.s3.servers import S3Gateway

o = arguments(__doc__)
BYTES = 128 << 10
WAIT_S = 600
KINDS = 's3', 'fs', 'nbd'


class Tenants(TwoTypes):
    """Each interface has a tenant `good` on the HDDs, and tenants `one` and `two` with one replica on a server of their own.  All
    buckets share one partition, and all subvolumes one file system."""

    def __init__(self, hdds=2):
        super().__init__(o.dfs, ssds=0, hdds=hdds)
        self.owners, self.copies = {name: self.add_server() for name in ('one', 'two')}, 0
        for name, node in self.owners.items():
            node.use_disks({node.data: name})

    def begin(self):
        self.up()
        self.s3 = S3Gateway(o.dfs, self.masters, ['-partitions=1'])
        self.nbd, self.mount = Gateway(o.dfs, self.masters), DrivenMount(self, 'team', {})
        self.extras += [self.s3.up(), self.nbd.start(), self.mount]
        self.must('fs', 'create', 'team')
        for name in 'good', *self.owners:
            self.create(name)
        self.mount.up()
        self.calls = self.mount.connect()
        return self

    def create(self, name):
        def placed(base):
            if name not in self.owners:
                return []
            self.must('collection', 'set', f'{base}@{name}', f'-disk={name}', '-replication=000')
            return [f'-collection={base}@{name}']
        self.s3.client().create_bucket(name)
        if options := placed('s3'):
            self.must('s3', 'bucket', name, *options)
        self.must('fs', 'create', f'team/{name}', *placed('fs'))
        self.must('nbd', 'create', name, '-size=1m', *placed('dfs-data'))

    def write(self, name, tag):
        self.s3.client().put(name, 'data', marked(tag, BYTES)).must()
        self.calls.write_file(f'{name}/data', marked(tag, BYTES))
        self.write_disk(name, tag)

    def write_disk(self, name, tag):
        with self.nbd.attach(name) as disk:
            disk.write(0, marked(tag, 4 * BYTES))
            disk.disconnect()

    def stop(self, name):
        self.owners[name].kill()
        self.wait('the outage', lambda: self.replica_status()['Unavailable'] > 0)

    def resume(self):
        for node in self.owners.values():
            if not node.running:
                node.start()
        self.converge()

    def saved(self, backup, kind, name, *options):
        """The tag of what a restore of that tenant yields, or else the output of the restore."""
        self.copies += 1
        copy = f'copy{self.copies}'
        prefix = 'fs://team/' if kind == 'fs' else f'{kind}://'
        status, text = backup.restore(prefix + name, f'-to={prefix}{copy}', '-collection=none', *options)
        if status != 0:
            return text
        if kind == 's3':
            content = self.s3.client().get(copy, 'data').body
        elif kind == 'fs':
            content = self.calls.read_file(f'{copy}/data')
        else:
            with self.nbd.attach(copy) as disk:
                content = disk.read(0, BYTES)
                disk.disconnect()
        tag = content[1:content.index(b'>')].decode()
        return tag if content == marked(tag, BYTES) else 'mixed contents'

    def check(self, c, what, backup, name, tag, *options):
        c.equal(what, {kind: self.saved(backup, kind, name, *options) for kind in KINDS}, dict.fromkeys(KINDS, tag))

    def backup_pins(self):
        """How many pins of backups the partitions of the tenants have."""
        return self.must('journal', 'unpin').count('has pinned')


@contextlib.contextmanager
def saved_on_monday(mode):
    with Tenants() as s, PartSource(o.dfs, s.masters, mode) as backup:
        s.begin()
        for name in 'good', *s.owners:
            s.write(name, 'monday')
        yield s, backup.take()


def failing_run(c, backup, *names):
    status, text = backup.command(*['-keep=1d'] * (backup.mode == 'points'))
    c.ok(f'the run exits with 1, and names {names}', status == 1 and all(x in text for x in names), text)
    return text


def the_others_advance_at_once_if_the_offline_tenant_is_unchanged(c, mode):
    with saved_on_monday(mode) as (s, backup):
        s.stop('one')
        s.write('good', 'tuesday')
        failing_run(c, backup, "'s3@one'", "'fs@one'", "'dfs-data@one'")
        s.check(c, 'the others have their new data', backup, 'good', 'tuesday')
        s.check(c, 'the offline tenants are whole', backup, 'one', 'monday')


def a_disk_with_one_replica_stops_no_other_tenant(c):
    """It names no collection, so its volumes are in those that all journals share."""
    with Tenants(hdds=3) as s, PartSource(o.dfs, s.masters, 'plain') as backup:
        s.begin().write('good', 'monday')
        s.must('nbd', 'create', 'single', '-size=1m', '-replication=000')
        s.write_disk('single', 'monday')
        backup.take()
        s.write('good', 'tuesday')
        singles = {number for number, x in s.sets().items() if len(x['Full']) == 1}
        next(node for node in s.volume_nodes for number, path in node.dats().items()
             if number in singles and path.name.startswith('dfs-data_') and path.stat().st_size > BYTES).kill()
        s.wait('the outage', lambda: s.replica_status()['Unavailable'] > 0)
        failing_run(c, backup, "'dfs-data'")
        s.check(c, 'the others have their new data', backup, 'good', 'tuesday')
        c.equal('the disk is whole', s.saved(backup, 'nbd', 'single', '-replication=001'), 'monday')


def each_tenant_keeps_its_last_whole_state(c):
    with saved_on_monday('plain') as (s, backup):
        pins = s.backup_pins()
        for day, offline in ('tuesday', 'one'), ('wednesday', 'two'):
            for name in 'good', *(x for x, node in s.owners.items() if node.running):
                s.write(name, day)
            s.stop(offline)
            failing_run(c, backup, f's3://{offline} ', f'fs://team/{offline} ', f"disk '{offline}'")
        text = failing_run(c, backup, 's3://one ', 's3://two ')
        c.ok('it names no whole tenant', 'good' not in text, text)
        for name, day in ('good', 'wednesday'), ('one', 'monday'), ('two', 'tuesday'):
            s.check(c, f'{name} is restored as it was on {day}', backup, name, day)
        c.ok('-newest takes the damaged state', 'the backup does not have' in s.saved(backup, 's3', 'one', '-newest'))
        with backup.restored() as restored:
            named = [f'{prefix}{name},' in restored.said for name in s.owners for prefix in ('s3://', 'fs://team/', 'nbd://')]
            c.ok('the restore of the whole cluster names the offline tenants', all(named) and 'good' not in restored.said, restored.said)
        for name in s.must('nbd', 'ls').split():
            if name.startswith('copy'):
                s.must('nbd', 'rm', name)
        s.resume()
        backup.take()
        s.check(c, 'after the outage, the backup has the newest data', backup, 'one', 'tuesday')
        c.equal('and the cluster keeps no earlier state', s.backup_pins(), pins)


def a_tenant_with_a_permanent_loss_keeps_its_best_state(c):
    with Tenants() as s, PartSource(o.dfs, s.masters, 'plain') as backup:
        s3 = s.begin().s3.client()
        s.must('s3', 'bucket', 'one', '-collection=s3@two')
        time.sleep(2)
        s3.put('one', 'lost', marked('lost', BYTES)).must()
        s.must('s3', 'bucket', 'one', '-collection=s3@one')
        time.sleep(2)
        s3.put('one', 'data', marked('monday', BYTES)).must()
        s.stop('two')
        failing_run(c, backup, 's3://one ')
        s3.put('one', 'data', marked('tuesday', BYTES)).must()
        s.stop('one')
        s.wait('both outages', lambda: "'s3@one'" in backup.command()[1])
        status, text = backup.restore('s3://one', '-to=s3://copy', '-collection=none')
        c.ok('the restore names the lost object alone', status == 1 and 'copy/lost' in text and 'copy/data' not in text, text)
        c.ok('and has the other one', s3.get('copy', 'data').body == marked('monday', BYTES))


def a_mirror_waits_ten_minutes_for_new_data_that_is_offline(c):
    with saved_on_monday('points') as (s, backup):
        whole = backup.points()[-1]
        for name in 'good', 'one':
            s.write(name, 'tuesday')
        s.stop('one')
        time.sleep(2)
        backup.start('-keep=1d', f'-every={WAIT_S // 2}s').wait('a point', lambda: backup.points()[-1] > whole)
        s.check(c, 'during the wait, the newest point has the offline tenants whole', backup, 'one', 'monday')
        c.equal('a journal of its own does not wait', s.saved(backup, 'nbd', 'good'), 'tuesday')
        time.sleep(WAIT_S + WAIT_S // 2)
        s.check(c, 'then the others advance', backup, 'good', 'tuesday')
        at = time.strftime('-at=%Y-%m-%d %H:%M:%S UTC', time.gmtime(whole))
        s.check(c, 'and the last whole point stays', backup, 'one', 'monday', at)


checks = Checks()
run_cases(checks, [*((the_others_advance_at_once_if_the_offline_tenant_is_unchanged, mode) for mode in ('plain', 'points')),
                   a_disk_with_one_replica_stops_no_other_tenant,
                   each_tenant_keeps_its_last_whole_state, a_tenant_with_a_permanent_loss_keeps_its_best_state,
                   a_mirror_waits_ten_minutes_for_new_data_that_is_offline])
checks.done()
