#!/usr/bin/env python3
"""What a new user is likely to type works, or its message names the thing, the cause and the remedy.
sim: yes"""
import json
import os
import re
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.backup.site import GatewayCluster, advice_in
from kit.checks import Checks, arguments
from kit.fs.faults import DrivenMount
from kit.system import free_port, run, temp_dir

o = arguments(__doc__)
c = Checks()
FILES = sorted(f'f{x}' for x in range(1030))  # more than one response lists


def says(s, words, wanted, status=0):
    result = s.run(*words.split())
    c.ok(words, result[0] == status and wanted in result[1], result)
    return result[1]


def addresses(s):
    says(s, 'fs create fs://team', "'team'")
    says(s, 'fs create fs://team/web -owner=0:0', "'team/web'")
    says(s, 'fs info fs://team', "file system 'team'")
    says(s, 'fs check fs://team', 'Checked 1 file system')
    says(s, 'nbd create nbd://vm1 -size=1m', "'vm1'")
    says(s, 'fs snapshot team@monday/web', "'team/web@monday'")
    says(s, 'fs clone team/web@monday team/web2', 'is complete')
    says(s, 'fs clone team@monday/web fs://team/web2', 'already cloned')
    says(s, 'fs rm team@monday/web', "removed the snapshot 'team/web@monday'")


def servers(s):
    node = s[0]
    says(s, f'status -master=http://{node.full}/', 'The cluster stores')
    says(s, f'status -master=https://{node.full}', 'no security.toml turns on TLS', 2)
    says(s, f'disk ls {node.volume}', node.data)
    says(s, f'benchmark -n=1 -server={node.volume} -list={temp_dir()}/list', 'names a volume server, not a master', 1)
    says(s, f'config check -dir={temp_dir()} -master.defaultReplication=3', 'which is 4 replicas; for 3, write 002')
    says(s, 'nbd create vm0 -replication=3', '-replication 3 means 003', 2)
    says(s, f'fs ls -master={node.volume}', 'names a volume server, not a master', 1)
    hook = 's3 target new hook -webhook=127.0.0.1:1/events -buckets=none'
    says(s, hook + ' -json', '"http://127.0.0.1:1/events"')
    with open(token := temp_dir() + '/token', 'w') as f:
        f.write('secret')
    says(s, f'{hook} -token={token}', 'must begin with http:// or https://', 2)
    s.must('s3', 'target', 'remove', 'hook')


def taken_ports(s):
    server = f'server -dir={temp_dir()} -ip={s[0].host} -master.port={free_port()} -master.port.grpc={free_port()}'
    says(s, f'{server} -volume.port={free_port()} -volume.port.grpc={s[0].vgrpc}', '-volume.port in `dfs server`', 1)


def missing_parents(s):
    parent = temp_dir() + '/disk'
    ports = f'-port={free_port()} -port.grpc={free_port()}'
    says(s, f'volume -dir={parent}/data -master={s.masters} {ports}', 'its parent does not exist', 1)
    c.ok('what may be a mount point is not created', not os.path.exists(parent))


def listings(s):
    s.extras.append(mount := DrivenMount(s, 'team', {}))
    mount.up()
    calls = mount.connect()
    for name in FILES:
        with calls.opened('web/' + name, os.O_WRONLY | os.O_CREAT):
            pass
    says(s, 'ls fs://team', 'web2/')
    c.equal('a large directory', re.findall(r' (f\d+)$', s.must('ls', 'fs://team/web'), re.M), FILES)
    says(s, 'ls fs://team/web/f7', ' f7\n')
    says(s, 'ls fs://team/none', "'fs://team/none': No such file", 1)
    backup = temp_dir()
    s.must('backup', backup, '-keep=7d')
    says(s, 'status', 'The last backup on')
    for depth, count in (1, 3), (2, 3 + len(FILES)):
        c.equal(f'-depth {depth}', s.must('restore', backup, '-list', f'-depth={depth}', 'fs://team').count('fs://team/'), count)
    says(s, f'restore {backup} -depth=1 fs://team', '-depth needs -list', 2)


def owners(s):
    for target in 'team', 'team/web':
        new_key = f'fs key new {target} -squash=all -owner=4711:4711 -keyFile={temp_dir()}/key'
        advice, = advice_in(says(s, new_key, 'cannot create files'))
        c.equal('the advice works', run([o.dfs, *advice])[0], 0)
        c.ok('and ends the warning', 'cannot' not in says(s, new_key + '2', 'wrote the key'))


def policies(s):
    s3 = s[0].client()
    s3.create_bucket('photos')
    good = {'Effect': 'Deny', 'Principal': '*', 'Action': 's3:GetObject', 'Resource': 'arn:aws:s3:::photos/*'}
    for change, wanted in (({'Effect': 'allow'}, 'unlike .*allow'),
                           ({'Condition': {'DateLessThan': {'aws:CurrentTime': 'soon'}}}, 'Write 2030-03-04T00:00:00Z')):
        body = s3.request('PUT', 'photos', query={'policy': ''}, body=json.dumps({'Statement': [good, good | change]}).encode()).body
        c.ok(f'a policy with {change}', re.search('Statement 2: .*' + wanted, body.decode()), body)


with GatewayCluster(o.dfs) as site:
    node, journal_dir = site[0], temp_dir()
    node.peers = [f'localhost:{node.port}.{node.grpc}']  # the only peer, by another name than -ip
    node.options += ['-dataCenter=north', f'-volume.journalDir={journal_dir}']
    node.up()
    c.ok('a master has its data center', re.search('master .* north', site.must('node', 'ls')))
    says(site, f'benchmark -n=1 -list={temp_dir()}', 'choose another file with -list', 1)
    for check in servers, taken_ports, missing_parents, addresses, listings, owners, policies:
        check(site)
    says(site, f'disk drain {node.volume} {journal_dir}', '-journalDir may be removed')
c.done()
