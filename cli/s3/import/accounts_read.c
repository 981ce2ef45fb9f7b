/* Reads the files of MinIO's IAM export, and works out the key that each account is to become. */
#include <fnmatch.h>
#include <stdio.h>
#include <stdlib.h>
#include <xxhash.h>

#include "cli/s3/import/accounts.h"
#include "cli/s3/import/policies.h"
#include "gateway/s3/base/credentials.h"
#include "gateway/s3/base/names.h"
#include "gateway/s3/base/xml.h"
#include "gateway/s3/store/keys.h"
#include "needle/check.h"
#include "net/text/ascii.h"

#define NAME_STEM_MAX 48u
#define DENIES_ALL                                                                                                                 \
    "{\"" POLICY_DIALECT "\":\"" POLICY_MINIO "\",\"Statement\":[{\"Action\":\"s3:*\",\"Effect\":\"Deny\",\"Resource\":\"*\"}]}"
#define NOT_EXTERNAL                                                                                                               \
    "dfs has neither LDAP nor a sign-in of users by OpenID. Create a key, or a role with `dfs s3 role new -issuer`."

enum file { USERS, GROUPS, POLICIES, SERVICE_ACCOUNTS, USER_MAPPINGS, GROUP_MAPPINGS, STS_MAPPINGS, FILES };
static const char *const file_names[FILES] = {"users.json",         "groups.json",         "policies.json",        "svcaccts.json",
                                              "user_mappings.json", "group_mappings.json", "stsuser_mappings.json"};

/* All JSON values are objects, and live as long as out->texts. */
struct reader {
    struct import *im;
    struct imported_accounts *out;
    struct translation json; /* only for its flag `failed` */
    json_t *files[FILES];
    json_t *groups_of;  /* a user's name: the array of its groups */
    json_t *translated; /* a policy's name: {statements, loss} */
    json_t *composed;   /* the names of a user's policies: {text, loss} */
    json_t *places;     /* a user's name: its index in out->v */
    json_t *tested;     /* see find_tested_buckets() */
};

#define damaged(r, file, ...)   import_damaged((r)->im, &(r)->im->iam, EXPORT_IAM_DIR, file_names[file], __VA_ARGS__)
#define note(r, a, reason, ...) report_note(&(r)->im->report, (a)->subject, (a)->key.id, reason, __VA_ARGS__)

/* Takes the reference, and returns the value, which may be NULL. */
static json_t *keep(struct reader *r, json_t *value)
{
    translation_push(&r->json, r->out->texts, value);
    return r->json.failed ? NULL : value;
}

static char *text_or_empty(json_t *value)
{
    return (char *)(json_is_string(value) ? json_string_value(value) : "");
}

static char *text_of(json_t *object, const char *name)
{
    return text_or_empty(json_object_get(object, name));
}

/* ---- the files ---- */

static bool is_list_of_texts(json_t *value)
{
    for (size_t i = 0; i < json_array_size(value); i++)
        if (!json_is_string(json_array_get(value, i)))
            return false;
    return json_is_array(value) || json_is_null(value);
}

/* MinIO writes the year 1970 or the year 1 for never, which is 0. */
static bool read_expiry(json_t *account, uint64_t *unix_s)
{
    json_t *value = json_object_get(account, "expiration");
    uint64_t unix_ms = 0;

    if (value != NULL && !json_is_null(value) && strncmp(text_or_empty(value), "0001-01-01T", strlen("0001-01-01T")) != 0 &&
        iso_time_parse(bytes_str(text_or_empty(value)), &unix_ms) != 0)
        return false;
    *unix_s = min_u64(unix_ms / 1000, S3_KEY_EXPIRY_MAX_S);
    return true;
}

static bool is_off(json_t *entry)
{
    return is_one_of(bytes_str(text_of(entry, "status")), NAMES("disabled", "off"));
}

static bool has_status(json_t *entry)
{
    return is_off(entry) || (json_is_string(json_object_get(entry, "status")) &&
                             is_one_of(bytes_str(text_of(entry, "status")), NAMES("enabled", "on", "")));
}

static bool is_complete(enum file file, json_t *entry)
{
    uint64_t unused;

    switch (file) {
    case USERS:
        return has_status(entry) && json_is_string(json_object_get(entry, "secretKey"));
    case GROUPS:
        return has_status(entry) && is_list_of_texts(json_object_get(entry, "members"));
    case POLICIES:
        return json_is_object(entry);
    case SERVICE_ACCOUNTS:
        return has_status(entry) && json_is_string(json_object_get(entry, "secretKey")) && text_of(entry, "parent")[0] != '\0' &&
               read_expiry(entry, &unused);
    default:
        return json_is_string(json_object_get(entry, "policy"));
    }
}

