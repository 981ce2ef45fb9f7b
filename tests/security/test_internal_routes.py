#!/usr/bin/env python3
"""Clients cannot use the HTTP routes between servers, and the tools that call those routes prove that they have the cluster key.
scale: every
sim: yes
tier: quick"""
import json
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.client import ask, wrong_cookie
from kit.grpc_client import VOLUME, Peer, message
from kit.keys import keys_in, proof
from kit.node import Master, Server, VolumeServer
from kit.system import run, temp_dir
from kit.tokens import KEYS, ask_signed, cluster_key, write_toml
from kit.wait import wait_for

o = arguments(__doc__)


def stored(master, query=''):
    def put():
        a = json.loads(ask(master, '/dir/assign?' + query)[2] or '{}')
        if 'fid' in a and ask_signed(a['url'], a['fid'], 'PUT', b'kept')[0] == 201:
            fids.append(a['fid'])
        return fids
    fids = []
    wait_for('a file', put)
    return fids[0]


def deletes_without_a_cookie(c, sections):
    """A trusted batch needs no cookie on any replica.  A token can be had for any cookie."""
    directory = temp_dir()
    write_toml(directory, sections)
    m = Master(o.dfs, directory, ['-growth=1'])
    servers = [VolumeServer(o.dfs, m.full, directory, name=f'v{i}') for i in range(2)]
    fid = stored(m.master, 'replication=001')
    guess = wrong_cookie('/' + fid)[1:]
    for query in ('any_cookie=true', 'relayed=true&%61ny_cookie=T'):
        status, headers, _ = ask_signed(servers[0].volume, guess, 'DELETE', query='?type=replicate&' + query)
        c.equal(f'a client with {query}', (status, headers.get('x-dfs-reason')), (401, 'key'))
    c.equal('the file stays', [ask_signed(v.volume, fid)[0] for v in servers], [200, 200])
    wait_for('a managed set', lambda: [x for x in json.loads(ask(m.master, '/vol/sets')[2])['Sets']
                                      if x['Id'] == int(fid.split(',')[0]) and not x['Loose']])
    with Peer(f'127.0.0.1:{servers[0].grpc}') as peer:
        shown = proof(keys_in(sections['cluster']['key_file'])[0], peer.addr, 'gRPC', VOLUME + 'BatchDelete') if sections else {}
        wait_for('the batch', lambda: peer.code(VOLUME + 'BatchDelete', message({1: guess, 2: 1}), metadata=list(shown.items())) and
                 [ask_signed(v.volume, fid)[0] for v in servers] == [404, 404])
    c.equal('all end', [x.end() for x in (*servers, m)], [0, 0, 0])


def by_token():
    return KEYS | {'cluster': cluster_key(temp_dir())['cluster'] | {'replicate_by_token': True}}


def in_an_open_store(c):
    deletes_without_a_cookie(c, {})


def with_replicas_by_token(c):
    deletes_without_a_cookie(c, by_token())


def a_token_gives_what_seaweedfs_sends(c):
    """A time from a client would set the clock of all later versions."""
    write_toml(directory := temp_dir(), by_token())
    s = Server(o.dfs, directory, ['-master.growth=1'])
    fid = stored(s.master)
    for query, want in ((f'ts_ns={(1 << 62) - 1}', 401), ('gen=1', 401), ('undo_ns=1', 401), ('relayed=true', 401),
                        ('ts=1&ttl=&fsync=true', 201)):
        c.equal(query, ask_signed(s.volume, fid, 'PUT', b'anew', query='?type=replicate&' + query)[0], want)
    c.equal('it ends', s.end(), 0)


def tools_without_certificates(c):
    def dfs(*words, cwd):
        return run([o.dfs, words[0], '-master=' + s.full, *words[1:]], cwd=cwd)
    write_toml(directory := temp_dir(), KEYS | cluster_key(directory))
    s = Server(o.dfs, directory, ['-master.growth=1'])
    fid = stored(s.master)
    c.equal('a file is deleted', ask_signed(s.volume, fid, 'DELETE')[0], 202)
    for tool in ('undo', 'purge'):
        status, said = dfs(tool, fid, cwd=temp_dir())
        c.ok(f'dfs {tool} without the key', status == 1 and 'cluster.key_file' in said, said)
    wait_for('dfs undo', lambda: dfs('undo', fid, cwd=directory)[0] == 0)
    c.equal('it is back', ask_signed(s.volume, fid)[::2], (200, b'kept'))
    c.equal('and deleted again', ask_signed(s.volume, fid, 'DELETE')[0], 202)
    wait_for('dfs purge', lambda: dfs('purge', fid, cwd=directory)[0] == 0)
    c.equal('it ends', s.end(), 0)


checks = Checks()
run_cases(checks, [in_an_open_store, with_replicas_by_token, a_token_gives_what_seaweedfs_sends, tools_without_certificates], 4)
checks.done()
