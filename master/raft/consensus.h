/* Raft for one member: C-Raft's core (raft_step()) on top of raftlog.h.  It uses no file, socket or clock.  Its owner supplies
 * messages, the time and write completions, so a test can run a whole cluster from one random seed.
 *
 * - No message is sent while a promise (raftlog.h) is not on disk.
 * - A master that starts as the only voter takes a new term.  The library would lead in the old one, and could reuse
 *   the index and term of an entry that only a standby received.
 * - A leader serves once an entry of its own term is applied; an only voter serves at once.
 *
 * Used by one thread.  Callbacks must not call back into it. */
#ifndef DFS_MASTER_RAFT_CONSENSUS_H
#define DFS_MASTER_RAFT_CONSENSUS_H

#include <raft.h>

#include "master/raft/raftlog.h"

/* The maximum number of uncommitted entries on a leader. */
#define CONSENSUS_PENDING_MAX 65536u

struct consensus_options {
    uint32_t election_timeout_ms;
    uint32_t snapshot_entries;                                  /* entries between snapshots */
    void (*send)(void *arg, uint64_t to, struct bytes message); /* may drop the message */
    /* Entries for fsm_apply_bytes(); with from_scratch they apply to an empty state. */
    void (*applied)(void *arg, struct bytes entries, bool from_scratch);
    void *arg;
};

struct consensus {
    /* For the owner to read. */
    struct fsm state; /* brief */
    uint64_t applied;
    struct member_list member_list; /* the latest in the log, committed or not */
    uint64_t members_index;
    /* Nonzero once it has stopped permanently.  DFS_EVERSION: an entry from a newer version; DFS_ESTALE: the leader lacks an
     * entry that is committed here; DFS_ECORRUPT: a leader contradicts the log otherwise; DFS_ENOMEM. */
    int rc;

    struct consensus_options options;
    struct raftlog *raftlog; /* NULL: not started */
    struct raft raft;
    uint64_t now_ms;
    uint64_t serves_from; /* leader: index of its barrier; 0 = none yet */
    uint64_t leader_heard_ms;
    uint32_t grace_ms; /* the owner may set this, to wait so much longer for a leader that is not known to be gone */
    bool leader_gone;
    uint64_t led_term; /* the last term that had a leader */
    struct codec held; /* messages that wait for the disk */
};

/* Starts a zeroed consensus.  It borrows and modifies j, in which at least self_id is set.  Returns c->rc. */
int consensus_start(struct consensus *c, struct raftlog *raftlog, const struct consensus_options *o, uint64_t now_ms);
/* Zeroes it again.  It need not have been started. */
void consensus_release(struct consensus *c);

/* Call before the functions below.  The time must never decrease. */
void consensus_set_time(struct consensus *c, uint64_t now_ms);
/* Call ten times per election timeout; drives heartbeats and elections. */
void consensus_tick(struct consensus *c);
/* Returns false for a malformed message. */
bool consensus_receive(struct consensus *c, uint64_t from, struct bytes message);
/* After raftlog_written(). */
void consensus_written(struct consensus *c);
/* The leader's process is known to have ended: the election need not wait for the timeout. */
void consensus_leader_gone(struct consensus *c);

/* The id of the current leader, which may be this member; 0 = none known. */
uint64_t consensus_leader(const struct consensus *c);
bool consensus_serves(const struct consensus *c);
/* A member's match index; 0 unless this member is the leader. */
uint64_t consensus_matched(const struct consensus *c, uint64_t id);

/* These append an entry at raftlog_last().  DFS_ESTALE: not a serving leader; DFS_EBUSY: too many entries, or a member list, are
 * uncommitted; DFS_ENOMEM.  A new member list differs from the previous one in one member, and has the leader as a voter. */
int consensus_propose(struct consensus *c, const struct entry *e);
int consensus_change(struct consensus *c, struct member_list *members);
/* Transfers leadership to that voter.  This member stops serving, and resumes after an election timeout if the transfer fails.
 * DFS_ESTALE; DFS_EBUSY: that voter lacks entries. */
int consensus_transfer(struct consensus *c, uint64_t id);

#endif
