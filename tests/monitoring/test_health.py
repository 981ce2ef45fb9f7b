#!/usr/bin/env python3
"""Faults come and go: `dfs status`, the web UI, the metrics and /readyz all report each one, and its end.  The times of disks
and of slow requests; the access log.  SHOW=1 prints what `dfs status` says.
scale: full
tier: slow
sim: yes"""
import contextlib
import http.client
import os
import pathlib
import random
import re
import signal
import statistics
import struct
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import dat
from kit.checks import Checks, arguments, run_cases
from kit.client import BINARY, ask, json_of, metric, raw
from kit.cluster import Cluster, ReplicaCluster
from kit.health import AT_RISK, FINE, UNREADABLE, HealthCheck, with_tls
from kit.process import Process
from kit.system import preload, run, small_disk, temp_dir
from kit.wait import PATIENCE_S, eventually

o = arguments(__doc__)
SLOW_DISK, SHIFT_CLOCK = preload('slow_disk'), preload('shift_clock')
USUAL_PULSE = '-pulseSeconds=5'


def store(masters=1, servers=2, *options):
    return ReplicaCluster(o.dfs, masters, servers, [USUAL_PULSE, '-repairDelay=1h'], [USUAL_PULSE, *options])


def fill(s, count=5, replication='001'):
    """Its first file and the volume of all.  One assign: while a server stands still, the next one might get a new volume."""
    fid, server = s.assign(replication, f'count={count}')
    for one in [fid, *(f'{fid}_{n}' for n in range(1, count))]:
        s.wait('a write', lambda one=one: server.write(one, one.encode()) in (201, 204))
    return fid, dat.volume_of(fid)


def fill_two_of_three(s):
    """The volume.  The third server comes later, so that it has nothing even if the master has made a spare volume."""
    _, volume = fill(s)
    s.add_server().start()
    s.settled()
    return volume


@contextlib.contextmanager
def lone(c, *options, data=None, env=None):
    """(HealthCheck, node, a file) of one `dfs server`."""
    with Cluster(o.dfs, 1, 'server', ['-volume.minFreeSpace=4MiB', '-volume.zeroAheadMB=0', '-master.growth.copy1=1', *options], env) as g:
        node = g[0]
        node.data = data or node.data
        g.start().settled()
        fid = g.wait('an id', lambda: node.assign().get('fid'))
        c.equal('a write', write(node, fid), 201)
        yield HealthCheck(c, g), node, fid


def write(node, fid):
    return ask(node.volume, '/' + fid, 'PUT', os.urandom(1000), BINARY)[0]


def marked(addr):
    """The states of the rows that its page shows as being in trouble."""
    return re.findall(r"<tr class='(?:risk|grave)'>.*?class='state.*?>(.*?)<", ask(addr, '/ui/index.html')[2].decode())


def dat_of(node, fid):
    return pathlib.Path(node.data, f'{dat.volume_of(fid)}.dat')


# ---- servers and replicas ----

def a_server_is_down(c, which):
    """The first has the only replica of some files, the second a second replica, the third nothing."""
    with store(3).up() as s:
        health, volume = HealthCheck(c, s), fill_two_of_three(s)
        first, second = s.converge().full(volume)
        s.put_many(2, random.Random(80), '000', f'dataNode={first.volume}')
        health.fine(f'Of 7 blobs, 5 have 2 verified replicas. If {first.volume} fails now, 2 blobs have no replica left: '
                    'they were written with replication 000.')
        victim = [first, second, *(set(s.servers()) - {first, second})][which].kill()
        said = health.expect(*[(UNREADABLE, 'server_down unreadable few_copies', 'only current replica of 2 blobs', 'dfs volume accept'),
                              (AT_RISK, 'server_down few_copies', '7 blobs have no replica left', 'starts in 5', 'dfs cluster repair -now'),
                              (AT_RISK, 'server_down')][which], f'{victim.volume} is down')
        if which == 1:  # a second look may fall into the change of the replica set, during which no repair is scheduled
            c.ok('the delay is the hour that was set', re.search(r'starts in 5\d min', said), said)
        c.equal('each command names a master', [x for x in re.findall(': dfs .*', health.status()[1]) if ' -master ' not in x], [])
        health.fine('5 have 2 verified replicas', server=victim.start().volume)


