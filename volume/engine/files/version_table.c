/* Reads, appends to and builds B.ver.  The file is an array of these entries, big-endian, with ascending offsets:
 *
 *   OFFSET SIZE MEANING
 *        0    8 offset of the record in the .dat, in bytes
 *        8    8 its time
 *       16    4 its cookie
 *       20    4 its checksum
 *       24    4 length of its data
 *       28    4 CRC-32C of bytes 0..27, the record's key (8) and Size (4), and the compaction revision (2)
 *
 * The CRC binds an entry to the index entry with which it is looked up.  That is not enough if the .dat was replaced or truncated,
 * for example by a restore, and a key was then written again at the same offset.  So a generation trusts the file only after it has
 * compared the last entry with its record.  A .dat is append-only, and a time has nanoseconds, so the earlier records are then the
 * same too.
 *
 * volume_name_id() does not know the suffix, so that a table which is left behind keeps no volume id taken. */
#include "volume/engine/files/version_table.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "needle/crc.h"
#include "needle/err.h"
#include "volume/engine/core/disk_location.h"
#include "volume/engine/core/version_state.h"
#include "volume/engine/records/gen_read.h"

#define PATH_BYTES         (VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX)
#define ENTRY_BYTES        VERSION_TABLE_ENTRY_BYTES
#define PAGE_BYTES         (VERSION_PAGE_ENTRIES * ENTRY_BYTES)
#define CRC_AT             28u
/* A kill loses the entries of at most this much of the .dat. */
#define PENDING_SPAN_BYTES (16u << 20)
/* A hard disk reads this in less time than a seek takes, and a bulk delete needs the neighbors soon. */
#define PREFETCH_BYTES     (256u << 10)
/* A search estimates the place from the offset so many times, and then bisects. */
#define ESTIMATES_MAX      4u

struct version_builder {
    char path[PATH_BYTES]; /* "" once it is installed */
    int fd;
    int rc;
    uint16_t revision;
    uint64_t last_pos, written_bytes;
    uint32_t count; /* of the entries in `page` */
    uint8_t page[PAGE_BYTES];
};

/* The stubs of a coded volume are as dense as a table. */
bool version_table_applies(const struct volume_gen *g)
{
    return collection_may_have_holes(volume_role(g->volume)) && g->version == NEEDLE_V3 && g->shard_set == 0;
}

void version_table_remove(const struct volume *v)
{
    char path[PATH_BYTES];

    (void)disk_unlink(volume_path(v, VERSION_TABLE_SUFFIX, path));
}

/* ---- entries ---- */

static uint64_t pos_at(const uint8_t *page, uint32_t index)
{
    return be64_get(page + (size_t)index * ENTRY_BYTES);
}

static uint32_t crc_of(const uint8_t *raw, const struct version_id *id, uint16_t revision)
{
    uint8_t binding[14];

    be64_put(binding, id->key);
    be32_put(binding + 8, id->size);
    be16_put(binding + 12, revision);
    return crc32c(crc32c(0, raw, CRC_AT), binding, sizeof binding);
}

static void encode(const struct version_entry *e, uint16_t revision, uint8_t *page, uint32_t index)
{
    uint8_t *raw = page + (size_t)index * ENTRY_BYTES;

    be64_put(raw, e->pos);
    be64_put(raw + 8, e->id.time_ns);
    be32_put(raw + 16, e->id.cookie);
    be32_put(raw + 20, e->id.checksum);
    be32_put(raw + 24, e->data_bytes);
    be32_put(raw + CRC_AT, crc_of(raw, &e->id, revision));
}

static bool decode(const uint8_t *raw, const struct idx_row *row, uint16_t revision, struct version_entry *out)
{
    struct version_id id = {.key = row->key,
                            .time_ns = be64_get(raw + 8),
                            .cookie = be32_get(raw + 16),
                            .size = row->size,
                            .checksum = be32_get(raw + 20)};

    if (be32_get(raw + CRC_AT) != crc_of(raw, &id, revision))
        return false;
    *out = (struct version_entry){be64_get(raw), id, be32_get(raw + 24)};
    return true;
}

