/* Finds out which tenants of a partition are damaged in one of its states.  A tenant is a bucket, a subvolume, or the rest of a
 * file system.  A run asks this of pins in the cluster, and a restore of the states in the backup.  Blocks; any thread. */
#ifndef DFS_CLI_BACKUP_TENANTS_H
#define DFS_CLI_BACKUP_TENANTS_H

#include "cli/backup/pin_check.h"
#include "gateway/fs/base/call.h"

#define TENANT_ADDRESS_MAX (sizeof "fs://" + JOURNAL_NAME_MAX + FS_SUBVOLUME_NAME_MAX)

struct tenant {
    uint64_t id;                      /* of its bucket or subvolume; 0 for the rest of a file system */
    char address[TENANT_ADDRESS_MAX]; /* as `dfs restore` takes it */
    uint64_t created_s;               /* Unix time */
    uint64_t damage;                  /* of how many of its objects, parts or files the backup lacks content */
    bool is_removed;                  /* a subvolume that an undo can restore; another tenant may have its address */
};

/* In the order of the ids.  Zeroed, it is empty.  The owner frees `v`. */
struct tenants {
    struct tenant *v;
    size_t count, cap;
};

typedef int row_taker(void *arg, struct bytes key, struct bytes value);

/* One state of a partition. */
struct tenant_source {
    enum journal_kind kind;
    void *rows;
    /* Passes each row of one type to take(), in the order of the keys, and stops with its first error. */
    int (*scan)(void *rows, char type, row_taker *take, void *arg);
    /* Returns 0 if the backup has the needle, and DFS_ENOTFOUND if it lacks it.  Without a function, no damage is looked for. */
    struct needle_visitor find;
};

/* Fills an empty list.  The errors are DFS_ENOMEM and those of the source. */
int tenants_survey(const struct tenant_source *source, struct tenants *out);
/* The damage of that tenant, or UINT64_MAX if the list lacks it. */
uint64_t tenants_damage_of(const struct tenants *list, uint64_t id);

#endif
