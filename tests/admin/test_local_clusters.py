#!/usr/bin/env python3
"""On a machine with several clusters, a command uses the one that was named, or refuses.  It believes only some users' daemons.
The script has its own network, so that its servers can have the default port, and its own list of users.
tier: slow"""
import contextlib
import os
import pathlib
import shutil
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.network import sh
from kit.process import Process
from kit.system import has_namespaces, json_in, run, temp_dir
from kit.wait import wait_for

ROOT_USER, ALICE, BOB, SERVICE = 0, 61001, 61002, 61003
NODE = '192.0.2.1'  # an address of the script's own loopback device


def directory_of(user):
    os.chown(path := temp_dir(), user, user)
    os.chmod(path, 0o755)
    return path


def as_user(user):
    return ['setpriv', f'--reuid={user}', f'--regid={user}', '--clear-groups', DFS]


def dfs(*words, user=ROOT_USER, cwd=None, **env):
    return run([*as_user(user), *words], cwd=cwd or ELSEWHERE, env=env)


def key_seen(*words, **how):
    """The id of the key of the cluster that the command has administered, or else its exit status and output."""
    status, said = dfs('key', 'status', '-json', *words, **how)
    return json_in(said)['Key'] if status == 0 else (status, said)


def is_refused(seen, *words):
    return seen[0] == 2 and all(word in seen[1] for word in (*words, 'DFS_KEY_PATH'))


@contextlib.contextmanager
def cluster(*options, user=ROOT_USER, has_key=True):
    """A master.  `file` is its dfs.key, and `key` the id of that key."""
    master = Process(None, directory_of(user), 'master', None)
    master.file = master.directory + '/m/dfs.key'
    master.spawn([*as_user(user), 'master', '-mdir=m', *options])
    try:
        if has_key:
            master.key = wait_for('the master', lambda: isinstance(key := key_seen(DFS_KEY_PATH=master.file), str) and key,
                                  explain=master.log_text)
        yield master
    finally:
        master.abort()


def two_clusters(c):
    with cluster(f'-ip={NODE}', f'-ip.bind={NODE}') as node:
        c.equal('one cluster needs no name', key_seen(), node.key)
        with cluster('-ip=127.0.0.1', '-ip.bind=127.0.0.1') as trial:
            c.ok('of two, neither is guessed', is_refused(seen := key_seen(cwd=trial.directory), NODE, node.file, trial.file), seen)
            c.equal('-master names one', [key_seen(f'-master={host}:9333') for host in (NODE, '127.0.0.1', 'localhost')],
                    [node.key, trial.key, trial.key])
            c.equal('so does DFS_MASTER', key_seen(DFS_MASTER='127.0.0.1:9333'), trial.key)
            pathlib.Path(configured := directory_of(ROOT_USER), 'dfs.ini').write_text(f'[volume]\nmaster = {NODE}:9333\n')
            c.equal('and dfs.ini', key_seen(cwd=configured), node.key)


def a_joined_user_has_a_second_cluster(c):
    home = directory_of(ALICE)
    of_alice = {'user': ALICE, 'XDG_STATE_HOME': home}
    with cluster(f'-ip={NODE}', f'-ip.bind={NODE}') as node:
        token = json_in(dfs('token', 'new', 'admin', '-json')[1])['Token']
        c.equal('she joins', dfs('join', token, **of_alice)[0], 0)
        c.equal('her file is no rival of its own cluster', key_seen(**of_alice), node.key)
        with cluster('-ip=127.0.0.1', '-ip.bind=127.0.0.1', user=ALICE) as trial:
            c.ok('but of another one', is_refused(seen := key_seen(**of_alice), home, trial.file), seen)
            c.equal('she names each', [key_seen(f'-master={host}:9333', **of_alice) for host in (NODE, '127.0.0.1')], [node.key, trial.key])


def a_server_is_found_in_its_directory(c):
    with cluster('-port=9666') as other:
        c.equal('whatever its port', key_seen(cwd=other.directory), other.key)
        with cluster():
            c.ok('but not beside one at the default port', is_refused(seen := key_seen(cwd=other.directory), '9666', '9333'), seen)
        with cluster('-generateKey=false', has_key=False):
            wait_for('the master', lambda: dfs('node', 'ls')[0] == 0)
            status, said = dfs('node', 'ls', cwd=other.directory)
            c.ok('one without a key keeps its commands', status == 0 and '9333' in said and '9666' not in said, said)


def another_user_is_not_believed(c):
    with cluster(f'-ip={NODE}', f'-ip.bind={NODE}', user=ALICE) as hers:
        c.equal('she uses her cluster', key_seen(user=ALICE), hers.key)
        c.ok('root refuses', is_refused(seen := key_seen(), hers.file), seen)
        c.ok('also after the sudo of somebody else', is_refused(seen := key_seen(SUDO_UID=str(BOB))), seen)
        status, said = key_seen(f'-master={NODE}:9333')
        c.ok('with named masters, it has no key', status == 1 and 'DFS_KEY_PATH' in said, said)
        c.equal('her sudo, her directory, and the variable',
                [key_seen(SUDO_UID=str(ALICE)), key_seen(cwd=directory_of(ALICE)), key_seen(DFS_KEY_PATH=hers.file)], [hers.key] * 3)
        os.chmod(os.path.dirname(hers.file), 0o755)
        os.chmod(hers.file, 0o644)
        c.ok('only root has those two exceptions', is_refused(seen := key_seen(user=BOB, cwd=hers.directory, SUDO_UID=str(ALICE))), seen)
        with cluster('-ip=127.0.0.1', '-ip.bind=127.0.0.1', user=SERVICE) as service:
            c.equal("the service's user is believed, and hers is no rival", key_seen(), service.key)


o = arguments(__doc__)
checks = Checks()
if not has_namespaces():
    checks.skip_all('it needs namespaces, which only root may create')
os.unshare(os.CLONE_NEWNET | os.CLONE_NEWNS)
ELSEWHERE = directory_of(ROOT_USER)
DFS = shutil.copy(o.dfs, ELSEWHERE)
pathlib.Path(ELSEWHERE, 'passwd').write_text(f'root:x:0:0::/root:/bin/sh\ndfs:x:{SERVICE}:{SERVICE}::/:/bin/false\n')
sh('mount', '--make-rprivate', '/')
sh('mount', '--bind', ELSEWHERE + '/passwd', '/etc/passwd')
for hidden in filter(os.path.exists, ['/var/lib/dfs', '/etc/dfs']):
    sh('mount', '-t', 'tmpfs', 'none', hidden)
sh('ip', 'link', 'set', 'lo', 'up')
sh('ip', 'address', 'add', NODE, 'dev', 'lo')
os.environ.pop('SUDO_UID', None)
run_cases(checks, [two_clusters, a_joined_user_has_a_second_cluster, a_server_is_found_in_its_directory, another_user_is_not_believed], 1)
checks.done()
