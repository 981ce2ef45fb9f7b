/* Runs a write or delete on all replicas of a volume.  This server is the primary: it got the request from the client.  The other
 * replicas are its peers.  replicate.h has the contract, and DESIGN.md the protocol.
 *
 * A write proceeds in rounds.  A round sends the write with one timestamp to every peer, and stores it locally at the same time.
 * The steps are these, and the file reads best from start_later() upward:
 *
 *   1. start_later() waits for this server's earlier writes to the same key (fid_turns.h).
 *   2. put_queue_enter() may delay a small put so that it shares a flush with others, and may move the put to another loop.
 *   3. choose() picks the peers: the members of a managed replica set, or else the servers that the master lists. If the local
 *      replica is not in sync, the only peer is a member that is, and the write is forwarded to that member ("relayed").
 *   4. rollback_prepare() reads the version that the write will replace. This happens once, not for each round.
 *   5. round_start() takes a timestamp, and round_send() starts the calls to the peers and the local write.
 *   6. judge() runs when all these parts have ended. It finishes the write, returns to step 3 for another round, or fails.
 *
 * Every change of a replica set raises its generation, and members reject a write that names another one.  A write therefore cannot
 * simply skip a member that is unreachable.  The write waits until the leader has removed that member ("marked it OUT"), and is
 * repeated in the new generation.  The invariants are:
 *
 *   - A write succeeds only if every replica of its last round has confirmed it. The one exception is a backfilling member that
 *     has no space, and fetches the put later.
 *   - All rounds of a write run on one event loop, and never overlap. No write ends or rolls back while a part of it is running.
 *   - A write that fails after a round has begun is handed to rollback(), unless it was forwarded.
 *
 * The primary keeps no log of its writes.  If it crashes in a round, the client gets no acknowledgement, and some replicas may have
 * the write.  In a managed set, repair (volume/repair) later makes the replicas equal.
 *
 * Terms: the *leader* is the leading master. A *managed* set is one whose writes name its generation; a set with a single replica
 * or with a replica on SeaweedFS is unmanaged. A *backfilling* member is still copying the volume from an in-sync one. A *put* is a
 * write that is not a delete. A *gateway* is a server that keeps its own data in volumes, as opposed to users' blobs. */
#include "volume/replica/replicate.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/sys/loop_check.h"
#include "volume/engine/injected_bugs.h"
#include "volume/engine/lifetime_stamp.h"
#include "volume/engine/store_tenants.h"
#include "volume/replica/fan_out.h"
#include "volume/replica/put_rule.h"
#include "volume/replica/rejecters.h"
#include "volume/replica/replica_admit.h"
#include "volume/replica/replica_call.h"
#include "volume/replica/rollback.h"
#include "volume/sets/near_peers.h"
#include "volume/sets/write_evidence.h"

/* The interval at which a write retries an unreachable peer while it waits for the leader to remove that peer, because the peer may
 * return first. The first retry comes sooner (patience_ms()), for short outages. A write may have only REPLICA_ROUNDS_MAX rounds
 * and a retry may take one, so a much shorter interval would fail the write before the peer is removed. */
#define AWAY_AGAIN_MS 1500u

static void choose(struct replicated_write *w);
static void judge(struct replicated_write *w);
static void judge_first(struct replicated_write *w);
static void round_send(struct replicated_write *w, bool to_first);
static void settle_recipients(struct replicated_write *w, const struct replica_call *head);

static struct data_path *data_of(struct replicated_write *w)
{
    return w->l->data;
}

static uint64_t bytes_of_body(const struct replicated_write *w)
{
    return w->stage != NULL ? stage_bytes(w->stage) : 0;
}

static uint32_t deadline_ms(const struct replicated_write *w)
{
    return REPLICA_DEADLINE_MS + (uint32_t)(bytes_of_body(w) / REPLICA_BYTES_PER_MS);
}

static uint64_t age_ms(const struct replicated_write *w)
{
    return loop_now_ms(w->l->loop) - w->begun_ms;
}

/* Whether the client may have timed out without this server's knowledge. A client is known to keep waiting only if it has asked for
 * interim responses that show progress. A forwarded write gives no such certainty, because the forwarding server does not pass
 * those responses on to every client. */
static bool may_give_up_unnoticed(const struct replicated_write *w)
{
    return w->request == NULL || !w->request->head.wants_progress || w->asked.relayed;
}

/* Returns the time since the client sent its request, at least 1 ms. For a forwarded write, the time on the forwarding server is
 * included only once the write needs a new timestamp. Until then the delay is harmless, because the old timestamp that came with
 * the write cannot replace a later write. */
static uint64_t client_waited_ms(const struct replicated_write *w)
{
    uint64_t now_ms = loop_now_ms(w->l->loop);

    if (w->request == NULL || w->asked.waited_ms == 0 || w->asked.stamp_ns != 0)
        return max_u64(now_ms - w->arrived_ms, 1);
    uint64_t head_ms = min_u64(w->request->start_ns / NS_PER_MS, now_ms);

    return w->asked.waited_ms + now_ms - head_ms;
}

static unsigned replicas_of_set(struct replicated_write *w, const struct set_view *set)
{
    struct volume_facts v;
    if (set->replicas != 0)
        return set->replicas;
    return store_volume_facts(data_of(w)->store, w->fid.volume_id, &v) ? v.copies : 1;
}

static unsigned replicas_wanted(struct replicated_write *w)
{
    struct set_view set;
    sets_view(data_of(w)->sets, w->fid.volume_id, &set);
    return replicas_of_set(w, &set);
}

static void forget_replicas(struct replicated_write *w)
{
    CHECK(w->running == 0);
    for (uint32_t i = 0; i < w->replica_count; i++)
        replica_call_release(&w->replicas[i]);
    free(w->replicas);
    w->replicas = NULL;
    w->replica_count = w->duplicates = 0;
}

static void tell_owner(struct replicated_write *w)
{
    if (w->request != NULL)
        w->request->client_ended = NULL;
    w->done(w, w->rc);
}

/* Ends the write with rc: frees its resources, lets the next write to the key begin, and calls done() on the request's loop. */
static void finish(struct replicated_write *w, int rc)
{
    rollback_release(w);
    forget_replicas(w);
    replica_body_release(&w->body);
    stamps_let_go(data_of(w)->stamps, &w->hold);
    fid_turn_give(data_of(w)->turns, &w->turn);
    w->rc = rc;
    put_queue_leave(w, tell_owner);
}

