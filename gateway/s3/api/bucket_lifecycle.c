/* Stores and returns the lifecycle rules of a bucket.  A rule deletes data, so an element that is unknown or repeated is an error:
 * a filter that was ignored would expire too much. */
#include "gateway/s3/api/arguments.h"
#include "gateway/s3/api/bucket_handlers.h"
#include "gateway/s3/base/lifecycle.h"
#include "gateway/s3/base/xml.h"
#include "net/sys/rand.h"
#include "net/text/ascii.h"

#define RULES_MAX 1000u
#define RULE_ID_MAX 255u
#define DOCUMENT_MAX (384u << 10) /* the rules are part of the bucket's row */
#define DAY_MS UINT64_C(86400000)
/* It applies only to transitions, which no rule has here. */
#define TRANSITION_SIZE "x-amz-transition-default-minimum-object-size"
#define SIZE_IS_FIXED "all_storage_classes_128K"
#define SIZE_VARIES "varies_by_storage_class"

/* ---- returning ---- */

static void put_filter(struct xml_writer *w, const S3__LifecycleRule *rule)
{
    size_t conditions = (size_t)(rule->prefix[0] != '\0') + rule->n_tags + s3_has_size_above(rule) + (rule->size_below != 0);
    const S3__RuleElements *written = rule->elements;
    bool has_and = conditions > 1 || (written != NULL && written->conjunction);

    xml_open(w, "Filter");
    if (has_and)
        xml_open(w, "And");
    if (rule->prefix[0] != '\0' || (written != NULL ? written->prefix : conditions == 0))
        xml_text(w, "Prefix", rule->prefix);
    for (size_t i = 0; i < rule->n_tags; i++) {
        xml_open(w, "Tag");
        xml_text(w, "Key", rule->tags[i]->name);
        xml_text(w, "Value", rule->tags[i]->value);
        xml_close(w, "Tag");
    }
    if (s3_has_size_above(rule))
        xml_number(w, "ObjectSizeGreaterThan", rule->size_above);
    if (rule->size_below != 0)
        xml_number(w, "ObjectSizeLessThan", rule->size_below);
    if (has_and)
        xml_close(w, "And");
    xml_close(w, "Filter");
}

static void put_actions(struct xml_writer *w, const S3__LifecycleRule *rule)
{
    const S3__RuleElements *written = rule->elements;

    if (rule->expiry_days != 0 || rule->expiry_s != 0 || rule->expires_markers || (written != NULL && written->expiration)) {
        xml_open(w, "Expiration");
        if (rule->expiry_days != 0)
            xml_number(w, "Days", rule->expiry_days);
        if (rule->expiry_s != 0)
            xml_time(w, "Date", rule->expiry_s * 1000);
        if (rule->expires_markers || (written != NULL && written->expired_marker))
            xml_bool(w, "ExpiredObjectDeleteMarker", rule->expires_markers);
        xml_close(w, "Expiration");
    }
    if (rule->noncurrent_days != 0) {
        xml_open(w, "NoncurrentVersionExpiration");
        xml_number(w, "NoncurrentDays", rule->noncurrent_days);
        if (rule->noncurrent_kept != 0)
            xml_number(w, "NewerNoncurrentVersions", rule->noncurrent_kept);
        xml_close(w, "NoncurrentVersionExpiration");
    }
    if (rule->upload_days != 0) {
        xml_open(w, "AbortIncompleteMultipartUpload");
        xml_number(w, "DaysAfterInitiation", rule->upload_days);
        xml_close(w, "AbortIncompleteMultipartUpload");
    }
}

void s3_put_transition_size(struct s3_request *r)
{
    http_reply_header(r->http, TRANSITION_SIZE, bytes_str(r->bucket->transition_size_varies ? SIZE_VARIES : SIZE_IS_FIXED));
}

void s3_get_lifecycle(struct s3_request *r)
{
    struct xml_writer w;

    if (r->bucket->n_lifecycle == 0) {
        s3_fail(r, S3_NO_SUCH_LIFECYCLE_CONFIGURATION);
        return;
    }
    s3_begin(r, 200);
    s3_put_transition_size(r);
    xml_begin(&w, "LifecycleConfiguration");
    for (size_t i = 0; i < r->bucket->n_lifecycle; i++) {
        const S3__LifecycleRule *rule = r->bucket->lifecycle[i];

        xml_open(&w, "Rule");
        xml_text(&w, "ID", rule->id);
        if (rule->has_filter)
            put_filter(&w, rule);
        else
            xml_text(&w, "Prefix", rule->prefix);
        xml_text(&w, "Status", rule->enabled ? "Enabled" : "Disabled");
        put_actions(&w, rule);
        xml_close(&w, "Rule");
    }
    xml_send(r, &w);
}

/* ---- storing ---- */

/* Leaves *out as it is if there is no such element. */
static bool read_number(struct s3_request *r, const struct xml_node *parent, const char *name, uint64_t min, uint64_t max,
                        uint64_t *out)
{
    const char *text = xml_child_text(parent, name);

    return text == NULL || (bytes_u64(bytes_str(text), out) && *out >= min && *out <= max) ||
           s3_failf(r, S3_INVALID_ARGUMENT, "%s must be between %llu and %llu.", name, (unsigned long long)min,
                    (unsigned long long)max);
}

