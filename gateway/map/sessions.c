/* Makes a transaction with a ticket take effect at most once.
 *
 * Sessions and their slots are ordinary rows under the map's own keys.  A transaction stores its outcome in its slot, in the same
 * record as its writes.  A duplicate reads that row like any other, so it also waits until that record is acknowledged. */
#include "gateway/map/state.h"

#include <stdlib.h>

#include "needle/err.h"
#include "net/sys/rand.h"

#define IDLE_S 3600u
#define TOUCH_S 300u /* the stored time of a session's last use may be older by this much */
#define SESSIONS_PER_EXPIRY 16u

#define HOUR_S        3600u
#define KEPT_HOURS    (30u * 24u)
#define KEPT_SESSIONS 16384u
#define IN_USE_HOURS  25u /* a sender replaces a session that it has not used for a day */

enum { SESSION_KEY_BYTES = 10, SLOT_KEY_BYTES = 12, OUTCOME_HEADER_BYTES = 12 };

static struct bytes session_key(char out[SESSION_KEY_BYTES], uint64_t session)
{
    out[0] = '\0';
    out[1] = 's';
    be64_put(out + 2, session);
    return bytes_of(out, SESSION_KEY_BYTES);
}

static struct bytes slot_key(char out[SLOT_KEY_BYTES], uint64_t session, uint32_t slot)
{
    out[0] = '\0';
    out[1] = 't';
    be64_put(out + 2, session);
    be16_put(out + 10, (uint16_t)slot);
    return bytes_of(out, SLOT_KEY_BYTES);
}

static void touch(struct map_txn *t, uint64_t session)
{
    char key[SESSION_KEY_BYTES], now_s[8];

    be64_put(now_s, loop_wall_s(t->map->loop));
    lsm_put(t, session_key(key, session), bytes_of(now_s, sizeof now_s));
}

/* The time for which a session has been unused, according to its row.  It is 0 if another holder's clock was ahead. */
static uint64_t idle_s(const struct map_txn *t, struct bytes row)
{
    uint64_t now_s = loop_wall_s(t->map->loop);

    return now_s - min_u64(now_s, row.n == 8 ? be64_get(row.p) : 0);
}

/* The id is random, so that a map which is restored from a backup does not give out an id that a gateway still uses. */
static int open_session(struct map_call *call, struct map_txn *t)
{
    uint64_t session = rand_u64() | 1;
    char *response = map_respond(t, 8);

    (void)call;
    if (response != NULL)
        be64_put(response, session);
    touch(t, session);
    return 0;
}

/* ---- tickets ---- */

static int repeat_outcome(struct map_txn *t, struct bytes row)
{
    uint32_t code = be32_get(row.p + 8);
    size_t bytes = row.n - OUTCOME_HEADER_BYTES;

    if (code != 0)
        return (int32_t)code != DFS_EAGAIN ? (int32_t)code : DFS_ECORRUPT;
    char *response = map_respond(t, bytes);
    if (response == NULL)
        return DFS_ENOMEM;
    memcpy(response, row.p + OUTCOME_HEADER_BYTES, bytes);
    return 0;
}

/* A failure is stored too, because a delayed duplicate could otherwise succeed after its sender has seen the failure.  For the same
 * reason the map aborts if it cannot store an outcome. */
static void store_outcome(struct map_txn *t, struct bytes key, int rc)
{
    size_t bytes = OUTCOME_HEADER_BYTES + t->response_bytes;
    char *row = malloc(bytes);

    if (row != NULL) {
        be64_put(row, t->call->ticket.counter);
        be32_put(row + 8, (uint32_t)rc);
        if (t->response_bytes > 0)
            memcpy(row + OUTCOME_HEADER_BYTES, t->response, t->response_bytes);
        lsm_put(t, key, bytes_of(row, bytes));
    }
    lsm_succeeded(t->map, row != NULL ? t->map->attempt.rc : DFS_ENOMEM);
    free(row);
}

