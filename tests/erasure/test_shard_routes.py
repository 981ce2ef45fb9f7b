#!/usr/bin/env python3
"""The routes of a holder, with shard files that this script makes: who may use them, what is stored, and what bad requests get.
scale: asan tsan
sim: yes"""
import os
import pathlib
import random
import socket
import struct
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.client import ask, json_of, metric
from kit.erasure.files import BLOCK_BYTES, SHARD_DIRECTORY, Shard
from kit.keys import Keys, proof
from kit.legacy_volumes import crc32c
from kit.node import Server
from kit.system import preload
from kit.wait import PATIENCE_S, eventually

o = arguments(__doc__)
rng = random.Random(seed_of('shard routes'))
BLOCKS, STUB_BYTES, VOLUME = 13, 56, 900
SMALL_POOL, MORE_THAN_ITS_CHUNKS = '-poolMB=4', 48
KINDS = [(block, crc32c(block)) for block in (rng.randbytes(BLOCK_BYTES) for _ in range(3))]  # a CRC in Python is slow
DATA = b''.join(KINDS[i % len(KINDS)][0] for i in range(BLOCKS))


def manifest(cluster_id, set_id):
    """Of shard 0 of a code 2+1, whose bytes are DATA."""
    table = 3 * b''.join(struct.pack('>I', KINDS[i % len(KINDS)][1]) for i in range(BLOCKS))
    footer = struct.pack('>8s4BIQQQ36sH250sI', b'dfsshard', 1, 2, 1, 0, VOLUME, set_id, 2 * len(DATA) - STUB_BYTES, 1, cluster_id.encode(),
                         0, b'cold', crc32c(table))
    return table + footer + struct.pack('>I', crc32c(footer))


class Holder:
    def __init__(self, *options, **env):
        self.keys = Keys(o.dfs)
        self.control = pathlib.Path(self.keys.directory, 'disk-fault')
        data = os.path.join(os.path.realpath(self.keys.directory), 'data')
        env |= {'LD_PRELOAD': preload('bad_disk'), 'BAD_DISK': str(self.control), 'BAD_DISK_DIR': data}
        self.node = Server(o.dfs, options=[self.keys.option, f'-dir={data}', *options], env=env)
        self.data, self.sockets = pathlib.Path(data), []
        self.node.wait('a volume', lambda: self.node.assign().get('fid'))  # the cluster gets its id with the first one
        self.node.wait('the cluster id', (self.data / 'dfs.cluster').exists)
        self.cluster_id = (self.data / 'dfs.cluster').read_text().split()[0]
        self.uuid = (self.data / 'vol_dir.uuid').read_text().strip()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.control.unlink(missing_ok=True)
        for s in self.sockets:
            s.close()
        self.node.end()

    def call(self, method, set_id, rest='', body=None):
        """(status, body)."""
        target = f'/shards/{set_id:016x}.00{rest}'
        return ask(self.node.volume, target, method, body, proof(self.keys.key, self.node.volume, method, target, body=body or b''))[::2]

    def begin(self, method, set_id, rest, length=0):
        """Sends the head of a request and the first byte of its body, and returns the socket."""
        target = f'/shards/{set_id:016x}.00{rest}'
        headers = {'Host': self.node.volume, 'Content-Length': length,
                   **proof(self.keys.key, self.node.volume, method, target, body=bytes(length))}
        head = ''.join(f'{name}: {value}\r\n' for name, value in headers.items())
        s = socket.create_connection(self.node.volume.split(':'), PATIENCE_S)
        s.sendall(f'{method} {target} HTTP/1.1\r\n{head}\r\n'.encode() + bytes(min(length, 1)))
        self.sockets.append(s)
        return s

    def put(self, set_id, offset, body):
        return self.call('PUT', set_id, f'?dir={self.uuid}&offset={offset}', body)[0]

    def commit(self, set_id, length):
        return self.call('POST', set_id, f'?dir={self.uuid}&length={length}', b'')[0]

    def store(self, set_id, file=None):
        file = file or DATA + manifest(self.cluster_id, set_id)
        return [self.put(set_id, 1000, file[1000:]), self.put(set_id, 0, file[:1000]), self.commit(set_id, len(file))]

    def read(self, set_id, offset, length, more=''):
        return self.call('GET', set_id, f'?offset={offset}&length={length}{more}')

    def files(self):
        return sorted(p.name for p in (self.data / SHARD_DIRECTORY).glob('*'))

    def shard(self, set_id):
        return Shard(set_id, 0, self.node, self.data / SHARD_DIRECTORY / f'{set_id:016x}.00')

    def findings(self):
        return str(json_of(ask(self.node.volume, '/health')[2]))


