#!/usr/bin/env python3
"""Tests tokens: where keys come from, what is rejected at startup, key rotation, and every path to a file in a cluster of three nodes.
scale: every
sim: yes
tier: quick"""
import concurrent.futures
import json
import os
import re
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.benchmark import complete_and_failed
from kit.checks import Checks, arguments, run_cases
from kit.client import ask, form, nodes_of
from kit.cluster import Cluster
from kit.grpc_client import MASTER, Peer, RpcError, fields_of, message
from kit.node import Server
from kit.system import free_port, run, temp_dir
from kit.tokens import (KEYS, READ_KEY, STRANGE_KEY, WRITE_KEY, ask_signed, bearer, claims_of, cluster_key, token, token_in, write_private,
                        write_toml)
from kit.wait import eventually

o = arguments(__doc__)
SMALL = ['-volume.max=40', '-master.volumeSizeLimitMB=64', '-master.growth=1']


def bad_settings(c):
    key = f'key = "{WRITE_KEY}"\n'
    for name, text, mode, said in (
            ('security.toml', '[jwt.signing]\n' + key, 0o644,
             'toml:2: all users have access to this file, which holds a signing key (mode 0644)'),
            ('security.toml', '[jwt.signing]\nkey = "the key for"\n', 0o600, 'security.toml:2: jwt.signing.key is too short'),
            ('security.toml', '\n[jwt.singing]\n' + key, 0o600, 'security.toml:2: unknown section [jwt.singing]'),
            ('security.toml', '[jwt.signing]\nother_' + key, 0o600, 'security.toml:2: jwt.signing.other_key alone'),
            ('security.toml', '[jwt.signing]\n' + key, 0o600, 'key_file'),
            ('security.toml', '[guard]\nwhite_list = "10.0.0.0/99"\n', 0o600, 'security.toml:2'),
            ('security.toml', '#' * 200000, 0o600, 'it is larger than'),
            ('dfs.ini', '[security]\njwt.signing.' + key, 0o604, 'all users have access'),
            ('dfs.ini', '[security]\njwt.singing.' + key, 0o600, 'dfs.ini:2: unknown setting; did you mean jwt.signing.key')):
        directory = temp_dir()
        os.chmod(write_private(f'{directory}/{name}', text), mode)
        status, out = run([o.dfs, 'master', '-strictSecurity', '-ip.bind=127.0.0.1', f'-port={free_port()}'], cwd=directory)
        c.ok(said, (status, out.count('\n'), os.listdir(directory)) == (2, 1, [name]) and said in out and 'the key for' not in out, out)


def sources_and_exchange(c):
    directory, home = temp_dir(), temp_dir()
    os.mkdir(home + '/.seaweedfs')
    base = KEYS | cluster_key(directory)
    write_toml(home + '/.seaweedfs', base)
    s = Server(o.dfs, directory, [*SMALL, '-strictSecurity'], {'HOME': home, 'WEED_JWT_SIGNING_READ_KEY': STRANGE_KEY})
    fid = s.assign()['fid']
    old, new = WRITE_KEY, 'the key that comes next'

    def writes(text):
        return ask(s.volume, '/' + fid, 'PUT', os.urandom(9), bearer(text))[0] == 201

    def issued():
        return token_in(ask(s.master, '/dir/lookup?fileId=' + fid)[1])

    def taken_after_sighup():
        before = s.log_text().count('security settings ')
        s.hang_up()
        assert eventually(lambda: s.log_text().count('security settings ') > before), s.log_text()
        return [k for k in (old, new, STRANGE_KEY) if writes(token(k, fid))]

    def taken_with(**keys):
        write_toml(directory, base | {'jwt.signing': {'expires_after_seconds': 0, **keys}})
        return taken_after_sighup()

    first = issued()
    c.ok('the file in the home directory is found', writes(token(old, fid)) and writes(first) and not writes(''))
    c.equal('a variable wins', [ask(s.volume, f'/{fid}?jwt={token(k, fid)}')[0] for k in (READ_KEY, STRANGE_KEY)], [401, 200])
    for late in (token(old, fid, -3600), token(old, fid, 7200, nbf=claims_of(first)['exp'] + 2700)):
        status, _, body = ask(s.volume, '/' + fid, 'DELETE', headers=bearer(late))
        c.ok('a clock that is an hour off is named', status == 401 and re.search(rb' 3\d\d\d s.*clocks', body), body)
    c.equal('the new key is announced', taken_with(key=old, other_key=new), [old, new])
    c.equal('the new key signs', taken_with(key=new, other_key=old), [old, new])
    second = issued()
    c.equal('the old key is gone', (taken_with(key=new), writes(first), writes(second)), ([new], False, True))
    c.equal('0 seconds are for ever', claims_of(second), {'fid': fid})
    for what, keys in (('without a key', {}), ('with a short key', {'key': 'x'}), ('with a misspelled name', {'key': old, 'kye': old})):
        c.equal(f'a file {what} changes nothing', taken_with(**keys), [new])
    c.equal('and the log says so', s.log_text().count('security settings not reloaded'), 3)
    write_private(directory + '/dfs.ini', f'[security]\njwt.signing.key = "{STRANGE_KEY}" ; wins\n')
    c.equal('dfs.ini wins over security.toml', taken_with(key=new), [STRANGE_KEY])
    status, out = run([o.dfs, 'delete', '-master=' + s.master, fid], cwd=directory)
    c.ok('for a tool, too', status == 0, out)
    c.equal('it ends', s.end(), 0)
    c.ok('the log has no key and no token', not any(x in s.log_text() for x in (old, new, STRANGE_KEY, 'eyJ')))


