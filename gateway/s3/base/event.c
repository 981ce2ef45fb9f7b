#include "gateway/s3/base/event.h"

#include <fnmatch.h>
#include <inttypes.h>

#include "gateway/s3/base/credentials.h"
#include "gateway/s3/base/etag.h"
#include "gateway/s3/base/xml.h"
#include "needle/check.h"
#include "net/http/http_foreign.h"
#include "net/text/ascii.h"

#define PATTERN_MAX 255u
#define ARN_FIELDS  6u
#define SERVICE     "s3.amazonaws.com"

static const char *const event_names[] = {
    [S3__EVENT_TYPE__EVENTS_LOST] = "dfs:EventsLost",
    [S3__EVENT_TYPE__CREATED_PUT] = "ObjectCreated:Put",
    [S3__EVENT_TYPE__CREATED_POST] = "ObjectCreated:Post",
    [S3__EVENT_TYPE__CREATED_COPY] = "ObjectCreated:Copy",
    [S3__EVENT_TYPE__CREATED_MULTIPART] = "ObjectCreated:CompleteMultipartUpload",
    [S3__EVENT_TYPE__REMOVED] = "ObjectRemoved:Delete",
    [S3__EVENT_TYPE__REMOVED_MARKER_CREATED] = "ObjectRemoved:DeleteMarkerCreated",
    [S3__EVENT_TYPE__TAGGING_PUT] = "ObjectTagging:Put",
    [S3__EVENT_TYPE__TAGGING_DELETE] = "ObjectTagging:Delete",
    [S3__EVENT_TYPE__EXPIRED] = "LifecycleExpiration:Delete",
    [S3__EVENT_TYPE__EXPIRED_MARKER_CREATED] = "LifecycleExpiration:DeleteMarkerCreated",
};

uint32_t s3_event_types_named(const char *name)
{
    uint32_t types = 0;

    if (strncmp(name, "s3:", 3) != 0)
        return 0;
    name += 3;
    size_t n = strlen(name);
    bool is_family = n > 2 && strcmp(name + n - 2, ":*") == 0;
    for (uint32_t type = S3__EVENT_TYPE__CREATED_PUT; type < ARRAY_LEN(event_names); type++)
        if (strncmp(event_names[type], name, is_family ? n - 1 : n + 1) == 0)
            types |= 1u << type;
    return types;
}

/* ---- targets ---- */

struct bytes s3_target_of_arn(const char *arn)
{
    struct bytes rest = bytes_str(arn), fields[ARN_FIELDS];

    for (size_t i = 0; i < ARN_FIELDS; i++)
        if (!bytes_split(&rest, ':', &fields[i]))
            return BYTES_NONE;
    if (rest.n != 0 || !bytes_eq(fields[0], BYTES_LIT("arn")) || !bytes_eq(fields[2], BYTES_LIT("sqs")))
        return BYTES_NONE;
    if (!bytes_eq(fields[1], BYTES_LIT("minio")))
        return fields[5];
    return bytes_eq(fields[5], BYTES_LIT("webhook")) ? fields[4] : BYTES_NONE;
}

static bool is_printable(const char *text, size_t max)
{
    for (size_t i = 0; text[i] != '\0'; i++)
        if (i == max || text[i] < ' ' || text[i] > '~')
            return false;
    return true;
}

const char *s3_target_fault(const S3__Target *target)
{
    const char *pattern = target->buckets;

    if (!s3_is_plain_name(target->name))
        return "the name of a target has " S3_PLAIN_NAME_RULE;
    if (foreign_url_error(target->url) != NULL)
        return "the URL is not valid";
    if (!is_printable(target->token, S3_TARGET_TOKEN_MAX))
        return "the token must be one line of at most 4,096 printable ASCII characters";
    if (strlen(target->ca) > S3_TARGET_CA_MAX)
        return "the CA certificates have more than 64 KiB";
    if (pattern[0] == '\0' || !is_printable(pattern, PATTERN_MAX) || strpbrk(pattern, " ,/:{") != NULL)
        return "the buckets must be given as one name, which may contain *, ? and [...]";
    return NULL;
}

bool s3_target_admits(const S3__Target *target, const char *bucket)
{
    return fnmatch(target->buckets, bucket, 0) == 0;
}

/* ---- the document ---- */

static void put_pair(struct jsonw *w, const char *object, const char *key, const char *value)
{
    jsonw_put_object(w, object);
    jsonw_put_str(w, key, value);
    jsonw_object_end(w);
}

