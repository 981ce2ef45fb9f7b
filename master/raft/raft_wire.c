/* Encodes and validates Raft messages. */
#include "master/raft/raft_wire.h"

/* The library looks at `pre_vote` only in messages of this version. */
#define VERSION_WITH_PRE_VOTE 2

/* A term or an index: the library's type is not uint64_t. */
static void code_number(struct codec *c, unsigned long long *v)
{
    uint64_t number = *v;

    codec_u64(c, &number);
    codec_require(c, number < RAFTLOG_NUMBER_END);
    *v = number;
}

static void code_entries(struct codec *c, struct raft_append_entries *m, struct raftlog_entry *entries)
{
    code_number(c, &m->term);
    code_number(c, &m->prev_log_index);
    code_number(c, &m->prev_log_term);
    code_number(c, &m->leader_commit);
    codec_require(c, m->prev_log_index != 0 && m->prev_log_term != 0 && m->prev_log_term <= m->term);
    codec_count(c, &m->n_entries, RAFT_WIRE_ENTRIES_MAX);
    for (unsigned i = 0; i < m->n_entries; i++) {
        raftlog_entry_code(c, &entries[i]);
        codec_require(c, entries[i].term >= (i == 0 ? m->prev_log_term : entries[i - 1].term) && entries[i].term <= m->term);
    }
}

static void code_entries_result(struct codec *c, struct raft_append_entries_result *m)
{
    code_number(c, &m->term);
    code_number(c, &m->rejected);
    code_number(c, &m->last_log_index);
}

static void code_vote(struct codec *c, struct raft_request_vote *m)
{
    m->version = VERSION_WITH_PRE_VOTE;
    code_number(c, &m->term);
    code_number(c, &m->last_log_index);
    code_number(c, &m->last_log_term);
    codec_bool(c, &m->disrupt_leader);
    codec_bool(c, &m->pre_vote);
}

static void code_vote_result(struct codec *c, struct raft_request_vote_result *m)
{
    m->version = VERSION_WITH_PRE_VOTE;
    code_number(c, &m->term);
    codec_bool(c, &m->vote_granted);
    codec_bool(c, &m->pre_vote);
}

static void code_timeout_now(struct codec *c, struct raft_timeout_now *m)
{
    code_number(c, &m->term);
    code_number(c, &m->last_log_index);
    code_number(c, &m->last_log_term);
}

void raft_wire_code(struct codec *c, struct raft_wire *w)
{
    struct raft_message *m = &w->message;
    uint8_t type;

    if (c->reads)
        memset(m, 0, sizeof *m);
    type = (uint8_t)m->type;
    codec_u8(c, &type);
    m->type = type;
    switch (type) {
    case RAFT_APPEND_ENTRIES:
        code_entries(c, &m->append_entries, w->entries);
        break;
    case RAFT_APPEND_ENTRIES_RESULT:
        code_entries_result(c, &m->append_entries_result);
        break;
    case RAFT_REQUEST_VOTE:
        code_vote(c, &m->request_vote);
        break;
    case RAFT_REQUEST_VOTE_RESULT:
        code_vote_result(c, &m->request_vote_result);
        break;
    case RAFT_INSTALL_SNAPSHOT:
        code_number(c, &m->install_snapshot.term);
        snapshot_code(c, &w->snapshot);
        codec_require(c, w->snapshot.term <= m->install_snapshot.term);
        break;
    case RAFT_TIMEOUT_NOW:
        code_timeout_now(c, &m->timeout_now);
        break;
    default:
        codec_require(c, false);
    }
}
