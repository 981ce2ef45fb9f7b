/* Writes, searches and purges trash segments. */
#include "volume/engine/trash/segment.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>

#include "needle/err.h"
#include "net/sys/log.h"
#include "volume/engine/location/trash_dir.h"

#define MAGIC 0x646673626f78310aull
#define HEAD_BYTES 16u
#define ENTRIES_PER_READ  64u
#define DIRTY_BYTES (8u << 20)
#define HOUR_NS 3600000000000ull
/* For more keys than this, reading all entries is cheaper than a binary search for each. */
#define SEARCHED_KEYS_MAX 16u

/* ---- writing ---- */

static int write_entries(int fd, const struct version_list *list, uint8_t *buf)
{
    uint64_t pos = HEAD_BYTES + list->count * VERSION_ENTRY_BYTES;

    be64_put(buf, MAGIC);
    be64_put(buf + 8, list->count);
    int rc = disk_write(fd, buf, HEAD_BYTES, 0);
    for (size_t from = 0; from < list->count && rc == 0; from += TRASH_SPAN_VERSIONS) {
        size_t count = min_u64(list->count - from, TRASH_SPAN_VERSIONS);

        for (size_t i = 0; i < count; i++) {
            struct file_version file = list->v[from + i];

            file.file = 0;
            file.pos = pos;
            pos += file_version_bytes(&file);
            file_version_encode(&file, buf + i * VERSION_ENTRY_BYTES);
        }
        rc = disk_write(fd, buf, count * VERSION_ENTRY_BYTES, HEAD_BYTES + from * VERSION_ENTRY_BYTES);
    }
    return rc;
}

/* Removes a span from the front of `rest` and returns it. rest->n is not used. */
static struct trash_span next_span(struct trash_span *rest)
{
    struct trash_span span = {.versions = rest->versions, .offset = rest->offset};

    while (rest->count > 0 && span.count < TRASH_SPAN_VERSIONS && span.n < TRASH_SPAN_BYTES) {
        size_t n = min_u64(file_version_bytes(rest->versions) - rest->offset, TRASH_SPAN_BYTES - span.n);

        span.count++;
        span.n += n;
        rest->offset += n;
        if (rest->offset == file_version_bytes(rest->versions))
            *rest = (struct trash_span){.versions = rest->versions + 1, .count = rest->count - 1};
    }
    return span;
}

/* A segment is rarely read, so it is dropped from the page cache as it is written. */
static int write_records(int fd, const struct version_list *list, char *buf, trash_source_fn *source, void *arg)
{
    struct trash_span rest = {.versions = list->v, .count = list->count};
    uint64_t pos = HEAD_BYTES + list->count * VERSION_ENTRY_BYTES, synced = 0;
    int rc = 0;

    while (rest.count > 0 && rc == 0) {
        struct trash_span span = next_span(&rest);

        rc = source(arg, &span, buf);
        if (rc == 0)
            rc = disk_write(fd, buf, span.n, pos);
        pos += span.n;
        if (rc == 0 && (rest.count == 0 || pos - synced >= DIRTY_BYTES)) {
            rc = disk_datasync(fd);
            disk_drop_cache(fd, synced, pos - synced);
            synced = pos;
        }
    }
    return rc;
}

static uint64_t unused_time(const struct volume *v, const struct version_list *list)
{
    char path[TRASH_PATH_MAX];
    uint64_t time_ns = 0;
    struct stat st;

    for (size_t i = 0; i < list->count; i++)
        time_ns = max_u64(time_ns, list->v[i].died_ns);
    while (disk_stat(trash_dir_path(v, time_ns, TRASH_SEGMENT_SUFFIX, path), &st) == 0 ||
           disk_stat(trash_dir_path(v, time_ns, TRASH_TEMP_SUFFIX, path), &st) == 0)
        time_ns++;
    return time_ns;
}

int segment_write(struct volume *v, const struct version_list *list, trash_source_fn *source, void *arg)
{
    char from[TRASH_PATH_MAX], to[TRASH_PATH_MAX], *buf = malloc(TRASH_SPAN_BYTES);
    uint64_t time_ns = unused_time(v, list);
    int fd = -1, rc = buf == NULL ? DFS_ENOMEM : trash_dir_create(v->location);

    if (rc == 0)
        rc = disk_open(trash_dir_path(v, time_ns, TRASH_TEMP_SUFFIX, from), O_WRONLY | O_CREAT | O_EXCL, &fd);
    if (rc == 0)
        rc = write_entries(fd, list, (uint8_t *)buf);
    if (rc == 0)
        rc = write_records(fd, list, buf, source, arg);
    if (rc == 0)
        rc = disk_rename(from, trash_dir_path(v, time_ns, TRASH_SEGMENT_SUFFIX, to));
    if (rc != 0 && fd != -1)
        (void)disk_unlink(from);
    disk_close(&fd);
    free(buf);
    if (rc == DFS_ENOTFOUND) /* the file was evicted while it was being written */
        return DFS_ENOSPC;
    if (rc != 0 && fd == -1)
        log_warning("cannot create a file in '%s/dfs.attic': %s", v->location->dir, dfs_err_text(rc));
    return rc == 0 ? trash_dir_sync(v->location) : rc;
}

