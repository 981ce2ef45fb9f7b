"""`dfs purge` for tests that only need an empty trash.  The command exits with 1 if it leaves content on purpose, which these accept."""
import re

from kit.system import run
from kit.wait import PATIENCE_S

LEFT_ON_PURPOSE = re.compile('may keep content|with a copy|still exists|nothing under this name|not all that was named')


def has_emptied(status, text):
    """Whether a purge has succeeded, or has only named what a pin, a copy or a current version keeps, or has found nothing."""
    complaints = [line for line in text.splitlines() if re.match('dfs purge: (?!warning: )', line)]
    return status == 0 or (status == 1 and bool(complaints) and all(map(LEFT_ON_PURPOSE.search, complaints)))


def purge_trash(dfs, masters, *words):
    """Returns the output."""
    status, text = run([dfs, 'purge', f'-master={masters}', *words], 10 * PATIENCE_S)
    assert has_emptied(status, text), (words, status, text)
    return text
