#!/usr/bin/env python3
"""`dfs node ls`, `disk ls`, `volume ls` and `collection ls`, their HTTP calls, and the collections and versions on the master's page.
scale: asan
"""
import html
import json
import os
import pathlib
import shlex
import shutil
import subprocess
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.client import ask
from kit.cluster import ReplicaCluster
from kit.manual import commands
from kit.mixed import MixedCluster
from kit.node import Server
from kit.system import run, small_disk, temp_dir
from kit.wait import PATIENCE_S

o = arguments(__doc__)
checks = Checks()
EMPTY_VOLUME = bytes([3, 0, 0, 0, 0, 0, 0, 0])
WORDS = run([o.dfs, 'version'])[1].split()


def dfs(masters, what, *words):
    """(exit status, output, errors) of `dfs WHAT ls`."""
    p = subprocess.run([o.dfs, what, 'ls', f'-master={masters}', '-timeout=60s', *words], capture_output=True, text=True,
                       timeout=PATIENCE_S, check=False)
    return p.returncode, p.stdout, p.stderr


def entries(masters, what, *words):
    """The entries that -json prints, or [] if the command fails."""
    status, out, _ = dfs(masters, what, '-json', *words)
    return json.loads(out)[what.capitalize() + 's'] if status == 0 else []


def rows(masters, what, *words):
    """The table, as a {heading: cell} for each row."""
    lines = [shlex.split(line) for line in dfs(masters, what, *words)[1].splitlines()]
    return [dict(zip(lines[0], line, strict=True)) for line in lines[1:]]


def states(found, key):
    return {e.get(key): ','.join([e['State'], *e['Conditions']]) for e in found}


def becomes(c, s, what, probe, want):
    s.wait(what, lambda: probe() == want, explain=lambda: f'{probe()} instead of {want}')
    c.ok(what, True)


def volume_of(fid):
    return int(fid.split(',')[0])


def pages(master, path, array):
    """The entries of an HTTP list, in pages of one."""
    found, after = [], ''
    while True:
        page = master.get(f'{path}?limit=1&after={after}')
        found += page[array]
        if not (after := page.get('Next')):
            return found