static bool find_in_page(const uint8_t *page, uint32_t count, const struct idx_row *row, uint16_t revision,
                         struct version_entry *out)
{
    for (uint32_t i = 0; i < count; i++)
        if (pos_at(page, i) == needle_offset_bytes(row->offset))
            return decode(page + (size_t)i * ENTRY_BYTES, row, revision, out);
    return false;
}

/* A write that has failed may have left part of an entry. */
static int count_entries(int fd, uint64_t *count)
{
    uint64_t bytes;
    int rc = disk_size(fd, &bytes);

    if (rc == 0)
        *count = bytes / ENTRY_BYTES;
    return rc;
}

/* ---- whether the file belongs to this .dat ---- */

/* DFS_ECORRUPT: the entry is not that of a record. */
static int compare_with_record(const struct volume_gen *g, const uint8_t *raw)
{
    uint64_t pos = be64_get(raw), end = atomic_load(&g->end);
    uint8_t head[NEEDLE_HEADER_BYTES];
    struct needle_header h;

    if (pos == 0 || pos % NEEDLE_ALIGN != 0 || pos >= end || end - pos < sizeof head)
        return DFS_ECORRUPT;
    int rc = volume_gen_read(g, head, sizeof head, pos);

    if (rc != 0)
        return rc;
    needle_header_decode(head, &h);
    struct idx_row row = {h.key, needle_offset_of(pos), h.size};
    struct version_reader reader = {.gen = g};
    struct version_entry entry;
    struct version_id id;

    if (!decode(raw, &row, g->revision, &entry))
        return DFS_ECORRUPT;
    rc = version_read(&reader, &row, &id);
    version_reader_release(&reader);
    return rc == 0 && version_hash(&id, 0) != version_hash(&entry.id, 0) ? DFS_ECORRUPT : rc;
}

static int check_last_entry(const struct volume_gen *g, int fd)
{
    uint8_t raw[ENTRY_BYTES];
    uint64_t count;
    int rc = count_entries(fd, &count);

    if (rc != 0 || count == 0)
        return rc;
    rc = disk_read(fd, raw, sizeof raw, (count - 1) * sizeof raw, NULL);
    return rc != 0 ? rc : compare_with_record(g, raw);
}

/* `known` must have been loaded before the file was opened, because the writer may replace the file and then trust the new one. */
static enum trust settle_trust(const struct volume_gen *g, int fd, enum trust known)
{
    if (known != TRUST_UNKNOWN)
        return known;
    int rc = check_last_entry(g, fd);
    enum trust found = rc == 0 ? TRUST_GIVEN : TRUST_DENIED;

    (void)atomic_compare_exchange_strong(&g->versions->trust, &known, found);
    return found;
}

/* ---- reading ---- */

static bool open_if_trusted(struct version_table_reader *r)
{
    enum trust known = atomic_load(&r->gen->versions->trust);
    char path[PATH_BYTES];

    if (known == TRUST_DENIED || disk_open(volume_path(r->gen->volume, VERSION_TABLE_SUFFIX, path), O_RDONLY, &r->fd) != 0)
        return false;
    r->is_open = true;
    if (settle_trust(r->gen, r->fd, known) != TRUST_GIVEN)
        version_table_reader_release(r);
    return r->is_open;
}

static int read_page(struct version_table_reader *r, uint64_t number, uint64_t entry_count)
{
    uint64_t at = number * PAGE_BYTES;
    uint32_t count = (uint32_t)min_u64(VERSION_PAGE_ENTRIES, entry_count - number * VERSION_PAGE_ENTRIES);
    uint64_t window = at - at % PREFETCH_BYTES;

    if (r->count == 0 || window != r->window)
        disk_prefetch(r->fd, window, min_u64(PREFETCH_BYTES, entry_count * ENTRY_BYTES - window));
    r->window = window;
    int rc = disk_read(r->fd, r->page, (size_t)count * ENTRY_BYTES, at, NULL);

    r->count = rc == 0 ? count : 0;
    return rc;
}

static bool page_covers(const struct version_table_reader *r, uint64_t pos)
{
    return r->count > 0 && pos_at(r->page, 0) <= pos && pos <= pos_at(r->page, r->count - 1);
}

