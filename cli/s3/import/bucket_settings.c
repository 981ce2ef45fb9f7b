#include "cli/s3/import/bucket_settings.h"

#include <jansson.h>
#include <stdlib.h>

#include "cli/s3/import/policies.h"
#include "gateway/s3/api/tags.h"
#include "gateway/s3/auth/policy.h"
#include "gateway/s3/base/bucket_documents.h"
#include "gateway/s3/base/lifecycle.h"
#include "needle/check.h"

struct source {
    struct import *im;
    const char *bucket, *file;
    struct bytes text;
    struct xml_node *root; /* of the file, if it is XML */
    json_t *json;          /* the same for JSON */
    struct xml_reading reading;
    S3__Bucket values;
};

#define damaged(s, ...)      import_damaged((s)->im, &(s)->im->buckets, (s)->bucket, (s)->file, __VA_ARGS__)
#define note(s, reason, ...) report_note(&(s)->im->report, REPORT_BUCKET, (s)->bucket, reason, __VA_ARGS__)

static bool has_text(const struct xml_node *parent, const char *name, const char *text)
{
    return bytes_eq(bytes_str(xml_child_text(parent, name)), bytes_str(text));
}

/* ---- versioning, lock, encryption, tags and quota ---- */

static int read_versioning(struct source *s)
{
    if (has_text(s->root, "Status", "Enabled"))
        s->values.versioning = S3__VERSIONING__ENABLED;
    else if (has_text(s->root, "Status", "Suspended"))
        s->values.versioning = S3__VERSIONING__SUSPENDED;
    else if (s->root->child != NULL)
        return damaged(s, "has no Status that is Enabled or Suspended");
    if (xml_child(s->root, "ExcludedPrefixes") != NULL || has_text(s->root, "ExcludeFolders", "true"))
        note(s, "excluded_from_versioning",
             "dfs also keeps versions of the prefixes and folders that MinIO excludes from versioning. To limit their space, add a "
             "lifecycle rule that expires their noncurrent versions.");
    return 0;
}

static int read_lock(struct source *s)
{
    if (!s3_read_lock(&s->reading, s->root, &s->values))
        return damaged(s, "is not an enabled lock whose retention, if any, has a Mode and 1 day to %u years",
                       S3_RETENTION_YEARS_MAX);
    s->values.versioning = S3__VERSIONING__ENABLED;
    note(s, "locks",
         "Object lock is enabled, but a copy of an object may lose its retention and its legal hold, and then has at most the "
         "bucket's default retention. Set them again before you let clients delete versions.");
    return 0;
}

/* A gateway without a key rejects the uploads to such a bucket, so nothing is stored in the clear. */
static int read_encryption(struct source *s)
{
    const struct xml_node *by_default = xml_child(xml_child(s->root, "Rule"), "ApplyServerSideEncryptionByDefault");

    if (has_text(by_default, "SSEAlgorithm", "aws:kms"))
        note(s, "kms",
             "dfs has no KMS, so it encrypts with SSE-S3 instead. Clients must no longer ask for aws:kms, and the permissions of "
             "the KMS key no longer apply.");
    else if (!has_text(by_default, "SSEAlgorithm", "AES256"))
        return damaged(s, "has no SSEAlgorithm that is AES256 or aws:kms");
    s->values.encrypts = true;
    note(s, "encryption", "Objects are encrypted by default, so a gateway rejects uploads unless it was started with -s3.keyFile.");
    return 0;
}

