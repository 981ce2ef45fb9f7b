/* What a heartbeat says for growth: what volumes that are still being opened belong to, and why folders take no new ones.  The
 * master then waits for no server that cannot have what it needs, and its refusals name the cause.  Internal to
 * heartbeat_message.c. */
#ifndef DFS_VOLUME_HEARTBEAT_HEARTBEAT_CAPACITY_H
#define DFS_VOLUME_HEARTBEAT_HEARTBEAT_CAPACITY_H

#include <stdint.h>

#include "volume/engine/store.h"

/* More collections are not told: the server may then have any. */
#define HEARTBEAT_UNNAMED_MAX 1000u
#define HEARTBEAT_NO_ROOM_MAX 400u

struct heartbeat_unnamed {
    char **names; /* one allocation with their texts */
    uint32_t n;
};

/* Collections of those of the n volumes whose superblock is not known yet, each once.  DFS_ENOMEM. */
int heartbeat_unnamed_new(const struct volume_info *v, uint32_t n, struct heartbeat_unnamed *out);
void heartbeat_unnamed_release(struct heartbeat_unnamed *u);

struct heartbeat_disks {
    struct heartbeat_disk {
        const char *type; /* valid as long as the store */
        uint32_t slots;   /* volumes that the directories have and may yet get: one that is low or gone gets none */
        uint64_t total_bytes, free_bytes; /* retained deletes count as free */
    } by_type[STORE_LOCATIONS_MAX];
    uint32_t count;
};

/* Sums up the data directories by disk type.  Does not block. */
void heartbeat_disks(struct store *s, struct heartbeat_disks *out);
/* "data folder 'x' is gone; data folder 'y' is low on space: 12 MB free"; "" when all that can be missing is slots. */
void heartbeat_no_room(struct store *s, char out[HEARTBEAT_NO_ROOM_MAX]);

#endif
