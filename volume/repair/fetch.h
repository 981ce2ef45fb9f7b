/* Fetches records of any size from a peer in bounded messages, and reads ahead. pair.h lists the errors. */
#ifndef DFS_VOLUME_REPAIR_FETCH_H
#define DFS_VOLUME_REPAIR_FETCH_H

#include "needle/needle.h"
#include "volume/repair/pair.h"

/* Receives the peer's current entries for some keys. `records` holds one complete, unverified record for each ENTRY_LIVE. */
typedef int fetch_fn(void *arg, const struct replica_entry *rows, uint32_t count, struct bytes records);
/* Fetches the keys of up to WIRE_ROWS_MAX entries, whose sizes are only a hint. store_entries.h explains now_s. An error from
 * got() ends the fetch. */
int fetch_records(struct pair *p, const struct replica_entry *wanted, uint32_t count, uint64_t now_s, fetch_fn *got, void *arg);

/* Whether the record matches the index entry and its checksum. *out points into the record. */
bool fetch_is_intact(uint8_t version, const struct replica_entry *row, struct bytes record, struct needle *out);
/* Fetches the live record of a key from each in-sync peer in turn, until use() returns 0. use() gets each intact record exactly
 * as it is in the peer's .dat, which may be a different version from the local one. Blocks; any thread but a loop.
 * DFS_ENOTFOUND: all peers responded, and no record was used. Any other error says why a peer could not be asked. */
int repair_fetch_record(struct repairer *repairer, uint32_t volume_id, uint64_t key, int (*use)(void *arg, struct bytes record),
                        void *arg);
/* The same, but skips the peer whose index in the view is `but`. */
int fetch_intact_record(struct pair *p, uint32_t but, uint64_t key, int (*use)(void *arg, struct bytes record), void *arg);

#endif
