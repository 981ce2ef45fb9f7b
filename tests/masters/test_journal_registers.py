#!/usr/bin/env python3
"""Journal registers and their leases across changes of leader, after a loss of the masters' state, and in the status.
scale: asan
sim: yes"""
import json
import os
import shutil
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.client import ask, metric
from kit.cluster import ReplicaCluster
from kit.keys import Keys, proof
from kit.nbd import FORM, ROOT_ID, Disks, Registers, ask_registers
from kit.system import run

o = arguments(__doc__)
CONFIRMED_S = 1  # a leader may renew leases for this long after a majority has last confirmed it
LONG_MS = 300000  # a lease that does not end during a case
A, B = {'id': 'a1', 'holder': 'a', 'address': 'a:1'}, {'id': 'a1', 'holder': 'b', 'address': 'b:1'}


def findings(s, kind):
    return [f for f in s.ask_leader('/cluster/health').get('Findings', []) if f['Kind'] == kind]


def rebuild(r, **roots):
    r.cluster.wait('the end of the leases', lambda: r.result('rebuildBegin', force='true') == 'ok')
    for i, (name, root) in enumerate(roots.items()):
        r.must('rebuildPut', id=f'a{i + 1}', name=name, kind=1, root=root, epoch=1024)
    return r.must('rebuildEnd')['collections']


def a_lease_outlasts_its_leader(c):
    with ReplicaCluster(o.dfs, 3, 1).up() as s:
        r = Registers(s)
        r.create('a1', 'vm1')
        r.must('take', **A, leaseMs=LONG_MS)
        old = s.leader().freeze()
        held = r.call('take', **B, epoch=1, leaseMs=2000)
        c.equal('the new leader keeps the lease', (held['result'], held['register']['address']), ('held', 'a:1'))
        c.equal('the holder goes on in its epoch', r.result('renew', **A, epoch=1), 'ok')
        c.equal('a restarted holder does not wait', r.result('take', **A, epoch=1, leaseMs=2000), 'ok')
        r.must('commit', **A, epoch=2, root='4,01637037d6')

        def ask_old(op, **fields):
            return s.wait(op, lambda: (x := ask_registers(old.master, op, **fields)).get('result', 'leader') != 'leader' and x)
        time.sleep(CONFIRMED_S)
        old.thaw()
        c.equal('the deposed leader does not renew the old epoch', ask_old('renew', **A, epoch=1)['result'], 'changed')
        c.equal('and does not show the old root', ask_old('get', name='vm1')['register']['root'], '4,01637037d6')

        sent = time.monotonic()
        r.must('renew', **A, epoch=2)
        s.leader().restart()
        s.wait('the takeover', lambda: r.result('take', **B, epoch=2, leaseMs=LONG_MS) == 'ok')
        c.ok('it waited for the lease', time.monotonic() - sent >= 2)
        c.equal('the previous holder is deposed', [r.result('renew', **A, epoch=2), r.result('commit', **A, epoch=2, version=1, root=ROOT_ID)],
                ['changed'] * 2)
        c.equal('a forced takeover waits too', r.result('take', **A, epoch=3, leaseMs=2000, force='true'), 'held')
        s.wait('the end of renewals', lambda: r.result('take', **A, epoch=3, leaseMs=2000, force='true') == 'held' and
               r.result('renew', **B, epoch=3) == 'held')
        r.must('commit', **B, epoch=3, version=1, root=ROOT_ID, release='true')
        c.equal('a released journal is taken at once', r.result('take', **A, epoch=3, leaseMs=2000), 'ok')
        s.wait('equal states', lambda: len({n.group().get('StateDigest') for n in s.nodes}) == 1)
        c.equal('all end', s.end(), {})


def a_minority_renews_nothing(c):
    with ReplicaCluster(o.dfs, 3, 1).up() as s:
        r = Registers(s)
        r.create('a1', 'vm1')
        r.must('take', **A, leaseMs=2000)
        leader = s.leader()
        for n in s.others(leader):
            n.kill()
        c.ok('it reads nothing', ask_registers(leader.master, 'get', id='a1').get('result', 'leader') == 'leader')
        time.sleep(CONFIRMED_S)
        c.ok('it renews nothing', ask_registers(leader.master, 'renew', **A, epoch=1).get('result', 'leader') == 'leader')
        s.start()
        c.equal('the epoch resumes with the majority', r.result('renew', **A, epoch=1), 'ok')


