/* Runs one export.  step() compares what the users need with the disk's attachment, and opens the disk, closes it or calls the
 * masters. The users outlast a holder that only borrows the disk: a tool, or the other gateway of a migration. */
#include "gateway/nbd/export.h"

#include <stdlib.h>

#include "gateway/journal/injected_bugs.h"
#include "gateway/journal/repeated_call.h"
#include "gateway/journal/snapshot_use.h"
#include "gateway/journal/space.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/log.h"
#include "net/text/ascii.h"

#define STEP_MS        500u
#define RETRY_MS       100u
#define POLL_MS        1000u  /* for the register of a disk that this gateway does not need now */
#define TURN_MS        250u   /* for the other gateway of a migration to take the disk, before this one tries again */
#define TARGET_IDLE_MS 1000u  /* after which a target returns the disk, so that its failure would not stall the source */
#define CLAIM_WAIT_MS  1000u  /* of a new client, for its attachment to be recorded */
#define UNSUPPORTED_MS 30000u /* until masters that cannot record attachments are asked again */

static uint64_t now_ms(const struct export *e)
{
    return loop_now_ms(e->exports->loop);
}

static const struct gateway_name *own_name(const struct export *e)
{
    return &e->client.gateway;
}

static bool has_named_client(const struct export *e)
{
    return name_is_client(own_name(e));
}

/* It may have several connections, and knows no other gateway. */
static bool has_direct_client(const struct export *e)
{
    return name_is_direct_client(own_name(e));
}

/* A named client that has lost its connection takes the disk back at once, which would leave the other side of a migration no
 * turn.  At other times it is better off with a new connection. */
static bool may_suspend(const struct export *e)
{
    return !has_named_client(e) || e->attachment.target.text[0] != '\0';
}

static enum attachment_role recorded_role(const struct export *e)
{
    return attachment_role(&e->attachment, own_name(e));
}

/* Whether the masters know the number of the named client's connection, and so reject its earlier ones. */
static bool is_connection_recorded(const struct export *e)
{
    const struct attachment *a = &e->attachment;

    return (recorded_role(e) == ROLE_TARGET ? a->target.connection : a->gateway.connection) >= own_name(e)->connection;
}

static bool is_snapshot(const struct export *e)
{
    return e->name.parts.snapshot[0] != '\0';
}

void export_wake(struct export *e)
{
    loop_timer_set(&e->step, 0);
}

/* ---- users ---- */

static void users_changed(struct export *e)
{
    e->unused_ms = now_ms(e);
    export_wake(e);
}

static void supersede_users(struct export *e, bool keeps_attempts)
{
    for (struct export_user *u = LIST_FIRST(&e->users), *next; u != NULL; u = next) {
        next = LIST_NEXT(u, entry);
        if (u->attempt == NULL || !keeps_attempts)
            u->superseded(u);
    }
}

bool export_is_for(const struct export *e, const struct export_user *u)
{
    return has_named_client(e) ? u->client.id == own_name(e)->id : !name_is_client(&u->client);
}

void export_join(struct export *e, struct export_user *u)
{
    if (name_is_client(&u->client) && !(name_is_direct_client(&u->client) && has_direct_client(e))) {
        e->client.gateway = u->client;
        supersede_users(e, false);
    }
    e->expects_client |= u->is_connection && has_named_client(e) && !has_direct_client(e);
    u->export = e;
    LIST_INSERT_HEAD(&e->users, u, entry);
    e->user_count++;
    users_changed(e);
}

/* The end of a probe does not show that the guest has ended.  The guest of a failed migration looks the same at the target, and
 * must use up its admission. */
static bool was_probe(const struct export_user *u)
{
    return u->has_sent_disconnect && !u->has_written && u->export->role != ROLE_TARGET;
}

void export_leave(struct export_user *u)
{
    struct export *e = u->export;

    if (u->is_connection && has_direct_client(e)) {
        if (u->read_only || (u->has_submitted && !was_probe(u))) /* without a request, it has no cache to protect */
            e->expects_client = !u->has_sent_disconnect && !u->read_only;
    } else if (u->is_connection && has_named_client(e)) {
        e->expects_client &= !u->has_sent_disconnect;
    } else if (u->is_connection && !was_probe(u)) {
        e->expects_client = !u->has_disconnected;
        e->takeover_serial = 0;
    }
    if (token_bucket_wait_ms(&e->tokens, &u->claim, now_ms(e)) != 0)
        token_bucket_refund(&e->tokens, &u->claim);
    u->claim = (struct token_claim){0};
    u->export = NULL;
    u->disk = NULL;
    LIST_REMOVE(u, entry);
    e->user_count--;
    users_changed(e);
}

