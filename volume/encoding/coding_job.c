/* What the encoder and the verifier share: calls to the holders, the description of a failure, and stripes. */
#include "volume/encoding/coding_job.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "needle/check.h"
#include "needle/err.h"

int coding_job_fail(struct coding_job *job, int rc, const char *format, ...)
{
    va_list args;

    if (job->why[0] == '\0') {
        va_start(args, format);
        vsnprintf(job->why, sizeof job->why, format, args);
        va_end(args);
    }
    return rc;
}

int coding_job_check_temp(struct coding_job *job, int rc)
{
    return rc == 0 ? 0 : coding_job_fail(job, rc, "cannot use a temporary file in '%s': %s", job->temp_dir, dfs_err_text(rc));
}

int coding_job_start(struct coding_job *job, struct shard_call *calls, uint32_t count)
{
    int rc;

    CHECK(job->running == NULL);
    rc = job->start(job->arg, calls, count);
    if (rc == 0) {
        job->running = calls;
        job->running_count = count;
    }
    return rc;
}

static const char *action_of(enum shard_call_kind kind)
{
    switch (kind) {
    case SHARD_CALL_MANIFEST:
        return "read the manifest of";
    case SHARD_CALL_WRITE:
        return "write";
    case SHARD_CALL_COMMIT:
        return "commit";
    default:
        return "read";
    }
}

int coding_job_wait(struct coding_job *job)
{
    const struct shard_call *calls = job->running;
    int rc = calls != NULL ? job->wait(job->arg) : 0;

    job->running = NULL;
    for (uint32_t i = 0; rc != 0 && i < job->running_count; i++)
        if (calls[i].rc != 0)
            return coding_job_fail(job, rc, "cannot %s shard %u: %s", action_of(calls[i].kind), calls[i].shard,
                                   dfs_err_text(calls[i].rc));
    return rc;
}

int coding_job_run(struct coding_job *job, struct shard_call *calls, uint32_t count)
{
    int rc = coding_job_start(job, calls, count);

    return rc != 0 ? rc : coding_job_wait(job);
}

int stripe_init(struct stripe *s, const struct shard_geometry *g)
{
    size_t piece_bytes = (size_t)min_u64(STRIPE_PIECE_BYTES, g->shard_bytes);
    uint8_t *all = aligned_alloc(SHARD_BLOCK_BYTES, erasure_code_shards(g->code) * piece_bytes);

    if (all == NULL)
        return DFS_ENOMEM;
    s->pieces[0] = all;
    for (unsigned i = 1; i < erasure_code_shards(g->code); i++)
        s->pieces[i] = all + i * piece_bytes;
    return 0;
}

void stripe_release(struct stripe *s)
{
    free(s->pieces[0]);
    memset(s->pieces, 0, sizeof s->pieces);
}

void stripe_seek(struct stripe *s, const struct shard_geometry *g, uint64_t offset, enum shard_call_kind kind, unsigned flags)
{
    CHECK(offset < g->shard_bytes);
    s->offset = offset;
    s->bytes = (size_t)min_u64(STRIPE_PIECE_BYTES, g->shard_bytes - offset);
    for (unsigned i = 0; i < erasure_code_shards(g->code); i++)
        s->calls[i] =
            (struct shard_call){.kind = kind, .shard = i, .offset = offset, .bytes = s->bytes, .buf = s->pieces[i], .flags = flags};
}
