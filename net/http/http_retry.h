/* Decides from a response whether a client should retry.  Pure; any thread. */
#ifndef DFS_NET_HTTP_HTTP_RETRY_H
#define DFS_NET_HTTP_HTTP_RETRY_H

#include <stdint.h>

#include "net/http/http_parse.h"

/* Marks a response from a replica that may have missed writes: the file may have been overwritten or deleted since.  The
 * status is 503, unless the parameter or an option of the server allows such a file to be sent. */
#define STALE_HEADER "X-Dfs-Stale"
#define STALE_PARAMETER "allowStale"
/* In the response to a write or delete on a replicated volume: the number of replicas that have the change. */
#define STORED_ON_HEADER "X-Dfs-Replicas"

/* How long a 429 or 503 asks to wait, by its Retry-After: a number of seconds or a date, a day at most.  0: it does not say. */
uint64_t http_retry_after_ms(const struct http_head *head);

/* Whether a write that a volume server refused so may find its place under another file id: any 5xx, and 429; but not when it is
 * the content that was refused (its checksum), which some releases of SeaweedFS report with 500.  text: the front of the body. */
bool http_write_elsewhere(int status, struct bytes text);
/* How long to wait before such a write asks for its other id: as long as the refusal says, and until the master has heard as well
 * that the volume takes no more. */
uint64_t http_elsewhere_after_ms(uint64_t retry_after_ms);

/* Whether this X-Dfs-Reason of a failed read says that the replica's record is missing or damaged, which no retry changes. */
bool http_reason_lacks_copy(struct bytes reason);

#endif