/* Ends the write with an error, after rolling back what its rounds may have stored. */
static void fail(struct replicated_write *w, int rc)
{
    CHECK(rc != 0 && w->running == 0);
    w->rc = rc;
    if (rc == DFS_EUNAVAILABLE)
        server_metrics_event(&data_of(w)->metrics, EVENT_WRITE_REPLICAS);
    if (w->rounds == 0 || w->relaying)
        finish(w, rc);
    else
        rollback(w, finish);
}

/* Like fail(), but reports DFS_ENOSPC in a gateway's volume if any replica has no space. The gateway needs that code, because its
 * journal then asks for the space that the disks hold in reserve. */
static void fail_rejected(struct replicated_write *w, int rc)
{
    struct volume_facts v;
    bool no_space = rc == DFS_ENOSPC;
    for (uint32_t i = 0; i < w->replica_count; i++)
        no_space |= w->replicas[i].rc != 0 && w->replicas[i].no_space;
    if (no_space && store_volume_facts(data_of(w)->store, w->fid.volume_id, &v) && v.role != COLLECTION_USER) {
        w->error[0] = '\0';
        rc = DFS_ENOSPC;
    }
    fail(w, rc);
}

static void fail_because(struct replicated_write *w, const char *why)
{
    snprintf(w->error, sizeof w->error, "cannot %s volume %u: %s", w->is_delete ? "delete in" : "write to", w->fid.volume_id, why);
    fail(w, DFS_EUNAVAILABLE);
}

/* ---- waiting for the set ---- */
static uint32_t wait_limit_ms(const struct replicated_write *w)
{
    return w->awaits_members ? REPLICA_PUT_WAIT_MS : REPLICA_OUT_WAIT_MS;
}

/* Continues a write when its wait for a newer replica set has ended. After a timeout, a delete or a put that waits for a change of
 * members tries again while it has time left. Any other write fails. */
static void on_set(struct set_wait *wait, int rc)
{
    struct replicated_write *w = CONTAINER_OF(wait, struct replicated_write, set_wait);
    bool retries = w->is_delete || w->awaits_members;
    if (rc == 0 || (retries && age_ms(w) < wait_limit_ms(w) && !atomic_load(&data_of(w)->node->stopping)))
        choose(w);
    else if (w->error[0] != '\0')
        fail_rejected(w, DFS_EUNAVAILABLE);
    else
        fail_because(w, "its replica set is changing, and no master has sent the new one yet");
}

/* Returns the timeout of the next wait for the replica set. A write that retries its peers waits briefly. A put to a volume without
 * a set gets all the remaining time, because clients get file ids in a new volume before its set exists, and creating the set takes
 * a flush of the masters' Raft log and several local flushes. */
static uint32_t patience_ms(const struct replicated_write *w)
{
    uint32_t left_ms = wait_limit_ms(w) - (uint32_t)min_u64(age_ms(w), wait_limit_ms(w) - 1);
    if (w->is_delete || w->awaits_members)
        return (uint32_t)min_u64(left_ms, w->rounds <= 1 ? REPLICA_SERVER_PROBE_MS : AWAY_AGAIN_MS);
    return w->known_generation == 0 ? left_ms : REPLICA_SET_WAIT_MS;
}

static void await_set(struct replicated_write *w, uint32_t generation)
{
    CHECK(w->running == 0);
    w->set_wait = (struct set_wait){
        .loop = w->l->loop,
        .volume_id = w->fid.volume_id,
        .generation = generation,
        .deadline_ms = patience_ms(w),
        .done = on_set,
    };
    sets_await(data_of(w)->sets, &w->set_wait);
}

/* Lets a put wait for the set's next generation if `decision` says that a change of members could help. Otherwise fails the put. */
static void await_members(struct replicated_write *w, enum put_decision decision)
{
    if (decision != PUT_AWAIT_OUT && decision != PUT_AWAIT_IN) {
        fail(w, DFS_EUNAVAILABLE);
        return;
    }
    if (w->stage != NULL && w->queued.home == NULL) /* let other uploads go ahead, which may not need the missing member */
        stage_end_turn(w->stage);
    if (decision == PUT_AWAIT_OUT)
        sets_report_put_needs_out(data_of(w)->sets, w->fid.volume_id, w->known_generation);
    w->awaits_members = true;
    await_set(w, w->known_generation + 1);
}

/* Whether -minReplicas lets a put succeed on fewer replicas than the volume should have.  Also fills *set. */
static bool may_degrade(struct replicated_write *w, struct set_view *set)
{
    uint32_t wanted = replicas_wanted(w);
    sets_view(data_of(w)->sets, w->fid.volume_id, set);
    return min_replicas_required(set->min_replicas, wanted) < wanted;
}

/* Waits for a newer set after a replica rejected the write's generation. A put that may succeed on fewer replicas gets the longer
 * time limit (awaits_members), because the peer may have withdrawn from the set, and then rejects writes before the leader has
 * committed its removal. */
static void await_next_generation(struct replicated_write *w)
{
    struct set_view set;
    w->awaits_members |= !w->is_delete && may_degrade(w, &set);
    await_set(w, w->known_generation + 1);
}

/* Decides what a put does about the peers that it could not reach.  `away` has a bit for each such entry of w->replicas, which are
 * in the order of the set's peers. */
static enum put_decision decide_without(struct replicated_write *w, uint32_t away)
{
    struct set_view set;
    if (!may_degrade(w, &set))
        return PUT_REJECT;
    if (w->relaying || set.generation != w->generation) /* wait and retry: another member, or a newer set, decides */
        return PUT_AWAIT_OUT;
    return put_rule_decide(&set, replicas_wanted(w), away | set.stopped);
}

/* Handles peers that could not be reached.  A write needs all current members, so it waits until the offline ones have left the
 * set.  A delete can always do without them, and a put only if enough remain.  In an unmanaged set, the write fails. */
static void replica_is_away(struct replicated_write *w, uint32_t away)
{
    if (w->generation == 0 && !w->relaying) {
        fail(w, DFS_EUNAVAILABLE);
    } else if (!w->is_delete) {
        await_members(w, decide_without(w, away));
    } else {
        if (!w->relaying)
            sets_report_needs_out(data_of(w)->sets, w->fid.volume_id, w->generation);
        await_set(w, w->known_generation + 1);
    }
}

/* ---- one round ---- */

/* Whether this server is the primary of a run, which is one request that deletes several keys (net/delete_run.h). The primary
 * deletes first, and sends its peers only the keys that it has deleted. The reason is that a peer that lacks a file cannot check
 * the cookie (the secret part of the file id), and would record a delete for what may be another writer's file. */
