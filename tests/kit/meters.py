"""Loads that count their own bytes and operations, so that a test needs no figure of dfs.

    with Meter([lambda: len(disk.read(0, 4096))]) as meter:
        time.sleep(3)
        bytes_per_s, iops = meter.measure(10)"""
import threading
import time
from collections.abc import Callable, Iterable


class Meter:
    """Repeats each step on a thread of its own.  A step is one operation, and returns its bytes.  One that fails ends its thread."""

    def __init__(self, steps: Iterable[Callable[[], int]]):
        self.done: list[tuple[float, int]] = []
        self.errors: list[Exception] = []
        self.is_stopping = False
        self.threads = [threading.Thread(target=self.repeat, args=[step], daemon=True) for step in steps]

    def __enter__(self):
        for thread in self.threads:
            thread.start()
        return self

    def __exit__(self, *_):
        self.stop()

    def stop(self) -> None:
        """Waits for the steps that are under way."""
        self.is_stopping = True
        for thread in self.threads:
            thread.join()

    def repeat(self, step):
        try:
            while not self.is_stopping:
                moved = step()
                self.done.append((time.monotonic(), moved))
        except Exception as error:
            self.errors.append(error)

    def rates(self, began: float, ended: float) -> tuple[float, float]:
        """The bytes and the operations per second between two times of time.monotonic()."""
        moved = [count for at, count in self.done if began < at <= ended]
        return sum(moved) / (ended - began), len(moved) / (ended - began)

    def measure(self, seconds: float) -> tuple[float, float]:
        """The same from now on."""
        began = time.monotonic()
        time.sleep(seconds)
        return self.rates(began, time.monotonic())


def seconds_of(action: Callable[[], object]) -> float:
    began = time.monotonic()
    action()
    return time.monotonic() - began
