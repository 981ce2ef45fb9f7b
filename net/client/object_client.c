/* The retry loop of the cluster client.  An operation is a sequence of rounds.  In a round, a write has one id and its server, and
 * any other operation tries the replicas of its volume in turn.  begin_round() starts a round, on_attempt_done() decides what
 * follows an attempt, and finish() is the only exit.  A retry policy makes finish() begin again until the outcome is definite. */
#include "net/client/object_client.h"

#include <stdio.h>
#include <string.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/client/object_attempt.h"
#include "net/client/timing.h"
#include "net/http/http_retry.h"
#include "net/local_store.h"
#include "net/site.h"

#define STOP_POLL_MS 100u /* between calls of stop_waiting() */

static int begin_round(struct object_op *op);
static void begin_round_after(struct object_op *op, uint64_t ms);
static int try_replicas(struct object_op *op);
static void on_attempt_done(void *arg, struct http_call *call, int rc, int status);

/* Whether the caller has had bytes that another attempt would pass to it again. */
static bool is_beyond_retry(const struct object_op *op)
{
    return op->req.resume == OBJECT_RESUME_ONLY && op->got_bytes > 0 && !op->is_resumable;
}

/* The result of a failed read under its retry policy, or DFS_EAGAIN if that is not definite. */
static int outcome_of(const struct object_op *op)
{
    if (op->is_gone && (op->req.trusts_absence || (op->is_lost && op->rc == DFS_ENOTFOUND)))
        return DFS_ENOTFOUND;
    if (op->is_lost)
        return DFS_ECORRUPT;
    if (op->status == 401 && op->req.retry.fails_if_denied)
        return DFS_EDENIED;
    return is_beyond_retry(op) ? DFS_EUNAVAILABLE : DFS_EAGAIN;
}

static void finish(struct object_op *op)
{
    if (op->req.retry.is_persistent && op->rc != 0 && op->abort_rc == 0 && (op->rc = outcome_of(op)) == DFS_EAGAIN) {
        op->timeout_ms = attempt_timeout_ms(op->req.retry.bytes, ++op->failures);
        op->addr = NULL;
        op->retries = 0;
        op->is_looked_up = false;
        begin_round_after(op, retry_pause_ms(op->failures));
        return;
    }
    if (op->req.retry.is_persistent)
        loop_timer_release(&op->patience);
    if (loop_timer_pending(&op->timer))
        loop_timer_release(&op->timer);
    if (op->ended != NULL)
        *op->ended = true;
    op->ended = NULL;
    op->state = OBJECT_IDLE;
    op->req.done(op, op->rc);
}

/* rc: the result of starting the next step. */
static void finish_unless_started(struct object_op *op, int rc)
{
    if (rc != 0)
        finish(op);
}

static void start_timing(struct object_op *op)
{
    struct master_client *masters = op->client->masters;

    op->timed_since_ms = 0;
    if (!site_is_set() || masters == NULL || !object_is_read(op))
        return;
    op->timed_since_ms = loop_now_ms(op->client->loop);
    peer_health_note_read_start(master_client_health(masters), op->addr, op->timed_since_ms);
}

/* Ends the timing, because the attempt has ended, or the rest of its duration would depend on the caller. */
static void end_timing(struct object_op *op, bool has_failed)
{
    uint64_t since_ms = op->timed_since_ms;

    op->timed_since_ms = 0;
    if (since_ms == 0 || op->abort_rc != 0)
        return;
    struct peer_health *health = master_client_health(op->client->masters);
    uint64_t now_ms = loop_now_ms(op->client->loop);

    if (has_failed)
        peer_health_note_failed_read(health, op->addr, since_ms, now_ms);
    else
        peer_health_note_read(health, op->addr, op->got_bytes, since_ms, now_ms);
}

static void add_load(struct object_op *op)
{
    uint64_t bytes = max_u64(op->req.length, op->req.retry.bytes);

    for (uint32_t i = 0; i < op->req.body_count; i++)
        bytes += op->req.body[i].n;
    if (op->client->masters != NULL)
        op->load = peer_health_add_work(master_client_health(op->client->masters), op->addr, bytes);
}

