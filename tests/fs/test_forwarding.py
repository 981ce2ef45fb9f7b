#!/usr/bin/env python3
"""A mount that cannot reach its holder works through another gateway, with the rights of its own key.  test_forwarding_faults.py has the
longer cases.
sim: yes"""
import errno
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import simulation
from kit.checks import Checks, arguments, run_cases
from kit.fs import peer
from kit.fs.forwarding import LIMIT_S, Forwarded, block, exchange, new_mount, pass_broken_links, seconds_of, start, three_nodes
from kit.fs.relay_nodes import FILE_BYTES
from kit.fs.relays import READ
from kit.system import run

o = arguments(__doc__)
EINVAL, EREADONLY, EUNSUPPORTED, ESTALE, EDENIED = -1, -8, -21, -22, -24  # needle/err.h
LAYOUT, UNLINK, ADD_KEY = 14, 18, 70  # net/pb/fs.proto
ROOT = 1 << 24


def a_mount_with_a_key_passes_broken_links(c):
    pass_broken_links(c, o.dfs, True)


def a_mount_starts_without_its_holder(c):
    with three_nodes(o.dfs) as s:
        other = start(new_mount(s, True))
        for has_key, partition in (True, 1), (False, 1), (False, 0):
            mount = new_mount(s, has_key)
            block(s, mount, s.holder(partition))
            took_s = seconds_of(lambda m=mount: exchange(start(m), other))
            c.ok(f'{"with" if has_key else "without"} a key, and without the holder of fs/{partition}', took_s < LIMIT_S, took_s)
        host = s.new_host('a')
        simulation.impair_link(host, s.holder(0).host, s.holder(0).peer_port)
        status, text = run([o.dfs, 'fs', 'create', 'second'], env={'SIM_HOST': host, 'DFS_MASTER': s.masters})
        c.ok('a command creates a file system', status == 0, text)


def a_forwarder_lends_no_rights(c):
    with three_nodes(o.dfs) as s:
        relay = s.relay()
        s.admin.create('home/team')
        s.keyed_mount().calls.write_file('secret', b'top' * 30000)
        whole, reader, tenant = (Forwarded(x, relay) for x in (s.key, s.admin.new_key('home', '-readOnly'), s.admin.new_key('home/team')))
        inode = peer.fields_of(whole.lookup(ROOT, b'secret')[4])[1]
        needle = peer.fields_of(peer.fields_of(whole.call({**whole.header, LAYOUT: {1: inode, 3: 1}})[5])[3])
        c.equal('a key of the file system reads', whole.task({1: READ, 2: needle, 4: 3}), (0, b'top'))
        c.ok("a subvolume's key gets no layout outside it", 5 not in tenant.call({**tenant.header, LAYOUT: {1: inode, 3: 1}}))
        c.equal("and cannot use another's proof", tenant.read(needle), EINVAL)
        c.equal('a read-only key writes nothing', [reader.write(n)[0] for n in (4, FILE_BYTES)], [EREADONLY] * 2)
        c.equal('and removes nothing', reader.call({**reader.header, UNLINK: {1: ROOT, 2: b'secret'}})[1], errno.EROFS)
        c.equal('no key makes a key', whole.call({**whole.header, ADD_KEY: {}})[1], errno.EPERM)
        kinds = peer.HEARTBEAT, peer.OFFER, peer.MARK, peer.ADMIT
        c.equal('or acts as a gateway', [whole.send(x, bytes(13))[1] for x in kinds], [EUNSUPPORTED] * 4)

        request = whole.write_request(4, whole.window())
        others = [Forwarded(s.key, g) for g in s.gateways]
        c.equal('a write runs once, on whichever way', [x.post(request)[1] for x in (whole, *others)], [0] + [ESTALE] * 3)
        c.equal('a changed body is rejected', whole.post(request[:-1] + bytes([request[-1] ^ 1])), 403)
        others[0].partition = 0
        c.equal('and so is another partition', others[0].send(peer.LOCATE), 403)

        own = tenant.write()[1]
        c.equal('before its removal a key reads', tenant.read(own), 0)
        s.admin.must('key', 'rm', 'home', f'{tenant.id:016x}')
        codes = [tenant.read(own), tenant.open_session(), *(tenant.post(tenant.write_request(n, 1))[1] for n in (4, FILE_BYTES))]
        c.equal('afterwards it does nothing', codes, [EDENIED] * 4)


checks = Checks()
if not simulation.ACTIVE:
    checks.skip_all('it needs the hosts of the simulation')
run_cases(checks, [a_mount_with_a_key_passes_broken_links, a_mount_starts_without_its_holder, a_forwarder_lends_no_rights])
checks.done()
