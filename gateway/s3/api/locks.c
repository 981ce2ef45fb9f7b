/* Reads and sets the retention and the legal hold of an object.  The holder of its partition enforces them. */
#include "gateway/s3/api/locks.h"

#include "gateway/s3/api/arguments.h"
#include "gateway/s3/api/handlers.h"
#include "gateway/s3/api/lookup.h"
#include "gateway/s3/base/xml.h"
#include "net/clock/possible_times.h"

#define MODE_HEADER "x-amz-object-lock-mode"
#define DATE_HEADER "x-amz-object-lock-retain-until-date"
#define HOLD_HEADER "x-amz-object-lock-legal-hold"
#define EVENT_HOLD_HEADER "x-amz-object-lock-event-hold"

static bool require_object_lock(struct s3_request *r)
{
    return r->bucket->lock_enabled || s3_failf(r, S3_INVALID_REQUEST, "Object lock is not enabled for this bucket.");
}

static const char *mode_name(const S3__Object *object)
{
    return object->lock_mode == S3__LOCK_MODE__GOVERNANCE ? "GOVERNANCE" : "COMPLIANCE";
}

static const char *hold_name(const S3__Object *object)
{
    return object->legal_hold ? "ON" : "OFF";
}

/* `malformed` is the error for a wrong value: that of a header differs from that of a document. */
static bool parse_retention(struct s3_request *r, struct bytes mode, struct bytes date, enum s3_error malformed, S3__Object *object)
{
    if (bytes_eq(mode, BYTES_LIT("GOVERNANCE")))
        object->lock_mode = S3__LOCK_MODE__GOVERNANCE;
    else if (bytes_eq(mode, BYTES_LIT("COMPLIANCE")))
        object->lock_mode = S3__LOCK_MODE__COMPLIANCE;
    else
        return s3_failf(r, malformed, "A retention needs the mode GOVERNANCE or COMPLIANCE.");
    if (iso_time_parse(date, &object->retain_until_ms) != 0)
        return s3_failf(r, malformed, "A retention needs a date in the format of ISO 8601.");
    return object->retain_until_ms > clock_possible_times().earliest_ns / NS_PER_S * 1000 ||
           s3_failf(r, S3_INVALID_ARGUMENT, "The retention must end in the future.");
}

static bool parse_hold(struct s3_request *r, struct bytes status, enum s3_error malformed, S3__Object *object)
{
    object->has_legal_hold = true;
    object->legal_hold = bytes_eq(status, BYTES_LIT("ON"));
    return object->legal_hold || bytes_eq(status, BYTES_LIT("OFF")) || s3_failf(r, malformed, "A legal hold must be ON or OFF.");
}

bool s3_take_locks(struct s3_request *r, S3__Object *object)
{
    struct bytes mode = s3_header(r, MODE_HEADER), date = s3_header(r, DATE_HEADER), hold = s3_header(r, HOLD_HEADER);

    if (!s3_reject_header(r, EVENT_HOLD_HEADER) || !s3_reject_header(r, EVENT_HOLD_HEADER "-duration-days") ||
        !s3_reject_header(r, EVENT_HOLD_HEADER "-duration-years"))
        return false;
    if ((mode.n != 0 || date.n != 0) && !(require_object_lock(r) && parse_retention(r, mode, date, S3_INVALID_ARGUMENT, object)))
        return false;
    return hold.n == 0 || (require_object_lock(r) && parse_hold(r, hold, S3_INVALID_ARGUMENT, object));
}

void s3_put_lock_headers(struct s3_request *r, const S3__Object *object)
{
    char date[ISO_TIME_BYTES + 1];

    if (object->lock_mode != S3__LOCK_MODE__UNLOCKED && s3_may(r, "s3:GetObjectRetention", S3__RIGHT__READ, r->key)) {
        iso_time_format(object->retain_until_ms, date);
        http_reply_header(r->http, MODE_HEADER, bytes_str(mode_name(object)));
        http_reply_header(r->http, DATE_HEADER, bytes_str(date));
    }
    if (object->has_legal_hold && s3_may(r, "s3:GetObjectLegalHold", S3__RIGHT__READ, r->key))
        http_reply_header(r->http, HOLD_HEADER, bytes_str(hold_name(object)));
}

static void send_retention(struct s3_request *r, S3__Result *result)
{
    struct xml_writer w;

    if (result->object->lock_mode == S3__LOCK_MODE__UNLOCKED) {
        s3_fail(r, S3_NO_SUCH_OBJECT_LOCK_CONFIGURATION);
        return;
    }
    s3_begin(r, 200);
    xml_begin(&w, "Retention");
    xml_text(&w, "Mode", mode_name(result->object));
    xml_time(&w, "RetainUntilDate", result->object->retain_until_ms);
    xml_send(r, &w);
}

void s3_get_retention(struct s3_request *r)
{
    if (require_object_lock(r))
        s3_look_up(r, send_retention);
}

void s3_put_retention(struct s3_request *r)
{
    S3__Object values = S3__OBJECT__INIT;
    const struct xml_node *root;

    if (!require_object_lock(r) || (root = xml_document(r, "Retention")) == NULL ||
        !xml_has_only(r, root, NAMES("Mode", "RetainUntilDate")))
        return;
    /* An empty document removes the retention. */
    if (root->child == NULL || parse_retention(r, bytes_str(xml_child_text(root, "Mode")),
                                               bytes_str(xml_child_text(root, "RetainUntilDate")), S3_MALFORMED_XML, &values))
        s3_set_attribute(r, S3__ATTRIBUTE__RETENTION, &values);
}

static void send_legal_hold(struct s3_request *r, S3__Result *result)
{
    struct xml_writer w;

    if (!result->object->has_legal_hold) {
        s3_fail(r, S3_NO_SUCH_OBJECT_LOCK_CONFIGURATION);
        return;
    }
    s3_begin(r, 200);
    xml_begin(&w, "LegalHold");
    xml_text(&w, "Status", hold_name(result->object));
    xml_send(r, &w);
}

void s3_get_legal_hold(struct s3_request *r)
{
    if (require_object_lock(r))
        s3_look_up(r, send_legal_hold);
}

void s3_put_legal_hold(struct s3_request *r)
{
    S3__Object values = S3__OBJECT__INIT;
    const struct xml_node *root;

    if (require_object_lock(r) && (root = xml_document(r, "LegalHold")) != NULL &&
        parse_hold(r, bytes_str(xml_child_text(root, "Status")), S3_MALFORMED_XML, &values))
        s3_set_attribute(r, S3__ATTRIBUTE__LEGAL_HOLD, &values);
}
