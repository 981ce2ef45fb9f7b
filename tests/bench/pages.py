"""Chooses which pages the kernel hands out next, and finds out which they are.

The host of a virtual machine may take free memory back within seconds.  A page that it has to make again is *new*, and its first touch
costs several times that of a *used* one.  The kernel hands out first what was freed last.  So this process holds all used pages, which
leaves only new ones, and for a run on used pages frees them as they are needed.  Freeing them all beforehand would not do: the host
would take them during the run, and hold up the machine meanwhile.
"""
import contextlib
import functools
import mmap
import statistics
import tempfile
import threading
import time

from warm import SPARED_BYTES, free_bytes, meminfo_bytes

PIECE_BYTES = 32 << 20
NEW_FACTOR = 2.5       # pages that cost this many times what used ones do are new
NEW_IN_A_ROW = 6       # pieces: used ones may lie behind a few new ones
MOST_BYTES = 12 << 30  # are searched for new pages
CLIENT_BYTES = 448 << 20      # a client may free so much by ending: the probe after the run looks past that
AHEAD_BYTES = 1536 << 20      # are freed early: each core keeps some hundred MB of freed pages, which make no large folios
LOST_BYTES_PER_S = 256 << 20  # of those freed ahead, to the host
HOST_BYTES_PER_S = 1 << 30    # about how fast it takes memory back

_held = []


def take(pieces):
    """Adds the next pages to that list; microseconds that they cost, for each MB."""
    start = time.perf_counter()
    pieces.append(mmap.mmap(-1, PIECE_BYTES, flags=mmap.MAP_PRIVATE | mmap.MAP_POPULATE))
    return (time.perf_counter() - start) * 1e12 / PIECE_BYTES


def next_us(pieces):
    return sorted(take(pieces) for _ in range(3))[1]


@functools.cache
def just_freed_us():
    """The least of many tries: too high a figure would let new pages pass for used ones."""
    return min(take([]) for _ in range(40))


def release():
    """Frees what is held, and gives the host time to take it."""
    seconds = len(_held) * PIECE_BYTES / HOST_BYTES_PER_S
    _held.clear()
    time.sleep(seconds)


def hold_used(limit_us, least_bytes, spared_bytes):
    """Takes pages until only new ones come and it has enough.  If none come, it holds nothing."""
    if free_bytes() < 2 * spared_bytes:
        release()
    in_a_row = 0
    for _ in range(min(free_bytes() - spared_bytes, MOST_BYTES) // PIECE_BYTES):
        in_a_row = in_a_row + 1 if take(_held) >= limit_us else 0
        if in_a_row >= NEW_IN_A_ROW and len(_held) * PIECE_BYTES >= least_bytes:
            return
    _held.clear()


@contextlib.contextmanager
def every(seconds, step):
    """Calls it now, and then on a thread."""
    done = threading.Event()

    def go_on():
        while not done.wait(seconds):
            step()
    step()
    thread = threading.Thread(target=go_on)
    thread.start()
    try:
        yield
    finally:
        done.set()
        thread.join()


def feeding():
    """Frees held pages ahead of the growth of the page cache."""
    start, cached, pieces = time.monotonic(), meminfo_bytes('Cached'), len(_held)

    def feed():
        due = AHEAD_BYTES + meminfo_bytes('Cached') - cached + int((time.monotonic() - start) * LOST_BYTES_PER_S)
        del _held[max(0, pieces - due // PIECE_BYTES):]
    return every(0.02, feed)


@contextlib.contextmanager
def sampling():
    """Yields a list that gets what a MB of page cache costs meanwhile, in microseconds of CPU.  Its large folios come from other lists
    of the kernel than the single pages of take()."""
    costs, block = [], b'\1' * (1 << 20)
    with tempfile.TemporaryFile(buffering=0) as f:
        def sample():
            start = time.thread_time()
            f.write(block)
            costs.append((time.thread_time() - start) * 1e12 / len(block))
        with every(0.1, sample):
            yield costs


@contextlib.contextmanager
def of_age(age, run_bytes):
    """What runs inside gets 'new' or 'used' pages.  Yields what the next pages cost before, during and after it; 'proven' if all were
    of that age.  Memory stays held until release()."""
    found, probed, new = {'age': age, 'used_us': just_freed_us()}, [], age == 'new'
    limit_us = NEW_FACTOR * found['used_us']
    hold_used(limit_us, 0 if new else run_bytes + 2 * AHEAD_BYTES, run_bytes + SPARED_BYTES)
    with contextlib.nullcontext() if new else feeding():
        found['before_us'] = next_us(probed)
        with sampling() as costs:
            yield found
        found['during_us'] = statistics.mean(costs)
        if new:
            for _ in range(CLIENT_BYTES // PIECE_BYTES):
                take(probed)
        else:
            del _held[-3:]  # the probe is fed as the page cache was, if anything is left
        found['after_us'] = next_us(probed)
    found['proven'] = all((found[when] >= limit_us) == new for when in ('before_us', 'during_us', 'after_us'))


@contextlib.contextmanager
def scattered():
    """What starts inside gets pages that are no neighbours, as on a machine that has run for long.  A virtual disk may take a direct
    write several times as fast from memory that happens to be in one piece."""
    with mmap.mmap(-1, 2 * CLIENT_BYTES, flags=mmap.MAP_PRIVATE | mmap.MAP_POPULATE) as memory:
        for at in range(0, len(memory), 2 * mmap.PAGESIZE):
            memory.madvise(mmap.MADV_DONTNEED, at, mmap.PAGESIZE)
        yield
