/* A sparse index from append times to entries of an .idx, which finds where a scan for the records and deletes (*versions*) after
 * some time must begin.
 *
 * The entries are in order of arrival and not of time, so they allow no binary search. A *mark* says that no version before some
 * entry is later than some time. Marks are dense near the end and sparse near the start, so a scan reads few entries beyond those
 * it needs. These functions do no I/O. */
#ifndef DFS_VOLUME_ENGINE_DIGEST_TIME_MARKS_H
#define DFS_VOLUME_ENGINE_DIGEST_TIME_MARKS_H

#include <stddef.h>
#include <stdint.h>

#define TIME_MARKS_MAX 64u

struct time_mark {
    uint64_t time_ns, row; /* no version before entry `row` is later than time_ns */
};

struct time_marks {
    uint32_t count;
    struct time_mark at[TIME_MARKS_MAX]; /* neither times nor entry numbers decrease */
};

/* Appends a mark. If the table is full it drops another mark, but never one that is needed to look up one of the times in
 * pinned_ns. */
void time_marks_add(struct time_marks *m, struct time_mark mark, const uint64_t *pinned_ns, size_t pinned_count);
/* Returns an entry such that all versions later than time_ns are at or after it. */
uint64_t time_marks_entry_after(const struct time_marks *m, uint64_t time_ns);

#endif
