/* The rules of a journal's lease at the leader, and the queue of requests for its holder. */
#include "master/journals/lease.h"

#include <stdlib.h>

#include "needle/err.h"

#define ANNOUNCE_MS 3000u /* a later renewal of a holder that its relay has left would prolong the move too much */

void lease_reset(struct lease *l, const struct journal_register *reg, uint64_t inherited_ms)
{
    lease_release(l);
    *l = (struct lease){
        .journal_id = reg->id,
        .epoch = reg->epoch,
        .until_ms = inherited_ms + reg->lease_ms,
        .reserved_until_ms = max_u64(l->reserved_until_ms, inherited_ms + reg->lease_ms),
        .expected_until_ms = l->expected_until_ms,
        .client_until_ms = max_u64(l->client_until_ms, inherited_ms + LEASE_CLIENT_SILENCE_MS),
        .failure = l->failure,
        .takes_proposed = l->takes_proposed,
        .takes_settled = l->takes_proposed, /* they named an earlier epoch */
    };
}

void lease_release(struct lease *l)
{
    free(l->requests);
    l->requests = NULL;
    l->request_count = 0;
}

uint64_t lease_left_ms(const struct lease *l, const struct journal_register *reg, uint64_t now_ms)
{
    return reg->holder != 0 && now_ms < l->until_ms ? l->until_ms - now_ms : 0;
}

int lease_renew(struct lease *l, const struct journal_register *reg, bool confirmed, uint64_t now_ms)
{
    if (l->takes_settled < l->takes_proposed || now_ms < l->forced_until_ms)
        return DFS_EBUSY;
    if (!confirmed)
        return DFS_EAGAIN;
    l->until_ms = max_u64(l->until_ms, now_ms + reg->lease_ms);
    return 0;
}

int lease_begin_take(struct lease *l, const struct journal_register *reg, uint64_t taker, bool force, uint64_t now_ms)
{
    /* A holder's id includes a file lock, so a taker with the same id proves that the holder's process has ended. */
    if (taker == reg->holder || lease_left_ms(l, reg, now_ms) == 0) {
        l->takes_proposed++;
        return 0;
    }
    if (force)
        l->forced_until_ms = l->until_ms + LEASE_FORCE_MS;
    return DFS_EBUSY;
}

void lease_settle_takes(struct lease *l, uint64_t takes_proposed)
{
    l->takes_settled = max_u64(l->takes_settled, min_u64(takes_proposed, l->takes_proposed));
}

void lease_note_move(struct lease *l, const struct gateway_name *client, uint64_t now_ms)
{
    struct lease_move *m = &l->move;

    if (now_ms >= m->until_ms || client->id != m->client_id)
        *m = (struct lease_move){.client_id = client->id, .since_ms = now_ms};
    m->connection = max_u64(m->connection, client->connection);
    m->until_ms = max_u64(l->until_ms, now_ms) + LEASE_MOVE_MS;
}

bool lease_is_abandoned(const struct lease *l, const struct gateway_name *client, uint64_t now_ms)
{
    const struct lease_move *m = &l->move;
    bool is_told = m->is_announced || now_ms >= m->since_ms + ANNOUNCE_MS;

    return is_told && now_ms < m->until_ms && client->id == m->client_id && client->connection < m->connection;
}

void lease_note_client(struct lease *l, const struct gateway_name *client)
{
    if (client->id == l->move.client_id && client->connection >= l->move.connection)
        l->move = (struct lease_move){0};
    else
        l->move.is_announced = true;
}

static bool same_request(const struct journal_request *a, const struct journal_request *b)
{
    return a->kind == b->kind && a->value == b->value && strcmp(a->name, b->name) == 0 && strcmp(a->source, b->source) == 0;
}

void lease_add_request(struct lease *l, const struct journal_request *request, uint64_t now_ms)
{
    uint32_t at = 0;

    if (l->requests == NULL)
        l->requests = calloc(JOURNAL_REQUESTS_MAX, sizeof *l->requests);
    if (l->requests == NULL)
        return;
    while (at < l->request_count && !same_request(&l->requests[at].request, request))
        at++;
    if (at == JOURNAL_REQUESTS_MAX)
        return;
    l->request_count += at == l->request_count;
    l->requests[at] = (struct lease_request){*request, now_ms + LEASE_REQUEST_MS};
}

uint32_t lease_take_requests(struct lease *l, uint64_t now_ms, struct journal_request out[JOURNAL_REQUESTS_MAX])
{
    uint32_t count = 0;

    for (uint32_t i = 0; i < l->request_count; i++)
        if (now_ms < l->requests[i].until_ms)
            out[count++] = l->requests[i].request;
    lease_release(l);
    return count;
}
