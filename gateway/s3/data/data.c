/* Creates and frees what the transfers of a gateway share. */
#include "gateway/s3/data/data.h"

#include <stdlib.h>

#include "gateway/s3/base/grant_service.h"
#include "gateway/s3/data/context.h"
#include "gateway/s3/data/key_agreement.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/log.h"
#include "net/sys/memory.h"
#include "net/tls/openssl.h"

#define POOL_BYTES_MIN (UINT64_C(16) << 20)
#define READ_WINDOW_MIN_BYTES (32u << 20)
#define WRITE_WINDOW_MIN_BYTES (16u << 20)

/* A burst of uploads fills the pool, so in a small container the default size would get the process killed. */
static uint64_t pool_limit_bytes(const struct s3_options *o)
{
    uint64_t available_bytes = memory_room("").available_bytes, limit_bytes = max_u64(available_bytes / 4, POOL_BYTES_MIN);

    if (available_bytes == 0 || limit_bytes >= o->pool_bytes)
        return o->pool_bytes;
    log_info("the S3 gateway uses only %llu MB of its -poolMB, because %llu MB of memory are available",
             (unsigned long long)(limit_bytes >> 20), (unsigned long long)(available_bytes >> 20));
    return limit_bytes;
}

static int init_shared(struct s3_data *d)
{
    const struct s3_gateway *g = d->gateway;
    struct data_budgets *b = d->budgets = &d->own_budgets;

    memory_budget_init(&b->chunks, pool_limit_bytes(g->options));
    pthread_mutex_init(&b->documents_lock, NULL);
    for (size_t i = 0; i < ARRAY_LEN(b->documents); i++)
        TAILQ_INIT(&b->documents[i].incomplete);

    int rc = g->options->key_file[0] != '\0' ? master_keys_read(&d->keys, g->options->key_file) : 0;
    if (rc == 0)
        key_agreement_begin(&d->keys);
    if (rc == 0 && (rc = hash_threads_init(&b->hashing, g->loop_count)) != 0)
        log_error("cannot start the S3 gateway: %s", dfs_err_text(rc));
    return rc;
}

int s3_data_new(struct s3_gateway *g, struct s3_data **out)
{
    const char *why = openssl_init();

    if (why != NULL) {
        log_error("cannot start the S3 gateway: %s", why);
        return DFS_EUNAVAILABLE;
    }
    struct s3_data *d = calloc(1, sizeof *d);
    if (d == NULL) {
        log_error("cannot start the S3 gateway: out of memory");
        return DFS_ENOMEM;
    }
    d->gateway = g;
    d->writer.client = g->objects;
    grant_pool_init(&d->grants, &d->writer, &g->partitions, &s3_grant_service, &g->partitions);
    file_targets_init(&d->files, g);
    if (g->main != NULL) {
        d->budgets = g->main->data->budgets;
        d->keys = g->main->data->keys;
        grant_pool_share_failures(&d->grants, &g->main->data->grants);
    }
    int rc = g->main == NULL ? init_shared(d) : 0;
    chunk_memory_init(&d->memory, &d->budgets->chunks, g->loop);
    s3_turns_init(&d->reads, g->loop, READ_WINDOW_MIN_BYTES);
    s3_turns_init(&d->writes, g->loop, WRITE_WINDOW_MIN_BYTES);
    s3_congestion_init(&d->congestion, g->loop);
    TAILQ_INIT(&d->evicted);
    loop_signal_init(&d->has_evicted, g->loop, documents_reject_evicted, d);
    hash_pool_init(&d->hashes, &d->budgets->hashing, g->loop);
    if (rc != 0) {
        s3_data_free(d);
        return rc;
    }
    *out = d;
    return 0;
}

void s3_data_stop(struct s3_data *d, void (*stopped)(void *arg), void *arg)
{
    file_targets_stop_with(&d->files, &d->grants, stopped, arg);
}

struct quota_lookup {
    void (*next)(struct s3_request *r, uint64_t bytes);
};

static void pass_quota_left(struct s3_request *r, const struct file_target *target, void *arg)
{
    const struct quota_lookup *lookup = arg;

    lookup->next(r, target->quota_left_bytes);
}

void s3_find_quota_left(struct s3_request *r, bool is_exact, void (*next)(struct s3_request *r, uint64_t bytes))
{
    struct quota_lookup *lookup = s3_alloc(r, sizeof *lookup);

    if (lookup == NULL)
        return;
    lookup->next = next;
    file_targets_find(&r->gateway->data->files, r, is_exact, pass_quota_left, lookup);
}

void s3_data_free(struct s3_data *d)
{
    if (d == NULL)
        return;
    hash_pool_release(&d->hashes); /* first: an upload keeps its buffers until its last job has returned */
    chunk_memory_release(&d->memory);
    s3_turns_release(&d->reads);
    s3_turns_release(&d->writes);
    s3_congestion_release(&d->congestion);
    grant_pool_release(&d->grants);
    file_targets_release(&d->files);
    loop_signal_release(&d->has_evicted);
    if (d->budgets == &d->own_budgets) {
        memory_budget_release(&d->budgets->chunks);
        pthread_mutex_destroy(&d->budgets->documents_lock);
        master_keys_release(&d->keys);
    }
    free(d);
}