def a_shard_is_stored_and_read(c):
    with Holder() as h:
        c.equal('stored', h.store(1), [204] * 3)
        c.equal('a commit may be repeated', h.commit(1, h.shard(1).path.stat().st_size), 204)
        c.equal('manifest', h.call('GET', 1, '/manifest'), (200, manifest(h.cluster_id, 1)))
        c.equal('confirmed', h.call('GET', 1, '/confirm')[0], 200)
        ranges = [(0, len(DATA)), (0, 1), (len(DATA) - 1, 1), (BLOCK_BYTES - 1, 2), (1, 4 * BLOCK_BYTES), (7, 16384), (7, 16385)]
        ranges += [(at, rng.randint(1, len(DATA) - at)) for at in rng.sample(range(len(DATA)), 10)]
        for cached in (True, False):
            wrong = []
            for at, n, more in ((*r, more) for r in ranges for more in ('', '&verify=0')):
                if not cached:
                    with open(h.shard(1).path, 'rb') as f:
                        os.posix_fadvise(f.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
                wrong += [(at, n, more)] * (h.read(1, at, n, more) != (200, DATA[at:at + n]))
            c.equal(f'wrong ranges, cached: {cached}', wrong, [])
        c.equal('a file is begun', h.put(2, 0, b'x'), 204)
        h.node.restart()
        h.node.wait_ready()
        c.ok('a crash leaves only the committed shard', eventually(lambda: h.files() == [h.shard(1).path.name]), h.files())
        c.ok('which is served', eventually(lambda: h.read(1, 0, len(DATA)) == (200, DATA)))


def bad_requests_store_nothing(c):
    with Holder() as h:
        whole = DATA + manifest(h.cluster_id, 1)
        for method in ('GET', 'PUT', 'POST'):
            c.equal(f'{method} without the key', ask(h.node.volume, f'/shards/{1:016x}.00?dir={h.uuid}&length=1', method, b'')[0], 401)
        c.equal('a flipped bit', h.store(1, whole[:-1000] + bytes([whole[-1000] ^ 1]) + whole[-999:])[2], 500)
        c.equal('another shard set', h.store(2, whole)[2], 500)
        c.equal('another cluster', h.store(1, DATA + manifest('0b6c1d8e-5f0a-4c39-9d27-3e1f6a7b8c90', 1))[2], 403)
        c.equal('a gap', [h.put(1, 1000, whole[1000:]), h.commit(1, len(whole))], [204, 500])
        c.equal('too short', [h.put(1, 0, whole[:-1]), h.commit(1, len(whole))], [204, 500])
        c.equal('nothing was sent', h.commit(1, len(whole)), 404)
        c.equal('a huge offset', h.put(1, 2**62, b'x'), 413)
        c.equal('no directory', [h.call('PUT', 1, query, b'x')[0] for query in ('', '?dir=none')], [400, 400])
        c.equal('no file is left', h.files(), [])
        c.equal('no such shard', [h.call('GET', 1, rest)[0] for rest in ('?length=1', '/manifest', '/confirm')], [404] * 3)
        h.store(1)
        c.equal('bad paths', [h.call('GET', 1, rest)[0] for rest in ('0', '/', '.tmp', '/confirm/', '?offset=x')], [400] * 5)
        c.equal('bad ranges', [h.read(1, *r)[0] for r in ((0, 0), (len(DATA), 1), (1, len(DATA)), (2**63 - 1, 2**63 - 1))], [416] * 4)


def an_abandoned_file_is_removed(c):
    with Holder() as h:
        c.equal('it is begun', h.put(1, 0, b'x'), 204)
        c.ok('and removed, because the log has no such shard set', eventually(lambda: not h.files()))


def a_corrupt_block_fails_only_its_own_range(c):
    with Holder() as h:
        h.store(1)
        h.shard(1).flip_bit(9 * BLOCK_BYTES + 5)
        c.equal('its range', h.read(1, 9 * BLOCK_BYTES + 100, 1)[0], 500)
        c.equal('a response that has begun is cut', h.read(1, 0, len(DATA))[0], 0)
        c.equal('the blocks before it', h.read(1, 0, 9 * BLOCK_BYTES), (200, DATA[:9 * BLOCK_BYTES]))
        c.ok('it is not confirmed', h.call('GET', 1, '/confirm')[0] in (500, 503))
        c.ok('it is named', eventually(lambda: h.shard(1).path.name in h.findings()), h.findings())
        h.node.restart()
        h.node.wait_ready()
        c.ok('and found again after a restart', eventually(lambda: metric(h.node.volume, 'dfs_volume_shard_bad_blocks') == 1))


def a_disk_that_hangs_blocks_no_request(c):
    with Holder() as h:
        h.store(1)
        h.control.write_text('hang all')
        h.node.wait('the stall', lambda: 'disk_failed' in h.findings())
        c.equal('errors', [h.read(1, 0, 10)[0], h.call('GET', 1, '/confirm')[0], h.put(2, 0, b'x'), h.commit(2, 1)], [503] * 4)
        h.control.unlink()
        c.ok('the shard returns with the disk', eventually(lambda: h.call('GET', 1, '/confirm')[0] == 200))


def queued_reads_take_no_memory(c):
    with Holder(SMALL_POOL) as h:
        h.store(1)
        h.control.write_text('hang read .00')
        reads = [h.begin('GET', 1, '?length=100') for _ in range(MORE_THAN_ITS_CHUNKS)]
        c.ok('a write is not held up', h.put(2, 0, b'x') in (204, 503))  # the disk may count as failed by now
        h.control.unlink()
        c.ok('the reads end with the hang', all(s.recv(12)[9:] in (b'200', b'503') for s in reads))


def a_stop_ends_requests_that_wait_for_memory(c):
    with Holder(SMALL_POOL, '-stopTimeout=0') as h:
        h.store(1)
        for set_id in range(2, 2 + MORE_THAN_ITS_CHUNKS):
            h.begin('PUT', set_id, f'?dir={h.uuid}', length=2)
        h.begin('GET', 1, '?length=100')
        ask(h.node.volume, '/status')
        c.equal('a clean stop', h.node.end(), 0)


def a_stop_waits_for_a_read(c):
    with Holder('-stopTimeout=0') as h:
        h.store(1)
        h.control.write_text('slow read .00')
        h.begin('GET', 1, '?length=100&verify=0')
        ask(h.node.volume, '/status')
        c.equal('a clean stop', h.node.end(), 0)


def errors_of_the_disk(c):
    with Holder() as h:
        h.store(1)
        h.control.write_text('EIO page .00')
        c.equal('an unreadable page', h.read(1, 5000, 100, '&verify=0')[0], 500)
        c.equal('is noted for repair', metric(h.node.volume, 'dfs_volume_shard_bad_blocks'), 1)
        for set_id, call in ((2, 'flush'), (3, 'write')):
            h.control.unlink()
            h.node.wait('a new file', lambda set_id=set_id: h.put(set_id, 0, b'x') == 204)
            h.control.write_text(f'ENOSPC {call} .tmp')
            c.ok(f'a full disk at a {call}', h.put(set_id, 0, b'x') == 507 or h.commit(set_id, 1) == 507)
            c.equal('leaves no file', h.files(), [h.shard(1).path.name])
        h.control.unlink()
        c.ok('a shard is accepted when there is room again', eventually(lambda: h.store(3) == [204] * 3))


checks = Checks()
run_cases(checks, [a_disk_that_hangs_blocks_no_request, a_shard_is_stored_and_read, bad_requests_store_nothing,
                   an_abandoned_file_is_removed, a_corrupt_block_fails_only_its_own_range, queued_reads_take_no_memory,
                   a_stop_ends_requests_that_wait_for_memory, a_stop_waits_for_a_read, errors_of_the_disk], at_once=2)
checks.done()
