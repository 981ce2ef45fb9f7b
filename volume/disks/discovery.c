/* Matches the directories of the options with those that are there, by the records of earlier starts. */
#include "volume/disks/discovery.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/disk.h"
#include "net/sys/mounts.h"

#define FOREACH_DIR(w, d) for (__typeof__ (&(d)->dirs[0])(w) = (d)->dirs; (w) < (d)->dirs + (d)->count; (w)++)
#define INDEXES_TYPE      "dfs-indexes"

static bool holds_state(const struct wanted_dir *w)
{
    return w->role == ROLE_OF_MASTER || w->role == ROLE_OF_GATEWAY;
}

static bool is_blank(const struct dir_probe *p)
{
    return !p->is_used && !p->has_id_file && (p->error == 0 || p->error == ENOENT);
}

static bool has_uuid(const struct dir_probe *p, const char *uuid)
{
    return uuid[0] != '\0' && strcmp(p->now.uuid, uuid) == 0;
}

/* ---- the records ---- */

static bool list_of(const struct dir_probe *p, struct dir_list *out)
{
    return p != NULL && p->list != NULL && dir_list_decode(bytes_of(p->list, p->list_bytes), out);
}

/* The lists are numbered from 0 to twice the number of directories, with gaps. */
static bool list_at(const struct discovery *d, uint32_t number, struct dir_list *out)
{
    const struct wanted_dir *w = &d->dirs[number / 2];

    return list_of(number % 2 == 0 ? w->probe : w->elsewhere, out);
}

static bool find_in_list(struct dir_list list, const char *listed, struct dir_record *out)
{
    while (dir_record_next(&list.records, out))
        if (strcmp(out->listed, listed) == 0)
            return true;
    return false;
}

/* A disk from another server brings a list with the same paths, so a directory's word about itself counts first. */
static void find_record(const struct discovery *d, struct wanted_dir *w)
{
    const char *listed = w->probe->now.listed;
    struct dir_record r;
    struct dir_list list;
    uint64_t version = 0;

    w->has_record = list_of(w->probe, &list) && find_in_list(list, listed, &w->record) && has_uuid(w->probe, w->record.uuid);
    if (w->has_record)
        return;
    for (uint32_t i = 0; i < 2 * d->count; i++) {
        if (!list_at(d, i, &list) || list.version < version || !find_in_list(list, listed, &r))
            continue;
        w->record = r;
        w->has_record = true;
        version = list.version;
    }
    if (!w->has_record && w->probe->error != ETIMEDOUT)
        w->has_record = dir_record_load_local(&w->probe->now, &w->record);
}

static void find_records(struct discovery *d)
{
    struct dir_list list;

    FOREACH_DIR (w, d)
        find_record(d, w);
    for (uint32_t i = 0; i < 2 * d->count; i++) {
        if (!list_at(d, i, &list) || list.version < d->version)
            continue;
        d->version = list.version;
        memcpy(d->state_uuid, list.state_uuid, sizeof d->state_uuid);
    }
}

/* A list that lacks the path of its own directory was copied from another server, whose state must not be used.  Neither must that
 * of another cluster. */
bool discovery_last_list(const struct discovery *d, struct dir_list *out)
{
    struct dir_record own;
    struct dir_list list;
    bool has_list = false;

    FOREACH_DIR (w, d) {
        if (!wanted_dir_holds_volumes(w) || w->foreign_to != NULL || !list_of(w->probe, &list) ||
            !find_in_list(list, w->probe->now.listed, &own))
            continue;
        if (!has_list || list.version > out->version)
            *out = list;
        has_list = true;
    }
    return has_list;
}

const struct wanted_dir *discovery_find_listed(const struct discovery *d, const char *listed)
{
    FOREACH_DIR (w, d)
        if (wanted_dir_holds_volumes(w) && strcmp(w->probe->now.listed, listed) == 0)
            return w;
    return NULL;
}

/* ---- disks that are missing ---- */

/* Whether the path now lies on the file system that has the recorded mount point, and not on a disk that is mounted there.  systemd
 * binds directories to themselves, so the table of mounts alone does not tell. */
static bool is_below_empty_mount_point(const struct dir_record *now, const char *resolved, const struct dir_record *recorded)
{
    if (!path_is_within(resolved, recorded->mount_point))
        return false;
    if (strcmp(now->mount_point, recorded->mount_point) == 0)
        return recorded->has_own_device && !now->has_own_device;
    return !path_is_within(now->mount_point, recorded->mount_point);
}

