/* Lists the live files of a volume in the order of their keys, while writes and vacuums (compactions) continue. No content is read.
 *
 * The position of a listing is a key, so it stays valid across a vacuum and on another replica. A file that is live during the
 * whole listing is visited exactly once, even if it is overwritten meanwhile. The walks of store_entries.h cannot promise that,
 * because they follow the order of the index file (.idx). Calls block. A listing is used by one thread at a time. */
#ifndef DFS_VOLUME_ENGINE_REPLICA_FILE_LISTING_H
#define DFS_VOLUME_ENGINE_REPLICA_FILE_LISTING_H

#include <stddef.h>
#include <stdint.h>

#include "needle/needle.h"

struct store;

/* The state of a listing. The caller zeroes it, and sets the fields up to next_key. */
struct file_listing {
    struct store *store;
    uint32_t volume_id;
    uint64_t since_ns, until_ns; /* only files written in [since_ns, until_ns); until_ns 0 = no limit */
    size_t keys_max;             /* how many keys one scan of the .idx collects, at least 1; each takes up to 32 bytes */
    uint64_t next_key;           /* the position: all smaller keys have been visited */

    bool is_complete; /* all keys have been visited */
    uint64_t disk_bytes; /* an estimate of what the last step has read from the data file */

    /* private */
    uint64_t *keys;
    size_t count, cap, next;
    bool has_later_keys;
};

/* Receives a file's metadata n, and the time of its write or 0 if that is unknown. The strings of n are valid only during the
 * call. */
typedef void file_listing_fn(void *arg, const struct needle *n, uint64_t written_ns);

/* Looks at the next `limit` keys at most, and calls fn for each one that is live, has not expired and matches the times. A vacuum
 * cannot start or commit while the .idx is scanned. DFS_ECORRUPT: the record of next_key cannot be read. Other errors are those
 * of store_entries.h. After any error, next_key is valid and the step may be repeated. */
int file_listing_step(struct file_listing *l, uint32_t limit, file_listing_fn *fn, void *arg);
/* Frees the memory of the listing. */
void file_listing_release(struct file_listing *l);

#endif
