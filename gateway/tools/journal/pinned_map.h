/* Reads all rows of a partition as they were at one moment, while its holder goes on serving.  It pins a checkpoint, which also
 * keeps the needles that the rows name.  The functions block, and return 0 or a code with one line in the admin's `error`.  One
 * thread. */
#ifndef DFS_GATEWAY_TOOLS_JOURNAL_PINNED_MAP_H
#define DFS_GATEWAY_TOOLS_JOURNAL_PINNED_MAP_H

#include "gateway/tools/journal/journal_admin.h"

struct pinned_map {
    struct journal_admin *admin;
    const char *service;
    bool is_unused; /* the partition has not been created yet, so there is nothing to scan and no root */
    uint64_t journal_id;
    char pin[JOURNAL_NAME_MAX];
    struct bytes manifest; /* borrowed; if it is not empty, it is read instead of the pin's */
};

/* Pins a checkpoint with every change that was acknowledged before the call.  Drops the pins of earlier checks, which were killed
 * or now fail.  Call pinned_map_close() in any case. */
int pinned_map_open(struct pinned_map *m, struct journal_admin *admin, const char *service, uint32_t partition);
/* Passes each row to take(), in the order of the keys.  take() returns 0, or DFS_ENOMEM, which ends the scan. */
int pinned_map_scan(struct pinned_map *m, int (*take)(void *arg, struct bytes row, struct bytes value), void *arg);
/* The same from the key `from` up to and excluding `to`, as in map_scan(). */
int pinned_map_scan_range(struct pinned_map *m, struct bytes from, struct bytes to,
                          int (*take)(void *arg, struct bytes row, struct bytes value), void *arg);
/* The same for the rows of one type, which is the first byte of their keys and less than 127. */
int pinned_map_scan_type(struct pinned_map *m, char type, int (*take)(void *arg, struct bytes row, struct bytes value), void *arg);
/* Runs one transaction on the checkpoint.  run() is repeated and returns as map_call.run() does.  DFS_ENOTFOUND: the pin is gone.
 */
int pinned_map_transact(struct pinned_map *m, int (*run)(void *arg, struct map_txn *t), void *arg);
/* Reads the present root, with its dead lists.  DFS_ESTALE: the pin is gone.  Release *out in any case. */
int pinned_map_read_root(struct pinned_map *m, struct root_read *out);
/* Drops the pin.  A SIGINT or SIGTERM since the opening has stopped the scan, and ends the process now. */
int pinned_map_close(struct pinned_map *m);

#endif
