"""The threads of a running process, and their system calls as strace shows them."""
import contextlib
import os
import re
import subprocess
import time

from kit.client import BINARY, ask
from kit.wait import PATIENCE_S, wait_for

RETRY_PAUSE_S = 2  # quicker repetitions would take the CPU time that the replica needs


def thread_names(pid):
    """{thread id: name}."""
    out = {}
    for t in os.listdir(f'/proc/{pid}/task'):
        with contextlib.suppress(OSError):
            with open(f'/proc/{pid}/task/{t}/comm') as f:
                out[int(t)] = f.read().strip()
    return out


def put_traced(assign, content, query=''):
    """Returns the file id and the headers of an acknowledged write.  assign() returns an id and a server's address.  On a busy machine,
    strace can hold a replica up for the second after which it counts as failed, so only a write that fails for that reason is repeated."""
    def attempt():
        fid, address = assign()
        status, headers, body = ask(address, f'/{fid}{query}', 'PUT', content, BINARY)
        assert status == 201 or headers.get('x-dfs-reason') == 'replicas', (status, headers, body)
        if status == 201:
            return fid, headers
        print(f'# repeated after {body}')
        time.sleep(RETRY_PAUSE_S)
        return None
    return wait_for('an acknowledged write', attempt)


class Strace:
    """System calls of a running process, all its threads."""
    LINE = re.compile(r'^(?:\[pid +)?(\d+)\]? +(\d+\.\d+) (\w+)\((.*)$')

    def __init__(self, pid, calls, directory, extra=()):
        self.path = os.path.join(directory, f'strace-{time.monotonic_ns()}')
        self.p = subprocess.Popen(['strace', '-f', '-ttt', '-y', '-s', '80', '-e', 'trace=' + calls, '-o', self.path, *extra,
                                   '-p', str(pid)], stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True,
                                  start_new_session=True)  # every call waits for it, and with autogroups it thus has its own CPU share
        end = time.monotonic() + PATIENCE_S
        while time.monotonic() < end and self.p.poll() is None:
            traced = []
            for t in os.listdir(f'/proc/{pid}/task'):
                with contextlib.suppress(OSError):  # the thread has ended
                    with open(f'/proc/{pid}/task/{t}/status') as f:
                        traced.append(f'TracerPid:\t{self.p.pid}\n' in f.read())
            if traced and all(traced):
                return
            time.sleep(0.02)
        raise RuntimeError('strace did not attach: ' + (self.p.stderr.read() if self.p.poll() is not None else 'no answer'))

    def stop(self):
        """Ends the trace now, which may be between two steps of a background task.  Returns what until_exit() does."""
        self.p.terminate()
        return self.until_exit()

    def until_exit(self):
        """[(thread, start, call, rest of the line, end)] once the process has exited.  A call that others' lines have interrupted
        is joined again."""
        self.p.wait(PATIENCE_S)
        out, open_calls = [], {}
        with open(self.path, errors='replace') as f:
            for line in f:
                m = re.match(r'^(\d+) +(\d+\.\d+) (.*)$', line.rstrip('\n'))
                if not m:
                    continue
                tid, at, rest = int(m.group(1)), float(m.group(2)), m.group(3)
                again = re.match(r'<\.\.\. (\w+) resumed>(.*)$', rest)
                if again and tid in open_calls:
                    i, start = open_calls.pop(tid)
                    out[i] = (tid, start[0], start[1], start[2] + again.group(2), at)
                    continue
                call = re.match(r'(\w+)\((.*)$', rest)
                if not call:
                    continue
                text = call.group(2)
                if text.endswith('<unfinished ...>'):
                    open_calls[tid] = (len(out), (at, call.group(1), text[:-len('<unfinished ...>')]))
                out.append((tid, at, call.group(1), text, at))
        return out