def issuing(c, g, n):
    def assign():
        status, headers, body = ask(n.master, '/dir/assign?replication=001&count=3')
        return status == 200 and (json.loads(body), token_in(headers))

    def look_up(query):
        return bearer(g.wait('a token', lambda: token_in(ask(n.master, '/dir/lookup?fileId=' + query)[1])))

    def call(method, fields):
        try:
            return peer.unary(MASTER + method, message(fields))
        except RpcError:
            return None
    a, in_header = g.wait('an id', assign)
    fid, url = a['fid'], a['url']
    c.equal(f'{n}: assign has its token twice', a.get('auth'), in_header)
    c.equal(f'{n}: it is for the three ids', [ask(url, f'/{fid}{x}', 'PUT', b'0123456789', bearer(in_header))[0]
                                              for x in ('', '_1', '_2', '_3')], [201, 201, 201, 401])
    to_read = look_up(fid + '_1&read=yes')
    for path, shown in ((fid + '_1', to_read), (fid.replace(',', '/') + '_1/a.bin', {'Cookie': 'AT=' + to_read['Authorization'][7:]})):
        c.equal(f'{n}: a range at both replicas and through the third server',
                {ask(x.volume, '/' + path, headers={**shown, 'Range': 'bytes=2-4'})[::2] for x in g.nodes}, {(206, b'234')})
    c.equal(f'{n}: none without a token', {ask(x.volume, f'/{fid}{q}', headers={'Range': 'bytes=2-4'})[0]
                                           for x in g.nodes for q in ('', '?proxied=true')}, {401})
    c.equal(f'{n}: a delete', [ask(url, f'/{fid}_1', 'DELETE', headers=x)[0] for x in (to_read, look_up(fid))], [401, 202])
    with Peer(f'{n.host}:{n.grpc}') as peer:
        of_file, of_volume = map(fields_of, g.wait('LookupVolume', lambda: call('LookupVolume', {1: [fid, fid.split(',')[0]]}))[1])
        c.equal(f'{n}: LookupVolume', (ask(url, '/' + fid, 'DELETE', headers=bearer(of_file[4][0].decode()))[0], of_volume.get(4)),
                (202, None))
        a = g.wait('Assign', lambda: call('Assign', {1: 1, 2: '001'}))
        c.equal(f'{n}: Assign', ask(fields_of(a[8][0])[1][0].decode(), '/' + a[1][0].decode(), 'PUT', b'x', bearer(a[6][0].decode()))[0], 201)
    fid = g.wait('/submit', lambda: json.loads(ask(n.master, '/submit?replication=001', 'POST', *form(b'submitted'))[2]).get('fid'))
    c.equal(f'{n}: /submit', {ask_signed(x.volume, fid)[2] for x in g.nodes}, {b'submitted'})
    g.wait('/delete', lambda: ask(n.master, '/delete?fid=' + fid, 'POST')[0] == 202)
    c.equal(f'{n}: /delete', {ask_signed(x.volume, fid)[0] for x in g.nodes}, {404})


