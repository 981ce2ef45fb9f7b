/* The wire format of the status that masters exchange. */
#include "master/raft/peer_status.h"

#include "master/raft/member_list.h"
#include "needle/crc.h"

static void code_process(struct codec *c, struct peer_status *s)
{
    master_addr_code(c, &s->from);
    codec_u64(c, &s->incarnation);
    codec_u32(c, &s->understood);
    codec_u32(c, &s->list_digest);
    codec_text(c, s->list_text, sizeof s->list_text);
    codec_u64(c, &s->question);
    codec_bool(c, &s->cannot_write);
    codec_bool(c, &s->leaving);
    codec_bool(c, &s->halted);
}

static void code_raft_cluster(struct codec *c, struct peer_status *s)
{
    codec_u64(c, &s->raft_cluster_id);
    codec_u64(c, &s->id);
    codec_require(c, (s->raft_cluster_id == 0) == (s->id == 0));
    codec_u64(c, &s->term);
    codec_u32(c, &s->voters);
    codec_u32(c, &s->feature_version);
    codec_bool(c, &s->votes);
    codec_bool(c, &s->leads);
    codec_u64(c, &s->leads_since_s);
    codec_bool(c, &s->served);
    codec_bool(c, &s->has_leader);
    if (s->has_leader)
        master_addr_code(c, &s->leader);
    codec_text(c, s->cluster_id, sizeof s->cluster_id);
    codec_bool(c, &s->used);
}

static void code_receiver(struct codec *c, struct peer_status *s)
{
    master_addr_code(c, &s->to);
    codec_u64(c, &s->your_incarnation);
    codec_u64(c, &s->your_question);
    codec_u64(c, &s->your_id);
    codec_bool(c, &s->lists_you);
    codec_bool(c, &s->you_were_removed);
}

static void code_version(struct codec *c, struct node_version *v)
{
    codec_text(c, v->release, sizeof v->release);
    codec_text(c, v->commit, sizeof v->commit);
    if (c->reads)
        *v = node_version_reported(v->release, v->commit);
}

static void code_site(struct codec *c, struct peer_status *s)
{
    char name[sizeof s->data_center];

    memcpy(name, s->data_center, sizeof name);
    codec_text(c, name, sizeof name);
    if (c->reads)
        label_text(bytes_str(name), s->data_center, sizeof s->data_center);
    codec_u8(c, &s->leader_preference);
    codec_u8(c, &s->voters_up);
}

static void code_port_state(struct codec *c, uint8_t *state)
{
    codec_u8(c, state);
    if (c->reads && *state >= PORT_STATES) /* a value of a newer version */
        *state = PORT_BREAKS;
}

/* While nothing is suspected, this adds two bytes. */
static void code_checks(struct codec *c, struct peer_status *s)
{
    bool has_checks = s->check_round_ms != 0 || s->checks.count != 0 || s->checks.has_doubt || s->you_are_unsteady;

    codec_u8(c, &s->fault_transfers);
    codec_bool(c, &has_checks);
    if (!has_checks)
        return;
    codec_u64(c, &s->check_round_ms);
    codec_u64(c, &s->checks.term);
    codec_bool(c, &s->checks.has_doubt);
    codec_bool(c, &s->you_are_unsteady);
    codec_count(c, &s->checks.count, RAFT_MEMBERS_MAX);
    for (struct check_result *r = s->checks.list; r < s->checks.list + s->checks.count; r++) {
        codec_u64(c, &r->id);
        codec_u64(c, &r->round_ms);
        code_port_state(c, &r->ports.http);
        code_port_state(c, &r->ports.grpc);
    }
}

void peer_status_code(struct codec *c, struct peer_status *s)
{
    if (c->reads)
        memset(s, 0, sizeof *s);
    code_process(c, s);
    code_raft_cluster(c, s);
    code_receiver(c, s);
    codec_u64(c, &s->progress.last_index);
    codec_u64(c, &s->progress.key_high_water);
    codec_u32(c, &s->progress.max_volume_id);
    codec_u64(c, &s->progress.volumes);
    codec_u64(c, &s->progress.you_have);
    codec_require(c, s->raft_cluster_id != 0 || s->progress.last_index == 0);
    if (peer_status_is_too_old(s)) /* it may send less, and this much is enough to reject it */
        return;
    codec_u64(c, &s->progress.clock_ms);
    codec_u64(c, &s->progress.your_clock_ms);
    codec_u8(c, &s->min_replicas);
    if (s->min_replicas > MIN_REPLICAS_OPTION_LAST) /* a value of a newer version */
        s->min_replicas = MIN_REPLICAS_AUTO;
    code_version(c, &s->version);
    codec_u64(c, &s->progress.own_time_ns);
    codec_u64(c, &s->progress.system_time_ns);
    code_site(c, s);
    codec_u64(c, &s->term_base);
    codec_bool(c, &s->knows_lost_commits);
    code_checks(c, s);
}

uint32_t peer_status_digest(const struct peer_status *s)
{
    struct peer_status copy = *s;
    struct codec c = {0};
    uint32_t crc;

    copy.progress = (struct peer_progress){0};
    peer_status_code(&c, &copy);
    crc = crc32c(0, c.out, c.n);
    codec_release(&c);
    return crc;
}
