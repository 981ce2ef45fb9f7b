#!/usr/bin/env python3
"""Declared locks, lifecycle rules, CORS, policies, roles and rights to all buckets take effect, and cannot take protection away.
sim: yes"""
import concurrent.futures
import json
import os
import sys
import time

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from kit.checks import Checks, arguments, run_cases
from kit.cluster import ReplicaCluster
from kit.s3.client import Key, document, tagging
from kit.s3.servers import ADMIN_ENVIRONMENT, S3Gateway, S3Server
from kit.s3.sts import AUDIENCE, Issuer, allow, assume, deny, file_with, policy, session_of, web_identity
from kit.system import run

o = arguments(__doc__)
TEXT = 'DFS_S3_PROVISION_TEXT'
BUCKET, KEY = '[bucket abc]\n', '[key app]\nsecret = x\n'
RULE, CORS = BUCKET + '[lifecycle abc r]\n', BUCKET + '[cors abc r]\n'
OF_KEY = policy(allow('s3:GetObject', 'abc/*'))
PUBLIC = policy(allow('s3:GetObject', 'site/*', Principal='*'))


def restart(server, text, **env):
    """Returns what the start has rejected, as {line: cause}."""
    if server.running:
        server.end()
    server.env |= {TEXT: text, **env}
    errors = [x.partition(TEXT + ':')[2] for x in server.up().last_log_text().splitlines() if 'cannot provision' in x]
    return {int(x.partition(':')[0]): x.partition('try again: ')[2] for x in errors}


def mistakes_name_their_line(c):
    for content, line, text in (
            ('[fs home]\n', 1, '-fs.provision'), (BUCKET + 'retention = compliance 30d\n', 2, 'needs `objectLock'),
            *((BUCKET + f'objectLock = true\nretention = {x}\n', 3, 'a mode and a period')
              for x in ('30d', 'compliance 30', 'compliance 0d', 'governance 101y', 'none')),
            (BUCKET + 'versioning = false\nobjectLock = true\n', 2, 'must have versioning'),
            (BUCKET + 'policyVariable = OF_KEY\n', 2, 'policy is rejected'), (BUCKET + 'policyVariable = UNSET\n', 2, 'that is set'),
            (BUCKET + 'policy = public\n', 2, 'only be none'), (KEY + 'policy = none\npolicyVariable = OF_KEY\n', 4, 'only one of'),
            ('[lifecycle abc r]\n' + BUCKET, 1, 'above'), (BUCKET + '[lifecycle abc]\n', 2, 'a name for the rule'),
            (RULE + 'prefix = a\n', 2, 'a rule needs'), (RULE + 'expireDays = 0\n', 3, 'from 1'), (RULE + 'expireDays = 3m\n', 3, 'a unit'),
            (RULE + 'prefix =\nexpireDays = 1\n', 3, 'omit it'), (RULE + 'prefx = a\nexpireDays = 1\n', 3, 'unknown setting'),
            (RULE + 'prefix = ${DIR}\n', 3, 'not expanded'), (RULE + 'tags = log\n', 3, 'kind=log'),
            (RULE + 'tags = a=b\nuploadDays = 1\n', 2, 'only by prefix'), (RULE + 'expireDays = 1\nnoncurrentKept = 2\n', 2, 'needs `nonc'),
            (RULE + 'uploadDays = 1\n[lifecycle abc r]\n', 4, 'already declared'),
            (BUCKET + 'cors = none\n[cors abc r]\n', 3, 'no such rules'), (CORS + 'origins = *\n', 2, '`methods`'),
            (CORS + 'methods = GET PUT\n', 3, 'by commas'), (CORS + 'origins = https://*.*.org\n', 3, 'at most one'),
            (KEY + 'write = *\nnone = abc\n' + BUCKET, 4, 'does not limit'), (KEY + 'write = *\nread = *\n', 4, 'already declared'),
            (KEY + 'read = *\npolicyVariable = OF_KEY\n', 4, 'only one of them'), (KEY + 'own = *\nadmin = true\n', 3, 'admin key'),
            ('[role r]\n', 1, 'either `trust`'), ('[role r]\ntrust = app\n', 1, 'not declared'), (KEY + '[role app]\n', 3, 'already'),
            ('[role r]\nissuer = kubernetes\naudience = a\nsubject = s\n', 1, 'cannot fetch')):
        status, said = run([o.dfs, 'config', 'check', 's3'], env={**ADMIN_ENVIRONMENT, TEXT: content, 'OF_KEY': OF_KEY})
        c.ok(text, status == 2 and any(f'{TEXT}:{line}: ' in x and text in x for x in said.splitlines()), said)


