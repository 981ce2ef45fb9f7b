#!/usr/bin/env python3
"""The options' part of the man pages, and conf/dfs.ini: both are printed by the program from its option table.

usage: options.py --dfs PROGRAM [--write]

A page has a line `.\\" BEGIN OPTIONS [COMMAND]` and a line `.\\" END OPTIONS`; what stands between them is the output of
`dfs help -man COMMAND`.  Without a command the page's name tells it (dfs-master.8).  If the page has a block
`.\\" BEGIN SHARED OPTIONS`, the options that more than a third of its commands have alike are described only there.
dfs-server.8 describes the options that several daemons have alike, and the page of each daemon describes its other ones.
--write brings pages and file up to date, else those that differ are named.
"""
import argparse
import collections
import functools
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
DAEMONS = ('master', 'volume', 'nbd', 's3', 'fs')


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


@functools.cache
def items_of(dfs, command):
    """The options of a command, each as an item of an mdoc list."""
    return ITEM.findall(said(dfs, '-man', *command.split()))


def page_of_server_item(dfs, item):
    """The daemon whose page describes an option of `dfs server`, or 'server'."""
    owners = [daemon for daemon in DAEMONS if item.replace(f'.It Fl {daemon}.', '.It Fl ') in items_of(dfs, daemon)]
    return owners[0] if len(owners) == 1 else 'server'


def reference(dfs, command, item, shared):
    """The words that lead to the description of a command's option, or None if it is described in place."""
    if command in ('server', *DAEMONS) and item in items_of(dfs, 'server'):
        page = page_of_server_item(dfs, item)
        if page != command:
            return f'Described in\n.Xr dfs-{page} 8 :'
    return 'Shared options:' if item in shared else None


def option_block(dfs, command, shared):
    """The options of one command, of which those that are described elsewhere are only named."""
    groups = collections.defaultdict(list)
    for item in items_of(dfs, command):
        groups[reference(dfs, command, item, shared)].append(item)
    own = groups.pop(None, [])
    paragraphs = []
    for words, items in groups.items():
        names = ' , '.join(item.split()[2] for item in items)
        paragraphs.append(f'{words}\n.Fl {names} .\n')
    return '.Pp\n'.join(paragraphs) + item_list(own)


def renewed(dfs, path):
    """(what the file should hold, the commands whose options it lists)."""
    if path == INI:
        return said(dfs, '-ini'), []
    text, default = read(path), re.sub(r'^dfs-|\.\d$', '', os.path.basename(path))
    items = {c: items_of(dfs, c) for c in (m[2] or default for m in BLOCK.finditer(text))}
    uses = collections.Counter(item for own in items.values() for item in own)
    shared = [item for item, n in uses.items() if 3 * n > len(items) and SHARED_BLOCK.search(text)]
    text = BLOCK.sub(lambda m: m[1] + option_block(dfs, m[2] or default, shared) + m[4], text)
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