def a_server_stands_still_and_is_given_up(c):
    with store().up() as s:
        health, volume = HealthCheck(c, s), fill_two_of_three(s)
        victim = s.converge().full(volume)[0].freeze()
        said = health.expect(AT_RISK, 'server_down few_copies', victim.volume, 'dfs node rm')  # the advice follows the leader's verdict
        victim.kill()
        c.equal('what it says to type', run([o.dfs, *re.search(r'dfs (node rm .*)', said)[1].split()])[0], 0)
        health.fine('All 5 blobs have 2 verified replicas.')


def a_replica_is_missing(c):
    with store().up() as s:
        health, _ = HealthCheck(c, s), fill(s)
        emptied = s.converge().servers()[0].wipe().start('-rack=r2')
        health.expect(AT_RISK, 'folder_gone few_copies no_writes', f'{emptied.volume} has restarted without',
                      '1 volume with 5 blobs is under-replicated')
        health.fine('All 5 blobs have 2 verified replicas.', server=emptied.restart().volume)


def a_wiped_server_gets_its_replica_back(c):
    """Looks every 10 ms, because an operator's script goes on at the first report that is fine."""
    with store(1, 3).up() as s:
        health, (_, volume) = HealthCheck(c, s), fill(s, replication='002')
        health.fine('All 5 blobs have 3 verified replicas.')
        wiped, kept, _ = s.converge().servers()
        wiped.wipe()
        s.wait('the loss', lambda: 'All 5 blobs have 2 ' in health.status()[1])
        wiped.start()
        end = time.monotonic() + PATIENCE_S
        while (report := s[0].get('/cluster/health'))['Status'] != FINE and time.monotonic() < end:
            time.sleep(0.01)
        c.equal('the replica is complete by then', wiped.content(volume), kept.content(volume))
        c.ok('and the summary counts it', report['Summary'].startswith('All 5 blobs have 3 '), report)


def an_old_replica_returns(c):
    with store().up() as s:
        health, (fid, volume) = HealthCheck(c, s), fill(s)
        old, new = s.converge().servers()
        old.kill()
        s.wait('the delete', lambda: new.delete(fid) in (202, 404))
        new.kill()
        old.start()
        health.expect(UNREADABLE, 'server_down unreadable behind no_writes', f'dfs volume accept {volume} {old.volume}',
                      'stale, and not in use',
                      server=(old.volume, AT_RISK, 'behind', 200))
        new.start()
        health.fine('All 4 blobs have 2 verified replicas.', server=old.volume)


def the_last_replica_goes_under_its_server(c, kind):
    with store().up() as s:
        health, (fid, volume) = HealthCheck(c, s), fill(s)
        first, second = s.converge().servers()
        whole = kind == 'folder_gone'
        os.rename(first.data, first.data + '.away') if whole else first.kill()
        s.wait('the set', lambda: second.delete(fid) and s.full(volume) == [second])
        os.rename(second.data if whole else second.dats()[volume], second.data + '.away')
        health.expect(UNREADABLE, f'{kind} few_copies no_writes' + ' server_down' * (not whole), 'no other current replica',
                      server=(second.volume, UNREADABLE, kind, 503 if whole else 200))
        c.ok('the part on replicas does not deny it', 'No data is lost' not in health.get(s[0].master, '/')[1])


def masters_go(c):
    with store(3).up() as s:
        health, server = HealthCheck(c, s), s.servers()[0].volume
        first = s.leader().kill()
        health.expect(AT_RISK, 'masters', f'The master {first.master} has been down', 'If one more master fails',
                      'S3, file systems and virtual disks stop even for reads')
        s.leader().kill()
        health.expect(AT_RISK, 'no_leader', 'have had no leader', 'There is no quorum', '-recover', ready=503,
                      server=(server, AT_RISK, 'no_leader', 200))
        s.wait('their rows', lambda: marked(s.awake()[0].master) == ['down'] * 2)
        s.awake()[0].kill()
        health.expect(UNREADABLE, 'no_master', 'No master responds', server=(server, AT_RISK, 'no_master', 503))
        s.start()
        health.fine(server=server)


def a_master_is_given_up(c):
    with store(3, 1).up() as s:
        health, victim = HealthCheck(c, s), s.followers()[0].kill()
        said = health.expect(AT_RISK, 'masters', f'The master {victim.master} has been down')
        s.wait('what it says to type', lambda: run([o.dfs, *re.search(r'dfs (node rm .*)', said)[1].split()])[0] == 0)
        health.fine('There are two masters')


