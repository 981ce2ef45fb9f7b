#!/usr/bin/env python3
"""The collection of S3 content: how the masters name it and find it again, and what it is protected from.
sim: yes"""
import os
import pathlib
import re
import shutil
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.client import ask, json_of, volumes_of
from kit.cluster import ReplicaCluster
from kit.dat import volume_of
from kit.grpc_client import MASTER, VOLUME, Peer, message
from kit.nbd import ask_registers
from kit.s3.servers import S3Gateway
from kit.system import FIXTURES, run, small_disk, temp_dir
from kit.vdisk.history import journal_command, wait_readable

o = arguments(__doc__)
DAY_NS = 86400 * 10**9
MB = bytes(range(256)) * 4096


def masters_name(s):
    return ask_registers(s[0].master, 'list')['collections'].get('s3')


def saved_names(server):
    path = pathlib.Path(server.data, 'dfs.collections')
    return path.read_text().split() if path.exists() else []


def name_it(s):
    s.wait('the name', lambda: ask_registers(s[0].master, 'enable', kind=2).get('result') == 'ok')


def store_object(s):
    with S3Gateway(o.dfs, s.masters, ['-partitions=1']).up() as gateway, gateway.client() as s3:
        s3.put('bucket').must()
        s3.put('bucket', 'key', MB).must()
        gateway.end()


def command(s, *words):
    return run([o.dfs, *words, f'-master={s.masters}'])


def it_is_protected(c):
    with ReplicaCluster(o.dfs, servers=1).up() as s:
        server, = s.volume_nodes
        name_it(s)
        fid = s.assign('000', 'collection=s3')[0]
        c.equal('the server has saved the role before the first write', saved_names(server), ['dfs-log', 'dfs-data', 's3'])
        status, _, body = ask(s[0].master, '/col/delete?collection=s3')
        c.ok('/col/delete', status == 409 and b'S3 client' in body, body)
        with Peer(f'{s[0].host}:{s[0].grpc}') as peer:
            c.ok('CollectionDelete', 'FAILED_PRECONDITION' in str(peer.code(MASTER + 'CollectionDelete', message({1: 's3'}))))
        with Peer(f'{server.host}:{server.grpc}') as peer:
            c.ok('DeleteCollection', 'INVALID_ARGUMENT' in str(peer.code(VOLUME + 'DeleteCollection', message({1: 's3'}))))
        c.equal('an assign with a TTL', ask(s[0].master, '/dir/assign?collection=s3&ttl=1d')[0], 406)
        c.equal('a write with a TTL', server.write(fid + '?ttl=1d', b'x'), 400)

        c.equal('a write', server.write(fid, b'x'), 201)
        users = s.put(b'y', '000')
        c.equal('two deletes', (server.delete(fid), server.delete(users)), (202, 202))
        status, text = command(s, 'undo', '-since=1h')
        c.equal('a plain undo spares it', (status, server.read(users), server.read(fid)), (0, b'y', 404))
        status, text = command(s, 'undo', '-since=1h', '-collection=s3')
        c.ok('an undo that names it does not', status == 0 and server.read(fid) == b'x', text)


def its_trash_lasts_a_day(c):
    with ReplicaCluster(o.dfs, servers=1).up() as s:
        server, = s.volume_nodes
        name_it(s)
        trash = pathlib.Path(server.data, 'dfs.attic')
        for collection in ('s3', 'mine'):
            fid = s.put(MB, '000', f'collection={collection}')
            server.delete(fid)
            s.wait('the vacuum', lambda fid=fid: ask(s[0].master, '/vol/vacuum?garbageThreshold=0.1') and
                   volumes_of(server.volume)[volume_of(fid)]['Size'] < 1000)
        server.end()
        c.equal('a vacuum moves the dead of both to the trash', len(list(trash.glob('*.box'))), 2)
        for path in list(trash.glob('*.box')):
            path.rename(trash / f'{int(path.name[:20]) - 2 * DAY_NS:020}{path.name[20:]}')
        server.start().wait_loaded()
        s.wait('the expiry', lambda: not list(trash.glob('*-s3_*')))
        c.equal("the user's stays", len(list(trash.glob('*-mine_*.box'))), 1)


