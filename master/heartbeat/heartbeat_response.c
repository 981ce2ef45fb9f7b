/* Builds and sends the responses to heartbeats. */
#include "master/heartbeat/heartbeat_response.h"

#include <stdio.h>
#include <string.h>

#include "master/base/sequencer.h"
#include "master/heartbeat/heartbeat.h"
#include "master/lookup/lookup.h"
#include "master/policy/policy.h"
#include "master/raft/raft_cluster.h"
#include "needle/crc.h"
#include "needle/err.h"
#include "net/grpc/pb_text.h"
#include "net/pb/master.pb-c.h"

/* Volume servers keep the names permanently, so they hear none that may yet turn out to be a user's. */
static const struct fsm_journals *announced_journals(const struct raft_cluster *raft)
{
    static const struct fsm_journals none;
    const struct fsm_journals *journals = &raft_cluster_fsm(raft)->journals;

    return journals->tentative ? &none : journals;
}

void heartbeat_response_send(struct heartbeats *heartbeats, struct data_node *n)
{
    const struct raft_view *view = raft_view(heartbeats->raft);
    MasterPb__HeartbeatResponse resp = MASTER_PB__HEARTBEAT_RESPONSE__INIT;
    MasterPb__RaftCluster raft = MASTER_PB__RAFT_CLUSTER__INIT;
    char *masters[RAFT_MEMBERS_MAX + 1], shown[FENCING_TOKEN_TEXT_MAX] = "";
    struct fencing_token fencing_token;

    resp.volume_size_limit = heartbeats->self->options.volume_size_limit_bytes;
    resp.takes_updates = true;
    resp.keeps_sets = n->keeps_sets;
    resp.follows_directories = true;
    resp.preallocate = heartbeats->self->options.volume_preallocate;
    resp.log_collection = pb_text(announced_journals(heartbeats->raft)->log_collection);
    resp.data_collection = pb_text(announced_journals(heartbeats->raft)->data_collection);
    resp.s3_collection = pb_text(announced_journals(heartbeats->raft)->s3_collection);
    resp.fs_collection = pb_text(announced_journals(heartbeats->raft)->fs_collection);
    resp.leader = master_leads(heartbeats->self) ? heartbeats->self->grpc_address : pb_text(view->leader);
    snprintf(n->issued_key, sizeof n->issued_key, "%s", sequencer_cluster_key(heartbeats->sequencer));
    resp.cluster_key = n->issued_key;
    if (master_leads(heartbeats->self) && n->told_cluster) {
        resp.cluster_id = pb_text(sequencer_cluster_id(heartbeats->sequencer));
        resp.known_volume_id = sequencer_told_volume_id(heartbeats->sequencer);
        resp.known_directories = heartbeats->lookups->unseen.directories;
    }
    if (master_fencing_token(heartbeats->self, &fencing_token) == 0)
        fencing_token_format(&fencing_token, shown);
    raft.self = heartbeats->self->grpc_address;
    raft.member = view->role == MASTER_LEADER || view->role == MASTER_FOLLOWER;
    raft.fencing_token = shown;
    raft.masters = masters;
    for (uint32_t i = 0; i < view->member_count; i++)
        masters[raft.n_masters++] = view->members[i].self ? heartbeats->self->grpc_address : pb_text(view->members[i].address);
    if (!raft.member && view->leader[0] != '\0') /* its list may be empty, or old */
        masters[raft.n_masters++] = resp.leader;
    resp.raft_cluster = n->claim.to_all ? &raft : NULL;
    resp.collection_limits = heartbeats->policies->limits.all;
    resp.n_collection_limits = heartbeats->policies->limits.count;
    if (n->can_encrypt && master_leads(heartbeats->self) && heartbeats->announcement.text.len != 0)
        resp.encryption = heartbeats->announcement.text.data;
    resp.shares_allowlist = heartbeats->allowlist.is_shared;
    if (resp.shares_allowlist) {
        const struct allowlist_texts *t = &heartbeats->allowlist.texts;

        resp.allowlist = t->list.data ?: resp.allowlist;
        resp.member_addresses = (n->claim.is_keyless ? t->for_keyless.data : t->members.data) ?: resp.member_addresses;
    }
    grpc_call_send(n->stream, &resp.base);
}

bool heartbeat_response_redirect(struct heartbeats *heartbeats, struct grpc_call *call)
{
    MasterPb__HeartbeatResponse resp = MASTER_PB__HEARTBEAT_RESPONSE__INIT;

    resp.leader = pb_text(raft_view(heartbeats->raft)->leader);
    if (master_leads(heartbeats->self) || resp.leader[0] == '\0')
        return false;
    grpc_call_send(call, &resp.base);
    return true;
}

static uint32_t add_text(uint32_t crc, const char *s)
{
    return crc32c(crc, s, strlen(s) + 1);
}

uint32_t heartbeat_response_digest(const struct heartbeats *heartbeats)
{
    const struct raft_view *view = raft_view(heartbeats->raft);
    uint64_t numbers[] = {view->role, master_leads(heartbeats->self) ? sequencer_term(heartbeats->sequencer) : 0,
                          heartbeats->policies->limits.digest, heartbeats->allowlist.digest};
    uint32_t crc = crc32c(0, numbers, sizeof numbers);

    crc = add_text(crc, view->leader);
    crc = add_text(crc, heartbeats->announcement.text.len != 0 ? heartbeats->announcement.text.data : "");
    crc = add_text(crc, announced_journals(heartbeats->raft)->log_collection);
    crc = add_text(crc, announced_journals(heartbeats->raft)->data_collection);
    crc = add_text(crc, announced_journals(heartbeats->raft)->s3_collection);
    crc = add_text(crc, announced_journals(heartbeats->raft)->fs_collection);
    crc = add_text(crc, sequencer_cluster_id(heartbeats->sequencer));
    for (uint32_t i = 0; i < view->member_count; i++)
        crc = add_text(crc, view->members[i].address);
    return crc;
}
