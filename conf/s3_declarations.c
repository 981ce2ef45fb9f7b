/* Parses the declarations, and checks all that needs no cluster, so that a mistake ends the start before anything is applied. */
#include "conf/s3_declarations.h"

#include <stdlib.h>
#include <strings.h>

#include "conf/config_error.h"
#include "conf/ini.h"
#include "conf/size.h"
#include "gateway/s3/base/bucket_collections.h"
#include "gateway/s3/base/bucket_name.h"
#include "gateway/s3/base/credentials.h"
#include "needle/array.h"
#include "needle/check.h"
#include "net/cluster/derived_collection.h"
#include "net/sys/disk.h"
#include "net/text/ascii.h"

#define DECLARATIONS_MAX    10000u
#define VALUE_MAX           8192u
#define BLANKS              " \t"
#define VARIABLE_CHARACTERS "ABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_"
#define AMBIGUOUS           "a policy cannot tell the keys '%s' and '%s' apart, because the id of one is the name of the other"

#define mistake(where, ...) config_error(NULL, where, __VA_ARGS__)

struct reader {
    struct s3_declarations *out;
    enum { BEFORE_SECTIONS, IN_SECTION, IN_INVALID_SECTION } state;
    uint32_t section; /* the index of its declaration */
    uint32_t given;   /* a bit for each row of settings[] that the section has had */
};

/* One line of a section. */
struct line {
    struct reader *reader;
    struct s3_declaration *section;
    const struct setting *setting;
    char *value; /* without quotes */
    const char *where;
};

struct setting {
    enum s3_declared_kind kind;
    const char *name;
    int (*read)(const struct line *l);
    S3__Right right; /* for read_rights() */
};

/* ---- the list ---- */

/* `key` and `bucket` are NULL if the kind has none. */
static const struct s3_declaration *find(const struct s3_declarations *all, enum s3_declared_kind kind, const char *key,
                                         const char *bucket)
{
    for (uint32_t i = 0; i < all->count; i++) {
        const struct s3_declaration *d = &all->items[i];

        if (d->kind == kind && (key == NULL || strcmp(d->key->name, key) == 0) &&
            (bucket == NULL || strcmp(d->bucket, bucket) == 0))
            return d;
    }
    return NULL;
}

/* Appends a declaration, with copies of its place and its bucket's name.  The earlier ones may move. */
static int add(struct s3_declarations *all, struct s3_declaration d)
{
    const struct s3_declaration *earlier = find(all, d.kind, d.key != NULL ? d.key->name : NULL, d.bucket);

    if (earlier != NULL)
        return mistake(d.where, "'%s' is already declared at %s", d.bucket != NULL ? d.bucket : d.key->name, earlier->where);
    if (d.bucket != NULL && !s3_is_bucket_name(d.bucket))
        return mistake(d.where, "'%.80s' is not a bucket's name, which has " S3_BUCKET_NAME_RULE, d.bucket);
    if (all->count == DECLARATIONS_MAX)
        return mistake(NULL, "more than %u S3 keys, buckets and rights are declared", DECLARATIONS_MAX);
    d.where = arena_text(&all->arena, bytes_str(d.where));
    if (d.bucket != NULL)
        d.bucket = arena_text(&all->arena, bytes_str(d.bucket));
    if (d.kind == S3_DECLARED_BUCKET)
        d.values = arena_message(&all->arena, &s3__bucket__descriptor);
    if (all->arena.failed || !ARRAY_RESERVE(all->items, all->cap, all->count + 1))
        return mistake(NULL, "out of memory");
    all->items[all->count++] = d;
    return 0;
}

static int keep_text(struct s3_declarations *all, struct bytes text, char **out)
{
    char *kept = arena_text(&all->arena, text);

    if (kept == NULL)
        return mistake(NULL, "out of memory");
    *out = kept;
    return 0;
}

