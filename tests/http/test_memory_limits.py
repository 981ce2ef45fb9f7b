#!/usr/bin/env python3
"""Bounds of memory: many uploads at once, ten thousand idle connections, clients that send a byte now and then, many
reads, idle volumes, and a start after large needles.
scale: full"""
import os
import random
import resource
import socket
import sys
import threading
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.benchmark import benchmark, complete_and_failed
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.client import ask, get, metric, raw, volumes_of
from kit.expected import ExpectedFiles
from kit.node import Server
from kit.storage.small_server import SmallServer
from kit.strace import thread_names
from kit.wait import wait_for

o = arguments(__doc__)
c = Checks()
SEED = seed_of('http/test_memory_limits')
soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
resource.setrlimit(resource.RLIMIT_NOFILE, (min(20000, hard), hard))

# 64 at once, of 8 MB in memory and of 32 MB in files, through a pool of 64 MB.
s = Server(o.dfs, options=['-volume.poolMB=64', '-master.volumeSizeLimitMB=4096', '-volume.max=20', '-idleTimeout=600'])
s.put(b'x')
before = s.rss_mb('VmRSS')
block = random.Random(SEED).randbytes(1 << 20)
for size_mb, clients in ((8, 64), (32, 24)):
    done, ledger = [], ExpectedFiles()

    def upload(i):
        a = s.assign()
        data = i.to_bytes(4, 'big') + block * size_mb
        for _ in range(200):
            st, h, _ = ask(a['url'], '/' + a['fid'], 'PUT', data, timeout=120)
            if st not in (429, 503):
                break
            time.sleep(min(1, float(h.get('retry-after', 1))))
        if st == 201:
            ledger.wrote('/' + a['fid'], data)
        done.append(st)
    threads = [threading.Thread(target=upload, args=(i,)) for i in range(clients)]
    for t in threads:
        t.start()
    for t in threads:
        t.join()
    c.equal(f'G130 {clients} uploads of {size_mb} MB at once', set(done), {201})
    grown = s.rss_mb() - before
    c.ok(f'G130 memory stayed bounded: {grown:.0f} MB more at most', grown < 64 + 100)
    c.equal(f'G130 {size_mb} MB: they read back', ledger.wrong(s.volume, 4)[:2], [])
c.ok(f'and after reading them: {s.rss_mb() - before:.0f} MB', s.rss_mb() - before < 64 + 100)

# Idle connections.
n = min(10000, resource.getrlimit(resource.RLIMIT_NOFILE)[0] - 200)
path = s.put(b'hello')
rss = s.rss_mb('VmRSS')
idle = []
for i in range(n):
    x = socket.create_connection(tuple(s.volume.split(':')), 10)
    if i % 10 == 0:
        x.sendall(f'GET {path} HTTP/1.1\r\nHost: x\r\n\r\n'.encode())
        x.recv(4096)
    idle.append(x)
wait_for('all connections', lambda: (metric(s.volume, 'SeaweedFS_volumeServer_connections') or 0) >= n)
per = (s.rss_mb('VmRSS') - rss) * 1024 / n
c.ok(f'G138 {n} idle connections cost {per:.2f} KB each', per < 4)
c.equal('and others are served', ask(s.volume, path)[2], b'hello')
for x in idle:
    x.close()
wait_for('them to be gone', lambda: (metric(s.volume, 'SeaweedFS_volumeServer_connections') or 0) < 50)

# Slow clients hold what they sent and no more, and do not keep others out.
rss = s.rss_mb('VmRSS')
slow = []
for _ in range(100):
    a = s.assign()
    x = socket.create_connection(tuple(s.volume.split(':')), 10)
    x.sendall(f"PUT /{a['fid']} HTTP/1.1\r\nHost: x\r\nContent-Length: 8000000\r\n\r\n".encode() + b'z' * 1000)
    slow.append(x)
for _ in range(5):
    time.sleep(0.2)
    for x in slow:
        x.sendall(b'z')
grown = s.rss_mb('VmRSS') - rss
c.ok(f'100 slow uploads cost {grown:.1f} MB', grown < 64 + 20)
t = time.monotonic()
went = 0
while went < 20:
    a = s.assign()
    if ask(a['url'], '/' + a['fid'], 'PUT', os.urandom(50000))[0] != 201:
        break
    went += 1
