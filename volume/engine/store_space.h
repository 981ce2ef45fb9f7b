/* What the policy for space (net/cluster/SPACE.md) asks of the engine, beside the vacuum calls of store.h.  Calls may block. */
#ifndef DFS_VOLUME_ENGINE_STORE_SPACE_H
#define DFS_VOLUME_ENGINE_STORE_SPACE_H

#include <stddef.h>
#include <stdint.h>

#include "net/cluster/collection_role.h"

struct store;

/* The index of the first directory that has the same free space: that of a file system, of a pool, or of a quota.  Any thread. */
uint32_t store_space_of(const struct store *s, uint32_t dir_index);
/* The project whose quota limits the directory, or 0. */
uint32_t store_project_of(const struct store *s, uint32_t dir_index);
/* What dfs stores in that space, plus what is free there, including the reserve.  0 if it is unknown.  Any thread. */
uint64_t store_capacity_bytes(struct store *s, uint32_t dir_index);
/* What is preallocated in that space and still unwritten.  It counts as free.  Any thread. */
uint64_t store_unwritten_bytes(const struct store *s, uint32_t dir_index);

/* With -max 0, a directory's slots follow its room, so a small volume uses none up.  All are 0 with another -max. */
struct auto_slots {
    uint64_t renewal_bytes; /* until it has taken so much more, it has room for a whole volume, and so a free slot */
    uint32_t renewed;       /* the most volumes that it can add until then */
    uint32_t assured;       /* those that it can add whatever their sizes */
};

/* Any thread. */
struct auto_slots store_auto_slots(struct store *s, uint32_t dir_index);
/* Records the garbage that the directory frees when its space is needed, which counts as room for slots.  Any thread. */
void store_note_garbage(struct store *s, uint32_t dir_index, uint64_t bytes);

/* The space of a data directory.  The figures of the room lie above the directory's reserve. */
struct dir_room {
    uint64_t capacity_bytes; /* store_capacity_bytes() */
    uint64_t free_bytes;
    uint64_t room_bytes;      /* with the trash; 0 while it rejects writes */
    uint64_t redundant_bytes; /* of the quarantined replicas that are removed when space is needed */
    uint64_t requested_bytes; /* the room that the leader wants there for a copy, or 0 */
    bool request_keeps_undo;  /* that room must cost no deleted file its undo */
};

/* The figures may be a second old.  Any thread. */
struct dir_room store_dir_room(struct store *s, uint32_t dir_index);
/* Asks the file system for its free space now, unless its disk is out of service.  Not on a loop. */
void store_refresh_space(struct store *s, uint32_t dir_index);

struct room_request {
    const char *uuid; /* of a directory */
    uint64_t room_bytes;
    bool keeps_undo;
};

/* Sets the requested room of these directories, and ends the requests of all others.  Does not block. */
void store_request_room(struct store *s, const struct room_request *requests, size_t count);

struct quarantine_usage {
    uint64_t bytes, redundant_bytes; /* on the disk; the second is a part of the first */
};

/* Records what the quarantined replicas of a directory take, for dir_room and the heartbeats.  Not on a loop. */
void store_note_quarantine(struct store *s, uint32_t dir_index, struct quarantine_usage usage);

/* Like store_punch_holes(), for a volume of S3 or of file systems.  Undo can restore its dead records, so they are punched only if
 * their space `is_needed`.  Otherwise the first call counts the holes that the volume has from earlier runs. */
[[nodiscard]] int store_punch_content(struct store *s, uint32_t volume_id, bool is_needed);
/* Like store_vacuum_check(), but what punching frees in a volume of S3 or of file systems is no garbage.  Any thread. */
int store_vacuum_check_beside_holes(struct store *s, uint32_t volume_id, double *garbage_ratio);
/* Whether a vacuum of the volume could have to copy deleted files to the trash.  Any thread. */
bool store_vacuum_fills_trash(struct store *s, uint32_t volume_id);
/* Whether the volume is nearly at its size limit, in a directory that has few slots left for a successor.  Any thread. */
bool store_vacuum_saves_slot(struct store *s, uint32_t volume_id);

#endif
