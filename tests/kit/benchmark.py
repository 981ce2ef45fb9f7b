"""`dfs benchmark` against a group, for as long as something is done to it."""
import signal

from kit.util import complete_and_failed, volumes_of
from kit.rig import PATIENCE_S, Process, temp_folder

FILES_MAX = 5000000
FILES_A_STEP = 500


class Benchmark(Process):
    """It writes until finish()."""

    def __init__(self, cluster):
        self.g, self.folder = cluster, temp_folder()
        self.command = [cluster.dfs, 'benchmark', '-server=' + cluster.masters, '-list=list', '-size=100']
        super().__init__([*self.command, f'-n={FILES_MAX}', '-writeOnly'], self.folder, 'write')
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
        reader = Process([*self.command, f'-n={written[0]}', '-readOnly', '-readSequentially'], self.folder, 'read')
        reader.p.wait(10 * PATIENCE_S)
        (read,) = complete_and_failed(reader.log_text())
        return [written, read]
