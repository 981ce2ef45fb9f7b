#!/usr/bin/env python3
"""Measures what tokens and TLS cost, and what bad clients do to memory and to an honest client.

With --results only its own section of that page is written anew.  Nothing fails because a machine is slow."""
import argparse
import base64
import contextlib
import hmac
import json
import os
import statistics
import subprocess
import time

import clients
import report
from masters import ratio_row, spread
from report import Row
from servers import ROOT, Running, Setup, rig, start_nginx

from bad_clients import FULL, BadClients, bound_mb
from tls_kit import BYTES, Site, exchange

CIPHER = 'TLS_AES_128_GCM_SHA256'
ROUNDS = 5
FILES = 64
HOLD_S = 5


def write_list(folder, lines):
    path = os.path.join(folder, 'list.txt')
    with open(path, 'w') as f:
        f.writelines(line.lstrip('/') + '\n' for line in lines)
    return path


def whole(result):
    if result['failed']:
        raise RuntimeError(f'wrk: {result}')
    return result


def get_us(setup, server, names):
    for seconds in (1, 10):  # a machine may stand still for the whole of a second
        result = whole(clients.wrk(setup, server, 'get.lua', 16, seconds, [names]))
        if result['n']:
            return result['server_us']
    raise RuntimeError(f'{server.kind} does not answer')


def in_turns(setup, *servers_and_lists):
    """For each server its us of CPU a GET, round by round.  Stops them."""
    runs = [(server, names, []) for server, names in servers_and_lists]
    try:
        for i in range(ROUNDS):
            for server, names, figures in runs[::-1] if i % 2 else runs:
                figures.append(get_us(setup, server, names))
    finally:
        for server, _, _ in runs:
            server.stop()
    return [figures for _, _, figures in runs]


def token(key, fid):
    def text(data):
        return base64.urlsafe_b64encode(data).rstrip(b'=')
    claims = json.dumps({'fid': fid, 'exp': int(time.time()) + 600}, separators=(',', ':'))
    signed = text(b'{"alg":"HS256","typ":"JWT"}') + b'.' + text(claims.encode())
    return (signed + b'.' + text(hmac.digest(key.encode(), signed, 'sha256'))).decode()


def store_with(dfs, read_key):
    folder = rig.temp_folder()
    key_file = os.path.join(folder, 'cluster.key')
    with open(os.open(key_file, os.O_WRONLY | os.O_CREAT, 0o600), 'w') as f:
        f.write(os.urandom(32).hex() + '\n')
    s = rig.Server(dfs, folder, env={'WEED_JWT_SIGNING_READ_KEY': read_key, 'WEED_CLUSTER_KEY_FILE': key_file} if read_key else {})
    paths = [s.put(os.urandom(1024)) for _ in range(FILES)]
    if rig.get(f'http://{s.volume}{paths[0]}')[0] != (401 if read_key else 200):
        raise RuntimeError('the store does not ask for tokens as it was told to')
    return Running('dfs', s, f'http://{s.volume}'), write_list(folder, [f'{p} {token(read_key, p[1:])}' if read_key else p for p in paths])


def token_row(setup):
    setup.folder()
    closed, opened = in_turns(setup, store_with(setup.dfs, os.urandom(32).hex()), store_with(setup.dfs, None))
    return Row('CPU a GET of 1 KB: more with a token than without', 2, statistics.median(a - b for a, b in zip(closed, opened)),
               unit=' us', detail=f"{spread(closed, 'us')}, without {spread(opened, 'us')}")


def tls_row(setup, size, name, target):
    site = Site(setup.dfs)
    s = site.server()
    names = write_list(site.folder, [site.put(s.master, os.urandom(size + i)) for i in range(FILES)])
    kernel = json.loads(site.ask(s.volume, '/status')[1])['Tls']['Kernel']
    ours, nginx = Running('dfs', s, f'https://{s.volume}'), start_nginx(setup, size, FILES, site.path('tls'))
    for server in (ours, nginx):
        with site.connect(server.url.removeprefix('https://')) as t:
            if t.cipher()[0] != CIPHER:
                nginx.stop()
                raise RuntimeError(f'{server.kind} speaks {t.cipher()}')
    return ratio_row(f"CPU a GET of {name} over kept-alive TLS, dfs : nginx ({'with' if kernel else 'this kernel has no'} kernel TLS)", target,
                     *in_turns(setup, (ours, names), (nginx, os.path.join(setup.data, 'list.txt'))))


