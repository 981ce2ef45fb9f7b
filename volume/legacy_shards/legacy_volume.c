/* Reads the local files of a volume that SeaweedFS has erasure-coded, and keeps its deleted keys. */
#include "volume/legacy_shards/legacy_volume.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>

#include "needle/array.h"
#include "needle/check.h"
#include "needle/err.h"
#include "needle/order.h"
#include "net/sys/disk.h"
#include "net/sys/log.h"
#include "net/sys/memory.h"

#define PIECE_BYTES    (256u << 10)
#define KEY_BYTES      8u
/* The width of the index is judged by this much of it, which is whole rows in both widths. */
#define SAMPLE_BYTES   (16u * IDX_ROW_BYTES_4 * IDX_ROW_BYTES_5)
/* Journals may name so many keys that the index does not have. */
#define STRAY_KEYS_MAX (1u << 24)

static int open_file(const struct legacy_volume *v, struct legacy_place at, const char *suffix, int flags, int *fd)
{
    char path[LEGACY_PATH_MAX];
    int rc = store_legacy_path(v->store, at, v->base, suffix, path);

    return rc != 0 ? rc : disk_open(path, flags, fd);
}

static int read_pieces(const struct legacy_volume *v, struct legacy_place at, const char *suffix,
                       int (*fn)(void *arg, struct bytes piece), void *arg)
{
    char *piece = memory_io_buffer(PIECE_BYTES);
    size_t got = PIECE_BYTES;
    int fd = -1, rc = piece == NULL ? DFS_ENOMEM : open_file(v, at, suffix, O_RDONLY, &fd);

    for (uint64_t pos = 0; rc == 0 && got == PIECE_BYTES; pos += got) {
        rc = disk_read(fd, piece, PIECE_BYTES, pos, &got);
        if (rc == 0 || rc == DFS_ESHORT)
            rc = fn(arg, bytes_of(piece, got));
    }
    disk_close(&fd);
    free(piece);
    return rc;
}

int legacy_rows_feed(void *rows, struct bytes piece)
{
    struct legacy_rows *r = rows;
    int rc = 0;

    while (piece.n > 0 && rc == 0) {
        size_t n = (size_t)min_u64(piece.n, r->row_bytes - r->part_bytes);

        memcpy(r->part + r->part_bytes, piece.p, n);
        piece = bytes_of(piece.p + n, piece.n - n);
        r->part_bytes = (r->part_bytes + n) % r->row_bytes;
        if (r->part_bytes == 0)
            rc = r->fn(r->arg, r->part);
    }
    return rc;
}

/* ---- deleted keys ---- */

static void sort_keys(struct legacy_keys *keys)
{
    size_t kept = 0;

    if (keys->count > 1)
        qsort(keys->v, keys->count, sizeof *keys->v, order_by_u64);
    for (size_t i = 0; i < keys->count; i++)
        if (kept == 0 || keys->v[kept - 1] != keys->v[i])
            keys->v[kept++] = keys->v[i];
    keys->count = kept;
}

/* A journal may repeat its keys many times, so duplicates are dropped before the array grows. */
static int add_key(struct legacy_keys *keys, uint64_t key, uint64_t count_max)
{
    if (keys->count == keys->cap) {
        sort_keys(keys);
        if (keys->count > count_max)
            return DFS_ETOOBIG;
        if (!ARRAY_RESERVE(keys->v, keys->cap, keys->count + keys->count / 2 + 1))
            return DFS_ENOMEM;
    }
    keys->v[keys->count++] = key;
    return 0;
}

bool legacy_volume_is_deleted(struct legacy_volume *v, uint64_t key)
{
    pthread_mutex_lock(&v->lock);
    bool found = v->deleted.count > 0 && bsearch(&key, v->deleted.v, v->deleted.count, sizeof key, order_by_u64) != NULL;
    pthread_mutex_unlock(&v->lock);
    return found;
}

int legacy_volume_copy_deleted(struct legacy_volume *v, struct legacy_keys *out)
{
    pthread_mutex_lock(&v->lock);
    size_t count = v->deleted.count;
    uint64_t *copy = reallocarray(NULL, count + 1, sizeof *copy);
    if (copy != NULL && count > 0)
        memcpy(copy, v->deleted.v, count * sizeof *copy);
    pthread_mutex_unlock(&v->lock);
    if (copy == NULL)
        return DFS_ENOMEM;
    *out = (struct legacy_keys){copy, count, count + 1};
    return 0;
}

