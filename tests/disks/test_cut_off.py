#!/usr/bin/env python3
"""Attachments when a link is cut: that of a guest to its gateway, or that of a migration's target to the volume servers.
sim: yes"""
import contextlib
import os
import ssl
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import nbd, simulation
from kit.checks import Checks, arguments, run_cases
from kit.cluster import ReplicaCluster
from kit.nbd import Disks, Gateway
from kit.network import Simulated
from kit.system import run, temp_dir
from kit.wait import eventually


class RemoteGateways(contextlib.ExitStack):
    """The gateways a and b on hosts of their own, and a new disk."""

    def __init__(self, name):
        super().__init__()
        self.name = name
        self.callback(network.heal)
        disks.create(name)
        self.a, self.b = (self.enter_context(Gateway(o.dfs, cluster.masters, ['-lease=10s'], unix=True, host=network.new_host()))
                          for _ in 'ab')
        for gateway in self.a, self.b:
            network.connect(gateway)
            gateway.start()
        self.guest = self.enter_context(self.a.connect(name))
        self.guest.write(0, b'old')

    def state(self):
        return disks.attachment(self.name, a=self.a, b=self.b)


def a_guest_that_is_cut_off_keeps_its_disk(c, has_tls):
    name, options, context = f'remote-{int(has_tls)}', [], None
    disks.create(name)
    if has_tls:
        files = temp_dir()
        assert run([o.dfs, 'cert', '127.0.0.1'], cwd=files)[0] == 0
        options, context = [f'-tls={files}/tls'], ssl.create_default_context(cafile=f'{files}/tls/ca.crt')
        context.load_cert_chain(f'{files}/tls/node.crt', f'{files}/tls/node.key')
    with Gateway(o.dfs, cluster.masters, options).start() as gateway, gateway.connect(name, tls=context) as guest:
        guest.write(0, b'old')
        time.sleep(1)
        simulation.impair_link(gateway.host, gateway.host, gateway.address[1])
        time.sleep(60)
        gateway.wait('the release', lambda: disks.info(name)['Holder'] == '')
        c.equal('after its connection has timed out', disks.attachment(name, own=gateway), ('own', '', []))
    network.heal()


def a_target_that_cannot_open_the_disk(c):
    with RemoteGateways('opening') as s:
        network.cut(s.b, volumes)
        disks.admit(s.name, s.b)
        with s.b.connect().greet() as target:
            target.ask_for(s.name)
            s.b.wait('its arrival', lambda: disks.info(s.name)['Holder'].startswith(s.b.label))
            s.guest.write(0, b'new')
            c.equal('is turned away', target.read_until_closed(), b'')
        c.ok('and the source goes on', s.guest.read(0, 3) == b'new' and eventually(lambda: s.state() == ('a', '', [])))


def a_target_that_cannot_read(c):
    with RemoteGateways('reading') as s:
        disks.admit(s.name, s.b)
        with s.b.connect(s.name) as target:
            network.cut(s.b, volumes)
            target.submit(nbd.READ, 0, 3)
            s.guest.write(4096, b'new')
            network.heal()
            reply = target.reply()
            c.equal('only delays the source', (reply.error, reply.data, target.read(4096, 3)), (0, b'old', b'new'))


def a_lifted_fence_stays_lifted(c):
    with RemoteGateways('returning') as s:
        s.a.freeze()
        with s.b.attach(s.name) as new:
            new.write(0, b'new')
            s.a.thaw()
            s.guest.read_until_closed()
            disks.admit(s.name, s.a)
            disks.must('migrate', s.name, '-cancel')
            c.ok('a cancelled admission admits nobody', s.b.label in s.a.rejection(s.name))
        disks.must('release', s.name)
        c.equal('the released disk returns', s.a.rejection(s.name), '')


o = arguments(__doc__)
checks = Checks()
if not simulation.ACTIVE:
    checks.skip_all('it needs the network and the clock of the simulation')
with Simulated() as network, ReplicaCluster(o.dfs, servers=0) as cluster:
    network.connect(volumes := cluster.add_server('r1', network.new_host()))
    disks = Disks(o.dfs, cluster.up().masters)
    run_cases(checks, [(a_guest_that_is_cut_off_keeps_its_disk, False), (a_guest_that_is_cut_off_keeps_its_disk, True),
                       a_target_that_cannot_open_the_disk, a_target_that_cannot_read, a_lifted_fence_stays_lifted])
checks.done()
