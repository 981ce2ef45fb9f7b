"""The clients that put load on a server, and their results in one form.

A result has requests_per_s, n, failed, p50, p99, p999, max (ms; None when the client does not say), server_us and client_us
(CPU time a request), and for benchmarks series (completed requests in each second).
"""
import json
import math
import os
import pty
import re
import select
import shutil
import signal
import subprocess
import time

import commands
from servers import HERE

LIMIT_S = 240
SHORTEST_S = 0.3


def machine_busy_s():
    """CPU time that all of the machine has used, stolen time too."""
    with open('/proc/stat') as f:
        w = [int(x) for x in f.readline().split()[1:9]]
    return (sum(w) - w[3] - w[4]) / os.sysconf('SC_CLK_TCK')


# Share of the machine that neither server nor client used, run by run: how much else was going on.
other_shares = []


def run_measured(argv, server, folder, env=None, use_pty=False, stop_s=math.inf):
    """(output, seconds, server's CPU s, client's CPU s) of a client run to its end.  It gets SIGINT stop_s after its first output,
    with which it begins the load."""
    log = os.path.join(folder, 'client.log')
    commands.note(argv, folder)
    before, busy_before, start = server.cpu_s(), machine_busy_s(), time.monotonic()
    if use_pty:
        reader, writer = pty.openpty()
    else:
        reader, writer = os.pipe()
    p = subprocess.Popen(argv, stdout=writer, stderr=writer, stdin=subprocess.DEVNULL, cwd=folder, env={**os.environ, **(env or {})})
    os.close(writer)
    text, stop_at = b'', math.inf
    while time.monotonic() < start + LIMIT_S:
        if time.monotonic() >= stop_at:
            os.kill(p.pid, signal.SIGINT)
            stop_at = math.inf
        if not select.select([reader], [], [], max(0, min(1, stop_at - time.monotonic())))[0]:
            continue
        try:
            piece = os.read(reader, 65536)
        except OSError:
            break
        if not piece:
            break
        if not text:
            stop_at = time.monotonic() + stop_s
        text += piece
    else:
        p.kill()
    _, state, used = os.wait4(p.pid, 0)
    p.returncode = os.waitstatus_to_exitcode(state)
    seconds, server_s = time.monotonic() - start, server.cpu_s() - before
    others_s = machine_busy_s() - busy_before - server_s - used.ru_utime - used.ru_stime
    other_shares.append(others_s / seconds / os.cpu_count())
    os.close(reader)
    text = text.decode(errors='replace').replace('\r', '')
    with open(log, 'a') as f:
        f.write(text)
    return text, seconds, server_s, used.ru_utime + used.ru_stime


def per_request_us(seconds, n):
    return seconds / n * 1e6 if n else None


def of_phase(r):
    """A phase of a report of `dfs benchmark` as a result, without CPU times."""
    p = r['latency_ms']['percentiles']
    return {'requests_per_s': r['requests_per_s'], 'bytes_per_s': r['bytes_per_s'], 'n': r['completed'] + r['failed'],
            'failed': r['failed'], 'p50': p['50'], 'p99': p['99'], 'p999': p['99.9'], 'max': p['100'],
            'series': [s['completed'] / s['seconds'] for s in r['series']], 'seconds': r['seconds'], 'error': r['first_error']}


def dfs_benchmark(setup, server, phase, size, n, c, options=(), stop_s=math.inf):
    """One phase of `dfs benchmark`: 'write' or 'read'."""
    folder = setup.data
    report = os.path.join(folder, 'report.json')
    argv = [setup.dfs, 'benchmark', '-server', setup.master, '-size', str(size), '-n', str(n), '-c', str(c), '-list',
            os.path.join(folder, 'list.txt'), '-json', report, '-read=false' if phase == 'write' else '-write=false', *options]
    if server.kind == 'weed-fsync':
        argv.append('-fsync')
    _, _, server_s, client_s = run_measured(argv, server, folder, stop_s=stop_s)
    with open(report) as f:
        r = of_phase(json.load(f)['phases'][0])
    os.unlink(report)
    return {**r, 'server_us': per_request_us(server_s, r['n']), 'client_us': per_request_us(client_s, r['n'])}


def timed_benchmark(setup, server, phase, size, c, seconds, options=()):
    return dfs_benchmark(setup, server, phase, size, 300000, c, options, max(SHORTEST_S, seconds))


