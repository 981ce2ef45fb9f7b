"""A gateway sends large chunks from the files of the volume server in its own process, and continues by HTTP when it cannot.  The
cases depend on the real page cache.
scale: every"""
import concurrent.futures
import contextlib
import ctypes
import http.client
import mmap
import os
import pathlib
import random
import socket
import ssl
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from kit import dat
from kit.checks import Checks, arguments, run_cases
from kit.client import NoResponse, ask, metric
from kit.s3.client import MIB
from kit.s3.file_buckets import FileBucketServer
from kit.s3.servers import S3Cluster, S3Server
from kit.system import run, temp_dir
from kit.tls import TlsDirectory
from kit.wait import eventually

o = arguments(__doc__)
RWF_NOWAIT = 8
B, CHUNK = 'local', 4 * MIB
OPTIONS = ['-volume.writeCache=on', '-accessLog=access.log']
DATA = random.Random(5).randbytes(4 * CHUNK)  # more than the sockets of a stalled client hold
LAST = DATA[-CHUNK:]


@contextlib.contextmanager
def serving(*options, scheme='http', has_files=False):
    site = TlsDirectory(o.dfs) if scheme == 'https' else None
    if site:
        options += f'-s3.cert.file={site.path("tls/node.crt")}', f'-s3.key.file={site.path("tls/node.key")}'
    server = (FileBucketServer if has_files else S3Server)(o.dfs, [*OPTIONS, *options])
    server.tls = site.trust if site else None
    with server.up(), server.client() as s3:
        s3.create_bucket(B)
        if has_files:
            server.must('fs', 'create', 'team')
            server.must('s3', 'bucket', B, '-fs=team')
        s3.put(B, 'key', DATA).must()
        yield server, s3


def outcome_of_get(s3):
    try:
        r = s3.get(B, 'key')
    except NoResponse:
        return 'incomplete'
    return r.outcome if r.status != 200 else 'right' if r.body == DATA else 'WRONG'


@contextlib.contextmanager
def stalled_get(s3):
    """Yields a function that reads the rest of the response."""
    def finish():
        try:
            return 'right' if response.read() == DATA else 'WRONG'
        except (http.client.IncompleteRead, ConnectionError, ssl.SSLError):
            return 'incomplete'

    with s3.connect() as connection, http.client.HTTPResponse(connection) as response:
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 256 << 10)
        connection.sendall(s3.prepare('GET', B, 'key').head())
        response.begin()
        yield finish


