/* A rule deletes data, so an element that is unknown or repeated is an error: a filter that was ignored would expire too much. */
#include "gateway/s3/base/bucket_documents.h"

#include "gateway/s3/base/lifecycle.h"
#include "net/sys/rand.h"
#include "net/text/ascii.h"

#define RULE_ID_MAX 255u
#define DAY_MS      UINT64_C(86400000)

static bool malformed(struct xml_reading *x)
{
    return xml_reject(x, S3_MALFORMED_XML, "%s", s3_error_info(S3_MALFORMED_XML)->text);
}

static void *or_reject(struct xml_reading *x, void *allocated)
{
    if (allocated == NULL)
        xml_reject(x, S3_SLOW_DOWN, "%s", s3_error_info(S3_SLOW_DOWN)->text);
    return allocated;
}

static void *allocate(struct xml_reading *x, size_t bytes)
{
    return or_reject(x, arena_alloc(x->arena, bytes));
}

static void *new_message(struct xml_reading *x, const ProtobufCMessageDescriptor *type)
{
    return or_reject(x, arena_message(x->arena, type));
}

/* ---- lifecycle rules ---- */

/* Leaves *out as it is if there is no such element. */
static bool read_number(struct xml_reading *x, const struct xml_node *parent, const char *name, uint64_t min, uint64_t max,
                        uint64_t *out)
{
    const char *text = xml_child_text(parent, name);

    return text == NULL || (bytes_u64(bytes_str(text), out) && *out >= min && *out <= max) ||
           xml_reject(x, S3_INVALID_ARGUMENT, "%s must be between %llu and %llu.", name, (unsigned long long)min,
                      (unsigned long long)max);
}

static bool read_count(struct xml_reading *x, const struct xml_node *parent, const char *name, uint32_t max, uint32_t *out)
{
    uint64_t count = 0;
    bool is_valid = read_number(x, parent, name, 1, max, &count);

    *out = (uint32_t)count;
    return is_valid;
}

static bool read_prefix(struct xml_reading *x, const struct xml_node *parent, S3__LifecycleRule *rule)
{
    const struct xml_node *prefix = xml_child(parent, "Prefix");

    if (prefix == NULL)
        return true;
    rule->prefix = prefix->text;
    return (prefix->child == NULL && strlen(prefix->text) <= S3_KEY_MAX) ||
           xml_reject(x, S3_INVALID_ARGUMENT, "A prefix is invalid.");
}

static bool read_tags(struct xml_reading *x, const struct xml_node *filter, S3__LifecycleRule *rule)
{
    size_t count = xml_count(filter, "Tag");

    if (count > S3_RULE_TAGS_MAX)
        return xml_reject(x, S3_INVALID_ARGUMENT, "A rule has at most %u tags.", S3_RULE_TAGS_MAX);
    rule->tags = allocate(x, count * sizeof(S3__Pair *));
    for (const struct xml_node *node = xml_child(filter, "Tag"); node != NULL && rule->tags != NULL; node = xml_next(node)) {
        S3__Pair *tag = allocate(x, sizeof *tag);

        if (tag == NULL || !xml_expect(x, node, NAMES("Key", "Value")))
            return false;
        s3__pair__init(tag);
        tag->name = xml_child_text(node, "Key");
        tag->value = xml_child_text(node, "Value");
        if (tag->name == NULL || tag->name[0] == '\0')
            return malformed(x);
        rule->tags[rule->n_tags++] = tag;
    }
    return rule->tags != NULL;
}

