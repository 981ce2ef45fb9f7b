/* Reads many small ranges with few large reads.
 *
 * The encoder wants records in the order of their keys, which is only roughly their order in the .dat, and dead records lie
 * between them.  One thread at a time. */
#ifndef DFS_VOLUME_ENCODING_GATHER_H
#define DFS_VOLUME_ENCODING_GATHER_H

#include <stddef.h>
#include <stdint.h>

/* The longest range, and the longest read. */
#define GATHER_READ_MAX   (1u << 20)
#define GATHER_RANGES_MAX 4096u

struct gather_range {
    uint64_t pos;
    uint64_t key; /* of the record that it belongs to */
    uint8_t *to;
    uint32_t bytes;
};

/* It is about 1.1 MB.  The owner zeroes it, and sets read and arg. */
struct gather {
    int (*read)(void *arg, uint64_t pos, size_t n, void *out);
    void *arg;
    uint32_t count;

    /* private */
    struct gather_range ranges[GATHER_RANGES_MAX];
    uint8_t scratch[GATHER_READ_MAX];
};

/* There must be fewer than GATHER_RANGES_MAX ranges so far. */
void gather_add(struct gather *g, struct gather_range range);
/* Reads all ranges and forgets them.  Corrupt or unreadable bytes between the ranges cause no error.  Returns the error of read(),
 * and then sets *failed_key. */
int gather_run(struct gather *g, uint64_t *failed_key);

#endif
