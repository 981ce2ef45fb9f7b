/* Finds out whether volumes belong to one collection, so that a trash can tell whose space its needles take.  A row or
 * a dead run names only the volume.  A volume never changes its collection, so the masters are asked once for each.
 * The client's loop. */
#ifndef DFS_GATEWAY_JOURNAL_COLLECTION_VOLUMES_H
#define DFS_GATEWAY_JOURNAL_COLLECTION_VOLUMES_H

#include "net/client/object_client.h"

enum membership { MEMBERSHIP_UNKNOWN, MEMBERSHIP_OUTSIDE, MEMBERSHIP_INSIDE };

struct collection_volumes;

/* The client is borrowed, and the name is copied.  NULL: out of memory. */
struct collection_volumes *collection_volumes_new(const struct object_client *client, const char *collection);
/* Returns what is known, and otherwise asks the masters in the background.  The caller repeats it later.  A volume that
 * no longer exists is outside, and one that is offline stays unknown. */
enum membership collection_volumes_test(struct collection_volumes *c, uint32_t volume_id);
/* Whether questions are still under way. */
bool collection_volumes_is_asking(const struct collection_volumes *c);
/* Cancels them, and frees it.  NULL is allowed. */
void collection_volumes_free(struct collection_volumes *c);

#endif
