/* Runs a journal call.  evaluate() looks at the current state and either has the result, or starts one of three waits: for a
 * barrier, for the call's own entry, or for the next poll.  After each wait the call is evaluated from the beginning. */
#include "master/journals/calls.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

#include "master/base/registers.h"
#include "master/journals/attachments.h"
#include "master/journals/free_space.h"
#include "master/journals/journals.h"
#include "master/journals/lease.h"
#include "master/lookup/lookup.h"
#include "master/policy/collection_names.h"
#include "master/policy/derived.h"
#include "master/policy/policy_room.h"
#include "master/raft/members.h"
#include "master/sets/verdict.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/cluster/attachment.h"
#include "net/http/http_util.h"
#include "net/previous_release.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"

#define POLL_MS 20u
/* A call waits this long for the leader to become ready.  That is less than a client waits before it asks another master. */
#define PATIENCE_MS 800u
/* The result of a step that has started a wait. */
#define WAITING 1

static void evaluate(struct journal_call *call);

/* The register that the call names, or NULL. */
static const struct journal_register *register_of(const struct journal_call *call)
{
    const struct journal_register *named = &call->request.reg;

    return named->id != 0 ? fsm_journals_find(registers_of(call->journals->raft), named->id)
                          : fsm_journals_find_name(registers_of(call->journals->raft), named->name);
}

__attribute__((format(printf, 3, 4))) static int fail(struct journal_call *call, int rc, const char *fmt, ...)
{
    va_list ap;

    va_start(ap, fmt);
    vsnprintf(call->response.error, sizeof call->response.error, fmt, ap);
    va_end(ap);
    return rc;
}

static void finish(struct journal_call *call, int rc)
{
    const struct fsm_journals *j = registers_of(call->journals->raft);
    const struct journal_register *reg = call->request.op != REGISTER_LIST ? register_of(call) : NULL;
    struct journal_message *response = &call->response;
    struct journal_view view;

    if (rc == DFS_EEXIST)
        reg = fsm_journals_find_name(j, call->request.reg.name);
    if (reg != NULL && rc != DFS_EUNAVAILABLE) {
        registry_view(call->journals, reg, &view);
        response->reg = view.reg;
        response->report = view.report;
        response->lease_left_ms = max_u64(response->lease_left_ms, view.lease_left_ms);
    }
    memcpy(response->collections.log, j->log_collection, sizeof response->collections.log);
    memcpy(response->collections.data, j->data_collection, sizeof response->collections.data);
    memcpy(response->collections.s3, j->s3_collection, sizeof response->collections.s3);
    memcpy(response->collections.fs, j->fs_collection, sizeof response->collections.fs);
    response->space = journal_free_space(call->journals, &response->reg);
    response->rooms = call->request.rooms;
    journal_measure_rooms(call->journals, &response->reg, &response->rooms);
    response->rc = rc;
    if (rc == 0)
        response->error[0] = '\0';
    call->done(call);
}

/* ---- the three waits ---- */

static void on_barrier(struct sequencer_waiter *w, int rc)
{
    struct journal_call *call = CONTAINER_OF(w, struct journal_call, barrier);
    const struct journal_register *reg = register_of(call);
    struct lease *lease;

    if (rc != 0) {
        finish(call, fail(call, DFS_EUNAVAILABLE, "the masters cannot write their Raft log: %s", dfs_err_text(rc)));
        return;
    }
    lease = reg != NULL && call->takes_proposed != 0 ? registry_lease(call->journals, reg) : NULL;
    if (lease != NULL)
        lease_settle_takes(lease, call->takes_proposed);
    call->synced = true;
    evaluate(call);
}

/* Commits an entry that changes no register.  That proves that this master was still the leader after the call arrived, and that
 * all entries proposed before are applied. */
static int await_barrier(struct journal_call *call)
{
    call->barrier.fn = on_barrier;
    sequencer_wait(call->journals->sequencer, &call->barrier);
    return WAITING;
}

/* Whether the state is known to include every change that was committed before the call arrived.  For a poll it is enough that
 * this held a second ago. */
