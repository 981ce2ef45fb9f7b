/* The hosts whose requests this process has admitted only because a key is optional, so that an operator can find them before the
 * key is enforced.  A full table forgets the one that called longest ago.  Any thread. */
#ifndef DFS_NET_AUTH_TOLERATED_CALLERS_H
#define DFS_NET_AUTH_TOLERATED_CALLERS_H

struct jsonw;

/* `peer` is a numeric host, with or without a port. */
void tolerated_callers_note(const char *peer);
/* Writes the hosts of the last week as elements of an array. */
void tolerated_callers_json(struct jsonw *w);

#endif
