#!/usr/bin/env python3
"""Measures the cost of tokens and TLS, and the effect of abusive clients on memory and on a normal client."""
import argparse
import base64
import contextlib
import hmac
import json
import os
import signal
import statistics
import subprocess
import time

import clients
import report
from masters import ratio_row, spread
from report import Row
from servers import ROOT, Running, Setup, start_nginx
from kit.security.bad_clients import FULL, BadClients, bound_mb
from kit.client import get
from kit.node import Server
from kit.system import temp_dir
from kit.tls import BYTES, TlsDirectory, exchange

CIPHER = 'TLS_AES_128_GCM_SHA256'
ROUND_S = 0.17  # wrk looks every 0.1 s whether it is to end
ROUNDS = 24
FILES = 64
HOLD_S = 5
CORES = sorted(os.sched_getaffinity(0))
OURS, THEIRS = CORES[:-1] or CORES, CORES[-1:]


@contextlib.contextmanager
def on_cores(cores):
    """The block runs on these cores, and what it starts stays there."""
    before = os.sched_getaffinity(0)
    os.sched_setaffinity(0, cores)
    try:
        yield
    finally:
        os.sched_setaffinity(0, before)


def write_list(directory, lines):
    path = os.path.join(directory, 'list.txt')
    with open(path, 'w') as f:
        f.writelines(line.lstrip('/') + '\n' for line in lines)
    return path


def takes_sigint(pid):
    with open(f'/proc/{pid}/status') as f:
        return any(line.startswith('SigCgt') and int(line.split()[1], 16) >> (signal.SIGINT - 1) & 1 for line in f)


@contextlib.contextmanager
def load(url, connections, script, *arguments):
    """wrk runs beside the block; afterwards the dict has what it measured.  The first argument is a file in a directory of the run."""
    env, result = clients.wrk_env(os.path.dirname(arguments[0])), {}
    with subprocess.Popen(clients.wrk_argv(script, url, connections, clients.LIMIT_S, arguments, threads=1), env={**os.environ, **env},
                          stdout=subprocess.DEVNULL) as wrk:
        try:
            while wrk.poll() is None and not takes_sigint(wrk.pid):
                time.sleep(0.002)
            yield result
        finally:
            wrk.send_signal(signal.SIGINT)
    if wrk.returncode == 0:
        result.update(clients.wrk_result(env))
    if not result or result['failed']:
        raise RuntimeError(f'wrk: status {wrk.returncode}, {result}')


def request_us(server, round_s, *script):
    for seconds in (round_s, 4):  # a machine may stand still for a whole round
        before = server.cpu_s()
        with load(server.url, 16, *script) as result:
            time.sleep(seconds)
        if result['n']:
            return clients.per_request_us(server.cpu_s() - before, result['n'])
    raise RuntimeError(f'{server.kind} does not answer')


def get_us(server, names):
    # Handshakes must be a small part of a round.
    return request_us(server, ROUND_S + 0.8 * server.url.startswith('https'), 'get.lua', names)


def in_turns(measure, rounds, *servers_and_lists):
    """For each server its us of CPU a request, round by round, after one that warms up.  Stops them."""
    runs = [(server, names, []) for server, names in servers_and_lists]
    try:
        for i in range(1 + rounds):
            for server, names, figures in runs[::-1] if i % 2 else runs:
                figures.append(measure(server, names))
    finally:
        for server, _, _ in runs:
            server.stop()
    return [figures[1:] for _, _, figures in runs]


def token(key, fid):
    def text(data):
        return base64.urlsafe_b64encode(data).rstrip(b'=')
    claims = json.dumps({'fid': fid, 'exp': int(time.time()) + 600}, separators=(',', ':'))
    signed = text(b'{"alg":"HS256","typ":"JWT"}') + b'.' + text(claims.encode())
    return (signed + b'.' + text(hmac.digest(key.encode(), signed, 'sha256'))).decode()


def store_with(dfs, read_key=None, size=1024):
    directory = temp_dir()
    key_file = os.path.join(directory, 'cluster.key')
    with open(os.open(key_file, os.O_WRONLY | os.O_CREAT, 0o600), 'w') as f:
        f.write(os.urandom(32).hex() + '\n')
    s = Server(dfs, directory, ['-volume.max=60'],
                   env={'WEED_JWT_SIGNING_READ_KEY': read_key, 'WEED_CLUSTER_KEY_FILE': key_file} if read_key else {})
    paths = [s.put(os.urandom(size)) for _ in range(FILES)]
    if get(f'http://{s.volume}{paths[0]}')[0] != (401 if read_key else 200):
        raise RuntimeError('the store does not ask for tokens as it was told to')
    return Running('dfs', s, f'http://{s.volume}'), write_list(directory, [f'{p} {token(read_key, p[1:])}' if read_key else p for p in paths])