static bool is_current(const struct journal_call *call)
{
    const struct raft_cluster *raft = call->journals->raft;
    enum register_op op = call->request.op;
    bool is_read = op == REGISTER_GET || op == REGISTER_LIST || op == REGISTER_LIST_KEYS;
    bool needs_no_barrier = raft_view(raft)->member_count == 1 || (is_read && call->request.is_poll);

    return call->synced || (needs_no_barrier && raft_cluster_is_confirmed(raft));
}

static void on_committed(void *arg, int rc, const char *why)
{
    struct journal_call *call = arg;

    if (rc != 0) {
        finish(call, fail(call, DFS_EUNAVAILABLE, "the masters cannot write their Raft log: %s", why));
        return;
    }
    if (call->request.op == REGISTER_REBUILD_BEGIN || call->request.op == REGISTER_REBUILD_END)
        call->journals->on_rebuild(call->journals->arg);
    if (call->request.op == REGISTER_ENABLE || call->request.op == REGISTER_REBUILD_END)
        call->journals->on_names(call->journals->arg); /* they leave for the volume servers before the caller can write */
    call->synced = call->proposed = true;
    evaluate(call);
}

static int await_entry(struct journal_call *call, const struct entry *e)
{
    int rc = call->proposed ? DFS_ESTALE : raft_cluster_propose(call->journals->raft, e, on_committed, call);

    return rc == 0 ? WAITING : fail(call, DFS_EUNAVAILABLE, "the change was not made: %s", dfs_err_text(rc));
}

static int await_commit(struct journal_call *call, const struct journal_change *change)
{
    return await_entry(call, &(struct entry){.op = ENTRY_JOURNAL_CHANGE, .journal_change = *change});
}

/* `why` is the error if the leader does not become ready in time. */
static int await_poll(struct journal_call *call, const char *why)
{
    struct journal_calls *calls = &call->journals->calls;

    if (clock_mono_ms() >= call->give_up_ms || call->journals->self->draining)
        return fail(call, DFS_EUNAVAILABLE, "%s", why);
    if (LIST_EMPTY(&calls->polling))
        loop_timer_set(&calls->timer, POLL_MS);
    LIST_INSERT_HEAD(&calls->polling, call, polling);
    return WAITING;
}

static void on_poll(void *arg)
{
    struct journals *journals = arg;
    struct journal_call *call = LIST_FIRST(&journals->calls.polling), *next;

    LIST_INIT(&journals->calls.polling);
    for (; call != NULL; call = next) {
        next = LIST_NEXT(call, polling);
        evaluate(call);
    }
}

/* ---- changes ---- */

/* A deposed leader may have missed changes, so a rejection that follows from the state needs a current one. */
static int reject(struct journal_call *call, int rc)
{
    const struct journal_register *reg = register_of(call);

    if (!is_current(call))
        return await_barrier(call);
    switch (rc) {
    case DFS_ELOADING:
        return fail(call, rc,
                    registers_of(call->journals->raft)->rebuilding
                        ? "the masters' list of disks and partitions is being rebuilt; if that was interrupted, run "
                          "`dfs journal rebuild` again"
                        : "the masters' state was lost or is outdated, so their list of disks and partitions must be "
                          "rebuilt: run `dfs journal rebuild`");
    case DFS_ENOTFOUND:
        return fail(call, rc, "there is no such journal");
    case DFS_EEXIST:
        return fail(call, rc, "the name '%s' is in use", call->request.reg.name);
    case DFS_ETOOBIG:
        return fail(call, rc, "the cluster has %u journals, which is the limit", FSM_JOURNALS_MAX);
    default:
        if (call->request.op == REGISTER_REBUILD_PUT || call->request.op == REGISTER_REBUILD_END)
            return fail(call, rc, "the rebuild has ended or was superseded: run `dfs journal rebuild` again");
        if (reg == NULL)
            return fail(call, rc, "the journal has been removed, or journals are not enabled");
        return fail(call, rc, "the journal has changed: it is at epoch %" PRIu64 " and version %" PRIu64 ", and %s%s", reg->epoch,
                    reg->version, reg->holder != 0 ? "is held by " : "has no holder", reg->address);
    }
}

