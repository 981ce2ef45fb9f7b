#!/usr/bin/env python3
"""The allowlist belongs to the cluster: the masters vote on it, the other daemons inherit it, and no join, restart, recovery, upgrade
or lost file widens what a daemon admits in silence.
tier: slow
sim: yes"""
import os
import pathlib
import shutil
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.client import BINARY, ask, form
from kit.cluster import Cluster, ReplicaCluster
from kit.network import Simulated
from kit.node import Node
from kit.release import released_program
from kit.security.allowlists import OTHER, PRIVATE, PUBLIC, admitted, admitted_by, all_admit, ask_as, list_of, set_list
from kit.security.founding import Machines
from kit.security.machines import NO_LOCAL_KEY
from kit.system import run, temp_dir
from kit.tokens import STRANGE_KEY, WRITE_KEY, bearer, token, write_toml
from kit.wait import eventually

o = arguments(__doc__)
FEATURE_ALLOWLIST = 12
SUBMIT_CLAIM = 'submit'
SPREAD_S = 12  # two heartbeats


class Site(Machines):
    """Three founders, of which the first may have a list, and the volume server `storage`, which has joined."""

    def __init__(self, dfs, first_list=''):
        super().__init__(dfs, 3)
        for n in self.nodes:
            set_list(n, first_list if n is self[0] else '')

    def with_storage(self):
        secret = self.up().token(self[0], 'storage')
        self.storage = self.add_server()
        self.storage.options = ['-minFreeSpace=0', '-max=5', '-join=' + secret]
        return self.up()

    def comes_to_admit(self, nodes, *clients):
        return self.wait('the list', lambda: all_admit(nodes, *clients), explain=lambda: admitted_by(*nodes))

    def keeps_admitting(self, nodes, *clients):
        return self.holds(lambda: time.sleep(1) or all_admit(nodes, *clients), SPREAD_S)

    def differing(self):
        """The nodes of which the status says that they have another list than the cluster."""
        said = ' '.join(self.on(self.awake()[0], 'status')[1].split())
        return {n for n in self.everybody() if any(f'{x} has an allowlist of its own' in said for x in (n.master, getattr(n, 'volume', '-')))}


def never_exceeds(nodes, allowed, until):
    """Polls until the condition holds.  Returns the other clients that one of those nodes has admitted meanwhile."""
    seen = set()
    nodes[0].wait('the end', lambda: seen.update(*filter(None, admitted_by(*nodes))) or until())
    return seen - allowed


def the_masters_vote(c):
    with Site(o.dfs) as s:
        s.with_storage()
        c.ok('without a list, only the private networks pass', s.comes_to_admit(s.everybody(), PRIVATE))
        s[2].end()
        s.leader()
        set_list(s[0], list_of(PUBLIC))
        c.ok('an own list applies at once', all_admit([s[0]], PUBLIC))
        c.ok("it is not the cluster's while a master is down", s.keeps_admitting([s[1], s.storage], PRIVATE))
        c.ok('the only list is, when all are up', s.up().comes_to_admit(s.everybody(), PUBLIC))
        c.ok('and the status names nobody', eventually(lambda: not s.differing()))
        set_list(s[1], list_of(OTHER))
        c.ok('in a conflict the stored list stays', s.keeps_admitting([s[0], s[2], s.storage], PUBLIC) and all_admit([s[1]], OTHER))
        c.equal('and the status names', s.differing(), {s[1]})
        set_list(s[2], f'{OTHER}/32, 127.0.0.1,{OTHER}')
        c.ok('a majority wins, however it spells the list', s.comes_to_admit([s[1], s[2], s.storage], OTHER) and all_admit([s[0]], PUBLIC))
        c.ok('and the status names the other master', eventually(lambda: s.differing() == {s[0]}), s.differing())
        for text in '', 'privat':
            for n in s[1], s[2]:
                set_list(n, text)
            c.ok(f'a reload of {text!r} changes nothing', s.keeps_admitting([s[1], s[2], s.storage], OTHER))


def a_node_that_joins_inherits(c):
    with Site(o.dfs, list_of(PUBLIC)) as s:
        c.ok('a volume server', s.with_storage().comes_to_admit(s.everybody(), PUBLIC))
        secret = s.token(s[0], 'master')
        late = s.add()
        late.options.append('-join=' + secret)
        c.equal('whom else a master admits while it joins', never_exceeds([late.start()], {PUBLIC}, lambda: all_admit([late], PUBLIC)), set())
        set_list(s[0], list_of(OTHER))
        c.ok('both follow a reload', s.comes_to_admit(s.everybody(), OTHER))


