#!/usr/bin/env python3
"""Targets, notification rules and their events: the format, bad input, webhooks that misbehave, full queues and stores, and a restore.
tier: slow
sim: yes"""
import contextlib
import itertools
import json
import os
import pathlib
import re
import shutil
import ssl
import sys
import threading
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import simulation
from kit.checks import Checks, arguments, run_cases
from kit.client import ask, metric
from kit.cluster import ReplicaCluster
from kit.full_store import Objects, SmallStore, use_private_mounts
from kit.s3.client import MIB, UNSIGNED, document, etag_of, tagging
from kit.s3.events import LOST, Webhook, arn, key_of, put_rules, queues, rule
from kit.s3.servers import S3Gateway, S3Server
from kit.system import FIXTURES, preload, run, temp_dir
from kit.tls import TlsDirectory
from kit.vdisk.history import wait_readable
from kit.wait import eventually, wait_for

o = arguments(__doc__)
INVALID, NOT_IMPLEMENTED = (400, 'InvalidArgument'), (501, 'NotImplemented')
QUEUE_ROWS = 1500
ENVIRONMENT = {'DFS_TEST_S3_QUEUE_ROWS': str(QUEUE_ROWS), 'DFS_TEST_S3_DAY_S': '4', 'DFS_TEST_TIMER_FACTOR': '100'}


def target(endpoint, *words):
    return endpoint.command('s3', 'target', *words)


def feed(endpoint, bucket, respond=None, *options, **listening):
    """A new bucket with a rule for all events, whose target has the same name."""
    webhook, s3 = Webhook(respond, **listening), endpoint.client()
    endpoint.must('s3', 'target', 'new', bucket, '-webhook=' + webhook.url, '-buckets=' + bucket, *options)
    put_rules(s3, s3.create_bucket(bucket), rule(bucket, name='all')).must()
    return webhook, s3


def summary(records):
    return [(record['eventName'], key_of(record)) for record in records]


def losses(records):
    return [record['eventsLostData'] for record in records if record['eventName'] == LOST]


def file_with(text):
    path = pathlib.Path(temp_dir(), 'file')
    path.write_text(text)
    return path


def wait_error(endpoint, bucket, words):
    return wait_for(f'"{words}" in the queue of {bucket}', lambda: [q for q in queues(endpoint, bucket) if words in q['LastError']],
                    explain=lambda: str(queues(endpoint, bucket)))[0]


def the_format_is_that_of_aws(c):
    token = file_with('\ufeffsecret \r\n')  # as `echo secret >FILE` and editors write it on Windows
    webhook, s3 = feed(server, 'format', None, f'-token={token}')
    response = s3.put('format', 'a dir/ü+"&.txt', b'data').must()
    record, = webhook.wait('format', 1)
    c.ok('the time', re.fullmatch(r'\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z', record['eventTime']), record)
    c.ok('the sequencer', re.fullmatch('[0-9A-F]{16}', sequencer := record['s3']['object']['sequencer']), record)
    c.equal('the record', record, {
        'eventVersion': '2.1', 'eventSource': 'aws:s3', 'awsRegion': 'us-east-1', 'eventTime': record['eventTime'],
        'eventName': 'ObjectCreated:Put', 'userIdentity': {'principalId': 'admin'}, 'requestParameters': {'sourceIPAddress': '127.0.0.1'},
        'responseElements': {'x-amz-request-id': response.headers['x-amz-request-id'], 'x-amz-id-2': ''},
        's3': {'s3SchemaVersion': '1.0', 'configurationId': 'all',
               'bucket': {'name': 'format', 'ownerIdentity': {'principalId': 'admin'}, 'arn': 'arn:aws:s3:::format'},
               'object': {'key': 'a+dir/%C3%BC%2B%22%26.txt', 'size': 4, 'eTag': etag_of(b'data').strip('"'), 'sequencer': sequencer}}})
    first, *headers = webhook.requests[0][1].splitlines()
    c.equal('the request', (first, 'Authorization: Bearer secret' in headers), ('POST /hook?a=b HTTP/1.1', True))
    c.ok('no command shows the token', 'secret' not in target(server, 'list')[1] + target(server, 'list', '-json')[1])


