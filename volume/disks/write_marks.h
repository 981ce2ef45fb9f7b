/* Detects a data directory that was rolled back, and has lost writes that no other replica has.
 *
 * A directory's *write mark* is the timestamp of its newest write to an unreplicated volume.  It is flushed to that directory, and
 * only then copied to the master's directory and to another data directory.  So a directory whose mark is older than a copy has
 * lost writes.  Replicated volumes need no mark, because they are compared with their peers.
 *
 * Internal.  These functions block, and belong to the thread that changes the directories, or to the main thread while that does
 * not run. */
#ifndef DFS_VOLUME_DISKS_WRITE_MARKS_H
#define DFS_VOLUME_DISKS_WRITE_MARKS_H

#include <stdatomic.h>

#include "volume/engine/store.h"

/* A rollback by less than this may go unnoticed after a crash. */
#define WRITE_MARKS_EVERY_MS 5000u
/* The marks of absent directories are kept too, as far as there is room. */
#define WRITE_MARKS_MAX      (2u * STORE_LOCATIONS_MAX)

struct disks;

struct write_mark {
    char uuid[STORE_UUID_MAX];
    uint64_t known_ns; /* the newest that any directory has */
    uint64_t own_ns;   /* in the directory itself */
    bool is_unknown;   /* its file is damaged, which is no evidence of a rollback */
};

/* Zeroed, it is empty. */
struct write_marks {
    struct write_mark v[WRITE_MARKS_MAX];
    uint32_t count;
    atomic_bool is_periodic; /* false: all directories share a disk, so an update at the stop is enough; any thread */
};

/* Reads the marks, and sets slot.lost_write_ns.  Call it at the start, and when a directory has been added. */
void write_marks_load(struct disks *d);
/* Stores the marks that have advanced.  That of a rolled-back directory stays, so the next start reports it again. */
void write_marks_update(struct disks *d);
/* Takes the slot's directory as it is.  Returns 0, or the error of storing that. */
int write_marks_accept(struct disks *d, uint32_t index);

#endif
