/* The part of a heartbeat that volume growth needs: the collections of volumes that are still being opened, and why directories
 * accept no new volumes. The master then waits only for relevant servers, and its errors name the cause. Internal. */
#ifndef DFS_VOLUME_HEARTBEAT_HEARTBEAT_CAPACITY_H
#define DFS_VOLUME_HEARTBEAT_HEARTBEAT_CAPACITY_H

#include <stdint.h>

#include "volume/engine/store.h"

/* With more collections than this, none is listed, and the master assumes that the server may have any. */
#define HEARTBEAT_UNNAMED_MAX 1000u
#define HEARTBEAT_NO_ROOM_MAX 400u

struct heartbeat_unnamed {
    char **names; /* one allocation, including the strings */
    uint32_t n;
};

/* Lists the distinct collections of those of the n volumes whose superblock has not been read yet. DFS_ENOMEM. */
int heartbeat_unnamed_new(const struct volume_info *v, uint32_t n, struct heartbeat_unnamed *out);
void heartbeat_unnamed_release(struct heartbeat_unnamed *u);

struct heartbeat_disks {
    struct heartbeat_disk {
        const char *type; /* valid as long as the store */
        uint32_t slots;   /* existing volumes plus free slots; a directory that is low on space or missing has no free slots */
        uint64_t total_bytes, free_bytes; /* retained deletes count as free */
    } by_type[STORE_LOCATIONS_MAX];
    uint32_t count;
};

/* Sums up the data directories by disk type.  Does not block. */
void heartbeat_disks(struct store *s, struct heartbeat_disks *out);
/* Says why directories accept no new volumes ("data directory 'x' is missing; ..."), or "" if only slots can run out. */
void heartbeat_no_room(struct store *s, char out[HEARTBEAT_NO_ROOM_MAX]);

#endif
