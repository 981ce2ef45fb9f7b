"""S3 clients and mounts that use the same three files at once.  They record their requests for kit/s3/checker.py, in which the value of
a key is the MD5 of its content.  A mount publishes a file by a rename."""
import contextlib
import errno
import random
import time

from kit.fs.mounts import error_of
from kit.s3.checker import Other, Request
from kit.s3.client import etag_of
from kit.s3.load import KEYS, Actor

SIZES = 40, 5000, 100000


def new_content(rng):
    return rng.randbytes(rng.choice(SIZES))


class S3Racer(Actor):
    """`conditions` has the ETag of each value that it has read."""

    def __init__(self, gateway, checker, seed):
        super().__init__(gateway, checker, seed)
        self.conditions = {}

    def close(self):
        self.s3.close()

    def content(self):
        return new_content(self.rng)

    def get(self, group, key):
        def found(response):
            self.conditions[etag_of(response.body)] = response.headers['etag']
            self.see(request, {key: etag_of(response.body)})
        request = Request(group, key)
        return self.run(request, 'gets', lambda: self.s3.get(group[0], group[1] + key),
                        {200: found, 404: lambda _: self.see(request, {key: None})})

    def put_if(self, group, key):
        body, old = self.content(), self.etags.get((group, key))
        headers, rejections = {'if-none-match': '*'}, {412: Other()}
        if old:
            headers, rejections = {'if-match': self.conditions.get(old, old)}, {412: Other(old), 404: {None}}
        return self.write(group, key, 'conditional puts', etag_of(body), lambda: self.s3.put(group[0], group[1] + key, body, headers), {old},
                          rejections)

    def act(self, group):
        return self.rng.choice([self.get, self.get, self.put, self.put_if, self.put_if, self.delete])(group, self.rng.choice(KEYS))


class MountRacer:
    """Any error but a missing name is raised."""

    def __init__(self, mount, checker, seed):
        self.calls, self.name, self.checker, self.rng = mount.connect(), mount.name, checker, random.Random(seed)

    def close(self):
        self.calls.close()

    @contextlib.contextmanager
    def recorded(self, group, kind, key):
        request = Request(group, f'{self.name} {kind} {key}')
        yield request
        request.text += f' {request.sees} {request.writes}'
        request.ended = time.monotonic()
        self.checker.record(request, kind)

    def read(self, group, key):
        with self.recorded(group, 'reads', key) as request:
            try:
                request.sees[key] = {etag_of(self.calls.read_file(group[1] + key))}
            except FileNotFoundError:
                request.sees[key] = {None}

    def publish(self, group, key):
        content, draft = new_content(self.rng), group[1] + self.name
        self.calls.write_file(draft, content)
        with self.recorded(group, 'renames', key) as request:
            self.calls.rename(draft, group[1] + key)
            request.writes[key] = etag_of(content)

    def unlink(self, group, key):
        with self.recorded(group, 'unlinks', key) as request:
            if (error := error_of(self.calls.unlink, group[1] + key)) not in (0, errno.ENOENT):
                raise OSError(error, f'unlink on {self.name}')
            request.sees[key], request.writes[key] = {None} if error else Other(), None

    def act(self, group):
        self.rng.choice([self.read, self.read, self.publish, self.publish, self.unlink])(group, self.rng.choice(KEYS))
        return True
