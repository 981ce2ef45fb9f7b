#!/usr/bin/env python3
"""No restore or undo gives access back that was revoked, and each says what it has withheld.
sim: yes"""
import json
import os
import pathlib
import re
import shlex
import subprocess
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.backup.mirror import time_text
from kit.backup.parts import PartSource
from kit.checks import Checks, arguments, run_cases
from kit.purge import purge_trash
from kit.release import released_program
from kit.s3.client import ADMIN, Key
from kit.s3.file_buckets import FileBucketServer
from kit.s3.servers import S3Gateway, S3Server
from kit.s3.sts import allow, arn, deny, policy, set_policy, sts
from kit.system import run, temp_dir

o = arguments(__doc__)
NO_KEY = {'AWS_ACCESS_KEY_ID': '', 'AWS_SECRET_ACCESS_KEY': ''}
PUBLIC = 'open', 'closed', 'acl', 'policy'


def for_anybody(*keys):
    return policy(*(allow('s3:GetObject', f'policy/{key}', Principal='*') for key in keys)).encode()


def give_access(s):
    """Returns the keys by name."""
    s3 = s.client()
    for bucket in 'data', *PUBLIC:
        s.must('s3', 'bucket', bucket, *['-public'] * (bucket in ('open', 'closed')))
        s3.put(bucket, 'k', b'data').must()
    s3.put('acl', '', b'', {'x-amz-acl': 'public-read'}, acl='').must()
    s3.put('policy', '', for_anybody('k', 'kept'), policy='').must()
    return {name: s.new_key(name, data=right) for name, right in
            (('same', 'write'), ('raised', 'read'), ('lowered', 'write'), ('revoked', 'read'), ('removed', 'read'))}


def revoke_access(s):
    for name, right in ('raised', 'own'), ('lowered', 'read'), ('revoked', 'none'):
        s.must('s3', 'allow', name, 'data', right)
    s.must('s3', 'key', 'remove', 'removed')
    s.must('s3', 'bucket', 'closed', '-public=false')
    s.client().put('acl', '', b'', {'x-amz-acl': 'private'}, acl='').must()
    s.client().put('policy', '', for_anybody('kept', 'new'), policy='').must()


def delete_bucket(s, bucket):
    s.client().delete(bucket, 'k').must()
    s.client().delete(bucket).must()


def rights(s, keys):
    """What each can do in the bucket `data`."""
    return {name: 'r' * (s.client(key).get('data', 'k').status == 200) + 'w' * (s.client(key).put('data', 'new').status == 200)
            for name, key in keys.items()}


def check_buckets(c, s, admin):
    anybody = s.client(None)
    c.equal('only the bucket that has stayed public is so',
            [x for x in PUBLIC if 200 in (anybody.get(x, 'k').status, anybody.get(x).status)], ['open'])
    c.equal('a policy allows what it did at both times', json.loads(s.client(admin).get('policy', policy='').body),
            json.loads(for_anybody('kept')))


def follow_advice(s, output):
    for command in re.findall(r'run: dfs (s3 (?:allow|bucket|key set) .*)', output):
        s.must(*shlex.split(command))


def restore_first_point(backup, env):
    """(the stopped server, the output)."""
    restored = FileBucketServer(o.dfs, env=env)
    status, output = run([o.dfs, 'restore', str(backup.path), f'-dir={restored.data}', f'-mdir={restored.mdir}',
                          f'-at={time_text(backup.points()[0])}'])
    assert status == 0, output
    return restored, output


def a_bucket_gets_what_it_had_last(c):
    with S3Server(o.dfs).up() as s:
        keys = give_access(s)
        backup = PartSource(o.dfs, s.masters, 'points').take()
        revoke_access(s)
        keys['removed'] = Key(keys['removed'].id, 'another-secret')
        subprocess.run([o.dfs, 's3', 'key', 'import', 'removed', keys['removed'].id, '-master=' + s.masters], input=b'another-secret',
                       stdout=subprocess.DEVNULL, check=True)
        for bucket in 'data', *PUBLIC:
            delete_bucket(s, bucket)
        purge_trash(o.dfs, s.masters, 's3://data')
        c.ok('a dry run warns too', 'dfs s3 allow revoked data read' in backup.must_restore('s3://data', '-dryRun'))
        output = backup.must_restore(*(f's3://{x}' for x in ('data', *PUBLIC)))
        expected = {'same': 'rw', 'raised': 'r', 'lowered': 'r', 'revoked': '', 'removed': ''}
        c.equal('the rights', rights(s, keys), expected)
        check_buckets(c, s, ADMIN)
        follow_advice(s, output)
        c.equal('the printed commands give the rest', (rights(s, keys), s.client(None).get('closed', 'k').status),
                (expected | {'lowered': 'rw', 'revoked': 'r'}, 200))


