/* Recognizes a message that has been seen before, with bounded memory.  It remembers the messages of two *windows*.  A sender
 * names the window that it has last been told, so a message that is too old to be remembered, or was meant for another process, is
 * rejected too.  Any thread. */
#ifndef DFS_GATEWAY_MAP_PEER_REPLAY_FILTER_H
#define DFS_GATEWAY_MAP_PEER_REPLAY_FILTER_H

#include <pthread.h>

#include "needle/bytes.h"

#define REPLAY_WINDOW_MESSAGES (1u << 17)
#define REPLAY_WINDOW_NONE     0u /* in a response that names none; is never valid */
#define REPLAY_WINDOW_UNKNOWN  1u /* is never valid */

struct replay_filter {
    _Atomic uint64_t window; /* the current one */

    /* private */
    pthread_mutex_t lock;
    uint64_t *tables; /* one for the even windows, and one for the odd; allocated on first use */
    uint32_t count;   /* of the current window's messages */
    uint8_t hash_key[16];
};

/* Begins with a random window. */
void replay_filter_init(struct replay_filter *f);
/* Frees the tables. */
void replay_filter_release(struct replay_filter *f);
/* Whether the message with this id is certainly new; it is then remembered.  Also false if memory is short. */
bool replay_filter_admit(struct replay_filter *f, uint64_t window, struct bytes id);

#endif
