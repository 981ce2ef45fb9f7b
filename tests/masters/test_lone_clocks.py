#!/usr/bin/env python3
"""Wrong clocks where no majority of masters exists (net/clock/CLOCKS.md): a single node, and one master with separate servers.
tier: slow
sim: yes"""
import os
import re
import socket
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.client import ask, json_of
from kit.clocks import DAY_S, WallClock
from kit.cluster import ReplicaCluster
from kit.dat import volume_of
from kit.keys import Keys
from kit.s3.clocks import Dated
from kit.s3.servers import S3Gateway, S3Server
from kit.system import run

AHEAD_S = 90 * DAY_S


def put(node, data, ttl):
    fid = node.wait('an id', lambda: node.assign('ttl=' + ttl).get('fid'))
    node.wait('a write', lambda: node.write(fid, data) == 201)
    return fid


def upload(answer, data):
    """Whether the file that an assign has named was written."""
    token = {'Authorization': 'Bearer ' + answer['auth']} if answer.get('auth') else {}
    return 'fid' in answer and ask(answer['url'], '/' + answer['fid'], 'PUT', data, token)[0] == 201


def a_single_node_loses_nothing(c, ahead_s, at_boot):
    with S3Server(o.dfs, ['-s3.partitions=1']) as node:
        clock = WallClock(node)
        fid, dated = put(node.up(), b'kept', '30d'), Dated(node, buckets=1)
        time.sleep(2)
        clock.set(ahead_s)
        for _ in range(2 if at_boot else 0):  # the second start must not trust what the first has seen
            node.restart()
            time.sleep(10)
        time.sleep(10)
        is_believed = at_boot and ahead_s > 0
        c.equal('the objects', dated.state(time.time() + ahead_s * is_believed), Dated.KEPT)
        new = put(node, b'new', '1h')
        if not is_believed:
            c.ok('the status names the offset', f'{abs(ahead_s) // DAY_S} days' in (said := node.command('status')[1]), said)
        clock.set(0)
        node.wait('a healthy status', lambda: node.command('status')[0] == 0)
        c.equal('afterwards', (node.read(fid), node.read(new), dated.state()), (b'kept', b'new', Dated.KEPT))


def a_single_node_catches_up(c, at_boot):
    """The timer factor shortens the wait for a downtime to 36 s, and that for a jump of an hour too."""
    with S3Server(o.dfs, ['-s3.partitions=1'], {'DFS_TEST_TIMER_FACTOR': '100'}) as node:
        clock = WallClock(node)
        fid = put(node.up(), b'brief', '10m')
        time.sleep(2)
        if at_boot:
            node.end()
        clock.set(AHEAD_S if at_boot else 3600)
        if at_boot:
            node.start()
        time.sleep(20)
        c.ok('the volume is kept at first', volume_of(fid) in node.dats())
        if not at_boot:
            c.ok('the status names the step', 'has jumped ahead by' in (said := node.command('status')[1]), said)
        node.wait('its expiry', lambda: volume_of(fid) not in node.dats())


def a_single_node_that_boots_ahead_keeps_its_trash(c):
    """The timer factor ends the wait for the new time, but not -undoDays."""
    with S3Server(o.dfs, ['-s3.partitions=1'], {'DFS_TEST_TIMER_FACTOR': '100'}) as node:
        clock = WallClock(node)
        brief = put(node.up(), b'brief', '10m')
        fid = node.wait('an id', lambda: node.assign('collection=dropped').get('fid'))
        node.wait('a write', lambda: node.write(fid, b'kept') == 201)
        c.ok('the drop', ask(node.master, '/col/delete?collection=dropped')[0] < 300)
        node.end()
        clock.set(AHEAD_S)
        node.start().wait('the end of the wait', lambda: volume_of(brief) not in node.dats())
        time.sleep(10)
        node.must('undo', '-collection=dropped')
        c.ok('the file is back', node.wait('the file', lambda: node.read(fid) == b'kept'))


def a_separate_server_starts_with_a_wrong_clock(c, has_key, has_master):
    keys = [Keys(o.dfs).option] if has_key else []
    with ReplicaCluster(o.dfs, 1, 3, ['-minReplicas=majority', *keys], keys) as s:
        def status():
            return status_of(s, keys)
        wrong = s.volume_nodes[2]
        clock = WallClock(wrong)
        s.start()
        s.wait('three servers', lambda: len(s[0].nodes()) == 3 and status()[0] == 0)
        time.sleep(3)  # the servers confirm the master's time
        answer = s.wait('an id', lambda: 'fid' in (a := s[0].assign('replication=002&ttl=30d')) and a)
        volume_id = volume_of(answer['fid'])
        s.wait('a write', lambda: upload(answer, b'kept'))
        wrong.end()
        if not has_master:
            s[0].freeze()
        clock.set(AHEAD_S)
        wrong.start().wait('its port', wrong.listens)
        s[0].thaw()
        named = f'The clock of {wrong.volume} is 90 days ahead'
        s.wait('the status to name the offset', lambda: named in status()[1], explain=lambda: status()[1])
        s.wait('a write without it', lambda: upload(s[0].assign('replication=002&ttl=30d'), b'new') and wrong not in s.full(volume_id))
        time.sleep(10)
        c.ok('it keeps its volume', volume_id in wrong.dats())
        clock.set(0)
        s.wait('its return', lambda: wrong in s.full(volume_id) and status()[0] == 0, explain=lambda: status()[1])


