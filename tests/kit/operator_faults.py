"""The nemesis for administration.  Five volume servers with two or three disks each meet the faults of replica_faults.py that destroy no
data.  Meanwhile an operator converts collections, moves replicas, and drains, removes, adds and replaces disks."""
import collections
import contextlib
import functools
import itertools
import math
import os
import pathlib
import re
import signal
import time

from kit import checker, dat
from kit.audit import audit, judge
from kit.client import ask, json_of
from kit.cluster import ReplicaCluster
from kit.machines import make_machines
from kit.nemesis import fault, say
from kit.pace import paced
from kit.pauses import check_pauses
from kit.replica_faults import (CLIENTS, DEFAULT_RESERVE, MASTER_OPTIONS, PAUSE_S, PLACEMENTS, REST_S, SERVER_OPTIONS, STATUS_PAUSE_S,
                                TIMEOUT_S, ReplicaNemesis, keep_evidence)
from kit.system import run
from kit.wait import eventually
from kit.workload import Caller, Mix, StatusCheck, Workers, watch_machine

# Every placement has room on each disk type while any one disk of the first rack is out of service.
SERVERS = (('r1', 'hdd hdd ssd'), ('r1', 'hdd ssd ssd'), ('r1', 'ssd hdd'), ('r1', 'hdd ssd'), ('r2', 'ssd hdd hdd'))
COLLECTIONS = [f'c{placement}' for placement in PLACEMENTS]  # each is named after the replication that its clients ask for
DESTRUCTIVE = ('lose_second_server', 'empty_disk', 'restore_backup', 'flip_bits')  # a conversion to 000 may keep the damaged replica
NEED_A_QUIET_CLUSTER = ('stop_all_and_one_stays_away', 'drain')
OPERATOR_PAUSE_S, MOVE_BEGINS_S, MOVE_TRIES = paced(0.5, 2), 3, 10
SLOW_MOVES, STEADY_WRITES_MAX, STEADY_READS, STEADY_PAUSE_S = 3, 100, 10, 0.2


def replica_count(replication):
    return 1 + sum(map(int, replication))


class PolicyCaller(Caller):
    """A caller whose volumes change their replication, and may be sealed."""

    def __init__(self, s):
        super().__init__(s, TIMEOUT_S, 'majority')
        self.collections = {}  # {volume id: its collection}
        # {collection: [replicas, until when a volume may have had so few]}
        self.eras = {name: [[replica_count(name[1:]), math.inf]] for name in COLLECTIONS}
        self.sealed = {}  # {volume id: until when a replica may have been sealed}

    def query(self, replication):
        return f'replication={replication}&collection=c{replication}'

    def note_id(self, r, fid, replication):
        self.collections[dat.volume_of(fid)] = f'c{replication}'
        return super().note_id(r, fid, replication)

    def expect(self, r):
        name = self.collections[volume_id := dat.volume_of(r.fid)]
        return min(replicas for replicas, until in self.eras[name] if until > r.began), f'{name}_{volume_id}'

    def note_write(self, r, reason, done, listed):
        if (m := re.search(r'volume (\d+) is read only: marked read-only', r.said)) and self.sealed.get(int(m[1]), 0) > r.began:
            r = r._replace(outcome=checker.SEALED)
        return super().note_write(r, reason, done, listed)


class Commands:
    """Runs and counts an operator's commands.  One may fail or be rejected: the operator knows nothing of the faults."""

    def __init__(self, s):
        self.s, self.counts, self.said = s, collections.Counter(), {}

    def command(self, words, *more):
        status, text = run([self.s.dfs, *words.split(), '-master=' + self.s.masters, *map(str, more)])
        if self.said.get(words) != (status, text):
            say(f"dfs {words} {' '.join(map(str, more))}: {status} {text.strip()[-200:]!r}")
        self.said[words] = status, text
        if status not in (0, 1):
            raise RuntimeError(f'dfs {words} {more} ended with {status}: {text}')
        self.counts[f'(accepted: {words})'] += status == 0
        return status == 0


