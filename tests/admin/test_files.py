#!/usr/bin/env python3
"""dfs ls, put, get and rm: filters, pipes, lists of ids, and a listing that outlives a vacuum and its replica."""
import fcntl
import itertools
import json
import os
import pathlib
import queue
import random
import signal
import subprocess
import sys
import termios
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.client import Client, ask, vacuum
from kit.cluster import ReplicaCluster
from kit.grpc_client import Code, Peer
from kit.http_proxy import HttpProxy
from kit.manual import commands
from kit.node import Master, Server
from kit.process import tcp_table
from kit.s3.servers import S3Server
from kit.system import temp_dir
from kit.wait import PATIENCE_S, wait_for

o = arguments(__doc__)
DFS = os.path.abspath(o.dfs)
SMALL = ['-volume.max=50', '-volumeSizeLimitMB=64', '-growth.copy1=1', '-zeroAheadMB=0', '-minFreeSpace=0']
MIB = 1 << 20


class Shell:
    """Runs commands against a cluster, in a directory of its own."""

    def __init__(self, masters):
        self.dir = pathlib.Path(temp_dir())
        self.env = {**os.environ, 'DFS_MASTER': masters}

    def start(self, *words):
        return subprocess.Popen([DFS, *words], stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE,
                                cwd=self.dir, env=self.env, bufsize=0)

    def __call__(self, *words, stdin=b''):
        """(exit status, output, lines of errors)."""
        p = self.start(*words)
        out, err = p.communicate(stdin, PATIENCE_S)
        return p.returncode, out, err.decode().splitlines()

    def must(self, *words, stdin=b''):
        status, out, err = self(*words, stdin=stdin)
        if status != 0:
            raise RuntimeError(f'dfs {words} exited with {status}: {err}')
        return out

    def put(self, data, *options):
        return json.loads(self.must('put', '-', *options, stdin=data))[0]['fid']

    def ids(self, *options):
        return sorted(self.must('ls', '-ids', *options).decode().split())

    def files(self, *options):
        return {f['fid']: f for f in map(json.loads, self.must('ls', '-json', *options).splitlines())}


def rejected(c, result, status, phrase):
    c.ok(f'one line says "{phrase}"', result[0] == status and len(result[2]) == 1 and phrase in result[2][0], result)


def volume_of(fid):
    return fid.split(',')[0]


def fill(server, first, count):
    """Writes files with long names under `count` consecutive ids, and returns the ids as ls spells them."""
    volume, rest = first.split(',')
    client, fids = Client(server.volume), []
    for key in range(int(rest[:-8], 16), int(rest[:-8], 16) + count):
        fids.append(f'{volume},{key:0{(key.bit_length() + 7) // 8 * 2}x}{rest[-8:]}')
        if client('PUT', f'/{fids[-1]}/{"n" * 250}', b'x')[0] != 201:
            raise RuntimeError(f'cannot write {fids[-1]}')
    return fids


def filters(c):
    s = Server(DFS, options=SMALL)
    dfs = Shell(s.master)
    c.equal('an empty cluster', dfs('ls'), (0, b'', []))
    plain, empty, gone = dfs.put(b'plain'), dfs.put(b''), dfs.put(b'gone')
    odd = dfs.put(b'abc', '-collection=photos', '-name=a <b>\x1b.jpg', '-ttl=3d')
    dfs.must('rm', gone)
    boundary = int(time.time()) + 1
    wait_for('the next second', lambda: time.time() > boundary + 0.1)
    s.write(plain, b'overwritten')
    at = time.strftime('%FT%TZ', time.gmtime(boundary))
    files = dfs.files()
    c.equal('live files, each once', dfs.ids(), sorted([plain, empty, odd]))
    c.equal('the current version', (files[plain]['size'], files[empty]['size']), (11, 0))
    c.equal('the fields', [files[odd][k] for k in ('collection', 'ttl', 'expires')], ['photos', '3d', files[odd]['written'] + 259200])
    table = dfs.must('ls').decode()
    c.ok('a table without control characters', len(table.splitlines()) == 4 and '"a <b>' in table and '\x1b' not in table, table)
    c.equal('-collection', dfs.ids('-collection=photos'), [odd])
    c.equal('the default collection', dfs.ids('-collection='), sorted([plain, empty]))
    c.equal('-volumes', dfs.ids(f'-volumes={volume_of(odd)},900-999'), [odd])
    c.equal('-since', dfs.ids('-since', at), [plain])
    c.equal('-until', dfs.ids('-until', at), sorted([empty, odd]))
    rejected(c, dfs('ls', '-collection=fotos'), 1, "'fotos' has no volumes")
    rejected(c, dfs('ls', '-volumes=900'), 1, 'no volume matches')
    for words, phrase in ((['-until='], 'needs a value'), (['-volumes='], 'needs a value'), (['-volumes=7-3'], 'list of volumes'),
                          (['-until=soon'], '-until takes'), (['-since=1h', '-until=2h'], 'earlier'), (['-json', '-ids'], 'exclude')):
        rejected(c, dfs('ls', *words), 2, phrase)
    reader, writer = os.pipe()
    os.close(reader)
    p = subprocess.run([DFS, 'ls'], stdout=writer, stderr=subprocess.PIPE, env=dfs.env, timeout=PATIENCE_S, check=False)
    os.close(writer)
    c.equal('a closed pipe ends it quietly', (p.returncode, p.stderr), (-signal.SIGPIPE, b''))
    s.end()


