/* What the translations of MinIO's policies share: the state of one, and the parts of a statement.  Whatever dfs cannot express is
 * changed in the safe direction, so an Allow covers less and a Deny covers more.  Only for the files of this directory.  Pure. */
#ifndef DFS_CLI_S3_IMPORT_TRANSLATION_H
#define DFS_CLI_S3_IMPORT_TRANSLATION_H

#include <jansson.h>

#include "gateway/s3/auth/policy.h"

#define RESOURCE_ARN  "arn:aws:s3:::"
#define LDAP_USERNAME "ldap:username" /* MinIO ignores the prefix of a key, so this is aws:username for its own users */
#define LOSS_MAX      160u

/* Zeroed but for the first two members, it is ready. */
struct translation {
    const char *bucket; /* whose policy gets AWS's meaning; NULL: that of a key, which keeps MinIO's */
    bool is_for_root;   /* a service account of the root user has the policy */

    char loss[LOSS_MAX]; /* the first thing that dfs cannot express, such as "the condition key s3:LocationConstraint"; or empty */
    bool names_users;    /* a statement of a bucket applies to no anonymous request, and so to none */
    bool allows_uploads; /* one allows them to everybody */
    bool is_malformed;   /* MinIO cannot have written the policy */
    bool failed;         /* the memory has run out, so the result must not be used */
};

/* Sets t->loss, unless it is set. */
void translation_lose(struct translation *t, const char *fmt, ...) __attribute__((format(printf, 2, 3)));
/* These take the reference to `value`.  It or the container may be NULL, which sets t->failed. */
void translation_put(struct translation *t, json_t *object, const char *name, json_t *value);
void translation_push(struct translation *t, json_t *array, json_t *value);
/* Takes the reference to an array of strings, and returns them sorted, each once.  MinIO exports sets in a random order. */
json_t *translation_sort(struct translation *t, json_t *array);

/* A new string in which only those variables are left that have a value both in MinIO and in dfs.  Those that have none in MinIO
 * are literal text there.  Any other is a loss, becomes '*', and sets *is_wider. */
json_t *translate_variables(struct translation *t, const char *text, bool *is_wider);

/* A new Condition, which may be empty; NULL if the statement never applies.  `action` is the only one for which the result must be
 * valid, or NULL for a key. */
json_t *translate_conditions(struct translation *t, json_t *conditions, bool denies, const struct action *action);

#endif
