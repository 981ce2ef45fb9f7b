#!/usr/bin/env python3
"""A QEMU guest writes files to ext4 on a virtual disk, while the gateway is killed and restarted, and a node is lost permanently.
scale: full"""
import os
import pathlib
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments
from kit.cluster import ReplicaCluster
from kit.nbd import Disks, Gateway
from kit.system import run, temp_dir
from kit.systemd.container import output
from kit.vdisk.guest import FILE_WRITER, IS_POSSIBLE, Guest, count_files
from kit.wait import PATIENCE_S

FILES_PER_STEP = 6

o = arguments(__doc__)
c = Checks()
if not IS_POSSIBLE:
    c.skip_all('the guest needs the packages of an x86-64 machine')
os.environ['PATH'] += ':/usr/sbin'
directory = pathlib.Path(temp_dir())
image, control = directory / 'image', directory / 'control'
control.write_bytes(bytes(4096))


def files_written():
    return count_files(guest.output())


def goes_on(when):
    wanted = files_written() + FILES_PER_STEP
    s.wait(f'more files {when}', lambda: guest.must_live() or files_written() >= wanted, 5 * PATIENCE_S, guest.output)
    print(f'# {files_written()} files {when}', flush=True)


with ReplicaCluster(o.dfs, masters=3, servers=3).up() as s, Gateway(o.dfs, s.masters, unix=True) as gateway:
    Disks(o.dfs, s.masters).create('vm', '256m', '001')
    gateway.start()
    output('mkfs.ext4', '-q', image, '256M')
    output('qemu-img', 'convert', '-n', '-f', 'raw', '-O', 'raw', image, gateway.uri('vm'))
    guest = Guest(FILE_WRITER, [
        '-blockdev', f'driver=nbd,node-name=vm,server.type=unix,server.path={gateway.address},export=vm,reconnect-delay=600,discard=unmap',
        '-device', 'virtio-blk-pci,drive=vm,werror=report', '-drive', f'file={control},format=raw,if=none,id=control,readonly=on',
        '-device', 'virtio-blk-pci,drive=control'])
    s.extras.append(guest)
    goes_on('after the boot')
    gateway.restart()
    goes_on('after a kill of the gateway')
    c.equal('the gateway stops cleanly under the guest', gateway.end(), 0)
    gateway.start()
    goes_on('after a restart of the gateway')
    s.leader().kill()
    max(s.volume_nodes, key=lambda v: len(v.dats())).kill()
    goes_on('after the loss of the leader and of the server with the most volumes')
    gateway.restart()
    goes_on('after a kill of the gateway without them')
    with open(control, 'r+') as f:
        f.write('stop\n')
    c.equal('the guest powers off', guest.p.wait(5 * PATIENCE_S), 0)
    console = guest.output()
    c.ok('its files verify', 'the script exited with 0' in console and console.count(': OK') >= 2 * FILES_PER_STEP, console[-3000:])
    c.ok('its kernel saw no error', 'the kernel saw no error' in console, console[-3000:])
    image.unlink()
    output('nbdcopy', gateway.restart().uri('vm'), image)
    status, text = run(['e2fsck', '-fn', image])
    c.ok('fsck is clean', status == 0 and '? no' not in text, text)
c.done()
