#!/usr/bin/env python3
"""A new cluster generates its key: alone, by first contact, and when it grows by tokens.
tier: slow
sim: yes"""
import json
import os
import re
import signal
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.client import ask
from kit.cluster import ReplicaCluster
from kit.dat import volume_of
from kit.network import preloaded
from kit.node import Node
from kit.security.founding import Machines, exit_status
from kit.security.machines import NO_LOCAL_KEY, key_of, key_path
from kit.system import preload

o = arguments(__doc__)
SHIM = preload('node_faults')
FLUSHES_MAX = 40
FOUNDERS = ['master'] * 3


def by_address(s):
    """The first one generates the key."""
    return sorted(s.nodes, key=lambda n: n.port)


def founders_wait_for_each_other(c, late):
    with Machines(o.dfs, 3) as s:
        last = by_address(s)[late]
        first = [n.start() for n in s.nodes if n is not last]
        s.wait('word of who is missing', lambda: all(last.master in n.told() for n in first))
        c.equal('an assign meanwhile', {ask(n.master, '/dir/assign')[0] for n in first}, {503})
        status, said = s.on(None, 'cluster', 'status')
        c.ok('the status names the missing one', status == 1 and last.master in said, said)
        status, said = s.on(None, 'status', '-json')
        found = [(x['Kind'], last.master in x['Advice']) for x in json.loads(said)['Findings']]
        c.equal('and so does the finding of `dfs status`', (status, found), (1, [('no_leader', True)]))
        status, said = s.on(None, 'benchmark', '-n=1', '-timeout=5s')
        c.ok('so does the benchmark, while it waits', status == 1 and re.search(f'waiting: .* Waiting for {last.master}', said), said)
        c.equal('a founder that waits can be stopped', first[0].end(), 0)
        s.up()
        c.equal('the listed machines', s.listed(last), FOUNDERS)
        c.ok('all name the same key', all(n.says('Its key is ' + s.keys(n)['Key']) for n in s.nodes))
        c.ok('others cannot administer', s.is_closed())
        c.equal('the mode of the files', {os.stat(key_path(n)).st_mode & 0o777 for n in s.nodes}, {0o600})
        c.equal('a client without a key gets three replicas', len(s.full(volume_of(s.put(b'blob', '')))), 3)


def dies_while_founding(c, position, flush):
    """Whether the founder came as far as that flush."""
    with Machines(o.dfs, 3) as s:
        victim = by_address(s)[position]
        os.makedirs(victim.mdir)
        victim.env = {**NO_LOCAL_KEY, **preloaded(victim, SHIM, DIE_AT_FLUSH=str(flush))}
        s.start()
        s.wait('a death or a leader', lambda: victim.status().get('Leader') or victim.p.poll() is not None)
        has_died = victim.p.poll() == -signal.SIGKILL
        victim.abort().env = NO_LOCAL_KEY
        s.up()
        c.equal(f'after flush {flush}', (s.listed(victim), s.is_closed()), (FOUNDERS, True))
        return has_died


def killed_at_each_flush(c, position):
    flush = 1
    while flush < FLUSHES_MAX and dies_while_founding(c, position, flush):
        flush += 1
    c.ok(f'founding has {flush} steps', 3 < flush < FLUSHES_MAX)


def a_stranger_calls(c, options):
    """It lists the founders, which do not list it.  Without a key of its own, it offers them an open cluster."""
    with Machines(o.dfs, 3) as s:
        stranger = Node(o.dfs, 'stranger', 'master', options, NO_LOCAL_KEY)
        stranger.peers = [stranger.full, *s[0].peers]
        s.extras.append(stranger.start())
        for n in s.nodes[:2]:
            n.start()
        c.ok('it does not complete the founders', s.holds(lambda: not any(n.status().get('Leader') for n in s.awake()), 5))
        s.up()
        c.equal('the listed machines', s.listed(s[0]), FOUNDERS)
        c.ok('the cluster is closed', s.is_closed())
        if not options:
            c.equal('the stranger exits with', exit_status(stranger), 2)


def a_founder_is_late(c):
    with Machines(o.dfs, 3, ['-master.found=2']) as s:
        late, *others = by_address(s)
        for n in others:
            n.start()
        s.leader()
        c.equal('it exits with', exit_status(late.start()), 2)
        c.ok('and asks for a token', late.says('dfs token new'), late.log_text())
        late.options.append('-join=' + s.token(others[0]))
        c.equal('with which it joins', s.up().listed(late), FOUNDERS)


