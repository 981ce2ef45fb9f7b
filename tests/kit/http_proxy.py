"""An HTTP proxy in front of a volume server that records requests and may change them or their responses.  It simulates a server that stores
other bytes than it was sent, or another implementation."""
import http.client
import http.server
import threading

from kit.node import VolumeServer
from kit.system import free_port
from kit.tcp_proxy import TcpProxy
from kit.wait import PATIENCE_S


class HttpProxy:
    """Seen under 127.0.0.1; the server itself listens at 127.0.0.2, at the same ports."""

    def __init__(self, dfs, master, name, options=(), **more):
        self.ports = [free_port(), free_port()]
        self.seen = []  # (method, path, headers, body) of each request
        self.request = self.response = None  # (method, path, headers, body) -> the same; (method, path, status, headers, body) -> the last 3
        self.http = http.server.ThreadingHTTPServer(('127.0.0.1', self.ports[0]), self._handler())
        threading.Thread(target=self.http.serve_forever, daemon=True).start()
        TcpProxy(('127.0.0.1', self.ports[1]), ('127.0.0.2', self.ports[1]))
        self.server = VolumeServer(dfs, master, name=name, ports=self.ports, options=['-ip.bind=127.0.0.2', *options], **more)
        self.volume, self.behind = self.server.volume, f'127.0.0.2:{self.ports[0]}'

    def end(self):
        return self.server.end()

    def _handler(between):
        class Handler(http.server.BaseHTTPRequestHandler):
            protocol_version = 'HTTP/1.1'

            def pass_on(self):
                ask = self.command, self.path, {k.lower(): v for k, v in self.headers.items()}, \
                    self.rfile.read(int(self.headers.get('Content-Length') or 0))
                between.seen.append(ask)
                if between.request:
                    ask = between.request(*ask)
                method, path, headers, body = ask
                headers = {k: v for k, v in headers.items() if k not in ('connection', 'content-length', 'host')}
                c = http.client.HTTPConnection(between.behind, timeout=PATIENCE_S)
                try:
                    c.request(method, path, body, headers)
                    r = c.getresponse()
                    got = r.status, {k.lower(): v for k, v in r.getheaders()}, r.read()
                except OSError:
                    self.close_connection = True
                    return
                finally:
                    c.close()
                if between.response:
                    got = between.response(method, path, *got)
                self.send_response(got[0])
                for k, v in got[1].items():
                    if k not in ('content-length', 'connection', 'transfer-encoding', 'date', 'server'):
                        self.send_header(k, v)
                if got[0] != 204:
                    self.send_header('Content-Length', str(len(got[2])))
                self.end_headers()
                self.wfile.write(got[2])

            do_GET = do_HEAD = do_POST = do_PUT = do_DELETE = pass_on

            def log_message(self, *_):
                pass
        return Handler
