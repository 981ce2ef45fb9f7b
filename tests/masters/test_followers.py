#!/usr/bin/env python3
"""Any master accepts any request, by HTTP and gRPC: with a leader, during an election, and without a leader.  Also tests `dfs cluster`.
scale: every
sim: yes
tier: quick"""
import http.client
import json
import os
import queue
import re
import sys
from concurrent.futures import ThreadPoolExecutor

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.client import ask, form, json_of, metric, volumes_of
from kit.cluster import Cluster
from kit.grpc_client import MASTER, Code, Peer, fields_of, message
from kit.node import VolumeServer
from kit.system import FIXTURES, free_port, run, small_disk
from kit.wait import PATIENCE_S, wait_for

o = arguments(__doc__)
c = Checks()
pool = ThreadPoolExecutor(16)
# The leader changes only when the test says so.
STEADY = ['-electionTimeout=10s', '-volumeSizeLimitMB=64']


def peer_of(node):
    return Peer(f'{node.host}:{node.grpc}')


def alarms(node):
    return [metric(node.master, 'dfs_master_' + x) for x in ('has_leader', 'members_up', 'losses_left')]


def hand_over(g, to):
    g.wait(f'{to} as the leader', lambda: g.leader() is to or g.command('transfer', to.master)[0] == 0)
    return g.leader()


def put(g, node, query, data=b'x'):
    a = g.wait('an id', lambda: (a := node.assign(query)).get('fid') and a)
    assert ask(a['url'], '/' + a['fid'], 'PUT', data)[0] == 201
    return a['fid']


def together(leader, follower, request, cases):
    """The results of request(case), all of which are under way at the follower at the same time."""
    leader.freeze()
    asked = []
    for case in cases:
        asked.append(pool.submit(request, case))
        wait_for('it to be passed on', lambda: metric(follower.master, 'dfs_master_passing_on') >= sum(not x.done() for x in asked))
    leader.thaw()
    return [x.result() for x in asked]


def subscribe(peer):
    """(the leaders that a KeepConnected call is told of, what keeps that call open)."""
    requests = queue.Queue()
    requests.put(message({1: 'client'}))
    told = (fields_of(fields_of(m)[1][0]) for m in peer.stream(MASTER + 'KeepConnected', iter(requests.get, None)))
    return (t[5][0].decode() for t in told if 5 in t), requests


def waiting_assigns_move(c):
    """No volume server has come yet, so they wait."""
    global volume
    old, (new, other) = steady.leader(), steady.followers()
    with peer_of(old) as at_old, peer_of(new) as at_new:
        by_http = [pool.submit(n.assign) for n in (old, new, other)]
        submit = pool.submit(ask, old.master, '/submit', 'POST', *form(b'moved'))
        unary = [p.begin(MASTER + 'Assign') for p in (at_old, at_new)]
        stream = at_old.stream(MASTER + 'StreamAssign', iter([b'']))
        steady.wait('all at the leader', lambda: metric(old.master, 'dfs_master_assigns_total') >= 7)
        hand_over(steady, new)
        volume = VolumeServer(o.dfs, steady.masters, options=['-max=100', '-fileSizeLimitMB=8', '-compactionMBps=2'])
        fids = [x.result().get('fid') for x in by_http] + [json_of(submit.result()[2]).get('fid')]
        fids += [fields_of(m)[1][0].decode() for m in [*(x.result() for x in unary), *stream]]
    c.equal('assigns that wait at a deposed leader get ids of the next', len(set(fids) - {None}), 7)


