/* The file systems that an operator has declared.  conf/provision/ reads them, and fs_provisioner.c applies them. */
#ifndef DFS_GATEWAY_FS_FS_DECLARATIONS_H
#define DFS_GATEWAY_FS_FS_DECLARATIONS_H

#include <stdint.h>

#include "gateway/journal/snapshot_plan.h"

enum declared_plan { DECLARED_WHOLE, DECLARED_EACH_SUBVOLUME, DECLARED_PLANS };

struct fs_declaration {
    char *name;
    char *where;                 /* "file:line" */
    uint32_t uid, gid;           /* of the root of a new one */
    bool sets_quota, sets_files; /* every start restores that limit */
    uint64_t quota_bytes, quota_files;
    bool sets_plan[DECLARED_PLANS]; /* likewise */
    struct snapshot_plan plans[DECLARED_PLANS];
    bool may_shorten_plans;
};

/* Zeroed, it is empty. */
struct fs_declarations {
    struct fs_declaration *items;
    uint32_t count, cap;
};

#endif
