"""The nemesis for erasure coding.  The clients and the faults are those of replica_faults.py.  Meanwhile an operator encodes, re-encodes
and decodes the volumes, shards and stubs are damaged, and nodes crash in the middle of a step."""
import collections
import contextlib
import itertools
import os
import random
import time

from kit import checker, dat
from kit.erasure import formats
from kit.erasure.audit import CodedCaller, coded_audit, coded_judge, coding_unfinished, collection_of, read_shard_sets, stored_sets, uses_on
from kit.erasure.checker import misplaced_shards
from kit.erasure.cluster import CodedCluster
from kit.erasure.files import BLOCK_BYTES, flip_bit, shard_files
from kit.erasure.steps import Steps
from kit.machines import make_machines
from kit.nemesis import fault, say
from kit.operator_faults import Commands
from kit.pace import paced
from kit.pauses import BlobClient, check_pauses
from kit.replica_faults import DEFAULT_RESERVE, MASTER_OPTIONS, SERVER_OPTIONS, STATUS_PAUSE_S, TIMEOUT_S, ReplicaNemesis, keep_evidence
from kit.wait import eventually
from kit.workload import Mix, StatusCheck, Workers, watch_machine

# Each of a layout's codes survives the loss of `survive` domains.  3+2 leaves a host to which shards can move.
Layout = collections.namedtuple('Layout', 'racks survive codes placements domain', defaults=('host',))
LAYOUTS = {'2+1': Layout(['r1'] * 3, 1, ['2+1'], ('001',)), '4+2': Layout(['r1'] * 6, 2, ['4+2', '4+2', '3+2'], ('001', '002')),
           'racks': Layout(['r1', 'r1', 'r2', 'r3'], 1, ['2+1'], ('010',), 'rack')}
CLIENTS, PAUSE_S, OPERATOR_PAUSE_S, POLL_S = paced(12, 8), paced(0.3, 4), paced(0.5, 1.5), paced(0.5, 1)
FILES_MIN = paced(20, 5)  # a volume with fewer is not encoded, because its successor would be another small one
STEPS = ('*; send P* /shards/*', '*/dfs.shards/*', '*; send GET /shards/*/*', '*.cp[dxc]*', '*rename */dfs.shards/* */dfs.attic/*')
COMMIT_STEP = '*; rename */dfs.shards/*.tmp */dfs.shards/*'
NTH_STEP_MAX = 20


class Operator(Commands):
    """administer() is a step for Workers."""

    def __init__(self, caller, layout):
        super().__init__(caller.s)
        self.caller, self.layout = caller, layout
        self.forms = {}  # {volume id: the shard set that all its replicas were last seen to use, or None}

    def set_code(self, placement, code):
        more = ['-quiet=1s', f'-domain={self.layout.domain}'] * (code != 'none')
        return self.command('ec policy', f'-collection={collection_of(placement)}', f'-code={code}', *more, '-apply')

    def volumes(self):
        """The volumes that have had enough files."""
        fids = {r.fid for r in self.caller.history.requests[:] if r.kind == 'write' and r.fid and r.outcome == checker.DONE}
        return sorted(volume_id for volume_id, count in collections.Counter(map(dat.volume_of, fids)).items() if count >= FILES_MIN)

    def encode_one(self, rng):
        """The newest volumes get most of the requests."""
        if volumes := self.volumes():
            self.command('ec encode', rng.choice(volumes[-rng.choice([3, len(volumes)]):]))

    def administer(self, rng):
        self.count_conversions()
        dice, placement = rng.random(), rng.choice(self.layout.placements)
        if dice < 0.05:
            self.set_code(placement, 'none')
        elif dice < 0.25:
            self.set_code(placement, rng.choice(self.layout.codes))
        elif dice < 0.8:
            self.encode_one(rng)
        elif volumes := self.volumes():
            self.command('vacuum' if dice < 0.95 else 'scrub', '-wait=false', rng.choice(volumes))

    def count_conversions(self):
        with self.caller.disks.lock, contextlib.suppress(OSError):  # a file has gone, or a disk is dead
            servers = self.s.volume_nodes
            used = {(use.volume, use.server): use.shard_set for use in uses_on(servers)}
            forms = collections.defaultdict(set)
            for v in servers:
                for volume_id in v.dats():
                    forms[volume_id].add(used.get((volume_id, v.name)))
            for volume_id, form in ((volume_id, found.pop()) for volume_id, found in forms.items() if len(found) == 1):
                if (before := self.forms.get(volume_id)) != form:
                    self.counts['(volumes decoded)' if not form else '(volumes re-encoded)' if before else '(volumes encoded)'] += 1
                self.forms[volume_id] = form

    def catch_up(self, rng):
        """Orders a kind of conversion that chance has left out so far.  Returns whether there is none."""
        self.count_conversions()
        if not self.counts['(volumes re-encoded)']:
            for placement in self.layout.placements:
                self.set_code(placement, self.layout.codes[0])
            self.encode_one(rng)
        elif not self.counts['(volumes decoded)']:
            for placement in self.layout.placements:
                self.set_code(placement, 'none')
        return self.counts['(volumes re-encoded)'] and self.counts['(volumes decoded)']


