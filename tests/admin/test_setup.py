#!/usr/bin/env python3
"""`dfs init` and `dfs join` in containers with systemd: what they reject, what they leave alone, and that the same command finishes an
interrupted run.  The cases build on each other.  test_deployment.py uses the cluster that they make.
tier: slow"""
import os
import sys
import threading

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.systemd.container import Container
from kit.systemd.deployment import INI, Hosts, install_by_hand, token_of
from kit.wait import wait_for

KEY = '/var/lib/dfs/dfs.key'
ODD = '/data/my-disk #1 %i $HOME'
AS_USER = 'install -d -o nobody /srv/user; setpriv --reuid nobody --regid nogroup --clear-groups env HOME=/srv/user '
STALL_S = 8  # more than the default -timeout of other commands
WITHOUT_SYSTEMD = "unshare --mount sh -c 'mount -t tmpfs none /run; \"$@\"' sh "


def settings(node):
    return node.type(f'ls /etc/dfs; cat {INI}; systemctl is-enabled dfs-server || true')


def check_rejected(c, node, what, command, words):
    before = settings(node)
    status, text = node.attempt(command)
    c.ok(what, status in (1, 2) and words in text, text)
    c.equal(f'{what}: the settings', settings(node), before)


def killed_at(node, verb, command):
    """Runs the command with a systemctl that kills it instead of doing that."""
    node.type('mkdir -p /srv/bin; install /dev/null /srv/bin/systemctl')
    node.path('/srv/bin/systemctl').write_text(f'#!/bin/sh\ncat /proc/$PPID/cmdline >/srv/arguments\n'
                                               f'case "$*" in *{verb}*) kill -9 $PPID;; *) exec /usr/bin/systemctl "$@";; esac\n')
    return node.attempt(f'PATH=/srv/bin:$PATH; {command}; true')[0] == 128 + 9


def new_token(role):
    return token_of(first.type(f'dfs token new {role}'))


def init_rejects_what_cannot_work(c):
    check_rejected(c, first, 'another user', AS_USER + 'dfs init', 'needs root')
    check_rejected(c, first, 'no systemd', WITHOUT_SYSTEMD + 'dfs init', 'needs systemd')
    first.type('ip address add 10.0.1.11/24 dev eth0; mkdir /data/other /data/used; touch /data/other/file /data/used/vol_dir.uuid')
    first.type('mkdir /data/empty; ln -s empty /data/link; ln -s /tmp /data/hidden; echo 127.0.1.1 own-name >>/etc/hosts')
    check_rejected(c, first, 'two addresses', 'dfs init', '10.0.0.11, 10.0.1.11')
    for what, options, words in (('loopback', '-ip 127.0.0.1', 'cannot reach'), ('the address of another', '-ip 10.0.0.12', 'no address of'),
                                 ('a relative path', '-dir data', 'absolute'), ('a hidden directory', '-dir /tmp/data', 'below /tmp'),
                                 ('a link to one', '-dir /data/hidden/data', 'below /tmp'), ('a link', '-dir /data/link/', 'symbolic link'),
                                 ("another's files", '-dir /data/other', 'has files'), ('existing data', '-dir /data/used', '-force'),
                                 ('a directory that a boot empties', '-dir /run/data', 'below /run'),
                                 ('a name for loopback', '-ip own-name', 'cannot reach'), ('all addresses', '-ip 0.0.0.0', 'several addresses'),
                                 ('a comment in a value', "-dir '/data/a ;b'", 'plainer'), ('a blank at its end', "-dir '/data/a '", 'plainer'),
                                 ('a second line', "-dir $'/data/a\\nrack = b'", 'plainer')):
        check_rejected(c, first, what, f'dfs init -ip {first.host} {options}', words)
    for variable in 'DFS_VOLUME_PORT=9090', 'DFS_DIR=/data/empty', 'WEED_JWT_SIGNING_KEY=secret':
        check_rejected(c, first, variable, f'{variable} dfs init -ip {first.host}', 'variable ' + variable.partition('=')[0])
    c.equal("the link's target", first.type('stat -c %U /data/empty').strip(), 'root')


def init_is_repeated(c):
    command = f"DFS_MASTER=10.0.0.11 DFS_RACK=r1 dfs init -ip {first.host} -dir /data/a,'{ODD}/b' -rack r1"
    first.type(f"mkdir -p /data/a/lost+found '{ODD}'; mount --bind '{ODD}' '{ODD}'")
    for verb in 'enable', 'start':
        c.ok(f'it is killed at {verb}', killed_at(first, verb, command))
    tokens = [token_of(first.type(command))]
    pid = first.show('MainPID')
    tokens.append(token_of(first.type('dfs init')))
    c.ok('once more it prints a new token, and restarts nothing', tokens[0] != tokens[1] and first.show('MainPID') == pid)
    c.equal('the owners', first.type(f"stat -c %U:%a /data/a '{ODD}/b' {KEY} {INI}").split(), ['dfs:750', 'dfs:750', 'dfs:600', 'root:640'])
    c.equal('the daemon uses the directory as it was typed', first.attempt(f"test -e '{ODD}/b/dfs.lock'")[0], 0)
    unit = first.type(f"systemd-escape --path --suffix=mount '{ODD}'")
    c.ok('at a boot it starts after that mount', unit in first.type('systemctl list-dependencies --after --plain --full dfs-server'))
    check_rejected(c, first, 'other options', f'dfs init -ip {first.host} -dir /data/a', 'already has settings')


