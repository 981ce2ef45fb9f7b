#!/usr/bin/env python3
"""The gateway as a daemon, and the commands that manage file systems, without a mount.

sim: yes
tier: quick"""
import json
import os
import pathlib
import subprocess
import sys
import time

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from kit import simulation
from kit.checks import Checks, arguments, run_cases
from kit.client import metric
from kit.fs.servers import FsGateway, FsServer
from kit.node import Server
from kit.system import free_port, run, temp_dir
from kit.wait import eventually

o = arguments(__doc__)


def dfs(cluster, *words):
    return run([o.dfs, *words, '-master=' + cluster.masters])


def json_of(cluster, *words):
    output = cluster.must(*words, '-json')
    return json.loads(output[output.index('{'):])  # a command that has to wait says so first


def states(cluster, name):
    return [x['State'] for x in json_of(cluster, 'ls')['FileSystems'] if x['Name'] == name]


def quota(cluster, name):
    return json_of(cluster, 'info', name)['QuotaBytes']


def fails(c, got, status, text):
    c.ok(text, got[0] == status and text in got[1] and got[1].count('\n') == 1, got)


def file_systems_are_created_and_changed(c):
    c.ok('there is none at first', 'no file systems' in server.must('ls'))
    c.ok('one is created', "created the file system 'home'" in server.must('create', 'home', '-quota=1t'))
    shown = json_of(server, 'create', 'A.b_c-' + 'd' * 57, '-files=7')
    c.equal('and one with the longest name', [shown[x] for x in ('State', 'QuotaBytes', 'QuotaFiles', 'Files')], ['active', 0, 7, 0])
    fails(c, server.fs('create', 'home', '-quota=1k'), 1, "'home' already exists")
    for option, want in (('-files=100', [1 << 40, 100]), ('-quota=0', [0, 100])):
        shown = json_of(server, 'set', 'home', option)
        c.equal(f'{option} keeps the other quota', [shown['QuotaBytes'], shown['QuotaFiles']], want)
    c.ok('info', '0 of 100' in server.must('info', 'home'), server.must('info', 'home'))
    c.equal('the list is sorted', [x.split()[0][:4] for x in server.must('ls').splitlines()], ['NAME', 'A.b_', 'home'])
    c.equal('it has no clients', json_of(server, 'clients', 'home'), {'Clients': []})
    fails(c, server.fs('evict', 'home', '7'), 1, 'has no client 7')
    server.restart().wait_serving()
    c.equal('it survives a kill', json_of(server, 'info', 'home')['QuotaFiles'], 100)


def mistakes_get_one_line(c):
    server.create('exists')
    before = server.must('ls')
    for name in ('', '.', '..', '.a', '/b', 'a b', 'a@b', 'a:b', '\xe4', 'a\nb', 'x' * 64):
        fails(c, server.fs('create', name), 2, 'the name of a file system has')
    for command in (['info'], ['set', '-files=1'], ['rm'], ['rm', '-dryRun'], ['clients']):
        fails(c, server.fs(*command, 'missing'), 1, "there is no file system 'missing'")
    for words, text in ((['create'], 'expected the name'), (['rm', 'exists', 'b'], 'expected the name'),
                        (['ls', 'x', 'y'], 'expected the name'),
                        (['set', 'exists'], 'nothing to set'), (['set', 'exists', '-quota=much'], 'must be a size'),
                        (['set', 'exists', '-files=-1'], 'whole number'), (['evict', 'exists'], 'and a client'),
                        (['evict', 'exists', 'host'], 'is not a client'), (['craete', 'x'], 'did you mean fs create')):
        fails(c, server.fs(*words), 2, text)
    for tool in ('undo', 'purge'):
        for words, status, text in ((['fs://'], 2, 'an address is'), (['fs://exists/a/../b'], 2, "neither '.' nor '..'"),
                                    (['fs://exists/' + 'n' * 256], 2, 'at most 255'), (['fs://exists' + '/nn' * 1400], 2, 'at most 4,095'),
                                    (['fs://exists', 's3://b'], 2, 'cannot be combined'), (['fs://exists', '-prefix'], 2, '-prefix'),
                                    (['fs://missing'], 1, 'no such file system')):
            fails(c, dfs(server, tool, *words), status, text)
    fails(c, dfs(server, 'undo', 'fs://exists'), 1, 'no removal below')
    fails(c, dfs(server, 'undo', 'fs://exists//a/b/'), 1, 'fs://exists/a/b: the trash has nothing')
    c.equal('nothing has changed', server.must('ls'), before)