def requests_pages_and_bad_input(c):
    with ReplicaCluster(o.dfs, 1, 1).up() as s:
        r = Registers(s)
        c.equal('a list before the first disk', r.names(), [])
        c.equal('a journal before the collections', r.result('create', id='a1', name='x', kind=1, root=ROOT_ID), 'changed')
        bad = [('nothing', {}), ('get', {}), ('get', {'id': 'x'}), ('get', {'id': '1' * 17}), ('get', {'name': 'a\n'}),
               ('get', {'name': 'a' * 128}), ('renew', {'id': 'a1'}), ('request', {'id': 'a1'}), ('rebuildPut', {'id': 'a1'}),
               ('take', {**A, 'leaseMs': 1999}), ('take', {**A, 'leaseMs': 2000, 'epoch': 2**62}), ('create', {'id': 'a1', 'name': 'x'}),
               ('commit', {**A, 'root': '3'}), ('rebuildBegin', {'collections_log': '../x', 'collections_data': 'y'})]
        c.equal('bad requests', [r.result(op, **fields) for op, fields in bad], ['invalid'] * len(bad))
        for i in range(1, 71):
            r.create(f'{i:x}', f'vm{i}')
        first = r.must('list')['registers']
        c.equal('two pages', [x['name'] for x in first + r.must('list', id=first[-1]['id'])['registers']], [f'vm{i}' for i in range(1, 71)])
        c.equal('a name in use', r.call('create', id='a1', name='vm3', kind=1, root=ROOT_ID)['register']['id'], f'{3:016x}')
        holder = {'id': '1', 'holder': 'a'}
        r.must('request', id='1', request_kind=3, request_name='before the take')
        r.must('take', **holder, leaseMs=LONG_MS)

        def delivered():
            r.must('request', id='1', request_kind=1, request_name='daily')
            return r.must('renew', **holder, epoch=1)['requests']
        c.equal('a request reaches the holder', s.wait('the request', delivered), [{'kind': 1, 'name': 'daily'}])
        c.equal('once', r.must('renew', **holder, epoch=1)['requests'], [])
        s[0].restart()
        c.equal('a restarted master keeps the lease', r.result('take', id='1', holder='b', epoch=1, leaseMs=2000), 'held')
        c.ok('the status lists ten disks', s.wait('it', lambda: 'lists the other 60' in run([o.dfs, 'status', '-master=' + s.masters])[1]))


def a_users_collection_keeps_its_name(c, log_is_lost):
    with ReplicaCluster(o.dfs, 1, 1).up() as s:
        r = Registers(s)
        for name in ('dfs-log', 'dfs-data-2'):
            s.put(b'x', '000', 'collection=' + name)
        if log_is_lost:
            s[0].lose_log().start()
            c.equal('a new log cannot tell whose they are', r.result('enable'), 'rebuild')
            c.equal('the rebuild finds no journal', rebuild(r), {})
        c.equal('the names', r.must('enable')['collections'], {'log': 'dfs-log-3', 'data': 'dfs-data-3'})


def outdated_registers_are_not_served(c, how):
    with ReplicaCluster(o.dfs, 1, 1).up() as s:
        r, backup = Registers(s), s[0].directory + '/backup'
        root = s.put(b'x', '000', 'collection=dfs-log')
        r.create('a1', 'vm1')
        s[0].end()
        shutil.copytree(s[0].mdir, backup)
        s[0].start()
        r.must('take', **A, leaseMs=2000)
        if how in ('lost', 'restored'):
            s.put(b'x', '000', 'collection=dfs-log-2')
            s.wait('the server to store its id', lambda: s.ask_leader('/cluster/health').get('Status') == 0)
            s[0].lose_log()
        if how == 'restored':
            shutil.copytree(backup, s[0].mdir, dirs_exist_ok=True)
        if how == 'holder':
            c.equal('a holder knows a later epoch', r.result('renew', **A, epoch=2), 'rebuild')
        else:
            s[0].restart(*['-recover'] * (how == 'recovered'))
        calls = [('take', {**B, 'leaseMs': 2000}), ('list', {}), ('enable', {}), ('renew', {**A, 'epoch': 1})]
        c.equal('calls are rejected', [r.result(op, **fields) for op, fields in calls], ['rebuild'] * 4)
        c.ok('the status says why', 'dfs journal rebuild' in s.wait('it', lambda: findings(s, 'vdisk_rebuild'))[0]['Advice'])
        begun = r.call('rebuildBegin')
        c.ok('the rebuild waits for any possible lease', begun['result'] == 'held' and begun['leaseLeftMs'] > 3000, begun)
        c.equal('and knows the collections', rebuild(r, vm1=root), {'log': 'dfs-log-2', 'data': 'dfs-data-2'})
        c.equal('afterwards', [r.result('renew', **A, epoch=1), r.result('take', **B, epoch=1024, leaseMs=2000)], ['changed', 'ok'])
        s.wait('the end of the finding', lambda: not findings(s, 'vdisk_rebuild'))


