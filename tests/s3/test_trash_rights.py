#!/usr/bin/env python3
"""An access key sees and restores only what was deleted after it got its present right, however it got that.
sim: yes"""
import json
import os
import sys
import time

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from kit.checks import Checks, arguments, run_cases
from kit.clocks import STEP_S, WallClock
from kit.s3.client import Key
from kit.s3.file_buckets import FileBucketServer
from kit.s3.servers import S3Server
from kit.s3.sts import allow, assume, deny, policy, set_policy
from kit.s3.trash import DENIED, discard, page, reach, restore, trash
from kit.system import run, temp_dir

o = arguments(__doc__)
TEXT = 'DFS_S3_PROVISION_TEXT'


def user(name, *options, **rights):
    return server.client(server.new_key(name, *options, **rights))


def grant(name, bucket, right):
    server.must('s3', 'allow', name, bucket, right)


def everything(bucket, name=None, **more):
    return allow('s3:*', [bucket, bucket + '/*'], **({'Principal': {'AWS': name}} if name else {}), **more)


def set_bucket_policy(bucket, *statements):
    s3.put(bucket, '', policy(*statements).encode(), policy='').must()


def expect(c, what, client, bucket, *keys, admin=None):
    """The client lists and restores exactly these keys, which are then no longer in the trash."""
    c.equal(what, reach(client, admin or s3, bucket), (list(keys), list(keys)))


def rights_by_grant(c):
    b = s3.create_bucket('granted')
    app = user('app')
    discard(s3, b, 'before')
    grant('app', b, 'write')
    discard(s3, b, 'after')
    grant('app', b, 'write')
    expect(c, 'a new right, which was repeated', app, b, 'after')
    discard(app, b, 'first-term')
    grant('app', b, 'none')
    grant('app', b, 'read')
    discard(s3, b, 'as-reader')
    c.equal('a right that is given again', reach(app, s3, b), (['as-reader'], []))
    grant('app', b, 'own')
    discard(app, b, 'as-owner')
    grant('app', b, 'write')
    expect(c, 'a right that was raised, and then lowered', app, b, 'as-owner')
    expect(c, 'a new admin key has no limit', user('boss', '-admin'), b, 'as-reader', 'before', 'first-term')


def the_creator(c):
    maker = user('maker', '-create')
    b = maker.create_bucket('made')
    discard(s3, b, 'at-once')
    expect(c, 'it has its right from the start', maker, b, 'at-once')
    grant('maker', b, 'none')
    discard(s3, b, 'meanwhile')
    grant('maker', b, 'own')
    expect(c, 'but not across a break', maker, b)


def a_key_is_created_again(c):
    b = s3.create_bucket('named')
    first = user('desk')
    set_bucket_policy(b, everything(b, 'desk'))
    discard(first, b, 'letter')
    server.must('s3', 'key', 'remove', 'desk')
    second = user('desk')
    discard(second, b, 'own')
    expect(c, 'a policy that has its name gives it nothing of its predecessor', second, b, 'own')


def rights_by_policies(c):
    for name, change in (('of-key', lambda b, *x: set_policy(server, b, *x)), ('of-bucket', set_bucket_policy)):
        b, app = s3.create_bucket(name), user(name)
        who = {'Principal': {'AWS': name}} if change is set_bucket_policy else {}
        listing, home, rest = (allow('s3:*', x, **who) for x in (b, b + '/home/*', b + '/*'))
        discard(s3, b, 'home/before')
        change(b, listing, home)
        for key in ('home/after', 'other'):
            discard(s3, b, key)
        change(b, listing, home)
        change(b, listing, rest)
        c.equal(f'{name}: a wider policy keeps the earlier right, and widens only the future', reach(app, s3, b),
                (['home/after', 'other'], ['home/after']))
        change(b, allow('s3:GetBucketTagging', b, **who))
        change(b, listing, rest)
        expect(c, f'{name}: a break', app, b)
        grant(name, b, 'write')
        discard(app, b, 'kept')
        change(b, deny('s3:GetObject', b + '/secret', **who))
        discard(s3, b, 'secret')
        change(b, allow('s3:GetBucketTagging', b, **who))
        c.equal(f'{name}: a grant takes over without a break, and a Deny is remembered', reach(app, s3, b), (['kept', 'secret'], ['kept']))


