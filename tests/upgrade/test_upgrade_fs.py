#!/usr/bin/env python3
"""File systems need upgraded masters and volume servers, and only their first partition ends the possibility of a downgrade.
tier: full"""
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.client import ask
from kit.cluster import ReplicaCluster
from kit.fs.servers import FsGateway
from kit.nbd import ask_registers
from kit.release import released_program
from kit.system import run, temp_dir
from kit.wait import eventually

o = arguments(__doc__)
checks = Checks()
KIND_FS = 3
try:
    OLD = released_program('0961982d')
except LookupError as why:
    checks.skip_all(why)


def swap(s, program, *nodes):
    for node in nodes:
        node.end()
        node.dfs = program
        node.start()
        s.settled()


def feature_version(s):
    return s.wait('the group', lambda: s.leader().group())['Level']


def is_rejected(s, words):
    """An election may cause another error, so it is repeated."""
    def once():
        enable, get = ask_registers(s.leader().master, 'enable', kind=KIND_FS), ask_registers(s.leader().master, 'get', name='fs/0')
        assert enable.get('result') != 'ok', enable
        return all(words in x.get('error', '') for x in (enable, get))
    return s.wait(words, once)


def a_rolling_upgrade(c):
    with ReplicaCluster(OLD, 3, 2).up() as s:
        first, second = s.volume_nodes
        fid = s.put(b'old')
        swap(s, o.dfs, s[0], s[1], first)
        s.wait('a new leader', lambda: s.leader() is s[0] or not s.command('transfer', s[0].master))
        c.ok('an old master', is_rejected(s, f'the master {s[2].master} runs a version without file systems'))
        swap(s, o.dfs, s[2])
        s.converge()
        c.ok('an old volume server', is_rejected(s, f'the volume server {second.volume} runs a version without file systems'))
        with FsGateway(o.dfs, s.masters).start() as gateway:
            status, text = gateway.fs('create', 'home')
        c.ok('the command says so', status != 0 and 'upgrade all volume servers' in text, text)
        c.equal('the failures leave the feature version', feature_version(s), 2)
        swap(s, OLD, s[2])
        swap(s, o.dfs, s[2], second)
        s.converge().wait('the name', lambda: ask_registers(s.leader().master, 'enable', kind=KIND_FS).get('result') == 'ok')
        c.equal('the first partition raises it', feature_version(s), 7)

        swap(s, OLD, second)
        s.wait('no volume on a downgraded server', lambda: b'too old' in ask(s.leader().master, '/dir/assign?collection=fs&replication=001')[2])
        c.equal('the old file', [v.read(fid) for v in s.converge().volume_nodes], [b'old'] * 2)
        s[0].end()
        s[0].dfs = OLD
        status, text = run(s[0].command_line())
        c.ok('the old master rejects the directory now', status != 0 and 'newer' in text, text)


def old_commands_do_not_leave_file_systems_out(c):
    with ReplicaCluster(o.dfs, servers=1).up(0) as s, FsGateway(o.dfs, s.masters).up() as gateway:
        gateway.create('home')
        for words in (['backup', os.path.join(temp_dir(), 'backup')], ['journal', 'check'], ['s3', 'check']):
            status, text = run([OLD, *words, '-master=' + s.masters])
            c.ok(f'dfs {words[0]} fails', status != 0, text)
        # After slow flushes, the disk is reported as slow until it has been idle for some seconds.
        c.ok('the old status works', eventually(lambda: run([OLD, 'status', '-master=' + s.masters])[0] == 0))
        c.ok('the file system is unharmed', 'home' in gateway.must('ls'))


run_cases(checks, [a_rolling_upgrade, old_commands_do_not_leave_file_systems_out])
checks.done()
