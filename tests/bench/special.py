"""Tests that are not a plain benchmark run: slow disks, cold reads, idle connections, start-up."""
import math
import os
import re
import socket
import statistics
import subprocess
import threading
import time

import clients
import fio
import report
import servers
from kit.client import get
from kit.process import Process
from kit.wait import wait_for
from slowdisk import SlowDisk, Unavailable

CLIFF_DIRTY_MB, CLIFF_MB_S, CLIFF_OBJECTS, CLIFF_OBJECT_BYTES = 1024, 120, 4800, 1000000
COLD_OBJECTS, COLD_READS_PER_S, HOT_CONNECTIONS, COLD_CONNECTIONS = 60000, 400, 16, 8
IDLE_CONNECTIONS, BURST_CONNECTIONS = 10000, 8000
START_UP_NEEDLES = 4000000
CLIFF_MEMORY_MB = 3072
CLIFF_FIO_S, CLIFF_PLOT_S = 15, 25


class on_disk:
    """The setup, working in a slow disk for a while."""

    def __init__(self, setup, **disk):
        self.setup, self.outer = setup, setup.folder()
        self.disk = SlowDisk(self.outer, **disk)

    def __enter__(self):
        self.setup.data = os.path.join(self.disk.__enter__(), 'data')
        os.makedirs(self.setup.data)
        return self

    def __exit__(self, *args):
        self.setup.data = self.outer
        self.disk.__exit__(*args)


class bounded_memory:
    """A process with its page cache in so much memory (cgroup v1).  It fills in the first half minute, as that of a node has that
    runs for a day; and pages come from those that it had, not from the host of a virtual machine, which may take its time to make
    them."""

    def __init__(self, pid, mb):
        self.place = f'/sys/fs/cgroup/memory/dfs-bench-{os.getpid()}'
        self.values = ('memory.limit_in_bytes', mb << 20), ('cgroup.procs', pid)

    def __enter__(self):
        try:
            os.mkdir(self.place)
            for name, value in self.values:
                with open(os.path.join(self.place, name), 'w') as f:
                    f.write(f'{value}\n')
        except OSError as e:
            self.__exit__()
            raise Unavailable(f'{self.place}: {e.strerror}') from None

    def __exit__(self, *_):
        for _ in range(50):
            try:
                os.rmdir(self.place)
                return
            except FileNotFoundError:
                return
            except OSError:  # the process is still ending
                time.sleep(0.2)


def steadiness(series, least_s=4):
    """Of whole seconds: the slowest against the median, and against the best three."""
    if len(series) < least_s:
        raise RuntimeError('too short a run to say how steady it was')
    best = statistics.mean(sorted(series)[-3:])
    median = statistics.median(series)
    return {'seconds': len(series), 'slowest': min(series), 'median': median, 'best3': best,
            'slowest_to_median': min(series) / median if median else 0, 'slowest_to_best3': min(series) / best if best else 0,
            'seconds_at_zero': sum(v == 0 for v in series)}


def cliff(setup, _sizes, kind, raid10=False, objects=CLIFF_OBJECTS, stop_s=math.inf):
    """Objects of 1 MB by 16 clients (`dfs benchmark` for both servers) until far more was written than pages may be dirty."""
    with on_disk(setup, dirty_mb=CLIFF_DIRTY_MB, write_mb_s=CLIFF_MB_S, raid10=raid10):
        if kind == 'fio':
            return {'figures': steadiness(fio.flushed_writes_per_second(setup.data, 16, CLIFF_FIO_S))}
        server = servers.start_store(setup, kind)
        with bounded_memory(server.process.p.pid, CLIFF_MEMORY_MB):
            try:
                w = clients.dfs_benchmark(setup, server, 'write', CLIFF_OBJECT_BYTES, objects, 16, stop_s=stop_s)
                return {'write': w, 'figures': steadiness(w['series']), 'rss_mb': server.rss_mb()}
            finally:
                server.stop()


def comparison(o):
    def turn(kind):
        r = cliff(o.setup, None, kind, objects=2 * CLIFF_OBJECTS, stop_s=max(5, CLIFF_PLOT_S * o.scale))
        yield 'cliff', kind, {**clients.rate_of(r['write']), **r['figures'], 'max_ms': r['write']['max'], 'series': r['write']['series']}
    return report.in_rounds(1, ['dfs', 'weed'], turn)


