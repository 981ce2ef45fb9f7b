/* Loads the digest state of a volume from its checkpoint, and replays the index entries after it. If the checkpoint does not
 * match the files, nothing is read: the digest is unknown, and there is no agreed watermark. */
#include "needle/err.h"
#include "net/sys/clock.h"
#include "volume/engine/digest/digest_state.h"
#include "volume/engine/files/version_table.h"
#include "volume/engine/open/volume_load.h"
#include "volume/engine/records/version_id.h"

struct replay {
    struct digest_state *digest_state; /* a scratch state */
    struct version_reader reader;
    struct version_table_reader table;
    struct needle_map *before; /* the keys of the new entries, with their records at the checkpoint; NULL = none had one */
    uint64_t live_count, now_ns;
};

static uint64_t plausible(uint64_t time_ns, uint64_t now_ns)
{
    return append_time_is_plausible(time_ns, now_ns) ? time_ns : now_ns;
}

static uint64_t entry_count_of(const struct load *l, uint64_t idx_bytes)
{
    return idx_bytes / idx_row_bytes(l->width_out);
}

/* ---- the entries after the checkpoint ---- */

/* After a bulk delete, the records that the new entries replace are all over the .dat. */
static int find_version(struct replay *r, const struct idx_row *row, struct version_id *out)
{
    struct version_entry entry;

    if (!version_table_read(&r->table, row, &entry))
        return version_read(&r->reader, row, out);
    *out = entry.id;
    return 0;
}

/* Of a key's new entries, only the live one adds to the digest. */
static int add_new(struct load *l, const struct idx_row *row, void *arg)
{
    struct replay *r = arg;
    struct needle_value value;
    struct version_id id;
    bool live = needle_map_get(r->reader.gen->map, row->key, &value) == 0 && !value.deleted &&
                value.offset.units8 == row->offset.units8;
    int rc = version_read(&r->reader, row, &id);

    if (rc != 0)
        return rc;
    digest_state_add(r->digest_state, row->key, l->sb.version == NEEDLE_V3 ? plausible(id.time_ns, r->now_ns) : r->now_ns,
                     live ? version_hash(&id, r->digest_state->kept.inherited_ns) : 0);
    r->live_count += live;
    return r->before == NULL ? 0 : needle_map_put(r->before, row->key, needle_offset_of(0), 0, NULL, NULL);
}

static int note_old(struct load *, const struct idx_row *row, void *arg)
{
    struct replay *r = arg;
    struct needle_value value;

    if (needle_map_get(r->before, row->key, &value) != 0)
        return 0;
    if (idx_row_deletes(row))
        return needle_map_put(r->before, row->key, needle_offset_of(0), 0, NULL, NULL);
    return needle_map_put(r->before, row->key, row->offset, row->size, NULL, NULL);
}

static int take_off_old(uint64_t key, const struct needle_value *old, void *arg)
{
    struct replay *r = arg;
    struct version_id id;
    int rc = find_version(r, &(struct idx_row){key, old->offset, old->size}, &id);

    if (rc != 0 || old->offset.units8 == 0 || needle_is_filler(&(struct needle_header){id.cookie, key, id.size}))
        return rc;
    digest_state_adjust(r->digest_state, digest_bucket_of(key), -version_hash(&id, r->digest_state->kept.inherited_ns));
    r->live_count--;
    return 0;
}

static int replay(struct load *l, const struct volume_gen *g, uint64_t live_count, struct digest_file *f)
{
    struct replay r = {.digest_state = digest_state_new(), .reader.gen = g, .table.gen = g, .live_count = f->live_count};
    uint64_t from = l->ckp.idx_bytes;
    int rc = 0;

    if (r.digest_state == NULL)
        return DFS_ENOMEM;
    r.now_ns = max_u64(clock_wall_ns(), f->kept.newest_ns);
    digest_state_begin(r.digest_state, &f->kept, entry_count_of(l, from));
    if (f->kept.summed && live_count != f->live_count + entry_count_of(l, l->idx_bytes - from))
        rc = needle_map_memory_new(NULL, l->width_out, 0, &r.before);
    if (rc == 0)
        rc = load_each_row(l, from, l->idx_bytes, add_new, &r);
    if (rc == 0 && r.before != NULL)
        rc = load_each_row(l, 0, from, note_old, &r);
    if (rc == 0 && r.before != NULL)
        rc = needle_map_each(r.before, false, take_off_old, &r);
    if (l->sb.version == NEEDLE_V3) /* the last record need not be the latest */
        l->last_append_ns = max_u64(l->last_append_ns, r.digest_state->kept.newest_ns);
    f->kept = r.digest_state->kept;
    f->live_count = r.live_count;
    needle_map_free(r.before);
    version_reader_release(&r.reader);
    version_table_reader_release(&r.table);
    digest_state_free(r.digest_state);
    return rc;
}