void segment_record_rollback(struct volume *v, uint64_t key, uint64_t written_ns)
{
    struct file_version file = {.key = key, .written_ns = written_ns, .died_ns = written_ns, .kind = VERSION_ROLLED_BACK};
    uint8_t entry[VERSION_ENTRY_BYTES];
    char path[TRASH_PATH_MAX];
    uint64_t bytes = 0;
    int fd = -1;

    if (!volume_has_trash(v))
        return;
    file_version_encode(&file, entry);
    int rc = trash_dir_create(v->location);
    if (rc == 0) /* add an hour, so that the file outlasts the write, which died a little later */
        rc = disk_open(trash_dir_path(v, (written_ns / HOUR_NS + 2) * HOUR_NS, TRASH_ROLLBACK_SUFFIX, path), O_WRONLY | O_CREAT,
                       &fd);
    if (rc == 0)
        rc = disk_size(fd, &bytes);
    if (rc == 0)
        rc = disk_write(fd, entry, sizeof entry, bytes - bytes % sizeof entry);
    disk_close(&fd);
    if (rc != 0)
        log_warning("cannot record that a write of %" PRIu32 ",%" PRIx64 " was rolled back: %s", v->id, key, dfs_err_text(rc));
}

/* ---- reading ---- */

struct entries {
    int fd;
    uint64_t bytes, first_pos, count;
    uint64_t pos; /* of the entry that is being visited */
    bool strict;  /* a failed read is an error, and not damage to skip */
};

static int entries_open(const char *path, int flags, bool is_segment, struct entries *r)
{
    uint8_t head[HEAD_BYTES];

    *r = (struct entries){.fd = -1, .first_pos = is_segment ? HEAD_BYTES : 0, .strict = flags != O_RDONLY};
    int rc = disk_open(path, flags, &r->fd);
    if (rc == 0)
        rc = disk_size(r->fd, &r->bytes);
    r->count = r->bytes / VERSION_ENTRY_BYTES;
    if (rc != 0 || !is_segment)
        return rc;
    rc = disk_read(r->fd, head, sizeof head, 0, NULL);
    if (r->strict && rc != 0 && rc != DFS_ESHORT)
        return rc;
    bool intact = rc == 0 && be64_get(head) == MAGIC;
    r->count = intact && be64_get(head + 8) <= r->count ? be64_get(head + 8) : 0;
    return 0;
}

/* Returns an entry number at or before the first entry with this key. */
static uint64_t entries_seek(const struct entries *r, uint64_t key)
{
    uint64_t from = 0, to = r->count;

    while (to - from > ENTRIES_PER_READ) {
        uint64_t middle = from + (to - from) / 2;
        uint8_t entry[VERSION_ENTRY_BYTES];
        struct file_version file;

        if (disk_read(r->fd, entry, sizeof entry, r->first_pos + middle * sizeof entry, NULL) != 0 ||
            file_version_decode(entry, &file) != 0)
            break;
        *(file.key < key ? &from : &to) = middle;
    }
    return from;
}

static int entries_walk(struct entries *r, uint64_t from, uint64_t last_key, file_version_fn *fn, void *arg)
{
    uint8_t piece[ENTRIES_PER_READ * VERSION_ENTRY_BYTES];
    struct file_version file;
    int rc = 0;

    for (; from < r->count && rc == 0; from += ENTRIES_PER_READ) {
        size_t n = min_u64(r->count - from, ENTRIES_PER_READ) * VERSION_ENTRY_BYTES;

        r->pos = r->first_pos + from * VERSION_ENTRY_BYTES;
        int read_rc = disk_read(r->fd, piece, n, r->pos, NULL);
        if (r->strict && read_rc != 0 && read_rc != DFS_ESHORT)
            return read_rc;
        for (size_t at = 0; at < n && rc == 0; at += VERSION_ENTRY_BYTES, r->pos += VERSION_ENTRY_BYTES) {
            if (read_rc != 0 || file_version_decode(piece + at, &file) != 0 || file.pos + file_version_bytes(&file) > r->bytes)
                continue;
            if (file.key > last_key)
                return 0;
            if (file.kind != VERSION_NONE)
                rc = fn(arg, &file);
        }
    }
    return rc;
}

struct search {
    const struct volume *volume;
    uint64_t since_ns, file;
    const struct version_list *keys;
    file_version_fn *fn;
    void *arg;
};

