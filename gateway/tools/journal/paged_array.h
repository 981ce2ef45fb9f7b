/* An array of fixed-size entries that takes a bounded amount of memory, for lists that are as long as a store has names.
 *
 * Pages beyond a cache of PAGED_CACHE_BYTES go to a temporary file without a name, in the first of $TMPDIR, /var/tmp and the
 * working directory that is on a disk.  If that file cannot be written, they stay in memory.  Each entry begins with its key, which
 * is three uint64_t.
 *
 * An error is kept in `rc`, and entries then read as zeros, so check `rc` before acting on what was read.  A pointer to an entry is
 * valid until the next call for the same array.  The calls block.  One thread. */
#ifndef DFS_GATEWAY_TOOLS_JOURNAL_PAGED_ARRAY_H
#define DFS_GATEWAY_TOOLS_JOURNAL_PAGED_ARRAY_H

#include <stddef.h>
#include <stdint.h>

#define PAGED_CACHE_BYTES     (16u << 20)
#define PAGED_ENTRY_BYTES_MAX 128u
#define PAGED_KEY_WORDS       3u

struct paged_key {
    uint64_t words[PAGED_KEY_WORDS];
};

/* Zeroed, it is empty. */
struct paged_array {
    uint64_t count;
    int rc;               /* DFS_ENOMEM, or the error of a read of the file */
    uint32_t cache_pages; /* a test may set it before the first entry; 0: as PAGED_CACHE_BYTES says */

    /* private */
    uint32_t entry_bytes, page_entries;
    struct paged_slot *slots; /* page n can only be in slot n % cache_pages */
    size_t slot_count, slot_cap;
    bool has_file;
    int fd;
    struct paged_key *samples; /* of every sample_stride-th entry, so that a search reads few pages */
    size_t sample_count, sample_cap;
    uint64_t sample_stride;
    struct paged_key last_key;
    bool is_unsorted;
    uint64_t zeros[PAGED_ENTRY_BYTES_MAX / sizeof(uint64_t)];
};

/* Adds a copy of the entry.  All entries have the same size, which is a multiple of 8.  Returns `rc`. */
int paged_array_append(struct paged_array *a, const void *entry, size_t entry_bytes);
/* The entry at an index below `count`. */
const void *paged_array_get(struct paged_array *a, uint64_t index);
/* The same for changing it, in a way that keeps its place in the order. */
void *paged_array_edit(struct paged_array *a, uint64_t index);
/* Sorts the entries by their keys, with two sequential passes.  Returns `rc`. */
int paged_array_sort(struct paged_array *a);
/* In a sorted array: the index of the first entry whose key is not below `key`, or `count`. */
uint64_t paged_array_lower_bound(struct paged_array *a, struct paged_key key);
/* In a sorted array: the index of the first entry that begins with this word, or `count`. */
uint64_t paged_array_find(struct paged_array *a, uint64_t first_word);
/* Frees the memory and the file, and leaves it empty. */
void paged_array_release(struct paged_array *a);

#endif
