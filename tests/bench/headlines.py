"""The README's table: the reference workloads, a few other chosen loads, and the worst results of all pages."""
import json
import math
import pathlib
import re
from collections.abc import Iterable
from typing import NamedTuple

from report import text_of

# The table has the worst result of each of these groups.  Every other setup is a modelled cluster, and those form the third group.
ONE_NODE, SMALL_FILES = 'one node', 'three nodes, small files'
HEADER = '| setup | load and unit | dfs | best peer that flushes every write | best peer of all |\n| --- | --- | --- | --- | --- |\n'


class Comparison(NamedTuple):
    """One load, on dfs and on other stores."""
    setup: str
    load: str
    ours: float | None
    peers: dict[str, float]  # by name
    flushing: Iterable[str] = ()  # the peers that flush every write before they respond
    less: bool = False  # less is better
    is_headline: bool = False  # it is shown even if it is not the worst
    is_reference: bool = False  # it stands for one of the reference workloads, which come first

    def lead_over(self, peer: str) -> float:
        over, under = (self.peers[peer], self.ours) if self.less else (self.ours, self.peers[peer])
        return math.inf if over is None or not under else over / under

    def lead(self) -> float:
        """How many times better dfs is than the best peer.  Infinite if there is no such ratio."""
        return min(map(self.lead_over, self.peers), default=math.inf)

    def best_of(self, names: Iterable[str]) -> str:
        """The figure is bold if it beats dfs."""
        best = (min if self.less else max)((name for name in self.peers if name in names), key=self.peers.get, default=None)
        if best is None:
            return 'not measured'
        figure = text_of(self.peers[best])
        return f'{best}: **{figure}**' if self.lead_over(best) < 1 else f'{best}: {figure}'

    def row(self, setup: str) -> str:
        return f'| {setup} | {self.load} | {text_of(self.ours)} | {self.best_of(self.flushing)} | {self.best_of(self.peers)} |\n'


def save(page, comparisons: Iterable[Comparison]) -> None:
    """Writes the comparisons of a page beside it, for figures.py."""
    pathlib.Path(page).with_suffix('.json').write_text(json.dumps([x._asdict() for x in comparisons], indent=1))


def table(pages: dict[str, list[Comparison]]) -> str:
    """`pages` has the comparisons by the name of their page in bench/.  Each worst result links to its page."""
    groups = {ONE_NODE: [], None: [], SMALL_FILES: []}
    for page, comparisons in pages.items():
        for x in comparisons:
            if x.lead() < math.inf:
                groups[x.setup if x.setup in groups else None].append((x, page))
    worst = [min(group, key=lambda pair: pair[0].lead()) for group in groups.values() if group]
    chosen = [x for comparisons in pages.values() for x in comparisons if x.is_headline and x not in (y for y, _ in worst)]
    rows = [x.row(x.setup) for x in sorted(chosen, key=lambda x: not x.is_reference)]
    return HEADER + ''.join(rows + [x.row(f'{x.setup}, [worst result](bench/{page})') for x, page in worst])


def replace_table(document: str, header: str, new_table: str) -> str:
    document, count = re.subn(re.escape(header) + r'(\|.*\n)*', lambda _: new_table, document, count=1)
    if count == 0:
        raise SystemExit('no table begins with\n' + header)
    return document


def with_table(readme: str, pages: dict[str, list[Comparison]]) -> str:
    return replace_table(readme, HEADER, table(pages))