def policies_that_are_forgotten(c):
    b = s3.create_bucket('edited')
    granted, named = user('granted', edited='write'), user('named')

    def edit(*statements):
        for i in range(20):
            set_bucket_policy(b, everything(b, 'named', Sid=f'v{i}' + 'x' * 500 * i), *statements)
    edit()
    discard(s3, b, 'old')
    edit()
    expect(c, 'a right by such a policy ends there', named, b)
    expect(c, 'a grant does not', granted, b, 'old')
    set_bucket_policy(b, deny('s3:*', [b, b + '/*'], Principal={'AWS': 'granted'}))
    discard(s3, b, 'denied')
    edit()
    expect(c, 'unless one of them had a Deny', granted, b)


def a_right_that_begins_at_a_date(c):
    b, app = s3.create_bucket('dated'), user('dated')
    start_s = int(time.time()) + 3
    set_policy(server, 'dated', everything(b, Condition={'DateGreaterThan': {'aws:CurrentTime': str(start_s)}}))
    discard(s3, b, 'before')
    was_in_time = time.time() < start_s
    time.sleep(max(0, start_s + 1.1 - time.time()))
    discard(s3, b, 'after')
    listed, restored = reach(app, s3, b)
    c.ok('it has the trash from then on', listed == restored and (listed == ['after'] or not was_in_time), (listed, restored))


def roles_and_sessions(c):
    b = s3.create_bucket('staff')
    ann, bob = user('ann'), user('bob')
    server.must('s3', 'role', 'new', 'clerk', '-trust=ann')
    discard(s3, b, 'before')
    grant('clerk', b, 'write')
    discard(assume(ann, 'clerk'), b, 'earlier-session')
    server.must('s3', 'role', 'set', 'clerk', '-trust=ann')
    expect(c, 'a session has the time of its role', assume(ann, 'clerk'), b, 'earlier-session')
    discard(s3, b, 'of-ann')
    server.must('s3', 'role', 'set', 'clerk', '-trust=bob')
    discard(s3, b, 'of-bob')
    expect(c, 'a role that trusts another key begins again', assume(bob, 'clerk'), b, 'of-bob')
    grant('bob', b, 'write')
    expect(c, "a session's policy opens nothing", assume(bob, Policy=policy(everything(b))), b)


def lists_reveal_no_name(c):
    b, hidden = s3.create_bucket('names'), 'secret/' + 'x' * 1000
    for i in range(1200):
        s3.put(b, f'{hidden}{i % 7}').must()
    app = user('lister', names='read')
    for key in ('a', 'dir/1', 'dir/2', 'secret-too', 'z'):
        discard(s3, b, key)
    for limit in (1, 1000):
        c.equal(f'pages of {limit} have no directory of hidden keys', sorted(x for x, _ in trash(app, b, delimiter='/', max_keys=limit)),
                ['a', 'dir/', 'secret-too', 'z'])
    token = page(app, b).text('NextContinuationToken')
    c.ok('a page that ends among them has a token without the name', token and b'secret' not in bytes.fromhex(token), token)
    c.equal('which cannot be changed', [page(app, b, continuation_token=x).code for x in (token[:-2], token[:60], '01')],
            ['InvalidArgument'] * 3)
    c.equal('an admin sees the directory once', [x for x, _ in trash(s3, b, delimiter='/', max_keys=1)],
            ['a', 'dir/', 'secret-too', 'secret/', 'z'])


def a_deleted_bucket_returns(c):
    b = s3.create_bucket('undone')
    app = user('undone')
    discard(s3, b, 'before')
    grant('undone', b, 'write')
    discard(s3, b, 'after')
    s3.put(b, 'other').must()
    s3.delete(b, 'other').must()
    s3.delete(b).must()
    server.must('undo', f's3://{b}/other')  # which leaves the two in the trash
    server.wait('the right', lambda: app.get(b).status == 200)
    expect(c, 'with the times of its rights', app, b, 'after')


def the_setting(c):
    def setting(*options):
        output = server.must('s3', 'bucket', b, '-json', *options)
        return json.JSONDecoder().raw_decode(output, output.index('{'))[0]['TrashRequests']
    b = s3.create_bucket('closed')
    owner = user('owner', closed='own')
    entry = discard(owner, b, 'k')
    c.equal('it is on, is turned off, and is kept', [setting(), setting('-trashRequests=false'), setting('-quota=1g')], [True, False, False])
    c.equal('no key can list or restore', [(page(x, b).outcome, restore(x, b, 'k', entry)) for x in (owner, s3)], [(DENIED, DENIED)] * 2)
    owner.put(b, 'undo').must()
    owner.delete(b, 'undo').must()
    c.equal('an operator can', (server.command('undo', f's3://{b}/undo')[0], s3.keys(b)), (0, ['undo']))
    c.equal('it needs a bucket', server.command('s3', 'bucket', '-trashRequests=false')[0], 2)
    for switch in ('-trashRequests', '-implicitDirs'):
        c.equal(f'other verbs reject {switch}', [server.command('s3', 'bucket', x, b, switch)[0] for x in ('remove', 'abort', 'tie')], [2] * 3)
    setting('-trashRequests')
    expect(c, 'it is turned on again', owner, b, 'k')


