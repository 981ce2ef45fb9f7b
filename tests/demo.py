#!/usr/bin/env python3
"""make demo: builds dfs, starts a server in a temporary directory, stores an S3 object and a blob, and runs a short benchmark.

usage: demo.py [COMMAND THAT BUILDS ./dfs]"""
import contextlib
import json
import os
import re
import shlex
import signal
import subprocess
import sys
import tempfile
import time
import urllib.request

from kit.s3.client import Client, Key
from kit.system import ROOT, free_port

DFS = os.path.join(ROOT, 'dfs')
BUILD_STEP = re.compile(r'  (CC|AR|LD|PROTO) ')
BLOBS = 10000


def step(text):
    print('\n== ' + text, flush=True)


def build(make):
    """Shows progress instead of the names of the files.  The compiler's warnings and errors are printed unchanged."""
    step('make')
    planned = subprocess.run([*make, '--dry-run'], cwd=ROOT, capture_output=True, text=True, close_fds=False, check=False).stdout
    total, done, began = len(BUILD_STEP.findall(planned)), 0, time.monotonic()
    with subprocess.Popen(make, cwd=ROOT, stdout=subprocess.PIPE, text=True, close_fds=False) as p:
        for line in p.stdout:
            if not BUILD_STEP.match(line):
                print(line, end='', file=sys.stderr)
                continue
            done += 1
            if sys.stdout.isatty():
                print(f'compiling {done} of {total}', end='\r', flush=True)
            elif done % 200 == 0:
                print(f'compiling {done} of {total}', flush=True)
    if p.returncode != 0:
        sys.exit('the build failed')
    print(f'built ./dfs in {time.monotonic() - began:.0f} s'.ljust(24) if done else './dfs is up to date')


def fetch(url, timeout=5):
    with urllib.request.urlopen(url, timeout=timeout) as f:
        return f.read()


def wait_ready(server, master):
    """Waits until an assign succeeds, which needs a leader, a volume server and a volume."""
    began = time.monotonic()
    while time.monotonic() < began + 60:
        if server.poll() is not None:
            sys.exit(f'the server exited with status {server.returncode}')
        try:
            if 'fid' in json.loads(fetch(f'http://{master}/dir/assign')):
                print(f'ready after {time.monotonic() - began:.2f} s')
                return
        except (OSError, ValueError):
            pass
        time.sleep(0.1)
    sys.exit('the server was not ready within a minute')


def run(directory, *arguments):
    """Shows and runs a command of dfs, and returns its output."""
    step(' '.join(['dfs', *arguments]))
    p = subprocess.run([DFS, *arguments], cwd=directory, capture_output=True, text=True, check=False)
    if p.returncode != 0:
        sys.exit(f'{p.stdout}{p.stderr}dfs {arguments[0]} exited with status {p.returncode}')
    return p.stdout


def upload_and_download(directory, master):
    content = os.urandom(1_000_000)
    with open(os.path.join(directory, 'hello.bin'), 'wb') as f:
        f.write(content)
    uploaded, = json.loads(run(directory, 'upload', '-master', master, 'hello.bin'))
    print(f"stored {len(content):,} bytes as {uploaded['fid']}")
    url = f"http://{master}/{uploaded['fid']}"
    step('GET ' + url)
    if fetch(url) != content:
        sys.exit('the downloaded file differs from the uploaded one')
    print(f'read the same {len(content):,} bytes')


def use_s3(directory, address):
    """Signs its requests with the admin key that the gateway writes at its first start."""
    step(f'S3 at http://{address}')
    for _ in range(600):
        with contextlib.suppress(OSError):
            fetch(f'http://{address}/-/ready')
            break
        time.sleep(0.1)
    with open(os.path.join(directory, 'data/dfs.s3/admin.env')) as f:
        variables = dict(word.split('=', 1) for word in shlex.split(f.read(), comments=True) if '=' in word)
    with Client(address, Key(variables['AWS_ACCESS_KEY_ID'], variables['AWS_SECRET_ACCESS_KEY'])) as s3:
        s3.put(s3.create_bucket('photos'), 'hello.txt', b'hello').must()
        print(f"created the bucket photos, which now lists {', '.join(s3.keys('photos'))}")
        if s3.get('photos', 'hello.txt').body != b'hello':
            sys.exit('the object differs from the uploaded one')
    print('read the same object')


def benchmark(directory, master):
    run(directory, 'benchmark', '-server', master, '-n', str(BLOBS), '-c', '16', '-list', 'ids', '-json', 'report.json')
    with open(os.path.join(directory, 'report.json')) as f:
        phases = json.load(f)['phases']
    for phase, how in zip(phases, ('wrote and flushed', 'read and verified')):
        latency = phase['latency_ms']['percentiles']
        print(f"{how} {phase['completed']:,} blobs of 1 KiB: {phase['requests_per_s']:,.0f} per second, "
              f"latency p50 {latency['50']:.2f} ms, p99 {latency['99']:.2f} ms")


def main():
    if sys.argv[1:]:
        build(sys.argv[1:])
    with tempfile.TemporaryDirectory(prefix='dfs-demo-') as directory:
        ports = {name: free_port() for name in ('master.port', 'master.port.grpc', 'volume.port', 'volume.port.grpc', 's3.port',
                                                's3.port.peer')}
        master = f"127.0.0.1:{ports['master.port']}"
        arguments = ['server', '-dir', 'data', '-s3', *(f'-{name}={port}' for name, port in ports.items())]
        step(' '.join(['dfs', *arguments]))
        with open(os.path.join(directory, 'server.log'), 'wb') as log:
            server = subprocess.Popen([DFS, *arguments], cwd=directory, stdout=log, stderr=log, stdin=subprocess.DEVNULL,
                                      env={k: v for k, v in os.environ.items() if not k.startswith(('AWS_', 'MINIO_'))})
        try:
            wait_ready(server, master)
            use_s3(directory, f"127.0.0.1:{ports['s3.port']}")
            upload_and_download(directory, master)
            benchmark(directory, master)
            server.send_signal(signal.SIGTERM)
            if server.wait(30) != 0:
                sys.exit(f'the server exited with status {server.returncode}')
            print('\nThe server has stopped, and its data is removed. To keep one running: ./dfs server -dir ./data -s3 -fs -nbd')
        finally:
            if server.poll() is None:
                server.kill()
                server.wait()


if __name__ == '__main__':
    main()
