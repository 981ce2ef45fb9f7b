/* The lengths and numbers of leases (gateway/fs/store/leases.h and directory_leases.h), on which both holders and mounts
 * rely. */
#ifndef DFS_GATEWAY_FS_BASE_LEASE_LIMITS_H
#define DFS_GATEWAY_FS_BASE_LEASE_LIMITS_H

#define FS_LEASE_MS        1000u
#define FS_SHORT_LEASE_MS  100u /* on a directory whose parent is contended */
/* The kernel rounds a timeout up to its ticks, and starts it only when the calling thread runs again. */
#define FS_LEASE_MARGIN_MS 100u

#define FS_LEASES_MAX            262144u /* further ones are not granted */
#define FS_LEASE_NOTICES_MAX     4096u   /* further leases end by time */
/* The shares of the clients of one subvolume. */
#define FS_SUBVOLUME_LEASES_MAX  (FS_LEASES_MAX / 2)
#define FS_SUBVOLUME_NOTICES_MAX (FS_LEASE_NOTICES_MAX / 4)

/* Leases on directories have a table of their own, with the same two limits for leases, and these for one client. */
#define FS_CLIENT_DIRECTORIES_MAX (FS_LEASES_MAX / 4)
#define FS_CLIENT_RECALLS_MAX     1024u

/* The leases of writers (store/sharing.h) have a further table with those two limits.  One lasts longer than a mount's pages do
 * when the holder is silent. */
#define FS_WRITER_LEASE_MS    3000u
#define FS_WRITTEN_INODES_MAX 16384u /* that one mount renews */
#define FS_ANY_VERSION        1u     /* the lowest that a writer can await or confirm */

#endif
