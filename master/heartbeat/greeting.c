/* Answers to heartbeats: see greeting.h. */
#include "master/heartbeat/greeting.h"

#include <stdio.h>
#include <string.h>

#include "master/group/group.h"
#include "master/leadership.h"
#include "master/master.h"
#include "needle/crc.h"
#include "needle/err.h"
#include "net/grpc/pb_text.h"
#include "net/pb/master.pb-c.h"

int greeting_mandate(const void *arg, struct mandate *out)
{
    const struct master_server *m = arg;

    if (!master_leads(m))
        return DFS_ESTALE;
    return mandate_make(bytes_str(sequencer_cluster_id(m->sequencer)), sequencer_term(m->sequencer), out);
}

void greeting_send(struct master_server *m, struct data_node *n)
{
    const struct group_view *view = group_view(m->group);
    MasterPb__HeartbeatResponse resp = MASTER_PB__HEARTBEAT_RESPONSE__INIT;
    MasterPb__MasterGroup group = MASTER_PB__MASTER_GROUP__INIT;
    char *masters[GROUP_MEMBERS_MAX + 1], shown[MANDATE_TEXT_MAX] = "";
    struct mandate mandate;

    resp.volume_size_limit = m->options.volume_size_limit_bytes;
    resp.takes_updates = true;
    resp.no_legacy_proofs = !m->has_legacy_nodes;
    resp.keeps_sets = n->keeps_sets;
    resp.preallocate = m->options.volume_preallocate;
    resp.leader = master_leads(m) ? m->self_grpc : pb_text(view->leader);
    snprintf(n->issued_key, sizeof n->issued_key, "%s", sequencer_cluster_key(m->sequencer));
    resp.cluster_key = n->issued_key;
    if (master_leads(m) && n->told_cluster) {
        resp.cluster_id = pb_text(sequencer_cluster_id(m->sequencer));
        resp.known_volume_id = sequencer_told_volume_id(m->sequencer);
    }
    if (greeting_mandate(m, &mandate) == 0)
        mandate_format(&mandate, shown);
    group.self = m->self_grpc;
    group.member = view->role == GROUP_LEADER || view->role == GROUP_FOLLOWER;
    group.mandate = shown;
    group.masters = masters;
    for (uint32_t i = 0; i < view->member_count; i++)
        masters[group.n_masters++] = view->members[i].self ? m->self_grpc : pb_text(view->members[i].address);
    if (!group.member && view->leader[0] != '\0') /* its list may be empty, or old */
        masters[group.n_masters++] = resp.leader;
    resp.group = n->claim.to_all ? &group : NULL;
    grpc_call_send(n->stream, &resp.base);
}

bool greeting_redirect(struct master_server *m, struct grpc_call *call)
{
    MasterPb__HeartbeatResponse resp = MASTER_PB__HEARTBEAT_RESPONSE__INIT;

    resp.leader = pb_text(group_view(m->group)->leader);
    if (master_leads(m) || resp.leader[0] == '\0')
        return false;
    grpc_call_send(call, &resp.base);
    return true;
}

static uint32_t add_text(uint32_t crc, const char *s)
{
    return crc32c(crc, s, strlen(s) + 1);
}

uint32_t greeting_digest(const struct master_server *m)
{
    const struct group_view *view = group_view(m->group);
    uint64_t numbers[] = {view->role, master_leads(m) ? sequencer_term(m->sequencer) : 0, m->has_legacy_nodes};
    uint32_t crc = crc32c(0, numbers, sizeof numbers);

    crc = add_text(crc, view->leader);
    crc = add_text(crc, sequencer_cluster_id(m->sequencer));
    for (uint32_t i = 0; i < view->member_count; i++)
        crc = add_text(crc, view->members[i].address);
    return crc;
}
