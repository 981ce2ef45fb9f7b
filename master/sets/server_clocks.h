/* The clocks of the volume servers, as their heartbeats on the Attend stream report them (net/clock/CLOCKS.md).  Runs on the
 * master's loop. */
#ifndef DFS_MASTER_SETS_SERVER_CLOCKS_H
#define DFS_MASTER_SETS_SERVER_CLOCKS_H

#include <stdint.h>

struct controller;
struct data_node;

/* Lets the volume servers confirm the time of a master that has no peers.  Call it about every MASTER_SWEEP_MS. */
void server_clocks_vote(const struct controller *controller);
/* The server's system clock at present, in Unix time; 0 if it has not reported it. */
uint64_t server_clock_system_s(const struct data_node *n);
/* A server whose clock is wrong is excluded from writes (links.h). */
void server_clock_set_wrong(struct data_node *n, bool is_wrong);

#endif
