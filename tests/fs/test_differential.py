#!/usr/bin/env python3
"""Random system calls of two users on two mounts give the same results as in a local directory; see kit/fs/differential.py.
STEPS in the environment sets the length of a sequence, and HISTORY the number of calls that a failure shows."""
import os
import pathlib
import random
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.fs.differential import FEATURES, Difference, Sequence
from kit.fs.mounts import Mount, isolate
from kit.fs.servers import FsServer
from kit.network import Namespaces, sh
from kit.system import small_disk, temp_dir

o = arguments(__doc__)
checks = Checks()
isolate(checks)
if not Namespaces.possible():
    checks.skip_all('it needs network namespaces, bridges and nftables')
seed = seed_of('differential')
STEPS, HISTORY = int(os.environ.get('STEPS', '100')), int(os.environ.get('HISTORY', '30'))
SLOW_LINK = ['root', 'tbf', 'rate', '100mbit', 'burst', '64k', 'latency', '50ms']
# A sequence with few features combines them often, and one fault does not hide the others.
MIXES = ('names+locks', 'names+modes', 'names+modes+acls', 'modes+privileges+appends', 'sizes+appends', 'sizes+mappings', 'locks+kills', 'all')


def new_mount(link, access):
    mount = Mount(server, 'home', ['-keyFile=' + key] if access == 'key' else [])
    if link == '100mbit':
        mount.host = network.new_host()
        network.connect(mount)
        sh(*mount.wrap, 'tc', 'qdisc', 'add', 'dev', 'eth0', *SLOW_LINK)
        sh('tc', 'qdisc', 'add', 'dev', 'to' + mount.host.removeprefix(network.NET), *SLOW_LINK)
    return mount


def sequence(c, link, access, mix):
    with new_mount(link, access) as a, new_mount(link, access) as b, small_disk('1g') as disk:
        local = pathlib.Path(disk, c.name)
        for path in (a / c.name, local):
            path.mkdir()
            path.chmod(0o777)
        s = Sequence(random.Random(f'{seed} {c.name}'), [a / c.name, b / c.name], local)
        failure = ''
        try:
            s.run(STEPS, list(FEATURES) if mix == 'all' else mix.split('+'))
        except Difference as e:
            failure = '\n#   '.join([str(e), f'SEED={seed} STEPS={STEPS} ONLY="{c.name}" repeats these calls:', *s.history[-HISTORY:]])
        c.ok(f'{len(s.history)} calls give the local results', not failure, failure)


with Namespaces() as network, FsServer(o.dfs, host=network.NET + '1').up() as server:
    key = os.path.join(temp_dir(), 'key')
    server.must('key', 'new', server.create('home'), '-keyFile=' + key)
    run_cases(checks, [(sequence, link, access, mix) for link in ('loopback', '100mbit') for access in ('direct', 'key') for mix in MIXES])
checks.done()
