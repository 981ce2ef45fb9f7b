#!/usr/bin/env python3
"""Measures what the encryption with the cluster key costs large writes of S3, a mount and a disk on three nodes, against -plainContent.
It needs root, FUSE, loop devices and an idle machine.  bench/DESIGN.md has the method."""
import argparse
import contextlib
import os
import statistics
import sys

import large_writes_rows as rows
from large_writes import measure
from production_site import Testbed
from production_systems import DfsFast
from kit.system import has_namespaces

ROWS = [rows.S3_PUT, *(x for x in rows.SETUPS['gateways'] if x.name in ('mount', 'disk-1m'))]


class Encrypted(DfsFast):
    """It has a generated cluster key, and no certificates.  The mount and the NBD gateway have that key too."""
    has_tls = False
    added: tuple[str, ...] = ()

    def node_options(self, _machine) -> list[str]:
        return [*self.added]

    def sharing_options(self, disk: str) -> list[str]:
        return [*super().sharing_options(disk), *self.added]

    def mount_command(self) -> list[str]:
        *argv, name = super().mount_command()
        return [*argv, *self.added, name]


class Plain(Encrypted):
    added = ('-plainContent',)


def cell(figures: list[dict[str, float]]) -> str:
    rates, cpu = [x['rate'] for x in figures], statistics.median(x['cpu'] for x in figures)
    return f'{statistics.median(rates):,.0f} ({min(rates):,.0f} to {max(rates):,.0f}); {cpu:.2f}'


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('--build', default='build/release', type=os.path.abspath)
    parser.add_argument('--rounds', type=int, default=3)
    parser.add_argument('--scale', type=float, default=1, help='multiplies the length of the loads')
    o = parser.parse_args()
    o.dfs, o.server_option, o.mount_option = os.path.join(o.build, 'dfs'), [], []
    if not has_namespaces():
        sys.exit('this benchmark needs root')
    figures = {(row.name, kind): [] for row in ROWS for kind in (Encrypted, Plain)}
    with contextlib.ExitStack() as stack:
        site = Testbed(stack, os.path.join(o.build, 'tests/bench/raid10'), 1)
        for number in range(o.rounds):
            for kind in (Encrypted, Plain) if number % 2 == 0 else (Plain, Encrypted):
                site.erase(False)
                with kind(site, o) as system:
                    system.start()
                    for row in ROWS:
                        figures[row.name, kind].append(measure(system, row, o.scale))
        site.erase(False)
    print(f'MiB/s as the median of {o.rounds} rounds (and the range); CPU seconds for each GiB\n')
    print('| load | encrypted | `-plainContent` |\n| --- | --- | --- |')
    for row in ROWS:
        print(f'| {row.title} | {cell(figures[row.name, Encrypted])} | {cell(figures[row.name, Plain])} |')


if __name__ == '__main__':
    main()
