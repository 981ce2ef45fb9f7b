/* The stream to the leader: reports go out; sets, orders and the lease come in.  Internal to volume/sets; control loop. */
#ifndef DFS_VOLUME_SETS_ATTEND_H
#define DFS_VOLUME_SETS_ATTEND_H

#include "net/sys/log.h"
#include "volume/sets/intake.h"

#define ATTEND_BEAT_MS 1000u
/* From when a beat was sent.  The leader waits 3 s from its answer, so clocks may run at very different speeds. */
#define ATTEND_LEASE_MS 2000u
#define ATTEND_BEATS_KEPT 256u
#define ATTEND_SILENT_MAX 8u

struct volume_server;

/* All private; begins zeroed. */
struct attend {
    struct volume_server *server;
    struct copies *table;
    struct intake *intake;
    struct grpc_channel *channel; /* the heartbeat's */
    struct grpc_call *call;
    uint64_t stream; /* rises with each call */
    bool has_mandate;
    struct mandate mandate;
    uint32_t at_intake; /* news that are not in force yet */
    struct loop_timer timer, soon, leave_timer;
    struct log_gate gate;

    uint64_t beat, listed_beat; /* the last one; the one that ended this stream's first list, or 0 */
    bool greeted;
    uint64_t sent_ms[ATTEND_BEATS_KEPT];
    char silent[ATTEND_SILENT_MAX][ADDR_TEXT_MAX]; /* under the table's lock */
    uint32_t silent_count;

    bool leaving;
    uint64_t leaving_beat;
    void (*left)(void *arg);
    void *left_arg;
};

/* Before the loop runs; it hears what the intake has taken. */
void attend_init(struct attend *a, struct volume_server *server, struct intake *intake);
/* After the loop has ended; the call is left to its channel. */
void attend_stop(struct attend *a);
/* The channel to the leader, good until the next call; NULL: there is none that keeps sets. */
void attend_follow(struct attend *a, struct grpc_channel *channel);
/* Sends a beat soon if there is something to tell. */
void attend_wake(struct attend *a);
/* Any thread. */
void attend_tell_silent(struct attend *a, const char *url);
/* As sets_leave(). */
void attend_leave(struct attend *a, void (*left)(void *arg), void *arg);

#endif