@contextlib.contextmanager
def honest_reader(site, server, names, results):
    """Reads on two connections for HOLD_S, beside the block, and adds its p99 to results."""
    env = clients.wrk_env(site.folder)
    with subprocess.Popen(clients.wrk_argv('get.lua', f'https://{server.volume}', 2, HOLD_S, [names], threads=1), env={**os.environ, **env},
                          stdout=subprocess.DEVNULL):
        yield
    results.append(whole(clients.wrk_result(env))['p99'])


def timed_row(what, request):
    began = time.monotonic()
    status, _ = request()
    return Row(what, None, time.monotonic() - began, unit=' s', digits=3, detail=f'status {status}')


def bad_client_rows(dfs):
    site, p99 = Site(dfs), []
    s = site.server('-idleTimeout=600')  # the first must not be closed before the last has come
    paths, writer = [site.put(s.master, os.urandom(1024)) for _ in range(FILES)], site.client(s.volume)
    names, bad = write_list(site.folder, paths), BadClients(site, s, FULL)
    exchange(writer, paths[0])
    with honest_reader(site, s, names, p99):
        pass
    with contextlib.ExitStack() as stack:
        with honest_reader(site, s, names, p99):
            stack.enter_context(bad)
        newcomer = timed_row('a new connection and a GET, behind the stopped handshakes', lambda: site.ask(s.volume, paths[0]))
        with honest_reader(site, s, names, p99):
            held = len(os.listdir(f'/proc/{s.pid}/fd'))
        write = timed_row('a PUT of 1 KB, beside the stopped uploads', lambda: exchange(writer, paths[0], 'PUT', os.urandom(1024), BYTES))
        memory = s.rss_mb()
    s.end()
    quiet, arriving, holding = p99
    return [Row('bad clients: most memory', round(bound_mb(FULL)), memory, unit=' MiB', digits=0, detail=f'{held:,} descriptors open'),
            *(Row(f"an honest reader's p99 while they {what} : quiet", 3, report.quotient(ms or None, quiet),
                  detail=f'{ms:.3f} ms : {quiet:.3f} ms')
              for what, ms in (('hold on', holding), ('shake hands, as fast as they can', arriving))), newcomer, write]


def main():
    a = argparse.ArgumentParser(description=__doc__)
    a.add_argument('--build', default=os.path.join(ROOT, 'build/release'), type=os.path.abspath)
    a.add_argument('--results', default='')
    o = a.parse_args()
    setup = Setup(os.path.join(o.build, 'dfs'), o.build, 19400)
    rows = [token_row(setup), tls_row(setup, 1024, '1 KB', 1.3), tls_row(setup, 1 << 20, '1 MB', 1.1), *bad_client_rows(setup.dfs)]
    how = (f'Command: `make bench-security`; all on loopback. CPU is the median of {ROUNDS} rounds in turns, with the least and the greatest; '
           f'both servers speak {CIPHER}. The bad clients come together, over TLS: {FULL.drips:,} that drip a head, {FULL.handshakes:,} '
           f'handshakes that stop half way, {FULL.readers} readers that stop in a file of {FULL.file_mb} MB, {FULL.floods} floods of headers, '
           f'{FULL.uploads:,} uploads that stop, and a gzip of {FULL.gzip_mb} MB that is written and read.')
    text = '\n'.join([report.SECURITY_HEADING, '', report.machine_text(report.machine(setup.data)), '', how, '', *report.table_of(rows), ''])
    print(text)
    if o.results:
        report.write_section(o.results, text)


if __name__ == '__main__':
    main()
