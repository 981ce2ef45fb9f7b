#!/usr/bin/env python3
"""Tests GET and HEAD of files in coded volumes, with holders that are healthy, dead, stalled, unreachable or corrupt.
scale: every
sim: yes"""
import concurrent.futures
import gzip
import itertools
import json
import os
import pathlib
import random
import re
import shutil
import socket
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.client import BINARY, ask, form, metric, wrong_cookie
from kit.cluster import MASTER_OPTIONS, SERVER_OPTIONS
from kit.dat import volume_of
from kit.erasure.cluster import CodedCluster
from kit.erasure.files import BLOCK_BYTES, is_coded, shards_of
from kit.keys import Keys
from kit.network import make_network
from kit.node import Master, VolumeServer
from kit.system import run, temp_dir
from kit.tls import TlsDirectory
from kit.wait import PATIENCE_S, wait_for

o = arguments(__doc__)
checks = Checks()
seed = seed_of('coded reads')

RECONSTRUCTIONS = 'dfs_volume_shard_reconstructions_total'
PIECE_BYTES = 256 << 10


def upload_all_kinds(s, rng):
    """Files in one volume that take every branch of the read path.  Returns their ids."""
    volume_id, files = s.fill(rng, [300, 4096, 70_000, PIECE_BYTES - 40, PIECE_BYTES, 900_000, *[1] * 7])
    fids = list(files)
    text = rng.randbytes(400_000).hex().encode()
    chunks = {'name': 'whole.bin', 'size': 970_000,
              'chunks': [{'fid': fids[2], 'offset': 0, 'size': 70_000}, {'fid': fids[5], 'offset': 70_000, 'size': 900_000}]}
    uploads = [
        ('', *form(rng.randbytes(5000), 'small.png', 'image/x-test')),
        ('', *form(rng.randbytes(600_000), 'large.bin', 'video/x-test')),
        *(('', *form(gzip.compress(text[:n]), f'{n}.txt', 'text/plain', head=['Content-Encoding: gzip']))
          for n in (3000, 200_000, 800_000)),
        ('', rng.randbytes(300_000), BINARY | {'Seaweed-Color': 'green'}),
        ('?cm=true', *form(json.dumps(chunks).encode(), 'whole.bin')),
    ]
    for fid, (query, body, headers) in zip(fids[6:], uploads, strict=True):
        s.wait(f'the upload of {fid}', lambda path=f'/{fid}{query}', b=body, h=headers:
               ask(s.reader(volume_id).volume, path, 'POST', b, h)[0] in (201, 204))
    return fids


def response(s, server, method, path, headers):
    """(status, headers, body) without what differs between two equal responses.  Errors of the server are retried."""
    def once():
        status, head, body = ask(server.volume, path, method, None, dict(headers))
        return 0 < status < 500 and 'x-dfs-stale' not in head and (status, head, body)
    status, head, body = s.wait(f'{method} {path} {headers}', once)
    if boundary := re.search(r'boundary=(\w+)', head.get('content-type', '')):
        head['content-type'], body = 'multipart', body.replace(boundary[1].encode(), b'')
    return status, {k: v for k, v in head.items() if k not in ('date', 'x-amz-request-id')}, body


def requests_for(s, server, fid):
    etag = response(s, server, 'GET', '/' + fid, ())[1]['etag']
    ranges = ('0-0', '100-', '-50', '262000-525000', '200-299,0-9,530000-530099', '99999999-')
    plain = [(), (('Accept-Encoding', 'gzip'),), (('If-None-Match', etag),), (('If-Match', '"0"'),)]
    return [*((method, '/' + fid, h) for method in ('GET', 'HEAD') for h in plain), ('GET', '/' + wrong_cookie(fid), ()),
            *(('GET', '/' + fid, (('Range', 'bytes=' + r),)) for r in ranges)]


def differing(s, server, before):
    return [q for q, want in before.items() if response(s, server, *q) != want]


def only_holders(s, volume_id):
    return [v for v in s.servers() if v not in s.full(volume_id)]


def read_until_counted(s, server, counter, read):
    """Repeats read() until the server's counter has risen, because a replica without a lease passes its reads on to a peer.
    Returns all that read() has found wrong."""
    wrong = []
    s.wait(counter, lambda: wrong.extend(filter(None, read())) or metric(server.volume, counter))
    return wrong