static bool find_empty_mount_point(const struct discovery *d, const struct dir_record *now, const char *resolved,
                                   struct dir_record *out)
{
    struct dir_list list;

    for (uint32_t i = 0; d != NULL && i < d->count; i++) { /* a disk that was dead at the first start is in no list */
        *out = d->dirs[i].probe->now;
        if (is_below_empty_mount_point(now, resolved, out))
            return true;
    }
    for (uint32_t i = 0; d != NULL && i < 2 * d->count; i++) {
        if (!list_at(d, i, &list))
            continue;
        while (dir_record_next(&list.records, out))
            if (is_below_empty_mount_point(now, resolved, out))
                return true;
    }
    return dir_record_load_local(now, out) && is_below_empty_mount_point(now, resolved, out);
}

/* A directory that has been used is opened wherever it is, because it may have been copied there. */
static int check_mount(const struct discovery *d, const struct dir_probe *p, char why[DIR_WHY_MAX])
{
    char resolved[PATH_MAX], mount_point[PATH_MAX];
    struct dir_record recorded;

    if (!is_blank(p) || !dir_record_path(p->now.mount_point, p->now.below, resolved))
        return 0;
    if (mount_is_missing(resolved, mount_point))
        return dir_fail(why, DFS_ENOTFOUND, "'%s' of " MOUNTS_CONFIGURED " is not mounted", mount_point);
    if (find_empty_mount_point(d, &p->now, resolved, &recorded))
        return dir_fail(why, DFS_ENOTFOUND, "no disk is mounted at '%s'", recorded.mount_point);
    return 0;
}

static int check_readable(const struct dir_probe *p, char why[DIR_WHY_MAX])
{
    if (p->error == ETIMEDOUT)
        return dir_fail(why, DFS_ENOTFOUND, "its disk did not respond within %u s", DIR_PROBE_TIMEOUT_S);
    if (p->error == ENOENT)
        return dir_fail(why, DFS_ENOTFOUND, "the directory does not exist");
    if (p->error != 0)
        return dir_fail(why, DFS_ENOTFOUND, "it cannot be read: %s", strerror(p->error));
    return 0;
}

/* Whether a directory of this daemon was found on that disk, which has therefore only moved, and is not new. */
static bool is_disk_of_other_dir(const struct discovery *d, const char *mount_point)
{
    FOREACH_DIR (w, d)
        if (w->found != NULL && w->found == w->elsewhere && strcmp(w->found->now.mount_point, mount_point) == 0)
            return true;
    return false;
}

static bool may_be_created(const struct discovery *d, const struct wanted_dir *w)
{
    const struct dir_probe *p = w->found;

    if (w->has_record && (p->parent_is_empty || is_disk_of_other_dir(d, p->now.mount_point)))
        return false;
    return p->can_be_created;
}

/* A path that cannot be used is left to the code that opens it, and so ends the start, if the server has nothing else to serve, or
 * if it is plainly a mistake in the options. */
static void check_presence(const struct discovery *d, struct wanted_dir *w)
{
    const struct dir_probe *p = w->found;
    bool serves_others = false;

    if (check_mount(d, p, w->why_missing) != 0 || p->error == 0 || p->error == ENOTDIR)
        return;
    if (w->role == ROLE_OF_INDEXES) /* volumes that need it stay closed; without it their indexes would be rebuilt */
        return;
    if (holds_state(w) && (p->error == EACCES || p->error == ELOOP))
        return;
    if (p->error == ENOENT && (!wanted_dir_holds_volumes(w) || may_be_created(d, w)))
        return;
    FOREACH_DIR (other, d)
        serves_others |= other->role == ROLE_OF_DATA && other->found->is_used && other->found->error == 0;
    if (serves_others || p->error == ETIMEDOUT)
        (void)check_readable(p, w->why_missing);
}

/* ---- directories of the volume server ---- */

static bool is_listed(const struct discovery *d, const char *path)
{
    char resolved[PATH_MAX];

    FOREACH_DIR (w, d)
        if (!holds_state(w) && dir_record_path(w->probe->now.mount_point, w->probe->now.below, resolved) &&
            strcmp(resolved, path) == 0)
            return true;
    return false;
}

