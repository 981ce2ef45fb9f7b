/* Accepting: bursts from the listening sockets, each socket dealt to one of the loops.
 *
 * A listener is reference-counted, because sockets on their way to another loop still name it. */
#include "net/listener.h"

#include <errno.h>
#include <netdb.h>
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/addr.h"
#include "net/local_peer.h"
#include "net/peeker.h"
#include "net/sys/log.h"
#include "net/sys/sock.h"

#define LISTEN_BACKLOG 4096
#define ACCEPT_BURST 64
/* When the kernel cannot give a socket for lack of memory: wait instead of spinning. */
#define ACCEPT_PAUSE_MS 100

/* An address of a name may appear after the start, by DHCP or when IPv6 has found no duplicate of it. */
#define REBIND_MS 2000

/* One address of the host. */
struct endpoint {
    struct listener *listener;
    union addr_socket at;
    struct sock sock; /* closed unless it listens */
    int rc;           /* of the last attempt to bind */
};

struct listener {
    struct listener_options opts;
    char name[ADDR_HOST_MAX + 1]; /* the host, unless that is numeric or "localhost" */
    struct endpoint endpoints[ADDR_SOCKETS_MAX];
    uint32_t endpoint_count;
    uint16_t port;
    bool is_stopped;
    struct loop_timer rebind;
    int spare_fd; /* given up at EMFILE so that one more connection can be taken and told so by closing it */
    struct loop_timer resume;
    uint32_t turn;
    struct peeker peeker;
    char remote_algorithm[SOCK_ALGORITHM_MAX]; /* the congestion control for other machines; "" if the listening socket has it */
    uint32_t *on_way; /* for each loop, sockets that have not got there; atomic */
    uint32_t refs; /* one for the owner, one for each socket on its way */
};

struct handover {
    struct loop_msg msg;
    struct listener *listener;
    uint32_t loop; /* its place among the loops */
    int fd;
    struct sockaddr_storage peer;
};

static void listener_unref(struct listener *l)
{
    if (__atomic_sub_fetch(&l->refs, 1, __ATOMIC_ACQ_REL) != 0)
        return;
    free(l->on_way);
    free(l);
}

static void run_handover(struct loop_msg *msg)
{
    struct handover *h = CONTAINER_OF(msg, struct handover, msg);
    struct listener *l = h->listener;
    l->opts.on_accept(l->opts.arg, l->opts.loops[h->loop], h->fd, &h->peer);
    __atomic_sub_fetch(&l->on_way[h->loop], 1, __ATOMIC_RELAXED);
    listener_unref(l);
    free(h);
}

static uint32_t load_of(const struct listener *l, uint32_t i)
{
    return l->opts.load(l->opts.arg, i) + __atomic_load_n(&l->on_way[i], __ATOMIC_RELAXED);
}

/* Of loops with the same load, the one whose turn it is. */
static uint32_t choose_loop(struct listener *l, int fd, const struct sockaddr_storage *peer, bool over_quota)
{
    uint32_t usual = l->opts.loop_count - l->opts.low_priority_loops;
    bool apart = over_quota && l->opts.low_priority_loops > 0 && !ip_quota_is_exempt(peer);
    uint32_t first = apart ? usual : 0, count = apart ? l->opts.low_priority_loops : usual;
    if (l->opts.prefix.n != 0) {
        first++;
        count--;
    }
    uint32_t turn = l->turn++ % count, best = first + turn;
    if (l->opts.load == NULL || count == 1)
        return best;
    if (!apart && l->opts.gather_local > 0 && peer_is_local(fd, peer))
        for (uint32_t i = 0; i < count; i++)
            if (load_of(l, i) < l->opts.gather_local)
                return i;
    for (uint32_t n = 1, least = load_of(l, best); n < count; n++) {
        uint32_t i = first + (turn + n) % count, load = load_of(l, i);
        if (load < least) {
            least = load;
            best = i;
        }
    }
    return best;
}

