/* Serves *range lists*: requests for several ranges of the records in a gateway's journals (net/range_list.h).  Call these
 * functions on the request's event loop. */
#ifndef DFS_VOLUME_READ_RANGE_LIST_READ_H
#define DFS_VOLUME_READ_RANGE_LIST_READ_H

#include "net/local_store.h"
#include "volume/engine/needle_io.h"

struct vs_loop;

/* Whether the response to this finished read of an unverified range may offer lists. */
bool range_list_is_offered(const struct needle_read *read);
/* Responds to a range list.  The caller has checked that the request may read all records of journals. */
void range_list_request(struct http_req *r);
/* read_list() of net/local_store.h, on the loop of a guest. */
bool range_list_read_locally(struct vs_loop *l, struct local_list *list);

#endif
