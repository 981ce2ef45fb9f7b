"""An operator who follows the advice of dfs after a journal directory is lost, and the events that lead to that."""
import contextlib
import pathlib
import shutil
import time
from collections.abc import Iterator

from kit.backup.site import advice_in
from kit.checks import Checks
from kit.gateways.ssd_site import Clients, SsdSite
from kit.node import empty_directory
from kit.system import temp_dir
from kit.wait import eventually

ROUNDS = 12
ROUND_S = 4


@contextlib.contextmanager
def written_site(dfs: str, count: int) -> Iterator[tuple[SsdSite, Clients]]:
    """One write of each client is on the SSDs.  The creation of the bucket and of the file system is in the data directories."""
    with SsdSite(dfs, count).begin() as site:
        site.end()
        with Clients(site.up()) as clients:
            site.wait_on_ssd()
            clients.write(1)
            yield site, clients


def crash(site: SsdSite, clients: Clients) -> None:
    site.stop()
    clients.close()


def check_status(c: Checks, site: SsdSite, words: str) -> None:
    c.ok(f'the status says "{words}"', eventually(lambda: words in site.status_text()), site.status_text())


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


def check_steps_after_loss(c: Checks, site: SsdSite, clients: Clients) -> None:
    transcript = follow_status(site)
    if not c.ok('the advice leads to a healthy status', site.is_healthy(), [*transcript, site.status_text()]):
        return
    c.ok('the loss is accepted by name', has_accepted_loss(transcript), transcript)
    c.equal('and no volume has to be', [x for x in transcript if x.startswith('dfs volume accept')], [])
    with Clients(site) as successors:
        successors.write(clients.written)
        c.equal('new clients can repeat the writes', successors.missing(clients.written), [])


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
