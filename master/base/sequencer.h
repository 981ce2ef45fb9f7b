/* What must never be handed out twice: needle keys and volume ids.
 *
 * Both are agreed on ahead of use, by KEYS entries of the masters' log: a ceiling that all keys given out stay under, and the
 * greatest volume id given out.  Each leader begins at the ceiling, so no crash and no second leader repeats a key; keys come from
 * memory while the ceiling is raised in the background, a block at a time.  "On the disk" below is on those of a majority.
 *
 * A master that does not lead hands out nothing and changes nothing.  It remembers the keys that servers report, for the time when
 * it does.
 *
 * A state that was lost or is older than the cluster shows by what volume servers report: keys and volumes beyond ours.  Others may
 * have been handed out that no server can tell of yet, so the sequences then go on a good way behind those reported.
 *
 * Belongs to the master's loop. */
#ifndef DFS_MASTER_BASE_SEQUENCER_H
#define DFS_MASTER_BASE_SEQUENCER_H

#include <stdint.h>

#include "master/raft/raft_cluster.h"
#include "master/raft/safety_margin.h"

/* Keys in one step of the ceiling. */
#define SEQUENCER_BLOCK 100000u
/* Keys of one assign: more is refused. */
#define SEQUENCER_COUNT_MAX 0xffffffffull
/* Keys handed out stay below this.  Clients may write under any key, so a server may report a greater one.  Such keys are never
 * handed out, so there is nothing to skip, and one of them does not use up the keys. */
#define SEQUENCER_KEY_END (1ull << 63)
/* When a server reports a volume id beyond the greatest one handed out or seen, ids go on behind it, but only if it is no farther
 * away than this.  Somebody chose one that is, and it must not use up the ids: it is heeded once the sequence comes near it. */
#define SEQUENCER_VOLUME_LEAP (1u << 24)
/* After a failed write the next one is tried so much later. */
#define SEQUENCER_RETRY_MS 500u

struct sequencer;

/* Someone who waits for the state to be on the disk; embedded. */
struct sequencer_waiter {
    void (*fn)(struct sequencer_waiter *w, int rc); /* on the loop, once; rc as for raft_done_fn */
    struct sequencer_waiter *next;
};

/* It does not lead yet.  The group is borrowed.  DFS_ENOMEM. */
int sequencer_new(struct raft_cluster *raft, struct loop *loop, struct sequencer **out);
void sequencer_free(struct sequencer *s);

/* This master has begun to lead. */
void sequencer_lead(struct sequencer *s);
/* It has ceased to: the keys in hand are dropped, and who waits is called with DFS_ESTALE. */
void sequencer_follow(struct sequencer *s);

/* Takes `count` keys in a row.  DFS_EAGAIN: none under the ceiling just now, wait and ask again; DFS_ETOOBIG; DFS_ENOSPC when
 * the keys are used up; DFS_EUNAVAILABLE: the state could not be written just now, sequencer_trouble() says why; DFS_ECANCELLED
 * once stopped; DFS_ESTALE: this master does not lead. */
int sequencer_keys(struct sequencer *s, uint64_t count, uint64_t *first);

/* Takes the next volume id.  It may be used only after the waiter's fn was called with 0.  Returns 0, and
 * calls nothing, when all 32 bits are used up or this master does not lead. */
uint32_t sequencer_volume_id(struct sequencer *s, struct sequencer_waiter *w);

/* Calls back once everything taken or asked for so far is on the disk. */
void sequencer_wait(struct sequencer *s, struct sequencer_waiter *w);
/* Forget a waiter, called back or not. */
void sequencer_unwait(struct sequencer *s, struct sequencer_waiter *w);
/* The loop has ended: who waits is called with DFS_ECANCELLED, and from here on there are no keys, no ids and no writes.
 * sequencer_free() may follow after raft_cluster_stop(). */
void sequencer_stop(struct sequencer *s);

/* A volume server reports keys and volumes that exist, all of them again and again: never hand those out. */
void sequencer_saw_key(struct sequencer *s, uint64_t key);
void sequencer_saw_volume(struct sequencer *s, uint32_t volume_id);
/* Whether that id is greater than ours, and can have been handed out: not one from far away (SEQUENCER_VOLUME_LEAP), not 0. */
bool sequencer_missed_volume(const struct sequencer *s, uint32_t volume_id);
/* Whether a server has reported this key or a greater one.  It may be in use then: an assign that has not answered with it yet
 * takes another one. */
bool sequencer_key_overtaken(const struct sequencer *s, uint64_t key);

/* How many volume servers are up; remembered so that a restarted master knows for whom to wait before it makes volumes. */
void sequencer_set_servers(struct sequencer *s, uint32_t servers);
/* After a damage nobody knows how many there were: whoever comes in time is waited for. */
#define SEQUENCER_SERVERS_UNKNOWN MARGIN_SERVERS_UNKNOWN
uint32_t sequencer_servers(const struct sequencer *s);

/* The state is missing or older than the cluster: servers have volumes and there was no state, or they know of greater volume ids
 * than it does (0 = they do not say).  From here on all is as after a damage.  False: it was so already. */
bool sequencer_doubt(struct sequencer *s, uint32_t known_volume_id);
/* Whether that has ever happened, even if it is not on the disk yet. */
bool sequencer_is_unconfirmed(const struct sequencer *s);

/* ---- which cluster this is ----
 * Volume servers keep the id of their cluster, so that none joins another one by mistake, and a master that has lost its state
 * finds out whose it is.  A new id is open until it is settled: by the first server that names one, or by the first volume id. */
/* A server's folder names this cluster.  True: it is ours, or one that ours was recovered from; or our id is open, and then
 * the leader takes that one. */
bool sequencer_join(struct sequencer *s, const char *cluster_id);
void sequencer_settle(struct sequencer *s);
/* Whether the id is on the disk and for good: servers may be told, to keep it. */
bool sequencer_settled(const struct sequencer *s);
/* What servers keep beside it: the greatest volume id that is on the disk. */
uint32_t sequencer_told_volume_id(const struct sequencer *s);

/* The term that volume servers are told, and that they compare. */
uint64_t sequencer_term(const struct sequencer *s);
/* A server remembers this one.  If it is greater than ours the log was lost or put back, and ours goes on behind it; or this leader
 * is deposed, and then nothing is agreed on. */
void sequencer_saw_term(struct sequencer *s, uint64_t term);

/* The greatest volume id handed out or seen. */
uint32_t sequencer_max_volume_id(const struct sequencer *s);
/* 36 characters; "", as the key, before this master has joined a group. */
const char *sequencer_cluster_id(const struct sequencer *s);
/* By which the servers know each other (net/http/cluster_key.h); kept with the state. */
const char *sequencer_cluster_key(const struct sequencer *s);
/* "" or why the state could not be written last time. */
const char *sequencer_trouble(const struct sequencer *s);

#endif
