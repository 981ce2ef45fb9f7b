"""Runs other people's S3 clients against a server of their own, in a network that has only loopback.

    clients = Clients(checks, o.dfs, {'aws': programs.boto3_directory})     # installs them, and then leaves the network
    with clients.session(c, 'aws', 'https') as s:
        s.shell('aws s3 ls')"""
import contextlib
import ctypes
import os
import pathlib
import random
import sys
import time

from kit.client import metric
from kit.manual import commands
from kit.s3 import programs
from kit.s3.file_buckets import FileBucketServer
from kit.s3.needles import check
from kit.s3.proxies import Nginx
from kit.s3.servers import S3Server
from kit.system import free_port, run, temp_dir
from kit.tls import TlsDirectory
from kit.wait import PATIENCE_S

MIB = 1 << 20
CLONE_NEWNET = 0x40000000
NAMES = ['a.jpg', 'two  words.txt', 'a+b=c&d', '100%25 %', 'what?#1;,', 'it\'s "<b>"', 'Grüße/日本語/😀', '~(x)[y]{z}$@!^', '.hidden/-n',
         'd/x', 'd.txt', 'd-1/x', 'long/' + 'n' * 200]
CA_VARIABLES = {'aws': 'AWS_CA_BUNDLE', 's3fs': 'CURL_CA_BUNDLE', 'javascript': 'NODE_EXTRA_CA_CERTS'}


class Clients:
    """`installers` has a function of kit.s3.programs for each client.  A client that cannot be installed is a failed check."""

    def __init__(self, c, dfs, installers):
        self.dfs, self.directories = dfs, {}
        for name, installer in installers.items():
            try:
                self.directories[name] = installer()
            except Exception as error:
                c.ok(f'{name} is installed', False, repr(error))
        programs.nginx_program()  # may download it, which needs the network
        if ctypes.CDLL(None).unshare(CLONE_NEWNET) != 0 or run(['ip', 'link', 'set', 'lo', 'up'])[0] != 0:
            sys.exit('cannot create a network namespace; run this test as root')

    def session(self, c, client, route, options=()):
        return Session(c, self.dfs, client, self.directories[client], route, options)


class Session:
    """A new server with the bucket `photos`, and a client's home directory.  The route is 'http', 'https', 'nginx', which is the
    manual's proxy with TLS in front of a gateway without, or 'files', in which the bucket serves the subvolume team/photos by HTTP."""

    def __init__(self, c, dfs, client, directory, route, options):
        self.c, self.home, self.metrics = c, pathlib.Path(temp_dir()), f'127.0.0.1:{free_port()}'
        self.route, self.stack, self.site = route, contextlib.ExitStack(), TlsDirectory(dfs) if route in ('https', 'nginx') else None
        self.words, options = programs.isolated(directory, self.home), ['-s3.metricsPort=' + self.metrics.partition(':')[2], *options]
        if route == 'https':
            options += [f'-s3.cert.file={self.site.path("tls/node.crt")}', f'-s3.key.file={self.site.path("tls/node.key")}']
        kind = FileBucketServer if route == 'files' else S3Server
        self.server = kind(dfs, options + ['-s3.trustedProxies=127.0.0.1'] * (route == 'nginx'))
        self.server.tls = self.site.trust if route == 'https' else None
        self.words += programs.admin_of(self.server)
        if self.site:
            self.words.append(f'{CA_VARIABLES.get(client, "SSL_CERT_FILE")}={self.site.path("certs/ca.crt")}')

    def __enter__(self):
        self.stack.enter_context(self.server).up().must('s3', 'bucket', 'photos')
        if self.route == 'files':
            self.server.must('fs', 'create', 'team')
            self.server.bind_new('photos')
        if self.route == 'nginx':
            proxy = self.stack.enter_context(Nginx(self.server, commands('docs/s3.md', 'Behind a proxy'), self.site))
            self.words.append('AWS_ENDPOINT_URL=https://' + proxy.s3)
        return self

    def __exit__(self, error, *_):
        with self.stack:
            if error is None:
                self.c.equal('no request got a server error', [s for s in (500, 501, 503) if self.requests(code=s)], [])
                self.c.ok('dfs s3 check finds nothing', (report := check(self.server))['Clean'], report)
                if self.route == 'files':
                    self.c.ok('nor does dfs fs check', (result := self.server.command('fs', 'check', 'team'))[0] == 0, result)
        if not os.environ.get('KEEP'):
            run(['rm', '-rf', '--one-file-system', self.home, self.server.directory])

    def run(self, *argv):
        status, output = run([*self.words, *argv], 5 * PATIENCE_S, self.home)
        if status != 0:
            raise RuntimeError(f'{argv[-1]} exited with {status}: {output[-3000:]}')
        return output

    def shell(self, script):
        return self.run('bash', '-e', '-o', 'pipefail', '-c', script)

    def python(self, script):
        return self.run('python3', '-W', 'ignore', '-c', script)

    def requests(self, **labels):
        return metric(self.metrics, 'dfs_s3_requests_total', labels) or 0

    def uploads(self):
        return sum(self.requests(operation=name) for name in ('PutObject', 'UploadPart', 'CopyObject', 'UploadPartCopy'))

    def keys(self):
        """The first page of the bucket's keys."""
        with self.server.client() as s3:
            return s3.get('photos').must().texts('Contents/Key')

    def make_photos(self, large_mib, many=1010):
        """The files are an hour old, because the time of an object has whole seconds, and so can precede that of a new file."""
        names = [*NAMES, *(f'many/{n:04}' for n in range(many))]
        files = {**{name: name.encode() for name in names}, 'empty': b'', 'large': random.randbytes(MIB + 1) * large_mib}
        for name, content in files.items():
            path = self.home / 'photos' / name
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(content)
            os.utime(path, (time.time() - 3600,) * 2)
        return list(files)

    def check_both_kinds_of_upload(self):
        counts = [self.requests(operation=name, code=200) for name in ('PutObject', 'CompleteMultipartUpload')]
        self.c.ok('it uploads in one request and in parts', all(counts), counts)

    def check_copy(self, directory):
        status, output = run(['diff', '-r', 'photos', directory], cwd=self.home)
        self.c.ok('the downloaded files equal the originals', status == 0, output[:2000])

    def mirror(self, large_mib, recipe, listing, download):
        """The steps of a client that synchronizes directories.  The last line of its recipe does that."""
        names = self.make_photos(large_mib)
        self.shell(recipe)
        self.check_both_kinds_of_upload()
        lines, before = self.shell(listing).splitlines(), self.uploads()
        self.c.equal('it lists every file', ([n for n in names if not any(x.endswith(n) for x in lines)], len(lines)), ([], len(names)))
        self.shell(recipe.splitlines()[-1])
        self.c.equal('a second sync uploads nothing', self.uploads(), before)
        self.shell(download)
        self.check_copy('copy')

    def delete(self, script):
        self.shell(script)
        self.c.equal('it deletes every object', self.keys(), [])
