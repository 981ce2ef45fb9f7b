/* Keeps the list of declarations, and reads the settings that several kinds of sections have. */
#include "conf/provision/s3_reader.h"

#include <stdlib.h>

#include "conf/provision/s3_declarations.h"
#include "gateway/s3/auth/policy.h"
#include "gateway/s3/auth/policy_input.h"
#include "gateway/s3/base/bucket_name.h"
#include "gateway/s3/base/credentials.h"
#include "needle/array.h"
#include "net/sys/text_file.h"

#define DECLARATIONS_MAX 10000u

struct s3_declaration *s3_section_of(void *reader)
{
    struct s3_reader *r = reader;

    return &r->out->items[r->section];
}

struct s3_declaration *s3_find_declaration(const struct s3_declarations *all, enum s3_declared_kind kind, const char *key,
                                           const char *bucket)
{
    for (uint32_t i = 0; i < all->count; i++) {
        struct s3_declaration *d = &all->items[i];

        if (d->kind == kind && (key == NULL || strcmp(d->key->name, key) == 0) &&
            (bucket == NULL || strcmp(d->bucket, bucket) == 0))
            return d;
    }
    return NULL;
}

/* Keys and roles share their names. */
static const struct s3_declaration *find_duplicate(const struct s3_declarations *all, const struct s3_declaration *d)
{
    if (d->bucket != NULL)
        return s3_find_declaration(all, d->kind, d->key != NULL ? d->key->name : NULL, d->bucket);
    const struct s3_declaration *key = s3_find_declaration(all, S3_DECLARED_KEY, d->key->name, NULL);

    return key != NULL ? key : s3_find_declaration(all, S3_DECLARED_ROLE, d->key->name, NULL);
}

static S3__Declared__Source source_of(const char *where)
{
    if (strcmp(where, MINIO_BUCKETS) == 0)
        return S3__DECLARED__SOURCE__MINIO_VARIABLE;
    bool is_text = bytes_eq(bytes_of(where, strcspn(where, ":")), BYTES_LIT(S3_PROVISION_TEXT));

    return is_text ? S3__DECLARED__SOURCE__TEXT_VARIABLE : S3__DECLARED__SOURCE__PROVISION_FILE;
}

int s3_add_declaration(struct s3_reader *r, struct s3_declaration d)
{
    struct s3_declarations *all = r->out;
    const struct s3_declaration *earlier = find_duplicate(all, &d);

    if (earlier != NULL)
        return mistake(d.where, "'%s' is already declared at %s", d.bucket != NULL ? d.bucket : d.key->name, earlier->where);
    if (d.bucket != NULL && !s3_is_bucket_name(d.bucket))
        return mistake(d.where, "'%.80s' is not a bucket's name, which has " S3_BUCKET_NAME_RULE, d.bucket);
    if (all->count == DECLARATIONS_MAX) {
        if (!r->is_full)
            mistake(d.where, "more than %u S3 keys, roles, buckets and rights are declared; create the others with `dfs s3`",
                    DECLARATIONS_MAX);
        r->is_full = true;
        return -1;
    }
    d.source = source_of(d.where);
    d.where = arena_text(&all->arena, bytes_str(d.where));
    if (d.bucket != NULL)
        d.bucket = arena_text(&all->arena, bytes_str(d.bucket));
    if (d.kind == S3_DECLARED_BUCKET)
        d.values = arena_message(&all->arena, &s3__bucket__descriptor);
    if (all->arena.failed || !ARRAY_RESERVE(all->items, all->cap, all->count + 1))
        return mistake(NULL, "out of memory");
    if (d.kind != S3_DECLARED_RIGHT)
        r->section = all->count;
    all->items[all->count++] = d;
    return 0;
}

int s3_keep_text(void *reader, struct bytes text, char **out)
{
    struct s3_reader *r = reader;
    char *kept = arena_text(&r->out->arena, text);

    if (kept == NULL)
        return mistake(NULL, "out of memory");
    *out = kept;
    return 0;
}

int s3_keep_file(const struct line *l, size_t max, char **out)
{
    struct text_file file;
    int rc = text_file_read(l->value, TEXT_REGULAR_FILE, max, &file) != 0
                 ? mistake(l->where, "%s", file.error)
                 : s3_keep_text(l->reader, text_trim(text_file_bytes(&file)), out);

    text_file_release(&file);
    return rc;
}

int s3_declare_setting(void *reader, S3__Setting setting, const char *where)
{
    char *kept = NULL;
    int rc = s3_keep_text(reader, bytes_str(where), &kept);

    s3_section_of(reader)->settings[setting] = kept;
    return rc;
}

int s3_read_switch(const struct line *l, protobuf_c_boolean *out)
{
    bool is_on = false;
    int rc = line_read_switch(l, &is_on);

    *out = is_on;
    return rc;
}

/* ---- policies ---- */

static void warn(void *where, const char *sentences)
{
    config_error(NULL, where, "warning: %s", sentences);
}

static int check_policy(const struct line *l, char **text, const char *bucket)
{
    struct s3_reader *r = l->reader;
    struct policy *policy = NULL;
    char why[POLICY_WHY_MAX] = "The memory has run out.";
    char *cleaned = policy_input_clean(&r->out->arena, *text);

    if (cleaned == NULL)
        return mistake(NULL, "out of memory");
    *text = cleaned;
    if (policy_parse(bytes_str(*text), bucket, &policy, why) != 0)
        return mistake(l->where, "the policy is rejected. %s", why);
    if (policy_warning(policy) != NULL)
        warn((char *)l->where, policy_warning(policy));
    policy_input_warn(*text, warn, (char *)l->where);
    policy_free(policy);
    return 0;
}

static int keep_policy_variable(const struct line *l, char **out)
{
    const char *text = getenv(l->value);

    if (text == NULL)
        return mistake(l->where, "`policyVariable` must be the name of an environment variable that is set");
    return s3_keep_text(l->reader, text_trim(bytes_str(text)), out);
}

int s3_read_policy(const struct line *l)
{
    struct s3_declaration *d = s3_section_of(l->reader);
    char **policy = d->key != NULL ? &d->key->policy : &d->values->policy;

    if (d->is_for_all_buckets)
        return mistake(l->where, ALL_BUCKETS_IS_A_POLICY);
    if (d->settings[S3__SETTING__POLICY] != NULL)
        return mistake(l->where, "a section has only one of `policy`, `policyFile` and `policyVariable`");
    if (s3_declare_setting(l->reader, S3__SETTING__POLICY, l->where) != 0)
        return -1;
    if (l->setting->detail == POLICY_IS_NONE)
        return strcmp(l->value, "none") == 0 ? 0
                                             : mistake(l->where, "`policy` can only be none; use `policyFile` or `policyVariable`");
    int rc = l->setting->detail == POLICY_IN_FILE ? s3_keep_file(l, POLICY_TEXT_MAX, policy) : keep_policy_variable(l, policy);

    return rc != 0 ? rc : check_policy(l, policy, d->bucket);
}
