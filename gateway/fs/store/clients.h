/* The mounts of a file system.  Each has a row, without which its changes fail.  When it was heard last is kept in memory. */
#ifndef DFS_GATEWAY_FS_STORE_CLIENTS_H
#define DFS_GATEWAY_FS_STORE_CLIENTS_H

#include "gateway/fs/store/txn.h"

#define FS_CLIENT_SILENT_MS  60000u   /* from then on it loses its locks to a client that wants one of them */
#define FS_CLIENT_EXPIRY_MS  3600000u /* and from then on in any case */
#define FS_CLIENTS_PERIOD_MS 10000u   /* of fs_clients_sweep(), while there are clients */
#define FS_CENSUS_MS         20000u   /* longer than the time between two polls of an idle mount */

/* Under a quota, the clients of a subvolume together may lock so many ranges, and one more for each FS_QUOTA_PER_LOCK bytes of it.
 * So may those outside of subvolumes. */
#define FS_LOCKS_BASE     65536u
#define FS_QUOTA_PER_LOCK 128u

/* Every client counts as heard now. */
void fs_hearing_init(struct fs_hearing *h);
void fs_hearing_release(struct fs_hearing *h);
/* The subvolume of a client, or 0.  False: this holder has not heard that client with that key, which is 0 for none. */
bool fs_hearing_find_subvolume(const struct fs_hearing *h, uint64_t client, uint64_t key, uint64_t *out);

/* Reads the row of the call's client.  FS_CLIENT_EXPIRED.  EPERM: it is not of the call's key. */
int fs_client_load(struct fs_txn *t, Fs__Client **out);
/* The same, and notes that it was heard. */
int fs_client_enter(struct fs_txn *t, Fs__Client **out);
/* Writes the row of a client. */
int fs_client_save(struct fs_txn *t, uint64_t id, const Fs__Client *client);
/* Notes in that row that a read-only mount has sent a change, and so was remounted.  Only a key restricts a client. */
int fs_client_mark_writable(struct fs_txn *t, Fs__Client *client);
/* 0, or FS_CLIENT_EXPIRED if it has no row. */
int fs_client_find(struct fs_txn *t, uint64_t id);
bool fs_client_is_silent(struct fs_txn *t, uint64_t id);
/* Removes a client that has a row.  Its locks no longer count, and the sweep deletes them. */
int fs_client_remove(struct fs_txn *t, uint64_t id);
/* The same for all clients of a key, or for all of a subvolume; the other member is 0.  EBUSY, unless it is
 * forced: one of them is not silent.  Those of a key beyond FS_CLIENTS_MAX are left to expire. */
int fs_clients_remove(struct fs_txn *t, struct fs_client_rights rights, bool is_forced);
/* Notes that the call's client has that many ranges more, or fewer.  ENOLCK: they would be too many. */
int fs_client_count_locks(struct fs_txn *t, int64_t added);
/* The clients that are not silent. */
int fs_clients_count_mounts(struct fs_txn *t, uint32_t *out);
/* EPROTONOSUPPORT, with the reason in the result: the call is that of a command or a new mount which is too old. */
int fs_client_check_release(struct fs_txn *t);
/* A job of the sweep: removes the clients that have expired, and fills in step->sums, which is a struct fs_report. */
int fs_clients_sweep(struct fs_txn *t, struct sweep_step *step);

/* A census asks all mounts for their open files, through the results of their polls. */
enum fs_census_state {
    FS_CENSUS_RUNNING,
    FS_CENSUS_COMPLETE,
    FS_CENSUS_PARTIAL, /* a mount has not responded within FS_CENSUS_MS */
};

/* It takes the place of an earlier one. */
void fs_census_begin(struct fs_txn *t);
int fs_census_judge(struct fs_txn *t, enum fs_census_state *out);
/* Whether a mount that may use the inode has reported it as open in the last SWEEP_SILENCE_MS. */
bool fs_was_reported_open(const struct fs_txn *t, const struct fs_node *n);
/* After a partial census, those reports count too. */
bool fs_census_may_be_open(const struct fs_txn *t, enum fs_census_state state, const struct fs_node *n);

/* The calls of net/pb/fs.proto. */
int fs_serve_register(struct fs_txn *t);
int fs_serve_unregister(struct fs_txn *t);
int fs_serve_poll(struct fs_txn *t);
int fs_serve_list_clients(struct fs_txn *t);
int fs_serve_evict(struct fs_txn *t);

#endif