static int add_key(struct s3_declarations *all, const char *name, const char *where)
{
    if (!s3_is_key_name(name))
        return mistake(where, "the name of a key has " S3_KEY_NAME_RULE "; `id` sets an id with other characters");
    if (strcmp(name, S3_ADMIN_NAME) == 0)
        return mistake(where, "the name '" S3_ADMIN_NAME "' belongs to the key of AWS_ACCESS_KEY_ID or MINIO_ROOT_USER");
    S3__AccessKey *key = arena_message(&all->arena, &s3__access_key__descriptor);
    if (key == NULL || keep_text(all, bytes_str(name), &key->name) != 0)
        return mistake(NULL, "out of memory");
    key->id = key->name;
    return add(all, (struct s3_declaration){.kind = S3_DECLARED_KEY, .where = where, .key = key});
}

static int add_bucket(struct s3_declarations *all, const char *name, const char *where)
{
    return add(all, (struct s3_declaration){.kind = S3_DECLARED_BUCKET, .where = where, .bucket = (char *)name});
}

/* ---- settings ---- */

static int read_switch(const struct line *l, protobuf_c_boolean *out)
{
    bool is_on;

    if (!option_parse_bool(l->value, &is_on))
        return mistake(l->where, "`%s` must be true or false", l->setting->name);
    *out = is_on;
    return 0;
}

static int read_id(const struct line *l)
{
    if (!s3_is_key_id(l->value))
        return mistake(l->where, "the id of a key has " S3_KEY_ID_RULE);
    return keep_text(l->reader->out, bytes_str(l->value), &l->section->key->id);
}

static int keep_secret(const struct line *l, struct bytes secret, const char *fault)
{
    if (l->section->key->secret[0] != '\0')
        return mistake(l->where, "a key has only one of `secret`, `secretFile` and `secretVariable`");
    return fault != NULL ? mistake(l->where, "the secret %s", fault) : keep_text(l->reader->out, secret, &l->section->key->secret);
}

static int read_secret(const struct line *l)
{
    return keep_secret(l, bytes_str(l->value), s3_secret_fault(bytes_str(l->value)));
}

static int read_secret_variable(const struct line *l)
{
    struct bytes secret = bytes_str(getenv(l->value));

    if (secret.p == NULL) /* the value is not quoted, since it may be the secret itself */
        return mistake(l->where, "`secretVariable` must be the name of an environment variable that is set");
    return keep_secret(l, secret, s3_secret_fault(secret));
}

static int read_secret_file(const struct line *l)
{
    char *content;
    size_t n;

    if (disk_read_file(l->value, S3_SECRET_FILE_MAX, &content, &n) != 0)
        return mistake(l->where, "cannot read '%s': %m", l->value);
    struct bytes secret = bytes_of(content, n);
    const char *fault = s3_secret_file_fault(&secret);
    int rc = keep_secret(l, secret, fault);
    explicit_bzero(content, n);
    free(content);
    return rc;
}

static int read_admin(const struct line *l)
{
    return read_switch(l, &l->section->key->admin);
}

static int read_create(const struct line *l)
{
    return read_switch(l, &l->section->key->may_create);
}

static int read_rights(const struct line *l)
{
    struct s3_declaration right = {
        .kind = S3_DECLARED_RIGHT, .where = l->where, .key = l->section->key, .right = l->setting->right};
    char *rest = l->value;
    int rc = 0;

    while ((right.bucket = strsep(&rest, "," BLANKS)) != NULL)
        if (right.bucket[0] != '\0')
            rc |= add(l->reader->out, right);
    return rc;
}

static int read_public(const struct line *l)
{
    l->section->settings |= 1u << S3__SETTING__PUBLIC;
    return read_switch(l, &l->section->values->public_get);
}

static int read_quota(const struct line *l)
{
    l->section->settings |= 1u << S3__SETTING__QUOTA;
    if (!size_parse_bytes(l->value, &l->section->values->quota_bytes))
        return mistake(l->where, "`quota` must be a size such as 100g, or 0 for no limit");
    return 0;
}

static int read_versioning(const struct line *l)
{
    protobuf_c_boolean is_on = false;
    int rc = read_switch(l, &is_on);

    l->section->settings |= 1u << S3__SETTING__VERSIONING;
    l->section->values->versioning = is_on ? S3__VERSIONING__ENABLED : S3__VERSIONING__SUSPENDED;
    return rc;
}

