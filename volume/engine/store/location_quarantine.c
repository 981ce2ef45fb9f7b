/* Takes replicas out of the store and into quarantine, and lists and removes quarantined replicas. */
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "needle/array.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/clock/possible_times.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"
#include "volume/engine/core/store_internal.h"
#include "volume/engine/core/writer_inbox.h"
#include "volume/engine/files/quarantine_files.h"
#include "volume/engine/location/location_names.h"
#include "volume/engine/store_quarantine.h"

#define REDUNDANT_SUFFIX  "redundant"
#define SECOND_DIGITS_MAX 18u
#define LIST_TIMEOUT_MS 2000u

bool store_dir_release_reserve(struct store *s, uint32_t dir_index)
{
    return location_ballast_release(s->locations[dir_index]);
}

void store_set_draining(struct store *s, char *const *uuids, size_t count)
{
    for (uint32_t i = 0; i < s->location_count; i++) {
        struct disk_location *loc = s->locations[i];
        bool on = false;

        for (size_t k = 0; k < count; k++)
            on |= strcmp(uuids[k], loc->uuid) == 0;
        if (atomic_exchange(&loc->draining, on) == on)
            continue;
        log_info("data directory '%s' is %s", loc->dir_as_given, on ? "being drained" : "no longer being drained");
        shared_changed(&s->shared);
    }
}

bool store_is_draining(struct store *s, uint32_t dir_index)
{
    return atomic_load(&s->locations[dir_index]->draining);
}

/* ---- quarantining ---- */

/* Unlike a file on an unmounted disk, an unlinked file cannot come back. */
static bool is_unlinked(struct volume *v)
{
    struct volume_gen *g = volume_gen_ref(v);
    struct stat st;

    if (g == NULL)
        return false;
    bool unlinked = disk_fstat(g->fd, &st) == 0 && st.st_nlink == 0;
    volume_gen_unref(g);
    return unlinked;
}

/* Runs on the directory's writer, which may be waiting for the disk for a long time. */
static void close_abandoned(struct writer_cmd *cmd)
{
    struct volume *v = cmd->volume;
    struct renaming m = {.loc = v->location, .volume_id = v->id, .second = clock_latest_s()};

    (void)volume_close(v);
    if (disk_location_verify(m.loc) != 0 || quarantine_rename_volume(&m, v) != 0)
        log_warning("the files '%s.*' of a retired replica cannot be renamed, and stay on the drained disk", v->base);
    volume_unref(v);
    free(cmd);
}

/* Frees the volume id for another directory, without waiting for the disk. */
static int abandon(struct store *s, struct volume *v)
{
    struct writer_cmd *cmd = malloc(sizeof *cmd);
    unsigned before = atomic_load(&v->no_write);

    if (cmd == NULL)
        return DFS_ENOMEM;
    do {
        if ((before & VOLUME_CLOSING) != 0 || (before & (VOLUME_LOADING | VOLUME_BROKEN)) == VOLUME_LOADING) {
            free(cmd);
            return DFS_EBUSY;
        }
    } while (!atomic_compare_exchange_weak(&v->no_write, &before, before | VOLUME_CLOSING));
    atomic_store(&v->location->has_abandoned, true);
    store_table_remove(s, v);
    volume_ref(v);
    *cmd = (struct writer_cmd){.run = close_abandoned, .volume = v};
    writer_post(v->location->inbox, cmd);
    shared_changed(&s->shared);
    return 0;
}

/* If the mark is lost, the replica only stays for its whole time. */
static void mark_redundant(const struct renaming *m, const struct volume *v)
{
    char path[QUARANTINE_PATH_BYTES];
    int fd = -1;

    (void)snprintf(path, sizeof path, "%s" QUARANTINE_INFIX "%" PRIu64 "-" REDUNDANT_SUFFIX, v->base, m->second);
    (void)disk_open(path, O_WRONLY | O_CREAT | O_EXCL, &fd);
    disk_close(&fd);
}

static int quarantine(struct store *s, uint32_t volume_id, bool is_redundant)
{
    struct volume *v = store_get(s, volume_id);
    struct renaming m = {.volume_id = volume_id, .second = clock_latest_s()};
    int rc;

    if (v == NULL)
        return DFS_ENOVOLUME;
    m.loc = v->location;
    rc = store_dir_writable(s, m.loc->index);
    if (rc != 0 && atomic_load(&m.loc->draining)) {
        rc = abandon(s, v);
        volume_unref(v);
        return rc;
    }
    bool removed = rc == DFS_EUNAVAILABLE && is_unlinked(v);
    if (rc == 0 || removed)
        rc = store_close_for_good(v);
    if (rc == 0) {
        CHECK((atomic_load(&v->no_write) & VOLUME_CLOSING) != 0);
        rc = removed ? 0 : quarantine_rename_volume(&m, v);
        if (rc == 0 && is_redundant && !removed)
            mark_redundant(&m, v);
        store_table_remove(s, v);
        (void)quarantine_rename_leftovers(s, m); /* on failure they only keep the id taken */
        shared_changed(&s->shared);
    }
    volume_unref(v);
    return rc;
}

