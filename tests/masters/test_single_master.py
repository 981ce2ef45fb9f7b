#!/usr/bin/env python3
"""The master through restarts, pauses and stops: volumes that load are waited for, a pause of its own takes no server down,
requests that wait are answered at a stop, jobs keep out of each other's way, who asks for a vacuum gets his own, one that fails is
tried less and less often, volumes that fill up cost no write while others can be made, and what is not built says so.
scale: every
tier: slow
sim: yes"""
import base64
import glob
import hashlib
import json
import os
import shutil
import signal
import subprocess
import sys
import threading
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments
from kit.client import ask, form, get, get_json, metric, split_fid, volumes_of
from kit.node import Master, Server, VolumeServer
from kit.system import temp_dir
from kit.wait import eventually, wait_for

o = arguments(__doc__)
c = Checks()


def together(addr, paths):
    """Answers to requests sent at once, in order."""
    out = [None] * len(paths)

    def one(i):
        out[i] = ask(addr, paths[i])
    threads = [threading.Thread(target=one, args=(i,)) for i in range(len(paths))]
    for t in threads:
        t.start()
    return threads, out


def no_volume_is_made_while_others_load():
    options = ['-master.growth=1', '-volume.max=20', '-master.volumeSizeLimitMB=1024']
    s = Server(o.dfs, options=options)
    done = subprocess.run([o.dfs, 'benchmark', '-server', s.master, '-n', '30000', '-size', '600', '-c', '32', '-writeOnly',
                           '-collection=', '-list', os.path.join(s.directory, 'list')], capture_output=True, timeout=300)
    c.equal('30000 files are written', done.returncode, 0)
    s.end()
    for f in glob.glob(s.data + '/*.idx') + glob.glob(s.data + '/*.ckp'):
        os.unlink(f)  # so that loading takes a while
    s = Server(o.dfs, directory=s.directory, ports=s.ports, options=options, wait=False, name='again')
    wait_for('the master', lambda: get(f'http://{s.master}/cluster/healthz', 2)[0] == 200)
    threads, out = together(s.master, ['/dir/assign'] * 4)
    for t in threads:
        t.join()
    c.equal('assigns wait for volumes that load', [r[0] for r in out], [200] * 4)
    c.equal('and no other volume is made', len(glob.glob(s.data + '/*.dat')), 1)
    s.end()


def a_pause_takes_no_server_down():
    m = Master(o.dfs, options=['-volumeSizeLimitMB=64', '-growth=2', '-pulseSeconds=1'])
    v = VolumeServer(o.dfs, m.full, options=['-max=10', '-pulseSeconds=1'])
    c.ok('an id', 'fid' in m.assign())
    os.kill(m.pid, signal.SIGSTOP)
    time.sleep(5)
    os.kill(m.pid, signal.SIGCONT)
    time.sleep(1.5)
    c.equal('a server is still known after a pause of the master', list(m.nodes()), [v.volume])
    c.ok('and never was down', ' is down' not in m.log_text())
    return m, v


def each_vacuum_is_a_run_of_its_own(m):
    paths = [f'/vol/vacuum?garbageThreshold={t}' for t in (0, 0.1, 0.2, 0, 0.1)]
    threads, out = together(m.master, paths)
    for t in threads:
        t.join()
    c.equal('vacuums asked for at once all end', [r[0] for r in out], [200] * len(paths))
    c.equal('a threshold above 1 is refused', ask(m.master, '/vol/vacuum?garbageThreshold=2')[0], 406)