def every_change_has_its_event(c):
    webhook, s3 = feed(server, 'kinds')
    s3.put(s3.create_bucket('source'), 'a', b'x').must()
    s3.put('kinds', 'put').must()
    s3.post_form('kinds', {'key': 'form', **s3.form_signature([{'bucket': 'kinds'}, {'key': 'form'}])}, b'x').must()
    s3.copy('kinds', 'inside', 'kinds', 'form').must()
    s3.copy('kinds', 'across', 'source', 'a').must()
    s3.put_multipart('kinds', 'parts', [b'x'])
    s3.put('kinds', 'put', tagging({'a': 'b'}), tagging='').must()
    s3.delete('kinds', 'put', tagging='').must()
    c.equal('a rejected write', s3.put('kinds', 'put', headers={'if-none-match': '*'}).status, 412)
    s3.put('kinds', 'put', headers={'x-amz-acl': 'private'}, acl='').must()
    s3.delete_many('kinds', ['absent', 'form']).must()
    server.must('undo', 's3://kinds/form')
    s3.set_versioning('kinds')
    marker = s3.delete('kinds', 'put').must().version
    s3.delete('kinds', 'put', versionId=marker).must()
    s3.put('kinds', '', document('LifecycleConfiguration', {'Rule': {
        'Status': 'Enabled', 'Filter': {'Prefix': 'across'}, 'Expiration': {'Days': 1},
        'NoncurrentVersionExpiration': {'NoncurrentDays': 1}}}), lifecycle='').must()
    records = webhook.wait('kinds', 13)
    c.equal('the events', summary(records)[:13], [
        ('ObjectCreated:Put', 'put'), ('ObjectCreated:Post', 'form'), ('ObjectCreated:Copy', 'inside'), ('ObjectCreated:Copy', 'across'),
        ('ObjectCreated:CompleteMultipartUpload', 'parts'), ('ObjectTagging:Put', 'put'), ('ObjectTagging:Delete', 'put'),
        ('ObjectRemoved:Delete', 'form'), ('ObjectCreated:Copy', 'form'), ('ObjectRemoved:DeleteMarkerCreated', 'put'),
        ('ObjectRemoved:Delete', 'put'), ('LifecycleExpiration:DeleteMarkerCreated', 'across'), ('LifecycleExpiration:Delete', 'across')])
    c.equal('an undo has an address that strict parsers accept', records[8]['requestParameters'], {'sourceIPAddress': 's3.amazonaws.com'})
    c.equal('version ids', [records[i]['s3']['object'].get('versionId') for i in (0, 9, 10, 12)], [None, marker, marker, 'null'])
    c.equal('an empty object has a size, and a removal has none', [records[i]['s3']['object'].get('size') for i in (0, 7)], [0, None])


def rules_filter_and_are_read_back(c):
    webhook, s3 = feed(server, 'filters')
    put_rules(s3, 'filters', rule('filters', ['s3:ObjectCreated:Put'], 'photos', Prefix='in/', suffix='.jpg'),
              {**rule('filters', ['s3:ObjectRemoved:*']), 'Queue': 'arn:minio:sqs::filters:webhook'}).must()
    stored = s3.get('filters', notification='').must()
    c.equal('the rules', [stored.texts('QueueConfiguration/' + x) for x in ('Queue', 'Event', 'Filter/S3Key/FilterRule/Name')],
            [[arn('filters'), 'arn:minio:sqs::filters:webhook'], ['s3:ObjectCreated:Put', 's3:ObjectRemoved:*'], ['Prefix', 'suffix']])
    for key in ('in/a.png', 'out/a.jpg', 'in', 'in/a.jpg'):
        s3.put('filters', key).must()
    s3.delete('filters', 'in').must()
    c.equal('what matches', [(key_of(r), r['s3']['configurationId']) for r in webhook.wait('filters', 2)],
            list(zip(['in/a.jpg', 'in'], stored.texts('QueueConfiguration/Id'))))
    put_rules(s3, 'filters').must()
    s3.delete('filters', 'in/a.jpg').must()
    c.ok('without rules the queue goes away', eventually(lambda: not queues(server, 'filters')))
    c.equal('and nothing is sent', (len(webhook.records('filters')), s3.get('filters', notification='').texts('QueueConfiguration')), (2, []))


