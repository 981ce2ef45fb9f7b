"""Disks that a script mounts, unmounts and exchanges.  It needs root."""
import contextlib
import os

from kit.network import sh
from kit.system import run, small_disk, temp_dir


class Bays(contextlib.ExitStack):
    """Mount points, each of which begins with a disk.  A disk is a file system that keeps its files while it is not mounted."""

    def __init__(self, count: int):
        super().__init__()
        top = os.path.realpath(temp_dir())
        self.points, self.disks = [os.path.join(top, f'disk{i}') for i in range(count)], [None] * count
        for i, point in enumerate(self.points):
            os.mkdir(point)
            self.mount(i)
            self.callback(run, ['umount', '-l', point])

    def mount(self, i: int, disk: str | None = None) -> None:
        self.disks[i] = disk or self.enter_context(small_disk('200m'))
        sh('mount', '--bind', self.disks[i], self.points[i])

    def unmount(self, i: int) -> str:
        sh('umount', '-l', self.points[i])
        return self.disks[i]

    def exchange(self, i: int, k: int) -> None:
        first, second = self.unmount(i), self.unmount(k)
        self.mount(i, second)
        self.mount(k, first)

    def dirs(self, below: str = 'dfs') -> list[str]:
        return [os.path.join(point, below).rstrip('/') for point in self.points]

    def files(self, i: int) -> list[str]:
        return os.listdir(self.points[i])
