/* Reads the records, index entries and files of a volume by offset, and stores extra files next to it. */
#include <ctype.h>
#include <fcntl.h>
#include <stdlib.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/sys/memory.h"
#include "volume/engine/core/disk_location.h"
#include "volume/engine/core/store_internal.h"
#include "volume/engine/files/version_table.h"
#include "volume/engine/location/location_names.h"
#include "volume/engine/raw/arrival_files.h"
#include "volume/engine/raw/expanded_dat.h"
#include "volume/engine/read/doubts.h"
#include "volume/engine/records/gen_read.h"
#include "volume/engine/records/stub_table.h"
#include "volume/engine/replica/replica_view.h"

#define PATH_BYTES (VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX)
#define FOUND 1
#define FINGERPRINTS_AT_ONCE 512u

struct reader {
    struct raw_volume shown;
    struct replica_view view;
    struct version_table_reader versions;
    struct expanded_dat *expanded; /* NULL: the files appear as they are stored */
    char *buf;
    size_t cap;
};

static struct reader *reader_of(struct raw_volume *r)
{
    return CONTAINER_OF(r, struct reader, shown);
}

static int measure(struct volume *v, void *arg)
{
    struct reader *d = arg;
    int rc = replica_view_advance(&d->view);

    volume_info_get(v, &d->shown.info);
    d->shown.offset_width = v->offset_width;
    d->shown.entry_count = d->view.entry_count;
    d->shown.idx_bytes = d->view.entry_count * idx_row_bytes(v->offset_width);
    return rc;
}

int raw_open(struct store *s, uint32_t volume_id, struct raw_volume **out)
{
    struct reader *d = calloc(1, sizeof *d);
    int rc = d == NULL ? DFS_ENOMEM : replica_view_open(s, volume_id, &d->view);

    if (rc != 0) {
        free(d);
        return rc;
    }
    d->versions.gen = d->view.gen;
    rc = volume_try_on_writer(d->view.volume, measure, d);
    if (rc == 0)
        *out = &d->shown;
    else
        raw_close(&d->shown);
    return rc;
}

/* Some copies never say that they have ended.  They are forgotten when the pause, PUNCH_PAUSE_AFTER_RAW_MS, has run out. */
static void pause_punching(struct volume *v, const struct raw_volume *r)
{
    uint64_t now_ms = clock_mono_ms() | 1;

    pthread_mutex_lock(&v->lock);
    if (r->begins_copy && now_ms >= atomic_load(&v->raw_read_ms) + PUNCH_PAUSE_AFTER_RAW_MS)
        v->raw_copies = 0;
    bool is_last = r->ends_copy && v->raw_copies == 1;

    if (r->begins_copy)
        v->raw_copies++;
    else if (r->ends_copy && v->raw_copies > 0)
        v->raw_copies--;
    atomic_store(&v->raw_read_ms, is_last ? 0 : now_ms);
    pthread_mutex_unlock(&v->lock);
}

void raw_close(struct raw_volume *r)
{
    if (r == NULL)
        return;
    if (!r->tolerates_holes)
        pause_punching(reader_of(r)->view.volume, r);
    expanded_dat_close(reader_of(r)->expanded);
    version_table_reader_release(&reader_of(r)->versions);
    replica_view_close(&reader_of(r)->view);
    free(reader_of(r)->buf);
    free(reader_of(r));
}

/* The present end of the .dat, which may have grown since the snapshot. */
static uint64_t dat_end(const struct reader *d)
{
    uint64_t end = atomic_load(&d->view.gen->end);

    return d->expanded != NULL ? expanded_dat_pos(d->expanded, end) : end;
}

int raw_expand(struct raw_volume *r)
{
    struct reader *d = reader_of(r);

    if (d->view.gen->shard_set == 0 || d->expanded != NULL)
        return 0;
    int rc = expanded_dat_open(&d->view, &d->expanded);
    if (rc != 0)
        return rc;
    r->info.dat_bytes = expanded_dat_pos(d->expanded, r->info.dat_bytes);
    return r->info.dat_bytes > idx_addressable_end(r->offset_width) ? DFS_ETOOBIG : 0;
}

/* ---- records and index entries ---- */

static int read_dat(struct reader *d, void *out, size_t n, uint64_t pos)
{
    return d->expanded != NULL ? expanded_dat_read(d->expanded, pos, n, out) : volume_gen_read(d->view.gen, out, n, pos);
}

static int show_entry(struct reader *d, struct idx_row *row)
{
    return d->expanded != NULL ? expanded_dat_entry(d->expanded, row) : 0;
}

