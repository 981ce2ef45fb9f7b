#!/usr/bin/env python3
"""`dfs s3 key`, `allow` and `bucket`, and how soon a change made by them or through one gateway holds on another; `dfs ls s3://`.

sim: yes"""
import concurrent.futures
import contextlib
import email.utils
import json
import os
import subprocess
import sys
import threading

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from kit.checks import Checks, arguments, run_cases
from kit.s3.client import ADMIN, Key, etag_of
from kit.s3.servers import S3Gateway, S3Server
from kit.system import run
from kit.wait import PATIENCE_S

o = arguments(__doc__)


def json_of(*words):
    output = server.must('s3', *words, '-json')
    return json.loads(output[output.index('{'):])  # a command that has to wait says so first


@contextlib.contextmanager
def kept_cached(bucket, key=ADMIN):
    """Keeps the key and the bucket in the catalog of both gateways."""
    def use():
        with server.client(key) as a, gateway.client(key) as b:
            while not done.wait(0.05):
                a.head(bucket)
                b.head(bucket)
    done, thread = threading.Event(), threading.Thread(target=use)
    thread.start()
    try:
        yield
    finally:
        done.set()
        thread.join()


def statuses(key, method, *args):
    return [x.client(key).request(method, *args).status for x in (server, gateway)]


def rights_hold_at_once(c):
    server.must('s3', 'bucket', 'shared')
    server.client().put('shared', 'a', b'a').must()
    key = server.new_key('app')
    with kept_cached('shared', key):
        c.equal('a new key is known, and has no rights', gateway.client(key).get('shared', 'a').outcome, (403, 'AccessDenied'))
        for right, want in (('write', [200] * 4), ('read', [200, 200, 403, 403])):
            server.must('s3', 'allow', 'app', 'shared', right)
            c.equal(right, statuses(key, 'GET', 'shared', 'a') + statuses(key, 'PUT', 'shared', 'b'), want)
        listed = {x['Name']: x for x in json_of('key', 'list')['Keys']}
        c.equal('the list', (listed['app']['Id'], listed['app']['Rights'], listed['admin']['Admin']), (key.id, {'shared': 'read'}, True))
        text = server.must('s3', 'key', 'list')
        c.ok('it has no secret', 'shared:read' in text and key.secret not in text + json.dumps(listed), text)
        server.must('s3', 'allow', 'app', 'shared', 'none')
        c.equal('none', statuses(key, 'GET', 'shared', 'a'), [403, 403])
        server.must('s3', 'key', 'remove', 'app')
        c.equal('a removed key', gateway.client(key).get('shared', 'a').outcome, (403, 'InvalidAccessKeyId'))


def keys_are_imported(c):
    def imported(name, key_id, text, *options):
        p = subprocess.run([o.dfs, 's3', 'key', 'import', name, key_id, *options, '-master=' + server.masters], input=text,
                           stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=PATIENCE_S, check=False)
        return p.returncode, p.stdout.decode()
    keys = [Key('AKIAIOSFODNN7EXAMPLE', 'wJalrXUtnFEMI/K7MDENG+bPxRfiCYEXAMPLEKEY'), Key('j\xfcrgen@example.com', 'p\xe4ss "w\xf6rd" #1;$'),
            Key('team/a:b=' + 'c' * 119, 's' * 128)]
    for n, (key, form) in enumerate(zip(keys, ('%s', '%s\n', '\ufeff%s\r\n'), strict=True)):
        got = imported(f'moved{n}', key.id, (form % key.secret).encode())
        c.ok(f'{key.id[:20]} is imported, and its secret is not shown', got[0] == 0 and key.secret not in got[1], got)
        s3, date = gateway.client(key), email.utils.formatdate()
        v2 = {'date': date, 'authorization': f'AWS {key.id}:' + s3.sign_v2(f'GET\n\n\n{date}\n/')}
        responses = [s3.get(''), s3.follow('GET', s3.link('GET', '')), s3.follow('GET', '/', headers=v2)]
        c.equal('it signs in each way', [r.must().text('Owner/ID') for r in responses], [f'moved{n}'] * 3)
    first, secret = keys[0].id, keys[0].secret.encode()
    for words, status, text in ((('moved0', first, secret), 0, 'imported'), (('moved0', first, b'other'), 1, 'another secret'),
                                (('moved0', first, secret, '-admin'), 1, 'other options'), (('moved0', 'other', secret), 1, 'already exists'),
                                (('twin', first, secret), 1, "'moved0' already has this id"), (('x', 'a b', secret), 2, 'the id of a key'),
                                (('x', 'x', b'\n'), 2, 'is empty'), (('x', 'x', b'a\nb'), 2, 'line break'), (('x', 'x', b'a \n'), 2, 'space'),
                                (('x', 'x', b's' * 500), 2, 'at most 128'), (('x', 'x', 'abc'.encode('utf-16')), 2, 'UTF-16'),
                                (('x', 'moved0', secret), 1, 'name of another'), ((first, 'x', secret), 1, 'id of another'),
                                (('x', 'x', b'', 'secret'), 2, 'standard input')):
        got = imported(*words)
        c.ok(text, got[0] == status and text in got[1], got)
    got = server.command('s3', 'key', 'new', first)
    c.ok('a new name is no id either', got[0] == 1 and 'id of another' in got[1], got)
    c.equal('but a key may have its own name as its id', imported('same', 'same', secret)[0], 0)
    c.equal('the key is unchanged', gateway.client(keys[0]).get('').status, 200)