def a_vacuum_that_fails_is_tried_less_and_less_often():
    m = Master(o.dfs, options=['-volumeSizeLimitMB=64', '-growth=1', '-pulseSeconds=1', '-vacuumIntervalSeconds=1',
                               '-garbageThreshold=0.3'])
    v = VolumeServer(o.dfs, m.full, options=['-max=10', '-pulseSeconds=1'])
    body, head = form(b'x' * 5000)
    fids = [json.loads(ask(m.master, '/submit', 'POST', body, head)[2])['fid'] for _ in range(4)]
    volume_id = int(fids[0].split(',')[0])
    in_the_way = os.path.join(v.data, f'{volume_id}.cpd')
    os.makedirs(os.path.join(in_the_way, 'x'))  # where the copy should be
    for fid in fids[:3]:
        c.equal(f'{fid} is deleted', ask(v.volume, '/' + fid, 'DELETE')[0], 202)

    def failing():
        return json.loads(ask(m.master, '/dir/status')[2])['Vacuum']['Failing']
    wait_for('a second failure', lambda: [f for f in failing() if f['Failures'] >= 2])
    f = failing()[0]
    c.equal('the status names the volume', (f['Id'], len(failing())), (volume_id, 1))
    c.ok('the reason', 'compaction at' in f['Reason'], f)
    c.ok('and when it is tried again', f['NextTryInSeconds'] <= 2 ** f['Failures'], f)
    c.ok('the pause grew', f['Failures'] < 6, f)
    c.equal('it is logged once', m.log_text().count(f'cannot vacuum volume {volume_id}: '), 1)
    shutil.rmtree(in_the_way)
    c.equal('who asks for one need not wait', ask(m.master, '/vol/vacuum?garbageThreshold=0.1')[0], 200)
    c.equal('and it is no longer failing', failing(), [])
    c.ok('which is logged', m.says(f'volume {volume_id}: its vacuum is no longer blocked'))
    c.equal('what was not deleted is there', ask(v.volume, '/' + fids[3])[2], b'x' * 5000)
    for p in (v, m):
        c.equal(f'{p.name} ends', p.end(), 0)


def what_is_not_built_says_so(m, v):
    for addr, paths in ((m.master, ('/admin', '/admin/x/y', '/cluster/join', '/cluster/raft', '/cluster/raft/ps', '/raft/stats')),
                        (v.volume, ('/admin/assign_volume?volume=7', '/admin/vacuum/check', '/query'))):
        for path in paths:
            for method in ('GET', 'POST'):
                status, _, body = ask(addr, path, method, b'a=b' if method == 'POST' else None)
                why = json.loads(body)['error']
                c.ok(f'{method} {path}', status == 501 and f"'{path.split('?')[0]}' is not implemented: " in why, (status, body))
        status, _, body = ask(addr, '/stats/health')
        c.equal('/stats/health', (status, list(json.loads(body))), (200, ['Version']))
    for path in ('/administrator', '/cluster', '/cluster/rafts', '/nonesuch'):
        c.equal(f'{path} of the master is unknown', ask(m.master, path)[0], 404)
    for path in ('/queries', '/admin'):
        c.equal(f'{path} of a volume server is no file id', ask(v.volume, path)[0], 400)


def what_a_client_says_of_an_upload_goes_with_it(m, v):
    """/submit, and the redirect of a file id, lose nothing that the volume server would have heeded."""
    data = b'some bytes'
    body, head = form(data)
    status, _, answer = ask(m.master, '/submit', 'POST', body, {**head, 'Content-MD5': 'AAAA'})
    c.ok('a wrong checksum is refused through /submit', status == 400 and b'Content-MD5' in answer, (status, answer))
    right = base64.b64encode(hashlib.md5(data).digest()).decode()
    status, _, answer = ask(m.master, '/submit', 'POST', body, {**head, 'Content-MD5': right, 'Seaweed-Foo': 'bar',
                                                                'seaweed-Long': 'x' * 3000, 'Seaweeds': 'no'})
    c.equal('a right one is taken', status, 201)
    status, headers, got = ask(v.volume, '/' + json.loads(answer)['fid'])
    kept = {k.lower(): x for k, x in headers.items()}
    c.equal('Seaweed-* headers are kept', (status, got, kept.get('foo'), kept.get('long')), (200, data, 'bar', 'x' * 3000))
    fid = m.assign()['fid']
    for method, query in (('POST', ''), ('PUT', '?ttl=3m'), ('DELETE', ''), ('GET', '?a=b'), ('HEAD', '')):
        status, headers, _ = ask(m.master, f'/{fid}{query}', method, body if method in ('POST', 'PUT') else None, head)
        where = {k.lower(): x for k, x in headers.items()}.get('location')
        c.equal(f'{method} of a file id is sent to its server', (status, where), (308, f'http://{v.volume}/{fid}{query}'))
    big = b'x' * 3000000  # nobody has to send it twice
    c.equal('before its body is read', ask(m.master, f'/{fid}', 'POST', big, {'Expect': '100-continue'})[0], 308)


def nothing_in_a_volume_outlives_it(m, v):
    fid = json.loads(ask(m.master, '/dir/assign?ttl=3m')[2])['fid']
    body, head = form(b'short')
    for ttl, want in (('3m', 201), ('2m', 201), ('', 201), ('4m', 400), ('1y', 400)):
        status, _, answer = ask(v.volume, f'/{fid}?ttl={ttl}', 'POST', body, head)
        c.ok(f'ttl={ttl!r} in a volume of 3m', status == want or (want == 201 and status == 204), (status, answer))
    c.ok('the refusal says what to do', b'assigned with ttl=1y' in answer, answer)


