/* Serves POST /disk/replace and POST /disk/clear. */
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/health/advice.h"
#include "net/health/findings.h"
#include "net/sys/disk_monitor.h"
#include "net/sys/mounts.h"
#include "net/text/jsonw.h"
#include "volume/base/node.h"
#include "volume/disks/slots.h"
#include "volume/engine/store_health.h"
#include "volume/engine/store_loss.h"

#define STORY_LINES 7u

struct disk_request {
    struct vs_request q;
    struct http_req *r;
    struct disks *disks;
    struct work work;
    void (*serve)(struct disk_request *q);
    char path[PATH_MAX]; /* "": the directory is named by its number */
    uint64_t number;
    char uuid[STORE_UUID_MAX]; /* of the directory that the caller means; "" = whichever is there */
    bool apply, force;

    struct location_info dir;
    int status;
    const char *state; /* of a replacement; NULL for /disk/clear */
    char error[DIR_WHY_MAX];
    char story[STORY_LINES][DIR_WHY_MAX];
    uint32_t lines;
};

__attribute__((format(printf, 2, 3))) static void say(struct disk_request *q, const char *fmt, ...)
{
    va_list ap;

    CHECK(q->lines < STORY_LINES);
    va_start(ap, fmt);
    (void)vsnprintf(q->story[q->lines++], DIR_WHY_MAX, fmt, ap);
    va_end(ap);
}

static bool is_same_path(const char *a, const char *b)
{
    return path_is_within(a, b) && path_is_within(b, a);
}

static bool find_dir(struct disk_request *q)
{
    struct store *store = q->disks->deps.store;

    for (uint32_t i = 0; i < store_location_count(store); i++) {
        store_location_info(store, i, &q->dir);
        bool named =
            q->path[0] != '\0' ? is_same_path(q->path, q->dir.dir) || is_same_path(q->path, q->dir.dir_as_given) : q->number == i;
        if (named && location_is_listed(&q->dir)) {
            q->number = i;
            return true;
        }
    }
    if (q->path[0] != '\0')
        q->status = dir_fail(q->error, 400, "'%s' is not a data directory of this server", q->path);
    else
        q->status = dir_fail(q->error, 400, "diskId must be the number of a data directory of this server, from 0 to %u",
                             store_location_count(store) - 1);
    return false;
}

/* ---- clear ---- */

/* A loss that is still open concerns the whole replica set, so only the leader can accept it. */
static int accept_final_losses(struct store *store, uint32_t dir_index)
{
    struct volume_info *all;
    uint32_t count;
    int rc = store_snapshot(store, &all, &count);

    if (rc != 0)
        return rc;
    for (const struct volume_info *v = all; v < all + count; v++)
        if (v->location_index == dir_index && store_loss(store, v->id) == LOSS_FINAL)
            store_loss_accept(store, v->id);
    free(all);
    return 0;
}

static void clear(struct disk_request *q)
{
    struct disks *d = q->disks;
    uint32_t index = (uint32_t)q->number;
    char cause[DISK_STATUS_TEXT_MAX];

    if (q->dir.awaited) {
        if (slot_complete_replacement(d, index, true) != 0)
            q->status = dir_fail(q->error, 409, "the old disk cannot return to service: %s", d->slots[index].waits_for);
        return;
    }
    if (q->dir.disk.state == DISK_HEALTHY) { /* otherwise the operator means the failure, and has not been told of a rollback */
        int rc = write_marks_accept(d, index);

        if (rc == 0)
            rc = accept_final_losses(d->deps.store, index);
        if (rc != 0)
            q->status = dir_fail(q->error, 409, "cannot record that the loss is accepted: %s", dfs_err_text(rc));
    }
    store_clear_disk(d->deps.store, index);
    store_location_info(d->deps.store, index, &q->dir);
    if (q->dir.disk.state != DISK_HEALTHY)
        q->status = dir_fail(q->error, 409, "the disk still hangs: %s", disk_status_text(&q->dir.disk, cause));
}

/* ---- replace ---- */

