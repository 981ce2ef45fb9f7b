#!/usr/bin/env python3
"""A data disk is rolled back while no peer can reveal that: on a single node, and while the disks of the other replicas are missing.  It
needs root.
sim: yes"""
import contextlib
import os
import pathlib
import shutil
import signal
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.backup.site import advice_in
from kit.checks import Checks, arguments, run_cases
from kit.cluster import Cluster, ReplicaCluster
from kit.dat import volume_of
from kit.node import empty_directory
from kit.storage.bays import Bays
from kit.system import run, temp_dir
from kit.wait import eventually

MARKED_S = 7  # volume/disks/write_marks.h


def status(s):
    return run([o.dfs, 'status', '-master=' + s.masters])


def snapshot(path):
    """Returns a function that puts it back."""
    copy = shutil.copytree(path, temp_dir(), dirs_exist_ok=True)

    def put_back():
        empty_directory(path)
        shutil.copytree(copy, path, dirs_exist_ok=True)
    return put_back


def check_start(c, s, what, rolled_back=''):
    s.up()
    time.sleep(MARKED_S)
    code, text = status(s)
    c.ok(what, (code == 1 and f"'{rolled_back}' of {s[0].volume} was rolled back" in text) if rolled_back else code == 0, text)


@contextlib.contextmanager
def single_node(layout):
    """Yields the cluster, a file, and the directory that has it."""
    with Bays(2) as bays, Cluster(o.dfs, 1, 'server') as s:
        if layout == 'the master on another disk':
            s[0].data, s[0].mdir = bays.dirs()
        elif layout == 'two data disks':
            s[0].data, s[0].mdir = ','.join(bays.dirs()), None
        fid = s.up().put(b'old', '000')
        yield s, fid, next(x for x in s[0].data.split(',') if os.path.exists(f'{x}/{volume_of(fid)}.dat'))


def a_single_node_loses_writes(c, layout, stop):
    with single_node(layout) as (s, fid, home):
        s.end()
        older = snapshot(home)
        s.up().wait('a write', lambda: s[0].write(fid, b'new') == 201)
        if stop == 'crash':
            time.sleep(MARKED_S)
            s[0].kill()
        s.end()
        newer = snapshot(home)
        older()
        check_start(c, s, 'the status names the directory', home)
        s.wait('a write', lambda: s[0].write(fid, b'later') == 201)
        s.end()
        check_start(c, s, 'also after a write and a restart', home)
        s.end()
        newer()
        check_start(c, s, 'the newer state ends the finding')
        c.equal('and has the file', s[0].read(fid), b'new')
        s.end()
        older()
        check_start(c, s, 'the older state brings it back', home)
        c.equal('the advice works', [run([o.dfs, *words])[0] for words in advice_in(status(s)[1])], [0])
        c.ok('and ends it', eventually(lambda: status(s)[0] == 0), status(s))
        s[0].kill()
        check_start(c, s, 'permanently')


def a_single_node_loses_nothing(c):
    with single_node('one disk') as (s, _, home):
        own, copy = (pathlib.Path(x, 'dfs.written') for x in (home, s[0].mdir))
        changes = {'a snapshot between a write and its mark': own.unlink,
                   'a damaged mark': lambda: own.write_bytes(bytes(48)),
                   'a damaged copy': lambda: (own.unlink(), copy.write_bytes(copy.read_bytes()[:36] + b'\x7f' * 12))}
        for name, change in changes.items():
            s.end()
            change()
            check_start(c, s, name)


def a_disk_is_added_while_another_is_unmounted(c):
    with Bays(2) as bays, ReplicaCluster(o.dfs, servers=1) as s:
        node, disks = s.volume_nodes[0], dict(zip(bays.dirs(), ('hdd', 'ssd')))
        node.use_disks(disks)
        fid = s.up().put(b'old', '000')
        time.sleep(MARKED_S)
        disk = bays.unmount(0)
        node.use_disks({**disks, temp_dir(): 'ssd'})
        node.p.send_signal(signal.SIGHUP)
        s.wait('the reload', lambda: len(s.ask_leader(f'/disk/ls?node={node.volume}').get('Disks', [])) == 3)
        bays.mount(0, disk)
        s.wait('a write', lambda: node.write(fid, b'new') == 201)
        time.sleep(MARKED_S)
        c.ok('that is no rollback', 'rolled back' not in status(s)[1], status(s))


def stop_in_sync(s, fid):
    """The master stops first, so that it marks no replica as stale."""
    s.wait('three replicas', lambda: len(s.full(volume_of(fid))) == 3)
    s[0].end()
    s.end()


def the_other_disks_are_missing(c, spare_servers, when):
    with Bays(2) as bays, ReplicaCluster(o.dfs, servers=3 + spare_servers, master_options=['-repairDelay=2s']) as s:
        outdated, *others = s.volume_nodes[:3]
        for node, path in zip(others, bays.dirs()):
            node.use_disks({path: 'hdd'})
        for node in s[0], outdated, *others:
            node.start()
        fid = s.put(b'old', '002')
        stop_in_sync(s, fid)
        older = snapshot(outdated.data)
        for node, path in zip(others, bays.dirs()):
            node.use_disks({path: 'hdd', temp_dir(): 'hdd'})
        for node in s[0], outdated, *others:
            node.start()
        s.wait('a write', lambda: outdated.write(fid, b'new') == 201)
        s.wait('the copies of dfs.key', lambda: all(os.path.exists(f'{path}/dfs.key') for node in others for path in node.disks))
        stop_in_sync(s, fid)
        older()
        disks = [bays.unmount(i) for i in range(2)]
        s.start()
        time.sleep(20)
        s.command('repair', '-now')
        time.sleep(20)
        c.equal('only other servers get new replicas', set(s.full(volume_of(fid))), {outdated, *s.volume_nodes[3:]})
        words = 'may have the newest replica' if spare_servers < 2 else 'a data directory of'
        c.ok('the status says what waits', words in status(s)[1], status(s))
        c.equal('and suggests no command', advice_in(status(s)[1]), [])
        for i, node in enumerate(others):
            if when == 'at a restart':
                node.end()
            bays.mount(i, None if when == 'never' else disks[i])
            os.makedirs(bays.dirs()[i], exist_ok=True)
        s.start()
        time.sleep(10)
        c.ok('the cluster recovers', eventually(lambda: status(s)[0] == 0 and 'tombstones' not in status(s)[1]), status(s))
        c.equal('the file', {node.read(fid) for node in s.full(volume_of(fid))}, {b'old' if when == 'never' else b'new'})


o = arguments(__doc__)
checks = Checks()
run_cases(checks, [(a_single_node_loses_writes, 'the master on another disk', 'crash'), (a_single_node_loses_writes, 'two data disks', 'crash'),
                   (a_single_node_loses_writes, 'one disk', 'orderly'), a_single_node_loses_nothing,
                   a_disk_is_added_while_another_is_unmounted,
                   *((the_other_disks_are_missing, *x)
                     for x in [(0, 'while it runs'), (0, 'never'), (1, 'at a restart'), (2, 'while it runs')])])
checks.done()
