#!/usr/bin/env python3
"""What several request loops cost an S3 gateway, and whether they work side by side.  A machine with few cores cannot show the
scaling itself, because the client and the volume server need the cores too.  So this compares the CPU time of the gateway's threads with
1, 2 and 4 loops, and then the rates when each request blocks its loop for a millisecond.  Each run has a new cluster, and wrk is the client.

The targets: the CPU time of a request grows by at most 15 %; the loop of the partitions has at most 25 % of it for PUT and 15 % for GET;
the request loops are within 20 % of each other; and four sleeping loops give 3.5 times the rate of one."""
import argparse
import contextlib
import json
import os
import pathlib
import re
import statistics
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.cluster import ReplicaCluster
from kit.s3.client import Client
from kit.s3.servers import S3Gateway
from kit.system import ROOT, run, temp_dir
from servers import HERE, Running

LOOPS, BUCKET, SIZE, READ_KEYS, KEYS_PER_SECOND = (1, 2, 4), 'bench', 4096, 256, 25000
MAIN_THREAD = 'dfs-s3'
SCRIPT = """
local heads, at, body = {}, 0
function init(args)
  for line in io.lines(args[1]) do heads[#heads + 1] = line:gsub("|", "\\r\\n") end
  body = string.rep("x", tonumber(args[2]))
end
function request()
  at = at % #heads + 1
  return heads[at] .. body
end
done = dofile(os.getenv("BENCH_DONE"))
"""


def write_requests(method, numbers):
    """A gateway accepts any Host, so the same signatures serve all runs.  Returns the arguments of the script."""
    s3, body = Client('127.0.0.1:8333'), b'x' * SIZE * (method == 'PUT')
    heads = (s3.prepare(method, BUCKET, f'{i * 7919 % 1000003:07}', body).head().replace(b'\r\n', b'|') for i in numbers)
    (work / method).write_bytes(b'\n'.join(heads) + b'\n')
    return [str(work / method), str(len(body))]


@contextlib.contextmanager
def new_gateway(loops, env=None):
    with ReplicaCluster(o.dfs, servers=1).up() as s, S3Gateway(o.dfs, s.masters, [f'-loops={loops}'], env).up() as gateway:
        with gateway.client() as s3:
            s3.put(s3.create_bucket(BUCKET), 'first', bytes(SIZE)).must()
        yield gateway


def load(gateway, requests):
    """Requests a second, and the CPU time of a request in microseconds: in all, on the main loop, and on each further loop."""
    threads_cpu_s = Running('dfs', gateway, None).threads_cpu_s
    environment = {**os.environ, 'BENCH_RESULT': str(work / 'result'), 'BENCH_DONE': os.path.join(HERE, 'done.lua')}
    before = threads_cpu_s()
    status, output = run(['wrk', '-t1', f'-c{o.connections}', f'-d{o.seconds}', '-s', str(work / 'script.lua'), f'http://{gateway.s3}', '--',
                          *requests], env=environment)
    after, result = threads_cpu_s(), json.loads((work / 'result').read_text()) if status == 0 else None
    if not result or any(result[x] for x in ('status', 'connect', 'read', 'write', 'timeout')):
        sys.exit(f'requests have failed:\n{output}')
    us = {name: 1e6 * (seconds - before.get(name, 0)) / result['n'] for name, seconds in after.items()}
    further = [x for name, x in us.items() if re.fullmatch(MAIN_THREAD + r'-\d+', name)] or [1]
    return {'rate': result['n'] / result['seconds'], 'us': sum(us.values()), 'main': us[MAIN_THREAD] / sum(us.values()),
            'spread': max(further) / min(further) - 1}


def measure(loops):
    with new_gateway(loops) as gateway:
        return {method: load(gateway, requests[method]) for method in ('PUT', 'GET')}


def sleeping_rate(loops):
    with new_gateway(loops, {'DFS_TEST_S3_SLEEP_MS': '1'}) as gateway:
        load(gateway, requests['PUT'])
        return load(gateway, requests['GET'])['rate']


parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument('--build', default=os.path.join(ROOT, 'build', 'release'))
parser.add_argument('--rounds', type=int, default=5)
parser.add_argument('--seconds', type=int, default=2, help='of each load')
parser.add_argument('--connections', type=int, default=64)
o = parser.parse_args()
o.dfs, work = os.path.abspath(os.path.join(o.build, 'dfs')), pathlib.Path(temp_dir())
(work / 'script.lua').write_text(SCRIPT)
requests = {'PUT': write_requests('PUT', range(KEYS_PER_SECOND * o.seconds)),
            'GET': write_requests('GET', range(1, READ_KEYS))}  # wrk checks its first request, and does not send it

rounds = [{loops: measure(loops) for loops in LOOPS} for _ in range(o.rounds)]
print(f'medians of {o.rounds} rounds, 4 KiB, {o.connections} connections')
print('request  loops  a second  CPU us  against one loop  partitions  spread of loops')
for method in requests:
    for loops in LOOPS:
        median = {name: statistics.median(x[loops][method][name] for x in rounds) for name in ('rate', 'us', 'main', 'spread')}
        growth = statistics.median(x[loops][method]['us'] / x[1][method]['us'] - 1 for x in rounds)
        print(f'{method:7} {loops:6} {median["rate"]:9.0f} {median["us"]:7.1f}' +
              f' {growth:+17.1%} {median["main"]:11.1%} {median["spread"]:16.1%}' * (loops > 1), flush=True)
rates = {loops: sleeping_rate(loops) for loops in LOOPS}
print('GETs a second if each sleeps 1 ms: ' + ', '.join(f'{x:.0f} with {loops} ({x / rates[1]:.2f} x)' for loops, x in rates.items()))