def same_responses(c):
    leader, follower = steady.leader(), steady.followers()[0]
    fid = put(steady, follower, 'collection=same')

    def response(node, *request):
        status, headers, body = ask(node.master, *request)
        return status, {k: v for k, v in headers.items() if k not in ('date', 'x-amz-request-id')}, body
    for request in (['/dir/assign?replication=9'], ['/dir/assign?rack=none', 'HEAD'], ['/dir/assign?ttl=x', 'PATCH'], ['/vol/grow'],
                    ['/dir/assign', 'POST', 'ttl=x', {'Content-Type': 'application/x-www-form-urlencoded'}],
                    ['/dir/lookup?volumeId=999&pretty=y'], ['/dir/lookup?volumeId=x'], ['/dir/lookup?fileId=' + fid],
                    ['/vol/lookup?volumeId=1,999'], ['/999,01637037d6'], ['/999,01637037d6', 'PUT', b'body'], [f'/{fid}?a=b'],
                    ['/col/delete?collection=none'], ['/delete?fid=999,01637037d6'], ['/submit', 'POST', b'no form']):
        c.equal(f'as the leader: {request[:2]}', response(follower, *request), response(leader, *request))

    def but_for_key(node, query):
        return re.sub(rb',[0-9a-f]{9,}', b'', ask(node.master, '/dir/assign?collection=same&' + query)[2])
    queries = ['', 'count=7&pretty=y', 'ttl=x', 'replication=9', 'disk=x', 'rack=x', 'dataCenter=x', 'dataNode=x', 'rack=' + 'x' * 2000]
    c.equal('as the leader: assigns that share a connection', together(leader, follower, lambda q: but_for_key(follower, q), queries),
            [but_for_key(leader, q) for q in queries])
    data = os.urandom(3 << 20)
    body, headers = form(data)
    stored = json_of(ask(follower.master, '/submit', 'POST', body, {**headers, 'Seaweed-Color': 'red'})[2])
    _, headers, body = ask(volume.volume, '/' + stored['fid'])
    c.equal('a large /submit with a pair', (body == data, headers.get('color')), (True, 'red'))
    c.equal('one hop', ask(follower.master, '/dir/assign', headers={'X-Dfs-Passed-For': '127.0.0.1'})[1]['x-dfs-reason'], 'follower')
    with peer_of(leader) as at_leader, peer_of(follower) as p:
        for method, request in (('Assign', message({2: '9'})), ('Assign', message({2: '9 '})), ('Assign', b'\xff'),
                                ('LookupVolume', message({1: ['1', '999']})),
                                ('CollectionList', b''), ('GetMasterConfiguration', b''), ('RaftListClusterServers', b''),
                                ('VolumeGrow', message({1: 1, 3: 'grown'})), ('CollectionDelete', message({1: 'grown'})),
                                ('RaftRemoveServer', message({1: leader.master})), ('Ping', message({1: 'x:1', 2: 'filer'}))):
            calls = (x.begin(MASTER + method, request) for x in (p, at_leader))
            c.equal(f'as the leader: {method}', *((x.code(), x.details(), x.code() == Code.OK and x.result()) for x in calls))
        responses = [fields_of(m) for m in p.stream(MASTER + 'StreamAssign', map(message, [{1: 1}, {2: '9'}, {1: 3}, {1: 4}]))]
        c.equal('StreamAssign keeps its order, past a rejection', [a.get(4) for a in responses], [[1], None, [3], [4]])
        c.equal('many at once', set(p.many(MASTER + 'Assign', b'', 300)), {Code.OK})
        c.equal('one hop by gRPC', p.code(MASTER + 'Assign', message({1070: 1})), Code.ABORTED)
        c.equal('Ping of a member, and of no other master',
                [p.code(MASTER + 'Ping', message({1: x, 2: 'master'})) for x in (leader.master, volume.volume)],
                [Code.OK, Code.INVALID_ARGUMENT])


def golden_responses(c):
    cases = os.path.join(volume.directory, 'golden.jsonl')
    with open(os.path.join(FIXTURES, 'golden.jsonl')) as of_leader, open(cases, 'w') as f:
        f.write(of_leader.read().replace('"IsLeader": true', '"IsLeader": false'))
    c.add_runner('golden', [sys.executable, os.path.join(FIXTURES, 'golden.py'), '--master', steady.followers()[0].master,
                            '--volume', volume.volume, '--cases', cases], 300)


def lock_and_subscribers_follow(c):
    old, (new, other) = steady.leader(), steady.followers()
    with peer_of(old) as at_old, peer_of(other) as p:
        (at_leader, first), (at_follower, second) = subscribe(at_old), subscribe(p)
        c.equal('KeepConnected names the leader, and ends at a follower', (next(at_leader), list(at_follower)), (old.full, [old.full]))
        lease = p.unary(MASTER + 'LeaseAdminToken', message({3: 'shell', 4: 'me'}))
        mine, yours = message({1: lease[1], 2: lease[2], 3: 'shell', 4: 'me'}), message({3: 'shell', 4: 'you'})
        hand_over(steady, new)
        c.equal('its client is sent on at a change', list(at_leader), [new.full])
        first.put(None)
        second.put(None)
        c.equal('the lock is still taken', p.begin(MASTER + 'LeaseAdminToken', yours).details(), 'already locked by me')
        before = new.group()['LastIndex']
        c.equal('its holder renews it', {p.code(MASTER + 'LeaseAdminToken', mine) for _ in range(30)}, {Code.OK})
        c.ok('without entries in the log', new.group()['LastIndex'] < before + 30)
        p.unary(MASTER + 'ReleaseAdminToken', mine)
        hand_over(steady, old)
        c.equal('given back, it is free at the next leader', p.code(MASTER + 'LeaseAdminToken', yours), Code.OK)


