"""How the cases of test_journal_dir.py and test_journal_dir_all_ssds.py begin and end."""
import contextlib

from kit.gateways.ssd_site import Clients, SsdSite
from kit.system import small_disk


@contextlib.contextmanager
def running(dfs, **how):
    with SsdSite(dfs, **how).begin() as site, Clients(site) as clients:
        if how.get('with_option', True):
            site.wait_on_ssd()
        clients.write()
        yield site, clients


@contextlib.contextmanager
def small_disks(size):
    """Yields a function that makes one."""
    with contextlib.ExitStack() as stack:
        yield lambda: stack.enter_context(small_disk(size))


def check_all_after_crash(c, site, clients):
    clients.close()
    site.stop()
    with Clients(site.up()) as successors:
        c.equal('nothing is missing after a crash', successors.missing(clients.written), [])
