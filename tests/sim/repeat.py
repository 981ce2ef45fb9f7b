#!/usr/bin/env python3
"""Runs each simulated script twice with one seed, and compares the schedules.  The second run is beside a busy loop, and has another path
of the tree and another environment."""
import argparse
import concurrent.futures
import os
import re
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
import steps
from kit.checks import Checks
from kit.system import ROOT, busy_loops, run, temp_dir

LIMIT_S = 1200


def schedules_of(scripts: list[steps.Step], root: str, env: dict[str, str]) -> list[tuple[int, list[str]]]:
    """Returns the exit status and the hash of each script."""
    def schedule_of(step):
        interpreter, path, *arguments = step.argv
        status, output = run([interpreter, os.path.join(root, os.path.relpath(path, ROOT)), *arguments], LIMIT_S, root, env)
        if status != 0:
            print(f'# {step.name} has failed:', *re.findall(r'^FAIL.*', output, re.M), sep='\n#   ', flush=True)
        return status, re.findall(r'^# simulation: .* schedule (\w+)$', output, re.M)[-1:]
    with concurrent.futures.ThreadPoolExecutor(os.cpu_count()) as pool:
        return list(pool.map(schedule_of, scripts))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('--dfs', default=os.path.join(ROOT, 'dfs'))
    parser.add_argument('--only', default='', help='a part of the names of the scripts')
    o, checks = parser.parse_args(), Checks()
    scripts = [s for s in steps.integration_steps(ROOT, os.path.abspath(o.dfs), '', {}, 'full') if s.only_computes and o.only in s.name]
    if not scripts:
        parser.error('no simulated script matches')
    other_root = os.path.join(temp_dir(), 'tree')
    os.symlink(ROOT, other_root)
    first = schedules_of(scripts, ROOT, {'PYTHONUNBUFFERED': ''})
    with busy_loops(1):
        second = schedules_of(scripts, other_root, {'PYTHONUNBUFFERED': '1', 'PADDING': 'x' * 777})
    for script, one, other in zip(scripts, first, second):
        checks.ok(script.name, one == other and one[0] == 0 and one[1], f'exit statuses and hashes: {one}, {other}')
    checks.done()


if __name__ == '__main__':
    main()
