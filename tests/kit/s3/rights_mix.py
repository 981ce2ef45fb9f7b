"""Random requests of several keys, calls on a mount, and commands of an operator, on the buckets of the subvolume team/web.  After each
step, all that every key and the anonymous client can read and change is compared with rights_model.py.  It needs the simulation."""
import collections
import contextlib
import os
import random
import time

from kit.backup.mirror import Mirror
from kit.fs.faults import DrivenMount
from kit.s3.client import tagging
from kit.s3.rights_model import ADMIN, ANONYMOUS, DENIED_PREFIX, OPEN_TAG, PARTNER, PARTNERS_PREFIX, USERS, Bucket, File, Tree
from kit.s3.rights_trash import TrashSteps
from kit.s3.sts import allow, deny, policy, set_policy
from kit.system import temp_dir
from kit.tokens import write_private

SOURCE = 'team/web'
TOPS, NAMES = ('pub', 'out', 'priv', 'tmp'), ('a', 'b', 'd/a')  # one of the tops is always free
CACHE_S = 3  # after which a gateway has seen new rights and settings


class Violation(Exception):
    pass


class RightsMix(contextlib.ExitStack):
    """`server` is a running FileBucketServer.  A step raises Violation if the cluster and the model disagree."""

    def __init__(self, server, seed):
        super().__init__()
        self.server, self.must, self.rng = server, server.must, random.Random(seed)
        self.tree, self.buckets, self.clones = Tree(TOPS[:-1]), {}, {}
        self.history, self.counts = [], collections.Counter()

    def start(self):
        for name in 'team', SOURCE:
            self.must('fs', 'create', name)
        keys = {name: self.server.new_key(name) for name in USERS}
        self.clients = {name: self.enter_context(self.server.client(key)) for name, key in (keys | {ANONYMOUS: None}).items()}
        self.admin = self.clients[ADMIN] = self.enter_context(self.server.client())
        set_policy(self.server, PARTNER, allow('s3:*', f'site/{PARTNERS_PREFIX}*'))
        key_file = write_private(os.path.join(temp_dir(), 'key'), self.must('fs', 'key', 'new', SOURCE, '-keyFile', '-'))
        mount = DrivenMount(self.server, SOURCE, {'MOUNT_KEY_FILE': key_file})
        self.callback(mount.abort)
        mount.up()
        self.calls = self.enter_context(contextlib.closing(mount.connect()))
        for top in self.tree.names:
            self.calls.mkdir(top)
            self.calls.mkdir(top + '/d')
        self.create_bucket('site')
        self.create_bucket('also', has_policy=True)
        self.change_right()
        self.trash, self.backup = TrashSteps(self), Mirror(self.server.dfs, self.server.masters)

    def note(self, text):
        self.history.append(text)

    def expect(self, what, got, wanted):
        if got != wanted:
            raise Violation(f'{what}: got {got!r}, want {wanted!r}, after\n  ' + '\n  '.join(self.history[-25:]))

    # ---- choices ----

    def unique(self):
        return f'n{len(self.history)}'

    def all_keys(self):
        return [f'{top}/{name}' for top in sorted(self.tree.names) for name in NAMES]

    def any_file(self, is_wanted=lambda file: file.public):
        """Most often one that is wanted."""
        while len(self.tree.files()) < 2:
            self.put()
        files = self.tree.files()
        wanted = [key for key in files if is_wanted(files[key])]
        return self.rng.choice(wanted if wanted and self.rng.random() < 0.8 else list(files))

    def free_key(self):
        if not set(self.all_keys()) - set(self.tree.files()):
            self.delete()
        return self.rng.choice([key for key in self.all_keys() if key not in self.tree.files()])

    def any_signer(self, key, what):
        """Returns a bucket, and a client that may change the key in it."""
        allowed = [(bucket, who) for bucket in self.buckets.values() for who in self.clients
                   if bucket.tree is self.tree and bucket.may_change(who, key)]
        bucket, who = self.rng.choices(allowed, [1 if who == ADMIN else 3 for _, who in allowed])[0]
        self.note(f'{who}: {what} {bucket.name}/{key}')
        return bucket, self.clients[who]

    def any_metadata(self, bucket, key, content):
        """Returns the headers of an upload, and the file that it creates."""
        file = File(content, self.unique(), self.rng.choice([OPEN_TAG, 'closed', 'closed']))
        headers = {'x-amz-meta-note': file.note, 'x-amz-tagging': 't=' + file.tag}
        if self.rng.random() < 0.7:
            headers['x-amz-acl'] = 'public-read'
            file.public.add((bucket, key))
        self.history[-1] += f' with {headers}'
        return headers, file

    # ---- the comparison ----

    def verify_key(self, bucket, key, file):
        for who, client in self.clients.items():
            response = client.get(bucket.name, key)
            got = response.status, response.status == 200 and (response.body, response.headers.get('x-amz-meta-note'))
            may_read = bucket.may_read(who, key)
            self.expect(f'{who} reads {bucket.name}/{key}', got, (200, (file.content, file.note)) if may_read else (403, False))
            self.counts['anonymous reads by an ACL'] += who == ANONYMOUS and may_read and (bucket, key) in file.public
        self.counts['ACLs of another key or bucket'] += bool(file.public - {(bucket, key)})
        self.expect(f'the tag of {bucket.name}/{key}', self.admin.get(bucket.name, key, tagging='').must().text('TagSet/Tag/Value'), file.tag)
        for who in ANONYMOUS, *USERS:  # the condition never holds, so nothing changes
            status = self.clients[who].delete(bucket.name, key, {'if-match': '"0"'}).status
            self.expect(f'{who} changes {bucket.name}/{key}', status == 412, bucket.may_change(who, key))

    def verify(self):
        for bucket in self.buckets.values():
            files = bucket.tree.files()
            self.expect(f'the keys of {bucket.name}', [key for key in self.admin.keys(bucket.name) if not key.endswith('/')], sorted(files))
            for key, file in files.items():
                self.verify_key(bucket, key, file)
        self.trash.verify()

    # ---- requests ----

    def put(self):
        key = self.rng.choice(self.all_keys())
        bucket, client = self.any_signer(key, 'uploads')
        headers, file = self.any_metadata(bucket, key, self.unique().encode())
        if self.rng.random() < 0.3:
            client.put_multipart(bucket.name, key, [file.content], headers)
        else:
            client.put(bucket.name, key, file.content, headers).must()
        self.tree.withdraw(key)
        self.tree.put(key, file)

    def delete(self):
        key = self.any_file()
        bucket, client = self.any_signer(key, 'deletes')
        client.delete(bucket.name, key).must()
        self.tree.withdraw(key)
        self.tree.delete(key)

    def copy(self):
        source, key = self.any_file(), self.free_key()
        if source in self.tree.files():
            self.note(f'copy site/{source} to {key}')
            self.admin.copy('site', key, 'site', source).must()
            self.tree.put(key, self.tree.files()[source].copy())

    def copy_onto_itself(self):
        key = self.any_file(self.tree.has_links)
        old = self.tree.files()[key]
        bucket, client = self.any_signer(key, 'replaces the metadata of')
        headers, file = self.any_metadata(bucket, key, old.content)
        directives = {'x-amz-metadata-directive': 'REPLACE', 'x-amz-tagging-directive': 'REPLACE'}
        client.copy(bucket.name, key, bucket.name, key, headers | directives).must()
        if self.tree.has_links(old):
            self.tree.withdraw(key)
            self.tree.put(key, file)
        else:
            old.note, old.tag = file.note, file.tag
            self.tree.set_acl(bucket, key, bool(file.public))

    def set_acl(self):
        key, acl = self.any_file(self.tree.has_links), self.rng.choice(['public-read', 'public-read', 'private'])
        bucket, client = self.any_signer(key, f'sets {acl} for')
        client.put(bucket.name, key, headers={'x-amz-acl': acl}, acl='').must()
        self.tree.set_acl(bucket, key, acl != 'private')

    def set_tag(self):
        key, tag = self.any_file(self.tree.has_links), self.rng.choice([OPEN_TAG, OPEN_TAG, 'closed', None])
        file = self.tree.files()[key]
        bucket, client = self.any_signer(key, f'sets the tag {tag} for')
        response = client.put(bucket.name, key, tagging({'t': tag}), tagging='') if tag else client.delete(bucket.name, key, tagging='')
        who = next(name for name, x in self.clients.items() if x is client)
        is_rejected = self.tree.has_links(file) and tag != file.tag and not all(bucket.may_change(who, top + '/') for top in TOPS)
        self.expect('the response', response.code, 'KeyConflict' if is_rejected else None)
        if not is_rejected:
            file.tag = tag

    def forbidden_request(self):
        key, who = self.any_file(), self.rng.choice([ANONYMOUS, *USERS])
        client = self.clients[who]
        self.note(f'{who}: tries to change {key}')
        for name in [name for name, bucket in self.buckets.items() if not bucket.may_change(who, key)]:
            responses = [client.put(name, key, b'x'), client.put(name, key, headers={'x-amz-acl': 'public-read'}, acl=''),
                         client.put(name, key, tagging({'t': OPEN_TAG}), tagging=''), client.delete(name, key),
                         client.copy(name, key, name, key, {'x-amz-metadata-directive': 'REPLACE'})]
            self.expect(f'the responses of {name}', [x.status for x in responses], [403] * len(responses))

    # ---- the mount ----

    def rename(self, old, new):
        self.note(f'mv {old} {new}')
        self.calls.rename(old, new)
        self.tree.put(new, self.tree.take(old))

    def rename_file(self):
        old = self.any_file()
        files = self.tree.files()
        if others := [key for key in self.all_keys() if files.get(key) is not files[old]]:
            new = self.rng.choice(others)
            self.rename(old, new)
            if self.rng.random() < 0.4:
                self.verify()
                self.rename(new, old)

    def rename_directory(self):
        old, new = self.any_file().split('/')[0], next(top for top in TOPS if top not in self.tree.names)
        self.note(f'mv {old} {new}')
        self.calls.rename(old, new)
        self.tree.rename_top(old, new)

    def link(self):
        new = self.free_key()
        old = self.any_file()
        if new not in self.tree.files():
            self.note(f'ln {old} {new}')
            self.calls.link(old, new)
            self.tree.put(new, self.tree.files()[old])

    def link_to_a_withdrawn_key(self):
        key = self.free_key()
        other = self.any_file()
        if key in self.tree.files():
            return
        self.note(f'ln {other} {key}, publish and delete that key, and link it again')
        self.calls.link(other, key)
        self.tree.put(key, self.tree.files()[other])
        self.admin.put('site', key, headers={'x-amz-acl': 'public-read'}, acl='').must()
        self.tree.set_acl(self.buckets['site'], key, True)
        self.admin.delete('site', key).must()
        self.tree.withdraw(key)
        self.tree.delete(key)
        self.calls.link(other, key)
        self.tree.put(key, self.tree.files()[other])

    def chmod(self):
        key = self.any_file()
        self.note(f'chmod {key}')
        with self.calls.opened(key, os.O_RDONLY):
            self.calls.set_attributes(self.rng.choice([0o600, 0o644]))

    def write(self):
        key = self.any_file()
        file = self.tree.files()[key]
        self.note(f'write {key}')
        file.content, file.note, file.public = file.content + b'+', None, set()
        self.calls.write_file(key, file.content)

    # ---- the operator ----

    def bind(self, name, source):
        self.note(f'bind {name} to {source}')
        self.must('s3', 'bucket', name, '-fs=' + source, '-implicitDirs=false')

    def create_bucket(self, name, has_policy=False):
        self.bind(name, SOURCE)
        self.buckets[name] = Bucket(name, self.tree, has_policy)
        if has_policy:
            is_open = {'StringEquals': {'s3:ExistingObjectTag/t': OPEN_TAG}}
            self.admin.put(name, '', policy(allow('s3:GetObject', name + '/*', Principal='*', Condition=is_open),
                                            deny('s3:*', f'{name}/{DENIED_PREFIX}*', Principal={'AWS': USERS})).encode(), policy='').must()
            time.sleep(CACHE_S)

    def create_bucket_again(self):
        name = self.rng.choice(['site', 'also', 'third'])
        if name in self.buckets:
            self.bind(name, 'none')
            self.must('s3', 'bucket', 'remove', name)
        self.create_bucket(name, has_policy=name == 'also')

    def bind_again(self, source=SOURCE):
        """Only `site` always serves the subvolume itself."""
        bucket = self.rng.choice([x for x in self.buckets.values() if source == SOURCE or x.name != 'site'])
        self.bind(bucket.name, 'none')
        self.bind(bucket.name, source)
        bucket.tree = self.clones.get(source, self.tree)

    def clone(self):
        name = self.unique()
        self.must('fs', 'snapshot', f'{SOURCE}@{name}')
        self.must('fs', 'clone', f'team@{name}/web', 'team/' + name)
        self.clones['team/' + name] = self.tree.clone()
        self.bind_again('team/' + name)

    def change_right(self):
        bucket, right = self.rng.choice(list(self.buckets.values())), self.rng.choice(['none', 'read', 'write', 'write'])
        self.note(f'allow user {bucket.name} {right}')
        self.must('s3', 'allow', 'user', bucket.name, right)
        bucket.rights['user'] = right

    def undo(self):
        if not self.tree.lost_keys():
            self.delete()
        key = self.rng.choice(self.tree.lost_keys())
        self.note(f'undo {key}')
        self.must('undo', f'fs://{SOURCE}/{key}')
        self.tree.undo(key)

    def restore(self, old, new):
        """The file is deleted after the backup, so that the restored one can take its key."""
        saved = self.tree.files()[old].copy(keeps_acls=new == old)
        self.note(f'save, delete {old}, and restore it to {new}')
        self.backup.must()
        self.admin.delete('site', old).must()
        self.tree.withdraw(old)
        self.tree.delete(old)
        self.must('restore', str(self.backup.path), f'fs://{SOURCE}/{old}', *([f'-to=fs://{SOURCE}/{new}'] if new != old else []))
        self.tree.put(new, saved)

    def restore_in_place(self):
        key = self.any_file()
        self.restore(key, key)

    def restore_elsewhere(self):
        """The copy then gets the name of the original, which must not publish it either."""
        new, old = self.free_key(), self.any_file()
        if new not in self.tree.files():
            self.restore(old, new)
            self.verify()
            self.rename(new, old)

    def run(self, rounds):
        """Each round has every kind of step, in a random order."""
        self.start()
        trash = self.trash
        steps = [*[self.put, self.link, self.set_acl, self.rename_file] * 2, self.delete, self.copy, self.copy_onto_itself, self.set_tag,
                 self.forbidden_request, self.rename_directory, self.chmod, self.write, self.create_bucket_again, self.bind_again,
                 self.clone, self.change_right, self.undo, self.restore_in_place, self.restore_elsewhere,
                 self.link_to_a_withdrawn_key, trash.delete, trash.delete, trash.restore, trash.change_right, trash.create_key_again]
        for _ in range(rounds):
            for step in self.rng.sample(steps, len(steps)):
                step()
                self.verify()