def it_leaves_the_reserve_to_the_journals(c):
    s = ReplicaCluster(o.dfs, servers=1)
    server, = s.volume_nodes
    with small_disk('32m') as server.data, s.up():
        name_it(s)
        first, log = s.assign('000', 'collection=s3&count=100')[0], s.assign('000', 'collection=dfs-log')[0]
        status = next(x for i in range(1, 100) if (x := server.write(f'{first}_{i}?reserve=true', MB)) != 201)
        c.equal('its writes stop', status, 507)
        c.equal('a journal can still write', server.write(log + '?reserve=true', MB), 201)
        s.wait('assigns to stop', lambda: 'fid' not in json_of(ask(s[0].master, '/dir/assign?collection=s3&reserve=true')[2]))


def a_users_collection_stays_a_users(c):
    """The cluster had disks before the masters named an S3 collection.  The object is stored last: until then, no volume shows that the
    user's collection is not the one of S3."""
    with ReplicaCluster(o.dfs, servers=1) as s:
        server, = s.volume_nodes
        for name, directory in (('m', s[0].mdir), ('v', server.data)):
            shutil.copytree(pathlib.Path(FIXTURES, 'released', 'disks', name), directory, dirs_exist_ok=True)
        s.up().put(b'x', '000', 'collection=s3')
        with S3Gateway(o.dfs, s.masters, ['-partitions=1']).up() as gateway:
            gateway.end()
        c.equal('another name is chosen', masters_name(s), 'dfs-s3')
        s[0].end()
        s[0].lose_log()
        s[0].start()
        rebuild(c, s)
        c.equal('it is found after the loss of the log', masters_name(s), 'dfs-s3')
        store_object(s)
        c.equal('the server knows it', saved_names(server), ['dfs-log', 'dfs-data', 'dfs-s3'])
        c.ok('the content goes there', any(path.stat().st_size > len(MB) for path in pathlib.Path(server.data).glob('dfs-s3_*.dat')))
        c.equal("the user's can be deleted", ask(s[0].master, '/col/delete?collection=s3')[0], 204)


def rebuild(c, s):
    s.settled()
    wait_readable(s.converge())
    status, text = journal_command(o.dfs, s.masters, 'rebuild', '-now')
    c.ok('the rebuild succeeds', status == 0, text)


def it_is_found_after_a_recovery_and_a_restore(c):
    def verify(s):
        rebuild(c, s)
        c.equal('the name', masters_name(s), 's3')
        s.wait('the role', lambda: saved_names(s.volume_nodes[0])[2:] == ['s3'])
        with S3Gateway(o.dfs, s.masters).up() as gateway, gateway.client() as s3:
            c.ok('the object', s3.get('bucket', 'key').body == MB)
            gateway.end()

    backup = os.path.join(temp_dir(), 'backup')
    with ReplicaCluster(o.dfs, servers=1).up() as s:
        store_object(s)
        s.put(b'x', '000', 'collection=dfs-s3')
        s[0].end()
        s[0].start('-recover')
        verify(s)
        s.wait('a backup', lambda: command(s, 'backup', backup)[0] == 0)
    with ReplicaCluster(o.dfs, servers=1) as s:
        status, text = run([o.dfs, 'restore', f'-dir={s.volume_nodes[0].data}', f'-mdir={s[0].mdir}', backup])
        c.ok('the restore succeeds', status == 0, text)
        verify(s.up())


def an_outage_is_not_a_full_store(c):
    """The status 406 would make a gateway respond with 507.  A write makes a server report its frozen peer, which the master then avoids
    although it still counts it as up."""
    def assign():
        return ask(s[0].master, '/dir/assign?collection=s3&replication=003')

    def is_avoided():
        ask(s.volume_nodes[1].volume, '/' + fid, 'PUT', os.urandom(8), timeout=3)
        return re.search(b'stopping or unresponsive|1 down', assign()[2])

    with ReplicaCluster(o.dfs, 1, 3, ['-pulseSeconds=5']).up() as s:
        name_it(s)
        fid = s.put(b'x', '002')
        c.equal('a replication that the cluster is too small for', assign()[0], 406)
        s.volume_nodes[0].freeze()
        s.wait('the master to notice', is_avoided)
        c.ok('while a server does not respond, an assign is to be tried again', (response := assign())[0] == 503, response)


checks = Checks()
run_cases(checks, [it_is_protected, its_trash_lasts_a_day, it_leaves_the_reserve_to_the_journals, a_users_collection_stays_a_users,
                   it_is_found_after_a_recovery_and_a_restore, an_outage_is_not_a_full_store], 3)
checks.done()