/* AWS encodes the key like a field of a form, but keeps its slashes. */
static void put_key(struct jsonw *w, const char *key)
{
    char text[3 * S3_KEY_MAX];
    size_t n = 0;

    for (; *key != '\0' && n + 3 <= sizeof text; key++) {
        if (ascii_is_alnum(*key) || strchr(" -._*/", *key) != NULL) {
            text[n++] = *key == ' ' ? '+' : *key;
        } else {
            ascii_put_percent(text + n, *key);
            n += 3;
        }
    }
    jsonw_put_string(w, "key", bytes_of(text, n));
}

static void put_object(struct jsonw *w, const S3__Event *e, uint64_t number)
{
    char etag[ETAG_TEXT_MAX];

    jsonw_put_object(w, "object");
    put_key(w, e->key);
    if (e->md5.len != 0) {
        jsonw_put_u64(w, "size", e->size);
        jsonw_put_string(w, "eTag", s3_etag_unquote(s3_etag_format(e->md5, e->parts, etag)));
    } else if (e->type == S3__EVENT_TYPE__EVENTS_LOST) { /* AWS's parsers demand these of all but removals */
        jsonw_put_u64(w, "size", 0);
        jsonw_put_str(w, "eTag", "");
    }
    if (e->is_versioned && e->version != 0)
        jsonw_put_printf(w, "versionId", "%016" PRIx64, e->version);
    else if (e->is_versioned)
        jsonw_put_str(w, "versionId", "null");
    jsonw_put_printf(w, "sequencer", "%016" PRIX64, number);
    jsonw_object_end(w);
}

/* AWS's parsers accept only one address, or the name of its service. */
static void put_requester(struct jsonw *w, const S3__Event *e)
{
    const S3__Requester *who = e->requester;
    struct bytes address = who != NULL ? bytes_of(who->address, strcspn(who->address, ",")) : BYTES_NONE;

    put_pair(w, "userIdentity", "principalId", who != NULL ? who->principal : e->type >= S3__EVENT_TYPE__EXPIRED ? SERVICE : "dfs");
    jsonw_put_object(w, "requestParameters");
    jsonw_put_string(w, "sourceIPAddress",
                     address.n == 0 || bytes_eq(address, BYTES_LIT("unknown")) ? BYTES_LIT(SERVICE) : address);
    jsonw_object_end(w);
    jsonw_put_object(w, "responseElements");
    jsonw_put_str(w, "x-amz-request-id", who != NULL ? who->request_id : "");
    jsonw_put_str(w, "x-amz-id-2", "");
    jsonw_object_end(w);
}

void s3_event_write(struct jsonw *w, const S3__Event *e, uint64_t number, const S3__Queue *queue, const char *region)
{
    char time[ISO_TIME_BYTES + 1];

    iso_time_format(e->time_ms, time);
    jsonw_object(w);
    jsonw_put_array(w, "Records");
    jsonw_object(w);
    jsonw_put_str(w, "eventVersion", e->type >= S3__EVENT_TYPE__TAGGING_PUT ? "2.3" : "2.1");
    jsonw_put_str(w, "eventSource", "aws:s3");
    jsonw_put_str(w, "awsRegion", region);
    jsonw_put_str(w, "eventTime", time);
    jsonw_put_str(w, "eventName", (size_t)e->type < ARRAY_LEN(event_names) ? event_names[e->type] : "dfs:Unknown");
    put_requester(w, e);
    jsonw_put_object(w, "s3");
    jsonw_put_str(w, "s3SchemaVersion", "1.0");
    jsonw_put_str(w, "configurationId", e->rule);
    jsonw_put_object(w, "bucket");
    jsonw_put_str(w, "name", queue->bucket);
    put_pair(w, "ownerIdentity", "principalId", queue->owner);
    jsonw_put_printf(w, "arn", "arn:aws:s3:::%s", queue->bucket);
    jsonw_object_end(w);
    put_object(w, e, number);
    jsonw_object_end(w);
    if (e->type == S3__EVENT_TYPE__EVENTS_LOST) {
        jsonw_put_object(w, "eventsLostData");
        jsonw_put_u64(w, "count", e->lost);
        jsonw_put_bool(w, "isExact", !e->has_uncounted);
        jsonw_object_end(w);
    }
    jsonw_object_end(w);
    jsonw_array_end(w);
    jsonw_object_end(w);
}
