#include "gateway/s3/api/operations.h"

#include "gateway/s3/api/admin.h"
#include "gateway/s3/api/bucket_handlers.h"
#include "gateway/s3/api/handlers.h"
#include "gateway/s3/api/sts.h"
#include "gateway/s3/base/names.h"
#include "needle/check.h"
#include "net/text/ascii.h"

#define COPY_SOURCE "x-amz-copy-source"
#define NO_RIGHT S3__RIGHT__NO_RIGHT
#define READ S3__RIGHT__READ
#define WRITE S3__RIGHT__WRITE
#define OWN S3__RIGHT__OWN
#define DOCUMENT S3_TAKES_DOCUMENT
#define CONTENT S3_TAKES_CONTENT
#define SELF S3_SELF_AUTHORIZED
#define NO_BUCKET S3_MAY_LACK_BUCKET

/* The first row that matches is taken, so a row with a header comes before the same row without it. */
const struct s3_operation s3_operations[] = {
    {"ListBuckets", HTTP_GET, S3_ON_SERVICE, NULL, NULL, "s3:ListAllMyBuckets", READ, 0, s3_list_buckets},
    {"Preflight", HTTP_OPTIONS, S3_ON_SERVICE, NULL, NULL, "", NO_RIGHT, 0, s3_preflight},

    {"GetObjectTagging", HTTP_GET, S3_ON_OBJECT, "tagging", NULL, "s3:GetObjectTagging", READ, 0, s3_get_object_tagging},
    {"GetObjectAcl", HTTP_GET, S3_ON_OBJECT, "acl", NULL, "s3:GetObjectAcl", READ, 0, s3_get_object_acl},
    {"GetObjectAttributes", HTTP_GET, S3_ON_OBJECT, "attributes", NULL, "s3:GetObjectAttributes",
     READ, SELF, s3_get_object_attributes},
    {"GetObjectRetention", HTTP_GET, S3_ON_OBJECT, "retention", NULL, "s3:GetObjectRetention", READ, 0, s3_get_retention},
    {"GetObjectLegalHold", HTTP_GET, S3_ON_OBJECT, "legal-hold", NULL, "s3:GetObjectLegalHold", READ, 0, s3_get_legal_hold},
    {"ListParts", HTTP_GET, S3_ON_OBJECT, "uploadId", NULL, "s3:ListMultipartUploadParts", WRITE, 0, s3_list_parts},
    {"GetObject", HTTP_GET, S3_ON_OBJECT, NULL, NULL, "s3:GetObject", READ, SELF, s3_get_object},
    {"HeadObject", HTTP_HEAD, S3_ON_OBJECT, NULL, NULL, "s3:GetObject", READ, SELF, s3_get_object},
    {"PutObjectTagging", HTTP_PUT, S3_ON_OBJECT, "tagging", NULL, "s3:PutObjectTagging", WRITE, DOCUMENT, s3_put_object_tagging},
    {"PutObjectAcl", HTTP_PUT, S3_ON_OBJECT, "acl", NULL, "s3:PutObjectAcl", WRITE, DOCUMENT, s3_put_object_acl},
    {"PutObjectRetention", HTTP_PUT, S3_ON_OBJECT, "retention", NULL, "s3:PutObjectRetention", WRITE, DOCUMENT, s3_put_retention},
    {"PutObjectLegalHold", HTTP_PUT, S3_ON_OBJECT, "legal-hold", NULL, "s3:PutObjectLegalHold", OWN, DOCUMENT, s3_put_legal_hold},
    {"UploadPartCopy", HTTP_PUT, S3_ON_OBJECT, "uploadId", COPY_SOURCE, "s3:PutObject", WRITE, 0, s3_upload_part_copy},
    {"UploadPart", HTTP_PUT, S3_ON_OBJECT, "uploadId", NULL, "s3:PutObject", WRITE, CONTENT, s3_upload_part},
    {"CopyObject", HTTP_PUT, S3_ON_OBJECT, NULL, COPY_SOURCE, "s3:PutObject", WRITE, 0, s3_copy_object},
    {"PutObject", HTTP_PUT, S3_ON_OBJECT, NULL, NULL, "s3:PutObject", WRITE, CONTENT, s3_put_object},
    {"CreateMultipartUpload", HTTP_POST, S3_ON_OBJECT, "uploads", NULL, "s3:PutObject", WRITE, 0, s3_create_upload},
    {"CompleteMultipartUpload", HTTP_POST, S3_ON_OBJECT, "uploadId", NULL, "s3:PutObject", WRITE, DOCUMENT, s3_complete_upload},
    {"DeleteObjectTagging", HTTP_DELETE, S3_ON_OBJECT, "tagging", NULL, "s3:DeleteObjectTagging",
     WRITE, 0, s3_delete_object_tagging},
    {"AbortMultipartUpload", HTTP_DELETE, S3_ON_OBJECT, "uploadId", NULL, "s3:AbortMultipartUpload", WRITE, 0, s3_abort_upload},
    {"DeleteObject", HTTP_DELETE, S3_ON_OBJECT, NULL, NULL, "s3:DeleteObject", WRITE, 0, s3_delete_object},

    {"ListObjects", HTTP_GET, S3_ON_BUCKET, NULL, NULL, "s3:ListBucket", READ, 0, s3_list_objects},
    {"ListObjectVersions", HTTP_GET, S3_ON_BUCKET, "versions", NULL, "s3:ListBucketVersions", READ, 0, s3_list_versions},
    {"ListMultipartUploads", HTTP_GET, S3_ON_BUCKET, "uploads", NULL, "s3:ListBucketMultipartUploads", READ, 0, s3_list_uploads},
    {"DeleteObjects", HTTP_POST, S3_ON_BUCKET, "delete", NULL, "s3:DeleteObject", WRITE, SELF | DOCUMENT, s3_delete_objects},
    {"PostObject", HTTP_POST, S3_ON_BUCKET, NULL, NULL, "s3:PutObject", WRITE, CONTENT, s3_put_object},
    {"HeadBucket", HTTP_HEAD, S3_ON_BUCKET, NULL, NULL, "s3:ListBucket", READ, 0, s3_head_bucket},
    {"CreateBucket", HTTP_PUT, S3_ON_BUCKET, NULL, NULL, "s3:CreateBucket", WRITE, NO_BUCKET | DOCUMENT, s3_create_bucket},
    {"DeleteBucket", HTTP_DELETE, S3_ON_BUCKET, NULL, NULL, "s3:DeleteBucket", OWN, NO_BUCKET | SELF, s3_delete_bucket},

    {"GetBucketLocation", HTTP_GET, S3_ON_BUCKET, "location", NULL, "s3:GetBucketLocation", READ, 0, s3_get_location},
    {"GetBucketAcl", HTTP_GET, S3_ON_BUCKET, "acl", NULL, "s3:GetBucketAcl", READ, 0, s3_get_bucket_acl},
    {"PutBucketAcl", HTTP_PUT, S3_ON_BUCKET, "acl", NULL, "s3:PutBucketAcl", OWN, DOCUMENT, s3_put_bucket_acl},
    {"GetBucketTagging", HTTP_GET, S3_ON_BUCKET, "tagging", NULL, "s3:GetBucketTagging", READ, 0, s3_get_bucket_tagging},
    {"PutBucketTagging", HTTP_PUT, S3_ON_BUCKET, "tagging", NULL, "s3:PutBucketTagging", OWN, DOCUMENT, s3_put_bucket_tagging},
    {"DeleteBucketTagging", HTTP_DELETE, S3_ON_BUCKET, "tagging", NULL, "s3:PutBucketTagging", OWN, 0, s3_delete_bucket_tagging},
    {"GetBucketVersioning", HTTP_GET, S3_ON_BUCKET, "versioning", NULL, "s3:GetBucketVersioning", READ, 0, s3_get_versioning},
    {"PutBucketVersioning", HTTP_PUT, S3_ON_BUCKET, "versioning", NULL, "s3:PutBucketVersioning", OWN, DOCUMENT, s3_put_versioning},
    {"GetBucketCors", HTTP_GET, S3_ON_BUCKET, "cors", NULL, "s3:GetBucketCORS", READ, 0, s3_get_cors},
    {"PutBucketCors", HTTP_PUT, S3_ON_BUCKET, "cors", NULL, "s3:PutBucketCORS", OWN, DOCUMENT, s3_put_cors},
    {"DeleteBucketCors", HTTP_DELETE, S3_ON_BUCKET, "cors", NULL, "s3:PutBucketCORS", OWN, 0, s3_delete_cors},
    {"GetBucketLifecycle", HTTP_GET, S3_ON_BUCKET, "lifecycle", NULL, "s3:GetLifecycleConfiguration", READ, 0, s3_get_lifecycle},
    {"PutBucketLifecycle", HTTP_PUT, S3_ON_BUCKET, "lifecycle", NULL, "s3:PutLifecycleConfiguration",
     OWN, DOCUMENT, s3_put_lifecycle},
    {"DeleteBucketLifecycle", HTTP_DELETE, S3_ON_BUCKET, "lifecycle", NULL, "s3:PutLifecycleConfiguration",
     OWN, 0, s3_delete_lifecycle},
    {"GetObjectLockConfiguration", HTTP_GET, S3_ON_BUCKET, "object-lock", NULL, "s3:GetBucketObjectLockConfiguration",
     READ, 0, s3_get_lock},
    {"PutObjectLockConfiguration", HTTP_PUT, S3_ON_BUCKET, "object-lock", NULL, "s3:PutBucketObjectLockConfiguration",
     OWN, DOCUMENT, s3_put_lock},
    {"GetBucketPolicy", HTTP_GET, S3_ON_BUCKET, "policy", NULL, "s3:GetBucketPolicy", OWN, 0, s3_get_policy},
    {"PutBucketPolicy", HTTP_PUT, S3_ON_BUCKET, "policy", NULL, "s3:PutBucketPolicy", OWN, DOCUMENT, s3_put_policy},
    {"DeleteBucketPolicy", HTTP_DELETE, S3_ON_BUCKET, "policy", NULL, "s3:DeleteBucketPolicy", OWN, 0, s3_delete_policy},
    {"GetBucketEncryption", HTTP_GET, S3_ON_BUCKET, "encryption", NULL, "s3:GetEncryptionConfiguration",
     READ, 0, s3_get_encryption},
    {"PutBucketEncryption", HTTP_PUT, S3_ON_BUCKET, "encryption", NULL, "s3:PutEncryptionConfiguration",
     OWN, DOCUMENT, s3_put_encryption},
    {"DeleteBucketEncryption", HTTP_DELETE, S3_ON_BUCKET, "encryption", NULL, "s3:PutEncryptionConfiguration",
     OWN, 0, s3_delete_encryption},
    {"GetBucketOwnershipControls", HTTP_GET, S3_ON_BUCKET, "ownershipControls", NULL, "s3:GetBucketOwnershipControls",
     READ, 0, s3_get_ownership},
    {"PutBucketOwnershipControls", HTTP_PUT, S3_ON_BUCKET, "ownershipControls", NULL, "s3:PutBucketOwnershipControls",
     OWN, DOCUMENT, s3_put_ownership},
    {"DeleteBucketOwnershipControls", HTTP_DELETE, S3_ON_BUCKET, "ownershipControls", NULL, "s3:PutBucketOwnershipControls",
     OWN, 0, s3_delete_ownership},
    {"GetPublicAccessBlock", HTTP_GET, S3_ON_BUCKET, "publicAccessBlock", NULL, "s3:GetBucketPublicAccessBlock",
     READ, 0, s3_get_public_block},
    {"PutPublicAccessBlock", HTTP_PUT, S3_ON_BUCKET, "publicAccessBlock", NULL, "s3:PutBucketPublicAccessBlock",
     OWN, DOCUMENT, s3_put_public_block},
    {"DeletePublicAccessBlock", HTTP_DELETE, S3_ON_BUCKET, "publicAccessBlock", NULL, "s3:PutBucketPublicAccessBlock",
     OWN, 0, s3_delete_public_block},
    {"GetBucketPolicyStatus", HTTP_GET, S3_ON_BUCKET, "policyStatus", NULL, "s3:GetBucketPolicyStatus",
     READ, 0, s3_get_policy_status},
    {"GetBucketNotification", HTTP_GET, S3_ON_BUCKET, "notification", NULL, "s3:GetBucketNotification",
     READ, 0, s3_get_notification},
    {"PutBucketNotification", HTTP_PUT, S3_ON_BUCKET, "notification", NULL, "s3:PutBucketNotification",
     OWN, DOCUMENT, s3_put_notification},

    {"GetBucketAccelerate", HTTP_GET, S3_ON_BUCKET, "accelerate", NULL, "s3:GetAccelerateConfiguration", READ, 0, s3_get_unset},
    {"GetBucketLogging", HTTP_GET, S3_ON_BUCKET, "logging", NULL, "s3:GetBucketLogging", READ, 0, s3_get_unset},
    {"GetBucketReplication", HTTP_GET, S3_ON_BUCKET, "replication", NULL, "s3:GetReplicationConfiguration", READ, 0, s3_get_unset},
    {"GetBucketRequestPayment", HTTP_GET, S3_ON_BUCKET, "requestPayment", NULL, "s3:GetBucketRequestPayment",
     READ, 0, s3_get_unset},
    {"GetBucketWebsite", HTTP_GET, S3_ON_BUCKET, "website", NULL, "s3:GetBucketWebsite", READ, 0, s3_get_unset},
};
const size_t s3_operation_count = ARRAY_LEN(s3_operations);

