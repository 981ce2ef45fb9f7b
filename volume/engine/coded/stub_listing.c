/* Lists the live stubs of a coded replica, for a peer that is seeded with them. */
#include <stdlib.h>

#include "needle/err.h"
#include "volume/engine/records/gen_read.h"
#include "volume/engine/records/stub_table.h"
#include "volume/engine/replica/replica_view.h"
#include "volume/engine/store_coded.h"

/* A corrupt stub is left out, and scrub is told of it when the peer asks for its record. */
static int keep_live(struct replica_view *view, uint64_t first, uint64_t count, struct stub_page *page)
{
    for (uint64_t i = 0; i < count; i++) {
        const uint8_t *encoded = page->stubs + i * STUB_BYTES;
        struct idx_row live;
        struct stub stub;

        if (stub_decode(encoded, page->shard_set, &stub) != 0)
            continue;
        int rc = replica_view_find(view, stub.key, &live);

        if (rc != 0 && rc != DFS_ENOTFOUND)
            return rc;
        if (rc == 0 && needle_offset_bytes(live.offset) == stub_table_pos(first + i))
            memmove(page->stubs + (size_t)page->count++ * STUB_BYTES, encoded, STUB_BYTES);
    }
    return 0;
}

/* The table is never appended to, so a position in it stays valid for as long as the superblock names the same shard set. */
static int list_page(struct replica_view *view, struct stub_page *page)
{
    uint64_t first = page->position, all = view->gen->table_bytes / STUB_BYTES;

    if (page->shard_set == 0 || page->shard_set != view->gen->shard_set || first > all)
        return DFS_ESTALE;
    uint64_t count = min_u64(all - first, STUB_PAGE_MAX);
    int rc = volume_gen_salvage(view->gen, page->stubs, (size_t)count * STUB_BYTES, stub_table_pos(first));

    page->position = first + count < all ? first + count : 0;
    return rc == 0 ? keep_live(view, first, count, page) : rc;
}

int store_list_stubs(struct store *s, uint32_t volume_id, struct stub_page *page)
{
    struct replica_view view;
    int rc = replica_view_open(s, volume_id, &view);

    page->count = 0;
    if (rc != 0)
        return rc;
    rc = list_page(&view, page);
    replica_view_close(&view);
    return rc;
}