def streams(c):
    s = Server(DFS, options=SMALL)
    dfs, data = Shell(s.master), random.Random(1).randbytes(3 * MIB)
    for size, needles in ((0, 1), (MIB, 1), (MIB + 1, 3), (3 * MIB, 4)):
        fid = dfs.put(data[:size], '-maxMB=1', f'-collection=c{size}', '-name=big.iso')
        c.ok(f'{size} bytes come back', dfs.must('get', fid, '-o', '-') == data[:size])
        c.equal('needles', len(dfs.ids(f'-collection=c{size}')), needles)
    c.equal('only the manifest is marked', [f['fid'] for f in dfs.files(f'-collection=c{size}').values() if 'chunked' in f], [fid])
    c.equal('-o FILE', (dfs.must('get', fid, '-o', 'sub/x'), (dfs.dir / 'sub/x').read_bytes() == data), (b'', True))
    rejected(c, dfs('get', fid, '-o', '/dev/full'), 1, 'No space left')
    rejected(c, dfs('get', fid, fid, '-o', 'x'), 2, 'exactly one id')
    p = dfs.start('get', fid, '-o', '-')
    p.stdout.read(1)
    p.stdout.close()
    c.equal('a closed pipe ends it quietly', (p.wait(PATIENCE_S), p.stderr.read()), (-signal.SIGPIPE, b''))

    small = dfs.put(b'small')
    status, _, err = dfs('rm', '-', stdin=dfs.must('ls', '-ids', f'-collection=c{size}'))
    c.equal('a manifest and its chunks are removed without an error', (status, dfs.ids(f'-collection=c{size}')), (0, []))
    result = dfs('get', small, fid, small, '-o', '-')
    rejected(c, result, 1, '404')
    c.equal('the output ends at the failure', result[1], b'small')

    (dfs.dir / '-').write_bytes(b'the file')
    for words, want in ((['upload', '-'], b'the file'), (['upload', '-name=n', '-'], b'input'), (['put', '-'], b'input')):
        c.equal(f'{words}', dfs.must('get', '-', '-o', '-', stdin=dfs.must(*words, stdin=b'input')), want)
    for words, phrase in ((['-', '-'], 'only once'), (['./-', '-name=x'], 'only to standard input'), (['-', '-maxMB=0'], 'length')):
        rejected(c, dfs('put', *words), 2, phrase)
    s.end()


