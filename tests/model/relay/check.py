#!/usr/bin/env python3
"""Checks that the rules of gateway/fs/relay/DESIGN.md hold in each scene of both models, and that each mistake is caught.
`permits.py list` names the mistakes of a model, and `permits.py MISTAKE` prints how one goes wrong.

The models assume that seals and proofs cannot be forged, that a transaction is atomic and needs the lease, and that a late
needle is deleted again.  They leave out routes, memory, refunds, the drift of clocks, transfers under way, the age of the
label, and earlier releases.  Their bounds are one rotation, one takeover, two keys, two relays and one batch."""
import os
import sys

sys.path.insert(1, os.path.dirname(os.path.dirname(sys.path[0])))
from kit.checks import Checks
from kit.system import run

TIMEOUT_S = 600


def output_of(model, argument):
    return run([sys.executable, os.path.join(sys.path[0], model), argument], TIMEOUT_S)[1]


checks = Checks()
for model in 'permits.py', 'writes.py':
    for scene in output_of(model, 'scenes').split():
        output = output_of(model, scene)
        checks.ok(f'{model} holds in the scene {scene}', output.startswith('holds'), output)
    for line in output_of(model, 'list').splitlines():
        mistake = line.split()[0]
        output = output_of(model, mistake)
        checks.ok(f'{model} catches {mistake}', output.startswith('BROKEN'), output)
checks.done()