def settings_take_effect(c):
    issuer = Issuer()
    text = f"""[bucket audit]
        objectLock = true
        retention = governance 30d
        [bucket site]
        policyFile = {file_with(PUBLIC)}
        [lifecycle site logs]
        prefix = logs/
        tags = keep=no
        expireDays = 7
        [lifecycle site tidy]
        noncurrentDays = 2
        noncurrentKept = 3
        uploadDays = 1
        [cors site app]
        origins = https://a.example, https://*.b.example
        methods = GET, PUT
        maxAgeSeconds = 60
        [key app]
        secret = x
        admin = true
        policyVariable = OF_APP
        [role reader]
        trust = app
        read = audit
        [role pods]
        issuer = {issuer.url}
        audience = {AUDIENCE}
        subject = system:serviceaccount:prod:*
        jwksFile = {file_with(json.dumps(issuer.key_set()))}
        write = *"""
    env = {TEXT: text, 'OF_APP': policy(deny('s3:DeleteObject'))}
    with ReplicaCluster(o.dfs, servers=1).up() as s, S3Gateway(o.dfs, s.masters, env=env) as a, S3Gateway(o.dfs, s.masters, env=env) as b:
        b.start()
        s3 = a.up().client(Key('app', 'x'))
        c.equal('a new object is locked', s3.put('audit', 'k', b'data').status and s3.head('audit', 'k').headers['x-amz-object-lock-mode'],
                'GOVERNANCE')
        expiring = [s3.put('site', key, b'x', {'x-amz-tagging': tags}).must().headers.get('x-amz-expiration', '')
                    for key, tags in (('logs/a', 'keep=no'), ('logs/b', 'keep=yes'), ('c', 'keep=no'))]
        c.equal('the rule applies by prefix and tag', ['rule-id="logs"' in x for x in expiring], [True, False, False])
        anyone = s3.with_key(None)
        c.equal("the bucket's policy", [anyone.get(*x).status for x in (('site', 'c'), ('audit', 'k'))], [200, 403])
        c.equal("the key's policy", s3.delete('site', 'c').status, 403)
        c.equal('CORS', [anyone.request('OPTIONS', 'site', 'c', headers={'origin': x, 'access-control-request-method': 'PUT'}).status
                         for x in ('https://x.b.example', 'https://c.example')], [200, 403])
        reader = assume(s3, 'reader')
        c.equal('a role that trusts a key', [reader.get('audit', 'k').status, reader.put('audit', 'k').status], [200, 403])
        pod = s3.with_key(session_of(web_identity(s3, 'pods', issuer.token())))
        c.equal('and one that trusts an issuer', pod.put('site', 'd').status, 200)
        b.wait_serving().end()
        c.equal('two gateways that start together report no error', ['cannot provision' in x.log_text() for x in (a, b)], [False] * 2)
        c.ok('a restart writes nothing', restart(a, text) == {} and 'provisioned' not in a.last_log_text(), a.last_log_text())
        s3 = a.client(Key('app', 'x'))
        for setting in 'lifecycle', 'cors':
            rules = s3.get('site', **{setting: ''}).body
            c.equal(f'a client can put the {setting} rules back', s3.put('site', '', rules, **{setting: ''}).status, 200)

        restart(a, BUCKET)
        a.must('s3', 'key', 'remove', 'app')
        emptied = ('[bucket site]\npolicy = none\nlifecycle = none\ncors = none\n'
                   '[bucket audit]\n[key app]\nsecret = x\npolicy = none\n[role reader]\ntrust = app\nread = audit\n'
                   '[role pods]\ntrust = app\nnone = *\n')
        c.equal('none is accepted', restart(a, emptied), {})
        c.equal('and removes', [a.client().get('site', **{x: ''}).status for x in ('policy', 'lifecycle', 'cors')], [404] * 3)
        s3 = a.client(Key('app', 'x'))
        c.equal('roles trust a key that has returned', [assume(s3, x).get('audit', 'k').status for x in ('reader', 'pods')], [200, 403])
    issuer.server_close()


