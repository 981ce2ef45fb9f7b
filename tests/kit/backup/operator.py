"""A simulated operator that makes backups, loses clusters, restores, promotes and fails back in a random order.  It makes mistakes, starts the
service even if a command has failed, and follows the advice that dfs prints.

The rule: whenever the status is healthy, every name reads back, unless the operator has accepted a loss that covers it.  The cluster then also
accepts writes.  No blob that was deleted before the backup is back, although the servers have run out of slots.  New data must lie in the
collections that were drawn for it (placed_cluster.py)."""
import collections
import itertools
import pathlib
import random
import shutil
import time

from kit import dat
from kit.advice import AdvisedOperator
from kit.backup.placed_cluster import PlacedCluster
from kit.backup.site import KINDS, loss_option, new_backup_path, remove_volumes
from kit.client import ask
from kit.node import empty_directory
from kit.placement import CollectionDraws
from kit.system import temp_dir

JOURNAL_KINDS = ('object', 'disk', 'file system')
SLOTS = 24

State = collections.namedtuple('State', 'path names deleted')


def depends_on(name, volume_id, collection):
    if name.kind == 'blob':
        return dat.volume_of(name.text) == volume_id
    base = collection.partition('@')[0]
    return base in ('dfs-log', 'dfs-data') or (base, name.kind) in (('s3', 'object'), ('fs', 'file system'))


