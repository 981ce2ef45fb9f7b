/* The phases of this Raft member, its view of the peers, and the scheduling of its disk writes. */
#include "master/raft/node.h"

#include <stdarg.h>
#include <stdio.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/cpu_shortage.h"
#include "net/sys/log.h"
#include "net/sys/rand.h"

#define SNAPSHOT_ENTRIES 1024u

/* ---- phases ---- */

/* If memory runs out again sooner after a reload, the pause before the next one goes on growing. */
#define RELOAD_HELPED_MS 30000u

void node_set_phase(struct node *n, enum node_phase phase)
{
    static const unsigned stops = 1u << NODE_SUPERSEDED | 1u << NODE_HALTED;
    const unsigned allowed[] = {
        [NODE_ASKING] = 1u << NODE_SEEKING | 1u << NODE_MEMBER | stops,
        [NODE_SEEKING] = 1u << NODE_MEMBER | stops,
        [NODE_MEMBER] = 1u << NODE_SEEKING | stops,
        [NODE_SUPERSEDED] = 1u << NODE_SEEKING | 1u << NODE_HALTED,
        [NODE_HALTED] = n->may_reload ? 1u << NODE_ASKING : 0,
    };

    CHECK(allowed[n->phase] & 1u << phase);
    n->phase = phase;
    n->phase_ms = loop_now_ms(n->loop);
}

void node_halt(struct node *n, enum node_phase phase, const char *fmt, ...)
{
    va_list args;

    if (n->phase >= phase)
        return;
    node_set_phase(n, phase);
    va_start(args, fmt);
    vsnprintf(n->halted, sizeof n->halted, fmt, args);
    va_end(args);
    log_error("%s", n->halted);
}

/* A reload would repeat -recover, which only the operator may decide. */
void node_halt_for_memory(struct node *n)
{
    if (n->phase == NODE_HALTED)
        return;
    n->may_reload = !n->options.recover;
    if (loop_now_ms(n->loop) >= n->reloaded_ms + RELOAD_HELPED_MS)
        n->reloads = 0;
    node_halt(n, NODE_HALTED, n->options.recover ? "out of memory for the Raft log: restart this master" : NODE_NO_MEMORY_TEXT);
}

/* ---- who is what ---- */

bool node_has_log(const struct node *n)
{
    return raftlog_last(&n->raftlog) != 0;
}

bool node_runs(const struct node *n)
{
    return n->phase == NODE_MEMBER && n->consensus.rc == 0;
}

bool node_leads(const struct node *n)
{
    return node_runs(n) && consensus_serves(&n->consensus) && n->consensus.state.feature_version >= FEATURE_REQUIRED &&
           !n->handing_over && !n->unannounced;
}

bool node_is_with(const struct node *n, const struct peer *p)
{
    return peer_up(p) && !p->status.halted && p->status.raft_cluster_id != 0 &&
           p->status.raft_cluster_id == n->raftlog.raft_cluster_id;
}

struct peer *node_peer(const struct node *n, const struct member *m)
{
    struct peer *p = peers_find(&n->peers, &m->addr);

    return p != NULL && node_is_with(n, p) && p->status.id == m->id ? p : NULL;
}

const struct peer *node_leader(const struct node *n)
{
    const struct peer *best = NULL;

    if (!node_runs(n))
        return NULL;
    PEERS_EACH(p, &n->peers)
        if (node_is_with(n, p) && p->status.leads && (best == NULL || p->status.term > best->status.term))
            best = p;
    if (best == NULL || best->numeric.host[0] == '\0')
        return NULL;
    if (n->removed || !node_has_log(n)) /* Raft tells these nothing */
        return best;
    return best->status.id == consensus_leader(&n->consensus) && best->status.term == n->raftlog.term ? best : NULL;
}

uint32_t node_voters_up(const struct node *n, const struct member_list *members, bool writing)
{
    uint32_t up = 0;

    for (const struct member *m = members->members; m < members->members + members->count; m++) {
        const struct peer *p = node_peer(n, m);

        if (m->role == MEMBER_VOTER && (p != NULL || m->id == n->raftlog.self_id))
            up += !writing || (p != NULL ? !p->status.cannot_write : node_disk_rc(n) == 0);
    }
    return up;
}

