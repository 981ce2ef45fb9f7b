/* Reads the sections [key NAME] and [role NAME], with their rights. */
#include <stdlib.h>
#include <string.h>

#include "conf/provision/s3_reader.h"
#include "gateway/s3/auth/trust.h"
#include "gateway/s3/auth/web_token.h"
#include "gateway/s3/base/credentials.h"
#include "gateway/s3/provision/all_buckets.h"
#include "net/http/http_foreign.h"
#include "net/sys/text_file.h"

static S3__AccessKey *key_of(const struct line *l)
{
    return s3_section_of(l->reader)->key;
}

static int add_key(struct s3_reader *r, enum s3_declared_kind kind, const char *name, const char *where)
{
    if (strcmp(name, S3_ADMIN_NAME) == 0)
        return mistake(where, "the name '" S3_ADMIN_NAME "' belongs to the key of AWS_ACCESS_KEY_ID or MINIO_ROOT_USER");
    S3__AccessKey *key = arena_message(&r->out->arena, &s3__access_key__descriptor);

    if (key == NULL || s3_keep_text(r, bytes_str(name), &key->name) != 0)
        return mistake(NULL, "out of memory");
    if (kind == S3_DECLARED_KEY)
        key->id = key->name;
    else
        key->trust = arena_message(&r->out->arena, &s3__trust__descriptor);
    return s3_add_declaration(r, (struct s3_declaration){.kind = kind, .where = where, .key = key});
}

/* ---- rights ---- */

static int add_right_to_all(const struct line *l, S3__Right right)
{
    struct s3_reader *r = l->reader;
    struct s3_declaration *d = s3_section_of(r);

    if (d->is_for_all_buckets)
        return mistake(l->where, "'" ALL_BUCKETS "' is already declared at %s", d->settings[S3__SETTING__POLICY]);
    if (d->settings[S3__SETTING__POLICY] != NULL)
        return mistake(l->where, ALL_BUCKETS_IS_A_POLICY);
    char *policy = s3_all_buckets_policy(&r->out->arena, right);

    if (policy == NULL)
        return mistake(NULL, "out of memory");
    d->key->policy = policy;
    d->is_for_all_buckets = true;
    d->right = right;
    return s3_declare_setting(r, S3__SETTING__POLICY, l->where);
}

static int read_rights(const struct line *l)
{
    struct s3_declaration right = {
        .kind = S3_DECLARED_RIGHT, .where = l->where, .key = key_of(l), .right = (S3__Right)l->setting->detail};
    char *rest = l->value;
    int rc = 0;

    while ((right.bucket = strsep(&rest, "," BLANKS)) != NULL) {
        if (strcmp(right.bucket, ALL_BUCKETS) == 0)
            rc |= add_right_to_all(l, right.right);
        else if (right.bucket[0] != '\0')
            rc |= s3_add_declaration(l->reader, right);
    }
    return rc;
}

/* clang-format off */
#define RIGHTS_SETTINGS \
    {"read", read_rights, S3__RIGHT__READ, SETTING_REPEATS}, \
    {"write", read_rights, S3__RIGHT__WRITE, SETTING_REPEATS}, \
    {"own", read_rights, S3__RIGHT__OWN, SETTING_REPEATS}, \
    {"none", read_rights, S3__RIGHT__NO_RIGHT, SETTING_REPEATS}
/* clang-format on */

/* Rights add up, so a lower one for a bucket would look like an exception, and be none.  The section's rights follow it. */
static int check_rights(const struct s3_reader *r)
{
    const struct s3_declaration *d = &r->out->items[r->section];
    int rc = 0;

    for (const struct s3_declaration *right = d + 1; right < r->out->items + r->out->count; right++)
        if (right->right < d->right)
            rc = mistake(right->where, "this does not limit `%s = " ALL_BUCKETS "`; an exception for '%s' needs a policy instead",
                         s3_right_name(d->right), right->bucket);
    return rc;
}

/* ---- a key ---- */

static int begin_key(void *reader, char *name, const char *where)
{
    if (!s3_is_key_name(name))
        return mistake(where, "the name of a key has " S3_KEY_NAME_RULE "; `id` sets an id with other characters");
    return add_key(reader, S3_DECLARED_KEY, name, where);
}

static int read_id(const struct line *l)
{
    if (!s3_is_key_id(l->value))
        return mistake(l->where, "the id of a key has " S3_KEY_ID_RULE);
    return s3_keep_text(l->reader, bytes_str(l->value), &key_of(l)->id);
}

static int keep_secret(const struct line *l, struct bytes secret, const char *fault)
{
    if (key_of(l)->secret[0] != '\0')
        return mistake(l->where, "a key has only one of `secret`, `secretFile` and `secretVariable`");
    return fault != NULL ? mistake(l->where, "the secret %s", fault) : s3_keep_text(l->reader, secret, &key_of(l)->secret);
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
    struct text_file file;
    int rc = text_file_read(l->value, TEXT_REGULAR_FILE, S3_SECRET_FILE_MAX, &file);
    struct bytes secret = text_file_bytes(&file);
    const char *fault = s3_secret_file_fault(&secret);

    rc = rc == 0 ? keep_secret(l, secret, fault) : mistake(l->where, "%s", file.error);
    text_file_release(&file);
    return rc;
}

