/* Reports the space of data directories to the server's policy for space (net/cluster/SPACE.md), and carries out what that policy
 * decides beyond the vacuum calls of store.h.
 *
 * Several directories may draw on the same free bytes, and then share a *space*: a file system, a pool or a quota.  A directory's
 * *room* is what it can still take above its *reserve*, the space that it must keep free.  A *slot* is a place for one volume, and
 * -max sets their number.  *Garbage* is the dead bytes that a *vacuum*, a rewrite of a volume, would free.  The *trash* keeps
 * deleted data for `dfs undo`.  Calls may block. */
#ifndef DFS_VOLUME_ENGINE_STORE_SPACE_H
#define DFS_VOLUME_ENGINE_STORE_SPACE_H

#include <stddef.h>
#include <stdint.h>

#include "net/cluster/collection_role.h"

struct store;

/* Returns the index of the first directory that shares this directory's space.  Any thread. */
uint32_t store_space_of(const struct store *s, uint32_t dir_index);
/* Returns the id of the file system project whose quota limits the directory, or 0. */
uint32_t store_project_of(const struct store *s, uint32_t dir_index);
/* Returns the capacity of the directory's space: what dfs stores there plus all that is free, including the reserve; 0 if that is
 * unknown.  Any thread. */
uint64_t store_capacity_bytes(struct store *s, uint32_t dir_index);
/* Returns the bytes that are preallocated in the directory's space and still unwritten.  They count as free.  Any thread. */
uint64_t store_unwritten_bytes(const struct store *s, uint32_t dir_index);

/* How many volumes a directory can still add.  With -max 0, the number of free slots is computed from the room, so a volume that
 * stays small uses none up.  With another -max, all fields are 0. */
struct auto_slots {
    uint64_t renewal_bytes; /* the directory can take this many more bytes and still have room for a whole volume */
    uint32_t renewed;       /* the most volumes that the directory can add before it has taken renewal_bytes */
    uint32_t assured;       /* how many volumes the directory can add whatever their sizes */
};

/* Returns how many volumes the directory can still add.  Any thread. */
struct auto_slots store_auto_slots(struct store *s, uint32_t dir_index);
/* Records how much garbage the directory would free if its space were needed.  Those bytes count as room when its slots are
 * computed.  Any thread. */
void store_note_garbage(struct store *s, uint32_t dir_index, uint64_t bytes);

/* The space of a data directory.  Room is counted above the directory's reserve. */
struct dir_room {
    uint64_t capacity_bytes; /* as from store_capacity_bytes() */
    uint64_t free_bytes;
    uint64_t room_bytes;      /* includes the space of the trash; 0 while the directory rejects writes */
    uint64_t redundant_bytes; /* the space of retired replicas whose data others have, so that they may be removed */
    uint64_t requested_bytes; /* the room that the leading master wants here for a new replica, or 0 */
    bool request_keeps_undo;  /* making that room must not erase anything that `dfs undo` could restore */
};

/* Returns the space of the directory.  The figures may be a second old.  Any thread. */
struct dir_room store_dir_room(struct store *s, uint32_t dir_index);
/* Asks the file system for the directory's free space now, and replaces the cached figure.  Does nothing if the directory was
 * released, or if its disk has stalled or failed.  May block, so do not call it on an event loop. */
void store_refresh_space(struct store *s, uint32_t dir_index);

/* The leading master's request that a directory make room for a new replica. */
struct room_request {
    const char *uuid; /* the id of the directory */
    uint64_t room_bytes;
    bool keeps_undo;
};

/* Sets the requested room of these directories, and ends the requests of all others.  Does not block. */
void store_request_room(struct store *s, const struct room_request *requests, size_t count);

struct quarantine_usage {
    /* Disk space of all retired but not yet deleted replicas, and of those whose data others have. */
    uint64_t bytes, redundant_bytes;
};

/* Records the space of a directory's quarantined (retired, but not yet deleted) replicas, for dir_room and the reports to the
 * masters.  Not on an event loop. */
void store_note_quarantine(struct store *s, uint32_t dir_index, struct quarantine_usage usage);

/* Frees the space of dead records by punching holes into the data file, in a volume of S3 or of file systems.  `dfs undo` can
 * restore the dead records of such a volume, so they are punched only if their space `is_needed`.  Otherwise the first call counts
 * the holes that the volume has from earlier runs. */
[[nodiscard]] int store_punch_content(struct store *s, uint32_t volume_id, bool is_needed);
/* Computes the volume's share of garbage like store_vacuum_check().  In a volume of S3 or of file systems, it leaves out what
 * punching holes can free.  Any thread. */
int store_vacuum_check_beside_holes(struct store *s, uint32_t volume_id, double *garbage_ratio);
/* Returns whether a vacuum of the volume might have to copy deleted blobs to the trash.  Any thread. */
bool store_vacuum_fills_trash(struct store *s, uint32_t volume_id);
/* Returns whether a vacuum would save a slot: the volume is nearly at its size limit, and its directory has few slots left for a
 * successor.  Any thread. */
bool store_vacuum_saves_slot(struct store *s, uint32_t volume_id);

#endif
