/* Reads and verifies the record that an index entry points at. */
#include <string.h>

#include "needle/array.h"
#include "needle/crc.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "volume/engine/read/doubts.h"
#include "volume/engine/scrub/scrub_run.h"
#include "volume/engine/store_space.h"

#define DAY_NS (86400 * 1000000000ull)
/* The year 2010, before any record had a time. */
#define EARLIEST_NS (14610 * DAY_NS)

static int crc_of(struct scrub_run *r, uint64_t pos, uint64_t n, uint32_t *crc, bool *lost)
{
    for (uint64_t at = 0; at < n; at += DIRECT_READER_READ_MAX) {
        size_t part = (size_t)min_u64(n - at, DIRECT_READER_READ_MAX);
        const uint8_t *p;
        int rc = direct_reader_read(&r->dat, pos + at, part, &p, lost);

        if (rc != 0)
            return rc;
        *crc = crc32c(*crc, p, part);
    }
    return 0;
}

bool scrub_data_may_be_gone(const struct scrub_run *r, const struct idx_row *row)
{
    struct needle_value now;

    if (!collection_may_have_holes(volume_role(r->volume)) || idx_row_deletes(row))
        return false;
    epoch_online(r->epoch);
    int rc = volume_gen_find(r->gen, row->key, &now);
    epoch_offline(r->epoch);
    return rc == 0 && (now.deleted || now.offset.units8 != row->offset.units8);
}

/* The checksum and time are located by the size in the index entry, whatever the header says. */
static int inspect_record(struct scrub_run *r, struct inspection *s, bool *lost)
{
    uint8_t version = r->gen->version, head[NEEDLE_HEADER_BYTES + 4 + DOUBTS_START_BYTES];
    uint64_t pos = needle_offset_bytes(s->row.offset), bytes = scrub_record_bytes(r, &s->row);
    uint64_t sum_at = NEEDLE_HEADER_BYTES + (uint64_t)s->id.size, data_at = min_u64(needle_data_offset(version), sum_at), trail_at;
    struct needle_header h;
    struct needle n;
    uint32_t data_bytes;
    const uint8_t *p;
    bool framed, skips_data = scrub_data_may_be_gone(r, &s->row);
    int rc = direct_reader_read(&r->dat, pos, sizeof head, &p, lost);

    if (rc != 0)
        return rc;
    memcpy(head, p, sizeof head);
    needle_header_decode(head, &h);
    s->header_agrees = h.key == s->id.key && h.size == s->id.size;
    framed = s->header_agrees && needle_data_bytes(version, bytes_of(head, sizeof head), &data_bytes) == 0;
    trail_at = framed ? data_at + data_bytes : sum_at;
    rc = skips_data ? 0 : crc_of(r, pos + data_at, trail_at - data_at, &s->data_crc, lost);
    if (rc == 0)
        rc = direct_reader_read(&r->dat, pos + trail_at, (size_t)(bytes - trail_at), &p, lost);
    if (rc != 0)
        return rc;
    struct bytes trail = bytes_of(p, (size_t)(bytes - trail_at));

    if (framed && needle_decode_split(version, bytes_of(head, sizeof head - DOUBTS_START_BYTES), trail, &n) == 0) {
        s->id = version_id_of(version, &n);
        s->data_bytes = n.data_bytes;
        s->meta_sum = meta_hash(version, &n);
        s->is_doubted = doubts_has(r->volume->id, &n);
        s->has_doubted_flags = doubts_flags(version, &n, head + data_at);
        s->stored_sum = n.stored_sum;
        s->fields_crc = n.fields_crc;
        s->state = n.body_bytes == 0 || skips_data || crc32c_matches(n.checksum, s->data_crc) ? RECORD_INTACT : RECORD_BAD_DATA;
        return 0;
    }
    p += sum_at - trail_at;
    s->id.cookie = h.cookie;
    s->id.checksum = be32_get(p);
    s->id.time_ns = version == NEEDLE_V3 ? be64_get(p + NEEDLE_CHECKSUM_BYTES) : 0;
    s->state = RECORD_BAD_FRAME;
    return 0;
}

/* A stub adds nothing to the metadata sums, because its CRC covers all of it. */
static int inspect_stub(struct scrub_run *r, struct inspection *s, bool *lost)
{
    struct stub stub;
    const uint8_t *p;
    int rc = direct_reader_read(&r->dat, needle_offset_bytes(s->row.offset), STUB_BYTES, &p, lost);

    if (rc != 0)
        return rc;
    s->state = RECORD_BAD_STUB;
    if (stub_decode_entry(p, r->gen->shard_set, &s->row, &stub) != 0)
        return 0;
    struct needle n = stub_needle(&stub);

    s->id = version_id_of(NEEDLE_V3, &n);
    s->header_agrees = true;
    s->state = RECORD_INTACT;
    return 0;
}

int scrub_inspect(struct scrub_run *r, const struct idx_row *row, struct inspection *out)
{
    struct read_section section = read_section_enter(&r->volume->read_sections);
    bool lost = false;
    int rc = 0;

    *out = (struct inspection){.row = *row, .state = RECORD_MISSING};
    out->id.key = row->key;
    out->id.size = idx_row_deletes(row) ? 0 : row->size;
    if (needle_offset_bytes(row->offset) + scrub_record_bytes(r, row) <= r->dat.end)
        rc = scrub_is_stub(r, row) ? inspect_stub(r, out, &lost) : inspect_record(r, out, &lost);
    read_section_leave(&section);
    out->hash = version_hash(&out->id, r->inherited_ns);
    if (lost)
        out->state = RECORD_UNREADABLE;
    return rc;
}

bool scrub_time_is_possible(const struct scrub_run *r, uint64_t time_ns)
{
    return r->gen->version != NEEDLE_V3 ||
           (time_ns >= EARLIEST_NS && (time_ns <= r->newest_ns || time_ns <= clock_wall_ns() + DAY_NS));
}

int scrub_add_suspect(struct scrub_run *r, const struct suspect *d)
{
    struct scrub_bucket *b = &r->buckets[digest_bucket_of(d->seen.row.key)];

    if (r->suspect_count == SCRUB_SUSPECTS_MAX) {
        r->overflows = true;
        return 0;
    }
    if (!ARRAY_RESERVE(r->suspects, r->suspect_cap, r->suspect_count + 1))
        return DFS_ENOMEM;
    r->suspects[r->suspect_count++] = *d;
    if (d->live) {
        r->suspects[r->suspect_count - 1].next = b->suspects;
        b->suspects = r->suspect_count;
    }
    return 0;
}