/* An unmount waits for the readers of a volume, so they fail once it is closing. */
static int prepare_read(struct reader *d, size_t n)
{
    if ((atomic_load(&d->view.volume->no_write) & VOLUME_CLOSING) != 0)
        return DFS_EUNAVAILABLE;
    if (n > d->cap) {
        free(d->buf);
        d->buf = memory_io_buffer(n);
        d->cap = d->buf != NULL ? n : 0;
    }
    return n > d->cap ? DFS_ENOMEM : 0;
}

int raw_read(struct raw_volume *r, uint64_t pos, uint64_t n, struct bytes *out)
{
    struct reader *d = reader_of(r);
    uint64_t end = dat_end(d);
    int rc = pos > end || n > end - pos ? DFS_EINVAL : prepare_read(d, n);

    if (rc == 0 && n > 0)
        rc = read_dat(d, d->buf, n, pos);
    if (rc == 0)
        *out = bytes_of(d->buf, n);
    return rc;
}

int raw_read_meta(struct raw_volume *r, uint64_t pos, struct needle *out)
{
    uint8_t version = r->info.version, head[NEEDLE_HEADER_BYTES + 4];
    struct needle_header h;
    struct bytes got;
    uint32_t data_bytes;
    int rc = raw_read(r, pos, sizeof head, &got);

    if (rc == 0)
        rc = needle_data_bytes(version, got, &data_bytes);
    if (rc != 0)
        return rc;
    memcpy(head, got.p, sizeof head);
    needle_header_decode(head, &h);
    uint64_t trail = needle_trail_offset(version, h.size, data_bytes);
    rc = raw_read(r, pos + trail, min_u64(needle_record_bytes(version, h.size) - trail, NEEDLE_TRAILER_MAX), &got);
    return rc != 0 ? rc : needle_decode_split(version, bytes_of(head, sizeof head), got, out);
}

int raw_find(struct raw_volume *r, uint64_t key, struct idx_row *out)
{
    int rc = replica_view_find(&reader_of(r)->view, key, out);

    return rc != 0 ? rc : show_entry(reader_of(r), out);
}

bool raw_find_cookie(struct raw_volume *r, uint64_t key, uint32_t *out)
{
    struct reader *d = reader_of(r);
    struct version_entry entry;
    struct idx_row row;
    bool is_found;

    if (prepare_read(d, 0) != 0 || replica_view_find(&d->view, key, &row) != 0)
        return false;
    if (volume_gen_has_stub(d->view.gen, row.offset))
        is_found = version_read(&d->view.reader, &row, &entry.id) == 0;
    else
        is_found = version_table_read(&d->versions, &row, &entry);
    if (is_found)
        *out = entry.id.cookie;
    return is_found;
}

int raw_read_stored(struct raw_volume *r, uint64_t pos, size_t n, void *out)
{
    struct reader *d = reader_of(r);
    uint64_t end = atomic_load(&d->view.gen->end);
    int rc = pos > end || n > end - pos ? DFS_ECORRUPT : prepare_read(d, 0);

    return rc != 0 ? rc : volume_gen_read(d->view.gen, out, n, pos);
}

bool raw_is_doubted(struct raw_volume *r, const struct needle *n)
{
    return doubts_has(r->info.id, n);
}

void raw_suspect(struct raw_volume *r, uint64_t key)
{
    volume_suspect(reader_of(r)->view.volume, key);
}

struct entry_walk {
    struct reader *reader;
    int (*fn)(void *arg, const struct idx_row *row);
    void *arg;
};

static int pass_entry(void *arg, const struct idx_row *stored)
{
    const struct entry_walk *w = arg;
    struct idx_row row = *stored;
    int rc = show_entry(w->reader, &row);

    return rc != 0 ? rc : w->fn(w->arg, &row);
}

int raw_each_entry(struct raw_volume *r, uint64_t from, int (*fn)(void *arg, const struct idx_row *row), void *arg)
{
    struct reader *d = reader_of(r);

    return replica_view_each_entry(&d->view, from, r->entry_count, pass_entry, &(struct entry_walk){d, fn, arg});
}

struct search {
    struct version_reader *reader;
    uint64_t since_ns;
    uint64_t row;   /* the next one */
    uint64_t first; /* first entry that is later than since_ns or follows the reader's last record */
};

static int search_entry(void *arg, const struct idx_row *row)
{
    struct search *s = arg;
    struct version_id id;
    int rc = version_read(s->reader, row, &id);

    s->row++;
    if (rc != 0 || id.time_ns < s->since_ns)
        return rc == DFS_ECORRUPT ? 0 : rc;
    s->first = min_u64(s->first, id.time_ns == s->since_ns ? s->row : s->row - 1);
    return id.time_ns == s->since_ns ? FOUND : 0;
}

/* Times do not always increase, so whatever follows the reader's last record is new to it, however old. If a vacuum may have
 * removed that record, or a conversion may have moved a later arrival before it, the reader gets everything. */
