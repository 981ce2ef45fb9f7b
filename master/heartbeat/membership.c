/* Compares a volume server's cluster id, term and volume ids with the master's state. */
#include "master/heartbeat/membership.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "master/heartbeat/admission.h"
#include "master/heartbeat/heartbeat.h"
#include "master/heartbeat/heartbeat_response.h"
#include "master/journals/journals.h"
#include "master/lookup/lookup.h"
#include "master/raft/raft_cluster.h"
#include "master/sets/min_replicas_setting.h"
#include "net/auth/gate.h"
#include "net/sys/log.h"

#define LOST_ENTRIES_LOG_MS 10000u

/* ---- what the server reports ---- */

static void claim_cluster(struct node_claim *c, const char *id)
{
    if (id[0] == '\0' || uuid_continues(c->cluster_id, id))
        return;
    c->was_used_before = true;
    snprintf(c->cluster_id[0] == '\0' || uuid_succeeds(id, c->cluster_id) ? c->cluster_id : c->odd_id, NODE_CLAIM_ID_MAX, "%s", id);
}

static void claim_directories(struct node_claim *c, const MasterPb__Heartbeat *hb)
{
    c->writable_dirs = (uint32_t)min_u64(hb->n_known_directories, DATA_NODE_UUIDS_MAX);
    c->known_directories = c->counted_dirs = 0;
    for (uint32_t i = 0; i < c->writable_dirs; i++) {
        c->known_directories = (uint32_t)max_u64(c->known_directories, hb->known_directories[i]);
        c->counted_dirs += hb->known_directories[i] != 0;
    }
}

static void read_claim(const struct master_node *self, struct node_claim *c, const MasterPb__Heartbeat *hb)
{
    const MasterPb__Leadership *a = hb->leadership;

    for (size_t i = 0; i < hb->n_cluster_ids; i++)
        claim_cluster(c, hb->cluster_ids[i]);
    if (hb->n_cluster_ids > 0) {
        c->several_dirs = hb->n_cluster_ids > 1;
        c->known_volume_id = c->is_keyless ? 0 : hb->known_volume_id;
        if (!c->is_keyless)
            claim_directories(c, hb);
    }
    if (hb->max_volume_id != 0 && (!c->is_keyless || hb->max_volume_id <= KEYLESS_VOLUME_ID_MAX))
        c->max_volume_id = hb->max_volume_id;
    c->was_used_before |= hb->max_volume_id != 0;
    if (a == NULL)
        return;
    claim_cluster(c, a->cluster_id);
    c->term = a->term < FENCING_TOKEN_TERM_MAX && !c->is_keyless ? a->term : 0;
    c->follows_other = a->leader[0] != '\0' && strcmp(a->leader, self->grpc_address) != 0;
}

/* ---- whether it is ours ---- */

/* The state was lost or is outdated.  If we have just started, or know of no cluster, we wait for servers as after a damaged
 * state.  The wait runs from the first server on and does not restart with each one, or a flapping server would block all others
 * for ever. */
static void doubt_state(struct heartbeats *heartbeats, uint32_t known_volume_id)
{
    bool early = !sequencer_settled(heartbeats->sequencer) ||
                 loop_now_ms(heartbeats->loop) - heartbeats->lookups->warm_up_since_ms < MASTER_WARM_UP_MS;

    /* This entry goes first: once the log has the raised ids, nothing shows a later leader that the state was outdated. */
    if (!sequencer_is_unconfirmed(heartbeats->sequencer) || sequencer_missed_volume(heartbeats->sequencer, known_volume_id))
        unseen_volumes_suspect(heartbeats->lookups);
    bool is_news = sequencer_doubt(heartbeats->sequencer, known_volume_id);

    heartbeats->min_replicas->adopted_volumes = true;
    if (!early || (!is_news && heartbeats->topology->nodes_up > 0))
        return;
    heartbeats->lookups->servers_before = sequencer_servers(heartbeats->sequencer);
    heartbeats->lookups->warm_up_since_ms = loop_now_ms(heartbeats->loop);
}

static void doubt_registers(struct journals *journals, const struct data_node *n, const char *what, uint64_t number)
{
    char evidence[REGISTRY_EVIDENCE_MAX];

    snprintf(evidence, sizeof evidence, "volume server %.100s has %s %" PRIu64 " in its file dfs.cluster, which the Raft log lacks",
             n->url, what, number);
    registry_doubt(journals, evidence);
}

