/* The actions that S3 defines, with the kind of resource and the condition keys of each, according to AWS's service authorization
 * reference.  This one table decides both which policies are valid and what a condition sees of a request.  Pure; any thread. */
#ifndef DFS_GATEWAY_S3_AUTH_ACTIONS_H
#define DFS_GATEWAY_S3_AUTH_ACTIONS_H

#include "needle/bytes.h"

/* The operators that a key takes, besides Null. */
enum key_type {
    TYPE_STRING = 1 << 0,
    TYPE_NUMBER = 1 << 1,
    TYPE_DATE = 1 << 2,
    TYPE_BOOL = 1 << 3,
    TYPE_ADDRESS = 1 << 4,
    TYPE_ARN = 1 << 5
};

/* The keys that the gateway can enforce.  A name that ends with a slash is followed by the key of a tag.  The value of a key that
 * begins with "s3:x-amz-" is the header of that name. */
#define CONDITION_KEYS_EACH(X)                                                                                                     \
    X(SOURCE_IP, "aws:SourceIp", TYPE_ADDRESS)                                                                                     \
    X(SECURE_TRANSPORT, "aws:SecureTransport", TYPE_BOOL | TYPE_STRING)                                                            \
    X(REFERER, "aws:Referer", TYPE_STRING)                                                                                         \
    X(USER_AGENT, "aws:UserAgent", TYPE_STRING)                                                                                    \
    X(USERNAME, "aws:username", TYPE_STRING)                                                                                       \
    X(USERID, "aws:userid", TYPE_STRING)                                                                                           \
    X(PRINCIPAL_TYPE, "aws:PrincipalType", TYPE_STRING)                                                                            \
    X(PRINCIPAL_ARN, "aws:PrincipalArn", TYPE_STRING | TYPE_ARN)                                                                   \
    X(CURRENT_TIME, "aws:CurrentTime", TYPE_DATE)                                                                                  \
    X(EPOCH_TIME, "aws:EpochTime", TYPE_DATE | TYPE_NUMBER)                                                                        \
    X(AUTH_TYPE, "s3:authType", TYPE_STRING)                                                                                       \
    X(SIGNATURE_VERSION, "s3:signatureversion", TYPE_STRING)                                                                       \
    X(SIGNATURE_AGE, "s3:signatureAge", TYPE_NUMBER)                                                                               \
    X(PREFIX, "s3:prefix", TYPE_STRING)                                                                                            \
    X(DELIMITER, "s3:delimiter", TYPE_STRING)                                                                                      \
    X(MAX_KEYS, "s3:max-keys", TYPE_NUMBER)                                                                                        \
    X(VERSION_ID, "s3:VersionId", TYPE_STRING)                                                                                     \
    X(EXISTING_TAG, "s3:ExistingObjectTag/", TYPE_STRING)                                                                          \
    X(REQUEST_TAG, "s3:RequestObjectTag/", TYPE_STRING)                                                                            \
    X(REQUEST_TAG_KEYS, "s3:RequestObjectTagKeys", TYPE_STRING)                                                                    \
    X(LOCK_MODE, "s3:object-lock-mode", TYPE_STRING)                                                                               \
    X(LOCK_DATE, "s3:object-lock-retain-until-date", TYPE_DATE)                                                                    \
    X(LOCK_DAYS, "s3:object-lock-remaining-retention-days", TYPE_NUMBER)                                                           \
    X(LEGAL_HOLD, "s3:object-lock-legal-hold", TYPE_STRING)                                                                        \
    X(ACL, "s3:x-amz-acl", TYPE_STRING)                                                                                            \
    X(GRANT_READ, "s3:x-amz-grant-read", TYPE_STRING)                                                                              \
    X(GRANT_WRITE, "s3:x-amz-grant-write", TYPE_STRING)                                                                            \
    X(GRANT_READ_ACP, "s3:x-amz-grant-read-acp", TYPE_STRING)                                                                      \
    X(GRANT_WRITE_ACP, "s3:x-amz-grant-write-acp", TYPE_STRING)                                                                    \
    X(GRANT_FULL_CONTROL, "s3:x-amz-grant-full-control", TYPE_STRING)                                                              \
    X(COPY_SOURCE, "s3:x-amz-copy-source", TYPE_STRING)                                                                            \
    X(METADATA_DIRECTIVE, "s3:x-amz-metadata-directive", TYPE_STRING)                                                              \
    X(SSE, "s3:x-amz-server-side-encryption", TYPE_STRING)                                                                         \
    X(SSE_KMS_KEY, "s3:x-amz-server-side-encryption-aws-kms-key-id", TYPE_STRING)                                                  \
    X(SSE_CUSTOMER, "s3:x-amz-server-side-encryption-customer-algorithm", TYPE_STRING)                                             \
    X(STORAGE_CLASS, "s3:x-amz-storage-class", TYPE_STRING)                                                                        \
    X(REDIRECT, "s3:x-amz-website-redirect-location", TYPE_STRING)

#define CONDITION_KEY_ENUM(id, name, types) CONDITION_##id,
enum condition_key { CONDITION_KEYS_EACH(CONDITION_KEY_ENUM) CONDITION_KEYS };

/* A set of keys is a uint64_t. */
#define KEY_BIT(key) (UINT64_C(1) << (key))
#define KEY(id)      KEY_BIT(CONDITION_##id)
/* Those of "aws:" and of the signature, which apply to every action. */
#define GLOBAL_KEYS  (KEY(PREFIX) - 1)
#define NEW_TAG_KEYS (KEY(REQUEST_TAG) | KEY(REQUEST_TAG_KEYS))
#define LOCK_KEYS    (KEY(LOCK_MODE) | KEY(LOCK_DATE) | KEY(LOCK_DAYS) | KEY(LEGAL_HOLD))

struct condition_key_info {
    const char *name;
    unsigned types;
};
extern const struct condition_key_info condition_keys[CONDITION_KEYS];

/* RESOURCE_OTHER is the account, an access point or the like, which no request to a bucket names. */
enum resource_kind { RESOURCE_OTHER = 0, RESOURCE_BUCKET = 1 << 0, RESOURCE_OBJECT = 1 << 1 };

struct action {
    const char *name; /* without "s3:" */
    enum resource_kind resource;
    uint64_t keys; /* without GLOBAL_KEYS */
};

#define ACTIONS_MAX 256u
extern const struct action s3_actions[];
extern const size_t s3_action_count;

/* Finds "s3:GetObject", in any case.  NULL: S3 has no such action. */
const struct action *action_named(const char *name);

#endif
