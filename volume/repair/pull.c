/* Verifies fetched records and merges them into the local replica, and handles corrupt and expired ones. */
#include "volume/repair/pull.h"

#include <inttypes.h>
#include <stdlib.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/clock/cluster_clock.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"
#include "volume/maintenance/scrub.h"
#include "volume/repair/fetch.h"

struct pull {
    struct pair *pair;
    struct merge_terms terms;
    uint64_t now_s; /* files expired by then are dropped; 0 in a backfill, which copies its source exactly */
    struct replica_version *versions;
};

static int merge(struct pull *u, struct replica_version *versions, uint32_t count)
{
    struct pair *p = u->pair;
    uint64_t before = p->stored;

    if (count == 0)
        return 0;
    int rc = store_replica_merge(p->store, p->id, &u->terms, versions, count);
    if (rc == DFS_ESTALE)
        return pair_fail(p, DFS_EAGAIN, "the replica set or its agreed watermark has changed");
    if (rc != 0)
        return pair_fail(p, rc == DFS_ECORRUPT ? DFS_EIO : rc, "cannot store the records from %s: %s", pair_url(p),
                         dfs_err_text(rc));
    for (uint32_t i = 0; i < count; i++) {
        if (versions[i].rc == 0) {
            p->stored++;
            p->done_bytes += versions[i].record.n;
        } else if (versions[i].rc != DFS_EEXIST) {
            p->unfit_key = versions[i].key;
        }
    }
    metric_add(&p->repairer->versions, p->stored - before);
    if (p->view.role == SET_BACKFILLING)
        sets_report_progress(p->repairer->deps.sets, p->id, min_u64(p->done_bytes, p->total_bytes), p->total_bytes);
    return 0;
}

/* ---- a record that is corrupt on the peer ---- */

struct rescue {
    struct pull *pull;
    const struct replica_entry *row;
    uint32_t checksum; /* this and time_ns are as found in the corrupt record */
    uint64_t time_ns;
    int rc;
};

static void read_ends(uint8_t version, uint32_t size, struct bytes record, uint32_t *checksum, uint64_t *time_ns)
{
    const char *at = record.p + NEEDLE_HEADER_BYTES + size;

    *checksum = be32_get(at);
    *time_ns = version == NEEDLE_V3 ? be64_get(at + NEEDLE_CHECKSUM_BYTES) : 0;
}

/* Either the checksum or the timestamp may be damaged, so a match of one of them identifies the version. */
static bool is_that_version(const struct rescue *r, uint32_t size, uint32_t checksum, uint64_t time_ns)
{
    return size == r->row->size && (checksum == r->checksum || (time_ns != 0 && time_ns == r->time_ns));
}

/* If the corrupt record has no plausible timestamp, any record of the same size is accepted, and the digests decide. */
static int use_intact(void *arg, struct bytes record)
{
    struct rescue *r = arg;
    struct replica_version version = {.key = r->row->key, .record = record};
    uint32_t checksum;
    uint64_t time_ns;

    if (record.n != needle_record_bytes(r->pull->pair->version, r->row->size))
        return DFS_ENOTFOUND;
    read_ends(r->pull->pair->version, r->row->size, record, &checksum, &time_ns);
    if (repair_time_likely(r->time_ns) && !is_that_version(r, r->row->size, checksum, time_ns))
        return DFS_ENOTFOUND;
    r->rc = merge(r->pull, &version, 1);
    return 0;
}

/* The header gets the key and size of the index entry, or a scan could not find the records that follow. */
static int merge_as_it_is(struct pull *u, const struct replica_entry *row, struct bytes record)
{
    struct needle_header header = {.cookie = be32_get(record.p), .key = row->key, .size = row->size};
    uint8_t *copy = malloc(record.n);
    struct replica_version version = {.key = row->key, .record = {(const char *)copy, record.n}, .as_it_is = true};

    if (copy == NULL)
        return DFS_ENOMEM;
    memcpy(copy, record.p, record.n);
    needle_header_encode(&header, copy);
    int rc = merge(u, &version, 1);
    free(copy);
    return rc;
}

static int keep_corrupt(struct rescue *r, struct bytes record)
{
    struct pair *p = r->pull->pair;
    struct replica_entry mine = {.key = r->row->key};
    struct entry_page page = {.volume_id = p->id, .count = 1, .entries = &mine};
    int rc = store_entries_find(p->store, false, &page);

    if (rc != 0 || (mine.kind == ENTRY_LIVE && is_that_version(r, mine.size, mine.checksum, mine.time_ns)))
        return rc; /* the local record may be the last intact one */
    /* It is counted first, because a backfill that resumes after a crash does not fetch the record again. */
    rc = scrub_begin_corrupt_copy(p->repairer->deps.scrub, p->id, mine.key);
    if (rc != 0)
        return pair_fail(p, rc, "cannot save the scrub state before copying a corrupt record: %s", dfs_err_text(rc));
    rc = merge_as_it_is(r->pull, r->row, record);
    scrub_end_corrupt_copy(p->repairer->deps.scrub, p->id);
    if (rc != 0)
        return rc;
    log_error("volume %u: the record of key %" PRIx64 " is corrupt on %s, and no peer has it intact; it is copied unchanged", p->id,
              mine.key, pair_url(p));
    return 0;
}

