/* Opens and closes the exports.  An export is known by its journal's id, and a snapshot also by its checkpoint, because a name
 * may be removed and used again. */
#include "gateway/nbd/exports.h"

#include <stdio.h>
#include <stdlib.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/log.h"

#define RETRY_MS 100u
/* A tool holds an idle disk for a moment, as for a snapshot or a backup.  A client waits so long for it. */
#define TOOL_WAIT_MS 15000u
#define ERROR_MAX (JOURNAL_ERROR_MAX + EXPORT_NAME_MAX + 128u)

enum export_state { EXPORT_OPENING, EXPORT_OPEN, EXPORT_CLOSING, EXPORT_ABORTING };

struct export {
    struct exports *exports;
    LIST_ENTRY(export) entry;
    struct export_name name;
    uint64_t id, checkpoint;
    enum export_state state;
    struct vdisk *disk;
    LIST_HEAD(, export_user) users;
    uint32_t user_count;
    struct loop_timer idle;
};

/* A user on its way to an export. */
struct export_attempt {
    struct export_name name;
    bool info_only;
    uint64_t busy_since_ms; /* when the disk was first found to have another holder; 0: it was not */
    struct catalog_query *query;
    struct loop_timer start;
};

static bool is_snapshot(const struct export_name *name)
{
    return name->parts.snapshot[0] != '\0';
}

/* ---- exports ---- */

static void close_export(struct export *e)
{
    loop_timer_cancel(&e->idle);
    e->state = EXPORT_CLOSING;
    vdisk_close(e->disk);
}

static void abort_export(struct export *e)
{
    if (e->state == EXPORT_ABORTING)
        return;
    loop_timer_cancel(&e->idle);
    e->state = EXPORT_ABORTING;
    vdisk_abort(e->disk);
}

static void on_idle(void *arg)
{
    close_export(arg);
}

/* An export that is still opening is closed too, or it might take the disk from its holder long after the client has given up. */
static void users_changed(struct export *e)
{
    if (e->state != EXPORT_OPENING && e->state != EXPORT_OPEN)
        return;
    vdisk_set_clients(e->disk, e->user_count);
    if (e->user_count != 0)
        loop_timer_cancel(&e->idle);
    else
        loop_timer_set(&e->idle, e->exports->stopping ? 0 : EXPORT_IDLE_MS);
}

static void join(struct export *e, struct export_user *u)
{
    u->export = e;
    LIST_INSERT_HEAD(&e->users, u, entry);
    e->user_count++;
    users_changed(e);
}

static void leave(struct export_user *u)
{
    struct export *e = u->export;

    u->export = NULL;
    u->disk = NULL;
    LIST_REMOVE(u, entry);
    e->user_count--;
    users_changed(e);
}

static void free_attempt(struct export_user *u)
{
    catalog_query_free(u->attempt->query);
    loop_timer_release(&u->attempt->start);
    free(u->attempt);
    u->attempt = NULL;
}

static void end_attempt(struct export_user *u, int rc, const char *error)
{
    free_attempt(u);
    u->attached(u, rc, error);
}

static void admit(struct export_user *u)
{
    u->disk = u->export->disk;
    u->size_bytes = vdisk_size(u->disk);
    end_attempt(u, 0, "");
}

static void fail_to_open(struct export_user *u, int rc, const char *why)
{
    char error[ERROR_MAX];

    snprintf(error, sizeof error, "cannot open '%s': %s", u->attempt->name.text, why);
    end_attempt(u, rc, error);
}

static void on_opened(void *arg)
{
    struct export *e = arg;
    struct export_user *u;

    if (e->state != EXPORT_OPENING)
        return;
    e->state = EXPORT_OPEN;
    log_info("serving '%s'", e->name.text);
    users_changed(e);
    LIST_FOREACH(u, &e->users, entry)
        loop_timer_set(&u->attempt->start, 0);
}

static void on_release_requested(void *arg)
{
    struct export *e = arg;

    if (e->state == EXPORT_OPEN && e->user_count == 0)
        close_export(e);
}

