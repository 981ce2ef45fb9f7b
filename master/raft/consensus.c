/* Drives C-Raft's core.  Comments on library faults refer to 0.22.1; tests/fault/test_consensus.c shows the cases. */
#include "master/raft/consensus.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "master/raft/raft_wire.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/backoff.h"
#include "net/sys/rand.h"

#if !defined(RAFT_VERSION_NUMBER) || RAFT_VERSION_NUMBER < 2201 || RAFT_VERSION_NUMBER >= 2300
#error "C-Raft 0.22.1 or a later 0.22 is needed: `make deps` gets it"
#endif

#define HELD_BYTES_MAX (1u << 20)
#define SNAPSHOT_TIMEOUT_MS 5000u
#define BACKOFF_FACTOR_MAX  8u

/* Keeps the first failure; true while there is none. */
static bool ok(struct consensus *c, int rc)
{
    if (c->rc == 0)
        c->rc = rc;
    return c->rc == 0;
}

static int from_library(int rv)
{
    return rv == 0 ? 0 : rv == RAFT_NOMEM ? DFS_ENOMEM : DFS_ECORRUPT;
}

/* ---- conversion to the library's types ---- */

/* The library needs distinct addresses but only returns them to us, so it gets the ids. */
static int to_configuration(const struct member_list *members, struct raft_configuration *out)
{
    static const int roles[] = {[MEMBER_NEW] = RAFT_SPARE, [MEMBER_STANDBY] = RAFT_STANDBY, [MEMBER_VOTER] = RAFT_VOTER};
    int rv = 0;

    raft_configuration_init(out);
    for (uint32_t i = 0; rv == 0 && i < members->count; i++) {
        char name[17];

        snprintf(name, sizeof name, "%" PRIx64, members->members[i].id);
        rv = raft_configuration_add(out, members->members[i].id, name, roles[members->members[i].role]);
    }
    if (rv != 0)
        raft_configuration_close(out);
    return from_library(rv);
}

static int to_metadata(const struct snapshot *s, struct raft_snapshot_metadata *out)
{
    *out = (struct raft_snapshot_metadata){.index = s->index, .term = s->term, .configuration_index = s->members_index};
    return to_configuration(&s->member_list, &out->configuration);
}

/* The library only reads member lists, but expects memory to free with every entry: out->batch. */
static int to_entry(const struct raftlog_entry *e, struct raft_entry *out)
{
    struct raft_configuration configuration;
    struct member_list member_list;

    *out = (struct raft_entry){.term = e->term, .type = e->kind == RAFTLOG_MEMBERS ? RAFT_CHANGE : RAFT_COMMAND};
    if (e->kind != RAFTLOG_MEMBERS) {
        out->buf.base = raft_malloc(1);
    } else if (member_list_decode(e->data, &member_list) == 0 && to_configuration(&member_list, &configuration) == 0) {
        raft_configuration_encode(&configuration, &out->buf);
        raft_configuration_close(&configuration);
    }
    out->batch = out->buf.base;
    return out->batch != NULL ? 0 : DFS_ENOMEM;
}

/* ---- sending ---- */

/* A joining master has nothing on disk before its first snapshot, and restarts under another id, so it has promised nothing. */
static bool may_speak(const struct consensus *c)
{
    return raftlog_promises_stored(c->raftlog) || raftlog_last(c->raftlog) == 0;
}

static void send_or_hold(struct consensus *c, uint64_t to, struct bytes message)
{
    if (may_speak(c)) {
        c->options.send(c->options.arg, to, message);
    } else if (c->held.n < HELD_BYTES_MAX) {
        codec_u64(&c->held, &to);
        codec_bytes(&c->held, &message);
    }
}

static void send_held(struct consensus *c)
{
    struct codec in = codec_reader(codec_written(&c->held));

    while (c->held.rc == 0 && in.in.n != 0) {
        struct bytes message;
        uint64_t to;

        codec_u64(&in, &to);
        codec_bytes(&in, &message);
        c->options.send(c->options.arg, to, message);
    }
    codec_release(&c->held);
}