int legacy_volume_note_deleted(struct legacy_volume *v, struct legacy_keys *fresh, uint64_t key)
{
    return legacy_volume_is_deleted(v, key) ? 0 : add_key(fresh, key, v->rows + STRAY_KEYS_MAX);
}

/* A key that a crash has torn is overwritten.  Its holder still has it. */
static int append_to_journal(const struct legacy_volume *v, const uint8_t *keys, size_t bytes)
{
    char dir[LEGACY_PATH_MAX];
    uint64_t end = 0;
    int fd = -1, rc = open_file(v, v->index_at, ".ecj", O_WRONLY | O_CREAT, &fd);

    if (rc == 0)
        rc = disk_size(fd, &end);
    if (rc == 0)
        rc = disk_write(fd, keys, bytes, end - end % KEY_BYTES);
    if (rc == 0)
        rc = disk_datasync(fd);
    if (rc == 0 && end == 0 && (rc = store_legacy_path(v->store, v->index_at, "", "", dir)) == 0)
        rc = disk_sync_folder(dir);
    disk_close(&fd);
    return rc;
}

int legacy_volume_delete(struct legacy_volume *v, struct legacy_keys *fresh)
{
    sort_keys(fresh);
    if (fresh->count == 0)
        return 0;
    struct legacy_keys all = {.count = v->deleted.count + fresh->count}, before = v->deleted;
    if (all.count > v->rows + STRAY_KEYS_MAX)
        return DFS_ETOOBIG;
    if (!ARRAY_RESERVE(all.v, all.cap, all.count))
        return DFS_ENOMEM;
    for (size_t i = 0, j = 0; i + j < all.count;) {
        uint64_t *to = &all.v[i + j];

        *to = j == fresh->count || (i < before.count && before.v[i] < fresh->v[j]) ? before.v[i++] : fresh->v[j++];
    }
    pthread_mutex_lock(&v->lock);
    v->deleted = all;
    pthread_mutex_unlock(&v->lock);
    free(before.v);

    for (size_t i = 0; i < fresh->count; i++)
        be64_put(&fresh->v[i], fresh->v[i]);
    int rc = append_to_journal(v, (const uint8_t *)fresh->v, fresh->count * KEY_BYTES);
    if (rc != 0)
        log_warning("cannot append the deletes of other servers to '%s.ecj': %s", v->base, dfs_err_text(rc));
    fresh->count = 0;
    return 0;
}

/* ---- loading ---- */

struct legacy_volume *legacy_volume_new(struct store *s, const struct legacy_file *f)
{
    struct legacy_volume *v = calloc(1, sizeof *v);

    if (v == NULL)
        return NULL;
    v->store = s;
    v->id = f->volume_id;
    v->refs = 1;
    (void)snprintf(v->base, sizeof v->base, "%.*s", (int)f->base.n, f->base.p);
    if (collection_name_text(f->collection, v->collection) != 0)
        v->unusable = "the name of its collection is too long";
    pthread_mutex_init(&v->sync_lock, NULL);
    pthread_mutex_init(&v->lock, NULL);
    return v;
}

void legacy_volume_unref(struct legacy_volume *v)
{
    if (v == NULL || atomic_fetch_sub(&v->refs, 1) > 1)
        return;
    pthread_mutex_destroy(&v->lock);
    pthread_mutex_destroy(&v->sync_lock);
    free(v->deleted.v);
    free(v);
}

static uint64_t size_of(const struct legacy_volume *v, const struct legacy_file *f)
{
    char path[LEGACY_PATH_MAX];
    struct stat st;

    return store_legacy_path(v->store, f->place, v->base, f->suffix, path) == 0 && disk_stat(path, &st) == 0 ? (uint64_t)st.st_size
                                                                                                             : 0;
}

static void add_shard(struct legacy_volume *v, const struct legacy_file *f)
{
    const char *digits = f->suffix + strlen(".ec");

    if (strspn(digits, "0123456789") != 2 || digits[2] != '\0')
        return;
    unsigned shard = (unsigned)(10 * (digits[0] - '0') + digits[1] - '0');
    uint64_t bytes = shard < ERASURE_SHARDS_MAX ? size_of(v, f) : 0;
    if (bytes == 0 || bytes <= v->shard_bytes[shard])
        return;
    v->shards |= 1u << shard;
    v->shard_at[shard] = f->place;
    v->shard_bytes[shard] = bytes;
}

