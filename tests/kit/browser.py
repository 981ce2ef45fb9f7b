"""Headless Chromium, driven by its DevTools protocol over a pipe.  CHROMIUM in the environment names another program."""
import base64
import itertools
import json
import os
import pathlib
import select
import signal
import subprocess
import time

from kit.system import temp_dir
from kit.wait import PATIENCE_S

FLAGS = ['--headless', '--remote-debugging-pipe', '--disable-gpu', '--disable-quic', '--no-first-run', '--disable-background-networking',
         '--disable-component-update', '--disable-sync', '--disable-extensions', '--disable-dev-shm-usage', '--hide-scrollbars',
         '--no-proxy-server', '--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1']
KEYS = {'Tab': {'windowsVirtualKeyCode': 9}, 'Enter': {'windowsVirtualKeyCode': 13, 'text': '\r'}}
DESK, PHONE = 1280, 360
# The least contrast between any text and what is behind it, and the brightness of the ground, as WCAG counts them.
COLOURS = r'''(() => {
    const linear = v => v <= 10 ? v / 3295 : ((v / 255 + .055) / 1.055) ** 2.4;
    const light = colour => [.2126, .7152, .0722].reduce((sum, w, i) => sum + w * linear(colour.match(/\d+/g)[i]), .05);
    const ground = (e, colour = getComputedStyle(e).backgroundColor) => colour.startsWith('rgba') ? ground(e.parentElement) : light(colour);
    const ratios = [...document.querySelectorAll('body *')].filter(e => e.innerText).map(e => light(getComputedStyle(e).color) / ground(e));
    return [Math.min(...ratios.map(r => Math.max(r, 1 / r))), ground(document.body)];
})()'''


class Browser:
    """One tab, until the `with` is left.  `events` has all that it has reported."""

    def __init__(self, *flags):
        directory = temp_dir()
        argv = [os.environ.get('CHROMIUM', 'chromium'), *FLAGS, *flags, f'--user-data-dir={directory}', *['--no-sandbox'] * (os.geteuid() == 0)]
        self.log = pathlib.Path(directory, 'log')
        self.p = subprocess.Popen(['sh', '-c', 'exec "$@" about:blank 3<&0 4>&1 </dev/null >"$0" 2>&1', self.log, *argv],
                                  stdin=subprocess.PIPE, stdout=subprocess.PIPE, start_new_session=True,
                                  env={**os.environ, 'HOME': directory, 'TMPDIR': directory})
        self.ids, self.unread, self.events, self.tab = itertools.count(1), b'', [], {}

    def __enter__(self):
        self.tab = self.call('Target.attachToTarget', flatten=True, **self.call('Target.createTarget', url='about:blank'))
        for domain in ('Page', 'Runtime', 'Network', 'Log'):
            self.call(domain + '.enable')
        self.call('Emulation.setFocusEmulationEnabled', enabled=True)
        return self.screen(DESK)

    def __exit__(self, *_):
        os.killpg(self.p.pid, signal.SIGKILL)
        self.p.wait()

    def receive(self):
        while b'\0' not in self.unread:
            more = select.select([self.p.stdout], [], [], 3 * PATIENCE_S)[0] and os.read(self.p.stdout.fileno(), 1 << 20)
            if not more:
                raise RuntimeError(f'Chromium does not answer: {self.log.read_text()[-1000:]}')
            self.unread += more
        text, self.unread = self.unread.split(b'\0', 1)
        message = json.loads(text)
        if 'method' in message:
            self.events.append(message)
        return message

    def call(self, method, **params):
        number = next(self.ids)
        self.p.stdin.write(json.dumps({'id': number, 'method': method, 'params': params, **self.tab}).encode() + b'\0')
        self.p.stdin.flush()
        response = next(m for m in iter(self.receive, None) if m.get('id') == number)
        if 'error' in response or 'exceptionDetails' in response['result']:
            raise RuntimeError(f'{method} {params}: {response}')
        return response['result']

    def reported(self, method):
        return [e['params'] for e in self.events if e['method'] == method]

    def load(self, action):
        """Does what leads to another page, and waits for that."""
        before = len(self.reported('Page.loadEventFired'))
        action()
        while len(self.reported('Page.loadEventFired')) == before:
            self.receive()
        return self

    def open(self, url, scripts=True):
        self.call('Emulation.setScriptExecutionDisabled', value=not scripts)
        return self.load(lambda: self.call('Page.navigate', url=url))

    def screen(self, width, scheme='light'):
        self.call('Emulation.setDeviceMetricsOverride', width=width, height=800, deviceScaleFactor=1, mobile=width == PHONE)
        self.call('Emulation.setEmulatedMedia', features=[{'name': 'prefers-color-scheme', 'value': scheme}])
        return self

    def value(self, expression):
        return self.call('Runtime.evaluate', expression=expression, returnByValue=True)['result'].get('value')

    def each(self, selector, what='innerText'):
        return self.value(f'[...document.querySelectorAll({json.dumps(selector)})].map(e => e.{what})')

    def text(self, selector):
        return '\n'.join(self.each(selector))

    def shows(self, selector, *words):
        """Whether it comes to that by itself."""
        end = time.monotonic() + 2 * PATIENCE_S
        while not all(w in self.text(selector) for w in words):
            if time.monotonic() > end:
                return False
            time.sleep(0.2)
        return True

    def press(self, key):
        for kind in ('keyDown', 'keyUp'):
            self.call('Input.dispatchKeyEvent', type=kind, key=key, **KEYS[key])

    def has_focus(self, selector):
        return self.value(f'document.activeElement.matches({json.dumps(selector)})')

    def tab_to(self, selector):
        for _ in range(100):
            if self.has_focus(selector):
                return self
            self.press('Tab')
        raise RuntimeError(f'the keyboard does not reach {selector}')

    def type(self, text):
        self.call('Input.insertText', text=text)
        return self

    def enter(self):
        return self.load(lambda: self.press('Enter'))

    def screenshot(self, path):
        whole = {**self.call('Page.getLayoutMetrics')['cssContentSize'], 'scale': 1}
        pathlib.Path(path).write_bytes(base64.b64decode(self.call('Page.captureScreenshot', captureBeyondViewport=True, clip=whole)['data']))

    def look(self, c, name):
        """Checks contrast and width on a dark phone and a light desktop.  PICTURES in the environment names a directory for screenshots."""
        for width, scheme in ((PHONE, 'dark'), (DESK, 'light')):
            contrast, ground = self.screen(width, scheme).value(COLOURS)
            c.ok(f'{name} is {scheme}, and can be read', contrast >= 4.5 and (ground < 0.5) == (scheme == 'dark'), (contrast, ground))
            c.equal(f'{name} fits into {width} pixels', self.value('document.documentElement.scrollWidth'), width)
            if os.environ.get('PICTURES'):
                self.screenshot(pathlib.Path(os.environ['PICTURES'], f'{name}-{width}.png'))
