"""The README's table: small and large blobs, one load of each other interface, and the worst result of all pages."""
import json
import math
import pathlib
import re
from collections.abc import Iterable
from typing import NamedTuple

from report import text_of

ONE_NODE = 'one node'
SMALL_BLOBS, LARGE_BLOBS, S3, FILE_SYSTEM, VIRTUAL_DISK = HEADLINES = 'Small blobs', 'Large blobs', 'S3', 'File system', 'Virtual disk'
HEADER = '| load | dfs | best other system | ratio |\n| --- | --- | --- | --- |\n'
ORIGIN = 'These figures were measured on '  # begins a line of the README
FLUSHING_ON_REQUEST = 'nbdkit', 'CephFS'


class Comparison(NamedTuple):
    """One load, on dfs and on other stores."""
    setup: str
    load: str
    ours: float | None
    peers: dict[str, float]  # by name
    flushing: Iterable[str] = ()  # the peers that flush every write before they respond
    less: bool = False  # less is better
    is_one_run: bool = False
    headline: str | None = None  # which of HEADLINES it stands for

    def lead_over(self, peer: str) -> float:
        over, under = (self.peers[peer], self.ours) if self.less else (self.ours, self.peers[peer])
        return math.inf if over is None or not under else over / under

    def lead(self) -> float:
        """How many times better dfs is than the best peer.  Infinite if there is no such ratio."""
        return min(map(self.lead_over, self.peers), default=math.inf)

    def peer_cells(self) -> str:
        """The best peer with its figure and whether it flushes, and the lead over it."""
        if self.lead() == math.inf:
            return 'not measured | -'
        best = min(self.peers, key=self.lead_over)
        flushes = 'flushes' if best in self.flushing else 'flushes on request' if best in FLUSHING_ON_REQUEST else 'does not flush'
        return f'{text_of(self.peers[best])} ({best}, {flushes}) | {self.lead():.2f}'

    def row(self, title: str, page: str) -> str:
        setup = f', on {self.setup}' * (self.setup != ONE_NODE)
        remarks = ', less is better' * self.less + ' (one run)' * self.is_one_run
        return f'| [{title}](bench/{page}){setup}: {self.load}{remarks} | {text_of(self.ours)} | {self.peer_cells()} |\n'


def save(page, comparisons: Iterable[Comparison]) -> None:
    """Writes the comparisons of a page beside it, for figures.py."""
    pathlib.Path(page).with_suffix('.json').write_text(json.dumps([x._asdict() for x in comparisons], indent=1))


def table(pages: dict[str, list[Comparison]]) -> str:
    """`pages` has the comparisons by the name of their page in bench/.  Each row links to its page."""
    found = [(x, page) for page, comparisons in pages.items() for x in comparisons]
    rows = [x.row(title, page) for title in HEADLINES for x, page in found if x.headline == title]
    if found:
        worst, page = min(found, key=lambda pair: pair[0].lead())
        rows.append(worst.row('Worst result', page))
    return HEADER + ''.join(rows)


def replace_table(document: str, header: str, new_table: str) -> str:
    document, count = re.subn(re.escape(header) + r'(\|.*\n)*', lambda _: new_table, document, count=1)
    if count == 0:
        raise SystemExit('no table begins with\n' + header)
    return document


def with_table(readme: str, pages: dict[str, list[Comparison]], version: str) -> str:
    """`version` is what `dfs version` prints for the measured program."""
    words = version.split()
    readme, count = re.subn(f'(?m)^{ORIGIN}.*', f'{ORIGIN}version {words[1]}, commit {words[-1]}.', readme)
    if count == 0:
        raise SystemExit('no line of the README begins with: ' + ORIGIN)
    return replace_table(readme, HEADER, table(pages))