def a_filter_may_be_encoded(c):
    """AWS demands that, and MinIO does not."""
    webhook, s3 = feed(server, 'encoded')
    put_rules(s3, 'encoded', rule('encoded', name='aws', prefix='day%3D1/', suffix='a+b'),
              rule('encoded', name='plain', prefix='day=1/', suffix='100%')).must()
    for key in ('day=1/ab', 'day=1/a b', 'day=1/a+b', 'day=1/100%'):
        s3.put('encoded', key).must()
    wait_for('the last event', lambda: 'day=1/100%' in map(key_of, webhook.records('encoded')))
    wait_for('an empty queue', lambda: queues(server, 'encoded')[0]['Length'] == 0)
    c.equal('what matches', [(key_of(r), r['s3']['configurationId']) for r in webhook.records('encoded')],
            [('day=1/a b', 'aws'), ('day=1/a+b', 'aws'), ('day=1/100%', 'plain')])


def bad_rules(c):
    webhook, s3 = feed(server, 'bad')
    s3.create_bucket('stranger')
    refusals = [put_rules(s3, bucket, {**rule('bad'), 'Queue': queue}) for bucket, queue in (
        ('bad', arn('absent')), ('stranger', arn('bad')), ('bad', webhook.url), ('bad', 'bad'), ('bad', arn('bad') + ':x'), ('bad', arn('')),
        ('bad', arn('x' * 100)), ('bad', None))]
    c.equal('an unknown or forbidden target, and a URL',
            ({r.outcome for r in refusals}, len({r.text('Message') for r in refusals})), ({INVALID}, 1))
    for what, rules, outcome in (
            *((event, [rule('bad', [event])], NOT_IMPLEMENTED)
              for event in ('s3:ObjectRestore:*', 's3:ObjectAcl:Put', 's3:*', 's3:' + LOST, '')),
            ('no event', [rule('bad', [])], (400, 'MalformedXML')), ('nine rules', [rule('bad')] * 9, INVALID),
            ('one id twice', [rule('bad', name='a')] * 2, INVALID), ('a long id', [rule('bad', name='a' * 256)], INVALID),
            ('an unknown filter', [rule('bad', infix='a')], INVALID), ('two prefixes', [rule('bad', prefix='a', Prefix='b')], INVALID),
            ('a long prefix', [rule('bad', prefix='a' * 1025)], INVALID)):
        c.equal(what, put_rules(s3, 'bad', *rules).outcome, outcome)
    for kind in ('TopicConfiguration', 'CloudFunctionConfiguration', 'EventBridgeConfiguration'):
        c.equal(kind, s3.put('bad', '', document('NotificationConfiguration', {kind: {}}), notification='').outcome, NOT_IMPLEMENTED)
    c.equal('the rule is as it was', (s3.get('bad', notification='').texts('QueueConfiguration/Id'), webhook.requests), (['all'], []))


def bad_commands(c):
    url, buckets = '-webhook=' + Webhook().url, '-buckets=a*'
    for words in ([], ['new', 'a', url], ['new', 'a', buckets], ['new', 'a b', url, buckets], ['new', 'a', url, '-buckets=a,b'], ['list', url],
                  *(['new', 'a', buckets, '-webhook=' + x] for x in ('127.0.0.1:x', 'ftp://127.0.0.1/', 'http://u:p@127.0.0.1/', 'http://',
                                                                     'http://127.0.0.1:0/', 'http://127.0.0.1/a b')),
                  *(['new', 'a', url, buckets, f'-token={x}'] for x in ('/nonexistent', file_with(''), file_with('a\r\nHost: b'))),
                  ['new', 'a', url.replace('http', 'https'), buckets, f'-ca={file_with("no certificate")}']):
        status, text = target(server, *words)
        c.ok(f'{words} is a usage error', status == 2, text)
    c.equal('creating twice, changing, replacing, removing twice', [target(server, *words)[0] for words in (
        ['new', 'a', url, buckets], ['new', 'a', url, buckets], ['new', 'a', url, '-buckets=b'], ['new', 'a', url, '-buckets=b', '-force'],
        ['remove', 'a'], ['remove', 'a'])], [0, 0, 1, 0, 0, 1])


