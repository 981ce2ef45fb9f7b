#!/usr/bin/env python3
"""What SeaweedFS and the last release of dfs start with, this program starts with: every option that their help lists, the command
lines of common deployments, variables and master.toml.  Also what -disableHttp, -dir.idx and -publicUrl then do.
tier: slow"""
import glob
import json
import os
import pathlib
import re
import shutil
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.client import ask, form, get, get_json, raw, volumes_of
from kit.cluster import Cluster
from kit.grpc_client import MASTER, VOLUME, Peer, message
from kit.node import Master, Server, VolumeServer
from kit.release import released_program
from kit.system import ROOT, free_port, run, small_disk, temp_dir, weed_binary
from kit.wait import wait_for

o = arguments(__doc__)
WEED = weed_binary()
NOWHERE = '/dev/null/x'  # a daemon that has accepted its options fails on this directory, with status 1
DIRECTORY = {'master': '-mdir', 'volume': '-dir', 'server': '-dir'}
DURATIONS = ['0', '0s', '1m30s', '1m0s', '1h2m3.5s', '1.5h', '.5s', '5.s', '+3s', '-3s', '250us', '250µs', '250μs', '7ns', '2540400h']
NOT_BUILT = {'filer', 's3', 'iam', 'webdav', 'sftp', 'mq.broker', 'mq.agent'}


def rejection(program, command, words, before=(), env=None):
    """What the program says if it rejects these options, else None.  Nothing is started."""
    daemon = command in DIRECTORY
    last = [f'{DIRECTORY[command]}={NOWHERE}'] if daemon else ['-timeout=the-last-word']
    status, said = run([program, *before, *command.split(), *words, *last], cwd=temp_dir(), env=env)
    return None if (status == 1 if daemon else 'the-last-word' in said) else f'{status}: {said[-300:]}'


def listed(*argv):
    """(name, type, description) of each option in a help text."""
    return re.findall(r'^  -([\w.-]+) ?([^\t\n]*)\s+(.*)', run([*argv, '-h'])[1], re.M)


def weed_values(name, kind, description):
    default = re.search(r'\(default "?([^"]*?)"?\)$', description)
    if name == 'ip':
        return ['127.0.0.1']
    if name in NOT_BUILT:
        return ['false']
    if kind == 'duration':
        return DURATIONS
    if kind in ('int', 'uint') and re.search('Limit|Timeout|Seconds|MBps', name) and 'volumeSize' not in name:
        return ['0', '0x10', '2000000000'] + (['-1'] if kind == 'int' else [])
    return {'': ['true', 'false'], 'float': ['0', '1e-2', '2']}.get(kind) or [default[1] if default else '0' * (kind != 'string')]


def every_option_of_seaweedfs(c, command):
    options = listed(WEED, command)
    c.ok('weed lists its options', len(options) > 25, options)
    manual = pathlib.Path(ROOT, 'docs/man/dfs-seaweedfs.7').read_text()
    for name, kind, description in options:
        if name.split('.')[0] not in {x.split('.')[0] for x in NOT_BUILT}:
            c.ok(f'the manual compares -{name}', re.search(rf'\bFl (\S+ , )*{re.sub("^(master|volume)[.]", "", name)}( |$)', manual, re.M))
        # The last of repeated options wins, and each is checked.
        said = rejection(o.dfs, command, [f'-{name}={value}' for value in weed_values(name, kind, description)])
        c.ok('-' + name, said is None, said)


def every_global_option(c):
    options = listed(WEED)
    c.ok('weed lists its options', len(options) > 10, options)
    for name, kind, _ in options:
        value = {'options': os.devnull, 'config_dir': '.'}.get(name, '1')
        for before in ([f'-{name}={value}'], ['--' + name, value] if kind else ['-' + name]):
            said = rejection(o.dfs, 'master', [], before)
            c.ok(' '.join(before), said is None, said)
    said = run([o.dfs, '-log_max_files=3', '-v', '1', 'master', '-mdir=' + NOWHERE])[1]
    c.equal('one line for all', [x for x in said.splitlines() if 'ignored' in x and '-log_max_files, -v' in x], said.splitlines()[:1])


