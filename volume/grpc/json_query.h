/* SeaweedFS's query of a file of JSON documents: those that pass a filter, cut down to some fields.
 *
 * A path is names and array indexes with dots between them.  The result has "{path:value,...}" for each document, with values as
 * they are written in the file, nothing for null, and paths without quotes.  Text that is no JSON is no error.  Any thread. */
#ifndef DFS_VOLUME_GRPC_JSON_QUERY_H
#define DFS_VOLUME_GRPC_JSON_QUERY_H

#include "needle/bytes.h"

#define JSON_QUERY_SELECTIONS_MAX 256u
#define JSON_QUERY_TEXT_MAX 1024u /* of a path, and of the filter's value */

struct json_filter {
    const char *path;    /* NULL: all pass */
    const char *operand; /* "" (it is there), =, !=, <, <=, >, >=; for texts also % and !% (a pattern with * and ?) */
    const char *value;
};

struct json_query {
    char *const *selections;
    size_t selection_count;
    struct json_filter filter;
    size_t bytes_max; /* of the result */
};

/* *out is for free(), and NULL when nothing passes.  DFS_ETOOBIG, DFS_ENOMEM. */
int json_query_run(const struct json_query *q, struct bytes text, char **out, size_t *n);

#endif