static int on_attempt_body(void *arg, struct http_call *call, struct bytes in)
{
    struct object_op *op = arg;
    int rc = object_attempt_on_body(op, call, in);

    if (rc == DFS_EAGAIN)
        end_timing(op, false);
    return rc;
}

static int send_request(struct object_op *op)
{
    static const struct http_call_ops ops = {object_attempt_on_head, on_attempt_body, on_attempt_done};

    start_timing(op);
    int rc = object_attempt_start(op, &ops);

    if (rc == 0)
        add_load(op);
    return rc;
}

static int try_next_replica(struct object_op *op)
{
    op->addr = op->replicas[--op->replica_count];
    return send_request(op);
}

static void retry_at_next_replica(struct object_op *op)
{
    op->resends++;
    finish_unless_started(op, try_next_replica(op));
}

/* ---- between rounds ---- */

static void on_timer(void *arg)
{
    struct object_op *op = arg;
    uint64_t now_ms = loop_now_ms(op->client->loop);

    if (op->req.stop_waiting != NULL && now_ms < op->wake_ms && !op->req.stop_waiting(op, op->elsewhere_ms == 0))
        loop_timer_set(&op->timer, op->wake_ms - now_ms < STOP_POLL_MS ? op->wake_ms - now_ms : STOP_POLL_MS);
    else
        finish_unless_started(op, begin_round(op));
}

static void begin_round_after(struct object_op *op, uint64_t ms)
{
    op->resends++;
    if (op->req.locate != NULL) {
        finish_unless_started(op, begin_round(op));
        return;
    }
    op->state = OBJECT_WAITING;
    op->wake_ms = loop_now_ms(op->client->loop) + ms;
    loop_timer_init(&op->timer, op->client->loop, on_timer, op);
    loop_timer_set(&op->timer, op->req.stop_waiting != NULL && ms > STOP_POLL_MS ? STOP_POLL_MS : ms);
}

/* Returns true if the operation continues through an outage, at the next replica or in another round. */
static bool survive_outage(struct object_op *op)
{
    struct master_client *masters = op->client->masters;
    uint64_t now_ms = loop_now_ms(op->client->loop);
    bool is_first = op->outage_ms == 0;

    if (masters == NULL || !master_client_has_group(masters) || op->req.retry.is_persistent ||
        (op->req.stop_waiting != NULL && op->req.stop_waiting(op, true)))
        return false;
    if (is_first)
        op->outage_ms = now_ms;
    if (op->req.kind != OBJECT_WRITE)
        master_client_forget(masters, op->fid.volume_id);
    if (op->replica_count > 0)
        retry_at_next_replica(op);
    else if (master_client_outage_may_end(masters, now_ms - op->outage_ms))
        begin_round_after(op, is_first ? OBJECT_PAUSE_FIRST_MS : OBJECT_OUTAGE_PAUSE_MS);
    else
        return false;
    return true;
}

/* Begins another round after a pause, unless the rounds are used up or the pause would exceed the request timeout. */
static void retry_or_finish(struct object_op *op, uint32_t first_ms)
{
    const struct object_client *c = op->client;
    bool reassigns = c->reassigns && op->retries == 0 && op->elsewhere_ms != 0 &&
                     loop_now_ms(c->loop) + op->elsewhere_ms < op->started_ms + c->timeout_ms;
    struct backoff pause = {.first_ms = first_ms, .limit_ms = OBJECT_PAUSE_MAX_MS};
    uint64_t ms = max_u64(backoff_ms(pause, op->retries + 1), op->elsewhere_ms);

    if ((op->retries >= op->retries_max && !reassigns) || ms >= op->timeout_ms) {
        finish(op);
        return;
    }
    op->retries++;
    begin_round_after(op, ms);
}

