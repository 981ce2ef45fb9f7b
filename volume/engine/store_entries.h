/* Lists and reads the versions of a replica while writes continue, for its repair and for that of other replicas (its *peers*).
 *
 * A *version* is a record or a *tombstone*, which records a delete, and an *entry* describes one without its data. A *vacuum*
 * rewrites the volume without its dead records. A replica's *digest* is a sum of hashes of its live records, also kept per *bucket*
 * of keys (store_replica.h). When the digests of two replicas differ, the repair uses these calls to find the keys that differ and
 * to fetch their records:
 *   store_entries_list()   walks the index, limited to some digest buckets or to versions after some time
 *   store_entries_find()   looks up given keys
 *   store_entries_read()   reads the raw records of given keys, which store_replica_merge() can store on another replica
 *
 * Calls block, and return the errors of store_replica.h. They return DFS_EBUSY while the index file lacks its latest entries. */
#ifndef DFS_VOLUME_ENGINE_STORE_ENTRIES_H
#define DFS_VOLUME_ENGINE_STORE_ENTRIES_H

#include <stdint.h>

#include "volume/engine/store_replica.h"

/* What a replica has for a key. These values are sent between peers. */
enum entry_kind {
    ENTRY_ABSENT, /* the key is not live; it may have a tombstone */
    ENTRY_LIVE,
    ENTRY_TOMBSTONE,
    ENTRY_UNREAD,  /* live, but only its size is known */
    ENTRY_EXPIRED, /* live, but its TTL has expired */
    ENTRY_KIND_COUNT,
};

struct replica_entry {
    uint64_t key;
    uint64_t time_ns; /* when the version was written; 0 in volumes of formats 1 and 2, which store no times */
    uint64_t hash;    /* the version's contribution to the digest */
    uint32_t size, checksum;
    enum entry_kind kind;
    uint32_t cookie; /* the random part of the file id; set only for local live entries, as peers do not send it */
};

/* Returns whether a peer's live entry has this cookie, by recomputing the entry's hash. inherited_ns is a parameter of that hash,
 * and must be the peer's (struct replica_facts). Does no I/O. */
bool replica_entry_has_cookie(const struct replica_entry *row, uint32_t cookie, uint64_t inherited_ns);

/* A page of entries of one volume. The caller owns the memory. */
struct entry_page {
    uint32_t volume_id;
    uint32_t count;
    struct replica_entry *entries;
    uint64_t dat_bytes, idx_bytes; /* each call adds the bytes that it has read from the data file and from the index */
};

/* The state of a *walk*, which iterates in file order over live records, and over the tombstones of keys that are not live. It
 * covers the entries that existed when it began, and blocks vacuum meanwhile. */
struct entry_walk {
    uint64_t since_ns;                 /* include only versions after this time; 0 = all */
    uint8_t buckets[DIGEST_BUCKETS / 8]; /* bitmap of the digest buckets to include */
    bool keys_only;                      /* read no records, and return live ones as ENTRY_UNREAD */

    /* The walk's position, initially zero. The walk is complete when next has reached end. */
    uint64_t files, next, end;
};
/* Fills the page with the walk's next entries. page->count is the room before the call, and their number, possibly 0, after it.
 * DFS_ESTALE: the volume was vacuumed or reopened. */
int store_entries_list(struct store *s, struct entry_walk *walk, struct entry_page *page);
/* Looks up each key of the page. The result is ENTRY_ABSENT, ENTRY_LIVE, or ENTRY_UNREAD with keys_only or after a read error. */
int store_entries_find(struct store *s, bool keys_only, struct entry_page *page);

/* The buffer and the options of store_entries_read(). */
struct record_read {
    uint64_t offset; /* where to begin within the first record */
    uint64_t now_s;  /* skip records that have expired by this time; 0 = skip none */
    bool more;       /* further reads will follow, so no vacuum may start yet */
    bool salvages;   /* return a record with an unreadable page as a corrupt record, not as ENTRY_UNREAD */
    char *buf;
    size_t room, used;
    bool shards_offline; /* out: some erasure-coded records are ENTRY_UNREAD only because their shards are offline */
};
/* Reads the raw records of the page's first keys into read->buf, back to back, and sets page->count to the number of keys handled.
 * Only an ENTRY_LIVE has bytes there. Its time and checksum are not set, and its `hash` identifies the record's position instead.
 * If the first record does not fit, or read->offset is not 0, only a part of that record is returned. */
int store_entries_read(struct store *s, struct record_read *read, struct entry_page *page);

/* Returns whether the volume's info file (.vif) marks it as read-only, so that the mark survives a restart. */
bool store_read_only_is_persistent(struct store *s, uint32_t volume_id);

#endif