int raw_entry_since(struct raw_volume *r, uint64_t since_ns, uint64_t *row)
{
    struct replica_view *view = &reader_of(r)->view;

    if (since_ns == 0 || r->info.version != NEEDLE_V3) {
        *row = since_ns == 0 ? 0 : r->entry_count;
        return 0;
    }
    struct search s = {&view->reader, since_ns, replica_view_entry_after(view, since_ns - 1), r->entry_count};
    if (view->lost_order && s.row == 0) {
        *row = 0;
        return 0;
    }
    int rc = replica_view_each_entry(view, s.row, r->entry_count, search_entry, &s);
    *row = rc != FOUND && r->info.compact_revision != 0 && since_ns <= r->info.last_append_ns ? 0 : s.first;
    return rc == FOUND ? 0 : rc;
}

/* ---- files ---- */

static bool is_suffix(const char *text)
{
    size_t n = 1;

    while (text[0] == '.' && isalnum((unsigned char)text[n]))
        n++;
    return n > 1 && n < VOLUME_SUFFIX_MAX && text[n] == '\0';
}

/* The range may begin and end inside an entry. */
static int read_expanded_idx(struct reader *d, char *out, size_t n, uint64_t pos)
{
    unsigned width = d->shown.offset_width;
    size_t step = idx_row_bytes(width), lead = pos % step, bytes = (lead + n + step - 1) / step * step;
    uint8_t *entries = malloc(bytes);
    int rc = entries != NULL ? disk_read(d->view.idx_fd, entries, bytes, pos - lead, NULL) : DFS_ENOMEM;

    for (size_t at = 0; at < bytes && rc == 0; at += step) {
        uint8_t encoded[IDX_ROW_BYTES_MAX];
        struct idx_row row;

        idx_row_decode(width, entries + at, &row);
        rc = expanded_dat_entry(d->expanded, &row);
        if (rc == 0 && needle_offset_bytes(row.offset) >= idx_addressable_end(width))
            rc = DFS_ECORRUPT;
        if (rc == 0)
            memcpy(entries + at, encoded, idx_row_encode(width, &row, encoded));
    }
    if (rc == 0)
        memcpy(out, entries + lead, n);
    free(entries);
    return rc;
}

static int read_file(struct reader *d, int fd, size_t n, uint64_t pos)
{
    if (fd == d->view.gen->fd)
        return read_dat(d, d->buf, n, pos);
    if (fd == d->view.idx_fd && d->expanded != NULL)
        return read_expanded_idx(d, d->buf, n, pos);
    return disk_read(fd, d->buf, n, pos, NULL);
}

static int each_piece(struct reader *d, int fd, uint64_t from, uint64_t to, raw_piece_fn *fn, void *arg)
{
    struct stat st;
    int rc = disk_fstat(fd, &st);

    if (rc != 0 || !S_ISREG(st.st_mode))
        return rc != 0 ? rc : DFS_ENOTFOUND;
    bool is_dat = fd == d->view.gen->fd; /* a .dat may have zeros after its last record */
    uint64_t bytes = is_dat ? d->shown.info.dat_bytes : fd == d->view.idx_fd ? d->shown.idx_bytes : (uint64_t)st.st_size;
    uint64_t end = min_u64(bytes, to), pos = min_u64(from, end);
    do {
        size_t n = (size_t)min_u64(end - pos, RAW_PIECE_BYTES);

        rc = prepare_read(d, n);
        if (rc == 0 && n > 0)
            rc = read_file(d, fd, n, pos);
        if (rc == 0)
            rc = fn(arg, bytes_of(d->buf, n), (uint64_t)st.st_mtim.tv_sec * 1000000000 + (uint64_t)st.st_mtim.tv_nsec);
        pos += n;
    } while (rc == 0 && pos < end);
    return rc;
}

void raw_fingerprint(const struct needle *n, uint8_t out[RAW_FINGERPRINT_BYTES])
{
    be64_put(out, n->append_at_ns);
    be32_put(out + 8, n->cookie);
    be32_put(out + 12, n->checksum);
}

struct fingerprints {
    struct raw_volume *volume;
    size_t count;
    uint8_t of_entry[FINGERPRINTS_AT_ONCE][RAW_FINGERPRINT_BYTES];
};

/* A stub has all that a fingerprint needs, so the shards are not read. */
static int read_for_fingerprint(struct raw_volume *r, struct idx_row row, struct needle *out)
{
    const struct volume_gen *g = reader_of(r)->view.gen;
    struct stub stub;

    if (!volume_gen_has_stub(g, row.offset))
        return show_entry(reader_of(r), &row) != 0 ? DFS_ECORRUPT : raw_read_meta(r, needle_offset_bytes(row.offset), out);
    int rc = volume_gen_read_stub(g, &row, false, &stub);
    if (rc == 0)
        *out = stub_needle(&stub);
    return rc;
}

