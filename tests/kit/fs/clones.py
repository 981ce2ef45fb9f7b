"""What the tests of clones share.  The script must have called mounts.isolate()."""
import contextlib
import os

from kit.fs import trees
from kit.fs.acls import DEFAULT, set_acl
from kit.fs.csi import FILE_SYSTEM, Controller, NodeDriver, SecureServer
from kit.fs.mounts import Mount
from kit.system import run
from kit.wait import PATIENCE_S


class CsiDeployment(contextlib.ExitStack):
    """A `with` block starts `server`, `controller`, `node`, and `root`, which is a mount of the whole file system."""

    def __init__(self, dfs):
        super().__init__()
        self.dfs, self.server = dfs, SecureServer(dfs)

    def __enter__(self):
        server = self.enter_context(self.server.up())
        if server.fs('info', FILE_SYSTEM)[0] != 0:
            server.create(FILE_SYSTEM)
        self.controller = self.enter_context(Controller(server))
        self.node = self.enter_context(NodeDriver(self.dfs, server.new_key(FILE_SYSTEM)))
        self.root = self.enter_context(Mount(server, FILE_SYSTEM, [server.security]))
        return self

    def command(self, *words):
        return [self.dfs, *words, '-master=' + self.server.masters, self.server.security]

    def must(self, *words):
        status, output = run(self.command(*words), PATIENCE_S)
        assert status == 0, output

    def path(self, volume):
        return self.root / volume.split('/')[1]

    def filled(self, name, rng, large_bytes=300000, **more):
        """(id, tree) of a new volume with every type of file."""
        volume = self.controller.new_volume(name, **more)
        root = self.path(volume)
        top = trees.build(root / 'top', rng, large_bytes)
        os.chown(root, 12, 34)
        os.setxattr(root, 'user.team', b'web')
        set_acl(top / 'a/1', 'u::6 u:4001:4 g::0 m::4 o::0')
        for directory in root, top / 'a':
            set_acl(directory, 'u::7 g::5 g:4002:7 m::7 o::0', DEFAULT)
        return volume, trees.describe(root)

    def pins(self):
        return sorted(x['Name'] for x in self.server.report('info', FILE_SYSTEM)['Snapshots'])

    def state(self):
        return self.server.subvolumes(), self.pins()
