#!/usr/bin/env python3
"""dfs check, fix, export and show; trees through upload and download; benchmark cleanup -all.
scale: every
tier: quick
sim: yes"""
import io
import json
import os
import pathlib
import random
import shutil
import subprocess
import sys
import tarfile

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import dat
from kit.checks import Checks, arguments, seed_of
from kit.client import ask, volumes_of
from kit.files import directory_digest
from kit.node import Server
from kit.system import FIXTURES, large_output, run, temp_dir
from kit.wait import wait_for

o = arguments(__doc__)
c = Checks()
rng = random.Random(seed_of('tools'))
work = pathlib.Path(temp_dir())
TREE = {'a.txt': b'text ' * 999, 'sub/a.txt': b'other', 'sub/deep/' + 'n' * 200: rng.randbytes(3 << 20), 'ü "q".bin': rng.randbytes(99),
        'nil': b'', 'epoch': b'1970', 'before': b'1969', 'future': b'2037'}
TIMES = {**{name: 1577836800 + 1000 * i for i, name in enumerate(TREE)}, 'epoch': 0, 'before': -86400, 'future': 2140000000}


def dfs(what, status, words, *argv):
    got = run([o.dfs, *map(str, argv)], cwd=work, env={'TMPDIR': str(work), 'HOME': str(work)})
    c.ok(what, got[0] == status and words in got[1] and '\r' not in got[1], got)
    return got[1]


def tree(directory):
    return {str(p.relative_to(directory)): p.read_bytes() for p in directory.rglob('*') if p.is_file()}


def times(directory):
    return {name: (directory / name).stat().st_mtime for name in TREE}


def export(directory):
    status, archive = large_output([o.dfs, 'export', directory])
    with tarfile.open(fileobj=io.BytesIO(archive)) as tar:
        return status, {m.name: tar.extractfile(m).read() for m in tar}


s = Server(o.dfs, options=['-master.growth.copy1=1'])
master = '-master=' + s.full

dfs('a plain run', 0, '', 'benchmark', master, '-n=5', '-c=1', '-read=false')
dfs('a run of records', 0, 'left', 'benchmark', 'records', master, '-rw=write', '-size=16k', '-bs=4k', '-no-cleanup')
dfs('cleanup names them', 1, 'benchmark_list.txt', 'benchmark', 'cleanup', master)
c.equal('-all takes both', dfs('cleanup -all', 0, '', 'benchmark', 'cleanup', '-all', master).count('Removed'), 2)
c.equal('nothing is left', sum(v['FileCount'] - v['DeleteCount'] for v in volumes_of(s.volume).values()), 0)
if os.geteuid() == 0:
    foreign = work / 'benchmark_list.txt'
    foreign.unlink(missing_ok=True)
    foreign.symlink_to('elsewhere')  # root may open any other file
    os.lchown(foreign, 65534, 65534)
    dfs("a run beside another user's list", 0, '', 'benchmark', master, '-n=5', '-c=1')
    c.equal('has a list of its own', [(work / name).exists() for name in ('benchmark_list.0.txt', 'elsewhere')], [True, False])
    foreign.unlink()
ask(s.master, '/col/delete?collection=benchmark')

for name, data in TREE.items():
    (work / 'up' / name).parent.mkdir(parents=True, exist_ok=True)
    (work / 'up' / name).write_bytes(data)
    os.utime(work / 'up' / name, (TIMES[name],) * 2)