/* may_retry: another server may succeed, or the same one a little later. */
static void failed(struct object_op *op, bool may_retry)
{
    struct master_client *masters = op->client->masters;
    bool is_missing = op->rc == DFS_ENOTFOUND && op->status == 404; /* at every replica tried */

    if (masters != NULL && op->req.kind != OBJECT_WRITE)
        master_client_forget(masters, op->fid.volume_id);
    if (!may_retry)
        finish(op);
    else if (op->replica_count > 0 && (op->retries_max > 0 || op->stale_at != NULL))
        retry_at_next_replica(op);
    else if (masters != NULL && is_missing && op->req.kind != OBJECT_WRITE &&
             (op->is_looked_up || master_client_places(masters, op->fid.volume_id, op->replicas) > 0))
        finish(op); /* the masters have only just named these replicas */
    else
        retry_or_finish(op, is_missing || masters == NULL ? 0 : OBJECT_PAUSE_FIRST_MS);
}

/* ---- after an attempt ---- */

static bool may_try_elsewhere(const struct object_op *op)
{
    int status = op->status;

    if (op->req.once || op->abort_rc != 0 || op->call_rc == DFS_ECANCELLED || is_beyond_retry(op))
        return false;
    if (op->call_rc != 0)
        return true;
    if (object_has_content(op))
        return http_write_elsewhere(status, bytes_of(op->reason.text, op->reason.n));
    if (op->req.kind == OBJECT_DELETE && op->is_gone && op->req.locate != NULL)
        return false;
    /* 3xx: the server no longer has the volume.  416: its replica may be shorter than the others. */
    return op->is_wanted || status == 404 || status == 416 || status / 100 == 3 || http_write_elsewhere(status, BYTES_NONE);
}

/* Whether the attempt has failed as it does when a server is lost: the one that was asked, or one with a peer replica. */
static bool looks_like_outage(const struct object_op *op)
{
    if (op->call_rc != 0)
        return op->call_rc != DFS_ECORRUPT && op->call_rc != DFS_EPROTO && op->call_rc != DFS_ECHANGED;
    return op->status >= (object_is_read(op) ? 502 : 500);
}

/* Returns true if a stale response of this round has ended the operation, or is now being fetched as the last resort. */
static bool settle_stale(struct object_op *op)
{
    if (op->stale_at == NULL || op->takes_stale)
        return false;
    if (op->is_gone) { /* an up-to-date replica overrules a stale one */
        char fid[FID_TEXT_MAX];

        fid_format(&op->fid, fid);
        op->rc = 0;
        op->status = 404;
        object_record_error(op, DFS_ENOTFOUND, "cannot read %s: only a stale replica still has it", fid);
        finish(op);
        return true;
    }
    if (!op->req.allow_stale || op->replica_count > 0 || op->req.once || is_beyond_retry(op))
        return false;
    op->addr = op->stale_at;
    op->takes_stale = true;
    op->resends++;
    finish_unless_started(op, send_request(op));
    return true;
}

/* A connection attempt fails alike whether it is ignored or rejected, but only the first costs time. */
static bool was_silent(const struct object_op *op)
{
    bool has_waited = loop_now_ms(op->client->loop) - op->progress_ms >= SILENCE_MS / 2;

    return op->call_rc == DFS_ETIMEOUT || (op->call_rc == DFS_EUNAVAILABLE && has_waited);
}

