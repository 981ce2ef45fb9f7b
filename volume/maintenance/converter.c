/* Connects the engine's conversion with its task, the I/O budget, the holders and the peer replicas. */
#include "volume/maintenance/converter.h"

#include <stdio.h>

#include "needle/err.h"
#include "volume/base/budget.h"
#include "volume/base/node.h"
#include "volume/engine/store.h"
#include "volume/engine/store_coded.h"
#include "volume/sets/shard_sets.h"
#include "volume/shards/shard_content.h"

/* Enough for a holder to reboot. */
#define OUTAGE_WAIT_MS (15u * 60 * 1000)

struct run {
    const struct converter_deps *deps;
    struct shard_task *task;
    struct volume_info replica; /* as of the start */
    uint64_t paid_bytes;
};

static int check_wanted(const struct run *r)
{
    if (shard_task_is_cancelled(r->task))
        return DFS_ECANCELLED;
    if (!atomic_load(&r->deps->node->maintenance))
        return 0;
    snprintf(r->task->why, sizeof r->task->why, "the server is in maintenance mode");
    return DFS_ECANCELLED;
}

/* As in a vacuum, what clients append meanwhile is not paced, so that the conversion ends. */
static int keep_pace(void *arg, uint64_t bytes)
{
    struct run *r = arg;
    uint64_t total = r->replica.logical_bytes + r->replica.deleted_bytes, due = min_u64(bytes, total);
    int rc = budget_spend_to_free(r->deps->budget, r->replica.location_index, due - r->paid_bytes);

    r->paid_bytes = due;
    shard_task_progress(r->task, due, total);
    return rc != 0 ? rc : check_wanted(r);
}

static int fetch(void *arg, uint64_t key, conversion_use_fn *use, void *use_arg)
{
    const struct run *r = arg;

    return r->deps->fetch(r->deps->arg, r->replica.id, key, use, use_arg);
}

static int ask_holders(const struct run *r)
{
    uint32_t shard = 0;
    int rc = r->task->set.id != 0 ? shard_content_confirm(r->deps->shard_content, r->task->set.id, &shard) : 0;

    if (rc != 0)
        snprintf(r->task->why, sizeof r->task->why, "the holder of shard %u does not confirm it: %s", shard, dfs_err_text(rc));
    return rc;
}

static int confirm(void *arg)
{
    int rc = ask_holders(arg);

    return rc != 0 ? rc : check_wanted(arg);
}

/* The holders are also asked first, so that no volume is copied in vain while one of them is offline. */
static int convert(void *arg, struct shard_task *task)
{
    struct run r = {.deps = arg, .task = task};
    struct conversion c = {.volume_id = task->volume_id,
                           .shard_set = task->set.id,
                           .progress = keep_pace,
                           .fetch = fetch,
                           .confirm = confirm,
                           .outage_wait_ms = OUTAGE_WAIT_MS,
                           .arg = &r};
    struct vacuum_outcome out = {0};
    struct shard_set_uses uses;
    int rc = store_shard_set_uses(r.deps->store, task->volume_id, &uses);

    if (rc == 0 && uses.by_superblock == task->set.id)
        return 0;
    if (rc == 0)
        rc = store_volume_info(r.deps->store, task->volume_id, &r.replica) ? ask_holders(&r) : DFS_ENOVOLUME;
    if (rc == 0) {
        r.deps->prepare(r.deps->arg);
        rc = store_convert(r.deps->store, &c, &out);
    }
    if (rc != 0 && task->why[0] == '\0')
        snprintf(task->why, sizeof task->why, "%s", out.why[0] != '\0' ? out.why : dfs_err_text(rc));
    return rc;
}

void converter_register(struct converter_deps *deps)
{
    sets_on_shard_task(deps->sets, DFS_PB__SHARD_TASK_KIND__SHARD_TASK_KIND_CONVERT, convert, deps);
}
