/* Translates MinIO's policies.  That of a key stays in MinIO's dialect (gateway/s3/auth/minio_rules.h), and only loses what dfs
 * lacks.  That of a bucket gets AWS's meaning and applies only to anonymous requests, because clients read it.
 * The results depend only on the meaning of the input, and not on the order of its sets.
 * The caller checks t->is_malformed and t->failed.  Pure; any thread. */
#ifndef DFS_CLI_S3_IMPORT_POLICIES_H
#define DFS_CLI_S3_IMPORT_POLICIES_H

#include "cli/s3/import/translation.h"

/* A new array with the translated statements of a document. */
json_t *translate_statements(struct translation *t, json_t *document);
/* The text of a valid policy with these statements, which the caller frees; NULL if it would have none.  If they exceed the limits
 * of a policy, the last that allow are left out, or else all statements; that is a loss. */
char *compose_policy(struct translation *t, json_t *statements);

/* Whether a statement of MinIO's document allows, or denies, an action that begins with `prefix`, such as "admin:". */
bool document_has_action(json_t *document, bool denies, const char *prefix);
/* Adds to the object `out`, as names, the patterns of the buckets for which translated statements test the tags of an object, or
 * deny by its lock. */
void find_tested_buckets(struct translation *t, json_t *statements, json_t *out);

#endif
