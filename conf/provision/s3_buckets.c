/* Reads the section [bucket NAME]. */
#include <string.h>
#include <strings.h>

#include "conf/provision/s3_reader.h"
#include "gateway/fs/base/call.h"
#include "gateway/s3/base/bucket_collections.h"
#include "gateway/s3/base/bucket_switches.h"
#include "gateway/s3/base/lifecycle.h"
#include "net/cluster/derived_collection.h"
#include "net/text/ascii.h"

static S3__Bucket *values_of(const struct line *l)
{
    return s3_section_of(l->reader)->values;
}

static int begin_bucket(void *reader, char *name, const char *where)
{
    return s3_add_declaration(reader, (struct s3_declaration){.kind = S3_DECLARED_BUCKET, .where = where, .bucket = name});
}

static int read_public(const struct line *l)
{
    return s3_declare_setting(l->reader, S3__SETTING__PUBLIC, l->where) | s3_read_switch(l, &values_of(l)->public_get);
}

static int read_quota(const struct line *l)
{
    return s3_declare_setting(l->reader, S3__SETTING__QUOTA, l->where) | line_read_quota(l, &values_of(l)->quota_bytes);
}

static int read_bucket_switch(const struct line *l)
{
    const struct bucket_switch *s = &bucket_switches[l->setting->detail];
    bool is_on = false;
    int rc = line_read_switch(l, &is_on);

    bucket_switch_set(s, values_of(l), is_on);
    return rc | s3_declare_setting(l->reader, s->setting, l->where);
}

static int read_versioning(const struct line *l)
{
    bool is_on = false;
    int rc = line_read_switch(l, &is_on);

    values_of(l)->versioning = is_on ? S3__VERSIONING__ENABLED : S3__VERSIONING__SUSPENDED;
    return rc | s3_declare_setting(l->reader, S3__SETTING__VERSIONING, l->where);
}

/* The setting is "collection", or "collection.CLASS".  Only the masters know the name of the base. */
static int read_collection(const struct line *l)
{
    struct s3_declarations *all = ((struct s3_reader *)l->reader)->out;
    S3__Bucket *values = values_of(l);
    const char *dot = strchr(l->setting->name, '.');
    bool has_at = strchr(l->value, '@') != NULL;

    if (l->value[0] == '\0' || strlen(l->value) >= JOURNAL_NAME_MAX || (has_at && !collection_is_derived(l->value)))
        return mistake(l->where, "`%s` must be a collection such as s3@fast, or " COLLECTION_NONE, l->setting->name);
    if (values->collections == NULL)
        values->collections = arena_array(&all->arena, S3_COLLECTION_PAIRS_MAX, sizeof(S3__Pair *));
    S3__Pair *pair = arena_message(&all->arena, &s3__pair__descriptor);
    if (pair == NULL || values->collections == NULL)
        return mistake(NULL, "out of memory");
    pair->name = (char *)(dot != NULL ? dot + 1 : S3_ANY_CLASS);
    values->collections[values->n_collections++] = pair;
    return s3_declare_setting(l->reader, S3__SETTING__COLLECTIONS, l->where) |
           s3_keep_text(l->reader, bytes_str(l->value), &pair->value);
}

/* "lifecycle" and "cors". */
static int read_no_rules(const struct line *l)
{
    if (strcmp(l->value, "none") != 0)
        return mistake(l->where, "`%s` can only be none; a rule is a section [%s BUCKET NAME]", l->setting->name, l->setting->name);
    return s3_declare_setting(l->reader, (S3__Setting)l->setting->detail, l->where);
}

/* ---- files ---- */

static bool is_name_of_files(const char *text)
{
    char name[FS_SYSTEM_NAME_MAX + 1] = "";
    size_t length = strcspn(text, "/");

    if (length >= sizeof name)
        return false;
    memcpy(name, text, length);
    return fs_is_valid_name(name) && (text[length] == '\0' || fs_is_valid_subvolume_name(text + length + 1));
}

static int read_files(const struct line *l)
{
    struct s3_declaration *d = s3_section_of(l->reader);
    char *where = NULL;

    if (!is_name_of_files(l->value))
        return mistake(l->where, "`fs` must be a file system such as team, a subvolume such as team/web, or none");
    int rc = s3_keep_text(l->reader, bytes_str(l->where), &where);

    d->files_where = where;
    return rc | s3_keep_text(l->reader, bytes_str(strcmp(l->value, "none") != 0 ? l->value : ""), &d->files);
}

/* Rules have sections of their own, so the provisioner rejects those. */
static int check_files(const struct s3_declaration *d)
{
    const S3__Bucket *values = d->values;
    bool has_collection = false;

    if (d->files == NULL || d->files[0] == '\0')
        return 0;
    for (size_t i = 0; i < values->n_collections; i++)
        has_collection |= !collection_is_none(values->collections[i]->value);
    if (values->quota_bytes != 0 || has_collection)
        return mistake(d->files_where, "with `fs`, the quota and the collection are those of the file system");
    if (values->lock_enabled || values->versioning == S3__VERSIONING__ENABLED)
        return mistake(d->files_where, "a bucket with `fs` cannot have versioning or object lock");
    return 0;
}

