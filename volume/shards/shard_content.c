/* Gives the storage engine the content of shard sets, which it names only by their ids. */
#include "volume/shards/shard_content.h"

#include <stdlib.h>

#include "needle/err.h"
#include "volume/engine/shard_source.h"

static bool describes(const struct shard_manifest *m, const struct shard_layout *layout)
{
    const struct shard_geometry *g = &m->geometry;

    return m->set_id == layout->id && g->code.data == layout->k && g->code.parity == layout->m &&
           g->shard_bytes == layout->shard_bytes;
}

/* `call` has the shard and a buffer. */
static int fetch_manifest(struct shard_client *client, const struct shard_layout *layout, struct shard_call call,
                          struct shard_manifest *out)
{
    struct shard_manifest m;
    int rc = shard_client_run(client, layout, &call, 1);

    if (rc == 0)
        rc = shard_manifest_decode(bytes_of(call.buf, call.bytes), &m);
    if (rc != 0)
        return rc == DFS_ENOMEM || rc == DFS_ECANCELLED ? rc : DFS_EUNAVAILABLE;
    if (!describes(&m, layout)) {
        shard_manifest_release(&m);
        return DFS_EUNAVAILABLE;
    }
    *out = m;
    return 0;
}

int shard_content_manifest(struct shard_client *client, const struct shard_layout *layout, struct shard_manifest *out)
{
    struct shard_geometry g = {.shard_bytes = layout->shard_bytes};
    int rc = DFS_EUNAVAILABLE;

    if (erasure_code_make(layout->k, layout->m, &g.code) != 0 || g.shard_bytes > SHARD_CONTENT_MAX / layout->k + SHARD_BLOCK_BYTES)
        return DFS_EUNAVAILABLE;
    struct shard_call call = {.kind = SHARD_CALL_MANIFEST, .bytes = shard_manifest_bytes(&g)};
    call.buf = malloc(call.bytes);
    if (call.buf == NULL)
        return DFS_ENOMEM;
    for (; rc == DFS_EUNAVAILABLE && call.shard < erasure_code_shards(g.code); call.shard++)
        rc = fetch_manifest(client, layout, call, out);
    free(call.buf);
    return rc;
}

int shard_content_confirm(const struct shard_content *c, uint64_t set_id, uint32_t *shard)
{
    struct shard_call calls[SHARD_LAYOUT_MAX];
    struct shard_layout layout;
    int rc = shard_layout_find(c->sets, set_id, &layout);

    *shard = 0;
    if (rc != 0)
        return rc;
    for (uint32_t i = 0; i < layout.k + layout.m; i++)
        calls[i] = (struct shard_call){.kind = SHARD_CALL_CONFIRM, .shard = i};
    rc = shard_client_run(c->client, &layout, calls, layout.k + layout.m);
    while (rc != 0 && calls[*shard].rc == 0)
        ++*shard;
    return rc;
}

/* ---- the engine's source ---- */

static int engine_error(int rc)
{
    return rc == 0 || rc == DFS_ECORRUPT || rc == DFS_ENOMEM ? rc : DFS_EUNAVAILABLE;
}

static int read_content(void *arg, uint64_t set_id, uint64_t offset, size_t n, void *out)
{
    const struct shard_content *c = arg;
    struct shard_layout layout;
    int rc = shard_layout_find(c->sets, set_id, &layout);

    if (rc != 0 || layout.shard_bytes == 0)
        return DFS_EUNAVAILABLE;
    uint64_t content_bytes = layout.k * layout.shard_bytes;
    if (offset > content_bytes || n > content_bytes - offset)
        return DFS_EINVAL;
    return engine_error(shard_client_read(c->client, &layout, (struct shard_range){SHARD_CONTENT, offset, n}, 0, out));
}

static int find_catalog(void *arg, uint64_t set_id, struct catalog_extent *out)
{
    const struct shard_content *c = arg;
    struct shard_layout layout;
    struct shard_manifest m;
    int rc = shard_layout_find(c->sets, set_id, &layout);

    if (rc == 0)
        rc = shard_content_manifest(c->client, &layout, &m);
    if (rc != 0)
        return engine_error(rc);
    *out =
        (struct catalog_extent){.volume_id = m.volume_id, .offset = m.geometry.records_bytes, .stub_count = m.geometry.stub_count};
    shard_manifest_release(&m);
    return 0;
}

void shard_content_serve(struct shard_content *c, struct store *store)
{
    store_set_shard_source(store, &(struct shard_source){.read = read_content, .find_catalog = find_catalog, .arg = c});
}