# ---- one `dfs server` and its disk ----

def a_record_is_corrupt(c):
    with lone(c) as (health, node, fid):
        dat.flip_bit(dat_of(node, fid), dat.last_records(dat_of(node, fid))[dat.key_of(fid)])
        c.equal('a read', ask(node.volume, '/' + fid)[0], 500)
        said = health.expect(UNREADABLE, 'corrupt', f'begins with {fid[:-8]} ', server=(node.volume, UNREADABLE, 'corrupt', 200))
        c.ok('its row', 'corrupt records' in marked(node.volume))
        c.equal('what it says to do', (write(node, fid), run([o.dfs, *re.search('dfs (cluster scrub .*)', said)[1].split()])[0]),
                (201, 0))
        health.fine(f'The one blob has one replica. If {node.volume} fails now', server=node.volume)


def a_directory_is_gone(c):
    with lone(c) as (health, node, _):
        os.rename(node.data, node.data + '.away')
        health.expect(UNREADABLE, 'folder_gone no_writes', f"'{node.data}'", server=(node.volume, UNREADABLE, 'folder_gone', 503))
        health.cluster.wait("the volume's row", lambda: 'may be lost: see its server' in marked(node.master))
        os.rename(node.data + '.away', node.data)
        health.fine(server=node.volume)


def a_disk_is_not_mounted(c):
    with lone(c) as (health, node, _):
        os.rename(node.kill().data, node.data + '.away')
        node.start()
        health.expect(UNREADABLE, 'folder_gone unreadable', 'has restarted without a data directory')
        os.rename(node.kill().data, node.data + '.empty')
        os.rename(node.data + '.away', node.data)
        health.fine(server=node.start().volume)
        os.rename(node.kill().data, node.data + '.lost')
        node.start()
        said = health.expect(UNREADABLE, 'folder_gone unreadable', 'has restarted without a data directory')
        c.equal('what it says to type', run([o.dfs, *re.search(r'dfs (volume accept .*)', said)[1].split()])[0], 0)
        health.fine(server=node.volume)


def a_volume_is_broken(c):
    with lone(c) as (health, node, fid):
        node.end()
        whole = dat_of(node, fid).read_bytes()
        dat_of(node, fid).write_bytes(b'\xff' * len(whole))
        health.expect(UNREADABLE, 'broken unreadable', 'no other current replica', server=(node.start().volume, UNREADABLE, 'broken', 200))
        c.equal('it is counted', metric(node.volume, 'dfs_volume_unreadable_volumes'), 1)
        dat_of(node.kill(), fid).unlink()
        health.expect(UNREADABLE, 'broken unreadable', 'only its index is left', server=(node.start().volume, AT_RISK, 'broken', 200))
        dat_of(node.kill(), fid).write_bytes(whole)
        health.fine(server=node.start().volume)


def a_disk_is_full(c):
    with small_disk('32m') as disk, lone(c, data=disk) as (health, node, _):
        with contextlib.suppress(OSError):
            pathlib.Path(disk, 'other').write_bytes(bytes(32 << 20))
        health.expect(AT_RISK, 'disk_full no_writes', f"'{disk}' on {node.volume} is full",
                      server=(node.volume, AT_RISK, 'disk_full', 200))
        pathlib.Path(disk, 'other').unlink()
        health.fine(server=node.volume)


def a_disk_fills_up(c):
    ahead = pathlib.Path(temp_dir(), 'ahead')
    ahead.write_bytes(bytes(8))
    with small_disk() as disk, lone(c, data=disk, env={'LD_PRELOAD': SHIFT_CLOCK, 'SHIFT_CLOCK': str(ahead)}) as (health, node, _):
        health.cluster.wait('its reserve', lambda: 0 < metric(node.volume, 'dfs_volume_space_free_bytes') < 55 << 20)
        with ahead.open('r+b') as f:
            f.write(struct.pack('q', 86400))
        pathlib.Path(disk, 'other').write_bytes(bytes(10 << 20))
        health.expect(AT_RISK, 'space other', 'MiB a day, the space lasts for 4 days, until 20', server=(node.volume, AT_RISK, 'space', 200))
        c.equal('the days left', int(metric(node.master, 'dfs_cluster_space_days_left')), 4)
        with ahead.open('r+b') as f:  # the jump is a finding too
            f.write(bytes(8))
        pathlib.Path(disk, 'other').unlink()
        health.fine(server=node.volume)


