/* Limits the memory that clients can hold without a right, and that of responses which they do not read.  Whenever a connection
 * stops running, it is charged to one account, at the end of its list.  If that exceeds a limit, the connections that have waited
 * for the longest time are closed. */
#include "net/http/http_conn.h"

#define SOCKET_BYTES 5120u /* the kernel's structures, for which a cgroup is charged */
#define TLS_BYTES    32768u
/* While a large request waits for a turn, it fills the socket's receive buffer, for which cgroup v2 is charged too.  Only this part
 * of it counts, because a burst of uploads with a right looks the same. */
#define WAITING_PART 3u

void budget_init(struct http_lane *lane)
{
    for (int i = 0; i < ACCOUNTS; i++)
        TAILQ_INIT(&lane->accounts[i].conns);
}

void budget_forget(struct http_conn *c)
{
    struct account *a = &c->lane->accounts[c->account];

    if (c->account == ACCOUNT_NONE)
        return;
    TAILQ_REMOVE(&a->conns, c, account_link);
    a->bytes -= c->charged_bytes;
    __atomic_store_n(&a->count, a->count - 1, __ATOMIC_RELAXED);
    c->account = ACCOUNT_NONE;
}

static void enter_account(struct http_conn *c, enum account_kind kind, uint64_t bytes)
{
    struct account *a = &c->lane->accounts[kind];

    c->account = (uint8_t)kind;
    c->charged_bytes = bytes;
    a->bytes += bytes;
    __atomic_store_n(&a->count, a->count + 1, __ATOMIC_RELAXED);
    TAILQ_INSERT_TAIL(&a->conns, c, account_link);
}

void budget_mark_evicted(struct http_conn *c)
{
    budget_forget(c);
    enter_account(c, ACCOUNT_EVICTED, 0);
}

static enum account_kind account_of_exchange(const struct http_conn *c, const struct http_exchange *x)
{
    if (x->req.is_authorized)
        return x->out.rest != NULL ? ACCOUNT_UNSENT : ACCOUNT_NONE;
    if (x->req.replied || c->lingering)
        return ACCOUNT_DENIED;
    if (x->body.phase == BODY_COMING && !x->body.paused)
        return ACCOUNT_UNDECIDED;
    return c->standing == STANDING_AUTHORIZED ? ACCOUNT_NONE : ACCOUNT_PENDING;
}

static enum account_kind account_of(struct http_conn *c)
{
    if (c->sock.fd == -1) /* the handler may hold a request long after its client has left */
        return c->x != NULL && conn_standing(c) != STANDING_AUTHORIZED ? ACCOUNT_PENDING : ACCOUNT_NONE;
    if (c->x != NULL)
        return account_of_exchange(c, c->x);
    if (c->standing == STANDING_AUTHORIZED)
        return conn_buffered(c) > 0 && !c->lingering ? ACCOUNT_UNDECIDED : ACCOUNT_NONE;
    if (c->standing == STANDING_DENIED || c->lingering)
        return ACCOUNT_DENIED;
    return conn_buffered(c) > 0 || (c->ready && sock_unread(&c->sock) > SMALL_REQUEST_BYTES) ? ACCOUNT_UNDECIDED : ACCOUNT_NEW;
}

static uint64_t queued_bytes(struct http_conn *c)
{
    ssize_t unread = sock_unread(&c->sock), under_way = sock_under_way(&c->sock);

    return (uint64_t)(unread > 0 ? unread : 0) + (uint64_t)(under_way > 0 ? under_way : 0);
}

/* A connection whose first request is served at once and authorized costs no system call here. */
static uint64_t cost_bytes(struct http_conn *c, enum account_kind kind)
{
    const struct http_exchange *x = c->x;
    uint64_t bytes = sizeof *c + SOCKET_BYTES + (c->sock.layer != NULL ? TLS_BYTES : 0) + c->buf_cap;

    if (x != NULL)
        bytes += sizeof *x + (x->head_buf != NULL ? x->head_buf_cap : 0) + x->arena.total + x->out.text_cap + x->out.rest_len +
                 x->req.handler_bytes;
    if (kind == ACCOUNT_UNDECIDED && c->ready)
        bytes += queued_bytes(c) / WAITING_PART;
    return kind == ACCOUNT_DENIED || kind == ACCOUNT_UNSENT ? bytes + queued_bytes(c) : bytes;
}

static struct http_conn *oldest_in(const struct http_lane *lane, enum account_kind kind, const struct http_conn *spared)
{
    struct http_conn *oldest = TAILQ_FIRST(&lane->accounts[kind].conns);

    return oldest != spared ? oldest : NULL;
}

static uint64_t unauthorized_bytes(const struct http_lane *lane)
{
    const struct account *a = lane->accounts;

    return a[ACCOUNT_DENIED].bytes + a[ACCOUNT_UNDECIDED].bytes + a[ACCOUNT_NEW].bytes + a[ACCOUNT_PENDING].bytes;
}

/* Clients with a right must not lose their responses while the share of those without one is unused. */
static uint64_t unsent_limit(const struct http_lane *lane)
{
    const struct http_server_options *o = &lane->server->opts;

    return o->unsent_bytes_max + o->unauthorized_bytes_max - min_u64(unauthorized_bytes(lane), o->unauthorized_bytes_max);
}

void budget_charge(struct http_conn *c)
{
    if (!lane_has_budget(c->lane))
        return;
    enum account_kind kind = account_of(c);
    budget_forget(c);
    if (kind != ACCOUNT_NONE)
        enter_account(c, kind, cost_bytes(c, kind));
}

struct http_conn *budget_next_victim(const struct http_conn *c)
{
    static const enum account_kind unauthorized[] = {ACCOUNT_DENIED, ACCOUNT_UNDECIDED, ACCOUNT_NEW};
    const struct http_lane *lane = c->lane;
    struct http_conn *victim = NULL;

    if (c->account == ACCOUNT_NONE)
        return NULL;
    if (unauthorized_bytes(lane) > lane->server->opts.unauthorized_bytes_max)
        for (size_t i = 0; i < sizeof unauthorized / sizeof *unauthorized && victim == NULL; i++)
            victim = oldest_in(lane, unauthorized[i], c);
    if (victim == NULL && lane->accounts[ACCOUNT_UNSENT].bytes > unsent_limit(lane))
        victim = oldest_in(lane, ACCOUNT_UNSENT, c);
    return victim;
}

bool budget_is_exhausted(const struct http_lane *lane)
{
    return lane->accounts[ACCOUNT_PENDING].bytes > lane->server->opts.unauthorized_bytes_max;
}
