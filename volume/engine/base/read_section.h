/* Hole punching frees the disk blocks of deleted records. This file tells it when all reads have ended that may have found a record
 * before its delete.
 *
 * A reader enters a section before it looks a key up, and leaves it after its last access to the record's data. Sections are
 * counted in two phases, and new ones always join the current phase, so the other phase drains however busy the volume is. Once
 * both counts have been seen at zero after a record died, no reader has it. Unlike the protection of epoch.h, a section may last
 * over several iterations of an event loop, and move between threads. Any thread; nothing blocks. */
#ifndef DFS_VOLUME_ENGINE_BASE_READ_SECTION_H
#define DFS_VOLUME_ENGINE_BASE_READ_SECTION_H

#include <stdatomic.h>
#include <stddef.h>

#include "volume/engine/base/needle_value.h"

struct read_sections {
    atomic_uint phase;
    atomic_uint open[2];
};

/* The wait for all sections that were open at one moment. A zeroed struct begins a new grace period. */
struct grace_period {
    unsigned drained_phases;
};

/* Enters a section in the current phase. s must outlive the section. */
static inline struct read_section read_section_enter(struct read_sections *s)
{
    struct read_section section = {&s->open[atomic_load(&s->phase) % 2]};

    /* grace_period_is_over() reads the count with an atomic addition too, so the two are ordered. If it misses this reader, the
     * reader's lookup comes after the delete, and cannot find the record. */
    atomic_fetch_add(section.count, 1);
    return section;
}

/* Leaves the section. Does nothing if it is not entered. */
static inline void read_section_leave(struct read_section *section)
{
    if (section->count != NULL)
        atomic_fetch_sub(section->count, 1);
    section->count = NULL;
}

/* Returns whether all sections have ended that were open at the first call for g. One period at a time may be in progress. */
static inline bool grace_period_is_over(struct grace_period *g, struct read_sections *s)
{
    while (g->drained_phases < 2 && atomic_fetch_add(&s->open[(atomic_load(&s->phase) + 1) % 2], 0) == 0)
        if (++g->drained_phases == 1)
            atomic_fetch_add(&s->phase, 1);
    return g->drained_phases == 2;
}

#endif
