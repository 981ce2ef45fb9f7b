/* Merges versions from a peer replica into a volume: store_replica_merge(). A *peer* is another replica of the volume, and a
 * *tombstone* records a delete. The *writer* is the one thread that appends to the volumes of a data directory.
 *
 * A *version* is a record or a tombstone. The versions go through the writer's batches like any other write, and share their
 * scheduling, flushes and failures. The writer decides whether each wins against the local version (replica_rules.h). The calling
 * thread verifies the records first, and does the reads that would block the writer. It handles one *part* of the versions at a
 * time, in rounds:
 *   1. The caller queues the undecided versions, and waits until the writer has completed them all.
 *   2. The writer stores or rejects each version, or returns DFS_EAGAIN if it needs a lookup on the disk.
 *   3. The caller does those lookups: it verifies the local record, or searches the index for a tombstone. Then it goes back to 1.
 *
 * So DFS_EAGAIN in a write's rc means throughout this file that its version is undecided. */
#include <stdlib.h>

#include "needle/crc.h"
#include "needle/err.h"
#include "needle/order.h"
#include "net/sys/clock.h"
#include "volume/engine/append/replica_rules.h"
#include "volume/engine/append/volume_append.h"
#include "volume/engine/digest/digest_state.h"
#include "volume/engine/records/gen_read.h"
#include "volume/engine/records/stub_table.h"
#include "volume/engine/replica/replica_view.h"

/* The most versions in one part, which are passed to the writer at once. Clients' writes must wait behind them. */
#define PART_VERSIONS APPEND_BATCH_RECORDS_MAX
/* The most rounds for one part. The second round handles versions that needed a lookup; further rounds handle concurrent
 * changes. */
#define ROUNDS_MAX 5u

/* One call of store_replica_merge(), with the part that it is working on. */
struct merge {
    struct merge_call call;
    struct store *store;
    struct volume *volume;
    uint8_t version;
    uint64_t now_ns;
    struct merged *part;
    uint32_t count;
};

/* ---- from versions to writes ---- */

/* Decodes a peer's record into m->write, and notes whether it is intact. Returns DFS_ECORRUPT if the header does not fit the key
 * and the length. Any other corruption gives that error too, unless the caller has set `as_it_is` to accept a corrupt record. */
static int decode_record(uint8_t version, struct merged *m)
{
    const struct replica_version *v = m->version;
    struct needle *n = &m->write.meta;
    struct needle_header h;
    struct bytes data;
    const char *trail;

    if (v->record.n < NEEDLE_HEADER_BYTES)
        return DFS_ECORRUPT;
    needle_header_decode((const uint8_t *)v->record.p, &h);
    if (h.key != v->key || h.size > NEEDLE_BODY_MAX || needle_record_bytes(version, h.size) != v->record.n || needle_is_filler(&h))
        return DFS_ECORRUPT;
    if (needle_decode(version, v->record, n, &data) == 0) {
        m->intact = needle_verify(n, data) == 0;
    } else {
        trail = v->record.p + NEEDLE_HEADER_BYTES + h.size;
        *n = (struct needle){.cookie = h.cookie, .key = h.key, .body_bytes = h.size, .checksum = be32_get(trail),
                             .append_at_ns = version == NEEDLE_V3 ? be64_get(trail + NEEDLE_CHECKSUM_BYTES) : 0};
    }
    m->write.append_at_ns = n->append_at_ns;
    return m->intact || v->as_it_is ? 0 : DFS_ECORRUPT;
}

/* Turns a version into a write. The write's rc stays DFS_EAGAIN if it must go to the writer. A time that is implausibly far ahead
 * counts as the earliest possible one, so that corruption cannot make a version win. */
static void prepare(struct merge *g, struct merged *m, struct replica_version *v)
{
    *m = (struct merged){.call = &g->call, .version = v};
    m->write = (struct needle_write){
        .volume = g->volume,
        .fid = {.volume_id = g->volume->id, .key = v->key},
        .is_delete = v->record.n == 0,
        .append_at_ns = max_u64(g->version == NEEDLE_V3 ? v->time_ns : 0, TOMBSTONE_TIME_MIN_NS),
        .durability = DURABILITY_GROUP, /* flush before indexing, or after a crash a torn record could count as complete */
        .privileged = true,
        .reserve.kind = g->call.terms.has_shard_set ? CLAIM_CODED : CLAIM_NONE,
        .merged = m,
        .rc = v->rc,
    };
    if (v->rc == DFS_EAGAIN && !m->write.is_delete && decode_record(g->version, m) != 0)
        m->write.rc = DFS_ECORRUPT;
    if (!append_time_is_plausible(m->write.append_at_ns, g->now_ns))
        m->write.append_at_ns = TOMBSTONE_TIME_MIN_NS;
}

