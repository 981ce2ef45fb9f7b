/* Chooses the address that a daemon announces, and waits at startup until its own names resolve.
 *
 * A daemon that listens on all addresses and has no usable -ip announces the first of these:
 *   1. for a master, its own entry in -peers, because the other masters know it by that name;
 *   2. the source address of the route to a master on another machine;
 *   3. an address of a network interface, IPv4 before IPv6;
 *   4. the loopback address, if no master is remote, and the machine has no other or the options depend on loopback.
 *
 * A master that is given no address at all takes its entry in -peers if exactly one is this machine, and else stays on loopback.
 * A daemon that has joined a cluster on other machines, and is given neither an address nor masters, follows rules 1 and 2. */
#include "conf/own_address.h"

#include <ifaddrs.h>
#include <linux/if.h>
#include <netdb.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>

#include "conf/config_error.h"
#include "conf/option.h"
#include "needle/check.h"
#include "net/addr.h"
#include "net/listener.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"
#include "net/sys/sock.h"
#include "net/text/ascii.h"

#define LOOPBACK "127.0.0.1"
#define LINK_LOCAL_V4 0xa9feu /* 169.254.0.0/16 */
#define RETRY_MS 500

/* ---- what the options say ---- */

static bool runs_master(const struct config *c, enum command_id cmd)
{
    return cmd == CMD_MASTER || (cmd == CMD_SERVER && c->common.run_master);
}

static bool has_ip(const struct config *c)
{
    return config_origin(c, "ip", IN_DAEMONS)->value != NULL && c->common.ip[0] != '\0';
}

static bool has_address(const struct config *c)
{
    return has_ip(c) || c->common.ip_bind[0] != '\0' || c->common.ip_bind_cluster[0] != '\0';
}

/* The address to announce; NULL if it has to be detected. */
static const char *configured_address(const struct config *c)
{
    const struct common_options *o = &c->common;
    const char *bind = o->ip_bind[0] == '\0' && has_ip(c) ? o->ip : o->ip_bind;

    if (has_ip(c) && !addr_text_is_any(o->ip))
        return o->ip;
    if (bind[0] != '\0' && o->ip_bind_cluster[0] != '\0' && !addr_text_is_any(o->ip_bind_cluster)) /* gRPC is dialled at -ip */
        bind = o->ip_bind_cluster;
    if (addr_text_is_any(bind))
        return NULL;
    return bind[0] == '\0' || (addr_text_is_loopback(bind) && !has_ip(c)) ? LOOPBACK : bind;
}

/* ---- detection ---- */

struct detection {
    struct ifaddrs *interfaces;
    uint32_t master_port; /* of the master in this process; 0: none */
    bool has_remote;      /* a listed master is, or may be, on another machine */
    bool has_loopback;    /* one is listed by a loopback address */
    bool maybe_listed;    /* an entry with our port does not resolve yet */
    uint32_t own_entries; /* those that name this machine with our port */
    char listed[ADDR_HOST_MAX + 1], routed[ADDR_HOST_MAX + 1]; /* by rules 1 and 2; "": none */
};

/* False for an address that is not IP, or that other machines cannot use: loopback and link-local. */
static bool format_reachable(const struct sockaddr *a, char out[ADDR_HOST_MAX + 1])
{
    const union addr_socket *s = (const void *)a;
    char host[ADDR_HOST_MAX + 1];

    if (a == NULL || (a->sa_family != AF_INET && a->sa_family != AF_INET6))
        return false;
    if (a->sa_family == AF_INET6 ? IN6_IS_ADDR_LINKLOCAL(&s->v6.sin6_addr) : ntohl(s->v4.sin_addr.s_addr) >> 16 == LINK_LOCAL_V4)
        return false;
    if (getnameinfo(a, addr_socket_len(s), host, sizeof host, NULL, 0, NI_NUMERICHOST) != 0 || addr_text_is_loopback(host))
        return false;
    memcpy(out, host, sizeof host);
    return true;
}