static struct journal_change change_of(const struct journal_call *call, enum journal_action action)
{
    const struct journal_message *request = &call->request;
    struct journal_change change = {.action = action,
                                    .reg = request->reg,
                                    .release = request->release,
                                    .drop_name = request->drop_name,
                                    .keeps_rate = request->keeps_rate,
                                    .keeps_iops = request->keeps_iops};

    change.reg.attachment.serial = 0; /* only the leader computes an attachment */
    if (!collection_is_derived(change.reg.collection))
        change.reg.collection[0] = '\0';
    if (change.reg.plans.count == 0)
        change.reg.plans = (struct plan_summary){0};
    return change;
}

static int make_change(struct journal_call *call, const struct journal_change *change)
{
    int rc = fsm_journals_check(registers_of(call->journals->raft), change);

    if (rc == DFS_EAGAIN)
        return await_commit(call, change);
    if (rc != 0)
        return reject(call, rc);
    return is_current(call) ? 0 : await_barrier(call);
}

static int run_change(struct journal_call *call, enum journal_action action)
{
    struct journal_change change = change_of(call, action);

    return make_change(call, &change);
}

/* ---- enabling and rebuilding ---- */

/* Returns 0 unless the cluster has no file systems yet, and still runs a volume server of SeaweedFS.  A keyless server
 * does not count, or anyone could keep the cluster from having file systems. */
static int reject_nodes_without_file_systems(struct journal_call *call)
{
    if (registers_of(call->journals->raft)->fs_collection[0] != '\0')
        return 0;
    TOPOLOGY_FOREACH_NODE (n, call->journals->topology)
        if (n->up && !n->keeps_sets && !n->claim.is_keyless)
            return fail(call, DFS_EUNSUPPORTED,
                        "the volume server %.100s runs SeaweedFS, which has no file systems: upgrade all volume servers first",
                        n->url);
    return 0;
}

/* A content collection gets its name only when its service is first used, so that until then a user may create a collection "s3"
 * or "fs". */
static bool needs_content_name(const struct journal_call *call)
{
    const struct fsm_journals *j = registers_of(call->journals->raft);
    enum journal_kind kind = call->request.reg.kind;

    return call->request.op == REGISTER_ENABLE && journal_kind_is_map(kind) &&
           (kind == JOURNAL_KIND_FS ? j->fs_collection : j->s3_collection)[0] == '\0';
}

/* A log that has not seen the whole life of its cluster learns of earlier journals only from the volume servers.  Returns one that
 * the log knows and that is offline, or NULL. */
static const char *server_that_may_have_journals(const struct journal_call *call)
{
    struct journals *journals = call->journals;
    const struct fsm *state = raft_cluster_fsm(journals->raft);

    if (fsm_journals_enabled(&state->journals) || state->journals.searched || !sequencer_is_unconfirmed(journals->sequencer))
        return NULL;
    for (const struct fsm_location *l = state->locations; l < state->locations + state->location_count; l++) {
        const struct data_node *n = topology_node_at(journals->topology, bytes_str(l->server));

        if (l->use == LOCATION_IN_USE && (n == NULL || !n->up))
            return l->server;
    }
    return NULL;
}

/* Proposes the change that enables journals.  The names are the caller's, the earlier ones for a rebuild, or new ones. */
static int enable(struct journal_call *call, enum journal_action action)
{
    struct journals *journals = call->journals;
    struct journal_collections names = call->request.collections;
    struct journal_change change = {.action = action};
    const char *offline = action == JOURNAL_ENABLE ? server_that_may_have_journals(call) : NULL;
    bool is_for_fs = call->request.reg.kind == JOURNAL_KIND_FS;

    if (lookup_may_miss(journals->lookups))
        return await_poll(call, "not all volume servers have reported their volumes yet: try again");
    if (offline != NULL)
        return fail(call, DFS_EUNAVAILABLE,
                    "the volume server %.100s is offline, and may have disks or partitions that the masters do not know: start "
                    "or drain it",
                    offline);
    if (is_for_fs && reject_nodes_without_file_systems(call) != 0)
        return DFS_EUNSUPPORTED;
    if (action == JOURNAL_ENABLE)
        collection_names_choose(journals->policies, &names);
    else if (names.log[0] == '\0')
        collection_names_find(journals->policies, &names);
    memcpy(change.log_collection, names.log, sizeof change.log_collection);
    memcpy(change.data_collection, names.data, sizeof change.data_collection);
    if (needs_content_name(call))
        collection_names_choose_content(journals->policies, is_for_fs ? "fs" : "s3",
                                        is_for_fs ? change.fs_collection : change.s3_collection);
    return make_change(call, &change);
}