static void deal(struct listener *l, int fd, const struct sockaddr_storage *peer, bool is_for_first_loop)
{
    struct ip_quota *ip_quota = l->opts.ip_quota;
    bool over_quota = ip_quota != NULL && ip_quota_acquire(ip_quota, ip_quota_bucket(ip_quota, peer));
    uint32_t i = is_for_first_loop ? 0 : choose_loop(l, fd, peer, over_quota);
    struct loop *loop = l->opts.loops[i];
    if (loop_is_current(loop)) {
        l->opts.on_accept(l->opts.arg, loop, fd, peer);
        return;
    }
    struct handover *h = malloc(sizeof *h);
    if (h == NULL) {
        if (ip_quota != NULL)
            ip_quota_release(ip_quota, ip_quota_bucket(ip_quota, peer));
        sock_drop(fd);
        return;
    }
    *h = (struct handover){.msg.run = run_handover, .listener = l, .loop = i, .fd = fd, .peer = *peer};
    __atomic_add_fetch(&l->refs, 1, __ATOMIC_RELAXED);
    __atomic_add_fetch(&l->on_way[i], 1, __ATOMIC_RELAXED);
    loop_post(loop, &h->msg);
}

static void on_peeked(struct peeker *p, int fd, const struct sockaddr_storage *peer, bool matches)
{
    deal(CONTAINER_OF(p, struct listener, peeker), fd, peer, !matches);
}

static void take_socket(struct listener *l, int fd, const struct sockaddr_storage *peer)
{
    bool has_prefix = l->opts.prefix.n != 0;

    if (has_prefix && l->peeker.count < l->opts.undecided_max)
        peeker_add(&l->peeker, fd, peer);
    else
        deal(l, fd, peer, has_prefix);
}

/* Out of descriptors: the connection at the head of the line is closed, so that its client learns at once and the
 * level-triggered event does not spin. */
static void shed_one(struct endpoint *e)
{
    struct listener *l = e->listener;
    static struct log_gate gate;
    uint64_t swallowed;
    if (log_every(&gate, 5000, &swallowed))
        log_warning("cannot accept: out of file descriptors (%llu more like this)", (unsigned long long)swallowed);
    struct sockaddr_storage peer;
    if (l->spare_fd != -1)
        sock_drop(l->spare_fd);
    int fd = sock_accept(e->sock.fd, &peer);
    if (fd != -1)
        sock_drop(fd);
    l->spare_fd = sock_new(AF_INET);
}

static void pause_accepting(struct endpoint *e)
{
    sock_wait_recv(&e->sock, false);
    loop_timer_set(&e->listener->resume, ACCEPT_PAUSE_MS);
}

static void on_resume(void *arg)
{
    struct listener *l = arg;
    for (struct endpoint *e = l->endpoints; e < l->endpoints + l->endpoint_count; e++)
        if (e->sock.fd != -1 && !sock_wait_recv(&e->sock, true))
            loop_timer_set(&l->resume, ACCEPT_PAUSE_MS);
}

/* False when this burst is over. */
static bool accept_one(struct endpoint *e)
{
    struct listener *l = e->listener;
    struct sockaddr_storage peer;
    int fd = sock_accept(e->sock.fd, &peer);
    if (fd != -1) {
        if (l->remote_algorithm[0] != '\0' && !peer_is_local(fd, &peer))
            (void)sock_set_congestion_control(fd, l->remote_algorithm);
        take_socket(l, fd, &peer);
        return !l->is_stopped; /* on_accept may have stopped us */
    }
    switch (errno) {
    case EAGAIN:
        return false;
    case EMFILE:
    case ENFILE:
        shed_one(e);
        if (l->spare_fd == -1)
            pause_accepting(e); /* another thread was quicker to take the descriptor: nothing to shed with */
        return false;
    case ENOMEM:
    case ENOBUFS:
        pause_accepting(e);
        return false;
    default:
        return true; /* ECONNABORTED and network errors of that one connection */
    }
}

static void on_acceptable(evutil_socket_t, short, void *arg)
{
    struct endpoint *e = arg;
    for (int i = 0; i < ACCEPT_BURST && accept_one(e); i++)
        ;
}

/* ---- making the socket ---- */

static int bind_error(int err)
{
    switch (err) {
    case EADDRINUSE:
        return DFS_EBUSY;
    case EACCES:
    case EPERM:
        return DFS_EDENIED;
    case EADDRNOTAVAIL:
    case EAFNOSUPPORT:
        return DFS_EINVAL;
    default:
        return dfs_err_from_errno(err);
    }
}

static int listen_on(const union addr_socket *at, int *out)
{
    *out = sock_listen(&at->any, addr_socket_len(at), LISTEN_BACKLOG);
    return *out == -1 ? bind_error(errno) : 0;
}

