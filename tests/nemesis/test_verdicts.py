#!/usr/bin/env python3
"""The leader's verdicts under a light load on all interfaces: beside a second fault, on a slow node or an expired certificate, and while all
nodes are short of CPU time.  SHOW=1 prints the logs and a timeline.
sim: yes
tier: slow"""
import contextlib
import os
import re
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import pace, simulation
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.network import make_network
from kit.partial.clients import BUCKETS, STALL_S
from kit.partial.harmless import limit_cpu, upload_at_once
from kit.partial.trial import SETTLE_S, Plan, Trial
from kit.security.deployment import secured
from kit.tls import own_tls_directory, replace_certificate

AVOIDED_S = 5
CERTIFICATE_S = 10
LARGE = os.urandom(256 << 10)


@contextlib.contextmanager
def loaded(c, nodes=3, leads='0', own_keys=False):
    with make_network() as network, secured(o.dfs, network):
        t = Trial(c, o.dfs, network, seed, Plan('port', nodes=str(nodes), leads=leads, holds='s3'))
        for node in t.site.nodes if own_keys else []:
            node.env['WEED_CONFIG_DIR'] = own_tls_directory()
        with t.running():
            yield t


def status(t):
    return t.look_at_status()[1]


def is_faulty(t, node):
    return f'{node.volume} is faulty' in status(t)


def await_status(t, what, condition):
    t.site.wait(what, lambda: condition() or time.sleep(1), 60)


def check_service(t, clients, moment):
    time.sleep(max(0, moment + 2 * STALL_S - time.time()))
    t.c.equal('the clients work', [str(x) for x in clients if x.is_stalled_at(moment) or not x.has_worked_since(moment)], [])


def a_verdict_outlasts_a_crash(c, ports, crashes):
    with loaded(c) as t:
        victim = t.victim
        dead, = [x for x in t.healthy if (x is t.leader) == (crashes == 'leader')]
        for port in [victim.peer_port, victim.fs_port] if ports == 'gateways' else [victim.vport]:
            simulation.drop_packets(None, victim.host, port)
        await_status(t, 'the verdict', lambda: is_faulty(t, victim))
        time.sleep(5)
        dead.abort()
        time.sleep(25)
        texts = [time.sleep(3) or status(t) for _ in range(3)]
        c.equal('the status names both', [x for x in texts if f'{victim.volume} is faulty' not in x or f'{dead.volume} is down' not in x], [])
        c.ok('the faulty gateway is not ready', not victim.is_ready())
        if ports == 'gateways':
            check_service(t, [x for x in t.others_clients() if x.node is not dead and x is not t.guest], time.time())


def a_verdict_outlasts_a_second_one(c):
    with loaded(c) as t:
        second, = [x for x in t.healthy if x is not t.leader]
        simulation.drop_packets(None, t.victim.host, t.victim.vport)
        await_status(t, 'the verdict', lambda: is_faulty(t, t.victim) and not t.victim.is_ready())
        with simulation.stopped_thread(second.pid, 'dfs-writer.*'):
            await_status(t, 'the second verdict', lambda: is_faulty(t, second))
            c.ok('the first gateway stays excluded', t.site.holds(lambda: time.sleep(1) or not t.victim.is_ready(), SETTLE_S))
            c.ok('the status names both', is_faulty(t, t.victim) and is_faulty(t, second))


def stored(node):
    return sum(path.stat().st_size for path in node.dats().values())


def a_node_with_an_expired_certificate_is_excluded(c, leads):
    with loaded(c, leads=leads, own_keys=True) as t:
        replace_certificate(t.victim, CERTIFICATE_S)
        await_status(t, 'the expiry', lambda: 'has expired' in status(t))
        time.sleep(AVOIDED_S)
        c.ok('it is excluded in time', f'{t.victim.volume} is excluded from writes, because its certificate' in t.leader.log_text())
        check_service(t, t.others_clients(), time.time() + SETTLE_S - AVOIDED_S)
        c.ok('another master leads', t.site.leader_now(t.healthy))
        c.ok('the status names the certificate as the cause', re.search(f'^The certificate of {t.victim.host}', text := status(t), re.M), text)
        replace_certificate(t.victim)
        t.await_return(60)


def certificates_that_expire_together_exclude_nobody(c):
    with loaded(c, own_keys=True) as t:
        for node in t.site.nodes:
            replace_certificate(node, CERTIFICATE_S)
        for x in t.clients:
            x.is_stopping = True
        for _ in range(CERTIFICATE_S + 2 * AVOIDED_S):  # no new connection works later, so these must stay open
            said = [str(t.site.health(x).get('Findings')) for x in t.site.nodes]
            time.sleep(1)
        c.ok('they have expired', all('has expired' in x for x in said), said)
        c.equal('no node is faulty', [x['Server'] for x in t.site.health(t.leader)['Findings'] if x.get('FaultyNode')], [])


def uploads_avoid_a_slow_node(c):
    """Of the nodes, the one that has stored most is slow."""
    def upload(seconds):
        end = time.time() + seconds
        while time.time() < end:
            s3.put(BUCKETS[0], 'large', LARGE).must()
            t.mount.calls.write_file('large', LARGE)
            time.sleep(0.3)
    with loaded(c, nodes=4) as t:
        t.mount.is_stopping = True
        t.site.wait('the mount', lambda: t.mount.has_stopped)
        with t.leader.client() as s3:
            upload(3)
            slow = max(t.site.others(t.leader), key=stored)
            for peer in t.site.others(slow):
                t.site.network.limit([slow, peer], 4)
            t.site.wait('the note', lambda: upload(1) or 'much slower' in str(t.site.health(t.leader)), 60)
            upload(AVOIDED_S)
            before = stored(slow)
            upload(10)
            c.ok('it gets no further upload', stored(slow) - before < len(LARGE), stored(slow) - before)


def an_overload_of_all_nodes_excludes_nobody(c):
    with loaded(c) as t:
        limit_cpu(t, 2)
        t.run_harmless(upload_at_once)


def a_leader_that_is_overloaded_alone_is_replaced(c):
    with loaded(c, leads='1') as t:
        simulation.limit_cpu(t.victim.pid, 2)
        t.began = time.time()
        time.sleep(SETTLE_S)
        check_service(t, t.others_clients(), t.settled_at())
        c.ok('another master leads', t.site.leader_now(t.healthy))
        simulation.limit_cpu(t.victim.pid, 0)


os.environ['OPENSSL_CONF'] = os.devnull  # a system's own choice of curves can make the handshakes several times as expensive
o = arguments(__doc__)
checks, seed = Checks(), seed_of('verdicts')
if not simulation.ACTIVE:
    checks.skip_all('its faults exist only in the simulation')
pace.economize()
run_cases(checks, [(a_verdict_outlasts_a_crash, 'gateways', 'follower'), (a_verdict_outlasts_a_crash, 'gateways', 'leader'),
                   (a_verdict_outlasts_a_crash, 'volume', 'follower'),
                   a_verdict_outlasts_a_second_one, *((a_node_with_an_expired_certificate_is_excluded, leads) for leads in '01'),
                   certificates_that_expire_together_exclude_nobody, uploads_avoid_a_slow_node, an_overload_of_all_nodes_excludes_nobody,
                   a_leader_that_is_overloaded_alone_is_replaced])
checks.done()
