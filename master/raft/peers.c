/* Resolves and dials the other masters, accepts their connections, and dispatches their frames. */
#include "master/raft/peers.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "master/raft/link.h"
#include "master/raft/member_list.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/auth/allowlist.h"
#include "net/clock/cluster_clock.h"
#include "net/listener.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"
#include "net/sys/sock.h"

#define FORGET_MS 5000u
#define UP_MS_MIN 1000u
#define LOOK_UP_MS 1000u /* between lookups of a name, while there is no link to it */

enum frame_type { FRAME_STATUS = 1, FRAME_RAFT, FRAME_ALLOWLISTS };

/* ---- the table ---- */

struct peer *peers_find(const struct peers *ps, const struct addr *addr)
{
    PEERS_EACH(p, ps)
        if (master_addr_equal(&p->addr, addr))
            return p;
    return NULL;
}

struct peer *peers_want(struct peers *ps, const struct addr *addr)
{
    struct peer *p = peers_find(ps, addr);
    struct addr_sockets sockets;

    if (p == NULL) {
        if (ps->count == PEERS_MAX || master_addr_equal(addr, &ps->options->self) || (p = calloc(1, sizeof *p)) == NULL)
            return NULL;
        p->peers = ps;
        p->addr = *addr;
        addr_format(addr, p->name);
        if (addr_sockets(addr, false, &sockets) == 0)
            p->numeric = *addr;
        TAILQ_INSERT_TAIL(&ps->all, p, entry);
        ps->count++;
    }
    p->wanted_ms = loop_now_ms(ps->loop);
    return p;
}

static void forget(struct peers *ps, struct peer *p)
{
    TAILQ_REMOVE(&ps->all, p, entry);
    ps->count--;
    link_free(p->out);
    link_free(p->in);
    master_allowlists_release(&p->allowlists);
    free(p);
}

bool peer_up(const struct peer *p)
{
    uint64_t silent_ms = loop_now_ms(p->peers->loop) - p->heard_ms;

    return p->in != NULL && (silent_ms < UP_MS_MIN || silent_ms < 2ull * p->peers->options->election_timeout_ms);
}

bool peer_gone(const struct peer *p)
{
    return p->in == NULL && p->rc == DFS_EUNAVAILABLE;
}

bool peer_reached(const struct peer *p)
{
    return link_ready(p->out);
}

/* ---- links to them ---- */

static void note_failure(struct peer *p, int rc)
{
    struct addr_sockets sockets;

    p->rc = rc;
    p->tried |= addr_sockets(&p->numeric, false, &sockets) != 0 || p->dials >= sockets.count;
}

static void on_dialled_ended(void *arg, struct link *l, int rc)
{
    struct peer *p = arg;

    /* Stay with an address that worked.  A master that is not the one we meant completes the handshake, too, and then hangs up. */
    p->dials -= link_ready(l) && loop_now_ms(p->peers->loop) > p->dialled_ms + LINK_TIMEOUT_MS;
    p->out = NULL;
    p->told_ms = p->told_allowlists = 0;
    note_failure(p, rc);
}

static void run_look_up(struct work *w)
{
    struct peer *p = CONTAINER_OF(w, struct peer, look_up);

    if (addr_look_up(&p->looked_up) != 0)
        p->looked_up.host[0] = '\0';
}

/* While name resolution fails, the previous addresses are tried. */
static void on_looked_up(struct work *w)
{
    struct peer *p = CONTAINER_OF(w, struct peer, look_up);
    bool first = p->numeric.host[0] == '\0';

    p->looking_up = false;
    if (p->looked_up.host[0] == '\0') {
        if (first)
            note_failure(p, DFS_ENOTFOUND);
    } else if (first || !addr_same_host(p->numeric.host, p->looked_up.host)) {
        p->numeric = p->looked_up;
        p->dial_ms = 0;
    }
}

static void look_up(struct peer *p)
{
    p->looking_up = true;
    p->look_up_ms = loop_now_ms(p->peers->loop) + LOOK_UP_MS;
    p->looked_up = p->addr;
    p->look_up = (struct work){.loop = p->peers->loop, .privileged = true, .run = run_look_up, .done = on_looked_up};
    work_submit(p->peers->names, &p->look_up);
}

static void dial(struct peer *p)
{
    static const struct link_ops ops = {.on_ended = on_dialled_ended};
    struct peers *ps = p->peers;
    struct addr at = p->numeric;
    struct addr_sockets sockets;
    const union addr_socket *to;
    int fd;

    p->dialled_ms = loop_now_ms(ps->loop);
    p->dial_ms = p->dialled_ms + PEERS_STATUS_MS;
    if (!p->looking_up && p->dialled_ms >= p->look_up_ms && strcmp(at.host, p->addr.host) != 0)
        look_up(p);
    at.port = peer_raft_port(ps->options, &p->addr);
    if (addr_sockets(&at, false, &sockets) != 0)
        return;
    to = &sockets.v[p->dials++ % sockets.count];
    fd = sock_connect(&to->any, addr_socket_len(to));
    if (fd == -1)
        note_failure(p, errno == ECONNREFUSED ? DFS_EUNAVAILABLE : DFS_ECLOSED);
    else
        p->out = link_new(ps->loop, fd, true, ps->options->key, &ops, p);
}