/* Reads the page that covers pos, if there is one.  The offsets in [low, high) are between low_pos and high_pos. */
static void seek_page(struct version_table_reader *r, uint64_t pos)
{
    uint64_t entry_count = 0;

    (void)count_entries(r->fd, &entry_count);
    uint64_t low = 0, high = (entry_count + VERSION_PAGE_ENTRIES - 1) / VERSION_PAGE_ENTRIES;
    uint64_t low_pos = 0, high_pos = max_u64(atomic_load(&r->gen->end), pos + 1);

    for (unsigned step = 0; low < high; step++) {
        double share = step < ESTIMATES_MAX ? (double)(pos - low_pos) / (double)(high_pos - low_pos) : 0.5;
        uint64_t number = min_u64(low + (uint64_t)(share * (double)(high - low)), high - 1);

        if (read_page(r, number, entry_count) != 0 || page_covers(r, pos))
            return;
        if (pos < pos_at(r->page, 0)) {
            high = number;
            high_pos = pos_at(r->page, 0);
        } else {
            low = number + 1;
            low_pos = pos_at(r->page, r->count - 1);
        }
    }
}

/* The writer forgets its pending entries only after it has written them, so they are searched first. */
bool version_table_read(struct version_table_reader *r, const struct idx_row *row, struct version_entry *out)
{
    const struct volume_gen *g = r->gen;
    struct version_table *t = g->versions;
    uint64_t pos = needle_offset_bytes(row->offset);

    if (!version_table_applies(g) || idx_row_deletes(row) ||
        pos + needle_record_bytes(g->version, row->size) > atomic_load(&g->end))
        return false;
    pthread_mutex_lock(&t->lock);
    bool is_pending = find_in_page(t->pending, t->pending_count, row, g->revision, out);
    pthread_mutex_unlock(&t->lock);
    if (is_pending)
        return true;
    if (!r->is_open && !open_if_trusted(r))
        return false;
    if (!page_covers(r, pos))
        seek_page(r, pos);
    return find_in_page(r->page, r->count, row, g->revision, out);
}

void version_table_reader_release(struct version_table_reader *r)
{
    if (r->is_open)
        disk_close(&r->fd);
    r->is_open = false;
    r->count = 0;
}

bool version_table_find(const struct volume_gen *g, const struct idx_row *row, struct version_entry *out)
{
    struct version_table_reader r = {.gen = g};
    bool is_found = version_table_read(&r, row, out);

    version_table_reader_release(&r);
    return is_found;
}

/* ---- appending ---- */

static int append_pending(const struct volume_gen *g, int fd)
{
    struct version_table *t = g->versions;
    uint64_t count;
    int rc = settle_trust(g, fd, atomic_load(&t->trust)) == TRUST_GIVEN ? 0 : disk_truncate(fd, 0);

    if (rc != 0)
        return rc;
    atomic_store(&t->trust, TRUST_GIVEN);
    rc = count_entries(fd, &count);
    if (rc != 0)
        return rc;
    return disk_write(fd, t->pending, (size_t)t->pending_count * ENTRY_BYTES, count * ENTRY_BYTES);
}

void version_table_write_pending(const struct volume_gen *g)
{
    struct version_table *t = g->versions;
    uint8_t *page = t->pending;
    char path[PATH_BYTES];
    int fd = -1;

    if (page == NULL)
        return;
    if (disk_location_verify(g->volume->location) == 0 && /* do not write into an empty mount point */
        disk_open(volume_path(g->volume, VERSION_TABLE_SUFFIX, path), O_RDWR | O_CREAT, &fd) == 0)
        (void)append_pending(g, fd);
    disk_close(&fd);
    pthread_mutex_lock(&t->lock);
    t->pending = NULL;
    t->pending_count = 0;
    pthread_mutex_unlock(&t->lock);
    free(page);
}

void version_table_append(const struct volume_gen *g, uint64_t pos, const struct needle *n)
{
    struct version_table *t = g->versions;
    struct version_entry entry = version_entry_of(pos, n);

    if (!version_table_applies(g))
        return;
    uint8_t *page = t->pending != NULL ? t->pending : malloc(PAGE_BYTES);

    if (page == NULL)
        return;
    encode(&entry, g->revision, page, t->pending_count);
    pthread_mutex_lock(&t->lock);
    t->pending = page;
    t->pending_count++;
    pthread_mutex_unlock(&t->lock);
    if (t->pending_count == VERSION_PAGE_ENTRIES || pos - pos_at(page, 0) >= PENDING_SPAN_BYTES)
        version_table_write_pending(g);
}