def a_volume_is_read_only(c):
    with lone(c) as (health, node, fid):
        watch = Process([o.dfs, 'status', f'-master={node.master}', '-watch', '-json'], node.directory, 'watch')
        dat_of(node, fid).chmod(0o444)
        health.expect(AT_RISK, 'read_only', 'no write permission', server=(node.volume, AT_RISK, 'read_only', 200))
        health.cluster.wait('-watch', lambda: 'read_only' in watch.output())
        dat_of(node, fid).chmod(0o644)
        health.fine(server=node.volume)
        health.cluster.wait('-watch', lambda: json_of(watch.output().splitlines()[-1]).get('Verdict') == 'fine')
        watch.kill()


def an_empty_directory_is_read_only(c):
    with store(1, 1) as s:
        health, server = HealthCheck(c, s), s.volume_nodes[0]
        os.makedirs(server.data, exist_ok=True)
        os.chmod(server.data, 0o555)
        s.start()
        health.expect(AT_RISK, 'read_only no_writes', f"'{server.data}' of {server.volume} is not writable",
                      server=(server.volume, AT_RISK, 'read_only', 200))
        os.chmod(server.data, 0o755)
        health.fine(server=server.restart().volume)


# ---- why it is slow ----

def with_slow_disk(server):
    """The file that makes it so."""
    switch = pathlib.Path(server.directory, 'slow')
    server.env = {'LD_PRELOAD': SLOW_DISK, 'SLOW_DISK': str(switch)}
    return switch


def waited(server, method, phase):
    """Whether its log and its metrics have a request that waited 100 ms or more for that."""
    return (re.search(rf'slow request \w+: {method} \d+,\w{{1,7}} .* {phase} \d{{3}}', server.log_text()) and
            metric(server.volume, 'dfs_volume_slow_requests_total', {'phase': phase, 'name': server.data}))


def a_disk_is_slow(c, mode):
    with store(1, 2, f'-durability={mode}', '-slowMs=200') as s:
        slow, peer = s.volume_nodes
        switch, health, (fid, _) = with_slow_disk(slow), HealthCheck(c, s), fill(s.up())
        s.converge()
        switch.touch()
        health.expect(AT_RISK, 'slow', f"'{slow.data}' on {slow.volume} is slow. The mean flush latency",
                      server=(slow.volume, AT_RISK, 'slow', 200), meanwhile=lambda: s.put(b'x'))
        c.ok('the log says so', f"'{slow.data}' is slow. " in slow.log_text())  # once a minute, with what was slow first
        c.ok('a slow read is reported', eventually(lambda: slow.read(fid) and waited(slow, 'GET', 'read')))
        c.ok('a slow write is reported', eventually(lambda: write(peer, s.assign()[0] + '?fsync=true') and waited(peer, 'PUT', 'replicas')))
        c.ok('its cause is reported', eventually(lambda: write(slow, s.assign()[0] + '?fsync=true') and waited(slow, 'PUT', 'flush')))
        s.wait('the times of the directory', lambda: (times := slow.get('/health')['Folders'][0])['Queue']['Count'] > 0 and
               min(times[x]['P99Ms'] for x in ('Flushes', 'Reads')) >= 250)
        switch.unlink()
        health.fine(server=slow.volume)


def a_disk_hangs(c):
    with store(1, 1) as s:
        server, = s.volume_nodes
        switch, health, _ = with_slow_disk(server), HealthCheck(c, s), fill(s.up(), 1, '000')
        fid, _ = s.assign('000')
        switch.write_text('for good')
        with contextlib.closing(http.client.HTTPConnection(server.volume)) as client:
            client.request('PUT', '/' + fid, b'x')
            health.expect(AT_RISK, 'disk_failed no_writes', 'flushes are hanging',
                          server=(server.volume, AT_RISK, 'disk_failed', 200))
        c.ok("the directory's row", {'stalled', 'failed'} & set(marked(server.volume)), marked(server.volume))
        switch.unlink()
        health.fine(server=server.volume)


def a_volume_is_being_made(c):
    with store(1, 1) as s:
        server, = s.volume_nodes
        switch = with_slow_disk(server)
        fill(s.up(), 1, '000')
        s.wait('its first checkup', lambda: server.status().get('ClusterId') and server.get('/health').get('Verdict') == 'fine')
        s.assign('000', 'collection=other')  # with that the term is on its disk, which a new volume waits for
        switch.write_text('for good')
        began = time.monotonic()
        with contextlib.closing(http.client.HTTPConnection(s[0].master)) as client:
            client.request('GET', '/dir/assign?replication=000&collection=new')
            s.wait('a finding', lambda: 'unknown' in server.get('/health')['Kinds'])
        c.ok('it is no risk until it takes seconds', time.monotonic() - began > 4.9)
        switch.unlink()


