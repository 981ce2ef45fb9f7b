"""Checks the commands that the manual shows.  tests/kit/manual.py describes the captions of code blocks."""
import ast
import functools
import pathlib
import re

import links
import options
from kit import manual

KINDS = r'(?:Example|Example output|Example configuration|Diagram)\.'
NOT_RUN = re.compile(rf'<!-- {KINDS} -->|\*{KINDS}\*')
TESTED = re.compile(r'<!-- Tested by (tests/\S+\.py) -->')
MAN_EXAMPLE = re.compile(r'^\.Dl ([^\n]*)|^\.Bd -literal[^\n]*\n(.*?)^\.Ed', re.M | re.S)
# `dfs` where a shell expects a command, and its arguments.
INVOCATION = re.compile(r'(?:^|[;|(&]|\b(?:do|until|timeout \d+)) *(?:\./|/usr/bin/)?dfs +([a-z][^\n;|&)#<>]*)', re.M)


def taken_by(test):
    """The (page, heading, position) of each call of commands() with constant arguments in a test script."""
    calls = [node.args for node in ast.walk(ast.parse(test.read_text()))
             if isinstance(node, ast.Call) and getattr(node.func, 'id', '') == 'commands']
    return {(*(a.value for a in args), 0)[:3] for args in calls if all(isinstance(a, ast.Constant) for a in args)}


def wrong_captions(top, pages):
    """Yields a line for each block that has no caption, or whose caption names a test that does not take it."""
    for page in pages:
        for block in manual.blocks(page, top):
            if m := TESTED.fullmatch(block.caption):
                test = pathlib.Path(top, m[1])
                if not test.exists() or (page, block.heading, block.position) not in taken_by(test):
                    yield f'{page}:{block.line}: {m[1]} does not take this block'
            elif not NOT_RUN.fullmatch(block.caption):
                yield f'{page}:{block.line}: the line below this block must be <!-- Example. --> or <!-- Tested by tests/... -->'


def shown_in(top, page):
    """Yields each piece of code in a Markdown page or a man page."""
    path = pathlib.Path(top, page)
    if path.suffix == '.md':
        yield from (manual.typed(block.text) for block in manual.blocks(page, top))
        yield from (code.replace('\n', ' ') for code in re.findall(r'`([^`]+)`', links.prose(path)))
    else:
        yield from ((line or display).replace('\\e\n', ' ') for line, display in MAN_EXAMPLE.findall(path.read_text()))


@functools.cache
def accepted(dfs, command):
    """(subcommands, option names) from `dfs help COMMAND`.  The options of `dfs server` may omit the prefix of their daemon."""
    text = options.said(dfs, *command.split())
    verbs = re.findall(r'[]|] ([a-z-]+)', text.partition('\n')[0]) if command in ('cluster', 'key') else []
    names = {*re.findall(r'^  -([\w.-]+)', text, re.M), *re.findall(r' -([\w.-]+) is an alias', text)}
    if command == 'server':
        names |= {re.sub(r'^(master|volume)\.', '', name) for name in names}
    return verbs, names | (accepted(dfs, 'server')[1] if command == 'config check' else set())


def unknown_words(top, pages, dfs):
    """Yields a line for each dfs command, subcommand or option in the pages that the program's help does not have."""
    known = sorted([*options.commands(dfs), 'help', 'version'], key=len, reverse=True)
    for page in pages:
        for line in (line.strip() for code in shown_in(top, page) for line in INVOCATION.findall(code)):
            command = next((c for c in known if (line + ' ').startswith(c + ' ')), None)
            if command is None:
                yield f'{page}: dfs {line}: no such command'
            elif command not in ('help', 'version'):
                words, (verbs, names) = line[len(command):].split(), accepted(dfs, command)
                if verbs and words and not set(verbs) & set(words):
                    yield f'{page}: dfs {line}: no such subcommand'
                for word in words:
                    if word[0] == '-' and word != '-' and word.lstrip('-').partition('=')[0] not in names:
                        yield f'{page}: dfs {line}: no option {word}'
