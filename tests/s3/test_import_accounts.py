#!/usr/bin/env python3
"""`dfs s3 import` of users, groups and service accounts.  fixtures/minio/rights-*.zip are recordings of test_minio_rights.py.
sim: yes"""
import json
import os
import pathlib
import sys
import time

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from kit.checks import Checks, arguments, run_cases
from kit.s3.client import ADMIN
from kit.s3.minio_rights import key_of, replay
from kit.s3.servers import S3Server
from kit.s3.sts import allow, assume, deny, file_with, policy, set_policy, sts
from kit.s3.trash import discard, reach
from kit.system import FIXTURES, run, temp_dir

o = arguments(__doc__)
REJECTED, DENIED = (403, 'InvalidAccessKeyId'), (403, 'AccessDenied')


def document(*statements):
    return json.loads(policy(*statements))


def service(parent, *statements, **more):
    return {'parent': parent, 'status': 'on', 'expiration': '1970-01-01T00:00:00Z', 'claims': {'parent': parent}, 'groups': None,
            'sessionPolicy': document(*statements) if statements else None, **more}


def export(owners=None, services=None, **files):
    """The directory of an export.  `owners` is {user: the statements of its policy}.  A file that is None is left out."""
    owners, top = owners or {}, pathlib.Path(temp_dir(), 'iam-assets')
    content = {'users': {x: {'secretKey': key_of(x).secret, 'status': 'enabled'} for x in owners},
               'svcaccts': {x: {'secretKey': key_of(x).secret, **entry} for x, entry in (services or {}).items()},
               'policies': {'of-' + x: document(*statements) for x, statements in owners.items()},
               'user_mappings': {x: {'policy': 'of-' + x} for x in owners}, 'groups': {}, 'group_mappings': {}, **files}
    top.mkdir()
    for name, value in content.items():
        if value is not None:
            (top / f'{name}.json').write_text(value if isinstance(value, str) else json.dumps(value))
    return str(top.parent)


def imported(*words, into=None):
    return json.loads((into or server).must('s3', 'import', '-json', *words))


def counts(report):
    return [{name: n for name, n in report[x].items() if n} for x in ('Users', 'ServiceAccounts')]


def reasons(report, name):
    return sorted(x['Reason'] for x in report['Notes'] if x['Name'] == name)


def keys(s=None):
    return {x['Name']: x for x in json.loads((s or server).must('s3', 'key', 'list', '-json'))['Keys']}


def client(name):
    return server.client(key_of(name))


def recorded_decisions(c, recording):
    with S3Server(o.dfs).up() as s:
        again = imported('-overwrite', *replay(c, s, recording), into=s)
        c.equal('a second run changes nothing', [list(x) for x in counts(again)], [['Unchanged']] * 2)


def an_account_follows_its_parent(c):
    b = s3.create_bucket('family')
    s3.put(b, 'mother/k').must()
    discard(s3, b, 'mother/before')
    path = export({'mother': [allow('s3:*', ['family', 'family/${aws:username}/*'])]},
                  {'heir': service('mother'), 'reader': service('mother', allow('s3:GetObject', 'family/*'))})
    imported(path)
    heir, reader = client('heir'), client('reader')
    link = reader.link('GET', b, 'mother/k')

    def reads():
        return [heir.get(b, 'mother/k').outcome, reader.follow('GET', link).outcome]
    c.equal("both read by their parent's name", reads(), [(200, None)] * 2)
    c.equal('whoever may read learns what is missing', [reader.get(b, x).status for x in ('mother/none', 'other/none')], [404, 403])
    c.equal('no session escapes its own policy', sts(reader, 'AssumeRole').outcome, DENIED)
    c.equal('its parent gets one', assume(client('mother')).get(b, 'mother/k').status, 200)
    c.equal('it has no right or limit of its own',
            [server.command('s3', *x)[0] for x in (('allow', 'heir', b, 'own'), ('key', 'set', 'heir', '-iops=1'))], [1, 1])
    server.must('s3', 'policy', 'reader', 'none')
    server.must('s3', 'policy', 'reader', file_with(policy(allow('s3:GetObject', 'family/*'))))
    discard(s3, b, 'mother/between')
    set_policy(server, 'reader', allow('s3:*', ['family', 'family/*']))
    discard(s3, b, 'mother/after')
    c.equal('the trash begins with its policy', reach(reader, s3, b), (['mother/after'], ['mother/after']))
    c.equal('or with the import', reach(heir, s3, b), (['mother/between'], ['mother/between']))
    server.must('s3', 'key', 'set', 'mother', '-disabled')
    c.equal('a disabled parent', reads(), [REJECTED] * 2)
    server.must('s3', 'key', 'set', 'mother', '-disabled=false')
    set_policy(server, 'mother', allow('s3:ListBucket', 'family'))
    c.equal('a parent with fewer rights', reads(), [DENIED] * 2)
    server.must('s3', 'key', 'remove', 'mother')
    server.new_key('mother', family='own')
    c.equal("a later key with the parent's name", reads(), [REJECTED] * 2)


