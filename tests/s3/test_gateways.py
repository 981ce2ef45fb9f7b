#!/usr/bin/env python3
"""tests/s3/test_gateways.py: several gateways share the partitions, and no request fails when one of them joins, stops, is killed or is
frozen, or when responses between them are lost.
sim: yes"""
import collections
import http.server
import itertools
import os
import sys
import threading

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.client import NoResponse, ask, get, json_of
from kit.cluster import ReplicaCluster
from kit.s3.servers import S3Cluster, S3Gateway
from kit.system import run
from kit.wait import PATIENCE_S

BUCKETS = [f'bucket{i}' for i in range(6)]
PARTITIONS = f'partitions={len(BUCKETS)}'
FORM = {'Content-Type': 'application/x-www-form-urlencoded'}
ONCE = {'if-none-match': '*'}  # such a PUT fails if it runs twice


def registers(s):
    response = ask(s.leader().master, '/journal', 'POST', b'op=list', FORM)
    return {r['name']: r for r in json_of(response[-1]).get('registers', [])}


def loads(s, gateways):
    """How many partitions each gateway holds."""
    held = collections.Counter(r.get('address') for r in registers(s).values() if r.get('holder'))
    return [held[f'{g.host}:{g.peer_port}'] for g in gateways]


def wait_even(s, gateways):
    s.wait(f'an even spread over {gateways}', lambda: loads(s, gateways) == [len(BUCKETS) // len(gateways)] * len(gateways))


def epochs(s):
    return {name: r['epoch'] for name, r in registers(s).items()}


class Writers:
    """One thread for each gateway writes new objects to all buckets in turn."""
    serial = itertools.count()

    def __init__(self, s, gateways):
        self.s, self.ended, self.stored, self.failures = s, threading.Event(), [], []
        self.rounds = dict.fromkeys(gateways, 0)
        self.threads = [threading.Thread(target=self.write, args=(g,), daemon=True) for g in gateways]
        for t in self.threads:
            t.start()

    def write(self, gateway):
        with gateway.client() as s3:
            while not self.ended.wait(0.1):
                for bucket in BUCKETS:
                    key = f'k{next(self.serial)}'
                    try:
                        outcome = s3.put(bucket, key, key.encode(), ONCE).outcome
                    except NoResponse as e:
                        outcome = e
                    if outcome == (200, None):
                        self.stored.append((bucket, key))
                    else:
                        self.failures.append((gateway, bucket, outcome))
                self.rounds[gateway] += 1

    def go_on(self):
        """Waits until every thread has written to every bucket again."""
        before = dict(self.rounds)
        self.s.wait('further writes', lambda: all(n >= before[g] + 2 for g, n in self.rounds.items()))

    def check(self, c, reader):
        self.go_on()
        self.ended.set()
        for t in self.threads:
            t.join()
        c.equal('no request has failed', self.failures, [])
        with reader.client() as s3:
            listed = {(b, key) for b in BUCKETS for key in all_keys(s3, b)}
            c.equal('every object is listed', set(self.stored) - listed, set())
            c.ok('the last ones are read back', all(s3.get(b, key).body == key.encode() for b, key in self.stored[-12:]))


def all_keys(s3, bucket):
    keys = []
    while page := s3.get(bucket, marker=keys[-1] if keys else None).must().texts('Contents/Key'):
        keys += page
    return keys


def create_buckets(gateway):
    with gateway.client() as s3:
        for bucket in BUCKETS:
            s3.create_bucket(bucket)


def add_gateway(s, name, *options):
    s.extras.append(S3Gateway(o.dfs, s.masters, ['-' + PARTITIONS, *options], name=name))
    return s.extras[-1]


def gateways_join_leave_and_fail(c):
    with ReplicaCluster(o.dfs, servers=1).up() as s:
        first, second, third = gateways = [add_gateway(s, f'g{i}') for i in (1, 2, 3)]
        first.up()
        c.equal('an idle store has one partition', list(registers(s)), ['s3/0'])
        create_buckets(first)
        writers = Writers(s, [first])
        second.up()
        third.up()
        wait_even(s, gateways)
        writers.go_on()

        c.equal('a gateway stops', third.end(), 0)
        c.equal('it has released its partitions', loads(s, [third]), [0])
        wait_even(s, [first, second])
        third.up()
        wait_even(s, gateways)
        writers.check(c, third)

        coordinator = next(g for g in gateways if registers(s)['s3/0']['address'].endswith(f':{g.peer_port}'))
        others = [g for g in gateways if g is not coordinator]
        writers = Writers(s, others)
        coordinator.freeze()
        wait_even(s, others)
        coordinator.thaw()
        writers.check(c, coordinator)
        wait_even(s, gateways)

        writers = Writers(s, [coordinator, others[0]])
        others[1].kill()
        writers.check(c, others[0])

        status, output = run([o.dfs, 'nbd', 'ls', '-json', '-master=' + s.masters])
        c.ok('a partition is not listed as a disk', status == 0 and 's3/' not in output, output)
        status, output = run([o.dfs, 'nbd', 'rm', '-master=' + s.masters, 's3/0'])
        c.ok('and cannot be removed as one', status != 0 and 's3/0' in registers(s), output)


def a_restarted_gateway_does_not_wait_for_its_lease(c):
    with ReplicaCluster(o.dfs, servers=1).up() as s:
        gateway = add_gateway(s, 'g', '-lease=300s').up()
        create_buckets(gateway)
        before = epochs(s)
        gateway.kill().start()
        s.wait('the takeovers', lambda: all(epoch > before[name] for name, epoch in epochs(s).items()))
        Writers(s, [gateway]).check(c, gateway)


class LossyProxy(http.server.ThreadingHTTPServer):
    """Forwards the requests for a peer port that listens at 127.0.0.2, records them, and by default drops every third response."""

    def __init__(self, port):
        self.behind, self.requests, self.dropped = f'127.0.0.2:{port}', [], 0
        self.drops = lambda request: len(self.requests) % 3 == 0
        super().__init__(('127.0.0.1', port), self.Handler)
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def __exit__(self, *_):
        self.shutdown()  # or its thread would spin on the closed socket
        self.server_close()

    def forward(self, body):
        return get(f'http://{self.behind}/partitions', PATIENCE_S, 'POST', body)

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_POST(self):
            request = self.rfile.read(int(self.headers['Content-Length']))
            self.server.requests.append(request)
            status, _, body = self.server.forward(request)
            if self.server.drops(request) or not status:
                self.server.dropped += 1
                return
            self.send_response(status)
            self.send_header('Content-Length', str(len(body)))
            self.end_headers()
            self.wfile.write(body)

        def log_message(self, *_):
            pass


def add_holder_behind_proxy(s):
    holder = add_gateway(s, 'holder', '-partitions=1', '-lease=300s', '-ip.bind=127.0.0.2')
    holder.s3 = f'127.0.0.2:{holder.s3_port}'
    return holder


def an_object_is_purged_after_its_lookup(c):
    key = 'k' * 1000  # the calls are encrypted, so the lookup is recognized by its length

    def purge_after_lookup(request):
        if len(request) > len(key):
            proxy.drops = lambda _: False
            with holder.client() as direct:
                direct.put('photos', key, b'new').must()
            holder.must('purge', 's3://photos')
        return False

    with ReplicaCluster(o.dfs, servers=1).up() as s:
        holder = add_holder_behind_proxy(s)
        with LossyProxy(holder.peer_port) as proxy:
            proxy.drops = lambda _: False
            holder.up()
            with add_gateway(s, 'caller').up().client() as s3:
                s3.create_bucket('photos')
                s3.put('photos', key, bytes(5 << 20)).must()
                proxy.drops = purge_after_lookup
                r = s3.get('photos', key)
                c.ok('a key that has always had a value is not missing', r.status == 503 or r.body == b'new', r.outcome)
                c.equal('a retry gets the new value', s3.get('photos', key).body, b'new')


def lost_responses_and_replayed_requests_change_nothing(c):
    with ReplicaCluster(o.dfs, servers=1).up() as s:
        holder = add_holder_behind_proxy(s)
        with LossyProxy(holder.peer_port) as proxy:
            holder.up()
            with add_gateway(s, 'caller').up().client() as s3:
                s3.create_bucket('photos')
                keys = [f'private{i}' for i in range(20)]
                c.equal('each change runs once', {s3.put('photos', key, b'x', ONCE).outcome for key in keys}, {(200, None)})
                c.ok('although responses were lost', proxy.dropped >= 5)
                puts = proxy.requests[:]
                c.ok('no name is sent in the clear', not any(b'private' in x for x in puts))
                for key in keys:
                    s3.delete('photos', key).must()
                c.equal('replayed requests are authentic', {proxy.forward(x)[0] for x in puts}, {200})
                c.equal('and have no effect', all_keys(s3, 'photos'), [])
                c.equal('a changed request is rejected', proxy.forward(puts[0][:-1] + bytes([puts[0][-1] ^ 1]))[0], 403)
                c.equal('so is one without the secret', proxy.forward(bytes(100))[0], 403)
                c.equal('and a truncated one', proxy.forward(puts[0][:-1])[0], 400)


def a_gateway_with_a_wrong_address_gets_no_partition(c):
    with ReplicaCluster(o.dfs, servers=1).up() as s:
        good = add_gateway(s, 'good', '-lease=300s').up()
        create_buckets(good)
        wrong = add_gateway(s, 'wrong', '-ip=127.0.0.3').up()
        c.ok('the log names the address and the option', good.says(f'127.0.0.3:{wrong.peer_port}: cannot connect') and good.says('-ip'))
        c.equal('no partition has moved', set(epochs(s).values()), {1})
        Writers(s, [wrong]).check(c, good)


def the_leaders_node_is_killed(c):
    with S3Cluster(o.dfs, ['-s3.' + PARTITIONS]).up() as s:
        create_buckets(s[0])
        wait_even(s, s.nodes)
        leader = s.leader()
        others = s.others(leader)
        writers = Writers(s, others)
        writers.go_on()
        leader.kill()
        writers.check(c, others[0])


o = arguments(__doc__)
checks = Checks()
run_cases(checks, [gateways_join_leave_and_fail, the_leaders_node_is_killed, a_restarted_gateway_does_not_wait_for_its_lease,
                   lost_responses_and_replayed_requests_change_nothing, a_gateway_with_a_wrong_address_gets_no_partition,
                   an_object_is_purged_after_its_lookup], at_once=2)
checks.done()