/* A missing file may have had a denial.  Only the last one, which earlier releases of MinIO lack, cannot. */
static int load_file(struct reader *r, enum file file)
{
    struct bytes text = export_find(&r->im->iam, EXPORT_IAM_DIR, file_names[file]);
    json_error_t error;
    const char *name;
    json_t *entry;

    if (text.p == NULL)
        return file == STS_MAPPINGS ? 0 : damaged(r, file, "is missing");
    json_t *root = json_loadb(text.p, text.n, JSON_REJECT_DUPLICATES | JSON_DECODE_ANY, &error);
    if (root == NULL) /* the error's text may quote a secret */
        return damaged(r, file, "is not valid JSON, at byte %d", error.position);
    if ((r->files[file] = keep(r, root)) == NULL)
        return import_out_of_memory(r->im);
    if (!json_is_object(root) && !json_is_null(root))
        return damaged(r, file, "is not a JSON object");
    json_object_foreach (root, name, entry)
        if (!is_complete(file, entry))
            return damaged(r, file, "has an entry '%.100s' that is incomplete or invalid", name);
    return 0;
}

static void index_groups(struct reader *r)
{
    const char *name;
    json_t *group, *member;
    size_t at;

    json_object_foreach (r->files[GROUPS], name, group) {
        json_array_foreach (json_object_get(group, "members"), at, member) {
            if (json_object_get(r->groups_of, json_string_value(member)) == NULL)
                translation_put(&r->json, r->groups_of, json_string_value(member), json_array());
            translation_push(&r->json, json_object_get(r->groups_of, json_string_value(member)), json_string(name));
        }
    }
}

static int translate_policies(struct reader *r)
{
    const char *name;
    json_t *document;

    json_object_foreach (r->files[POLICIES], name, document) {
        struct translation t = {0};
        json_t *statements = translate_statements(&t, document);
        json_t *loss = json_string_nocheck(t.loss); /* it may end within a character */

        translation_put(&t, r->translated, name, json_pack("{s:o, s:o}", "statements", statements, "loss", loss));
        if (t.is_malformed)
            return damaged(r, POLICIES, "has an entry '%.100s' that is not a policy", name);
        r->json.failed |= t.failed;
    }
    return 0;
}

/* ---- what users and service accounts share ---- */

/* The id, if it can be a name.  The hash keeps ids apart that differ only in the other characters. */
static char *name_for(struct reader *r, const char *id)
{
    char stem[NAME_STEM_MAX + 1];
    size_t n = 0;

    if (strcmp(id, S3_ADMIN_NAME) == 0)
        return (char *)"minio-" S3_ADMIN_NAME;
    if (s3_is_key_name(id))
        return (char *)id;
    for (; n < NAME_STEM_MAX && id[n] != '\0'; n++)
        stem[n] = ascii_is_alnum(id[n]) ? id[n] : '_';
    stem[n] = '\0';
    return text_or_empty(keep(r, json_sprintf("minio-%s-%08x", stem, (unsigned)XXH32(id, strlen(id), 0))));
}

static struct imported_account *add_account(struct reader *r, enum report_subject subject, const char *id, json_t *entry)
{
    struct imported_account *a = &r->out->v[r->out->count++];

    *a = (struct imported_account){.key = S3__ACCESS_KEY__INIT, .subject = subject, .outcome = REPORT_CREATED};
    a->key.id = (char *)id;
    a->key.name = name_for(r, id);
    a->key.secret = text_of(entry, "secretKey");
    a->key.is_disabled = is_off(entry);
    a->key.has_policy = true;
    const char *fault = s3_secret_fault(bytes_str(a->key.secret));
    if (!s3_is_key_id(id) || fault != NULL) {
        a->outcome = REPORT_LEFT_OUT;
        note(r, a, "credentials", "It is left out, because its %s %s. Create another key with `dfs s3 key new`.",
             fault != NULL ? "secret" : "id", fault != NULL ? fault : "does not have " S3_KEY_ID_RULE);
    } else if (a->key.name != id) {
        a->key.user_name = (char *)id;
        note(r, a, "renamed", "Its key is named '%s' in the commands of dfs. Its id, and its name in policy variables, stay.",
             a->key.name);
    }
    return a;
}