/* ---- validating the checkpoint ---- */

/* Used when the index differs from the one that `k` was computed from. */
static void keep_watermarks_only(const struct load *l, struct digest_persistent *k)
{
    uint64_t now_ns = clock_wall_ns();

    k->summed = false;
    k->in_order = false;
    k->marks.count = 0;
    k->meta_sums = (struct meta_sums){0};
    k->newest_ns = max_u64(k->newest_ns, max_u64(now_ns, plausible(l->last_append_ns, now_ns)));
}

static void begin_unknown(const struct load *l, struct digest_file *f)
{
    /* These files may lack tombstones: after a vacuum up to their mtime, and after a copy up to their last record. */
    uint64_t vacuumed_ns = l->sb.compact_revision != 0 ? (l->modified_s + 1) * NS_PER_S : 0;

    *f = (struct digest_file){.kept.forgot_ns = plausible(max_u64(l->last_append_ns, vacuumed_ns), clock_wall_ns())};
    l->v->digest_state->guessed_ns = f->kept.forgot_ns;
    l->v->digest_state->last_record_ns = l->last_append_ns;
    keep_watermarks_only(l, &f->kept);
}

static bool is_successor(const struct load *l, const struct volume_checkpoint *c, const struct digest_successor *successor)
{
    return successor->named && l->sb.compact_revision == (uint16_t)(c->revision + 1) && l->idx_bytes == successor->idx_bytes &&
           l->idx_crc == successor->idx_crc;
}

static void find_digest_state(struct load *l, const struct volume_gen *g, uint64_t live_count, struct digest_file *f)
{
    struct volume_checkpoint c;
    uint32_t end_crc;
    bool stored = volume_checkpoint_read_digest(l->v->base, &c, f) == 0;
    bool has_only_lost_records = stored && c.revision == l->sb.compact_revision && l->found_ckp.loss == LOSS_PROVEN;
    uint64_t forgot_at_most_ns = has_only_lost_records ? f->kept.forgot_ns : UINT64_MAX;
    bool fits = load_has_ckp(l) && l->idx_fd >= 0 && l->idx_bytes >= l->ckp.idx_bytes;

    if (fits && !stored && l->ckp.idx_bytes == 0 && l->ckp.revision == 0) /* the checkpoint of a new volume */
        *f = (struct digest_file){.kept.summed = true, .kept.in_order = true};
    else
        fits = fits && stored && volume_end_crc(g, c.dat_bytes, &end_crc) == 0 && end_crc == f->end_crc;
    if (!fits && !(stored && is_successor(l, &c, &f->successor)))
        begin_unknown(l, f);
    else if (!fits || (l->idx_bytes > l->ckp.idx_bytes && replay(l, g, live_count, f) != 0))
        keep_watermarks_only(l, &f->kept);
    /* With a later guess, a peer would take the lost records for deleted ones, and discard them too. */
    f->kept.forgot_ns = min_u64(f->kept.forgot_ns, forgot_at_most_ns);
    f->kept.summed &= f->live_count == live_count;
}

void load_digest_state(struct load *l, const struct volume_gen *g)
{
    struct needle_map_stats stats;
    struct digest_file f;
    uint64_t now_ns;

    needle_map_stats(g->map, &stats);
    find_digest_state(l, g, stats.live_count, &f);
    if (stats.live_count == 0) {
        memset(f.kept.buckets, 0, sizeof f.kept.buckets);
        f.kept.summed = true;
    }
    digest_state_begin(l->v->digest_state, &f.kept, entry_count_of(l, l->idx_bytes));
    now_ns = max_u64(clock_wall_ns(), max_u64(f.kept.newest_ns, f.kept.agreed_ns));
    digest_state_close(l->v->digest_state,
                       max_u64(now_ns, plausible(f.closed_ns, now_ns))); /* a wrong clock must not block writes for years */
}
