"""The first read of a large record bypasses the page cache, and reads need little memory.  The cases depend on the real page cache.
tier: gate
scale: every"""
import contextlib
import gzip
import http.client
import json
import os
import pathlib
import random
import socket
import sys
import time
import zlib

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import dat
from kit.checks import Checks, arguments, run_cases
from kit.client import ask
from kit.page_cache import cached_bytes, drop_pages, require_eviction
from kit.s3.client import MIB
from kit.s3.servers import S3Server
from kit.tls import TlsDirectory
from kit.wait import eventually, wait_for

o = arguments(__doc__)
DATA = random.Random(3).randbytes(8 * MIB + 77)  # more than the sockets of a stalled client hold
SHORT = DATA[:MIB + 5]
IDLE_S = 0.3  # more than DIRECT_READ_IDLE_MS


def serving(*options, scheme='http'):
    site = TlsDirectory(o.dfs) if scheme == 'https' else None
    if site:
        options += f'-s3.cert.file={site.path("tls/node.crt")}', f'-s3.key.file={site.path("tls/node.key")}'
    server = S3Server(o.dfs, ['-master.volumeSizeLimitMB=1024', *options], directory=site.directory if site else None)
    server.tls = site.trust if site else None
    return server.up()


def put(server, data, headers=None):
    target = '/' + json.loads(ask(server.master, '/dir/assign', tls=server.tls)[2])['fid']
    assert ask(server.volume, target, 'PUT', data, headers or {}, tls=server.tls)[0] == 201
    server.idle_at = time.monotonic() + IDLE_S
    return target


def get(server, target):
    return ask(server.volume, target, tls=server.tls)[2]


def large_dats(server):
    return [path for path in server.dats().values() if path.stat().st_size > MIB and 'journal' not in path.name]


def evict(server):
    """Also waits until the volume of the last put() no longer counts as being written."""
    time.sleep(max(0, server.idle_at - time.monotonic()))
    wait_for('the eviction', lambda: all(drop_pages(path) for path in large_dats(server)))


def is_cached(server):
    return any(cached_bytes(path) > MIB // 2 for path in large_dats(server))


def corrupt(server, data):
    ((path, record),) = [(path, x) for path in large_dats(server) for x in dat.records(path) if x.data == data]
    dat.flip_bit(path, record)


def only_a_second_read_fills_the_cache(c, scheme):
    with serving(scheme=scheme) as server, server.client() as s3:
        s3.create_bucket('cold')
        s3.put('cold', 'key', DATA).must()
        blob, packed = put(server, SHORT), put(server, gzip.compress(SHORT), {'Content-Encoding': 'gzip'})
        evict(server)
        c.ok('a blob', get(server, blob) == SHORT)
        c.ok('a compressed blob', get(server, packed) == SHORT)
        c.ok('they are not cached', not is_cached(server))
        c.ok('an object', s3.get('cold', 'key').body == DATA)
        c.ok('nor are its chunks', sum(map(cached_bytes, large_dats(server))) < 4 * MIB)
        evict(server)
        c.equal('the checksum of the second read', zlib.crc32(get(server, blob)), zlib.crc32(SHORT))
        c.ok('the second read fills the cache', is_cached(server))


def damage_decides_the_status(c):
    with serving() as server:
        damaged, other = put(server, SHORT), put(server, SHORT[1:])
        corrupt(server, SHORT)
        evict(server)
        c.equal('a wrong cookie', ask(server.volume, f'{other[:-1]}{int(other[-1], 16) ^ 1:x}')[0], 404)
        c.equal('each read of a damaged record', [ask(server.volume, damaged)[0] for _ in range(3)], [500] * 3)


@contextlib.contextmanager
def stalled_get(server, target):
    host, port = server.volume.rsplit(':', 1)
    with socket.socket() as connection, http.client.HTTPResponse(connection) as response:
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 128 << 10)
        connection.connect((host, int(port)))
        connection.sendall(f'GET {target} HTTP/1.1\r\nHost: {host}\r\n\r\n'.encode())
        response.begin()
        yield response


def a_stalled_client_gives_its_buffer_up(c):
    def bypasses_cache():
        other = put(server, SHORT)
        evict(server)
        assert get(server, other) == SHORT
        return not is_cached(server)

    def finds_no_buffer():
        """A stalled client keeps its buffer for only a second, which a slow machine may miss."""
        abandoned, other = put(server, DATA), put(server, SHORT)
        evict(server)
        with stalled_get(server, abandoned):
            assert get(server, other) == SHORT
            return is_cached(server)

    with serving('-volume.poolMB=24') as server:  # 9 MiB of buffers
        target, last = (put(server, DATA) for _ in range(2))
        evict(server)
        with stalled_get(server, target) as response:
            c.ok('a later read gets the buffer', eventually(bypasses_cache))
            c.ok('the stalled client gets the rest', response.read() == DATA)
        c.ok('a read that finds no buffer uses the cache', any(finds_no_buffer() for _ in range(10)))
        c.ok('a client that leaves frees its buffer', eventually(bypasses_cache))
        with stalled_get(server, last):
            c.equal('the server stops while a client has a buffer', server.end(), 0)


def mapped_mib(server):
    total, is_dat = 0, False
    for words in map(str.split, pathlib.Path(f'/proc/{server.pid}/smaps').read_text().splitlines()):
        if not words[0].endswith(':'):
            is_dat = words[-1].endswith('.dat')
        elif words[0] == 'Rss:' and is_dat:
            total += int(words[1])
    return total / 1024


def hot_data_adds_little_to_the_resident_size(c, scheme, limit_mib):
    with serving('-volume.poolMB=4', '-volume.writeCache=on', scheme=scheme) as server, server.client() as s3:
        s3.create_bucket('hot')
        s3.put('hot', 'key', DATA).must()
        blob = put(server, DATA)
        evict(server)
        c.ok('with -writeCache on, the first read fills the cache', get(server, blob) == DATA and is_cached(server))
        c.ok('further reads', all(get(server, blob) == s3.get('hot', 'key').body == DATA for _ in range(6)))
        c.ok('the mapped pages', mapped_mib(server) <= limit_mib, mapped_mib(server))


checks = Checks()
require_eviction(checks)
run_cases(checks, [(only_a_second_read_fills_the_cache, 'http'), (only_a_second_read_fills_the_cache, 'https'), damage_decides_the_status,
                   a_stalled_client_gives_its_buffer_up, (hot_data_adds_little_to_the_resident_size, 'http', 8.5),
                   (hot_data_adds_little_to_the_resident_size, 'https', 0)])
checks.done()
