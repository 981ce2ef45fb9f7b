/* Scrub: every record is read back from the disk within -scrubDays, and a corrupt one is replaced from a sister.  One thread for
 * each disk.  volume/DESIGN.md says how it is decided which copy is sound. */
#ifndef DFS_VOLUME_CARE_SCRUB_H
#define DFS_VOLUME_CARE_SCRUB_H

#include <stdbool.h>
#include <stdint.h>

struct scrub;

struct scrub_order {
    uint32_t volume_id;
    bool index_only;                            /* the rows are checked, and no record is read */
    void (*found)(void *arg, const char *what); /* a sentence for each fault that is left; may be NULL */
    bool (*cancelled)(void *arg);               /* asked now and then; may be NULL */
    void *arg;

    /* out */
    uint64_t rows;    /* of the index, dead ones and tombstones included */
    uint32_t corrupt; /* faults that are left */
    uint32_t mended;
};
/* Scrubs one volume on the calling thread, within the disk's budget.  Blocks.  DFS_ENOVOLUME, DFS_ELOADING, DFS_ECANCELLED,
 * DFS_EUNAVAILABLE, DFS_ENOMEM; DFS_EIO: the volume is broken, or its index cannot be read. */
int scrub_now(struct scrub *s, struct scrub_order *order);

#endif
