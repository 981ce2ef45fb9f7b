/* Starts and stops the replica sets (sets.h), tells them which leader to follow, and reports their status. */
#ifndef DFS_VOLUME_SETS_SETS_LIFECYCLE_H
#define DFS_VOLUME_SETS_SETS_LIFECYCLE_H

#include "net/text/jsonw.h"
#include "volume/base/rpc.h"
#include "volume/sets/sets.h"

struct budget;

/* All of it is borrowed until sets_free(). */
struct sets_deps {
    const struct volume_node *node;
    struct loop *control;
    struct store *store;
    struct fence *fence;
    struct budget *budget;
    volume_lookup_channel_fn *master; /* supplies the channels to the masters */
    void *master_arg;
};

/* Reads the sets of all directories and sets the guards, before the volumes are loaded. Blocks. DFS_ENOMEM, DFS_ENOTHREAD; *out
 * must be stopped and freed after an error too. */
int sets_new(const struct sets_deps *deps, struct sets **out);
/* Control loop. */
void sets_start(struct sets *s);
/* Ends all waits and threads.  After the loops have ended, before the store stops.  NULL is allowed. */
void sets_stop(struct sets *s);
/* After the heartbeat was freed.  NULL is allowed. */
void sets_free(struct sets *s);

/* Returns the task runner of the server, which shares the lock of the sets.  sets_stop() stops all its tasks.  Any thread. */
struct tasks *sets_tasks(struct sets *s);
/* Returns the server's prober of peers (link_probes.h), which is valid until sets_stop().  Control loop. */
struct link_probes *sets_link_probes(struct sets *s);

/* Sets the channel to the leader (valid until the next call, or NULL), and whether that leader keeps sets. Control loop. */
void sets_follow(struct sets *s, struct grpc_channel *leader, bool keeps_sets);
/* While another server has one of our directories, no volume here is known to be current: reads are marked stale, and writes fail.
 * Control loop. */
void sets_mark_duplicate(struct sets *s, bool duplicate);
/* Gives up the lease permanently, and tells the leader that the server is stopping. `left` is called asynchronously once the
 * leader knows, or after one second. Control loop. */
void sets_leave(struct sets *s, void (*left)(void *arg), void *arg);
/* Reads the sets of a directory that was added to the store, before its volumes are listed. DFS_ENOMEM. Like the next function, it
 * waits for the control loop, and only one thread may call it. */
int sets_add_dir(struct sets *s, uint32_t dir_index);
/* Forgets a directory whose volumes were removed from the store. */
void sets_remove_dir(struct sets *s, uint32_t dir_index);
/* Whether the volume's set is known, and the local replica is not one of its in-sync members. The leader takes a member OUT only
 * while another one remains, so such a replica has no acknowledged write that exists nowhere else. Any thread. */
bool sets_is_dispensable(struct sets *s, uint32_t volume_id);
/* Whether a backfill of the replica has begun and is not complete. Any thread. */
bool sets_is_partial(struct sets *s, uint32_t volume_id);

/* Puts "Sets" and "SetAside" into an open object (sets_status.c).  Blocks. */
void sets_status(struct sets *s, struct store *store, struct jsonw *w);
/* Their rpc.arg is the `struct sets`. */
extern const struct rpc_method sets_calls[];

#endif
