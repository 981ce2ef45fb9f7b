/* Whether the rows of an index that was copied point at sound records.  Blocks; any thread. */
#ifndef DFS_VOLUME_ENGINE_RAW_INDEX_CHECK_H
#define DFS_VOLUME_ENGINE_RAW_INDEX_CHECK_H

#include "needle/idx.h"

#define BAD_KEYS_MAX 256u

struct index_check {
    /* in */
    int dat_fd, idx_fd;
    uint8_t version;
    unsigned width; /* 0 = whichever fits */
    uint64_t dat_bytes, idx_from, idx_bytes;
    bool lenient; /* fewer than BAD_KEYS_MAX bad keys pass, if some record is sound */
    bool (*cancelled)(void *arg); /* asked before each row */
    void *arg;

    /* out */
    uint64_t last_pos, last_ns; /* of the last sound record */
    uint32_t bad_count;
    uint64_t bad_keys[BAD_KEYS_MAX]; /* whose last row so far points at no sound record */
};

/* DFS_ECORRUPT: there are bad keys, or the index ends inside a row.  DFS_ECANCELLED, DFS_ENOMEM, DFS_EIO. */
int index_check_run(struct index_check *k);

/* Calls fn for the whole rows in the bytes [from, to) of an index.  What it returns other than 0 ends the walk, and is returned. */
int idx_file_each(int fd, unsigned width, uint64_t from, uint64_t to, int (*fn)(void *arg, const struct idx_row *row), void *arg);

#endif