static int run_enable(struct journal_call *call)
{
    const struct fsm_journals *j = registers_of(call->journals->raft);

    if (!fsm_journals_enabled(j) || needs_content_name(call))
        return enable(call, JOURNAL_ENABLE);
    if (call->proposed)
        log_info("journals (for the gateways) are enabled, and use the collections '%s' and '%s'", j->log_collection,
                 j->data_collection);
    if (call->proposed && call->request.reg.kind == JOURNAL_KIND_MAP)
        log_info("the content of S3 objects goes to the collection '%s'", j->s3_collection);
    if (call->proposed && call->request.reg.kind == JOURNAL_KIND_FS)
        log_info("the content of file systems goes to the collection '%s'", j->fs_collection);
    return 0;
}

static int run_rebuild_put(struct journal_call *call)
{
    struct journal_change change = change_of(call, JOURNAL_REBUILD_PUT);

    if (change.reg.kind == JOURNAL_KIND_MAP)
        memcpy(change.s3_collection, call->request.collections.s3, sizeof change.s3_collection);
    if (change.reg.kind == JOURNAL_KIND_FS)
        memcpy(change.fs_collection, call->request.collections.fs, sizeof change.fs_collection);
    return make_change(call, &change);
}

static int run_rebuild_begin(struct journal_call *call)
{
    bool enabled = fsm_journals_enabled(registers_of(call->journals->raft));
    int rc = enabled ? run_change(call, JOURNAL_REBUILD_BEGIN) : enable(call, JOURNAL_REBUILD_BEGIN);

    if (rc != 0)
        return rc;
    call->response.lease_left_ms = registry_longest_lease_ms(call->journals, call->request.force);
    if (call->response.lease_left_ms == 0)
        return 0;
    return fail(call, DFS_EBUSY, "a gateway may hold a lease for another %" PRIu64 " s",
                (call->response.lease_left_ms + 999) / 1000);
}

/* ---- leases ---- */

/* A holder that knows a later epoch or version than its register proves that the Raft log has lost entries. */
static bool holder_is_ahead(const struct journal_call *call)
{
    const struct journal_register *have = register_of(call), *claim = &call->request.reg;

    if (have == NULL)
        return false;
    return claim->epoch > have->epoch || (call->request.op != REGISTER_RENEW && claim->epoch == have->epoch &&
                                          claim->holder == have->holder && claim->version > have->version);
}

/* Returns 0 unless the call of a holder shows that the registers are outdated. */
static int check_holder(struct journal_call *call)
{
    if (!fsm_journals_enabled(registers_of(call->journals->raft)))
        return reject(call, DFS_ELOADING);
    if (!holder_is_ahead(call))
        return 0;
    if (is_current(call)) {
        char evidence[REGISTRY_EVIDENCE_MAX];

        snprintf(evidence, sizeof evidence, "a gateway knows a later state of its journal '%.100s' than the masters do",
                 register_of(call)->name);
        registry_doubt(call->journals, evidence);
    }
    return reject(call, DFS_ELOADING);
}

static int out_of_memory(struct journal_call *call)
{
    return fail(call, DFS_EUNAVAILABLE, "the master is out of memory");
}

static int grant_lease(struct journal_call *call, const struct journal_register *reg, struct lease *lease)
{
    struct journals *journals = call->journals;
    uint64_t now_ms = clock_mono_ms(); /* the loop's time may be from before the holder sent the call */
    int rc = lease_renew(lease, reg, raft_cluster_is_confirmed(journals->raft), now_ms);

    if (rc == DFS_EAGAIN)
        return await_poll(call, "a majority of the masters has not confirmed this leader: try again");
    if (rc == 0) {
        journals->registry.renewed_ms = now_ms;
        return 0;
    }
    if (!call->synced && lease->takes_settled < lease->takes_proposed) {
        call->takes_proposed = lease->takes_proposed;
        return await_barrier(call);
    }
    return fail(call, rc, "another process is taking the journal over");
}