def webhooks_that_misbehave_delay_nothing_else(c):
    def redirect(_, connection):
        connection.sendall(f'HTTP/1.1 307 X\r\nLocation: {elsewhere.url}\r\nContent-Length: 0\r\n\r\n'.encode())

    def without_end(start, more):
        def respond(_, connection):
            connection.sendall(start)
            for _ in range(100000):
                connection.sendall(more)
            unstopped.append(start)
        return respond
    elsewhere, is_over, unstopped = Webhook(), threading.Event(), []
    kinds = {'hangs': (lambda *_: is_over.wait() and None, 'timed out'), 'redirects': (redirect, '307'), 'closes': (lambda *_: None, 'closed'),
             'long-head': (without_end(b'HTTP/1.1 200 X\r\n', b'A: b\r\n' * 1000), 'protocol'),
             'long-error': (without_end(b'HTTP/1.1 500 X\r\n\r\n', bytes(6000)), '500'),
             'no-http': (lambda _, connection: connection.sendall(b'220 mail\r\n\r\n'), 'protocol')}
    webhooks = {name: feed(server, name, respond)[0] for name, (respond, _) in kinds.items()}
    (endless, s3), good = feed(server, 'long-ok', without_end(b'HTTP/1.1 200 X\r\n\r\n', bytes(6000))), feed(server, 'good')[0]
    for bucket, i in itertools.product([*kinds, 'long-ok', 'good'], range(10)):
        s3.put(bucket, str(i)).must()
    good.wait('good', 10)
    if simulation.ACTIVE:
        c.ok('the good target has its events while the first request hangs', time.time() - webhooks['hangs'].requests[0][0] < 10)
    for name, (_, words) in kinds.items():
        c.equal(f'{name}: the events stay', wait_error(server, name, words)['Length'], 10)
    c.ok('a target that is down gets few requests', len(webhooks['closes'].requests) < 20, len(webhooks['closes'].requests))
    c.equal('no redirect is followed, and no response is read to its end', (elsewhere.requests, unstopped), ([], []))
    c.equal('the status of an endless response counts', (len(endless.requests), queues(server, 'long-ok')[0]['Length']), (10, 0))
    is_over.set()
    for webhook in webhooks.values():
        webhook.respond = None
    for name, webhook in webhooks.items():
        c.equal(f'{name}: the events arrive later', len(webhook.wait(name, 10, seconds=120)), 10)


def one_event_does_not_block_the_others(c, status):
    webhook, s3 = feed(server, bucket := f'poison{status}', lambda record, _: status if key_of(record) == 'bad' else 200)
    s3.put(bucket, 'bad').must()
    for i in range(100):
        s3.put(bucket, str(i)).must()
    webhook.wait(bucket, 100)
    numbers = itertools.count()
    wait_for('it to be set aside', lambda: s3.put(bucket, f'more{next(numbers)}').must() and not time.sleep(2)
             and queues(server, bucket)[0]['Rejected'] == 1, 600)
    webhook.respond = None
    c.ok('it returns', eventually(lambda: 'bad' in map(key_of, webhook.records(bucket)), 120))
    c.ok('and the queue is empty', eventually(lambda: [(q['Length'], q['Rejected'], q['Lost']) for q in queues(server, bucket)] == [(0, 0, 0)]))


def many_events_do_not_block_the_others(c, count):
    webhook, s3 = feed(server, bucket := f'poisons{count}', lambda record, _: 500 if key_of(record).startswith('bad') else 200)
    s3.set_versioning(bucket)
    for keys in [f'bad{i}' for i in range(count)], [f'good{i}' for i in range(100)]:
        s3.delete_many(bucket, keys).must()
    c.ok('the later ones arrive', eventually(lambda: len(webhook.records(bucket)) == 100, 300), len(webhook.records(bucket)))
    webhook.respond = None
    webhook.wait(bucket, count + 100, seconds=300)


def many_events_do_not_block_one_of_two_queues(c, bucket):
    """The queues of a partition alternate, so one of them makes all even attempts."""
    with S3Server(o.dfs, ['-s3.partitions=1'], ENVIRONMENT).up() as s:
        webhook, s3 = Webhook(lambda record, _: 500 if key_of(record).startswith('bad') else 200), s.client()
        s.must('s3', 'target', 'new', 'pair', '-webhook=' + webhook.url, '-buckets=pair-*')
        for name in 'pair-a', 'pair-b':
            put_rules(s3, s3.create_bucket(name), rule('pair')).must()
            s3.set_versioning(name)
            s3.delete_many(name, [f'bad{i}' for i in range(100)]).must()
        s3.put(bucket, 'good', b'').must()
        c.ok('the later event arrives', eventually(lambda: webhook.records(bucket)))


