/* JSON Web Tokens (RFC 7519) in the form that SeaweedFS uses: signed by HMAC, with the claims "fid" and "exp".  Pure; any thread. */
#ifndef DFS_NET_AUTH_JWT_H
#define DFS_NET_AUTH_JWT_H

#include <stddef.h>
#include <stdint.h>

#include "needle/bytes.h"
#include "needle/fid.h"

#define JWT_TEXT_MAX 192u /* of a token that we sign, with its closing zero */

enum jwt_verdict {
    JWT_GOOD,
    JWT_MISSING,
    JWT_MALFORMED,
    JWT_BAD_ALGORITHM,
    JWT_BAD_SIGNATURE,
    JWT_EXPIRED,
    JWT_EARLY,
    JWT_OTHER_FILE,
};

#endif