void peers_step(struct peers *ps)
{
    uint64_t now_ms = loop_now_ms(ps->loop);

    for (struct peer *p = TAILQ_FIRST(&ps->all), *next; p != NULL; p = next) {
        next = TAILQ_NEXT(p, entry);
        if (p->in == NULL && !p->looking_up && now_ms > p->wanted_ms + FORGET_MS)
            forget(ps, p);
        else if (p->out == NULL && now_ms >= p->dial_ms)
            dial(p);
        else if (link_ready(p->out))
            p->rc = 0;
    }
    if (now_ms > ps->misnamed_ms + FORGET_MS)
        ps->misnamed[0] = '\0';
}

/* Takes `frame`. */
static void send_frame(struct peer *p, struct codec *frame)
{
    if (frame->rc == 0)
        link_send(p->out, codec_written(frame));
    codec_release(frame);
}

void peer_send_status(struct peer *p, struct peer_status *s)
{
    uint64_t now_ms = loop_now_ms(p->peers->loop);
    uint32_t digest = peer_status_digest(s);
    struct codec frame = {0};

    if (!link_ready(p->out) || (p->told_ms != 0 && digest == p->told_digest && now_ms < p->told_ms + PEERS_STATUS_MS))
        return;
    p->told_ms = now_ms;
    p->told_digest = digest;
    s->progress.own_time_ns = cluster_clock_own_ns();
    s->progress.system_time_ns = clock_system_ns();
    codec_u8(&frame, &(uint8_t){FRAME_STATUS});
    peer_status_code(&frame, s);
    send_frame(p, &frame);
}

void master_allowlists_release(struct master_allowlists *a)
{
    free(a->own);
    free(a->cluster);
    *a = (struct master_allowlists){0};
}

/* A reader allocates the text. */
static void code_allowlist(struct codec *c, char **text)
{
    struct bytes list = c->reads ? BYTES_NONE : bytes_str(*text);

    codec_bytes(c, &list);
    if (!c->reads)
        return;
    codec_require(c, allowlist_check(list) >= 0);
    *text = c->rc == 0 ? strndup(list.n != 0 ? list.p : "", list.n) : NULL;
    codec_require(c, *text != NULL);
}

static void code_allowlists(struct codec *c, struct master_allowlists *a)
{
    code_allowlist(c, &a->own);
    code_allowlist(c, &a->cluster);
    codec_bool(c, &a->is_vote);
}

void peer_send_allowlists(struct peer *p, const struct master_allowlists *own)
{
    struct master_allowlists copy = *own;
    struct codec frame = {0};

    if (p->told_ms == 0 || !link_ready(p->out) || own->own == NULL || p->told_allowlists == own->revision)
        return;
    codec_u8(&frame, &(uint8_t){FRAME_ALLOWLISTS});
    code_allowlists(&frame, &copy);
    p->told_allowlists = frame.rc == 0 ? own->revision : 0;
    send_frame(p, &frame);
}

void peer_send(struct peer *p, uint64_t to_id, struct bytes message)
{
    struct codec frame = {0};

    if (p->told_ms == 0)
        return;
    codec_u8(&frame, &(uint8_t){FRAME_RAFT});
    codec_u64(&frame, &to_id);
    codec_append(&frame, message);
    send_frame(p, &frame);
}

/* ---- links from them ---- */

static struct peer *sender_of(const struct peers *ps, const struct link *l)
{
    PEERS_EACH(p, ps)
        if (p->in == l)
            return p;
    return NULL;
}

/* Returns its number; 0 when it was not there. */
static uint64_t drop_unknown(struct peers *ps, const struct link *l)
{
    for (uint64_t number = ps->accepted; number > 0 && number + PEERS_UNKNOWN_MAX > ps->accepted; number--) {
        if (ps->unknown[number % PEERS_UNKNOWN_MAX] == l) {
            ps->unknown[number % PEERS_UNKNOWN_MAX] = NULL;
            return number;
        }
    }
    return 0;
}

static void note_misnamed(struct peers *ps, const struct peer_status *s)
{
    bool news = ps->misnamed[0] == '\0';

    snprintf(ps->misnamed, sizeof ps->misnamed,
             "master %.90s:%u knows this master, %.90s:%u, by another name, %.90s:%u: -master.peers must name each master once, as "
             "its own -ip does (after an address change, this ends when DNS is up to date)",
             s->from.host, s->from.port, ps->options->self.host, ps->options->self.port, s->to.host, s->to.port);
    ps->misnamed_ms = loop_now_ms(ps->loop);
    if (news)
        log_error("%s", ps->misnamed);
}