static bool leads_run(const struct replicated_write *w)
{
    return w->asked.further_keys != 0 && w->generation != 0;
}

/* Counts the end of one part of a round: a call to a peer, the local write, or round_send().  The last part takes the next step. */
static void part_done(struct replicated_write *w)
{
    CHECK(w->running > 0);
    if (--w->running > 0)
        return;
    if (w->sends_to_first && leads_run(w))
        round_send(w, false);
    else if (w->sends_to_first)
        judge_first(w);
    else
        judge(w);
}

/* Records the result of the local write.  What the write replaced is kept from the first round that succeeded here, because later
 * rounds only replace that round's version. */
static void on_local(struct late_write *late, int rc)
{
    struct replicated_write *w = CONTAINER_OF(late, struct replicated_write, local);
    struct needle_write *local = &late->w;
    atomic_store(&w->queued.is_storing, false);
    w->local_ns = clock_mono_ns() - w->started_ns;
    metric_observe_ns(&data_of(w)->metrics.local_write_seconds, w->local_ns);
    stamps_seen(data_of(w)->stamps, local->last_ns);
    if (rc == DFS_ENOTFOUND && w->is_delete && w->local_was_done)
        rc = 0; /* the previous round deleted it */
    if (rc == 0 && !w->local_was_done) {
        w->unchanged = local->unchanged;
        w->old_body_bytes = local->old_body_bytes;
        w->data_crc = local->data_crc;
        w->replaced_ns = local->replaced_ns;
        w->local_was_done = true;
    }
    if (rc == 0 || rc == DFS_ENOTFOUND)
        w->asked.stamp_ns = 0; /* the forwarded timestamp was accepted */
    w->local_rc = rc;
    part_done(w);
}

static void start_local(struct replicated_write *w, const struct replica_params *terms)
{
    struct needle_write *n = &w->local.w;
    CHECK(!w->relaying && w->running > 0);
    memset(&w->local, 0, sizeof w->local);
    n->store = data_of(w)->store;
    n->loop = w->l->loop;
    n->fid = w->fid;
    n->is_delete = w->is_delete;
    n->meta = w->meta;
    n->stage = w->stage;
    n->want_replaced = true;
    replica_params_apply(terms, n);
    w->local.done = on_local;
    w->local.request = w->queued.home == NULL ? w->request : NULL;
    w->local.further_keys = leads_run(w) ? w->asked.further_keys : 0;
    w->local_rc = late_write_start(&w->local);
    w->running += w->local_rc == 0;
    atomic_store(&w->queued.is_storing, w->local_rc == 0);
}

/* Returns which directories of a peer to suspect after a timeout: those for journals or those for data. The local replica's
 * directory decides, because all replicas of a volume are on the same kind of disk. */
static enum suspect_scope scope_of(struct replicated_write *w)
{
    return store_is_in_journal_dir(data_of(w)->store, w->fid.volume_id) ? SUSPECT_JOURNAL : SUSPECT_DATA;
}

/* Whether the call's result says something about the peer's health.  A forwarded write does not, because it also fails for the
 * faults of other servers.  Nor does the delete of a missing file, which stores nothing. */
static bool is_evidence(const struct replica_call *call)
{
    if (call->peer == NULL || call->relays || call->gone)
        return false;
    if (call->rejected)
        return call->is_unexplained;
    return call->rc != DFS_ESTALE && call->rc != DFS_EVERSION && call->rc != DFS_ECANCELLED;
}

/* Reports a call's result to this loop's list of suspected peers and, if is_evidence() holds, to the leader. */
static void note_outcome(struct replicated_write *w, const struct replica_call *call)
{
    enum suspect_scope scope = scope_of(w);
    bool is_server_silent = call->rc == DFS_ETIMEOUT && !call->hangs;
    struct write_outcome outcome = {
        .target = scope == SUSPECT_JOURNAL ? WRITE_TO_JOURNAL : WRITE_TO_DATA,
        .rc = call->rc,
        .status = call->rejected ? call->end_status : 0,
        .rejects_key = call->rejects_key,
        .bytes = call->sent_ms != 0 ? bytes_of_body(w) : 0, /* 0 if another peer passed the write on, over a different link */
        .sent_ms = w->started_ns / NS_PER_MS,
        .ended_ms = clock_mono_ms(),
    };

    replica_suspects_note(&w->l->suspects, call->url, is_server_silent ? SUSPECT_SERVER : scope, call->rc, outcome.sent_ms,
                          outcome.ended_ms);
    if (is_evidence(call))
        sets_report_write(data_of(w)->sets, call->peer, &outcome);
}

static void note_result(struct replicated_write *w, struct replica_call *call)
{
    if (!call->touched) { /* keep the facts of the first round that changed the peer; later ones only replace its version */
        call->had_other = call->replaced;
        call->touched = !replica_call_did_nothing(call);
    }
    stamps_seen(data_of(w)->stamps, call->last_ns);
    /* A call to a peer that has left the set is ended early.  That timeout must not count against the peer, which may be alive and
     * needed for other volumes. */
    if (call->rc != DFS_ETIMEOUT || !replica_call_is_needless(call))
        note_outcome(w, call);
    if (call->rc != 0 && call->rc != DFS_ESTALE)
        volume_lookup_forget(w->l->lookup, w->fid.volume_id);
}

static void on_replica(struct replica_call *call)
{
    struct replicated_write *w = call->owner;
    uint64_t now_ns = clock_mono_ns();
    w->last_lead_ns = now_ns - max_u64(w->responded_ns, w->started_ns);
    w->responded_ns = now_ns;
    memcpy(w->last_peer, call->url, strlen(call->url) + 1);
    note_result(w, call);
    settle_recipients(w, call);
    part_done(w);
}

/* Advances the clock that issues timestamps to the latest time that it may be now, if the volume holds users' blobs. A blob's TTL
 * runs from its timestamp, so an earlier one could expire it too soon (lifetime_stamp.h). The writes of gateways do not advance the
 * clock: that time may be wrong, timestamps never go back, and gateways keep dates of their own. */
static void advance_stamps(struct data_path *s, uint32_t volume_id)
{
    uint64_t least_ns = lifetime_stamp_ns();
    struct volume_facts v;

    if (least_ns != 0 && store_volume_facts(s->store, volume_id, &v) && v.role == COLLECTION_USER)
        stamps_seen(s->stamps, least_ns);
}

