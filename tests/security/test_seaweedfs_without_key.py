#!/usr/bin/env python3
"""SeaweedFS's own programs, 4.48, have no key, and work beside the S3 gateways of three nodes that have a generated one.
tier: slow"""
import os
import pathlib
import re
import subprocess
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.benchmark import WEED_READS_ALL, complete_and_failed
from kit.checks import Checks, arguments, run_cases
from kit.client import ask, form
from kit.dat import volume_of
from kit.node import VolumeServer
from kit.process import Process
from kit.s3.servers import S3Cluster
from kit.security.machines import give_key, key_path
from kit.system import free_port, run, temp_dir, weed_binary
from kit.wait import PATIENCE_S, eventually

o = arguments(__doc__)
c = Checks()
WEED, CONTENT, directory = weed_binary(), os.urandom(300000), temp_dir()


def weed(*words, stdin=''):
    return subprocess.run([WEED, '-logtostderr', *words], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, errors='replace',
                          timeout=PATIENCE_S, cwd=directory, input=stdin).stdout


def shell(c, *commands):
    said = weed('shell', '-master=' + s.masters, stdin='\n'.join(['lock', *commands, 'unlock', '']))
    c.ok(commands[0], not re.search('^error|rpc error', said, re.M), said[-2000:])
    return said


def put(query):
    a = s.wait('an id', lambda: (a := s[0].assign(query)).get('fid') and a)
    s.wait('the write', lambda: ask(a['url'], '/' + a['fid'], 'POST', *form(b'a blob'))[0] == 201)
    return a['fid']


def benchmark(c):
    said = weed('benchmark', '-master=' + s.masters, '-n=100', '-c=4', WEED_READS_ALL, f'-list={directory}/list')
    c.ok('it writes and reads', complete_and_failed(said) == [(100, 0), (100, 0)], said[-2000:])


def administration(c):
    fid = put('collection=photos&replication=000')
    v = volume_of(fid)
    here = next(n for n in s.nodes if v in n.dats())
    there = s.others(here)[0]
    for source, target in (here, there), (there, here):
        shell(c, f'volume.move -source {source.volume}.{source.vgrpc} -target {target.volume}.{target.vgrpc} -volumeId {v}')
        c.equal('the blob has moved', (v in source.dats(), v in target.dats(), target.read(fid)), (False, True, b'a blob'))
    said = shell(c, 'volume.list', 'volume.vacuum', 'volume.balance -apply', 'volume.fix.replication -apply', 'volume.check.disk',
                 'cluster.raft.ps', 'collection.delete -collection=benchmark -apply')
    c.ok("it does not see the gateways' volumes", 'photos' in said and 'dfs-log' not in said, said[-2000:])
    for name, n in ('photos', v), ('s3', next(x for x, path in s[0].dats().items() if path.name.startswith('s3_'))):
        said = weed('backup', '-master=' + s[0].full, f'-collection={name}', f'-volumeId={n}', '-dir=' + directory)
        c.ok(f'weed backup of {name}', pathlib.Path(directory, f'{name}_{n}.dat').exists() == (name == 'photos'), said[-2000:])


def volume_server(c):
    server = VolumeServer(o.dfs).become_weed(WEED)
    server.peers = [s.masters]
    os.mkdir(server.data)
    server.start()
    s.wait('the server', lambda: server.volume in s.leader().nodes())
    fid = put(f'collection=both&replication=001&dataNode={server.volume}')
    peer = next(n for n in s.nodes if volume_of(fid) in n.dats())
    for writer, reader in (server, peer), (peer, server):
        data = str(writer).encode()
        c.equal(f'{writer} replicates', (ask(writer.volume, '/' + fid, 'POST', *form(data))[0], reader.read(fid)), (201, data))
    c.equal('and deletes', (server.delete(fid), peer.read(fid)), (202, 404))
    blobs = [put(f'collection=drained&replication={x}&dataNode={server.volume}') for x in ('000', '001', '002')]
    for words in ('volume', 'drain'), ('node', 'rm'):
        c.equal(f'dfs {words[0]} {words[1]}', (said := run([o.dfs, *words, '-master=' + s.masters, server.volume],
                                                          env={'DFS_KEY_PATH': key_path(s[0])}))[0] and said, 0)
    c.equal('it has no volume left', server.dats(), {})
    s.wait('the end of its registration', lambda: server.volume not in s.leader().nodes())
    server.kill()
    c.equal('the replicas of its blobs', [[n.read(x) for n in s.nodes if volume_of(x) in n.dats()] for x in blobs],
            [[b'a blob'] * count for count in (1, 2, 3)])


def filer(c):
    port, data = free_port(), os.urandom(1_500_000)
    p = Process([WEED, '-logtostderr', 'filer', '-ip=127.0.0.1', '-ip.bind=127.0.0.1', f'-port={port}', f'-port.grpc={port + 1}', '-maxMB=1',
                 '-defaultStoreDir=' + directory, f'-localSocket={directory}/f.sock', '-master=' + s.masters], directory, 'filer')
    addr = f'127.0.0.1:{port}'
    s.wait('a write', lambda: ask(addr, '/a', 'PUT', data)[0] == 201)
    c.ok('it reads', ask(addr, '/a')[2] == data, p.log_text()[-2000:])
    chunk = re.search('"file_id":"(.*?)"', ask(addr, '/a?metadata=true')[2].decode())[1]
    ask(addr, '/a', 'DELETE')
    c.ok('it deletes its chunks', eventually(lambda: s[0].read(chunk) == 404))
    p.kill()


with S3Cluster(o.dfs) as s:
    give_key(s.nodes)
    s.up()
    s[0].client().create_bucket('payroll')
    s[0].client().put('payroll', 'may', CONTENT).must()
    run_cases(c, [benchmark, administration, filer, volume_server])
    c.ok('the object is intact', s[1].client().get('payroll', 'may').body == CONTENT)
c.done()
