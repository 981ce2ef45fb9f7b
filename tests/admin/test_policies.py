#!/usr/bin/env python3
"""`dfs collection set`: a policy governs new files, limits a collection's size, and survives elections and restores.
sim: yes"""
import os
import pathlib
import shutil
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.backup.modes import journals_file
from kit.checks import Checks, arguments, run_cases
from kit.client import ask, form, json_of, metric
from kit.cluster import ReplicaCluster
from kit.manual import commands
from kit.nbd import Disks, Gateway
from kit.node import Master, Server
from kit.s3.servers import S3Gateway, S3Server
from kit.system import ROOT, run, temp_dir


def dfs(s, *words):
    return run([o.dfs, *words, '-master=' + s.masters])


def set_policy(s, *words):
    """The output of a change that must succeed.  The first policy is rejected while a master seems to be down."""
    return s.wait(f'the policy {words}', lambda: (r := dfs(s, 'collection', 'set', *words))[0] == 0 and r[1],
                  explain=lambda: dfs(s, 'collection', 'set', *words)[1])


def policy_of(s, collection):
    return s.wait('the policy', lambda: 'Policy' in (doc := s.ask_leader('/col/policy?collection=' + collection)) and doc)['Policy']


def volume_of(fid):
    return int(fid.split(',')[0])


def settings_of(s, fid):
    """The replication and the ttl in the superblock of the file's volume."""
    path = s.wait('the volume', lambda: next((v.made_dats()[volume_of(fid)] for v in s.servers() if volume_of(fid) in v.made_dats()), None))
    block = path.read_bytes()[:4]
    return f'{block[1]:03d}', f'{block[2]}{" mhdwMy"[block[3]]}' if block[2] else ''


def assign_reason(master, collection):
    return ask(master.master, '/dir/assign?collection=' + collection)[1].get('x-dfs-reason')


def findings(s, kind):
    return [f for f in s.ask_leader('/cluster/health').get('Findings', []) if f['Kind'] == kind]


def wrong_changes_are_rejected_in_one_line(c):
    with ReplicaCluster(o.dfs, servers=2).up() as s:
        s.put(b'x', '000', f'collection=photos&dataNode={s.volume_nodes[0].volume}')
        for words, status, cause in (
                (['photos'], 2, '-replication'), (['photos', '-quota=1x'], 2, 'size'), (['photos', '-ttl=3q'], 2, 'time to live'),
                (['photos', '-replication=abc'], 2, 'placement'), (['-quota=1g'], 2, 'name one collection'),
                (['photos', '-quota=', '-ttl=1d'], 2, "'-quota' needs a value"), (['photos', '-ttl=400d'], 2, 'at most 255'),
                (['a b\n', '-quota=1g'], 1, 'invalid collection name'), (['photos', '-disk=nvme'], 1, 'known types: hdd'),
                (['photos', '-replication=002', '-force'], 1, 'cannot store replication 002'), (['photos', '-replication=010'], 1, 'rack')):
            got, said = dfs(s, 'collection', 'set', *words)
            c.ok(f'{words}', got == status and cause in said and said.count('\n') == 1, (got, said))
        path = '/col/policy?collection=photos&'
        c.equal('an empty value is not 000', ask(s[0].master, path + 'replication=&apply=true', 'POST')[0], 400)
        c.equal('a request without apply is a dry run', ask(s[0].master, path + 'quota=1', 'POST')[0], 200)
        said = dfs(s, 'collection', 'set', 'photos', '-replication=001', '-dryRun')[1]
        c.ok('a dry run states the effect', '1 volume' in said and 'would be converted' in said, said)
        c.ok('a mistyped name is evident', "no collection is named 'phots'" in dfs(s, 'collection', 'set', 'phots', '-ttl=1d', '-dryRun')[1])
        set_policy(s, 'photos', '-quota=none')


