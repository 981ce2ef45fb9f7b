/* Keeps, encodes and decodes the scrub state, and computes the scrub schedule. */
#include "volume/maintenance/scrub_state.h"

#include <stdlib.h>
#include <string.h>

#include "needle/array.h"
#include "needle/crc.h"
#include "needle/err.h"
#include "needle/order.h"

#define ROW_BYTES 24u
#define CORRUPTION_BYTES 72u
#define CRC_BYTES 4u
/* Fractions of the period: a round is planned for the first, and no volume waits beyond the second. The rest absorbs delays. */
#define ROUND_SHARE 0.8
#define WAIT_SHARE 0.9

static_assert(CORRUPTION_BYTES == 8 + 8 * SCRUB_KEYS_REPORTED, "the file has room for the keys of a report");

static const uint8_t magic[8] = {'d', 'f', 's', 's', 'c', 'r', 'b', '1'};

/* Returns the index of the entry, or where it would be inserted. */
static uint32_t index_of(const struct scrub_state *l, uint32_t volume_id)
{
    return lower_bound_u32(l->entries, sizeof *l->entries, l->count, volume_id);
}

const struct scrub_entry *scrub_state_find(const struct scrub_state *l, uint32_t volume_id)
{
    uint32_t at = index_of(l, volume_id);

    return at < l->count && l->entries[at].volume_id == volume_id ? &l->entries[at] : NULL;
}

struct scrub_entry *scrub_state_entry(struct scrub_state *l, uint32_t volume_id)
{
    uint32_t at = index_of(l, volume_id);

    if (at < l->count && l->entries[at].volume_id == volume_id)
        return &l->entries[at];
    if (!ARRAY_RESERVE(l->entries, l->cap, l->count + 1))
        return NULL;
    ARRAY_INSERT(l->entries, l->count, at, (struct scrub_entry){.volume_id = volume_id});
    return &l->entries[at];
}

void scrub_entry_recheck(struct scrub_entry *e)
{
    if (e->report.corrupt == 0)
        return;
    e->all_due_ms = 1;
    memset(&e->part, 0xff, sizeof e->part);
}

static size_t encoded_bytes(const struct scrub_entry *e)
{
    return e->report.corrupt > 0 ? ROW_BYTES + CORRUPTION_BYTES : ROW_BYTES;
}

static void encode_corruption(const struct scrub_report *r, uint8_t *out)
{
    be32_put(out, 0);
    be32_put(out + 4, r->corrupt);
    for (size_t i = 0; i < SCRUB_KEYS_REPORTED; i++)
        be64_put(out + 8 + 8 * i, r->corrupt_keys[i]);
}

uint8_t *scrub_state_encode(const struct scrub_state *l, size_t *bytes)
{
    size_t at = sizeof magic;
    size_t total = sizeof magic + CRC_BYTES;

    for (uint32_t i = 0; i < l->count; i++)
        total += encoded_bytes(&l->entries[i]);
    uint8_t *out = malloc(total);
    if (out == NULL)
        return NULL;
    memcpy(out, magic, sizeof magic);
    for (uint32_t i = 0; i < l->count; i++) {
        const struct scrub_entry *e = &l->entries[i];

        be32_put(out + at, e->volume_id);
        be32_put(out + at + 4, e->scrubbed_ms != 0 && (e->all_due_ms != 0 || e->part_due_ms != 0 || e->running));
        be64_put(out + at + 8, e->scrubbed_ms);
        be64_put(out + at + 16, e->changed_ns);
        if (e->report.corrupt > 0)
            encode_corruption(&e->report, out + at + ROW_BYTES);
        at += encoded_bytes(e);
    }
    be32_put(out + at, crc32c(0, out, at));
    *bytes = at + CRC_BYTES;
    return out;
}

static int decode_row(const char *row, struct scrub_state *l)
{
    struct scrub_entry *e;

    if (l->count > 0 && be32_get(row) <= l->entries[l->count - 1].volume_id)
        return DFS_ECORRUPT;
    e = scrub_state_entry(l, be32_get(row));
    if (e == NULL)
        return DFS_ENOMEM;
    e->all_due_ms = be32_get(row + 4) != 0;
    e->scrubbed_ms = be64_get(row + 8);
    e->changed_ns = be64_get(row + 16);
    return 0;
}

static int decode_corruption(struct bytes rest, struct scrub_entry *e)
{
    if (rest.n < CORRUPTION_BYTES || be32_get(rest.p + 4) == 0)
        return DFS_ECORRUPT;
    e->report.corrupt = be32_get(rest.p + 4);
    for (size_t i = 0; i < SCRUB_KEYS_REPORTED; i++)
        e->report.corrupt_keys[i] = be64_get(rest.p + 8 + 8 * i);
    scrub_entry_recheck(e);
    return 0;
}

int scrub_state_decode(struct bytes file, struct scrub_state *l)
{
    size_t end = file.n - CRC_BYTES;
    int rc = 0;

    if (file.n % ROW_BYTES != sizeof magic + CRC_BYTES || memcmp(file.p, magic, sizeof magic) != 0 ||
        be32_get(file.p + end) != crc32c(0, file.p, end))
        return DFS_ECORRUPT;
    for (size_t at = sizeof magic; rc == 0 && at < end;) {
        rc = decode_row(file.p + at, l);
        at += ROW_BYTES;
        if (rc == 0 && at < end && be32_get(file.p + at) == 0) {
            rc = decode_corruption(bytes_of(file.p + at, end - at), &l->entries[l->count - 1]);
            at += CORRUPTION_BYTES;
        }
    }
    if (rc != 0)
        l->count = 0;
    return rc;
}

void scrub_schedule_see(struct scrub_schedule *r, const struct scrub_entry *e)
{
    r->total_bytes += e->dat_bytes + 1;
    if (r->oldest == NULL || e->scrubbed_ms < r->oldest->scrubbed_ms)
        r->oldest = e;
    if (r->newest == NULL || e->scrubbed_ms >= r->newest->scrubbed_ms)
        r->newest = e;
}

bool scrub_schedule_is_due(const struct scrub_schedule *r, uint64_t period_ms, uint64_t now_ms)
{
    double period = (double)period_ms, now = (double)now_ms, share;

    if (r->oldest == NULL || period_ms == 0)
        return false;
    share = (double)(r->newest->dat_bytes + 1) / (double)r->total_bytes;
    return now >= (double)r->newest->scrubbed_ms + ROUND_SHARE * period * share ||
           now >= (double)r->oldest->scrubbed_ms + WAIT_SHARE * period;
}