static int add_journal_key(void *arg, const uint8_t *row)
{
    return add_key(arg, be64_get(row), UINT32_MAX);
}

void legacy_volume_add(struct legacy_volume *v, const struct legacy_file *f)
{
    bool is_vif = strcmp(f->suffix, ".vif") == 0;

    v->held |= f->place.held;
    v->in_place |= !f->place.held && !is_vif;
    if (is_vif) {
        if (!v->has_vif || (f->place.held && !v->vif_at.held)) /* the one in place is then the new replica's */
            v->vif_at = f->place;
        v->has_vif = true;
    } else if (strcmp(f->suffix, ".ecx") == 0) {
        uint64_t bytes = size_of(v, f);

        if (!v->has_index || bytes > v->rows) { /* `rows` counts bytes until the width is known */
            v->index_at = f->place;
            v->rows = bytes;
        }
        v->has_index = v->indexes[f->place.dir][f->place.held] = true;
    } else if (strcmp(f->suffix, ".ecj") == 0) {
        struct legacy_rows keys = {.row_bytes = KEY_BYTES, .fn = add_journal_key, .arg = &v->deleted};

        v->lacks_deletes |= read_pieces(v, f->place, ".ecj", legacy_rows_feed, &keys) != 0;
    } else if (strcmp(f->suffix, LEGACY_CLOSED_SUFFIX) == 0) {
        v->closed = true;
        v->closed_at = f->place;
    } else {
        add_shard(v, f);
    }
}

static bool fits_width(struct bytes sample, uint64_t index_bytes, unsigned width)
{
    size_t row_bytes = idx_row_bytes(width);
    struct idx_row row, before = {0};

    if (index_bytes % row_bytes != 0)
        return false;
    for (size_t pos = 0; pos < sample.n; pos += row_bytes, before = row) {
        idx_row_decode(width, (const uint8_t *)sample.p + pos, &row);
        if (pos > 0 && row.key <= before.key)
            return false;
    }
    return true;
}

/* The .vif does not give the width.  An index whose length suits both has at least 16 rows, and is sorted only in the right one. */
static const char *load_index(struct legacy_volume *v)
{
    char sample[SAMPLE_BYTES];
    uint64_t bytes = v->rows;
    struct bytes read = bytes_of(sample, (size_t)min_u64(bytes, sizeof sample));
    int fd = -1, rc = open_file(v, v->index_at, ".ecx", O_RDONLY, &fd);

    if (rc == 0)
        rc = disk_read(fd, sample, read.n, 0, NULL);
    disk_close(&fd);
    if (rc != 0)
        return "its .ecx cannot be read";
    v->offset_width = fits_width(read, bytes, 4) ? 4 : fits_width(read, bytes, 5) ? 5 : 0;
    if (v->offset_width == 0)
        return "its .ecx is corrupt";
    v->rows = bytes / idx_row_bytes(v->offset_width);
    return NULL;
}

/* A deleted row counts if the largest index has its key at the same offset, even if this copy is truncated. */
static int add_deleted_row(void *arg, const uint8_t *bytes)
{
    struct legacy_volume *v = arg;
    struct idx_row row, ours;

    idx_row_decode(v->offset_width, bytes, &row);
    if (row.size != IDX_SIZE_TOMBSTONE)
        return 0;
    int rc = legacy_volume_find(v, row.key, &ours);
    if (rc == 0 && ours.offset.units8 == row.offset.units8)
        return add_key(&v->deleted, row.key, UINT32_MAX);
    return rc == DFS_ENOTFOUND || rc == DFS_ECORRUPT ? 0 : rc;
}

/* Each directory may have an .ecx, and a delete may be recorded in any one of them. */
static const char *load_other_indexes(struct legacy_volume *v)
{
    for (unsigned i = 0; i < 2 * ARRAY_LEN(v->indexes); i++) {
        struct legacy_rows rows = {.row_bytes = idx_row_bytes(v->offset_width), .fn = add_deleted_row, .arg = v};
        struct legacy_place at = {(uint8_t)(i / 2), i % 2 != 0};

        if (v->indexes[at.dir][at.held] && (at.dir != v->index_at.dir || at.held != v->index_at.held))
            v->lacks_deletes |= read_pieces(v, at, ".ecx", legacy_rows_feed, &rows) != 0;
    }
    sort_keys(&v->deleted);
    return v->lacks_deletes ? "one of its .ecx files cannot be read" : NULL;
}

