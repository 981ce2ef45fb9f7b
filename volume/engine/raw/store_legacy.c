/* Lists the files of SeaweedFS's erasure-coded volumes, and moves them aside and to the trash. */
#include "volume/engine/raw/store_legacy.h"

#include <inttypes.h>
#include <stdio.h>

#include "needle/err.h"
#include "net/sys/clock.h"
#include "volume/engine/location/location_names.h"
#include "volume/engine/store_internal.h"
#include "volume/engine/taken_ids.h"
#include "volume/engine/trash/trash_dir.h"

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

struct walk {
    struct legacy_place place;
    int (*fn)(void *arg, const struct legacy_file *f);
    void *arg;
    int rc; /* of fn */
};

static int visit(const char *name, void *arg)
{
    struct walk *w = arg;
    struct legacy_file f = {.place = w->place, .suffix = strrchr(name, '.')};

    if (f.suffix == NULL || (strncmp(f.suffix, ".ec", 3) != 0 && strcmp(f.suffix, ".vif") != 0))
        return 0;
    f.base = bytes_of(name, (size_t)(f.suffix - name));
    if (volume_base_parse(f.base, &f.collection, &f.volume_id) == 0)
        w->rc = w->fn(w->arg, &f);
    return w->rc;
}

static int walk_place(struct store *s, struct walk *w)
{
    char dir[LEGACY_PATH_MAX];
    struct stat st;
    int rc = dir_path(s, w->place, dir);

    if (rc == 0 && w->place.held && disk_stat(dir, &st) == DFS_ENOTFOUND)
        return 0;
    return rc != 0 ? rc : disk_list(dir, visit, w);
}

int store_legacy_each(struct store *s, int (*fn)(void *arg, const struct legacy_file *f), void *arg, bool *complete)
{
    struct walk w = {.fn = fn, .arg = arg};

    *complete = true;
    for (uint32_t dir = 0; dir <= LEGACY_DIR_IDX && w.rc == 0; dir++) {
        bool in_use = dir == LEGACY_DIR_IDX ? s->shared.options.dir_idx != NULL
                                            : dir < s->location_count && s->locations[dir]->state == DIR_IN_USE;

        for (int held = 0; in_use && held <= 1 && w.rc == 0; held++) {
            w.place = (struct legacy_place){(uint8_t)dir, held};
            *complete &= walk_place(s, &w) == 0;
        }
    }
    return w.rc;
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
    return each_of_all(&(struct moving){.store = s, .volume_id = volume_id, .now_ns = clock_wall_ns()}, retire_file);
}

void store_legacy_changed(struct store *s)
{
    shared_changed(&s->shared);
}