def an_undo_gives_no_withdrawn_right(c):
    key = '[key app]\nsecret = x\n'
    with S3Server(o.dfs, env={'DFS_S3_PROVISION_TEXT': f'[bucket data]\n{key}write = data\n'}).up() as s:
        keys = {'app': Key('app', 'x'), 'same': s.new_key('same', data='read')}
        s.client().put('data', 'k', b'data').must()
        delete_bucket(s, 'data')
        s.end()
        s.env['DFS_S3_PROVISION_TEXT'] = key
        output = s.up().must('undo', 's3://data', '-since=1h')
        c.equal('the rights', rights(s, keys), {'app': '', 'same': 'r'})
        follow_advice(s, output)
        c.equal('the printed command gives it', rights(s, keys)['app'], 'rw')


def an_undo_gives_no_withdrawn_access(c):
    """A declared bucket is created again at a start, so `data` and `again` have successors when their access ends."""
    def restart(text):
        s.end()
        s.env['DFS_S3_PROVISION_TEXT'] = text
        s.up()

    rules = pathlib.Path(temp_dir(), 'policy.json')
    rules.write_bytes(for_anybody('k'))
    key, public = '[key app]\nsecret = x\n', '[bucket open]\npublic = true\n[bucket again]\npublic = true\n'
    declared = f'{public}[bucket policy]\npolicyFile = {rules}\n[bucket data]\n{key}write = data\n'
    with S3Server(o.dfs, env={'DFS_S3_PROVISION_TEXT': declared}).up() as s:
        buckets = 'open', 'again', 'policy', 'manual', 'data'
        keys = {'app': Key('app', 'x'), **{name: s.new_key(name, data='read') for name in ('same', 'revoked')}}
        s.must('s3', 'bucket', 'manual', '-public')
        for bucket in buckets:
            s.client().put(bucket, 'k', b'data').must()
        c.equal('at first', [x for x in buckets if s.client(None).get(x, 'k').status == 200], list(buckets[:-1]))
        since = f'-since=@{int(time.time())}'
        for bucket in buckets:
            delete_bucket(s, bucket)
        restart(f'[bucket again]\npublic = true\n[bucket data]\n{key}write = data\n')
        s.must('s3', 'allow', 'revoked', 'data', 'none')
        restart(key)
        for bucket in 'again', 'data':
            s.client().delete(bucket).must()
        s.must('undo', since, *(f's3://{x}' for x in buckets))
        c.equal('the objects return', [s.client().get(x, 'k').body for x in buckets], [b'data'] * len(buckets))
        c.equal('only what a command has published is public', [x for x in buckets if s.client(None).get(x, 'k').status == 200], ['manual'])
        c.equal('the rights', rights(s, keys), {'app': '', 'same': 'r', 'revoked': ''})
        for name in 'kept', 'closed':
            s.client().put('data', name, b'data', {'x-amz-acl': 'public-read'}).must()
        for acl in 'public-read', 'private':
            s.client().put('data', 'closed', b'', {'x-amz-acl': acl}, acl='').must()
            s.client().delete_many('data', ['kept', 'closed']).must()
            s.must('undo', since, 's3://data')
        c.equal('an object that was made private between two undos',
                [s.client(None).get('data', x).status for x in ('kept', 'closed')], [200, 403])


def an_older_holder_keeps_no_live_bucket_public(c):
    """It cannot end the access to a deleted bucket, and `open` has such a predecessor."""
    def statuses():
        return [s.client(None).get(x, 'k').status for x in ('open', 'later')]

    public = {'DFS_S3_PROVISION_TEXT': '[bucket open]\npublic = true\n[bucket later]\npublic = true\n'}
    with S3Server(released_program(), ['-s3.partitions=1'], public).up() as s:
        s.client().put('open', 'k', b'data').must()
        delete_bucket(s, 'open')
        s.end()
        s.up()
        for bucket in 'open', 'later':
            s.client().put(bucket, 'k', b'data').must()
        c.equal('at first', statuses(), [200, 200])
        with S3Gateway(o.dfs, s.masters, env={'DFS_S3_PROVISION_TEXT': '[bucket other]\n'}).start() as gateway:
            gateway.wait('the withdrawal', lambda: 200 not in statuses())
            c.equal('afterwards', statuses(), [403, 403])