def command_lines_of_deployments(c):
    """As SeaweedFS's Helm chart, operator, compose files and image pass them, with loopback addresses."""
    peers = '127.0.0.1:9333,127.0.0.1:9334,127.0.0.1:9335'
    for command, line in (
            ('master', '-port=9333 -ip.bind=127.0.0.1 -defaultReplication=000 -volumePreallocate -metrics.address="127.0.0.1:9091" '
                       '-metricsPort=9327 -volumeSizeLimitMB=1000 -disableHttp -resumeState -raftHashicorp -raftBootstrap '
                       f'-electionTimeout=10s -heartbeatInterval=300ms -garbageThreshold=0.3 -ip=127.0.0.1 -peers={peers}'),
            ('master', f'-pulseSeconds=5 -defaultReplication= -resumeState=false -port.grpc=19333 -peers={peers}'),
            ('volume', '-dir.idx=idx -max 0 -rack=Rack_é -dataCenter= -id=pod:0 -readMode=proxy -whiteList=127.0.0.1 -disk=ssd '
                       f'-images.fix.orientation -index= -minFreeSpacePercent=1 -minFreeSpace= -compactionMBps=50 -master={peers}'),
            ('volume', f'-max=0 -idleTimeout=0 -fixJpgOrientation=true -publicUrl=pod-0.example -mserver={peers} -preStopSeconds=1'),
            ('server', '-master -volume -disableHttp=true -volume.max=0 -master.volumeSizeLimitMB=1024 -volume.dir.idx idx '
                       '-volume.disk ssd -volume.fileSizeLimitMB=1000000 -filer=false -filer.port 8888 -s3.iam -s3.port=8333')):
        said = rejection(o.dfs, command, line.split(), ['-logtostderr=true', '-logdir=logs', '-v=1'])
        c.ok(f'{command} {line[:40]}', said is None, said)


def released_values(name, kind, description):
    if re.search('address|host:port', kind) or name in ('peers', 'listen'):
        return ['', '0.0.0.0:8080', '/store', 'a?b'] if 'publicUrl' in name else ['', '127.0.0.1', '127.0.0.1:9333']
    if kind == 'duration':
        return ['0', '5', '1.5', '500ms', '.5h', '1000h']
    values = re.findall(r'\(default (\S+)\)', description) + [x for r in re.findall(r'\[(\S+)\.\.(\S+)\]$', description) for x in r]
    return values + (kind.split('|') if '|' in kind else ['on', 'F'] if not kind else ['', 'a.b', '"7"'])


def every_option_of_the_last_release(c, command):
    old = released_program()
    tries = [[f'-{name}={value}'] for name, *rest in listed(old, *command.split()) for value in released_values(name, *rest)]
    c.ok('the release lists its options', len(tries) > 5 and rejection(old, command, []) is None, tries)
    if command in DIRECTORY:  # its help leaves out those that it ignores
        for name in ({x[0] for x in listed(WEED, command)} | {'cacheMB', 'maxCpu', 'cache.enable'}) - \
                {x[0] for x in listed(old, command)} - {'mdir', 'maintenanceMBps', 'volume.maintenanceMBps'}:  # now a limit
            if name.split('.')[0] not in {x.split('.')[0] for x in NOT_BUILT}:
                tries += [[f'-{name}'], [f'-{name}=1m30s', f'-{name}=', f'-{name}=a b,c,d', f'-{name}=-1']]
    # Without -s3, the release ignores even the mistakes in these options.
    tries = [['-s3', *words] if words[0].startswith('-s3.') else words for words in tries]
    c.equal('rejected now', [(words, said) for words in tries
                            if (said := rejection(o.dfs, command, words)) and rejection(old, command, words) is None], [])


def effective(directory, *words, before=(), env=None):
    """({option: its value}, all that `dfs config check` says)."""
    status, said = run([o.dfs, *before, 'config', 'check', *words], cwd=directory, env=env)
    return dict(re.findall(r'^(\S+) +(\S+) +re(?:load|start) ', said, re.M)) if status == 0 else {}, said