/* A higher term base marks all replica sets as unconfirmed and the registers as outdated, in one entry. */
static void record_lost_entries(struct heartbeats *heartbeats, uint64_t term_base, const char *evidence)
{
    static struct log_gate gate;
    uint64_t more;

    if (log_every(&gate, LOST_ENTRIES_LOG_MS, &more))
        log_warning("the Raft log has lost committed entries: %s", evidence);
    registry_doubt(heartbeats->journals, evidence);
    sequencer_saw_term(heartbeats->sequencer, term_base + raft_view(heartbeats->raft)->term + 1);
    doubt_state(heartbeats, 0);
}

void membership_saw_newer_set(struct heartbeats *heartbeats, const struct data_node *n, uint32_t volume_id)
{
    char evidence[REGISTRY_EVIDENCE_MAX];

    snprintf(evidence, sizeof evidence,
             "volume server %.100s has a newer replica set of volume %" PRIu32 " in its file dfs.sets than the Raft log has",
             n->url, volume_id);
    record_lost_entries(heartbeats, raft_cluster_fsm(heartbeats->raft)->ids.term_base, evidence);
}

void membership_check_masters(struct heartbeats *heartbeats)
{
    const struct raft_view *view = raft_view(heartbeats->raft);
    char evidence[REGISTRY_EVIDENCE_MAX];

    if (!master_leads(heartbeats->self) || view->lost_commits_at[0] == '\0' ||
        raft_cluster_fsm(heartbeats->raft)->ids.term_base > view->lost_term_base)
        return;
    snprintf(evidence, sizeof evidence, "master %.100s has committed entries in its file raft/log that the leader lacks",
             view->lost_commits_at);
    record_lost_entries(heartbeats, view->lost_term_base, evidence);
}

/* On a first start all servers are empty and know no cluster; anything else existed before our state. */
static void compare_state(struct heartbeats *heartbeats, const struct data_node *n, const struct node_claim *c)
{
    if (sequencer_missed_volume(heartbeats->sequencer, c->known_volume_id)) {
        doubt_registers(heartbeats->journals, n, "the volume id", c->known_volume_id);
        heartbeats->min_replicas->has_lost_log = true;
    }
    if ((!sequencer_settled(heartbeats->sequencer) && c->was_used_before) ||
        sequencer_missed_volume(heartbeats->sequencer, c->known_volume_id))
        doubt_state(heartbeats, c->known_volume_id);
}

/* A directory of another cluster has other files under our ids. */
static bool accept_cluster(struct heartbeats *heartbeats, const struct node_claim *c, const char *id,
                           char why[DATA_NODE_REJECTION_MAX])
{
    const char *ours = sequencer_cluster_id(heartbeats->sequencer);
    /* If the server follows a live leader, ours is not that cluster's lost state. */
    bool may_ask = (!c->is_keyless && (!master_leads(heartbeats->self) || !c->follows_other)) || strcmp(id, ours) == 0;

    if (id[0] == '\0' || uuid_succeeds(ours, id))
        return true;
    if (uuid_succeeds(id, ours) && !c->is_keyless) {
        snprintf(why, DATA_NODE_REJECTION_MAX,
                 "it belongs to cluster %s, which was recovered from this master's cluster, %s: this master serves again when it "
                 "has joined the recovered cluster",
                 id, ours);
        raft_cluster_superseded(heartbeats->raft);
        return false;
    }
    if (may_ask && sequencer_join(heartbeats->sequencer, id))
        return true;
    snprintf(why, DATA_NODE_REJECTION_MAX,
             "%s to cluster %s, but this master's cluster is %s.  Check its -master and this master's -mdir.  To make it join "
             "this cluster anyway, stop it and remove the file 'dfs.cluster' from the directory: volumes whose ids are "
             "already taken here stay unused",
             c->several_dirs ? "one of its directories belongs" : "its directory belongs", id, ours);
    return false;
}

void membership_reject(const struct loop *loop, struct grpc_call *call, struct data_node *n, const char *why)
{
    if (strcmp(n->rejection, why) != 0)
        log_error("volume server %s is rejected: %s", n->url, why);
    snprintf(n->rejection, sizeof n->rejection, "%s", why);
    n->rejected_ms = loop_now_ms(loop);
    grpc_call_finish(call, GRPC_FAILED_PRECONDITION, "%s", why);
}

static bool judge(struct heartbeats *heartbeats, struct grpc_call *call, struct data_node *n, const struct node_claim *c)
{
    char why[DATA_NODE_REJECTION_MAX];

    if (accept_cluster(heartbeats, c, c->cluster_id, why) && accept_cluster(heartbeats, c, c->odd_id, why)) {
        /* Exceed the term of a lost log, but not that of a live leader, which would do the same in turn. */
        if (master_leads(heartbeats->self) && !c->follows_other && c->term > sequencer_term(heartbeats->sequencer)) {
            doubt_registers(heartbeats->journals, n, "the term", c->term);
            sequencer_saw_term(heartbeats->sequencer, c->term);
        }
        return true;
    }
    membership_reject(heartbeats->loop, call, n, why);
    return false;
}

