/* Looks the files up by their ids.  If they are removed, it finds out who has their name now, which decides the remedy. */
#include "gateway/s3/admin/diagnosis.h"

#include "gateway/fs/admin/file_systems.h"
#include "gateway/s3/admin/bindings.h"
#include "needle/err.h"

/* The two other codes stand for a service or a partition that does not exist. */
static bool is_outage(int rc)
{
    return rc < 0 && rc != DFS_ENOTFOUND && rc != DFS_EINVAL;
}

/* `removed_ms` is set with the faults of files that are removed. */
static int look_up_ids(struct fs_caller files, const Fs__Entry *entry, const S3__Binding *binding, enum s3_binding_fault *fault,
                       uint64_t *removed_ms)
{
    Fs__GetSubvolume *get = FS_MESSAGE(GetSubvolume, get_subvolume, .id = binding->subvolume, .omits_counters = true);
    Fs__Result *result = NULL;
    int rc = fs_read_file_system(files, entry, &result);

    *fault = S3_BINDING_DELETED;
    if (rc != 0)
        return rc;
    const Fs__FileSystem *fs = result->file_system;
    enum s3_binding_fault if_active = fs->has_buckets ? S3_BINDING_WORKS : S3_BINDING_INCOMPLETE;

    if (fs->state == FS__STATE__REMOVED) {
        *fault = S3_BINDING_FILE_SYSTEM_REMOVED;
        *removed_ms = fs->removed_ms;
    }
    if (fs->state != FS__STATE__ACTIVE)
        return 0;
    if (binding->subvolume == 0) {
        *fault = if_active;
        return 0;
    }
    rc = fs_caller_call(files, entry, FS_CALL(GET_SUBVOLUME, get_subvolume, get), &result);
    if (rc == FS_REMOVED) { /* just now; the next diagnosis will tell */
        *fault = S3_BINDING_WORKS;
    } else if (rc == 0 && result->subvolumes[0]->state == FS__STATE__ACTIVE) {
        *fault = if_active;
    } else if (rc == 0 && result->subvolumes[0]->state == FS__STATE__REMOVED && strchr(binding->name, '/') != NULL) {
        *fault = S3_BINDING_SUBVOLUME_REMOVED;
        *removed_ms = result->subvolumes[0]->removed_ms;
    }
    return rc;
}

/* The fault holds unless other files have taken the name. */
static int look_up_name(struct fs_caller files, const S3__Binding *binding, enum s3_binding_fault *fault)
{
    S3__Binding found;
    int rc = s3_admin_find_files(files, binding->name, &found);
    bool has_same_system = found.file_system == binding->file_system;

    if (rc == 0 || found.subvolume != 0) /* with the same ids, an undo has come in between */
        *fault = has_same_system && found.subvolume == binding->subvolume ? S3_BINDING_WORKS : S3_BINDING_REPLACED;
    else if (rc < 0 && found.file_system == 0)
        *fault = S3_BINDING_NO_GATEWAY;
    else if (rc == EINVAL && !has_same_system) /* no undo succeeds while another file system has the name */
        *fault = S3_BINDING_DELETED;
    return rc;
}

/* Whether other removed files have the name too, or may have it. */
static int find_namesake(struct fs_caller files, const Fs__Entry *entry, const S3__Binding *binding, enum s3_binding_fault fault,
                         bool *has_namesake)
{
    char *slash = strchr(binding->name, '/');
    struct bytes system_name = bytes_of(binding->name, strcspn(binding->name, "/"));
    Fs__Result *list = NULL;
    int rc;

    if (fault == S3_BINDING_FILE_SYSTEM_REMOVED) {
        rc = fs_list_entries(files, &list);
        for (size_t i = 0; rc == 0 && i < list->n_file_systems; i++)
            *has_namesake |=
                bytes_eq(bytes_str(list->file_systems[i]->name), system_name) && list->file_systems[i]->id != entry->id;
    } else {
        Fs__ListSubvolumes *first_two = FS_MESSAGE(ListSubvolumes, list_subvolumes, .after_name = slash + 1, .limit = 2);

        rc = fs_caller_call(files, entry, FS_CALL(LIST_SUBVOLUMES, list_subvolumes, first_two), &list);
        for (size_t i = 0; rc == 0 && i < list->n_subvolumes; i++)
            *has_namesake |= strcmp(list->subvolumes[i]->name, slash + 1) == 0 && list->subvolumes[i]->id != binding->subvolume;
    }
    *has_namesake |= rc != 0;
    return rc;
}

int s3_admin_diagnose(struct fs_caller files, const S3__Binding *binding, struct binding_diagnosis *out)
{
    Fs__Entry *entry = FS_MESSAGE(Entry, entry, .name = binding->name, .id = binding->file_system, .partition = binding->partition);
    uint64_t removed_ms = 0;
    bool has_namesake = false;

    *out = (struct binding_diagnosis){0};
    files.keeps_list = true;
    int rc = look_up_ids(files, entry, binding, &out->fault, &removed_ms);

    if (!is_outage(rc) && out->fault != S3_BINDING_WORKS && out->fault != S3_BINDING_INCOMPLETE)
        rc = look_up_name(files, binding, &out->fault);
    if (!is_outage(rc) && (out->fault == S3_BINDING_FILE_SYSTEM_REMOVED || out->fault == S3_BINDING_SUBVOLUME_REMOVED))
        rc = find_namesake(files, entry, binding, out->fault, &has_namesake);
    if (has_namesake) /* an undo without a time would choose the other, if that was removed later */
        out->undo_since_s = removed_ms / 1000;
    return is_outage(rc) ? rc : 0;
}
