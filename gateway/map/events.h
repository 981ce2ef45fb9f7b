/* Lets a transaction that only reads wait for another one, so that a service can respond as soon as it has news.  An event is any
 * number that the service chooses.  Both functions are called inside a transaction. */
#ifndef DFS_GATEWAY_MAP_EVENTS_H
#define DFS_GATEWAY_MAP_EVENTS_H

#include "gateway/map/map.h"

#define MAP_WAITERS_MAX 256u

/* Has this run discarded, and repeated after map_signal(), after that time, or when the map closes.  Does nothing if the
 * transaction has waited before, has a ticket, writes or fails, or if MAP_WAITERS_MAX others wait. */
void map_await(struct map_txn *t, uint64_t event, uint32_t timeout_ms);
/* Ends the waits for the event, even if this transaction is discarded. */
void map_signal(struct map_txn *t, uint64_t event);

#endif