static bool read_count(struct s3_request *r, const struct xml_node *parent, const char *name, uint32_t max, uint32_t *out)
{
    uint64_t count = 0;
    bool is_valid = read_number(r, parent, name, 1, max, &count);

    *out = (uint32_t)count;
    return is_valid;
}

static bool read_prefix(struct s3_request *r, const struct xml_node *parent, S3__LifecycleRule *rule)
{
    const struct xml_node *prefix = xml_child(parent, "Prefix");

    if (prefix == NULL)
        return true;
    rule->prefix = prefix->text;
    return (prefix->child == NULL && strlen(prefix->text) <= S3_KEY_MAX) ||
           s3_failf(r, S3_INVALID_ARGUMENT, "A prefix is invalid.");
}

static bool read_tags(struct s3_request *r, const struct xml_node *filter, S3__LifecycleRule *rule)
{
    size_t count = xml_count(filter, "Tag");

    if (count > S3_RULE_TAGS_MAX)
        return s3_failf(r, S3_INVALID_ARGUMENT, "A rule has at most %u tags.", S3_RULE_TAGS_MAX);
    rule->tags = s3_alloc(r, count * sizeof(S3__Pair *));
    for (const struct xml_node *node = xml_child(filter, "Tag"); node != NULL && rule->tags != NULL; node = xml_next(node)) {
        S3__Pair *tag = s3_alloc(r, sizeof *tag);

        if (tag == NULL || !xml_has_only(r, node, NAMES("Key", "Value")))
            return false;
        s3__pair__init(tag);
        tag->name = xml_child_text(node, "Key");
        tag->value = xml_child_text(node, "Value");
        if (tag->name == NULL || tag->name[0] == '\0')
            return s3_fail(r, S3_MALFORMED_XML);
        rule->tags[rule->n_tags++] = tag;
    }
    return rule->tags != NULL;
}

static bool read_filter(struct s3_request *r, const struct xml_node *node, S3__LifecycleRule *rule)
{
    const struct xml_node *filter = xml_child(node, "Filter"), *all = xml_child(filter, "And");
    const struct xml_node *conditions = all != NULL ? all : filter;

    rule->has_filter = filter != NULL || xml_child(node, "Prefix") == NULL;
    rule->has_size_above = xml_child(conditions, "ObjectSizeGreaterThan") != NULL;
    rule->elements->conjunction = all != NULL;
    rule->elements->prefix = xml_child(conditions, "Prefix") != NULL;
    if (filter == NULL)
        return read_prefix(r, node, rule);
    if (xml_child(node, "Prefix") != NULL)
        return s3_failf(r, S3_MALFORMED_XML, "A rule has a Filter or a Prefix, not both.");
    return (all == NULL || xml_has_only(r, filter, NAMES("And"))) &&
           xml_has_only(r, conditions, NAMES("Prefix", "Tag+", "ObjectSizeGreaterThan", "ObjectSizeLessThan")) &&
           read_prefix(r, conditions, rule) && read_tags(r, conditions, rule) &&
           read_number(r, conditions, "ObjectSizeGreaterThan", 0, INT64_MAX, &rule->size_above) &&
           read_number(r, conditions, "ObjectSizeLessThan", rule->size_above + 1, INT64_MAX, &rule->size_below);
}

static bool read_expiration(struct s3_request *r, const struct xml_node *node, S3__LifecycleRule *rule)
{
    const char *date = xml_child_text(node, "Date"), *markers = xml_child_text(node, "ExpiredObjectDeleteMarker");
    uint64_t date_ms = 0;

    if (!xml_has_only(r, node, NAMES("Days", "Date", "ExpiredObjectDeleteMarker")) ||
        !read_count(r, node, "Days", INT32_MAX, &rule->expiry_days))
        return false;
    if (date != NULL && (iso_time_parse(bytes_str(date), &date_ms) != 0 || date_ms == 0 || date_ms % DAY_MS != 0))
        return s3_failf(r, S3_INVALID_ARGUMENT, "Date must be a midnight in UTC, in the form of ISO 8601.");
    rule->expiry_s = date_ms / 1000;
    rule->elements->expiration = node != NULL;
    rule->elements->expired_marker = markers != NULL;
    rule->expires_markers = bytes_ieq(bytes_str(markers), BYTES_LIT("true"));
    if ((rule->expiry_days != 0) + (rule->expiry_s != 0) + rule->expires_markers > 1)
        return s3_failf(r, S3_MALFORMED_XML, "An Expiration has one of Days, Date and ExpiredObjectDeleteMarker.");
    return true;
}

