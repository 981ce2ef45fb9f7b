/* Turns records into stubs, and stubs into records, for the new files of a conversion. */
#include "volume/engine/vacuum/convert_copy.h"

#include <inttypes.h>
#include <stdlib.h>

#include "needle/crc.h"
#include "needle/err.h"
#include "net/clock/cluster_clock.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"
#include "volume/engine/digest/digest_state.h"
#include "volume/engine/injected_bugs.h"
#include "volume/engine/raw/index_check.h"
#include "volume/engine/records/content.h"

/* A record that begins this close after the previous one is likely to be followed by more. */
#define NEAR_BYTES (64u << 10)

/* Finds the key's live record, unless that is newer than the conversion: catching up copies those. DFS_ENOTFOUND. */
static int find_live(struct vacuum *vacuum, uint64_t key, struct idx_row *out)
{
    struct needle_value value;

    epoch_online(vacuum->epoch);
    int rc = volume_gen_find(vacuum->gen, key, &value);
    epoch_offline(vacuum->epoch);
    if (rc != 0 || value.deleted || needle_offset_bytes(value.offset) >= vacuum->dat_end)
        return rc != 0 ? rc : DFS_ENOTFOUND;
    *out = (struct idx_row){key, value.offset, value.size};
    return 0;
}

static bool is_same_version(const struct vacuum *vacuum, const struct version_id *id, const struct needle *n)
{
    struct version_id other = version_id_of(NEEDLE_V3, n);

    if (INJECTED(BUG_STUBS_OLD_VERSION))
        return true;
    return id->key == other.key && id->cookie == other.cookie && id->checksum == other.checksum &&
           version_hash(id, vacuum->inherited_ns) == version_hash(&other, vacuum->inherited_ns);
}

/* Indexes what has just been written to the new .dat from `pos` on. */
static int add_entry(struct vacuum *vacuum, uint64_t key, uint64_t pos, uint32_t size)
{
    struct idx_row row = {key, needle_offset_of(pos), size};
    int rc = vacuum_put_row(vacuum, &row);

    return rc == 0 ? needle_map_put(vacuum->map, key, row.offset, size, NULL, NULL) : rc;
}

/* ---- the new table ---- */

/* An expired record is left to the later steps, which drop it if they may. */
static int replica_has(struct vacuum *vacuum, const struct stub *stub, bool *has)
{
    struct needle n = stub_needle(stub);
    uint64_t read_before = vacuum->reader.read_bytes;
    struct version_id id;
    struct idx_row live;
    int rc = find_live(vacuum, stub->key, &live);

    if (rc == 0)
        rc = version_read(&vacuum->reader, &live, &id);
    *has = rc == 0 && is_same_version(vacuum, &id, &n) && !needle_expired(NEEDLE_V3, &n, cluster_clock_expiry_s());
    if (rc != 0)
        return rc == DFS_ENOTFOUND ? 0 : rc;
    return vacuum->reader.read_bytes != read_before ? vacuum_breathe(vacuum, vacuum->reader.read_bytes - read_before) : 0;
}

static int put_stub(struct vacuum *vacuum, const struct stub *stub, const uint8_t *encoded)
{
    uint64_t pos = vacuum->dat_bytes;
    int rc = vacuum_put_bytes(vacuum, encoded, STUB_BYTES);

    vacuum->saved_bytes += stub_saved_bytes(stub->body_bytes);
    if (append_time_is_plausible(stub->append_at_ns, clock_wall_ns()))
        vacuum->newest_stub_ns = max_u64(vacuum->newest_stub_ns, stub->append_at_ns);
    return rc == 0 ? add_entry(vacuum, stub->key, pos, stub->body_bytes) : rc;
}

/* The stubs that are offered for the new table. */
struct offer {
    struct stub_page page;
    struct catalog_extent catalog; /* unless they come from a peer */
    uint64_t count, last_key;      /* so far */
};

static int read_catalog_page(struct vacuum *vacuum, struct offer *o)
{
    struct stub_page *page = &o->page;
    uint64_t first = page->position;

    page->count = (uint32_t)min_u64(o->catalog.stub_count - first, STUB_PAGE_MAX);
    page->position = first + page->count < o->catalog.stub_count ? first + page->count : 0;
    return content_read(vacuum->volume->shared, page->shard_set, o->catalog.offset + first * STUB_BYTES,
                        (size_t)page->count * STUB_BYTES, page->stubs);
}

