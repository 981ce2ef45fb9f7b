"""A promotion and a failback, with three nodes and replication 002.  Prints the time of each step and the bytes that it moves.
sim: yes"""
import contextlib
import os
import pathlib
import random
import shutil
import sys
import time

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from kit.checks import Checks, arguments
from kit.backup.mirror import Mirror, fetched_bytes
from kit.nbd import Disks, Gateway
from kit.s3.servers import S3Cluster, S3Server
from kit.system import run, temp_dir
from kit.vdisk.history import History, stamps_of

o = arguments(__doc__)
c = Checks()
OBJECTS, OBJECT_BYTES = 40, 250_000
rng, objects, vm = random.Random(1), {}, History(512)


@contextlib.contextmanager
def step(what):
    began, notes = time.monotonic(), []
    yield notes
    print(f'# {what} took {time.monotonic() - began:.1f} s, {", ".join(notes) or "0 bytes between the sites"}', flush=True)


def must(*words):
    status, text = run([o.dfs, *words], env={'DFS_MASTER': a.masters})
    c.ok(f'`dfs {words[0]}` succeeds', status == 0, text)
    return text


def write(node, prefix, count):
    with node.client() as s3:
        for i in range(count):
            objects[f'{prefix}{i}'] = rng.randbytes(OBJECT_BYTES)
            s3.put('pail', f'{prefix}{i}', objects[f'{prefix}{i}']).must()
    with Gateway(o.dfs, node.masters).start() as gateway:
        with gateway.attach('vm') as disk:
            vm.write(disk, 10, 1)
        gateway.end()


def verify(what, node):
    with node.client() as s3:
        c.ok(f'{what} has the objects', {key: s3.get('pail', key).body for key in s3.keys('pail')} == objects)
    with Gateway(o.dfs, node.masters).start() as gateway:
        with gateway.attach('vm') as disk:
            c.ok(f'{what} has the disk', stamps_of(disk) == vm.state())
        gateway.end()


def status_of(node):
    return ' '.join(node.command('status')[1].split())


def wait_for_first_read(node):
    node.wait_serving()
    with node.client() as s3:
        node.wait('an object', lambda: s3.get('pail', 'a1').status == 200)


with S3Cluster(o.dfs, ['-s3.partitions=2']) as a, Mirror(o.dfs, '') as m, S3Server(o.dfs, name='b1') as b:
    a.up()
    b.data = b.mdir = str(m.path)
    m.masters, new = a.masters, temp_dir()
    a[0].client().create_bucket('pail')
    Disks(o.dfs, a.masters).create('vm', '2m')
    write(a[0], 'a', OBJECTS)

    with step('the first run of the mirror') as notes:
        m.start('-keep=7d', '-every=15s')
        m.wait('the first point', lambda: 'fetched' in m.output())
        notes.append(f'{fetched_bytes(m.output()):,} bytes')
    write(a[1], 'b', 2)
    m.next_point()
    a[0].client().put('pail', 'too late', b'lost').must()
    for node in a.nodes:
        node.kill()
    c.equal('the mirror stops', m.end(), 0)

    with step('the promotion'):
        must('restore', m.path, '-inPlace')
    with step('from the start of the server to the first S3 read'):
        b.start('-minReplicas=1')
        wait_for_first_read(b)
    verify('site B', b)
    write(b, 'c', 3)
    c.ok('its status does not say that writes are rejected', 'rejected' not in (text := status_of(b)), text)
    c.ok('a writer may name the old replication', 'fid' in b.assign('collection=s3&replication=002'))
    b.client().delete('pail', 'a0').must()
    del objects['a0']

    fetch = ['backup', new, '-keep=1d', f'-seed={a[0].data}', f'-master={b.masters}']
    with step('the seeded run') as notes:
        notes.append(f'{(moved := fetched_bytes(must(*fetch))):,} bytes')
    c.ok('it fetches little more than what has changed', 3 * OBJECT_BYTES < moved < 3 * OBJECT_BYTES + 300_000, moved)
    write(b, 'd', 1)
    with step('the last run') as notes:
        notes.append(f'{fetched_bytes(must(*fetch)):,} bytes')
    b.end()
    for node in a.nodes:
        shutil.rmtree(node.data)
        shutil.rmtree(node.mdir)
    with step('the promotion at A'):
        must('restore', new, '-inPlace', f'-mdir={a[0].mdir}')
        shutil.move(new, a[0].data)
    with step('from the start of the nodes to the first S3 read'):
        for node in a.nodes:
            os.makedirs(node.data, exist_ok=True)
        a.up()
        wait_for_first_read(a[2])
    with step('three replicas of everything'):
        must('cluster', 'repair', '-now')
        must('collection', 'set', '-all')
        a.wait('three replicas', lambda: all(len(list(pathlib.Path(n.data).glob(x.name))) for n in a.nodes
                                             for x in pathlib.Path(a[0].data).glob('*.dat')))
        a.converge()
    write(a[2], 'e', 1)
    verify('site A', a[1])
    with step('the first run of the new mirror') as notes:
        notes.append(f'{(moved := fetched_bytes(Mirror(o.dfs, a.masters).must("-keep=7d", f"-seed={m.path}"))):,} bytes')
    c.ok('the old directory at B seeds it', moved < OBJECT_BYTES + 300_000, moved)
c.done()