/* Chooses the round's timestamp: the one that came with a forwarded write, the one already sent to the peers while the upload was
 * arriving (the early timestamp, early_send.h), or else a new one. w->tried keeps the latest timestamps for a rollback. */
static void take_stamp(struct replicated_write *w)
{
    struct needle_undo *tried = &w->tried;
    /* The early timestamp is used only in a managed set, because only there is it rejected if a newer version has overtaken it. */
    uint64_t given_ns = w->asked.stamp_ns != 0 || w->generation == 0 ? w->asked.stamp_ns : early_send_stamp(w->early);
    advance_stamps(data_of(w), w->fid.volume_id);
    w->stamp_ns = given_ns != 0 ? given_ns : stamps_next(data_of(w)->stamps);
    if (tried->count == NEEDLE_UNDO_STAMPS_MAX)
        memmove(tried->stamps_ns, tried->stamps_ns + 1, --tried->count * sizeof tried->stamps_ns[0]);
    tried->stamps_ns[tried->count++] = w->stamp_ns;
    /* Hold back the watermark, the time up to which replicas compare their data and reject writes, while the write is in flight. A
     * run of deletes counts as a large write here, because it reaches the peers only after the local flush. */
    stamps_hold(data_of(w)->stamps, &w->hold, w->fid.volume_id, w->stamp_ns, leads_run(w) ? UINT64_MAX : bytes_of_body(w));
}

static int build_body(struct replicated_write *w)
{
    if (w->is_delete || w->body.pieces != NULL)
        return 0;
    cluster_key_line(data_of(w)->cluster_key, w->key_line);
    w->body.early = w->early;
    return replica_body_init_staged(&w->body, &w->meta, w->key_line, w->stage, w->text_bytes);
}

static enum durability durability_of(const struct data_path *s, const struct replica_params *asked)
{
    enum durability own = (enum durability)s->node->o.durability;
    return asked->durability > own ? asked->durability : own;
}

/* Returns the parameters of the current round, which are the same for the peers and for the local write. */
static struct replica_params round_terms(struct replicated_write *w)
{
    return (struct replica_params){
        .durability = durability_of(data_of(w), &w->asked),
        .stamp_ns = w->stamp_ns,
        .further_keys = w->relaying ? w->asked.further_keys : leads_run(w) ? w->local.further_keys : 0,
        .generation = w->generation,
        .explicit_ts = w->asked.explicit_ts,
        .reserve = w->asked.reserve,
        .relayed = w->relaying,
        .waited_ms = w->relaying && may_give_up_unnoticed(w) ? client_waited_ms(w) : 0,
        .with_chunks = w->relaying && w->asked.with_chunks,
        .any_cookie = w->asked.any_cookie,
        .for_client = w->relaying && w->asked.for_client,
    };
}

/* Starts the call to one peer, which passes the write on to `recipients`.  Returns false if the call failed at once. */
static bool send_to(struct replicated_write *w, struct replica_call *t, struct fan_out_list recipients)
{
    char target[REPLICA_TARGET_MAX];
    struct replica_params terms = round_terms(w);
    terms.fan_out = recipients;
    size_t n = replica_target(&w->fid, w->is_delete ? NULL : &w->meta, &terms, target);
    uint32_t wait_ms = w->relaying ? 2 * deadline_ms(w) + REPLICA_OUT_WAIT_MS : deadline_ms(w);
    t->relays = w->relaying;
    t->durability = terms.durability;
    t->rc = replica_call_start(t, w->l, w->is_delete ? HTTP_DELETE : HTTP_POST, bytes_of(target, n), w->is_delete ? NULL : &w->body,
                               wait_ms, on_replica);
    if (t->rc != 0)
        return false;
    w->running++;
    replica_suspects_note_sent(&w->l->suspects, t->url, scope_of(w), clock_mono_ms());
    return true;
}

/* Takes the results of the peers to which the finished call `head` was to pass the put on (fan_out.h). A peer without a result is
 * called directly. */
static void settle_recipients(struct replicated_write *w, const struct replica_call *head)
{
    uint32_t position = 0;
    for (struct replica_call *t = w->replicas; t < w->replicas + w->replica_count; t++) {
        if (t->head != head)
            continue;
        t->head = NULL;
        if (fan_out_take_result(head, position++, t))
            note_result(w, t);
        else if (send_to(w, t, (struct fan_out_list){0}))
            continue; /* t->watched now belongs to the new call, so it must stay registered */
        peer_watch_remove(&t->watched);
    }
}

/* Whether the round may send the put to just one member of another data center, the head, which passes it on to the others there
 * (fan_out.h). Only the first round may do so, so that a problem with heads cannot keep a write from succeeding. */
static bool may_fan_out(const struct replicated_write *w)
{
    return w->rounds == 1 && w->generation != 0 && w->first == NO_MEMBER && bytes_of_body(w) >= FAN_OUT_BYTES_MIN;
}

static void send_through_heads(struct replicated_write *w)
{
    const struct peer *peers[SET_MEMBERS_MAX] = {0};
    struct fan_out_plan plan;
    CHECK(w->replica_count <= SET_MEMBERS_MAX);
    for (uint32_t i = 0; i < w->replica_count; i++)
        peers[i] = w->replicas[i].peer;
    fan_out_plan(w->l, peers, w->replica_count, bytes_of_body(w), &plan);
    for (uint32_t i = 0; i < w->replica_count; i++) {
        struct replica_call *t = &w->replicas[i];
        if (plan.head[i] == i)
            continue;
        t->head = &w->replicas[plan.head[i]];
        peer_watch_add_carried(w->l->watch, &t->watched, t->peer, &t->head->watched);
    }
    for (uint32_t i = 0; i < w->replica_count; i++)
        if (plan.head[i] == i && !send_to(w, &w->replicas[i], fan_out_recipients(&plan, peers, w->replica_count, i)))
            settle_recipients(w, &w->replicas[i]);
}

static void send_directly(struct replicated_write *w, bool to_first)
{
    for (uint32_t i = 0; i < w->replica_count; i++)
        if ((i == w->first) == to_first)
            send_to(w, &w->replicas[i], (struct fan_out_list){0});
}

/* Starts the round's calls and its local write.  A round can have two phases: with to_first, only the replica w->first gets the
 * write, and part_done() later calls this function again for all the others. */
static void round_send(struct replicated_write *w, bool to_first)
{
    struct replica_params terms = round_terms(w);
    CHECK(w->running == 0);
    w->sends_to_first = to_first;
    w->running = 1; /* this function counts as a part, so that the round cannot end before all parts have started */
    if (may_fan_out(w))
        send_through_heads(w);
    else
        send_directly(w, to_first);
    early_send_cancel(w->early);
    if (!w->relaying && (w->replica_count == w->first) == to_first)
        start_local(w, &terms);
    part_done(w);
}

