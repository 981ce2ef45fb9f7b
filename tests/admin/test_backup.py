#!/usr/bin/env python3
"""Tests `dfs backup` and `dfs restore`: what is fetched, what survives a kill, and recovery from the loss of the whole cluster.
scale: every
tier: quick"""
import contextlib
import itertools
import json
import os
import pathlib
import random
import re
import shutil
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import dat
from kit.backup.mirror import Mirror, is_killed_before
from kit.backup.modes import PLAIN, in_both_modes
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.client import BINARY, Client, ask, json_of, metric
from kit.cluster import ReplicaCluster
from kit.dat import key_of, volume_of
from kit.files import directory_digest
from kit.node import Server
from kit.system import run, temp_dir, weed_binary
from kit.tls import TlsDirectory
from kit.wait import wait_for

o = arguments(__doc__)
checks = Checks()
seed = seed_of('backup')


def backup_line(s, directory, *options):
    return [o.dfs, 'backup', '-master=' + ','.join(n.full for n in s.nodes), directory, *options]


def try_backup(s, directory, *options):
    return run(backup_line(s, directory, *options))


def backup(s, directory, *options):
    """The bytes that were fetched."""
    said = []
    try:
        s.wait('a backup', lambda: said.append(try_backup(s, directory, *options)) or said[-1][0] == 0)
    except RuntimeError as e:
        raise RuntimeError(f'{e}\n{said[-1:]}') from None
    return sum(int(n) for _, text in said for n in re.findall(r'(\d+) bytes\.', text))


def says(c, what, result, status, words):
    c.ok(what, result[0] == status and words in result[1], result)


def delete(s, fid):
    s.wait('a delete', lambda: any(v.delete(fid) in (202, 404) for v in s.listed(volume_of(fid))))


def vacuum(s, volume_id):
    def revisions():
        return [v.dats()[volume_id].read_bytes()[4:6] for v in s.servers()]
    before = revisions()
    s.wait('a vacuum', lambda: s.ask_leader('/vol/vacuum?garbageThreshold=0') and all(map(bytes.__ne__, before, revisions())))


def ids_from_blocks(s, query):
    """Ids from a follower and from uploads without an id.  Each source is asked until it has served some from a block."""
    fids, follower = [], s.followers()[0]

    def by_follower():
        before = metric(follower.master, 'dfs_master_block_assigns_total')
        with contextlib.closing(Client(follower.master)) as client:
            fids.extend(x['fid'] for _ in range(40) if 'fid' in (x := json_of(client('GET', '/dir/assign?' + query)[2])))
        return metric(follower.master, 'dfs_master_block_assigns_total') > before

    def by_volume_server():
        before = metric(leader.master, 'dfs_master_assigns_total')
        with contextlib.closing(Client(server.volume)) as client:
            found = [fid for _ in range(40) if (fid := client('PUT', '/submit?' + query, b'x', BINARY)[1].get('x-dfs-fid'))]
        fids.extend(found)
        return metric(leader.master, 'dfs_master_assigns_total') - before < len(found)
    s.wait('a block at a follower', by_follower)
    leader, server = s.leader(), s.assign('000', query)[1]
    s.wait('a block at a volume server', by_volume_server)
    return fids