def a_right_to_all_buckets_equals_that_to_one(c):
    rights = 'read', 'write', 'own'
    with S3Server(o.dfs) as server:
        restart(server, ''.join(f'[key all-{x}]\nsecret = x\n{x} = *\n' for x in rights))
        admin = server.client()

        def statuses(key, bucket):
            s3 = server.client(key)
            version = admin.put(bucket, 'k', b'x', {'x-amz-object-lock-mode': 'GOVERNANCE',
                                                    'x-amz-object-lock-retain-until-date': '2100-01-01T00:00:00Z'}).must().version
            upload = admin.create_upload(bucket, 'large')
            return [x.status for x in (
                s3.get(bucket), s3.get(bucket, versions=''), s3.get(bucket, policy=''), s3.get(bucket, 'k', versionId=version),
                s3.get(bucket, 'missing'), s3.get(bucket, 'large', uploadId=upload), s3.put(bucket, 'new'), s3.delete(bucket, 'new'),
                s3.put(bucket, 'k', tagging({'a': 'b'}), tagging='', versionId=version), s3.delete(bucket, lifecycle=''),
                s3.delete(bucket, 'k', {'x-amz-bypass-governance-retention': 'true'}, versionId=version), s3.delete(bucket),
                s3.put('another'))]
        admin.create_bucket('later', {'x-amz-bucket-object-lock-enabled': 'true'})
        seen = []
        for right in rights:
            seen.append(statuses(Key(f'all-{right}', 'x'), 'later'))
            c.equal(right, seen[-1], statuses(server.new_key(f'one-{right}', later=right), 'later'))
        c.equal('each right allows more', [x.count(403) for x in seen], [9, 5, 1])
        c.equal('it lists all buckets', server.client(Key('all-read', 'x')).get('').texts('Buckets/Bucket/Name'), ['later'])

        extended = server.must('s3', 'policy', 'all-own').strip().removesuffix(']}') + ', ' + json.dumps(deny('s3:*')) + ']}'
        server.must('s3', 'policy', 'all-own', file_with(extended))
        rejected = restart(server, '[key all-write]\nsecret = x\nread = *\n[key all-own]\nsecret = x\nown = *\n')
        c.ok("it does not replace an operator's additions", list(rejected) == [6] and 'replace its policy' in rejected[6], rejected)
        c.equal('but it can be lowered', [server.client(Key(f'all-{x}', 'x')).put('later', 'k').status for x in ('write', 'own')], [403] * 2)


def no_right_is_wider_between_two_calls(c):
    """The new credentials try to write all the time, while another gateway gives them to keys that could, and takes that right away.
    They have new ids, so that no cache hides a state."""
    def declarations(age, right):
        return ''.join(f'[key {name}]\nid = {age}-{name}\nsecret = x\n{right} = {buckets}\n'
                       for name, buckets in (('policy', '*'), ('right', 'abc'))) + BUCKET

    def statuses_of(key):
        statuses = set()
        with a.client(key) as s3:
            while not started.done():
                statuses.add(s3.put('abc', 'k').status)
                time.sleep(0.0002)
        return statuses
    keys = Key('new-policy', 'x'), Key('new-right', 'x')
    with S3Server(o.dfs, env={TEXT: declarations('old', 'write')}).up() as a, \
            S3Gateway(o.dfs, a.masters, env={TEXT: declarations('new', 'read')}) as b:
        with concurrent.futures.ThreadPoolExecutor(1 + len(keys)) as pool:
            started = pool.submit(b.up)
            for key, statuses in zip(keys, pool.map(statuses_of, keys)):
                c.equal(f'the uploads of {key.id}', statuses, {403})
        c.equal('each can read now', [started.result().client(key).get('abc').status for key in keys], [200] * len(keys))


