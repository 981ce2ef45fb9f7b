/* The needle map has no order, so a listing selects its next keys from the .idx, and then looks up each one. */
#include "volume/engine/replica/file_listing.h"

#include "needle/array.h"
#include "needle/err.h"
#include "needle/order.h"
#include "net/sys/clock.h"
#include "volume/engine/read/gen_read.h"
#include "volume/engine/replica/replica_view.h"

#define SECOND_NS 1000000000ull
/* The header and the trailer of a record take at most a page each. */
#define RECORD_READ_BYTES 8192u

/* Sorts the keys, and keeps the smallest keys_max distinct ones. */
static void keep_smallest(struct file_listing *l)
{
    size_t kept = 0;

    if (l->count > 0)
        qsort(l->keys, l->count, sizeof *l->keys, order_by_u64);
    for (size_t i = 0; i < l->count; i++)
        if (kept == 0 || l->keys[i] != l->keys[kept - 1])
            l->keys[kept++] = l->keys[i];
    l->has_later_keys |= kept > l->keys_max;
    l->count = min_u64(kept, l->keys_max);
}

/* Takes the key even if this entry is dead: its live entry may have been appended after the scan began. */
static int select_key(void *arg, const struct idx_row *row)
{
    struct file_listing *l = arg;

    if (idx_row_deletes(row) || row->key < l->next_key || (l->has_later_keys && row->key > l->keys[l->keys_max - 1]))
        return 0;
    if (!ARRAY_RESERVE(l->keys, l->cap, l->count + 1))
        return DFS_ENOMEM;
    l->keys[l->count++] = row->key;
    if (l->count == 2 * l->keys_max)
        keep_smallest(l);
    return 0;
}

static int select_keys(struct file_listing *l, struct replica_view *view)
{
    bool has_times = l->since_ns > 0 && view->gen->version == NEEDLE_V3;
    uint64_t first = has_times ? replica_view_entry_after(view, l->since_ns - 1) : 0;

    l->count = l->next = 0;
    l->has_later_keys = false;
    int rc = replica_view_each_entry(view, first, view->entry_count, select_key, l);
    if (rc != 0)
        l->count = 0;
    keep_smallest(l);
    return rc;
}

static int visit_key(struct file_listing *l, struct replica_view *view, uint8_t *trailer, file_listing_fn *fn, void *arg)
{
    uint8_t version = view->gen->version;
    struct idx_row row;
    struct needle n;
    int rc = replica_view_find(view, l->next_key, &row);

    if (rc != 0)
        return rc == DFS_ENOTFOUND ? 0 : rc;
    l->disk_bytes += min_u64(needle_record_bytes(version, row.size), RECORD_READ_BYTES);
    if (volume_gen_read_needle(view->gen, &row, trailer, &n) != 0)
        return DFS_ECORRUPT;
    uint64_t written_ns = version == NEEDLE_V3 ? n.append_at_ns : n.last_modified_s * SECOND_NS;
    bool is_filler = needle_is_filler(&(struct needle_header){n.cookie, n.key, n.body_bytes});
    if (!is_filler && !needle_expired(version, &n, clock_wall_s()) && written_ns >= l->since_ns &&
        (l->until_ns == 0 || written_ns < l->until_ns))
        fn(arg, &n, written_ns);
    return 0;
}

static int visit_keys(struct file_listing *l, struct replica_view *view, uint32_t limit, file_listing_fn *fn, void *arg)
{
    uint8_t *trailer = malloc(NEEDLE_TRAILER_MAX);
    int rc = trailer != NULL ? 0 : DFS_ENOMEM;

    for (; rc == 0 && limit > 0 && l->next < l->count; limit--) {
        l->next_key = l->keys[l->next];
        rc = visit_key(l, view, trailer, fn, arg);
        if (rc == 0) {
            l->next++;
            l->next_key += l->next_key < UINT64_MAX; /* the largest key completes the listing */
        }
    }
    l->is_complete = rc == 0 && l->next == l->count && !l->has_later_keys;
    free(trailer);
    return rc;
}

int file_listing_step(struct file_listing *l, uint32_t limit, file_listing_fn *fn, void *arg)
{
    struct replica_view view;
    int rc = replica_view_open(l->store, l->volume_id, &view);

    l->disk_bytes = 0;
    if (rc != 0)
        return rc;
    if (l->next == l->count)
        rc = select_keys(l, &view);
    if (rc == 0)
        rc = visit_keys(l, &view, limit, fn, arg);
    replica_view_close(&view);
    return rc;
}

void file_listing_release(struct file_listing *l)
{
    free(l->keys);
    l->keys = NULL;
}
