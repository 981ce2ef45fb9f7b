/* A token as the operator copies it: "dfs1.", its secret in hexadecimal, a digit for its role, "@", and the addresses of the
 * masters.  Pure; any thread. */
#ifndef DFS_MASTER_MACHINES_TOKEN_H
#define DFS_MASTER_MACHINES_TOKEN_H

#include "master/machines/dfs_key.h"

#define TOKEN_BYTES      32u
#define TOKEN_PREFIX     "dfs1."
#define TOKEN_TEXT_MAX   (sizeof TOKEN_PREFIX "0@" + 2 * (size_t)TOKEN_BYTES + MACHINE_MASTERS_TEXT_MAX)
#define TOKEN_LIFE_MAX_S (366u * 86400u)

/* The keys that a token gives. */
enum token_key { TOKEN_KEY_OF_ID = 1, TOKEN_KEY_OF_REQUEST, TOKEN_KEY_OF_RESPONSE };

struct join_token {
    uint8_t secret[TOKEN_BYTES];
    uint32_t id;                            /* join_token_id() */
    enum machine_role role;                 /* only a hint: the leader has its own record */
    char masters[MACHINE_MASTERS_TEXT_MAX]; /* "host:port", with commas between */
};

/* Accepts any text, also with blanks around it.  DFS_EINVAL. */
int join_token_parse(const char *text, struct join_token *out);
/* Names the masters of `shared`, without the ports that are the default.  Returns out. */
const char *join_token_format(const uint8_t secret[TOKEN_BYTES], enum machine_role role, const struct shared_secrets *shared,
                              char out[TOKEN_TEXT_MAX]);
void join_token_derive(const uint8_t secret[TOKEN_BYTES], enum token_key which, uint8_t out[TOKEN_BYTES]);
/* Its public name, which is not 0; shown as eight hexadecimal digits. */
uint32_t join_token_id(const uint8_t secret[TOKEN_BYTES]);

#endif
