#!/usr/bin/env python3
"""The CPU time that a gateway spends on a GET of 4 KiB with a key, and with sessions.  The rounds alternate, and each sends the same number
of requests over 16 connections.  The target is that a session adds at most 10 %."""
import argparse
import os
import pathlib
import statistics
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.cluster import ReplicaCluster
from kit.s3.servers import S3Gateway
from kit.s3.sts import allow, assume, policy
from kit.system import ROOT

CONNECTIONS, SIZE = 16, 4096
POLICIES = {
    'a session': None,
    'with the policy of a table': policy(
        allow(['s3:PutObject', 's3:DeleteObject'], 'lake/table/*'), allow(['s3:GetObject', 's3:GetObjectVersion'], 'lake/table/*'),
        allow('s3:ListBucket', 'lake', Condition={'StringLike': {'s3:prefix': 'table/*'}}), allow('s3:GetBucketLocation', 'lake')),
    'with the longest policy': policy(allow('s3:GetObject', [*(f'lake/other-{n:02}/*' for n in range(58)), 'lake/table/*'])).ljust(2048),
}


def cpu_ns(process):
    return sum(int(x.read_text().split()[0]) for x in pathlib.Path(f'/proc/{process.pid}/task').glob('*/schedstat'))


def cpu_us_of_a_get(gateway, s3, connections, count):
    head, before = s3.prepare('GET', 'lake', 'table/k').head(), cpu_ns(gateway)
    for _ in range(count // CONNECTIONS):
        for connection in connections:
            connection.sendall(head)
        for connection in connections:
            response = connection.recv(2 * SIZE)
            if not response.startswith(b'HTTP/1.1 200'):
                sys.exit(f'a GET has failed: {response[:500]}')
            while not response.endswith(b'the end'):
                response += connection.recv(2 * SIZE)
    return (cpu_ns(gateway) - before) / 1000 / (count // CONNECTIONS * CONNECTIONS)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('--dfs', default=os.path.join(ROOT, 'dfs'), type=os.path.abspath)
    parser.add_argument('--rounds', type=int, default=40)
    parser.add_argument('--requests', type=int, default=1600, help='of each kind in a round')
    o = parser.parse_args()
    with ReplicaCluster(o.dfs, servers=1).up(0) as s, S3Gateway(o.dfs, s.masters, ['-partitions=1']).up() as gateway:
        admin = gateway.client()
        admin.put(admin.create_bucket('lake'), 'table/k', b'the end'.rjust(SIZE)).must()
        app = gateway.client(gateway.new_key('app', lake='read'))
        clients = {'a key': app, **{name: assume(app, Policy=text) for name, text in POLICIES.items()}}
        connections = [app.connect() for _ in range(CONNECTIONS)]
        rounds = [{name: cpu_us_of_a_get(gateway, s3, connections, o.requests) for name, s3 in clients.items()} for _ in range(o.rounds)]
    for name in clients:
        low, middle, high = statistics.quantiles(100 * (x[name] / x['a key'] - 1) for x in rounds)
        print(f'{name:28} {statistics.median(x[name] for x in rounds):6.1f} us  {middle:+5.1f} % (quartiles {low:+.1f} and {high:+.1f})')


main()