def an_account_has_its_parents_limit(c):
    b = s3.create_bucket('limited')
    imported(export({'slow': [allow('s3:*', 'limited/*')]}, {'of-slow': service('slow')}))
    server.must('s3', 'key', 'set', 'slow', '-iops=2')
    account, start = client('of-slow'), time.monotonic()
    for _ in range(20):
        account.put(b, 'k').must()
    c.ok('also if the parent sends nothing', time.monotonic() - start >= 5, time.monotonic() - start)


def states_are_kept(c):
    b = s3.create_bucket('states')
    end = int(time.time()) + 60
    users = {x: {'secretKey': key_of(x).secret, 'status': 'disabled' if x == 'off' else 'enabled'} for x in ('on', 'off', 'member')}
    report = imported(export({x: [allow('s3:*', 'states/*')] for x in users}, {
        'ending': service('on', expiration=time.strftime('%Y-%m-%dT%H:%M:%S.5Z', time.gmtime(end))), 'erased': service('on', status='off'),
        'ended': service('on', expiration='2001-01-01T01:00:00+01:00'), 'endless': service('on', expiration='0001-01-01T00:00:00Z'),
        'empty': service('on', sessionPolicy={'Version': '2012-10-17', 'Statement': None}), 'of-member': service('member')},
        users=users, groups={'gone': {'status': 'disabled', 'members': ['member']}}))

    def working():
        return [x for x in (*users, 'ending', 'erased', 'ended', 'endless', 'empty', 'of-member') if client(x).get(b).status == 200]
    c.equal('the keys that work', working(), ['on', 'ending', 'endless'])
    c.equal('the notes', [reasons(report, x) for x in ('member', 'erased', 'on')], [['group_disabled'], ['policy_erased'], []])
    for name in 'off', 'member', 'erased':
        server.must('s3', 'key', 'set', name, '-disabled=false')
    time.sleep(max(0, end + 1 - time.time()))
    c.equal('after the expiry, and once they are enabled', working(), ['on', 'off', 'member', 'endless', 'of-member'])


def an_unknown_expiry_disables(c):
    """Such is the export of MinIO before RELEASE.2024-04-18."""
    b = s3.create_bucket('undated')
    account = {name: value for name, value in service('employer').items() if name != 'expiration'}
    path = export({'employer': [allow('s3:*', 'undated/*')]}, {'contractor': account, 'dismissed': {**account, 'status': 'off'}})

    def after_import(*options):
        report = imported(*options, path)
        return 'expiry_unknown' in reasons(report, 'contractor'), [client(x).get(b).outcome for x in ('contractor', 'dismissed')]
    c.equal('it is disabled, with a note', after_import(), (True, [REJECTED] * 2))
    server.must('s3', 'key', 'set', 'contractor', '-disabled=false', '-expires', '2100-01-01')
    c.equal('the advice gives it its rights, and a second run keeps them', after_import(), (True, [(200, None), REJECTED]))
    c.equal('but not with -overwrite', after_import('-overwrite'), (True, [REJECTED] * 2))
    c.equal('-assumeNoExpiry', after_import('-overwrite', '-assumeNoExpiry'), (True, [(200, None), REJECTED]))


def limits_on_links_are_kept(c):
    b = s3.create_bucket('links')
    s3.put(b, 'k').must()
    report = imported(export({
        'not-old': [allow('s3:*', 'links/*'), deny('s3:*', 'links/*', Condition={'NumericGreaterThan': {'s3:signatureAge': [3600000]}})],
        'only-new': [allow('s3:*', 'links/*', Condition={'NumericLessThan': {'s3:signatureAge': [3600000]}})],
        'no-links': [allow('s3:*', 'links/*', Condition={'StringEquals': {'s3:authType': ['REST-HEADER']}})]}))

    def statuses(key, method):
        links = [key.link(method, b, 'k', expires_s=86400, now=time.time() - age_s) for age_s in (0, 7200)]
        return [key.request(method, b, 'k').status, *(key.follow(method, x).status for x in links)]
    for name, reads, writes in (('not-old', [200, 200, 403], [200, 200, 403]), ('no-links', [200, 403, 403], [200, 403, 403]),
                                ('only-new', [403, 200, 403], [403, 403, 403])):  # for MinIO, the link of an upload has no age
        c.equal(f'{name}: a header, a new link and an old one', [statuses(client(name), x) for x in ('GET', 'PUT')], [reads, writes])
        c.equal(f'{name}: nothing is lost', reasons(report, name), [])


