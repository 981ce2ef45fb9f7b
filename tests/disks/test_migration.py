#!/usr/bin/env python3
"""`dfs nbd migrate`: the source and the target of a live migration as NBD clients, with what can fail at each step.
sim: yes"""
import contextlib
import os
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import nbd
from kit.checks import Checks, arguments, run_cases
from kit.nbd import Disks, Gateway
from kit.node import Server
from kit.wait import eventually


class Migration(contextlib.ExitStack):
    """The gateways a, b and c, and a disk to which `source` has written through a."""

    def __init__(self, name):
        super().__init__()
        self.name = name
        disks.create(name)
        self.a, self.b, self.c = (self.enter_context(Gateway(o.dfs, server.master, ['-lease=2s', f'-loops={loops}'], unix=loops == 4).start())
                                  for loops in (1, 4, 2))
        self.source = self.connect(self.a)
        self.source.write(0, b'000')

    def connect(self, gateway):
        return self.enter_context(gateway.connect(self.name))

    def begin(self, gateway):
        disks.admit(self.name, gateway)
        return self.connect(gateway)

    def state(self):
        return disks.attachment(self.name, a=self.a, b=self.b, c=self.c)

    def becomes(self, *state):
        return eventually(lambda: self.state() == state)


def the_first_write_fences_the_source(c):
    with Migration('handover') as m:
        c.ok('a target needs its admission', m.a.label in m.b.rejection(m.name))
        target = m.begin(m.b)
        c.ok('which is for one gateway', m.c.rejection(m.name) != '')
        seen = []
        for n in range(1, 6):
            m.source.write(0, b'%03d' % n)
            seen.append(target.read(0, 3))
        c.equal('the target reads every write of the source', seen, [b'%03d' % n for n in range(1, 6)])
        c.equal('its reads leave the source attached', (m.source.read(0, 3), m.state()), (b'005', ('a', 'b', [])))
        target.write(0, b'new')
        c.equal('the source gets errors', [m.source.request(nbd.WRITE, 0, data=b'old').error, m.source.request(nbd.READ, 0, 3).error],
                [nbd.EPERM] * 2)
        c.equal('and is fenced', (target.read(0, 3), m.state()), (b'new', ('b', '', ['a'])))
        c.ok('also for a new connection', 'has taken the disk' in m.a.rejection(m.name))
        m.source.close()
        c.ok('until its guest has ended', m.becomes('b', '', []))
        target.close()
        with m.a.attach(m.name) as disk:
            c.equal('then the disk returns without a further step', disk.read(0, 3), b'new')


def the_source_ends_before_the_target_writes(c):
    with Migration('idle') as m:
        target = m.begin(m.b)
        m.source.write(0, b'001')
        m.source.close()
        c.ok('the target is attached', m.becomes('b', '', []))
        back = m.begin(m.a)
        target.write(0, b'002')
        target.close()
        back.write(1, b'1')
        c.equal('and the disk migrates back', (back.read(0, 3), m.becomes('a', '', [])), (b'012', True))


def an_old_source_stays_out(c):
    with Migration('stale') as m:
        target = m.begin(m.b)
        target.write(0, b'new')
        back = m.begin(m.a)
        c.equal('when the disk migrates back', m.source.request(nbd.WRITE, 0, data=b'old').error, nbd.EPERM)
        m.source.close()
        back.write(0, b'end')
        c.equal('and its end does not detach the new guest', (m.state(), back.read(0, 3)), (('a', '', ['b']), b'end'))
        m.b.restart()
        back.close()
        c.ok('a source that may reconnect stays fenced', m.becomes('', '', ['b']) and 'has taken' in m.b.rejection(m.name))


def a_failure_leaves_the_source_running(c):
    with Migration('failing') as m:
        def cancel(target):
            disks.must('migrate', m.name, '-cancel')
            c.equal('a cancelled target cannot write', target.request(nbd.WRITE, 0, data=b'bad').error, nbd.EPERM)
            target.close()
        failures = [('the target ends', lambda target: target.close()), ('it is cancelled', cancel),
                    ('its gateway crashes', lambda _: m.b.restart()), ('the master restarts', lambda _: server.restart())]
        for n, (what, fail) in enumerate(failures):
            target = m.begin(m.b)
            target.read(0, 3)
            fail(target)
            m.source.write(0, b'%03d' % n)
            c.equal(what, (m.source.read(0, 3), m.state()[0]), (b'%03d' % n, 'a'))
            c.ok('an admission is for one guest', n != 0 or (m.becomes('a', '', []) and m.b.rejection(m.name) != ''))
        m.a.restart()
        m.connect(m.a).write(0, b'end')
        target.write(3, b'!')
        c.equal('a migration outlasts a crash of the source gateway', target.read(0, 4), b'end!')