listed = dfs('a tree goes up', 0, '', 'upload', master, '-dir=up/')
fids = {x['path']: x['fid'] for line in listed.splitlines() for x in json.loads(line)}
(work / 'list').write_text(fids['a.txt'] + '\n')
dfs('cleanup deletes no other files', 1, 'were not deleted', 'benchmark', 'cleanup', '-list=list', master)
dfs('a folder that cannot be made', 1, 'Not a directory', 'download', master, '-dir=list/down', fids['a.txt'])
dfs('one that can', 0, 'a.txt', 'download', master, '-dir=new/deep/', fids['a.txt'])
DOWNLOAD = ['download', master, '-list=list', '-dir=down']
(work / 'list').write_text('[{"fileName":"a.txt","fi')
dfs('what is no list', 1, 'is not what', *DOWNLOAD)
(work / 'list').write_text(listed)
dfs('it comes down', 0, 'sub/a.txt', *DOWNLOAD)
c.ok('as it was', tree(work / 'down') == TREE)
c.equal('with its times', times(work / 'down'), TIMES)
chunk_server = Server(o.dfs)
chunk_master = '-master=' + chunk_server.full
large = os.urandom(3_500_000)
(work / 'large').write_bytes(large)
for max_mb in 0, 1:
    large_id = json.loads(dfs(f'-maxMB={max_mb}: up', 0, '', 'upload', chunk_master, f'-maxMB={max_mb}', 'large'))[0]['fid']
    dfs(f'-maxMB={max_mb}: down', 0, 'large', 'download', chunk_master, f'-dir=joined{max_mb}', large_id)
    c.ok(f'-maxMB={max_mb}: the same bytes', tree(work / f'joined{max_mb}') == {'large': large})
chunks = [x['fid'] for x in json.loads(ask(chunk_server.volume, f'/{large_id}?cm=false')[2])['chunks']]
deleted = json.loads(dfs('delete takes several ids', 0, '', 'delete', chunk_master, *chunks[1:]))
c.equal('and lists them in order', deleted, [{'fid': x, 'status': 202} for x in chunks[1:]])
dfs('download names a missing chunk', 1, f'cannot fetch chunk {chunks[1]}', 'download', chunk_master, '-dir=holed', large_id)
c.equal('and leaves no file', tree(work / 'holed'), {})
c.equal('that server stops', chunk_server.end(), 0)
other = Server(o.dfs)
for name, options in (('chunks', []), ('ttl', ['-ttl=5m'])):
    there = '-master=' + other.full
    (work / 'list2').write_text(dfs(f'{name}: up', 0, '', 'upload', there, '-dir=up', '-maxMB=1', *options))
    dfs(f'{name}: down', 0, '', 'download', there, '-list=list2', f'-dir={name}')
    c.ok(f'{name}: old files come back with their times', (tree(work / name), times(work / name)) == (TREE, TIMES))
    fid = next(x['fid'] for line in (work / 'list2').read_text().splitlines() for x in json.loads(line) if x['path'] == 'a.txt')
    c.equal(f'{name}: the server has the time', ask(other.volume, '/' + fid)[1]['last-modified'], 'Wed, 01 Jan 2020 00:00:00 GMT')
ask(other.volume, f'/{fid}?ts=1600000000', 'PUT', b'replaced')
dfs('a replaced file', 0, '', 'download', there, '-list=list2', '-dir=replaced')
c.equal('has its new time', times(work / 'replaced'), {**TIMES, 'a.txt': 1600000000})
c.equal('that server ends', other.end(), 0)
old = temp_dir()
shutil.copytree(os.path.join(FIXTURES, 'volumes/v2-ttl'), old + '/data', copy_function=shutil.copyfile)
other = Server(o.dfs, old)
wait_for('a volume of version 2', lambda: ask(other.volume, '/5,ff01020304?mtime=1000', 'PUT', b'x')[0] in (201, 204))
c.equal('its ttl does not run from mtime', ask(other.volume, '/5,ff01020304')[::2], (200, b'x'))
c.equal('that server ends too', other.end(), 0)
for options in ([], ['-overwrite']):
    (work / 'down/sub/a.txt').write_bytes(b'mine!')
    dfs(f'again, with {options}', 0, '', *DOWNLOAD, *options)
    c.ok('only the file that differed is kept, once', tree(work / 'down') == {**TREE, 'sub/a.txt.~1~': b'mine!'})
(work / 'down/link').symlink_to(work)
for path in ('../out', f'{work}/out', 'sub/../../out', 'link/out'):
    (work / 'list').write_text(json.dumps([{'fileName': 'x', 'fid': fids['a.txt'], 'path': path}]))
    dfs(f'{path} is refused', 1, path, *DOWNLOAD)
c.ok('nothing has left the directory', not (work / 'out').exists())

ODD = {os.fsdecode(b'%41' + x): x for x in (b'\xe4', b'\xf6')}
(work / 'odd').mkdir()
for name, data in ODD.items():
    (work / 'odd' / name).write_bytes(data)
