"""The program tests/scale/fleet, started and given commands; fleet.c lists them."""
import json
import os
import subprocess

from kit.client import metric
from kit.system import free_port


class Fleet:
    """Servers that send heartbeats to all masters of a Cluster, until the `with` is left."""

    def __init__(self, build, group, servers, volumes, replicas=1, pulse_s=5, full_lists=False):
        self.group = group
        numbers = (free_port(), servers, volumes, replicas, pulse_s, int(full_lists))
        self.p = subprocess.Popen([os.path.join(build, 'tests/scale/fleet'), group.masters, *map(str, numbers)],
                                  stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.p.kill()
        self.p.communicate()

    def __call__(self, *words):
        """The status after that command."""
        print(*words or ['status'], file=self.p.stdin, flush=True)
        line = self.p.stdout.readline()
        if not line:
            raise RuntimeError(f'the fleet has ended with {self.p.wait()}')
        return json.loads(line)

    def load(self, node, per_s, count, query='', file_bytes=100_000):
        return self('load', self.group.nodes.index(node), per_s, count, file_bytes, '/dir/assign?' + query)

    def subscribe(self, node):
        return self('subscribe', self.group.nodes.index(node))

    def heard(self):
        """Replicas that its subscribers know of, summed."""
        s = self()
        return s['heard_added'] - s['heard_deleted']

    def wait_known(self):
        """Until every master that runs knows of every replica."""
        self.group.wait('every volume', lambda: all(metric(n.master, 'dfs_master_volume_copies') == self()['copies']
                                                    for n in self.group.awake()))
