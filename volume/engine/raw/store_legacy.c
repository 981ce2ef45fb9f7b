/* Lists the files of SeaweedFS's erasure-coded volumes, and moves them aside and to the trash. */
#include "volume/engine/raw/store_legacy.h"

#include <inttypes.h>
#include <stdio.h>

#include "needle/array.h"
#include "needle/err.h"
#include "net/clock/possible_times.h"
#include "net/sys/clock.h"
#include "volume/engine/core/store_internal.h"
#include "volume/engine/files/taken_ids.h"
#include "volume/engine/location/location_names.h"
#include "volume/engine/location/trash_dir.h"

#define HELD_DIR "dfs.adopted"

static int dir_path(struct store *s, struct legacy_place place, char out[LEGACY_PATH_MAX])
{
    const char *dir = s->shared.options.dir_idx;

    if (place.dir != LEGACY_DIR_IDX) {
        struct disk_location *loc = s->locations[place.dir];

        dir = loc->state != DIR_IN_USE || disk_monitor_hangs(loc->monitor) ? NULL : loc->dir;
    }
    if (dir == NULL)
        return DFS_EUNAVAILABLE;
    return snprintf(out, LEGACY_PATH_MAX, "%s%s", dir, place.held ? "/" HELD_DIR : "") < (int)LEGACY_PATH_MAX ? 0 : DFS_ETOOBIG;
}

int store_legacy_path(struct store *s, struct legacy_place place, const char *base, const char *suffix, char out[LEGACY_PATH_MAX])
{
    int rc = dir_path(s, place, out);
    size_t n = rc == 0 ? strlen(out) : 0;

    if (rc == 0 && (size_t)snprintf(out + n, LEGACY_PATH_MAX - n, "/%s%s", base, suffix) >= LEGACY_PATH_MAX - n)
        rc = DFS_ETOOBIG;
    return rc;
}

/* ---- listing ---- */

/* The names of one place.  It is filled by a disk job, so that a disk that hangs delays neither the others nor a shutdown. */
struct listing {
    struct store *store;
    struct legacy_place place;
    char *names; /* each with its NUL */
    size_t bytes, cap;
    int rc;
};

static int add_name(const char *name, void *arg)
{
    struct listing *l = arg;
    const char *suffix = strrchr(name, '.');
    size_t bytes = strlen(name) + 1;

    if (suffix == NULL || (strncmp(suffix, ".ec", 3) != 0 && strcmp(suffix, ".vif") != 0))
        return 0;
    if (!ARRAY_RESERVE(l->names, l->cap, l->bytes + bytes))
        return DFS_ENOMEM;
    memcpy(l->names + l->bytes, name, bytes);
    l->bytes += bytes;
    return 0;
}

static void list_place(void *arg)
{
    struct listing *l = arg;
    char dir[LEGACY_PATH_MAX];
    struct stat st;

    l->rc = dir_path(l->store, l->place, dir);
    if (l->rc == 0 && !(l->place.held && disk_stat(dir, &st) == DFS_ENOTFOUND))
        l->rc = disk_list(dir, add_name, l);
}

static void release_listing(void *arg)
{
    free(((struct listing *)arg)->names);
}

static int walk_place(struct listing l, int (*fn)(void *arg, const struct legacy_file *f), void *arg, bool *complete)
{
    static const struct disk_job job = {.run = list_place, .release = release_listing, .arg_bytes = sizeof l};
    int rc = 0;

    if (l.place.dir == LEGACY_DIR_IDX)
        list_place(&l);
    else if (!disk_location_run(l.store->locations[l.place.dir], &job, &l))
        l.rc = DFS_EUNAVAILABLE;
    *complete &= l.rc == 0;
    for (size_t pos = 0; pos < l.bytes && rc == 0; pos += strlen(l.names + pos) + 1) {
        struct legacy_file f = {.place = l.place, .suffix = strrchr(l.names + pos, '.')};

        f.base = bytes_of(l.names + pos, (size_t)(f.suffix - (l.names + pos)));
        if (volume_base_parse(f.base, &f.collection, &f.volume_id) == 0)
            rc = fn(arg, &f);
    }
    free(l.names);
    return rc;
}

int store_legacy_each(struct store *s, int (*fn)(void *arg, const struct legacy_file *f), void *arg, bool *complete)
{
    int rc = 0;

    *complete = true;
    for (uint32_t dir = 0; dir <= LEGACY_DIR_IDX && rc == 0; dir++) {
        bool in_use = dir == LEGACY_DIR_IDX ? s->shared.options.dir_idx != NULL
                                            : dir < s->location_count && s->locations[dir]->state == DIR_IN_USE;

        for (int held = 0; in_use && held <= 1 && rc == 0; held++)
            rc = walk_place((struct listing){.store = s, .place = {(uint8_t)dir, held}}, fn, arg, complete);
    }
    return rc;
}

