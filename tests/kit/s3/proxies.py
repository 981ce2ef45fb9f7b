"""nginx and HAProxy in front of an S3 gateway, on loopback.  Like the gateways, each has `s3`, `tls` and client().

    with Nginx(server, commands('docs/s3.md', 'Behind a proxy'), TlsDirectory(o.dfs)) as proxy:
        s3 = proxy.client()

The settings name the gateway as 127.0.0.1:8333.  With a kit.tls.TlsDirectory, the proxy terminates TLS."""
import glob
import pathlib
import re

from kit.process import Process
from kit.s3.client import ADMIN, Client
from kit.s3.programs import nginx_program, unpacked
from kit.system import free_port, run, temp_dir


class Proxy(Process):
    """It is started at once.  Leaving a `with` block kills it."""

    def __init__(self, gateway, settings, site=None):
        super().__init__(None, temp_dir(), type(self).__name__.lower())
        self.s3_port, self.tls = free_port(), site and site.trust
        self.s3 = f'127.0.0.1:{self.s3_port}'
        pem, conf = pathlib.Path(self.directory, 'node.pem'), pathlib.Path(self.directory, 'proxy.conf')
        if site:
            pem.write_text(''.join(pathlib.Path(site.path('tls', name)).read_text() for name in ('node.crt', 'node.key')))
        conf.write_text(self.configuration(settings.replace('127.0.0.1:8333', gateway.s3), site and pem))
        self.spawn(self.command_line(str(conf)))
        self.wait('its port', lambda: self.listens(self.s3_port))

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.abort()

    def client(self, key=ADMIN, **options):
        return Client(self.s3, key, self.tls, **options)


class Nginx(Proxy):
    """`settings` are those of a server block.  They may use the cache `objects`."""

    def configuration(self, settings, pem):
        tls = f' ssl; ssl_certificate {pem}; ssl_certificate_key {pem}' if pem else ''
        paths = ''.join(f'{x}_temp_path {self.directory}/{x}; ' for x in ('client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'))
        return (f'daemon off; master_process off; pid {self.directory}/pid; error_log stderr; events {{}}\n'
                f'http {{ access_log off; {paths} proxy_cache_path {self.directory}/cache keys_zone=objects:1m;\n'
                f'server {{ listen {self.s3}{tls};\n{settings}}} }}\n')

    def command_line(self, conf):
        return [nginx_program(), '-e', 'stderr', '-c', conf]


class HAProxy(Proxy):
    """`settings` are the section `backend s3`."""

    def configuration(self, settings, pem):
        return (f'defaults\n mode http\n timeout connect 2m\n timeout client 2m\n timeout server 2m\n'
                f'frontend clients\n bind {self.s3}{f" ssl crt {pem}" if pem else ""}\n default_backend s3\n{settings}')

    def command_line(self, conf):
        root = unpacked('haproxy', *re.findall(r'Depends: (lib(?:lua|opentracing|jemalloc)\S*)', run(
            ['apt-cache', 'depends', 'haproxy', 'libopentracing-c-wrapper0'])[1]))
        return ['env', 'LD_LIBRARY_PATH=' + ':'.join(glob.glob(root + '/usr/lib/*-linux-*')), root + '/usr/sbin/haproxy', '-db', '-f', conf]
