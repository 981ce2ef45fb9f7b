/* Turns the options into a search for directories, and its result back into options. */
#include "cli/daemon/found_dirs.h"

#include <stdlib.h>
#include <string.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/marker_files.h"
#include "net/sys/log.h"

const enum command_id found_dirs_parts[VOLUME_STATE_DIRS] = {CMD_MASTER, CMD_NBD, CMD_S3, CMD_FS};

/* The files that the master and the gateways leave in their directories, in the order of state_dirs. */
static const char *const markers[VOLUME_STATE_DIRS] = {"state", NBD_LOCK_NAME, S3_LOCK_NAME, FS_LOCK_NAME};

static size_t index_of(enum command_id part)
{
    CHECK(part == CMD_MASTER || command_is_gateway(part));
    return part == CMD_MASTER ? 0 : 1 + (size_t)(part - CMD_NBD);
}

const char *found_dirs_marker(enum command_id part)
{
    return markers[index_of(part)];
}

static bool runs(const struct config *c, enum command_id part)
{
    if (command_is_gateway(part))
        return config_runs_gateway(c, c->cmd, part);
    if (c->cmd != CMD_SERVER)
        return c->cmd == part;
    return part == CMD_MASTER ? c->common.run_master : c->common.run_volume;
}

/* ---- the search ---- */

static void add_volume_dirs(struct found_dirs *f)
{
    const struct volume_options *v = &f->config.volume;
    bool has_indexes = v->dir_idx[0] != '\0';

    for (uint32_t i = 0; i < v->dir_count; i++) {
        discovery_add_volumes(f->discovery, &(struct dir_spec){v->dirs[i], v->max_volumes[i], v->disk_types[i], v->min_free[i]});
        has_indexes &= strcmp(v->dirs[i], v->dir_idx) != 0;
    }
    if (has_indexes)
        f->indexes = discovery_add(f->discovery, ROLE_OF_INDEXES, v->dir_idx, NULL);
}

static void use_volume_dirs(struct found_dirs *f)
{
    struct volume_options *v = &f->config.volume;

    for (uint32_t i = 0; i < v->dir_count; i++) {
        const struct wanted_dir *w = &f->discovery->dirs[i];

        v->dirs[i] = w->path;
        if (w->role == ROLE_OF_JOURNAL)
            v->journal_dir = w->path;
    }
    if (f->indexes != NULL)
        v->dir_idx = wanted_dir_is_missing(f->indexes) ? "" : f->indexes->path;
}

int found_dirs_new(const struct config *listed, const char *hanging, struct found_dirs **out)
{
    struct found_dirs *f = calloc(1, sizeof *f);

    if (f == NULL || (f->discovery = discovery_new()) == NULL) {
        free(f);
        return DFS_ENOMEM;
    }
    struct config *c = &f->config;
    const char **options[VOLUME_STATE_DIRS] = {&c->master.dir, &c->nbd.core.dir, &c->s3.core.dir, &c->fs.core.dir};

    *c = *listed;
    if (runs(c, CMD_VOLUME))
        add_volume_dirs(f);
    for (size_t i = 0; i < VOLUME_STATE_DIRS; i++)
        if (runs(c, found_dirs_parts[i]))
            f->state_dirs[i] = discovery_add(f->discovery, i == 0 ? ROLE_OF_MASTER : ROLE_OF_GATEWAY, *options[i], markers[i]);
    if (runs(c, CMD_MASTER) && runs(c, CMD_VOLUME))
        f->state_dirs[0]->is_default = c->master.dir == c->volume.dirs[0];
    if (discovery_run(f->discovery, hanging) != 0) {
        found_dirs_free(f);
        return DFS_ENOMEM;
    }
    if (runs(c, CMD_VOLUME))
        use_volume_dirs(f);
    for (size_t i = 0; i < VOLUME_STATE_DIRS; i++)
        if (f->state_dirs[i] != NULL)
            *options[i] = f->state_dirs[i]->path;
    *out = f;
    return 0;
}

void found_dirs_free(struct found_dirs *f)
{
    if (f == NULL)
        return;
    discovery_free(f->discovery);
    free(f);
}

/* ---- what can run ---- */

bool master_has_peers(const struct master_options *master)
{
    return strchr(master->peers, ',') != NULL;
}

const struct wanted_dir *found_dirs_of(const struct found_dirs *f, enum command_id part)
{
    return f->state_dirs[index_of(part)];
}

bool found_dirs_can_run(const struct found_dirs *f, enum command_id part)
{
    const struct wanted_dir *w = found_dirs_of(f, part);

    return w != NULL && !wanted_dir_is_missing(w);
}

