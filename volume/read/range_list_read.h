/* Serves range lists (net/range_list.h).  The request's loop. */
#ifndef DFS_VOLUME_READ_RANGE_LIST_READ_H
#define DFS_VOLUME_READ_RANGE_LIST_READ_H

#include "volume/engine/needle_io.h"

/* Whether the response to this finished read of an unverified range may offer lists. */
bool range_list_is_offered(const struct needle_read *read);
/* The caller has admitted the request for all needles of journals. */
void range_list_request(struct http_req *r);

#endif