def rejected_events_return_after_the_new_ones(c):
    """The webhook needs longer for the queue than a rejected event waits."""
    webhook, s3 = feed(server, 'retries', lambda record, _: time.sleep(0.15) or (400 if key_of(record) == 'bad' else 200))
    s3.set_versioning('retries')
    s3.delete_many('retries', ['bad'] * 600).must()
    s3.put('retries', 'good').must()
    webhook.wait('retries', 1, seconds=300)
    webhook.respond = None
    c.ok('each was tried once before', (tried := [key_of(r) for _, _, r in webhook.requests].index('good')) <= 600, tried)


def a_correction_resends_rejected_events(c, how):
    """The timers of this server are not shortened, so a rejected event would wait for an hour."""
    with S3Server(o.dfs).up() as node:
        webhook, s3 = feed(node, 'fixed', lambda *_: 400)
        s3.set_versioning('fixed')
        s3.delete_many('fixed', ['a'] * 600).must()
        wait_for('the rejections', lambda: queues(node, 'fixed')[0]['Rejected'] == 600)
        s3 = node.kill().up().client()
        time.sleep(5)
        c.equal('a restart alone resends nothing', len(webhook.requests), 600)
        webhook.respond = None
        if how == 'resume':
            node.must('s3', 'target', 'resume', 'fixed')
        else:
            node.must('s3', 'target', 'new', 'fixed', '-force', f'-webhook={webhook.url}&c=d', '-buckets=fixed')
        s3.put('fixed', 'a').must()
        records = webhook.wait('fixed', 601)
        c.ok('each arrives once, and before the later event', [record for _, _, record in webhook.requests[600:]] == records)
        c.ok('none is left', eventually(lambda: queues(node, 'fixed')[0]['Rejected'] == 0))


def the_sequencers_of_a_name_only_grow(c, remover):
    """Each new bucket is in another partition, and finds the clock set back.  A larger jump would be ignored."""
    clock = pathlib.Path(temp_dir(), 'clock')
    clock.write_bytes(bytes(8))
    with S3Server(o.dfs, ['-s3.partitions=3'], {'LD_PRELOAD': preload('shift_clock'), 'SHIFT_CLOCK': str(clock)}).up() as node:
        webhook, s3 = Webhook(), node.client()
        node.must('s3', 'target', 'new', 'inbox', '-webhook=' + webhook.url, '-buckets=inbox')
        for i, ahead_s in enumerate([0, 110, 75, 40, 0]):
            with clock.open('r+b') as f:
                f.write(ahead_s.to_bytes(8, sys.byteorder))
            put_rules(s3, s3.create_bucket('inbox'), rule('inbox')).must()
            s3.put('inbox', 'a').must()
            s3.delete('inbox', 'a').must()
            webhook.wait('inbox', 2 * i + 2)
            if remover == 'command':
                node.must('s3', 'bucket', 'remove', 'inbox')
            else:
                s3.delete('inbox').must()
        sequencers = [record['s3']['object']['sequencer'] for _, _, record in webhook.requests]
        c.equal('the sequencers', sequencers, sorted(set(sequencers)))


def the_sequencers_grow_after_an_undo(c):
    """The restored bucket has had a successor in another partition, while the clock was ahead."""
    clock = pathlib.Path(temp_dir(), 'clock')
    clock.write_bytes(bytes(8))

    def set_clock(ahead_s):
        with clock.open('r+b') as f:
            f.write(ahead_s.to_bytes(8, sys.byteorder))
    with S3Server(o.dfs, ['-s3.partitions=3'], {'LD_PRELOAD': preload('shift_clock'), 'SHIFT_CLOCK': str(clock)}).up() as node:
        webhook, s3 = Webhook(), node.client()
        s3.create_bucket('in-partition-0')
        node.must('s3', 'target', 'new', 'inbox', '-webhook=' + webhook.url, '-buckets=inbox')
        for i, ahead_s in enumerate([0, 110]):
            set_clock(ahead_s)
            put_rules(s3, s3.create_bucket('inbox'), rule('inbox')).must()
            s3.put('inbox', 'a', b'%d' % i).must()
            s3.delete('inbox', 'a').must()
            webhook.wait('inbox', 2 * i + 2)
            s3.delete('inbox').must()
        set_clock(0)
        node.must('undo', 's3://inbox', '-since=1h')
        c.equal('the first bucket is back', s3.get('inbox', 'a').body, b'0')
        webhook.wait('inbox', 5)
        sequencers = [record['s3']['object']['sequencer'] for _, _, record in webhook.requests]
        c.equal('the sequencers', sequencers, sorted(set(sequencers)))