static int read_tags(struct source *s)
{
    const struct xml_node *set = xml_child(s->root, "TagSet");
    size_t count = 0;

    if (!xml_expect(&s->reading, s->root, NAMES("TagSet")) || !xml_expect(&s->reading, set, NAMES("Tag+")))
        return damaged(s, "is rejected. %s", s->reading.message);
    if ((s->values.tags = arena_array(s->reading.arena, xml_count(set, "Tag") + 1, sizeof(S3__Pair *))) == NULL)
        return import_out_of_memory(s->im);
    for (const struct xml_node *node = xml_child(set, "Tag"); node != NULL; node = xml_next(node)) {
        S3__Pair *tag = s->values.tags[count++] = arena_message(s->reading.arena, &s3__pair__descriptor);

        if (tag == NULL)
            return import_out_of_memory(s->im);
        if ((tag->name = xml_child_text(node, "Key")) == NULL || (tag->value = xml_child_text(node, "Value")) == NULL)
            return damaged(s, "has a Tag without a Key or a Value");
    }
    const char *fault = count > S3_BUCKET_TAGS_MAX ? "There are too many." : s3_tags_check(s->values.tags, count);

    if (fault != NULL)
        note(s, "tags", "The bucket's tags are left out. %s Set them with `mc tag set`.", fault);
    else
        s->values.n_tags = count;
    return 0;
}

/* `size` has replaced `quota` in newer releases, which write both. */
static int read_quota(struct source *s)
{
    json_int_t quota = -1, size = -1;
    const char *type = "";

    if (json_unpack(s->json, "{s?I s?I s?s}", "quota", &quota, "size", &size, "quotatype", &type) != 0 || (quota < 0 && size < 0))
        return damaged(s, "has no quota that is a number of bytes");
    json_int_t bytes = size > 0 || quota < 0 ? size : quota;

    if (strcmp(type, "fifo") != 0)
        s->values.quota_bytes = (uint64_t)bytes;
    else if (bytes != 0)
        note(s, "quota",
             "The quota is left out, because dfs never deletes objects to keep it. `dfs s3 bucket NAME -quota SIZE` sets a hard "
             "one.");
    return 0;
}

/* ---- lifecycle rules ---- */

static void remove_child(struct xml_node *parent, const struct xml_node *child)
{
    for (struct xml_node **link = &parent->child; *link != NULL; link = &(*link)->next) {
        if (*link == child) {
            *link = child->next;
            return;
        }
    }
}

/* Whether the element is absent, or has no text even in its descendants. */
static bool is_blank(const struct xml_node *node)
{
    if (node == NULL)
        return true;
    for (const struct xml_node *child = node->child; child != NULL; child = child->next)
        if (!is_blank(child))
            return false;
    return node->text[0] == '\0';
}

/* Removes what MinIO writes although it has no effect, and S3 does not accept. */
static void tidy_rule(struct xml_node *rule)
{
    struct xml_node *expiration = xml_child(rule, "Expiration"), *prefix = xml_child(rule, "Prefix");
    struct xml_node *filter = xml_child(rule, "Filter");

    if (has_text(expiration, "ExpiredObjectAllVersions", "false"))
        remove_child(expiration, xml_child(expiration, "ExpiredObjectAllVersions"));
    if (prefix != NULL && filter != NULL && (is_blank(prefix) || is_blank(filter)))
        remove_child(rule, is_blank(prefix) ? prefix : filter);
}

/* Which objects such a rule deletes depends on something that their copies may have lost. */
static void disable_if_unsafe(struct source *s, S3__LifecycleRule *rule)
{
    bool expires = rule->expiry_days != 0 || rule->expiry_s != 0 || rule->noncurrent_days != 0;

    if (!rule->enabled || !expires || (!s->values.lock_enabled && rule->n_tags == 0))
        return;
    rule->enabled = false;
    note(s, s->values.lock_enabled ? "rule_needs_locks" : "rule_needs_tags",
         "The lifecycle rule '%s' is imported as disabled, because copies may have lost the %s. Check those, and then enable it "
         "with `mc ilm rule edit --enable`.",
         rule->id,
         s->values.lock_enabled ? "retention and legal holds that protect them from it" : "tags by which it selects them");
}

