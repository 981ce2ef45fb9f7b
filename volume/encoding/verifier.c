/* The verifier.  It copies the catalog to a temporary file, and then reads all shards stripe by stripe, with a cursor in each data
 * shard.  A cursor checks the records that begin in its shard, so at the end it fetches the rest of its last record.  One stripe is
 * checked while the next one arrives. */
#include "volume/encoding/verifier.h"

#include <inttypes.h>
#include <stdlib.h>

#include "needle/erasure/stub.h"
#include "needle/err.h"
#include "volume/encoding/spool.h"

#define STUBS_PER_READ (STRIPE_PIECE_BYTES / STUB_BYTES)

struct catalog_entry {
    uint64_t offset; /* of the record; first, for spool_lower_bound() */
    uint8_t stub[STUB_BYTES];
};

struct cursor {
    uint64_t next, end; /* the catalog entries that it has yet to begin */
    uint64_t pos;       /* of the next byte of `stub`'s record in the content */
    uint64_t missing;   /* bytes of that record; 0 = the cursor is at no record */
    struct stub stub;
    struct catalog_entry entry;
    struct stub_builder builder;
    struct spool_window window;
};

struct verifier {
    struct coding_job *job;
    struct shard_manifest manifest;
    struct spool *catalog;
    struct erasure_coder coder;
    struct stripe stripes[2];
    uint8_t buffer[STRIPE_PIECE_BYTES];
    uint8_t parity[ERASURE_SHARDS_MAX - ERASURE_DATA_MIN][SHARD_BLOCK_BYTES];
    struct cursor cursors[]; /* one for each data shard */
};

/* ---- manifests ---- */

/* Whether the manifest has everything that the log and the replica know of the shard set. */
static bool is_expected(const struct shard_manifest *m, const struct shard_manifest *expected)
{
    return m->set_id == expected->set_id && m->volume_id == expected->volume_id &&
           strcmp(m->cluster_id, expected->cluster_id) == 0 && strcmp(m->collection, expected->collection) == 0 &&
           erasure_code_eq(m->geometry.code, expected->geometry.code) && m->geometry.shard_bytes == expected->geometry.shard_bytes;
}

static int check_manifest(struct verifier *v, unsigned shard, struct bytes stored)
{
    struct shard_manifest m;
    int rc = shard_manifest_decode(stored, &m);

    if (rc != 0)
        return coding_job_fail(v->job, rc == DFS_ENOMEM ? rc : DFS_ECORRUPT, "cannot decode the manifest of shard %u: %s", shard,
                               dfs_err_text(rc));
    if (shard == 0)
        v->manifest = m;
    else
        shard_manifest_release(&m);
    if (!is_expected(&m, &v->job->set) || !shard_manifest_same_set(&m, &v->manifest))
        return coding_job_fail(v->job, DFS_ECORRUPT, "shard %u belongs to another encoding", shard);
    if (m.shard != shard)
        return coding_job_fail(v->job, DFS_ECORRUPT, "the holder of shard %u has shard %u instead", shard, m.shard);
    return 0;
}

static int check_manifests(struct verifier *v)
{
    const struct shard_geometry *expected = &v->job->set.geometry;
    uint8_t *stored;
    int rc = 0;

    if (expected->shard_bytes > SHARD_CONTENT_MAX)
        return DFS_ECORRUPT;
    stored = malloc(shard_manifest_bytes(expected));
    if (stored == NULL)
        return DFS_ENOMEM;
    for (unsigned i = 0; i < erasure_code_shards(expected->code) && rc == 0; i++) {
        struct shard_call call = {.kind = SHARD_CALL_MANIFEST, .shard = i, .bytes = shard_manifest_bytes(expected), .buf = stored};

        rc = coding_job_run(v->job, &call, 1);
        if (rc == 0)
            rc = check_manifest(v, i, bytes_of(stored, call.bytes));
    }
    free(stored);
    return rc;
}

/* ---- catalog ---- */

/* Reads a range of the content into v->buffer.  The holders verify its blocks. */
static int read_content(struct verifier *v, uint64_t pos, size_t n)
{
    const struct shard_geometry *g = &v->manifest.geometry;
    struct shard_extent x = {0};
    int rc = v->job->progress(v->job->arg, 0, 0);

    for (size_t done = 0; done < n && rc == 0; done += x.bytes) {
        struct shard_call call = {.kind = SHARD_CALL_READ, .buf = v->buffer + done, .flags = SHARD_STORED};

        if (shard_locate(g, pos + done, n - done, &x) != 0)
            return DFS_ECORRUPT;
        call.shard = x.shard;
        call.offset = x.offset;
        call.bytes = x.bytes;
        rc = coding_job_run(v->job, &call, 1);
    }
    return rc;
}