def the_events_of_a_key_are_sent_in_order(c):
    def slowly(record, _):
        overlaps.append(key_of(record) in running)
        running.add(key_of(record))
        time.sleep(0.05)
        running.discard(key_of(record))
        return 200
    running, overlaps = set(), []
    webhook, s3 = feed(server, 'order', slowly)
    for i in range(40):
        s3.put('order', 'ab'[i % 2], bytes(i)).must()
    webhook.wait('order', 40)
    c.equal('one at a time', (any(overlaps), [r['s3']['object']['size'] for _, _, r in webhook.requests if key_of(r) == 'a']),
            (False, list(range(0, 40, 2))))


def the_queues_of_a_target_share_its_memory(c):
    """Together they have more rows than the holder reads for one target."""
    webhook, s3 = Webhook(lambda *_: 503), server.client()
    server.must('s3', 'target', 'new', 'shared', '-webhook=' + webhook.url, '-buckets=shared-*')
    for i in range(36):
        put_rules(s3, bucket := s3.create_bucket(f'shared-{i}'), *[rule('shared')] * 8).must()
        s3.set_versioning(bucket)
        s3.delete_many(bucket, list(map(str, range(32)))).must()
    server.must('s3', 'target', 'remove', 'shared', '-force')
    c.ok('each is read to its end', eventually(lambda: [256] * 36 == [
        q['Lost'] for q in json.loads(target(server, 'list', '-json')[1])['Queues'] if q['Target'] == 'shared'], 60))


def a_full_queue_counts_its_losses(c):
    """The batch has the longest keys and eight rules, so it also needs several transactions."""
    webhook, s3 = feed(server, 'overflow', lambda *_: 503)
    s3.set_versioning('overflow')
    put_rules(s3, 'overflow', *(rule('overflow', name=str(i) * 255) for i in range(8))).must()
    c.equal('the writes succeed', len(s3.delete_many('overflow', [f'{i:1024}' for i in range(200)]).must().texts('Deleted/Key')), 200)
    server.kill().up()
    want = {'Bucket': 'overflow', 'Target': 'overflow', 'Length': QUEUE_ROWS, 'Lost': 100, 'LastError': 'HTTP status 503'}
    wait_for('the queue in the status', lambda: [q for q in json.loads(server.command('status', '-json')[1]).get('S3', {}).get('Queues', [])
                                                 if want.items() <= q.items() and q['LagMs'] >= 1000])
    text, labels = server.command('status')[1], {'bucket': 'overflow', 'target': 'overflow'}
    c.ok('the text', re.search(r'bucket overflow to target overflow: 1500 events queued, lag .*, 100 lost; last error: HTTP status 503', text)
         and "do not reach the target 'overflow'" in text, text)
    c.ok('the page', b'sends events to overflow: 1500 events queued' in ask(server.master, '/')[2])
    c.equal('the metrics', [metric(server.master, 'dfs_cluster_s3_queue_' + name, labels | more) for name, more in (
        ('length', {}), ('lost_total', {}), ('error', {'error': 'HTTP status 503'}))], [QUEUE_ROWS, 100, 1])
    c.ok('the lag', metric(server.master, 'dfs_cluster_s3_queue_lag_seconds', labels) >= 1)
    status, text = target(server, 'remove', 'overflow')
    c.ok('the target cannot be removed', status == 1 and '1500 events' in text and '-force' in text, text)
    server.must('s3', 'check')
    webhook.respond = None
    c.equal('one event reports the loss', losses(webhook.wait('overflow', QUEUE_ROWS + 1, seconds=120)), [{'count': 100, 'isExact': True}])


def the_target_is_checked_when_sending(c):
    old, s3 = feed(server, 'moves', lambda *_: 503)
    new, create = Webhook(), ['s3', 'target', 'new', 'moves', '-force']
    s3.put('moves', 'kept').must()
    server.must(*create, '-webhook=' + new.url, '-buckets=moves')
    c.equal('a new address gets the queue', summary(new.wait('moves', 1)), [('ObjectCreated:Put', 'kept')])
    server.must(*create, '-webhook=' + new.url, '-buckets=other')
    s3.put('moves', 'forbidden').must()
    wait_error(server, 'moves', 'does not admit')
    server.must('s3', 'target', 'remove', 'moves', '-force')
    s3.put('moves', 'orphaned').must()
    wait_for('the losses', lambda: wait_error(server, 'moves', 'does not exist')['Lost'] == 2)
    server.must(*create, '-webhook=' + new.url, '-buckets=mov*')
    c.equal('it learns of them', (losses(new.wait('moves', 2)), len(new.requests), old.accepted), ([{'count': 2, 'isExact': True}], 2, {}))
    c.equal('with the fields that strict parsers demand', set(new.records('moves')[1]['s3']['object']), {'key', 'size', 'eTag', 'sequencer'})


