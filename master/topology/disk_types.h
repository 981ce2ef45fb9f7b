/* The disk types that volume servers have reported (-disk), numbered so that a replica needs one byte for its type.  The numbers
 * are local to this process and are never reused.  Runs on the master's loop. */
#ifndef DFS_MASTER_TOPOLOGY_DISK_TYPES_H
#define DFS_MASTER_TOPOLOGY_DISK_TYPES_H

#include <stdint.h>

#include "needle/label.h"

#define DISK_TYPES_MAX    33u
#define DISK_TYPE_HDD 0u
/* Of journal directories.  It lies beyond `last`, and DISK_TYPE_ANY excludes it, so only code that names it places data there. */
#define DISK_TYPE_JOURNAL (DISK_TYPES_MAX - 1)
/* In a query or a placement: disks of every other type.  In a layout: volumes whose replicas are on different types. */
#define DISK_TYPE_ANY UINT8_MAX

/* Zeroed, it knows hdd alone. */
struct disk_types {
    char names[DISK_TYPES_MAX][DISK_TYPE_NAME_MAX + 1]; /* canonical: disk_type_name() */
    uint8_t last;                                       /* the greatest number in use */
    bool overflowed;
};

/* The number of a type in any spelling.  False when no server has reported it, and for DISK_TYPE_JOURNAL. */
bool disk_types_find(const struct disk_types *d, struct bytes name, uint8_t *out);
/* The same for a type that a server reports, which is added if it is new.  Types beyond DISK_TYPES_MAX count as hdd; the first
 * one is logged. */
uint8_t disk_types_add(struct disk_types *d, const char *name);
/* The name for responses and metrics: "hdd", "ssd" or a tag; "mixed" for DISK_TYPE_ANY.  Valid as long as d. */
const char *disk_types_shown(const struct disk_types *d, uint8_t type);

/* Whether a disk of that type can take a replica that needs `wanted`, which may be DISK_TYPE_ANY. */
static inline bool disk_type_suits(uint8_t type, uint8_t wanted)
{
    return wanted == DISK_TYPE_ANY ? type != DISK_TYPE_JOURNAL : type == wanted;
}

#endif