/* Whether the listed path has no directory, or another one of this daemon. */
static bool may_have_moved(const struct discovery *d, const struct wanted_dir *w)
{
    if (is_blank(w->probe))
        return true;
    if (!w->has_record || has_uuid(w->probe, w->record.uuid))
        return false;
    FOREACH_DIR (other, d)
        if (wanted_dir_holds_volumes(other) && other->has_record && has_uuid(w->probe, other->record.uuid))
            return true;
    return false;
}

/* Looks where the directory would be if its disk had the mount point of another directory.  Sets w->elsewhere if one is there. */
static int search_other_disks(const struct discovery *d, struct wanted_dir *w)
{
    const char *below = w->has_record ? w->record.below : w->probe->now.below;
    char path[PATH_MAX];

    FOREACH_DIR (other, d) {
        const char *mount_point = other->probe->now.mount_point;
        bool is_readable = other->probe->error == 0 || other->probe->error == ENOENT;

        if (!is_readable || mount_point[0] == '\0' || strcmp(mount_point, w->probe->now.mount_point) == 0 ||
            !dir_record_path(mount_point, below, path) || (wanted_dir_holds_volumes(w) && is_listed(d, path)))
            continue;
        struct dir_probe *p = dir_probe_run(path, w->marker, d->is_guarded);
        if (p == NULL)
            return DFS_ENOMEM;
        bool is_other = wanted_dir_holds_volumes(w) && w->has_record && !has_uuid(p, w->record.uuid);
        if (p->error == 0 && !is_other && (p->is_used || w->role == ROLE_OF_INDEXES)) {
            w->elsewhere = p;
            return 0;
        }
        dir_probe_free(p);
    }
    return 0;
}

static void take_listed_path(struct wanted_dir *w, struct wanted_dir *owner)
{
    w->found = owner->probe;
    owner->is_claimed = true;
    (void)snprintf(w->path, sizeof w->path, "%s", owner->listed);
}

static void take_other_path(struct wanted_dir *w)
{
    w->found = w->elsewhere;
    memcpy(w->path, w->found->now.listed, sizeof w->path);
}

/* Whether w has the options that its directory had, and `owner` has not.  Otherwise the paths are equally good, or the operator has
 * adapted the options to the new paths. */
static bool needs_own_options(const struct wanted_dir *w, const struct wanted_dir *owner)
{
    const struct dir_record *had = &w->record;

    if (strcmp(w->options.type, had->type) != 0)
        return false;
    if (strcmp(owner->options.type, had->type) != 0)
        return true;
    return strcmp(w->options.limits, had->limits) == 0 && strcmp(owner->options.limits, had->limits) != 0;
}

static bool is_at_other_path(const struct wanted_dir *w)
{
    return w->elsewhere != NULL && w->has_record && has_uuid(w->elsewhere, w->record.uuid);
}

/* If a directory is at an unlisted path, all others are followed, so that it can take the place of the path that is left blank. */
static void follow_to_listed_path(struct discovery *d, struct wanted_dir *w)
{
    bool must_follow = false;

    FOREACH_DIR (other, d)
        must_follow |= is_at_other_path(other);
    FOREACH_DIR (owner, d) {
        if (owner->is_claimed || !has_uuid(owner->probe, w->record.uuid))
            continue;
        d->has_moves = true;
        if (must_follow || needs_own_options(w, owner))
            take_listed_path(w, owner);
        return;
    }
}

static void take_any_listed_path(struct discovery *d, struct wanted_dir *w)
{
    FOREACH_DIR (owner, d)
        if (w->found == NULL && !holds_state(owner) && !owner->is_claimed)
            take_listed_path(w, owner);
    CHECK(w->found != NULL);
}

/* Every listed path that has a directory is served, whatever the records say. */
static void match_volume_dirs(struct discovery *d)
{
    FOREACH_DIR (w, d)
        if (wanted_dir_holds_volumes(w) && w->has_record && has_uuid(w->probe, w->record.uuid))
            take_listed_path(w, w);
    FOREACH_DIR (w, d)
        if (wanted_dir_holds_volumes(w) && w->has_record && w->found == NULL)
            follow_to_listed_path(d, w);
    FOREACH_DIR (w, d)
        if (!holds_state(w) && w->found == NULL && !w->is_claimed)
            take_listed_path(w, w);
    FOREACH_DIR (w, d)
        if (!holds_state(w) && w->found == NULL)
            take_any_listed_path(d, w);
    FOREACH_DIR (w, d) {
        if (is_at_other_path(w) && is_blank(w->found)) {
            take_other_path(w);
            d->has_moves = true;
        }
    }
}

