#!/usr/bin/env python3
"""Reads, writes, drains and backups stay in their site where they can.  The checks count the bytes between sites.
sim: yes"""
import contextlib
import os
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import nbd, simulation
from kit.checks import Checks, arguments, run_cases
from kit.client import BINARY, ask
from kit.dat import volume_of
from kit.fs.servers import FsGateway
from kit.s3.servers import S3Gateway
from kit.sites import Sites
from kit.system import temp_dir

o = arguments(__doc__)
checks = Checks()
DATA, COUNT = os.urandom(200 << 10), 12
ALL_BYTES = COUNT * len(DATA)
NEARLY_NONE = 0.1  # heartbeats and metadata cross too


def at_most(c, s, what, limit, action, payload_bytes=ALL_BYTES):
    crossings = s.crossings(payload_bytes, action)
    c.ok(f'{what}: each byte crosses at most {limit} times', crossings <= limit, crossings)


def each(action):
    return lambda: [action(n) for n in range(COUNT)]


def must_be(found, expected=DATA):
    assert found == expected, repr(found)[:200]


def s3_client(s, site, bucket='photos'):
    s3 = s.gateway(S3Gateway, site).up().client()
    s3.create_bucket(bucket)
    return s3


def gateways_and_mounts_use_their_site(c):
    with Sites(o.dfs, 'a b c', '200').up() as s:
        s3 = s3_client(s, 'b')
        at_most(c, s, 'S3 writes', 2.2, each(lambda n: s3.put('photos', str(n), DATA).must()))
        at_most(c, s, 'S3 reads', NEARLY_NONE, each(lambda n: must_be(s3.get('photos', str(n)).body)))

        nbd.Disks(o.dfs, s.masters).create('vm', '64m')
        disk = s.gateway(nbd.Gateway, 'b', '-whiteList=10.92.2.0/24,127.0.0.1').start().connect('vm')
        at_most(c, s, 'disk writes', 2.2, each(lambda n: disk.write(n << 20, DATA)))
        at_most(c, s, 'disk reads', NEARLY_NONE, each(lambda n: must_be(disk.read(n << 20, len(DATA)))))

        s.gateway(FsGateway, 'b').up().create('home')
        writer, reader = s.mount('home', 'b').connect(), s.mount('home', 'b').connect()
        at_most(c, s, 'writes of a mount', 2.2, each(lambda n: writer.write_file(str(n), DATA)))
        at_most(c, s, 'reads of a mount', NEARLY_NONE, each(lambda n: must_be(reader.read_file(str(n)))))


def a_faulty_near_replica_is_avoided_until_it_recovers(c):
    def timed_read(n):
        began = time.monotonic()
        must_be(s3.get('photos', str(n)).body)
        return time.monotonic() - began

    def is_near_again():
        time.sleep(1)
        return s.crossings(ALL_BYTES, each(timed_read)) <= NEARLY_NONE

    with Sites(o.dfs, 'a b c', '200').up() as s:
        s3, near = s3_client(s, 'b'), s.volume_nodes[1]
        each(lambda n: s3.put('photos', str(n), DATA).must())()
        s.network.delay(near, s.extras[0], 300)
        durations = each(timed_read)()
        c.ok('a slow one gets three reads, and no more', [x > 0.3 for x in durations] == [True] * 3 + [False] * (COUNT - 3), durations)
        s.network.heal()
        c.ok('it is used again when it is quick', s.wait('near reads', is_near_again, 30))
        near.kill()
        s.wait('the master to notice', lambda: near.volume not in s.leader().nodes())
        time.sleep(1)
        each(timed_read)()
        near.start()
        s.converge()
        c.ok('it is used again after a restart', s.wait('near reads', is_near_again, 30))


def writes_return_to_the_site_after_a_timeout(c):
    with Sites(o.dfs, 'a b c', '200').up() as s:
        s3, near = s3_client(s, 'b'), s.volume_nodes[1]
        nbd.Disks(o.dfs, s.masters).create('vm', '64m')
        disk = s.gateway(nbd.Gateway, 'b', '-whiteList=10.92.2.0/24,127.0.0.1').start().connect('vm')
        writes = {'S3': each(lambda n: s3.put('photos', str(n), DATA).must()), 'disk': each(lambda n: disk.write(n << 20, DATA))}
        for gateway, (what, write) in zip(s.extras, writes.items()):
            write()
            s.network.cut(gateway, near, [near.port])
            c.ok(f'{what} writes go to another site meanwhile', s.crossings(ALL_BYTES, write) > 2.9)
            s.network.heal()
            time.sleep(25)  # a server counts as silent for 20 s
            write()  # an idle journal replaces no range
            time.sleep(1)
            at_most(c, s, f'later {what} writes', 2.2, write)


def tools_and_servers_choose_near_sources(c):
    with Sites(o.dfs, 'a b c', '200').up() as s:
        fids = [s.put(DATA, '200', f'collection=c{n % 4}') for n in range(COUNT)]
        old, new = s.volume_nodes[1], s.add_in('b')
        s.up().converge()
        at_most(c, s, 'dfs get', NEARLY_NONE, lambda: must_be(s.tool('b', 'get', '-dataCenter=b', f'-dir={temp_dir()}', *fids)[0], 0))
        for what, options in ('a backup', []), ('a recovery point', ['-keep=1d']):
            words = ['backup', '-dataCenter=b', *options, temp_dir()]
            at_most(c, s, what, NEARLY_NONE, lambda words=words: must_be(s.tool('b', *words)[0], 0))
        at_most(c, s, 'proxied reads', NEARLY_NONE, each(lambda n: must_be(new.read(fids[n]))))
        new.restart('-readMode=redirect')
        s.up()
        for what, address, query in ('a volume server', new.volume, ''), ('a master', s[0].master, '?nearDataCenter=b'):
            targets = {ask(address, f'/{fid}{query}')[1]['location'].split('/')[2] for fid in fids}
            c.equal(f'{what} redirects within the site', targets, {old.volume})

        status, output = s.tool('b', 'get', '-dataCenter=berlin', f'-dir={temp_dir()}', *fids)
        c.ok('an unknown site gets one warning, and the command works', status == 0 and output.count("'berlin'") == 1, output)
        c.equal('it names the known sites', sorted(output.partition('known: ')[2].splitlines()[0].split(', ')), ['a', 'b', 'c'])
        at_most(c, s, 'a drain', NEARLY_NONE, lambda: must_be(s.tool('a', 'volume', 'drain', old.volume)[0], 0))


