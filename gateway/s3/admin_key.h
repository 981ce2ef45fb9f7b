/* Makes sure at each start that the cluster has an admin key, and logs how to use it.  The key of MinIO's variables replaces the
 * stored one, and that of AWS's only one that they have set.  Without variables, a key is generated if the cluster has no admin
 * key, and is saved in a file.  The gateway's loop. */
#ifndef DFS_GATEWAY_S3_ADMIN_KEY_H
#define DFS_GATEWAY_S3_ADMIN_KEY_H

#include "gateway/s3/base/gateway.h"
#include "gateway/s3/s3_server_options.h"

struct admin_key;

/* Begins once the loop runs, and tries until it calls done().  Main thread.  DFS_ENOMEM, DFS_ENOTHREAD, DFS_ETOOBIG. */
int admin_key_new(struct s3_gateway *g, const struct s3_server_options *o, void (*done)(void *arg), void *arg,
                  struct admin_key **out);
/* After the loop has ended, and before the partitions are freed.  NULL is allowed. */
void admin_key_free(struct admin_key *a);

#endif