def cliff_raid10(setup, sizes, kind):
    return cliff(setup, sizes, kind, raid10=True)


def drop_pages(paths, stop):
    """Keeps files out of the page cache for as long as the test runs."""
    files = [os.open(p, os.O_RDONLY) for p in paths]
    while not stop.wait(0.05):
        for fd in files:
            os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_DONTNEED)
    for fd in files:
        os.close(fd)


def cold_reads(setup, sizes, kind):
    """Hot small reads alone, and beside clients that read what only a slow disk has."""
    with on_disk(setup, read_iops=COLD_READS_PER_S, image_bytes=4 << 30):
        server = servers.start_store(setup, kind)
        try:
            clients.dfs_benchmark(setup, server, 'write', 1024, COLD_OBJECTS, 64)
            settle = os.path.join(setup.data, 'list.txt')
            os.sync()
            by_volume = {}
            with open(settle) as f:
                for line in f:
                    if not line.startswith('#'):
                        by_volume.setdefault(line.split(',')[0], []).append(line)
            names = sorted(by_volume, key=lambda v: -len(by_volume[v]))
            if len(names) < 2:
                raise RuntimeError('all went to one volume')
            hot, cold = os.path.join(setup.data, 'hot.txt'), os.path.join(setup.data, 'cold.txt')
            with open(hot, 'w') as f:
                f.writelines(by_volume[names[0]][:10000])
            with open(cold, 'w') as f:
                f.writelines(line for v in names[1:] for line in by_volume[v])
            clients.wrk(setup, server, 'get.lua', HOT_CONNECTIONS, 1, [hot])
            alone = clients.wrk(setup, server, 'get.lua', HOT_CONNECTIONS, sizes.wrk_s, [hot])
            dats = [os.path.join(d, f) for d, _, fs in os.walk(setup.data) for f in fs
                    if f.endswith('.dat') and re.search(r'(\d+)\.dat$', f).group(1) != names[0]]
            beside, slow = hot_and_cold(setup, server, hot, cold, dats, sizes.wrk_s)
            return {'figures': {'alone': alone['requests_per_s'], 'beside': beside['requests_per_s'], 'cold': slow['requests_per_s'],
                                'hot_p99_alone_ms': alone['p99'], 'hot_p99_beside_ms': beside['p99'],
                                'failed': alone['failed'] + beside['failed'] + slow['failed']}}
        finally:
            server.stop()


def hot_and_cold(setup, server, hot, cold, dats, seconds):
    stop = threading.Event()
    dropper = threading.Thread(target=drop_pages, args=(dats, stop))
    dropper.start()
    env = clients.wrk_env(setup.data, 'cold.json')
    p = subprocess.Popen(clients.wrk_argv('get.lua', server.url, COLD_CONNECTIONS, seconds + 2, [cold], threads=1),
                         env={**os.environ, **env}, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    try:
        time.sleep(1)
        beside = clients.wrk(setup, server, 'get.lua', HOT_CONNECTIONS, seconds, [hot])
        p.wait(seconds + 30)
    finally:
        p.kill()
        p.wait()
        stop.set()
        dropper.join()
    return beside, clients.wrk_result(env)


def one_get(s, path):
    s.sendall(f'GET /{path} HTTP/1.1\r\nHost: x\r\n\r\n'.encode())
    got = b''
    while b'\r\n\r\n' not in got:
        piece = s.recv(65536)
        if not piece:
            raise RuntimeError('a keep-alive connection was closed')
        got += piece
    head, body = got.split(b'\r\n\r\n', 1)
    if b' 200 ' not in head.splitlines()[0]:
        raise RuntimeError(f'GET /{path}: {head[:60]!r}')
    want = int(re.search(rb'(?i)content-length: (\d+)', head).group(1))
    while len(body) < want:
        body += s.recv(65536)


def idle_connections(setup, _sizes, kind):
    """What a connection costs that has asked once and waits; and whether a burst of connects is all taken."""
    server = servers.start_store(setup, kind)
    held = []
    try:
        clients.dfs_benchmark(setup, server, 'write', 1024, 1000, 16)
        with open(os.path.join(setup.data, 'list.txt')) as f:
            path = next(line.strip() for line in f if not line.startswith('#'))
        before = server.rss_mb('VmRSS')
        for _ in range(IDLE_CONNECTIONS):
            s = socket.create_connection((servers.IP, setup.vport), 10)
            held.append(s)
            one_get(s, path)
        time.sleep(1)
        after = server.rss_mb('VmRSS')
        for s in held:
            s.close()
        held = []
        time.sleep(1)
        taken, seconds = burst(setup.vport, held)
        return {'figures': {'bytes_each': (after - before) * 1048576 / IDLE_CONNECTIONS, 'burst_taken': taken,
                            'burst_asked': BURST_CONNECTIONS, 'burst_s': seconds}}
    finally:
        for s in held:
            s.close()
        server.stop()


def burst(port, held):
    """Connects all at once; how many stand."""
    start = time.monotonic()
    for _ in range(BURST_CONNECTIONS):
        s = socket.socket()
        s.setblocking(False)
        held.append(s)
        s.connect_ex((servers.IP, port))
    taken = 0
    for s in held:
        s.settimeout(10)
        try:
            s.getpeername()
            taken += 1
        except OSError:
            time.sleep(0.001)
            taken += s.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR) == 0
    return taken, time.monotonic() - start