static int copy_catalog(struct verifier *v)
{
    const struct shard_geometry *g = &v->manifest.geometry;
    struct catalog_entry entry = {0};
    struct stub stub = {0};

    for (uint64_t i = 0; i < g->stub_count; i++) {
        uint64_t last_key = stub.key;
        int rc = 0;

        if (i % STUBS_PER_READ == 0)
            rc = read_content(v, g->records_bytes + i * STUB_BYTES, min_u64(g->stub_count - i, STUBS_PER_READ) * STUB_BYTES);
        if (rc != 0)
            return rc;
        memcpy(entry.stub, v->buffer + i % STUBS_PER_READ * STUB_BYTES, STUB_BYTES);
        if (stub_decode(entry.stub, v->manifest.set_id, &stub) != 0)
            return coding_job_fail(v->job, DFS_ECORRUPT, "stub %" PRIu64 " of the catalog is corrupt", i);
        if ((i > 0 && stub.key <= last_key) || stub.content_offset != entry.offset)
            return coding_job_fail(v->job, DFS_ECORRUPT, "stub %" PRIu64 " of the catalog is out of order", i);
        rc = spool_append(v->catalog, &entry);
        if (rc != 0)
            return coding_job_check_temp(v->job, rc);
        entry.offset += stub_record_bytes(&stub);
    }
    if (entry.offset != g->records_bytes)
        return coding_job_fail(v->job, DFS_ECORRUPT, "the catalog lists %" PRIu64 " bytes of records instead of %" PRIu64,
                               entry.offset, g->records_bytes);
    return 0;
}

/* ---- records ---- */

static int place_cursors(struct verifier *v)
{
    const struct shard_geometry *g = &v->manifest.geometry;
    int rc = 0;

    for (unsigned i = 0; i < g->code.data && rc == 0; i++) {
        v->cursors[i].next = i > 0 ? v->cursors[i - 1].end : 0;
        rc = spool_lower_bound(v->catalog, (i + 1) * g->shard_bytes, &v->cursors[i].end);
    }
    return coding_job_check_temp(v->job, rc);
}

static int begin_record(struct verifier *v, struct cursor *c)
{
    int rc = spool_get(v->catalog, &c->window, c->next++, &c->entry);

    if (rc == 0)
        rc = stub_decode(c->entry.stub, v->manifest.set_id, &c->stub);
    if (rc != 0)
        return coding_job_check_temp(v->job, rc);
    c->pos = c->stub.content_offset;
    c->missing = stub_record_bytes(&c->stub);
    stub_builder_begin(&c->builder, c->stub.body_bytes);
    return 0;
}

static int end_record(struct verifier *v, const struct cursor *c)
{
    uint8_t encoded[STUB_BYTES];
    struct stub stub;

    if (stub_builder_end(&c->builder, c->stub.content_offset, &stub) != 0)
        return coding_job_fail(v->job, DFS_ECORRUPT, "the record of key %" PRIx64 " is corrupt", c->stub.key);
    stub_encode(&stub, v->manifest.set_id, encoded);
    if (memcmp(encoded, c->entry.stub, STUB_BYTES) != 0)
        return coding_job_fail(v->job, DFS_ECORRUPT, "the record of key %" PRIx64 " differs from its stub", c->stub.key);
    return 0;
}

/* Shows the cursor the content's bytes from `pos` on.  Successive calls must leave no gap. */
static int check_records(struct verifier *v, struct cursor *c, uint64_t pos, const uint8_t *data, size_t bytes)
{
    int rc = 0;

    while (rc == 0 && (c->missing > 0 ? c->pos >= pos && c->pos < pos + bytes : c->next < c->end)) {
        size_t n = (size_t)min_u64(c->missing, pos + bytes - c->pos);

        if (c->missing == 0) {
            rc = begin_record(v, c);
            continue;
        }
        stub_builder_add(&c->builder, bytes_of(data + (c->pos - pos), n));
        c->pos += n;
        c->missing -= n;
        if (c->missing == 0)
            rc = end_record(v, c);
    }
    return rc;
}