def buckets_change_at_once(c):
    key = server.new_key('creator', '-create')
    a, b = server.client(key), gateway.client(key)
    with kept_cached('reborn', key):
        for turn, (here, there) in enumerate([(a, b), (b, a)]):
            here.create_bucket('reborn')
            c.equal('a new bucket takes writes on the other gateway', there.put('reborn', f'{turn}', b'x').status, 200)
            c.equal('and has no object of its predecessor', here.keys('reborn'), [f'{turn}'])
            there.delete('reborn', f'{turn}').must()
            there.delete('reborn').must()
            c.equal('a deleted bucket is gone', here.head('reborn').status, 404)


def settings_and_usage(c):
    c.ok('a bucket is created', "created the bucket 'site'" in server.must('s3', 'bucket', 'site', '-quota=1k'))
    s3 = gateway.client()
    s3.put('site', 'page', bytes(600)).must()
    c.equal('its quota holds', s3.put('site', 'more', bytes(600)).outcome, (403, 'QuotaExceeded'))
    with kept_cached('site'):
        shown = json_of('bucket', 'site', '-public')
        c.equal('one setting changes', [shown[x] for x in ('Public', 'QuotaBytes', 'Objects', 'Bytes', 'Owner')],
                [True, 1024, 1, 600, 'admin'])
        c.equal('everybody gets, but nobody lists', statuses(None, 'GET', 'site', 'page') + statuses(None, 'GET', 'site'),
                [200, 200, 403, 403])
        c.equal('the other setting changes', [json_of('bucket', 'site', '-quota=0')[x] for x in ('Public', 'QuotaBytes')], [True, 0])
        server.must('s3', 'bucket', 'site', '-public=false')
        c.equal('private again', statuses(None, 'GET', 'site', 'page'), [403, 403])
    c.ok('the list has it', ('site', 600) in [(x['Name'], x['Bytes']) for x in json_of('bucket')['Buckets']])
    c.ok('also as text', '\nsite ' in server.must('s3', 'bucket'))


def other_ways_to_be_public(c):
    s3 = server.client()
    server.must('s3', 'bucket', 's3://open')
    statement = {'Effect': 'Allow', 'Principal': '*', 'Action': 's3:GetObject', 'Resource': 'arn:aws:s3:::open/*'}
    s3.request('PUT', 'open', body=json.dumps({'Version': '2012-10-17', 'Statement': [statement]}).encode(), query={'policy': ''}).must()
    c.ok('a policy is shown', 'as far as its policy allows' in server.must('s3', 'bucket', 'open'))
    s3.request('PUT', 'open', headers={'x-amz-acl': 'public-read-write'}, query={'acl': ''}).must()
    c.ok('so is an ACL', 'lets everybody list, put and delete' in server.must('s3', 'bucket', 'open'))
    c.equal('both are in the JSON', [json_of('bucket', 'open')[x] for x in ('Acl', 'HasPolicy')], ['public-read-write', True])


