/* The signing keys of this process, and the tokens that it issues and checks with them.  There is one key for writes and deletes
 * and one for reads; where one is not set, no token is needed and none is issued.  Any thread, unless said otherwise. */
#ifndef DFS_NET_AUTH_TOKENS_H
#define DFS_NET_AUTH_TOKENS_H

#include "needle/bytes.h"
#include "net/auth/jwt.h"
#include "net/auth/security_options.h"
#include "net/http/http_parse.h"

#define TOKEN_LINE_START "Authorization: Bearer "
#define TOKEN_LINE_MAX (sizeof TOKEN_LINE_START + JWT_TEXT_MAX + 2u)

enum token_use { TOKEN_WRITE, TOKEN_READ, TOKEN_USES };

/* Replaces the keys.  Main thread.  After DFS_ENOMEM, nothing has changed. */
int tokens_configure(const struct security_options *o);

/* Whether there is a key for that use.  Costs one atomic load. */
bool tokens_needed(enum token_use use);
/* The same, unless the settings make these tokens optional: they are then issued, but no request is rejected for them. */
bool tokens_enforced(enum token_use use);

struct token_grant {
    enum token_use use;
    struct bytes file; /* begins with a file id; "_N", an extension, a name or a query may follow */
    uint64_t count;    /* of the ids from that one on, "_N" included; 0: any "_N" that an assign can give */
    uint32_t longer_s; /* added to the configured lifetime */
    bool submit;       /* instead of a file, it covers uploads without an id (net/submit.h) */
    bool no_manifest;  /* it writes no chunk manifest */
    bool no_chunks;    /* it neither reads nor deletes the files that a manifest names */
};
/* Writes a token and returns its length; "" when there is no key for that use, or no file id. */
size_t token_issue(const struct token_grant *g, char out[JWT_TEXT_MAX]);

/* The token that a request carries: in ?jwt=, else in "Authorization: Bearer", else in the cookie AT.  Points into `head`. */
struct bytes token_of_request(const struct http_head *head);

/* Whether the token permits that use of a file; also JWT_GOOD when no key is set.  file: a file id or a decoded request path in
 * any spelling; the token of "3,01637037d6" also covers "3,01637037d6_1".  why, unless NULL, gets the reason for a rejection,
 * which reveals no secret. */
#define TOKEN_WHY_MAX 160u
enum jwt_verdict token_check(enum token_use use, struct bytes token, struct bytes file, char *why);
/* The same for writing the file as a chunk manifest, through which the files that it names can be read and deleted. */
enum jwt_verdict token_check_manifest(struct bytes token, struct bytes file, char *why);
/* Whether a request that the gate has admitted may also read or delete the chunks of a manifest.  The token's expiry is not checked
 * again.  True without a token: such a request was admitted by the cluster key, or needs none. */
bool token_covers_chunks(enum token_use use, const struct http_head *head);
/* The lowest key that a manifest may name, if such a request stores it.  A token that does not cover chunks comes from an assign.
 * Masters that issue tokens assign rising keys, so its own key excludes all older files.  Any other request gets 0. */
uint64_t token_first_chunk_key(const struct http_head *head);

#endif