static void send_message(struct consensus *c, const struct raft_message *m)
{
    struct codec out = {0}, state = {0};
    struct raft_wire w;

    w.message = *m;
    if (m->type == RAFT_APPEND_ENTRIES) {
        CHECK(m->append_entries.n_entries <= RAFT_WIRE_ENTRIES_MAX);
        for (unsigned i = 0; i < m->append_entries.n_entries; i++)
            w.entries[i] = *raftlog_get(c->raftlog, m->append_entries.prev_log_index + 1 + i);
    } else if (m->type == RAFT_INSTALL_SNAPSHOT) {
        CHECK(m->install_snapshot.last_index == c->raftlog->snapshot.index);
        fsm_encode(&c->raftlog->base->state, &state);
        out.rc = state.rc;
        w.snapshot = c->raftlog->snapshot;
        w.snapshot.state = codec_written(&state);
    } else if (m->type == RAFT_REQUEST_VOTE_RESULT && m->request_vote_result.term < c->raftlog->term) {
        /* The library rejects a pre-vote with an old term without revealing ours.  If the candidate has the better log, neither
         * of us could ever be elected. */
        w.message.request_vote_result.term = c->raftlog->term;
    }
    raft_wire_code(&out, &w);
    codec_release(&state);
    if (out.rc == 0)
        send_or_hold(c, m->server_id, codec_written(&out));
    codec_release(&out);
}

/* ---- one step of the library ---- */

static void find_members(struct consensus *c)
{
    c->members_index = raftlog_members(c->raftlog, raftlog_last(c->raftlog), &c->member_list);
}

static void apply(struct consensus *c, struct bytes entries, bool from_scratch)
{
    if (from_scratch)
        fsm_release(&c->state);
    c->state.brief = true;
    if (ok(c, fsm_apply_bytes(&c->state, entries)))
        c->options.applied(c->options.arg, entries, from_scratch);
}

static void apply_snapshot(struct consensus *c)
{
    struct codec state = {0};

    if (c->raftlog->base != NULL)
        fsm_encode(&c->raftlog->base->state, &state);
    if (ok(c, state.rc))
        apply(c, codec_written(&state), true);
    codec_release(&state);
    c->applied = c->raftlog->snapshot.index;
    find_members(c);
}

/* `given` NULL: the barrier that the library appends when it wins an election. */
static void keep_entry(struct consensus *c, const struct raft_update *u, const struct raftlog_entry *given)
{
    const struct raftlog_entry barrier = {.term = u->entries.batch->term, .kind = RAFTLOG_BARRIER};
    const struct raftlog_entry *e = given != NULL ? given : &barrier;

    CHECK(u->entries.n == 1);
    raft_free(u->entries.batch->batch);
    if (ok(c, raftlog_put(c->raftlog, u->entries.index, e)) && (e->kind == RAFTLOG_MEMBERS || u->entries.index <= c->members_index))
        find_members(c);
}

static void keep_snapshot(struct consensus *c, struct raft_update *u, const struct snapshot *given)
{
    CHECK(given != NULL);
    raft_configuration_close(&u->snapshot.metadata.configuration);
    if (ok(c, given->index > c->raftlog->commit ? raftlog_install(c->raftlog, given) : DFS_ECORRUPT))
        apply_snapshot(c);
}

/* entry, snapshot: what the event carries, in our form. */
static void step(struct consensus *c, struct raft_event *event, const struct raftlog_entry *entry, const struct snapshot *snapshot)
{
    struct raft_update u;

    event->time = c->now_ms;
    if (!ok(c, from_library(raft_step(&c->raft, event, &u))))
        return;
    raftlog_set_vote(c->raftlog, raft_current_term(&c->raft), raft_voted_for(&c->raft));
    if (u.flags & (RAFT_UPDATE_STATE))
        c->serves_from = 0;
    if (u.flags & (RAFT_UPDATE_ENTRIES))
        keep_entry(c, &u, entry);
    if (u.flags & (RAFT_UPDATE_SNAPSHOT))
        keep_snapshot(c, &u, snapshot);
    if (raft_commit_index(&c->raft) > c->raftlog->commit) /* a follower's may go back */
        c->raftlog->commit = raft_commit_index(&c->raft);
    for (unsigned i = 0; c->rc == 0 && i < u.messages.n; i++)
        send_message(c, &u.messages.batch[i]);
}