class Operator(Commands):
    """administer() and change_disks() are steps for Workers."""

    def __init__(self, caller, machines):
        super().__init__(caller.s)
        self.caller, self.m, self.seen = caller, machines, {}
        self.disk_work, self.retired = None, []  # the change of a disk that is in progress; every disk that was chosen for one

    def list(self, path, field):
        """The entries of a list, or none if no master responds."""
        return next(filter(None, (n.get(path, TIMEOUT_S).get(field) for n in self.s.awake())), [])

    def volumes(self):
        """Also counts the volumes whose replication or disk type has changed since the last call."""
        volumes = [v for v in self.list('/vol/ls?limit=1000', 'Volumes') if v['State'] != 'unavailable']
        for v in volumes:
            for field in 'Replication', 'DiskType':
                self.counts[f'(volumes with a new {field})'] += self.seen.get(v['Id'], v)[field] != v[field]
            self.seen[v['Id']] = v
        return volumes

    # ---- collections and volumes ----

    def set_policy(self, rng, name):
        replication = rng.choice(PLACEMENTS)
        settings = rng.sample([f'-replication={replication}', '-disk=' + rng.choice(['hdd', 'ssd'])], rng.choice([1, 1, 2]))
        if any(replication in x for x in settings):
            self.caller.eras[name].append([replica_count(replication), math.inf])
        return self.command('collection set', name, '-wait=false', *settings)

    def move(self, rng, volume, node, local):
        """Returns the target directory if the move was accepted."""
        to = node if local else rng.choice(self.s.volume_nodes)
        held = {(x['Node'], x.get('Disk')) for x in volume['Replicas']}
        own = {d['Path'] for d in self.list(f'/disk/ls?node={node.volume}', 'Disks') if (d['Node'], d['Disk']) in held}
        disks = [path for path, kind in to.disks.items() if kind == volume['DiskType'] and path not in own]
        disk = disks and rng.choice(disks)
        return disk and self.command('volume move', '-wait=false', volume['Id'], node.volume, f'{to.volume}:{disk}') and disk

    def any_replica(self, rng, volumes, nodes):
        """(volume, server), or None.  The newest volumes take most of the writes."""
        volumes = volumes[-rng.choice([8, len(volumes)]):]
        replicas = [(v, node) for v in volumes for x in v['Replicas'] if (node := self.s.at(x['Node'])) in nodes]
        return rng.choice(replicas) if replicas else None

    def administer(self, rng):
        if not (replica := self.any_replica(rng, self.volumes(), self.s.volume_nodes)):
            return
        dice, volume_id = rng.random(), replica[0]['Id']
        if dice < 0.15:
            self.set_policy(rng, rng.choice(COLLECTIONS))
        elif dice < 0.7:
            self.move(rng, *replica, local=dice < 0.55)
        elif dice < 0.76:
            self.command('balance', '-apply')
        elif dice < 0.8:
            self.caller.sealed[volume_id] = math.inf
            self.command('volume seal', volume_id)
        elif dice < 0.86 and self.caller.sealed:
            self.command('volume unseal', rng.choice(sorted(self.caller.sealed)))
        else:
            self.command('vacuum' if dice < 0.95 else 'scrub', '-wait=false', volume_id)

    def unconverted(self):
        """The replicas whose superblock or disk does not match their collection's policy."""
        policies = {x['Collection']: x.get('Policy') or {} for x in self.s.ask_leader('/col/ls').get('Collections') or []}
        found = [] if set(policies) == set(COLLECTIONS) else [f'the collections are {list(policies)}']
        for node in self.s.volume_nodes:
            for path in node.made_dats().values():
                has = {'Replication': dat.replication(path), 'Disk': node.disks[str(path.parent)]}
                policy = policies.get(path.stem.partition('_')[0], {})
                found += [f'{node}: {path} has {has}, not {policy}'] * any(policy.get(key, value) != value for key, value in has.items())
        return found

    def unseal(self, volume_id):
        """Returns whether the volume is no longer sealed.  One that a leader has left unfinished is listed and can be sealed, but may
        then be rolled back, unless one of its ids was assigned."""
        if self.command('volume unseal', volume_id):
            return True
        rollback = f'volume {volume_id} was left unfinished, and is rolled back'
        return volume_id not in self.caller.collections and any(rollback in n.log_text() for n in self.s.everybody())

    def await_conversions(self):
        """Call it between faults, with both steps suspended.  From then on, puts are judged by the replication that each volume has,
        and no volume is sealed."""
        def why_not():
            with contextlib.suppress(FileNotFoundError):  # a replica has moved just now
                return self.s.not_converged() or self.unconverted()
            return 'a replica is moving'
        self.s.wait('the conversions', lambda: time.sleep(OPERATOR_PAUSE_S) or not why_not(), explain=why_not)
        for name, replication in {v['Collection']: v['Replication'] for v in self.volumes()}.items():
            ended = [[replicas, min(until, time.monotonic())] for replicas, until in self.caller.eras[name]]
            self.caller.eras[name] = [*ended, [replica_count(replication), math.inf]]
        for volume_id in [volume_id for volume_id, until in self.caller.sealed.items() if until == math.inf]:
            self.s.wait('the unsealing', functools.partial(self.unseal, volume_id))
            self.caller.sealed[volume_id] = time.monotonic()
        self.counts['(times that all conversions finished)'] += 1

    # ---- disks ----

    def disk_entry(self, node, disk):
        return next((d for d in self.list(f'/disk/ls?node={node.volume}', 'Disks') if d['Path'] == disk), {})

    def reload(self, node, disks):
        """A server that is down reads the file when it starts, and one that is starting would not survive the signal."""
        node.use_disks(disks)
        if (p := node.p).poll() is None and not node.frozen and node.status():
            p.send_signal(signal.SIGHUP)
        return set(disks) == {d['Path'] for d in self.list(f'/disk/ls?node={node.volume}', 'Disks')}

    def swap(self, disk):
        with self.caller.disks.lock:
            return self.m.swap_disk(disk)

    @staticmethod
    def is_released(node, disk):
        return json_of(ask(node.volume, f'/disk/replace?dir={disk}', 'POST', b'', timeout=TIMEOUT_S)[2]).get('State') == 'released'

    def change_disk(self, rng, node, disk):
        """Yields tests, each of which is repeated until it is true.  The old disk is destroyed as soon as dfs lets go of it."""
        disks = node.disks
        yield lambda: self.command('disk drain', '-wait=false', node.volume, disk)
        how = rng.choice(['replaced', 'replaced', 'removed and added', 'kept'])
        if how == 'kept':
            yield lambda: self.command('disk drain', '-cancel', node.volume, disk)
        elif how == 'replaced':
            yield lambda: self.command('disk replace', '-wait=false', node.volume, disk)
            yield lambda: self.is_released(node, disk) and self.swap(disk)
        else:
            yield lambda: 'drained' in self.disk_entry(node, disk).get('Conditions', [])
            yield lambda: self.reload(node, {path: kind for path, kind in disks.items() if path != disk})
            yield lambda: self.swap(disk)
            yield lambda: self.reload(node, disks)
        yield lambda: (d := self.disk_entry(node, disk)).get('State') == 'ok' and not d['Conditions']
        self.counts[f'(disks drained and {how})'] += 1

    def go_on_with_disk(self):
        """Returns whether no change of a disk is left unfinished."""
        while self.disk_work and self.disk_work[0]():
            test = next(self.disk_work[1], None)
            self.disk_work = test and (test, self.disk_work[1])
        return not self.disk_work

    def change_disks(self, rng):
        if self.disk_work:
            self.go_on_with_disk()
        elif rng.random() < 0.3:
            node = rng.choice([v for v in self.s.volume_nodes if v.rack == 'r1'])
            failed = [(v, d['Path']) for d in self.list('/disk/ls?state=failed', 'Disks') if (v := self.s.at(d['Node'])).rack == 'r1']
            node, disk = failed[0] if failed else (node, rng.choice(node.directories()))
            self.retired.append(disk)
            self.disk_work = (lambda: True), self.change_disk(rng, node, disk)


