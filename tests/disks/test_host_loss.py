#!/usr/bin/env python3
"""With the options of the manual, QEMU goes on after the host of its remote gateway has lost power during a write.
tier: slow"""
import os
import re
import select
import subprocess
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments
from kit.manual import commands
from kit.nbd import Disks, Gateway
from kit.node import Server
from kit.security.machines import key_of, key_path, write_dfs_key
from kit.system import run
from kit.wait import PATIENCE_S, wait_for

HOST, GATEWAY_HOST = '10.78.0.1', '10.78.0.2'

o = arguments(__doc__)
c = Checks()
if 'HOST_LOSS_NAMESPACE' not in os.environ:
    if run(['unshare', '-n', 'ip', 'link', 'add', 'br0', 'type', 'bridge'])[0] != 0:
        c.skip_all('network namespaces need root')
    os.execvpe('unshare', ['unshare', '-n', sys.executable, *sys.argv], {**os.environ, 'HOST_LOSS_NAMESPACE': '1'})


def shell(line):
    subprocess.run(['sh', '-ec', line], check=True)


def boot(gateway):
    """Starts the gateway in a new network namespace, which knows no connection."""
    gateway.wrap = ['unshare', '-n', 'sh', '-c', f'until ip address add {GATEWAY_HOST}/24 dev eth0 2>/dev/null; do sleep 0.1; done; '
                    'ip link set eth0 up; exec "$@"', 'sh']
    pid = gateway.start(wait=False).p.pid
    wait_for('its namespace', lambda: os.readlink(f'/proc/{pid}/ns/net') != os.readlink('/proc/self/ns/net'))
    shell(f'ip link add cable type veth peer name eth0 address 02:00:00:00:00:02 netns {pid}; ip link set cable master br0 up')
    gateway.wait('its address', lambda: run(['nsenter', '-t', str(pid), '-n', 'ip', 'route', 'get', HOST])[0] == 0)
    gateway.wait('its port', gateway.accepts)


def has_written(seconds):
    text = b''
    while b'ops/sec' not in text and qemu.poll() is None and select.select([qemu.stdout], [], [], seconds)[0]:
        text += qemu.stdout.read(4096)
    return b'ops/sec' in text


shell(f'ip link set lo up; ip link add br0 address 02:00:00:00:00:01 type bridge; ip address add {HOST}/24 dev br0; ip link set br0 up; '
      'cd /proc/sys/net/ipv4; echo 2 >tcp_keepalive_time; echo 2 >tcp_keepalive_intvl; echo 100 >tcp_keepalive_probes')
server = Server(o.dfs, options=[f'-ip={HOST}', '-ip.bind=0.0.0.0'])
Disks(o.dfs, server.master).create('vm1')
with Gateway(o.dfs, server.master.replace('127.0.0.1', HOST), [f'-whiteList={HOST}'], host=GATEWAY_HOST) as gateway:
    write_dfs_key(key_path(gateway), key_of(server).keys, key_of(server).masters)
    boot(gateway)
    options = re.search(r'driver=nbd\S*?(?=,if=)', commands('docs/disks.md', 'QEMU and libvirt'))[0]
    options = options.replace('127.0.0.1', GATEWAY_HOST).replace('10809', str(gateway.address[1]))
    with subprocess.Popen(['qemu-io', '--image-opts', options], stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0) as qemu:
        qemu.stdin.write(b'write 0 4k\n')
        c.ok('the guest writes', has_written(PATIENCE_S))
        gateway.freeze()
        qemu.stdin.write(b'write 0 4k\n')
        c.ok('the next write waits', not has_written(1))
        shell('ip link del cable')
        boot(gateway.abort())
        c.ok('until the host is back', has_written(PATIENCE_S))
        qemu.kill()
server.end()
c.done()