def a_healthy_cluster(c):
    with ReplicaCluster(o.dfs, servers=['r1', 'r1', 'dc2/r2']) as s:
        a, b, far = s.volume_nodes
        directories = [far.data, temp_dir()]
        far.data, far.options = ','.join(directories), [*far.options, '-disk=hdd,ssd', '-diskReads=slow', '-diskFlushes=fast']
        b.options = [*b.options, '-diskReads=fast', '-diskFlushes=slow']
        m = s.up().masters
        pair = volume_of(s.put(b'x' * 100_000, '001', 'collection=photos'))
        fast = [s.put(b'y' * 1000, '000', 'collection=logs&disk=ssd&ttl=3d') for _ in range(4)]
        plain = volume_of(s.put(b'z', '000', f'dataNode={a.volume}'))
        far.delete(fast[0])
        s[0].assign('collection=refused&replication=200')
        becomes(c, s, 'the files of each collection, the largest first',
                lambda: [(e['Collection'], e['Files'], e['Replications']) for e in entries(m, 'collection')],
                [('photos', 1, ['001']), ('logs', 3, ['000']), ('', 1, ['000'])])
        c.equal('other orders', [[r['COLLECTION'] for r in rows(m, 'collection', '-sort', by)] for by in ('files', 'name')],
                [['logs', '', 'photos'], ['', 'logs', 'photos']])
        size = os.path.getsize(os.path.join(a.data, f'photos_{pair}.dat'))
        becomes(c, s, 'exact bytes', lambda: [(e['Bytes'], e['StoredBytes']) for e in entries(m, 'collection', 'photos')],
                [(size - 8, 2 * size)])
        c.equal('the default collection by its name', [e['Collection'] for e in entries(m, 'collection', '')], [''])

        c.equal('nodes', sorted((r['NODE'], r['ROLE'], r['STATE'], r['VERSION'], r['RACK'], r['DISKS']) for r in rows(m, 'node')),
                sorted([(s[0].master, 'master', 'up,leader', f'{WORDS[1]}+{WORDS[-1]}', '-', '-'),
                        *((v.volume, 'volume', 'up', f'{WORDS[1]}+{WORDS[-1]}', v.rack, '2' if v is far else '1') for v in (a, b, far))]))
        c.equal('nodes of a data center', [e['Node'] for e in entries(m, 'node', '-dataCenter=dc2')], [far.volume])
        c.equal('two directories on one device count once', entries(m, 'node', '-rack=r2')[0]['TotalBytes'],
                shutil.disk_usage(directories[0]).total)
        c.equal('disks', [(r['DISK'], r['PATH'], r['TYPE'], r['STATE']) for r in rows(m, 'disk', far.volume)],
                [('0', directories[0], 'hdd', 'ok'), ('1', directories[1], 'ssd', 'ok')])
        c.equal('slow reads', [(r['READS'], r['FLUSHES']) for r in rows(m, 'disk', far.volume)], [('slow', 'fast')] * 2)
        c.equal('slow flushes', [(e['Reads'], e['Flushes']) for e in entries(m, 'disk', b.volume)], [('fast', 'slow')])
        c.equal('disks of a type', [(e['Node'], e['Volumes']) for e in entries(m, 'disk', '-disk=ssd')], [(far.volume, 1)])

        ssd = volume_of(fast[0])
        becomes(c, s, 'a volume', lambda: rows(m, 'volume', str(ssd)),
                [{'ID': str(ssd), 'COLLECTION': 'logs', 'SIZE': '4.2KiB', 'FILES': '3', 'GARBAGE': '24%', 'REPLICATION': '000',
                  'TYPE': 'ssd', 'TTL': '3d', 'STATE': 'writable', 'REPLICAS': f'{far.volume}#1'}])
        s.converge().wait('a complete list', lambda: 'Warning' not in s[0].get('/vol/ls'))
        for words, want in (([], [pair, ssd, plain]), (['-collection='], [plain]), (['-collection=photos'], [pair]),
                            (['-node', b.volume], [pair]), (['-rack=r1'], [pair, plain]), (['-dataCenter=dc2'], [ssd]),
                            (['-disk=ssd'], [ssd]), (['-state=full,sealed'], []), ([str(plain), str(pair), str(pair)], [pair, plain]),
                            (['-collection=photos', '-rack=r2'], [])):
            status, out, errors = dfs(m, 'volume', '-json', *words)
            c.equal(f'volume ls {words}', (status, [e['Id'] for e in json.loads(out)['Volumes']], errors), (0, sorted(want), ''))
        for path, what, key in ('/node/ls', 'node', 'Node'), ('/disk/ls', 'disk', 'Uuid'), ('/vol/ls', 'volume', 'Id'), (
                '/col/ls', 'collection', 'Collection'):
            c.equal(f'pages of {path}', sorted(e[key] for e in pages(s[0], path, what.capitalize() + 's')),
                    sorted(e[key] for e in entries(m, what)))

        script = commands('docs/administration.md', 'List nodes, disks, volumes and collections')
        status, text = run(['bash', '-ec', f'dfs() {{ "$0" "$@"; }}\n{script}', o.dfs], env={'DFS_MASTER': m})
        c.ok('the manual', status == 0 and 'photos' in text, text)

        for what, words, status, cause in (
                ('volume', ['7x'], 2, "'7x'"), ('volume', ['999'], 1, 'volume 999 does not exist'),
                ('volume', ['-state=ful'], 2, "'ful' is not a state"), ('volume', ['-collection=fotos'], 1, "'fotos' does not exist"),
                ('volume', ['-collection=a/b'], 2, 'not a valid collection name'), ('volume', ['-disk=tape'], 1, "'tape'"),
                ('volume', ['-node=127.0.0.1:1'], 1, "'127.0.0.1:1'"), ('node', ['-rack=r9\n\x1b[2J'], 1, "rack 'r9"),
                ('node', ['-dataCenter=dc9'], 1, "'dc9'"), ('disk', ['nobody'], 1, "'nobody:8080'"), ('disk', ['a:1', 'b:1'], 2, 'at most one'),
                ('collection', ['refused'], 1, "'refused' does not exist"), ('collection', ['-sort=big'], 2, 'big')):
            got, out, errors = dfs(m, what, *words)
            c.ok(f'{what} ls {words} names the cause', (got, out, errors.count('\n')) == (status, '', 1) and cause in errors and
                 '\x1b' not in errors, (got, out, errors))
        c.equal('invalid parameters', [ask(s[0].master, path)[0] for path in (
            '/vol/ls?after=x', '/vol/ls?after=4294967296', '/vol/ls?limit=0', '/vol/ls?volumeId=1,,2', '/col/ls?after=-1',
            '/vol/ls?volumeId=' + '1,' * 5000)], [400] * 6)
        c.equal('the greatest id', s[0].get('/vol/ls?after=4294967295&volumeId=1')['Volumes'], [])

        for verb, state in ('seal', 'sealed'), ('unseal', 'writable'):
            s.wait(verb, lambda verb=verb: run([o.dfs, 'volume', verb, f'-master={m}', str(pair)])[0] == 0)
            becomes(c, s, f'a {state} volume', lambda: states(entries(m, 'volume', str(pair)), 'Id'), {pair: state})
        shutil.move(directories[1], os.path.join(far.directory, 'gone'))
        becomes(c, s, 'a missing directory', lambda: states(entries(m, 'disk', far.volume), 'Disk'), {0: 'ok', 1: 'missing'})
        becomes(c, s, 'its volume', lambda: states(entries(m, 'volume', '-collection=logs'), 'Id'), {ssd: 'unavailable'})
        becomes(c, s, 'its server', lambda: [r['PROBLEM'] for r in rows(m, 'node', '-rack=r2')], ['directory missing'])


