/* Servers and the cluster: see membership.h. */
#include "master/membership.h"

#include <stdio.h>
#include <string.h>

#include "master/lookup.h"
#include "master/master.h"
#include "net/sys/log.h"

/* ---- its first beat ---- */

/* The state was lost or is an old one.  When we have just begun, or know of no cluster, servers are waited for as after a damage.
 * That time runs from the first one on, and does not begin anew with each that comes, or one that comes and goes would hold up all
 * others for ever. */
static void doubt_state(struct master_server *m, uint32_t known_volume_id)
{
    bool early = !sequencer_settled(m->sequencer) || loop_now_ms(m->loop) - m->start_ms < MASTER_WARM_UP_MS;
    bool is_news = sequencer_doubt(m->sequencer, known_volume_id);

    if (!early || (!is_news && m->topology.nodes_up > 0))
        return;
    m->servers_before = sequencer_servers(m->sequencer);
    m->start_ms = loop_now_ms(m->loop);
}

/* A first start meets empty servers that know of no cluster; all else was there before us. */
static void compare_state(struct master_server *m, const MasterPb__Heartbeat *hb)
{
    bool first = !sequencer_settled(m->sequencer), before_us = !hb->has_no_volumes || hb->max_volume_id != 0;

    for (size_t i = 0; i < hb->n_cluster_ids; i++)
        before_us |= hb->cluster_ids[i][0] != '\0';
    if ((first && before_us) || sequencer_missed_volume(m->sequencer, hb->known_volume_id))
        doubt_state(m, hb->known_volume_id);
}

static void note_refusal(struct data_node *n, uint64_t now_ms, const char *why)
{
    if (strcmp(n->refusal, why) != 0)
        log_error("volume server %s is refused: %s", n->url, why);
    snprintf(n->refusal, sizeof n->refusal, "%s", why);
    n->refused_ms = now_ms;
}

/* A folder of another cluster has other files under our ids. */
static bool refuse_other_cluster(struct master_server *m, struct grpc_call *call, struct data_node *n,
                                 const MasterPb__Heartbeat *hb)
{
    for (size_t i = 0; i < hb->n_cluster_ids; i++) {
        char why[DATA_NODE_REFUSAL_MAX];

        if (hb->cluster_ids[i][0] == '\0' || sequencer_join(m->sequencer, hb->cluster_ids[i]))
            continue;
        snprintf(why, sizeof why,
                 "its folder%s of cluster %.40s, and this master's is %s.  To have it join this one all the same, stop it and "
                 "remove the file 'dfs.cluster' from the folder: volumes whose numbers are taken here stay unused",
                 hb->n_cluster_ids > 1 ? "s hold one" : " is", hb->cluster_ids[i], sequencer_cluster_id(m->sequencer));
        note_refusal(n, loop_now_ms(m->loop), why);
        grpc_call_finish(call, GRPC_FAILED_PRECONDITION, "%s", why);
        return true;
    }
    return false;
}

bool membership_admit(struct master_server *m, struct grpc_call *call, struct data_node *n, const MasterPb__Heartbeat *hb)
{
    if (refuse_other_cluster(m, call, n, hb)) /* its numbers are none of ours */
        return false;
    compare_state(m, hb);
    n->refusal[0] = '\0';
    return true;
}

/* ---- all that it has ---- */

static void take_cluster_ids(struct data_node *n, const MasterPb__Heartbeat *hb)
{
    n->standing = hb->n_cluster_ids > 0 ? STANDING_MEMBER : STANDING_UNKNOWN;
    for (size_t i = 0; i < hb->n_cluster_ids; i++)
        if (hb->cluster_ids[i][0] == '\0') /* another one than ours was refused at the first beat */
            n->standing = STANDING_STRANGER;
}

/* A member has volumes that we never numbered: it was with a master of a later state. */
static void check_numbers(struct master_server *m, const struct data_node *n, const MasterPb__Heartbeat *hb)
{
    uint32_t missed = sequencer_missed_volume(m->sequencer, hb->max_volume_id) ? hb->max_volume_id : 0;

    for (size_t i = 0; i < hb->n_volumes; i++)
        if (hb->volumes[i]->id > missed && sequencer_missed_volume(m->sequencer, hb->volumes[i]->id))
            missed = hb->volumes[i]->id;
    if (n->standing == STANDING_MEMBER && missed != 0)
        doubt_state(m, missed);
    if (hb->max_volume_id != 0)
        sequencer_saw_volume(m->sequencer, hb->max_volume_id);
}

void membership_note(struct master_server *m, struct data_node *n, const MasterPb__Heartbeat *hb)
{
    take_cluster_ids(n, hb);
    check_numbers(m, n, hb);
}

/* ---- what it is told ---- */

static bool is_somebody_away(const struct master_server *m)
{
    uint32_t up = m->topology.nodes_up, before = sequencer_servers(m->sequencer);

    return m->topology.nodes_away > 0 || lookup_starting(m) || (before != SEQUENCER_SERVERS_UNKNOWN && up < before);
}

/* Whether the volumes of folders that name no cluster are ours.  While servers are away that have other volumes of these numbers
 * nobody contradicts, and what was once taken in can never again be told from a copy. */
static bool may_join(const struct master_server *m, const struct data_node *n)
{
    return n->standing == STANDING_MEMBER || n->told_cluster || n->volume_count == 0 || !is_somebody_away(m);
}

void membership_tell(struct master_server *m, struct data_node *n)
{
    uint32_t known = sequencer_told_volume_id(m->sequencer);

    if (n->stream == NULL || n->standing == STANDING_UNKNOWN || n->loading || n->refused.count != 0 ||
        !sequencer_settled(m->sequencer) || (n->told_cluster && n->told_volume_id == known) || !may_join(m, n))
        return;
    n->told_cluster = true;
    n->told_volume_id = known;
    heartbeat_greet(m, n->stream, true);
    n->standing = STANDING_MEMBER; /* from now on: its next full beat may take a while */
}

void membership_tell_all(struct master_server *m)
{
    uint32_t known = sequencer_told_volume_id(m->sequencer);

    if (m->topology.nodes_up > MEMBERSHIP_TOLD_AT_ONCE)
        return;
    for (struct data_node *n = m->topology.nodes; known != m->told_volume_id && n != NULL; n = n->next)
        membership_tell(m, n);
    m->told_volume_id = known;
}

void membership_settle(struct master_server *m, uint64_t now_ms)
{
    if (sequencer_settled(m->sequencer) || now_ms - m->start_ms < MASTER_WARM_UP_MS)
        return;
    if (m->topology.nodes_up > 0)
        sequencer_settle(m->sequencer);
}
