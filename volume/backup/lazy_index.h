/* Finds keys in an .idx file, of which it reads as few pages as it can, and none twice.  One thread at a time; all calls block. */
#ifndef DFS_VOLUME_BACKUP_LAZY_INDEX_H
#define DFS_VOLUME_BACKUP_LAZY_INDEX_H

#include "needle/idx.h"

/* The caller zeroes it, and sets the first two fields. */
struct lazy_index {
    unsigned offset_width;
    uint64_t rows; /* that count, from the start of the file */

    /* private */
    struct index_page *pages;
    struct index_slot *slots; /* a hash table with the last entry of each key in the pages that were read */
    size_t slot_count, used_slots;
    uint64_t tail_pages; /* so many pages at the end have all been read */
};

/* Each of these reads from `fd`, and fails with DFS_ENOMEM or as disk_read() does.  DFS_ENOTFOUND: the key is absent or deleted. */

/* Finds an entry of the key, which need not be the last. */
int lazy_index_find_any(struct lazy_index *x, int fd, uint64_t key, struct idx_row *out);
/* Finds the last one. */
int lazy_index_find_last(struct lazy_index *x, int fd, uint64_t key, struct idx_row *out);
/* The last entries of all live keys, in the order of their offsets.  The caller frees *out. */
int lazy_index_list(struct lazy_index *x, int fd, struct idx_row **out, size_t *count);

/* Frees what was read. */
void lazy_index_release(struct lazy_index *x);

#endif
