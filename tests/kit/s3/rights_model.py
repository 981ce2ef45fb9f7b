"""Who may read and change which key of the buckets that serve one subvolume.  It knows nothing of inodes or their info: a file has a set of
the (bucket, key) for which a client has made it public."""
import dataclasses

ADMIN, ANONYMOUS, PARTNER = 'admin', 'anonymous', 'partner'
USERS = PARTNER, 'user'
PARTNERS_PREFIX, DENIED_PREFIX, OPEN_TAG = 'out/', 'priv/', 'open'


@dataclasses.dataclass(eq=False)
class File:
    content: bytes
    note: str = None  # its user metadata
    tag: str = None
    public: set = dataclasses.field(default_factory=set)

    def copy(self, keeps_acls=False):
        return dataclasses.replace(self, public=set(self.public) if keeps_acls else set())


class Tree:
    """A key is the name of a top directory, a slash, and a name below that.  The trash of a directory moves with it."""

    def __init__(self, tops):
        self.names, self.trash = {top: {} for top in tops}, {top: {} for top in tops}

    def files(self):
        return {f'{top}/{name}': file for top in sorted(self.names) for name, file in sorted(self.names[top].items())}

    def lost_keys(self):
        return [f'{top}/{name}' for top in sorted(self.trash) for name, files in sorted(self.trash[top].items()) if files]

    def has_links(self, file):
        return list(self.files().values()).count(file) > 1

    def take(self, key):
        top, name = key.split('/', 1)
        return self.names[top].pop(name, None)

    def delete(self, key):
        top, name = key.split('/', 1)
        if file := self.take(key):
            self.trash[top].setdefault(name, []).append(file)

    def withdraw(self, key):
        """Precedes a request that deletes or replaces the key.  Only a file without other links takes its ACLs into the trash."""
        file = self.files().get(key)
        if file and self.has_links(file):
            file.public = {x for x in file.public if x[1] != key}

    def put(self, key, file):
        top, name = key.split('/', 1)
        if self.names[top].get(name) is not file:
            self.delete(key)
            self.names[top][name] = file

    def undo(self, key):
        """A further undo reaches nothing until the key has lost another file."""
        top, name = key.split('/', 1)
        self.put(key, self.trash[top][name].pop())
        self.trash[top][name].clear()

    def rename_top(self, old, new):
        self.names[new], self.trash[new] = self.names.pop(old), self.trash.pop(old)

    def clone(self):
        tree = Tree(self.names)
        for key, file in self.files().items():
            tree.put(key, file.copy())
        return tree

    def set_acl(self, bucket, key, is_public):
        """A file with one name forgets the ACLs of its former ones."""
        file = self.files()[key]
        if not self.has_links(file):
            file.public = {x for x in file.public if x[1] == key}
        (file.public.add if is_public else file.public.discard)((bucket, key))


@dataclasses.dataclass(eq=False)
class Bucket:
    """A bucket that is created again is another one.  With has_policy, everybody may read what has OPEN_TAG, and none of the USERS
    may read or change anything below DENIED_PREFIX."""
    name: str
    tree: Tree
    has_policy: bool = False
    rights: dict = dataclasses.field(default_factory=dict)  # 'none', 'read' or 'write', by the name of a key

    def denies(self, who, key):
        return self.has_policy and who in USERS and key.startswith(DENIED_PREFIX)

    def may_change(self, who, key):
        is_partners = who == PARTNER and self.name == 'site' and key.startswith(PARTNERS_PREFIX)
        return not self.denies(who, key) and (who == ADMIN or is_partners or self.rights.get(who) == 'write')

    def may_read(self, who, key):
        file = self.tree.files()[key]
        is_public = (self, key) in file.public or (self.has_policy and file.tag == OPEN_TAG)
        return not self.denies(who, key) and (self.may_change(who, key) or self.rights.get(who) == 'read' or is_public)