def preallocation_is_bounded_by_the_limit(m, v):
    answer = json.loads(ask(m.master, '/dir/assign?collection=pre&preallocate=1099511627776')[2])
    path = os.path.join(v.data, f'pre_{answer["fid"].split(",")[0]}.dat')
    c.ok('by the limit of 64 MB', os.stat(path).st_blocks * 512 <= 65 << 20, os.stat(path).st_blocks)


def collections_tell_their_sums(m, v):
    c.equal('no name', ask(m.master, '/collection/info')[0], 400)
    c.equal('an unknown name', ask(m.master, '/collection/info?collection=nope')[0], 400)
    info = json.loads(ask(m.master, '/collection/info?collection=pre')[2])
    c.equal('a new one', (info['Collection'], info['FileCount'], info['UsedSize'], info['VolumeCount'] > 0), ('pre', 0, 0, True))
    detail = json.loads(ask(m.master, '/collection/info?collection=pre&detail=true')[2])
    del info['VolumeCount']
    c.equal('in detail', detail, [info])


def growths_say_what_they_cannot_do(m):
    c.equal('more volumes than there is room for', ask(m.master, '/vol/grow?count=100')[0], 406)
    c.equal('a count beyond all bounds', ask(m.master, '/vol/grow?count=4294967297')[0], 406)
    c.equal('a preallocation beyond all bounds', ask(m.master, '/vol/grow?count=1&preallocate=18446744073709551615')[0], 406)
    c.equal('one that fits', ask(m.master, '/vol/grow?count=2')[2], b'{"count":2}')


def a_stop_answers_who_waits(m, v):
    v.kill()
    wait_for('the server to be missed', lambda: not m.nodes())
    m.end()
    m = Master(o.dfs, directory=m.directory, ports=m.ports, name='again')
    threads, out = together(m.master, ['/dir/assign?collection=x'] * 5)
    wait_for('them to wait', lambda: metric(m.master, 'dfs_master_assigns_total') == 5)
    c.equal('a restarted master waits for the server that it knew', out, [None] * 5)
    before = time.monotonic()
    m.end()
    for t in threads:
        t.join()
    c.equal('a stop answers those who wait', [r[0] for r in out], [503] * 5)
    c.ok('at once', time.monotonic() - before < 15)  # by itself it would be after twenty seconds
    c.ok('and cleanly', 'stopped cleanly' in m.log_text())


def servers_may_have_names():
    m = Master(o.dfs, options=['-volumeSizeLimitMB=64', '-growth=1', '-pulseSeconds=1'])
    v = VolumeServer(o.dfs, m.full, options=['-max=10', '-pulseSeconds=1', '-ip=localhost'], wait=False)
    wait_for('the server', lambda: list(m.nodes()) == [f'localhost:{v.port}'])
    c.equal('a volume is made at a server with a name', m.assign().get('url'), f'localhost:{v.port}')
    body, head = form(b'hello')
    status, _, answer = ask(m.master, '/submit', 'POST', body, head)
    c.equal('and a body is handed on to it', status, 201)
    fid = json.loads(answer)['fid']
    c.equal('and a delete', json.loads(ask(m.master, f'/delete?fid={fid}')[2])['Results'][0]['status'], 202)
    lost = VolumeServer(o.dfs, m.full, options=['-max=10', '-pulseSeconds=1', '-ip=no-such-host.invalid'], wait=False, name='lost')
    wait_for('the other', lambda: len(m.nodes()) == 2)
    before = time.monotonic()
    c.ok('a name that nobody knows holds nobody up', all('fid' in m.assign() for _ in range(20)) and time.monotonic() - before < 15)
    for p in (lost, v, m):
        c.equal(f'{p.name} ends', p.end(), 0)


def known(m, servers):
    """Whether the master knows every volume where it is."""
    for v in servers:
        for vid in volumes_of(v.volume):
            where = json.loads(ask(m.master, f'/dir/lookup?volumeId={vid}')[2]).get('locations', [])
            if v.volume not in [x['url'] for x in where]:
                return False
    return True