def a_deleted_bucket_keeps_its_events(c):
    webhook, s3 = feed(server, 'doomed', lambda *_: 503)
    s3.put('doomed', 'a').must()
    s3.delete('doomed', 'a').must()
    s3.delete('doomed').must()
    webhook.respond = None
    c.equal('they arrive', summary(webhook.wait('doomed', 2)), [('ObjectCreated:Put', 'a'), ('ObjectRemoved:Delete', 'a')])
    c.ok('and the queue goes away', eventually(lambda: not queues(server, 'doomed')))
    server.must('undo', 's3://doomed')
    s3.put('doomed', 'b').must()
    c.ok('an undo brings the rule back', eventually(lambda: 'b' in map(key_of, webhook.records('doomed'))))


def the_queues_of_two_buckets_with_one_name_are_one_series(c):
    _, s3 = feed(server, 'reborn', lambda *_: 503)
    s3.put('reborn', 'a').must()
    s3.delete('reborn', 'a').must()
    s3.delete('reborn').must()
    put_rules(s3, s3.create_bucket('reborn'), rule('reborn')).must()
    s3.put('reborn', 'b').must()
    c.ok('with the events of both', eventually(lambda: re.findall(
        rb'queue_length\{bucket="reborn".* (\d+)', ask(server.master, '/metrics')[2]) == [b'3']))


def https_and_the_secrets_of_the_cluster(c):
    """The cluster has keys and TLS, and the webhook would accept its certificate."""
    def context_of(site):
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(site.path('tls/node.crt'), site.path('tls/node.key'))
        context.load_verify_locations(own.path('certs/ca.crt'))
        context.verify_mode = ssl.CERT_OPTIONAL
        return context
    own, foreign, certificates = TlsDirectory(o.dfs), TlsDirectory(o.dfs), []
    security, ca = '-security=' + own.path('security.toml'), '-ca=' + foreign.path('certs/ca.crt')
    c.equal('the keys are created', run([o.dfs, 'key', 'new'], cwd=own.directory)[0], 0)
    with S3Server(o.dfs, [security]) as secure:
        secure.command = lambda *words: run([o.dfs, *words, security, '-master=' + secure.masters])
        secure.up()
        webhook, s3 = feed(secure, 'secure', lambda _, connection: certificates.append(connection.getpeercert()) or 200,
                           ca, tls=context_of(foreign))
        s3.put('secure', 'a').must()
        webhook.wait('secure', 1)
        c.equal('it gets no proof, token or certificate', ({x.split(':')[0] for x in webhook.requests[0][1].splitlines()[1:]}, certificates),
                ({'Host', 'Content-Length', 'Content-Type', 'User-Agent'}, [None]))
        for bucket, site, host, options, words in (('misnamed', foreign, '127.0.0.2', [ca], 'names another host'),
                                                   ('other-ca', own, '127.0.0.1', [ca], 'certificate'),
                                                   ('system-ca', own, '127.0.0.1', [], 'certificate')):
            webhook, _ = feed(secure, bucket, None, *options, tls=context_of(site), host=host)
            s3.put(bucket, 'a').must()
            c.equal(bucket, (wait_error(secure, bucket, words)['Length'], webhook.requests), (1, []))


def a_full_store_counts_its_losses(c):
    with SmallStore(o.dfs, 'tmpfs' if simulation.ACTIVE else 'ext4', '96m', 1, Objects, ['-s3.partitions=1']) as s:
        webhook, s3 = feed(s.up()[0].wait_serving(), 'full', lambda *_: 503)
        numbers, data = itertools.count(), bytes(2 * MIB)
        s.wait('the store to fill', lambda: any(s3.put('full', str(next(numbers)), data, {'x-amz-content-sha256': UNSIGNED}).status == 507
                                                for _ in range(100)))
        s.wait('the holder to know it', lambda: s3.put('full', str(next(numbers))).status == 507)
        keys = s3.keys('full')
        s3.delete_many('full', keys[:5]).must()
        webhook.respond = lambda *_: 400
        wait_for('rejections', lambda: '400' in queues(s[0], 'full')[0]['LastError'], 120)
        time.sleep(3)
        c.equal('a rejected event is not written again', queues(s[0], 'full')[0]['Rejected'], 0)
        webhook.respond = None
        records = webhook.wait('full', len(keys) + 1, seconds=120)
        c.equal('the queue is sent, and the deletions are counted', (sorted(map(key_of, records[:-1])), losses(records)),
                (sorted(keys), [{'count': 5, 'isExact': True}]))
        c.ok('the rows are removed', eventually(lambda: queues(s[0], 'full')[0]['Length'] == 0))