static bool read_filter(struct xml_reading *x, const struct xml_node *node, S3__LifecycleRule *rule)
{
    const struct xml_node *filter = xml_child(node, "Filter"), *all = xml_child(filter, "And");
    const struct xml_node *conditions = all != NULL ? all : filter;

    rule->has_filter = filter != NULL || xml_child(node, "Prefix") == NULL;
    rule->has_size_above = xml_child(conditions, "ObjectSizeGreaterThan") != NULL;
    rule->elements->conjunction = all != NULL;
    rule->elements->prefix = xml_child(conditions, "Prefix") != NULL;
    if (filter == NULL)
        return read_prefix(x, node, rule);
    if (xml_child(node, "Prefix") != NULL)
        return xml_reject(x, S3_MALFORMED_XML, "A rule has a Filter or a Prefix, not both.");
    return (all == NULL || xml_expect(x, filter, NAMES("And"))) &&
           xml_expect(x, conditions, NAMES("Prefix", "Tag+", "ObjectSizeGreaterThan", "ObjectSizeLessThan")) &&
           read_prefix(x, conditions, rule) && read_tags(x, conditions, rule) &&
           read_number(x, conditions, "ObjectSizeGreaterThan", 0, INT64_MAX, &rule->size_above) &&
           read_number(x, conditions, "ObjectSizeLessThan", rule->size_above + 1, INT64_MAX, &rule->size_below);
}

static bool read_expiration(struct xml_reading *x, const struct xml_node *node, S3__LifecycleRule *rule)
{
    const char *date = xml_child_text(node, "Date"), *markers = xml_child_text(node, "ExpiredObjectDeleteMarker");
    uint64_t date_ms = 0;

    if (!xml_expect(x, node, NAMES("Days", "Date", "ExpiredObjectDeleteMarker")) ||
        !read_count(x, node, "Days", INT32_MAX, &rule->expiry_days))
        return false;
    if (date != NULL && (iso_time_parse(bytes_str(date), &date_ms) != 0 || date_ms == 0 || date_ms % DAY_MS != 0))
        return xml_reject(x, S3_INVALID_ARGUMENT, "Date must be a midnight in UTC, in the form of ISO 8601.");
    rule->expiry_s = date_ms / 1000;
    rule->elements->expiration = node != NULL;
    rule->elements->expired_marker = markers != NULL;
    rule->expires_markers = bytes_ieq(bytes_str(markers), BYTES_LIT("true"));
    if ((rule->expiry_days != 0) + (rule->expiry_s != 0) + rule->expires_markers > 1)
        return xml_reject(x, S3_MALFORMED_XML, "An Expiration has one of Days, Date and ExpiredObjectDeleteMarker.");
    return true;
}

static bool read_actions(struct xml_reading *x, const struct xml_node *node, S3__LifecycleRule *rule)
{
    const struct xml_node *noncurrent = xml_child(node, "NoncurrentVersionExpiration");
    const struct xml_node *uploads = xml_child(node, "AbortIncompleteMultipartUpload");

    if (!read_expiration(x, xml_child(node, "Expiration"), rule) ||
        !xml_expect(x, noncurrent, NAMES("NoncurrentDays", "NewerNoncurrentVersions")) ||
        !read_count(x, noncurrent, "NoncurrentDays", INT32_MAX, &rule->noncurrent_days) ||
        !read_count(x, noncurrent, "NewerNoncurrentVersions", S3_KEPT_VERSIONS_MAX, &rule->noncurrent_kept) ||
        !xml_expect(x, uploads, NAMES("DaysAfterInitiation")) ||
        !read_count(x, uploads, "DaysAfterInitiation", INT32_MAX, &rule->upload_days))
        return false;
    if (rule->noncurrent_kept != 0 && rule->noncurrent_days == 0)
        return xml_reject(x, S3_MALFORMED_XML, "NewerNoncurrentVersions needs NoncurrentDays.");
    if (noncurrent == NULL && uploads == NULL && xml_child(node, "Expiration") == NULL)
        return xml_reject(x, S3_INVALID_REQUEST, "A rule needs at least one action.");
    if ((rule->n_tags != 0 || rule->has_size_above || rule->size_below != 0) && (rule->upload_days != 0 || rule->expires_markers))
        return xml_reject(x, S3_INVALID_REQUEST, "Uploads and delete markers can be filtered only by prefix.");
    return true;
}