static int submit(struct consensus *c, enum raftlog_kind kind, struct bytes data)
{
    struct raftlog_entry e = {c->raftlog->term, kind, data};
    struct raft_entry entry;
    int rc = to_entry(&e, &entry);

    if (rc != 0)
        return rc;
    step(c, &(struct raft_event){.type = RAFT_SUBMIT, .submit = {&entry, 1}}, &e, NULL);
    return c->rc;
}

/* ---- what follows from a step ---- */

static void apply_committed(struct consensus *c)
{
    while (c->rc == 0 && c->applied < c->raftlog->commit) {
        const struct raftlog_entry *e = raftlog_get(c->raftlog, c->applied + 1);

        if (e->kind == RAFTLOG_COMMAND)
            apply(c, e->data, false);
        c->applied += c->rc == 0;
    }
}

static void confirm_members(struct consensus *c)
{
    struct raft_event event = {.type = RAFT_CONFIGURATION, .configuration.index = c->members_index};

    if (c->raft.configuration_uncommitted_index == 0 || c->members_index > c->applied || c->raft.snapshot.installing)
        return;
    if (ok(c, to_configuration(&c->member_list, &event.configuration.conf)))
        step(c, &event, NULL, NULL);
}

static void begin_to_lead(struct consensus *c)
{
    const struct raftlog *raftlog = c->raftlog;
    uint64_t last = raftlog_last(raftlog);
    bool has_barrier = last > raftlog->before && raftlog_get(raftlog, last)->term == raftlog->term;

    if (has_barrier || member_list_voters(&c->member_list) == 1 || ok(c, submit(c, RAFTLOG_BARRIER, BYTES_NONE)))
        c->serves_from = raftlog_last(raftlog);
}

static void take_snapshot(struct consensus *c)
{
    struct raft_event event = {.type = RAFT_SNAPSHOT, .snapshot.trailing = c->options.snapshot_entries / 2};

    if (raftlog_may_compact(c->raftlog) && ok(c, raftlog_compact(c->raftlog, c->applied, event.snapshot.trailing)) &&
        ok(c, to_metadata(&c->raftlog->snapshot, &event.snapshot.metadata)))
        step(c, &event, NULL, NULL);
}

/* Short when the leader is known to be gone.  Longer with each election that fails: votes wait for disks, which may be slow. */
static void set_election_timeout(struct consensus *c)
{
    uint32_t elections = (uint32_t)min_u64(c->raftlog->term - c->led_term, UINT32_MAX);
    unsigned ms = c->options.election_timeout_ms;

    if (elections > 0)
        ms = backoff_ms((struct backoff){.first_ms = ms, .limit_ms = BACKOFF_FACTOR_MAX * ms}, elections);
    else if (c->leader_gone)
        ms /= 5;
    else
        ms += c->grace_ms;
    if (ms != c->raft.election_timeout)
        raft_set_election_timeout(&c->raft, ms);
}

static void note_leader(struct consensus *c)
{
    c->led_term = c->raftlog->term;
    c->leader_heard_ms = c->now_ms;
    c->leader_gone = false;
}

static void settle(struct consensus *c)
{
    apply_committed(c);
    if (c->rc == 0)
        confirm_members(c);
    if (c->rc == 0 && c->raft.state == RAFT_LEADER && c->serves_from == 0) {
        note_leader(c);
        begin_to_lead(c);
    }
    if (c->rc == 0 && c->applied >= c->raftlog->snapshot.index + c->options.snapshot_entries && c->applied <= c->raft.last_stored)
        take_snapshot(c);
    set_election_timeout(c);
}

/* ---- receiving ---- */

static void deliver(struct consensus *c, struct raft_message *m, const struct raftlog_entry *entry, const struct snapshot *snapshot)
{
    step(c, &(struct raft_event){.type = RAFT_RECEIVE, .receive.message = m}, entry, snapshot);
    if (m->type == RAFT_APPEND_ENTRIES || m->type == RAFT_INSTALL_SNAPSHOT)
        note_leader(c);
    settle(c);
}

/* Whether a leader's message is passed to the library.  The library would respond to a stale leader with an uninitialized field,
 * which the sender, if it is the leader again by then, would take for the end of our log. */