def variables_and_files(c):
    directory = pathlib.Path(temp_dir())
    env = {'WEED_WHITELIST': '127.0.0.2', 'WEED_VOLUME_MAX': '3', 'WEED_MASTER_PORT': 'tcp://127.0.0.1:1', 'WEED_RACK': 'r1'}
    values, said = effective(directory, '-rack=r2', env=env)
    c.equal('variables', [values.get(x) for x in ('whiteList', 'volume.max', 'master.port', 'rack')], ['127.0.0.2', '3', '9333', 'r2'])
    c.ok('an invalid one is named', 'WEED_MASTER_PORT' in said, said)
    (directory / 'shared').write_text('volumeSizeLimitMB=64\nfiler.port=8888\nmax=5\n')
    c.equal('an -options file of several commands', effective(directory, 'volume', '-options=shared')[0].get('max'), '5')
    c.equal('a variable overrides it', effective(directory, 'volume', '-options=shared', env={'WEED_MAX': '6'})[0].get('max'), '6')
    c.equal('WEED_OPTIONS', effective(directory, 'volume', env={'WEED_OPTIONS': 'shared'})[0].get('max'), '5')
    c.equal('WEED_OPTIONS of a unit', effective(directory, 'volume', '-max=4', env={'WEED_OPTIONS': '-max=4'})[0].get('max'), '4')
    (directory / 'own.ini').write_text('[volume]\nmax = 7\n')
    c.equal('dfs.ini overrides a variable', effective(directory, 'volume', '-conf=own.ini', env={'WEED_MAX': '6'})[0].get('max'), '7')
    c.equal('a limit beyond ours', effective(directory, 'volume', '-fileSizeLimitMB=1000000')[0].get('fileSizeLimitMB'), '2047')
    values, _ = effective(directory, 'volume', '-idleTimeout=0', '-maintenanceMBps=7', '-preStopSeconds=1', '-minFreeSpace=5Gi')
    c.equal('what SeaweedFS means', [values.get(x) for x in ('idleTimeout', 'backgroundMBps', 'stopTimeout', 'minFreeSpace')],
            ['86400', '7', '10', '5Gi'])

    for given in ('app.example,127.0.0.2', 'app.example', ','):
        values, said = effective(directory, '-whiteList=' + given)
        c.ok('-whiteList=' + given, values.get('whiteList') == given and 'match no client' in said, said)

    (directory / 'etc').mkdir()
    (directory / 'etc/master.yaml').write_text('master:\n  volume_growth:\n    copy_2: 5\n    copy_3: 5\n')
    (directory / 'global').write_text('v=1\nconfig_dir=etc\n')
    for before, env in ((['-config_dir', 'etc'], {}), (['-options=global'], {}), ([], {'WEED_CONFIG_DIR': 'etc'})):
        values, _ = effective(directory, 'master', before=before, env={**env, 'WEED_MASTER_VOLUME_GROWTH_COPY_3': '2'})
        c.equal(f'the directory of {before or env}', (values.get('growth.copy2'), values.get('growth.copy3')), ('5', '2'))
    (directory / 'master.toml').write_text('[master.volume_growth\n')
    values, said = effective(directory, 'master')
    c.ok('a broken master.toml is named, and does not prevent the start', values and 'master.toml:1' in said, said)


def master_toml(c):
    directory = temp_dir()
    text = run([WEED, 'scaffold', '-config=master'])[1]
    for name, value in (('copy_1', '4'), ('threshold', '0.5'), ('type', '"snowflake"')):
        text, count = re.subn(rf'^{name} = \S+', f'{name} = {value}', text, flags=re.M)
        c.equal(f"SeaweedFS's template has {name}", count, 1)
    pathlib.Path(directory, 'master.toml').write_text(text)
    m = Master(o.dfs, directory)
    v = VolumeServer(o.dfs, m.full, options=['-max=10'])
    wait_for('an id', lambda: 'fid' in m.assign())
    c.equal('copy_1', len(volumes_of(v.volume)), 4)
    c.equal('a line for each setting that is not obeyed', re.findall(r'master\.toml.*?: (.*?) (?:is|are) ignored', m.log_text()),
            ['master.maintenance.scripts', 'master.sequencer.type', 'master.volume_growth.threshold'])
    pathlib.Path(directory := temp_dir(), 'master.toml').write_text('[guard]\nwhite_list = "127.0.0.2"\n')
    c.ok('an allowlist in it holds', ask(Master(o.dfs, directory).master, '/dir/status')[0] in (401, 403))