def all_is_lost(c, mode):
    rng, directory = random.Random(seed), temp_dir() + '/backup'
    with ReplicaCluster(o.dfs, masters=3).up() as s:
        files = s.put_many(30, rng, most_bytes=20000, together=True)
        first, second, *_ = files
        volume_id = volume_of(first)
        c.ok('the first run fetches all', backup(s, directory, *mode.options) > sum(map(len, files.values())))
        files |= s.put_many(2, rng, query='collection=photos')
        delete(s, first)
        files[first] = 404
        c.ok('the second what is new', backup(s, directory, *mode.options) < 15000)
        vacuum(s, volume_id)
        files[second] = rng.randbytes(len(files[second]))
        s.wait('an overwrite', lambda: s.servers()[0].write(second, files[second]) in (201, 204))
        c.ok('a vacuum costs little', backup(s, directory, *mode.options) < 35000)
        source = s.at(json.loads(pathlib.Path(directory, f'{volume_id}.backup').read_text())['Server'])
        c.equal('and gives the same records', dat.content(pathlib.Path(directory, f'{volume_id}.dat')), source.content(volume_id))
        files |= s.put_many(2, rng)
        source.end()
        c.ok('so does another copy', backup(s, directory, *mode.options) < 15000)
        lost = [s.assign('000', f'collection=late&count={n}')[0] for n in (50_000_000, 1)]
        lost += ids_from_blocks(s, 'collection=late&replication=000')
    with ReplicaCluster(o.dfs, masters=3) as s:
        restore = [o.dfs, 'restore', directory, '-dir=' + s.volume_nodes[0].data, '-mdir=' + s[0].mdir]
        says(c, 'a part is restored', run([*restore, f'-volumes={volume_id}']), 0, '1 volume is restored')
        says(c, 'and the rest', done := run(restore), 0, 'volumes are restored')
        says(c, 'its advice leaves dfs.ini aside', done, 0, 'dfs server -conf /dev/null -dir ')
        os.chmod(label := pathlib.Path(directory, 'dfs.backup'), 0)
        plain = ['setpriv', '--bounding-set=-dac_override,-dac_read_search'] if os.geteuid() == 0 else []
        says(c, 'a backup of another user', run([*plain, *restore]), 1, 'no permission')
        label.chmod(0o640)
        for node in [*s.nodes, s.volume_nodes[1]]:
            node.start()
        new = s.put(b'new', '000')
        c.ok('no id comes twice, though an empty server is first', all(f(new) > f(x) for x in lost for f in (key_of, volume_of)), (new, lost))
        c.ok('nor does one from a block', min(map(key_of, ids_from_blocks(s, 'replication=000'))) > max(map(key_of, lost)))
        s.volume_nodes[0].start()
        s.wait('second copies', lambda: s.ask_leader('/vol/repair') and all(len(s.full(v)) == 2 for v in set(map(volume_of, files))))
        for v in s.converge().servers():
            s.wait(f'all files at {v}', lambda v=v: all(v.read(fid) == data for fid, data in files.items()))
        says(c, 'the new store does not spoil the old backup', try_backup(s, directory, *mode.options), 1, 'another cluster')
        s.end()
        says(c, 'nor a restore the new store', run(restore), 1, 'an empty directory')


def a_kill_before_each_rename(c):
    """The run also removes the earlier point, and compacts the volume that was vacuumed."""
    rng, directory = random.Random(seed), temp_dir()
    with ReplicaCluster(o.dfs, servers=1).up() as s:
        first, *_ = s.put_many(5, rng, '000')
        server, volume_id = s.servers()[0], volume_of(first)
        name = f'{volume_id}.dat'
        backup(s, directory, *PLAIN.options)
        old = server.content(volume_id)
        delete(s, first)
        vacuum(s, volume_id)
        s.put_many(2, rng, '000')
        new = server.content(volume_id)
        for n in itertools.count(1):
            copy, data = shutil.copytree(directory, temp_dir() + '/copy'), temp_dir()
            if not is_killed_before(n, backup_line(s, copy)):
                break
            has_new_point = any(pathlib.Path(copy).glob('dfs.points/*2-*[0-9]'))
            says(c, f'killed at {n}, it can be restored', run([o.dfs, 'restore', copy, '-dir=' + data]), 0, 'restored')
            c.equal('as it was or as it is', dat.content(pathlib.Path(data, name)), new if has_new_point else old)
            backup(s, copy)
            c.equal('the next run goes on', (dat.content(pathlib.Path(copy, name)), list(pathlib.Path(copy).glob('*next*'))), (new, []))
            if n == 1:
                says(c, 'an older restore does not pass for it', run([o.dfs, 'restore', copy, '-dir=' + data]), 1, 'earlier restore')
        c.ok('it was killed at several steps', n > 5, n)


