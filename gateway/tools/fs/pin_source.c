/* Parses the source of a copy, finds its subvolume, and pins it. */
#include "gateway/tools/fs/pin_source.h"

#include <inttypes.h>
#include <stdio.h>

#include "gateway/fs/base/format.h"
#include "gateway/fs/base/metadata_limit.h"
#include "gateway/fs/store/rows.h"
#include "gateway/tools/fs/unfinished_clone.h"

bool pin_source_parse(const char *text, struct pin_source *out)
{
    char copy[PIN_SOURCE_TEXT_MAX];
    char *directory = copy;

    *out = (struct pin_source){0};
    if (strlen(text) >= sizeof copy)
        return false;
    snprintf(out->text, sizeof out->text, "%s", text);
    memcpy(copy, out->text, sizeof copy);
    char *pin = strsep(&directory, "/");
    const char *name = strsep(&pin, "@");

    out->has_pin = pin != NULL;
    if (!fs_is_valid_name(name) || (out->has_pin && !fs_pin_parse(pin, &out->pin)))
        return false;
    snprintf(out->file_system, sizeof out->file_system, "%s", name);
    if (directory == NULL)
        return out->pin.subvolume != 0;
    snprintf(out->directory, sizeof out->directory, "%s", directory);
    return fs_is_valid_subvolume_name(directory);
}

static int explain_absence(struct fs_admin *a, const Fs__Entry *entry, const struct pin_source *s)
{
    Fs__Lookup *lookup = FS_MESSAGE(Lookup, lookup, .directory = FS_ROOT_ID, .name = fs_binary(bytes_str(s->directory)));
    int rc = fs_admin_call(a, entry, FS_CALL(LOOKUP, lookup, lookup), NULL);

    if (rc == 0)
        return fs_admin_fail(a, ENOTDIR, "'%s' is not a subvolume", s->text);
    if (rc == ENOENT)
        return fs_admin_fail(a, rc, "there is no subvolume '%s'; `dfs fs ls %s` lists them", s->text, entry->name);
    return rc;
}

static int find_live(struct fs_admin *a, const Fs__Entry *entry, struct pin_source *s)
{
    uint64_t writer;
    int rc = fs_admin_get_subvolume(a, entry, s->directory, &s->subvolume);

    if (rc == ENOENT)
        return explain_absence(a, entry, s);
    if (rc == 0)
        rc = clone_mark_get(a, entry, s->subvolume->id, &writer);
    if (rc == 0)
        return fs_admin_fail(a, EBUSY, "'%s' is an unfinished clone", s->text);
    return rc == ENODATA ? 0 : rc;
}

int pin_source_find(struct fs_admin *a, const Fs__Entry *entry, struct pin_source *s)
{
    if (!s->has_pin)
        return find_live(a, entry, s);
    int rc = fs_pin_resolve(a, entry, fs_pin_format(&s->pin).text, s->directory, &s->pin);

    if (rc == 0)
        rc = fs_pin_get_subvolume(a, &s->pin, s->directory, &s->subvolume);
    if (rc == 0 && s->directory[0] != '\0' && strcmp(s->directory, s->subvolume->name) != 0)
        return fs_admin_fail(a, ENOENT, "that snapshot has only the subvolume '%s'", s->subvolume->name);
    return rc;
}

int pin_source_pin(struct fs_admin *a, const Fs__Entry *entry, const struct pin_source *s, struct fs_pin *pin)
{
    pin->subvolume = s->subvolume->id;
    int rc = s->has_pin ? fs_pin_copy(a, entry, &s->pin, pin) : fs_pin_take(a, entry, pin);

    return rc == EEXIST ? 0 : rc;
}

uint64_t pin_source_least_quota(const Fs__Subvolume *s)
{
    uint64_t metadata_bytes = max_u64((uint64_t)s->counters->metadata_bytes, FS_METADATA_BASE_BYTES);

    return max_u64(s->counters->bytes, metadata_bytes - FS_METADATA_BASE_BYTES);
}

/* The holder does not limit the metadata that a command writes, so a small clone could otherwise store any amount of it. */
int pin_source_check_size(struct fs_admin *a, const Fs__Subvolume *s, uint64_t quota_bytes, uint64_t quota_files)
{
    const Fs__Counters *used = s->counters;

    if (quota_bytes != 0 && used->bytes > quota_bytes)
        return fs_admin_fail(a, ERANGE, "the source has %" PRIu64 " bytes, which exceed the quota of %" PRIu64, used->bytes,
                             quota_bytes);
    if (quota_files != 0 && used->files > quota_files)
        return fs_admin_fail(a, ERANGE, "the source has %" PRIu64 " files, which exceed the quota of %" PRIu64, used->files,
                             quota_files);
    if (quota_bytes != 0 && used->metadata_bytes > (int64_t)fs_metadata_limit(quota_bytes, quota_files))
        return fs_admin_fail(a, ERANGE, "the source has %" PRId64 " bytes of metadata, which need a quota of %" PRIu64,
                             used->metadata_bytes, pin_source_least_quota(s));
    return 0;
}