@contextlib.contextmanager
def restored(backup):
    with ReplicaCluster(o.dfs, servers=1) as s:
        status, text = run([o.dfs, 'restore', f'-dir={s.volume_nodes[0].data}', f'-mdir={s[0].mdir}', backup])
        assert status == 0, text
        wait_readable(s.up())
        with S3Gateway(o.dfs, s.masters).up() as gateway:
            yield gateway


def a_restore_has_targets_rules_and_queues(c):
    with ReplicaCluster(o.dfs, servers=1).up() as s, S3Gateway(o.dfs, s.masters, ['-partitions=2']).up() as gateway:
        gateway.client().create_bucket('first')
        webhook, s3 = feed(gateway, 'saved', lambda *_: 503)
        s3.put('saved', 'queued').must()
        gateway.must('backup', backup := temp_dir())
    webhook.respond = None
    with restored(backup) as gateway:
        gateway.client().put('saved', 'later').must()
        c.ok('the status names the command', eventually(lambda: ' resume' in gateway.command('status')[1]))
        gateway.kill().up()
        c.ok('the copy sends nothing', not eventually(lambda: webhook.records('saved'), 15))
        c.equal('an unknown target is not resumed', gateway.command('s3', 'target', 'resume', 'unknown')[0], 1)
        gateway.must('s3', 'target', 'resume')
        c.ok('the finding ends', eventually(lambda: ' resume' not in gateway.command('status')[1]))
        c.equal('both events arrive', summary(webhook.wait('saved', 2)), [('ObjectCreated:Put', 'queued'), ('ObjectCreated:Put', 'later')])
        gateway.must('s3', 'check')


def the_first_format_is_read(c):
    """The fixture is a backup of the case before, with the webhook at this address."""
    webhook = Webhook(host='127.0.44.1', port=1044)
    with restored(shutil.copytree(os.path.join(FIXTURES, 'released', 's3_events'), os.path.join(temp_dir(), 'backup'))) as gateway:
        gateway.must('s3', 'target', 'resume')
        gateway.client().put('saved', 'later').must()
        c.equal('both events arrive', list(map(key_of, webhook.wait('saved', 2))), ['queued', 'later'])


checks = Checks()
if not simulation.ACTIVE and not use_private_mounts():
    checks.skip_all('file systems on loop devices need root')
with S3Server(o.dfs, ['-s3.partitions=2', '-s3.undoDays=3650'], ENVIRONMENT).up() as server:
    run_cases(checks, [the_format_is_that_of_aws, every_change_has_its_event, rules_filter_and_are_read_back, a_filter_may_be_encoded,
                       bad_rules, bad_commands, webhooks_that_misbehave_delay_nothing_else, (one_event_does_not_block_the_others, 400),
                       (one_event_does_not_block_the_others, 500), rejected_events_return_after_the_new_ones,
                       (many_events_do_not_block_the_others, 64), (many_events_do_not_block_the_others, 600),
                       *((many_events_do_not_block_one_of_two_queues, x) for x in ('pair-a', 'pair-b')),
                       the_events_of_a_key_are_sent_in_order, a_full_queue_counts_its_losses,
                       the_target_is_checked_when_sending, a_deleted_bucket_keeps_its_events,
                       the_queues_of_two_buckets_with_one_name_are_one_series, the_queues_of_a_target_share_its_memory])
run_cases(checks, [https_and_the_secrets_of_the_cluster, a_full_store_counts_its_losses, a_restore_has_targets_rules_and_queues,
                   the_first_format_is_read, the_sequencers_grow_after_an_undo,
                   (a_correction_resends_rejected_events, 'settings'), (a_correction_resends_rejected_events, 'resume'),
                   (the_sequencers_of_a_name_only_grow, 'request'), (the_sequencers_of_a_name_only_grow, 'command')])
checks.done()
