/* Evaluates a volume's set_view: which replicas are usable, and which may be retired.  Pure; any thread. */
#ifndef DFS_MASTER_REPAIR_CONDITION_H
#define DFS_MASTER_REPAIR_CONDITION_H

#include "master/sets/set_view.h"
#include "master/topology/placement.h"
#include "master/topology/room.h"

struct collection_policy;

/* The stages in which a volume is converted to its collection's policy (conversion.h). */
enum converting {
    CONVERTING_NOTHING,
    CONVERTING_PLACEMENT, /* it gets the replicas that the new replication needs, and still has the old one */
    CONVERTING_SETTING,   /* its members store the new replication */
    CONVERTING_DISK_TYPE, /* its replicas leave the disks of other types */
};

struct condition {
    struct set_view set_view;
    const struct collection_policy *policy; /* of its collection, or NULL */
    bool is_cold;                           /* it belongs on that policy's cold disk type; planner_look() sets it */
    struct replica_placement rp;
    struct spread spread;       /* replaces rp for a coded volume; its count is 0 otherwise */
    uint32_t full, backfilling; /* members that are up */
    uint64_t bytes;             /* that a backfill from the largest full one takes */
    uint64_t file_bytes;        /* that a copy of its files takes, as in a local move or VolumeCopy */
    struct room_claim claim;    /* of a backfill; planner_look() sets it */
    unsigned traits;            /* repair_stats.h; those that follow from the view alone */
    bool shares_host;           /* its placement is exact, but two replicas share a host */
    bool legacy;                /* a full member that is up does not support generations */
    bool brought;               /* an operator has made one of its replicas */
    bool unmanaged;
    /* Only conversion_aim() sets these two; otherwise they are CONVERTING_NOTHING and DISK_TYPE_ANY. */
    enum converting converting;
    uint8_t wanted_disk_type;
};

/* Fills in the rest from condition->set_view and condition->policy. */
void condition_judge(struct condition *condition);
/* placement_best() by the rule that applies to the volume. */
struct placement condition_place(const struct condition *condition, struct data_node *const *nodes, uint32_t count,
                                 uint32_t members);
/* The disk type that a new replica should be on; DISK_TYPE_ANY for a volume that spans several. */
uint8_t condition_disk_type(const struct condition *condition);
/* condition->claim for a copy of its files. */
struct room_claim condition_file_claim(const struct condition *condition);
/* The replica on that server, or NULL.  A member is preferred, unless it is expected in the wrong directory. */
const struct replica_view *condition_replica_at(const struct condition *condition, const struct data_node *n);

/* A full member that serves reads; a backfilling member whose server is live. */
bool replica_serves(const struct replica_view *replica);
bool replica_is_backfilling(const struct replica_view *replica);
/* Whether its backfill rests until its directory has space.  It applies deletes, and skips puts. */
bool replica_waits_for_space(const struct replica_view *replica);
/* A replica that exists but is not a member. */
bool replica_is_stray(const struct replica_view *replica);
/* A replica that can be neither retired nor backfilled until its disk is healthy.  A draining disk is not waited for. */
bool replica_waits_for_disk(const struct replica_view *replica);
/* A replica that is not in sync, and keeps its server from getting another one in a directory that is not draining. */
bool replica_is_in_the_way(const struct replica_view *replica);
/* A member whose local move has ended in the log, while the heartbeats still count it in the old directory. */
bool replica_has_just_moved(const struct replica_view *replica);
/* A member that neither serves nor is being backfilled. */
bool replica_is_absent(const struct replica_view *replica);
/* Whether c is in a missing or unlisted directory, and may be newer than all that serve, because they stem from one member that may
 * come from a backup.  A replica that was rebuilt on c's server would displace it when it returns. */
bool condition_awaits_dir(const struct condition *condition, const struct replica_view *replica);
/* Whether it is known that it will not serve again: its directory is gone, or its files are broken. */
bool replica_is_lost(const struct replica_view *replica);
/* Across a vacuum only the live files compare. */
bool replica_has_more_files(const struct replica *a, const struct replica *b);

/* Whether every member that serves has reported that replication (replica_placement_to_byte()). */
bool condition_members_have(const struct condition *condition, uint8_t replication);
/* Whether some replicas have been given a new replication already.  Repair leaves such a volume to whoever is changing it. */
bool condition_is_half_reconfigured(const struct condition *condition);
/* Whether any replica is on a server or a disk that is being drained. */
bool condition_is_draining(const struct condition *condition);
/* Whether replica_is_in_the_way() holds for any replica. */
bool condition_has_replica_in_the_way(const struct condition *condition);
/* Whether all full members are up, and were verified to be equal. */
bool condition_is_checked(const struct condition *condition);
/* Whether the other members can be trusted with every record of one that cannot be read (replica_view_is_unmovable()). */
bool condition_has_sound_source(const struct condition *condition);
/* Why that replica may hold data that the other full members lack, as a static string; NULL if it does not. */
const char *condition_why_keep(const struct condition *condition, const struct replica_view *replica);
/* Whether it may have the last intact version of a record that a member of a managed set reports as corrupt.  Such a replica may
 * be backfilled, but not retired. */
bool condition_is_needed_by_scrub(const struct condition *condition, const struct replica_view *replica);
/* Whether it is a non-member that is kept only for records that are corrupt in members.  A backfill preserves those. */
bool condition_may_heal(const struct condition *condition, const struct replica_view *replica);
/* Whether the controller is about to admit this non-member: a set that was never managed takes every usable replica. */
bool condition_will_join(const struct condition *condition, const struct replica_view *replica);
/* Whether the set of a replicated volume hides this replica from clients, so that it gets no writes. */
bool condition_is_unlisted(const struct condition *condition, const struct replica_view *replica);

#endif
