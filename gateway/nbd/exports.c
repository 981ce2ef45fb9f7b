/* Finds the export for a user.  An export is known by its journal's id, and a snapshot also by its checkpoint, because a name may
 * be removed and used again. */
#include "gateway/nbd/exports.h"

#include <stdio.h>
#include <stdlib.h>

#include "gateway/journal/injected_bugs.h"
#include "gateway/nbd/export.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/log.h"

#define RETRY_MS 100u
/* A tool holds an idle disk for a moment, as for a snapshot or a backup.  A client waits so long for it. */
#define TOOL_WAIT_MS 15000u
/* A client that reconnects is sent on after so long without the lease.  Its last gateway may be back, which needs no wait, or
 * this one may be cut off from the masters. */
#define RECONNECT_WAIT_MS 3000u
#define STALLED_OPENING_MS 8000u /* after which a client that knows other gateways is sent on, although this one has the lease */
#define ERROR_MAX    (JOURNAL_ERROR_MAX + 2 * EXPORT_NAME_MAX)

/* A user on its way to an export. */
struct export_attempt {
    struct export_name name;
    bool info_only;
    uint64_t began_ms;
    uint64_t busy_since_ms; /* when the disk was first found to have another holder; 0: it was not */
    struct catalog_query *query;
    struct loop_timer start, give_up;
    bool has_looked_up;
};

static bool is_snapshot(const struct export_name *name)
{
    return name->parts.snapshot[0] != '\0';
}

/* ---- attempts ---- */