/* Parameters that do not select an operation.  Those of a link that stand for headers are recognised by their prefix. */
static const char *const arguments[] = {
    "AWSAccessKeyId", "Expires", "Signature", "bucket-region", "cache-control", "continuation-token", "delimiter", "encoding-type",
    "fetch-owner", "key-marker", "list-type", "marker", "partNumber", "part-number-marker", "prefix", "removals-since",
    "start-after", "upload-id-marker", "version-id-marker", "versionId", NULL,
};
static const char *const argument_prefixes[] = {"x-", "max-", "response-", "content-"};

static bool is_argument(struct bytes name)
{
    for (size_t i = 0; i < ARRAY_LEN(argument_prefixes); i++)
        if (bytes_has_iprefix(name, bytes_str(argument_prefixes[i])))
            return true;
    return name.n == 0 || is_one_of(name, arguments);
}

static bool is_subresource(struct bytes name, bool of_object)
{
    for (const struct s3_operation *op = s3_operations; op < s3_operations + ARRAY_LEN(s3_operations); op++)
        if (op->subresource != NULL && (!of_object || op->target == S3_ON_OBJECT) && strcmp(name.p, op->subresource) == 0)
            return true;
    return false;
}

/* The sub-resources of objects in AWS's API model that have no row in the table. */
static const char *const unimplemented[] = {
    "annotation", "encryption", "part", "renameObject", "restore", "select", "torrent", NULL,
};