def servers_and_masters_that_are_down(c):
    with ReplicaCluster(o.dfs, masters=3, servers=2, master_options=['-repairDelay=1h', '-minReplicas=all']).up() as s:
        m = s.masters
        pair = volume_of(s.put(b'x', '001', 'collection=pairs'))
        down, other = s.wait('the set', lambda: len(full := s.full(pair)) == 2 and full)
        idle = s.add_server().start()  # only now, so that it has no spare volume
        s.settled()
        sole = volume_of(s.put(b'x', '000', f'collection=sole&dataNode={down.volume}'))
        s.wait('its set', lambda: s.full(sole))
        s.converge().wait('the drain', lambda: run([o.dfs, 'volume', 'drain', f'-master={m}', idle.volume])[0] == 0)
        becomes(c, s, 'a drained server', lambda: states(entries(m, 'node', '-state=drained'), 'Node'), {idle.volume: 'up,drained'})
        becomes(c, s, 'its disk', lambda: states(entries(m, 'disk', idle.volume), 'Disk'), {0: 'ok,drained'})
        down.kill()
        volumes = {pair: 'read-only,under-replicated', sole: 'unavailable'}
        becomes(c, s, 'the volumes of a server that is down', lambda: states(entries(m, 'volume', '-node', down.volume), 'Id'), volumes)
        becomes(c, s, 'their replicas', lambda: [sorted(r['REPLICAS'].split(',')) for r in rows(m, 'volume', str(pair))],
                [sorted([f'{down.volume}(offline)', f'{other.volume}#0'])])
        becomes(c, s, 'their collections', lambda: states(entries(m, 'collection'), 'Collection'),
                {'pairs': 'ok,under-replicated', 'sole': 'unavailable'})
        becomes(c, s, 'its disk', lambda: [(r['PATH'], r['STATE']) for r in rows(m, 'disk', down.volume)], [(down.data, 'down')])
        becomes(c, s, 'a follower forwards', lambda: states(s.followers()[0].get('/vol/ls').get('Volumes', []), 'Id'), volumes)

        for n in s.nodes:
            n.kill()
        s[0].start()
        s[1].start()
        becomes(c, s, 'new masters know who is missing', lambda: states(entries(m, 'node', '-state=down'), 'Node'),
                {s[2].master: 'down', down.volume: 'down'})
        becomes(c, s, 'and its volumes', lambda: states(entries(m, 'volume', '-node', down.volume), 'Id'), volumes)
        becomes(c, s, 'a collection whose name nobody knows', lambda: states(entries(m, 'collection'), 'Collection'),
                {'pairs': 'ok,under-replicated', None: 'unavailable'})
        becomes(c, s, 'is found by its name', lambda: [(e['Collection'], e['OfflineVolumes']) for e in entries(m, 'collection', 'sole')],
                [('sole', 1)])
        s[1].kill()
        s.wait('the loss of the quorum', lambda: s[0].status().get('Leader') == '')
        status, out, errors = dfs(m, 'volume', '-json')
        c.ok('without a leader the list is marked as incomplete', status == 0 and not json.loads(out)['Complete'] and 'no leader' in errors
             and [e['Id'] for e in json.loads(out)['Volumes']] == [pair], (status, out, errors))