def disable_http(c):
    admin = free_port()
    ours = Master(o.dfs, options=['-disableHttp', f'-port.admin={admin}'])
    theirs = Master(WEED, options=['-disableHttp', '-peers=none', '-telemetry=false'])
    VolumeServer(o.dfs, ours.full, wait=False)
    routes = re.findall(r'^    \{"(/[^"]*)", PERM_', pathlib.Path(__file__).parents[2].joinpath('master/api/master_http.c').read_text(), re.M)
    paths = [*routes, '/1,01637037d6']
    ours_open, theirs_open = ({p for p in paths if ask(m.master, p)[0] != 404} for m in (ours, theirs))
    c.ok('the routes were found', '/dir/assign' in routes and '/cluster/status' in theirs_open, (routes, theirs_open))
    c.equal("only the status and the nodes' routes for their key are open beyond what SeaweedFS has", ours_open ^ theirs_open,
            {'/cluster/health', '/ec/status', '/cluster/machine/join', '/cluster/machine/key', '/cluster/machine/report'})
    with Peer(f'127.0.0.1:{ours.grpc}') as peer:
        wait_for('an id over gRPC', lambda: peer.code(MASTER + 'Assign', message({1: 1})).name == 'OK')
    wait_for('a green status', lambda: run([o.dfs, 'status', '-master=' + ours.master])[0] == 0)
    c.equal('the admin port', ask(f'127.0.0.1:{admin}', '/vol/grow?count=1')[0], 200)


def replicas_without_http(c):
    """`dfs server -disableHttp` closes routes of the master alone, and the servers need none of them."""
    with Cluster(o.dfs, kind='server', options=['-disableHttp']) as g:
        s = g.start().followers()[0]
        for addr, path in ((s.master, '/healthz'), (s.master, '/readyz'), (s.master, '/cluster/healthz'), (s.master, '/'),
                           (s.volume, '/healthz'), (s.volume, '/status')):
            g.wait(path, lambda: get(f'http://{addr}{path}')[0] == 200)
        c.equal('HEAD', ask(s.master, '/cluster/healthz', 'HEAD')[0], 200)
        c.equal('/dir/assign', ask(s.master, '/dir/assign')[0], 404)
        with Peer(f'{s.host}:{s.grpc}') as peer:
            request = message({1: 1, 2: '002'})
            g.wait('an id over gRPC', lambda: peer.code(MASTER + 'Assign', request).name == 'OK')
            path = '/' + peer.unary(MASTER + 'Assign', request)[1][0].decode()
        g.wait('a write', lambda: ask(s.volume, path, 'POST', *form(b'hello'))[0] == 201)
        c.equal('all replicas', [ask(n.volume, path)[2] for n in g.nodes], 3 * [b'hello'])
        g.wait('a green status', lambda: run([o.dfs, 'status', '-master=' + s.master])[0] == 0)


def store(m, data):
    wait_for('an id', lambda: 'fid' in m.assign())
    a = m.assign()
    assert ask(a['url'], '/' + a['fid'], 'POST', *form(data))[0] == 201
    return '/' + a['fid']


