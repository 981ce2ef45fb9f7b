#!/usr/bin/env python3
"""Masters that get bad peer lists, keys, directories, disks or bytes print one line with the cause, and leave nothing half started.
scale: asan
sim: yes
tier: gate"""
import contextlib
import json
import os
import pathlib
import random
import re
import select
import shutil
import socket
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.client import metric, raw
from kit.cluster import Cluster
from kit.master_faults import fill_until_felt
from kit.network import make_network
from kit.observer import KEY_BLOCK, Observer
from kit.security.machines import give_key
from kit.system import run
from kit.wait import PATIENCE_S, eventually

o = arguments(__doc__)
checks = Checks()
SEED = seed_of('bad input')
KEYLESS = '-generateKey=false'  # only then does -key guard the Raft port
LOG_OF_FORMAT_99 = b'dfs-log\n' + bytes.fromhex('00000063 291a017b')  # with its checksum: master/raft/raftlog.h


def rejected(c, what, node, status, words, *options):
    got, text = run(node.command_line(*options), PATIENCE_S, node.directory)
    lines = [x for x in text.splitlines() if not re.match(r'I\d', x)]
    c.ok(f'{what} is rejected in one line', got == status and len(lines) == 1 and re.search(words, lines[0]), (got, text))


def tells(c, g, node, what, words):
    g.wait(f'word of {what}', lambda: re.search(words, node.told()))
    c.ok(f'{node} tells of {what}, in its log too', eventually(lambda: re.search(words, node.last_log_text())))


def bad_lists(c, kind):
    g = Cluster(o.dfs, 3, kind)
    n, rest = g[0], [g[1].full, g[2].full]
    for what, peers, words in (
            ('nonsense', ['what is this', *rest], 'what is this'),
            ('a port that is no number', ['127.0.0.1:x', *rest], ':x'),
            ('a port too great', ['127.0.0.1:70000', *rest], '70000'),
            ('a name of 5,000 bytes', ['a' * 5000 + ':1', *rest], 'peers'),
            ('itself twice', [n.full, n.master, *rest], 'twice'),
            ('another one twice', [n.full, *rest, rest[0]], 'twice'),
            ('itself by another name', [f'localhost:{n.port}', *rest], 'localhost'),
            ('itself by two names', [n.full, f'localhost:{n.port}', *rest], 'localhost'),
            ('ten masters', [x.full for x in Cluster(o.dfs, 10).nodes], r'\b9\b')):
        n.peers = peers
        rejected(c, what, n, 2, words)
    g.write_lists()
    rejected(c, 'more founders than masters', n, 2, 'found', '-found=4')
    rejected(c, 'the HTTP port for Raft', n, 2, 'raftPort', f'-raftPort={n.port}')
    c.equal('nothing was made', os.listdir(n.directory), [])


def one_is_unlike(c, how):
    with Cluster(o.dfs, 3, 'server', [KEYLESS, '-master.key=secret-one-of-the-group']) as g, Observer(g).watch() as w:
        odd = g[2]
        if how == 'list':
            odd.peers = odd.peers[1:]
        odd.start(*['-key=secret-two-of-the-odd'] * (how == 'key'))
        g.start()
        for n in (g[1], odd):
            tells(c, g, n, f'the other {how}', 'key' if how == 'key' else 'list')
        c.ok('no cluster is bootstrapped', g.holds(lambda: not any(n.status().get('IsLeader') for n in g.nodes), 1.5))
        c.ok('no key is shown', not any('secret-' in n.log_text() + str(n.status()) for n in g.nodes))
        g.write_lists()
        odd.restart()
        g.settled()
        w.use()
        w.judge(c)


def an_even_number(c, count, next_one):
    with Cluster(o.dfs, count, 'server').start() as g, Observer(g).watch() as w:
        leader = g.settled()
        c.ok(f'the log says what a {next_one} would bring', leader.says(next_one))
        c.ok('so does the status', g.wait('word of it', lambda: next_one in g.command('status')[1]))
        standby = next(m['Address'] for m in g.wait('a status', leader.group)['Members'] if not m['Voter'])
        next(n for n in g.nodes if n.full == standby).kill()
        w.use()
        g.start().settled()
        w.judge(c)