static void attempt_failed(struct object_op *op)
{
    bool may_retry = may_try_elsewhere(op);

    /* A 206 is rejected if the copy ends before the requested range does. */
    op->may_have_copy |= !op->lacks_copy && op->call_rc != DFS_ECORRUPT && !(op->status == 206 && op->rejected_rc == DFS_EPROTO);
    op->is_lost = !op->may_have_copy;
    if (was_silent(op) && op->client->masters != NULL && op->retries_max > 0)
        master_client_mark_silent(op->client->masters, op->addr);
    if (op->is_submit) {
        submit_servers_drop(op->req.submit, op->addr, op->status, loop_now_ms(op->client->loop));
        /* Whatever the reason was, an assign either avoids it or reports it in the usual way. */
        if (op->abort_rc == 0 && op->status >= 300) {
            op->addr = NULL;
            op->resends++;
            finish_unless_started(op, begin_round(op));
            return;
        }
    }
    /* The server that the caller named does not speak for the replicas, so the round continues with them. */
    if (op->tries_hint && may_retry && (op->stale_at != NULL || (op->status == 404 && op->retries_max > 0))) {
        op->tries_hint = false;
        op->resends++;
        finish_unless_started(op, try_replicas(op));
        return;
    }
    if (op->abort_rc == 0 && settle_stale(op))
        return;
    if (op->req.kind == OBJECT_WRITE && may_retry && op->call_rc == 0)
        op->elsewhere_ms = http_elsewhere_after_ms(op->retry_after_ms);
    if (op->req.ids != NULL && may_retry)
        id_pool_drop_volume(op->req.ids, op->fid.volume_id);
    if (!may_retry || !looks_like_outage(op) || !survive_outage(op))
        failed(op, may_retry);
}

static void volume_checked(struct object_op *op, int rc)
{
    op->is_gone = rc == 0;
    if (rc != 0)
        object_record_failure(op, rc, dfs_err_text(rc));
    attempt_failed(op);
}

static void on_attempt_done(void *arg, struct http_call *call, int rc, int status)
{
    struct object_op *op = arg;

    peer_health_remove_work(&op->load);
    op->resends += call != NULL ? http_call_waits(call) : 0;
    op->silence_ms = call != NULL ? http_call_longest_silence_ms(call) : 0;
    bool succeeded = object_attempt_finish(op, rc, status), is_404 = op->call_rc == 0 && status == 404;
    end_timing(op, op->call_rc != 0 || status >= 500 || status == 429);
    /* An attempt that seemed to fail in the outage may have deleted the object. */
    if (succeeded || (is_404 && op->req.kind == OBJECT_DELETE && op->outage_ms != 0 && !op->lacks_volume)) {
        op->rc = 0;
        if (op->offers_submit && op->client->masters != NULL && op->req.addr == NULL)
            submit_servers_add(op->req.submit, op->addr, loop_now_ms(op->client->loop));
        if (op->req.batch != NULL)
            master_client_note_list_offer(op->client->masters, op->fid.volume_id, op->addr, op->offers_lists);
        finish(op);
    } else if (is_404 && op->is_gone && op->req.trusts_absence) {
        finish(op);
    } else if (is_404 && !op->has_reason && op->req.has_volume != NULL) {
        op->state = OBJECT_CHECKING_VOLUME;
        rc = op->req.has_volume(op);
        if (rc != DFS_EAGAIN)
            volume_checked(op, rc);
    } else {
        attempt_failed(op);
    }
}

/* Makes the replica that would be tried next come second, unless the other one is silent or in another site. */
static void postpone_next_replica(struct object_op *op)
{
    struct master_client *masters = op->client->masters;

    if (op->replica_count < 2)
        return;
    const struct addr *second = op->replicas[op->replica_count - 2];

    if (master_client_is_silent(masters, second) || master_client_is_far(masters, op->fid.volume_id, second))
        return;
    op->replicas[op->replica_count - 2] = op->replicas[op->replica_count - 1];
    op->replicas[op->replica_count - 1] = second;
}

/* ---- an attempt that is part of a range list ---- */

/* Only a first attempt begins inside object_start(), which read_batch_send() follows. */
static bool join_batch(struct object_op *op)
{
    const struct addr *server = op->replicas[op->replica_count - 1];

    if (op->req.batch == NULL || op->resends > 0 || !master_client_has_list_offer(op->client->masters, op->fid.volume_id, server))
        return false;
    op->addr = server;
    op->replica_count--;
    op->state = OBJECT_LISTED;
    object_attempt_reset(op);
    start_timing(op);
    add_load(op);
    read_batch_join(op);
    return true;
}

