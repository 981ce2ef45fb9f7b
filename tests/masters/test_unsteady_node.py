#!/usr/bin/env python3
"""Clients leave a node whose link flaps or loses packets, although their requests to it would succeed in the end.  The faults here spare
the clients' own links, so that every failure is one that dfs has chosen.
tier: slow
sim: yes"""
import contextlib
import os
import sys
import time
import unittest.mock

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import client, pace, simulation
from kit.checks import Checks, arguments, run_cases
from kit.grpc_client import Peer
from kit.network import make_network
from kit.partial.site import PartialSite
from kit.s3.servers import S3Gateway
from kit.security.deployment import secured

BUCKET, SETTLE_S = 'photos', 15


@contextlib.contextmanager
def cluster(secure=secured):
    with make_network() as network, secure(o.dfs, network), PartialSite(o.dfs, network, 3) as site:
        site.start()
        site.await_health()
        site.make_leader(site[0])
        with site[0].wait_serving().client() as site.s3:
            site.s3.create_bucket(BUCKET)
            site.s3.put(BUCKET, 'first', b'x').must()
            yield site


def lose(site, percent):
    for peer in site.nodes[:2]:
        simulation.drop_packets(peer.host, site[2].host, percent=percent)
        simulation.drop_packets(site[2].host, peer.host, percent=percent)


def work(site, seconds):
    for _ in range(2 * seconds):
        site.s3.put(BUCKET, 'key', os.urandom(1000))
        time.sleep(0.5)


def interrupt(site):
    lose(site, 100)
    work(site, 3)
    site.network.heal()
    work(site, 3)


def kept_connection(node):
    connection = client.Client(node.master, repeats=False)
    assert reason_of_assign(connection) is None
    return connection


def reason_of_assign(connection):
    status, headers, _ = connection('GET', '/dir/assign')
    return None if status == 200 else (status, headers.get('x-dfs-reason'), headers.get('connection'))


def a_flapping_master_sends_each_client_elsewhere_once(c):
    with cluster() as site:
        early, late, healthy = kept_connection(site[2]), kept_connection(site[2]), kept_connection(site[1])
        interrupt(site)
        c.equal('one interruption fails no request afterwards', reason_of_assign(early), None)
        interrupt(site)
        c.equal('after a relapse an older connection gets one failure', reason_of_assign(early), (503, 'unsteady', 'close'))
        c.equal('a client that has no other master is served on its next connection', reason_of_assign(early), None)
        c.equal('a healthy master serves as before', reason_of_assign(healthy), None)
        site.await_health()
        time.sleep(1)  # until the leader has told it
        c.equal('so does this one after its hold-down time', reason_of_assign(late), None)


def heavy_loss_is_named_for_as_long_as_it_lasts(c):
    with cluster() as site:
        lose(site, 30)
        work(site, SETTLE_S)
        texts = [' '.join(site.run('status')[1].split()) for _ in range(4) if not time.sleep(5)]
        c.equal('each status begins with the node and the loss, also without writes',
                [x for x in texts if not (x.startswith(f'The node {site[2].host}:') and 'loses many packets' in x)], [])
        site.network.heal()
        site.await_health()


def a_gateway_replaces_the_ids_of_an_excluded_server(c):
    """It has no volume server of its own to prefer, and does not write while the fault is found.  An old id would then cost a timeout."""
    def longest_put_s():
        times = [time.monotonic()]
        for i in range(24):
            s3.put(f'{BUCKET}{i % 8}', 'key', os.urandom(100000)).must()
            times.append(time.monotonic())
        return max(b - a for a, b in zip(times, times[1:]))
    with cluster() as site:
        gateway = site.on_new_host(S3Gateway(o.dfs, site.masters, ['-loops=1']))
        gateway.choose_s3_ports()
        with gateway.start().wait_serving().client() as s3:
            for i in range(8):
                s3.create_bucket(f'{BUCKET}{i}')
            longest_put_s()
            lose(site, 30)
            work(site, SETTLE_S)
            simulation.drop_packets(gateway.host, site[2].host, site[2].vport)
            c.ok('no put waits for that server', (took_s := longest_put_s()) < 0.5, took_s)


def a_server_that_leaves_on_request_is_not_faulty(c):
    # The tests' client of gRPC has no TLS, without which it cannot prove a key to another host.
    with cluster(lambda *_: unittest.mock.patch.dict(os.environ, DFS_MASTER_GENERATEKEY='false')) as site:
        with Peer(f'{site[2].host}:{site[2].vgrpc}') as peer:
            peer.unary('/volume_server_pb.VolumeServer/VolumeServerLeave')
        work(site, SETTLE_S)
        c.ok('the gateway beside it stays ready', site[2].is_ready())
        c.ok('the status calls the server down', ' is faulty' not in (text := site.run('status')[1]) and site[2].host in text, text)


os.environ['OPENSSL_CONF'] = os.devnull  # a system's own choice of curves can make the handshakes several times as expensive
o = arguments(__doc__)
checks = Checks()
if not simulation.ACTIVE:
    checks.skip_all('its faults exist only in the simulation')
pace.economize()
run_cases(checks, [a_flapping_master_sends_each_client_elsewhere_once, heavy_loss_is_named_for_as_long_as_it_lasts,
                   a_gateway_replaces_the_ids_of_an_excluded_server, a_server_that_leaves_on_request_is_not_faulty])
checks.done()