static const char *load(struct legacy_volume *v)
{
    char path[LEGACY_PATH_MAX];
    uint64_t shard_bytes = 0;

    if (v->has_vif && (store_legacy_path(v->store, v->vif_at, v->base, ".vif", path) != 0 || volume_vif_read(path, &v->vif) != 0))
        return "its .vif cannot be read";
    v->version = v->vif.version != 0 ? v->vif.version : NEEDLE_V3;
    for (unsigned i = 0; i < ERASURE_SHARDS_MAX; i++)
        shard_bytes = max_u64(shard_bytes, v->shard_bytes[i]);
    if (v->version > NEEDLE_V3 || legacy_layout_make(&v->vif, shard_bytes, &v->layout) != 0)
        return "the layout of its shards is unknown";
    if (v->lacks_deletes)
        return "its .ecj cannot be read";
    const char *why = v->has_index ? load_index(v) : "its .ecx is missing";
    return why != NULL ? why : load_other_indexes(v);
}

/* If the mark is unreadable, the adoption must not finish with a single copy, so it counts as asking for two. */
static void load_closed_mark(struct legacy_volume *v)
{
    struct replica_placement replication;
    char path[LEGACY_PATH_MAX], *text = NULL;
    size_t n = 0;

    if (store_legacy_path(v->store, v->closed_at, v->base, LEGACY_CLOSED_SUFFIX, path) == 0 &&
        disk_read_file(path, sizeof v->closed_replication, &text, &n) == 0 && n > 0 &&
        replica_placement_parse(bytes_of(text, n), &replication) == 0)
        replica_placement_format(replication, v->closed_replication);
    else
        memcpy(v->closed_replication, "001", sizeof v->closed_replication);
    free(text);
}

void legacy_volume_load(struct legacy_volume *v)
{
    volume_vif_init(&v->vif);
    sort_keys(&v->deleted);
    if (v->closed)
        load_closed_mark(v);
    if (v->unusable == NULL)
        v->unusable = load(v);
    if (v->unusable != NULL)
        v->rows = 0;
}

/* ---- reading ---- */

int legacy_volume_read_shard(const struct legacy_volume *v, struct legacy_extent e, void *out)
{
    char suffix[16];
    int fd = -1;

    if (e.shard >= ERASURE_SHARDS_MAX || (v->shards >> e.shard & 1) == 0)
        return DFS_ENOTFOUND;
    (void)snprintf(suffix, sizeof suffix, ".ec%02u", e.shard);
    int rc = open_file(v, v->shard_at[e.shard], suffix, O_RDONLY, &fd);
    if (rc == 0)
        rc = disk_read(fd, out, (size_t)e.bytes, e.pos, NULL);
    disk_close(&fd);
    return rc;
}

int legacy_volume_read_file(const struct legacy_volume *v, const char *suffix, int (*fn)(void *arg, struct bytes piece), void *arg)
{
    if (strcmp(suffix, ".ecx") == 0 && v->has_index)
        return read_pieces(v, v->index_at, suffix, fn, arg);
    if (strcmp(suffix, ".vif") == 0 && v->has_vif)
        return read_pieces(v, v->vif_at, suffix, fn, arg);
    return DFS_ENOTFOUND;
}

static int search(const struct legacy_volume *v, int fd, uint64_t key, struct idx_row *out)
{
    size_t row_bytes = idx_row_bytes(v->offset_width);

    for (uint64_t low = 0, high = v->rows; low < high;) {
        uint64_t middle = low + (high - low) / 2;
        uint8_t bytes[IDX_ROW_BYTES_MAX];
        struct idx_row row;

        if (disk_read(fd, bytes, row_bytes, middle * row_bytes, NULL) != 0)
            return DFS_EIO;
        idx_row_decode(v->offset_width, bytes, &row);
        if (row.key == key) {
            *out = row;
            return legacy_row_is_corrupt(&row) ? DFS_ECORRUPT : 0;
        }
        if (row.key < key)
            low = middle + 1;
        else
            high = middle;
    }
    return DFS_ENOTFOUND;
}

int legacy_volume_find(const struct legacy_volume *v, uint64_t key, struct idx_row *out)
{
    int fd = -1, rc = open_file(v, v->index_at, ".ecx", O_RDONLY, &fd) != 0 ? DFS_EUNAVAILABLE : search(v, fd, key, out);

    disk_close(&fd);
    return rc;
}