def a_copied_directory(c):
    with Cluster(o.dfs, 3).start() as g, Observer(g).watch() as w:
        g.volume_server()
        g.settled()
        w.use()
        shutil.copytree(g[0].kill().mdir, g[1].wipe().mdir, dirs_exist_ok=True)
        g[0].start()
        rejected(c, 'a copy', g[1], 1, re.escape(g[0].master))
        w.use()
        g[1].wipe().start()
        g.settled()
        w.judge(c)


def files_of(node):
    return {p: p.read_bytes() for p in pathlib.Path(node.mdir).rglob('*') if p.is_file()}


def a_newer_directory(c):
    with Cluster(o.dfs, 1).start() as g:
        g.leader()
        g.end()
        state, log = pathlib.Path(g[0].mdir, 'state'), pathlib.Path(g[0].mdir, 'raft', 'log')
        ours = files_of(g[0])
        for path, newer in ((state, json.dumps({**json.loads(ours[state]), 'format': 99}).encode()),
                            (log, LOG_OF_FORMAT_99 + ours[log][len(LOG_OF_FORMAT_99):])):
            path.write_bytes(newer)
            rejected(c, 'its ' + path.name, g[0], 1, 'newer')
            c.ok('and left as it is', files_of(g[0]) == {**ours, path: newer})
            path.write_bytes(ours[path])


def the_raft_port_is_in_use(c, kind):
    with Cluster(o.dfs, 3, kind) as g, socket.create_server((g[0].host, g[0].raft)):
        give_key(g.nodes)  # the first contact comes before the Raft port
        rejected(c, 'a member', g[0], 1, f'{g[0].raft}.*raftPort')
        g[0].wipe().peers = []
        g.leader([g[0].start(f'-raftPort={g[0].raft}')])
        c.equal('a single master does not need it', g.end(), {})


