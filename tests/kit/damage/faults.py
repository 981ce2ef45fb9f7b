"""The faults of one file, and the choice of that file among all that a node has."""
import collections
import math
import os
import pathlib
import random
import re

from kit import simulation
from kit.damage.layouts import fields_of

BLOCK_BYTES = 4096


def kind_of(name: str) -> str:
    """The name of a file without its volume, its ids and its times, such as data/B.dat or data/dfs.shards/N.N."""
    return re.sub(r'\b(?=[a-f]*\d)[0-9a-f]{2,}\b', 'N', re.sub(r'(?<=[/-])[a-z][\w@-]*_\d+(?=\.)', 'B', name))


class Fault:
    """`image` is the content of the file, and `earlier` has its different earlier contents.  `detail` says where the fault has struck."""
    weight = 1
    is_latent = True  # only a read of the damaged bytes can show it
    looks_torn = True  # a power cut during a write could leave the same
    bad_file: simulation.BadFile | None = None

    def __init__(self, path: pathlib.Path, earlier: list[bytes], rng: random.Random):
        self.path, self.image, self.rng, self.detail = path, path.read_bytes(), rng, ''
        self.earlier = [image for image in earlier if image != self.image]
        self.used_bytes = len(self.image.rstrip(b'\0'))

    def is_possible(self) -> bool:
        return self.used_bytes > 0

    def damaged_image(self) -> bytes:
        raise NotImplementedError

    def strike(self) -> None:
        """The file keeps its inode and its time."""
        before, image = self.path.stat(), self.damaged_image()
        with open(self.path, 'r+b') as f:
            f.write(image)
            f.truncate()
        os.utime(self.path, ns=(before.st_atime_ns, before.st_mtime_ns))

    def end(self) -> None:
        """The disk returns no more errors."""
        if self.bad_file:
            self.bad_file.close()
        self.bad_file = None

    def any_byte(self) -> int:
        """The start and the end of a file decide most."""
        return self.rng.choice([0, self.rng.randrange(self.used_bytes), self.used_bytes - 1, self.used_bytes - 1])

    def any_block(self) -> slice:
        start = self.any_byte() // BLOCK_BYTES * BLOCK_BYTES
        self.detail = f'at {start} of {len(self.image)} bytes'
        return slice(start, min(start + BLOCK_BYTES, len(self.image)))


class ZeroedBlock(Fault):
    weight = 2

    def filling(self, count: int) -> bytes:
        return bytes(count)

    def damaged_image(self) -> bytes:
        block = self.any_block()
        return self.image[:block.start] + self.filling(block.stop - block.start) + self.image[block.stop:]


class JunkBlock(ZeroedBlock):
    def filling(self, count: int) -> bytes:
        return self.rng.randbytes(count)


class FlippedBit(Fault):
    weight = 2

    def aim(self) -> int:
        return self.rng.randrange(self.used_bytes)

    def damaged_image(self) -> bytes:
        at, bit = self.aim(), self.rng.randrange(8)
        field = next((name for name, places in fields_of(self.path.name, self.image).items() if any(at in x for x in places)), 'no field')
        self.detail = f'{field}, bit {bit} of byte {at} of {len(self.image)}'
        self.looks_torn = field.endswith((' data', ' length', ' size', ' checksum'))
        return self.image[:at] + bytes([self.image[at] ^ 1 << bit]) + self.image[at + 1:]


class FlippedField(FlippedBit):
    """`wanted_field` limits the choice.  The low byte of a number gives a plausible value, and the last record has no successor
    that would contradict it, so these are preferred."""
    weight, wanted_field = 6, ''

    def fields(self) -> dict[str, list[range]]:
        return {name: places for name, places in fields_of(self.path.name, self.image).items() if re.search(self.wanted_field, name)}

    def is_possible(self) -> bool:
        return super().is_possible() and bool(self.fields())

    def aim(self) -> int:
        places = self.rng.choice(list(self.fields().values()))
        place = self.rng.choice([places[-1], self.rng.choice(places)])
        return self.rng.choice([place[-1], self.rng.choice(place)])


class Truncation(Fault):
    """Where a field begins, a record may begin too, so that no torn record is left."""
    weight, is_latent = 2, False

    def damaged_image(self) -> bytes:
        starts = [place.start for name, places in fields_of(self.path.name, self.image).items() for place in places
                  if name.endswith((' cookie', 'entry key'))]
        length = self.rng.choice([self.any_byte(), self.rng.choice(starts[-4:] or [self.used_bytes // 2])])
        self.detail = f'to {length} of {len(self.image)} bytes'
        return self.image[:length]


class MissingFile(Fault):
    weight, is_latent = 2, False

    def is_possible(self) -> bool:
        return True

    def strike(self) -> None:
        self.path.unlink()


class OlderFile(Fault):
    weight, is_latent = 3, False

    def is_possible(self) -> bool:
        return bool(self.earlier)

    def damaged_image(self) -> bytes:
        number = self.rng.choice([len(self.earlier) - 1, self.rng.randrange(len(self.earlier))])
        self.detail = f'version {number + 1} of {len(self.earlier)}, with {len(self.earlier[number])} instead of {len(self.image)} bytes'
        return self.earlier[number]


class UnreadableBlock(Fault):
    looks_torn = False

    def strike(self) -> None:
        block = self.any_block()
        self.bad_file = simulation.BadFile(self.path, ['reads fail', 'a write heals'], block.start, block.stop)


class UnreadableFile(Fault):
    looks_torn, failing = False, 'reads fail'

    def strike(self) -> None:
        self.bad_file = simulation.BadFile(self.path, [self.failing])


class UnwritableFile(UnreadableFile):
    def strike(self) -> None:
        self.failing = self.detail = self.rng.choice(['writes fail', 'flushes fail'])
        super().strike()


FAULTS = {re.sub(r'\B([A-Z])', r'_\1', kind.__name__).lower(): kind for kind in (
    ZeroedBlock, JunkBlock, FlippedBit, FlippedField, Truncation, MissingFile, OlderFile, UnreadableBlock, UnreadableFile, UnwritableFile)}


def choose_file(faults: dict[str, Fault], rng: random.Random) -> str:
    """Returns a key of {name of a file: its fault}.  Half of the time all kinds are equally likely, and otherwise the larger ones, which
    have more that can go wrong, are preferred."""
    kinds = collections.defaultdict(list)
    for name in faults:
        kinds[kind_of(name)].append(name)
    sizes = [math.sqrt(1 + sum(faults[name].used_bytes for name in names)) for names in kinds.values()]
    return rng.choice(rng.choices(list(kinds.values()), rng.choice([None, sizes]))[0])
