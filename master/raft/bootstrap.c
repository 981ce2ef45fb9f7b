/* Opens the Raft log at start, and decides whether to bootstrap, join, recover or leave a Raft cluster. */
#include "master/raft/bootstrap.h"

#include <limits.h>

#include "master/raft/feature_step.h"
#include "master/raft/link.h"
#include "master/raft/policy_file.h"
#include "master/raft/safety_margin.h"
#include "needle/err.h"
#include "net/auth/allowlist.h"
#include "net/health/file_error.h"
#include "net/keyring.h"
#include "net/sys/backoff.h"
#include "net/sys/log.h"
#include "net/sys/rand.h"
#include "net/sys/roll_call.h"

/* At start, how long to wait for a master that neither responds nor refuses the connection. */
#define ASK_MS 1000u
/* A joining master without a log searches again if it finds no leader within this time. */
#define JOIN_MS 3000u
/* After a running master has failed to open its port. */
#define LISTEN_AGAIN_MS 10000u
/* The pauses before the attempts to reload the log, each of which reads all of it. */
#define RELOAD_BACKOFF ((struct backoff){.first_ms = 1000, .limit_ms = 8000})

static uint64_t new_id(void)
{
    return rand_u64() | 1;
}

static void begin_raftlog(struct node *n, uint64_t raft_cluster_id)
{
    node_end_log(n);
    n->raftlog.raft_cluster_id = raft_cluster_id;
    n->raftlog.self_id = new_id();
    n->raftlog.self = n->options.self;
}

/* Bootstraps a Raft cluster of one with that state.  Its terms continue above those of this master's previous log. */
static void bootstrap_with(struct node *n, struct fsm *state)
{
    struct snapshot s = {.index = RAFTLOG_FIRST_INDEX, .term = n->raftlog.term + 1, .members_index = 1};
    struct entry step[FEATURE_STEP_ENTRIES_MAX];
    struct codec bytes = {0};

    for (uint32_t i = 0, count = feature_step_entries(state, step); bytes.rc == 0 && i < count; i++)
        bytes.rc = fsm_apply(state, &step[i]);
    fsm_encode(state, &bytes);
    s.state = codec_written(&bytes);
    begin_raftlog(n, new_id());
    member_list_put(&s.member_list, &(struct member){n->raftlog.self_id, MEMBER_VOTER, n->options.self});
    raftlog_set_vote(&n->raftlog, s.term, 0);
    n->consensus.rc = bytes.rc != 0 ? bytes.rc : raftlog_install(&n->raftlog, &s);
    if (n->consensus.rc == 0)
        node_start_log(n);
    codec_release(&bytes);
}

static void apply_safety_margin(const struct node *n, struct fsm_ids *ids)
{
    safety_margin_apply(ids);
    log_warning("a master ran in '%s' before, but its state is missing.  Starting with a new state: " MARGIN_TEXT, n->options.dir,
                ids->key_high_water);
}

/* ---- the directory ---- */

/* Adds an entry to the log of an only voter that has not started yet, and applies it to `state`.  Such a voter serves at once, so
 * the entry takes effect even if the disk is full. */
static int append_at_start(struct node *n, struct fsm *state, const struct entry *e)
{
    struct raftlog *raftlog = &n->raftlog;
    struct codec bytes = {0};

    entry_encode(e, &bytes);
    int rc = bytes.rc != 0 ? bytes.rc : fsm_apply(state, e);

    if (rc == 0)
        rc = raftlog_put(raftlog, raftlog_last(raftlog) + 1,
                         &(struct raftlog_entry){raftlog->term, RAFTLOG_COMMAND, codec_written(&bytes)});
    codec_release(&bytes);
    return rc;
}

/* At FEATURE_STATE_FILE a version without a Raft log may have run here since, so the file `state` counts as much as the log. */
static int import_state_file(struct node *n, struct fsm *state, enum state_found in_file, const struct fsm_ids *ids)
{
    struct entry e = {.op = ENTRY_IMPORT, .ids = state->ids};

    if (in_file == STATE_IN_LOG) /* it crashed before the entry that was to raise the feature version */
        return 0;
    if (in_file != STATE_IDS)
        apply_safety_margin(n, &e.ids);
    else if (!ids->open || ids->key_high_water >= state->ids.key_high_water)
        e.ids = *ids;
    return append_at_start(n, state, &e);
}

