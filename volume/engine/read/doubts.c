/* Decides which records are doubted, because the checksum of their header and metadata (the *field sum*) differs: doubts.h.
 *
 * A lock-free, set-associative table holds fingerprints of two kinds.  One stands for a record that the scrub has confirmed.  The
 * other also depends on the current period of time, and says that the record was reported to the scrub in that period.  The scrub
 * is the background check and repair of records.  It *confirms* a record by finding that the difference is harmless. */
#include "volume/engine/read/doubts.h"

#include <inttypes.h>
#include <stdatomic.h>
#include <string.h>

#include "needle/expiry.h"
#include "needle/field_variant.h"
#include "net/gzip.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"
#include "net/sys/rand.h"
#include "volume/engine/core/volume.h"

/* The dimensions of the table.  It takes 512 KB, which a server touches only if it meets doubted records. */
#define SETS             8192u
#define WAYS             8u
/* A record is reported at most once in this time.  While a peer replica is offline, the scrub cannot decide whether the record is
 * damaged, and each read would otherwise start another scrub. */
#define REPORT_PERIOD_MS 10000u
#define LOG_INTERVAL_MS  1000u

static _Atomic uint64_t table[SETS][WAYS];
static atomic_uint evictions;

static uint64_t fingerprint_of(uint32_t volume_id, const struct needle *n)
{
    uint64_t record = rand_mix64(rand_mix64(volume_id) ^ n->key);

    return rand_mix64(record ^ ((uint64_t)n->fields_crc << 32 | n->stored_sum));
}

static bool table_has(uint64_t fingerprint)
{
    for (size_t way = 0; way < WAYS; way++)
        if (atomic_load_explicit(&table[fingerprint % SETS][way], memory_order_relaxed) == fingerprint)
            return true;
    return false;
}

/* Adds a fingerprint, in place of another if its set is full.  Returns false if it is there already. */
static bool table_add(uint64_t fingerprint)
{
    _Atomic uint64_t *set = table[fingerprint % SETS];
    size_t way = 0;

    if (table_has(fingerprint))
        return false;
    while (way < WAYS && atomic_load_explicit(&set[way], memory_order_relaxed) != 0)
        way++;
    if (way == WAYS)
        way = atomic_fetch_add_explicit(&evictions, 1, memory_order_relaxed) % WAYS;
    atomic_store_explicit(&set[way], fingerprint, memory_order_relaxed);
    return true;
}

bool doubts_has(uint32_t volume_id, const struct needle *n)
{
    bool is_suspect = (n->flags & NEEDLE_HAS_TTL) != 0 ? needle_expiry_is_doubtful(n) : n->sum_differs;

    return is_suspect && !table_has(fingerprint_of(volume_id, n));
}

/* Returns whether the stored cookie (the random part of the file id) may be a damaged form of `cookie`.  That is so if the stored
 * field sum is the one that `cookie` would give.  A record that is padded with the byte f1 (`surely_file`) has no room for a sum,
 * so there the two cookies must differ in exactly one bit. */
bool doubts_cookie(uint8_t version, const struct needle *n, uint32_t cookie)
{
    if (n->surely_file)
        return __builtin_popcount(n->cookie ^ cookie) == 1;
    struct field_variant meant = {cookie, n->key, n->flags, n->append_at_ns};

    return n->sum_differs && field_variant_sum(version, n, meant) == n->stored_sum;
}

/* Returns whether the stored field sum would match if that flag were inverted. */
static bool sum_blames_flag(uint8_t version, const struct needle *n, enum needle_flag flag)
{
    struct field_variant variant = field_variant_of(n);

    variant.flags ^= (uint8_t)flag;
    return field_variant_sum(version, n, variant) == n->stored_sum;
}

bool doubts_flags(uint8_t version, const struct needle *n, const void *start)
{
    if (!n->sum_differs || version == NEEDLE_V1)
        return false;
    struct bytes data = bytes_of(start, min_u64(n->data_bytes, DOUBTS_START_BYTES));
    bool may_be_gzip = gzip_looks_like(data);
    bool may_be_manifest = may_be_gzip || (data.n > 0 && data.p[0] != '\0' && strchr("{ \t\r\n", data.p[0]) != NULL);

    return (may_be_gzip && sum_blames_flag(version, n, NEEDLE_COMPRESSED)) ||
           (may_be_manifest && sum_blames_flag(version, n, NEEDLE_CHUNK_MANIFEST));
}

void doubts_report(struct volume *v, const struct needle *n)
{
    static struct log_gate gate;
    uint64_t suppressed;

    if (!table_add(fingerprint_of(v->id, n) ^ rand_mix64(clock_mono_ms() / REPORT_PERIOD_MS)))
        return;
    volume_suspect(v, n->key);
    if (log_every(&gate, LOG_INTERVAL_MS, &suppressed))
        log_warning("the header or metadata of record %" PRIu32 ",%" PRIx64 " in '%s.dat' may have changed, so the scrub will "
                    "examine it (%" PRIu64 " more not shown)",
                    v->id, n->key, v->base, suppressed);
}

void doubts_confirm(uint32_t volume_id, const struct needle *n)
{
    (void)table_add(fingerprint_of(volume_id, n));
}
