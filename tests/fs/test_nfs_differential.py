#!/usr/bin/env python3
"""test_differential.py with the first mount behind the kernel's NFS server, in guests.  NfsSequence lists the limits of NFS itself.
tier: slow"""
import os
import pathlib
import random
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.fs.agent import Agent
from kit.fs.differential import FEATURES, Difference, Sequence
from kit.fs.nfs_site import VERSIONS, nfs_site
from kit.system import small_disk

o = arguments(__doc__)
checks = Checks()
seed = seed_of('differential')
STEPS, HISTORY = int(os.environ.get('STEPS', '100')), int(os.environ.get('HISTORY', '30'))
MIXES = ('names+locks', 'names+modes', 'names+modes+acls', 'modes+privileges+appends', 'sizes+appends', 'sizes+mappings', 'locks+kills', 'all')
# By default a client uses old names and the old modes of directories for up to a minute.
CLIENT_OPTIONS = ['lookupcache=none', 'acdirmin=0', 'acdirmax=0']
BEHIND_NFS = 0  # a host


class NfsSequence(Sequence):
    """It leaves out what NFS does not promise on any file system:

    - A client renames an open file instead of removing it, and gets ESTALE for one that another host has removed.
    - The server checks the permissions of an open file again, at least for a truncation.
    - A client writes whole pages, and appends at the size that it knows.  So it must refresh a file before a write too.
    - While a client has a file open for writing, it takes all changes for its own.  Then only a lock refreshes the file.
    - A lock refreshes only its own file.
    - msync() commits only the mapped bytes, and an exit commits no mapping whose file is closed.
    - flock() becomes a lock of all bytes, which does not exclude the flock() of another mount.
    - A rename has no flags, and NFSv4 has no POSIX ACLs."""
    lock_kinds = ('posix', 'ofd')
    missing_features = ('acls',)

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.needing_lock = set()  # of Files

    def note_refresh(self, h):
        if h.actor.host == BEHIND_NFS and h.file in self.needing_lock and not self.foreign_writers(h.actor, h.file):
            self.needing_lock.remove(h.file)
            self.lock_briefly(h)
        super().note_refresh(h)

    def close_remote_handles(self, path):
        for h in [h for h in self.handles if h.actor.host == BEHIND_NFS and h.file is self.file_at(path)]:
            self.close(h)

    def call(self, actor, name, *arguments):
        self.needing_lock |= {h.file for h in self.handles
                              if h.actor.host == BEHIND_NFS and 'RDONLY' not in h.flags and BEHIND_NFS not in h.file.fresh_hosts}
        if name == 'rename':
            arguments = (*arguments[:2], 0) if actor.host == BEHIND_NFS else arguments
            self.close_remote_handles(arguments[1])
        elif name in ('unlink', 'chmod', 'chown', 'set_acl'):
            self.close_remote_handles(arguments[0])
        elif name == 'msync' and actor.host == BEHIND_NFS:
            super().call(actor, 'fsync', *arguments)
        elif name == 'die' and actor.host == BEHIND_NFS:
            for h in self.handles:
                if h.actor is actor and h.is_mapped:
                    super().call(actor, 'msync', h.name)
        elif name == 'lstat' and actor.host == BEHIND_NFS:
            return self.read_path(actor, arguments[0])
        return super().call(actor, name, *arguments)

    def change(self, h, *call):
        if h.actor.host == BEHIND_NFS:
            self.refresh(h)
        super().change(h, *call)


class Nfs3Sequence(NfsSequence):
    """NFS 3 has no fallocate(), and its locks stay on the client.  There they still refresh their file.
    With O_CREAT, the client of Linux 6.1 trusts that a name is still absent, and then ignores O_TRUNC."""
    missing_features = ('locks', 'kills')

    def open(self, actor, path, flags):
        if actor.host == BEHIND_NFS and 'CREAT' in flags:
            self.call(actor, 'access', path, os.F_OK)
        return super().open(actor, path, flags)

    def change(self, h, *call):
        if call[0] != 'fallocate' or h.actor.host != BEHIND_NFS:
            super().change(h, *call)


def sequence(c, version, mix):
    kind = Nfs3Sequence if version == '3' else NfsSequence
    features = [x for x in (FEATURES if mix == 'all' else mix.split('+')) if x not in kind.missing_features]
    with small_disk('1g') as disk:
        local = pathlib.Path(disk, c.name)
        for path in (site.other / c.name, local):
            path.mkdir()
            path.chmod(0o777)
        rng = random.Random(f'{seed} {version} {mix}')
        s = kind(rng, [f'/nfs/{version}/{c.name}', site.other / c.name], local, (site.client.agent, Agent))
        failure = ''
        try:
            s.run(STEPS, features)
        except Difference as e:
            failure = '\n#   '.join([str(e), f'SEED={seed} STEPS={STEPS} ONLY="{c.name}" repeats these calls:', *s.history[-HISTORY:]])
        c.ok(f'{len(s.history)} calls give the local results', not failure, failure)


with nfs_site(o.dfs, checks, options=CLIENT_OPTIONS) as site:
    run_cases(checks, [(sequence, version, mix) for version in VERSIONS for mix in MIXES])
checks.done()
