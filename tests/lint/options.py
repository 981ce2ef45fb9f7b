#!/usr/bin/env python3
"""The options' part of the man pages, and conf/dfs.ini: both are printed by the program from its option table.

usage: options.py --dfs PROGRAM [--write]

A page has a line `.\\" BEGIN OPTIONS COMMAND, ...` and a line `.\\" END OPTIONS`; what stands between them comes from
`dfs help -man COMMAND`.  A block describes each option once.  Those that two thirds of its commands, or SHARED_USES of them,
have alike are its shared options, and come first.  The commands of other pages refer to dfs.1 for the most common options of that page.
dfs-server.8 describes the options that several daemons have alike, and the page of each daemon describes its other ones.
--write brings pages and file up to date, else those that differ are named.
"""
import argparse
import collections
import functools
import glob
import math
import os
import re
import subprocess
import sys

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
BLOCK = re.compile(r'(^\.\\" BEGIN OPTIONS ([\w ,-]+)\n).*?(^\.\\" END OPTIONS\n)', re.M | re.S)
ITEM = re.compile(r'^\.It .*?(?=^\.It |^\.El)', re.M | re.S)
INI = 'conf/dfs.ini'
MAIN_PAGE = 'docs/man/dfs.1'
DAEMONS = ('master', 'volume', 'nbd', 's3', 'fs')
SHARED_USES = 6


def pages():
    """All man pages of the tree, from the root."""
    return sorted(os.path.relpath(p, ROOT) for p in glob.glob(os.path.join(ROOT, 'docs', 'man', '*.[1578]')))


def said(dfs, *args):
    return subprocess.run([dfs, 'help', *args], check=True, capture_output=True, text=True).stdout


def commands(dfs):
    """The commands that have options, as `dfs help -all` lists them."""
    return [c for c in re.findall(r'^  (\S+(?: \S+)?)  ', said(dfs, '-all'), re.M) if c not in ('help', 'version')]


def read(path):
    with open(os.path.join(ROOT, path), encoding='utf-8') as f:
        return f.read()


def item_list(items):
    return '.Bl -tag -width indent\n' + ''.join(items) + '.El\n' if items else ''


@functools.cache
def items_of(dfs, command):
    """The options of a command, each as an item of an mdoc list.  dfs.1 says once that switches are off by default."""
    text = said(dfs, '-man', *command.split())
    return ITEM.findall(text.replace(' (default false)', ''))


def page_of_server_item(dfs, item):
    """The daemon whose page describes an option of `dfs server`, or 'server'."""
    owners = [daemon for daemon in DAEMONS if item.replace(f'.It Fl {daemon}.', '.It Fl ') in items_of(dfs, daemon)]
    return owners[0] if len(owners) == 1 else 'server'


def name_of(item):
    return item.split()[2]


def shared_items(dfs, block_commands, enough=SHARED_USES):
    """The options that at least two thirds of the commands have alike, or at least `enough` commands."""
    uses = collections.Counter(item for command in block_commands for item in items_of(dfs, command))
    return [item for item, count in uses.items() if count >= enough or 3 * count >= 2 * len(block_commands)]


def references_to_pages(dfs, path, command):
    """{option that another page describes: the words that lead there}, for a block that begins with this command."""
    if path == MAIN_PAGE:
        return {}
    if command in ('server', *DAEMONS):
        owners = {item: page_of_server_item(dfs, item) for item in items_of(dfs, 'server')}
        return {item: f'Described in\n.Xr dfs-{owner} 8 :' for item, owner in owners.items() if owner != command}
    main_commands = BLOCK.search(read(MAIN_PAGE))[2].split(', ')
    return dict.fromkeys(shared_items(dfs, main_commands, math.inf), 'Described in\n.Xr dfs 1 :')


def option_list(items, references):
    """The options, of which those that are described elsewhere are only named."""
    groups = collections.defaultdict(list)
    for item in items:
        groups[references.get(item)].append(item)
    own = groups.pop(None, [])
    paragraphs = []
    for words, group in groups.items():
        names = ' , '.join(map(name_of, group))
        paragraphs.append(f'{words}\n.Fl {names} .\n')
    return '.Pp\n'.join(paragraphs) + item_list(own)


def shared_section(dfs, block_commands, references):
    """The shared options, grouped by the commands that take them.  These are named, because a page also describes other commands."""
    groups = collections.defaultdict(list)
    for item in shared_items(dfs, block_commands):
        names = ' , '.join(command for command in block_commands if item in items_of(dfs, command))
        groups[names].append(item)
    paragraphs = [f'These options apply to\n.Cm {names} .\n' + option_list(items, references) for names, items in groups.items()]
    return '.Ss Shared options\n' + '.Pp\n'.join(paragraphs)


def option_block(dfs, path, block_commands):
    """The options of one command, or the sections for several."""
    references = references_to_pages(dfs, path, block_commands[0])
    if block_commands == ['server']:
        # The page says once how the options of a single daemon are named.
        return item_list([item for item in items_of(dfs, 'server') if item not in references])
    if len(block_commands) == 1:
        return option_list(items_of(dfs, block_commands[0]), references)
    shared = shared_items(dfs, block_commands)
    text = shared_section(dfs, block_commands, references)
    for command in block_commands:
        own = [item for item in items_of(dfs, command) if item not in shared]
        if own:
            text += f'.Ss Options of {command}\n' + option_list(own, references)
        for item in own:
            references.setdefault(item, f'As for\n.Cm {command} :')
    return text


def renewed(dfs, path):
    """(what the file should hold, the commands whose options it lists)."""
    if path == INI:
        return said(dfs, '-ini'), []
    text = read(path)
    listed = [command for m in BLOCK.finditer(text) for command in m[2].split(', ')]
    return BLOCK.sub(lambda m: m[1] + option_block(dfs, path, m[2].split(', ')) + m[3], text), listed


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