static int show_if_wanted(void *arg, const struct file_version *entry)
{
    const struct search *s = arg;
    struct file_version file = *entry;

    if ((file.kind == VERSION_DEAD && file.died_ns < s->since_ns) ||
        (s->keys != NULL && version_list_of_key(s->keys, file.key).count == 0))
        return 0;
    file.file = s->file;
    return s->fn(s->arg, &file);
}

static int search_file(void *arg, const struct trash_file *f)
{
    struct search *s = arg;
    bool is_segment = strcmp(f->suffix, TRASH_SEGMENT_SUFFIX) == 0;
    struct entries r;

    if ((is_segment ? f->time_ns < s->since_ns : strcmp(f->suffix, TRASH_ROLLBACK_SUFFIX) != 0) ||
        !collection_name_is(f->collection, s->volume->collection))
        return 0;
    s->file = f->time_ns;
    int rc = entries_open(f->path, O_RDONLY, is_segment, &r);
    if (is_segment && s->keys != NULL && s->keys->count <= SEARCHED_KEYS_MAX) {
        for (size_t i = 0; i < s->keys->count && rc == 0; i++)
            rc = entries_walk(&r, entries_seek(&r, s->keys->v[i].key), s->keys->v[i].key, show_if_wanted, s);
    } else if (rc == 0) {
        rc = entries_walk(&r, 0, UINT64_MAX, show_if_wanted, s);
    }
    disk_close(&r.fd);
    return rc == DFS_ENOTFOUND ? 0 : rc;
}

int segment_each(struct volume *v, uint64_t since_ns, const struct version_list *keys, file_version_fn *fn, void *arg)
{
    return trash_dir_each(v->location, v->id, search_file, &(struct search){v, since_ns, 0, keys, fn, arg});
}

static int last_accepted(struct version_list *all, struct file_version *found)
{
    version_list_sort(all);
    for (size_t i = all->count; i-- > 0;) {
        *found = all->v[version_list_seek(all, all->v[i].key, all->v[i].written_ns)];
        if (found->kind == VERSION_DEAD)
            return 0;
    }
    return DFS_ENOTFOUND;
}

int segment_find(struct volume *v, uint64_t key, struct file_version *found, struct volume_gen **out)
{
    struct version_list all = {0}, keys = {.v = &(struct file_version){.key = key}, .count = 1};
    char path[TRASH_PATH_MAX];
    int fd = -1, rc = segment_each(v, trash_dir_horizon_ns(v), &keys, version_list_add, &all);

    if (rc == 0)
        rc = last_accepted(&all, found);
    free(all.v);
    if (rc == 0)
        rc = disk_open(trash_dir_path(v, found->file, TRASH_SEGMENT_SUFFIX, path), O_RDONLY, &fd);
    if (rc == 0)
        rc = volume_gen_new(v, fd, NULL, 0, found->pos + file_version_bytes(found), out);
    if (rc != 0)
        disk_close(&fd);
    return rc;
}

/* ---- purging ---- */

struct wipe {
    struct entries entries;
    const struct version_list *files;
    uint64_t done_pos;
};

static int wipe_up_to(const struct wipe *w, uint64_t pos)
{
    return pos > w->done_pos ? disk_write_zeros(w->entries.fd, w->done_pos, pos - w->done_pos) : 0;
}

static int wipe_or_spare(void *arg, const struct file_version *file)
{
    struct wipe *w = arg;
    struct version_list named = version_list_of_key(w->files, file->key);
    uint8_t entry[VERSION_ENTRY_BYTES];

    for (size_t i = 0; i < named.count; i++) {
        if (named.v[i].cookie != file->cookie)
            continue;
        file_version_encode(&(struct file_version){.key = file->key}, entry);
        return disk_write(w->entries.fd, entry, sizeof entry, w->entries.pos);
    }
    int rc = wipe_up_to(w, file->pos);
    w->done_pos = file->pos + file_version_bytes(file);
    return rc;
}

/* Zeroes all bytes that no intact entry of another file refers to, including those of damaged entries and interrupted purges. */
int segment_wipe(const char *path, const struct version_list *files)
{
    struct wipe w = {.files = files};
    int rc = entries_open(path, O_RDWR, true, &w.entries);

    w.done_pos = HEAD_BYTES + w.entries.count * VERSION_ENTRY_BYTES;
    if (rc == 0)
        rc = entries_walk(&w.entries, 0, UINT64_MAX, wipe_or_spare, &w);
    if (rc == 0)
        rc = wipe_up_to(&w, w.entries.bytes);
    if (rc == 0)
        rc = disk_datasync(w.entries.fd);
    disk_close(&w.entries.fd);
    return rc == DFS_ENOTFOUND ? 0 : rc;
}