static int finish_records(struct verifier *v)
{
    int rc = 0;

    for (unsigned i = 0; i < v->manifest.geometry.code.data; i++)
        for (struct cursor *c = &v->cursors[i]; rc == 0 && c->missing > 0;) {
            size_t n = (size_t)min_u64(c->missing, sizeof v->buffer);

            rc = read_content(v, c->pos, n);
            if (rc == 0)
                rc = check_records(v, c, c->pos, v->buffer, n);
        }
    return rc;
}

/* ---- stripes ---- */

/* Makes all checks of the blocks at one offset of the stripe, while they are in the processor's cache. */
static int check_blocks(struct verifier *v, const struct stripe *s, size_t at)
{
    const struct shard_geometry *g = &v->manifest.geometry;
    unsigned k = g->code.data, count = erasure_code_shards(g->code);
    uint64_t block = (s->offset + at) / SHARD_BLOCK_BYTES;
    uint8_t *blocks[ERASURE_SHARDS_MAX];
    int rc = 0;

    for (unsigned i = 0; i < count && rc == 0; i++) {
        if (!shard_manifest_block_matches(&v->manifest, i, block, s->pieces[i] + at))
            return coding_job_fail(v->job, DFS_ECORRUPT, "block %" PRIu64 " of shard %u is corrupt", block, i);
        blocks[i] = i < k ? s->pieces[i] + at : v->parity[i - k];
        if (i < k)
            rc = check_records(v, &v->cursors[i], i * g->shard_bytes + s->offset + at, blocks[i], SHARD_BLOCK_BYTES);
    }
    if (rc != 0)
        return rc;
    erasure_coder_run(&v->coder, blocks, SHARD_BLOCK_BYTES);
    for (unsigned i = k; i < count; i++)
        if (memcmp(v->parity[i - k], s->pieces[i] + at, SHARD_BLOCK_BYTES) != 0)
            return coding_job_fail(v->job, DFS_ECORRUPT, "block %" PRIu64 " of shard %u is not the parity of the data", block, i);
    return 0;
}

static struct stripe *stripe_at(struct verifier *v, uint64_t offset)
{
    return &v->stripes[offset / STRIPE_PIECE_BYTES % 2];
}

static int fetch_stripe(struct verifier *v, uint64_t offset)
{
    const struct shard_geometry *g = &v->manifest.geometry;
    struct stripe *s = stripe_at(v, offset);
    int rc = v->job->progress(v->job->arg, erasure_code_shards(g->code) * offset, erasure_code_shards(g->code) * g->shard_bytes);

    stripe_seek(s, g, offset, SHARD_CALL_READ, SHARD_STORED | SHARD_UNVERIFIED);
    return rc != 0 ? rc : coding_job_start(v->job, s->calls, erasure_code_shards(g->code));
}

static int check_stripes(struct verifier *v)
{
    uint64_t shard_bytes = v->manifest.geometry.shard_bytes;
    int rc = fetch_stripe(v, 0);

    for (uint64_t offset = 0; offset < shard_bytes && rc == 0; offset += STRIPE_PIECE_BYTES) {
        const struct stripe *s = stripe_at(v, offset);

        rc = coding_job_wait(v->job);
        if (rc == 0 && offset + s->bytes < shard_bytes)
            rc = fetch_stripe(v, offset + s->bytes);
        for (size_t at = 0; at < s->bytes && rc == 0; at += SHARD_BLOCK_BYTES)
            rc = check_blocks(v, s, at);
    }
    (void)coding_job_wait(v->job); /* calls are still running only after an error */
    return rc;
}

int verifier_run(struct coding_job *job)
{
    struct verifier *v = calloc(1, sizeof *v + job->set.geometry.code.data * sizeof *v->cursors);
    int rc;

    if (v == NULL)
        return DFS_ENOMEM;
    v->job = job;
    erasure_coder_init_parity(&v->coder, job->set.geometry.code);
    rc = check_manifests(v);
    if (rc == 0)
        rc = coding_job_check_temp(job, spool_new(job->temp_dir, sizeof(struct catalog_entry), &v->catalog));
    if (rc == 0)
        rc = copy_catalog(v);
    if (rc == 0)
        rc = place_cursors(v);
    if (rc == 0)
        rc = stripe_init(&v->stripes[0], &v->manifest.geometry);
    if (rc == 0)
        rc = stripe_init(&v->stripes[1], &v->manifest.geometry);
    if (rc == 0)
        rc = check_stripes(v);
    if (rc == 0)
        rc = finish_records(v);
    stripe_release(&v->stripes[1]);
    stripe_release(&v->stripes[0]);
    spool_free(v->catalog);
    shard_manifest_release(&v->manifest);
    free(v);
    return rc;
}