class OperatorNemesis(ReplicaNemesis):
    def __init__(self, operator, steps, workers, monitor, seed):
        super().__init__(operator.m, operator.caller, workers, monitor, seed)
        self.operator, self.steps = operator, steps

    @classmethod
    def faults(cls):
        own = super().faults()
        left_out = (*DESTRUCTIVE, *NEED_A_QUIET_CLUSTER, *(f.__name__ for f in own))
        return [f for f in ReplicaNemesis.faults() if f.__name__ not in left_out] + own

    def server_for_moves(self):
        return self.pick(v for v, (_, types) in zip(self.s.volume_nodes, SERVERS) if len(types.split()) > 2)

    def begin_move(self, node, suffix):
        """Orders a local move, and waits until the target has the file with that suffix.  Returns its path, or None."""
        for _ in range(MOVE_TRIES):  # many replicas have no other disk of their type, or are being converted
            replica = self.operator.any_replica(self.rng, self.operator.volumes(), [node])
            if target := replica and self.operator.move(self.rng, *replica, local=True):
                file, end = pathlib.Path(target, f"{replica[0]['Collection']}_{replica[0]['Id']}.{suffix}"), time.monotonic() + MOVE_BEGINS_S
                while not os.path.exists(file) and time.monotonic() < end:  # a switch takes milliseconds
                    time.sleep(0.0005)
                return file
        return None

    @fault()
    def cut_power_in_a_move(self):
        """The power fails during the copy of a local move, or around its switch."""
        if file := self.begin_move(node := self.server_for_moves(), self.rng.choice(['move', 'dat', 'dat'])):
            node.freeze()
            self.counts['(power cuts in a move)'] += os.path.exists(file.with_suffix('.move'))
            self.caller.onset()
        yield from self.without_power([node])

    @fault('all', simulated=True)
    def slow_disk_in_moves(self):
        """The volume is used steadily meanwhile, because the clients of the simulation are too slow to meet a switch by chance."""
        def attempt():
            self.struck.clear()
            file = self.begin_move(node := self.server_for_moves(), 'move')
            return file and not file.with_suffix('.dat').exists() and self.use_during_move(node, file)
        list(itertools.islice(filter(None, (attempt() for _ in range(MOVE_TRIES))), SLOW_MOVES))

    def use_during_move(self, node, file):
        """Writes until the switch begins, and reads the last writes while it ends.  Returns the files that were written."""
        volume_id, written = int(file.stem.partition('_')[2]), []
        fids = sorted({r.fid for r in self.caller.history.requests[:] if r.kind == 'write' and r.fid and dat.volume_of(r.fid) == volume_id})
        with self.m.flushes(node, 'slow', str(file.parent)):
            for fid in itertools.islice(itertools.cycle(fids), STEADY_WRITES_MAX):
                if file.with_suffix('.dat').exists():
                    break
                self.caller.onset()  # the switch holds writes for several slow flushes, and may begin at any time
                written.append(self.caller.put(node, fid, False).fid)
                time.sleep(STEADY_PAUSE_S)
        for fid in written[-3:] * STEADY_READS:
            self.caller.read(node, fid)
            time.sleep(STEADY_PAUSE_S / 3)
        return written

    @fault('all', harms=False)
    def no_fault(self):
        """The operator's work excuses no failed request."""
        time.sleep(REST_S + 5)

    def with_failed_disk(self, disk):
        """`dfs status` need not mind a disk that the operator has taken out of service."""
        first = len(self.operator.retired) - bool(self.operator.disk_work)
        yield from super().with_failed_disk(disk)
        if disk in self.operator.retired[first:]:
            self.caller.history.failed_disks.pop()

    def prepare(self, faults):
        """No fault needs a converged cluster, but now and then all work must come to an end."""
        if self.counts and self.plan.random() < 0.2:
            with self.steps[0].suspended(), self.steps[1].suspended():
                self.await_work()

    def await_work(self):
        self.s.wait('the change of a disk', lambda: time.sleep(OPERATOR_PAUSE_S) or self.operator.go_on_with_disk(),
                    explain=lambda: f'{self.operator.retired[-1]}: {self.s.not_converged()}')
        self.operator.await_conversions()


