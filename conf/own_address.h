/* The address that a daemon announces when -ip does not name one, and the wait for names that resolve late.  Main thread, before
 * any other thread starts. */
#ifndef DFS_CONF_OWN_ADDRESS_H
#define DFS_CONF_OWN_ADDRESS_H

#include "conf/config.h"

/* Longer than the 30 s for which the DNS servers of Kubernetes cache a missing name. */
#define OWN_ADDRESS_WAIT_S 45u

/* Sets c->common.ip to the address to announce, and ip_bind if -ip is a wildcard.  May block on DNS, unless
 * c->again is set: then the loopback address stands in for a detected one.  Returns 0, or -1 after printing an
 * error. */
int own_address_choose(struct config *c, enum command_id cmd);

#define OWN_ADDRESS_LIST_MAX 512u
/* Writes the addresses that are equally likely to be meant for other machines, with commas between them, and returns their
 * number. */
uint32_t own_address_list(char out[OWN_ADDRESS_LIST_MAX]);
/* Writes the address from which this machine reaches one of these masters on another.  False if it has none.  May block on DNS. */
bool own_address_towards(const char *masters, char out[ADDR_HOST_MAX + 1]);

/* Whether this machine has the address.  Never blocks; any thread. */
bool own_address_is_local(const union addr_socket *s);

/* Whether the options leave it to -peers to name the address of this master.  Never blocks. */
bool own_address_follows_peers(const struct config *c, enum command_id cmd);

/* Blocks for up to OWN_ADDRESS_WAIT_S while a name to listen at does not resolve to this machine, or the address to announce cannot
 * be detected.  Call it before config_finish(); what is still missing afterwards fails the start in the usual way.  Returns false
 * if SIGTERM or SIGINT arrived. */
bool own_address_wait(const struct config *c, enum command_id cmd);
/* The listen address of the gRPC, Raft and peer ports, after own_address_choose(). */
const char *own_address_of_cluster_ports(const struct config *c);

#endif