bool membership_admit(struct heartbeats *heartbeats, struct grpc_call *call, struct data_node *n, const MasterPb__Heartbeat *hb)
{
    struct node_claim c = {.to_all = hb->leadership != NULL,
                           .was_used_before = !hb->has_no_volumes,
                           .is_keyless = gate_admits_keyless() && !gate_call_has_key(heartbeats->gate, call)};

    read_claim(heartbeats->self, &c, hb);
    if (!judge(heartbeats, call, n, &c)) /* its volume ids are not ours */
        return false;
    if (master_leads(heartbeats->self))
        compare_state(heartbeats, n, &c);
    n->claim = c;
    n->rejection[0] = '\0';
    return true;
}

bool membership_review(struct heartbeats *heartbeats, struct data_node *n, const MasterPb__Heartbeat *hb)
{
    bool had_none = n->claim.cluster_id[0] == '\0';

    if (hb != NULL)
        read_claim(heartbeats->self, &n->claim, hb);
    if (!judge(heartbeats, n->stream, n, &n->claim))
        return false;
    if (had_none && n->claim.cluster_id[0] != '\0') /* the leader has taken it in */
        n->membership = MEMBERSHIP_MEMBER;
    return true;
}

/* ---- all that it has ---- */

static void take_cluster_ids(struct data_node *n, const MasterPb__Heartbeat *hb)
{
    n->membership = hb->n_cluster_ids > 0 ? MEMBERSHIP_MEMBER : MEMBERSHIP_UNKNOWN;
    for (size_t i = 0; i < hb->n_cluster_ids; i++)
        if (hb->cluster_ids[i][0] == '\0') /* another one than ours was rejected at the first heartbeat */
            n->membership = MEMBERSHIP_PENDING;
}

static bool is_trusted_member(const struct data_node *n)
{
    return n->membership == MEMBERSHIP_MEMBER && !n->claim.is_keyless;
}

/* A member has volume ids that we never assigned, so it was with a master that had a newer state. */
static void check_numbers(struct heartbeats *heartbeats, const struct data_node *n, const MasterPb__Heartbeat *hb)
{
    uint32_t missed = sequencer_missed_volume(heartbeats->sequencer, hb->max_volume_id) ? hb->max_volume_id : 0;

    for (size_t i = 0; i < hb->n_volumes; i++)
        if (hb->volumes[i]->id > missed && sequencer_missed_volume(heartbeats->sequencer, hb->volumes[i]->id))
            missed = hb->volumes[i]->id;
    if (is_trusted_member(n) && missed != 0)
        doubt_state(heartbeats, missed);
    heartbeats->min_replicas->adopted_volumes |= missed != 0;
    sequencer_saw_volume(heartbeats->sequencer, n->claim.max_volume_id);
}

void membership_note(struct heartbeats *heartbeats, struct data_node *n, const MasterPb__Heartbeat *hb)
{
    take_cluster_ids(n, hb);
    if (master_leads(heartbeats->self))
        check_numbers(heartbeats, n, hb);
}

/* A follower tells the sequencer nothing: the id would pass for one of ours before it was checked. */
void membership_saw_volume(struct heartbeats *heartbeats, struct data_node *n, uint32_t volume_id)
{
    heartbeats->min_replicas->adopted_volumes |= sequencer_missed_volume(heartbeats->sequencer, volume_id);
    if (master_leads(heartbeats->self))
        sequencer_saw_volume(heartbeats->sequencer, volume_id);
    else if (volume_id > n->claim.unheeded_volume_id)
        n->claim.unheeded_volume_id = volume_id;
}

/* ---- taking over ---- */

static void heed_number(struct heartbeats *heartbeats, struct data_node *n, uint32_t volume_id)
{
    if (is_trusted_member(n) && sequencer_missed_volume(heartbeats->sequencer, volume_id))
        doubt_state(heartbeats, volume_id);
    membership_saw_volume(heartbeats, n, volume_id);
}

static void heed_numbers(struct heartbeats *heartbeats, struct data_node *n)
{
    heed_number(heartbeats, n, n->claim.max_volume_id);
    heed_number(heartbeats, n, n->claim.unheeded_volume_id);
    if (n->claim.unheeded_volume_id <= sequencer_max_volume_id(heartbeats->sequencer))
        return;
    for (uint32_t i = 0; i < n->volume_count; i++) /* an outlying id hides the others */
        heed_number(heartbeats, n, n->volumes[i]->id);
}