def only_the_cluster_key_gives_access(c):
    keys = Keys(o.dfs)
    with ReplicaCluster(o.dfs, 3, 1, [keys.option], [keys.option], keys.env).up() as s:
        follower = s.followers()[0]
        disks = Disks(o.dfs, follower.full, [keys.option], keys.env)
        s.wait('a disk through a follower', lambda: disks.run('create', 'vm1', '-size=64m')[0] == 0 or 'vm1' in disks.run('ls')[1])
        c.equal('no master shows a root without the key', [ask(n.master, '/journal?op=list')[0] for n in s.nodes], [401] * 3)
        status, text = Disks(o.dfs, s.masters).run('rm', 'vm1')
        c.ok('a tool without the key is told', status != 0 and '401' in text, text)
        signed, other = b'op=get&name=vm1', b'op=rebuildBegin'  # of equal length
        headers = {**proof(keys.key, follower.master, 'POST', '/journal', body=signed, covered=True), **FORM}
        c.equal('a proof does not cover another call', ask(follower.master, '/journal', 'POST', other, headers)[0], 401)
        c.ok('but its own', s.wait('it', lambda: ask(follower.master, '/journal', 'POST', signed, headers)[0] == 200))


def the_status_shows_disks(c):
    with ReplicaCluster(o.dfs, 3, 2).up() as s:
        r, name, why = Registers(s), '<b>"vm\\1', 'the store is <i>full\x1b'
        r.create('a1', name, sizeBytes=10 << 30)
        r.create('a2', 'idle', sizeBytes=1 << 30, liveBytes=1 << 20, storedBytes=2 << 20)
        r.must('take', **A, leaseMs=LONG_MS)

        def reported(test):
            def once():
                r.must('renew', **A, epoch=1, report_clients=2, report_waitingMs=12000, report_waiting=why)
                return test()
            return s.wait('the report', once)

        def status(*words):
            return run([o.dfs, 'status', '-master=' + s.followers()[0].master, *words])
        code, text = reported(lambda: 'waiting for 12 s at' in (said := status())[1] and said)
        c.ok('the text', code == 1 and f'  {name} (10.0 GiB, 0 bytes live) at a:1: waiting for 12 s: the store is <i>full?\n' in text and
             '2 virtual disks: 11.0 GiB in size, 1.0 MiB live, 2.0 MiB stored' in text and
             'idle (1.0 GiB, 1.0 MiB live): released' in text, text)
        disks = reported(lambda: (x := json.loads(status('-json')[1]).get('VirtualDisks', {})).get('Waiting') and x)
        c.equal('the JSON', [(x['Name'], x['Holder'], x['Clients']) for x in disks['Disks']], [(name, 'a:1', 2), ('idle', '', 0)])
        page = reported(lambda: b'waiting for 12 s: ' in (x := ask(s.leader().master, '/')[2]) and x)
        c.ok('the page shows text as text', b'&#60;b&#62;' in page and b'<b>"vm' not in page and b'<i>full' not in page)
        c.ok('a follower lists the disks too', s.wait('it', lambda: b'&#60;b&#62;' in ask(s.followers()[0].master, '/?diskFind=vm')[2]))
        series = b'\ndfs_vdisk_waiting_seconds{disk="<b>\\"vm\\\\1"} 12\n'
        c.ok('the metrics', reported(lambda: series in ask(s.leader().master, '/metrics')[2]))
        s.wait('the totals', lambda: metric(s.leader().master, 'dfs_cluster_vdisk_bytes', {'kind': 'size'}) == 11 << 30)

        c.equal('no note without volumes', findings(s, 'few_copies'), [])
        s.put(b'x', '000', 'collection=dfs-data')
        c.equal('single replicas are a note', s.wait('it', lambda: findings(s, 'few_copies'))[0]['Severity'], 'fine')
        r.must('take', **A, epoch=1, leaseMs=2000)
        c.ok('an ended lease has advice', 'dfs nbd release' in s.wait('it', lambda: findings(s, 'vdisk_lease'))[0]['Advice'])
        for clients, code in ((1, 1), (0, 0)):
            r.must('renew', **A, epoch=2, report_clients=clients)
            s.wait(f'exit status {code} after a lease with {clients} clients has ended',
                   lambda code=code: (said := status())[0] == code and 'cannot reach the masters' in said[1])


checks = Checks()
run_cases(checks, [*((outdated_registers_are_not_served, how) for how in ('lost', 'restored', 'recovered', 'holder')),
                   *((a_users_collection_keeps_its_name, lost) for lost in (True, False)), a_lease_outlasts_its_leader,
                   a_minority_renews_nothing, requests_pages_and_bad_input, only_the_cluster_key_gives_access,
                   the_status_shows_disks], 4)
checks.done()
