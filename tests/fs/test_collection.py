#!/usr/bin/env python3
"""The collection of file systems: how the masters name it, and what it is protected from.
sim: yes"""
import os
import pathlib
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.client import ask, volumes_of
from kit.cluster import ReplicaCluster
from kit.dat import volume_of
from kit.fs.servers import FsGateway
from kit.nbd import ROOT_ID, Registers
from kit.system import run
from kit.vdisk.history import journal_command, wait_readable

o = arguments(__doc__)
KIND_S3, KIND_FS = 2, 3
DAY_NS = 86400 * 10**9
MB = bytes(range(256)) * 4096


def enable(s, kind=KIND_FS):
    s.wait('the name', lambda: Registers(s).result('enable', kind=kind) == 'ok')


def names(s):
    return Registers(s).must('list')['collections']


def saved_names(server):
    return pathlib.Path(server.data, 'dfs.collections').read_text()


def command(s, *words):
    return run([o.dfs, *words, f'-master={s.masters}'])


def it_is_protected(c):
    with ReplicaCluster(o.dfs, servers=1).up() as s:
        server, = s.volume_nodes
        enable(s)
        c.equal('S3 gets no name', names(s), {'log': 'dfs-log', 'data': 'dfs-data', 'fs': 'fs'})
        fid, users = s.assign('000', 'collection=fs')[0], s.put(b'y', '000', 'collection=s3')
        c.equal('the server has saved the role before the first write', saved_names(server), 'dfs-log dfs-data fs=fs\n')
        c.equal('/col/delete', ask(s[0].master, '/col/delete?collection=fs')[0], 409)
        c.equal('an assign with a TTL', ask(s[0].master, '/dir/assign?collection=fs&ttl=1d')[0], 406)
        c.equal('a write and two deletes', (server.write(fid, b'x'), server.delete(fid), server.delete(users)), (201, 202, 202))
        status, text = command(s, 'undo', '-since=1h')
        c.equal('a plain undo spares it', (status, server.read(users), server.read(fid)), (0, b'y', 404))
        status, text = command(s, 'collection', 'ls', '-json')
        c.ok('its role is listed', status == 0 and '"Role":"fs"' in text.replace(' ', ''), text)

        enable(s, KIND_S3)
        s.wait('both names', lambda: saved_names(server) == 'dfs-log dfs-data dfs-s3 fs=fs\n')
        s[0].end()
        server.end()
        server.start().wait_loaded()
        c.equal('the role outlasts a restart without a master', server.write(fid + '?ttl=1d', b'x'), 400)


def its_trash_lasts_a_day(c):
    with ReplicaCluster(o.dfs, servers=1).up() as s:
        server, = s.volume_nodes
        s.put(b'x', '000', 'collection=fs')
        enable(s)
        c.equal("a user's collection keeps its name", names(s)['fs'], 'dfs-fs')
        trash = pathlib.Path(server.data, 'dfs.attic')
        for collection in ('dfs-fs', 'fs'):
            fid = s.put(MB, '000', f'collection={collection}')
            server.delete(fid)
            s.wait('the vacuum', lambda fid=fid: ask(s[0].master, '/vol/vacuum?garbageThreshold=0.1') and
                   volumes_of(server.volume)[volume_of(fid)]['Size'] < 1000)
        server.end()
        c.equal('a vacuum moves the dead of both to the trash', len(list(trash.glob('*.box'))), 2)
        for path in list(trash.glob('*.box')):
            path.rename(trash / f'{int(path.name[:20]) - 2 * DAY_NS:020}{path.name[20:]}')
        server.start().wait_loaded()
        s.wait('the expiry', lambda: not list(trash.glob('*-dfs-fs_*')))
        c.equal("the user's stays", len(list(trash.glob('*-fs_*.box'))), 1)


def the_journals_follow_its_replication(c):
    with ReplicaCluster(o.dfs, servers=2).up() as s:
        enable(s)
        Registers(s).must('create', id='a0', name='fs/0', kind=KIND_FS, root=ROOT_ID)
        s.put(b'x', '001', 'collection=fs')
        s.put(b'x', '000', 'collection=dfs-log')
        s.wait('the finding', lambda: 'needs 001: whole file systems are lost' in command(s, 'status')[1])


def a_rebuild_restores_its_name(c):
    with ReplicaCluster(o.dfs, servers=2).up() as s:
        r = Registers(s)
        s.wait('the rebuild', lambda: r.result('rebuildBegin', force='true') == 'ok')
        register = {'id': 'a0', 'name': 'fs/0', 'kind': KIND_FS, 'root': ROOT_ID}
        s.wait('the register', lambda: r.result('rebuildPut', **register, collections_fs='dfs-fs') == 'ok')
        r.must('rebuildEnd')
        c.equal('the name', names(s)['fs'], 'dfs-fs')


def it_is_found_after_the_loss_of_the_log(c):
    with ReplicaCluster(o.dfs, servers=1).up() as s, FsGateway(o.dfs, s.masters) as gateway:
        s.put(b'x', '000', 'collection=fs')
        gateway.up().create('home')
        gateway.end()
        c.equal('the journals', sorted((x['name'], x['kind']) for x in Registers(s).must('list')['registers']),
                [('fs/0', KIND_FS), ('fs/1', KIND_FS)])
        s[0].end()
        s[0].lose_log()
        s[0].start()
        s.settled()
        wait_readable(s.converge())
        status, text = journal_command(o.dfs, s.masters, 'rebuild', '-now')
        c.ok('the rebuild succeeds', status == 0, text)
        c.equal('the names', names(s), {'log': 'dfs-log', 'data': 'dfs-data', 'fs': 'dfs-fs'})
        c.ok('the file system', 'home' in gateway.up().must('ls'))


checks = Checks()
run_cases(checks, [it_is_protected, its_trash_lasts_a_day, the_journals_follow_its_replication, a_rebuild_restores_its_name,
                   it_is_found_after_the_loss_of_the_log], 2)
checks.done()
