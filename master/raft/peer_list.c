/* Parses -peers, and checks that the Raft options are consistent. */
#include "master/raft/peer_list.h"

#include <ctype.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

#include "master/raft/member_list.h"
#include "needle/crc.h"
#include "needle/err.h"

__attribute__((format(printf, 2, 3))) static int reject(char why[RAFT_TEXT_MAX], const char *fmt, ...)
{
    va_list args;

    va_start(args, fmt);
    vsnprintf(why, RAFT_TEXT_MAX, fmt, args);
    va_end(args);
    return DFS_EINVAL;
}

bool peer_list_has(const struct peer_list *l, const struct addr *a)
{
    for (uint32_t i = 0; i < l->count; i++)
        if (master_addr_equal(&l->all[i], a))
            return true;
    return false;
}

uint16_t peer_raft_port(const struct raft_options *o, const struct addr *a)
{
    int64_t port = a->port + (o->raft_port != 0 ? (int64_t)o->raft_port - o->self.port : RAFT_PORT_OFFSET);

    return port > 0 && port <= UINT16_MAX ? (uint16_t)port : 0;
}

/* ---- parsing ---- */

struct parse {
    struct peer_list *list;
    struct addr twice;
    char *why;
};

static int add(struct parse *p, const struct addr *a)
{
    if (p->list->count == RAFT_MASTERS_MAX)
        return reject(p->why, "-master.peers names more than %u masters: three are usual, and five tolerate the loss of two",
                      RAFT_MASTERS_MAX);
    p->list->all[p->list->count++] = *a;
    return 0;
}

static int add_entry(struct bytes entry, void *arg)
{
    struct parse *p = arg;
    struct addr a;

    if (bytes_eq(entry, BYTES_LIT("none")))
        return 0;
    if (addr_parse(entry, &a) != 0)
        return reject(p->why, "option -master.peers: '%.*s' is not a host:port; write 10.0.0.1:9333,10.0.0.2:9333,10.0.0.3:9333",
                      BYTES_SHOWN(entry, 200));
    if (!peer_list_has(p->list, &a))
        return add(p, &a);
    p->twice = a;
    return 0;
}

static int compare(const void *left, const void *right)
{
    const struct addr *a = left, *b = right;
    int by_host = strcasecmp(a->host, b->host);

    return by_host != 0 ? by_host : a->port - b->port;
}

static void describe(struct peer_list *l)
{
    char text[RAFT_MASTERS_MAX * (ADDR_TEXT_MAX + 1)] = "";
    size_t n = 0;

    qsort(l->all, l->count, sizeof l->all[0], compare);
    for (uint32_t i = 0; i < l->count; i++) {
        if (i != 0)
            text[n++] = ',';
        n += addr_format(&l->all[i], text + n);
    }
    for (size_t i = 0; i < n; i++)
        text[i] = (char)tolower((unsigned char)text[i]);
    l->digest = crc32c(0, text, n);
    snprintf(l->text, sizeof l->text, "%.*s%s", (int)sizeof l->text - 4, text, n > sizeof l->text - 4 ? "..." : "");
}

static bool overlap(const struct addr_sockets *a, const struct addr_sockets *b)
{
    for (uint32_t i = 0; i < a->count; i++)
        for (uint32_t k = 0; k < b->count; k++)
            if (memcmp(&a->v[i], &b->v[k], addr_socket_len(&a->v[i])) == 0)
                return true;
    return false;
}

static bool find_sockets(struct addr a, struct addr_sockets *out)
{
    return addr_look_up(&a) == 0 && addr_sockets(&a, false, out) == 0;
}

/* Only loopback counts, because any other name may be that of another master, with a stale DNS record. */
static bool is_loopback_alias(const struct addr *a, const struct addr *self)
{
    struct addr_sockets named, own;

    if (!addr_text_is_loopback(a->host) || !addr_text_is_loopback(self->host))
        return false;
    return find_sockets(*a, &named) && find_sockets(*self, &own) && overlap(&named, &own);
}

int peer_list_parse(const struct raft_options *o, struct peer_list *out, char why[RAFT_TEXT_MAX])
{
    struct parse p = {.list = out, .why = why};
    int rc;

    out->count = 0;
    rc = addr_list_each(bytes_str(o->peers), add_entry, &p);
    if (out->count == 1 && !peer_list_has(out, &o->self) && is_loopback_alias(&out->all[0], &o->self))
        out->all[0] = o->self;
    out->names_self = peer_list_has(out, &o->self);
    if (rc == 0 && !out->names_self)
        rc = add(&p, &o->self);
    if (rc != 0)
        return rc;
    if (p.twice.port != 0 && out->count > 1)
        return reject(why, "-master.peers names %s:%u twice: name each master once", p.twice.host, p.twice.port);
    describe(out);
    return 0;
}

/* ---- whether it can work ---- */

static bool can_move(const struct addr *a)
{
    struct addr_sockets sockets;

    return addr_sockets(a, false, &sockets) != 0 && !addr_text_is_loopback(a->host);
}

/* A name that cannot be looked up now may be that of a machine that comes later.  Two names of a complete list may share an address
 * for a while: one master has taken over the address of another, whose DNS record is stale. */
static int check_names(const struct peer_list *l, char why[RAFT_TEXT_MAX])
{
    struct addr_sockets found[RAFT_MASTERS_MAX] = {0};

    for (uint32_t i = 0; i < l->count; i++) {
        if (!find_sockets(l->all[i], &found[i]))
            continue;
        for (uint32_t k = 0; k < i; k++)
            if (overlap(&found[i], &found[k]) && !(l->names_self && can_move(&l->all[i]) && can_move(&l->all[k])))
                return reject(why,
                              "-master.peers and -ip name the same master twice, as %s:%u and as %s:%u: name each master "
                              "once, as its own -ip does",
                              l->all[k].host, l->all[k].port, l->all[i].host, l->all[i].port);
    }
    return 0;
}

static int check_master(const struct raft_options *o, const struct addr *a, char why[RAFT_TEXT_MAX])
{
    struct addr_sockets sockets;

    if (addr_text_is_any(a->host))
        return reject(why, "-master.peers or -ip names %s, where no master can be reached: give the machine's address", a->host);
    if (peer_raft_port(o, a) == 0)
        return reject(why,
                      "the port of master %s:%u is too high to derive its Raft port: set -master.raftPort, at the same offset from "
                      "the HTTP port on every master",
                      a->host, a->port);
    if (addr_text_is_loopback(o->self.host) && !addr_text_is_loopback(a->host) && addr_sockets(a, false, &sockets) == 0)
        return reject(why,
                      "-ip is %s, which master %s:%u cannot reach: set -ip to the address that this machine has in -master.peers",
                      o->self.host, a->host, a->port);
    return 0;
}

int raft_options_check(const struct raft_options *o, char why[RAFT_TEXT_MAX])
{
    struct peer_list list;
    int rc = peer_list_parse(o, &list, why);

    if (rc != 0)
        return rc;
    if (o->found > list.count)
        return reject(why, "-master.found is %u, but -master.peers names only %u: use at most %u", o->found, list.count,
                      list.count);
    if (list.count == 1)
        return 0;
    if (o->raft_port != 0 && (o->raft_port == o->self.port || o->raft_port == o->self.grpc_port))
        return reject(why, "-master.raftPort is %u, where this master serves clients: give it a port of its own", o->raft_port);
    for (uint32_t i = 0; rc == 0 && i < list.count; i++)
        rc = check_master(o, &list.all[i], why);
    return rc != 0 ? rc : check_names(&list, why);
}
