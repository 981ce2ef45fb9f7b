/* The collections that file systems and subvolumes name (Placement in net/pb/fs.proto).  Pure; any thread. */
#ifndef DFS_GATEWAY_FS_BASE_FS_COLLECTION_H
#define DFS_GATEWAY_FS_BASE_FS_COLLECTION_H

#include "net/cluster/collection_role.h"
#include "net/cluster/journal_register.h"
#include "net/pb/fs.pb-c.h"

#define FS_EARLIER_COLLECTIONS_MAX 16u

/* The name as it was set, or "".  The placement may be NULL. */
static inline const char *fs_named_collection(const Fs__Placement *p)
{
    return p != NULL ? p->collection : "";
}

/* The form of a name that writers use: BASE@NAME, or "" for the base. */
static inline const char *fs_normal_collection(const char *name)
{
    return strchr(name, '@') != NULL ? name : "";
}

/* Whether a row or a result may have this name. */
static inline bool fs_is_valid_collection(const char *name)
{
    return strchr(name, '@') != NULL ? collection_is_derived(name) : strlen(name) <= COLLECTION_BASE_MAX;
}

/* The collection for new needles, in its normal form.  `subvolume` is NULL for the files outside all subvolumes. */
static inline const char *fs_current_collection(const Fs__FileSystem *system, const Fs__Subvolume *subvolume)
{
    const char *name = subvolume != NULL ? fs_named_collection(subvolume->placement) : "";

    if (name[0] == '\0' && system != NULL)
        name = fs_named_collection(system->placement);
    return fs_normal_collection(name);
}

#endif
