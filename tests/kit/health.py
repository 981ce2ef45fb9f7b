"""Checks that `dfs status`, /cluster/health or /health, the web UI, the metrics and /readyz agree with one another."""
import html
import os
import re
import time

from kit.client import ask, json_of
from kit.system import run
from kit.tls import TlsDirectory

VERDICTS = ['fine', 'at risk', 'unreadable']
FINE, AT_RISK, UNREADABLE = range(3)


def plain(text):
    """Without figures, which change between two looks."""
    return re.sub(r'[\d.,]+', '', text)


def with_tls(s, days):
    """Starts the cluster with a certificate that ends in so many days.  Returns its tls.TlsDirectory."""
    site = TlsDirectory(s.dfs)
    site.cert('-days=90', '127.0.0.1', days_ago=90 - days)
    for n in s.everybody():
        n.directory = site.directory
    s.start()
    return site


class HealthCheck:
    """Checks one Cluster.  `site` is its tls.TlsDirectory if it has TLS.  `seconds` lists how long each state took to show everywhere."""
    seconds = []  # noqa: RUF012

    def __init__(self, c, cluster, site=None):
        self.c, self.cluster, self.site = c, cluster, site

    def get(self, addr, path):
        status, *_, body = self.site.ask(addr, path) if self.site else ask(addr, path)
        return status, body.decode(errors='replace')

    def status(self, *options):
        return run([self.cluster.dfs, 'status', '-master=' + self.cluster.masters, *options], cwd=self.site and self.site.directory)

    def objection(self, addr, scope, verdict, kinds, ready):
        """'' when that server says so in all its ways.  A disk of a busy machine may be slow at any time."""
        doc = json_of(self.get(addr, '/cluster/health' if scope == 'cluster' else '/health')[1])
        told = set(doc.get('Kinds', ()))
        if doc.get('Status') != verdict or told not in (kinds, kinds | {'slow'}):
            return f'{addr} says {doc}'
        text = self.get(addr, '/metrics')[1]
        if f'\ndfs_{scope}_health {verdict}\n' not in text or set(re.findall(rf'dfs_{scope}_findings{{kind="(\w+)"}} [1-9]', text)) != told:
            return f'the metrics of {addr} differ'
        status, text = self.get(addr, '/readyz')
        brief = text.startswith(VERDICTS[verdict] + '\n') and set(re.findall(r'^(\w+): ', text, re.M)) == told and '127.' not in text
        if status != ready or not ('leader' in text if (scope, ready) == ('cluster', 503) else brief):
            return f'/readyz of {addr} says {status} {text}'
        page = plain(html.unescape(re.sub(r'<[^>]*>', '', self.get(addr, '/ui/index.html')[1])))
        lacks = [x for f in doc['Findings'] for x in (f['What'], f['Doing'], f['Advice']) if plain(x) not in page]
        if lacks or plain(doc['Summary']) not in page:
            return f'the page of {addr} lacks {lacks or doc["Summary"]}'
        return ''

    def expect(self, verdict, kinds, *words, ready=200, server=None, meanwhile=lambda: None):
        """Waits until all masters and `dfs status` tell that.  server: (address, verdict, kinds, status of /readyz)."""
        asked = [(n.master, 'cluster', verdict, set(kinds.split()), ready) for n in self.cluster.awake()]
        if server:
            asked.append((server[0], 'volume', server[1], set(server[2].split()), server[3]))
        began, said = time.monotonic(), ''

        def agreed():
            nonlocal said
            meanwhile()
            time.sleep(0.2)
            said = next(filter(None, (self.objection(*x) for x in asked)), '')
            if said:
                return False
            status, said = self.status()
            return status == verdict and all(w in said for w in words)
        try:
            self.cluster.wait('all reports to agree', agreed)
        except RuntimeError as e:
            raise RuntimeError(f'wanted {VERDICTS[verdict]}, {kinds}, {words}; but {said}') from e
        self.seconds.append(took := time.monotonic() - began)
        self.c.ok(f'{kinds or "fine"}, after {took:.1f} s: since when is told', verdict == FINE or ' since 20' in said, said)
        if os.environ.get('SHOW'):
            print(f'--- {self.c.name}, {took:.1f} s\n{said}')
        return said

    def fine(self, *words, server=None, **more):
        return self.expect(FINE, '', *words, server=server and (server, FINE, '', 200), **more)