def the_policy_governs_every_path(c):
    with ReplicaCluster(o.dfs, masters=3, servers=2).up() as s:
        old = s.put(b'old', '000', 'collection=photos')
        c.ok('the command follows the conversion', 'All volumes' in set_policy(s, 'photos', '-replication=001', '-ttl=3d'))
        c.equal('the old volume has two replicas', len(s.full(volume_of(old))), 2)
        for master in s.nodes:
            s.wait(f'a change through {master}',
                   lambda m=master: ask(m.master, '/col/policy?collection=photos&ttl=3d&apply=true', 'POST')[0] == 200)
        for master in s.nodes:
            fids = {a['fid'] for _ in range(30) if 'fid' in (a := master.assign('collection=photos&replication=000'))}
            c.equal(f'assigns at {master}', {settings_of(s, fid) for fid in fids}, {('001', '3d')})
        body, headers = form(b'x')
        for name, address, path in (('/submit', s[0].master, '/submit'), ('an upload without an id', s.servers()[0].volume, '/submit')):
            fid = s.wait(name, lambda a=address, p=path: json_of(ask(a, p + '?collection=photos&ttl=1y', 'POST', body, headers)[2]).get('fid'))
            c.equal(name, settings_of(s, fid), ('001', '3d'))
        c.equal('a shorter ttl is kept', settings_of(s, s.put(b'x', '000', 'collection=photos&ttl=1h')), ('001', '1h'))
        fid, server = s.assign('000', 'collection=photos&ttl=1y')
        s.wait('an upload with a longer ttl', lambda: server.write(fid + '?ttl=1y', b'x') == 201)
        before = set(s.sets())
        s.wait('a growth', lambda: s.ask_leader('/vol/grow?count=1&collection=photos&replication=000').get('count'))
        grown = s.wait('its set', lambda: set(s.sets()) - before)
        c.equal('/vol/grow', {settings_of(s, f'{v},') for v in grown}, {('001', '3d')})
        c.equal('other collections are not affected', settings_of(s, s.put(b'x', '000')), ('000', ''))
        c.ok('removing a ttl says what remains', 'still expire' in set_policy(s, 'photos', '-ttl=none'))
        c.equal('only the named field changes', policy_of(s, 'photos'), {'Replication': '001'})
        s.wait('the removal', lambda: ask(s.leader().master, '/col/delete?collection=photos')[0] in (204, 400))
        c.equal('a dropped collection keeps its policy', policy_of(s, 'photos'), {'Replication': '001'})
        set_policy(s, 'photos', '-replication=none')
        c.equal('a policy without fields is removed', s.ask_leader('/col/policy').get('Policies', []), [])


def a_quota_holds_through_failures(c):
    with ReplicaCluster(o.dfs, masters=3, servers=2).up() as s:
        set_policy(s, 'photos', '-quota=1m')
        early, server = s.assign('000', 'collection=photos')
        big = s.put(b'x' * (1536 << 10), '000', 'collection=photos')
        s.wait('the quota at every master', lambda: all(assign_reason(m, 'photos') == 'quota' for m in s.nodes))
        s.wait('the quota at the volume server', lambda: server.write(early, b'x') == 406)
        source = pathlib.Path(temp_dir(), 'f')
        source.write_bytes(b'x')
        status, said = run([o.dfs, 'upload', '-master=' + s.masters, '-collection=photos', str(source)])
        c.ok('the error says all', status == 1 and all(x in said for x in ("'photos'", '1.5 MiB', '1.0 MiB', 'one heartbeat',
                                                                           'dfs collection set -quota SIZE photos')), said)
        s.wait('the finding', lambda: findings(s, 'quota'))
        s.wait('the metric', lambda: metric(s.leader().master, 'dfs_master_collection_quota_bytes', {'collection': 'photos'}) == 1 << 20)
        s.put(b'other collections take files', '000')

        holder = s.full(volume_of(big))[0].kill()
        s.wait('the loss of the server', lambda: holder.volume not in s.leader().nodes())
        c.ok('offline volumes count', s.holds(lambda: 'fid' not in s[0].assign('collection=photos'), 3))
        for master in s.nodes:
            master.restart()
        s.wait('the quota under masters that never saw the volume', lambda: assign_reason(s.leader(), 'photos') == 'quota')
        c.ok('which goes on holding', s.holds(lambda: 'fid' not in s[0].assign('collection=photos'), 3))
        holder.start()
        s.wait('a delete', lambda: holder.delete(big) in (202, 404) and holder.read(big) == 404)
        s.put(b'a delete frees the quota without a vacuum', '000', 'collection=photos')
        s.wait('the end of the finding', lambda: not findings(s, 'quota'))
        set_policy(s, 'photos', '-quota=0')
        c.equal('-quota 0 removes it', policy_of(s, 'photos'), {})


