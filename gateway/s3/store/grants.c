#include "gateway/s3/store/grants.h"

static_assert(ROW_GRANT == GRANT_ROW, "the letter of a grant's row");

int grants_take(struct s3_txn *t, S3__Chunk *const *chunks, size_t count)
{
    struct grant_use *ids = arena_array(&t->arena, count + 1, sizeof *ids);

    if (ids == NULL)
        return DFS_ENOMEM;
    for (size_t i = 0; i < count; i++) {
        const S3__Chunk *c = chunks[i];

        ids[i] = (struct grant_use){c->grant, {.volume_id = c->volume, .cookie = c->cookie, .key = c->key}};
    }
    int rc = grants_mark_used(&t->rows, ids, count);
    if (rc == DFS_ENOTFOUND)
        return s3_txn_reject(t, S3_SERVICE_UNAVAILABLE, "The upload was interrupted for too long. Try again.");
    return rc == DFS_EINVAL ? s3_txn_reject(t, S3_INVALID_ARGUMENT, "A chunk's id is not in its grant, or is used already.") : rc;
}

int grants_step(struct s3_txn *t, struct sweep_step *step)
{
    return grants_close_silent(&t->rows, step, SWEEP_SILENCE_MS);
}

int s3_serve_open_grant(struct s3_txn *t, const S3__Call *call)
{
    int rc = grants_open(&t->rows, call->open_grant, t->holder->sweep, SWEEP_GRANTS, &t->result.id);

    return rc == DFS_EINVAL ? S3_INVALID_ARGUMENT : rc;
}

int s3_serve_update_grants(struct s3_txn *t, const S3__Call *call)
{
    int rc = grants_update(&t->rows, call->update_grants, &t->result.closed_grants, &t->result.n_closed_grants);

    return rc == DFS_EINVAL ? S3_INVALID_ARGUMENT : rc;
}