static int read_rule(struct source *s, struct xml_node *node, size_t number)
{
    char *id = xml_child_text(node, "ID");

    if (!has_text(node, "Status", "Enabled") && !has_text(node, "Status", "Disabled"))
        return damaged(s, "has a Rule without a Status that is Enabled or Disabled");
    if (id == NULL || id[0] == '\0') /* a random one would differ in the next run */
        id = arena_printf(s->reading.arena, "imported-%zu", number);
    if (id == NULL)
        return import_out_of_memory(s->im);
    tidy_rule(node);
    if (s3_read_lifecycle_rule(&s->reading, node, &s->values)) {
        s->values.lifecycle[s->values.n_lifecycle - 1]->id = id;
        disable_if_unsafe(s, s->values.lifecycle[s->values.n_lifecycle - 1]);
    } else if (s->reading.error == S3_SLOW_DOWN) {
        return import_out_of_memory(s->im);
    } else {
        note(s, "rule_left_out",
             "The lifecycle rule '%.255s' is left out as a whole, so it expires nothing. %s Write a rule that dfs accepts with "
             "`mc ilm rule add`.",
             id, s->reading.message);
    }
    return 0;
}

static int read_lifecycle(struct source *s)
{
    size_t count = xml_count(s->root, "Rule"), number = 0;
    int rc = 0;

    if (!xml_expect(&s->reading, s->root, NAMES("Rule+", "ExpiryUpdatedAt")))
        return damaged(s, "is rejected. %s", s->reading.message);
    if (count > S3_LIFECYCLE_RULES_MAX || s->text.n > S3_LIFECYCLE_BYTES_MAX) {
        note(s, "rule_left_out", "All lifecycle rules are left out, because dfs takes at most %u, in %u KiB. Write fewer rules.",
             S3_LIFECYCLE_RULES_MAX, S3_LIFECYCLE_BYTES_MAX >> 10);
        return 0;
    }
    if ((s->values.lifecycle = arena_array(s->reading.arena, count + 1, sizeof(S3__LifecycleRule *))) == NULL)
        return import_out_of_memory(s->im);
    for (struct xml_node *node = xml_child(s->root, "Rule"); node != NULL && rc == 0; node = xml_next(node))
        rc = read_rule(s, node, ++number);
    return rc;
}

/* ---- the policy ---- */

static void note_policy(struct source *s, struct translation *t, json_t *statements)
{
    json_t *tested = json_object();

    find_tested_buckets(t, statements, tested);
    if (json_object_size(tested) != 0)
        note(s, "policy_tests_objects",
             "The bucket's policy depends on the tags or locks of its objects, and copies may lose both. Copy each object together "
             "with them, or it may become public.");
    json_decref(tested);
    if (t->loss[0] != '\0')
        note(s, "policy_narrowed",
             "dfs cannot express %s in the bucket's policy. So an Allow is left out or a Deny covers more, and anonymous requests "
             "may be denied that MinIO allowed. Review the policy.",
             t->loss);
    if (t->names_users)
        note(s, "policy_principals",
             "The statements of the bucket's policy that name users are left out. They have no effect in MinIO.");
    if (t->allows_uploads)
        note(s, "policy_anonymous_uploads",
             "Unlike in MinIO, an anonymous upload or copy with tags also needs the actions for tags, and one with a public ACL or "
             "a retention is denied. Extend the bucket's policy if clients send those.");
}

static int read_policy(struct source *s)
{
    struct translation t = {.bucket = s->bucket};
    json_t *statements = translate_statements(&t, s->json);
    char *text = compose_policy(&t, statements);

    note_policy(s, &t, statements);
    s->values.policy = arena_text(s->reading.arena, bytes_str(text != NULL ? text : ""));
    free(text);
    json_decref(statements);
    if (t.failed || s->values.policy == NULL)
        return import_out_of_memory(s->im);
    return t.is_malformed ? damaged(s, "is not a policy") : 0;
}

/* ---- what the export cannot carry over ---- */

