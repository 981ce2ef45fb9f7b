/* This master as a Raft member: the state that the Raft thread owns.  bootstrap.h, reconfig.h and status_report.h run in turn
 * after every step of the thread's loop (raft_cluster.c).  Each acts on the current state, so none can miss an event.
 * Internal to this directory. */
#ifndef DFS_MASTER_RAFT_NODE_H
#define DFS_MASTER_RAFT_NODE_H

#include "master/raft/consensus.h"
#include "master/raft/peers.h"
#include "master/raft/state_dir.h"
#include "master/raft/succession.h"
#include "net/sys/disk_monitor.h"

/* The delay after a failed write. */
#define NODE_RETRY_MS 500u
/* Arguments: the directory and the reason. */
#define NODE_DISK_TEXT      "cannot write the master's state in '%.300s': %s; the master resumes when that is fixed"
#define NODE_NO_MEMORY_TEXT "out of memory for the Raft log: this master takes no part until it has reloaded the log"

/* Transitions:
 *   ASKING -> any other;  SEEKING <-> MEMBER;  any -> SUPERSEDED -> SEEKING;  any -> HALTED;  HALTED -> ASKING if memory ran out */
enum node_phase {
    NODE_ASKING,     /* has just started, and contacts every other master once, as its own state may be outdated */
    NODE_SEEKING,    /* has no Raft cluster */
    NODE_MEMBER,     /* or about to be one */
    NODE_SUPERSEDED, /* its cluster was recovered without it */
    NODE_HALTED,
};

struct node {
    struct raft_options options;
    struct peer_list list;
    struct loop *loop;
    struct peers peers;
    struct raftlog raftlog;
    struct consensus consensus;
    void (*applied)(struct node *n, struct bytes entries, bool from_scratch);

    enum node_phase phase;
    uint64_t phase_ms;
    char halted[RAFT_TEXT_MAX]; /* why it is superseded or halted */
    bool may_reload;            /* it is halted for lack of memory, and will reload the log */
    uint32_t reloads;           /* the attempts that have not helped for long */
    uint64_t reloaded_ms;       /* the last of them */
    uint64_t timed_ms, paused_ms; /* node_set_time(): its last call, and what it has left out */
    uint64_t incarnation;
    uint64_t question; /* peer_status.h */
    uint64_t asked;    /* sum of the incarnations of the peers that were asked */
    bool was_used;     /* the directory was used before, but has lost its state */
    bool is_from_seed; /* this process has bootstrapped the log from the seed of a restore */
    bool served;       /* peer_status.h */
    bool unannounced;  /* it has bootstrapped the cluster again, and that is not on disk yet */
    bool removed;
    bool leaving;
    bool expects_masters; /* raft_cluster_listen() */
    uint64_t listen_ms;   /* the earliest time for the next attempt */
    bool handing_over;
    uint64_t volumes;
    uint64_t rejoin_id; /* a removed master that is told to rejoin with an empty log */

    struct master_allowlists allowlists; /* allowlist_vote.h */

    /* Who should lead. */
    struct raft_observations observed;
    struct succession succession;
    struct check_round { /* check_rounds.h; zeroed unless it is the leader */
        uint64_t began_ms, wanted_ms;
        uint64_t acquitted_ms; /* raft_view */
        uint32_t failures;     /* that the voters reported at the last step */
        bool is_accused;       /* raft_view */
        bool is_asked;         /* its status still names the round */
    } round;

    /* The disk: one write at a time, on a thread of its own. */
    struct state_dir state_dir;
    struct disk_monitor *monitor;
    struct work_pool *writer;
    struct work work;
    struct state_dir_write next, write;
    bool writing;
    uint64_t writing_id; /* self_id of the log being written */
    int write_rc;
    bool again_at_once;
    int disk_rc; /* not 0: writes fail, and are tried again at retry_ms */
    uint64_t retry_ms;
};

/* Locks the state directory, and logs failures.  Always call node_release() afterwards, once the loop has ended. */
int node_init(struct node *n, const struct raft_options *o, struct loop *loop,
              void (*applied)(struct node *n, struct bytes entries, bool from_scratch));
void node_release(struct node *n);

/* CHECKs that the transition is allowed. */
void node_set_phase(struct node *n, enum node_phase phase);
/* Moves to NODE_SUPERSEDED or NODE_HALTED, unless it is there already, and logs the sentence. */
void node_halt(struct node *n, enum node_phase phase, const char *fmt, ...) __attribute__((format(printf, 3, 4)));
/* Halts, unless it has already, until bootstrap_step() has reloaded the log: what is in memory may be incomplete. */
void node_halt_for_memory(struct node *n);

/* Call before the functions of consensus.h.  Raft's time leaves out the pauses of this thread, in which it could hear nobody, so a
 * pause of all masters causes no election. */
void node_set_time(struct node *n);
/* Runs Raft on n->raftlog.  A failure shows in n->consensus.rc. */
void node_start_log(struct node *n);
/* Drops the log from memory; the file stays until another one is written. */
void node_end_log(struct node *n);
/* Drops the log permanently: the file is quarantined. */
void node_give_up_log(struct node *n);
/* Begins a write if one is due, and halts when Raft has failed. */
void node_step(struct node *n);

/* Whether it has entries or a snapshot; whether Raft runs; whether it serves as the leader. */
bool node_has_log(const struct node *n);
bool node_runs(const struct node *n);
bool node_leads(const struct node *n);
/* Whether the peer is up and belongs to this master's Raft cluster. */
bool node_is_with(const struct node *n, const struct peer *p);
/* Whether this master has acknowledged entries to that leader that its log now lacks. */
bool node_has_lost_entries(const struct node *n, const struct peer *p);
/* The peer that currently is that member; NULL if it is down, halted, or this master. */
struct peer *node_peer(const struct node *n, const struct member *m);
/* The other master that is this one's serving leader, or NULL. */
const struct peer *node_leader(const struct node *n);
/* Voters of that member list that are up; with `writing` only those whose disks work. */
uint32_t node_voters_up(const struct node *n, const struct member_list *members, bool writing);
/* On a leader: whether it finds the node of that member faulty. */
bool node_has_verdict_on(const struct node *n, uint64_t id);
/* On a leader: the loop time before which no newer leader can have been elected. */
uint64_t node_confirmed_ms(const struct node *n);
/* 0, or why this master cannot write its state: the last write has failed, or the probes show that its disk hangs or fails. */
int node_disk_rc(const struct node *n);
/* 0, or the error code and message for a leader that cannot commit because too many disks fail. */
int node_disk_trouble(const struct node *n, char why[RAFT_TEXT_MAX]);
/* Fills in this master's status, except the fields about the receiver. */
void node_status(const struct node *n, struct peer_status *out);

#endif
