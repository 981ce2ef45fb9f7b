/* Raft for one member: C-Raft's core (raft_step()) over a journal.  It has no file, socket or clock: its owner brings messages, the
 * time, and news of the disk, so a test can run a whole group from one seed.
 *
 * - No message leaves while a promise is not on the disk.
 * - Whoever is the only voter in the log that it starts with takes a new term.  The library would lead in the old one, and could
 *   give the index and term of an entry that only a standby got to another entry.
 * - A leader serves once an entry of its own term is applied; the only voter at once.
 *
 * Belongs to one thread.  Callbacks must not call back. */
#ifndef DFS_MASTER_RAFT_CONSENSUS_H
#define DFS_MASTER_RAFT_CONSENSUS_H

#include <raft.h>

#include "master/raft/raftlog.h"

/* Entries that a leader takes beyond those that are committed. */
#define CONSENSUS_PENDING_MAX 65536u

struct consensus_options {
    uint32_t election_timeout_ms;
    uint32_t snapshot_entries; /* a snapshot after so many */
    void (*send)(void *arg, uint64_t to, struct bytes message); /* may lose it */
    /* Entries for fsm_apply_bytes(); anew: on an empty state. */
    void (*applied)(void *arg, struct bytes entries, bool from_scratch);
    void *arg;
};

struct consensus {
    /* For the owner to read. */
    struct fsm state; /* brief */
    uint64_t applied;
    struct member_list member_list; /* the latest in the log, committed or not */
    uint64_t members_index;
    /* Not 0: it has stopped for good.  DFS_EVERSION: an entry of a newer program; DFS_ECORRUPT: a leader contradicts what is
     * committed; DFS_ENOMEM. */
    int rc;

    struct consensus_options options;
    struct raftlog *raftlog; /* NULL: not started */
    struct raft raft;
    uint64_t now_ms;
    uint64_t serves_from; /* leader: index of its barrier; 0 = none yet */
    uint64_t leader_heard_ms;
    bool leader_gone;
    uint64_t led_term; /* the last one that had a leader */
    struct codec held; /* messages that wait for the disk */
};

/* Starts a zeroed one on the journal, which it borrows and changes, and which has self_id at least.  Returns c->rc. */
int consensus_start(struct consensus *c, struct raftlog *j, const struct consensus_options *o, uint64_t now_ms);
/* It is zeroed again; one that was not started is fine. */
void consensus_release(struct consensus *c);

/* Before the calls below; the time never goes back. */
void consensus_set_time(struct consensus *c, uint64_t now_ms);
/* Ten times in an election timeout: heartbeats and elections. */
void consensus_tick(struct consensus *c);
/* False: the bytes are no message. */
bool consensus_receive(struct consensus *c, uint64_t from, struct bytes message);
/* After raftlog_written(). */
void consensus_written(struct consensus *c);
/* The leader's process is known to have ended: the election need not wait for the timeout. */
void consensus_leader_gone(struct consensus *c);

/* Whom it takes for the leader, itself included; 0 = nobody. */
uint64_t consensus_leader(const struct consensus *c);
bool consensus_serves(const struct consensus *c);
/* How far a member's log is known to equal the leader's; 0 on others than the leader. */
uint64_t consensus_matched(const struct consensus *c, uint64_t id);

/* These append an entry, which is raftlog_last() then.  DFS_ESTALE: it does not serve; DFS_EBUSY: too many entries, or a roster,
 * are not committed yet; DFS_ENOMEM.  A roster differs from the one before in one member, and the leader votes in it. */
int consensus_propose(struct consensus *c, const struct entry *e);
int consensus_change(struct consensus *c, struct member_list *r);
/* Has another voter take over.  This one does not serve meanwhile, and does again after an election timeout if nothing came of it.
 * DFS_ESTALE; DFS_EBUSY: that voter lacks entries. */
int consensus_transfer(struct consensus *c, uint64_t id);

#endif
