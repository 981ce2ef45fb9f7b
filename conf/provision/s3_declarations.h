/* Reads the keys, roles, buckets and rights that the S3 gateway provisions at its start.  docs/man/dfs-s3.8 has the format.
 * Main thread. */
#ifndef DFS_CONF_PROVISION_S3_DECLARATIONS_H
#define DFS_CONF_PROVISION_S3_DECLARATIONS_H

#include "gateway/s3/s3_server_options.h"

#define S3_PROVISION_TEXT "DFS_S3_PROVISION_TEXT"
#define MINIO_BUCKETS     "MINIO_DEFAULT_BUCKETS"

/* Fills o->declared from o->provision_file and those two variables, after the admin key has been read.  Returns 0, or -1 after a
 * line for each mistake, which quotes no secret.  s3_declarations_release() follows either. */
int s3_declarations_read(struct s3_server_options *o);
/* Wipes the secrets, and leaves the declarations empty. */
void s3_declarations_release(struct s3_declarations *d);

#endif