static void dismiss(struct export_user *u, int rc, const char *error)
{
    leave(u);
    if (u->attempt == NULL) {
        u->lost(u);
    } else if (rc == DFS_EBUSY || rc == DFS_ESTALE) { /* the next lookup tells who holds the disk */
        if (u->attempt->busy_since_ms == 0)
            u->attempt->busy_since_ms = loop_now_ms(u->exports->loop);
        loop_timer_set(&u->attempt->start, RETRY_MS);
    } else if (rc == DFS_ETIMEOUT || rc == DFS_EUNAVAILABLE) { /* the opening of a snapshot does not wait out an outage itself */
        loop_timer_set(&u->attempt->start, RETRY_MS);
    } else {
        fail_to_open(u, rc, error);
    }
}

static void on_closed(void *arg, int rc, const char *error)
{
    struct export *e = arg;
    struct exports *x = e->exports;
    bool is_deposed = rc == DFS_ESTALE && e->state == EXPORT_OPEN;

    if (is_deposed)
        log_error("another holder has taken disk '%s': this gateway rejects the disk until it is restarted", e->name.text);
    else if (rc == 0)
        log_info("released '%s'", e->name.text);
    else if (rc != DFS_ECANCELLED)
        log_warning("cannot serve '%s': %s", e->name.text, error);

    e->state = EXPORT_CLOSING;
    loop_timer_release(&e->idle);
    LIST_REMOVE(e, entry);
    x->metrics->exports--;
    for (struct export_user *u = LIST_FIRST(&e->users), *next; u != NULL; u = next) {
        next = LIST_NEXT(u, entry);
        dismiss(u, rc, error);
    }
    if (is_deposed) {
        LIST_INSERT_HEAD(&x->deposed, e, entry);
        x->metrics->deposed_disks++;
    } else {
        free(e);
    }
}

static int open_export(struct exports *x, const struct export_name *name, const struct catalog_entry *found, struct export **out)
{
    struct export *e = malloc(sizeof *e);

    if (e == NULL)
        return DFS_ENOMEM;
    *e = (struct export){.exports = x, .name = *name, .id = found->id, .checkpoint = found->checkpoint};
    bool deposes_cleaner = found->holder != 0 && holder_is_cleaner(found->holder_address);
    const struct vdisk_options options = {
        .client = x->client,
        .cache = x->cache,
        .journal = {.name = name->parts.disk, .id = found->id, .force = deposes_cleaner,
                    .next_epoch = deposes_cleaner ? found->epoch + 1 : 0},
        .snapshot = is_snapshot(name) ? name->parts.snapshot : NULL,
        .arg = e,
        .opened = on_opened,
        .release_requested = on_release_requested,
        .closed = on_closed,
    };
    int rc = vdisk_open(&options, &e->disk);
    if (rc != 0) {
        free(e);
        return rc;
    }
    loop_timer_init(&e->idle, x->loop, on_idle, e);
    LIST_INSERT_HEAD(&x->open, e, entry);
    x->metrics->exports++;
    *out = e;
    return 0;
}

/* ---- finding an export ---- */

/* A disk keeps its name while this gateway holds it, so its clients can reconnect while the masters are unavailable. */
static struct export *find_held(const struct exports *x, const struct export_name *name)
{
    struct export *e;

    LIST_FOREACH(e, &x->open, entry)
        if (e->state == EXPORT_OPEN && !is_snapshot(name) && strcmp(e->name.text, name->text) == 0)
            return e;
    return NULL;
}

static struct export *find_among(struct export *first, const struct export_name *name, const struct catalog_entry *found)
{
    for (struct export *e = first; e != NULL; e = LIST_NEXT(e, entry))
        if (e->id == found->id && e->checkpoint == found->checkpoint && strcmp(e->name.text, name->text) == 0)
            return e;
    return NULL;
}

bool exports_have_disk(const struct exports *x, uint64_t id)
{
    const struct export *e;

    LIST_FOREACH(e, &x->open, entry)
        if (e->id == id && !is_snapshot(&e->name))
            return true;
    return false;
}

bool exports_are_full(const struct exports *x)
{
    const struct export *e;

    LIST_FOREACH (e, &x->open, entry)
        if (vdisk_journal(e->disk) != NULL && journal_is_full(vdisk_journal(e->disk)))
            return true;
    return false;
}

static bool stays_busy(const struct export_user *u, const struct catalog_entry *found)
{
    uint64_t since_ms = u->attempt->busy_since_ms;

    if (since_ms == 0 || found->holder == 0 || found->holder == u->exports->client->holder)
        return false;
    bool is_tool = strncmp(found->holder_address, TOOL_ADDRESS_PREFIX, strlen(TOOL_ADDRESS_PREFIX)) == 0;
    return !is_tool || loop_now_ms(u->exports->loop) - since_ms >= TOOL_WAIT_MS;
}

