"""`dfs benchmark`, run once or as the load on a cluster while a test changes that cluster."""
import re
import signal

from kit.client import volumes_of
from kit.process import Process
from kit.system import run, temp_dir
from kit.wait import PATIENCE_S

FILES_MAX = 5000000
FILES_A_STEP = 500


def benchmark(dfs, master, *options, cwd=None, timeout=300):
    """(exit status, output) of `dfs benchmark`."""
    return run([dfs, 'benchmark', f'-master={master}', *options], timeout, cwd)


# When `weed benchmark` reads at random, it may start before it has set the number of reads, and then reads nothing.
WEED_READS_ALL = '-readSequentially'


def complete_and_failed(text):
    """[(complete, failed)] of each phase's report."""
    return list(zip(map(int, re.findall(r'^Completed? requests: +(\d+)', text, re.M)),
                    map(int, re.findall(r'^Failed requests: +(\d+)', text, re.M))))


class Benchmark(Process):
    """It writes until finish()."""

    def __init__(self, cluster):
        self.g, self.directory = cluster, temp_dir()
        self.command = [cluster.dfs, 'benchmark', '-server=' + cluster.masters, '-list=list', '-size=100']
        super().__init__([*self.command, f'-n={FILES_MAX}', '-writeOnly'], self.directory, 'write')
        self.goes_on()

    def files(self):
        return sum(v['FileCount'] for s in self.g.servers() for v in volumes_of(s.volume).values())

    def goes_on(self):
        before = self.files()
        self.g.wait('more files of the benchmark', lambda: self.p.poll() is not None or self.files() >= before + FILES_A_STEP)
        assert self.p.poll() is None, self.log_text()[-2000:]

    def finish(self):
        """[(complete, failed)] of the writing, and of reading it all back."""
        self.p.send_signal(signal.SIGINT)
        self.p.wait(PATIENCE_S)
        (written,) = complete_and_failed(self.log_text())
        reader = Process([*self.command, f'-n={written[0]}', '-readOnly', '-readSequentially'], self.directory, 'read')
        reader.p.wait(10 * PATIENCE_S)
        (read,) = complete_and_failed(reader.log_text())
        return [written, read]