void object_send_alone(struct object_op *op)
{
    peer_health_remove_work(&op->load);
    finish_unless_started(op, send_request(op));
}

void object_list_served(struct object_op *op)
{
    peer_health_remove_work(&op->load);
    op->got_bytes = op->req.length;
    end_timing(op, false);
    finish(op);
}

/* The server has given no reason, so it stays among the replicas that the round has yet to try. */
void object_list_declined(struct object_op *op)
{
    peer_health_remove_work(&op->load);
    master_client_note_list_offer(op->client->masters, op->fid.volume_id, op->addr, false);
    op->replicas[op->replica_count++] = op->addr;
    postpone_next_replica(op);
    retry_at_next_replica(op);
}

void object_list_failed(struct object_op *op, struct http_call *call, int rc)
{
    master_client_note_list_offer(op->client->masters, op->fid.volume_id, op->addr, false);
    on_attempt_done(op, call, rc, 0);
}

/* ---- finding the server ---- */

static void on_assigned(struct master_assign *a, int rc)
{
    struct object_op *op = CONTAINER_OF(a, struct object_op, ask.assign);

    op->resends += a->resends;
    if (rc != 0) {
        object_record_error(op, rc, "cannot assign a file id: %s", a->reply.error);
        if (op->outage_ms == 0 || rc != DFS_ENOSPC || !survive_outage(op))
            failed(op, rc == DFS_ENOSPC);
        return;
    }
    op->fid = a->reply.fid;
    op->addr = a->addr;
    if (op->req.ids != NULL)
        id_pool_add_spares(op->req.ids, &op->fid, a->reply.count, op->addr, loop_now_ms(op->client->loop));
    finish_unless_started(op, send_request(op));
}

static int assign(struct object_op *op)
{
    struct master_assign *a = &op->ask.assign;
    int rc;

    a->query = op->req.assign_query;
    a->is_repeated = op->retries > 0 || op->outage_ms != 0;
    a->done = on_assigned;
    op->is_submit = false;
    op->state = OBJECT_ASSIGNING;
    rc = master_assign_start(op->client->masters, a);
    if (rc != 0)
        object_record_error(op, rc, "cannot assign a file id: %s", a->reply.error);
    return rc;
}

static void on_looked_up(struct master_lookup *l, int rc)
{
    struct object_op *op = CONTAINER_OF(l, struct object_op, ask.lookup);

    if (rc != 0) {
        /* The servers of the volume may be down, which says nothing about the object. */
        object_record_error(op, rc == DFS_ENOTFOUND ? DFS_ENOVOLUME : rc, "cannot look up a volume: %s", l->error);
        if (op->outage_ms == 0 || rc != DFS_ENOTFOUND || !survive_outage(op))
            failed(op, rc == DFS_ENOTFOUND);
        return;
    }
    op->is_looked_up = true;
    op->replica_count = l->count;
    memcpy(op->replicas, l->places, l->count * sizeof *op->replicas);
    finish_unless_started(op, try_next_replica(op));
}

static int look_up(struct object_op *op)
{
    struct master_lookup *l = &op->ask.lookup;
    int rc;

    *l = (struct master_lookup){.volume_id = op->fid.volume_id, .done = on_looked_up};
    op->state = OBJECT_LOOKING_UP;
    rc = master_lookup_start(op->client->masters, l);
    if (rc != 0)
        object_record_error(op, rc, "cannot look up volume %u: %s", op->fid.volume_id, l->error);
    return rc;
}

/* The local replica is last in the list, and so is tried first.  While its disk is busy, it comes second, after another one of
 * its site. */
static void relieve_local_replica(struct object_op *op)
{
    struct local_store *store = local_store_get();

    if (store == NULL || op->req.kind != OBJECT_READ || op->replica_count < 2)
        return;
    if (store->is_busy_for(store, &op->fid, op->req.offset) &&
        op->replicas[op->replica_count - 1] == master_client_local_replica(op->client->masters, op->fid.volume_id))
        postpone_next_replica(op);
}