static bool has_attempts(const struct export *e)
{
    const struct export_user *u;

    LIST_FOREACH (u, &e->users, entry)
        if (u->attempt != NULL)
            return true;
    return false;
}

static void dismiss_users(struct export *e, bool keeps_connections, int rc, const char *error)
{
    for (struct export_user *u = LIST_FIRST(&e->users), *next; u != NULL; u = next) {
        next = LIST_NEXT(u, entry);
        if (u->attempt == NULL && keeps_connections)
            continue;
        export_leave(u);
        if (u->attempt != NULL)
            export_attempt_fail(u, rc, error);
        else
            u->lost(u);
    }
}

const char *export_tenant(const struct export_user *u)
{
    return u->export->tenant;
}

struct writers *export_writers(const struct export_user *u)
{
    return has_named_client(u->export) && !has_direct_client(u->export) ? NULL : &u->export->writers;
}

bool export_is_joinable(const struct export *e)
{
    return e->state <= EXPORT_SUSPENDED;
}

bool export_has_lease(const struct export *e)
{
    const struct journal *journal = e->disk != NULL ? vdisk_journal(e->disk) : NULL;

    return journal != NULL && journal_has_lease(journal);
}

struct journal_stall export_stall(const struct export *e)
{
    const struct journal *journal = e->disk != NULL ? vdisk_journal(e->disk) : NULL;

    return journal != NULL ? journal_stall(journal) : (struct journal_stall){0};
}

/* The lease alone protects a client while the masters are unavailable, so it does not wait long for them. */
bool export_is_ready(const struct export *e, uint64_t attempt_ms)
{
    bool is_recorded = e->attachment.serial == 0 || (recorded_role(e) != ROLE_NONE && !e->is_calling);

    if (has_named_client(e))
        return e->state == EXPORT_OPEN && recorded_role(e) != ROLE_NONE && export_has_lease(e);
    return e->state == EXPORT_OPEN && (is_recorded || now_ms(e) >= attempt_ms + CLAIM_WAIT_MS);
}

/* ---- requests ---- */

static bool changes_data(const struct export_request *r)
{
    return r->io.op == VDISK_WRITE || r->io.op == VDISK_ZERO;
}

static bool may_submit(const struct export *e, const struct export_request *r)
{
    return e->state == EXPORT_OPEN && (e->role != ROLE_TARGET || !changes_data(r) || INJECTED(JOURNAL_BUG_WRITES_UNCLAIMED));
}

/* A request that waited at the target of a migration would claim the disk, and a gateway that stops has little time, so neither
 * applies the limit. */
uint64_t export_await_limit(struct export_user *u, uint64_t bytes)
{
    struct export *e = u->export;

    if (e->role == ROLE_TARGET || e->exports->stopping)
        return 0;
    if (u->claim.operations == 0) {
        u->claim = (struct token_claim){.bytes = bytes, .operations = 1};
        token_bucket_claim(&e->tokens, &u->claim, now_ms(e));
    }
    return token_bucket_wait_ms(&e->tokens, &u->claim, now_ms(e));
}

bool export_would_wait_anywhere(const struct export_user *u, bool awaits_limit)
{
    const struct export *e = u->export;
    struct journal_stall stall = export_stall(e);

    return stall.is_anywhere || (stall.ms == 0 && (awaits_limit || (e->disk != NULL && vdisk_is_loading(e->disk))));
}

static void pass_to_disk(struct export *e, struct export_request *r)
{
    r->waited_ms = now_ms(e) - r->arrived_ms;
    vdisk_submit(e->disk, &r->io);
}

static void enqueue(struct export *e, struct export_request *r)
{
    r->is_waiting = true;
    TAILQ_INSERT_TAIL(&e->waiting, r, entry);
}

/* A request that the loss of the disk has interrupted is repeated, as its client would repeat it. */
static void on_request_done(struct vdisk_request *io, int rc)
{
    struct export_request *r = CONTAINER_OF(io, struct export_request, io);

    if (rc == DFS_ESTALE && !r->is_cancelled)
        enqueue(r->user->export, r);
    else
        r->done(r, rc);
}

