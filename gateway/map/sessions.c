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

#define PLACE_CHOICES 32u
#define PLACE_SLOT    MAP_SESSION_SLOTS /* no ticket has it; its row has the key of the session's place */

enum { SESSION_KEY_BYTES = 10, SLOT_KEY_BYTES = 12, PLACE_KEY_BYTES = 14, OUTCOME_HEADER_BYTES = 12 };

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

static struct bytes place_key(char out[PLACE_KEY_BYTES], uint64_t owner, uint32_t place)
{
    out[0] = '\0';
    out[1] = 'o';
    be64_put(out + 2, owner);
    be32_put(out + 10, place);
    return bytes_of(out, PLACE_KEY_BYTES);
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

/* ---- opening and ending ---- */

static int end_session(struct map_txn *t, uint64_t session)
{
    char own[SESSION_KEY_BYTES], from[SLOT_KEY_BYTES], to[SLOT_KEY_BYTES], place[SLOT_KEY_BYTES];
    struct bytes key, row, place_slot = slot_key(place, session, PLACE_SLOT);
    struct map_cursor *c;

    lsm_delete(t, session_key(own, session));
    int rc = lsm_scan(t, slot_key(from, session, 0), slot_key(to, session, PLACE_SLOT + 1), &c);
    while (rc == 0) {
        rc = map_next(c, &key, &row);
        if (rc != 0)
            break;
        if (bytes_eq(key, place_slot) && row.n == PLACE_KEY_BYTES && memcmp(row.p, "\0o", 2) == 0)
            lsm_delete(t, row);
        lsm_delete(t, key);
    }
    return rc == DFS_ENOTFOUND ? 0 : rc;
}

/* Each session of an owner has one of the owner's numbered places. */
struct place {
    uint32_t number;
    uint64_t session; /* 0: none */
    uint64_t idle_s;  /* UINT64_MAX: it is free */
};

/* Release 0.4.0 has ended sessions without freeing their places. */
static int read_place(struct map_txn *t, uint32_t number, struct place *out)
{
    char key[PLACE_KEY_BYTES];
    struct bytes row;
    int rc = lsm_get(t, place_key(key, t->call->session_owner, number), &row);

    *out = (struct place){.number = number, .idle_s = UINT64_MAX};
    if (rc == 0 && row.n == sizeof out->session) {
        out->session = be64_get(row.p);
        rc = lsm_get(t, session_key(key, out->session), &row);
        if (rc == 0)
            out->idle_s = idle_s(t, row);
    }
    return rc == DFS_ENOTFOUND ? 0 : rc;
}

/* Takes the best of some random places.  Every attempt looks at the same ones, so that it finds the blocks that were fetched. */
static int take_place(struct map_txn *t, uint64_t session)
{
    char place[PLACE_KEY_BYTES], slot[SLOT_KEY_BYTES], id[sizeof session];
    struct place best = {0}, next;
    uint64_t choice = session;
    int rc = 0;

    for (uint32_t i = 0; i < PLACE_CHOICES && best.idle_s != UINT64_MAX && rc == 0; i++) {
        choice *= UINT64_C(0x9e3779b97f4a7c15);
        rc = read_place(t, (uint32_t)(choice >> 32) % t->call->session_limit, &next);
        if (next.idle_s >= best.idle_s)
            best = next;
    }
    if (rc == 0 && best.session != 0)
        rc = end_session(t, best.session);
    if (rc != 0)
        return rc;
    struct bytes key = place_key(place, t->call->session_owner, best.number);

    be64_put(id, session);
    lsm_put(t, key, bytes_of(id, sizeof id));
    lsm_put(t, slot_key(slot, session, PLACE_SLOT), key);
    return 0;
}

/* The id is random, so that a map which is restored from a backup does not give out an id that a gateway still uses. */
static int open_session(struct map_call *call, struct map_txn *t)
{
    char *response = map_respond(t, 8);

    if (t->new_session == 0 && !call->is_trial)
        t->new_session = rand_u64() | 1;
    if (response != NULL)
        be64_put(response, t->new_session);
    touch(t, t->new_session);
    return call->session_limit != 0 ? take_place(t, t->new_session) : 0;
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
        rc = end_session(t, be64_get(key.p + 2));
        count++;
    }
    *has_more = rc == 0;
    return rc == DFS_ENOTFOUND ? 0 : rc;
}
