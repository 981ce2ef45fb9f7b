"""Turns the saved sections of figures.py into the pages of bench/, their plots, the guide's list of them and the README's table."""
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
GUIDE, GUIDE_HEADER = 'docs/benchmarks.md', '| page | what it measures |\n| --- | --- |\n'
SUBJECTS = {'RESULTS.md': 'one node, compared with other systems',
            'DEFAULTS.md': 'blobs on one node and on three without options, compared with SeaweedFS and a floor',
            'PRODUCTION.md': 'the recommended deployment, compared with other systems',
            'LARGE-WRITES.md': 'large writes, compared with the best other system for each load',
            'SCALE.md': 'clusters of up to twelve nodes',
            'REGIONS.md': 'a cluster in several data centers',
            'ARRAYS.md': 'large writes to RAID arrays',
            'FILE-BUCKETS.md': 'file buckets, compared with ordinary ones',
            'SMALL-FILES.md': 'everyday work on mounts',
            'DISK-SPEED.md': 'virtual disks under the loads of a database',
            'FAIRNESS.md': 'busy tenants and overload',
            'SIZES.md': 'costs that grow with the size of a store'}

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


def render(records: list[dict], version: str, top: pathlib.Path) -> None:
    """Writes into bench/, the guide and README.md below `top`.  It exits, and writes nothing, unless all records are of one program."""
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
    texts['README.md'] = headlines.with_table(pathlib.Path(ROOT, 'README.md').read_text(), compared, version)
    listed = ''.join(f'| [bench/{page}](../bench/{page}) | {subject} |\n' for page, subject in SUBJECTS.items()
                     if page in compared or (top / 'bench' / page).exists())
    texts[GUIDE] = headlines.replace_table(pathlib.Path(ROOT, GUIDE).read_text(), GUIDE_HEADER, GUIDE_HEADER + listed)
    for path, text in texts.items():
        (top / path).parent.mkdir(parents=True, exist_ok=True)
        (top / path).write_text(text)