/* ---- building ---- */

static bool may_change_files(const struct volume *v)
{
    const unsigned untouchable = VOLUME_CLOSING | VOLUME_UNMOUNTED | VOLUME_OFFLINE | VOLUME_PROTECTED;

    if ((atomic_load(&v->no_write) & untouchable) != 0 || v->location->read_only)
        return false;
    return disk_location_no_write(v->location) == 0 && disk_location_verify(v->location) == 0;
}

struct version_builder *version_builder_new(const struct volume_gen *g, uint16_t revision)
{
    const struct volume *v = g->volume;

    if (!version_table_applies(g) || !may_change_files(v) || atomic_load(&v->location->low_space))
        return NULL;
    struct version_builder *b = calloc(1, sizeof *b);

    if (b == NULL)
        return NULL;
    b->revision = revision;
    (void)snprintf(b->path, sizeof b->path, "%s" VERSION_BUILDER_INFIX "%u", v->base, revision);
    if (disk_open(b->path, O_RDWR | O_CREAT | O_EXCL, &b->fd) == 0)
        return b;
    free(b);
    return NULL;
}

static void write_page(struct version_builder *b)
{
    size_t bytes = (size_t)b->count * ENTRY_BYTES;

    if (b->rc == 0 && bytes > 0)
        b->rc = disk_write(b->fd, b->page, bytes, b->written_bytes);
    b->written_bytes += bytes;
    b->count = 0;
}

static void keep_entry(struct version_builder *b, uint64_t pos)
{
    b->last_pos = pos;
    if (++b->count == VERSION_PAGE_ENTRIES)
        write_page(b);
}

void version_builder_add(struct version_builder *b, const struct version_entry *entry)
{
    if (b == NULL || entry->pos <= b->last_pos)
        return;
    encode(entry, b->revision, b->page, b->count);
    keep_entry(b, entry->pos);
}

/* Copies the entries of g's present table that come after the builder's last one.  They are at its end. */
static void take_later_entries(struct version_builder *b, const struct volume_gen *g)
{
    struct version_table_reader r = {.gen = g};
    uint64_t entry_count = 0;

    version_table_write_pending(g);
    if (open_if_trusted(&r))
        (void)count_entries(r.fd, &entry_count);
    uint64_t page_count = (entry_count + VERSION_PAGE_ENTRIES - 1) / VERSION_PAGE_ENTRIES;
    uint64_t number = page_count;

    while (number > 0 && read_page(&r, --number, entry_count) == 0 && pos_at(r.page, 0) > b->last_pos)
        ;
    for (; number < page_count && read_page(&r, number, entry_count) == 0; number++) {
        for (uint32_t i = 0; i < r.count; i++) {
            if (pos_at(r.page, i) <= b->last_pos || pos_at(r.page, i) >= atomic_load(&g->end))
                continue;
            memcpy(b->page + (size_t)b->count * ENTRY_BYTES, r.page + (size_t)i * ENTRY_BYTES, ENTRY_BYTES);
            keep_entry(b, pos_at(r.page, i));
        }
    }
    version_table_reader_release(&r);
}

void version_builder_install(struct version_builder *b, const struct volume_gen *g)
{
    char path[PATH_BYTES];

    if (b == NULL || !may_change_files(g->volume))
        return;
    take_later_entries(b, g);
    write_page(b);
    if (b->rc != 0 || b->written_bytes == 0 || disk_rename(b->path, volume_path(g->volume, VERSION_TABLE_SUFFIX, path)) != 0)
        return;
    b->path[0] = '\0';
    atomic_store(&g->versions->trust, TRUST_GIVEN);
}

void version_builder_free(struct version_builder *b)
{
    if (b == NULL)
        return;
    disk_close(&b->fd);
    if (b->path[0] != '\0')
        (void)disk_unlink(b->path);
    free(b);
}