def cut_in_half(path):
    os.truncate(path, len(path.read_bytes().rstrip(b'\0')) // 2)


def flip_a_byte(path):
    data = bytearray(path.read_bytes())
    data[len(data.rstrip(b'\0')) // 2] ^= 0x10
    path.write_bytes(data)


DAMAGES = {
    'cut': lambda raft: cut_in_half(raft / 'log'),
    'flipped': lambda raft: flip_a_byte(raft / 'log'),
    'empty': lambda raft: os.truncate(raft / 'log', 0),
    'zeros': lambda raft: (raft / 'log').write_bytes(bytes((raft / 'log').stat().st_size)),
    'no-log': lambda raft: (raft / 'log').unlink(),
    'no-folder': shutil.rmtree,
    'no-reserve': lambda raft: (raft / 'reserve').unlink(),
    'no-state': lambda raft: (raft.parent / 'state').unlink(),
}


def a_damaged_directory(c, count):
    with Cluster(o.dfs, count, 'server').start() as g, Observer(g) as w:
        g.settled()
        w.use()
        for name, damage in DAMAGES.items():
            n = g[0].kill()
            damage(pathlib.Path(n.mdir, 'raft'))
            g.start().settled()
            w.use(name)
            if name in ('cut', 'flipped', 'empty', 'zeros'):
                c.ok(f'{name}: the log is named', any('raft/log' in x for x in n.warnings()), n.last_log_text())
        w.judge(c)


def rejects_ids(c, w, when):
    def reason():
        for n in w.g.nodes:
            network.fill(n)
        return 'space' in w.assign(w.g[0], KEY_BLOCK).get('error', '')
    c.ok(f'{when}: ids are rejected with the reason', w.g.wait('a rejection that names the disk', reason))


def full_disks(c):
    """This is one case, because heal() repairs the whole network."""
    for count in (1, 3):
        with Cluster(o.dfs, 0, 'server') as g, Observer(g).watch() as w:
            for _ in range(count):
                network.add(g)
            give_key(g.nodes)  # a master that cannot store its key does not start
            for n in g.nodes:
                network.fill(n)
            g.start()
            rejects_ids(c, w, f'{count} at the first start')
            network.heal()
            g.settled()
            a = w.use()
            fill_until_felt(network, w, g.nodes)
            for when in ('later', 'after a restart'):
                rejects_ids(c, w, f'{count} {when}')
                g.wait('lookups', lambda: all(n.get('/dir/lookup?volumeId=' + a['fid']).get('locations') for n in g.nodes))
                c.equal(f'{count} {when}: reads go on', w.unreadable(), [])
                for n in g.nodes if when == 'later' else []:
                    n.restart()
            network.heal()
            g.settled()
            w.use('after')
            w.judge(c)


def overheard(g, listener):
    """What a master sends at the beginning of a real connection to g[0]: it takes `listener` for a member, and is passed on."""
    listener.settimeout(PATIENCE_S)
    heard = b''
    with listener.accept()[0] as caller, socket.create_connection((g[0].host, g[0].raft)) as called, contextlib.suppress(OSError):
        while len(heard) < 2000 and (ready := select.select([caller, called], [], [], 1)[0]) and (data := ready[0].recv(4096)):
            (called if ready[0] is caller else caller).sendall(data)
            heard += data if ready[0] is caller else b''
    return heard


def bad_bytes_at_the_raft_port(c):
    rng = random.Random(SEED)
    with Cluster(o.dfs, 3, 'server', [KEYLESS, '-master.key=key-of-our-group']).start() as g, Observer(g).watch() as w:
        g.settled()
        w.use()
        away = next(n for n in g.followers() if n is not g[0]).kill()
        with socket.create_server((away.host, away.raft)) as listener:
            real = g.wait('the words of a master', lambda: overheard(g, listener))
        g.start().settled()

        def standing():
            return [(s['Leader'], s['Group']['Term'], len(s['Group']['Members'])) for s in (n.status(PATIENCE_S) for n in g.nodes)]
        before = standing()
        bad = [rng.randbytes(5000), b'\xff' * 5000, bytes(5000), b'GET / HTTP/1.1\r\n' * 300, real * 100]
        bad += [real[:at] + b'\xff' * 5000 for at in range(4, min(len(real), 100), 8)]
        for n in g.nodes:
            counted = n.status(PATIENCE_S)['Group']['RefusedConnections']
            c.ok(f'{n} closes each connection', all(raw(f'{n.host}:{n.raft}', x)[1] for x in bad))
            g.wait('the count of them', lambda: n.group().get('RefusedConnections', 0) >= counted + len(bad))
            c.ok(f'{n} has them in its metrics', metric(n.master, 'dfs_master_raft_refused_total') >= len(bad))
        with contextlib.ExitStack() as silent:
            for n in g.others(away) * 150:
                silent.enter_context(socket.create_connection((n.host, n.raft)))
            away.restart()
            c.ok('a member comes back past connections that say nothing', g.settled())
        with Cluster(o.dfs, 1) as strangers, socket.create_server(('127.0.0.1', strangers[0].raft)) as named:
            strangers[0].peers = g[0].peers
            strangers[0].options = ['-ip.bind=127.0.0.2']
            counted = g[0].status(PATIENCE_S)['Group']['RefusedConnections']
            strangers[0].start('-key=the-key-of-strangers', '-found=1')
            g.wait('the rejection of a stranger', lambda: g[0].group().get('RefusedConnections', 0) > counted)
            c.equal('nobody connects to the address that a stranger names', select.select([named], [], [], 1.5)[0], [])
        c.equal('leader, term and members are as before', standing(), before)
        w.use()
        w.judge(c)


with make_network() as network:
    run_cases(checks, [
        full_disks, (a_damaged_directory, 1), (a_damaged_directory, 3), bad_bytes_at_the_raft_port, (one_is_unlike, 'list'),
                       (one_is_unlike, 'key'),
        (an_even_number, 2, 'third'), (an_even_number, 4, 'fifth'), a_copied_directory, a_newer_directory,
        *((case, kind) for case in (bad_lists, the_raft_port_is_in_use) for kind in ('master', 'server')),
    ] if o.scale == 'full' else [(a_damaged_directory, 3), bad_bytes_at_the_raft_port, (bad_lists, 'master'), a_newer_directory], 6)
checks.done()