static int read_notifications(struct source *s)
{
    if (s->root->child != NULL)
        note(s, "notifications",
             "The notification rules are left out, because the export only names their targets. Create each webhook with `dfs s3 "
             "target new`, and add the rules with `mc event add`. dfs has no other kind of target.");
    return 0;
}

static int read_replication(struct source *s)
{
    note(s, "replication",
         "Replication is left out, because dfs does not replicate single buckets. `dfs backup -follow` mirrors a whole cluster.");
    return 0;
}

/* ---- the files ---- */

/* In the order in which they are read: the lock overrules the versioning, and the rules depend on it. */
static const struct kind {
    const char *file;
    const char *root; /* NULL: it is JSON */
    int (*read)(struct source *s);
} kinds[] = {
    {"versioning.xml", "VersioningConfiguration", read_versioning},
    {"object-lock.xml", "ObjectLockConfiguration", read_lock},
    {"lifecycle.xml", "LifecycleConfiguration", read_lifecycle},
    {"bucket-encryption.xml", "ServerSideEncryptionConfiguration", read_encryption},
    {"tagging.xml", "Tagging", read_tags},
    {"notification.xml", "NotificationConfiguration", read_notifications},
    {"replication.xml", "ReplicationConfiguration", read_replication},
    {"quota.json", NULL, read_quota},
    {"policy.json", NULL, read_policy},
};

/* It has the secrets of the targets of replication, and nothing that dfs could use. */
#define TARGETS_FILE "bucket-targets.json"

bool bucket_settings_always_have(const char *file_name)
{
    return is_one_of(bytes_str(file_name), NAMES("quota.json", "notification.xml", TARGETS_FILE));
}

static int read_file(struct source *s, const struct kind *kind)
{
    json_error_t error;

    s->file = kind->file;
    s->text = export_find(&s->im->buckets, s->bucket, s->file);
    if (s->text.p == NULL)
        return 0;
    if (s->text.n > S3_DOCUMENT_MAX)
        return damaged(s, "is larger than %u MiB", S3_DOCUMENT_MAX >> 20);
    if (kind->root == NULL) {
        s->json = json_loadb(s->text.p, s->text.n, JSON_REJECT_DUPLICATES, &error);
        int rc = s->json != NULL ? kind->read(s) : damaged(s, "is not valid JSON, in line %d", error.line);

        json_decref(s->json);
        return rc;
    }
    int rc = xml_parse(s->reading.arena, s->text, &s->root);

    if (rc != 0)
        return rc == DFS_ENOMEM ? import_out_of_memory(s->im) : damaged(s, "is not valid XML");
    return strcmp(s->root->name, kind->root) == 0 ? kind->read(s) : damaged(s, "is not a <%s>", kind->root);
}

static bool is_known(const char *file_name)
{
    for (size_t i = 0; i < ARRAY_LEN(kinds); i++)
        if (strcmp(kinds[i].file, file_name) == 0)
            return true;
    return strcmp(file_name, TARGETS_FILE) == 0;
}

int bucket_settings_read(struct import *im, const struct export_file *files, size_t count, S3__Bucket **out)
{
    struct arena arena = {0};
    struct source s = {.im = im, .bucket = files->dir, .reading.arena = &arena, .values = S3__BUCKET__INIT};
    int rc = 0;

    for (size_t i = 0; i < ARRAY_LEN(kinds) && rc == 0; i++)
        rc = read_file(&s, &kinds[i]);
    for (size_t i = 0; i < count; i++)
        if (!is_known(files[i].name))
            note(&s, "unknown_file", "The file %.100s is left out, because dfs does not know it. Look at what it sets.",
                 files[i].name);
    if (rc == 0) {
        struct bytes packed = arena_pack(&arena, &s.values.base);

        if (packed.p == NULL || (*out = s3__bucket__unpack(NULL, packed.n, (const uint8_t *)packed.p)) == NULL)
            rc = import_out_of_memory(im);
    }
    arena_release(&arena);
    return rc;
}