/* ---- directories without a uuid ---- */

/* Such a directory may have been emptied on purpose, so an old copy elsewhere counts only if disks have moved. */
static int find_on_own_disk(struct discovery *d, struct wanted_dir *w)
{
    bool is_absent = w->role == ROLE_OF_INDEXES ? w->probe->error == ENOENT : !w->probe->is_used;

    if (is_absent && w->has_record && (d->has_moves || w->record.is_displaced) && search_other_disks(d, w) != 0)
        return DFS_ENOMEM;
    if (w->elsewhere != NULL)
        take_other_path(w);
    return 0;
}

static const struct wanted_dir *data_dir_around(const struct discovery *d, const struct wanted_dir *w)
{
    FOREACH_DIR (data, d)
        if (data->role == ROLE_OF_DATA && path_is_within(w->probe->now.listed, data->probe->now.listed))
            return data;
    return NULL;
}

/* Puts w into that data directory.  Returns 0 if it has its marker there, and else DFS_ENOTFOUND or DFS_ENOMEM. */
static int try_in(const struct discovery *d, struct wanted_dir *w, const struct wanted_dir *data)
{
    const struct wanted_dir *around = data_dir_around(d, w);

    if (data->found == around->probe)
        (void)snprintf(w->path, sizeof w->path, "%s", w->listed);
    else if (!dir_record_path(data->path, w->probe->now.listed + strlen(around->probe->now.listed), w->path))
        return DFS_ENOTFOUND;
    memcpy(w->why_missing, data->why_missing, sizeof w->why_missing);
    if (wanted_dir_is_missing(w))
        return DFS_ENOTFOUND;
    struct dir_probe *p = dir_probe_run(w->path, w->marker, d->is_guarded);
    if (p == NULL)
        return DFS_ENOMEM;
    bool is_used = p->is_used;
    dir_probe_free(p);
    return is_used ? 0 : DFS_ENOTFOUND;
}

static const struct wanted_dir *data_dir_of_uuid(const struct discovery *d, const char *uuid)
{
    FOREACH_DIR (data, d)
        if (data->role == ROLE_OF_DATA && !wanted_dir_is_missing(data) && has_uuid(data->found, uuid))
            return data;
    return NULL;
}

static const struct wanted_dir *missing_data_dir(const struct discovery *d)
{
    FOREACH_DIR (data, d)
        if (data->role == ROLE_OF_DATA && wanted_dir_is_missing(data))
            return data;
    return NULL;
}

/* An earlier release may have left a second state, so the lists say which one is current.  If the directory that they name is here
 * and has no state, that was removed on purpose.  An operator who has changed the options to name a state means that one. */
static int find_in_data_dirs(struct discovery *d, struct wanted_dir *w, const struct wanted_dir *around)
{
    struct dir_list list;
    bool has_list = list_of(around->found, &list);
    bool is_new_path = !has_list || strcmp(list.state_listed, w->probe->now.listed) != 0;

    if (has_list)
        memcpy(d->state_uuid, list.state_uuid, sizeof d->state_uuid);
    if (w->role == ROLE_OF_MASTER && is_new_path && try_in(d, w, around) == 0)
        return 0;
    const struct wanted_dir *holder = data_dir_of_uuid(d, d->state_uuid);
    const struct wanted_dir *missing = missing_data_dir(d);
    bool is_holder_missing = holder == NULL && d->state_uuid[0] != '\0' && missing != NULL;
    int rc = DFS_ENOTFOUND;

    if (is_holder_missing && w->role == ROLE_OF_MASTER)
        return try_in(d, w, missing);
    if (holder != NULL)
        rc = try_in(d, w, holder);
    if (rc == DFS_ENOTFOUND)
        rc = try_in(d, w, around);
    FOREACH_DIR (data, d)
        if (rc == DFS_ENOTFOUND && data->role == ROLE_OF_DATA && (holder == NULL || w->role == ROLE_OF_GATEWAY))
            rc = try_in(d, w, data);
    if (rc != DFS_ENOTFOUND)
        return rc;
    if (is_holder_missing)
        return try_in(d, w, missing);
    return try_in(d, w, holder != NULL && wanted_dir_is_missing(around) ? holder : around);
}

