/* Finds and records the volume ids that are taken by unserved files. */
#include "volume/engine/files/taken_ids.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "needle/array.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/log.h"
#include "volume/engine/core/store_internal.h"
#include "volume/engine/files/volume_vif.h"
#include "volume/engine/location/location_names.h"
#include "volume/engine/store_quarantine.h"

/* Maximum number of log lines per directory. */
#define LOGGED_MAX 10u

/* Ordered from least to most informative. */
enum kind { LEFTOVER, REMOTE, NOT_OPEN, SECOND, SHARDS };

static const char *const texts[] = {
    [LEFTOVER] = "files of a volume whose .dat is missing",
    [REMOTE] = "a volume whose data is on a remote tier",
    [NOT_OPEN] = "a volume that is not mounted, or whose file name is not in canonical form",
    [SECOND] = "a second volume with this id: the other one is served",
    [SHARDS] = "shards of a volume that SeaweedFS has erasure-coded, which is read-only until `dfs ec adopt`",
};

struct look {
    struct disk_location *loc;
    uint32_t id; /* 0 = any */
    struct taken_id *found;
    uint32_t count, cap;
    enum kind last; /* the kind of the last id found */
};

/* Returns whether the file belongs to a volume that is served from this directory. */
static bool is_served(const struct disk_location *loc, const struct volume *v, const char *name)
{
    const char *base = v->base + strlen(loc->dir) + 1;
    size_t n = strlen(base);

    return v->location == loc && strncmp(name, base, n) == 0 && name[n] == '.';
}

static enum kind kind_of(const struct disk_location *loc, const char *name, struct bytes suffix, const struct volume *v)
{
    char path[VOLUME_PATH_MAX];
    struct volume_vif vif;

    if (suffix.n >= 3 && memcmp(suffix.p, ".ec", 3) == 0)
        return SHARDS;
    if (bytes_eq(suffix, BYTES_LIT(".dat")))
        return v != NULL ? SECOND : NOT_OPEN;
    if (bytes_eq(suffix, BYTES_LIT(".vif")) && disk_location_path(loc, name, path) == 0 && volume_vif_read(path, &vif) == 0 &&
        vif.remote)
        return REMOTE;
    return LEFTOVER;
}

static int add(struct look *l, uint32_t id)
{
    if (!ARRAY_RESERVE(l->found, l->cap, l->count + 1))
        return DFS_ENOMEM;
    l->found[l->count++] = (struct taken_id){.id = id, .location_index = l->loc->index};
    return 0;
}

/* Names are sorted, so those of one volume are adjacent. The most informative one is kept. */
static int note(struct look *l, uint32_t id, const char *name, enum kind kind)
{
    bool another = l->count == 0 || l->found[l->count - 1].id != id;
    struct taken_id *t;
    struct bytes base;

    if (another && add(l, id) != 0)
        return DFS_ENOMEM;
    t = &l->found[l->count - 1];
    if (another || l->last == LEFTOVER)
        t->bare_index = kind == LEFTOVER && (t->bare_index || name_strip_suffix(bytes_str(name), ".idx", &base));
    if (!another && kind <= l->last)
        return 0;
    t->what = texts[kind];
    (void)snprintf(t->name, sizeof t->name, "%s", name);
    l->last = kind;
    return 0;
}

static int on_name(const char *name, void *arg)
{
    struct look *l = arg;
    struct bytes suffix;
    uint32_t id = volume_name_id(bytes_str(name), &suffix);
    struct volume *v;
    int rc = 0;

    if (id == 0 || (l->id != 0 && id != l->id))
        return 0;
    v = store_get(l->loc->store, id);
    if (v == NULL || !is_served(l->loc, v, name)) {
        enum kind kind = kind_of(l->loc, name, suffix, v);

        if (v == NULL || !v->in_move || (kind != LEFTOVER && kind != SECOND)) /* a move looks again when it ends */
            rc = note(l, id, name, kind);
    }
    volume_unref(v);
    return rc;
}

static bool is_about(const struct look *l, const struct taken_id *t)
{
    return t->location_index == l->loc->index && (l->id == 0 || t->id == l->id);
}

static bool was_known_locked(const struct store *s, const struct taken_id *t)
{
    for (uint32_t i = 0; i < s->taken_count; i++)
        if (s->taken[i].id == t->id && s->taken[i].location_index == t->location_index && s->taken[i].what == t->what)
            return true;
    return false;
}