static bool has_other_dir(const struct disks *d, uint32_t index)
{
    for (uint32_t i = 0; i < store_location_count(d->deps.store); i++) {
        struct location_info dir;

        store_location_info(d->deps.store, i, &dir);
        if (i != index && !dir.offline && !dir.read_only && dir.disk.state == DISK_HEALTHY)
            return true;
    }
    return false;
}

bool disks_has_state(const struct disks *d, uint32_t index)
{
    struct location_info dir;

    store_location_info(d->deps.store, index, &dir);
    return slot_state_dir(d, &dir) != NULL;
}

static enum replace_obstacle obstacle_in_server(const struct disks *d, uint32_t index)
{
    if (disks_has_state(d, index))
        return REPLACE_HAS_STATE;
    if (!has_other_dir(d, index))
        return REPLACE_ONLY_DIR;
    return d->slots[index].lacks_mount_point ? REPLACE_UNKNOWN_MOUNT : REPLACE_ALLOWED;
}

static enum replace_obstacle obstacle_in_contents(const struct slot_contents *has)
{
    if (has->replicas + has->stake.shards > 0 && !has->has_failed)
        return REPLACE_WORKS;
    if (has->needed > 0)
        return REPLACE_NEEDED_REPLICA;
    if (has->stake.needed)
        return REPLACE_NEEDED_SHARD;
    return has->unserved > 0 ? REPLACE_UNSERVED : REPLACE_ALLOWED;
}

enum replace_obstacle disks_replace_obstacle(struct disks *d, uint32_t index)
{
    enum replace_obstacle obstacle = obstacle_in_server(d, index);
    struct slot_contents has;

    if (obstacle != REPLACE_ALLOWED)
        return obstacle;
    return slot_glance(d, index, &has) == 0 ? obstacle_in_contents(&has) : REPLACE_NO_MEMORY;
}

/* These two return the HTTP status. */
static int check_server(struct disk_request *q)
{
    const char *path = q->dir.dir_as_given, *state_dir = slot_state_dir(q->disks, &q->dir);
    enum replace_obstacle obstacle = obstacle_in_server(q->disks, (uint32_t)q->number);

    if (obstacle == REPLACE_HAS_STATE)
        return dir_fail(q->error, 409,
                        "'%s' cannot be released, because the master or a gateway uses '%s': stop the server, swap "
                        "the disk, and start it",
                        path, state_dir);
    if (obstacle == REPLACE_ONLY_DIR)
        return dir_fail(q->error, 409,
                        "the server has no working data directory besides '%s': stop it, swap the disk, and "
                        "start it",
                        path);
    if (obstacle == REPLACE_UNKNOWN_MOUNT)
        return dir_fail(q->error, 409, "the server cannot read " MOUNTS_CURRENT ", so it could not recognize the new disk");
    return 200;
}

static int check_contents(struct disk_request *q)
{
    const char *path = q->dir.dir_as_given, *server = q->disks->deps.node->self_url;
    struct slot_contents has;

    if (slot_examine(q->disks, (uint32_t)q->number, q->force, &has) != 0)
        return dir_fail(q->error, 503, "out of memory");
    enum replace_obstacle obstacle = q->force ? REPLACE_ALLOWED : obstacle_in_contents(&has);

    if (obstacle == REPLACE_WORKS)
        return dir_fail(q->error, 409, "'%s' works and holds %s; drain it first: %s", path, slot_phrase_held(&has).text,
                        advice_command("dfs disk drain %s %s -master %s", server, q->dir.dir, q->disks->deps.node->o.masters).text);
    if (obstacle == REPLACE_NEEDED_REPLICA)
        return dir_fail(q->error, 409,
                        "'%s' may hold the only current replica of %s, such as %u; mount or repair the disk, or "
                        "copy their files to another. If that is impossible, -force gives them up",
                        path, phrase_count(has.needed, "volume", "volumes").text, has.needed_id);
    if (obstacle == REPLACE_NEEDED_SHARD)
        return dir_fail(q->error, 409,
                        "'%s' holds shard %s, and too few other shards are confirmed to rebuild it; start all "
                        "volume servers, or repair the disk. If that is impossible, -force gives up its files",
                        path, has.stake.needed_name);
    if (obstacle == REPLACE_UNSERVED)
        return dir_fail(q->error, 409,
                        "'%s' holds %s that the server does not serve (see /status); move those files away "
                        "first. Otherwise -force gives them up",
                        path, phrase_count(has.unserved, "volume", "volumes").text);
    if (has.unserved > 0)
        say(q, "WARNING: the files of %s that the server does not serve leave with this disk.",
            phrase_count(has.unserved, "volume", "volumes").text);
    if (has.needed > 0)
        say(q,
            "WARNING: '%s' may hold the only current replica of %s, such as %u. Files that no other server has are lost with "
            "this disk.",
            path, phrase_count(has.needed, "volume", "volumes").text, has.needed_id);
    if (has.replicas > has.needed)
        say(q, "%s there can be rebuilt from current replicas on other servers.",
            phrase_count(has.replicas - has.needed, "replica", "replicas").text);
    if (has.stake.needed)
        say(q, "WARNING: too few other shards are confirmed to rebuild shard %s. Its files may be lost with this disk.",
            has.stake.needed_name);
    else if (has.stake.shards > 0)
        say(q, "%s there can be rebuilt from the other shards.", phrase_count(has.stake.shards, "shard", "shards").text);
    if (q->dir.trash_bytes > 0)
        say(q, "Its trash (%s) leaves with the disk, so `dfs undo` cannot restore files from it.",
            phrase_bytes(q->dir.trash_bytes).text);
    return 200;
}

