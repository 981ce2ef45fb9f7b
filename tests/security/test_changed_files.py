#!/usr/bin/env python3
"""Security files change or vanish.  A running daemon follows a rotation by itself, and reports files with which it would not return.  A
directory that was protected does not start without its protection.
sim: yes"""
import json
import os
import pathlib
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import simulation
from kit.checks import Checks, arguments, run_cases
from kit.client import ask
from kit.cluster import Cluster
from kit.keys import Keys, write_private
from kit.nbd import Gateway
from kit.system import run
from kit.tls import TlsDirectory
from kit.wait import wait_for

o = arguments(__doc__)
OPTIONS = ['-master.volumeSizeLimitMB=64', '-master.growth=1']
NO_FILE = '-security=/dev/null'
ACCEPT = '-acceptWeakerSecurity'
RELOAD_S = 4
REPORT_S = 12


def key_count(node):
    return node.get('/cluster/status').get('Security', {}).get('ClusterKeys')


def tool(keys, s, *words):
    return run([o.dfs, *words, '-master=' + s.masters, keys.option])


def exit_status(node, options):
    node.options = [*OPTIONS, *options]
    status = node.start().p.wait(60)
    node.abort()
    return status


def wait_for_start(s):
    s.wait('the start', lambda: ask(s[0].volume, '/readyz')[0] == 200)


def serve_once(s, options):
    s[0].options = [*OPTIONS, *options]
    wait_for_start(s.start())
    s.end()


def a_rotation_needs_no_signal(c):
    keys = Keys(o.dfs)
    with Cluster(o.dfs, 1, 'server', [*OPTIONS, keys.option]).start() as s:
        s.wait('a disk', lambda: tool(keys, s, 'nbd', 'create', 'vm', '-size=4m')[0] == 0)
        with Gateway(o.dfs, s.masters, [keys.option]).start() as gateway, gateway.attach('vm') as disk:
            for verb, count in ('add', 2), ('drop', 1):
                c.equal(f'dfs key {verb}', keys.command(verb)[0], 0)
                s.wait('the new keys', lambda count=count: key_count(s[0]) == count)
                c.ok('they stay', s.holds(lambda count=count: key_count(s[0]) == count, RELOAD_S))
            disk.write(0, b'x' * 4096)
            c.equal("the gateway's disk goes on", disk.read(0, 4096), b'x' * 4096)


def a_rejected_key_file_is_reported(c, text):
    keys = Keys(o.dfs)
    own, good = keys.copy(), pathlib.Path(keys.file).read_text()
    with Cluster(o.dfs, 3, 'server', [*OPTIONS, '-master.defaultReplication=002']) as s:
        for node in s.nodes:
            node.options.append(own.option if node is s[2] else keys.option)
        s.start()

        def may_stop():
            return tool(keys, s, 'ok-to-stop', s[2].volume, '-json')

        s.wait('a cluster that can spare the node', lambda: may_stop()[0] == 0)
        write_private(own.file, good)
        c.ok('a copy of the same file is harmless', s.holds(lambda: may_stop()[0] == 0, REPORT_S))
        write_private(own.file, text)
        s.wait('the obstacle', lambda: '"restart"' in may_stop()[1])
        said = s.wait('the finding', lambda: (x := tool(keys, s, 'status'))[0] == 1 and x[1])
        c.ok('the status names the file', 'would not return after a restart' in said and own.file in said, said)
        write_private(own.file, good)
        c.ok('the right file ends it', s.wait('a green status', lambda: tool(keys, s, 'status')[0] == 0 and may_stop()[0] == 0))


def a_damaged_security_file_is_reported(c):
    keys = Keys(o.dfs)
    own = keys.copy()
    good = pathlib.Path(own.toml).read_text()
    with Cluster(o.dfs, 1, 'server', [*OPTIONS, own.option]).start() as s:
        def problems():
            return [f['What'] for f in s[0].get('/cluster/health')['Findings'] if f['Kind'] == 'security' and f['Severity'] != 'fine']

        wait_for_start(s)
        for what, damage in ('damaged', lambda: write_private(own.toml, '[cluster')), ('lost', lambda: os.unlink(own.toml)):
            damage()
            c.ok(f'a {what} file is named', own.toml in s.wait('the finding', problems)[0])
            write_private(own.toml, good + '# edited\n')
            c.ok('a valid one ends it', s.wait('its end', lambda: not problems()))


def a_rejected_certificate_is_reported(c):
    site = TlsDirectory(o.dfs)
    server = site.server()

    def problems():
        findings = json.loads(site.ask(server.master, '/cluster/health')[1])['Findings']
        return [f['What'] for f in findings if f['Kind'] == 'security' and f['Severity'] != 'fine']

    c.equal('at first', problems(), [])
    write_private(site.path('tls/node.key'), 'junk')
    said = wait_for('the finding', problems)
    c.ok('the finding names the file', 'node.key' in said[0], said)
    site.cert('127.0.0.1')
    c.ok('a new certificate ends it', wait_for('its end', lambda: not problems()))
    server.end()