static bool is_current(struct consensus *c, uint64_t from, uint64_t term)
{
    struct raft_message response = {.type = RAFT_APPEND_ENTRIES_RESULT, .server_id = from};

    if (term >= c->raftlog->term)
        return term > c->raftlog->term || c->raft.state != RAFT_LEADER;
    response.append_entries_result = (struct raft_append_entries_result){.term = c->raftlog->term};
    send_message(c, &response);
    return false;
}

/* A leader appends a member list only when the previous one is committed.  The library must learn of that commit first, or it
 * would roll back two member lists if this one is overwritten. */
static void commit_previous_members(struct consensus *c, struct raft_message m)
{
    if (c->members_index <= c->applied || c->members_index > m.append_entries.prev_log_index)
        return;
    m.append_entries.n_entries = 0;
    m.append_entries.leader_commit = c->members_index;
    deliver(c, &m, NULL, NULL);
}

static bool has_entry(const struct raftlog *raftlog, uint64_t index, uint64_t term)
{
    return index <= raftlog->snapshot.index || (index <= raftlog_last(raftlog) && raftlog_get(raftlog, index)->term == term);
}

static bool has_committed_another(const struct raftlog *raftlog, uint64_t index, uint64_t term)
{
    return index > raftlog->snapshot.index && index <= raftlog->commit && !has_entry(raftlog, index, term);
}

/* Raft rules this out, unless a voter has lost entries that it had acknowledged, and has then helped to elect that leader. */
static bool contradicts_commits(const struct raftlog *raftlog, const struct raft_wire *w)
{
    const struct raft_append_entries *a = &w->message.append_entries;
    bool contradicts = has_committed_another(raftlog, a->prev_log_index, a->prev_log_term);

    for (unsigned i = 0; i < a->n_entries; i++)
        contradicts |= has_committed_another(raftlog, a->prev_log_index + 1 + i, w->entries[i].term);
    return contradicts;
}

/* One entry per step: the library mistakes the first index of a message for the index of a member list in it. */
static void receive_entries(struct consensus *c, struct raft_wire *w)
{
    const struct raftlog *raftlog = c->raftlog;
    struct raft_message m = w->message;
    struct raft_append_entries *a = &m.append_entries;
    uint64_t before = a->prev_log_index, last = before + a->n_entries;

    if (contradicts_commits(raftlog, w)) {
        c->rc = DFS_ESTALE;
        return;
    }
    /* What the snapshot covers is committed, so it is the leader's, too; the library would reject it as missing. */
    if (before < raftlog->snapshot.index) {
        a->prev_log_index = raftlog->snapshot.index;
        a->prev_log_term = raftlog->snapshot.term;
    }
    if (a->prev_log_index >= last || c->raft.snapshot.installing || !has_entry(raftlog, a->prev_log_index, a->prev_log_term)) {
        a->n_entries = 0;
        deliver(c, &m, NULL, NULL);
        return;
    }
    for (; c->rc == 0 && a->prev_log_index < last; a->prev_log_index++) {
        const struct raftlog_entry *e = &w->entries[a->prev_log_index - before];
        struct raft_entry entry;

        if (e->kind == RAFTLOG_MEMBERS)
            commit_previous_members(c, m);
        if (c->rc != 0 || !ok(c, to_entry(e, &entry)))
            return;
        a->entries = &entry;
        a->n_entries = 1;
        deliver(c, &m, e, NULL);
        a->prev_log_term = e->term;
    }
}

static void receive_snapshot(struct consensus *c, struct raft_wire *w)
{
    struct raft_install_snapshot *s = &w->message.install_snapshot;

    s->last_index = w->snapshot.index;
    s->last_term = w->snapshot.term;
    s->conf_index = w->snapshot.members_index;
    if (!c->raft.snapshot.installing && ok(c, to_configuration(&w->snapshot.member_list, &s->conf)))
        deliver(c, &w->message, NULL, &w->snapshot);
}

/* In Raft a member votes whatever its own member list says: it may lack the entry that made it a voter, and without its vote no
 * leader can send it that entry.  The library lets only voters vote, and only after they have stood for election themselves. */
