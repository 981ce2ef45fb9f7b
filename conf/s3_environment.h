/* The environment variables of the S3 gateway: its admin key, and MinIO's settings.  Main thread. */
#ifndef DFS_CONF_S3_ENVIRONMENT_H
#define DFS_CONF_S3_ENVIRONMENT_H

#include "gateway/s3/s3_server_options.h"

/* Sets the admin key and `acts_as_minio`.  Returns 0, or -1 after printing an error that quotes no secret. */
int s3_environment_read(struct s3_server_options *o, bool is_reload);
/* For a server that runs no S3 gateway: prints a warning if MinIO's variables suggest that it should. */
void s3_environment_report_unused(void);

#define S3_DEFAULTS 3u
struct s3_default {
    const char *option, *value /* or NULL */, *variable;
};
/* After that, lists the values that variables give to options that are not set otherwise. */
void s3_environment_defaults(const struct s3_server_options *o, struct s3_default out[S3_DEFAULTS]);

#endif