def the_list_survives_without_a_leader(c):
    with Site(o.dfs, list_of(PUBLIC)) as s:
        saved = pathlib.Path(s.with_storage().storage.data, 'dfs.allowlist')
        s.comes_to_admit(s.everybody(), PUBLIC)
        s.wait('the file', lambda: all((p := pathlib.Path(n.data, saved.name)).exists() and PUBLIC in p.read_text() for n in s.everybody()))
        intact = saved.read_bytes()
        c.equal('all end', s.end(), {})
        for n in s[1], s.storage:
            c.equal(f'whom else {n} admits when it starts alone',
                    never_exceeds([n.start()], {PUBLIC}, lambda n=n: all_admit([n], PUBLIC)), set())
            n.end()
        damages = {'altered': intact.replace(PUBLIC.encode(), b'0.0.0.0/0'), 'cut': intact[:-12], 'empty': b'', 'lost': None}
        for name, contents in damages.items():
            saved.unlink() if contents is None else saved.write_bytes(contents)
            s.storage.restart().wait('the start', lambda: admitted(s.storage, 'volume') is not None)
            c.ok(f'a file that is {name} admits nobody', s.keeps_admitting([s.storage]))
            c.equal('and a client is told to try again', ask_as(PUBLIC, s.storage.volume, '/1,01637037d6', 'DELETE'), (503, 'whitelist'))
        c.ok('a leader tells the list again', s.up().comes_to_admit(s.everybody(), PUBLIC))
        c.ok('and it is saved', eventually(lambda: saved.exists() and saved.read_bytes() == intact))


def a_recovery_opens_nothing(c):
    with Site(o.dfs, list_of(PUBLIC)) as s:
        s.with_storage().comes_to_admit(s.everybody(), PUBLIC)
        s.wait('the entry', lambda: all(n.group().get('Level') >= FEATURE_ALLOWLIST for n in s.nodes))
        s.wait('the files', lambda: all(os.path.exists(n.data + '/dfs.allowlist') for n in s.everybody()))
        s.end()
        s.drop(s[0])
        s.drop(s[1])
        survivor = s[0]
        for event, options in ('-recover', ['-recover', f'-raftPort={survivor.raft}']), ('the loss of the last log', ['-found=1']):
            survivor.start(*options)
            s.storage.start()
            watched = s.everybody() if event == '-recover' else [s.storage]  # without a log, a master needs its volume server's copy
            c.equal(f'after {event}, whom else {watched} admit',
                    never_exceeds(watched, {PUBLIC}, lambda: survivor.is_loaded() and s.storage.volume in survivor.nodes()), set())
            c.ok('they keep the list of the lost master', s.keeps_admitting(s.everybody(), PUBLIC), admitted_by(*s.everybody()))
            s.end()
            shutil.rmtree(pathlib.Path(survivor.mdir, 'raft'))


def a_master_that_has_lost_the_list_says_so(c):
    with ReplicaCluster(o.dfs, servers=1) as s:
        master, server = s.everybody()
        master.start('-whiteList=' + list_of(PUBLIC))
        s.up().wait('the list', lambda: all_admit([server], PUBLIC))
        master.end()
        shutil.rmtree(pathlib.Path(master.mdir, 'raft'))
        master.start('-acceptWeakerSecurity')
        c.ok('the status has a finding', eventually(lambda: "lost the cluster's allowlist" in str(master.get('/cluster/health'))))
        c.ok('the volume server keeps its list', all_admit([server], PUBLIC))


def start_with(node, ini, *options):
    """Whether the daemon starts with that dfs.ini.  Otherwise it must exit with 2."""
    pathlib.Path(node.abort().directory, 'dfs.ini').write_text(ini)
    node.spawn([*node.command_line(), *options])
    starts = eventually(lambda: node.p.poll() is not None or None not in admitted_by(node)) and node.p.poll() is None
    assert starts or (node.p.returncode == 2 and '-acceptWeakerSecurity' in node.last_log_text()), node.last_log_text()
    node.running = starts
    return starts


def a_restart_without_the_list_is_refused(c):
    own, others = f'whiteList = {list_of(PUBLIC)}\n', f'whiteList = {list_of(OTHER)}\n'
    for kind, before, after in (('server', own, ''), ('master', own, ''), ('volume', own, ''), ('server', '[master]\n' + own, ''),
                                ('server', '[volume]\n' + own, ''), ('server', f'[master]\n{others}[volume]\n{own}', '[master]\n' + others),
                                ('server', f'[master]\n{own}[volume]\n{others}', '[volume]\n' + others),
                                ('volume', f'[master]\n{others}[volume]\n{own}', '[master]\n' + others)):
        with Cluster(o.dfs, 1) as s:
            n = s.up().add_server() if kind == 'volume' else Node(o.dfs, 'node', kind, env=NO_LOCAL_KEY)
            n.supervised = False
            s.extras.append(n)
            c.equal(f'{kind} with {before!r}: starts with it, without it, with another, with consent, and from then on',
                    [start_with(n, before), start_with(n, after), start_with(n, before.replace(PUBLIC, PRIVATE)),
                     start_with(n, after, '-acceptWeakerSecurity'), start_with(n, after)], [True, False, True, True, True])