(work / 'odd/link').symlink_to(work / 'up')
UPLOAD = [o.dfs, 'upload', master, '-collection=odd', f'-dir={work}/odd']
with open('/dev/full', 'wb') as full:
    ended = subprocess.run(UPLOAD, stdout=full, stderr=subprocess.PIPE)
c.equal('no more is stored once ids are lost', (ended.returncode, ended.stderr.count(b'cannot print')), (1, 1))
ended = subprocess.run(UPLOAD, capture_output=True)
c.ok('what is left out is named', ended.returncode == 0 and b'a link to a directory' in ended.stderr, ended)
(work / 'list').write_bytes(ended.stdout)
dfs('names in Latin-1', 0, '', 'download', master, '-list=list', '-dir=odd2', '-overwrite')
c.ok('come back as they were', tree(work / 'odd2') == ODD)
ask(s.master, '/col/delete?collection=odd')

gone = fids.pop('sub/a.txt')
dfs('a delete', 0, '', 'delete', master, gone)
for tool in ('check', 'fix', 'export', 'show'):
    dfs(f'{tool} beside a server', 1, 'in use', tool, s.data)
    dfs(f'{tool} of nothing', 1, 'No such file', tool, 'nowhere')
dfs('a wrong list', 2, 'such as', 'check', '-volumes=3-', s.data)
s.end()

WANT = {fid + ('/' + os.path.basename(path) if TREE[path] else ''): TREE[path] for path, fid in fids.items()}
fid = fids['a.txt']
NAME = f'{dat.volume_of(fid)}.dat'
dfs('check', 0, '7 files are intact', 'check', s.data)
dfs('show a volume', 0, '000: 1 replica', 'show', f'{s.data}/{NAME}')
dfs('show a record', 0, 'a.txt', 'show', s.data, fid)
dfs('show rows', 0, f'deletes {gone}', 'show', '-rows', s.data, gone)
c.ok('export', export(s.data) == (0, WANT))
with open('/dev/full', 'wb') as full:
    ended = subprocess.run([o.dfs, 'export', s.data], stdout=full, stderr=subprocess.PIPE)
c.ok('export to a full disk', ended.returncode == 1 and b'No space left' in ended.stderr, ended)
screen, terminal = os.openpty()
subprocess.run([o.dfs, 'check', s.data], stdout=terminal, stderr=terminal, env={**os.environ, 'TERM': 'xterm'})
c.ok('a terminal gets a bar', b'check [' in os.read(screen, 4096))

DAMAGE = {
    'no index': lambda p: p.with_suffix('.idx').unlink(),
    'half an index': lambda p: os.truncate(p.with_suffix('.idx'), 40),
    'a torn end': lambda p: p.write_bytes(p.read_bytes() + p.read_bytes()[8:38]),
    'rot': lambda p: dat.flip_bit(p, dat.last_records(p)[dat.key_of(fid)]),
}
for what, spoil in DAMAGE.items():
    directory = shutil.copytree(s.data, work / what)
    spoil(directory / NAME)
    before, rot = tree(directory), what == 'rot'
    dfs(f'{what}: check', 1, fid if rot else 'dfs fix', 'check', directory)
    dfs(f'{what}: a dry run of fix', 1, fid if rot else 'dfs fix', 'fix', '-dryRun', directory)
    dfs(f'{what}: show', 0, 'WRONG' if rot else 'correct', 'show', directory, fid)
    c.ok(f'{what}: export has the rest', export(directory) == (1, {k: v for k, v in WANT.items() if not (rot and fid in k)}))
    c.ok(f'{what}: they change nothing', tree(directory) == before)
    for tool in ('fix', 'check'):
        dfs(f'{what}: then {tool}', int(rot), f'{7 - rot} files are intact', tool, directory)
(directory / NAME).write_bytes(b'no volume')
dfs('no superblock', 1, 'cannot be opened', 'check', directory)

for name in ('mixed', 'v2-mixed', 'vacuumed-idx16'):
    directory = shutil.copytree(pathlib.Path(__file__).parents[1] / 'fixtures/volumes' / name, work / name)
    before = directory_digest(directory)
    dfs(f"SeaweedFS's {name}", 0, 'intact', 'check', directory)
    c.equal('is left as it is', directory_digest(directory), before)
c.done()
