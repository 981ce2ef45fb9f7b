/* Where else a volume is: a cache of the master's answers.
 *
 * One cache for each HTTP loop (no lock), one asker on the control loop that asks the masters, the leader first.  An entry lives
 * VOLUME_LOOKUP_TTL_MS and is forgotten at once when a server it named refuses or cannot be reached.  Addresses in it are
 * numeric: names are resolved on a worker thread before an answer is handed out.  Addresses come from the master only, never
 * from a request.
 *
 * The asker keeps the last answer for each volume.  While no master answers, that is what the loops get: where volumes are does not
 * change without a master, and the servers that are named still say themselves whether they have the volume. */
#ifndef DFS_VOLUME_BASE_VOLUME_LOOKUP_H
#define DFS_VOLUME_BASE_VOLUME_LOOKUP_H

#include <stdint.h>

#include "needle/label.h"
#include "net/addr.h"
#include "net/grpc/grpc.h"
#include "net/sys/loop.h"
#include "net/sys/work.h"

#define VOLUME_LOOKUP_TTL_MS 60000u
#define VOLUME_LOOKUP_FRESH_MS 2000u
#define VOLUME_LOOKUP_MISS_TTL_MS 1000u /* of "nobody has it" */
#define VOLUME_LOOKUP_ENTRIES_MAX 8192u
#define VOLUME_LOOKUP_LOCATIONS_MAX 32u
#define VOLUME_LOOKUP_DEADLINE_MS 2000u
#define VOLUME_LOOKUP_NEXT_MS 150u      /* without an answer for so long, the next master is asked as well */
#define VOLUME_LOOKUP_OLD_TTL_MS 1000u  /* of an answer from before the master fell silent */
#define VOLUME_LOOKUP_NEW_MS 15000u     /* as long as a master waits for the servers that it had */
#define VOLUME_LOOKUP_SILENCE_MS 3000u  /* a master that did not answer is not waited for again so long, where an answer is known */

struct volume_location {
    struct addr addr;                  /* numeric host */
    char url[ADDR_TEXT_MAX];           /* as the master says it: host:port */
    char public_url[ADDR_TEXT_MAX];
    char data_center[LABEL_MAX + 1];   /* "" if it is not known */
};
struct volume_locations {
    uint32_t count;
    bool fewer; /* a master that has just begun to listen names fewer than these */
    bool no_such_volume; /* so the master says; of one whose servers are only away it does not */
    struct volume_location v[];
};

/* ---- the asker: control loop ---- */
struct volume_lookup_asker;
/* The channel to the best master that *tried (0 at first) does not name yet, or NULL.  Called on `control`. */
typedef struct grpc_channel *volume_lookup_channel_fn(void *arg, uint64_t *tried);
/* DFS_ENOMEM. */
int volume_lookup_asker_new(struct loop *control, struct work_pool *pool, volume_lookup_channel_fn *channel, void *arg,
                            struct volume_lookup_asker **out);
/* A master has begun to listen to this server: others may come to it later.  For VOLUME_LOOKUP_NEW_MS an answer with only some
 * of the servers of the one before does not count.  Control loop. */
void volume_lookup_master_is_new(struct volume_lookup_asker *a);
/* After the loops have ended. */
void volume_lookup_asker_free(struct volume_lookup_asker *a);

/* ---- the cache: one loop ---- */
struct volume_lookup;
struct volume_lookup_wait {
    /* rc 0: locations (borrowed until return, perhaps none); else DFS_EUNAVAILABLE, DFS_ENOMEM.  Loop's thread. */
    void (*done)(struct volume_lookup_wait *w, int rc, const struct volume_locations *locations);
    void *arg;
    struct volume_lookup_wait *next; /* private */
};
int volume_lookup_new(struct loop *loop, struct volume_lookup_asker *asker, struct volume_lookup **out);
/* After the loops have ended; waiters are not called. */
void volume_lookup_free(struct volume_lookup *l);
/* 0: *out, borrowed until control returns to the loop.  DFS_EAGAIN: w->done will be called.  DFS_ENOMEM. */
int volume_lookup_get(struct volume_lookup *l, uint32_t volume_id, struct volume_lookup_wait *w,
                      const struct volume_locations **out);
void volume_lookup_forget(struct volume_lookup *l, uint32_t volume_id);
/* The same if the entry is older than VOLUME_LOOKUP_FRESH_MS.  For reads where volumes move: a server that knows of no sets goes on
 * answering after its copy was replaced. */
void volume_lookup_keep_fresh(struct volume_lookup *l, uint32_t volume_id);

#endif