static bool is_local(const struct detection *d, const union addr_socket *s)
{
    char host[ADDR_HOST_MAX + 1], own[ADDR_HOST_MAX + 1];

    if (getnameinfo(&s->any, addr_socket_len(s), host, sizeof host, NULL, 0, NI_NUMERICHOST) != 0)
        return false;
    for (const struct ifaddrs *i = d->interfaces; i != NULL; i = i->ifa_next)
        if (format_reachable(i->ifa_addr, own) && strcmp(own, host) == 0)
            return true;
    return addr_text_is_loopback(host) || addr_is_any(&s->any);
}

bool own_address_is_local(const union addr_socket *s)
{
    struct detection d = {0};

    if (getifaddrs(&d.interfaces) != 0)
        return false;
    bool is_own = is_local(&d, s);

    freeifaddrs(d.interfaces);
    return is_own;
}

static int examine_master(struct bytes entry, void *arg)
{
    struct detection *d = arg;
    struct addr_sockets sockets;
    struct sockaddr_storage source;
    struct addr a;
    bool is_own = false;

    if (addr_parse(entry, &a) != 0)
        return 0;
    if (addr_look_up(&a) != 0 || addr_sockets(&a, false, &sockets) != 0) {
        d->has_remote = true;
        d->maybe_listed |= a.port == d->master_port;
        return 0;
    }
    d->has_loopback |= addr_text_is_loopback(addr_name(&a));
    for (const union addr_socket *s = sockets.v; s < sockets.v + sockets.count; s++) {
        if (!is_local(d, s)) {
            d->has_remote = true;
            if (d->routed[0] == '\0' && sock_route_source(&s->any, addr_socket_len(s), &source) == 0)
                format_reachable((const struct sockaddr *)&source, d->routed);
        } else if (a.port == d->master_port && !addr_is_any(&s->any)) {
            is_own = true;
        }
    }
    if (is_own && d->own_entries == 0)
        snprintf(d->listed, sizeof d->listed, "%s", addr_name(&a));
    d->own_entries += is_own;
    return 0;
}

/* Interfaces with a carrier come first: an unused bridge has an address, too. */
static int rank_of(const struct ifaddrs *i)
{
    bool connected = (i->ifa_flags & (IFF_RUNNING | IFF_LOOPBACK)) == IFF_RUNNING;

    return (i->ifa_flags & IFF_UP) == 0 ? 0 : 1 + 2 * connected + (i->ifa_addr != NULL && i->ifa_addr->sa_family == AF_INET);
}

/* Returns the rank of that address, or 0 if there is none. */
static int pick_interface(const struct ifaddrs *interfaces, char out[ADDR_HOST_MAX + 1])
{
    int best = 0;

    for (const struct ifaddrs *i = interfaces; i != NULL; i = i->ifa_next)
        if (rank_of(i) > best && format_reachable(i->ifa_addr, out))
            best = rank_of(i);
    return best;
}

uint32_t own_address_list(char out[OWN_ADDRESS_LIST_MAX])
{
    struct ifaddrs *interfaces;
    char host[ADDR_HOST_MAX + 1];
    uint32_t count = 0;

    out[0] = '\0';
    if (getifaddrs(&interfaces) != 0)
        return 0;
    int best = pick_interface(interfaces, host);

    for (const struct ifaddrs *i = interfaces; best != 0 && i != NULL; i = i->ifa_next) {
        size_t n = strlen(out);

        if (rank_of(i) == best && format_reachable(i->ifa_addr, host))
            snprintf(out + n, OWN_ADDRESS_LIST_MAX - n, "%s%s", count++ > 0 ? ", " : "", host);
    }
    freeifaddrs(interfaces);
    return count;
}

static int is_not_loopback(struct bytes entry, void *)
{
    char host[ADDR_HOST_MAX + 1];
    struct bytes address = entry;

    bytes_split(&entry, '/', &address);
    snprintf(host, sizeof host, "%.*s", BYTES_SHOWN(address, ADDR_HOST_MAX));
    return !addr_text_is_loopback(host);
}

/* Masters that this one lists by loopback addresses list it in the same way.  And if only loopback clients may write, they would
 * lose that right by connecting to any other address. */