def a_removal_is_undone_or_purged(c):
    server.create('old', '-quota=1m')
    c.ok('a dry run', 'would remove' in server.must('rm', 'old', '-dryRun') and states(server, 'old') == ['active'])
    c.ok('the removal names its undo', 'dfs undo fs://old' in server.must('rm', 'old'))
    for tool in ('undo', 'purge'):
        c.equal(f'a dry {tool}', (dfs(server, tool, 'fs://old', '-dryRun')[0], states(server, 'old')), (0, ['removed']))
    c.equal('the undo', (dfs(server, 'undo', 'fs://old')[0], quota(server, 'old')), (0, 1 << 20))
    server.must('rm', 'old')
    server.create('old', '-quota=2m')
    c.equal('the name is free', (states(server, 'old'), quota(server, 'old')), (['removed', 'active'], 2 << 20))
    fails(c, dfs(server, 'undo', 'fs://old'), 1, 'a new one has its name')
    server.must('rm', 'old')
    for options, want in (([], 2 << 20), (['-since=1h'], 1 << 20)):
        c.equal(f'one of two is chosen by {options}', (dfs(server, 'undo', 'fs://old', *options)[0], quota(server, 'old')), (0, want))
        server.must('rm', 'old')
    partitions = [x['Partition'] for x in json_of(server, 'ls')['FileSystems'] if x['Name'] == 'old']
    status, text = dfs(server, 'purge', 'fs://old/a')
    c.ok('a path does not purge them', status == 1 and 'only be purged whole' in text and states(server, 'old') == ['removed'] * 2, text)
    c.equal('the purge', dfs(server, 'purge', 'fs://old')[0], 0)
    fails(c, dfs(server, 'undo', 'fs://old'), 1, 'no such file system')
    c.ok('both are deleted', eventually(lambda: states(server, 'old') == []))
    shown = json_of(server, 'create', 'next')
    c.ok('a partition is used again, without the settings', shown['Partition'] in partitions and shown['QuotaBytes'] == 0, shown)


def kill_between_steps(c, command, prepare):
    """Kills `command` for a new name, later each time.  Yields the names for which its first step had an effect but not its last."""
    delay_s, count = 0.001, 0
    for turn in range(60):
        name = f'{c.name.split()[-1]}{turn}'
        prepare(name)
        with subprocess.Popen([o.dfs, *command(name), '-master=' + server.masters], stdout=subprocess.DEVNULL) as p:
            time.sleep(delay_s)
            p.kill()
        if p.returncode == 0 or count == 2:
            break
        time.sleep(0.3)  # a call that was sent takes effect
        status, text = server.fs('info', name)
        if status != 0 and 'there is no' not in text:
            count += 1
            yield name, count
        delay_s = delay_s * 1.2 + 0.001
    c.ok('a kill came between the steps', count > 0 or not simulation.ACTIVE)


def a_killed_command_is_run_again(c, what):
    def create_and_remove(name):
        server.must('rm', server.create(name, '-quota=1m'))
    if what == 'create':
        for name, count in kill_between_steps(c, lambda name: ['fs', 'create', name], lambda name: None):
            c.equal('the list says so', states(server, name), ['incomplete'])
            if count == 2:
                c.equal('it can be removed', (server.fs('rm', name)[0], 'active' in states(server, name)), (0, False))
            c.equal('it is completed', json_of(server, 'create', name, '-quota=1m')['QuotaBytes'], 1 << 20)
    elif what == 'rm':
        for name, count in kill_between_steps(c, lambda name: ['fs', 'rm', name], lambda name: server.create(name, '-quota=1m')):
            if count == 1:
                c.equal('the name is free', json_of(server, 'create', name)['QuotaBytes'], 0)
            else:
                c.equal('it can be undone', (dfs(server, 'undo', 'fs://' + name)[0], quota(server, name)), (0, 1 << 20))
    else:
        for name, count in kill_between_steps(c, lambda name: ['undo', 'fs://' + name], create_and_remove):
            if count == 1:
                c.equal('it is completed', dfs(server, 'undo', 'fs://' + name)[0], 0)
            else:
                fails(c, server.fs('create', name), 1, 'already exists')
            c.equal('it is the old one', quota(server, name), 1 << 20)


