#!/usr/bin/env python3
"""Between two starts, a directory is removed or forgotten, its record is damaged, an option is forgotten, or the disk of the indexes or of
every master is not mounted.  It needs root.
sim: yes"""
import os
import pathlib
import shutil
import signal
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.backup.site import advice_in
from kit.checks import Checks, arguments, run_cases
from kit.client import ask
from kit.cluster import Cluster, ReplicaCluster
from kit.node import empty_directory
from kit.security.machines import read_dfs_key, write_dfs_key
from kit.storage.bays import Bays
from kit.system import run, temp_dir
from kit.wait import PATIENCE_S, eventually

o = arguments(__doc__)


def status(s):
    return run([o.dfs, 'status', '-master=' + s.masters])


def finding_with(s, words):
    """The paragraph of the status, or ''."""
    return next((x for x in status(s)[1].split('\n\n')[1:] if words in x), '')


def server_with_two_directories(s, uptime_s=0):
    node, dirs = s.volume_nodes[0], [temp_dir(), temp_dir()]
    node.use_disks(dict.fromkeys(dirs, 'hdd'))
    s.up()
    for n in range(4):
        s.put(b'x', '000', f'collection=c{n}')
    time.sleep(uptime_s)
    node.end()
    return node, dirs


def a_directory_is_removed(c):
    with ReplicaCluster(o.dfs, servers=1) as s:
        node, dirs = server_with_two_directories(s)
        shutil.rmtree(dirs[1])
        node.start()
        c.ok('a finding names it', eventually(lambda: finding_with(s, f"'{dirs[1]}' was empty or absent").startswith('AT RISK')), status(s))
        c.ok('so does a warning', any(dirs[1] in x and 'lost its contents' in x for x in node.warnings()), node.warnings())
        c.ok('the other one is not blamed', dirs[0] not in finding_with(s, 'was empty or absent'))
        c.ok('it is used without a step', eventually(lambda: len(node.low_directories()) == 2 and os.listdir(dirs[1])))


def a_directory_is_forgotten(c):
    with ReplicaCluster(o.dfs, servers=1) as s:
        node, dirs = server_with_two_directories(s, 30)  # each then stores how many there are
        node.use_disks({dirs[0]: 'hdd'})
        for how in 'with the state of the master', 'at the next start, without that state':
            s.start()
            c.ok(f'{how}: a finding names it', eventually(lambda: finding_with(s, f"-dir lacks '{dirs[1]}'").startswith('AT RISK')), status(s))
            c.equal('no command is suggested', advice_in(status(s)[1]), [])
            s.end()
            empty_directory(s[0].mdir, keep='dfs.key')
        s.start()
        c.ok('an operator can still give it up', eventually(lambda: s.command('repair', '-now') and status(s)[0] == 0), status(s))
        c.ok('which leaves a note', finding_with(s, dirs[1]).startswith('Note'), status(s))
        node.end()
        os.rename(dirs[1], os.path.join(temp_dir(), 'old'))
        node.start()
        c.ok('the advice for a removal on purpose ends it', eventually(lambda: status(s)[0] == 0) and dirs[1] not in status(s)[1], status(s))


def a_forgotten_directory_returns(c):
    with ReplicaCluster(o.dfs, servers=1) as s:
        node, dirs = server_with_two_directories(s)
        node.use_disks({dirs[0]: 'hdd'})
        node.start()
        s.wait('the finding', lambda: finding_with(s, dirs[1]))
        node.use_disks(dict.fromkeys(dirs, 'hdd'))
        node.p.send_signal(signal.SIGHUP)
        c.ok('a reload ends the finding', eventually(lambda: status(s)[0] == 0 and dirs[1] not in status(s)[1]), status(s))


def a_record_is_damaged(c):
    with ReplicaCluster(o.dfs, servers=1) as s:
        node, dirs = server_with_two_directories(s)
        path = pathlib.Path(dirs[0], 'dfs.directories')
        for how, damage in ('a changed letter', lambda x: x.replace(b'dfs-', b'dgs-', 1)), ('a short file', lambda x: x[:40]), ('', bytes):
            path.write_bytes(damage(path.read_bytes()))
            s.up()
            node.end()
            c.equal(f'{how or "the new file"}: warnings', node.last_log_text().count(f"'{path}' is damaged"), int(bool(how)))


