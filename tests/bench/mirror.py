#!/usr/bin/env python3
"""Measures a mirror across a link with a round trip of 30 ms, and compares each figure with its target.  Needs root and /dev/net/tun, and
free space for three times --gb and 6 GB more.  Both sites run on this machine, in network namespaces, so they share its CPUs and its disk.

The link is a process that passes packets between two TUN devices, with a delay and a rate.  Only the first run of the large mirror goes
around it, to save time."""
import argparse
import collections
import contextlib
import ctypes
import fcntl
import mmap
import os
import pathlib
import re
import statistics
import struct
import sys
import threading
import time

sys.path.insert(0, os.path.dirname(sys.path[0]))
from kit import dat
from kit.backup.mirror import Mirror
from kit.client import ask
from kit.erasure.steps import LINE_BYTES
from kit.nbd import Disks
from kit.network import CLONE_NEWNET, CLONE_NEWNS, sh
from kit.s3.servers import S3Server
from kit.system import ROOT, free_port, preload, run, temp_dir

HOST_A, HOST_B, DELAY_S, MTU = '192.0.2.1', '192.0.2.2', 0.015, 65000
TUNSETIFF, IFF_TUN_NO_PI = 0x400454ca, 0x1001
FILE_BYTES, CHANGED_BYTES, LONG_S = 1_000_000, 10_000_000, 3600

a = argparse.ArgumentParser(description=__doc__)
a.add_argument('--dfs', default=os.path.join(ROOT, 'dfs'))
a.add_argument('--gb', type=float, default=1, help='the data in the large cluster')
a.add_argument('--mbit', type=int, default=400, help='the rate of the link')
a.add_argument('--seconds', type=int, default=45, help='of writes at half that rate')
a.add_argument('--volumes', type=int, default=2000, help='in the idle cluster')
a.add_argument('--only', default='', choices=['', 'idle', 'large'])
o = a.parse_args()
o.dfs = os.path.abspath(o.dfs)
misses = []


def report(what, figure, target=None, is_met=True):
    print(f'{what}: {figure}' + (f' (target: {target}; {"met" if is_met else "MISSED"})' if target else ''), flush=True)
    misses.extend([what] * (not is_met))


# ---- the link ----

def open_tun(name):
    fd = os.open('/dev/net/tun', os.O_RDWR)
    fcntl.ioctl(fd, TUNSETIFF, struct.pack('16sH', name.encode(), IFF_TUN_NO_PI))
    return fd


def forward(source, sink, counter, offset):
    """One direction.  Its queue has no limit, so nothing is lost."""
    queue, waiting, free_at, total = collections.deque(), threading.Semaphore(0), 0, 0

    def deliver():
        while waiting.acquire():
            due, packet = queue.popleft()
            time.sleep(max(0, due - time.monotonic()))
            with contextlib.suppress(OSError):
                os.write(sink, packet)
    threading.Thread(target=deliver, daemon=True).start()
    with contextlib.suppress(OSError):  # the device goes with its namespace
        while packet := os.read(source, MTU):
            free_at = max(free_at, time.monotonic()) + len(packet) * 8 / (o.mbit * 1e6)
            struct.pack_into('Q', counter, offset, total := total + len(packet))
            queue.append((free_at + DELAY_S, packet))
            waiting.release()


class Link:
    """This process moves to site A.  `wrap` runs a command at site B."""

    def __init__(self):
        if ctypes.CDLL(None, use_errno=True).unshare(CLONE_NEWNS | CLONE_NEWNET) != 0:
            raise OSError(ctypes.get_errno(), 'unshare')
        sh('mount', '--make-rprivate', '/')
        self.handle, self.counter, ends = pathlib.Path(temp_dir(), 'b'), mmap.mmap(-1, 16), [open_tun('tun0'), open_tun('tun1')]
        self.handle.touch()
        sh('unshare', f'--net={self.handle}', 'true')
        self.wrap = ['nsenter', f'--net={self.handle}']
        sh('ip', 'link', 'set', 'tun1', 'netns', str(self.handle))
        for wrap, name, host in ([], 'tun0', HOST_A), (self.wrap, 'tun1', HOST_B):
            sh(*wrap, 'ip', '-batch', '-', script=f'link set lo up\naddress add {host}/24 dev {name}\nlink set {name} mtu {MTU} up\n')
        stop, self.keep_alive = os.pipe()
        if os.fork() == 0:
            os.close(self.keep_alive)
            for i in (0, 1):
                threading.Thread(target=forward, args=(ends[i], ends[1 - i], self.counter, 8 * i), daemon=True).start()
            os.read(stop, 1)
            os._exit(0)

    def bytes(self):
        """In both directions, with all headers."""
        return sum(struct.unpack('QQ', self.counter))