def rate_of(result):
    """The figures of a result for results.py."""
    return {'rate': result['requests_per_s'], **{name: result[name] for name in ('n', 'failed', 'p99', 'server_us', 'client_us')}}


def weed_benchmark(setup, server, phase, size, n, c):
    folder = setup.data
    argv = [setup.weed, '-logdir', folder, 'benchmark', f'-master={setup.master_of_weed}', '-size', str(size), '-n', str(n),
            '-c', str(c), '-list', os.path.join(folder, 'list.txt'), '-writeOnly' if phase == 'write' else '-readOnly']
    text, _, server_s, client_s = run_measured(argv, server, folder, use_pty=True)

    def number(pattern):
        m = re.search(pattern, text)
        return float(m.group(1)) if m else None
    done = (number(r'Completed? requests:\s+(\d+)') or 0) + (number(r'Failed requests:\s+(\d+)') or 0)
    if not done:
        raise RuntimeError('weed benchmark: ' + text[-600:])
    return {'requests_per_s': number(r'Requests per second:\s+([\d.]+)'),
            'bytes_per_s': (number(r'Transfer rate:\s+([\d.]+)') or 0) * 1024, 'n': done,
            'failed': number(r'Failed requests:\s+(\d+)'), 'p50': number(r' 50%\s+([\d.]+)'), 'p99': number(r' 99%\s+([\d.]+)'),
            'p999': None, 'max': number(r'Total:\s+[\d.]+\s+[\d.]+\s+([\d.]+)'), 'server_us': per_request_us(server_s, done),
            'client_us': per_request_us(client_s, done), 'series': [float(x) for x in re.findall(r'% +([\d.]+)/s', text)]}


def wrk_argv(script, url, connections, seconds, arguments, threads=2):
    return ['wrk', f'-t{min(threads, connections)}', f'-c{connections}', f'-d{math.ceil(seconds)}s', '--timeout', '10s', '-s',
            os.path.join(HERE, script), url, '--', *map(str, arguments)]


def wrk_env(folder, name='wrk.json'):
    return {'BENCH_LUA': HERE, 'BENCH_RESULT': os.path.join(folder, name)}


def wrk_result(env):
    with open(env['BENCH_RESULT']) as f:
        r = json.load(f)
    failed = r['status'] + r['connect'] + r['read'] + r['write'] + r['timeout']
    return {'requests_per_s': (r['n'] - r['status']) / r['seconds'], 'bytes_per_s': r['bytes'] / r['seconds'], 'n': r['n'],
            'failed': failed, 'p50': r['p50'], 'p99': r['p99'], 'p999': r['p999'], 'max': r['max']}


def wrk(setup, server, script, connections, seconds, arguments, url=None):
    env = wrk_env(setup.data)
    text, _, server_s, client_s = run_measured(wrk_argv(script, url or server.url, connections, seconds, arguments), server,
                                               setup.data, env, seconds < 1, max(SHORTEST_S, seconds) if seconds < 1 else math.inf)
    try:
        r = wrk_result(env)
    except (OSError, ValueError):
        raise RuntimeError('wrk: ' + text[-600:]) from None
    return {**r, 'server_us': per_request_us(server_s, r['n']), 'client_us': per_request_us(client_s, r['n'])}


def count_calls(setup, server, script, connections, seconds, arguments):
    """System calls a request by strace -c, and those that are more than a hundredth a request, by name."""
    if shutil.which('strace') is None:
        raise RuntimeError('no strace')
    out, env = os.path.join(setup.data, 'strace.txt'), wrk_env(setup.data)
    targets = [w for pid in server.pids() for w in ('-p', str(pid))]
    # one client thread: what the client does is not what is counted
    argv = wrk_argv(script, server.url, connections, seconds, arguments, threads=1)
    tracer = subprocess.Popen(['strace', '-c', '-f', '-o', out, *targets], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    try:
        time.sleep(1)
        subprocess.run(argv, env={**os.environ, **env}, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, check=True,
                       timeout=seconds + 60)
    finally:
        tracer.terminate()
        tracer.wait()
    n = wrk_result(env)['n']
    calls = {}
    with open(out) as f:
        for line in f:
            w = line.split()
            if len(w) >= 5 and w[0].replace('.', '').isdigit() and w[-1] != 'total':
                calls[w[-1]] = int(w[3])
    return {'n': n, 'calls': sum(calls.values()) / n, 'names': {k: round(v / n, 3) for k, v in calls.items() if v > n / 100}}
