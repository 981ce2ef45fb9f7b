/* Only the buckets store their bindings, so this reads the settings in every saved S3 partition. */
#include "cli/restore/saved_bindings.h"

#include "gateway/s3/store/rows.h"
#include "needle/err.h"
#include "net/pb/s3.pb-c.h"

struct search {
    struct arena *arena;
    uint64_t file_system;
    const struct saved_binding *found;
};

static int add_if_bound(void *arg, struct arena *a, struct saved_row row)
{
    struct search *s = arg;
    S3__Bucket *bucket;
    int rc = row.key.n == ROW_HEAD_BYTES ? saved_value_decode(row.value, a, &s3__bucket__descriptor, &bucket) : DFS_ECORRUPT;

    if (rc != 0)
        return rc;
    const S3__Binding *binding = bucket->binding != NULL ? bucket->binding : bucket->suspended_binding;

    if (binding == NULL || binding->file_system != s->file_system)
        return 0;
    struct saved_binding *b = arena_alloc(s->arena, sizeof *b);

    if (b == NULL)
        return DFS_ENOMEM;
    b->next = s->found;
    b->bucket.id = bucket->acl_bucket != 0 ? bucket->acl_bucket : be64_get(row.key.p + 1);
    b->bucket.bound_ms = binding->bound_ms;
    b->subvolume = binding->subvolume;
    s->found = b;
    return 0;
}

int saved_bindings_list(struct worker *w, uint64_t file_system, const struct saved_binding **out)
{
    struct search search = {.arena = &w->arena, .file_system = file_system};
    int error = 0;

    for (uint32_t partition = 0; partition < PARTITIONS_MAX; partition++) {
        struct saved_map *rows = NULL;
        struct row_key k;
        int rc = saved_map_open(w->run->reader, w->run->journals, "s3", partition, &rows);

        if (rc == 0)
            rc = saved_map_each(rows, row_begin(&k, ROW_BUCKET), add_if_bound, &search);
        saved_map_close(rows);
        if (rc != 0 && rc != DFS_ENOTFOUND)
            error = rc;
    }
    *out = search.found;
    return error;
}
