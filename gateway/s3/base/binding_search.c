#include "gateway/s3/base/binding_search.h"

#include <stdarg.h>
#include <stdio.h>

#include "needle/check.h"

void binding_search_begin(struct binding_search *s, const char *name)
{
    const char *slash = strchr(name, '/');

    *s = (struct binding_search){.step = BINDING_GET_ENTRY, .binding = S3__BINDING__INIT};
    s->binding.name = (char *)name;
    s->subvolume = slash != NULL ? slash + 1 : NULL;
    snprintf(s->file_system, sizeof s->file_system, "%.*s", (int)strcspn(name, "/"), name);
}

Fs__Call *binding_search_call(struct binding_search *s)
{
    switch (s->step) {
    case BINDING_GET_ENTRY:
        s->get_entry = *FS_MESSAGE(GetEntry, get_entry, .name = s->file_system);
        s->call = *FS_CALL(GET_ENTRY, get_entry, &s->get_entry);
        break;
    case BINDING_GET_FILE_SYSTEM:
        s->get_file_system = *FS_MESSAGE(GetFileSystem, get_file_system);
        s->call = *FS_CALL(GET_FILE_SYSTEM, get_file_system, &s->get_file_system);
        break;
    case BINDING_GET_SUBVOLUME:
        s->get_subvolume = *FS_MESSAGE(GetSubvolume, get_subvolume, .name = (char *)s->subvolume);
        s->call = *FS_CALL(GET_SUBVOLUME, get_subvolume, &s->get_subvolume);
        break;
    default:
        CHECK(s->step == BINDING_GET_CLONE_MARK);
        s->get_xattr =
            *FS_MESSAGE(GetXattr, get_xattr, .inode = s->binding.subvolume, .name = fs_binary(BYTES_LIT(CLONE_MARK_XATTR)));
        s->call = *FS_CALL(GET_XATTR, get_xattr, &s->get_xattr);
    }
    return &s->call;
}

/* Returns false. */
__attribute__((format(printf, 2, 3))) static bool reject(struct binding_search *s, const char *fmt, ...)
{
    va_list arguments;

    va_start(arguments, fmt);
    vsnprintf(s->objection, sizeof s->objection, fmt, arguments);
    va_end(arguments);
    s->is_temporary = s->step <= BINDING_GET_FILE_SYSTEM; /* provisioning creates file systems, but no subvolumes */
    return false;
}

bool binding_search_take(struct binding_search *s, const Fs__Result *result)
{
    bool has_succeeded = result->error == 0;

    switch (s->step) {
    case BINDING_GET_ENTRY:
        if (!has_succeeded || result->entry == NULL)
            return reject(s, "there is no file system '%s'; `dfs fs create` or -fs.provision creates one", s->file_system);
        s->binding.file_system = result->entry->id;
        s->binding.partition = result->entry->partition;
        s->step = BINDING_GET_FILE_SYSTEM;
        return true;
    case BINDING_GET_FILE_SYSTEM:
        if (!has_succeeded || result->file_system == NULL || result->file_system->state != FS__STATE__ACTIVE)
            return reject(s, "the file system '%s' is removed, or is not completely created; see `dfs fs ls`", s->file_system);
        s->step = s->subvolume != NULL ? BINDING_GET_SUBVOLUME : BINDING_FOUND;
        return true;
    case BINDING_GET_SUBVOLUME:
        if (!has_succeeded || result->n_subvolumes != 1)
            return reject(s, "there is no subvolume '%s'; `dfs fs create` creates one", s->binding.name);
        s->binding.subvolume = result->subvolumes[0]->id;
        s->step = BINDING_GET_CLONE_MARK;
        return true;
    default:
        CHECK(s->step == BINDING_GET_CLONE_MARK);
        if (has_succeeded)
            return reject(s, "'%s' is a clone that is not complete yet", s->binding.name);
        if (result->error != ENODATA)
            return reject(s, "cannot tell whether '%s' is a complete clone: %s", s->binding.name, strerror((int)result->error));
        s->step = BINDING_FOUND;
        return true;
    }
}