# ---- damage to shards; each function spoils the file of `shard`, and `other` is the content of another shard's ----

def corrupt(rng, shard, _other):
    """Half of the time the bit is in the manifest."""
    size = shard.path.stat().st_size
    manifest_bytes = size % BLOCK_BYTES
    shard.flip_bit(rng.choice([rng.randrange(size - manifest_bytes), size - 1 - rng.randrange(manifest_bytes)]))


def truncate(rng, shard, _other):
    os.truncate(shard.path, rng.randrange(shard.path.stat().st_size))


def swap(_rng, shard, other):
    with open(shard.path, 'r+b') as f:
        f.write(other)
        f.truncate()


def remove(_rng, shard, _other):
    shard.path.unlink()


class ErasureNemesis(ReplicaNemesis):
    """A fault that destroys something begins when all replicas and shards are intact, so no run exceeds what its policies survive."""

    def __init__(self, machines, operator, steps, workers, monitor, seed):
        super().__init__(machines, operator.caller, workers, monitor, seed)
        self.operator, self.steps = operator, steps
        self.administration = Workers(operator.administer, 1, OPERATOR_PAUSE_S, f'operator {seed}')
        self.restored = set()  # the servers that have been restored from a backup

    @classmethod
    def faults_for(cls, layout):
        """A server of a layout has no other to be drained to."""
        own = cls.faults()
        left_out = ['drain', *['lose_second_server'] * ('002' not in layout.placements), *(f.__name__ for f in own)]
        return [f for f in ReplicaNemesis.faults() if f.__name__ not in left_out] + own

    # ---- shards and stubs ----

    @contextlib.contextmanager
    def servers_frozen(self):
        """So that no file is replaced between looking at it and damaging it.  Requests may time out if that takes long."""
        began, servers = time.monotonic(), [v.freeze() for v in self.s.servers()]
        try:
            yield servers
        finally:
            for v in servers:
                v.thaw()
            if time.monotonic() - began > POLL_S:
                self.caller.history.faults.append((began, self.caller.onset()))

    def damage(self, what, spoil):
        """spoil(servers) returns how many files it has damaged.  If it finds none, volumes are encoded for it."""
        def attempt():
            with self.servers_frozen() as servers:
                count = spoil(servers)
            if not count:
                self.ensure_coded()
                self.await_intact()
            return count
        with self.administration.suspended():
            self.counts[f'({what})'] += self.s.wait(what, attempt)

    def damage_shards(self, how):
        """Spoils up to m shards of every complete shard set, including those that are being verified or retired."""
        def spoil(servers):
            complete = [x for x in read_shard_sets(self.s, servers).values() if not x.faults]
            images = {shard: shard.path.read_bytes() for x in complete for shard in x.shards}
            chosen = [(x, shard) for x in complete for shard in self.rng.sample(x.shards, self.rng.randint(1, x.footer.m))]
            for x, shard in chosen:
                how(self.rng, shard, images[self.rng.choice([y for y in self.rng.choice([x.shards, list(images)]) if y != shard])])
            return len(chosen)
        self.damage(f'shards to {how.__name__}', spoil)

    @fault('replicas', harms=False)
    def corrupt_shards(self):
        self.damage_shards(corrupt)

    @fault('replicas', harms=False)
    def truncate_shards(self):
        self.damage_shards(truncate)

    @fault('replicas', harms=False)
    def swap_shards(self):
        self.damage_shards(swap)

    @fault('replicas', harms=False)
    def remove_shards(self):
        self.damage_shards(remove)

    @fault('replicas')
    def corrupt_stubs(self):
        """Flips a bit in one live stub of each coded replica of a server."""
        def spoil(servers):
            count = 0
            for path in self.rng.choice(servers).made_dats().values():
                replaced = dat.last_records(path)
                if live := [at for at, raw in formats.stubs_in(path.read_bytes()).items() if formats.parse_stub(raw).key not in replaced]:
                    flip_bit(path, self.rng.choice(live) + self.rng.randrange(formats.STUB.size))
                    count += 1
            return count
        self.damage('stubs to corrupt', spoil)

    @fault('replicas', 'all')
    def corrupt_new_shards(self):
        """Every shard of a set gets a flipped bit while the last of them are being committed.  No replica may come to rely on that set."""
        with self.administration.suspended():
            trap = self.stop_in_a_step(COMMIT_STEP, self.rng.randint(1, len(self.s.volume_nodes)))
            set_id = os.path.basename(trap.call).partition('.')[0]
            with self.servers_frozen() as servers:
                is_used = any(use.shard_set == set_id for use in uses_on(self.s.volume_nodes))  # then a shard is being moved
                for path in (p for v in [*servers, trap.node] for p in shard_files(v) if p.name.startswith(set_id) and not is_used):
                    if path.stat().st_size:  # a holder may have just created it
                        flip_bit(path, 0)
                        self.counts['(new shards corrupted)'] += 1
            trap.node.thaw()

    # ---- crashes ----

    def stop_in_a_step(self, pattern, nth):
        """Has volumes encoded until a node has stopped.  Returns the Trap."""
        self.ensure_coded()
        with self.steps.trap(pattern, nth) as trap:
            self.s.wait('the step', lambda: self.operator.encode_one(self.rng) or eventually(trap.has_sprung, POLL_S))
        say(f'{trap.node} has stopped before {trap.call}')
        self.caller.onset()
        self.struck.append(trap.node)
        return trap

    @fault('all')
    def crash_in_a_step(self):
        """A server loses its power just before one of the steps of the next few encodes."""
        with self.administration.suspended():
            trap = self.stop_in_a_step(self.rng.choice(STEPS), self.rng.randint(1, NTH_STEP_MAX))
        yield from self.without_power([trap.node])

    @fault('replicas', 'all')
    def stop_all_and_one_stays_away(self):
        with self.administration.suspended():
            self.await_intact()
            yield from super().stop_all_and_one_stays_away()

    @fault('replicas', 'all')
    def restore_backup(self):
        """The backup has shards of sets that the log has forgotten since, and only an operator may remove those."""
        yield from super().restore_backup()
        self.restored.update(self.struck)
        self.afterwards[:] = [self.back_up]  # the cluster cannot converge while the operator works

    def back_up(self):
        with self.administration.suspended():
            self.await_intact()
            super().back_up()

    # ---- rounds ----

    def why_not_intact(self):
        if why := self.s.not_converged() or coding_unfinished(self.s):
            return why
        with contextlib.suppress(FileNotFoundError):
            used = {use.shard_set for use in uses_on(self.s.servers())}
            for v in self.restored:  # the leader rejects a discard while the volume changes
                if unused := set(self.s.shard_sets([v])) - used:
                    return f"{v} has shards of {unused}: {self.s.tool('ec', 'discard', v.volume, '-apply')}"
            shard_sets = read_shard_sets(self.s)
            self.caller.history.shard_sets = stored_sets(self.caller, shard_sets)
            if misplaced := [x.text for x in misplaced_shards(self.caller.history)]:
                return f'too many shards share a domain: {misplaced}'
            lost = [f'{v}: {path.name}' for v in self.s.servers() for path in v.made_dats().values()
                    if not all(r.body for r in formats.content(path, shard_sets).values())]
            return lost or {use: shard_sets[use.shard_set].faults for use in uses_on(self.s.servers())
                            if use.shard_set in shard_sets and shard_sets[use.shard_set].faults}
        return 'a file has just been replaced'

    def await_intact(self):
        """The clients pause, because full volumes and garbage would keep the leader busy on a slow machine."""
        with self.workers.suspended(), self.monitor.suspended():
            self.s.wait('intact replicas and shards', lambda: time.sleep(POLL_S) or not self.why_not_intact(), explain=self.why_not_intact)

    def prepare(self, faults):
        """The operator pauses until a volume is coded and everything is intact, and then begins new work for the fault to meet."""
        if any('replicas' in f.claims for f in faults):
            with self.administration.suspended():
                self.ensure_coded()
                self.await_intact()
                self.operator.encode_one(random.Random(self.plan.random()))

    def steady_clients(self):
        """One reads files from shards, and turns to the next replica with each attempt."""
        coded, attempts = {use.volume: self.s.full(use.volume) for use in uses_on(self.s.servers())}, itertools.count()
        last_reads = {r.fid: r for r in self.caller.history.requests if r.kind == 'read' and r.outcome == checker.DONE}
        fids = [fid for fid, r in last_reads.items() if r.version != checker.GONE and dat.volume_of(fid) in coded]

        def read(number):
            fid = fids[number % len(fids)]
            servers = coded[dat.volume_of(fid)]
            return self.caller.peek(servers[next(attempts) % len(servers)], fid).outcome == checker.DONE
        writers = {f'blobs with {x}': BlobClient(self.s, f'replication={x}&collection=steady') for x in self.operator.layout.placements}
        return writers | ({'coded reads': read} if fids else {})

    def ensure_coded(self):
        """Gives every collection a code, whatever the operator has last chosen, and waits for a coded volume."""
        rng = random.Random(self.plan.random())
        for placement in self.operator.layout.placements:
            self.s.wait('the policy', lambda placement=placement: self.operator.set_code(placement, self.operator.layout.codes[0]))
        self.s.wait('a coded volume', self.driven(lambda: time.sleep(POLL_S) or uses_on(self.s.servers()) or self.operator.encode_one(rng)))