def rot_and_absence(c):
    rng, directory = random.Random(seed), temp_dir()
    with ReplicaCluster(o.dfs, server_options=['-scrubDays=0']).up() as s:
        fid, *_ = s.put_many(3, rng, '000')
        dropped = s.put(b'x', '000', 'collection=old')
        server, path = s.listed(volume_of(fid))[0], pathlib.Path(directory, f'{volume_of(fid)}.dat')
        backup(s, directory, *PLAIN.options)
        used, empty = temp_dir(), temp_dir()
        pathlib.Path(used, 'letter').touch()
        c.equal('other files are told of, once', ['is not a backup' in try_backup(s, x)[1] for x in (used, used, empty)], [True, False, False])
        intact = path.read_bytes()
        dat.flip_bit(path, dat.last_records(path)[key_of(fid)])
        says(c, 'rot in the backup is found', run([o.dfs, 'check', directory]), 1, fid)
        says(c, 'and told by a restore', run([o.dfs, 'restore', directory, '-dir=' + temp_dir()]), 1, 'restored as it is')
        says(c, 'fix leaves a backup alone', run([o.dfs, 'fix', directory]), 1, '-verify')
        backup(s, directory, '-verify')
        c.ok('-verify repairs it', path.read_bytes() == intact)
        dat.flip_bit(server.dats()[volume_of(fid)], dat.last_records(path)[key_of(fid)])
        backup(s, directory, '-verify')
        c.ok('bit rot in the cluster does not spread', path.read_bytes() == intact)
        says(c, 'a first run tells of it', try_backup(s, temp_dir()), 1, 'no intact replica of 1 file')
        with open(server.dats()[volume_of(fid)], 'r+b') as f:  # the cookie too, by which a record is known again
            cookie = bytes.fromhex(fid[-8:])
            f.seek(intact.index(cookie))
            f.write(bytes([cookie[0] ^ 1]))
        says(c, 'rot in its mark is refused', try_backup(s, directory, '-verify'), 1, 'no intact replica of 1 file')
        c.ok('and does not spread', path.read_bytes() == intact)
        with open(server.dats()[volume_of(fid)], 'r+b') as f:
            f.write(intact)
        c.equal('a collection goes', ask(s[0].master, '/col/delete?collection=old')[0], 204)
        kept = pathlib.Path(directory, f'old_{volume_of(dropped)}.dat')
        c.ok('the backup had its volume', kept.exists())
        s.wait('that a run removes it', lambda: try_backup(s, directory)[0] == 0 and not kept.exists())
        server.end()
        s.wait('its absence', lambda: not s.listed(volume_of(fid)))
        says(c, 'a volume that is away', try_backup(s, directory, '-prune'), 1, 'NOT complete')
        c.ok('is not pruned', path.read_bytes() == intact)
        before = directory_digest(server.data)
        says(c, 'a data folder takes no backup', try_backup(s, server.data), 1, 'it is a data directory')
        says(c, 'and is none', run([o.dfs, 'restore', server.data, '-dir=' + temp_dir()]), 1, 'dfs.backup')
        c.equal('it is as it was', directory_digest(server.data), before)


def rot_that_no_record_shows(c):
    directory = temp_dir()
    with ReplicaCluster(o.dfs, servers=1).up() as s:
        fid, server = s.assign('000')
        s.wait('a write', lambda: ask(server.volume, '/' + fid, 'PUT', b'x', {'Content-Type': 'image/x-mine'})[0] == 201)
        path, note = (pathlib.Path(directory, f'{volume_of(fid)}.{x}') for x in ('dat', 'backup'))

        def grows(what, *options):
            s.put(b'more', '000')
            backup(s, directory, *options)
            says(c, what, restore(), 0, 'restored')

        def restore():
            return run([o.dfs, 'restore', directory, '-dir=' + temp_dir()])
        backup(s, directory)
        note.write_text(json.dumps({k: v for k, v in json.loads(note.read_text()).items() if 'Crc' not in k}))
        grows('a backup from before the CRCs')
        grows('it is built anew', '-verify')
        grows('and added to')
        for old, new in (b'x-mine', b'x-mind'), (bytes.fromhex(fid[-8:]), b'\1\2\3\4'):
            path.write_bytes(path.read_bytes().replace(old, new))
            says(c, 'a restore tells of it', restore(), 1, 'has changed in the backup')
            says(c, 'and so does -verify', try_backup(s, directory, '-verify'), 1, 'has changed in the backup')
            backup(s, directory)
            says(c, 'which repairs it', restore(), 0, 'restored')
            c.equal('with the records of the cluster', dat.content(path), server.content(volume_of(fid)))


