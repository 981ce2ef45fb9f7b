/* Findings as JSON, as metrics and as the body of /readyz.  The JSON also carries them from a volume server to the masters, from
 * the leader to the followers, and to `dfs status`.  now_s: wall clock.  Pure; any thread. */
#ifndef DFS_NET_HEALTH_FINDINGS_FORMAT_H
#define DFS_NET_HEALTH_FINDINGS_FORMAT_H

#include "net/health/findings.h"
#include "net/metrics.h"
#include "net/text/fields.h"
#include "net/text/jsonw.h"

#define FINDINGS_JSON_MAX (256u * 1024u)
#define FINDINGS_BRIEF_MAX 2816u

struct json_t;

/* Writes the list's members into an open object. */
void findings_json(const struct findings *all, uint64_t now_s, struct jsonw *w);
/* Parses that object.  A kind that only a newer version knows becomes FINDING_OTHER.  DFS_EINVAL: *out is untouched. */
int findings_parse(struct bytes json, uint64_t now_s, struct findings *out);
/* The same for a caller that has parsed the JSON.  The document may be NULL. */
int findings_take(const struct json_t *document, uint64_t now_s, struct findings *out);
/* Appends the gauges dfs_SCOPE_*. */
void findings_metrics(const struct findings *all, const char *scope, uint64_t now_s, struct text_buffer *out);
/* For /readyz, which is open to everyone: the verdict, then a line for each kind; no address, path or number.  Returns out. */
const char *findings_brief(const struct findings *all, char out[FINDINGS_BRIEF_MAX]);

/* The members of a struct s3_queue in JSON. */
extern const struct field s3_queue_fields[];

#endif
