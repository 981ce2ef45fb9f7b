#!/usr/bin/env python3
"""A slow link that loses packets makes clients slower.  It causes no error, no repeated transfer and no exclusion of a server, and a
server that stops is still noticed.
sim: yes"""
import concurrent.futures
import contextlib
import itertools
import os
import pathlib
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import simulation
from kit.checks import Checks, arguments, run_cases
from kit.client import metric
from kit.every_service import BUCKETS, EveryService
from kit.network import make_network
from kit.system import run, temp_dir

MBIT, LOSS_PERCENT, DELAY_MS = 4, 1, 15
DATA = os.urandom(2 << 20)
ALONE_S = len(DATA) * 8 / (MBIT * 1e6)
FILE_BYTES = 512 << 10  # the most that a simulated mount takes
CLIENT_TIMEOUT_S = 30  # that docs/operating.md asks for
SCRIPT_HOST = '10.92.2.1'
FAILURES = 'SeaweedFS_volumeServer_replication_failures_total'

o = arguments(__doc__)
checks = Checks()
if not simulation.ACTIVE:
    checks.skip_all('only the simulation limits the rate of links')


@contextlib.contextmanager
def slow_links():
    hosts = s.nodes + s.extras
    network.limit(hosts, MBIT, LOSS_PERCENT)
    for a, b in itertools.permutations(s.nodes, 2):
        network.delay(a, b, DELAY_MS)
    try:
        yield
    finally:
        network.heal()


def stored_bytes():
    return sum(path.stat().st_size for node in s.nodes for path in pathlib.Path(node.data).rglob('*.dat'))


def members():
    return {volume_id: x['Generation'] for volume_id, x in s.sets().items()}


def timed(function, *args):
    began = time.monotonic()
    return function(*args), time.monotonic() - began


def write_blob(node, data):
    fid = s.assign('002')[0]
    return node.write(fid, data) == 201


def write_object(node, data):
    return node.client().put(BUCKETS[0], 'large', data).status == 200


def write_disk(node, data):
    s.disks[node].write(0, data)
    s.disks[node].flush()
    return True


def write_files(_node, data):
    for at in range(0, len(data), FILE_BYTES):
        with s.mounts[0].opened(f'large{at}', os.O_WRONLY | os.O_CREAT):
            s.mounts[0].write(data[at:at + FILE_BYTES])
    return True


WRITERS = write_blob, write_object, write_disk, write_files


def large_writes_share_a_link(c):
    node = s[0]
    s.wait('the volumes', lambda: all(write(node, DATA[:200000]) for write in WRITERS))
    s.converge()
    generations, before, small = members(), stored_bytes(), []
    with slow_links(), concurrent.futures.ThreadPoolExecutor(len(WRITERS)) as pool:
        writes = {write.__name__: pool.submit(timed, write, node, DATA) for write in WRITERS}
        end = time.monotonic() + 2 * len(WRITERS) * ALONE_S
        while not all(x.done() for x in writes.values()) and time.monotonic() < end:
            small.append(timed(write_blob, node, b'small'))
            time.sleep(0.5)
        c.equal('writes that take twice as long as the link needs', [name for name, x in writes.items() if not x.done()], [])
        network.heal()
    c.equal('writes that fail', [name for name, x in writes.items() if not x.result()[0]], [])
    c.ok('the link is the limit', min(x.result()[1] for x in writes.values()) > ALONE_S)
    c.equal('small writes that fail or wait for the large ones', [x for x in small if not x[0] or x[1] > ALONE_S / 2], [])
    c.ok('nothing is stored twice', stored_bytes() - before < 1.1 * len(s.nodes) * len(WRITERS) * len(DATA))
    c.equal('no server has left a replica set', {x: members()[x] for x in generations}, generations)


def commands_outlast_their_timeout(c):
    directory = pathlib.Path(temp_dir())
    (directory / 'up').write_bytes(DATA)
    fid = s.put(DATA, '002')
    for node in s.nodes:
        simulation.limit_link(SCRIPT_HOST, node.host, MBIT)
        simulation.limit_link(node.host, SCRIPT_HOST, MBIT)
    for words in ['upload', directory / 'up'], ['download', f'-dir={directory}/down', fid]:
        result, seconds = timed(run, [o.dfs, words[0], f'-master={s.masters}', '-timeout=2s', *words[1:]])
        c.equal(f'{words[0]} succeeds at its first attempt', (result[0], ALONE_S < seconds < 1.5 * ALONE_S), (0, True))
    network.heal()
    c.equal('the content', [path.read_bytes() == DATA for path in (directory / 'down').iterdir()], [True])


def a_server_stops_during_a_slow_write(c):
    primary, peer = s.followers()
    fid = s.assign('002')[0]

    def failures():
        return metric(primary.volume, FAILURES) or 0
    before = failures()
    with slow_links(), concurrent.futures.ThreadPoolExecutor(1) as pool:
        write = pool.submit(primary.write, fid, DATA)
        time.sleep(ALONE_S - 1)
        c.equal('no call has failed while the peer ran', failures(), before)
        peer.freeze()
        c.equal('the write succeeds without the peer', write.result(), 201)
    peer.thaw()
    s.converge()


def late_requests_spare_a_later_write(c):
    """A slow write, and a delete behind it, last longer than a client must wait, and the file is written again meanwhile."""
    primary, other = s.followers()
    fid = s.assign('002')[0]
    for peer in s.others(primary):
        simulation.limit_link(primary.host, peer.host, len(DATA) * 8 / (1.5 * CLIENT_TIMEOUT_S * 1e6))
    with concurrent.futures.ThreadPoolExecutor(2) as pool:
        write = pool.submit(primary.write, fid, DATA, 3 * CLIENT_TIMEOUT_S)
        time.sleep(1)
        pool.submit(primary.delete, fid, 3 * CLIENT_TIMEOUT_S)
        time.sleep(CLIENT_TIMEOUT_S)
        c.ok('the first write is still being replicated', not write.done())
        c.equal('the later write', other.write(fid, b'later'), 201)
    network.heal()
    s.converge()
    c.equal('replicas without the later write', [node.host for node in s.nodes if node.read(fid) != b'later'], [])


with make_network() as network, EveryService(o.dfs, network) as s:
    s.up().with_majority().add_clients()
    run_cases(checks, [large_writes_share_a_link, commands_outlast_their_timeout, a_server_stops_during_a_slow_write,
                       late_requests_spare_a_later_write])
checks.done()
