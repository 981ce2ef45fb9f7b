/* Lets a transaction that only reads wait for another one, so that a service can respond as soon as it has news, and tells whether
 * others are stuck.  An event is any number that the service chooses.  All functions are called inside a transaction. */
#ifndef DFS_GATEWAY_MAP_EVENTS_H
#define DFS_GATEWAY_MAP_EVENTS_H

#include "gateway/map/map.h"

#define MAP_WAITERS_MAX 256u

/* Has this run discarded, and repeated after map_signal(), after that time, or when the map closes.  Does nothing if the
 * transaction has waited before, has a ticket, writes or fails, or if MAP_WAITERS_MAX others wait. */
void map_await(struct map_txn *t, uint64_t event, uint32_t timeout_ms);
/* Ends the waits for the event, even if this transaction is discarded. */
void map_signal(struct map_txn *t, uint64_t event);
/* Whether a record, or a transaction with a ticket, has been waiting for the journal, a checkpoint or a page for half a second. */
bool map_delays_changes(const struct map_txn *t);

#endif
