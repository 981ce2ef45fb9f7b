/* The stream to the leader, which sends reports and receives replica sets, orders and the lease. Internal; control loop. */
#ifndef DFS_VOLUME_SETS_LEADER_STREAM_H
#define DFS_VOLUME_SETS_LEADER_STREAM_H

#include "net/sys/log.h"
#include "volume/sets/link_probes.h"
#include "volume/sets/set_updates.h"
#include "volume/sets/sets_lifecycle.h"
#include "volume/sets/shard_reports.h"
#include "volume/sets/shard_tasks.h"

#define LEADER_STREAM_HEARTBEAT_MS    1000u
/* Counted from the sending of a heartbeat. The leader waits 3 s from its response, which tolerates a large clock drift. */
#define LEADER_STREAM_LEASE_MS        2000u
#define LEADER_STREAM_HEARTBEATS_KEPT 256u
#define LEADER_STREAM_SILENT_MAX      8u

/* All fields are private. It must be zeroed before use. */
struct leader_stream {
    struct sets_deps deps;
    struct replica_table *table;
    struct set_updates *set_updates;
    struct shard_tasks *shard_tasks;
    struct shard_reports shard_reports;
    struct grpc_channel *channel; /* borrowed from heartbeat.c */
    struct grpc_call *call;
    uint64_t stream; /* increases with each call */
    bool has_fencing_token;
    struct fencing_token fencing_token;
    uint32_t updates_pending; /* updates that are not installed yet */
    struct loop_timer timer, soon, leave_timer;
    struct log_gate gate;

    uint64_t heartbeat, listed_heartbeat; /* the last one sent; the one that completed this stream's first list, or 0 */
    struct set_heartbeat *message;        /* kept, so that a lack of memory can be reported */
    bool greeted;
    uint64_t sent_ms[LEADER_STREAM_HEARTBEATS_KEPT];
    char silent[LEADER_STREAM_SILENT_MAX][ADDR_TEXT_MAX]; /* under the table's lock */
    uint32_t silent_count;
    struct link_probes *probes;
    bool probes_changed; /* since the last heartbeat */

    bool leaving;
    uint64_t leaving_heartbeat;
    void (*left)(void *arg);
    void *left_arg;
};

/* Call it before the loop runs. It registers for the updates that set_updates has installed. DFS_ENOMEM. */
int leader_stream_init(struct leader_stream *stream, const struct sets_deps *deps, struct set_updates *set_updates,
                       struct shard_tasks *shard_tasks);
/* Call it after the loop has ended. The gRPC call is freed with its channel. */
void leader_stream_stop(struct leader_stream *stream);
/* Sets the channel to the leader, which must stay valid until the next call. NULL: there is no leader that keeps sets. */
void leader_stream_follow(struct leader_stream *stream, struct grpc_channel *channel);
/* Sends a heartbeat soon if there is anything to report. */
void leader_stream_wake(struct leader_stream *stream);
/* Any thread. */
void leader_stream_report_silent(struct leader_stream *stream, const char *url);
/* As sets_leave(). */
void leader_stream_leave(struct leader_stream *stream, void (*left)(void *arg), void *arg);

#endif