class Operator(AdvisedOperator):
    """`names` must be readable in `site`, and the blobs in `deleted` must not.  `states` are copies of the backup after each complete run."""

    def __init__(self, dfs, seed):
        self.dfs, self.rng, self.numbers = dfs, random.Random(seed), itertools.count()
        self.draws = CollectionDraws(dfs, seed)
        self.site, self.names, self.deleted = None, [], []
        self.collections, self.sites = {}, []
        self.backup, self.backup_options, self.states = None, [], []

    def new_site(self, count=None):
        count = count or self.rng.choice([1, 1, 3])
        self.sites.append(PlacedCluster(self.dfs, count, self.draws))
        for node in self.sites[-1].nodes:
            node.options.append(f'-volume.max={SLOTS}')
        return self.sites[-1]

    # ---- everyday work ----

    def write(self, kinds):
        for kind in kinds:
            try:
                self.names.append(self.site.create(kind, next(self.numbers)))
            except (RuntimeError, OSError) as e:
                self.fail(f'no {kind} can be created: {str(e)[:2000]}')

    def back_up(self):
        def run():
            return self.site.run('backup', self.backup, *self.backup_options)
        time.sleep(1)
        self.site.wait('a complete backup', lambda: run()[0] == 0, explain=run)
        self.states.append(State(shutil.copytree(self.backup, new_backup_path()), list(self.names), list(self.deleted)))

    def delete_and_reuse_slot(self, fid):
        """The blob is alone in its volume.  Another collection takes all free slots for a while."""
        site = self.site
        site.must('rm', fid)
        self.deleted.append(fid)
        if len(self.deleted) > 1:  # later volumes keep their tombstones
            return
        while 'count' in site.leader().get('/vol/grow?count=1&collection=filler'):
            pass
        site.wait('the removal of the empty volume',
                  lambda: site[0].assign('collection=filler&ttl=1d') and dat.volume_of(fid) not in site[0].dats())
        site.wait('free slots', lambda: ask(site.leader().master, '/col/delete?collection=filler')[0] < 300)

    def work(self):
        self.backup, self.backup_options, self.states = new_backup_path(), self.rng.choice([['-keep=0'], ['-keep=1d']]), []
        self.write(KINDS)
        if len(self.site.nodes) == 3 and self.rng.random() < 0.7:
            for collection in 's3', 'dfs-log', 'dfs-data':
                self.site.must('collection', 'set', collection, '-replication=002')
        time.sleep(1)  # a leader does not count the ids of the volumes from its first moment
        doomed = self.site.put(b'deleted', '', f'collection=former{next(self.numbers)}')
        self.back_up()
        self.delete_and_reuse_slot(doomed)
        self.write(self.rng.sample(KINDS, 2))
        self.back_up()
        self.note_collections(self.backup)

    # ---- losses and advice ----

    def note_collections(self, directory):
        for path in pathlib.Path(directory).glob('*.dat'):
            collection, _, number = path.stem.rpartition('_')
            self.collections[int(number)] = collection

    def accept(self, loss):
        if loss.isdigit():
            self.names = [x for x in self.names if not depends_on(x, int(loss), self.collections[int(loss)])]
        elif loss in ('volumes', 'incomplete'):
            self.names = []
        elif loss == 'journals':
            self.names = [x for x in self.names if x.kind not in JOURNAL_KINDS]
        else:
            self.names = [x for x in self.names if x.text != loss]

    def note_losses(self, words, _status, _output):
        if words[:2] == ['volume', 'accept']:
            self.accept(words[2])
        if '-force' in words:
            self.accept('journals')

    def verify(self):
        lost = self.site.unreadable(self.names)
        if lost:
            self.fail(f'the status is healthy, but {lost} cannot be read')
        back = [fid for fid in self.deleted if self.site[0].read(fid) == b'deleted']
        if back:
            self.fail(f'the deleted blobs {back} are back')

    def start(self, correct):
        """If the server refuses to start, correct() must put that right."""
        if self.site.try_start() is not None:
            status, output = correct()
            if status != 0:
                self.fail(f'the corrected command fails: {output}')
            reason = self.site.try_start()
            if reason is not None:
                self.fail(f'no server starts after the corrected command: {reason}')
        self.make_healthy()

    def lose_site(self, count=None):
        self.site.stop()
        self.site = self.new_site(count)

    # ---- disasters; each returns whether the cluster is whole again ----

    def restore_with_a_typo(self):
        self.note('a restore with a wrong time or directory')
        self.lose_site()
        self.site.restore(*self.rng.choice([[self.backup, '-at=3d'], [self.backup, '-at=soon'], [temp_dir()]]))
        self.start(lambda: self.site.restore(self.backup))
        return True

    def restore_a_damaged_copy(self):
        self.lose_site()
        command = self.rng.choice([self.site.restore, self.site.promote])
        victim = self.rng.choice([x for x in sorted(self.backup.glob('[cs]*.dat')) if list(dat.records(x))])
        if command == self.site.restore and self.rng.random() < 0.4:
            self.note('a restore of a corrupt backup')
            dat.flip_bit(victim, next(dat.records(victim)))
        else:
            self.note('a backup that lacks a volume')
            remove_volumes(self.backup, victim.stem + self.rng.choice(['.*', '.*', '.dat', '.idx']))
        option = loss_option(command(self.backup)[1])
        accepts = option is not None and self.rng.random() < 0.4 and 'corrupt' not in self.situation

        def correct():
            if accepts:
                for loss in option.partition('=')[2].split(','):
                    self.accept(loss)
                return command(self.backup, option)
            state = self.rng.choice(self.states)
            self.names, self.deleted = list(state.names), list(state.deleted)
            return command(state.path)
        self.start(correct)
        return not accepts

    def restore_beside_an_old_state(self):
        self.note("a restore beside the master's state of an earlier one")
        self.lose_site(1)
        self.site.restore(self.states[0].path)
        empty_directory(self.site[0].data)
        self.site.must('restore', self.backup, f'-dir={self.site[0].data}')
        self.start(lambda: self.site.restore(self.backup))
        return True

    def promote(self):
        self.note('a promotion')
        self.lose_site(1)
        result = self.site.promote(self.backup)
        self.start(lambda: result)
        return True

    def fail_back(self):
        seed = self.site[0].data
        self.promote()
        second, backup = self.site, new_backup_path()
        fetch = ['backup', backup, '-keep=1d', f'-seed={seed}']
        if self.rng.random() < 0.5:
            second.must(*fetch)
        self.write(KINDS)
        self.note('a failback after an incomplete run')
        with second.failing_backup(backup):
            second.run(*fetch)
        self.site = self.new_site()
        self.site.promote(backup)

        def correct():
            second.must(*fetch)
            return self.site.promote(backup)
        self.start(correct)
        second.stop()
        return True

    def lose_the_roots(self):
        if len(self.site.nodes) > 1:
            self.promote()
        self.note('the loss of the disk with the roots')
        self.site.move_roots_to_ssd()
        self.note_collections(self.site.ssd)
        self.site.lose_ssd(self.rng.random() < 0.5)
        self.site.start()
        self.make_healthy()
        return False

    def run(self, disasters):
        """Raises Violation.  It ends early after an accepted loss."""
        choices = [self.restore_with_a_typo, self.restore_a_damaged_copy, self.restore_a_damaged_copy, self.restore_beside_an_old_state,
                   self.promote, self.fail_back, self.lose_the_roots]
        try:
            self.site = self.new_site().begin()
            for _ in range(disasters):
                self.work()
                if not self.rng.choice(choices)():
                    return
            self.write(KINDS)
        finally:
            for site in self.sites:
                site.stop()
