"""Where the fields of a file are, for a fault that aims at one.  The formats are those of needle/FORMAT.md."""
import collections
import itertools
import re
from collections.abc import Iterator

from kit import dat
from kit.erasure import formats

Field = tuple[str, range]
Entry = collections.namedtuple('Entry', 'key offset size')  # the size of a deleted file is negative

SUPERBLOCK = {'version': 1, 'placement': 1, 'TTL count': 1, 'TTL unit': 1, 'revision': 2, 'extra length': 2}
CODED_SUPERBLOCK = {**SUPERBLOCK, 'shard set': 8, 'table length': 8, 'zeros': 4, 'checksum': 4}
STUB = {'cookie': 4, 'key': 8, 'size': 4, 'data length': 4, 'checksum': 4, 'timestamp': 8, 'flags': 1, 'date': 5, 'TTL': 2, 'offset': 8,
        'CRC of the record': 4, 'CRC': 4}
FOOTER = {'magic': 8, 'version': 1, 'k': 1, 'm': 1, 'number': 1, 'volume': 4, 'shard set': 8, 'length': 8, 'stub count': 8, 'cluster': 36,
          'TTL': 2, 'collection': 250, 'CRC of the table': 4, 'CRC': 4}
ENTRY, ENTRY_BYTES = {'key': 8, 'offset': 5, 'size': 4}, 17
# (flag, name, bytes of the field's length, bytes of a field without one)
METADATA = (0x02, 'name', 1, 0), (0x04, 'media type', 1, 0), (0x08, 'date', 0, 5), (0x10, 'TTL', 0, 2), (0x20, 'pairs', 2, 0)
WORD_BYTES, HEADER_WORDS = 4, 16


def entries_in(index: bytes) -> list[Entry]:
    def entry(raw: bytes) -> Entry:
        units = raw[12] << 32 | int.from_bytes(raw[8:12], 'big')
        return Entry(int.from_bytes(raw[:8], 'big'), units * 8, int.from_bytes(raw[13:], 'big', signed=True))
    return [entry(index[at:at + ENTRY_BYTES]) for at in range(0, len(index) - ENTRY_BYTES + 1, ENTRY_BYTES)]


def in_sequence(part: str, widths: dict[str, int], at: int) -> Iterator[Field]:
    for (name, width), start in zip(widths.items(), itertools.accumulate(widths.values(), initial=at)):
        if width:
            yield f'{part} {name}', range(start, start + width)


def widths_of(record: dat.Record) -> dict[str, int]:
    widths = {'cookie': 4, 'key': 8, 'size': 4}
    if record.body:
        widths |= {'data length': 4, 'data': len(record.data), 'flags': 1}
        flags = record.body[4 + len(record.data)]
        for flag, name, length_bytes, fixed_bytes in METADATA:
            if flags & flag:
                at = sum(widths.values()) - dat.HEADER.size
                widths[f'{name} length'] = length_bytes
                widths[name] = fixed_bytes or int.from_bytes(record.body[at:at + length_bytes], 'big')
    widths |= {'checksum': 4, 'timestamp': 8}
    return widths | {'padding': 8 - sum(widths.values()) % 8}


def data_file_fields(image: bytes) -> Iterator[Field]:
    yield from in_sequence('superblock', CODED_SUPERBLOCK if formats.set_of(image) else SUPERBLOCK, 0)
    for at in formats.stubs_in(image):
        yield from in_sequence('stub', STUB, at)
    records = list(dat.records_in(image, dat.first_record(image)))
    last = {record.key: record for record in records}
    for record in records:
        if record is last[record.key]:
            yield from in_sequence('tombstone' if record.deletes else 'record', widths_of(record), record.offset)
        else:
            yield 'header of a dead record', range(record.offset, record.offset + dat.HEADER.size)


def unknown_fields(image: bytes) -> Iterator[Field]:
    """The tokens of a text; or else the words that may be a header, and the last, which may be a checksum."""
    if re.fullmatch(rb'[\s!-~]*', image):
        yield from ((f'token {i}', range(*token.span())) for i, token in enumerate(re.finditer(rb'\w+', image)))
        return
    words = [range(at, min(at + WORD_BYTES, len(image))) for at in range(0, len(image), WORD_BYTES)]
    yield from ((f'word {word.start // WORD_BYTES}', word) for word in words[:HEADER_WORDS] + words[-1:])


def fields_of(name: str, image: bytes) -> dict[str, list[range]]:
    """{the name of a field: its bytes in each record that has it}"""
    if name.endswith('.dat'):
        fields = data_file_fields(image)
    elif name.endswith('.idx'):
        fields = (field for i in range(len(image) // ENTRY_BYTES) for field in in_sequence('entry', ENTRY, i * ENTRY_BYTES))
    elif image[-formats.FOOTER.size:].startswith(b'dfsshard'):
        fields = in_sequence('footer', FOOTER, len(image) - formats.FOOTER.size)
    else:
        fields = unknown_fields(image)
    places = collections.defaultdict(list)
    for field, place in fields:
        places[field].append(place)
    return places
