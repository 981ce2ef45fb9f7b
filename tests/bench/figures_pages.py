"""Turns the saved sections of figures.py into the pages of bench/, their plots and the README's table."""
import json
import pathlib

import fairness_page
import headlines
import production_page
import report
import results_page
import scale_page
from headlines import Comparison
from kit.system import ROOT

PAGE, COMPARISONS = 'page.md', 'page.json'  # what a script leaves if it saves no records from which its page can be made again
# Those scripts write only sections of a page.
TITLES = {'SIZES.md': 'Costs that grow with the size of a store', 'FILE-BUCKETS.md': 'File buckets', 'DISK-SPEED.md': 'Speed of virtual disks'}

Files = dict[str, str]  # contents by name
Rendered = tuple[Files, list[Comparison]]


def results(name: str, sections: list[Files]) -> Rendered:
    saved = {file.removesuffix('.json'): report.Records(json.loads(text))
             for files in sections for file, text in files.items() if file.endswith('.json')}
    return {name: results_page.results(saved), 'cliff.svg': results_page.slow_disk_plot(saved)}, results_page.comparisons(saved)


def production(name: str, sections: list[Files]) -> Rendered:
    page = production_page.Page(json.loads(sections[0]['results.json']))
    return {name: page.text()}, page.comparisons()


def fairness(name: str, sections: list[Files]) -> Rendered:
    saved = json.loads(sections[0]['results.json'])
    return {name: fairness_page.text(saved)}, fairness_page.comparisons(saved)


def scale(name: str, sections: list[Files]) -> Rendered:
    runs = [json.loads(text) for files in sections for file, text in files.items() if file.endswith('.json')]
    page = scale_page.Page(sorted(runs, key=lambda run: int(run['records'][0]['cluster'])))
    growth = ''.join(files.get(PAGE, '') for files in sections)
    return {name: page.text() + growth, scale_page.PICTURE: page.plot()}, page.comparisons()


def as_written(name: str, sections: list[Files]) -> Rendered:
    files, title = sections[0], f'# {TITLES[name]}\n' if name in TITLES else ''
    return {name: title + files[PAGE]}, [Comparison(**x) for x in json.loads(files.get(COMPARISONS, '[]'))]


WRITERS = {'RESULTS.md': results, 'PRODUCTION.md': production, 'FAIRNESS.md': fairness, 'SCALE.md': scale}


def render(records: list[dict], top: pathlib.Path) -> None:
    """Writes into bench/ and README.md below `top`.  It exits, and writes nothing, unless all records are of one program."""
    if len({x['program'] for x in records}) != 1:
        raise SystemExit('these figures are not of one program: ' + ', '.join(f"{x['name']} {x['program']}" for x in records))
    texts, compared = {}, {}
    for page in dict.fromkeys(x['page'] for x in records):
        own = [x for x in records if x['page'] == page]
        files, compared[page] = WRITERS.get(page, as_written)(page, [x['files'] for x in own])
        failed = ' **Some of its measurements failed.**' * any(x['status'] != 0 for x in own)
        origin = f"[`make figures`](DESIGN.md#the-projects-own-measurements) measured this page on the program {own[0]['program']}.{failed}"
        files[page] = f'{files[page].rstrip()}\n\n{report.paragraph(origin)}\n'
        texts |= {f'bench/{name}': text for name, text in files.items() if text}
    texts['README.md'] = headlines.with_table(pathlib.Path(ROOT, 'README.md').read_text(), compared)
    (top / 'bench').mkdir(parents=True, exist_ok=True)
    for path, text in texts.items():
        (top / path).write_text(text)
