/* A pass runs on a fiber.  It reads the partition's bindings page by page, and diagnoses one at a time. */
#include "gateway/s3/store/binding_watch.h"

#include <stdio.h>
#include <stdlib.h>

#include "gateway/s3/admin/diagnosis.h"
#include "needle/check.h"
#include "net/sys/await.h"

#define PASS_PAUSE_MS   5000u
#define BUCKET_PAUSE_MS 50u /* is added for each bucket, so that thousands of them cost the file systems little */

struct binding_watch {
    struct s3_holder *holder;
    struct fiber fiber; /* runs while the partition may have bindings */
    bool is_stopped;
    struct s3_broken_bindings reported;
};

struct pass {
    struct s3_gateway *gateway;
    struct s3_broken_bindings found;
    uint32_t visited;
    bool is_silent[PARTITIONS_MAX]; /* the status reports such a file system itself, and it must not hold up the others */
    char error[ERROR_LINE_MAX];
};

static int send_unless_silent(struct fs_caller c, const struct partition_call *call, struct bytes *response)
{
    struct pass *pass = c.arg;
    struct fs_caller gateway = s3_caller_of_file_systems(pass->gateway, c.arena, c.error);

    if (call->index >= PARTITIONS_MAX || pass->is_silent[call->index])
        return error_line_take(c.error, DFS_EUNAVAILABLE, NULL);
    int rc = gateway.send(gateway, call, response);

    pass->is_silent[call->index] = rc != 0 && rc != DFS_ENOTFOUND && rc != DFS_EINVAL;
    return rc;
}

static void visit(struct pass *pass, const S3__BoundBucket *bucket)
{
    struct s3_broken_bindings *found = &pass->found;
    struct binding_diagnosis diagnosis = {.fault = S3_BINDING_SUSPENDED};
    struct arena arena = {0};
    struct fs_caller files = s3_caller_of_file_systems(pass->gateway, &arena, pass->error);

    files.send = send_unless_silent;
    files.arg = pass;
    pass->visited++;
    int rc = bucket->is_suspended ? 0 : s3_admin_diagnose(files, bucket->binding, &diagnosis);

    arena_release(&arena);
    if (rc != 0 || diagnosis.fault == S3_BINDING_WORKS || found->count++ != 0)
        return;
    found->fault = diagnosis.fault;
    found->undo_since_s = diagnosis.undo_since_s;
    snprintf(found->bucket, sizeof found->bucket, "%s", bucket->name);
    snprintf(found->files, sizeof found->files, "%s", bucket->binding->name);
}

static int run_pass(struct pass *pass, uint32_t partition)
{
    S3__BucketEntry no_bucket = S3__BUCKET_ENTRY__INIT;
    S3__ListBindings list = S3__LIST_BINDINGS__INIT;
    struct arena arena = {0};
    struct s3_caller c = s3_caller_of_gateway(pass->gateway, &arena, pass->error);
    S3__Result *page = NULL;
    int rc;

    no_bucket.partition = partition;
    while ((rc = s3_caller_call(c, &no_bucket, S3_CALL(LIST_BINDINGS, list_bindings, &list), &page)) == 0) {
        for (size_t i = 0; i < page->n_bound_buckets; i++)
            if (page->bound_buckets[i]->binding != NULL)
                visit(pass, page->bound_buckets[i]);
        if (!page->is_truncated)
            break;
        list.after = page->id;
        arena_release(&arena);
    }
    arena_release(&arena);
    return fiber_is_cancelled() ? DFS_ECANCELLED : rc;
}

static void watch(struct fiber *fiber)
{
    struct binding_watch *w = CONTAINER_OF(fiber, struct binding_watch, fiber);
    const struct s3_holder *h = w->holder;
    struct pass pass;

    do {
        pass = (struct pass){.gateway = h->gateway};
        if (run_pass(&pass, h->index) != 0)
            continue;
        w->reported = pass.found;
        if (pass.visited == 0 && !h->sums.has_bindings)
            return;
    } while (await_sleep(h->gateway->loop, PASS_PAUSE_MS + (uint64_t)pass.visited * BUCKET_PAUSE_MS) == 0);
}

int binding_watch_new(struct s3_holder *h, struct binding_watch **out)
{
    struct binding_watch *w = calloc(1, sizeof *w);

    if (w == NULL)
        return DFS_ENOMEM;
    w->holder = h;
    w->fiber.run = watch;
    *out = w;
    return 0;
}

/* Without memory for the fiber, the next call tries again. */
void binding_watch_wake(struct binding_watch *w)
{
    if (!w->is_stopped && !fiber_is_running(&w->fiber))
        (void)fiber_start(w->holder->gateway->loop, &w->fiber);
}

void binding_watch_report(const struct binding_watch *w, struct s3_broken_bindings *out)
{
    *out = w->reported;
}

void binding_watch_stop(struct binding_watch *w)
{
    if (w == NULL)
        return;
    w->is_stopped = true;
    fiber_cancel(&w->fiber);
}

void binding_watch_free(struct binding_watch *w)
{
    binding_watch_stop(w);
    free(w);
}
