/* Creates a partition's pool of ids with its first put, and frees it by a timer. */
#include "gateway/fs/rewriter.h"

#include <stdlib.h>

#include "gateway/fs/base/format.h"
#include "gateway/fs/base/id_source.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/clock.h"

#define IDLE_MS  600000u /* by then the pool has returned its grants, if it can */
#define AVOID_MS (2 * FS_REWRITE_PATIENCE_MS)

struct rewrite_ids {
    struct fs_rewriter *rewriter;
    uint32_t partition;
    struct fs_id_source source;
    struct loop_timer idle;
};

void fs_rewriter_init(struct fs_rewriter *r, const struct object_client *objects, struct partitions *partitions, bool uses_reserve)
{
    *r = (struct fs_rewriter){.objects = objects, .partitions = partitions, .uses_reserve = uses_reserve};
    failing_collections_init(&r->failures, clock_interval_ms(AVOID_MS));
}

int fs_rewriter_call(const struct fs_rewriter *r, struct partition_call *call, const Fs__Call *message, struct arena *arena)
{
    call->request = arena_pack(arena, &message->base);
    if (call->request.p == NULL)
        return DFS_ENOMEM;
    call->changes = fs_call_changes(message);
    call->timeout_ms = FS_REWRITE_PATIENCE_MS;
    return partition_start(r->partitions, call);
}

static void free_ids(void *arg)
{
    struct rewrite_ids *ids = arg;

    ids->rewriter->ids[ids->partition] = NULL;
    grant_pool_release(&ids->source.pool);
    loop_timer_release(&ids->idle);
    free(ids);
}

/* NULL: out of memory. */
static struct rewrite_ids *new_ids(struct fs_rewriter *r, uint32_t partition)
{
    struct rewrite_ids *ids = calloc(1, sizeof *ids);

    if (ids == NULL)
        return NULL;
    ids->rewriter = r;
    ids->partition = partition;
    fs_id_source_init(&ids->source, r->objects, r->partitions, 0);
    if (r->uses_reserve)
        grant_pool_use_reserve(&ids->source.pool);
    loop_timer_init(&ids->idle, r->objects->loop, free_ids, ids);
    return ids;
}

int fs_rewriter_put(struct fs_rewriter *r, uint64_t file_system, struct chunk_put *put)
{
    CHECK(put->partition < PARTITIONS_MAX);
    if (r->ids[put->partition] == NULL)
        r->ids[put->partition] = new_ids(r, put->partition);
    struct rewrite_ids *ids = r->ids[put->partition];

    if (ids == NULL)
        return DFS_ENOMEM;
    loop_timer_cancel(&ids->idle);
    ids->source.file_system = file_system;
    put->date_s = FS_NEEDLE_DATE_S;
    put->patience_ms = FS_REWRITE_PATIENCE_MS;
    chunk_put_start(&ids->source.pool, put);
    return 0;
}

void fs_rewriter_set_idle(struct fs_rewriter *r, uint32_t partition)
{
    struct rewrite_ids *ids = r->ids[partition];

    if (ids != NULL && !loop_timer_pending(&ids->idle))
        loop_timer_set(&ids->idle, clock_interval_ms(IDLE_MS));
}

void fs_rewriter_release(struct fs_rewriter *r)
{
    for (uint32_t i = 0; i < PARTITIONS_MAX; i++)
        if (r->ids[i] != NULL)
            free_ids(r->ids[i]);
    failing_collections_release(&r->failures);
}
