/* Walks a data directory as du(1) does, and tells from each file's name what it is for.  A file of no known kind counts as "other",
 * so the sum is complete whatever the directory holds.  No file is read. */
#include "volume/engine/store_usage.h"

#include <fcntl.h>
#include <fnmatch.h>
#include <limits.h>
#include <stdio.h>

#include "needle/array.h"
#include "needle/err.h"
#include "net/cluster/master_reserve.h"
#include "net/sys/clock.h"
#include "volume/engine/core/store_internal.h"
#include "volume/engine/location/location_names.h"
#include "volume/engine/location/preallocate.h"
#include "volume/engine/location/trash_dir.h"
#include "volume/engine/store_shards.h"

/* The directory may also hold any number of somebody else's files. */
#define SCAN_MS   10000u
#define DEPTH_MAX 64u

enum sum { PREALLOCATED, INDEXES, QUARANTINE, TEMPORARY, RESERVE, OTHER, SUMS };

static const char *const sum_names[SUMS] = {"preallocated", "indexes", "quarantine", "temporary", "reserve", "other"};

/* The first pattern that matches the path below the data directory decides.  A star also matches slashes. */
static const struct {
    enum sum sum;
    const char *pattern;
} patterns[] = {
    {QUARANTINE, "*[0-9].aside-*"},
    {QUARANTINE, "*[0-9].cut-*"},
    {QUARANTINE, "*.incomplete"},
    {QUARANTINE, "*.unreadable"},
    {TEMPORARY, "*.arriving-*"},
    {TEMPORARY, "*[0-9].cp[dxom]"},
    {TEMPORARY, SHARD_DIRECTORY "/*.tmp"},
    {INDEXES, "*[0-9].idx"},
    {INDEXES, "*[0-9].ckp"},
    {INDEXES, "*[0-9].ver"},
    {INDEXES, "*[0-9].vif"},
    {INDEXES, "*[0-9].ec[xj]"},
    {INDEXES, "*[0-9].ldb*"},
    {INDEXES, "*[0-9].cpl*"},
    {RESERVE, LOCATION_BALLAST_NAME},
    {RESERVE, MASTER_RESERVE_NAME},
};

struct scan {
    struct disk_location *loc;
    struct usage_list list;
    uint64_t sums[SUMS];
    uint64_t until_ms;
    ino_t *linked; /* the files with several names that have been counted */
    size_t linked_count, linked_cap;
    uint32_t depth;
    int rc;
    char path[PATH_MAX];
};

static void add_entry(struct scan *s, const struct file_usage *u)
{
    if (ARRAY_RESERVE(s->list.entries, s->list.cap, s->list.count + 1))
        s->list.entries[s->list.count++] = *u;
    else
        s->rc = DFS_ENOMEM;
}

/* ---- kinds of files: each function returns whether the file is of its kind ---- */

/* Nothing tells the age of a dead record without reading it, so all count as trash until the volume's last change has expired. */
static void describe_open_volume(struct scan *s, struct volume *v, struct file_usage *u)
{
    uint64_t unused_bytes = min_u64(volume_unused_bytes(v), u->bytes);
    struct volume_info info;

    s->sums[v->preallocated_bytes > v->dat_bytes ? PREALLOCATED : TEMPORARY] += unused_bytes; /* as in the status */
    u->bytes -= unused_bytes;
    volume_info_get(v, &info);
    uint64_t dead_bytes = info.deleted_bytes - min_u64(info.deleted_bytes, info.freed_bytes);

    if (info.shard_set == 0) /* the garbage of a coded volume is in its shards */
        u->garbage_bytes = min_u64(dead_bytes, u->bytes);
    if (dead_bytes > 0 && volume_has_trash(v) && info.last_append_ns >= trash_dir_horizon_ns(v)) {
        u->trash_bytes = dead_bytes;
        u->expires_s = (info.last_append_ns + v->shared->options.trash_ns) / NS_PER_S;
    }
}

/* This includes SeaweedFS's shards. */
static bool is_volume(struct scan *s, const char *name, struct file_usage *u)
{
    const char *suffix = strrchr(name, '.');
    struct bytes collection;

    if (suffix == NULL || (strcmp(suffix, ".dat") != 0 && fnmatch(".ec[0-9][0-9]", suffix, 0) != 0))
        return false;
    if (volume_base_parse(bytes_of(name, (size_t)(suffix - name)), &collection, &u->volume_id) != 0 ||
        collection_name_text(collection, u->collection) != 0)
        return false;
    struct volume *v = strcmp(suffix, ".dat") == 0 ? store_get(s->loc->store, u->volume_id) : NULL;

    if (v != NULL && v->location == s->loc && strcmp(v->collection, u->collection) == 0)
        describe_open_volume(s, v, u);
    volume_unref(v);
    return true;
}

static bool is_shard(struct scan *s, const char *name, struct file_usage *u)
{
    struct shard_place place = {.dir_index = s->loc->index};
    struct shard_file_info info;

    if (shard_name_parse(bytes_str(name), &place.set_id, &place.index) != 0 || !store_shard_info(s->loc->store, place, &info))
        return false;
    u->volume_id = info.volume_id;
    store_shard_collection(s->loc->store, place, u->collection);
    return info.state == SHARD_FILE_WHOLE;
}

