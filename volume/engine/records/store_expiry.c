/* Tracks when the blobs of a volume with a TTL expire (store_expiry.h).
 *
 * The volume has two fields for this. alive_until_s is the latest expiry that is known, and only rises. ages_unknown is the length
 * of the first part of the .idx, whose records have not been looked at. The scan shortens that part from its end, and stops as soon
 * as it finds a blob that is still alive. */
#include "volume/engine/records/store_expiry.h"

#include <fcntl.h>
#include <stdlib.h>

#include "needle/err.h"
#include "needle/expiry.h"
#include "needle/order.h"
#include "net/sys/clock.h"
#include "volume/engine/records/gen_read.h"

#define GRACE_MAX_MINUTES 10u
#define MINUTE_S 60u
/* How many index entries are read between two checks of the clock. */
#define SCAN_ENTRIES      64u

/* ---- has the volume expired? ---- */

static bool outlived(const struct volume_info *v, uint64_t size_limit_bytes, uint64_t now_s, uint64_t grace_minutes)
{
    if (ttl_is_none(v->ttl) || size_limit_bytes == 0 || v->file_count == 0 || v->alive_until_s == 0 ||
        (v->no_write & (VOLUME_LOADING | VOLUME_BROKEN | VOLUME_OFFLINE | VOLUME_PROTECTED)) != 0)
        return false;
    return now_s >= v->alive_until_s && now_s - v->alive_until_s >= (grace_minutes + 1) * MINUTE_S;
}

bool volume_expired(const struct volume_info *v, uint64_t size_limit_bytes, uint64_t now_s)
{
    return outlived(v, size_limit_bytes, now_s, 0);
}

bool volume_outlived(const struct volume_info *v, uint64_t size_limit_bytes, uint64_t now_s)
{
    uint64_t grace = ttl_minutes(v->ttl) / 10;

    return outlived(v, size_limit_bytes, now_s, grace < GRACE_MAX_MINUTES ? grace : GRACE_MAX_MINUTES);
}

/* ---- known expiry times ---- */

/* Returns the time at which both the blob's TTL and the volume's have expired. Returns 0 if the record has no time of writing; such
 * a record does not extend the volume's life. */
static uint64_t end_of_life(uint8_t version, const struct needle *n, struct ttl of_volume)
{
    uint64_t born_s = version == NEEDLE_V3 ? n->append_at_ns / NS_PER_S : 0, minutes = ttl_minutes(of_volume);

    if (born_s == 0 && (n->flags & NEEDLE_HAS_LAST_MODIFIED) != 0)
        born_s = n->last_modified_s;
    if ((n->flags & NEEDLE_HAS_TTL) != 0 && ttl_minutes(n->ttl) > minutes)
        minutes = ttl_minutes(n->ttl);
    return born_s == 0 ? 0 : born_s + minutes * MINUTE_S;
}

void expiry_note_put(struct volume *v, uint8_t version, const struct needle *n)
{
    /* Its date may be damaged, so leave it to the scan, which must then cover its index entry and those that are not written
     * yet. */
    if (needle_expiry_is_doubtful(n))
        expiry_begin(v, v->idx_bytes + (v->idx_pending_count + 1) * idx_row_bytes(v->offset_width));
    else if (!ttl_is_none(v->sb.ttl))
        atomic_raise_u64(&v->alive_until_s, end_of_life(version, n, v->sb.ttl));
}

void expiry_begin(struct volume *v, uint64_t idx_bytes)
{
    atomic_store(&v->ages_unknown, idx_bytes);
}

void expiry_moved(struct volume *v, uint64_t idx_bytes)
{
    if (atomic_load(&v->ages_unknown) != 0)
        atomic_store(&v->ages_unknown, idx_bytes);
}

/* ---- scanning the index ---- */

/* The volume and the open files that one call of expiry_look() scans. */
struct look {
    struct volume *v;
    struct volume_gen *gen;
    int idx_fd;
    unsigned width;
    uint8_t trail[NEEDLE_TRAILER_MAX];
};

