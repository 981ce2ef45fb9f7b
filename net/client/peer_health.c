/* A hash table of fixed size.  A row is among the WAYS that follow its key, and never moves. */
#include "net/client/peer_health.h"

#include "needle/check.h"
#include "net/health/probe_padding.h"
#include "net/http/http_client.h"
#include "net/sys/rand.h"

#define WAYS          16u
#define SERVER_BIT    (UINT64_C(1) << 63) /* of a key */
#define PROBE_MS      2000u               /* a probe on a broken connection must not hold up the next one */
#define DISTRUST_MS   600000u
#define REQUEST_BYTES (64u << 10) /* what a request counts for, apart from its bytes */
#define FAILURE_MS    500u        /* a failure counts as a read that takes at least this long */

/* ---- rows ---- */

/* It does not use xxHash, because programs that only link the client do not have that library (net/DESIGN.md). */
uint64_t peer_key_of_server(const struct addr *server)
{
    uint64_t key = rand_mix64(server->port);

    for (const char *p = addr_name(server); *p != '\0'; p++)
        key = rand_mix64(key ^ (unsigned char)*p);
    return key | SERVER_BIT;
}

uint64_t peer_key_of_volume(uint32_t volume_id)
{
    return volume_id;
}

uint64_t peer_key_of_shard(uint64_t shard_set, uint32_t shard)
{
    return rand_mix64(rand_mix64(shard_set) + shard) & ~SERVER_BIT;
}

static bool is_server(const struct peer_row *r)
{
    return (r->key & SERVER_BIT) != 0;
}

/* PEER_HEALTH_ROWS if the key has no row.  take_row() never passes over a row that has not been used yet. */
static uint32_t index_of(const struct peer_health *h, uint64_t key)
{
    for (uint32_t way = 0; way < WAYS; way++) {
        uint32_t i = (key + way) % PEER_HEALTH_ROWS;

        if (h->rows[i].key == key)
            return i;
        if (h->rows[i].key == 0)
            break;
    }
    return PEER_HEALTH_ROWS;
}

/* An empty row if the key has none. */
static const struct peer_row *view_row(const struct peer_health *h, uint64_t key)
{
    static const struct peer_row empty;
    uint32_t i = index_of(h, key);

    return i < PEER_HEALTH_ROWS ? &h->rows[i] : &empty;
}

/* NULL if the key has none. */
static struct peer_row *find_row(struct peer_health *h, uint64_t key)
{
    uint32_t i = index_of(h, key);

    return i < PEER_HEALTH_ROWS ? &h->rows[i] : NULL;
}

static uint64_t distrusted_until_ms(const struct peer_row *r)
{
    return is_server(r) && r->avoided_until_ms != 0 ? r->avoided_until_ms + DISTRUST_MS : 0;
}

/* A request or a probe points to its row, which therefore cannot be given away. */
static uint64_t needed_until_ms(const struct peer_row *r)
{
    if (r->work != 0 || r->probe != NULL)
        return UINT64_MAX;
    return max_u64(r->avoided_until_ms, max_u64(distrusted_until_ms(r), peer_speed_kept_until_ms(&r->reads)));
}

/* Finds the key's row, or gives it the least needed one.  NULL if all that it could have are in use. */
static struct peer_row *take_row(struct peer_health *h, uint64_t key)
{
    struct peer_row *own = find_row(h, key);
    struct peer_row *spare = NULL;
    uint64_t least_ms = UINT64_MAX;

    if (own != NULL)
        return own;
    for (uint32_t way = 0; way < WAYS; way++) {
        struct peer_row *r = &h->rows[(key + way) % PEER_HEALTH_ROWS];

        if (needed_until_ms(r) < least_ms) {
            least_ms = needed_until_ms(r);
            spare = r;
        }
    }
    if (spare != NULL)
        *spare = (struct peer_row){.key = key};
    return spare;
}

/* ---- failures ---- */

void peer_health_note_failure(struct peer_health *h, uint64_t key, struct backoff pause, uint64_t now_ms)
{
    struct peer_row *r = take_row(h, key);

    if (r == NULL)
        return;
    if (r->avoided_until_ms == 0 || now_ms >= r->avoided_until_ms + pause.first_ms)
        r->relapses = 0;
    else if (now_ms >= r->avoided_until_ms)
        r->relapses++;
    r->avoided_until_ms = now_ms + backoff_ms(pause, r->relapses + 1);
    if (is_server(r))
        h->silent_until_ms = max_u64(h->silent_until_ms, r->avoided_until_ms);
}

void peer_health_note_success(struct peer_health *h, uint64_t key)
{
    struct peer_row *r = find_row(h, key);

    if (r != NULL)
        r->avoided_until_ms = 0;
}

bool peer_health_has_failed(const struct peer_health *h, uint64_t key)
{
    return view_row(h, key)->avoided_until_ms != 0;
}

bool peer_health_is_avoided(const struct peer_health *h, uint64_t key, uint64_t now_ms)
{
    return now_ms < view_row(h, key)->avoided_until_ms;
}

static void on_probed(void *arg, struct http_call *, int rc, int status)
{
    struct peer_row *r = arg;

    r->probe = NULL;
    if (rc == 0 && status == 200)
        r->avoided_until_ms = 0;
}