static void free_attempt(struct export_user *u)
{
    catalog_query_free(u->attempt->query);
    loop_timer_release(&u->attempt->start);
    loop_timer_release(&u->attempt->give_up);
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

/* With the lease, the export only has to load its block map, which no other gateway would do sooner unless this one is
 * stalled. */
static void on_give_up(void *arg)
{
    struct export_user *u = arg;
    bool has_lease = u->export != NULL && export_has_lease(u->export);
    struct journal_stall stall = has_lease && u->client.can_move ? export_stall(u->export) : (struct journal_stall){0};

    if (has_lease && (stall.ms < STALLED_OPENING_MS || stall.is_anywhere)) {
        loop_timer_set(&u->attempt->give_up, RECONNECT_WAIT_MS);
        return;
    }
    if (u->export != NULL)
        export_leave(u);
    fail_to_open(u, DFS_EUNAVAILABLE,
                 has_lease ? "the gateway waits for the volume servers; `dfs status` may say why" :
                 u->attempt->has_looked_up ? "the gateway waits for the lease of the disk's last holder"
                                           : "the gateway cannot reach the masters");
}

void export_attempt_continue(struct export_user *u)
{
    if (export_is_ready(u->export, u->attempt->began_ms))
        loop_timer_set(&u->attempt->start, 0);
}

void export_attempt_fail(struct export_user *u, int rc, const char *error)
{
    if (rc == DFS_EBUSY || rc == DFS_ESTALE) { /* the next lookup tells who holds the disk */
        if (u->attempt->busy_since_ms == 0)
            u->attempt->busy_since_ms = loop_now_ms(u->exports->loop);
        loop_timer_set(&u->attempt->start, RETRY_MS);
    } else if (rc == DFS_ETIMEOUT || rc == DFS_EUNAVAILABLE) { /* the opening of a snapshot does not wait out an outage itself */
        loop_timer_set(&u->attempt->start, RETRY_MS);
    } else { /* only the register shows that a client has lost its disk */
        fail_to_open(u, u->is_reconnect && rc == DFS_ENOTFOUND ? DFS_EIO : rc, error);
    }
}

/* ---- finding an export ---- */

/* A disk keeps its name while this gateway holds it, so its clients can reconnect while the masters are unavailable. */
static struct export *find_held(const struct export_user *u, const struct export_name *name)
{
    struct export *e;

    LIST_FOREACH (e, &u->exports->open, entry)
        if (e->state == EXPORT_OPEN && !is_snapshot(name) && strcmp(e->name.text, name->text) == 0)
            return export_is_for(e, u) || u->attempt->info_only ? e : NULL;
    return NULL;
}

static struct export *find_among(struct export *first, const struct export_name *name, const struct catalog_entry *found)
{
    for (struct export *e = first; e != NULL; e = LIST_NEXT(e, entry))
        if (e->id == found->id && e->checkpoint == found->checkpoint && !e->has_moved && strcmp(e->name.text, name->text) == 0)
            return e;
    return NULL;
}

static bool stays_busy(const struct export_user *u, const struct catalog_entry *found)
{
    uint64_t since_ms = u->attempt->busy_since_ms;

    if (since_ms == 0 || found->holder == 0 || found->holder == u->exports->client->holder)
        return false;
    const struct gateway_name *own = name_is_client(&u->client) ? &u->client : &u->exports->client->gateway;
    if (attachment_role(found->attachment, own) != ROLE_NONE || attachment_admits(found->attachment, own))
        return false; /* the masters ask the holder to release it */
    bool is_tool = strncmp(found->holder_address, TOOL_ADDRESS_PREFIX, strlen(TOOL_ADDRESS_PREFIX)) == 0;
    return !is_tool || loop_now_ms(u->exports->loop) - since_ms >= TOOL_WAIT_MS;
}

/* Ends the attempt once its export is ready. */
static void join(struct export *e, struct export_user *u)
{
    if (u->export == NULL && u->client.connection < e->client.gateway.connection) {
        fail_to_open(u, DFS_ESTALE, "the client has a later connection");
        return;
    }
    if (u->export == NULL)
        export_join(e, u);
    if (export_is_ready(e, u->attempt->began_ms))
        admit(u);
}

/* An admission may have ended again before a client came, so it also counts that the export's fence is gone. */
static bool is_readmitted(const struct export *e, const struct attachment *now)
{
    const struct gateway_name *own = &e->exports->client->gateway;

    return attachment_admits(now, own) || (attachment_find_fence(&e->attachment, own) != NULL &&
                                           now->serial > e->attachment.serial && attachment_find_fence(now, own) == NULL);
}

static void forget_deposed(struct export *e)
{
    LIST_REMOVE(e, entry);
    disk_loops_unclaim(e->exports->loops, &e->claim);
    e->exports->metrics->deposed_disks--;
    free(e);
}

/* Whether the gateway remembers the loss of the disk.  The masters may not, if they could not record its attachment. */
static bool is_deposed(struct exports *x, const struct export_name *name, const struct catalog_entry *found)
{
    struct export *e = find_among(LIST_FIRST(&x->deposed), name, found);

    if (e == NULL || !is_readmitted(e, found->attachment))
        return e != NULL;
    forget_deposed(e);
    return false;
}

/* The export is another client's.  If that has the disk, the user is rejected.  Otherwise the export makes way, or its opening
 * fails. */
static void await_other_export(struct export *e, struct export_user *u, const struct catalog_entry *found)
{
    const struct gateway_name *other = &e->client.gateway;
    char why[2 * GATEWAY_NAME_MAX];
    bool is_unused = e->user_count == 0 && (!e->expects_client || !attachment_is_active(&e->attachment));

    if (is_unused || !e->has_served || !export_is_joinable(e)) {
        e->is_release_wanted |= is_unused;
        export_wake(e);
        loop_timer_set(&u->attempt->start, RETRY_MS);
        return;
    }
    if (name_is_client(other) && (attachment_admits(found->attachment, &u->client) || u->is_reconnect))
        snprintf(why, sizeof why, "the other side of its migration uses this gateway; add another one to -gateway");
    else if (name_is_client(other))
        snprintf(why, sizeof why, "it is attached to the host %s; detach it there first", other->text);
    else
        snprintf(why, sizeof why, "a guest has it at the gateway %s; stop that guest first", other->text);
    fail_to_open(u, DFS_EBUSY, why);
}

static void use_entry(struct export_user *u, const struct catalog_entry *found)
{
    struct export_attempt *a = u->attempt;
    struct export *e = find_among(LIST_FIRST(&u->exports->open), &a->name, found);
    char why[ADDR_TEXT_MAX + EXPORT_NAME_MAX + 128];
    int rc;

    if (e != NULL && found->attachment != NULL)
        export_learn(e, found->attachment);
    if (u->is_reconnect && attachment_role(found->attachment, &u->client) == ROLE_NONE && !INJECTED(JOURNAL_BUG_IGNORES_FENCE)) {
        fail_to_open(u, DFS_ENOTFOUND, "another client or a command has taken the disk from this host");
    } else if (u->read_only && found->attachment != NULL && attachment_is_active(found->attachment) &&
               attachment_role(found->attachment, &u->client) == ROLE_NONE) {
        fail_to_open(u, DFS_EBUSY, "another client has it, and a read-only key takes no disk over; read a snapshot instead");
    } else if (e != NULL && !export_is_for(e, u)) {
        await_other_export(e, u, found);
    } else if (!name_is_client(&u->client) && is_deposed(u->exports, &a->name, found)) {
        snprintf(why, sizeof why,
                 "another holder has taken the disk from this gateway; stop its old guest here, and run "
                 "`dfs nbd migrate %s -to '%s'`",
                 a->name.parts.disk, u->exports->client->gateway.text);
        fail_to_open(u, DFS_ESTALE, why);
    } else if (stays_busy(u, found)) {
        snprintf(why, sizeof why, "the disk is held by %s", found->holder_address);
        fail_to_open(u, DFS_EBUSY, why);
    } else if (e == NULL && (rc = export_open(u, &a->name, found, &e)) != 0) {
        fail_to_open(u, rc, dfs_err_text(rc));
    } else if (export_is_joinable(e)) {
        join(e, u);
    } else {
        loop_timer_set(&a->start, RETRY_MS);
    }
}

static void on_looked_up(void *arg, int rc, const struct catalog_entry *found, const char *error)
{
    struct export_user *u = arg;

    u->attempt->has_looked_up = true;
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
    struct export *held = find_held(u, &a->name);

    if (u->export != NULL) {
        join(u->export, u);
    } else if (held != NULL && a->info_only) {
        u->size_bytes = vdisk_size(held->disk);
        end_attempt(u, 0, "");
    } else if (held != NULL) {
        join(held, u);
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
    *u->attempt = (struct export_attempt){.name = *name, .info_only = info_only, .began_ms = loop_now_ms(x->loop)};
    u->exports = x;
    loop_timer_init(&u->attempt->start, x->loop, on_start, u);
    loop_timer_set(&u->attempt->start, 0);
    loop_timer_init(&u->attempt->give_up, x->loop, on_give_up, u);
    if (u->is_reconnect)
        loop_timer_set(&u->attempt->give_up, RECONNECT_WAIT_MS);
    return 0;
}

void export_share(struct export_user *u, const struct export_user *first)
{
    u->exports = first->exports;
    u->disk = first->disk;
    u->size_bytes = first->size_bytes;
    u->read_only = first->read_only;
    u->is_connection = true;
    export_join(first->export, u);
}

bool export_is_same(const struct export_user *a, const struct export_user *b)
{
    return a->export == b->export;
}

void export_detach(struct export_user *u)
{
    if (u->attempt != NULL)
        free_attempt(u);
    if (u->export != NULL)
        export_leave(u);
}

/* ---- stopping ---- */

void exports_stop(struct exports *x)
{
    struct export *e;

    x->stopping = true;
    LIST_FOREACH(e, &x->open, entry) {
        if (e->state == EXPORT_OPENING && !e->has_served)
            export_abort(e);
        else
            export_wake(e);
    }
}

void exports_abort(struct exports *x)
{
    struct export *e;

    LIST_FOREACH(e, &x->open, entry) {
        if (!is_snapshot(&e->name) && e->disk != NULL)
            log_warning("disk '%s' was not released in time: another gateway must wait for the lease", e->name.text);
        export_abort(e);
    }
}

void exports_release(struct exports *x)
{
    CHECK(LIST_EMPTY(&x->open));
    for (struct export *e = LIST_FIRST(&x->deposed), *next; e != NULL; e = next) {
        next = LIST_NEXT(e, entry);
        forget_deposed(e);
    }
}
