#!/usr/bin/env python3
"""What release 0.7.0 has made public (fixtures/released/make_sharing.py) stays public where it was served, and nowhere else.
sim: yes"""
import ast
import contextlib
import json
import os
import pathlib
import shlex
import sys
import time

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit import simulation
from kit.backup.fixed_site import FixedSite, unpack
from kit.checks import Checks, arguments, run_cases
from kit.purge import has_emptied
from kit.system import FIXTURES

FIXTURE = pathlib.Path(FIXTURES, 'released', 'sharing')
FACTS = ast.literal_eval((FIXTURE / 'facts.txt').read_text())
PUBLIC = set(FACTS['Public'])
OFF_S = 3600


class Site:
    def __init__(self, g, gateway, s3, anonymous):
        self.g, self.gateway, self.must, self.s3, self.anonymous = g, gateway, gateway.must, s3, anonymous

    def public(self, bucket='site'):
        return {key for key in self.s3.keys(bucket) if self.anonymous.get(bucket, key).status == 200}

    def set_acl(self, bucket, key, acl):
        self.s3.put(bucket, key, headers={'x-amz-acl': acl}, acl='').must()

    def json_of(self, *words):
        output = self.must('s3', 'bucket', '-json', *words)
        return json.JSONDecoder().raw_decode(output, output.index('{'))[0]


@contextlib.contextmanager
def upgraded(c, point=None):
    with simulation.paused():
        g = FixedSite(o.dfs, unpack(FIXTURE))
    with g:
        if point:
            g.start_from_point(point)
        else:
            g.start().healthy()
        with g.fs_gateway().up(), g.s3_gateway().up() as gateway, gateway.client() as s3, gateway.client(None) as anonymous:
            yield Site(g, gateway, s3, anonymous)
            for tool in 'fs check', 's3 check':
                status, output = g.tool(tool)
                c.ok(tool, status == 0, output)


def change_names(c, s):
    """The same must hold before and after a tie."""
    s.must('s3', 'bucket', 'further', '-fs=team/web')
    c.equal('a further binding', s.public('further'), set())
    with s.g.driven_mount('team/web', 'web') as files:
        for old, new in ('index.html', 'moved'), ('pub', 'private'), ('pub/deep', 'deep'), ('alias', 'pub/alias'), ('folder', 'other'):
            files.rename(old, new)
            c.equal(f'{old} is renamed', s.public(), {x for x in PUBLIC if x != old and not x.startswith(old + '/')})
            files.rename(new, old)
            c.equal('and back', s.public(), PUBLIC)
        for old in 'linked', 'pub/a':
            files.link(old, old + '.link')
            with files.opened(old, os.O_RDONLY):
                files.set_attributes(0o600)
        c.equal('links and chmod', [s.public(x) for x in ('site', 'also', 'further')], [PUBLIC, PUBLIC, set()])
        files.unlink('pub/a')
        c.equal('the link that remains', s.public(), PUBLIC - {'pub/a'})
        s.must('undo', 'fs://team/web/pub/a')
        c.equal('an undo', s.public(), PUBLIC)
    s.set_acl('further', 'index.html', 'private')
    s.set_acl('site', 'linked.link', 'private')
    s.set_acl('site', 'pub/b', 'public-read')
    c.equal('ACLs of other buckets and keys', [s.public(x) for x in ('site', 'also', 'further')], [PUBLIC, PUBLIC, set()])
    s.set_acl('site', 'alias', 'private')
    c.equal('one link is withdrawn', s.public(), PUBLIC - {'alias'})


def names_change_before_a_tie(c):
    with upgraded(c) as s:
        c.equal('the keys', s.s3.keys('site'), FACTS['Keys'])
        c.equal('both buckets publish', [s.public('site'), s.public('also')], [PUBLIC, PUBLIC])
        change_names(c, s)
        c.equal('a withdrawal holds in both', s.public('also'), PUBLIC - {'alias'})


def names_change_after_a_tie(c):
    with upgraded(c) as s:
        c.ok('the list of buckets says so', 'has older ACLs' in s.must('s3', 'bucket'))
        c.equal('a dry run lists them', {x['Key'] for x in s.json_of('-dryRun', 'tie', 'site')['Objects']}, PUBLIC)
        report = ' '.join(s.must('s3', 'bucket', 'site').replace('\\\n', '').split())
        words = shlex.split(report[report.index('dfs s3 bucket'):])
        output = s.must(*words[1:])
        c.ok('the advised command ties them', f'tied {len(PUBLIC)} older ACLs' in output and 'public-read-write  open' in output, output)
        c.equal('the other bucket still has its own', {x['Key'] for x in s.json_of('tie', 'also')['Objects']}, PUBLIC)
        c.equal('none is left', [s.json_of('site')['OlderAcls'], s.json_of('also')['OlderAcls'], s.json_of('tie', 'site')['Tied']],
                ['none', 'none', 0])
        for files in 'none', 'team/web', 'team/web':
            s.must('s3', 'bucket', 'site', '-fs=' + files)
        s.must('s3', 'bucket', 'also', '-fs=team/web')
        c.equal('after a new and a repeated binding', [s.public('site'), s.public('also')], [PUBLIC, PUBLIC])
        change_names(c, s)


