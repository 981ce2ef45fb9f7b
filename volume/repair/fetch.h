/* Records from a sister, of any size, in bounded messages.  The next is on its way while one is used.  Errors: pair.h. */
#ifndef DFS_VOLUME_REPAIR_FETCH_H
#define DFS_VOLUME_REPAIR_FETCH_H

#include "needle/needle.h"
#include "volume/repair/pair.h"

/* What the sister has of some keys by now.  `records` has one for each ENTRY_LIVE, whole and not verified. */
typedef int fetch_fn(void *arg, const struct replica_entry *rows, uint32_t count, struct bytes records);
/* Fetches the keys of up to WIRE_ROWS_MAX rows, whose sizes are only a hint.  store_entries.h explains now_s.  An error from
 * got() ends the fetch. */
int fetch_records(struct pair *p, const struct replica_entry *wanted, uint32_t count, uint64_t now_s, fetch_fn *got, void *arg);

/* Whether the record is the one that the row names, and verifies.  *out points into it. */
bool fetch_is_intact(uint8_t version, const struct replica_entry *row, struct bytes record, struct needle *out);
/* Fetches the live record of a key from one full sister after the other.  Each that verifies is shown to use(), whole, as it stands
 * in the sister's .dat, until that returns 0; it may be another version than the one here.  Blocks; any thread but a loop.
 * DFS_ENOTFOUND: all have answered, and none had a record that was used; else why one could not be asked. */
int repair_fetch_record(struct repairer *m, uint32_t volume_id, uint64_t key, int (*use)(void *arg, struct bytes record),
                        void *arg);
/* The same from all full sisters of the view but the one with that index. */
int fetch_intact_record(struct pair *p, uint32_t but, uint64_t key, int (*use)(void *arg, struct bytes record), void *arg);

#endif
