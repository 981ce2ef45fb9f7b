"""A master's HTTP port, of whose responses a test replaces some."""
import contextlib
import http.server
import threading

from kit.client import ask
from kit.key_socket import offered_key


@contextlib.contextmanager
def master_proxy(node, respond):
    """Yields a value for -master.  respond(path, forward) returns a status and a body, and forward() returns those of the node."""
    class Handler(http.server.BaseHTTPRequestHandler):
        def serve(self):
            request = self.rfile.read(int(self.headers.get('Content-Length', 0)))

            def forward():
                headers = {name: self.headers[name] for name in ['Content-Type'] if name in self.headers}
                status, _, body = ask(node.master, self.path, self.command, request or None, headers)
                return status, body

            status, body = respond(self.path, forward)
            self.send_response(status)
            self.send_header('Content-Length', str(len(body)))
            self.send_header('Connection', 'close')
            self.end_headers()
            self.wfile.write(body)

        do_GET = do_POST = serve

        def log_message(self, *_):
            pass

    with http.server.ThreadingHTTPServer(('127.0.0.1', 0), Handler) as server, offered_key(server.server_port, node.key_file.path):
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f'127.0.0.1:{server.server_port}.{node.grpc}'
        finally:
            server.shutdown()
