/* Opens, renews and closes grants.  A commit and a closing are transactions on the same row, so each id is either named by a row or
 * retired, and never both.  The clock only decides when a grant closes. */
#include "gateway/service/grants.h"

#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/clock.h"

#define UPDATES_MAX   1024u       /* renewed or returned grants in one call */
#define CLOSING_BYTES (16u << 10) /* the most that closing one grant writes */

bool grant_is_valid(const Grants__Grant *grant)
{
    return grant->volume != 0 && grant->count >= 1 && grant->count <= GRANT_IDS_MAX &&
           grant->first_key <= UINT64_MAX - grant->count && grant->used.len == (grant->count + 7) / 8;
}

static int decode(struct txn *t, struct bytes value, Grants__Grant **out)
{
    int rc = txn_decode(t, value, &grants__grant__descriptor, out);

    return rc == 0 && !grant_is_valid(*out) ? DFS_ECORRUPT : rc;
}

bool grant_is_used(const Grants__Grant *grant, uint32_t index)
{
    return (grant->used.data[index / 8] >> (index % 8) & 1) != 0;
}

/* DFS_ENOTFOUND: the grant is closed. */
static int load(struct txn *t, uint64_t id, Grants__Grant **out)
{
    struct row_key k;
    struct bytes value;
    int rc = map_get(t->map, row_of_number(&k, GRANT_ROW, id), &value);

    return rc == 0 ? decode(t, value, out) : rc;
}

static int save(struct txn *t, uint64_t id, Grants__Grant *grant)
{
    struct row_key k;

    grant->renewed_s = t->now_ms / 1000;
    return txn_put(t, row_of_number(&k, GRANT_ROW, id), &grant->base);
}

/* Retires the unused ids below `tried`.  No row has named them, so the journal deletes them at once and again a day later. */
static void close_grant(struct txn *t, struct bytes row, const Grants__Grant *grant, uint32_t tried)
{
    uint32_t end = (uint32_t)min_u64(tried, grant->count);

    CHECK(grant_is_valid(grant));
    for (uint32_t first = 0, next; first < end; first = next + 1) {
        struct fid fid = {.volume_id = grant->volume, .cookie = grant->cookie, .key = grant->first_key + first};

        for (next = first; next < end && !grant_is_used(grant, next);)
            next++;
        if (next > first)
            map_retire(t->map, &fid, next - first, 0);
    }
    map_delete(t->map, row);
}

/* ---- commits ---- */

static int mark_used(Grants__Grant *grant, const struct fid *fid)
{
    uint64_t index = fid->key - grant->first_key;

    if (fid->volume_id != grant->volume || fid->cookie != grant->cookie || index >= grant->count ||
        grant_is_used(grant, (uint32_t)index))
        return DFS_EINVAL;
    grant->used.data[index / 8] |= (uint8_t)(1u << index % 8);
    return 0;
}

int grants_mark_used(struct txn *t, const struct grant_use *ids, size_t count)
{
    int rc = 0;

    for (size_t i = 0; i < count && rc == 0;) {
        uint64_t id = ids[i].grant;
        Grants__Grant *grant;

        rc = load(t, id, &grant);
        for (; i < count && ids[i].grant == id && rc == 0; i++)
            rc = mark_used(grant, &ids[i].fid);
        if (rc == 0)
            rc = save(t, id, grant);
    }
    return rc;
}

/* ---- calls ---- */

int grants_open(struct txn *t, const Grants__OpenGrant *open, struct sweep *sweep, uint32_t job, uint64_t *id)
{
    const Grants__Grant *wanted = open->grant;
    uint8_t used[GRANT_IDS_MAX / 8] = {0};
    Grants__Grant grant = GRANTS__GRANT__INIT;

    if (wanted == NULL)
        return DFS_EINVAL;
    grant.volume = wanted->volume;
    grant.first_key = wanted->first_key;
    grant.cookie = wanted->cookie;
    grant.count = wanted->count;
    grant.used = (ProtobufCBinaryData){(wanted->count + 7) / 8, used};
    if (!grant_is_valid(&grant))
        return DFS_EINVAL;
    *id = map_unique(t->map);
    sweep_wake(sweep, job, clock_interval_ms(SWEEP_SILENCE_MS));
    return save(t, *id, &grant);
}

/* DFS_ENOTFOUND: the grant is closed. */
static int renew(struct txn *t, uint64_t id)
{
    Grants__Grant *grant;
    int rc = load(t, id, &grant);

    return rc == 0 ? save(t, id, grant) : rc;
}

/* A grant that does not fit in the transaction stays open, and is closed for its silence. */
static int take_back(struct txn *t, const Grants__ReturnedGrant *returned)
{
    struct row_key k;
    Grants__Grant *grant;
    int rc = load(t, returned->id, &grant);

    if (rc == 0 && map_room(t->map) >= 4 * CLOSING_BYTES)
        close_grant(t, row_of_number(&k, GRANT_ROW, returned->id), grant, returned->tried);
    return rc == DFS_ENOTFOUND ? 0 : rc;
}

int grants_update(struct txn *t, const Grants__UpdateGrants *update, uint64_t **closed, size_t *closed_count)
{
    int rc = 0;

    if (update->n_renewed > UPDATES_MAX || update->n_returned > UPDATES_MAX)
        return DFS_EINVAL;
    *closed_count = 0;
    *closed = arena_array(t->arena, update->n_renewed + 1, sizeof **closed);
    if (*closed == NULL)
        return DFS_ENOMEM;
    for (size_t i = 0; i < update->n_renewed && rc == 0; i++) {
        if ((rc = renew(t, update->renewed[i])) == DFS_ENOTFOUND) {
            (*closed)[(*closed_count)++] = update->renewed[i];
            rc = 0;
        }
    }
    for (size_t i = 0; i < update->n_returned && rc == 0; i++)
        rc = take_back(t, update->returned[i]);
    return rc;
}

/* ---- silent grants ---- */

int grants_close_silent(struct txn *t, struct sweep_step *step, uint64_t limit_ms)
{
    struct row_key prefix;
    struct map_cursor *cursor;
    struct bytes row, value;
    uint64_t silence_ms = clock_interval_ms(limit_ms);
    bool has_settled = step->settles_in_ms + silence_ms <= clock_interval_ms(SWEEP_SILENCE_MS);
    int rc = sweep_scan(t->map, row_begin(&prefix, GRANT_ROW), step, &cursor);

    for (uint32_t visited = 0; rc == 0 && (rc = map_next(cursor, &row, &value)) == 0; visited++) {
        Grants__Grant *grant;

        if (visited == step->limit || map_room(t->map) < CLOSING_BYTES)
            return sweep_continue_at(step, row);
        if ((rc = decode(t, value, &grant)) != 0)
            return sweep_fail_at(step, row, visited, rc);
        if (has_settled && (grant->renewed_s + 1) * 1000 + silence_ms <= t->now_ms)
            close_grant(t, row, grant, grant->count);
        else
            step->wait_ms = silence_ms / 4;
    }
    return rc == DFS_ENOTFOUND ? 0 : rc;
}