def names_and_strangers(c):
    b = s3.create_bucket('names')
    s3.put(b, '', policy(allow('s3:GetObject', 'names/*', Principal={'AWS': 'admin'})).encode(), policy='').must()
    s3.put(b, 'private').must()
    home = [allow('s3:PutObject', 'names/${aws:username}/*')]
    path = export({'admin': home, 'é': home, 'è': home, 'with space': home},
                  {'of-admin': service('admin'), 'of-root': service('boss'), 'of-spaced': service('with space'),
                   'of-ours': service(ADMIN.id), 'of-ldap': service('boss', claims={'ldapUser': 'uid=boss'})},
                  stsuser_mappings={'uid=boss': {'policy': 'of-admin'}})
    report = imported(path)
    c.equal('the counts', counts(report), [{'Created': 3, 'LeftOut': 1}, {'Created': 2, 'LeftOut': 3}])
    c.equal('the notes', [reasons(report, x) for x in ('admin', 'with space', 'of-root', 'of-ldap', 'uid=boss')],
            [['renamed'], ['credentials'], ['parent_unknown'], ['external_identity'], ['external_identity']])
    c.equal('each keeps its name in variables', [client(x).put(b, y + '/k').status for x, y in (
        ('admin', 'admin'), ('of-admin', 'admin'), ('é', 'é'), ('è', 'è'), ('è', 'é'))], [200, 200, 200, 200, 403])
    c.equal('none is taken for the admin key', [client(x).get(b, 'private').outcome for x in ('admin', 'of-admin')], [DENIED] * 2)
    imported('-rootUser=boss', path)
    c.equal("root's accounts have all rights to data", [client(x).get(b, 'private').status for x in ('of-root', 'of-ours', 'of-ldap')],
            [200, 200, 403])
    c.equal('but are no admin keys', [keys()[x]['Admin'] for x in ('of-root', 'of-ours')], [False] * 2)
    c.equal('and get no sessions, unlike a renamed user', [sts(client(x), 'AssumeRole').status for x in ('of-root', 'admin')], [403, 200])


def sessions_gain_nothing(c):
    b = s3.create_bucket('sessions')
    s3.set_versioning(b)
    version = s3.put(b, 'k').must().version
    imported(export({'in-person': [allow('s3:*', 'sessions/*', Condition={'StringEquals': {'aws:principaltype': 'User'}})],
                     'issuer': [allow('s3:*')]}))
    c.equal('a session is not a user', [x.get(b, 'k').status for x in (client('in-person'), assume(client('in-person')))], [200, 403])
    text = policy(allow('s3:*', 'sessions/*'), deny('s3:DeleteObject', 'sessions/*'))
    for name, key, expected in ("MinIO's", client('issuer'), [200, 403]), ("AWS's", s3, [403, 204]):
        session = assume(key, Policy=text)
        c.equal(f'its policy has {name} meaning', [session.get(b).status, session.delete(b, 'k', versionId=version).status], expected)
    c.equal('bad policies', {sts(client('issuer'), 'AssumeRole', Policy=x).code for x in ('', '[]', '{', '{}', text + ' ' * 2048)},
            {'MalformedPolicyDocument'})