def the_master_directory_is_forgotten(c, place):
    with Cluster(o.dfs, 1, 'server') as s:
        node, state_dir = s[0], s[0].mdir
        node.options += [f'-volume.journalDir={state_dir}'] * (place == 'in the journal directory')
        s.up()
        run([o.dfs, 'collection', 'set', '-master=' + s.masters, 'scans', '-quota=7g'])
        node.end()
        node.mdir = None
        for start in 'first', 'second':
            s.up()
            c.ok(f'{start} start: the state is there', '7.0GiB' in run([o.dfs, 'collection', 'ls', '-master=' + s.masters])[1])
            c.ok('the status names the option', eventually(lambda: finding_with(s, f'without -master.dir={state_dir}')), status(s))
            node.end()
        if place != 'alone':
            return
        original, node.data = node.data, shutil.copytree(node.data, os.path.join(temp_dir(), 'copy'))
        shutil.copy(f'{state_dir}/dfs.key', node.data)
        s.up()
        c.ok('a copy of the data directory gets a state of its own', os.path.exists(f'{node.data}/state'))
        node.end()
        node.data = original
        for name in 'state', 'raft', 'dfs.key':
            shutil.move(f'{state_dir}/{name}', original)
        s.up()
        c.ok('the advice for a removal on purpose keeps the state', '7.0GiB' in run([o.dfs, 'collection', 'ls', '-master=' + s.masters])[1])
        c.ok('and ends the finding', eventually(lambda: status(s)[0] == 0) and not finding_with(s, '-master.dir'), status(s))


def the_directory_with_the_masters_state_is_forgotten(c):
    with Cluster(o.dfs, 1, 'server') as s:
        node, second = s[0], temp_dir()
        first, node.mdir = node.data, None
        node.options.append(f'-dir={first},{second}')
        s.up()
        run([o.dfs, 'collection', 'set', '-master=' + s.masters, 'scans', '-quota=7g'])
        node.end()
        node.options[-1] = f'-dir={second}'
        node.start()
        c.ok('the status names it', eventually(lambda: finding_with(s, f'without -master.dir={first}')), status(s))
        c.ok('the state is there', '7.0GiB' in run([o.dfs, 'collection', 'ls', '-master=' + s.masters])[1])
        node.end()
        node.options[-1] = f'-dir={second},{first}'
        s.up()
        c.ok('and also in another order', '7.0GiB' in run([o.dfs, 'collection', 'ls', '-master=' + s.masters])[1])
        c.ok('which is no forgotten option', eventually(lambda: status(s)[0] == 0) and 'without -master.dir' not in status(s)[1], status(s))


def the_index_disk_is_missing(c):
    with Bays(1) as bays, ReplicaCluster(o.dfs, servers=1) as s:
        node, indexes = s.volume_nodes[0], bays.dirs()[0]
        os.mkdir(indexes)
        node.options.append(f'-dir.idx={indexes}')
        fid = s.up().put(b'x', '000')
        node.end()
        index = min(pathlib.Path(node.data).glob('*.idx'))
        shutil.move(index, indexes)
        disk = bays.unmount(0)
        node.start()
        c.ok('while it has an index, the server does not start', eventually(lambda: node.p.poll() == 1), node.last_log_text())
        c.ok('it names the directory, and rebuilds nothing', f"index directory '{indexes}'" in node.last_log_text() and not index.exists())
        node.abort()
        bays.mount(0, disk)
        s.up()
        s.wait('the move of the index', lambda: node.read(fid) == b'x')
        node.end()
        bays.unmount(0)
        node.start()
        c.ok('afterwards the disk is not needed', eventually(lambda: node.read(fid) == b'x'))


def every_master_lacks_its_disk(c):
    with Bays(3) as bays, Cluster(o.dfs, 3, 'server') as s:
        for node, path in zip(s.nodes, bays.dirs('master')):
            node.mdir = path
        s.up().wait('the copies of dfs.key', lambda: all(os.path.exists(f'{node.data}/dfs.key') for node in s.nodes))
        s.end()
        disks = [bays.unmount(i) for i in range(3)]
        for node in s.nodes:
            node.start()
        for node in s.nodes:
            c.ok(f'the disk of {node} is named', eventually(lambda node=node: 'mount it again' in finding_with(s, node.mdir)), status(s))
        c.ok('it does not ask for a start', 'Start the masters' not in status(s)[1] and status(s)[0] == 2, status(s))
        c.equal('no master is ready', {ask(node.master, '/readyz', timeout=PATIENCE_S)[0] for node in s.nodes}, {503})
        for i, disk in enumerate(disks):
            bays.mount(i, disk)
        c.ok('the masters start when the disks return', eventually(lambda: status(s)[0] == 0), status(s))
        c.equal('a clean stop', s.end(), {})