c.ok(f'beside them honest uploads go through in {time.monotonic() - t:.1f} s', went == 20, f'{went} of 20')
for x in slow:
    x.close()
readers = []
big = s.put(block * 8)
for _ in range(50):
    x = socket.create_connection(tuple(s.volume.split(':')), 10)
    x.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
    x.sendall(f'GET {big} HTTP/1.1\r\nHost: x\r\n\r\n'.encode())
    readers.append(x)
time.sleep(0.5)
c.ok(f'50 readers that do not read: {s.rss_mb("VmRSS") - rss:.1f} MB', s.rss_mb('VmRSS') - rss < 64 + 40)
c.equal('and others are served still', ask(s.volume, path)[2], b'hello')
for x in readers:
    x.close()
c.equal('SIGTERM', s.end(), 0)


def a_huge_length_allocates_nothing(c):
    s = SmallServer(o.dfs)
    s.put(b'x')
    rss = s.rss_mb('VmRSS')
    out, _ = raw(s.volume, f"PUT /{s.assign()['fid']} HTTP/1.1\r\nHost: x\r\nContent-Length: {1 << 62}\r\n\r\n0123456789".encode())
    c.ok('a length of 2^62 is 413', b' 413 ' in out[:20], out[:100])
    c.ok('and allocates nothing', s.rss_mb('VmRSS') - rss < 50, s.rss_mb('VmRSS') - rss)
    s.end()


def reads_do_not_add_memory(c):
    s = SmallServer(o.dfs)
    listed = os.path.join(s.directory, 'l')
    status, text = benchmark(o.dfs, s.full, '-n', '4000', '-c', '16', '-read=false', '-list', listed)
    c.equal('written', (status, complete_and_failed(text)), (0, [(4000, 0)]))
    c.ok('the report says how to remove the files', '`dfs benchmark cleanup -' in text, text[-600:])
    rss = []
    for _ in range(4):
        status, text = benchmark(o.dfs, s.full, '-readOnly', '-n', '20000', '-c', '16', '-list', listed)
        rss.append(s.rss_mb('VmRSS'))
        c.equal('read', (status, complete_and_failed(text)), (0, [(20000, 0)]))
    c.ok(f'60,000 reads more cost no memory: {[round(x, 1) for x in rss]} MB', rss[-1] - rss[0] < 8)
    c.ok('the report says that client and server share the machine', 'client and server shared this machine' in text, text[-900:])
    s.end()


def idle_volumes_cost_little(c):
    s = SmallServer(o.dfs, ['-volume.max=700'])
    s.put(b'x')
    threads, rss = len(thread_names(s.pid)), s.rss_mb('VmRSS')
    get(f'http://{s.master}/vol/grow?count=500&collection=idle', 120)
    wait_for('500 volumes', lambda: len(volumes_of(s.volume)) >= 500)
    added = len(thread_names(s.pid)) - threads
    c.ok('no thread for an idle volume', added < 50, added)  # the loader's thread ends, and pools start theirs on demand
    per = (s.rss_mb('VmRSS') - rss) * 1024 / 500
    c.ok(f'an idle volume costs {per:.1f} KB', per < 40)
    body = get(f'http://{s.volume}/healthz')[2]
    c.ok('healthz stays small', len(body) < 1024)
    s.end()


def a_start_reads_large_needles_in_pieces(c):
    big = 96 << 20
    options = ['-master.volumeSizeLimitMB=400', '-volume.fileSizeLimitMB=200', '-volume.durability=none', '-volume.poolMB=16']
    s = SmallServer(o.dfs, options)
    data = random.Random(SEED).randbytes(1 << 20) * 96
    paths = [s.put(data), s.put(data)]
    c.ok('two needles of 96 MB', all(paths))
    s.kill()
    s = s.again()
    c.ok(f'a start after a kill reads them through a small window: {s.rss_mb():.0f} MB at most', s.rss_mb() < (big >> 20) * 3 // 4)
    c.equal('and they are served', [ExpectedFiles.digest(ask(s.volume, p)[2]) for p in paths], [ExpectedFiles.digest(data)] * 2)
    s.end()


run_cases(c, [a_huge_length_allocates_nothing, reads_do_not_add_memory, idle_volumes_cost_little, a_start_reads_large_needles_in_pieces])
c.done()
