/* Tells people where a gateway is and how to connect to it.  Any thread. */
#ifndef DFS_GATEWAY_NBD_CLIENT_HINTS_H
#define DFS_GATEWAY_NBD_CLIENT_HINTS_H

#include "gateway/nbd/nbd_options.h"
#include "net/addr.h"

/* The address that is shown for the disks that this gateway holds.  It names the machine unless the socket's address does. */
void client_hints_address(const struct nbd_options *o, char out[ADDR_TEXT_MAX]);
/* The address of the TCP port for the files of keys, or "" if there is none. */
void client_hints_tcp_address(const struct nbd_options *o, char out[ADDR_TEXT_MAX]);
/* Logs each socket's URI, and command lines for QEMU, nbd-client and nbdfuse. */
void client_hints_log(const struct nbd_options *o);

#endif