def a_lock_is_never_weakened(c):
    def lock():
        return ' '.join(x.text for x in server.client().get('abc', **{'object-lock': ''}).xml.find('Rule/DefaultRetention'))
    with S3Server(o.dfs) as server:
        restart(server, BUCKET)
        locked = BUCKET + 'objectLock = true\nretention = '
        for retention, shown in ('governance 30d', 'GOVERNANCE 30'), ('compliance 1y', 'COMPLIANCE 1'):
            c.equal(f'it is raised to {retention}', (restart(server, locked + retention), lock()), ({}, shown))
        for text, line, cause in ((locked + 'compliance 365d', 3, 'shorter'), (locked + 'governance 2y', 3, 'governance'),
                                  (BUCKET + 'objectLock = false', 2, 'disabled'), (BUCKET + 'quota = 1g\nversioning = false', 3, 'Lock')):
            rejected = restart(server, text)
            c.ok(f'line {line} is rejected: {cause}', list(rejected) == [line] and cause in rejected[line], rejected)
        c.equal('a declaration without a retention keeps it', (restart(server, BUCKET + 'objectLock = true'), lock()), ({}, 'COMPLIANCE 1'))
        server.client().put('abc', '', document('PublicAccessBlockConfiguration', {'BlockPublicPolicy': True}), publicAccessBlock='').must()
        rejected = restart(server, BUCKET + 'policyVariable = POLICY', POLICY=PUBLIC.replace('site', 'abc'))
        c.equal('nor does a policy pass the public access block', (list(rejected), server.client().get('abc', policy='').status), ([2], 404))


def a_rule_does_not_surprise_existing_objects(c):
    def rule(prefix, days, name='r', more=''):
        return f'[lifecycle abc {name}]\nprefix = {prefix}\nexpireDays = {days}\n{more}\n'

    def stored():
        return server.client().get('abc', lifecycle='').texts('Rule/Expiration/Days')
    with S3Server(o.dfs) as server:
        head = BUCKET + 'versioning = true\n'
        restart(server, head + rule('logs/', 30))
        for key in 'logs/a/1', 'photos/1':
            server.client().put('abc', key, b'x').must()
        c.equal('an expiry that has only hidden objects does not begin to delete them',
                list(restart(server, head + rule('logs/', 30, more='noncurrentDays = 1'))), [3])
        server.client().put('abc', 'photos/1', b'x').must()
        for what, rules, line in (('a shorter period', rule('logs/', 3), 3), ('a wider prefix', rule('l', 30), 3),
                                  ('a second rule', rule('tmp/', 1) + rule('photos/', 900, 'other'), 7),
                                  ('a rule for old versions', '[lifecycle abc r]\nnoncurrentDays = 9\n', 3)):
            rejected = restart(server, head + rules)
            c.ok(f'{what} is rejected', list(rejected) == [line] and 'expireExisting' in rejected[line] and stored() == ['30'], rejected)
        server.wait('the finding', lambda: 'expireExisting' in server.command('status')[1])
        for what, rules, days in (('a longer period, a narrower prefix and another name', rule('logs/a/', 60, 'other'), ['60']),
                                  ('a prefix without objects', rule('logs/a/', 60) + rule('tmp/', 1, 'tmp'), ['60', '1']),
                                  ('what the operator confirms', rule('photos/', 5, more='expireExisting = true'), ['5']),
                                  ('the same without the confirmation', rule('photos/', 5), ['5'])):
            c.equal(f'{what}: accepted', (restart(server, head + rules), stored()), ({}, days))


checks = Checks()
run_cases(checks, [mistakes_name_their_line, settings_take_effect, a_right_to_all_buckets_equals_that_to_one,
                   no_right_is_wider_between_two_calls, a_lock_is_never_weakened, a_rule_does_not_surprise_existing_objects], 2)
checks.done()