/* Begins a round.  A run of deletes goes to the local replica first, and any other write goes first to the member that rejected the
 * previous one (rejecters.h), if there is such a member. */
static void round_start(struct replicated_write *w)
{
    CHECK(w->rounds < REPLICA_ROUNDS_MAX);
    CHECK(!w->relaying || (w->replica_count == 1 && w->generation == 0));
    int rc = build_body(w);
    if (rc != 0) {
        fail(w, rc);
        return;
    }
    take_stamp(w);
    w->first = leads_run(w) ? w->replica_count : rejecter_first_member(w);
    w->rounds++;
    w->error[0] = '\0';
    w->started_ns = clock_mono_ns();
    w->local_ns = 0;
    w->local_rc = 0;
    round_send(w, w->first != NO_MEMBER);
}

/* ---- judging ---- */

/* What one replica's result means for the write.  The greatest value in a round decides.
 *
 *   STORED     The replica has the write.
 *   TOO_OLD    The replica rejected the timestamp, so the next round takes a newer one.
 *   LAGS       The peer has not stored the set's generation yet.
 *   NO_SPACE   The replica has no space, and the put can succeed once that member is marked OUT.
 *   AWAY       The peer did not confirm the write, or cannot serve the volume at present.
 *   REJECTED   The write fails.
 *   OTHER_SET  The replica rejected the generation. This outranks a failure, because the new set may lack the failed replica. */
enum verdict { STORED, TOO_OLD, LAGS, NO_SPACE, AWAY, REJECTED, OTHER_SET };

static enum verdict verdict_of(int rc)
{
    return rc == 0 ? STORED : rc == DFS_ESTALE ? TOO_OLD : rc == DFS_EVERSION ? OTHER_SET : REJECTED;
}

static enum replication_failure failure_kind(int rc)
{
    return rc == DFS_EUNAVAILABLE ? REPLICATION_REFUSED_CONNECTION
           : rc == DFS_ETIMEOUT   ? REPLICATION_TIMEOUT
           : rc == DFS_ECANCELLED ? REPLICATION_CANCELLED
                                  : REPLICATION_SERVER_ERROR;
}

/* Returns the verdict on one peer.  Counts the result in the metrics, and describes the round's first failure in w->error. */
static enum verdict replica_verdict(struct replicated_write *w, const struct replica_call *t)
{
    struct server_metrics *m = &data_of(w)->metrics;
    enum verdict v = verdict_of(t->rc);
    if (v == STORED)
        metric_add(&m->replication_ok[w->is_delete], 1);
    if (v != REJECTED)
        return v;
    if (t->lags && age_ms(w) < wait_limit_ms(w))
        return LAGS;
    metric_add(&m->replication_failed[w->is_delete][failure_kind(t->rc)], 1);
    if (!w->is_delete)
        server_metrics_upload_error(m, t->rejected ? t->end_status : 0);
    if (w->error[0] == '\0')
        snprintf(w->error, sizeof w->error, "failed to %s replicas for volume %u: [%.128s]: %.200s",
                 w->is_delete ? "delete on" : "write to", w->fid.volume_id, t->url,
                 t->error[0] != '\0' ? t->error : dfs_err_text(t->rc));
    return t->rc != DFS_ECANCELLED && (!t->rejected || t->absent) ? AWAY : REJECTED;
}

/* Returns the verdict on the members that have no space for the write. It is STORED if there are none, or if all of them are
 * backfilling and will fetch the put later; *skipped gets a bit for each peer that says so. It is NO_SPACE if the other members are
 * enough: the put then waits until the leader has removed a full member, which is then backfilled. The leader does not do that in
 * an erasure-coded volume, so there the verdict is REJECTED, as it is for deletes, in unmanaged sets, and with too few other
 * members. */
static enum verdict space_verdict(struct replicated_write *w, uint32_t *skipped)
{
    bool is_full_here = w->local_rc == DFS_ENOSPC;
    uint32_t full = 0;
    struct set_view set;
    for (uint32_t i = 0; i < w->replica_count; i++) {
        const struct replica_call *t = &w->replicas[i];
        full |= (uint32_t)(t->rc != 0 && t->no_space) << i % SET_MEMBERS_MAX;
        *skipped |= (uint32_t)(t->rc != 0 && t->skipped) << i % SET_MEMBERS_MAX;
    }
    if (full == 0 && !is_full_here)
        return STORED;
    if (w->is_delete || w->generation == 0)
        return REJECTED;
    bool may_wait = may_degrade(w, &set);
    if (set.generation != w->generation)
        return OTHER_SET;
    if (!put_rule_can_exclude(&set, replicas_wanted(w), full | set.stopped | w->duplicates, !is_full_here))
        return REJECTED;
    if (!is_full_here && full == *skipped && (*skipped & ((1ull << set.full) - 1)) == 0)
        return STORED;
    return may_wait && !set.is_coded ? NO_SPACE : REJECTED;
}

/* Finishes a forwarded write.  The response of the in-sync member becomes the client's. */
static void finish_relayed(struct replicated_write *w, const struct replica_call *t)
{
    w->unchanged = false;
    w->deletes_runs = t->deletes_runs;
    w->data_crc = t->crc;
    w->stored_on = t->stored_on;
    w->old_body_bytes = t->size.first;
    finish(w, t->wrong_cookie ? DFS_ECOOKIE : t->gone ? DFS_ENOTFOUND : 0);
}

/* Ends the first phase of a round.  The write fails if the member that rejected the previous write has rejected this one too, and
 * otherwise goes to the other replicas. */
static void judge_first(struct replicated_write *w)
{
    uint32_t skipped = 0;
    CHECK(w->first != NO_MEMBER && w->rounds == 1);
    if (rejecter_find(w, space_verdict(w, &skipped) == REJECTED) == NO_MEMBER) {
        rejecter_forget(w);
        round_send(w, false);
        return;
    }
    /* Mark the other replicas as unreachable. They were not called, and this result spares them a rollback. */
    for (uint32_t i = 0; i < w->replica_count; i++) {
        if (i == w->first)
            (void)replica_verdict(w, &w->replicas[i]);
        else
            w->replicas[i].rc = DFS_EUNAVAILABLE;
    }
    if (w->first != w->replica_count)
        w->local_rc = DFS_EUNAVAILABLE;
    fail_rejected(w, w->local_rc);
}