def token_row(setup):
    closed, opened = in_turns(get_us, 2 * ROUNDS, store_with(setup.dfs, os.urandom(32).hex()), store_with(setup.dfs))
    return Row('additional CPU per 1 KB GET with a token', 2, statistics.median(a - b for a, b in zip(closed, opened)),
               unit=' us', detail=f"{spread(closed, 'us')}, without {spread(opened, 'us')}")


def tls_row(setup, size, name, target):
    site = TlsDirectory(setup.dfs)
    s = site.server()
    names = write_list(site.directory, [site.put(s.master, os.urandom(size + i)) for i in range(FILES)])
    kernel = json.loads(site.ask(s.volume, '/status')[1])['Tls']['Kernel']
    ours, nginx = Running('dfs', s, f'https://{s.volume}'), start_nginx(setup, size, FILES, site.path('tls'))
    for server in (ours, nginx):
        with site.connect(server.url.removeprefix('https://')) as t:
            if t.cipher()[0] != CIPHER:
                nginx.stop()
                raise RuntimeError(f'{server.kind} speaks {t.cipher()}')
    return ratio_row(f"CPU per {name} GET over persistent TLS, dfs : nginx ({'with' if kernel else 'without'} kernel TLS)", target,
                     *in_turns(get_us, ROUNDS // 4, (ours, names), (nginx, os.path.join(setup.data, 'list.txt'))))


def compute():
    end = time.monotonic() + HOLD_S / 2
    while time.monotonic() < end:
        pass


def timed_row(what, request):
    began = time.monotonic()
    status, _ = request()
    return Row(what, None, time.monotonic() - began, unit=' s', digits=3, detail=f'status {status}')


def bad_client_rows(dfs):
    site = TlsDirectory(dfs)
    with on_cores(OURS):
        s = site.server('-idleTimeout=600', f'-volume.loops={len(OURS)}')  # the first must not be closed before the last has come
    paths, writer = [site.put(s.master, os.urandom(1024)) for _ in range(FILES)], site.client(s.volume)
    names, bad = write_list(site.directory, paths), BadClients(site, s, FULL)
    exchange(writer, paths[0])

    def reader_beside(action):
        with on_cores(OURS), load(f'https://{s.volume}', 2, 'paced.lua', names) as result, on_cores(THEIRS):
            action()
        return result

    def p99_row(what, r, target=3):
        return Row(f'p99 latency of a normal reader, while they {what} : idle', target, report.quotient(r['p99'] or None, quiet['p99']),
                   detail=f"{r['p99']:.3f} ms : {quiet['p99']:.3f} ms; median {r['p50']:.3f} ms, {r['n']:,} reads")

    quiet, computing, arriving, beginning = map(reader_beside, (lambda: time.sleep(HOLD_S), compute, bad.arrive, bad.begin))
    with contextlib.closing(bad):
        newcomer = timed_row('a new connection and a GET, during the stalled handshakes', lambda: site.ask(s.volume, paths[0]))
        holding = reader_beside(lambda: time.sleep(HOLD_S))
        held = len(os.listdir(f'/proc/{s.pid}/fd'))
        write = timed_row('a PUT of 1 KB, during the stalled uploads', lambda: exchange(writer, paths[0], 'PUT', os.urandom(1024), BYTES))
        memory = s.rss_mb()
    s.end()
    return [Row('peak memory with abusive clients', round(bound_mb(FULL)), memory, unit=' MiB', digits=0, detail=f'{held:,} descriptors open'),
            p99_row('start handshakes as fast as they can', arriving), p99_row('fill all their sockets', beginning),
            p99_row('keep their connections open', holding),
            p99_row('only use CPU (control)', computing, None), newcomer, write]


def main():
    a = argparse.ArgumentParser(description=__doc__)
    a.add_argument('--build', default=os.path.join(ROOT, 'build/release'), type=os.path.abspath)
    a.add_argument('--results', default='')
    o = a.parse_args()
    setup = Setup(os.path.join(o.build, 'dfs'), o.build, 19400)
    rows = [token_row(setup), tls_row(setup, 1024, '1 KB', 1.3), tls_row(setup, 1 << 20, '1 MB', 1.1), *bad_client_rows(setup.dfs)]
    method = (f'CPU time is the median of {ROUNDS // 4} to {2 * ROUNDS} short alternating rounds; dfs and nginx use {CIPHER}. '
              f'The abusive clients all connect at once over TLS: {FULL.drips:,} send their headers slowly, {FULL.handshakes:,} stall in the '
              f'handshake, {FULL.readers} stop reading a file of {FULL.file_mb} MB, {FULL.floods} send endless headers, {FULL.uploads:,} '
              f'stall in an upload, and one writes and reads a gzip file that expands to {FULL.gzip_mb} MB. Slow headers and handshakes go to '
              'the HTTP and gRPC ports of both daemons, and endless headers to both HTTP ports. These clients have their own loopback '
              'address and core. The normal reader shares the other cores with the server, has two connections and pauses 1 ms before '
              'each read.')
    report.publish(o.results, 'Security', method, report.table_of(rows))


if __name__ == '__main__':
    main()