void export_submit(struct export_user *u, struct export_request *r)
{
    struct export *e = u->export;

    u->has_submitted = true;
    u->has_written |= changes_data(r);
    u->claim = (struct token_claim){0};
    r->user = u;
    r->io.done = on_request_done;
    r->is_waiting = r->is_cancelled = false;
    e->active_ms = r->arrived_ms = now_ms(e);
    if (may_submit(e, r) && TAILQ_EMPTY(&e->waiting)) {
        pass_to_disk(e, r);
    } else {
        enqueue(e, r);
        export_wake(e);
    }
}

void export_cancel(struct export_request *r)
{
    struct export *e = r->user->export;

    r->is_cancelled = true;
    if (r->is_waiting)
        export_wake(e);
    else
        vdisk_cancel(e->disk, &r->io);
}

/* rc: the error for all of them, or 0 to submit those that may run. */
static void serve_waiting(struct export *e, int rc)
{
    for (struct export_request *r = TAILQ_FIRST(&e->waiting), *next; r != NULL; r = next) {
        next = TAILQ_NEXT(r, entry);
        if (rc == 0 && !r->is_cancelled && !may_submit(e, r))
            continue;
        TAILQ_REMOVE(&e->waiting, r, entry);
        r->is_waiting = false;
        if (rc != 0 || r->is_cancelled)
            r->done(r, r->is_cancelled ? DFS_ECANCELLED : rc);
        else
            pass_to_disk(e, r);
    }
}

/* ---- the attachment ---- */

/* The disk is closed. */
static void end_service(struct export *e, int rc, const char *error)
{
    serve_waiting(e, DFS_ECANCELLED);
    dismiss_users(e, false, rc, error);
    e->state = e->is_aborted || e->is_deposed || is_snapshot(e) ? EXPORT_ENDED : EXPORT_DETACHING;
}

static bool has_own_fence_to_lift(const struct export *e)
{
    const struct attachment_fence *fence = attachment_find_fence(&e->attachment, own_name(e));

    return fence != NULL && fence->ends_with_clients;
}

/* After a migration the connections stay open, because only their end shows that the old guest has ended. */
static void lose_role(struct export *e)
{
    if (has_named_client(e)) {
        end_service(e, DFS_ESTALE, "");
        return;
    }
    if (has_own_fence_to_lift(e) || attachment_admits(&e->attachment, own_name(e))) {
        log_info("disk '%s' is left to %s", e->name.text,
                 attachment_is_active(&e->attachment) ? e->attachment.gateway.text : "others");
        e->state = EXPORT_MOVED;
        e->has_moved = true;
        e->claim.disk_id = 0;
        dismiss_users(e, true, DFS_ESTALE, "");
        return;
    }
    log_error("another holder has taken disk '%s': this gateway rejects the disk until its old guest is stopped and "
              "`dfs nbd migrate` admits it again",
              e->name.text);
    e->is_deposed = true;
    end_service(e, DFS_ESTALE, "");
}

/* A target's role may change to the other one, but no connection ever becomes a target's. */
static bool keeps_role(const struct export *e)
{
    if (has_named_client(e))
        return attachment_is_current(&e->attachment, own_name(e));
    return recorded_role(e) == ROLE_ATTACHED || recorded_role(e) == e->role || INJECTED(JOURNAL_BUG_RESUMES_BLINDLY);
}

void export_learn(struct export *e, const struct attachment *attachment)
{
    if (attachment->serial > e->attachment.serial)
        e->attachment = *attachment;
    if (e->role == ROLE_TARGET && recorded_role(e) == ROLE_ATTACHED) {
        log_info("disk '%s' has migrated to this gateway", e->name.text);
        e->role = ROLE_ATTACHED;
    }
    if (e->state == EXPORT_SUSPENDED && !keeps_role(e)) {
        lose_role(e);
        export_wake(e);
    }
}

