#!/usr/bin/env python3
"""The ACLs of a file bucket while gateways of release 0.7.0 run beside new ones, and on the way back to that release.
tier: slow
sim: yes"""
import contextlib
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases
from kit.cluster import ReplicaCluster
from kit.fs.faults import DrivenMount
from kit.fs.servers import FsGateway
from kit.release import released_program
from kit.s3.servers import S3Gateway

RELEASE = '85552a6d8'
PUBLIC = {'x-amz-acl': 'public-read'}


def public(gateway):
    with gateway.client() as s3, gateway.client(None) as anonymous:
        return [key for key in s3.keys('site') if anonymous.get('site', key).status == 200]


@contextlib.contextmanager
def mounted(cluster):
    mount = DrivenMount(cluster, 'team', {})
    try:
        mount.up()
        with contextlib.closing(mount.connect()) as calls:
            yield calls
    finally:
        mount.abort()


def the_holder_changes_its_release(c):
    def install(program):
        c.equal('the stop', holder.end(), 0)
        holder.dfs = program
        holder.up()

    def expect(what, keys):
        c.equal(what, [public(old), public(new)], [keys, keys])

    older = released_program(RELEASE)
    with ReplicaCluster(o.dfs, servers=1).up(0) as s, FsGateway(o.dfs, s.masters).up() as holder, \
            S3Gateway(o.dfs, s.masters).up() as new, S3Gateway(older, s.masters, name='old').up() as old, \
            old.client() as by_old, new.client() as by_new:
        holder.create('team')
        new.must('s3', 'bucket', 'site', '-fs=team')
        by_old.put('site', 'a', b'a', PUBLIC).must()
        for key in 'b', 'c', 'd/e':
            by_new.put('site', key, b'x', PUBLIC).must()
        with mounted(s) as files:
            files.link('a', 'link')
            files.rename('d', 'moved')
            expect('a new holder decides for both gateways', ['a', 'b', 'c'])
            replace = {'x-amz-metadata-directive': 'REPLACE'}
            c.equal('an old gateway cannot part a link', by_old.copy('site', 'link', 'site', 'link', replace).code, 'KeyConflict')
            files.unlink('link')
            files.unlink('moved/e')
        install(older)
        expect('the old holder serves the new ACLs', ['a', 'b', 'c'])
        by_new.put('site', 'b', acl='', headers={'x-amz-acl': 'private'}).must()
        for key in 'f', 'moved/g':
            by_new.put('site', key, b'x', PUBLIC).must()
        c.equal('its check', old.command('fs', 'check')[0], 0)
        status, output = new.command('s3', 'bucket', 'tie', 'site')
        c.ok('it cannot tie', status == 1 and 'earlier release' in output, output)
        install(o.dfs)
        expect('its changes hold after the next upgrade', ['a', 'c', 'f', 'moved/g'])
        c.ok('and are older ACLs', 'tied 2 older ACLs' in new.must('s3', 'bucket', 'tie', 'site'))
        install(older)
        expect('a tie does not end the way back', ['a', 'c', 'f', 'moved/g'])


o = arguments(__doc__)
checks = Checks()
run_cases(checks, [the_holder_changes_its_release])
checks.done()