def server_without_leader(c):
    """It may have lost one that is not the follower's, and know no other."""
    leader, heartbeats = steady.leader(), queue.Queue()
    heartbeats.put(message({1: '127.0.0.1', 2: free_port(), 1050: message({3: 'former'})}))
    with peer_of(steady.followers()[0]) as p:
        responses = p.stream(MASTER + 'SendHeartbeat', iter(heartbeats.get, None))
        next(responses)
        heartbeats.put(message({1050: b''}))
        heartbeats.put(None)
        c.ok('a volume server that has lost its leader is told the masters again', any(leader.full.encode() in a for a in responses))


def vacuum_moves(c):
    old, data = steady.leader(), os.urandom(600_000)
    fid = old.assign('collection=vacuumed&count=6')['fid']
    vid = int(fid.split(',')[0])
    for i in range(1, 6):
        ask(volume.volume, f'/{fid}_{i}', 'PUT', data)
    ask(volume.volume, f'/{fid}_1', 'DELETE')
    asked = pool.submit(ask, old.master, f'/vol/vacuum?garbageThreshold=0.01&volumeId={vid}')
    steady.wait('the vacuum', lambda: asked.done() or any('Volume' in j for j in old.get('/vol/status')['Jobs']))
    hand_over(steady, steady.followers()[0])
    status, _, body = asked.result()
    c.ok('a vacuum is finished by the next leader', status == 200 and volumes_of(volume.volume)[vid]['CompactRevision'] == 1,
         json_of(body).get('Vacuum', body))
    c.equal('the old one keeps no job', old.get('/vol/status?local=true')['Jobs'], [])
    c.ok('and no file is lost', all(ask(volume.volume, f'/{fid}_{i}')[2] == data for i in range(2, 6)))


def commands(c):
    leader = steady.settled()
    status, text = steady.command('status')
    c.ok('status', status == 0 and text.startswith(leader.master + ' has been the leader since '), text)
    c.equal('status -json', json.loads(steady.command('status', '-json')[1])['Leader'], leader.full)
    c.ok('the page', f'{leader.master} has been the leader'.encode() in ask(steady.followers()[0].master, '/')[2])
    c.equal('metrics', [metric(n.master, 'SeaweedFS_master_is_leader') for n in steady.nodes], [n is leader for n in steady.nodes])
    c.ok('they say that one may fail', steady.wait('all to be heard', lambda: all(alarms(n) == [1, 3, 1] for n in steady.nodes)))
    c.ok('and count the changes of leader', metric(leader.master, 'SeaweedFS_master_leader_changes') > 1)
    for words, want in ((['state'], 2), (['remove'], 2), (['remove', 'x:'], 2), (['remove', volume.volume], 1),
                        (['transfer', volume.volume], 1)):
        status, text = steady.command(*words)
        c.equal(f'cluster {words[0]}: {text.strip()}', (status, text.count('\n')), (want, 1))
    c.equal('status of what is no master', run([o.dfs, 'cluster', 'status', '-server', volume.volume])[0], 1)
    status, text = steady.command('remove', leader.master)
    c.ok('the leader is removed', status == 0 and len(steady.leader().group()['Members']) == 2, text)
    steady.wait('it to know', lambda: leader.group()['Role'] == 'removed')
    c.equal('it is not ready, but passes on', (ask(leader.master, '/readyz')[0], 'fid' in leader.assign()), (503, True))
    c.equal('and is taken back', steady.command('add', leader.master)[0], 0)


def leader_stops(c):
    leader = steady.start().settled()
    with peer_of(leader) as p:
        told, requests = subscribe(p)
        next(told)
        ended, heirs = leader.end(), list(told)
        requests.put(None)
    c.equal('a leader that is stopped names the next one before it ends', (ended, heirs), (0, [steady.leader().full]))
    status, text = steady.command('status')
    c.ok('the status misses it', status == 3 and f'{leader.master} does not respond' in text, text)


def allowlist(c):
    def status_from(source, node, headers=None, path='/dir/status'):
        client = http.client.HTTPConnection(node.master, timeout=PATIENCE_S, source_address=(source, 0))
        client.request('GET', path, headers=headers or {})
        return client.getresponse().status
    with Cluster(o.dfs, 2, options=STEADY) as g:
        for n, own in zip(g.nodes, ('127.0.0.3', '127.0.0.4')):
            n.start('-whiteList=127.0.0.2,' + own)
        leader, follower = g.settled(), g.followers()[0]
        c.equal('a client must be on both lists, the masters on none', [status_from(f'127.0.0.{i}', follower) for i in (1, 2, 3, 4)],
                [401, 200, 401, 401])
        c.equal('the mark of a master counts only with the key', status_from('127.0.0.1', leader, {'X-Dfs-Passed-For': '127.0.0.2'}), 401)
        v = VolumeServer(o.dfs, g.masters, wait=False)
        g.wait('an id', lambda: status_from('127.0.0.2', follower, path='/dir/assign') == 200)
        c.equal('also for assigns that share a connection',
                together(leader, follower, lambda i: status_from(f'127.0.0.{i}', follower, path='/dir/assign'), [2, 2, 3, 4]),
                [200, 200, 401, 401])
        c.equal('all three end', (v.end(), g.end()), (0, {}))


