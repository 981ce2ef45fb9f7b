#!/usr/bin/env python3
"""A disk belongs to one guest: what outlasts a failover, who gets a disk first, and which commands refuse an attached one.
sim: yes"""
import contextlib
import os
import shutil
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import nbd
from kit.checks import Checks, arguments, run_cases
from kit.nbd import Disks, Gateway
from kit.node import Server
from kit.system import run, temp_dir
from kit.wait import eventually

LEASE_S = 2


class SharedDisk(contextlib.ExitStack):
    """A server, the gateways a and b, and the disk 'vm', to which `guest` has written through a."""

    def __init__(self):
        super().__init__()
        self.server = Server(o.dfs)
        self.callback(self.server.abort)
        self.disks = Disks(o.dfs, self.server.master)
        self.disks.create('vm')
        self.a, self.b = (self.enter_context(Gateway(o.dfs, self.server.master, [f'-lease={LEASE_S}s']).start()) for _ in 'ab')
        self.guest = self.enter_context(self.a.connect('vm'))
        self.guest.write(0, b'old')

    def dfs(self, *words):
        return run([o.dfs, *words, f'-master={self.server.master}'])

    def state(self, name='vm'):
        return self.disks.attachment(name, a=self.a, b=self.b)

    def fail_over(self):
        self.a.kill()
        new = self.enter_context(self.b.connect('vm'))
        new.write(0, b'new')
        return new


def a_failover_fences_the_old_gateway(c):
    with SharedDisk() as s:
        c.equal('a guest attaches the disk', s.state(), ('a', '', []))
        new = s.fail_over()
        s.a.start()
        c.equal('the takeover is recorded', s.state(), ('b', '', ['a']))
        c.ok('and listed', f'vm: fences {s.a.label}' in s.disks.must('ls'))
        s.b.end()
        c.ok('while the new gateway is stopped', 'dfs nbd migrate vm -to' in s.a.rejection('vm'))
        new.close()
        s.b.start().connect('vm').close()
        c.ok('the new guest ends', eventually(lambda: s.state() == ('', '', ['a'])))
        for step, act in [('a release', lambda: s.disks.must('release', 'vm')), ('a restart of the master', s.server.restart),
                          ('a rebuild of the registers', lambda: s.server.wait('it', lambda: s.dfs('journal', 'rebuild')[0] == 0)),
                          ('another address', lambda: s.a.kill().move().start())]:
            act()
            c.ok(f'the fence outlasts {step}', 'has taken the disk' in s.a.rejection('vm'))
        s.disks.admit('vm', s.a)
        with s.a.connect('vm') as disk:
            c.equal('until the operator admits it', (disk.read(0, 3), s.state()), (b'new', ('a', '', [])))


def a_gateway_that_lost_its_directory(c):
    with SharedDisk() as s:
        shutil.rmtree(s.a.kill().data)
        with s.a.start().connect('vm') as disk:
            c.equal('gets its own disk back', disk.read(0, 3), b'old')
            s.fail_over().close()
        shutil.rmtree(s.a.data)
        c.ok('and is fenced by its address', 'has taken the disk' in s.a.start().rejection('vm'))


def a_guest_that_has_ended_leaves_no_fence(c):
    with SharedDisk() as s:
        s.guest.close()
        s.a.wait('the detachment', lambda: s.state() == ('', '', []))
        s.fail_over().close()
        with s.a.start().attach('vm') as disk:
            c.equal('the disk returns without a further step', disk.read(0, 3), b'new')


def tools_never_cost_a_guest_its_disk(c):
    with SharedDisk() as s:
        for n, words in enumerate([['nbd', 'snapshot', 'vm@one'], ['nbd', 'resize', 'vm', '128m'], ['backup', temp_dir()],
                                   ['nbd', 'clone', 'vm@one', 'copy'], ['nbd', 'rm', 'vm@one'], ['journal', 'rebuild']]):
            epoch = s.disks.info('vm')['Epoch']
            s.a.freeze()
            s.guest.submit(nbd.WRITE, 0, data=b'%03d' % n)
            s.server.wait('the end of the lease', lambda: s.disks.info('vm')['LeaseLeftMs'] == 0)
            status, text = s.dfs(*words)
            c.ok(f'{words[:2]} takes the disk', status == 0 and s.disks.info('vm')['Epoch'] > epoch, text)
            s.a.thaw()
            c.equal('and the connection goes on', (s.guest.reply().error, s.guest.read(0, 3)), (0, b'%03d' % n))


def a_restarted_gateway_comes_first(c):
    with SharedDisk() as s:
        s.a.end()
        with s.b.connect().greet() as other:
            other.ask_for('vm')
            time.sleep(2 * LEASE_S)
            s.a.start()
            c.equal('another guest is turned away', other.read_until_closed(), b'')
        c.ok('with the name of the gateway', s.a.label in s.b.rejection('vm'))
        with s.a.connect('vm') as disk:
            c.equal('its own guest returns', (disk.read(0, 3), s.state()), (b'old', ('a', '', [])))
            s.a.restart()
        with s.b.connect('vm') as disk:
            c.equal('after a crash, another guest only waits for it', (disk.read(0, 3), s.state()), (b'old', ('b', '', ['a'])))


