/* Gives net/load/peer_speed.h the times of the puts between volume servers, so that it finds the slow ones.
 *
 * A slow put may be the fault of either end.  It counts against the receiver if its sender is quick with another
 * server, and against the sender if its receiver is.  So nobody is blamed while all are busy.  The verdict only steers
 * new data, and changes no replica set.  One thread. */
#ifndef DFS_MASTER_SETS_SLOW_SERVERS_H
#define DFS_MASTER_SETS_SLOW_SERVERS_H

#include "net/load/peer_speed.h"

/* Of one server.  It begins zeroed, and keeps its address. */
struct server_speed {
    struct put_history {
        struct timed_put {
            const struct server_speed *peer;
            uint64_t noted_ms;
            uint32_t took_ms;
        } latest[2]; /* with two different peers; the later one first */
        struct peer_speed speed;
    } sent, received;
};

/* Notes the time of a put for each MiB, or for all of a smaller one. */
void server_speed_note(struct server_speed *sender, struct server_speed *receiver, uint32_t took_ms, uint64_t now_ms);
/* Whether the status should name the server. */
bool server_speed_is_slow(const struct server_speed *s, uint64_t now_ms);
/* Whether new data should go elsewhere. */
bool server_speed_is_avoided(const struct server_speed *s, uint64_t now_ms);

#endif
