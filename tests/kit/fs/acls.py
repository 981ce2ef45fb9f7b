"""POSIX ACLs as the values of their xattrs."""
import errno
import os
import struct

ACCESS, DEFAULT = 'system.posix_acl_access', 'system.posix_acl_default'
TAGS, NAMED_TAGS = {'u': 1, 'g': 4, 'm': 16, 'o': 32}, {'u': 2, 'g': 8}


def encode(text):
    """The text has octal rights, as in 'u::6 u:4001:4 g::0 m::4 o::0'."""
    value = struct.pack('<I', 2)
    for kind, number, rights in (entry.split(':') for entry in text.split()):
        value += struct.pack('<HHi', NAMED_TAGS[kind] if number else TAGS[kind], int(rights), int(number or -1))
    return value


def set_acl(path, text, name=ACCESS):
    """An empty text removes it."""
    os.setxattr(path, name, encode(text))


def get_acl(path, name=ACCESS):
    """The value, or None."""
    try:
        return os.getxattr(path, name)
    except OSError as e:
        if e.errno != errno.ENODATA:
            raise
    return None
