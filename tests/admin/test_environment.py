#!/usr/bin/env python3
"""The DFS_* variables of the daemons, as `dfs config check` shows them, and the defaults under a cpuset.
tier: quick"""
import os
import pathlib
import re
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.node import Server
from kit.system import run, temp_dir

o = arguments(__doc__)
KEY = '0123456789abcdef' * 4


def check(*words, files=(), **variables):
    """(exit status, {option: (value, source)}, the lines of errors and warnings)."""
    directory = temp_dir()
    for name, text in {'dfs.ini': '', **dict(files)}.items():
        pathlib.Path(directory, name).write_text(text)
    status, text = run([os.path.abspath(o.dfs), 'config', 'check', *words], cwd=directory, env=variables)
    rows = {m[1]: (m[2], m[3]) for m in re.finditer(r'(?m)^(\S+) +(\S+) +(?:reload|restart) +(.*)', text)}
    return status, rows, [line for line in text.splitlines() if line.startswith('dfs') and 'note: directory' not in line]


def every_option_has_a_variable(c):
    defaults = check()[1]
    names = {option: 'DFS_' + option.upper().replace('.', '_') for option in defaults} | {'master': 'DFS_SERVER_MASTER'}
    c.equal('no two have the same', len(set(names.values())), len(defaults))
    given = {option: value for option, (value, _) in defaults.items() if value != '""'}
    status, rows, said = check(**{names[option]: value for option, value in given.items()})
    c.equal('each is read', (status, said, [option for option in given if rows[option][1] != names[option]]), (0, [], []))
    c.equal('also by a single daemon', check('volume', DFS_VOLUME_PORT='81', DFS_MASTER_PORT='82')[1]['port'], ('81', 'DFS_VOLUME_PORT'))


def a_variable_replaces_only_the_default(c):
    rows = check('-rack=line', files={'other.ini': '[volume]\nport = 81\n', 'more': 'volume.max=3\n'}, DFS_CONF='other.ini', DFS_OPTIONS='more',
                 DFS_RACK='a', DFS_VOLUME_PORT='not looked at', DFS_VOLUME_MAX='4', DFS_DATACENTER='a', WEED_DATACENTER='weed', DFS_IP='')[1]
    c.equal('the values', [rows[name][0] for name in ('rack', 'volume.port', 'volume.max', 'dataCenter')], ['line', '81', '3', 'weed'])
    c.equal('the sources', (rows['volume.port'][1], rows['ip'][1]), ('other.ini:2, which overrides DFS_VOLUME_PORT', 'default'))
    c.equal('DFS_OPTIONS with the arguments of a unit', check(DFS_OPTIONS='-rack a')[0], 0)


def dfs_master_lists_the_masters(c):
    for daemon in 'volume', 's3', 'nbd':
        c.equal(daemon, check(daemon, DFS_MASTER='127.0.0.1:1')[1]['master'], ('127.0.0.1:1', 'DFS_MASTER'))
    rows = check(DFS_MASTER='127.0.0.1:1')[1]
    c.equal('a server with a master joins no other cluster', (rows['master'][0], rows['volume.master'][0]), ('true', '127.0.0.1:9333.19333'))
    c.equal('one without a master does', check(DFS_MASTER='127.0.0.1:1', DFS_SERVER_MASTER='false')[1]['volume.master'][0], '127.0.0.1:1')


def mistakes_are_named(c):
    for status, variable, value, words in (
            (0, 'DFS_MASTER_DEFAULT_REPLICATION', '002', 'did you mean DFS_MASTER_DEFAULTREPLICATION?'),
            (0, 'DFS_PEERS', 'a:1', 'did you mean DFS_MASTER_PEERS?'),
            (0, 'DFS_CLUSTERKEY', KEY, 'did you mean DFS_CLUSTER_KEY?'),
            (0, 'MINIO_ROOT_USER', 'admin', 'because S3 is off; -s3 or DFS_S3=true'),
            (0, 'DFS_SOMETHING_ELSE', 'x', 'is ignored; `man'),
            (2, 'DFS_MASTER_DEFAULTREPLICATION', 'two', 'is not a replica placement'),
            (2, 'DFS_VOLUME_POOLMB', '1g', 'without a unit'),
            (2, 'DFS_MASTER', 'false', 'DFS_SERVER_MASTER=false'),
            (2, 'DFS_CLUSTER_KEY', KEY[1:], '64 hex digits'),
            (2, 'DFS_CLUSTER_KEY_FILE', f'{KEY},{KEY}', 'not its contents'),
            (2, 'DFS_CLUSTER_KEY', ','.join([KEY] * 3), '64 hex digits')):
        got, _, said = check(**{variable: value})
        c.ok(f'{variable}: {words}',
             got == status and len(said) == 1 and variable in said[0] and words in said[0] and KEY[1:] not in said[0], said)


def the_services_of_kubernetes_are_ignored(c):
    variables = {f'{service}_{name}': value for service in ('DFS', 'DFS_MASTER', 'DFS_S3') for name, value in {
        'PORT': 'tcp://192.0.2.1:80', 'SERVICE_HOST': '192.0.2.1', 'SERVICE_PORT': '80', 'SERVICE_PORT_HTTP': '80',
        'PORT_80_TCP': 'tcp://192.0.2.1:80', 'PORT_80_TCP_PROTO': 'tcp', 'PORT_80_TCP_PORT': '80', 'PORT_80_TCP_ADDR': '192.0.2.1'}.items()}
    c.equal('nothing changes', check('-s3', **variables), check('-s3'))


def secrets_are_hidden(c):
    status, rows, _ = check(DFS_CLUSTER_KEY=f'{KEY},{KEY[::-1]}', DFS_JWT_SIGNING_KEY=KEY, DFS_MASTER_KEY=KEY)
    c.equal('their values', (status, {rows[name][0] for name in ('cluster.key', 'jwt.signing.key', 'master.key')}), (0, {'(hidden)'}))
    c.equal('a key and a key file', check(DFS_CLUSTER_KEY=KEY, DFS_CLUSTER_KEY_FILE='cluster.key')[0], 2)


def a_daemon_follows_its_cpuset_and_is_probed(c):
    variables, cpus = {'DFS_PROBESOCKET': os.path.join(temp_dir(), 'probe')}, os.sched_getaffinity(0)
    os.sched_setaffinity(0, [min(cpus)])
    server = Server(o.dfs, env=variables)
    os.sched_setaffinity(0, cpus)
    server.wait('the probe', lambda: run([o.dfs, 'probe'], env=variables)[0] == 0)
    threads = [path.read_text() for path in pathlib.Path(f'/proc/{server.pid}/task').glob('*/comm')]
    c.equal('one HTTP thread', [name for name in threads if re.fullmatch(r'vs-\d+\n', name)], ['vs-0\n'])
    c.equal('after a stop', (server.end(), run([o.dfs, 'probe'], env=variables)[0], run([o.dfs, 'probe'])[0]), (0, 1, 2))


checks = Checks()
run_cases(checks, [every_option_has_a_variable, a_variable_replaces_only_the_default, dfs_master_lists_the_masters, mistakes_are_named,
                   the_services_of_kubernetes_are_ignored, secrets_are_hidden, a_daemon_follows_its_cpuset_and_is_probed])
checks.done()