/* The replacement is recorded first, so that the directory is never released without a restart knowing it. */
static int release(struct disk_request *q)
{
    struct disks *d = q->disks;
    uint32_t index = (uint32_t)q->number;
    struct replacement *r = malloc(sizeof *r);

    if (r == NULL)
        return dir_fail(q->error, 503, "out of memory");
    r->is_missing = false;
    (void)snprintf(r->uuid, sizeof r->uuid, "%s", q->dir.uuid);
    (void)snprintf(r->mount_point, sizeof r->mount_point, "%s", d->slots[index].mount_point);
    (void)snprintf(r->path, sizeof r->path, "%s", q->dir.dir_as_given);
    bool saved = slot_set_replacement(d, index, r);
    if (saved && slot_release(d, index) == 0)
        return 200;
    (void)slot_set_replacement(d, index, NULL);
    return dir_fail(q->error, 503, "%s", saved ? "out of memory" : "cannot write " REPLACEMENTS_NAME " to another data directory");
}

static void tell_progress(struct disk_request *q)
{
    struct disks *d = q->disks;
    uint32_t index = (uint32_t)q->number;
    const char *path = q->dir.dir_as_given;

    (void)snprintf(q->uuid, sizeof q->uuid, "%s", d->replacements[index]->uuid);
    store_location_info(d->deps.store, index, &q->dir);
    q->state = q->dir.state == DIR_CLOSED ? "released" : "closing";
    if (q->dir.state != DIR_CLOSED) {
        say(q, "'%s' is out of service, and its files are being closed. If the disk hangs, detach it so that its I/O fails.", path);
        return;
    }
    say(q, "'%s' is released. Unmount the old disk, mount the new one, and create the directory for the server's user.", path);
    if (d->slots[index].waits_for[0] != '\0')
        say(q, "The server is waiting: %s.", d->slots[index].waits_for);
}

static void begin_replacement(struct disk_request *q)
{
    struct store *store = q->disks->deps.store;
    uint32_t index = (uint32_t)q->number;

    (void)snprintf(q->uuid, sizeof q->uuid, "%s", q->dir.uuid);
    q->state = "in_use";
    q->status = check_server(q);
    if (q->status != 200)
        return;
    if (!q->apply) {
        q->status = check_contents(q);
        say(q, "The server would release '%s', and then wait for a new disk at '%s'.", q->dir.dir_as_given,
            q->disks->slots[index].mount_point);
        return;
    }
    store_dir_fence(store, index, true);
    q->status = check_contents(q);
    if (q->status == 200)
        q->status = release(q);
    if (q->status == 200)
        tell_progress(q);
    else
        store_dir_fence(store, index, false);
}

