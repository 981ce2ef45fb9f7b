/* The place where a volume of either kind is published.  The functions block; the thread of the call. */
#ifndef DFS_CLI_CSI_TARGET_H
#define DFS_CLI_CSI_TARGET_H

#include <sys/statvfs.h>

#include "cli/csi/csi_server.h"
#include "cli/csi/mount_state.h"

#define TARGET_SECRET_ENTRY "key"
#define TARGET_POLL_MS      20u

/* The activities for which a target is locked. */
#define TARGET_CHANGING  "changing"
#define TARGET_MEASURING "measuring"

struct target {
    struct csi_call *call;
    const char *volume_id;
    char path[PATH_MAX]; /* as the table of mounts has it */
    struct mount_state state;
    uint64_t deadline_ms; /* of clock_mono_ms() */
};

/* A process that has ended before it served its volume.  Everything is borrowed. */
struct failed_start {
    const char *process;     /* "mount" or "relay" */
    const char *reason;      /* the last line of its log */
    const char *busy_prefix; /* precedes the reason if the volume is in use */
    int errno_fd;            /* as in struct spawn_files */
};

/* Sets all fields.  GRPC_INVALID_ARGUMENT. */
enum grpc_status target_find(struct target *t, struct csi_call *call, const char *volume_id, const char *path);
/* The same for a call that expects the volume there.  GRPC_NOT_FOUND: nothing can be published at that path. */
enum grpc_status target_find_published(struct target *t, struct csi_call *call, const char *volume_id, const char *path);
/* Fails with GRPC_NOT_FOUND. */
enum grpc_status target_reject_unpublished(const struct target *t);
/* Whether the deadline has passed, or the call is abandoned. */
bool target_is_overdue(const struct target *t);
/* Fails with the status that fits the errno and the log of the process. */
enum grpc_status target_fail_as_process_did(const struct target *t, struct failed_start start);

/* Returns 0 or an errno.  ECANCELED: the call is abandoned. */
int target_measure(const struct target *t, struct statvfs *out);
/* Responds to NodeGetVolumeStats for the file system that is mounted there. */
enum grpc_status target_reply_with_usage(const struct target *t);

#endif
