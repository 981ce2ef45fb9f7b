/* The leases under which mounts serve lookups, listings and opens without a call (DirectoryLease in fs.proto).  They have no end of
 * their own: each result with the feed renews all of a client's, and they stand until another client needs one.  They are only in
 * the holder's memory, and stay as they are if a transaction is discarded.  ../LEASES.md has the rules.  The gateway's loop. */
#ifndef DFS_GATEWAY_FS_STORE_DIRECTORY_LEASES_H
#define DFS_GATEWAY_FS_STORE_DIRECTORY_LEASES_H

#include <stdint.h>

#include "needle/hash_table.h"
#include "net/pb/fs.pb-c.h"

struct fs_holder;
struct fs_txn;

struct fs_directory_leases {
    struct hash_table lessees;               /* the clients that have or have had leases */
    struct hash_table by_directory, by_pair; /* the leases; the second by directory and client */
    struct fs_directory_history *histories;
    uint64_t epoch; /* above that of every lessee */
    uint64_t next_eviction_ms;
};

/* DFS_ENOMEM. */
int fs_directory_leases_init(struct fs_directory_leases *l);
/* Also allowed if the holder's table is zeroed. */
void fs_directory_leases_release(struct fs_holder *h);
/* Frees the leases that have ended, and those of clients that have renewed none for an hour. */
void fs_directory_leases_trim(struct fs_holder *h);

/* Whether the call may get leases at all. */
bool fs_directory_leases_apply(const struct fs_txn *t);
/* Whether the call's client has a lease on the directory that is not recalled. */
bool fs_directory_is_held(const struct fs_txn *t, uint64_t directory);
/* Whether that client may have used a lease on the directory that the holder has not freed yet. */
bool fs_directory_is_leased_to(const struct fs_directory_leases *l, uint64_t directory, uint64_t client);
/* Whether another client may still buffer changes in the directory, or unless `only_exclusive` serve it from its cache. */
bool fs_directory_is_used_by_other(const struct fs_txn *t, uint64_t directory, bool only_exclusive);
/* False if the call would get no lease because of recent changes.  It reads no row. */
bool fs_directory_is_quiet(const struct fs_txn *t, uint64_t directory);
/* Grants the call's client a lease on a directory of that subvolume, and returns whether it has one now. */
bool fs_directory_grant(struct fs_txn *t, uint64_t directory, uint64_t subvolume);
/* Sets the epoch in the feed of a result, and renews the leases if that feed lists the recalls. */
void fs_directory_leases_renew(struct fs_txn *t, Fs__Feed *feed);

/* Whether the call's client has the only lease on the directory, and nobody else caches or has lately used what is in it. */
bool fs_directory_may_be_exclusive(const struct fs_txn *t, uint64_t directory);
/* For such a directory, or a new one: makes the lease exclusive for as long as that period of the client is in force.  Returns
 * false if the client has none, or not the only one. */
bool fs_directory_make_exclusive(struct fs_txn *t, uint64_t directory, uint64_t period);
/* Recalls the leases of other clients if only those keep the caller's from being exclusive.  Returns as the next function does. */
uint32_t fs_directory_clear(struct fs_txn *t, uint64_t directory, uint64_t subvolume);

/* Recalls the leases of other clients for a change, and returns the milliseconds after which to try it again, or 0 if it may go on.
 * With `needs_names`, it also waits for the names and permissions that their kernels have got under those leases. */
uint32_t fs_directory_recall(struct fs_txn *t, uint64_t directory, uint64_t subvolume, bool needs_names);
/* The same for a read, which waits only for an exclusive lease. */
uint32_t fs_directory_recall_exclusive(struct fs_txn *t, uint64_t directory, uint64_t subvolume);
/* Recalls the lease of the call's own client on a directory that it removes, and does not wait. */
void fs_directory_retire(struct fs_txn *t, uint64_t directory, uint64_t subvolume);
/* Adds the client's notices with a number above `after` to the result.  DFS_ENOMEM. */
int fs_directory_respond_notices(struct fs_txn *t, uint64_t client, uint64_t after);
/* Takes the return of the lease that the notice with this number has recalled.  Does nothing if it has a later one or has ended. */
void fs_directory_return(struct fs_txn *t, uint64_t directory, uint64_t number);

/* These two end all leases of a client, and all of every client that has one in the subvolume, or for 0 anywhere.  They raise the
 * result's wait_ms to the time for which those may still be used. */
void fs_directory_leases_revoke_client(struct fs_txn *t, uint64_t client);
void fs_directory_leases_revoke_subvolume(struct fs_txn *t, uint64_t subvolume);
/* Frees the leases of the call's client, which has stopped. */
void fs_directory_leases_forget(struct fs_txn *t);

/* For a call whose result is complete: aborts if the table breaks an invariant of ../LEASES.md. */
void fs_directory_leases_verify(const struct fs_txn *t);

#endif