def responses_do_not_change(c):
    with CodedCluster(o.dfs).up() as s:
        fids = upload_all_kinds(s, random.Random(seed))
        volume_id = volume_of(fids[0])
        server = s.converge().reader(volume_id)
        before = {q: response(s, server, *q) for fid in fids for q in requests_for(s, server, fid)}
        c.equal('the statuses', {r[0] for r in before.values()}, {200, 206, 304, 404, 412, 416})
        s.set_code('2+1')
        s.encode(volume_id)
        s.wait_coded(volume_id)
        server = s.full(volume_id)[0]
        c.equal('with all shards', differing(s, server, before), [])
        victim = next(x.server for x in s.shards() if x.number < 2 and x.server != server)
        victim.kill()
        c.equal('without a data shard', differing(s, server, before), [])
        c.ok('which was reconstructed', metric(server.volume, RECONSTRUCTIONS) > 0)
        next(v for v in s.servers() if v != server).kill()
        statuses = [ask(server.volume, '/' + fid)[0] for fid in fids]
        c.ok('without two shards, a file is served or unavailable', 503 in statuses and set(statuses[:-1]) <= {0, 200, 503},
             statuses)
        c.ok('and a chunked one is not reported as absent', statuses[-1] != 404)
        c.equal('the servers stop cleanly', s.end(), {})


def offset_in(shard, data):
    return shard.path.read_bytes().find(data[:64])