def full_disk(c):
    """What makes room must not need any."""
    with small_disk('16m') as disk, Cluster(o.dfs, 1, 'server') as g:
        g[0].mdir = disk + '/m'
        node = g.start().settled()
        ask(node.volume, '/' + put(g, node, 'collection=full'), 'DELETE')

        def rejected():
            run(['dd', 'if=/dev/zero', f'of={disk}/filler', 'bs=64k', 'count=300', 'oflag=append', 'conv=notrunc'])
            return 'error' in node.assign('collection=full&count=1000000')
        g.wait('ids to be rejected', rejected)
        with peer_of(node) as p:
            c.equal('a single master with a full disk locks', p.code(MASTER + 'LeaseAdminToken', message({3: 'shell'})), Code.OK)
        c.equal('vacuums', node.get('/vol/vacuum?garbageThreshold=0.01')['Vacuum']['Vacuumed'], 1)
        c.equal('deletes a collection, and ends', (ask(node.master, '/col/delete?collection=full')[0], g.end()), (204, {}))


def leader_freezes_then_none(c):
    with Cluster(o.dfs, 3).start() as g:
        v = VolumeServer(o.dfs, g.masters)
        fid = put(g, g.settled(), '')
        g.wait('all to know the volume', lambda: all('"Id"' in json.dumps(n.get('/vol/status?local=true')) for n in g.nodes))

        def through_a_freeze():
            frozen = g.settled().freeze()
            with peer_of(g.awake()[0]) as p:
                by_grpc, by_http = p.begin(MASTER + 'Assign'), [pool.submit(n.assign) for n in g.awake()]
                good = by_grpc.code() == Code.OK and all('fid' in x.result() for x in by_http)
            frozen.thaw()
            return good
        c.ok('assigns that are with a frozen leader go to the next', any(through_a_freeze() for _ in range(3)))
        last = g.followers()[0]
        for n in g.others(last):
            n.kill()
        g.wait('the advice', lambda: f'restart {last.master}, the survivor' in g.command('status')[1] and not last.status()['Leader'])
        c.equal('status without a majority', g.command('status')[0], 1)
        with peer_of(last) as p:
            by_grpc = [p.begin(MASTER + 'Assign'), p.begin(MASTER + 'LookupVolume', message({1: '999'}))]
            by_http = [pool.submit(ask, last.master, x) for x in ('/dir/assign', '/dir/lookup?volumeId=999', '/999,01637037d6')]
            c.equal('a client may give up', p.code(MASTER + 'VolumeList', timeout=0.1), Code.DEADLINE_EXCEEDED)
            c.equal('lookups need no leader', (last.get('/dir/lookup?fileId=' + fid)['locations'][0]['url'],
                                               p.code(MASTER + 'LookupVolume', message({1: fid}))), (v.volume, Code.OK))
            c.equal('health', [ask(last.master, x)[0] for x in ('/healthz', '/readyz', '/cluster/healthz')], [200, 503, 503])
            c.equal('all else is to come again', {(s, h.get('retry-after'), b'no leader' in b) for s, h, b in (x.result() for x in by_http)},
                    {(503, '1', True)})
            c.equal('by gRPC, too', {(x.code(), 'try again' in x.details()) for x in by_grpc}, {(Code.UNAVAILABLE, True)})
        c.ok('the metrics say that the majority is lost', g.wait('both to be missed', lambda: alarms(last) == [0, 1, -1]))
        c.ok('and count who was rejected', metric(last.master, 'dfs_master_passed_on_failed_total') >= 2)
        c.ok('and still know the volumes', g.wait('a writable one', lambda: metric(last.master, 'SeaweedFS_master_volume_layout_writable')))
        waiting = pool.submit(ask, last.master, '/dir/assign')
        g.wait('it to wait', lambda: waiting.done() or metric(last.master, 'dfs_master_passing_on'))
        c.equal('a stop responds to what waits', (g.end(), waiting.result()[0], v.end()), ({}, 503, 0))


background = pool.submit(run_cases, c, [leader_freezes_then_none])
volume = None
with Cluster(o.dfs, 3, options=STEADY).start() as steady:
    steady.settled()
    run_cases(c, [waiting_assigns_move, golden_responses, same_responses, lock_and_subscribers_follow, server_without_leader, vacuum_moves,
                  commands, leader_stops])
    c.equal('all end', (steady.end(), volume.end()), ({}, 0))
run_cases(c, [allowlist, full_disk])
background.result()
c.done()