static void on_response(struct register_call *call, int rc)
{
    struct export *e = call->arg;
    bool is_answered = rc == 0 || (call->op == REGISTER_ATTACH && (rc == DFS_ESTALE || rc == DFS_EDENIED) && call->status == 409);
    uint32_t pause_ms = rc == 0 ? 0 : rc == DFS_EINVAL || rc == DFS_EUNSUPPORTED ? UNSUPPORTED_MS : RETRY_MS;

    e->is_calling = false;
    e->next_call_ms = now_ms(e) + (rc == DFS_ELOADING || rc == DFS_EDENIED ? POLL_MS : pause_ms);
    e->has_register = is_answered && e->disk == NULL;
    if (e->disk == NULL && (is_answered || rc == DFS_ENOTFOUND)) /* a rebuild of the registers may even have lowered the serial */
        e->attachment = is_answered ? call->reg.attachment : (struct attachment){0};
    if (is_answered || rc == DFS_ENOTFOUND)
        export_learn(e, is_answered ? &call->reg.attachment : &e->attachment);
    if (e->state == EXPORT_SUSPENDED && !is_answered && has_named_client(e))
        supersede_users(e, true);
    if (e->state == EXPORT_DETACHING && !is_answered && (e->exports->stopping || !repeated_call_is_unanswered(rc)))
        e->state = EXPORT_ENDED;
    export_wake(e);
}

/* Sends the event, or with ATTACHMENT_KEEP reads the register. */
static void call_masters(struct export *e, enum attachment_event event)
{
    const struct journal *journal = e->disk != NULL ? vdisk_journal(e->disk) : NULL;

    if (e->is_calling || now_ms(e) < e->next_call_ms)
        return;
    e->call = (struct register_call){
        .op = event == ATTACHMENT_KEEP ? REGISTER_GET : REGISTER_ATTACH,
        .reg = {.id = e->id,
                .epoch = journal != NULL ? journal_epoch(journal) : 0,
                .holder = e->exports->client->holder,
                .attachment.serial = e->attachment.serial},
        .attachment = event,
        .gateway = *own_name(e),
        .arg = e,
        .done = on_response,
    };
    e->is_calling = true;
    e->has_register = false;
    int rc = register_call_start(e->exports->client->objects, &e->call);
    if (rc != 0)
        on_response(&e->call, rc);
}

/* A role that the gateway has got after this export had lost the disk belongs to another export. */
static bool must_detach(const struct export *e)
{
    bool has_role = recorded_role(e) != ROLE_NONE && !e->has_moved;

    return e->user_count == 0 && !e->expects_client && (has_role || has_own_fence_to_lift(e));
}

/* For an export without users.  The serial shows that nothing but its takeover has happened. */
static bool must_return(const struct export *e)
{
    const struct attachment *a = &e->attachment;

    return must_detach(e) && recorded_role(e) == ROLE_ATTACHED && a->serial == e->takeover_serial &&
           a->fences[0].gateway.id == e->previous_gateway_id;
}

/* ---- the disk ---- */

static void close_disk(struct export *e)
{
    e->state = e->user_count != 0 && may_suspend(e) ? EXPORT_SUSPENDING : EXPORT_CLOSING;
    vdisk_close(e->disk);
}

void export_abort(struct export *e)
{
    e->is_aborted = true;
    if (e->disk != NULL) {
        e->state = EXPORT_CLOSING;
        vdisk_abort(e->disk);
    } else {
        end_service(e, DFS_ECANCELLED, "the gateway is stopping");
        export_wake(e);
    }
}

static void learn_from_journal(struct export *e)
{
    const struct journal *journal = vdisk_journal(e->disk);

    if (journal == NULL)
        return;
    token_bucket_set(&e->tokens, journal_limit(journal), now_ms(e));
    export_learn(e, journal_attachment(journal));
}

static void on_opened(void *arg)
{
    struct export *e = arg;
    struct export_user *u;

    if (e->state != EXPORT_OPENING)
        return;
    learn_from_journal(e);
    if (!e->has_served) {
        log_info("serving '%s'", e->name.text);
        e->role = recorded_role(e) == ROLE_TARGET ? ROLE_TARGET : ROLE_ATTACHED;
    }
    e->state = EXPORT_OPEN;
    e->has_served = true;
    e->is_release_wanted = e->is_yield_wanted = false;
    e->active_ms = now_ms(e);
    LIST_FOREACH (u, &e->users, entry) {
        u->disk = e->disk;
        if (u->size_bytes > vdisk_size(e->disk)) /* only a restore of the masters' state can cause this */
            export_abort(e);
    }
    serve_waiting(e, 0);
    export_wake(e);
}

static void on_release_requested(void *arg, bool is_for_guest)
{
    struct export *e = arg;

    e->is_release_wanted = true;
    e->is_yield_wanted |= is_for_guest;
    export_wake(e);
}

