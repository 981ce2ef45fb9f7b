/* What a copy has, version by version, read beside its writer: for the comparison with a sister, and for the sister itself.
 *
 * Calls block, and bring the errors of store_replica.h; also DFS_EBUSY while rows wait for the .idx. */
#ifndef DFS_VOLUME_ENGINE_STORE_ENTRIES_H
#define DFS_VOLUME_ENGINE_STORE_ENTRIES_H

#include <stdbool.h>
#include <stdint.h>

#include "volume/engine/store_replica.h"

/* Sisters send these numbers to each other. */
enum entry_kind {
    ENTRY_ABSENT, /* the key is not live; it may have a tombstone */
    ENTRY_LIVE,
    ENTRY_TOMBSTONE,
    ENTRY_UNREAD,  /* live, but only its size is known */
    ENTRY_EXPIRED, /* live, but its ttl is over */
    ENTRY_KIND_COUNT,
};

struct replica_entry {
    uint64_t key;
    uint64_t time_ns; /* 0 in volumes of versions 1 and 2 */
    uint64_t hash;    /* its share in the digest */
    uint32_t size, checksum;
    enum entry_kind kind;
    uint32_t cookie; /* of a live row of this server; sisters do not send it */
};

/* Whether a sister's live row, whose hash was made with that inherited_ns, has this cookie.  Pure. */
bool replica_entry_has_cookie(const struct replica_entry *row, uint32_t cookie, uint64_t inherited_ns);

/* Rows of one volume, in the caller's memory. */
struct entry_page {
    uint32_t volume_id;
    uint32_t count;
    struct replica_entry *rows;
    uint64_t dat_bytes, idx_bytes; /* each call adds what it has read */
};

/* A walk over live records, and over the tombstones of keys that are not live, in the order of the file.  It ends with what was
 * there when it began, and keeps vacuum away meanwhile. */
struct entry_walk {
    uint64_t since_ns;                 /* only later versions; 0 = all */
    uint8_t buckets[DIGEST_BUCKETS / 8]; /* only keys of these: a bit for each */
    bool keys_only;                      /* live records come as ENTRY_UNREAD */

    /* Where it is; zeros at first.  It is over when next has reached end. */
    uint64_t files, next, end;
};
/* The next rows, at most page->count and perhaps none.  DFS_ESTALE: the volume was vacuumed or opened again. */
int store_entries_list(struct store *s, struct entry_walk *walk, struct entry_page *page);
/* Fills in the row of each key: ENTRY_ABSENT, ENTRY_LIVE, or ENTRY_UNREAD with keys_only and after a read error. */
int store_entries_find(struct store *s, bool keys_only, struct entry_page *page);

struct record_read {
    uint64_t offset; /* into the first record */
    uint64_t now_s;  /* records that have expired by then are left out; 0 = none is */
    bool more;       /* a walk is under way, and vacuum has to stay away */
    bool salvages;   /* a record with a page that cannot be read comes as a corrupt one, not as ENTRY_UNREAD */
    char *buf;
    size_t room, used;
};
/* Reads the records of the first keys as they are, one behind the other, and sets page->count to their number.  Only a ENTRY_LIVE
 * has bytes; it has no time or checksum, and its hash stands for its place.  A first record that does not fit, or has an offset,
 * comes alone and in part. */
int store_entries_read(struct store *s, struct record_read *read, struct entry_page *page);

/* Whether an operator's mark stands in the .vif. */
bool store_read_only_is_persistent(struct store *s, uint32_t volume_id);

#endif
