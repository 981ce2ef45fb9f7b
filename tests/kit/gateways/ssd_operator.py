"""An operator who follows the advice of dfs after a journal directory is lost, and the events that lead to that."""
import pathlib
import shutil
import time

from kit.backup.site import advice_in
from kit.gateways.ssd_site import SsdSite
from kit.node import empty_directory
from kit.system import temp_dir

ROUNDS = 12
ROUND_S = 4


def follow_status(site: SsdSite) -> list[str]:
    """Runs the commands that the status suggests, until it is healthy.  Returns those commands, each with its output."""
    transcript = []
    for _ in range(ROUNDS):
        time.sleep(ROUND_S)
        status, text = site.run('status')
        if status == 0:
            break
        for words in advice_in(text):
            words += ['-now'] * ('rebuild' in words)  # all gateways have restarted
            status, output = site.run(*words)
            transcript.append(f'dfs {" ".join(words)}\n{output}')
            if status == 0 and words[0] == 'journal':  # the other advice is outdated now
                break
    return transcript


def has_accepted_loss(transcript: list[str]) -> bool:
    return any(entry.startswith('dfs journal accept') for entry in transcript)


class Snapshot:
    """A copy of directories, as a snapshot of their disks would have them."""

    def __init__(self, site: SsdSite, paths: list[str]) -> None:
        running = [node.freeze() for node in site.nodes if node.running]
        self.copies = {path: shutil.copytree(path, pathlib.Path(temp_dir(), 'snapshot')) for path in paths}
        for node in running:
            node.thaw()

    def roll_back(self) -> None:
        for path, copy in self.copies.items():
            empty_directory(path)
            shutil.copytree(copy, path, dirs_exist_ok=True)
