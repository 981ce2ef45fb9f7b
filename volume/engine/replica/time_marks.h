/* Where in an .idx the versions after some time begin.  Rows stand in the order of their arrival, not of their times, so they
 * cannot be searched.  Marks are dense near the end and thin out towards the front: what is read in vain is a small part of what
 * has to be read.  Pure. */
#ifndef DFS_VOLUME_ENGINE_REPLICA_TIME_MARKS_H
#define DFS_VOLUME_ENGINE_REPLICA_TIME_MARKS_H

#include <stddef.h>
#include <stdint.h>

#define TIME_MARKS_MAX 64u

struct time_mark {
    uint64_t time_ns, row; /* no version in front of this row is later */
};

struct time_marks {
    uint32_t count;
    struct time_mark at[TIME_MARKS_MAX]; /* neither times nor rows fall */
};

/* Appends a mark.  Another one may go for it, but none that answers for one of the few pinned times. */
void time_marks_add(struct time_marks *m, struct time_mark mark, const uint64_t *pinned_ns, size_t pinned_count);
/* All versions later than time_ns have this row or one behind it. */
uint64_t time_marks_entry_after(const struct time_marks *m, uint64_t time_ns);

#endif