def a_cancel_spares_a_guest_that_may_have_moved(c):
    with Migration('moved') as m:
        target = m.begin(m.b)
        m.a.kill()
        time.sleep(1.5)
        for when, act in ('the source gateway is down', lambda: None), ('it has started again', m.a.start):
            act()
            status, text = disks.run('migrate', m.name, '-cancel')
            c.ok(when, status == 1 and '-force' in text and m.state() == ('a', 'b', []), text)
        target.write(0, b'new')
        c.equal('the guest goes on', m.state(), ('b', '', ['a']))
        m.begin(m.c)
        m.b.kill()
        time.sleep(1.5)
        disks.must('migrate', m.name, '-cancel', '-force')
        c.equal('-force fences the target', m.state()[:2], ('b', ''))


def a_cancel_needs_no_force_while_the_source_has_its_guest(c, is_idle, crashes):
    with Migration(f'kept-{is_idle}-{crashes}'.lower()) as m:
        m.begin(m.b).read(0, 3)
        if crashes:
            m.b.kill()
        if not is_idle:
            m.source.write(0, b'001')
        time.sleep(3)
        disks.must('migrate', m.name, '-cancel')
        c.equal('the target is fenced', m.state(), ('a', '', ['b']))


def a_probe_at_the_target_counts_as_a_failed_migration(c):
    with Migration('probed') as m:
        disks.admit(m.name, m.b)
        m.b.probe(m.name)
        m.source.write(0, b'001')
        c.ok('no later guest can take the disk there', m.becomes('a', '', []) and m.b.rejection(m.name) != '')
        m.begin(m.b).write(0, b'new')
        c.equal('until it is admitted again', m.state(), ('b', '', ['a']))


def an_abandoned_migration_does_not_prevent_a_failover(c):
    with Migration('abandoned') as m:
        m.begin(m.b)
        m.b.restart()
        m.source.write(0, b'001')
        m.a.kill()
        with m.c.attach(m.name) as disk:
            c.equal('both gateways are fenced', (disk.read(0, 3), m.state()), (b'001', ('c', '', ['b', 'a'])))


def force_spares_the_source_when_the_target_has_crashed(c):
    with Migration('crashed') as m:
        m.begin(m.b).read(0, 3)
        m.b.kill()
        c.equal('the removal fails', disks.run('rm', m.name, '-force')[0], 1)
        c.equal('the guest goes on', m.source.read(0, 3), b'000')


def bad_input_changes_nothing(c):
    with Migration('input') as m:
        def fails(what, status, says, *words):
            before = m.state()
            got, text = disks.run('migrate', *words)
            c.ok(what, got == status and says in text and text.strip().count('\n') == 0 and m.state() == before, text)
        fails('no target', 2, '-to', m.name)
        fails('an unknown disk', 1, "no disk 'none'", 'none', f'-to={m.b.label}')
        fails('an unknown gateway', 1, "no running gateway matches 'none'", m.name, '-to=none')
        fails('a URL stands for its host', 1, "no running gateway matches 'none'", m.name, '-to=nbd://none/')
        fails('a host with several gateways', 1, 'more than one', m.name, f'-to={os.uname().nodename}')
        m.begin(m.b)
        fails('a second target', 1, '-cancel', m.name, f'-to={m.c.label}')
        c.equal('a removal during a migration', (disks.run('rm', m.name, '-force')[0], m.state()), (1, ('a', 'b', [])))


o = arguments(__doc__)
checks = Checks()
server = Server(o.dfs)
disks = Disks(o.dfs, server.master)
run_cases(checks, [the_first_write_fences_the_source, the_source_ends_before_the_target_writes, an_old_source_stays_out,
                   a_failure_leaves_the_source_running, an_abandoned_migration_does_not_prevent_a_failover,
                   force_spares_the_source_when_the_target_has_crashed, bad_input_changes_nothing,
                   a_probe_at_the_target_counts_as_a_failed_migration, a_cancel_spares_a_guest_that_may_have_moved,
                   *((a_cancel_needs_no_force_while_the_source_has_its_guest, x, y) for x in (True, False) for y in (True, False))])
checks.equal('the server stops cleanly', server.end(), 0)
checks.done()