def join_changes_nothing_without_the_cluster(c):
    token = new_token('storage')
    check_rejected(c, second, 'half a token', f'dfs join {token[:30]}', 'not a whole token')
    check_rejected(c, second, 'another user', AS_USER + f'dfs join {token}', 'needs root')
    second.type('touch /data/dfs/vol_dir.uuid')
    check_rejected(c, second, 'existing data', f'dfs join {token}', '-force')
    second.type('rm /data/dfs/vol_dir.uuid; mkdir /data/empty')
    check_rejected(c, first, 'a node of a cluster', f'dfs join {token}', 'already belongs')
    first.type(f'dfs token rm {token}')
    check_rejected(c, second, 'a token that has ended', f'dfs join {token} -dir /data/empty,/data/new', 'token')
    c.equal('it leaves the directories as they were', second.type('stat -c %U /data/empty; ls /data; ls -A /var/lib/dfs').split(),
            ['root', 'dfs', 'empty'])


def an_administrator_gets_only_the_key(c):
    before = settings(second)
    second.type(AS_USER + f'dfs join {new_token("admin")}')
    c.equal('no setting changes', settings(second), before)
    c.equal('the key is private', second.type('find /srv/user -name dfs.key -printf %u:%m'), 'nobody:600')
    c.equal('it administers', second.attempt(AS_USER + 'dfs fs create home')[0], 0)


def join_is_repeated(c):
    token = new_token('storage')
    second.type(f'printf "[common]\\nip = {second.host}\\nrack = own\\n[master]\\ndir = /var/lib/dfs\\n" >{INI}')
    own = second.path(INI).read_text()
    c.ok('it is killed after the token is used up', killed_at(second, 'enable', f'dfs join {token}'))
    arguments_seen = second.path('/srv/arguments').read_text()
    c.ok('the list of processes does not show the token', 'join' in arguments_seen and token[:30] not in arguments_seen)
    network.cut(first, second, [18080])
    status, text = second.attempt(f'dfs join {token}')
    c.ok('behind a firewall it fails, and names the port', status == 1 and f'port 18080 of {second.host}' in text, text)
    network.heal()
    first.type(f'dfs token rm {token} || true')
    for _ in range(2):
        c.ok('the same token finishes the job', 'runs no master' in second.type(f'echo " {token}" | dfs join -'))
    first.type('systemctl kill --signal=STOP dfs-server')
    thaw = threading.Timer(STALL_S, first.type, ['systemctl kill --signal=CONT dfs-server'])
    thaw.start()
    status, text = second.attempt(f'dfs join {token}')
    thaw.join()
    c.ok('it waits for a master that stalls', status == 0, text)
    c.equal("the operator's settings stay", second.path(INI).read_text(), own)
    wait_for('the node', lambda: f'{second.host}:8080' in second.type('dfs node ls'))
    check_rejected(c, second, 'founding on it', 'dfs init', 'already belongs')


def a_master_behind_a_firewall_has_not_joined(c):
    token = new_token('master')
    third.type('nft add rule ip cuts arriving tcp dport 19333 drop')
    status, text = third.attempt(f'dfs join {token}')
    c.ok('it names the master', status == 1 and f'port of the master {third.host}:9333' in text, text)
    third.type('nft flush chain ip cuts arriving')
    c.ok('it is repeated', 'runs a master' in third.type(f'dfs join {token}'))


def a_node_that_has_lost_its_key_joins_again(c):
    second.type(f'systemctl stop dfs-server; rm {KEY}')
    token = new_token('storage')
    check_rejected(c, second, 'without -force', f'dfs join {token}', '-force')
    second.type(f'dfs join {token} -force')
    c.ok('it serves', wait_for('the status', lambda: second.attempt('dfs status')[0] == 0, explain=lambda: second.attempt('dfs status')[1]))


o = arguments(__doc__)
checks = Checks()
if os.geteuid() != 0:
    checks.skip_all('containers with systemd need root')
with Hosts() as network:
    first, second, third = (Container(network) for _ in range(3))
    for host in first, second, third:
        install_by_hand(host, o.dfs)
    run_cases(checks, [init_rejects_what_cannot_work, init_is_repeated, join_changes_nothing_without_the_cluster,
                       an_administrator_gets_only_the_key, join_is_repeated, a_node_that_has_lost_its_key_joins_again,
                       a_master_behind_a_firewall_has_not_joined])
checks.done()
