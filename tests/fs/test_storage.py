#!/usr/bin/env python3
"""A file system on erasure-coded volumes, through a repair, on a full store, and with TLS.  Needs root and FUSE."""
import errno
import itertools
import os
import random
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import dat
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.erasure.cluster import CodedCluster
from kit.fs import trees
from kit.fs.mounts import Mount, error_of, isolate, mount_point, mounted
from kit.fs.servers import FsGateway, FsServer
from kit.system import run, small_disk, temp_dir
from kit.tls import TlsDirectory

o = arguments(__doc__)
checks = Checks()
isolate(checks)
rng = random.Random(seed_of('storage'))


def fill(gateway):
    with Mount(gateway, gateway.create('home')) as m:
        trees.build(m / 'top', rng)
        return trees.describe(m)


def has_tree(c, what, gateway, expected):
    with Mount(gateway, 'home') as m:
        c.equal(what, trees.differences(m, expected, ignored=()), [])


def volumes_with_content(s):
    return {i for v in s.converge().servers() for i, path in v.dats().items() if path.name.startswith('fs_') and dat.content(path)}


def coded_files_outlast_a_server(c):
    with CodedCluster(o.dfs, master_options=['-defaultReplication=002']).up() as s, FsGateway(o.dfs, s.masters).up() as gateway:
        expected = fill(gateway)
        s.set_code('2+1', collection='fs')
        for volume_id in volumes_with_content(s):
            s.encode(volume_id)
            s.wait_coded(volume_id)
        with Mount(gateway, 'home') as m:
            with open(m / 'top/a/100000', 'r+b') as f:
                os.pwrite(f.fileno(), b'x' * 20000, 30000)
            c.equal('only an overwritten file differs', {x.split(':')[0] for x in trees.differences(m, expected)}, {"'top/a/100000'"})
            expected = trees.describe(m)
        c.equal('the check', gateway.fs('check')[0], 0)
        s.shards()[0].server.kill()
        has_tree(c, 'without a data shard', gateway, expected)


def repaired_replicas_have_all_files(c):
    with CodedCluster(o.dfs, servers=2, master_options=['-defaultReplication=001', '-repairDelay=1s']).up() as s:
        with FsGateway(o.dfs, s.masters).up() as gateway:
            expected = fill(gateway)
            for lost in list(s.converge().volume_nodes):
                s.add_server().start()
                lost.kill()
                s.wait('the repair', lambda: all([s.at(url).running for url in x['Full']] == [True] * 2 for x in s.sets().values()))
            has_tree(c, 'when both first servers are lost', gateway, expected)
            c.equal('the check', gateway.fs('check')[0], 0)


def a_full_store_gives_enospc_and_can_be_emptied(c, has_key):
    data = rng.randbytes(2 << 20)
    with small_disk('128m') as disk, FsServer(o.dfs) as server:
        server.data = os.path.join(disk, 'data')
        key = '-keyFile=' + os.path.join(temp_dir(), 'key')
        server.up().must('key', 'new', server.create('home'), key)
        with Mount(server, 'home', [key] * has_key) as m:
            errors = (error_of((m / str(i)).write_bytes, data) for i in range(200))
            count = len(list(itertools.takewhile(lambda error: error == 0, errors)))
            c.equal('the next write, at the latest when it is closed', error_of((m / str(count)).write_bytes, data), errno.ENOSPC)
            c.ok('what was closed can be read', count > 10 and all((m / str(i)).read_bytes() == data for i in range(count)), count)
            c.equal('truncate works', error_of(os.truncate, m / '1', 0), 0)
            c.equal('so does rm', {error_of(os.unlink, m / str(i)) for i in range(2, count)}, {0})
            for words in (['fs://home'], ['-all']):
                c.equal(f'so does a purge of {words}', run([o.dfs, 'purge', *words, '-master=' + server.masters])[0], 0)
            server.wait('room', lambda: error_of((m / 'later').write_bytes, data) == 0)
            c.ok('the files are intact', (m / '0').read_bytes() == (m / 'later').read_bytes() == data)
        c.equal('the check', server.fs('check')[0], 0)


def a_mount_uses_tls(c):
    site = TlsDirectory(o.dfs)
    security = '-security=' + site.path('security.toml')
    with FsServer(o.dfs, [security]).start() as server:
        server.wait('a file system', lambda: server.fs('create', 'home', security)[0] == 0)
        with mounted(server, 'home', 2, [security]) as (a, b):
            c.equal('the tree', trees.differences(b / 'top', trees.build(a / 'top', rng)), [])
        status, text = run([o.dfs, 'mount', f'{server.masters}:/home', mount_point()])
        c.ok('without a certificate it fails with one line', status == 1 and text.count('\n') == 1, text)


run_cases(checks, [coded_files_outlast_a_server, repaired_replicas_have_all_files,
                   *((a_full_store_gives_enospc_and_can_be_emptied, has_key) for has_key in (False, True)), a_mount_uses_tls])
checks.done()