static bool depends_on_loopback(const struct config *c, enum command_id cmd, const struct detection *d)
{
    struct bytes allowed = bytes_str(c->common.volume_white_list[0] != '\0'   ? c->common.volume_white_list
 : c->common.master_white_list[0] != '\0' ? c->common.master_white_list : c->common.white_list);

    return !d->has_remote && ((runs_master(c, cmd) && d->has_loopback) ||
                              (cmd != CMD_MASTER && allowed.n != 0 && addr_list_each(allowed, is_not_loopback, NULL) == 0));
}

enum detected { DETECTED, DETECTED_FOR_NOW /* a name in -peers may still turn out to be ours */, NOT_DETECTED };

static enum detected detect(const struct config *c, enum command_id cmd, char out[ADDR_HOST_MAX + 1])
{
    struct detection d = {.master_port = runs_master(c, cmd) ? c->master.port : 0};
    bool by_peers = runs_master(c, cmd) || (cmd == CMD_SERVER && config_origin(c, "master", IN(VOLUME))->value == NULL);
    bool has_interfaces = getifaddrs(&d.interfaces) == 0, found;
    const char *masters = command_is_gateway(cmd) ? config_gateway(c, cmd)->masters : c->volume.masters;

    if (c->known_masters != NULL && c->known_masters[0] != '\0')
        addr_list_each(bytes_str(c->known_masters), examine_master, &d);
    else
        addr_list_each(bytes_str(by_peers ? c->master.peers : masters), examine_master, &d);
    memcpy(out, d.listed[0] != '\0' ? d.listed : d.routed, ADDR_HOST_MAX + 1);
    found = out[0] != '\0' || (!depends_on_loopback(c, cmd, &d) && pick_interface(d.interfaces, out) != 0);
    if (has_interfaces)
        freeifaddrs(d.interfaces);
    if (!found && d.has_remote)
        return NOT_DETECTED;
    if (!found)
        snprintf(out, ADDR_HOST_MAX + 1, LOOPBACK);
    return d.listed[0] == '\0' && d.maybe_listed ? DETECTED_FOR_NOW : DETECTED;
}

static struct detection examine_list(const char *masters, uint32_t own_port)
{
    struct detection d = {.master_port = own_port};

    if (getifaddrs(&d.interfaces) != 0)
        return (struct detection){0};
    addr_list_each(bytes_str(masters), examine_master, &d);
    freeifaddrs(d.interfaces);
    d.interfaces = NULL;
    return d;
}

bool own_address_towards(const char *masters, char out[ADDR_HOST_MAX + 1])
{
    struct detection d = examine_list(masters, 0);

    memcpy(out, d.routed, sizeof d.routed);
    return out[0] != '\0';
}

/* Copies this machine's entry in -peers to `out`, which stays as it is unless there is exactly one. */
static void find_among_peers(const struct config *c, char out[ADDR_HOST_MAX + 1])
{
    const char *where = config_origin(c, "peers", IN(MASTER))->where;
    struct detection d = examine_list(c->master.peers, c->master.port);

    if (d.own_entries == 1)
        memcpy(out, d.listed, sizeof d.listed);
    else if (d.own_entries > 1)
        config_error(NULL, where, "note: %u of the peers are this machine with the port %u: set -ip to one of them", d.own_entries,
                     d.master_port);
    else if (d.has_remote)
        config_error(NULL, where, "note: none of the peers is this machine with the port %u%s, so -ip stays " LOOPBACK,
                     d.master_port, d.maybe_listed ? " (not all names resolve)" : "");
}

/* ---- choosing ---- */

static int is_loopback_peer(struct bytes entry, void *has_peers)
{
    struct addr a;

    if (addr_parse(entry, &a) != 0)
        return 0;
    *(bool *)has_peers = true;
    return addr_text_is_loopback(a.host);
}

bool own_address_follows_peers(const struct config *c, enum command_id cmd)
{
    bool has_peers = false;

    if (!runs_master(c, cmd) || has_address(c))
        return false;
    bool has_loopback = addr_list_each(bytes_str(c->master.peers), is_loopback_peer, &has_peers) != 0;

    return has_peers && !has_loopback;
}