def a_lone_server_loses_volumes(c, mode):
    directory, disk = temp_dir(), pathlib.Path(temp_dir(), 'disk')
    with ReplicaCluster(o.dfs, servers=1) as s:
        server, = s.volume_nodes
        server.options = [*server.options, f'-dir={server.data},{disk}']
        s.up()
        for n in range(4):
            s.put(b'x', '000', f'collection=c{n}')
        backup(s, directory, *mode.options)
        server.end()
        path = next(disk.glob('*.dat'))
        for kind, spoil in (('broken', lambda: path.write_bytes(b'\xff' * 200)), ('broken', path.unlink),
                            ('folder_gone', lambda: shutil.rmtree(disk))):
            spoil()
            s.wait('its absence', lambda: 'server_down' in s[0].get('/cluster/health').get('Kinds', ()))
            server.start()
            s.wait(kind, lambda kind=kind: kind in (kinds := s[0].get('/cluster/health').get('Kinds', ())) and 'server_down' not in kinds,
                   explain=lambda: s[0].get('/cluster/health'))
            says(c, f'{kind}: a first run', try_backup(s, temp_dir(), *mode.options), 1, 'volumes that cannot be saved now')
            options = ['-prune'] if mode is PLAIN else mode.options
            c.ok('nothing is pruned', try_backup(s, directory, *options)[0] == 1 and pathlib.Path(directory, path.name).exists())
            if spoil != path.unlink:  # which leaves no bytes to purge
                c.equal('a purge is not complete either', run([o.dfs, 'purge', '-all', '-master=' + s.masters])[0], 1)
            server.end()
    pathlib.Path(directory, path.name).with_suffix('.vif').unlink()
    says(c, 'a restore does without a .vif', run([o.dfs, 'restore', directory, '-dir=' + temp_dir()]), 1, '4 volumes are restored')
    pathlib.Path(directory, path.name).unlink()
    says(c, 'and warns of a start too early', run([o.dfs, 'restore', directory, '-dir=' + temp_dir()]), 1, 'before you start a server')


def with_keys_and_tls(c):
    site, directory = TlsDirectory(o.dfs), temp_dir()
    server = site.server('-master.growth.copy1=1')
    path = site.put(server.master, b'secret')
    server.end()
    keys = temp_dir()
    run([o.dfs, 'key', 'new'], cwd=keys)
    with open(site.path('security.toml'), 'a') as f:
        f.write(pathlib.Path(keys, 'security.toml').read_text())
    shutil.copy(keys + '/cluster.key', site.directory)
    for cwd, start in ((site.directory, site.server), (keys, lambda: Server(o.dfs, keys, ['-dir=' + server.data, '-acceptWeakerSecurity']))):
        s = start()
        command = [o.dfs, 'backup', '-verify', '-master=' + s.full, directory]
        wait_for('a backup', lambda command=command, cwd=cwd: (r := run(command, cwd=cwd))[0] == 0 and ' 0 volumes' not in r[1])
        c.equal('none without the settings', run(command, cwd=directory)[0], 1)
        points = [o.dfs, 'backup', '-keep=1h', '-master=' + s.full, temp_dir()]
        says(c, 'a recovery point is made', run(points, cwd=cwd), 0, 'is complete')
        wait_for('its report', lambda s=s, cwd=cwd: 'The last backup' in run([o.dfs, 'status', '-master=' + s.full], cwd=cwd)[1])
        s.end()
    says(c, 'the file is there', run([o.dfs, 'show', directory, path]), 0, 'live')


def from_seaweedfs(c):
    directory = temp_dir()
    with ReplicaCluster(o.dfs, servers=1, master_options=['-pulseSeconds=5']) as s:
        server = s.volume_nodes[0].become_weed(weed_binary())
        s.up()
        small, large = (s.put(random.Random(seed).randbytes(size), '000') for size in (100, 50000))
        volume_id = volume_of(large)
        path = pathlib.Path(directory, f'{volume_id}.dat')
        for change in (lambda: None, lambda: s.put(b'more', '000'), lambda: server.write(small, b'other'), lambda: delete(s, small),
                       lambda: vacuum(s, volume_id)):
            change()
            backup(s, directory, *PLAIN.options)
            c.equal('the same records', dat.content(path), server.content(volume_id))
            c.ok('none is stored twice', path.stat().st_size < 60000)
        c.ok('what has not changed is not fetched', backup(s, directory) < 5000)
        c.equal('the earlier points have expired', len(Mirror(o.dfs, s.masters, directory).points()), 1)
        says(c, 'it can be restored', run([o.dfs, 'restore', directory, '-dir=' + temp_dir()]), 0, 'restored, with 2 files')
        corrupt = s.put(random.Random(seed).randbytes(100), '000')
        dat.flip_bit(server.dats()[volume_of(corrupt)], dat.last_records(server.dats()[volume_of(corrupt)])[key_of(corrupt)])
        c.equal('a corrupt blob fails the runs', [try_backup(s, directory)[0] for _ in range(2)], [1, 1])
        c.equal('but points still expire, except for the complete one', len(Mirror(o.dfs, s.masters, directory).points()), 2)


run_cases(checks, [*in_both_modes(all_is_lost, a_lone_server_loses_volumes), with_keys_and_tls,
                   a_kill_before_each_rename, rot_and_absence, rot_that_no_record_shows, from_seaweedfs], 9)
checks.done()