def requests_are_logged(c):
    log = pathlib.Path(temp_dir(), 'access')
    with lone(c, f'-accessLog={log}') as (health, node, fid):
        raw(node.volume, b'GET /a"b\xff?jwt=secret HTTP/1.0\r\n\r\n')
        raw(node.volume, b'GET /9%2C01637037D6_1.jpg HTTP/1.0\r\n\r\n')
        raw(node.volume, b'GET /b%3Fjwt%3Dsecret HTTP/1.0\r\n\r\n')
        raw(node.volume, b'GET /c&jwt=secret HTTP/1.0\r\n\r\n')
        for line in (rf'PUT /{fid[:-8]}xxxxxxxx HTTP/1.1" 201 \d+ 1000 [\d.]+ \w+ volume', r'GET /dir/assign HTTP/1.1" 200 .* master',
                     r'GET /a%22b%FF HTTP/1.0" 400 .*', r'GET /9%2C01xxxxxxxx_1.jpg .*', r'GET /b%3Fjwt HTTP.*', r'GET /c&jwt HTTP.*'):
            health.cluster.wait(line, lambda line=line: re.search(rf'^127.0.0.1 - - \[\S+ \+0000\] "{line}$', log.read_text(), re.M))
        log.unlink()
        node.p.send_signal(signal.SIGHUP)
        health.cluster.wait('a new file', lambda: node.status() and log.exists() and log.read_text())
        status, said = run([*node.kill().command_line(), f'-accessLog={log}/x'])
        c.ok('a file that cannot be opened', status != 0 and 'cannot open -accessLog' in said, said)


def old_knowledge_is_called_old(c):
    with ReplicaCluster(o.dfs, 1, 1, ['-pulseSeconds=60'], ['-pulseSeconds=60']).up() as s:
        s.volume_nodes[0].freeze()  # or a heartbeat might come between the wait and the check
        s.wait('age', lambda: s[0].get('/cluster/health')['AgeSeconds'] > 16)  # old from 16 on, and rounding may take a second back
        c.ok('it says so', 'This may be out of date' in HealthCheck(c, s).status()[1])


# ---- certificates, Prometheus ----

def a_certificate_ends(c):
    with ReplicaCluster(o.dfs, 3, 1, [USUAL_PULSE, '-key=' + 'k' * 32], [USUAL_PULSE]) as s:
        site, server = with_tls(s, 10), s.volume_nodes[0].volume
        health = HealthCheck(c, s, site)
        site.assign(s[0].master)
        health.expect(AT_RISK, 'certificate', 'expires in 9 days', *(f'certificate of {n.master}' for n in s.everybody()),
                      server=(server, AT_RISK, 'certificate', 200))
        site.cert('127.0.0.1')
        for n in s.everybody():
            n.p.send_signal(signal.SIGHUP)
        health.fine(server=server)


checks = Checks()
CASES = [*((a_server_is_down, i) for i in range(3)), a_server_stands_still_and_is_given_up, a_replica_is_missing, an_old_replica_returns,
         masters_go, a_record_is_corrupt, a_directory_is_gone, a_volume_is_broken, a_disk_is_full, a_disk_fills_up, a_volume_is_read_only,
         *((a_disk_is_slow, mode) for mode in ('group', 'paced', 'none')), a_disk_hangs, requests_are_logged, old_knowledge_is_called_old,
         *((the_last_replica_goes_under_its_server, kind) for kind in ('folder_gone', 'broken')),
         a_disk_is_not_mounted, a_certificate_ends]
CASES += [a_master_is_given_up, an_empty_directory_is_read_only, a_volume_is_being_made, a_wiped_server_gets_its_replica_back]
run_cases(checks, CASES, at_once=len(CASES))
if HealthCheck.seconds:
    print(f'{len(HealthCheck.seconds)} changes were told after {max(HealthCheck.seconds):.1f} s at most')
    checks.ok('most changes are told within 10 s', statistics.median(HealthCheck.seconds) < 10, HealthCheck.seconds)
checks.done()
