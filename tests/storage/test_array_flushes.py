#!/usr/bin/env python3
"""How many flushes of the array each operation waits for in a row, on three nodes, with and without -journalDir.  Each such flush takes
so much simulated time that the duration of an operation gives their number.
tier: slow
sim: yes"""
import itertools
import os
import statistics
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.backup.site import BUCKET
from kit.checks import Checks, arguments, run_cases
from kit.gateways.ssd_site import Clients, SsdSite, disk_fault
from kit.simulation import SPINNING_FLUSH_S

o = arguments(__doc__)
checks = Checks()
KIB, MIB = 1 << 10, 1 << 20
REPETITIONS = 21  # the median leaves out those that create a volume or meet a checkpoint or a drain
new_offsets = itertools.count(100 * KIB, 4 * KIB)


def write_blob(clients, _name, content):
    clients.site.put(content, '002')


def put_object(clients, name, content):
    with clients.site[0].client() as s3:
        s3.put(BUCKET, name, content).must()


def write_block(clients, _name, content):
    clients.disk.write(0, content)
    clients.disk.flush()


def commit_and_write_block(clients, name, content):
    clients.disk.write(2 * MIB, content[:4 * KIB])
    write_block(clients, name, content)


def create(clients, name, _content):
    with clients.files.opened(name, os.O_CREAT | os.O_WRONLY):
        pass


def unlink(clients, name, _content):
    clients.files.unlink(name)


def write_file(clients, name, content):
    clients.write_file(name, content)


def read_file(clients, name, _content):
    clients.read_file(name)


def extract_file(clients, name, content):
    with clients.files.opened(f'tar-{name}', os.O_CREAT | os.O_WRONLY):
        if content:
            clients.files.write(content)
        clients.files.set_attributes(0o755)


def write_and_fsync(clients, _name, content):
    """It overwrites nothing, because a retired needle would begin a checkpoint."""
    with clients.files.opened('database', os.O_CREAT | os.O_WRONLY):
        clients.files.write(content, next(new_offsets))
        clients.files.fsync()


# (operation, bytes, flushes without and with the option).  Rows of one size share their files.
ROWS = [
    (write_blob, 4 * KIB, (1, 1)),
    (put_object, 4 * KIB, (2, 1)),
    (put_object, 100 * KIB, (2, 1)),
    (put_object, MIB, (2, 1)),
    (write_block, MIB, (1, 1)),  # before any small write
    (write_block, 4 * KIB, (1, 0)),
    (commit_and_write_block, MIB // 2, (2, 0)),
    (create, 0, (1, 0)),
    (unlink, 0, (1, 0)),
    (write_file, 8 * KIB, (2, 0)),
    (write_file, 32 * KIB, (3, 0)),
    (write_file, 100 * KIB, (3, 1)),
    (read_file, 100 * KIB, (0, 0)),
    (extract_file, 0, (2, 0)),
    (extract_file, 32 * KIB, (3, 0)),
    (write_and_fsync, 4 * KIB, (1, 0)),
]


def count_flushes(clients, operation, size):
    durations = []
    for i in range(REPETITIONS):
        content, began = os.urandom(size), time.monotonic()
        operation(clients, f'{size}-{i}', content)
        durations.append(time.monotonic() - began)
    return int(statistics.median(durations) / SPINNING_FLUSH_S)


def flushes(c, with_option):
    with SsdSite(o.dfs, with_option=with_option).begin() as site, Clients(site) as clients:
        if with_option:
            site.wait_on_ssd()
        clients.write()
        with disk_fault([node.data for node in site.nodes], 'spinning'):
            for operation, size, expected in ROWS:
                c.equal(f'{operation.__name__}, {size} bytes', count_flushes(clients, operation, size), expected[with_option])


run_cases(checks, [(flushes, False), (flushes, True)])
checks.done()
