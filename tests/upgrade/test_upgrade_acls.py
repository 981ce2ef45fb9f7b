#!/usr/bin/env python3
"""Neither a gateway nor a mount of release 0.3.0 ever meets an ACL, which it would not enforce.
tier: full"""
import errno
import os
import sys
import types

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments
from kit.cluster import ReplicaCluster
from kit.fs.acls import encode, get_acl, set_acl
from kit.fs.mounts import Mount, error_of, isolate, mount_point
from kit.fs.servers import FsGateway
from kit.release import released_program
from kit.system import run, temp_dir
from kit.wait import eventually

o = arguments(__doc__)
c = Checks()
isolate(c)
try:
    OLD = released_program('db243ccb')
except LookupError as why:
    c.skip_all(why)
ACL = 'u::6 u:4001:6 g::0 m::6 o::0'
os.umask(0o027)

with ReplicaCluster(o.dfs, servers=1).up(0) as s, FsGateway(OLD, s.masters).up() as gateway:
    old_host, new_host = (types.SimpleNamespace(dfs=program, masters=s.masters) for program in (OLD, o.dfs))
    with Mount(new_host, gateway.create('home')) as new:
        f = new / 'f'
        f.touch()
        c.equal('with an old gateway, the umask applies', f.stat().st_mode & 0o777, 0o640)
        c.equal('and no ACL is stored', (error_of(set_acl, f, ACL), os.listxattr(f)), (errno.EOPNOTSUPP, []))
        gateway.end()
        gateway.dfs = o.dfs
        gateway.up()
        c.ok('the format is raised', eventually(lambda: gateway.fs('set', 'home', '-format=2')[0] == 0))
        with Mount(old_host, 'home'):
            c.equal('an old mount prevents ACLs', error_of(set_acl, f, ACL), errno.EOPNOTSUPP)
            status, text = gateway.fs('set', 'home', '-acl')
            c.ok('and the command', status == 1 and 'older release' in text, text)
        c.equal('a new one that has registered with the old gateway does not', error_of(set_acl, f, ACL), 0)
        gateway.abort()
        gateway.up()
    key = f'-keyFile={temp_dir()}/key'
    gateway.must('key', 'new', 'home', key)
    gateway.must('snapshot', 'home@monday')
    for source in ('home', 'home@monday'):
        for how, options in (('without a key', []), ('with one', [key])):
            status, text = run([OLD, 'mount', '-master=' + s.masters, '-timeout=10s', *options, source, mount_point()])
            c.ok(f'{how}, an old mount of {source} fails', status == 1, text)
            with Mount(new_host, source, options) as m:
                c.equal('and a new one has the ACL', get_acl(m / 'f'), encode(ACL))
c.done()