def a_single_replica_is_written_in_the_site(c):
    with Sites(o.dfs, 'a b', '000').up() as s:
        for site in 'ab':
            named = {s[0].assign(f'nearDataCenter={site}')['url'] for _ in range(COUNT)}
            c.equal(f'assigns from {site}', [s.at(url).center for url in named], [site])
        c.ok('an assign from an unknown site works', 'fid' in s[0].assign('nearDataCenter=berlin'))
        s.volume_nodes[1].kill()
        s.wait('the master to notice', lambda: len(s[0].nodes()) == 1)
        c.equal('so does one from a site whose server is down', s[0].assign('nearDataCenter=b').get('url'), s.volume_nodes[0].volume)


def a_large_write_crosses_a_link_once(c):
    def write(data=DATA, fid=None):
        """Returns the status, and the number of replicas that the response promises."""
        fids.append(fid or s.assign('102')[0])
        status, headers, _ = ask(primary.volume, f'/{fids[-1]}?ttl=0', 'PUT', data, {**BINARY, 'Seaweed-Owner': 'me'})
        return status, headers.get('x-dfs-replicas')

    def check_replicas(what):
        c.equal(f'{what}: the replicas are equal', s.differences(volume_of(fids[-1])), {})

    with Sites(o.dfs, 'b a a a', '102', ['-stageMB=1']).up() as s:
        (primary, head, second, third), fids = s.volume_nodes, []
        s.put(b'x', '102')
        s.converge()
        at_most(c, s, 'files in memory', 1.1, each(lambda _: must_be(write(), (201, '4'))))
        large = os.urandom(3 << 20)
        at_most(c, s, 'an overwrite from a staging file', 1.1, lambda: must_be(write(large, fids[0]), (201, '4')), len(large))
        check_replicas('without faults')

        s.network.cut(head, second, [second.port])
        # The overdue write makes the servers send padded probes, which cross the link too.
        at_most(c, s, 'a member that the head cannot reach', 2.5, lambda: must_be(write(4 * DATA), (201, '4')), 4 * len(DATA))
        check_replicas('with a broken link')
        s.network.heal()
        s.converge()

        s.network.cut(head, third, [third.port])
        s.network.cut(primary, third, [third.port])
        outcome = write(large, fids[1])
        c.ok('a member that nobody reaches does not count', outcome != (201, '4'), outcome)
        s.network.heal()
        s.converge()
        s.wait('equal replicas', lambda: not s.differences(volume_of(fids[1])))
        c.ok('all have what the response has promised', third.read(fids[1]) == (large if outcome[0] == 201 else DATA))
        for bad in 'fan_out=x&gen=1', 'fan_out=1', 'gen=1&fan_out=' + ','.join('1' * 9):
            c.equal(f'{bad} is rejected', ask(head.volume, f'/{fids[0]}?type=replicate&ts_ns=1&{bad}', 'PUT', b'x', BINARY)[0], 400)


def a_failure_behind_a_head_costs_one_timeout(c):
    @contextlib.contextmanager
    def frozen(node):
        node.freeze()
        yield
        node.thaw()

    def hanging(node):
        return disks[node].fault('hanging')

    with Sites(o.dfs, 'b a a', '101', master_options=['-minReplicas=all']) as s:
        primary, head, recipient = s.volume_nodes
        for node in head, recipient:
            os.makedirs(node.data, exist_ok=True)
        disks = {node: simulation.disk_at(node.data) for node in (head, recipient)}
        fid = s.up().put(b'x', '101')
        for what, fault, nodes, timeout_s in [('a silent recipient', frozen, [recipient], 0.9),
                                              ('a silent site', frozen, [head, recipient], 0.9),
                                              ('a hanging recipient', hanging, [recipient], 2.5),
                                              ('a hanging head', hanging, [head], 2.5)]:
            s.converge()
            s.wait('a write', lambda: primary.write(fid, os.urandom(len(DATA))) == 201)
            with contextlib.ExitStack() as faults:
                for node in nodes:
                    faults.enter_context(fault(node))
                began = time.monotonic()
                status, _, error = ask(primary.volume, f'/{fid}', 'PUT', DATA, BINARY)
                took_s = time.monotonic() - began
            c.ok(f'{what}: the write fails after one timeout', status == 500 and took_s < 1.5 * timeout_s, (status, took_s))
            c.ok(f'{what}: the error names it', any(node.volume.encode() in error for node in nodes), error)


run_cases(checks, [gateways_and_mounts_use_their_site, a_faulty_near_replica_is_avoided_until_it_recovers,
                   tools_and_servers_choose_near_sources, a_single_replica_is_written_in_the_site, a_large_write_crosses_a_link_once,
                   a_failure_behind_a_head_costs_one_timeout, writes_return_to_the_site_after_a_timeout])
checks.done()
