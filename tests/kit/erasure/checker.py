"""The rules that hold for coded volumes in addition to those of kit/checker.py.  Nothing here talks to a server."""
import collections

from kit import checker
from kit.checker import Finding

# A shard set on the disks.  `holders` has (shard number, server, failure domain) for each file, and `faults` is that of formats.ShardSet.
StoredSet = collections.namedtuple('StoredSet', 'id volume parity holders faults')
Use = collections.namedtuple('Use', 'volume server shard_set')


class CodedHistory(checker.History):
    def __init__(self):
        super().__init__()
        self.survive = 1  # the number of failure domains that every policy of the run may lose
        self.shard_sets, self.uses = [], []  # at the end


def broken_shard_sets(h):
    """every shard set that a replica uses is complete, and its shards agree"""
    stored = {x.id: x for x in h.shard_sets}
    for use in h.uses:
        if faults := stored[use.shard_set].faults if use.shard_set in stored else ['no server has a shard']:
            yield Finding(f'volume {use.volume} on {use.server} uses {use.shard_set}: {faults}', volume=use.volume)


def misplaced_shards(h):
    """every shard set survives the loss of as many domains as its policy claims"""
    for x in h.shard_sets:
        per_domain = collections.Counter(domain for _, _, domain in x.holders)
        if x.parity and sum(count for _, count in per_domain.most_common(h.survive)) > x.parity:
            yield Finding(f'shard set {x.id} of volume {x.volume} is on {x.holders}', volume=x.volume)


def surplus_shards(h):
    """no shard is left that no replica uses, and none is stored twice"""
    used = {use.shard_set for use in h.uses}
    for x in h.shard_sets:
        if x.id not in used or len({number for number, _, _ in x.holders}) < len(x.holders):
            yield Finding(f'shard set {x.id} of volume {x.volume} is on {x.holders}', volume=x.volume)


def unconverted(h):
    """the replicas of a volume all use the same shard set, or none"""
    uses = {(use.volume, use.server): use.shard_set for use in h.uses}
    for v in h.volumes:
        if len(set((found := {c.server: uses.get((v.id, c.server)) for c in v.replicas}).values())) > 1:
            yield Finding(f'volume {v.id} uses {found}', volume=v.id)


SHARD_RULES = (broken_shard_sets, misplaced_shards, surplus_shards, unconverted)
