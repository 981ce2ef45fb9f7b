"""What a file bucket must contain after changes by S3 and by mounts.  The paths of directories end with a slash, as their keys do."""
import dataclasses


@dataclasses.dataclass(frozen=True)
class File:
    """`etag` is None unless the content is as S3 has uploaded it.  `note` is its user metadata, and `tag` the value of its tag."""
    content: bytes
    etag: str = None
    note: str = None
    tag: str = None


def parent_of(key):
    """'' stands for the root."""
    return key[:key.rstrip('/').rfind('/') + 1]


class Tree:
    """`directories` tells for each whether it has a key, and so is not implicit."""

    def __init__(self, files=(), directories=()):
        self.files, self.directories = dict(files), dict(directories)

    def copy(self):
        return Tree(self.files, self.directories)

    def keys(self):
        return sorted([*self.files, *(path for path, has_key in self.directories.items() if has_key)])

    def entries(self, directory):
        return sorted(x for x in [*self.files, *self.directories] if parent_of(x) == directory)

    def conflicts(self, key):
        return key + '/' in self.directories or any(key.startswith(other + '/') for other in self.files)

    # ---- changes by S3 ----

    def put(self, key, file=None):
        """The key of a directory has no file."""
        if file:
            self.files[key] = file
        else:
            self.directories[key] = True
        while key := parent_of(key):
            self.directories.setdefault(key, False)

    def delete(self, key):
        if key in self.directories:
            self.directories[key] = False
        elif self.files.pop(key, None):
            key = parent_of(key)
        while self.directories.get(key) is False and not self.entries(key):
            del self.directories[key]
            key = parent_of(key)

    # ---- changes by a mount ----

    def touch_parent(self, path):
        self.directories[parent_of(path)] = True

    def write(self, path, content):
        if path not in self.files:
            self.touch_parent(path)
        self.files[path] = File(content, tag=self.files.get(path, File(b'')).tag)

    def mkdir(self, path):
        self.directories[path] = True
        self.touch_parent(path)

    def remove(self, path):
        del (self.files if path in self.files else self.directories)[path]
        self.touch_parent(path)

    def rename(self, path, new_path):
        if path in self.files:
            self.files[new_path] = self.files.pop(path)
        else:
            for table in self.files, self.directories:
                for old in [x for x in table if x.startswith(path)]:
                    table[new_path + old.removeprefix(path)] = table.pop(old)
            self.directories[new_path] = True
        self.touch_parent(path)
        self.touch_parent(new_path)
