/* Renews the lease, and passes on the requests that come with a renewal. */
#include "gateway/journal/state.h"

#include <stdio.h>

#include "gateway/journal/injected_bugs.h"
#include "needle/err.h"
#include "net/cluster/attachment.h"
#include "net/cluster/earlier_collections.h"
#include "net/sys/clock.h"
#include "net/version.h"

#define RENEW_MS 1000u
#define RENEWALS_PER_LEASE 4u /* at least */
#define EAGER_RENEW_MS     50u /* after a request, because a tool often has a second one, and during a migration */
#define EAGER_MS 1000u
#define RETRY_MS 100u
#define DRIFT_PERCENT 2u
#define NEEDED_STALL_MS    5000u /* for which a holder may make the gateway that has the guest wait without progress */
#define DEAF_MS            5000u /* without a response, after which the holder for a relay stops renewing */

bool journal_has_lease(const struct journal *j)
{
    return !j->is_ending && (clock_mono_ms() < j->lease.ends_ms || INJECTED(JOURNAL_BUG_NO_LEASE_CHECK));
}

/* The usage is that of the last checkpoint, and a tool that holds the journal does not read the tail. */
static bool may_have_data(const struct journal *j)
{
    bool may_have_tail = j->appends.last_bytes != 0 || j->commit.has_inherited;

    return may_have_tail || j->root.usage.stored_bytes != 0 || j->root.usage.pinned_bytes != 0;
}

/* No write that begins after the commit of the new root goes to the old collection. */
static void change_collection(struct journal *j, const char *name)
{
    size_t base_length = strcspn(j->writer.collections.data, "@");
    bool has_base = strncmp(name, j->writer.collections.data, base_length) == 0 && name[base_length] == '@';
    bool is_valid = name[0] == '\0' || (has_base && collection_is_derived(name));

    if (j->root.kind != JOURNAL_KIND_DISK || !is_valid || strcmp(j->root.collection, name) == 0)
        return;
    earlier_collections_change(j->root.earlier_collections, may_have_data(j) ? j->root.collection : NULL, name);
    j->root.earlier_through = j->checkpoint.committed;
    snprintf(j->root.collection, sizeof j->root.collection, "%s", name);
    writer_use_collection(&j->writer, name);
    ranges_leave_collection(j);
    j->commit.is_wanted = true;
    journal_wake(j);
}

void journal_apply_request(struct journal *j, const struct journal_request *request)
{
    switch (request->kind) { /* a kind that only a later release knows is ignored */
    case JOURNAL_REQUEST_PIN:
    case JOURNAL_REQUEST_COPY_PIN:
    case JOURNAL_REQUEST_UNPIN:
        pins_request(j, request);
        break;
    case JOURNAL_REQUEST_RESIZE:
    case JOURNAL_REQUEST_RELEASE:
    case JOURNAL_REQUEST_SUCCESSOR:
        if (journal_has_user(j))
            j->ops->request(j->arg, request);
        break;
    case JOURNAL_REQUEST_COLLECTION:
        change_collection(j, request->name);
        break;
    case JOURNAL_REQUEST_PLAN:
    case JOURNAL_REQUEST_USE:
        plans_request(j, request);
        break;
    case JOURNAL_REQUEST_CHECKPOINT:
        if (j->root.checkpoint < request->value && !j->root.is_removed)
            journal_want_checkpoint(j);
        break;
    case JOURNAL_REQUEST_PURGE:
        if (request->value <= j->checkpoint.committed && journal_has_user(j))
            j->ops->request(j->arg, request);
        break;
    }
}

/* Tools repeat their requests, so those that come at a bad time can be dropped.  A stalled opening or closing may be waiting for
 * the space that an UNPIN frees. */
static bool accepts(const struct journal *j, const struct journal_request *request)
{
    if (request->kind == JOURNAL_REQUEST_UNPIN)
        return journal_may_commit(j);
    return j->phase == PHASE_SERVING && j->goal == GOAL_SERVE;
}

/* A stalled journal cannot close, so a target that reaches only the masters would keep the disk from the running guest forever.  An
 * opening that its relay has left would keep it for the time of a lease.  A failed opening returns the lease at once.  Later the
 * lease must end, and the user repeats its requests as after a takeover. */