/* An excluded gateway gets no lease on a partition, so the one that it has ends as if it had died. */
static int reject_if_excluded(struct journal_call *call, const struct journal_register *reg, const char *address)
{
    struct verdict v;

    if (verdict_admits_holder(call->journals->controller, reg->kind, address, call->request.report.common.gateways,
                              call->response.excluded_gateways))
        return 0;
    return fail(call, DFS_EBUSY, "the node of this gateway is excluded, because %s",
                verdict_on_gateway(call->journals->controller, address, &v) ? v.evidence : "it was faulty a moment ago");
}

static int run_renew(struct journal_call *call)
{
    const struct journal_register *reg = register_of(call);
    struct lease *lease;
    int rc = check_holder(call);

    if (rc != 0)
        return rc;
    if (reg == NULL || reg->epoch != call->request.reg.epoch || reg->holder != call->request.reg.holder)
        return reject(call, DFS_ESTALE);
    if (reject_if_excluded(call, reg, reg->address) != 0)
        return DFS_EBUSY;
    lease = registry_lease(call->journals, reg);
    if (lease == NULL)
        return out_of_memory(call);
    if (lease_is_abandoned(lease, &call->request.gateway, clock_mono_ms()))
        return fail(call, DFS_EBUSY, "the disk's relay has turned to another gateway");
    rc = grant_lease(call, reg, lease);
    if (rc != 0)
        return rc;
    lease_note_client(lease, &call->request.gateway);
    attachments_note_clients(call, reg);
    verdict_list_excluded_servers(call->journals->controller, call->response.excluded_servers);
    call->response.id_recall = verdict_id_recall(call->journals->controller);
    lease->report = call->request.report;
    lease->report_ms = clock_mono_ms();
    lease->report_version = reg->version;
    call->response.request_count = lease_take_requests(lease, lease->report_ms, call->response.requests);
    return 0;
}

static int run_take(struct journal_call *call)
{
    struct journal_change change = change_of(call, JOURNAL_TAKE);
    const struct journal_register *reg = register_of(call);
    struct lease *lease;
    int rc = fsm_journals_check(registers_of(call->journals->raft), &change);

    if (!call->synced) /* the volume servers may have shown that the log is outdated */
        return await_barrier(call);
    if (rc != 0 && rc != DFS_EAGAIN)
        return reject(call, rc);
    if (reject_if_excluded(call, reg, change.reg.address) != 0)
        return DFS_EBUSY;
    lease = registry_lease(call->journals, reg);
    if (lease == NULL)
        return out_of_memory(call);
    attachments_note_clients(call, reg); /* also after the commit, which gives a new client its role */
    if (rc == 0)
        return grant_lease(call, reg, lease);
    rc = attachments_check_take(call, reg, lease, &change.reg.attachment);
    if (rc != 0)
        return rc;
    if (lease_begin_take(lease, reg, change.reg.holder, call->request.force, clock_mono_ms()) == 0)
        return await_commit(call, &change);
    if (call->request.attachment == ATTACHMENT_RECONNECT && !name_is_direct_client(&call->request.gateway))
        lease_note_move(lease, &call->request.gateway, clock_mono_ms());
    return fail(call, DFS_EBUSY, "the journal is held by %s", reg->address);
}

static int run_commit(struct journal_call *call)
{
    int rc = check_holder(call);

    if (rc == 0 && call->request.release && !call->proposed)
        attachments_note_release(call, register_of(call));
    return rc != 0 ? rc : run_change(call, JOURNAL_COMMIT);
}

static int run_rename(struct journal_call *call)
{
    int rc = call->request.reg.id != 0 ? check_holder(call) : 0;

    if (rc != 0)
        return rc;
    if (call->request.reg.id == 0 && register_of(call) != NULL)
        return reject(call, DFS_EEXIST);
    return call->request.reg.id != 0 ? run_change(call, JOURNAL_RENAME) : 0;
}

