/* Parts of error texts that belong to the protocol, because SeaweedFS or a release of dfs recognizes an error only by them.  They
 * must not change.  A new distinction gets a status, a reason code or a field instead.  tests/unit/sys/test_wire_phrases.c also
 * lists the phrases that other headers define. */
#ifndef DFS_NET_WIRE_PHRASES_H
#define DFS_NET_WIRE_PHRASES_H

#define WIRE_NOT_A_FILE_ID "not a file id"            /* a volume server does not know the path */
#define WIRE_HTTP_DISABLED "runs with -disableHttp"   /* a master serves the route only on its admin port */
#define WIRE_NOT_FOUND     "not found"                /* the volume or needle does not exist */
#define WIRE_UNAVAILABLE   "unavailable"              /* a lookup has no locations, but the volume may exist */
#define WIRE_TRY_AGAIN     "try again"                /* SeaweedFS's clients repeat the request */
#define WIRE_NOT_RENEWED   "the lease is not renewed" /* a holder's reason for waiting begins so */

/* Only SeaweedFS sends these. */
#define WIRE_WEED_NOT_A_FILE_ID "strconv.ParseUint"
#define WIRE_WEED_DELETED       "deleted"

#endif