/* Replaces the previous results with the new ones. */
static void remember(struct store *s, struct look *l)
{
    struct taken_id *all = malloc(((size_t)s->taken_count + l->count + 1) * sizeof *all);
    uint32_t n = 0, logged = 0;

    for (uint32_t i = 0; all != NULL && i < s->taken_count; i++)
        if (!is_about(l, &s->taken[i]))
            all[n++] = s->taken[i];
    for (uint32_t i = 0; all != NULL && i < l->count; i++) {
        if (l->found[i].what != texts[SHARDS] && !was_known_locked(s, &l->found[i]) && logged++ < LOGGED_MAX)
            log_warning("volume id %" PRIu32 " is taken by '%s/%s': %s; ignored", l->found[i].id, l->loc->dir, l->found[i].name,
                        l->found[i].what);
        all[n++] = l->found[i];
    }
    if (logged > LOGGED_MAX)
        log_warning("%" PRIu32 " more ids are taken by files in '%s': /status lists them", logged - LOGGED_MAX, l->loc->dir);
    if (all == NULL)
        return;
    free(s->taken);
    s->taken = all;
    s->taken_count = n;
}

static void look_in_directory(void *arg)
{
    struct look *l = arg;
    struct store *s = l->loc->store;
    bool has_retired_files = atomic_load(&l->loc->has_abandoned) && atomic_load(&l->loc->draining);
    int rc = disk_location_verify(l->loc);

    if (rc == 0 && !has_retired_files) /* they must not keep their volumes out of the other directories */
        rc = disk_list(l->loc->dir, on_name, l);
    pthread_mutex_lock(&s->lock);
    if (rc == 0)
        remember(s, l);
    pthread_mutex_unlock(&s->lock);
    free(l->found);
}

void taken_ids_look(struct store *s, uint32_t id)
{
    static const struct disk_job job = {.run = look_in_directory, .arg_bytes = sizeof(struct look)};

    for (uint32_t i = 0; i < s->location_count; i++)
        (void)disk_location_run(s->locations[i], &job, &(struct look){.loc = s->locations[i], .id = id});
}

void taken_ids_forget(struct store *s, uint32_t location_index)
{
    pthread_mutex_lock(&s->lock);
    remember(s, &(struct look){.loc = s->locations[location_index]});
    pthread_mutex_unlock(&s->lock);
}

int store_taken_ids(struct store *s, struct taken_id **out, uint32_t *count)
{
    struct taken_id *copy;

    pthread_mutex_lock(&s->lock);
    copy = malloc(((size_t)s->taken_count + 1) * sizeof *copy);
    *count = s->taken_count;
    if (copy != NULL && s->taken_count > 0)
        memcpy(copy, s->taken, s->taken_count * sizeof *copy);
    pthread_mutex_unlock(&s->lock);
    if (copy == NULL)
        return DFS_ENOMEM;
    *out = copy;
    return 0;
}

static bool is_taken(struct store *s, uint32_t id, enum kind least)
{
    bool has = false;

    pthread_mutex_lock(&s->lock);
    for (uint32_t i = 0; i < s->taken_count; i++)
        for (size_t kind = least; kind < ARRAY_LEN(texts); kind++)
            has |= s->taken[i].id == id && s->taken[i].what == texts[kind];
    pthread_mutex_unlock(&s->lock);
    return has;
}

bool store_has_shards(struct store *s, uint32_t id)
{
    return is_taken(s, id, SHARDS);
}

bool store_has_unserved(struct store *s, uint32_t volume_id)
{
    return is_taken(s, volume_id, REMOTE);
}

uint32_t store_count_unserved(struct store *s, uint32_t dir_index)
{
    uint32_t count = 0;

    pthread_mutex_lock(&s->lock);
    for (const struct taken_id *t = s->taken; s->taken_count > 0 && t < s->taken + s->taken_count; t++)
        count += t->location_index == dir_index && t->what != texts[LEFTOVER] && t->what != texts[SECOND];
    pthread_mutex_unlock(&s->lock);
    return count;
}

uint32_t store_max_volume_id(struct store *s)
{
    struct volume **list;
    uint32_t count, max = 0;

    if (store_volumes(s, &list, &count) == 0) {
        for (uint32_t i = 0; i < count; i++)
            max = list[i]->id > max ? list[i]->id : max;
        store_volumes_free(list, count);
    }
    pthread_mutex_lock(&s->lock);
    for (uint32_t i = 0; i < s->taken_count; i++)
        max = s->taken[i].id > max ? s->taken[i].id : max;
    pthread_mutex_unlock(&s->lock);
    return max;
}

int store_check_untaken(struct store *s, uint32_t id, char reason[256])
{
    struct taken_id *taken;
    uint32_t count;
    int rc;

    taken_ids_look(s, id);
    rc = store_taken_ids(s, &taken, &count);
    if (rc != 0)
        return rc;
    for (uint32_t i = 0; i < count && rc == 0; i++) {
        if (taken[i].id != id)
            continue;
        (void)snprintf(reason, 256, "volume id %" PRIu32 " is taken by '%.100s': %s", id, taken[i].name, taken[i].what);
        rc = DFS_EEXIST;
    }
    free(taken);
    return rc;
}