def a_quota_stops_every_upload_and_nothing_else(c):
    with ReplicaCluster(o.dfs, servers=2).up() as s:
        fid, server = s.assign('000', 'collection=photos&count=3')
        s.wait('two writes', lambda: all(server.write(x, b'x' * 2000) in (201, 204) for x in (fid, fid + '_1')))
        set_policy(s, 'photos', '-quota=1k')
        s.wait('the quota at the volume server', lambda: server.write(fid, b'x' * 2000) == 406)
        body, headers = form(b'x')
        for name, address, path in (('an id of a range', server.volume, f'/{fid}_2'), ('a range', s[0].master, '/dir/assign?count=9&'),
                                    ('/submit', s[0].master, '/submit?'), ('an upload without an id', server.volume, '/submit?')):
            status, head, text = ask(address, path + 'collection=photos' * ('?' in path), 'POST', body, headers)
            c.equal(name, (status, head.get('x-dfs-reason'), b'quota exceeded' in text), (406, 'quota', True))
        c.ok('a conversion', 'All volumes' in set_policy(s, 'photos', '-replication=001'))
        s.wait('a delete', lambda: server.delete(fid) in (202, 404) and server.read(fid) == 404)
        s.wait('an undo', lambda: dfs(s, 'undo', fid) and all(v.read(fid) == b'x' * 2000 for v in s.servers()))
        c.equal('the quota was reached throughout', assign_reason(s[0], 'photos'), 'quota')


def a_backup_carries_the_policies(c):
    with ReplicaCluster(o.dfs, servers=1).up() as s:
        s.put(b'x', '000', 'collection=photos')
        set_policy(s, 'photos', '-replication=000', '-disk=hdd', '-ttl=2y', '-quota=1t')
        set_policy(s, '', '-quota=5g')
        backup = temp_dir()
        s.wait('a backup', lambda: dfs(s, 'backup', backup)[0] == 0, explain=lambda: dfs(s, 'backup', backup)[1])
    server = Server(o.dfs, wait=False).abort()
    damaged = journals_file(backup)
    intact = damaged.read_bytes()
    damaged.write_bytes(intact[:-5] + b'?' + intact[-4:])
    status, said = run([o.dfs, 'restore', '-dir=' + temp_dir(), backup])
    c.ok('a damaged file stops the restore', status == 1 and damaged.name in said, said)
    damaged.write_bytes(intact)
    status, said = run([o.dfs, 'restore', '-dir=' + temp_dir(), '-volumes=1', backup])
    c.ok('-volumes restores the files without the policies', status == 0 and '1 file' in said and 'policies' not in said, said)
    server.data = temp_dir()
    status, said = run([o.dfs, 'restore', '-dir=' + server.data, backup])
    c.ok('the restore', status == 0 and '2 collections' in said, said)
    for start in ('first', 'second'):
        server.start().wait_ready()
        listed = {p['Collection']: {k: v for k, v in p['Policy'].items() if k != 'UsedBytes'} for p in server.get('/col/policy')['Policies']}
        c.equal(f'the policies at the {start} start', listed,
                {'': {'QuotaBytes': 5 << 30}, 'photos': {'Replication': '000', 'Disk': 'hdd', 'Ttl': '2y', 'QuotaBytes': 1 << 40}})
        server.wait('a write', lambda: server.put(b'y', assign='collection=photos'))
        server.abort()


def the_manual_works(c):
    with ReplicaCluster(o.dfs, servers=3).up() as s:
        s.put(b'x', '000', 'collection=photos')
        directory = temp_dir()
        os.symlink(os.path.abspath(o.dfs), f'{directory}/dfs')
        status, said = run(['bash', '-ec', commands('docs/administration.md', "Set a collection's policy")],
                           env={'PATH': f'{directory}:{os.environ["PATH"]}', 'DFS_MASTER': s.masters})
        c.ok('the commands', status == 0 and policy_of(s, 'photos') == {'Replication': '002'}, said)


