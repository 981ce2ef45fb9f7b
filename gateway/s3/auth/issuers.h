/* Fetches and caches the public keys of the OIDC issuers that roles name.  DESIGN.md says when.  All loops share the keys,
 * and each has a struct s3_issuers. */
#ifndef DFS_GATEWAY_S3_AUTH_ISSUERS_H
#define DFS_GATEWAY_S3_AUTH_ISSUERS_H

#include "gateway/s3/auth/web_token.h"
#include "gateway/s3/base/request.h"

/* `main` is NULL, or those of the main loop, which are freed last.  Before the loops run.  DFS_ENOMEM. */
int s3_issuers_new(struct loop *loop, struct s3_issuers *main, struct s3_issuers **out);
/* After all requests have ended.  NULL is allowed. */
void s3_issuers_free(struct s3_issuers *all);

/* Continues with the keys of the role's issuer, perhaps before it returns, or responds with IDPCommunicationError.  key_id is that
 * of the token, or "", and lasts as long as the request.  The keys may lack it, and are valid only during `next`. */
typedef void s3_keys_step(struct s3_request *r, struct key_set keys);
void s3_find_issuer_keys(struct s3_request *r, const S3__Trust *trust, const char *key_id, s3_keys_step *next);

#endif
