/* The encoder's first pass.  Records are read in batches, and one that does not fit into a batch continues in the next. */
#include "volume/encoding/content_plan.h"

#include <inttypes.h>
#include <stdlib.h>

#include "needle/err.h"
#include "volume/encoding/gather.h"

/* 6 MB of index entries. */
#define SORT_RUN_LENGTH (256u << 10)

/* A stub, a record, or a part of a record. */
struct part {
    struct idx_row row;
    uint32_t bytes;
    bool begins, ends;
};

struct planner {
    struct coding_job *job;
    const struct encode_source *source;
    struct spool *plan;
    struct row_sort *sort;
    uint64_t records_bytes;
    struct stub_builder builder;

    /* The batch.  Its parts are adjacent in `buffer`, and gather.count is their number. */
    struct gather gather;
    struct part parts[GATHER_RANGES_MAX];
    size_t used_bytes;
    uint8_t buffer[GATHER_READ_MAX];
};

int encode_source_failed(struct coding_job *job, const struct encode_source *source, uint64_t key, bool in_shards, int rc)
{
    if (!in_shards && (rc == DFS_ECORRUPT || rc == DFS_EIO))
        source->suspect(source->arg, key);
    return coding_job_fail(job, rc, "cannot read the record of key %" PRIx64 "%s: %s", key, in_shards ? " from the shards" : "",
                           dfs_err_text(rc));
}

static bool is_stub(const struct planner *p, const struct idx_row *row)
{
    return superblock_is_coded(&p->source->superblock) && needle_offset_bytes(row->offset) < superblock_end(&p->source->superblock);
}

static int plan_record(struct planner *p, const struct idx_row *row, struct stub *stub)
{
    struct planned_record r = {.key = row->key, .bytes = (uint32_t)stub_record_bytes(stub), .in_shards = is_stub(p, row)};

    r.source_pos = r.in_shards ? stub->content_offset : needle_offset_bytes(row->offset);
    stub->content_offset = p->records_bytes;
    stub_encode(stub, p->job->set.set_id, r.stub);
    p->records_bytes += r.bytes;
    r.end = p->records_bytes;
    return coding_job_check_temp(p->job, spool_append(p->plan, &r));
}

/* A stub would vouch for the doubted fields, and take the place of the peers' records.  So the record stays whole for now. */
static bool leaves_out_as_doubted(struct planner *p, uint64_t key)
{
    struct needle n;

    if (stub_builder_needle(&p->builder, &n) != 0 || n.key != key || !n.sum_differs)
        return false;
    if (!p->source->is_doubted(p->source->arg, &n))
        return false;
    p->source->suspect(p->source->arg, key);
    return true;
}

static int take_part(struct planner *p, const struct part *part, const uint8_t *data)
{
    struct stub stub;
    int rc;

    if (is_stub(p, &part->row)) {
        rc = stub_decode(data, p->source->superblock.shard_set_id, &stub);
    } else {
        if (part->begins)
            stub_builder_begin(&p->builder, part->row.size);
        stub_builder_add(&p->builder, bytes_of(data, part->bytes));
        if (!part->ends || leaves_out_as_doubted(p, part->row.key))
            return 0;
        rc = stub_builder_end(&p->builder, 0, &stub);
    }
    if (rc == DFS_EUNSUPPORTED) /* a chunk list */
        return 0;
    if (rc != 0 || stub.key != part->row.key || stub.body_bytes != part->row.size)
        return encode_source_failed(p->job, p->source, part->row.key, false, DFS_ECORRUPT);
    return plan_record(p, &part->row, &stub);
}

static int run_batch(struct planner *p)
{
    uint32_t count = p->gather.count;
    const uint8_t *data = p->buffer;
    uint64_t failed_key;
    int rc = gather_run(&p->gather, &failed_key);

    if (rc != 0)
        return encode_source_failed(p->job, p->source, failed_key, false, rc);
    for (uint32_t i = 0; i < count && rc == 0; data += p->parts[i++].bytes)
        rc = take_part(p, &p->parts[i], data);
    p->used_bytes = 0;
    return rc != 0 ? rc : p->job->progress(p->job->arg, p->records_bytes, 2 * max_u64(p->records_bytes, p->source->live_bytes));
}

static int add_to_batch(void *arg, const struct idx_row *row)
{
    struct planner *p = arg;
    uint64_t total = is_stub(p, row) ? STUB_BYTES : needle_record_bytes(NEEDLE_V3, row->size);
    int rc = 0;

    for (uint64_t done = 0; done < total && rc == 0;) {
        uint32_t n = (uint32_t)min_u64(total - done, sizeof p->buffer - p->used_bytes);

        p->parts[p->gather.count] = (struct part){*row, n, done == 0, done + n == total};
        gather_add(&p->gather,
                   (struct gather_range){needle_offset_bytes(row->offset) + done, row->key, p->buffer + p->used_bytes, n});
        p->used_bytes += n;
        done += n;
        /* A stub is never split. */
        if (p->gather.count == GATHER_RANGES_MAX || sizeof p->buffer - p->used_bytes < STUB_BYTES)
            rc = run_batch(p);
    }
    return rc;
}

static int add_to_sort(void *arg, const struct idx_row *row)
{
    struct planner *p = arg;

    return stub_size_is_eligible(row->size) ? coding_job_check_temp(p->job, row_sort_add(p->sort, row)) : 0;
}

int content_plan_make(struct coding_job *job, const struct encode_source *source, struct spool *plan)
{
    struct planner *p = calloc(1, sizeof *p);
    int rc;

    if (p == NULL)
        return DFS_ENOMEM;
    p->job = job;
    p->source = source;
    p->plan = plan;
    p->gather.read = source->read_dat;
    p->gather.arg = source->arg;
    rc = coding_job_check_temp(job, row_sort_new(job->temp_dir, SORT_RUN_LENGTH, &p->sort));
    if (rc == 0)
        rc = source->each_live(source->arg, add_to_sort, p);
    if (rc == 0)
        rc = row_sort_each(p->sort, add_to_batch, p);
    if (rc == 0)
        rc = run_batch(p);
    if (rc == 0)
        rc = shard_geometry_make(job->set.geometry.code, p->records_bytes, plan->count, &job->set.geometry);
    row_sort_free(p->sort);
    free(p);
    return rc;
}