def a_list_from_a_reload_is_recorded(c):
    with Machines(o.dfs, 1) as s:
        set_list(s[0], '')
        set_list(s.up()[0], list_of(PUBLIC))
        c.ok('it applies', s.holds(lambda: all_admit(s.nodes, PUBLIC), 3))
        pathlib.Path(s[0].directory, 'dfs.ini').write_text('')
        check = [o.dfs, 'config', 'check']
        said = run([*check, *s[0].command_line()[1:]], cwd=s[0].directory, env=s[0].env)[1].splitlines()[-1]
        c.ok('the check ends with the refusal', all(x in said for x in ('would not start', 'an allowlist', '-acceptWeakerSecurity')), said)
        said = run([*check, '-dir=' + temp_dir()], cwd=s[0].directory)[1].splitlines()[-1]
        c.ok('without the directories, the daemon tells it', 'a restart is needed' in said and '-acceptWeakerSecurity' in said, said)
        c.ok('a start without it is refused', not start_with(s[0], ''))
        c.ok('the option may move to the command line', start_with(s[0], '', '-whiteList=' + list_of(PUBLIC)))


def the_sections_keep_their_lists_apart(c):
    for_master, for_volume = f'[master]\nwhiteList = {list_of(PUBLIC)}\n', f'[volume]\nwhiteList = {list_of(OTHER)}\n'
    for ini, expected in ((for_master + for_volume, [PUBLIC, OTHER, PUBLIC]), (for_master, [PUBLIC] * 3),
                          (for_volume, [OTHER, OTHER, PRIVATE])):
        with Machines(o.dfs, 1) as s:
            pathlib.Path(s[0].directory, 'dfs.ini').write_text(ini)
            secret = s.up().token(s[0], 'storage')
            s.add_server().options = ['-minFreeSpace=0', '-join=' + secret]
            s.up()
            for when in 'start', 'reload':
                c.ok(f'{ini!r}: the master, its volume server and another one, after a {when}',
                     s.holds(lambda expected=expected: time.sleep(1) or admitted_by(*s.everybody()) == [{x} for x in expected], 6),
                     admitted_by(*s.everybody()))
                s[0].hang_up()


def a_reload_puts_no_wider_list_in_the_place_of_a_removed_one(c):
    own, wide = f'whiteList = {list_of(PUBLIC)}\n', 'whiteList = 0.0.0.0/0\n'
    for before, after in ((f'[master]\n{own}[volume]\n{wide}', f'[volume]\n{wide}'), (f'{own}[volume]\n{wide}', f'[volume]\n{wide}'),
                          (f'{wide}[master]\n{own}', wide), (f'{wide}[volume]\n{own}', wide)):
        n = Node(o.dfs, 'node', 'server', env=NO_LOCAL_KEY)
        start_with(n, before)
        first = admitted_by(n)
        for ini, expected in (after, first), (before.replace(PUBLIC, OTHER), [{OTHER} if x == {PUBLIC} else x for x in first]):
            pathlib.Path(n.directory, 'dfs.ini').write_text(ini)
            n.hang_up()
            c.equal(f'from {before!r} to {ini!r}', admitted_by(n), expected)
        n.abort()


def members_without_a_key_pass(c):
    with Simulated() as network, ReplicaCluster(o.dfs, 0, 0, ['-generateKey=false']) as s:
        set_list(network.add(s), network.NET + '0/24')
        first, second = (s.add_server(host=network.new_host()) for _ in range(2))
        for n in first, second:
            network.connect(n)
        set_list(s.up()[0], network.NET + '1')  # this script
        s.wait('the list', lambda: admitted(first, 'volume', [network.NET + '99']) == set())
        fid = s.put(b'twice')
        c.equal('a blob is replicated', [n.read(fid) for n in (first, second)], [b'twice'] * 2)
        members = {n.host for n in s.everybody()}
        clients = [*sorted(members), network.new_host(), PRIVATE]
        c.ok('a server admits only them', eventually(lambda: admitted(first, 'volume', clients) == members), admitted(first, 'volume', clients))
        c.ok('a known server returns', not s.end() and s.up().put(b'again'))
        s.wait('the file', lambda: all(x in pathlib.Path(first.data, 'dfs.allowlist').read_text() for x in members))
        s[0].end()
        first.restart().wait('the start', lambda: admitted(first, 'volume') is not None)
        c.equal('also without a master', admitted(first, 'volume', clients), members)


