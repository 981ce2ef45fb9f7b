"""Gateways in the processes of volume servers, where they serve their own requests (net/local_store.h), and the faults of such nodes."""
import contextlib
import functools
import time

from kit import simulation
from kit.client import NoResponse, metric, ring_reads
from kit.nemesis import fault

LOCAL_REQUESTS = 'dfs_volume_local_requests_total'
HANG_S = 6  # longer than a gateway waits for a silent server
SHARED_OPTIONS = {'ip', 'ip.bind', 'dataCenter', 'rack', 'pulseSeconds', 'stopTimeout'}  # these have no prefix in `dfs server`


def prefixed(part, options):
    return [x if x[1:].partition('=')[0] in SHARED_OPTIONS else f'-{part}.{x[1:]}' for x in options]


class Hosted:
    """Goes before the class of a gateway.  The gateway's process is then that of `node`, which becomes a `dfs server` without a master.
    Either object starts and ends both."""

    def spawn(self, argv):
        node = self.node
        part, *options = argv[argv.index(self.dfs) + 1:]

        def command_line():
            own = type(node).command_line(node)
            _, *rest = own[own.index(node.dfs) + 1:]
            rest.remove(directory := next(x for x in rest if x.startswith('-dir=')))
            return [*node.wrap, node.dfs, 'server', '-master=false', directory, *prefixed('volume', rest), f'-{part}', *prefixed(part, options)]
        node.command_line, node.env = command_line, {**(self.env or {}), **(node.env or {})}
        node.start()


for _name in 'p', 'running', 'frozen', 'log_path', 'log_start', 'log_origin':
    setattr(Hosted, _name, property(lambda self, name=_name: getattr(self.node, name),
                                    lambda self, value, name=_name: setattr(self.node, name, value)))


@functools.cache
def hosted_class(gateway_class):
    return type(gateway_class.__name__, (Hosted, gateway_class), {})


def host(gateway, node):
    """Moves a gateway that has not been started into the process of a volume server.  The server is stopped."""
    node.end()
    gateway.__class__, gateway.node = hosted_class(type(gateway)), node


class HostedFaults:
    """Goes before the class of a nemesis whose rig has hosted gateways.  It keeps the faults that make sense for a whole node."""
    KEPT = {'hang_local_disk', 'kill_gateway', 'kill_gateways', 'stop_gateway', 'freeze_gateway', 'freeze_gateway_and_take_over',
            'kill_masters', 'flood'}

    def __init__(self, rig, seed):
        super().__init__(rig, seed)
        self.local_requests, self.ring_reads = {}, {}  # by the process of a node

    @classmethod
    def faults(cls):
        return [f for f in super().faults() if f.__name__ in cls.KEPT]

    @fault('gateway', 'server')
    def hang_local_disk(self):
        node = self.busy_gateway().node
        reads = simulation.disk_at(node.mdir).fault('hanging reads') if simulation.ACTIVE else contextlib.nullcontext()
        with self.rig.machines.flushes(node, 'hanging'), reads:
            self.load.rush(HANG_S / 10)
            time.sleep(HANG_S)
            yield

    @contextlib.contextmanager
    def round(self, faults):
        with super().round(faults):
            yield
        for gateway in self.rig.gateways:
            with contextlib.suppress(NoResponse):
                self.local_requests[gateway.p] = int(metric(gateway.node.volume, LOCAL_REQUESTS) or 0)
                self.ring_reads[gateway.p] = ring_reads(gateway.node.volume)
        self.counts['(requests without a socket)'] = sum(self.local_requests.values())
        self.counts['(reads on a ring)'] = sum(self.ring_reads.values())

    def report(self, c, faults, rounds, evidence):
        super().report(c, faults or self.faults(), rounds, evidence)
        c.ok('gateways have served their own requests', self.counts['(requests without a socket)'] > 0)
        if simulation.ACTIVE:  # a real page cache holds all the data
            c.ok('their nodes have read through rings', self.counts['(reads on a ring)'] > 0)
