/* Versions of the sister, into this copy. */
#ifndef DFS_VOLUME_REPAIR_PULL_H
#define DFS_VOLUME_REPAIR_PULL_H

#include "volume/repair/pair.h"

/* Fetches the records of the live rows and hands them to the writer, with a tombstone for each other row; those that win are
 * counted in p->stored.  A corrupt record comes from another sister, or else is kept as it is.  The rows, WIRE_ROWS_MAX at most,
 * are overwritten.  Errors: pair.h. */
int pull_versions(struct pair *p, struct replica_entry *rows, uint32_t count);
/* The same for one live row, whose record takes the place of the one here with the same time. */
int pull_over_torn(struct pair *p, struct replica_entry row);

#endif