/* With `uuid`, a request that is repeated does not release the new disk. */
static void replace(struct disk_request *q)
{
    if (q->dir.awaited) {
        tell_progress(q);
    } else if (q->uuid[0] != '\0' && strcmp(q->uuid, q->dir.uuid) != 0) {
        q->state = "replaced";
        say(q, "The new disk of '%s' is in use.", q->dir.dir_as_given);
    } else if (q->uuid[0] != '\0' && !q->apply) {
        q->state = "in_use";
        say(q, "The old disk of '%s' is in use.", q->dir.dir_as_given);
    } else {
        begin_replacement(q);
    }
}

/* ---- HTTP ---- */

static void run_request(struct work *w)
{
    struct disk_request *q = CONTAINER_OF(w, struct disk_request, work);

    q->status = 200;
    if (find_dir(q))
        q->serve(q);
}

static void reply(const struct disk_request *q)
{
    struct bytes json;
    struct jsonw w;

    jsonw_init(&w, false);
    jsonw_object(&w);
    jsonw_put_str(&w, "Dir", q->dir.dir_as_given);
    jsonw_put_u64(&w, "DiskId", q->number);
    jsonw_put_str(&w, "Uuid", q->uuid);
    jsonw_put_str(&w, "State", q->state);
    jsonw_put_array(&w, "Story");
    for (uint32_t i = 0; i < q->lines; i++)
        jsonw_string(&w, bytes_str(q->story[i]));
    jsonw_array_end(&w);
    jsonw_object_end(&w);
    if (jsonw_done(&w, &json) == 0)
        vs_reply_json(q->r, 200, json);
    else
        vs_reply_error(q->r, 503, "out of memory");
    jsonw_release(&w);
}

static void done_request(struct work *w)
{
    struct disk_request *q = CONTAINER_OF(w, struct disk_request, work);
    struct http_req *r = q->r;

    if (r->dead) {
    } else if (q->status != 200) {
        vs_reply_error(r, q->status, "%s", q->error);
    } else if (q->state != NULL) {
        reply(q);
    } else {
        vs_reply_json(r, 200, BYTES_LIT("{\"health\":\"healthy\"}"));
    }
    http_req_drop(r);
}

static bool copy_param(const struct http_params *params, const char *name, char *out, size_t cap)
{
    struct bytes value = http_params_get(params, name);

    if (value.n == 0)
        return true;
    if (value.n >= cap || memchr(value.p, '\0', value.n) != NULL)
        return false;
    memcpy(out, value.p, value.n);
    return true;
}

static bool take_params(struct disk_request *q, const struct http_params *params)
{
    q->apply = http_params_bool(params, "apply", false);
    q->force = http_params_bool(params, "force", false);
    if (http_params_u64(params, "diskId", UINT64_MAX, &q->number) != 0)
        q->number = UINT64_MAX;
    return copy_param(params, "dir", q->path, sizeof q->path) && copy_param(params, "uuid", q->uuid, sizeof q->uuid);
}

static void start_request(struct disks *d, struct http_req *r, void (*serve)(struct disk_request *q))
{
    struct http_params *params;

    if (vs_params(r, &params) != 0)
        return;
    struct disk_request *q = http_req_alloc(r, sizeof *q);
    if (q != NULL)
        *q = (struct disk_request){.r = r, .disks = d, .serve = serve, .number = UINT64_MAX};
    bool valid = q != NULL && (params == NULL || take_params(q, params));
    if (params != NULL)
        http_params_release(params);
    if (!valid) {
        vs_reply_error(r, q == NULL ? 503 : 400, "%s", q == NULL ? "out of memory" : "dir or uuid is too long, or contains a NUL");
        return;
    }
    q->work = (struct work){.loop = r->loop, .run = run_request, .done = done_request};
    r->user = q;
    http_req_hold(r);
    if (slots_submit(d, &q->work))
        return;
    q->status = dir_fail(q->error, 503, "the server is starting or stopping");
    done_request(&q->work);
}

void disks_replace_request(struct disks *d, struct http_req *r)
{
    start_request(d, r, replace);
}

void disks_clear_request(struct disks *d, struct http_req *r)
{
    start_request(d, r, clear);
}