def indexes_in_their_own_directory(c):
    """SeaweedFS, dfs, SeaweedFS; before the last start, the Helm chart's step that moves all indexes to -dir.idx."""
    m, directory, idx = Master(o.dfs, options=['-growth=1']), temp_dir(), temp_dir()
    data, ports = os.path.join(directory, 'volume'), [free_port(), free_port()]
    os.mkdir(data)

    def start(program):
        v = VolumeServer(program, m.full, directory, [f'-dir.idx={idx}', '-index=leveldb', '-preStopSeconds=0'], ports=ports)
        wait_for('the volume', lambda: not files or ask(v.volume, files[0])[0] == 200)
        return v

    def statuses(v):
        return [ask(v.volume, f)[0] for f in files]
    files = []
    v = start(WEED)
    files += [store(m, b'%d' % i) for i in range(4)]
    ask(v.volume, files[1], 'DELETE')
    v.end()
    c.ok('SeaweedFS uses the directory', '1.idx' in os.listdir(idx), os.listdir(idx))
    delete_in_index(os.path.join(idx, '1.idx'), files[2])
    pathlib.Path(idx, '77.idx').write_bytes(b'of another server')

    v = start(o.dfs)
    c.equal('no deleted file is back', statuses(v), [200, 404, 404, 200])
    c.equal('nothing of the volume is left behind', os.listdir(idx), ['77.idx'])
    wait_for('a delete', lambda: ask(v.volume, files[3], 'DELETE')[0] == 202)
    files.append(store(m, b'new'))
    v.end()
    for moved in (False, True):
        for name in glob.glob(data + '/*.idx') if moved else ():
            shutil.move(name, idx)
        v = start(WEED)
        c.equal(f'the way back, indexes moved: {moved}', statuses(v), [200, 404, 404, 404, 200])
        v.end()

    shutil.copy(os.path.join(idx, '1.idx'), data)
    os.truncate(os.path.join(idx, '1.idx'), 4 * 17)
    v = start(o.dfs)
    c.equal('the index beside the volume wins, as in SeaweedFS', statuses(v), [200, 404, 404, 404, 200])
    c.ok('and the stale one loses its name', '1.idx' not in os.listdir(idx), os.listdir(idx))


def delete_in_index(path, fid):
    """A delete that is in the index alone, as after a power cut: key, offset 0, size -1."""
    with open(path, 'ab') as f:
        f.write(int(fid.split(',')[1][:-8], 16).to_bytes(8, 'big') + bytes(5) + b'\xff' * 4)


class SplitVolume:
    """A stopped volume as SeaweedFS leaves it, with two files of which the second is deleted in the index in -dir.idx alone."""

    def __init__(self, data=None):
        self.m, self.idx = Master(o.dfs, options=['-growth=1']), pathlib.Path(temp_dir())
        self.v = VolumeServer(o.dfs, self.m.full, data=data, options=['-preStopSeconds=0'])
        self.data = pathlib.Path(self.v.data)
        self.files = [store(self.m, b'kept'), store(self.m, b'deleted')]
        self.v.end()
        shutil.move(self.data / '1.idx', self.idx)
        (self.data / '1.ckp').unlink()
        delete_in_index(self.idx / '1.idx', self.files[1])

    def read(self, idx=None):
        """Starts the server; (statuses of the two files, the volume in /status)."""
        self.v = VolumeServer(o.dfs, self.m.full, data=str(self.data), ports=self.v.ports,
                              options=[f'-dir.idx={idx or self.idx}', '-preStopSeconds=0'])
        wait_for('the volume', lambda: ask(self.v.volume, self.files[0])[0] == 200 or
                 re.search('cannot open|shards|interrupted', volumes_of(self.v.volume).get(1, {}).get('Reason', '')))
        result = [ask(self.v.volume, f)[0] for f in self.files], volumes_of(self.v.volume)[1]
        self.v.end()
        return result


def an_index_that_cannot_be_moved(c):
    with small_disk() as data:
        s = SplitVolume(data)

        def only_read(what):
            statuses, volume = s.read()
            c.equal(what, (statuses, volume['ReadOnly'], '-dir.idx' in volume.get('Reason', ''), os.listdir(s.idx),
                           (s.data / '1.idx').exists()), ([200, 404], True, True, ['1.idx'], False))
        run(['mount', '-o', 'remount,ro', data])
        only_read('a read-only disk')
        run(['mount', '-o', 'remount,rw', data])
        (s.data / '1.import').mkdir()
        only_read('a file that cannot be created')
        (s.data / '1.import').rmdir()
        statuses, volume = s.read()
        c.equal('the next start', (statuses, volume['ReadOnly'], os.listdir(s.idx)), ([200, 404], False, []))