def keys_that_exist(c):
    b = s3.create_bucket('existing')
    ours = server.client(server.new_key('twin', existing='read'))
    server.new_key('chief', '-admin')
    server.must('s3', 'allow', 'twin', s3.create_bucket('undone'), 'read')
    s3.delete('undone').must()
    path = export({x: [allow('s3:PutObject', 'existing/*')] for x in ('twin', 'chief', ADMIN.id)},
                  {'of-twin': service('twin'), 'of-chief': service('chief')})
    before, rehearsal = keys(), imported('-dryRun', '-overwrite', path)
    report = imported(path)
    c.equal('they stay, and get no service accounts', (counts(report), keys(), ours.get(b).status),
            ([{'Kept': 1, 'LeftOut': 2}, {'LeftOut': 2}], before, 200))
    report = imported('-overwrite', path)
    c.equal('-overwrite spares admin keys', counts(report), [{'Changed': 1, 'LeftOut': 2}, {'Created': 1, 'LeftOut': 1}])
    c.equal('as the dry run has said', {**rehearsal, 'DryRun': False}, report)
    c.equal('the key is replaced', [ours.get(b).status, client('of-twin').put(b, 'k').status, reasons(report, 'twin')],
            [403, 200, ['rights_removed']])
    c.equal('without its rights', [client(x).get(b).outcome for x in ('twin', 'of-twin')], [DENIED] * 2)
    said = server.must('undo', 's3://undone', '-since=1h')
    c.ok('which no undo gives back', client('twin').get('undone').outcome == DENIED and 'dfs s3 allow twin undone read' in said, said)
    server.must('s3', 'allow', 'twin', b, 'read')
    for words, reason, status in ((), 'rights_kept', 200), (('-overwrite',), 'rights_removed', 403):
        c.equal(f'a right that is granted later, {words}',
                (reasons(imported(*words, path), 'twin'), client('twin').get(b).status), ([reason], status))
    server.must('s3', 'key', 'set', 'twin', '-disabled')
    imported(path)
    c.equal('a later run does not enable it', client('twin').put(b, 'k').outcome, REJECTED)
    in_order, reversed_order = (export({'sets': [allow(['s3:GetObject', 's3:PutObject'][::step], ['a/*', 'b/*'][::step])]}) for step in (1, -1))
    imported(in_order)
    c.equal('another export of the same policy', counts(imported(reversed_order)), [{'Unchanged': 1}, {}])


def what_the_recorded_release_cannot_export(c):
    b = s3.create_bucket('later')
    s3.put(b, 'k').must()
    report = imported(export({'all-but': [allow(None, 'later/*', NotAction='s3:GetObject')],
                              'unknown': [allow('s3:*'), deny('s3:PutObject', Condition={'StringEqualsIfExists': {'jwt:sub': 'x'}})]}))
    c.equal('NotAction', [client('all-but').get(b, 'k').status, client('all-but').put(b, 'k').status], [403, 200])
    c.equal('a Deny with an unknown operator applies', [client('unknown').put(b, 'k').status, reasons(report, 'unknown')],
            [403, ['policy_narrowed']])
    report = imported(export({'stars': [{**allow('s3:*'), 'Resource': ['**']}, {**deny('s3:PutObject'), 'Resource': ['**']}]}))
    c.equal('the resource *',
            [client('stars').get(b, 'k').status, client('stars').put(b, 'k').status, reasons(report, 'stars')], [200, 403, []])


def values_that_dfs_compares_otherwise(c):
    b = s3.create_bucket('values')
    s3.put(b, 'a b', headers={'x-amz-tagging': 'team=%C3%A9'}).must()
    tests = {'encoded': {'StringLike': {'s3:x-amz-copy-source': '/values/a%20*'}},
             'of-versions': {'StringLike': {'s3:x-amz-copy-source': '/values/*versionId=*'}},
             'accented': {'StringEqualsIgnoreCase': {'s3:ExistingObjectTag/team': 'É'}},
             'harmless': {'StringLike': {'s3:x-amz-copy-source': '/values/é*'}}}
    report = imported(export({name: [allow('s3:*'), deny('s3:*', Condition=x)] for name, x in tests.items()}))
    source = {'x-amz-copy-source': '/values/a%20b?versionId=null'}
    c.equal('a Deny still applies', [(client(x).put(b, 'copy', headers=source).status, reasons(report, x)) for x in tests],
            [(403, ['policy_narrowed'])] * 3 + [(200, [])])


