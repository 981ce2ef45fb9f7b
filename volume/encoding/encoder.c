/* The encoder's second pass: it assembles the planned content stripe by stripe, computes the parity, and sends both to the holders.
 * One stripe is assembled while the previous one is sent.  The records are not verified again, because the verifier compares them
 * with the stubs of the first pass. */
#include "volume/encoding/encoder.h"

#include <stdlib.h>

#include "needle/check.h"
#include "needle/crc.h"
#include "needle/err.h"
#include "volume/encoding/gather.h"

static_assert(STRIPE_PIECE_BYTES <= GATHER_READ_MAX &&
                   STRIPE_PIECE_BYTES / (STUB_WHOLE_RECORD_MAX + NEEDLE_ALIGN) + 2 <= GATHER_RANGES_MAX,
               "one gather can fill a piece");

struct encoder {
    struct coding_job *job;
    const struct encode_source *source;
    struct spool *plan;
    struct spool_window window;
    struct gather gathers[2]; /* by planned_record.in_shards */
    struct erasure_coder coder;
    struct stripe stripes[2];
};

static int get_planned(struct encoder *e, uint64_t index, struct planned_record *out)
{
    return coding_job_check_temp(e->job, spool_get(e->plan, &e->window, index, out));
}

/* Reads the content's bytes [from, to), which are all in records. */
static int read_records(struct encoder *e, uint64_t from, uint64_t to, uint8_t *out)
{
    uint64_t index = 0, failed_key;
    int rc = coding_job_check_temp(e->job, spool_lower_bound(e->plan, from + 1, &index));

    for (uint64_t pos = from; pos < to && rc == 0; index++) {
        struct planned_record r;
        uint64_t n;

        if (index == e->plan->count)
            return coding_job_check_temp(e->job, DFS_ECORRUPT);
        rc = get_planned(e, index, &r);
        if (rc != 0)
            return rc;
        if (r.end <= pos || r.end - pos > r.bytes || r.bytes <= STUB_WHOLE_RECORD_MAX || (pos > from && r.end - pos != r.bytes))
            return coding_job_check_temp(e->job, DFS_ECORRUPT);
        n = min_u64(r.end, to) - pos;
        gather_add(&e->gathers[r.in_shards != 0],
                   (struct gather_range){r.source_pos + r.bytes - (r.end - pos), r.key, out + (pos - from), (uint32_t)n});
        pos += n;
    }
    for (size_t in_shards = 0; in_shards < ARRAY_LEN(e->gathers) && rc == 0; in_shards++)
        if ((rc = gather_run(&e->gathers[in_shards], &failed_key)) != 0)
            return encode_source_failed(e->job, e->source, failed_key, in_shards != 0, rc);
    return rc;
}

/* Reads the catalog's bytes [from, to). */
static int read_catalog(struct encoder *e, uint64_t from, uint64_t to, uint8_t *out)
{
    for (uint64_t pos = from; pos < to;) {
        size_t skip = pos % STUB_BYTES, n = (size_t)min_u64(STUB_BYTES - skip, to - pos);
        struct planned_record r;
        int rc = get_planned(e, pos / STUB_BYTES, &r);

        if (rc != 0)
            return rc;
        memcpy(out + (pos - from), r.stub + skip, n);
        pos += n;
    }
    return 0;
}

/* Fills a piece of a data shard with records, catalog and padding, as far as it overlaps each. */
static int fill_piece(struct encoder *e, struct stripe *s, unsigned shard)
{
    const struct shard_geometry *g = &e->job->set.geometry;
    uint64_t from = shard * g->shard_bytes + s->offset, to = from + s->bytes;
    uint64_t catalog = min_u64(max_u64(g->records_bytes, from), to), padding = min_u64(max_u64(shard_content_bytes(g), from), to);
    uint8_t *out = s->pieces[shard];
    int rc = from < catalog ? read_records(e, from, catalog, out) : 0;

    if (rc == 0 && catalog < padding)
        rc = read_catalog(e, catalog - g->records_bytes, padding - g->records_bytes, out + (catalog - from));
    memset(out + (padding - from), 0, (size_t)(to - padding));
    return rc;
}

/* Works block by block, so that the CRCs are computed while the bytes are in the processor's cache. */
static void add_parity_and_crcs(struct encoder *e, struct stripe *s)
{
    struct shard_manifest *m = &e->job->set;
    unsigned count = erasure_code_shards(m->geometry.code);
    uint8_t *blocks[ERASURE_SHARDS_MAX];

    for (size_t at = 0; at < s->bytes; at += SHARD_BLOCK_BYTES) {
        for (unsigned i = 0; i < count; i++)
            blocks[i] = s->pieces[i] + at;
        erasure_coder_run(&e->coder, blocks, SHARD_BLOCK_BYTES);
        for (unsigned i = 0; i < count; i++)
            shard_manifest_set_block_crc(m, i, (s->offset + at) / SHARD_BLOCK_BYTES, crc32c(0, blocks[i], SHARD_BLOCK_BYTES));
    }
}

