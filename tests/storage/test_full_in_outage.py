#!/usr/bin/env python3
"""The servers that remain in an outage become full.  For ten minutes the masters expect the missing one back, so the store
does not count as full, and gives up no trash.  Then deletes use the reserve, and make room for uploads.
sim: yes
tier: slow"""
import contextlib
import os
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.full_store import MIB
from kit.room.clients import NOISE, UNIT_BYTES, Objects
from kit.room.layout import Shape, ShapedCluster

o = arguments(__doc__)
EXPECTED_BACK_S, RESUME_S = 600, 120


@contextlib.contextmanager
def full_without_the_largest_server():
    shape = Shape([('r1', mib) for mib in (32, 32, 48, 80)], '002')
    with ShapedCluster(o.dfs, shape) as s, contextlib.ExitStack() as stack:
        objects, largest = Objects(s.up(), stack), s.volume_nodes[-1]
        assert objects.append(23 * MIB) == 0
        largest.kill()
        lost_at = time.monotonic()
        assert objects.append(80 * MIB) > 0
        yield s, objects, largest, lost_at


def deletes_go_on_when_the_server_returns(c):
    with full_without_the_largest_server() as (s, objects, largest, _):
        c.ok('an object is read meanwhile', objects.s3.get('data', '0').body == NOISE[:UNIT_BYTES])
        largest.start()
        s.wait('a delete', lambda: objects.s3.delete('data', '0').status == 204, RESUME_S)
        c.equal('the object is gone', objects.s3.head('data', '0').status, 404)


def deletes_make_room_when_it_stays_away(c):
    with full_without_the_largest_server() as (s, objects, _, lost_at):
        time.sleep(lost_at + EXPECTED_BACK_S + 30 - time.monotonic())
        c.equal('the deletes', {objects.s3.delete('data', str(unit)).status for unit in range(objects.units)}, {204})
        s.must('purge', 's3://data')
        time.sleep(RESUME_S)
        c.equal('bytes of new objects that do not fit', objects.append(8 * MIB), 0)


checks = Checks()
run_cases(checks, [deletes_go_on_when_the_server_returns, deletes_make_room_when_it_stays_away])
checks.done()