def corrupt_bytes_are_never_served(c):
    with CodedCluster(o.dfs).up() as s:
        volume_id, files = s.coded_volume(random.Random(seed), '2+1', sizes=[4096, 700_000] * 2 + [1_500_000])
        shards, (small, large, lost_small, lost_large, _) = s.shards(), files
        for fid in (small, large):
            shards[0].flip_bit(offset_in(shards[0], files[fid][len(files[fid]) // 2:]))
        c.equal('one corrupt shard', s.wrong_files(files), {})
        lost = {lost_small: 0, lost_large: 600_000}
        places = [offset_in(shards[0], files[fid][at:]) for fid, at in lost.items()]
        for shard in shards[:2]:  # so that neither repairs its block before the other one is corrupt
            shard.server.freeze()
        for shard, at in itertools.product(shards[:2], places):
            shard.flip_bit(at)
        for shard in shards[:2]:
            shard.server.thaw()
        server = s.converge().full(volume_id)[0]
        for fid, at in lost.items():
            def ends(path='/' + fid, headers=None):
                return s.wait('a final status', lambda: (status := ask(server.volume, path, headers=headers)[0]) != 503 and [status])[0]
            c.equal('two corrupt shards fail a range', ends(headers={'Range': f'bytes={at}-{at + 9}'}), 500)
            c.ok('and fail or cut the whole file', ends() in (0, 500))
        intact = ('Range', f'bytes={2 * BLOCK_BYTES}-{3 * BLOCK_BYTES}'),
        c.equal('but not its other blocks', response(s, server, 'GET', '/' + lost_large, intact)[2],
                files[lost_large][2 * BLOCK_BYTES:3 * BLOCK_BYTES + 1])
        c.equal('nor other files', s.wrong_files({small: files[small]}), {})


def begin_download(server, fid):
    """A socket with a small buffer, from which only the status 200 has been read."""
    def once():
        sock = socket.socket()
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        sock.settimeout(PATIENCE_S)
        sock.connect((server.host, server.port))
        sock.sendall(f'GET /{fid} HTTP/1.1\r\nHost: dfs\r\nConnection: close\r\n\r\n'.encode())
        return sock if sock.recv(12) == b'HTTP/1.1 200' else sock.close()
    return wait_for(f'a download of {fid}', once)


def finish_download(sock):
    with sock, sock.makefile('rb') as f:
        return f.read().partition(b'\r\n\r\n')[2]


def a_stalled_holder_is_not_waited_for(c):
    with CodedCluster(o.dfs).up() as s:
        volume_id, files = s.coded_volume(random.Random(seed), '2+1', sizes=[4096, 1_000_000] * 4)
        server = s.full(volume_id)[0]
        c.equal('healthy', s.wrong_files(files, [server]), {})
        victim = next(x.server for x in s.shards() if x.number < 2 and x.server != server)
        victim.freeze()
        with concurrent.futures.ThreadPoolExecutor(16) as pool:
            c.equal('stalled', [x for x in pool.map(lambda _: s.wrong_files(files, [server]), range(16)) if x], [])
        c.ok('the reads were hedged', metric(server.volume, 'dfs_volume_shard_hedges_total') > 0)
        for fid in files:
            begin_download(server, fid).close()
        downloads = [begin_download(server, fid) for fid in files]
        c.equal('the server stops during downloads', server.end(), 0)
        for sock in downloads:
            sock.close()
        victim.thaw()


def a_peer_serves_what_is_out_of_reach(c):
    with make_network(namespaces=False) as network, CodedCluster(o.dfs, servers=0) as s:
        for _ in range(4):
            network.connect(s.add_server(host=network.new_host()))
        volume_id, files = s.up().coded_volume(random.Random(seed), '3+1', sizes=[4096, 300_000] * 3)
        server = s.converge().full(volume_id)[0]
        for holder in only_holders(s, volume_id):
            network.cut(server, holder)
        with concurrent.futures.ThreadPoolExecutor(len(files)) as pool:
            wrong = read_until_counted(s, server, 'dfs_volume_shard_read_failures_total',
                                       lambda: pool.map(lambda f: s.wrong_files({f: files[f]}, [server]), files))
        c.equal('wrong files, although the shards did not suffice', wrong, [])


def wide_codes_survive_their_losses(c, code):
    k, m = map(int, code.split('+'))
    with CodedCluster(o.dfs, servers=k + m).up() as s:
        volume_id, files = s.coded_volume(random.Random(seed), code, sizes=[4096, 70_000, 900_000] * 2)
        s.wait_coded(volume_id, replicas=m + 1)
        server = s.full(volume_id)[0]
        for victim in [x.server for x in s.shards() if x.server != server][:m]:
            victim.kill()
        c.equal('wrong reconstructed files', read_until_counted(s, server, RECONSTRUCTIONS, lambda: [s.wrong_files(files, [server])]), [])


def a_download_outlasts_its_shard_set(c):
    with CodedCluster(o.dfs, server_options=['-idleTimeout=3600']).up() as s:
        volume_id, files = s.coded_volume(random.Random(seed), '2+1', sizes=[3_000_000, 4096])
        fid, former = next(iter(files)), s.shard_sets()
        c.equal('before', s.wrong_files(files), {})
        sock = begin_download(s.full(volume_id)[0], fid)
        s.encode(volume_id)
        s.wait_shards('2+1', other_than=former)
        c.ok('the rest arrives', finish_download(sock) == files[fid])


def with_keys_and_tls(c):
    site, keys, rng = TlsDirectory(o.dfs), Keys(o.dfs), random.Random(seed)
    with open(site.path('security.toml'), 'a') as f:
        f.write(pathlib.Path(keys.toml).read_text())
    shutil.copy(keys.file, site.directory)
    master = Master(o.dfs, site.directory, [*MASTER_OPTIONS, '-growth.copy2=1'], keys.env, wait=False)
    servers = [VolumeServer(o.dfs, master.full, site.directory, [*SERVER_OPTIONS, f'-rack=r{i}'], keys.env, f'v{i}', wait=False)
               for i in range(3)]

    def must(*words):
        said = []
        wait_for(f'dfs {words}', lambda: said.append(run([o.dfs, *words, '-master=' + master.full], cwd=site.directory)) or said[-1][0] == 0,
                 explain=lambda: said[-1][1])
        return said[-1][1]

    def fetched(fid):
        directory = temp_dir()
        must('get', '-dir=' + directory, fid)
        return next(pathlib.Path(directory).iterdir()).read_bytes()
    try:
        files = {}
        for size in (4096, 100_000, 1_000_000):
            pathlib.Path(site.path('file.bin')).write_bytes(data := rng.randbytes(size))
            files[re.search(r'\d+,[0-9a-f]{10,}', must('put', '-replication=010', '-collection=cold', 'file.bin'))[0]] = data
        must('ec', 'policy', '-collection=cold', '-code=2+1', '-domain=rack', '-apply')
        for volume_id in set(map(volume_of, files)):
            must('ec', 'encode', str(volume_id), '-wait')
            c.ok('a replica is coded', any(is_coded(v.dats()[volume_id]) for v in servers if volume_id in v.dats()))
        c.ok('with all shards', {fid: fetched(fid) for fid in files} == files)
        next(v for v in servers if any(x.number == 0 for x in shards_of(v))).kill()
        c.ok('without one', {fid: fetched(fid) for fid in files} == files)
    finally:
        for node in (master, *servers):
            node.abort()


run_cases(checks, [responses_do_not_change, corrupt_bytes_are_never_served, a_stalled_holder_is_not_waited_for,
                   a_peer_serves_what_is_out_of_reach, (wide_codes_survive_their_losses, '4+2'), (wide_codes_survive_their_losses, '10+4'),
                   a_download_outlasts_its_shard_set, with_keys_and_tls], 2)
checks.done()