def an_interrupted_put_prints_or_deletes_what_it_has_stored(c):
    def put(*words):
        started.put(p := dfs.start('put', '-maxMB=1', '-timeout=1h', *words))
        return p

    def interrupt(_method, _path, *response):
        """Sends the signal when a needle is stored and the command does not know it yet."""
        if response[0] == 201 and next(writes) == 0:
            started.get().terminate()
        return response

    def check(what, p, count):
        status = p.wait(PATIENCE_S)
        printed = [x['fid'] for line in p.stdout for x in json.loads(line) if 'fid' in x]
        dfs('rm', *printed)
        left = dfs.ids()
        c.equal(f'{what}: it ends, and its ids name all that is stored', (status, len(printed), left), (-signal.SIGTERM, count, []))
        dfs('rm', *left)

    master = Master(DFS, options=['-volumeSizeLimitMB=64', '-growth.copy1=1'])
    proxy = HttpProxy(DFS, master.full, 'volume', ['-zeroAheadMB=0', '-minFreeSpace=0'])
    dfs = Shell(master.full)
    (dfs.dir / 'up').mkdir()
    for name, size in ('small', 1), ('up/whole', MIB), ('chunked', MIB + 1):
        (dfs.dir / name).write_bytes(bytes(size))
    proxy.response = interrupt
    for what, words, write, count in (('a batch', ['small', 'chunked'], 1, 1), ('one chunk', ['small', 'up/whole', 'small'], 2, 2),
                                      ('-dir', ['-dir=up', 'small'], 1, 1), ('a chunk', ['small', 'chunked', 'small'], 2, 1),
                                      ('a manifest', ['small', 'chunked', 'small'], 4, 2)):
        started, writes = queue.Queue(), itertools.count(1 - write)
        check(what, put(*words), count)
    proxy.response = None
    for size, needles in (1, 1), (2 * MIB + 1, 3):
        p = put('small', '-', 'small')
        with open(p.stdin.fileno(), 'wb', closefd=False) as pipe:
            pipe.write(bytes(size))
        wait_for('the input to be read', lambda p=p: fcntl.ioctl(p.stdin, termios.FIONREAD, bytes(4)) == bytes(4))
        wait_for('the needles', lambda needles=needles: len(dfs.ids()) == needles)
        p.terminate()
        check(f'a wait for input after {size} bytes', p, 1)

    proxy.end()
    master.freeze()
    p = dfs.start('put', 'up/whole')
    wait_for('its request', lambda: any(x.local_port == master.port and x.queued_bytes > 1 for x in tcp_table()))
    p.terminate()
    errors = p.communicate(timeout=PATIENCE_S)[1]
    c.ok('the signal ends a wait for a silent cluster', p.returncode == -signal.SIGTERM and b'cancelled' in errors, errors)
    master.end()