/* ---- object lock ---- */

/* The line of the retention is the one that a weakening is reported for. */
static int read_object_lock(const struct line *l)
{
    S3__Bucket *values = values_of(l);
    int rc = s3_read_switch(l, &values->lock_enabled);

    if (rc != 0 || values->lock_mode != S3__LOCK_MODE__UNLOCKED)
        return rc;
    return s3_declare_setting(l->reader, S3__SETTING__LOCK, l->where);
}

/* "compliance 30d" or "governance 1y". */
static bool parse_retention(const char *text, S3__Bucket *values)
{
    struct bytes mode = bytes_of(text, strcspn(text, BLANKS));
    const char *period = text + mode.n + strspn(text + mode.n, BLANKS);
    struct bytes digits = bytes_of(period, strspn(period, "0123456789"));
    bool is_in_years = strcmp(period + digits.n, "y") == 0;
    uint64_t count;

    if (!is_in_years && strcmp(period + digits.n, "d") != 0)
        return false;
    if (!bytes_u64(digits, &count) || count == 0 || count > (is_in_years ? S3_RETENTION_YEARS_MAX : S3_RETENTION_DAYS_MAX))
        return false;
    if (bytes_ieq(mode, BYTES_LIT("governance")))
        values->lock_mode = S3__LOCK_MODE__GOVERNANCE;
    else if (bytes_ieq(mode, BYTES_LIT("compliance")))
        values->lock_mode = S3__LOCK_MODE__COMPLIANCE;
    else
        return false;
    *(is_in_years ? &values->lock_years : &values->lock_days) = (uint32_t)count;
    return true;
}

static int read_retention(const struct line *l)
{
    if (!parse_retention(l->value, values_of(l)))
        return mistake(l->where,
                       "`retention` must be a mode and a period of 1 day to %u years, such as governance 30d or compliance 1y",
                       S3_RETENTION_YEARS_MAX);
    return s3_declare_setting(l->reader, S3__SETTING__LOCK, l->where);
}

/* A lock cannot be taken back, so a retention does not enable it by itself. */
static int end_bucket(void *reader)
{
    struct s3_declaration *d = s3_section_of(reader);
    S3__Bucket *values = d->values;

    if (check_files(d) != 0)
        return -1;
    if (values->lock_mode != S3__LOCK_MODE__UNLOCKED && !values->lock_enabled)
        return mistake(d->settings[S3__SETTING__LOCK], "`retention` needs `objectLock = true`");
    if (!values->lock_enabled)
        return 0;
    if (values->versioning == S3__VERSIONING__SUSPENDED)
        return mistake(d->settings[S3__SETTING__VERSIONING], "a bucket with object lock must have versioning");
    values->versioning = S3__VERSIONING__ENABLED;
    d->settings[S3__SETTING__VERSIONING] = d->settings[S3__SETTING__LOCK];
    return 0;
}

#define SWITCH_SETTING(setting, name, json_name, field, is_inverted) {name, read_bucket_switch, SWITCH_##setting, SETTING_ONCE},

static const struct setting bucket_settings[] = {
    {"public", read_public, 0, SETTING_ONCE},
    {"quota", read_quota, 0, SETTING_ONCE},
    {"fs", read_files, 0, SETTING_ONCE},
    {"versioning", read_versioning, 0, SETTING_ONCE},
    BUCKET_SWITCH_TABLE(SWITCH_SETTING) /* each ends with a comma */
    {"objectLock", read_object_lock, 0, SETTING_ONCE},
    {"retention", read_retention, 0, SETTING_ONCE},
    POLICY_SETTINGS,
    {"lifecycle", read_no_rules, S3__SETTING__LIFECYCLE, SETTING_ONCE},
    {"cors", read_no_rules, S3__SETTING__CORS, SETTING_ONCE},
    {"collection", read_collection, 0, SETTING_ONCE},
    {"collection.STANDARD", read_collection, 0, SETTING_ONCE},
    {"collection.REDUCED_REDUNDANCY", read_collection, 0, SETTING_ONCE},
    {"collection.STANDARD_IA", read_collection, 0, SETTING_ONCE},
    {"collection.ONEZONE_IA", read_collection, 0, SETTING_ONCE},
    {"collection.INTELLIGENT_TIERING", read_collection, 0, SETTING_ONCE},
    {"collection.GLACIER_IR", read_collection, 0, SETTING_ONCE},
    {0},
};
const struct section_kind s3_bucket_section = {"bucket", "NAME", begin_bucket, end_bucket, bucket_settings};
