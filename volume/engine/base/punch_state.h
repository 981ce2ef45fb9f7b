/* The state of hole punching in a volume's data file. Internal to the engine. A zeroed struct is the initial state.
 *
 * Punching frees the disk blocks of dead records, those that were deleted or overwritten, without rewriting the file
 * (vacuum/punch.c). It works in rounds. Each reads the new entries of the index (.idx), and keeps those whose records are large
 * enough for a hole. A dead record is punched only after a *grace period*, which lasts until all reads that found it live have
 * ended (read_section.h). *Garbage* is the dead bytes that only a rewrite of the file, a vacuum, can free. */
#ifndef DFS_VOLUME_ENGINE_BASE_PUNCH_STATE_H
#define DFS_VOLUME_ENGINE_BASE_PUNCH_STATE_H

#include <stdatomic.h>
#include <stdint.h>

#include "needle/idx.h"
#include "volume/engine/base/read_section.h"

/* How long punching pauses after each call of a client that copies the volume's files, normally and when space is low. Such a
 * client copies the index first and the records later, so it still needs records that have died meanwhile. */
#define PUNCH_PAUSE_AFTER_RAW_MS 600000u
#define PUNCH_PAUSE_LOW_SPACE_MS 10000u

struct punch_state {
    /* These belong to the thread that calls store_punch_holes(). */
    uint64_t next_entry;       /* the number of the first entry of the .idx that no round has read yet */
    struct idx_row *unpunched; /* the entries of records that are large enough for a hole; the dead ones come first */
    uint32_t count, cap, dead_count;
    uint64_t seen_deleted_count; /* the volume's number of deleted records when the dead entries were last collected */
    struct grace_period grace;   /* the wait for the readers of the dead entries' records */
    uint64_t progress_ms;        /* when a round last succeeded */
    bool unsupported;            /* the file system cannot punch holes */

    /* Any thread may read these. */
    _Atomic uint64_t punched_bytes;
    _Atomic uint64_t freed_bytes; /* the part of the holes that the file system has got back */
    atomic_bool is_counted;      /* the two counts above include the holes from before the volume was opened */
    atomic_bool has_run;         /* a round has succeeded; until then all dead bytes are garbage */
    _Atomic uint64_t left_bytes; /* the garbage that the last round could not free, and did not expect to */
};

#endif