static int try_replicas(struct object_op *op)
{
    op->replica_count = master_client_places(op->client->masters, op->fid.volume_id, op->replicas);
    if (op->replica_count == 0)
        return look_up(op);
    relieve_local_replica(op);
    return join_batch(op) ? 0 : try_next_replica(op);
}

static int located(struct object_op *op, int rc)
{
    if (rc == 0)
        return send_request(op);
    op->call_rc = rc;
    object_record_failure(op, rc, dfs_err_text(rc));
    return rc;
}

static int begin_round(struct object_op *op)
{
    op->rc = op->status = 0;
    op->stale_at = NULL;
    op->is_gone = op->is_lost = op->may_have_copy = op->tries_hint = false;
    op->takes_stale = op->req.allow_stale && op->req.locate != NULL;
    if (op->req.locate != NULL) {
        op->state = OBJECT_LOCATING;
        int rc = op->req.locate(op);
        return rc == DFS_EAGAIN ? 0 : located(op, rc);
    }
    op->elsewhere_ms = 0;
    if (op->retries == 0 && op->outage_ms == 0 && op->addr != NULL) {
        op->tries_hint = op->client->masters != NULL && !object_has_content(op);
        return send_request(op);
    }
    return op->req.kind == OBJECT_WRITE ? assign(op) : try_replicas(op);
}

/* ---- operations ---- */

/* The HTTP client may repeat a request that has no body, which would store a second file. */
static bool may_submit(const struct object_request *r)
{
    uint64_t bytes = 0;

    if (r->submit == NULL || r->once || r->locate != NULL || r->assign_query.n > OBJECT_SUBMIT_QUERY_MAX)
        return false;
    for (uint32_t i = 0; i < r->body_count; i++)
        bytes += r->body[i].n;
    return bytes > 0 && bytes <= OBJECT_SUBMIT_BYTES_MAX;
}

static void abort_with(struct object_op *op, int rc)
{
    op->abort_rc = rc;
    if (op->state == OBJECT_CALLING) {
        http_call_cancel(op->call);
        return;
    }
    if (op->state == OBJECT_LISTED) {
        peer_health_remove_work(&op->load);
        read_batch_leave(op);
    }
    if (op->state == OBJECT_ASSIGNING)
        master_assign_cancel(&op->ask.assign);
    if (op->state == OBJECT_LOOKING_UP)
        master_lookup_cancel(op->client->masters, &op->ask.lookup);
    if (rc == DFS_ECANCELLED) /* otherwise the last failure says more */
        object_record_failure(op, rc, dfs_err_text(rc));
    op->rc = rc;
    finish(op);
}

static void on_patience(void *arg)
{
    struct object_op *op = arg;
    uint64_t waited_ms = op->is_paused ? 0 : loop_now_ms(op->client->loop) - op->progress_ms;

    if (waited_ms < op->req.retry.patience_ms)
        loop_timer_set(&op->patience, op->req.retry.patience_ms - waited_ms);
    else
        abort_with(op, DFS_EUNAVAILABLE);
}

static void start_persistent(struct object_op *op)
{
    CHECK(op->req.kind == OBJECT_READ && op->client->masters != NULL && !op->req.once);
    op->timeout_ms = attempt_timeout_ms(op->req.retry.bytes, 0);
    op->retries_max = 1; /* so that cached locations are looked up again before an outcome counts */
    snprintf(op->error, sizeof op->error, "its volume is not available");
    if (op->req.retry.patience_ms != 0) {
        loop_timer_init(&op->patience, op->client->loop, on_patience, op);
        loop_timer_set(&op->patience, op->req.retry.patience_ms);
    }
    if (begin_round(op) != 0)
        begin_round_after(op, 0);
}