int store_quarantine(struct store *s, uint32_t volume_id)
{
    return quarantine(s, volume_id, false);
}

int store_quarantine_redundant(struct store *s, uint32_t volume_id)
{
    return quarantine(s, volume_id, true);
}

/* ---- listing and removing ---- */
static bool parse_name(const char *name, struct quarantined *out)
{
    const char *id = strrchr(name, '_'), *mark = strstr(id != NULL ? id : name, QUARANTINE_INFIX);
    struct bytes collection;

    if (mark == NULL || volume_base_parse(bytes_of(name, (size_t)(mark - name)), &collection, &out->volume_id) != 0)
        return false;
    const char *second = mark + strlen(QUARANTINE_INFIX);
    size_t digits = strspn(second, "0123456789");

    if (digits == 0 || digits > SECOND_DIGITS_MAX || second[digits] != '-')
        return false;
    out->since_s = strtoull(second, NULL, 10);
    (void)snprintf(out->prefix, sizeof out->prefix, "%.*s", (int)(second + digits + 1 - name), name);
    return true;
}

struct listing {
    struct disk_location *loc;
    struct quarantined *v;
    uint32_t count, cap;
    int rc;
};

/* Names are sorted, so those of one replica are adjacent. */
static int list_file(const char *name, void *arg)
{
    struct listing *l = arg;
    struct quarantined a = {.dir_index = l->loc->index};
    char path[VOLUME_PATH_MAX];
    struct stat st;

    if (!parse_name(name, &a) || disk_location_path(l->loc, name, path) != 0 || disk_stat(path, &st) != 0)
        return 0;
    if (!ARRAY_RESERVE(l->v, l->cap, l->count + 1))
        return DFS_ENOMEM;
    if (l->count == 0 || l->v[l->count - 1].dir_index != a.dir_index || strcmp(l->v[l->count - 1].prefix, a.prefix) != 0)
        l->v[l->count++] = a;
    struct quarantined *replica = &l->v[l->count - 1];

    replica->bytes += (uint64_t)st.st_size;
    replica->disk_bytes += (uint64_t)st.st_blocks * S_BLKSIZE;
    replica->is_redundant |= strcmp(name + strlen(a.prefix), REDUNDANT_SUFFIX) == 0;
    return 0;
}

static void list_directory(void *arg)
{
    struct listing *l = arg;

    l->rc = disk_list(l->loc->dir, list_file, l);
}

static void release_listing(void *arg)
{
    free(((struct listing *)arg)->v);
}

/* A disk that does not respond is left out. */
static int append_directory(struct listing *all, struct disk_location *loc)
{
    static const struct disk_job job = {
        .run = list_directory, .release = release_listing, .arg_bytes = sizeof(struct listing), .timeout_ms = LIST_TIMEOUT_MS};
    struct listing l = {.loc = loc};

    if (!disk_location_run(loc, &job, &l))
        return 0;
    bool has_room = l.rc != DFS_ENOMEM && ARRAY_RESERVE(all->v, all->cap, (uint64_t)all->count + l.count + 1);

    for (uint32_t i = 0; has_room && i < l.count; i++)
        all->v[all->count++] = l.v[i];
    free(l.v);
    return has_room ? 0 : DFS_ENOMEM;
}

int store_list_quarantined(struct store *s, struct quarantined **out, uint32_t *count)
{
    struct listing all = {.v = NULL};

    for (uint32_t i = 0; i < s->location_count; i++) {
        if (append_directory(&all, s->locations[i]) != 0) {
            free(all.v);
            return DFS_ENOMEM;
        }
    }
    *out = all.v;
    *count = all.count;
    return 0;
}

struct removal {
    struct disk_location *loc;
    const char *prefix;
};

static int remove_file(const char *name, void *arg)
{
    const struct removal *r = arg;
    char path[VOLUME_PATH_MAX];
    struct quarantined a;

    if (!parse_name(name, &a) || strcmp(a.prefix, r->prefix) != 0 || disk_location_path(r->loc, name, path) != 0)
        return 0;
    return disk_unlink(path);
}

int store_remove_quarantined(struct store *s, const struct quarantined *a)
{
    struct removal r = {s->locations[a->dir_index], a->prefix};
    int rc = store_dir_writable(s, a->dir_index);

    if (rc == 0)
        rc = disk_list(r.loc->dir, remove_file, &r);
    if (rc == 0)
        rc = disk_sync_folder(r.loc->dir);
    if (rc == 0)
        log_info("removed '%s/%s*', a quarantined replica", r.loc->dir, a->prefix);
    else
        log_warning("cannot remove '%s/%s*': %s", r.loc->dir, a->prefix, dfs_err_text(rc));
    return rc;
}
