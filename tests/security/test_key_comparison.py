#!/usr/bin/env python3
"""The leader compares the configured keys of the daemons.  A wrong key is a fault, and the steps of a rotation are none.
sim: yes
tier: slow"""
import contextlib
import os
import pathlib
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.client import NoResponse, ask
from kit.cluster import Cluster
from kit.keys import Keys, write_private
from kit.s3.servers import S3Gateway
from kit.system import json_in, run

o = arguments(__doc__)
OPTIONS = ['-master.volumeSizeLimitMB=64', '-master.growth=1', '-whiteList=127.0.0.1']
TWO_REPORTS_S = 4
REPORT_LIFE_S = 8


def tool(keys, s, *words):
    return run([o.dfs, *words, '-master=' + s.masters, keys.option])


def problems_of(keys, s):
    return {n['Node']: n['Problem'] for n in json_in(tool(keys, s, 'node', 'ls', '-json')[1])['Nodes'] if 'Problem' in n}


def the_keys_of_a_gateway_are_compared(c):
    keys = Keys(o.dfs)
    own = keys.copy()
    with Cluster(o.dfs, 1, 'server', [*OPTIONS, keys.option]).start() as s, S3Gateway(o.dfs, s.masters, [own.option]).up() as gateway:
        name, good = f'127.0.0.1:{gateway.peer_port}', pathlib.Path(own.file).read_text()
        write_private(own.file, 'junk')
        s.wait('the obstacle', lambda: '"restart"' in tool(keys, s, 'ok-to-stop', name, '-json')[1])
        c.equal('a gateway that would not return', (tool(keys, s, 'status')[0], problems_of(keys, s)), (1, {name: 'cannot restart'}))
        write_private(own.file, good)
        s.wait('a green status', lambda: tool(keys, s, 'status')[0] == 0)
        keys.command('add')
        status, said = s.wait('the note', lambda: 'other cluster keys' in (x := tool(keys, s, 'status'))[1] and x)
        c.ok('one that lacks the new key is a note', status == 0 and name in said, said)
        keys.command('drop')
        s.wait('the fault', lambda: problems_of(keys, s) == {name: 'wrong cluster key'})
        c.ok('it lasts while the gateway is rejected', s.holds(lambda: problems_of(keys, s), REPORT_LIFE_S))
        c.ok('and keeps others from stopping', '"keys"' in tool(keys, s, 'ok-to-stop', s[0].volume, '-json')[1])
        write_private(own.file, pathlib.Path(keys.file).read_text())
        gateway.hang_up()
        c.ok('the right key ends it', s.wait('a green status', lambda: tool(keys, s, 'status')[0] == 0))


def s3_keys_are_compared(c):
    old, new, wrong = 'a1' * 32, 'b2' * 32, 'c3' * 32

    def restart(gateway, *lines):
        write_private(gateway.directory + '/sse.keys', '\n'.join(lines))
        if gateway.running:
            gateway.end()
        gateway.start(*['-keyFile=sse.keys'] * bool(lines)).wait_serving()

    def is_ready(gateway):
        return ask(gateway.s3, '/-/ready')[0] == 200

    def put(gateway):
        return gateway.client().put('state', 'a', b'x', {'x-amz-server-side-encryption': 'AES256'}).status

    def status():
        return run([o.dfs, 'status', '-master=' + s.masters])[0]

    def is_orderly():
        s.wait('readiness', lambda: all(map(is_ready, gateways)) and status() == 0)
        return s.holds(lambda: all(map(is_ready, gateways)) and status() == 0, TWO_REPORTS_S)

    with Cluster(o.dfs, 1, 'server', OPTIONS).start() as s:
        s.extras = gateways = [S3Gateway(o.dfs, s.masters, name=f'g{i}') for i in range(3)]
        for gateway in gateways:
            restart(gateway)
        a, b, last = gateways
        a.client().create_bucket('state')
        for gateway in a, b:
            restart(gateway, old)
        c.equal('while it is turned on, nobody encrypts', (is_orderly(), put(a)), (True, 503))
        restart(last, old)
        s.wait('the encryption', lambda: put(a) == 200)
        for gateway in a, b:
            restart(gateway, old, new)
        c.ok('a new key is no fault', is_orderly())
        restart(a, new, old)
        c.equal('it is not used before all have it', (is_orderly(), put(a), last.client().get('state', 'a').body), (True, 200, b'x'))
        restart(a, old, new)
        for lines in [wrong], []:
            restart(last, *lines)
            s.wait('the fault', lambda: status() == 1 and b'lacks the key' in ask(last.s3, '/-/ready')[2])
            c.equal('the others go on without a wrong gateway', [put(a), put(last)], [200, 503 if lines else 501])
        restart(last, old, new)
        c.ok('the right file ends it', is_orderly())
        b.end()
        restart(last, wrong)
        s.wait('the fault', lambda: status() == 1)
        c.ok('of two gateways, the older is right', s.holds(lambda: is_ready(a) and not is_ready(last), REPORT_LIFE_S))
        c.equal('and encrypts', [put(a), put(last)], [200, 503])


def nothing_is_encrypted_before_the_comparison(c):
    """The gateway with the right key is frozen while the leader restarts, so the leader hears the wrong one first."""
    def started(name, key):
        s.extras.append(gateway := S3Gateway(o.dfs, s.masters, ['-keyFile=sse.keys', '-partitions=1'], name=name))
        write_private(gateway.directory + '/sse.keys', key * 32)
        return gateway.start()

    def first_status(gateway):
        def put():
            with contextlib.suppress(NoResponse):
                return gateway.client().put('state', 'a', b'x', {'x-amz-server-side-encryption': 'AES256'}).status
        return s.wait('a response', put)

    with Cluster(o.dfs, 1, 'server', OPTIONS).up() as s:
        right = started('right', 'a1').wait_serving()
        right.client().create_bucket('state')
        c.equal('the first upload of the first gateway waits for it', first_status(right), 200)
        c.equal('a wrong gateway', first_status(wrong := started('wrong', 'c3')), 503)
        wrong.kill()
        right.freeze()
        s[0].restart()
        s.up()
        wrong.start()
        s.wait('its report', lambda: ask(wrong.s3, '/-/healthy')[0] == 200)
        time.sleep(0.5)
        right.thaw()
        c.equal('also under a new leader', first_status(wrong), 503)


checks = Checks()
run_cases(checks, [the_keys_of_a_gateway_are_compared, s3_keys_are_compared, nothing_is_encrypted_before_the_comparison], at_once=2)
checks.done()
