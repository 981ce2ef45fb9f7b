/* The names of disks, snapshots and pins.  A snapshot's pin has the snapshot's name.  All other pins have a colon in theirs, which
 * a user's names cannot contain.  Pure; any thread. */
#ifndef DFS_GATEWAY_NBD_DISK_NAMES_H
#define DFS_GATEWAY_NBD_DISK_NAMES_H

#include <string.h>
#include <stdint.h>

#include "gateway/journal/journal.h"

#define DISK_NAME_BYTES_MAX    100u
#define CLEANER_ADDRESS_PREFIX TOOL_ADDRESS_PREFIX "nbd cleaner at "

/* Whether a holder with this address is a gateway's idle cleaner, which has no clients and may be deposed at any time. */
static inline bool holder_is_cleaner(const char *address)
{
    return strncmp(address, CLEANER_ADDRESS_PREFIX, strlen(CLEANER_ADDRESS_PREFIX)) == 0;
}

/* The gateway's client as such a holder, with a new id and a short lease.  It draws a random number. */
struct journal_client cleaner_client(const struct journal_client *gateway);

/* Whether a register is that of an import or a restore that is not complete.  It has the disk's name with this suffix. */
#define IMPORT_SUFFIX ":import"
static inline bool disk_is_import(const char *name)
{
    return strstr(name, IMPORT_SUFFIX) != NULL;
}

/* NAME or NAME@SNAP. */
struct disk_name {
    char disk[JOURNAL_NAME_MAX];
    char snapshot[JOURNAL_NAME_MAX]; /* "" for a disk */
};

/* Returns false if a part is not a valid name.  Valid names need no quoting in a shell or a URI. */
bool disk_name_parse(const char *text, struct disk_name *out);

/* The name of the pin that a clone has in its parent. */
void clone_pin_format(uint64_t clone_id, char out[JOURNAL_NAME_MAX]);
/* Returns false if the pin is not that of a clone. */
bool clone_pin_parse(const char *pin, uint64_t *clone_id);

#endif
