#!/usr/bin/env python3
"""Every tool finds the masters of its node, and a mistyped command is never pointed to a destructive one.
tier: quick"""
import os
import re
import shutil
import sys
from pathlib import Path

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.node import Server
from kit.system import free_port, require_namespaces, run, temp_dir

o = arguments(__doc__)
TOOLS = (['status'], ['cluster', 'status'], ['upload', 'dfs.ini'], ['node', 'ls'], ['vacuum'], ['nbd', 'ls'], ['backup', 'saved'],
         ['benchmark', '-n=1', '-c=1'], ['purge', '-all', '-dryRun'])
DESTRUCTIVE = ('rm', 'delete', 'purge', 'undo', 'vacuum', 'fix', 'restore', 'balance', 'collection rm', 'collection set', 'nbd rm',
               'volume drain',
               'volume move', 'volume accept', 'disk drain', 'disk replace', 'journal accept', 'benchmark cleanup')


def node_with(text):
    directory = temp_dir()
    Path(directory, 'dfs.ini').write_text(text)
    return directory


def dfs(directory, *words, master=None):
    return run([o.dfs, *words], cwd=directory, env={**os.environ, **({'DFS_MASTER': master} if master else {})})


def tools_find_the_masters(c):
    server = Server(o.dfs)
    server.wait_ready()
    server.wait('a write', lambda: server.put(b'x'))
    port, nobody = server.master.rpartition(':')[2], f'127.0.0.1:{free_port()}'
    wrong = node_with(f'[volume]\nmaster = {nobody}\n')
    right = node_with(f'[volume]\nmaster = {server.full}\n')
    server.wait('a healthy status', lambda: dfs(right, 'status', '-master', server.full)[0] == 0)
    for words in TOOLS:
        for how, result in (('dfs.ini', dfs(right, *words)), ('DFS_MASTER, before dfs.ini', dfs(wrong, *words, master=server.full))):
            c.ok(f'{" ".join(words)} uses {how}', result[0] == 0, result)
    for kind, text in (('a master', f'[master]\nport = {port}\n'), ('a peer', f'[master]\nport = {free_port()}\npeers = {server.full}\n'),
                       ('a gateway', f'[s3]\nmaster = {server.full}\n'),
                       ('a file with a mistake', f'[volume]\nnonsense = 1\nmaster = {server.full}\n')):
        result = dfs(node_with(text), 'node', 'ls')
        c.ok(f'the configuration of {kind} is enough', result[0] == 0 and server.volume in result[1], result)
    c.equal('-master comes first', dfs(wrong, 'node', 'ls', '-master', server.full, master=nobody)[0], 0)
    status, text = dfs(right, 'node', 'ls', master='a b\n')
    c.ok('an invalid DFS_MASTER is named in one line', status == 2 and text.count('\n') == 1 and 'DFS_MASTER' in text, text)
    server.end()


def an_unreadable_configuration_is_named(c):
    require_namespaces()
    directory = node_with('[volume]\nmaster = 127.0.0.1:1\n')
    os.chmod(directory, 0o755)
    os.chmod(directory + '/dfs.ini', 0o600)
    shutil.copy(o.dfs, directory + '/dfs')
    as_nobody = ['unshare', '--net', 'sh', '-c', 'ip link set lo up; exec setpriv --reuid=65534 --regid=65534 --clear-groups ./dfs "$@"', 'sh']
    for words, expected in ((['status'], 2), (['node', 'ls'], 1), (['download', '1,01637037d6'], 1), (['nbd', 'ls'], 1)):
        status, text = run(as_nobody + words, cwd=directory)
        c.ok(' '.join(words), status == expected and 'may not read dfs.ini' in text and 'start the masters' not in text.lower(), (status, text))


def a_guessed_address_is_no_reason_to_restore(c):
    require_namespaces()
    alone = ['unshare', '--net', 'sh', '-c', 'ip link set lo up; exec "$@"', 'sh', o.dfs, 'status', '-timeout=1s']
    guessed, named = (run(alone + more, cwd=node_with(''))[1] for more in ([], ['-master=127.0.0.1:1']))
    c.ok('without an address', 'Only loopback was tried' in guessed and 'restore' not in guessed, guessed)
    c.ok('with one', 'restore a backup' in named, named)


def typos_of(name):
    last = name.rfind(' ') + 1
    return {name[:-1], name + 'x', name[:-1] + 'q', name[:last] + name[last + 1:], name[1:]}


def typos_are_not_pointed_to_destructive_commands(c):
    directory = temp_dir()
    known = re.findall(r'^  (\S+(?: \S+)?)  ', dfs(directory, 'help', '-all')[1], re.M)
    c.ok('the commands exist', set(DESTRUCTIVE) <= set(known), known)
    for typo in sorted(set().union(*map(typos_of, DESTRUCTIVE)) - set(known)):
        status, text = dfs(directory, *typo.split())
        meant = re.search(r'did you mean ([a-z0-9 ]+)\?', text)
        c.ok(typo, status == 2 and text.count('\n') == 1 and not (meant and meant[1] in DESTRUCTIVE), text)
    for typo, meant in (('stauts', 'status'), ('colection ls', 'collection ls'), ('collection lss', 'collection ls'),
                        ('volume lss', 'volume ls')):
        text = dfs(directory, *typo.split())[1]
        c.ok(f'{typo} is pointed to {meant}', f'did you mean {meant}?' in text, text)
    c.equal('an unknown command stays text', dfs(directory, 'a\033[2J\nb')[1].partition(';')[0], r"dfs: unknown command 'a\x1b[2J\x0ab'")


checks = Checks()
run_cases(checks, [tools_find_the_masters, an_unreadable_configuration_is_named, a_guessed_address_is_no_reason_to_restore,
                   typos_are_not_pointed_to_destructive_commands])
checks.done()
