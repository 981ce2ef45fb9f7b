"""The sites of regions.py.  Each host has a network namespace, each site has a bridge, and wan.c links the sites.  No route leads out."""
import contextlib
import os
import pathlib
import subprocess

import servers  # noqa: F401 (it puts the kit on the path)
from kit.fs.mounts import c_call
from kit.network import CLONE_NEWNET, Namespaces, sh

SITES = 'abc'
SUBNET = '10.78.0.0/16'
LINK_MBIT, QUEUE_MS = 1000, 50
ROUTER_NUMBER = 254


class Host:
    """`host` is its address, and `wrap` the prefix of a command that runs on it."""

    def __init__(self, handles, site, number):
        self.site, self.number = site, number
        self.host = f'10.78.{SITES.index(site)}.{number}'
        self.handle = pathlib.Path(handles, self.host)
        self.wrap = ['nsenter', f'--net={self.handle}']
        self.handle.touch()
        sh('unshare', f'--net={self.handle}', 'ip', 'link', 'set', 'lo', 'up')

    def configure(self, *lines):
        sh(*self.wrap, 'ip', '-batch', '-', script='\n'.join(lines) + '\n')

    @contextlib.contextmanager
    def entered(self):
        """The sockets, threads and processes that this thread creates meanwhile belong to the host."""
        with open('/proc/thread-self/ns/net') as before, open(self.handle) as own:
            c_call('setns', own.fileno(), CLONE_NEWNET)
            try:
                yield
            finally:
                c_call('setns', before.fileno(), CLONE_NEWNET)


class Wan:
    """`clients` has a host for each site.  Create it before any thread."""

    def __init__(self, stack, program):
        self.handles = stack.enter_context(Namespaces()).handles
        argv = [program, str(len(SITES)), str(LINK_MBIT), str(QUEUE_MS)]
        self.links = stack.enter_context(subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True))
        self.round_trip_ms = self.host_count = 0
        self.crossed_bytes()  # the devices exist once it responds
        self.routers = {site: self.new_router(site) for site in SITES}
        self.clients = {site: self.new_host(site) for site in SITES}

    def new_router(self, site):
        router, device = Host(self.handles, site, ROUTER_NUMBER), f'wan{SITES.index(site)}'
        sh('ip', 'link', 'set', device, 'netns', os.fspath(router.handle))
        router.configure(f'link set {device} up txqueuelen 10000', 'link add lan address 02:00:00:00:00:01 up type bridge',
                         f'address add {router.host}/24 dev lan', f'route add {SUBNET} dev {device}')
        with router.entered():
            pathlib.Path('/proc/sys/net/ipv4/ip_forward').write_text('1')
        return router

    def new_host(self, site):
        self.host_count += 1
        host, router = Host(self.handles, site, self.host_count), self.routers[site]
        router.configure(f'link add to{host.number} up master lan type veth peer eth0 netns {host.handle}')
        host.configure(f'address add {host.host}/24 dev eth0', 'link set eth0 up',
                       f'route add {SUBNET} via {router.host} congctl lock cubic')
        return host

    def crossed_bytes(self):
        print(self.round_trip_ms, file=self.links.stdin, flush=True)
        return int(self.links.stdout.readline())

    def set_round_trip(self, ms):
        self.round_trip_ms = ms
        self.crossed_bytes()

    def crossings(self, payload_bytes, action):
        """The bytes between the sites during the action, for each byte of its payload."""
        before = self.crossed_bytes()
        action()
        return (self.crossed_bytes() - before) / payload_bytes