/* No other voter would notice if what has destroyed `state` has also taken the end of the log. */
static int skip_ids(struct node *n, struct fsm *state)
{
    struct entry e = {.op = ENTRY_IMPORT, .ids = state->ids};

    safety_margin_skip(&e.ids);
    log_warning("the file 'state' in '%s' is damaged or missing: file ids continue at %" PRIu64 ", and volume ids above %" PRIu32,
                n->options.dir, e.ids.key_high_water, e.ids.max_volume_id);
    return append_at_start(n, state, &e);
}

static int prepare_only_voter(struct node *n, struct fsm *state, enum state_found in_file, const struct fsm_ids *ids)
{
    bool is_file_lost = in_file == STATE_DAMAGED || in_file == STATE_GONE;
    struct entry step[FEATURE_STEP_ENTRIES_MAX];
    int rc = 0;

    if (state->feature_version >= FEATURE_REQUIRED && !is_file_lost)
        return 0;
    /* An only voter never appends in a term from before its start. */
    raftlog_set_vote(&n->raftlog, n->raftlog.term + 1, n->raftlog.self_id);
    if (state->feature_version == FEATURE_STATE_FILE)
        rc = import_state_file(n, state, in_file, ids);
    else if (is_file_lost)
        rc = skip_ids(n, state);
    for (uint32_t i = 0, count = feature_step_entries(state, step); rc == 0 && i < count; i++)
        rc = append_at_start(n, state, &step[i]);
    return rc;
}

static bool has_moved(const struct node *n)
{
    return !master_addr_equal(&n->raftlog.self, &n->options.self);
}

/* Its log is then as good as ever, and a recovery would stop the gateways until their registers are rebuilt. */
static bool has_lost_only_key(const struct node *n, const struct member_list *members)
{
    return n->options.has_new_key && !has_moved(n) && member_list_votes_alone(members, n->raftlog.self_id);
}

static int open_log(struct node *n, struct fsm *state, enum state_found in_file, const struct fsm_ids *ids)
{
    struct raftlog *raftlog = &n->raftlog;
    bool moved = has_moved(n), is_seed = state_dir_is_seed(raftlog);
    struct member_list member_list;
    int rc = 0;

    raftlog_members(raftlog, raftlog_last(raftlog), &member_list);
    if (moved && !n->options.recover &&
        (member_list.count > 1 || !member_list_votes(&member_list, raftlog->self_id) || peer_list_has(&n->list, &raftlog->self))) {
        log_error(
            "directory '%s' belongs to master %s:%u, but this master is %s:%u.  If the address was not meant to change, "
            "correct -ip and -port.  If the directory was copied, or a majority of the "
            "masters keeps its addresses, remove 'raft' and 'state' from it, so that this master joins as a new member.  If no "
            "majority is left at the old addresses, start only one of the masters, once, with -recover (dfs server: "
            "-master.recover); when it is the leader, remove 'raft' and 'state' on the others that have moved, and start them",
            n->options.dir, raftlog->self.host, raftlog->self.port, n->options.self.host, n->options.self.port);
        return DFS_EINVAL;
    }
    if (member_list_votes_alone(&member_list, raftlog->self_id))
        rc = prepare_only_voter(n, state, in_file, ids);
    raftlog->recovered = (raftlog->recovered && n->options.recover && !moved) || has_lost_only_key(n, &member_list);
    if (rc == 0 && moved && (is_seed || !n->options.recover))
        bootstrap_with(n, state);
    else if (rc == 0)
        node_start_log(n);
    n->is_from_seed = is_seed;
    return rc;
}