def the_gateway_collections_take_no_limits(c):
    with S3Server(o.dfs) as server:
        server.start().wait_serving()
        for collection in ('dfs-log', 'dfs-data', 's3'):
            for setting in ('-ttl=1d', '-quota=1g'):
                status, said = dfs(server, 'collection', 'set', collection, setting, '-force')
                c.ok(f'{collection} {setting}', status == 1 and 'cannot have' in said, said)


def disks_and_buckets_follow_a_replication(c):
    with ReplicaCluster(o.dfs, servers=2).up() as s, S3Gateway(o.dfs, s.masters).up() as endpoint, endpoint.client() as s3:
        Disks(o.dfs, s.masters).create('vm1', '16m', '000')
        with Gateway(o.dfs, s.masters).start() as gateway, gateway.attach('vm1') as disk:
            s.wait('a bucket', lambda: s3.put('photos').status in (200, 409))
            for i, replication in enumerate(('000', '001', '000')):
                for collection in ('dfs-log', 'dfs-data', 's3'):
                    set_policy(s, collection, '-replication=' + replication)
                disk.write(i << 20, bytes([i + 1]) * (1 << 20))
                s.wait('an object', lambda n=i: s3.put('photos', str(n), bytes([n + 1]) * (1 << 20)).status == 200)
                s.wait(f'replication {replication}', lambda r=replication: {len(x['Full']) for x in s.sets().values()} == {int(r) + 1})
            written = b''.join(bytes([i + 1]) * (1 << 20) for i in range(3))
            c.ok('the disk', disk.read(0, 3 << 20) == written)
            c.ok('the objects', b''.join(s3.get('photos', str(i)).body for i in range(3)) == written)


def a_quota_from_before_s3_does_not_stop_it(c):
    with ReplicaCluster(o.dfs, servers=1).up() as s:
        for collection in ('dfs-log', 'dfs-data', 's3'):
            set_policy(s, collection, '-quota=1', '-ttl=1m')
        with S3Gateway(o.dfs, s.masters).up() as gateway, gateway.client() as s3:
            c.equal('requests', [s3.put('photos').status, *(s3.put('photos', str(i), bytes(1 << 20)).status for i in range(3))], [200] * 4)
        c.equal('the policy is not enforced', policy_of(s, 's3'), {})


def a_huge_quota_does_not_stop_backups(c):
    with ReplicaCluster(o.dfs, servers=1).up() as s:
        s.put(b'x', '000', 'collection=photos')
        set_policy(s, 'photos', '-replication=000')
        s.wait('the quota', lambda: ask(s[0].master, f'/col/policy?collection=photos&quota={2**64 - 1}&apply=true', 'POST')[0] == 200)
        c.equal('the quota is shown as a number that JSON parsers accept', policy_of(s, 'photos')['QuotaBytes'], 2**63 - 1)
        status, said = dfs(s, 'backup', temp_dir())
        c.ok('the backup can read the policies', status == 0, said)


def the_first_format_is_opened(c):
    directory = temp_dir()
    master = Master(o.dfs, directory, wait=False).abort()
    shutil.rmtree(master.mdir, ignore_errors=True)
    shutil.copytree(f'{ROOT}/tests/fixtures/released/policies', master.mdir)
    listed = master.start().wait('the policies', lambda: master.get('/col/policy').get('Policies'))
    master.abort()
    c.equal('the policies', {p['Collection']: p['Policy'].get('QuotaBytes') or p['Policy'] for p in listed},
            {'photos': {'Replication': '000', 'Disk': 'hdd', 'Ttl': '2y'}, '': 5 << 30})


o = arguments(__doc__)
checks = Checks()
run_cases(checks, [wrong_changes_are_rejected_in_one_line, the_policy_governs_every_path, a_quota_holds_through_failures,
                   a_quota_stops_every_upload_and_nothing_else, a_backup_carries_the_policies, the_manual_works,
                   disks_and_buckets_follow_a_replication,
                   the_gateway_collections_take_no_limits, a_quota_from_before_s3_does_not_stop_it,
                   the_first_format_is_opened, a_huge_quota_does_not_stop_backups], at_once=4)
checks.done()
