/* The file systems that an operator has declared.  conf/provision/ reads them, and fs_provisioner.c applies them. */
#ifndef DFS_GATEWAY_FS_FS_DECLARATIONS_H
#define DFS_GATEWAY_FS_FS_DECLARATIONS_H

#include <stdbool.h>
#include <stdint.h>

struct fs_declaration {
    char *name;
    char *where;                 /* "file:line" */
    uint32_t uid, gid;           /* of the root of a new one */
    bool sets_quota, sets_files; /* every start restores that limit */
    uint64_t quota_bytes, quota_files;
};

/* Zeroed, it is empty. */
struct fs_declarations {
    struct fs_declaration *items;
    uint32_t count, cap;
};

#endif