/* An unknown parameter of a change may alter its meaning, so it is never ignored.  A read ignores one that has a value ("?v=3").
 * Links to objects also carry words such as "?download" or "?cors", whereas a word after a bucket is more likely a new
 * sub-resource. */
static bool selects_operation(const struct s3_request *r, const struct http_param *p)
{
    bool reads = r->http->head.method == HTTP_GET || r->http->head.method == HTTP_HEAD;

    if (is_argument(p->name))
        return false;
    if (!reads || is_subresource(p->name, r->key[0] != '\0'))
        return true;
    return p->value.n == 0 && (r->key[0] != '\0' ? is_one_of(p->name, unimplemented) : !ascii_is_digit(p->name.p[0]));
}

/* A link carries its headers in the query, with names in any case. */
static bool has_header(const struct s3_request *r, const char *name)
{
    for (uint32_t i = 0; i < r->params.count; i++)
        if (bytes_ieq(r->params.v[i].name, bytes_str(name)))
            return true;
    return http_header_get(&r->http->head, name).p != NULL;
}

static const struct s3_operation *find(const struct s3_request *r, enum s3_target target, const char *subresource)
{
    for (size_t i = 0; i < s3_operation_count + s3_admin_operation_count; i++) {
        const struct s3_operation *op = i < s3_operation_count ? &s3_operations[i] : &s3_admin_operations[i - s3_operation_count];

        if (op->method != r->http->head.method || op->target != target || (op->subresource == NULL) != (subresource == NULL))
            continue;
        if ((subresource == NULL || strcmp(subresource, op->subresource) == 0) && (op->header == NULL || has_header(r, op->header)))
            return op;
    }
    return NULL;
}

