/* The leases under which mounts cache names and permissions.  While a client has a lease on an inode, no other client takes a name
 * from that inode, or changes its permissions.  Leases are only in the holder's memory, and end by time unless they are
 * returned.  Times are those of clock_mono_ms().  One thread. */
#ifndef DFS_GATEWAY_FS_STORE_LEASES_H
#define DFS_GATEWAY_FS_STORE_LEASES_H

#include <stdint.h>
#include <sys/queue.h>

#include "gateway/fs/base/lease_limits.h"
#include "gateway/fs/store/lease_counts.h"
#include "needle/hash_table.h"

/* See LeaseNotice in fs.proto. */
struct fs_lease_notice {
    uint64_t number, client, inode, written_inode;
    uint64_t waiter;    /* the client whose change has caused a recall */
    uint64_t subvolume; /* of that client */
    uint64_t until_ms;  /* the end of the lease, and so of the notice */
};

struct fs_leases {
    struct fs_lease_counts *counts;
    struct fs_lease_slot *slots;   /* inodes may share one, which only shortens their leases */
    TAILQ_HEAD(, fs_lease) by_age; /* in the order of their last grants */
    struct hash_table by_inode;
    struct fs_lease_notice *notices; /* in the order of their numbers; some may have ended */
    uint32_t notice_count, notice_cap;
    uint64_t last_notice;
    uint64_t inherited_until_ms;     /* the end of the leases that an earlier holder may have granted */
    uint64_t contended_until_ms;     /* until then, every directory counts as contended */
    uint64_t new_contended_until_ms; /* the same for the lease of a creator, once such a lease has been in the way */
};

/* An inode, and the client that wants to cache or to change it. */
struct fs_lease_request {
    uint64_t inode;
    uint64_t directory; /* in which the inode got its last name */
    uint64_t client;    /* 0 for a command */
    uint64_t subvolume; /* in which the client stays, or 0 */
    uint64_t now_ms;
    bool is_new; /* the client is creating it */
};

/* The counts are borrowed until the release.  DFS_ENOMEM. */
int fs_leases_init(struct fs_leases *l, struct fs_lease_counts *counts);
/* Also allowed for zeroed memory. */
void fs_leases_release(struct fs_leases *l);
/* Grants a lease, and returns its length in milliseconds, which may be 0.  In a contended directory it is `contended_ms`. */
uint32_t fs_leases_grant(struct fs_leases *l, const struct fs_lease_request *r, uint32_t contended_ms);
/* Grants a whole lease in any case, because the client's kernel has a name of the inode already. */
void fs_leases_force(struct fs_leases *l, const struct fs_lease_request *r);
/* When the last lease ends that another client than that of the request has on its inode, or 0.  It may have ended. */
uint64_t fs_leases_end_of_others_ms(const struct fs_leases *l, const struct fs_lease_request *r);
/* Returns for how many milliseconds a change must wait for the leases that this holder has granted to other clients, or 0.  While
 * it waits, the inode gets no further lease.  Adds a notice for each of those clients. */
uint32_t fs_leases_recall(struct fs_leases *l, const struct fs_lease_request *r);
/* Ends the lease that the client's notice with that number has recalled, if it still lasts.  Adds a notice for each client that now
 * waits for no other lease on the inode. */
void fs_leases_return(struct fs_leases *l, uint64_t client, uint64_t number, uint64_t now_ms);
/* Whether a client other than that of the request may have a lease on its inode, or on one whose home that inode is. */
bool fs_leases_are_within(const struct fs_leases *l, const struct fs_lease_request *r);
/* Has that hold for the directory until then, for all other clients. */
void fs_leases_note_use(struct fs_leases *l, uint64_t directory, uint64_t client, uint64_t until_ms);
/* Adds a notice for the request's client as a writer of its inode (sharing.h).  Returns the number, or 0 if there is no room. */
uint64_t fs_leases_notify_writer(struct fs_leases *l, const struct fs_lease_request *r);
/* Ends the notice with that number, if it still lasts. */
void fs_leases_end_notice(struct fs_leases *l, uint64_t number);
/* The number for a notice that is kept elsewhere. */
uint64_t fs_leases_next_notice(struct fs_leases *l);
/* Adds a notice that has the client repeat the changes that wait for leases. */
void fs_leases_wake(struct fs_leases *l, uint64_t client, uint64_t now_ms);
/* Frees the leases that have no effect any longer. */
void fs_leases_trim(struct fs_leases *l, uint64_t now_ms);
/* Aborts unless the table agrees with its counts. */
void fs_leases_verify(const struct fs_leases *l);

#endif
