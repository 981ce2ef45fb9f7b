/* Accepting: bursts from one listening socket, each socket dealt to one of the loops.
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
#include "net/sys/log.h"
#include "net/sys/sock.h"

#define LISTEN_BACKLOG 4096
#define ACCEPT_BURST 64
/* When the kernel cannot give a socket for lack of memory: wait instead of spinning. */
#define ACCEPT_PAUSE_MS 100

struct listener {
    struct listener_options opts;
    struct sock sock;
    int spare_fd; /* given up at EMFILE so that one more connection can be taken and told so by closing it */
    struct loop_timer resume;
    uint32_t turn;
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

/* Whether the other end has our address: then it runs on this machine. */
static bool is_local(int fd, const struct sockaddr_storage *peer)
{
    struct sockaddr_storage own;
    if (sock_name(fd, &own) == -1 || own.ss_family != peer->ss_family)
        return false;
    if (own.ss_family == AF_INET)
        return ((struct sockaddr_in *)&own)->sin_addr.s_addr == ((const struct sockaddr_in *)peer)->sin_addr.s_addr;
    return own.ss_family == AF_INET6 && memcmp(&((struct sockaddr_in6 *)&own)->sin6_addr,
                                               &((const struct sockaddr_in6 *)peer)->sin6_addr, sizeof(struct in6_addr)) == 0;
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
    uint32_t turn = l->turn++ % count, best = first + turn;
    if (l->opts.load == NULL || count == 1)
        return best;
    if (!apart && l->opts.gather_local > 0 && is_local(fd, peer))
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

static void deal(struct listener *l, int fd, const struct sockaddr_storage *peer)
{
    struct ip_quota *ip_quota = l->opts.ip_quota;
    uint32_t i = choose_loop(l, fd, peer, ip_quota != NULL && ip_quota_acquire(ip_quota, ip_quota_bucket(ip_quota, peer)));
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

/* Out of descriptors: the connection at the head of the line is closed, so that its client learns at once and the
 * level-triggered event does not spin. */
static void shed_one(struct listener *l)
{
    static struct log_gate gate;
    uint64_t swallowed;
    if (log_every(&gate, 5000, &swallowed))
        log_warning("cannot accept: out of file descriptors (%llu more like this)", (unsigned long long)swallowed);
    struct sockaddr_storage peer;
    if (l->spare_fd != -1)
        sock_drop(l->spare_fd);
    int fd = sock_accept(l->sock.fd, &peer);
    if (fd != -1)
        sock_drop(fd);
    l->spare_fd = sock_new(AF_INET);
}

static void pause_accepting(struct listener *l)
{
    sock_wait_recv(&l->sock, false);
    loop_timer_set(&l->resume, ACCEPT_PAUSE_MS);
}

static void on_resume(void *arg)
{
    struct listener *l = arg;
    if (l->sock.fd != -1 && !sock_wait_recv(&l->sock, true))
        loop_timer_set(&l->resume, ACCEPT_PAUSE_MS);
}

/* False when this burst is over. */
static bool accept_one(struct listener *l)
{
    struct sockaddr_storage peer;
    int fd = sock_accept(l->sock.fd, &peer);
    if (fd != -1) {
        if (l->remote_algorithm[0] != '\0' && !is_local(fd, &peer))
            (void)sock_set_congestion_control(fd, l->remote_algorithm);
        deal(l, fd, &peer);
        return l->sock.fd != -1; /* on_accept may have stopped us */
    }
    switch (errno) {
    case EAGAIN:
        return false;
    case EMFILE:
    case ENFILE:
        shed_one(l);
        if (l->spare_fd == -1)
            pause_accepting(l); /* another thread was quicker to take the descriptor: nothing to shed with */
        return false;
    case ENOMEM:
    case ENOBUFS:
        pause_accepting(l);
        return false;
    default:
        return true; /* ECONNABORTED and network errors of that one connection */
    }
}

static void on_acceptable(evutil_socket_t fd, short what, void *arg)
{
    (void)fd;
    (void)what;
    struct listener *l = arg;
    for (int i = 0; i < ACCEPT_BURST && accept_one(l); i++)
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

static int listen_on(const struct addrinfo *ai, int *out)
{
    *out = sock_listen(ai->ai_addr, ai->ai_addrlen, LISTEN_BACKLOG);
    return *out == -1 ? bind_error(errno) : 0;
}

static int listen_on_host(const char *host, uint16_t port, int *out)
{
    char service[8];
    snprintf(service, sizeof service, "%u", port);
    struct addrinfo hints = {.ai_family = AF_UNSPEC, .ai_socktype = SOCK_STREAM, .ai_flags = AI_PASSIVE};
    struct addrinfo *list = NULL;
    if (getaddrinfo(host, service, &hints, &list) != 0)
        return DFS_EINVAL;
    int rc = DFS_EINVAL;
    for (const struct addrinfo *ai = list; ai != NULL && rc != 0; ai = ai->ai_next)
        rc = listen_on(ai, out);
    freeaddrinfo(list);
    return rc;
}

/* Either wildcard means both families, or IPv4 alone where the kernel has no IPv6. */
static int open_socket(const char *host, uint16_t port, int *out)
{
    if (host != NULL && host[0] != '\0' && !addr_text_is_any(host))
        return listen_on_host(host, port, out);
    int rc = listen_on_host("::", port, out);
    return rc == 0 || rc == DFS_EBUSY ? rc : listen_on_host("0.0.0.0", port, out);
}

static int open_listening_socket(const struct listener_options *opts, int *out)
{
    if (opts->unix_path == NULL)
        return open_socket(opts->host, opts->port, out);
    *out = sock_listen_unix(opts->unix_path, LISTEN_BACKLOG);
    return *out == -1 ? bind_error(errno) : 0;
}

/* A socket that has begun with BBR stays paced under any other algorithm.  So all begin with Reno, and remote ones change back. */
static void begin_unpaced(struct listener *l, int fd)
{
    char *algorithm = l->remote_algorithm;

    if (sock_congestion_control(fd, algorithm) == -1 || strncmp(algorithm, "bbr", 3) != 0 ||
        sock_set_congestion_control(fd, "reno") == -1)
        algorithm[0] = '\0';
}

bool listener_can_bind(const char *host)
{
    int fd, rc = open_socket(host, 0, &fd);
    if (rc == 0)
        sock_drop(fd);
    return rc != DFS_EINVAL;
}

int listener_new(const struct listener_options *opts, struct listener **out)
{
    CHECK(opts->loop_count > opts->low_priority_loops && opts->on_accept != NULL);
    struct listener *l = calloc(1, sizeof *l);
    if (l == NULL)
        return DFS_ENOMEM;
    l->opts = *opts;
    l->refs = 1;
    l->on_way = calloc(opts->loop_count, sizeof *l->on_way);
    int fd, rc = l->on_way != NULL ? open_listening_socket(opts, &fd) : DFS_ENOMEM;
    if (rc != 0) {
        listener_unref(l);
        return rc;
    }
    if (opts->unpaced_local)
        begin_unpaced(l, fd);
    l->spare_fd = sock_new(AF_INET);
    loop_timer_init(&l->resume, opts->accept_loop, on_resume, l);
    sock_init(&l->sock, loop_base(opts->accept_loop), fd, on_acceptable, NULL, l);
    if (!sock_wait_recv(&l->sock, true)) {
        listener_free(l);
        return DFS_EUNAVAILABLE;
    }
    *out = l;
    return 0;
}

uint16_t listener_port(const struct listener *l)
{
    struct sockaddr_storage a;
    if (l->sock.fd == -1 || sock_name(l->sock.fd, &a) == -1)
        return 0;
    return ntohs(a.ss_family == AF_INET6 ? ((struct sockaddr_in6 *)&a)->sin6_port : ((struct sockaddr_in *)&a)->sin_port);
}

void listener_stop(struct listener *l)
{
    if (l->sock.fd == -1)
        return;
    loop_timer_release(&l->resume);
    sock_close(&l->sock, false);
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