/* `policy` names the one with the loss, or is NULL. */
static void note_loss(struct reader *r, const struct imported_account *a, const char *policy, const char *loss)
{
    if (loss[0] != '\0')
        note(r, a, "policy_narrowed",
             "dfs cannot express %s%s%.100s%s. So an Allow is left out or a Deny covers more, and the key%s may be denied what "
             "MinIO "
             "allowed. Review it with `dfs s3 policy NAME`.",
             loss, policy != NULL ? " in the policy '" : "", policy != NULL ? policy : "", policy != NULL ? "'" : "",
             a->subject == REPORT_USER ? " and its service accounts" : "");
}

/* ---- users ---- */

static void add_mapped(struct reader *r, const struct imported_account *a, json_t *mapping, json_t *names)
{
    struct bytes rest = bytes_str(text_of(mapping, "policy")), name;

    while (bytes_split(&rest, ',', &name)) {
        json_t *text = json_stringn(name.p, name.n);

        if (text == NULL || json_object_get(r->translated, json_string_value(text)) != NULL)
            translation_push(&r->json, names, json_incref(text));
        else if (bytes_trim(name).n != 0)
            note(r, a, "policy_missing", "The export lacks its policy '%.100s', which has no effect in MinIO either.",
                 json_string_value(text));
        json_decref(text);
    }
}

/* A new array with the names of the user's policies.  Disables the key of a member of a disabled group. */
static json_t *policies_of(struct reader *r, struct imported_account *a)
{
    json_t *names = json_array(), *group;
    size_t at;

    add_mapped(r, a, json_object_get(r->files[USER_MAPPINGS], a->key.id), names);
    json_array_foreach (json_object_get(r->groups_of, a->key.id), at, group) {
        const char *name = json_string_value(group);

        add_mapped(r, a, json_object_get(r->files[GROUP_MAPPINGS], name), names);
        if (!is_off(json_object_get(r->files[GROUPS], name)))
            continue;
        a->key.is_disabled = true;
        note(r, a, "group_disabled",
             "Its group '%.100s' is disabled, so it has no rights in MinIO, and its key is disabled. `dfs s3 key set NAME "
             "-disabled=false` gives it the rights of all its groups.",
             name);
    }
    return translation_sort(&r->json, names);
}

/* Most users have the same policies as many others. */
static json_t *compose_once(struct reader *r, json_t *names)
{
    char *key = json_dumps(names, JSON_COMPACT);
    json_t *name;
    size_t at;

    if (key != NULL && json_object_get(r->composed, key) == NULL) {
        struct translation t = {0};
        json_t *statements = json_array();

        json_array_foreach (names, at, name)
            t.failed |= json_array_extend(statements, json_object_get(json_object_get(r->translated, json_string_value(name)),
                                                                      "statements")) != 0;
        char *text = compose_policy(&t, statements);
        find_tested_buckets(&t, statements, r->tested);
        translation_put(&t, r->composed, key, json_pack("{s:s, s:s}", "text", text != NULL ? text : "", "loss", t.loss));
        r->json.failed |= t.failed;
        json_decref(statements);
        free(text);
    }
    json_t *composed = json_object_get(r->composed, key);
    r->json.failed |= composed == NULL;
    free(key);
    return composed;
}

static void read_user(struct reader *r, const char *id, json_t *entry)
{
    struct imported_account *a = add_account(r, REPORT_USER, id, entry);
    bool administers = false, is_denied_sessions = false;
    json_t *name;
    size_t at;

    translation_put(&r->json, r->places, id, json_integer(a - r->out->v));
    if (a->outcome == REPORT_LEFT_OUT)
        return;
    json_t *names = policies_of(r, a), *composed = compose_once(r, names);
    a->key.policy = text_of(composed, "text");
    note_loss(r, a, NULL, text_of(composed, "loss"));
    json_array_foreach (names, at, name) {
        const char *policy = json_string_value(name);

        note_loss(r, a, policy, text_of(json_object_get(r->translated, policy), "loss"));
        administers |= document_has_action(json_object_get(r->files[POLICIES], policy), false, "admin:");
        is_denied_sessions |= document_has_action(json_object_get(r->files[POLICIES], policy), true, "sts:");
    }
    if (administers)
        note(r, a, "admin_api",
             "Its rights to MinIO's admin API are left out. Operators use the commands of dfs, or an admin key.");
    if (is_denied_sessions)
        note(r, a, "sts_denial",
             "Its Deny of actions of STS is left out. A temporary credential never has more rights than its key.");
    json_decref(names);
}

