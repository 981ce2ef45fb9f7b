/* Copies versions from the peer into the local replica. */
#ifndef DFS_VOLUME_REPAIR_PULL_H
#define DFS_VOLUME_REPAIR_PULL_H

#include "volume/repair/pair.h"

/* Fetches the records of the live entries and passes them to the writer, with a tombstone for every other entry. Versions that
 * win are counted in p->stored. A corrupt record is fetched from another peer, or else copied unchanged. The entries, at most
 * WIRE_ROWS_MAX, are overwritten. Errors: pair.h. */
int pull_versions(struct pair *p, struct replica_entry *rows, uint32_t count);
/* The same for one live entry, whose record replaces the local record with the same timestamp. */
int pull_over_torn(struct pair *p, struct replica_entry row);

#endif
