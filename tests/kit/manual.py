"""The code blocks of README.md and docs/*.md, for the tests that run them and for lint.

The line below each block is its caption.  It either names the test that runs the block, or calls the block an example.  A test takes a
block by calling commands() with constant arguments, so that lint can compare the calls with the captions."""
import collections
import pathlib
import re
import textwrap

from kit.system import ROOT, require_namespaces, run
from kit.wait import PATIENCE_S

Block = collections.namedtuple('Block', 'heading position line text caption')
HEADING_OR_BLOCK = re.compile(r'^#+ +([^\n]*)|^ *```\w*\n(.*?)^ *```\n(?= *([^\n]*))', re.M | re.S)


def blocks(page, top=ROOT):
    """Yields the blocks of a page.  A block's position counts the blocks below its heading from 0."""
    text, heading, seen = pathlib.Path(top, page).read_text(), '', collections.Counter()
    for m in HEADING_OR_BLOCK.finditer(text):
        if m[1]:
            heading = m[1]
        else:
            yield Block(heading, seen[heading], text.count('\n', 0, m.start()) + 1, textwrap.dedent(m[2]), m[3])
            seen[heading] += 1


def typed(text):
    """What the reader types: the lines after a `$ ` prompt if the block shows a session, and otherwise all of it."""
    return ''.join(re.findall(r'^\$ (.*\n)', text, re.M)) or text


def commands(page, heading, position=0, top=ROOT):
    """The commands of one block, as a shell script."""
    return typed({(b.heading, b.position): b.text for b in blocks(page, top)}[heading, position])


def shell(script, directory):
    """Runs a script in `folder`, which is also first in its PATH, and returns its output.  The script has its own loopback network, so it
    can use the default ports, and no process outlives it.  Needs root."""
    require_namespaces()
    return run(['unshare', '--net', '--pid', '--kill-child', '--mount-proc', 'bash', '-c',
                f'ip link set lo up\nPATH=$PWD:$PATH\n{script}\nkill $(jobs -p); wait'], 3 * PATIENCE_S, directory)[1]


def wait_until_ready(scheme='http'):
    """A line of script that waits for a server with the default ports."""
    return f'until curl -ksfo /dev/null {scheme}://127.0.0.1:8080/readyz; do sleep 0.1; done\n'
