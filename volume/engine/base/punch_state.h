/* The state of hole punching in one generation of a volume. Internal to the engine. A zeroed struct is the initial state.
 *
 * Punching frees the blocks of dead records without a vacuum (vacuum/punch.c). It works in rounds, which read the new entries of
 * the .idx, and keep those whose records are large enough for a hole. A record that has died is punched after a grace period, in
 * which the reads end that found it live (read_section.h). */
#ifndef DFS_VOLUME_ENGINE_BASE_PUNCH_STATE_H
#define DFS_VOLUME_ENGINE_BASE_PUNCH_STATE_H

#include <stdatomic.h>
#include <stdint.h>

#include "needle/idx.h"
#include "volume/engine/base/read_section.h"

/* How long punching pauses after each call of a raw reader, normally and when space is low. Such a reader copies the index first
 * and the records later, in several calls. */
#define PUNCH_PAUSE_AFTER_RAW_MS 600000u
#define PUNCH_PAUSE_LOW_SPACE_MS 10000u

struct punch_state {
    /* These belong to the thread that calls store_punch_holes(). */
    uint64_t next_entry;       /* of the .idx: the earlier ones have been read */
    struct idx_row *unpunched; /* the entries of records that are large enough for a hole; the dead ones come first */
    uint32_t count, cap, dead_count;
    uint64_t seen_deleted_count; /* of the map, when the dead entries were last collected */
    struct grace_period grace;   /* for the dead entries */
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
