#!/usr/bin/env python3
"""Cached range reads of blobs and of S3 objects from one `dfs server -s3`, with and without TLS.  With --baseline, the two programs
run side by side, and take turns in each round under the same wrk.  The target: at least 0.9 of the baseline's rate."""
import argparse
import contextlib
import json
import os
import pathlib
import random
import statistics
import sys
from collections.abc import Iterator
from typing import NamedTuple

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.client import ask
from kit.s3.servers import S3Server
from kit.system import ROOT, run, temp_dir
from kit.tls import TlsDirectory
from servers import HERE, Running

KIB, MIB = 1 << 10, 1 << 20
BUCKET, OBJECTS, OBJECT_BYTES, REQUESTS = 'bench', 4, 16 * MIB, 256
BLOB_BYTES = 4 * MIB  # as a chunk of S3
SCRIPT = """
local heads, at = {}, 0
function init(args)
  for line in io.lines(args[1]) do heads[#heads + 1] = line:gsub("|", "\\r\\n") end
end
function request()
  at = at % #heads + 1
  return heads[at]
end
done = dofile(os.getenv("BENCH_DONE"))
"""


class Load(NamedTuple):
    interface: str
    scheme: str
    range_bytes: int

    def name(self) -> str:
        return f'{self.interface} {self.scheme} {self.range_bytes // KIB} KiB'


LOADS = [*(Load('blob', 'http', n) for n in (4 * KIB, 64 * KIB, MIB)), *(Load('s3', 'http', n) for n in (64 * KIB, MIB, 8 * MIB)),
         *(Load('blob', 'https', n) for n in (64 * KIB, MIB)), *(Load('s3', 'https', n) for n in (MIB, 8 * MIB))]


class Subject(NamedTuple):
    server: S3Server
    fids: list[str]


@contextlib.contextmanager
def filled(dfs: str, scheme: str) -> Iterator[Subject]:
    options = ['-volume.writeCache=on', '-master.volumeSizeLimitMB=1024']
    site = TlsDirectory(dfs) if scheme == 'https' else None
    if site:
        options += [f'-s3.cert.file={site.path("tls/node.crt")}', f'-s3.key.file={site.path("tls/node.key")}']
    server = S3Server(dfs, options, directory=site.directory if site else None)
    server.tls = site.trust if site else None
    with server.up(), server.client() as s3:
        data = os.urandom(OBJECT_BYTES)
        s3.create_bucket(BUCKET)
        for i in range(OBJECTS):
            s3.put(BUCKET, str(i), data).must()
        fids = [json.loads(ask(server.master, '/dir/assign', tls=server.tls)[2])['fid'] for _ in range(OBJECTS * OBJECT_BYTES // BLOB_BYTES)]
        for fid in fids:
            if ask(server.volume, '/' + fid, 'PUT', data[:BLOB_BYTES], tls=server.tls)[0] != 201:
                sys.exit('an upload has failed')
        os.sync()
        yield Subject(server, fids)


def heads_of(subject: Subject, load: Load) -> Iterator[bytes]:
    """The ranges are aligned to their length, as those of an SDK are."""
    chance, s3 = random.Random(1), subject.server.client()
    for _ in range(REQUESTS):
        first = chance.randrange(0, OBJECT_BYTES if load.interface == 's3' else BLOB_BYTES, load.range_bytes)
        span = f'bytes={first}-{first + load.range_bytes - 1}'
        if load.interface == 's3':
            yield s3.prepare('GET', BUCKET, str(chance.randrange(OBJECTS)), headers={'Range': span}).head()
        else:
            yield f'GET /{chance.choice(subject.fids)} HTTP/1.1\r\nHost: {subject.server.volume}\r\nRange: {span}\r\n\r\n'.encode()


def measure(subject: Subject, load: Load) -> tuple[float, float]:
    """Requests a second, and the server's CPU time for each in microseconds."""
    server = subject.server
    (work / 'heads').write_bytes(b''.join(x.replace(b'\r\n', b'|') + b'\n' for x in heads_of(subject, load)))
    environment = {**os.environ, 'BENCH_RESULT': str(work / 'result'), 'BENCH_DONE': os.path.join(HERE, 'done.lua')}
    url = f'{load.scheme}://{server.s3 if load.interface == "s3" else server.volume}'
    cpu_s = Running('dfs', server, None).cpu_s
    before_s = cpu_s()
    status, output = run(['wrk', '-t1', f'-c{o.connections}', f'-d{o.seconds}', '-s', str(work / 'script.lua'), url, '--', str(work / 'heads')],
                         env=environment)
    used_s, result = cpu_s() - before_s, json.loads((work / 'result').read_text()) if status == 0 else None
    if not result or not result['n'] or any(result[x] for x in ('status', 'connect', 'read', 'write', 'timeout')):
        sys.exit(f'requests have failed:\n{output}')
    return result['n'] / result['seconds'], 1e6 * used_s / result['n']


def compare(subjects: list[Subject], load: Load) -> None:
    rounds = []
    for number in range(o.rounds):
        order = -1 if number % 2 else 1
        rounds.append([measure(x, load) for x in subjects[::order]][::order])
    line = f'{load.name():20}'
    for i in range(len(subjects)):
        line += f' {statistics.median(x[i][0] for x in rounds):9.0f} {statistics.median(x[i][1] for x in rounds):8.1f}'
    if o.baseline:
        line += ''.join(f' {statistics.median(x[0][i] / x[1][i] for x in rounds):10.2f}' for i in (0, 1))
    print(line, flush=True)


parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument('--dfs', default=os.path.join(ROOT, 'build', 'release', 'dfs'))
parser.add_argument('--baseline', help='another dfs program')
parser.add_argument('--rounds', type=int, default=3)
parser.add_argument('--seconds', type=int, default=1, help='of each load')
parser.add_argument('--connections', type=int, default=8)
parser.add_argument('--only', default='', help='the loads whose names contain this')
o = parser.parse_args()
work, programs = pathlib.Path(temp_dir()), [os.path.abspath(x) for x in (o.dfs, o.baseline) if x]
(work / 'script.lua').write_text(SCRIPT)
print(f'medians of {o.rounds} rounds, {o.connections} connections')
print(f'{"load":20}  a second   CPU us' + '  baseline   CPU us rate ratio  CPU ratio' * bool(o.baseline))
for scheme in 'http', 'https':
    if loads := [x for x in LOADS if x.scheme == scheme and o.only in x.name()]:
        with contextlib.ExitStack() as stack:
            running = [stack.enter_context(filled(x, scheme)) for x in programs]
            for each in loads:
                compare(running, each)
