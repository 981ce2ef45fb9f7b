"""The nemeses of disks, S3 and file systems on volume servers that have a -journalDir."""
import contextlib

from kit.fs.faults import FsNemesis
from kit.gateways.ssd_site import ssd_journals
from kit.nemesis import fault
from kit.s3.faults import S3Nemesis
from kit.vdisk.faults import DiskNemesis
from kit.wait import eventually

SSD_MB = 128
SLOW_LINK_MBIT = 4
RETURN_S = 10  # within which most journals are back on the SSDs after a fault


def add_ssds(rig):
    """Restarts each volume server of a GatewayRig with an SSD, which loses its power together with the array.  Returns the rig."""
    for node in rig.s.volume_nodes:
        node.end()
        node.journal_dirs = [rig.machines.new_disk(SSD_MB)]
        node.options += [f'-journalDir={node.journal_dirs[0]}', '-zeroAheadMB=1']
        rig.s.up().converge()
    return rig


class SsdFaults:
    """A mixin for a GatewayNemesis.  The checkers excuse no error for a full SSD."""

    @classmethod
    def faults_of_storage(cls):
        """Those of the SSDs, the power cuts, and the kills that make a successor read the SSDs."""
        return [f for f in cls.faults() if any(word in f.__name__ for word in ('ssd', 'power', 'kill_gateway', 'fill'))]

    def some_servers(self):
        return [self.any_server() for _ in range(self.rng.choice([1, 2, len(self.s.volume_nodes)]))]

    def prepare(self, faults):
        if eventually(lambda: ssd_journals(self.s).get('fallback') == 0, RETURN_S):
            self.counts['(rounds that began on the SSDs)'] += ssd_journals(self.s).get('active', 0) > 0
        if SsdFaults.lose_ssd in faults:
            self.s.converge()
        super().prepare(faults)

    @fault('server')
    def fill_one_ssd(self):
        node = self.any_server()
        self.network.fill(node, node.journal_dirs[0])

    @fault('server')
    def fill_all_ssds(self):
        for node in self.s.volume_nodes:
            self.network.fill(node, node.journal_dirs[0])

    @fault('server')
    def stall_ssds(self):
        with contextlib.ExitStack() as stack:
            for node in self.some_servers():
                stack.enter_context(self.rig.machines.flushes(node, self.rng.choice(['slow', 'hanging']), node.journal_dirs[0]))
            yield

    @fault('server')
    def lose_ssd(self):
        """It dies while its server runs, and is replaced with an empty one."""
        node = self.any_server()
        with self.rig.machines.dead_disk(node, node.journal_dirs[0]):
            yield
        self.s.wait('the new SSD', lambda: self.rig.machines.swap_disk(node.journal_dirs[0]))
        node.start()

    def report(self, c, faults, rounds, evidence):
        super().report(c, faults, rounds, evidence)
        c.ok('most rounds began on the SSDs', 2 * self.counts['(rounds that began on the SSDs)'] > self.rounds)


class DiskSsdNemesis(SsdFaults, DiskNemesis):
    """Its own faults cut all power while a path that needs a particular load is in use."""

    def rush_until_grown(self, what, count):
        before = count()
        self.wait(what, lambda: self.load.rush(1) or count() > before)
        self.counts[f'({what})'] += int(count() - before)

    @fault('all')
    def cut_power_with_records_kept_small(self):
        self.rush_until_grown('zeros written ahead on the SSDs', lambda: self.rig.server_total('dfs_volume_zeroed_bytes_total', True))
        self.rush_until_grown('records kept small for the SSDs', lambda: self.rig.limited_records(self.load.gateway, 'ssd'))
        yield from self.cut_all_power()

    @fault('all', simulated=True)
    def cut_power_with_spread_records(self):
        self.network.limit(self.s.volume_nodes, SLOW_LINK_MBIT)
        self.rush_until_grown('records spread over volumes', lambda: self.rig.limited_records(self.load.gateway, 'spread'))
        yield from self.cut_all_power()

    @fault('all', simulated=True)
    def cut_power_during_lone_flushes(self):
        self.load.depth = 1
        with contextlib.ExitStack() as stack:
            for node in self.s.volume_nodes:
                stack.enter_context(self.rig.machines.flushes(node, 'spinning', node.journal_dirs[0]))
            self.rush_until_grown('slow flushes on the writer', lambda: self.rig.server_total('dfs_volume_lone_flushes_total', True))
            yield from self.cut_all_power()

    def report(self, c, faults, rounds, evidence):
        super().report(c, faults, rounds, evidence)
        self.check_runs(c)


class S3SsdNemesis(SsdFaults, S3Nemesis):
    pass


class FsSsdNemesis(SsdFaults, FsNemesis):
    pass