def a_file_bucket(c):
    b = s3.create_bucket('files')
    entry = discard(s3, b, 'own')
    server.must('fs', 'create', 'team')
    server.must('s3', 'bucket', b, '-fs=team')
    s3.put(b, 'file').must()
    s3.delete(b, 'file').must()
    app = user('filer', files='write')
    c.equal('it serves no trash', (page(app, b).status, restore(app, b, 'own', entry)[0]), (409, 409))
    server.must('s3', 'bucket', b, '-trashRequests=false')
    c.equal('and has the setting', page(app, b).outcome, DENIED)
    server.must('s3', 'bucket', b, '-fs=none', '-trashRequests')
    expect(c, 'the end of the binding opens nothing', app, b)


def provisioning(c):
    def start(key, setting='true'):
        if s.running:
            s.end()
        s.env[TEXT] = f'[bucket data]\ntrashRequests = {setting}\n[bucket all]\n[bucket shut]\ntrashRequests = false\n' + \
            f'[key app]\nid = {key.id}\nsecret = {key.secret}\nwrite = data\n[key wide]\nsecret = w\nwrite = *\n'
        return s.up().client(key)
    with S3Server(o.dfs) as s:
        app = start(Key('first', 'one'))
        discard(app, 'data', 'k')
        discard(s.client(), 'all', 'k')
        c.equal('a new bucket has the setting', page(s.client(), 'shut').outcome, DENIED)
        c.equal('and so has one that exists', page(start(Key('first', 'one'), 'false'), 'data').outcome, DENIED)
        app = start(Key('first', 'two'))
        expect(c, 'the same right at each start, and a new secret', app, 'data', 'k', admin=s.client())
        expect(c, 'the same right to all buckets', s.client(Key('wide', 'w')), 'all', 'k', admin=s.client())
        discard(app, 'data', 'of-first')
        expect(c, 'another id is another key', start(Key('second', 'three')), 'data', admin=s.client())


def wrong_clocks(c):
    with S3Server(o.dfs) as s:
        clock = WallClock(s)
        admin = s.up().client()
        b = admin.create_bucket('clocks')
        clock.set(STEP_S)
        discard(admin, b, 'dated-late')
        clock.set(0)
        granted, named = s.client(s.new_key('granted', clocks='write')), s.client(s.new_key('named'))
        admin.put(b, '', policy(everything(b, 'named')).encode(), policy='').must()
        clock.set(-STEP_S)
        for name, client in (('granted', granted), ('named', named)):
            discard(client, b, 'by-' + name)
            expect(c, f'{name}: the order of events counts, and not their dates', client, b, 'by-' + name, admin=admin)


def a_restore(c):
    saved = os.path.join(temp_dir(), 'backup')
    with S3Server(o.dfs).up() as s, s.client() as admin:
        b = admin.create_bucket('saved')
        discard(admin, b, 'before')
        key = s.new_key('app', saved='write')
        discard(admin, b, 'after')
        s.must('s3', 'bucket', 'shut', '-trashRequests=false')
        admin.put('shut', 'k').must()
        s.must('backup', saved)
    with S3Server(o.dfs) as s:
        status, output = run([o.dfs, 'restore', f'-dir={s.data}', f'-mdir={s.mdir}', saved])
        c.ok('the cluster is restored', status == 0, output)
        admin = s.up().client()
        expect(c, 'with the times of its rights', s.client(key), b, 'after', admin=admin)
        s.must('restore', saved, 's3://shut', '-to=s3://copy')
        c.equal('a bucket and its copy have the setting', [page(admin, x).outcome for x in ('shut', 'copy')], [DENIED] * 2)


checks = Checks()
with FileBucketServer(o.dfs, ['-s3.partitions=2']).up() as server, server.client() as s3:
    run_cases(checks, [rights_by_grant, the_creator, a_key_is_created_again, rights_by_policies, policies_that_are_forgotten,
                       a_right_that_begins_at_a_date, roles_and_sessions, lists_reveal_no_name, a_deleted_bucket_returns, the_setting,
                       a_file_bucket])
run_cases(checks, [provisioning, wrong_clocks, a_restore])
checks.done()
