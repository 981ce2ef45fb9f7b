/* An ordered map of byte strings, stored in one journal as an LSM tree.  gateway/map/DESIGN.md has the rules and formats.
 *
 * All access is by transactions.  A transaction is a plain function that reads, decides and writes in one step of the loop, so
 * transactions are serializable and never conflict.  If it needs a block that is not in memory, the map discards its writes,
 * fetches the block, and runs it again.  Everything here runs on the journal client's loop. */
#ifndef DFS_GATEWAY_MAP_MAP_H
#define DFS_GATEWAY_MAP_MAP_H

#include <stdint.h>

#include "gateway/journal/journal.h"
#include "needle/bytes.h"

#define MAP_KEY_MAX 2048u            /* a key is not empty, and one that begins with a zero byte belongs to the map itself */
#define MAP_VALUE_MAX (512u << 10)
#define MAP_BATCH_MAX (1u << 20)     /* of one transaction: its stored response, and its writes with their overhead */
#define MAP_WRITE_OVERHEAD 7u        /* of a put or delete, beside key and value */
#define MAP_RETIRE_BYTES 29u         /* what a retirement takes of a batch */
#define MAP_RETIRE_MAX 16384u        /* ids in one retirement */
#define MAP_RESPONSE_MAX (16u << 20)
#define MAP_SESSION_SLOTS 256u
#define MAP_LABEL_MAX 256u
#define MAP_VERSION_MAX      3u
/* The holder drops a pin whose name begins like this after a day, so that a command that was killed does not keep space forever. */
#define MAP_CHECK_PIN_PREFIX "check:"

struct map;
struct map_txn;

/* ---- inside a transaction ----
 * A read sees all earlier transactions, and the writes of its own.  It returns DFS_EAGAIN if a block must be fetched first.  The
 * transaction must then return DFS_EAGAIN too, but it may read other keys before that, so that their blocks are fetched together.
 * DFS_ECORRUPT: the block is damaged on every replica.  Keys and values that a read returns are valid until run() returns. */

/* DFS_ENOTFOUND. */
int map_get(struct map_txn *t, struct bytes key, struct bytes *value);

/* Visits the keys from `from` up to and excluding `to`, in the order of their bytes; an empty `to` is no limit.  A transaction may
 * have several cursors, and they end with it.  A cursor need not see what its transaction writes after map_scan().  The keys are
 * copied.  DFS_ENOMEM. */
struct map_cursor;
int map_scan(struct map_txn *t, struct bytes from, struct bytes to, struct map_cursor **out);
/* Says that about `count` keys will be read, so that the blocks which have them are fetched together.  It changes no result. */
void map_expect(struct map_cursor *c, uint32_t count);
/* DFS_ENOTFOUND: there is no further key.  The time does not grow with the number of deleted keys on the way. */
int map_next(struct map_cursor *c, struct bytes *key, struct bytes *value);
/* Skips the keys before `key`.  Never moves back. */
int map_seek(struct map_cursor *c, struct bytes key);

/* Both copy their arguments.  An error (DFS_ETOOBIG, DFS_EINVAL, DFS_ENOMEM) fails the transaction when run() returns.  So does
 * DFS_ENOSPC, for the put of a long key in a map that is far beyond its capacity (capacity.h). */
void map_put(struct map_txn *t, struct bytes key, struct bytes value);
void map_delete(struct map_txn *t, struct bytes key);
/* Forgets the writes, retired ids, response and remembered error so far.  The transaction goes on, and may still respond. */
void map_discard(struct map_txn *t);
/* The bytes that the transaction may still write.  On a full store this is 0 after 64 KiB, but further writes succeed. */
uint32_t map_room(const struct map_txn *t);

/* A holder starts no lower than the Unix time in milliseconds times this, which is far more numbers than it can give out. */
#define MAP_UNIQUE_PER_MS 16384u
/* A number above 0 that is greater than any that a transaction of this map has been given and has committed.  It is also
 * greater than those of transactions that a restore or an accepted loss has dropped, if the clock is correct. */
uint64_t map_unique(struct map_txn *t);
/* Makes all later results of map_unique() greater than `number`, which another map may have given out.  DFS_EINVAL: none can have.
 */
int map_unique_skip(struct map_txn *t, uint64_t number);
/* A row that begins to name a needle stores this number with it, for map_retire(). */
uint64_t map_born(const struct map_txn *t);
/* After this transaction no row names these `count` consecutive ids.  They are deleted once no pin keeps a checkpoint that does.
 * `born` is 0 for ids that no row has ever named; a write to them may still arrive, so they are deleted again a day later.  The
 * ids are dead in the root of the checkpoint that covers the transaction, which follows within seconds.
 * Errors as for map_put(). */
void map_retire(struct map_txn *t, const struct fid *first, uint32_t count, uint64_t born);
/* The same for needles whose payloads have `bytes` in all, which the journal reports while a pin keeps them. */
void map_retire_sized(struct map_txn *t, const struct fid *first, uint32_t count, uint64_t born, uint32_t bytes);

/* A mark is a numbered flag that is stored outside the user's keys, and is never cleared.  DFS_ENOTFOUND: it is not set. */
int map_get_mark(struct map_txn *t, uint16_t number);
void map_set_mark(struct map_txn *t, uint16_t number);

/* Gives the record of this transaction, and all later records and manifests, at least that version, which is at most
 * MAP_VERSION_MAX.  A release with a lower maximum then rejects the map.  It may take effect although the transaction fails. */
void map_raise_version(struct map_txn *t, uint8_t version);

/* Whether the store is out of space.  A transaction should then write only if that frees space. */
bool map_is_full(const struct map_txn *t);
/* The same, unless a missing server is expected to bring room.  Only this is a reason to give up the trash, or to tell a
 * client that there is no space. */
