/* The environment variables of the S3 gateway: its admin key, and MinIO's settings.  Main thread. */
#ifndef DFS_CONF_S3_ENVIRONMENT_H
#define DFS_CONF_S3_ENVIRONMENT_H

#include "conf/config.h"

/* Call it after the options are read, which take precedence.  Returns 0, or -1 after printing an error that quotes no secret. */
int s3_environment_read(struct config *c, enum command_id cmd);

#endif