def run_operator_nemesis(c, dfs, network, seed, seconds, faults, stretches=True, evidence=None):
    """Returns the counts of events."""
    options = [*SERVER_OPTIONS, DEFAULT_RESERVE]
    with make_machines(network) as machines, ReplicaCluster(dfs, 0, 0, MASTER_OPTIONS, options) as s, contextlib.ExitStack() as at_the_end:
        machines.populate(s, 3, [place for place, _ in SERVERS])
        for node, (_, types) in zip(s.volume_nodes, SERVERS):
            machines.give_disks(node, types.split())
            say(f'{node} is {node.volume}, with {node.disks}')
        for node in s.volume_nodes[::2]:
            node.options = [*node.options, '-writeCache=off', '-backgroundMBps=8']
        caller = PolicyCaller(s)
        operator, h = Operator(caller, machines), caller.history
        workers = Workers(mix := Mix(caller, PLACEMENTS), CLIENTS, PAUSE_S, seed)
        monitor = Workers(StatusCheck(caller, PLACEMENTS), 1, STATUS_PAUSE_S, f'status {seed}')
        steps = [Workers(operator.administer, 2, OPERATOR_PAUSE_S, f'operator {seed}'),  # one may be waiting for a server or a leader
                 Workers(operator.change_disks, 1, OPERATOR_PAUSE_S, f'disks {seed}')]
        nemesis = OperatorNemesis(operator, steps, workers, monitor, seed)
        if evidence:
            at_the_end.callback(keep_evidence, s, h, evidence)
        with caller.fault():  # a start is the end of one
            s.up().requires('majority')

        def local_moves():
            return sum(v.log_text().count(' has moved from ') for v in s.volume_nodes)

        def has_worked():
            return local_moves() and operator.counts['(volumes with a new Replication)'] and operator.counts['(volumes with a new DiskType)']
        with watch_machine(h, stretches):
            try:
                with workers, monitor:
                    nemesis.await_first_files(mix)
                    with steps[0], steps[1]:
                        nemesis.run(faults, seconds)
                        c.ok('volumes were converted in both ways, and replicas moved between disks', eventually(has_worked), operator.counts)
                    nemesis.await_work()
            except RuntimeError as e:  # what the checker says may tell why
                c.ok('the store comes through every fault, and all work ends', False, e)
            judge(c, caller, audit(caller, 0 if c.failed else checker.SETTLE_S))
        c.equal('every replica matches its policy', operator.unconverted(), [])
        check_pauses(c, nemesis)
        c.equal('all end well', s.end(), {})
        outcomes = collections.Counter(f'({r.kind}s {r.outcome})' for r in h.requests if r.kind in ('read', 'write'))
        counts = dict(sorted({**nemesis.counts, **operator.counts, **outcomes, '(local moves)': local_moves(), '(volumes)': len(h.volumes),
                              '(standstills)': h.standstills, '(writes counted on the disks)': sum(r.ack is not None for r in h.requests),
                              '(green statuses without a recent fault)': len(checker.greens_after_detection(h))}.items()))
        say(f'seed {seed}, time limits times {h.stretch:.1f}: {counts}')
        return counts