def run_erasure_nemesis(c, dfs, network, seed, seconds, faults, layout, stretches=True, evidence=None):
    """Returns the counts of events."""
    options = [*SERVER_OPTIONS, DEFAULT_RESERVE]
    with make_machines(network) as machines, CodedCluster(dfs, 0, 0, MASTER_OPTIONS, options) as s, contextlib.ExitStack() as at_the_end:
        machines.populate(s, 3, layout.racks)
        say(', '.join(f'{n} is {n.host}' for n in s.everybody()) + f'; {len(machines.images)} disks can lose their power')
        caller = CodedCaller(s, TIMEOUT_S, layout.survive, layout.domain)
        operator, h = Operator(caller, layout), caller.history
        workers = Workers(mix := Mix(caller, layout.placements), CLIENTS, PAUSE_S, seed)
        monitor = Workers(StatusCheck(caller, layout.placements), 1, STATUS_PAUSE_S, f'status {seed}')
        nemesis = ErasureNemesis(machines, operator, Steps(s), workers, monitor, seed)
        if evidence:
            at_the_end.callback(keep_evidence, s, h, evidence)
        with caller.fault():  # a start is the end of one
            s.up().requires('majority')
        with watch_machine(h, stretches):
            try:
                with workers, monitor:
                    nemesis.await_first_files(mix)
                    nemesis.ensure_coded()
                    nemesis.back_up()
                    with nemesis.administration:
                        nemesis.run(faults, seconds)
                    s.wait('a re-encode and a decode', lambda: time.sleep(POLL_S) or operator.catch_up(nemesis.rng))
                    nemesis.ensure_coded()
                nemesis.await_intact()
            except RuntimeError as e:  # what the checker says may tell why
                c.ok('the store comes through every fault, and all work ends', False, e)
            coded_judge(c, caller, coded_audit(caller, 0 if c.failed else checker.SETTLE_S))
        check_pauses(c, nemesis)
        c.equal('all end well', s.end(), {})
        outcomes = collections.Counter(f'({r.kind}s {r.outcome})' for r in h.requests if r.kind in ('read', 'write'))
        counts = dict(sorted({**nemesis.counts, **operator.counts, **outcomes, '(volumes)': len(h.volumes), '(standstills)': h.standstills,
                              '(shard sets at the end)': len(h.shard_sets), '(green statuses)': len(h.greens)}.items()))
        say(f'seed {seed}, time limits times {h.stretch:.1f}: {counts}')
        return counts