def a_keyed_server_returns_after_a_pause(c):
    """Its monotonic clock has missed an hour, so it takes the masters' time to be an hour earlier than it is."""
    keys = [Keys(o.dfs).option]
    with ReplicaCluster(o.dfs, 1, 1, keys, keys) as s:
        clock = WallClock(*s.everybody())
        s.start().wait('the server', lambda: s[0].nodes())
        time.sleep(3)
        s[0].end()
        clock.set(3600)
        s[0].start()
        c.ok('a write', s.wait('a write', lambda: upload(s[0].assign('replication=000'), b'new')))


def separate_processes_resume_after_a_pause(c):
    """The volume servers and the gateway learn from the master that the later time is possible."""
    with ReplicaCluster(o.dfs, 1, 2) as s, S3Gateway(o.dfs, s.masters, ['-partitions=1']) as gateway:
        clock = WallClock(*s.everybody(), gateway)
        clock.set(-600)
        s.up()
        dated = Dated(gateway.up(), buckets=1)
        time.sleep(3)
        clock.set(0)
        time.sleep(3)
        fid = s.put(b'new', '001', 'ttl=5m')
        c.ok('new objects have the right date', dated.error_of_new_dates_s(gateway) < 60)
        s.end()
        c.equal('the blob after a restart', s.up().converge().volume_nodes[0].read(fid), b'new')


def a_ttl_waits_during_a_jump_of_years(c):
    with S3Server(o.dfs, ['-s3.partitions=1']) as node:
        clock = WallClock(node)
        brief, lasting = put(node.up(), b'old', '1h'), put(node, b'old', '')
        deleted = put(node, b'old', '1h')
        node.delete(deleted)
        clock.set(3650 * DAY_S)
        c.equal('the writes', [node.write(x, b'new') for x in (brief, lasting)], [503, 201])
        c.ok('an undo would begin a TTL too', 'a TTL cannot begin' in (said := node.command('undo', deleted)[1]), said)
        clock.set(0)
        c.equal('after the correction', [node.write(x, b'newer') for x in (brief, lasting)], [201, 201])


def a_separate_server_awaits_the_vote(c, masters, is_submitted):
    with ReplicaCluster(o.dfs, masters, 2) as s:
        clock = WallClock(*s.everybody())
        fid = s.up().put(b'old', '001', 'ttl=5m')
        time.sleep(3)
        clock.set(600)
        status, _, body = ask(s.volume_nodes[0].volume, '/submit?ttl=5m&replication=001' if is_submitted else '/' + fid, 'PUT', b'new')
        c.equal('a write at the moment of the jump', status, 201)
        fid = json_of(body).get('fid', fid)
        s.end()
        c.equal('the blob after a restart', s.up().converge().volume_nodes[0].read(fid), b'new')


def an_abandoned_wait_changes_nothing(c):
    with ReplicaCluster(o.dfs, 1, 2) as s:
        wrong, right = s.volume_nodes
        clock = WallClock(wrong)
        s.up()
        fids = {method: s.put(b'old', '001') for method in ('PUT', 'DELETE')}
        time.sleep(3)
        clock.set(600)
        for method, fid in fids.items():
            body = 'Content-Length: 4\r\n\r\nlate' if method == 'PUT' else '\r\n'
            with socket.create_connection(wrong.volume.split(':')) as connection:
                connection.sendall(f'{method} /{fid} HTTP/1.1\r\nHost: x\r\n{body}'.encode())
                time.sleep(0.5)
            c.equal(f'the write after the {method}', right.write(fid, b'new'), 201)
        time.sleep(5)
        c.equal('the blobs', [right.read(x) for x in fids.values()], [b'new'] * 2)


def undo_admits_what_it_may_have_missed(c, event):
    def undo(since):
        return run([o.dfs, 'undo', '-master=' + node.master, '-since=' + since], env=clock.env)

    with S3Server(o.dfs, ['-s3.partitions=1'], {'DFS_TEST_TIMER_FACTOR': '30'}) as node:
        clock = WallClock() if event == 'wrong client' else WallClock(node)
        fid = put(node.up(), b'kept', '')
        clock.set(3600 if event == 'wrong client' else 400 * DAY_S)
        c.equal('the status while nothing is deleted', undo('10m')[0], 0)
        c.equal('the deletion', node.delete(fid), 202)
        time.sleep(15 if event == 'trusted pause' else 0)
        status, said = undo('10m')
        advice = re.search(r'-since=(@\d+)', said)
        if c.ok('it fails, and advises a time', status == 1 and advice, said):
            c.equal('that restores the blob', (undo(advice[1])[0], node.read(fid)), (0, b'kept'))
            c.equal('the first command again', undo('10m')[0], 0)