static void give_up_if_stalled(struct journal *j)
{
    const struct attachment *a = &j->reg.attachment;
    bool is_for_guest = j->takeover.attachment == ATTACHMENT_OPEN || j->takeover.attachment == ATTACHMENT_RESUME ||
                        name_is_client(&j->client->gateway);
    bool is_left = j->client->gateway.can_move && j->phase < PHASE_SERVING && !attachment_is_shared(a);
    struct journal_report report;

    if (!is_for_guest || !attachment_is_active(a) || (attachment_role(a, &j->client->gateway) == ROLE_ATTACHED && !is_left))
        return;
    report_fill(j, &report);
    if (report.waiting_ms >= NEEDED_STALL_MS)
        journal_fail(j, j->phase < PHASE_SERVING ? DFS_EDENIED : DFS_ESTALE, "%s needs the disk, and here %s", a->gateway.text,
                     report.waiting);
}

static void renewed(struct journal *j, const struct register_call *call)
{
    struct lease *l = &j->lease;
    uint64_t lease_ms = min_u64(j->reg.lease_ms, j->client->lease_ms), now_ms = journal_now_ms(j);

    /* The masters count from a later moment than the sending.  Requests may be waiting for the lease even if it ends only now. */
    l->ends_ms = l->sent_ms + lease_ms * (100 - DRIFT_PERCENT) / 100;
    l->granted++;
    j->has_progress = true;
    space_update(j, &call->space);
    room_watch_update(&j->space.watch, &call->rooms);
    j->reg.attachment = call->reg.attachment;
    j->reg.limit = call->reg.limit;
    if (call->request_count > 0 || attachment_is_shared(&j->reg.attachment))
        l->eager_until_ms = now_ms + EAGER_MS;
    l->next_ms = l->sent_ms + (now_ms < l->eager_until_ms ? EAGER_RENEW_MS : min_u64(RENEW_MS, lease_ms / RENEWALS_PER_LEASE));
    for (const struct journal_request *r = call->requests; r < call->requests + call->request_count && !j->is_ending; r++) {
        if (accepts(j, r))
            journal_apply_request(j, r);
        if (r->kind == JOURNAL_REQUEST_RELEASE && r->value != 0 && !j->is_ending) /* by a gateway with a role */
            give_up_if_stalled(j);
    }
}

/* Renewals whose responses are lost extend the lease only at the leader, and so delay the gateway to which a relay will turn. */
static void note_response(struct journal *j, int rc)
{
    struct lease *l = &j->lease;

    if (!repeated_call_is_unanswered(rc))
        l->heard_ms = journal_now_ms(j);
    l->is_deaf = j->client->gateway.can_move && journal_now_ms(j) >= l->heard_ms + DEAF_MS;
}

static void on_response(struct register_call *call, int rc)
{
    struct journal *j = call->arg;

    j->lease.is_renewing = false;
    note_response(j, rc);
    if (rc == 0) {
        if (call->op == REGISTER_RENEW)
            renewed(j, call);
    } else if (rc == DFS_ESTALE || rc == DFS_ENOTFOUND) {
        journal_fail(j, DFS_ESTALE, "another holder has taken '%s'", j->reg.name);
    } else {
        memcpy(j->lease.error, call->error, sizeof j->lease.error);
        j->lease.next_ms = journal_now_ms(j) + RETRY_MS;
    }
    journal_pass_on_verdict(j, call, rc);
    journal_wake(j);
}

static void prepare_renewal(struct journal *j)
{
    struct lease *l = &j->lease;

    l->call = (struct register_call){.op = REGISTER_RENEW, .reg = j->reg, .arg = j, .done = on_response};
    if (name_is_client(&j->client->gateway))
        l->call.gateway = j->client->gateway;
    report_fill(j, &l->call.report);
    snprintf(l->call.report.release, sizeof l->call.report.release, DFS_VERSION);
    room_watch_choose(&j->space.watch, journal_now_ms(j), &l->call.rooms);
}

void lease_step(struct journal *j)
{
    struct lease *l = &j->lease;

    if (j->phase == PHASE_TAKING || j->phase > PHASE_SERVING || l->is_renewing || !journal_time_has_come(j, l->next_ms))
        return;
    if (l->is_deaf)
        l->call = (struct register_call){.op = REGISTER_GET, .reg.id = j->reg.id, .is_poll = true, .arg = j, .done = on_response};
    else
        prepare_renewal(j);
    l->sent_ms = clock_mono_ms();
    l->is_renewing = true;

    int rc = register_call_start(j->client->objects, &l->call);
    if (rc != 0)
        on_response(&l->call, rc);
}

void lease_stop(struct journal *j)
{
    register_call_cancel(&j->lease.call);
    j->lease.is_renewing = false;
    j->lease.ends_ms = 0;
}