def a_silent_server_holds_no_assign_up():
    """A server that does not answer, while another could make the volume.  What the silent one makes late is a volume like any other."""
    for growth, replication in ((1, '000'), (7, '000'), (1, '001'), (7, '001')):
        what = f'growth {growth}, replication {replication}:'
        m = Master(o.dfs, options=['-volumeSizeLimitMB=64', f'-growth={growth}'])
        servers = [VolumeServer(o.dfs, m.full, options=['-max=100'], name=f'v{i}') for i in range(3)]
        os.kill(servers[0].pid, signal.SIGSTOP)
        slowest, refused = 0, []
        for i in range(8):
            before = time.monotonic()
            a = m.assign(f'collection=c{i}&replication={replication}')
            slowest = max(slowest, time.monotonic() - before)
            if a.get('url') not in (servers[1].volume, servers[2].volume):
                refused.append(a)
        c.equal(f'{what} each id is for a server that answers', refused, [])
        # Two seconds are the master's patience with a server; who waited for the silent one would wait for twenty.
        c.ok(f'{what} none takes long', slowest < 10, slowest)
        c.ok(f'{what} the log names the server', m.says(f'{servers[0].volume} has not responded'))
        os.kill(servers[0].pid, signal.SIGCONT)
        c.ok(f'{what} what it made late is known', eventually(lambda: volumes_of(servers[0].volume) and known(m, servers)))
        stored = [m.assign(f'collection=c{i}&replication={replication}') for i in range(8) for _ in range(5)]
        c.equal(f'{what} and takes files', {ask(a['url'], '/' + a['fid'], 'PUT', b'x')[0] for a in stored}, {201})
        for p in (*servers, m):
            c.equal(f'{p.name} ends', p.end(), 0)


def jobs(m):
    return [(j['Kind'], j['State'], j.get('Collection')) for j in get_json(f'http://{m.master}/vol/status')['Jobs']]


def a_deletion_keeps_other_jobs_out_and_ends_without_its_server():
    m = Master(o.dfs, options=['-pulseSeconds=2'])
    v = VolumeServer(o.dfs, m.full, options=['-max=10', '-pulseSeconds=2'])
    a = m.assign('collection=old')
    c.equal('a file in a collection', ask(a['url'], '/' + a['fid'], 'PUT', b'x')[0], 201)
    c.equal('no job is under way', jobs(m), [])
    os.kill(v.pid, signal.SIGSTOP)
    threads, out = together(m.master, ['/col/delete?collection=old'])
    c.ok('its deletion is shown', eventually(lambda: jobs(m) == [('deletion', 'running', 'old')]), jobs(m))
    status, _, body = ask(m.master, '/vol/grow?collection=old&count=1')
    c.ok('no volume of it is made meanwhile', status == 503 and b'being deleted' in body, (status, body))
    status, _, body = ask(m.master, f'/vol/vacuum?garbageThreshold=0&volumeId={a["fid"].split(",")[0]}')
    c.equal('nor vacuumed', (status, json.loads(body)['Vacuum']['LookedAt']), (200, 0))
    before = time.monotonic()
    threads[0].join()
    c.ok('it ends when the server has been away for a while, because the log has it', out[0][0] == 204 and time.monotonic() - before < 40, out)
    c.equal('and is gone', jobs(m), [])
    os.kill(v.pid, signal.SIGCONT)
    c.ok('the server comes back', eventually(lambda: v.volume in m.nodes()))
    c.ok('and takes files of the collection', 'fid' in m.assign('collection=old'))
    for p in (v, m):
        c.equal(f'{p.name} ends', p.end(), 0)


def a_master_ends_while_a_server_is_silent():
    m = Master(o.dfs, options=['-volumeSizeLimitMB=64', '-growth=3'])
    servers = [VolumeServer(o.dfs, m.full, options=['-max=100'], name=f'v{i}') for i in range(2)]
    os.kill(servers[0].pid, signal.SIGSTOP)
    for replication in ('000', '001'):  # the second waits: there is no other pair
        threads, _ = together(m.master, [f'/dir/assign?collection=c{i}&replication={replication}' for i in range(3)])
        time.sleep(2)
    c.equal('a master that waits for a silent server ends', m.end(), 0)
    for t in threads:
        t.join()
    servers[0].kill()
    c.equal('and so does the other server', servers[1].end(), 0)


