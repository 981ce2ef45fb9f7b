#!/usr/bin/env python3
"""A disk has one writer among the clients of one gateway.
sim: yes"""
import contextlib
import os
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import nbd, simulation
from kit.checks import Checks, arguments, run_cases
from kit.nbd import Disks, Gateway
from kit.node import Server
from kit.wait import eventually

OTHER_HOST = '127.0.0.2'


class Site(contextlib.ExitStack):
    """A new disk and a gateway."""

    def __init__(self, name, *options, unix=False):
        super().__init__()
        self.name = name
        disks.create(name)
        self.gateway = self.enter_context(Gateway(o.dfs, server.master, options, unix=unix).start())

    def connect(self, **how):
        return self.enter_context(self.gateway.connect(self.name, **how))

    def writer(self, **how):
        client = self.connect(**how)
        client.write(0, b'one')
        return client

    def shows(self, key, text):
        return eventually(lambda: text in disks.info(self.name)[key])


def error_of_write(client):
    return client.request(nbd.WRITE, 0, data=b'two').error


def a_second_guest_only_reads(c, unix):
    with Site(f'second-{int(unix)}', unix=unix) as s:
        first, second = s.writer(), s.connect()
        c.equal('its changes fail', [error_of_write(second), second.request(nbd.TRIM, 0, 4096).error,
                                     second.request(nbd.WRITE_ZEROES, 0, 4096).error], [nbd.EPERM] * 3)
        c.equal('it reads', second.read(0, 3), b'one')
        c.ok('`dfs nbd info` says why', s.shows('SecondWriter', 'one writer') and '-sharedDisks' in disks.must('info', s.name))
        first.write(0, b'new')
        first.disconnect()
        c.equal('with outdated caches it never writes', error_of_write(second), nbd.EPERM)
        c.equal('a restarted guest does', error_of_write(s.connect()), 0)


def the_connections_of_one_client_all_write(c):
    with Site('several') as s:
        stranger = s.connect(source=OTHER_HOST)
        for run in 'its first run', 'its second run':
            own = [s.connect() for _ in range(4)]
            c.equal(run, [error_of_write(x) for x in own], [0] * 4)
            own[0].disconnect()
            c.equal('but not one of another host', error_of_write(stranger), nbd.EPERM)
            for client in own[1:]:
                client.close()


def a_reader_keeps_nobody_out(c):
    with Site('watched') as s:
        early = s.connect()
        first, late = s.writer(), s.connect()
        first.close()
        restarted = s.writer()
        c.equal('nor does it join the restarted guest', [error_of_write(x) for x in (early, late, restarted)], [nbd.EPERM, nbd.EPERM, 0])


def a_reconnect_waits_for_the_old_connection(c):
    if not simulation.ACTIVE:
        c.skip('a silent host', 'it needs the network of the simulation')
        return
    with Site('silent') as s:
        s.writer(source=OTHER_HOST)
        simulation.impair_link(OTHER_HOST, s.gateway.host)
        simulation.impair_link(s.gateway.host, OTHER_HOST)
        new = s.connect()
        new.submit(nbd.WRITE, 0, data=b'two')
        c.ok('without an error', not new.has_input(30) and s.shows('SecondWriter', 'waits'))
        c.equal('until that is found dead', (new.reply().error, new.read(0, 3)), (0, b'two'))
    simulation.control.sim_heal_links()


def a_restart_waits_for_a_writer_that_is_held_up(c):
    """The gateway could not see its close behind further requests."""
    with Site('held') as s:
        disks.must('set', s.name, '-rate=1m')
        old = s.writer()
        for _ in range(8):
            old.submit(nbd.READ, 0, 16 << 20)
        new = s.connect()
        new.submit(nbd.TRIM, 0, 4096)
        c.ok('without an error', not new.has_input(8))
        old.close()
        c.equal('until that has ended', new.reply().error, 0)


def the_target_of_an_idle_guest_uses_up_the_admission(c):
    with Site('idle') as s:
        s.connect()
        disks.admit(s.name, s.gateway)
        s.writer()
        c.equal('a third guest only reads', error_of_write(s.connect()), nbd.EPERM)


def a_guest_migrates_within_its_gateway(c):
    with Site('moving') as s:
        source = s.writer()
        disks.admit(s.name, s.gateway)
        target = s.connect()
        source.write(0, b'new')
        c.equal('the target reads, and then takes the disk', (target.read(0, 3), error_of_write(target)), (b'new', 0))
        c.equal('from the source', error_of_write(source), nbd.EPERM)
        c.equal('which uses up the admission', error_of_write(s.connect()), nbd.EPERM)
        disks.admit(s.name, s.gateway)
        disks.must('migrate', s.name, '-cancel')
        late = s.connect()
        c.equal('so does -cancel', error_of_write(late), nbd.EPERM)
        target.disconnect()
        c.equal('without one, a target writes when its source has ended', error_of_write(late), 0)


def a_source_that_ends_soon_needs_no_admission(c):
    with Site('prompt') as s:
        source, target = s.writer(), s.connect()
        target.submit(nbd.WRITE, 0, data=b'two')
        time.sleep(1)
        source.disconnect()
        c.equal('the write has only waited', target.reply().error, 0)


def a_shared_disk_has_any_number_of_writers(c):
    with Site('gfs', '-sharedDisks=other, gfs') as s:
        clients = [s.writer(), s.connect(source=OTHER_HOST), s.connect()]
        c.equal('all write', [error_of_write(x) for x in clients], [0] * 3)
        c.ok('`dfs nbd info` says so', s.shows('Writer', '-sharedDisks'))
        disks.create('gfs2')
        s.name = 'gfs2'
        s.writer()
        c.equal('only that disk is shared', error_of_write(s.connect()), nbd.EPERM)


o = arguments(__doc__)
checks = Checks()
server = Server(o.dfs)
disks = Disks(o.dfs, server.master)
run_cases(checks, [(a_second_guest_only_reads, False), (a_second_guest_only_reads, True), the_connections_of_one_client_all_write,
                   a_reader_keeps_nobody_out, a_reconnect_waits_for_the_old_connection, a_guest_migrates_within_its_gateway,
                   a_restart_waits_for_a_writer_that_is_held_up, the_target_of_an_idle_guest_uses_up_the_admission,
                   a_source_that_ends_soon_needs_no_admission, a_shared_disk_has_any_number_of_writers])
checks.equal('the server stops cleanly', server.end(), 0)
checks.done()