/* The setting is "collection", or "collection.CLASS".  Only the masters know the name of the base. */
static int read_collection(const struct line *l)
{
    struct s3_declarations *all = l->reader->out;
    S3__Bucket *values = l->section->values;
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
    l->section->settings |= 1u << S3__SETTING__COLLECTIONS;
    return keep_text(all, bytes_str(l->value), &pair->value);
}

static const struct setting settings[] = {
    {S3_DECLARED_KEY, "id", read_id, S3__RIGHT__NO_RIGHT},
    {S3_DECLARED_KEY, "secret", read_secret, S3__RIGHT__NO_RIGHT},
    {S3_DECLARED_KEY, "secretFile", read_secret_file, S3__RIGHT__NO_RIGHT},
    {S3_DECLARED_KEY, "secretVariable", read_secret_variable, S3__RIGHT__NO_RIGHT},
    {S3_DECLARED_KEY, "admin", read_admin, S3__RIGHT__NO_RIGHT},
    {S3_DECLARED_KEY, "create", read_create, S3__RIGHT__NO_RIGHT},
    {S3_DECLARED_KEY, "none", read_rights, S3__RIGHT__NO_RIGHT},
    {S3_DECLARED_KEY, "read", read_rights, S3__RIGHT__READ},
    {S3_DECLARED_KEY, "write", read_rights, S3__RIGHT__WRITE},
    {S3_DECLARED_KEY, "own", read_rights, S3__RIGHT__OWN},
    {S3_DECLARED_BUCKET, "public", read_public, S3__RIGHT__NO_RIGHT},
    {S3_DECLARED_BUCKET, "quota", read_quota, S3__RIGHT__NO_RIGHT},
    {S3_DECLARED_BUCKET, "versioning", read_versioning, S3__RIGHT__NO_RIGHT},
    {S3_DECLARED_BUCKET, "collection", read_collection, S3__RIGHT__NO_RIGHT},
    {S3_DECLARED_BUCKET, "collection.STANDARD", read_collection, S3__RIGHT__NO_RIGHT},
    {S3_DECLARED_BUCKET, "collection.REDUCED_REDUNDANCY", read_collection, S3__RIGHT__NO_RIGHT},
    {S3_DECLARED_BUCKET, "collection.STANDARD_IA", read_collection, S3__RIGHT__NO_RIGHT},
    {S3_DECLARED_BUCKET, "collection.ONEZONE_IA", read_collection, S3__RIGHT__NO_RIGHT},
    {S3_DECLARED_BUCKET, "collection.INTELLIGENT_TIERING", read_collection, S3__RIGHT__NO_RIGHT},
    {S3_DECLARED_BUCKET, "collection.GLACIER_IR", read_collection, S3__RIGHT__NO_RIGHT},
};

/* ---- the file ---- */

static int on_section(void *arg, const char *title, const char *where)
{
    struct reader *r = arg;
    struct bytes kind = bytes_of(title, strcspn(title, BLANKS));
    char buffer[VALUE_MAX];
    const char *name = option_unquote(title + kind.n + strspn(title + kind.n, BLANKS), buffer, sizeof buffer);
    int rc;

    if (bytes_ieq(kind, BYTES_LIT("key")))
        rc = add_key(r->out, name, where);
    else if (bytes_ieq(kind, BYTES_LIT("bucket")))
        rc = add_bucket(r->out, name, where);
    else
        rc = mistake(where, "a section must be [key NAME] or [bucket NAME]");
    r->state = rc == 0 ? IN_SECTION : IN_INVALID_SECTION;
    r->section = r->out->count - 1;
    r->given = 0;
    return rc;
}

/* ${NAME}, $(NAME) or $NAME, which a shell or a container engine would expand.  A password such as "$ecret" is none. */
static bool has_variable(const char *value)
{
    const char *brace = strstr(value, "${");

    if (brace != NULL && strchr(brace, '}') != NULL)
        return true;
    if (value[0] != '$' || value[1] == '\0')
        return false;
    return value[1] == '(' ? value[strlen(value) - 1] == ')' : value[1 + strspn(value + 1, VARIABLE_CHARACTERS)] == '\0';
}