def a_server_that_cannot_make_volumes_costs_no_assign():
    m = Master(o.dfs, options=['-volumeSizeLimitMB=64', '-growth=1'])
    bad, good = [VolumeServer(o.dfs, m.full, options=['-max=100'], name=name) for name in ('bad', 'good')]
    for i in range(12):
        for vid in range(1, 40):
            os.mkdir(os.path.join(bad.data, f'c{i}_{vid}.dat'))
    answers = [m.assign(f'collection=c{i}') for i in range(12)]
    c.equal('all ids are for the other server', [a.get('url') for a in answers], [good.volume] * 12)
    c.ok('the one that cannot is left alone for a while', sum('cannot create volume' in x for x in m.log_text().splitlines()) < 6)
    for p in (bad, good, m):
        c.equal(f'{p.name} ends', p.end(), 0)


def small_growths_spread_writes():
    """Whatever the step, no server has two volumes more than another."""
    for growth in (1, 2, 3, 4, 6):
        m = Master(o.dfs, options=['-volumeSizeLimitMB=64', f'-growth={growth}'])
        servers = [VolumeServer(o.dfs, m.full, options=['-max=100'], name=f'v{i}') for i in range(3)]
        for i in range(6):
            c.ok(f'growth {growth}: an id', 'fid' in m.assign(f'collection=c{i}'))
            have = [[x.get('Collection') for x in volumes_of(v.volume).values()] for v in servers]
            here = [x.count(f'c{i}') for x in have]
            c.ok(f'growth {growth}: a collection is spread', sum(here) == growth and max(here) - min(here) <= 1, here)
            c.ok(f'growth {growth}: and so are all', max(map(len, have)) - min(map(len, have)) <= 1, [len(x) for x in have])
        for p in (*servers, m):
            c.equal(f'{p.name} ends', p.end(), 0)


def a_kill_repeats_no_key():
    m = Master(o.dfs)
    v = VolumeServer(o.dfs, m.full, directory=m.directory)
    first = [split_fid(m.assign()['fid'])[1] for _ in range(5)]
    m.kill()
    m2 = Master(o.dfs, directory=m.directory, ports=m.ports, name='again')
    wait_for('the volume server to come back', lambda: 'fid' in m2.assign())
    second = [split_fid(m2.assign()['fid'])[1] for _ in range(5)]
    c.ok('no key is given out twice', len(set(int(x, 16) for x in first + second)) == 10, (first, second))
    files = len(glob.glob(v.data + '/*.dat'))
    c.equal('the restarted master made no new volumes', files, 1)
    m2.kill()
    status = ask(v.volume, '/healthz')[0]
    c.equal('/healthz of the volume server without a master', status, 200)
    m3 = Master(o.dfs, directory=m.directory, ports=m.ports, name='third')
    wait_for('it to come back again', lambda: 'fid' in m3.assign())
    c.equal('volume server ends with', v.end(), 0)
    c.equal('master ends with', m3.end(), 0)


