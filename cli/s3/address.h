/* The arguments of the form s3://BUCKET[/KEY] that `dfs ls`, `dfs undo` and `dfs purge` take.  Pure; any thread. */
#ifndef DFS_CLI_S3_ADDRESS_H
#define DFS_CLI_S3_ADDRESS_H

#include "gateway/s3/base/bucket_name.h"
#include "gateway/s3/base/gateway.h"

#define S3_SCHEME "s3://"

struct s3_address {
    const char *url; /* borrowed */
    char bucket[S3_BUCKET_NAME_MAX + 1];
    char key[S3_KEY_MAX + 1];
    bool is_prefix; /* the key is empty, or the command has -prefix */
};

/* Returns NULL, or a constant text that says why the argument is invalid. */
const char *s3_address_parse(const char *url, bool has_prefix_option, struct s3_address *out);

#endif