/* The caller cannot tell its own change from another one, and need not: it looks at the register, and decides again. */
static int run_attach(struct journal_call *call)
{
    struct journal_change change = {.action = JOURNAL_ATTACH};
    const struct journal_register *reg = register_of(call);
    int rc = 0;

    if (reg == NULL)
        return reject(call, DFS_ENOTFOUND);
    if (call->proposed || reg->attachment.serial != call->request.reg.attachment.serial)
        return call->proposed && attachments_show_effect(call, reg) ? 0 : reject(call, DFS_ESTALE);
    if (!is_current(call))
        return await_barrier(call);
    rc = attachments_next_change(call, reg, &change.reg);
    return rc != 0 ? rc : await_commit(call, &change);
}

static int run_limit(struct journal_call *call)
{
    return run_change(call, JOURNAL_LIMIT);
}

static int run_request(struct journal_call *call)
{
    const struct journal_register *reg = register_of(call);
    struct lease *lease;

    if (reg == NULL)
        return reject(call, DFS_ENOTFOUND);
    lease = registry_lease(call->journals, reg);
    if (lease != NULL && reg->holder != 0)
        lease_add_request(lease, &call->request.requests[0], clock_mono_ms());
    return 0;
}

/* ---- reads ---- */

static int run_get(struct journal_call *call)
{
    /* Gateways and commands ask for this partition first, so they all learn why it cannot be created. */
    if (register_of(call) == NULL && strcmp(call->request.reg.name, "fs/0") == 0 && reject_nodes_without_file_systems(call) != 0)
        return DFS_EUNSUPPORTED;
    if (register_of(call) == NULL) /* a rebuild may yet find it */
        return reject(call, registers_of(call->journals->raft)->rebuilding ? DFS_ELOADING : DFS_ENOTFOUND);
    attachments_note_clients(call, register_of(call));
    return is_current(call) ? 0 : await_barrier(call);
}

static int run_list(struct journal_call *call)
{
    const struct fsm_journals *j = registers_of(call->journals->raft);
    struct journal_message *response = &call->response;
    uint64_t after = call->request.reg.id;
    struct journal_view view;

    if (!is_current(call))
        return await_barrier(call);
    for (uint32_t i = fsm_journals_position(j, after); i < j->count && response->page_count < REGISTER_PAGE_MAX; i++) {
        if (j->all[i].reg.id == after)
            continue;
        registry_view(call->journals, &j->all[i].reg, &view);
        response->page[response->page_count++] = view.reg;
    }
    return 0;
}

static int run_reclaim(struct journal_call *call)
{
    const char *base = registers_of(call->journals->raft)->fs_collection;
    const char *named = call->request.collection;

    policy_room_reclaim(call->journals->policies, collection_has_base(named, base) ? named : base, call->request.wanted_bytes);
    return 0;
}

/* A deposed leader may not know a new policy. */
static int run_choose(struct journal_call *call)
{
    enum collection_role role = collection_role_for(call->request.reg.kind);
    int rc = derived_check_choice(call->journals->policies, role, call->request.collection, call->response.error,
                                  sizeof call->response.error);

    return rc == 0 || is_current(call) ? rc : await_barrier(call);
}

/* ---- keys ---- */

static const struct disk_keys *keys_of(const struct journal_call *call)
{
    return &raft_cluster_fsm(call->journals->raft)->disk_keys;
}

static int change_key(struct journal_call *call, enum entry_op op)
{
    bool adds = op == ENTRY_ADD_DISK_KEY;

    if ((disk_keys_find(keys_of(call), call->request.key.id) != NULL) == adds)
        return is_current(call) ? 0 : await_barrier(call);
    if (adds && keys_of(call)->count == DISK_KEYS_MAX)
        return fail(call, DFS_ETOOBIG, "the cluster has %u keys for disks, which is the limit", DISK_KEYS_MAX);
    return await_entry(call, &(struct entry){.op = op, .disk_key = call->request.key});
}

static int run_list_keys(struct journal_call *call)
{
    const struct disk_keys *keys = keys_of(call);
    uint64_t after = call->request.key.id;
    uint32_t at = disk_keys_position(keys, after) + (disk_keys_find(keys, after) != NULL);

    if (!is_current(call))
        return await_barrier(call);
    call->response.keys_version = keys->version;
    gateway_list_addresses(&call->journals->registry.gateways, clock_mono_ms(), call->response.nbd_gateways);
    if (at < keys->count && call->request.keys_version != keys->version) {
        call->response.keys = &keys->all[at];
        call->response.key_count = (uint32_t)min_u64(keys->count - at, REGISTER_KEYS_PAGE_MAX);
    }
    return 0;
}