bool found_dirs_awaits(const struct found_dirs *f, enum command_id part)
{
    const struct wanted_dir *w = found_dirs_of(f, part);

    return w != NULL && wanted_dir_is_missing(w);
}

void found_dirs_take(struct found_dirs *f, const struct found_dirs *later, enum command_id part)
{
    struct wanted_dir *w = f->state_dirs[index_of(part)];

    CHECK(found_dirs_awaits(f, part) && found_dirs_can_run(later, part));
    memcpy(w->path, found_dirs_of(later, part)->path, sizeof w->path);
    atomic_store(&w->has_returned, true);
}

void found_dirs_follow_masters(struct found_dirs *f, const struct config *listed)
{
    struct config *c = &f->config;

    c->common.run_master = listed->common.run_master;
    c->master.peers = listed->master.peers;
    c->volume.masters = listed->volume.masters;
    c->volume.metrics_port = listed->volume.metrics_port;
    c->nbd.core.masters = listed->nbd.core.masters;
    c->s3.core.masters = listed->s3.core.masters;
    c->fs.core.masters = listed->fs.core.masters;
    if (!c->common.run_master)
        f->state_dirs[index_of(CMD_MASTER)] = NULL;
}

/* Without its only master a cluster serves nothing, and cannot report why.  Indexes that have yet to be moved beside their volumes
 * may hold deletes, so they must not be rebuilt. */
const struct wanted_dir *found_dirs_obstacle(const struct found_dirs *f)
{
    const struct discovery *d = f->discovery;
    const struct wanted_dir *missing = NULL;
    bool has_data_dir = false;

    for (const struct wanted_dir *w = d->dirs; w < d->dirs + d->count; w++) {
        has_data_dir |= w->role == ROLE_OF_DATA && !wanted_dir_is_missing(w);
        if (missing == NULL && wanted_dir_is_missing(w))
            missing = w;
    }
    if (!has_data_dir)
        return missing;
    if (found_dirs_awaits(f, CMD_MASTER) && !master_has_peers(&f->config.master))
        return found_dirs_of(f, CMD_MASTER);
    if (d->needs_indexes)
        return f->indexes;
    return NULL;
}

/* ---- reporting ---- */

const char *found_dirs_role_name(const struct wanted_dir *w)
{
    static const char *const names[] = {
        [ROLE_OF_DATA] = "data directory",       [ROLE_OF_JOURNAL] = "journal directory",   [ROLE_OF_INDEXES] = "index directory",
        [ROLE_OF_MASTER] = "master's directory", [ROLE_OF_GATEWAY] = "gateway's directory",
    };

    return names[w->role];
}

bool found_dirs_log(const struct found_dirs *f)
{
    const struct discovery *d = f->discovery;
    const struct wanted_dir *obstacle = found_dirs_obstacle(f);

    if (obstacle != NULL) {
        log_error("cannot start without the %s '%s': %s. Mount its disk, or a new one if it is lost. If it is to have no disk of "
                  "its own any more, create the empty file '%s/" LOCATION_UUID_NAME "'",
                  found_dirs_role_name(obstacle), obstacle->path, obstacle->why_missing, obstacle->path);
        return false;
    }
    for (const struct wanted_dir *w = d->dirs; w < d->dirs + d->count; w++) {
        if (w->foreign_to != NULL && w->role == ROLE_OF_DATA) { /* no master would accept the server */
            log_error("cannot start: '%s' and '%s' belong to different clusters. Remove one of them from -dir", w->foreign_to->path,
                      w->path);
            return false;
        }
        if (wanted_dir_is_missing(w))
            log_error("starting without the %s '%s': %s", found_dirs_role_name(w), w->path, w->why_missing);
        else if (strcmp(w->path, w->listed) != 0)
            log_warning("the %s '%s' is now at '%s', and is used there", found_dirs_role_name(w), w->listed, w->path);
        if (w->is_emptied)
            log_warning("the %s '%s' has lost its contents since the last start, and is used as a new one; if its disk was not "
                        "replaced, stop the server and put its files back",
                        found_dirs_role_name(w), w->path);
        if (w->is_forgotten)
            log_warning("-master.dir=%s is no longer set, but that directory has the master's state, so it is still used",
                        w->listed);
    }
    return true;
}

void found_dirs_save(const struct found_dirs *f)
{
    const struct discovery *d = f->discovery;

    for (const struct wanted_dir *w = d->dirs; w < d->dirs + d->count; w++)
        if (!wanted_dir_holds_volumes(w) && w->has_record && !wanted_dir_is_missing(w))
            dir_record_save_local(&w->record);
}