static int take_page(struct vacuum *vacuum, struct offer *o)
{
    int rc = 0;

    for (size_t i = 0; i < o->page.count && rc == 0; i++) {
        const uint8_t *encoded = o->page.stubs + i * STUB_BYTES;
        bool is_wanted = true;
        struct stub stub;

        if (stub_decode(encoded, o->page.shard_set, &stub) != 0 || (o->count++ > 0 && stub.key <= o->last_key))
            return DFS_ECORRUPT;
        o->last_key = stub.key;
        if (!vacuum_seeds(vacuum))
            rc = stub.content_offset + stub_record_bytes(&stub) > o->catalog.offset ? DFS_ECORRUPT
                                                                                    : replica_has(vacuum, &stub, &is_wanted);
        if (rc == 0 && is_wanted)
            rc = put_stub(vacuum, &stub, encoded);
    }
    return rc;
}

static int take_all(struct vacuum *vacuum, struct offer *o)
{
    const struct conversion *c = vacuum->conversion;
    int rc = c->seed != NULL ? 0 : content_locate_catalog(vacuum->volume, c->shard_set, &o->catalog);

    for (bool more = true; more && rc == 0; more = o->page.position != 0) {
        rc = c->seed != NULL ? c->seed(c->arg, &o->page) : read_catalog_page(vacuum, o);
        if (rc == 0)
            rc = take_page(vacuum, o);
    }
    return rc;
}

int convert_write_table(struct vacuum *vacuum)
{
    struct offer o = {.page.shard_set = vacuum->conversion->shard_set};
    uint8_t head[SUPERBLOCK_CODED_BYTES];

    if (o.page.shard_set == 0)
        return 0;
    o.page.stubs = malloc(STUB_PAGE_MAX * STUB_BYTES);
    int rc = o.page.stubs != NULL ? take_all(vacuum, &o) : DFS_ENOMEM;

    free(o.page.stubs);
    if (rc != 0)
        return rc;
    superblock_set_coded(&vacuum->sb, vacuum->conversion->shard_set, vacuum->dat_bytes - stub_table_pos(0));
    superblock_encode_coded(&vacuum->sb, head);
    return disk_write(vacuum->dat_fd, head, sizeof head, 0);
}

/* ---- the old table ---- */

struct expansion {
    struct vacuum *run;
    uint64_t records_end; /* of the old shard set's content; 0 = unknown, so nothing is read ahead */
    char *window;         /* of that content */
    uint64_t window_pos, window_end, last_end;
    uint64_t measured_bytes;
    struct stub stub;    /* the one that is being expanded */
    uint32_t body_bytes; /* of the record that was stored for it */
    int put_rc;          /* a failure of the conversion itself, which no other source can help */
};

/* A failure to read ahead is no error, because the bad block may belong to another record. */
static int move_window(struct expansion *e, uint64_t pos, size_t n)
{
    const struct volume_gen *g = e->run->gen;
    bool is_near = pos >= e->last_end && pos - e->last_end <= NEAR_BYTES && pos < e->records_end;
    size_t ahead = is_near ? (size_t)min_u64(e->records_end - pos, VACUUM_BUF_BYTES) : 0;
    int rc = 0;

    e->window_pos = e->window_end = pos;
    if (ahead > n && content_read(g->volume->shared, g->shard_set, pos, ahead, e->window) == 0)
        n = ahead;
    else
        rc = content_read(g->volume->shared, g->shard_set, pos, n, e->window);
    if (rc != 0)
        return rc;
    e->window_end = pos + n;
    return e->put_rc = vacuum_breathe(e->run, n);
}

static int put_from_shards(struct expansion *e)
{
    uint64_t pos = e->stub.content_offset, end = pos + stub_record_bytes(&e->stub);
    uint32_t crc = 0;

    for (size_t n; pos < end; pos += n) {
        n = (size_t)min_u64(end - pos, VACUUM_BUF_BYTES);
        int rc = pos < e->window_pos || pos + n > e->window_end ? move_window(e, pos, n) : 0;

        if (rc != 0)
            return rc;
        const char *piece = e->window + (pos - e->window_pos);

        crc = crc32c(crc, piece, n);
        e->last_end = pos + n;
        e->put_rc = vacuum_put_bytes(e->run, piece, n);
        if (e->put_rc != 0)
            return e->put_rc;
    }
    e->body_bytes = e->stub.body_bytes;
    return crc == e->stub.record_crc ? 0 : DFS_ECORRUPT;
}