def a_probe_returns_the_disk(c):
    with SharedDisk() as s:
        s.a.restart()
        for which in 'a probe', 'another one':
            c.equal(f'{which} at another gateway reads', s.b.probe('vm'), b'old')
            c.ok('and leaves the attachment as it was', eventually(lambda: s.state() == ('a', '', [])), s.state())
        guest = s.enter_context(s.a.connect('vm'))
        guest.write(0, b'two')
        s.a.freeze()
        other = s.b.attach('vm')
        s.a.thaw()
        c.equal('a gateway that notices the takeover closes its connections', guest.read_until_closed(), b'')
        s.b.probe('vm')
        c.ok('and is fenced while a client remains', 'has taken the disk' in s.a.rejection('vm'))
        other.disconnect()
        with s.a.attach('vm') as disk:
            c.equal('but no longer', (disk.read(0, 3), s.state()), (b'two', ('a', '', [])))


def a_probe_keeps_the_fence(c, event):
    with SharedDisk() as s:
        s.a.kill()
        new = s.enter_context(s.b.connect('vm'))
        if event == 'restart':
            s.b.restart()
        elif event == 'reconnect':
            s.disks.must('resize', 'vm', '128m', '-reconnect')
            new.read_until_closed()
        else:
            other = s.b.connect('vm')
            other.submit(getattr(nbd, event), 0, 4096, **({'data': bytes(4096)} if event == 'WRITE' else {}))
            other.disconnect()
            new.disconnect()
        s.b.probe('vm')
        s.b.end()
        c.equal('of a guest that has written or may return', s.state(), ('' if event.isupper() else 'b', '', ['a']))


def a_probe_keeps_the_attachment(c):
    with SharedDisk() as s:
        for what, act in ('a restart', s.a.restart), ('a restart with another address', lambda: s.a.kill().move().start()):
            act()
            s.a.probe('vm')
            c.equal(f'after {what}', (s.disks.run('rm', 'vm')[0], s.state()), (1, ('a', '', [])))
        guest = s.a.connect('vm')
        guest.write(0, b'end')
        guest.disconnect()
        c.ok('the end of the guest detaches the disk', eventually(lambda: s.state() == ('', '', [])))
        s.a.probe('vm')
        c.ok('and a probe does not leave it attached', eventually(lambda: s.state() == ('', '', [])))


def destructive_commands_refuse(c, words):
    with SharedDisk() as s:
        s.disks.snapshot('vm@one')
        status, text = s.disks.run(*words, '-force')
        c.ok('a connected guest, even with -force', status == 1 and s.a.label in text, text)
        for when, act in ('a crash', s.a.kill), ('a restart', s.a.start):
            act()
            status, text = s.disks.run(*words)
            c.ok(f'a guest that may return after {when}', status == 1 and s.a.label in text and '-force' in text and
                 text.strip().count('\n') == 0, text)
        c.equal('that changes nothing', s.state(), ('a', '', []))
        s.disks.must(*words, '-force')
        if words[0] != 'rollback':
            s.disks.create('vm')
        c.ok('-force fences the old guest, also from a new disk with that name', 'has taken the disk' in s.a.rejection('vm'))
        s.disks.admit('vm', s.a)
        c.equal('until the operator admits it', s.a.rejection('vm'), '')


def a_removal_that_fails_changes_nothing(c):
    with SharedDisk() as s:
        s.disks.snapshot('vm@one')
        s.a.kill()
        c.equal('it has snapshots', (s.disks.run('rm', 'vm', '-force')[0], s.state()), (1, ('a', '', [])))
        for words in ('rm', 'vm', '-snapshots'), ('rollback', 'vm@one'):
            c.ok(f'a dry run of {words[0]} names the gateway', s.a.label in s.disks.run(*words, '-dryRun')[1])


def a_suspended_gateway_adds_nothing_after_force(c, words, name, content):
    with SharedDisk() as s:
        s.disks.snapshot('vm@one')
        s.guest.write(0, b'two')
        s.a.freeze()
        s.disks.must(*words, '-force')
        s.guest.submit(nbd.WRITE, 0, data=b'bad')
        s.a.thaw()
        c.equal('its write is not answered', s.guest.read_until_closed(), b'')
        with s.b.attach(name) as disk:
            c.equal('and not stored', disk.read(0, 3), content)


def a_release_ends_the_attachment(c):
    with SharedDisk() as s:
        s.a.kill()
        s.disks.must('release', 'vm')
        c.equal('of a dead gateway', s.state(), ('', '', []))
        with s.a.start().connect('vm') as disk:
            c.equal('which may have the disk again', disk.read(0, 3), b'old')
            s.a.kill()
        s.disks.must('release', 'vm')
        with s.b.connect('vm') as disk:
            c.equal('unless another one has had it since', s.state(), ('b', '', ['a']))
            s.disks.must('release', 'vm', '-force')
            c.equal('-force fences a gateway that has clients', (disk.read_until_closed(), s.state()), (b'', ('', '', ['b', 'a'])))


o = arguments(__doc__)
checks = Checks()
run_cases(checks, [a_failover_fences_the_old_gateway, a_gateway_that_lost_its_directory, a_guest_that_has_ended_leaves_no_fence,
                   tools_never_cost_a_guest_its_disk, a_restarted_gateway_comes_first, a_removal_that_fails_changes_nothing,
                   (a_suspended_gateway_adds_nothing_after_force, ['rename', 'vm', 'other'], 'other', b'two'),
                   (a_suspended_gateway_adds_nothing_after_force, ['rollback', 'vm@one'], 'vm', b'old'),
                   a_probe_returns_the_disk, a_probe_keeps_the_attachment,
                   *((a_probe_keeps_the_fence, event) for event in ('WRITE', 'TRIM', 'restart', 'reconnect')),
                   a_release_ends_the_attachment, (destructive_commands_refuse, ['rm', 'vm', '-snapshots']),
                   (destructive_commands_refuse, ['rollback', 'vm@one']), (destructive_commands_refuse, ['rename', 'vm', 'other'])], at_once=4)
checks.done()
