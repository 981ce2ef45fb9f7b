/* What must never be handed out twice: needle keys and volume ids.
 *
 * Both are persisted ahead of use in one file, `<dir>/state`: a ceiling that all keys given out stay under, and the greatest
 * volume id given out.  A restart begins at the ceiling, so no crash repeats a key; keys come from memory while the ceiling is
 * raised in the background, a block at a time.  The file is replaced whole (tmp, fsync, rename, fsync of the folder).
 *
 * A state that was lost or is older than the cluster shows by what volume servers report: keys and volumes beyond ours.  Others may
 * have been handed out that no server can tell of yet, so the sequences then go on a good way behind those reported.
 *
 * Belongs to the master's loop; the file is written by a worker. */
#ifndef DFS_MASTER_SEQUENCER_H
#define DFS_MASTER_SEQUENCER_H

#include <stdbool.h>
#include <stdint.h>

#include "net/http/cluster_key.h"
#include "net/sys/work.h"
#include "net/uuid.h"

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
/* When a server reports a key beyond ours, keys go on so far behind it: ids may be on their way to that server. */
#define SEQUENCER_KEY_SKIP 1000000u
/* After the state was damaged or lost, keys begin where the clock says: so many for each second since 2024.  Nothing else keeps
 * them apart from those that were handed out before and are still on their way, also when it happens twice. */
#define SEQUENCER_KEYS_A_SECOND (1u << 20)
/* Volume ids then go on so far behind the greatest one known: servers that are away may have greater ones. */
#define SEQUENCER_VOLUME_SKIP 1000u
#define SEQUENCER_ID_BYTES UUID_BYTES
/* After a failed write the state is written again when somebody needs it, but not sooner than this. */
#define SEQUENCER_RETRY_MS 1000u
#define SEQUENCER_TROUBLE_MAX 512

struct sequencer;

/* Someone who waits for the state to be on the disk; embedded. */
struct sequencer_waiter {
    void (*fn)(struct sequencer_waiter *w, int rc); /* on the loop, once; rc of the write */
    struct sequencer_waiter *next;
};

/* Makes the folder when missing, takes its lock (DFS_EBUSY: another master runs there), reads the state or makes the first one.
 * Blocks.  A damaged state (empty, zeros, cut) is kept as `state.damaged`, and a new one begins behind what may have been handed
 * out, as it does where a state was written before and is gone; one that is whole but not ours is DFS_ECORRUPT and is left as it
 * is.  One log line says why.  A disk that is full or broken is no error: who asks for keys is told of it until the state could be
 * written. */
int sequencer_open(const char *dir, struct loop *loop, struct work_pool *pool, struct sequencer **out);
void sequencer_free(struct sequencer *s);

/* Takes `count` keys in a row.  DFS_EAGAIN: none under the ceiling just now, wait and ask again; DFS_ETOOBIG; DFS_ENOSPC when
 * the keys are used up; DFS_EUNAVAILABLE: the state could not be written just now, sequencer_trouble() says why; DFS_ECANCELLED
 * once stopped. */
int sequencer_keys(struct sequencer *s, uint64_t count, uint64_t *first);

/* Takes the next volume id.  It may be used only after the waiter's fn was called with 0.  Returns 0, and
 * calls nothing, when all 32 bits are used up. */
uint32_t sequencer_volume_id(struct sequencer *s, struct sequencer_waiter *w);

/* Calls back once everything taken or asked for so far is on the disk. */
void sequencer_wait(struct sequencer *s, struct sequencer_waiter *w);
/* Forget a waiter, called back or not. */
void sequencer_unwait(struct sequencer *s, struct sequencer_waiter *w);
/* The loop has ended: who waits is called with DFS_ECANCELLED, and from here on there are no keys, no ids and no writes.  What is
 * being written is finished by work_pool_free(); only after it, and after loop_run_posted(), may sequencer_free() follow. */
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
#define SEQUENCER_SERVERS_UNKNOWN (UINT32_MAX - 1)
uint32_t sequencer_servers(const struct sequencer *s);

/* The state is missing or older than the cluster: servers have volumes and there was no state, or they know of greater volume ids
 * than it does (0 = they do not say).  From here on all is as after a damage.  False: it was so already. */
bool sequencer_doubt(struct sequencer *s, uint32_t known_volume_id);

/* ---- which cluster this is ----
 * Volume servers keep the id of their cluster, so that none joins another one by mistake, and a master that has lost its state
 * finds out whose it is.  A new id is open until it is settled: by the first server that names one, or by the first volume id. */
/* A server's folder names this cluster.  True: it is ours; while our id is open we take that one. */
bool sequencer_join(struct sequencer *s, const char *cluster_id);
void sequencer_settle(struct sequencer *s);
/* Whether the id is on the disk and for good: servers may be told, to keep it. */
bool sequencer_settled(const struct sequencer *s);
/* What servers keep beside it: the greatest volume id that is on the disk. */
uint32_t sequencer_told_volume_id(const struct sequencer *s);

/* The greatest volume id handed out or seen. */
uint32_t sequencer_max_volume_id(const struct sequencer *s);
/* 36 characters. */
const char *sequencer_cluster_id(const struct sequencer *s);
/* By which the servers know each other (net/http/cluster_key.h); kept with the state. */
const char *sequencer_cluster_key(const struct sequencer *s);
/* "" or why the state could not be written last time. */
const char *sequencer_trouble(const struct sequencer *s);

#endif
