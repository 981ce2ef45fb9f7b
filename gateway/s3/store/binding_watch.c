/* A pass reads the partition's bindings page by page, and diagnoses one at a time. */
#include "gateway/s3/store/binding_watch.h"

#include <stdio.h>
#include <stdlib.h>

#include "gateway/s3/base/background_call.h"
#include "gateway/s3/base/binding_diagnosis.h"
#include "needle/check.h"

#define PASS_PAUSE_MS   5000u
#define BUCKET_PAUSE_MS 50u /* is added for each bucket, so that thousands of them cost the file systems little */
#define CALL_TIMEOUT_MS 5000u

struct binding_watch {
    struct s3_holder *holder;
    struct loop_timer pause;
    bool is_awake, is_stopped;
    struct s3_broken_bindings reported;

    /* Of the present pass. */
    struct s3_broken_bindings found;
    uint32_t visited;
    bool is_silent[PARTITIONS_MAX]; /* the status reports such a file system itself, and it must not hold up the others */
    struct background_call list_call;
    struct arena page_arena;
    const S3__Result *page;
    size_t position; /* in its bound_buckets */
    struct binding_diagnosis diagnosis;
    struct partition_call file_call;
    struct arena request;
};

static void visit_next(struct binding_watch *w);

static void end_pass(struct binding_watch *w, bool is_complete)
{
    if (is_complete)
        w->reported = w->found;
    arena_release(&w->page_arena);
    arena_release(&w->request);
    w->is_awake = !is_complete || w->visited != 0 || w->holder->sums.has_bindings;
    if (w->is_awake)
        loop_timer_set(&w->pause, PASS_PAUSE_MS + (uint64_t)w->visited * BUCKET_PAUSE_MS);
}

/* ---- one bucket ---- */

static void note_fault(struct binding_watch *w)
{
    const S3__BoundBucket *bucket = w->page->bound_buckets[w->position];
    struct s3_broken_bindings *found = &w->found;

    if (w->diagnosis.fault == S3_BINDING_WORKS || found->count++ != 0)
        return;
    found->fault = w->diagnosis.fault;
    found->undo_since_s = w->diagnosis.undo_since_s;
    snprintf(found->bucket, sizeof found->bucket, "%s", bucket->name);
    snprintf(found->files, sizeof found->files, "%s", bucket->binding->name);
}

static void on_file_result(struct partition_call *call, int rc, struct bytes response);

/* False: no response will come. */
static bool call_files(struct binding_watch *w)
{
    const struct bucket_holders holders = s3_holders_of(w->holder->gateway);
    uint32_t index;
    const Fs__Call *call = binding_diagnosis_call(&w->diagnosis, &index);

    if (index >= PARTITIONS_MAX || w->is_silent[index])
        return false;
    arena_release(&w->request);
    w->file_call = (struct partition_call){
        .index = index, .request = arena_pack(&w->request, &call->base), .timeout_ms = CALL_TIMEOUT_MS, .done = on_file_result};
    if (w->file_call.request.p == NULL || bucket_holders_open_file_systems(holders) != 0)
        return false;
    return partition_start(*holders.file_systems, &w->file_call) == 0;
}

static void on_file_result(struct partition_call *call, int rc, struct bytes response)
{
    struct binding_watch *w = CONTAINER_OF(call, struct binding_watch, file_call);
    struct arena arena = {0};
    const Fs__Result *result = rc == 0 ? arena_unpack(&arena, &fs__result__descriptor, response) : NULL;

    if (result != NULL || rc == DFS_ENOTFOUND || rc == DFS_EINVAL)
        binding_diagnosis_take(&w->diagnosis, result);
    else
        w->is_silent[call->index] = true;
    arena_release(&arena);
    if (w->diagnosis.step == DIAGNOSIS_DONE)
        note_fault(w);
    else if (call_files(w))
        return;
    w->position++;
    visit_next(w);
}

/* ---- the pass ---- */

static void read_page(struct binding_watch *w, uint64_t after)
{
    S3__ListBindings list = S3__LIST_BINDINGS__INIT;
    const struct s3_holder *h = w->holder;

    list.after = after;
    if (background_call_start(&w->list_call, h->gateway, h->index, S3_CALL(LIST_BINDINGS, list_bindings, &list), S3_OUTAGE_MS) != 0)
        end_pass(w, false);
}

static void visit_next(struct binding_watch *w)
{
    for (; w->position < w->page->n_bound_buckets; w->position++) {
        const S3__Binding *binding = w->page->bound_buckets[w->position]->binding;

        if (binding == NULL)
            continue;
        w->visited++;
        binding_diagnosis_begin(&w->diagnosis, binding);
        if (w->page->bound_buckets[w->position]->is_suspended) {
            w->diagnosis.fault = S3_BINDING_SUSPENDED;
            note_fault(w);
        } else if (call_files(w)) {
            return;
        }
    }
    if (w->page->is_truncated)
        read_page(w, w->page->id);
    else
        end_pass(w, true);
}

static void on_page(struct background_call *call, struct background_outcome *outcome)
{
    struct binding_watch *w = CONTAINER_OF(call, struct binding_watch, list_call);

    if (outcome->rc != 0 || outcome->result->error != S3_OK) {
        end_pass(w, false);
        return;
    }
    arena_release(&w->page_arena);
    w->page_arena = outcome->arena;
    outcome->arena = (struct arena){0};
    w->page = outcome->result;
    w->position = 0;
    visit_next(w);
}

static void begin_pass(void *arg)
{
    struct binding_watch *w = arg;

    w->found = (struct s3_broken_bindings){0};
    w->visited = 0;
    memset(w->is_silent, 0, sizeof w->is_silent);
    read_page(w, 0);
}

int binding_watch_new(struct s3_holder *h, struct binding_watch **out)
{
    struct binding_watch *w = calloc(1, sizeof *w);

    if (w == NULL)
        return DFS_ENOMEM;
    w->holder = h;
    w->list_call.done = on_page;
    loop_timer_init(&w->pause, h->gateway->loop, begin_pass, w);
    *out = w;
    return 0;
}

void binding_watch_wake(struct binding_watch *w)
{
    if (w->is_awake || w->is_stopped)
        return;
    w->is_awake = true;
    loop_timer_set(&w->pause, 0);
}

void binding_watch_report(const struct binding_watch *w, struct s3_broken_bindings *out)
{
    *out = w->reported;
}

void binding_watch_stop(struct binding_watch *w)
{
    if (w == NULL || w->is_stopped)
        return;
    w->is_stopped = true;
    loop_timer_release(&w->pause);
    background_call_cancel(&w->list_call);
    partition_cancel(&w->file_call);
}

void binding_watch_free(struct binding_watch *w)
{
    if (w == NULL)
        return;
    binding_watch_stop(w);
    arena_release(&w->page_arena);
    arena_release(&w->request);
    free(w);
}
