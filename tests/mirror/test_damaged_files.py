#!/usr/bin/env python3
"""One file of a backup is damaged.  A restore then gives the latest data, or says what it lacks.  Each kind of file in a used backup gets a
fault that the seed draws; FILE and FAULT in the environment are regular expressions that limit this.
sim: yes"""
import os
import random
import re
import shutil
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from kit.backup.mirror import Mirror, RestoreFailed, files_of
from kit.backup.modes import in_both_modes
from kit.backup.stores import BackedUpStore, Disk, content_of
from kit.checks import Checks, arguments, run_cases, seed_of
from kit.damage.faults import FAULTS, kind_of
from kit.nbd import Gateway

o = arguments(__doc__)
seed = seed_of('mirror/test_damaged_files')
ITEMS = range(3)
ADMITS_OLDER_DATA = r'dfs\.points/'


def images_in(directory):
    return {str(path.relative_to(directory)): path.read_bytes() for path in sorted(directory.rglob('*')) if path.is_file()}


def copy_of(mirror):
    copy = Mirror(o.dfs, mirror.masters)
    shutil.copytree(mirror.path, copy.path)
    return copy


def use(b, rng):
    """Makes a run after each item of the disk, and after each change of the blobs.  Returns (the blobs, the backup's files after each run)."""
    blobs, history = {}, []
    for number in ITEMS:
        b.store.write([number])
        if blobs:
            blobs[fid := next(iter(blobs))] = rng.randbytes(3000)
            b.cluster.wait('an overwrite', lambda fid=fid: b.server.write(fid, blobs[fid]) == 201)
        blobs[b.cluster.put(content_of(number), '000', 'collection=plain')] = content_of(number)
        b.must()
        history.append(images_in(b.mirror.path))
    return blobs, history


def strike(directory, kind, history, rng):
    """Returns the fault, or None if there is none for this kind."""
    faults = [fault(directory / name, [images[name] for images in history if name in images], rng)
              for name in history[-1] if kind_of('/' + name) == kind
              for fault_name, fault in FAULTS.items() if re.search(os.environ.get('FAULT', ''), fault_name)]
    faults = [fault for fault in faults if fault.is_possible()]
    if not faults:
        return None
    fault = rng.choices(faults, [fault.weight for fault in faults])[0]
    fault.strike()
    return fault


def judge_restore(mirror, blobs):
    """Returns what is wrong, or ''."""
    try:
        with mirror.restored() as cluster, Gateway(o.dfs, cluster.masters).start() as gateway:
            if re.search(ADMITS_OLDER_DATA, cluster.said):
                return ''
            if files_of(cluster, blobs) != blobs:
                return 'blobs are wrong after: ' + cluster.said
            with gateway.attach('vm') as disk:
                is_current = all(disk.read(2 * x * len(content_of(x)), len(content_of(x))) == content_of(x) for x in ITEMS)
            return '' if is_current else 'the disk is wrong after: ' + cluster.said
    except RestoreFailed as e:
        return '' if str(e).strip() else 'the restore fails without a message'


def a_restore_is_right_or_says_what_it_lacks(c, mode):
    rng = random.Random(f'{seed} {mode}')
    with BackedUpStore(o.dfs, mode, Disk) as b:
        blobs, history = use(b, rng)
        for kind in sorted({kind_of('/' + name) for name in history[-1] if re.search(os.environ.get('FILE', ''), name)}):
            copy = copy_of(b.mirror)
            if fault := strike(copy.path, kind, history, rng):
                wrong = judge_restore(copy, blobs)
                fault.end()
                c.ok(f'{type(fault).__name__} in {fault.path.name} ({fault.detail})', not wrong, wrong)


checks = Checks()
run_cases(checks, in_both_modes(a_restore_is_right_or_says_what_it_lacks))
checks.done()