/* Returns false only if the record of that index entry is known to be deleted or replaced. */
static bool may_be_live(const struct look *l, const struct idx_row *row)
{
    struct needle_value now;
    int rc = needle_map_get(l->gen->map, row->key, &now);

    return rc == 0 ? !now.deleted && now.offset.units8 == row->offset.units8 : rc != DFS_ENOTFOUND;
}

/* Scans up to SCAN_ENTRIES index entries that end at *left, raises alive_until_s by their records, and lowers *left. A corrupt
 * record is ignored, because no GET can read it. An I/O error stops the scan, so the volume is kept. A live record whose date may
 * be damaged also stops it, until a later scan finds that record repaired or deleted. */
static int scan_entries(struct look *l, uint64_t *left)
{
    uint8_t raw[SCAN_ENTRIES * IDX_ROW_BYTES_MAX];
    size_t width = idx_row_bytes(l->width),
           n = *left < SCAN_ENTRIES * width ? (size_t)(*left - *left % width) : SCAN_ENTRIES * width;
    int rc = n == 0 ? 0 : disk_read(l->idx_fd, raw, n, *left - *left % width - n, NULL);

    for (size_t at = 0; at < n && rc == 0; at += width) {
        struct idx_row row;
        struct needle needle;

        idx_row_decode(l->width, raw + at, &row);
        if (idx_row_deletes(&row))
            continue;
        rc = volume_gen_read_needle(l->gen, &row, l->trail, &needle);
        if (rc == 0 && needle_expiry_is_doubtful(&needle))
            rc = may_be_live(l, &row) ? DFS_EAGAIN : 0;
        else if (rc == 0)
            atomic_raise_u64(&l->v->alive_until_s, end_of_life(l->gen->version, &needle, l->v->sb.ttl));
        if (rc == DFS_ECORRUPT || rc == DFS_ESHORT)
            rc = 0;
    }
    if (rc == 0)
        *left = n == 0 ? 0 : *left - *left % width - n;
    return rc;
}

/* Returns whether the open .idx belongs to the .dat in l->gen. A vacuum replaces the two in separate steps. */
static bool belong_together(const struct look *l)
{
    return !atomic_load(&l->v->swapping) && volume_gen_peek(l->v) == l->gen;
}

/* Scans until all times are known, a blob is found alive, or the time is up. The progress is saved only if neither a vacuum nor the
 * writer has changed what must be scanned. */
static void look_on(struct look *l, uint64_t now_s, uint64_t until_ms)
{
    uint64_t left = atomic_load(&l->v->ages_unknown), before = left;

    while (left != 0 && atomic_load(&l->v->alive_until_s) <= now_s && clock_mono_ms() < until_ms && scan_entries(l, &left) == 0)
        ;
    if (belong_together(l))
        (void)atomic_compare_exchange_strong(&l->v->ages_unknown, &before, left);
}

void expiry_look(struct volume *v, uint64_t now_s, uint64_t until_ms)
{
    char path[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX];
    struct look *l;

    /* While one blob is known to be unexpired, a scan cannot change the result. */
    if (atomic_load(&v->ages_unknown) == 0 || ttl_is_none(v->sb.ttl) || atomic_load(&v->alive_until_s) > now_s ||
        (atomic_load(&v->no_write) & (VOLUME_LOADING | VOLUME_BROKEN | VOLUME_OFFLINE | VOLUME_CLOSING)) != 0)
        return;
    l = malloc(sizeof *l);
    if (l == NULL)
        return;
    *l = (struct look){.v = v, .gen = volume_gen_ref(v), .idx_fd = -1, .width = v->offset_width};
    (void)volume_path(v, ".idx", path);
    if (l->gen != NULL && disk_open(path, O_RDONLY, &l->idx_fd) == 0 && belong_together(l))
        look_on(l, now_s, until_ms);
    disk_close(&l->idx_fd);
    volume_gen_unref(l->gen);
    free(l);
}