# ---- the sites ----

def server(*options):
    return S3Server(o.dfs, ['-volume.max=5000', '-master.volumeSizeLimitMB=1024', *options], host=HOST_A)


class RemoteMirror(Mirror):
    def __init__(self, source, env=None):
        super().__init__(o.dfs, source.masters, env=env)
        self.port = free_port()

    def run_every(self, seconds):
        self.wrap = link.wrap
        self.start('-keep=1d', f'-every={seconds}s', f'-metricsIp={HOST_B}', f'-metricsPort={self.port}')

    def metric(self, name):
        found = re.search(rf'^dfs_backup_{name}\S* (\d+)', ask(f'{HOST_B}:{self.port}', '/metrics')[2].decode(), re.M)
        return int(found[1]) if found else 0

    def await_runs(self, count):
        goal = self.metric('runs_total') + count
        self.wait('a run', lambda: time.sleep(0.2) or self.metric('runs_total') >= goal, LONG_S)


def must(*argv):
    status, text = run(argv, LONG_S)
    if status != 0:
        raise RuntimeError(text)
    return text


def write_files(s, count, size=FILE_BYTES):
    """Returns the files per second."""
    began = time.monotonic()
    must(o.dfs, 'benchmark', f'-master={s.masters}', '-writeOnly', f'-n={count}', f'-size={size}', f'-list={s.directory}/ids', '-c=8')
    return count / (time.monotonic() - began)


def promoted(m, what):
    b = server('-master.minReplicas=1')
    b.data = b.mdir = str(m.path)
    began = time.monotonic()
    must(o.dfs, 'restore', '-inPlace', b.data)
    with b.up().client() as s3:
        b.wait('an object', lambda: s3.get('pail0', 'key').body == b'object' * 100_000, LONG_S)
    seconds = time.monotonic() - began
    report(f'from -inPlace to the first S3 read, with {what}', f'{seconds:.1f} s', '60 s', seconds <= 60)
    return b


def add_buckets(s, count):
    with s.client() as s3:
        for i in range(count):
            s3.put(s3.create_bucket(f'pail{i}'), 'key', b'object' * (1 if i else 100_000)).must()


def records_since(s, time_ns):
    """Needles and tombstones.  The sizes of the files would also show vacuums."""
    return sum(r.time_ns >= time_ns for x in pathlib.Path(s.data).glob('*.dat') if x.stat().st_size > 8 for r in dat.records(x))


# ---- the measurements ----

def measure_idle_runs():
    trace = pathlib.Path(temp_dir(), 'flushes')
    trace.write_text('0 *; flush *\n'.ljust(LINE_BYTES))
    with server('-s3.partitions=16').up() as s, RemoteMirror(s, {'LD_PRELOAD': preload('stop_at'), 'STOP_AT': str(trace)}) as m:
        add_buckets(s, 64)
        for i in range(100):
            Disks(o.dfs, s.masters).create(f'vm{i}', '1g')
        for i in range(0, o.volumes, 100):
            s.get(f'/vol/grow?collection=c{i}&count=100', LONG_S)
        m.must('-keep=1d')
        m.run_every(5)
        m.await_runs(2)
        for _ in range(20):  # the S3 gateway writes once a minute, until it has swept each new bucket
            began_ns, fetched, flushes, seconds = time.time_ns(), m.metric('fetched_bytes_total'), trace.stat().st_size, []
            while len(seconds) < 3 and m.metric('fetched_bytes_total') == fetched:
                m.await_runs(1)
                seconds.append(m.metric('last_run_seconds'))
            flushes, records = (trace.stat().st_size - flushes) / LINE_BYTES / len(seconds), records_since(s, began_ns)
            if records == 0 and m.metric('fetched_bytes_total') == fetched:
                break
        what = f'{len(list(m.path.glob("*.dat")))} volumes'
        report(f'an idle run with {what}, {re.search(r"The backup has (.*?)[.]", m.output())[1]}', f'at most {max(seconds)} s', '3 s',
               max(seconds) <= 3 and m.metric('failed_runs_total') == 0)
        report('its flushes', f'{flushes:.1f}', '5', flushes <= 5)
        report('the needles that it writes in the cluster', records, 'none', records == 0)
        m.end()
        s.abort()
        promoted(m, f'{what} and {m.stored_bytes() / 1e6:.0f} MB').abort()