static void on_reconnect_requested(void *arg)
{
    struct export *e = arg;
    struct export_user *u;

    LIST_FOREACH (u, &e->users, entry)
        if (u->outgrown != NULL && u->size_bytes < vdisk_size(e->disk))
            u->outgrown(u);
}

static void on_successor_requested(void *arg, bool is_admitted)
{
    struct export *e = arg;

    e->writers.admits_successor = is_admitted;
}

static void on_report_clients(void *arg, struct journal_report *out)
{
    const struct export *e = arg;

    out->clients = e->user_count;
    writers_report(&e->writers, out);
}

static void on_closed(void *arg, int rc, const char *error)
{
    struct export *e = arg;
    struct export_user *u;
    bool is_taken = rc == DFS_ESTALE || rc == DFS_EBUSY;
    /* The register tells whether the users may stay. */
    bool suspends = e->has_served && e->state < EXPORT_CLOSING && !is_snapshot(e) && may_suspend(e) &&
                    (rc == 0 || is_taken || rc == DFS_EDENIED || rc == DFS_ENOTFOUND || rc == DFS_ELOADING);

    if (rc == 0 && !suspends)
        log_info("released '%s'", e->name.text);
    else if (rc != DFS_ECANCELLED && !suspends)
        log_warning("cannot serve '%s': %s", e->name.text, error);
    else if (rc == DFS_ESTALE && e->state == EXPORT_OPEN)
        log_warning("another process has taken disk '%s'; its clients wait", e->name.text);

    e->disk = NULL;
    LIST_FOREACH (u, &e->users, entry)
        u->disk = NULL;
    register_call_cancel(&e->call);
    e->is_calling = e->has_register = false;
    e->next_call_ms = now_ms(e) + (!suspends ? 0 : rc == 0 ? TURN_MS : is_taken ? RETRY_MS : POLL_MS);
    if (suspends)
        e->state = EXPORT_SUSPENDED;
    else
        end_service(e, rc, error);
    /* The next holder may have taken the disk under a lower number, and yet serve a later connection.  This one could then take the
     * disk back, and repeat a write that the client has overwritten since. */
    if (suspends && has_named_client(e) && !is_connection_recorded(e))
        supersede_users(e, true);
    export_wake(e);
}

/* A cleaner is deposed by force, but only in the epoch in which it was seen. */
static int open_disk(struct export *e, uint64_t epoch, bool has_cleaner)
{
    const char *large_map_bytes = INJECTED_SETTING("DFS_TEST_LARGE_MAP_BYTES");
    struct vdisk_options options = {
        .client = &e->client,
        .cache = e->exports->cache,
        .journal = {.name = e->name.parts.disk, .id = e->id, .force = has_cleaner, .next_epoch = has_cleaner ? epoch + 1 : 0},
        .snapshot = is_snapshot(e) ? e->name.parts.snapshot : NULL,
        .loads_on_demand = true,
        .large_map_bytes = large_map_bytes != NULL ? strtoull(large_map_bytes, NULL, 10) : 0,
        .arg = e,
        .opened = on_opened,
        .release_requested = on_release_requested,
        .reconnect_requested = on_reconnect_requested,
        .successor_requested = on_successor_requested,
        .report_clients = on_report_clients,
        .closed = on_closed,
    };

    bool is_reconnect = e->is_reconnect || e->has_served;
    bool ignores_attachment = e->has_served ? INJECTED(JOURNAL_BUG_RESUMES_BLINDLY) : INJECTED(JOURNAL_BUG_IGNORES_FENCE);
    if (has_named_client(e))
        options.journal.attachment = is_reconnect && !ignores_attachment ? ATTACHMENT_RECONNECT : ATTACHMENT_CONNECT;
    else if (!ignores_attachment)
        options.journal.attachment = e->has_served ? ATTACHMENT_RESUME : ATTACHMENT_OPEN;
    int rc = vdisk_open(&options, &e->disk);
    if (rc == 0)
        e->state = EXPORT_OPENING;
    return rc;
}

/* ---- the step ---- */

static bool is_idle(const struct export *e)
{
    return e->user_count == 0 && (e->exports->stopping || now_ms(e) >= e->unused_ms + EXPORT_IDLE_MS);
}

/* An opening without users must not go on to take the disk from another gateway, to which a named client may have turned. */
static void step_opening(struct export *e)
{
    bool takes_over = attachment_is_active(&e->attachment) && recorded_role(e) != ROLE_ATTACHED;

    if (is_idle(e) || (e->user_count == 0 && (takes_over || has_named_client(e))))
        close_disk(e);
}