def hostile_names_stay_text(c):
    markup = '<img src=x onerror=alert(1)> "a" \\ \'b\' \u202e'
    with ReplicaCluster(o.dfs, servers=2) as s:
        v = s.volume_nodes[0]
        v.rack, v.data = markup + '\x1b[2J\n', os.path.join(v.directory, os.fsdecode(markup.encode() + b'\xff\n'))
        os.mkdir(v.data)
        m = s.up().masters
        volume = volume_of(s.put(b'x', '000', f'collection=plain&dataNode={v.volume}'))
        v.end()
        for name in os.listdir(v.data):
            if name.startswith(f'plain_{volume}.'):
                os.rename(os.path.join(v.data, name), os.path.join(v.data, markup + '\t' + name.removeprefix('plain')))
        s[0].lose_log().start()
        v.start()
        becomes(c, s, 'the collection', lambda: [e['Collection'] for e in entries(m, 'volume', f'-collection={markup}\t')], [markup + '%09'])
        c.equal('the path', [e['Path'].lower() for e in entries(m, 'disk', v.volume)], [f'{v.directory}/{markup}%ff%0a'.lower()])
        for what in 'node', 'disk', 'volume', 'collection':
            out = dfs(m, what)[1]
            c.ok(f'{what} ls prints one line for each entry, and only printable characters',
                 '<img' in out and len(rows(m, what)) == len(entries(m, what)) and out.replace('\n', '').isprintable(), out)
        page = ask(s[0].master, '/')[2].decode()
        collections = page.partition("<section id='collections'>")[2].partition('</section>')[0]
        c.ok('the page escapes them', '<img' not in page and markup in html.unescape(collections), page)
        c.ok('the page has the versions', page.count(f"<td data-title='Version'>dfs {WORDS[1]} ({WORDS[-1]})</td>") >= 1, page)


def one_node_with_a_virtual_disk(c):
    s = Server(o.dfs, options=['-volume.max=20', '-minFreeSpace=0', '-pulseSeconds=1'])
    s.wait('a write', lambda: s.put(b'x', assign='collection=photos'))
    c.equal('both roles of one process', [(e['Node'], e['Role']) for e in entries(s.master, 'node')],
            [(s.master, 'master'), (s.volume, 'volume')])
    s.wait('a virtual disk', lambda: run([o.dfs, 'nbd', 'create', 'vm1', '-size=16m', f'-master={s.master}'])[0] == 0)
    owners = {r['COLLECTION']: r['OWNER'] for r in rows(s.master, 'collection')}
    c.equal('the owners of collections', (owners['photos'], owners['dfs-log']), ('user', 'nbd,s3'))
    s.end()


def policies(c):
    def set_policy(*words):
        s.wait('the policy', lambda: run([o.dfs, 'collection', 'set', f'-master={s.masters}', '-wait=false', *words])[0] == 0)

    with ReplicaCluster(o.dfs, servers=3, master_options=['-repairDelay=1h']).up() as s:
        s.put(bytes(1_600_000), '000', f'collection=photos&dataNode={s.volume_nodes[0].volume}')
        s.put(bytes(2_000_000), '000', 'collection=mail')
        set_policy('photos', '-quota=1m')
        set_policy('planned', '-replication=001', '-disk=hdd', '-ttl=3d', '-quota=1t')
        s.converge()
        set_policy('mail', '-replication=001')
        becomes(c, s, 'by their use of the quota',
                lambda: [[r[x] for x in ('COLLECTION', 'STATE', 'REPLICATION', 'POLICY', 'QUOTA', 'USED', 'TO-CONVERT')]
                         for r in rows(s.masters, 'collection', '-sort=quota')],
                [['photos', 'ok,over-quota', '000', '-', '1.0MiB', '152%', '-'],
                 ['planned', 'empty', '-', 'replication=001,disk=hdd,ttl=3d', '1.0TiB', '0%', '-'],
                 ['mail', 'ok', '001', 'replication=001', '-', '-', '-']])
        c.ok('the page', b'replication 001, disk hdd, ttl 3d, quota 1.0 TiB' in ask(s[0].master, '/')[2])
        s.converge().volume_nodes[0].kill()
        set_policy('photos', '-replication=001')
        becomes(c, s, 'a conversion that waits for a server',
                lambda: [(r['COLLECTION'], r['STATE'], r['TO-CONVERT'] != '-') for r in rows(s.masters, 'collection', 'photos')],
                [('photos', 'unavailable,converting,over-quota', True)])


