/* Stores and compares the write marks.  Each file has all marks that the server knows, in records of this form:
 *
 *   OFFSET  SIZE  MEANING
 *   0       36    the uuid of a data directory
 *   36      8     its mark in Unix nanoseconds, big-endian
 *   44      4     the CRC-32C of those, big-endian
 *
 * journal_serial.c also flushes a rising number before it copies it.  But that is a counter which is written in
 * place, up to ten times a second, and its rollback empties the directory.  A mark is a time, which is compared with
 * the volumes' last writes. */
#include "volume/disks/write_marks.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "needle/check.h"
#include "needle/crc.h"
#include "needle/err.h"
#include "net/cluster/uuid.h"
#include "net/sys/disk.h"
#include "net/sys/guarded_call.h"
#include "net/sys/log.h"
#include "volume/disks/slots.h"
#include "volume/engine/store_health.h"
#include "volume/engine/store_quarantine.h"

#define FILE_NAME         "dfs.written"
#define CHECKED_BYTES     (UUID_BYTES + 8u)
#define RECORD_BYTES      (CHECKED_BYTES + 4u)
#define MASTER_TIMEOUT_MS 5000u
#define LOG_EVERY_MS      3600000u
#define NO_SLOT           UINT32_MAX

/* ---- the table ---- */

static bool has_slot(const struct disks *d, const struct write_mark *m)
{
    for (uint32_t i = 0; i < store_location_count(d->deps.store); i++)
        if (strcmp(d->slots[i].record.uuid, m->uuid) == 0)
            return true;
    return false;
}

/* The table is full, so it has more marks than there are slots. */
static struct write_mark *oldest_without_slot(struct disks *d)
{
    struct write_mark *oldest = NULL;

    for (struct write_mark *m = d->marks.v; m < d->marks.v + d->marks.count; m++)
        if ((oldest == NULL || m->known_ns < oldest->known_ns) && !has_slot(d, m))
            oldest = m;
    CHECK(oldest != NULL);
    return oldest;
}

/* Adds it if necessary. */
static struct write_mark *mark_of(struct disks *d, const char *uuid)
{
    struct write_marks *all = &d->marks;

    for (struct write_mark *m = all->v; m < all->v + all->count; m++)
        if (strncmp(m->uuid, uuid, UUID_BYTES) == 0)
            return m;
    struct write_mark *place = all->count < WRITE_MARKS_MAX ? &all->v[all->count++] : oldest_without_slot(d);

    *place = (struct write_mark){0};
    memcpy(place->uuid, uuid, strnlen(uuid, UUID_BYTES));
    return place;
}

static bool is_rolled_back(const struct write_mark *m)
{
    return !m->is_unknown && m->own_ns < m->known_ns;
}

/* ---- the files ---- */

struct mark_file {
    char path[PATH_MAX + sizeof FILE_NAME];
    char data[WRITE_MARKS_MAX * RECORD_BYTES];
    size_t bytes;
    int rc;
};

static void file_init(struct mark_file *f, const char *dir)
{
    *f = (struct mark_file){.rc = DFS_EUNAVAILABLE};
    (void)snprintf(f->path, sizeof f->path, "%s/" FILE_NAME, dir);
}

/* `owner` is the mark of the file's directory, or NULL; here and below. */
static void encode(const struct write_marks *all, const struct write_mark *owner, struct mark_file *f)
{
    for (const struct write_mark *m = all->v; m < all->v + all->count; m++) {
        char *record = f->data + f->bytes;

        memcpy(record, m->uuid, UUID_BYTES);
        be64_put(record + UUID_BYTES, m == owner && is_rolled_back(m) ? m->own_ns : m->known_ns);
        be32_put(record + CHECKED_BYTES, crc32c(0, record, CHECKED_BYTES));
        f->bytes += RECORD_BYTES;
    }
}

/* Returns whether the file is intact.  So is a missing one, because a snapshot may be older than the first mark. */
static bool decode(struct disks *d, const struct write_mark *owner, const struct mark_file *f)
{
    bool is_intact = f->rc == DFS_ENOTFOUND || (f->bytes > 0 && f->bytes % RECORD_BYTES == 0);

    for (size_t at = 0; at + RECORD_BYTES <= f->bytes; at += RECORD_BYTES) {
        const char *record = f->data + at;

        if (be32_get(record + CHECKED_BYTES) != crc32c(0, record, CHECKED_BYTES)) {
            is_intact = false;
            continue;
        }
        struct write_mark *m = mark_of(d, record);
        uint64_t ns = be64_get(record + UUID_BYTES);

        m->known_ns = max_u64(m->known_ns, ns);
        if (m == owner)
            m->own_ns = ns;
    }
    return is_intact;
}

