/* The continuation tokens of a list of the trash.  A token is a position of ListTrash in hex, which has the key of an object.  If
 * the client must not learn that key, the position is sealed with a key that all gateways share.  By the conventions of request.h.
 */
#ifndef DFS_GATEWAY_S3_API_TRASH_TOKEN_H
#define DFS_GATEWAY_S3_API_TRASH_TOKEN_H

#include "gateway/s3/base/request.h"

#define TRASH_TOKEN_INVALID "The continuation token is invalid."

/* The text is in the request's arena.  NULL: it has responded with an error. */
char *trash_token_write(struct s3_request *r, struct bytes position, bool is_sealed);
/* Reads the request's token.  The position is empty if there is none.  One that is not sealed may have any content. */
bool trash_token_read(struct s3_request *r, struct bytes *position, bool *is_sealed);

#endif
