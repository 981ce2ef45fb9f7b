"""The faults for S3.  Three gateways serve the same buckets, while trash expires and grants close within seconds."""
import contextlib
import itertools
import json
import random

from kit.gateways.faults import LEASE_S, GatewayNemesis, GatewayRig
from kit.gateways.hosted import HostedFaults
from kit.gateways.service_faults import ServiceNemesis
from kit.nemesis import say
from kit.pace import RUSH_S
from kit.pauses import s3_client
from kit.s3.checker import NO_ORPHANS, S3Checker
from kit.s3.load import KEYS, Actor, Load
from kit.s3.servers import S3Gateway

BUCKETS = [f'bucket{i}' for i in range(4)]
GATEWAY_OPTIONS = [f'-lease={LEASE_S}s', f'-partitions={len(BUCKETS)}', '-undoDays=0']
SHORT_INTERVALS = {'DFS_TEST_TIMER_FACTOR': '100', 'DFS_TEST_S3_DAY_S': '20'}
REQUEST_TIMEOUT_S = 8  # some faults last longer, so that a client also gives up on requests that take effect later


class S3Rig(GatewayRig):
    """Gateways and empty buckets.  The gateways take their numbers of request loops from `loops`, in turn."""

    def __init__(self, dfs, network, replication, masters=3, servers=3, gateways=3, gateway_dfs=None, gateway_env=None, buckets=BUCKETS,
                 loops=(1,), is_hosted=False):
        super().__init__(dfs, network, masters, servers, [f'-defaultReplication={replication}'], is_hosted)
        self.gateway_dfs, self.gateway_env, self.checker = gateway_dfs or dfs, gateway_env, S3Checker()
        self.loops = itertools.cycle(loops)
        with self.closed_on_error():
            for _ in range(gateways):
                self.add_gateway()
            with self.gateways[0].wait_serving().client() as s3:
                for bucket in buckets:
                    s3.create_bucket(bucket)

    def add_gateway(self):
        options = [*GATEWAY_OPTIONS, f'-loops={next(self.loops)}']
        self.add_gateways([S3Gateway(self.gateway_dfs, self.s.masters, options, self.gateway_env, f'g{len(self.gateways) + 1}',
                                     self.next_host())])
        return self.gateways[-1]


class S3Nemesis(ServiceNemesis):
    """Each round has new groups of keys, one in each bucket.  They are read through all gateways after the round, and again at the end."""

    def insist(self, what, request):
        self.s.wait(what, lambda: any(g.must_live() for g in self.rig.gateways) or request(),
                    explain=lambda: '\n'.join(f'{g}: {g.last_log_text()[-1500:]}' for g in self.rig.gateways))

    def visit(self, gateway, groups, actions):
        actor = Actor(gateway, self.checker)
        with actor.s3:
            for group in groups:
                for action, key in actions:
                    self.insist(f'{action.__name__} of {group} {key} through {gateway}', lambda a=action, g=group, k=key: a(actor, g, k))

    def read_all(self, groups):
        for i, gateway in enumerate(self.rig.gateways):
            self.visit(gateway, groups, [(Actor.list, ''), (Actor.get, KEYS[i])])

    def recover(self):
        for gateway in self.rig.gateways:
            gateway.wait_serving()

    @contextlib.contextmanager
    def round(self, faults):
        self.rounds += 1
        is_full = GatewayNemesis.fill_disks in faults
        # A master may learn of one server's free space only in the next round, when another server is down.
        self.checker.may_be_full, self.was_full = is_full or self.was_full, is_full
        groups = [(bucket, f'round{self.rounds}/') for bucket in BUCKETS]
        self.load = Load(self.rig.gateways, self.checker, groups, f'{self.seed} {self.rounds}', REQUEST_TIMEOUT_S)
        yield
        self.load.rush(RUSH_S)
        say('over')
        self.s.settled()
        self.read_all(groups)
        self.load.stop()
        if is_full:
            for gateway in self.rig.gateways:
                self.visit(gateway, groups, [(Actor.put, KEYS[0])])
        self.read_all(groups)
        self.checker.close(groups)

    def steady_clients(self):
        return {f'S3 at {gateway}': s3_client(gateway.client(), BUCKETS) for gateway in self.rig.gateways}

    def finish(self):
        """Reads everything once more, through gateways that have nothing in memory, and compares the names with the needles."""
        for gateway in self.rig.gateways:
            gateway.kill().start()
        groups = list(self.checker.groups)
        self.read_all(groups)
        self.checker.close(groups)
        status, output = self.rig.gateways[0].command('s3', 'check', '-json')
        say(f'dfs s3 check: {" ".join(output.split())[:1000]}')
        if status != 0 or not json.loads(output)['Clean']:
            self.checker.violate(NO_ORPHANS, output[:3000])


def loops_of(seed):
    """Every run has a gateway with one loop, and two with several."""
    return random.Random(seed).sample([1, 2, 4], 3)


class HostedS3Nemesis(HostedFaults, S3Nemesis):
    pass


def run_hosted_s3_nemesis(c, dfs, network, seed):
    with S3Rig(dfs, network, '002', gateway_env=SHORT_INTERVALS, loops=loops_of(seed), is_hosted=True) as rig:
        HostedS3Nemesis(rig, seed).report(c, None, 0, None)


def run_s3_nemesis(c, dfs, network, seed, rounds, replication, faults=None, evidence=None, intervals=SHORT_INTERVALS):
    with S3Rig(dfs, network, replication, gateway_env=intervals, loops=loops_of(seed)) as rig:
        S3Nemesis(rig, seed).report(c, faults, rounds, evidence)
