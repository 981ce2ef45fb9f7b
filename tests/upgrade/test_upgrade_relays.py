#!/usr/bin/env python3
"""A relay beside gateways and masters of release 0.7.0, which do not know it."""
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.nbd import Disks, Gateway
from kit.node import Server
from kit.release import released_program
from kit.vdisk.relay import Key, Relay
from kit.wait import eventually

RELEASE = '85552a6d8'


def exchange(server, program):
    server.end()
    server.dfs = program
    server.start().wait_ready()


def the_first_key_is_the_step(c):
    old = released_program(RELEASE)
    server = Server(old)
    disks = Disks(o.dfs, server.master)
    disks.create('vm')
    with Gateway(o.dfs, server.master).start() as gateway, Relay(o.dfs, 'vm', [gateway]) as relay:
        c.ok('old masters reject a relay', 'upgrade all masters' in (text := relay.rejection()), text)
        c.ok('and a key', 'upgrade all masters' in (text := disks.run('key', 'new', 'vm', '-psk')[1]), text)
        exchange(server, o.dfs)
        c.ok('new ones wait for the operator', eventually(lambda: 'dfs nbd key new' in relay.rejection()))
        disks.must('key', 'ls')
        with gateway.attach('vm') as guest:
            guest.write(0, b'one')
            c.ok('they reject it under a guest', 'a guest has it' in (text := relay.rejection()), text)
            exchange(server, old)
            c.equal('after which the cluster can go back', (disks.attachment('vm', g=gateway)[0], guest.read(0, 3)), ('g', b'one'))
        exchange(server, o.dfs)
        Key(disks, 'vm').remove()
        c.equal('and forward', relay.start().connect().read(0, 3), b'one')
    server.abort()


def an_old_gateway_keeps_off(c):
    old = released_program(RELEASE)
    server = Server(o.dfs)
    disks = Disks(old, server.master)
    disks.create('vm')
    with Gateway(old, server.master).start() as a, Gateway(o.dfs, server.master).start() as b, Relay(o.dfs, 'vm', [a, b]) as relay:
        c.ok('it cannot serve a relay', 'upgrade it' in (text := Relay(o.dfs, 'vm', [a]).rejection()), text)
        with a.connect('vm') as guest:
            guest.write(0, b'one')
            c.ok("a relay does not take its guest's disk", 'a guest has it' in (text := Relay(o.dfs, 'vm', [b]).rejection()), text)
        key = Key(Disks(o.dfs, server.master), 'vm')
        c.ok('nor a key', 'upgrade it' in (text := key.relay('vm', [a]).rejection()), text)
        relay.options = [f'-keyFile={key.file}']
        with relay.start().connect() as client:
            client.write(0, b'two')
            b.end()
            c.ok("it rejects the relay's disk, also while that has no holder", 'attached to the host' in (text := a.rejection('vm')), text)
            c.ok('an old command does not remove that', disks.run('rm', 'vm')[0] == 1)
            b.start()
            c.equal('and the relay goes on', client.read(0, 3), b'two')
        relay.detach()
        c.ok('afterwards it serves the disk again', eventually(lambda: a.rejection('vm') == '') and a.probe('vm') == b'two')
    server.abort()


o = arguments(__doc__)
checks = Checks()
run_cases(checks, [the_first_key_is_the_step, an_old_gateway_keeps_off])
checks.done()
