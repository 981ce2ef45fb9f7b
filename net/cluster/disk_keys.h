/* The keys of virtual disks.  The masters keep them in their Raft log, and each NBD gateway has a copy.  A key never changes, so
 * the ids alone tell whether two tables are equal.  Pure; one thread at a time for each table. */
#ifndef DFS_NET_CLUSTER_DISK_KEYS_H
#define DFS_NET_CLUSTER_DISK_KEYS_H

#include <inttypes.h>

#include "net/cluster/journal_register.h"

#define DISK_KEYS_MAX         16384u
#define DISK_KEY_SECRET_BYTES 32u
#define DISK_KEY_ID_FORMAT    "%016" PRIx64 /* also its identity in TLS */

struct disk_key {
    uint64_t id;                  /* random, and not 0 */
    char disks[JOURNAL_NAME_MAX]; /* a name, or a prefix and '*' */
    bool is_read_only;
    uint64_t created_s;
    char secret[2 * DISK_KEY_SECRET_BYTES + 1]; /* in hexadecimal */
};

/* Zeroed, it is empty. */
struct disk_keys {
    struct disk_key *all; /* by ascending id */
    uint32_t count, cap;
    uint64_t version; /* a checksum of the ids; 0 if there are none */
};

/* Accepts any bytes, and also the id of a file system's key.  False unless they are 16 hexadecimal digits, and not all zero. */
bool key_id_parse(struct bytes text, uint64_t *out);
/* Whether it has an id, a pattern and a complete secret. */
bool disk_key_is_valid(const struct disk_key *key);
/* Whether the key gives access to the disk of that name, and so to its snapshots. */
bool disk_key_covers(const struct disk_key *key, const char *disk);

/* The index of the first key whose id is at least this one. */
uint32_t disk_keys_position(const struct disk_keys *t, uint64_t id);
/* NULL if there is none; valid until the table changes. */
const struct disk_key *disk_keys_find(const struct disk_keys *t, uint64_t id);
/* Does nothing if the table has that id, or is full.  DFS_ENOMEM. */
int disk_keys_add(struct disk_keys *t, const struct disk_key *key);
/* Does nothing if the table lacks that id. */
void disk_keys_remove(struct disk_keys *t, uint64_t id);
/* It is zeroed again. */
void disk_keys_release(struct disk_keys *t);

#endif
