/* Whether modules check their whole state after every step.  The time for that grows with the state, so only tests ask for it. */
#ifndef DFS_NEEDLE_VERIFY_H
#define DFS_NEEDLE_VERIFY_H

/* True in builds with DFS_DEBUG, and in any build if DFS_TEST_VERIFY is 1.  It is set before main(); any thread may read it. */
extern bool verify_enabled;

#endif
