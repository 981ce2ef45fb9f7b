/* Finds the volume servers that are much slower than their peers, from the times of the puts between them.
 *
 * A slow put may be the fault of either end.  It counts against the receiver if its sender is quick with another
 * server, and against the sender if its receiver is.  So nobody is blamed while all are busy.  The verdict only steers
 * new data, and changes no replica set.  One thread. */
#ifndef DFS_MASTER_SETS_SLOW_SERVERS_H
#define DFS_MASTER_SETS_SLOW_SERVERS_H

#include <stdbool.h>
#include <stdint.h>

#define SLOW_CONFIRM_MS 8000u   /* all its puts must have been slow for so long */
#define SLOW_AVOID_MS   60000u  /* after its last slow put; it then gets writes again, to show whether it has recovered */
#define SLOW_FORGET_MS  600000u /* without any large put */

/* Of one server.  It begins zeroed, and keeps its address. */
struct server_speed {
    struct put_history {
        struct timed_put {
            const struct server_speed *peer;
            uint64_t noted_ms;
            uint32_t took_ms;
        } latest[2];        /* with two different peers; the later one first */
        uint32_t slow_puts; /* in a row */
        uint64_t first_slow_ms, last_slow_ms;
    } sent, received;
};

/* Notes the time of a put for each MiB, or for all of a smaller one. */
void server_speed_note(struct server_speed *sender, struct server_speed *receiver, uint32_t took_ms, uint64_t now_ms);
/* Whether the status should name the server. */
bool server_speed_is_slow(const struct server_speed *s, uint64_t now_ms);
/* Whether new data should go elsewhere. */
bool server_speed_is_avoided(const struct server_speed *s, uint64_t now_ms);

#endif
