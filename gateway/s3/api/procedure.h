/* Runs a procedure of gateway/s3/admin for a request, on a fiber.  The gateway's loop. */
#ifndef DFS_GATEWAY_S3_API_PROCEDURE_H
#define DFS_GATEWAY_S3_API_PROCEDURE_H

#include "gateway/s3/admin/caller.h"
#include "gateway/s3/base/request.h"

#define S3_PROCEDURES_MAX 256u /* at a time on one loop; a further request gets SlowDown */

/* It reads the request and its state, but never responds, because that could end its own fiber. */
typedef int s3_procedure(struct s3_caller c, const struct s3_request *r);

/* Continues with `next` if the procedure returns 0, and otherwise responds with its error. */
void s3_run_procedure(struct s3_request *r, s3_procedure *procedure, s3_step *next);

#endif