static void run_read(void *arg)
{
    struct mark_file *f = arg;
    char *data = NULL;

    f->rc = disk_read_file(f->path, sizeof f->data, &data, &f->bytes);
    if (f->rc == 0)
        memcpy(f->data, data, f->bytes);
    free(data);
}

static void run_write(void *arg)
{
    struct mark_file *f = arg;

    f->rc = disk_replace_file(f->path, f->data, f->bytes);
}

/* ---- the master's directory ---- */

/* NULL unless the process has a master whose directory is present, and outside the data directories. */
static const struct wanted_dir *master_dir(const struct disks *d)
{
    for (uint32_t i = 0; d->discovery != NULL && i < d->discovery->count; i++) {
        const struct wanted_dir *w = &d->discovery->dirs[i];

        if (w->role == ROLE_OF_MASTER && !w->is_in_data_dir && w->why_missing[0] == '\0')
            return w;
    }
    return NULL;
}

/* The store does not monitor that disk.  If it hangs, *f stays as it is. */
static void run_guarded(void (*run)(void *arg), struct mark_file *f)
{
    struct mark_file *copy = malloc(sizeof *copy);
    struct guarded_call call = {.subject = f->path, .timeout_ms = MASTER_TIMEOUT_MS, .run = run, .discard = free, .arg = copy};

    if (copy == NULL)
        return;
    *copy = *f;
    if (!guarded_call_run(&call))
        return;
    *f = *copy;
    free(copy);
}

static void load_from_master(struct disks *d, const struct wanted_dir *master)
{
    struct mark_file f;

    file_init(&f, master->path);
    run_guarded(run_read, &f);
    (void)decode(d, NULL, &f);
}

static void store_at_master(const struct disks *d, const struct wanted_dir *master)
{
    static struct log_gate gate;
    struct mark_file f;

    file_init(&f, master->path);
    encode(&d->marks, NULL, &f);
    run_guarded(run_write, &f);
    if (f.rc != 0 && log_every(&gate, LOG_EVERY_MS, NULL))
        log_info("cannot write '%s', so a rollback of a data directory may go unnoticed: %s", f.path, dfs_err_text(f.rc));
}

/* ---- the data directories ---- */

static bool is_data_dir(const struct disks *d, uint32_t index)
{
    struct location_info dir;

    store_location_info(d->deps.store, index, &dir);
    return dir.state == DIR_IN_USE && !disk_type_is_journal(store_disk_type(d->deps.store, index));
}

static bool can_keep_copy(const struct disks *d, uint32_t index)
{
    struct location_info dir;

    store_location_info(d->deps.store, index, &dir);
    return is_data_dir(d, index) && !dir.offline && !dir.read_only && dir.disk.state == DISK_HEALTHY;
}

static struct write_mark *mark_of_slot(struct disks *d, uint32_t index)
{
    return mark_of(d, d->slots[index].record.uuid);
}

static const char *path_of_slot(const struct disks *d, uint32_t index)
{
    struct location_info dir;

    store_location_info(d->deps.store, index, &dir);
    return dir.dir;
}

static bool is_on_other_disk(const struct slot *slot, const struct dir_record *other)
{
    return strcmp(slot->record.mount_point, other->mount_point) != 0;
}

/* The data directory that keeps the copy of this one's mark, on another disk if possible; or NO_SLOT. */
static uint32_t slot_of_copy(const struct disks *d, uint32_t index)
{
    uint32_t found = NO_SLOT;

    for (uint32_t i = 0; i < store_location_count(d->deps.store); i++) {
        if (i == index || !can_keep_copy(d, i))
            continue;
        if (is_on_other_disk(&d->slots[index], &d->slots[i].record))
            return i;
        found = i;
    }
    return found;
}

/* It is read only once, because the file of a directory that has vanished since would count as a mark of 0. */
static void load_from_slot(struct disks *d, uint32_t index)
{
    static const struct disk_job job = {.run = run_read, .arg_bytes = sizeof(struct mark_file)};
    struct write_mark *m = mark_of_slot(d, index);
    struct mark_file f;

    file_init(&f, path_of_slot(d, index));
    (void)store_run_on_disk(d->deps.store, index, &job, &f);
    m->own_ns = 0;
    m->is_unknown = !decode(d, m, &f);
    d->slots[index].is_mark_loaded = true;
}

struct slot_write {
    struct store *store;
    uint32_t index;
    struct mark_file file;
};

