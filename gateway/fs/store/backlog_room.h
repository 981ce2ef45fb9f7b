/* The room that quotas keep for the backlogs of mounts, so that a change which has returned does not fail later, and quotas stay
 * exact.  The conventions of txn.h apply. */
#ifndef DFS_GATEWAY_FS_STORE_BACKLOG_ROOM_H
#define DFS_GATEWAY_FS_STORE_BACKLOG_ROOM_H

#include "gateway/fs/store/quotas.h"

#define FS_BUFFERING_MARGIN_BYTES (64u << 20) /* closer to a quota, no mount buffers; the same holds for the limit of metadata */
#define FS_BUFFERING_MARGIN_FILES (UINT64_C(2) * FS_BACKLOG_CHANGES_MAX)

/* Whether the account has room for the backlogs of the other clients, and the margins beside them.  It reads only `now`. */
bool fs_account_has_room_for_backlog(const struct fs_txn *t, const struct fs_account *a);
/* For a call that has made the account grow, and leaves it with `unnamed`: checks that it leaves the room that backlogs may need.
 * FS_LEASED while their periods are recalled.  EDQUOT once those have lapsed. */
int fs_account_spare_backlogs(struct fs_txn *t, const struct fs_account *a, struct fs_unnamed_usage unnamed);

#endif