static int find_state_dir(struct discovery *d, struct wanted_dir *w)
{
    const struct wanted_dir *around = data_dir_around(d, w);

    take_listed_path(w, w);
    if (around != NULL && w->is_in_data_dir)
        return find_in_data_dirs(d, w, around) == DFS_ENOMEM ? DFS_ENOMEM : 0;
    int rc = find_on_own_disk(d, w);
    check_presence(d, w);
    return rc;
}

/* ---- a forgotten -master.dir ---- */

/* A master does not begin with an empty state while the one that it last used exists.  That may be in a data directory
 * that was the first, and has left -dir. */
static int recall_master_dir(const struct discovery *d, struct wanted_dir *w)
{
    struct dir_list last;

    if (!w->is_default || w->probe->is_used || !discovery_last_list(d, &last))
        return 0;
    if (last.state_listed[0] == '\0' || strcmp(last.state_listed, w->probe->now.listed) == 0)
        return 0;
    const struct wanted_dir *holder = discovery_find_listed(d, last.state_listed);
    if (holder != NULL && holder->role == ROLE_OF_DATA) /* find_state_dir() looks there */
        return 0;
    struct dir_probe *p = dir_probe_run(last.state_listed, w->marker, true);
    if (p == NULL)
        return DFS_ENOMEM;
    if (!p->is_used) {
        dir_probe_free(p);
        return 0;
    }
    dir_probe_free(w->probe);
    w->probe = p;
    w->listed = p->now.listed;
    w->is_default = false;
    w->is_forgotten = true;
    return 0;
}

/* ---- a missing -dir.idx ---- */

static int check_has_index(const char *name, void *dir)
{
    char path[PATH_MAX + NAME_MAX + 1];
    const char *suffix = strrchr(name, '.');
    struct stat st;

    if (suffix == NULL || strcmp(suffix, ".dat") != 0)
        return 0;
    (void)snprintf(path, sizeof path, "%s/%.*s.idx", (const char *)dir, (int)(suffix - name), name);
    return disk_stat(path, &st);
}

/* The volumes of a directory that is missing may return at any time. */
static bool may_lack_index(struct discovery *d)
{
    FOREACH_DIR (w, d) {
        if (w->role != ROLE_OF_DATA)
            continue;
        if (wanted_dir_is_missing(w) || (w->found->is_used && disk_list(w->path, check_has_index, w->path) != 0))
            return true;
    }
    return false;
}

/* ---- all of them ---- */

/* The id in its mark, or "".  Until the directories are matched, it is that at the listed path. */
static const char *cluster_of(const struct wanted_dir *w)
{
    const struct dir_probe *p = w->found != NULL ? w->found : w->probe;

    return wanted_dir_holds_volumes(w) && !wanted_dir_is_missing(w) ? p->cluster.id : "";
}

/* Returns the first marked directory before w, if w is marked for another cluster. */
static const struct wanted_dir *find_other_cluster(const struct discovery *d, const struct wanted_dir *w)
{
    for (const struct wanted_dir *earlier = d->dirs; cluster_of(w)[0] != '\0' && earlier < w; earlier++)
        if (cluster_of(earlier)[0] != '\0')
            return uuid_is_same_cluster(cluster_of(w), cluster_of(earlier)) ? NULL : earlier;
    return NULL;
}

/* A directory in a data directory may have a disk of its own.  It is then not looked for in the other data directories. */
static int probe_dir(struct discovery *d, struct wanted_dir *w, const char *hanging)
{
    const struct wanted_dir *around = NULL;

    w->probe = dir_probe_of_hanging(w->listed);
    if (w->probe != NULL && holds_state(w))
        around = data_dir_around(d, w);
    bool hangs = (around != NULL && around->probe->error == ETIMEDOUT) || (hanging != NULL && strcmp(w->listed, hanging) == 0);
    if (w->probe != NULL && !hangs) {
        dir_probe_free(w->probe);
        w->probe = dir_probe_run(w->listed, w->marker, d->is_guarded);
    }
    if (w->probe == NULL || recall_master_dir(d, w) != 0)
        return DFS_ENOMEM;
    w->foreign_to = find_other_cluster(d, w); /* for recall_master_dir() */
    if (w->is_forgotten)
        around = data_dir_around(d, w);
    w->is_in_data_dir = around != NULL && strcmp(around->probe->now.mount_point, w->probe->now.mount_point) == 0;
    return 0;
}

