#!/usr/bin/env python3
"""On a terminal, `dfs top` fits the width, ends at `q`, and restores the terminal's mode.  The simulation has no keyboard."""
import os
import select
import signal
import subprocess
import sys
import termios

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments
from kit.s3.servers import S3Server
from kit.wait import PATIENCE_S

o = arguments(__doc__)
c = Checks()
BUCKET = 'b' * 63


def first_table(columns, end):
    """Its lines, the exit status after end(process, keyboard), and whether the terminal has its mode again."""
    keyboard, terminal = os.openpty()
    termios.tcsetwinsize(terminal, (24, columns))
    mode, screen = termios.tcgetattr(terminal), bytearray()

    def has_table():
        s3.get(BUCKET).must()
        while select.select([keyboard], [], [], 0)[0]:
            screen.extend(os.read(keyboard, 4096))
        return b'bucket:' in screen and screen.endswith(b'\n') and termios.tcgetattr(terminal) != mode
    with subprocess.Popen([o.dfs, 'top', '-master=' + server.masters], stdin=terminal, stdout=terminal) as top:
        try:
            server.wait('a table', has_table)
            end(top, keyboard)
            status = top.wait(PATIENCE_S)
        finally:
            top.kill()
    table = next(x for x in screen.decode().split('\033[H\033[2J') if 'bucket:' in x)
    return table.splitlines(), status, termios.tcgetattr(terminal) == mode


with S3Server(o.dfs).up() as server, server.client() as s3:
    s3.create_bucket(BUCKET)
    lines, *ending = first_table(60, lambda _, keyboard: os.write(keyboard, b'xq'))
    c.ok('the rows fit a narrow screen', max(map(len, lines)) <= 60 and 'WRITES/S' in lines[0] and 'bbb...' in ''.join(lines), lines)
    c.equal('q ends it', ending, [0, True])
    lines, *ending = first_table(200, lambda top, _: top.send_signal(signal.SIGTERM))
    c.ok('a wide screen has everything', 'METADATA/S' in lines[0] and BUCKET in ''.join(lines), lines)
    c.equal('a signal restores the mode too', ending, [-signal.SIGTERM, True])
c.done()
