/* S3's error codes.  Their numbers travel between gateways and are stored in sessions, so new ones go at the end.  Any thread. */
#ifndef DFS_GATEWAY_S3_BASE_ERROR_H
#define DFS_GATEWAY_S3_BASE_ERROR_H

#include <stdint.h>

/* X(name, code, status, text).  Clients look for AWS's texts of AccessDenied, NoSuchBucket, NoSuchKey and PreconditionFailed. */
#define S3_ERROR_TABLE(X)                                                                                                          \
    X(S3_INTERNAL_ERROR, "InternalError", 500, "The gateway could not complete the request.")                                      \
    X(S3_SERVICE_UNAVAILABLE, "ServiceUnavailable", 503, "A part of the cluster is unavailable. Try again.")                       \
    X(S3_SLOW_DOWN, "SlowDown", 503, "The gateway is overloaded. Try again.")                                                      \
    X(S3_NOT_IMPLEMENTED, "NotImplemented", 501, "This server does not implement the requested feature.")                          \
    X(S3_METHOD_NOT_ALLOWED, "MethodNotAllowed", 405, "The method is not allowed for this resource.")                              \
    X(S3_ACCESS_DENIED, "AccessDenied", 403, "Access Denied")                                                                      \
    X(S3_ACCESS_FORBIDDEN, "AccessForbidden", 403, "The bucket's CORS rules do not allow this request.")                           \
    X(S3_INVALID_ACCESS_KEY_ID, "InvalidAccessKeyId", 403, "The access key does not exist.")                                       \
    X(S3_SIGNATURE_DOES_NOT_MATCH, "SignatureDoesNotMatch", 403, "The signature is not the one that the secret key gives.")        \
    X(S3_REQUEST_TIME_TOO_SKEWED, "RequestTimeTooSkewed", 403,                                                                     \
      "The request's time differs from the server's by more than 15 minutes.")                                                     \
    X(S3_AUTHORIZATION_HEADER_MALFORMED, "AuthorizationHeaderMalformed", 400, "The Authorization header is malformed.")            \
    X(S3_AUTHORIZATION_QUERY_PARAMETERS, "AuthorizationQueryParametersError", 400,                                                 \
      "The signature's query parameters are malformed.")                                                                           \
    X(S3_INVALID_TOKEN, "InvalidToken", 400, "The session token is invalid, or belongs to another access key.")                    \
    X(S3_BAD_REQUEST, "BadRequest", 400, "The request is malformed.")                                                              \
    X(S3_INVALID_REQUEST, "InvalidRequest", 400, "The request is invalid.")                                                        \
    X(S3_INVALID_ARGUMENT, "InvalidArgument", 400, "An argument is invalid.")                                                      \
    X(S3_INVALID_URI, "InvalidURI", 400, "The path or query cannot be decoded, or the key is not UTF-8.")                          \
    X(S3_MALFORMED_XML, "MalformedXML", 400, "The XML is not well-formed, or does not follow the schema.")                         \
    X(S3_MALFORMED_POST_REQUEST, "MalformedPOSTRequest", 400, "The body is not well-formed multipart/form-data.")                  \
    X(S3_MALFORMED_POLICY, "MalformedPolicy", 400, "The policy is invalid.")                                                       \
    X(S3_MALFORMED_TRAILER, "MalformedTrailerError", 400, "The trailer is malformed.")                                             \
    X(S3_INVALID_POLICY_DOCUMENT, "InvalidPolicyDocument", 400, "The form's policy is invalid.")                                   \
    X(S3_MAX_MESSAGE_LENGTH_EXCEEDED, "MaxMessageLengthExceeded", 400, "The request's document is too large.")                     \
    X(S3_MISSING_CONTENT_LENGTH, "MissingContentLength", 411, "The request needs a Content-Length.")                               \
    X(S3_INCOMPLETE_BODY, "IncompleteBody", 400, "The body is shorter than announced.")                                            \
    X(S3_ENTITY_TOO_LARGE, "EntityTooLarge", 400, "The upload is larger than allowed.")                                            \
    X(S3_ENTITY_TOO_SMALL, "EntityTooSmall", 400, "The upload is smaller than allowed.")                                           \
    X(S3_INVALID_DIGEST, "InvalidDigest", 400, "The Content-MD5 is malformed.")                                                    \
    X(S3_BAD_DIGEST, "BadDigest", 400, "The checksum does not match the content.")                                                 \
    X(S3_CONTENT_SHA256_MISMATCH, "XAmzContentSHA256Mismatch", 400, "The x-amz-content-sha256 header does not match the content.") \
    X(S3_KEY_TOO_LONG, "KeyTooLongError", 400, "The key is longer than 1,024 bytes.")                                              \
    X(S3_METADATA_TOO_LARGE, "MetadataTooLarge", 400, "The metadata is larger than 2 KB.")                                         \
    X(S3_INVALID_TAG, "InvalidTag", 400, "The tags are invalid.")                                                                  \
    X(S3_INVALID_STORAGE_CLASS, "InvalidStorageClass", 400, "The storage class is not supported.")                                 \
    X(S3_INVALID_BUCKET_NAME, "InvalidBucketName", 400, "The bucket name is invalid.")                                             \
    X(S3_TOO_MANY_BUCKETS, "TooManyBuckets", 400, "The limit of 10,000 buckets is reached.")                                       \
    X(S3_BUCKET_ALREADY_EXISTS, "BucketAlreadyExists", 409, "Somebody else has a bucket of this name.")                            \
    X(S3_BUCKET_NOT_EMPTY, "BucketNotEmpty", 409, "The bucket is not empty.")                                                      \
    X(S3_INVALID_BUCKET_STATE, "InvalidBucketState", 409, "The bucket's state does not allow this request.")                       \
    X(S3_OPERATION_ABORTED, "OperationAborted", 409, "A conflicting operation is in progress. Try again.")                         \
    X(S3_NO_SUCH_BUCKET, "NoSuchBucket", 404, "The specified bucket does not exist")                                               \
    X(S3_NO_SUCH_KEY, "NoSuchKey", 404, "The specified key does not exist.")                                                       \
    X(S3_NO_SUCH_VERSION, "NoSuchVersion", 404, "The version does not exist.")                                                     \
    X(S3_NO_SUCH_UPLOAD, "NoSuchUpload", 404, "The upload does not exist. It may have been completed or aborted.")                 \
    X(S3_NO_SUCH_TAG_SET, "NoSuchTagSet", 404, "The bucket has no tags.")                                                          \
    X(S3_NO_SUCH_CORS_CONFIGURATION, "NoSuchCORSConfiguration", 404, "The bucket has no CORS configuration.")                      \
    X(S3_NO_SUCH_LIFECYCLE_CONFIGURATION, "NoSuchLifecycleConfiguration", 404, "The bucket has no lifecycle configuration.")       \
    X(S3_NO_SUCH_BUCKET_POLICY, "NoSuchBucketPolicy", 404, "The bucket has no policy.")                                            \
    X(S3_NO_SUCH_WEBSITE_CONFIGURATION, "NoSuchWebsiteConfiguration", 404, "The bucket has no website configuration.")             \
    X(S3_NO_SUCH_PUBLIC_ACCESS_BLOCK_CONFIGURATION, "NoSuchPublicAccessBlockConfiguration", 404,                                   \
      "The bucket has no public access block.")                                                                                    \
    X(S3_NO_SUCH_OBJECT_LOCK_CONFIGURATION, "NoSuchObjectLockConfiguration", 404, "The object has no such lock.")                  \
    X(S3_OBJECT_LOCK_CONFIGURATION_NOT_FOUND, "ObjectLockConfigurationNotFoundError", 404, "The bucket has no object lock.")       \
    X(S3_OWNERSHIP_CONTROLS_NOT_FOUND, "OwnershipControlsNotFoundError", 404, "The bucket has no ownership controls.")             \
    X(S3_REPLICATION_CONFIGURATION_NOT_FOUND, "ReplicationConfigurationNotFoundError", 404,                                        \
      "The bucket has no replication configuration.")                                                                              \
    X(S3_ENCRYPTION_CONFIGURATION_NOT_FOUND, "ServerSideEncryptionConfigurationNotFoundError", 404,                                \
      "The bucket has no default encryption.")                                                                                     \
    X(S3_ILLEGAL_VERSIONING_CONFIGURATION, "IllegalVersioningConfigurationException", 400,                                         \
      "The versioning configuration is invalid.")                                                                                  \
    X(S3_INVALID_RETENTION_PERIOD, "InvalidRetentionPeriod", 400, "The retention period is invalid.")                              \
    X(S3_INVALID_ENCRYPTION_ALGORITHM, "InvalidEncryptionAlgorithmError", 400, "The only supported algorithm is AES256.")          \
    X(S3_PRECONDITION_FAILED, "PreconditionFailed", 412, "At least one of the pre-conditions you specified did not hold")          \
    X(S3_INVALID_RANGE, "InvalidRange", 416, "The range is outside the object.")                                                   \
    X(S3_INVALID_PART, "InvalidPart", 400, "A part is missing, or its ETag or checksum does not match.")                           \
    X(S3_INVALID_PART_ORDER, "InvalidPartOrder", 400, "The parts are not in ascending order.")                                     \
    X(S3_QUOTA_EXCEEDED, "QuotaExceeded", 403, "The bucket's quota would be exceeded.")                                            \
    X(S3_INSUFFICIENT_STORAGE, "InsufficientStorage", 507, "The cluster is out of space.")                                         \
    X(S3_ENTITY_ALREADY_EXISTS, "EntityAlreadyExists", 409, "The name is taken.")                                                  \
    X(S3_MAX_POST_PRE_DATA_LENGTH_EXCEEDED, "MaxPostPreDataLengthExceededError", 400,                                              \
      "The form has more than 128 fields or 64 KiB before its file.")                                                              \
    X(S3_REQUEST_TIMEOUT, "RequestTimeout", 400, "The body has arrived too slowly.")                                               \
    X(S3_TOO_FEW_SERVERS, "ServiceUnavailable", 503, "The cluster has too few volume servers for its replication. Try again.")     \
    X(S3_NO_FREE_SLOTS, "InsufficientStorage", 507, "The cluster has no free volume slots.")                                       \
    X(S3_ACL_NOT_SUPPORTED, "AccessControlListNotSupported", 400, "The bucket does not allow ACLs.")                               \
    X(S3_INVALID_ACL_WITH_OWNERSHIP, "InvalidBucketAclWithObjectOwnership", 400,                                                   \
      "A bucket with BucketOwnerEnforced cannot have a public ACL.")                                                               \
    X(S3_EXPIRED_TOKEN, "ExpiredToken", 400, "The session has expired.")                                                           \
    X(S3_INVALID_ACTION, "InvalidAction", 400, "The Action must be AssumeRole, AssumeRoleWithWebIdentity or GetCallerIdentity.")   \
    X(S3_VALIDATION_ERROR, "ValidationError", 400, "A parameter is invalid.")                                                      \
    X(S3_MALFORMED_POLICY_DOCUMENT, "MalformedPolicyDocument", 400, "The session's policy is invalid.")                            \
    X(S3_INVALID_IDENTITY_TOKEN, "InvalidIdentityToken", 400, "The web identity token is invalid.")                                \
    X(S3_IDP_COMMUNICATION_ERROR, "IDPCommunicationError", 400, "The gateway cannot fetch the issuer's keys. Its log says why.")   \
    X(S3_EXPIRED_WEB_TOKEN, "ExpiredTokenException", 400, "The web identity token has expired.")                                   \
    X(S3_KEY_CONFLICT, "KeyConflict", 409, "A file, a directory or a hidden name is in the way of this key.")                    \
    X(S3_INVALID_PART_NUMBER, "InvalidPartNumber", 416, "The object has no such part.")

enum s3_error {
    S3_OK,
#define X(name, code, status, text) name,
    S3_ERROR_TABLE(X)
#undef X
};

struct s3_error_info {
    const char *code;
    int status;
    const char *text;
};

/* A number that this release does not know yields InternalError. */
const struct s3_error_info *s3_error_info(uint32_t error);
/* The error for a DFS_E* code that has no more specific one. */
enum s3_error s3_error_of(int rc);
/* The same, but more specific if `why`, which may be NULL, quotes a master that could not place a volume. */
enum s3_error s3_error_of_cause(int rc, const char *why);

#endif