def a_request_hides_no_older_acl(c):
    with upgraded(c) as s:
        s.must('s3', 'bucket', 'further', '-fs=team/web')
        s.set_acl('further', 'index.html', 'private')
        s.set_acl('also', 'linked', 'public-read')
        c.equal('all are listed and tied', {x['Key'] for x in s.json_of('tie', 'site')['Objects']}, PUBLIC)
        for files in 'none', 'team/web':
            s.must('s3', 'bucket', 'site', '-fs=' + files)
        c.equal('and outlast the binding', s.public(), PUBLIC)


def a_deleted_link_loses_its_older_acl(c):
    with upgraded(c) as s, s.g.driven_mount('team/web', 'web') as files:
        files.link('index.html', 'kept')
        s.s3.delete('site', 'index.html').must()
        files.link('kept', 'index.html')
        c.equal('the new link is private', [s.public('site'), s.public('also')], [PUBLIC - {'index.html'}] * 2)


def the_trash_returns_to_its_names(c):
    with upgraded(c) as s:
        s.must('s3', 'bucket', 'further', '-fs=team/web')
        s.s3.put('site', 'gone/new').must()  # another directory takes the name
        s.must('undo', 'fs://team/web', '-since=2d')
        c.equal('the undo', [s.public('site'), s.public('further')], [PUBLIC | set(FACTS['DeletedPublic']), set()])
        s.must('undo', 's3://photos', '-since=2d')
        c.equal('an ordinary bucket', {key: s.s3.get('photos', key).body.decode() for key in FACTS['Trash']}, {x: x for x in FACTS['Trash']})


def an_undo_publishes_no_other_name(c):
    with upgraded(c) as s:
        with s.g.driven_mount('team/web', 'web') as files:
            files.rename('pub', 'private')
            files.rename('folder', 'other')
            for key in 'private/a', 'private/b', 'private/deep/c', 'other/', 'private/':
                s.s3.delete('site', key).must()
        for key in 'private/new', 'other/new':
            s.s3.put('site', key).must()
        for path in 'private', 'other':
            s.must('undo', 'fs://team/web/' + path, '-since=10m')
        c.ok('the keys are back', {'private/a', 'private/deep/c', 'other/'} <= set(s.s3.keys('site')), s.s3.keys('site'))
        c.equal('and are private', s.public(), {x for x in PUBLIC if not x.startswith(('pub/', 'folder/'))})


def a_part_is_restored(c):
    with upgraded(c) as s:
        s.must('s3', 'bucket', 'further', '-fs=team/web')
        for key in 'pub/a', 'pub/deep/c':
            s.s3.delete('site', key).must()
        for target in [], ['-to=fs://team/web/copy']:
            s.must('restore', str(s.g.mirror.path), 'fs://team/web/pub', *target)
        c.ok('the copy exists', 'copy/deep/c' in s.s3.keys('site'))
        c.equal('only the same keys are public', [s.public(x) for x in ('site', 'also', 'further')], [PUBLIC, PUBLIC, set()])


def a_tie_is_no_difference(c):
    with upgraded(c) as s:
        for step in 'before a tie', 'after it':
            with s.g.driven_mount('team/web', 'web') as files:
                files.unlink('alias')
            output = s.must('restore', str(s.g.mirror.path), 'fs://team/web')
            c.ok(f'{step}, the link returns', output.count('restored 1 file') == 1 and 'of its own' not in output, output)
            c.equal('and is public', [s.public('site'), s.public('also')], [PUBLIC, PUBLIC])
            s.must('s3', 'bucket', 'tie', 'site')
        s.s3.delete('site', 'alias').must()
        s.must('restore', str(s.g.mirror.path), 'fs://team/web')
        c.equal('a link that S3 has deleted is public again too', [s.public('site'), s.public('also')], [PUBLIC, PUBLIC])


def a_purged_subvolume_is_restored(c):
    with upgraded(c) as s:
        s.must('s3', 'bucket', 'further', '-fs=team/web')
        s.must('fs', 'rm', 'team/web', '-force')
        assert has_emptied(*s.gateway.command('purge', 'fs://team/web'))
        s.must('restore', str(s.g.mirror.path), 'fs://team/web')
        for bucket in 'site', 'also', 'further':
            s.must('s3', 'bucket', bucket, '-fs=team/web')
        c.equal('after the new bindings', [s.public(x) for x in ('site', 'also', 'further')], [PUBLIC, PUBLIC, set()])


def the_backup_is_restored(c):
    with upgraded(c, FACTS['Point']) as s:
        c.equal('both buckets publish', [s.public('site'), s.public('also')], [PUBLIC, PUBLIC])
    with upgraded(c) as s:
        s.must('s3', 'bucket', 'further', '-fs=team/web')
        s.s3.delete_many('site', FACTS['Keys']).must()
        for options in [], ['-to=fs://team/web/copy']:
            s.must('restore', str(s.g.mirror.path), 'fs://team/web', *options)
        c.equal('a partial restore', [s.public(x) for x in ('site', 'also', 'further')], [PUBLIC, PUBLIC, set()])


o = arguments(__doc__)
checks = Checks()
if not simulation.ACTIVE:
    checks.skip_all('the fixture has the times of the simulation')
time.sleep(FACTS['Written'] + OFF_S - time.time())
run_cases(checks, [names_change_before_a_tie, names_change_after_a_tie, a_request_hides_no_older_acl, a_deleted_link_loses_its_older_acl,
                   the_trash_returns_to_its_names, an_undo_publishes_no_other_name, a_part_is_restored, a_tie_is_no_difference,
                   a_purged_subvolume_is_restored, the_backup_is_restored])
checks.done()