/* A server that we have seen go down is not waited for, unless it moved to the leader. */
void membership_expect(struct heartbeats *heartbeats)
{
    uint32_t expected = sequencer_servers(heartbeats->sequencer);
    uint64_t now_ms = loop_now_ms(heartbeats->loop);

    for (const struct data_node *n = heartbeats->topology->nodes; n != NULL && expected != SEQUENCER_SERVERS_UNKNOWN; n = n->next)
        if (expected > 0 && n->away && n->claim.to_all && now_ms < n->last_heartbeat_ms + MASTER_FORGET_SERVERS_MS)
            expected--;
    heartbeats->lookups->servers_before = expected > heartbeats->topology->nodes_up ? expected : 0;
}

/* Whether the log names a server that may be on its way from the last leader. */
static bool is_location_missing(struct heartbeats *heartbeats)
{
    const struct fsm *fsm = raft_cluster_fsm(heartbeats->raft);

    for (uint32_t i = 0; i < fsm->location_count; i++) {
        const struct data_node *n = topology_find_node(heartbeats->topology, bytes_str(fsm->locations[i].server));

        if (n == NULL || (!n->up && !n->claim.to_all))
            return true;
    }
    return false;
}

void membership_take_over(struct heartbeats *heartbeats)
{
    for (struct data_node *n = heartbeats->topology->nodes; n != NULL; n = n->next)
        if (n->up)
            compare_state(heartbeats, n, &n->claim);
    for (struct data_node *n = heartbeats->topology->nodes; n != NULL; n = n->next)
        if (n->rejection[0] == '\0')
            heed_numbers(heartbeats, n);
    membership_expect(heartbeats);
    if (heartbeats->topology->nodes_up == 0 ||
        (heartbeats->lookups->servers_before == SEQUENCER_SERVERS_UNKNOWN ? is_location_missing(heartbeats)
                                                                          : heartbeats->lookups->servers_before != 0))
        heartbeats->lookups->warm_up_since_ms = loop_now_ms(heartbeats->loop);
}

/* ---- announcements ---- */

static bool is_somebody_away(const struct heartbeats *heartbeats)
{
    uint32_t up = heartbeats->topology->nodes_up, before = sequencer_servers(heartbeats->sequencer);

    return heartbeats->topology->nodes_away > 0 || lookup_starting(heartbeats->lookups) ||
           (before != SEQUENCER_SERVERS_UNKNOWN && up < before);
}

/* Whether the volumes of directories without a cluster id may be adopted.  Offline servers may have other volumes with these
 * ids, and an adopted volume can never again be told from a replica. */
static bool may_join(const struct heartbeats *heartbeats, const struct data_node *n)
{
    return n->membership == MEMBERSHIP_MEMBER || n->told_cluster || n->volume_count == 0 || !is_somebody_away(heartbeats);
}

void membership_announce(struct heartbeats *heartbeats, struct data_node *n)
{
    uint32_t known = sequencer_told_volume_id(heartbeats->sequencer), directories = heartbeats->lookups->unseen.directories;
    bool is_told = n->told_cluster && n->told_volume_id == known && n->told_directories == directories;

    if (!master_leads(heartbeats->self) || n->stream == NULL || n->membership == MEMBERSHIP_UNKNOWN || n->loading ||
        n->rejected.count != 0 || !sequencer_settled(heartbeats->sequencer) || is_told || !may_join(heartbeats, n))
        return;
    n->told_cluster = true;
    n->told_volume_id = known;
    n->told_directories = directories;
    heartbeat_response_send(heartbeats, n);
    n->membership = MEMBERSHIP_MEMBER; /* from now on: its next full heartbeat may take a while */
}

void membership_announce_all(struct heartbeats *heartbeats)
{
    uint32_t known = sequencer_told_volume_id(heartbeats->sequencer);

    if (heartbeats->topology->nodes_up > MEMBERSHIP_TOLD_AT_ONCE)
        return;
    for (struct data_node *n = heartbeats->topology->nodes; known != heartbeats->told_volume_id && n != NULL; n = n->next)
        membership_announce(heartbeats, n);
    heartbeats->told_volume_id = known;
}

void membership_settle(struct heartbeats *heartbeats, uint64_t now_ms)
{
    if (sequencer_settled(heartbeats->sequencer) || now_ms - heartbeats->lookups->warm_up_since_ms < MASTER_WARM_UP_MS)
        return;
    if (heartbeats->topology->nodes_up > 0)
        sequencer_settle(heartbeats->sequencer);
}