static int open_port(struct node *n)
{
    if (n->list.count == 1 && n->consensus.member_list.count <= 1 &&
        (!node_has_log(n) || member_list_votes(&n->consensus.member_list, n->raftlog.self_id)))
        return 0;
    if (n->options.key[0] == '\0' && keyring_count() == 0 && !addr_text_is_loopback(n->options.self.host))
        log_warning("no -master.key is set: anyone who can reach port %u can impersonate a master.  Give every master the same key "
                    "in dfs.ini",
                    peer_raft_port(&n->options, &n->options.self));
    if (n->list.count == 2)
        log_warning("two masters tolerate no failure: with a third, any one of them could fail");
    else if (n->list.count % 2 == 0)
        log_warning("%u masters tolerate no more failures than one master fewer: with %s, %u could fail instead of %u",
                    n->list.count, n->list.count == 4 ? "a fifth" : "one more", n->list.count / 2, n->list.count / 2 - 1);
    return peers_listen(&n->peers);
}

static void log_unreadable_policies(const char *dir, int rc)
{
    char path[PATH_MAX];

    snprintf(path, sizeof path, "%s/" POLICY_FILE_IN_STATE_DIR, dir);
    if (file_error_is_damage(rc))
        log_error("cannot read '%s': %s.  Fix or restore that file, or remove it to start without the collections' policies",
                  path, dfs_err_text(rc));
    else
        log_error("cannot read '%s': %s", path, phrase_file_error(dir, path, rc).text);
}

/* `state` has the ids from the file of that name.  A restore of release 0961982d may have left policies beside it. */
static int bootstrap_from_files(struct node *n, struct fsm *state)
{
    int rc = policy_file_read(n->options.dir, POLICY_FILE_IN_STATE_DIR, state);

    if (rc != 0)
        log_unreadable_policies(n->options.dir, rc);
    else
        bootstrap_with(n, state);
    fsm_release(state);
    return rc;
}

int bootstrap_open(struct node *n)
{
    struct fsm state = {0}, from_file = {0};
    enum state_found in_file;
    int rc = state_dir_read_state(&n->state_dir, &in_file, &from_file.ids);

    if (rc == 0)
        rc = state_dir_read_log(&n->state_dir, &n->raftlog, &state, in_file == STATE_IDS, &n->next.quarantine);
    if (rc == 0 && state.allowlist != NULL) /* its entry is applied only once there is a leader */
        rc = allowlist_inherit(ALLOWLIST_OF_MASTER, bytes_str(state.allowlist));
    if (rc == 0 && node_has_log(n))
        rc = open_log(n, &state, in_file, &from_file.ids);
    else if (rc == 0 && in_file == STATE_IDS)
        rc = bootstrap_from_files(n, &from_file);
    fsm_release(&state);
    if (rc == 0 && n->options.recover && !n->options.has_new_key && !node_has_log(n)) {
        log_error(
            "-recover: directory '%s' has no Raft log to recover from; use the option on a master that has kept its directory",
            n->options.dir);
        rc = DFS_EINVAL;
    }
    if (rc != 0 || n->consensus.rc != 0)
        return rc != 0 ? rc : n->consensus.rc;
    n->was_used = in_file != STATE_NONE || n->next.quarantine;
    return n->peers.listener == NULL ? open_port(n) : 0;
}

/* Forgets all that is not on disk, and begins again as after a crash.  Reading blocks this thread, which has no other work while
 * it is halted. */
static void reload(struct node *n)
{
    uint64_t raft_cluster_id = n->raftlog.raft_cluster_id;

    node_end_log(n);
    n->next = (struct state_dir_write){0};
    roll_call_begin_blocking();
    int rc = bootstrap_open(n);

    roll_call_end_blocking();
    n->reloads++;
    n->reloaded_ms = loop_now_ms(n->loop);
    if (rc != 0) {
        if (rc != DFS_ENOMEM)
            snprintf(n->halted, sizeof n->halted, "cannot reload the Raft log after a lack of memory: %s", dfs_err_text(rc));
        node_end_log(n);
        n->next = (struct state_dir_write){0};
        n->raftlog.raft_cluster_id = raft_cluster_id; /* or masters without a state might bootstrap another cluster */
        n->phase_ms = loop_now_ms(n->loop);
        return;
    }
    if (!node_has_log(n))
        n->applied(n, BYTES_NONE, true);
    log_info("this master has reloaded its Raft log, and takes part again");
    node_set_phase(n, NODE_ASKING);
    n->may_reload = false;
}

