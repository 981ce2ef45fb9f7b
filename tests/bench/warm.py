"""Touches the machine's memory once, before anything is timed.

A page that a virtual machine has never used is made by its host at the first touch, which costs several times what is measured here:
without this the first runs that write a lot would pay for all later ones.
"""
import mmap
import os
import re
import time

WANTED_BYTES = 12 << 30  # the test that writes most, with room: freed pages are the first to be used again
QUICK_BYTES = 3 << 30    # a quick run writes less
SPARED_BYTES = 1 << 30   # of what is free: for whatever else runs
LIMIT_S = 60
PIECE_BYTES = 64 << 20
PAGE_BYTES = 4096


def meminfo_bytes(name):
    with open('/proc/meminfo') as f:
        return int(re.search(rf'^{name}:\s+(\d+)', f.read(), re.M).group(1)) * 1024


def free_bytes():
    return meminfo_bytes('MemFree')


def touch(pieces, end, touched):
    """One byte of each page; `touched` counts pieces."""
    with open('/proc/self/oom_score_adj', 'w') as f:
        f.write('1000')  # the first to go where less may be used than is free
    kept, mark = [], b'\1' * (PIECE_BYTES // PAGE_BYTES)
    while len(kept) < pieces and time.monotonic() < end:
        kept.append(mmap.mmap(-1, PIECE_BYTES))
        kept[-1][::PAGE_BYTES] = mark
        touched[:4] = len(kept).to_bytes(4, 'little')


def memory(quick=False):
    """{'gib': touched, 's': seconds}, by a process for each core."""
    start, cores = time.monotonic(), os.cpu_count()
    pieces = max(0, min(free_bytes() - SPARED_BYTES, QUICK_BYTES if quick else WANTED_BYTES)) // PIECE_BYTES // cores
    counts, children = [mmap.mmap(-1, PAGE_BYTES) for _ in range(cores)], []
    for touched in counts:
        children.append(os.fork())
        if children[-1] == 0:
            try:
                touch(pieces, start + LIMIT_S, touched)
            finally:
                os._exit(0)
    for child in children:
        os.waitpid(child, 0)
    total = sum(int.from_bytes(c[:4], 'little') for c in counts) * PIECE_BYTES
    return {'gib': total / (1 << 30), 's': time.monotonic() - start}