def gateways_share_and_hand_over(c):
    def held(gateway):
        return metric(f'127.0.0.1:{ports[gateway]}', 'dfs_fs_held_partitions')
    node, ports = Server(o.dfs, options=['-volume.max=20', '-volume.minFreeSpace=0']), {}
    with FsGateway(o.dfs, node.full, ['-lease=5m'], name='a') as a, FsGateway(o.dfs, node.full, name='b') as b:
        fails(c, a.fs('ls'), 1, 'dfs server -fs')
        ports.update({a: free_port(), b: free_port()})
        a.start(f'-metricsPort={ports[a]}')
        c.equal('a command waits for the first start', a.fs('create', 'one')[0], 0)
        ini = pathlib.Path(b.directory, 'b.ini')
        ini.write_text('')
        b.start(f'-metricsPort={ports[b]}', f'-conf={ini}')
        c.ok('the partitions spread', eventually(lambda: b.listens(ports[b]) and (held(a), held(b)) == (1, 1)))
        c.equal('the gateways know each other', metric(f'127.0.0.1:{ports[a]}', 'dfs_fs_gateways'), 2)
        c.ok('calls are counted', metric(f'127.0.0.1:{ports[a]}', 'dfs_fs_calls_total', {'kind': 'change'}) >= 2)
        status, text = run([o.dfs, 'fs', f'-dir={a.data}', f'-port.peer={free_port()}', '-master=' + node.full])
        c.ok('a directory has one gateway', status == 1 and 'another file system gateway uses' in text, text)
        ini.write_text('[fs]\nlogLevel = debug\ncacheMB = 9\n[s3]\nport = 1\n')
        b.hang_up()
        c.ok('a reload', b.says('options reloaded') and b.says("logLevel is now 'debug'") and b.says('cacheMB has changed, which requires'))
        c.equal('a clean stop', (a.end(), a.warnings()), (0, []))
        c.equal('nobody waits for its lease', states(b, 'one'), ['active'])
        node.kill()
        c.equal('a stop without the cluster', b.end(), 0)


def the_list_goes_on_after_a_silent_file_system(c):
    node, names = Server(o.dfs, options=['-volume.max=20', '-volume.minFreeSpace=0']), ['x', 'y', 'z']
    with FsGateway(o.dfs, node.full, ['-lease=5m'], name='a') as a, FsGateway(o.dfs, node.full, ['-lease=5m'], name='b') as b:
        ports = [free_port(), free_port()]
        a.start(f'-metricsPort={ports[0]}')
        for name in names:
            a.create(name)
        b.start(f'-metricsPort={ports[1]}')
        c.ok('the partitions spread', eventually(
            lambda: b.listens(ports[1]) and [metric(f'127.0.0.1:{x}', 'dfs_fs_held_partitions') for x in ports] == [2, 2]))
        (a if "now holds the partition 'fs/0'" in b.log_text() else b).kill()
        status, text = a.fs('ls', '-timeout=3s')
        rows = [words[:2] for words in map(str.split, text.splitlines()) if words and words[0] in names]
        c.ok('all are listed', status == 1 and sorted(x[1] for x in rows) == ['active', 'unavailable', 'unavailable'], text)
        node.kill()


def a_command_waits_for_a_slow_gateway_but_not_for_a_dead_one(c):
    node = Server(o.dfs, options=['-volume.max=20', '-volume.minFreeSpace=0'])
    with FsGateway(o.dfs, node.full).up() as gateway:
        gateway.freeze()
        with subprocess.Popen([o.dfs, 'fs', 'create', 'late', '-master=' + node.full]) as p:
            time.sleep(12)  # the lease, and the time for which a command accepts no holder
            gateway.thaw()
        c.equal('the command', p.returncode, 0)
        gateway.kill()
        status, text = gateway.fs('info', 'late')
        c.ok('after a kill', status == 1 and 'no gateway is running' in text and 'is unavailable' not in text, text)
        node.kill()


