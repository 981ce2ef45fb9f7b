"""Makes changes late: a mount with `-o writeback` is cut off with a backlog, while another one works in the same trees.  It needs the
simulation."""
import collections
import concurrent.futures
import contextlib
import itertools
import os
import random
import re
import threading
import time

from kit.cluster import ReplicaCluster
from kit.fs.builders import SILENCE_S, TERM_S
from kit.fs.faults import DrivenMount, test_program
from kit.fs.late_pairs import (ADMITTED, IN_ORDER, LATE, LATE_CHANGES, OTHER_CHANGES, PATIENT, PURGE, RULES, MountedHost, Outcome, Pair,
                               holders, prepare)
from kit.fs.mounts import error_of
from kit.fs.servers import FsGateway
from kit.fs.users import frozen
from kit.network import Simulated
from kit.security.deployment import secured
from kit.system import run, temp_dir

ROUND_PAIRS = 35  # whose changes a mount buffers well within its term
RECALL_S = 30  # after which the period of a mount that is heard lapses
LOW_QUOTAS = '-quota=4k', '-files=3'
FILES_MAX = 5000  # of a writer that a quota should stop
SHOWN = 3  # violations of each rule


def all_pairs(rng):
    """In a drawn order."""
    pairs = [Pair(late, other, rng) for late in LATE_CHANGES for other in OTHER_CHANGES]
    rng.shuffle(pairs)
    return pairs


class LateRig(contextlib.ExitStack):
    """A master, a volume server and a gateway, with keys and TLS.  `holder` is the program of the gateway, and the build of `late`
    has the driver of the mount that is cut off."""

    def __init__(self, dfs, seed, holder=None, late=None):
        super().__init__()
        self.dfs, self.late, self.rng, self.numbers = dfs, late, random.Random(seed), itertools.count()
        self.limited = None
        self.violations, self.judged = collections.defaultdict(list), collections.Counter()
        with contextlib.ExitStack() as on_error:
            on_error.push(self)
            self.network = self.enter_context(Simulated())
            self.enter_context(secured(dfs, self.network))
            self.s = self.enter_context(ReplicaCluster(dfs, 0, 0))
            self.network.connect(self.s.add(self.network.new_host()))
            self.server = self.s.add_server(host=self.network.new_host())
            self.network.connect(self.server)
            self.s.up()
            self.gateway = self.enter_context(FsGateway(holder or dfs, self.s.masters, ['-lease=2s'], host=self.network.new_host()))
            self.network.connect(self.gateway)
            self.gateway.up()
            self.hosts = self.network.new_host(), self.network.new_host()
            on_error.pop_all()

    def command(self, *words):
        return run([self.dfs, *words, '-master=' + self.s.masters])

    def new_source(self):
        """A file system, or a subvolume of one."""
        source = self.gateway.create(f'fs{next(self.numbers)}')
        if self.rng.random() < 0.5:
            source = self.gateway.create(source + '/tenant')
        self.key_file = os.path.join(temp_dir(), 'key')
        self.gateway.must('key', 'new', source, '-keyFile=' + self.key_file)
        return source

    @contextlib.contextmanager
    def mounted(self, source, is_late, buffers):
        """The calls of one thread.  Their `mount` is the process."""
        mount = DrivenMount(self.s, source, {'MOUNT_KEY_FILE': self.key_file, **({'MOUNT_WRITEBACK': '1'} if buffers else {})})
        mount.host = self.hosts[is_late]
        if is_late and self.late:
            mount.program = test_program(self.late, 'mount_driver')
        self.network.connect(mount)
        mount.up()
        try:
            with contextlib.closing(mount.connect()) as calls:
                calls.mount = mount
                yield calls
        finally:
            mount.abort()

    def cut_off(self, mount):
        self.network.cut(mount, self.gateway)
        self.network.cut(self.gateway, mount)

    def violate(self, rule, text):
        self.violations[rule].append(text)

    def report(self, c, rules):
        for rule in rules:
            c.ok(rule, not self.violations[rule], f'{len(self.violations[rule])} times, such as {self.violations[rule][:SHOWN]}')

    # ---- what may happen while a mount is cut off ----

    def stall_server(self, _source):
        with frozen(self.server):
            time.sleep(self.rng.uniform(1, 15))

    def lower_quota(self, source):
        """That of the subvolume or of its file system, until lift_quota()."""
        self.limited, began = self.rng.choice([source, source.split('/')[0]]), time.monotonic()
        self.gateway.must('set', self.limited, self.rng.choice(LOW_QUOTAS))
        if (waited := time.monotonic() - began) > SILENCE_S + 2 * TERM_S:
            self.violate(ADMITTED, f'the command has waited for {waited:.1f} s')

    def lift_quota(self):
        if self.limited:
            self.gateway.must('set', self.limited, '-quota=0', '-files=0')
        self.limited = None

    def replace_holder(self, _source):
        self.gateway.kill().up()

    def upgrade_holder(self, _source):
        self.gateway.end()
        self.gateway.dfs = self.dfs
        self.gateway.up()

    # ---- rounds ----

    def run_pairs(self, pairs, events):
        """Each round has the next of these events, which may be None."""
        for first, event in zip(range(0, len(pairs), ROUND_PAIRS), itertools.cycle(events)):
            Round(self, pairs[first:first + ROUND_PAIRS]).run_late(event)

    def lower_quota_under_writer(self):
        """The mount stays connected."""
        def write():
            while len(closed) < FILES_MAX and not error_of(a.write_file, f'unrelated/{len(closed)}', content):
                closed.append(str(len(closed)))

        source, closed, content = self.new_source(), [], self.rng.randbytes(self.rng.randint(1000, 4000))
        with self.mounted(source, True, True) as a, self.mounted(source, False, False) as b:
            begin_buffering(a)
            writer = threading.Thread(target=write)
            writer.start()
            time.sleep(self.rng.uniform(0.01, 0.05))
            self.lower_quota(source)
            writer.join()
            assert 0 < len(closed) < FILES_MAX, 'the quota has not met the writer'
            names = set(b.list('unrelated'))
            if lost := [name for name in closed if name not in names or b.read_file(f'unrelated/{name}') != content]:
                self.violate(ADMITTED, f'{len(lost)} of {len(closed)} closed files are lost')
        self.lift_quota()

    def check_rows(self, c):
        status, output = self.gateway.fs('check')
        c.ok('dfs fs check', status == 0, output)