static bool has_address(const struct addr_sockets *all, const struct addrinfo *ai)
{
    for (uint32_t i = 0; i < all->count; i++)
        if (memcmp(&all->v[i], ai->ai_addr, ai->ai_addrlen) == 0)
            return true;
    return false;
}

/* Each address once, with the port 0.  Unlike addr_look_up(), it keeps the zone of a link-local address. */
static int resolve(const char *host, struct addr_sockets *out)
{
    struct addrinfo hints = {.ai_family = AF_UNSPEC, .ai_socktype = SOCK_STREAM, .ai_flags = AI_PASSIVE};
    struct addrinfo *list = NULL;

    *out = (struct addr_sockets){0};
    if (getaddrinfo(host, NULL, &hints, &list) != 0)
        return DFS_EINVAL;
    for (const struct addrinfo *ai = list; ai != NULL && out->count < ADDR_SOCKETS_MAX; ai = ai->ai_next) {
        if (ai->ai_addrlen > sizeof out->v[0] || has_address(out, ai))
            continue;
        memcpy(&out->v[out->count], ai->ai_addr, ai->ai_addrlen);
        out->count++;
    }
    freeaddrinfo(list);
    return 0;
}

static bool is_wildcard(const char *host)
{
    return host == NULL || host[0] == '\0' || addr_text_is_any(host);
}

/* A socket that has begun with BBR stays paced under any other algorithm.  So all begin with Reno, and remote ones change back. */
static void begin_unpaced(struct listener *l, int fd)
{
    char algorithm[SOCK_ALGORITHM_MAX];

    if (sock_congestion_control(fd, algorithm) != -1 && strncmp(algorithm, "bbr", 3) == 0 &&
        sock_set_congestion_control(fd, "reno") != -1)
        memcpy(l->remote_algorithm, algorithm, sizeof algorithm);
}

/* Takes fd. */
static int begin_accepting(struct endpoint *e, int fd)
{
    struct listener *l = e->listener;

    if (l->opts.unpaced_local)
        begin_unpaced(l, fd);
    sock_init(&e->sock, loop_base(l->opts.accept_loop), fd, on_acceptable, NULL, e);
    if (sock_wait_recv(&e->sock, true))
        return 0;
    sock_close(&e->sock, false);
    return DFS_EUNAVAILABLE;
}

static in_port_t *port_of(union addr_socket *s)
{
    return s->any.sa_family == AF_INET6 ? &s->v6.sin6_port : &s->v4.sin_port;
}

/* If the kernel chooses the port, it does so for the first address. */
static void bind_endpoint(struct endpoint *e)
{
    struct listener *l = e->listener;
    struct sockaddr_storage bound;
    int fd;

    *port_of(&e->at) = htons(l->port);
    e->rc = listen_on(&e->at, &fd);
    if (e->rc != 0)
        return;
    if (l->port == 0 && sock_name(fd, &bound) != -1)
        l->port = ntohs(*port_of((union addr_socket *)(void *)&bound));
    e->rc = begin_accepting(e, fd);
}

static void log_endpoint(const struct endpoint *e)
{
    const struct listener *l = e->listener;
    char address[NI_MAXHOST] = "?";

    if (l->name[0] == '\0')
        return;
    (void)getnameinfo(&e->at.any, addr_socket_len(&e->at), address, sizeof address, NULL, 0, NI_NUMERICHOST);
    if (e->rc != 0)
        log_warning("%s:%u does not listen at %s, and keeps trying: %s", l->name, l->port, address, listener_error_text(e->rc));
    else if (addr_text_is_loopback(address))
        log_info("%s:%u listens at %s, a loopback address that other machines cannot reach", l->name, l->port, address);
    else
        log_info("%s:%u listens at %s", l->name, l->port, address);
}

static void on_rebind(void *arg)
{
    struct listener *l = arg;

    for (struct endpoint *e = l->endpoints; e < l->endpoints + l->endpoint_count; e++) {
        if (e->rc == 0)
            continue;
        bind_endpoint(e);
        if (e->rc == 0)
            log_endpoint(e);
        else
            loop_timer_set(&l->rebind, REBIND_MS);
    }
}

/* Returns 0 if any address is bound.  Of several errors, a missing address says the least. */
static int bind_host(struct listener *l, const char *host)
{
    struct addr_sockets all;
    int rc = DFS_EINVAL;

    if (resolve(host, &all) != 0)
        return rc;
    l->endpoint_count = all.count;
    for (uint32_t i = 0; i < all.count; i++) {
        struct endpoint *e = &l->endpoints[i];

        *e = (struct endpoint){.listener = l, .at = all.v[i], .sock.fd = -1};
        bind_endpoint(e);
        if (e->rc == 0 || rc == DFS_EINVAL)
            rc = e->rc;
    }
    return rc;
}