def a_separate_gateway_starts_with_a_wrong_clock(c):
    with ReplicaCluster(o.dfs, servers=1).up() as s, S3Gateway(o.dfs, s.masters, ['-partitions=1']) as gateway:
        clock = WallClock(gateway)
        dated = Dated(gateway.up(), buckets=1)
        gateway.end()
        clock.set(AHEAD_S)
        gateway.up()
        time.sleep(10)
        c.equal('the objects', dated.state(), Dated.KEPT)
        c.ok('new objects have the right date', dated.error_of_new_dates_s(gateway) < 60)


def status_of(s, keys=()):
    return run([o.dfs, 'status', '-master=' + s.masters, *keys])


def the_status_names_the_clock_of_a_gateway(c, has_key, ahead_s, named):
    keys = [Keys(o.dfs).option] if has_key else []
    with ReplicaCluster(o.dfs, 1, 1, keys, keys) as s, S3Gateway(o.dfs, s.masters, ['-partitions=1', *keys]) as gateway:
        clock = WallClock(gateway)
        s.start().wait('the server', lambda: s[0].nodes())
        gateway.up().end()
        clock.set(ahead_s)
        gateway.start()
        c.ok('it is named', s.wait(named, lambda: named in status_of(s, keys)[1], explain=lambda: status_of(s, keys)[1]))
        time.sleep(30)
        c.ok('and stays so', named in (said := status_of(s, keys)[1]), said)
        clock.set(0)
        s.wait('a healthy status', lambda: status_of(s, keys)[0] == 0, explain=lambda: status_of(s, keys)[1])


def a_master_and_its_servers_boot_ahead_on_one_machine(c):
    with ReplicaCluster(o.dfs, 1, 2) as s:
        clock = WallClock(*s.everybody())
        s.up()
        answer = s.wait('an id', lambda: 'fid' in (a := s[0].assign('replication=001&ttl=30d')) and a)
        s.wait('a write', lambda: upload(answer, b'kept'))
        time.sleep(2)  # the new master writes its first checkpoint
        for process in s.everybody():
            process.end()
        clock.set(AHEAD_S)
        s.start().wait('the servers', lambda: len(s[0].nodes()) == 2)
        for ahead_s in AHEAD_S, 0:
            clock.set(ahead_s)
            time.sleep(30)
            c.ok(f'the volume is kept at {ahead_s} s', all(volume_of(answer['fid']) in x.dats() for x in s.volume_nodes))
        c.equal('the file', ask(answer['url'], '/' + answer['fid'])[::2], (200, b'kept'))


def a_single_keyed_master_boots_ahead(c):
    keys = [Keys(o.dfs).option]
    with ReplicaCluster(o.dfs, 1, 1, keys, keys) as s:
        clock = WallClock(s[0])
        s.start().wait('the server', lambda: s[0].nodes())
        time.sleep(3)
        s[0].end()
        clock.set(AHEAD_S)
        s[0].start()
        s.wait('the advice', lambda: "correct the master's clock" in status_of(s, keys)[1], explain=lambda: status_of(s, keys)[1])
        clock.set(0)
        c.ok('a write after that', s.wait('a write', lambda: upload(s[0].assign('replication=000'), b'new')))


o = arguments(__doc__)
checks = Checks()
run_cases(checks, [*((a_single_node_loses_nothing, x, at_boot) for x in (AHEAD_S, -3650 * DAY_S) for at_boot in (False, True)),
                   (a_single_node_catches_up, False), (a_single_node_catches_up, True), a_single_node_that_boots_ahead_keeps_its_trash,
                   *((a_separate_server_starts_with_a_wrong_clock, *x) for x in ((False, True), (False, False), (True, True), (True, False))),
                   separate_processes_resume_after_a_pause, a_ttl_waits_during_a_jump_of_years,
                   (a_separate_server_awaits_the_vote, 1, False), (a_separate_server_awaits_the_vote, 3, True),
                   an_abandoned_wait_changes_nothing,
                   *((undo_admits_what_it_may_have_missed, x) for x in ('doubted pause', 'trusted pause', 'wrong client')),
                   a_keyed_server_returns_after_a_pause, a_separate_gateway_starts_with_a_wrong_clock,
                   (the_status_names_the_clock_of_a_gateway, False, AHEAD_S, 'a gateway on 127.0.0.1 is 90 days ahead'),
                   (the_status_names_the_clock_of_a_gateway, False, -AHEAD_S, 'a gateway on 127.0.0.1 is 90 days behind'),
                   (the_status_names_the_clock_of_a_gateway, True, AHEAD_S, '127.0.0.1 is 90 days ahead'),
                   a_master_and_its_servers_boot_ahead_on_one_machine, a_single_keyed_master_boots_ahead])
checks.done()