def a_full_volume(c):
    with ReplicaCluster(o.dfs, servers=1, master_options=['-volumeSizeLimitMB=1']).up() as s:
        volume = volume_of(s.put(bytes(1 << 20), '000'))
        becomes(c, s, 'it is not sealed', lambda: states(entries(s.masters, 'volume', str(volume)), 'Id'), {volume: 'full'})
        s.volume_nodes[0].kill()
        becomes(c, s, 'its collection stays listed', lambda: [(r['STATE'], r['SIZE']) for r in rows(s.masters, 'collection')],
                [('unavailable', '-')])
        becomes(c, s, 'and so does the volume', lambda: states(entries(s.masters, 'volume'), 'Id'), {volume: 'unavailable'})


def ids_with_large_gaps(c):
    ids = [1, 1025, 1026, 2049, 3 << 20, (3 << 20) + 1024, 4_000_000_000, (1 << 32) - 1]  # several share a bucket of the master's table
    with ReplicaCluster(o.dfs, servers=2, master_options=['-repairDelay=1h']) as s:
        for i, volume in enumerate(ids):
            pathlib.Path(s.volume_nodes[i % 2].data, f'{volume}.dat').write_bytes(EMPTY_VOLUME)
        s.up().wait('their sets', lambda: len(s.sets()) == len(ids))
        c.equal('all are listed', [e['Id'] for e in entries(s.masters, 'volume')], ids)
        s.volume_nodes[1].kill()
        becomes(c, s, 'also those that are offline', lambda: [(e['Id'], e['State'] == 'unavailable') for e in entries(s.masters, 'volume')],
                [(volume, i % 2 == 1) for i, volume in enumerate(ids)])
        becomes(c, s, 'their collection', lambda: [(r['STATE'], r['VOLUMES']) for r in rows(s.masters, 'collection')],
                [('partly-unavailable', str(len(ids)))])
        c.equal('also in pages', [e['Id'] for e in pages(s[0], '/vol/ls', 'Volumes')], ids)


def many_collections(c):
    names = sorted(f'c{i}' for i in range(1100))  # more than a page holds, and than the master selects in one pass
    with small_disk('1g') as disk, ReplicaCluster(o.dfs, masters=3, servers=1) as s:
        s.volume_nodes[0].data = disk
        for volume, name in enumerate(names, 1):
            pathlib.Path(disk, f'{name}_{volume}.dat').write_bytes(EMPTY_VOLUME)
        s.up()
        becomes(c, s, 'each is listed once', lambda: [e['Collection'] for e in entries(s.masters, 'collection', '-sort=name')], names)
        c.ok('the page shows the first', b'1,100 in total. These are the first 20.' in ask(s.leader().master, '/?find=none')[2])
        s.settled()
        with subprocess.Popen([o.dfs, 'volume', 'ls', '-json', '-timeout=60s', f'-master={s.masters}'], stdout=subprocess.PIPE,
                              stderr=subprocess.DEVNULL) as p:
            first = p.stdout.readline()  # the pipe holds less than a page, so the command waits before it asks for the second
            s.leader().kill()
            c.equal('a list continues on the next leader', [e['Id'] for e in json.loads(first + p.stdout.read())['Volumes']],
                    list(range(1, len(names) + 1)))


def a_server_of_seaweedfs(c):
    with MixedCluster(o.dfs, 'dfs', ['dfs', 'weed']).up() as s:
        c.equal('the versions', sorted(r['VERSION'] for r in rows(s.masters, 'node') if r['ROLE'] == 'volume')[1:], ['SeaweedFS'])
        c.equal('its disk', [r['STATE'] for r in rows(s.masters, 'disk') if r['PATH'] == '-'], ['unknown'])
        volume = volume_of(s.put(b'x', '001'))
        becomes(c, s, 'a volume of both', lambda: states(entries(s.masters, 'volume', str(volume)), 'Id'), {volume: 'writable'})


run_cases(checks, [a_healthy_cluster, servers_and_masters_that_are_down, hostile_names_stay_text, one_node_with_a_virtual_disk,
                   policies, a_full_volume, ids_with_large_gaps, many_collections, a_server_of_seaweedfs], 2)
checks.done()
