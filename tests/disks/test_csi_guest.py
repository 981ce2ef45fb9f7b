#!/usr/bin/env python3
"""Block volumes of `dfs csi` on the kernel's NBD driver, in a guest that has only a key.  The cluster and the controller run outside.
tier: slow"""
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.fs.csi import MB, Controller, NodeDriver, capability, from_volume, outcome
from kit.grpcio import Code, Peer
from kit.guest_host import GUEST_PATIENCE_S, GuestHost, guest_network
from kit.vdisk.csi import CLASS, EXT4, ONE_NODE, RAW, XFS, BlockStore

PORT = 7000
# grpcio is not in the guest, so the driver's socket is forwarded to a port.
FORWARDER = f'''
import socket, threading
def copy(source, target):
    while data := source.recv(65536):
        target.sendall(data)
listener = socket.create_server(("", {PORT}))
while True:
    outer, inner = listener.accept()[0], socket.socket(socket.AF_UNIX)
    inner.connect("/run/csi.sock")
    for ends in (outer, inner), (inner, outer):
        threading.Thread(target=copy, args=ends).start()
'''
RELAY = "$(ps | awk '/nbd [a]ttach/ {print $1}')"

o = arguments(__doc__)
checks = Checks()


class GuestNode(NodeDriver):
    def up(self):
        host.start_daemon('driver', 'dfs csi node -timeout 5m /run/csi.sock')
        host.wait_daemon('driver', 'grep listening /tmp/driver.log')
        self.peer = Peer(f'{host.host}:{PORT}')
        return self

    def call(self, method, fields):
        return super().call(method, fields, GUEST_PATIENCE_S)


def write(path):
    return f'yes {os.path.basename(path)} | head -c 100000 | dd of={path} bs=64k conv=fsync'


def compare(path):
    return f'yes {os.path.basename(path)} | head -c 100000 | cmp - {path}'


def unpublish(c, *publications):
    for volume, path in publications:
        outcome(lambda volume=volume, path=path: node.unpublish(volume, path)).result()
    c.equal('nothing is left', host.run('find /pods /run/dfs-csi -mindepth 1; cat /sys/block/*/backend 2>/dev/null || true'), (0, ''))
    c.equal('no disk is attached', [x['Name'] for x in store.disks.ls()['Disks'] if x['Attached']], [])


def ext4_outlives_its_driver_and_its_relay(c):
    volume = controller.new_volume('ext4', size=32 * MB, parameters=CLASS, use=EXT4)
    node.publish(volume, '/pods/a', use=capability(ONE_NODE, ['discard'], group=2000)).result()
    c.ok('it is on a device of the kernel', (line := host.must('grep /pods/a /proc/mounts')).startswith('/dev/nbd'), line)
    host.must(write('/pods/a/first'))
    host.stop_daemon('driver', 'KILL')
    store.gateway.restart()
    host.must(write('/pods/a/second'))
    node.peer.close()
    node.up()
    controller.expand(volume, 96 * MB).result()
    node.expand(volume, '/pods/a', 96 * MB).result()
    c.ok('a new driver grows and measures it', (total := node.usage(volume, '/pods/a')['bytes'][2]) > 64 * MB, total)
    host.must(f'kill -KILL {RELAY}; {write("/pods/a/third")}')
    unpublish(c, (volume, '/pods/a'))
    node.publish(volume, '/pods/raw', True, RAW).result()
    status, text = host.run('e2fsck -fn /pods/raw')
    c.ok('fsck of the raw device is clean', status == 0, text)
    c.ok('which is read-only', host.run('dd if=/dev/zero of=/pods/raw count=1 conv=fsync')[0] != 0)
    unpublish(c, (volume, '/pods/raw'))
    node.publish(volume, '/pods/a', use=EXT4).result()
    c.equal('all files are there', host.run('; '.join(compare(f'/pods/a/{x}') for x in ('first', 'second', 'third'))), (0, ''))
    unpublish(c, (volume, '/pods/a'))


def xfs_mounts_beside_its_larger_clone(c):
    volume = controller.new_volume('xfs', parameters=CLASS, use=XFS)
    node.publish(volume, '/pods/a', use=XFS).result()
    host.must(write('/pods/a/f'))
    clone = controller.new_volume('clone', size=400 * MB, parameters=CLASS, use=XFS, source=from_volume(volume))
    node.publish(clone, '/pods/b', True, XFS).result()
    c.equal('its log is replayed, although it is read-only', host.run(compare('/pods/b/f')), (0, ''))
    c.ok('it has grown', node.usage(clone, '/pods/b')['bytes'][2] > node.usage(volume, '/pods/a')['bytes'][2] + 90 * MB)
    c.equal('a missing disk', node.publish('nbd://k8s-none', '/pods/c', use=XFS).code(), Code.NOT_FOUND)
    unpublish(c, (volume, '/pods/a'), (clone, '/pods/b'))


with guest_network(checks) as network, BlockStore(o.dfs, network.NET + '1') as store, Controller(store.server) as controller, \
        GuestHost(o.dfs, network, 'node') as host:
    host.must(f"mkdir /pods; modprobe crc32c_generic; modprobe loop; echo '{FORWARDER}' >/forwarder.py")
    host.start_daemon('forwarder', 'python3 /forwarder.py')
    host.wait_daemon('forwarder', f'netstat -ltn | grep :{PORT}')
    node = GuestNode(o.dfs, store.key).up()
    run_cases(checks, [ext4_outlives_its_driver_and_its_relay, xfs_mounts_beside_its_larger_clone])
    checks.equal('the kernel saw no error', host.run('dmesg | grep -E "EXT4-fs error|XFS.*(error|Corruption)"'), (1, ''))
checks.done()
