/* The needle map has no order, so a listing selects its next keys from the .idx, and then looks up each one. */
#include "volume/engine/replica/file_listing.h"

#include "needle/array.h"
#include "needle/err.h"
#include "needle/order.h"
#include "net/clock/cluster_clock.h"
#include "net/sys/clock.h"
#include "volume/engine/records/content.h"
#include "volume/engine/records/gen_read.h"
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

static int select_keys(struct file_listing *l)
{
    struct replica_view view;
    int rc = replica_view_open(l->store, l->volume_id, &view);

    if (rc != 0)
        return rc;
    bool has_times = l->since_ns > 0 && view.gen->version == NEEDLE_V3;
    uint64_t first = has_times ? replica_view_entry_after(&view, l->since_ns - 1) : 0;
    l->count = l->next = 0;
    l->has_later_keys = false;
    rc = replica_view_each_entry(&view, first, view.entry_count, select_key, l);
    replica_view_close(&view);
    if (rc != 0)
        l->count = 0;
    keep_smallest(l);
    return rc;
}

/* Reads records as a client's request does.  A view would make the commit of a vacuum fail, and waste its work. */
struct key_reader {
    struct volume_gen *gen;
    struct epoch_slot *epoch; /* online only during a lookup */
    uint8_t *trailer;
    file_listing_fn *fn;
    void *arg;
};

/* A stub lacks the name and the type, which are at the end of its record in the shards. */
static int add_texts_from_shards(const struct key_reader *r, const struct idx_row *row, struct needle *n)
{
    uint64_t at = needle_trail_offset(NEEDLE_V3, n->body_bytes, n->data_bytes);
    size_t bytes = (size_t)min_u64(needle_record_bytes(NEEDLE_V3, n->body_bytes) - at, NEEDLE_TRAILER_MAX);
    uint8_t head[NEEDLE_HEADER_BYTES + 4];

    if ((n->flags & (NEEDLE_HAS_NAME | NEEDLE_HAS_MIME)) == 0)
        return 0;
    int rc = volume_gen_read_record(r->gen, row, at, bytes, r->trailer);
    if (rc != 0)
        return rc;
    size_t head_bytes = needle_encode_head(NEEDLE_V3, n, head);
    return needle_decode_split(NEEDLE_V3, bytes_of(head, head_bytes), bytes_of(r->trailer, bytes), n) != 0 ? DFS_ECORRUPT : 0;
}

static int visit_key(struct file_listing *l, const struct key_reader *r)
{
    uint8_t version = r->gen->version;
    struct needle_value value;
    struct needle n;

    epoch_online(r->epoch);
    int rc = volume_gen_find(r->gen, l->next_key, &value);
    epoch_offline(r->epoch);
    if (rc != 0 || value.deleted)
        return rc == DFS_ENOTFOUND ? 0 : rc;
    l->disk_bytes += min_u64(needle_record_bytes(version, value.size), RECORD_READ_BYTES);
    struct idx_row row = {l->next_key, value.offset, value.size};
    if (volume_gen_read_needle(r->gen, &row, r->trailer, &n) != 0)
        return DFS_ECORRUPT;
    uint64_t written_ns = version == NEEDLE_V3 ? n.append_at_ns : n.last_modified_s * SECOND_NS;
    bool is_filler = needle_is_filler(&(struct needle_header){n.cookie, n.key, n.body_bytes});
    if (is_filler || needle_expired(version, &n, cluster_clock_expiry_s()) || written_ns < l->since_ns ||
        (l->until_ns != 0 && written_ns >= l->until_ns))
        return 0;
    rc = volume_gen_has_stub(r->gen, row.offset) ? add_texts_from_shards(r, &row, &n) : 0;
    if (rc == 0)
        r->fn(r->arg, &n, written_ns);
    return rc;
}

static int visit_keys(struct file_listing *l, struct volume *v, const struct key_reader *r, uint32_t limit)
{
    for (; limit > 0 && l->next < l->count; limit--, l->next++) {
        int rc = replica_access_error(v); /* closing the volume waits for its readers */

        l->next_key = l->keys[l->next];
        if (rc != 0 || (rc = visit_key(l, r)) != 0)
            return rc;
        l->next_key += l->next_key < UINT64_MAX; /* the largest key completes the listing */
    }
    l->is_complete = l->next == l->count && !l->has_later_keys;
    return 0;
}

int file_listing_step(struct file_listing *l, uint32_t limit, file_listing_fn *fn, void *arg)
{
    int rc = l->next == l->count ? select_keys(l) : 0;
    struct volume *v = rc == 0 ? store_get(l->store, l->volume_id) : NULL;

    l->disk_bytes = 0;
    if (v == NULL)
        return rc != 0 ? rc : DFS_ENOVOLUME;
    struct key_reader r = {.gen = volume_gen_ref(v), .trailer = malloc(NEEDLE_TRAILER_MAX), .fn = fn, .arg = arg};
    if (r.gen == NULL || r.trailer == NULL) {
        rc = r.gen == NULL ? DFS_EUNAVAILABLE : DFS_ENOMEM;
    } else if (epoch_register(v->shared->epoch, &r.epoch) != 0) {
        rc = DFS_EBUSY;
    } else {
        epoch_offline(r.epoch);
        rc = visit_keys(l, v, &r, limit);
        epoch_unregister(v->shared->epoch, r.epoch);
    }
    free(r.trailer);
    volume_gen_unref(r.gen);
    volume_unref(v);
    return rc;
}

void file_listing_release(struct file_listing *l)
{
    free(l->keys);
    l->keys = NULL;
}