static int assemble_stripe(struct encoder *e, struct stripe *s, uint64_t offset)
{
    const struct shard_geometry *g = &e->job->set.geometry;
    uint64_t data_bytes = g->code.data * g->shard_bytes;
    int rc = e->job->progress(e->job->arg, data_bytes + g->code.data * offset, 2 * data_bytes);

    stripe_seek(s, g, offset, SHARD_CALL_WRITE, 0);
    for (unsigned i = 0; i < g->code.data && rc == 0; i++)
        rc = fill_piece(e, s, i);
    if (rc == 0)
        add_parity_and_crcs(e, s);
    return rc;
}

static int send_shards(struct encoder *e)
{
    const struct shard_geometry *g = &e->job->set.geometry;

    for (uint64_t offset = 0; offset < g->shard_bytes; offset += STRIPE_PIECE_BYTES) {
        struct stripe *s = &e->stripes[offset / STRIPE_PIECE_BYTES % 2];
        int assembled = assemble_stripe(e, s, offset), sent = coding_job_wait(e->job);
        int rc = assembled != 0 ? assembled : sent != 0 ? sent : coding_job_start(e->job, s->calls, erasure_code_shards(g->code));

        if (rc != 0)
            return rc;
    }
    return coding_job_wait(e->job);
}

/* Makes the same call for every shard.  The buffers of successive shards are `stride` bytes apart. */
static int call_all(struct coding_job *job, struct shard_call call, size_t stride)
{
    struct shard_call calls[ERASURE_SHARDS_MAX];
    unsigned count = erasure_code_shards(job->set.geometry.code);

    for (unsigned i = 0; i < count; i++) {
        calls[i] = call;
        calls[i].shard = i;
        if (stride != 0)
            calls[i].buf = (uint8_t *)call.buf + i * stride;
    }
    return coding_job_run(job, calls, count);
}

static int send_manifests(struct coding_job *job)
{
    struct shard_manifest *m = &job->set;
    uint8_t footers[ERASURE_SHARDS_MAX][SHARD_FOOTER_BYTES];
    uint64_t table_bytes = shard_manifest_table(m).n;
    struct shard_call write = {.kind = SHARD_CALL_WRITE};

    shard_manifest_seal(m);
    for (uint64_t done = 0; done < table_bytes; done += write.bytes) {
        int rc;

        write.offset = m->geometry.shard_bytes + done;
        write.bytes = min_u64(table_bytes - done, STRIPE_PIECE_BYTES);
        write.buf = m->table + done;
        rc = call_all(job, write, 0);
        if (rc != 0)
            return rc;
    }
    for (unsigned i = 0; i < erasure_code_shards(m->geometry.code); i++)
        shard_manifest_encode_footer(m, i, footers[i]);
    write.offset = m->geometry.shard_bytes + table_bytes;
    write.bytes = SHARD_FOOTER_BYTES;
    write.buf = footers;
    return call_all(job, write, SHARD_FOOTER_BYTES);
}

static int encode_plan(struct coding_job *job, const struct encode_source *source, struct spool *plan)
{
    struct encoder *e = calloc(1, sizeof *e);
    int rc;

    if (e == NULL)
        return DFS_ENOMEM;
    e->job = job;
    e->source = source;
    e->plan = plan;
    e->gathers[0].read = source->read_dat;
    e->gathers[1].read = source->read_content;
    e->gathers[0].arg = e->gathers[1].arg = source->arg;
    erasure_coder_init_parity(&e->coder, job->set.geometry.code);
    rc = stripe_init(&e->stripes[0], &job->set.geometry);
    if (rc == 0)
        rc = stripe_init(&e->stripes[1], &job->set.geometry);
    if (rc == 0)
        rc = send_shards(e);
    stripe_release(&e->stripes[1]);
    stripe_release(&e->stripes[0]);
    free(e);
    return rc;
}

int encoder_run(struct coding_job *job, const struct encode_source *source)
{
    struct spool *plan = NULL;
    int rc = coding_job_check_temp(job, spool_new(job->temp_dir, sizeof(struct planned_record), &plan));

    if (rc == 0)
        rc = content_plan_make(job, source, plan);
    if (rc == 0)
        rc = shard_manifest_alloc_table(&job->set);
    if (rc == 0)
        rc = encode_plan(job, source, plan);
    spool_free(plan);
    if (rc == 0)
        rc = send_manifests(job);
    if (rc == 0)
        rc = call_all(job, (struct shard_call){.kind = SHARD_CALL_COMMIT, .bytes = shard_file_bytes(&job->set.geometry)}, 0);
    shard_manifest_release(&job->set);
    return rc;
}
