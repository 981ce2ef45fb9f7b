/* Stores and returns the lifecycle rules of a bucket. */
#include "gateway/s3/api/bucket_handlers.h"
#include "gateway/s3/base/bucket_documents.h"
#include "gateway/s3/base/lifecycle.h"
#include "gateway/s3/base/xml.h"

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

void s3_put_lifecycle(struct s3_request *r)
{
    S3__Bucket values = S3__BUCKET__INIT;
    S3__LifecycleRule *rules[S3_LIFECYCLE_RULES_MAX];
    struct xml_reading reading = {.arena = &r->arena};
    struct bytes transition_size = s3_header(r, TRANSITION_SIZE);

    values.transition_size_varies = bytes_eq(transition_size, BYTES_LIT(SIZE_VARIES));
    if (transition_size.n != 0 && !is_one_of(transition_size, NAMES(SIZE_IS_FIXED, SIZE_VARIES))) {
        s3_failf(r, S3_INVALID_REQUEST, TRANSITION_SIZE " must be " SIZE_IS_FIXED " or " SIZE_VARIES ".");
        return;
    }
    if (r->document.n > S3_LIFECYCLE_BYTES_MAX) {
        s3_failf(r, S3_MAX_MESSAGE_LENGTH_EXCEEDED, "A lifecycle configuration has at most %u bytes.", S3_LIFECYCLE_BYTES_MAX);
        return;
    }
    const struct xml_node *root = xml_document(r, "LifecycleConfiguration");
    size_t count = xml_count(root, "Rule");
    if (count == 0 || count > S3_LIFECYCLE_RULES_MAX) {
        s3_failf(r, S3_MALFORMED_XML, "A lifecycle configuration has 1 to %u rules.", S3_LIFECYCLE_RULES_MAX);
        return;
    }
    if (!xml_has_only(r, root, NAMES("Rule+")))
        return;
    values.lifecycle = rules;
    for (const struct xml_node *node = xml_child(root, "Rule"); node != NULL; node = xml_next(node)) {
        if (!s3_read_lifecycle_rule(&reading, node, &values)) {
            s3_fail_reading(r, &reading);
            return;
        }
    }
    s3_change_setting(r, S3__SETTING__LIFECYCLE, &values);
}

void s3_delete_lifecycle(struct s3_request *r)
{
    s3_change_setting(r, S3__SETTING__LIFECYCLE, NULL);
}