/* Attaches the link to the peer that the status names, and returns that peer; NULL if the link is rejected. */
static struct peer *introduce(struct peers *ps, struct link *l, const struct peer_status *s)
{
    uint64_t number = drop_unknown(ps, l);
    struct peer *p;

    if (!master_addr_equal(&s->to, &ps->options->self)) {
        note_misnamed(ps, s);
        return NULL;
    }
    p = peers_want(ps, &s->from);
    if (p == NULL || number < p->in_number) /* a late connection from a process that has ended */
        return NULL;
    p->in_number = number;
    link_free(p->in);
    p->in = l;
    master_allowlists_release(&p->allowlists);
    p->called_ms = loop_now_ms(ps->loop);
    p->tried = true;
    p->dial_ms = 0;
    return p;
}

static bool on_frame(void *arg, struct link *l, struct bytes frame)
{
    struct peers *ps = arg;
    struct peer *p = sender_of(ps, l);
    struct codec in = codec_reader(frame);
    struct peer_status status;
    uint64_t to_id = 0;
    uint8_t type;

    codec_u8(&in, &type);
    if (type == FRAME_RAFT)
        codec_u64(&in, &to_id);
    if (type == FRAME_STATUS) {
        peer_status_code(&in, &status);
        if (in.rc == 0 && p == NULL)
            p = introduce(ps, l, &status);
        codec_require(&in, p != NULL && master_addr_equal(&status.from, &p->addr));
    }
    if (type == FRAME_ALLOWLISTS && p != NULL) {
        master_allowlists_release(&p->allowlists);
        code_allowlists(&in, &p->allowlists);
        if (in.rc != 0)
            master_allowlists_release(&p->allowlists);
    }
    if (in.rc != 0 || p == NULL)
        return false;
    p->heard_ms = p->wanted_ms = loop_now_ms(ps->loop);
    p->heard_s = clock_wall_s();
    if (type == FRAME_STATUS)
        p->status = status;
    else if (type == FRAME_RAFT) /* other types come from a newer version */
        ps->on_message(ps->arg, p, to_id, in.in);
    return true;
}

static void on_accepted_ended(void *arg, struct link *l, int)
{
    struct peers *ps = arg;
    struct peer *p = sender_of(ps, l);

    if (p != NULL) {
        p->in = NULL;
        return;
    }
    drop_unknown(ps, l);
    ps->rejected++;
}

static void on_accept(void *arg, struct loop *loop, int fd, const struct sockaddr_storage *)
{
    static const struct link_ops ops = {.on_frame = on_frame, .on_ended = on_accepted_ended};
    struct peers *ps = arg;
    struct link **slot = &ps->unknown[++ps->accepted % PEERS_UNKNOWN_MAX];

    ps->rejected += *slot != NULL;
    link_free(*slot);
    *slot = link_new(loop, fd, false, ps->options->key, &ops, ps);
}

/* ---- start and end ---- */

void peers_init(struct peers *ps, const struct raft_options *o, struct loop *loop,
                void (*on_message)(void *arg, struct peer *from, uint64_t to_id, struct bytes message), void *arg)
{
    *ps = (struct peers){.options = o, .loop = loop, .on_message = on_message, .arg = arg};
    TAILQ_INIT(&ps->all);
}

int peers_listen(struct peers *ps)
{
    struct listener_options l = {
        .accept_loop = ps->loop,
        .loops = &ps->loop,
        .loop_count = 1,
        .host = ps->options->ip_bind,
        .port = peer_raft_port(ps->options, &ps->options->self),
        .on_accept = on_accept,
        .arg = ps,
    };
    int rc = ps->names == NULL ? work_pool_new("dfs-m-peers", 2, &ps->names) : 0;

    if (rc != 0)
        return rc;
    rc = l.port != 0 ? listener_new(&l, &ps->listener) : DFS_EINVAL;
    if (rc != 0)
        log_error("cannot listen at %s:%u (-master.raftPort): %s; free that port, or give every master another one", l.host, l.port,
                  listener_error_text(rc));
    return rc;
}

void peers_release(struct peers *ps)
{
    work_pool_free(ps->names);
    listener_free(ps->listener);
    loop_run_posted(ps->loop);
    for (struct peer *p = TAILQ_FIRST(&ps->all), *next; p != NULL; p = next) {
        next = TAILQ_NEXT(p, entry);
        forget(ps, p);
    }
    for (size_t i = 0; i < ARRAY_LEN(ps->unknown); i++)
        link_free(ps->unknown[i]);
}
