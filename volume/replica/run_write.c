/* Deletes a *run* of nearby keys (run_write.h): starts one needle_write for each key, and merges the results into the caller's. */
#include "volume/replica/run_write.h"

#include <stdlib.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/delete_run.h"

struct run_write {
    struct needle_write *whole;
    uint64_t *further_keys;
    uint32_t running;
    int first_rc, error;
    struct run_part {
        struct needle_write w;
        struct run_write *run;
    } parts[];
};

static void note_result(struct run_write *run, const struct needle_write *part, int rc)
{
    struct needle_write *whole = run->whole;
    uint64_t distance = part->fid.key - whole->fid.key;

    whole->last_ns = max_u64(whole->last_ns, part->last_ns);
    if (rc != 0 && rc != DFS_ENOTFOUND && rc != DFS_ECOOKIE && run->error == 0)
        run->error = rc;
    if (distance == 0) {
        run->first_rc = rc;
        whole->old_body_bytes = part->old_body_bytes;
        whole->replaced_ns = part->replaced_ns;
        whole->waits = part->waits;
    } else if (rc == DFS_ECOOKIE) {
        *run->further_keys &= ~(1ull << (distance - 1));
    }
}

/* Frees the run, and returns its result: the first error of any key, or else the result of the first key. */
static int end_run(struct run_write *run)
{
    int rc = run->error != 0 ? run->error : run->first_rc;

    if (run->error != 0)
        *run->further_keys = 0;
    free(run);
    return rc;
}

static void on_part_written(struct needle_write *part, int rc)
{
    struct run_write *run = CONTAINER_OF(part, struct run_part, w)->run;
    struct needle_write *whole = run->whole;

    note_result(run, part, rc);
    if (--run->running == 0)
        whole->done(whole, end_run(run));
}

static void start_part(struct run_write *run, struct run_part *part, uint32_t distance)
{
    *part = (struct run_part){*run->whole, run};
    part->w.fid.key += distance;
    if (part->w.append_at_ns != 0)
        part->w.append_at_ns += distance;
    part->w.done = on_part_written;

    int rc = needle_write_start(&part->w);
    if (rc == 0)
        run->running++;
    else
        note_result(run, &part->w, rc);
}

int run_write_start(struct needle_write *w, uint64_t *further_keys)
{
    uint64_t keys = *further_keys;
    size_t count = 1 + (size_t)__builtin_popcountll(keys);
    struct run_write *run = malloc(sizeof *run + count * sizeof run->parts[0]);

    CHECK(w->is_delete && w->fid.key <= UINT64_MAX - further_keys_reach(keys));
    if (run == NULL) {
        *further_keys = 0;
        return DFS_ENOMEM;
    }
    *run = (struct run_write){.whole = w, .further_keys = further_keys};

    struct run_part *part = run->parts;
    start_part(run, part++, 0);
    for (uint32_t i = 0; i < FURTHER_KEYS_MAX; i++)
        if ((keys >> i & 1) != 0)
            start_part(run, part++, i + 1);
    return run->running > 0 ? 0 : end_run(run);
}
