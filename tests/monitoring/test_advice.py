#!/usr/bin/env python3
"""What `dfs status` suggests works when it is pasted into a shell, and a collection keeps its name while its server is down.
scale: every"""
import os
import re
import shutil
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.client import ask, json_of, metric
from kit.cluster import ReplicaCluster
from kit.system import free_port, run, temp_dir
from kit.tls import TlsDirectory

o = arguments(__doc__)
HOST = '127.0.0.7'


def paste(command, cwd):
    """failglob makes bash reject an unquoted IPv6 address, as zsh does."""
    return run(['bash', '-O', 'failglob', '-c', f'dfs() {{ "$0" "$@"; }}; {command}', o.dfs], cwd=cwd)


def commands_work(c, setup):
    """With admin ports on loopback.  With TLS the certificates name no address of those, and the operator's files are in a directory
    that the shell would split."""
    host, cwd, before, after = '::1' if setup == 'ipv6' else HOST, temp_dir(), [], []
    with ReplicaCluster(o.dfs, 0, 0, ['-repairDelay=1h']) as s:
        for _ in range(3):
            s.add(host).options += [f'-port.admin={free_port()}', '-ip.admin=127.0.0.8', '-key=' + 'k' * 32]
            s.add_server(host=host)
        for n in s.everybody() if setup == 'ipv6' else ():
            n.master, n.full, n.volume = f'[::1]:{n.port}', f'[::1]:{n.port}.{n.grpc}', f'[::1]:{n.port}'
        s.write_lists()
        if setup in ('-security', '-config_dir'):
            site = TlsDirectory(o.dfs, HOST)
            for n in s.everybody():
                n.directory = site.directory
            own = os.path.join(cwd, "the operator's $files")
            os.mkdir(own)
            shutil.copy(site.path('security.toml'), own)
            for name in ('certs', 'tls'):
                os.symlink(site.path(name), os.path.join(own, name))
            before, after = (['-config_dir', own], []) if setup == '-config_dir' else ([], ['-security', own + '/security.toml'])

        def tool(*words):
            return run([o.dfs, *before, words[0], '-master=' + s.masters, *after, *words[1:]], cwd=cwd)
        s.start()
        s.wait('fine', lambda: tool('status')[0] == 0)
        s.wait('a file', lambda: tool('upload', '-replication=002', __file__)[0] == 0)
        s.wait('its replicas', lambda: '3 verified replicas' in tool('status')[1])
        s.volume_nodes[0].kill()
        for verb in ('cluster repair', 'node rm'):
            command = s.wait(verb, lambda verb=verb: re.search(f': (dfs .*{verb} .*)', tool('status')[1]))[1]
            if verb == 'node rm':
                s.add_server(host=host).directory = s.volume_nodes[1].directory
                s.volume_nodes[-1].start()
            s.wait(command, lambda command=command: paste(command, cwd)[0] == 0)
        server = s.volume_nodes[1]
        for verb, number in (('scrub', min(server.dats())), ('clear-disk', 0)):
            c.equal(f'cluster {verb}', [tool('cluster', verb, server.volume, str(n))[0] for n in (number, 999)], [0, 1])


def commands_for_a_collection_work(c):
    """The master is not on the default port, the name looks like an option, and -security must be added before it."""
    cwd = temp_dir()
    security = os.path.join(cwd, 'empty.toml')
    open(security, 'w').close()
    with ReplicaCluster(o.dfs, 1, 1).up() as s:
        def tool(*words):
            return run([o.dfs, *words[:2], '-master=' + s.masters, '-security=' + security, *words[2:]], cwd=cwd)[1]

        def follow(verb, output):
            command = s.wait(verb, lambda: re.search(f': (dfs {verb} .*)', output()))[1].replace('SIZE', '1g')
            s.wait(command, lambda: paste(command, cwd)[0] == 0)
        fid = s.put(b'x', '000', 'collection=-x')
        tool('volume', 'seal', fid.split(',')[0])
        tool('collection', 'set', '-quota=1', '--', '-x')
        for verb in ('volume unseal', 'collection set'):
            follow(verb, lambda: tool('status', '-json=false'))
        removal = tool('collection', 'rm', '--', '-x')
        follow('undo', lambda: removal)
        c.equal('the file is back', s.wait('the file', lambda: s.volume_nodes[0].read(fid) == b'x'), True)


def a_collection_keeps_its_name(c, servers):
    with ReplicaCluster(o.dfs, 1, servers, ['-repairDelay=1h']).up() as s:
        master, (fid, owner) = s[0].master, s.assign('000', f'collection=invoices&dataNode={s.volume_nodes[0].volume}')
        s.wait('a write', lambda: owner.write(fid, b'x') == 201)
        s.wait('its set', s.sets)
        owner.kill()
        s.wait('503', lambda: b'offline' in ask(master, '/collection/info?collection=invoices')[2])
        c.equal('its status', ask(master, '/collection/info?collection=invoices')[0], 503)
        layouts = s[0].get('/dir/status')['Topology']['Layouts']
        c.equal('the layouts', [(x['collection'], x['writables']) for x in layouts], [('invoices', [])])
        c.equal('the metrics', metric(master, 'SeaweedFS_master_volume_layout_writable', {'collection': 'invoices'}), 0)
        s.wait('another name does not exist', lambda: ask(master, '/collection/info?collection=other')[0] == 400)
        s.wait('the page', lambda: re.search(rb'no replica online(?:(?!</tr>).)*invoices', ask(master, '/')[2]))
        s.wait('the finding', lambda: "of collection 'invoices'" in str(json_of(ask(master, '/cluster/health')[2])['Findings']))
        s[0].restart()
        s.wait('a new master knows it from the log', lambda: b'offline' in ask(master, '/collection/info?collection=invoices')[2])
        c.equal('it can be deleted', ask(master, '/col/delete?collection=invoices')[0], 204)
        c.equal('and is gone then', ask(master, '/collection/info?collection=invoices')[0], 400)


def a_new_leader_knows_the_name(c):
    with ReplicaCluster(o.dfs, 3, 2, ['-repairDelay=1h']).up() as s:
        _, owner = s.assign('000', f'collection=invoices&dataNode={s.volume_nodes[0].volume}')
        s.wait('its set', s.sets)
        s.wait('every master', lambda: all('invoices' in str(n.get('/dir/status?local=true')) for n in s.nodes))
        owner.kill()
        s.leader().kill()
        c.ok('its page', s.wait('the name', lambda: re.search(rb'no replica online(?:(?!</tr>).)*invoices', ask(s.leader().master, '/')[2])))


checks = Checks()
run_cases(checks, [a_new_leader_knows_the_name, commands_for_a_collection_work, *((a_collection_keeps_its_name, n) for n in (2, 1)),
                   *((commands_work, x) for x in ('plain', 'ipv6', '-security', '-config_dir'))], 4)
checks.done()