static int rescue(struct pull *u, const struct replica_entry *row, struct bytes record)
{
    struct pair *p = u->pair;
    struct rescue r = {.pull = u, .row = row};

    if (record.n > 0)
        read_ends(p->version, row->size, record, &r.checksum, &r.time_ns);
    int rc = fetch_intact_record(p, p->peer, row->key, use_intact, &r);
    if (rc != DFS_ENOTFOUND)
        return rc != 0 ? rc : r.rc;
    if (record.n > 0 && stamp_is_credible(r.time_ns))
        return keep_corrupt(&r, record);
    p->unfit_key = row->key;
    return 0;
}

/* ---- all other records ---- */

/* The next pass sends this tombstone to the peer. So only the peer decides what has expired, by the earlier of the two clocks. */
static struct replica_version end_of_life(struct pair *p, uint64_t key, uint64_t time_ns)
{
    p->expired++;
    return (struct replica_version){.key = key, .time_ns = time_ns + 1};
}

/* The engine lets the repair of a journal's volume use the reserve. While puts can do without this replica, its backfill would only
 * fill the reserve with new data. A coded volume is different: no re-encode frees its garbage until this replica is in sync. */
static bool must_spare_reserve(const struct pair *p)
{
    struct volume_facts v;

    if (p->view.role != SET_BACKFILLING || p->view.is_coded || !store_volume_facts(p->store, p->id, &v) ||
        (v.no_write & VOLUME_DISK_LOW) == 0)
        return false;
    return p->view.full >= min_replicas_required(p->view.min_replicas, p->view.replicas != 0 ? p->view.replicas : v.copies);
}

static int store_fetched(void *arg, const struct replica_entry *rows, uint32_t count, struct bytes records)
{
    struct pull *u = arg;
    struct pair *p = u->pair;
    uint32_t ready = 0;
    size_t at = 0;
    int rc = 0;

    if (records.n > 0 && must_spare_reserve(p))
        return pair_fail(p, DFS_ENOSPC, "its directory is low on space");
    for (const struct replica_entry *row = rows; row < rows + count && rc == 0; row++) {
        struct bytes record = BYTES_NONE;
        struct needle n;

        if (row->kind == ENTRY_ABSENT) /* deleted in the meantime, here too */
            continue;
        if (row->kind == ENTRY_LIVE)
            record = bytes_of(records.p + at, needle_record_bytes(p->version, row->size));
        at += record.n;
        if (row->kind == ENTRY_EXPIRED && u->now_s != 0 && stamp_is_credible(row->time_ns))
            u->versions[ready++] = end_of_life(p, row->key, row->time_ns);
        else if (!fetch_is_intact(p->version, row, record, &n))
            rc = rescue(u, row, record);
        else
            u->versions[ready++] = (struct replica_version){.key = row->key, .record = record};
    }
    return rc == 0 ? merge(u, u->versions, ready) : rc;
}

static int pull_on_terms(struct pull *u, struct replica_entry *rows, uint32_t count)
{
    uint32_t live = 0, dead = 0;

    for (uint32_t i = 0; i < count; i++) {
        CHECK(rows[i].kind != ENTRY_ABSENT ||
              u->pair->view.role == SET_BACKFILLING); /* an in-sync member keeps what a peer merely lacks */
        if (rows[i].kind == ENTRY_ABSENT || rows[i].kind == ENTRY_TOMBSTONE)
            u->versions[dead++] = (struct replica_version){.key = rows[i].key, .time_ns = rows[i].time_ns};
        else
            rows[live++] = rows[i];
    }
    int rc = merge(u, u->versions, dead);
    if (rc != 0 || u->pair->out_of_space)
        return rc;
    rc = fetch_records(u->pair, rows, live, u->now_s, store_fetched, u);
    /* The deletes that follow may be what frees the space. */
    u->pair->out_of_space = rc == DFS_ENOSPC && u->pair->view.role == SET_BACKFILLING;
    return u->pair->out_of_space ? 0 : rc;
}

static int pull(struct pair *p, struct replica_entry *rows, uint32_t count, uint64_t yields_ns)
{
    bool backfilling = p->view.role == SET_BACKFILLING, timeless = p->version != NEEDLE_V3;
    struct pull u = {.pair = p, .now_s = backfilling || timeless ? 0 : cluster_clock_expiry_s()};
    struct replica_facts facts;

    if (count == 0)
        return 0;
    CHECK(p->watermark_ns != 0);
    atomic_fetch_add(&p->repair_volume->repairing_threads, 1);
    u.versions = calloc(count, sizeof *u.versions);
    int rc = u.versions == NULL ? DFS_ENOMEM : store_replica_facts(p->store, p->id, &facts);
    if (rc == 0) {
        u.terms = (struct merge_terms){p->view.generation, facts.agreed_ns, yields_ns, p->view.is_coded};
        rc = pull_on_terms(&u, rows, count);
    }
    free(u.versions);
    atomic_fetch_sub(&p->repair_volume->repairing_threads, 1);
    return rc;
}

int pull_versions(struct pair *p, struct replica_entry *rows, uint32_t count)
{
    return pull(p, rows, count, p->view.role == SET_BACKFILLING || p->version != NEEDLE_V3 ? p->watermark_ns : 0);
}

int pull_over_torn(struct pair *p, struct replica_entry row)
{
    log_warning("volume %u: key %" PRIx64 " has a different cookie on %s, possibly after a power cut; using the peer's", p->id,
                row.key, pair_url(p));
    return pull(p, &row, 1, row.time_ns);
}
