#!/usr/bin/env python3
"""The checker for virtual disks passes the histories that a correct disk can have, and finds each kind of violation.
scale: full
tier: quick"""
import itertools
import os
import sys
import types

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments
from kit.vdisk import checker as rules
from kit.vdisk.checker import GARBAGE, SECTOR, ZEROS, DiskChecker, stamped, versions_in
from kit.vdisk.writer import write_as_old_guest

arguments(__doc__)
c = Checks()
BLOCK, OTHER_BLOCK = range(8), range(8, 16)
tried = set()


class History:
    """A disk of two blocks with two writers.  `a` has written `old` to the first block."""

    def __init__(self):
        self.checker, self.clock = DiskChecker(16 * SECTOR), itertools.count(1)
        self.a, self.b = self.checker.new_log(), self.checker.new_log()
        self.old = self.write(self.a)

    def begin(self, log, kind='write', sectors=BLOCK):
        return log.begin(kind, sectors, next(self.clock))

    def end(self, log, request, *seen, error=0):
        """`seen` are writes or constants; each stands for an equal share of the sectors."""
        versions = [getattr(x, 'version', x) for x in seen for _ in range(len(request.sectors) // len(seen))]
        log.end(request, next(self.clock), error, versions)
        return request

    def write(self, log, kind='write', sectors=BLOCK):
        return self.end(log, self.begin(log, kind, sectors))

    def read(self, log, *seen, sectors=BLOCK):
        self.end(log, self.begin(log, 'read', sectors), *seen)

    def snapshot(self, began, first, second=ZEROS, ended=None):
        self.checker.check()
        self.checker.check_snapshot('s', began, ended or next(self.clock), [getattr(x, 'version', x) for x in (first, second) for _ in BLOCK])


def breaks(*broken):
    """Runs the decorated history.  Exactly these rules must be broken."""
    def run(play):
        play(h := History())
        tried.update(broken)
        c.equal(play.__name__, set(h.checker.check()), set(broken))
    return run


@breaks()
def a_write_in_flight_may_be_read_or_not(h):
    new = h.begin(h.a)
    h.read(h.a, h.old)
    h.read(h.a, new)


@breaks()
def a_slow_read_may_return_what_was_overwritten_meanwhile(h):
    for pick in range(3):
        versions = [h.write(h.a)]
        read = h.begin(h.a, 'read')
        versions += [h.write(h.a), h.write(h.a, 'zero') and ZEROS]
        h.write(h.a)
        h.end(h.a, read, versions[pick])


@breaks()
def a_crash_may_cut_a_write_between_blocks(h):
    new = h.begin(h.a, sectors=range(16))
    h.read(h.b, new, ZEROS, sectors=range(16))


@breaks()
def writes_to_parts_of_a_block_are_independent(h):
    h.begin(h.a, sectors=range(4))
    h.read(h.b, h.old, h.begin(h.a, sectors=range(4, 8)))


@breaks()
def an_acknowledgement_may_arrive_after_the_takeover(h):
    new = h.begin(h.a)
    h.read(h.b, new)
    newer = h.write(h.b)
    h.end(h.a, new)
    h.read(h.b, newer)


@breaks(rules.LOST)
def an_overwrite_is_lost(h):
    h.write(h.a)
    h.read(h.b, h.old)


@breaks(rules.LOST)
def the_first_write_is_lost(h):
    h.read(h.b, ZEROS)


@breaks(rules.LOST)
def a_zeroing_is_lost(h):
    h.write(h.a, 'zero')
    h.read(h.a, h.old)


@breaks(rules.LOST)
def a_partial_write_is_lost(h):
    h.write(h.a, sectors=range(4))
    h.read(h.a, h.old, h.write(h.a, sectors=range(4, 8)))


@breaks(rules.LOST)
def a_write_is_read_and_then_lost(h):
    h.read(h.a, h.begin(h.a))
    h.read(h.b, h.old)


@breaks(rules.LOST)
def a_write_is_acknowledged_late_and_the_successor_lacks_it(h):
    new = h.begin(h.a)
    h.read(h.b, h.old)
    h.end(h.a, new)


@breaks(rules.LOST)
def an_old_write_replaces_one_of_the_successor(h):
    late = h.begin(h.a)
    h.write(h.b)
    h.read(h.b, late)


@breaks(rules.INVENTED)
def garbage_is_read(h):
    h.read(h.a, GARBAGE)


@breaks(rules.INVENTED)
def a_write_spreads(h):
    h.read(h.a, h.write(h.a, sectors=range(4)))


@breaks(rules.TORN)
def half_a_write_survives(h):
    h.read(h.b, h.begin(h.a), h.old)


@breaks(rules.TORN)
def half_a_first_write_survives(h):
    h.read(h.b, h.begin(h.a, sectors=OTHER_BLOCK), ZEROS, sectors=OTHER_BLOCK)


@breaks(rules.TORN)
def half_a_zeroing_survives(h):
    h.begin(h.a, 'zero')
    h.read(h.b, ZEROS, h.old)


@breaks(rules.REVIVED)
def a_write_appears_late(h):
    new = h.begin(h.a)
    h.read(h.b, h.old)
    h.read(h.b, new)


@breaks(rules.REVIVED)
def a_zeroing_appears_late(h):
    h.begin(h.a, 'zero')
    h.read(h.b, h.old)
    h.read(h.b, ZEROS)


@breaks(rules.DEPOSED_VISIBLE)
def a_deposed_writer_changes_the_disk(h):
    h.write(h.b, sectors=OTHER_BLOCK)
    h.read(h.b, h.begin(h.a))


@breaks(rules.DEPOSED_ACKNOWLEDGED)
def a_deposed_gateway_acknowledges(h):
    h.read(h.b, h.old)
    h.write(h.a)


@breaks(rules.DEPOSED_READ)
def a_deposed_gateway_serves_a_read(h):
    h.write(h.b)
    h.read(h.a, h.old)


@breaks(rules.IO_ERROR)
def a_request_fails(h):
    h.end(h.a, h.begin(h.a), error=5)


@breaks(rules.IO_ERROR)
def a_request_times_out(h):
    h.a.failure, h.a.may_disconnect = 'timeout', True


@breaks(rules.OLD_GUEST)
def the_write_of_an_old_guest_succeeds(h):
    write_as_old_guest(types.SimpleNamespace(write=lambda offset, data: None), h.checker, 'a guest')


@breaks(rules.DISCONNECTED)
def a_connection_ends_without_cause(h):
    h.a.disconnected = 'reset'


@breaks()
def a_connection_ends_with_its_gateway(h):
    h.a.disconnected, h.a.may_disconnect = 'reset', True


@breaks()
def a_snapshot_may_lack_the_writes_during_its_command(h):
    began = next(h.clock)
    new = h.write(h.a)
    h.write(h.a, sectors=OTHER_BLOCK)
    h.snapshot(began, new)
    h.snapshot(began, new)


@breaks(rules.SNAPSHOT_WRONG)
def a_snapshot_lacks_an_earlier_write(h):
    h.write(h.a)
    h.snapshot(next(h.clock), h.old)


@breaks(rules.SNAPSHOT_WRONG)
def a_snapshot_has_a_write_but_not_the_one_before(h):
    began = next(h.clock)
    h.write(h.a)
    h.snapshot(began, h.old, h.write(h.a, sectors=OTHER_BLOCK))


@breaks(rules.SNAPSHOT_WRONG)
def a_snapshot_has_a_later_write(h):
    began, ended = next(h.clock), next(h.clock)
    h.snapshot(began, h.write(h.a), ended=ended)


@breaks(rules.SNAPSHOT_CHANGED)
def a_snapshot_changes(h):
    h.snapshot(began := next(h.clock), h.old)
    h.snapshot(began, h.write(h.a))


c.equal('every rule was broken', tried, set(rules.RULES))
data = stamped(7, range(3, 5))
c.equal('stamps and zeros are recognised', versions_in(data + bytes(SECTOR), 3), [7, 7, ZEROS])
c.equal('a stamp at another address is garbage', versions_in(data, 4), [GARBAGE, GARBAGE])
c.equal('so is a sector with one wrong byte', versions_in(data[:-1] + b'x' + bytes(SECTOR - 1) + b'x', 3), [7, GARBAGE, GARBAGE])
c.done()