def an_earlier_point_gets_what_the_newest_has(c):
    def key_ids(server, *words):
        return set(re.findall(r'\b[0-9a-f]{16}\b', server.must(*words)))

    def new_key(*words):
        before = key_ids(s, *listings[words[0]])
        s.must(words[0], 'key', 'new', *words[1:], f'-keyFile={temp_dir()}/key')
        return (key_ids(s, *listings[words[0]]) - before).pop()
    listings = {'fs': ('fs', 'key', 'ls', 'team'), 'nbd': ('nbd', 'key', 'ls')}
    with FileBucketServer(o.dfs).up() as s:
        keys = give_access(s) | {name: s.new_key(name, data='write') for name in ('disabled', 'denied')}
        s.must('s3', 'role', 'new', 'pods', '-trust=same')
        s.must('fs', 'create', 'team')
        s.must('fs', 'create', 'team/web')
        disk = 'nbd', 'web-*', '-gateway=127.0.0.1:10809'
        kept, *removed = (new_key('fs', name) for name in ('team/web', 'team/web', 'team'))
        kept_of_disk, removed_of_disk = new_key(*disk), new_key(*disk)
        backup = PartSource(o.dfs, s.masters, 'points').take()
        revoke_access(s)
        delete_bucket(s, 'data')
        s.must('s3', 'key', 'set', 'disabled', '-disabled')
        set_policy(s, 'denied', deny('s3:PutObject'))
        s.must('s3', 'role', 'remove', 'pods')
        for key_id in removed:
            s.must('fs', 'key', 'rm', 'team', key_id)
        s.must('nbd', 'key', 'rm', removed_of_disk)
        s.must('s3', 'key', 'remove', 'admin')
        admin = s.new_key('admin', '-admin')
        backup.take()
    restored, output = restore_first_point(backup, NO_KEY)
    with restored.start() as s:
        s.wait('the later admin key', lambda: s.listens(s.s3_port) and s.client(admin).get('').status == 200)
        c.equal('the earlier admin key is gone', s.client().get('').status, 403)
        expected = {'same': 'rw', 'raised': 'r', 'lowered': 'r', 'revoked': '', 'removed': '', 'disabled': '', 'denied': 'r'}
        c.equal('the rights', rights(s, keys), expected)
        check_buckets(c, s, admin)

        def assume():
            return sts(s.client(keys['same']), 'AssumeRole', RoleArn=arn('pods'), RoleSessionName='test').status
        c.equal('the role is disabled', assume(), 403)
        c.equal('the keys of file systems and disks', [key_ids(s, *x) for x in listings.values()], [{kept}, {kept_of_disk}])
        c.equal('the others are named', [x for x in (*removed, removed_of_disk) if x not in output], [])
        c.equal('the rows are sound', [s.command(*x)[0] for x in (('s3', 'check'), ('fs', 'check'), ('journal', 'check'))], [0] * 3)
        follow_advice(s, output)
        c.equal('the printed commands give the rest', (rights(s, keys), assume()),
                (expected | {'lowered': 'rw', 'revoked': 'r', 'removed': 'r', 'disabled': 'rw'}, 200))


def the_operator_gets_a_new_admin_key(c):
    with S3Server(o.dfs).up() as s:
        backup = PartSource(o.dfs, s.masters, 'points').take()
        s.must('s3', 'key', 'remove', 'admin')
        backup.take()
    with restore_first_point(backup, NO_KEY)[0].start() as s:
        path = pathlib.Path(s.data, 'dfs.s3', 'admin.env')
        s.wait('the key', path.exists)
        admin = Key(*re.findall(r'=(.*)', path.read_text())[:2])
        c.equal('it replaces the removed one', [s.client(x).get('').status for x in (admin, ADMIN)], [200, 403])


checks = Checks()
run_cases(checks, [a_bucket_gets_what_it_had_last, an_undo_gives_no_withdrawn_right, an_undo_gives_no_withdrawn_access,
                   an_older_holder_keeps_no_live_bucket_public, an_earlier_point_gets_what_the_newest_has, the_operator_gets_a_new_admin_key])
checks.done()