/* The disk stays open while the lease is missing, so that an outage of the masters costs no loading of the block map. */
static void step_named_client(struct export *e, bool is_release_wanted, bool is_yield_wanted)
{
    bool is_target = e->role == ROLE_TARGET;
    bool is_unused = e->user_count == 0 && (is_idle(e) || is_release_wanted || !e->expects_client);
    bool is_unrecorded = !is_target && !is_connection_recorded(e);
    bool yields = is_yield_wanted || (is_target && now_ms(e) >= e->active_ms + TARGET_IDLE_MS);

    if (is_unused || !keeps_role(e) || (yields && !may_suspend(e))) {
        supersede_users(e, false);
        e->state = EXPORT_CLOSING;
        vdisk_close(e->disk);
    } else if (!export_has_lease(e)) {
        if (!has_direct_client(e))
            supersede_users(e, true);
    } else if (is_target && !TAILQ_EMPTY(&e->waiting)) {
        call_masters(e, ATTACHMENT_CLAIM);
    } else if (yields && !has_attempts(e)) {
        close_disk(e);
    } else {
        if (is_unrecorded)
            call_masters(e, ATTACHMENT_CLAIM);
        if (!has_direct_client(e))
            on_reconnect_requested(e); /* a relay learns of a new size in no other way */
    }
}

static void step_open(struct export *e)
{
    const struct attachment *a = &e->attachment;
    bool is_release_wanted = e->is_release_wanted;
    bool is_yield_wanted = e->is_yield_wanted;
    struct export_user *u;

    e->is_release_wanted = e->is_yield_wanted = false;
    learn_from_journal(e);
    serve_waiting(e, 0);
    LIST_FOREACH (u, &e->users, entry)
        if (u->attempt != NULL)
            export_attempt_continue(u);
    if (has_named_client(e)) {
        step_named_client(e, is_release_wanted, is_yield_wanted);
        return;
    }

    bool has_other = attachment_is_active(a) && recorded_role(e) == ROLE_NONE;
    bool is_claiming = e->role == ROLE_TARGET && !TAILQ_EMPTY(&e->waiting);
    bool is_idle_target = e->role == ROLE_TARGET && now_ms(e) >= e->active_ms + TARGET_IDLE_MS;

    if (INJECTED(JOURNAL_BUG_IGNORES_FENCE) || INJECTED(JOURNAL_BUG_RESUMES_BLINDLY))
        has_other = false;
    if (e->user_count == 0) {
        /* Before the attachment passes to a target or returns to another gateway, the disk must be closed to new users. */
        if (is_idle(e) || is_release_wanted || has_other || attachment_is_shared(a) || must_return(e))
            close_disk(e);
        else if (must_detach(e))
            call_masters(e, ATTACHMENT_DETACH);
    } else if (has_other || (e->role == ROLE_TARGET && !keeps_role(e))) {
        close_disk(e);
    } else if (is_claiming || (recorded_role(e) == ROLE_NONE && !is_snapshot(e))) {
        call_masters(e, ATTACHMENT_CLAIM);
    } else if (a->target.text[0] != '\0' && (is_yield_wanted || is_idle_target) && !has_attempts(e)) {
        close_disk(e);
    }
}

/* Outside a migration the gateway takes its disk back at once, so that no other one comes first. */
static void step_suspended(struct export *e)
{
    const struct journal_register *reg = &e->call.reg;
    bool needs_disk = !TAILQ_EMPTY(&e->waiting) || has_attempts(e) || !attachment_is_shared(&e->attachment);

    serve_waiting(e, 0);
    if (e->user_count == 0) {
        e->has_register = false;
        end_service(e, 0, "");
    } else if (needs_disk && e->has_register) {
        int rc = open_disk(e, reg->epoch, reg->holder != 0 && holder_is_cleaner(reg->address));

        if (rc != 0)
            end_service(e, rc, dfs_err_text(rc));
    } else if (needs_disk || now_ms(e) >= e->next_call_ms + POLL_MS) {
        call_masters(e, ATTACHMENT_KEEP);
    }
}

