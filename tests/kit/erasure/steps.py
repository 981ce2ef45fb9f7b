"""Stops a node of a cluster just before a chosen write, flush, rename, unlink or request.  preload/stop_at.c describes the patterns.

    with steps.trap('*; rename *.cpd *') as trap:
        s.encode(volume_id)
        s.wait('the swap', trap.has_sprung)
    trap.node.kill()"""
import contextlib
import os
import pathlib

from kit.system import preload, temp_dir

LINE_BYTES = 1024
DAMAGES = {'kept': lambda data: data, 'emptied': lambda _: b'', 'zeroed': lambda data: bytes(len(data))}


class Trap:
    """Once it is removed, `node` is the node that has stopped in it, or None.  That node counts as frozen, and `call` is its next."""

    def __init__(self, file, nth):
        self.file, self.nth, self.node, self.call = file, nth, None, None

    def has_sprung(self):
        return os.fstat(self.file.fileno()).st_size > self.nth * LINE_BYTES

    def disarm(self):
        """Appends so many lines that no later call is the nth.  Returns that call, or ''."""
        self.file.write(b' ' * LINE_BYTES * self.nth)
        return os.pread(self.file.fileno(), LINE_BYTES, self.nth * LINE_BYTES).decode().partition('; ')[2].strip()


class Steps:
    """Create it after Machines.populate(), and before the nodes start."""

    def __init__(self, cluster):
        self.s, self.path = cluster, pathlib.Path(temp_dir(), 'stop-at')
        self.stop_at = preload('stop_at')
        for node in cluster.everybody():
            self.watch(node)

    def watch(self, node):
        """For a node that is added later."""
        node.env = {**node.env, 'LD_PRELOAD': f"{self.stop_at} {node.env.get('LD_PRELOAD', '')}", 'STOP_AT': str(self.path)}

    @contextlib.contextmanager
    def trap(self, pattern, nth=1):
        """Meanwhile, the node that makes the cluster's nth call of that pattern stops."""
        with open(self.path, 'a+b', buffering=0) as file:
            file.write(f'{nth} {pattern}\n'.ljust(LINE_BYTES).encode())
            trap = Trap(file, nth)
            try:
                yield trap
            finally:
                self.path.unlink()
                trap.call = trap.disarm()
        if trap.call:
            trap.node = self.s.wait(f'a node to stop before {trap.call}', self.stopped).freeze()

    def stopped(self):
        return next((n for n in self.s.everybody() if n.running and not n.frozen and n.proc_status('State') == 'T'), None)


def damage_unflushed(steps, damage):
    """Imitates a power cut: applies one of DAMAGES to the files that these steps write, and never flush."""
    def paths(verb):
        return {x.split(' ', 1)[1] for x in steps if x.startswith(verb)}
    for path in map(pathlib.Path, paths('write') - paths('flush')):
        if path.is_file():
            path.write_bytes(DAMAGES[damage](path.read_bytes()))
