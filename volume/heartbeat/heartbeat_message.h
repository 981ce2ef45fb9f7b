/* The content of a heartbeat: a snapshot of the store, and its differences from the previous one. Internal to heartbeat.c. */
#ifndef DFS_VOLUME_HEARTBEAT_HEARTBEAT_MESSAGE_H
#define DFS_VOLUME_HEARTBEAT_HEARTBEAT_MESSAGE_H

#include <stdint.h>

#include "net/cluster/fencing_token.h"
#include "net/cluster/uuid.h"
#include "net/grpc/grpc.h"
#include "volume/engine/store.h"
#include "volume/heartbeat/heartbeat.h"
#include "volume/heartbeat/heartbeat_capacity.h"
#include "volume/legacy_shards/legacy_shards.h"

/* The cluster, term and leader that the server follows. */
struct heartbeat_leadership {
    struct fencing_token known;
    char leader[ADDR_TEXT_MAX]; /* "" = no leader */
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
    uint64_t *digests;     /* one for each volume, computed over its reported fields */
    uint64_t limit_bytes;
    uint32_t n;
    uint32_t unknown; /* loading or broken: not in v */
    uint32_t partial; /* partial replicas, whether or not they are in v */
    bool loading;     /* some volumes are still being opened */
    struct heartbeat_unnamed unnamed;
    struct heartbeat_disks disks;
    uint64_t garbage_bytes[STORE_LOCATIONS_MAX]; /* auto_vacuum_count_garbage() */
    struct legacy_report legacy_shards;
    char no_room[HEARTBEAT_NO_ROOM_MAX];
};

/* Takes a snapshot of the store. It includes partial replicas only if with_partial is set. DFS_ENOMEM. */
int heartbeat_report_new(const struct heartbeat_deps *deps, bool with_partial, struct heartbeat_report **out);
void heartbeat_report_free(struct heartbeat_report *r); /* NULL is allowed */
/* Sends the whole snapshot. */
void heartbeat_send_full(struct grpc_call *call, const struct heartbeat_report *now);
/* Sends the volumes that were added or removed since `before`, if any. Returns false if anything else has changed, such as
 * writability, which only a full heartbeat can report. */
bool heartbeat_send_changes(struct grpc_call *call, const struct heartbeat_report *before, const struct heartbeat_report *now);
/* For masters that accept updates: sends everything except the volumes unchanged since `before`. With `pulse` it replaces a full
 * heartbeat, and the master checks its list. Returns false if nothing was sent, and one of the two above is needed. */
bool heartbeat_send_update(struct grpc_call *call, const struct heartbeat_report *before, const struct heartbeat_report *now,
                           bool pulse);
/* Sends only the cluster, term and leader. */
void heartbeat_send_leadership(struct grpc_call *call, const struct heartbeat_leadership *a);

#endif