static void receive_vote_request(struct consensus *c, struct raft_message *m)
{
    struct raft_configuration member_list = c->raft.configuration;
    struct raft_server self = {.id = c->raftlog->self_id, .role = RAFT_VOTER};

    if (raftlog_last(c->raftlog) == 0)
        return;
    m->request_vote.candidate_id = m->server_id;
    bool is_leader_silent = c->now_ms >= c->leader_heard_ms + c->options.election_timeout_ms + c->grace_ms;

    if (c->raft.state == RAFT_FOLLOWER && (c->leader_gone || is_leader_silent))
        m->request_vote.disrupt_leader = true;
    if (!member_list_votes(&c->member_list, self.id))
        c->raft.configuration = (struct raft_configuration){&self, 1};
    step(c, &(struct raft_event){.type = RAFT_RECEIVE, .receive.message = m}, NULL, NULL);
    c->raft.configuration = member_list;
    settle(c);
}

bool consensus_receive(struct consensus *c, uint64_t from, struct bytes message)
{
    struct codec in = codec_reader(message);
    struct raft_wire w;
    struct raft_message *m = &w.message;

    raft_wire_code(&in, &w);
    if (in.rc != 0 || from == 0 || from == c->raftlog->self_id)
        return false;
    if (c->rc != 0)
        return true;
    m->server_id = from;
    m->server_address = "";
    switch (m->type) {
    case RAFT_APPEND_ENTRIES:
        if (is_current(c, from, m->append_entries.term))
            receive_entries(c, &w);
        break;
    case RAFT_INSTALL_SNAPSHOT:
        if (is_current(c, from, m->install_snapshot.term))
            receive_snapshot(c, &w);
        break;
    case RAFT_REQUEST_VOTE:
        receive_vote_request(c, m);
        break;
    case RAFT_REQUEST_VOTE_RESULT:
        /* The library reads a candidate's field in any state: a follower might take the term of a late pre-vote for its own. */
        if (c->raft.state == RAFT_CANDIDATE)
            deliver(c, m, NULL, NULL);
        break;
    default:
        deliver(c, m, NULL, NULL);
    }
    return true;
}

/* ---- time and the disk ---- */

void consensus_set_time(struct consensus *c, uint64_t now_ms)
{
    CHECK(now_ms >= c->now_ms);
    c->now_ms = now_ms;
}

void consensus_tick(struct consensus *c)
{
    if (c->rc != 0 || !may_speak(c)) /* an election could send no messages */
        return;
    step(c, &(struct raft_event){.type = RAFT_TIMEOUT}, NULL, NULL);
    settle(c);
}

void consensus_written(struct consensus *c)
{
    const struct raftlog *raftlog = c->raftlog;
    struct raft_event installed = {.type = RAFT_PERSISTED_SNAPSHOT, .persisted_snapshot.last = true};

    if (c->rc != 0 || !raftlog_promises_stored(raftlog))
        return;
    send_held(c);
    if (c->raft.snapshot.installing && ok(c, to_metadata(&raftlog->snapshot, &installed.persisted_snapshot.metadata)))
        step(c, &installed, NULL, NULL);
    if (c->rc == 0 && raftlog->stored > c->raft.last_stored)
        step(c, &(struct raft_event){.type = RAFT_PERSISTED_ENTRIES, .persisted_entries.index = raftlog->stored}, NULL, NULL);
    settle(c);
}

void consensus_leader_gone(struct consensus *c)
{
    c->leader_gone = c->raft.state != RAFT_LEADER;
    set_election_timeout(c);
}

/* ---- leading ---- */

uint64_t consensus_leader(const struct consensus *c)
{
    if (c->raft.state == RAFT_LEADER)
        return c->raft.id;
    return c->raft.state == RAFT_FOLLOWER && c->led_term == c->raftlog->term ? c->raft.follower_state.current_leader.id : 0;
}

bool consensus_serves(const struct consensus *c)
{
    return c->rc == 0 && c->serves_from != 0 && c->applied >= c->serves_from && raft_transferee(&c->raft) == 0;
}

uint64_t consensus_matched(const struct consensus *c, uint64_t id)
{
    raft_index index = 0;

    return raft_match_index(&c->raft, id, &index) == 0 ? index : 0;
}