/* ---- moving ---- */

struct moving {
    struct store *store;
    uint32_t volume_id;
    uint64_t now_ns;
    bool has_shards_in_place; /* if not, a .vif that is in place is a replica's */
};

static int rename_durably(const char *from_dir, const char *to_dir, const struct legacy_file *f, const char *prefix)
{
    char from[2 * LEGACY_PATH_MAX], to[2 * LEGACY_PATH_MAX];

    (void)snprintf(from, sizeof from, "%s/%.*s%s", from_dir, (int)f->base.n, f->base.p, f->suffix);
    (void)snprintf(to, sizeof to, "%s/%s%.*s%s", to_dir, prefix, (int)f->base.n, f->base.p, f->suffix);
    int rc = disk_rename(from, to);
    if (rc == 0)
        rc = disk_sync_folder(to_dir);
    return rc != 0 ? rc : disk_sync_folder(from_dir);
}

static int make_held_dir(struct store *s, uint8_t index, char dir[LEGACY_PATH_MAX], char held[LEGACY_PATH_MAX])
{
    int rc = dir_path(s, (struct legacy_place){index, false}, dir);

    if (rc == 0)
        rc = dir_path(s, (struct legacy_place){index, true}, held);
    if (rc == 0)
        rc = disk_mkdir(held);
    return rc != 0 ? rc : disk_sync_folder(dir);
}

int store_legacy_write_held(struct store *s, uint8_t dir, const char *base, const char *suffix, struct bytes content)
{
    char parent[LEGACY_PATH_MAX], path[LEGACY_PATH_MAX];
    int rc = make_held_dir(s, dir, parent, path);

    if (rc == 0)
        rc = store_legacy_path(s, (struct legacy_place){dir, true}, base, suffix, path);
    return rc != 0 ? rc : disk_replace_file(path, content.p, content.n);
}

static int hold_file(const struct moving *m, const struct legacy_file *f)
{
    char dir[LEGACY_PATH_MAX], held[LEGACY_PATH_MAX];
    int rc = make_held_dir(m->store, f->place.dir, dir, held);

    return rc != 0 ? rc : rename_durably(dir, held, f, "");
}

static bool is_in_place(const struct moving *m, const struct legacy_file *f, bool vif)
{
    return f->volume_id == m->volume_id && !f->place.held && (strcmp(f->suffix, ".vif") == 0) == vif;
}

static int note_shard(void *arg, const struct legacy_file *f)
{
    struct moving *m = arg;

    m->has_shards_in_place |= is_in_place(m, f, false);
    return 0;
}

static int hold_vif(void *arg, const struct legacy_file *f)
{
    return is_in_place(arg, f, true) ? hold_file(arg, f) : 0;
}

static int hold_shard(void *arg, const struct legacy_file *f)
{
    return is_in_place(arg, f, false) ? hold_file(arg, f) : 0;
}

static int each_of_all(struct moving *m, int (*fn)(void *arg, const struct legacy_file *f))
{
    bool complete;
    int rc = store_legacy_each(m->store, fn, m, &complete);

    return rc == 0 && !complete ? DFS_EIO : rc;
}

/* The .vif goes first.  After a crash the remaining shards then still show that it is not a replica's. */
int store_legacy_hold(struct store *s, uint32_t volume_id)
{
    struct moving m = {.store = s, .volume_id = volume_id};
    int rc = each_of_all(&m, note_shard);

    if (rc != 0 || !m.has_shards_in_place)
        return rc;
    rc = each_of_all(&m, hold_vif);
    if (rc == 0)
        rc = each_of_all(&m, hold_shard);
    taken_ids_look(s, volume_id);
    return rc;
}

static int retire_file(void *arg, const struct legacy_file *f)
{
    const struct moving *m = arg;
    char held[LEGACY_PATH_MAX], trash[LEGACY_PATH_MAX], prefix[32];

    if (f->volume_id != m->volume_id || !f->place.held)
        return 0;
    int rc = dir_path(m->store, f->place, held);
    if (rc == 0)
        rc = store_legacy_path(m->store, (struct legacy_place){f->place.dir, false}, TRASH_DIR_NAME, "", trash);
    if (rc == 0)
        rc = f->place.dir == LEGACY_DIR_IDX ? disk_mkdir(trash) : trash_dir_create(m->store->locations[f->place.dir]);
    (void)snprintf(prefix, sizeof prefix, "%0*" PRIu64 "-", TRASH_TIME_DIGITS, m->now_ns);
    return rc != 0 ? rc : rename_durably(held, trash, f, prefix);
}

int store_legacy_retire(struct store *s, uint32_t volume_id)
{
    return each_of_all(&(struct moving){.store = s, .volume_id = volume_id, .now_ns = clock_latest_ns()}, retire_file);
}

void store_legacy_changed(struct store *s)
{
    shared_changed(&s->shared);
}