/* Chooses the last version of each key in v for merging, by setting its rc to DFS_EAGAIN. The others get DFS_EEXIST, and are
 * skipped. */
static int pick_last_versions(struct replica_version *v, uint32_t count)
{
    struct key_table seen = {0};
    int rc = 0;

    while (count-- > 0) {
        v[count].rc = key_table_get(&seen, v[count].key) == 0 ? DFS_EAGAIN : DFS_EEXIST;
        if (rc == 0)
            rc = key_table_set(&seen, v[count].key, 1);
    }
    key_table_clear(&seen);
    return rc;
}

/* ---- lookups for the writer ---- */

/* Returns whether the data of the local record at `pos` can be read, and matches its checksum. buf has CHUNK_BYTES. */
static bool data_verify(const struct volume_gen *gen, uint64_t pos, const struct needle *n, char *buf)
{
    uint32_t crc = 0;

    for (size_t at = 0, part; at < n->data_bytes; at += part) {
        part = n->data_bytes - at < CHUNK_BYTES ? n->data_bytes - at : CHUNK_BYTES;
        if (volume_gen_read(gen, buf, part, pos + needle_data_offset(gen->version) + at) != 0)
            return false;
        crc = crc32c(crc, buf, part);
    }
    return n->body_bytes == 0 || crc32c_matches(n->checksum, crc);
}

/* Verifies the local record that the writer asked about, and notes the result in m. The result names the record's offset and the
 * revision of the data file, so the writer can tell whether it still applies. */
static int look_at_old(const struct replica_view *view, struct merged *m)
{
    const struct needle_old *old = &m->write.old;
    struct idx_row row = {m->version->key, old->value.offset, old->value.size};
    struct needle n;
    char *buf;

    if (old->revision != view->gen->revision)
        return 0; /* a compaction has replaced the data file; the writer will ask again with the new offset */
    static_assert(CHUNK_BYTES >= NEEDLE_TRAILER_MAX, "one buffer serves for both");
    buf = malloc(CHUNK_BYTES);
    if (buf == NULL)
        return DFS_ENOMEM;
    m->old_intact = volume_gen_read_needle(view->gen, &row, (uint8_t *)buf, &n) == 0 &&
                    (volume_gen_has_stub(view->gen, row.offset) ||
                     data_verify(view->gen, needle_offset_bytes(row.offset), &n, buf));
    m->old_offset = row.offset;
    m->old_revision = old->revision;
    m->looked_at_old = true;
    free(buf);
    return 0;
}

static bool asks_for_tombstone(const struct merged *m)
{
    return m->write.rc == DFS_EAGAIN && !m->write.old.live;
}

/* Finds the times of the local tombstones that the writer asked about, with one scan of the index for the whole part. */
static int look_for_tombstones(struct merge *g, struct replica_view *view)
{
    struct key_time keys[PART_VERSIONS];
    uint64_t after_ns = UINT64_MAX;
    uint32_t count = 0;
    int rc;

    for (const struct merged *m = g->part; m < g->part + g->count; m++)
        if (asks_for_tombstone(m)) {
            keys[count++].key = m->version->key;
            after_ns = m->after_ns < after_ns ? m->after_ns : after_ns;
        }
    qsort(keys, count, sizeof *keys, order_by_u64);
    rc = replica_view_tombstones(view, after_ns, keys, count);
    for (struct merged *m = g->part; m < g->part + g->count && rc == 0; m++) {
        struct key_time wanted = {.key = m->version->key};
        const struct key_time *found = bsearch(&wanted, keys, count, sizeof *keys, order_by_u64);

        m->looked_for_tombstone = found != NULL;
        m->tombstone_ns = found != NULL ? found->time_ns : 0;
    }
    return rc;
}

