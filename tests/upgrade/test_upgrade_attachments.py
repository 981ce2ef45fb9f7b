#!/usr/bin/env python3
"""Gateways and masters of 0961982d, which has no attachments and no trash, work with those of this version.
scale: full
tier: full"""
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.nbd import Disks, Gateway
from kit.node import Server
from kit.release import released_program
from kit.vdisk.history import journal_command
from kit.wait import eventually

o = arguments(__doc__)
checks = Checks()
try:
    OLD = released_program('0961982d')
except LookupError as why:
    checks.skip_all(why)


def gateway(program, server):
    return Gateway(program, server.master, ['-lease=2s']).start()


def the_masters_are_upgraded_last(c):
    server = Server(OLD)
    disks = Disks(o.dfs, server.master)
    disks.create('vm')
    with gateway(o.dfs, server) as new, new.connect('vm') as guest:
        guest.write(0, b'old')
        c.equal('an old master records nothing, and the guest runs', (disks.attachment('vm'), guest.read(0, 3)), (('', '', []), b'old'))
        server.end()
        server.dfs = o.dfs
        server.start().wait_ready()
        c.ok('after its upgrade the disk becomes attached', eventually(lambda: disks.attachment('vm', new=new)[0] == 'new'))
        c.equal('and the guest goes on', guest.read(0, 3), b'old')
    server.end()


def an_old_gateway_fails_over(c):
    server = Server(o.dfs)
    disks = Disks(o.dfs, server.master)
    for name in 'there', 'back':
        disks.create(name)
    with gateway(OLD, server) as old, gateway(o.dfs, server) as new:
        with old.connect('there'):
            old.kill()
        with new.connect('there'), new.connect('back'):
            c.equal('a new gateway fences it', disks.attachment('there', old=old, new=new), ('new', '', ['old']))
            new.kill()
        with old.start().connect('back') as guest:
            guest.write(0, b'old')
            c.equal('and is fenced by it', disks.attachment('back', new=new), ('', '', ['new']))
        old.end()
        old.dfs = o.dfs
        c.ok('its fence outlasts its upgrade', 'has taken the disk' in old.start().rejection('there'))
        c.equal('an old command lists the disks', len(Disks(OLD, server.master).ls()['Disks']), 2)
    server.end()


def old_programs_keep_the_trash(c):
    server = Server(OLD)
    disks, old_disks = Disks(o.dfs, server.master), Disks(OLD, server.master)

    def exchange(data):
        with gateway(OLD, server) as old, old.connect('vm') as guest:
            before = guest.read(0, 3)
            guest.write(0, data)
        return before

    old_disks.create('vm')
    exchange(b'one')
    old_disks.snapshot('vm@s')
    exchange(b'two')
    disks.must('rollback', 'vm@s')
    c.equal('an old gateway serves a disk that was rolled back', exchange(b'new'), b'one')
    c.equal('the rollback can be undone', (disks.trash('undo', 'nbd://vm')[0], exchange(b'end')), (0, b'two'))
    status, text = disks.run('rename', 'vm', 'other')
    c.ok('an old master cannot rename', status == 1 and 'upgrade all masters' in text, text)
    disks.must('rm', '-snapshots', 'vm')
    status, text = disks.trash('undo', 'nbd://vm')
    c.ok('nor undo a removal', status == 1 and 'upgrade all masters' in text, text)
    for command in ('check', '-force'), ('rebuild', '-force', '-now'):
        c.equal(f'an old {command[0]} succeeds', journal_command(OLD, server.master, *command)[0], 0)
    server.end()
    server.dfs = o.dfs
    server.start().wait_ready()
    c.equal('after the upgrade the disk comes back', (disks.trash('undo', 'nbd://vm')[0], exchange(b'end')), (0, b'end'))
    c.equal('no needle is missing', journal_command(o.dfs, server.master, 'check')[0], 0)
    server.end()


run_cases(checks, [the_masters_are_upgraded_last, an_old_gateway_fails_over, old_programs_keep_the_trash], 3)
checks.done()