static int add_fingerprint(void *arg, const struct idx_row *row)
{
    struct fingerprints *m = arg;
    struct needle n;

    if (idx_row_deletes(row) || read_for_fingerprint(m->volume, *row, &n) != 0)
        n = (struct needle){0};
    raw_fingerprint(&n, m->of_entry[m->count++]);
    return 0;
}

static int each_fingerprint(struct raw_volume *r, uint64_t row, uint64_t end, raw_piece_fn *fn, void *arg)
{
    int rc;

    do {
        struct fingerprints m = {.volume = r};

        rc = replica_view_each_entry(&reader_of(r)->view, row, min_u64(end, row + FINGERPRINTS_AT_ONCE), add_fingerprint, &m);
        if (rc == 0)
            rc = fn(arg, bytes_of(m.of_entry, m.count * RAW_FINGERPRINT_BYTES), 0);
        row += FINGERPRINTS_AT_ONCE;
    } while (rc == 0 && row < end);
    return rc;
}

int raw_each_piece(struct raw_volume *r, const char *suffix, uint64_t from, uint64_t to, raw_piece_fn *fn, void *arg)
{
    struct reader *d = reader_of(r);
    char path[PATH_BYTES];
    int fd = -1;

    if (strcmp(suffix, RAW_FINGERPRINTS_SUFFIX) == 0)
        return each_fingerprint(r, from / RAW_FINGERPRINT_BYTES, min_u64(r->entry_count, to / RAW_FINGERPRINT_BYTES), fn, arg);
    if (strcmp(suffix, ".dat") == 0)
        return each_piece(d, d->view.gen->fd, from, to, fn, arg);
    if (strcmp(suffix, ".idx") == 0)
        return each_piece(d, d->view.idx_fd, from, to, fn, arg);
    int rc = is_suffix(suffix) ? disk_open(volume_path(d->view.volume, suffix, path), O_RDONLY, &fd) : DFS_EINVAL;
    if (rc == 0)
        rc = each_piece(d, fd, from, to, fn, arg);
    disk_close(&fd);
    return rc;
}

static int write_pieces(const struct volume *v, int fd, int (*next)(void *arg, struct bytes *piece), void *arg)
{
    struct bytes piece = BYTES_NONE;
    int rc = 0;

    for (uint64_t pos = 0; rc == 0; pos += piece.n) {
        rc = next(arg, &piece);
        if (rc == 0 && piece.n == 0)
            return disk_sync(fd);
        if (rc == 0)
            rc = atomic_load(&v->location->low_space) ? DFS_ENOSPC : disk_write(fd, piece.p, piece.n, pos);
    }
    return rc;
}

static int store_beside(const struct volume *v, const char *suffix, int (*next)(void *arg, struct bytes *piece), void *arg)
{
    char from[PATH_BYTES], to[PATH_BYTES];
    struct bytes own;
    int fd = -1;

    if (volume_name_id(bytes_str(volume_path(v, suffix, to) + strlen(v->location->dir) + 1), &own) != 0)
        return DFS_EDENIED;
    int rc = disk_open(volume_path(v, ARRIVING_BESIDE, from), O_WRONLY | O_CREAT | O_EXCL, &fd);
    if (rc != 0)
        return rc;
    rc = write_pieces(v, fd, next, arg);
    disk_close(&fd);
    if (rc == 0)
        rc = disk_rename(from, to);
    if (rc == 0)
        return disk_sync_folder(v->location->dir);
    (void)disk_unlink(from);
    return rc;
}

int raw_store_beside(struct store *s, uint32_t volume_id, const char *suffix, int (*next)(void *arg, struct bytes *piece),
                     void *arg)
{
    struct volume *v = store_get(s, volume_id);
    int rc = !is_suffix(suffix) ? DFS_EINVAL : v == NULL ? DFS_ENOVOLUME : store_beside(v, suffix, next, arg);

    volume_unref(v);
    return rc;
}

struct name_search {
    uint32_t volume_id;
    char *collection;
};

static int on_name(const char *name, void *arg)
{
    const struct name_search *search = arg;
    struct bytes base, collection;
    uint32_t id;
    bool is_wanted = name_strip_suffix(bytes_str(name), ".dat", &base) && volume_base_parse(base, &collection, &id) == 0 &&
                     id == search->volume_id;

    return is_wanted && collection_name_text(collection, search->collection) == 0 ? FOUND : 0;
}

bool raw_find_collection(struct store *s, uint32_t volume_id, char out[COLLECTION_NAME_MAX + 1])
{
    for (uint32_t i = 0; i < s->location_count; i++) {
        const struct disk_location *loc = s->locations[i];

        if (loc->state == DIR_IN_USE && !disk_monitor_hangs(loc->monitor) &&
            disk_list(loc->dir, on_name, &(struct name_search){volume_id, out}) == FOUND)
            return true;
    }
    return false;
}
