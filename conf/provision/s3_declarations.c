/* Reads the declarations, and checks all that needs no cluster, so that a mistake ends the start before anything is applied. */
#include "conf/provision/s3_declarations.h"

#include <stdlib.h>
#include <string.h>

#include "conf/provision/s3_reader.h"
#include "gateway/s3/base/credentials.h"

#define AMBIGUOUS "a policy cannot tell the keys '%s' and '%s' apart, because the id of one is the name of the other"

/* ---- MinIO's variable ---- */

/* "photos,site:download", as in Bitnami's image.  Earlier releases ignored the variable, so a mistake in it is only reported.
 * It declares no setting, so a bucket that exists stays as it is. */
static void read_minio_buckets(struct s3_reader *r, const char *list)
{
    char *rest = NULL, *policy;

    s3_keep_text(r, bytes_str(list), &rest);
    while ((policy = strsep(&rest, ",;" BLANKS)) != NULL) {
        char *name = strsep(&policy, ":");

        if (name[0] == '\0' || s3_bucket_section.begin(r, name, MINIO_BUCKETS) != 0)
            continue;
        if (policy == NULL || strcmp(policy, "none") == 0 || strcmp(policy, "private") == 0)
            continue;
        s3_section_of(r)->values->public_get = strcmp(policy, "download") == 0 || strcmp(policy, "public") == 0;
        if (strcmp(policy, "download") != 0)
            config_error(NULL, MINIO_BUCKETS, "'%s:%.20s' allows no anonymous uploads; a bucket policy can", name, policy);
    }
}

/* ---- the whole ---- */

static int check_key(const struct s3_server_options *o, const struct s3_declaration *d)
{
    if (d->key->secret[0] == '\0')
        return mistake(d->where, "the key '%s' needs `secret`, `secretFile` or `secretVariable`", d->key->name);
    if (o->admin_id != NULL && strcmp(d->key->id, o->admin_id) == 0)
        return mistake(d->where, "the key '%s' has the id of the admin key", d->key->name);
    if (strcmp(d->key->id, S3_ADMIN_NAME) == 0 || (o->admin_id != NULL && strcmp(d->key->name, o->admin_id) == 0))
        return mistake(d->where, AMBIGUOUS, S3_ADMIN_NAME, d->key->name);
    for (const struct s3_declaration *other = o->declared.items; other < d; other++) {
        if (other->kind != S3_DECLARED_KEY)
            continue;
        if (strcmp(other->key->id, d->key->id) == 0)
            return mistake(d->where, "the keys '%s' and '%s' have the same id", other->key->name, d->key->name);
        if (strcmp(other->key->id, d->key->name) == 0 || strcmp(other->key->name, d->key->id) == 0)
            return mistake(d->where, AMBIGUOUS, other->key->name, d->key->name);
    }
    return 0;
}

/* A name may be reused, so a role that is bound again at each start may trust only a key that the same start provides. */
static int check_role(const struct s3_declarations *all, const struct s3_declaration *d)
{
    const char *trusted = d->key->trust->key_name;

    if (trusted[0] == '\0' || strcmp(trusted, S3_ADMIN_NAME) == 0 ||
        s3_find_declaration(all, S3_DECLARED_KEY, trusted, NULL) != NULL)
        return 0;
    return mistake(d->where, "the role trusts the key '%s', which is not declared", trusted);
}

static int order_by_kind(const void *a, const void *b)
{
    return (int)((const struct s3_declaration *)a)->kind - (int)((const struct s3_declaration *)b)->kind;
}

int s3_declarations_read(struct s3_server_options *o)
{
    struct s3_declarations *all = &o->declared;
    struct s3_reader reader = {.out = all};
    const struct section_kind kinds[] = {s3_key_section,       s3_role_section, s3_bucket_section,
                                         s3_lifecycle_section, s3_cors_section, {0}};
    const char *buckets = getenv(MINIO_BUCKETS);
    int rc = sections_read(kinds, "; file systems are declared with -fs.provision", o->provision_file, S3_PROVISION_TEXT, &reader);

    if (buckets != NULL)
        read_minio_buckets(&reader, buckets);
    if (rc != 0 || all->count == 0)
        return rc;
    for (const struct s3_declaration *d = all->items; d < all->items + all->count; d++) {
        if (d->kind == S3_DECLARED_KEY)
            rc |= check_key(o, d);
        else if (d->kind == S3_DECLARED_ROLE)
            rc |= check_role(all, d);
        else if (d->kind == S3_DECLARED_RIGHT && s3_find_declaration(all, S3_DECLARED_BUCKET, NULL, d->bucket) == NULL)
            rc = mistake(d->where, "the bucket '%s' is not declared: add the line [bucket %s]", d->bucket, d->bucket);
    }
    qsort(all->items, all->count, sizeof *all->items, order_by_kind);
    return rc;
}

void s3_declarations_release(struct s3_declarations *d)
{
    for (uint32_t i = 0; i < d->count; i++)
        if (d->items[i].kind == S3_DECLARED_KEY)
            explicit_bzero(d->items[i].key->secret, strlen(d->items[i].key->secret));
    free(d->items);
    arena_release(&d->arena);
    *d = (struct s3_declarations){0};
}