static int run_once(struct map_txn *t, int (*run)(struct map_call *call, struct map_txn *t))
{
    const struct map_ticket *ticket = &t->call->ticket;
    char session_bytes[SESSION_KEY_BYTES], slot_bytes[SLOT_KEY_BYTES];
    struct bytes key = slot_key(slot_bytes, ticket->session, ticket->slot), session, slot;
    int session_rc = lsm_get(t, session_key(session_bytes, ticket->session), &session), rc = lsm_get(t, key, &slot);

    if (session_rc == DFS_EAGAIN || rc == DFS_EAGAIN)
        return DFS_EAGAIN;
    if (session_rc != 0)
        return session_rc == DFS_ENOTFOUND ? DFS_ECHANGED : session_rc;
    if (rc != 0 && rc != DFS_ENOTFOUND)
        return rc;
    if (rc == 0 && slot.n < OUTCOME_HEADER_BYTES)
        return DFS_ECORRUPT;
    if (rc == 0 && be64_get(slot.p) >= ticket->counter)
        return be64_get(slot.p) == ticket->counter ? repeat_outcome(t, slot) : DFS_ECHANGED;

    rc = lsm_run(t, run);
    if (rc == DFS_EAGAIN || rc == DFS_ESTALE) /* neither is an outcome */
        return rc;
    if (idle_s(t, session) >= TOUCH_S)
        touch(t, ticket->session);
    store_outcome(t, key, rc);
    return rc;
}

int lsm_sessions_run(struct map_txn *t, int (*run)(struct map_call *call, struct map_txn *t))
{
    const struct map_call *call = t->call;

    if (call->opens_session)
        return lsm_run(t, open_session);
    if (call->ticket.session == 0 || t->map->journal == NULL)
        return lsm_run(t, run);
    return call->ticket.slot < MAP_SESSION_SLOTS ? run_once(t, run) : DFS_EINVAL;
}

/* ---- expiry ---- */

static int delete_slots(struct map_txn *t, uint64_t session)
{
    char from[SLOT_KEY_BYTES], to[SLOT_KEY_BYTES];
    struct map_cursor *c;
    struct bytes key, row;
    int rc = lsm_scan(t, slot_key(from, session, 0), slot_key(to, session, MAP_SESSION_SLOTS), &c);

    while (rc == 0 && (rc = map_next(c, &key, &row)) == 0)
        lsm_delete(t, key);
    return rc == DFS_ENOTFOUND ? 0 : rc;
}

void map_keep_sessions(struct map *m)
{
    m->keeps_sessions = true;
}

/* The idle time at which kept sessions end.  If there are too many, the oldest go.  An outage ages all sessions alike, so one that
 * was in use at its start is at most IN_USE_HOURS older than any other, and stays. */
static int find_kept_limit(struct map_txn *t, uint64_t *limit_s)
{
    uint32_t by_hour[KEPT_HOURS + 1] = {0};
    uint64_t hours = 0;
    struct map_cursor *c;
    struct bytes key, row;
    int rc = lsm_scan(t, BYTES_LIT("\0s"), BYTES_LIT("\0t"), &c);

    while (rc == 0) {
        rc = map_next(c, &key, &row);
        if (rc == 0 && idle_s(t, row) >= IDLE_S)
            by_hour[min_u64(idle_s(t, row) / HOUR_S, KEPT_HOURS)]++;
    }
    for (uint64_t kept = 0; kept < KEPT_SESSIONS && hours < KEPT_HOURS; hours++)
        kept += by_hour[hours];
    *limit_s = min_u64(hours + IN_USE_HOURS, KEPT_HOURS) * HOUR_S;
    return rc == DFS_ENOTFOUND ? 0 : rc;
}

int lsm_sessions_expire(struct map_txn *t, bool *has_more)
{
    struct map_cursor *c;
    struct bytes key, row;
    uint64_t limit_s = IDLE_S + TOUCH_S;
    uint32_t count = 0;
    int rc = 0;

    if (t->map->keeps_sessions)
        rc = find_kept_limit(t, &limit_s);
    if (rc == 0)
        rc = lsm_scan(t, BYTES_LIT("\0s"), BYTES_LIT("\0t"), &c);
    while (rc == 0 && count < SESSIONS_PER_EXPIRY && (rc = map_next(c, &key, &row)) == 0) {
        if (key.n != SESSION_KEY_BYTES || idle_s(t, row) < limit_s)
            continue;
        lsm_delete(t, key);
        rc = delete_slots(t, be64_get(key.p + 2));
        count++;
    }
    *has_more = rc == 0;
    return rc == DFS_ENOTFOUND ? 0 : rc;
}