/* Without this check, a part that has lost its uploadId would replace the object. */
static bool check_arguments(struct s3_request *r)
{
    const struct s3_operation *op = r->operation;

    if (op->subresource != NULL || op->method == HTTP_GET || op->method == HTTP_HEAD)
        return true;
    if (s3_param(r, "partNumber") != NULL)
        return s3_failf(r, S3_INVALID_ARGUMENT, "partNumber needs an uploadId.");
    if (s3_param(r, "versionId") != NULL && (op->method != HTTP_DELETE || op->target != S3_ON_OBJECT))
        return s3_failf(r, S3_INVALID_ARGUMENT, "This operation takes no versionId.");
    return true;
}

bool s3_reject_minio_admin(struct s3_request *r)
{
    if (!bytes_has_iprefix(r->http->head.raw_path, BYTES_LIT("/minio/admin/v")))
        return false;
    s3_failf(r, S3_NOT_IMPLEMENTED,
             "This server is dfs, which does not have the admin API of MinIO. Use `dfs s3 key` for users and access keys, "
             "`dfs s3 policy` for their policies, `dfs s3 bucket` for quotas, and `dfs status` for the state of the cluster.");
    return true;
}

bool s3_choose_operation(struct s3_request *r)
{
    enum s3_target target = r->key[0] != '\0' ? S3_ON_OBJECT : r->bucket_name[0] != '\0' ? S3_ON_BUCKET : S3_ON_SERVICE;
    const char *subresource = NULL;

    if (strcmp(r->bucket_name, "minio") == 0 &&
        bytes_contains(http_header_get(&r->http->head, "user-agent"), BYTES_LIT("madmin")) && s3_reject_minio_admin(r))
        return false;
    if (r->http->head.method == HTTP_OPTIONS) {
        r->operation = find(r, S3_ON_SERVICE, NULL);
        return true;
    }
    if (target == S3_ON_SERVICE && (r->operation = s3_sts_operation(r)) != NULL)
        return true;
    for (uint32_t i = 0; i < r->params.count; i++) {
        const struct http_param *p = &r->params.v[i];

        if (!selects_operation(r, p))
            continue;
        if (subresource != NULL)
            return !s3_reject_minio_admin(r) &&
                   s3_failf(r, S3_NOT_IMPLEMENTED, "No operation takes both '%.100s' and '%.100s'.", subresource, p->name.p);
        subresource = p->name.p;
    }
    r->operation = find(r, target, subresource);
    if (r->operation == NULL && s3_reject_minio_admin(r))
        return false;
    if (r->operation == NULL && subresource != NULL)
        return s3_failf(r, S3_NOT_IMPLEMENTED, "This server does not implement '%.100s' with this method and path.", subresource);
    if (r->operation == NULL)
        return s3_fail(r, S3_METHOD_NOT_ALLOWED);
    r->is_form = r->operation->method == HTTP_POST && subresource == NULL;
    if (r->is_form && !bytes_has_iprefix(http_header_get(&r->http->head, "content-type"), BYTES_LIT("multipart/form-data")))
        return s3_failf(r, S3_PRECONDITION_FAILED, "A POST to a bucket must be multipart/form-data.");
    return check_arguments(r);
}
