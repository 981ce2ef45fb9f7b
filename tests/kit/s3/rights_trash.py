"""The steps of rights_mix.py on the trash of an ordinary bucket, and their model: a key other than the admin's sees and restores what was
deleted while it had its present right."""
import urllib.parse

from kit.s3.rights_model import ADMIN, ANONYMOUS

BUCKET, USERS = 'plain', ('early', 'late')


class TrashSteps:
    """`mix` is a started RightsMix."""

    def __init__(self, mix):
        self.mix, self.rng = mix, mix.rng
        self.clients = {who: mix.clients[who] for who in (ADMIN, ANONYMOUS)}
        self.visible = {ADMIN: set()}  # the deleted keys, for each client that has a right
        mix.admin.create_bucket(BUCKET)
        for who in USERS:
            self.create_key(who)
        self.toggle_right(USERS[0])

    def create_key(self, who):
        self.clients[who] = self.mix.enter_context(self.mix.server.client(self.mix.server.new_key(who)))

    def toggle_right(self, who):
        right = 'none' if who in self.visible else 'write'
        self.mix.note(f'allow {who} {BUCKET} {right}')
        self.mix.must('s3', 'allow', who, BUCKET, right)
        if self.visible.pop(who, None) is None:
            self.visible[who] = set()

    @staticmethod
    def list(client):
        """Returns {key: id}, or the status of an error."""
        found, token = {}, ''
        while token is not None:
            response = client.get(BUCKET, **{'dfs-trash': '', 'continuation-token': token})
            if response.status != 200:
                return response.status
            found.update(zip(map(urllib.parse.unquote, response.texts('Deleted/Key')), response.texts('Deleted/Id')))
            token = response.text('NextContinuationToken')
        return found

    def verify(self):
        for who, client in self.clients.items():
            found = self.list(client)
            self.mix.expect(f'the trash that {who} sees', found if isinstance(found, int) else set(found), self.visible.get(who, 403))
            self.mix.counts['deletions before a right'] += who in self.visible and self.visible[who] != self.visible[ADMIN]

    # ---- steps ----

    def delete(self):
        key, who = self.mix.unique(), self.rng.choice(sorted(self.visible))
        self.mix.note(f'{who}: uploads and deletes {BUCKET}/{key}')
        self.clients[who].put(BUCKET, key, key.encode()).must()
        self.clients[who].delete(BUCKET, key).must()
        for keys in self.visible.values():
            keys.add(key)

    def restore(self):
        """The others know the id, and try it first."""
        if not self.visible[ADMIN]:
            self.delete()
        key, entry = self.rng.choice(sorted(self.list(self.mix.admin).items()))
        allowed = [who for who in self.clients if key in self.visible.get(who, ())]
        for who in [x for x in self.clients if x not in allowed] + [self.rng.choice(allowed)]:
            self.mix.note(f'{who}: restores {BUCKET}/{key}')
            status = self.clients[who].post(BUCKET, key, headers={'x-amz-dfs-value': entry}, **{'dfs-trash': ''}).status
            self.mix.expect('the response and the object', (status == 204, self.mix.admin.get(BUCKET, key).status),
                            (True, 200) if who in allowed else (False, 404))
        for keys in self.visible.values():
            keys.discard(key)

    def change_right(self):
        self.toggle_right(self.rng.choice(USERS))

    def create_key_again(self):
        who = self.rng.choice(USERS)
        self.mix.note(f'create the key {who} again')
        self.mix.must('s3', 'key', 'remove', who)
        self.visible.pop(who, None)
        self.create_key(who)
        self.toggle_right(who)