def for_strangers(c, g, n):
    def issued(target):
        return g.wait('a token', lambda: token_in(ask(n.master, target)[1]))

    def put(target, text):
        return ask(url, target, 'PUT', json.dumps({'name': os.urandom(8).hex(), 'chunks': []}).encode(), bearer(text))[0]
    assigned = issued('/dir/assign?replication=001&cm=false')
    fid = claims_of(assigned)['fid']
    lookup = '/dir/lookup?fileId=' + fid
    url = g.wait('its place', lambda: json.loads(ask(n.master, lookup)[2]).get('locations'))[0]['url']
    for what, text in (('assigned', assigned), ('looked up', issued(lookup + '&cm=no')), ('signed', token(WRITE_KEY, fid, cm=False))):
        c.equal(f'{n}: {what} with cm=false, it writes no manifest',
                [put(f'/{fid}?{x}', text) for x in ('cm=true', '%63m=T', 'cm=false', '')], [401, 401, 201, 201])
    c.equal(f'{n}: the usual token does', put(f'/{fid}?cm=true', issued(lookup)), 201)
    c.equal(f'{n}: but it cannot use up the keys', put(f'/{fid}_{1 << 60}', issued(lookup)), 401)


def many_at_a_follower(c, g, n):
    """Assigns that meet there go on by gRPC, and the follower signs."""
    def assign(count):
        target = f'/dir/assign?replication=001&cm=false&count={count}'
        _, headers, body = g.wait('a token', lambda: token_in((response := ask(n.master, target))[1]) and response)
        claims = claims_of(text := token_in(headers))
        return claims['count'], claims.get('cm'), ask(json.loads(body)['url'], '/' + claims['fid'], 'PUT', b'x', bearer(text))[0]
    with concurrent.futures.ThreadPoolExecutor(16) as pool:
        c.equal('each of many assigns has its own token', list(pool.map(assign, range(1, 49))), [(x, False, 201) for x in range(1, 49)])


def tools(c, g, directory):
    def tool(words, *more, cwd=directory):
        return run([o.dfs, *words.split(), '-master=' + g.masters, *more], cwd=cwd)
    data = os.urandom(1_250_000).hex()
    big = write_private(temp_dir() + '/big', data)
    status, out = tool('upload', big, cwd=temp_dir())
    c.ok('a tool without keys says so', status == 1 and 'no signing key was found' in out, out)
    status, out = tool('upload', '-maxMB=1', '-replication=001', big)
    fid = re.search(r'"fid": ?"([^"]+)"', out).group(1)
    c.ok('the token of a manifest reads its chunks', all(ask_signed(n.volume, fid)[2] == data.encode() for n in g.nodes))
    chunks = [x['fid'] for x in json.loads(ask_signed(g[0].volume, fid, query='?cm=false')[2])['chunks']]
    c.equal('but not one by one', [ask(g[0].volume, f'/{x}?jwt={token(READ_KEY, fid)}')[0] for x in chunks], [401] * 3)
    status, out = run([o.dfs, '-config_dir', directory, 'download', '-master=' + g.masters, '-dir=' + directory, fid])
    c.ok('dfs download, with -config_dir', status == 0 and open(directory + '/big').read() == data, out)
    etc = temp_dir()
    write_private(etc + '/security.toml', '[no.such]\nkey = "x"\n')
    ini = write_private(etc + '/dfs.ini', '')
    status, out = run([o.dfs, 'master', '-strictSecurity', '-conf=' + ini, f'-port={free_port()}', f'-port.grpc={free_port()}'], 20,
                      temp_dir())
    c.ok('a security.toml beside -conf is read', status == 2 and etc in out, out)
    c.equal('dfs delete takes the chunks along', (tool('delete', fid)[0], {ask_signed(g[0].volume, x)[0] for x in chunks}), (0, {404}))
    status, out = tool('benchmark', '-n=100', '-c=4', '-replication=000', f'-list={directory}/list')
    c.equal('dfs benchmark', (status, complete_and_failed(out)), (0, [(100, 0), (100, 0)]))
    for words in ('mix -n 20 -rate 50 -runtime 1s', 'records -rw randread -bs 4k -size 64k -runtime 1s'):
        status, out = tool('benchmark ' + words)
        c.ok('dfs benchmark ' + words, status == 0, out)


def three_nodes(c):
    directory = temp_dir()
    toml = write_toml(directory, KEYS | cluster_key(directory))
    with Cluster(o.dfs, 3, 'server', [*SMALL, '-security=' + toml, '-master.electionTimeout=10s']).start() as g:
        leader = g.settled()
        g.wait('three volume servers', lambda: len(nodes_of(leader.master)) == 3)
        for n in (leader, g.others(leader)[0]):
            issuing(c, g, n)
            for_strangers(c, g, n)
        many_at_a_follower(c, g, g.others(leader)[0])
        write_toml(client := temp_dir(), KEYS)  # the cluster's key would open all without a token
        tools(c, g, client)
        c.equal('all end', g.end(), {})


checks = Checks()
run_cases(checks, [three_nodes, bad_settings, sources_and_exchange], 4)
checks.done()
