#!/usr/bin/env python3
"""Known bugs of a journal (gateway/journal/injected_bugs.h).  Each has a small scenario that dfs passes, and in which the checker for
disks catches a gateway with that bug.  A scenario holds its fault until the bug has had its effect, so nothing depends on timing.
scale: full
sim: yes"""
import contextlib
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import dat
from kit.checks import Checks, arguments, run_cases
from kit.nbd import Rejected
from kit.network import make_network
from kit.pace import paced
from kit.system import ROOT
from kit.vdisk.checker import DEPOSED_READ, LOST, OLD_GUEST, stamped
from kit.vdisk.faults import DISK, Rig
from kit.vdisk.writer import OldGuest, Writer, write_as_old_guest
from kit.wait import PATIENCE_S, eventually

o = arguments(__doc__)
checks = Checks()
BUILD = os.path.dirname(o.dfs) if os.path.dirname(o.dfs) != ROOT else os.path.join(ROOT, 'build', 'release')
MISTAKEN = os.path.join(BUILD, 'tests', 'nemesis', 'mistaken')
BLOCK = range(8)
OBSERVED_S = 2


class Scenario:
    """It begins with the writer `old` on the gateway `first`, and one acknowledged write."""

    def __init__(self, rig, has_bug):
        self.rig, self.s, (self.first, self.second) = rig, rig.s, rig.gateways
        self.patience = PATIENCE_S if has_bug else OBSERVED_S  # for what only a bug does
        self.old = self.attach(self.first)
        self.old.write(BLOCK)
        self.old.drain()

    def attach(self, gateway):
        return Writer(self.rig.enter_context(gateway.attach(DISK)), self.rig.checker.new_log())

    def take_over(self):
        new = self.attach(self.second)
        new.scan()
        return new

    def collect_responses(self):
        with contextlib.suppress(ConnectionError):
            eventually(lambda: self.old.take_replies(0) or not self.old.in_flight, self.patience)

    def ack_before_stored(self):
        """A gateway gets a write while it reaches no volume server, and dies."""
        self.rig.isolate(self.first, self.s.volume_nodes)
        self.old.write(BLOCK)
        self.collect_responses()
        self.first.kill()
        self.take_over()

    def no_lease_check(self):
        """A gateway that reaches no master does not learn of its successor, and gets a read and a write."""
        self.rig.isolate(self.first, self.s.nodes)
        new = self.take_over()
        new.write(BLOCK)
        new.drain()
        self.old.read(BLOCK)
        self.old.write(BLOCK)
        self.collect_responses()
        new.scan()

    def skip_last_record(self):
        """A gateway dies right after a write."""
        self.first.kill()
        self.take_over()

    def error_is_absent(self):
        """A gateway dies, and its last record cannot be read during the first attempt at a takeover."""
        self.first.kill()
        stamp = stamped(1 << 32 | 1, BLOCK)
        copies = [(path, r) for path in self.s.volume_nodes[0].made_dats().values() for r in dat.records(path) if stamp in r.data]
        for path, record in copies:
            dat.flip_bit(path, record)
        try:
            self.first.start().connect(DISK).close()
        except Rejected:
            for path, record in copies:
                dat.flip_bit(path, dat.last_records(path)[record.key])
        self.attach(self.first).scan()

    def ignores_fence(self):
        """After a failover, the old guest reconnects while the new gateway is down."""
        self.first.kill()
        self.take_over()
        self.second.kill()
        old_guest = OldGuest(self.first.start(), DISK, self.rig.checker)
        eventually(lambda: not old_guest.is_alive(), self.patience)
        old_guest.stop()

    def writes_unclaimed(self):
        """The source of a migration writes after the target."""
        self.rig.disks.admit(DISK, self.second)
        new = self.take_over()
        new.write(BLOCK)
        new.drain()
        write_as_old_guest(self.old.client, self.rig.checker, 'the source')

    def resumes_blindly(self):
        """A gateway that was stopped during a failover goes on with its connection when the new gateway has died."""
        self.first.freeze()
        self.take_over()
        self.second.kill()
        self.first.thaw()
        self.old.read(BLOCK)
        self.collect_responses()


CAUGHT_BY = {'ack_before_stored': LOST, 'no_lease_check': DEPOSED_READ, 'skip_last_record': LOST, 'error_is_absent': LOST,
             'ignores_fence': OLD_GUEST, 'writes_unclaimed': OLD_GUEST, 'resumes_blindly': DEPOSED_READ}


def play(name, has_bug):
    gateway = MISTAKEN if has_bug else o.dfs, {'MISTAKE': name}
    with make_network(namespaces=False) as network, Rig(o.dfs, network, '000', 1, 1, 1 << 20, *gateway) as rig:
        getattr(Scenario(rig, has_bug), name)()
        return dict(rig.checker.check())


def without(c, name):
    c.equal('breaks no rule', play(name, False), {})


def mistake(c, name):
    found = play(name, True)
    for rule, texts in found.items():
        print(f'# {name}: {rule}: {texts[0]}', flush=True)
    c.ok(f'breaks "{CAUGHT_BY[name]}"', CAUGHT_BY[name] in found)


run_cases(checks, [(case, name) for name in CAUGHT_BY for case in (mistake, without)], at_once=paced(8, 1))
checks.done()
