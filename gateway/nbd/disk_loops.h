/* Decides which loop serves an export, and tells the idle cleaner what all loops have open.
 *
 * A handshake that is attaching and an export each keep a claim on their name.  A name stays on its loop as long as it has a claim,
 * so no disk is open on two loops, and a deposed disk's clients reach the loop that remembers it.  Any thread. */
#ifndef DFS_GATEWAY_NBD_DISK_LOOPS_H
#define DFS_GATEWAY_NBD_DISK_LOOPS_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdint.h>
#include <sys/queue.h>

#define DISK_LOOPS_MAX 64u

/* Embedded in its owner, and zeroed at first. */
struct loop_claim {
    /* An export keeps these up to date. */
    _Atomic uint64_t disk_id; /* of the journal that it holds or wants; 0: none */
    atomic_bool is_full;      /* its writes wait for space, and no missing server is expected to bring any */

    /* private */
    const char *name; /* NULL: it is not listed */
    uint32_t loop;
    LIST_ENTRY(loop_claim) entry;
};

/* The fields are private. */
struct disk_loops {
    pthread_mutex_t lock;
    uint32_t count;
    LIST_HEAD(, loop_claim) claims;
};

/* count: 1 to DISK_LOOPS_MAX.  No claim may be left at the release. */
void disk_loops_init(struct disk_loops *d, uint32_t count);
void disk_loops_release(struct disk_loops *d);

/* Claims the loop that has this name, or else the one with the fewest claims, and returns its index.  `name` is borrowed. */
uint32_t disk_loops_choose(struct disk_loops *d, struct loop_claim *claim, const char *name);
/* Claims a given loop.  For a disk, the caller must have a claim on that loop already; a snapshot may be open on several. */
void disk_loops_claim(struct disk_loops *d, struct loop_claim *claim, const char *name, uint32_t loop);
/* The claim need not be listed. */
void disk_loops_unclaim(struct disk_loops *d, struct loop_claim *claim);

/* Whether the journal with this id is an export, in any state. */
bool disk_loops_have_disk(struct disk_loops *d, uint64_t id);
/* Whether the writes of the disk with this id wait for space. */
bool disk_loops_is_full(struct disk_loops *d, uint64_t id);

#endif
