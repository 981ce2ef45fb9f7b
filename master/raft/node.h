/* This master as a member: what the log's thread owns, and what its parts (founding.h, leading.h, telling.h) do with it.  They are
 * run in turn after every step of the thread's loop (group.c), and each acts on what it finds: none waits for an event that it
 * could miss.  Internal to this folder. */
#ifndef DFS_MASTER_RAFT_NODE_H
#define DFS_MASTER_RAFT_NODE_H

#include "master/raft/consensus.h"
#include "master/raft/peers.h"
#include "master/raft/state_dir.h"
#include "net/sys/disk_monitor.h"

/* After a write has failed. */
#define NODE_RETRY_MS 500u
/* Takes the folder and the reason. */
#define NODE_DISK_TEXT      "cannot write the master's state in '%.300s': %s; the master resumes when that is fixed"
#define NODE_NO_MEMORY_TEXT "out of memory for the Raft log: restart this master"

/* How it takes part.
 *   ASKING -> any other;  SEEKING <-> MEMBER;  any -> SUPERSEDED -> SEEKING;  any -> HALTED */
enum node_phase {
    NODE_ASKING,     /* has just started, and tries every other master once: what its folder says may be out of date */
    NODE_SEEKING,    /* has no group */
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
    uint64_t incarnation;
    uint64_t question; /* peer_status.h */
    uint64_t asked;    /* sum of the incarnations that it was put to */
    bool was_used;     /* the folder was used, and has lost what it knew */
    bool served;       /* peer_status.h */
    bool unannounced;  /* it has founded the group anew, and the disk does not have that yet */
    bool removed;
    bool leaving;
    bool handing_over;
    bool wants_sets;
    uint64_t feature_index; /* of the last LEVEL entry that it has proposed */
    uint64_t volumes;
    uint64_t rejoin_id; /* a removed master that is told to begin anew */

    /* The disk: one write at a time, on a thread of its own. */
    struct state_dir state_dir;
    struct disk_monitor *monitor;
    struct work_pool *writer;
    struct work work;
    struct state_dir_write next, write;
    struct fsm_ids file_ids; /* with keeps_file: what `state` is to say */
    bool keeps_file;
    bool writing;
    uint64_t writing_id; /* whose journal */
    int write_rc;
    bool again_at_once;
    int disk_rc; /* not 0: writes fail, and are tried again at retry_ms */
    uint64_t retry_ms;
};

/* Locks the folder and has nothing else yet; logs why it cannot.  node_release() follows in any case, after the loop has ended. */
int node_init(struct node *n, const struct raft_options *o, struct loop *loop,
              void (*applied)(struct node *n, struct bytes entries, bool from_scratch));
void node_release(struct node *n);

/* CHECKs the move. */
void node_set_phase(struct node *n, enum node_phase phase);
/* Moves to NODE_SUPERSEDED or NODE_HALTED, unless it is there already, and logs the sentence. */
void node_halt(struct node *n, enum node_phase phase, const char *fmt, ...) __attribute__((format(printf, 3, 4)));

/* Runs Raft on n->journal.  A failure shows in n->consensus.rc. */
void node_start_log(struct node *n);
/* Forgets its journal; the file stays until another one is written. */
void node_end_log(struct node *n);
/* The same for good: the file is set aside. */
void node_give_up_log(struct node *n);
/* As consensus_propose(), and keeps `state` ahead of the log. */
int node_propose(struct node *n, const struct entry *e);
/* Begins a write if one is due, and halts when Raft has failed. */
void node_step(struct node *n);

/* Whether it has entries or a snapshot; whether Raft runs; whether it serves as the leader. */
bool node_has_log(const struct node *n);
bool node_runs(const struct node *n);
bool node_leads(const struct node *n);
/* Whether the peer is up and of this master's group. */
bool node_is_with(const struct node *n, const struct peer *p);
/* Whether that leader has had entries acknowledged that this master's log lacks. */
bool node_has_lost_entries(const struct node *n, const struct peer *p);
/* The process that is that member now; NULL: it is down, halted, or this one. */
struct peer *node_peer(const struct node *n, const struct member *m);
/* Another master that serves this one as its leader, or NULL. */
const struct peer *node_leader(const struct node *n);
/* Voters of that roster that are up; with `writing` only those whose disks work. */
uint32_t node_voters_up(const struct node *n, const struct member_list *r, bool writing);
/* For a leader: no later one was elected before this time of the loop. */
uint64_t node_confirmed_ms(const struct node *n);
/* 0, or why this master cannot write its state: the last write has failed, or the probes show that its disk hangs or fails. */
int node_disk_rc(const struct node *n);
/* 0, or the code and the sentence for a leader that can have nothing agreed on because of disks. */
int node_disk_trouble(const struct node *n, char why[RAFT_TEXT_MAX]);
/* Its status, but for the fields about the receiver. */
void node_status(const struct node *n, struct peer_status *out);

#endif
