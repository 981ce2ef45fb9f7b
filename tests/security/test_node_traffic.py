#!/usr/bin/env python3
"""Counts the requests and TLS handshakes that the gateways of three secured nodes cause.
tier: slow
sim: yes"""
import concurrent.futures
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import simulation
from kit.checks import Checks, arguments, run_cases
from kit.client import ask, metric, raw
from kit.fs.faults import DrivenMount
from kit.network import make_network
from kit.s3.servers import S3Cluster
from kit.security.deployment import secured
from kit.sites import Sites

CLIENTS, HANDSHAKES_MAX = 64, 16
TAKEOVER_HANDSHAKES_MAX = 55
READ_BYTES_MAX = 16384  # a larger read has a connection of its own
LARGE = os.urandom(400000)
PREFIX = 'SeaweedFS_volumeServer_'

o = arguments(__doc__)
checks = Checks()


class Deployment(S3Cluster):
    def add(self, host=None, kind=None):
        node = super().add(network.new_host())
        network.connect(node)
        return node


def growth(action, name, **labels):
    """By how much the action raises a counter of each node."""
    before = [metric(n.volume, name, labels) or 0 for n in s.nodes]
    action()
    return [(metric(n.volume, name, labels) or 0) - count for n, count in zip(s.nodes, before)]


def check_local_writes(c, node, write, times=12):
    index = s.nodes.index(node)
    write(times)  # this creates the volumes
    s.converge()
    led = growth(lambda: [write(i) for i in range(times)], PREFIX + 'request_seconds_count', type='writeToReplicas')
    c.ok('the node is the primary of its writes', led[index] >= times and sum(led) - led[index] <= 2, led)
    c.ok('it does not encrypt to itself', metric(node.volume, 'dfs_tls_handshakes_total', {'outcome': 'self'}) > 0)


def check_locality(c, node, write, read, times=12):
    index = s.nodes.index(node)
    check_local_writes(c, node, write, times)
    sent = growth(lambda: c.ok('the content is right', all(read(i) == LARGE for i in range(times))), PREFIX + 'bytes_out_total')
    c.ok('the node serves its reads', sent[index] >= times * len(LARGE) and sum(sent) - sent[index] < len(LARGE), sent)


def holder_of(partition):
    return next(n for n in s.nodes if n.log_text().count(f"holds the partition '{partition}'") >
                n.log_text().count(f"released the partition '{partition}'"))


def s3_uses_the_local_replica(c):
    node = holder_of('s3/0')
    with node.client() as s3:
        check_locality(c, node, lambda i: s3.put('box', f'large{i}', LARGE).must(), lambda i: s3.get('box', f'large{i}').body)
        c.equal('the cipher is the cheapest one', s3.socket.cipher()[0], 'TLS_AES_128_GCM_SHA256')


def the_relay_uses_the_local_replica(c):
    def write(i):
        with writer.opened(f'file{i}', os.O_WRONLY | os.O_CREAT):
            for offset in 0, len(LARGE) // 2:  # each half is small enough for the holder
                writer.write(LARGE[offset:offset + len(LARGE) // 2], offset)
                writer.fsync()

    def read(i):
        with reader.opened(f'file{i}', os.O_RDONLY):
            return reader.read()
    key_file = os.path.join(s[0].directory, 'home.key')
    s[0].must('fs', 'create', 'home')
    s[0].must('fs', 'key', 'new', 'home', f'-keyFile={key_file}')
    mounts = [DrivenMount(s, 'home', {'MOUNT_KEY_FILE': key_file}) for _ in range(2)]
    s.extras += mounts
    for mount in mounts:
        mount.up()
    writer, reader = (mount.connect() for mount in mounts)
    s.holds(lambda: True, 8)  # the partitions spread over the gateways meanwhile
    write(0)
    check_local_writes(c, holder_of('fs/1'), write)
    for number, node in enumerate(s.nodes, 1):  # so that the bytes between the nodes are counted
        simulation.control.sim_set_site(node.host.encode(), number)
    files = Sites.crossings(len(LARGE), lambda: c.ok('the content is right', all(read(i) == LARGE for i in range(12))))
    c.ok('every relay reads from its own node', files < 1, files)


def other_processes_need_tls_and_tokens(c):
    c.ok('plain HTTP is rejected', b'requires TLS' in raw(s[0].volume, b'GET /healthz HTTP/1.1\r\nHost: x\r\n\r\n')[0])
    fid, server = s.assign('002', 'collection=s3')
    c.equal('a write without a token is rejected', ask(server.volume, '/' + fid, 'PUT', b'x')[0], 401)


def many_clients_share_connections(c, count, size=4096):
    def work(i):
        return all(clients[i].put('box', f'{i}', LARGE[:size]).status == 200 and
                   (size > READ_BYTES_MAX or clients[i].get('box', f'{i}').body == LARGE[:size]) for _ in range(3))
    node = s[0]
    s.holds(lambda: True, 25)  # idle connections close meanwhile
    clients = [node.client() for _ in range(count)]
    for s3 in clients:
        s3.head('box')
    with concurrent.futures.ThreadPoolExecutor(count) as pool:
        ends = growth(lambda: c.ok('all requests succeed', all(pool.map(work, range(count)))), 'dfs_tls_handshakes_total')
    handshakes = (sum(ends) - len(s.nodes)) / 2  # both ends count one, and reading the counters takes one
    print(f'# {handshakes} handshakes')
    c.ok('the nodes make few handshakes', handshakes <= HANDSHAKES_MAX + count - CLIENTS, ends)


def a_takeover_makes_few_handshakes(c, objects):
    def total(name, **labels):
        return sum(metric(n.volume, name, labels) or 0 for n in survivors)
    holder = holder_of('s3/0')
    survivors = [n for n in s.nodes if n is not holder]
    keys = [f'tail{i}' for i in range(objects)]
    s.holds(lambda: True, 25)  # idle connections close meanwhile
    with holder.client() as s3:
        for key in keys:
            s3.put('box', key, key.encode()).must()
    ends_before = total('dfs_tls_handshakes_total')
    deletes_before = total(PREFIX + 'request_total', type='DELETE')
    holder.kill()
    with survivors[0].client() as s3:
        s.wait('the takeover', lambda: s3.head('box', keys[-1]).status == 200)
        c.ok('the whole tail is replayed', all(s3.get('box', key).body == key.encode() for key in keys))
    s.holds(lambda: True, 5)
    handshakes = (total('dfs_tls_handshakes_total') - ends_before) / 2
    print(f'# {handshakes} handshakes')
    c.ok('its records are deleted', total(PREFIX + 'request_total', type='DELETE') - deletes_before >= objects)
    c.ok('the survivors make few handshakes', handshakes <= TAKEOVER_HANDSHAKES_MAX, handshakes)


with make_network() as network, secured(o.dfs, network), Deployment(o.dfs, ['-fs', '-s3.partitions=1']).up().with_majority() as s:
    s[0].client().create_bucket('box')
    run_cases(checks, [s3_uses_the_local_replica, the_relay_uses_the_local_replica, other_processes_need_tls_and_tokens,
                       (many_clients_share_connections, CLIENTS), (many_clients_share_connections, CLIENTS + 16),
                       (many_clients_share_connections, CLIENTS, 50000), (a_takeover_makes_few_handshakes, 70)])
checks.done()