static int bind_name_or_address(struct listener *l, const char *host)
{
    struct sockaddr_storage numeric;
    socklen_t len;
    int rc = bind_host(l, host);

    if (rc != 0)
        return rc;
    if (addr_numeric(host, 0, &numeric, &len) != 0 && !addr_text_is_loopback(host))
        snprintf(l->name, sizeof l->name, "%s", host);
    for (const struct endpoint *e = l->endpoints; e < l->endpoints + l->endpoint_count; e++) {
        log_endpoint(e);
        if (e->rc != 0)
            loop_timer_set(&l->rebind, REBIND_MS);
    }
    return 0;
}

static int bind_unix_socket(struct listener *l)
{
    int fd = sock_listen_unix(l->opts.unix_path, LISTEN_BACKLOG);

    if (fd == -1)
        return bind_error(errno);
    l->endpoints[0] = (struct endpoint){.listener = l};
    l->endpoint_count = 1;
    return begin_accepting(&l->endpoints[0], fd);
}

/* Either wildcard means both families, or IPv4 alone where the kernel has no IPv6. */
static int bind_all(struct listener *l)
{
    if (l->opts.unix_path != NULL)
        return bind_unix_socket(l);
    if (!is_wildcard(l->opts.host))
        return bind_name_or_address(l, l->opts.host);
    int rc = bind_host(l, "::");
    return rc == 0 || rc == DFS_EBUSY ? rc : bind_host(l, "0.0.0.0");
}

bool listener_can_bind(const char *host)
{
    struct addr_sockets all;
    int fd, rc = DFS_EINVAL;

    if (is_wildcard(host))
        return true;
    if (resolve(host, &all) != 0)
        return false;
    for (uint32_t i = 0; i < all.count && rc == DFS_EINVAL; i++)
        rc = listen_on(&all.v[i], &fd);
    if (rc == 0)
        sock_drop(fd);
    return rc != DFS_EINVAL;
}

int listener_new(const struct listener_options *opts, struct listener **out)
{
    CHECK(opts->loop_count > opts->low_priority_loops && opts->on_accept != NULL);
    CHECK(opts->prefix.n == 0 || (opts->loop_count > 1 && opts->low_priority_loops == 0 && opts->gather_local == 0));
    struct listener *l = calloc(1, sizeof *l);
    if (l == NULL)
        return DFS_ENOMEM;
    l->opts = *opts;
    l->port = opts->port;
    l->refs = 1;
    l->peeker = (struct peeker){.loop = opts->accept_loop, .prefix = opts->prefix, .decided = on_peeked};
    l->spare_fd = -1;
    loop_timer_init(&l->resume, opts->accept_loop, on_resume, l);
    loop_timer_init(&l->rebind, opts->accept_loop, on_rebind, l);
    l->on_way = calloc(opts->loop_count, sizeof *l->on_way);
    int rc = l->on_way != NULL ? bind_all(l) : DFS_ENOMEM;
    if (rc != 0) {
        int err = errno;
        listener_free(l);
        errno = err;
        return rc;
    }
    l->spare_fd = sock_new(AF_INET);
    *out = l;
    return 0;
}

uint16_t listener_port(const struct listener *l)
{
    return l->is_stopped ? 0 : l->port;
}

uint32_t listener_undecided(const struct listener *l)
{
    return l->peeker.count;
}

void listener_stop(struct listener *l)
{
    if (l->is_stopped)
        return;
    l->is_stopped = true;
    peeker_clear(&l->peeker);
    loop_timer_release(&l->resume);
    loop_timer_release(&l->rebind);
    for (uint32_t i = 0; i < l->endpoint_count; i++)
        sock_close(&l->endpoints[i].sock, false);
}

void listener_free(struct listener *l)
{
    if (l == NULL)
        return;
    listener_stop(l);
    if (l->spare_fd != -1)
        sock_drop(l->spare_fd);
    l->spare_fd = -1;
    listener_unref(l);
}

const char *listener_error_text(int rc)
{
    return rc == DFS_EBUSY ? "address already in use" : rc == DFS_EINVAL ? "this machine has no such address" : dfs_err_text(rc);
}