/* ---- a master that has a log ---- */

static bool has_raft_cluster(const struct peer *p)
{
    return peer_up(p) && p->status.progress.last_index != 0;
}

static void restart_empty(struct node *n, const struct peer *p, const char *why)
{
    log_warning("master %s %s: this master quarantines its Raft log and joins as a new member", p->name, why);
    node_give_up_log(n);
    node_set_phase(n, NODE_SEEKING);
}

/* Bootstraps a cluster of one from this whole log, committed or not, with ids above all that the other members have reported.
 * That is announced only once it is on disk, because others then abandon their logs. */
static void bootstrap_again(struct node *n, bool recovered)
{
    struct fsm state = {0};
    struct fsm_ids *ids = &state.ids;

    n->consensus.rc = raftlog_replay(&n->raftlog, &state);
    PEERS_EACH(p, &n->peers) {
        struct fsm_ids theirs = *ids;

        theirs.key_high_water = p->status.progress.key_high_water;
        theirs.max_volume_id = p->status.progress.max_volume_id;
        if (p->status.raft_cluster_id == n->raftlog.raft_cluster_id || strcmp(p->status.cluster_id, ids->cluster_id) == 0)
            fsm_ids_merge(ids, &theirs);
    }
    if (n->consensus.rc == 0) {
        safety_margin_apply(ids);
        state.may_lack_sets = true;
        fsm_sets_mark_unconfirmed(&state.sets);
        fsm_journals_mark_stale(&state.journals);
        if (recovered)
            uuid_make_successor(ids->cluster_id);
        ids->open = false;
        log_warning("%s: this master is now the only member of cluster %s, and the others will join it.  %s" MARGIN_TEXT,
                    recovered ? "recovered" : "a standby has seen higher ids, so this directory is from a backup", ids->cluster_id,
                    recovered ? "Remove -recover; " : "From now on, ", ids->key_high_water);
        bootstrap_with(n, &state);
        n->raftlog.recovered = recovered;
        n->unannounced = true;
    }
    fsm_release(&state);
}

static bool has_counted_further(const struct peer_status *a, const struct peer_status *b)
{
    return a->progress.key_high_water > b->progress.key_high_water || a->progress.max_volume_id > b->progress.max_volume_id;
}

/* Whether the log of this only voter is an old copy.  A peer that knows of several voters may instead have missed their removal,
 * but not if this log has never had a second member: a master is promoted only after its admission is stored here. */
static bool is_outgrown(const struct node *n, const struct peer_status *self, const struct peer_status *s)
{
    bool was_always_alone = n->consensus.members_index < RAFTLOG_FIRST_INDEX;

    return (s->leads && s->term >= self->term) || (s->voters > 1 && (was_always_alone || has_counted_further(s, self)));
}

static void check_own_cluster(struct node *n, const struct peer_status *self, const struct peer *p)
{
    const struct peer_status *s = &p->status;
    bool alone = self->votes && self->voters == 1;

    if (node_has_lost_entries(n, p))
        restart_empty(n, p,
                      s->you_were_removed ? "has added this master again"
                                          : "knows of entries that this master has lost, as after a restore from a backup");
    else if (alone && is_outgrown(n, self, s))
        restart_empty(n, p, "has a newer state of this Raft cluster, so this directory is from a backup");
    else if (alone && has_counted_further(s, self)) /* the only voter applies every entry first */
        bootstrap_again(n, false);
    else if (s->leads && s->your_id == self->id && s->term >= self->term)
        n->removed = s->you_were_removed && !alone && consensus_leader(&n->consensus) != self->id;
}