bool map_stays_full(const struct map_txn *t);
/* Declares that the transaction never writes, and that its response depends on nothing but rows.  If the records that it
 * has read cannot be stored, it is then repeated on the state before them.  It has no effect with a ticket. */
void map_declare_read_only(struct map_txn *t);
/* Room for the transaction's response, at most MAP_RESPONSE_MAX bytes.  NULL: the transaction fails, as for map_put(). */
void *map_respond(struct map_txn *t, size_t bytes);

/* ---- running transactions ---- */

/* Makes a transaction take effect at most once.  The counter rises with each new transaction in a slot. */
struct map_ticket {
    uint64_t session; /* 0: none, which suits a transaction that only reads or may be repeated */
    uint32_t slot;
    uint64_t counter;
};

/* The caller owns it, zeroes it, and keeps it until done(). */
struct map_call {
    /* 0 commits the writes and the response.  Any other code discards them, and is passed to done() unless it is DFS_EAGAIN.  It
     * may run several times, so it has no effect outside the transaction. */
    int (*run)(struct map_call *call, struct map_txn *t);
    /* Called once, and never inside map_start(): when all that the transaction has read and written is durable, and the lease is
     * valid after that.  A repeated ticket gets the first response, without run().  The response is valid during the call.
     * DFS_ESTALE: the map has closed, and the outcome is unknown; the same ticket may be sent to the next holder.
     * DFS_ECHANGED: the session has ended, or the slot has a higher counter.  Nothing was run now. */
    void (*done)(struct map_call *call, int rc, struct bytes response);
    struct map_ticket ticket;
    /* Tenants get equal shares of the time of run(), and the transactions of each begin in order.  Any number is allowed. */
    uint64_t tenant;
    /* Instead of run() and a ticket: opens a session, whose id is the response (8 bytes, big-endian). */
    bool opens_session;
    bool is_trial; /* with that: it stores the same record, but the id is 0, so that trials use one row and no ticket can name it */
    /* If `session_limit` is not 0, the owner has at most so many sessions, and the new one may end one that has long been idle. */
    uint32_t session_limit;
    uint64_t session_owner;

    /* private */
    struct map_txn *txn;
};

/* Starts a transaction on an open map.  It waits out outages, and run() is never called inside this call.  DFS_ENOMEM.
 * DFS_ESTALE, only during the callbacks of a map that has closed. */
int map_start(struct map *m, struct map_call *call);

/* ---- opening and closing ---- */

/* The blocks that all maps of a loop keep in memory.  DFS_ENOMEM. */
struct map_cache;
int map_cache_new(uint64_t bytes, struct map_cache **out);
/* After all its maps have closed.  NULL is allowed. */
void map_cache_free(struct map_cache *cache);

struct map_events {
    void (*opened)(void *arg);
    /* The last callback, with the codes of journal_ops.closed(); every transaction has had its done().  The map is then freed. */
    void (*closed)(void *arg, int rc, const char *error);
    /* Lets the user fill in the usage and clients of the journal's report.  May be NULL. */
    void (*report)(void *arg, struct journal_report *report);
    /* See journal_ops.admits_pin().  May be NULL. */
    bool (*admits_pin)(void *arg, const char *name);
    /* See journal_ops.verdict().  May be NULL. */
    void (*verdict)(void *arg, const char *excluded_gateways, const char *rejection);
};

/* Takes the map's journal and recovers it.  Returns 0 if closed() will be called in the end; DFS_ENOMEM, DFS_EINVAL. */
int map_open(const struct journal_client *client, const struct journal_open_options *options, struct map_cache *cache,
             const struct map_events *events, void *arg, struct map **out);
/* Keeps idle sessions for 30 days instead of an hour, for senders that repeat a change throughout an outage. */
void map_keep_sessions(struct map *m);
/* Completes the transactions that have started, and releases the journal.  Allowed in every state. */
void map_close(struct map *m);
/* Stops at once, as a crash would.  Allowed in every state. */
void map_abort(struct map *m);
/* The same, but the callbacks run before it returns, so it also works after the loop has ended.  Not allowed in a callback of this
 * map.  NULL is allowed. */
void map_free(struct map *m);
/* The epoch of an open map's journal.  It rises with each holder. */
uint64_t map_epoch(const struct map *m);
/* The journal of an open map, for journal_apply_request(). */
struct journal *map_journal(const struct map *m);

/* Opens the checkpoint with this manifest, which a pin keeps, for reading.  Transactions may start at once, and one that writes
 * fails with DFS_EREADONLY.  Only map_free() ends this map.  DFS_ECORRUPT, DFS_EVERSION, DFS_ENOMEM. */
int map_open_checkpoint(const struct journal_client *client, struct bytes manifest, struct map_cache *cache, struct map **out);

/* The manifest of an empty map, for journal_create_start().  Every later manifest keeps `label`, so that a process can read it
 * without holding the map.  The caller frees *out.  DFS_ENOMEM, DFS_ETOOBIG. */
int map_first_manifest(struct bytes label, char **out, size_t *bytes);
/* The label, as a view of the manifest.  DFS_ECORRUPT, DFS_EVERSION. */
int map_manifest_label(struct bytes manifest, struct bytes *label);
/* Calls visit() for each needle of the map itself that the manifest names, and stops with its first error.  The needles that rows
 * name are not among them.  DFS_ECORRUPT, DFS_EVERSION, DFS_ENOMEM. */
int map_manifest_needles(struct bytes manifest, int (*visit)(void *arg, const struct journal_needle *needle), void *arg);

#endif
