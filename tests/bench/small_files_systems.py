"""The systems that small_files.py compares: those of production.py, without arrays, and with mounts that count their waits."""
import pathlib
import shutil
import sys
import types

import production_systems
from production_site import NODES
from regions_network import SUBNET
from kit.system import preload, temp_dir

NODES_SITE, DISTANT_SITE = 'a', 'b'


def new_machines(wan):
    """The three nodes, which all systems use in turn."""
    return [wan.new_host(NODES_SITE) for _ in range(NODES)]


class Counted:
    """Its mounts and commands run on `client`, which the calling thread must have entered."""
    uses_arrays = False
    mount_names = 'abc'
    mount_options = ()

    def __init__(self, machines, client, options):
        super().__init__(types.SimpleNamespace(machines=machines, client_host=client.host, subnet=SUBNET), options)
        self.callback(shutil.rmtree, self.home, ignore_errors=True)
        for machine in machines:
            directory = pathlib.Path(temp_dir('dfs-bench-'))
            self.callback(shutil.rmtree, directory, ignore_errors=True)
            machine.data, machine.ssd = directory / 'data', directory / 'ssd'
            machine.data.mkdir()
            machine.ssd.mkdir()
        self.counter = self.home / 'waits'
        self.counter.write_bytes(bytes(8))

    def mount_command(self):
        return ['env', f'LD_PRELOAD={preload("count_waits")}', f'COUNT_WAITS={self.counter}', *super().mount_command(), *self.mount_options]

    def waits(self):
        """The round trips that programs have waited for, on all mounts."""
        return int.from_bytes(self.counter.read_bytes(), sys.byteorder)


class Dfs(Counted, production_systems.DfsDefault):
    title = 'dfs'


class Writeback(Dfs):
    title = 'dfs, `writeback`'
    mount_options = '-o', 'writeback'


class Baseline(Counted, production_systems.BaselineJournal):
    title = 'baseline with `-volume.journalDir`'


class Moosefs(Counted, production_systems.Moosefs):
    title = 'MooseFS'


SYSTEMS = {'baseline': Baseline, 'moosefs': Moosefs, 'dfs': Dfs, 'writeback': Writeback}