/* Of two Raft clusters that both claim the same cluster id, whether `a` is the one that survives. */
static bool outranks(const struct peer_status *a, const struct peer_status *b)
{
    if (!a->votes || (!b->votes && !b->has_leader))
        return a->votes && a->voters >= b->voters;
    if (a->voters != b->voters)
        return a->voters > b->voters;
    if (a->served != b->served)
        return a->served;
    if (a->progress.key_high_water != b->progress.key_high_water)
        return a->progress.key_high_water > b->progress.key_high_water;
    return a->raft_cluster_id < b->raft_cluster_id;
}

/* A directory was copied or restored, so both masters would assign the same ids. */
static void meet_duplicate(struct node *n, const struct peer_status *self, const struct peer *p)
{
    if (!outranks(&p->status, self))
        return;
    if (!has_counted_further(self, &p->status) || (n->is_from_seed && !n->served)) /* each restore has its own safety margin */
        restart_empty(n, p, "has a different Raft log of the same cluster, which covers everything in this one");
    else if (p->status.has_leader)
        node_halt(n, NODE_HALTED,
                  "master %.100s has a different Raft log of the same cluster: a directory was lost, copied or restored.  This "
                  "master has seen higher ids, and assigns none.  Start it on an empty directory to make it join, or once with "
                  "-recover if the other master is the one that is out of date",
                  p->name);
}

/* A follower may not have heard yet of the first volume. */
static bool own_cluster_is_used(const struct node *n, const struct peer_status *self)
{
    bool used = self->used;

    PEERS_EACH(p, &n->peers)
        used |= p->status.raft_cluster_id == self->raft_cluster_id && p->status.used;
    return used;
}

static void meet(struct node *n, const struct peer_status *self, const struct peer *p)
{
    const struct peer_status *s = &p->status;

    if (uuid_succeeds(s->cluster_id, self->cluster_id) && s->raft_cluster_id != self->raft_cluster_id)
        restart_empty(n, p, "belongs to a cluster that was recovered from this master's cluster");
    else if (self->knows_lost_commits && s->leads && s->raft_cluster_id == self->raft_cluster_id && s->term_base > self->term_base)
        restart_empty(n, p, "has noted that its Raft log has lost entries");
    else if (n->phase == NODE_SUPERSEDED || s->halted)
        return;
    else if (s->raft_cluster_id == self->raft_cluster_id)
        check_own_cluster(n, self, p);
    else if (strcmp(s->cluster_id, self->cluster_id) == 0)
        meet_duplicate(n, self, p);
    else if (!own_cluster_is_used(n, self) && (s->used || s->raft_cluster_id < self->raft_cluster_id) &&
             (s->has_leader || peer_list_has(&n->list, &p->addr)))
        restart_empty(n, p, "belongs to another cluster, and this master's cluster was never used");
}

static void meet_all(struct node *n)
{
    struct peer_status self;

    node_status(n, &self);
    PEERS_EACH(p, &n->peers)
        if (node_has_log(n) && !n->unannounced && n->phase != NODE_HALTED && has_raft_cluster(p))
            meet(n, &self, p);
}

/* ---- -recover ---- */

static bool is_recovered_elsewhere(const struct node *n)
{
    PEERS_EACH(p, &n->peers)
        if (has_raft_cluster(p) && uuid_succeeds(p->status.cluster_id, n->consensus.state.ids.cluster_id))
            return true;
    return false;
}

/* Whether to leave the recovery to another master.  A member that runs at a new address was given -recover, too, or it would not
 * have started.  The longest log goes first, and of equal ones the greatest id. */
static bool yields_recovery(const struct node *n)
{
    uint64_t last = raftlog_last(&n->raftlog);

    PEERS_EACH(p, &n->peers) {
        const struct member *m = node_is_with(n, p) ? member_list_find(&n->consensus.member_list, p->status.id) : NULL;
        uint64_t theirs = p->status.progress.last_index;

        if (m != NULL && !master_addr_equal(&m->addr, &p->addr) && (theirs != last ? theirs > last : m->id > n->raftlog.self_id))
            return true;
    }
    return false;
}