bool node_has_verdict_on(const struct node *n, uint64_t id)
{
    for (uint32_t i = 0; i < RAFT_MEMBERS_MAX; i++)
        if (n->observed.faulty_ids[i] == id)
            return true;
    return false;
}

/* A time by our clock at which the voter was still in our term. */
static uint64_t followed_ms(const struct node *n, const struct member *m)
{
    const struct peer *p = node_peer(n, m);

    if (m->id == n->raftlog.self_id)
        return loop_now_ms(n->loop);
    if (m->role != MEMBER_VOTER || p == NULL || p->status.term != n->raftlog.term || p->status.your_incarnation != n->incarnation)
        return 0;
    return p->status.progress.your_clock_ms;
}

uint64_t node_confirmed_ms(const struct node *n)
{
    const struct member_list *members = &n->consensus.member_list;
    uint64_t times[RAFT_MEMBERS_MAX], latest = 0;

    for (uint32_t i = 0; i < members->count; i++)
        times[i] = followed_ms(n, &members->members[i]);
    for (uint32_t i = 0; i < members->count; i++) {
        uint32_t since = 0;

        for (uint32_t k = 0; k < members->count; k++)
            since += times[k] >= times[i];
        if (since > member_list_voters(members) / 2 && times[i] > latest)
            latest = times[i];
    }
    return latest;
}

int node_disk_trouble(const struct node *n, char why[RAFT_TEXT_MAX])
{
    const struct member_list *members = &n->consensus.member_list;
    uint32_t voters = member_list_voters(members), writing = node_voters_up(n, members, true),
             up = node_voters_up(n, members, false);
    int disk_rc = node_disk_rc(n);

    if (writing > voters / 2 || writing == up)
        return 0;
    if (disk_rc != 0) {
        snprintf(why, RAFT_TEXT_MAX, NODE_DISK_TEXT, n->options.dir, dfs_err_text(disk_rc));
        return disk_rc == DFS_ENOSPC ? DFS_ENOSPC : DFS_EIO;
    }
    snprintf(why, RAFT_TEXT_MAX,
             "%u of %u masters cannot write their state (no space left, or a failed disk), and the rest are not a majority: `dfs "
             "cluster "
             "status` lists them",
             up - writing, voters);
    return DFS_ENOSPC;
}

void node_status(const struct node *n, struct peer_status *out)
{
    const struct fsm_ids *ids = &n->consensus.state.ids;
    const struct peer *leader = node_leader(n);

    *out = (struct peer_status){
        .from = n->options.self,
        .incarnation = n->incarnation,
        .understood = FEATURE_LATEST,
        .list_digest = n->list.digest,
        .question = n->question,
        .cannot_write = node_disk_rc(n) != 0,
        .leaving = n->leaving,
        .halted = n->phase >= NODE_SUPERSEDED,
        .min_replicas = n->options.min_replicas,
        .version = node_version_own(),
        .leader_preference = n->options.leader_preference,
        .voters_up = (uint8_t)node_voters_up(n, &n->consensus.member_list, false),
        .raft_cluster_id = n->raftlog.raft_cluster_id,
        .id = n->raftlog.self_id,
        .term = n->raftlog.term,
        .voters = member_list_voters(&n->consensus.member_list),
        .feature_version = n->consensus.state.feature_version,
        .votes = member_list_votes(&n->consensus.member_list, n->raftlog.self_id) && !n->removed,
        .leads = node_leads(n),
        .served = n->served,
        .term_base = ids->term_base,
        .knows_lost_commits = n->consensus.rc == DFS_ESTALE,
        .fault_transfers = n->succession.fault_transfers,
        .check_round_ms = n->round.is_asked ? n->round.began_ms : 0,
        .checks = n->observed.results,
        .has_leader = leader != NULL || node_leads(n),
        .leader = leader != NULL ? leader->status.from : n->options.self,
        .used = node_has_log(n) && (!ids->open || ids->max_volume_id != 0),
        .progress = {.last_index = raftlog_last(&n->raftlog),
                     .key_high_water = ids->key_high_water,
                     .max_volume_id = ids->max_volume_id,
                     .volumes = n->volumes,
                     .clock_ms = loop_now_ms(n->loop)},
    };
    memcpy(out->list_text, n->list.text, sizeof out->list_text);
    memcpy(out->data_center, n->options.data_center, sizeof out->data_center);
    memcpy(out->cluster_id, ids->cluster_id, sizeof out->cluster_id);
}