/* ---- every call ---- */

static bool is_collection_name(const char *name)
{
    return name[0] != '\0' && name_is_safe(bytes_str(name));
}

/* What the request lacks, or NULL. */
static const char *missing_parameter(const struct journal_message *request)
{
    const struct journal_register *reg = &request->reg;
    const struct journal_collections *names = &request->collections;
    bool has_content = reg->kind != 0 && (uint32_t)reg->kind <= UINT8_MAX && reg->root.volume_id != 0;
    bool has_lease = reg->lease_ms >= JOURNAL_LEASE_MIN_MS && reg->lease_ms <= JOURNAL_LEASE_MAX_MS;

    switch (request->op) {
    case REGISTER_ENABLE:
    case REGISTER_LIST:
    case REGISTER_REBUILD_END:
    case REGISTER_LIST_KEYS:
        return NULL;
    case REGISTER_ADD_KEY:
        return disk_key_is_valid(&request->key) ? NULL : "key.id, key.disks, and a key.secret of 64 hexadecimal digits";
    case REGISTER_REMOVE_KEY:
        return request->key.id != 0 ? NULL : "key.id";
    case REGISTER_GET:
        return reg->id != 0 || reg->name[0] != '\0' ? NULL : "id or name";
    case REGISTER_CREATE:
        return reg->id != 0 && reg->name[0] != '\0' && has_content ? NULL : "id, name, kind and root";
    case REGISTER_TAKE:
        if (!attachments_request_is_valid(request))
            return "a valid attachment and gateway, or none";
        return reg->id != 0 && reg->holder != 0 && has_lease ? NULL : "id, holder, and a leaseMs from 2000 to 300000";
    case REGISTER_RENEW:
        return reg->id != 0 && reg->holder != 0 ? NULL : "id and holder";
    case REGISTER_COMMIT:
        return reg->id != 0 && reg->holder != 0 && reg->root.volume_id != 0 ? NULL : "id, holder and root";
    case REGISTER_RENAME:
        return reg->name[0] != '\0' && (reg->id == 0 || (reg->holder != 0 && reg->root.volume_id != 0))
                   ? NULL
                   : "name, and with an id also holder and root";
    case REGISTER_LIMIT:
    case PREVIOUS_RELEASE_REGISTER_PLAN:
    case REGISTER_REMOVE:
        return reg->id != 0 ? NULL : "id";
    case REGISTER_ATTACH:
        return reg->id != 0 && attachments_request_is_valid(request) ? NULL : "id, attachment and gateway";
    case REGISTER_RECLAIM:
        return request->wanted_bytes != 0 ? NULL : "wantedBytes";
    case REGISTER_CHOOSE:
        return reg->kind == JOURNAL_KIND_DISK || journal_kind_is_map(reg->kind) ? NULL : "kind";
    case REGISTER_ANNOUNCE:
        return request->gateway.id != 0 && request->gateway.text[0] != '\0' ? NULL : "gatewayId and gateway";
    case REGISTER_REQUEST:
        return reg->id != 0 && request->request_count != 0 ? NULL : "id and request.kind";
    case REGISTER_REBUILD_BEGIN:
        if (names->log[0] == '\0' && names->data[0] == '\0')
            return NULL;
        return is_collection_name(names->log) && is_collection_name(names->data) && strcmp(names->log, names->data) != 0
                   ? NULL
                   : "two different collection names, or none";
    case REGISTER_REBUILD_PUT:
        if (names->s3[0] != '\0' && !is_collection_name(names->s3))
            return "a valid collections.s3, or none";
        if (names->fs[0] != '\0' && !is_collection_name(names->fs))
            return "a valid collections.fs, or none";
        return reg->id != 0 && has_content && (reg->holder == 0 || has_lease) ? NULL : "id, kind and root";
    }
    return "op";
}