def sync(calls, path):
    """The errno of an fsync(), or 0 if there is no such file."""
    with contextlib.suppress(FileNotFoundError), calls.opened(path, os.O_RDONLY):
        return error_of(calls.fsync)
    return 0


def buffer_changes(work):
    """Runs it on a mount that has just lost its holder.  Raises TimeoutError if the mount does not buffer all of it."""
    threads = concurrent.futures.ThreadPoolExecutor(1)
    threads.submit(work).result(TERM_S)
    threads.shutdown()


def begin_buffering(calls):
    calls.mkdir('unrelated')
    error_of(calls.read_file, 'absent')
    time.sleep(0.6)  # a poll renews the lease


class Round:
    """Each pair has a tree of its own, and all share one backlog."""

    def __init__(self, rig, pairs):
        self.rig, self.rng, self.pairs, self.source = rig, rig.rng, pairs, rig.new_source()
        self.tops = [f'{"purged" if pair.other is PURGE else "kept"}/{i}' for i, pair in enumerate(pairs)]

    @contextlib.contextmanager
    def with_backlog(self, interrupt=None):
        """Inside, the mount is cut off, unless `interrupt` keeps it from committing in another way."""
        rig = self.rig
        with rig.mounted(self.source, True, True) as self.a, rig.mounted(self.source, False, self.rng.random() < 0.5) as self.b:
            self.late_hosts = [MountedHost(self.a, top, i) for i, top in enumerate(self.tops)]
            self.other_hosts = [MountedHost(self.b, top, i) for i, top in enumerate(self.tops)]
            begin_buffering(self.a)
            for path in 'unrelated/aside', 'purged', 'kept', *self.tops:
                self.a.mkdir(path)
            for pair, host in zip(self.pairs, self.late_hosts):
                prepare(host, pair.modes)
                host.keeps_writers = True
            assert sync(self.a, 'unrelated') == 0
            if interrupt:
                interrupt()
            else:
                rig.cut_off(self.a.mount)
            buffer_changes(lambda: [pair.late(host) for pair, host in zip(self.pairs, self.late_hosts)])
            yield

    def outcomes(self):
        sync(self.a, 'unrelated')  # it takes the error that any fsync() would get
        self.rig.lift_quota()
        if 'dropping' in self.a.mount.log_text():
            self.rig.violate(ADMITTED, 'the late mount has dropped its backlog')
        write_errors = [host.finish() if host.writers else None for host in self.late_hosts]
        errors = [error for host in self.other_hosts for error in host.finish()] + [sync(self.b, 'unrelated')]
        assert not any(errors), f'the other host gets {errors}'
        time.sleep(TERM_S + 0.1)  # the names that the kernel has got expire
        log, outcomes = self.a.mount.log_text(), []
        for host, errors in zip(self.other_hosts, write_errors):
            state = host.read_state()
            is_reported = any([sync(self.a, host.at(path)) for path in state if not path.endswith(('/g', '/empty'))])
            outcomes.append(Outcome(state, errors, is_reported, log))
        return outcomes

    def restore_missing(self, outcomes):
        """What has lost its directory by a purge comes back at the top, under a name that the log has."""
        missing = [i for i, pair in enumerate(self.pairs) if pair.writes and not holders(outcomes[i].state, LATE)]
        if not missing:
            return
        self.rig.command('undo', 'fs://' + self.source, '-since=1h')
        self.b.mkdir('found')
        for name in sorted(set(re.findall(r"in the trash as '(.*)'", outcomes[0].log))):
            error_of(self.b.rename, name, 'found/' + name)
        for i in missing:
            outcomes[i].restored = {**self.other_hosts[i].read_state(), **self.other_hosts[i].read_state('found')}

    def judge(self, verdicts):
        for pair, outcome, verdict in verdicts:
            self.rig.judged['pairs'] += 1
            self.rig.judged['that commute'] += pair.must_commute()
            self.rig.judged['with a conflict'] += outcome.is_reported
            for rule, text in verdict:
                self.rig.violate(rule, f'{pair}: {text}; found {outcome.state}')

    def run_late(self, event):
        with self.with_backlog():
            for pair, host in zip(self.pairs, self.other_hosts):
                pair.other(host)
            assert sync(self.b, 'unrelated') == 0
            if any(pair.other is PURGE for pair in self.pairs):
                self.rig.command('purge', f'fs://{self.source}/purged')
            time.sleep(self.rng.uniform(0.5, 5))
            may_doubt = event is not None and event.__name__.endswith('_holder')
            if event:
                event(self.rig, self.source)
            has_low_quota = self.rig.limited is not None
            self.rig.network.heal()
            outcomes = self.outcomes()
            self.restore_missing(outcomes)
        self.judge((pair, outcome, pair.judge(outcome, may_doubt, has_low_quota)) for pair, outcome in zip(self.pairs, outcomes))

    def finish_in_order(self, rule, seconds, resume):
        """The other host begins at once, and the backlog can be committed after so many seconds."""
        for host in self.late_hosts:
            host.finish()
            host.writers.clear()
        timer = threading.Timer(seconds, resume)
        timer.start()
        errors = [error_of(pair.other, host) for pair, host in zip(self.pairs, self.other_hosts)]
        timer.join()
        results = zip(self.pairs, self.outcomes(), errors)
        self.judge((pair, outcome, pair.judge_in_order(outcome, error, rule)) for pair, outcome, error in results)

    def run_in_order(self, event=None):
        """The mount is back before its period lapses."""
        with self.with_backlog():
            if event:
                event(self.rig, self.source)
            self.finish_in_order(IN_ORDER, self.rng.uniform(0, SILENCE_S / 3), self.rig.network.heal)

    def run_with_stall(self):
        """The mount stays connected, but the holder cannot commit."""
        def stall():
            self.rig.server.freeze()
            self.a.mkdir('unrelated/aside/first')  # no call of the other host reads a row that this changes
            time.sleep(0.05)  # its batch is under way, so the holder does not get the next one

        with self.with_backlog(stall):
            self.finish_in_order(PATIENT, RECALL_S + self.rng.uniform(5, 20), self.rig.server.thaw)


def check_pairs(c, dfs, seed, count=None):
    """So many drawn pairs, or all."""
    with LateRig(dfs, seed) as rig:
        pairs = all_pairs(rig.rng)
        events = [None, LateRig.stall_server, LateRig.lower_quota]
        rig.rng.shuffle(events)
        rig.run_pairs(pairs[:count], events)
        rig.run_pairs(rig.rng.sample(pairs, ROUND_PAIRS * (1 if count else 3)), [LateRig.replace_holder])
        Round(rig, rig.rng.sample(pairs, ROUND_PAIRS)).run_in_order()
        Round(rig, rig.rng.sample(pairs, ROUND_PAIRS)).run_with_stall()
        rig.lower_quota_under_writer()
        print(f'# judged: {dict(rig.judged)}', flush=True)
        rig.report(c, [*RULES, ADMITTED, PATIENT, IN_ORDER])
        rig.check_rows(c)
