#!/usr/bin/env python3
"""The options' part of the man pages, and conf/dfs.ini: both are printed by the program from its option table.

usage: options.py --dfs PROGRAM [--write]

A page has a line `.\\" BEGIN OPTIONS [COMMAND]` and a line `.\\" END OPTIONS`; what stands between them is the output of
`dfs help -man COMMAND`.  Without a command the page's name tells it (dfs-master.8).  If the page has a block
`.\\" BEGIN SHARED OPTIONS`, the options that more than a third of its commands have alike are described only there.
--write brings pages and file up to date, else those that differ are named.
"""
import argparse
import collections
import glob
import os
import re
import subprocess
import sys

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
BLOCK = re.compile(r'(^\.\\" BEGIN OPTIONS *([\w ]*)\n)(.*?)(^\.\\" END OPTIONS\n)', re.M | re.S)
SHARED_BLOCK = re.compile(r'(^\.\\" BEGIN SHARED OPTIONS\n).*?(^\.\\" END OPTIONS\n)', re.M | re.S)
ITEM = re.compile(r'^\.It .*?(?=^\.It |^\.El)', re.M | re.S)
INI = 'conf/dfs.ini'


def pages():
    """All man pages of the tree, from the root."""
    return sorted(os.path.relpath(p, ROOT) for p in glob.glob(os.path.join(ROOT, 'docs', 'man', '*.[1578]')))


def said(dfs, *args):
    return subprocess.run([dfs, 'help', *args], check=True, capture_output=True, text=True).stdout


def commands(dfs):
    """The commands that have options, as `dfs help` lists them."""
    return [c for c in re.findall(r'^  (\S+(?: \S+)?)  ', said(dfs), re.M) if c not in ('help', 'version')]


def read(path):
    with open(os.path.join(ROOT, path), encoding='utf-8') as f:
        return f.read()


def item_list(items):
    return '.Bl -tag -width indent\n' + ''.join(items) + '.El\n' if items else ''


def option_block(items, shared):
    """The options of one command, of which the shared ones are only named."""
    names = [item.split()[2] for item in items if item in shared]
    return ('Shared options:\n.Fl ' + ' , '.join(names) + ' .\n' if names else '') + item_list([i for i in items if i not in shared])


def renewed(dfs, path):
    """(what the file should hold, the commands whose options it lists)."""
    if path == INI:
        return said(dfs, '-ini'), []
    text, default = read(path), re.sub(r'^dfs-|\.\d$', '', os.path.basename(path))
    items = {c: ITEM.findall(said(dfs, '-man', *c.split())) for c in (m[2] or default for m in BLOCK.finditer(text))}
    uses = collections.Counter(item for own in items.values() for item in own)
    shared = [item for item, n in uses.items() if 3 * n > len(items) and SHARED_BLOCK.search(text)]
    text = BLOCK.sub(lambda m: m[1] + option_block(items[m[2] or default], shared) + m[4], text)
    return SHARED_BLOCK.sub(lambda m: m[1] + item_list(shared) + m[2], text), list(items)


def main():
    a = argparse.ArgumentParser()
    a.add_argument('--dfs', required=True)
    a.add_argument('--write', action='store_true')
    o = a.parse_args()
    status = 0
    for path in [*pages(), INI]:
        want, _ = renewed(o.dfs, path)
        full = os.path.join(ROOT, path)
        if os.path.exists(full) and read(path) == want:
            continue
        print(path)
        status = 1
        if o.write:
            with open(full, 'w', encoding='utf-8') as f:
                f.write(want)
            status = 0
    return status


if __name__ == '__main__':
    sys.exit(main())