def a_second_directory_has_another_key(c):
    with ReplicaCluster(o.dfs, servers=1) as s:
        node, dirs = server_with_two_directories(s)
        own, spare = read_dfs_key(f'{dirs[0]}/dfs.key'), f'{dirs[1]}/dfs.key'
        foreign = write_dfs_key(spare, [os.urandom(32)])
        s.up()
        c.ok('a warning names the file of another cluster', eventually(lambda: any(spare in x for x in node.warnings())), node.warnings())
        node.end()
        c.ok('that file is unchanged', read_dfs_key(spare) == foreign)
        for whose, keys, fields in ('an old copy', [os.urandom(32)], {'secret': own.secret}), ("another node's copy", own.keys, {}):
            write_dfs_key(spare, keys, **fields)
            s.up()
            c.ok(f'{whose} is replaced', eventually(lambda: read_dfs_key(spare) == read_dfs_key(f'{dirs[0]}/dfs.key')))
            node.end()


def a_recovery_replaces_both_keys(c):
    with Cluster(o.dfs, 1, 'server') as s:
        node, first, second = s[0], s[0].data, temp_dir()
        node.data, node.mdir = f'{first},{second}', None
        s.up().wait('the copy of dfs.key', lambda: read_dfs_key(f'{second}/dfs.key'))
        node.end()
        old = read_dfs_key(f'{second}/dfs.key')
        pathlib.Path(first, 'dfs.key').write_bytes(b'damaged')
        node.options.append('-master.recover')
        node.start()
        c.ok('the copy has the new key', eventually(lambda: read_dfs_key(f'{second}/dfs.key').keys != old.keys), node.last_log_text())


def a_directory_is_of_another_cluster(c):
    def contents(directories):
        return {x: x.read_bytes() for path in directories for x in pathlib.Path(path).glob('dfs.*') if x.is_file()}
    with ReplicaCluster(o.dfs, servers=1) as other:
        foreign = server_with_two_directories(other)[1]
    with ReplicaCluster(o.dfs, servers=1) as s:
        node, dirs = server_with_two_directories(s)
        node.use_disks(dict.fromkeys([dirs[0], foreign[0]], 'hdd'))
        before = contents(node.disks)
        node.start()
        c.ok('the server does not start', eventually(lambda: node.p.poll() == 1), node.last_log_text())
        c.ok('it names both', f"'{dirs[0]}' and '{foreign[0]}' belong to different clusters" in node.last_log_text())
        c.ok('their keys and records are unchanged', before and contents(node.disks) == before)
        node.abort()


def a_foreign_journal_directory_moves(c):
    with Bays(3) as bays, Cluster(o.dfs, 1, 'server') as s:
        node, dirs = s[0], bays.dirs()
        for path in dirs:
            os.mkdir(path)
        node.data = ','.join(dirs[:2])
        node.options.append(f'-volume.journalDir={dirs[2]}')
        fid = s.up().put(b'x', '000')
        node.end()
        pathlib.Path(dirs[2], 'dfs.cluster').write_text('12345678-1234-4234-8234-123456789abc 1 1\n')
        bays.exchange(1, 2)
        node.start()
        c.ok('the server follows the disks, and serves', eventually(lambda: node.read(fid) == b'x'), node.last_log_text())


checks = Checks()
run_cases(checks, [a_directory_is_removed, a_directory_is_forgotten, a_forgotten_directory_returns, a_record_is_damaged,
                   (the_master_directory_is_forgotten, 'alone'), (the_master_directory_is_forgotten, 'in the journal directory'),
                   the_directory_with_the_masters_state_is_forgotten,
                   the_index_disk_is_missing, every_master_lacks_its_disk, a_second_directory_has_another_key,
                   a_recovery_replaces_both_keys, a_directory_is_of_another_cluster, a_foreign_journal_directory_moves])
checks.done()