def many_files_keep_their_order_and_no_id_is_lost(c):
    s = Server(DFS, options=SMALL)
    dfs, rng = Shell(s.master), random.Random(3)
    sizes = [1, 0, 2, MIB // 4, 3, MIB // 4 + 1, 4, MIB + 1] + [10] * 1000  # their results do not fit into a pipe
    files = {f'{number:04}': rng.randbytes(size) for number, size in enumerate(sizes)}
    (dfs.dir / 'up').mkdir()
    for name, data in files.items():
        (dfs.dir / 'up' / name).write_bytes(data)
    with open('/dev/full', 'wb') as full:
        status = subprocess.run([DFS, 'put', '-dir=up', 'up/0000'], stdout=full, stderr=subprocess.DEVNULL, cwd=dfs.dir,
                                env=dfs.env).returncode
    c.equal('what cannot be printed is deleted, and nothing follows it', (status, dfs.ids()), (1, []))
    p = dfs.start('put', '-dir=up', '-maxMB=0', '-timeout=1h')
    lines = [p.stdout.readline() for _ in range(100)]
    p.terminate()
    results = [json.loads(x)[0] for x in lines + p.communicate(timeout=PATIENCE_S)[0].splitlines()]
    c.equal('a signal ends it', (p.returncode, len(results) < len(files)), (-signal.SIGTERM, True))
    c.equal('all that is stored is printed', sorted(x['fid'] for x in results), sorted(dfs.ids()))
    c.equal('in order', [x['path'] for x in results], list(files)[:len(results)])
    names = list(files)[:20]
    results = json.loads(dfs.must('put', '-maxMB=1', *(f'up/{x}' for x in names[:10]), '-', *(f'up/{x}' for x in names[10:]), stdin=b'input'))
    c.ok('so are named files', [dfs.must('get', x['fid'], '-o', '-') for x in results] ==
         [*(files[x] for x in names[:10]), b'input', *(files[x] for x in names[10:])])
    s.end()


def a_filter_does_not_separate_chunks_from_their_manifest(c):
    s = Server(DFS, options=SMALL)
    dfs, data = Shell(s.master), random.Random(2).randbytes(2 * MIB)
    lookalike = dfs.put(b'x', '-name=photo-1')
    upload = dfs.start('put', '-', '-maxMB=1')
    upload.stdin.write(data[:MIB + 1])
    wait_for('the first chunk', lambda: len(dfs.ids()) == 2)
    boundary = int(time.time()) + 1
    wait_for('the next second', lambda: time.time() > boundary + 0.1)
    fid = json.loads(upload.communicate(data[MIB + 1:], PATIENCE_S)[0])[0]['fid']
    until = '-until=' + time.strftime('%FT%TZ', time.gmtime(boundary))
    c.equal('-json shows the chunk', len(dfs.files(until)), 2)
    c.equal('-ids leaves it out', dfs('ls', '-ids', until)[:2], (0, f'{lookalike}\n'.encode()))
    c.equal('but not together with its manifest', dfs.ids('-volumes=1-999'), dfs.ids())
    elsewhere = s.assign('ttl=3d')['fid']
    manifest = ask(s.volume, f'/{fid}?cm=false')[2]
    c.equal('a manifest in another volume', Client(s.volume)('PUT', f'/{elsewhere}?cm=true', manifest)[0], 201)
    c.equal('-volumes', dfs.ids(f'-volumes={volume_of(fid)}'), sorted([lookalike, fid]))
    s.end()


def lists(c):
    s = Server(DFS, options=SMALL)
    dfs = Shell(s.master)
    fids = fill(s, s.assign('count=70')['fid'], 70)
    names = dfs.must('get', '-', '-dir=all', stdin=dfs.must('ls', '-json')).decode().split()
    c.equal('files of one name do not replace each other', (names[1:], len(os.listdir(dfs.dir / 'all'))), (fids[1:], 70))
    status, out, err = dfs('rm', '-', '-dryRun', stdin=dfs.must('ls', '-ids'))
    c.equal('-dryRun', (status, [x['fid'] for x in json.loads(out)], err), (0, fids, ['dfs rm: would delete 70 files']))
    rejected(c, dfs('rm', '-', stdin=dfs.must('ls')), 1, 'line 1 of standard input')
    for text, phrase in ((f'{fids[0]}\n{fids[1]} {fids[2]}\n'.encode(), 'line 2'), (fids[0].encode('utf-16'), 'UTF-16'),
                         (f'[{{"fid":"{fids[0]}"}},'.encode(), 'truncated'), (f'{fids[0]}\n{{"id":1}}'.encode(), 'valid "fid"')):
        (dfs.dir / 'list').write_bytes(text)
        rejected(c, dfs('rm', '-list=list'), 1, phrase)
    rejected(c, dfs('rm', fids[0], 'dryRun'), 2, 'not a file id')
    c.equal('nothing is deleted so far', dfs.ids(), sorted(fids))
    rejected(c, dfs('rm', '-', stdin=f'{fids[0]}\noops\n{fids[1]}\n'.encode()), 1, 'the rest of the list was not used')
    c.equal('a pipe is deleted up to its error', dfs.ids(), sorted(fids[1:]))
    rejected(c, dfs('delete', fids[0]), 1, '404')
    c.equal('the output of delete', dfs('delete', fids[1]), (0, f'[{{"fid":"{fids[1]}","status":202}}]\n'.encode(), []))
    p = dfs.start('rm', '-')
    p.stdin.write(fids[2].encode() + b'\n')
    wait_for('the delete of the first id, while the list is still open', lambda: s.read(fids[2]) == 404)
    out, _ = p.communicate(('\ufeff' + '\r\n'.join(fids[3:] + fids[:2])).encode(), PATIENCE_S)
    c.equal('absent files are no error in a list', (p.returncode, [x['status'] for x in json.loads(out)]), (0, [202] * 68 + [404] * 2))
    c.equal('all are gone', dfs.ids(), [])
    s.end()


def the_manual(c):
    s = Server(DFS, options=SMALL)
    dfs = Shell(s.master)
    (dfs.dir / 'notes').mkdir()
    (dfs.dir / 'notes/a.txt').write_text('a')
    block = commands('docs/administration.md', 'List, put, get and remove blobs')
    p = subprocess.run(['bash', '-euo', 'pipefail', '-c', f'dfs() {{ "{DFS}" "$@"; }}\n{block}'], cwd=dfs.dir, env=dfs.env,
                       capture_output=True, timeout=PATIENCE_S, check=False)
    c.ok('the commands succeed', p.returncode == 0 and b'notes/a.txt' in p.stdout and dfs.ids() == [], p)
    s.end()


def failures(c):
    with ReplicaCluster(DFS, servers=2, master_options=['-repairDelay=1h'], server_options=['-scrubDays=0']).up() as s:
        dfs = Shell(s.masters)
        lone = s.put(b'x', '000', '&collection=lone')
        first, server = s.assign('001', '&count=1200&collection=both')
        fids = fill(server, first, 1200)
        s.converge()
        p = dfs.start('ls', '-json', '-collection=both')
        out = p.stdout.read(1)
        for fid in fids[1100:1110]:
            s.wait('an overwrite', lambda fid=fid: server.write(fid, b'new') == 201)
        vacuum(s.leader().master)
        out += p.communicate(timeout=PATIENCE_S)[0]
        c.equal('each file once, under writes and a vacuum', [json.loads(x)['fid'] for x in out.splitlines()], fids)

        # Each replica loses the header of another record, so a complete list needs both, whichever is asked first.
        a, b = s.volume_nodes
        for node, damaged in ((a, (100, 700)), (b, (400, 1000))):
            for i in damaged:
                damage(node, fids[i])
        c.equal('a listing continues on the other replica', dfs.must('ls', '-ids', '-collection=both').decode().split(), fids)
        damage(a, fids[600])
        damage(b, fids[600])
        result = dfs('ls', '-ids', '-collection=both')
        rejected(c, result, 1, 'no replica can read')
        c.equal('the other files are listed', result[1].decode().split(), fids[:600] + fids[601:])

        other = s.put(b'x', '001', '&collection=other')
        s.converge()
        holder, = s.wait('its server', lambda: s.listed(volume_of(lone)))
        holder.kill()
        s.wait('a listing from the remaining replica', lambda: dfs('ls', '-ids', '-collection=other')[:2] == (0, f'{other}\n'.encode()))
        status, _, err = dfs('ls', '-collection=lone')
        c.ok('a volume without a replica is named', status == 1 and f'cannot list volume {volume_of(lone)}:' in err[-1], err)


def damage(node, fid):
    """Changes the size in the header of the file's record."""
    rest = fid.split(',')[1]
    with open(next(pathlib.Path(node.data).glob(f'*_{volume_of(fid)}.dat')), 'r+b') as f:
        f.seek(f.read().index(bytes.fromhex(rest[-8:] + rest[:-8].zfill(16))) + 12)
        f.write(b'\x7f')


def gateways(c):
    with S3Server(DFS).up() as s:
        dfs, client = Shell(s.master), s.client()
        client.create_bucket('photos')
        client.put('photos', 'a', b'x' * MIB).must()
        mine = dfs.put(b'mine')
        c.equal('their files are not listed', dfs.ids(), [mine])
        c.equal('nor by volume', dfs.ids('-volumes=1-999'), [mine])
        names = {path.name.rsplit('_', 1)[0] for path in pathlib.Path(s.data).glob('*_*.dat')}
        c.ok('there are journals and content', len(names) >= 2, names)
        for name in names:
            rejected(c, dfs('ls', '-collection', name), 1, 'holds data of virtual disks, S3 or file systems')


def permission(c):
    keys = Shell('')
    subprocess.run([DFS, 'key', 'new'], cwd=keys.dir, capture_output=True, check=True)
    security = f'-security={keys.dir}/security.toml'
    s = Server(DFS, options=[*SMALL, security], wait=False)
    dfs = Shell(s.master)
    wait_for('the server', lambda: ask(s.volume, '/readyz')[0] == 200)
    fid = dfs.put(b'x', security)
    c.equal('with the key', dfs.ids(security), [fid])
    c.equal('without it', dfs('ls')[:2], (1, b''))
    with Peer(f'127.0.0.1:{s.vgrpc}') as peer:
        c.ok('the volume server rejects the call', peer.code('/dfs_pb.Files/List', b'') in (Code.PERMISSION_DENIED, Code.UNAUTHENTICATED))
    s.end()


checks = Checks()
run_cases(checks, [filters, streams, an_interrupted_put_prints_or_deletes_what_it_has_stored,
                   many_files_keep_their_order_and_no_id_is_lost, a_filter_does_not_separate_chunks_from_their_manifest, lists, the_manual,
                   failures, gateways, permission])
checks.done()