static void run_slot_write(void *arg)
{
    struct slot_write *w = arg;

    w->file.rc = store_dir_writable(w->store, w->index);
    if (w->file.rc == 0)
        run_write(&w->file);
}

static int store_in_slot(struct disks *d, uint32_t index)
{
    static const struct disk_job job = {.run = run_slot_write, .arg_bytes = sizeof(struct slot_write), .is_ordered = true};
    struct slot_write w = {.store = d->deps.store, .index = index};

    file_init(&w.file, path_of_slot(d, index));
    encode(&d->marks, mark_of_slot(d, index), &w.file);
    (void)store_run_on_disk(w.store, index, &job, &w);
    return w.file.rc;
}

/* No copy may get a mark that the directory itself has failed to store. */
static int advance(struct disks *d, uint32_t index, uint64_t ns)
{
    struct write_mark *m = mark_of_slot(d, index);
    const struct write_mark before = *m;

    m->own_ns = ns;
    m->known_ns = ns;
    int rc = store_in_slot(d, index);

    if (rc != 0)
        *m = before;
    else
        atomic_store(&d->slots[index].lost_write_ns, 0);
    return rc;
}

/* ---- all of them ---- */

static bool has_other_disk(const struct disks *d, uint32_t index)
{
    const struct wanted_dir *master = master_dir(d);

    if (master != NULL && is_on_other_disk(&d->slots[index], &master->record))
        return true;
    for (uint32_t i = 0; i < store_location_count(d->deps.store); i++)
        if (is_data_dir(d, i) && is_on_other_disk(&d->slots[index], &d->slots[i].record))
            return true;
    return false;
}

void write_marks_load(struct disks *d)
{
    const struct wanted_dir *master = master_dir(d);
    uint32_t count = store_location_count(d->deps.store);

    if (master == NULL && count == 1)
        return;
    if (master != NULL)
        load_from_master(d, master);
    for (uint32_t i = 0; i < count; i++)
        if (is_data_dir(d, i) && !d->slots[i].is_mark_loaded)
            load_from_slot(d, i);
    for (uint32_t i = 0; i < count; i++) {
        const struct write_mark *m = is_data_dir(d, i) ? mark_of_slot(d, i) : NULL;

        atomic_store(&d->slots[i].lost_write_ns, m != NULL && is_rolled_back(m) ? m->known_ns : 0);
        if (m != NULL && (is_rolled_back(m) || has_other_disk(d, i)))
            atomic_store(&d->marks.is_periodic, true);
    }
}

/* Leaves zeros if there is no memory. */
static void find_newest_writes(struct store *store, uint64_t newest_ns[STORE_LOCATIONS_MAX])
{
    struct volume_info *all;
    uint32_t count;

    if (store_snapshot(store, &all, &count) != 0)
        return;
    for (const struct volume_info *v = all; v < all + count; v++)
        if (replica_placement_copies(v->placement) == 1 && v->shard_set == 0 && v->file_count > 0)
            newest_ns[v->location_index] = max_u64(newest_ns[v->location_index], v->last_append_ns);
    free(all);
}

/* A snapshot that was taken between the last write and its mark has lost nothing. */
static bool may_advance(const struct write_mark *m, uint64_t newest_ns)
{
    return is_rolled_back(m) ? newest_ns == m->known_ns : newest_ns > m->known_ns;
}

void write_marks_update(struct disks *d)
{
    const struct wanted_dir *master = master_dir(d);
    uint32_t count = store_location_count(d->deps.store);
    uint64_t newest_ns[STORE_LOCATIONS_MAX] = {0};
    bool needs_copy[STORE_LOCATIONS_MAX] = {false}, has_advanced = false;

    if (master == NULL && count == 1)
        return;
    find_newest_writes(d->deps.store, newest_ns);
    for (uint32_t i = 0; i < count; i++) {
        if (!is_data_dir(d, i) || !may_advance(mark_of_slot(d, i), newest_ns[i]) || advance(d, i, newest_ns[i]) != 0)
            continue;
        uint32_t copy = slot_of_copy(d, i);

        has_advanced = true;
        needs_copy[i] = false;
        if (copy != NO_SLOT)
            needs_copy[copy] = true;
    }
    for (uint32_t i = 0; i < count; i++)
        if (needs_copy[i])
            (void)store_in_slot(d, i);
    if (has_advanced && master != NULL)
        store_at_master(d, master);
}

int write_marks_accept(struct disks *d, uint32_t index)
{
    uint64_t lost_ns = atomic_load(&d->slots[index].lost_write_ns);

    return lost_ns != 0 ? advance(d, index, lost_ns) : 0;
}
