#!/usr/bin/env python3
"""The first twelve commands of docs/deployment.md.  The first node is a guest that boots Debian's systemd with the package's units, and
the two that join are containers.  The guest then loses power, and returns by itself.
tier: slow"""
import contextlib
import os
import pathlib
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments
from kit.guest_host import GUEST_PATIENCE_S, guest_network
from kit.manual import commands
from kit.systemd.container import Container
from kit.systemd.deployment import install_by_hand, token_of
from kit.systemd.guest import SystemdHost, system_files
from kit.wait import wait_for

NICE = -15


@contextlib.contextmanager
def high_priority():
    """An emulated node that shares its core is slower than the least that TLS needs (master/sets/DESIGN.md), and cannot admit others.
    With autogroups, the kernel compares the nice values of sessions."""
    os.nice(NICE)
    group = pathlib.Path('/proc/self/autogroup')
    before = group.read_text().split()[2:] if group.exists() else []
    if before:
        group.write_text(str(NICE))
    try:
        yield
    finally:
        if before:
            group.write_text(before[0])


def wait_for_three_replicas():
    wait_for('three replicas', lambda: (r := others[0].attempt('dfs status'))[0] == 0 and '3 verified replicas' in r[1], GUEST_PATIENCE_S,
             lambda: others[0].attempt('dfs status')[1])


o = arguments(__doc__)
c = Checks()
system_files()
with guest_network(c) as network, high_priority(), SystemdHost(o.dfs, network, 'first') as first:
    others = [Container(network) for _ in range(2)]
    first.finish_boot()
    init, *joins = commands('docs/deployment.md', 'Set up three nodes').splitlines()
    token = token_of(first.must(init))
    for node, join in zip(others, joins, strict=True):
        install_by_hand(node, o.dfs)
        status, text = node.attempt(join.replace('TOKEN', token))
        if status != 0:
            raise RuntimeError(f'{text}\n{first.run("top -bn1 | head -20; journalctl -n 60")[1]}')
    device = first.must('cd /srv\n' + commands('docs/deployment.md', 'Create a bucket, a file system and a disk')).split()[-1]
    first.must(f'echo file >/mnt/a; echo disk | dd of={device} conv=fsync; dfs umount /mnt; dfs nbd detach vm1; sync')
    wait_for_three_replicas()

    first.kill()
    other = others[1]
    c.ok('another node has the bucket', 'photos' in wait_for('S3', lambda: (r := other.attempt('dfs ls s3://'))[0] == 0 and r[1]))
    c.equal('the file', other.type('mkdir team; dfs mount team team; cat team/a; dfs umount team').splitlines()[-1], 'file')
    other.type('dfs nbd export vm1 vm1.raw')
    c.equal('and the disk', other.type('head -c 4 vm1.raw'), 'disk')
    first.up()
    c.equal('no unit fails at the next boot', first.finish_boot(), '')
    wait_for_three_replicas()
c.done()
