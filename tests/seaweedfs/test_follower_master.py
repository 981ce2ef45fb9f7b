#!/usr/bin/env python3
"""SeaweedFS's own programs, 4.48, given a follower of three dfs masters, and through changes of the leader.
scale: full
tier: slow
key: none, because weed shell cannot prove one, and changes the masters"""
import os
import re
import subprocess
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.benchmark import WEED_READS_ALL, complete_and_failed
from kit.checks import Checks, arguments
from kit.client import ask, form, nodes_of
from kit.cluster import Cluster
from kit.process import Process
from kit.system import free_port, temp_dir, weed_binary
from kit.wait import PATIENCE_S

o = arguments(__doc__)
c = Checks()
directory = temp_dir()
WEED = [weed_binary(), '-logtostderr', '-logdir=' + directory]


def weed(*words, stdin=''):
    return subprocess.run([*WEED, *words], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, errors='replace',
                          timeout=PATIENCE_S, cwd=directory, input=stdin).stdout


def shell(masters, script, *wanted):
    """An election may fail a command of the shell, which does not try again itself."""
    for _ in range(3):
        text = weed('shell', '-master=' + masters, stdin=script.replace('; ', '\n') + '\nexit\n')
        # weed's own daemons ping only the masters that they were given
        text = re.sub(rf'checking .* ({volume.addr}|{filer.addr})\S* to master .*unknown ping target.*', '', text)
        if good := all(w in text for w in wanted) and not re.search(r'^error|rpc error|panic', text, re.I | re.M):
            break
    c.ok('weed shell: ' + script, good, text[-2500:])


def daemon(kind, *options):
    port = free_port()
    p = Process([*WEED, kind, '-ip=127.0.0.1', '-ip.bind=127.0.0.1', f'-port={port}', f'-port.grpc={port + 1}', *options], directory, kind)
    p.addr = f'127.0.0.1:{port}'
    return p


def all_follow(when):
    """Whoever is asked for the volume that only the leader hears of: "not found" would be wrong at any time."""
    seen = set()

    def found():
        now = {ask(n.master, '/dir/lookup?fileId=' + on_weed)[0] for n in g.awake()}
        seen.update(now)
        return now == {200}
    g.wait('the volume of the weed server', found)
    c.ok(f'{when}: every master finds the volume on the weed server', seen <= {200, 503}, seen)
    files[f'/f{len(files)}'] = data = os.urandom(5000)
    g.wait('a write at the filer', lambda: ask(filer.addr, list(files)[-1], 'POST', *form(data))[0] == 201)
    c.ok(f'{when}: the filer writes, and reads all', {p: ask(filer.addr, p)[2] for p in files} == files)


with Cluster(o.dfs, 3, 'server', ['-volume.max=40', '-master.volumeSizeLimitMB=64', '-master.defaultReplication=001']).start() as g:
    first = g.settled()
    follower, second = g.others(first)
    os.mkdir(directory + '/v')
    volume = daemon('volume', f'-dir={directory}/v', '-rack=weed', '-preStopSeconds=0', '-master=' + follower.full)
    filer, files = daemon('filer', f'-defaultStoreDir={directory}', '-master=' + follower.full), {}

    text = weed('benchmark', '-master=' + follower.full, '-n=300', '-c=4', WEED_READS_ALL, '-replication=001', f'-list={directory}/list')
    c.equal('weed benchmark', complete_and_failed(text), [(300, 0), (300, 0)])
    text = weed('upload', '-master=' + follower.full, directory + '/list')
    c.ok('weed upload', '"fid"' in text and '"error"' not in text, text)

    g.wait('the weed volume server', lambda: volume.addr in nodes_of(follower.master))
    on_weed = g.wait('an id there', lambda: follower.assign('collection=w&replication=000&rack=weed').get('fid'))
    all_follow('at first')
    shell(follower.full, 'cluster.raft.ps; cluster.ps; volume.list', *(n.master for n in g.nodes), filer.addr, volume.addr)
    shell(g.masters, 'cluster.check', 'checking master')
    shell(follower.full, f'lock; cluster.raft.transferLeader -id {second.master} -address {second.host}:{second.grpc}; '
                         'volume.vacuum; unlock', 'New leader: ' + second.master)
    all_follow('after a transfer')
    second.kill()
    all_follow('after a kill')
    shell(follower.full, f'cluster.raft.remove -id {second.master}')
    c.equal('it is removed', sorted(m['Address'] for m in g.leader().group()['Members']), sorted([first.full, follower.full]))
    g.start().wait('it to know', lambda: second.group().get('Role') == 'removed')
    shell(follower.full, f'cluster.raft.add -id {second.master} -address {second.host}:{second.grpc}')
    g.settled()
    filer.kill()
    volume.kill()
    c.equal('all end', g.end(), {})
c.done()