static int put_from_peer(void *arg, struct bytes record)
{
    struct expansion *e = arg;
    struct needle own = stub_needle(&e->stub), theirs;
    struct version_id id = version_id_of(NEEDLE_V3, &own);
    struct bytes data;

    if (needle_decode(NEEDLE_V3, record, &theirs, &data) != 0 || record.n != needle_record_bytes(NEEDLE_V3, theirs.body_bytes) ||
        !is_same_version(e->run, &id, &theirs) || needle_verify(&theirs, data) != 0)
        return DFS_ENOTFOUND;
    e->body_bytes = theirs.body_bytes;
    for (size_t at = 0; at < record.n && e->put_rc == 0; at += VACUUM_BUF_BYTES)
        e->put_rc = vacuum_put_bytes(e->run, record.p + at, (size_t)min_u64(record.n - at, VACUUM_BUF_BYTES));
    if (e->put_rc == 0)
        e->put_rc = vacuum_breathe(e->run, record.n);
    return 0;
}

static int put_whole(struct expansion *e)
{
    struct vacuum *vacuum = e->run;
    const struct conversion *c = vacuum->conversion;
    uint64_t pos = vacuum->dat_bytes;
    int rc = put_from_shards(e);

    if (rc != 0 && e->put_rc == 0 && c->fetch != NULL) {
        e->put_rc = vacuum_copy_rewind(vacuum, pos);
        if (e->put_rc == 0 && c->fetch(c->arg, e->stub.key, put_from_peer, e) == 0)
            rc = 0;
    }
    if (e->put_rc != 0)
        return e->put_rc;
    if (rc != 0) {
        log_warning("conversion of '%s': neither the shards nor a peer replica can supply the record of key %" PRIx64 ": %s",
                    vacuum->volume->base, e->stub.key, dfs_err_text(rc));
        return rc;
    }
    return add_entry(vacuum, e->stub.key, pos, e->body_bytes);
}

/* Stores the live entry of a stub of the old table that the new one lacks. DFS_ENOTFOUND for any other stub. */
static int find_expandable(struct vacuum *vacuum, const struct idx_row *row, struct idx_row *live)
{
    struct needle_value copied;
    int rc = find_live(vacuum, row->key, live);

    if (rc != 0)
        return rc;
    if (live->offset.units8 != row->offset.units8 || !volume_gen_has_stub(vacuum->gen, live->offset))
        return DFS_ENOTFOUND;
    rc = needle_map_get(vacuum->map, row->key, &copied);
    return rc == 0 ? DFS_ENOTFOUND : rc == DFS_ENOTFOUND ? 0 : rc;
}

static int each_old_stub(struct expansion *e, int (*fn)(void *arg, const struct idx_row *row))
{
    const struct vacuum *vacuum = e->run;
    unsigned width = vacuum->volume->offset_width;

    return idx_file_each(vacuum->idx_in, width, 0, vacuum->gen->table_bytes / STUB_BYTES * idx_row_bytes(width), fn, e);
}

static int measure_entry(void *arg, const struct idx_row *row)
{
    struct expansion *e = arg;
    struct idx_row live;
    int rc = find_expandable(e->run, row, &live);

    if (rc == 0)
        e->measured_bytes += needle_record_bytes(NEEDLE_V3, live.size);
    return rc == DFS_ENOTFOUND ? 0 : rc;
}

int convert_measure_expansion(struct vacuum *vacuum, uint64_t *bytes)
{
    struct expansion e = {.run = vacuum};
    int rc = each_old_stub(&e, measure_entry);

    if (rc == 0)
        *bytes = e.measured_bytes;
    return rc;
}

static int expand_entry(void *arg, const struct idx_row *row)
{
    struct expansion *e = arg;
    struct vacuum *vacuum = e->run;
    struct idx_row live;
    int rc = find_expandable(vacuum, row, &live);

    if (rc != 0)
        return rc == DFS_ENOTFOUND ? 0 : rc;
    rc = volume_gen_read_stub(vacuum->gen, &live, false, &e->stub);
    if (rc != 0)
        return rc;
    struct needle n = stub_needle(&e->stub);

    if (vacuum_let_expire(vacuum, &n))
        return needle_map_put(vacuum->dropped, live.key, live.offset, live.size, NULL, NULL);
    return put_whole(e);
}

int convert_expand_stubs(struct vacuum *vacuum)
{
    struct expansion e = {.run = vacuum};
    struct catalog_extent catalog;

    if (vacuum->gen->table_bytes == 0)
        return 0;
    e.window = malloc(VACUUM_BUF_BYTES);
    if (e.window == NULL)
        return DFS_ENOMEM;
    if (content_locate_catalog(vacuum->volume, vacuum->gen->shard_set, &catalog) == 0)
        e.records_end = catalog.offset;
    int rc = each_old_stub(&e, expand_entry);

    free(e.window);
    return rc;
}