/* `out` stays as it is unless one of the known masters is on another machine. */
static void find_by_known_masters(const struct config *c, enum command_id cmd, char out[ADDR_HOST_MAX + 1])
{
    struct detection d = examine_list(c->known_masters, runs_master(c, cmd) ? c->master.port : 0);

    if (d.has_remote && (d.own_entries == 1 || d.routed[0] != '\0'))
        memcpy(out, d.own_entries == 1 ? d.listed : d.routed, sizeof d.listed);
}

int own_address_choose(struct config *c, enum command_id cmd)
{
    struct common_options *o = &c->common;
    char host[ADDR_HOST_MAX + 1] = LOOPBACK;
    const char *address = configured_address(c);

    if (o->ip_bind[0] == '\0' && addr_text_is_any(o->ip))
        o->ip_bind = o->ip;
    if (address == NULL && !c->again && detect(c, cmd, host) == NOT_DETECTED)
        return config_error(NULL, NULL,
                            "this machine has no address that the masters could reach: connect it to the network, or set -ip");
    if (!c->again && own_address_follows_peers(c, cmd)) {
        find_among_peers(c, host);
        address = NULL;
    }
    if (c->known_masters != NULL && !has_address(c)) {
        find_by_known_masters(c, cmd, host);
        address = NULL;
    }
    if (address == NULL)
        address = config_keep(c, host, strlen(host));
    if (address == NULL)
        return config_error(NULL, NULL, "out of memory");
    o->ip = address;
    return 0;
}

/* ---- waiting ---- */

/* Waiting helps only for a host name, not for a wrong numeric address or malformed text. */
static bool is_late_name(const char *host)
{
    char text[ADDR_TEXT_MAX];
    struct addr_sockets sockets;
    struct addr a;

    addr_join(bytes_str(host), 1, text);
    return addr_parse(bytes_str(text), &a) == 0 && addr_sockets(&a, false, &sockets) != 0 && !listener_can_bind(host);
}

/* What startup is waiting for, for the log; NULL if nothing. */
static const char *missing_address(const struct config *c, enum command_id cmd)
{
    const struct common_options *o = &c->common;
    const char *hosts[] = {o->ip_bind[0] != '\0' ? o->ip_bind : o->ip, o->ip_bind_cluster,
                           runs_master(c, cmd) && c->master.port_admin != 0 ? c->master.ip_admin : ""};
    char host[ADDR_HOST_MAX + 1];

    for (size_t i = 0; i < ARRAY_LEN(hosts); i++)
        if (is_late_name(hosts[i]))
            return hosts[i];
    if (own_address_follows_peers(c, cmd)) {
        struct detection d = examine_list(c->master.peers, c->master.port);

        return d.own_entries == 0 && d.maybe_listed ? "a name among the peers does not resolve" : NULL;
    }
    return configured_address(c) == NULL && detect(c, cmd, host) != DETECTED ? "-ip is not set" : NULL;
}

bool own_address_wait(const struct config *c, enum command_id cmd)
{
    const struct timespec pause = {.tv_nsec = RETRY_MS * 1000000L};
    uint64_t end_ms = clock_mono_ms() + OWN_ADDRESS_WAIT_S * 1000ull;
    const char *missing = missing_address(c, cmd);
    sigset_t stop, before;
    bool stopped = false;

    if (missing == NULL)
        return true;
    /* PID 1 in a container is not terminated by a signal that it neither handles nor blocks. */
    sigemptyset(&stop);
    sigaddset(&stop, SIGTERM);
    sigaddset(&stop, SIGINT);
    pthread_sigmask(SIG_BLOCK, &stop, &before);
    log_warning("the address of this node is not known yet (%s): waiting up to %u s for DNS and the network", missing,
                OWN_ADDRESS_WAIT_S);
    do
        stopped = sigtimedwait(&stop, NULL, &pause) != -1;
    while (!stopped && clock_mono_ms() < end_ms && missing_address(c, cmd) != NULL);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    return !stopped;
}

const char *own_address_of_cluster_ports(const struct config *c)
{
    const struct common_options *o = &c->common;

    return o->ip_bind_cluster[0] != '\0' ? o->ip_bind_cluster : o->ip_bind[0] != '\0' ? o->ip_bind : o->ip;
}