static bool all_delete_runs(const struct replicated_write *w)
{
    for (uint32_t i = 0; i < w->replica_count; i++)
        if (!w->replicas[i].deletes_runs)
            return false;
    return w->generation != 0;
}

/* Combines the results of a round, and acts on the worst: finishes the write, starts another round, waits for a new set, or
 * fails. */
static void judge(struct replicated_write *w)
{
    struct server_metrics *m = &data_of(w)->metrics;
    enum verdict here = w->is_delete && w->local_rc == DFS_ENOTFOUND ? STORED : verdict_of(w->local_rc);
    uint64_t took_ns = clock_mono_ns() - w->started_ns;
    uint32_t away = 0, skipped = 0;
    enum verdict of_full = space_verdict(w, &skipped), all = w->local_rc == DFS_ENOSPC ? of_full : here;
    w->peers_ns += took_ns - w->local_ns;
    /* Keep the name of the last peer to respond, as the slow one, only if it alone caused at least half of the wait. */
    if (2 * w->last_lead_ns < took_ns - w->local_ns)
        w->last_peer[0] = '\0';
    if (w->relaying && (w->replicas->rc == 0 || w->replicas->wrong_cookie)) {
        finish_relayed(w, w->replicas);
        return;
    }
    for (uint32_t i = 0; i < w->replica_count; i++) {
        const struct replica_call *t = &w->replicas[i];
        CHECK(t->head == NULL); /* each recipient has a result of its own */
        enum verdict v = t->rc != 0 && t->no_space && of_full != REJECTED ? of_full : replica_verdict(w, t);
        if (v == AWAY && INJECTED(BUG_SILENT_PEER_COUNTS))
            v = STORED;
        all = v > all ? v : all;
        away |= (uint32_t)(v == AWAY) << i % SET_MEMBERS_MAX;
    }
    rejecter_note(w, rejecter_find(w, of_full == REJECTED));
    metric_observe_ns(&m->replica_write_seconds, took_ns);
    server_metrics_replicated(m, w->is_delete, w->replica_count, took_ns);
    /* Fail a forwarded write whose timestamp is too old here. Only the forwarding server may choose a newer one, because only it
     * knows that the client still waits. */
    if (here == TOO_OLD && w->asked.stamp_ns != 0) {
        w->error[0] = '\0';
        fail(w, DFS_ESTALE);
        return;
    }
    switch (all) {
    case STORED:
        CHECK(here == STORED && away == 0);
        w->stored_on = w->replica_count + 1 - (uint32_t)__builtin_popcount(w->duplicates | skipped);
        w->deletes_runs = all_delete_runs(w);
        finish(w, w->local_rc);
        return;
    case TOO_OLD:
        server_metrics_event(m, EVENT_STALE_RETRY);
        choose(w);
        return;
    case LAGS: /* retry at once, because the peer has already waited for the set before it responded */
        choose(w);
        return;
    case NO_SPACE:
        if (w->local_rc == DFS_ENOSPC)
            sets_report_rejected_put(data_of(w)->sets, w->fid.volume_id, w->generation);
        snprintf(w->error, sizeof w->error, "cannot write to volume %u: one of its replicas has no space left", w->fid.volume_id);
        await_members(w, PUT_AWAIT_OUT);
        return;
    case AWAY:
        replica_is_away(w, away);
        return;
    case REJECTED:
        fail_rejected(w, here == REJECTED ? w->local_rc : DFS_EUNAVAILABLE);
        return;
    case OTHER_SET:
        await_next_generation(w);
    }
}

/* ---- before a round ---- */

/* Returns the error with which the local volume would reject the write, or 0.  Checking first spares the peers a write that they
 * would have to roll back. */
static int local_rejection(struct replicated_write *w)
{
    struct volume_facts v;
    if (!store_volume_facts(data_of(w)->store, w->fid.volume_id, &v))
        return DFS_ENOVOLUME;
    if ((v.no_write & VOLUME_DISK_FAILED) != 0)
        return DFS_EUNAVAILABLE;
    if ((v.no_write & (w->is_delete ? VOLUME_READS_ONLY : VOLUME_READS_ONLY | VOLUME_MARKED_PUTS)) != 0)
        return DFS_EREADONLY;
    return !w->is_delete && (v.no_write & VOLUME_SEALED) != 0 ? DFS_EFULL : 0;
}

static void on_prepared(struct replicated_write *w, int rc)
{
    if (rc == 0)
        rc = local_rejection(w);
    w->error[0] = '\0'; /* clear the reason for an earlier wait */
    if (rc != 0)
        finish(w, rc);
    else
        round_start(w);
}

/* Returns a bit for each peer to which a write timed out recently, unless it is time to probe that peer again (replica_suspects.h).
 * The caller starts no round while a bit is set. */
static uint32_t silent_replicas(struct replicated_write *w)
{
    uint32_t silent = 0;
    for (uint32_t i = 0; i < w->replica_count; i++) {
        const char *url = w->replicas[i].url;
        uint64_t silent_ms;

        if (!replica_suspects_hold(&w->l->suspects, url, scope_of(w), clock_mono_ms(), &silent_ms))
            continue;
        snprintf(w->error, sizeof w->error, "the replica of volume %u at %s has not responded for %" PRIu64 " ms", w->fid.volume_id,
                 url, silent_ms);
        silent |= 1u << i % SET_MEMBERS_MAX;
    }
    return silent;
}

/* Continues once w->replicas is filled: reads the previous version if that is still to do, and starts the round. */
static void replicas_chosen(struct replicated_write *w)
{
    uint32_t silent = silent_replicas(w);
    if (silent != 0) {
        volume_lookup_forget(w->l->lookup, w->fid.volume_id);
        replica_is_away(w, silent);
    } else if (w->relaying || w->before_open) {
        round_start(w);
    } else {
        rollback_prepare(w, on_prepared);
    }
}

/* Replaces the calls of the previous round with room for `count` new ones. Returns false after failing the write. */
static bool new_replicas(struct replicated_write *w, uint32_t count)
{
    forget_replicas(w);
    w->replicas = calloc(count > 0 ? count : 1, sizeof *w->replicas);
    if (w->replicas != NULL)
        return true;
    fail(w, DFS_ENOMEM);
    return false;
}

static void add_replica(struct replicated_write *w, const struct volume_location *at, const struct peer *peer)
{
    struct replica_call *t = &w->replicas[w->replica_count++];
    replica_call_init(t, w->request, w->fid.volume_id, at);
    t->owner = w;
    t->l = w->l;
    t->peer = peer;
    t->touched = w->rounds > 0;
}

