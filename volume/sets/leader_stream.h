/* The stream to the leader: reports go out; sets, orders and the lease come in.  Internal to volume/sets; control loop. */
#ifndef DFS_VOLUME_SETS_LEADER_STREAM_H
#define DFS_VOLUME_SETS_LEADER_STREAM_H

#include "net/sys/log.h"
#include "volume/sets/set_updates.h"
#include "volume/sets/sets_lifecycle.h"

#define LEADER_STREAM_HEARTBEAT_MS    1000u
/* From when a beat was sent.  The leader waits 3 s from its answer, so clocks may run at very different speeds. */
#define LEADER_STREAM_LEASE_MS        2000u
#define LEADER_STREAM_HEARTBEATS_KEPT 256u
#define LEADER_STREAM_SILENT_MAX      8u

/* All private; begins zeroed. */
struct leader_stream {
    struct sets_deps deps;
    struct replica_table *table;
    struct set_updates *set_updates;
    struct grpc_channel *channel; /* the heartbeat's */
    struct grpc_call *call;
    uint64_t stream; /* rises with each call */
    bool has_fencing_token;
    struct fencing_token fencing_token;
    uint32_t updates_pending; /* news that are not in force yet */
    struct loop_timer timer, soon, leave_timer;
    struct log_gate gate;

    uint64_t heartbeat, listed_heartbeat; /* the last one; the one that ended this stream's first list, or 0 */
    bool greeted;
    uint64_t sent_ms[LEADER_STREAM_HEARTBEATS_KEPT];
    char silent[LEADER_STREAM_SILENT_MAX][ADDR_TEXT_MAX]; /* under the table's lock */
    uint32_t silent_count;

    bool leaving;
    uint64_t leaving_heartbeat;
    void (*left)(void *arg);
    void *left_arg;
};

/* Before the loop runs; it hears what the intake has taken. */
void leader_stream_init(struct leader_stream *a, const struct sets_deps *deps, struct set_updates *set_updates);
/* After the loop has ended; the call is left to its channel. */
void leader_stream_stop(struct leader_stream *a);
/* The channel to the leader, good until the next call; NULL: there is none that keeps sets. */
void leader_stream_follow(struct leader_stream *a, struct grpc_channel *channel);
/* Sends a beat soon if there is something to tell. */
void leader_stream_wake(struct leader_stream *a);
/* Any thread. */
void leader_stream_report_silent(struct leader_stream *a, const char *url);
/* As sets_leave(). */
void leader_stream_leave(struct leader_stream *a, void (*left)(void *arg), void *arg);

#endif
