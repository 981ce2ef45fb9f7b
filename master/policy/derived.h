/* The derived collections (net/cluster/collection_role.h) as the masters know them: which may be created, and which a
 * user may name.  Nothing is stored for them but their policies.  Runs on the leader's loop. */
#ifndef DFS_MASTER_POLICY_DERIVED_H
#define DFS_MASTER_POLICY_DERIVED_H

#include "net/cluster/derived_collection.h"

struct policies;
struct topology;

/* The collection's role.  A derived collection of a service that has not been used yet has the role that it will get then. */
enum collection_role derived_expected_role(struct policies *policies, const char *collection);

/* Whether a collection with an '@' in its name, and without a policy, may get one.  Returns 0, or writes the cause and returns
 * DFS_EINVAL (the name) or DFS_ENOSPC (DERIVED_COLLECTIONS_MAX). */
int derived_check_new(struct policies *policies, const char *collection, char *why, size_t why_cap);
/* Whether a user may name the collection for data of that role: it is the base, or is derived from it and has a policy.  Returns 0,
 * or writes a message with the valid names and returns DFS_ENOTFOUND. */
int derived_check_choice(struct policies *policies, enum collection_role role, const char *collection, char *why, size_t why_cap);
/* Whether an assign may create the first volume of this derived collection. */
bool derived_takes_assigns(const struct topology *t, const char *collection);

#endif
