"""Finds out from the files alone whether a DamageSite has full redundancy."""
import collections
import contextlib
import pathlib

from kit import dat
from kit.damage.layouts import entries_in
from kit.damage.site import DamageNode, DamageSite
from kit.erasure import formats
from kit.erasure.files import shards_of

REPLICAS, CODED_REPLICAS = 3, 2
Defect = collections.namedtuple('Defect', 'node stem text')  # `stem` is the name of the files without their suffix


def live_records(path: pathlib.Path, table_end: int) -> dict[int, bytes]:
    """{key: its stub, or its record without the padding}, as the index finds them.  Key 0 is that of filler records."""
    image, index = path.read_bytes(), b''
    with contextlib.suppress(FileNotFoundError):
        index = path.with_suffix('.idx').read_bytes()

    def length(offset: int, size: int) -> int:
        return formats.STUB.size if offset < table_end else dat.HEADER.size + size + dat.TRAILER.size
    last = {entry.key: entry for entry in entries_in(index)}
    return {key: image[offset:offset + length(offset, size)] for key, offset, size in last.values() if key and offset and size >= 0}


def settings_of(image: bytes) -> bytes:
    """The version, placement and TTL of a .dat.  A TTL without a count or a valid unit is none, and the scrub leaves it as it is."""
    has_ttl = len(image) >= 4 and image[2] != 0 and 1 <= image[3] <= 6
    return image[:4] if has_ttl else image[:2]


def compare(model: pathlib.Path, other: pathlib.Path) -> str:
    """How a replica differs from an intact one, or ''."""
    images = model.read_bytes(), other.read_bytes()
    if settings_of(images[0]) != settings_of(images[1]):
        return f'its superblock begins with {images[1][:4].hex()} instead of {images[0][:4].hex()}'
    want, got = (live_records(path, dat.first_record(image)) for path, image in zip((model, other), images))
    keys = [f'{key:x}' for key in sorted({*want, *got}) if want.get(key) != got.get(key)]
    return f'the records of the keys {keys[:5]} differ' if keys else ''


def defects_of(site: DamageSite, victim: DamageNode, unreadable: pathlib.Path | None) -> list[Defect]:
    """The replicas of the other nodes are the measure."""
    replicas, defects = collections.defaultdict(dict), []
    nodes = sorted(site.nodes, key=lambda node: node is victim)
    for node in nodes:
        for path in node.dats().values():
            replicas[path.stem][node] = path
    shards = [shard for node in nodes for shard in shards_of(node)]
    for stem, paths in replicas.items():
        model = next(iter(paths.values()))
        set_id = formats.set_of(model.read_bytes())
        if len(paths) < (CODED_REPLICAS if set_id else REPLICAS):
            defects.append(Defect(next(node for node in nodes[::-1] if node not in paths), stem, f'only {list(paths)} have replicas'))
        defects += [Defect(node, stem, text) for node, path in paths.items() if (text := compare(model, path))]
        if set_id:
            defects += [Defect(victim, set_id, text) for text in formats.ShardSet([x for x in shards if x.set_id == set_id]).faults]
    if unreadable in [*victim.dats().values(), *(shard.path for shard in shards)]:
        defects.append(Defect(victim, unreadable.stem, 'it cannot be read'))
    return defects
