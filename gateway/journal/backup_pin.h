/* The names of the pins of backups, which are backup:ID:RUN[:SUFFIX], and when they expire.  No recovery point depends on such a
 * pin, so a backup directory that is no longer used must not hold space.  Any thread. */
#ifndef DFS_GATEWAY_JOURNAL_BACKUP_PIN_H
#define DFS_GATEWAY_JOURNAL_BACKUP_PIN_H

#include "gateway/journal/root.h"

#define BACKUP_PIN_PREFIX  "backup:"
#define PIN_SUFFIX_RUNNING ":running" /* a copy of a single run's pin, which that run drops at its end */
#define PIN_SUFFIX_WEEKLY  ":weekly"  /* the run before it was more than NIGHTLY_PIN_S ago */
#define NIGHTLY_PIN_S      (36u * 3600)

/* Whether the pin is a backup's, and should be dropped if it keeps garbage.  `pins` are all those of its journal. */
bool backup_pin_has_expired(const struct journal_pins *pins, const struct journal_pin *pin, bool is_store_full);

#endif