void peer_health_probe(struct peer_health *h, struct http_client *http, const struct addr *server)
{
    static const struct http_call_ops ops = {.on_done = on_probed};
    struct peer_row *r = find_row(h, peer_key_of_server(server));

    if (r == NULL || r->avoided_until_ms == 0 || r->probe != NULL)
        return;
    struct http_call_request request = {
        .addr = server, .method = HTTP_HEAD, .target = BYTES_LIT("/healthz"), .deadline_ms = PROBE_MS, .ops = &ops, .arg = r};

    request.headers = probe_padding_line();
    if (http_call_start(http, &request, &r->probe) != 0)
        r->probe = NULL;
}

bool peer_health_has_silent(const struct peer_health *h, uint64_t now_ms)
{
    for (uint32_t i = 0; i < PEER_HEALTH_ROWS && now_ms < h->silent_until_ms; i++)
        if (is_server(&h->rows[i]) && now_ms < h->rows[i].avoided_until_ms)
            return true;
    return false;
}

bool peer_health_is_distrusted(const struct peer_health *h, const struct addr *server, uint64_t now_ms)
{
    return now_ms < distrusted_until_ms(view_row(h, peer_key_of_server(server)));
}

/* ---- outstanding work ---- */

struct peer_work peer_health_add_work(struct peer_health *h, const struct addr *server, uint64_t bytes)
{
    struct peer_work w = {.row = take_row(h, peer_key_of_server(server)), .amount = min_u64(bytes, UINT32_MAX) + REQUEST_BYTES};

    if (w.row != NULL)
        w.row->work += w.amount;
    return w;
}

void peer_health_remove_work(struct peer_work *w)
{
    if (w->row != NULL) {
        CHECK(w->row->work >= w->amount);
        w->row->work -= w->amount;
    }
    *w = (struct peer_work){0};
}

/* A stable sort that puts the highest cost first. */
static void sort_by_cost(const struct addr **servers, uint64_t *costs, uint32_t count)
{
    for (uint32_t sorted = 1; sorted < count; sorted++) {
        const struct addr *server = servers[sorted];
        uint64_t cost = costs[sorted];
        uint32_t at = sorted;

        for (; at > 0 && costs[at - 1] < cost; at--) {
            servers[at] = servers[at - 1];
            costs[at] = costs[at - 1];
        }
        servers[at] = server;
        costs[at] = cost;
    }
}

void peer_health_sort_by_work(const struct peer_health *h, const struct addr **servers, uint32_t count)
{
    uint64_t costs[PEER_HEALTH_SORT_MAX];

    CHECK(count <= PEER_HEALTH_SORT_MAX);
    for (uint32_t i = 0; i < count; i++)
        costs[i] = view_row(h, peer_key_of_server(servers[i]))->work;
    sort_by_cost(servers, costs, count);
}

/* ---- the speed of reads ---- */

void peer_health_note_read_start(struct peer_health *h, const struct addr *server, uint64_t now_ms)
{
    struct peer_row *r = find_row(h, peer_key_of_server(server));

    if (r != NULL)
        peer_speed_note_start(&r->reads, now_ms);
}

static void note_read(struct peer_health *h, const struct addr *server, uint64_t bytes, uint64_t took_ms, uint64_t now_ms)
{
    struct peer_row *r = take_row(h, peer_key_of_server(server));

    if (r != NULL)
        peer_speed_note(&r->reads, &slow_against_far, bytes, took_ms, now_ms);
}

void peer_health_note_read(struct peer_health *h, const struct addr *server, uint64_t bytes, uint64_t started_ms, uint64_t now_ms)
{
    note_read(h, server, bytes, now_ms - started_ms, now_ms);
}

void peer_health_note_failed_read(struct peer_health *h, const struct addr *server, uint64_t started_ms, uint64_t now_ms)
{
    note_read(h, server, 0, max_u64(now_ms - started_ms, FAILURE_MS), now_ms);
}

static const struct peer_speed *reads_of(const struct peer_health *h, const struct addr *server)
{
    return &view_row(h, peer_key_of_server(server))->reads;
}

void peer_health_sort_by_site(const struct peer_health *h, const struct addr **servers, uint32_t count, uint32_t near,
                              uint64_t now_ms)
{
    enum { COST_NEAR, COST_FAR, COST_SLOW };
    uint64_t costs[PEER_HEALTH_SORT_MAX];
    const struct peer_speed *far[PEER_HEALTH_SORT_MAX];
    uint32_t far_count = 0;

    CHECK(count <= PEER_HEALTH_SORT_MAX);
    if (near == 0 || (uint32_t)__builtin_popcount(near) == count)
        return;
    for (uint32_t i = 0; i < count; i++)
        if ((near >> i & 1) == 0)
            far[far_count++] = reads_of(h, servers[i]);
    for (uint32_t i = 0; i < count; i++) {
        if ((near >> i & 1) == 0)
            costs[i] = COST_FAR;
        else
            costs[i] =
                peer_speed_is_avoided(reads_of(h, servers[i]), &slow_against_far, far, far_count, now_ms) ? COST_SLOW : COST_NEAR;
    }
    sort_by_cost(servers, costs, count);
}