static void describe_too_few(struct replicated_write *w, uint32_t found)
{
    snprintf(w->error, sizeof w->error, "writable replication locations [%u] is less than volume %u replication copy count [%u]",
             found, w->fid.volume_id, replicas_wanted(w));
}

static void fail_too_few(struct replicated_write *w, uint32_t found)
{
    describe_too_few(w, found);
    fail(w, DFS_EUNAVAILABLE);
}

/* ---- an unmanaged set: the replicas are those that the master lists ---- */
static uint32_t count_replicas(struct replicated_write *w, const struct volume_locations *at)
{
    uint32_t n = 0;
    for (uint32_t i = 0; i < at->count; i++)
        n += strcmp(at->v[i].url, data_of(w)->node->self_url) != 0;
    return n;
}

/* Makes the servers that the master lists the write's peers.  Fails the write if they are too few. */
static void on_locations(struct volume_lookup_wait *wait, int rc, const struct volume_locations *at)
{
    struct replicated_write *w = wait->arg;
    if (rc != 0) {
        snprintf(w->error, sizeof w->error, "cannot ask the master for the replicas of volume %u", w->fid.volume_id);
        fail(w, rc);
        return;
    }
    if (count_replicas(w, at) + 1 < replicas_wanted(w)) {
        uint32_t found = at->count;
        volume_lookup_forget(w->l->lookup, w->fid.volume_id);
        fail_too_few(w, found);
        return;
    }
    if (!new_replicas(w, at->count))
        return;
    for (uint32_t i = 0; i < at->count; i++)
        if (strcmp(at->v[i].url, data_of(w)->node->self_url) != 0)
            add_replica(w, &at->v[i], NULL);
    replicas_chosen(w);
}

/* Whether the master's list of locations (`at`) has a server that is not in the set. That server may hold a replica that was
 * replaced and has returned. If it runs SeaweedFS, it would accept the writes meant for the current member. */
static bool names_a_stranger(struct replicated_write *w, const struct volume_locations *at, const struct set_view *set)
{
    for (uint32_t i = 0; set->count > 0 && i < at->count; i++) {
        bool known = strcmp(at->v[i].url, data_of(w)->node->self_url) == 0;
        for (uint32_t k = 0; k < set->count && !known; k++)
            known = strcmp(at->v[i].url, set->peers[k]->at.url) == 0;
        if (!known)
            return true;
    }
    return false;
}

static void choose_listed(struct replicated_write *w, const struct set_view *set)
{
    static const struct volume_locations none;
    const struct volume_locations *at = &none;
    unsigned copies = replicas_of_set(w, set);
    w->generation = 0;
    w->relaying = false;
    w->wait.done = on_locations;
    w->wait.arg = w;
    int rc = copies > 1 ? volume_lookup_get(w->l->lookup, w->fid.volume_id, &w->wait, &at) : 0;
    if (rc == 0 && (count_replicas(w, at) + 1 < copies || names_a_stranger(w, at, set))) { /* the cached lookup may be outdated */
        volume_lookup_forget(w->l->lookup, w->fid.volume_id);
        rc = volume_lookup_get(w->l->lookup, w->fid.volume_id, &w->wait, &at);
    }
    if (rc != DFS_EAGAIN)
        on_locations(&w->wait, rc, at);
}

/* ---- a managed set ---- */
/* Makes all other members the write's peers, including those being backfilled.  A put waits or fails instead if it cannot reach
 * enough members (put_rule.h). */
static void choose_members(struct replicated_write *w, const struct set_view *set)
{
    uint32_t count = INJECTED(BUG_NO_SPOOL) ? set->full : set->count;
    uint32_t duplicates = put_rule_duplicates(set, data_of(w)->node->self_url), unreachable = set->stopped | duplicates;
    enum put_decision decision = w->is_delete ? PUT_SEND : put_rule_decide(set, replicas_of_set(w, set), unreachable);
    if (INJECTED(BUG_STUCK_AFTER_CHANGE) && set->generation > 1) {
        fail(w, DFS_EIO);
        return;
    }
    if (decision != PUT_SEND) {
        describe_too_few(w, set->count + 1 - (uint32_t)__builtin_popcount(unreachable));
        await_members(w, decision);
        return;
    }
    w->generation = set->generation;
    w->relaying = false;
    if (w->is_delete && set->stopped != 0 && w->rounds == 0) { /* skip the round: a call to a stopped host would only time out */
        replica_is_away(w, set->stopped);
        return;
    }
    if (!new_replicas(w, count))
        return;
    w->duplicates = duplicates;
    w->unchecked |= !set->checked || set->lacks_writes;
    for (uint32_t i = 0; i < count; i++)
        add_replica(w, &set->peers[i]->at, set->peers[i]);
    replicas_chosen(w);
}

/* Returns the in-sync member to forward the write to, or NULL if there is none.  The first round prefers a nearby member, later
 * rounds rotate, and suspected or stopped members come last.
 *
 * A SeaweedFS server is skipped, because it would treat a forwarded write as a replicated one and not pass it on.  So is a member
 * with this server's address, which is a directory that this server has lost: a write sent there would queue behind its own
 * sender. */
static const struct peer *relay_target(struct replicated_write *w, const struct set_view *set)
{
    const char *self_url = data_of(w)->node->self_url;
    uint64_t turn = w->fid.key + w->rounds;
    const struct peer *stopped = NULL, *suspect = NULL;
    uint32_t near_first[SET_MEMBERS_MAX];
    set_peers_near_first(set, turn, near_first);
    for (uint32_t i = 0; i < set->full; i++) {
        uint32_t at = w->rounds == 0 ? near_first[i] : (uint32_t)((turn + i) % set->full);
        if (set->peers[at]->is_legacy || strcmp(set->peers[at]->at.url, self_url) == 0)
            continue;
        if ((set->stopped >> at & 1) != 0)
            stopped = set->peers[at];
        else if (w->rounds == 0 && replica_suspects_has(&w->l->suspects, set->peers[at]->at.url))
            suspect = set->peers[at];
        else
            return set->peers[at];
    }
    return suspect != NULL ? suspect : stopped;
}

/* Forwards the write to an in-sync member. Fails the write if there is none, or if the write was already forwarded to this server.
 * What the local replica has stored of the write does not matter, because that replica will be backfilled or set aside. */