/* NULL when it is needed. */
static const char *why_not_recover(const struct node *n)
{
    const struct member_list *members = &n->consensus.member_list;
    /* At another address its vote does not count. */
    uint32_t up = node_voters_up(n, members, false) - (has_moved(n) && member_list_votes(members, n->raftlog.self_id));

    if (n->raftlog.recovered && !n->options.has_new_key)
        return "it was carried out at an earlier start (to recover again, start once without it)";
    if (is_recovered_elsewhere(n))
        return "another master has recovered the cluster already";
    PEERS_EACH(p, &n->peers) {
        if (p->rc == DFS_EDENIED)
            return "a master with a different key responds, and may be part of a majority";
        if (node_is_with(n, p) && p->status.has_leader)
            return "the Raft cluster has a leader";
    }
    return member_list_voters(members) > 1 && up > member_list_voters(members) / 2 ? "a majority of the masters responds" : NULL;
}

static void recover(struct node *n)
{
    const char *why_not = why_not_recover(n);

    if (why_not == NULL) {
        bootstrap_again(n, true);
        return;
    }
    log_warning("-recover is ignored: %s.  Remove the option", why_not);
    if (has_moved(n) && !is_recovered_elsewhere(n)) /* else meet() has it join that cluster, under a new id */
        node_halt(n, NODE_HALTED,
                  "directory '%.200s' belongs to another address: remove 'raft' and 'state' from it, so that this master joins as "
                  "a new member",
                  n->options.dir);
}

/* ---- a master that has none ---- */

static bool is_better_to_join(const struct peer_status *a, const struct peer_status *b)
{
    if (a->raft_cluster_id == b->raft_cluster_id)
        return a->leads && (!b->leads || a->term > b->term);
    if (a->halted != b->halted)
        return b->halted;
    if (uuid_succeeds(a->cluster_id, b->cluster_id) || uuid_succeeds(b->cluster_id, a->cluster_id))
        return uuid_succeeds(a->cluster_id, b->cluster_id);
    if (a->used != b->used)
        return a->used;
    if (a->used && a->lists_you != b->lists_you)
        return a->lists_you;
    return a->used && a->voters != b->voters ? a->voters > b->voters : a->raft_cluster_id < b->raft_cluster_id;
}

const struct peer *bootstrap_choice(const struct node *n)
{
    const struct peer *best = NULL;

    PEERS_EACH(p, &n->peers)
        if (has_raft_cluster(p) && (best == NULL || is_better_to_join(&p->status, &best->status)))
            best = p;
    return best;
}

/* Whether enough peers have responded, none has a cluster, all have our peer list, and our incarnation is the lowest.  With
 * `again`, all must have confirmed that after our last question. */
static bool may_bootstrap(const struct node *n, bool again)
{
    uint32_t responses = 1;

    PEERS_EACH(p, &n->peers) {
        const struct peer_status *s = &p->status;

        if (p->rc == DFS_EDENIED) /* it runs, and may have a cluster */
            return false;
        if (!peer_up(p))
            continue;
        if (s->raft_cluster_id != 0 || s->list_digest != n->list.digest || s->incarnation <= n->incarnation)
            return false;
        if (again && (s->your_incarnation != n->incarnation || s->your_question != n->question))
            return false;
        responses++;
    }
    return n->options.has_new_key || responses >= (n->options.found != 0 ? n->options.found : n->list.count);
}

/* The second round of responses counts only if it comes from the same processes as the first. */
static void renew_question(struct node *n)
{
    uint64_t asked = 0;

    if (may_bootstrap(n, false))
        PEERS_EACH(p, &n->peers)
            asked += peer_up(p) ? p->status.incarnation : 0;
    n->question += asked != n->asked;
    n->asked = asked;
}