/* Takes `data`. */
static int append(struct consensus *c, enum raftlog_kind kind, struct codec *data)
{
    int rc = data->rc;

    if (!consensus_serves(c))
        rc = DFS_ESTALE;
    else if (raftlog_last(c->raftlog) - c->applied >= CONSENSUS_PENDING_MAX ||
             (kind == RAFTLOG_MEMBERS && c->members_index > c->applied))
        rc = DFS_EBUSY;
    if (rc == 0)
        rc = submit(c, kind, codec_written(data));
    codec_release(data);
    return rc;
}

int consensus_propose(struct consensus *c, const struct entry *e)
{
    struct codec data = {0};

    entry_encode(e, &data);
    return append(c, RAFTLOG_COMMAND, &data);
}

int consensus_change(struct consensus *c, struct member_list *members)
{
    struct codec data = {0};

    CHECK(member_list_votes(members, c->raftlog->self_id));
    member_list_code(&data, members);
    return append(c, RAFTLOG_MEMBERS, &data);
}

int consensus_transfer(struct consensus *c, uint64_t id)
{
    if (!consensus_serves(c))
        return DFS_ESTALE;
    CHECK(id != c->raftlog->self_id && member_list_votes(&c->member_list, id));
    /* The library would send TimeoutNow too early, and only once. */
    if (consensus_matched(c, id) != raftlog_last(c->raftlog))
        return DFS_EBUSY;
    step(c, &(struct raft_event){.type = RAFT_TRANSFER, .transfer.server_id = id}, NULL, NULL);
    return c->rc;
}

/* ---- start and end ---- */

static void load(struct consensus *c)
{
    const struct raftlog *raftlog = c->raftlog;
    struct raft_entry *entries = raft_calloc(raftlog->count + 1, sizeof *entries);
    struct raft_snapshot_metadata metadata;
    struct raft_event event = {.type = RAFT_START,
                               .start = {raftlog->term, raftlog->vote, NULL, raftlog->before + 1, entries, raftlog->count}};
    uint32_t made = 0;

    if (entries == NULL) {
        c->rc = DFS_ENOMEM;
        return;
    }
    while (made < raftlog->count && ok(c, to_entry(&raftlog->entries[made], &entries[made])))
        made++;
    if (c->rc == 0 && raftlog->snapshot.index != 0 && ok(c, to_metadata(&raftlog->snapshot, &metadata)))
        event.start.metadata = &metadata;
    if (c->rc == 0) {
        step(c, &event, NULL, NULL);
        if (c->rc != 0) /* the library has freed them */
            return;
    }
    while (made > 0)
        raft_free(entries[--made].batch);
    raft_free(entries);
}

int consensus_start(struct consensus *c, struct raftlog *raftlog, const struct consensus_options *o, uint64_t now_ms)
{
    CHECK(c->raftlog == NULL && raftlog->self_id != 0 && raftlog->before == raftlog->snapshot.index);
    if (!ok(c, from_library(raft_init(&c->raft, NULL, NULL, raftlog->self_id, ""))))
        return c->rc;
    c->raftlog = raftlog;
    c->options = *o;
    c->now_ms = now_ms;
    raft_seed(&c->raft, rand_u32());
    raft_set_pre_vote(&c->raft, true);
    raft_set_election_timeout(&c->raft, o->election_timeout_ms);
    raft_set_heartbeat_timeout(&c->raft, o->election_timeout_ms / 15); /* under a tick, so that each tick sends one */
    raft_set_install_snapshot_timeout(&c->raft, SNAPSHOT_TIMEOUT_MS);
    raft_set_max_inflight_entries(&c->raft, RAFT_WIRE_ENTRIES_MAX);
    apply_snapshot(c);
    if (member_list_votes_alone(&c->member_list, raftlog->self_id))
        raftlog_set_vote(raftlog, raftlog->term + 1, raftlog->self_id);
    c->led_term = raftlog->term;
    if (c->rc == 0)
        load(c);
    settle(c);
    return c->rc;
}

void consensus_release(struct consensus *c)
{
    if (c->raftlog != NULL)
        raft_close(&c->raft, NULL);
    fsm_release(&c->state);
    codec_release(&c->held);
    memset(c, 0, sizeof *c);
}