def a_new_reason_is_logged(c):
    """An unchanged one is repeated only after a minute."""
    with Machines(o.dfs, 3) as s:
        first, _, last = by_address(s)
        c.ok('the first reason', first.start().says('Waiting for ' + last.master), first.log_text())
        last.start()
        s.wait('their contact', lambda: last.master not in first.told())
        c.ok('the second', first.says(first.told().strip(), 45), first.log_text())


def a_founder_is_replaced(c):
    with Machines(o.dfs, 3) as s:
        lowest, replaced, last = by_address(s)
        lowest.start(), replaced.start()
        s.wait('their contact', lambda: replaced.status().get('FirstContact', {}).get('ExpectsKeyFrom'))
        lowest.wipe(), replaced.wipe()
        c.equal('before the end of first contact, that needs no token', s.up().listed(last), FOUNDERS)
        c.equal('after it, the new machine exits with', exit_status(replaced.wipe().start()), 2)


def first_contact_ends(c):
    with Machines(o.dfs, 3) as s:
        s.wait('its start', s[0].start().status)
        s[0].freeze()
        time.sleep(3600)
        c.equal('after an hour, the founder exits with', exit_status(s[0].thaw()), 2)
        c.equal('and the same command begins again', s.up().listed(s[0]), FOUNDERS)


def an_open_cluster_takes_masters_as_before(c):
    with Machines(o.dfs, 3) as s:
        s[0].options.append('-master.generateKey=false')
        s.up()
        c.equal('no master requires a key', {n.status()['RequiresKey'] for n in s.nodes}, {False})


def local_daemons_need_no_token(c, lead_s):
    with ReplicaCluster(o.dfs, 3, 2) as s:
        for n in s.volume_nodes:
            n.start()
        time.sleep(lead_s)
        fid = s.start().put(b'blob', '001')
        c.equal('the first volume is managed', s.sets()[volume_of(fid)]['Loose'], False)
        s[0].wipe()
        c.equal('a master that has lost its directory joins again', s.up().command('transfer')[0], 0)


def a_single_node_grows(c):
    with Machines(o.dfs, 1).up() as s:
        first, fid = s[0], s.put(b'blob', '')
        c.ok('one node is closed too, and has no Raft port', s.is_closed() and not first.listens(first.port + 20000))
        token = s.token(first, '-count=3')
        joiners = [Node(o.dfs, f'joiner{i}', 'server', s.options, NO_LOCAL_KEY) for i in range(3)]
        for n in joiners[:2]:
            s.nodes.append(n)
            n.options.append('-join=' + token)
        s.up()
        c.equal('the first node was not restarted', first.log_start, 0)
        s.wait('three replicas', lambda: len(s.full(volume_of(fid))) == 3)
        fourth = joiners[2]
        fourth.options.append('-join=' + token)
        s.extras.append(fourth.start())
        s.wait('the fourth node', lambda: fourth.volume in s.leader().nodes())
        c.equal('it only stores', (s.listed(first), fourth.listens(fourth.port)), ([*FOUNDERS, 'storage'], False))
        s.must(first, 'status')
        s.wait('its list of masters', lambda: len(key_of(fourth).masters) == 3)
        time.sleep(8)  # for 5 s after the raise of its replication, a member that stops leaves the volume's set
        s.end()
        for n in joiners:
            n.kill().options.pop()
            n.start()
        c.ok('the others restart from what they have stored, and serve without the first', s.holds_blob(fid, b'blob'))
        s.wait('the fourth node', lambda: fourth.volume in s.leader().nodes())
        s.put(b'later', '')
        s.up().must(first, 'status')


checks = Checks()
run_cases(checks, [(founders_wait_for_each_other, 0), (founders_wait_for_each_other, 2), (killed_at_each_flush, 0), (killed_at_each_flush, 1),
                   (a_stranger_calls, []), (a_stranger_calls, ['-generateKey=false', '-found=1']), a_founder_is_late, a_founder_is_replaced,
                   a_new_reason_is_logged, first_contact_ends, an_open_cluster_takes_masters_as_before, a_single_node_grows,
                   (local_daemons_need_no_token, 0), (local_daemons_need_no_token, 20)])
checks.done()