def a_protected_directory_does_not_open(c):
    keys = Keys(o.dfs)
    whole = pathlib.Path(keys.toml).read_text()
    with Cluster(o.dfs, 1, 'server', env={'DFS_MASTER_GENERATEKEY': 'false'}) as s:  # it is first open, and then has a configured key
        serve_once(s, [NO_FILE])
        serve_once(s, [keys.option])
        c.equal('without its file', exit_status(s[0], [NO_FILE]), 2)
        said = s[0].last_log_text()
        c.ok('the log names the cause and the way out', 'jwt.signing.key' in said and ACCEPT in said, said)
        checked = [run([o.dfs, 'config', 'check', f'-dir={s[0].data}', *x]) for x in ([NO_FILE], [NO_FILE, ACCEPT], [keys.option])]
        c.equal('the check predicts it, in a note', [(status, 'would not start' in text) for status, text in checked],
                [(0, True), (0, False), (0, False)])
        for section in 'cluster', 'jwt.signing', 'jwt.signing.read':
            write_private(keys.toml, whole.replace(f'[{section}]', f'[x{section}]'))
            c.equal(f'without the section {section}', exit_status(s[0], [keys.option]), 2)
        write_private(keys.toml, whole)
        for directory in s[0].data, s[0].mdir:
            pathlib.Path(directory, 'dfs.protection').write_text('cluster.kez_file\n')
        c.equal('with a damaged record', exit_status(s[0], [NO_FILE]), 2)
        serve_once(s, [keys.option])
        c.ok('which a start with keys repairs', 'jwt.signing.key\n' in pathlib.Path(s[0].data, 'dfs.protection').read_text())
        serve_once(s, [NO_FILE, ACCEPT])
        serve_once(s, [NO_FILE])
        c.equal('one start with the option is enough', [x for x in (s[0].data, s[0].mdir) if 'dfs.protection' in os.listdir(x)], [])


def a_key_is_recorded_once_it_is_enforced(c):
    keys = Keys(o.dfs)
    optional = f'[cluster]\nkey_file = "{keys.file}"\noptional = true\n'
    write_private(keys.toml, optional)
    with Cluster(o.dfs, 1, 'server') as s:
        serve_once(s, [keys.option])
        serve_once(s, [NO_FILE])
        s[0].options = [*OPTIONS, keys.option]
        wait_for_start(s.start())
        write_private(keys.toml, optional.replace('true', 'false'))
        s[0].hang_up()
        s.end()
        c.equal('after the signal that has enforced it', exit_status(s[0], [NO_FILE]), 2)


def a_change_behind_a_hanging_one_is_recorded(c):
    keys = Keys(o.dfs)
    enforced = f'[cluster]\nkey_file = "{keys.file}"\n'
    write_private(keys.toml, enforced + 'optional = true\n')
    with Cluster(o.dfs, 1, 'server', [*OPTIONS, keys.option]) as s:
        wait_for_start(s.start())
        record = pathlib.Path(s[0].data, 'dfs.protection')
        with simulation.disk_at(s[0].data).fault('hanging'):
            for settings in enforced, enforced + '[guard]\nwhite_list = "127.0.0.1"\n':
                write_private(keys.toml, settings)
                s[0].hang_up()
            c.ok('the first write hangs', not record.exists())
        s.wait('the second change', lambda: record.exists() and 'guard.white_list' in record.read_text())
        c.equal('the record has both', record.read_text().split(), ['cluster.key_file', 'guard.white_list'])


def the_allowlist_is_recorded(c):
    keys, option = Keys(o.dfs), '-whiteList=127.0.0.1'
    write_private(keys.toml, '[guard]\nwhite_list = "127.0.0.1"\n')
    for first, other in ([keys.option], [NO_FILE, option]), ([NO_FILE, option], [keys.option]):
        with Cluster(o.dfs, 1, 'server') as s:
            serve_once(s, [NO_FILE])
            serve_once(s, first)
            c.equal('without any list', exit_status(s[0], [NO_FILE]), 2)
            serve_once(s, other)


checks = Checks()
run_cases(checks, [a_rotation_needs_no_signal, (a_rejected_key_file_is_reported, 'junk'), (a_rejected_key_file_is_reported, 'ab' * 32),
                   a_rejected_certificate_is_reported, a_protected_directory_does_not_open, a_key_is_recorded_once_it_is_enforced,
                   a_change_behind_a_hanging_one_is_recorded, the_allowlist_is_recorded, a_damaged_security_file_is_reported], at_once=3)
checks.done()