def a_mistyped_bucket_is_named_and_removed(c):
    s3 = gateway.client()
    s3.put(s3.create_bucket('photos'), 'a', b'a').must()
    c.ok('an existing bucket gets no hint', 'There was no' not in server.must('s3', 'bucket', 'photos'))
    c.ok('nor does one that was asked for', 'There was no' not in server.must('s3', 'bucket', 'new', 'wanted'))
    text = server.must('s3', 'bucket', 'phtos')
    c.ok('a new one does', "There was no bucket 'phtos'" in text and "Did you mean 'photos'?" in text, text)
    with kept_cached('phtos'):
        c.equal('the suggested command', run([o.dfs, *text.rsplit('run: dfs ', 1)[1].split()])[0], 0)
        c.equal('removes it on every gateway', statuses(ADMIN, 'HEAD', 'phtos'), [404, 404])
    server.must('undo', 's3://phtos')
    c.equal('an undo restores it', json_of('bucket', 'phtos')['IsNew'], False)
    c.equal('the hint in JSON', [json_of('bucket', x).get('Similar') for x in ('fotos', 'unrelated')], ['photos', None])
    status, text = server.command('s3', 'bucket', 'remove')
    c.ok('`remove` without a name creates nothing', status == 2 and 's3://remove' in text and s3.head('remove').status == 404, text)
    c.equal('but such a bucket can be created and shown', [json_of('bucket', x)['IsNew'] for x in ('s3://remove', 'remove')], [True, False])
    status, text = server.command('rm', 's3://photos/a')
    c.ok('`dfs rm` says what to use for S3', status == 2 and 'only file ids' in text and 'S3 client' in text, text)
    status, text = server.command('s3', 'bucket', 'rm', 's3://photos')
    c.ok('a bucket with objects stays', status == 1 and 'not empty' in text and s3.keys('photos') == ['a'], text)


def ls_lists_buckets_and_objects(c):
    def ls(*words):
        return [json.loads(x) for x in server.must('ls', '-json', *words).splitlines() if x.startswith('{')]

    s3 = server.client()
    b, keys = s3.create_bucket('listed'), ['dir/a b\n', 'dir/sub/c', *(f'many/{i:04}' for i in range(1001))]
    for key in keys[:2]:
        s3.put(b, key, b'data').must()
    with concurrent.futures.ThreadPoolExecutor(16) as pool:
        list(pool.map(lambda key: server.client().put(b, key).must(), keys[2:]))
    c.ok('buckets', b in [x['bucket'] for x in ls('s3://')] and f'\n{b} ' in server.must('ls', 's3://'))
    c.ok('all objects, on two pages', [x['key'] for x in ls(f's3://{b}')] == keys)
    c.equal('a prefix', [(x['key'], x['size'], f'"{x["etag"]}"') for x in ls(f's3://{b}/dir/')],
            [(key, 4, etag_of(b'data')) for key in keys[:2]])
    c.equal('times', [len(ls(f's3://{b}/d', x)) for x in ('-since=1h', '-until=1h')], [2, 0])
    text = server.must('ls', f's3://{b}/dir')
    c.ok('the table escapes a key', '"dir/a b\\x0a"\n' in text and text.endswith(' dir/sub/c\n'), text)
    for status, *words in ((1, 's3://missing'), (2, 's3://UPPER'), (2, b), (2, 's3://', 's3://'), (2, 's3://', '-ids')):
        c.equal(' '.join(words), server.command('ls', *words)[0], status)


def errors(c):
    response = server.client(server.new_key('plain')).put('mine')
    c.ok('a key that may not create buckets is told so', response.status == 403 and b'-create' in response.body, response)
    server.must('s3', 'bucket', 'exists')
    for words, status, text in (
            ('key new admin', 1, "the key 'admin' already exists"), ('key remove nobody', 1, "there is no key 'nobody'"),
            ('allow nobody exists read', 1, "there is no key 'nobody'"), ('allow admin missing read', 1, "there is no bucket 'missing'"),
            ('allow admin exists none', 1, 'always has every right'), ('key new a/b', 2, 'the name of a key'), ('key', 2, 'expected'),
            ('key list -admin', 2, 'apply only to'), ('allow admin exists all', 2, 'one of read'), ('bucket UPPER', 2, 'lowercase'),
            ('bucket -public', 2, 'need the name'), ('bucket exists -quota=lots', 2, 'must be a size'), ('buckets', 2, 's3 bucket'),
            ('bucket list -public', 2, 's3://list'), ('allow admin s3://missing read', 1, "there is no bucket 'missing'"),
            ('allow admin exists/a read', 2, 'policy'), ('bucket remove missing', 1, "there is no bucket 'missing'"),
            ('bucket remove exists -public', 2, 'do not apply'), ('bucket drop exists', 2, 'remove BUCKET')):
        got = server.command('s3', *words.split())
        c.ok(words, got[0] == status and text in got[1], got)
    got = run([o.dfs, 's3', 'key', 'list', f'-master={server.s3}'])
    c.ok('the S3 port in place of a master', got[0] == 1 and 'names an S3 endpoint' in got[1], got)


checks = Checks()
with S3Server(o.dfs, ['-s3.partitions=4']).up() as server, S3Gateway(o.dfs, server.masters).up() as gateway:
    run_cases(checks, [rights_hold_at_once, buckets_change_at_once, settings_and_usage, other_ways_to_be_public, errors,
                       keys_are_imported, a_mistyped_bucket_is_named_and_removed, ls_lists_buckets_and_objects], at_once=4)
checks.done()