/* ---- Raft ---- */

/* Ticks come ten times per election timeout, so a gap of half of one is a pause of this thread. */
static uint64_t running_ms(struct node *n)
{
    uint64_t now_ms = loop_now_ms(n->loop), timeout_ms = n->options.election_timeout_ms;

    if (n->timed_ms != 0 && now_ms > n->timed_ms + timeout_ms / 2)
        n->paused_ms += now_ms - n->timed_ms - timeout_ms / 10;
    n->timed_ms = now_ms;
    return now_ms - n->paused_ms;
}

void node_set_time(struct node *n)
{
    n->consensus.grace_ms = cpu_shortage_grace_ms() / 2; /* an election begins after one to two timeouts */
    consensus_set_time(&n->consensus, running_ms(n));
}

static void on_send(void *arg, uint64_t to, struct bytes message)
{
    struct node *n = arg;

    PEERS_EACH(p, &n->peers)
        if (n->phase == NODE_MEMBER && p->status.id == to)
            peer_send(p, to, message);
}

static void on_applied(void *arg, struct bytes entries, bool from_scratch)
{
    struct node *n = arg;

    n->applied(n, entries, from_scratch);
}

bool node_has_lost_entries(const struct node *n, const struct peer *p)
{
    const struct peer_status *s = &p->status;

    return s->your_id == n->raftlog.self_id && s->progress.you_have > raftlog_last(&n->raftlog) &&
           (s->term >= n->raftlog.term || s->you_were_removed);
}

static void on_message(void *arg, struct peer *from, uint64_t to_id, struct bytes message)
{
    struct node *n = arg;

    if (!node_runs(n) || !node_is_with(n, from) || to_id != n->raftlog.self_id || node_has_lost_entries(n, from))
        return;
    node_set_time(n);
    n->peers.rejected += !consensus_receive(&n->consensus, from->status.id, message);
}

void node_start_log(struct node *n)
{
    struct consensus *c = &n->consensus;
    struct consensus_options o = {n->options.election_timeout_ms, SNAPSHOT_ENTRIES, on_send, on_applied, n};

    if (consensus_start(c, &n->raftlog, &o, running_ms(n)) == 0)
        n->next.state = true;
}

void node_end_log(struct node *n)
{
    consensus_release(&n->consensus);
    raftlog_release(&n->raftlog);
    n->served = n->is_from_seed = n->unannounced = n->removed = n->handing_over = false;
}

void node_give_up_log(struct node *n)
{
    n->next.quarantine |= node_has_log(n);
    node_end_log(n);
    n->next.state = true; /* or the next start would bootstrap a cluster from it */
    n->applied(n, BYTES_NONE, true);
}

/* ---- the disk ---- */

int node_disk_rc(const struct node *n)
{
    if (n->disk_rc != 0 || disk_monitor_state(n->monitor) == DISK_HEALTHY)
        return n->disk_rc;
    return disk_monitor_hangs(n->monitor) ? DFS_ETIMEOUT : DFS_EIO;
}

static void run_write(struct work *w)
{
    struct node *n = CONTAINER_OF(w, struct node, work);
    bool appends = n->write.log.bytes.n != 0 && n->write.log.base == NULL;

    n->write_rc = state_dir_write(&n->state_dir, &n->write);
    n->again_at_once = n->write_rc == DFS_ENOSPC ? state_dir_release_reserve(&n->state_dir) : n->write_rc == DFS_ESTALE && appends;
}

