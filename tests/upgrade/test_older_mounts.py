#!/usr/bin/env python3
"""A mount of the last release works on a new file system beside two of this program, of which one has `-o writeback`.  They keep the
rules of the nemesis for file systems (kit/fs/faults.py) under the faults of mounts and holders.
key: none, because the nemesis reads the journals' registers, and the scripts of this directory send no proofs.
tier: slow
sim: yes"""
import os
import sys

sys.path.insert(1, os.path.dirname(sys.path[0]))
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.fs.faults import BufferingNemesis, FsRig, test_program
from kit.network import make_network
from kit.release import released_program_with_mount

o = arguments(__doc__)
checks = Checks()


class MixedNemesis(BufferingNemesis):
    """The first mount buffers, and the last is the older one."""

    def opponents(self):
        return [self.pick([self.rig.mounts[i]]) for i in (0, -1)]


FAULTS = [MixedNemesis.kill_mount, MixedNemesis.freeze_mount, MixedNemesis.cut_off_mount, MixedNemesis.kill_gateways,
          MixedNemesis.take_lock_from_mount, MixedNemesis.change_what_a_mount_has_leased, MixedNemesis.kill_mount_with_backlog,
          MixedNemesis.kill_holder_of_backlog, MixedNemesis.outwait_backlog]


def beside_the_last_release(c):
    driver = test_program(released_program_with_mount(), 'mount_driver')
    with make_network() as network, FsRig(o.dfs, network, '002', buffering=[1]) as rig:
        older = rig.mounts[-1].kill()
        older.program = driver
        older.up()
        MixedNemesis(rig, seed_of('nemesis')).report(c, FAULTS, 0, None)


run_cases(checks, [beside_the_last_release])
checks.done()