/* Does all lookups that the writer requested in the last round. */
static int look_up(struct merge *g)
{
    struct replica_view view;
    int rc = replica_view_open(g->store, g->volume->id, &view);

    if (rc != 0)
        return rc;
    rc = look_for_tombstones(g, &view);
    for (struct merged *m = g->part; m < g->part + g->count && rc == 0; m++)
        if (m->write.rc == DFS_EAGAIN && m->write.old.live)
            rc = look_at_old(&view, m);
    replica_view_close(&view);
    return rc;
}

/* ---- through the writer ---- */

/* Checks on the writer thread that the merge may begin. If the replica is being *backfilled*, that is, filled from a peer, its own
 * versions up to yields_ns lose against the peer's. It therefore also rejects clients' writes up to that time from now on. */
static int begin_on_writer(struct volume *v, void *arg)
{
    struct merge *g = arg;
    int rc = replica_access_error(v);

    if (rc == 0)
        rc = replica_rules_check_terms(v, &g->call.terms);
    if (rc != 0)
        return rc;
    g->version = v->sb.version;
    if (digest_state_guard(v->digest_state).backfilling)
        digest_state_close(v->digest_state, g->call.terms.yields_ns);
    g->now_ns = max_u64(clock_wall_ns(), replica_rules_time_to_pass(v));
    return 0;
}

/* Puts the undecided writes of the part at the front of the volume's queue. This runs as one command, so that they form one
 * batch. */
static int queue_on_writer(struct volume *v, void *arg)
{
    struct merge *g = arg;
    int rc = atomic_load(&v->shared->stopping) ? DFS_EUNAVAILABLE : replica_access_error(v);

    for (uint32_t i = g->count; rc == 0 && i-- > 0;) {
        struct needle_write *w = &g->part[i].write;

        if (w->rc != DFS_EAGAIN)
            continue;
        w->old.looked = false;
        g->call.pending++;
        append_queue_write_next(w);
    }
    return rc;
}

/* Copies the results of the part's writes to their versions. Returns 0 if all versions are decided, and DFS_EAGAIN if some are not.
 * If a write has failed with an error other than DFS_EEXIST or DFS_ECORRUPT, returns that error, which ends the merge. */
static int state_of_part(const struct merge *g)
{
    int state = 0;

    for (uint32_t i = 0; i < g->count; i++) {
        int rc = g->part[i].version->rc = g->part[i].write.rc;

        if (rc != 0 && rc != DFS_EEXIST && rc != DFS_ECORRUPT && (state == 0 || state == DFS_EAGAIN))
            state = rc;
    }
    return state == DFS_EFULL ? DFS_ENOSPC : state;
}

/* Takes the part through the writer until all its versions are decided. Returns DFS_EBUSY if ROUNDS_MAX are not enough. */
static int merge_part(struct merge *g)
{
    int rc = state_of_part(g);

    for (uint32_t round = 0; rc == DFS_EAGAIN && round < ROUNDS_MAX; round++) {
        rc = round > 0 ? look_up(g) : 0;
        if (rc == 0)
            rc = volume_try_on_writer(g->volume, queue_on_writer, g);
        if (rc != 0)
            return rc;
        while (sem_wait(&g->call.completed) == -1)
            ;
        rc = state_of_part(g);
    }
    return rc == DFS_EAGAIN ? DFS_EBUSY : rc;
}

int store_replica_merge(struct store *s, uint32_t volume_id, const struct merge_terms *terms, struct replica_version *v,
                        uint32_t count)
{
    struct merge g = {.call.terms = *terms, .store = s, .volume = store_get(s, volume_id)};
    int rc = pick_last_versions(v, count);

    g.part = malloc((count < PART_VERSIONS ? count + 1 : PART_VERSIONS) * sizeof *g.part);
    if (g.volume == NULL || g.part == NULL)
        rc = g.volume == NULL ? DFS_ENOVOLUME : DFS_ENOMEM;
    if (rc == 0)
        rc = volume_try_on_writer(g.volume, begin_on_writer, &g);
    sem_init(&g.call.completed, 0, 0);
    for (uint32_t done = 0; done < count && rc == 0; done += g.count) {
        for (g.count = 0; g.count < PART_VERSIONS && done + g.count < count; g.count++)
            prepare(&g, &g.part[g.count], &v[done + g.count]);
        rc = merge_part(&g);
    }
    sem_destroy(&g.call.completed);
    free(g.part);
    volume_unref(g.volume);
    return rc;
}
