/* Looks up the chunks of each manifest in the sorted array of the files that are held back. */
#include "cli/files/chunk_guard.h"

#include <stdio.h>

#include "cli/admin/tool_run.h"
#include "cli/files/manifest_fetch.h"
#include "needle/array.h"
#include "needle/err.h"
#include "needle/needle.h"
#include "needle/order.h"
#include "net/text/ascii.h"
#include "net/text/reporter.h"

bool chunk_guard_suspects(struct bytes name)
{
    const char *dash = name.n > 0 ? memrchr(name.p, '-', name.n) : NULL;
    uint64_t number;

    /* The number of a chunk may have been truncated with its name. */
    return name.n >= NEEDLE_NAME_MAX ||
           (dash != NULL && bytes_u64(bytes_of(dash + 1, (size_t)(name.p + name.n - dash - 1)), &number));
}

static int append(struct fid_array *a, struct fid fid)
{
    if (!ARRAY_RESERVE(a->all, a->cap, a->count + 1))
        return DFS_ENOMEM;
    a->all[a->count++] = (struct guarded_fid){.fid = fid};
    return 0;
}

int chunk_guard_hold(struct chunk_guard *g, struct fid file)
{
    return append(&g->held, file);
}

int chunk_guard_add_manifest(struct chunk_guard *g, struct fid manifest)
{
    return append(&g->manifests, manifest);
}

/* Compares fids, or structs that begin with one. */
static int order_by_fid(const void *left, const void *right)
{
    const struct fid *a = left, *b = right;

    return a->volume_id != b->volume_id ? order_by_u32(&a->volume_id, &b->volume_id) : order_by_u64(&a->key, &b->key);
}

static int mark_chunks(struct fid_array *held, const char *tool, struct sync_client *c, struct fid fid)
{
    struct object_op op = {.req = {.fid = fid, .verb = "read the manifest"}};
    char id[FID_TEXT_MAX];
    struct manifest m;
    int rc = manifest_fetch(c, &op, &m);

    if (rc == DFS_ENOTFOUND && op.status == 404) /* it has been deleted meanwhile */
        return 0;
    if (rc != 0) {
        fid_format(&fid, id);
        return op.rc != 0 ? tool_object_failed(tool, &op, id)
                          : tool_complain(tool, "cannot read the manifest %s: %s", id, dfs_err_text(rc));
    }
    for (uint32_t i = 0; i < m.count; i++) {
        struct guarded_fid *found = bsearch(&m.chunks[i].fid, held->all, held->count, sizeof *held->all, order_by_fid);

        if (found != NULL)
            found->is_chunk = true;
    }
    manifest_release(&m);
    return 0;
}

int chunk_guard_print(struct chunk_guard *g, const char *tool, struct sync_client *c)
{
    char id[FID_TEXT_MAX];
    uint64_t chunks = 0;

    if (g->held.count == 0)
        return 0;
    qsort(g->held.all, g->held.count, sizeof *g->held.all, order_by_fid);
    for (size_t i = 0; i < g->manifests.count; i++)
        if (mark_chunks(&g->held, tool, c, g->manifests.all[i].fid) != 0)
            return 1;
    for (const struct guarded_fid *f = g->held.all; f < g->held.all + g->held.count; f++) {
        chunks += f->is_chunk;
        fid_format(&f->fid, id);
        if (!f->is_chunk)
            puts(id);
    }
    if (chunks > 0)
        tool_complain(tool, "left out %s of large files whose manifests do not match the filter",
                      phrase_count(chunks, "chunk", "chunks").text);
    return 0;
}

void chunk_guard_release(struct chunk_guard *g)
{
    free(g->held.all);
    free(g->manifests.all);
}