def a_list_of_everybody_gives_no_administration(c):
    for text, is_named in ('0.0.0.0/0,::/0', False), (f'0.0.0.0/0,::/0,{PUBLIC}', True):
        with ReplicaCluster(o.dfs, servers=1, master_options=['-whiteList=' + text], env={'DFS_CLUSTER_KEY': 'ab' * 32}).up() as s:
            master, server = s.everybody()
            c.ok(f'{text} admits all clients', eventually(lambda: all_admit(s.everybody(), PUBLIC, OTHER, PRIVATE)))
            c.equal('the administrators', {x for x in (PUBLIC, OTHER, PRIVATE) for path in ('/col/policy', '/col/delete?collection=x')
                                           if ask_as(x, master.master, path)[0] != 401}, {PUBLIC} if is_named else set())
            c.equal('an inherited list makes none', ask_as(PUBLIC, server.volume, '/scrub', 'POST', b''), (401, 'admin'))


def a_token_passes_only_an_inherited_list(c):
    security = '-security=' + write_toml(temp_dir(), {'jwt.signing': {'key': WRITE_KEY}})
    with ReplicaCluster(o.dfs, 1, 2, [security, '-whiteList=' + list_of()], [security]) as s:
        inheriting, closed = s.volume_nodes
        set_list(closed, list_of())
        s.up()
        for server, expected in (inheriting, [201, 202, 201]), (closed, [401] * 3):
            for visitor in PUBLIC, OTHER:
                fid = s.assign('000', 'dataNode=' + server.volume)[0]
                body, headers = form(b'photo')

                def visit(key, visitor=visitor, server=server, fid=fid, body=body, headers=headers):
                    signed, for_any = bearer(key and token(key, fid)), bearer(key and token(key, SUBMIT_CLAIM))
                    return [ask_as(visitor, server.volume, '/' + fid, 'PUT', b'photo', BINARY | signed)[0],
                            ask_as(visitor, server.volume, '/' + fid, 'DELETE', None, signed)[0],
                            ask_as(visitor, server.volume, '/submit?replication=000', 'POST', body, headers | for_any)[0]]
                c.equal(f'{visitor} at {server}, without a valid token', visit(None) + visit(STRANGE_KEY), [401] * 6)
                c.equal('with one', visit(WRITE_KEY), expected)
                c.equal('which gives no replica write', ask_as(visitor, server.volume, f'/{fid}?type=replicate', 'PUT', b'x',
                                                               bearer(token(WRITE_KEY, fid)))[0], 401)
        fid = s.assign('001')[0]
        c.equal("a visitor's upload reaches a replica that has its own list",
                ask_as(PUBLIC, inheriting.volume, '/' + fid, 'PUT', b'photo', BINARY | bearer(token(WRITE_KEY, fid)))[0], 201)
        c.equal('and is stored there', ask(closed.volume, '/' + fid)[2], b'photo')


def a_listed_client_works_through_an_upgrade(c, last):
    release = released_program()
    with Site(release) as s:
        for n in s.nodes:
            set_list(n, list_of(PUBLIC))
        s.with_storage()
        order = [*s.nodes, s.storage] if last == 'storage' else [s.storage, *s.nodes]
        rejections = []

        def watch():
            """A 503 asks the client to try again."""
            for n in s.everybody():
                if n.running and ask_as(PUBLIC, n.volume, '/delete', 'POST', b'')[0] == 401:
                    rejections.append(n)
            time.sleep(0.25)
            return True

        def change(node, program):
            node.end()
            s.holds(watch, 6)
            node.dfs = program
            node.start()
            s.holds(watch, SPREAD_S)
            s.up()
        for n in order[:-1]:
            change(n, o.dfs)
        c.ok('the entry waits for the last daemon', s.leader().group()['Level'] < FEATURE_ALLOWLIST)
        change(order[-1], o.dfs)
        c.equal('the servers that have rejected the client', set(rejections), set())
        c.ok('then the list is stored', eventually(lambda: s.leader().group().get('Level') >= FEATURE_ALLOWLIST))
        c.ok('and the node that had none has it', s.comes_to_admit(s.everybody(), PUBLIC))


checks = Checks()
run_cases(checks, [the_masters_vote, a_node_that_joins_inherits, the_list_survives_without_a_leader, a_recovery_opens_nothing,
                   a_master_that_has_lost_the_list_says_so, a_restart_without_the_list_is_refused,
                   a_list_from_a_reload_is_recorded, the_sections_keep_their_lists_apart, members_without_a_key_pass,
                   a_reload_puts_no_wider_list_in_the_place_of_a_removed_one,
                   a_list_of_everybody_gives_no_administration, a_token_passes_only_an_inherited_list,
                   (a_listed_client_works_through_an_upgrade, 'storage'), (a_listed_client_works_through_an_upgrade, 'master')])
checks.done()
