#!/usr/bin/env python3
"""The holder of a file system moves to the site that uses it, or to the one that the operator prefers, and does not flap.
sim: yes"""
import os
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.fs.servers import FsGateway
from kit.nbd import Registers
from kit.sites import Sites
from kit.system import temp_dir

o = arguments(__doc__)
checks = Checks()
DATA = os.urandom(400 << 10)


def register(s, partition=1):
    return Registers(s).must('get', name=f'fs/{partition}')['register']


def holder(s, gateways, partition=1):
    """The site of the holder, or None."""
    address = register(s, partition).get('address')
    return next((site for site, g in gateways.items() if address == f'{g.host}:{g.peer_port}'), None)


def use(mounts, seconds):
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        for calls in mounts:
            calls.write_file('small', b'x')
        time.sleep(0.25)


def the_holder_follows_the_use(c):
    with Sites(o.dfs, 'a b', '100').up() as s:
        gateways = {'a': s.gateway(FsGateway, 'a').up()}
        for name in 'home', 'other', 'third':
            gateways['a'].create(name)
        key = os.path.join(temp_dir(), 'key')
        gateways['a'].must('key', 'new', 'home', f'-keyFile={key}')
        gateways['b'] = s.gateway(FsGateway, 'b').up()
        s.wait('an even spread', lambda: [holder(s, gateways, n) for n in range(4)] == list('aabb'))
        in_b = s.mount('home', 'b', MOUNT_KEY_FILE=key).connect()
        in_b.write_file('large', DATA)
        use([in_b], 12)
        c.equal('it moves to its only mount, and an unused one evens out the counts', [holder(s, gateways, n) for n in range(4)],
                list('abba'))
        reader = s.mount('home', 'b', MOUNT_KEY_FILE=key)
        crossings = s.crossings(len(DATA), lambda: c.ok('a mount with a key reads', reader.connect().read_file('large') == DATA))
        c.ok('the contents stay in the site', crossings < 0.1, crossings)
        reader.kill()

        in_a, epoch = s.mount('home', 'a').connect(), register(s)['epoch']
        for mounts in [in_a], [in_b], [in_a], [in_a, in_b]:
            use(mounts, 12)
        c.equal('it stays while both sites use it, in turn or together', register(s)['epoch'], epoch)
        use([in_a], 30)
        c.equal('it follows a lasting change', holder(s, gateways), 'a')
        use([in_b], 30)
        c.equal('the next move takes longer', holder(s, gateways), 'a')

        lost = s.mount('home', 'x', MOUNT_KEY_FILE=key)
        use([lost.connect()], 1)
        c.ok('a mount with a key is told of an unknown site', "'x'" in lost.log_text() and 'known: a, b' in lost.log_text(), lost.log_text())


def the_operator_prefers_a_site(c):
    with Sites(o.dfs, 'a b', '100').up() as s:
        gateways = {'a': s.gateway(FsGateway, 'a', '-holderDataCenter=b').up()}
        gateways['a'].create('home')
        in_a = s.mount('home', 'a').connect()
        use([in_a], 5)
        c.ok('a site without a gateway gets a warning', "'b'; known: a" in gateways['a'].log_text(), gateways['a'].log_text())
        gateways['b'] = s.gateway(FsGateway, 'b', '-holderDataCenter=b').up()
        use([in_a], 5)
        epoch = register(s)['epoch']
        use([in_a], 12)
        c.equal('it holds everything, whoever uses it', [holder(s, gateways, n) for n in (0, 1)], ['b', 'b'])
        c.equal('and keeps it', register(s)['epoch'], epoch)
        gateways['b'].kill()
        use([in_a], 1)
        c.equal('another site takes over', holder(s, gateways), 'a')
        gateways['b'].up()
        c.ok('the holder returns', s.wait('the return', lambda: holder(s, gateways) == 'b', 45))


run_cases(checks, [the_holder_follows_the_use, the_operator_prefers_a_site])
checks.done()
