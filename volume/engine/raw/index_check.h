/* Checks that the entries of a copied index point at intact records, before the copy is trusted. A key is *bad* if its last entry
 * points at no intact record. Blocks; any thread. */
#ifndef DFS_VOLUME_ENGINE_RAW_INDEX_CHECK_H
#define DFS_VOLUME_ENGINE_RAW_INDEX_CHECK_H

#include "needle/idx.h"

#define BAD_KEYS_MAX 256u

struct index_check {
    /* in */
    int dat_fd, idx_fd;
    uint8_t version;
    unsigned width; /* bytes per offset in the index; 0 = whichever width fits the file */
    uint64_t dat_bytes, idx_from, idx_bytes; /* the length of the .dat, and the range of the .idx to check */
    bool lenient;                 /* tolerate fewer than BAD_KEYS_MAX bad keys, if some record is intact */
    bool (*cancelled)(void *arg); /* called before each entry */
    void *arg;

    /* out */
    uint64_t last_pos, last_ns; /* the offset and the append time of the last intact record */
    uint32_t bad_count;
    uint64_t bad_keys[BAD_KEYS_MAX]; /* keys whose last entry so far points at no intact record */
};

/* Checks the entries in bytes [idx_from, idx_bytes) of the index. DFS_ECORRUPT: there are bad keys, or the index ends inside an
 * entry. DFS_ECANCELLED, DFS_ENOMEM, DFS_EIO. */
int index_check_run(struct index_check *k);

/* Calls fn for the whole entries in bytes [from, to) of an index. A nonzero result of fn stops the iteration and is returned. */
int idx_file_each(int fd, unsigned width, uint64_t from, uint64_t to, int (*fn)(void *arg, const struct idx_row *row), void *arg);

#endif