static void step_detaching(struct export *e)
{
    if (e->expects_client || (e->has_register && !must_detach(e)))
        e->state = EXPORT_ENDED;
    else
        call_masters(e, must_return(e) ? ATTACHMENT_RETURN : must_detach(e) ? ATTACHMENT_DETACH : ATTACHMENT_KEEP);
}

static void free_export(struct export *e)
{
    struct exports *x = e->exports;

    CHECK(e->disk == NULL && e->user_count == 0 && TAILQ_EMPTY(&e->waiting));
    register_call_cancel(&e->call);
    snapshot_use_free(e->use);
    loop_timer_release(&e->step);
    LIST_REMOVE(e, entry);
    if (e->is_deposed) {
        e->claim.disk_id = 0;
        LIST_INSERT_HEAD(&x->deposed, e, entry);
        x->metrics->deposed_disks++;
    } else {
        disk_loops_unclaim(x->loops, &e->claim);
        free(e);
    }
    x->metrics->exports--;
}

static void step(void *arg)
{
    struct export *e = arg;
    const struct journal *journal = e->disk != NULL ? vdisk_journal(e->disk) : NULL;

    e->claim.is_full = journal != NULL && journal_stays_full(journal);
    loop_timer_set(&e->step, e->next_call_ms > now_ms(e) ? min_u64(e->next_call_ms - now_ms(e), STEP_MS) : STEP_MS);
    if (e->state == EXPORT_OPEN)
        step_open(e);
    else if (e->state == EXPORT_SUSPENDED)
        step_suspended(e);
    else
        serve_waiting(e, e->state == EXPORT_MOVED ? DFS_EDENIED : 0);
    if (e->state == EXPORT_OPENING)
        step_opening(e);
    if (e->state == EXPORT_MOVED && e->user_count == 0) {
        e->has_register = false;
        end_service(e, 0, "");
    }
    if (e->state == EXPORT_DETACHING)
        step_detaching(e);
    if (e->state == EXPORT_ENDED)
        free_export(e);
}

static bool is_shared(const struct exports *x, const char *disk)
{
    struct bytes rest = bytes_str(x->shared_disks != NULL ? x->shared_disks : ""), name;

    while (bytes_split(&rest, ',', &name))
        if (bytes_eq(bytes_trim(name), bytes_str(disk)))
            return true;
    return false;
}

int export_open(const struct export_user *u, const struct export_name *name, const struct catalog_entry *found, struct export **out)
{
    struct exports *x = u->exports;
    struct export *e = malloc(sizeof *e);

    if (e == NULL)
        return DFS_ENOMEM;
    *e = (struct export){.exports = x, .client = *x->client, .name = *name, .id = found->id, .checkpoint = found->checkpoint};
    if (name_is_client(&u->client))
        e->client.gateway = u->client;
    tenant_name(TENANT_DISK, bytes_str(name->parts.disk), e->tenant);
    TAILQ_INIT(&e->waiting);
    e->writers = (struct writers){.disk = e->name.text, .is_shared = is_shared(x, e->name.text)};
    if (found->attachment != NULL)
        e->attachment = *found->attachment;
    e->expects_client = recorded_role(e) != ROLE_NONE || has_own_fence_to_lift(e);
    if (has_named_client(e)) {
        e->is_reconnect = u->is_reconnect;
    } else if (attachment_is_active(&e->attachment) && e->attachment.gateway.id == own_name(e)->id) {
        e->expects_client = true; /* also if the gateway had another address */
    } else if (attachment_is_active(&e->attachment) && !attachment_has_client(&e->attachment) && !e->attachment.has_arrived) {
        e->previous_gateway_id = e->attachment.gateway.id;
        e->takeover_serial = e->attachment.serial + 1;
    }
    e->claim.disk_id = is_snapshot(e) ? 0 : e->id;
    disk_loops_claim(x->loops, &e->claim, e->name.text, x->index);
    struct journal_client cleaner = cleaner_client(x->client);
    int rc = snapshot_use_new(&cleaner, e->id, name->parts.snapshot, false, &e->use);
    if (rc == 0)
        rc = open_disk(e, found->epoch, found->holder != 0 && holder_is_cleaner(found->holder_address));
    if (rc != 0) {
        snapshot_use_free(e->use);
        disk_loops_unclaim(x->loops, &e->claim);
        free(e);
        return rc;
    }
    loop_timer_init(&e->step, x->loop, step, e);
    LIST_INSERT_HEAD(&x->open, e, entry);
    x->metrics->exports++;
    *out = e;
    return 0;
}