def large_policies(c):
    b = s3.create_bucket('large')
    many = [allow('s3:*', [f'bucket-{i}/*', 'large/*']) for i in range(400)]
    too_many = [allow('s3:PutObject', f'large/{i}/*', Condition={'StringNotEquals': {'aws:Referer': str(i)}}) for i in range(400)]
    tagged = deny('s3:GetObject', 'large/*', Condition={'StringEquals': {'s3:ExistingObjectTag/level': 'secret'}})
    report = imported(export({'merged': many, 'cut': [*too_many, deny('s3:PutObject', 'large/0/no')], 'tagged': [tagged],
                              'barred': [allow('s3:*'), *({**x, 'Effect': 'Deny'} for x in too_many)]}))
    c.equal('statements that differ in their resources are merged', (client('merged').put(b, 'k').status, reasons(report, 'merged')), (200, []))
    c.equal('else the last that allow are left out',
            ([client('cut').put(b, x).status for x in ('0/k', '0/no', '399/k')], reasons(report, 'cut')),
            ([200, 403, 403], ['policy_narrowed']))
    c.equal('and no denial ever is', (client('barred').put(b, '399/k').status, reasons(report, 'barred')), (403, ['policy_narrowed']))
    c.equal('a bucket whose tags matter is named', reasons(report, 'large'), ['policy_tests_objects'])
    path = export({'tagged': [{**tagged, 'Resource': ['arn:aws:s3:::one/*', 'arn:aws:s3:::tw?/*']}]})
    for name in 'one', 'two', 'three':
        pathlib.Path(path, name).mkdir()
        pathlib.Path(path, name, 'quota.json').write_text('{"quota": 0}')
    report = imported('-dryRun', path)
    c.equal('also among those of an export', [reasons(report, x) for x in ('one', 'two', 'three')], [['policy_tests_objects']] * 2 + [[]])


def bad_exports_change_nothing(c):
    before, one = keys(), {'victim': [allow('s3:*')]}
    secret = key_of('victim').secret
    for what, path, message in (
            ('no groups', export(one, groups=None), 'groups.json is missing'),
            ('cut off', export(one, users=f'{{"victim": {{"secretKey": "{secret}'), 'users.json is not valid JSON'),
            ('a list', export(one, svcaccts=[]), 'not a JSON object'),
            ('no status', export(one, users={'victim': {'secretKey': secret}}), "'victim' that is incomplete"),
            ('another status', export(one, groups={'g': {'status': 'Off', 'members': []}}), "'g' that is incomplete"),
            ('a bad expiry', export(one, {'s': service('victim', expiration='tomorrow')}), "'s' that is incomplete"),
            ('a bad effect', export({'victim': [allow('s3:*', effect='deny')]}), 'not a policy'),
            ('an unknown element', export({'victim': [allow('s3:*', Conditions={})]}), 'not a policy'),
            ('a bad condition', export(one, {'s': service('victim', allow('s3:*', Condition={'Bool': 1}))}), 'policy is invalid'),
            ('a user twice', export(one, {'victim': service('victim')}), 'also a user'),
            ('too many', export(users={f'u{i}': {'secretKey': secret, 'status': 'enabled'} for i in range(10000)}), 'at most 10000'),
            ('too many here', export(users={f'u{i}': {'secretKey': secret, 'status': 'enabled'} for i in range(9999)}), 'at most 10000')):
        status, output = server.command('s3', 'import', path)
        c.ok(what, status == 1 and message in output and 'nothing was changed' in output and secret not in output, output)
    c.equal('the keys', keys(), before)


def family(s):
    """Imports keys, and returns a function that tells which of them may list a bucket."""
    s.client().create_bucket('kept')
    imported(export({'user': [allow('s3:*', 'kept/*')]}, {'child': service('user'), 'limited': service('user', allow('s3:GetObject'))}), into=s)
    return lambda site: [x for x in ('user', 'child', 'limited') if site.client(key_of(x)).get('kept').status == 200]


def a_restore(c):
    saved = temp_dir()
    with S3Server(o.dfs).up() as s:
        working = family(s)
        s.client().create_bucket('gone')
        s.new_key('by-hand', gone='read')
        s.must('backup', saved)
        imported('-overwrite', export({'other': []}, {'by-hand': service('other')}), into=s)
        s.client().delete('gone').must()
        status, output = s.command('restore', saved, 's3://gone')
        c.ok('a bucket returns although its key has become a service account', status == 0, output)
    with S3Server(o.dfs) as s:
        status, output = run([o.dfs, 'restore', f'-dir={s.data}', f'-mdir={s.mdir}', saved])
        c.ok('the cluster is restored', status == 0, output)
        c.equal('with its service accounts', working(s.up()), ['user', 'child'])


checks = Checks()
with S3Server(o.dfs).up() as server, server.client() as s3:
    run_cases(checks, [an_account_follows_its_parent, an_account_has_its_parents_limit, states_are_kept, names_and_strangers,
                       sessions_gain_nothing, values_that_dfs_compares_otherwise, keys_that_exist, large_policies,
                       an_unknown_expiry_disables, limits_on_links_are_kept, what_the_recorded_release_cannot_export,
                       bad_exports_change_nothing])
run_cases(checks, [a_restore,
                   *((recorded_decisions, x) for x in sorted(pathlib.Path(FIXTURES, 'minio').glob('rights-*.zip')))])
checks.done()
