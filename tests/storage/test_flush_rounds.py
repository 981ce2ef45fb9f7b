#!/usr/bin/env python3
"""Where flushes seek, the writers of all volumes of a disk share them (volume/engine/append/flush_round.h).  The checks read the simulated
disk's log of writes and flushes.
tier: slow
sim: yes"""
import concurrent.futures
import contextlib
import itertools
import os
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import dat, simulation
from kit.checks import Checks, arguments, run_cases
from kit.client import BINARY, Client, NoResponse
from kit.expected import ExpectedFiles
from kit.simulation import SPINNING_FLUSH_S
from kit.simulation.power_cut import FLUSH, WRITE, read_log
from kit.storage.small_server import SmallServer
from kit.system import temp_dir

o = arguments(__doc__)
SMALL, LARGE = 4000, 270000
MS = 1000000
VOLUMES = 'abc'
SEEKING = '-volume.diskReads=slow', '-volume.diskFlushes=slow'
IDS = 2000
THREADS_START_S = 0.004


class Array(contextlib.AbstractContextManager):
    """A server with one volume in each of the collections VOLUMES.  A writer is (collection, the sizes of its writes)."""

    def __init__(self, *options):
        self.disk = simulation.disk_at(temp_dir())
        self.server = SmallServer(o.dfs, options or SEEKING, disk=self.disk.path)
        self.first_fids = {name: self.server.assign(f'collection={name}&count={IDS}')['fid'] for name in VOLUMES}
        self.numbers, self.expected, self.results = itertools.count(1), ExpectedFiles(), []
        self.dats = {name: self.server.dats()[dat.volume_of(fid)] for name, fid in self.first_fids.items()}
        self.run([(name, [SMALL]) for name in VOLUMES])
        self.rest()

    def __exit__(self, *_):
        self.server.abort()

    def rest(self):
        """Afterwards the server expects no writer, and the results and the log begin again."""
        time.sleep(1.5)
        self.results, self.began_ns = [], time.monotonic_ns()

    def write(self, name, sizes, think_s=0.0):
        """Each result is (collection, size, status, seconds)."""
        client = Client(self.server.volume)
        with contextlib.closing(client), contextlib.suppress(NoResponse):
            for size in sizes:
                time.sleep(think_s)
                path, content = f'/{self.first_fids[name]}_{next(self.numbers)}', os.urandom(16) * (size // 16)
                self.expected.maybe_wrote(path, content)
                began = time.monotonic()
                status = client('PUT', path, content, BINARY)[0]
                self.results.append((name, size, status, time.monotonic() - began))
                if status == 201:
                    self.expected.wrote(path, content)

    @contextlib.contextmanager
    def running(self, writers):
        """The writers begin together, once Python has started their threads."""
        def write(*writer):
            time.sleep(max(0, begin - time.monotonic()))
            self.write(*writer)
        begin = time.monotonic() + THREADS_START_S
        with concurrent.futures.ThreadPoolExecutor(len(writers)) as pool:
            jobs = [pool.submit(write, *writer) for writer in writers]
            time.sleep(max(0, begin - time.monotonic()))
            yield jobs
        for job in jobs:
            job.result()

    def run(self, writers):
        with self.running(writers):
            pass

    def statuses(self, names=VOLUMES):
        return {status for name, _, status, _ in self.results if name in names}

    def changes(self, names=VOLUMES, kinds=(WRITE, FLUSH)):
        """The time of a flush is its end, and `pos` its beginning."""
        inodes = {self.dats[name].stat().st_ino for name in names}
        return [x for x in read_log(self.disk.number) if x.inode in inodes and x.kind in kinds and x.time_ns > self.began_ns]

    def waits_ms(self, name, size):
        """For each new record of that size, the time from its last write to the beginning of its flush."""
        writes, flushes, waits = self.changes(name, [WRITE]), self.changes(name, [FLUSH]), []
        for record in dat.records(self.dats[name]):
            last_byte = record.offset + size
            times = [x.time_ns for x in writes if x.pos <= last_byte < x.pos + x.n]
            if len(record.data) == size // 16 * 16 and times:
                waits.append(min(x.pos - times[-1] for x in flushes if x.pos > times[-1]) / MS)
        return waits

    def cut_power(self):
        """Returns whether unflushed bytes were lost."""
        self.server.abort()
        return self.disk.cut_power()

    def start_again(self):
        self.server = self.server.again()


def spread(count, names, sizes):
    return [(name, sizes) for name in itertools.islice(itertools.cycle(names), count)]


def sixteen_writers_share_each_flush(c, size, names):
    """Each writer returns a little later than the one before it, as over a network.  The first flush of a volume serves only its first
    writer, which stays one write ahead."""
    repeats = 6
    with Array() as array, array.disk.fault('spinning'):
        array.run([(*writer, i * 0.0001) for i, writer in enumerate(spread(16, names, [size] * repeats))])
        c.equal('all writes succeed', array.statuses(), {201})
        counts = [len(array.changes(name, [FLUSH])) for name in names]
        c.ok('batches do not alternate', max(counts) <= repeats + 1, counts)
        flushes = array.changes(names, [FLUSH])
        beginnings = sorted(x.pos for x in flushes)[len(names):]
        rounds = 1 + sum(later - earlier > MS for earlier, later in itertools.pairwise(beginnings))
        c.ok('the volumes are flushed together', rounds <= repeats + len(names) - 1, rounds)
        if size == LARGE:
            early = [x for x in array.changes(names, [WRITE]) if any(flush.pos < x.time_ns < flush.time_ns for flush in flushes)]
            c.equal('nothing is written during a flush', len(early), 0)
        c.equal('all blobs are right', array.expected.wrong(array.server.volume), [])


def a_lone_writer_never_waits(c):
    with Array() as array, array.disk.fault('spinning'):
        array.run(spread(4, 'a', [LARGE]) + spread(4, 'a', [SMALL]))
        array.rest()
        for name, size in zip(itertools.cycle('aab'), [SMALL, SMALL, LARGE, LARGE, SMALL, LARGE] * 2):
            array.write(name, [size])
        waits = [wait for name in 'ab' for size in (SMALL, LARGE) for wait in array.waits_ms(name, size)]
        c.ok('each flush follows its write at once', len(waits) == 12 and max(waits) < 1, waits)


def other_disks_have_no_rounds(c, *options):
    with Array(*options) as array, array.disk.fault('spinning'):
        array.run([('a', [SMALL] * 3), ('b', [SMALL]), ('c', [SMALL])])
        waits = array.waits_ms('a', SMALL)
        c.ok('nobody waits for the writers that have left', len(waits) == 3 and max(waits) < 1, waits)


def a_small_write_beside_large_ones(c, name, flushes):
    """Without rounds, it waits for its own flush, and for one that is under way in its volume."""
    with Array() as array, array.disk.fault('spinning'):
        array.run([*spread(8, 'a', [LARGE] * 6), (name, [SMALL] * 4, 0.037)])
        c.equal('all writes succeed', array.statuses(), {201})
        waits = array.waits_ms(name, SMALL)
        c.ok('its flush begins within 10 ms', len(waits) == 4 and max(waits) < 10, waits)
        longest_s = max(seconds for _, size, _, seconds in array.results if size == SMALL)
        c.ok('it waits for no further flush', longest_s < (flushes + 0.2) * SPINNING_FLUSH_S, longest_s)


def writers_that_return_slowly_are_not_awaited(c, size, limit_ms, last_limit_ms):
    """They return within a pause of each other, but all of them would take 90 ms.  Large writes may wait for half of them.
    In the second half of the run, writers leave, and large writes may wait for those for the time of a flush."""
    with Array() as array, array.disk.fault('spinning'):
        array.run([('a', [size] * 6, i * 0.006) for i in range(16)])
        waits = array.waits_ms('a', size)
        c.ok(f'each flush begins within {limit_ms} ms', len(waits) == 96 and max(waits[:48]) < limit_ms, waits)
        c.ok(f'and at the end within {last_limit_ms} ms', max(waits[48:]) < last_limit_ms, waits)


def a_straggler_waits_for_a_slower_replica(c):
    """Twelve writers return 30 ms after each flush, as if another replica took so much longer.  One more comes during their second flush."""
    with Array() as array, array.disk.fault('spinning'):
        array.run([*[('a', [LARGE] * 3, 0.03)] * 12, ('a', [2 * LARGE], 0.19)])
        wait_ms, = array.waits_ms('a', 2 * LARGE)
        c.ok('its flush begins only when they are back', wait_ms >= 25, wait_ms)


def an_early_writer_waits_for_a_slower_replica(c):
    """Twelve writers return 30 ms after a flush.  One more returns at once, as if the other replica had flushed its write first."""
    with Array() as array, array.disk.fault('spinning'):
        array.run([('a', [LARGE]), *[('a', [LARGE], 0.05)] * 13])  # they come during the first flush, and so all share the second
        array.run([*[('a', [LARGE], 0.03)] * 12, ('a', [2 * LARGE])])
        wait_ms, = array.waits_ms('a', 2 * LARGE)
        c.ok('its flush begins only when they are back', wait_ms >= 25, wait_ms)


def writers_that_have_left_are_awaited_once(c):
    with Array() as array, array.disk.fault('spinning'):
        array.run([('a', [LARGE]), *[('a', [LARGE], SPINNING_FLUSH_S / 2)] * 6])  # those six share the last flush
        array.write('a', [2 * LARGE] * 3)
        first_ms, *later_ms = array.waits_ms('a', 2 * LARGE)
        c.ok('the remaining writer waits for about the time of a flush', 0.5 < first_ms / 1000 / SPINNING_FLUSH_S < 1.1, first_ms)
        c.ok('and then never again', len(later_ms) == 2 and max(later_ms) < 1, later_ms)


def a_failed_flush_fails_only_its_volume(c, size):
    with Array() as array, array.disk.fault('spinning'):
        array.run(spread(9, VOLUMES, [size]))
        array.results.clear()
        with contextlib.closing(simulation.BadFile(array.dats['b'], ['flushes fail'])) as bad:
            array.run(spread(9, VOLUMES, [size] * 3))
            c.ok('the flush has failed', bad.failed_calls() > 0)
        c.ok('none of its writes is acknowledged', min(array.statuses('b')) >= 400, array.statuses('b'))
        c.equal('those of the other volumes all are', array.statuses('ac'), {201})
        array.write('b', [size])
        c.ok('the volume stays read-only', min(array.statuses('b')) >= 400)
        array.cut_power()
        array.start_again()
        c.equal('a power cut loses nothing that was acknowledged', array.expected.wrong(array.server.volume), [])


def no_later_flush_hides_a_failed_one(c):
    """The kernel reports an error once, and the next flush of the file succeeds.  One more write arrives during the failing flush."""
    with Array() as array, array.disk.fault('spinning'):
        array.run(spread(15, VOLUMES, [LARGE]))  # so that the next round waits for all six
        array.results, array.began_ns = [], time.monotonic_ns()
        writers = [*spread(6, VOLUMES, [LARGE]), ('b', [LARGE], SPINNING_FLUSH_S / 2)]
        with array.running(writers) as jobs, contextlib.closing(simulation.BadFile(array.dats['b'], ['flushes fail'])) as bad:
            while bad.failed_calls() == 0 and not all(job.done() for job in jobs):
                time.sleep(0.0005)
            failed_ns = time.monotonic_ns()
            c.equal('one flush has failed', bad.failed_calls(), 1)
        apart_ms = [abs(x.time_ns - failed_ns) / MS for x in array.changes('ac', [FLUSH])]
        c.ok('the other volumes were in its round', sum(ms < 10 for ms in apart_ms) == 2, apart_ms)
        c.equal('their writes succeed', array.statuses('ac'), {201})
        c.ok('none of its own does', min(array.statuses('b')) >= 400, array.statuses('b'))


def a_failed_write_spares_the_rest_of_its_round(c):
    with Array() as array, array.disk.fault('spinning'):
        array.run(spread(4, 'a', [LARGE] * 2) + spread(4, 'b', [LARGE] * 2))
        array.results.clear()
        third = max(record.offset for record in dat.records(array.dats['a'])) + int(3.5 * LARGE)
        with contextlib.closing(simulation.BadFile(array.dats['a'], ['writes fail'], start=third)):
            array.run([('a', [LARGE], i * 0.003) for i in range(3)])
        c.equal('the two writes before it succeed', sorted(status == 201 for _, _, status, _ in array.results), [False, True, True])
        array.cut_power()
        array.start_again()
        c.equal('and survive a power cut', array.expected.wrong(array.server.volume), [])


def a_power_cut_at_every_step_loses_nothing(c, *options):
    """A step is a write or the end of a flush.  The disk flushes one file after another."""
    writers = [('a', [LARGE] * 2), ('a', [LARGE] * 2, 0.001), ('b', [LARGE] * 2, 0.002), ('b', [SMALL], 0.02), ('c', [SMALL] * 2, 0.003)]
    wrong, losses, acknowledged = [], 0, set()
    with Array(*SEEKING, *options) as array:
        for step in itertools.count(1):
            array.expected, array.results, array.began_ns = ExpectedFiles(), [], time.monotonic_ns()
            array.disk.set_capacity(10, 250000000)
            with array.running(writers) as jobs:
                while not (has_ended := all(job.done() for job in jobs)) and len(array.changes()) < step:
                    time.sleep(0.0005)
                losses += array.cut_power()
            array.disk.set_capacity(0, 0)
            array.start_again()
            wrong += array.expected.wrong(array.server.volume, threads=1)
            acknowledged.add(len(array.expected.live()))
            if has_ended:
                break
    c.equal(f'after {step} cuts, every acknowledged blob is intact, and no other is corrupt', wrong, [])
    c.ok('the cuts have met unflushed bytes, and several rounds', losses > 3 and len(acknowledged) > 3, (losses, acknowledged))


checks = Checks()
run_cases(checks, [*((sixteen_writers_share_each_flush, size, names) for size in (SMALL, LARGE) for names in ('a', VOLUMES)),
                   a_lone_writer_never_waits,
                   (other_disks_have_no_rounds, '-volume.diskReads=fast', '-volume.diskFlushes=slow'),
                   (other_disks_have_no_rounds, '-volume.diskReads=slow', '-volume.diskFlushes=fast'),
                   (a_small_write_beside_large_ones, 'a', 2), (a_small_write_beside_large_ones, 'b', 1),
                   (writers_that_return_slowly_are_not_awaited, SMALL, 10, 10), (writers_that_return_slowly_are_not_awaited, LARGE, 70, 110),
                   a_straggler_waits_for_a_slower_replica, an_early_writer_waits_for_a_slower_replica,
                   writers_that_have_left_are_awaited_once,
                   (a_failed_flush_fails_only_its_volume, SMALL), (a_failed_flush_fails_only_its_volume, LARGE),
                   no_later_flush_hides_a_failed_one, a_failed_write_spares_the_rest_of_its_round,
                   (a_power_cut_at_every_step_loses_nothing, '-volume.writeCache=on'),
                   (a_power_cut_at_every_step_loses_nothing, '-volume.writeCache=off')])
checks.done()