def an_index_directory_with_faults(c):
    s = SplitVolume()
    loop = pathlib.Path(temp_dir(), 'loop')
    loop.symlink_to('loop')  # fails like a directory without permission, also for root
    c.ok('unreadable: the index is not rebuilt', 200 not in s.read(loop)[0] and not (s.data / '1.idx').exists())
    (s.idx / '1.ecj').write_bytes(bytes(8))
    c.ok('deletes from erasure-coded shards keep the volume closed', 200 not in s.read()[0])
    (s.idx / '1.ecj').unlink()
    with small_disk() as idx:
        shutil.move(s.data / '1.idx', idx)
        run(['mount', '-o', 'remount,ro', idx])
        for start in ('first', 'second'):
            statuses, volume = s.read(idx)
            c.equal(f'read-only, {start} start', (statuses, volume['ReadOnly']), ([200, 404], False))


def an_interrupted_move(c, state):
    s = SplitVolume()
    index = (s.idx / '1.idx').read_bytes()
    if state == 'copying':
        (s.data / '1.import').write_bytes(index[:20])
    elif state == 'renamed':
        (s.data / '1.idx').write_bytes(index)
    else:  # SeaweedFS had committed a vacuum and renamed the .dat
        (s.data / '1.cpc').touch()
        (s.idx / '1.cpx').write_bytes(index)
        (s.idx / '1.idx').write_bytes(index[:17])
        if state == 'vacuum and a failed move':
            (s.data / '1.import').mkdir()
            c.ok('not served meanwhile', 200 not in s.read()[0])
            (s.data / '1.import').rmdir()
    c.equal('files', s.read()[0], [200, 404])
    c.equal('left behind', [x.name for x in [*s.data.glob('1.cp*'), *s.data.glob('*.import'), *s.idx.glob('1.???')]], [])


def maintenance_is_kept_with_the_indexes(c):
    m, idx = Master(o.dfs), temp_dir()
    pathlib.Path(idx, 'state.pb').write_bytes(message({1: 1}))
    v = VolumeServer(o.dfs, m.full, options=['-dir.idx=' + idx])
    with Peer(f'127.0.0.1:{v.grpc}') as peer:
        c.equal('GetState', peer.unary(VOLUME + 'GetState', b'')[1][0], message({1: 1}))


def one_limit_for_the_size_of_blobs(c):
    s = Server(o.dfs, options=['-volume.fileSizeLimitMB=300'])
    heads = [f'POST /submit HTTP/1.1\r\nHost: x\r\nContent-Length: {x << 20}\r\nExpect: 100-continue\r\n\r\n' for x in (290, 310)]
    c.equal("/submit of `dfs server` has the volume server's",
            [raw(s.master, x.encode(), half_close=True)[0][:12] for x in heads], [b'HTTP/1.1 100', b'HTTP/1.1 413'])
    s.end()


def public_urls(c):
    m = Master(o.dfs)
    for given, told in (('/store/v1', '/store/v1'), ('0.0.0.0:8080', None), ('a b:80', None)):
        v = VolumeServer(o.dfs, m.full, options=['-publicUrl=' + given])
        a = json.loads(ask(m.master, f'/submit?dataNode={v.volume}', 'POST', *form(b'x'))[2])
        location = get_json(f'http://{m.master}/dir/lookup?volumeId={a["fid"]}')['locations'][0]
        c.equal(given, (location['publicUrl'], v.log_text().count('publicUrl')), (told or v.volume, 0 if told else 1))
        c.equal(f'{given}: a redirect names a host', ask(m.master, '/' + a['fid'])[1]['location'], f'http://{v.volume}/{a["fid"]}')


checks = Checks()
TOOLS = ['benchmark', 'benchmark objects', 'benchmark mix', 'benchmark records', 'upload', 'download']
run_cases(checks, [indexes_in_their_own_directory, an_index_that_cannot_be_moved, disable_http, master_toml, public_urls,
                   an_index_directory_with_faults, maintenance_is_kept_with_the_indexes, replicas_without_http,
                   *((an_interrupted_move, state) for state in ('copying', 'renamed', 'vacuum', 'vacuum and a failed move')),
                   variables_and_files, every_global_option, command_lines_of_deployments, one_limit_for_the_size_of_blobs,
                   *((every_option_of_seaweedfs, command) for command in DIRECTORY),
                   *((every_option_of_the_last_release, command) for command in [*DIRECTORY, *TOOLS])], 4)
checks.done()
