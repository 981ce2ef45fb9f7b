/* What a heartbeat says: a snapshot of the store, and how it differs from the one before.  Internal to heartbeat.c. */
#ifndef DFS_VOLUME_HEARTBEAT_HEARTBEAT_MESSAGE_H
#define DFS_VOLUME_HEARTBEAT_HEARTBEAT_MESSAGE_H

#include <stdbool.h>
#include <stdint.h>

#include "net/cluster/fencing_token.h"
#include "net/cluster/uuid.h"
#include "net/grpc/grpc.h"
#include "volume/engine/store.h"
#include "volume/heartbeat/heartbeat.h"
#include "volume/heartbeat/heartbeat_capacity.h"

/* Whom the server follows. */
struct heartbeat_leadership {
    struct fencing_token known;
    char leader[ADDR_TEXT_MAX]; /* "" = nobody now */
};

/* The server that a leader has preferred for one of our directories. */
struct heartbeat_duplicate {
    char url[ADDR_TEXT_MAX]; /* "" = none */
    char uuid[UUID_BYTES + 1];
};

struct heartbeat_report {
    const struct heartbeat_deps *deps;
    const struct heartbeat_leadership *leadership; /* set by the caller */
    const struct heartbeat_duplicate *duplicate;   /* the same */
    struct volume_info *v; /* by id */
    uint64_t *digests;     /* of each as it is told */
    uint64_t limit_bytes;
    uint32_t n;
    uint32_t unknown; /* loading or broken: not in v */
    uint32_t partial; /* half-filled, in v or not */
    bool loading;     /* some volumes are still being opened */
    struct heartbeat_unnamed unnamed;
    struct heartbeat_disks disks;
    char no_room[HEARTBEAT_NO_ROOM_MAX];
};

/* Remembers nothing yet, so the first message is a full one.  with_partial: half-filled copies are named.  DFS_ENOMEM. */
int heartbeat_report_new(const struct heartbeat_deps *deps, bool with_partial, struct heartbeat_report **out);
void heartbeat_report_free(struct heartbeat_report *r); /* NULL is fine */
/* All of it. */
void heartbeat_send_full(struct grpc_call *call, const struct heartbeat_report *now);
/* Volumes that came and went since `before`; nothing when nothing changed.  False when more than that changed (writability),
 * which only a full beat can say. */
bool heartbeat_send_changes(struct grpc_call *call, const struct heartbeat_report *before, const struct heartbeat_report *now);
/* For masters that take updates: all but the volumes that are as `before`.  With `pulse` it stands for a full beat, and the master
 * checks its list.  False: nothing was sent, and one of the two above is needed. */
bool heartbeat_send_update(struct grpc_call *call, const struct heartbeat_report *before, const struct heartbeat_report *now,
                           bool pulse);
/* That alone. */
void heartbeat_send_leadership(struct grpc_call *call, const struct heartbeat_leadership *a);

#endif