def a_damaged_state_repeats_no_id():
    """An assign that waits since before the servers are back must not get an old id either."""
    m = Master(o.dfs, options=['-volumeSizeLimitMB=64', '-growth=1'])
    v = VolumeServer(o.dfs, m.full, options=['-max=50'])
    a = m.assign('count=3000000')  # so that the keys in use are beyond those that a new state begins with
    last = int(a['fid'].split(',')[1][:-8], 16) + 2999999
    fid = f"{a['fid'].split(',')[0]},{last:x}{a['fid'][-8:]}"
    c.equal('a file', ask(v.volume, '/' + fid, 'PUT', b'old')[0], 201)
    state = os.path.join(m.directory, 'm', 'state')
    for name, damage in (('zeros', lambda b: bytes(len(b))), ('cut', lambda b: b[:len(b) // 2])):  # more in test_sequencer.c
        v.end()
        m.end()
        with open(state, 'rb') as f:
            before = f.read()
        with open(state, 'wb') as f:
            f.write(damage(before))
        m = Master(o.dfs, directory=m.directory, ports=m.ports, options=['-volumeSizeLimitMB=64', '-growth=1'], name=f'm-{name}')
        threads, out = together(m.master, ['/dir/assign'] * 3)
        wait_for('them to wait', lambda: metric(m.master, 'dfs_master_assigns_total') == 3)
        v = VolumeServer(o.dfs, m.full, directory=v.directory, ports=v.ports, data=v.data, options=['-max=50'], name=f'v-{name}')
        for t in threads:
            t.join()
        fids = [json.loads(x[2])['fid'] for x in out]
        keys = [int(x.split(',')[1][:-8], 16) for x in fids]
        c.ok(f'{name}: who waited got new keys', min(keys) > last and len(set(keys)) == 3, (last, fids))
        c.ok(f'{name}: the log says what was done', 'is damaged; it is kept as' in m.log_text(), m.log_text()[:600])
        with open(state + '.damaged', 'rb') as f:
            c.equal(f'{name}: it is kept', f.read(), damage(before))
        c.equal(f'{name}: the old file is whole', ask(v.volume, '/' + fid)[2], b'old')
        c.equal(f'{name}: a new one', ask(v.volume, '/' + fids[0], 'PUT', b'new')[0], 201)
        last = max(keys)
        new = m.assign(f'collection={name}')
        c.ok(f'{name}: a new volume is far from the old ones', int(new['fid'].split(',')[0]) > 1000, new)
    for p in (v, m):
        c.equal(f'{p.name} ends', p.end(), 0)


def bench(master, *more):
    """(exit code, failed requests, the first trouble)"""
    done = subprocess.run([o.dfs, 'benchmark', '-master', master, '-writeOnly', '-list', os.path.join(temp_dir(), 'list'), *more],
                          capture_output=True, text=True, timeout=300)
    failed = [int(x.split()[-1]) for x in done.stdout.splitlines() if x.startswith('Failed requests:')]
    return done.returncode, failed, done.stderr[:300]


def no_write_is_refused_when_volumes_fill_up():
    """Volume servers stop hard at the limit, so the master must turn to others, or make them, before."""
    limit = 4 << 20
    for growth, size, n in ((1, 1000, 20000), (1, 100000, 400), (3, 100000, 400)):
        s = Server(o.dfs, options=['-volume.max=100', '-master.volumeSizeLimitMB=4', f'-master.growth={growth}'])
        code, failed, trouble = bench(s.master, f'-n={n}', f'-size={size}', '-c=16')
        made = len(glob.glob(s.data + '/*.dat'))
        c.ok(f'growth {growth}, {n} files of {size} bytes: none is refused', (code, failed) == (0, [0]),
             (code, failed, trouble))
        c.ok('and volumes are filled well', n * size / limit < made <= 2 * n * size / limit + 4 * growth + 4, made)
        s.end()
    m = Master(o.dfs, options=['-volumeSizeLimitMB=4', '-growth=1'])
    servers = [VolumeServer(o.dfs, m.full, options=['-max=30'], name=f'v{i}') for i in range(2)]
    code, failed, trouble = bench(m.master, '-n=10000', '-size=2000', '-c=16', '-replication=001')
    c.ok('nor with two copies', (code, failed) == (0, [0]), (code, failed, trouble))
    for p in (*servers, m):
        c.equal(f'{p.name} ends', p.end(), 0)


def the_last_volumes_are_filled_to_the_brim():
    """Where no volume can be made, nearly full ones are handed out, and at once."""
    s = Server(o.dfs, options=['-volume.max=2', '-master.volumeSizeLimitMB=4', '-master.growth=1'])
    code, failed, _ = bench(s.master, '-n=12000', '-size=1000', '-c=4', '-collection=')
    sizes = [os.path.getsize(f) for f in glob.glob(s.data + '/*.dat')]
    c.ok('what cannot be stored is refused', code == 1 and failed[0] > 12000 - 2 * (4 << 20) // 1000, (code, failed))
    c.ok('both volumes are full', len(sizes) == 2 and min(sizes) >= 4 << 20, sizes)
    c.ok('but for the last record no fuller', max(sizes) < (4 << 20) + 70000, sizes)
    s.end()


no_volume_is_made_while_others_load()
servers_may_have_names()
a_silent_server_holds_no_assign_up()
a_deletion_keeps_other_jobs_out_and_ends_without_its_server()
a_master_ends_while_a_server_is_silent()
a_server_that_cannot_make_volumes_costs_no_assign()
if o.scale == 'full':  # they wait much, and take the same ways as the others
    small_growths_spread_writes()
    a_kill_repeats_no_key()
    a_damaged_state_repeats_no_id()
    no_write_is_refused_when_volumes_fill_up()
    the_last_volumes_are_filled_to_the_brim()
a_vacuum_that_fails_is_tried_less_and_less_often()
master, volume = a_pause_takes_no_server_down()
each_vacuum_is_a_run_of_its_own(master)
growths_say_what_they_cannot_do(master)
what_is_not_built_says_so(master, volume)
what_a_client_says_of_an_upload_goes_with_it(master, volume)
nothing_in_a_volume_outlives_it(master, volume)
preallocation_is_bounded_by_the_limit(master, volume)
collections_tell_their_sums(master, volume)
a_stop_answers_who_waits(master, volume)
c.done()