/* ---- service accounts ---- */

/* MinIO exports the absence of a policy as null, or as a document without a version and without statements. */
static bool inherits(json_t *document)
{
    json_t *statements = json_object_get(document, "Statement");

    return document == NULL || json_is_null(document) ||
           (json_is_object(document) && text_of(document, "Version")[0] == '\0' && text_of(document, "ID")[0] == '\0' &&
            (statements == NULL || json_is_null(statements)));
}

static int read_own_policy(struct reader *r, struct imported_account *a, json_t *document)
{
    struct translation t = {.is_for_root = a->needs_root};
    json_t *statements = translate_statements(&t, document);
    char *text = compose_policy(&t, statements);

    find_tested_buckets(&t, statements, r->tested);
    a->key.policy = text != NULL ? text_or_empty(keep(r, json_string(text))) : (char *)DENIES_ALL;
    note_loss(r, a, NULL, t.loss);
    r->json.failed |= t.failed;
    json_decref(statements);
    free(text);
    return t.is_malformed ? damaged(r, SERVICE_ACCOUNTS, "has an entry '%.100s' whose policy is invalid", a->key.id) : 0;
}

static bool has_external_parent(json_t *entry)
{
    static const char *const claims[] = {"ldapUser", "ldapUsername", "ldapActualUser", "sub", "iss", "roleArn"};

    for (size_t i = 0; i < ARRAY_LEN(claims); i++)
        if (json_object_get(json_object_get(entry, "claims"), claims[i]) != NULL)
            return true;
    return json_array_size(json_object_get(entry, "groups")) != 0;
}

/* An account that has expired in MinIO, or is about to, must not live forever. */
static void guard_unknown_expiry(struct reader *r, struct imported_account *a)
{
    bool never_expires = r->im->run.options->assumes_no_expiry;

    a->key.is_disabled |= !never_expires;
    note(r, a, "expiry_unknown", "MinIO before RELEASE.2024-04-18 does not export its expiry, so it is imported %s",
         never_expires ? "without one, as -assumeNoExpiry says."
                       : "as disabled. Look the expiry up with `mc admin user svcacct info`, and run `dfs s3 key set NAME "
                         "-disabled=false -expires TIME`. If no account expires, import with -assumeNoExpiry.");
}

static int read_service_account(struct reader *r, const char *id, json_t *entry)
{
    struct imported_account *a = add_account(r, REPORT_SERVICE_ACCOUNT, id, entry);
    json_t *place = json_object_get(r->places, text_of(entry, "parent")), *document = json_object_get(entry, "sessionPolicy");

    if (json_object_get(r->places, id) != NULL)
        return damaged(r, SERVICE_ACCOUNTS, "has an entry '%.100s' that is also a user", id);
    if (a->outcome != REPORT_LEFT_OUT && (has_external_parent(entry) || !s3_is_key_id(text_of(entry, "parent")))) {
        a->outcome = REPORT_LEFT_OUT;
        note(r, a, "external_identity", "It is left out, because its parent is not a user that dfs can have. " NOT_EXTERNAL);
    }
    if (a->outcome == REPORT_LEFT_OUT)
        return 0;
    (void)read_expiry(entry, &a->key.expires_s);
    if (!json_is_string(json_object_get(entry, "expiration")))
        guard_unknown_expiry(r, a);
    a->needs_root = place == NULL;
    if (a->needs_root) {
        a->key.user_name = text_of(entry, "parent");
    } else {
        a->parent = &r->out->v[json_integer_value(place)];
        a->key.parent_name = a->parent->key.name;
    }
    if (!inherits(document))
        return read_own_policy(r, a, document);
    if (is_off(entry)) {
        a->key.policy = (char *)DENIES_ALL;
        note(
            r, a, "policy_erased",
            "It is disabled, and MinIO may have erased its policy then. So it has one that denies everything. To use it again, set "
            "another with `dfs s3 policy`, and run `dfs s3 key set NAME -disabled=false`.");
    } else if (a->needs_root) {
        a->key.policy = (char *)"{\"" POLICY_DIALECT "\":\"" POLICY_MINIO
                                "\",\"Statement\":[{\"Action\":\"s3:*\",\"Effect\":\"Allow\",\"Resource\":\"*\"}]}";
    }
    return 0;
}

/* ---- what is left to say ---- */

