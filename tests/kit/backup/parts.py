"""A backup of either kind, from which parts are restored into its running cluster."""
import subprocess

from kit.backup.mirror import Mirror
from kit.system import run
from kit.wait import PATIENCE_S

MODES = ('plain', 'points')


class PartSource(Mirror):
    """`options` go to every command."""

    def __init__(self, dfs, masters, mode, options=()):
        super().__init__(dfs, masters)
        self.mode, self.options = mode, list(options)

    def take(self):
        self.must('-keep=1h' if self.mode == 'points' else '-keep=0', *self.options)
        return self

    def restore_line(self, *words):
        return [self.dfs, 'restore', f'-master={self.masters}', *self.options, str(self.path), *words]

    def restore(self, *words):
        """(exit status, output)."""
        return run(self.restore_line(*words), 2 * PATIENCE_S)

    def must_restore(self, *words):
        status, text = self.restore(*words)
        if status != 0:
            raise RuntimeError(f'dfs restore {" ".join(words)} exited with {status}: {text}')
        return text

    def names(self, *words):
        """The last column of -list."""
        return [line[40:] for line in self.must_restore('-list', *words).splitlines()]

    def fails(self, c, status, cause, *words):
        """Checks that the restore prints one line, with that cause."""
        got, text = self.restore(*words)
        c.ok(f'{" ".join(words)[:80]}: {cause}', got == status and cause in text and text.count('\n') == 1, (got, text))

    def restore_and_kill(self, pause, *words):
        """Kills the restore when pause() returns.  Returns whether it was still running."""
        with subprocess.Popen(self.restore_line(*words), stdout=subprocess.DEVNULL) as process:
            pause()
            process.kill()
        assert process.returncode in (0, -9), f'{words} exited with {process.returncode}'
        return process.returncode != 0

    def replace_bytes(self, old, new):
        """Corrupts the volumes wherever they have these bytes."""
        for path in self.path.glob('*.dat'):
            path.write_bytes(path.read_bytes().replace(old, new))
