/* Builds and sends the responses to heartbeats. */
#include "master/heartbeat/heartbeat_response.h"

#include <stdio.h>
#include <string.h>

#include "master/master.h"
#include "master/raft/raft_cluster.h"
#include "needle/crc.h"
#include "needle/err.h"
#include "net/grpc/pb_text.h"
#include "net/pb/master.pb-c.h"
#include "net/previous_release.h"

int master_fencing_token(const void *arg, struct fencing_token *out)
{
    const struct master_server *m = arg;

    if (!master_leads(m))
        return DFS_ESTALE;
    return fencing_token_make(bytes_str(sequencer_cluster_id(m->sequencer)), sequencer_term(m->sequencer), out);
}

/* Volume servers keep the names permanently, so they hear none that may yet turn out to be a user's. */
static const struct fsm_journals *announced_journals(const struct master_server *m)
{
    static const struct fsm_journals none;
    const struct fsm_journals *journals = &raft_cluster_fsm(m->raft)->journals;

    return journals->tentative ? &none : journals;
}

void heartbeat_response_send(struct master_server *m, struct data_node *n)
{
    const struct raft_view *view = raft_view(m->raft);
    MasterPb__HeartbeatResponse resp = MASTER_PB__HEARTBEAT_RESPONSE__INIT;
    MasterPb__RaftCluster raft = MASTER_PB__RAFT_CLUSTER__INIT;
    char *masters[RAFT_MEMBERS_MAX + 1], shown[FENCING_TOKEN_TEXT_MAX] = "";
    struct fencing_token fencing_token;

    resp.volume_size_limit = m->options.volume_size_limit_bytes;
    resp.takes_updates = true;
    PREVIOUS_RELEASE_FILL_GREETING(&resp);
    resp.keeps_sets = n->keeps_sets;
    resp.follows_directories = true;
    resp.preallocate = m->options.volume_preallocate;
    resp.log_collection = pb_text(announced_journals(m)->log_collection);
    resp.data_collection = pb_text(announced_journals(m)->data_collection);
    resp.s3_collection = pb_text(announced_journals(m)->s3_collection);
    resp.fs_collection = pb_text(announced_journals(m)->fs_collection);
    resp.leader = master_leads(m) ? m->self_grpc : pb_text(view->leader);
    snprintf(n->issued_key, sizeof n->issued_key, "%s", sequencer_cluster_key(m->sequencer));
    resp.cluster_key = n->issued_key;
    if (master_leads(m) && n->told_cluster) {
        resp.cluster_id = pb_text(sequencer_cluster_id(m->sequencer));
        resp.known_volume_id = sequencer_told_volume_id(m->sequencer);
        resp.known_directories = m->unseen.directories;
    }
    if (master_fencing_token(m, &fencing_token) == 0)
        fencing_token_format(&fencing_token, shown);
    raft.self = m->self_grpc;
    raft.member = view->role == MASTER_LEADER || view->role == MASTER_FOLLOWER;
    raft.fencing_token = shown;
    raft.masters = masters;
    for (uint32_t i = 0; i < view->member_count; i++)
        masters[raft.n_masters++] = view->members[i].self ? m->self_grpc : pb_text(view->members[i].address);
    if (!raft.member && view->leader[0] != '\0') /* its list may be empty, or old */
        masters[raft.n_masters++] = resp.leader;
    resp.raft_cluster = n->claim.to_all ? &raft : NULL;
    resp.collection_limits = m->policies.limits.all;
    resp.n_collection_limits = m->policies.limits.count;
    grpc_call_send(n->stream, &resp.base);
}

bool heartbeat_response_redirect(struct master_server *m, struct grpc_call *call)
{
    MasterPb__HeartbeatResponse resp = MASTER_PB__HEARTBEAT_RESPONSE__INIT;

    resp.leader = pb_text(raft_view(m->raft)->leader);
    if (master_leads(m) || resp.leader[0] == '\0')
        return false;
    grpc_call_send(call, &resp.base);
    return true;
}

static uint32_t add_text(uint32_t crc, const char *s)
{
    return crc32c(crc, s, strlen(s) + 1);
}

uint32_t heartbeat_response_digest(const struct master_server *m)
{
    const struct raft_view *view = raft_view(m->raft);
    uint64_t numbers[] = {view->role, master_leads(m) ? sequencer_term(m->sequencer) : 0, m->policies.limits.digest};
    uint32_t crc = crc32c(0, numbers, sizeof numbers);

    crc = add_text(crc, view->leader);
    crc = add_text(crc, announced_journals(m)->log_collection);
    crc = add_text(crc, announced_journals(m)->data_collection);
    crc = add_text(crc, announced_journals(m)->s3_collection);
    crc = add_text(crc, announced_journals(m)->fs_collection);
    crc = add_text(crc, sequencer_cluster_id(m->sequencer));
    for (uint32_t i = 0; i < view->member_count; i++)
        crc = add_text(crc, view->members[i].address);
    return crc;
}