static void note_unknown(struct reader *r, enum file mappings, json_t *known, enum report_subject subject)
{
    const char *name;
    json_t *mapping;

    json_object_foreach (r->files[mappings], name, mapping)
        if (json_object_get(known, name) == NULL && text_of(mapping, "policy")[0] != '\0')
            report_note(&r->im->report, subject, name, "external_identity",
                        "Its policies are left out, because it is not one of MinIO's own. " NOT_EXTERNAL);
}

static void note_tested_bucket(struct reader *r, const char *name)
{
    report_note(
        &r->im->report, REPORT_BUCKET, name, "policy_tests_objects",
        "The policy of a key depends on the tags or locks of its objects, and copies may lose both. Copy them too before the "
        "keys are used, or a denial may no longer apply.");
}

/* Without an export of buckets, the patterns themselves are named. */
static void note_tested_buckets(struct reader *r)
{
    const struct minio_export *buckets = &r->im->buckets;
    json_t *wildcards = keep(r, json_object()), *unused;
    const char *pattern;

    json_object_foreach (r->tested, pattern, unused) {
        if (buckets->count == 0)
            note_tested_bucket(r, pattern);
        else if (strpbrk(pattern, "*?") != NULL) /* each user may have a bucket, so the others are only looked up */
            translation_put(&r->json, wildcards, pattern, json_true());
    }
    for (size_t i = 0; i < buckets->count; i++) {
        const char *name = buckets->files[i].dir;
        bool is_tested = json_object_get(r->tested, name) != NULL;

        if (name[0] == '\0' || (i > 0 && strcmp(name, buckets->files[i - 1].dir) == 0))
            continue;
        json_object_foreach (wildcards, pattern, unused)
            is_tested = is_tested || fnmatch(pattern, name, FNM_NOESCAPE) == 0;
        if (is_tested)
            note_tested_bucket(r, name);
    }
}

static int read_all(struct reader *r)
{
    size_t count = json_object_size(r->files[USERS]) + json_object_size(r->files[SERVICE_ACCOUNTS]);
    const char *name;
    json_t *entry;

    if (count >= S3_KEYS_MAX)
        return command_fail(&r->im->run, DFS_ETOOBIG,
                            "the export has %zu users and service accounts, but a cluster has at most %u keys, with its admin key",
                            count, S3_KEYS_MAX);
    if ((r->out->v = calloc(count + 1, sizeof *r->out->v)) == NULL)
        return import_out_of_memory(r->im);
    index_groups(r);
    int rc = translate_policies(r);
    json_object_foreach (r->files[USERS], name, entry)
        if (rc == 0)
            read_user(r, name, entry);
    json_object_foreach (r->files[SERVICE_ACCOUNTS], name, entry)
        if (rc == 0)
            rc = read_service_account(r, name, entry);
    note_unknown(r, USER_MAPPINGS, r->files[USERS], REPORT_USER);
    note_unknown(r, STS_MAPPINGS, NULL, REPORT_USER);
    note_unknown(r, GROUP_MAPPINGS, r->files[GROUPS], REPORT_GROUP);
    note_tested_buckets(r);
    if (count != 0)
        report_note(
            &r->im->report, REPORT_POLICY, "*", "general",
            "Unlike in MinIO, a write or delete with If-Match also needs s3:GetObject, and every change of a retention needs "
            "s3:PutObjectRetention. Conditions also see the tags of a copy's source, the upload of a part, the days of a new "
            "object's retention, a new legal hold, the versions in a DeleteObjects, and the age of an upload's signature. "
            "They must also allow a proxy that is not in -s3.trustedProxies. Review the policies of the keys that this concerns.");
    return rc;
}

int accounts_read(struct import *im, struct imported_accounts *out)
{
    struct reader r = {.im = im, .out = out};
    json_t **const tables[] = {&r.groups_of, &r.translated, &r.composed, &r.places, &r.tested};
    int rc = 0;

    if (im->iam.path == NULL)
        return 0;
    out->texts = json_array();
    for (size_t i = 0; i < ARRAY_LEN(tables); i++)
        *tables[i] = keep(&r, json_object());
    for (enum file file = 0; file < FILES && rc == 0; file++)
        rc = load_file(&r, file);
    if (rc == 0)
        rc = read_all(&r);
    return rc == 0 && r.json.failed ? import_out_of_memory(im) : rc;
}

void accounts_release(struct imported_accounts *all)
{
    free(all->v);
    json_decref(all->texts);
    *all = (struct imported_accounts){0};
}