static void use_entry(struct export_user *u, const struct catalog_entry *found)
{
    struct export_attempt *a = u->attempt;
    struct export *e = find_among(LIST_FIRST(&u->exports->open), &a->name, found);
    char why[ADDR_TEXT_MAX + 64];
    int rc;

    if (find_among(LIST_FIRST(&u->exports->deposed), &a->name, found) != NULL) {
        fail_to_open(u, DFS_ESTALE, "another holder has taken the disk from this gateway; stop its clients and restart it");
    } else if (stays_busy(u, found)) {
        snprintf(why, sizeof why, "the disk is held by %s", found->holder_address);
        fail_to_open(u, DFS_EBUSY, why);
    } else if (e == NULL && (rc = open_export(u->exports, &a->name, found, &e)) != 0) {
        fail_to_open(u, rc, dfs_err_text(rc));
    } else if (e->state == EXPORT_OPENING || e->state == EXPORT_OPEN) {
        join(e, u);
        if (e->state == EXPORT_OPEN)
            admit(u);
    } else {
        loop_timer_set(&a->start, RETRY_MS);
    }
}

static void on_looked_up(void *arg, int rc, const struct catalog_entry *found, const char *error)
{
    struct export_user *u = arg;

    if (rc != 0) {
        fail_to_open(u, rc, error);
    } else if (u->attempt->info_only) {
        u->size_bytes = found->size_bytes;
        end_attempt(u, 0, "");
    } else {
        use_entry(u, found);
    }
}

/* Starts or restarts an attempt, or ends it once its export has opened. */
static void on_start(void *arg)
{
    struct export_user *u = arg;
    struct export_attempt *a = u->attempt;
    struct export *held = find_held(u->exports, &a->name);

    if (u->export != NULL) {
        admit(u);
    } else if (held != NULL && a->info_only) {
        u->size_bytes = vdisk_size(held->disk);
        end_attempt(u, 0, "");
    } else if (held != NULL) {
        join(held, u);
        admit(u);
    } else {
        catalog_query_free(a->query);
        a->query = catalog_lookup(u->exports->client, &a->name, on_looked_up, u);
        if (a->query == NULL)
            fail_to_open(u, DFS_ENOMEM, dfs_err_text(DFS_ENOMEM));
    }
}

int export_attach(struct exports *x, struct export_user *u, const struct export_name *name, bool info_only)
{
    CHECK(u->export == NULL && u->attempt == NULL);
    u->attempt = malloc(sizeof *u->attempt);
    if (u->attempt == NULL)
        return DFS_ENOMEM;
    *u->attempt = (struct export_attempt){.name = *name, .info_only = info_only};
    u->exports = x;
    u->read_only = is_snapshot(name);
    loop_timer_init(&u->attempt->start, x->loop, on_start, u);
    loop_timer_set(&u->attempt->start, 0);
    return 0;
}

void export_share(struct export_user *u, const struct export_user *first)
{
    u->exports = first->exports;
    u->disk = first->disk;
    join(first->export, u);
}

void export_detach(struct export_user *u)
{
    if (u->attempt != NULL)
        free_attempt(u);
    if (u->export != NULL)
        leave(u);
}

/* ---- stopping ---- */

void exports_stop(struct exports *x)
{
    struct export *e;

    x->stopping = true;
    LIST_FOREACH(e, &x->open, entry) {
        if (e->state == EXPORT_OPENING)
            abort_export(e);
        else
            users_changed(e);
    }
}

void exports_abort(struct exports *x)
{
    struct export *e;

    LIST_FOREACH(e, &x->open, entry) {
        if (!is_snapshot(&e->name))
            log_warning("disk '%s' was not released in time: another gateway must wait for the lease", e->name.text);
        abort_export(e);
    }
}

void exports_release(struct exports *x)
{
    CHECK(LIST_EMPTY(&x->open));
    for (struct export *e = LIST_FIRST(&x->deposed), *next; e != NULL; e = next) {
        next = LIST_NEXT(e, entry);
        free(e);
    }
    LIST_INIT(&x->deposed);
}