/* Only the volume servers can show that the Raft log is outdated, or that an empty one has lost journals. */
static bool awaits_volume_servers(const struct journal_call *call)
{
    const struct journals *journals = call->journals;
    const struct fsm *state = raft_cluster_fsm(journals->raft);

    if (call->request.op == REGISTER_RENEW)
        return false;
    if (journals->topology->nodes_up == 0 && lookup_starting(journals->lookups))
        return true;
    return !fsm_journals_enabled(&state->journals) && sequencer_is_unconfirmed(journals->sequencer) &&
           lookup_may_miss(journals->lookups);
}

static bool works_during_rebuild(const struct journal_call *call)
{
    enum register_op op = call->request.op;

    if (op == REGISTER_GET || op == REGISTER_LIST)
        return registers_of(call->journals->raft)->rebuilding;
    if (op == REGISTER_ADD_KEY || op == REGISTER_REMOVE_KEY || op == REGISTER_LIST_KEYS)
        return true;
    return op == REGISTER_REBUILD_BEGIN || op == REGISTER_REBUILD_PUT || op == REGISTER_REBUILD_END;
}

static int step(struct journal_call *call)
{
    struct journals *journals = call->journals;

    if (!master_leads(journals->self) || journals->self->draining)
        return fail(call, DFS_EUNAVAILABLE, "this master is no longer the leader, or is stopping");
    if (call->request.op == REGISTER_ANNOUNCE) {
        attachments_announce(call);
        call->response.keys_version = keys_of(call)->version;
        return 0;
    }
    if (awaits_volume_servers(call))
        return await_poll(call, "the master has just started, and waits for the volume servers: try again");
    if (!works_during_rebuild(call) && registry_needs_rebuild(journals))
        return reject(call, DFS_ELOADING);
    switch (call->request.op) {
    case REGISTER_ENABLE:
        return run_enable(call);
    case REGISTER_GET:
        return run_get(call);
    case REGISTER_LIST:
        return run_list(call);
    case REGISTER_CREATE:
        return run_change(call, JOURNAL_CREATE);
    case REGISTER_TAKE:
        return run_take(call);
    case REGISTER_RENEW:
        return run_renew(call);
    case REGISTER_COMMIT:
        return run_commit(call);
    case REGISTER_REMOVE:
        return run_change(call, JOURNAL_REMOVE);
    case REGISTER_REQUEST:
        return run_request(call);
    case REGISTER_ATTACH:
        return run_attach(call);
    case REGISTER_ANNOUNCE:
        break;
    case REGISTER_REBUILD_BEGIN:
        return run_rebuild_begin(call);
    case REGISTER_REBUILD_PUT:
        return run_rebuild_put(call);
    case REGISTER_REBUILD_END:
        return run_change(call, JOURNAL_REBUILD_END);
    case REGISTER_RENAME:
        return run_rename(call);
    case REGISTER_LIMIT:
        return run_limit(call);
    case REGISTER_RECLAIM:
        return run_reclaim(call);
    case REGISTER_CHOOSE:
        return run_choose(call);
    case REGISTER_ADD_KEY:
        return change_key(call, ENTRY_ADD_DISK_KEY);
    case REGISTER_REMOVE_KEY:
        return change_key(call, ENTRY_REMOVE_DISK_KEY);
    case REGISTER_LIST_KEYS:
        return run_list_keys(call);
    case PREVIOUS_RELEASE_REGISTER_PLAN:
        return 0;
    }
    return DFS_EINVAL;
}

static void evaluate(struct journal_call *call)
{
    int rc = step(call);

    if (rc != WAITING)
        finish(call, rc);
}

void journal_call_run(struct journals *journals, struct journal_call *call)
{
    const char *missing = missing_parameter(&call->request);

    CHECK(call->request.op != REGISTER_LIST || call->response.page != NULL);
    call->journals = journals;
    call->give_up_ms = clock_mono_ms() + PATIENCE_MS;
    if (missing == NULL) {
        evaluate(call);
        return;
    }
    call->response.rc = fail(call, DFS_EINVAL, "this call needs %s", missing);
    call->done(call);
}

void journal_calls_init(struct journals *journals)
{
    loop_timer_init(&journals->calls.timer, journals->loop, on_poll, journals);
}

void journal_calls_stop(struct journals *journals)
{
    CHECK(journals->self->draining);
    on_poll(journals);
    loop_timer_release(&journals->calls.timer);
}