static void bootstrap_cluster(struct node *n)
{
    struct fsm state = {.is_new = true, .ids = {.key_high_water = 1, .open = true}};

    uuid_new(state.ids.cluster_id);
    cluster_key_generate(state.ids.cluster_key);
    if (n->was_used)
        apply_safety_margin(n, &state.ids);
    state.may_lack_sets = n->was_used;
    state.balance.mode = n->was_used ? BALANCE_MODE_UNSET : BALANCE_MODE_ON;
    state.replication.stage = REPLICATION_PENDING;
    if (n->list.count > 1)
        log_info("no master of %s belongs to a cluster: this master bootstraps one, and the others will join", n->list.text);
    bootstrap_with(n, &state);
    n->raftlog.recovered = n->options.recover;
    node_set_phase(n, NODE_MEMBER);
}

static void seek(struct node *n)
{
    const struct peer *p = bootstrap_choice(n);

    if (p != NULL && p->status.leads && p->status.feature_version <= FEATURE_LATEST) {
        log_info("joining cluster %s, whose leader is master %s", p->status.cluster_id, p->name);
        begin_raftlog(n, p->status.raft_cluster_id);
        n->raftlog.recovered = n->options.recover; /* a leftover -recover must not recover the new cluster again */
        node_start_log(n);
        node_set_phase(n, NODE_MEMBER);
    }
    renew_question(n);
    /* A master that left one cluster for another must not bootstrap a third just because that one is briefly unreachable. */
    if (n->phase == NODE_SEEKING && may_bootstrap(n, true) && (n->peers.listener == NULL || n->list.count > 1))
        bootstrap_cluster(n);
}

/* ---- each step ---- */

static void keep_links(struct node *n)
{
    const struct member_list *members = &n->consensus.member_list;

    for (uint32_t i = 0; i < n->list.count; i++)
        peers_want(&n->peers, &n->list.all[i]);
    for (uint32_t i = 0; i < members->count; i++)
        peers_want(&n->peers, &members->members[i].addr);
    PEERS_EACH(p, &n->peers) {
        if (peer_up(p) && p->status.has_leader)
            peers_want(&n->peers, &p->status.leader);
        if (node_runs(n) && peer_gone(p) && p->status.id != 0 && p->status.id == consensus_leader(&n->consensus))
            consensus_leader_gone(&n->consensus);
    }
    peers_step(&n->peers);
}

static bool has_asked_all(const struct node *n)
{
    uint64_t waited_ms = loop_now_ms(n->loop) - n->phase_ms;
    bool patient = n->options.recover || n->options.found != 0; /* these permanently exclude masters that do not respond */
    bool moved = n->options.recover && has_moved(n);            /* the others may be starting with -recover right now */

    PEERS_EACH(p, &n->peers) {
        if (peer_up(p) || (p->tried && !peer_reached(p) && !moved))
            continue;
        if (waited_ms < (patient || peer_reached(p) ? ASK_MS + LINK_TIMEOUT_MS : ASK_MS))
            return false;
    }
    return true;
}

void bootstrap_step(struct node *n)
{
    if (n->may_reload && !n->writing && loop_now_ms(n->loop) >= n->phase_ms + backoff_ms(RELOAD_BACKOFF, n->reloads + 1))
        reload(n);
    if (n->peers.listener == NULL && n->expects_masters && node_has_log(n) && loop_now_ms(n->loop) >= n->listen_ms) {
        n->listen_ms = loop_now_ms(n->loop) + LISTEN_AGAIN_MS;
        (void)peers_listen(&n->peers); /* it logs why it fails */
    }
    if (n->peers.listener != NULL)
        keep_links(n);
    if (n->phase == NODE_ASKING) {
        if (!has_asked_all(n) || (n->options.recover && yields_recovery(n)))
            return;
        node_set_phase(n, node_has_log(n) ? NODE_MEMBER : NODE_SEEKING);
        if (n->options.recover && node_has_log(n) && !has_lost_only_key(n, &n->consensus.member_list))
            recover(n);
    }
    meet_all(n);
    if (node_runs(n) && !node_has_log(n) && node_leader(n) == NULL && loop_now_ms(n->loop) > n->phase_ms + JOIN_MS) {
        node_end_log(n);
        node_set_phase(n, NODE_SEEKING);
    }
    if (n->phase == NODE_SEEKING)
        seek(n);
}