static void note_failed_write(struct node *n)
{
    n->next.quarantine |= n->write.quarantine;
    n->next.state |= n->write.state;
    if (n->again_at_once)
        return;
    if (n->disk_rc != n->write_rc)
        log_error(NODE_DISK_TEXT, n->options.dir, dfs_err_text(n->write_rc));
    n->disk_rc = n->write_rc;
    n->retry_ms = loop_now_ms(n->loop) + NODE_RETRY_MS;
}

static void on_written(struct work *w)
{
    struct node *n = CONTAINER_OF(w, struct node, work);

    n->writing = false;
    raftlog_write_release(&n->write.log);
    if (n->write_rc != 0) {
        note_failed_write(n);
    } else if (n->disk_rc != 0) {
        log_info("the master's state in '%s' can be written again", n->options.dir);
        n->disk_rc = 0;
    }
    if (n->writing_id == 0 || n->writing_id != n->raftlog.self_id)
        return;
    n->unannounced &= n->write_rc != 0;
    raftlog_written(&n->raftlog, n->write_rc == 0);
    node_set_time(n);
    consensus_written(&n->consensus);
}

static void start_write(struct node *n)
{
    bool with_log = node_has_log(n) && raftlog_dirty(&n->raftlog);

    if (n->writing || loop_now_ms(n->loop) < n->retry_ms || !(with_log || n->next.quarantine || n->next.state))
        return;
    n->write = n->next;
    n->next = (struct state_dir_write){0};
    n->writing = true;
    n->writing_id = with_log ? n->raftlog.self_id : 0;
    if (with_log)
        raftlog_take(&n->raftlog, &n->write.log);
    work_submit(n->writer, &n->work);
}

void node_step(struct node *n)
{
    n->served |= node_leads(n) || node_leader(n) != NULL;
    if (n->consensus.rc == 0)
        start_write(n);
    else if (n->consensus.rc == DFS_EVERSION)
        node_halt(n, NODE_HALTED,
                  "the Raft log has an entry from a newer version of dfs; this version supports only feature version %d: upgrade "
                  "this master",
                  FEATURE_LATEST);
    else if (n->consensus.rc == DFS_ENOMEM)
        node_halt_for_memory(n);
    else if (n->consensus.rc == DFS_ESTALE)
        node_halt(n, NODE_SUPERSEDED,
                  "this master's Raft log has committed entries that the leader's has lost.  It joins again when the leader has "
                  "marked its state as outdated.  If that does not happen, stop it, remove '%.200s/raft', and start it again",
                  n->options.dir);
    else
        node_halt(n, NODE_HALTED,
                  "this master's Raft log contradicts the leader's: stop it, remove '%.200s/raft', and start it again",
                  n->options.dir);
}

/* ---- start and end ---- */

int node_init(struct node *n, const struct raft_options *o, struct loop *loop,
              void (*applied)(struct node *n, struct bytes entries, bool from_scratch))
{
    char why[RAFT_TEXT_MAX];
    int rc = state_dir_open(&n->state_dir, o->dir);

    n->options = *o;
    n->loop = loop;
    n->applied = applied;
    n->incarnation = rand_u64();
    n->work = (struct work){.loop = loop, .privileged = true, .run = run_write, .done = on_written};
    peers_init(&n->peers, &n->options, loop, on_message, n);
    if (rc != 0)
        return rc;
    rc = peer_list_parse(o, &n->list, why);
    if (rc != 0)
        log_error("%s", why);
    if (rc == 0)
        rc = disk_monitor_new(&(struct disk_monitor_options){.dir = n->options.dir}, &n->monitor);
    if (rc == 0 && o->probe_disk)
        rc = disk_monitor_start(n->monitor);
    return rc != 0 ? rc : work_pool_new("dfs-m-state", 1, &n->writer);
}

void node_release(struct node *n)
{
    work_pool_free(n->writer);
    peers_release(&n->peers); /* runs what was posted: the end of a write, too */
    node_end_log(n);
    master_allowlists_release(&n->allowlists);
    state_dir_close(&n->state_dir);
    disk_monitor_free(n->monitor);
}
