/* SeaweedFS's query on a file of JSON documents, which returns selected fields of the documents that pass a filter.
 *
 * A path consists of names and array indexes, separated by dots. The result has "{path:value,...}" for each document, with paths
 * unquoted, values spelled as in the file, and nothing for null. Invalid JSON is not an error. Any thread. */
#ifndef DFS_VOLUME_GRPC_JSON_QUERY_H
#define DFS_VOLUME_GRPC_JSON_QUERY_H

#include "needle/bytes.h"

#define JSON_QUERY_SELECTIONS_MAX 256u
#define JSON_QUERY_TEXT_MAX 1024u /* of a path, and of the filter's value */

struct json_filter {
    const char *path;    /* NULL: all pass */
    const char *operand; /* "" (exists), =, !=, <, <=, >, >=; for strings also % and !% (a pattern with * and ?) */
    const char *value;
};

struct json_query {
    char *const *selections;
    size_t selection_count;
    struct json_filter filter;
    size_t bytes_max; /* of the result */
};

/* The caller frees *out, which is NULL if no document passes. DFS_ETOOBIG, DFS_ENOMEM. */
int json_query_run(const struct json_query *q, struct bytes text, char **out, size_t *n);

#endif