def wait_for_needle(setup, fid, process, seconds=120):
    def there():
        if process.p.poll() is not None:
            raise RuntimeError(process.log_text()[-1000:])
        return get(f'http://{setup.volume}/{fid}', 5)[0] == 200
    wait_for('the volume', there, seconds)


def start_volume_server(setup, data, name):
    process = Process([setup.dfs, 'volume', '-dir', data, '-ip', servers.IP, '-ip.bind', servers.IP, f'-port={setup.vport}',
                           f'-port.grpc={setup.vgrpc}', f'-master={setup.master}'], setup.data, name)
    return process, servers.Running('dfs', process, f'http://{setup.volume}')


def start_up(setup, _sizes, _kind):
    """Memory and CPU time of a needle when a volume server starts with a large volume whose files are in the page cache."""
    setup.check_ports()
    folder = setup.folder()
    empty, full = os.path.join(folder, 'empty'), os.path.join(folder, 'full')
    os.makedirs(empty)
    os.makedirs(full)
    subprocess.run([os.path.join(setup.build, 'tests/bench/make_volume'), os.path.join(full, '1'), str(START_UP_NEEDLES)], check=True)
    i = START_UP_NEEDLES - 1
    fid = f'1,{1000 + i * 7:x}{(i * 2654435761 & 0xffffffff) | 1:08x}'
    process, server = start_volume_server(setup, empty, 'empty')
    servers.wait_for_port(setup.vport)
    time.sleep(0.5)
    base_rss, base_cpu = server.rss_mb('VmRSS'), server.cpu_s()
    process.end()
    figures = {'needles': START_UP_NEEDLES}
    for name in ('first', 'again'):
        start = time.monotonic()
        process, server = start_volume_server(setup, full, name)
        try:
            servers.wait_for_port(setup.vport)
            figures[name + '_port_s'] = time.monotonic() - start
            wait_for_needle(setup, fid, process)
            figures[name + '_s'] = time.monotonic() - start
            cpu = max(server.cpu_s() - base_cpu, 1e-6)
            figures[name + '_rows_per_cpu_s'] = START_UP_NEEDLES / cpu
            figures[name + '_bytes_per_needle'] = (server.rss_mb('VmRSS') - base_rss) * 1048576 / START_UP_NEEDLES
            figures[name + '_peak_bytes_per_needle'] = (server.rss_mb('VmHWM') - base_rss) * 1048576 / START_UP_NEEDLES
        finally:
            process.end()
    return {'figures': figures}


def map_growth(setup, _sizes, _kind):
    """Memory of the index at the worst moment of growing, by the engine's own map."""
    text = subprocess.run([os.path.join(setup.build, 'tests/bench/grow_map'), str(START_UP_NEEDLES)], capture_output=True, text=True,
                          timeout=120, check=True).stdout
    return {'figures': {'peak_bytes_per_needle': float(text)}}