/* The record of a directory that is missing or displaced stays, because it says where that directory belongs. */
static void update_record(const struct discovery *d, struct wanted_dir *w)
{
    bool is_displaced = w->found != w->probe;
    bool had_id = wanted_dir_holds_volumes(w) && w->has_record && w->record.uuid[0] != '\0';

    w->is_emptied = had_id && !wanted_dir_is_missing(w) && is_blank(w->found);
    if (w->is_in_data_dir) {
        w->has_record = false;
    } else if (w->has_record && (is_displaced || wanted_dir_is_missing(w))) {
        w->record.is_displaced = is_displaced;
    } else if (!wanted_dir_is_missing(w)) {
        w->record = w->found->now;
        memcpy(w->record.type, w->options.type, sizeof w->record.type);
        memcpy(w->record.limits, w->options.limits, sizeof w->record.limits);
        w->has_record = true;
    }
    if (w->role == ROLE_OF_JOURNAL && !d->has_moves) /* the store checks the mount point at which it has always been */
        w->why_missing[0] = '\0';
}

int discovery_run(struct discovery *d, const char *hanging)
{
    d->is_guarded = d->count > 1 && wanted_dir_holds_volumes(&d->dirs[1]);
    FOREACH_DIR (w, d)
        if (probe_dir(d, w, hanging) != 0)
            return DFS_ENOMEM;
    find_records(d);
    FOREACH_DIR (w, d)
        if (wanted_dir_holds_volumes(w) && may_have_moved(d, w) && search_other_disks(d, w) != 0)
            return DFS_ENOMEM;
    find_records(d); /* the directories that were found elsewhere have lists too */
    match_volume_dirs(d);
    FOREACH_DIR (w, d)
        if (w->role == ROLE_OF_INDEXES && w->found == w->probe && find_on_own_disk(d, w) != 0)
            return DFS_ENOMEM;
    FOREACH_DIR (w, d)
        if (!holds_state(w))
            check_presence(d, w);
    FOREACH_DIR (w, d)
        w->foreign_to = find_other_cluster(d, w); /* the disks may have changed places */
    FOREACH_DIR (w, d)
        if (holds_state(w) && find_state_dir(d, w) != 0)
            return DFS_ENOMEM;
    FOREACH_DIR (w, d)
        if (w->role == ROLE_OF_INDEXES && wanted_dir_is_missing(w))
            d->needs_indexes = may_lack_index(d);
    FOREACH_DIR (w, d)
        update_record(d, w);
    return 0;
}

struct discovery *discovery_new(void)
{
    return calloc(1, sizeof(struct discovery));
}

struct wanted_dir *discovery_add(struct discovery *d, enum dir_role role, const char *listed, const char *marker)
{
    CHECK(d->count < DISCOVERY_DIRS_MAX);
    struct wanted_dir *w = &d->dirs[d->count++];

    w->role = role;
    w->listed = listed;
    w->marker = marker;
    if (role == ROLE_OF_INDEXES)
        (void)snprintf(w->options.type, sizeof w->options.type, INDEXES_TYPE);
    return w;
}

struct wanted_dir *discovery_add_volumes(struct discovery *d, const struct dir_spec *spec)
{
    CHECK(d->count == 0 || wanted_dir_holds_volumes(&d->dirs[d->count - 1]));
    struct wanted_dir *w =
        discovery_add(d, disk_type_is_journal(spec->disk_type) ? ROLE_OF_JOURNAL : ROLE_OF_DATA, spec->path, NULL);

    dir_record_set_options(&w->options, spec);
    return w;
}

void discovery_free(struct discovery *d)
{
    if (d == NULL)
        return;
    FOREACH_DIR (w, d) {
        dir_probe_free(w->probe);
        dir_probe_free(w->elsewhere);
    }
    free(d);
}

/* ---- after the start ---- */

static int check_again(const struct discovery *d, const char *path, bool must_be_readable, char why[DIR_WHY_MAX])
{
    struct dir_probe *p = dir_probe_run(path, NULL, true);

    if (p == NULL)
        return dir_fail(why, DFS_ENOMEM, "out of memory");
    int rc = check_mount(d, p, why);
    if (rc == 0 && (must_be_readable || p->error == ETIMEDOUT))
        rc = check_readable(p, why);
    dir_probe_free(p);
    return rc;
}

int discovery_check_path(const struct discovery *d, const char *path, char why[DIR_WHY_MAX])
{
    return check_again(d, path, true, why);
}

int discovery_check_mount(const struct discovery *d, const char *path, char why[DIR_WHY_MAX])
{
    return check_again(d, path, false, why);
}