def http_reads(server):
    """How many large responses the volume server has sent."""
    lines = [x.split() for x in pathlib.Path(server.directory, 'access.log').read_text().splitlines()]
    return sum(x[-1] == 'volume' and x[5] == '"GET' and int(x[9]) > MIB // 4 for x in lines)


def open_bytes(server):
    return metric(server.volume, 'SeaweedFS_volumeServer_in_flight_download_size')


def corrupt(server, content):
    for path in server.dats().values():
        for record in dat.records(path):
            if record.data == content:
                dat.flip_bit(path, record)


def evict(server):
    for path in server.dats().values():
        with open(path, 'rb') as f:
            os.fdatasync(f.fileno())
            os.posix_fadvise(f.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


@contextlib.contextmanager
def kept_in_cache(server, s3):
    """A machine may reclaim clean pages at any moment, so this locks them, which needs root.  If a chunk has already lost its mark, the
    read of a byte verifies it again."""
    with contextlib.ExitStack() as stack:
        for path in server.made_dats().values():
            with open(path, 'r+b') as f:
                pages = stack.enter_context(mmap.mmap(f.fileno(), 0))
            ctypes.CDLL(None).mlock(ctypes.byref(ctypes.c_char.from_buffer(pages)), ctypes.c_size_t(len(pages)))
        for at in range(0, len(DATA), CHUNK):
            s3.get(B, 'key', {'Range': f'bytes={at}-{at}'}).must()
        yield


def cached_chunks_need_no_request(c, scheme, has_files=False):
    with serving(scheme=scheme, has_files=has_files) as (server, s3), kept_in_cache(server, s3):
        c.equal('a GET', outcome_of_get(s3), 'right')
        for first, last in ((1, CHUNK - 2), (CHUNK - MIB + 3, 2 * CHUNK + MIB), (len(DATA) - MIB, len(DATA) - 1)):
            c.ok(f'the range {first}-{last}', s3.get(B, 'key', {'Range': f'bytes={first}-{last}'}).body == DATA[first:last + 1])
        with stalled_get(s3):
            c.ok('a download counts as in flight', open_bytes(server) > 0)
        c.ok('until its client disconnects', eventually(lambda: open_bytes(server) == 0))
        c.equal('the exit status', server.end(), 0)
        c.equal('requests to the volume server', http_reads(server), 0)


def a_check_of_every_read_is_not_bypassed(c):
    with serving('-volume.readCheck=always') as (server, s3):
        corrupt(server, DATA[:CHUNK])
        c.equal('a GET', outcome_of_get(s3), (500, 'InternalError'))


def no_chunk_overtakes_another_under_a_limit_of_downloads(c):
    with serving('-volume.concurrentDownloadLimitMB=64') as (server, s3):
        c.equal('a GET', outcome_of_get(s3), 'right')
        c.equal('the exit status', server.end(), 0)
        c.ok('all chunks are requested', http_reads(server) >= len(DATA) // CHUNK)


def a_changed_page_never_completes_a_response(c, scheme):
    """Each chunk has its own server, so that the reaction to the first damage cannot change how the second chunk is read."""
    with serving(scheme=scheme) as (server, s3), kept_in_cache(server, s3):
        corrupt(server, LAST)
        c.equal('in the last chunk', outcome_of_get(s3), 'incomplete')
    with serving(scheme=scheme) as (server, s3), kept_in_cache(server, s3):
        corrupt(server, DATA[:CHUNK])
        c.equal('in the first chunk', outcome_of_get(s3), 'incomplete')
        c.equal('the volume server then verifies the chunk', outcome_of_get(s3), (500, 'InternalError'))


def a_hole_does_not_change_what_was_sent(c):
    """A hole zeroes a part of a cached page in place, so a socket must hold a copy."""
    with serving() as (server, s3), kept_in_cache(server, s3), stalled_get(s3) as finish:
        early = DATA[20000:21000]
        for path in server.dats().values():
            if (offset := path.read_bytes().find(early)) >= 0:
                c.equal('the hole', run(['fallocate', '--punch-hole', '-o', str(offset), '-l', str(len(early)), path]), (0, ''))
        c.equal('the response', finish(), 'right')


def a_read_outlasts_the_cache(c, scheme):
    with serving(scheme=scheme) as (server, s3):
        with stalled_get(s3) as finish:
            evict(server)
            c.equal('the pages are evicted during a GET', finish(), 'right')
        c.equal('the next one', outcome_of_get(s3), 'right')
        with stalled_get(s3) as finish:
            corrupt(server, LAST)
            evict(server)
            c.equal('they are also corrupt on disk', finish(), 'incomplete')


def the_needles_of_files_are_read_in_the_same_way(c):
    if o.scale == 'full':
        cached_chunks_need_no_request(c, 'http', has_files=True)
    with serving(has_files=True) as (server, s3), stalled_get(s3) as finish:
        evict(server)
        c.equal('the pages are evicted during a GET', finish(), 'right')


def a_stalled_client_holds_no_file(c, scheme):
    with serving(scheme=scheme) as (server, s3):
        with stalled_get(s3) as finish:
            c.ok('the chunks are closed', eventually(lambda: open_bytes(server) == 0))
            c.equal('the response', finish(), 'right')
        c.ok('it has continued by HTTP', eventually(lambda: http_reads(server) > 0))


def vacuum(c, server):
    for volume_id, path in server.dats().items():
        if (before := path.stat()).st_size > CHUNK:
            garbage = f'{volume_id},0fffffff12345678'
            c.equal('some garbage', (ask(server.volume, '/' + garbage, 'PUT', b'x')[0], server.delete(garbage)), (201, 202))
            server.must('vacuum', str(volume_id))
            c.ok('a file is replaced', path.stat().st_ino != before.st_ino)


def a_read_outlasts_a_vacuum(c):
    with serving() as (server, s3), stalled_get(s3) as finish:
        vacuum(c, server)
        c.equal('the response', finish(), 'right')


def several_loops_read_during_changes(c):
    def read():
        with server.client() as s3:
            outcomes = {outcome_of_get(s3)}
            while not changes.done():
                outcomes.add(outcome_of_get(s3))
            return outcomes | {outcome_of_get(s3)}

    def change():
        s3.put(B, 'key', DATA).must()
        vacuum(c, server)

    with serving('-s3.loops=4', '-stopTimeout=1') as (server, s3), contextlib.ExitStack() as stalled:
        with concurrent.futures.ThreadPoolExecutor(5) as pool:
            changes = pool.submit(change)
            readers = [pool.submit(read) for _ in range(4)]
        changes.result()
        c.equal('the responses', [x.result() for x in readers], [{'right'}] * 4)
        s3.put(B, 'key', DATA).must()
        for _ in range(4):
            stalled.enter_context(stalled_get(s3))
        c.ok('stalled clients hold files', open_bytes(server) > 0)
        c.equal('the exit status of a stop', server.end(), 0)


def other_replicas_take_over(c):
    with S3Cluster(o.dfs, OPTIONS).up() as cluster, cluster[0].client() as s3:
        s3.create_bucket(B)
        s3.put(B, 'key', DATA).must()
        with stalled_get(s3) as finish:
            corrupt(cluster[0], LAST)
            evict(cluster[0])
            c.equal('the local replica is corrupt on disk', finish(), 'right')
        with stalled_get(s3) as finish:
            cluster[0].kill()
            c.equal('the process is killed', finish(), 'incomplete')
        with cluster[1].client() as other:
            c.equal('another gateway', outcome_of_get(other), 'right')


def reads_without_waiting():
    """Not every Python has this call."""
    byte = ctypes.create_string_buffer(1)
    vector = (ctypes.c_size_t * 2)(ctypes.addressof(byte), 1)
    with open(os.path.join(temp_dir(), 'probe'), 'w+b', buffering=0) as f:
        f.write(b'x')
        return ctypes.CDLL(None).preadv2(f.fileno(), vector, 1, ctypes.c_int64(0), RWF_NOWAIT) == 1


checks = Checks()
if not reads_without_waiting():
    checks.skip_all('the file system of temporary files lacks RWF_NOWAIT')
run_cases(checks, [several_loops_read_during_changes, (a_read_outlasts_the_cache, 'http'), (a_read_outlasts_the_cache, 'https')])
run_cases(checks, [the_needles_of_files_are_read_in_the_same_way])
if o.scale == 'full':
    for case in cached_chunks_need_no_request, a_changed_page_never_completes_a_response, a_stalled_client_holds_no_file:
        run_cases(checks, [(case, 'http'), (case, 'https')])
    run_cases(checks, [a_check_of_every_read_is_not_bypassed, a_read_outlasts_a_vacuum, other_replicas_take_over,
                       no_chunk_overtakes_another_under_a_limit_of_downloads, a_hole_does_not_change_what_was_sent])
checks.done()