static bool read_actions(struct s3_request *r, const struct xml_node *node, S3__LifecycleRule *rule)
{
    const struct xml_node *noncurrent = xml_child(node, "NoncurrentVersionExpiration");
    const struct xml_node *uploads = xml_child(node, "AbortIncompleteMultipartUpload");

    if (!read_expiration(r, xml_child(node, "Expiration"), rule) ||
        !xml_has_only(r, noncurrent, NAMES("NoncurrentDays", "NewerNoncurrentVersions")) ||
        !read_count(r, noncurrent, "NoncurrentDays", INT32_MAX, &rule->noncurrent_days) ||
        !read_count(r, noncurrent, "NewerNoncurrentVersions", S3_KEPT_VERSIONS_MAX, &rule->noncurrent_kept) ||
        !xml_has_only(r, uploads, NAMES("DaysAfterInitiation")) ||
        !read_count(r, uploads, "DaysAfterInitiation", INT32_MAX, &rule->upload_days))
        return false;
    if (rule->noncurrent_kept != 0 && rule->noncurrent_days == 0)
        return s3_failf(r, S3_MALFORMED_XML, "NewerNoncurrentVersions needs NoncurrentDays.");
    if (noncurrent == NULL && uploads == NULL && xml_child(node, "Expiration") == NULL)
        return s3_failf(r, S3_INVALID_REQUEST, "A rule needs at least one action.");
    if ((rule->n_tags != 0 || rule->has_size_above || rule->size_below != 0) && (rule->upload_days != 0 || rule->expires_markers))
        return s3_failf(r, S3_INVALID_REQUEST, "Uploads and delete markers can be filtered only by prefix.");
    return true;
}

static bool read_id(struct s3_request *r, const struct xml_node *node, const S3__Bucket *earlier, S3__LifecycleRule *rule)
{
    rule->id = xml_child_text(node, "ID");
    if (rule->id == NULL || rule->id[0] == '\0') {
        if ((rule->id = s3_alloc(r, RAND_TEXT_BYTES + 1)) == NULL)
            return false;
        rand_text(rule->id);
    }
    if (strlen(rule->id) > RULE_ID_MAX)
        return s3_failf(r, S3_INVALID_ARGUMENT, "The ID of a rule has at most %u bytes.", RULE_ID_MAX);
    for (size_t i = 0; i < earlier->n_lifecycle; i++)
        if (strcmp(earlier->lifecycle[i]->id, rule->id) == 0)
            return s3_failf(r, S3_INVALID_ARGUMENT, "Two rules have the ID '%s'.", rule->id);
    return true;
}

static bool add_rule(struct s3_request *r, const struct xml_node *node, S3__Bucket *values)
{
    struct bytes status = bytes_str(xml_child_text(node, "Status"));
    S3__LifecycleRule *rule = s3_new_message(r, &s3__lifecycle_rule__descriptor);

    if (rule == NULL || (rule->elements = s3_new_message(r, &s3__rule_elements__descriptor)) == NULL)
        return false;
    rule->enabled = bytes_eq(status, BYTES_LIT("Enabled"));
    if (!rule->enabled && !bytes_eq(status, BYTES_LIT("Disabled")))
        return s3_failf(r, S3_MALFORMED_XML, "The Status of a rule is Enabled or Disabled.");
    if (!xml_has_only(r, node, NAMES("ID", "Status", "Prefix", "Filter", "Expiration", "NoncurrentVersionExpiration",
                                     "AbortIncompleteMultipartUpload")) ||
        !read_id(r, node, values, rule) || !read_filter(r, node, rule) || !read_actions(r, node, rule))
        return false;
    values->lifecycle[values->n_lifecycle++] = rule;
    return true;
}

void s3_put_lifecycle(struct s3_request *r)
{
    S3__Bucket values = S3__BUCKET__INIT;
    S3__LifecycleRule *rules[RULES_MAX];
    struct bytes transition_size = s3_header(r, TRANSITION_SIZE);

    values.transition_size_varies = bytes_eq(transition_size, BYTES_LIT(SIZE_VARIES));
    if (transition_size.n != 0 && !is_one_of(transition_size, NAMES(SIZE_IS_FIXED, SIZE_VARIES))) {
        s3_failf(r, S3_INVALID_REQUEST, TRANSITION_SIZE " must be " SIZE_IS_FIXED " or " SIZE_VARIES ".");
        return;
    }
    if (r->document.n > DOCUMENT_MAX) {
        s3_failf(r, S3_MAX_MESSAGE_LENGTH_EXCEEDED, "A lifecycle configuration has at most %u bytes.", DOCUMENT_MAX);
        return;
    }
    const struct xml_node *root = xml_document(r, "LifecycleConfiguration");
    size_t count = xml_count(root, "Rule");
    if (count == 0 || count > RULES_MAX) {
        s3_failf(r, S3_MALFORMED_XML, "A lifecycle configuration has 1 to %u rules.", RULES_MAX);
        return;
    }
    if (!xml_has_only(r, root, NAMES("Rule+")))
        return;
    values.lifecycle = rules;
    for (const struct xml_node *node = xml_child(root, "Rule"); node != NULL; node = xml_next(node))
        if (!add_rule(r, node, &values))
            return;
    s3_change_setting(r, S3__SETTING__LIFECYCLE, &values);
}

void s3_delete_lifecycle(struct s3_request *r)
{
    s3_change_setting(r, S3__SETTING__LIFECYCLE, NULL);
}