static bool read_id(struct xml_reading *x, const struct xml_node *node, const S3__Bucket *earlier, S3__LifecycleRule *rule)
{
    rule->id = xml_child_text(node, "ID");
    if (rule->id == NULL || rule->id[0] == '\0') {
        if ((rule->id = allocate(x, RAND_TEXT_BYTES + 1)) == NULL)
            return false;
        rand_text(rule->id);
    }
    if (strlen(rule->id) > RULE_ID_MAX)
        return xml_reject(x, S3_INVALID_ARGUMENT, "The ID of a rule has at most %u bytes.", RULE_ID_MAX);
    for (size_t i = 0; i < earlier->n_lifecycle; i++)
        if (strcmp(earlier->lifecycle[i]->id, rule->id) == 0)
            return xml_reject(x, S3_INVALID_ARGUMENT, "Two rules have the ID '%s'.", rule->id);
    return true;
}

bool s3_read_lifecycle_rule(struct xml_reading *x, const struct xml_node *node, S3__Bucket *values)
{
    struct bytes status = bytes_str(xml_child_text(node, "Status"));
    S3__LifecycleRule *rule = new_message(x, &s3__lifecycle_rule__descriptor);

    if (rule == NULL || (rule->elements = new_message(x, &s3__rule_elements__descriptor)) == NULL)
        return false;
    rule->enabled = bytes_eq(status, BYTES_LIT("Enabled"));
    if (!rule->enabled && !bytes_eq(status, BYTES_LIT("Disabled")))
        return xml_reject(x, S3_MALFORMED_XML, "The Status of a rule is Enabled or Disabled.");
    if (!xml_expect(x, node,
                    NAMES("ID", "Status", "Prefix", "Filter", "Expiration", "NoncurrentVersionExpiration",
                          "AbortIncompleteMultipartUpload")) ||
        !read_id(x, node, values, rule) || !read_filter(x, node, rule) || !read_actions(x, node, rule))
        return false;
    values->lifecycle[values->n_lifecycle++] = rule;
    return true;
}

/* ---- object lock ---- */

static bool read_default_retention(struct xml_reading *x, const struct xml_node *retention, S3__Bucket *values)
{
    struct bytes mode = bytes_str(xml_child_text(retention, "Mode"));
    const char *days = xml_child_text(retention, "Days"), *years = xml_child_text(retention, "Years");
    uint64_t count;

    if (!xml_expect(x, retention, NAMES("Mode", "Days", "Years")))
        return false;
    if (!is_one_of(mode, NAMES("GOVERNANCE", "COMPLIANCE")) || (days == NULL) == (years == NULL))
        return malformed(x);
    if (!bytes_u64(bytes_str(days != NULL ? days : years), &count) || count == 0 ||
        count > (days != NULL ? S3_RETENTION_DAYS_MAX : S3_RETENTION_YEARS_MAX))
        return xml_reject(x, S3_INVALID_RETENTION_PERIOD, "The retention must be between 1 day and %u years.",
                          S3_RETENTION_YEARS_MAX);
    values->lock_mode = bytes_eq(mode, BYTES_LIT("GOVERNANCE")) ? S3__LOCK_MODE__GOVERNANCE : S3__LOCK_MODE__COMPLIANCE;
    *(days != NULL ? &values->lock_days : &values->lock_years) = (uint32_t)count;
    return true;
}

bool s3_read_lock(struct xml_reading *x, const struct xml_node *root, S3__Bucket *values)
{
    const struct xml_node *rule = xml_child(root, "Rule");

    if (!xml_expect(x, root, NAMES("ObjectLockEnabled", "Rule")))
        return false;
    if (!bytes_eq(bytes_str(xml_child_text(root, "ObjectLockEnabled")), BYTES_LIT("Enabled")))
        return malformed(x);
    values->lock_enabled = true;
    return rule == NULL || read_default_retention(x, xml_child(rule, "DefaultRetention"), values);
}