def measure_lag(s, m):
    rate, began, lags, written = o.mbit * 1e6 / 8 / 2, time.monotonic(), [], 0
    while (elapsed := time.monotonic() - began) < o.seconds:
        if (count := int(rate * elapsed - written) // FILE_BYTES) > 0:
            write_files(s, count)
            written += count * FILE_BYTES
        lags.append(m.metric('lag_seconds'))
        time.sleep(0.5)
    goal = m.metric('runs_total') + 1
    while m.metric('runs_total') < goal:
        lags.append(m.metric('lag_seconds'))
    report(f'the highest lag at {written / elapsed / 1e6:.1f} MB/s on a link of {o.mbit / 8:.1f} MB/s, with -every 15s',
           f'under {max(lags) + 1} s', '60 s', max(lags) < 60 and m.metric('failed_runs_total') == 0)


def measure_throughput(s, m):
    """The mirror is frozen in the first and the last of four periods. In the others it also fetches what was written in the first."""
    count, rates = max(1000, int(write_files(s, 20_000, 1024) * 7)), {True: [], False: []}
    for is_running in (False, True, True, False):
        m.thaw() if is_running else m.freeze()
        rates[is_running].append(write_files(s, count, 1024))
    m.thaw()
    on, off = statistics.mean(rates[True]), statistics.mean(rates[False])
    report('writes of 1 KB with the mirror running', f'{on:.0f}/s, {on / off:.3f} of the {off:.0f}/s without', '0.9', on / off >= 0.9)


def measure_failback(b, old_directory):
    write_files(b, CHANGED_BYTES // FILE_BYTES)
    back, before, began = RemoteMirror(b), link.bytes(), time.monotonic()
    back.wrap = link.wrap
    status, text = run(back.command_line('-keep=1d', f'-seed={old_directory}'), LONG_S)
    files = sum(x.stat().st_size for x in back.path.glob('*.idx')) // 17
    fetched, allowed = int(re.search(r'fetched (\d+)', text)[1]), CHANGED_BYTES + 33 * files
    report(f'failback after {CHANGED_BYTES:,} changed bytes, with {files:,} files',
           f'{fetched:,} bytes fetched, {link.bytes() - before:,} on the link, {time.monotonic() - began:.0f} s',
           f'the changes and 33 for each file, {allowed:,}, within 1%', status == 0 and fetched <= allowed * 1.01)


def measure_large_cluster():
    with server().up() as s, RemoteMirror(s) as m:
        add_buckets(s, 1)
        write_files(s, int(o.gb * 1e9 / FILE_BYTES))
        began = time.monotonic()
        must(*m.command_line('-keep=1d'))
        report('the first run, without the link', f'{m.stored_bytes() / 1e9:.1f} GB in {time.monotonic() - began:.0f} s')
        m.run_every(15)
        m.await_runs(1)
        measure_lag(s, m)
        measure_throughput(s, m)
        m.end()
        m.must('-keep=1d')
        s.abort()
        with promoted(m, f'{m.stored_bytes() / 1e9:.1f} GB') as b:
            measure_failback(b, s.data)


link = Link()
try:
    for name, measure in ('idle', measure_idle_runs), ('large', measure_large_cluster):
        if o.only in ('', name):
            measure()
finally:
    sh('umount', str(link.handle))
sys.exit(bool(misses))