static int read_line(struct reader *r, const struct setting *s, const char *value, const char *where)
{
    char bare[VALUE_MAX];
    uint32_t bit = 1u << (s - settings);

    if ((r->given & bit) != 0 && s->read != read_rights)
        return mistake(where, "`%s` is given twice in this section", s->name);
    r->given |= bit;
    if (option_unquote(value, bare, sizeof bare) == value) {
        if (value[0] == '"' || value[0] == '\'') /* inih begins a comment at " ;" even between quotes */
            return mistake(where, "the value has no closing quote; a secret that contains \" ;\" needs `secretFile`");
        snprintf(bare, sizeof bare, "%s", value);
    }
    if (option_has_typographic_quote(bare))
        return mistake(where, "the value has typographic quotes: use straight quotes, or none%s",
                       s->read == read_secret ? "; a secret that begins with one needs `secretVariable` or `secretFile`" : "");
    if (has_variable(bare))
        return mistake(where, "variables are not expanded here; only a secret can come from one, with `secretVariable = NAME`");
    return s->read(&(struct line){r, &r->out->items[r->section], s, bare, where});
}

static int on_pair(void *arg, const char *name, const char *value, const char *where)
{
    struct reader *r = arg;

    if (r->state != IN_SECTION)
        return r->state == BEFORE_SECTIONS ? mistake(where, "a setting must follow [key NAME] or [bucket NAME]") : -1;
    enum s3_declared_kind kind = r->out->items[r->section].kind;
    for (const struct setting *s = settings; s < settings + ARRAY_LEN(settings); s++)
        if (s->kind == kind && strcasecmp(name, s->name) == 0)
            return read_line(r, s, value, where);
    if (kind == S3_DECLARED_BUCKET)
        return mistake(where, "unknown setting: a bucket has public, quota, versioning, collection and collection.CLASS");
    return mistake(where,
                   "unknown setting: a key has id, secret, secretFile, secretVariable, admin, create, read, write, own and none");
}

static int read_ini(struct s3_declarations *out, const char *name, const char *text)
{
    return ini_each(name, text, on_section, on_pair, &(struct reader){.out = out});
}

/* ---- MinIO's variable ---- */

/* "photos,site:download", as in Bitnami's image.  Earlier releases ignored the variable, so a mistake in it is only reported.
 * It declares no setting, so a bucket that exists stays as it is. */
static void read_minio_buckets(struct s3_declarations *out, const char *list)
{
    char *rest = NULL, *policy;

    keep_text(out, bytes_str(list), &rest);
    while ((policy = strsep(&rest, ",;" BLANKS)) != NULL) {
        char *name = strsep(&policy, ":");

        if (name[0] == '\0' || add_bucket(out, name, MINIO_BUCKETS) != 0)
            continue;
        if (policy == NULL || strcmp(policy, "none") == 0 || strcmp(policy, "private") == 0)
            continue;
        out->items[out->count - 1].values->public_get = strcmp(policy, "download") == 0 || strcmp(policy, "public") == 0;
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

static int order_by_kind(const void *a, const void *b)
{
    return (int)((const struct s3_declaration *)a)->kind - (int)((const struct s3_declaration *)b)->kind;
}

int s3_declarations_read(struct s3_server_options *o)
{
    struct s3_declarations *all = &o->declared;
    const char *text = getenv(S3_PROVISION_TEXT), *buckets = getenv(MINIO_BUCKETS);
    int rc = o->provision_file[0] != '\0' ? read_ini(all, o->provision_file, NULL) : 0;

    if (text != NULL && text[0] != '\0')
        rc |= read_ini(all, S3_PROVISION_TEXT, text);
    if (buckets != NULL)
        read_minio_buckets(all, buckets);
    if (rc != 0 || all->count == 0)
        return rc;
    for (const struct s3_declaration *d = all->items; d < all->items + all->count; d++) {
        if (d->kind == S3_DECLARED_KEY) {
            d->key->may_create |= d->key->admin;
            rc |= check_key(o, d);
        } else if (d->kind == S3_DECLARED_RIGHT && find(all, S3_DECLARED_BUCKET, NULL, d->bucket) == NULL) {
            rc = mistake(d->where, "the bucket '%s' is not declared: add the line [bucket %s]", d->bucket, d->bucket);
        }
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
