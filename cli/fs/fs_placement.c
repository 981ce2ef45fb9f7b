/* Checks and sets the collection. */
#include "cli/fs/fs_placement.h"

#include "cli/admin/collection_choice.h"
#include "cli/admin/tool_run.h"
#include "needle/err.h"

int fs_placement_check(struct fs_admin *a, const char *value)
{
    if (collection_is_none(value))
        return 0;
    int rc = journal_admin_check_collection(&a->client.admin, JOURNAL_KIND_FS, value);

    return rc == DFS_ENOTFOUND || rc == DFS_EINVAL ? EINVAL : rc;
}

int fs_placement_set(struct fs_admin *a, const Fs__Entry *entry, const Fs__Subvolume *subvolume, const struct tool_options *o)
{
    Fs__SetCollection *set = FS_MESSAGE(SetCollection, set_collection, .collection = fs_collection_for_call(o->collection));
    Fs__Result *before, *result;

    set->subvolume = subvolume != NULL ? subvolume->id : 0;
    int rc = fs_admin_get_file_system(a, entry, &before);

    if (rc == 0)
        rc = fs_admin_call(a, entry, FS_CALL(SET_COLLECTION, set_collection, set), &result);
    if (rc != 0)
        return rc;
    tool_complain("fs", "note: %s", COLLECTION_AFFECTS_NEW_DATA);
    const char *after = subvolume != NULL ? fs_current_collection(before->file_system, result->subvolumes[0]) : o->collection;

    collection_warn_if_weaker("fs", o->server, fs_current_collection(before->file_system, subvolume), after, NULL);
    return 0;
}