static int read_admin(const struct line *l)
{
    return s3_read_switch(l, &key_of(l)->admin);
}

static int read_create(const struct line *l)
{
    return s3_read_switch(l, &key_of(l)->may_create);
}

static int end_key(void *reader)
{
    const struct s3_declaration *d = s3_section_of(reader);

    d->key->may_create |= d->key->admin;
    if (d->key->admin && d->right != S3__RIGHT__NO_RIGHT) /* with a policy, it could no longer manage keys */
        return mistake(d->settings[S3__SETTING__POLICY], "an admin key already has every right to all buckets");
    return check_rights(reader);
}

static const struct setting key_settings[] = {
    {"id", read_id, 0, SETTING_ONCE},
    {"secret", read_secret, 0, SETTING_SECRET},
    {"secretFile", read_secret_file, 0, SETTING_ONCE},
    {"secretVariable", read_secret_variable, 0, SETTING_ONCE},
    {"admin", read_admin, 0, SETTING_ONCE},
    {"create", read_create, 0, SETTING_ONCE},
    RIGHTS_SETTINGS,
    POLICY_SETTINGS,
    {0},
};
const struct section_kind s3_key_section = {"key", "NAME", begin_key, end_key, key_settings};

/* ---- a role ---- */

enum claim { ISSUER, AUDIENCE, SUBJECT };

static int begin_role(void *reader, char *name, const char *where)
{
    if (!s3_is_plain_name(name))
        return mistake(where, "the name of a role has " S3_PLAIN_NAME_RULE);
    return add_key(reader, S3_DECLARED_ROLE, name, where);
}

static int read_trust(const struct line *l)
{
    if (!s3_is_key_name(l->value))
        return mistake(l->where, "`trust` takes the name of a key, which has " S3_KEY_NAME_RULE);
    return s3_keep_text(l->reader, bytes_str(l->value), &key_of(l)->trust->key_name);
}

static int read_claim(const struct line *l)
{
    S3__Trust *trust = key_of(l)->trust;
    char **const claims[] = {[ISSUER] = &trust->issuer, [AUDIENCE] = &trust->audience, [SUBJECT] = &trust->subject};

    if (!web_token_is_claim(l->value))
        return mistake(l->where, "`%s` needs " WEB_TOKEN_CLAIM_RULE, l->setting->name);
    return s3_keep_text(l->reader, bytes_str(l->value), claims[l->setting->detail]);
}

static int read_jwks_file(const struct line *l)
{
    struct s3_reader *r = l->reader;
    struct key_set keys = {0};
    char *text = NULL;

    if (s3_keep_file(l, KEY_SET_TEXT_MAX, &text) != 0)
        return -1;
    const char *fault = key_set_parse(&r->out->arena, bytes_str(text), &keys);

    if (fault != NULL)
        return mistake(l->where, "'%s' %s", l->value, fault);
    key_of(l)->trust->public_keys = keys.v;
    key_of(l)->trust->n_public_keys = keys.count;
    return 0;
}

static int read_ca_file(const struct line *l)
{
    S3__Trust *trust = key_of(l)->trust;

    if (s3_keep_file(l, ISSUER_CA_MAX, &trust->ca) != 0)
        return -1;
    const char *fault = foreign_ca_error(trust->ca);

    return fault == NULL ? 0 : mistake(l->where, "cannot use the certificates in '%s': %s", l->value, fault);
}

static int end_role(void *reader)
{
    static const struct trust_names names = {"`trust`", "`issuer`", "`audience`", "`subject`", "`caFile`"};
    const struct s3_declaration *d = s3_section_of(reader);
    const S3__Trust *t = d->key->trust;
    struct trust_settings settings = {.key_name = t->key_name,
                                      .issuer = t->issuer,
                                      .audience = t->audience,
                                      .subject = t->subject,
                                      .has_keys = t->n_public_keys != 0,
                                      .has_ca = t->ca[0] != '\0'};
    char why[TRUST_WHY_MAX];
    int rc = trust_check(&settings, &names, why) == 0 ? 0 : mistake(d->where, "%s", why);

    return rc | check_rights(reader);
}

static const struct setting role_settings[] = {
    {"trust", read_trust, 0, SETTING_ONCE},
    {"issuer", read_claim, ISSUER, SETTING_ONCE},
    {"audience", read_claim, AUDIENCE, SETTING_ONCE},
    {"subject", read_claim, SUBJECT, SETTING_ONCE},
    {"jwksFile", read_jwks_file, 0, SETTING_ONCE},
    {"caFile", read_ca_file, 0, SETTING_ONCE},
    RIGHTS_SETTINGS,
    POLICY_SETTINGS,
    {0},
};
const struct section_kind s3_role_section = {"role", "NAME", begin_role, end_role, role_settings};
