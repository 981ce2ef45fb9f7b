/* Keeps the records of the directories up to date, in each directory and on the system disk. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "needle/err.h"
#include "net/sys/disk.h"
#include "net/sys/log.h"
#include "net/sys/mounts.h"
#include "volume/disks/slots.h"
#include "volume/engine/store_health.h"
#include "volume/engine/store_quarantine.h"

void slot_note_opened(struct disks *d, uint32_t index, const struct dir_spec *spec)
{
    struct slot *slot = &d->slots[index];
    struct location_info dir;

    store_location_info(d->deps.store, index, &dir);
    if (!slot->record.is_displaced) {
        dir_record_locate(&slot->record, spec->path);
        dir_record_set_options(&slot->record, spec);
    }
    (void)snprintf(slot->record.uuid, sizeof slot->record.uuid, "%s", dir.uuid);
    slot->has_record = true;
    unlisted_dirs_note_opened(d, &slot->record);
}

/* ---- the list ---- */

struct list_builder {
    struct text_buffer records;
    const char *state_uuid, *state_listed;
    const struct dir_record *first;
    uint32_t volume_dirs;
    bool has_several_disks, has_journal_dir, has_master_dir;
};

static void add_record(struct list_builder *b, const struct dir_record *r)
{
    if (b->first == NULL)
        b->first = r;
    b->has_several_disks |= strcmp(r->mount_point, b->first->mount_point) != 0;
    dir_record_encode(&b->records, r);
}

static void add_slot(struct list_builder *b, const struct disks *d, uint32_t index)
{
    const struct slot *slot = &d->slots[index];
    struct location_info dir;

    store_location_info(d->deps.store, index, &dir);
    if (!location_is_listed(&dir))
        return;
    b->volume_dirs++;
    b->has_journal_dir |= disk_type_is_journal(store_disk_type(d->deps.store, index));
    if (slot->has_record)
        add_record(b, &slot->record);
    if (path_is_within(d->state_dirs[0], dir.dir) || path_is_within(d->state_dirs[0], dir.dir_as_given))
        b->state_uuid = dir.released ? d->discovery->state_uuid : slot->record.uuid;
}

static void build_list(struct list_builder *b, const struct disks *d)
{
    for (uint32_t i = 0; i < store_location_count(d->deps.store); i++)
        add_slot(b, d, i);
    for (const struct wanted_dir *w = d->discovery->dirs; w < d->discovery->dirs + d->discovery->count; w++) {
        if (w->role == ROLE_OF_MASTER) {
            b->state_listed = w->probe->now.listed;
            b->has_master_dir = !w->is_default;
        }
        if (w->has_record && w->role != ROLE_OF_DATA && (w->role != ROLE_OF_JOURNAL || !b->has_journal_dir))
            add_record(b, &w->record);
    }
    for (const struct unlisted_dir *u = d->unlisted; u != NULL; u = u->next) {
        if (atomic_load(&u->is_listed_again))
            continue;
        b->volume_dirs++;
        add_record(b, &u->record);
    }
}

/* ---- writing ---- */

struct list_write {
    struct store *store;
    uint32_t index;
    const char *dir;
    struct text_buffer file; /* empty if no list is needed */
    int rc;
};

static bool is_same_list(struct bytes a, struct bytes b)
{
    struct dir_list x, y;

    return dir_list_decode(a, &x) && dir_list_decode(b, &y) && strcmp(x.state_uuid, y.state_uuid) == 0 &&
           strcmp(x.state_listed, y.state_listed) == 0 && bytes_eq(x.records, y.records);
}

static bool is_intact(struct bytes file)
{
    struct dir_list list;

    return dir_list_decode(file, &list);
}

static void run_write(void *arg)
{
    struct list_write *w = arg;
    char path[PATH_MAX + sizeof DIR_LIST_NAME], *stored = NULL;
    size_t n = 0;

    (void)snprintf(path, sizeof path, "%s/" DIR_LIST_NAME, w->dir);
    int rc = disk_read_file(path, DIR_LIST_BYTES_MAX, &stored, &n);
    bool is_current = rc == 0 && is_same_list(bytes_of(stored, n), bytes_of(w->file.data, w->file.len));

    if (rc == DFS_ETOOBIG || (rc == 0 && !is_intact(bytes_of(stored, n))))
        log_warning("'%s' is damaged, so it was ignored, and is replaced; check its disk (dmesg, smartctl)", path);
    free(stored);
    w->rc = 0;
    if (is_current || (rc == DFS_ENOTFOUND && w->file.len == 0))
        return;
    w->rc = store_dir_writable(w->store, w->index);
    if (w->rc == 0)
        w->rc = w->file.len > 0 ? disk_replace_file(path, w->file.data, w->file.len) : disk_unlink(path);
}

static void end_write(void *arg)
{
    text_release(&((struct list_write *)arg)->file);
}

/* A server with one directory, no other disk and no -master.dir has nothing that a list could tell it. */
static bool save_in(struct disks *d, uint32_t index, const char *dir, const struct list_builder *b)
{
    static const struct disk_job job = {.run = run_write, .release = end_write, .arg_bytes = sizeof(struct list_write)};
    struct list_write w = {.store = d->deps.store, .index = index, .dir = dir, .rc = DFS_ENOMEM};

    if (b->volume_dirs > 1 || b->has_several_disks || b->has_master_dir) {
        dir_list_encode(&w.file, d->list_version, b->state_uuid, b->state_listed);
        text_append(&w.file, bytes_of(b->records.data, b->records.len));
        dir_list_finish(&w.file);
    }
    if (!w.file.failed && !b->records.failed && !store_run_on_disk(d->deps.store, index, &job, &w))
        return false;
    end_write(&w);
    return w.rc == 0;
}

bool slots_save_records(struct disks *d)
{
    struct list_builder b = {.state_uuid = "", .state_listed = ""};
    bool everywhere = true;

    if (d->discovery == NULL)
        return true;
    build_list(&b, d);
    d->list_version++;
    for (uint32_t i = 0; i < store_location_count(d->deps.store); i++) {
        struct location_info dir;

        store_location_info(d->deps.store, i, &dir);
        if (dir.state != DIR_IN_USE)
            continue;
        dir_record_save_local(&d->slots[i].record);
        if (!dir.read_only)
            everywhere &= save_in(d, i, dir.dir, &b);
    }
    text_release(&b.records);
    return everywhere;
}