def open_ports_are_logged(c):
    """Only a cluster without a key has them."""
    with FsServer(o.dfs, ['-ip.bind=0.0.0.0', '-generateKey=false']).up() as public:
        c.equal('only of a public server', ['delete every file system' in x.log_text() for x in (public, server)], [True, False])


def a_cluster_with_a_key_needs_it(c):
    directory = temp_dir()
    c.equal('a key', run([o.dfs, 'key', 'new', f'-file={directory}/cluster.key'])[0], 0)
    security = f'-security={directory}/security.toml'
    node = FsServer(o.dfs, [security])
    with node.start(), FsGateway(o.dfs, node.masters, [security], name='keyed').start() as gateway:
        node.wait('the server', lambda: node.listens(node.peer_port))
        c.equal('a command that has it', node.fs('create', 'one', security)[0], 0)
        status, text = node.fs('ls')
        c.ok('one that lacks it', status == 1 and 'key' in text and 'one' not in text.split(), text)
        c.ok('a separate gateway takes its share', gateway.says("now holds the partition 'fs/"), gateway.last_log_text())


def the_limit_is_255(c):
    with FsServer(o.dfs).up() as full:
        for n in range(255):
            full.create(f'n{n}')
        fails(c, full.fs('create', 'more'), 1, 'which is the limit')
        full.kill()
        full.up()
        c.equal('all are listed after a restart', len(json_of(full, 'ls')['FileSystems']), 255)
        full.must('rm', 'n7')
        fails(c, full.fs('create', 'more'), 1, 'Removed ones count')
        c.equal('a purge', dfs(full, 'purge', 'fs://n7')[0], 0)
        c.ok('makes room', eventually(lambda: full.fs('create', 'more')[0] == 0))
        c.equal('the gateway releases them all in time', (full.end(), [x for x in full.warnings() if 'release' in x]), (0, []))


def options_come_from_every_source(c):
    ini = pathlib.Path(temp_dir(), 'dfs.ini')
    ini.write_text('[common]\nip = 127.0.0.2\nfs = true\n[volume]\nundoDays = 3\n[fs]\nport = 1234\nmaster = 127.0.0.1:1\n')
    for daemon, prefix in (('fs', ''), ('server', 'fs.')):
        status, text = run([o.dfs, 'config', 'check', daemon, f'-conf={ini}'], env={'DFS_FS_CACHEMB': '9'})
        values = {words[0]: words[1] for words in map(str.split, text.splitlines()) if len(words) > 3 and words[1] != '='}
        c.equal(f'dfs {daemon}', [status, values.get('ip'), *(values.get(prefix + x) for x in ('port.peer', 'cacheMB'))],
                [0, '127.0.0.2', '1234', '9'])
    status, text = run([o.dfs, 'fs', 'ls'], env={'DFS_CONF': str(ini)})
    c.ok("the commands use the gateway's masters", status == 1 and '127.0.0.1:1' in text, text)
    c.equal("the server's metrics have the gateway's", metric(f'127.0.0.1:{metrics_port}', 'dfs_fs_gateways'), 1)


checks, metrics_port = Checks(), free_port()
with FsServer(o.dfs, [f'-metricsPort={metrics_port}']).up() as server:
    run_cases(checks, [file_systems_are_created_and_changed, mistakes_get_one_line, a_removal_is_undone_or_purged,
                       *((a_killed_command_is_run_again, what) for what in ('create', 'rm', 'undo')), gateways_share_and_hand_over,
                       the_list_goes_on_after_a_silent_file_system, open_ports_are_logged,
                       a_command_waits_for_a_slow_gateway_but_not_for_a_dead_one,
                       a_cluster_with_a_key_needs_it, the_limit_is_255, options_come_from_every_source])
    checks.equal('the server stops cleanly', server.end(), 0)
checks.done()