static void choose_relay(struct replicated_write *w, const struct set_view *set)
{
    const struct peer *to = relay_target(w, set);
    w->relaying = true;
    w->generation = 0;
    if (to == NULL || w->asked.relayed) {
        fail_because(w, "the replica on this server is not up to date");
    } else if (new_replicas(w, 1)) {
        add_replica(w, &to->at, to);
        replicas_chosen(w);
    }
}

/* Whether the write was held up and its client has closed the connection. Such a write must fail: the client may have written the
 * file again through another server, and a new timestamp would replace that version. A write that was not held up is executed,
 * because a client may also close only its sending side and still wait. */
static bool is_abandoned(const struct replicated_write *w)
{
    uint64_t waited_ms = w->awaits_members ? loop_now_ms(w->l->loop) - w->arrived_ms : w->begun_ms - w->arrived_ms;
    return waited_ms > REPLICA_SET_WAIT_MS && w->request != NULL &&
           (w->client_ended || __atomic_load_n(&w->request->dead, __ATOMIC_RELAXED));
}

static uint64_t age_limit_ms(const struct replicated_write *w)
{
    return REPLICA_OUT_WAIT_MS + 2ull * deadline_ms(w);
}

/* Whether the client has waited so long that it may have timed out without this server's knowledge. This does not use age_ms(),
 * which leaves out the time of slow transfers, and those can delay a write without limit. */
static bool is_late(const struct replicated_write *w)
{
    return may_give_up_unnoticed(w) && client_waited_ms(w) > max_u64(age_limit_ms(w), REPLICA_LATE_MS);
}

/* Chooses the peers of the next round by the local replica's role in the set.  Fails the write instead if it has used up its rounds
 * or its time. */
static void choose(struct replicated_write *w)
{
    struct set_view set;
    /* The age limit keeps a process that has stalled from giving a new timestamp to a write that its client abandoned long ago. */
    if (w->rounds == REPLICA_ROUNDS_MAX || age_ms(w) > age_limit_ms(w)) {
        fail_because(w, "its replicas did not accept the same version in time");
        return;
    }
    if (is_late(w)) {
        fail_because(w, "the request has waited too long for slow replicas");
        return;
    }
    if (is_abandoned(w)) {
        fail_because(w, "the client closed the connection while the write was waiting");
        return;
    }
    sets_view(data_of(w)->sets, w->fid.volume_id, &set);
    /* Reuse the peers of the last round if the generation is unchanged. A put that has waited for members chooses again if its last
     * round belongs to an earlier generation or a member has stopped, because there may no longer be enough members. */
    bool same = w->rounds > 0 && !w->relaying && set.generation == w->known_generation &&
                (!w->awaits_members || (set.generation == w->generation && set.stopped == 0));
    w->known_generation = set.generation;
    if (set.role == SET_UNKNOWN)
        await_set(w, 0);
    else if (set.role == SET_OUTSIDE || set.role == SET_BACKFILLING)
        choose_relay(w, &set);
    else if (same)
        replicas_chosen(w);
    else if (set.role == SET_IN_SYNC)
        choose_members(w, &set);
    else
        choose_listed(w, &set);
}

static void begin(struct replicated_write *w)
{
    w->begun_ms = loop_now_ms(w->l->loop);
    choose(w);
}

static void on_turn(struct fid_turn *turn)
{
    put_queue_enter(CONTAINER_OF(turn, struct replicated_write, turn), begin);
}

/* Queues the write behind this server's earlier writes to the same key; on_turn() runs when those have ended. This function is
 * posted to the loop rather than called, because done() must be called asynchronously. */
static void start_later(struct loop_msg *msg)
{
    struct replicated_write *w = CONTAINER_OF(msg, struct replicated_write, msg);
    w->turn = (struct fid_turn){.loop = w->l->loop, .volume_id = w->fid.volume_id, .key = w->fid.key, .run = on_turn};
    w->arrived_ms = loop_now_ms(w->l->loop);
    if (fid_turn_take(data_of(w)->turns, &w->turn))
        on_turn(&w->turn);
}

static void on_client_ended(struct http_req *r)
{
    ((struct replicated_write *)r->client_ended_arg)->client_ended = true;
}

void replicated_write_start(struct replicated_write *w)
{
    CHECK_NO_OTHER_LOOP(w->l->loop);
    CHECK(w->rounds == 0 && w->running == 0 && w->replicas == NULL);
    if (w->request != NULL) {
        w->request->client_ended = on_client_ended;
        w->request->client_ended_arg = w;
    }
    w->msg.run = start_later;
    loop_post(w->l->loop, &w->msg);
}

/* ---- before the body is complete ---- */
struct early_send *replicated_write_early(struct http_req *request, const struct fid *fid, const struct needle *meta,
                                          const struct replica_params *asked, struct stage *stage, uint64_t bytes)
{
    struct vs_loop *l = vs_loop_of(request);
    struct data_path *s = l->data;
    struct set_view set;
    struct volume_facts v;
    CHECK_NO_OTHER_LOOP(l->loop);
    sets_view(s->sets, fid->volume_id, &set);
    if (set.role != SET_IN_SYNC || set.count == 0 || !store_volume_facts(s->store, fid->volume_id, &v) || v.no_write != 0 ||
        rejecter_exists_for_puts(l, fid->volume_id) ||
        put_rule_decide(&set, set.replicas != 0 ? set.replicas : v.copies, set.stopped) != PUT_SEND)
        return NULL;
    char key[CLUSTER_KEY_LINE_MAX], target[REPLICA_TARGET_MAX];
    struct replica_body body = {0};
    if (replica_body_init(&body, meta, cluster_key_line(s->cluster_key, key), NULL, 0, 0, 0) != 0)
        return NULL;
    advance_stamps(s, fid->volume_id);
    struct early_send *early = early_send_new(l, fid->volume_id, stage, bytes, set.count);
    struct replica_params terms = {
        .durability = durability_of(s, asked),
        .stamp_ns = early_send_stamp(early),
        .generation = set.generation,
        .explicit_ts = asked->explicit_ts,
        .reserve = asked->reserve,
    };
    struct fan_out_plan plan;
    fan_out_plan(l, set.peers, set.count, bytes, &plan);
    for (uint32_t i = 0; early != NULL && i < set.count; i++) {
        if (plan.head[i] != i)
            continue;
        terms.fan_out = fan_out_recipients(&plan, set.peers, set.count, i);
        size_t n = replica_target(fid, meta, &terms, target);
        replica_call_start_early(early, request, fid->volume_id, set.peers[i], bytes_of(target, n), &body);
    }
    replica_body_release(&body);
    return early;
}