int object_start(const struct object_client *c, struct object_op *op)
{
    CHECK(op->state == OBJECT_IDLE);
    CHECK(c->masters != NULL ? op->req.locate == NULL : op->req.locate != NULL || (op->req.addr != NULL && c->retries == 0));
    op->client = c;
    op->fid = op->req.fid;
    op->addr = op->req.addr;
    op->replica_count = op->retries = op->failures = op->resends = 0;
    op->timeout_ms = c->timeout_ms;
    op->retries_max = c->retries;
    op->rc = op->status = op->call_rc = op->abort_rc = 0;
    op->is_looked_up = op->is_resumable = op->is_stale = op->is_gone = op->lacks_volume = op->is_submit = false;
    op->outage_ms = op->elsewhere_ms = op->got_bytes = op->stored_on = op->moving_ms = 0;
    op->size_bytes = OBJECT_SIZE_UNKNOWN;
    op->etag[0] = '\0';
    op->started_ms = op->progress_ms = loop_now_ms(c->loop);
    if (op->req.query.n > OBJECT_QUERY_MAX) {
        object_record_error(op, DFS_ETOOBIG, "cannot send a query of %zu bytes", op->req.query.n);
        return op->rc;
    }
    if (op->req.kind == OBJECT_WRITE && op->addr == NULL && op->req.ids != NULL)
        id_pool_take(op->req.ids, op->started_ms, &op->fid, &op->addr);
    if (op->req.kind == OBJECT_WRITE && op->addr == NULL && may_submit(&op->req)) {
        op->addr = submit_servers_next(op->req.submit, op->started_ms);
        op->is_submit = op->addr != NULL;
        op->fid = (struct fid){0};
    }
    if (op->req.retry.is_persistent) {
        start_persistent(op);
        return 0;
    }
    int rc = begin_round(op);
    if (rc != 0)
        op->state = OBJECT_IDLE;
    return rc;
}

void object_cancel(struct object_op *op)
{
    if (op->state != OBJECT_IDLE)
        abort_with(op, DFS_ECANCELLED);
}

void object_resume(struct object_op *op)
{
    if (op->call != NULL && object_has_content(op)) {
        http_call_send_on(op->call);
    } else if (op->is_paused) {
        op->is_paused = false;
        op->progress_ms = loop_now_ms(op->client->loop);
        http_call_set_silence(op->call, op->timeout_ms);
        http_call_resume(op->call);
    }
}

void object_set_timeout(struct object_op *op, uint32_t ms)
{
    if (op->call != NULL && !op->is_paused)
        http_call_set_silence(op->call, ms);
}

void object_continue(struct object_op *op, int rc)
{
    CHECK(op->state == OBJECT_LOCATING || op->state == OBJECT_CHECKING_VOLUME);
    if (op->state == OBJECT_LOCATING)
        finish_unless_started(op, located(op, rc));
    else
        volume_checked(op, rc);
}

/* ---- the client ---- */

int object_client_open(struct object_client *c, const char *masters, bool use_public_url,
                       const struct http_client_options *connections, char error[OBJECT_ERROR_MAX])
{
    struct master_client_options mo = {
        .loop = c->loop, .masters = masters, .timeout_ms = c->timeout_ms, .use_public_url = use_public_url};
    struct http_client_options ho;
    int rc;

    http_client_options_init(&ho);
    if (connections != NULL)
        ho = *connections;
    ho.loop = c->loop;
    rc = http_client_new(&ho, &c->http);
    if (rc != 0) {
        snprintf(error, OBJECT_ERROR_MAX, "cannot create a client: %s", dfs_err_text(rc));
        return rc;
    }
    mo.http = c->http;
    rc = masters != NULL ? master_client_new(&mo, &c->masters, error) : 0;
    if (rc != 0)
        object_client_close(c);
    return rc;
}

void object_client_close(struct object_client *c)
{
    http_client_free(c->http);
    master_client_free(c->masters);
    c->http = NULL;
    c->masters = NULL;
}

void object_query_add(char *query, size_t cap, const char *key, const char *value)
{
    size_t n = strlen(query);
    if (value != NULL && value[0] != '\0')
        snprintf(query + n, cap - n, "%s%s=%s", n > 0 ? "&" : "", key, value);
}