static bool is_trash(struct scan *s, const char *name, struct file_usage *u)
{
    struct trash_file f;

    if (!trash_file_parse(s->loc, name, &f) || collection_name_text(f.collection, u->collection) != 0)
        return false;
    u->kind = "trash";
    u->volume_id = f.volume_id;
    if (fnmatch(TRASH_SHARD_SUFFIX "*", f.suffix, 0) == 0)
        (void)snprintf(u->shard, sizeof u->shard, "%s", strrchr(f.suffix, '-'));
    if (u->shard[0] != '\0' || strcmp(f.suffix, ".dat") == 0 || strcmp(f.suffix, TRASH_SEGMENT_SUFFIX) == 0) {
        u->trash_bytes = u->bytes;
        u->expires_s = trash_file_expiry_s(&f);
    }
    return true;
}

static void count_file(struct scan *s, const char *name, const struct stat *st)
{
    const char *below = s->path + strlen(s->loc->dir) + 1;
    struct file_usage u = {.kind = "volume", .bytes = (uint64_t)st->st_blocks * S_BLKSIZE};
    size_t i = 0;

    if (S_ISREG(st->st_mode) && ((s->depth == 0 && is_volume(s, name, &u)) ||
                                 (fnmatch(SHARD_DIRECTORY "/*", below, FNM_PATHNAME) == 0 && is_shard(s, name, &u)) ||
                                 (fnmatch(TRASH_DIR_NAME "/*", below, FNM_PATHNAME) == 0 && is_trash(s, name, &u)))) {
        add_entry(s, &u);
        return;
    }
    while (i < ARRAY_LEN(patterns) && fnmatch(patterns[i].pattern, below, 0) != 0)
        i++;
    s->sums[i < ARRAY_LEN(patterns) ? patterns[i].sum : OTHER] += u.bytes;
}

/* ---- the walk ---- */

/* A directory that is nested in this one has its own scan, and a hard link adds nothing. */
static bool is_counted_elsewhere(struct scan *s, const struct stat *st)
{
    const struct store *store = s->loc->store;

    if (S_ISDIR(st->st_mode)) {
        for (uint32_t i = 0; i < store->location_count; i++)
            if (store->locations[i]->ino == st->st_ino && store->locations[i]->dev == st->st_dev &&
                !disk_location_is_released(store->locations[i]))
                return true;
        return st->st_dev != s->loc->dev;
    }
    for (size_t i = 0; st->st_nlink > 1 && i < s->linked_count; i++)
        if (s->linked[i] == st->st_ino)
            return true;
    if (st->st_nlink > 1 && ARRAY_RESERVE(s->linked, s->linked_cap, s->linked_count + 1))
        s->linked[s->linked_count++] = st->st_ino;
    return false;
}

/* Like lstat(). */
static int stat_link(const char *path, struct stat *out)
{
    int fd = -1, rc = disk_open(path, O_PATH | O_NOFOLLOW, &fd);

    if (rc == 0)
        rc = disk_fstat(fd, out);
    disk_close(&fd);
    return rc;
}

/* Files come and go during the walk, and only root may list lost+found.  Other errors are noted, and the walk goes on. */
static int visit(const char *name, void *arg)
{
    struct scan *s = arg;
    size_t length = strlen(s->path), room = sizeof s->path - length;
    struct stat st;

    if (clock_mono_ms() > s->until_ms)
        return DFS_ETIMEOUT;
    bool fits = (size_t)snprintf(s->path + length, room, "/%s", name) < room && s->depth < DEPTH_MAX;
    int rc = fits ? stat_link(s->path, &st) : DFS_ETOOBIG;

    if (rc == 0 && !is_counted_elsewhere(s, &st)) {
        count_file(s, name, &st);
        s->depth++;
        rc = S_ISDIR(st.st_mode) ? disk_list(s->path, visit, s) : 0;
        s->depth--;
    }
    s->path[length] = '\0';
    if (rc != 0 && rc != DFS_ENOTFOUND && strcmp(name, "lost+found") != 0)
        s->rc = rc;
    return 0;
}

static void run_scan(void *arg)
{
    struct scan *s = arg;
    int rc = disk_location_verify(s->loc);

    (void)snprintf(s->path, sizeof s->path, "%s", s->loc->dir);
    if (rc == 0)
        rc = disk_list(s->loc->dir, visit, s);
    if (rc != 0)
        s->rc = rc;
    for (enum sum i = 0; i < SUMS; i++)
        add_entry(s, &(struct file_usage){.kind = sum_names[i], .bytes = s->sums[i]});
    free(s->linked);
}

static void release_scan(void *arg)
{
    free(((struct scan *)arg)->list.entries);
}

int store_scan_usage(struct store *s, uint32_t dir_index, struct usage_list *out)
{
    static const struct disk_job job = {
        .run = run_scan, .release = release_scan, .arg_bytes = sizeof(struct scan), .timeout_ms = 2 * SCAN_MS};
    struct scan scan = {.loc = s->locations[dir_index], .until_ms = clock_mono_ms() + SCAN_MS};

    *out = (struct usage_list){0};
    if (!disk_location_run(scan.loc, &job, &scan))
        return DFS_EUNAVAILABLE;
    *out = scan.list;
    return scan.rc;
}
